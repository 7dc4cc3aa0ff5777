/* Open reads: the registry of a store's reads that take several steps. Each read shows the data as
 * it was when the read began. The kinds of reads are in core/commands/long_read/.
 *
 * Invariants
 *  1. Every read is told before a bucket of keys or fields changes. These calls are part of the
 *     hooks of snapshots (core/store/image/cut.h).
 *  2. A read never owns deleted data. It puts a barrier into the graveyard ahead of that data, and
 *     a burial that reaches the barrier advances the read. So any number of reads and a snapshot
 *     can share a value, and code that waits for the graveyard also gets the value's memory back.
 *  3. Compaction does not move a collection's `struct table` while a read refers to it.
 *  4. A database keeps its address while a read refers to it, but its tables can move (store.h).
 *
 * One thread: the store's.
 */
#ifndef TARN_STORE_OPEN_READS_H
#define TARN_STORE_OPEN_READS_H

#include "core/store/store.h"

struct open_read;

/* The changes that a read needs to know of. Each function may be NULL. */
struct read_hooks {
    /* A bucket of a collection is about to change. The table may be that of any collection. */
    void (*before_bucket)(struct open_read *read, const struct table *table, uint32_t index);
    /* The same for a bucket of keys. The table may be in any database. */
    void (*before_keys)(struct open_read *read, uint16_t slot, const struct table *table,
                        uint32_t index);
    /* A member of the read's sorted set is about to be changed or freed. */
    void (*before_member)(struct open_read *read, const void *allocation);
    /* The content of a slot's table is about to be dropped, or to move to another database. */
    void (*before_slot)(struct open_read *read, uint16_t slot, const struct table *table,
                        bool is_dropped);
};

struct open_read {
    /* Set by the owner. */
    struct store *store;
    const struct read_hooks *hooks;
    /* Reads up to about this many elements. The last step calls open_read_remove(). */
    void (*step)(struct open_read *read, size_t elements);
    bool (*may_step)(struct open_read *read); /* false: the read waits for memory */
    const struct table *fields;               /* of the collection that is being read, or NULL */
    const struct database *database;          /* whose keys are being read, or NULL */

    struct list link;
    struct grave *barrier; /* or NULL */
};

void open_read_add(struct open_read *read);
void open_read_remove(struct open_read *read);
/* Keeps everything that is buried from now on until the read has ended. */
void open_read_delay_burials(struct open_read *read);

static inline bool open_reads_exist(const struct store *store) {
    return UNLIKELY(store->reads_count != 0);
}

/* Takes a step of the read whose turn it is. Returns false if no read may take one. */
bool open_reads_step(struct store *store);
/* Whether a read refers to this table of a collection. */
bool open_reads_use(const struct store *store, const struct table *fields);
/* Whether a read refers to this database. */
bool open_reads_use_database(const struct store *store, const struct database *database);

/* ---- what the store tells ---- */

/* A field with this hash is about to be changed, added or removed. `table` may be NULL. */
void open_reads_before_change(const struct store *store, const struct table *table, uint64_t hash);
/* The same for a key. */
void open_reads_before_key(const struct store *store, uint32_t database, uint16_t slot,
                           uint64_t hash);
/* table_step() follows, on the table of a collection. */
void open_reads_before_step(const struct store *store, const struct table *table);
/* The same for the table of a slot. */
void open_reads_before_slot_step(const struct store *store, uint16_t slot,
                                 const struct table *table);
void open_reads_before_member(const struct store *store, const struct table *members,
                              const void *allocation);
void open_reads_before_slot(const struct store *store, uint16_t slot, const struct table *table,
                            bool is_dropped);
/* The database is about to be buried. */
void open_reads_before_flush(const struct store *store, const struct database *database);
/* The collection with this table, which may be NULL, is being deleted. Returns whether a read still
 * needs it. It must then be buried, however small it is. */
bool open_reads_keep(const struct store *store, const struct table *fields);

#endif
