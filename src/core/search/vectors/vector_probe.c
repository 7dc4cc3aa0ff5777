/* Scans of a vector column: first the sketches, if the probe may miss, and then the codes. */
#include "core/search/vectors/vector_rows.h"

#define CACHE_LINE_BYTES ((size_t)64)
/* Rows lie anywhere in the heap, so a scan prefetches about this much ahead of its place. */
#define PREFETCH_BYTES ((size_t)8192)
/* A scan reads this much in one unit of work. */
#define BYTES_PER_WORK 192

struct vector_probe {
    struct vector_format format;
    const struct vector_kernels *kernels;
    struct code_query code;
    bool has_sketch;
    struct sketch_query sketch;
    double squares;
    float vector[];
};

/* Rows, and the part of each that the next stage reads. */
struct batch {
    size_t count;
    uint32_t numbers[VECTOR_SCAN_ROWS_MAX];
    struct row_items *parts[VECTOR_SCAN_ROWS_MAX];
};

struct vector_probe *vector_probe_new(const struct vector_format *format, const float *vector,
                                      bool may_miss) {
    const size_t vector_bytes = format->dimensions * sizeof(float);
    struct vector_probe *probe = memory_alloc(sizeof(*probe) + vector_bytes);
    *probe = (struct vector_probe){.format = *format,
                                   .kernels = vector_kernels_for(cpu_best_vectors()),
                                   .has_sketch = may_miss && vector_sketch_bytes(format) != 0,
                                   .squares = vector_squares(vector, format->dimensions)};
    ASSERT(isfinite(probe->squares));
    memcpy(probe->vector, vector, vector_bytes);
    code_query_init(&probe->code, format, vector);
    if (probe->has_sketch) {
        sketch_query_init(&probe->sketch, format, vector);
    }
    return probe;
}

void vector_probe_free(struct vector_probe *probe) {
    code_query_free(&probe->code);
    sketch_query_free(&probe->sketch);
    memory_free(probe);
}

uint32_t vector_probe_work(const struct vector_probe *probe, const struct vector_column *column) {
    const size_t code_bytes = column->item_bytes[ROW_CODES];
    /* Sketches usually reject all but a few rows. */
    const size_t bytes =
        probe->has_sketch ? column->item_bytes[ROW_SKETCHES] + code_bytes / 4 : code_bytes;
    const size_t vectors = column->rows_count == 0 ? 1 : column->vectors_count / column->rows_count;
    return (uint32_t)(vectors * (1 + bytes / BYTES_PER_WORK));
}

float vector_probe_distance(const struct vector_probe *probe, const float *vectors, size_t count) {
    float nearest = INFINITY;
    for (size_t i = 0; i < count; i++) {
        const float distance = vector_distance(&probe->format, probe->vector, probe->squares,
                                               vectors + i * probe->format.dimensions);
        nearest = distance < nearest ? distance : nearest;
    }
    return nearest;
}

/* ---- scanning ---- */

/* Prefetches the first bytes of the rows before `end`. `*fetched` counts the
 * rows that have been prefetched. */
static inline void prefetch_rows(const struct batch *batch, size_t *fetched, size_t end,
                                 size_t bytes) {
    for (; *fetched < end && *fetched < batch->count; ++*fetched) {
        const char *row = (const char *)batch->parts[*fetched];
        for (size_t offset = 0; offset < bytes; offset += CACHE_LINE_BYTES) {
            __builtin_prefetch(row + offset);
        }
        __builtin_prefetch(row + bytes - 1);
    }
}

static size_t prefetched_bytes(size_t item_bytes) {
    const size_t bytes = sizeof(struct row_items) + item_bytes;
    return bytes < PREFETCH_BYTES ? bytes : PREFETCH_BYTES;
}

/* Prefetches the addresses of the rows' parts, so that gather() does not wait for each page in
 * turn. If the rows are dense, one in every cache line is enough. */
static inline __attribute__((always_inline)) void prefetch_pages(const struct vector_column *column,
                                                                 enum row_part part,
                                                                 const uint32_t *rows,
                                                                 size_t rows_count) {
    for (size_t i = 0; i < rows_count; i += CACHE_LINE_BYTES / sizeof(void *) - 1) {
        const struct vector_page *page = vector_row_page(column, rows[i]);
        if (page != NULL) {
            __builtin_prefetch(&page->parts[part][rows[i] % VECTOR_PAGE_ROWS]);
        }
    }
}

/* Fills the batch with the rows that have the part. `rows` may be the batch's own numbers. */
static void gather(struct batch *batch, const struct vector_column *column, enum row_part part,
                   const uint32_t *rows, size_t rows_count) {
    size_t count = 0;
    for (size_t i = 0; i < rows_count; i++) {
        struct row_items *items = vector_row_part(column, rows[i], part);
        if (items != NULL) {
            batch->parts[count] = items;
            batch->numbers[count++] = rows[i];
        }
    }
    batch->count = count;
}

/* Leaves only the numbers of the rows with a sketch that is not rejected. */
static void filter_by_sketches(const struct vector_probe *probe, const struct vector_column *column,
                               struct batch *batch) {
    const size_t bytes = prefetched_bytes(column->item_bytes[ROW_SKETCHES]);
    const size_t ahead = 1 + PREFETCH_BYTES / bytes;
    size_t fetched = 0;
    size_t kept = 0;
    for (size_t i = 0; i < batch->count; i++) {
        prefetch_rows(batch, &fetched, i + ahead, bytes);
        struct row_items *row = batch->parts[i];
        bool is_rejected = true;
        for (size_t j = 0; j < row->count; j++) {
            is_rejected &= sketch_query_rejects(&probe->sketch, probe->kernels,
                                                vector_row_item(column, row, ROW_SKETCHES, j));
        }
        /* A branch is faster than a store whose address waits for the previous row. */
        if (!is_rejected) {
            batch->numbers[kept++] = batch->numbers[i];
        }
    }
    batch->count = kept;
}

/* Writes a candidate for each row whose lower distance bound is at most `distance_max`. Returns
 * the number of candidates. */
static size_t scan_codes(const struct vector_probe *probe, const struct vector_column *column,
                         const struct batch *batch, float distance_max,
                         struct vector_candidate *candidates) {
    const size_t bytes = prefetched_bytes(column->item_bytes[ROW_CODES]);
    const size_t ahead = 1 + PREFETCH_BYTES / bytes;
    size_t fetched = 0;
    size_t count = 0;
    for (size_t i = 0; i < batch->count; i++) {
        prefetch_rows(batch, &fetched, i + ahead, bytes);
        struct row_items *row = batch->parts[i];
        struct vector_candidate candidate = {.row = batch->numbers[i], .low = INFINITY};
        for (size_t j = 0; j < row->count; j++) {
            const float low = code_query_distance_min(&probe->code, probe->kernels,
                                                      vector_row_item(column, row, ROW_CODES, j));
            candidate.low = low < candidate.low ? low : candidate.low;
        }
        if (candidate.low <= distance_max) {
            candidates[count++] = candidate;
        }
    }
    return count;
}

size_t vector_probe_scan(struct vector_probe *probe, const struct vector_column *column,
                         const uint32_t *rows, size_t rows_count, float distance_max,
                         struct vector_candidate *candidates) {
    ASSERT(rows_count <= VECTOR_SCAN_ROWS_MAX);
    ASSERT(column->format.dimensions == probe->format.dimensions);
    ASSERT(column->format.metric == probe->format.metric);
    const bool filters =
        probe->has_sketch && column->item_bytes[ROW_SKETCHES] != 0 && isfinite(distance_max);
    if (filters) {
        sketch_query_limit(&probe->sketch, distance_max);
    }
    const enum row_part first = filters ? ROW_SKETCHES : ROW_CODES;
    prefetch_pages(column, first, rows, rows_count);
    struct batch batch;
    gather(&batch, column, first, rows, rows_count);
    if (filters) {
        filter_by_sketches(probe, column, &batch);
        gather(&batch, column, ROW_CODES, batch.numbers, batch.count);
    }
    return scan_codes(probe, column, &batch, distance_max, candidates);
}
