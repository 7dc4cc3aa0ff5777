/* Pattern folding: finds the variable parts that look like ordinary words, such as user names and
 * slugs, by comparing patterns with each other.
 *
 * The patterns that share a prefix form a fork, with a branch for each next word. Branches that
 * look like part of the application's naming scheme stay. If the others have more than
 * PATTERN_NAMES_MAX different names, each of these names becomes a `*`:
 *
 *   user:alice:cart, user:bob:cart, ...   ->   user:*:cart
 *
 * A pure function. It sorts, so it must not run on a worker.
 */
#ifndef TARN_STORE_PATTERN_FOLDING_H
#define TARN_STORE_PATTERN_FOLDING_H

#include "core/store/usage/key_pattern.h"

/* A BullMQ queue has up to about 20 keys with fixed names. */
#define PATTERN_NAMES_MAX 24

/* Changes and merges the groups. Moves the remaining ones to the front, and returns their count. */
size_t pattern_fold(struct key_group **groups, size_t count);

/* Returns the highest share that a group has of the total's keys, size, requests or misses. */
double pattern_share(const struct key_group *group, const struct key_group *total);

#endif
