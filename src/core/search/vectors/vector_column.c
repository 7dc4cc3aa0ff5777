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
    *column = (struct vector_column){
        .format = *format,
        .item_bytes = {[ROW_CODES] = vector_code_bytes(format),
                       [ROW_SKETCHES] = vector_sketch_bytes(format),
                       [ROW_FLOATS] = keeps_floats ? format->dimensions * sizeof(float) : 0},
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

static size_t part_bytes(const struct vector_column *column, enum row_part part, size_t count) {
    return sizeof(struct row_items) + count * column->item_bytes[part];
}

/* Returns NULL if the column lacks the part, or if there are no vectors. */
static struct row_items *part_new(struct vector_column *column, struct heap *heap,
                                  enum row_part part, const float *vectors, size_t count) {
    if (count == 0 || column->item_bytes[part] == 0) {
        return NULL;
    }
    struct row_items *items = allocate(column, heap, part_bytes(column, part, count));
    items->count = count;
    for (size_t i = 0; i < count; i++) {
        const float *vector = vectors + i * column->format.dimensions;
        void *item = vector_row_item(column, items, part, i);
        if (part == ROW_CODES) {
            vector_code_write(item, &column->format, vector);
        } else if (part == ROW_SKETCHES) {
            vector_sketch_write(item, &column->format, vector);
        } else {
            memcpy(item, vector, column->item_bytes[part]);
        }
    }
    return items;
}

const float *vector_column_floats(const struct vector_column *column, uint32_t row, size_t *count) {
    struct row_items *floats = vector_row_part(column, row, ROW_FLOATS);
    *count = floats == NULL ? 0 : floats->count;
    return floats == NULL ? NULL : vector_row_item(column, floats, ROW_FLOATS, 0);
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
    ASSERT(column->pages != NULL);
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
    const struct row_items *old = vector_row_part(column, row, ROW_CODES);
    const size_t old_count = old == NULL ? 0 : old->count;
    if (old_count == 0 && count == 0) {
        return;
    }
    struct vector_page *page = open_page(column, heap, row / VECTOR_PAGE_ROWS);
    for (enum row_part part = 0; part < ROW_PARTS; part++) {
        struct row_items **items = &page->parts[part][row % VECTOR_PAGE_ROWS];
        if (*items != NULL) {
            release(column, heap, *items, part_bytes(column, part, old_count));
        }
        *items = part_new(column, heap, part, vectors, count);
    }
    page->count = page->count + (count != 0) - (old_count != 0);
    column->rows_count = column->rows_count + (count != 0) - (old_count != 0);
    column->vectors_count = column->vectors_count + count - old_count;
    if (page->count == 0) {
        free_page(column, heap, row / VECTOR_PAGE_ROWS);
    }
}

/* ---- compaction ---- */

static struct vector_page *relocate_page(const struct vector_column *column,
                                         struct vector_page *page, struct relocation *relocation) {
    for (enum row_part part = 0; part < ROW_PARTS; part++) {
        for (size_t i = 0; i < VECTOR_PAGE_ROWS; i++) {
            struct row_items **items = &page->parts[part][i];
            if (*items != NULL) {
                *items = relocate(relocation, *items, part_bytes(column, part, (*items)->count));
            }
        }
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
