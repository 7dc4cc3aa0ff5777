/* Cluster: what the workers of a node know of the cluster that it is in, and which requests they
 * send elsewhere because of it: core/cluster/map/redirect.h decides.
 *
 * node->cluster is NULL on a node that is in none. What it holds changes under a stop of all
 * workers, so it is read without a lock and is one state for everybody.
 */
#ifndef TARN_WORKER_CLUSTER_H
#define TARN_WORKER_CLUSTER_H

#include "base/io/machine_clock.h"
#include "core/cluster/map/redirect.h"
#include "core/execute/transaction.h"
#include "node/worker/state/cluster_parts.h"
#include "node/worker/state/worker.h"

struct connectivity;
struct read_leases;
struct script_evidence;
struct turn_keeper;

struct cluster {
    struct map *map;    /* borrowed */
    uint16_t myself;    /* in it */
    bool is_primary;    /* of its shard, as the map has it */
    uint32_t quorum;    /* of the cluster's promise: replies wait for so many members at least */
    bool is_released;   /* a former stand-in: the deletion of its copy can get no quorum */
    bool spares_keys;   /* a new primary evicts nothing while a larger replica may take over */
    bool serves_whole;  /* unsharded databases are served like plain slots */
    bool shares_config; /* cluster-shared-config */
    /* Returns the flags of the option with this name or alias, or 0. Any thread. */
    unsigned (*option_flags)(struct span name);
    /* Whether the bus has shown that the version of this node is too old. Any thread. */
    bool (*is_outdated)(struct cluster *cluster, const unsigned char id[MAP_ID_BYTES]);
    struct database_set sharded; /* a copy of map->sharded, which saves requests an indirection */
    struct anchor anchor;
    struct slot_set plain;  /* slots that it serves to anybody while state.is_ok: see
                              cluster_serves() */
    struct slot_set whole;  /* slots of its shard that are not on their way: keyspace.h */
    struct slot_set hidden; /* slots of other shards of which a move may have left keys here ... */
    struct slot_set stale;  /* ... and those of them that no move is bringing: moved_slots.h */
    uint32_t stale_seconds[SLOTS]; /* on `clock`: from then on a stale slot's keys are deleted */
    uint64_t stale_index;          /* of the map that last added a stale slot */
    /* Other shards' slots that may have keys only in this shard. No move may delete these keys
     * until they are saved to a file (node/cluster/cluster_strays.h). */
    struct slot_set unsaved;
    bool cannot_save_strays; /* the last attempt failed, and the next one has not begun */
    struct slot_holds holds;
    struct pin_waits pin_waits;
    int64_t pin_timeout_ms;  /* a slot lock without a record ends after this idle time */
    uint64_t link_extra_ms;  /* member_timing.extra_ms */
    bool holds_pins_back;    /* a planned failover awaits the end of all slot locks */
    struct slot_set staying; /* whole slots that no move takes away: read leases are for them */
    bool keeps_all_slots;    /* all slots of the shard are staying */
    struct read_leases *read_leases; /* read_leases.h */
    struct turn_keeper *turn_keeper; /* node/worker/admission/turn_keeper.h */
    bool has_open_slots;             /* some slot of the cluster is migrating key by key */
    /* The slots that the latest CLUSTER command wants to mark or give up. They cannot be
     * locked while has_pending_release is set. The set changes only while workers are stopped. */
    struct slot_set released;
    atomic_bool has_pending_release;
    /* Counts this process's maps from 1. map.index may repeat after CLUSTER OVERRIDE or a merge. */
    uint64_t map_version;
    struct redirect_state state;
    enum map_endpoint endpoint; /* cluster-preferred-endpoint-type */
    bool allows_cross_slot;     /* cluster-allow-cross-slot */
    struct machine_clock clock; /* of leases; the cluster's thread steps it */
    /* struct lease, written by any thread: until_ms before number. */
    atomic_uint_least64_t lease_until_ms;
    atomic_uint_least64_t lease_number;
    atomic_uint_least64_t refuses_from_ms;
    struct slot_notices notices;
    struct connectivity *connectivity; /* node/forwarding/connectivity.h */
    char *const *secret;               /* the option cluster-secret */
    char *const *sentinel_password;    /* the option sentinel-requirepass */
    struct script_evidence *evidence;  /* script_evidence.h */
    /* For slots notes: notes.h. */
    struct slot_set noted;                /* what the next note is to say */
    struct database_set noted_databases;  /* likewise, of `sharded` */
    atomic_bool is_noted;                 /* the log has been found or made to agree with it */
    struct slot_set importing;            /* by hand, at the last look */
    atomic_uint_least64_t noted_position; /* behind the last note that this node wrote */
    /* At the end of this node's log, the shard has no slots and no keys. So the log has no write
     * that would be lost if the node joined another shard. */
    atomic_bool is_drained;
    bool awaits_peers; /* cluster-peers is set, and has not yet led to a cluster with slots */
};

/* Whether the topology lets the primary of slot 16383 add keys to unsharded databases. */
static inline bool databases_are_open(const struct cluster *cluster) {
    const struct map *map = cluster->map;
    const struct map_slot *anchor = &map->slots[SLOT_ANCHOR];
    return map->is_anchored ||
           (anchor->migrating_to == MAP_NOBODY && anchor->importer == MAP_NOBODY);
}

/* Whether all keys of the database are on the shard that owns SLOT_ANCHOR. */
static inline bool cluster_keeps_whole(const struct cluster *cluster, uint32_t database) {
    return !database_set_has(&cluster->sharded, database);
}

/* The slot whose owner has the keys of this database and slot. */
static inline uint16_t cluster_owning_slot(const struct cluster *cluster, uint32_t database,
                                           uint16_t slot) {
    return cluster_keeps_whole(cluster, database) ? SLOT_ANCHOR : slot;
}

/* With cluster-allow-reads-when-down a primary without a lease answers reads: they may be stale. */
static inline bool cluster_reads_without_lease(const struct worker *worker,
                                               const struct command *command) {
    return worker->lease.is_lacking && worker->node->cluster->state.allows_reads_when_down &&
           (command->flags & COMMAND_READONLY) != 0 &&
           (command->flags & COMMAND_MAY_REPLICATE) == 0;
}

/* At the tick's begin: node/worker/state/lease.h. */
void cluster_read_lease(struct worker *worker);
/* When it has run: sets worker->lease.holds. */
void cluster_check_lease(struct worker *worker);

/* Output that was written by then may leave, and is marked so. */
static inline bool cluster_may_leave(const struct worker *worker, struct connection *connection) {
    if (LIKELY((connection->flags & CONNECTION_SERVED) == 0)) {
        return true;
    }
    if (LIKELY(worker->lease.holds)) {
        connection->flags &= ~(unsigned)CONNECTION_SERVED;
    }
    return worker->lease.holds;
}

/* What CLUSTER INFO tells, but for a primary's lease. */
static inline bool cluster_is_ok(const struct cluster *cluster) {
    const struct redirect_state *state = &cluster->state;
    return state->is_ok && !state->lacks_primaries && !state->lacks_primary && !state->is_held_up;
}

/* Takes the place of the map that was there. Under a stop of all workers. */
void cluster_set_map(struct cluster *cluster, struct map *map, uint16_t myself);

/* Returns the cluster map as replies and redirections show it. is_tls: the client uses TLS. */
static inline struct map_view cluster_view(const struct cluster *cluster,
                                           const struct map_peer *peers, bool is_tls) {
    return (struct map_view){
        .map = cluster->map,
        .myself = cluster->myself,
        .peers = peers,
        .endpoint = cluster->endpoint,
        .is_tls = is_tls,
    };
}

/* The common case, at little cost: one key, in a slot that is this node's and stays here. False:
 * cluster_admit() tells. */
static inline bool cluster_serves(const struct cluster *cluster,
                                  const struct connection *connection,
                                  const struct request *request) {
    return request_has_one_key(request) && cluster->state.is_ok &&
           (UNLIKELY(cluster_keeps_whole(cluster, connection->database))
                ? cluster->serves_whole && connection_sees_all_databases(connection)
                : slot_set_has(&cluster->plain, request->first_slot));
}

/* Whether requests for some slot are held or slowed. NULL, for no cluster, is allowed. */
static inline bool cluster_holds_slots(const struct cluster *cluster) {
    return cluster != NULL && UNLIKELY(cluster->holds.strongest != SLOT_HOLD_NONE);
}

/* Whether the node is a replica that may read keys only under a lease. */
bool cluster_reads_under_lease(const struct cluster *cluster);
/* Answers MOVED to the slot's primary. That is this node itself if it has just been promoted. */
void cluster_reply_moved(struct connection *connection, uint16_t slot);

/* The W of write-quorum auto: this node and its heirs. It is higher than any number of nodes. */
constexpr uint32_t WRITE_QUORUM_HEIRS = QUORUM_HEIRS + 1;

/* Whether write-quorum auto is in effect: the node is a primary in a cluster, and has a WAL. */
bool node_awaits_heirs(const struct node *node);
/* Returns W, as the options say or the cluster has promised. A released stand-in has no data, so
 * its W is 1. */
uint32_t node_write_quorum(const struct node *node);
/* Returns the WAL offset that the replicas of a quorum of W have. While write-quorum auto is in
 * effect, any W above 1 includes the heirs, so that asking for more never gives less. */
uint64_t node_quorum_position(const struct node *node, uint32_t members, bool is_synced);

#endif
