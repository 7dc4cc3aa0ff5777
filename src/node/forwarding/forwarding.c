#include "node/forwarding/forwarding.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "node/forwarding/adopter.h"
#include "node/forwarding/forward_link.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/outlet.h"
#include "node/forwarding/overdue.h"
#include "node/forwarding/rdb_relay.h"
#include "node/forwarding/standing.h"
#include "node/worker/access/login.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/transit.h"
#include "node/worker/session/client_commands.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/tick/connection_life.h"
#include "node/worker/tick/housekeeping.h"

/* ---- lifecycle ---- */

struct forwarding *forwarding_of(struct worker *worker) {
    if (LIKELY(worker->forwarding != NULL)) {
        return worker->forwarding;
    }
    struct forwarding *forwarding = memory_alloc_zeroed(sizeof(*forwarding));
    forwarding->worker = worker;
    list_init(&forwarding->links);
    list_init(&forwarding->departing);
    list_init(&forwarding->gated);
    list_init(&forwarding->waiting);
    list_init(&forwarding->paused);
    list_init(&forwarding->behind);
    list_init(&forwarding->throttled);
    list_init(&forwarding->standings);
    list_init(&forwarding->standings_due);
    list_init(&forwarding->participants);
    list_init(&forwarding->outlets);
    list_init(&forwarding->rdb_relays);
    reply_init(&forwarding->requests, 2);
    forwarding->input = memory_alloc(FORWARD_LINK_READ_BYTES);
    worker->forwarding = forwarding;
    return forwarding;
}

struct connection *forwarding_connection_new(struct worker *worker, const char *name) {
    struct connection *connection = connection_new(worker, &(struct transport){.fd = -1}, false);
    connection->face = FACE_TUNNEL;
    client_set_name(connection, span_of_string(name));
    connection->flags |= CONNECTION_NO_EVICT;
    connection_limit_reply(connection);
    login_as(connection, &user_superuser);
    list_push_back(&worker->connections, &connection->link);
    worker->connections_count++;
    return connection;
}

void forwarding_end(struct worker *worker) {
    worker->forwarding->is_over = true;
    forward_links_free(worker->forwarding);
}

void forwarding_free(struct worker *worker) {
    struct forwarding *forwarding = worker->forwarding;
    forward_links_free(forwarding);
    rdb_relays_free(forwarding);
    adopter_free(forwarding);
    loop_timer_stop(worker->loop, &forwarding->pause_timer);
    loop_timer_stop(worker->loop, &forwarding->check_timer);
    worker->node->cross_shard->release(forwarding);
    reply_free(&forwarding->requests);
    memory_free(forwarding->ordering_losses);
    memory_free(forwarding->input);
    memory_free(forwarding->attempt_queues);
    memory_free(forwarding);
    worker->forwarding = NULL;
}

/* ---- requests ---- */

bool forwarding_is_fit(const struct worker *worker) {
    const struct node *node = worker->node;
    const struct cluster *cluster = node->cluster;
    /* Without a leader nobody ends the hold of a move. */
    const bool is_stuck = cluster->state.lacks_leader && cluster->holds.strongest == SLOT_HOLD_ALL;
    return cluster->is_primary && !worker->lease.is_lacking && !node_is_led(node) && !is_stuck &&
           !node_has_flag(node, NODE_IS_LOADING);
}

enum remote_outcome forwarding_take(struct worker *worker, struct connection *connection,
                                    struct request *request) {
    if (connection->gather.store_count != 0) {
        return REMOTE_RUNS_HERE; /* The request has begun. */
    }
    return connection->face == FACE_TUNNEL ? outlet_take(worker, connection, request)
                                           : forwarder_take(worker, connection, request);
}

enum remote_outcome forwarding_take_stopped(struct worker *worker, struct connection *connection,
                                            const struct request *request) {
    ASSERT(node_is_stopped(worker->node));
    if (connection->face != FACE_TUNNEL) {
        return forwarder_allows(worker, connection, request) ? REMOTE_RUNS_HERE : REMOTE_TAKEN;
    }
    if (outlet_take_stopped(worker, connection, request)) {
        return REMOTE_DONE;
    }
    const bool is_allowed = outlet_is_delegate(connection)
                                ? forwarder_allows(worker, connection, request)
                                : outlet_allows(worker, connection, request);
    return is_allowed ? REMOTE_RUNS_HERE : REMOTE_TAKEN;
}

/* ---- pauses ---- */

/* Called by the loop while connections pause. */
static void pauses_are_due(void *context) {
    struct forwarding *forwarding = context;
    forwarding->pauses_are_due = true;
}

void forwarding_pause(struct connection *connection, int64_t pause_ms) {
    struct forwarding *forwarding = forwarding_of(connection->home);
    connection->forwarder->due_ms = clock_monotonic_us() / US_PER_MS + pause_ms;
    connection_move(connection, CONNECTION_REMOTE_PAUSED, &forwarding->paused);
    if (!loop_timer_is_running(&forwarding->pause_timer)) {
        loop_timer_start(connection->home->loop, &forwarding->pause_timer, FLIGHT_PAUSE_MS_MIN, 0,
                         pauses_are_due, forwarding);
    }
}

/* Lets the connections go on whose pause is over. A new map ends all pauses. */
static void end_pauses(struct forwarding *forwarding, bool has_new_map) {
    const int64_t now_ms = clock_monotonic_us() / US_PER_MS;
    int64_t wait_ms = FLIGHT_PAUSE_MS_MAX;
    forwarding->pauses_are_due = false;
    for (struct list *link = forwarding->paused.next; link != &forwarding->paused;) {
        struct connection *connection = connection_at(link);
        const int64_t left_ms = connection->forwarder->due_ms - now_ms;
        link = link->next;
        if (has_new_map || left_ms <= 0) {
            overdue_end_pause(connection);
        } else if (left_ms < wait_ms) {
            wait_ms = left_ms;
        }
    }
    if (!list_is_empty(&forwarding->paused)) {
        loop_timer_start(forwarding->worker->loop, &forwarding->pause_timer,
                         (uint64_t)(wait_ms < FLIGHT_PAUSE_MS_MIN ? FLIGHT_PAUSE_MS_MIN : wait_ms),
                         0, pauses_are_due, forwarding);
    }
}

/* ---- the tick ---- */

void forwarding_receive(struct worker *worker) {
    struct forwarding *forwarding = worker->forwarding;
    forward_links_follow_map(forwarding);
    const bool has_new_map = forwarding->waits_version != forwarding->map_version;
    forwarding->waits_version = forwarding->map_version;
    forward_links_read(forwarding);
    outlets_tell(forwarding);
    if (UNLIKELY(has_new_map)) {
        overdue_follow_map(forwarding);
    }
    if (UNLIKELY(forwarding->check_is_due)) {
        overdue_check(forwarding);
    }
    /* A busy script suspends housekeeping, but links must still time out. */
    if (UNLIKELY(worker->housekeeping.is_due) && node_state(worker->node)->busy_error != NULL) {
        housekeeping_begin_period(worker);
        forward_links_cron(forwarding);
    }
    if (UNLIKELY(has_new_map || forwarding->pauses_are_due)) {
        end_pauses(forwarding, has_new_map);
    }
}

void forwarding_depart(struct worker *worker) {
    struct forwarding *forwarding = worker->forwarding;
    standings_step(forwarding);
    worker->node->cross_shard->depart(forwarding);
    if (UNLIKELY(forwarding->adopter != NULL)) {
        adopter_step(forwarding);
    }
    if (list_is_empty(&forwarding->departing)) {
        return;
    }
    forward_links_follow_map(forwarding); /* A stop of this tick may have brought one. */
    forwarding->window_requests = 0;
    while (!list_is_empty(&forwarding->departing)) {
        struct connection *connection =
            connection_dequeue(&forwarding->departing, CONNECTION_DEPARTING, CONNECTION_SENDING);
        worker_set_undeclared_transit(worker, connection->remote.transit.bound != 0);
        forwarder_depart(connection);
        worker_set_undeclared_transit(worker, false);
        ASSERT(connection->closes || connection_state_has_queue(connection_state(connection)));
    }
    forward_links_write(forwarding);
}

void forwarding_flush(struct worker *worker) {
    struct forwarding *forwarding = worker->forwarding;
    for (struct list *link = forwarding->gated.next; link != &forwarding->gated;) {
        struct connection *connection = connection_at(link);
        link = link->next;
        if (quorum_gate_is_empty(connection)) {
            forwarder_go_on(connection);
        }
    }
    backpressure_step(forwarding);
    rdb_relays_step(forwarding);
    forward_links_write(forwarding);
    overdue_schedule(forwarding);
    /* A link that has just failed may have made an operation ready for its next step. */
    if (!list_is_empty(&forwarding->outlets) || !list_is_empty(&forwarding->departing)) {
        loop_wake(worker->loop);
    }
}

void forwarding_cron(struct worker *worker) {
    forward_links_cron(worker->forwarding);
    standings_cron(worker->forwarding);
    worker->node->cross_shard->cron(worker->forwarding);
    /* An owner may hold a request for long. The client gets the replies before it. */
    LIST_FOR_EACH(link, &worker->forwarding->waiting) {
        struct connection *connection = connection_at(link);
        if (!list_is_linked(&connection->forwarder->backpressure.link)) {
            connection->last_active_ms = worker->steady_ms;
        }
        if (connection_output_bytes(connection) != 0) {
            connection_mark_output(connection);
        }
    }
    LIST_FOR_EACH(link, &worker->forwarding->paused) {
        connection_at(link)->last_active_ms = worker->steady_ms;
    }
    forwarding_flush(worker);
}
