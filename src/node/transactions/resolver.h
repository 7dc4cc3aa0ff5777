/* Resolver: ends the transactions over shards whose front has left them, and deletes decisions that
 * nobody needs any more. Worker 0 of a primary runs it, in rounds, while the node has records.
 *
 *   list this shard's records -> ask the other shards -> commit or abort parts, forget decisions
 *
 * core/transactions/resolution.h makes the decisions of a round.
 *
 * The resolver is a client like a front: it has a connection without a socket, and reaches its own
 * node by a tunnel, too. So its steps have the locks and gates of any other.
 */
#ifndef TARN_TRANSACTIONS_RESOLVER_H
#define TARN_TRANSACTIONS_RESOLVER_H

struct connection;
struct forwarding;
struct node;
struct worker;

/* Makes a connection without a socket that may do everything. It does not count as a client. */
struct connection *resolver_connection_new(struct worker *worker);
/* Has a round begin soon. Any thread. */
void resolver_wake(const struct node *node);
/* Each housekeeping period of worker 0, in a cluster. */
void resolver_cron(struct worker *worker);
/* In each tick, when flights leave. */
void resolver_step(struct forwarding *forwarding);
/* A connection is freed. If it is the resolver's, the round ends. */
void resolver_forget(struct connection *connection);

#endif
