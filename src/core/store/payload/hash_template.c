#include "core/store/payload/hash_template.h"

#include "base/memory.h"
#include "base/structures/listpack.h"

enum names_format { NAMES_PACKED = 0, NAMES_PLAIN = 1 };

/* A node of a digital search tree: bit N of an ID selects the child at depth N. So lookups take at
 * most 64 steps, whichever IDs a file uses and in whichever order. */
struct hash_template {
    struct hash_template *children[2];
    struct hash_template *older; /* for freeing */
    uint64_t id;
    uint64_t count;
    size_t size_bytes;
    char names[]; /* RDB strings */
};

/* A cursor over validated names or values. */
struct strings {
    uint64_t count;
    struct span bytes; /* a listpack, or the remaining RDB strings */
    bool is_packed;
    bool is_pending; /* only the count has been read */
    size_t position; /* of the next element in the listpack */
    struct rdb_scratch scratch;
};

/* ---- the templates of a file ---- */

/* Returns the link that points to the template with this ID, or the empty link where it belongs. */
static struct hash_template **find_link(struct hash_template **link, uint64_t id) {
    for (uint64_t bits = id; *link != NULL && (*link)->id != id; bits >>= 1) {
        link = &(*link)->children[bits & 1];
    }
    return link;
}

enum rdb_status hash_templates_add(struct hash_templates *templates, struct span record) {
    uint64_t id;
    uint64_t count;
    if (rdb_number_read(&record, &id) != RDB_DONE || rdb_length_read(&record, &count) != RDB_DONE ||
        count == 0 || *find_link(&templates->root, id) != NULL) {
        return RDB_DAMAGED;
    }
    struct hash_template *added = memory_try_alloc(sizeof(*added) + record.length);
    if (added == NULL) {
        return RDB_NO_MEMORY;
    }
    *added = (struct hash_template){.id = id, .count = count, .size_bytes = record.length};
    memcpy(added->names, record.bytes, record.length);
    added->older = templates->newest;
    templates->newest = added;
    *find_link(&templates->root, id) = added;
    return RDB_DONE;
}

void hash_templates_free(struct hash_templates *templates) {
    while (templates->newest != NULL) {
        struct hash_template *older = templates->newest->older;
        memory_free(templates->newest);
        templates->newest = older;
    }
    templates->root = NULL;
}

/* Points the cursor at the names of a template. Returns DAMAGED for an undefined ID. */
static enum rdb_status find_names(const struct hash_templates *templates, uint64_t id,
                                  struct strings *names) {
    struct hash_template *root = templates->root;
    const struct hash_template *found = *find_link(&root, id);
    if (found == NULL) {
        return RDB_DAMAGED;
    }
    names->count = found->count;
    names->bytes = span_of(found->names, found->size_bytes);
    return RDB_DONE;
}

/* ---- reading a hash ---- */

/* Reads a string that holds a non-empty listpack. */
static enum rdb_status read_packed(struct span *left, struct strings *strings) {
    const enum rdb_status status = rdb_text_read(left, &strings->scratch, &strings->bytes);
    if (status != RDB_DONE) {
        return status;
    }
    const unsigned char *pack = (const unsigned char *)strings->bytes.bytes;
    if (!listpack_is_valid(pack, strings->bytes.length)) {
        return RDB_DAMAGED;
    }
    strings->is_packed = true;
    strings->count = listpack_count(pack);
    strings->position = listpack_first(pack);
    return strings->count == 0 ? RDB_DAMAGED : RDB_DONE;
}

/* Reads `count` RDB strings. */
static enum rdb_status read_plain(struct span *left, uint64_t count, struct strings *strings) {
    const struct span start = *left;
    enum rdb_status status = RDB_DONE;
    for (uint64_t i = 0; i < count && status == RDB_DONE; i++) {
        struct rdb_string string;
        status = rdb_string_read(left, &string);
    }
    strings->count = count;
    strings->bytes = span_of(start.bytes, start.length - left->length);
    return status;
}

/* Reads a template ID, packed names, the count of plain names, or nothing. Plain names stay in
 * `left`. */
static enum rdb_status read_head(const struct hash_templates *templates, uint8_t type,
                                 struct span *left, struct strings *names) {
    if (type == RDB_TYPE_TEMPLATE_PACK_BY_ID) {
        return RDB_DONE;
    }
    uint64_t number;
    enum rdb_status status = rdb_number_read(left, &number);
    if (status != RDB_DONE) {
        return status;
    }
    if (type == RDB_TYPE_TEMPLATE_ARRAY_BY_ID) {
        return find_names(templates, number, names);
    }
    if (number == NAMES_PACKED) {
        return read_packed(left, names);
    }
    names->is_pending = true;
    status = number == NAMES_PLAIN ? rdb_length_read(left, &names->count) : RDB_DAMAGED;
    return status == RDB_DONE && names->count == 0 ? RDB_DAMAGED : status;
}

/* Reads a listpack of values, and removes the template ID at its start. */
static enum rdb_status read_packed_values(struct span *left, struct strings *values, int64_t *id) {
    const enum rdb_status status = read_packed(left, values);
    if (status != RDB_DONE) {
        return status;
    }
    const unsigned char *pack = (const unsigned char *)values->bytes.bytes;
    const bool has_id = listpack_integer(pack, values->position, id);
    values->position = listpack_next(pack, values->position);
    values->count--;
    return has_id ? RDB_DONE : RDB_DAMAGED;
}

/* Tells whether the type stores its values in one listpack. */
static bool has_packed_values(uint8_t type) {
    return type == RDB_TYPE_TEMPLATE_PACK || type == RDB_TYPE_TEMPLATE_PACK_BY_ID;
}

enum rdb_status hash_template_extent_begin(const struct hash_templates *templates, uint8_t type,
                                           struct span body, struct value_extent *extent) {
    struct strings names = {.count = 0};
    struct span left = body;
    const enum rdb_status status = read_head(templates, type, &left, &names);
    const uint64_t strings =
        (names.is_pending ? names.count : 0) + (has_packed_values(type) ? 1 : names.count);
    rdb_scratch_free(&names.scratch);
    /* The search starts inside "(s)", as if it had just read the count. */
    *extent = (struct value_extent){
        .item = "s)",
        .rounds = {{.first = "s)", .left = strings}},
        .depth = 1,
        .length = body.length - left.length,
    };
    return status;
}

/* Reads a complete payload, and checks that each name has a value. */
static enum rdb_status read_hash(const struct hash_templates *templates, struct span payload,
                                 struct strings *names, struct strings *values) {
    const uint8_t type = (uint8_t)payload.bytes[0];
    struct span left = span_of(payload.bytes + 1, payload.length - 1);
    int64_t id = 0;
    enum rdb_status status = read_head(templates, type, &left, names);
    if (status == RDB_DONE && names->is_pending) {
        status = read_plain(&left, names->count, names);
    }
    if (status == RDB_DONE) {
        status = has_packed_values(type) ? read_packed_values(&left, values, &id)
                                         : read_plain(&left, names->count, values);
    }
    if (status == RDB_DONE && type == RDB_TYPE_TEMPLATE_PACK_BY_ID) {
        status = find_names(templates, (uint64_t)id, names);
    }
    const bool is_consistent = left.length == 0 && names->count == values->count;
    return status == RDB_DONE && !is_consistent ? RDB_DAMAGED : status;
}

/* ---- writing the plain hash ---- */

/* Returns an upper bound for the size of all strings in RDB form. */
static size_t encoded_bytes_max(const struct strings *strings) {
    const size_t growth = LISTPACK_NUMBER_TEXT_MAX + RDB_STRING_MORE_BYTES_MAX;
    return strings->bytes.length + (strings->is_packed ? (size_t)strings->count * growth : 0);
}

/* Appends the cursor's next string in RDB form. */
static void append_next(struct strings *strings, struct buffer *target) {
    const char *start = strings->bytes.bytes;
    if (strings->is_packed) {
        const unsigned char *pack = (const unsigned char *)start;
        char digits[LISTPACK_NUMBER_TEXT_MAX];
        rdb_string_append(target, listpack_text(pack, strings->position, digits), false);
        strings->position = listpack_next(pack, strings->position);
    } else {
        struct rdb_string string;
        const enum rdb_status status = rdb_string_read(&strings->bytes, &string);
        ASSERT(status == RDB_DONE);
        buffer_append(target, start, string.stored_bytes);
    }
}

/* Appends the payload of a plain hash. The input determines its size, so allocation may fail. */
static enum rdb_status append_hash(struct strings *names, struct strings *values,
                                   struct buffer *target) {
    const size_t capacity = target->length + 1 + RDB_LENGTH_BYTES_MAX + encoded_bytes_max(names) +
                            encoded_bytes_max(values);
    if (capacity > target->capacity) {
        char *bytes = memory_try_realloc(target->bytes, capacity);
        if (bytes == NULL) {
            return RDB_NO_MEMORY;
        }
        target->bytes = bytes;
        target->capacity = capacity;
    }
    buffer_append_byte(target, RDB_TYPE_HASH);
    rdb_length_append(target, names->count);
    for (uint64_t i = 0; i < names->count; i++) {
        append_next(names, target);
        append_next(values, target);
    }
    return RDB_DONE;
}

enum value_decode_status hash_template_translate(const struct hash_templates *templates,
                                                 struct span *payload, struct buffer *target) {
    const size_t start = target->length;
    struct strings names = {.count = 0};
    struct strings values = {.count = 0};
    enum rdb_status status = read_hash(templates, *payload, &names, &values);
    if (status == RDB_DONE) {
        status = append_hash(&names, &values, target);
    }
    rdb_scratch_free(&names.scratch);
    rdb_scratch_free(&values.scratch);
    if (status != RDB_DONE) {
        return value_decode_failure(status);
    }
    *payload = span_of(target->bytes + start, target->length - start);
    return VALUE_DECODED;
}
