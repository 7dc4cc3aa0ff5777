/* The part of a member that forms and repairs a cluster from cluster-peers.
 *
 *   member_peers.c        the list, and which node answers at each entry
 *   peers_waiting.c       an empty node joins the cluster of its peers, creates one, or waits
 *   peers_provisional.c   a cluster that a node with keys has created, until its peers have joined
 *   peers_upkeep.c        members admit empty nodes (map_peers.h)
 *
 *   empty node -- query, to each peer --> any node
 *              <-- status: empty, or a member of some cluster --
 *              -- query that names the cluster --> a member, which proposes to add the node
 *              <-- status that names the cluster: the node is in the topology, and joins --
 *
 * If all peers are empty, the first one adds the others to its own one-node cluster. They accept
 * that cluster's ID by joining it, which is durable.
 *
 * cluster-peers lists one site. The entries of cluster-remote-peers lead to the other site. They
 * can admit a node or prevent a new cluster, but take no part in creating one.
 *
 * Invariants
 *  1. A node joins by itself only while it has no keys and has never had a membership.
 *  2. A new cluster gets slots only after every listed peer has joined it. None of these reports
 *     itself as empty again, so no second cluster forms while any of them keeps its disk.
 *  3. An empty disk means a new node ID, so a node inherits no vote and no promise.
 *  4. A node joins by itself only if it is on its own list, and never through a stranger.
 */
#ifndef TARN_PEERS_MEMBER_PEERS_H
#define TARN_PEERS_MEMBER_PEERS_H

#include "core/cluster/member/formats/member_bus.h"
#include "core/cluster/member/formats/peer_address.h"

struct member_node;

struct listed_peer {
    const char *text; /* as configured */
    struct peer_address address;
    struct raft_id id; /* of the node that answered there last, or none */
    bool is_remote;    /* an entry of cluster-remote-peers */
};

/* The last status of another node. */
struct peer_contact {
    struct member_peering status;
    struct raft_id group;    /* the node's cluster at that time */
    uint64_t status_ms;      /* when it arrived; 0: never */
    uint64_t first_asked_ms; /* when the node first asked to be admitted; 0: never */
};

struct member_peers {
    struct listed_peer *list; /* cluster-peers, and then cluster-remote-peers */
    size_t count;             /* 0: the option is not set */
    uint64_t list_hash;
    uint64_t first_query_ms; /* 0: none was sent */
    bool needs_all_answers;  /* this node has met another that may have data */
    bool may_claim;          /* see struct member_status */
    bool is_superseded;      /* its provisional cluster has met another one */
    char waiting_for[MEMBER_WAITING_BYTES];
    uint64_t waiting_hash; /* of that text */
    uint64_t log_ms;       /* when it is logged next */
    bool is_proposed;      /* an admission, or this node's listing */
};

/* ---- member_peers.c ---- */

void member_peers_open(struct member *member);
/* Runs with each heartbeat. */
void member_peers_beat(struct member *member);
/* Takes a query or a status. */
void member_peers_received(struct member *member, struct member_node *node,
                           const struct member_message *message);
enum member_peers_state member_peers_state(const struct member *member);
/* Whether CLUSTER MEET must fail, because a waiting node and a lone node could make a second
 * cluster. */
bool member_peers_forbid_merge(const struct member *member, const struct member_node *node);
#define MEMBER_PEERS_NO_MERGE                                                                      \
    "ERR A node that is waiting for its cluster-peers cannot form a cluster with a lone node. "    \
    "See CLUSTER INFO"
/* Whether this node has to dial the entry, to find out which node is there. */
bool member_peers_dials(const struct member *member, const struct listed_peer *peer);
/* Returns the other node at the entry if it is linked and has sent its hello, or else NULL. */
struct member_node *member_peers_node_at(const struct member *member,
                                         const struct listed_peer *peer);
/* Whether the node belongs to a cluster with an unrelated list: neither node lists the other's
 * name. A stale DNS record can lead to such a node. */
bool member_peers_is_stranger(const struct member *member, const struct member_node *node);
/* Returns the peer's status if that is recent and not a stranger's, or else NULL. */
const struct peer_contact *member_peers_contact_at(const struct member *member,
                                                   const struct listed_peer *peer);
/* Asks for the peer's status, and to be admitted to `cluster` unless that is none. */
void member_peers_query(struct member *member, const struct listed_peer *peer,
                        struct raft_id cluster);
/* Returns what this node tells the receiver about itself. */
struct member_peering member_peers_describe(const struct member *member,
                                            const struct raft_id *receiver);
/* Returns a linked node as it would appear in the topology. */
struct map_node member_peers_newcomer(const struct member_node *node);

/* ---- peers_waiting.c ---- */

/* Takes the next step of a node in the state MEMBER_PEERS_WAITING. */
void peers_waiting_beat(struct member *member);

/* ---- peers_provisional.c ---- */

#define PEERS_CHOOSE_DATA                                                                          \
    "Decide which data to keep (see INFO keyspace). Stop the nodes with the other data, move "     \
    "their data directories away, and start them again"
#define PEERS_SUPERSEDED                                                                           \
    "This node's cluster was created without its cluster-peers, and one of them has another "      \
    "cluster. It serves no requests until all of them have joined it. " PEERS_CHOOSE_DATA

/* Records that this node's own cluster is provisional. Returns true once that is durable. */
bool peers_provisional_begin(struct member *member);
/* Whether this node's cluster has yet to be established. */
bool peers_are_provisional(const struct member *member);
/* Looks for another cluster among the peers, and establishes this one once all have joined. */
void peers_provisional_beat(struct member *member);

/* ---- peers_upkeep.c ---- */

/* Proposes to add the empty node if its query asks for that, and it is possible by now. The node
 * asks again. Returns false if its site does not fit the topology. */
bool peers_upkeep_admit(struct member *member, struct member_node *node);
/* Keeps this node's listing current. */
void peers_upkeep_beat(struct member *member);

#endif
