#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/decisions/voters/member_voters.h"
#include "core/cluster/member/observation/member_observation.h"

/* A primary yields when its replicas live, but their replication links to it are broken:
 *
 *   too few links for the shard's quorum, while enough other nodes of the shard are heard
 *     -> the primary refuses its own epoch, and its pulses say that it yields
 *     -> an election (member_failover.c), in which the primary is no candidate
 *
 * If the others cannot prove that one of them has all confirmed writes, the primary stands for the
 * election again. Nobody knows in advance whether the successor has better links. So a node that
 * has yielded in vain waits twice as long each time.
 *
 * A primary also yields when its disk hangs (member_progress.c). A planned failover would wait for
 * that disk. With a full or failing disk it yields only if the planned failover gets stuck.
 */

/* A replica reports on its link at least each FOLLOWER_REPORT_MS. */
#define LINK_SILENT_MS 250
#define PATIENCE_MS_MIN 600
#define DOUBLINGS_MAX 6
/* The primary is no candidate for so many leases. The replicas wait one of them out. */
#define YIELD_LEASES 4

static bool is_heard(const struct member *member, const struct member_follower *follower) {
    return follower->heard_ms + LINK_SILENT_MS + member->timing.heartbeat_ms > member->now_ms;
}

/* Counts the working replication links that could be part of a quorum. */
static size_t links_of(const struct member *member) {
    const struct member_replication *replication = &member->replication;
    size_t links = 0;
    for (size_t i = 0; i < replication->follower_count; i++) {
        const uint16_t place = map_find(member->state.map, replication->followers[i].id.bytes);
        links += is_heard(member, &replication->followers[i]) &&
                 (place == MAP_NOBODY || !map_is_remote_copy(member->state.map, place));
    }
    return links;
}

/* Whether the replica would follow this primary, if only its link worked. */
static bool is_ready(const struct member *member, const struct member_node *node) {
    const unsigned hindrances = MEMBER_PULSE_LOADING | MEMBER_PULSE_BUSY | MEMBER_PULSE_STOPS;
    return member_is_heard(member, node) && node->pulse.epoch == member->epoch &&
           (node->pulse.flags & hindrances) == 0 && member_disk_of(node) == MEMBER_DISK_WRITES;
}

bool member_lacks_data_link(const struct member *member, const struct member_node *node) {
    const struct member_replication *replication = &member->replication;
    for (size_t i = 0; i < replication->follower_count; i++) {
        if (raft_id_equal(&replication->followers[i].id, &node->id) &&
            is_heard(member, &replication->followers[i])) {
            return false;
        }
    }
    return !replication->is_copying && is_ready(member, node) && !member_is_busy(member);
}

/* Whether the others could hold an election without this node, and then form a quorum. This node
 * can be part of that quorum only if its disk and one of its links work. */
static bool others_could_serve(struct member *member) {
    const struct map *map = member->state.map;
    uint32_t ready = links_of(member) > 0 && !member->disk->is_disk_hung;
    uint32_t members = 1;
    uint32_t reports = 0;
    bool has_candidate = false;
    MEMBER_FOR_MATES(member, i) {
        bool is_there = !map_is_remote_copy(map, i) && is_ready(member, member_node_at(member, i));
        /* With a hung disk, this node cannot learn that its proposal has been committed. */
        bool is_member =
            map->nodes[i].is_in_sync || map->nodes[i].is_reserve ||
            (member->disk->is_disk_hung && member_node_at(member, i)->mate->is_joining);
        ready += is_there;
        members += is_member;
        reports += is_there && is_member;
        has_candidate |= is_there && is_member && !map->nodes[i].no_failover;
    }
    const struct map_shard *shard = member_shard(member);
    return has_candidate && ready >= shard->quorum &&
           reports >= member_reports_needed(shard, members);
}

static bool knows_leader(const struct member *member) {
    const struct raft_id id = member_leader(member);
    return member_node_find(member, &id) != NULL;
}

static uint64_t patience_ms(const struct member *member) {
    uint64_t first_ms = member->timing.failed_ms * 3 / 5;
    return (first_ms > PATIENCE_MS_MIN ? first_ms : PATIENCE_MS_MIN) << member->yield->doublings;
}

/* Gives up the epoch, and stays out of the election for a while. */
static void give_up_epoch(struct member *member) {
    ASSERT(member->role == MEMBER_PRIMARY);
    member->yield->epoch = member->epoch;
    member->yield->until_ms = member->now_ms + YIELD_LEASES * member->timing.lease_ms;
    member->yield->lacks_ms = 0;
    member_refuse_epoch(member, member->state.map->index);
}

/* Whether the cluster can replace this primary without the help of its disk. Otherwise the primary
 * stays, and serves the requests that need no disk. During a save the leader may be unknown. */
static bool is_replaceable(struct member *member) {
    return member_shard(member)->slots > 0 && others_could_serve(member) &&
           member_has_votes_without(member) && member->state.merge.number == 0 &&
           (member_is_saving(member) || knows_leader(member)) &&
           member->now_ms >= member->yield->until_ms;
}

/* Yields because of the disk. As the leader, this node could not log the election's result. */
static void yield_for_disk(struct member *member) {
    member_say(member, MEMBER_WARNING,
               "This primary cannot serve requests because its disk is %s. Requesting a failover "
               "to a replica.",
               member->disk->is_disk_hung ? "not responding" : "full or failing");
    give_up_epoch(member);
    if (member_leads(member)) {
        member_transfer(member);
    }
}

/* Yields because too few replication links work. */
static void yield(struct member *member) {
    member_say(member, MEMBER_WARNING,
               "This primary cannot reach its write-quorum of %u: its replicas are running, but "
               "their replication links are down. Requesting a failover to a replica. Check that "
               "the nodes can reach each other's client ports.",
               member_shard(member)->quorum);
    member->yield->doublings += member->yield->doublings < DOUBLINGS_MAX;
    give_up_epoch(member);
}

bool member_yields(const struct member *member) {
    return member->role == MEMBER_WAITS && member->yield->epoch == member->epoch &&
           member->now_ms < member->yield->until_ms;
}

bool member_yield_settle(struct member *member) {
    const struct map_shard *shard = member_shard(member);
    struct member_yield *state = member->yield;
    if (shard == NULL || member->role != MEMBER_PRIMARY) {
        /* A replica that has come into the in-sync set has a link that works. */
        bool has_link = shard != NULL && member->role == MEMBER_REPLICA && state->is_outside &&
                        member->state.map->nodes[member_me(member)].is_in_sync;
        state->is_outside =
            shard != NULL && !member->state.map->nodes[member_me(member)].is_in_sync;
        state->doublings = has_link ? 0 : state->doublings;
        state->lacks_ms = 0;
        return false;
    }
    if ((member->disk->is_disk_hung || member_relief_is_stuck(member)) && is_replaceable(member)) {
        yield_for_disk(member);
        return true;
    }
    bool lacks_links = links_of(member) + 1 < shard->quorum;
    state->doublings = lacks_links ? state->doublings : 0;
    /* The links also fall silent while their thread waits for a slow disk. */
    bool awaits_disk =
        member->replication.disk_stall.blocking_ms >= 2 * member->timing.heartbeat_ms;
    /* A replica that is being copied has a link, and will count soon. */
    if (!lacks_links || awaits_disk || member->replication.is_copying || shard->slots == 0 ||
        member->replication.role_epoch != member->epoch || member_is_busy(member) ||
        !others_could_serve(member)) {
        state->lacks_ms = 0;
        return false;
    }
    if (state->lacks_ms == 0 || state->lacks_ms < member->woke_ms) {
        state->lacks_ms = member->now_ms;
    }
    if (member->now_ms - state->lacks_ms < patience_ms(member) || !knows_leader(member) ||
        !member_hears_voters(member) || member->handover->hand.is_active ||
        member->state.merge.number != 0) {
        return false;
    }
    yield(member);
    return true;
}
