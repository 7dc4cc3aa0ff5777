#include "node/forwarding/window.h"

#include "base/compare.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/inlet.h"
#include "node/worker/connection/client_eviction.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/work_budget.h"
#include "node/worker/running/look_ahead.h"
#include "node/worker/running/parsing.h"
#include "node/worker/state/connection_state.h"

/* A shorter stretch in the middle of a list is unlikely to continue for long. */
#define STRETCH_REQUESTS_MIN 8
/* The fractions of the configured limits that windows may use. Requests and replies are copied on
 * their way, and must not cause evictions or disconnections. */
#define MAXMEMORY_DIVISOR 128
#define CLIENT_MEMORY_DIVISOR 32
#define OUTPUT_LIMIT_DIVISOR 4
/* The reply budgets of a node's windows divide this fraction of the work budget among them. */
constexpr size_t WORK_BUDGET_DIVISOR = 4;

static_assert(REQUESTS_MAX <= WINDOW_REQUESTS_MIN, "any owner can take an ordinary list");

/* Returns `bytes`, or a fraction of `limit` if that is less. A limit of 0 means no limit. */
static size_t within(size_t bytes, uint64_t limit, uint32_t divisor) {
    return limit != 0 && limit / divisor < bytes ? (size_t)(limit / divisor) : bytes;
}

/* Returns the memory that the windows of one worker may use. */
static size_t worker_bytes_max(const struct node *node) {
    const size_t bytes = within(WINDOW_WORKER_BYTES, (uint64_t)node->store_options->maxmemory,
                                MAXMEMORY_DIVISOR * node->worker_count);
    return within(bytes, client_memory_limit(node), CLIENT_MEMORY_DIVISOR * node->worker_count);
}

/* Appends requests to the connection's list if the limits allow it. Returns whether it did. */
static bool extend(struct connection *connection) {
    struct forwarding *forwarding = connection->home->forwarding;
    const struct request_list *list = connection->requests;
    const uint32_t count = list->count;
    /* A short pipeline that has been read completely costs no further system call. */
    if (LIKELY(count < REQUESTS_MAX && connection->input.length < connection->input.capacity) ||
        (list->next != 0 && count - list->next < STRETCH_REQUESTS_MIN) ||
        list->extension_bytes >= WINDOW_BYTES ||
        forwarding->window_requests >= WINDOW_WORKER_REQUESTS ||
        forwarding->window_bytes >= worker_bytes_max(connection->home->node)) {
        return false;
    }
    connection_extend_requests(connection, WINDOW_BYTES, &forwarding->window_bytes);
    forwarding->window_requests += list->count - count;
    return list->count > count;
}

/* Whether the window must end before this index, because of its size or the client's share. The
 * share ends a window only at the end of the list, so that the next window can reuse the list. */
static bool is_full(const struct connection *connection, uint32_t index) {
    const uint64_t count = index - connection->requests->next;
    return count >= connection->forwarder->window_size ||
           (index == connection->requests->count && count >= WINDOW_REQUESTS_MIN &&
            (count + REQUESTS_MAX) * connection->home->forwarding->window_counts.shares >
                WINDOW_WORKER_REQUESTS);
}

struct request *window_request(struct connection *connection, uint32_t index) {
    struct request_list *list = connection->requests;
    ASSERT_IN_TESTS(connection_state(connection) == CONNECTION_SENDING);
    ASSERT_IN_TESTS(list->next <= index && index <= list->count);
    struct forwarder *forwarder = connection->forwarder;
    const uint32_t count = index - list->next;
    forwarder->is_window_full = is_full(connection, index);
    if (forwarder->is_window_full || (index == list->count && !extend(connection))) {
        return NULL;
    }
    if (count == WINDOW_REQUESTS_MIN && !forwarder->window.has_share) {
        forwarder->window.has_share = true;
        connection->home->forwarding->window_counts.shares++;
    }
    struct request *request = &list->items[index];
    if (!request->is_known) {
        look_ahead_know(connection->home, connection, request);
    }
    return request;
}

void window_release(struct connection *connection) {
    if (UNLIKELY(connection->forwarder->window.has_share)) {
        connection->forwarder->window.has_share = false;
        connection->home->forwarding->window_counts.shares--;
    }
}

bool window_needs_budget(const struct inlet *inlet, uint32_t count) {
    const struct connection *connection = inlet->connection;
    const struct node *node = connection->home->node;
    return count > WINDOW_REQUESTS_MIN ||
           (count > 1 && node->store_options->maxmemory != 0 && inlet->to->mux.has_budgets &&
            (!connection->forwarder->window.was_small || work_budget_is_tight(node)));
}

/* Returns the part of the work budget that one window may use for its replies. */
static size_t work_budget_part(const struct connection *connection) {
    const struct worker *worker = connection->home;
    const size_t own_count = connection->forwarder->window.has_budget ? 0 : 1;
    const struct node *node = worker->node;
    const size_t count =
        (worker->forwarding->window_counts.budgets + own_count) * node->worker_count;
    const size_t bytes =
        work_budget_is_tight(node) ? 0 : work_budget_bytes(node) / WORK_BUDGET_DIVISOR / count;
    return LARGER(bytes, WORK_BUDGET_FREE_BYTES);
}

static void set_has_budget(struct connection *connection, bool has_budget) {
    struct forwarder *forwarder = connection->forwarder;
    connection->home->forwarding->window_counts.budgets +=
        (uint32_t)(has_budget - forwarder->window.has_budget);
    forwarder->window.has_budget = has_budget;
}

size_t window_take_budget(struct connection *connection) {
    set_has_budget(connection, true);
    return window_reply_bytes(connection);
}

void window_forget(struct connection *connection) {
    window_release(connection);
    set_has_budget(connection, false);
}

size_t window_reply_bytes(const struct connection *connection) {
    const struct node *node = connection->home->node;
    const struct client_output_limit *limit =
        &node->options->client_output_buffer_limit[connection_class(connection)];
    size_t bytes = within(WINDOW_REPLY_BYTES, worker_bytes_max(node), 1);
    bytes = within(bytes, work_budget_part(connection), 1);
    bytes = within(bytes, (uint64_t)limit->hard_bytes, OUTPUT_LIMIT_DIVISOR);
    return within(bytes, (uint64_t)limit->soft_bytes, OUTPUT_LIMIT_DIVISOR);
}

void window_adapt(struct connection *connection, const struct window_result *result) {
    uint32_t *size = &connection->forwarder->window_size;
    set_has_budget(connection, false);
    if (result->sent > 1) {
        connection->forwarder->window.was_small =
            result->answered == result->sent && result->reply_bytes < WORK_BUDGET_FREE_BYTES;
    }
    if (UNLIKELY(*size < WINDOW_REQUESTS_MAX || result->sent >= WINDOW_REQUESTS_MIN ||
                 result->answered < result->sent)) {
        *size = window_size_after(*size, result, window_reply_bytes(connection));
    }
}
