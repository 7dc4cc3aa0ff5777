/* Machine clock: the boot clock, and the time for which a virtual machine was paused.
 *
 * Where a hypervisor pauses a machine, it may hold all clocks of the kernel, too. The cycle counter
 * of the processor mostly goes on. So the counter is gauged by the boot clock, and time that it
 * alone has counted is added. Leases are measured with this clock: else a primary that wakes up
 * would take its lease for valid, though a successor serves.
 *
 *   not gauged --[the counter kept one speed for a while]--> gauged [machine_gauge_step()]
 *   gauged     --[another speed, or it went back]----------> not gauged
 *
 * Not noticed are pauses of a few milliseconds, those before the counter is gauged (half a second),
 * and those in which the counter stood still: the machine went on elsewhere or from a saved state,
 * or the hypervisor or processor has no such counter (others than x86).
 *
 * The gauge is a pure step, which simulations run, too. machine_clock_step() is one thread's,
 * machine_clock_ms() any thread's. A struct of zeros is a clock that is not gauged.
 */
#ifndef TARN_IO_MACHINE_CLOCK_H
#define TARN_IO_MACHINE_CLOCK_H

#include <stdatomic.h>
#include <stdint.h>

struct machine_reading {
    uint64_t
        cycles; /* read before the clock: so a thread that is held up in between adds nothing */
    int64_t boot_us;
};

/* ---- the pure part ---- */

/* The last reading, and the time that the boot clock had missed by then. */
struct machine_anchor {
    struct machine_reading at;
    int64_t missed_us;
    uint64_t speed; /* cycles in a millisecond; 0: not gauged */
};

struct machine_gauge {
    struct machine_anchor anchor;
    uint64_t speed; /* before it counts */
    unsigned agreed;
    unsigned strikes; /* times in a row that the clock missed something */
};

/* The time, in microseconds. */
int64_t machine_anchor_time(const struct machine_anchor *anchor, const struct machine_reading *now);
/* Often, as long as the machine runs. True: the anchor is another one. */
bool machine_gauge_step(struct machine_gauge *gauge, const struct machine_reading *now);

/* ---- the clock ---- */

#define MACHINE_ANCHORS 16 /* a reader has the time of so many steps */

struct machine_clock {
    struct machine_gauge gauge;
    atomic_uint_least64_t newest; /* of the anchors, so far */
    struct {
        atomic_uint_least64_t cycles;
        atomic_int_least64_t boot_us;
        atomic_int_least64_t missed_us;
        atomic_uint_least64_t speed;
    } anchors[MACHINE_ANCHORS];
};

/* Answers for how many milliseconds the machine has stood still since the last step. */
int64_t machine_clock_step(struct machine_clock *clock);
int64_t machine_clock_ms(const struct machine_clock *clock);

#endif
