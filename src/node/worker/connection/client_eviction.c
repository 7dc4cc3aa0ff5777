#include "node/worker/connection/client_eviction.h"

#include "base/headroom.h"
#include "node/worker/connection/client_info.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/overflow.h"
#include "node/worker/connection/shared_pushes.h"
#include "node/worker/state/trackers.h"

#define STEPS_PER_LIMIT 4
/* Keeps the cost of measuring many connections small against the work that allocated the bytes. */
#define STEP_BYTES_PER_CONNECTION ((uint64_t)1024)
/* A lack of memory does not disconnect ordinary clients, however many there are. */
#define EMERGENCY_VICTIM_BYTES_MIN ((size_t)256 * 1024)
/* While memory is running out, a worker waits only for a victim that is this many times larger. */
#define EMERGENCY_TURN_RATIO 8
/* While less than this is available, large replies are limited to the same size together. They
 * could otherwise take more than is left before they reach the limit for all buffers. */
#define CRITICAL_BYTES ((size_t)8 * 1024 * 1024)

/* A negative option is a percentage of maxmemory. As in Redis, a limit is at least 128 KiB, so that
 * an administrator can still connect and correct a value such as 20 that was meant as 20%. */
uint64_t client_memory_limit(const struct node *node) {
    const uint64_t bytes_min = (uint64_t)128 * 1024;
    const int64_t option = node->options->maxmemory_clients;
    const uint64_t maxmemory = (uint64_t)node->store_options->maxmemory;
    if (option == 0 || (option < 0 && maxmemory == 0)) {
        return 0;
    }
    const uint64_t bytes = option > 0 ? (uint64_t)option : maxmemory / 100 * (uint64_t)-option;
    return bytes < bytes_min ? bytes_min : bytes;
}

bool client_gets_pushes(const struct connection *connection) {
    const struct tracker *tracker = connection->tracker;
    return connection_class(connection) == CLIENT_CLASS_PUBSUB ||
           (connection->flags & CONNECTION_MONITOR) != 0 ||
           (tracker != NULL && ((tracker->modes & TRACKER_BCAST) != 0 || tracker->is_target));
}

void victims_offer(struct victims *victims, const struct victim *offered) {
    struct victim *items = victims->items;
    bool is_full = victims->count == CLIENT_EVICTIONS_MAX;
    if (is_full && items[victims->count - 1].bytes >= offered->bytes) {
        return;
    }
    uint32_t place = is_full ? victims->count - 1 : victims->count++;
    for (; place > 0 && items[place - 1].bytes < offered->bytes; place--) {
        items[place] = items[place - 1];
    }
    items[place] = *offered;
}

/* Returns the memory of the connection, in which large replies count `reply_weight` times. */
static size_t weigh(const struct connection *connection, size_t reply_weight) {
    const size_t bytes = connection_memory_bytes(connection);
    if (reply_weight <= 1 || bytes < EMERGENCY_VICTIM_BYTES_MIN) {
        return bytes;
    }
    const size_t replies = reply_memory_bytes(&connection->reply) +
                           connection_pieces_memory(connection) +
                           connection->remote.arriving_bytes + connection->remote.operation_bytes;
    return bytes + (reply_weight - 1) * replies;
}

/* Whether a lack of memory leaves the connection alone. A burst of pushes fills all receivers
 * alike, so each of them can be small. */
static bool is_harmless(const struct victim *victim) {
    return victim->bytes < EMERGENCY_VICTIM_BYTES_MIN &&
           (connection_output_bytes(victim->connection) < CONNECTION_OUTPUT_CHECK_BYTES ||
            !client_gets_pushes(victim->connection));
}

/* Collects victims among the connections at home. Returns the memory of all these connections. In
 * an emergency, which spares small connections, the sum includes those that are away. */
static uint64_t measure(const struct worker *worker, bool is_emergency, size_t reply_weight,
                        struct victims *victims) {
    uint64_t sum = 0;
    LIST_FOR_EACH(link, &worker->connections) {
        struct connection *connection = LIST_ENTRY(link, struct connection, link);
        if (connection->is_away) {
            sum += is_emergency ? connection->output.away_bytes : 0;
            continue;
        }
        struct victim victim = {.connection = connection, .bytes = weigh(connection, reply_weight)};
        sum += victim.bytes;
        if ((connection->flags & CONNECTION_NO_EVICT) == 0 &&
            !(is_emergency && is_harmless(&victim))) {
            victims_offer(victims, &victim);
        }
    }
    return sum;
}

/* Returns the memory of the connections that will be freed at the end of the tick. */
static uint64_t closing_bytes(const struct worker *worker) {
    uint64_t sum = 0;
    LIST_FOR_EACH(link, &worker->closing) {
        const struct connection *connection = LIST_ENTRY(link, struct connection, link);
        sum += connection->is_away ? 0 : connection_memory_bytes(connection);
    }
    return sum;
}

static void publish(struct worker *worker, uint64_t sum, size_t largest) {
    atomic_store_explicit(&worker->client_eviction.connections_bytes, sum, memory_order_relaxed);
    atomic_store_explicit(&worker->client_eviction.evictable_bytes, largest, memory_order_relaxed);
}

/* Whether the node is over the limit, and no other worker has a larger connection to close. That
 * worker may be idle for a period, which in an emergency is too long for one above its share. */
static bool is_my_turn(const struct worker *worker, uint64_t limit, bool is_emergency) {
    const struct node *node = worker->node;
    uint64_t own =
        atomic_load_explicit(&worker->client_eviction.evictable_bytes, memory_order_relaxed);
    if (is_emergency &&
        atomic_load(&worker->client_eviction.connections_bytes) > limit / node->worker_count) {
        own *= EMERGENCY_TURN_RATIO;
    }
    uint64_t sum = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        struct worker *other = node->workers[i];
        sum +=
            atomic_load_explicit(&other->client_eviction.connections_bytes, memory_order_relaxed);
        if (atomic_load_explicit(&other->client_eviction.evictable_bytes, memory_order_relaxed) >
            own) {
            return false;
        }
    }
    return sum > limit;
}

void client_evict(struct connection *connection) {
    if (!connection->closes) {
        client_info_log(LOG_NOTICE, "Evicting client: ", connection, "");
        connection_close(connection);
        atomic_fetch_add(&connection->home->node->counters.evicted_clients, 1);
    }
}

void victim_evict(const struct victim *victim) {
    shared_pushes_forget(victim->connection);
    client_evict(victim->connection);
    connection_drop_output(victim->connection);
}

/* Returns the limit on the memory of all clients, or 0 if there is none. The limit is
 * maxmemory-clients, but at most CLIENT_EMERGENCY_BYTES while less than that is available. */
static uint64_t current_limit(const struct node *node) {
    const uint64_t limit = client_memory_limit(node);
    return (limit == 0 || limit > CLIENT_EMERGENCY_BYTES) && !headroom_fits(CLIENT_EMERGENCY_BYTES)
               ? CLIENT_EMERGENCY_BYTES
               : limit;
}

/* Sets how much the worker may allocate before it measures again. */
static void schedule(struct worker *worker, uint64_t limit) {
    const uint64_t allowance = overflow_allowance(worker->node);
    uint64_t basis = allowance < CLIENT_EMERGENCY_BYTES ? allowance : CLIENT_EMERGENCY_BYTES;
    basis = limit != 0 && limit < basis ? limit : basis;
    basis = limit != client_memory_limit(worker->node) ? CRITICAL_BYTES : basis;
    worker->client_eviction.step_bytes =
        (int64_t)(basis / STEPS_PER_LIMIT / worker->node->worker_count +
                  worker->connections_count * STEP_BYTES_PER_CONNECTION);
    worker->client_eviction.due_bytes =
        memory_thread_bytes(&worker->usage.thread) + worker->client_eviction.step_bytes;
}

/* Closes the worker's largest connections while all clients together exceed the limit. Returns
 * whether it has closed any. */
static bool enforce(struct worker *worker, uint64_t limit) {
    ASSERT_IN_TESTS(worker_may_touch(worker));
    worker->client_eviction.pushed_bytes = 0;
    if (limit == 0) {
        publish(worker, 0, 0);
        return false;
    }
    struct victims victims = {.count = 0};
    const size_t reply_weight = headroom_has_pages(CRITICAL_BYTES) ? 1 : limit / CRITICAL_BYTES;
    const bool is_emergency = limit != client_memory_limit(worker->node);
    uint64_t sum = measure(worker, is_emergency, reply_weight, &victims) +
                   (is_emergency ? closing_bytes(worker) : 0);
    for (uint32_t i = 0; i < victims.count; i++) {
        const struct victim *largest = &victims.items[i];
        publish(worker, sum, largest->bytes);
        if (!is_my_turn(worker, limit, is_emergency)) {
            return i > 0;
        }
        victim_evict(largest);
        sum -= largest->bytes;
    }
    publish(worker, sum, 0); /* What else there is, the next period measures. */
    return victims.count > 0;
}

bool client_eviction_is_urgent(struct worker *worker) {
    return client_eviction_is_due(worker) && !headroom_fits(CLIENT_EMERGENCY_BYTES);
}

/* Under a stop, the receivers of all workers share the memory that one worker has counted. Shared
 * pushes are freed only with their last receiver, so each round is measured again. */
void client_eviction_check_pushes(struct worker *worker) {
    const struct node *node = worker->node;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (i == worker->index || node_is_stopped(node)) {
            while (enforce(node->workers[i], current_limit(node))) {
            }
            overflow_check_pushes(node->workers[i]);
        }
    }
}

void client_eviction_step(struct worker *worker) {
    const uint64_t limit = current_limit(worker->node);
    schedule(worker, limit);
    enforce(worker, limit);
}
