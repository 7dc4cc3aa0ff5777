/* Resolver relay: carries a resolver's question over the cluster bus when the forwarding link to
 * the other primary does not answer. The bus goes around broken links. Without it, a prepared part
 * would keep its slots locked until the link is repaired.
 *
 * The receiver runs the same steps as for a question in a tunnel, and answers only when the result
 * is durable. Messages may be lost or repeated. A message is the body of a BUS_FORWARDING frame:
 *
 *   OFFSET  SIZE  MEANING
 *   0       1     REACHABILITY_RESOLVER_QUESTION or REACHABILITY_RESOLVER_ANSWER
 *   1       8     a random number that identifies the resolver's round
 *   9       20    the shard that is asked
 *   29      ...   the argument of STEP_ASK, or its reply
 *
 * Thread: worker 0.
 */
#ifndef TARN_TRANSACTIONS_RESOLVER_RELAY_H
#define TARN_TRANSACTIONS_RESOLVER_RELAY_H

#include "core/transactions/resolution.h"

struct connection;
struct worker;

/* Sends a question of round `number` to its shard's primary. */
void resolver_relay_ask(const struct worker *worker, uint64_t number,
                        const struct resolution_question *question);
/* Gives round `number` the answers that have arrived for it, and drops all others. */
void resolver_relay_collect(const struct worker *worker, uint64_t number, struct resolution *round);
/* Begins to answer another node's question, if one is waiting. Each housekeeping period. */
void resolver_relay_serve(struct worker *worker);
/* A connection is freed. If it is the relay's, the relay ends. */
void resolver_relay_forget(struct connection *connection);

#endif
