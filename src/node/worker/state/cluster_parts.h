/* Cluster parts: the state that parts of node/worker keep in the workers' view of the cluster. Each
 * struct names the header that has its rules.
 */
#ifndef TARN_WORKER_CLUSTER_PARTS_H
#define TARN_WORKER_CLUSTER_PARTS_H

#include "node/worker/state/stop.h"

enum slot_hold { SLOT_HOLD_NONE, SLOT_HOLD_SLOW, SLOT_HOLD_WRITES, SLOT_HOLD_ALL };

/* See admission/slot_holds.h. */
struct slot_holds {
    uint8_t strongest;       /* enum slot_hold, of all slots ... */
    uint8_t strongest_owned; /* ... and of those that this node owned when they were held */
    uint8_t levels[SLOTS];
};

/* The node's waits for slot locks. Initially zeroed. See admission/pin_waits.h. */
struct pin_waits {
    atomic_uint_least64_t marks[SLOTS]; /* a ticket, and when it was renewed; 0: none */
    atomic_uint_least64_t shard_mark;   /* of the oldest request that waits for the whole shard */
    atomic_uint_least64_t oldest_mark;  /* of the oldest request that waits for anything */
    atomic_uint_least64_t last_holder;
    atomic_int_least64_t late_step_ms;      /* when a step last came after the lock timeout */
    atomic_int_least64_t withhold_until_ms; /* monotonic: participation_withhold_until() */
    atomic_bool needs_resolver;             /* resolver.h */
    /* As of the resolver's last round: open_transactions.h. */
    atomic_uint prepared_count;
    atomic_int_least64_t prepared_age_ms;
};

/* See slots/slot_notices.h. */
struct slot_notices {
    struct slot_set served;       /* slots that clients may still route to this node */
    struct slot_set leaving;      /* slots of this node that are about to go to another one */
    bool is_handing_over;         /* writes are held for a successor */
    int64_t next_ms;              /* no SMIGRATED before this time, by the monotonic clock */
    bool is_postponed;            /* a notification is due at that time */
    struct visit visit;           /* sends that notification */
    atomic_int_least64_t told_ms; /* when a client last got SMIGRATED; 0: never */
};

/* The facts about unsharded databases that the workers and the cluster thread exchange. See
 * request/databases.h. */
struct anchor {
    /* For each store, 2 + the index of its highest unsharded database with keys, or 1 if it has
     * none. 0: the store's worker has not checked yet. */
    atomic_uint filled_databases[KEYSPACE_STORES_MAX];
    atomic_uint least_databases; /* the smallest `databases` of any node, or 0 if unknown */
    atomic_uint poorest_node;    /* that node's index. The cluster thread writes both fields */
};

#endif
