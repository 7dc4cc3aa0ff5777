/* Resolver: ends the transactions over shards whose front has left them, and deletes decisions that
 * nobody needs any more. Worker 0 of a primary runs it, in rounds, while the node has records.
 *
 *   list this shard's records -> ask the other shards -> commit or abort parts, forget decisions
 *
 * Invariants
 *  1. A part without a tunnel ends as its decider says. The decider's answer is kept before it
 *     counts, so no transaction gets both answers.
 *  2. A decision is deleted only when each of its shards has listed its parts after the decision
 *     was made, and without this one. That list is kept, too. So a decision outlives all its parts.
 *  3. A shard that has left the map has no records, since it could not give its last slot away with
 *     any.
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

/* Has a round begin soon. Any thread. */
void resolver_wake(const struct node *node);
/* Each housekeeping period of worker 0, in a cluster. */
void resolver_cron(struct worker *worker);
/* In each tick, when flights leave. */
void resolver_step(struct forwarding *forwarding);
/* A connection is freed. If it is the resolver's, the round ends. */
void resolver_forget(struct connection *connection);

#endif
