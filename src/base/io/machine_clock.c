#include "base/io/machine_clock.h"

#include "base/io/clock.h"
#include "base/units.h"

#if defined(__x86_64__) || defined(__i386__)
#include <x86intrin.h>
#endif

/* Shorter steps are joined. */
#define STEP_US 20000
/* The counter has one speed if so many steps agree to a part in so many. */
#define STEPS_AGREED 10
#define SPEED_PART 256
/* A smaller difference between the boot clock and the counter is no pause. It is less than the time
 * for which a promise outlasts its lease (member_lease.c). */
#define TOLERANCE_US 4000
#define TOLERANCE_PART 64
/* A clock that misses something in each of so many steps is none to gauge by. */
#define STRIKES_MAX 8
/* A pair of readings counts if the thread was not held up between them. */
#define PAIR_CYCLES_MAX 200000

/* ---- the pure part ---- */

/* Of the time since the anchor. */
static int64_t missed_since(const struct machine_anchor *anchor,
                            const struct machine_reading *now) {
    if (anchor->speed == 0 || now->cycles <= anchor->at.cycles) {
        return 0;
    }
    uint64_t cycles = now->cycles - anchor->at.cycles;
    int64_t counted_us = (int64_t)(cycles / anchor->speed * US_PER_MS +
                                   cycles % anchor->speed * US_PER_MS / anchor->speed);
    int64_t passed_us = now->boot_us - anchor->at.boot_us;
    int64_t missed_us = counted_us - passed_us;
    return missed_us > TOLERANCE_US + passed_us / TOLERANCE_PART ? missed_us : 0;
}

int64_t machine_anchor_time(const struct machine_anchor *anchor,
                            const struct machine_reading *now) {
    return now->boot_us + anchor->missed_us + missed_since(anchor, now);
}

static bool is_near(uint64_t speed, uint64_t other) {
    uint64_t distance = speed > other ? speed - other : other - speed;
    return distance <= speed / SPEED_PART;
}

static void gauge_restart(struct machine_gauge *gauge) {
    gauge->anchor.speed = 0;
    gauge->agreed = 0;
    gauge->strikes = 0;
}

static void gauge_speed(struct machine_gauge *gauge, uint64_t speed) {
    gauge->agreed = speed > 0 && is_near(speed, gauge->speed) ? gauge->agreed + 1 : 0;
    gauge->speed = speed;
    if (gauge->agreed >= STEPS_AGREED) {
        gauge->anchor.speed = speed;
    }
}

bool machine_gauge_step(struct machine_gauge *gauge, const struct machine_reading *now) {
    struct machine_anchor *anchor = &gauge->anchor;
    int64_t passed_us = now->boot_us - anchor->at.boot_us;
    if (passed_us < STEP_US) {
        return false;
    }
    int64_t missed_us = missed_since(anchor, now);
    uint64_t cycles = now->cycles > anchor->at.cycles ? now->cycles - anchor->at.cycles : 0;
    uint64_t speed = cycles / (uint64_t)passed_us * US_PER_MS +
                     cycles % (uint64_t)passed_us * US_PER_MS / (uint64_t)passed_us;
    gauge->strikes = missed_us > 0 ? gauge->strikes + 1 : 0;
    anchor->missed_us += missed_us;
    if (anchor->speed != 0 &&
        (gauge->strikes >= STRIKES_MAX || speed < anchor->speed - anchor->speed / 16)) {
        gauge_restart(gauge);
    }
    if (missed_us == 0) {
        gauge_speed(gauge, speed);
    }
    anchor->at = *now;
    return true;
}

/* ---- the clock ---- */

static uint64_t read_cycles(void) {
#if defined(__x86_64__) || defined(__i386__)
    return __rdtsc();
#else
    return 0;
#endif
}

static struct machine_reading read_both(void) {
    struct machine_reading now = {.cycles = read_cycles()};
    now.boot_us = clock_boot_us();
    return now;
}

int64_t machine_clock_step(struct machine_clock *clock) {
    struct machine_anchor *anchor = &clock->gauge.anchor;
    struct machine_reading now = read_both();
    int64_t before_us = anchor->missed_us;
    if (read_cycles() - now.cycles > PAIR_CYCLES_MAX || !machine_gauge_step(&clock->gauge, &now)) {
        return 0;
    }
    uint64_t newest = atomic_load_explicit(&clock->newest, memory_order_relaxed) + 1;
    size_t place = newest % MACHINE_ANCHORS;
    atomic_store_explicit(&clock->anchors[place].cycles, anchor->at.cycles, memory_order_relaxed);
    atomic_store_explicit(&clock->anchors[place].boot_us, anchor->at.boot_us, memory_order_relaxed);
    atomic_store_explicit(&clock->anchors[place].missed_us, anchor->missed_us,
                          memory_order_relaxed);
    atomic_store_explicit(&clock->anchors[place].speed, anchor->speed, memory_order_relaxed);
    atomic_store_explicit(&clock->newest, newest, memory_order_release);
    return (anchor->missed_us - before_us) / US_PER_MS;
}

/* False: the place has been written to meanwhile. */
static bool read_anchor(const struct machine_clock *clock, struct machine_anchor *anchor) {
    uint64_t newest = atomic_load_explicit(&clock->newest, memory_order_acquire);
    size_t place = newest % MACHINE_ANCHORS;
    *anchor = (struct machine_anchor){
        .at = {.cycles = atomic_load_explicit(&clock->anchors[place].cycles, memory_order_acquire),
               .boot_us =
                   atomic_load_explicit(&clock->anchors[place].boot_us, memory_order_acquire)},
        .missed_us = atomic_load_explicit(&clock->anchors[place].missed_us, memory_order_acquire),
        .speed = atomic_load_explicit(&clock->anchors[place].speed, memory_order_acquire),
    };
    return atomic_load_explicit(&clock->newest, memory_order_relaxed) - newest <
           MACHINE_ANCHORS - 1;
}

int64_t machine_clock_ms(const struct machine_clock *clock) {
    struct machine_anchor anchor;
    while (!read_anchor(clock, &anchor)) {
    }
    struct machine_reading now = read_both();
    return machine_anchor_time(&anchor, &now) / US_PER_MS;
}
