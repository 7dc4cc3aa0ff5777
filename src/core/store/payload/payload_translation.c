#include "core/store/payload/payload_translation.h"

#include "base/bytes.h"
#include "base/memory.h"
#include "base/numbers.h"
#include "core/store/hash/expiring_codec.h"
#include "core/store/hash/expiring_value.h"
#include "core/store/json/json_type.h"
#include "core/store/payload/module_form.h"
#include "core/store/stream/stream_value.h"

struct translation {
    struct span left; /* of the body */
    struct buffer *payload;
    enum rdb_status status; /* the first one that is not DONE; then nothing more is taken */
    bool has_lost;          /* something of a stream was left out or changed */
};

/* ---- taking ---- */

/* Takes the bytes of these items, which are written as in the table of value_codec.c. Empty after a
 * failure. */
static struct span take(struct translation *translation, const char *items) {
    struct value_extent extent = {.item = items};
    if (translation->status == RDB_DONE) {
        enum rdb_status status = value_extent_find(&extent, translation->left);
        translation->status = status == RDB_INCOMPLETE ? RDB_DAMAGED : status;
    }
    if (translation->status != RDB_DONE) {
        return span_of("", 0);
    }
    struct span taken = span_of(translation->left.bytes, extent.length);
    translation->left =
        span_of(taken.bytes + taken.length, translation->left.length - taken.length);
    return taken;
}

/* Reads an RDB length. Returns 0 if this read or an earlier one failed. */
static uint64_t take_count(struct translation *translation) {
    uint64_t count = 0;
    struct span bytes = take(translation, "n");
    if (translation->status == RDB_DONE && rdb_length_read(&bytes, &count) != RDB_DONE) {
        translation->status = RDB_DAMAGED;
    }
    return count;
}

/* Ids of a stream's entries, one behind the other. */
struct ids {
    uint64_t count;
    struct span bytes;
};

static struct ids take_ids(struct translation *translation) {
    struct translation ids = {.left = take(translation, "(i)"), .status = translation->status};
    uint64_t count = take_count(&ids);
    return (struct ids){.count = count, .bytes = ids.left};
}

/* ---- appending: somebody else chose the sizes, so memory may be missing ---- */

static bool reserve(struct translation *translation, size_t length) {
    struct buffer *payload = translation->payload;
    if (translation->status != RDB_DONE || payload->capacity - payload->length >= length) {
        return translation->status == RDB_DONE;
    }
    size_t capacity = payload->length + payload->length / 2 + length;
    char *bytes = memory_try_realloc(payload->bytes, capacity);
    if (bytes == NULL) {
        translation->status = RDB_NO_MEMORY;
        return false;
    }
    payload->bytes = bytes;
    payload->capacity = capacity;
    return true;
}

static void append(struct translation *translation, struct span bytes) {
    if (reserve(translation, bytes.length)) {
        buffer_append_span(translation->payload, bytes);
    }
}

static void append_number(struct translation *translation, uint64_t number) {
    if (reserve(translation, RDB_LENGTH_BYTES_MAX)) {
        rdb_length_append(translation->payload, number);
    }
}

/* Takes the items and appends them as they are. */
static void copy(struct translation *translation, const char *items) {
    append(translation, take(translation, items));
}

static uint64_t copy_count(struct translation *translation) {
    uint64_t count = take_count(translation);
    append_number(translation, count);
    return count;
}

static enum rdb_status finish(const struct translation *translation) {
    return translation->status == RDB_DONE && translation->left.length != 0 ? RDB_DAMAGED
                                                                            : translation->status;
}

/* ---- hashes ---- */

/* In place of the expiry of a field that has none. */
#define VALKEY_NO_EXPIRY (-1)

/* Valkey takes any moment. A later one than Tarn has is so far away that nobody sees the
 * difference. */
static uint64_t take_field_expiry(struct translation *translation) {
    struct span bytes = take(translation, "d");
    if (translation->status != RDB_DONE) {
        return 0;
    }
    int64_t expiry_ms = (int64_t)bytes_load_u64(bytes.bytes);
    if (expiry_ms == VALKEY_NO_EXPIRY) {
        return 0;
    }
    if (expiry_ms <= 0) {
        translation->status = RDB_DAMAGED;
    }
    return (uint64_t)(expiry_ms > FIELD_EXPIRY_MAX_MS ? FIELD_EXPIRY_MAX_MS : expiry_ms);
}

/* Takes the expiry of a field of Dragonfly's type 31. Returns it in Unix ms, or 0 for none. */
static uint64_t take_dragonfly_expiry(struct translation *translation) {
    const int64_t epoch_seconds = 1675209600;
    struct span bytes = take(translation, "s");
    struct rdb_scratch scratch = RDB_SCRATCH_EMPTY;
    struct span text;
    int64_t seconds = -1;
    if (translation->status == RDB_DONE) {
        translation->status = rdb_text_read(&bytes, &scratch, &text);
    }
    if (translation->status == RDB_DONE &&
        (!number_parse(text, &seconds) || seconds < -1 || seconds > UINT32_MAX)) {
        translation->status = RDB_DAMAGED;
    }
    rdb_scratch_free(&scratch);
    return translation->status != RDB_DONE || seconds == -1
               ? 0
               : (uint64_t)(epoch_seconds + seconds) * 1000;
}

/* Translates a hash in which each field and value are followed by an expiry. */
static enum rdb_status translate_hash(struct span body, struct buffer *payload,
                                      uint64_t (*take_expiry)(struct translation *translation)) {
    struct translation translation = {.left = body, .payload = payload};
    const char type = RDB_TYPE_HASH_EXPIRING;
    append(&translation, span_of(&type, 1));
    append(&translation, (struct span)EXPIRING_CODEC_FRONT);
    uint64_t fields = copy_count(&translation);
    for (; fields > 0 && translation.status == RDB_DONE; fields--) {
        struct span field_and_value = take(&translation, "ss");
        append_number(&translation, take_expiry(&translation));
        append(&translation, field_and_value);
    }
    return finish(&translation);
}

enum rdb_status translate_valkey_hash(struct span body, struct buffer *payload) {
    return translate_hash(body, payload, take_field_expiry);
}

enum rdb_status translate_dragonfly_hash(struct span body, struct buffer *payload) {
    return translate_hash(body, payload, take_dragonfly_expiry);
}

void valkey_hash_encode_element(struct span name, struct span stamped, bool compresses,
                                struct buffer *payload) {
    struct timed_value timed = stamp_read(stamped);
    bool expires = timed.expiry_ms != ENTRY_NO_EXPIRY;
    rdb_string_append(payload, name, compresses);
    rdb_string_append(payload, timed.value, compresses);
    bytes_store_u64(buffer_reserve(payload, sizeof(uint64_t)),
                    (uint64_t)(expires ? timed.expiry_ms : VALKEY_NO_EXPIRY));
    buffer_commit(payload, sizeof(uint64_t));
}

struct valkey_encoder {
    struct buffer *payload;
    bool compresses;
};

static void encode_field(struct span name, struct span stamped, void *context) {
    const struct valkey_encoder *encoder = context;
    valkey_hash_encode_element(name, stamped, encoder->compresses, encoder->payload);
}

/* A piece of a hash whose fields expire. */
static uint64_t valkey_encode_hash(const struct entry *entry, uint64_t position, bool compresses,
                                   struct buffer *payload) {
    struct valkey_encoder encoder = {.payload = payload, .compresses = compresses};
    if (position == 0) {
        buffer_append_byte(payload, RDB_TYPE_VALKEY_HASH);
        rdb_length_append(payload, type_of(entry)->count(entry));
    }
    return type_of(entry)->walk(entry, position, encode_field, &encoder);
}

/* ---- JSON ---- */

enum rdb_status translate_dragonfly_json(struct span body, struct buffer *payload) {
    struct translation translation = {.left = body, .payload = payload};
    append(&translation, span_of(&(char){RDB_TYPE_MODULE}, 1));
    append_number(&translation, JSON_MODULE_ID);
    append_number(&translation, MODULE_STRING);
    copy(&translation, "s");
    append_number(&translation, MODULE_END);
    return finish(&translation);
}

/* ---- streams ---- */

/* Copies a group's consumers. The ids behind them, which no consumer has, join those of the
 * consumer without a name. If there is none, it is made: never seen, never active. */
static void copy_consumers(struct translation *translation) {
    static const struct span no_name = SPAN_LITERAL("\0");
    struct translation consumers = {.left = take(translation, "(sdd(i))")};
    const struct span as_they_are = consumers.left;
    const struct ids unowned = take_ids(translation);
    if (unowned.count == 0 || translation->status != RDB_DONE) {
        append(translation, as_they_are);
        return;
    }
    translation->has_lost = true;
    const uint64_t count = take_count(&consumers);
    struct span before = consumers.left;
    struct span after = span_of(before.bytes + before.length, 0);
    struct span times = SPAN_LITERAL("\0\0\0\0\0\0\0\0\xff\xff\xff\xff\xff\xff\xff\xff");
    struct ids own = {.count = 0, .bytes = span_of("", 0)};
    bool is_there = false;
    for (uint64_t i = 0; i < count && !is_there; i++) {
        const char *start = consumers.left.bytes;
        is_there = span_equal(take(&consumers, "s"), no_name);
        if (is_there) {
            times = take(&consumers, "dd");
            own = take_ids(&consumers);
            before.length = (size_t)(start - before.bytes);
            after = consumers.left;
        } else {
            take(&consumers, "dd(i)");
        }
    }
    append_number(translation, count + !is_there);
    append(translation, before);
    append(translation, no_name);
    append(translation, times);
    append_number(translation, own.count + unowned.count);
    append(translation, own.bytes);
    append(translation, unowned.bytes);
    append(translation, after);
}

/* Appends the form of Redis 7.2 for the body of a later type. */
static void copy_stream(struct translation *translation, char type) {
    /* Duration and size of 100; no producer, no message added, no duplicate. */
    static const struct span no_producers = SPAN_LITERAL("\x40\x64\x40\x64\0\0\0");
    append(translation, span_of(&(char){RDB_TYPE_STREAM_7_2}, 1));
    copy(translation, "(ss)nnnnnnnn");
    uint64_t groups = copy_count(translation);
    for (; groups > 0 && translation->status == RDB_DONE; groups--) {
        copy(translation, "snnn(idn)");
        if (type == RDB_TYPE_STREAM_8_8) {
            copy_consumers(translation);
        } else {
            copy(translation, "(sdd(i))");
        }
    }
    translation->has_lost |= !span_equal(take(translation, "nn(s(snn))nn"), no_producers);
}

/* Appends the form of Redis 7.2, or the payload as it is if that would lose something. */
static enum rdb_status translate_stream(struct span body, char type, struct buffer *payload) {
    struct translation translation = {.left = body, .payload = payload};
    size_t start = payload->length;
    copy_stream(&translation, type);
    if (translation.has_lost) {
        payload->length = start;
        append(&translation, span_of(&type, 1));
        append(&translation, body);
    }
    return finish(&translation);
}

enum rdb_status translate_stream_8_6(struct span body, struct buffer *payload) {
    return translate_stream(body, RDB_TYPE_STREAM_8_6, payload);
}

enum rdb_status translate_stream_8_8(struct span body, struct buffer *payload) {
    return translate_stream(body, RDB_TYPE_STREAM_8_8, payload);
}

/* ---- for Valkey ---- */

bool valkey_has_other_form(const struct entry *entry) {
    return value_type_of(entry) == VALUE_EXPIRING_HASH ||
           (value_type_of(entry) == VALUE_STREAM && stream_needs_8_8(stream_of(entry)));
}

uint64_t valkey_encode_piece(const struct entry *entry, uint64_t position, bool compresses,
                             struct buffer *payload) {
    if (value_type_of(entry) == VALUE_EXPIRING_HASH) {
        return valkey_encode_hash(entry, position, compresses, payload);
    }
    if (position != 0 || !valkey_has_other_form(entry)) {
        return value_encode_piece(entry, position, compresses, payload);
    }
    struct buffer later = BUFFER_EMPTY;
    value_encode(entry, compresses, &later);
    struct translation translation = {.left = span_of(later.bytes + 1, later.length - 1),
                                      .payload = payload};
    /* With this room nothing can fail: a nameless consumer is smaller than its group. */
    buffer_reserve(payload, 2 * later.length);
    copy_stream(&translation, RDB_TYPE_STREAM_8_8);
    ASSERT(finish(&translation) == RDB_DONE);
    buffer_free(&later);
    return 0;
}
