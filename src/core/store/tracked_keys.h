/* Tracked keys: the keys of one store that clients have cached, and the readers of each.
 *
 *   store -> slot -> table -> tracked key: name, ids of its readers
 *
 * As in Redis, a key is tracked by its name alone, in all databases, and need not exist. Each slot
 * has its own table, so the keys of a slot that moves are found without a walk over the others.
 * node/worker/tracking/tracking.h decides when a key is added and when its readers are told.
 *
 * Memory comes from the store's heap, and counts for no slot. Thread: the store's holder.
 */
#ifndef TARN_STORE_TRACKED_KEYS_H
#define TARN_STORE_TRACKED_KEYS_H

#include "base/list.h"
#include "base/span.h"

#include <stdatomic.h>
#include <stdint.h>

struct place;
struct relocation;
struct slot_set;
struct store;

struct tracked_key {
    uint32_t name_length;
    uint32_t readers_count;
    uint64_t readers[]; /* ascending. The name follows behind the room for them */
};

struct tracked_keys {
    atomic_size_t count;         /* any thread may read it */
    bool is_broadcast;           /* some client may want to hear of every key */
    size_t readers_count;        /* of all keys together */
    size_t heap_bytes;           /* that they take of the heap */
    struct tracked_slots *slots; /* NULL until a key is added */
    struct list dropped;         /* of struct tracked_slots: tracked_keys_drop_all() */
};

static inline size_t tracked_keys_count(const struct tracked_keys *tracked) {
    return atomic_load_explicit(&tracked->count, memory_order_relaxed);
}

/* False: no change in this store concerns any client's cache. */
static inline bool tracked_keys_are_used(const struct tracked_keys *tracked) {
    return (tracked_keys_count(tracked) | tracked->is_broadcast) != 0;
}

/* Adds the reader to the key at `place`, unless it is there. Answers the number of the key's
 * readers, or 0 if there is no memory for its name. */
uint32_t tracked_keys_add(const struct place *place, uint64_t reader);
/* Marks the keys of these slots for tracked_keys_take_lost(). */
void tracked_keys_lose(struct store *store, const struct slot_set *slots);

/* Each of these removes one key and answers it, or NULL if there is none: the key at `place`, a key
 * chosen by chance, or a key that was marked as lost. The caller frees it. */
struct tracked_key *tracked_keys_take(const struct place *place);
struct tracked_key *tracked_keys_take_any(struct store *store);
struct tracked_key *tracked_keys_take_lost(struct store *store);

struct span tracked_key_name(const struct tracked_key *key);
void tracked_key_free(struct store *store, struct tracked_key *key);

/* Forgets all keys at once. tracked_keys_free_step() gives their memory back. */
void tracked_keys_drop_all(struct store *store);
/* Frees up to `count` dropped keys. True when none is left. */
bool tracked_keys_free_step(struct store *store, size_t count);

/* Relocates the keys and their tables (base/relocation.h). */
bool tracked_keys_relocate(struct store *store, struct relocation *relocation);

#endif
