/* Database: the tables and expiry bounds of one database in one store, by slot.
 *
 * A database has an array of tables. Once anything in it can expire, it has a second array with the
 * expiry bounds. A slot has the same position in both. The memory of a database follows its keys,
 * because the arrays have one of two forms:
 *
 *   dense    Every slot has a position, which is its index.
 *   sparse   Only the slots in use have positions. References lead from a slot to its position:
 *
 *            +--------------------+----------------------+--------------------+
 *            | tables, in the     | references, hashed   | references, sorted |
 *            | order of first use | by slot, for lookups | by slot, for walks |
 *            +--------------------+----------------------+--------------------+
 *
 * A slot that becomes empty keeps its position. Only database_rebuild() frees positions, adds
 * capacity or changes the form. The store decides when (store.c).
 *
 * Invariants
 *  1. A table keeps its address until the next database_rebuild().
 *  2. `keys`, `volatile_keys`, `expiring_hashes` and `buckets_bytes` are the sums over the
 *     slots. A group's key count is the sum over its slots.
 *  3. A group's bound is never later than the bounds of its slots. The database's bound is never
 *     later than any of these.
 *  4. In the dense form, a bit of `non_empty` is set exactly for the slots that have keys.
 *
 * An `index` is a slot minus the store's first slot. A search that finds nothing returns SLOTS.
 * One thread at a time, as for the store.
 */
#ifndef TARN_STORE_DATABASE_H
#define TARN_STORE_DATABASE_H

#include "base/structures/table.h"
#include "core/store/slot_set.h"

#define STORE_GROUP_SLOTS 128
#define STORE_NO_EARLIEST INT64_MAX
/* The capacity that selects the dense form in database_rebuild(). */
#define DATABASE_DENSE UINT32_MAX
#define DATABASE_NO_INDEX UINT16_MAX

/* Expiry of one slot, beside the hot headers. */
struct slot_expiry {
    int64_t earliest_ms; /* no entry expires before; STORE_NO_EARLIEST when none does */
    uint32_t volatile_count;
    uint32_t expiring_hashes : 31; /* keys with elements that may expire */
    bool may_have_producers : 1;   /* of streams; cleared by a walk that finds nothing to expire */
};

/* Returns whether nothing in the slot can expire. */
static inline bool slot_expiry_is_empty(const struct slot_expiry *expiry) {
    return expiry->volatile_count == 0 && expiry->expiring_hashes == 0 &&
           !expiry->may_have_producers;
}

/* Everything that a database has for one slot. */
struct slot_content {
    struct table table;
    struct slot_expiry expiry;
};

struct slot_reference {
    uint16_t index; /* DATABASE_NO_INDEX in a free cell of the hash table */
    uint16_t position;
};

/* Summaries of STORE_GROUP_SLOTS slots each, which let searches skip most slots. */
struct slot_groups {
    uint32_t keys[SLOTS / STORE_GROUP_SLOTS];
    int64_t earliest_ms[SLOTS / STORE_GROUP_SLOTS];
    uint64_t non_empty[]; /* dense form only: a bit for each slot */
};

struct database {
    struct table *tables;
    struct slot_reference *hashed; /* NULL in the dense form */
    struct slot_expiry *expiries;  /* NULL until the first expiry */
    struct slot_groups *groups;    /* NULL if the capacity is at most STORE_GROUP_SLOTS */
    uint64_t keys;
    uint64_t volatile_keys;
    uint64_t expiring_hashes;
    uint64_t buckets_bytes; /* table_buckets_bytes() */
    int64_t earliest_ms;
    uint16_t slot_count;
    /* For the sparse form; 0 in the dense form. */
    uint16_t hash_mask;
    uint16_t sparse_count; /* positions in use */
    uint16_t sparse_capacity;
};

/* ---- lifecycle ---- */

/* Returns an empty, sparse database with capacity for one slot. */
struct database *database_new(uint32_t slot_count);
/* Frees the database, but not the buckets and entries of its tables. */
void database_free(struct database *database);
/* Moves the slots that have keys to new memory. `capacity` is DATABASE_DENSE, or a number of
 * slots that is at least 1 and at least database_filled_slots(). */
void database_rebuild(struct database *database, uint32_t capacity);
/* Returns the database's memory, without the buckets and entries of its tables. */
size_t database_bytes(const struct database *database);
/* Estimates the memory of the tables' buckets in constant time, as table_bytes() does. */
size_t database_tables_bytes(const struct database *database);
/* Counts the slots that have keys. */
uint32_t database_filled_slots(const struct database *database);

static inline bool database_is_dense(const struct database *database) {
    return database->hashed == NULL;
}

/* Returns the sorted references of a sparse database. */
static inline struct slot_reference *database_sorted(const struct database *database) {
    return database->hashed + database->hash_mask + 1;
}

/* ---- one slot ---- */

/* Returns the next cell to try. The sequence reaches every cell of a table whose size is a power of
 * two. Linear probing would be slow, because the slot ranges of a shard form long runs. */
static inline uint32_t database_next_probe(uint32_t probe) {
    return 5 * probe + 1;
}

/* Returns the slot's reference in a sparse database, or NULL. */
static inline const struct slot_reference *database_find(const struct database *database,
                                                         uint32_t index) {
    for (uint32_t probe = index;; probe = database_next_probe(probe)) {
        const struct slot_reference *cell = &database->hashed[probe & database->hash_mask];
        if (LIKELY(cell->index == index)) {
            return cell;
        }
        if (cell->index == DATABASE_NO_INDEX) {
            return NULL;
        }
    }
}

/* Returns the slot's table. A slot without keys has either an empty table or NULL. */
static inline struct table *database_table(const struct database *database, uint32_t index) {
    if (LIKELY(database_is_dense(database))) {
        return &database->tables[index];
    }
    const struct slot_reference *found = database_find(database, index);
    return found == NULL ? NULL : &database->tables[found->position];
}

/* Returns the slot's expiry bound and counts. A slot in which nothing expires may have NULL. */
static inline struct slot_expiry *database_expiry(const struct database *database, uint32_t index) {
    if (database->expiries == NULL) {
        return NULL;
    }
    if (LIKELY(database_is_dense(database))) {
        return &database->expiries[index];
    }
    const struct slot_reference *found = database_find(database, index);
    return found == NULL ? NULL : &database->expiries[found->position];
}

/* Returns the number of the slot's keys that have an expiration time. */
static inline uint32_t database_volatile_keys(const struct database *database, uint32_t index) {
    const struct slot_expiry *expiry = database_expiry(database, index);
    return expiry == NULL ? 0 : expiry->volatile_count;
}

/* Creates the empty table of a slot that has none. The database must have a free position. */
struct table *database_add_table(struct database *database, uint32_t index);
/* Creates the expiry bounds of a database that has none, and returns the slot's. */
struct slot_expiry *database_add_expiries(struct database *database, uint32_t index);

/* As database_expiry(), but never returns NULL. The slot must have a table. */
static inline struct slot_expiry *database_obtain_expiry(struct database *database,
                                                         uint32_t index) {
    struct slot_expiry *expiry = database_expiry(database, index);
    return LIKELY(expiry != NULL) ? expiry : database_add_expiries(database, index);
}

/* Returns by how much a table's only bucket grows with its first or second key. */
static inline size_t database_first_bucket_growth(uint32_t keys) {
    return keys == 1 ? TABLE_SHORT_BUCKET_BYTES
                     : sizeof(struct table_bucket) - TABLE_SHORT_BUCKET_BYTES;
}

/* Counts a key that was just added to the slot's table. The caller counts the table's steps. */
static inline void database_count_added(struct database *database, uint32_t index,
                                        const struct table *table) {
    database->keys++;
    if (table->element_count <= 2) {
        database->buckets_bytes += database_first_bucket_growth(table->element_count);
    }
    if (LIKELY(database->groups != NULL)) {
        database->groups->keys[index / STORE_GROUP_SLOTS]++;
        if (table->element_count == 1 && database_is_dense(database)) {
            database->groups->non_empty[index / 64] |= UINT64_C(1) << index % 64;
        }
    }
}

/* Counts a key that was just removed from the slot's table. The caller counts the table's steps,
 * one of which frees the bucket of an empty table. */
static inline void database_count_removed(struct database *database, uint32_t index,
                                          const struct table *table) {
    database->keys--;
    if (table->element_count == 1) {
        database->buckets_bytes -= database_first_bucket_growth(2);
    }
    if (LIKELY(database->groups != NULL)) {
        database->groups->keys[index / STORE_GROUP_SLOTS]--;
        if (table->element_count == 0 && database_is_dense(database)) {
            database->groups->non_empty[index / 64] &= ~(UINT64_C(1) << index % 64);
        }
    }
}

/* Lowers the bounds of the slot's group and of the database to the slot's bound. */
static inline void database_lower_bounds(struct database *database, uint32_t index,
                                         int64_t earliest_ms) {
    struct slot_groups *groups = database->groups;
    if (groups != NULL && earliest_ms < groups->earliest_ms[index / STORE_GROUP_SLOTS]) {
        groups->earliest_ms[index / STORE_GROUP_SLOTS] = earliest_ms;
    }
    if (earliest_ms < database->earliest_ms) {
        database->earliest_ms = earliest_ms;
    }
}

/* Empties a slot that has a table, and returns its former content. */
struct slot_content database_take_slot(struct database *database, uint32_t index);
/* Installs content in a slot whose table is empty. */
void database_put_slot(struct database *database, uint32_t index,
                       const struct slot_content *content);

/* ---- searches ---- */

/* Returns the first slot with keys at or after `index`. */
uint32_t database_next_slot(const struct database *database, uint32_t index);
/* The same among the slots whose bits are set in `bitmap`. */
uint32_t database_next_slot_of(const struct database *database, const uint64_t *bitmap,
                               uint32_t index);
/* Adds the indexes of all slots with keys to an empty set. */
void database_mark_filled_slots(const struct database *database, struct slot_set *indexes);
/* Returns the first slot at or after `index` that has keys with an expiration time. */
uint32_t database_next_volatile_slot(const struct database *database, uint32_t index);
/* Returns the slot of the key with this rank, if keys are counted in the order of their slots. The
 * rank must be below database->keys. */
uint32_t database_slot_of_rank(const struct database *database, uint64_t rank);

/* Visits the slots that have keys in ascending order, faster than database_next_slot() can. Start
 * with a zeroed walk. The database must not change meanwhile. */
struct database_walk {
    uint32_t index; /* of the slot that was returned last */
    uint32_t next;  /* the next word of `non_empty`, or the next sorted reference */
    uint64_t bits;  /* the rest of the current word */
};

/* Returns the table of the walk's next slot, or NULL at the end. */
static inline const struct table *database_walk_next(const struct database *database,
                                                     struct database_walk *walk) {
    if (database_is_dense(database)) {
        while (walk->bits == 0) {
            if (walk->next * 64 >= database->slot_count) {
                return NULL;
            }
            walk->bits = database->groups->non_empty[walk->next++];
        }
        walk->index = (walk->next - 1) * 64 + (uint32_t)__builtin_ctzll(walk->bits);
        walk->bits &= walk->bits - 1;
        return &database->tables[walk->index];
    }
    while (walk->next < database->sparse_count) {
        const struct slot_reference slot = database_sorted(database)[walk->next++];
        if (database->tables[slot.position].element_count > 0) {
            walk->index = slot.index;
            return &database->tables[slot.position];
        }
    }
    return NULL;
}

/* ---- groups, for active expiry. A database without `groups` is a single group. ---- */

/* Returns the index after the last slot of this slot's group. */
uint32_t database_group_end(const struct database *database, uint32_t index);
/* Returns the bound of this slot's group. */
static inline int64_t database_group_earliest_ms(const struct database *database, uint32_t index) {
    return database->groups == NULL ? database->earliest_ms
                                    : database->groups->earliest_ms[index / STORE_GROUP_SLOTS];
}
/* Returns the first slot from `index` to the end of its group whose bound is at most now_ms. */
uint32_t database_next_due_slot(const struct database *database, uint32_t index, int64_t now_ms);
/* Raises the bound of this slot's group to the lowest bound of its slots. */
void database_tighten_group(struct database *database, uint32_t index);
/* Raises the bound of the database to the lowest bound of its groups. */
void database_tighten(struct database *database);

#endif
