/* A node that is promoted with too little memory makes a planned failover to a replica that has
 * enough. An election cannot choose that replica if the small one has more of the WAL.
 *
 *   promotion -> role.spares_keys: the node serves clients, but evicts nothing
 *     -> a replica that fits is in sync: planned failover (member_handover.c)
 *     -> none fits, or none gets ready in time: the node applies maxmemory-policy
 *
 *  1. Keys are spared from the promotion on, so the decision needs no advance measurement.
 *  2. A node that has stopped sparing keys does not begin again in the same epoch. So a cache that
 *     fills up later evicts as usual.
 *  3. The data grows only while a replica can hold it, and for SPARING_MS_MAX at most.
 *  4. A replica that has returned the role to this node does not get it again for AVOIDED_MS,
 *     unless it restarts: its port or its links may be broken. CLUSTER FAILOVER does not count.
 */
#include "core/cluster/map/map_sites.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/observation/member_observation.h"
#include "core/cluster/member/safety/fitness.h"

constexpr uint64_t SPARING_MS_MAX = 60000;
constexpr uint64_t RETRY_MS = 1000; /* writes run for this time after a failed attempt */
/* A replica that has fitted counts for this much longer. Without evictions, new writes soon take
 * a full cache over its limit. */
constexpr uint64_t FIT_KEPT_MS = 1000;
constexpr uint64_t AVOIDED_MS = 3600000;

/* Whether the node is a replica that could succeed this primary and keep more of its data, once it
 * is in sync. A node that is down is judged by its last pulse. */
static bool is_candidate(struct member *member, uint16_t place) {
    const struct map *map = member->state.map;
    const struct member_node *node = member_node_at(member, place);
    const struct memory_relief *relief = &member->handover->memory;
    const bool is_avoided = member->now_ms < relief->avoided_until_ms &&
                            raft_id_equal(&node->pulse.start, &relief->avoided_start);
    if (!node->is_heard || is_avoided || map->nodes[place].no_failover ||
        !map_same_site(map, place, member_me(member)) ||
        member_disk_of(node) != MEMBER_DISK_WRITES) {
        return false;
    }
    const struct capacity own = {member->plan.settings.memory, member->replication.usage};
    const struct capacity other = fitness_capacity_of(node, own.usage.used_bytes);
    if (!capacity_is_worse(&own, &other)) {
        return false;
    }
    if (capacity_judge_copy(&other, &own).fit != CAPACITY_EXCEEDED) {
        node->mate->fits_until_ms = member->now_ms + FIT_KEPT_MS;
    }
    return member->now_ms < node->mate->fits_until_ms;
}

/* Notes the progress of the candidates, and returns whether there is any. `ready` is set to the
 * fittest one that could take over now. */
static bool find_candidates(struct member *member, const struct member_node **ready) {
    struct memory_relief *relief = &member->handover->memory;
    bool has_any = false;
    MEMBER_FOR_MATES(member, i) {
        if (!is_candidate(member, i)) {
            continue;
        }
        const struct member_node *node = member_node_at(member, i);
        const uint64_t progress_ms = member_coming_ms(member, node);
        if (progress_ms > relief->progress_ms) {
            relief->progress_ms = progress_ms;
        }
        if (member_can_hand_to(member, i) && !node->mate->is_leaving &&
            (*ready == nullptr || fitness_compare(node, *ready) > 0)) {
            *ready = node;
        }
        has_any = true;
    }
    return has_any;
}

/* A planned failover freezes the in-sync set. So it waits for a lease, which shows that all members
 * of that set respond. */
static bool may_begin(struct member *member) {
    return member->now_ms >= member->handover->memory.retry_ms &&
           member->lease->lease_until_ms > member->now_ms && !member->sync->is_sync_proposed &&
           member->state.merge.number == 0;
}

/* Whether the candidates have had enough time to get ready. */
static bool is_overdue(const struct member *member) {
    const struct memory_relief *relief = &member->handover->memory;
    return member->now_ms - relief->progress_ms >= member_wish_ms(member) ||
           member->now_ms - relief->promoted_ms >= SPARING_MS_MAX;
}

/* Begins the planned failover, or stops sparing keys. Returns true if either happened. */
static bool decide(struct member *member) {
    struct memory_relief *relief = &member->handover->memory;
    const struct member_node *ready = nullptr;
    const bool has_any = member_shard(member)->slots > 0 && find_candidates(member, &ready);
    if (member->replication.role_epoch != member->epoch) {
        return false; /* The last reading may lack records that this node applied as a replica. */
    }
    if (!has_any) {
        relief->is_over = true;
        return true;
    }
    if (is_overdue(member)) {
        member_say(member, MEMBER_WARNING,
                   "The data does not fit in this primary's maxmemory, and no replica with enough "
                   "memory could take over in time. This node now applies maxmemory-policy.");
        relief->is_over = true;
        return true;
    }
    if (ready == nullptr || !may_begin(member)) {
        return false;
    }
    char text[MAP_ID_TEXT_BYTES];
    member_say(member, MEMBER_WARNING,
               "The data does not fit in this primary's maxmemory. Failing over to replica %s, "
               "which has enough memory.",
               map_id_format(text, ready->id.bytes));
    relief->successor_start = ready->pulse.start;
    member_hand_begin(member, &ready->id);
    return true;
}

/* On a node that is not the primary: keeps invariant 4. */
static void watch_successor(struct member *member) {
    struct memory_relief *relief = &member->handover->memory;
    const struct member_node *primary = member_node_at(member, member_shard(member)->primary);
    if (!raft_id_is_none(&relief->successor_start)) {
        relief->avoided_start = relief->successor_start;
        relief->avoided_until_ms = member->now_ms + AVOIDED_MS;
        relief->successor_start = RAFT_ID_NONE;
    }
    if (member->handover->fail_over.is_active ||
        !raft_id_equal(&primary->pulse.start, &relief->avoided_start)) {
        relief->avoided_until_ms = 0;
    }
}

bool member_spares_keys(const struct member *member) {
    const struct memory_relief *relief = &member->handover->memory;
    return member->role == MEMBER_PRIMARY && member->plan.settings.memory.limit_bytes != 0 &&
           !(relief->is_over && relief->epoch == member->epoch);
}

bool member_memory_settle(struct member *member) {
    struct memory_relief *relief = &member->handover->memory;
    if (member->role != MEMBER_PRIMARY) {
        relief->promoted_ms = 0;
        relief->is_over = false;
        watch_successor(member);
        return false;
    }
    if (relief->promoted_ms == 0 || relief->epoch != member->epoch) {
        relief->epoch = member->epoch;
        relief->promoted_ms = member->now_ms;
        relief->progress_ms = member->now_ms;
        relief->is_over = member->plan.settings.memory.limit_bytes == 0;
    }
    if (relief->is_over) {
        return false;
    }
    if (member->handover->hand.is_active) {
        relief->retry_ms = member->now_ms + RETRY_MS;
        return false;
    }
    relief->successor_start = RAFT_ID_NONE;
    return decide(member);
}
