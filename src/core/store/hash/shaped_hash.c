#include "core/store/hash/shaped_hash.h"

#include "core/store/access.h"
#include "core/store/entry_pack.h"

#define ADDRESS_BYTES ((size_t)6)
#define ADDRESS_LOW_BITS 16
/* Beyond this size the names are too small a part to matter. */
#define CONTENT_BYTES_MAX ((size_t)64 * 1024)

/* The shape and the values of a hash. The pointers are valid until its entry changes. */
struct shaped {
    struct shape *shape;
    const unsigned char *values;
    size_t values_bytes;
};

static inline struct shaped shaped_of(const struct entry *entry) {
    const struct span content = entry_content(entry);
    const uint64_t address = (uint64_t)bytes_load_u32(content.bytes) << ADDRESS_LOW_BITS |
                             (bytes_load_u16(content.bytes + SHAPED_MARK_AT) - SHAPED_MARK);
    return (struct shaped){
        .shape = (struct shape *)(uintptr_t)address, // NOLINT
        .values = (const unsigned char *)content.bytes + ADDRESS_BYTES,
        .values_bytes = content.length - ADDRESS_BYTES,
    };
}

/* Writes the shape's address to the front of an entry's content, and takes a reference. */
static void hold_shape(struct store *store, unsigned char *content, struct shape *shape) {
    const uint64_t address = (uint64_t)(uintptr_t)shape;
    ASSERT(address >> (8 * ADDRESS_BYTES) == 0 && (address & SHAPED_MARK_MASK) == 0);
    bytes_store_u32(content, (uint32_t)(address >> ADDRESS_LOW_BITS));
    bytes_store_u16(content + SHAPED_MARK_AT, (uint16_t)(address + SHAPED_MARK));
    shapes_hold(&store->shapes, shape);
}

struct shape *shaped_hash_shape(const struct entry *entry) {
    return shaped_of(entry).shape;
}

/* True if the options let a list pack of `count` fields have this one. */
static bool is_small(const struct store *store, const struct field *field, size_t count) {
    const size_t length_max = (size_t)store->options->hash_max_listpack_value;
    return field->name.length <= length_max && field->value.length <= length_max &&
           field->value.length <= CONTENT_BYTES_MAX &&
           count <= (size_t)store->options->hash_max_listpack_entries;
}

/* ---- getting a shape, and losing it ---- */

bool shaped_hash_add(struct place *place, const struct field *field) {
    struct store *store = place->store;
    if (!is_small(store, field, 1)) {
        return false;
    }
    struct shape *shape = shapes_step(&store->shapes, shapes_root(&store->shapes), field->name);
    if (shape == NULL) {
        return false;
    }
    const struct entry_plan plan = {
        .kind = ENTRY_HASH_PACK,
        .expiry_ms = ENTRY_NO_EXPIRY,
        .access = store_access_new(store),
        .key = place->key,
        .value = span_of(NULL, ADDRESS_BYTES + listpack_body_bytes(field->value)),
    };
    struct entry *entry = entry_new(&store->heap, &plan);
    unsigned char *content = entry_content_bytes(entry);
    hold_shape(store, content, shape);
    listpack_body_write(content + ADDRESS_BYTES, field->value);
    place->cell = store_add(store, place->database, place->slot, place->hash, entry);
    return true;
}

/* The shape of a list pack's names, or NULL. Hashes of one kind tend to be loaded together, so the
 * shape of the previous pack is tried first. */
static struct shape *shape_of_pack(struct shapes *shapes, const unsigned char *pack) {
    if (shapes->latest != NULL && listpack_has_names(pack, shapes->latest->names)) {
        return shapes->latest;
    }
    struct shape *shape = shapes_root(shapes);
    for (size_t position = listpack_first(pack); position != LISTPACK_END;
         position = listpack_next(pack, listpack_next(pack, position))) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        shape = shapes_step(shapes, shape, listpack_text(pack, position, scratch));
        if (shape == NULL) {
            return NULL;
        }
    }
    shapes->latest = shape;
    return shape;
}

void shaped_hash_enter(struct store *store, struct table_cell *cell) {
    struct entry *entry = table_cell_element(*cell);
    if (entry_kind(entry) != ENTRY_HASH_PACK || entry_is_shaped_hash(entry) ||
        entry_content(entry).length > CONTENT_BYTES_MAX) {
        return;
    }
    unsigned char *content = entry_content_bytes(entry);
    struct shape *shape = shape_of_pack(&store->shapes, content);
    if (shape != NULL) {
        const size_t values_bytes = listpack_take_values(content, content + ADDRESS_BYTES);
        hold_shape(store, content, shape);
        entry_pack_resize(store, cell, ADDRESS_BYTES + values_bytes);
    }
}

void shaped_hash_leave(struct store *store, struct table_cell *cell) {
    struct entry *entry = table_cell_element(*cell);
    if (!entry_is_shaped_hash(entry)) {
        return;
    }
    const struct shaped shaped = shaped_of(entry);
    struct entry_plan plan = entry_plan_of(entry);
    plan.value = span_of(NULL, listpack_joined_bytes(shaped.shape->names, shaped.values));
    struct entry *plain = entry_new(&store->heap, &plan);
    listpack_join(entry_content_bytes(plain), shaped.shape->names, shaped.values);
    shapes_release(&store->shapes, shaped.shape);
    entry_free(&store->heap, entry);
    table_cell_move(cell, plain);
}

/* ---- changes ---- */

/* Makes the value at this index new_bytes long, and moves the values behind it. Answers its place,
 * which is to be written. */
static unsigned char *resize_value(struct store *store, struct table_cell *cell,
                                   const struct shaped *shaped, uint32_t index, size_t new_bytes) {
    const size_t offset = listpack_bodies_bytes(shaped->values, index);
    const size_t old_bytes = listpack_bodies_bytes(shaped->values + offset, 1);
    const size_t rest_bytes = shaped->values_bytes - offset - old_bytes;
    const size_t at = ADDRESS_BYTES + offset;
    unsigned char *content = entry_content_bytes(table_cell_element(*cell));
    if (new_bytes > old_bytes) {
        content = entry_pack_resize(store, cell, at + new_bytes + rest_bytes);
        memmove(content + at + new_bytes, content + at + old_bytes, rest_bytes);
    } else if (new_bytes < old_bytes) {
        memmove(content + at + new_bytes, content + at + old_bytes, rest_bytes);
        content = entry_pack_resize(store, cell, at + new_bytes + rest_bytes);
    }
    return content + at;
}

enum shaped_change shaped_hash_put(struct store *store, struct table_cell *cell,
                                   const struct field *field) {
    const struct shaped shaped = shaped_of(table_cell_element(*cell));
    const uint32_t index = shape_find(shaped.shape, field->name);
    const bool is_new = index == shaped.shape->count;
    if (!is_small(store, field, shaped.shape->count + is_new) ||
        shaped.values_bytes > CONTENT_BYTES_MAX) {
        return SHAPED_REFUSED;
    }
    const size_t value_bytes = listpack_body_bytes(field->value);
    if (!is_new) {
        listpack_body_write(resize_value(store, cell, &shaped, index, value_bytes), field->value);
        return SHAPED_FIELD_FOUND;
    }
    struct shape *longer = shapes_step(&store->shapes, shaped.shape, field->name);
    if (longer == NULL) {
        return SHAPED_REFUSED;
    }
    const size_t end = ADDRESS_BYTES + shaped.values_bytes;
    unsigned char *content = entry_pack_resize(store, cell, end + value_bytes);
    listpack_body_write(content + end, field->value);
    hold_shape(store, content, longer);
    shapes_release(&store->shapes, shaped.shape);
    return SHAPED_FIELD_MISSING;
}

enum shaped_change shaped_hash_delete(struct store *store, struct table_cell *cell,
                                      struct span name) {
    const struct shaped shaped = shaped_of(table_cell_element(*cell));
    const uint32_t index = shape_find(shaped.shape, name);
    if (index == shaped.shape->count) {
        return SHAPED_FIELD_MISSING;
    }
    struct shape *shorter = shapes_without(&store->shapes, shaped.shape, index);
    if (shorter == NULL) {
        return SHAPED_REFUSED;
    }
    resize_value(store, cell, &shaped, index, 0);
    hold_shape(store, entry_content_bytes(table_cell_element(*cell)), shorter);
    shapes_release(&store->shapes, shaped.shape);
    return SHAPED_FIELD_FOUND;
}

/* ---- reading ---- */

static struct span value_at(const struct shaped *shaped, uint32_t index, char *scratch) {
    return listpack_text(shaped->values, listpack_bodies_bytes(shaped->values, index), scratch);
}

bool shaped_hash_get(const struct entry *entry, struct span name, char *scratch,
                     struct span *value) {
    const struct shaped shaped = shaped_of(entry);
    const uint32_t index = shape_find(shaped.shape, name);
    if (index == shaped.shape->count) {
        return false;
    }
    *value = value_at(&shaped, index, scratch);
    return true;
}

void shaped_hash_each(const struct entry *entry, element_visit *visit, void *context) {
    const struct shaped shaped = shaped_of(entry);
    const unsigned char *value = shaped.values;
    for (uint32_t i = 0; i < shaped.shape->count; i++) {
        char scratches[2][LISTPACK_NUMBER_TEXT_MAX];
        const struct span text = listpack_text(value, 0, scratches[1]);
        visit(shape_name(shaped.shape, i, scratches[0]), text, context);
        /* The body of a string ends with its text. Only a number is read a second time. */
        value = text.bytes != scratches[1] ? (const unsigned char *)text.bytes + text.length
                                           : value + listpack_bodies_bytes(value, 1);
    }
}

void shaped_hash_random(const struct entry *entry, struct random *random, struct element *element) {
    const struct shaped shaped = shaped_of(entry);
    const uint32_t index = (uint32_t)random_below(random, shaped.shape->count);
    element->name = shape_name(shaped.shape, index, element->name_scratch);
    element->value = value_at(&shaped, index, element->value_scratch);
    element->token = index + 1;
}

size_t shaped_hash_pack_bytes(const struct entry *entry) {
    const struct shaped shaped = shaped_of(entry);
    return listpack_joined_bytes(shaped.shape->names, shaped.values);
}

void shaped_hash_append_pack(const struct entry *entry, struct buffer *target) {
    const struct shaped shaped = shaped_of(entry);
    /* A body's size takes no more bytes than the body. */
    const size_t bytes_max = listpack_bytes(shaped.shape->names) + 2 * shaped.values_bytes;
    unsigned char *pack = (unsigned char *)buffer_reserve(target, bytes_max);
    listpack_join(pack, shaped.shape->names, shaped.values);
    buffer_commit(target, listpack_bytes(pack));
}
