#include "core/snapshot/rdb_writer.h"

#include "base/bytes.h"
#include "base/hash/crc64.h"
#include "base/memory.h"
#include "base/numbers.h"
#include "base/paging.h"
#include "core/snapshot/rdb_compression.h"
#include "core/snapshot/rdb_format.h"
#include "core/store/access.h"
#include "core/store/payload/payload_translation.h"

struct rdb_writer {
    struct rdb_writer_plan plan;
    struct buffer piece;   /* what is not given to the target yet */
    struct buffer payload; /* of one value, or a piece of it */
    struct rdb_compression keys;
    struct rdb_compression values;
    uint64_t written_bytes;
    uint64_t crc;
    int error;
};

static void begin_file(struct rdb_writer *writer) {
    static_assert(RDB_VERSION_7_0 >= 10 && RDB_VERSION_7_0 <= 99, "two digits follow 00");
    buffer_format(&writer->piece, "%s00%d", RDB_MAGIC, RDB_VERSION_7_0);
    ASSERT(writer->piece.length == RDB_HEADER_BYTES);
}

void rdb_writer_raise_version(struct rdb_writer *writer, unsigned version) {
    ASSERT(writer->piece.length >= RDB_HEADER_BYTES &&
           memcmp(writer->piece.bytes, RDB_MAGIC, strlen(RDB_MAGIC)) == 0);
    struct buffer header = BUFFER_EMPTY;
    if (writer->plan.is_for_valkey) {
        buffer_format(&header, "%s0%d", RDB_MAGIC_VALKEY, RDB_VERSION_VALKEY);
    } else {
        buffer_format(&header, "%s00%u", RDB_MAGIC, version);
    }
    ASSERT(header.length == RDB_HEADER_BYTES);
    memcpy(writer->piece.bytes, header.bytes, header.length);
    buffer_free(&header);
}

struct rdb_writer *rdb_writer_new(const struct rdb_writer_plan *plan) {
    struct rdb_writer *writer = memory_alloc(sizeof(*writer));
    *writer = (struct rdb_writer){
        .plan = *plan, .piece = BUFFER_EMPTY, .payload = BUFFER_EMPTY, .crc = CRC64_EMPTY};
    begin_file(writer);
    return writer;
}

void rdb_writer_free(struct rdb_writer *writer) {
    buffer_free(&writer->piece);
    buffer_free(&writer->payload);
    memory_free(writer);
}

/* ---- to the target ---- */

/* Passes the bytes to the target, unless it has failed. */
static void write_out(struct rdb_writer *writer, struct span bytes) {
    if (writer->error == 0 && bytes.length != 0) {
        if (writer->plan.has_checksum) {
            writer->crc = crc64_add(writer->crc, bytes);
        }
        writer->error = writer->plan.target.write(writer->plan.target.context, bytes);
    }
    writer->written_bytes += bytes.length;
}

/* Writes all buffered bytes. */
static void flush(struct rdb_writer *writer) {
    write_out(writer, buffer_span(&writer->piece));
    buffer_clear(&writer->piece);
}

/* Ends each write at a multiple of the piece size, which lets the kernel use large folios. */
static void flush_if_full(struct rdb_writer *writer) {
    struct buffer *piece = &writer->piece;
    if (piece->length >= RDB_WRITER_PIECE_BYTES) {
        const size_t excess = (writer->written_bytes + piece->length) % RDB_WRITER_PIECE_BYTES;
        write_out(writer, span_of(piece->bytes, piece->length - excess));
        buffer_consume(piece, piece->length - excess);
    }
}

/* A large run goes as it is, without a copy. */
static void put(struct rdb_writer *writer, struct span bytes) {
    paging_note_access(bytes.length);
    if (bytes.length < RDB_WRITER_PIECE_BYTES) {
        buffer_append_span(&writer->piece, bytes);
        flush_if_full(writer);
        return;
    }
    flush(writer);
    write_out(writer, bytes);
}

static void put_opcode(struct rdb_writer *writer, enum rdb_opcode opcode) {
    buffer_append_byte(&writer->piece, (char)opcode);
}

/* ---- items ---- */

void rdb_writer_field(struct rdb_writer *writer, const char *name, struct span value) {
    put_opcode(writer, RDB_OPCODE_FIELD);
    rdb_string_append(&writer->piece, span_of_string(name), false);
    rdb_string_append(&writer->piece, value, false);
    flush_if_full(writer);
}

static void put_number_field(struct rdb_writer *writer, const char *name, int64_t number) {
    char text[NUMBER_TEXT_BYTES_MAX];
    rdb_writer_field(writer, name, span_of(text, number_format(text, number)));
}

void rdb_writer_head(struct rdb_writer *writer, const struct rdb_head *head) {
    rdb_writer_field(writer, "redis-ver", span_of_string(head->redis_version));
    put_number_field(writer, "redis-bits", (int64_t)sizeof(void *) * 8);
    put_number_field(writer, "ctime", head->time_ms / 1000);
    put_number_field(writer, "used-mem", (int64_t)head->used_memory);
    put_number_field(writer, "aof-base", head->is_aof_base);
}

void rdb_writer_database(struct rdb_writer *writer, const struct rdb_database *database) {
    put_opcode(writer, RDB_OPCODE_DATABASE);
    rdb_length_append(&writer->piece, database->number);
    if (database->keys > 0) {
        put_opcode(writer, RDB_OPCODE_SIZES);
        rdb_length_append(&writer->piece, database->keys);
        rdb_length_append(&writer->piece, database->volatile_keys);
    }
}

static void put_expiry(struct rdb_writer *writer, int64_t expiry_ms) {
    if (expiry_ms == ENTRY_NO_EXPIRY) {
        return;
    }
    put_opcode(writer, RDB_OPCODE_EXPIRY_MS);
    bytes_store_u64(buffer_reserve(&writer->piece, sizeof(uint64_t)), (uint64_t)expiry_ms);
    buffer_commit(&writer->piece, sizeof(uint64_t));
}

static void put_access(struct rdb_writer *writer, const struct store *store, uint32_t access) {
    enum maxmemory_policy policy = store->options->maxmemory_policy;
    struct entry entry; /* That has nothing else. */
    entry_set_access(&entry, access);
    if (maxmemory_policy_is_lru(policy)) {
        put_opcode(writer, RDB_OPCODE_IDLE);
        rdb_length_append(&writer->piece, store_idle_seconds(store, &entry));
    } else if (maxmemory_policy_is_lfu(policy)) {
        put_opcode(writer, RDB_OPCODE_FREQUENCY);
        buffer_append_byte(&writer->piece, (char)store_frequency(store, &entry));
    }
}

void rdb_writer_key(struct rdb_writer *writer, const struct store *store,
                    const struct image_key *key, uint8_t type) {
    put_expiry(writer, key->expiry_ms);
    put_access(writer, store, key->has_access ? key->access : store_access_new(store));
    buffer_append_byte(&writer->piece, (char)type);
    rdb_compression_append(&writer->keys, &writer->piece, key->key, writer->plan.compresses);
    flush_if_full(writer);
}

static bool is_valkey_hash(const struct rdb_writer *writer, enum value_type type) {
    return writer->plan.is_for_valkey && type == VALUE_EXPIRING_HASH;
}

void rdb_writer_form_element(const struct rdb_writer *writer, enum value_type type,
                             struct span name, struct span value, struct buffer *element) {
    (is_valkey_hash(writer, type) ? valkey_hash_encode_element : value_types[type]->encode_element)(
        name, value, writer->plan.compresses, element);
}

void rdb_writer_elements_key(struct rdb_writer *writer, const struct store *store,
                             const struct image_key *key, uint64_t count) {
    if (is_valkey_hash(writer, key->type)) {
        rdb_writer_key(writer, store, key, RDB_TYPE_VALKEY_HASH);
    } else {
        rdb_writer_key(writer, store, key, value_types[key->type]->rdb_elements);
        rdb_writer_bytes(writer, value_types[key->type]->rdb_front);
    }
    rdb_writer_length(writer, count);
}

void rdb_writer_library(struct rdb_writer *writer, const struct library *library) {
    buffer_append_byte(&writer->piece, (char)LIBRARY_OPCODE);
    rdb_writer_string(writer, library->source);
}

void rdb_writer_length(struct rdb_writer *writer, uint64_t length) {
    rdb_length_append(&writer->piece, length);
}

void rdb_writer_bytes(struct rdb_writer *writer, struct span bytes) {
    put(writer, bytes);
}

void rdb_writer_integer(struct rdb_writer *writer, int64_t number) {
    rdb_integer_append(&writer->piece, number);
}

void rdb_writer_string(struct rdb_writer *writer, struct span string) {
    if (string.length <= RDB_WRITER_COMPRESSED_BYTES_MAX) {
        rdb_compression_append(&writer->values, &writer->piece, string, writer->plan.compresses);
        flush_if_full(writer);
        return;
    }
    rdb_length_append(&writer->piece, string.length);
    put(writer, string);
}

static void put_payload(struct rdb_writer *writer, size_t begin) {
    struct span payload = buffer_span(&writer->payload);
    put(writer, span_of(payload.bytes + begin, payload.length - begin));
    buffer_clear(&writer->payload);
}

typedef uint64_t encode_piece(const struct entry *entry, uint64_t position, bool compresses,
                              struct buffer *payload);

/* The payload is type and body; in a file the key stands between them. */
void rdb_writer_entry(struct rdb_writer *writer, const struct store *store,
                      const struct entry *entry) {
    const struct image_key key = image_key_of(entry, store);
    if (entry_kind(entry) == ENTRY_BLOCK) {
        rdb_writer_key(writer, store, &key, RDB_TYPE_STRING);
        rdb_writer_string(writer, block_span(entry_block(entry)));
        return;
    }
    bool compresses = writer->plan.compresses;
    encode_piece *encode = writer->plan.is_for_valkey ? valkey_encode_piece : value_encode_piece;
    uint64_t position = encode(entry, 0, compresses, &writer->payload);
    rdb_writer_key(writer, store, &key, (uint8_t)writer->payload.bytes[0]);
    put_payload(writer, 1);
    while (position != 0) {
        position = encode(entry, position, compresses, &writer->payload);
        put_payload(writer, 0);
    }
    if (writer->payload.capacity > RDB_WRITER_PIECE_BYTES) {
        buffer_free(&writer->payload);
        writer->payload = BUFFER_EMPTY;
    }
}

int rdb_writer_error(const struct rdb_writer *writer) {
    return writer->error;
}

int rdb_writer_finish(struct rdb_writer *writer) {
    put_opcode(writer, RDB_OPCODE_END);
    flush(writer);
    uint64_t crc = writer->plan.has_checksum ? writer->crc : 0;
    /* No part of what it is the checksum of. */
    char checksum[RDB_CHECKSUM_BYTES];
    bytes_store_u64(checksum, crc);
    buffer_append(&writer->piece, checksum, sizeof(checksum));
    flush(writer);
    return writer->error;
}
