#include "tests/simulation/cluster_disks.h"

#include "tests/simulation/cluster_weaknesses.h"

#include <errno.h>

#define QUIET_MS 10000
/* A disk that was in trouble before is trusted again by then, and a hand-over that failed is tried
 * again (member_handover.c). */
#define TRUSTED_MS 30000
/* No lease lasts so long, whose member has gone. */
#define LEASE_MS 1000

void disk_set(struct node *node, enum member_disk state) {
    node->state_of_disk = state;
    node->disk_latency_ms = 0;
    simulated_disk_heal(node->simulated);
    simulated_disk_fill(node->simulated, state == MEMBER_DISK_FULL);
    if (state == MEMBER_DISK_FAILS) {
        simulated_disk_fail(node->simulated, 0, UINT64_MAX, EIO);
    }
}

static const struct node *node_at(const struct world *world, const struct map *map,
                                  uint16_t place) {
    for (size_t i = 0; i < world->count; i++) {
        if (map_find(map, world->nodes[i].id.bytes) == place) {
            return &world->nodes[i];
        }
    }
    return NULL;
}

/* What the map says of the shard when the disks change. */
struct shard_before {
    uint16_t primary;
    bool can_write; /* a member of the set, perhaps the primary itself */
};

static struct shard_before look_at(const struct world *world, const struct map *map,
                                   uint16_t shard) {
    struct shard_before found = {.primary = map->shards[shard].primary};
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        found.can_write |= map->nodes[i].shard == shard && map->nodes[i].is_in_sync &&
                           node_at(world, map, i)->state_of_disk == MEMBER_DISK_WRITES;
    }
    return found;
}

static bool is_written(const struct node *node) {
    return world_may_serve(node) && !node->server.holds_writes &&
           node->state_of_disk == MEMBER_DISK_WRITES;
}

static bool all_are_written_that_can(const struct world *world, const struct map *before) {
    for (uint16_t shard = 0; shard < before->nodes_count; shard++) {
        if (before->shards[shard].epoch == 0 || !look_at(world, before, shard).can_write) {
            continue;
        }
        bool is_any = false;
        for (uint16_t i = 0; i < before->nodes_count; i++) {
            is_any |= before->nodes[i].shard == shard && is_written(node_at(world, before, i));
        }
        if (!is_any) {
            return false;
        }
    }
    return true;
}

/* Whether a shard that had no working disk has failed over to a replica assigned to it since. */
static bool is_rescued(const struct world *world, const struct map *before, uint16_t shard) {
    if (before->shards[shard].epoch == 0 || look_at(world, before, shard).can_write) {
        return false;
    }
    const struct node *former = node_at(world, before, before->shards[shard].primary);
    const struct map *map = former->map;
    const struct node *primary =
        node_at(world, map, map_primary_of(map, map_find(map, former->id.bytes)));
    return primary->state_of_disk == MEMBER_DISK_WRITES &&
           before->nodes[map_find(before, primary->id.bytes)].shard != shard;
}

static uint64_t count_rescued(const struct world *world, const struct map *before) {
    uint64_t count = 0;
    for (uint16_t shard = 0; shard < before->nodes_count; shard++) {
        count += is_rescued(world, before, shard);
    }
    return count;
}

static void check_unmoved(struct world *world, const struct map *before) {
    for (uint16_t shard = 0; shard < before->nodes_count; shard++) {
        if (before->shards[shard].epoch == 0 || is_rescued(world, before, shard)) {
            continue;
        }
        struct shard_before found = look_at(world, before, shard);
        const struct node *primary = node_at(world, before, found.primary);
        world_that(world,
                   world_may_serve(primary) ||
                       (primary->state_of_disk != MEMBER_DISK_WRITES && found.can_write) ||
                       primary->state_of_disk == MEMBER_DISK_FAILS,
                   "a primary stays that can write, or that nobody can relieve");
    }
}

/* A node whose disk fails leaves the cluster with the first entry that it cannot write. Two such
 * nodes may be most of the voters. */
static void disks_spoil(struct world *world, const struct map *map) {
    uint16_t primary = map->shards[map->nodes[world_below(world, map->nodes_count)].shard].primary;
    enum member_disk state = world_below(world, 2) == 0 ? MEMBER_DISK_FULL : MEMBER_DISK_FAILS;
    disk_set((struct node *)node_at(world, map, primary), state);
    for (size_t i = 1; state == MEMBER_DISK_FULL && i < (world->count - 1) / 2; i++) {
        disk_set(&world->nodes[world_below(world, world->count)], state);
    }
}

static bool any_disk_fails(const struct world *world) {
    bool is_any = false;
    for (size_t i = 0; i < world->count; i++) {
        is_any |= world->nodes[i].state_of_disk == MEMBER_DISK_FAILS;
    }
    return is_any;
}

/* A node that cannot write the next entry of the group's log is lost to the cluster. */
static bool any_log_fails(const struct world *world) {
    bool is_any = false;
    for (size_t i = 0; i < world->count; i++) {
        struct member_status status;
        member_status_read(world->nodes[i].member, &status);
        is_any |= status.problem != NULL;
    }
    return is_any;
}

/* Even if all voters without room are lost to it. */
static bool can_decide_without(const struct world *world, const struct node *lost) {
    size_t voters = 0;
    size_t left = 0;
    for (size_t i = 0; i < world->count; i++) {
        const struct node *node = &world->nodes[i];
        struct member_status status;
        member_status_read(node->member, &status);
        voters += status.is_voter;
        left += status.is_voter && node != lost && node->state_of_disk == MEMBER_DISK_WRITES;
    }
    return 2 * left > voters;
}

/* Of a replica that is lost, while others of its shard have no room, and are behind. */
static void lose_replica(struct world *world, uint64_t limit_ms) {
    struct node *node = &world->nodes[world_below(world, world->count)];
    if (world->broken != NULL || node->role != MEMBER_REPLICA || any_log_fails(world) ||
        !can_decide_without(world, node)) {
        return;
    }
    const struct map *map = node->map;
    uint16_t shard = map->nodes[map_find(map, node->id.bytes)].shard;
    const struct node *primary = node_at(world, map, map->shards[shard].primary);
    if (primary->state_of_disk != MEMBER_DISK_WRITES) {
        return;
    }
    world_stop(node, false);
    uint64_t begun = world->now_ms;
    while (world->broken == NULL &&
           (world->now_ms < begun + LEASE_MS || !world_may_serve(primary))) {
        world_turn(world);
        world_that(world, world->now_ms < begun + limit_ms,
                   "a primary serves without a replica, though others have no room");
    }
    world_start(node);
}

void fill_disks(struct world *world, uint64_t limit_ms) {
    if (world->broken != NULL) {
        return;
    }
    struct map *before = map_borrow(world->nodes[0].map);
    disks_spoil(world, before);
    uint64_t until = world->now_ms + limit_ms + TRUSTED_MS;
    while (world->broken == NULL && !all_are_written_that_can(world, before)) {
        world_turn(world);
        world_that(world, world->now_ms < until,
                   "a shard is written to while a replica in sync has room");
    }
    uint64_t failovers = world->failovers;
    for (until = world->now_ms + QUIET_MS; world->broken == NULL && world->now_ms < until;) {
        world_turn(world);
    }
    if (!any_log_fails(world)) {
        world_that(world, world->failovers <= failovers + count_rescued(world, before),
                   "a shard stays where a full disk has sent it");
        check_unmoved(world, before);
    }
    if (!any_disk_fails(world)) {
        await_weaknesses(world, limit_ms);
        lose_replica(world, limit_ms);
    }
    for (size_t i = 0; i < world->count; i++) {
        disk_set(&world->nodes[i], MEMBER_DISK_WRITES);
    }
    map_return(before);
}
