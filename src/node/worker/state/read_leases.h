/* Read leases of a node in a cluster (`cluster-replica-reads lease`). core/replication/read_lease.h
 * decides. This file keeps its steps behind a mutex, and shows their outcome to the workers.
 *
 *   primary:  link -> grantor -> watermark -> the quorum gate holds replies that show more
 *   replica:  link -> holder  -> lease -> admission redirects reads while there is none
 *                            \-> watermark -> the quorum gate holds replies that show more
 *
 * Threads: any, unless a function says otherwise. Functions that take the node do nothing, or
 * answer true, outside a cluster.
 */
#ifndef TARN_WORKER_READ_LEASES_H
#define TARN_WORKER_READ_LEASES_H

#include "base/io/mutex.h"
#include "core/replication/read_lease.h"
#include "node/worker/state/cluster.h"

struct read_leases {
    struct node *node;
    const struct machine_clock *clock;
    atomic_bool is_on; /* the option; written under a stop */

    /* Of a primary: struct lease_limits. */
    atomic_uint_least64_t watermark;
    atomic_uint_least64_t map_index;
    atomic_uint_least64_t first_end_ms;
    atomic_bool has_granted; /* and not all leases have ended since */

    /* Of a replica. */
    atomic_uint_least64_t until_ms;
    atomic_uint_least64_t told_watermark;
    atomic_uint_least64_t term; /* grows when a link ends: positions of two terms do not compare */

    struct mutex mutex; /* of all that follows, and of writes to the above */
    struct lease_grantor grantor;
    struct lease_holder holder;
    unsigned char primary_id[MAP_ID_BYTES]; /* of this node's shard, as the workers' map has it */
    const struct oplog *log;                /* node_state.log */
    bool log_gates;                         /* node_state.log_gates */
    uint32_t quorum;                        /* the shard's write-quorum */
};

struct read_leases *read_leases_new(struct node *node, const struct machine_clock *clock);
void read_leases_free(struct read_leases *leases);

static inline struct read_leases *read_leases_of(const struct node *node) {
    return node->cluster == NULL ? NULL : node->cluster->read_leases;
}

/* ---- under a stop ---- */

/* Takes over the cluster's map and the option. Returns true if that has switched the leases on. The
 * caller must then configure all workers, so that their connections enter the quorum gate. */
bool read_leases_follow_map(const struct cluster *cluster, bool is_on);
/* Takes over the quorum. */
void read_leases_follow_quorum(const struct node *node);
/* Takes over node_state.log, whose positions may be of another log than before. */
void read_leases_follow_log(const struct node *node);

/* ---- the primary ---- */

/* The primary's own lease, before the workers see it. */
void read_leases_lead(struct read_leases *leases, const struct lease *lease);
/* Lifts the limits of leases that have ended. Cheap while none has. */
void read_leases_expire(const struct node *node);

/* Whether replies have to go through the quorum gate, for a watermark. */
static inline bool read_leases_are_used(const struct node *node) {
    const struct read_leases *leases = read_leases_of(node);
    return leases != NULL && (atomic_load(&leases->is_on) || atomic_load(&leases->has_granted));
}

/* Whether every holder has applied the log up to the position. */
bool read_leases_have(const struct node *node, uint64_t position);
/* Whether every holder has the map that this node's workers have. Only then may keys of a slot
 * that this map shows as moving go to another shard. */
bool read_leases_know_map(const struct node *node);

/* On the replicator's thread: takes the news of a link that is fed from `log`. Returns true if the
 * replica is to be told *grant. */
bool read_leases_grant(const struct node *node, uint32_t link, const struct oplog *log,
                       const struct lease_news *news, struct message_grant *grant);
/* The watermark that holders are told. It is also before what the primary's log and quorum have not
 * confirmed. `log` is the links' own; 0 if the node has another one, or grants nothing. */
uint64_t read_leases_watermark_to_tell(const struct node *node, const struct oplog *log);
void read_leases_link_ended(const struct node *node, uint32_t link);

/* ---- the replica ---- */

/* On the replicator's thread: takes the last grant of the primary with this id. Returns true if
 * *ask is to be sent. */
bool read_leases_hold(const struct node *node, const unsigned char *primary_id,
                      const struct message_grant *grant, uint64_t applied, struct message_ask *ask);
/* The link to the primary has ended, and the lease with it. */
void read_leases_drop(const struct node *node);

/* Whether a read that has arrived may run. */
static inline bool read_leases_is_held(const struct read_leases *leases) {
    const uint64_t until_ms = atomic_load(&leases->until_ms);
    return (uint64_t)machine_clock_ms(leases->clock) < until_ms;
}

/* Whether the reply to a read of that term, which shows the log up to the position, may leave. The
 * watermark is read first: it is of the term, if the term still lasts afterwards. */
static inline bool read_leases_may_show(const struct read_leases *leases, uint64_t term,
                                        uint64_t position) {
    return position < atomic_load(&leases->told_watermark) && term == atomic_load(&leases->term);
}

/* ---- INFO ---- */

/* The replicas that hold a lease of this node now. */
uint32_t read_leases_granted(struct read_leases *leases);

#endif
