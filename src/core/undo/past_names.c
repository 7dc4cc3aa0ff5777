#include "core/undo/past_names.h"

#include "base/memory.h"

#define WORD_BITS 64
/* The filter goes by high bits of a hash, since a range of positions fixes its low bits. */
#define FILTER_SHIFT 32

void past_names_open(struct past_names *names, const struct key_choice *choice, uint64_t secret,
                     uint64_t log_bytes) {
    *names =
        (struct past_names){.choice = choice, .secret = secret, .filter_bits = PAST_NAMES_BITS_MIN};
    while (names->filter_bits < log_bytes / PAST_NAMES_LOG_BYTES_PER_BIT &&
           names->filter_bits < PAST_NAMES_BITS_MAX) {
        names->filter_bits *= 2;
    }
}

void past_names_close(struct past_names *names) {
    memory_free(names->filter);
}

static uint64_t bit_of(const struct past_names *names, uint64_t hash) {
    return hash >> FILTER_SHIFT & (names->filter_bits - 1);
}

/* Marks the name. Answers whether it is chosen. */
static bool mark(struct past_names *names, uint16_t slot, struct span name) {
    uint64_t hash = past_names_hash(names, name);
    uint64_t bit = bit_of(names, hash);
    names->filter[bit / WORD_BITS] |= UINT64_C(1) << bit % WORD_BITS;
    return key_choice_has_name(names->choice, slot, name, hash);
}

void past_names_rename(struct past_names *names, uint16_t slot, struct span source,
                       struct span target) {
    if (span_equal(source, target)) {
        return;
    }
    if (names->filter == NULL) {
        names->filter = memory_alloc_zeroed((size_t)names->filter_bits / 8);
    }
    bool is_source_chosen = mark(names, slot, source);
    bool is_target_chosen = mark(names, slot, target);
    names->needs_marked |= is_target_chosen && !is_source_chosen;
}

bool past_names_is_marked(const struct past_names *names, uint64_t hash) {
    uint64_t bit = bit_of(names, hash);
    return names->filter != NULL && (names->filter[bit / WORD_BITS] >> bit % WORD_BITS & 1) != 0;
}

bool past_names_is_in_share(const struct past_names *names, const struct past_share *share,
                            uint64_t hash) {
    if (share->kind == PAST_SHARE_ALL) {
        return true;
    }
    if (past_names_is_marked(names, hash)) {
        return share->kind == PAST_SHARE_MARKED;
    }
    uint64_t position = table_scan_position(hash);
    return share->kind == PAST_SHARE_RANGE && position >= share->scan_first &&
           position < share->scan_end;
}

bool past_names_is_needed(const struct past_names *names, uint16_t slot, struct span name) {
    if (names->choice->names == NULL && names->choice->patterns_count == 0) {
        return true;
    }
    uint64_t hash = past_names_hash(names, name);
    return (names->needs_marked && past_names_is_marked(names, hash)) ||
           key_choice_has_name(names->choice, slot, name, hash);
}
