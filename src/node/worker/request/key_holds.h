/* Key holds: keys whose writes wait, while they are on their way to another server (MIGRATE) or
 * from one (a long RESTORE). Reads go on, and keys expire and are evicted. But the fields of a held
 * hash do not expire: MIGRATE deletes only keys that are as they were sent.
 *
 * A write that names a held key, in whatever database, waits until it is let go; so does one that
 * names none, since it may mean any (FLUSHALL, SWAPDB, scripts without declared keys). A script
 * may write keys that it does not name, so it waits for all; in a cluster only for those of the
 * slots that it names. The end of any hold wakes all requests that wait for a key.
 *
 * A *narrow* hold delays only the writes and scripts that name its key. Its holder must cope with
 * changes by the others, as a long RENAME or COPY does.
 *
 * Thread: any. A key is held with the lock of its store, or under a stop. So earlier commands are
 * done, and later ones see the hold.
 */
#ifndef TARN_WORKER_KEY_HOLDS_H
#define TARN_WORKER_KEY_HOLDS_H

#include "base/io/mutex.h"
#include "base/list.h"
#include "node/worker/state/node.h"

#define KEY_HOLDS_BUCKETS 256

struct queued_command;
struct request;

struct key_hold {
    struct list link;
    uint64_t hash;
    struct span key;   /* stays the holder's */
    const void *owner; /* who holds it */
    bool is_unsharded; /* the key is in an unsharded database, so its slot is SLOT_ANCHOR */
    bool is_narrow;
    bool is_command; /* the holder is a long command, which awaits no other server */
};

/* The kind of operation that holds a request's keys. If several do, the highest value applies. */
enum key_holder : uint8_t { KEY_HOLDER_NONE, KEY_HOLDER_COMMAND, KEY_HOLDER_TRANSFER };

struct key_holds {
    struct mutex mutex;
    atomic_size_t count;
    atomic_size_t wide_count;     /* of the holds that are not narrow */
    atomic_size_t transfer_count; /* of the holds without is_command; none of them is narrow */
    struct list buckets[KEY_HOLDS_BUCKETS];
};

struct key_holds *key_holds_new(void);
void key_holds_free(struct key_holds *holds);

/* False: another owner holds the key. What this one holds already is not held again; then the hold
 * is not linked. */
bool key_holds_add(struct node *node, struct key_hold *hold);
/* Ends the hold if it is linked, and wakes the parked requests. */
void key_holds_remove(struct node *node, struct key_hold *hold);
/* Makes every worker run a tick, in which blocked commands look at their keys again. */
void key_holds_wake(struct node *node);

static inline bool key_holds_any(const struct node *node) {
    return node->key_holds != NULL &&
           atomic_load_explicit(&node->key_holds->count, memory_order_relaxed) != 0;
}

bool key_holds_has_key(const struct node *node, struct span key);
/* The command writes what is held. */
bool key_holds_has(const struct node *node, const struct queued_command *queued);
/* Returns who holds the keys that the request or its queue writes. PIN also waits for the keys that
 * it reads or watches, because they must not change while their slots are locked. */
enum key_holder key_holds_wait(const struct node *node, const struct connection *connection,
                               const struct request *request);

#endif
