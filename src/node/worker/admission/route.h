/* Route: where a request runs when there are several workers. Mostly that is here, on the worker
 * that has the connection, with the locks of the request's stores (locks.h).
 *
 *   needs                       route
 *   stores that are free        here
 *   a store that stays busy     to that store's worker, which waits for it; or here, if that
 *                                 worker is in a long command
 *   several, and was refused    in a stop
 *     ROUTE_TRIES_MAX times
 *   the connection's state      at its home
 *   its pending invalidations   back to its home; this counts as a refusal
 *   the whole node              in a stop
 */
#ifndef TARN_WORKER_ROUTE_H
#define TARN_WORKER_ROUTE_H

#include "node/worker/state/connection.h"
#include "node/worker/state/node.h"

/* A request over several stores runs in a stop once it has failed so often. */
#define ROUTE_TRIES_MAX 6
/* Of these tries, MGET and EXISTS make so many in steps. Then they lock all their stores. */
#define ROUTE_TRIES_IN_STEPS 2

enum route_kind {
    ROUTE_HERE,
    ROUTE_IN_STEPS, /* here, in one store after the other: steps.h */
    ROUTE_TRAVEL,   /* on the worker `target` */
    ROUTE_WAIT,     /* here, once a store is free: the worker's own, or that of a stalled worker */
    ROUTE_STOP,     /* while all other workers stand still */
};

struct route {
    enum route_kind kind;
    uint32_t target; /* of a gather that runs here: the number of its part */
    uint64_t stores; /* bits: what it needs, if it runs here */
    bool is_scan;    /* `stores` depends on the keys in these stores */
};

/* Finds the route of the connection's next request. If that is here, its stores are locked. */
void route_find(struct worker *worker, const struct connection *connection, struct request *request,
                struct route *route);

/* For a command of a script: locks its stores, too. Answers ROUTE_HERE if it can run now,
 * ROUTE_WAIT if a store is busy or shows another moment than the script has seen, and ROUTE_STOP
 * if it always needs a stop. */
enum route_kind route_reach(struct worker *worker, const struct queued_command *queued);

/* The stores (bits) of the command's keys. All stores if the call may read other keys,
 * too, or if there is no memory to look at so many. */
uint64_t route_key_stores(const struct node *node, const struct queued_command *command);

#endif
