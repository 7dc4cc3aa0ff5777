#include "core/store/image/cut.h"

#include "base/memory.h"
#include "base/paging.h"
#include "core/store/bucket_walk.h"
#include "core/store/compression/compression.h"
#include "core/store/image/cut_backlog.h"
#include "core/store/index_catalog.h"
#include "core/store/slot_memory.h"
#include "core/store/spread_keys.h"
#include "core/store/value.h"

/* Bytes of each entry that are fetched ahead of its turn. */
#define FETCH_BYTES 256
/* A store with less data than SMALL_STORE_BYTES gets small chunks. Otherwise the unused capacity of
 * each worker's last chunk could exceed the data. */
#define SMALL_STORE_BYTES (4 * IMAGE_CHUNK_BYTES)
#define SMALL_CHUNK_BYTES ((size_t)28 * 1024)
#define SMALL_CHUNK_ROOM_BYTES ((size_t)32 * 1024)

struct cut_table {
    struct bucket_walk walk;
    const struct database *home; /* NULL: the table was dropped, `owned` is it */
    struct table owned;
    size_t owned_bytes; /* estimated when it was dropped */
    uint32_t database;  /* its number when the slot's cut began */
};

/* A value that is cut in pieces. */
struct cut_value {
    struct list link;
    struct entry *entry; /* of its own, with the key as it was and the same content */
    uint64_t hash;       /* of the key */
    uint32_t database;
    bool is_begun;
    bool is_changed;           /* the key, since: then the block may be nobody else's any more */
    bool is_owned;             /* the content of a collection: it was dropped, or is a reference */
    uint64_t position;         /* where the next piece begins, if there is no table */
    struct bucket_walk fields; /* the table of a large collection, if it has one */
    size_t owned_bytes;        /* estimated when it was dropped */
};

struct cut {
    struct cut_plan plan;
    struct image_chunk *chunk;
    bool is_chunk_small;
    uint32_t chunk_database; /* that the chunk's last slot record names */
    bool has_slot_record;
    struct cut_backlog backlog;

    uint32_t slot; /* being cut, or the next to begin */
    bool is_inside;
    uint64_t position;
    uint64_t keys;
    struct cut_table *tables;
    uint32_t tables_count;
    uint32_t tables_capacity;
    uint32_t table_next;
    struct list values;
    size_t copied_bytes; /* of what the values have references to */
    uint64_t early_buckets;
    size_t bytes; /* by steps so far */
    bool ends_at_slot;
    struct cut_work *work;
};

struct cut *cut_new(const struct cut_plan *plan) {
    ASSERT(plan->slot_first >= plan->store->slot_first);
    ASSERT(plan->slot_first + plan->slot_count <=
           plan->store->slot_first + plan->store->slot_count);
    struct cut *cut = memory_alloc_zeroed(sizeof(*cut));
    cut->plan = *plan;
    cut->slot = plan->slot_first;
    list_init(&cut->values);
    cut_backlog_init(&cut->backlog, &cut->plan);
    return cut;
}

bool cut_is_inside(const struct cut *cut, uint16_t *slot) {
    *slot = (uint16_t)cut->slot;
    return cut->is_inside;
}

uint64_t cut_early_buckets(const struct cut *cut) {
    return cut->early_buckets;
}

/* ---- chunks ---- */

/* Ends the chunk that is being filled, if there is one. */
static void chunk_give(struct cut *cut) {
    if (cut->chunk != NULL) {
        struct image_chunk *chunk = cut->chunk;
        cut->chunk = NULL;
        cut_backlog_add_chunk(&cut->backlog, chunk);
    }
}

/* Returns the chunk for the next record, which is of that database. */
static struct image_chunk *chunk_for(struct cut *cut, uint32_t database) {
    const size_t full_bytes = cut->is_chunk_small ? SMALL_CHUNK_BYTES : IMAGE_CHUNK_BYTES;
    if (cut->chunk != NULL && image_chunk_bytes(cut->chunk) >= full_bytes) {
        chunk_give(cut);
    }
    if (cut->chunk == NULL) {
        const struct store *store = cut->plan.store;
        cut->is_chunk_small = store->heap.used_bytes < SMALL_STORE_BYTES && store->cold == NULL;
        cut->chunk = image_chunk_new_sized(cut->is_chunk_small ? SMALL_CHUNK_ROOM_BYTES
                                                               : IMAGE_CHUNK_ROOM_BYTES);
        cut->has_slot_record = false;
    }
    if (!cut->has_slot_record || cut->chunk_database != database) {
        image_write_slot(cut->chunk, (uint16_t)cut->slot, database);
        cut->has_slot_record = true;
        cut->chunk_database = database;
    }
    return cut->chunk;
}

/* ---- values in pieces ---- */

static bool is_string(const struct cut_value *value) {
    return entry_kind(value->entry) == ENTRY_BLOCK;
}

static struct cut_value *value_add(struct cut *cut, uint32_t database,
                                   const struct entry_plan *plan) {
    struct store *store = cut->plan.store;
    struct cut_value *value = memory_alloc_zeroed(sizeof(*value));
    value->entry = entry_new(&store->heap, plan);
    value->hash = store_hash(store, plan->key);
    value->database = database;
    list_push_back(&cut->values, &value->link);
    return value;
}

/* One for what stands in a table, and behind it one for what does not. */
static void collection_begin(struct cut *cut, uint32_t database, const struct entry *entry) {
    const struct type *type = type_of(entry);
    struct entry_plan plan = entry_plan_of(entry);
    struct table *table = type->table(entry);
    void *held = type->hold == NULL ? NULL : type->hold(cut->plan.store, entry);
    bool is_begun = table != NULL && table->element_count != 0;
    if (is_begun) {
        bucket_walk_begin(&value_add(cut, database, &plan)->fields, table);
    }
    if (held != NULL) {
        plan.fixed = (uint64_t)(uintptr_t)held;
        struct cut_value *value = value_add(cut, database, &plan);
        value->is_owned = true;
        value->is_begun = is_begun;
    }
}

static void piecewise_begin(struct cut *cut, uint32_t database, const struct entry *entry,
                            bool is_dropped) {
    if (entry_kind(entry) != ENTRY_BLOCK) {
        collection_begin(cut, database, entry);
        return;
    }
    struct entry_plan plan = entry_plan_of(entry);
    block_hold(entry_block(entry));
    value_add(cut, database, &plan)->is_changed = is_dropped;
}

static void value_end(struct cut *cut, struct cut_value *value) {
    struct store *store = cut->plan.store;
    bucket_walk_end(&value->fields);
    list_remove(&value->link);
    if (list_is_empty(&cut->values)) {
        cut->copied_bytes = 0;
    }
    if (value->is_owned) {
        value_free(store, value->entry);
    } else {
        if (is_string(value)) {
            block_release(entry_block(value->entry));
        }
        entry_free(&store->heap, value->entry);
    }
    memory_free(value);
}

/* A record of some pieces of a walk, begun with the first element: pieces may be empty, records are
 * not. */
struct elements_record {
    struct cut *cut;
    struct cut_value *value;
    struct image_chunk *chunk;
    size_t bytes_before; /* in the chunk */
    uint32_t pieces;
    bool has_elements;
};

static struct elements_record record_begin(struct cut *cut, struct cut_value *value) {
    struct image_chunk *chunk = chunk_for(cut, value->database);
    return (struct elements_record){
        .cut = cut, .value = value, .chunk = chunk, .bytes_before = image_chunk_bytes(chunk)};
}

static void record_end(const struct elements_record *record) {
    if (record->has_elements) {
        image_write_elements_end(record->chunk);
    }
    struct cut_work *work = record->cut->work;
    if (work != NULL) {
        work->bytes += image_chunk_bytes(record->chunk) - record->bytes_before;
        work->buckets += record->pieces;
    }
}

/* Writes an element. A bucket of large elements is split over several chunks, because a receiver
 * needs memory for a whole chunk. */
static void record_visit(struct span name, struct span value, void *context) {
    struct elements_record *record = context;
    if (UNLIKELY(record->value->fields.table != NULL &&
                 image_chunk_bytes(record->chunk) - record->bytes_before >= IMAGE_CHUNK_BYTES)) {
        record_end(record);
        *record = record_begin(record->cut, record->value);
        record->pieces = CUT_FIELD_BUCKETS; /* No further bucket follows. */
    }
    if (!record->has_elements) {
        struct image_key key =
            image_key_of(record->value->entry, cut_access_owner(&record->cut->plan));
        image_write_elements(record->chunk, &key, record->value->is_begun);
        record->value->is_begun = true;
        record->has_elements = true;
    }
    image_write_element(record->chunk, name, value);
}

/* Answers where the walk goes on. */
static uint64_t record_add(struct elements_record *record, uint64_t position) {
    const struct entry *entry = record->value->entry;
    record->pieces++;
    return type_of(entry)->walk(entry, position, record_visit, record);
}

static bool record_has_room(const struct elements_record *record) {
    return record->pieces < CUT_FIELD_BUCKETS &&
           image_chunk_bytes(record->chunk) - record->bytes_before < CUT_BYTES_AT_ONCE;
}

/* The next buckets of a collection's table; true when they were the last. */
static bool buckets_step(struct cut *cut, struct cut_value *value) {
    uint32_t index;
    if (!bucket_walk_next(&value->fields, &index)) {
        return true;
    }
    struct elements_record record = record_begin(cut, value);
    bool has_next = true;
    do {
        record_add(&record, index);
    } while (record_has_room(&record) && (has_next = bucket_walk_next(&value->fields, &index)));
    record_end(&record);
    return !has_next;
}

/* The next pieces of a collection that the cut has a reference to; true when they were the last. */
static bool reference_step(struct cut *cut, struct cut_value *value) {
    struct elements_record record = record_begin(cut, value);
    do {
        value->position = record_add(&record, value->position);
    } while (value->position != 0 && record_has_room(&record));
    record_end(&record);
    return value->position == 0;
}

static bool string_step(struct cut *cut, struct cut_value *value) {
    struct image_chunk *chunk = chunk_for(cut, value->database);
    struct image_key key = image_key_of(value->entry, cut_access_owner(&cut->plan));
    struct block *block = entry_block(value->entry);
    size_t left = block->length - value->position;
    size_t length = left < CUT_BYTES_AT_ONCE ? left : CUT_BYTES_AT_ONCE;
    image_write_string_part(chunk, &key, block, value->position, length);
    value->position += length;
    cut->work->bytes += length;
    return value->position == block->length;
}

static void value_step(struct cut *cut) {
    struct cut_value *value = LIST_ENTRY(cut->values.next, struct cut_value, link);
    bool is_done = is_string(value)              ? string_step(cut, value)
                   : value->fields.table != NULL ? buckets_step(cut, value)
                                                 : reference_step(cut, value);
    if (is_done) {
        value_end(cut, value);
    }
}

/* ---- buckets ---- */

struct bucket_visit {
    struct cut *cut;
    uint32_t database;
    bool is_dropped; /* the table */
};

static bool is_long_string(const struct entry *entry) {
    return entry_kind(entry) == ENTRY_BLOCK && entry_block(entry)->length > CUT_BYTES_AT_ONCE;
}

/* Looks at what is to be written anyway, and at no more of it than is written at once. */
static bool is_long_collection(const struct entry *entry) {
    return entry_kind_is_large(entry_kind(entry)) &&
           (value_elements(entry) > CUT_FIELDS_AT_ONCE ||
            value_content_bytes(entry, CUT_BYTES_AT_ONCE) > CUT_BYTES_AT_ONCE);
}

static void write_element(struct span name, struct span value, void *chunk) {
    image_write_element(chunk, name, value);
}

/* Serialises one key, or notes a long value for later steps. */
static void entry_visit(void *element, void *context) {
    const struct bucket_visit *visit = context;
    struct cut *cut = visit->cut;
    const struct entry *entry = element;
    cut->keys++;
    if (UNLIKELY(entry_is_on_disk(entry)) && cut_backlog_is_long(entry)) {
        chunk_give(cut);
        cut_backlog_add_long(&cut->backlog, entry, visit->database);
        cut->bytes += entry_locator(entry).length;
        return;
    }
    if (is_long_string(entry) || is_long_collection(entry)) {
        piecewise_begin(cut, visit->database, entry, visit->is_dropped);
        return;
    }
    struct image_chunk *chunk = chunk_for(cut, visit->database);
    size_t before = image_chunk_bytes(chunk);
    enum entry_kind kind = entry_kind(entry);
    if (UNLIKELY(entry_is_compressed(entry))) {
        char *value = image_write_compressed(chunk, entry, cut_access_owner(&cut->plan));
        compression_read(cut->plan.store, entry, value);
    } else if (UNLIKELY(kind == ENTRY_COLD)) {
        cut_backlog_add_hole(&cut->backlog, chunk, entry);
    } else if (entry_kind_is_large(kind) || (cut->plan.has_no_packs && kind > ENTRY_BLOCK)) {
        struct image_key key = image_key_of(entry, cut_access_owner(&cut->plan));
        image_write_elements(chunk, &key, false);
        value_each(entry, write_element, chunk);
        image_write_elements_end(chunk);
    } else {
        image_write_entry(chunk, entry, cut_access_owner(&cut->plan));
    }
    if (cut->work != NULL) {
        cut->work->bytes += image_chunk_bytes(chunk) - before;
    }
}

static void write_bucket(struct cut *cut, const struct cut_table *table, uint32_t index) {
    struct bucket_visit visit = {
        .cut = cut, .database = table->database, .is_dropped = table->home == NULL};
    table_visit_bucket(table->walk.table, index, entry_visit, &visit);
}

/* Serialises a bucket whose turn has not come, if that is still to be done. */
static void write_bucket_early(struct cut *cut, struct cut_table *table, uint32_t index) {
    if (bucket_walk_claim(&table->walk, index)) {
        cut->early_buckets++;
        write_bucket(cut, table, index);
    }
}

static void write_fields_early(struct cut *cut, struct cut_value *value, uint32_t index) {
    if (bucket_walk_claim(&value->fields, index)) {
        cut->early_buckets++;
        struct elements_record record = record_begin(cut, value);
        record_add(&record, index);
        record_end(&record);
    }
}

/* ---- slots ---- */

static void table_add(struct cut *cut, uint32_t number, const struct database *home,
                      struct table *table) {
    if (cut->tables_count == cut->tables_capacity) {
        cut->tables_capacity = cut->tables_capacity == 0 ? 4 : cut->tables_capacity * 2;
        cut->tables = memory_realloc(cut->tables, cut->tables_capacity * sizeof(struct cut_table));
    }
    struct cut_table *added = &cut->tables[cut->tables_count++];
    *added = (struct cut_table){.home = home, .database = number};
    bucket_walk_begin(&added->walk, table);
}

static void write_libraries(struct cut *cut) {
    LIST_FOR_EACH(link, &cut->plan.store->libraries.list) {
        image_write_library(chunk_for(cut, 0), LIST_ENTRY(link, struct library, link));
    }
}

/* Writes the definitions of search indexes, if there are any. */
static void write_catalog(struct cut *cut) {
    struct index_catalog *catalog = cut->plan.store->catalog;
    if (catalog != NULL && catalog->count > 0) {
        struct buffer serialized = BUFFER_EMPTY;
        index_catalog_write(catalog, &serialized);
        image_write_catalog(chunk_for(cut, 0), buffer_span(&serialized));
        buffer_free(&serialized);
    }
}

/* Writes all records of the slot when its cut begins, so that later changes of them need no
 * care. */
static void write_transaction_records(struct cut *cut) {
    const struct store *store = cut->plan.store;
    for (const struct record *record = records_first_in(store, (uint16_t)cut->slot); record != NULL;
         record = records_next_in(store, record)) {
        image_write_transaction_record(chunk_for(cut, 0), record);
        cut->work->bytes += record->name.length + record->value.length;
    }
}

/* Starts the snapshot of the current slot, and collects the tables that it covers. */
static void slot_begin(struct cut *cut) {
    const struct store *store = cut->plan.store;
    cut->position = cut->plan.target.position(cut->plan.target.context);
    cut->keys = 0;
    cut->tables_count = 0;
    cut->table_next = 0;
    cut->is_inside = true;
    cut->has_slot_record = false;
    const unsigned kinds = store_batch_kinds(cut->plan.batch, (uint16_t)cut->slot);
    for (uint32_t i = 0; store_seek_database(store, kinds, &i); i++) {
        struct table *table = store_table(store, i, (uint16_t)cut->slot);
        if (table != NULL && table->element_count > 0) {
            table_add(cut, i, store->databases[i], table);
        }
    }
    if (UNLIKELY(cut->slot == 0)) {
        write_libraries(cut);
    }
    if (UNLIKELY(cut->slot == 0) && cut->plan.batch == NULL) {
        write_catalog(cut);
    }
    if (cut->plan.batch == NULL) {
        write_transaction_records(cut);
    }
}

static void slot_end(struct cut *cut) {
    cut->is_inside = false;
    cut->plan.target.slot_done(cut->plan.target.context, (uint16_t)cut->slot, cut->position,
                               cut->keys);
    cut->slot++;
}

static void table_end(struct cut *cut, struct cut_table *table) {
    bucket_walk_end(&table->walk);
    if (table->home == NULL) {
        store_bury_dropped(cut->plan.store, &table->owned);
    }
}

/* A piece of the slot; true when the slot is done. */
static bool slot_step(struct cut *cut) {
    if (!list_is_empty(&cut->values)) {
        value_step(cut);
        return false;
    }
    if (cut->table_next == cut->tables_count) {
        return true;
    }
    struct cut_table *table = &cut->tables[cut->table_next];
    uint32_t index;
    if (bucket_walk_next(&table->walk, &index)) {
        cut->work->buckets++;
        bucket_walk_prefetch(&table->walk, index, FETCH_BYTES);
        write_bucket(cut, table, index);
    } else {
        table_end(cut, table);
        cut->table_next++;
    }
    return false;
}

/* Passes over slots that are not wanted. False: there are no more, or it has been enough. */
static bool slot_find(struct cut *cut, size_t bytes) {
    const uint32_t end = cut->plan.slot_first + cut->plan.slot_count;
    if (cut->plan.bytes_max != 0 && bytes >= cut->plan.bytes_max) {
        cut->slot = end;
    }
    while (cut->slot < end && cut->plan.slots != NULL &&
           !slot_set_has(cut->plan.slots, (uint16_t)cut->slot)) {
        cut->slot++;
    }
    return cut->slot < end;
}

/* Whether all slots are serialised. Another cut may be the open one by then. */
static bool has_walked(const struct cut *cut) {
    return cut->slot == cut->plan.slot_first + cut->plan.slot_count;
}

/* Serialises the next pieces of the slots, while the backlog has room. */
static void slots_step(struct cut *cut, struct cut_work *work) {
    struct store *store = cut->plan.store;
    const size_t bytes_begin = work->bytes;
    const size_t bytes_max = work->bytes + cut->plan.step_bytes;
    const uint32_t buckets_max = work->buckets + CUT_STEP_BUCKETS;
    cut->work = work;
    store->open_cut = NULL;
    while (work->bytes < bytes_max && work->buckets < buckets_max &&
           !cut_backlog_is_full(&cut->backlog) &&
           (cut->is_inside || slot_find(cut, cut->bytes + work->bytes - bytes_begin))) {
        if (!cut->is_inside) {
            slot_begin(cut);
            work->buckets += store->database_count; /* It looked for a table in each. */
        }
        store_charge(store, (uint16_t)cut->slot);
        if (slot_step(cut)) {
            slot_end(cut);
            if (cut->ends_at_slot) {
                break;
            }
        }
    }
    cut->bytes += work->bytes - bytes_begin;
    cut->work = NULL;
    if (cut->is_inside) {
        store->open_cut = cut;
    }
}

bool cut_step(struct cut *cut, struct cut_work *work) {
    if (!has_walked(cut)) {
        slots_step(cut, work);
    }
    if (has_walked(cut)) {
        chunk_give(cut);
    }
    cut_backlog_step(&cut->backlog, has_walked(cut));
    return has_walked(cut) && cut_backlog_is_empty(&cut->backlog);
}

bool cut_awaits_disk(const struct cut *cut) {
    return (has_walked(cut) || cut_backlog_is_full(&cut->backlog)) &&
           cut_backlog_awaits_disk(&cut->backlog);
}

bool cut_add_slot(struct cut *cut, uint16_t slot) {
    ASSERT(cut->plan.slot_count == 0);
    struct store *store = cut->plan.store;
    struct cut *open = store->open_cut;
    struct cut_work work = {0};
    store->open_cut = NULL;
    store_charge(store, slot);
    cut->work = &work;
    cut->slot = slot;
    slot_begin(cut);
    while (!slot_step(cut)) {
    }
    slot_end(cut);
    cut->slot = cut->plan.slot_first;
    cut->work = NULL;
    store->open_cut = open;
    return !cut_backlog_is_full(&cut->backlog);
}

void cut_set_step(struct cut *cut, size_t bytes) {
    cut->plan.step_bytes = bytes;
}

void cut_set_end(struct cut *cut, bool is_slot_end) {
    cut->ends_at_slot = is_slot_end;
}

void cut_free(struct cut *cut) {
    if (cut->is_inside) {
        cut->plan.store->open_cut = NULL;
        store_charge(cut->plan.store, (uint16_t)cut->slot);
        while (!list_is_empty(&cut->values)) {
            value_end(cut, LIST_ENTRY(cut->values.next, struct cut_value, link));
        }
        for (uint32_t i = cut->table_next; i < cut->tables_count; i++) {
            table_end(cut, &cut->tables[i]);
        }
    }
    if (cut->chunk != NULL) {
        image_chunk_free(cut->chunk);
    }
    cut_backlog_free(&cut->backlog);
    memory_free(cut->tables);
    memory_free(cut);
}

/* ---- what it keeps ---- */

/* Buckets that are looked at for an estimate. */
#define SAMPLE_BUCKETS 32

struct weight {
    size_t bytes;
    const struct store *store;
};

static void entry_weigh(void *element, void *context) {
    struct weight *weight = context;
    const struct entry *entry = element;
    weight->bytes += value_memory_bytes(weight->store, entry, SAMPLE_BUCKETS);
}

/* Of what was seen of a table's first buckets. */
static size_t scale_up(const struct table *table, size_t bytes) {
    return table->bucket_count <= SAMPLE_BUCKETS
               ? bytes
               : (size_t)((double)bytes * table->bucket_count / SAMPLE_BUCKETS);
}

static size_t entries_weigh(const struct store *store, const struct table *table) {
    struct weight weight = {.store = store};
    for (uint32_t i = 0; i < table->bucket_count && i < SAMPLE_BUCKETS; i++) {
        table_visit_bucket(table, i, entry_weigh, &weight);
    }
    return scale_up(table, weight.bytes);
}

size_t cut_dropped_bytes(const struct cut *cut) {
    size_t bytes = 0;
    for (uint32_t i = cut->table_next; cut->is_inside && i < cut->tables_count; i++) {
        bytes += cut->tables[i].owned_bytes;
    }
    LIST_FOR_EACH(link, &cut->values) {
        bytes += LIST_ENTRY(link, struct cut_value, link)->owned_bytes;
    }
    return bytes;
}

size_t cut_held_bytes(const struct cut *cut) {
    size_t bytes =
        cut_dropped_bytes(cut) + cut->copied_bytes + cut_backlog_excess_bytes(&cut->backlog);
    LIST_FOR_EACH(link, &cut->values) {
        const struct cut_value *value = LIST_ENTRY(link, struct cut_value, link);
        bytes += is_string(value) && value->is_changed ? entry_block(value->entry)->length : 0;
    }
    return bytes;
}

/* For the long strings of that hash. */
struct string_search {
    const struct store *store;
    uint64_t hash;
    size_t bytes;
};

static void string_find(void *element, void *context) {
    struct string_search *search = context;
    const struct entry *entry = element;
    if (is_long_string(entry) && store_hash(search->store, entry_key(entry)) == search->hash) {
        search->bytes += entry_block(entry)->length;
    }
}

size_t cut_change_bytes(const struct cut *cut, uint16_t slot, uint64_t hash) {
    struct string_search search = {.store = cut->plan.store, .hash = hash};
    if (!cut->is_inside || slot != cut->slot) {
        return 0;
    }
    LIST_FOR_EACH(link, &cut->values) {
        const struct cut_value *value = LIST_ENTRY(link, struct cut_value, link);
        if (value->hash == hash && is_string(value) && !value->is_changed) {
            search.bytes += entry_block(value->entry)->length;
        }
    }
    for (uint32_t i = cut->table_next; i < cut->tables_count; i++) {
        const struct cut_table *table = &cut->tables[i];
        if (table->home != NULL && table->walk.table->bucket_count > 0) {
            uint32_t index = table_bucket_index(table->walk.table, hash);
            if (!bucket_walk_has_done(&table->walk, index)) {
                table_visit_bucket(table->walk.table, index, string_find, &search);
            }
        }
    }
    return search.bytes;
}

/* ---- what the store tells ---- */

void cut_change(struct cut *cut, uint32_t database, uint16_t slot, uint64_t hash) {
    if (slot != cut->slot) {
        return;
    }
    const struct table *table = store_table(cut->plan.store, database, slot);
    for (uint32_t i = cut->table_next; i < cut->tables_count; i++) {
        struct cut_table *found = &cut->tables[i];
        if (table != NULL && found->walk.table == table && table->bucket_count > 0) {
            write_bucket_early(cut, found, table_bucket_index(table, hash));
            break;
        }
    }
    LIST_FOR_EACH(link, &cut->values) {
        struct cut_value *value = LIST_ENTRY(link, struct cut_value, link);
        value->is_changed |= value->hash == hash;
    }
}

void cut_unshare_string(struct cut *cut, struct block *block) {
    LIST_FOR_EACH(link, &cut->values) {
        struct cut_value *value = LIST_ENTRY(link, struct cut_value, link);
        struct block *copy = NULL;
        if (is_string(value) && entry_block(value->entry) == block &&
            block->length >= PAGING_BUFFER_BYTES_MIN &&
            paging_try_reserve_block(&copy, block->length)) {
            if (file_heap_find(copy) == NULL) {
                block_release(copy); /* The writer makes the copy, and accounts for it. */
                return;
            }
            ASSERT(!value->is_owned);
            memcpy(copy->bytes + value->position, block->bytes + value->position,
                   block->length - value->position);
            copy->length = block->length;
            entry_set_fixed(value->entry, (uint64_t)(uintptr_t)copy);
            block_release(block);
        }
    }
}

static struct cut_value *value_of(const struct cut *cut, const struct table *fields) {
    LIST_FOR_EACH(link, &cut->values) {
        struct cut_value *value = LIST_ENTRY(link, struct cut_value, link);
        if (value->fields.table == fields) {
            return value;
        }
    }
    return NULL;
}

bool cut_is_walking(const struct cut *cut, const struct table *fields) {
    return value_of(cut, fields) != NULL;
}

void cut_table_step(struct cut *cut, const struct table *table) {
    uint32_t indexes[2];
    table_step_buckets(table, indexes);
    for (uint32_t i = cut->table_next; i < cut->tables_count; i++) {
        struct cut_table *found = &cut->tables[i];
        if (found->walk.table == table) {
            write_bucket_early(cut, found, indexes[0]);
            write_bucket_early(cut, found, indexes[1]);
            return;
        }
    }
    struct cut_value *value = value_of(cut, table);
    if (value != NULL) {
        write_fields_early(cut, value, indexes[0]);
        write_fields_early(cut, value, indexes[1]);
    }
}

void cut_fields_change(struct cut *cut, const struct table *fields, uint64_t hash) {
    struct cut_value *value = value_of(cut, fields);
    if (value != NULL && fields->bucket_count > 0) {
        write_fields_early(cut, value, table_bucket_index(fields, hash));
    }
}

/* What the cut has a reference to is nobody else's any more. */
static void reference_is_last(const struct cut *cut, const struct entry *entry) {
    uint64_t hash = store_hash(cut->plan.store, entry_key(entry));
    LIST_FOR_EACH(link, &cut->values) {
        struct cut_value *value = LIST_ENTRY(link, struct cut_value, link);
        if (value->is_owned && value->hash == hash &&
            entry_kind(value->entry) == entry_kind(entry)) {
            value->owned_bytes = value_memory_bytes(cut->plan.store, value->entry, SAMPLE_BUCKETS);
        }
    }
}

bool cut_take_large(struct cut *cut, const struct entry *entry) {
    const struct table *table = type_of(entry)->table(entry);
    struct cut_value *value = table == NULL ? NULL : value_of(cut, table);
    if (value == NULL) {
        reference_is_last(cut, entry);
        return false;
    }
    value->is_owned = true;
    value->owned_bytes = value_memory_bytes(cut->plan.store, value->entry, SAMPLE_BUCKETS);
    if (value_type_of(value->entry) != value_type_of(entry)) {
        type_of(entry)->leave_table(entry);
        return false;
    }
    return true;
}

void cut_copy(struct cut *cut, size_t bytes) {
    cut->copied_bytes += list_is_empty(&cut->values) ? 0 : bytes;
}

/* A database was dropped, or a slot of it: any value may have been there. */
static void values_change(struct cut *cut) {
    LIST_FOR_EACH(link, &cut->values) {
        LIST_ENTRY(link, struct cut_value, link)->is_changed = true;
    }
}

static void table_take(struct cut *cut, struct cut_table *table, struct table *content) {
    table->owned = *content;
    *content = TABLE_EMPTY;
    table->owned_bytes = entries_weigh(cut->plan.store, &table->owned);
    table->walk.table = &table->owned;
    table->home = NULL;
}

uint64_t cut_take_database(struct cut *cut, const struct database *database) {
    uint64_t taken = 0;
    for (uint32_t i = cut->table_next; i < cut->tables_count; i++) {
        struct cut_table *table = &cut->tables[i];
        if (table->home == database) {
            taken += table->walk.table->element_count;
            table_take(cut, table, table->walk.table);
        }
    }
    values_change(cut);
    return taken;
}

void cut_take_table(struct cut *cut, const struct table *place, struct table *content) {
    for (uint32_t i = cut->table_next; i < cut->tables_count; i++) {
        struct cut_table *table = &cut->tables[i];
        if (table->walk.table == place) {
            table_take(cut, table, content);
        }
    }
    values_change(cut);
}

void cut_swap_tables(struct cut *cut, const struct cut_place *one, const struct cut_place *other) {
    for (uint32_t i = cut->table_next; i < cut->tables_count; i++) {
        struct cut_table *table = &cut->tables[i];
        const struct cut_place *target = table->walk.table == one->table     ? other
                                         : table->walk.table == other->table ? one
                                                                             : NULL;
        if (target != NULL) {
            table->walk.table = target->table;
            table->home = target->database;
        }
    }
}

void cut_find_moved_table(struct cut *cut, const struct database *database) {
    struct table *moved = database_table(database, cut->slot - cut->plan.store->slot_first);
    for (uint32_t i = cut->table_next; i < cut->tables_count; i++) {
        struct cut_table *table = &cut->tables[i];
        if (table->home == database && moved != NULL) {
            table->walk.table = moved;
        } else if (table->home == database) {
            table_take(cut, table, &TABLE_EMPTY); /* Each key was serialised before its removal. */
        }
    }
}
