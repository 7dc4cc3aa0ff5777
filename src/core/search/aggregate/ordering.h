/* Ordering: the first rows of a stage in the order of its sort keys. Rows with equal keys are
 * ordered by their labels, so the result does not depend on the order of arrival. Missing values
 * come last in both directions.
 *
 * The rows are in a binary heap with the last one on top. So a bounded ordering keeps only as many
 * rows as it returns, and a heap sort can end its step after any row.
 */
#ifndef TARN_SEARCH_ORDERING_H
#define TARN_SEARCH_ORDERING_H

#include "base/bytes.h"
#include "core/search/aggregate/plan.h"

struct row {
    struct span label; /* a key, a group's keys, or a rank in an earlier ordering */
    const struct property *values;
};

struct ordering {
    const struct ordering_plan *plan;
    uint32_t columns_count;
    struct buffer rows; /* their addresses */
    size_t heap_count;  /* the rows after these are sorted */
    size_t taken_count;
    size_t bytes;
};

/* An ordering starts out zeroed, except for `plan` and `columns_count`. */
void ordering_free(struct ordering *ordering);

/* Maps the order of stored doubles to that of unsigned integers. */
static inline uint64_t ordering_number_bits(const char *number) {
    const uint64_t bits = bytes_load_u64(number);
    return bits >> 63 != 0 ? ~bits : bits | UINT64_C(1) << 63;
}

/* Appends a string for a row's sort keys. The byte order of such strings is the plan's order. */
void ordering_write_key(const struct ordering_plan *plan, const struct property *values,
                        struct buffer *key);

/* Copies the row if it is among the first ones. */
void ordering_add(struct ordering *ordering, const struct row *row);
/* Sorts the rows. Returns false if the work ran out first. No row may be added afterwards. */
bool ordering_sort(struct ordering *ordering, int64_t *work_left);
/* Takes the next row, or returns NULL. The row is valid until the next call. */
const struct row *ordering_take(struct ordering *ordering);

#endif
