#include "core/store/hash/hash_value.h"

#include "base/relocation.h"
#include "base/structures/listpack.h"
#include "core/store/access.h"
#include "core/store/entry_pack.h"
#include "core/store/fields.h"
#include "core/store/hash/shaped_hash.h"

static_assert(HASH_SCRATCH_BYTES >= LISTPACK_NUMBER_TEXT_MAX, "a scratch holds any number");

/* ---- tables ---- */

static struct table *table_of(const struct entry *entry) {
    return (struct table *)(uintptr_t)entry_fixed(entry); // NOLINT
}

static bool fields_delete(struct store *store, struct table *table, struct span field) {
    uint64_t hash = fields_hash(store, field);
    struct table_cell *cell = fields_find(table, hash, field);
    if (cell != NULL) {
        fields_remove(store, table, hash, cell);
    }
    return cell != NULL;
}

/* ---- packs ---- */

static void pack_add(struct store *store, struct table_cell *cell, const struct field *field) {
    size_t size = listpack_bytes(entry_pack(table_cell_element(*cell)));
    size += listpack_element_bytes(field->name) + listpack_element_bytes(field->value);
    unsigned char *pack = entry_pack_resize(store, cell, size);
    listpack_insert(pack, LISTPACK_END, field->name);
    listpack_insert(pack, LISTPACK_END, field->value);
}

static bool pack_delete(struct store *store, struct table_cell *cell, struct span field) {
    const unsigned char *pack = entry_pack(table_cell_element(*cell));
    size_t position = listpack_find(pack, listpack_first(pack), field, 1);
    if (position == LISTPACK_END) {
        return false;
    }
    entry_pack_delete(store, cell, position, 2);
    return true;
}

/* Visits all fields of a small hash, with a shape or without. */
static void pack_each(const struct entry *entry, hash_visit *visit, void *context) {
    if (entry_is_shaped_hash(entry)) {
        shaped_hash_each(entry, visit, context);
        return;
    }
    const unsigned char *pack = entry_pack(entry);
    char scratches[2][HASH_SCRATCH_BYTES];
    for (size_t position = listpack_first(pack); position != LISTPACK_END;) {
        struct span field = listpack_text(pack, position, scratches[0]);
        position = listpack_next(pack, position);
        ASSERT(position != LISTPACK_END);
        struct span value = listpack_text(pack, position, scratches[1]);
        position = listpack_next(pack, position);
        visit(field, value, context);
    }
}

struct conversion {
    struct store *store;
    struct table *table;
};

static void convert_visit(struct span name, struct span value, void *context) {
    const struct conversion *conversion = context;
    fields_add(conversion->store, conversion->table, fields_hash(conversion->store, name),
               &(struct field){.name = name, .value = value});
}

/* The pack becomes a table. */
static struct table *convert(struct store *store, struct table_cell *cell) {
    struct table *table = hash_fields_new(store);
    struct conversion conversion = {.store = store, .table = table};
    pack_each(table_cell_element(*cell), convert_visit, &conversion);
    entry_pack_leave(store, cell, table);
    return table;
}

/* As redis-server decides: an update, too, converts a hash that is larger than the limit became. */
static bool pack_put(struct store *store, struct table_cell *cell, const struct field *field) {
    const struct store_options *options = store->options;
    const unsigned char *pack = entry_pack(table_cell_element(*cell));
    size_t length_max = (size_t)options->hash_max_listpack_value;
    size_t added = field->name.length + field->value.length;
    if (field->name.length > length_max || field->value.length > length_max ||
        listpack_bytes(pack) + added > ENTRY_PACK_BYTES_MAX) {
        return fields_put(store, convert(store, cell), field);
    }
    size_t position = listpack_find(pack, listpack_first(pack), field->name, 1);
    bool is_new = position == LISTPACK_END;
    size_t count = listpack_count(pack) / 2 + (is_new ? 1 : 0);
    if (count > (size_t)options->hash_max_listpack_entries) {
        return fields_put(store, convert(store, cell), field);
    }
    if (is_new) {
        pack_add(store, cell, field);
    } else {
        entry_pack_replace(store, cell, listpack_next(pack, position), field->value);
    }
    return is_new;
}

/* ---- tables that no entry holds yet ---- */

struct table *hash_fields_new(struct store *store) {
    struct table *table = heap_alloc(&store->heap, sizeof(*table));
    *table = TABLE_EMPTY;
    return table;
}

bool hash_fields_add(struct store *store, struct table *table, struct span field,
                     struct span value) {
    uint64_t hash = fields_hash(store, field);
    if (fields_find(table, hash, field) != NULL) {
        return false;
    }
    fields_add(store, table, hash, &(struct field){.name = field, .value = value});
    return true;
}

/* ---- hashes ---- */

size_t hash_value_length(const struct entry *entry) {
    if (entry_is_shaped_hash(entry)) {
        return shaped_hash_shape(entry)->count;
    }
    if (entry_kind(entry) == ENTRY_HASH_PACK) {
        return listpack_count(entry_pack(entry)) / 2;
    }
    ASSERT(entry_kind(entry) == ENTRY_HASH_TABLE);
    return table_of(entry)->element_count;
}

bool hash_value_get(const struct store *store, const struct entry *entry, struct span field,
                    char *scratch, struct span *value) {
    if (entry_is_shaped_hash(entry)) {
        return shaped_hash_get(entry, field, scratch, value);
    }
    if (entry_kind(entry) == ENTRY_HASH_PACK) {
        const unsigned char *pack = entry_pack(entry);
        size_t position = listpack_find(pack, listpack_first(pack), field, 1);
        if (position == LISTPACK_END) {
            return false;
        }
        *value = listpack_text(pack, listpack_next(pack, position), scratch);
        return true;
    }
    ASSERT(entry_kind(entry) == ENTRY_HASH_TABLE);
    const struct table_cell *cell = fields_find(table_of(entry), fields_hash(store, field), field);
    if (cell == NULL) {
        return false;
    }
    *value = field_read(table_cell_element(*cell)).value;
    return true;
}

struct table_cell *hash_value_new(struct store *store, uint32_t database, uint16_t slot,
                                  uint64_t hash, struct span key) {
    unsigned char pack[LISTPACK_EMPTY_BYTES];
    listpack_init(pack);
    struct entry_plan plan = {
        .kind = ENTRY_HASH_PACK,
        .expiry_ms = ENTRY_NO_EXPIRY,
        .access = store_access_new(store),
        .key = key,
        .value = span_of(pack, sizeof(pack)),
    };
    return store_add(store, database, slot, hash, entry_new(&store->heap, &plan));
}

bool hash_value_put(struct store *store, struct table_cell *cell, struct span field,
                    struct span value) {
    struct entry *entry = table_cell_element(*cell);
    struct field put = {.name = field, .value = value};
    if (entry_is_shaped_hash(entry)) {
        enum shaped_change change = shaped_hash_put(store, cell, &put);
        if (LIKELY(change != SHAPED_REFUSED)) {
            return change == SHAPED_FIELD_MISSING;
        }
        shaped_hash_leave(store, cell);
        entry = table_cell_element(*cell);
    }
    if (entry_kind(entry) == ENTRY_HASH_PACK) {
        return pack_put(store, cell, &put);
    }
    ASSERT(entry_kind(entry) == ENTRY_HASH_TABLE);
    return fields_put(store, table_of(entry), &put);
}

void hash_value_make_table(struct store *store, struct table_cell *cell) {
    if (entry_kind(table_cell_element(*cell)) == ENTRY_HASH_PACK) {
        shaped_hash_leave(store, cell);
        convert(store, cell);
    }
}

bool hash_value_delete(struct store *store, struct table_cell *cell, struct span field) {
    struct entry *entry = table_cell_element(*cell);
    if (entry_is_shaped_hash(entry)) {
        enum shaped_change change = shaped_hash_delete(store, cell, field);
        if (LIKELY(change != SHAPED_REFUSED)) {
            return change == SHAPED_FIELD_FOUND;
        }
        shaped_hash_leave(store, cell);
        entry = table_cell_element(*cell);
    }
    if (entry_kind(entry) == ENTRY_HASH_PACK) {
        return pack_delete(store, cell, field);
    }
    ASSERT(entry_kind(entry) == ENTRY_HASH_TABLE);
    return fields_delete(store, table_of(entry), field);
}

/* ---- walking ---- */

void hash_value_each(const struct entry *entry, hash_visit *visit, void *context) {
    uint64_t position = 0;
    do {
        position = hash_value_walk(entry, position, visit, context);
    } while (position != 0);
}

uint64_t hash_value_walk(const struct entry *entry, uint64_t position, hash_visit *visit,
                         void *context) {
    if (entry_kind(entry) == ENTRY_HASH_PACK) {
        pack_each(entry, visit, context);
        return 0;
    }
    return fields_walk(hash_value_table(entry), position, visit, context);
}

uint64_t hash_value_scan(const struct store *store, const struct entry *entry, uint64_t position,
                         hash_visit *visit, void *context) {
    if (entry_kind(entry) == ENTRY_HASH_PACK) {
        pack_each(entry, visit, context);
        return 0;
    }
    ASSERT(entry_kind(entry) == ENTRY_HASH_TABLE);
    return fields_scan(store, table_of(entry), position, visit, context);
}

void hash_value_random(const struct entry *entry, struct random *random, struct element *element) {
    if (entry_is_shaped_hash(entry)) {
        shaped_hash_random(entry, random, element);
        return;
    }
    if (entry_kind(entry) == ENTRY_HASH_PACK) {
        const unsigned char *pack = entry_pack(entry);
        uint64_t index = random_below(random, listpack_count(pack) / 2);
        size_t position = listpack_seek(pack, (int64_t)index * 2);
        element->name = listpack_text(pack, position, element->name_scratch);
        element->value = listpack_text(pack, listpack_next(pack, position), element->value_scratch);
        element->token = position;
        return;
    }
    ASSERT(entry_kind(entry) == ENTRY_HASH_TABLE);
    fields_random(table_of(entry), random, element);
}

/* ---- the end, and memory ---- */

struct table *hash_value_table(const struct entry *entry) {
    return entry_kind(entry) == ENTRY_HASH_TABLE ? table_of(entry) : NULL;
}

bool hash_fields_free(struct store *store, void *table, size_t *fields) {
    bool is_empty = fields_drain(store, table, fields);
    if (is_empty) {
        heap_free(&store->heap, table, sizeof(struct table));
    }
    return is_empty;
}

size_t hash_value_memory_bytes(const struct store *store, const struct entry *entry,
                               size_t samples) {
    (void)store;
    return entry_kind(entry) == ENTRY_HASH_PACK
               ? 0
               : heap_class_bytes(sizeof(struct table)) +
                     fields_memory_bytes(table_of(entry), samples, entry_key(entry));
}

/* ---- compaction ---- */

bool hash_fields_relocate(struct store *store, void **large, struct relocation *relocation) {
    struct table *table = *large;
    if (!fields_relocate(table, relocation)) {
        return false;
    }
    *large = relocate_counted(relocation, table, sizeof(*table), fields_references(store, table));
    return true;
}
