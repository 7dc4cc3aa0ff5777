/* Value codec: one value in the form that Redis' DUMP and RDB files give it: a type byte, and a
 * body of lengths and strings (core/store/payload/rdb_form.h). Both together are a payload.
 *
 *   TYPE  VALUE       BODY                                               WRITTEN
 *   0     string      string                                             yes
 *   1     list        count, then the elements, a string each            for large ones
 *   2     set         count, then the members, a string each             but for integers
 *   3     sorted set  count, then member and score as text               no
 *   4     hash        count, then field and value, a string each         for tables
 *   5     sorted set  count, then member and score as 8 bytes            for large ones
 *   7     of a module module_form.h                                      for these types
 *   9     hash        string: a zipmap (Redis 2.4)                       no
 *   10    list        string: a ziplist                                  no
 *   11    set         string: sorted integers (set_value.h)              for these
 *   12    sorted set  string: a ziplist of members and scores            no
 *   13    hash        string: a ziplist of fields and values             no
 *   14    list        count, then ziplists, a string each                no
 *   16    hash        string: a list pack of fields and values           for list packs
 *   17    sorted set  string: a list pack of members and scores          for list packs
 *   18    list        count, then per node 1 and an element, or 2 and    for list packs
 *                     a list pack
 *   20    set         string: a list pack (Redis 7.2)                    no
 *   15    stream      core/store/stream/stream_codec.h                   no
 *   19    stream      the same, from Redis 7.0 on                        yes
 *   21    stream      the same, from Redis 7.2 on                        no
 *   22 to 25: hashes with fields that expire, see expiring_codec.h       24 for these
 *   26    stream      the same, from Redis 8.6 on                        no
 *   27    stream      the same, from Redis 8.8 on                        where 19 cannot hold it
 *   29 to 32: hashes of Redis 8.10, see hash_template.h                  no
 *   22 of Valkey, and 22, 30 and 31 of Dragonfly: payload_translation.h  no
 *
 * Each type byte is a row of the table in value_codec.c, which names the function that decodes it.
 * From type byte 22 on, Redis, Valkey and Dragonfly mean different things by the same byte. Which
 * of them wrote a payload follows from the version in the header of its file, or in its footer. The
 * log and images have no such version, so a payload from outside goes through value_translate()
 * first. Types that Tarn lacks have a row too, with a name and, if it is known, the layout.
 *
 * Decoding takes hostile payloads: all lengths are checked, packs are walked whole, fields that
 * come twice and bytes behind the value are refused. It makes a value_content, which no key
 * has yet, and changes nothing: a command decodes first, then emits. As in redis-server the limits
 * of the configuration decide whether a hash becomes a pack or a table.
 *
 * Thread: that of the store.
 */
#ifndef TARN_STORE_VALUE_CODEC_H
#define TARN_STORE_VALUE_CODEC_H

#include "core/store/payload/rdb_form.h"
#include "core/store/place.h"

/* The versions that are written: that of Redis 7.0, and later ones for forms that it does not
 * know. */
#define RDB_VERSION_7_0 10
#define RDB_VERSION_7_2 11
#define RDB_VERSION_7_4 12
#define RDB_VERSION_8_8 14
/* Later ones that are read. No release of Redis writes version 16. */
#define RDB_VERSION_8_10 15
#define RDB_VERSION_8_12 17
#define RDB_VERSION_VALKEY 80 /* 9.0 and 9.1; also written, for a Valkey */
#define RDB_VERSION_VALKEY_9_2 81
#define RDB_TYPES 29

/* The type bytes that are written. Valkey has those from RDB_TYPE_VALKEY_HASH on for itself. */
enum {
    RDB_TYPE_STRING = 0,
    RDB_TYPE_LIST = 1,
    RDB_TYPE_SET = 2,
    RDB_TYPE_HASH = 4,
    RDB_TYPE_SORTED_SET = 5,
    RDB_TYPE_SET_INTEGERS = 11,
    RDB_TYPE_HASH_PACK = 16,
    RDB_TYPE_SORTED_SET_PACK = 17,
    RDB_TYPE_LIST_NODES = 18,
    RDB_TYPE_STREAM_7_0 = 19,
    RDB_TYPE_STREAM_7_2 = 21,  /* in translations */
    RDB_TYPE_VALKEY_HASH = 22, /* for a Valkey that asks */
    RDB_TYPE_HASH_EXPIRING = 24,
    RDB_TYPE_STREAM_8_6 = 26, /* as it came */
    RDB_TYPE_STREAM_8_8 = 27,
};

/* ---- types ---- */

bool rdb_version_is_read(unsigned version);
/* Tells whether the version is one of Redis 8.10 or later, which have hash templates. */
bool rdb_version_has_templates(unsigned version);
/* "hash as a ziplist", also for types that are not read; NULL: there is no such type. */
const char *rdb_type_name(uint8_t type, unsigned version);
/* Whether Tarn can read this value. For a module's value, `body` must begin with the id. */
bool rdb_value_is_read(uint8_t type, unsigned version, struct span body);
/* Tells whether the layout of the type is known, so that value_extent_find() can find its end. */
bool rdb_type_has_layout(uint8_t type, unsigned version);
/* Tells whether Tarn lacks the type, but has commands that write it at the source, such as SADD. */
bool rdb_type_shares_commands(uint8_t type, unsigned version);
/* Appends what a value is that cannot be taken, such as: sparse array; module value of "vectorset".
 * The module's name is from the start of the body. */
void rdb_type_describe(uint8_t type, unsigned version, struct span body, struct buffer *text);
/* Appends the name that a module's number has, which is written as a length. Nothing if `bytes`
 * does not begin with such a number. */
#define RDB_MODULE_NUMBER_BYTES ((size_t)9)
void rdb_module_name_append(struct span bytes, struct buffer *text);

/* Whether the payload is a stream with producers or released entries, which needs Redis 8.8. */
bool value_payload_needs_8_8(struct span payload);
/* The version of the footer behind this payload: the oldest one that has its form, so that older
 * servers take it. */
uint16_t value_payload_version(struct span payload);

#define VALUE_EXTENT_DEPTH 3

/* How far a body reaches, for who reads a file piece by piece. Where a search stands. */
struct value_extent {
    const char *item; /* the next one of the type: see value_codec.c */
    /* Counts that are not at their end. */
    struct value_extent_round {
        const char *first;
        uint64_t left;
    } rounds[VALUE_EXTENT_DEPTH];
    size_t depth;
    uint64_t chunked_bytes; /* that are left of a string in chunks */
    size_t length;          /* bytes of the body that were seen whole */
    size_t needed;          /* INCOMPLETE: at least so many bytes are to be there */
};

/* The type must have a layout. Hashes with a template use hash_template_extent_begin() instead. */
void value_extent_begin(struct value_extent *extent, uint8_t type, unsigned version);
/* bytes: the body's first ones, more than in the call before. DONE: length is that of the body.
 * What was seen is not looked at again. */
enum rdb_status value_extent_find(struct value_extent *extent, struct span bytes);

/* ---- writing ---- */

/* No payload of this entry is longer. Walks over a large collection. */
size_t value_encoded_bytes_max(const struct entry *entry);
/* Appends the payload; compresses: strings of more than 20 bytes by LZF where that gains. */
void value_encode(const struct entry *entry, bool compresses, struct buffer *payload);
/* A collection in its type's form of elements (struct type: rdb_elements), piece by piece: what
 * `encode` of a type may be, or call. */
uint64_t value_encode_elements(const struct entry *entry, uint64_t position, bool compresses,
                               struct buffer *payload);
/* Any value piece by piece: struct type's `encode`. */
uint64_t value_encode_piece(const struct entry *entry, uint64_t position, bool compresses,
                            struct buffer *payload);

/* ---- reading ---- */

enum value_decode_status {
    VALUE_DECODED,
    VALUE_DAMAGED,
    VALUE_EMPTY,       /* a collection without elements: no such value exists */
    VALUE_UNSUPPORTED, /* a type that is not read */
    VALUE_NO_MEMORY,
};

/* What a string that could not be read means for the value. */
static inline enum value_decode_status value_decode_failure(enum rdb_status status) {
    return status == RDB_NO_MEMORY ? VALUE_NO_MEMORY : VALUE_DAMAGED;
}

/* A value without a key. `bytes` may point into the payload. */
struct value_content {
    enum entry_kind kind; /* ENTRY_KINDS: nothing, or put already */
    struct span bytes;    /* kinds with a size */
    char *owned;          /* where bytes stand, if not in the payload; or NULL */
    uint64_t fixed;       /* the other kinds: a number or an address */
    bool wants_large;     /* of value_decode_large() */
    bool is_rounded;      /* numbers of a JSON document lost digits */
};

#define VALUE_CONTENT_EMPTY ((struct value_content){.kind = ENTRY_KINDS})

/* Makes a payload from outside one that value_decode() and every log take. version: of its file or
 * footer. If it has a later form, its translation is appended to `room`, and *payload points there;
 * otherwise it stays as it is. DECODED, DAMAGED, UNSUPPORTED or NO_MEMORY. */
enum value_decode_status value_translate(struct span *payload, unsigned version,
                                         struct buffer *room);

/* Decodes a payload for this store. Only if DECODED there is something in content, to be put or
 * freed while the payload still stands. */
enum value_decode_status value_decode(struct store *store, struct span payload,
                                      struct value_content *content);
/* The same for a collection that will be made large, however small it is: a sorted set keeps the
 * sign of a zero then, which a pack has not. */
enum value_decode_status value_decode_large(struct store *store, struct span payload,
                                            struct value_content *content);
/* Begins to decode a payload of many elements in steps (decoding.h). False: nothing has begun, and
 * value_decode() is for this payload. */
struct decoding;
bool value_decode_begin(struct store *store, struct span payload, struct decoding *decoding);
void value_content_free(struct store *store, struct value_content *content);

/* Takes the content of a collection for another key. A large one leaves its entry, whose key must
 * be deleted next. A pack stays in its entry, which must not change until the content is put. */
struct value_content value_content_take(struct place *place);

/* Puts the content in the place of what the key has, if anything; content is empty afterwards.
 * access: the entry's access data, or VALUE_ACCESS_NEW. The place's cell is true afterwards. */
#define VALUE_ACCESS_NEW ((int64_t)-1)
struct value_content_put {
    struct value_content *content;
    int64_t expiry_ms;
    int64_t access;
};
void value_content_put(struct place *place, const struct value_content_put *put);

#endif
