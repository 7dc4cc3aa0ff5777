/* Merge: the keys of a snapshot that its tail changes, put together from image and tail in bounded
 * memory, and written to an RDB file.
 *
 *   merge_new()      reads the tail: which keys does it concern?
 *   merge_wants()    is a record of an image of such a key? All others are as they are
 *   merge_add()      then it is put aside
 *   merge_finish()   puts the tail's changes behind them, and writes what becomes of the keys
 *   merge_free()
 *
 * Memory: what merge_parts.h says, a filter that says which keys are concerned, and the names of
 * those that were renamed in the tail. One thread; blocks.
 */
#ifndef TARN_EXECUTE_MERGE_H
#define TARN_EXECUTE_MERGE_H

#include "core/execute/rdb_output.h"
#include "core/snapshot/snapshot_reader.h"
#include "core/store/image/image.h"

/* So many bytes of the tail have a bit of the filter, which has at most so many. A bit that is set
 * for another key only has more put aside than is needed. */
#define MERGE_TAIL_BYTES_PER_BIT 4
#define MERGE_FILTER_BITS_MIN ((uint64_t)1 << 13)
#define MERGE_FILTER_BITS_MAX ((uint64_t)1 << 26)

struct merge;

struct merge_plan {
    const struct snapshot_reader *reader;
    struct rdb_output *output;
    struct index_catalog *catalog; /* gets the tail's changes of index definitions */
    struct libraries *libraries;   /* of functions: what the tail does to them */
    struct buffer *report;
};

/* NULL: the tail cannot be read, and a sentence is appended to the report. */
struct merge *merge_new(const struct merge_plan *plan);
void merge_free(struct merge *merge);

/* The version that an RDB file needs for the values of the tail. */
unsigned merge_rdb_version(const struct merge *merge);

bool merge_wants(const struct merge *merge, const struct image_record *record);
/* bytes: the record's own. */
void merge_add(struct merge *merge, const struct image_record *record, struct span bytes);
/* False: a sentence is appended to the report, unless it is the output that takes no more. */
bool merge_finish(struct merge *merge);

#endif
