/* Reachability: decides whether an entry node can serve its clients, or whether another node would
 * serve them better.
 *
 * A silent forwarding link proves little. The primary may be running a long command, or may be down
 * for everybody. So the node asks over the cluster bus, which is relayed around broken links:
 *
 *  - It asks the primary whether its workers are running. If they are, the link is broken.
 *  - It asks other nodes whether they reach that primary. A node that does, and that lacks fewer
 *    primaries in all, is a witness.
 *
 * Invariants
 *  1. A node is degraded only while it has a witness. So a shard that is down for everybody
 *     degrades nobody, and the best-connected node is never degraded.
 *  2. A node is partitioned or isolated only after it has lacked a leader for three node timeouts.
 *     Time in which the process was paused does not count.
 *  3. Nothing is sent while all links work.
 *
 * A message is the body of a BUS_FORWARDING frame. Readers ignore additional bytes.
 *   OFFSET  SIZE  MEANING
 *   0       1     REACHABILITY_QUERY or REACHABILITY_REPORT
 *   1       20    the primary in question
 *   21      8     when the query was sent, by the clock of its sender
 *   29      1     report: 1 if the sender reaches the primary, or is the primary and is running
 *   30      2     report: the number of primaries that the sender does not reach
 *
 * A pure step. Lifecycle: zeroed except for `send` and `context`; reachability_step() before any
 * other call; reachability_free().
 */
#ifndef TARN_MEMBER_REACHABILITY_H
#define TARN_MEMBER_REACHABILITY_H

#include "core/cluster/map/map.h"
#include "core/cluster/raft/fields.h"

/* A worker's observation of a link is valid for this long. */
#define REACHABILITY_OBSERVATION_MS 1000

/* The first byte of a BUS_FORWARDING frame. The numbers are permanent. */
enum reachability_message {
    REACHABILITY_QUERY = 1,
    REACHABILITY_REPORT = 2,
    REACHABILITY_RESOLVER_QUESTION = 3, /* these two: node/transactions/resolver_relay.h */
    REACHABILITY_RESOLVER_ANSWER = 4,
};

/* In order of severity. */
enum entry_state {
    ENTRY_SERVING,
    ENTRY_SURVIVING,   /* serves its shard, but another shard is down and so is the leader */
    ENTRY_DEGRADED,    /* cannot reach a primary that a witness reaches */
    ENTRY_PARTITIONED, /* is in a minority, and can serve only some shards */
    ENTRY_ISOLATED,    /* has no leader, and can serve no shard */
    ENTRY_REMOVED,     /* has left its cluster */
};

/* What a worker observes on its forwarding link to a primary. */
enum link_health {
    LINK_WORKS,
    LINK_SILENT, /* no answer for one node timeout */
    LINK_BROKEN, /* no answer for two node timeouts, and the connection has failed */
    LINK_HEALTHS,
};

/* How the cluster bus reaches a node. */
enum bus_contact { CONTACT_DIRECT, CONTACT_RELAYED, CONTACT_LOST, CONTACT_REFUSED };

struct reachability_input {
    struct map *map;
    uint16_t myself;
    const enum bus_contact *contacts; /* by node; valid during the step */
    uint64_t now_ms;
    uint64_t timeout_ms; /* cluster-node-timeout */
    uint64_t workers_ms; /* when all workers were last seen running */
    bool lacks_leader;   /* for one node timeout already */
    bool has_lease;
    bool is_entry_node; /* has a standalone port */
};

struct reachability_peer;

struct reachability {
    /* Sends a message, which may be lost. is_suspect: the direct link to the target is in doubt. */
    void (*send)(void *context, const struct raft_id *target, struct span body, bool is_suspect);
    void *context;

    /* Results. */
    enum entry_state state;
    bool hides_ports;  /* Sentinel ports must name another node, and there is one */
    bool needs_probes; /* the node must keep a link to every primary; the owner may set this too */

    struct reachability_input input; /* of the last step; the map is borrowed */
    struct reachability_peer *peers; /* by node */
    uint64_t stalled_ms;             /* when a worker was last found stalled */
    uint64_t leaderless_ms;          /* duration */
    uint64_t next_query_ms;
    uint32_t next_subject; /* this and the next one rotate through the nodes */
    uint32_t next_helper;
    struct raft_id witness;
    struct raft_id witnessed; /* the primary that the witness reaches */
    uint64_t witness_until_ms;
    bool was_member; /* of a cluster with slots and other nodes */
};

/* Updates the results, and sends the queries that are due. Call it with each heartbeat. */
void reachability_step(struct reachability *reachability, const struct reachability_input *input);
void reachability_free(struct reachability *reachability);

/* Records one worker's observation. Workers repeat their observations periodically. Returns true if
 * the primary has confirmed that all its workers have been running for two node timeouts. */
bool reachability_observe(struct reachability *reachability, const unsigned char *primary,
                          enum link_health health, uint64_t now_ms);
/* Handles a query or a report. Ignores malformed messages, and nodes outside the topology. */
void reachability_receive(struct reachability *reachability, const struct raft_id *source,
                          struct span body, uint64_t now_ms);

/* Whether an entry node needs a link to this node: it is a live primary with slots. */
static inline bool reachability_needs(const struct map *map, uint16_t node) {
    return map_is_primary(map, node) && !map->nodes[node].has_failed &&
           map->shards[map->nodes[node].shard].slots > 0;
}

#endif
