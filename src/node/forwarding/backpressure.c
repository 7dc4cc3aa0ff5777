#include "node/forwarding/backpressure.h"

#include "node/forwarding/collecting.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/inlet.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/connection_input.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/overflow.h"
#include "node/worker/connection/work_budget.h"
#include "node/worker/state/connection_state.h"

/* Whether client-output-buffer-limit disconnects the client if its output keeps growing. */
static bool has_limit(const struct connection *connection) {
    const struct node *node = connection->home->node;
    const struct client_output_limit *limit =
        &node->options->client_output_buffer_limit[connection_class(connection)];
    return limit->hard_bytes != 0 || limit->soft_bytes != 0;
}

/* Whether the client has too much unread output. */
static bool has_backlog(const struct connection *connection) {
    return (connection_output_bytes(connection) > BACKPRESSURE_OUTPUT_BYTES &&
            !has_limit(connection)) ||
           work_budget_paces(connection);
}

/* Whether the client must read some of its output before it gets more. */
static bool is_behind(const struct connection *connection) {
    const struct backpressure *state = &connection->forwarder->backpressure;
    return state->has_large_replies && !state->is_lifted && has_backlog(connection);
}

/* Whether the connection waits for replies in tunnels that may be paused. */
static bool may_pause(const struct connection *connection) {
    const struct remote_operation *operation = connection->remote.operation;
    return connection_state(connection) == CONNECTION_REMOTE_WAITING &&
           connection->forwarder->standing == NULL &&
           (operation == NULL || operation->kind->may_pause);
}

/* Whether the inlet awaits only replies that can be requested again. If the owner shut down while
 * it kept the reply to a write, the outcome would be unknown and the client disconnected. */
static bool awaits_only_reads(const struct inlet *inlet) {
    return !flight_has_landed(&inlet->flight) && inlet->flight.writes == 0;
}

bool backpressure_hold(struct connection *connection) {
    if (LIKELY(!is_behind(connection))) {
        return false;
    }
    connection->forwarder->backpressure.holds_request = true;
    collecting_yield(connection);
    connection_move(connection, CONNECTION_REMOTE_GATED, &connection->home->forwarding->throttled);
    connection_mark_output(connection);
    backpressure_update(connection);
    return true;
}

void backpressure_update(struct connection *connection) {
    struct backpressure *state = &connection->forwarder->backpressure;
    state->is_lifted =
        state->is_lifted && has_backlog(connection) &&
        (!work_budget_paces(connection) || connection->home->overflow.sender_id == connection->id);
    const bool is_pausable = may_pause(connection);
    const bool is_held = (is_pausable || state->holds_request) && is_behind(connection);
    LIST_FOR_EACH(link, &connection->forwarder->inlets) {
        struct inlet *inlet = LIST_ENTRY(link, struct inlet, link);
        mux_set_paused(&inlet->tunnel,
                       is_pausable && awaits_only_reads(inlet) && (is_held || inlet->is_ahead));
    }
    if (!is_held) {
        list_remove(&state->link);
    } else if (!list_is_linked(&state->link)) {
        state->connection = connection;
        list_push_back(&connection->home->forwarding->behind, &state->link);
    }
    if (!is_held && state->holds_request) {
        state->holds_request = false;
        forwarder_go_on(connection);
    }
}

/* Buffers the requests of a client that is held back, or lifts the hold if that is impossible. A
 * waiting connection stops watching its socket when input arrives. */
static void buffer_input(struct connection *connection) {
    if (connection->watch.is_reading) {
        return;
    }
    if (work_budget_paces(connection)) {
        connection->forwarder->backpressure.is_lifted =
            overflow_take_input(connection->home, connection);
    } else if (connection_buffer_input(connection, BACKPRESSURE_INPUT_BYTES, true)) {
        connection_resume_reading(connection);
    } else {
        connection->forwarder->backpressure.is_lifted = true;
    }
}

void backpressure_step(struct forwarding *forwarding) {
    for (struct list *link = forwarding->behind.next; link != &forwarding->behind;) {
        struct backpressure *state = LIST_ENTRY(link, struct backpressure, link);
        struct connection *connection = state->connection;
        link = link->next;
        if (connection->is_away || connection->closes) {
            list_remove(&state->link);
            continue;
        }
        if (state->holds_request || may_pause(connection)) {
            buffer_input(connection);
        }
        backpressure_update(connection);
    }
}
