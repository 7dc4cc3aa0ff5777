/* Cluster balance: what the balancer (core/cluster/member/decisions/balance/member_balance.h) needs
 * of the server. It reads the figures of this shard's slots in a stop of the workers, and answers
 * CLUSTER REBALANCE from the leader's last report.
 *
 * Thread: the cluster's, but for the reply.
 */
#ifndef TARN_CLUSTER_CLUSTER_BALANCE_H
#define TARN_CLUSTER_CLUSTER_BALANCE_H

#include "node/cluster/cluster.h"

struct cluster_balance;

struct cluster_balance *cluster_balance_new(struct cluster_seat *seat);
void cluster_balance_free(struct cluster_balance *balance);

/* Asks for a stop in which the slots are measured, unless one is asked for already. */
void cluster_balance_measure(struct cluster_balance *balance);
/* Behind each iteration of the loop: gives measured figures to the member, and copies its report
 * for the workers. */
void cluster_balance_step(struct cluster_balance *balance, struct member *member, uint64_t now_ms);

/* On a worker. */
void cluster_balance_reply(struct cluster_balance *balance, struct reply *reply);

#endif
