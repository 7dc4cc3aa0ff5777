#include "core/store/store.h"

#include "base/memory.h"
#include "base/units.h"
#include "core/store/adaptive/adaptive.h"
#include "core/store/change_journal.h"
#include "core/store/cold/cold.h"
#include "core/store/cold/cold_drill.h"
#include "core/store/compression/compression.h"
#include "core/store/hash/expiring_value.h"
#include "core/store/hidden_slots.h"
#include "core/store/image/cut.h"
#include "core/store/index_catalog.h"
#include "core/store/open_reads.h"
#include "core/store/shadow_cache.h"
#include "core/store/slot_memory.h"
#include "core/store/store_indexes.h"
#include "core/store/stream/stream_value.h"
#include "core/store/value.h"

/* The bytes that a burial frees are looked at after so many elements. */
#define BURY_PIECE_ELEMENTS 8
/* A database becomes dense with a key for every DENSE_SLOTS_PER_KEY slots, where both forms take
 * similar memory. It stays dense down to a key for every SPARSE_SLOTS_PER_KEY slots. */
#define DENSE_SLOTS_PER_KEY 3
#define SPARSE_SLOTS_PER_KEY 4
/* The same two limits for a store's only dense database. Most servers use one database, which thus
 * avoids the cost of growing in the sparse form. No database is dense with fewer keys. */
#define DENSE_KEYS_MIN 64
#define DENSE_KEYS_KEPT_MIN 16
/* Replaces DENSE_KEYS_MIN from a flush until the next trim. Otherwise a client that adds a few keys
 * and flushes in a loop would initialize the tables of all slots in each round. */
#define DENSE_KEYS_AFTER_FLUSH_MIN 512
/* Additional capacity for a database whose keys come and go, so that it is rebuilt less often. */
#define TURNOVER_SLOTS_MAX 16
/* The fixed work of trimming a database, in slots. */
#define TRIM_OVERHEAD_SLOTS 32

/* Something dropped whole, to be freed by and by: a large collection, or entries. */
struct grave {
    struct list link;
    const struct type *type; /* of `large`; NULL: entries */
    void *large;
    struct table table;
    uint32_t charged; /* index of the slot that it was in */
    /* A dropped database: its slots come into `table` one after the other. */
    struct database *database;
    uint32_t slot_next;
    struct open_read *read; /* if set, the grave is only a barrier */
};

static uint64_t element_hash(const void *element, const void *context) {
    return store_hash(context, entry_key(element));
}

struct table_elements store_elements(const struct store *store) {
    return (struct table_elements){.hash = element_hash, .context = store};
}

/* ---- lifecycle ---- */

struct store *store_new(const struct store_plan *plan) {
    ASSERT(plan->slot_first + plan->slot_count <= SLOTS);
    ASSERT(plan->database_count >= 1 && plan->database_count <= STORE_DATABASES_MAX);
    /* Of their own cache lines: the stores' owners are different threads. Two lines, because
     * a processor may fetch lines in pairs. */
    struct store *store = memory_alloc_aligned((size_t)2 * CACHE_LINE_BYTES, sizeof(*store));
    memset(store, 0, sizeof(*store));
    heap_init(&store->heap);
    /* The stores of a node share one allowance of idle slabs. */
    store->heap.regions.spare_pieces = (REGION_PIECES * plan->slot_count + SLOTS - 1) / SLOTS;
    store->options = plan->options;
    store->secret = plan->secret;
    store->shapes = (struct shapes){.secret = plan->secret, .room_bytes = SHAPES_BYTES_MAX};
    store->slot_first = plan->slot_first;
    store->slot_count = plan->slot_count;
    store->database_count = plan->database_count;
    store->databases =
        memory_alloc_zeroed(2 * (size_t)plan->database_count * sizeof(struct database *));
    store->is_dropped = memory_alloc_zeroed(2 * (size_t)plan->database_count * sizeof(bool));
    /* A busy store wraps this counter every few hours. Wrapping at once lets all tests see it. */
    store->change_count = UINT32_MAX - 1;
    store->expiry_earliest_ms = STORE_NO_EARLIEST;
    random_seed(&store->random, plan->seed);
    watch_table_init(&store->watches, plan->secret);
    list_init(&store->tracked.dropped);
    list_init(&store->graveyard);
    list_init(&store->reads);
    libraries_init(&store->libraries);
    libraries_init(&store->incoming_libraries);
    records_init(&store->records);
    records_init(&store->incoming_records);
    return store;
}

void store_free(struct store *store) {
    while (open_reads_exist(store)) {
        open_reads_step(store);
    }
    if (store_has_indexes(store)) {
        store->indexes->hooks->drop_all(store);
    }
    for (uint32_t i = 0; i < store->database_count; i++) {
        store_flush(store, i);
    }
    store_drop_all_incoming(store);
    while (!store_bury_step(store, SIZE_MAX)) {
    }
    if (store->compression != NULL) {
        compression_detach(store);
    }
    if (store->cold != NULL) {
        cold_detach(store);
    }
    ASSERT(!watch_table_is_used(&store->watches));
    tracked_keys_drop_all(store);
    tracked_keys_free_step(store, SIZE_MAX);
    libraries_clear(&store->libraries);
    libraries_clear(&store->incoming_libraries);
    records_clear(store);
    shapes_free(&store->shapes);
    heap_free_all(&store->heap);
    if (store->adaptive != NULL) {
        adaptive_detach(store);
    }
    memory_free(store->rebase);
    shadow_cache_free(store);
    memory_free(store->eviction_pool);
    memory_free(store->journal);
    memory_free(store->large_values);
    memory_free(store->slot_bytes);
    memory_free(store->hidden);
    memory_free(store->databases);
    memory_free(store->is_dropped);
    memory_free(store);
}

void store_count_slots(struct store *store) {
    ASSERT(store->slot_bytes == NULL && store->heap.used_bytes == store->watches.heap_bytes);
    store->slot_bytes = memory_alloc_zeroed(store->slot_count * sizeof(*store->slot_bytes));
}

void store_tick(struct store *store, int64_t now_ms) {
    store->now_ms = now_ms;
    store->lru_clock = (uint32_t)(now_ms / 1000) & ENTRY_ACCESS_MAX;
}

bool store_has(const struct store *store, uint32_t database, struct span key, int64_t now_ms) {
    const struct table_cell *cell =
        store_find(store, database, slot_of_key(key), store_hash(store, key), key);
    if (cell == NULL) {
        return false;
    }
    int64_t expiry_ms = entry_expiry(table_cell_element(*cell));
    return expiry_ms == ENTRY_NO_EXPIRY || expiry_ms > now_ms;
}

/* ---- the memory of a database ---- */

/* Returns whether the database should have the dense form. */
static bool should_be_dense(const struct store *store, uint32_t database_index) {
    const struct database *database = store->databases[database_index];
    const bool is_dense = database_is_dense(database);
    const uint64_t keys_min = is_dense             ? DENSE_KEYS_KEPT_MIN
                              : store->has_flushed ? DENSE_KEYS_AFTER_FLUSH_MIN
                                                   : DENSE_KEYS_MIN;
    if (database->keys < keys_min) {
        return false;
    }
    const bool is_only = store->dense_count == is_dense && database_index < store->database_count;
    const uint64_t slots_per_key = is_dense ? SPARSE_SLOTS_PER_KEY : DENSE_SLOTS_PER_KEY;
    /* With a common hash tag, any number of keys needs only one table. */
    const bool is_spread = is_dense || database->sparse_count > STORE_GROUP_SLOTS;
    return is_only || (is_spread && database->keys * slots_per_key >= store->slot_count);
}

/* Gives the database the form that suits its keys. The sparse form gets 50% of spare capacity, and
 * keeps the capacity of up to `turnover_max` slots that have become empty. */
static void rebuild(struct store *store, uint32_t database_index, uint32_t turnover_max) {
    struct database *database = store->databases[database_index];
    uint32_t capacity = DATABASE_DENSE;
    if (!should_be_dense(store, database_index)) {
        const uint32_t filled = database_filled_slots(database);
        const uint32_t emptied = database_is_dense(database) ? 0 : database->sparse_count - filled;
        capacity = filled + filled / 2 + 1 + (emptied < turnover_max ? emptied : turnover_max);
    }
    store->dense_count -= database_is_dense(database);
    database_rebuild(database, capacity);
    store->dense_count += database_is_dense(database);
    cut_after_rebuild(store, database);
}

/* Creates the table of a slot that has none, and the database if necessary. */
static struct table *add_table(struct store *store, uint32_t database_index, uint16_t slot) {
    if (store->databases[database_index] == NULL) {
        store->databases[database_index] = database_new(store->slot_count);
    }
    struct database *database = store->databases[database_index];
    const uint32_t index = slot - store->slot_first;
    if (database->sparse_count == database->sparse_capacity) {
        rebuild(store, database_index, TURNOVER_SLOTS_MAX);
    }
    return database_is_dense(database) ? database_table(database, index)
                                       : database_add_table(database, index);
}

/* As store_table(), but never returns NULL. */
static inline struct table *obtain_table(struct store *store, uint32_t database, uint16_t slot) {
    struct table *table = store_table(store, database, slot);
    return LIKELY(table != NULL) ? table : add_table(store, database, slot);
}

/* Takes a database out of the store, and returns it. */
static struct database *detach(struct store *store, uint32_t database_index) {
    struct database *database = store->databases[database_index];
    store->databases[database_index] = NULL;
    store->dense_count -= database_is_dense(database);
    for (int i = 0; i < EXPIRY_WALKS; i++) {
        if (store->paces[i].database == database_index) {
            store->walks[i] = (struct expiry_walk){.slot = 0};
        }
    }
    return database;
}

uint32_t store_trim_database(struct store *store, uint32_t database_index) {
    const struct database *database = store->databases[database_index];
    if (database == NULL) {
        return 0;
    }
    uint32_t work = 0;
    if (database_is_dense(database) != should_be_dense(store, database_index) ||
        database->sparse_capacity > 2 * database->keys) {
        work = TRIM_OVERHEAD_SLOTS + database->sparse_count;
        rebuild(store, database_index, 0);
        work += database->sparse_count;
    }
    /* After the rebuild, no cut refers to an empty database. */
    if (database->keys == 0 && !open_reads_use_database(store, database)) {
        database_free(detach(store, database_index));
        store->is_dropped[database_index] = true;
    }
    return work;
}

void store_trim_databases(struct store *store) {
    const uint32_t end = store_incoming(store, store->database_count);
    store->has_flushed = false;
    for (uint32_t i = 0, work = 0; i < end && work < STORE_TRIM_SLOTS_MAX; i++) {
        store->trim_next = store->trim_next < end ? store->trim_next : 0;
        work += store_trim_database(store, store->trim_next++);
    }
}

/* ---- entries come and go ---- */

/* Splits or merges buckets of a slot's table after an insertion or a removal. */
static void take_steps(struct store *store, struct database *database, uint16_t slot,
                       struct table *table) {
    struct table_elements elements = store_elements(store);
    database->buckets_bytes -= table_buckets_bytes(table);
    for (int i = 0; i < TABLE_STEPS_MAX && table_wants_step(table); i++) {
        cut_before_slot_step(store, slot, table);
        table_step(table, &store->heap, &elements);
        store->table_steps++;
    }
    database->buckets_bytes += table_buckets_bytes(table);
    /* database_count_added() and database_count_removed() rely on this. */
    ASSERT(table->element_count > 2 || table->bucket_count <= 1);
}

struct table_cell *store_add(struct store *store, uint32_t database_index, uint16_t slot,
                             uint64_t hash, struct entry *entry) {
    struct table *table = obtain_table(store, database_index, slot);
    struct table_cell *cell = table_insert(table, &store->heap, hash, entry);
    database_count_added(store->databases[database_index], slot - store->slot_first, table);
    store->change_count++;
    cold_drill_note(store, database_index, slot, hash);
    if (entry_has(entry, ENTRY_FLAG_EXPIRY)) {
        store_expiry_changed(store, database_index, slot, ENTRY_NO_EXPIRY, entry_expiry(entry));
    }
    if (UNLIKELY(entry_is_expiring_hash(entry))) {
        store_expiring_changed(store, database_index, slot, 1);
        store_elements_expire(store, database_index, slot, expiring_value_earliest(entry));
    } else if (UNLIKELY(entry_is_stream(entry))) {
        store_note_producers(store, database_index, slot, entry);
    }
    if (UNLIKELY(table_wants_step(table))) {
        take_steps(store, store->databases[database_index], slot, table);
        struct span key = entry_key(entry);
        cell = table_find(table, hash, entry_equals_key, &key);
    }
    return cell;
}

struct entry *store_take(struct store *store, uint32_t database_index, uint16_t slot, uint64_t hash,
                         struct table_cell *cell) {
    struct database *database = store->databases[database_index];
    uint32_t index = slot - store->slot_first;
    struct table *table = database_table(database, index);
    ASSERT(table != NULL);
    struct entry *entry = table_cell_element(*cell);
    if (entry_has(entry, ENTRY_FLAG_EXPIRY)) {
        store_expiry_changed(store, database_index, slot, entry_expiry(entry), ENTRY_NO_EXPIRY);
    }
    if (UNLIKELY(entry_is_expiring_hash(entry))) {
        store_expiring_changed(store, database_index, slot, -1);
    }
    table_remove(table, &store->heap, hash, cell);
    database_count_removed(database, index, table);
    store->change_count++;
    if (table_wants_step(table)) {
        take_steps(store, database, slot, table);
    }
    ASSERT(table->element_count > 0 || table->root == NULL); /* A burial skips empty slots. */
    return entry;
}

void store_remove(struct store *store, uint32_t database, uint16_t slot, uint64_t hash,
                  struct table_cell *cell) {
    value_free(store, store_take(store, database, slot, hash, cell));
}

static void lower(int64_t *earliest_ms, int64_t ms) {
    *earliest_ms = ms < *earliest_ms ? ms : *earliest_ms;
}

/* Tells the walks of active expiry that an entry of the slot expires at new_ms now. The entry may
 * be in the part of the slot that a walk has done. */
static inline void lower_walks(struct store *store, const struct database *database, uint32_t index,
                               int64_t new_ms) {
    for (int i = 0; i < EXPIRY_WALKS; i++) {
        if (UNLIKELY(store->walks[i].slot == index) &&
            store->databases[store->paces[i].database] == database) {
            lower(&store->walks[i].earliest_ms, new_ms);
        }
    }
}

/* Lowers all bounds for an entry of the slot that expires at new_ms now. */
static inline void lower_earliest(struct store *store, struct database *database, uint32_t index,
                                  struct slot_expiry *expiry, int64_t new_ms) {
    lower_walks(store, database, index, new_ms);
    if (new_ms < expiry->earliest_ms) {
        expiry->earliest_ms = new_ms;
        database_lower_bounds(database, index, new_ms);
        lower(&store->expiry_earliest_ms, new_ms);
    }
}

void store_expiry_changed(struct store *store, uint32_t database_index, uint16_t slot,
                          int64_t old_ms, int64_t new_ms) {
    struct database *database = store->databases[database_index];
    const uint32_t index = slot - store->slot_first;
    struct slot_expiry *expiry = database_expiry(database, index);
    if (expiry == NULL) {
        if (new_ms == ENTRY_NO_EXPIRY) {
            return;
        }
        expiry = database_add_expiries(database, index);
    }
    if (old_ms != ENTRY_NO_EXPIRY) {
        ASSERT(expiry->volatile_count > 0 && database->volatile_keys > 0);
        expiry->volatile_count--;
        database->volatile_keys--;
    }
    if (new_ms != ENTRY_NO_EXPIRY) {
        expiry->volatile_count++;
        database->volatile_keys++;
        lower_earliest(store, database, index, expiry, store_earliest_of(new_ms));
    }
    if (slot_expiry_is_empty(expiry)) {
        expiry->earliest_ms = STORE_NO_EARLIEST;
    }
}

void store_expiring_changed(struct store *store, uint32_t database_index, uint16_t slot,
                            int count) {
    struct database *database = store->databases[database_index];
    struct slot_expiry *expiry = database_obtain_expiry(database, slot - store->slot_first);
    ASSERT(count > 0 || expiry->expiring_hashes > 0);
    expiry->expiring_hashes = (expiry->expiring_hashes + (uint32_t)count) & INT32_MAX;
    database->expiring_hashes += (uint64_t)(int64_t)count;
    if (slot_expiry_is_empty(expiry)) {
        expiry->earliest_ms = STORE_NO_EARLIEST;
    }
}

void store_elements_expire(struct store *store, uint32_t database_index, uint16_t slot,
                           int64_t expiry_ms) {
    if (expiry_ms != ENTRY_NO_EXPIRY) {
        struct database *database = store->databases[database_index];
        const uint32_t index = slot - store->slot_first;
        lower_earliest(store, database, index, database_obtain_expiry(database, index), expiry_ms);
    }
}

void store_note_producers(struct store *store, uint32_t database_index, uint16_t slot,
                          const struct entry *stream) {
    const int64_t due_ms = producers_due_ms(stream_of(stream)->producers);
    struct database *database = store->databases[database_index];
    if (due_ms == ENTRY_NO_EXPIRY) {
        return;
    }
    const uint32_t index = slot - store->slot_first;
    struct slot_expiry *expiry = database_obtain_expiry(database, index);
    expiry->may_have_producers = true;
    lower_earliest(store, database, index, expiry, due_ms);
}

/* ---- whole databases ---- */

/* Moves a database that has memory to the graveyard, with the keys that no snapshot takes over. */
static void database_drop(struct store *store, uint32_t database_index) {
    struct database *database = detach(store, database_index);
    const uint64_t keys = database->keys;
    store->change_count++;
    open_reads_before_flush(store, database);
    uint64_t kept = cut_takes_database(store, database);
    struct grave *grave = memory_alloc_zeroed(sizeof(*grave));
    grave->database = database;
    list_push_back(&store->graveyard, &grave->link);
    store->graveyard_count += keys - kept;
}

uint64_t store_flush(struct store *store, uint32_t database_index) {
    const struct database *database = store->databases[database_index];
    store->flush_count += store_is_sharded(store, database_index) ||
                          database_index >= store->database_count ||
                          store_hides_whole(store, database_index);
    if (database != NULL || store->is_dropped[database_index]) {
        shadow_cache_forget_database(store, database_index);
    }
    store->is_dropped[database_index] = false;
    if (database == NULL) {
        return 0;
    }
    const uint64_t keys = database->keys;
    database_drop(store, database_index);
    store->has_flushed = true;
    if (store_has_indexes(store)) {
        store->indexes->hooks->after_flush(store, database_index);
    }
    if (store->compression != NULL) {
        compression_note_flush(store);
    }
    return keys;
}

void store_swap(struct store *store, uint32_t first, uint32_t second) {
    struct database *database = store->databases[first];
    store->databases[first] = store->databases[second];
    store->databases[second] = database;
    const bool is_dropped = store->is_dropped[first];
    store->is_dropped[first] = store->is_dropped[second];
    store->is_dropped[second] = is_dropped;
    for (int i = 0; i < EXPIRY_WALKS; i++) {
        uint32_t *walked = &store->paces[i].database; /* A walk stays with its keys. */
        *walked = *walked == first ? second : *walked == second ? first : *walked;
    }
    shadow_cache_forget_database(store, first);
    shadow_cache_forget_database(store, second);
    if (store->compression != NULL && store->compression->visits.count > 0) {
        store->compression->sweep.marks_checked_ms = 0; /* The visits cannot find their keys. */
    }
    store->change_count++;
    if (store_has_indexes(store)) {
        store->indexes->hooks->after_swap(store, first, second);
    }
}

/* Installs content in a slot that database_take_slot() has emptied. */
static void slot_put(struct store *store, struct database *database, uint16_t slot,
                     const struct slot_content *content) {
    const uint32_t index = slot - store->slot_first;
    database_put_slot(database, index, content);
    lower_walks(store, database, index, content->expiry.earliest_ms);
    lower(&store->expiry_earliest_ms, database->earliest_ms);
}

uint64_t store_flush_slot(struct store *store, uint32_t database_index, uint16_t slot) {
    const struct table *table = store_table(store, database_index, slot);
    if (table == NULL) {
        return 0;
    }
    store_charge(store, slot);
    open_reads_before_slot(store, slot, table, true);
    struct slot_content content =
        database_take_slot(store->databases[database_index], slot - store->slot_first);
    uint64_t keys = content.table.element_count;
    store->change_count++;
    cut_takes_table(store, table, &content.table);
    if (content.table.root != NULL) {
        store_bury_dropped(store, &content.table);
    }
    if (keys > 0) {
        store_indexes_after_slot(store, database_index, slot);
    }
    return keys;
}

void store_swap_slot(struct store *store, uint32_t first, uint32_t second, uint16_t slot) {
    const uint32_t indexes[2] = {first, second};
    struct cut_place places[2];
    struct slot_content contents[2];
    for (int i = 0; i < 2; i++) {
        places[i].table = obtain_table(store, indexes[i], slot);
        places[i].database = store->databases[indexes[i]];
        open_reads_before_slot(store, slot, places[i].table, false);
        contents[i] = database_take_slot(store->databases[indexes[i]], slot - store->slot_first);
    }
    /* In this order, a swap of a database with itself keeps the slot. */
    slot_put(store, store->databases[first], slot, &contents[1]);
    slot_put(store, store->databases[second], slot, &contents[0]);
    store->change_count++;
    cut_after_swap(store, &places[0], &places[1]);
    store_indexes_after_slot(store, first, slot);
    store_indexes_after_slot(store, second, slot);
}

static bool is_in_slot(uint32_t database, struct span key, void *context) {
    (void)database;
    return slot_of_key(key) == *(const uint16_t *)context;
}

void store_take_incoming(struct store *store, uint16_t slot) {
    store_raise_version(store, slot);
    change_journal_add_all(store->journal);
    if (slot == 0) {
        libraries_take(&store->libraries, &store->incoming_libraries);
    }
    if (slot == 0 && store->catalog != NULL) {
        index_catalog_load(store->catalog, buffer_span(&store->catalog->incoming));
        buffer_free(&store->catalog->incoming);
    }
    records_take_incoming(store, slot);
    for (uint32_t i = 0; i < store->database_count; i++) {
        const struct table *table = store_table(store, store_incoming(store, i), slot);
        store_flush_slot(store, i, slot);
        if (table != NULL && table->element_count > 0) {
            store_swap_slot(store, i, store_incoming(store, i), slot);
        }
        if (UNLIKELY(watch_table_is_used(&store->watches))) {
            watch_touch_database(&store->watches, i, is_in_slot, &slot);
        }
    }
}

void store_drop_incoming(struct store *store, uint16_t slot) {
    records_drop_incoming(store, slot);
    for (uint32_t i = 0; i < store->database_count; i++) {
        store_flush_slot(store, store_incoming(store, i), slot);
    }
    if (slot == 0) {
        libraries_clear(&store->incoming_libraries);
    }
    if (slot == 0 && store->catalog != NULL) {
        buffer_free(&store->catalog->incoming);
    }
}

void store_drop_all_incoming(struct store *store) {
    records_drop_all_incoming(store);
    if (store_owns(store, 0) && store->catalog != NULL) {
        buffer_free(&store->catalog->incoming);
    }
    for (uint32_t i = 0; i < store->database_count; i++) {
        store_flush(store, store_incoming(store, i));
    }
}

/* The index of the database's first slot with keys, from this index on. SLOTS: there is none. */
static uint32_t next_non_empty(const struct database *database, uint32_t index) {
    return database == NULL ? SLOTS : database_next_slot(database, index);
}

uint32_t store_next_slot(const struct store *store, uint32_t database_index, uint32_t slot) {
    uint32_t index = next_non_empty(store->databases[database_index],
                                    slot < store->slot_first ? 0 : slot - store->slot_first);
    return index == SLOTS ? SLOTS : store->slot_first + index;
}

const struct table *store_random_table(const struct store *store, uint32_t database_index,
                                       struct random *random, uint16_t *slot_found) {
    const struct database *database = store->databases[database_index];
    if (database == NULL || database->keys == 0) {
        return NULL;
    }
    const uint32_t index = database_slot_of_rank(database, random_below(random, database->keys));
    *slot_found = (uint16_t)(store->slot_first + index);
    return database_table(database, index);
}

struct entry *store_random(const struct store *store, uint32_t database, struct random *random,
                           uint16_t *slot_found) {
    const struct table *table = store_random_table(store, database, random, slot_found);
    return table == NULL ? NULL : table_random(table, random);
}

/* ---- the graveyard ---- */

static struct grave *grave_new(struct store *store) {
    struct grave *grave = memory_alloc_zeroed(sizeof(*grave));
    grave->charged = store->charged;
    store->graveyard_count++;
    list_push_back(&store->graveyard, &grave->link);
    return grave;
}

void store_bury_large(struct store *store, const struct type *type, void *large) {
    struct grave *grave = grave_new(store);
    grave->type = type;
    grave->large = large;
}

void store_bury_dropped(struct store *store, struct table *table) {
    grave_new(store)->table = *table;
    *table = TABLE_EMPTY;
}

struct grave *store_add_barrier(struct store *store, struct open_read *read) {
    struct grave *barrier = memory_alloc_zeroed(sizeof(*barrier));
    barrier->read = read;
    list_push_back(&store->graveyard, &barrier->link);
    return barrier;
}

void store_remove_barrier(struct grave *barrier) {
    ASSERT(barrier->read != NULL);
    list_remove(&barrier->link);
    memory_free(barrier);
}

struct burial {
    struct store *store;
    struct grave *grave;
    size_t elements_left;
    size_t heap_bytes_end; /* enough is freed when the heap holds less */
};

static void entry_drop(void *element, void *context) {
    struct burial *burial = context;
    burial->elements_left--;
    burial->store->buried_elements++;
    value_free(burial->store, element);
    if (burial->grave->database != NULL) {
        burial->store->graveyard_count--;
        burial->store->statistics.lazyfreed_objects++;
    }
}

/* Frees up to so many elements of what the grave has at hand. True: all of it. */
static bool grave_drain(struct burial *burial, size_t elements) {
    struct grave *grave = burial->grave;
    store_charge(burial->store, (uint16_t)(burial->store->slot_first + grave->charged));
    if (grave->type == NULL) {
        return table_drain(&grave->table, &burial->store->heap, elements, entry_drop, burial);
    }
    size_t left = elements;
    bool is_done = grave->type->free(burial->store, grave->large, &left);
    burial->elements_left -= elements - left;
    burial->store->buried_elements += elements - left;
    return is_done;
}

/* Goes on with the database's next slot that holds something. False: there is none left. */
static bool grave_next_slot(struct grave *grave) {
    while ((grave->slot_next = next_non_empty(grave->database, grave->slot_next)) < SLOTS) {
        grave->charged = grave->slot_next;
        grave->table = *database_table(grave->database, grave->slot_next++);
        if (grave->table.root != NULL) { /* A cut may have taken the table. */
            return true;
        }
    }
    return false;
}

static bool is_enough(const struct burial *burial) {
    return burial->elements_left == 0 || burial->store->heap.held_bytes < burial->heap_bytes_end;
}

/* Frees of the grave what the burial may. True: all of it. */
static bool grave_empty(struct burial *burial) {
    do {
        for (;;) {
            if (is_enough(burial)) {
                return false;
            }
            size_t left = burial->elements_left;
            size_t piece = left < BURY_PIECE_ELEMENTS ? left : BURY_PIECE_ELEMENTS;
            if (grave_drain(burial, piece)) {
                break;
            }
        }
    } while (grave_next_slot(burial->grave));
    return true;
}

bool store_bury_step(struct store *store, size_t elements) {
    size_t held = store->heap.held_bytes;
    bool is_bounded = elements != SIZE_MAX && held > STORE_BURY_STEP_BYTES;
    struct burial burial = {
        .store = store,
        .elements_left = elements,
        .heap_bytes_end = is_bounded ? held - STORE_BURY_STEP_BYTES : 0,
    };
    while (!list_is_empty(&store->graveyard)) {
        struct grave *grave = LIST_ENTRY(store->graveyard.next, struct grave, link);
        if (UNLIKELY(grave->read != NULL)) {
            grave->read->step(grave->read, burial.elements_left);
            if (elements != SIZE_MAX) {
                return list_is_empty(&store->graveyard);
            }
            continue;
        }
        burial.grave = grave;
        if (!grave_empty(&burial)) {
            return false;
        }
        if (grave->database != NULL) {
            database_free(grave->database);
        } else {
            store->graveyard_count--;
            store->statistics.lazyfreed_objects++;
        }
        list_remove(&grave->link);
        memory_free(grave);
    }
    return true;
}
