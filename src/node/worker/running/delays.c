#include "node/worker/running/delays.h"

#include "base/io/clock.h"
#include "base/io/tls/tls_transport.h"
#include "core/commands/wait.h"
#include "node/worker/admission/admission.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/waits.h"
#include "node/worker/running/dispatch.h"
#include "node/worker/state/connection_state.h"

/* Returns the monotonic time. */
static int64_t now_ms(void) {
    return clock_monotonic_us() / US_PER_MS;
}

/* Whether the next request is a blocking command outside of MULTI, and its user may run it. */
static bool may_block(const struct connection *connection) {
    const struct request *request = connection_next_request(connection);
    return request->command != NULL && (request->command->command->flags & COMMAND_BLOCKING) != 0 &&
           !connection_in_multi(connection) &&
           admission_lets_leave(connection->home, connection, request);
}

struct delay *delay_of(struct connection *connection) {
    struct request *request = connection_next_request(connection);
    struct delay *delay = &connection->delay;
    if (!request->is_delayed) {
        const int64_t timeout_ms =
            may_block(connection)
                ? wait_timeout_ms(request->command->command, request_args(connection, request),
                                  request->args_count)
                : 0;
        request->is_delayed = true;
        *delay = (struct delay){.since_ms = now_ms()};
        /* The clock is rounded down, and a timeout must never end early. */
        delay->due_ms = timeout_ms == 0 ? 0 : delay->since_ms + timeout_ms + 1;
    }
    return delay;
}

void delay_forget(struct connection *connection) {
    connection_next_request(connection)->is_delayed = false;
}

/* Whether the client has closed or reset the connection, possibly after input that is unread. A
 * waiting connection stops reading at its first event, so a quiet one needs no system call. */
static bool client_has_left(struct connection *connection) {
    if (connection->watch.is_reading) {
        return false;
    }
    tls_transport_read_ahead(&connection->transport);
    return transport_peer_has_left(&connection->transport);
}

bool delay_is_abandoned(struct connection *connection, int64_t grace_ms) {
    struct delay *delay = delay_of(connection);
    const int64_t waited_ms = now_ms() - delay->since_ms;
    if (!delay->is_outage && waited_ms < DELAY_AWAITED_MS) {
        return false;
    }
    if (!client_has_left(connection)) {
        delay->was_awaited = true;
        return false;
    }
    return delay->is_outage || delay->was_awaited || waited_ms >= grace_ms;
}

bool delay_has_expired(struct connection *connection) {
    const struct delay *delay = delay_of(connection);
    return delay->due_ms != 0 && now_ms() >= delay->due_ms &&
           now_ms() - delay->since_ms >= DELAY_GRACE_MS;
}

/* ---- requests that this node holds ---- */

/* An EXEC that has begun must finish: one with a plan is changing the topology, and one with
 * answers has run on its shards. */
bool delay_is_for_shard(const struct connection *connection) {
    const enum wait_cause cause = connection->waits.held.cause;
    return (connection->flags & CONNECTION_WAITED) != 0 && connection->plan.wait == NULL &&
           !connection_has_exec_answers(connection) &&
           (cause == WAIT_FOR_MOVE || cause == WAIT_FOR_PAUSE || cause == WAIT_FOR_LOADING ||
            cause == WAIT_FOR_CLUSTER || cause == WAIT_FOR_TRANSACTION);
}

bool delay_continues(struct connection *connection) {
    struct worker *home = connection->home;
    if (!delay_is_for_shard(connection) && !may_block(connection)) {
        return true;
    }
    if (connection->face == FACE_TUNNEL) {
        return true; /* The entry node watches the client. */
    }
    delay_of(connection)->is_outage |=
        home->lease.is_lacking && connection->waits.held.cause == WAIT_FOR_CLUSTER;
    if (!delay_has_expired(connection)) {
        return true;
    }
    const struct reply_mark mark = reply_mark_here(&connection->reply);
    reply_null_array(&connection->reply);
    connection_count_command(connection, connection_next_request(connection)->command);
    dispatch_end_reply(home, connection, mark);
    connection->requests->next++;
    return false;
}

void delay_before_retry(struct connection *connection) {
    const struct request_list *list = connection->requests;
    if (connection->face == FACE_TUNNEL || connection->remote.operation != NULL ||
        list->next == list->count || !delay_is_for_shard(connection)) {
        return;
    }
    if (connection->waits.held.cause == WAIT_FOR_PAUSE
            ? client_has_left(connection)
            : delay_is_abandoned(connection, DELAY_GRACE_MS)) {
        connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
    }
}

/* A visitor is left alone, because only its home worker may look at the socket and the delay. */
bool delay_needs_timer(const struct connection *connection) {
    if (connection->is_away || (connection->flags & CONNECTION_WAITED) == 0 ||
        connection->waits.place.hold == HOLD_GATE || connection->face == FACE_TUNNEL ||
        !connection_next_request(connection)->is_delayed) {
        return false;
    }
    /* While the socket is watched, a disconnect wakes the request. */
    return connection->delay.due_ms != 0 ||
           (delay_is_for_shard(connection) &&
            !(connection->watch.is_reading && connection->delay.was_awaited));
}

bool delay_is_over(struct connection *connection) {
    delay_before_retry(connection);
    return (connection->flags & CONNECTION_CLOSE_AFTER_REPLY) != 0 || delay_has_expired(connection);
}

/* Outside of a cluster no other node takes newer writes during the stall, so nothing is dropped. */
void delay_sweep(struct connection *connection) {
    const enum connection_state state = connection_state(connection);
    if ((state != CONNECTION_HELD && state != CONNECTION_REMOTE_GATED) ||
        connection->home->node->cluster == NULL || connection->remote.operation != NULL ||
        connection->gather.store_count != 0) {
        return;
    }
    const struct wait_span wait = waits_current(connection);
    if ((wait.cause == WAIT_FOR_LOG || wait.cause == WAIT_FOR_QUORUM) &&
        now_ms() - wait.since_us / US_PER_MS >= DELAY_STALL_MS && client_has_left(connection)) {
        connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
        parking_wake_connection(connection, HOLDS_ALL);
    }
}

/* ---- replies that this node holds ---- */

bool delay_linger_has_expired(const struct connection *connection) {
    return connection->input.is_lingering && !quorum_gate_is_empty(connection) &&
           connection->home->steady_ms - connection->last_active_ms >= DELAY_LINGER_MS;
}
