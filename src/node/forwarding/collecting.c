#include "node/forwarding/collecting.h"

#include "base/compare.h"
#include "base/io/clock.h"
#include "base/memory.h"
#include "core/search/run/search_host.h"
#include "node/forwarding/fanout.h"
#include "node/forwarding/forwarder.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/transit.h"
#include "node/worker/connection/work_budget.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/running/searching.h"
#include "node/worker/state/connection_state.h"

/* A discarded reply is expected to have this multiple of the size that has arrived. */
constexpr size_t ESTIMATE_FACTOR = 8;
/* Answers that arrive whole are not reviewed, so each search has this much for them. */
constexpr size_t SMALL_ANSWERS_BYTES = WORK_BUDGET_FREE_BYTES / 2;

/* Whether the next request is sent on its own or as a fanout. The connection of a resolver has no
 * requests. */
static bool is_direct(const struct connection *connection) {
    const struct request_list *list = connection->requests;
    return list != nullptr && list->next != list->count &&
           list->items[list->next].command != nullptr &&
           (connection->remote.operation == nullptr || fanout_of(connection) != nullptr);
}

/* Whether such a request is a long read, a search, or EXEC with one of them. */
static bool is_long(const struct connection *connection) {
    const struct command *command = connection_next_request(connection)->command->command;
    return transaction_is_exec(connection, command)
               ? transaction_has_rule(connection, RULES_LONG_REPLY)
               : (command->rules & RULES_LONG_REPLY) != 0;
}

/* Whether the reply to such a request is under the budget. An ordinary read, such as GET, needs
 * a share only while the node's forwarded data exceeds the budget and the free memory. */
static bool needs_share(const struct connection *connection) {
    const struct node *node = connection->home->node;
    return connection->forwarder->attempt.share != nullptr || is_long(connection) ||
           (connection->remote.operation == nullptr &&
            (connection_next_request(connection)->command->command->flags & COMMAND_READONLY) !=
                0 &&
            transit_declared_bytes(node) > work_budget_bytes(node));
}

/* Gives the next request a share, unless it has one. */
static struct work_share *share_of(struct connection *connection) {
    struct attempt *attempt = &connection->forwarder->attempt;
    if (attempt->share == nullptr) {
        attempt->share = memory_alloc(sizeof(*attempt->share));
        work_share_init(attempt->share, connection, WORK_TURN_COLLECT);
        attempt->is_long = is_long(connection);
        connection->is_diverted = true; /* The reply ends the attempt. */
    }
    return attempt->share;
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
static void discard(struct connection *connection, size_t bytes) {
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
    /* The whole reply may be much larger. A further discard raises the estimate again, until only
     * the turn admits it. */
    const size_t estimate = LARGER(ESTIMATE_FACTOR * bytes, 2 * forwarder->attempt.discarded_bytes);
    forwarder->attempt.discarded_bytes = SMALLER(estimate, WORK_BUDGET_BYTES);
    work_budget_resize(connection->home->node, forwarder->attempt.share, 0);
    forwarder_go_on(connection);
}

/* Returns the memory of the parsed query, which the merge of a search keeps. */
static size_t query_bytes(const struct connection *connection) {
    const struct queued_command command =
        request_command(connection, connection_next_request(connection));
    return searching_query_bytes(&command);
}

void collecting_review(struct connection *connection) {
    struct node *node = connection->home->node;
    const size_t reply_bytes =
        connection->remote.arriving_bytes + connection->remote.operation_bytes;
    if (reply_bytes < WORK_BUDGET_FREE_BYTES || !is_direct(connection) ||
        !needs_share(connection)) {
        return;
    }
    const size_t bytes = reply_bytes + query_bytes(connection);
    struct work_share *share = share_of(connection);
    share->has_large_reply = true;
    /* The tunnels of a client that is behind are paused, so its request must not have the turn. */
    if (!may_discard(connection) || list_is_linked(&connection->forwarder->backpressure.link)) {
        work_budget_resize(node, share, bytes);
        work_budget_yield(node, share);
    } else if (!work_budget_admit(node, share, bytes)) {
        discard(connection, bytes);
    }
}

void collecting_note(struct connection *connection) {
    work_budget_update(connection->home->node, share_of(connection),
                       SMALL_ANSWERS_BYTES + connection->remote.operation_bytes +
                           query_bytes(connection));
}

/* Returns when a wait of the next request that begins now reaches the request's TIMEOUT. */
static int64_t due_us_of(const struct connection *connection) {
    const struct queued_command command =
        request_command(connection, connection_next_request(connection));
    const uint64_t timeout_ms = searching_preview(connection->home->node, &command).timeout_ms;
    return timeout_ms == 0 || timeout_ms > INT32_MAX
               ? INT64_MAX
               : clock_monotonic_us() + (int64_t)timeout_ms * US_PER_MS;
}

bool collecting_hold(struct connection *connection) {
    struct attempt *attempt = &connection->forwarder->attempt;
    const size_t bytes =
        attempt->discarded_bytes != 0 ? attempt->discarded_bytes : query_bytes(connection);
    if (bytes == 0) {
        collecting_note(connection);
        return false;
    }
    if (work_budget_reserve(connection->home->node, share_of(connection), bytes)) {
        attempt->budget_due_us = 0;
        return false;
    }
    if (attempt->budget_due_us == 0) {
        attempt->budget_due_us = due_us_of(connection);
    } else if (clock_monotonic_us() >= attempt->budget_due_us) {
        forwarder_refuse(connection, SEARCH_TIMEOUT_ERROR, false);
        return true;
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

/* Leaves the turn to a discarded request, because a slow one could otherwise never complete. */
void collecting_sweep(struct connection *connection) {
    if (connection_state(connection) == CONNECTION_REMOTE_WAITING &&
        connection->forwarder->attempt.discarded_bytes == 0 &&
        connection->remote.arriving_bytes == 0) {
        collecting_yield(connection);
    }
}

void collecting_end(struct connection *connection) {
    struct work_share *share = connection->forwarder->attempt.share;
    work_budget_add_output(connection, connection->forwarder->attempt.is_long);
    work_budget_leave(connection->home->node, share);
    memory_free(share);
}
