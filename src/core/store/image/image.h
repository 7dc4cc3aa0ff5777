/* Image: the content of slots as bytes: what a cut makes, what snapshots hold, and what a replica
 * or a new owner of a slot is sent. A chunk of records; each chunk can be read by itself.
 *
 * A record begins with one byte: kind (low 4 bits) and IMAGE_FLAG_* (high 4 bits). Numbers are
 * varints (base/varint.h), "bytes" a varint length and so many bytes.
 *
 *   KIND  NAME         BEHIND THE FIRST BYTE
 *   0     escape       a byte of kind (5 or 6), a byte of enum value_type, then as that kind
 *   1     slot         slot, database: the records that follow are of this slot
 *   2     string       key, value
 *   3     integer      key, value (zigzag): a string that is this number's text
 *   4     string part  key, total length in bytes, offset, value: a large string, part by part
 *   5     hash pack    key, pack
 *   6     hash fields  key, then per element: length + 1, name, value; then 0
 *   7-14  the same two for lists, sets, sorted sets and streams (core/store/type.h: image_kind);
 *         those of expiring hashes are 5 and 6 with IMAGE_FLAG_STAMPED
 *   15    library      name, source: a library of functions (core/store/libraries.h), in slot 0
 *   16    record       name, value: of a transaction over shards (core/store/records.h). It is an
 *                      escape without flags, whose byte of type is 0
 *   17    catalog      bytes: the definitions of search indexes (core/store/index_catalog.h), in
 *                      slot 0, if there are any. It is an escape like 16
 *   key = bytes, [expiry: 8 bytes, ms since the epoch, little endian], [access data: 3 bytes];
 *   the first with IMAGE_FLAG_EXPIRY, the second with IMAGE_FLAG_ACCESS.
 *
 * A string part with offset > 0, and elements with IMAGE_FLAG_MORE, go on with a key of the same
 * slot, which an earlier record began; the parts of a string come in their order. All others begin
 * a key that was not there.
 *
 * Every later type is written with the escape, and no other type is. A later record that is no
 * collection takes a byte of kind from 16 on. Versions without the escape refuse kind 0 as damage.
 *
 * Kind numbers are permanent. Reading takes bytes from outside: all is checked.
 */
#ifndef TARN_STORE_IMAGE_H
#define TARN_STORE_IMAGE_H

#include "base/buffer.h"
#include "base/list.h"
#include "core/store/type.h"

/* A chunk is given away once it has so many bytes. */
#define IMAGE_CHUNK_BYTES ((size_t)256 * 1024)
/* The room of a new one. A chunk that grew step by step would be copied as often as it is filled,
 * each time into memory that the process has not touched; of one size, the last one's is used
 * again. */
#define IMAGE_CHUNK_ROOM_BYTES (IMAGE_CHUNK_BYTES + IMAGE_CHUNK_BYTES / 4)
/* Values up to this are copied into the chunk, larger ones are hung in by reference; a part of a
 * large string is at most a chunk's size. */
#define IMAGE_COPY_BYTES_MAX BLOCK_BYTES_MIN
#define IMAGE_CHUNK_BLOCKS_MAX (IMAGE_CHUNK_BYTES / IMAGE_COPY_BYTES_MAX + 1)

enum image_kind {
    IMAGE_SLOT = 1,
    IMAGE_STRING = 2,
    IMAGE_INTEGER = 3,
    IMAGE_STRING_PART = 4,
    /* Those of hashes, and in an image_record those of any type. */
    IMAGE_PACK = 5,
    IMAGE_ELEMENTS = 6,
};
/* In a record's first byte only: the kind and the type follow. */
#define IMAGE_ESCAPE 0
/* The kind of a record that is no key's. */
#define IMAGE_LIBRARY 15
/* In an escape only: a record of a transaction over shards. */
#define IMAGE_TRANSACTION_RECORD 16
/* In an escape only: the index catalog. */
#define IMAGE_CATALOG 17

enum {
    IMAGE_FLAG_EXPIRY = 0x10,
    IMAGE_FLAG_ACCESS = 0x20,
    IMAGE_FLAG_RAW = 0x40, /* a string that was changed in place */
    IMAGE_FLAG_STAMPED =
        0x40,               /* a hash whose fields may expire: core/store/hash/expiring_value.h */
    IMAGE_FLAG_MORE = 0x80, /* elements: the key is there already */
};

/* ---- writing ---- */

/* Part of a block, behind `at` bytes of the chunk's own. */
struct image_block {
    struct block *block;
    size_t at;
    size_t offset;
    size_t length;
};

/* Owned by one at a time; travels from the worker that cut it to who stores or sends it. */
struct image_chunk {
    struct list link;
    struct buffer bytes;
    size_t blocks_bytes; /* and those of holes: image_write_cold() */
    uint32_t blocks_count;
    uint16_t slot_first;
    uint16_t slot_last;
    uint8_t rdb_version; /* that an RDB file needs for its values; 0: any */
    bool is_in_stream;   /* the last record of elements is of a stream */
    struct image_block blocks[IMAGE_CHUNK_BLOCKS_MAX];
};

struct image_chunk *image_chunk_new(void);
/* The same with another initial capacity than IMAGE_CHUNK_ROOM_BYTES. */
struct image_chunk *image_chunk_new_sized(size_t room_bytes);
void image_chunk_free(struct image_chunk *chunk);

static inline size_t image_chunk_bytes(const struct image_chunk *chunk) {
    return chunk->bytes.length + chunk->blocks_bytes;
}

/* Bytes of memory that the chunk takes. Blocks are left out: the data has them, too. */
static inline size_t image_chunk_memory_bytes(const struct image_chunk *chunk) {
    return sizeof(*chunk) + chunk->bytes.capacity;
}

/* Appends the whole content, blocks included. */
void image_chunk_join(const struct image_chunk *chunk, struct buffer *content);
/* Gives back the room that the chunk does not use. */
void image_chunk_trim(struct image_chunk *chunk);
/* Makes the block, which has the same records without holes, the chunk's whole content. */
void image_chunk_replace(struct image_chunk *chunk, struct block *content);

/* What the records of a key begin with. */
struct image_key {
    struct span key;
    enum value_type type;
    int64_t expiry_ms; /* ENTRY_NO_EXPIRY: none */
    uint32_t access;
    bool has_access;
    bool is_raw;
};

void image_write_slot(struct image_chunk *chunk, uint16_t slot, uint32_t database);
/* A string up to IMAGE_CHUNK_BYTES or a pack. */
void image_write_entry(struct image_chunk *chunk, const struct entry *entry,
                       const struct store *owner);
/* Writes a cold entry's record with a hole for the value. Returns the hole's offset in the content.
 * image_chunk_bytes() counts holes, and image_chunk_join() leaves them out. */
size_t image_write_cold(struct image_chunk *chunk, const struct entry *entry,
                        const struct store *owner);
/* Writes a compressed entry's record. Returns where the caller must write the decompressed
 * value. */
char *image_write_compressed(struct image_chunk *chunk, const struct entry *entry,
                             const struct store *owner);
void image_write_string_part(struct image_chunk *chunk, const struct image_key *key,
                             struct block *block, size_t offset, size_t length);
/* Begins a record of elements; then the elements, then the end. */
void image_write_elements(struct image_chunk *chunk, const struct image_key *key, bool is_more);
void image_write_element(struct image_chunk *chunk, struct span name, struct span value);
void image_write_elements_end(struct image_chunk *chunk);
/* Appends an element in the form that image_next_element() reads. */
void image_append_element(struct buffer *bytes, struct span name, struct span value);
void image_write_library(struct image_chunk *chunk, const struct library *library);
void image_write_catalog(struct image_chunk *chunk, struct span serialized);
void image_write_transaction_record(struct image_chunk *chunk, const struct record *record);

/* Describes an entry. Here and above, `owner` is the entry's store, or NULL to omit access data. */
struct image_key image_key_of(const struct entry *entry, const struct store *owner);

/* ---- reading ---- */

struct slot_set;

/* Is told of a record of a transaction over shards. The name is valid. */
typedef void image_record_visit(void *context, uint16_t slot, struct span name, struct span value);

struct image_reader {
    struct span rest;
    uint32_t database;
    uint16_t slot;
    bool has_slot;
    bool has_libraries;               /* some came so far */
    struct libraries *libraries;      /* where they go, or NULL */
    struct span catalog;              /* serialized and valid; empty unless it came so far */
    bool has_records;                 /* of transactions: some came so far */
    image_record_visit *visit_record; /* NULL: these records are passed over */
    void *visit_context;
};

enum image_status {
    IMAGE_DONE,
    IMAGE_END,     /* no more records */
    IMAGE_DAMAGED, /* the bytes are no image: the reader's rest begins at what does not fit */
    IMAGE_NO_MEMORY,
};

struct image_record {
    enum image_kind kind;
    bool is_more;
    struct image_key key;
    uint32_t database;
    uint16_t slot;
    struct span value; /* string, part, pack; elements: for image_next_element() */
    int64_t integer;
    uint64_t total;  /* of a string part: bytes of the whole string */
    uint64_t offset; /* likewise: of this part */
};

void image_reader_init(struct image_reader *reader, struct span bytes);
/* The next record of a key; spans point into the bytes. Libraries, the index catalog and the
 * records of transactions are taken on the way. */
enum image_status image_read(struct image_reader *reader, struct image_record *record);
/* After IMAGE_DAMAGED: if the reader stands at an escape that this version does not know, appends
 * "expected ..., found ..." with the escape's numbers, and returns true. */
bool image_report_escape(const struct image_reader *reader, struct buffer *report);
/* Appends the chunk's records of these slots. Returns false if the chunk is corrupt. */
bool image_select_slots(struct span chunk, const struct slot_set *slots, struct buffer *selected);
/* Takes an element from the front of a record's value. False: there are no more. */
bool image_next_element(struct span *elements, struct span *name, struct span *value);

/* Takes a record into the store that owns its slot. DAMAGED: it does not fit what is there. */
enum image_status image_load(struct store *store, const struct image_record *record);
/* The same for what is to take the slot's place: see store_take_incoming(). */
enum image_status image_load_incoming(struct store *store, const struct image_record *record);
/* For image_reader.visit_record, with a store as the context: the same two for the record of a
 * transaction. A record of another store's slot is passed over. */
image_record_visit image_load_transaction_record;
image_record_visit image_load_incoming_transaction_record;

#endif
