#include "node/worker/admission/route.h"

#include "core/commands/keyspace/keyspace_scan.h"
#include "node/worker/admission/slot_admission.h"
#include "node/worker/admission/steps.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/request/databases.h"
#include "node/worker/slots/applying.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/deadlines.h"
#include "node/worker/store/locks.h"
#include "node/worker/tracking/tracking.h"

/* ---- what a command needs ---- */

uint64_t route_key_stores(const struct node *node, const struct queued_command *command) {
    const struct command *row = command->command->command;
    if (row->reads_any_key != NULL && row->reads_any_key(command->args, command->args_count)) {
        return node_all_workers(node);
    }
    uint64_t stores = 0;
    struct key_walk keys;
    for (key_walk_begin(&keys, command); key_walk_next(&keys);) {
        stores |= node_store_bit(node, keys.slot);
    }
    return keys.is_unknown ? node_all_workers(node) : stores;
}

/* Returns the stores of the keys that the connection's transaction uses or watches. */
static uint64_t stores_of_exec(const struct node *node, const struct connection *connection) {
    const struct transaction *transaction = connection->transaction;
    uint64_t stores = connection_has_part(connection) ? node->remote->step_stores(connection) : 0;
    for (uint32_t i = 0; transaction != NULL && i < transaction->watched_count; i++) {
        stores |= node_store_bit(node, transaction->watched[i].slot);
    }
    for (struct request_walk walk = databases_walk_queue(connection); request_walk_next(&walk);) {
        if (needs_reach(walk.command->command->command) == 0) {
            stores |= route_key_stores(node, walk.command);
        }
    }
    return stores;
}

/* ---- requests ---- */

/* Has the request run on the worker with this index. */
static void to_worker(const struct worker *worker, uint32_t index, struct route *route) {
    route->kind = index == worker->index ? ROUTE_HERE : ROUTE_TRAVEL;
    route->target = index;
}

/* EXEC runs with the stores of its keys, and at home if a queued command needs that. Returns
 * whether it does. On a replica, EXEC with a script runs in a stop: node/scripts/isolation.h. */
static bool plan_exec(const struct worker *worker, const struct connection *connection,
                      struct route *route) {
    const unsigned needs = connection->transaction == NULL ? 0 : connection->transaction->needs.any;
    route->stores = stores_of_exec(worker->node, connection);
    if ((needs & NEED_STOP) != 0 || (node_state(worker->node)->is_replica &&
                                     transaction_has_rule(connection, RULE_RUNS_SCRIPT))) {
        route->kind = ROUTE_STOP;
    } else if ((needs & NEED_HOME) != 0 || route->stores == 0) {
        to_worker(worker, connection->home->index, route);
    }
    return (needs & NEED_HOME) != 0;
}

/* DBSIZE and KEYS need all stores at once, so that they show one moment. A search that has begun
 * may need fewer. The next part of PUBLISH needs a worker with subscribers. */
static void plan_gather(const struct worker *worker, const struct connection *connection,
                        const struct command *command, struct route *route) {
    const struct node *node = worker->node;
    if ((command->flags & COMMAND_PUBSUB) == 0) {
        const struct long_command *search = connection->requests->long_command;
        route->stores = search != NULL && search->next_stores != 0 ? search->next_stores
                                                                   : node_all_workers(node);
        return;
    }
    uint32_t part = connection->gather.store_count == 0 ? pubsub_next_worker(node, 0)
                                                        : connection->gather.store_index;
    to_worker(worker, part == node->worker_count ? worker->index : part, route);
}

/* MGET and EXISTS run in steps, unless they are short and their home has locked all stores for
 * earlier requests. Steps would then only add work for each key. */
static void plan_steps(const struct worker *worker, const struct connection *connection,
                       struct request *request, struct route *route) {
    if (worker->locks.usable == node_all_workers(worker->node) && connection->home == worker &&
        executor_is_short(request->command->command, request->args_count)) {
        route->stores = worker->locks.usable;
    } else {
        request->tries++;
        route->kind = ROUTE_IN_STEPS;
    }
}

/* The stores that SCAN or CLUSTERSCAN needs, as far as the locked stores tell. */
static uint64_t stores_of_scan(const struct worker *worker, const struct connection *connection,
                               const struct request *request) {
    const struct scan_request scan = {
        .args = request_args(connection, request),
        .args_count = request->args_count,
        .database = connection->database,
    };
    return scan_stores(worker->node->keyspace, &scan, worker->locks.usable);
}

/* Fills in the route as if no store were busy. Returns whether the request can run on no other
 * worker than its home. */
static bool plan(const struct worker *worker, const struct connection *connection,
                 struct request *request, struct route *route) {
    const struct node *node = worker->node;
    const struct command *command = request->command->command;
    if (UNLIKELY(request_is_queued(connection, request))) {
        if (node->cluster != NULL && !cluster_serves(node->cluster, connection, request)) {
            route->stores = cluster_stores_to_queue(worker, connection, request);
        }
    } else if (UNLIKELY((command->flags & COMMAND_ALL_WORKERS) != 0)) {
        route->kind = ROUTE_STOP;
    } else if (LIKELY(request_has_one_key(request))) {
        route->stores = node_store_bit(node, request->first_slot);
    } else if ((command->flags & COMMAND_GATHERS) != 0) {
        plan_gather(worker, connection, command, route);
    } else if ((command->rules & RULE_RUNS_QUEUE) != 0) {
        return plan_exec(worker, connection, route);
    } else if (command->session != NULL && (command->flags & COMMAND_BY_KEYS) == 0) {
        to_worker(worker, connection->home->index, route);
    } else if ((command->flags & COMMAND_BY_CURSOR) != 0) {
        route->stores = stores_of_scan(worker, connection, request);
        /* The bytes of CLUSTERSCAN 0 count for the slot of the text "0": slot_load.h. */
        if (request->first_key != 0) {
            route->stores |= node_store_bit(node, request->first_slot);
        }
        route->is_scan = true;
    } else if (request->tries < ROUTE_TRIES_IN_STEPS && steps_are_possible(worker, request) &&
               !tracking_is_ordered(connection)) {
        plan_steps(worker, connection, request, route);
    } else {
        const struct queued_command asked = request_command(connection, request);
        route->stores = route_key_stores(node, &asked);
        /* A bad numkeys leaves a request without keys. Its bytes still count for the slot of its
         * first key: slot_load.h. */
        if (request->first_key != 0) {
            route->stores |= node_store_bit(node, request->first_slot);
        }
    }
    return false;
}

/* Whether the request may do without the worker's own store, and needs others. A connection that
 * has travelled goes home then: the worker of a busy store has enough to do. */
static bool needs_only_others(const struct worker *worker, const struct route *route) {
    return route->kind == ROUTE_IN_STEPS || (route->kind == ROUTE_HERE && route->stores != 0 &&
                                             (route->stores & worker_bit(worker)) == 0);
}

/* Finds the route of a request that could not lock the store `busy`. */
static void avoid(struct worker *worker, struct request *request, uint64_t busy, bool needs_home,
                  struct route *route) {
    bool has_several = busy != route->stores;
    if (busy == worker_bit(worker)) {
        route->kind = ROUTE_WAIT;
    } else if (locks_is_stalled(worker->node->workers[locks_first(busy)])) {
        route->kind = ROUTE_WAIT;
        deadlines_add(worker, deadline_us_in(LOCKS_STALLED_MS));
    } else if (needs_home || (has_several && ++request->tries >= ROUTE_TRIES_MAX)) {
        route->kind = ROUTE_STOP;
    } else {
        to_worker(worker, locks_first(busy), route);
    }
    request->awaits_store |= route->kind == ROUTE_WAIT;
    worker->locks.awaited |= route->kind == ROUTE_WAIT ? busy : 0;
}

/* Before a command that may take long: releases the stores that it does not need, and lets other
 * workers see since when it runs. */
static void note_length(struct worker *worker, const struct connection *connection,
                        const struct request *request, uint64_t stores) {
    bool is_short = executor_is_short(request->command->command, request->args_count) ||
                    request_is_queued(connection, request);
    if (!is_short && (worker->locks.taken & ~stores) != 0) {
        locks_release(worker);
    }
    if (UNLIKELY(worker->is_late)) {
        worker_read_clock(worker);
    }
    atomic_int_least64_t *since_ms = &worker->locks.long_since_ms;
    int64_t now_ms = is_short ? 0 : worker->now_ms;
    if (atomic_load_explicit(since_ms, memory_order_relaxed) != now_ms) {
        atomic_store_explicit(since_ms, now_ms, memory_order_relaxed);
    }
}

/* Locks the stores. On a replica, all of them then show the same moment of the primary. Returns 0,
 * or the bit of a store that stayed busy. */
static inline uint64_t take_stores(struct worker *worker, uint64_t stores) {
    uint64_t busy = (stores & ~worker->locks.usable) == 0 ? 0 : locks_take(worker, stores);
    if (UNLIKELY(node_state(worker->node)->is_replica) && busy == 0) {
        applying_catch_up(worker, stores);
    }
    return busy;
}

/* A scan learns from the stores that it has locked whether it needs the next store, too. Locks one
 * more until they are enough. Returns as take_stores(). */
static uint64_t widen_scan(struct worker *worker, const struct connection *connection,
                           const struct request *request, struct route *route) {
    for (;;) {
        uint64_t more = stores_of_scan(worker, connection, request) & ~route->stores;
        if (more == 0) {
            return 0;
        }
        route->stores |= more;
        uint64_t busy = take_stores(worker, route->stores);
        if (busy != 0) {
            return busy;
        }
    }
}

/* Sends a tracking client home for its invalidations, which its reply must not overtake. After too
 * many tries the request runs in a stop, so that it cannot starve. */
static void fetch_invalidations(const struct worker *worker, const struct connection *connection,
                                struct request *request, struct route *route) {
    if (++request->tries >= ROUTE_TRIES_MAX) {
        route->kind = ROUTE_STOP;
    } else {
        to_worker(worker, connection->home->index, route);
    }
}

void route_find(struct worker *worker, const struct connection *connection, struct request *request,
                struct route *route) {
    *route = (struct route){.kind = ROUTE_HERE};
    if (UNLIKELY(request->command == NULL ||
                 !command_arity_fits(request->command->command, request->args_count))) {
        return; /* It is refused. */
    }
    bool needs_home = plan(worker, connection, request, route);
    if (UNLIKELY(connection->home != worker) && needs_only_others(worker, route)) {
        to_worker(worker, connection->home->index, route);
    }
    if (route->kind != ROUTE_HERE) {
        return;
    }
    note_length(worker, connection, request, route->stores);
    uint64_t busy = take_stores(worker, route->stores);
    if (UNLIKELY(route->is_scan) && busy == 0) {
        busy = widen_scan(worker, connection, request, route);
    }
    if (UNLIKELY(busy != 0)) {
        avoid(worker, request, busy, needs_home, route);
    } else if (UNLIKELY(connection->home != worker) && route->stores != 0 &&
               tracking_may_have_missed(connection)) {
        fetch_invalidations(worker, connection, request, route);
    }
}

/* ---- commands of scripts ---- */

enum route_kind route_reach(struct worker *worker, const struct queued_command *queued) {
    const struct node *node = worker->node;
    const struct command *command = queued->command->command;
    if ((command->flags & (COMMAND_ALL_WORKERS | COMMAND_BY_CURSOR)) != 0) {
        return ROUTE_STOP;
    }
    if ((command->flags & COMMAND_GATHERS) != 0) {
        bool is_here = (command->flags & COMMAND_PUBSUB) != 0 &&
                       (atomic_load(&node->counters.subscriber_workers) & ~worker_bit(worker)) == 0;
        return is_here ? ROUTE_HERE : ROUTE_STOP;
    }
    if (command->session != NULL) { /* TIME looks at nothing that is another worker's. */
        return (command->flags & COMMAND_FAST) != 0 && !queued->command->has_one_key ? ROUTE_HERE
                                                                                     : ROUTE_STOP;
    }
    uint64_t stores = route_key_stores(node, queued);
    return locks_try(worker, stores) && applying_is_in_view(worker, stores) ? ROUTE_HERE
                                                                            : ROUTE_WAIT;
}
