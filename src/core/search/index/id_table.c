#include "core/search/index/id_table.h"

#define CELLS_BYTES (ID_PAGE_IDS * sizeof(void *))

static size_t pages_bytes(const struct id_table *table) {
    return table->pages_capacity * sizeof(*table->pages);
}

static void add_page(struct id_table *table, struct heap *heap) {
    ASSERT(table->pages_count < ID_NONE / ID_PAGE_IDS);
    if (table->pages_count == table->pages_capacity) {
        const size_t old_bytes = pages_bytes(table);
        table->pages_capacity += table->pages_capacity / 2 + 1;
        table->pages = old_bytes == 0
                           ? heap_alloc(heap, pages_bytes(table))
                           : heap_realloc(heap, table->pages, old_bytes, pages_bytes(table));
    }
    table->pages[table->pages_count] = (struct id_page){.cells = NULL};
    pair_set_add(&table->vacant, heap, (struct pair){.key = table->pages_count++});
}

uint32_t id_table_add(struct id_table *table, struct heap *heap, void *object) {
    if (pair_set_count(&table->vacant) == 0) {
        add_page(table, heap);
    }
    const struct pair vacancy = pair_set_first(&table->vacant);
    struct id_page *page = &table->pages[vacancy.key];
    if (page->used == 0) {
        page->cells = heap_alloc(heap, CELLS_BYTES);
    }
    const uint32_t cell = (uint32_t)__builtin_ctzll(~page->used);
    page->cells[cell] = object;
    page->used |= id_bit(cell);
    if (page->used == UINT64_MAX) {
        pair_set_remove(&table->vacant, heap, vacancy);
    }
    table->count++;
    return (uint32_t)vacancy.key * ID_PAGE_IDS + cell;
}

void id_table_remove(struct id_table *table, struct heap *heap, uint32_t id) {
    ASSERT(id_table_has(table, id));
    struct id_page *page = id_table_page(table, id);
    if (page->used == UINT64_MAX) {
        pair_set_add(&table->vacant, heap, (struct pair){.key = id / ID_PAGE_IDS});
    }
    page->used &= ~id_bit(id);
    if (page->used == 0) {
        heap_free(heap, page->cells, CELLS_BYTES);
        page->cells = NULL;
    }
    if (--table->count == 0) {
        while (pair_set_free_leaf(&table->vacant, heap)) {
        }
        heap_free(heap, table->pages, pages_bytes(table));
        *table = (struct id_table){.pages = NULL};
    }
}

uint32_t id_table_next(const struct id_table *table, uint32_t id) {
    uint64_t wanted = ~(id_bit(id) - 1);
    for (uint32_t page = id / ID_PAGE_IDS; page < table->pages_count; page++) {
        const uint64_t found = table->pages[page].used & wanted;
        if (found != 0) {
            return page * ID_PAGE_IDS + (uint32_t)__builtin_ctzll(found);
        }
        wanted = UINT64_MAX;
    }
    return ID_NONE;
}

bool id_table_relocate(struct id_table *table, struct relocation *relocation,
                       id_object_relocate *object_relocate, void *context) {
    for (uint64_t i = relocation_resume(relocation); i < table->pages_count; i++) {
        struct id_page *page = &table->pages[i];
        if (relocation_is_spent(relocation)) {
            return relocation_suspend(relocation, i);
        }
        relocation_spend(relocation, 1);
        for (uint64_t left = page->used; object_relocate != NULL && left != 0; left &= left - 1) {
            void **cell = &page->cells[__builtin_ctzll(left)];
            *cell = object_relocate(*cell, relocation, context);
        }
        if (page->used != 0) {
            page->cells = relocate(relocation, page->cells, CELLS_BYTES);
        }
    }
    if (!pair_set_relocate(&table->vacant, relocation)) {
        return relocation_suspend(relocation, table->pages_count);
    }
    if (table->pages != NULL) {
        table->pages = relocate(relocation, table->pages, pages_bytes(table));
    }
    return true;
}
