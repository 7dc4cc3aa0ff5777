/* Large replies: while the overflow exceeds its allowance (overflow.h), the node builds one large
 * reply at a time. A request cannot be held once it runs, so many clients with one request each
 * would otherwise exceed any bound.
 *
 *  1. The node waits until the newest large reply has been sent, or its client has left. It waits
 *     for at most OVERFLOW_STALL_MS per reply, so that a slow reader cannot block the others.
 *  2. Meanwhile, requests wait if their kind has had a reply of comparable size before. A kind is a
 *     command or script, and for a long request its number of arguments or queued commands, within
 *     a factor of two. Other requests never wait here. Long reads and searches are paced by
 *     work_budget.h instead.
 *
 * Races between workers can only admit one more reply, or make a wait last its full time.
 *
 * Thread: that of the worker which runs the connection.
 */
#ifndef TARN_WORKER_LARGE_REPLIES_H
#define TARN_WORKER_LARGE_REPLIES_H

#include "node/worker/state/worker.h"

/* Begins the wait for the command's reply, which has at least OVERFLOW_CLIENT_BYTES_MIN. Does
 * nothing if the reply only refers to stored values. */
void large_replies_note(const struct connection *connection, const struct queued_command *command);
/* Ends the wait, if it is for this connection. */
void large_replies_end_wait(const struct connection *connection);

/* Whether the request must wait under rule 2. If so, schedules a tick. Also called under a
 * stop. */
bool large_replies_hold(struct worker *worker, const struct connection *connection,
                        const struct request *request);
/* Returns true, and schedules a tick, while the node waits for a large reply to be sent. */
bool large_replies_are_awaited(struct worker *worker);

#endif
