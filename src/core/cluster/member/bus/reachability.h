/* Reachability: decides whether an entry node can serve its clients, or whether they should use
 * another node. node/forwarding/dismissal.h acts on the result.
 *
 * When a forwarding link gets no answer, the link may be broken, the primary may be running a long
 * command, or the primary may be down. To tell these cases apart, the node sends queries over the
 * cluster bus, which other nodes relay around broken links:
 *
 *  - The primary reports whether its workers are running. If they are, the link is broken.
 *  - Other nodes report whether they reach the primary, and how many primaries they do not reach.
 *
 * A witness is a node that reaches the primary and has fewer unreachable primaries than this node.
 * Its existence shows that clients would be served better elsewhere.
 *
 * Invariants
 *  1. A node is degraded only while it has a witness. So a shard that no node reaches degrades no
 *     node, and the best-connected node is never degraded.
 *  2. A node is partitioned or isolated only after three node timeouts without a Raft leader. Time
 *     in which the process was paused does not count.
 *  3. No messages are sent while all links work.
 *
 * A message is the body of a BUS_FORWARDING frame. Readers ignore additional bytes.
 *   OFFSET  SIZE  MEANING
 *   0       1     REACHABILITY_QUERY or REACHABILITY_REPORT
 *   1       20    the primary in question
 *   21      8     when the query was sent, by the querying node's clock; a report echoes it
 *   29      1     report: 1 if the sender reaches the primary, or is the primary and is running
 *   30      2     report: the number of primaries that the sender does not reach
 *
 * The module does no I/O: the caller supplies the time and sends the messages.
 *
 * Lifecycle: zero the struct, and set `send` and `context`. Call reachability_step() before any
 * other function, and reachability_free() last.
 */
#ifndef TARN_MEMBER_REACHABILITY_H
#define TARN_MEMBER_REACHABILITY_H

#include "core/cluster/map/map.h"
#include "core/cluster/raft/fields.h"

/* A worker's observation of a link is valid for this long. */
#define REACHABILITY_OBSERVATION_MS 1000

/* The first byte of a BUS_FORWARDING frame. The numbers are part of the protocol. */
enum reachability_message {
    REACHABILITY_QUERY = 1,
    REACHABILITY_REPORT = 2,
    REACHABILITY_RESOLVER_QUESTION = 3, /* see node/transactions/resolver_relay.h */
    REACHABILITY_RESOLVER_ANSWER = 4,
};

/* How well an entry node can serve its clients, from best to worst. */
enum entry_state {
    ENTRY_SERVING,
    ENTRY_SURVIVING,   /* its own shard works, but another is down and there is no leader */
    ENTRY_DEGRADED,    /* cannot reach a primary that a witness reaches */
    ENTRY_PARTITIONED, /* is in a minority partition, and can serve only some shards */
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

/* How the cluster bus reaches a node. LOST: the node does not answer, and may be running behind a
 * partition. REFUSED: its host refuses connections, so the node is not running. */
enum bus_contact { CONTACT_DIRECT, CONTACT_RELAYED, CONTACT_LOST, CONTACT_REFUSED };

struct reachability_input {
    struct map *map;
    uint16_t myself;                  /* this node's index in the topology */
    const enum bus_contact *contacts; /* indexed like map->nodes; used only during the step */
    uint64_t now_ms;
    uint64_t timeout_ms; /* cluster-node-timeout */
    uint64_t workers_ms; /* when all workers were last seen running */
    bool lacks_leader;   /* there has been no leader for at least one node timeout */
    bool has_lease;
    bool is_fenced;     /* as in struct redirect_state; counts as having no leader and no shard */
    bool is_entry_node; /* has a standalone port */
};

struct reachability_peer;

struct reachability {
    /* Sends a message, which may be lost. With is_suspect, the direct bus link to the target may
     * be broken, so the caller should look for a relay. */
    void (*send)(void *context, const struct raft_id *target, struct span body, bool is_suspect);
    void *context;

    /* Results. */
    enum entry_state state;
    bool has_local_reads; /* READONLY clients can be served within the site, even if isolated */
    bool hides_ports;     /* withdraw the standalone port, so that Sentinels name another node */
    bool needs_probes; /* keep a link to every primary, even if idle; the caller may also set it */
    bool is_doubted;   /* another node gets no answer from this one; the caller clears it */

    struct reachability_input input; /* of the last step; the map is borrowed */
    struct reachability_peer *peers; /* indexed like map->nodes */
    uint64_t stalled_ms;             /* when a worker was last found stalled */
    uint64_t leaderless_ms;          /* for how long lacks_leader has been true */
    uint64_t next_query_ms;
    uint32_t next_subject; /* rotates through the primaries to ask about */
    uint32_t next_helper;  /* rotates through the nodes to ask */
    struct raft_id witness;
    struct raft_id witnessed; /* the primary that the witness reaches */
    uint64_t witness_until_ms;
    bool was_member; /* tells a removed node from a new one, which has the same topology */
};

/* Updates the results, and sends the queries that are due. Call it with each heartbeat. */
void reachability_step(struct reachability *reachability, const struct reachability_input *input);
void reachability_free(struct reachability *reachability);

/* Records the health of one worker's link to a primary. Workers repeat this periodically. Returns
 * true if the primary has confirmed that all its workers have run for two node timeouts. */
bool reachability_observe(struct reachability *reachability, const unsigned char *primary,
                          enum link_health health, uint64_t now_ms);
/* Handles a query or a report. Ignores malformed messages, and nodes outside the topology. */
void reachability_receive(struct reachability *reachability, const struct raft_id *source,
                          struct span body, uint64_t now_ms);

/* Whether an entry node needs a link to this node: the node is a live primary with slots. */
static inline bool reachability_needs(const struct map *map, uint16_t node) {
    return map_is_primary(map, node) && !map->nodes[node].has_failed &&
           map->shards[map->nodes[node].shard].slots > 0;
}

#endif
