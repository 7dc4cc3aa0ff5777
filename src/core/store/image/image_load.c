#include "core/store/access.h"
#include "core/store/adaptive/rebase.h"
#include "core/store/cold/cold_arrivals.h"
#include "core/store/compression/compression_sweep.h"
#include "core/store/hash/shaped_hash.h"
#include "core/store/image/image.h"
#include "core/store/slot_memory.h"
#include "core/store/store_indexes.h"
#include "core/store/stream/stream_value.h"
#include "core/store/usage/large_values.h"
#include "core/store/value.h"

struct load {
    struct store *store;
    const struct image_record *record;
    uint64_t hash;
    struct table_cell *cell;
};

/* Returns the plan for the record's entry, without a value. */
static struct entry_plan plan_of(const struct load *load, enum entry_kind kind) {
    const struct image_key *key = &load->record->key;
    return (struct entry_plan){
        .kind = kind,
        .is_raw = key->is_raw,
        .expiry_ms = key->expiry_ms,
        .access = key->has_access ? rebase_import(load->store, key->access)
                                  : store_access_new(load->store),
        .key = key->key,
    };
}

static void add(struct load *load, const struct entry_plan *plan) {
    const struct image_record *record = load->record;
    if (plan->kind == ENTRY_BLOCK) {
        struct block *block = (struct block *)(uintptr_t)plan->fixed; // NOLINT
        heap_account(&load->store->heap, block_occupied_bytes(block));
    }
    load->cell = store_add(load->store, record->database, record->slot, load->hash,
                           entry_new(&load->store->heap, plan));
}

static enum image_status load_string(struct load *load) {
    struct span value = load->record->value;
    struct entry_plan plan = plan_of(load, ENTRY_BYTES);
    if (value.length >= BLOCK_BYTES_MIN || load->record->kind == IMAGE_STRING_PART) {
        struct block *block = block_try_new(value.length);
        if (block == NULL) {
            return IMAGE_NO_MEMORY;
        }
        memcpy(block->bytes, value.bytes, value.length);
        block->length = value.length;
        plan.kind = ENTRY_BLOCK;
        plan.fixed = (uint64_t)(uintptr_t)block;
    } else {
        plan.value = value;
    }
    add(load, &plan);
    return IMAGE_DONE;
}

/* Room for the next part. The block grows fourfold as parts come, never by the announced length
 * alone; what it has in the end is just the room for the whole. */
static struct block *grow_string(const struct load *load, struct entry *entry) {
    const struct image_record *record = load->record;
    struct block *block = entry_block(entry);
    size_t length = block->length + record->value.length;
    if (length > block->capacity) {
        size_t before = block_occupied_bytes(block);
        uint64_t capacity = 4 * (uint64_t)length;
        if (!block_try_reserve(&block, capacity < record->total ? (size_t)capacity
                                                                : (size_t)record->total)) {
            return NULL;
        }
        heap_unaccount(&load->store->heap, before);
        heap_account(&load->store->heap, block_occupied_bytes(block));
        entry_set_fixed(entry, (uint64_t)(uintptr_t)block);
    }
    return block;
}

static enum image_status load_string_part(struct load *load) {
    const struct image_record *record = load->record;
    if (record->offset == 0) {
        return record->total < BLOCK_BYTES_MIN ? IMAGE_DAMAGED : load_string(load);
    }
    struct entry *entry = table_cell_element(*load->cell);
    if (entry_kind(entry) != ENTRY_BLOCK || entry_block(entry)->length != record->offset) {
        return IMAGE_DAMAGED;
    }
    struct block *block = grow_string(load, entry);
    if (block == NULL) {
        return IMAGE_NO_MEMORY;
    }
    memcpy(block->bytes + record->offset, record->value.bytes, record->value.length);
    block->length += record->value.length;
    return IMAGE_DONE;
}

/* The elements fit into a pack by the limits of now. Who puts more of them into one looks through
 * all that are there each time, until it is converted. */
static bool are_few(const struct store_options *options, const struct type *type,
                    struct span elements) {
    struct pack_size size = {0};
    struct span name;
    struct span value;
    while (type->fits_pack(options, &size)) {
        if (!image_next_element(&elements, &name, &value)) {
            return true;
        }
        size.count++;
        size_t longer = name.length > value.length ? name.length : value.length;
        size.longest_bytes = longer > size.longest_bytes ? longer : size.longest_bytes;
        size.bytes += name.length + value.length;
    }
    return false;
}

/* Gives a new collection the record's access data and expiration time. */
static void set_key_data(struct load *load) {
    const struct image_record *record = load->record;
    struct entry *entry = table_cell_element(*load->cell);
    if (record->key.has_access) {
        entry_set_access(entry, rebase_import(load->store, record->key.access));
    }
    if (record->key.expiry_ms != ENTRY_NO_EXPIRY) {
        entry = entry_with_expiry(&load->store->heap, entry, record->key.expiry_ms);
        table_cell_move(load->cell, entry);
        store_expiry_changed(load->store, record->database, record->slot, ENTRY_NO_EXPIRY,
                             record->key.expiry_ms);
    }
}

/* Adds a record's elements to a new or continued collection, and schedules their expiry. */
static enum image_status load_elements(struct load *load) {
    const struct image_record *record = load->record;
    const struct type *type = value_types[record->key.type];
    if (record->is_more && value_type_of(table_cell_element(*load->cell)) != record->key.type) {
        return IMAGE_DAMAGED;
    }
    if (!record->is_more) {
        struct place place = {.store = load->store,
                              .key = record->key.key,
                              .hash = load->hash,
                              .database = record->database,
                              .slot = record->slot};
        value_begin(&place, record->key.type);
        load->cell = place.cell;
    }
    if (record->is_more || !are_few(load->store->options, type, record->value)) {
        type->unpack(load->store, load->cell);
    }
    struct span elements = record->value;
    struct span name;
    struct span value;
    while (image_next_element(&elements, &name, &value)) {
        type->add(load->store, load->cell, name, value);
    }
    if (!record->is_more) {
        set_key_data(load);
        shaped_hash_enter(load->store, load->cell);
    }
    if (type->earliest != NULL) {
        store_elements_expire(load->store, record->database, record->slot,
                              type->earliest(table_cell_element(*load->cell)));
    } else if (entry_is_stream(table_cell_element(*load->cell))) {
        store_note_producers(load->store, record->database, record->slot,
                             table_cell_element(*load->cell));
    }
    return IMAGE_DONE;
}

static void load_pack(struct load *load) {
    const struct type *type = value_types[load->record->key.type];
    struct entry_plan plan = plan_of(load, entry_kind_of_pack(load->record->key.type));
    plan.value = load->record->value;
    add(load, &plan);
    struct pack_size size = {.count = type->count(table_cell_element(*load->cell)),
                             .bytes = plan.value.length};
    if (UNLIKELY(!type->fits_pack(load->store->options, &size))) {
        type->unpack(load->store, load->cell);
    }
    shaped_hash_enter(load->store, load->cell);
}

static enum image_status load_new(struct load *load) {
    const struct image_record *record = load->record;
    struct entry_plan plan;
    switch (record->kind) {
    case IMAGE_STRING:
        return load_string(load);
    case IMAGE_INTEGER:
        plan = plan_of(load, ENTRY_INTEGER);
        plan.fixed = (uint64_t)record->integer;
        add(load, &plan);
        return IMAGE_DONE;
    case IMAGE_PACK:
        load_pack(load);
        return IMAGE_DONE;
    case IMAGE_STRING_PART:
        return load_string_part(load);
    case IMAGE_ELEMENTS:
        return load_elements(load);
    case IMAGE_SLOT:
        break;
    }
    return IMAGE_DAMAGED;
}

/* Loads a record into its database, which may be an incoming one, and notes a large value. */
static enum image_status load_record(struct store *store, const struct image_record *record) {
    store_charge(store, record->slot);
    struct load load = {
        .store = store, .record = record, .hash = store_hash(store, record->key.key)};
    load.cell = store_find(store, record->database, record->slot, load.hash, record->key.key);
    bool goes_on = record->is_more || (record->kind == IMAGE_STRING_PART && record->offset > 0);
    if (goes_on != (load.cell != NULL)) {
        return IMAGE_DAMAGED;
    }
    compression_sweep_note_arrival(store);
    if (goes_on) {
        cold_arrivals_continue(&(struct place){.store = store,
                                               .hash = load.hash,
                                               .cell = load.cell,
                                               .database = record->database,
                                               .slot = record->slot});
    }
    const size_t heap_bytes = store->heap.used_bytes;
    const enum image_status status = load_new(&load);
    if (status == IMAGE_DONE) {
        large_values_note_growth(
            &(struct place){
                .store = store, .hash = load.hash, .cell = load.cell, .slot = record->slot},
            heap_bytes);
    }
    store_indexes_after_key(&(struct place){.store = store,
                                            .key = record->key.key,
                                            .hash = load.hash,
                                            .database = record->database,
                                            .slot = record->slot});
    return status;
}

static bool has_place(const struct store *store, const struct image_record *record) {
    ASSERT(store_owns(store, record->slot));
    return record->database < store->database_count && slot_of_key(record->key.key) == record->slot;
}

enum image_status image_load(struct store *store, const struct image_record *record) {
    return has_place(store, record) ? load_record(store, record) : IMAGE_DAMAGED;
}

enum image_status image_load_incoming(struct store *store, const struct image_record *record) {
    if (!has_place(store, record)) {
        return IMAGE_DAMAGED;
    }
    struct image_record incoming = *record;
    incoming.database = store_incoming(store, record->database);
    return load_record(store, &incoming);
}

void image_load_transaction_record(void *context, uint16_t slot, struct span name,
                                   struct span value) {
    if (store_owns(context, slot)) {
        records_change(context, slot, name, &value);
    }
}

void image_load_incoming_transaction_record(void *context, uint16_t slot, struct span name,
                                            struct span value) {
    if (store_owns(context, slot)) {
        records_put_incoming(context, slot, name, value);
    }
}
