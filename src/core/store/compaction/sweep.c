#include "core/store/compaction/sweep.h"

#include "base/relocation.h"
#include "core/store/slot_memory.h"
#include "core/store/store_indexes.h"
#include "core/store/type.h"

#define PREFETCH_BUCKETS 8

/* Relocates the block or large collection that the entry points to, if any. */
static bool value_relocate(struct store *store, struct entry *entry,
                           struct relocation *relocation) {
    const enum entry_kind kind = entry_kind(entry);
    if (kind == ENTRY_BLOCK) {
        entry_set_fixed(entry, (uintptr_t)relocate_block(relocation, entry_block(entry)));
    } else if (entry_kind_is_large(kind)) {
        void *large = entry_large(entry);
        if (!type_of(entry)->relocate(store, &large, relocation)) {
            return false;
        }
        entry_set_fixed(entry, (uintptr_t)large);
    }
    return true;
}

/* Relocates a key's value and entry. The context is the store. */
static bool key_relocate(struct table_cell *cell, struct relocation *relocation, void *context) {
    struct store *store = context;
    struct entry *entry = table_cell_element(*cell);
    const uint64_t moved = relocation->moved;
    if (!value_relocate(store, entry, relocation)) {
        return false;
    }
    const size_t size_bytes = entry_bytes(entry);
    if (relocation_visit(relocation, entry, size_bytes)) {
        table_cell_move(cell, relocation_move(relocation, entry, size_bytes));
    }
    if (relocation->moved != moved) {
        store->statistics.compaction.key_hits++;
    } else {
        store->statistics.compaction.key_misses++;
    }
    return true;
}

/* Prefetches the start of the tables that follow this slot's, because most tables are small. */
static void prefetch_tables(const struct store *store, uint32_t database, uint32_t slot) {
    if (store_owns(store, (uint16_t)(slot + 2))) {
        const struct table *next = store_table(store, database, (uint16_t)(slot + 1));
        const struct table *second = store_table(store, database, (uint16_t)(slot + 2));
        for (uint32_t i = 0; second != NULL && i < second->bucket_count && i < PREFETCH_BUCKETS;
             i++) {
            __builtin_prefetch(table_bucket(second, i));
        }
        if (next != NULL && next->bucket_count > 0) {
            table_prefetch_bucket(next, 0, 1);
        }
    }
}

static bool database_relocate(struct store *store, uint32_t database,
                              struct relocation *relocation) {
    for (uint32_t slot = store_next_slot(store, database, (uint32_t)relocation_resume(relocation));
         slot < SLOTS; slot = store_next_slot(store, database, slot + 1)) {
        prefetch_tables(store, database, slot);
        store_charge(store, (uint16_t)slot);
        if (!table_relocate(store_table(store, database, (uint16_t)slot), relocation, key_relocate,
                            store)) {
            return relocation_suspend(relocation, slot);
        }
    }
    return true;
}

bool sweep_step(struct store *store, struct relocation *relocation) {
    const uint32_t databases = store_incoming(store, store->database_count);
    store->change_count++;
    uint32_t part = (uint32_t)relocation_resume(relocation);
    for (; part < databases; part++) {
        if (!database_relocate(store, part, relocation)) {
            return relocation_suspend(relocation, part);
        }
    }
    if (part == databases && !tracked_keys_relocate(store, relocation)) {
        return relocation_suspend(relocation, databases);
    }
    if (part <= databases + 1 && !watch_table_relocate(&store->watches, relocation)) {
        return relocation_suspend(relocation, databases + 1);
    }
    return !store_has_indexes(store) || store->indexes->hooks->relocate(store, relocation) ||
           relocation_suspend(relocation, databases + 2);
}
