#include "node/forwarding/collecting.h"

#include "base/memory.h"
#include "node/forwarding/fanout.h"
#include "node/forwarding/forwarder.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/work_budget.h"

/* Whether the next request is a long read or a search, and is sent on its own or as a fanout. */
static bool is_long(const struct connection *connection) {
    if (connection->remote.operation != nullptr && fanout_of(connection) == nullptr) {
        return false;
    }
    const struct command *command = connection_next_request(connection)->command->command;
    return (command->rules & (RULE_READS_LONG | RULE_SEARCHES)) != 0;
}

/* Whether the request can be sent again as if it had never left. A blocking read may have been
 * woken by an entry that a new wait would miss. */
static bool may_discard(const struct connection *connection) {
    const unsigned flags = connection_next_request(connection)->command->command->flags;
    if ((flags & (COMMAND_WRITE | COMMAND_BLOCKING)) != 0 ||
        connection->forwarder->standing != nullptr) {
        return false;
    }
    LIST_FOR_EACH(link, &connection->forwarder->inlets) {
        const struct inlet *inlet = LIST_ENTRY(link, struct inlet, link);
        if (!flight_has_landed(&inlet->flight) &&
            (inlet->flight.writes != 0 || inlet_watches(inlet))) {
            return false;
        }
    }
    return true;
}

/* Ends the request's flights and its fanout, and lets the worker route it again. */
static void discard(struct connection *connection) {
    struct forwarder *forwarder = connection->forwarder;
    if (connection->remote.operation != nullptr) {
        connection->remote.operation->kind->release(connection);
    }
    for (struct list *link = forwarder->inlets.next; link != &forwarder->inlets;) {
        struct inlet *inlet = LIST_ENTRY(link, struct inlet, link);
        link = link->next;
        if (!flight_has_landed(&inlet->flight)) {
            inlet_free(inlet);
        }
    }
    ordering_meter_stop(&forwarder->ordering, false);
    forwarder->attempt.is_discarded = true;
    work_budget_resize(connection->home->node, forwarder->attempt.share, 0);
    forwarder_go_on(connection);
}

void collecting_review(struct connection *connection) {
    struct node *node = connection->home->node;
    struct attempt *attempt = &connection->forwarder->attempt;
    const size_t bytes = connection->remote.arriving_bytes + connection->remote.operation_bytes;
    if (bytes < WORK_BUDGET_FREE_BYTES || !is_long(connection)) {
        return;
    }
    if (attempt->share == nullptr) {
        attempt->share = memory_alloc(sizeof(*attempt->share));
        work_share_init(attempt->share, connection, WORK_TURN_COLLECT, true);
        connection->is_diverted = true; /* The reply ends the attempt. */
    }
    /* The tunnels of a client that is behind are paused, so its request must not have the turn. */
    if (!may_discard(connection) || list_is_linked(&connection->forwarder->backpressure.link)) {
        work_budget_resize(node, attempt->share, bytes);
        work_budget_yield(node, attempt->share);
    } else if (!work_budget_admit(node, attempt->share, bytes)) {
        discard(connection);
    }
}

bool collecting_hold(struct connection *connection) {
    const struct attempt *attempt = &connection->forwarder->attempt;
    if (work_budget_admit_again(connection->home->node, attempt->share)) {
        return false;
    }
    parking_park(connection->home, connection, HOLD_WORK_BUDGET);
    connection_mark_output(connection);
    return true;
}

void collecting_yield(struct connection *connection) {
    struct work_share *share = connection->forwarder->attempt.share;
    if (share != nullptr) {
        work_budget_yield(connection->home->node, share);
    }
}

void collecting_end(struct connection *connection) {
    struct work_share *share = connection->forwarder->attempt.share;
    work_budget_add_reply(connection, reply_bytes(&connection->reply));
    work_budget_leave(connection->home->node, share);
    memory_free(share);
}
