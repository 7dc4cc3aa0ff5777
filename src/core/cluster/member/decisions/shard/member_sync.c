#include "base/hash/hash.h"
#include "base/memory.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/placement/member_placement.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/decisions/sites/member_sites.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_lag.h"
#include "core/cluster/member/observation/member_observation.h"

/* What a primary knows of its replicas in this epoch. */
void member_sync_forget(struct member *member) {
    for (size_t i = 0; i < member->node_count; i++) {
        struct member_node *node = &member->nodes[i];
        node->mate->granted_until_ms = 0;
        node->mate->is_leaving = false;
        node->mate->has_mark = false;
        node->mate->heir_reading = 0;
        member_replica_forget(member, node);
    }
    member_lag_forget(member);
    member->sync->sync_index = 0;
    member->handover->hand_due_ms = 0;
    site_copies_forget(member);
    member->sync->sync_set_hash = 0;
    member->sync->quorum_reading = 0;
}

static uint64_t set_hash(const struct member *member) {
    const struct map *map = member->state.map;
    uint64_t hash = member->epoch | 1;
    MEMBER_FOR_MATES(member, i) {
        if (map->nodes[i].is_in_sync) {
            hash = XXH3_64bits_withSeed(map->nodes[i].id, MAP_ID_BYTES, hash);
        }
    }
    return hash;
}

/* ---- followers: their marks ---- */

/* Clears the replication state of nodes outside this shard. That state is no longer updated, so it
 * would be stale if such a node joined the shard. */
static void forget_others(struct member *member) {
    const struct map *map = member->state.map;
    if (member->sync->sync_index == map->index) {
        return;
    }
    member->sync->sync_index = map->index;
    for (size_t i = 0; i < member->node_count; i++) {
        struct member_node *node = &member->nodes[i];
        if (!node->replica->is_follower && !node->mate->has_mark && !node->mate->is_leaving &&
            node->replica->progress.excused_ms == 0) {
            continue;
        }
        uint16_t place = map_find(map, node->id.bytes);
        if (place == MAP_NOBODY || !member_is_mate(member, place)) {
            node->mate->has_mark = false;
            node->mate->is_leaving = false;
            member_replica_left(node);
        }
    }
}

/* The set has changed: what was acknowledged until now, a new member must hold. */
static void marks_renew(struct member *member) {
    uint64_t hash = set_hash(member);
    for (size_t i = 0; hash != member->sync->sync_set_hash && i < member->node_count; i++) {
        member->nodes[i].mate->has_mark = false;
    }
    member->sync->quorum_reading =
        hash == member->sync->sync_set_hash ? member->sync->quorum_reading : 0;
    member->sync->sync_set_hash = hash;
}

bool member_is_heir(struct member *member, uint16_t place) {
    const struct mate_peer *mate = member_node_at(member, place)->mate;
    return member->state.map->nodes[place].is_in_sync || mate->is_joining ||
           mate->heir_reading != 0;
}

/* Updates the progress of each replica. A new follower gets the end of the WAL as its mark. */
static void follow(struct member *member) {
    member_replicas_note(member);
    MEMBER_FOR_MATES(member, i) {
        struct member_node *node = member_node_at(member, i);
        if (node->replica->is_follower && !node->mate->has_mark) {
            node->mate->mark = member->replication.position;
        }
        node->mate->has_mark = node->replica->is_follower;
        member_progress_follow(member, node, member_is_heir(member, i));
    }
    member_lag_follow(member);
}

/* ---- proposals, one at a time ---- */

static void propose_done(struct member *member, uint64_t ticket, const char *error) {
    (void)ticket;
    (void)error; /* another epoch: then all of this is somebody else's */
    member->sync->is_sync_proposed = false;
    for (size_t i = 0; i < member->node_count; i++) {
        member->nodes[i].mate->is_joining = false;
    }
}

static void put_change(const struct member *member, const struct map_change *change,
                       struct buffer *changes) {
    struct map_change *copy = memory_copy(change, sizeof(*change));
    copy->epoch = member->epoch;
    map_change_write(copy, changes);
    memory_free(copy);
}

static bool is_gone(const struct member *member, const struct member_node *node) {
    return member_is_silent(member, node, member->timing.silent_ms) ||
           member_holds_up_lease(member, node);
}

/* Returns why a reachable replica leaves the in-sync set, or NULL if no cause is known. */
static const char *reason_to_leave(const struct member *member, const struct member_node *node) {
    if (is_gone(member, node)) {
        return NULL;
    }
    if (member_disk_of(node) == MEMBER_DISK_WRITES || member_disk_hangs(node)) {
        return member_stall_of(member, node);
    }
    return member_disk_of(node) == MEMBER_DISK_FULL ? "its disk is full" : "its disk is failing";
}

/* Writes the change by which the replica joins the in-sync set or leaves it, and logs it. */
static void put_in_sync(struct member *member, uint16_t node, enum map_change_kind kind, bool flag,
                        struct buffer *changes) {
    ASSERT(member->role == MEMBER_PRIMARY);
    ASSERT(member_is_mate(member, node));
    ASSERT(!member->sync->is_sync_proposed);
    ASSERT(flag != member->state.map->nodes[node].is_in_sync);
    const char *reason = flag ? NULL : reason_to_leave(member, member_node_at(member, node));
    struct map_change change = {.kind = kind, .flag = flag};
    memcpy(change.node, member->state.map->nodes[node].id, MAP_ID_BYTES);
    put_change(member, &change, changes);
    char text[MAP_ID_TEXT_BYTES];
    member_say(member, MEMBER_NOTICE, "Replica %s %s the in-sync set%s%s.",
               map_id_format(text, change.node), flag ? "joins" : "leaves",
               reason == NULL ? "" : ": ", reason == NULL ? "" : reason);
}

/* ---- members that leave ---- */

/* Whether the replica is behind, and has acknowledged nothing for a while. Part of a large write
 * does not count here, because the lease or a migration may be waiting for this replica. */
static bool is_stuck(const struct member *member, const struct member_node *node) {
    uint64_t since_ms =
        node->replica->moved_ms > member->woke_ms ? node->replica->moved_ms : member->woke_ms;
    return node->replica->position < member->replication.position &&
           member->now_ms - since_ms >= member->timing.failed_ms;
}

/* A member that is gone leaves once the others hold what it held, and until then there is no lease.
 * So one that is stuck leaves with it. If its disk takes no writes, or only relays reach it, it
 * leaves before that, unless the quorum needs it. So does any stalled member, because cross-shard
 * transactions wait for the whole set. `left`: members that are not gone. */
static bool must_leave(const struct member *member, const struct member_node *node,
                       bool is_any_gone, uint32_t left) {
    bool has_cause = member_disk_of(node) != MEMBER_DISK_WRITES || node->route->is_used;
    bool is_spare = left > member_shard(member)->quorum && !member->disk->is_disk_hung;
    return is_gone(member, node) || (is_spare && member_stall_of(member, node) != NULL) ||
           (is_stuck(member, node) && (is_any_gone || (is_spare && has_cause)));
}

/* Members that are to leave cease to count for the quorum: it may be that their links to this log
 * live, so what they acknowledge would be held by nobody who stays. True: one more does, or counts
 * again. */
static bool mark_leaving(struct member *member) {
    const struct map *map = member->state.map;
    bool is_any_gone = false;
    uint32_t left = 1; /* this node */
    MEMBER_FOR_MATES(member, i) {
        if (map->nodes[i].is_in_sync) {
            bool is_one = is_gone(member, member_node_at(member, i));
            is_any_gone |= is_one;
            left += !is_one;
        }
    }
    bool has_changed = false;
    MEMBER_FOR_MATES(member, i) {
        struct member_node *node = member_node_at(member, i);
        const bool is_unwanted =
            site_copies_must_leave(member, i) || member_placement_releases(member, i);
        bool is_leaving =
            map->nodes[i].is_in_sync &&
            (must_leave(member, node, is_any_gone, left) || (!is_any_gone && is_unwanted));
        left -= is_leaving && !is_gone(member, node);
        if (is_leaving != node->mate->is_leaving) {
            node->mate->is_leaving = is_leaving;
            node->mate->leaving_ms = member->now_ms;
            node->mate->leaving_reading = member->readings;
            node->mate->leaving_mark = 0;
            has_changed = true;
        }
    }
    return has_changed;
}

/* Counts the staying members whose replication links have outlasted the leaver's trouble. That
 * trouble began before the leaver ceased to count, and before its next two heartbeats were due. */
static uint32_t count_linked(struct member *member, const struct member_node *leaver) {
    const struct map *map = member->state.map;
    uint64_t since_ms = leaver->heard_ms + 2 * member->timing.heartbeat_ms;
    since_ms = leaver->mate->leaving_ms < since_ms ? leaver->mate->leaving_ms : since_ms;
    uint32_t linked = 1; /* this node */
    for (size_t i = 0; i < member->replication.follower_count; i++) {
        const struct member_follower *follower = &member->replication.followers[i];
        uint16_t place = map_find(map, follower->id.bytes);
        linked +=
            place != MAP_NOBODY && member_is_mate(member, place) && map->nodes[place].is_in_sync &&
            !member_node_at(member, place)->mate->is_leaving && follower->heard_ms >= since_ms;
    }
    return linked;
}

/* Whether the shard can do without the leaver as a successor. If the staying members lack the links
 * for a quorum, the leaver may be the only node that has them. A member that is gone holds up the
 * lease, so the primary waits only until a relay to that member would have been found. */
static bool is_dispensable(struct member *member, const struct member_node *leaver) {
    return count_linked(member, leaver) >= member_shard(member)->quorum ||
           (is_gone(member, leaver) &&
            member->now_ms - leaver->mate->leaving_ms >= member->timing.silent_ms);
}

/* Writes the changes by which the leaving members leave. If the `staying` members are too few to
 * confirm a write, the others become reserves.
 * Otherwise a leaver can no longer be elected, so only dispensable members leave. */
static void put_leavers(struct member *member, uint32_t staying, struct buffer *changes) {
    const struct map *map = member->state.map;
    const struct map_shard *shard = member_shard(member);
    bool are_reserves = staying < shard->quorum && shard->slots > 0;
    MEMBER_FOR_MATES(member, i) {
        const struct member_node *node = member_node_at(member, i);
        if (map->nodes[i].is_in_sync && node->mate->is_leaving &&
            (staying < shard->quorum || is_dispensable(member, node))) {
            put_in_sync(member, i, are_reserves ? MAP_RESERVE : MAP_IN_SYNC, false, changes);
        }
    }
}

/* They leave once those that stay hold all that they held when they counted last: that is known
 * from the next reading on, or if they do not follow the log any more it is no more than there was
 * of it. A primary that does not hear the voters either removes nobody: probably it hears nothing
 * at all, and a member must succeed it. */
static void remove_leaving(struct member *member, struct buffer *changes) {
    const struct map *map = member->state.map;
    uint64_t held = 0;
    uint64_t stays = UINT64_MAX;
    uint32_t staying = 1; /* this node */
    uint32_t leaving = 0;
    MEMBER_FOR_MATES(member, i) {
        if (map->nodes[i].is_in_sync) {
            struct member_node *node = member_node_at(member, i);
            if (node->mate->is_leaving && node->mate->leaving_reading == member->readings) {
                return;
            }
            if (node->mate->is_leaving && node->mate->leaving_mark == 0) {
                node->mate->leaving_mark = member->replication.position;
            }
            uint64_t most =
                node->replica->is_follower && node->replica->position < node->mate->leaving_mark
                    ? node->replica->position
                    : node->mate->leaving_mark;
            held = node->mate->is_leaving && most > held ? most : held;
            stays = !node->mate->is_leaving && node->replica->position < stays
                        ? node->replica->position
                        : stays;
            staying += !node->mate->is_leaving;
            leaving += node->mate->is_leaving;
        }
    }
    if (leaving > 0 && stays >= held && member_hears_voters(member)) {
        put_leavers(member, staying, changes);
    }
}

/* A leader that does not hear the voters appends no entry that only shrinks an in-sync set. The
 * primary may be cut off together with it. If their messages still arrive, the next leader would
 * commit the entry, and have no replica to promote. */
bool member_sync_must_drop(const struct member *member, struct span bytes) {
    if (!member_is_deaf_leader(member)) {
        return false;
    }
    struct span changes = member_entry_changes(bytes);
    struct map_change *change = memory_alloc(sizeof(*change));
    bool only_removes = changes.length > 0;
    while (map_change_read(&changes, change)) {
        only_removes &= change->kind == MAP_IN_SYNC && !change->flag;
    }
    memory_free(change);
    return only_removes;
}

/* ---- members that join ---- */

/* A follower in the set may be elected, so it must have every slot that was moved here, and with
 * write-quorum auto every acknowledged write. Its mark may be older than these. So it becomes an
 * heir first, for whom moves and replies wait, and joins when it has what the log held by then. */
static bool has_moved_slots(struct member *member, struct member_node *node) {
    if (node->mate->heir_reading == 0) {
        if (!member_lag_admits(member, node, member->handover->leave.is_active)) {
            return false;
        }
        node->mate->heir_reading = member->readings;
        node->mate->heir_mark = 0;
    }
    if (node->mate->heir_reading == member->readings) {
        return false;
    }
    if (node->mate->heir_mark == 0) {
        node->mate->heir_mark = member->replication.position;
    }
    return node->replica->position >= node->mate->heir_mark;
}

/* Moves and replies do not wait for a follower that is gone or stuck on its way into the set. It
 * begins again with a new mark. */
static void drop_heirs(struct member *member) {
    MEMBER_FOR_MATES(member, i) {
        struct member_node *node = member_node_at(member, i);
        if (node->mate->heir_reading != 0 &&
            (!node->replica->is_follower || !site_copies_may_join(member, i) ||
             is_stuck(member, node) || member_stall_of(member, node) != NULL)) {
            node->mate->heir_reading = 0;
            node->mate->has_mark = false;
        }
    }
}

/* Writes the changes by which replicas that have caught up join the in-sync set. */
static void add_followers(struct member *member, struct buffer *changes) {
    const struct map *map = member->state.map;
    MEMBER_FOR_MATES(member, i) {
        struct member_node *node = member_node_at(member, i);
        if (!map->nodes[i].is_in_sync && site_copies_may_join(member, i) &&
            !member_placement_releases(member, i) && node->replica->is_follower &&
            node->mate->has_mark && node->replica->position >= node->mate->mark && node->is_heard &&
            node->pulse.epoch == member->epoch && node->mate->granted_until_ms > member->now_ms &&
            (node->pulse.flags & (MEMBER_PULSE_REFUSES | MEMBER_PULSE_LOADING)) == 0 &&
            !member_is_silent(member, node, member->timing.silent_ms) &&
            member_stall_of(member, node) == NULL && has_moved_slots(member, node)) {
            node->mate->is_joining = true;
            node->mate->heir_reading = 0;
            put_in_sync(member, i, MAP_IN_SYNC, true, changes);
        }
    }
}

/* Every member holds what there was when the quorum was to change: what was acknowledged under the
 * old one is safe under any. Meanwhile replies wait for the larger one. */
static bool quorum_may_change(struct member *member) {
    const struct map *map = member->state.map;
    if (member->sync->quorum_reading == 0) {
        member->sync->quorum_reading = member->readings;
        member->sync->quorum_mark = 0;
    }
    if (member->sync->quorum_reading == member->readings) {
        return false;
    }
    if (member->sync->quorum_mark == 0) {
        member->sync->quorum_mark = member->replication.position;
    }
    bool is_held = true;
    MEMBER_FOR_MATES(member, i) {
        const struct member_node *node = member_node_at(member, i);
        is_held &=
            !map->nodes[i].is_in_sync ||
            (node->replica->is_follower && node->replica->position >= member->sync->quorum_mark);
    }
    return is_held;
}

static void set_quorum(struct member *member, struct buffer *changes) {
    uint16_t quorum = member->plan.settings.quorum == 0 ? 1 : member->plan.settings.quorum;
    const struct map_shard *shard = member_shard(member);
    if (shard->quorum == quorum && !shard->lacks_member) {
        member->sync->quorum_reading = 0;
    } else if (quorum_may_change(member)) {
        struct map_change change = {.kind = MAP_QUORUM, .slot = quorum};
        memcpy(change.node, member->file.id.bytes, MAP_ID_BYTES);
        put_change(member, &change, changes);
    }
}

/* Writes the most urgent change other than the removal of a member. */
static void plan_other_changes(struct member *member, struct buffer *changes) {
    add_followers(member, changes);
    if (changes->length == 0) {
        set_quorum(member, changes);
    }
    if (changes->length == 0) {
        member_placement_give(member, changes);
    }
    if (changes->length == 0) {
        site_copies_plan(member, changes);
    }
}

bool member_sync_settle(struct member *member) {
    if (member->role != MEMBER_PRIMARY || member_me(member) == MAP_NOBODY ||
        member->state.merge.number != 0) {
        return false;
    }
    forget_others(member);
    marks_renew(member);
    follow(member);
    drop_heirs(member);
    /* A planned failover waits for held replies, so it must not keep a replica that holds them. */
    const struct member_wish *hand = &member->handover->hand;
    if (member->sync->is_sync_proposed || !member->replication.is_loaded ||
        (hand->is_active && (hand->is_done || !member_lag_is_limited(member)))) {
        return false; /* Who is being removed counts for nothing until that is settled. */
    }
    if (mark_leaving(member)) {
        return true;
    }
    struct buffer changes = BUFFER_EMPTY;
    remove_leaving(member, &changes);
    if (changes.length == 0 && !hand->is_active) {
        plan_other_changes(member, &changes);
    }
    member->sync->is_sync_proposed = changes.length > 0;
    if (member->sync->is_sync_proposed) {
        member_propose_changes(member, &changes, propose_done, 0);
    }
    buffer_free(&changes);
    return false;
}
