#include "core/store/image/image.h"

#include "base/bytes.h"
#include "base/memory.h"
#include "base/paging.h"
#include "base/varint.h"
#include "core/store/adaptive/rebase.h"
#include "core/store/hash/shaped_hash.h"
#include "core/store/index_catalog.h"
#include "core/store/payload/value_codec.h"
#include "core/store/slot_set.h"
#include "core/store/stream/stream_type.h"
#include "core/store/value.h"

#define KIND_MASK 0x0f
/* Behind the first byte of an escaped record: its kind and its type. */
#define ESCAPE_BYTES 2
/* As many bytes as a string may have: proto-max-bulk-len's maximum is far below. */
#define STRING_BYTES_MAX ((uint64_t)1 << 40)

static_assert(VALUE_TYPES <= UINT8_MAX + 1, "a type fits the escape's byte");

/* The bytes with which the record of a transaction begins. */
static const char transaction_head[1 + ESCAPE_BYTES] = {IMAGE_ESCAPE, IMAGE_TRANSACTION_RECORD, 0};
static const char catalog_head[1 + ESCAPE_BYTES] = {IMAGE_ESCAPE, IMAGE_CATALOG, 0};

/* ---- chunks ---- */

struct image_chunk *image_chunk_new(void) {
    return image_chunk_new_sized(IMAGE_CHUNK_ROOM_BYTES);
}

struct image_chunk *image_chunk_new_sized(size_t room_bytes) {
    struct image_chunk *chunk = memory_alloc_zeroed(sizeof(*chunk));
    list_init(&chunk->link);
    /* buffer_reserve() would take twice as much, for a buffer that grows on. */
    chunk->bytes = (struct buffer){.bytes = memory_alloc(room_bytes), .capacity = room_bytes};
    return chunk;
}

void image_chunk_free(struct image_chunk *chunk) {
    for (uint32_t i = 0; i < chunk->blocks_count; i++) {
        block_release(chunk->blocks[i].block);
    }
    buffer_free(&chunk->bytes);
    memory_free(chunk);
}

/* Elements and buckets are never split, so very large ones are copied to paged memory. */
static void reserve_paged(struct buffer *bytes, size_t room_bytes) {
    if (UNLIKELY(bytes->length + room_bytes >= PAGING_BUFFER_BYTES_MIN)) {
        struct paging paging = PAGING_OF_BUFFERS;
        paging_begin(&paging);
        buffer_reserve(bytes, room_bytes);
        paging_end(&paging);
    }
}

void image_chunk_join(const struct image_chunk *chunk, struct buffer *content) {
    reserve_paged(content, image_chunk_bytes(chunk));
    size_t at = 0;
    for (uint32_t i = 0; i < chunk->blocks_count; i++) {
        const struct image_block *part = &chunk->blocks[i];
        buffer_append(content, chunk->bytes.bytes + at, part->at - at);
        buffer_append(content, part->block->bytes + part->offset, part->length);
        at = part->at;
    }
    buffer_append(content, chunk->bytes.bytes + at, chunk->bytes.length - at);
}

void image_chunk_trim(struct image_chunk *chunk) {
    chunk->bytes.capacity = chunk->bytes.length + 1;
    chunk->bytes.bytes = memory_realloc(chunk->bytes.bytes, chunk->bytes.capacity);
}

void image_chunk_replace(struct image_chunk *chunk, struct block *content) {
    ASSERT(content->length == image_chunk_bytes(chunk));
    for (uint32_t i = 0; i < chunk->blocks_count; i++) {
        block_release(chunk->blocks[i].block);
    }
    chunk->blocks[0] =
        (struct image_block){.block = block_hold(content), .length = content->length};
    chunk->blocks_count = 1;
    chunk->blocks_bytes = content->length;
    chunk->bytes.length = 0;
    image_chunk_trim(chunk);
}

/* ---- writing ---- */

static void write_span(struct buffer *bytes, struct span span) {
    varint_append(bytes, span.length);
    buffer_append_span(bytes, span);
}

void image_write_slot(struct image_chunk *chunk, uint16_t slot, uint32_t database) {
    if (image_chunk_bytes(chunk) == 0) {
        chunk->slot_first = slot;
    }
    chunk->slot_last = slot;
    buffer_append_byte(&chunk->bytes, IMAGE_SLOT);
    varint_append(&chunk->bytes, slot);
    varint_append(&chunk->bytes, database);
}

static unsigned flags_of(const struct image_key *key) {
    return (key->expiry_ms != ENTRY_NO_EXPIRY ? IMAGE_FLAG_EXPIRY : 0U) |
           (key->has_access ? IMAGE_FLAG_ACCESS : 0U) | (key->is_raw ? IMAGE_FLAG_RAW : 0U) |
           (key->type == VALUE_EXPIRING_HASH ? IMAGE_FLAG_STAMPED : 0U);
}

static void write_key(struct buffer *bytes, const struct image_key *key) {
    write_span(bytes, key->key);
    if (key->expiry_ms != ENTRY_NO_EXPIRY) {
        bytes_store_u64(buffer_reserve(bytes, sizeof(uint64_t)), (uint64_t)key->expiry_ms);
        buffer_commit(bytes, sizeof(uint64_t));
    }
    if (key->has_access) {
        const char access[ENTRY_ACCESS_BYTES] = {(char)key->access, (char)(key->access >> 8),
                                                 (char)(key->access >> 16)};
        buffer_append(bytes, access, sizeof(access));
    }
}

/* Writes a string's record up to the end of its key. */
static void begin_string(struct buffer *bytes, enum image_kind kind, const struct image_key *key) {
    buffer_append_byte(bytes, (char)(kind | flags_of(key)));
    write_key(bytes, key);
}

/* The same for a collection. KIND is IMAGE_PACK or IMAGE_ELEMENTS. */
static void begin_collection(struct buffer *bytes, enum image_kind kind,
                             const struct image_key *key, bool is_more) {
    const unsigned flags = flags_of(key) | (is_more ? IMAGE_FLAG_MORE : 0U);
    const unsigned pack_kind = value_types[key->type]->image_kind;
    if (pack_kind == IMAGE_ESCAPE) {
        const char head[1 + ESCAPE_BYTES] = {(char)(IMAGE_ESCAPE | flags), (char)kind,
                                             (char)key->type};
        buffer_append(bytes, head, sizeof(head));
    } else {
        /* A later type with a kind of its own would read back as another type, or as flags. */
        ASSERT(key->type <= VALUE_EXPIRING_HASH);
        ASSERT(pack_kind >= IMAGE_PACK && pack_kind + 1 < IMAGE_LIBRARY);
        buffer_append_byte(bytes, (char)((pack_kind + (kind == IMAGE_ELEMENTS)) | flags));
    }
    write_key(bytes, key);
}

struct image_key image_key_of(const struct entry *entry, const struct store *owner) {
    return (struct image_key){
        .key = entry_key(entry),
        .type = value_type_of(entry),
        .expiry_ms = entry_expiry(entry),
        .access = owner == NULL ? 0 : rebase_export(owner, entry_access(entry)),
        .has_access = owner != NULL,
        .is_raw = entry_is_raw(entry),
    };
}

/* A value by reference. */
static void hang_in(struct image_chunk *chunk, struct block *block, size_t offset, size_t length) {
    ASSERT(chunk->blocks_count < IMAGE_CHUNK_BLOCKS_MAX);
    chunk->blocks[chunk->blocks_count++] = (struct image_block){
        .block = block_hold(block),
        .at = chunk->bytes.length,
        .offset = offset,
        .length = length,
    };
    chunk->blocks_bytes += length;
}

/* A reference from a queued chunk makes the next SETRANGE or APPEND copy the whole string, so the
 * parts of longer strings are copied instead. */
#define SHARED_STRING_BYTES_MAX ((size_t)8 * 1024 * 1024)

/* Writes a part of a string, as a copy or as a reference. */
static void write_block(struct image_chunk *chunk, struct block *block, size_t offset,
                        size_t length) {
    varint_append(&chunk->bytes, length);
    if (length <= IMAGE_COPY_BYTES_MAX || block->length > SHARED_STRING_BYTES_MAX) {
        buffer_append(&chunk->bytes, block->bytes + offset, length);
    } else {
        hang_in(chunk, block, offset, length);
    }
}

/* A record of this type begins. */
static void note_type(struct image_chunk *chunk, enum value_type type) {
    chunk->is_in_stream = type == VALUE_STREAM;
    if (type == VALUE_EXPIRING_HASH && chunk->rdb_version < RDB_VERSION_7_4) {
        chunk->rdb_version = RDB_VERSION_7_4;
    }
}

/* Writes a collection that is in its entry. A shaped hash is written as a list pack. */
static void write_pack(struct buffer *bytes, const struct entry *entry) {
    if (entry_is_shaped_hash(entry)) {
        varint_append(bytes, shaped_hash_pack_bytes(entry));
        shaped_hash_append_pack(entry, bytes);
    } else {
        write_span(bytes, entry_content(entry));
    }
}

void image_write_entry(struct image_chunk *chunk, const struct entry *entry,
                       const struct store *owner) {
    struct image_key key = image_key_of(entry, owner);
    note_type(chunk, key.type);
    switch (entry_kind_bits(entry)) {
    case ENTRY_BYTES:
        begin_string(&chunk->bytes, IMAGE_STRING, &key);
        write_span(&chunk->bytes, entry_value(entry));
        break;
    case ENTRY_INTEGER:
        begin_string(&chunk->bytes, IMAGE_INTEGER, &key);
        varint_append(&chunk->bytes, varint_zigzag(entry_integer(entry)));
        break;
    case ENTRY_BLOCK:
        begin_string(&chunk->bytes, IMAGE_STRING, &key);
        write_block(chunk, entry_block(entry), 0, entry_block(entry)->length);
        break;
    default:
        ASSERT(!entry_kind_is_large(entry_kind(entry)));
        begin_collection(&chunk->bytes, IMAGE_PACK, &key, false);
        write_pack(&chunk->bytes, entry);
    }
}

/* Writes a cold entry's record up to its value. Returns the length of the value. */
static size_t begin_cold(struct image_chunk *chunk, const struct entry *entry,
                         const struct store *owner) {
    const struct image_key key = image_key_of(entry, owner);
    const struct cold_locator locator = entry_locator(entry);
    const bool is_large = entry_kind_is_large((enum entry_kind)locator.kind);
    note_type(chunk, key.type);
    if (key.type == VALUE_STRING) {
        begin_string(&chunk->bytes, IMAGE_STRING, &key);
    } else {
        begin_collection(&chunk->bytes, is_large ? IMAGE_ELEMENTS : IMAGE_PACK, &key, false);
    }
    if (!is_large) {
        varint_append(&chunk->bytes, locator.length);
    }
    return locator.length;
}

size_t image_write_cold(struct image_chunk *chunk, const struct entry *entry,
                        const struct store *owner) {
    const size_t length = begin_cold(chunk, entry, owner);
    chunk->blocks_bytes += length;
    return image_chunk_bytes(chunk) - length;
}

char *image_write_compressed(struct image_chunk *chunk, const struct entry *entry,
                             const struct store *owner) {
    const size_t length = begin_cold(chunk, entry, owner);
    char *value = buffer_reserve(&chunk->bytes, length);
    chunk->bytes.length += length;
    return value;
}

void image_write_string_part(struct image_chunk *chunk, const struct image_key *key,
                             struct block *block, size_t offset, size_t length) {
    begin_string(&chunk->bytes, IMAGE_STRING_PART, key);
    varint_append(&chunk->bytes, block->length);
    varint_append(&chunk->bytes, offset);
    write_block(chunk, block, offset, length);
}

void image_write_elements(struct image_chunk *chunk, const struct image_key *key, bool is_more) {
    note_type(chunk, key->type);
    begin_collection(&chunk->bytes, IMAGE_ELEMENTS, key, is_more);
}

void image_write_element(struct image_chunk *chunk, struct span name, struct span value) {
    if (chunk->is_in_stream && stream_type_is_of_8_8(name)) {
        chunk->rdb_version = RDB_VERSION_8_8;
    }
    reserve_paged(&chunk->bytes, name.length + value.length);
    image_append_element(&chunk->bytes, name, value);
}

void image_append_element(struct buffer *bytes, struct span name, struct span value) {
    varint_append(bytes, (uint64_t)name.length + 1);
    buffer_append_span(bytes, name);
    write_span(bytes, value);
}

void image_write_elements_end(struct image_chunk *chunk) {
    buffer_append_byte(&chunk->bytes, 0);
}

void image_write_library(struct image_chunk *chunk, const struct library *library) {
    buffer_append_byte(&chunk->bytes, IMAGE_LIBRARY);
    write_span(&chunk->bytes, library->name);
    write_span(&chunk->bytes, library->source);
}

void image_write_catalog(struct image_chunk *chunk, struct span serialized) {
    buffer_append(&chunk->bytes, catalog_head, sizeof(catalog_head));
    write_span(&chunk->bytes, serialized);
}

void image_write_transaction_record(struct image_chunk *chunk, const struct record *record) {
    buffer_append(&chunk->bytes, transaction_head, sizeof(transaction_head));
    write_span(&chunk->bytes, record->name);
    write_span(&chunk->bytes, record->value);
}

/* ---- reading ---- */

void image_reader_init(struct image_reader *reader, struct span bytes) {
    *reader = (struct image_reader){.rest = bytes};
}

static void skip(struct span *rest, size_t count) {
    *rest = span_of(rest->bytes + count, rest->length - count);
}

static bool read_slot(struct image_reader *reader, struct span *rest) {
    uint64_t slot;
    uint64_t database;
    if (!varint_read(rest, &slot) || !varint_read(rest, &database) || slot >= SLOTS ||
        database >= STORE_DATABASES_MAX) {
        return false;
    }
    reader->slot = (uint16_t)slot;
    reader->database = (uint32_t)database;
    reader->has_slot = true;
    return true;
}

/* Whether this version writes an escape with this kind and this type. */
static bool is_known_escape(unsigned kind, unsigned type) {
    return (kind == IMAGE_PACK || kind == IMAGE_ELEMENTS) && type < VALUE_TYPES &&
           value_types[type] != NULL && value_types[type]->image_kind == IMAGE_ESCAPE;
}

static bool read_escape(struct span *rest, unsigned head, struct image_record *record) {
    const unsigned char *escape = (const unsigned char *)rest->bytes;
    if (rest->length < ESCAPE_BYTES || (head & IMAGE_FLAG_RAW) != 0 ||
        !is_known_escape(escape[0], escape[1])) {
        return false;
    }
    record->kind = (enum image_kind)escape[0];
    record->key.type = (enum value_type)escape[1];
    skip(rest, ESCAPE_BYTES);
    return true;
}

/* Reads a record's kind and type from its first byte, HEAD, or from the escape that follows it.
 * False: there is no such kind or type. */
static bool read_kind(struct span *rest, unsigned head, struct image_record *record) {
    unsigned number = head & KIND_MASK;
    if (number == IMAGE_ESCAPE) {
        return read_escape(rest, head, record);
    }
    record->kind = (enum image_kind)number;
    record->key.type = VALUE_STRING;
    for (unsigned i = 0; number >= IMAGE_PACK && i < VALUE_TYPES; i++) {
        if (value_types[i] != NULL &&
            (number == value_types[i]->image_kind || number == value_types[i]->image_kind + 1U)) {
            record->kind = number == value_types[i]->image_kind ? IMAGE_PACK : IMAGE_ELEMENTS;
            bool is_stamped = i == VALUE_HASH && (head & IMAGE_FLAG_STAMPED) != 0;
            record->key.type = is_stamped ? VALUE_EXPIRING_HASH : (enum value_type)i;
            return true;
        }
    }
    return number > IMAGE_SLOT && number < IMAGE_PACK;
}

static bool read_key(struct span *rest, unsigned flags, struct image_key *key) {
    *key = (struct image_key){
        .type = key->type,
        .expiry_ms = ENTRY_NO_EXPIRY,
        .has_access = (flags & IMAGE_FLAG_ACCESS) != 0,
        .is_raw = key->type == VALUE_STRING && (flags & IMAGE_FLAG_RAW) != 0,
    };
    if (!varint_read_span(rest, &key->key) || key->key.length > ENTRY_KEY_BYTES_MAX) {
        return false;
    }
    if ((flags & IMAGE_FLAG_EXPIRY) != 0) {
        if (rest->length < sizeof(uint64_t)) {
            return false;
        }
        key->expiry_ms = (int64_t)bytes_load_u64(rest->bytes);
        skip(rest, sizeof(uint64_t));
    }
    if (key->has_access) {
        if (rest->length < ENTRY_ACCESS_BYTES) {
            return false;
        }
        const unsigned char *access = (const unsigned char *)rest->bytes;
        key->access = access[0] | (uint32_t)access[1] << 8 | (uint32_t)access[2] << 16;
        skip(rest, ENTRY_ACCESS_BYTES);
    }
    return true;
}

/* True, and what stands there, if an element comes; false at the end or damage. */
static bool read_element(struct span *rest, struct span *name, struct span *value, bool *is_end) {
    uint64_t length;
    *is_end = false;
    if (!varint_read(rest, &length)) {
        return false;
    }
    if (length == 0) {
        *is_end = true;
        return false;
    }
    if (length - 1 > rest->length) {
        return false;
    }
    *name = span_of(rest->bytes, (size_t)length - 1);
    skip(rest, (size_t)length - 1);
    return varint_read_span(rest, value);
}

/* The run of elements up to its end, checked. An empty one is damaged: a key has elements. */
static bool read_elements(struct span *rest, const struct type *type, struct span *elements) {
    const char *start = rest->bytes;
    struct span name;
    struct span value;
    bool is_end;
    bool is_empty = true;
    while (read_element(rest, &name, &value, &is_end)) {
        is_empty = false;
        if (type->is_element != NULL && !type->is_element(name, value)) {
            return false;
        }
    }
    *elements = span_of(start, (size_t)(rest->bytes - start));
    return is_end && !is_empty;
}

bool image_next_element(struct span *elements, struct span *name, struct span *value) {
    bool is_end;
    return read_element(elements, name, value, &is_end);
}

static bool read_content(struct span *rest, struct image_record *record) {
    uint64_t number;
    switch (record->kind) {
    case IMAGE_STRING:
        return varint_read_span(rest, &record->value);
    case IMAGE_INTEGER:
        if (!varint_read(rest, &number)) {
            return false;
        }
        record->integer = varint_unzigzag(number);
        return true;
    case IMAGE_STRING_PART:
        return varint_read(rest, &record->total) && varint_read(rest, &record->offset) &&
               varint_read_span(rest, &record->value) && record->total <= STRING_BYTES_MAX &&
               record->offset <= record->total && record->value.length > 0 &&
               record->value.length <= record->total - record->offset;
    case IMAGE_PACK:
        return varint_read_span(rest, &record->value) &&
               value_types[record->key.type]->is_pack(record->value);
    case IMAGE_ELEMENTS:
        return read_elements(rest, value_types[record->key.type], &record->value);
    case IMAGE_SLOT:
        break;
    }
    return false;
}

static bool read_library(struct image_reader *reader, struct span *rest) {
    struct span name;
    struct span source;
    if (!reader->has_slot || reader->slot != 0 || !varint_read_span(rest, &name) ||
        !varint_read_span(rest, &source)) {
        return false;
    }
    reader->has_libraries = true;
    if (reader->libraries != NULL) {
        libraries_put(reader->libraries, name, source);
    }
    return true;
}

static bool begins_catalog(struct span rest) {
    return rest.length >= sizeof(catalog_head) &&
           memcmp(rest.bytes, catalog_head, sizeof(catalog_head)) == 0;
}

/* Takes the index catalog from the front of the bytes. Returns false if it is corrupt. */
static bool read_catalog(struct image_reader *reader, struct span *rest) {
    struct span serialized;
    skip(rest, sizeof(catalog_head));
    if (!reader->has_slot || reader->slot != 0 || !varint_read_span(rest, &serialized) ||
        !catalog_is_valid(serialized)) {
        return false;
    }
    reader->catalog = serialized;
    return true;
}

/* Whether the bytes begin with the record of a transaction. */
static bool begins_transaction_record(struct span rest) {
    return rest.length >= sizeof(transaction_head) &&
           memcmp(rest.bytes, transaction_head, sizeof(transaction_head)) == 0;
}

/* Takes the record of a transaction from the front of the bytes. False: the record is damaged. */
static bool read_transaction_record(struct image_reader *reader, struct span *rest) {
    struct span name;
    struct span value;
    skip(rest, sizeof(transaction_head));
    if (!reader->has_slot || !varint_read_span(rest, &name) || !record_name_is_valid(name) ||
        !varint_read_span(rest, &value)) {
        return false;
    }
    reader->has_records = true;
    if (reader->visit_record != NULL) {
        reader->visit_record(reader->visit_context, reader->slot, name, value);
    }
    return true;
}

/* Takes the records between those of keys. */
static bool read_between(struct image_reader *reader, struct span *rest) {
    while (rest->length > 0) {
        unsigned kind = (unsigned char)rest->bytes[0];
        bool is_sound;
        if (kind == IMAGE_SLOT || kind == IMAGE_LIBRARY) {
            skip(rest, 1);
            is_sound = kind == IMAGE_SLOT ? read_slot(reader, rest) : read_library(reader, rest);
        } else if (kind == IMAGE_ESCAPE && begins_transaction_record(*rest)) {
            is_sound = read_transaction_record(reader, rest);
        } else if (kind == IMAGE_ESCAPE && begins_catalog(*rest)) {
            is_sound = read_catalog(reader, rest);
        } else {
            break;
        }
        if (!is_sound) {
            return false;
        }
        reader->rest = *rest;
    }
    return true;
}

enum image_status image_read(struct image_reader *reader, struct image_record *record) {
    struct span rest = reader->rest;
    if (!read_between(reader, &rest)) {
        return IMAGE_DAMAGED;
    }
    if (rest.length == 0) {
        return IMAGE_END;
    }
    unsigned head = (unsigned char)rest.bytes[0];
    skip(&rest, 1);
    /* Field by field, because clearing the whole struct takes a quarter of this function's time. */
    record->is_more = (head & IMAGE_FLAG_MORE) != 0;
    record->database = reader->database;
    record->slot = reader->slot;
    record->value = span_of(NULL, 0);
    record->integer = 0;
    record->total = 0;
    record->offset = 0;
    if (!reader->has_slot || !read_kind(&rest, head, record) ||
        (record->is_more && record->kind != IMAGE_ELEMENTS) ||
        !read_key(&rest, head, &record->key) || !read_content(&rest, record)) {
        return IMAGE_DAMAGED;
    }
    reader->rest = rest;
    return IMAGE_DONE;
}

/* Consumes exactly one record of any kind. Returns false if it is corrupt. */
static bool skip_record(struct image_reader *reader) {
    struct span *rest = &reader->rest;
    const unsigned kind = (unsigned char)rest->bytes[0];
    if (kind == IMAGE_SLOT || kind == IMAGE_LIBRARY) {
        skip(rest, 1);
        return kind == IMAGE_SLOT ? read_slot(reader, rest) : read_library(reader, rest);
    }
    if (begins_catalog(*rest)) {
        return read_catalog(reader, rest);
    }
    struct image_record record;
    return begins_transaction_record(*rest) ? read_transaction_record(reader, rest)
                                            : image_read(reader, &record) == IMAGE_DONE;
}

bool image_select_slots(struct span chunk, const struct slot_set *slots, struct buffer *selected) {
    struct image_reader reader;
    image_reader_init(&reader, chunk);
    while (reader.rest.length > 0) {
        const struct span before = reader.rest;
        if (!skip_record(&reader)) {
            return false;
        }
        if (slot_set_has(slots, reader.slot)) {
            buffer_append(selected, before.bytes, before.length - reader.rest.length);
        }
    }
    return true;
}

bool image_report_escape(const struct image_reader *reader, struct buffer *report) {
    const unsigned char *bytes = (const unsigned char *)reader->rest.bytes;
    if (reader->rest.length <= ESCAPE_BYTES || (bytes[0] & KIND_MASK) != IMAGE_ESCAPE ||
        is_known_escape(bytes[1], bytes[2]) || begins_transaction_record(reader->rest) ||
        begins_catalog(reader->rest)) {
        return false;
    }
    buffer_format(
        report,
        "unknown record kind %u of type %u: the data is corrupt or was written by a newer version",
        bytes[1], bytes[2]);
    return true;
}
