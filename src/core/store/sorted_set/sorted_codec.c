#include "core/store/sorted_set/sorted_codec.h"

#include "base/bytes.h"
#include "base/numbers.h"
#include "core/store/payload/decoding.h"
#include "core/store/sorted_set/sorted_value.h"

#include <math.h>

/* In place of a score's text and its length. */
enum { TEXT_NAN = 253, TEXT_INFINITY = 254, TEXT_MINUS_INFINITY = 255 };

/* A piece of a payload ends once it has this size. */
#define PIECE_BYTES ((size_t)4096)

/* ---- writing ---- */

static void encode_member(const struct sorted_member *member, bool compresses,
                          struct buffer *payload) {
    rdb_string_append(payload, member->name, compresses);
    bytes_store_double(buffer_reserve(payload, sizeof(double)), member->score);
    buffer_commit(payload, sizeof(double));
}

void sorted_codec_encode_element(struct span member, struct span score, bool compresses,
                                 struct buffer *payload) {
    encode_member(&(struct sorted_member){.name = member, .score = score_read(score)}, compresses,
                  payload);
}

/* Appends a piece of a large set. The position is the number of members that are done. As in Redis,
 * the highest score comes first, because all servers load ordered members much faster. */
static uint64_t encode_large(const struct entry *entry, uint64_t position, bool compresses,
                             struct buffer *payload) {
    const uint64_t count = sorted_value_count(entry);
    if (position == 0) {
        buffer_append_byte(payload, RDB_TYPE_SORTED_SET);
        rdb_length_append(payload, count);
    }
    struct sorted_reader reader;
    struct sorted_member member;
    sorted_reader_open(&reader, entry, count - 1 - position, true);
    for (const size_t end = payload->length + PIECE_BYTES;
         payload->length < end && sorted_reader_next(&reader, &member); position++) {
        encode_member(&member, compresses, payload);
    }
    return position < count ? position : 0;
}

uint64_t sorted_codec_encode(const struct entry *entry, uint64_t position, bool compresses,
                             struct buffer *payload) {
    if (entry_kind(entry) == ENTRY_SORTED_PACK) {
        buffer_append_byte(payload, RDB_TYPE_SORTED_SET_PACK);
        rdb_string_append(payload, entry_content(entry), compresses);
        return 0;
    }
    return encode_large(entry, position, compresses, payload);
}

/* ---- reading ---- */

/* Adds a member. One that is there already, or has no valid score, means damage. */
static enum value_decode_status add(struct builder *builder, struct span member, double score) {
    return !isnan(score) && sorted_value_load(builder->store, &builder->cell, member, score)
               ? VALUE_DECODED
               : VALUE_DAMAGED;
}

static enum value_decode_status take(struct builder *builder, struct span member,
                                     struct span text) {
    double score;
    return number_parse_double(text, &score) ? add(builder, member, score) : VALUE_DAMAGED;
}

/* Takes a score from the front. False: there is no whole one. */
typedef bool read_score(struct span *left, double *score);

static bool read_bits(struct span *left, double *score) {
    if (left->length < sizeof(uint64_t)) {
        return false;
    }
    uint64_t bits = bytes_load_u64(left->bytes);
    memcpy(score, &bits, sizeof(bits));
    *left = span_of(left->bytes + sizeof(bits), left->length - sizeof(bits));
    return true;
}

static bool read_text(struct span *left, double *score) {
    if (left->length == 0) {
        return false;
    }
    unsigned char length = (unsigned char)left->bytes[0];
    struct span behind = span_of(left->bytes + 1, left->length - 1);
    if (length >= TEXT_NAN) {
        *score = length == TEXT_NAN ? NAN : length == TEXT_INFINITY ? INFINITY : -INFINITY;
        *left = behind;
        return true;
    }
    if (behind.length < length || !number_parse_double(span_of(behind.bytes, length), score)) {
        return false;
    }
    *left = span_of(behind.bytes + length, behind.length - length);
    return true;
}

/* Takes a member and its score from the front, and adds them. */
static enum value_decode_status read_member(struct decoding *decoding, read_score *read) {
    struct span member;
    double score;
    enum rdb_status text = rdb_text_read(&decoding->left, &decoding->scratches[0], &member);
    if (text != RDB_DONE) {
        return value_decode_failure(text);
    }
    return read(&decoding->left, &score) ? add(&decoding->builder, member, score) : VALUE_DAMAGED;
}

static enum value_decode_status read_with_text(struct decoding *decoding) {
    return read_member(decoding, read_text);
}

static enum value_decode_status read_with_bits(struct decoding *decoding) {
    return read_member(decoding, read_bits);
}

/* A set that will be large is large from the start. */
static void begin(struct decoding *decoding, decoding_read *read) {
    struct builder *builder = &decoding->builder;
    decoding_count(decoding, read);
    if (decoding->wants_large ||
        decoding->count > (uint64_t)builder->store->options->zset_max_listpack_entries) {
        sorted_value_unpack(builder->store, &builder->cell);
    }
}

void sorted_codec_begin_texts(struct decoding *decoding) {
    begin(decoding, read_with_text);
}

void sorted_codec_begin_scores(struct decoding *decoding) {
    begin(decoding, read_with_bits);
}

static enum value_decode_status add_ziplist(struct builder *builder, struct span run) {
    return builder_add_ziplist(builder, run, true, take);
}

/* Fills an empty builder from a list pack. */
static enum value_decode_status add_listpack(struct builder *builder, struct span run) {
    if (sorted_value_can_be_pack(builder->store->options, run)) {
        builder_set_pack(builder, run);
        return VALUE_DECODED;
    }
    return builder_add_listpack(builder, run, true, take);
}

enum value_decode_status sorted_codec_decode_ziplist(struct store *store, struct span body,
                                                     struct value_content *content) {
    return builder_decode_run(store, VALUE_SORTED_SET, body, add_ziplist, content);
}

enum value_decode_status sorted_codec_decode_pack(struct store *store, struct span body,
                                                  struct value_content *content) {
    return builder_decode_run(store, VALUE_SORTED_SET, body, add_listpack, content);
}
