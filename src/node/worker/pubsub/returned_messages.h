/* Returned messages. The cluster bus keeps only the order of one node's messages, so all messages
 * of a client must leave from its entry node. PUBLISH in a forwarded transaction or script
 * therefore delivers nothing. Its message returns to the entry node ahead of the reply, and is
 * published there before the client's next request begins.
 *
 * Thread: the worker that has the connection.
 */
#ifndef TARN_WORKER_RETURNED_MESSAGES_H
#define TARN_WORKER_RETURNED_MESSAGES_H

#include "core/forwarding/message_batch.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/state/subscriptions.h"

/* Whether the session's PUBLISH or SPUBLISH is to be returned. A message that exceeds the size
 * limit of the batch or of the cluster bus is not. It is published on this node, whose subscribers
 * the reply counts. */
bool returned_messages_fit(const struct session *session);
/* Keeps the session's message for the entry node. */
void returned_messages_add(struct session *session, enum pubsub_kind kind);

/* Removes the messages of the first `commands_count` commands from a batch, and publishes them to
 * the whole cluster. */
void returned_messages_publish(struct worker *worker, struct span *batch, size_t commands_count);
/* Likewise for a connection's messages, but a tunnel returns them to its own entry node. */
void returned_messages_pass(struct worker *worker, const struct connection *connection,
                            struct span *batch, size_t commands_count);

#endif
