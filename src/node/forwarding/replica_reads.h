/* Replica reads: sends the reads of a READONLY client to replicas, if
 * cluster-standalone-replica-reads is on or the node is in a standby site.
 * core/cluster/map/read_choice.h chooses the node.
 *
 * Invariants
 *  1. A flight with TUNNEL_REPLICA has only reads, so it can be abandoned at any time.
 *  2. The replica decides whether it is fit to serve.
 *  3. If a replica refuses, stalls or disconnects, the primary gets the request at once. The worker
 *     then leaves that replica out for a while. A standby site tries its other replicas first.
 *
 * Thread: the connection's home. Functions that take a worker run on that worker.
 */
#ifndef TARN_FORWARDING_REPLICA_READS_H
#define TARN_FORWARDING_REPLICA_READS_H

#include "node/forwarding/destination.h"
#include "node/forwarding/inlet.h"

/* A flight that receives nothing for this long has stalled. */
#define REPLICA_READS_STALL_MS 250
/* For how long a replica is left out if it still responds, and if it does not. */
#define REPLICA_READS_REFUSED_MS 1000
#define REPLICA_READS_LOST_MS 5000
/* A replica refuses if it lags, or has not heard from its primary, for longer than this. */
#define REPLICA_READS_LAG_MS_MAX 1000
/* Without read leases, a client reads from primaries for this long after each of its writes. */
#define REPLICA_READS_AFTER_WRITE_MS REPLICA_READS_LAG_MS_MAX

/* Where a flight goes. */
struct read_route {
    struct forward_link *link;
    unsigned mode; /* enum tunnel_mode; 0 for the primary */
};

/* Whether the client has asked for replica reads. */
static inline bool replica_reads_are_wanted(const struct connection *connection) {
    return UNLIKELY((connection->flags & CONNECTION_READONLY) != 0);
}

/* Whether a replica may run the request: a read of named keys that cannot block. */
bool replica_reads_suit(const struct connection *connection, const struct request *request);

/* Chooses the node for a flight to the shard. `is_suited`: replica_reads_suit() holds for all of
 * the flight's requests. The link to a primary may be down. */
struct read_route replica_reads_route(const struct connection *connection, uint16_t shard,
                                      bool is_suited);

/* Whether the entry node is a replica that runs the request without a tunnel. */
bool replica_reads_run_here(const struct worker *worker, const struct connection *connection,
                            const struct request *request, const struct destination *destination);

/* Whether this node is a replica that may now serve a tunnel with this mode. */
bool replica_reads_may_serve(const struct worker *worker, unsigned mode);

/* ---- flights with TUNNEL_REPLICA ---- */

/* Whether the inlet's current or last flight is for a replica. */
static inline bool inlet_reads_replica(const struct inlet *inlet) {
    return UNLIKELY((inlet->mode & TUNNEL_REPLICA) != 0);
}

/* Takes a reply, and the refusal that it states. Returns the refusal to act on: an error that is
 * due to the replica's own state also counts as one. */
enum flight_refusal replica_reads_take_reply(struct inlet *inlet, const struct reply *reply,
                                             enum flight_refusal refusal);
/* The tunnel has ended or was cut. Makes the next try go to the primary. */
void replica_reads_take_loss(struct inlet *inlet);
/* Cuts the flight if it has stalled, which frees the inlet. Call it regularly. */
void replica_reads_check_stall(struct inlet *inlet, int64_t now_ms);

#endif
