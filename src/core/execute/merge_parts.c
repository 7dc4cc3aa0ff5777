#include "core/execute/merge_parts.h"

#include "base/memory.h"
#include "core/commands/replay.h"
#include "core/store/hash/expiring_value.h"
#include "core/store/value.h"

#include <string.h>

/* Bits of a hash that parts are split by: then what does not fit is taken as it is. */
#define HASH_BITS 60
/* Loading checks for cancellation and for a full disk after this many bytes of items. */
#define CHECK_BYTES ((uint64_t)1024 * 1024)
/* The initial capacity for one element. Most snapshots need none, and the buffer can grow. */
#define ELEMENT_ROOM_BYTES ((size_t)4096)

/* The splits that a part comes from. */
struct splits {
    bool by_names;
    bool is_last;  /* there can be no more: its store has no limit */
    unsigned bits; /* of the hashes, which have decided so far, and ... */
    uint64_t end;  /* ... with which those of this part end */
};

/* A key whose elements come from several parts. */
struct merge_collection {
    struct rdb_elements elements;
    uint32_t database;
};

static uint64_t hash_of_name(struct span name) {
    return hash_bytes(name, 0);
}

static bool is_own(const struct splits *splits, struct span name) {
    uint64_t mask = (UINT64_C(1) << splits->bits) - 1;
    return (hash_of_name(name) & mask) == splits->end;
}

static bool has_names(const struct entry *entry) {
    enum value_type type = value_type_of(entry);
    return type != VALUE_STRING && value_types[type]->has_names;
}

/* ---- items ---- */

static void put_item(struct merge_parts *parts, struct merge_part *part,
                     const struct merge_item *item, struct span bytes) {
    struct merge_item head = *item;
    head.length = bytes.length;
    scratch_write(&parts->scratch, &part->items, span_of((const char *)&head, sizeof(head)));
    scratch_write(&parts->scratch, &part->items, bytes);
    part->has_elements |= item->kind == MERGE_ELEMENTS_RECORD || item->kind == MERGE_ELEMENT_EFFECT;
}

static void put_by_hash(struct merge_parts *parts, struct merge_part *part, uint64_t hash,
                        const struct merge_item *item, struct span bytes) {
    part->has_hashes |= part->has_hash && part->hash != hash;
    part->has_hash = true;
    part->hash = hash;
    put_item(parts, part, item, bytes);
}

void merge_parts_add(struct merge_parts *parts, const struct merge_item *item, struct span bytes) {
    if (item->kind == MERGE_NODE_EFFECT) {
        put_item(parts, &parts->all, item, bytes);
    } else {
        put_by_hash(parts, &parts->all, item->token, item, bytes);
    }
}

/* The next one, whose bytes are in parts->bytes. */
static bool next_item(struct merge_parts *parts, struct scratch_reader *reader,
                      struct merge_item *item) {
    if (scratch_is_at_end(reader) || !scratch_read(&parts->scratch, reader, item, sizeof(*item))) {
        return false;
    }
    rdb_output_count_item(parts->output);
    buffer_clear(&parts->bytes);
    char *place = buffer_reserve(&parts->bytes, (size_t)item->length);
    buffer_commit(&parts->bytes, (size_t)item->length);
    return scratch_read(&parts->scratch, reader, place, (size_t)item->length);
}

/* ---- from a part into a store ---- */

enum load_status { LOAD_DONE, LOAD_TOO_LARGE, LOAD_FAILED };

struct load {
    struct merge_parts *parts;
    const struct splits *splits;
    struct store *store;
};

/* The key that an item is about, in the part's store. */
static struct place place_in(struct store *store, struct span key, uint32_t database,
                             uint16_t slot) {
    struct place place = {.store = store,
                          .key = key,
                          .hash = store_hash(store, key),
                          .database = database,
                          .slot = slot};
    place_find(&place);
    return place;
}

struct own_elements {
    const struct splits *splits;
    struct image_chunk *chunk;
    bool has_any;
};

static void keep_element(struct span name, struct span value, void *context) {
    struct own_elements *own = context;
    if (is_own(own->splits, name)) {
        image_write_element(own->chunk, name, value);
        own->has_any = true;
    }
}

/* An item has brought a collection as a whole: the elements of other parts go. They would stay when
 * these parts let go of them, and the key with them. */
static void keep_own(const struct load *load, struct place *place) {
    const struct entry *entry = place_entry(place);
    if (entry == NULL || !has_names(entry)) {
        return;
    }
    struct image_chunk *chunk = load->parts->element;
    struct own_elements own = {.splits = load->splits, .chunk = chunk};
    struct image_key key = image_key_of(entry, place->store);
    buffer_clear(&chunk->bytes);
    image_write_elements(chunk, &key, false);
    value_each(entry, keep_element, &own);
    image_write_elements_end(chunk);
    place_remove(place);
    if (own.has_any) {
        struct image_reader images = {.rest = buffer_span(&chunk->bytes),
                                      .database = place->database,
                                      .slot = place->slot,
                                      .has_slot = true};
        struct image_record record;
        enum image_status status = image_read(&images, &record);
        ASSERT(status == IMAGE_DONE);
        status = image_load(load->store, &record);
        ASSERT(status == IMAGE_DONE);
    }
}

static bool load_record(const struct load *load, const struct merge_item *item) {
    struct image_reader images = {.rest = buffer_span(&load->parts->bytes),
                                  .database = item->database,
                                  .slot = item->slot,
                                  .has_slot = true};
    struct image_record record;
    enum image_status status = image_read(&images, &record);
    struct place place = {.cell = NULL};
    if (status == IMAGE_DONE && load->splits->by_names) {
        place = place_in(load->store, record.key.key, record.database, record.slot);
        /* The record that began the key may have gone to other parts. */
        record.is_more = record.kind == IMAGE_ELEMENTS && place.cell != NULL;
    }
    if (status == IMAGE_DONE) {
        status = image_load(load->store, &record);
    }
    if (status == IMAGE_DONE && load->splits->by_names && record.kind == IMAGE_PACK) {
        keep_own(load, &place);
    }
    if (status == IMAGE_NO_MEMORY) {
        buffer_append_string(load->parts->report, "not enough memory for a value");
    } else if (status != IMAGE_DONE) {
        buffer_format(load->parts->report, "snapshot file \"%s\", slot %u: invalid record",
                      load->parts->reader->name, item->slot);
    }
    return status == IMAGE_DONE;
}

static uint64_t image_position(const void *context, uint16_t slot) {
    return ((const struct tail_positions *)context)->of_slot[slot];
}

static bool load_effect(const struct load *load, const struct merge_item *item) {
    struct span bytes = buffer_span(&load->parts->bytes);
    const struct tail_positions *positions = load->parts->positions;
    struct replay replay = {.store = load->store,
                            .image_position = image_position,
                            .context = positions,
                            .images_end = positions->end};
    return replay_frame(&replay, item->position, bytes, load->parts->report);
}

/* Applies the part's items to the store, until they end, fail or exceed the store's limit. */
static enum load_status load_part(const struct load *load, const struct merge_part *part) {
    struct merge_parts *parts = load->parts;
    struct scratch_reader reader = {.run = &part->items, .block = BUFFER_EMPTY};
    struct merge_item item;
    enum load_status status = LOAD_DONE;
    uint64_t checked = 0;
    while (status == LOAD_DONE && next_item(parts, &reader, &item)) {
        bool is_record = item.kind == MERGE_RECORD || item.kind == MERGE_ELEMENTS_RECORD;
        bool is_loaded = is_record ? load_record(load, &item) : load_effect(load, &item);
        store_bury_step(load->store, SIZE_MAX);
        if (is_loaded && reader.done - checked >= CHECK_BYTES) {
            checked = reader.done;
            is_loaded = rdb_output_goes_on(parts->output);
        }
        if (!is_loaded) {
            status = LOAD_FAILED;
        } else if (!load->splits->is_last &&
                   load->store->heap.used_bytes > parts->store_bytes_max) {
            status = LOAD_TOO_LARGE;
        }
    }
    scratch_reader_free(&reader);
    return parts->scratch.error == 0 ? status : LOAD_FAILED;
}

/* ---- from a store into the file ---- */

struct write {
    struct merge_parts *parts;
    const struct splits *splits;
    const struct store *store;
    uint32_t database;
    bool is_refused;
};

/* The one that other parts have begun, or a new one. */
static struct rdb_elements *find_collection(struct merge_parts *parts, uint32_t database,
                                            const struct image_key *key) {
    for (size_t i = 0; i < parts->collections_count; i++) {
        struct merge_collection *collection = &parts->collections[i];
        if (collection->database == database &&
            span_equal(collection->elements.key.key, key->key)) {
            return &collection->elements;
        }
    }
    parts->collections = memory_realloc(parts->collections, (parts->collections_count + 1) *
                                                                sizeof(struct merge_collection));
    struct merge_collection *collection = &parts->collections[parts->collections_count++];
    collection->database = database;
    rdb_elements_open(&collection->elements, &parts->scratch.disk, parts->scratch.name,
                      parts->output->writer);
    rdb_elements_begin(&collection->elements, key);
    return &collection->elements;
}

static void write_element(struct span name, struct span value, void *context) {
    rdb_elements_add(context, name, value);
}

static bool is_expiring_elsewhere(const struct merge_parts *parts, uint32_t database) {
    const uint32_t *databases = (const uint32_t *)(const void *)parts->expiring.bytes;
    for (size_t i = 0; i < parts->expiring.length / sizeof(*databases); i++) {
        if (databases[i] == database) {
            return true;
        }
    }
    return false;
}

static void look_at(struct merge_parts *parts, uint32_t database, const struct entry *entry) {
    if (entry_is_expiring_hash(entry) && !is_expiring_elsewhere(parts, database)) {
        buffer_append(&parts->expiring, &database, sizeof(database));
    }
}

/* A plain hash in one part, of which another part has fields that expire. */
struct stamping {
    struct rdb_elements *elements;
    struct buffer stamped;
};

static void write_stamped(struct span name, struct span value, void *context) {
    struct stamping *stamping = context;
    buffer_clear(&stamping->stamped);
    stamp_append(&stamping->stamped,
                 &(struct timed_value){.value = value, .expiry_ms = ENTRY_NO_EXPIRY});
    rdb_elements_add(stamping->elements, name, buffer_span(&stamping->stamped));
}

static void write_elements(const struct write *write, const struct entry *entry) {
    struct image_key key = image_key_of(entry, write->store);
    bool is_plain = key.type == VALUE_HASH && is_expiring_elsewhere(write->parts, write->database);
    key.type = is_plain ? VALUE_EXPIRING_HASH : key.type;
    struct rdb_elements *elements = find_collection(write->parts, write->database, &key);
    /* A part whose own elements had all gone at some time does not know of an expiry before
     * that. */
    if (key.expiry_ms != ENTRY_NO_EXPIRY) {
        elements->key.expiry_ms = key.expiry_ms;
    }
    if (is_plain) {
        struct stamping stamping = {.elements = elements, .stamped = BUFFER_EMPTY};
        value_each(entry, write_stamped, &stamping);
        buffer_free(&stamping.stamped);
    } else {
        value_each(entry, write_element, elements);
    }
}

static void write_entry(void *element, void *context) {
    struct write *write = context;
    const struct entry *entry = element;
    struct rdb_output *output = write->parts->output;
    if (write->is_refused) {
        return;
    }
    if (write->parts->is_looking) {
        look_at(write->parts, write->database, entry);
        return;
    }
    if (write->splits->by_names && has_names(entry)) {
        write_elements(write, entry);
    } else if (write->splits->end == 0 || !write->splits->by_names) {
        write->is_refused = !rdb_output_key(output, write->database);
        if (!write->is_refused) {
            rdb_writer_entry(output->writer, write->store, entry);
        }
    }
}

static bool write_store(struct merge_parts *parts, const struct splits *splits,
                        const struct store *store) {
    struct write write = {.parts = parts, .splits = splits, .store = store};
    for (uint32_t i = 0; i < store->database_count; i++) {
        write.database = i;
        for (uint32_t slot = store_next_slot(store, i, 0); slot < SLOTS && !write.is_refused;
             slot = store_next_slot(store, i, slot + 1)) {
            const struct table *table = store_table(store, i, (uint16_t)slot);
            for (uint32_t bucket = 0; bucket < table->bucket_count; bucket++) {
                table_visit_bucket(table, bucket, write_entry, &write);
            }
        }
    }
    return !write.is_refused;
}

/* What parts have put together, if it has elements. */
static bool write_collections(struct merge_parts *parts, bool is_wanted) {
    for (size_t i = 0; i < parts->collections_count; i++) {
        struct merge_collection *collection = &parts->collections[i];
        if (is_wanted && collection->elements.count > 0) {
            is_wanted =
                rdb_output_elements(parts->output, collection->database, &collection->elements);
        }
        rdb_elements_close(&collection->elements);
    }
    parts->collections_count = 0;
    return is_wanted;
}

/* ---- splits ---- */

static void put_into_all(struct merge_parts *parts, struct merge_part *into,
                         const struct merge_item *item, struct span bytes) {
    for (unsigned i = 0; i < MERGE_SPLIT; i++) {
        put_item(parts, &into[i], item, bytes);
    }
}

static struct merge_part *part_of(const struct splits *splits, struct merge_part *into,
                                  uint64_t hash) {
    return &into[hash >> splits->bits & (MERGE_SPLIT - 1)];
}

/* Where the elements of a collection go: to the parts of their names, as records of their own. */
struct scattering {
    struct merge_parts *parts;
    const struct splits *splits;
    struct merge_part *into;
    const struct merge_item *item;
    const struct image_key *key;
};

static void scatter_element(struct span name, struct span value, void *context) {
    const struct scattering *scattering = context;
    struct image_chunk *chunk = scattering->parts->element;
    uint64_t hash = hash_of_name(name);
    buffer_clear(&chunk->bytes);
    image_write_elements(chunk, scattering->key, false);
    image_write_element(chunk, name, value);
    image_write_elements_end(chunk);
    put_by_hash(scattering->parts, part_of(scattering->splits, scattering->into, hash), hash,
                scattering->item, buffer_span(&chunk->bytes));
}

/* Each element of an image goes to its part. */
static void split_record(struct merge_parts *parts, const struct splits *splits,
                         struct merge_part *into, const struct merge_item *item) {
    struct image_reader images = {.rest = buffer_span(&parts->bytes),
                                  .database = item->database,
                                  .slot = item->slot,
                                  .has_slot = true};
    struct image_record record;
    struct span name;
    struct span value;
    enum image_status status = image_read(&images, &record);
    ASSERT(status == IMAGE_DONE);
    struct scattering scattering = {parts, splits, into, item, &record.key};
    while (image_next_element(&record.value, &name, &value)) {
        scatter_element(name, value, &scattering);
    }
}

static struct store *new_store(const struct merge_parts *parts) {
    const struct conversion_plan *plan = parts->output->plan;
    struct store *store = store_new(&(struct store_plan){
        .options = plan->options,
        .secret = parts->seeds[0],
        .seed = parts->seeds[1],
        .slot_count = SLOTS,
        .database_count = parts->reader->header.databases,
    });
    store_tick(store, plan->now_ms);
    return store;
}

/* An effect that brings a collection as a whole is the end of what the key had, and then elements.
 * False: it is another effect. */
static bool split_restore(struct merge_parts *parts, const struct splits *splits,
                          struct merge_part *into, const struct merge_item *item) {
    struct span rest = buffer_span(&parts->bytes);
    struct effect_record record;
    enum effect_read_status status = effect_read(&rest, &record);
    ASSERT(status == EFFECT_READ_DONE);
    if (record.effect.kind != EFFECT_VALUE_RESTORE) {
        return false;
    }
    struct store *store = new_store(parts);
    struct place place = place_in(store, record.key, record.database, record.slot);
    bool is_split = effect_replay_to_store(store, &record) == EFFECT_REPLAY_DONE &&
                    has_names(place_entry(&place));
    if (is_split) {
        struct buffer end = BUFFER_EMPTY;
        struct effect_record removal = record;
        removal.effect = (struct effect){.kind = EFFECT_KEY_DELETE, .expiry_ms = ENTRY_NO_EXPIRY};
        effect_write(&end, &removal);
        put_into_all(parts, into, item, buffer_span(&end));
        buffer_free(&end);
        struct merge_item element = *item;
        element.kind = MERGE_ELEMENTS_RECORD;
        element.database = record.database;
        element.slot = record.slot;
        struct image_key key = image_key_of(place_entry(&place), place.store);
        struct scattering scattering = {parts, splits, into, &element, &key};
        value_each(place_entry(&place), scatter_element, &scattering);
    }
    store_free(store);
    return is_split;
}

bool merge_parts_is_expiring(const struct effect *effect) {
    return effect->kind == EFFECT_FIELD_PUT || effect->kind == EFFECT_FIELD_EXPIRE_AT ||
           (effect->kind == EFFECT_VALUE_RESTORE &&
            value_payload_version(effect->value) == RDB_VERSION_7_4);
}

static void split_item(struct merge_parts *parts, const struct splits *splits,
                       struct merge_part *into, const struct merge_item *item) {
    struct span bytes = buffer_span(&parts->bytes);
    if (item->kind == MERGE_NODE_EFFECT) {
        put_into_all(parts, into, item, bytes);
    } else if (!splits->by_names) {
        put_by_hash(parts, part_of(splits, into, item->token), item->token, item, bytes);
    } else if (item->kind == MERGE_ELEMENTS_RECORD) {
        split_record(parts, splits, into, item);
    } else if (item->kind == MERGE_ELEMENT_EFFECT) {
        struct span rest = bytes;
        struct effect_record record;
        enum effect_read_status status = effect_read(&rest, &record);
        ASSERT(status == EFFECT_READ_DONE);
        uint64_t hash = hash_of_name(record.effect.field);
        put_by_hash(parts, part_of(splits, into, hash), hash, item, bytes);
    } else if (item->kind != MERGE_EFFECT || !split_restore(parts, splits, into, item)) {
        put_into_all(parts, into, item, bytes);
    }
}

static bool write_part(struct merge_parts *parts, const struct merge_part *part,
                       struct splits splits);

/* Splits it, and writes each part. */
static bool write_split(struct merge_parts *parts, const struct merge_part *part,
                        const struct splits *splits) {
    struct merge_part into[MERGE_SPLIT] = {0};
    struct scratch_reader reader = {.run = &part->items, .block = BUFFER_EMPTY};
    struct merge_item item;
    while (next_item(parts, &reader, &item)) {
        split_item(parts, splits, into, &item);
    }
    scratch_reader_free(&reader);
    bool is_done = parts->scratch.error == 0;
    for (unsigned i = 0; i < MERGE_SPLIT; i++) {
        const struct splits next = {.by_names = splits->by_names,
                                    .bits = splits->bits + MERGE_SPLIT_BITS,
                                    .end = splits->end | (uint64_t)i << splits->bits};
        is_done = is_done && write_part(parts, &into[i], next);
        scratch_run_free(&into[i].items);
    }
    return is_done;
}

/* One that did not fit into a store. */
static bool write_large_part(struct merge_parts *parts, const struct merge_part *part,
                             const struct splits *splits) {
    if (part->has_hashes && splits->bits < HASH_BITS) {
        return write_split(parts, part, splits);
    }
    if (!splits->by_names && part->has_elements) {
        buffer_clear(&parts->expiring);
        if (parts->may_expire) {
            parts->is_looking = true;
            bool is_seen = write_split(parts, part, &(struct splits){.by_names = true});
            parts->is_looking = false;
            if (!is_seen) {
                return false;
            }
        }
        return write_collections(parts,
                                 write_split(parts, part, &(struct splits){.by_names = true}));
    }
    return write_part(parts, part,
                      (struct splits){.by_names = splits->by_names,
                                      .is_last = true,
                                      .bits = splits->bits,
                                      .end = splits->end});
}

static bool write_part(struct merge_parts *parts, const struct merge_part *part,
                       struct splits splits) {
    if (part->items.length == 0 || !rdb_output_goes_on(parts->output)) {
        return part->items.length == 0;
    }
    struct store *store = new_store(parts);
    enum load_status status =
        load_part(&(struct load){.parts = parts, .splits = &splits, .store = store}, part);
    bool is_done = status == LOAD_DONE && write_store(parts, &splits, store);
    store_free(store);
    return status == LOAD_TOO_LARGE ? write_large_part(parts, part, &splits) : is_done;
}

/* ---- lifecycle ---- */

void merge_parts_open(struct merge_parts *parts) {
    const struct conversion_plan *plan = parts->output->plan;
    char name[DISK_NAME_BYTES_MAX];
    conversion_scratch_name(plan, name);
    parts->store_bytes_max =
        plan->merge_bytes_max != 0 ? plan->merge_bytes_max : MERGE_STORE_BYTES_MAX;
    scratch_open(&parts->scratch, plan->target, name);
    parts->element = image_chunk_new_sized(ELEMENT_ROOM_BYTES);
    random_seed_bytes(parts->seeds, sizeof(parts->seeds));
}

void merge_parts_close(struct merge_parts *parts) {
    scratch_run_free(&parts->all.items);
    scratch_close(&parts->scratch);
    buffer_free(&parts->bytes);
    buffer_free(&parts->expiring);
    image_chunk_free(parts->element);
    memory_free(parts->collections);
}

bool merge_parts_write(struct merge_parts *parts) {
    bool is_done = write_part(parts, &parts->all, (struct splits){0});
    if (parts->scratch.error != 0) {
        parts->output->error = parts->scratch.error;
    }
    return is_done && parts->output->error == 0;
}
