/* Usage: what the adaptive policies store in the 24 access bits of an entry.
 *
 *   BITS   MEANING
 *   4-23   the logical time of the last use, in ticks (clock.h); it wraps
 *   3      set if the key has been read since it was created
 *   0-2    a counter of uses
 */
#ifndef TARN_STORE_USAGE_H
#define TARN_STORE_USAGE_H

#include "core/store/entry.h"

#define USAGE_COUNTERS 8U
#define USAGE_READ_FLAG 8U
#define USAGE_TIME_SHIFT 4
#define USAGE_TIME_MASK (ENTRY_ACCESS_MAX >> USAGE_TIME_SHIFT)
/* The ticks that pass while as much data is written as the node could evict. */
#define USAGE_TURNOVER_TICKS 1024U
/* Hits that follow each other this closely are a burst, which says little about later use. */
#define USAGE_BURST_TICKS 16U
/* Higher ages are not distinguished. */
#define USAGE_AGE_MAX (512 * USAGE_TURNOVER_TICKS - 1)
/* Ages are grouped on a logarithmic scale, with four groups for each doubling. */
#define USAGE_AGE_GROUPS 64U

struct usage {
    uint32_t counter;
    uint32_t age; /* ticks since the last use */
    bool was_read;
};

/* Decodes access bits at the time `now`. */
static inline struct usage usage_unpack(uint32_t access, uint32_t now) {
    return (struct usage){.counter = access % USAGE_COUNTERS,
                          .age = (now - (access >> USAGE_TIME_SHIFT)) & USAGE_TIME_MASK,
                          .was_read = (access & USAGE_READ_FLAG) != 0};
}

/* Returns the access bits. The counter saturates. */
static inline uint32_t usage_pack(struct usage usage, uint32_t now) {
    return (((now - usage.age) & USAGE_TIME_MASK) << USAGE_TIME_SHIFT) +
           (usage.was_read ? USAGE_READ_FLAG : 0) +
           (usage.counter < USAGE_COUNTERS ? usage.counter : USAGE_COUNTERS - 1);
}

static inline uint32_t usage_age_group(uint32_t age) {
    const uint32_t steps = (age < USAGE_AGE_MAX ? age : USAGE_AGE_MAX) / 4;
    const uint32_t doublings = 29 - (uint32_t)__builtin_clz(steps | 4);
    return 4 * doublings + (steps >> doublings);
}

/* Returns the lowest age of a group. USAGE_AGE_GROUPS gives the end of the last group. */
static inline uint32_t usage_group_age(uint32_t group) {
    return 4 * (group < 4 ? group : (4 + group % 4) << (group / 4 - 1));
}

#endif
