#include "core/snapshot/rdb_reader.h"

#include "base/bytes.h"
#include "base/hash/crc64.h"
#include "base/logger_style.h"
#include "base/memory.h"
#include "base/paging.h"
#include "core/snapshot/rdb_envelope.h"
#include "core/snapshot/rdb_format.h"
#include "core/snapshot/rdb_module.h"
#include "core/snapshot/rdb_search.h"
#include "core/store/payload/hash_template.h"
#include "core/store/payload/module_form.h"

/* Bytes that are copied and parsed at once. */
#define PIECE_BYTES ((size_t)1024 * 1024)
/* Bytes of an item that a report shows. */
#define SHOWN_BYTES_MAX 8
#define SHOWN_KEY_BYTES_MAX 64

/* The layout of the module metadata of a key, for struct value_extent. */
#define KEY_METADATA_ITEMS "(fm)"

enum state {
    STATE_HEADER,
    STATE_ITEM,
    STATE_VALUE,
    STATE_SKIP,    /* passes over `extent`, without keeping its bytes */
    STATE_INDEXES, /* passes over the record of RediSearch */
    STATE_TEMPLATE,
    STATE_CHECKSUM,
    STATE_END,
};

/* Properties of a key that Tarn cannot hold. Their records precede the key. */
enum attribute { ATTRIBUTE_NO_EVICTION, ATTRIBUTE_METADATA, ATTRIBUTE_MEMCACHED, ATTRIBUTES };

static const char *const attribute_names[ATTRIBUTES] = {
    [ATTRIBUTE_NO_EVICTION] = "protection from eviction",
    [ATTRIBUTE_METADATA] = "module metadata",
    [ATTRIBUTE_MEMCACHED] = "memcached flags",
};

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
    struct buffer translated;   /* the last value, if it had a later form */
    struct buffer skipped_type; /* describes the value that is being skipped; otherwise empty */
    struct hash_templates templates;
    struct rdb_search_scan search;
    struct rdb_key key;
    unsigned attributes; /* of the next key: a bit for each enum attribute */
    bool is_dragonfly;   /* an auxiliary field has said so */
    bool lacks_checksum;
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
    buffer_free(&reader->skipped_type);
    hash_templates_free(&reader->templates);
    rdb_scratch_free(&reader->key_text);
    rdb_scratch_free(&reader->scratches[0]);
    rdb_scratch_free(&reader->scratches[1]);
    memory_free(reader);
}

uint64_t rdb_reader_offset(const struct rdb_reader *reader) {
    return reader->envelope != NULL ? reader->compressed_offset : reader->offset;
}

bool rdb_reader_is_padded_to(const struct rdb_reader *reader, uint64_t file_bytes) {
    /* Older versions of Dragonfly do not name themselves in the file. */
    return reader->version == RDB_DRAGONFLY_VERSION && reader->lacks_checksum &&
           file_bytes % RDB_DRAGONFLY_BLOCK_BYTES == 0 &&
           file_bytes - rdb_reader_offset(reader) < RDB_DRAGONFLY_BLOCK_BYTES;
}

static struct span unread(const struct rdb_reader *reader) {
    return span_of(reader->bytes + reader->at, reader->length - reader->at);
}

/* ---- reports ---- */

/* Names the file in the report. */
static void report_file(struct rdb_reader *reader) {
    if (reader->name == NULL) {
        buffer_append_string(reader->report, "RDB file from the primary");
    } else {
        buffer_format(reader->report, "RDB file \"%s\"", reader->name);
    }
}

/* Begins a report with the file and the offset. */
static void report_place(struct rdb_reader *reader) {
    report_file(reader);
    buffer_format(reader->report,
                  " at %sbyte %llu: ", reader->envelope != NULL ? "decompressed " : "",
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

/* Names the current key and its database in the report. */
static void report_key_name(struct rdb_reader *reader) {
    buffer_append_string(reader->report, "key \"");
    report_text(reader, log_user_data(reader->key.key));
    buffer_format(reader->report, "\" in database %u", reader->key.database);
}

/* Begins a report with the file, the offset and the current key. */
static void report_key(struct rdb_reader *reader) {
    report_place(reader);
    report_key_name(reader);
}

/* Ends a report of damage with the key and type of the value that is being skipped, if any. */
static void report_skipped_value(struct rdb_reader *reader) {
    if (reader->skipped_type.length != 0) {
        buffer_append_string(reader->report, ". Cannot skip ");
        report_key_name(reader);
        buffer_append_string(reader->report, ", a ");
        buffer_append_span(reader->report, buffer_span(&reader->skipped_type));
    }
}

/* Refuses the file for a reason that concerns no key. */
static enum rdb_read_status refuse(struct rdb_reader *reader, const char *reason) {
    report_place(reader);
    buffer_append_string(reader->report, reason);
    return RDB_READ_REFUSED;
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
    if (memcmp(reader->bytes, RDB_ENVELOPE_ZSTD, RDB_ENVELOPE_BYTES) == 0) {
        return refuse(reader, "the file is compressed with Zstd, which this version does not "
                              "support. Set \"rdbcompression yes\" in Valkey, and save again");
    }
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
        buffer_format(reader->report,
                      "expected RDB version 1 to %d (Redis) or %d to %d (Valkey), found %u (%s)",
                      RDB_VERSION_8_12, RDB_VERSION_VALKEY, RDB_VERSION_VALKEY_9_2, reader->version,
                      is_valkey ? "Valkey" : "Redis");
        if (reader->version > (is_valkey ? RDB_VERSION_VALKEY_9_2 : RDB_VERSION_8_12)) {
            buffer_append_string(reader->report,
                                 ". Upgrade Tarn, or copy the keys with a tool that uses ordinary "
                                 "commands instead of DUMP or replication");
        }
        return RDB_READ_REFUSED;
    }
    reader->state = STATE_ITEM;
    return consume(reader, RDB_HEADER_BYTES);
}

/* Forgets the records that preceded the current key. */
static void end_key(struct rdb_reader *reader) {
    reader->key.expiry_ms = ENTRY_NO_EXPIRY;
    reader->key.idle_seconds = RDB_NO_ACCESS;
    reader->key.frequency = RDB_NO_ACCESS;
    reader->attributes = 0;
}

/* Lists the current key, or one of its attributes, as skipped. */
static void list_key(struct rdb_reader *reader, enum skip_unit unit, struct span description) {
    skipped_add(reader->observer.skipped,
                &(struct skip){
                    .unit = unit,
                    .description = description,
                    .name = reader->key.key,
                    .database = reader->key.database,
                    .is_writable = rdb_type_shares_commands(reader->type, reader->version),
                });
}

/* Begins to skip a key whose type Tarn lacks, or refuses it. `body` may begin with a module's id,
 * and at least the end of the file follows it. */
static enum rdb_read_status begin_unsupported_value(struct rdb_reader *reader, struct span body) {
    if (body.length < RDB_MODULE_NUMBER_BYTES) {
        return RDB_READ_MORE;
    }
    const bool has_layout = rdb_type_has_layout(reader->type, reader->version);
    if (!has_layout || reader->observer.skipped == NULL) {
        report_key(reader);
        buffer_append_string(reader->report, " is a ");
        rdb_type_describe(reader->type, reader->version, body, reader->report);
        buffer_format(reader->report, ", which this version does not support%s",
                      has_layout ? SKIP_ADVICE
                                 : ". Its length is unknown, so it cannot be skipped: delete the "
                                   "key at the source");
        return RDB_READ_REFUSED;
    }
    rdb_type_describe(reader->type, reader->version, body, &reader->skipped_type);
    list_key(reader, SKIP_KEY, buffer_span(&reader->skipped_type));
    end_key(reader);
    value_extent_begin(&reader->extent, reader->type, reader->version);
    reader->state = STATE_SKIP;
    return consume_to(reader, body);
}

/* Lists an attribute of the current key as skipped. Returns false, with a report, if the observer
 * does not allow that. */
static bool drop_attribute(struct rdb_reader *reader, const char *name) {
    if (reader->observer.skipped == NULL) {
        report_key(reader);
        buffer_format(reader->report, " has %s, which this version does not support%s", name,
                      SKIP_ADVICE);
        return false;
    }
    list_key(reader, SKIP_ATTRIBUTE, span_of_string(name));
    return true;
}

/* Does the same for each attribute whose record preceded the current key. */
static bool drop_attributes(struct rdb_reader *reader) {
    for (unsigned i = 0; i < ATTRIBUTES; i++) {
        if ((reader->attributes & 1U << i) != 0 && !drop_attribute(reader, attribute_names[i])) {
            return false;
        }
    }
    return true;
}

/* Refuses a file that belongs to a snapshot in Dragonfly's own format. */
static enum rdb_read_status refuse_dragonfly_format(struct rdb_reader *reader) {
    return refuse(reader, "the file is in Dragonfly's own snapshot format. Send \"SAVE RDB "
                          "dump.rdb\" to Dragonfly, and import that file");
}

/* Tells whether the current value is a hash with a template. Dragonfly uses the same bytes. */
static bool has_template(const struct rdb_reader *reader) {
    return rdb_version_has_templates(reader->version) && rdb_type_has_template(reader->type);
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
    report_key(reader);
    buffer_format(reader->report, " (RDB type %u) is corrupt or uses an undefined hash template",
                  reader->type);
    return RDB_READ_DAMAGED;
}

/* Consumes the type byte and the key, and prepares to find the end of the value in `body`. */
static enum rdb_read_status begin_value(struct rdb_reader *reader, struct span body) {
    if (has_template(reader)) {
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
    if (!drop_attributes(reader)) {
        return RDB_READ_REFUSED;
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
    reader->key.key = key;
    return rdb_value_is_read(reader->type, reader->version, left)
               ? begin_value(reader, left)
               : begin_unsupported_value(reader, left);
}

/* Gives the key's value a form that each log can have. */
static enum rdb_read_status translate(struct rdb_reader *reader) {
    if (reader->translated.capacity > PIECE_BYTES) {
        buffer_free(&reader->translated);
    }
    buffer_clear(&reader->translated);
    struct span *payload = &reader->key.payload;
    const bool is_template = has_template(reader);
    switch (is_template ? hash_template_translate(&reader->templates, payload, &reader->translated)
                        : value_translate(payload, reader->version, &reader->translated)) {
    case VALUE_DECODED:
        return RDB_READ_DONE;
    case VALUE_NO_MEMORY:
        return no_memory(reader);
    default:
        return is_template ? damaged_template_hash(reader)
                           : damaged(reader, rdb_type_name(reader->type, reader->version));
    }
}

/* Passes the current key to the observer, once its whole value has arrived. */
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
        buffer_append_string(reader->report, " (");
        report_file(reader);
        buffer_format(reader->report, ", before byte %llu)", (unsigned long long)reader->offset);
        return RDB_READ_STOPPED;
    }
    end_key(reader);
    reader->state = STATE_ITEM;
    return RDB_READ_DONE;
}

/* Consumes as much of the skipped data as has arrived. A vector index can be very large. */
static enum rdb_read_status skip(struct rdb_reader *reader) {
    struct value_extent *extent = &reader->extent;
    const enum rdb_status status = value_extent_find(extent, unread(reader));
    consume(reader, extent->length);
    if (status != RDB_DONE) {
        reader->needed = extent->needed - extent->length;
        extent->length = 0;
        const enum rdb_read_status result =
            waits_or_failed(reader, status, "the rest of the unsupported data");
        if (result == RDB_READ_DAMAGED) {
            report_skipped_value(reader);
        }
        return result;
    }
    buffer_clear(&reader->skipped_type);
    reader->state = STATE_ITEM;
    return RDB_READ_DONE;
}

/* Consumes the opcode of a hash template. Valkey 9.2 has another meaning for the byte. */
static enum rdb_read_status begin_template(struct rdb_reader *reader) {
    if (reader->version == RDB_VERSION_VALKEY_9_2) {
        return refuse(reader, "found a command of Valkey's forkless full sync, which this version "
                              "does not support. Import a file that BGSAVE has written instead");
    }
    if (!rdb_version_has_templates(reader->version)) {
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

/* Reads the end of the file, and verifies its checksum if it has one. */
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
    reader->lacks_checksum = found == 0;
    reader->state = STATE_END;
    return consume(reader, RDB_CHECKSUM_BYTES);
}

/* ---- opcodes: `left` is what follows the first byte ---- */

/* Reads an auxiliary field. Two kinds of fields cannot be ignored:
 *
 * - Dragonfly's fields about shards mark its own format, in which a file has only part of the data.
 * - KeyDB stores the TTL of a member in two fields after the key. */
static enum rdb_read_status read_field(struct rdb_reader *reader, struct span left) {
    struct rdb_string strings[2];
    struct span name;
    struct span value;
    enum rdb_status status = rdb_string_read(&left, &strings[0]);
    if (status == RDB_DONE) {
        status = rdb_string_read(&left, &strings[1]);
    }
    if (status == RDB_DONE) {
        status = rdb_string_text(&strings[0], &reader->scratches[0], &name);
    }
    if (status == RDB_DONE) {
        status = rdb_string_text(&strings[1], &reader->scratches[1], &value);
    }
    if (status != RDB_DONE) {
        return waits_or_failed(reader, status, "an auxiliary field");
    }
    reader->is_dragonfly |= span_is(name, "df-ver");
    if (reader->is_dragonfly && (span_is(name, "shard-id") || span_is(name, "shard-count"))) {
        return refuse_dragonfly_format(reader);
    }
    if (span_is(name, "keydb-subexpire-when") && !drop_attribute(reader, "a KeyDB member TTL")) {
        return RDB_READ_REFUSED;
    }
    if (reader->observer.field != NULL) {
        reader->observer.field(reader->observer.context, name, value);
    }
    return consume_to(reader, left);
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

/* Passes over one item of RediSearch's record, and lists the indexes. */
static enum rdb_read_status read_search_item(struct rdb_reader *reader) {
    struct span left = unread(reader);
    struct rdb_module_item item;
    const enum rdb_status status = rdb_module_item_read(&left, &reader->scratches[0], &item);
    if (status != RDB_DONE) {
        return waits_or_failed(reader, status, "the rest of a search index");
    }
    if (reader->observer.indexes != NULL) {
        rdb_search_scan_take(&reader->search, &item, reader->observer.indexes);
    }
    reader->state = item.kind == RDB_ITEM_END ? STATE_ITEM : STATE_INDEXES;
    return consume_to(reader, left);
}

/* Tells which search module has written the record in `left`, if any. */
static enum rdb_search_module search_module_of(struct span left) {
    struct buffer name = BUFFER_EMPTY;
    rdb_module_name_append(left, &name);
    const enum rdb_search_module module = rdb_search_module_of(buffer_span(&name));
    buffer_free(&name);
    return module;
}

/* Begins to pass over a module's record, which has the layout of a module's value. */
static enum rdb_read_status begin_module_skip(struct rdb_reader *reader) {
    value_extent_begin(&reader->extent, RDB_TYPE_MODULE, reader->version);
    reader->state = STATE_SKIP;
    return consume(reader, 1);
}

/* Begins to pass over the record of a search module. Its head has arrived. */
static enum rdb_read_status begin_search_record(struct rdb_reader *reader, struct span left) {
    if (search_module_of(left) == RDB_SEARCH_VALKEY) {
        if (reader->observer.indexes != NULL) {
            reader->observer.indexes->has_unnamed = true;
        }
        return begin_module_skip(reader);
    }
    const enum rdb_status status = rdb_module_head_read(&left);
    ASSERT(status == RDB_DONE);
    reader->search = (struct rdb_search_scan){.has_count = false};
    reader->state = STATE_INDEXES;
    return consume_to(reader, left);
}

/* Skips the auxiliary record of a module, if it is empty, has search indexes, or the observer
 * allows that. */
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
    if (search_module_of(left) != RDB_SEARCH_NONE) {
        return begin_search_record(reader, left);
    }
    if (reader->observer.skipped == NULL) {
        refuse(reader, "found data of the module \"");
        rdb_module_name_append(left, reader->report);
        buffer_append_string(reader->report, "\", but Tarn does not support modules" SKIP_ADVICE);
        return RDB_READ_REFUSED;
    }
    struct buffer module = BUFFER_EMPTY;
    buffer_append_string(&module, "data of the module \"");
    rdb_module_name_append(left, &module);
    buffer_append_byte(&module, '"');
    skipped_add(reader->observer.skipped,
                &(struct skip){.unit = SKIP_RECORD, .description = buffer_span(&module)});
    buffer_free(&module);
    return begin_module_skip(reader);
}

/* Begins to pass over the module metadata of the next key. In a file of Valkey, the opcode means
 * that a slot was migrating to the server, so some keys of that slot are missing. */
static enum rdb_read_status read_metadata_or_import(struct rdb_reader *reader) {
    if (reader->version >= RDB_VERSION_VALKEY) {
        return refuse(reader, "the file was saved while the server was importing a slot. Try again "
                              "after the slot migration has finished");
    }
    reader->attributes |= 1U << ATTRIBUTE_METADATA;
    reader->extent = (struct value_extent){.item = KEY_METADATA_ITEMS};
    reader->state = STATE_SKIP;
    return consume(reader, 1);
}

/* Reads Dragonfly's flags of the next key. */
static enum rdb_read_status read_dragonfly_flags(struct rdb_reader *reader, struct span left) {
    enum { STICKY = 1, HAS_MEMCACHED_FLAGS = 2 };
    int64_t flags = 0;
    int64_t memcached_flags = 0;
    enum rdb_status status = read_number(&left, sizeof(uint32_t), &flags);
    if (flags < 0 || flags > (STICKY | HAS_MEMCACHED_FLAGS)) {
        return refuse_opcode(reader);
    }
    if ((flags & HAS_MEMCACHED_FLAGS) != 0) {
        status = read_number(&left, sizeof(uint32_t), &memcached_flags);
    }
    if (status != RDB_DONE) {
        return RDB_READ_MORE;
    }
    reader->attributes |= (flags & STICKY) != 0 ? 1U << ATTRIBUTE_NO_EVICTION : 0;
    reader->attributes |= memcached_flags != 0 ? 1U << ATTRIBUTE_MEMCACHED : 0;
    return consume_to(reader, left);
}

/* Reads a record whose first byte is a type, or an opcode that only some versions have. */
static enum rdb_read_status read_key_or_extension(struct rdb_reader *reader, struct span left) {
    if (reader->type == RDB_OPCODE_NO_EVICTION && reader->version > RDB_VERSION_8_10 &&
        reader->version <= RDB_VERSION_8_12) {
        reader->attributes |= 1U << ATTRIBUTE_NO_EVICTION;
        return consume(reader, 1);
    }
    if (reader->type >= RDB_OPCODE_DRAGONFLY_FIRST && reader->type <= RDB_OPCODE_DRAGONFLY_LAST &&
        reader->version == RDB_DRAGONFLY_VERSION) {
        return reader->type == RDB_OPCODE_DRAGONFLY_FLAGS ? read_dragonfly_flags(reader, left)
                                                          : refuse_dragonfly_format(reader);
    }
    return read_key(reader, left);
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
        return read_field(reader, left);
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
        return refuse(reader,
                      "functions in the format of a Redis 7.0 release candidate are not supported");
    case RDB_OPCODE_KEY_OR_IMPORT:
        return read_metadata_or_import(reader);
    case RDB_OPCODE_END:
        return read_end(reader);
    default:
        reader->type = (uint8_t)opcode;
        return read_key_or_extension(reader, left);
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
    case STATE_SKIP:
        return skip(reader);
    case STATE_INDEXES:
        return read_search_item(reader);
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
        [STATE_SKIP] = "the rest of the unsupported data",
        [STATE_TEMPLATE] = "a hash template",
        [STATE_CHECKSUM] = "a checksum",
        [STATE_END] = "the end of the LZ4 frame",
    };
    report_place(reader);
    buffer_format(reader->report, "expected %s, found only %zu bytes to the end of the file",
                  reader->state == STATE_VALUE ? rdb_type_name(reader->type, reader->version)
                                               : expected[reader->state],
                  reader->length - reader->at);
    report_skipped_value(reader);
    return RDB_READ_DAMAGED;
}
