/* The memory of a vector column, for vector_column.c and vector_probe.c alone.
 *
 *   column -> directory -> page -> codes of a row
 *                               -> sketches of a row
 *                               -> floats of a row
 *
 * Each row has allocations of its own, and an empty page is freed. So memory follows the number of
 * rows, whichever of them are removed. Sketches are apart from codes so that they lie close
 * together in the heap's slabs: a scan that skips over codes misses the TLB for every few rows.
 */
#ifndef TARN_SEARCH_VECTOR_ROWS_H
#define TARN_SEARCH_VECTOR_ROWS_H

#include "core/search/vectors/vector_code.h"
#include "core/search/vectors/vector_column.h"
#include "core/search/vectors/vector_sketch.h"

#define VECTOR_PAGE_ROWS 32

enum row_part { ROW_CODES, ROW_SKETCHES, ROW_FLOATS, ROW_PARTS };

/* One code, sketch or array of floats for each vector of a row. */
struct row_items {
    size_t count; /* at least 1 */
    char bytes[];
};

struct vector_page {
    size_t count; /* of rows with vectors; at least 1 */
    struct row_items *parts[ROW_PARTS][VECTOR_PAGE_ROWS];
};

struct vector_column {
    struct vector_format format;
    size_t item_bytes[ROW_PARTS]; /* 0: the rows lack that part */
    struct vector_page **pages;   /* NULL for a page without rows */
    size_t pages_count;           /* up to the last page with rows */
    size_t pages_capacity;
    size_t rows_count;
    size_t vectors_count;
    size_t bytes; /* of all allocations */
};

/* Returns NULL if no row of the page has a vector. */
static inline const struct vector_page *vector_row_page(const struct vector_column *column,
                                                        uint32_t row) {
    const size_t index = row / VECTOR_PAGE_ROWS;
    return index < column->pages_count ? column->pages[index] : NULL;
}

/* Returns NULL if the row has no vector, or lacks the part. */
static inline struct row_items *vector_row_part(const struct vector_column *column, uint32_t row,
                                                enum row_part part) {
    const struct vector_page *page = vector_row_page(column, row);
    return page == NULL ? NULL : page->parts[part][row % VECTOR_PAGE_ROWS];
}

static inline void *vector_row_item(const struct vector_column *column, struct row_items *items,
                                    enum row_part part, size_t index) {
    return items->bytes + index * column->item_bytes[part];
}

#endif
