#include "node/worker/pubsub/returned_messages.h"

#include "core/cluster/member/bus/bus_publication.h"
#include "core/forwarding/mux.h"
#include "node/worker/pubsub/notices.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/request/session.h"

bool returned_messages_fit(const struct session *session) {
    const struct connection *connection = session->connection;
    const size_t bytes =
        MESSAGE_BATCH_HEADER_BYTES + session->args[1].length + session->args[2].length;
    /* Only a forwarded client has `messages`. Its PUBLISH needs returning only inside a transaction
     * or script, because the entry node itself delivers any other PUBLISH. */
    return connection->remote.messages != NULL && (connection->flags & CONNECTION_IN_GROUP) != 0 &&
           bus_publication_bytes(session->args[1], session->args[2]) <= BUS_PUBLICATION_BYTES_MAX &&
           connection->remote.messages->length + bytes <= MUX_MESSAGES_BYTES_MAX;
}

void returned_messages_add(struct session *session, enum pubsub_kind kind) {
    const struct remote_client *remote = &session->connection->remote;
    message_batch_add(remote->messages,
                      &(struct batched_message){.command = remote->queue_index,
                                                .is_sharded = kind == PUBSUB_SHARD_CHANNEL,
                                                .channel = session->args[1],
                                                .text = session->args[2]});
}

void returned_messages_publish(struct worker *worker, struct span *batch, size_t commands_count) {
    const struct node *node = worker->node;
    for (struct batched_message message; message_batch_take(batch, commands_count, &message);) {
        if (node_is_stopped(node)) {
            /* During a stop-the-world pause, earlier messages of this client may still be queued
             * between workers. Deliver those first, so that this message cannot overtake them. */
            notices_exchange(node);
        }
        pubsub_deliver(worker, message.is_sharded ? PUBSUB_SHARD_CHANNEL : PUBSUB_CHANNEL,
                       message.channel, message.text);
        notices_add(worker, atomic_load(&node->counters.subscriber_workers),
                    message.is_sharded ? NOTICE_SPUBLISH : NOTICE_PUBLISH, message.channel,
                    message.text);
        node->publish(worker, message.is_sharded, message.channel, message.text);
    }
}

void returned_messages_pass(struct worker *worker, const struct connection *connection,
                            struct span *batch, size_t commands_count) {
    struct buffer *returned = connection->remote.messages;
    if (returned == NULL || returned->length + batch->length > MUX_MESSAGES_BYTES_MAX) {
        returned_messages_publish(worker, batch, commands_count);
        return;
    }
    for (struct batched_message message; message_batch_take(batch, commands_count, &message);) {
        message_batch_add(returned, &message);
    }
}
