/* A member's part in the cluster's overrides (overrides.h): which ones the node uses, whether they
 * are recent enough to authenticate clients, and how a change reaches all nodes.
 *
 * After startup
 *   MISSING -> UNCONFIRMED   the node has joined its cluster
 *   UNCONFIRMED -> USABLE    a Raft read has completed, or no leader has answered in time
 *
 * A change
 *   wait for a leader and the feature level -> commit -> wait until the nodes report it as applied
 * A change that does not fit is retried after a purge of deletions (member_deletions.h).
 *
 * Invariants
 *  1. The overrides in use never go back to an older version, unless a leader has confirmed them.
 *     That happens only after CLUSTER OVERRIDE.
 *  2. When a change succeeds, every node has applied it, except nodes that are down or that did not
 *     respond within the node timeout.
 *
 * MEMBER_OVERRIDES on the bus: is a question (1), version (8). The receiver of a question answers
 * once it has applied that version. Only clusters at FEATURES_OVERRIDES send this message.
 *
 * Thread: the member's.
 */
#ifndef TARN_MEMBER_MEMBER_OVERRIDES_H
#define TARN_MEMBER_MEMBER_OVERRIDES_H

#include "core/cluster/member/overrides.h"

struct member;

/* A starting node waits for a leader for cluster-node-timeout, within these bounds. */
#define OVERRIDES_CONFIRM_MS_MIN 3000
#define OVERRIDES_CONFIRM_MS_MAX 10000

enum overrides_freshness { OVERRIDES_MISSING, OVERRIDES_UNCONFIRMED, OVERRIDES_USABLE };

/* The overrides that a node must put into effect. */
struct overrides_view {
    struct overrides set;
    enum overrides_freshness freshness;
    uint64_t serial; /* increases whenever the other fields change */
};

/* Returns the current view, which is valid until the next event. */
const struct overrides_view *member_overrides(const struct member *member);
/* Reports that the node has put this version into effect. */
void member_overrides_applied(struct member *member, uint64_t version, uint64_t now_ms);
/* Commits a batch of changes, and answers the ticket. Only one change may be active. */
void member_overrides_change(struct member *member, uint64_t ticket, struct span changes,
                             uint64_t now_ms);

#endif
