#include "core/store/spread_keys.h"

#include "core/store/cold/cold.h"
#include "core/store/slot_memory.h"

/* Returns the number of the slot's keys in all databases of these kinds. */
static uint64_t keys_in(const struct store *store, unsigned kinds, uint16_t slot) {
    uint64_t keys = 0;
    for (uint32_t i = 0; store_seek_database(store, kinds, &i); i++) {
        const struct table *table = store_table(store, i, slot);
        keys += table == NULL ? 0 : table->element_count;
    }
    return keys;
}

uint64_t store_spread_keys(const struct store *store, uint16_t slot) {
    return keys_in(store, DATABASES_SHARDED, slot);
}

unsigned store_batch_kinds(const struct slot_set *batch, uint16_t slot) {
    return (batch == NULL || slot_set_has(batch, slot) ? DATABASES_SHARDED : 0U) |
           (batch == NULL || slot_set_has(batch, SLOT_ANCHOR) ? DATABASES_UNSHARDED : 0U);
}

uint64_t store_batch_keys(const struct store *store, const struct slot_set *batch, uint16_t slot) {
    return keys_in(store, store_batch_kinds(batch, slot), slot);
}

uint64_t store_whole_keys(const struct store *store) {
    uint64_t keys = 0;
    for (uint32_t i = 0; store_seek_database(store, DATABASES_UNSHARDED, &i); i++) {
        keys += store_keys(store, i);
    }
    return keys;
}

uint64_t store_spread_bytes(struct store *store, uint16_t slot) {
    const uint64_t bytes = store_slot_bytes(store, slot) + cold_slot_bytes(store, slot);
    const uint64_t whole_keys = keys_in(store, DATABASES_UNSHARDED, slot);
    if (whole_keys == 0) {
        return bytes;
    }
    const uint64_t spread_keys = store_spread_keys(store, slot);
    return bytes / (spread_keys + whole_keys) * spread_keys;
}
