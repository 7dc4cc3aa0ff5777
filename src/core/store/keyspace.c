#include "core/store/keyspace.h"

#include "base/memory.h"
#include "core/store/cold/cold.h"
#include "core/store/hidden_slots.h"
#include "core/store/index_catalog.h"
#include "core/store/slot_memory.h"
#include "core/store/spread_keys.h"
#include "core/store/store_indexes.h"

struct keyspace *keyspace_new(const struct store_options *options, uint32_t store_count,
                              uint32_t database_count, const uint64_t seeds[2]) {
    ASSERT(store_count >= 1 && store_count <= KEYSPACE_STORES_MAX);
    struct keyspace *keyspace = memory_alloc_zeroed(sizeof(*keyspace));
    keyspace->store_count = store_count;
    keyspace->database_count = database_count;
    keyspace->secret = seeds[0];
    database_set_fill(&keyspace->sharded, STORE_DATABASES_MAX);
    struct index_catalog *catalog = index_catalog_new();
    for (uint32_t i = 0; i < store_count; i++) {
        uint32_t first = SLOTS * i / store_count;
        uint32_t next = SLOTS * (i + 1) / store_count;
        keyspace->stores[i] = store_new(&(struct store_plan){
            .options = options,
            .secret = seeds[0],
            .seed = seeds[1] + i,
            .slot_first = first,
            .slot_count = next - first,
            .database_count = database_count,
        });
        keyspace->stores[i]->catalog = catalog;
        keyspace->stores[i]->watches.counter = &keyspace->ready_keys;
        keyspace->stores[i]->versions = store_count == 1 ? NULL : keyspace->versions;
        memset(&keyspace->owners[first], (int)i, next - first);
    }
    for (uint32_t slot = 0; store_count > 1 && slot < SLOTS; slot++) {
        atomic_init(&keyspace->versions[slot], UINT32_MAX - 1); /* Like store.change_count. */
    }
    return keyspace;
}

void keyspace_free(struct keyspace *keyspace) {
    struct index_catalog *catalog = keyspace_catalog(keyspace);
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        store_free(keyspace->stores[i]);
    }
    index_catalog_free(catalog);
    memory_free(keyspace->pins);
    memory_free(keyspace);
}

void keyspace_use_pins(struct keyspace *keyspace) {
    ASSERT(keyspace->pins == NULL);
    keyspace->pins = memory_alloc_zeroed(sizeof(*keyspace->pins));
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        ASSERT(list_is_empty(records_all(keyspace->stores[i])));
        keyspace->stores[i]->pins = keyspace->pins;
    }
}

void keyspace_spread(struct keyspace *keyspace, const struct database_set *sharded) {
    keyspace->is_in_cluster = true;
    keyspace->sharded = *sharded;
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        keyspace->stores[i]->sharded = &keyspace->sharded;
        store_indexes_after_hiding(keyspace->stores[i]);
    }
}

uint64_t keyspace_whole_keys(const struct keyspace *keyspace) {
    uint64_t keys = 0;
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        keys += store_whole_keys(keyspace->stores[i]);
    }
    return keys;
}

uint64_t keyspace_owned_bytes(const struct keyspace *keyspace, uint16_t slot) {
    uint64_t bytes = store_spread_bytes(keyspace_store(keyspace, slot), slot);
    if (slot != SLOT_ANCHOR || keyspace_whole_keys(keyspace) == 0) {
        return bytes;
    }
    for (uint16_t i = 0; i < SLOTS; i++) {
        struct store *store = keyspace_store(keyspace, i);
        bytes +=
            store_slot_bytes(store, i) + cold_slot_bytes(store, i) - store_spread_bytes(store, i);
    }
    return bytes;
}

uint64_t keyspace_keys(const struct keyspace *keyspace, uint32_t database) {
    uint64_t keys = 0;
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        keys += store_keys(keyspace->stores[i], database);
    }
    return keys;
}

uint64_t keyspace_visible_keys(const struct keyspace *keyspace, uint32_t database) {
    uint64_t keys = 0;
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        keys += store_visible_keys(keyspace->stores[i], database);
    }
    return keys;
}

uint64_t keyspace_volatile_keys(const struct keyspace *keyspace, uint32_t database) {
    uint64_t keys = 0;
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        const struct database *found = keyspace->stores[i]->databases[database];
        keys += found == NULL ? 0 : found->volatile_keys;
    }
    return keys;
}
