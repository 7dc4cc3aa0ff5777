#include "node/forwarding/overdue.h"

#include "base/io/clock.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/replica_reads.h"
#include "node/worker/running/delays.h"
#include "node/worker/state/connection_state.h"

/* The time for a healthy owner to report a timeout or a failover by itself. */
#define OWNER_GRACE_MS 200
/* The same before a write is cut, which disconnects its client. */
#define WRITE_GRACE_MS 1000

/* Whether the inlet has a flight for a primary, but its node is not a primary any more. */
static bool awaits_former_primary(const struct inlet *inlet) {
    if (flight_has_landed(&inlet->flight) || overdue_is_exempt(inlet) ||
        (inlet->mode & (TUNNEL_ANY_NODE | TUNNEL_REPLICA)) != 0) {
        return false;
    }
    const struct map *map = inlet->to->forwarding->map;
    const uint16_t node = map_find(map, inlet->to->node);
    return node != MAP_NOBODY && !map_is_primary(map, node);
}

/* Whether the inlet has a flight. */
static bool is_in_flight(const struct inlet *inlet) {
    return !flight_has_landed(&inlet->flight);
}

/* Whether the test holds for any of the connection's inlets. */
static bool any_inlet(const struct connection *connection,
                      bool (*test)(const struct inlet *inlet)) {
    LIST_FOR_EACH(link, &connection->forwarder->inlets) {
        if (test(LIST_ENTRY(link, struct inlet, link))) {
            return true;
        }
    }
    return false;
}

/* ---- timers ---- */

/* Moves a blocked connection to the queue that is checked. Its client still counts as blocked. */
static void watch_blocked(struct connection *connection) {
    connection_move(connection, CONNECTION_REMOTE_WAITING, &connection->home->forwarding->waiting);
}

/* Timer callback. It repeats while a request is in flight, since the request may still block. */
static void timeout_is_over(void *context) {
    struct connection *connection = context;
    const enum connection_state state =
        connection->is_away ? CONNECTION_TRAVELLING : connection_state(connection);
    if (state == CONNECTION_REMOTE_BLOCKED) {
        watch_blocked(connection);
    } else if (state != CONNECTION_REMOTE_WAITING && state != CONNECTION_DEPARTING) {
        loop_timer_stop(connection->home->loop, &connection->forwarder->timeout_timer);
    }
}

void overdue_start_timeout(struct connection *connection) {
    const struct request *request = &connection->requests->items[connection->requests->next];
    if (LIKELY((request->command->command->flags & COMMAND_BLOCKING) == 0)) {
        return;
    }
    const int64_t due_ms = delay_of(connection)->due_ms;
    if (due_ms != 0) {
        const int64_t left_ms = due_ms + OWNER_GRACE_MS - clock_monotonic_us() / US_PER_MS;
        loop_timer_start(connection->home->loop, &connection->forwarder->timeout_timer,
                         left_ms < 0 ? 0 : (uint64_t)left_ms, OWNER_GRACE_MS, timeout_is_over,
                         connection);
    } else {
        loop_timer_stop(connection->home->loop, &connection->forwarder->timeout_timer);
    }
}

/* Timer callback. The check runs after the links have been read. */
static void check_is_due(void *context) {
    struct forwarding *forwarding = context;
    forwarding->check_is_due = true;
}

void overdue_schedule(struct forwarding *forwarding) {
    if ((!list_is_empty(&forwarding->waiting) || !list_is_empty(&forwarding->paused)) &&
        !loop_timer_is_running(&forwarding->check_timer)) {
        loop_timer_start(forwarding->worker->loop, &forwarding->check_timer, DELAY_CHECK_MS, 0,
                         check_is_due, forwarding);
    }
}

void overdue_follow_map(struct forwarding *forwarding) {
    struct list *blocked = &forwarding->worker->queues.blocked;
    for (struct list *link = blocked->next; link != blocked;) {
        struct connection *connection = connection_at(link);
        link = link->next;
        if (connection_state(connection) == CONNECTION_REMOTE_BLOCKED &&
            any_inlet(connection, awaits_former_primary)) {
            watch_blocked(connection);
        }
    }
}

/* ---- requests in flight ---- */

void overdue_cut(struct inlet *inlet) {
    inlet_functions.ended(&inlet->tunnel, MUX_BREAK);
}

/* Recalls or cuts one flight if its request must not wait any longer. A timeout never cuts a pop
 * that may have run, because the element would be lost. */
static void check_flight(struct inlet *inlet, int64_t now_ms) {
    struct connection *connection = inlet->connection;
    const struct delay *delay = delay_of(connection);
    const bool is_transaction = remote_is_in_transaction(&connection->remote);
    const bool may_recall =
        !is_transaction || connection->remote.operation->kind->may_abort(connection);
    const bool is_harmless =
        is_transaction ? may_recall : inlet->flight.writes == 0 || !inlet->to->was_up;
    if (delay->failover_ms != 0 && awaits_former_primary(inlet) &&
        now_ms - delay->failover_ms >= (is_harmless ? OWNER_GRACE_MS : WRITE_GRACE_MS)) {
        overdue_cut(inlet);
    } else if (!may_recall) {
        return;
    } else if (delay->due_ms != 0 && now_ms >= delay->due_ms + OWNER_GRACE_MS &&
               delay_has_expired(connection)) {
        /* An owner that still responds answers the recall. */
        if (is_harmless && now_ms - inlet->to->heard_ms >= DELAY_GRACE_MS &&
            now_ms >= delay->due_ms + DELAY_GRACE_MS) {
            overdue_cut(inlet);
        } else {
            mux_signal(&inlet->tunnel, MUX_UNBLOCK);
        }
    } else if (!connection->remote.is_blocked && delay_is_abandoned(connection, DELAY_GRACE_MS)) {
        const bool is_silent = inlet->to->twin == NULL &&
                               (!inlet->to->was_up || inlet->to->heard_ms <= delay->since_ms);
        mux_signal(&inlet->tunnel, is_silent && delay_is_abandoned(connection, DELAY_STALL_MS)
                                       ? MUX_UNBLOCK_ERROR
                                       : MUX_UNBLOCK);
    }
}

/* Checks the flights of one connection, which may then move to another queue. */
static void check_connection(struct connection *connection, int64_t now_ms) {
    struct delay *delay = delay_of(connection);
    const struct list *inlets = &connection->forwarder->inlets;
    if (now_ms - delay->since_ms < DELAY_CHECK_MS) {
        return;
    }
    if (!any_inlet(connection, awaits_former_primary)) {
        delay->failover_ms = 0;
    } else if (delay->failover_ms == 0) {
        delay->failover_ms = now_ms;
    }
    if (remote_is_in_transaction(&connection->remote)) {
        connection->remote.operation->kind->check_timeout(connection, now_ms);
    }
    for (struct list *link = inlets->next; link != inlets;) {
        struct inlet *inlet = LIST_ENTRY(link, struct inlet, link);
        link = link->next;
        if (is_in_flight(inlet) && inlet_reads_replica(inlet)) {
            replica_reads_check_stall(inlet, now_ms);
        } else if (is_in_flight(inlet) && !overdue_is_exempt(inlet)) {
            check_flight(inlet, now_ms);
        }
    }
}

/* Checks the connections of one queue. */
static void check_queue(const struct list *queue, int64_t now_ms) {
    for (struct list *link = queue->next; link != queue;) {
        struct connection *connection = connection_at(link);
        link = link->next;
        if (!connection->closes && any_inlet(connection, is_in_flight)) {
            check_connection(connection, now_ms);
        }
    }
}

void overdue_check(struct forwarding *forwarding) {
    const int64_t now_ms = clock_monotonic_us() / US_PER_MS;
    forwarding->check_is_due = false;
    check_queue(&forwarding->waiting, now_ms);
    check_queue(&forwarding->paused, now_ms); /* A fanout with a time limit waits there. */
}

void overdue_note_reply(struct connection *connection, const struct reply *reply) {
    const struct span text = buffer_span(&reply->buffer);
    if ((span_starts_with(text, span_of_string("-NOQUORUM ")) ||
         span_starts_with(text, span_of_string("-PINNED "))) &&
        delay_is_abandoned(connection, DELAY_GRACE_MS)) {
        connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
    }
}

/* ---- requests between two tries ---- */

void overdue_end_pause(struct connection *connection) {
    const struct remote_operation *operation = connection->remote.operation;
    const bool is_retry = !connection->closes && !any_inlet(connection, is_in_flight);
    if (is_retry && delay_is_abandoned(connection, DELAY_GRACE_MS)) {
        if (operation == NULL) {
            forwarder_hang_up(connection, false);
            return;
        }
        operation->kind->abandon(connection);
    } else if (is_retry && operation == NULL && delay_has_expired(connection)) {
        const struct reply_mark mark = reply_mark_here(&connection->reply);
        reply_null_array(&connection->reply);
        forwarder_finish(connection, &mark);
        return;
    }
    forwarder_go_on(connection);
}
