/* Grouping: the groups of a stage, with the state of each reducer. The states of shards can be
 * merged. Sums have about twice the precision of a double, so the order of the rows does not show
 * in a result. Reducers other than COUNT and COUNT_DISTINCT skip values that are not numbers.
 */
#ifndef TARN_SEARCH_GROUPING_H
#define TARN_SEARCH_GROUPING_H

#include "core/search/aggregate/ordering.h"

struct grouping;

struct grouping *grouping_new(const struct grouping_plan *plan);
void grouping_free(struct grouping *grouping);
size_t grouping_bytes(const struct grouping *grouping);

void grouping_add(struct grouping *grouping, const struct property *values);
/* Takes the next group's row, which is valid until the next call. Returns false at the end. */
bool grouping_take(struct grouping *grouping, struct row *row, int64_t *work_left);

/* On a shard, instead of grouping_take(): appends the next record of the state. Returns false at
 * the end. */
bool grouping_write_record(struct grouping *grouping, struct buffer *part);
/* Merges the record at the front of `rest`. Returns false if it is invalid. */
bool grouping_read_record(struct grouping *grouping, struct span *rest);

#endif
