/* Regrouping: gives each kind of value its own dictionary, after the kinds have arrived mixed.
 *
 * A node that receives one kind after another collects a dictionary for each. Its snapshot mixes
 * the kinds, so the node that loads it may find only one dictionary for all. Regrouping walks over
 * the thoroughly compressed values, and makes attempts with these stages:
 *
 *   SEEDING    finds a value that has compressed badly, and tries the existing dictionaries on it.
 *              If one is much better, MOVING follows
 *   SAMPLING   drafts a dictionary from values that resemble this seed
 *   TESTING    measures what the draft would save
 *   MOVING     compresses values with the dictionary, for as long as enough of them shrink
 *
 * Between two attempts, the walk skips a part of the store. After several failed attempts in a row,
 * regrouping rests until the compressed data has grown. A value never grows.
 *
 * One thread: the store's. No step may be taken inside a command.
 */
#ifndef TARN_STORE_REGROUPING_H
#define TARN_STORE_REGROUPING_H

#include "core/store/cold/cold_walk.h"

#define REGROUPING_FAILURES_MAX 16

struct regrouping {
    struct cold_walk walk;
    struct regrouping_attempt *attempt; /* NULL between attempts */
    uint64_t skips_left;
    unsigned failures;
    bool has_met_value;     /* that is suitable */
    uint64_t resting_bytes; /* no step is due until the compressed values exceed this size */
};

/* Notes deleted data, so that data which replaces it ends a rest. Abandons the attempt unless it is
 * wanted. */
void regrouping_review(struct store *store, bool is_wanted);
/* Returns the dictionary of the stage MOVING, or DICTIONARY_EMPTY in other stages. */
uint32_t regrouping_target(const struct regrouping *regrouping);
/* Whether further steps may free memory. */
bool regrouping_is_due(const struct store *store);
/* Takes one bounded step. Returns the number of keys that it has passed. */
size_t regrouping_step(struct store *store);
/* Abandons the attempt, frees its samples, and forgets all failures. */
void regrouping_reset(struct store *store);

#endif
