/* Change journal: a ring buffer with the hashes of a store's most recently changed keys. A reader
 * notes the journal's position when it reads a key, and can later tell whether the key has changed
 * (core/transactions/read_set.h). Unlike WATCH, a read leaves no state in the store.
 *
 * The journal may report a change that did not happen, but never misses one.
 *
 * Lifecycle: a store creates its journal for the first reader, and keeps it.
 * Thread: the holder of the store's lock. change_journal_scan() needs no lock.
 */
#ifndef TARN_STORE_CHANGE_JOURNAL_H
#define TARN_STORE_CHANGE_JOURNAL_H

#include <stdatomic.h>
#include <stdint.h>

struct change_journal {
    atomic_uint_least64_t end; /* the position of the next entry */
    uint64_t mask;             /* the capacity minus one */
    uint64_t last_key;         /* of the latest entry; 0 if a reader has noted its position since */
    atomic_uint_least64_t keys[];
};

/* Creates a journal with at least this many entries. Release it with memory_free(). */
struct change_journal *change_journal_new(uint32_t entries);

/* Returns the nonzero number that identifies a key, given its store_hash(). */
static inline uint64_t change_journal_key(uint32_t database, uint64_t hash) {
    return (hash + database) | UINT64_C(1) << 63;
}

/* Returns the position at or after which all future changes are recorded. */
static inline uint64_t change_journal_observe(struct change_journal *journal) {
    journal->last_key = 0;
    return atomic_load_explicit(&journal->end, memory_order_relaxed);
}

/* Records a change. Consecutive changes of one key share an entry. */
void change_journal_add(struct change_journal *journal, uint64_t key);
/* Records that any key may have changed. The journal may be NULL. */
void change_journal_add_all(struct change_journal *journal);

typedef void change_journal_visit(void *context, uint64_t key, uint64_t position);

/* Visits the entries from position `since` on. Returns false if some have been overwritten. */
bool change_journal_scan(const struct change_journal *journal, uint64_t since,
                         change_journal_visit *visit, void *context);

#endif
