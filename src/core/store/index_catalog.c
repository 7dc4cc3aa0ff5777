#include "core/store/index_catalog.h"

#include "base/compare.h"
#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "base/varint.h"

/* ---- the serialized form ---- */

int catalog_item_compare(const struct catalog_item *one, const struct catalog_item *other) {
    return one->database != other->database ? COMPARE(one->database, other->database)
                                            : span_compare(one->name, other->name);
}

/* The catalog's digest is the sum of these, so a change need not visit the other definitions. */
static uint64_t item_digest(const struct catalog_item *item) {
    return hash_bytes(item->source, hash_bytes(item->name, item->database));
}

struct catalog_reader catalog_reader_of(struct span serialized) {
    struct catalog_reader reader = {.rest = serialized};
    varint_read(&reader.rest, &reader.version);
    return reader;
}

bool catalog_read(struct catalog_reader *reader, struct catalog_item *item) {
    struct span rest = reader->rest;
    uint64_t database;
    if (!varint_read(&rest, &database) || database >= STORE_DATABASES_MAX ||
        !varint_read_span(&rest, &item->name) || !varint_read_span(&rest, &item->source)) {
        return false;
    }
    item->database = (uint32_t)database;
    reader->rest = rest;
    return true;
}

bool catalog_is_valid(struct span serialized) {
    struct catalog_reader reader = catalog_reader_of(serialized);
    struct catalog_item previous = {.name = span_of("", 0)};
    struct catalog_item item;
    if (serialized.length > 0 && reader.rest.length == serialized.length) {
        return false;
    }
    while (catalog_read(&reader, &item)) {
        if (item.name.length == 0 || item.source.length == 0 ||
            catalog_item_compare(&previous, &item) >= 0) {
            return false;
        }
        previous = item;
    }
    return reader.rest.length == 0;
}

struct catalog_stamp catalog_stamp_of(struct span serialized) {
    struct catalog_reader reader = catalog_reader_of(serialized);
    struct catalog_stamp stamp = {.version = reader.version};
    for (struct catalog_item item; catalog_read(&reader, &item);) {
        stamp.digest += item_digest(&item);
    }
    return stamp;
}

bool catalog_change_is_valid(struct span value) {
    uint64_t version;
    return varint_read(&value, &version);
}

struct span catalog_change_source(struct span value) {
    return catalog_reader_of(value).rest;
}

/* ---- entries ---- */

/* Returns the index of the first entry that is not before the item. */
static uint32_t index_of(const struct index_catalog *catalog, const struct catalog_item *item) {
    uint32_t low = 0;
    for (uint32_t high = catalog->count; low < high;) {
        const uint32_t middle = low + (high - low) / 2;
        if (catalog_item_compare(&catalog->entries[middle]->item, item) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static bool is_at(const struct index_catalog *catalog, uint32_t index,
                  const struct catalog_item *item) {
    return index < catalog->count &&
           catalog_item_compare(&catalog->entries[index]->item, item) == 0;
}

static void insert_at(struct index_catalog *catalog, uint32_t index,
                      const struct catalog_item *item) {
    const size_t bytes = item->name.length + item->source.length;
    struct catalog_entry *entry = memory_alloc_zeroed(sizeof(*entry) + bytes);
    memcpy(entry->bytes, item->name.bytes, item->name.length);
    memcpy(entry->bytes + item->name.length, item->source.bytes, item->source.length);
    entry->item = (struct catalog_item){
        .database = item->database,
        .name = span_of(entry->bytes, item->name.length),
        .source = span_of(entry->bytes + item->name.length, item->source.length),
    };
    const size_t cell_bytes = sizeof(struct catalog_entry *);
    catalog->entries = memory_realloc(catalog->entries, (catalog->count + 1) * cell_bytes);
    memmove(&catalog->entries[index + 1], &catalog->entries[index],
            (catalog->count - index) * cell_bytes);
    catalog->entries[index] = entry;
    catalog->count++;
    catalog->bytes += bytes;
    catalog->stamp.digest += item_digest(item);
}

static void remove_at(struct index_catalog *catalog, uint32_t index) {
    struct catalog_entry *entry = catalog->entries[index];
    catalog->count--;
    memmove(&catalog->entries[index], &catalog->entries[index + 1],
            (catalog->count - index) * sizeof(struct catalog_entry *));
    catalog->bytes -= entry->item.name.length + entry->item.source.length;
    catalog->stamp.digest -= item_digest(&entry->item);
    if (entry->parsed != NULL) {
        entry->release(entry->parsed);
    }
    memory_free(entry);
}

static void remove_all(struct index_catalog *catalog) {
    while (catalog->count > 0) {
        remove_at(catalog, catalog->count - 1);
    }
    ASSERT(catalog->bytes == 0 && catalog->stamp.digest == 0);
}

/* ---- the catalog ---- */

struct index_catalog *index_catalog_new(void) {
    struct index_catalog *catalog = memory_alloc_zeroed(sizeof(*catalog));
    mutex_init(&catalog->mutex, MUTEX_INDEX_CATALOG);
    return catalog;
}

void index_catalog_free(struct index_catalog *catalog) {
    remove_all(catalog);
    mutex_destroy(&catalog->mutex);
    buffer_free(&catalog->incoming);
    memory_free(catalog->entries);
    memory_free(catalog);
}

const struct catalog_item *index_catalog_find(const struct index_catalog *catalog,
                                              uint32_t database, struct span name) {
    const struct catalog_item wanted = {.database = database, .name = name};
    const uint32_t index = index_of(catalog, &wanted);
    return is_at(catalog, index, &wanted) ? &catalog->entries[index]->item : NULL;
}

struct catalog_stamp index_catalog_stamp(struct index_catalog *catalog) {
    mutex_lock(&catalog->mutex);
    const struct catalog_stamp stamp = catalog->stamp;
    mutex_unlock(&catalog->mutex);
    return stamp;
}

struct catalog_stamp index_catalog_write(struct index_catalog *catalog, struct buffer *serialized) {
    mutex_lock(&catalog->mutex);
    const struct catalog_stamp stamp = catalog->stamp;
    if (stamp.version != 0 || catalog->count != 0) {
        varint_append(serialized, stamp.version);
    }
    for (uint32_t i = 0; i < catalog->count; i++) {
        const struct catalog_item *item = &catalog->entries[i]->item;
        varint_append(serialized, item->database);
        varint_append(serialized, item->name.length);
        buffer_append_span(serialized, item->name);
        varint_append(serialized, item->source.length);
        buffer_append_span(serialized, item->source);
    }
    mutex_unlock(&catalog->mutex);
    return stamp;
}

void index_catalog_change(struct index_catalog *catalog, uint32_t database, struct span name,
                          struct span value) {
    ASSERT(catalog_change_is_valid(value));
    const struct catalog_reader change = catalog_reader_of(value);
    const struct catalog_item item = {.database = database, .name = name, .source = change.rest};
    mutex_lock(&catalog->mutex);
    const uint32_t index = index_of(catalog, &item);
    if (is_at(catalog, index, &item)) {
        remove_at(catalog, index);
    }
    if (name.length > 0 && item.source.length > 0) {
        insert_at(catalog, index, &item);
    }
    catalog->stamp.version = change.version;
    atomic_fetch_add(&catalog->changes, 1);
    mutex_unlock(&catalog->mutex);
}

void index_catalog_load(struct index_catalog *catalog, struct span serialized) {
    ASSERT(catalog_is_valid(serialized));
    struct catalog_reader reader = catalog_reader_of(serialized);
    mutex_lock(&catalog->mutex);
    remove_all(catalog);
    for (struct catalog_item item; catalog_read(&reader, &item);) {
        insert_at(catalog, catalog->count, &item);
    }
    catalog->stamp.version = reader.version;
    atomic_fetch_add(&catalog->changes, 1);
    mutex_unlock(&catalog->mutex);
}
