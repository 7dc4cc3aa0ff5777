/* A primary's view of its remote nodes. All of them report over the cluster bus, because only the
 * head has a replication link to the primary. */
#include "base/hash/hash.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/sites/member_sites.h"
#include "core/cluster/member/observation/member_observation.h"

/* Visits the remote nodes of this primary's shard. */
#define FOR_REMOTE_NODES(member, node)                                                             \
    for (uint16_t node = next_remote((member), MAP_NOBODY); (node) != MAP_NOBODY;                  \
         (node) = next_remote((member), (node)))

static uint16_t next_remote(const struct member *member, uint16_t node) {
    do {
        node = member_next_mate(member, node);
    } while (node != MAP_NOBODY && !map_is_remote(member->state.map, node));
    return node;
}

static struct site_copy *copy_at(struct member *member, uint16_t node) {
    return member_node_at(member, node)->copy;
}

static uint64_t lower(uint64_t one, uint64_t other) {
    return one < other ? one : other;
}

/* Whether the time is within the patience for the other site. Time before this epoch, and time in
 * which this process did not run, does not count. */
static bool is_recent(const struct member *member, uint64_t time_ms) {
    const uint64_t began_ms = member->sites->epoch.began_ms;
    const uint64_t age_ms =
        lower(member->now_ms - time_ms,
              lower(member->now_ms - began_ms, member->now_ms - member->woke_ms));
    return age_ms < member_sites_patience_ms(member);
}

/* ---- reports ---- */

/* Whether the node durably has a prefix of this primary's WAL, so that its offsets count. */
static bool has_prefix(const struct member *member, const struct site_message *report) {
    const unsigned needed = SITE_IS_WHOLE | SITE_HAS_BASE;
    return (report->flags & needed) == needed && member->replication.role_epoch == member->epoch &&
           history_equal(&report->history, &member->replication.history);
}

/* Whether the node is reporting now. */
static bool is_present(const struct member *member, const struct site_copy *copy) {
    return copy->reported_ms != 0 &&
           member->now_ms - copy->reported_ms < member_sites_patience_ms(member) / 2;
}

/* Whether the node has been reporting for a while. If so, another node's silence is not due to the
 * link between the sites. */
static bool is_steady(const struct member *member, const struct site_copy *copy) {
    return is_present(member, copy) &&
           member->now_ms - copy->present_ms >= member_sites_patience_ms(member);
}

/* Whether the node follows both the WAL and the topology. */
static bool keeps_up(const struct member *member, const struct site_copy *copy) {
    return is_recent(member, lower(copy->data_ms, copy->map_ms));
}

void site_copies_forget(struct member *member) {
    member->sites->epoch = (struct site_epoch){.began_ms = member->now_ms};
    for (size_t i = 0; i < member->node_count; i++) {
        *member->nodes[i].copy = (struct site_copy){.reported_ms = 0};
    }
}

void site_copies_take_report(struct member *member, struct member_node *node,
                             const struct site_message *report) {
    struct site_copy *copy = node->copy;
    if (!is_present(member, copy)) {
        copy->present_ms = member->now_ms;
    }
    if (report->written != copy->report.written ||
        (has_prefix(member, report) && report->written >= member->replication.position)) {
        copy->data_ms = member->now_ms;
    }
    if (report->map_index > copy->report.map_index ||
        report->map_index >= member->state.map->index) {
        copy->map_ms = member->now_ms;
    }
    copy->report = *report;
    copy->reported_ms = member->now_ms;
}

/* ---- progress ---- */

/* Notes the last topology that changed the shard's slots, its head or its complete nodes. A
 * promotion from an earlier topology could discard a node's writes. Also forgets nodes that have
 * left the shard. */
static void follow_shard(struct member *member) {
    const struct map *map = member->state.map;
    const struct map_shard *shard = member_shard(member);
    uint64_t hash = XXH3_64bits_withSeed(&shard->slots, sizeof(shard->slots), shard->config_epoch);
    FOR_REMOTE_NODES(member, i) {
        const unsigned roles = map->nodes[i].is_complete + 2U * map->nodes[i].is_head;
        hash = XXH3_64bits_withSeed(map->nodes[i].id, MAP_ID_BYTES, hash + roles);
    }
    if (hash == member->sites->epoch.shard_hash) {
        return;
    }
    member->sites->epoch.shard_hash = hash;
    member->sites->epoch.shard_index = map->index;
    for (size_t i = 0; i < member->node_count; i++) {
        const uint16_t place = map_find(map, member->nodes[i].id.bytes);
        if (place == MAP_NOBODY || !member_is_mate(member, place) || !map_is_remote(map, place)) {
            *member->nodes[i].copy = (struct site_copy){.reported_ms = 0};
        }
    }
}

/* Raises the acknowledged offset to that of a complete node. */
static void acknowledge(struct member *member, const struct site_message *report) {
    struct site_epoch *epoch = &member->sites->epoch;
    if (has_prefix(member, report) && report->map_index >= epoch->shard_index &&
        report->written >= epoch->acknowledged) {
        epoch->has_acknowledged = true;
        epoch->acknowledged = report->written;
    }
}

struct standby_progress site_copies_measure(struct member *member) {
    const struct map *map = member->state.map;
    struct site_epoch *epoch = &member->sites->epoch;
    struct standby_progress progress = STANDBY_PROGRESS_NONE;
    bool has_complete = false;
    follow_shard(member);
    FOR_REMOTE_NODES(member, i) {
        const struct site_copy *copy = copy_at(member, i);
        const bool counts = has_prefix(member, &copy->report);
        if (map->nodes[i].is_complete || copy->awaited_reading != 0) {
            progress.synced = lower(progress.synced, counts ? copy->report.synced : 0);
            progress.map_index = lower(progress.map_index, copy->report.map_index);
        }
        has_complete |= map->nodes[i].is_complete;
        if (map->nodes[i].is_complete && !copy->is_dismissed) {
            acknowledge(member, &copy->report);
        }
    }
    if (!has_complete && map_has_complete_node(map)) {
        /* Slots that migrated here now would lose their copy in the other site. */
        progress.synced = 0;
    }
    progress.acknowledged = epoch->acknowledged;
    lag_note(&epoch->lag, member->replication.position, (int64_t)member->now_ms);
    (void)lag_since(&epoch->lag, epoch->acknowledged);
    return progress;
}

bool site_copies_are_syncing(struct member *member) {
    bool are_syncing = member->role == MEMBER_PRIMARY && member_shard(member)->slots > 0;
    FOR_REMOTE_NODES(member, i) {
        const struct site_copy *copy = copy_at(member, i);
        are_syncing &= !member->state.map->nodes[i].is_complete ||
                       (copy->reported_ms != 0 && (copy->report.flags & SITE_IS_WHOLE) == 0);
    }
    return are_syncing;
}

/* ---- the head ---- */

/* Appends a change of a remote node's flags, and logs what the node now is. */
static void put_flag(struct member *member, struct map_change *change, uint16_t node,
                     struct buffer *changes) {
    ASSERT(member->role == MEMBER_PRIMARY);
    ASSERT(map_is_remote(member->state.map, node));
    memcpy(change->node, member->state.map->nodes[node].id, MAP_ID_BYTES);
    memcpy(change->peer, member->file.id.bytes, MAP_ID_BYTES);
    change->epoch = member->epoch;
    map_change_write(change, changes);
    const char *completeness = change->flag ? "is complete" : "is no longer complete";
    char text[MAP_ID_TEXT_BYTES];
    member_say(member, MEMBER_NOTICE, "Replica %s in the other site %s.",
               map_id_format(text, change->node),
               change->kind == MAP_SITE_HEAD ? "now receives the WAL for that site" : completeness);
}

/* Counts the parts of a large write that reach the head as progress, also for the nodes that have
 * the rest of its WAL and can only wait. */
static void credit_partial_write(struct member *member, const struct member_node *head) {
    FOR_REMOTE_NODES(member, i) {
        struct site_copy *copy = copy_at(member, i);
        if (copy->report.written >= head->copy->report.written &&
            head->replica->progress.partial_ms > copy->data_ms) {
            copy->data_ms = head->replica->progress.partial_ms;
        }
    }
}

/* Notes when the head last received data. Returns false if it should be replaced. */
static bool check_head(struct member *member, struct member_node *head) {
    struct site_copy *copy = head->copy;
    credit_partial_write(member, head);
    const bool is_syncing = !has_prefix(member, &copy->report) &&
                            (head->replica->is_follower || member->replication.is_copying_remote) &&
                            member_disk_of(head) == MEMBER_DISK_WRITES;
    const uint64_t worked_ms = is_syncing ? copy->reported_ms : copy->data_ms;
    if ((is_syncing || head->replica->is_follower) && worked_ms > copy->head_ms) {
        copy->head_ms = worked_ms;
    }
    return !head->is_dead && is_recent(member, copy->head_ms);
}

/* Whether the first node would be a better head. Nodes whose links do not work take turns. */
static bool is_better_head(struct member *member, uint16_t one, uint16_t other) {
    const struct map_node *nodes = member->state.map->nodes;
    if (nodes[one].is_complete != nodes[other].is_complete) {
        return nodes[one].is_complete;
    }
    return copy_at(member, one)->head_ms < copy_at(member, other)->head_ms;
}

/* Appoints a head if the shard has none that works. The node must know the shard's slots. */
static void plan_head(struct member *member, struct buffer *changes) {
    const struct map *map = member->state.map;
    const uint16_t head = map_shard_head(map, map->nodes[member_me(member)].shard);
    if (head != MAP_NOBODY && check_head(member, member_node_at(member, head))) {
        return;
    }
    uint16_t best = MAP_NOBODY;
    FOR_REMOTE_NODES(member, i) {
        const struct member_node *node = member_node_at(member, i);
        const bool is_there =
            head == MAP_NOBODY ? is_present(member, node->copy) : is_steady(member, node->copy);
        if (i != head && is_there && !node->is_dead &&
            (node->pulse.flags & MEMBER_PULSE_LOADING) == 0 &&
            member_disk_of(node) == MEMBER_DISK_WRITES &&
            node->copy->report.map_index >= member->sites->epoch.shard_index &&
            (best == MAP_NOBODY || is_better_head(member, i, best))) {
            best = i;
        }
    }
    if (best != MAP_NOBODY) {
        copy_at(member, best)->head_ms = member->now_ms;
        member_replica_relinked(member_node_at(member, best));
        put_flag(member, &(struct map_change){.kind = MAP_SITE_HEAD}, best, changes);
    }
}

/* ---- complete nodes ---- */

/* Takes a node one step toward being complete, and returns whether it has arrived. Migrations first
 * begin to wait for the node. It then needs the WAL up to the next reading, which covers all
 * migrations that did not wait. A report from before the site was detached does not count. */
static bool advance_to_complete(const struct member *member, struct site_copy *copy) {
    if (!is_present(member, copy) || !has_prefix(member, &copy->report) ||
        !keeps_up(member, copy)) {
        copy->awaited_reading = 0;
        return false;
    }
    if (copy->awaited_reading == 0) {
        copy->awaited_reading = member->readings;
        copy->has_mark = false;
    }
    if (!copy->has_mark && copy->awaited_reading != member->readings) {
        copy->has_mark = true;
        copy->mark = member->replication.position;
    }
    return copy->has_mark && copy->report.synced >= copy->mark &&
           copy->report.map_index >= member->sites->epoch.shard_index;
}

/* Whether another complete node has continued for a while since this one stopped. */
static bool is_replaceable(struct member *member, const struct site_copy *stalled) {
    const uint64_t stopped_ms = lower(stalled->data_ms, stalled->map_ms);
    FOR_REMOTE_NODES(member, i) {
        const struct site_copy *copy = copy_at(member, i);
        if (member->state.map->nodes[i].is_complete && is_steady(member, copy) &&
            has_prefix(member, &copy->report) && keeps_up(member, copy) &&
            copy->report.written >= member->sites->epoch.acknowledged &&
            lower(copy->data_ms, copy->map_ms) >= stopped_ms + member_sites_patience_ms(member)) {
            return true;
        }
    }
    return false;
}

void site_copies_plan(struct member *member, struct buffer *changes) {
    const struct map *map = member->state.map;
    if (!map_has_standby(map)) {
        return;
    }
    follow_shard(member);
    plan_head(member, changes);
    FOR_REMOTE_NODES(member, i) {
        struct site_copy *copy = copy_at(member, i);
        bool is_complete = map->nodes[i].is_complete;
        if (is_complete) {
            copy->awaited_reading = 0;
            is_complete =
                map->nodes[i].is_in_sync || keeps_up(member, copy) || !is_replaceable(member, copy);
        } else {
            is_complete = advance_to_complete(member, copy);
        }
        copy->is_dismissed = map->nodes[i].is_complete && !is_complete;
        if (is_complete != map->nodes[i].is_complete) {
            put_flag(member, &(struct map_change){.kind = MAP_SITE_COMPLETE, .flag = is_complete},
                     i, changes);
        }
    }
}

/* ---- the in-sync set during a switchover ---- */

bool site_copies_may_join(const struct member *member, uint16_t node) {
    const struct map *map = member->state.map;
    return !map_is_remote(map, node) || (map->nodes[node].is_head && !map_is_standby(map, node));
}

/* The old site's members stay while the quorum needs them, and briefly while local replicas
 * join. */
bool site_copies_must_leave(const struct member *member, uint16_t node) {
    const struct map *map = member->state.map;
    if (!map_is_remote(map, node) || !map_is_standby(map, node)) {
        return false;
    }
    uint32_t members = 1;
    uint32_t expected = 0;
    MEMBER_FOR_MATES(member, i) {
        if (!map_is_remote(map, i)) {
            members += map->nodes[i].is_in_sync;
            expected += !map->nodes[i].is_in_sync && !map->nodes[i].has_failed;
        }
    }
    return members >= member_shard(member)->quorum &&
           (expected == 0 || !is_recent(member, member->sites->epoch.began_ms));
}
