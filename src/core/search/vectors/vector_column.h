/* Vector column: compact codes of the vectors of one field, by row number. A code gives a lower
 * bound for the distance to a query, so only a few documents have to be read for exact distances.
 *
 * All memory comes from the heap that is passed, always the same one. Thread: the store's.
 */
#ifndef TARN_SEARCH_VECTOR_COLUMN_H
#define TARN_SEARCH_VECTOR_COLUMN_H

#include "base/relocation.h"
#include "core/search/syntax/index_definition.h"

/* The most rows of one scan. Each stage of a scan first waits for memory, so a short scan costs
 * more time per row. */
#define VECTOR_SCAN_ROWS_MAX 1024

struct vector_column;

/* With `keeps_floats`, the column also has a copy of each vector, which saves converting JSON. */
struct vector_column *vector_column_new(struct heap *heap, const struct vector_format *format,
                                        bool keeps_floats);
/* Every row must have been removed. */
void vector_column_free(struct vector_column *column, struct heap *heap);
/* Replaces the vectors of a row. A count of 0 removes the row, if the column has it. */
void vector_column_put(struct vector_column *column, struct heap *heap, uint32_t row,
                       const float *vectors, size_t count);
size_t vector_column_bytes(const struct vector_column *column);
/* See base/relocation.h. */
bool vector_column_relocate(struct vector_column **place, struct relocation *relocation);

/* A query vector, prepared for the columns of one field in any store. */
struct vector_probe;

/* A row's exact distance, to the nearest of its vectors, is at least `low`. */
struct vector_candidate {
    uint32_t row;
    float low;
};

/* With `may_miss`, an approximate format may overlook a few candidates to save time. */
struct vector_probe *vector_probe_new(const struct vector_format *format, const float *vector,
                                      bool may_miss);
void vector_probe_free(struct vector_probe *probe);
/* Writes a candidate for each of these ascending rows that has a vector and may be within
 * `distance_max`. Returns their number. `rows_count` is at most VECTOR_SCAN_ROWS_MAX. */
size_t vector_probe_scan(struct vector_probe *probe, const struct vector_column *column,
                         const uint32_t *rows, size_t rows_count, float distance_max,
                         struct vector_candidate *candidates);
/* Returns the work of scanning an average row, in units of about 10 ns. */
uint32_t vector_probe_work(const struct vector_probe *probe, const struct vector_column *column);
/* Returns the exact distance to the nearest of these vectors. It is the same on every CPU. */
float vector_probe_distance(const struct vector_probe *probe, const float *vectors, size_t count);
/* Returns the copies of a row's vectors and sets their count, or NULL without `keeps_floats`. */
const float *vector_column_floats(const struct vector_column *column, uint32_t row, size_t *count);

#endif
