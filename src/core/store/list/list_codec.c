#include "core/store/list/list_codec.h"

#include "core/store/list/list_value.h"
#include "core/store/payload/decoding.h"

/* What a node of RDB_TYPE_LIST_NODES holds. */
enum { NODE_ELEMENT = 1, NODE_PACK = 2 };

/* ---- writing ---- */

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

static enum value_decode_status add_listpack(struct builder *builder, struct span node) {
    return builder_add_listpack(builder, node, false, take);
}

/* Takes a string from the front, and has `add` add the elements in it. */
static enum value_decode_status read_string(struct decoding *decoding, builder_add_run *add) {
    struct span node;
    enum rdb_status read = rdb_text_read(&decoding->left, &decoding->scratches[0], &node);
    return read == RDB_DONE ? add(&decoding->builder, node) : value_decode_failure(read);
}

static enum value_decode_status read_element(struct decoding *decoding) {
    return read_string(decoding, add_element);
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

void list_codec_begin_strings(struct decoding *decoding) {
    decoding_count(decoding, read_element);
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
