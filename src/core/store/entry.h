/* Entry: a key with its value, expiry and access data, in one allocation.
 *
 *   OFFSET  SIZE    MEANING
 *   0       1       kind (low 4 bits), form (2 bits) and ENTRY_FLAG_*
 *   1       3       access data: LRU clock in seconds, or LFU minutes (16 bits) and a counter
 *   4       1 | 4   key length
 *   ...     1 - 4   value length; absent for kinds of fixed size
 *   ...     5 | 8   expiry, absent without ENTRY_FLAG_EXPIRY: 5 bytes are ms since
 *                   ENTRY_NEAR_FIRST_MS, 8 bytes are ms since the epoch
 *   ...     key     bytes
 *   ...     value   even kinds: value length bytes
 *                   odd kinds: 8 bytes, a number (ENTRY_INTEGER) or an address
 *
 * The form gives the sizes of these three numbers. An entry has the first form that holds them,
 * or the next one while it is marked (entry_with_mark()):
 *
 *   FORM          KEY LENGTH  VALUE LENGTH  EXPIRY
 *   ENTRY_SHORT   1           1             5
 *   ENTRY_MEDIUM  1           2             5
 *   ENTRY_FAR     1           2             8
 *   ENTRY_WIDE    4           4             8
 *
 * The 4 bits hold the kinds below ENTRY_KINDS_DIRECT. An entry of a higher kind is escaped: its
 * first byte has ENTRY_ESCAPE_BITS and ENTRY_FLAG_ESCAPED, and it always has a value length. Its
 * value is the pack or the address, and then one byte: the kind less ENTRY_KINDS_DIRECT. So keys,
 * expiries and sizes are found without a test for the escape.
 *
 * All numbers are in the machine's order: an entry never leaves the process. Nothing in it is
 * aligned: it is read by memcpy. An entry belongs to the store whose heap it came from, and to that
 * store's worker.
 */
#ifndef TARN_STORE_ENTRY_H
#define TARN_STORE_ENTRY_H

#include "base/block.h"
#include "base/heap.h"
#include "base/span.h"

#include <stdint.h>

/* The numbers are permanent: digests and escaped image records hold them. A new type takes the next
 * number. */
enum value_type {
    VALUE_STRING,
    VALUE_LIST,
    VALUE_SET,
    VALUE_SORTED_SET,
    VALUE_HASH,
    VALUE_STREAM,
    VALUE_EXPIRING_HASH, /* ours: a hash to clients */
    VALUE_JSON,
    VALUE_BLOOM,
    /* All numbers are below this one. A set of types is a uint32_t (effect_kind_row.types). */
    VALUE_TYPES = 32,
};

/* Strings and cold values have the kinds below 4. Each type of collection has two: 2 * type + 2 is
 * a pack, 2 * type + 3 a large one, whose address the entry holds (core/store/type.h). A new type
 * needs no names here. */
enum entry_kind {
    ENTRY_BYTES = 0,   /* a string, in the entry */
    ENTRY_INTEGER = 1, /* a string that is the decimal text of this number */
    ENTRY_COLD = 2,    /* any type: a struct cold_locator, or a struct compressed_head and more */
    ENTRY_BLOCK = 3,   /* a string of BLOCK_BYTES_MIN bytes or more, or one that grew */
    ENTRY_LIST_PACK = 2 * VALUE_LIST + 2,          /* a list pack */
    ENTRY_LIST_SEQUENCE = 2 * VALUE_LIST + 3,      /* core/store/list/list_value.h */
    ENTRY_SET_PACK = 2 * VALUE_SET + 2,            /* sorted integers, or a list pack */
    ENTRY_SET_LARGE = 2 * VALUE_SET + 3,           /* core/store/set/set_value.h */
    ENTRY_SORTED_PACK = 2 * VALUE_SORTED_SET + 2,  /* a list pack of member, score, member, score */
    ENTRY_SORTED_LARGE = 2 * VALUE_SORTED_SET + 3, /* core/store/sorted_set/sorted_value.h */
    ENTRY_HASH_PACK = 2 * VALUE_HASH + 2,          /* fields and values; or hash/shaped_hash.h */
    ENTRY_HASH_TABLE = 2 * VALUE_HASH + 3,         /* a table of fields */
    ENTRY_STREAM_PACK = 2 * VALUE_STREAM + 2,      /* a stream in the making */
    ENTRY_STREAM_LARGE = 2 * VALUE_STREAM + 3,     /* core/store/stream/stream_value.h */
    /* core/store/hash/expiring_value.h */
    ENTRY_EXPIRING_PACK = 2 * VALUE_EXPIRING_HASH + 2,  /* a list pack */
    ENTRY_EXPIRING_LARGE = 2 * VALUE_EXPIRING_HASH + 3, /* a table and a sequence */
    ENTRY_KINDS_DIRECT = 16,
    ENTRY_KINDS = 2 * VALUE_TYPES + 2,
};

enum entry_form {
    ENTRY_SHORT = 0x00,
    ENTRY_MEDIUM = 0x10,
    ENTRY_FAR = 0x20,
    ENTRY_WIDE = 0x30,
};

enum {
    ENTRY_FLAG_EXPIRY = 0x40,
    ENTRY_FLAG_RAW = 0x80,     /* a string that was changed in place: OBJECT ENCODING says raw */
    ENTRY_FLAG_ESCAPED = 0x80, /* the same bit, with ENTRY_ESCAPE_BITS */
};

#define ENTRY_KIND_MASK 0x0f
#define ENTRY_ESCAPE_BITS 0x0e
#define ENTRY_FORM_MASK 0x30
#define ENTRY_ACCESS_BYTES 3
#define ENTRY_ACCESS_MAX ((1 << (8 * ENTRY_ACCESS_BYTES)) - 1)
#define ENTRY_KEY_BYTES_MAX ((size_t)UINT32_MAX)
#define ENTRY_NO_EXPIRY ((int64_t)-1)
/* An expiry from 2023 to 2057 is stored as an offset of 5 bytes. Any other one takes 8 bytes. */
#define ENTRY_NEAR_FIRST_MS INT64_C(1672531200000)
#define ENTRY_NEAR_BYTES 5
#define ENTRY_NEAR_LAST_MS (ENTRY_NEAR_FIRST_MS + (INT64_C(1) << 8 * ENTRY_NEAR_BYTES) - 1)

static_assert(ENTRY_KINDS_DIRECT == ENTRY_KIND_MASK + 1, "direct kinds fit the first byte");
static_assert(ENTRY_EXPIRING_LARGE < ENTRY_KINDS_DIRECT, "the named kinds are direct");
static_assert(ENTRY_KINDS - ENTRY_KINDS_DIRECT <= UINT8_MAX + 1, "escaped kinds fit their byte");
static_assert(ENTRY_ESCAPE_BITS > ENTRY_BLOCK, "only strings are raw, and none is escaped");
static_assert(ENTRY_ESCAPE_BITS % 2 == 0, "an escaped entry has a value length");

struct entry {
    uint8_t head[4];
    uint8_t rest[];
};

/* Where the parts of an entry are: offsets from its start. */
struct entry_layout {
    uint32_t key_length;
    uint32_t value_length; /* of the bytes behind the key: 8 for kinds of fixed size */
    uint32_t expiry_at;    /* meaningful with ENTRY_FLAG_EXPIRY */
    uint32_t key_at;
};

/* The kind of an entry that is not escaped. Comparing it with a kind below ENTRY_ESCAPE_BITS is
 * right for every entry, so the code for strings uses it in place of entry_kind(). */
static inline enum entry_kind entry_kind_bits(const struct entry *entry) {
    return (enum entry_kind)(entry->head[0] & ENTRY_KIND_MASK);
}

static inline bool entry_has(const struct entry *entry, unsigned flag) {
    return (entry->head[0] & flag) != 0;
}

/* Whether the value is on disk or compressed. Only key, expiry, access data and type can be read
 * then. */
static inline bool entry_is_cold(const struct entry *entry) {
    return entry_kind_bits(entry) == ENTRY_COLD;
}

/* Whether the value is a string in memory. */
static inline bool entry_is_string(const struct entry *entry) {
    return entry_kind_bits(entry) < ENTRY_COLD || entry_kind_bits(entry) == ENTRY_BLOCK;
}

/* A string, warm or cold, that was changed in place. */
static inline bool entry_is_raw(const struct entry *entry) {
    return entry_kind_bits(entry) <= ENTRY_BLOCK && entry_has(entry, ENTRY_FLAG_RAW);
}

static inline bool entry_is_escaped(const struct entry *entry) {
    return UNLIKELY(entry_kind_bits(entry) == ENTRY_ESCAPE_BITS) &&
           entry_has(entry, ENTRY_FLAG_ESCAPED);
}

/* Whether the entry has this type and is not escaped. Cheaper than comparing value_type_of(). */
static inline bool entry_is_direct(const struct entry *entry, enum value_type type) {
    const unsigned pack_mask = (ENTRY_KIND_MASK & ~1) | ENTRY_FLAG_ESCAPED;
    return type == VALUE_STRING ? entry_is_string(entry)
                                : (entry->head[0] & pack_mask) == 2 * (unsigned)type + 2;
}

/* The last byte of an escaped entry. */
__attribute__((pure)) uint8_t entry_escape_byte(const struct entry *entry);

static inline enum entry_kind entry_kind(const struct entry *entry) {
    return entry_is_escaped(entry)
               ? (enum entry_kind)(ENTRY_KINDS_DIRECT + entry_escape_byte(entry))
               : entry_kind_bits(entry);
}

static inline bool entry_kind_is_sized(enum entry_kind kind) {
    return kind % 2 == 0;
}

static inline enum value_type entry_kind_type(enum entry_kind kind) {
    ASSERT_IN_TESTS(kind != ENTRY_COLD);
    return kind <= ENTRY_BLOCK ? VALUE_STRING : (enum value_type)(kind / 2 - 1);
}

static inline enum entry_kind entry_kind_of_pack(enum value_type type) {
    ASSERT(type != VALUE_STRING && type < VALUE_TYPES);
    return (enum entry_kind)(2 * (unsigned)type + 2);
}

/* A collection whose address the entry holds. */
static inline bool entry_kind_is_large(enum entry_kind kind) {
    return kind > ENTRY_BLOCK && !entry_kind_is_sized(kind);
}

static inline enum entry_form entry_form(const struct entry *entry) {
    return (enum entry_form)(entry->head[0] & ENTRY_FORM_MASK);
}

static inline uint32_t entry_form_expiry_bytes(enum entry_form form) {
    return form < ENTRY_FAR ? ENTRY_NEAR_BYTES : (uint32_t)sizeof(int64_t);
}

/* Reads the lengths, whose sizes depend on form and kind. */
static inline struct entry_layout entry_layout(const struct entry *entry) {
    enum entry_form form = entry_form(entry);
    struct entry_layout layout = {.key_length = entry->rest[0], .value_length = sizeof(uint64_t)};
    uint32_t at = 1;
    if (UNLIKELY(form == ENTRY_WIDE)) {
        memcpy(&layout.key_length, entry->rest, sizeof(uint32_t));
        at = sizeof(uint32_t);
    }
    if (entry_kind_is_sized(entry_kind_bits(entry))) {
        if (LIKELY(form == ENTRY_SHORT)) {
            layout.value_length = entry->rest[at++];
        } else if (LIKELY(form != ENTRY_WIDE)) {
            uint16_t length;
            memcpy(&length, entry->rest + at, sizeof(length));
            layout.value_length = length;
            at += (uint32_t)sizeof(length);
        } else {
            memcpy(&layout.value_length, entry->rest + at, sizeof(uint32_t));
            at += (uint32_t)sizeof(uint32_t);
        }
    }
    layout.expiry_at = (uint32_t)sizeof(entry->head) + at;
    layout.key_at = layout.expiry_at +
                    (entry_has(entry, ENTRY_FLAG_EXPIRY) ? entry_form_expiry_bytes(form) : 0);
    return layout;
}

static inline struct span entry_key(const struct entry *entry) {
    struct entry_layout layout = entry_layout(entry);
    return span_of((const char *)entry + layout.key_at, layout.key_length);
}

/* All bytes behind the key. For ENTRY_BYTES they are the string. */
static inline struct span entry_value(const struct entry *entry) {
    struct entry_layout layout = entry_layout(entry);
    return span_of((const char *)entry + layout.key_at + layout.key_length, layout.value_length);
}

/* The string, pack, number or address: the value without the byte of an escape. */
static inline struct span entry_content(const struct entry *entry) {
    ASSERT_IN_TESTS(!entry_is_cold(entry));
    struct span value = entry_value(entry);
    return span_of(value.bytes, value.length - entry_is_escaped(entry));
}

/* ms since the epoch, or ENTRY_NO_EXPIRY. */
static inline int64_t entry_expiry(const struct entry *entry) {
    if (!entry_has(entry, ENTRY_FLAG_EXPIRY)) {
        return ENTRY_NO_EXPIRY;
    }
    const uint8_t *at = (const uint8_t *)entry + entry_layout(entry).expiry_at;
    if (LIKELY(entry_form(entry) < ENTRY_FAR)) {
        uint32_t low;
        memcpy(&low, at, sizeof(low));
        return ENTRY_NEAR_FIRST_MS + ((int64_t)at[sizeof(low)] << 32 | low);
    }
    int64_t expiry_ms;
    memcpy(&expiry_ms, at, sizeof(expiry_ms));
    return expiry_ms;
}

static inline uint32_t entry_access(const struct entry *entry) {
    return (uint32_t)entry->head[1] | (uint32_t)entry->head[2] << 8 |
           (uint32_t)entry->head[3] << 16;
}

static inline void entry_set_access(struct entry *entry, uint32_t access) {
    entry->head[1] = (uint8_t)access;
    entry->head[2] = (uint8_t)(access >> 8);
    entry->head[3] = (uint8_t)(access >> 16);
}

/* For table_find(): sought is a struct span *. */
static inline bool entry_equals_key(const void *element, const void *sought) {
    const struct span *key = sought;
    struct entry_layout layout = entry_layout(element);
    return layout.key_length == key->length &&
           memcmp((const char *)element + layout.key_at, key->bytes, key->length) == 0;
}

/* What a new entry is made of. */
struct entry_plan {
    enum entry_kind kind;
    bool is_raw;       /* strings only */
    int64_t expiry_ms; /* or ENTRY_NO_EXPIRY */
    uint32_t access;
    struct span key;
    struct span value;     /* kinds with a size; bytes NULL leaves the content unwritten */
    struct span value_end; /* ENTRY_BYTES: what follows value, or empty */
    uint64_t fixed;        /* kinds of fixed size: the number or address */
};

size_t entry_bytes(const struct entry *entry); /* as asked from heap_packed_alloc() */
struct entry *entry_new(struct heap *heap, const struct entry_plan *plan);
/* The allocation alone: what it points at is the caller's to free. */
void entry_free(struct heap *heap, struct entry *entry);
/* Makes entry what plan says, in its place when the size class allows, else anew. plan.key must be
 * the entry's own key; plan.value must not point into the entry. Answers where it is now. */
struct entry *entry_rewrite(struct heap *heap, struct entry *entry, const struct entry_plan *plan);
/* entry_new() and entry_rewrite() for a plan whose kind is below ENTRY_KINDS_DIRECT. SET calls
 * these, and saves the test for the escape. */
struct entry *entry_new_direct(struct heap *heap, const struct entry_plan *plan);
struct entry *entry_rewrite_direct(struct heap *heap, struct entry *entry,
                                   const struct entry_plan *plan);
/* Makes the content of an entry of a sized kind content_bytes long, keeping what fits of it; the
 * rest is unwritten. In its place when the size class allows. Answers where the entry is now. */
struct entry *entry_resize(struct heap *heap, struct entry *entry, size_t content_bytes);
/* A plan that would make the same entry; spans point into it. */
struct entry_plan entry_plan_of(const struct entry *entry);

/* Sets the expiry, or takes it away. In its place if the new one has the size of the old one.
 * Answers where the entry is now. */
struct entry *entry_with_expiry(struct heap *heap, struct entry *entry, int64_t expiry_ms);

/* Sets or clears a hint that compression should skip this entry. No bit is free for it, so a marked
 * entry has a wider form than it needs. Most changes of the entry clear the mark, and the mark is
 * not set if it would cost much memory. Returns the entry's new address. */
struct entry *entry_with_mark(struct heap *heap, struct entry *entry, bool is_marked);
bool entry_is_marked(const struct entry *entry);

/* Typed views of the content. */
static inline uint64_t entry_fixed(const struct entry *entry) {
    ASSERT_IN_TESTS(!entry_is_cold(entry));
    uint64_t fixed;
    struct entry_layout layout = entry_layout(entry);
    memcpy(&fixed, (const char *)entry + layout.key_at + layout.key_length, sizeof(fixed));
    return fixed;
}

static inline void entry_set_fixed(struct entry *entry, uint64_t fixed) {
    struct entry_layout layout = entry_layout(entry);
    memcpy((char *)entry + layout.key_at + layout.key_length, &fixed, sizeof(fixed));
}

static inline int64_t entry_integer(const struct entry *entry) {
    return (int64_t)entry_fixed(entry);
}

static inline struct block *entry_block(const struct entry *entry) {
    return (struct block *)(uintptr_t)entry_fixed(entry); // NOLINT
}

/* Turns an entry that holds an address into a string of the same size. The caller now owns what the
 * address points at. */
static inline void entry_empty(struct entry *entry) {
    ASSERT(!entry_kind_is_sized(entry_kind(entry)));
    unsigned kind = entry_is_escaped(entry) ? ENTRY_BYTES : ENTRY_INTEGER;
    entry->head[0] = (uint8_t)((entry->head[0] & ~(unsigned)ENTRY_KIND_MASK) | kind);
    entry_set_fixed(entry, 0);
}

/* What a large collection's type made. */
static inline void *entry_large(const struct entry *entry) {
    return (void *)(uintptr_t)entry_fixed(entry); // NOLINT
}

#define COLD_LOCATOR_KIND_MAX 127U
#define COLD_LOCATOR_ELEMENTS_MAX 2047U
#define COLD_LOCATOR_FILE_BITS 13

/* The content of an entry whose value is on disk (core/store/cold/cold.h). */
struct cold_locator {
    uint32_t kind : 7;          /* of the warm entry */
    uint32_t is_compressed : 1; /* never in an entry; see entry_locator() */
    uint32_t elements : 11;     /* their number, up to COLD_LOCATOR_ELEMENTS_MAX */
    uint32_t file : COLD_LOCATOR_FILE_BITS;
    uint32_t offset;
    uint32_t length;
};
static_assert(sizeof(struct cold_locator) == 12, "a locator has no padding");
static_assert(ENTRY_KINDS <= COLD_LOCATOR_KIND_MAX, "all kinds fit a locator");

#define COMPRESSED_DICTIONARY_BITS 5
#define COMPRESSED_LENGTH_BITS 18

/* The start of a compressed entry's content (core/store/compression/compression.h). Its first two
 * fields are those of a locator. Except for a string, a struct compressed_collection follows.
 * The rest is an LZ4 block. */
struct compressed_head {
    uint32_t kind : 7;
    uint32_t is_compressed : 1;
    uint32_t is_thorough : 1;
    uint32_t dictionary : COMPRESSED_DICTIONARY_BITS;
    uint32_t last_offset : COMPRESSED_LENGTH_BITS; /* the original length, less 1 */
};
static_assert(sizeof(struct compressed_head) == 4, "a head has no padding");

#define COMPRESSED_PLAIN_BYTES_MAX ((1U << 21) - 1)

struct compressed_collection {
    uint32_t elements : 11;    /* as in a locator */
    uint32_t plain_bytes : 21; /* entry_plain_bytes(), up to COMPRESSED_PLAIN_BYTES_MAX */
};

/* Returns the offset of the LZ4 block in the content. */
static inline size_t compressed_head_bytes(struct compressed_head head) {
    return sizeof(head) + (head.kind > ENTRY_BLOCK ? sizeof(struct compressed_collection) : 0);
}

static inline struct compressed_head entry_compressed_head(const struct entry *entry) {
    ASSERT_IN_TESTS(entry_is_cold(entry));
    struct compressed_head head;
    memcpy(&head, entry_value(entry).bytes, sizeof(head));
    return head;
}

static inline bool entry_is_compressed(const struct entry *entry) {
    return entry_is_cold(entry) && entry_compressed_head(entry).is_compressed;
}

static inline bool entry_is_on_disk(const struct entry *entry) {
    return entry_is_cold(entry) && !entry_compressed_head(entry).is_compressed;
}

/* Describes a cold value. A compressed one has its original length, but no file and no offset. */
struct cold_locator entry_locator(const struct entry *entry);
/* Returns the memory that a compressed value needs when it is plain. For a collection, that differs
 * from its serialized length. */
size_t entry_plain_bytes(const struct entry *entry);

/* The type of a cold entry's value. */
__attribute__((pure)) enum value_type entry_cold_type(const struct entry *entry);

/* The content, for writing. */
static inline unsigned char *entry_content_bytes(struct entry *entry) {
    struct entry_layout layout = entry_layout(entry);
    return (unsigned char *)entry + layout.key_at + layout.key_length;
}

#endif
