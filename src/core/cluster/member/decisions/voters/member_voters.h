/* The leader chooses the voters. member_voters.c has the rules. */
#ifndef TARN_MEMBER_MEMBER_VOTERS_H
#define TARN_MEMBER_MEMBER_VOTERS_H

#include "core/cluster/member/common/member_core.h"

/* While this node leads. */
struct voter_peer {
    uint64_t retires_ms; /* it was to leave the map, and votes: asked last; 0: never */
};

void member_voters_lead(struct member *member);
/* On the leader: this node may leave the map now, since it does not vote, or is the last one.
 * False: it gives its vote away, if somebody can take it; ask again. */
bool member_retire(struct member *member, const struct raft_id *id);
/* On the leader: somebody else who is there votes, or can. */
bool member_can_retire(struct member *member, const struct raft_id *id);
/* On the leader: the node is about to stop, and the others can decide without it. */
bool member_spares(struct member *member, const struct member_node *node);
/* The leader hands over to another voter. False: there is none. */
bool member_transfer(struct member *member);

#endif
