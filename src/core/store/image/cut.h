/* Cut: the taking of images. Slot after slot, a bounded piece per step, without fork and without
 * copies of the data: what is about to change is serialised first. A slot's image is its content at
 * the moment when its cut began, whatever happens to it meanwhile.
 *
 *   slot -> its tables (one per database) -> buckets
 *                                              -> large values: strings in parts,
 *                                                 collections in pieces (core/store/type.h)
 *
 * Invariants
 *  1. A table's buckets below `next`, those marked `early`, and those that did not exist when the
 *     slot's cut began, are done: what they hold is in the image, or came later. All others hold
 *     exactly what they held then.
 *  2. Before an element of a bucket that is not done changes, comes or goes, the bucket is
 *     serialised (cut_before_change()); a split or merge is a change of its buckets.
 *  3. What a large collection has in a table is walked in the same way. Of the rest the cut has a
 *     reference to what it was. The value is remembered apart from its key, so that the key may
 *     change, move or go.
 *  4. A cut holds tables, not places: a table that is dropped while it is cut becomes the cut's,
 *     which has it freed when it is done.
 *  5. A cold value is serialised by noting its record, which never changes (cut_backlog.h). So
 *     spilling and warming are no changes for a cut.
 *
 * store.open_cut is set only while a slot is half done: small slots are cut whole in one step, and
 * then changes cost nothing. One thread: the store's owner's.
 */
#ifndef TARN_STORE_CUT_H
#define TARN_STORE_CUT_H

#include "core/store/cold/cold_waker.h"
#include "core/store/image/image.h"
#include "core/store/open_reads.h"
#include "core/store/slot_set.h"

/* A step ends once it has serialised so many bytes or looked at so many buckets, of which a slot's
 * begin is one per database; what it overshoots by is one bucket without its large values, or one
 * begin. */
#define CUT_STEP_BYTES ((size_t)64 * 1024)
#define CUT_STEP_BUCKETS 4096
/* Strings and collections beyond these are cut in pieces of their own; a piece ends once it has so
 * many bytes. What no piece ends within is an element. */
#define CUT_BYTES_AT_ONCE ((size_t)64 * 1024)
#define CUT_FIELDS_AT_ONCE 512
/* A record of elements holds so many pieces of a walk at most: the fields of as many buckets. */
#define CUT_FIELD_BUCKETS 32

struct cut;

/* Where the pieces go; all functions are called on the store's thread. */
struct cut_target {
    void *context;
    /* The log position that the slot's image stands for, asked when its cut begins. */
    uint64_t (*position)(void *context);
    /* A full chunk, and the last one of the cut; the target's from here on. */
    void (*chunk)(void *context, struct image_chunk *chunk);
    /* A slot is in its last chunk, which may be given much later. Told for every slot of the cut,
     * empty ones too. */
    void (*slot_done)(void *context, uint16_t slot, uint64_t position, uint64_t keys);
};

struct cut_plan {
    struct store *store;
    struct cut_target target;
    uint32_t slot_first; /* of the store's */
    uint32_t slot_count;
    const struct slot_set *slots; /* only these of them; NULL: all. Outlives the cut */
    /* For a move: only the keys that move with these slots (spread_keys.h), and no records of
     * transactions. NULL: everything. Outlives the cut. */
    const struct slot_set *batch;
    /* Ends behind the slot with which it has so many bytes, as if there were no more; 0: no
     * limit. */
    size_t bytes_max;
    size_t step_bytes; /* CUT_STEP_BYTES, less in tests; cut_set_step() changes it */
    bool has_access;   /* keep access data: maxmemory-policy looks at them */
    bool has_no_packs; /* each warm collection as its elements */
    struct cold_waker waker;
    /* Counts the memory of chunks that wait for cold values; or NULL. */
    atomic_uint_least64_t *memory_bytes;
};

/* Returns the `owner` argument for the functions of image.h. */
static inline const struct store *cut_access_owner(const struct cut_plan *plan) {
    return plan->has_access ? plan->store : NULL;
}

struct cut *cut_new(const struct cut_plan *plan);
/* Ends the cut where it is. */
void cut_free(struct cut *cut);

struct cut_work {
    size_t bytes;
    uint32_t buckets;
};

/* A step; adds what it did to work. True when all slots are done and the last chunk is given. */
bool cut_step(struct cut *cut, struct cut_work *work);

/* Whether steps can do nothing until the plan's waker is called. */
bool cut_awaits_disk(const struct cut *cut);

/* Adds a small slot, whole, to a cut whose plan has no slots. Another cut may be open. Steps then
 * complete the image. False: so many cold values wait that those steps should come next. */
bool cut_add_slot(struct cut *cut, uint16_t slot);

/* How many bytes the next steps may serialise. */
void cut_set_step(struct cut *cut, size_t bytes);

/* Whether the next steps end where a slot does, at the latest. */
void cut_set_end(struct cut *cut, bool is_slot_end);

/* The slot that is half done, if there is one. */
bool cut_is_inside(const struct cut *cut, uint16_t *slot);
/* Bytes that only the cut still has: large strings that were changed since, tables that were
 * dropped, which are estimated by a sample, and what was copied of collections that it has a
 * reference to. Also the early buckets that wait for the disk. */
size_t cut_held_bytes(const struct cut *cut);
/* The part of those bytes that belongs to dropped tables and collections. */
size_t cut_dropped_bytes(const struct cut *cut);
/* What a change of this key may add to them: a large string's bytes, if the key has one, in any
 * database. */
size_t cut_change_bytes(const struct cut *cut, uint16_t slot, uint64_t hash);
/* Whether the cut is walking this table of a collection. It then keeps the addresses of the table
 * and of the collection, but not of buckets or elements. */
bool cut_is_walking(const struct cut *cut, const struct table *fields);
/* Buckets that were serialised before their turn, so far. */
uint64_t cut_early_buckets(const struct cut *cut);

/* ---- what the store tells: each asks for store->open_cut first ---- */

void cut_change(struct cut *cut, uint32_t database, uint16_t slot, uint64_t hash);
void cut_table_step(struct cut *cut, const struct table *table);
void cut_fields_change(struct cut *cut, const struct table *fields, uint64_t hash);
bool cut_take_large(struct cut *cut, const struct entry *entry);
/* A string is about to change in place. If it is very large, the cut exchanges its reference for a
 * paged copy of the unwritten part (base/paging.h), so that the writer needs no copy in memory. */
void cut_unshare_string(struct cut *cut, struct block *block);
void cut_copy(struct cut *cut, size_t bytes);
uint64_t cut_take_database(struct cut *cut, const struct database *database);
void cut_take_table(struct cut *cut, const struct table *place, struct table *content);
struct cut_place {
    const struct database *database;
    struct table *table;
};
void cut_swap_tables(struct cut *cut, const struct cut_place *one, const struct cut_place *other);
void cut_find_moved_table(struct cut *cut, const struct database *database);

/* Call before a key with this hash code is changed, added or removed, so that a running snapshot
 * can save its old state. This hook and the next three also notify the store's long reads. */
static inline void cut_before_change(const struct store *store, uint32_t database, uint16_t slot,
                                     uint64_t hash) {
    if (UNLIKELY(store->open_cut != NULL)) {
        cut_change(store->open_cut, database, slot, hash);
    }
    if (open_reads_exist(store)) {
        open_reads_before_key(store, database, slot, hash);
    }
}

/* table_step() follows, on the table of a slot. */
static inline void cut_before_slot_step(const struct store *store, uint16_t slot,
                                        const struct table *table) {
    if (UNLIKELY(store->open_cut != NULL)) {
        cut_table_step(store->open_cut, table);
    }
    if (open_reads_exist(store)) {
        open_reads_before_slot_step(store, slot, table);
    }
}

/* table_step() follows, on the table of a collection. */
static inline void cut_before_step(const struct store *store, const struct table *table) {
    if (UNLIKELY(store->open_cut != NULL)) {
        cut_table_step(store->open_cut, table);
    }
    if (open_reads_exist(store)) {
        open_reads_before_step(store, table);
    }
}

/* A field of this hash is about to change, come or go. */
static inline void cut_before_field_change(const struct store *store, const struct table *fields,
                                           uint64_t hash) {
    if (UNLIKELY(store->open_cut != NULL)) {
        cut_fields_change(store->open_cut, fields, hash);
    }
    if (open_reads_exist(store)) {
        open_reads_before_change(store, fields, hash);
    }
}

/* A large collection is dropped. True: the cut has taken what the entry has the address of. It may
 * also take the table alone, when the collection had another type as the cut came to it. */
static inline bool cut_takes_large(const struct store *store, const struct entry *entry) {
    return UNLIKELY(store->open_cut != NULL) && cut_take_large(store->open_cut, entry);
}

/* So many bytes of a collection were copied, since others have a reference to them. */
static inline void cut_after_copy(const struct store *store, size_t bytes) {
    if (UNLIKELY(store->open_cut != NULL)) {
        cut_copy(store->open_cut, bytes);
    }
}

/* A database is dropped: the cut takes the tables that it has not done. Answers the elements in
 * them. */
static inline uint64_t cut_takes_database(const struct store *store,
                                          const struct database *database) {
    return UNLIKELY(store->open_cut != NULL) ? cut_take_database(store->open_cut, database) : 0;
}

/* A slot's table, which stood at that place, is dropped: if the cut has not done it, it takes the
 * content, and leaves an empty table. */
static inline void cut_takes_table(const struct store *store, const struct table *place,
                                   struct table *content) {
    if (UNLIKELY(store->open_cut != NULL)) {
        cut_take_table(store->open_cut, place, content);
    }
}

/* The tables of a slot have gone from either place to the other. */
static inline void cut_after_swap(const struct store *store, const struct cut_place *one,
                                  const struct cut_place *other) {
    if (UNLIKELY(store->open_cut != NULL)) {
        cut_swap_tables(store->open_cut, one, other);
    }
}

/* The tables of the database have moved, and the empty ones may be gone: database_rebuild(). */
static inline void cut_after_rebuild(const struct store *store, const struct database *database) {
    if (UNLIKELY(store->open_cut != NULL)) {
        cut_find_moved_table(store->open_cut, database);
    }
}

#endif
