/* Large replies: while the overflow exceeds its allowance (overflow.h), the node builds one large
 * reply at a time. A request cannot be held once it runs, so many clients with one request each
 * would otherwise exceed any bound.
 *
 *  1. The connection with the newest large reply has the turn. The turn ends when that reply
 *     has been sent, when the client leaves, or after OVERFLOW_STALL_MS. One slow client
 *     therefore delays the others only once.
 *  2. Meanwhile, long reads pause, and so do requests that resemble the one with that reply. Other
 *     requests never wait for the turn.
 *
 * Races between workers can only admit one more reply, or make a turn last its full time.
 *
 * Thread: that of the worker which runs the connection.
 */
#ifndef TARN_WORKER_LARGE_REPLIES_H
#define TARN_WORKER_LARGE_REPLIES_H

#include "node/worker/worker.h"

/* Gives the turn to the connection, if the command's reply of at least OVERFLOW_CLIENT_BYTES_MIN
 * takes memory of its own. A reply that refers to stored values does not. */
void large_replies_begin_turn(const struct connection *connection,
                              const struct command_entry *entry);
/* Ends the connection's turn, if it has one. */
void large_replies_end_turn(const struct connection *connection);

/* Whether the request must wait for the turn to end. If so, sets worker.hold_cause and arranges the
 * next try. Also called under a stop. */
bool large_replies_hold(struct worker *worker, const struct connection *connection,
                        const struct request *request);
/* Whether the long reads in the worker's store must wait likewise. If so, arranges the next try. */
bool large_replies_pause_reads(struct worker *worker);

#endif
