/* The logical clock of the adaptive policies, shared by the stores of a node. Any thread. */
#ifndef TARN_STORE_ADAPTIVE_CLOCK_H
#define TARN_STORE_ADAPTIVE_CLOCK_H

#include <stdatomic.h>
#include <stdint.h>

/* Stores advance the clock in fractions of a tick, so that many stores do not make it jump. */
#define ADAPTIVE_TICK_STEPS 8U

struct adaptive_clock {
    atomic_uint_least64_t steps;
    atomic_size_t data_bytes; /* the evictable data of all stores */
    atomic_uint claimed;      /* the last period that was claimed */
};

static inline uint32_t adaptive_clock_ticks(const struct adaptive_clock *clock) {
    return (uint32_t)(atomic_load_explicit(&clock->steps, memory_order_relaxed) /
                      ADAPTIVE_TICK_STEPS);
}

/* Returns true for one caller in each period of so many ticks. */
static inline bool adaptive_clock_claim(struct adaptive_clock *clock, uint32_t ticks) {
    const uint32_t now = adaptive_clock_ticks(clock) / ticks;
    return atomic_load_explicit(&clock->claimed, memory_order_relaxed) != now &&
           atomic_exchange(&clock->claimed, now) != now;
}

#endif
