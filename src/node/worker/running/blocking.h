/* Blocking: connections whose command waits for something that others do, for as long as the client
 * said: WAIT and WAITAOF, and data commands that wait for a key (waiter.h).
 *
 *   run -> blocked -> [there | due | CLIENT UNBLOCK | the role goes] -> reply, next request
 *             \-> the client leaves: closed after the earlier replies
 *
 *  1. A blocked connection is at home, in one of its worker's lists, or on its way there. Its
 *     command is copied, so that an idle client keeps no input.
 *  2. It runs nothing and holds nobody. What was answered before it leaves as usual.
 *  3. Only home ends the wait, or whoever runs while all workers stand still.
 *  4. SAVE, FLUSHALL, SHUTDOWN, MIGRATE and CLUSTER wait in the same way for a job that they have
 *     begun, but do not count as blocked clients (blocking_is_for_job()).
 *
 * Cost: connections that wait for keys cost nothing until they are served or due. Each has a timer
 * of its own.
 */
#ifndef TARN_WORKER_BLOCKING_H
#define TARN_WORKER_BLOCKING_H

#include "node/worker/request/session.h"

#define BLOCKING_UNBLOCKED "UNBLOCKED client unblocked via CLIENT UNBLOCK"

struct blocked;

struct blocking_kind {
    bool is_job; /* even for a command that can also wait for keys: blocking_is_for_job() */
    /* Whether the wait is over. Called in each tick in which the log or replicas may have advanced,
     * or in which the end of a job woke the worker. NULL: the code that ends the wait calls
     * blocking_finish() itself. */
    bool (*is_there)(const struct connection *connection, const struct blocked *blocked);
    /* Writes the reply, when it is there or the time is over. */
    void (*answer)(struct connection *connection, const struct blocked *blocked);
    /* Nobody else is to finish the wait from now on. False: somebody is about to. NULL: nobody else
     * ever does. */
    bool (*withdraw)(struct blocked *blocked);
    /* Answers when the command is to look again though nothing came, or DEADLINE_NEVER; if that is
     * over, it does so now. NULL: never. */
    int64_t (*look)(struct blocked *blocked);
    /* The client has gone, and release() follows: nobody is to begin to finish the wait. Or
     * NULL. */
    void (*abandon)(struct blocked *blocked);
    /* The connection lets go of it. */
    void (*release)(struct blocked *blocked);
};

/* The first member of what a kind knows. */
struct blocked {
    const struct blocking_kind *kind;
    struct queued_command command; /* copied */
    int64_t due_us;                /* DEADLINE_NEVER: it waits without end */
    uint64_t redacted_args;        /* as worker.redacted_args when it ran */
    uint64_t number;               /* of the job, for kinds that need to know no more */
    int64_t ran_us;                /* time that the command took so far */
    struct loop_timer timer;
    bool looks;   /* the timer is for another look, not for the end */
    char *error;  /* the answer instead of the kind's, or NULL */
    bool is_over; /* ended while the connection was away, or gated: it is answered behind that */
};

/* False: the command runs inside EXEC, and answers what there is. */
bool blocking_is_possible(const struct session *session);
/* The running command waits, and `blocked` is the connection's from now on. */
void blocking_begin(struct connection *connection, struct blocked *blocked);
/* For a command that has begun a job: a wait for it, which blocking_free() releases. */
struct blocked *blocking_new(const struct blocking_kind *kind, uint64_t number);
void blocking_free(struct blocked *blocked);
/* True: the command waits for a job of its own. Neither CLIENT UNBLOCK, nor a role that changes,
 * nor a client that has ended its side of the socket breaks that off, and INFO does not count it,
 * as redis-server does such work without letting others in. */
static inline bool blocking_is_for_job(const struct blocked *blocked) {
    return blocked->kind->is_job ||
           (blocked->command.command->command->flags & COMMAND_BLOCKING) == 0;
}
/* A connection with a blocked command is at home. */
void blocking_arrive(struct connection *connection);

/* Ends the wait: with an error, or, if that is NULL, as when the time is over. False: it is about
 * to end by itself. */
bool blocking_end(struct connection *connection, const char *error);
/* As blocking_end() without an error. A primary without its lease cannot confirm that the keys are
 * empty, so a command with a timeout gets CLUSTERDOWN there. */
bool blocking_time_out(struct connection *connection);
/* As blocking_end(), for all connections of the node, which is a replica from now on: they are
 * closed. In a cluster, commands that wait for keys go on waiting, until a map redirects them,
 * unless the node follows a redis-server. Under a stop of all workers. */
void blocking_end_all(struct node *node);
/* What it waited for has come: writes the answer, and lets the next request run. An answer that
 * shows data does not join a reply that waits for the log: it comes when that has left, and waits
 * for its own position. */
void blocking_finish(struct connection *connection);
/* The connection is to be closed: what its command would take is left for others. */
void blocking_abandon(struct connection *connection);
/* The connection goes: it waits no more. */
void blocking_forget(struct connection *connection);
/* Releases connection.plan, if there is one. */
void blocking_drop_plan(struct connection *connection);

/* With each tick: ends the waits whose time is over, or for which something came. */
void blocking_step(struct worker *worker);

#endif
