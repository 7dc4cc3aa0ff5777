#include "core/store/entry_pack.h"

unsigned char *entry_pack_resize(struct store *store, struct table_cell *cell, size_t size_bytes) {
    struct entry *entry = table_cell_element(*cell);
    entry = entry_resize(&store->heap, entry, size_bytes);
    table_cell_move(cell, entry);
    return entry_content_bytes(entry);
}

void entry_pack_insert(struct store *store, struct table_cell *cell, size_t position,
                       struct span text) {
    size_t size = listpack_bytes(entry_pack(table_cell_element(*cell)));
    unsigned char *pack = entry_pack_resize(store, cell, size + listpack_element_bytes(text));
    listpack_insert(pack, position, text);
}

void entry_pack_replace(struct store *store, struct table_cell *cell, size_t position,
                        struct span text) {
    unsigned char *pack = entry_content_bytes(table_cell_element(*cell));
    size_t size = listpack_bytes(pack);
    size_t before = listpack_stored_bytes(pack, position);
    size_t after = listpack_element_bytes(text);
    if (after > before) {
        pack = entry_pack_resize(store, cell, size - before + after);
    }
    listpack_replace(pack, position, text);
    if (after < before) {
        entry_pack_resize(store, cell, size - before + after);
    }
}

void entry_pack_delete(struct store *store, struct table_cell *cell, size_t position,
                       size_t count) {
    unsigned char *pack = entry_content_bytes(table_cell_element(*cell));
    listpack_delete(pack, position, count);
    entry_pack_resize(store, cell, listpack_bytes(pack));
}

void entry_pack_leave(struct store *store, struct table_cell *cell, const void *large) {
    struct entry *entry = table_cell_element(*cell);
    struct entry_plan plan = entry_plan_of(entry);
    plan.kind = (enum entry_kind)(plan.kind + 1);
    plan.value = span_of(NULL, 0);
    plan.fixed = (uint64_t)(uintptr_t)large;
    table_cell_move(cell, entry_rewrite(&store->heap, entry, &plan));
}

void entry_pack_enter(struct store *store, struct table_cell *cell, struct span pack) {
    struct entry *entry = table_cell_element(*cell);
    struct entry_plan plan = entry_plan_of(entry);
    plan.kind = (enum entry_kind)(plan.kind - 1);
    plan.value = pack;
    table_cell_move(cell, entry_rewrite(&store->heap, entry, &plan));
}
