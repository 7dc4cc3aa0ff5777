/* Store: a run of slots, in all databases, with everything that lives in them.
 *
 *   store -> database (made at first use; database.h) -> slot's table -> entries
 *
 * Invariants
 *  1. One thread at a time touches a store: node/worker/store/locks.h.
 *  2. A slot's table keeps its address while keys are only changed or removed. The tables of a
 *     database can move when a key or a slot is added to it, and when it is trimmed.
 *  3. A slot's earliest is never later than the earliest expiry in it, of a key or of an element of
 *     one (it may be too early). A group's is never later than those of its slots, a database's
 *     than those of its groups, the store's than those of its databases. Due producers of a stream
 *     count as an expiry, and their slot has may_have_producers.
 *  4. change_count grows with every insertion, removal and step of compaction. Cells that were
 *     found before must then be looked up again.
 *
 * Data is changed only by effects (core/commands/effect.h), which call the functions below.
 * Memory that a change sets free is freed at once when that is little, else it goes to the
 * graveyard, which store_bury_step() empties a bounded piece at a time.
 */
#ifndef TARN_STORE_STORE_H
#define TARN_STORE_STORE_H

#include "base/hash/hash.h"
#include "base/heap.h"
#include "base/random.h"
#include "base/structures/table.h"
#include "core/store/database.h"
#include "core/store/database_set.h"
#include "core/store/entry.h"
#include "core/store/hash/shapes.h"
#include "core/store/libraries.h"
#include "core/store/pins.h"
#include "core/store/records.h"
#include "core/store/slot.h"
#include "core/store/store_options.h"
#include "core/store/tracked_keys.h"
#include "core/store/watch.h"

#include <stdint.h>

/* A value with more elements than this is freed by the graveyard. */
#define STORE_FREE_AT_ONCE_MAX 64
/* The work of one store_trim_databases(), in slots. */
#define STORE_TRIM_SLOTS_MAX 32768
/* A block from this size on is freed by the background thread: the allocator gives its pages back
 * at once, which takes time. Smaller ones it keeps for a while, which takes less than a message. */
#define STORE_FREE_AWAY_BYTES ((size_t)8 * 1024 * 1024)

/* The bound that an entry sets which expires then: even the last moment is not the same as
 * never. */
static inline int64_t store_earliest_of(int64_t expiry_ms) {
    return expiry_ms == STORE_NO_EARLIEST ? STORE_NO_EARLIEST - 1 : expiry_ms;
}

/* Active expiry walks over small slots and over large ones apart, so that a large one holds up
 * nobody. */
enum { EXPIRY_SMALL, EXPIRY_LARGE, EXPIRY_WALKS };

/* Where a walk is in its current database (expiry_pace.database). */
struct expiry_walk {
    uint32_t slot;       /* index of the slot that it is at, or goes on with */
    bool is_inside;      /* a part of that slot is done */
    uint64_t position;   /* where that part ends: table_scan()'s */
    int64_t earliest_ms; /* of what stays in that part */
};

/* How fast a walk may be: see expiry.h. */
struct expiry_pace {
    uint32_t database; /* that it is in */
    uint32_t rate;     /* units of work per ms */
    uint32_t tokens;   /* units that it may do */
    int64_t filled_ms; /* when tokens were last added */
    uint32_t seen;     /* volatile entries looked at since the rate was last set ... */
    uint32_t expired;  /* ... and how many of them had expired */
};

/* The active_defrag fields of INFO. */
struct compaction_statistics {
    uint64_t hits;     /* objects that were moved */
    uint64_t misses;   /* objects that were visited and left in place */
    uint64_t key_hits; /* likewise for keys */
    uint64_t key_misses;
    uint64_t time_ms; /* the duration of the completed runs */
};

struct store_statistics {
    struct compaction_statistics compaction;
    uint64_t expired_keys;
    uint64_t expired_fields;
    uint64_t swept_producers;  /* visited by active expiry */
    uint64_t expired_messages; /* IDMP messages that active expiry has freed */
    uint64_t evicted_keys;
    uint64_t avoidable_misses; /* an estimate: shadow_cache.h */
    uint64_t lazyfreed_objects;
    uint64_t expired_time_cap_reached;
    double expired_stale_percent;
};

struct grave;
struct open_read;
struct type;

struct store {
    struct heap heap;
    const struct store_options *options;
    uint64_t secret;
    uint32_t slot_first;
    uint32_t slot_count;
    uint32_t database_count;
    const struct database_set *sharded; /* borrowed; NULL means all. See spread_keys.h */
    struct database **databases; /* NULL: it has no keys and no tables; then as many, incoming */
    /* By database: it has lost its tables for being empty since its last flush. */
    bool *is_dropped;
    uint32_t change_count;
    uint32_t flush_count;       /* store_flush() so far, but for visible whole databases */
    uint32_t lru_clock;         /* seconds, 24 bits; set by store_tick() */
    int64_t now_ms;             /* of the tick */
    uint64_t table_steps;       /* buckets split or merged so far: work, counted */
    struct random random;       /* for eviction and LFU, not for replies */
    int64_t expiry_earliest_ms; /* of all databases: no entry expires before */
    struct expiry_pace paces[EXPIRY_WALKS];
    struct expiry_walk walks[EXPIRY_WALKS];
    uint32_t dense_count; /* databases in the dense form: database.h */
    uint32_t trim_next;   /* the database that store_trim_databases() continues with */
    bool has_flushed;     /* since the last store_trim_databases() */
    struct eviction_pool *eviction_pool; /* NULL until the first eviction */
    struct adaptive *adaptive;           /* NULL under other policies: adaptive/adaptive.h */
    struct rebase *rebase;               /* NULL if the policy has never been adaptive */
    struct shadow_cache *shadow;         /* NULL until the first eviction */
    /* The fixed-size parts of `adaptive` and `shadow`, which do not count toward maxmemory. Any
     * thread may read this. */
    atomic_size_t sample_bytes;
    struct watch_table watches;
    struct change_journal *journal; /* NULL until the first optimistic read */
    struct tracked_keys tracked;
    struct list graveyard;
    struct cut *open_cut; /* that is inside a slot of this store, or NULL: see cut.h */
    uint32_t reads_count;
    struct list reads;             /* in the order of their next steps: open_reads.h */
    struct background *background; /* frees large blocks; NULL: the worker itself does */
    uint64_t buried_elements;      /* freed by burials so far */
    uint64_t graveyard_count;
    struct store_statistics statistics;
    struct libraries libraries;          /* of functions; only where slot 0 is */
    struct libraries incoming_libraries; /* of its image, until that takes the slot's place */
    uint64_t *hidden;                    /* a bit per slot, or NULL: hidden_slots.h */
    atomic_uint *versions;               /* keyspace.versions; NULL if this is the only store */
    int64_t *slot_bytes;  /* memory of each, by slot - slot_first; NULL: not counted */
    uint32_t charged;     /* index of the slot that the heap's changes belong to: slot_memory.h */
    size_t settled_bytes; /* of the heap, that have been given to slots */
    struct shapes shapes; /* the field names that its small hashes share */
    struct pins *pins;    /* keyspace.pins */
    struct cold_store *cold;         /* NULL: all values stay in memory. cold/cold.h */
    struct compression *compression; /* NULL until it is first enabled: compression/compression.h */
    struct store_indexes *indexes;   /* NULL without a search index: store_indexes.h */
    struct index_catalog *catalog;   /* the definitions of search indexes: index_catalog.h */
    struct records records;
    struct records incoming_records; /* of images, until these take the place of their slots */
    /* For usage/large_values.h. */
    struct large_values *large_values; /* NULL until the first one */
    int64_t large_countdown;           /* bytes of growth until a key is measured */
    uint64_t large_draws;              /* the state of a random number generator */
};

/* The options stay the caller's and must outlive the store. */
struct store_plan {
    const struct store_options *options;
    uint64_t secret; /* the node's: the same in all its stores */
    uint64_t seed;
    uint32_t slot_first;
    uint32_t slot_count;
    uint32_t database_count;
};
struct store *store_new(const struct store_plan *plan);
void store_free(struct store *store);

/* Sets the tick's clock. */
void store_tick(struct store *store, int64_t now_ms);

static inline uint64_t store_hash(const struct store *store, struct span key) {
    return hash_bytes(key, store->secret);
}

/* Gives the slot a new version, because it changes. */
static inline void store_raise_version(const struct store *store, uint16_t slot) {
    if (UNLIKELY(store->versions != NULL)) {
        atomic_uint *version = &store->versions[slot];
        atomic_store_explicit(version, atomic_load_explicit(version, memory_order_relaxed) + 1,
                              memory_order_relaxed);
    }
}

static inline bool store_owns(const struct store *store, uint16_t slot) {
    return slot - store->slot_first < store->slot_count;
}

/* Whether the database's keys belong to their own slots. Always true without a cluster. */
static inline bool store_is_sharded(const struct store *store, uint32_t database) {
    return store->sharded == NULL || database_set_has(store->sharded, database);
}

/* Whether a transaction over shards has pinned the keys of this database and slot. The keys of a
 * whole database belong to SLOT_ANCHOR. */
static inline bool store_pins(const struct store *store, uint32_t database, uint32_t slot) {
    return pins_any(store->pins) &&
           pins_has(store->pins, store_is_sharded(store, database) ? (uint16_t)slot : SLOT_ANCHOR);
}

/* Returns the slot's table. A slot without keys has either an empty table or NULL. */
static inline struct table *store_table(const struct store *store, uint32_t database,
                                        uint16_t slot) {
    const struct database *found = store->databases[database];
    return found == NULL ? NULL : database_table(found, slot - store->slot_first);
}

static inline struct table_cell *store_find(const struct store *store, uint32_t database,
                                            uint16_t slot, uint64_t hash, struct span key) {
    const struct table *table = store_table(store, database, slot);
    return table == NULL ? NULL : table_find(table, hash, entry_equals_key, &key);
}

/* True if the key is there at that time: one that has expired may be found and is not there. */
bool store_has(const struct store *store, uint32_t database, struct span key, int64_t now_ms);

/* Takes in an entry whose key is not there yet; answers its cell. The table takes its steps of
 * growth after the insertion. The database's tables may move. */
struct table_cell *store_add(struct store *store, uint32_t database, uint16_t slot, uint64_t hash,
                             struct entry *entry);
/* Takes the entry of this cell out and frees it with its value. */
void store_remove(struct store *store, uint32_t database, uint16_t slot, uint64_t hash,
                  struct table_cell *cell);
/* Takes it out without freeing: it is the caller's. */
struct entry *store_take(struct store *store, uint32_t database, uint16_t slot, uint64_t hash,
                         struct table_cell *cell);
/* The entry's expiry changed from one to the other (ENTRY_NO_EXPIRY: none): keeps the counts
 * true. */
void store_expiry_changed(struct store *store, uint32_t database, uint16_t slot, int64_t old_ms,
                          int64_t new_ms);

/* Adds `count`, which may be negative, to the slot's hashes whose fields may expire. store_add()
 * and store_take() count hashes that come and go. */
void store_expiring_changed(struct store *store, uint32_t database, uint16_t slot, int count);
/* An element in the slot expires then; ENTRY_NO_EXPIRY: nothing new. */
void store_elements_expire(struct store *store, uint32_t database, uint16_t slot,
                           int64_t expiry_ms);
/* Schedules active expiry for the producers of a stream in the slot, if it has any. */
void store_note_producers(struct store *store, uint32_t database, uint16_t slot,
                          const struct entry *stream);

/* Drops all keys of a database; they go to the graveyard. Answers how many there were. */
uint64_t store_flush(struct store *store, uint32_t database);
/* Fits the memory and the form of a database to its keys, and frees an empty database that no long
 * read uses. This changes no data. Returns the work that it did, in slots. */
uint32_t store_trim_database(struct store *store, uint32_t database);
/* Does the same for all databases, or until it has done about STORE_TRIM_SLOTS_MAX of work. */
void store_trim_databases(struct store *store);
void store_swap(struct store *store, uint32_t first, uint32_t second);

/* The same for one slot of a database: for a load, in which slots are of different moments. Answers
 * the keys. */
uint64_t store_flush_slot(struct store *store, uint32_t database, uint16_t slot);
void store_swap_slot(struct store *store, uint32_t first, uint32_t second, uint16_t slot);

/* What is to take a slot's place, in all its databases, is gathered beside it: in databases of its
 * own, which stand behind those that are seen (image_load_incoming()). */
static inline uint32_t store_incoming(const struct store *store, uint32_t database) {
    return store->database_count + database;
}
/* The slot holds that from now on, and nothing of what it held. */
void store_take_incoming(struct store *store, uint16_t slot);
/* What has been gathered for the slot goes. */
void store_drop_incoming(struct store *store, uint16_t slot);
/* The same for all slots. */
void store_drop_all_incoming(struct store *store);

/* Keys of a database in this store. */
static inline uint64_t store_keys(const struct store *store, uint32_t database) {
    return store->databases[database] == NULL ? 0 : store->databases[database]->keys;
}

/* The first non-empty slot at or behind `slot`, or SLOTS. */
uint32_t store_next_slot(const struct store *store, uint32_t database, uint32_t slot);
/* A slot's table, with a chance that grows with its keys, or NULL; *slot_found is its slot. */
const struct table *store_random_table(const struct store *store, uint32_t database,
                                       struct random *random, uint16_t *slot_found);
/* Any entry with equal chance, or NULL; *slot_found is its slot. */
struct entry *store_random(const struct store *store, uint32_t database, struct random *random,
                           uint16_t *slot_found);

/* The hash of entries, for table_step(). */
struct table_elements store_elements(const struct store *store);

/* Bytes that one step of a burial gives back, as large allocations and as slabs that become empty,
 * since the system takes its time for them: it ends with the few elements that reach that. */
#define STORE_BURY_STEP_BYTES ((size_t)512 * 1024)

/* Frees up to `elements` of what was dropped, and about STORE_BURY_STEP_BYTES bytes; SIZE_MAX: all.
 * True when nothing is left. buried_elements tells how many went. */
bool store_bury_step(struct store *store, size_t elements);
/* What a type of collection made (core/store/type.h), to be freed by and by. */
void store_bury_large(struct store *store, const struct type *type, void *large);
/* The same for a slot's table that was dropped, with its entries: takes it over. */
void store_bury_dropped(struct store *store, struct table *table);
/* Appends a barrier to the graveyard. Until the barrier is removed, a burial that reaches it takes
 * steps of the read instead of freeing what follows. */
struct grave *store_add_barrier(struct store *store, struct open_read *read);
void store_remove_barrier(struct grave *barrier);

#endif
