/* Counts the subscribers on other nodes for a stretch of PUBLISH and SPUBLISH. Each node gets one
 * question about all distinct channels, unless it has promised that it has no subscribers
 * (core/forwarding/vacancy.h). A node that does not answer promptly is left out.
 *
 * The requests then run on the entry node like any local command, and their messages travel on the
 * cluster bus. Counting after that would miss a subscriber that leaves once it has its message. */
#include "node/forwarding/fanout_kinds.h"

#include "base/hash/hash.h"
#include "base/memory.h"
#include "core/cluster/map/map_sites.h"
#include "node/forwarding/window.h"

/* One request of the stretch. */
struct message {
    uint32_t first;     /* the first message with the same command and channel */
    uint32_t receivers; /* on other nodes; only in that first message */
};

struct stretch {
    uint32_t count;
    struct message messages[];
};

/* Returns the command at an index of the stretch. */
static struct queued_command command_at(const struct connection *connection, uint32_t index) {
    const struct request_list *list = connection->requests;
    return request_command(connection, &list->items[list->next + index]);
}

/* Returns how many consecutive requests publish, beginning with the next one. */
static uint32_t measure_stretch(struct connection *connection) {
    const uint32_t next = connection->requests->next;
    uint32_t count = 1;
    for (;; count++) {
        const struct request *request = window_request(connection, next + count);
        if (request == NULL || !admission_lets_leave(connection->home, connection, request) ||
            request->command->command->channels != CHANNELS_FIRST) {
            window_adapt(connection, &(struct window_result){.sent = count, .answered = count});
            return count;
        }
    }
}

/* Sets message.first, using a hash table whose cells hold an index plus one. */
static void find_repetitions(const struct connection *connection, struct stretch *stretch) {
    const size_t cells_count = (size_t)2 * stretch->count;
    uint32_t *cells = memory_alloc_zeroed(cells_count * sizeof(*cells));
    for (uint32_t i = 0; i < stretch->count; i++) {
        const struct queued_command command = command_at(connection, i);
        size_t at =
            hash_bytes(command.args[1], connection->home->node->keyspace->secret) % cells_count;
        for (; cells[at] != 0; at = (at + 1) % cells_count) {
            const struct queued_command other = command_at(connection, cells[at] - 1);
            if (other.command == command.command && span_equal(other.args[1], command.args[1])) {
                break;
            }
        }
        cells[at] = cells[at] == 0 ? i + 1 : cells[at];
        stretch->messages[i].first = cells[at] - 1;
    }
    memory_free(cells);
}

/* Adds a question for each other node that may have subscribers. */
static void add_questions(struct fanout *fanout) {
    const struct worker *worker = fanout->connection->home;
    for (uint16_t node = 0; node < fanout_map(fanout)->nodes_count; node++) {
        const struct forward_link *link = worker->forwarding->by_node[node];
        if (node != worker->node->cluster->myself && fanout_may_await(fanout, node) &&
            (link == NULL || link->mux.vacancy.state != VACANCY_RELIES)) {
            fanout_add_node(fanout, node);
        }
    }
}

/* Sends a node an empty message for each channel, which the node only counts. */
static void ask(struct fanout *fanout, struct question *question) {
    const struct stretch *stretch = fanout->own;
    struct inlet *inlet = fanout_begin(fanout, question, TUNNEL_ANY_NODE | TUNNEL_COUNTS);
    if (inlet == NULL) {
        return;
    }
    /* SUBSCRIBE waits for the revocation of a promise, so none may cross sites. */
    if (map_same_site(fanout_map(fanout), fanout_node_of(fanout, question),
                      fanout->connection->home->node->cluster->myself)) {
        mux_send_vacancy(&inlet->to->mux, VACANCY_REQUEST);
    }
    for (uint32_t i = 0; i < stretch->count; i++) {
        if (stretch->messages[i].first == i) {
            struct queued_command command = command_at(fanout->connection, i);
            struct span args[] = {command.args[0], command.args[1], span_of("", 0)};
            command.args = args;
            command.blocks = NULL;
            inlet_add_request(inlet, &command, false);
        }
    }
    inlet_send(inlet);
}

/* Finds the stretch, and sends its questions. */
static void begin(struct fanout *fanout) {
    const uint32_t count = measure_stretch(fanout->connection);
    struct stretch *stretch =
        memory_alloc_zeroed(sizeof(*stretch) + count * sizeof(struct message));
    stretch->count = count;
    fanout->own = stretch;
    add_questions(fanout);
    if (fanout->questions_count != 0) {
        find_repetitions(fanout->connection, stretch);
        fanout_limit(fanout, FANOUT_PROMPT_MS);
    }
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        ask(fanout, &fanout->questions[i]);
    }
}

/* Adds one node's counts. Errors and missing replies count as 0. */
static void add_counts(struct stretch *stretch, const struct question *question) {
    struct reply_mark at = {.at = 0};
    for (uint32_t i = 0; i < stretch->count; i++) {
        if (stretch->messages[i].first == i) {
            stretch->messages[i].receivers += (uint32_t)reply_take_number(&question->answer, &at);
        }
    }
}

/* Asks the nodes, and then notes their counts in the requests. */
static void step(struct fanout *fanout) {
    if (fanout->own == NULL) {
        begin(fanout);
    }
    if (fanout->under_way_count > 0) {
        return;
    }
    struct stretch *stretch = fanout->own;
    struct request_list *list = fanout->connection->requests;
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        add_counts(stretch, &fanout->questions[i]);
    }
    for (uint32_t i = 0; i < stretch->count; i++) {
        struct request *request = &list->items[list->next + i];
        request->is_counted = true;
        request->remote_receivers = stretch->messages[stretch->messages[i].first].receivers;
    }
    fanout_run_here(fanout);
}

const struct fanout_kind fanout_publish = {.step = step};
