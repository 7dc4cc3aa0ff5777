/* Runs the planner (planner.h) with what this node observes. */
#ifndef TARN_MEMBER_MEMBER_PLACEMENT_H
#define TARN_MEMBER_MEMBER_PLACEMENT_H

#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/placement/planner.h"

struct placement_state {
    struct planner planner;
    uint64_t planned_ms;    /* when it last ran */
    uint64_t capacity_beat; /* the first heartbeat that may announce this node's capacity again */
    struct planner_release release;
    uint64_t release_ms; /* when the release was last advanced */
    struct planner_forecast forecast;
    uint64_t foreseen_ms; /* when the forecast was last updated */
    /* Shards that have no replica left since one of their nodes was removed, oldest first. */
    unsigned char bereft[MAP_REMOVED_MAX][MAP_ID_BYTES];
    size_t bereft_count;
    uint16_t known_nodes;     /* the size of the cluster ... */
    uint64_t grown_ms;        /* ... and when it last grew */
    uint64_t standby_down_ms; /* when the whole standby site was last seen as failed */
    uint64_t noted_index;     /* of the topology whose plan was logged last */
};

/* Notes the shards that lose a node between these two maps. `before` may be NULL. */
void member_placement_follow(struct member *member, const struct map *before,
                             const struct map *map);
/* Updates the capacity and forecast that hellos announce. Returns true if they have changed, so
 * that all nodes need a hello. Call it with each heartbeat. */
bool member_placement_update_hello(struct member *member);
/* Updates member->outlook for a new topology. */
void member_placement_foresee(struct member *member);
/* Refreshes member->outlook, and on the leader proposes the planner's next step. Call it with each
 * heartbeat. */
void member_placement_beat(struct member *member);
/* On a primary: appends the changes that release a stand-in or give a replica away, if due. */
void member_placement_give(struct member *member, struct buffer *changes);
/* On a primary: whether the replica is a stand-in that must be out of sync, for its release. */
bool member_placement_releases(const struct member *member, uint16_t node);
/* Returns this node's barrier for its hello: at least 1, or PLANNER_PINNED. */
uint16_t member_placement_barrier(const struct member *member);

#endif
