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

#include "node/worker/request/blocked.h"
#include "node/worker/request/session.h"

#define BLOCKING_UNBLOCKED "UNBLOCKED client unblocked via CLIENT UNBLOCK"

/* False: the command runs inside EXEC, and answers what there is. */
bool blocking_is_possible(const struct session *session);
/* The running command waits, and `blocked` is the connection's from now on. */
void blocking_begin(struct connection *connection, struct blocked *blocked);
/* For a command that has begun a job: a wait for it, which blocking_free() releases. */
struct blocked *blocking_new(const struct blocking_kind *kind, uint64_t number);
void blocking_free(struct blocked *blocked);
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
/* The map or its state is another one: blocked commands that wait for a key of a slot that is not
 * served here any more are answered so. A slot that is on its way keeps them until it has another
 * owner, unless they name other slots, too. Under a stop of all workers. */
void blocking_redirect_all(const struct node *node);

/* What it waited for has come: writes the answer, and lets the next request run. An answer that
 * shows data does not join a reply that waits for the log: it comes when that has left, and waits
 * for its own position. */
void blocking_finish(struct connection *connection);
/* The connection goes: it waits no more. */
void blocking_forget(struct connection *connection);

/* With each tick: ends the waits whose time is over, or for which something came. */
void blocking_step(struct worker *worker);

#endif
