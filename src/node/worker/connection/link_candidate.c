#include "node/worker/connection/link_candidate.h"

#include "base/glob.h"
#include "base/memory.h"
#include "node/dial/node_greeting.h"

#define CHECK_MS 20
/* Deadlines for the first request, and for the whole greeting. */
#define SILENT_MS 500
#define GREETING_MS 5000
/* The deadlines are divided by this number while the budget is crowded. */
#define CROWDED_DIVISOR 10

struct link_candidate {
    struct loop_timer timer;
    uint64_t budget;
    uint32_t age_ms; /* counted in timer calls, so that a stalled worker does not expire it */
    bool has_greeted;
};

/* Sends the error if the socket takes it, and closes the connection. */
static void refuse(struct connection *connection) {
    atomic_fetch_add(&connection->home->node->counters.connections_rejected, 1);
    if (connection->is_writable) {
        transport_write(&connection->transport, MAXCLIENTS_ERROR, strlen(MAXCLIENTS_ERROR));
    }
    connection_close(connection);
}

/* Timer callback: refuses a candidate that has missed its deadline. */
static void check_deadline(void *context) {
    struct connection *connection = context;
    struct link_candidate *candidate = connection->candidate;
    const bool is_crowded = link_candidates_are_crowded(connection->home->node, candidate->budget);
    const uint32_t limit_ms = candidate->has_greeted ? GREETING_MS : SILENT_MS;
    candidate->age_ms += CHECK_MS;
    if (!connection->closes && !connection->is_away &&
        candidate->age_ms >= (is_crowded ? limit_ms / CROWDED_DIVISOR : limit_ms)) {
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

bool link_candidate_screen(struct connection *connection) {
    struct link_candidate *candidate = connection->candidate;
    const struct request_list *list = connection->requests;
    for (uint32_t i = 0; i < list->count && !connection->closes; i++) {
        const struct span name = request_args(connection, &list->items[i])[0];
        candidate->has_greeted = candidate->has_greeted ||
                                 is_greeting(span_of(connection->input, connection->input_length));
        if (!candidate->has_greeted ||
            !(span_is(name, "replconf") || span_is(name, "auth") || span_is(name, "ping"))) {
            refuse(connection);
        }
    }
    return !connection->closes;
}

void link_candidate_free(struct connection *connection) {
    if (connection->candidate != NULL) {
        loop_timer_stop(connection->home->loop, &connection->candidate->timer);
        atomic_fetch_sub(&connection->home->node->counters.link_candidates, 1);
        memory_free(connection->candidate);
    }
}
