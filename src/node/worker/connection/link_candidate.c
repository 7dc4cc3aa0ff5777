#include "node/worker/connection/link_candidate.h"

#include "base/glob.h"
#include "base/memory.h"
#include "node/dial/node_greeting.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/connection_state.h"

#include <string.h>

#define CHECK_MS 20
/* Deadlines for the first request, and for the whole greeting. */
#define SILENT_MS 500
#define GREETING_MS 5000
/* The deadlines are divided by this number while the budget is crowded. */
#define CROWDED_DIVISOR 10

struct link_candidate {
    struct loop_timer timer;
    uint64_t budget;
    uint32_t age_ms;  /* counted in timer calls, so that a stalled worker does not expire it */
    uint32_t idle_ms; /* the part of the age in which the node waited for input */
    bool has_greeted;
    bool is_for_migrate;
    bool is_tool;     /* has sent RESERVED_MARK */
    bool is_reserved; /* counts in `reserved_clients` */
};

/* Sends the error if the socket takes it, and closes the connection. MIGRATE gets no error, because
 * it would take that for the reply to a RESTORE that may have succeeded. */
static void refuse(struct connection *connection) {
    atomic_fetch_add(&connection->home->node->counters.connections_rejected, 1);
    if (connection->watch.is_writable && !connection->candidate->is_for_migrate) {
        transport_write(&connection->transport, MAXCLIENTS_ERROR, strlen(MAXCLIENTS_ERROR));
    }
    connection_close(connection);
}

uint64_t link_candidates_extra_ms(const struct node *node) {
    return node->cluster == NULL ? 0 : node->cluster->link_extra_ms;
}

/* Whether the candidate has missed its deadline. Without TLS the first request needs no round trip,
 * so only the rest of the greeting gets extra time. Waiting for a busy worker counts only toward
 * the longest deadline. */
static bool is_overdue(const struct connection *connection) {
    const struct link_candidate *candidate = connection->candidate;
    const bool is_crowded = link_candidates_are_crowded(connection->home->node, candidate->budget);
    if (candidate->is_for_migrate && !login_is_missing(connection)) {
        return is_crowded && candidate->age_ms >= GREETING_MS;
    }
    const uint32_t limit_ms = candidate->has_greeted ? GREETING_MS : SILENT_MS;
    const bool needs_trips = candidate->has_greeted || transport_is_tls(&connection->transport);
    const uint64_t extra_ms = needs_trips ? link_candidates_extra_ms(connection->home->node) : 0;
    return candidate->age_ms >= GREETING_MS + extra_ms ||
           candidate->idle_ms >= (is_crowded ? limit_ms / CROWDED_DIVISOR : limit_ms + extra_ms);
}

/* Timer callback: refuses a candidate that has missed its deadline. */
static void check_deadline(void *context) {
    struct connection *connection = context;
    connection->candidate->age_ms += CHECK_MS;
    if (connection->closes || connection->is_away) {
        return;
    }
    if (connection_state(connection) == CONNECTION_IDLE &&
        connection_output_bytes(connection) == 0) {
        connection->candidate->idle_ms += CHECK_MS;
    }
    if (is_overdue(connection)) {
        refuse(connection);
    }
}

void link_candidate_begin(struct connection *connection, uint64_t budget) {
    connection->candidate = memory_alloc_zeroed(sizeof(*connection->candidate));
    connection->candidate->budget = budget;
    loop_timer_start(connection->home->loop, &connection->candidate->timer, CHECK_MS, CHECK_MS,
                     check_deadline, connection);
}

/* Whether a node may have sent this as its first input. A replica pipelines AUTH and PING with
 * REPLCONF. Other links begin with REPLCONF, or with the mark. */
static bool is_greeting(struct span input) {
    return span_starts_with(input, span_of_string(NODE_GREETING_MARK)) ||
           glob_match(span_of_string("*\r\nREPLCONF\r\n*"), input);
}

/* Gives an authenticated tool a reserved connection. Returns false if none is left. */
static bool reserve(struct connection *connection) {
    struct link_candidate *candidate = connection->candidate;
    atomic_uint_least32_t *count = &connection->home->node->counters.reserved_clients;
    const uint32_t others = atomic_fetch_add(count, 1);
    if (others >= RESERVED_CLIENTS_MAX || others >= candidate->budget / 2) {
        atomic_fetch_sub(count, 1);
        return false;
    }
    candidate->is_reserved = true;
    loop_timer_stop(connection->home->loop, &candidate->timer);
    return true;
}

/* Records the candidate's next command. Returns whether the command may run. */
static bool take_command(struct connection *connection, struct span name) {
    struct link_candidate *candidate = connection->candidate;
    if (candidate->is_tool) {
        return candidate->is_reserved || login_is_missing(connection) || reserve(connection);
    }
    if (!candidate->has_greeted) {
        return false;
    }
    if (connection->home->node->cluster != NULL &&
        (span_is(name, "select") || span_is(name, "restore-asking"))) {
        candidate->is_for_migrate = true;
        return true;
    }
    return span_is(name, "replconf") || span_is(name, "auth") || span_is(name, "ping");
}

bool link_candidate_screen(struct connection *connection) {
    struct link_candidate *candidate = connection->candidate;
    const struct request_list *list = connection->requests;
    if (!candidate->has_greeted) {
        const struct span input = span_of(connection->input.bytes, connection->input.length);
        candidate->is_tool = span_starts_with(input, span_of_string(RESERVED_MARK));
        candidate->has_greeted = candidate->is_tool || is_greeting(input);
    }
    for (uint32_t i = 0; i < list->count && !connection->closes; i++) {
        if (!take_command(connection, request_args(connection, &list->items[i])[0])) {
            refuse(connection);
        }
    }
    return !connection->closes;
}

void link_candidate_free(struct connection *connection) {
    if (connection->candidate != NULL) {
        loop_timer_stop(connection->home->loop, &connection->candidate->timer);
        atomic_fetch_sub(&connection->home->node->counters.link_candidates, 1);
        atomic_fetch_sub(&connection->home->node->counters.reserved_clients,
                         connection->candidate->is_reserved);
        memory_free(connection->candidate);
    }
}
