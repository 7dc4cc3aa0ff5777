/* A set of slots: one bit each. */
#ifndef TARN_STORE_SLOT_SET_H
#define TARN_STORE_SLOT_SET_H

#include "core/store/slot.h"

#include <stdbool.h>

#define SLOT_SET_BYTES (SLOTS / 8)

/* Slot s is bit s % 8 of byte s / 8: also as it travels. */
struct slot_set {
    unsigned char bits[SLOT_SET_BYTES];
};

static inline void slot_set_add(struct slot_set *set, uint16_t slot) {
    set->bits[slot / 8] |= (unsigned char)(1U << slot % 8);
}

static inline void slot_set_remove(struct slot_set *set, uint16_t slot) {
    set->bits[slot / 8] &= (unsigned char)~(1U << slot % 8);
}

static inline bool slot_set_has(const struct slot_set *set, uint16_t slot) {
    return (set->bits[slot / 8] >> slot % 8 & 1) != 0;
}

static inline void slot_set_fill(struct slot_set *set) {
    memset(set->bits, 0xff, SLOT_SET_BYTES);
}

static inline void slot_set_clear(struct slot_set *set) {
    memset(set->bits, 0, SLOT_SET_BYTES);
}

static inline void slot_set_add_all(struct slot_set *set, const struct slot_set *more) {
    for (size_t i = 0; i < SLOT_SET_BYTES; i++) {
        set->bits[i] |= more->bits[i];
    }
}

static inline uint32_t slot_set_count(const struct slot_set *set) {
    uint32_t count = 0;
    for (size_t i = 0; i < SLOT_SET_BYTES; i++) {
        count += (uint32_t)__builtin_popcount(set->bits[i]);
    }
    return count;
}

/* The first slot from `from` on that is not in the set; SLOTS when there is none. */
static inline uint32_t slot_set_next_missing(const struct slot_set *set, uint32_t from) {
    while (from < SLOTS && slot_set_has(set, (uint16_t)from)) {
        from = set->bits[from / 8] == 0xff ? (from / 8 + 1) * 8 : from + 1;
    }
    return from;
}

/* The first slot of the set at or behind `from`, or SLOTS. */
static inline uint32_t slot_set_next(const struct slot_set *set, uint32_t from) {
    while (from < SLOTS) {
        unsigned rest = (unsigned)set->bits[from / 8] >> from % 8;
        if (rest != 0) {
            return from + (uint32_t)__builtin_ctz(rest);
        }
        from = (from / 8 + 1) * 8;
    }
    return SLOTS;
}

static inline void slot_set_remove_all(struct slot_set *set, const struct slot_set *less) {
    for (size_t i = 0; i < SLOT_SET_BYTES; i++) {
        set->bits[i] &= (unsigned char)~less->bits[i];
    }
}

/* Removes the slots that are not in `kept`. */
static inline void slot_set_keep(struct slot_set *set, const struct slot_set *kept) {
    for (size_t i = 0; i < SLOT_SET_BYTES; i++) {
        set->bits[i] &= kept->bits[i];
    }
}

/* Whether the set has no slot: the first byte is 0, and each byte equals the next one. A replica
 * asks this in each tick. */
static inline bool slot_set_is_empty(const struct slot_set *set) {
    return set->bits[0] == 0 && memcmp(set->bits, set->bits + 1, SLOT_SET_BYTES - 1) == 0;
}

#endif
