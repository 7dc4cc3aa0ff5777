/* Sorted merge: the union, intersection or difference of sorted sets, and of plain sets, whose
 * members have the score 1. Reads the sources, which do not change meanwhile, and nothing else.
 *
 * Scores are multiplied by the weight of their source and aggregated from the smallest source to
 * the largest, as Redis does: sums of fractions depend on the order. Where that makes no number, it
 * is 0.
 */
#ifndef TARN_COMMANDS_SORTED_MERGE_H
#define TARN_COMMANDS_SORTED_MERGE_H

#include "core/commands/sorted_set/sorted_result.h"

enum sorted_aggregate {
    SORTED_SUM,
    SORTED_MIN,
    SORTED_MAX,
    SORTED_COUNT, /* the weights of the sources that have the member */
};

struct sorted_source {
    const struct store *store;
    const struct entry *entry; /* a set or sorted set, or NULL: has no members */
    size_t count;              /* of members */
    double weight;
    uint32_t place; /* among the sources as they were given */
};

struct sorted_merge {
    struct sorted_source *sources; /* the functions may change their order */
    uint32_t count;                /* one at least */
    enum sorted_aggregate aggregate;
};

/* They add the members to an empty result, in no order. */
void sorted_merge_union(const struct sorted_merge *merge, struct sorted_result *result);
void sorted_merge_intersection(const struct sorted_merge *merge, struct sorted_result *result);
/* The members of the first source that are in no other, with the scores that they have there. */
void sorted_merge_difference(const struct sorted_merge *merge, struct sorted_result *result);
/* How many members the intersection has; stops counting at the limit, if that is not 0. */
uint64_t sorted_merge_count(const struct sorted_merge *merge, uint64_t limit);

#endif
