#include "core/store/set/set_codec.h"

#include "base/numbers.h"
#include "base/structures/intset.h"
#include "core/store/payload/decoding.h"
#include "core/store/set/set_value.h"

/* ---- writing ---- */

void set_codec_encode_element(struct span member, struct span value, bool compresses,
                              struct buffer *payload) {
    (void)value;
    rdb_string_append(payload, member, compresses);
}

/* List packs as strings, too: redis-server 7.0 knows no others. */
uint64_t set_codec_encode(const struct entry *entry, uint64_t position, bool compresses,
                          struct buffer *payload) {
    if (set_value_is_integers(entry)) {
        buffer_append_byte(payload, RDB_TYPE_SET_INTEGERS);
        rdb_string_append(payload, entry_content(entry), compresses);
        return 0;
    }
    return value_encode_elements(entry, position, compresses, payload);
}

/* ---- reading ---- */

static enum value_decode_status take(struct builder *builder, struct span member,
                                     struct span second) {
    (void)second;
    return builder_add(builder, member, span_of(NULL, 0));
}

static enum value_decode_status read_member(struct decoding *decoding) {
    struct span member;
    enum rdb_status read = rdb_text_read(&decoding->left, &decoding->scratches[0], &member);
    return read == RDB_DONE ? take(&decoding->builder, member, member) : value_decode_failure(read);
}

void set_codec_begin_strings(struct decoding *decoding) {
    decoding_count(decoding, read_member);
}

static enum value_decode_status add_integers(struct builder *builder, struct span run) {
    const unsigned char *set = (const unsigned char *)run.bytes;
    if (!intset_is_valid(set, run.length)) {
        return VALUE_DAMAGED;
    }
    for (size_t i = 0; i < intset_count(set); i++) {
        char text[NUMBER_TEXT_BYTES_MAX];
        struct span member = span_of(text, number_format(text, intset_get(set, i)));
        take(builder, member, member);
    }
    return VALUE_DECODED;
}

static enum value_decode_status add_listpack(struct builder *builder, struct span run) {
    return builder_add_listpack(builder, run, false, take);
}

enum value_decode_status set_codec_decode_integers(struct store *store, struct span body,
                                                   struct value_content *content) {
    return builder_decode_run(store, VALUE_SET, body, add_integers, content);
}

enum value_decode_status set_codec_decode_pack(struct store *store, struct span body,
                                               struct value_content *content) {
    return builder_decode_run(store, VALUE_SET, body, add_listpack, content);
}
