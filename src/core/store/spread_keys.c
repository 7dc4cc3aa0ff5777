#include "core/store/spread_keys.h"

#include "core/store/cold/cold.h"
#include "core/store/slot_memory.h"

/* Returns the number of the slot's keys in one database. */
static uint64_t keys_in(const struct store *store, uint32_t database, uint16_t slot) {
    const struct table *table = store_table(store, database, slot);
    return table == NULL ? 0 : table->element_count;
}

uint64_t store_spread_keys(const struct store *store, uint16_t slot) {
    uint64_t keys = 0;
    for (uint32_t database = 0; database < store->spread_databases; database++) {
        keys += keys_in(store, database, slot);
    }
    return keys;
}

struct database_range store_batch_databases(const struct store *store, const struct slot_set *batch,
                                            uint16_t slot) {
    const bool has_spread = batch == NULL || slot_set_has(batch, slot);
    const bool has_whole = batch == NULL || slot_set_has(batch, SLOT_ANCHOR);
    return (struct database_range){
        .first = has_spread ? 0 : store->spread_databases,
        .end = has_whole ? store->database_count : store->spread_databases,
    };
}

uint64_t store_batch_keys(const struct store *store, const struct slot_set *batch, uint16_t slot) {
    const struct database_range range = store_batch_databases(store, batch, slot);
    uint64_t keys = 0;
    for (uint32_t database = range.first; database < range.end; database++) {
        keys += keys_in(store, database, slot);
    }
    return keys;
}

uint64_t store_whole_keys(const struct store *store) {
    uint64_t keys = 0;
    for (uint32_t i = store->spread_databases; i < store->database_count; i++) {
        keys += store_keys(store, i);
    }
    return keys;
}

uint64_t store_spread_bytes(struct store *store, uint16_t slot) {
    const uint64_t bytes = store_slot_bytes(store, slot) + cold_slot_bytes(store, slot);
    uint64_t whole_keys = 0;
    for (uint32_t i = store->spread_databases; i < store->database_count; i++) {
        whole_keys += keys_in(store, i, slot);
    }
    if (whole_keys == 0) {
        return bytes;
    }
    const uint64_t spread_keys = store_spread_keys(store, slot);
    return bytes / (spread_keys + whole_keys) * spread_keys;
}
