/* Replica's fetch: the primary asks for the values of some keys, since its own are damaged
 * (node/replication/feeding/primary_heal.h). They are read once all that came before is applied.
 *
 * Thread: the replicator's.
 */
#ifndef TARN_REPLICATOR_REPLICA_FETCH_H
#define TARN_REPLICATOR_REPLICA_FETCH_H

#include "core/replication/message.h"
#include "node/replication/replicator.h"

struct replica_fetch {
    struct replicator *replicator;
    bool is_on;
    uint64_t number;
    struct buffer rows;
    uint64_t mark; /* the values are read when applying.h has come to this mark */
};

/* With the replica's mutex. */
void replica_fetch_begin(struct replica_fetch *fetch, const struct message_fetch *asked);
/* In each iteration, without the mutex: answers when it is time. */
void replica_fetch_step(struct replica_fetch *fetch);

#endif
