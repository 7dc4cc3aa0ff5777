#include "base/hash/hash.h"
#include "base/memory.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/identity/member_identity.h"
#include "core/cluster/member/decisions/moves/member_moves.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/observation/member_lag.h"
#include "core/oplog/epoch_floor.h"

/* ---- another epoch, another primary: what was promised and granted in the last one is over
 * ---- */

static void epoch_set(struct member *member, uint64_t epoch) {
    member->epoch = epoch;
    member->lease->asks_since_ms = 0;
    member->lease->voters_until_ms = 0;
    member->lease->voters_ask_ms = 0;
    if (member->handover->hand.is_active) {
        member->handover->hand.is_active = false; /* it was done, or somebody else was faster */
    }
    member_sync_forget(member);
}

/* Returns the role that the topology gives this node. A fenced node has none. */
static enum member_role_kind role_of(const struct member *member) {
    if (member->next.generation.number != 0 || member_fence(member) != NULL) {
        return MEMBER_WAITS;
    }
    const struct map_shard *shard = member_shard(member);
    bool refuses = member->file.refused_epoch == shard->epoch;
    if (shard->primary == member_me(member)) {
        bool is_granted = memcmp(shard->granted, member->start.bytes, MAP_ID_BYTES) == 0;
        return is_granted && !refuses ? MEMBER_PRIMARY : MEMBER_WAITS;
    }
    return refuses ? MEMBER_WAITS : MEMBER_REPLICA;
}

/* ---- telling ---- */

/* A former primary has none: writes that still wait there may be missing at its successor, also if
 * members of the successor's in-sync set had them. */
static size_t list_peers(const struct member *member, struct raft_id *peers) {
    const struct map *map = member->state.map;
    size_t count = 0;
    MEMBER_FOR_MATES(member, i) {
        if (member->role == MEMBER_PRIMARY && map->nodes[i].is_in_sync &&
            !member_node_at((struct member *)member, i)->mate->is_leaving) {
            memcpy(peers[count++].bytes, map->nodes[i].id, MAP_ID_BYTES);
        }
    }
    return count;
}

/* Lists the replicas in this site, or in the other one, that an election could choose, now or once
 * they have joined the set. */
static size_t list_heirs(struct member *member, bool are_remote, struct raft_id *heirs) {
    const struct map *map = member->state.map;
    size_t count = 0;
    MEMBER_FOR_MATES(member, i) {
        if (member->role == MEMBER_PRIMARY && map_is_remote(map, i) == are_remote &&
            member_is_heir(member, i)) {
            heirs[count++] = member_node_at(member, i)->id;
        }
    }
    return count;
}

/* Returns member_role.unsynced_heirs. */
static uint32_t mark_unsynced(const struct member *member, const struct raft_id *heirs,
                              size_t count) {
    uint32_t bits = 0;
    for (size_t i = 0; i < count && i < UINT32_WIDTH; i++) {
        bits |= (uint32_t)member_lag_excuses_sync(member, member_node_find(member, &heirs[i])) << i;
    }
    return bits;
}

/* Lists the replicas to which a primary must not send its WAL yet. */
static size_t list_withheld(struct member *member, struct raft_id *withheld) {
    size_t count = 0;
    MEMBER_FOR_MATES(member, i) {
        const struct member_node *node = member_node_at(member, i);
        if (member->role == MEMBER_PRIMARY && member_withholds_wal(member, node)) {
            withheld[count++] = node->id;
        }
    }
    return count;
}

/* Returns the lowest epoch of a history that this node begins. Only a promotion of a site has to
 * order unrelated histories. */
static uint64_t own_epoch_floor(const struct member *member) {
    return member->role == MEMBER_PRIMARY && map_has_standby(member->state.map)
               ? epoch_floor_of(member_shard(member)->config_epoch)
               : 0;
}

/* Describes the role, except for its lists of nodes. */
static void role_fill(const struct member *member, struct member_role *role) {
    const struct map *map = member_located_map(member);
    const struct map_shard *shard = member_shard(member);
    memset(role, 0, sizeof(*role)); /* so that equal ones have equal bytes */
    role->kind = member->role;
    role->epoch = shard->epoch;
    role->is_paused = member->handover->hand.is_active;
    role->spares_keys = member_spares_keys(member);
    role->has_sites = map_has_standby(map);
    role->is_remote = map_is_remote(map, member_me(member));
    role->quorum = shard->quorum;
    role->is_known = member_is_known(member);
    if (member->role == MEMBER_REPLICA) {
        const struct map_node *source = &map->nodes[map_source_of(map, member_me(member))];
        memcpy(role->primary.bytes, source->id, MAP_ID_BYTES);
        role->facts = source->facts;
    }
}

/* Tells the role if anything of it has changed, and returns whether it has. */
static bool role_tell(struct member *member) {
    struct raft_id *peers = memory_alloc((size_t)3 * MAP_NODES_MAX * sizeof(*peers));
    struct member_role *role = memory_alloc(sizeof(*role));
    role_fill(member, role);
    size_t count = list_peers(member, peers);
    role->local_heir_count = list_heirs(member, false, peers + count);
    role->heir_count =
        role->local_heir_count + list_heirs(member, true, peers + count + role->local_heir_count);
    role->unsynced_heirs = mark_unsynced(member, peers + count, role->local_heir_count);
    role->withheld_count = list_withheld(member, peers + count + role->heir_count);
    const size_t total = count + role->heir_count + role->withheld_count;
    uint64_t hash = XXH3_64bits(role, sizeof(*role));
    hash = XXH3_64bits_withSeed(peers, total * sizeof(*peers), hash) | 1;
    bool is_new = hash != member->told->role_hash;
    if (is_new) {
        member->told->role_hash = hash;
        role->epoch_floor = own_epoch_floor(member);
        role->peers = peers;
        role->peer_count = count;
        role->heirs = peers + count;
        role->withheld = role->heirs + role->heir_count;
        member->plan.outlet.role(member->plan.outlet.context, role);
    }
    memory_free(role);
    memory_free(peers);
    return is_new;
}

static void say_role(const struct member *member) {
    static const char *const words[] = {
        [MEMBER_WAITS] = "is waiting for the cluster to elect a primary for its shard",
        [MEMBER_PRIMARY] = "is a primary",
        [MEMBER_REPLICA] = "is a replica",
    };
    member_say((struct member *)member, MEMBER_NOTICE, "This node %s, epoch %llu.",
               words[member->role], (unsigned long long)member->epoch);
}

/* Whether this node is fenced, and its workers still route by the topology of the old
 * generation. */
static bool shows_old_generation(const struct member *member) {
    return member->role == MEMBER_WAITS && member->map != NULL &&
           map_generation_supersedes(&member->state.map->sites.generation,
                                     &member->map->sites.generation);
}

bool member_role_settle(struct member *member) {
    const struct map_shard *shard = member_shard(member);
    if (shard == NULL || shows_old_generation(member)) {
        return false;
    }
    bool is_new_epoch = shard->epoch != member->epoch;
    if (is_new_epoch) {
        epoch_set(member, shard->epoch);
    }
    member_refusal_settle(member);
    if (member->role == MEMBER_PRIMARY && member_fence(member) != NULL) {
        /* As after a restart, only an election can make this node a primary again. */
        member->plan.outlet.draw(member->plan.outlet.context, member->start.bytes, RAFT_ID_BYTES);
    }
    enum member_role_kind role = role_of(member);
    bool is_new = role != member->role || is_new_epoch;
    if (is_new && member->lease->lease_until_ms != 0) {
        member->lease->lease_until_ms = 0;
        member->plan.outlet.lease(member->plan.outlet.context, 0);
    }
    if (role != member->role) {
        member->replication.is_stopped = false; /* until the replication says so in this role */
    }
    ASSERT(role == MEMBER_WAITS || member_fence(member) == NULL);
    ASSERT(role == MEMBER_PRIMARY || member->lease->lease_until_ms == 0);
    member->role = role;
    if (is_new && member_fence(member) == NULL) {
        say_role(member);
    }
    bool is_told = role_tell(member);
    if (is_new) {
        member->is_beating = true; /* who is concerned hears of it at once */
    }
    return is_told;
}

void member_shard_forget(struct member *member) {
    for (size_t i = 0; i < member->node_count; i++) {
        member->nodes[i].election->missing_epoch = 0;
        member->nodes[i].election->proposed_ms = 0;
    }
    member_sync_forget(member);
    member->epoch = 0;
}
