#include "tests/simulation/cluster_lasting.h"

#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/observation/member_observation.h"

#include <stdio.h>
#include <stdlib.h>

#define NODES_MAX 16

/* ---- broken links ---- */

enum breakage {
    BREAK_LEADER_LINK, /* between a primary and the leader */
    BREAK_DEAF,        /* a primary receives nothing */
    BREAK_MUTE,        /* a primary sends nothing */
    BREAK_MATES,       /* all links between a primary and its replicas */
    BREAK_MATES_DATA,  /* only their data links */
    BREAK_MATES_RELAY, /* all links to the replicas, but for the bus of one without data links */
    BREAK_ANY,         /* each direction of each link by chance */
    BREAK_ANY_DATA,
    BREAK_CHAIN, /* each node reaches only the two before it and the two behind it */
    BREAKAGES,
};

static struct node *any_primary(struct world *world) {
    size_t from = world_below(world, world->count);
    for (size_t i = 0; i < world->count; i++) {
        struct node *node = &world->nodes[(from + i) % world->count];
        if (node->member != NULL && node->role == MEMBER_PRIMARY) {
            return node;
        }
    }
    return &world->nodes[from];
}

static bool follows(const struct node *node, const struct node *primary) {
    return raft_id_equal(&node->server.follows, &primary->id);
}

static bool breaks(enum breakage kind, const struct node *primary, const struct node *source,
                   const struct node *target) {
    struct world *world = primary->world;
    switch (kind) {
    case BREAK_LEADER_LINK:
        return (source == primary && target == world_leader(world)) ||
               (target == primary && source == world_leader(world));
    case BREAK_DEAF:
        return target == primary;
    case BREAK_MUTE:
        return source == primary;
    case BREAK_MATES:
    case BREAK_MATES_DATA:
    case BREAK_MATES_RELAY:
        return (source == primary && follows(target, primary)) ||
               (target == primary && follows(source, primary));
    case BREAK_CHAIN:
        return source->number > target->number + 2 || target->number > source->number + 2;
    default:
        return world_below(world, 5) == 0;
    }
}

/* Mends the bus between the primary and one replica, and breaks all data links of that replica. */
static void make_relay(struct world *world, const struct node *primary) {
    size_t from = world_below(world, world->count);
    for (size_t i = 0; i < world->count; i++) {
        size_t relay = (from + i) % world->count;
        if (follows(&world->nodes[relay], primary)) {
            world->network.is_cut[relay][primary->number] = false;
            world->network.is_cut[primary->number][relay] = false;
            memset(world->is_data_cut[relay], true, sizeof(world->is_data_cut[relay]));
            return;
        }
    }
}

void lasting_break_links(struct world *world) {
    enum breakage kind = (enum breakage)world_below(world, BREAKAGES);
    const struct node *primary = any_primary(world);
    bool is_data = kind == BREAK_MATES_DATA || kind == BREAK_ANY_DATA;
    for (size_t i = 0; i < world->count; i++) {
        for (size_t j = 0; j < world->count; j++) {
            if (i != j && breaks(kind, primary, &world->nodes[i], &world->nodes[j])) {
                *(is_data ? &world->is_data_cut[i][j] : &world->network.is_cut[i][j]) = true;
            }
        }
    }
    if (kind == BREAK_MATES_RELAY) {
        make_relay(world, primary);
    }
}

/* ---- the core ---- */

struct core {
    bool has[NODES_MAX];
};

/* The nodes that this one reaches over links that work in both directions. */
static struct core reach_of(const struct world *world, size_t first) {
    struct core core = {.has = {false}};
    core.has[first] = world->nodes[first].member != NULL;
    for (size_t round = 0; round < world->count; round++) {
        for (size_t i = 0; i < world->count; i++) {
            for (size_t j = 0; j < world->count; j++) {
                core.has[j] |=
                    core.has[i] && world->nodes[j].member != NULL && !world_is_cut(world, i, j);
            }
        }
    }
    return core;
}

/* The voters may be changing. Then the core needs a majority by each node's knowledge. */
static bool has_majority(const struct world *world, const struct core *core) {
    bool has = true;
    for (size_t i = 0; i < world->count; i++) {
        const struct member *member = world->nodes[i].member;
        size_t votes = 0;
        for (size_t j = 0; member != NULL && j < world->count; j++) {
            votes += core->has[j] && member_is_voter(member, &world->nodes[j].id);
        }
        has &= member == NULL || 2 * votes > world_status(&world->nodes[i]).voters;
    }
    return has;
}

/* It has no nodes if no majority of the voters is connected. */
static struct core core_of(const struct world *world) {
    for (size_t i = 0; i < world->count; i++) {
        struct core core = reach_of(world, i);
        if (has_majority(world, &core)) {
            return core;
        }
    }
    return (struct core){.has = {false}};
}

/* ---- shards that must go on ---- */

static uint16_t shard_of(const struct map *map, const struct node *node) {
    return map->nodes[map_find(map, node->id.bytes)].shard;
}

static bool has_quorum(const struct node *node, const struct map *map, const struct core *core) {
    const struct world *world = node->world;
    size_t count = 1;
    for (size_t i = 0; i < world->count; i++) {
        count += i != node->number && core->has[i] &&
                 shard_of(map, &world->nodes[i]) == shard_of(map, node) &&
                 !world_is_data_cut(world, i, node->number);
    }
    return core->has[node->number] && count >= world->quorum;
}

/* Its primary has begun to take it out of the in-sync set, for a fault before the freeze. */
static bool is_leaving(const struct node *node) {
    const struct world *world = node->world;
    bool is = false;
    for (size_t i = 0; i < world->count; i++) {
        const struct member *member = world->nodes[i].member;
        const struct member_node *known =
            member == NULL ? NULL : member_node_find(member, &node->id);
        is |= known != NULL && known->mate->is_leaving;
    }
    return is;
}

/* Whether no other replica of the shard holds more of the log, or another log. */
static bool holds_most(const struct node *node, const struct map *map) {
    const struct world *world = node->world;
    const struct copy *own = &node->server.copy;
    bool holds = true;
    for (size_t i = 0; i < world->count; i++) {
        const struct node *other = &world->nodes[i];
        const struct copy *copy = &other->server.copy;
        holds &= shard_of(map, other) != shard_of(map, node) ||
                 (copy->history.epoch == own->history.epoch &&
                  (other->role == MEMBER_PRIMARY || copy->count <= own->count));
    }
    return holds;
}

/* Whether the leader holds a report by which this node could win a running election, and displace
 * a member that has less of the WAL. The leader cannot know yet that the node is cut off. */
static bool may_displace(const struct node *node, const struct map *map) {
    struct world *world = node->world;
    const struct node *leader = world_leader(world);
    const struct member_node *seen =
        leader == NULL ? NULL : member_node_find(leader->member, &node->id);
    if (seen == NULL || !member_is_heard(leader->member, seen) ||
        (seen->pulse.flags & MEMBER_PULSE_REPORTS) == 0) {
        return false;
    }
    bool is_ahead = false;
    for (size_t i = 0; i < world->count; i++) {
        const struct node *other = &world->nodes[i];
        is_ahead |= shard_of(map, other) == shard_of(map, node) &&
                    other->server.copy.count < node->server.copy.count;
    }
    return is_ahead;
}

/* How long the shard may go without a confirmed write; 0: for ever. */
static uint64_t pause_allowed_ms(const struct world *world, const struct map *map, uint16_t shard,
                                 const struct core *core) {
    uint32_t members = 0;
    uint32_t reports = 0;
    uint32_t useless = 0; /* successors without the links for a quorum */
    bool primary_has_quorum = false;
    bool has_successor = false;
    bool is_settled = true;
    for (size_t i = 0; i < world->count; i++) {
        const struct node *node = &world->nodes[i];
        uint16_t place = map_find(map, node->id.bytes);
        if (map->nodes[place].shard != shard ||
            !(map->nodes[place].is_in_sync || map->nodes[place].is_reserve)) {
            continue;
        }
        if (map->shards[shard].quorum <= 1 && !core->has[i] && may_displace(node, map)) {
            return 0;
        }
        members++;
        is_settled &=
            node->member == NULL || (node->member->file.refused_epoch < map->shards[shard].epoch &&
                                     !node->member->handover->fail_over.is_active);
        if (map_is_primary(map, place)) {
            primary_has_quorum = node->role == MEMBER_PRIMARY && has_quorum(node, map, core);
        } else if (core->has[i]) {
            reports += !is_leaving(node);
            useless += !has_quorum(node, map, core);
            has_successor |=
                has_quorum(node, map, core) && holds_most(node, map) && !is_leaving(node);
        }
    }
    bool can_elect = reports >= member_reports_needed(&map->shards[shard], members);
    if ((primary_has_quorum && is_settled) || (can_elect && useless == 0)) {
        return LASTING_PAUSE_MS_MAX;
    }
    bool finds_successor = can_elect && has_successor && is_settled && world->quorum == 2;
    return finds_successor ? LASTING_PAUSE_MS_MAX + useless * LASTING_ATTEMPT_MS : 0;
}

/* NULL: all nodes are down. */
static struct map *newest_map(const struct world *world) {
    struct map *newest = NULL;
    for (size_t i = 0; i < world->count; i++) {
        struct map *map = world->nodes[i].member == NULL ? NULL : world->nodes[i].member->state.map;
        newest = map != NULL && (newest == NULL || map->index > newest->index) ? map : newest;
    }
    return newest;
}

/* ---- the freeze ---- */

/* Ends the faults of processes and disks. Half of the nodes that are down come back. */
static void calm_nodes(struct world *world) {
    world->is_faulty = false;
    for (size_t i = 0; i < world->count; i++) {
        struct node *node = &world->nodes[i];
        node->paused_until = 0;
        node->hangs_until = 0;
        node->server.stalls_until = 0;
        node->down_until = 0;
        if (node->member == NULL && world_below(world, 2) == 0) {
            world_start(node);
        }
    }
}

/* Messages get through again, unless their link is broken. */
static void freeze_links(struct world *world) {
    world->network.loss = 0;
    world->network.repeat = 0;
    world->network.slow = 0;
    world->network.keeps_order = true;
    if (world_below(world, 2) == 0) {
        network_heal(&world->network);
        memset(world->is_data_cut, 0, sizeof(world->is_data_cut));
    }
    for (uint64_t count = 1 + world_below(world, 2); count > 0; count--) {
        lasting_break_links(world);
    }
    world_greet(world);
}

/* Prints the broken links into the log of the nodes' words, if that is wanted. */
static void freeze_print(const struct world *world) {
    if (getenv("CLUSTER_SIMULATION_LOG") == NULL) {
        return;
    }
    printf("%8llu FREEZE with quorum %u; X: the link is cut, d: for data\n",
           (unsigned long long)world->now_ms, world->quorum);
    for (size_t i = 0; i < world->count; i++) {
        printf("         from node %zu: ", i);
        for (size_t j = 0; j < world->count; j++) {
            putchar(world->network.is_cut[i][j] ? 'X' : world->is_data_cut[i][j] ? 'd' : '.');
        }
        putchar('\n');
    }
}

void lasting_freeze(struct world *world, struct lasting_figures *figures) {
    ASSERT(world->count <= NODES_MAX);
    calm_nodes(world);
    freeze_links(world);
    freeze_print(world);
    struct map *map = newest_map(world);
    if (map == NULL) {
        return;
    }
    map_borrow(map);
    struct core core = core_of(world);
    uint64_t confirmed_ms[NODES_MAX] = {0}; /* by shard; 0: it need not go on */
    uint64_t allowed_ms[NODES_MAX] = {0};
    uint64_t longest_ms = LASTING_PAUSE_MS_MAX;
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        allowed_ms[shard] = pause_allowed_ms(world, map, shard, &core);
        longest_ms = allowed_ms[shard] > longest_ms ? allowed_ms[shard] : longest_ms;
        confirmed_ms[shard] = allowed_ms[shard] != 0 ? world->now_ms : 0;
        figures->shards += confirmed_ms[shard] != 0;
    }
    uint64_t until = world->now_ms + 2 * longest_ms;
    while (world->broken == NULL && world->now_ms < until) {
        world_turn(world);
        for (size_t i = 0; i < world->count; i++) {
            const struct node *node = &world->nodes[i];
            uint64_t *last_ms = &confirmed_ms[shard_of(map, node)];
            uint64_t pause_ms = *last_ms == 0 ? 0 : world->now_ms - *last_ms;
            figures->pause_ms = pause_ms > figures->pause_ms ? pause_ms : figures->pause_ms;
            world_that(world, pause_ms <= allowed_ms[shard_of(map, node)],
                       "a shard that can take writes does, though the faults never end");
            *last_ms = *last_ms != 0 && node->server.confirmed_ms == world->now_ms ? world->now_ms
                                                                                   : *last_ms;
        }
    }
    map_return(map);
}
