#include "core/cluster/member/observation/member_watermarks.h"

#include "base/hash/hash.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_observation.h"

/* A new history counts after this time, in which its first WAL segment reaches the disk. */
#define HISTORY_SETTLE_MS 1000

/* Returns a hash of the history of this node's WAL. */
static uint64_t history_hash(const struct member *member) {
    const struct history *history = &member->replication.history;
    return XXH3_64bits_withSeed(history->id, sizeof(history->id), history->epoch);
}

/* Returns the tag of the node's shard, or 0 if the topology lacks the node. */
static uint64_t shard_tag(const struct member *member, const struct member_node *node) {
    const struct map *map = member->state.map;
    const uint16_t place = map == NULL ? MAP_NOBODY : map_find(map, node->id.bytes);
    return place == MAP_NOBODY ? 0
                               : XXH3_64bits(map->shards[map->nodes[place].shard].id, MAP_ID_BYTES);
}

/* Returns the offset that an out-of-sync node must keep while it discards the writes that a new
 * primary lacks. Only a reserve can still be elected, so other nodes need no such bound. */
static uint64_t kept_position(const struct map_node *node, const struct member_watermark *mark) {
    return node->is_reserve ? mark->quorum_position : 0;
}

/* Returns the watermark, lowered if the node is out of sync in a later epoch. */
static struct member_watermark adjusted(const struct member *member, const struct member_node *node,
                                        struct member_watermark mark) {
    const struct map *map = member->state.map;
    const uint16_t place =
        map == NULL || mark.position == 0 ? MAP_NOBODY : map_find(map, node->id.bytes);
    if (place != MAP_NOBODY && !map->nodes[place].is_in_sync &&
        mark.epoch < map->shards[map->nodes[place].shard].epoch &&
        mark.shard == shard_tag(member, node)) {
        mark.position = kept_position(&map->nodes[place], &mark);
    }
    return mark;
}

/* Offsets continue through all epochs of a shard. The history changes with each epoch, and
 * whenever the primary switches its WAL, which a replica that is out of sync may have missed. */
enum member_rollback member_rollback(const struct member *member) {
    const struct member_watermark *mark = &member_self(member)->watermark;
    if (member->watermark->is_own || !member->replication.is_loaded ||
        !member->replication.is_whole || mark->position == 0 || mark->shard == 0 ||
        mark->shard != shard_tag(member, member_self(member))) {
        return ROLLBACK_NONE;
    }
    const struct map_node *me = &member->state.map->nodes[member_me(member)];
    if ((me->is_in_sync || me->is_reserve) && mark->epoch == member->epoch && mark->history != 0 &&
        mark->history != history_hash(member) &&
        mark->history != member->watermark->loaded_history) {
        return ROLLBACK_OTHER_HISTORY;
    }
    return member->replication.position < adjusted(member, member_self(member), *mark).position
               ? ROLLBACK_SHORTER
               : ROLLBACK_NONE;
}

/* Whether the primary of this node's shard runs, and has no newer topology. An old topology may
 * still show this node in a former shard. */
static bool is_confirmed_by_primary(struct member *member) {
    const struct member_node *primary = member_node_at(member, member_shard(member)->primary);
    return member_is_heard(member, primary) && (primary->pulse.flags & MEMBER_PULSE_WAITS) == 0 &&
           primary->pulse.map_index <= member->state.map->index;
}

/* Whether this node is the primary, or has the history of a running primary and lacks nothing that
 * both of them have had. */
static bool is_current(struct member *member) {
    if (!member->replication.is_loaded || member->role == MEMBER_WAITS ||
        member_shard(member) == NULL) {
        return false;
    }
    const struct member_node *primary = member_node_at(member, member_shard(member)->primary);
    return member->role == MEMBER_PRIMARY ||
           (is_confirmed_by_primary(member) && primary->watermark.epoch == member->epoch &&
            primary->watermark.history == history_hash(member) &&
            (member_rollback(member) == ROLLBACK_NONE ||
             member->replication.position >= primary->pulse.position));
}

/* Whether this node has caught up with the leader. Until then, its WAL may be from a later epoch
 * than its topology. */
static bool has_current_topology(const struct member *member) {
    const struct raft_id id = member_leader(member);
    const struct member_node *leader = member_node_find(member, &id);
    return leader != NULL && member_is_heard(member, leader) &&
           (leader->pulse.flags & MEMBER_PULSE_LEADS) != 0 &&
           leader->pulse.map_index <= member->state.map->index;
}

/* Counts the shard's other in-sync nodes that have synced this offset in the current epoch. */
static unsigned count_holders(struct member *member, uint64_t position) {
    unsigned count = 0;
    MEMBER_FOR_MATES(member, i) {
        const struct member_watermark *mark = &member_node_at(member, i)->watermark;
        count += member->state.map->nodes[i].is_in_sync && mark->epoch == member->epoch &&
                 mark->position >= position;
    }
    return count;
}

/* Returns how much of this node's WAL a write quorum has synced. KNOWN is the previous result. */
static uint64_t quorum_position(struct member *member, uint64_t known) {
    const uint16_t quorum = member_shard(member)->quorum;
    if (quorum > 1 && member->state.map->nodes[member_me(member)].is_in_sync) {
        MEMBER_FOR_MATES(member, i) {
            const uint64_t position = member_node_at(member, i)->watermark.position;
            if (position > known && 1 + count_holders(member, position) >= quorum) {
                known = position;
            }
        }
    }
    return known < member->replication.durable ? known : member->replication.durable;
}

/* Sets the watermark from this process's own WAL. */
static void advance(struct member *member, struct member_watermark *mark) {
    struct watermark_state *state = member->watermark;
    const uint64_t history = history_hash(member);
    if (mark->epoch != member->epoch || state->history != history) {
        state->history = history;
        state->changed_ms = member->now_ms;
        mark->epoch = member->epoch;
        mark->history = 0;
    } else if (mark->history == 0 && member->now_ms - state->changed_ms >= HISTORY_SETTLE_MS &&
               is_current(member)) {
        mark->history = history;
    }
    const struct map_node *me = &member->state.map->nodes[member_me(member)];
    const bool may_diverge = mark->history == 0 && !me->is_in_sync;
    mark->quorum_position = quorum_position(member, mark->quorum_position);
    mark->position = may_diverge ? kept_position(me, mark) : member->replication.durable;
}

/* Returns a higher serial. The clock also puts it above those that only stopped nodes know. */
static uint64_t serial_after(const struct member *member, uint64_t serial) {
    const uint64_t wall_ms = member->plan.outlet.wall_ms(member->plan.outlet.context);
    return wall_ms > serial ? wall_ms : serial + 1;
}

/* Withdraws the watermark of a shard that this node has left. The node discards that data, and may
 * return before it has a watermark in SHARD, its new one. */
static void withdraw_if_reassigned(struct member *member, uint64_t shard) {
    struct member_watermark *mark = &member_self(member)->watermark;
    if (shard != 0 && mark->shard != shard && mark->position != 0 &&
        (member->watermark->is_own ||
         (member->role == MEMBER_REPLICA && has_current_topology(member) &&
          is_confirmed_by_primary(member)))) {
        *mark = (struct member_watermark){.epoch = mark->epoch,
                                          .shard = mark->shard,
                                          .serial = serial_after(member, mark->serial)};
    }
}

void member_watermark_update(struct member *member) {
    struct watermark_state *state = member->watermark;
    struct member_watermark *mark = &member_self(member)->watermark;
    ASSERT(member->replication.durable <= member->replication.position);
    const uint64_t shard = shard_tag(member, member_self(member));
    if (state->loaded_history == 0 && member->replication.is_loaded) {
        state->loaded_history = history_hash(member);
    }
    withdraw_if_reassigned(member, shard);
    /* The watermark of an outdated node may be from a lost history. Its fence lasts until no
     * election could prefer it to another copy, so it then starts afresh. */
    const bool is_readmitted = state->was_outdated && member->file.outdated_index == 0;
    state->was_outdated = member->file.outdated_index != 0;
    state->is_own = shard != 0 && ((state->is_own && mark->shard == shard) || is_readmitted ||
                                   is_current(member));
    if (state->is_own) {
        const struct member_watermark before = *mark;
        mark->quorum_position = mark->shard == shard && !is_readmitted ? mark->quorum_position : 0;
        mark->history = is_readmitted ? 0 : mark->history;
        mark->shard = shard;
        advance(member, mark);
        if (memcmp(&before, mark, sizeof(before)) != 0) {
            mark->serial = serial_after(member, mark->serial);
        }
    } else if (!state->has_warned && !state->was_outdated &&
               member_rollback(member) != ROLLBACK_NONE && has_current_topology(member)) {
        state->has_warned = true;
        member_say(member, MEMBER_WARNING,
                   "This node lacks writes that it had on disk before its restart, so its data "
                   "directory was restored or damaged. Its shard waits for any other in-sync "
                   "copies. If those are permanently lost, run tarn-cluster recover.");
    }
}

void member_watermarks_follow(struct member *member) {
    for (struct member_node *node = member->nodes; node < member->nodes + member->node_count;
         node++) {
        node->watermark = adjusted(member, node, node->watermark);
    }
}

void member_watermark_note(const struct member *member, struct member_node *node,
                           struct member_watermark watermark) {
    if (watermark.epoch != 0 && watermark.serial >= node->watermark.serial) {
        node->watermark = adjusted(member, node, watermark);
    }
}

bool member_report_is_premature(const struct member_node *node, const struct member_pulse *pulse) {
    return (pulse->flags & MEMBER_PULSE_REPORTS) != 0 &&
           pulse->watermark.serial < node->watermark.serial;
}

void member_watermark_told(struct member *member, struct member_watermark watermark) {
    struct member_watermark *mark = &member_self(member)->watermark;
    if (watermark.epoch == 0 || (mark->epoch != 0 && watermark.serial <= mark->serial)) {
        return;
    }
    /* A node that has just discarded its Raft log has no watermark to reissue. */
    member->watermark->is_own &= mark->epoch != 0;
    if (member->watermark->is_own) {
        mark->serial = serial_after(member, watermark.serial);
    } else {
        *mark = adjusted(member, member_self(member), watermark);
    }
}
