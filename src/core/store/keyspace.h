/* Keyspace: the stores of all workers of a node, and which of them owns a slot. Each worker owns a
 * run of neighbouring slots. Made at startup, then constant; what it points at has one owner each.
 */
#ifndef TARN_STORE_KEYSPACE_H
#define TARN_STORE_KEYSPACE_H

#include "core/store/adaptive/clock.h"
#include "core/store/slot_set.h"
#include "core/store/store.h"

#define KEYSPACE_STORES_MAX 64
static_assert(KEYSPACE_STORES_MAX <= UINT8_MAX + 1, "owners are bytes");

struct keyspace {
    struct store *stores[KEYSPACE_STORES_MAX];
    uint32_t store_count;
    uint32_t database_count;
    bool is_in_cluster; /* keyspace_spread() has been called */
    /* Slots of which this node has all keys; NULL: all slots. Others belong to other nodes of the
     * cluster, or are on their way. It changes under a stop of all workers. */
    const struct slot_set *whole_slots;
    struct pins *pins; /* NULL without a cluster */
    uint64_t secret;
    atomic_uint_least64_t ready_keys; /* so far, of all stores: watch.h */
    /* The databases that are spread over the slots; all of them without a cluster. Every other one
     * is stored on one shard. It changes under a stop of all workers. */
    struct database_set sharded;
    enum maxmemory_policy policy; /* the last one that rebase_follow_policy() applied */
    struct adaptive_clock adaptive_clock;
    uint8_t owners[SLOTS]; /* index of the store that owns the slot */
    /* With several stores, each change of a slot outside of a stop raises its version. Any thread
     * may read it: node/worker/admission/steps.h. */
    atomic_uint versions[SLOTS];
};

struct keyspace *keyspace_new(const struct store_options *options, uint32_t store_count,
                              uint32_t database_count, const uint64_t seeds[2]);
void keyspace_free(struct keyspace *keyspace);

/* Where one store has all slots, the owner of this one is not looked up: for keys at random that is
 * a cache miss each. */
static inline struct store *keyspace_store(const struct keyspace *keyspace, uint16_t slot) {
    return keyspace->stores[keyspace->store_count == 1 ? 0 : keyspace->owners[slot]];
}

/* Gives the keyspace and its stores their pins. For a node of a cluster, before it loads data. */
void keyspace_use_pins(struct keyspace *keyspace);

/* Sets the sharded databases here and in all stores. Under a stop of all workers. */
void keyspace_spread(struct keyspace *keyspace, const struct database_set *sharded);

/* Whether the node is in a cluster that keeps all keys of the database on one shard. */
static inline bool keyspace_keeps_whole(const struct keyspace *keyspace, uint32_t database) {
    return !database_set_has(&keyspace->sharded, database) && keyspace->is_in_cluster;
}

/* Whether cluster clients have no database above 0, as in Redis Cluster. */
static inline bool keyspace_limits_to_database_0(const struct keyspace *keyspace) {
    return keyspace->is_in_cluster && keyspace->sharded.end <= 1;
}

/* The end of the error for a client of the cluster's own port that names such a database. */
#define KEYSPACE_WHOLE_HINT                                                                        \
    ": this port only serves sharded databases. Connect to "                                       \
    "cluster-standalone-port to use the others"

/* Over all stores: for a caller for whom all their owners stand still. */
uint64_t keyspace_keys(const struct keyspace *keyspace, uint32_t database);
/* Without the keys of hidden slots (hidden_slots.h). */
uint64_t keyspace_visible_keys(const struct keyspace *keyspace, uint32_t database);
/* Of all databases that a cluster keeps whole. */
uint64_t keyspace_whole_keys(const struct keyspace *keyspace);
/* The memory that belongs to the owner of a slot: that of its spread keys, and for SLOT_ANCHOR also
 * that of all whole databases. An estimate (spread_keys.h); the stores count their slots. */
uint64_t keyspace_owned_bytes(const struct keyspace *keyspace, uint16_t slot);
uint64_t keyspace_volatile_keys(const struct keyspace *keyspace, uint32_t database);

#endif
