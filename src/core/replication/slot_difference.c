#include "core/replication/slot_difference.h"

#include "core/commands/effect_codec.h"
#include "core/store/image/digest.h"
#include "core/store/payload/value_codec.h"

struct difference {
    const struct store *store;
    const struct table *other;
    uint32_t database;
    uint16_t slot;
    bool is_old; /* the elements that are visited are of what goes */
    struct buffer *effects;
    uint64_t keys;
};

static void write(struct difference *difference, const struct entry *entry) {
    struct buffer payload = BUFFER_EMPTY;
    struct effect_record record = {
        .effect = {.kind = EFFECT_KEY_DELETE, .expiry_ms = ENTRY_NO_EXPIRY},
        .key = entry_key(entry),
        .database = difference->database,
        .slot = difference->slot,
    };
    if (difference->is_old) {
        value_encode(entry, false, &payload);
        record.effect.kind = EFFECT_VALUE_RESTORE;
        record.effect.value = buffer_span(&payload);
        record.effect.number = VALUE_ACCESS_NEW;
        record.effect.expiry_ms = entry_expiry(entry);
    }
    effect_write(difference->effects, &record);
    difference->keys++;
    buffer_free(&payload);
}

static void compare(void *element, void *context) {
    struct difference *difference = context;
    const struct entry *entry = element;
    struct span key = entry_key(entry);
    uint64_t hash = store_hash(difference->store, key);
    const struct table_cell *cell =
        difference->other == NULL ? NULL
                                  : table_find(difference->other, hash, entry_equals_key, &key);
    /* What both have is looked at once. */
    bool is_same =
        cell != NULL && (!difference->is_old ||
                         digest_entry(difference->database, entry, 0) ==
                             digest_entry(difference->database, table_cell_element(*cell), 0));
    if (!is_same) {
        write(difference, entry);
    }
}

static void compare_all(struct difference *difference, const struct table *table,
                        const struct table *other) {
    difference->other = other;
    uint64_t position = 0;
    do {
        position = table == NULL ? 0 : table_scan(table, position, compare, difference);
    } while (position != 0);
}

uint64_t slot_difference(const struct store *store, uint16_t slot, struct buffer *effects) {
    struct difference difference = {.store = store, .slot = slot, .effects = effects};
    for (uint32_t i = 0; i < store->database_count; i++) {
        const struct table *old = store_table(store, i, slot);
        const struct table *next = store_table(store, store_incoming(store, i), slot);
        difference.database = i;
        difference.is_old = true;
        compare_all(&difference, old, next);
        difference.is_old = false;
        compare_all(&difference, next, old);
    }
    return difference.keys;
}
