/* Key tally: counts the different keys that one group of effects changes.
 *
 * Keys are told apart by a hash that clients cannot predict. Effects in a row on one key take no
 * memory, and any other effect takes 8 bytes.
 *
 * Lifecycle: all zeros, key_tally_add() and key_tally_clear() at will, key_tally_free(). One owner.
 */
#ifndef TARN_COMMANDS_KEY_TALLY_H
#define TARN_COMMANDS_KEY_TALLY_H

#include "base/buffer.h"

/* A mark is a key's hash above these two bits. It is never 0. */
enum { KEY_TALLY_REMOVED = 1, KEY_TALLY_USED = 2, KEY_TALLY_HASH_SHIFT = 2 };

struct key_tally {
    size_t runs;           /* of effects on one key: there are no more keys than runs */
    uint64_t last;         /* the mark of the last run */
    struct buffer earlier; /* the marks of the others */
};

static inline void key_tally_clear(struct key_tally *tally) {
    tally->runs = 0;
}

/* The slow half of key_tally_add(). */
void key_tally_end_run(struct key_tally *tally);

/* The hash stands for the key and its database. */
static inline void key_tally_add(struct key_tally *tally, uint64_t hash, bool is_removed) {
    const uint64_t mark = hash << KEY_TALLY_HASH_SHIFT | KEY_TALLY_USED | is_removed;
    if (LIKELY(tally->runs == 0)) {
        tally->runs = 1;
    } else if ((mark ^ tally->last) > KEY_TALLY_REMOVED) {
        key_tally_end_run(tally);
    }
    tally->last = mark;
}

/* The last effect on a key decides how the key counts. */
struct key_counts {
    uint64_t written;
    uint64_t removed;
};

struct key_counts key_tally_count(const struct key_tally *tally);
/* Leaves an empty tally. */
void key_tally_free(struct key_tally *tally);

#endif
