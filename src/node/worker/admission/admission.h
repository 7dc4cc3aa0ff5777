/* Admission: may a request run at all, and now? The answer comes from the ladder, the ordered table
 * of checks at the end of admission.c. Each function here climbs the rows of one context.
 *
 * A state of the node refuses nothing in a transaction that it allows alone. So a command is queued
 * if it could run, and EXEC is judged by its queue, not by its own row.
 *
 * A refusal writes the error, counts it, and spoils an open transaction; of EXEC it ends the
 * transaction. Thread: the worker on which the connection is.
 */
#ifndef TARN_WORKER_ADMISSION_H
#define TARN_WORKER_ADMISSION_H

#include "node/worker/admission/route.h"
#include "node/worker/connection/refusal.h"
#include "node/worker/request/script_footprint.h"
#include "node/worker/request/session.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/shortage.h"

enum admission {
    ADMISSION_GRANTED,
    ADMISSION_REFUSED,   /* the reply says why */
    ADMISSION_SUSPENDED, /* CLIENT PAUSE holds it */
    ADMISSION_HELD,      /* it waits for worker.hold_cause */
    ADMISSION_FETCHES,   /* its connection is parked until cold values are read */
    ADMISSION_TRAVELS,   /* it must run on the worker that its route names */
    ADMISSION_STOPS,     /* it must run while all other workers stand still */
    ADMISSION_EXEMPT,    /* only of a row: it skips the further rows that lack BINDS */
};

/* A row of the ladder sees a request only while one of the row's activity bits is set. */
enum activity {
    ACTIVE_BACKLOG = 1 << 0,  /* keys are ready, or a buffer may be full: worker.may_hold */
    ACTIVE_COMMAND = 1 << 1,  /* the command is unknown or not plain, or its arity is wrong */
    ACTIVE_CLIENT = 1 << 2,   /* the client is not logged in, has rules, subscribes or monitors */
    ACTIVE_MULTI = 1 << 3,    /* the client is inside MULTI */
    ACTIVE_ROUTE = 1 << 4,    /* the request does not have its stores on this worker */
    ACTIVE_PAUSE = 1 << 5,    /* CLIENT PAUSE is on */
    ACTIVE_STATE = 1 << 6,    /* refusal_is_possible() */
    ACTIVE_FEATURES = 1 << 7, /* the command needs a feature level that is not enabled */
    ACTIVE_SLOTS = 1 << 8,    /* in a cluster, cluster_serves() is not sure of the request */
    ACTIVE_MOVES = 1 << 9,    /* a slot migration holds some slots */
    ACTIVE_PINS = 1 << 10,    /* the request's slots may be locked, or have been */
    ACTIVE_MEMORY = 1 << 11,  /* the node uses more than maxmemory */
    ACTIVE_COLD = 1 << 12,    /* some values are compressed or on disk */
};

/* A full cache sets these bits often, so the shortcut climbs their rows instead of ending. */
#define ACTIVE_IN_SHORTCUT ((unsigned)(ACTIVE_MEMORY | ACTIVE_COLD))

#define ADMISSION_OUT_OF_MEMORY "OOM command not allowed when used memory > 'maxmemory'."

/* Climbs the rows with ACTIVE_BACKLOG for the connection's next request, before it is dispatched.
 * Returns true if the request is held. */
bool admission_holds_for_backlog(struct worker *worker, struct connection *connection,
                                 const struct route *route);
/* Likewise under a stop. */
bool admission_holds_in_stop(struct worker *worker, struct connection *connection);
/* Likewise for the retry of a held request, before its routing would lock stores. */
bool admission_holds_retry(struct worker *worker, struct connection *connection);

/* Climbs all further rows. If the request is granted, it must be queued or run at once. is_stopped:
 * all other workers stand still. */
enum admission admission_decide(struct worker *worker, struct connection *connection,
                                const struct request *request, const struct route *route,
                                bool is_stopped);
/* Replaces admission_decide() if admission_is_plain(): climbs the rows with ACTIVE_IN_SHORTCUT. */
enum admission admission_decide_plain(struct worker *worker, struct connection *connection,
                                      const struct request *request, const struct route *route,
                                      bool is_stopped);

/* Whether the ladder takes the write token for this request. Dispatch gives it back. */
bool admission_takes_token(const struct worker *worker, const struct connection *connection,
                           const struct request *request);

/* Whether the entry node may forward the request. False if admission_decide() will refuse it for
 * its arguments or its client, or if CLIENT PAUSE holds it. Writes nothing. */
bool admission_lets_leave(const struct worker *worker, const struct connection *connection,
                          const struct request *request);

/* Whether the client is logged in as a user without rules, and neither subscribes nor monitors.
 * A share of a bulk write needs the full dispatch, too. */
static inline bool admission_has_plain_client(const struct connection *connection) {
    const unsigned login = CONNECTION_AUTHENTICATED | CONNECTION_RESTRICTED | CONNECTION_MONITOR;
    return (connection->flags & (login | CONNECTION_BULK_SHARE)) == CONNECTION_AUTHENTICATED &&
           connection->subscriptions == NULL;
}

/* ACTIVE_FEATURES. A simple command has a fixed level, which saves a call. */
static inline bool admission_lacks_level(const struct node *node,
                                         const struct connection *connection,
                                         const struct request *request) {
    const struct command *row = request->command->command;
    const unsigned allowed = atomic_load_explicit(&node->features.allowed, memory_order_relaxed);
    return (request->command->is_simple ? needs_fixed_level(row)
                                        : needs_level(row, request_args(connection, request),
                                                      request->args_count)) > allowed;
}

/* ACTIVE_PINS, in a cluster. */
static inline bool admission_meets_pins(const struct node *node,
                                        const struct connection *connection,
                                        const struct request *request) {
    const struct pins *pins = node->keyspace->pins;
    return request->awaits_pins ||
           (pins_any(pins) &&
            (!request_has_one_key(request) ||
             pins_has(pins, cluster_owning_slot(node->cluster, connection->database,
                                                request->first_slot))));
}

/* Whether the request or the node is in one of the conditions that `bits` (enum activity) selects.
 * With constant `bits`, the compiler removes the tests of all other conditions. The test of
 * ACTIVE_MEMORY also publishes the sizes of the worker's stores. */
__attribute__((always_inline)) static inline bool
admission_is_active(unsigned bits, const struct worker *worker, const struct connection *connection,
                    const struct request *request, const struct route *route) {
    const struct command_entry *entry = request->command;
    const struct node *node = worker->node;
    return ((bits & ACTIVE_BACKLOG) != 0 && worker->may_hold) ||
           ((bits & ACTIVE_COMMAND) != 0 &&
            (entry == NULL || !entry->is_plain ||
             !command_arity_fits(entry->command, request->args_count))) ||
           ((bits & ACTIVE_CLIENT) != 0 && !admission_has_plain_client(connection)) ||
           ((bits & ACTIVE_MULTI) != 0 && connection_in_multi(connection)) ||
           ((bits & ACTIVE_ROUTE) != 0 && route->kind != ROUTE_HERE) ||
           ((bits & ACTIVE_PAUSE) != 0 && worker->is_paused) ||
           ((bits & ACTIVE_STATE) != 0 && refusal_is_possible(worker)) ||
           ((bits & ACTIVE_FEATURES) != 0 && admission_lacks_level(node, connection, request)) ||
           (node->cluster != NULL &&
            (((bits & ACTIVE_SLOTS) != 0 && !cluster_serves(node->cluster, connection, request)) ||
             ((bits & ACTIVE_MOVES) != 0 && cluster_holds_slots(node->cluster)) ||
             ((bits & ACTIVE_PINS) != 0 && admission_meets_pins(node, connection, request)))) ||
           ((bits & ACTIVE_MEMORY) != 0 && node->store_options->maxmemory != 0 &&
            shortage_exceeds(worker, 0)) ||
           ((bits & ACTIVE_COLD) != 0 && (worker->may_expand || worker->may_fetch));
}

/* The shortcut for GET, SET and their like. It applies if no bit is set whose rows only
 * admission_decide() climbs, so it cannot skip a row that would see the request. */
__attribute__((always_inline)) static inline bool
admission_is_plain(const struct worker *worker, const struct connection *connection,
                   const struct request *request, const struct route *route) {
    const unsigned bits = ~(ACTIVE_BACKLOG | ACTIVE_IN_SHORTCUT);
    const bool is_plain = !admission_is_active(bits, worker, connection, request, route);
    ASSERT_IN_TESTS(refusal_is_fresh(worker));
    return is_plain;
}

/* For EXEC on a primary of a cluster: whether its reply may leave only under the lease. */
bool admission_queue_relies_on_lease(const struct worker *worker,
                                     const struct connection *connection);

/* Whether a blocked command may run now that its key is ready. The command was admitted when it
 * arrived, so only the reasons that can delay its writes are checked. If the result is false, it
 * stays blocked. */
bool admission_may_serve(const struct worker *worker, uint32_t database,
                         const struct queued_command *command);

/* The slow half of admission_for_user(). */
bool admission_check_user(struct worker *worker, struct connection *connection,
                          const struct queued_command *command);
/* Whether the connection's user may run a command of EXEC or of a script. False: the reply says why
 * not. */
static inline bool admission_for_user(struct worker *worker, struct connection *connection,
                                      const struct queued_command *command) {
    return LIKELY((connection->flags & CONNECTION_RESTRICTED) == 0) ||
           admission_check_user(worker, connection, command);
}

/* The state of a script that decides which commands it may call. */
struct script_admission {
    bool has_written; /* then it is not broken off for the state of the node */
    bool allows_oom;
    bool allows_cross_slot;
    int32_t *slot;                      /* in a cluster: of all its keys so far, or -1 */
    struct script_footprint *footprint; /* in a cluster */
};

/* Makes room for a script's write. Returns true if the write must be refused for lack of memory.
 * A transaction that began with free memory, and a part that PIN has admitted, are not refused. */
bool admission_script_lacks_memory(struct worker *worker, const struct connection *connection);

/* Whether the node's state lets a script call this command. False: the reply says why not. */
bool admission_for_script(struct worker *worker, struct connection *connection,
                          const struct queued_command *command,
                          const struct script_admission *script);

#endif
