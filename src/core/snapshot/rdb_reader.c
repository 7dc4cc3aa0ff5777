#include "core/snapshot/rdb_reader.h"

#include "base/bytes.h"
#include "base/hash/crc64.h"
#include "base/logger_style.h"
#include "base/memory.h"
#include "base/paging.h"
#include "core/snapshot/rdb_envelope.h"
#include "core/snapshot/rdb_format.h"
#include "core/snapshot/rdb_module.h"
#include "core/store/payload/hash_template.h"

/* Bytes that are copied and parsed at once. */
#define PIECE_BYTES ((size_t)1024 * 1024)
/* Bytes of an item that a report shows. */
#define SHOWN_BYTES_MAX 8
#define SHOWN_KEY_BYTES_MAX 64

enum state { STATE_HEADER, STATE_ITEM, STATE_VALUE, STATE_TEMPLATE, STATE_CHECKSUM, STATE_END };

/* bytes[at..length) are not consumed yet; in STATE_VALUE the byte before them is the reader's own,
 * for the type, so that a payload is in one run. */
struct rdb_reader {
    const char *name;
    struct rdb_observer observer;
    struct buffer *report;
    char *bytes;
    size_t length;
    size_t capacity;
    size_t at;
    size_t needed;   /* bytes from `at` on without which parsing is of no use */
    uint64_t offset; /* of bytes[at] in the file */
    uint64_t crc;
    unsigned version;
    enum state state;
    uint8_t type;
    struct value_extent extent;
    struct buffer translated; /* the last value, if it had a later form */
    struct hash_templates templates;
    struct rdb_key key;
    struct rdb_scratch key_text;
    struct rdb_scratch scratches[2];
    /* With an envelope, the fields above refer to the decompressed data. */
    struct rdb_envelope *envelope;
    uint64_t compressed_offset;
};

struct rdb_reader *rdb_reader_new(const char *name, const struct rdb_observer *observer,
                                  struct buffer *report) {
    struct rdb_reader *reader = memory_alloc(sizeof(*reader));
    *reader = (struct rdb_reader){
        .name = name,
        .observer = *observer,
        .report = report,
        .crc = CRC64_EMPTY,
        .state = STATE_HEADER,
        .key = {.expiry_ms = ENTRY_NO_EXPIRY,
                .idle_seconds = RDB_NO_ACCESS,
                .frequency = RDB_NO_ACCESS},
    };
    return reader;
}

void rdb_reader_free(struct rdb_reader *reader) {
    rdb_envelope_free(reader->envelope);
    memory_free(reader->bytes);
    buffer_free(&reader->translated);
    hash_templates_free(&reader->templates);
    rdb_scratch_free(&reader->key_text);
    rdb_scratch_free(&reader->scratches[0]);
    rdb_scratch_free(&reader->scratches[1]);
    memory_free(reader);
}

uint64_t rdb_reader_offset(const struct rdb_reader *reader) {
    return reader->envelope != NULL ? reader->compressed_offset : reader->offset;
}

static struct span unread(const struct rdb_reader *reader) {
    return span_of(reader->bytes + reader->at, reader->length - reader->at);
}

/* ---- reports ---- */

/* Begins a report with the file and the offset. */
static void report_place(struct rdb_reader *reader) {
    buffer_format(reader->report, "RDB file \"%s\" at %sbyte %llu: ", reader->name,
                  reader->envelope != NULL ? "decompressed " : "",
                  (unsigned long long)reader->offset);
}

/* The bytes at the place, as far as they are there. */
static void report_found(struct rdb_reader *reader) {
    struct span left = unread(reader);
    buffer_append_string(reader->report, "found");
    if (left.length != 0 && logger_hides_user_data()) {
        buffer_append_string(reader->report, " " LOG_REDACTED);
        return;
    }
    for (size_t i = 0; i < left.length && i < SHOWN_BYTES_MAX; i++) {
        buffer_format(reader->report, " %02x", (unsigned char)left.bytes[i]);
    }
    if (left.length == 0) {
        buffer_append_string(reader->report, " the end of the file");
    }
}

static enum rdb_read_status damaged(struct rdb_reader *reader, const char *expected) {
    report_place(reader);
    buffer_format(reader->report, "expected %s, ", expected);
    report_found(reader);
    return RDB_READ_DAMAGED;
}

/* Printable characters of a text that may hold any. */
static void report_text(struct rdb_reader *reader, struct span text) {
    for (size_t i = 0; i < text.length && i < SHOWN_KEY_BYTES_MAX; i++) {
        char byte = text.bytes[i];
        buffer_append_byte(reader->report, byte >= ' ' && byte <= '~' ? byte : '?');
    }
    if (text.length > SHOWN_KEY_BYTES_MAX) {
        buffer_append_string(reader->report, "...");
    }
}

static enum rdb_read_status no_memory(struct rdb_reader *reader) {
    report_place(reader);
    buffer_append_string(reader->report, "not enough memory to load the data");
    return RDB_READ_FAILED;
}

/* What a status of the form means: MORE when it only waits. */
static enum rdb_read_status waits_or_failed(struct rdb_reader *reader, enum rdb_status status,
                                            const char *expected) {
    switch (status) {
    case RDB_INCOMPLETE:
        return RDB_READ_MORE;
    case RDB_NO_MEMORY:
        return no_memory(reader);
    default:
        return damaged(reader, expected);
    }
}

/* ---- steps: each consumes something whole, or answers why not ---- */

/* RDB_READ_DONE means that a step was done, until STATE_END. */
static enum rdb_read_status consume(struct rdb_reader *reader, size_t count) {
    reader->crc = crc64_add(reader->crc, span_of(reader->bytes + reader->at, count));
    reader->at += count;
    reader->offset += count;
    reader->needed = 0;
    return RDB_READ_DONE;
}

static enum rdb_read_status consume_to(struct rdb_reader *reader, struct span left) {
    return consume(reader, (size_t)(left.bytes - (reader->bytes + reader->at)));
}

/* Whether the bytes begin with the magic, as far as they are there. */
static bool may_begin_with(struct span bytes, const char *magic) {
    size_t length = strlen(magic);
    return memcmp(bytes.bytes, magic, bytes.length < length ? bytes.length : length) == 0;
}

bool rdb_reader_knows(struct span start) {
    return span_starts_with(start, span_of_string(RDB_MAGIC)) ||
           span_starts_with(start, span_of_string(RDB_MAGIC_VALKEY)) ||
           span_starts_with(start, span_of_string(RDB_ENVELOPE_MAGIC));
}

/* Tells whether we can read the RDB version, and whether it fits the magic: Redis and Valkey use
 * separate ranges. */
static bool is_version_read(const struct rdb_reader *reader, bool is_valkey) {
    return reader->version >= 1 && rdb_version_is_read(reader->version) &&
           is_valkey == (reader->version >= RDB_VERSION_VALKEY);
}

/* Reads the envelope of a compressed file. The RDB header follows in the decompressed data. */
static enum rdb_read_status read_envelope(struct rdb_reader *reader) {
    if (reader->length < RDB_ENVELOPE_BYTES) {
        return RDB_READ_MORE;
    }
    ASSERT(reader->length == RDB_ENVELOPE_BYTES);
    if (memcmp(reader->bytes, RDB_ENVELOPE_LZ4, RDB_ENVELOPE_BYTES) != 0) {
        damaged(reader, "Valkey's LZ4 compression");
        buffer_append_string(reader->report,
                             ". Set \"rdbcompression yes\" in Valkey, and save again");
        return RDB_READ_REFUSED;
    }
    reader->envelope = rdb_envelope_new();
    reader->compressed_offset = RDB_ENVELOPE_BYTES;
    reader->length = 0;
    return reader->envelope == NULL ? no_memory(reader) : RDB_READ_MORE;
}

/* Reads the magic and the version, and refuses versions that Tarn does not know. */
static enum rdb_read_status read_header(struct rdb_reader *reader) {
    const char *expected = "\"REDIS\" and a four-digit version";
    struct span left = unread(reader);
    if (reader->envelope == NULL && may_begin_with(left, RDB_ENVELOPE_MAGIC)) {
        return read_envelope(reader);
    }
    bool is_valkey = may_begin_with(left, RDB_MAGIC_VALKEY);
    if (!is_valkey && !may_begin_with(left, RDB_MAGIC)) {
        return damaged(reader, expected);
    }
    if (left.length < RDB_HEADER_BYTES) {
        return RDB_READ_MORE;
    }
    size_t magic = strlen(is_valkey ? RDB_MAGIC_VALKEY : RDB_MAGIC);
    for (size_t i = magic; i < RDB_HEADER_BYTES; i++) {
        if (left.bytes[i] < '0' || left.bytes[i] > '9') {
            return damaged(reader, expected);
        }
        reader->version = reader->version * 10 + (unsigned)(left.bytes[i] - '0');
    }
    if (!is_version_read(reader, is_valkey)) {
        report_place(reader);
        buffer_format(
            reader->report, "expected RDB version 1 to %d (Redis) or %d (Valkey), found %u (%s)",
            RDB_VERSION_8_10, RDB_VERSION_VALKEY, reader->version, is_valkey ? "Valkey" : "Redis");
        return RDB_READ_REFUSED;
    }
    reader->state = STATE_ITEM;
    return consume(reader, RDB_HEADER_BYTES);
}

/* The reason why the key must stay where it is. body: its first bytes, which may name a module. */
static enum rdb_read_status refuse_type(struct rdb_reader *reader, struct span key,
                                        struct span body) {
    if (body.length < RDB_MODULE_NUMBER_BYTES) {
        return RDB_READ_MORE;
    }
    report_place(reader);
    buffer_append_string(reader->report, "key \"");
    report_text(reader, log_user_data(key));
    buffer_format(reader->report, "\" in database %u is a ", reader->key.database);
    rdb_type_describe(reader->type, reader->version, body, reader->report);
    buffer_append_string(reader->report, ", which this version does not support");
    return RDB_READ_REFUSED;
}

/* Refuses a record that Tarn does not know. Its length is unknown too, so it cannot be skipped. */
static enum rdb_read_status refuse_opcode(struct rdb_reader *reader) {
    report_place(reader);
    buffer_format(reader->report,
                  "found a record with unknown RDB opcode %u (0x%02x), which this version does not "
                  "support",
                  reader->type, reader->type);
    return RDB_READ_REFUSED;
}

/* Reports that the hash of the current key is inconsistent with its template. */
static enum rdb_read_status damaged_template_hash(struct rdb_reader *reader) {
    report_place(reader);
    buffer_append_string(reader->report, "key \"");
    report_text(reader, log_user_data(reader->key.key));
    buffer_format(reader->report,
                  "\" in database %u (RDB type %u) is corrupt or uses an undefined hash template",
                  reader->key.database, reader->type);
    return RDB_READ_DAMAGED;
}

/* Consumes the type byte and the key, and prepares to find the end of the value in `body`. */
static enum rdb_read_status begin_value(struct rdb_reader *reader, struct span body) {
    if (rdb_type_has_template(reader->type)) {
        const enum rdb_status status =
            hash_template_extent_begin(&reader->templates, reader->type, body, &reader->extent);
        if (status == RDB_DAMAGED) {
            return damaged_template_hash(reader);
        }
        if (status != RDB_DONE) {
            return waits_or_failed(reader, status, "field names");
        }
    } else {
        value_extent_begin(&reader->extent, reader->type, reader->version);
    }
    reader->state = STATE_VALUE;
    return consume_to(reader, body);
}

/* A type byte and a key; the value follows. */
static enum rdb_read_status read_key(struct rdb_reader *reader, struct span left) {
    if (rdb_type_name(reader->type, reader->version) == NULL) {
        return damaged(reader, "an opcode or a value type");
    }
    if (reader->type >= RDB_OPCODE_MIN) {
        return refuse_opcode(reader);
    }
    struct span key;
    struct rdb_string string;
    enum rdb_status status = rdb_string_read(&left, &string);
    if (status == RDB_INCOMPLETE) {
        reader->needed = 1 + string.stored_bytes;
    }
    if (status == RDB_DONE) {
        status = rdb_string_text(&string, &reader->key_text, &key);
    }
    /* The bytes may move before the value is whole. */
    if (status == RDB_DONE && key.bytes != reader->key_text.bytes) {
        status = rdb_scratch_keep(&reader->key_text, &key);
    }
    if (status != RDB_DONE) {
        return waits_or_failed(reader, status, "a key");
    }
    if (!rdb_value_is_read(reader->type, reader->version, left)) {
        return refuse_type(reader, key, left);
    }
    reader->key.key = key;
    return begin_value(reader, left);
}

/* Gives the key's value a form that each log can have. */
static enum rdb_read_status translate(struct rdb_reader *reader) {
    if (reader->translated.capacity > PIECE_BYTES) {
        buffer_free(&reader->translated);
    }
    buffer_clear(&reader->translated);
    struct span *payload = &reader->key.payload;
    const bool has_template = rdb_type_has_template(reader->type);
    switch (has_template ? hash_template_translate(&reader->templates, payload, &reader->translated)
                         : value_translate(payload, reader->version, &reader->translated)) {
    case VALUE_DECODED:
        return RDB_READ_DONE;
    case VALUE_NO_MEMORY:
        return no_memory(reader);
    default:
        return has_template ? damaged_template_hash(reader)
                            : damaged(reader, rdb_type_name(reader->type, reader->version));
    }
}

static enum rdb_read_status read_value(struct rdb_reader *reader) {
    struct span left = unread(reader);
    enum rdb_status status = value_extent_find(&reader->extent, left);
    if (status != RDB_DONE) {
        reader->needed = reader->extent.needed;
        return waits_or_failed(reader, status, rdb_type_name(reader->type, reader->version));
    }
    /* The byte before the value was the key's, which is done with. */
    char *start = reader->bytes + reader->at - 1;
    *start = (char)reader->type;
    reader->key.payload = span_of(start, reader->extent.length + 1);
    struct paging paging = PAGING_OF_BUFFERS;
    paging_begin(&paging);
    enum rdb_read_status translated = translate(reader);
    paging_end(&paging);
    if (translated != RDB_READ_DONE) {
        return translated;
    }
    consume(reader, reader->extent.length);
    if (!reader->observer.key(reader->observer.context, &reader->key)) {
        buffer_format(reader->report, " (RDB file \"%s\", before byte %llu)", reader->name,
                      (unsigned long long)reader->offset);
        return RDB_READ_STOPPED;
    }
    reader->key.expiry_ms = ENTRY_NO_EXPIRY;
    reader->key.idle_seconds = RDB_NO_ACCESS;
    reader->key.frequency = RDB_NO_ACCESS;
    reader->state = STATE_ITEM;
    return RDB_READ_DONE;
}

/* Consumes the opcode of a hash template, which exists only in the files of Redis 8.10. */
static enum rdb_read_status begin_template(struct rdb_reader *reader) {
    if (reader->version != RDB_VERSION_8_10) {
        return damaged(reader, "an opcode or a value type");
    }
    reader->extent = (struct value_extent){.item = HASH_TEMPLATE_ITEMS};
    reader->state = STATE_TEMPLATE;
    return consume(reader, 1);
}

/* Stores a hash template for the keys that follow, once all of its bytes have arrived. */
static enum rdb_read_status read_template(struct rdb_reader *reader) {
    const struct span left = unread(reader);
    enum rdb_status status = value_extent_find(&reader->extent, left);
    if (status == RDB_DONE) {
        status = hash_templates_add(&reader->templates, span_of(left.bytes, reader->extent.length));
    }
    if (status != RDB_DONE) {
        reader->needed = reader->extent.needed;
        return waits_or_failed(reader, status, "a hash template with a new ID and field names");
    }
    reader->state = STATE_ITEM;
    return consume(reader, reader->extent.length);
}

static enum rdb_read_status read_checksum(struct rdb_reader *reader) {
    struct span left = unread(reader);
    if (left.length < RDB_CHECKSUM_BYTES) {
        return RDB_READ_MORE;
    }
    uint64_t expected = reader->crc;
    uint64_t found = bytes_load_u64(left.bytes);
    if (found != 0 && found != expected) {
        report_place(reader);
        buffer_format(reader->report, "expected the checksum %016llx, found %016llx",
                      (unsigned long long)expected, (unsigned long long)found);
        return RDB_READ_DAMAGED;
    }
    reader->state = STATE_END;
    return consume(reader, RDB_CHECKSUM_BYTES);
}

/* ---- opcodes: `left` is what follows the first byte ---- */

static enum rdb_status read_field(struct rdb_reader *reader, struct span *left) {
    struct rdb_string strings[2];
    struct span name;
    struct span value;
    enum rdb_status status = rdb_string_read(left, &strings[0]);
    if (status == RDB_DONE) {
        status = rdb_string_read(left, &strings[1]);
    }
    if (status == RDB_DONE) {
        status = rdb_string_text(&strings[0], &reader->scratches[0], &name);
    }
    if (status == RDB_DONE) {
        status = rdb_string_text(&strings[1], &reader->scratches[1], &value);
    }
    if (status == RDB_DONE && reader->observer.field != NULL) {
        reader->observer.field(reader->observer.context, name, value);
    }
    return status;
}

static enum rdb_status read_sizes(struct rdb_reader *reader, struct span *left) {
    uint64_t keys;
    uint64_t volatile_keys;
    enum rdb_status status = rdb_length_read(left, &keys);
    if (status == RDB_DONE) {
        status = rdb_length_read(left, &volatile_keys);
    }
    if (status == RDB_DONE && reader->observer.sizes != NULL) {
        reader->observer.sizes(reader->observer.context, reader->key.database, keys, volatile_keys);
    }
    return status;
}

/* The slot records of Redis 8 are hints: the keys themselves tell their slots. */
static enum rdb_status pass_slot(struct span *left) {
    uint64_t number;
    enum rdb_status status = RDB_DONE;
    for (int i = 0; i < 3 && status == RDB_DONE; i++) {
        status = rdb_length_read(left, &number);
    }
    return status;
}

static enum rdb_status read_functions(struct rdb_reader *reader, struct span *left) {
    struct rdb_string string;
    struct span code;
    enum rdb_status status = rdb_string_read(left, &string);
    if (status == RDB_INCOMPLETE) {
        reader->needed = 1 + string.stored_bytes;
    }
    if (status == RDB_DONE) {
        status = rdb_string_text(&string, &reader->scratches[0], &code);
    }
    if (status == RDB_DONE && reader->observer.functions != NULL) {
        reader->observer.functions(reader->observer.context, code);
    }
    return status;
}

static enum rdb_status read_idle(struct rdb_reader *reader, struct span *left) {
    uint64_t seconds;
    enum rdb_status status = rdb_length_read(left, &seconds);
    if (status == RDB_DONE) {
        reader->key.idle_seconds = (int64_t)seconds;
    }
    return status;
}

static enum rdb_status read_database(struct rdb_reader *reader, struct span *left) {
    uint64_t database;
    enum rdb_status status = rdb_length_read(left, &database);
    if (status == RDB_DONE) {
        if (database > UINT32_MAX) {
            return RDB_DAMAGED;
        }
        reader->key.database = (uint32_t)database;
    }
    return status;
}

/* `size` bytes, little endian. */
static enum rdb_status read_number(struct span *left, size_t size, int64_t *number) {
    if (left->length < size) {
        return RDB_INCOMPLETE;
    }
    if (size == sizeof(uint64_t)) {
        *number = (int64_t)bytes_load_u64(left->bytes);
    } else if (size == sizeof(uint32_t)) {
        *number = (int32_t)bytes_load_u32(left->bytes);
    } else {
        *number = (unsigned char)left->bytes[0];
    }
    *left = span_of(left->bytes + size, left->length - size);
    return RDB_DONE;
}

static enum rdb_status read_expiry_seconds(struct rdb_reader *reader, struct span *left) {
    int64_t seconds;
    enum rdb_status status = read_number(left, sizeof(uint32_t), &seconds);
    if (status == RDB_DONE) {
        reader->key.expiry_ms = seconds * 1000;
    }
    return status;
}

/* Skips the auxiliary record of a module if it is empty, and refuses the file otherwise. */
static enum rdb_read_status read_module_record(struct rdb_reader *reader, struct span left) {
    struct span behind = left;
    bool is_empty = false;
    enum rdb_status status = rdb_module_record_read(&behind, &is_empty);
    if (status != RDB_DONE) {
        return waits_or_failed(reader, status, "a module record");
    }
    if (is_empty) {
        if (reader->observer.empty_module_record != NULL) {
            reader->observer.empty_module_record(reader->observer.context);
        }
        return consume_to(reader, behind);
    }
    report_place(reader);
    buffer_append_string(reader->report, "found data of the module \"");
    rdb_module_name_append(left, reader->report);
    buffer_append_string(reader->report, "\", but Tarn does not support modules");
    return RDB_READ_REFUSED;
}

static enum rdb_read_status refuse_old_functions(struct rdb_reader *reader) {
    report_place(reader);
    buffer_append_string(
        reader->report,
        "functions in the format of a Redis 7.0 release candidate are not supported");
    return RDB_READ_REFUSED;
}

/* Refuses a file that has data of modules about its keys, or one that a Valkey saved while a slot
 * was moving to it: the keys of this slot are not all there. */
static enum rdb_read_status refuse_key_or_import(struct rdb_reader *reader) {
    report_place(reader);
    buffer_append_string(
        reader->report, reader->version >= RDB_VERSION_VALKEY
                            ? "the file was saved while the server was importing a slot. Try again "
                              "after the slot migration has finished"
                            : "found module metadata for a key, but Tarn does not support modules");
    return RDB_READ_REFUSED;
}

static enum rdb_read_status read_end(struct rdb_reader *reader) {
    reader->state = reader->version >= RDB_CHECKSUM_VERSION_MIN ? STATE_CHECKSUM : STATE_END;
    return consume(reader, 1);
}

/* Reads or begins the next record, according to its first byte. */
static enum rdb_read_status read_item(struct rdb_reader *reader) {
    struct span left = unread(reader);
    unsigned opcode = (unsigned char)left.bytes[0];
    left = span_of(left.bytes + 1, left.length - 1);
    enum rdb_status status;
    const char *expected;
    switch (opcode) {
    case RDB_OPCODE_FIELD:
        expected = "an auxiliary field";
        status = read_field(reader, &left);
        break;
    case RDB_OPCODE_SIZES:
        expected = "database size information";
        status = read_sizes(reader, &left);
        break;
    case RDB_OPCODE_SLOT:
        expected = "slot size information";
        status = pass_slot(&left);
        break;
    case RDB_OPCODE_FUNCTIONS:
        expected = "a function library";
        status = read_functions(reader, &left);
        break;
    case RDB_OPCODE_IDLE:
        expected = "an LRU idle time";
        status = read_idle(reader, &left);
        break;
    case RDB_OPCODE_FREQUENCY:
        expected = "an LFU counter";
        status = read_number(&left, 1, &reader->key.frequency);
        break;
    case RDB_OPCODE_EXPIRY_MS:
        expected = "an expiration time";
        status = read_number(&left, sizeof(uint64_t), &reader->key.expiry_ms);
        break;
    case RDB_OPCODE_EXPIRY_SECONDS:
        expected = "an expiration time";
        status = read_expiry_seconds(reader, &left);
        break;
    case RDB_OPCODE_DATABASE:
        expected = "a database number";
        status = read_database(reader, &left);
        break;
    case RDB_OPCODE_HASH_TEMPLATE:
        return begin_template(reader);
    case RDB_OPCODE_MODULE:
        return read_module_record(reader, left);
    case RDB_OPCODE_FUNCTIONS_OLD:
        return refuse_old_functions(reader);
    case RDB_OPCODE_KEY_OR_IMPORT:
        return refuse_key_or_import(reader);
    case RDB_OPCODE_END:
        return read_end(reader);
    default:
        reader->type = (uint8_t)opcode;
        return read_key(reader, left);
    }
    return status == RDB_DONE ? consume_to(reader, left)
                              : waits_or_failed(reader, status, expected);
}

/* ---- feeding ---- */

/* Reads what the current state expects. */
static enum rdb_read_status step(struct rdb_reader *reader) {
    switch (reader->state) {
    case STATE_HEADER:
        return read_header(reader);
    case STATE_ITEM:
        return read_item(reader);
    case STATE_TEMPLATE:
        return read_template(reader);
    case STATE_VALUE:
        return read_value(reader);
    default:
        return read_checksum(reader);
    }
}

static enum rdb_read_status parse(struct rdb_reader *reader) {
    enum rdb_read_status status = RDB_READ_DONE;
    while (status == RDB_READ_DONE && reader->state != STATE_END) {
        size_t there = reader->length - reader->at;
        /* An empty value is whole without a byte. */
        if (there < reader->needed || (there == 0 && reader->state != STATE_VALUE)) {
            return RDB_READ_MORE;
        }
        status = step(reader);
    }
    return status;
}

/* Room for `count` bytes more; the buffer grows with what is really there. */
static bool make_room(struct rdb_reader *reader, size_t count) {
    size_t kept = reader->at == 0 ? 0 : reader->at - 1;
    if (kept != 0) {
        memmove(reader->bytes, reader->bytes + kept, reader->length - kept);
        reader->at -= kept;
        reader->length -= kept;
    }
    if (reader->capacity - reader->length >= count) {
        return true;
    }
    size_t capacity = reader->length + count + reader->length / 2;
    char *bytes = paging_try_realloc_buffer(reader->bytes, capacity);
    if (bytes == NULL) {
        return false;
    }
    reader->bytes = bytes;
    reader->capacity = capacity;
    return true;
}

/* Parses uncompressed bytes, as rdb_reader_feed() describes. */
static enum rdb_read_status feed_plain(struct rdb_reader *reader, struct span *bytes) {
    ASSERT(reader->state != STATE_END);
    enum rdb_read_status status = RDB_READ_MORE;
    while (status == RDB_READ_MORE && bytes->length != 0) {
        size_t count = bytes->length < PIECE_BYTES ? bytes->length : PIECE_BYTES;
        if (!make_room(reader, count)) {
            return no_memory(reader);
        }
        memcpy(reader->bytes + reader->length, bytes->bytes, count);
        reader->length += count;
        *bytes = span_of(bytes->bytes + count, bytes->length - count);
        status = parse(reader);
    }
    if (status == RDB_READ_DONE) {
        size_t behind = reader->length - reader->at;
        *bytes = span_of(bytes->bytes - behind, bytes->length + behind);
    }
    return status;
}

/* Reports a corrupt LZ4 frame. */
static enum rdb_read_status damaged_frame(struct rdb_reader *reader, const char *reason) {
    report_place(reader);
    buffer_format(reader->report, "the LZ4 data is corrupt (%s)", reason);
    return RDB_READ_DAMAGED;
}

/* Decompresses and parses bytes. The file is complete only at the end of the frame, because the
 * frame's checksums can replace that of the RDB format. */
static enum rdb_read_status feed_compressed(struct rdb_reader *reader, struct span *bytes) {
    for (bool has_output = false; has_output || bytes->length != 0;) {
        const size_t length_before = bytes->length;
        struct rdb_envelope_output output = rdb_envelope_read(reader->envelope, bytes);
        if (output.error != NULL) {
            return damaged_frame(reader, output.error);
        }
        reader->compressed_offset += length_before - bytes->length;
        has_output = output.bytes.length != 0;
        const enum rdb_read_status status =
            reader->state == STATE_END ? RDB_READ_DONE : feed_plain(reader, &output.bytes);
        if (status != RDB_READ_MORE && status != RDB_READ_DONE) {
            return status;
        }
        if (output.bytes.length != 0) {
            return damaged_frame(reader, "it continues after the EOF marker");
        }
        if (output.is_last) {
            return status == RDB_READ_DONE ? status : rdb_reader_end(reader);
        }
    }
    return RDB_READ_MORE;
}

enum rdb_read_status rdb_reader_feed(struct rdb_reader *reader, struct span *bytes) {
    /* The first bytes are fed separately, because they decide how the rest is read. */
    if (reader->envelope == NULL && reader->state == STATE_HEADER &&
        reader->length < RDB_ENVELOPE_BYTES && bytes->length != 0) {
        const size_t missing = RDB_ENVELOPE_BYTES - reader->length;
        struct span start =
            span_of(bytes->bytes, bytes->length < missing ? bytes->length : missing);
        *bytes = span_of(bytes->bytes + start.length, bytes->length - start.length);
        const enum rdb_read_status status = feed_plain(reader, &start);
        if (status != RDB_READ_MORE) {
            return status;
        }
    }
    return reader->envelope != NULL ? feed_compressed(reader, bytes) : feed_plain(reader, bytes);
}

enum rdb_read_status rdb_reader_end(struct rdb_reader *reader) {
    static const char *const expected[] = {
        [STATE_HEADER] = "\"REDIS\" and a four-digit version",
        [STATE_ITEM] = "a complete record or the EOF marker",
        [STATE_TEMPLATE] = "a hash template",
        [STATE_CHECKSUM] = "a checksum",
        [STATE_END] = "the end of the LZ4 frame",
    };
    report_place(reader);
    buffer_format(reader->report, "expected %s, found only %zu bytes to the end of the file",
                  reader->state == STATE_VALUE ? rdb_type_name(reader->type, reader->version)
                                               : expected[reader->state],
                  reader->length - reader->at);
    return RDB_READ_DAMAGED;
}
