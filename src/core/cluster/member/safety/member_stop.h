/* Decides whether the cluster can do without this node, as /health/stoppable reports it.
 *
 * The result reserves nothing: two nodes can both be stoppable although one of them must stay.
 *
 * Thread: the member's.
 */
#ifndef TARN_MEMBER_STOP_H
#define TARN_MEMBER_STOP_H

#include <stdint.h>

struct member;
struct member_node;

enum stop_risk {
    STOP_RISK_UNKNOWN, /* there is no leader, so the topology may be out of date */
    STOP_RISK_NONE,
    STOP_RISK_LAST_COPY, /* the shard's other nodes are all down or out of sync */
    STOP_RISK_QUORUM,    /* the shard would fall below its write quorum */
    STOP_RISK_SWAP,      /* the shard would do so during a swap that is about to begin */
    STOP_RISK_SUCCESSOR, /* the remaining copies have cluster-replica-no-failover */
    STOP_RISK_MEMORY,    /* the successor would evict, and a larger replica is not ready */
    STOP_RISK_MAJORITY,  /* the remaining voters would not be a majority */
};

/* Returns the worst consequence of stopping this node now. */
enum stop_risk member_stop_risk(const struct member *member);

/* If this node is a primary whose successor would have less memory than the data needs, returns the
 * missing amount. Otherwise returns 0. */
uint64_t member_stop_shortage_bytes(const struct member *member);

/* Whether `ready` lacks memory to succeed this node, and `awaited` may have enough. */
bool member_stop_is_worth_waiting(const struct member *member, const struct member_node *ready,
                                  const struct member_node *awaited);

#endif
