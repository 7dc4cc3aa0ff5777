/* Parking: the queues in which held requests wait, one for each cause. A parked request costs
 * nothing until its cause wakes it. It is then admitted again from the start, and may be parked
 * again. holds.h has each cause's row, and the step of the tick that acts on wake-ups.
 *
 *  1. A wake-up is never lost. It clears the cause's bit in `armed`, and only the worker sets that
 *     bit again, before it retries the queue. So a wake-up between a check and parking_park() still
 *     causes a retry.
 *  2. A wake-up without a reason is harmless.
 *  3. Requests that are woken together run in the order in which they were first held, whatever
 *     their causes have been.
 *
 * Thread: the worker that has the connection, unless noted.
 */
#ifndef TARN_WORKER_PARKING_H
#define TARN_WORKER_PARKING_H

#include "base/io/loop.h"
#include "base/list.h"
#include "base/units.h"

#include <stdatomic.h>
#include <stdint.h>

/* The interval at which parked requests are checked for timeouts and disconnects. */
#define PARKING_CHECK_MS 20

struct connection;
struct node;
struct worker;

/* The causes for which a request is held. README.md explains them in "Reasons to wait". */
enum hold {
    HOLD_WOKEN, /* none: the request runs again in the next tick, which begins at once */
    HOLD_GATE,
    HOLD_STORE,
    HOLD_READY_KEYS,
    HOLD_OUTPUT,
    HOLD_LARGE_REPLY,
    HOLD_RECEIVERS,
    HOLD_LOG_SPACE,
    HOLD_LOG_BACKLOG,
    HOLD_QUORUM_BACKLOG,
    HOLD_SNAPSHOT,
    HOLD_SCRIPT,
    HOLD_USERS,
    HOLD_SLOT,
    HOLD_READ_LEASES,
    HOLD_HANDOVER,
    HOLD_PINS,
    HOLD_LOADING,
    HOLD_LEASE,
    HOLD_KEY,
    HOLD_LONG_COMMAND,
    HOLD_FEATURES,
    HOLD_PLAN,
    HOLD_MEMORY,
    HOLD_PUBLISH,
    HOLD_TOKEN,
    HOLD_KEYS_READ,
    HOLD_INDEX,
    HOLD_WORK_BUDGET,
    HOLD_VALIDATION,
    HOLD_KEEP,
    HOLDS,
};

static_assert(HOLDS < 64, "a set of causes fits into 64 bits");

#define HOLD_BIT(hold) (UINT64_C(1) << (hold))
#define HOLDS_ALL (HOLD_BIT(HOLDS) - 1)

/* A held request's place among the others. */
struct parking_place {
    int64_t ticket; /* when it was first held, in microseconds; unique for each worker */
    enum hold hold;
    uint64_t probed_tick; /* the tick that retries it without a wake-up, or 0: holds.h */
};

/* A worker's queues. The masks are sets of causes. Owner: parking, holds. */
struct parking {
    uint64_t occupied; /* includes every cause whose queue is not empty */
    bool retries_all;  /* parking_wake_all() has been called */
    bool check_is_due; /* the timer has fired */
    bool has_delays;   /* the timer may have to check a request: delay_needs_timer() */
    int64_t last_ticket;
    uint64_t retries; /* so far */
    struct loop_timer timer;
    struct list queues[HOLDS];

    uint64_t node_state;          /* as of the last holds_step() */
    int64_t first_tickets[HOLDS]; /* of each queue's first request, likewise */
    bool checks_wake_ups;         /* this field and the next two are for test builds */
    uint64_t suspected;           /* a request has run, and the wake-up has not arrived yet */
    uint32_t suspected_checks;    /* firings of the timer since then */

    alignas(CACHE_LINE_BYTES) atomic_uint_least64_t armed; /* not woken since the last retry */
};

void parking_init(struct parking *parking);
/* Drops all parked connections, and stops the timer. */
void parking_end(struct worker *worker);

/* ---- holding ---- */

/* Gives a request that is held for the first time its place in the order of rule 3. */
void parking_draw_ticket(struct worker *worker, struct connection *connection, int64_t now_us);
/* Moves the connection to the queue of the cause. */
void parking_park(struct worker *worker, struct connection *connection, enum hold hold);
/* Whether no request of this worker is parked for the cause. */
bool parking_is_empty(const struct worker *worker, enum hold hold);
/* Returns the number of such requests, in linear time. */
uint32_t parking_count(const struct worker *worker, enum hold hold);

/* ---- waking ---- */

/* Wakes the node's requests that wait for the cause. Call it after the change that may end their
 * wait. It is cheap while none waits. Any thread. */
void parking_wake(const struct node *node, enum hold hold);
/* The same for one worker. The change must be sequentially consistent, or followed by a fence. */
void parking_wake_worker(struct worker *worker, enum hold hold);
/* Wakes all parked requests of the node, after a change that can alter any verdict. In a stop. */
void parking_wake_all(const struct node *node);
/* Wakes the connection if it is at home and parked for one of these causes. On its home worker. */
void parking_wake_connection(struct connection *connection, uint64_t holds);

/* ---- retrying ---- */

/* Returns the occupied causes that have been woken, and arms them again. */
uint64_t parking_take_wake_ups(struct worker *worker);
/* Makes the requests of these causes runnable, and of the causes in `firsts` only the first one. */
void parking_release(struct worker *worker, uint64_t holds, uint64_t firsts);
/* Makes the parked requests runnable for which `is_due` returns true. */
void parking_release_if(struct worker *worker, bool (*is_due)(struct connection *connection));
/* Starts the timer, unless it is running. */
void parking_start_timer(struct worker *worker);

#endif
