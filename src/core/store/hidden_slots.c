#include "core/store/hidden_slots.h"

#include "base/memory.h"
#include "core/store/store_indexes.h"

/* Sets one bit of store.hidden. */
static void hide(struct store *store, uint32_t index) {
    if (store->hidden == NULL) {
        store->hidden = memory_alloc_zeroed((store->slot_count / 64 + 1) * sizeof(*store->hidden));
    }
    store->hidden[index / 64] |= UINT64_C(1) << index % 64;
}

void store_hide_slots(struct store *store, const struct slot_set *slots) {
    const uint32_t end = store->slot_first + store->slot_count;
    memory_free(store->hidden);
    store->hidden = NULL;
    for (uint32_t slot = store->slot_first; (slot = slot_set_next(slots, slot)) < end; slot++) {
        hide(store, slot - store->slot_first);
    }
    if (slot_set_has(slots, SLOT_ANCHOR)) {
        hide(store, store->slot_count);
    }
    store_indexes_after_hiding(store);
}

uint32_t store_next_hidden_slot(const struct store *store, uint32_t database, uint32_t slot) {
    const struct database *found = store->databases[database];
    if (LIKELY(store->hidden == NULL) || found == NULL) {
        return SLOTS;
    }
    if (!store_is_sharded(store, database)) {
        return store_hides_whole(store, database) ? store_next_slot(store, database, slot) : SLOTS;
    }
    const uint32_t index = database_next_slot_of(
        found, store->hidden, slot < store->slot_first ? 0 : slot - store->slot_first);
    return index == SLOTS ? SLOTS : store->slot_first + index;
}

uint32_t store_next_visible_slot(const struct store *store, uint32_t database, uint32_t slot) {
    if (store_hides_whole(store, database)) {
        return SLOTS;
    }
    slot = store_next_slot(store, database, slot);
    while (slot < SLOTS && store_hides(store, database, slot)) {
        slot = store_next_slot(store, database, slot + 1);
    }
    return slot;
}

uint64_t store_visible_keys(const struct store *store, uint32_t database) {
    uint64_t keys = store_hides_whole(store, database) ? 0 : store_keys(store, database);
    for (uint32_t slot = 0;
         keys > 0 && (slot = store_next_hidden_slot(store, database, slot)) < SLOTS; slot++) {
        keys -= store_table(store, database, (uint16_t)slot)->element_count;
    }
    return keys;
}

uint64_t store_visible_volatile_keys(const struct store *store, uint32_t database) {
    const struct database *found = store->databases[database];
    uint64_t keys = found == NULL || store_hides_whole(store, database) ? 0 : found->volatile_keys;
    for (uint32_t slot = 0;
         keys > 0 && (slot = store_next_hidden_slot(store, database, slot)) < SLOTS; slot++) {
        keys -= database_volatile_keys(found, slot - store->slot_first);
    }
    return keys;
}

struct entry *store_random_visible(const struct store *store, uint32_t database,
                                   struct random *random) {
    if (LIKELY(store_next_hidden_slot(store, database, 0) == SLOTS)) {
        uint16_t slot;
        return store_random(store, database, random, &slot);
    }
    uint64_t keys = store_visible_keys(store, database);
    uint64_t place = keys == 0 ? 0 : random_below(random, keys);
    for (uint32_t slot = 0; (slot = store_next_visible_slot(store, database, slot)) < SLOTS;
         slot++) {
        const struct table *table = store_table(store, database, (uint16_t)slot);
        if (place < table->element_count) {
            return table_random(table, random);
        }
        place -= table->element_count;
    }
    return NULL;
}
