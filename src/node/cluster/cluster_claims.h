/* Cluster claims: changes of the map that a primary asks for by itself, as redis-server makes them.
 *
 *   Slots that nobody owns, and of which it has loaded keys, become its own: so the data of a node
 *   that stood alone is there when it is started with cluster-enabled.
 *   When its last slot has been given to another shard (SETSLOT), it becomes a replica there, with
 *   those that it has; unless cluster-allow-replica-migration is no, or it holds keys still. If all
 *   copies would be in one zone or on one host there, it goes to a shard where they are not.
 *
 * They are proposed once, behind what has led to them: if the cluster cannot decide then, the map
 * stays as it is.
 */
#ifndef TARN_CLUSTER_CLUSTER_CLAIMS_H
#define TARN_CLUSTER_CLUSTER_CLAIMS_H

struct cluster_seat;

struct cluster_claims {
    bool has_looked; /* at what was loaded */
    bool had_slots;  /* when it was looked at last */
};

/* If this node is the whole cluster, claims the slots of its loaded keys and waits until the
 * workers see them. So the first client finds them assigned, as in Redis. A node of a larger
 * cluster needs a quorum, and one with cluster-peers asks those first. Both claim their slots
 * later. Main thread, before the loading state ends. */
void cluster_claims_at_startup(struct cluster_seat *seat);
/* The node serves as a primary, and its map or role may have changed; seat->owned is as it was
 * before. Under a stop. */
void cluster_claims_look(struct cluster_seat *seat);
/* The node is a replica: what it holds is its primary's. Under a stop. */
void cluster_claims_end(struct cluster_seat *seat);

/* Sends a change of the map to the cluster's thread, which proposes it. Nobody is answered. Any
 * thread. */
struct map_change;
void cluster_claims_propose(struct cluster_seat *seat, const struct map_change *change);

#endif
