#include "core/search/vectors/vector_column.h"

#include "core/search/vectors/vector_rows.h"

static void *allocate(struct vector_column *column, struct heap *heap, size_t size_bytes) {
    column->bytes += heap_class_bytes(size_bytes);
    return heap_alloc(heap, size_bytes);
}

static void release(struct vector_column *column, struct heap *heap, void *object,
                    size_t size_bytes) {
    column->bytes -= heap_class_bytes(size_bytes);
    heap_free(heap, object, size_bytes);
}

struct vector_column *vector_column_new(struct heap *heap, const struct vector_format *format,
                                        bool keeps_floats) {
    ASSERT(format->dimensions >= 1 && format->dimensions <= INDEX_DIMENSIONS_MAX);
    struct vector_column *column = heap_alloc(heap, sizeof(*column));
    *column = (struct vector_column){.format = *format,
                                     .keeps_floats = keeps_floats,
                                     .sketch_bytes = vector_sketch_bytes(format),
                                     .code_bytes = vector_code_bytes(format),
                                     .bytes = heap_class_bytes(sizeof(*column))};
    return column;
}

void vector_column_free(struct vector_column *column, struct heap *heap) {
    ASSERT(column->pages == NULL);
    ASSERT(column->bytes == heap_class_bytes(sizeof(*column)));
    heap_free(heap, column, sizeof(*column));
}

size_t vector_column_bytes(const struct vector_column *column) {
    return column->bytes;
}

/* ---- rows ---- */

static size_t row_bytes(const struct vector_column *column, size_t count) {
    return sizeof(struct vector_row) + count * (column->sketch_bytes + column->code_bytes);
}

static size_t floats_bytes(const struct vector_column *column, size_t count) {
    return count * column->format.dimensions * sizeof(float);
}

static struct vector_row *row_new(struct vector_column *column, struct heap *heap,
                                  const float *vectors, size_t count) {
    struct vector_row *row = allocate(column, heap, row_bytes(column, count));
    *row = (struct vector_row){.count = count};
    column->rows_count++;
    column->vectors_count += count;
    if (column->keeps_floats) {
        row->floats = allocate(column, heap, floats_bytes(column, count));
        memcpy(row->floats, vectors, floats_bytes(column, count));
    }
    for (size_t i = 0; i < count; i++) {
        const float *vector = vectors + i * column->format.dimensions;
        vector_code_write(vector_row_code(column, row, i), &column->format, vector);
        if (column->sketch_bytes != 0) {
            vector_sketch_write(vector_row_sketch(column, row, i), &column->format, vector);
        }
    }
    return row;
}

static void row_free(struct vector_column *column, struct heap *heap, struct vector_row *row) {
    column->rows_count--;
    column->vectors_count -= row->count;
    if (row->floats != NULL) {
        release(column, heap, row->floats, floats_bytes(column, row->count));
    }
    release(column, heap, row, row_bytes(column, row->count));
}

const float *vector_column_floats(const struct vector_column *column, uint32_t row, size_t *count) {
    const struct vector_row *found = vector_row_find(column, row);
    *count = found == NULL ? 0 : found->count;
    return found == NULL ? NULL : found->floats;
}

/* ---- pages ---- */

static size_t directory_bytes(size_t capacity) {
    return capacity * sizeof(struct vector_page *);
}

static void resize_directory(struct vector_column *column, struct heap *heap, size_t capacity) {
    ASSERT(capacity >= column->pages_count);
    struct vector_page **pages = NULL;
    if (capacity != 0) {
        pages = allocate(column, heap, directory_bytes(capacity));
        for (size_t i = 0; i < capacity; i++) {
            pages[i] = i < column->pages_count ? column->pages[i] : NULL;
        }
    }
    if (column->pages != NULL) {
        release(column, heap, column->pages, directory_bytes(column->pages_capacity));
    }
    column->pages = pages;
    column->pages_capacity = capacity;
}

static struct vector_page *open_page(struct vector_column *column, struct heap *heap,
                                     size_t index) {
    if (index >= column->pages_capacity) {
        resize_directory(column, heap, 2 * index + 1);
    }
    if (column->pages[index] == NULL) {
        column->pages[index] = allocate(column, heap, sizeof(struct vector_page));
        *column->pages[index] = (struct vector_page){.count = 0};
        column->pages_count = index < column->pages_count ? column->pages_count : index + 1;
    }
    return column->pages[index];
}

static void free_page(struct vector_column *column, struct heap *heap, size_t index) {
    release(column, heap, column->pages[index], sizeof(struct vector_page));
    column->pages[index] = NULL;
    while (column->pages_count > 0 && column->pages[column->pages_count - 1] == NULL) {
        column->pages_count--;
    }
    if (column->pages_count <= column->pages_capacity / 4) {
        resize_directory(column, heap, 2 * column->pages_count);
    }
}

void vector_column_put(struct vector_column *column, struct heap *heap, uint32_t row,
                       const float *vectors, size_t count) {
    struct vector_row *old = vector_row_find(column, row);
    if (old == NULL && count == 0) {
        return;
    }
    struct vector_page *page = open_page(column, heap, row / VECTOR_PAGE_ROWS);
    if (old != NULL) {
        row_free(column, heap, old);
        page->count--;
    }
    page->rows[row % VECTOR_PAGE_ROWS] = count == 0 ? NULL : row_new(column, heap, vectors, count);
    page->count += count != 0;
    if (page->count == 0) {
        free_page(column, heap, row / VECTOR_PAGE_ROWS);
    }
}

/* ---- compaction ---- */

static struct vector_page *relocate_page(const struct vector_column *column,
                                         struct vector_page *page, struct relocation *relocation) {
    for (size_t i = 0; i < VECTOR_PAGE_ROWS; i++) {
        struct vector_row *row = page->rows[i];
        if (row == NULL) {
            continue;
        }
        if (row->floats != NULL) {
            row->floats = relocate(relocation, row->floats, floats_bytes(column, row->count));
        }
        page->rows[i] = relocate(relocation, row, row_bytes(column, row->count));
    }
    return relocate(relocation, page, sizeof(*page));
}

bool vector_column_relocate(struct vector_column **place, struct relocation *relocation) {
    struct vector_column *column = *place;
    for (uint64_t i = relocation_resume(relocation); i < column->pages_count; i++) {
        if (relocation_is_spent(relocation)) {
            return relocation_suspend(relocation, i);
        }
        relocation_spend(relocation, 1);
        if (column->pages[i] != NULL) {
            column->pages[i] = relocate_page(column, column->pages[i], relocation);
        }
    }
    if (column->pages != NULL) {
        column->pages =
            relocate(relocation, column->pages, directory_bytes(column->pages_capacity));
    }
    *place = relocate(relocation, column, sizeof(*column));
    return true;
}
