/* Costly values: large collections and JSON documents. A command on one element of a compressed
 * value rebuilds all of it, which can take a hundred times as long as the command itself. Strings
 * are never costly, because a command that needs their bytes mostly needs all of them.
 *
 * While all costly values would fit in memory uncompressed, the node lets the store *spare* them:
 * those in use stay plain, or become plain again. Otherwise they are only compressed later than
 * other values.
 *
 * Invariant: a spared value is in the sweep's promise (compression_sweep_note_spared()). So it is
 * compressed before any key is spilled or evicted, and before any write is refused.
 *
 * One thread: the store's. store.compression is not NULL.
 */
#ifndef TARN_STORE_COSTLY_VALUES_H
#define TARN_STORE_COSTLY_VALUES_H

#include "core/store/store.h"

/* The least memory of a costly value. Memory also serves as the measure of the cost. */
#define COSTLY_BYTES_MIN ((size_t)4096)
/* The longest time for which past decompressions keep idle values plain. */
#define COSTLY_PAUSE_MS_MAX 120000

struct costly_values {
    bool may_spare;       /* set by the node before it ends visits or takes a step */
    int64_t pause_end_ms; /* until then, idle values are spared too */
    /* Published by the node: costly_plain_heap_bytes(). Any thread may read it. */
    atomic_uint_least64_t plain_heap_bytes;
};

/* Whether a plain or compressed value is costly. plain_bytes is its memory when it is plain. */
bool costly_is(const struct entry *entry, size_t plain_bytes);
/* Returns the estimated memory of a plain value if it is costly, and otherwise 0. Unlike
 * compression_candidate_bytes(), this does not read all elements. */
size_t costly_estimate_bytes(const struct store *store, const struct entry *entry);
/* Returns the size that the heap would have if all costly values were plain, and had no visits. */
uint64_t costly_plain_heap_bytes(const struct store *store);

/* Whether a costly value has been idle long enough to be compressed although it may be spared. */
bool costly_is_idle(const struct store *store, const struct entry *entry, size_t plain_bytes);
/* A costly value was compressed although it fitted, and a command has needed it. Makes
 * costly_is_idle() false for much longer than that mistake took. */
void costly_note_mistake(struct store *store, size_t plain_bytes);

/* Returns cold_score_of() for a plain value, adjusted so that costly values are taken later. */
unsigned costly_adjusted_score(const struct store *store, const struct entry *entry,
                               size_t plain_bytes);

#endif
