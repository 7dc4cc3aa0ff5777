#include "core/store/set/set_codec.h"

#include "base/numbers.h"
#include "base/structures/intset.h"
#include "core/store/entry_pack.h"
#include "core/store/payload/decoding.h"
#include "core/store/set/set_value.h"

/* The longest payload that is converted to a list pack in one step. */
#define PACK_AT_ONCE_BYTES_MAX ((size_t)16 * 1024)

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

/* Decodes all members at once if they are short strings that form a list pack. */
static void read_pack(struct decoding *decoding) {
    struct listpack_writer writer = {.bytes = BUFFER_EMPTY};
    struct span left = decoding->left;
    struct span member;
    buffer_reserve(&writer.bytes, LISTPACK_EMPTY_BYTES + 2 * left.length);
    listpack_writer_open(&writer);
    while (writer.count < decoding->count && rdb_short_text_read(&left, &member)) {
        listpack_writer_add(&writer, member);
    }
    const struct span pack = listpack_writer_finish(&writer);
    if (writer.count == decoding->count &&
        set_value_can_be_pack(decoding->builder.store->options, (const void *)pack.bytes)) {
        builder_set_pack(&decoding->builder, pack);
        decoding->left = left;
        decoding->count = 0;
    }
    buffer_free(&writer.bytes);
}

/* A set that will be large is large from the start. */
void set_codec_begin_strings(struct decoding *decoding) {
    struct builder *builder = &decoding->builder;
    decoding_count(decoding, read_member);
    if (!set_type.fits_pack(builder->store->options,
                            &(struct pack_size){.count = decoding->count})) {
        set_value_unpack(builder->store, &builder->cell);
    } else if (decoding->left.length <= PACK_AT_ONCE_BYTES_MAX) {
        read_pack(decoding);
    }
}

/* Fills an empty builder from an integer set. */
static enum value_decode_status add_integers(struct builder *builder, struct span run) {
    const unsigned char *set = (const unsigned char *)run.bytes;
    if (!intset_is_valid(set, run.length)) {
        return VALUE_DAMAGED;
    }
    if (intset_count(set) <= (size_t)builder->store->options->set_max_intset_entries &&
        run.length <= ENTRY_PACK_BYTES_MAX) {
        builder_set_pack(builder, run);
        return VALUE_DECODED;
    }
    for (size_t i = 0; i < intset_count(set); i++) {
        char text[NUMBER_TEXT_BYTES_MAX];
        struct span member = span_of(text, number_format(text, intset_get(set, i)));
        take(builder, member, member);
    }
    return VALUE_DECODED;
}

/* Fills an empty builder from a list pack. */
static enum value_decode_status add_listpack(struct builder *builder, struct span run) {
    const unsigned char *pack = (const unsigned char *)run.bytes;
    if (listpack_is_valid(pack, run.length) &&
        set_value_can_be_pack(builder->store->options, pack)) {
        builder_set_pack(builder, run);
        return VALUE_DECODED;
    }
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
