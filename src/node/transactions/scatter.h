/* Scatter: the requests of a relaxed client, sent to all of their shards at once. The client gets
 * the replies in the order of its requests, but only the requests for one key run in that order.
 *
 * A scatter is made of shares. A share is a request with one key, or one key of MGET, MSET, DEL and
 * their like. Any other request ends the row, and begins only when the scatter is answered.
 *
 *   round: a window of open shares leaves, one flight for each shard -> all flights have landed
 *          -> no share is open: the replies
 *          -> the window or a reply budget has left shares open: another round
 *          -> a share is refused, or a read is lost: a pause, and another round
 *          -> a write is lost: the replies before the write, and the client is closed
 *
 * Invariants
 *  1. A round takes the first open shares. Those of one key are in one flight, and an owner that
 *     refuses a request refuses all later ones. So a key keeps its order, also through a change of
 *     the map.
 *  2. A share with a reply never leaves again.
 *
 * Thread: the connection's home.
 */
#ifndef TARN_TRANSACTIONS_SCATTER_H
#define TARN_TRANSACTIONS_SCATTER_H

#include "node/forwarding/destination.h"

/* Makes a scatter of a relaxed client's next requests, and sends its first round. Returns false if
 * a flight or a transaction must take the next request, whose destination is given. */
bool scatter_begin(struct connection *connection, const struct destination *destination);

#endif
