/* The memory of a vector column, for vector_column.c and vector_probe.c alone.
 *
 *   column -> directory -> page -> row: head | a sketch for each vector | a code for each vector
 *
 * Each row is an allocation of its own, and an empty page is freed. So memory follows the number of
 * rows, whichever of them are removed.
 */
#ifndef TARN_SEARCH_VECTOR_ROWS_H
#define TARN_SEARCH_VECTOR_ROWS_H

#include "core/search/vectors/vector_code.h"
#include "core/search/vectors/vector_column.h"
#include "core/search/vectors/vector_sketch.h"

#define VECTOR_PAGE_ROWS 32

struct vector_row {
    size_t count;  /* of vectors; at least 1 */
    float *floats; /* NULL without `keeps_floats` */
    char parts[];
};

struct vector_page {
    size_t count; /* of rows that are not NULL; at least 1 */
    struct vector_row *rows[VECTOR_PAGE_ROWS];
};

struct vector_column {
    struct vector_format format;
    bool keeps_floats;
    size_t sketch_bytes; /* 0: no sketches */
    size_t code_bytes;
    struct vector_page **pages; /* NULL for a page without rows */
    size_t pages_count;         /* up to the last page with rows */
    size_t pages_capacity;
    size_t rows_count;
    size_t vectors_count;
    size_t bytes; /* of all allocations */
};

/* Returns NULL if the row has no vector. */
static inline struct vector_row *vector_row_find(const struct vector_column *column, uint32_t row) {
    const size_t index = row / VECTOR_PAGE_ROWS;
    const struct vector_page *page = index < column->pages_count ? column->pages[index] : NULL;
    return page == NULL ? NULL : page->rows[row % VECTOR_PAGE_ROWS];
}

static inline struct vector_sketch *vector_row_sketch(const struct vector_column *column,
                                                      struct vector_row *row, size_t index) {
    return (void *)(row->parts + index * column->sketch_bytes);
}

static inline struct vector_code *vector_row_code(const struct vector_column *column,
                                                  struct vector_row *row, size_t index) {
    return (void *)(row->parts + row->count * column->sketch_bytes + index * column->code_bytes);
}

#endif
