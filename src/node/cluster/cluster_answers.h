/* Answers: what CLUSTER NODES, SLOTS and SHARDS reply, kept as bytes by each worker until the map
 * or what is known of a node changes. A storm of clients that look for the map costs copies.
 */
#ifndef TARN_CLUSTER_CLUSTER_ANSWERS_H
#define TARN_CLUSTER_CLUSTER_ANSWERS_H

#include "node/cluster/cluster.h"
#include "node/worker/request/session.h"

enum cluster_answer_kind {
    CLUSTER_ANSWER_NODES,
    CLUSTER_ANSWER_SLOTS,
    CLUSTER_ANSWER_SHARDS,
    CLUSTER_ANSWER_KINDS,
};

/* Appends it to the session's reply. */
void cluster_answers_reply(struct session *session, enum cluster_answer_kind kind);
/* Appends the lines of CLUSTER INFO. On a worker. */
void cluster_answers_append_info(struct cluster_seat *seat, struct buffer *text);
void cluster_answers_free(struct cluster_seat *seat);

/* Calls the function with a view of the map and the peers, for the session's client. On a
 * worker. */
typedef void (*cluster_look)(const struct map_view *view, void *context);
void cluster_answers_look(const struct session *session, cluster_look look, void *context);

#endif
