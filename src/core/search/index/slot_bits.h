/* Slot bits: a set of the slots of one store. Unlike a slot_set, it has no memory for other slots.
 */
#ifndef TARN_SEARCH_SLOT_BITS_H
#define TARN_SEARCH_SLOT_BITS_H

#include "base/memory.h"
#include "core/store/store.h"

struct slot_bits {
    uint64_t *words;
    uint32_t first; /* the slot of the first bit */
    uint32_t words_count;
    uint32_t count; /* of the slots in the set */
};

[[nodiscard]] static inline struct slot_bits slot_bits_new(const struct store *store) {
    const uint32_t words_count = store->slot_count / 64 + 1;
    return (struct slot_bits){.words = memory_alloc_zeroed(words_count * sizeof(uint64_t)),
                              .first = store->slot_first,
                              .words_count = words_count};
}

static inline void slot_bits_free(struct slot_bits *bits) {
    memory_free(bits->words);
}

static inline bool slot_bits_have(const struct slot_bits *bits, uint32_t slot) {
    return (bits->words[(slot - bits->first) / 64] >> (slot - bits->first) % 64 & 1) != 0;
}

static inline void slot_bits_set(struct slot_bits *bits, uint32_t slot, bool is_member) {
    if (slot_bits_have(bits, slot) != is_member) {
        bits->words[(slot - bits->first) / 64] ^= UINT64_C(1) << (slot - bits->first) % 64;
        bits->count = is_member ? bits->count + 1 : bits->count - 1;
    }
}

/* Returns the first member from this slot on, or else the lowest one. The set must not be empty. */
static inline uint16_t slot_bits_seek(const struct slot_bits *bits, uint32_t slot) {
    ASSERT(bits->count > 0);
    uint32_t word = (slot - bits->first) / 64;
    uint64_t found = bits->words[word] & UINT64_MAX << (slot - bits->first) % 64;
    while (found == 0) {
        word = word + 1 < bits->words_count ? word + 1 : 0;
        found = bits->words[word];
    }
    return (uint16_t)(bits->first + word * 64 + (uint32_t)__builtin_ctzll(found));
}

#endif
