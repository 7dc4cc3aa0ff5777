/* Shard save: makes all nodes of a shard save a snapshot, so that a slot migration is durable
 * without a WAL on disk. Replicas save too, because any of them may be elected after a crash.
 *
 *   migration --request--> primary --MESSAGE_SAVE, after the WAL so far--> replicas
 *
 * A request has a random ID, and supersedes all earlier ones. Each node passes the latest request
 * on to its replicas, including those that connect later. A node that does not rely on snapshots
 * succeeds at once. Replicas announce whether they rely on snapshots (MESSAGE_PERSISTENCE). A
 * migration always makes a request, but waits only if the primary or a connected replica does.
 *
 * A request outlives its migration, even a canceled one: a replica that was disconnected may still
 * lack a snapshot of this or an earlier batch. Each process makes only one attempt per request.
 *
 * Thread: the replicator's.
 */
#ifndef TARN_REPLICATOR_SHARD_SAVE_H
#define TARN_REPLICATOR_SHARD_SAVE_H

#include "core/replication/message.h"
#include "core/replication/quorum.h"

struct replicator;

struct shard_save {
    uint64_t id;                /* of the latest request; 0: none */
    uint64_t job;               /* of the saving thread, for that request; 0: none yet */
    struct message_save result; /* of the last request that this node has finished */
};

/* Requests a snapshot of all data received so far. Repeating the latest ID has no effect. */
void shard_save_request(struct replicator *replicator, uint64_t id);
/* Starts this node's snapshot, or collects its result. */
void shard_save_step(struct replicator *replicator);
/* Returns the state of the latest request on this primary and its failover candidates. */
enum quorum_save shard_save_state(const struct replicator *replicator);

#endif
