/* Link trials: short test connections that show whether this node could connect to its peers again.
 * Open links survive a change of certificates or passwords, so a mistake would otherwise stay
 * hidden until a restart or failover needs new links.
 *
 * A trial has two stages. Neither affects an open link, and all versions answer both.
 *
 *   bus          if this node has TLS: connects as tls-cluster says, and exchanges only the hellos
 *   replication  if the peer is in this shard: connects and authenticates as its replica would
 *
 *  1. A peer is tried when its link comes up or it joins this shard, unless nothing can be hidden:
 *     there is no TLS, and nodes need no password.
 *  2. When its credentials change or expire, a node tries all peers and asks them to try it.
 *  3. Two rejections in a row raise the health warning cannot_reconnect. A successful trial or the
 *     end of the link clears it. A busy peer changes nothing.
 *  4. One trial runs at a time, and at most one starts in each LINK_TRIALS_PERIOD_MS.
 *  5. A node is not stoppable while it has the warning, or while a third node rejects a peer of its
 *     shard. The node could not return, or the rest of the shard could not fail over.
 *  6. Two in-sync replicas of a shard are partners: they need a link only after a failover. So they
 *     try each other every ten seconds, and an unreachable port counts as a rejection. A lasting
 *     loss of their bus link also raises the warning. Both partners stay stoppable.
 *
 * Thread: the cluster's, except where noted.
 */
#ifndef TARN_CLUSTER_LINK_TRIALS_H
#define TARN_CLUSTER_LINK_TRIALS_H

#include "base/list.h"
#include "base/span.h"
#include "core/cluster/map/map.h"
#include "core/cluster/raft/raft_id.h"

#include <stdint.h>

#define LINK_TRIALS_PERIOD_MS 200
#define LINK_TRIALS_REASON_BYTES 512

struct cluster_figures;
struct cluster_seat;
struct link_trials;

/* The state for one linked peer. The link owns it, and zeroes it at first. */
struct trial_peer {
    struct list list;
    struct raft_id self; /* these two are set by the link */
    struct raft_id id;
    bool owes_request; /* the peer has yet to be asked for a trial */
    bool is_in_shard;
    bool is_partner;
    bool is_unreachable;     /* the last rejection was a failure to connect */
    bool is_rejecting;       /* the peer counts in link_trials.rejecting */
    bool is_rejected;        /* the peer reports that a third node rejects it */
    bool knows_of_rejection; /* this node has reported the same to the peer */
    unsigned rejections;     /* in a row */
    int64_t due_ms;
    char reason[LINK_TRIALS_REASON_BYTES]; /* of the last rejection, with the address */
};

/* Call both while the cluster thread is not running. The seat must have its loop. */
struct link_trials *link_trials_new(struct cluster_seat *seat);
void link_trials_free(struct link_trials *trials);
/* Reads the options and users after a possible change. Any thread, under a stop. */
void link_trials_configure(struct link_trials *trials);

/* The link to a peer has come up, or has ended. */
void link_trials_add(struct link_trials *trials, struct trial_peer *peer);
void link_trials_remove(struct link_trials *trials, struct trial_peer *peer);
/* Returns the body of a ping that the link must send now, or NULL. */
const char *link_trials_take_ping(const struct link_trials *trials, struct trial_peer *peer);
/* Takes the body of a ping from the peer. Unknown bodies are ignored. */
void link_trials_receive_ping(const struct link_trials *trials, struct trial_peer *peer,
                              struct span body);

/* Whether two nodes are partners, as in rule 6. */
bool link_trials_are_partners(const struct map *map, uint16_t node, uint16_t other);
/* Continues or starts a trial. Call after each run of the loop. */
void link_trials_step(struct link_trials *trials);
/* Appends cannot_reconnect to the health warnings, and sets the flag of rule 5. */
void link_trials_report(struct link_trials *trials, struct cluster_figures *figures);

#endif
