/* Blocked: the command of a connection whose reply comes later. running/blocking.h begins and ends
 * the wait, and has its rules.
 *
 * Thread: the connection's home.
 */
#ifndef TARN_WORKER_BLOCKED_H
#define TARN_WORKER_BLOCKED_H

#include "node/worker/state/connection.h"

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

/* True: the command waits for a job of its own. Neither CLIENT UNBLOCK, nor a role that changes,
 * nor a client that has ended its side of the socket breaks that off, and INFO does not count it,
 * as redis-server does such work without letting others in. */
static inline bool blocking_is_for_job(const struct blocked *blocked) {
    return blocked->kind->is_job ||
           (blocked->command.command->command->flags & COMMAND_BLOCKING) == 0;
}

/* The connection is to be closed: what its command would take is left for others. */
static inline void blocking_abandon(struct connection *connection) {
    /* While it is away, the worker that has it may be about to block it. */
    struct blocked *blocked = connection->is_away ? NULL : connection->blocked;
    if (blocked != NULL && blocked->kind->abandon != NULL) {
        blocked->kind->abandon(blocked);
    }
}

/* Releases connection.plan, if there is one. */
static inline void blocking_drop_plan(struct connection *connection) {
    if (connection->plan.wait != NULL) {
        connection->plan.wait->kind->release(connection->plan.wait);
        connection->plan.wait = NULL;
        connection->plan.has_overrides = false;
    }
}

#endif
