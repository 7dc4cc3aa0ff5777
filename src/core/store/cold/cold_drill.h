/* Cold drill: a mode for tests, in which each value goes to disk as soon as its command has ended.
 * So any test suite checks that all code copes with cold values. Only test builds (TARN_CHECKS)
 * have the hooks, so the drill costs other builds nothing.
 *
 * The store notes each key that is added, changed or warmed, and a step spills the noted keys. Two
 * allowances for each period keep the tests fast:
 *
 *   - Large values take at most COLD_DRILL_BYTES. Further ones are spilled in the next period. So
 *     filling a collection element by element does not take quadratic time.
 *   - The first COLD_DRILL_FLUSHES steps that spill a value also write it. So the next command has
 *     to read the disk, and does not find the value in a buffer.
 *
 * One thread: the store's.
 */
#ifndef TARN_STORE_COLD_DRILL_H
#define TARN_STORE_COLD_DRILL_H

#include "core/store/store.h"

#define COLD_DRILL_BYTES ((size_t)1024 * 1024)
#define COLD_DRILL_FLUSHES 16
/* Larger values stay in memory, because a drill writes single blocks. */
#define COLD_DRILL_VALUE_BYTES_MAX ((size_t)4 * 1024 * 1024)
/* Stands in for a cold-size-max of 0. */
#define COLD_DRILL_SIZE_MAX ((uint64_t)16 << 30)
/* With this variable set to "yes", servers and simulations of a test build run the drill. */
#define COLD_DRILL_VARIABLE "TARN_TEST_COLD"
/* If this one is "yes" too, the drill compresses values instead, with ever new dictionaries. */
#define COLD_DRILL_COMPRESSION_VARIABLE "TARN_TEST_COMPRESSED"

/* Begins the drill in a store that has a space. */
void cold_drill_begin(struct store *store);
/* Makes the drill compress the values that are small enough, and spill only the others. */
void cold_drill_compress(struct store *store);
/* For cold_detach(). */
void cold_drill_end(struct store *store);

/* The slow half of cold_drill_note(). */
void cold_drill_add(struct store *store, uint32_t database, uint16_t slot, uint64_t hash);

/* The key with this hash may have a warm value now. */
static inline void cold_drill_note(struct store *store, uint32_t database, uint16_t slot,
                                   uint64_t hash) {
    if (TARN_CHECKS && store->cold != NULL) {
        cold_drill_add(store, database, slot, hash);
    }
}

/* Spills the noted keys, if the store runs the drill. Never inside a command. */
void cold_drill_step(struct store *store);
/* Begins a new period, and then takes a step. */
void cold_drill_renew(struct store *store);

#endif
