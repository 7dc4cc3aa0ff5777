/* Keys of one store that connections look at.
 *
 * WATCH: each watched key has a version that every effect on it, and every flush, raises. A
 * connection remembers the version that it saw; at EXEC an equal version means that nobody changed
 * the key.
 *
 * Commands that wait for a key (node/worker/running/waiter.h): each key has a queue of them, the
 * oldest first. An effect on a key with a queue makes it ready: it joins the list of ready keys,
 * and the worker serves its queue before it runs another command.
 *
 * Cost for keys that nobody looks at: one compare with zero per effect.
 */
#ifndef TARN_STORE_WATCH_H
#define TARN_STORE_WATCH_H

#include "base/heap.h"
#include "base/span.h"
#include "base/structures/table.h"

#include <stdatomic.h>
#include <stdint.h>

struct store;

struct watch {
    struct list queue; /* of struct watch_place */
    struct list ready; /* in the table's list of ready keys, or unlinked */
    uint64_t order;    /* among the keys that became ready, of all stores that share a counter */
    uint64_t version;
    uint64_t touches;  /* by effects, also by those that WATCH ignores */
    uint32_t watchers; /* connections that watch it, places in its queue */
    uint32_t readers;  /* of the watchers, those of watch_add() */
    uint32_t removals; /* places in its queue for which its removal makes it ready */
    uint32_t database;
    uint32_t key_length;
    bool keeps_warm; /* watch_keep_warm() */
    char key[];
};

struct watch_table {
    struct table table; /* of struct watch */
    uint64_t secret;
    uint64_t last_version;
    size_t heap_bytes;              /* that they take of the heap */
    uint64_t watched_keys;          /* keys that have readers */
    uint64_t queues;                /* keys that have one */
    uint64_t removal_queues;        /* keys whose removal makes them ready for somebody */
    struct list ready;              /* oldest first */
    atomic_uint_least64_t *counter; /* of the keys that became ready; NULL: they have no order */
    bool *alarm;                    /* set when a key becomes ready; or NULL */
};

void watch_table_init(struct watch_table *watches, uint64_t secret);

static inline bool watch_table_is_used(const struct watch_table *watches) {
    return watches->table.element_count != 0;
}

/* No key has this version. */
#define WATCH_NO_MEMORY 0

/* One more watcher of this key; answers its version now, or WATCH_NO_MEMORY. */
uint64_t watch_add(struct watch_table *watches, struct heap *heap, uint32_t database,
                   struct span key);
/* One watcher fewer. */
void watch_drop(struct watch_table *watches, struct heap *heap, uint32_t database, struct span key);
/* The version now; the key must be watched. */
uint64_t watch_version(const struct watch_table *watches, uint32_t database, struct span key);
/* A number that grows with every write to the key, also with one that WATCH ignores, such as XACK.
 * The key must be watched. */
uint64_t watch_writes(const struct watch_table *watches, uint32_t database, struct span key);
/* Keeps the value of a watched key in memory until the key has no watcher. For a watcher that keeps
 * a position in the value: a collection that comes back from disk may have other positions. */
void watch_keep_warm(struct watch_table *watches, uint32_t database, struct span key);
/* Whether that was asked for the key, or a command waits for the key. WATCH keeps no value. */
bool watch_is_kept_warm(const struct watch_table *watches, uint32_t database, struct span key);

/* What an effect does to a key. */
enum watch_touch {
    WATCH_CHANGES = 1 << 0, /* WATCH: it has another version */
    WATCH_READIES = 1 << 1, /* who waits for it is to look at it */
    WATCH_ALL = WATCH_CHANGES | WATCH_READIES,
};

/* touch: enum watch_touch. */
void watch_touch(struct watch_table *watches, uint32_t database, struct span key, unsigned touch);
/* Every key of the database that is looked at, and for which exists(key) holds, was changed. */
void watch_touch_database(struct watch_table *watches, uint32_t database,
                          bool (*is_touched)(uint32_t database, struct span key, void *context),
                          void *context);

/* Relocates the table's buckets (base/relocation.h). */
bool watch_table_relocate(struct watch_table *watches, struct relocation *relocation);

/* ---- queues ---- */

struct watch_place {
    struct list link;
    struct watch *watch; /* NULL: it stands in no queue */
    bool minds_removal;  /* a key that is removed is ready for it, too */
};

/* Takes the last place in the key's queue. False: no memory. */
bool watch_join(struct watch_table *watches, struct heap *heap, uint32_t database, struct span key,
                struct watch_place *place);
void watch_leave(struct watch_table *watches, struct heap *heap, struct watch_place *place);

/* The key that became ready first, or NULL. It is not ready any more, and stays until
 * watch_release(). */
struct watch *watch_take_ready(struct watch_table *watches);
/* The key is ready again, before all others. */
void watch_return_ready(struct watch_table *watches, struct watch *watch);
void watch_release(struct watch_table *watches, struct heap *heap, struct watch *watch);
/* All keys that have a queue become ready. */
void watch_ready_all(struct watch_table *watches);

#endif
