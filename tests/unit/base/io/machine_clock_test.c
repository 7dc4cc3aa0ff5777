#include "base/io/machine_clock.h"

#include "base/io/clock.h"
#include "tests/unit/unit.h"

#define SPEED 3000000 /* cycles in a millisecond */
#define BEAT_MS 50

/* A machine with a boot clock and a counter. */
struct machine {
    struct machine_reading now;
    uint64_t speed;
};

static struct machine_gauge gauge;

static void run(struct machine *machine, int64_t ms) {
    machine->now.boot_us += ms * 1000;
    machine->now.cycles += (uint64_t)ms * machine->speed;
}

static void stand(struct machine *machine, int64_t ms) {
    machine->now.cycles += (uint64_t)ms * machine->speed;
}

static void beat(struct machine *machine, int beats) {
    for (int i = 0; i < beats; i++) {
        run(machine, BEAT_MS);
        machine_gauge_step(&gauge, &machine->now);
    }
}

static int64_t added_ms(const struct machine *machine) {
    return (machine_anchor_time(&gauge.anchor, &machine->now) - machine->now.boot_us) / 1000;
}

static struct machine begin(void) {
    gauge = (struct machine_gauge){.agreed = 0};
    struct machine machine = {.now = {.cycles = 12345, .boot_us = 1000000}, .speed = SPEED};
    beat(&machine, 20);
    ck_assert_uint_eq(gauge.anchor.speed, SPEED);
    return machine;
}

START_TEST(a_pause_that_the_boot_clock_does_not_count_is_added_at_the_next_reading) {
    struct machine machine = begin();
    run(&machine, 10);
    stand(&machine, 3000);
    ck_assert_int_eq(added_ms(&machine), 3000);
    beat(&machine, 10);
    ck_assert_int_eq(added_ms(&machine), 3000);
    stand(&machine, 100);
    ck_assert_int_eq(added_ms(&machine), 3100);
    ck_assert_uint_eq(gauge.anchor.speed, SPEED);
}
END_TEST

START_TEST(time_that_both_count_adds_nothing) {
    struct machine machine = begin();
    run(&machine, 100000);
    ck_assert_int_eq(added_ms(&machine), 0);
    beat(&machine, 1);
    machine.speed += SPEED / 1000; /* The clock is slewed. */
    beat(&machine, 1000);
    ck_assert_int_eq(added_ms(&machine), 0);
}
END_TEST

START_TEST(nothing_is_added_before_the_counter_has_kept_its_speed_for_a_while) {
    gauge = (struct machine_gauge){.agreed = 0};
    struct machine machine = {.speed = SPEED};
    beat(&machine, 5);
    stand(&machine, 3000);
    ck_assert_int_eq(added_ms(&machine), 0);
    for (int i = 0; i < 100; i++) {
        machine.speed = i % 2 == 0 ? SPEED : SPEED / 2;
        beat(&machine, 1);
    }
    stand(&machine, 3000);
    ck_assert_int_eq(added_ms(&machine), 0);
}
END_TEST

/* The machine goes on elsewhere: with another counter, and perhaps another speed. */
START_TEST(a_counter_that_goes_back_or_runs_at_another_speed_is_gauged_anew) {
    struct machine machine = begin();
    machine.now.cycles = 1;
    ck_assert_int_eq(added_ms(&machine), 0);
    beat(&machine, 20);
    ck_assert_int_eq(added_ms(&machine), 0);
    ck_assert_uint_eq(gauge.anchor.speed, SPEED);
    machine.speed = 2 * SPEED;
    beat(&machine, 30);
    int64_t before = added_ms(&machine);
    ck_assert_int_lt(before, 10 * BEAT_MS);
    beat(&machine, 100);
    ck_assert_int_eq(added_ms(&machine), before);
    ck_assert_uint_eq(gauge.anchor.speed, 2 * SPEED);
    machine.speed = SPEED;
    beat(&machine, 30);
    ck_assert_int_eq(added_ms(&machine), before);
    ck_assert_uint_eq(gauge.anchor.speed, SPEED);
}
END_TEST

START_TEST(a_clock_that_is_not_gauged_is_the_boot_clock) {
    static struct machine_clock clock;
    int64_t before = clock_boot_ms();
    int64_t now = machine_clock_ms(&clock);
    ck_assert_int_le(before, now);
    ck_assert_int_le(now, clock_boot_ms());
    ck_assert_int_eq(machine_clock_step(&clock), 0);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_pause_that_the_boot_clock_does_not_count_is_added_at_the_next_reading,
        time_that_both_count_adds_nothing,
        nothing_is_added_before_the_counter_has_kept_its_speed_for_a_while,
        a_counter_that_goes_back_or_runs_at_another_speed_is_gauged_anew,
        a_clock_that_is_not_gauged_is_the_boot_clock,
    };
    return unit_run(unit_suite("machine_clock", tests, UNIT_COUNT(tests)));
}
