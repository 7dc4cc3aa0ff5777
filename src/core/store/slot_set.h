/* A set of slots: one bit each. */
#ifndef TARN_STORE_SLOT_SET_H
#define TARN_STORE_SLOT_SET_H

#include "base/bytes.h"
#include "core/store/slot.h"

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
    for (size_t i = 0; i < SLOT_SET_BYTES; i += sizeof(uint64_t)) {
        count += (uint32_t)__builtin_popcountll(bytes_load_u64(&set->bits[i]));
    }
    return count;
}

/* Returns the first slot at or after `from` whose bit differs from those of `skipped`, or SLOTS. */
static inline uint32_t slot_set_skip(const struct slot_set *set, uint32_t from, uint64_t skipped) {
    for (; from < SLOTS; from = (from / 64 + 1) * 64) {
        const uint64_t word = bytes_load_u64(&set->bits[from / 64 * sizeof(word)]);
        const uint64_t rest = (word ^ skipped) >> from % 64;
        if (rest != 0) {
            return from + (uint32_t)__builtin_ctzll(rest);
        }
    }
    return SLOTS;
}

/* Returns the first slot at or after `from` that is not in the set, or SLOTS. */
static inline uint32_t slot_set_next_missing(const struct slot_set *set, uint32_t from) {
    return slot_set_skip(set, from, UINT64_MAX);
}

/* Returns the first slot of the set at or after `from`, or SLOTS. */
static inline uint32_t slot_set_next(const struct slot_set *set, uint32_t from) {
    return slot_set_skip(set, from, 0);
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
