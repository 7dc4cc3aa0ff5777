/* Crossing: one try of a client's request over several shards, at the front. It cuts the request
 * (plan.h), sends the coordinator's steps through the client's inlets
 * (core/transactions/coordinator.h), and makes the reply.
 *
 *   the try ends as   the client
 *   succeeded         gets the reply
 *   failed            gets a shard's error; or nil if it has watched keys; or waits for another try
 *   in doubt          gets its earlier replies, and is closed
 *
 * The request stays the connection's next one during a try. Steps leave from forwarder_depart(). A
 * front that dies, or whose client leaves, needs no recovery: the shards finish or undo the
 * transaction by themselves (resolver.h).
 *
 * Thread: the connection's home.
 */
#ifndef TARN_TRANSACTIONS_CROSSING_H
#define TARN_TRANSACTIONS_CROSSING_H

struct connection;

/* Begins a try of the connection's next request as its remote operation, and sends the first steps.
 * The request may also be refused or postponed at once. */
void crossing_begin(struct connection *connection);

#endif
