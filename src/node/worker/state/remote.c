#include "node/worker/state/remote.h"

#include "core/forwarding/key_digests.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/worker.h"

void remote_operation_begin(struct connection *connection, struct remote_operation *operation,
                            const struct remote_operation_kind *kind) {
    ASSERT(connection->face != FACE_SENTINEL);
    ASSERT(connection_state(connection) == CONNECTION_SENDING);
    ASSERT(connection->remote.operation == NULL);
    operation->kind = kind;
    connection->remote.operation = operation;
}

void remote_operation_end(struct connection *connection, const struct remote_operation *operation) {
    ASSERT(connection->remote.operation == operation);
    connection->remote.operation = NULL;
    connection->remote.operation_bytes = 0;
}

void remote_set_copies(struct connection *connection, const struct key_digests *copies) {
    ASSERT(connection->face == FACE_TUNNEL);
    key_digests_free(connection->remote.copies);
    connection->remote.copies = copies;
}

void remote_notify(struct connection *connection, const struct remote_event *event) {
    ASSERT(event->kind < REMOTE_BLOCKED || connection->face == FACE_TUNNEL);
    const bool has_forwarded = connection->forwarder != NULL &&
                               (event->kind == REMOTE_CLOSED || event->kind == REMOTE_SWEPT);
    if (connection_sees_one_server(connection) || has_forwarded ||
        (connection->face == FACE_SENTINEL && event->kind == REMOTE_SWEPT)) {
        connection->home->node->remote->notify(connection, event);
    }
}

void remote_notify_answer(struct connection *connection, struct reply_mark mark) {
    remote_notify(connection, &(struct remote_event){.kind = REMOTE_ANSWERED, .mark = mark});
}

struct remote_step remote_step_of(const struct connection *connection) {
    return connection->face == FACE_TUNNEL
               ? connection->home->node->remote->describe_step(connection)
               : (struct remote_step){.is_running = false};
}
