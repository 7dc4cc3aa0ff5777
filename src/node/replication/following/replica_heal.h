/* Replica's heal: a slot of a replica that differs from the primary's is replaced by an image of
 * it, while the node serves.
 *
 * node/replication/following/heal_step.h decides when; this carries it out.
 *
 * If nobody could tell which copy is right, what the slot held goes into a file beside the
 * divergences (core/oplog/divergence.h).
 *
 * Replicas of this node, which may have been healed by what was wrong here, get the slot's image as
 * well.
 *
 * Owner: struct replica. Thread: the replicator's, with the replica's mutex.
 */
#ifndef TARN_REPLICATOR_REPLICA_HEAL_H
#define TARN_REPLICATOR_REPLICA_HEAL_H

#include "node/replication/following/heal_step.h"

struct applying_kept;
struct replica;

/* These slots are to be healed. False: not without that they are missing meanwhile. is_outvoted:
 * what they hold is wrong; else it is kept when it is replaced. */
bool replica_heal_begin(struct replica *replica, const struct slot_set *slots, bool is_outvoted);
bool replica_heal_is_on(const struct replica *replica);
/* What comes next of images belongs to it. */
bool replica_heal_awaits(const struct replica *replica);
/* False: it would be too much, replica_heal_give_up() is due. */
bool replica_heal_keep(struct replica *replica, struct span chunk);
/* It is off. Answers its slot, and appends what was kept of the image. */
uint16_t replica_heal_give_up(struct replica *replica, struct buffer *kept);
void replica_heal_whole(struct replica *replica, const struct message_slot *slot);
/* The log has come to that position. */
void replica_heal_step(struct replica *replica, uint64_t position);
/* Tells this node's replicas, once that is due. */
void replica_heal_settle(struct replica *replica);
/* The link has ended. */
void replica_heal_end(struct replica *replica);
/* For applying_on_kept(); the context is the server. */
void replica_heal_kept(void *context, struct applying_kept *kept);

#endif
