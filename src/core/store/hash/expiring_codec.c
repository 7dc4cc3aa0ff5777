#include "core/store/hash/expiring_codec.h"

#include "base/bytes.h"
#include "base/structures/listpack.h"
#include "core/store/hash/expiring_value.h"
#include "core/store/payload/decoding.h"

/* ---- writing ---- */

void expiring_codec_encode_element(struct span name, struct span stamped, bool compresses,
                                   struct buffer *payload) {
    struct timed_value timed = stamp_read(stamped);
    rdb_length_append(payload, timed.expiry_ms == ENTRY_NO_EXPIRY ? 0 : (uint64_t)timed.expiry_ms);
    rdb_string_append(payload, name, compresses);
    rdb_string_append(payload, timed.value, compresses);
}

uint64_t expiring_codec_encode(const struct entry *entry, uint64_t position, bool compresses,
                               struct buffer *payload) {
    return value_encode_elements(entry, position, compresses, payload);
}

/* ---- reading ---- */

/* expiry_ms: 0 for none. */
static enum value_decode_status add(struct builder *builder, struct buffer *stamped,
                                    struct span name, struct span value, uint64_t expiry_ms) {
    if (expiry_ms > FIELD_EXPIRY_MAX_MS) {
        return VALUE_DAMAGED;
    }
    buffer_clear(stamped);
    stamp_append(stamped, &(struct timed_value){
                              .value = value,
                              .expiry_ms = expiry_ms == 0 ? ENTRY_NO_EXPIRY : (int64_t)expiry_ms,
                          });
    return builder_add(builder, name, buffer_span(stamped));
}

/* Takes a field with its expiry from the front, and adds it. */
static enum value_decode_status read_field(struct decoding *decoding) {
    struct span *left = &decoding->left;
    uint64_t expiry_ms;
    struct span name;
    struct span value;
    enum rdb_status read = rdb_number_read(left, &expiry_ms);
    read = read == RDB_DONE ? rdb_text_read(left, &decoding->scratches[0], &name) : read;
    read = read == RDB_DONE ? rdb_text_read(left, &decoding->scratches[1], &value) : read;
    if (read != RDB_DONE) {
        return value_decode_failure(read);
    }
    if (expiry_ms > FIELD_EXPIRY_MAX_MS) {
        return VALUE_DAMAGED;
    }
    expiry_ms += expiry_ms == 0 ? 0 : decoding->base_ms;
    return add(&decoding->builder, &decoding->joined, name, value, expiry_ms);
}

void expiring_codec_begin_absolute(struct decoding *decoding) {
    struct store *store = decoding->builder.store;
    decoding_count(decoding, read_field);
    if (decoding->wants_large ||
        decoding->count > (uint64_t)store->options->hash_max_listpack_entries) {
        expiring_value_unpack(store, &decoding->builder.cell);
    }
}

/* Takes the moment from the front. */
static bool read_front(struct span *body, uint64_t *moment) {
    if (body->length < sizeof(*moment)) {
        return false;
    }
    *moment = bytes_load_u64(body->bytes);
    *body = span_of(body->bytes + sizeof(*moment), body->length - sizeof(*moment));
    return true;
}

/* The moment may be 0, or none at all, when no field expires. */
void expiring_codec_begin_relative(struct decoding *decoding) {
    uint64_t moment;
    if (!read_front(&decoding->left, &moment)) {
        decoding->status = VALUE_DAMAGED;
        return;
    }
    decoding->base_ms = moment - 1;
    expiring_codec_begin_absolute(decoding);
}

static enum value_decode_status add_pack(struct builder *builder, struct span run) {
    const unsigned char *pack = (const unsigned char *)run.bytes;
    if (!listpack_is_valid(pack, run.length) || listpack_count(pack) % 3 != 0) {
        return VALUE_DAMAGED;
    }
    struct buffer stamped = BUFFER_EMPTY;
    enum value_decode_status status = VALUE_DECODED;
    for (size_t position = listpack_first(pack);
         position != LISTPACK_END && status == VALUE_DECODED;) {
        char scratches[2][LISTPACK_NUMBER_TEXT_MAX];
        int64_t expiry_ms;
        struct span name = listpack_text(pack, position, scratches[0]);
        position = listpack_next(pack, position);
        struct span value = listpack_text(pack, position, scratches[1]);
        position = listpack_next(pack, position);
        status = listpack_integer(pack, position, &expiry_ms) && expiry_ms >= 0
                     ? add(builder, &stamped, name, value, (uint64_t)expiry_ms)
                     : VALUE_DAMAGED;
        position = listpack_next(pack, position);
    }
    buffer_free(&stamped);
    return status;
}

enum value_decode_status expiring_codec_decode_pack(struct store *store, struct span body,
                                                    struct value_content *content) {
    return builder_decode_run(store, VALUE_EXPIRING_HASH, body, add_pack, content);
}

enum value_decode_status expiring_codec_decode_late_pack(struct store *store, struct span body,
                                                         struct value_content *content) {
    uint64_t moment;
    return read_front(&body, &moment) ? expiring_codec_decode_pack(store, body, content)
                                      : VALUE_DAMAGED;
}
