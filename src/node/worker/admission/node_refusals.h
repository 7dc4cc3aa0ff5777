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

/* As many replicas as min-replicas-to-write asks for were heard within min-replicas-max-lag. */
bool admission_has_replicas(const struct node *node);

/* Who was heard since then, by clock_monotonic_us() / 1000, counts for that:
 * quorum_heard_since(). */
int64_t admission_heard_from_ms(const struct node *node);

/* Refuses what the node cannot do now: commands that need the data while it is loading or fenced,
 * and writes while they cannot be kept. Returns true if the reply has the error. */
bool node_refusals_apply(struct worker *worker, struct connection *connection,
                         const struct command_entry *entry, unsigned flags);

#endif
