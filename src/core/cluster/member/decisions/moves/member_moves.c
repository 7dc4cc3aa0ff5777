#include "core/cluster/member/decisions/moves/member_moves.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_observation.h"

#include <stdio.h>

/* The leader's part in moves of slots (core/cluster/map/map_moves.h). The primaries of the two
 * shards carry a move out (core/moves/move.h). Only the leader hears every node, so it does two
 *  things for them:
 *  - It tells each node whether all others have that node in their maps.
 *  - It ends the moves of a source that has no primary any more. */

/* A move fails when its source has not served for so many times member_wish_ms(). A source gives an
 * absent target about as long. */
#define ABSENCE_WISHES 12
#define ABSENCE_BEATS 20 /* between two proposals of that */

/* ---- who is known ---- */

bool member_is_known_by_all(const struct member *member, const struct member_node *node) {
    /* A node that is alone would still count as known when it begins to join a cluster. */
    return member->leads_since_ms != 0 && member->state.map->nodes_count > 1 &&
           node->survey->surveyed == member->moves->surveys &&
           node->survey->joined_index <= member->moves->index_of_all;
}

void member_known_told(struct member *member, bool is_known) {
    member->moves->known_in = is_known ? member->file.group : RAFT_ID_NONE;
}

bool member_is_known(const struct member *member) {
    return member_shard(member)->slots > 0 ||
           raft_id_equal(&member->moves->known_in, &member->file.group);
}

/* ---- the leader's survey ---- */

/* A node that loads its data is expected back, however long that takes. */
static bool is_absent(const struct member *member, const struct member_node *node) {
    unsigned flags = node->pulse.flags & (MEMBER_PULSE_WAITS | MEMBER_PULSE_LOADING);
    return !member_is_heard(member, node) || flags == MEMBER_PULSE_WAITS;
}

/* A new leader does not know when a node joined, so it takes the current map for that. */
static void survey(struct member *member) {
    ASSERT(member->leads_since_ms != 0);
    const struct map *map = member->state.map;
    member->moves->index_of_all = map->index;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        struct member_node *node = member_node_at(member, i);
        if (node->survey->surveyed == 0 || node->survey->surveyed + 1 != member->moves->surveys) {
            node->survey->joined_index = map->index;
            node->survey->present_ms = member->now_ms;
        }
        node->survey->surveyed = member->moves->surveys;
        if (!is_absent(member, node)) {
            node->survey->present_ms = member->now_ms;
        }
        if (!map->nodes[i].has_failed && !map_is_remote_copy(map, i) &&
            node->pulse.map_index < member->moves->index_of_all) {
            member->moves->index_of_all = node->pulse.map_index;
        }
    }
}

/* Proposes the end of the first move whose source has been absent for too long. */
static void fail_deserted_move(struct member *member) {
    const struct map *map = member->state.map;
    for (uint16_t i = 0; i < map->moves_count; i++) {
        const struct map_move *move = &map->moves[i];
        if (move->state != MAP_MOVE_RUNNING) {
            continue;
        }
        uint16_t primary = map->shards[map_move_source(map, move)].primary;
        uint64_t absent_ms = member->now_ms - member_node_at(member, primary)->survey->present_ms;
        if (absent_ms >= ABSENCE_WISHES * member_wish_ms(member)) {
            struct map_change change = {.kind = MAP_MOVE_FAIL};
            struct buffer changes = BUFFER_EMPTY;
            memcpy(change.move.id, move->id, MAP_ID_BYTES);
            snprintf(change.move.error, sizeof(change.move.error),
                     "The source shard has had no primary for %llu seconds",
                     (unsigned long long)absent_ms / 1000);
            map_change_write(&change, &changes);
            member_lead_changes(member, &changes);
            return;
        }
    }
}

void member_moves_beat(struct member *member) {
    member->moves->surveys++;
    if (member->leads_since_ms == 0) {
        return;
    }
    survey(member);
    member_known_told(member, member_is_known_by_all(member, member_self(member)));
    if (member->beats % ABSENCE_BEATS == 0) {
        fail_deserted_move(member);
    }
}
