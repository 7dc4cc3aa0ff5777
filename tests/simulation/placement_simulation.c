/* The placement planner in a running cluster with cluster-peers: three shards in three zones. An
 * operator exchanges replicas at random, and nodes then go down for long enough to cause repairs.
 *
 *  1. A shard that gives a replica away keeps two in-sync copies, which is also its quorum.
 *  2. Without faults, at most one shard has fewer than three in-sync copies.
 *  3. No node that such a shard needs for its quorum is stoppable, or was so shortly before.
 *  4. In the end, each shard has one node in each zone, and nothing moves any more.
 *  5. No swap begins with a replica that lacks disk space or cannot reach a shard.
 *
 * The world also checks leases and acknowledged writes (cluster_world.h).
 *
 * placement_simulation [--seed N] [--seeds COUNT]
 */
#include "core/cluster/map/placement.h"
#include "core/cluster/member/safety/member_stop.h"
#include "tests/simulation/cluster_world.h"
#include "tests/simulation/seeds.h"

#include <stdio.h>

#define NODES 9
#define COPIES 3
#define WAIT_MS_MAX 900000
#define QUIET_MS 70000
#define NOTICE_MS 20000

struct run {
    struct world *world;
    struct map *map;   /* the newest topology that any node has published; borrowed */
    bool is_automatic; /* the operator has finished */
    bool has_faults;
    size_t moves;
    uint64_t approved_ms[NODES]; /* when each node of the topology was last stoppable */
};

static size_t in_sync(const struct map *map, uint16_t shard, uint16_t without) {
    size_t count = 0;
    MAP_FOR_SHARD(map, shard, i) {
        count += i != without && map->nodes[i].is_in_sync && !map->nodes[i].has_failed;
    }
    return count;
}

static size_t weakened_shards(const struct map *map) {
    size_t count = 0;
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        count += in_sync(map, shard, MAP_NOBODY) < COPIES;
    }
    return count;
}

/* Checks the step to the next topology. */
static void follow(struct run *run, struct map *next) {
    for (uint16_t i = 0; run->is_automatic && i < NODES; i++) {
        const uint16_t shard = run->map->nodes[i].shard;
        if (next->nodes[i].shard != shard) {
            run->moves++;
            world_that(run->world,
                       next->index > run->map->index + 1 || in_sync(run->map, shard, i) >= 2,
                       "a donor keeps its quorum");
            world_that(run->world, run->has_faults || weakened_shards(next) <= 1,
                       "one swap runs at a time");
        }
    }
    map_return(run->map);
    run->map = map_borrow(next);
}

/* Checks property 3. */
static void check_stop(struct run *run, const struct node *node) {
    const uint16_t me = map_find(node->map, node->id.bytes);
    const struct map_node *place = &node->map->nodes[me];
    if (member_stop_risk(node->member) == STOP_RISK_NONE) {
        run->approved_ms[me] = run->world->now_ms;
    }
    world_that(run->world,
               !place->is_in_sync || in_sync(node->map, place->shard, me) >= run->world->quorum ||
                   run->world->now_ms - run->approved_ms[me] > NOTICE_MS,
               "a needed node is not stoppable during a swap, or just before it");
}

static void pass(struct run *run, uint64_t duration_ms) {
    for (uint64_t ms = 0; run->world->broken == NULL && ms < duration_ms; ms += WORLD_TURN_MS) {
        world_turn(run->world);
        for (size_t i = 0; i < NODES; i++) {
            struct map *map = run->world->nodes[i].map;
            if (map != NULL && map->slots_owned == SLOTS &&
                (run->map == NULL || map->index > run->map->index)) {
                follow(run, map);
            }
            if (run->is_automatic && !run->has_faults) {
                check_stop(run, &run->world->nodes[i]);
            }
        }
    }
}

static bool is_complete(const struct map *map) {
    return map != NULL && weakened_shards(map) == 0;
}

static bool is_apart(const struct map *map) {
    bool is = is_complete(map);
    for (uint16_t i = 0; is && i < NODES; i++) {
        MAP_FOR_SHARD(map, map->nodes[i].shard, j) {
            is &= i == j || !placement_is_one_zone(&map->nodes[i].facts, &map->nodes[j].facts);
        }
    }
    return is;
}

static bool reaches(struct run *run, bool (*holds)(const struct map *), const char *what) {
    const uint64_t until_ms = run->world->now_ms + WAIT_MS_MAX;
    do {
        pass(run, 1000);
    } while (run->world->broken == NULL && !holds(run->map) &&
             world_that(run->world, run->world->now_ms < until_ms, what));
    return run->world->broken == NULL;
}

/* Has two replicas of different shards and zones change places. */
static void exchange(struct run *run) {
    const struct map *map = run->map;
    uint16_t pair[2];
    do {
        pair[0] = (uint16_t)world_below(run->world, NODES);
        pair[1] = (uint16_t)world_below(run->world, NODES);
    } while (map_is_primary(map, pair[0]) || map_is_primary(map, pair[1]) ||
             map->nodes[pair[0]].shard == map->nodes[pair[1]].shard ||
             placement_is_one_zone(&map->nodes[pair[0]].facts, &map->nodes[pair[1]].facts));
    struct map_change changes[2] = {{.kind = MAP_REPLICATE}, {.kind = MAP_REPLICATE}};
    for (size_t i = 0; i < 2; i++) {
        memcpy(changes[i].node, map->nodes[pair[i]].id, MAP_ID_BYTES);
        memcpy(changes[i].peer, map->nodes[map_primary_of(map, pair[1 - i])].id, MAP_ID_BYTES);
    }
    world_propose(&run->world->nodes[0], changes, 2, 1);
}

/* Stops up to two nodes of one shard for a while. */
static void disturb(struct run *run) {
    struct world *world = run->world;
    size_t stopped = 0;
    MAP_FOR_SHARD(run->map, world_below(world, NODES / COPIES), i) {
        if (stopped < 2 && world_below(world, 3) != 0) {
            struct node *node = world_find(world, run->map->nodes[i].id);
            world_stop(node, false);
            node->down_until = world->now_ms + 1 + world_below(world, 25000);
            stopped++;
        }
    }
    pass(run, 30000);
}

/* Checks property 5, with obstacles that appear while the links are up. */
static void obstruct(struct run *run, struct member_capacity of_replicas) {
    for (uint16_t i = 0; i < NODES; i++) {
        world_find(run->world, run->map->nodes[i].id)->capacity =
            map_is_primary(run->map, i) ? (struct member_capacity){.data_mib = 100} : of_replicas;
    }
    pass(run, QUIET_MS);
    world_that(run->world, run->moves == 0, "a swap begins only if it can end");
    for (size_t i = 0; i < NODES; i++) {
        run->world->nodes[i].capacity = (struct member_capacity){.data_mib = 0};
    }
}

/* Breaks or repairs the links between each replica and the primaries of the other shards. */
static void cut_foreign_links(struct run *run, bool is_cut) {
    const struct map_node *nodes = run->map->nodes;
    struct world *world = run->world;
    world->ends_silent_links = true;
    for (uint16_t i = 0; i < NODES; i++) {
        for (uint16_t j = 0; j < NODES; j++) {
            world->network.is_cut[world_find(world, nodes[i].id) - world->nodes]
                                 [world_find(world, nodes[j].id) - world->nodes] =
                is_cut && nodes[i].shard != nodes[j].shard &&
                map_is_primary(run->map, i) != map_is_primary(run->map, j);
        }
    }
}

static void play(struct run *run) {
    for (uint64_t i = 0;
         reaches(run, is_complete, "all replicas are in sync") && i <= run->world->seed % 3; i++) {
        exchange(run);
    }
    run->is_automatic = true;
    if (!run->has_faults && run->world->broken == NULL) {
        obstruct(run, run->world->seed % 4 == 1 ? (struct member_capacity){.free_disk_mib = 50}
                                                : (struct member_capacity){.lacks_shard = true});
    }
    if (run->world->seed % 4 == 2 && run->world->broken == NULL) {
        cut_foreign_links(run, true);
        obstruct(run, (struct member_capacity){.data_mib = 0});
        cut_foreign_links(run, false);
    }
    for (int i = 0; run->has_faults && run->world->broken == NULL && i < 2; i++) {
        pass(run, 56000 + world_below(run->world, 10000)); /* A swap is about to run. */
        disturb(run);
    }
    reaches(run, is_apart, "the copies are separated");
    const size_t moves = run->moves;
    pass(run, QUIET_MS);
    world_that(run->world, run->moves == moves, "a good layout stays");
}

static bool run_seed(uint64_t seed, void *totals) {
    struct world *world = world_new(seed, NODES);
    struct run run = {.world = world, .has_faults = seed % 2 == 0};
    char texts[NODES][32];
    char *list[NODES];
    world->quorum = seed % 5 == 0 ? 1 : 2;
    world->node_timeout_ms = 4000; /* Fewer heartbeats make the long waits cheap. */
    world->network.keeps_order = true;
    for (size_t i = 0; i < NODES; i++) {
        struct node *node = &world->nodes[i];
        snprintf(texts[i], sizeof(texts[i]), "tarn-%d:%u", (int)i, node->port);
        list[i] = texts[i];
        node->peers = (struct member_peers_plan){
            .addresses = list, .count = NODES, .copies = COPIES, .may_create = true};
        node->down_until = world->now_ms + 1;
    }
    play(&run);
    const bool has_passed = world->broken == NULL;
    if (!has_passed) {
        printf("FAILED: %s\n", world->broken);
        world_print(world);
    }
    *(size_t *)totals += run.moves;
    map_return(run.map);
    world_free(world);
    return has_passed;
}

static void print_totals(const void *totals) {
    printf("%zu replicas moved\n", *(const size_t *)totals);
}

int main(int count, char **arguments) {
    size_t totals = 0;
    return seeds_main(
        count, arguments,
        &(struct seeds_plan){
            .count = SEEDS_OF(4), .run = run_seed, .print = print_totals, .totals = &totals});
}
