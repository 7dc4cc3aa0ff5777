/* ID table: gives objects small numbers, and finds them by these. A new object gets the lowest free
 * number, so the numbers stay dense.
 *
 * The numbers are divided into pages of 64, so that a set of a page's numbers is one word. A page
 * without objects has no cells. A zeroed table is empty, and an empty table has no memory.
 *
 * Thread: the store's.
 */
#ifndef TARN_SEARCH_ID_TABLE_H
#define TARN_SEARCH_ID_TABLE_H

#include "base/relocation.h"
#include "core/search/index/pair_set.h"

#define ID_PAGE_IDS 64
#define ID_NONE UINT32_MAX

struct id_page {
    void **cells;
    uint64_t used; /* a bit for each cell */
    /* For the table's owner. Both are 0 in a new page. */
    uint64_t flags;
    uint64_t version;
};

struct id_table {
    struct id_page *pages;
    uint32_t pages_count;
    uint32_t pages_capacity;
    uint32_t count;
    struct pair_set vacant; /* the pages that have a free number, as keys */
};

static inline uint64_t id_bit(uint32_t id) {
    return UINT64_C(1) << id % ID_PAGE_IDS;
}

static inline struct id_page *id_table_page(const struct id_table *table, uint32_t id) {
    return &table->pages[id / ID_PAGE_IDS];
}

/* Accepts any number. */
static inline bool id_table_has(const struct id_table *table, uint32_t id) {
    return id / ID_PAGE_IDS < table->pages_count &&
           (id_table_page(table, id)->used & id_bit(id)) != 0;
}

static inline void *id_table_get(const struct id_table *table, uint32_t id) {
    ASSERT_IN_TESTS(id_table_has(table, id));
    return id_table_page(table, id)->cells[id % ID_PAGE_IDS];
}

/* The object with this number has a new address. */
static inline void id_table_move(struct id_table *table, uint32_t id, void *object) {
    ASSERT_IN_TESTS(id_table_has(table, id));
    id_table_page(table, id)->cells[id % ID_PAGE_IDS] = object;
}

uint32_t id_table_add(struct id_table *table, struct heap *heap, void *object);
void id_table_remove(struct id_table *table, struct heap *heap, uint32_t id);
/* Returns the first number in use from `id` on, or ID_NONE. */
uint32_t id_table_next(const struct id_table *table, uint32_t id);

/* Returns an object's address from now on. */
typedef void *id_object_relocate(void *object, struct relocation *relocation, void *context);
/* Relocates the table, and the objects unless `object_relocate` is NULL (base/relocation.h). */
bool id_table_relocate(struct id_table *table, struct relocation *relocation,
                       id_object_relocate *object_relocate, void *context);

#endif
