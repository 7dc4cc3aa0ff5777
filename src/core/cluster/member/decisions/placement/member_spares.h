/* Moves spare replicas to shards that lack one. */
#ifndef TARN_MEMBER_MEMBER_SPARES_H
#define TARN_MEMBER_MEMBER_SPARES_H

#include "core/cluster/member/common/member_core.h"

struct placement_state {
    /* Shards that have no replica left since one of their nodes was removed, oldest first. */
    unsigned char bereft[MAP_REMOVED_MAX][MAP_ID_BYTES];
    size_t bereft_count;
};

/* The primary of any shard. */
struct placement_peer {
    uint64_t orphan_ms[2]; /* by site: since then its shard lacks a replica; 0: it does not */
};

/* Notes the shards that lose a node between these two maps. `before` may be NULL. */
void member_spares_follow(struct member *member, const struct map *before, const struct map *map);
/* On a primary: writes the change that gives one of its replicas to a shard that lacks one. False:
 * there is none to give. */
bool member_spares_give(struct member *member, struct map_change *change);

void member_spares_forget(struct member_node *node);

#endif
