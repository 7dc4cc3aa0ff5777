#include "node/worker/connection/transit.h"

#include "base/memory.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/work_budget.h"

/* Returns the size of the connection's buffers, without the large arguments of a parsed request. */
static size_t buffered_bytes(const struct connection *connection) {
    const struct transaction *transaction = connection->transaction;
    size_t bytes = connection->input.capacity + connection->input.large_bytes +
                   (connection->input.large == NULL ? 0 : connection->input.large_length) +
                   connection->remote.arriving_bytes + connection->remote.operation_bytes +
                   connection->reply.buffer.capacity + connection->reply.blocks_bytes +
                   connection->output.pieces_bytes + quorum_gate_bytes(connection);
    if (transaction != NULL) {
        bytes += transaction->queued_bytes +
                 (transaction->answers == NULL ? 0 : reply_bytes(transaction->answers));
    }
    return bytes;
}

/* Returns the size of the last parsed request if it has large arguments. No other request can. */
static size_t argument_bytes(const struct connection *connection) {
    const struct request_list *list = connection->requests;
    if (list == NULL || list->count == 0) {
        return 0;
    }
    const struct request *last = &list->items[list->count - 1];
    size_t bytes = 0;
    for (uint32_t i = 0; last->has_blocks && i < last->args_count; i++) {
        bytes += request_args(connection, last)[i].length;
    }
    return bytes;
}

/* Sets the bound for buffers of this size. */
static void set_bound(struct connection *connection, size_t bytes) {
    const uint64_t bound = bytes < TRANSIT_BYTES_MIN ? 0 : (uint64_t)bytes * TRANSIT_COPIES_MAX;
    if (bound != connection->remote.transit.bound) {
        atomic_fetch_add(&connection->home->node->counters.transit_bound,
                         bound - connection->remote.transit.bound);
        connection->remote.transit.bound = bound;
    }
}

void transit_declare_any(struct connection *connection, size_t more_bytes) {
    const size_t bytes = buffered_bytes(connection) + more_bytes;
    if (bytes > connection->remote.transit.bound / TRANSIT_COPIES_MAX) {
        set_bound(connection, bytes);
    }
}

void transit_declare(struct connection *connection, size_t more_bytes) {
    if (connection_sees_one_server(connection) || connection->remote.operation != NULL) {
        transit_declare_any(connection, more_bytes);
    }
}

static void set_input_bound(struct connection *connection, uint64_t bound) {
    if (bound != connection->remote.transit.input_bound) {
        atomic_fetch_add(&connection->home->node->counters.transit_bound,
                         bound - connection->remote.transit.input_bound);
        connection->remote.transit.input_bound = bound;
    }
}

void transit_declare_input(struct connection *connection) {
    const size_t bytes = connection->input.capacity;
    set_input_bound(connection,
                    bytes < TRANSIT_BYTES_MIN ? 0 : memory_block_bytes(connection->input.bytes));
}

bool transit_covers_clients(const struct node *node) {
    return node->store_options->maxmemory != 0 &&
           (node->store_options->value_compression || node_hidden_bytes(node) > 0);
}

bool transit_covers_replies(const struct connection *connection) {
    return connection->face == FACE_TUNNEL || transit_covers_clients(connection->home->node);
}

void transit_review(struct connection *connection) {
    if (connection->remote.transit.input_bound != 0) {
        transit_declare_input(connection);
    }
    if (connection->remote.transit.bound != 0) {
        set_bound(connection, buffered_bytes(connection) + argument_bytes(connection));
    }
}

void transit_forget(struct connection *connection) {
    set_bound(connection, 0);
    set_input_bound(connection, 0);
}

void transit_add(struct node *node, size_t bytes) {
    atomic_fetch_add(&node->counters.transit_bound, (uint64_t)bytes * TRANSIT_COPIES_MAX);
}

void transit_remove(struct node *node, size_t bytes) {
    const uint64_t bound = (uint64_t)bytes * TRANSIT_COPIES_MAX;
    const uint64_t before = atomic_fetch_sub(&node->counters.transit_bound, bound);
    ASSERT_IN_TESTS(before >= bound);
}

uint64_t transit_declared_bytes(const struct node *node) {
    return atomic_load(&node->counters.transit_bound) / TRANSIT_COPIES_MAX;
}

uint64_t transit_bound(const struct node *node) {
    uint64_t bound = atomic_load(&node->counters.transit_bound) + work_budget_bound(node);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (atomic_load(&node->workers[i]->usage.has_undeclared_transit)) {
            return UINT64_MAX;
        }
        bound += (uint64_t)worker_notice_bytes(node->workers[i]) * TRANSIT_COPIES_MAX;
    }
    return bound;
}
