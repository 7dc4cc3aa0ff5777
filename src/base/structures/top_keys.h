/* Top keys: the heaviest keys of a stream of (key, weight), in fixed memory.
 *
 * This is Space-Saving (Metwally, Agrawal, El Abbadi, 2005) in buckets of TOP_KEYS_WAYS rows, so an
 * addition looks at one bucket only. A new key takes the row with the lowest score in its bucket,
 * and inherits that score.
 *
 *  1. A key keeps its row while it has more than 1 / TOP_KEYS_WAYS of its bucket's weight.
 *  2. A row's count is the weight that its key has got since it took the row. So a count is never
 *     too high, and it is exact while no bucket has overflowed.
 *  3. Keys are told apart by hash and database. Names are kept for display, and long ones are cut.
 *
 * One owner, one thread at a time.
 */
#ifndef TARN_STRUCTURES_TOP_KEYS_H
#define TARN_STRUCTURES_TOP_KEYS_H

#include "base/span.h"

#include <stdint.h>

#define TOP_KEYS_WAYS 8

struct top_key {
    uint64_t hash;
    double count;
    struct span name;
    uint32_t database;
    uint16_t slot;
    bool is_cut; /* the key is longer than `name` */
};

struct top_keys;

/* rows: a multiple of TOP_KEYS_WAYS. */
struct top_keys *top_keys_new(uint32_t rows, size_t name_bytes_max);
void top_keys_free(struct top_keys *top);

/* Adds key->count to the key's weight. Copies the name. */
void top_keys_add(struct top_keys *top, const struct top_key *key);
/* Adds all rows of `source`. */
void top_keys_merge(struct top_keys *top, const struct top_keys *source);
/* Multiplies all weights, so that old ones fade. A factor of 0 empties the table. */
void top_keys_scale(struct top_keys *top, double factor);

/* The count of the key with key->hash and key->database; 0 if it has no row. */
double top_keys_count(const struct top_keys *top, const struct top_key *key);
/* Writes the heaviest keys, the heaviest first, and returns how many: `room` at most. Their names
 * are valid until the table changes. */
size_t top_keys_list(const struct top_keys *top, struct top_key *keys, size_t room);

#endif
