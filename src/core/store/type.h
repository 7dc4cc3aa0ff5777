/* Type: what a type of collection implements. All that treats keys whatever their type (images,
 * digests, DUMP, COPY, MIGRATE, freeing, DEBUG, the tools) uses these functions and knows no type.
 * Strings are no collection: they are treated directly.
 *
 * A collection has one of two forms, and a kind of entry for each (core/store/entry.h):
 *   pack   all of it stands in the entry, as bytes that are the same in any process
 *   large  the entry holds the address of what the type made
 *
 * Invariants
 *  1. A collection is a run of elements. An element is a name and a value, and either may be empty:
 *     the field and value of a hash, a member and its score. Collections are equal when they have
 *     the same elements, in any order and form: where the order counts, the name is the place.
 *  2. What `table`, `walk` and `encode` answer is good until the collection changes.
 *  3. A large collection has any number of elements. So `walk`, `encode` and `free` do a piece, a
 *     bounded one, and tell where they end.
 *
 * The rows stand in types.c; README.md has the recipe for a new one. One thread: the store's.
 */
#ifndef TARN_STORE_TYPE_H
#define TARN_STORE_TYPE_H

#include "base/buffer.h"
#include "base/hash/sha1.h"
#include "core/store/store.h"

struct cloning;

typedef void element_visit(struct span name, struct span value, void *context);

#define ELEMENT_SCRATCH_BYTES 32

/* One element, with room for what the collection keeps as a number. */
struct element {
    struct span name;
    struct span value;
    uint64_t token; /* no other element has it, nor 0 */
    char name_scratch[ELEMENT_SCRATCH_BYTES];
    char value_scratch[ELEMENT_SCRATCH_BYTES];
};

/* What decides whether elements may be a pack. */
struct pack_size {
    size_t count;
    size_t longest_bytes; /* the longest name or value */
    size_t bytes;         /* all of them */
};

/* The elements that clients see if elements expire: those whose time has not come. */
struct type_view {
    size_t (*count)(const struct entry *entry, int64_t now_ms);
    void (*each)(const struct entry *entry, int64_t now_ms, element_visit *visit, void *context);
    /* As `scan` and `random` of a type; there is an element to draw. */
    uint64_t (*scan)(const struct store *store, const struct entry *entry, int64_t now_ms,
                     uint64_t position, element_visit *visit, void *context);
    void (*random)(const struct entry *entry, int64_t now_ms, struct random *random,
                   struct element *element);
};

struct type {
    /* ---- what there is ---- */
    const char *name;                                   /* TYPE's word */
    const char *(*encoding)(const struct entry *entry); /* OBJECT ENCODING's word */
    size_t (*count)(const struct entry *entry);
    /* Visits the elements from the position on: 0 is the first. Answers where it goes on, 0 at the
     * end. visit must not change the collection; its spans are good until it returns. */
    uint64_t (*walk)(const struct entry *entry, uint64_t position, element_visit *visit,
                     void *context);
    /* A step of HSCAN, SSCAN or ZSCAN, likewise: an element that is there from the first call to
     * the last is visited, whatever the steps do. A pack is visited whole. NULL: of types that have
     * no such command. */
    uint64_t (*scan)(const struct store *store, const struct entry *entry, uint64_t position,
                     element_visit *visit, void *context);
    /* Any element, each with about the same chance; likewise. */
    void (*random)(const struct entry *entry, struct random *random, struct element *element);
    /* Appends the payload of core/store/payload/value_codec.h in pieces. The first position is 0,
     * and so is the one after the last piece. An element takes no more than its bytes and
     * 2 * RDB_STRING_MORE_BYTES_MAX, unless the type has `encoded_bytes_max`. */
    uint64_t (*encode)(const struct entry *entry, uint64_t position, bool compresses,
                       struct buffer *payload);
    /* The most bytes that `encode` needs, or NULL if a walk over the elements tells. */
    size_t (*encoded_bytes_max)(const struct entry *entry);
    /* The payload of a large collection whose elements come one by one: this type byte, what all
     * have at the front, a count, and so many elements as encode_element() appends them. 0: there
     * is no such form; then it has to be in memory as a whole for an RDB file. */
    uint8_t rdb_elements;
    struct span rdb_front;
    void (*encode_element)(struct span name, struct span value, bool compresses,
                           struct buffer *payload);
    /* The part of an element's value that digests compare, if equal collections may differ in the
     * value's bytes. It may be written to scratch. NULL: digests compare the whole value. */
    struct span (*compared)(struct span name, struct span value,
                            char scratch[ELEMENT_SCRATCH_BYTES]);
    /* Mixes all elements into the digest, as core/store/image/debug_digest.h says. */
    void (*debug_digest)(const struct entry *entry, unsigned char digest[SHA1_BYTES]);

    /* ---- building: the functions that take a cell keep it true ---- */
    struct span empty; /* a pack without elements: what value_begin() makes */
    /* Adds an element; of types without a table they come in the order of a walk. One that has the
     * same name is replaced: then false. */
    bool (*add)(struct store *store, struct table_cell *cell, struct span name, struct span value);
    /* Makes a pack large. */
    void (*unpack)(struct store *store, struct table_cell *cell);
    /* Elements of this size may be a pack by the limits of now. */
    bool (*fits_pack)(const struct store_options *options, const struct pack_size *size);
    /* The bytes, which may come from outside, are a pack with elements. Names that come twice need
     * not be found: a start would take much longer. */
    bool (*is_pack)(struct span bytes);
    /* So may these of an element; NULL: all are. */
    bool (*is_element)(struct span name, struct span value);
    /* Each effect that changes elements changes one, and has its name as `field`: so a very large
     * collection can be put together in parts (core/execute/merge_parts.h). Not where the name is a
     * place. */
    bool has_names;
    /* The kind of the image records of packs (core/store/image/image.h); runs of elements have the
     * next one. No kind is left: a new type has 0, which is IMAGE_ESCAPE. */
    uint8_t image_kind;

    /* ---- elements that expire; NULL: they do not, and clients see them all ---- */
    const struct type_view *view;
    /* When the first one does, or ENTRY_NO_EXPIRY. */
    int64_t (*earliest)(const struct entry *entry);

    /* ---- large collections ---- */
    /* Bytes beyond the entry; samples as for value_memory_bytes(). */
    size_t (*memory_bytes)(const struct store *store, const struct entry *entry, size_t samples);
    /* Adds the next piece of the entry to its clone (cloning.h). NULL: `walk` and `add` do that. */
    void (*clone)(struct cloning *cloning, const struct entry *entry);
    /* Frees about so many elements, which it counts down to 0. True: all has gone. */
    bool (*free)(struct store *store, void *large, size_t *elements);
    /* Relocates the parts of *large, and finally *large itself (base/relocation.h). Positions of
     * walks stay valid. Returns false if it was suspended. */
    bool (*relocate)(struct store *store, void **large, struct relocation *relocation);
    /* The hash table that has the elements, or NULL. With a table, a position is the number of a
     * bucket, and a piece is one bucket. Then the type must tell cuts before it changes elements
     * (core/store/image/cut.h). */
    struct table *(*table)(const struct entry *entry);
    /* For types that have elements outside their table, such as the integers of a set. Gives a cut
     * one more reference to these elements, or NULL if there are none; `free` drops it. Changes of
     * the entry then copy what they change (cut_after_copy()), so the cut sees the old state. */
    void *(*hold)(struct store *store, const struct entry *entry);
    /* Called when the entry is freed, but a cut still reads its table since before the collection
     * changed its type. The cut owns the table from then on: the entry must not free it. */
    void (*leave_table)(const struct entry *entry);
};

/* The rows. An element of a hash is a field with its value, one of a set a member without a value,
 * one of a sorted set a member with its score. The name of a list's element is its place. Streams
 * are described in core/store/stream/stream_type.h. */
extern const struct type hash_type;
extern const struct type expiring_type; /* hashes with fields that expire */
extern const struct type list_type;
extern const struct type set_type;
extern const struct type sorted_type;

/* NULL for strings and for types that do not exist. */
extern const struct type *const value_types[VALUE_TYPES];

/* The type of a warm or cold value. */
static inline enum value_type value_type_of(const struct entry *entry) {
    if (UNLIKELY(entry_is_cold(entry))) {
        return entry_cold_type(entry);
    }
    return entry_is_string(entry) ? VALUE_STRING : entry_kind_type(entry_kind(entry));
}

/* The row of a warm collection. */
static inline const struct type *type_of(const struct entry *entry) {
    ASSERT(!entry_is_cold(entry));
    return value_types[value_type_of(entry)];
}

#endif
