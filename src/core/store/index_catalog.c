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

bool catalog_read(struct span *serialized, struct catalog_item *item) {
    struct span rest = *serialized;
    uint64_t database;
    if (!varint_read(&rest, &database) || database >= STORE_DATABASES_MAX ||
        !varint_read_span(&rest, &item->name) || !varint_read_span(&rest, &item->source)) {
        return false;
    }
    item->database = (uint32_t)database;
    *serialized = rest;
    return true;
}

bool catalog_is_valid(struct span serialized) {
    struct catalog_item previous = {.name = span_of("", 0)};
    for (struct catalog_item item; catalog_read(&serialized, &item); previous = item) {
        if (item.name.length == 0 || item.source.length == 0 ||
            catalog_item_compare(&previous, &item) >= 0) {
            return false;
        }
    }
    return serialized.length == 0;
}

uint64_t catalog_digest_of(struct span serialized) {
    uint64_t digest = 0;
    for (struct catalog_item item; catalog_read(&serialized, &item);) {
        digest += item_digest(&item);
    }
    return digest;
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
    atomic_fetch_add(&catalog->digest, item_digest(item));
}

static void remove_at(struct index_catalog *catalog, uint32_t index) {
    struct catalog_entry *entry = catalog->entries[index];
    catalog->count--;
    memmove(&catalog->entries[index], &catalog->entries[index + 1],
            (catalog->count - index) * sizeof(struct catalog_entry *));
    catalog->bytes -= entry->item.name.length + entry->item.source.length;
    atomic_fetch_sub(&catalog->digest, item_digest(&entry->item));
    if (entry->parsed != NULL) {
        entry->release(entry->parsed);
    }
    memory_free(entry);
}

static void remove_all(struct index_catalog *catalog) {
    while (catalog->count > 0) {
        remove_at(catalog, catalog->count - 1);
    }
    ASSERT(catalog->bytes == 0 && atomic_load(&catalog->digest) == 0);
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

uint64_t index_catalog_write(struct index_catalog *catalog, struct buffer *serialized) {
    mutex_lock(&catalog->mutex);
    const uint64_t digest = atomic_load(&catalog->digest);
    for (uint32_t i = 0; i < catalog->count; i++) {
        const struct catalog_item *item = &catalog->entries[i]->item;
        varint_append(serialized, item->database);
        varint_append(serialized, item->name.length);
        buffer_append_span(serialized, item->name);
        varint_append(serialized, item->source.length);
        buffer_append_span(serialized, item->source);
    }
    mutex_unlock(&catalog->mutex);
    return digest;
}

void index_catalog_change(struct index_catalog *catalog, const struct catalog_item *item) {
    mutex_lock(&catalog->mutex);
    const uint32_t index = index_of(catalog, item);
    if (is_at(catalog, index, item)) {
        remove_at(catalog, index);
    }
    if (item->name.length > 0 && item->source.length > 0) {
        insert_at(catalog, index, item);
    }
    atomic_fetch_add(&catalog->version, 1);
    mutex_unlock(&catalog->mutex);
}

void index_catalog_load(struct index_catalog *catalog, struct span serialized) {
    ASSERT(catalog_is_valid(serialized));
    mutex_lock(&catalog->mutex);
    remove_all(catalog);
    for (struct catalog_item item; catalog_read(&serialized, &item);) {
        insert_at(catalog, catalog->count, &item);
    }
    atomic_fetch_add(&catalog->version, 1);
    mutex_unlock(&catalog->mutex);
}
