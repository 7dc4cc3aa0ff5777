#include "core/store/usage/large_values.h"

#include "base/memory.h"
#include "core/store/cold/cold.h"
#include "core/store/cold/cold_store.h"
#include "core/store/value.h"

#define WAYS 8
/* The list doubles only while the store has this much data for each row. */
#define STORE_BYTES_PER_ROW 4096
/* A search for a row's key visits each database. With more databases, searches become rarer. */
#define SEARCHED_DATABASES 16
/* A value that arrives as a whole is measured only once, so it gets more samples. */
#define ARRIVAL_SAMPLES 512
#define ARRIVAL_STREAM_SAMPLES 16
#define BYTES_MASK ((UINT64_C(1) << 48) - 1)

static size_t bucket_of(uint32_t count, uint64_t hash) {
    return (size_t)(hash * WAYS & (count - 1));
}

/* Returns a pseudo-random number. The store's generator is left to eviction. */
static uint32_t draw(struct store *store) {
    store->large_draws = store->large_draws * UINT64_C(6364136223846793005) + 1;
    return (uint32_t)(store->large_draws >> 32);
}

bool large_value_is_possible(const struct entry *entry) {
    const bool is_cold = entry_is_cold(entry);
    const enum entry_kind kind =
        is_cold ? (enum entry_kind)entry_locator(entry).kind : entry_kind(entry);
    return kind == ENTRY_BLOCK || entry_kind_is_large(kind) ||
           (is_cold ? entry_locator(entry).length : entry_value(entry).length) >=
               LARGE_VALUE_BYTES_MIN;
}

const struct entry *large_value_find(const struct store *store, uint32_t database,
                                     const struct large_value *row) {
    if (store->databases[database] == NULL) {
        return NULL;
    }
    const struct table_cell *cell = cold_find_hash(store, database, row->slot, row->hash);
    const struct entry *entry = cell == NULL ? NULL : table_cell_element(*cell);
    return entry != NULL && large_value_is_possible(entry) ? entry : NULL;
}

bool large_values_have(const struct large_value *rows, uint32_t count, uint64_t hash) {
    for (size_t i = 0; count != 0 && i < WAYS; i++) {
        const struct large_value *row = &rows[bucket_of(count, hash) + i];
        if (row->hash == hash && row->bytes != 0) {
            return true;
        }
    }
    return false;
}

/* Returns the row with this hash, or else the smallest row of its bucket, which may be unused. */
static struct large_value *choose_row(struct large_values *list, uint64_t hash) {
    struct large_value *bucket = &list->rows[bucket_of(list->count, hash)];
    struct large_value *smallest = bucket;
    for (size_t i = 0; i < WAYS; i++) {
        if (bucket[i].hash == hash) {
            return &bucket[i];
        }
        smallest = bucket[i].bytes < smallest->bytes ? &bucket[i] : smallest;
    }
    return smallest;
}

/* Creates the list, or doubles it. */
static void grow(struct store *store) {
    struct large_values *old = store->large_values;
    const uint32_t count = old == NULL ? WAYS : 2 * old->count;
    struct large_values *list = memory_alloc_zeroed(sizeof(*list) + count * sizeof(list->rows[0]));
    list->count = count;
    for (uint32_t i = 0; old != NULL && i < old->count; i++) {
        if (old->rows[i].bytes != 0) {
            list->rows[bucket_of(count, old->rows[i].hash) + i % WAYS] = old->rows[i];
        }
    }
    memory_free(old);
    store->large_values = list;
}

/* Clears the row and returns true, unless a database or an incoming slot still has its key. */
static bool clear_if_stale(const struct store *store, struct large_value *row) {
    for (uint32_t i = 0; i < 2 * store->database_count; i++) {
        if (large_value_find(store, i, row) != NULL) {
            return false;
        }
    }
    *row = (struct large_value){0};
    return true;
}

/* Clears a stale row of a full bucket, or doubles the list. Returns whether it has done either. If
 * even the bucket's smallest row is huge, all rows are checked, so that a stale row never keeps a
 * huge key out. */
static bool free_a_row(struct store *store, const struct large_value *smallest) {
    struct large_values *list = store->large_values;
    struct large_value *bucket = &list->rows[bucket_of(list->count, smallest->hash)];
    const uint32_t checks = smallest->bytes >= LARGE_VALUE_HUGE_BYTES
                                ? WAYS
                                : draw(store) % store->database_count < SEARCHED_DATABASES;
    const uint32_t first = draw(store);
    for (uint32_t i = 0; i < checks; i++) {
        if (clear_if_stale(store, &bucket[(first + i) % WAYS])) {
            return true;
        }
    }
    const uint64_t bytes =
        store->heap.used_bytes + (store->cold == NULL ? 0 : store->cold->live_bytes);
    if (list->count == LARGE_VALUES_MAX || list->count > bytes / STORE_BYTES_PER_ROW) {
        return false;
    }
    grow(store);
    return true;
}

void large_values_offer(struct store *store, uint16_t slot, uint64_t hash, size_t bytes) {
    if (store->large_values == NULL) {
        grow(store);
    }
    struct large_value *row = choose_row(store->large_values, hash);
    /* Repeat, because the bucket can still be full after the list has doubled. */
    while (row->bytes != 0 && row->hash != hash && free_a_row(store, row)) {
        row = choose_row(store->large_values, hash);
    }
    if (bytes >= row->bytes) {
        *row = (struct large_value){.hash = hash, .bytes = bytes & BYTES_MASK, .slot = slot};
    }
}

void large_values_measure(const struct place *place, size_t known_bytes) {
    struct store *store = place->store;
    store->large_countdown = (int64_t)(draw(store) % LARGE_VALUE_BYTES_MIN);
    const struct entry *entry = place->cell == NULL ? NULL : table_cell_element(*place->cell);
    if (entry == NULL || !large_value_is_possible(entry)) {
        return;
    }
    size_t bytes =
        entry_is_on_disk(entry) ? entry_locator(entry).length : value_memory_bytes(store, entry, 1);
    if (known_bytes == 0 && bytes < LARGE_VALUE_BYTES_MIN && !entry_is_cold(entry)) {
        /* A few elements may hold nearly all bytes, like the payload in a job's hash. */
        const bool is_stream = value_type_of(entry) == VALUE_STREAM;
        bytes =
            value_memory_bytes(store, entry, is_stream ? ARRIVAL_STREAM_SAMPLES : ARRIVAL_SAMPLES);
    }
    bytes = bytes > known_bytes ? bytes : known_bytes;
    if (bytes >= LARGE_VALUE_BYTES_MIN) {
        large_values_offer(store, place->slot, place->hash, bytes);
    }
}
