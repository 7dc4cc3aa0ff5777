/* Open transactions, as an operator sees them: the records of this node's shard
 * (core/transactions/promise.h). A pin without a record is not shown. It ends by itself within
 * cluster-node-timeout.
 *
 * Thread: one that has all stores.
 */
#ifndef TARN_TRANSACTIONS_OPEN_TRANSACTIONS_H
#define TARN_TRANSACTIONS_OPEN_TRANSACTIONS_H

#include <stdint.h>

struct node;
struct session;

/* CLUSTER TRANSACTIONS. */
void open_transactions_command(struct session *session);
/* Notes the count of prepared parts and the age of the oldest one in cluster.pin_waits, for
 * INFO. */
void open_transactions_measure(const struct node *node);

#endif
