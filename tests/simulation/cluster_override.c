#include "tests/simulation/cluster_override.h"

#include "base/memory.h"
#include "tests/simulation/cluster_losses.h"

#define AGAIN_MS 500
#define TICKET 34
#define APART_MS 6000
#define CONTACT_MS 1500 /* the old nodes may serve for this long after the partition has ended */
#define FENCED_MS 3500  /* longer than a fence lasts without being renewed */

static size_t voters_alive(struct world *world) {
    size_t count = 0;
    for (size_t i = 0; i < world->count; i++) {
        count += world->nodes[i].member != NULL && world_status(&world->nodes[i]).is_voter;
    }
    return count;
}

/* Voters go until they are no majority any more. */
static void lose_voters(struct world *world) {
    size_t voters = voters_alive(world);
    while (2 * voters_alive(world) > voters) {
        struct node *node = &world->nodes[world_below(world, world->count)];
        if (node->member != NULL && world_status(node).is_voter) {
            world_stop(node, world_below(world, 2) == 0);
        }
    }
}

static struct node *survivor(struct world *world) {
    size_t from = world_below(world, world->count);
    for (size_t i = 0; i < world->count; i++) {
        struct node *node = &world->nodes[(from + i) % world->count];
        if (node->member != NULL) {
            return node;
        }
    }
    return NULL;
}

/* It is refused while the leader that has gone is still believed in. */
static bool override_at(struct world *world, struct node *node, uint64_t until) {
    const struct answer *answer = &world->answers[TICKET];
    world->answers[TICKET] = (struct answer){.is_there = false};
    member_override(node->member, TICKET, world_clock(node));
    while (world->broken == NULL && (!answer->is_there || answer->error[0] != '\0')) {
        world_turn(world);
        if (answer->is_there && answer->error[0] != '\0' && world->now_ms % AGAIN_MS == 0) {
            world->answers[TICKET] = (struct answer){.is_there = false};
            member_override(node->member, TICKET, world_clock(node));
        }
        world_that(world, world->now_ms < until, "an override founds a cluster");
    }
    return world->broken == NULL;
}

static bool agree(const struct world *world, const struct node *with) {
    bool do_agree = with->map != NULL;
    for (size_t i = 0; i < world->count && do_agree; i++) {
        const struct node *node = &world->nodes[i];
        do_agree =
            node->member == NULL || (node->map != NULL && node->map->index == with->map->index &&
                                     memcmp(node->map->group, with->map->group, MAP_ID_BYTES) == 0);
    }
    return do_agree;
}

void override_cluster(struct world *world, uint64_t limit_ms) {
    await_votes(world, limit_ms);
    if (world->broken != NULL) {
        return;
    }
    uint64_t until = world->now_ms + limit_ms;
    unsigned char group[MAP_ID_BYTES];
    memcpy(group, world->nodes[0].map->group, MAP_ID_BYTES);
    lose_voters(world);
    world->is_overridden = true;
    struct node *node = survivor(world);
    if (node == NULL || !override_at(world, node, until)) {
        return;
    }
    world_that(world, memcmp(group, node->map->group, MAP_ID_BYTES) != 0,
               "a cluster founded anew is another group");
    while (world->broken == NULL &&
           (!agree(world, node) || !all_serve_that_can(world, node->map))) {
        world_turn(world);
        world_that(world, world->now_ms < until,
                   "behind an override all that are left agree, and each shard serves that can");
    }
}

/* ---- the lost ones come back ---- */

/* What one side acknowledged for a shard. */
struct kept {
    unsigned char shard[MAP_ID_BYTES];
    uint64_t *writes;
    size_t count;
};

static const struct map_shard *shard_of(const struct node *node) {
    return &node->map->shards[node->map->nodes[map_find(node->map, node->id.bytes)].shard];
}

static bool is_of(const struct node *node, const struct raft_id *group) {
    return raft_id_equal(&node->group, group);
}

/* The primary of the shard on this side, or not on it. For a moment it may have no lease. */
static struct node *server_of(struct world *world, const unsigned char shard[MAP_ID_BYTES],
                              const struct raft_id *group, bool is_on_side) {
    for (size_t i = 0; i < world->count; i++) {
        struct node *node = &world->nodes[i];
        if (node->member != NULL && node->role == MEMBER_PRIMARY &&
            is_of(node, group) == is_on_side &&
            memcmp(shard_of(node)->id, shard, MAP_ID_BYTES) == 0) {
            return node;
        }
    }
    return NULL;
}

static void keep(struct world *world, const struct map *map, const struct raft_id *group,
                 struct kept *kept) {
    for (uint16_t i = 0; i < map->shards_count; i++) {
        const struct node *node = server_of(world, map->shards[i].id, group, true);
        node = node != NULL ? node : server_of(world, map->shards[i].id, group, false);
        memcpy(kept[i].shard, map->shards[i].id, MAP_ID_BYTES);
        kept[i].count = node == NULL ? 0 : node->server.acknowledged;
        kept[i].writes = node == NULL || node->server.acknowledged == 0
                             ? NULL
                             : memory_copy(node->server.copy.writes,
                                           node->server.acknowledged * sizeof(uint64_t));
    }
}

static void check_kept(struct world *world, const struct raft_id *group, const struct kept *kept,
                       size_t count) {
    for (size_t i = 0; i < count; i++) {
        const struct node *node = server_of(world, kept[i].shard, group, true);
        bool has_all =
            kept[i].count == 0 || (node != NULL && node->server.copy.count >= kept[i].count &&
                                   memcmp(node->server.copy.writes, kept[i].writes,
                                          kept[i].count * sizeof(uint64_t)) == 0);
        world_that(world, has_all,
                   "clusters that meet behind an override keep what the new one acknowledged");
        memory_free(kept[i].writes);
    }
}

/* Nodes that were lost hear each other only. */
static void come_back_apart(struct world *world) {
    bool was_lost[WORLD_NODES_MAX];
    for (size_t i = 0; i < world->count; i++) {
        was_lost[i] = world->nodes[i].member == NULL;
    }
    for (size_t i = 0; i < world->count; i++) {
        for (size_t j = 0; j < world->count; j++) {
            world->network.is_cut[i][j] = was_lost[i] != was_lost[j];
        }
        if (was_lost[i]) {
            world_start(&world->nodes[i]);
        }
    }
    uint64_t until = world->now_ms + APART_MS;
    while (world->broken == NULL && world->now_ms < until) {
        world_turn(world);
    }
    memset(world->network.is_cut, 0, sizeof(world->network.is_cut));
}

/* Whether the group has a leader, and a primary that serves slots. */
static bool group_serves(const struct world *world, const struct raft_id *group) {
    bool has_leader = false;
    bool has_owner = false;
    for (size_t i = 0; i < world->count; i++) {
        const struct node *node = &world->nodes[i];
        has_leader |= is_of(node, group) && world_status(node).is_leader;
        has_owner |= is_of(node, group) && world_may_serve(node) && shard_of(node)->slots > 0;
    }
    return has_leader && has_owner;
}

/* Checks that the old nodes stop serving before anybody merges the clusters. The simulated shards
 * own only a few slots, so the nodes must not require full coverage. */
static void check_fence(struct world *world, const struct raft_id *group) {
    world->settings.requires_full_coverage = false;
    for (size_t i = 0; i < world->count; i++) {
        if (world->nodes[i].member != NULL) {
            world_settings(&world->nodes[i]);
        }
    }
    const uint64_t until = world->now_ms + CONTACT_MS + FENCED_MS;
    uint64_t since = world->now_ms;
    while (world->broken == NULL && world->now_ms < until) {
        world_turn(world);
        since = group_serves(world, group) ? since : world->now_ms;
        for (size_t i = 0; i < world->count && world->now_ms - since > CONTACT_MS; i++) {
            world_that(world, is_of(&world->nodes[i], group) || !world_may_serve(&world->nodes[i]),
                       "no old node serves while it reaches a recovered cluster that serves");
        }
    }
}

static bool is_whole(const struct world *world, const struct node *node) {
    size_t serving = 0;
    for (size_t i = 0; i < world->count; i++) {
        serving += world_may_serve(&world->nodes[i]);
    }
    return agree(world, node) && serving == node->map->shards_count;
}

/* From whichever side, as often as it needs. */
static void meet_across(struct world *world, const struct raft_id *group) {
    struct node *one = survivor(world);
    const struct node *other = survivor(world);
    const struct answer *answer = &world->answers[TICKET];
    bool is_due = !answer->is_there || answer->error[0] != '\0';
    if (is_due && is_of(one, group) != is_of(other, group)) {
        world_meet(one, other, TICKET);
    }
}

void rejoin_cluster(struct world *world, uint64_t limit_ms) {
    const struct node *node = survivor(world);
    if (world->broken != NULL || node == NULL) {
        return;
    }
    struct raft_id group = node->group;
    world->is_split = true;
    come_back_apart(world);
    if (world->broken != NULL) {
        return;
    }
    size_t count = node->map->shards_count;
    struct kept *kept = memory_alloc_zeroed((count + 1) * sizeof(*kept));
    keep(world, node->map, &group, kept);
    check_fence(world, &group);
    world->answers[TICKET] = (struct answer){.is_there = false};
    uint64_t until = world->now_ms + 2 * limit_ms;
    while (world->broken == NULL && !is_whole(world, node)) {
        if (world->now_ms % AGAIN_MS == 0) {
            meet_across(world, &group);
        }
        world_turn(world);
        world_that(world, world->now_ms < until,
                   "clusters that meet behind an override agree, and each shard serves");
    }
    check_kept(world, &group, kept, count);
    memory_free(kept);
}
