/* Connection state: what a connection is waiting for, and which queue holds it meanwhile.
 * connection_transition() is the only function that changes either. Test builds check each
 * transition against the table in connection_state.c. States in parentheses have no queue.
 *
 *   (IDLE) <-> READABLE -> RUNNABLE <----------------------------------------------------+
 *     ^                       |                                                          |
 *     |                       v                                                          |
 *     +------------------ (RUNNING) <-> GROUPED -----------------------------------------+
 *                           ^ |                                                          |
 *                           | +-> HELD or SUSPENDED -------------------------------------+
 *                           | +-> PARKING -> PARKED -------------------------------------+
 *                           | +-> LEAVING -> (TRAVELLING) -------------------------------+
 *                           | |                   v                                      |
 *                           | +---------> BLOCKED or POLLING <-> OVERDUE ----------------+
 *                           | |                                                          |
 *          STOP_QUEUED -----+ +-> DEPARTING -> (SENDING) -+-> HELD or REMOTE_GATED ------+
 *               ^             |       ^                   +-> REMOTE_PAUSED -------------+
 *           STOPPING <--------+       |                   |        ^                     |
 *                                     |                   +-> REMOTE_WAITING ------------+
 *                                     |                       or REMOTE_BLOCKED
 *   any state -> (DROPPED)            +----------------------------+
 *
 * The diagram leaves out the rare transitions that the table explains.
 *
 * Three properties are independent of the state. `closes` can be set in any state, and the home
 * worker then frees the connection at the end of a tick. `is_away` tells the home worker that
 * another thread may own the connection. `is_gated` concerns the output, which has its own queues.
 *
 * Thread: the worker that has the connection, or the holder of the stop. In particular, the home
 * worker must not read the state while `is_away` is set.
 */
#ifndef TARN_WORKER_CONNECTION_STATE_H
#define TARN_WORKER_CONNECTION_STATE_H

#include "base/assertion.h"
#include "node/worker/state/connection.h"

enum connection_state {
    /* In no queue. */
    CONNECTION_IDLE,       /* waits for input. This is the state of a new connection */
    CONNECTION_RUNNING,    /* a worker is parsing or executing its requests */
    CONNECTION_SENDING,    /* its home worker is sending its requests to other nodes */
    CONNECTION_TRAVELLING, /* in the mailbox of another worker */
    CONNECTION_DROPPED,    /* about to be freed */

    /* In the queue that the comment names. */
    CONNECTION_READABLE,     /* queues.readable or read_backlog: has input to read */
    CONNECTION_RUNNABLE,     /* queues.runnable or run_backlog: may have requests to execute */
    CONNECTION_GROUPED,      /* queues.group: belongs to the batch that is being executed */
    CONNECTION_HELD,         /* worker.parking: waits for a wake-up (parking.h) */
    CONNECTION_SUSPENDED,    /* queues.suspended: waits for the end of CLIENT PAUSE */
    CONNECTION_BLOCKED,      /* queues.blocked: waits for blocking_finish() */
    CONNECTION_POLLING,      /* queues.lookers or awaiting: blocked on a condition */
    CONNECTION_OVERDUE,      /* queues.overdue: blocked, and its timer or gate has ended the wait */
    CONNECTION_LEAVING,      /* queues.leaving: goes to another worker after the tick's append */
    CONNECTION_STOPPING,     /* queues.stopping: asks for a stop after the tick's append */
    CONNECTION_STOP_QUEUED,  /* stop.waiting: waits for that stop */
    CONNECTION_PARKING,      /* fetching.arrivals: has requested cold values in this tick */
    CONNECTION_PARKED,       /* fetching.parked: waits for these values */
    CONNECTION_DEPARTING,    /* forwarding.departing: sends requests after the tick's append */
    CONNECTION_REMOTE_GATED, /* forwarding.gated: its earlier replies wait for a quorum */
    CONNECTION_REMOTE_WAITING, /* forwarding.waiting: waits for replies of other nodes */
    CONNECTION_REMOTE_PAUSED,  /* forwarding.paused: waits for a retry or a time limit */
    CONNECTION_REMOTE_BLOCKED, /* queues.blocked: its request has blocked on another node */
    CONNECTION_STATES,
};

static inline enum connection_state connection_state(const struct connection *connection) {
    return (enum connection_state)connection->private_run_state;
}

static inline bool connection_state_has_queue(enum connection_state state) {
    return state >= CONNECTION_READABLE;
}

bool connection_state_allows(enum connection_state source, enum connection_state target);

/* Aborts, naming the states, unless the connection is in `source` and may go to `target`. */
void connection_state_check(const struct connection *connection, enum connection_state source,
                            enum connection_state target);

/* Changes the state from `source`, which must be the current one, to `target`. The connection
 * leaves its queue and is inserted before `place`: pass a queue to append to it, or NULL if the
 * target has no queue. With constant states this compiles to the list operations and one store. */
__attribute__((always_inline)) static inline void
connection_transition(struct connection *connection, enum connection_state source,
                      enum connection_state target, struct list *place) {
    struct list *link = &connection->private_run_link;
    if (TARN_CHECKS) {
        connection_state_check(connection, source, target);
        ASSERT(connection_state_has_queue(target) == (place != NULL));
        ASSERT(place != link);
    }
    if (connection_state_has_queue(source)) {
        /* Cheaper than list_remove(): the link is never read in a state without a queue. */
        const struct list neighbours = *link;
        neighbours.previous->next = neighbours.next;
        neighbours.next->previous = neighbours.previous;
    }
    if (connection_state_has_queue(target)) {
        list_insert_before(place, link);
    }
    connection->private_run_state = (uint8_t)target;
}

/* connection_transition() from whichever state the connection is in. */
static inline void connection_move(struct connection *connection, enum connection_state target,
                                   struct list *place) {
    connection_transition(connection, connection_state(connection), target, place);
}

/* Returns the connection at a link of one of the queues. */
static inline struct connection *connection_at(struct list *link) {
    return LIST_ENTRY(link, struct connection, private_run_link);
}

/* Moves the first connection of a queue to a state without a queue, and returns the connection.
 * The queue must not be empty, and holds connections in the state `source`. */
static inline struct connection *
connection_dequeue(struct list *queue, enum connection_state source, enum connection_state target) {
    ASSERT_IN_TESTS(!list_is_empty(queue));
    struct connection *connection = connection_at(queue->next);
    connection_transition(connection, source, target, NULL);
    return connection;
}

/* Calls connection_move() for all connections of a queue, in order. `place` is not in the queue. */
static inline void connection_move_all(struct list *queue, enum connection_state target,
                                       struct list *place) {
    while (!list_is_empty(queue)) {
        connection_move(connection_at(queue->next), target, place);
    }
}

#endif
