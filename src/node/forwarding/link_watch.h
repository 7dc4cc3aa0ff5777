/* Link watch: what a worker does when a forwarding link stops answering. T is cluster-node-timeout,
 * but at least a second. The time runs from an unanswered ping, a dial, or the link's failure.
 *
 *   AFTER  ON THE ENTRY NODE                              ON THE OWNER
 *   T/2    transactions that need the link take no locks  blocked commands are handed back
 *   T      the node asks the primary and other nodes
 *   2T     the link ends if the primary is running
 *
 * The first row is harmless if the peer is only slow: the entry node sends those requests again.
 * Elements are lost until the hand-back, so the owner waits at most a second, whatever T is. A
 * failed link to a primary is dialled in the background, so the node recovers without traffic.
 *
 * Thread: the worker's.
 */
#ifndef TARN_FORWARDING_LINK_WATCH_H
#define TARN_FORWARDING_LINK_WATCH_H

#include "node/forwarding/forward_link.h"

/* T. */
static inline int64_t link_watch_timeout_ms(const struct forwarding *forwarding) {
    return forwarding->worker->node->cluster->pin_timeout_ms;
}

/* Whether a request that is sent now is unlikely to be answered soon. */
static inline bool link_is_suspect(const struct forward_link *link) {
    return link->state == LINK_DOWN ||
           link->unanswered_ms >= link_watch_timeout_ms(link->forwarding) / 2;
}

/* Whether the link has failed, and has not worked for 2T. */
static inline bool link_is_broken(const struct forward_link *link) {
    return forward_link_has_failed(link) &&
           link->unanswered_ms >= 2 * link_watch_timeout_ms(link->forwarding);
}

/* Each housekeeping period of a worker that has links. */
void link_watch_cron(struct forwarding *forwarding);
/* Each housekeeping period of worker 0, in a cluster. Opens links to all primaries if the node
 * needs them to judge itself or others, and notices a cluster thread that hangs. */
void link_watch_node_cron(struct worker *worker);

#endif
