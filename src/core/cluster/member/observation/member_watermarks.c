#include "core/cluster/member/observation/member_watermarks.h"

#include "base/hash/hash.h"
#include "core/cluster/member/observation/member_observation.h"

/* A new history counts after this time, in which its first WAL segment reaches the disk. */
#define HISTORY_SETTLE_MS 1000

/* Returns a hash of the history of this node's WAL. */
static uint64_t history_hash(const struct member *member) {
    const struct history *history = &member->replication.history;
    return XXH3_64bits_withSeed(history->id, sizeof(history->id), history->epoch);
}

bool member_is_rolled_back(const struct member *member) {
    const struct member_watermark *mark = &member_self(member)->watermark;
    return !member->watermark->is_own && member->replication.is_loaded &&
           member->replication.is_whole && mark->position != 0 && mark->epoch == member->epoch &&
           (mark->history != history_hash(member) || member->replication.position < mark->position);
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
           (member_is_heard(member, primary) && (primary->pulse.flags & MEMBER_PULSE_WAITS) == 0 &&
            primary->watermark.epoch == member->epoch &&
            primary->watermark.history == history_hash(member) &&
            (!member_is_rolled_back(member) ||
             member->replication.position >= primary->pulse.position));
}

void member_watermark_beat(struct member *member) {
    struct watermark_state *state = member->watermark;
    if (member_is_rolled_back(member) && !state->has_warned) {
        state->has_warned = true;
        member_say(member, MEMBER_WARNING,
                   "This node lacks writes that it had on disk before its restart, so its data "
                   "directory was restored or damaged. It will get them from another node of its "
                   "shard. If those nodes are permanently lost, run tarn-cluster recover.");
    }
    const bool may_advance = is_current(member);
    state->is_own |= may_advance;
    if (!state->is_own) {
        return;
    }
    struct member_watermark *mark = &member_self(member)->watermark;
    const uint64_t durable = member->replication.durable;
    if (mark->epoch != member->epoch || mark->history != history_hash(member)) {
        *mark = (struct member_watermark){.epoch = member->epoch, .history = history_hash(member)};
        state->changed_ms = member->now_ms;
    } else if (durable < mark->position ||
               (may_advance && member->now_ms - state->changed_ms >= HISTORY_SETTLE_MS)) {
        mark->position = durable;
    }
    ASSERT(mark->position <= durable);
}

void member_watermark_note(struct member_node *node, struct member_watermark watermark) {
    if (watermark.epoch != 0) {
        node->watermark = watermark;
    }
}

struct member_watermark member_watermark_for(const struct member *member,
                                             const struct member_node *node) {
    const struct map *map = member->state.map;
    const uint16_t place = map == NULL ? MAP_NOBODY : map_find(map, node->id.bytes);
    return place != MAP_NOBODY &&
                   map->shards[map->nodes[place].shard].epoch == node->watermark.epoch
               ? node->watermark
               : (struct member_watermark){.epoch = 0};
}

void member_watermark_told(struct member *member, struct member_watermark watermark) {
    struct member_watermark *mark = &member_self(member)->watermark;
    if (!member->watermark->is_own &&
        (watermark.epoch != mark->epoch ? watermark.epoch > mark->epoch
                                        : watermark.position > mark->position)) {
        *mark = watermark;
    }
}
