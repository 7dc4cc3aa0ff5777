/* Client transaction: the lifetime of a connection's transaction, and questions about its queue.
 * session/transactions.h has the commands.
 *
 * Thread: the worker that has the connection.
 */
#ifndef TARN_WORKER_CLIENT_TRANSACTION_H
#define TARN_WORKER_CLIENT_TRANSACTION_H

#include "node/worker/state/connection.h"

/* The beginning of the error for an EXEC that admission has refused. */
#define TRANSACTION_REFUSED "EXECABORT Transaction discarded because of: "

/* Returns the needs of the connection's queue, with the flags that its scripts declare now. */
struct needs transaction_needs(const struct worker *worker, const struct connection *connection);

/* Returns the flags of these needs. */
unsigned transaction_flags(const struct worker *worker, const struct connection *connection);

/* True if the connection watches keys. Then EXEC reads these keys, whatever is queued. */
bool transaction_watches(const struct connection *connection);

/* Ends the watches: at once in the stores that are usable for the worker, else by a post. */
void transaction_forget_watched(struct worker *worker, struct transaction *transaction);

/* Forgets the connection's transaction and watched keys; run on `worker`, which tells the workers
 * that own the watched keys. */
void transaction_drop(struct worker *worker, struct connection *connection);

/* The connection's transaction, which is made if there is none. */
struct transaction *transaction_of(struct connection *connection);

/* Whether a queued command has one of these rules. */
static inline bool transaction_has_rule(const struct connection *connection, unsigned rules) {
    return connection->transaction != NULL && (connection->transaction->needs.rules & rules) != 0;
}

/* Whether a queued command has this need. An empty queue has every need, so it is never exempt. */
static inline bool transaction_may_need(const struct connection *connection, enum need need) {
    const struct transaction *transaction = connection->transaction;
    return transaction == NULL || transaction->commands_count == 0 ||
           (transaction->needs.any & need) != 0;
}

/* Whether the command has this need. EXEC has it only if its queue may. */
static inline bool request_has_need(const struct connection *connection,
                                    const struct command_entry *entry, enum need need) {
    return (needs_of_row(entry->command) & need) != 0 &&
           ((entry->command->rules & RULE_RUNS_QUEUE) == 0 ||
            transaction_may_need(connection, need));
}

/* Whether the command is an EXEC that follows MULTI. */
static inline bool transaction_is_exec(const struct connection *connection,
                                       const struct command *row) {
    return (row->rules & RULE_RUNS_QUEUE) != 0 && connection_in_multi(connection);
}

/* Whether the command is a script, or an EXEC with a script in its queue. */
static inline bool transaction_runs_script(const struct connection *connection,
                                           const struct command *row) {
    return (row->rules & RULE_RUNS_SCRIPT) != 0 ||
           ((row->rules & RULE_RUNS_QUEUE) != 0 &&
            transaction_has_rule(connection, RULE_RUNS_SCRIPT));
}

#endif
