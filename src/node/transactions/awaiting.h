/* Awaiting: a blocking command whose keys are on several shards, such as BLPOP or XREAD.
 *
 *   try, as a transaction -> [nothing there] -> wait on all shards -> [one has something] -> try
 *                         \-> the reply                            \-> [time is over] -> nil
 *
 * The wait takes nothing (carry-await, core/commands/keyspace/carriage.h). Only a try does, and
 * under pins on all keys. So the command takes one element, once, from the first of its keys that
 * has one. A shard that has ended the wait serves no later waiter of a list, sorted set or consumer
 * group until the try is over (node/worker/running/waiter.h). A client that has not waited may
 * still be quicker, and then the command waits on.
 *
 * Thread: the connection's home.
 */
#ifndef TARN_TRANSACTIONS_AWAITING_H
#define TARN_TRANSACTIONS_AWAITING_H

#include "node/transactions/plan.h"

/* What a blocking command waits for. */
struct wanted {
    enum value_type type;
    uint32_t first_key;
    uint32_t keys_count;
    int64_t timeout_ms; /* 0: without end */
    struct span group;  /* only new entries for this consumer group matter; or without bytes */
};

/* Whether the connection's command may wait, and for what. False also if its arguments are
 * wrong. */
bool awaiting_is_wanted(const struct connection *connection, const struct queued_command *command,
                        struct wanted *wanted);
/* A try has found nothing. Begins the wait. `marks` is carrying_marks(). */
void awaiting_begin(struct connection *connection, const struct wanted *wanted, struct span marks);

#endif
