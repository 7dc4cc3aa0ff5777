#include "core/store/list/list_codec.h"

#include "base/structures/listpack.h"
#include "core/store/list/list_value.h"
#include "core/store/payload/decoding.h"

/* What a node of RDB_TYPE_LIST_NODES holds. */
enum { NODE_ELEMENT = 1, NODE_PACK = 2 };

/* The number of decoded elements that are appended to the list in one call. */
#define BATCH_ELEMENTS 128
/* An element takes less than three times as much in a payload as in a pack. The worst case is a
 * number of 64 bits, which a payload has as text. */
#define PAYLOAD_GROWTH_MAX 3

/* ---- writing ---- */

size_t list_codec_bytes_max(const struct entry *entry) {
    return list_value_bytes(entry) + (list_value_length(entry) + 2) * RDB_STRING_MORE_BYTES_MAX;
}

void list_codec_encode_element(struct span name, struct span value, bool compresses,
                               struct buffer *payload) {
    (void)name;
    rdb_string_append(payload, value, compresses);
}

uint64_t list_codec_encode(const struct entry *entry, uint64_t position, bool compresses,
                           struct buffer *payload) {
    if (entry_kind(entry) == ENTRY_LIST_PACK) {
        buffer_append_byte(payload, RDB_TYPE_LIST_NODES);
        rdb_length_append(payload, 1);
        rdb_length_append(payload, NODE_PACK);
        rdb_string_append(payload, entry_content(entry), compresses);
        return 0;
    }
    return value_encode_elements(entry, position, compresses, payload);
}

/* ---- reading ---- */

static enum value_decode_status take(struct builder *builder, struct span value,
                                     struct span second) {
    (void)second;
    return builder_add(builder, span_of(NULL, 0), value);
}

static enum value_decode_status add_element(struct builder *builder, struct span node) {
    return take(builder, node, node);
}

static enum value_decode_status add_ziplist(struct builder *builder, struct span node) {
    return builder_add_ziplist(builder, node, false, take);
}

/* Appends the elements of a list pack. The first pack of a small list is copied as a whole. */
static enum value_decode_status add_listpack(struct builder *builder, struct span node) {
    const unsigned char *pack = (const unsigned char *)node.bytes;
    if (!listpack_is_valid(pack, node.length)) {
        return VALUE_DAMAGED;
    }
    const struct entry *entry = table_cell_element(builder->cell);
    /* The limit counts a new element by the length of its text. */
    if (entry_kind(entry) == ENTRY_LIST_PACK && list_value_length(entry) == 0 &&
        list_value_fits_pack(builder->store->options, listpack_count(pack),
                             node.length + LISTPACK_NUMBER_TEXT_MAX)) {
        builder_set_pack(builder, node);
        return VALUE_DECODED;
    }
    for (size_t position = listpack_first(pack); position != LISTPACK_END;) {
        char scratches[BATCH_ELEMENTS][LISTPACK_NUMBER_TEXT_MAX];
        struct span strings[BATCH_ELEMENTS];
        size_t count = 0;
        for (; count < BATCH_ELEMENTS && position != LISTPACK_END; count++) {
            strings[count] = listpack_text(pack, position, scratches[count]);
            position = listpack_next(pack, position);
        }
        list_value_append(builder->store, &builder->cell, strings, count);
    }
    return VALUE_DECODED;
}

/* Takes a string from the front, and has `add` add the elements in it. */
static enum value_decode_status read_string(struct decoding *decoding, builder_add_run *add) {
    struct span node;
    enum rdb_status read = rdb_text_read(&decoding->left, &decoding->scratches[0], &node);
    return read == RDB_DONE ? add(&decoding->builder, node) : value_decode_failure(read);
}

/* Decodes the next element, or a batch of short ones. */
static enum value_decode_status read_elements(struct decoding *decoding) {
    struct span strings[BATCH_ELEMENTS];
    size_t count = 0;
    /* The caller has already subtracted the first element from the count. */
    while (count < BATCH_ELEMENTS && count <= decoding->count &&
           rdb_short_text_read(&decoding->left, &strings[count])) {
        count++;
    }
    if (count == 0) {
        return read_string(decoding, add_element);
    }
    decoding->count -= count - 1;
    list_value_append(decoding->builder.store, &decoding->builder.cell, strings, count);
    return VALUE_DECODED;
}

static enum value_decode_status read_ziplist(struct decoding *decoding) {
    return read_string(decoding, add_ziplist);
}

/* A number says whether the string behind it is one element or a list pack. */
static enum value_decode_status read_node(struct decoding *decoding) {
    uint64_t container;
    if (rdb_length_read(&decoding->left, &container) != RDB_DONE ||
        (container != NODE_ELEMENT && container != NODE_PACK)) {
        return VALUE_DAMAGED;
    }
    return read_string(decoding, container == NODE_PACK ? add_listpack : add_element);
}

/* A list that will be large is large from the start. */
void list_codec_begin_strings(struct decoding *decoding) {
    struct builder *builder = &decoding->builder;
    decoding_count(decoding, read_elements);
    if (!list_value_fits_pack(builder->store->options, decoding->count,
                              decoding->left.length / PAYLOAD_GROWTH_MAX)) {
        list_value_unpack(builder->store, &builder->cell);
    }
}

void list_codec_begin_ziplists(struct decoding *decoding) {
    decoding_count(decoding, read_ziplist);
}

void list_codec_begin_nodes(struct decoding *decoding) {
    decoding_count(decoding, read_node);
}

enum value_decode_status list_codec_decode_ziplist(struct store *store, struct span body,
                                                   struct value_content *content) {
    return builder_decode_run(store, VALUE_LIST, body, add_ziplist, content);
}
