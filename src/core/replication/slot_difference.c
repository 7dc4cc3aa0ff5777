#include "core/replication/slot_difference.h"

#include "core/commands/effect_codec.h"
#include "core/store/cold/cold.h"
#include "core/store/cold/cold_pass.h"
#include "core/store/image/digest.h"
#include "core/store/payload/value_codec.h"

struct difference {
    struct store *store;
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

/* The other table's entry with the same key, or NULL. */
static const struct entry *find_other(const struct difference *difference,
                                      const struct entry *entry) {
    struct span key = entry_key(entry);
    uint64_t hash = store_hash(difference->store, key);
    const struct table_cell *cell =
        difference->other == NULL ? NULL
                                  : table_find(difference->other, hash, entry_equals_key, &key);
    return cell == NULL ? NULL : table_cell_element(*cell);
}

/* The digest of a warm or cold entry. */
static uint64_t digest_of(const struct difference *difference, const struct entry *entry) {
    const struct entry *warm = cold_borrow(difference->store, entry);
    const uint64_t digest = digest_entry(difference->database, warm, 0);
    cold_give_back(difference->store, entry, warm);
    return digest;
}

/* Writes an old key that the new table lacks, or has with another value. */
static void compare_old(const struct entry *entry, void *difference) {
    const struct entry *other = find_other(difference, entry);
    if (other == NULL || digest_of(difference, entry) != digest_of(difference, other)) {
        write(difference, entry);
    }
}

/* Writes a new key that the old table lacks. */
static void compare_new(void *entry, void *difference) {
    if (find_other(difference, entry) == NULL) {
        write(difference, entry);
    }
}

uint64_t slot_difference(struct store *store, uint16_t slot, struct buffer *effects) {
    struct difference difference = {.store = store, .slot = slot, .effects = effects};
    struct cold_pass pass = {.store = store, .visit = compare_old, .context = &difference};
    for (uint32_t i = 0; i < store->database_count; i++) {
        const struct table *old = store_table(store, i, slot);
        const struct table *next = store_table(store, store_incoming(store, i), slot);
        difference.database = i;
        difference.is_old = true;
        difference.other = next;
        cold_pass_add(&pass, old);
        cold_pass_finish(&pass);
        difference.is_old = false;
        difference.other = old;
        for (uint32_t bucket = 0; next != NULL && bucket < next->bucket_count; bucket++) {
            table_visit_bucket(next, bucket, compare_new, &difference);
        }
    }
    return difference.keys;
}
