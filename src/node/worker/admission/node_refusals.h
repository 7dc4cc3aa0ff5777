/* Node refusals: the errors that follow from the state of the node, such as LOADING, READONLY and
 * MISCONF. They apply to requests and to the commands of scripts, and never hold a request.
 *
 * Thread: the worker that has the connection.
 */
#ifndef TARN_WORKER_NODE_REFUSALS_H
#define TARN_WORKER_NODE_REFUSALS_H

#include "node/worker/state/worker.h"

#define ADMISSION_DOWN "CLUSTERDOWN The cluster is down"
#define ADMISSION_CUT_OFF                                                                          \
    "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
#define ADMISSION_LOADING "LOADING Redis is loading the dataset in memory"

/* Whether at least min-replicas-to-write replicas have reported within min-replicas-max-lag. */
bool admission_has_replicas(const struct node *node);

/* Returns the time, in monotonic milliseconds, since which a replica must have reported to count
 * toward min-replicas-to-write. See quorum_heard_since(). */
int64_t admission_heard_from_ms(const struct node *node);

/* Refuses commands that need the data while the node is loading or fenced, and writes that the node
 * cannot make durable. Returns true if the reply has the error. */
bool node_refusals_apply(struct worker *worker, struct connection *connection,
                         const struct command_entry *entry, unsigned flags);

#endif
