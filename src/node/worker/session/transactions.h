/* MULTI, EXEC, DISCARD, WATCH and UNWATCH: how a connection's transaction runs.
 */
#ifndef TARN_WORKER_TRANSACTIONS_H
#define TARN_WORKER_TRANSACTIONS_H

#include "node/worker/session/session.h"

/* The connection's transaction, which is made if there is none. */
struct transaction *transaction_of(struct connection *connection);
/* Forgets the connection's transaction and watched keys; run on `worker`, which tells the workers
 * that own the watched keys. */
void transaction_drop(struct worker *worker, struct connection *connection);

struct transaction_needs {
    uint64_t stores; /* bits: of the keys of queued commands, and of watched keys */
    bool home;       /* a queued command runs on the connection's home */
    bool stop;       /* a queued command concerns all workers */
};

/* What EXEC needs to run. */
struct transaction_needs transaction_needs(const struct node *node,
                                           const struct connection *connection);
/* True if a key that the connection watches has changed, so that EXEC will do nothing. The stores
 * of these keys must be usable. */
bool transaction_has_lost(const struct worker *worker, const struct connection *connection);
/* True if a queued command has that rule. */
bool transaction_has_rule(const struct connection *connection, unsigned rule);
/* True if the transaction has queued commands, and `test` holds for each of them. */
bool transaction_all(const struct connection *connection,
                     bool (*test)(const struct command_entry *entry));
/* True if the connection watches keys. Then EXEC reads these keys, whatever is queued. */
bool transaction_watches(const struct connection *connection);
/* True if each queued command that writes has that rule. */
bool transaction_writes_have_rule(const struct connection *connection, unsigned rule);
/* Flags that say when a command may run: a transaction has them if all its commands do. */
#define TRANSACTION_ALL_FLAGS (COMMAND_LOADING | COMMAND_STALE)
/* The flags of the queued commands together. On `worker`. */
unsigned transaction_flags(const struct worker *worker, const struct connection *connection);

#endif
