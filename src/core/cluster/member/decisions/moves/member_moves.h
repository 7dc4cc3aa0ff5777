/* The leader's part in slot migrations. */
#ifndef TARN_MEMBER_MEMBER_MOVES_H
#define TARN_MEMBER_MEMBER_MOVES_H

#include "core/cluster/member/common/member_core.h"

struct moves_state {
    uint64_t surveys;        /* member_moves_beat(), so far */
    uint64_t index_of_all;   /* on the leader: every node that has not failed has this map */
    struct raft_id known_in; /* the group whose nodes all have this one in their maps */
};

/* While this node leads. */
struct survey_peer {
    uint64_t surveyed;     /* the last of member.surveys that found it in the map */
    uint64_t joined_index; /* maps from this one on have it */
    uint64_t present_ms;   /* it was last heard to serve, or to load */
};

/* On the leader: every node that has not failed has that one in its map. */
bool member_is_known_by_all(const struct member *member, const struct member_node *node);
/* The leader says so of this node. */
void member_known_told(struct member *member, bool is_known);
/* For member_role.is_known. This node must be in the map. */
bool member_is_known(const struct member *member);
/* With each heartbeat, before the pulses are sent. */
void member_moves_beat(struct member *member);

#endif
