/* Search index: the rows of one definition in one store. It is derived from the store's keys.
 *
 * Invariants
 *  1. A settled index shows exactly one row for each document that it covers, except for documents
 *     in hidden slots, expired ones, and those with a value that does not suit its field. Expired
 *     hash fields are left out. So a reader of a settled index checks none of this. Expiry counts
 *     as of the time that the reader gives to search_index_settle().
 *  2. A key keeps its row number while it exists, and also if it is deleted and created again with
 *     no search_indexes_step() in between. A walk in the order of row numbers thus meets such a key
 *     exactly once, even if a transaction, a script or a RENAME replaces it between two steps.
 *  3. A row holds no address of an entry. Readers keep no address of an index between steps.
 *
 * Work is counted in units of about 10 ns. A function that takes `work_left` subtracts its work,
 * and returns soon after nothing is left. Thread: the store's.
 */
#ifndef TARN_SEARCH_INDEX_H
#define TARN_SEARCH_INDEX_H

#include "core/search/syntax/index_definition.h"
#include "core/store/cold/cold_waker.h"
#include "core/store/store.h"

#define SEARCH_WORK_UNLIMITED (INT64_MAX / 2)
/* The end of the messages about an index that lacks memory. */
#define SEARCH_MEMORY_REMEDIES "Raise maxmemory, free memory, or use FT.DROPINDEX without DD"

struct search_index;
struct vector_column;

/* ---- the indexes of a store ---- */

struct index_wanted {
    uint32_t database;
    struct index_definition *definition;
};

/* Whether maxmemory lets indexes take up existing keys. Writes are indexed in any case. */
enum index_memory {
    INDEX_MEMORY_AVAILABLE,
    INDEX_MEMORY_AWAITED, /* filling waits for eviction, compression or tiered storage */
    INDEX_MEMORY_LACKING, /* filling pauses, and searches fail */
};

/* Gives the store exactly these indexes, which are sorted by database and name. An index with the
 * same database, name and source stays. search_indexes_step() fills the new ones, and the store's
 * graveyard frees the others. */
void search_indexes_adopt(struct store *store, const struct index_wanted *wanted, size_t count);
/* Sets how the store's owner learns that values have been read from disk. Without a waker, settling
 * waits for the disk. This lasts for as long as the store has any index. */
void search_indexes_set_waker(struct store *store, struct cold_waker waker);
/* Sets the state of memory for the following steps, for as long as the store has any index. */
void search_indexes_set_memory(struct store *store, enum index_memory memory);
/* Settles all indexes as of the store's time. Returns whether work remains that need not wait for
 * the disk. Must not be called inside a command, a transaction, a script or a record batch. */
bool search_indexes_step(struct store *store, int64_t *work_left);
/* Returns the index with this name, or NULL. */
struct search_index *search_index_find(const struct store *store, uint32_t database,
                                       struct span name);

/* ---- one index ---- */

struct index_definition *search_index_definition(const struct search_index *index);
/* Returns a random number that identifies the index. Row numbers are valid only with it. A flush or
 * a swap of the database replaces the index. */
uint64_t search_index_serial(const struct search_index *index);
/* Brings the index up to date. Keys and fields that expire after `due_ms` may remain. A command in
 * steps passes the time of its first run, so that steady expirations cannot starve it.
 *
 * Returns false if the work ran out first, values are being read from disk, or memory is short.
 * With more than half of SEARCH_WORK_UNLIMITED, it waits for the disk, and returns false only for
 * INDEX_MEMORY_LACKING. */
bool search_index_settle(struct search_index *index, int64_t due_ms, int64_t *work_left);
/* Whether the last settling has left existing keys unindexed, because of INDEX_MEMORY_LACKING or
 * the process's memory limit (base/headroom.h). Settling goes on once memory is available. */
bool search_index_lacks_memory(const struct search_index *index);

struct index_statistics {
    uint64_t documents;
    uint64_t terms;    /* distinct words */
    uint64_t records;  /* entries of posting lists, and numbers; like `terms`, with hidden keys */
    uint64_t failures; /* documents that are left out because of an unsuitable value */
    uint64_t bytes;    /* including vector_bytes */
    uint64_t vector_bytes;
    uint64_t keys_to_scan; /* an estimate; 0 once the existing keys have been indexed */
    uint64_t paused;       /* the indexes for which search_index_lacks_memory() holds */
};

/* Adds the statistics of the index to `sum`. */
void search_index_count(const struct search_index *index, struct index_statistics *sum);
/* The same for all indexes of the store. */
void search_indexes_count(const struct store *store, struct index_statistics *sum);
/* Calls `visit` for each index of the store that search_index_find() can return. */
void search_indexes_visit(const struct store *store,
                          void (*visit)(void *context, uint32_t database,
                                        const struct search_index *index),
                          void *context);

/* A longer key is truncated in struct index_failure. */
#define INDEX_FAILURE_KEY_BYTES_MAX 1024

/* A document that was left out because of an unsuitable value. It may have changed since. */
struct index_failure {
    int64_t time_ms;
    struct span key;
    struct span cause; /* names the field; empty if there has been no failure */
};

/* Whether `failure` exists, and is at least as recent as `other`. */
static inline bool index_failure_supersedes(const struct index_failure *failure,
                                            const struct index_failure *other) {
    return failure->cause.length != 0 && failure->time_ms >= other->time_ms;
}

/* Returns the latest failure. Its strings are valid until the index changes. */
struct index_failure search_index_last_failure(const struct search_index *index);

/* ---- the rows of a settled index ---- */

/* Finds the row of a key. Returns false if the key has none. */
bool search_index_find_row(const struct search_index *index, struct span key, uint32_t *row);
struct span search_row_key(const struct search_index *index, uint32_t row);
/* Returns a number that changes whenever the row's document may have changed. */
uint64_t search_row_version(const struct search_index *index, uint32_t row);
/* Returns the row's entry, which may be cold. */
const struct entry *search_row_entry(const struct search_index *index, uint32_t row);
/* Gets the first value of a NUMERIC field. Returns false if there is none. */
bool search_row_number(const struct search_index *index, uint32_t row, uint16_t field,
                       double *number);
/* Whether the row's document is a hash that stores the spellings of the row's numbers. */
bool search_row_has_plain_numbers(const struct search_index *index, uint32_t row);
/* Gets the sort value of a SORTABLE field of type TAG or TEXT. Returns false if there is none. */
bool search_row_sort_text(const struct search_index *index, uint32_t row, uint16_t field,
                          struct span *text);
const struct vector_column *search_index_vectors(const struct search_index *index, uint16_t field);

#endif
