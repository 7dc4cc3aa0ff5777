/* An ordinary cluster over three distant zones: two shards with a node in each zone, and a write
 * quorum of two. It checks the round trips that the manual states for each cluster-node-timeout.
 *
 *  1. With jitter and occasional stalls, no primary loses its lease or its role.
 *  2. When a zone is lost, all shards take writes again, and no second failover follows.
 *
 * Jitter adds up to a tenth of the round trip each way. A stall stops one direction between two
 * zones for a TCP retransmission timeout.
 *
 * zones_simulation [--seed N] [--seeds COUNT]
 * ZONES_SIMULATION_LIMIT="TIMEOUT ROUND_TRIP STALLS" tries another limit; STALLS is 0 or 1.
 */
#include "tests/simulation/cluster_distance.h"
#include "tests/simulation/seeds.h"

#include <stdio.h>
#include <stdlib.h>

#define SEEDS_DEFAULT 1
#define SHARDS 2
#define ZONES 3
#define RETRANSMISSION_MS 200 /* Linux adds this to the round trip */
#define STALLS 20
#define STALL_PERIOD_MS 3000
#define FAILOVER_TIMEOUTS_MAX 5

struct limit {
    uint64_t node_timeout_ms;
    uint64_t round_trip_ms;
    bool has_stalls;
    uint64_t failover_ms; /* the longest so far */
};

struct limits {
    struct limit *rows;
    size_t count;
};

static void run_for(struct world *world, uint64_t duration_ms) {
    for (uint64_t ms = 0; ms < duration_ms && world->broken == NULL; ms += WORLD_TURN_MS) {
        world_turn(world);
    }
}

/* Runs for a while, in which the primaries must keep their roles and leases. */
static void expect_steady(struct world *world, uint64_t duration_ms, const char *what) {
    const uint64_t failovers = world->failovers;
    for (uint64_t ms = 0; ms < duration_ms && world->broken == NULL; ms += WORLD_TURN_MS) {
        world_turn(world);
        world_that(world,
                   world->failovers == failovers && distance_count_writing(world, 0) == SHARDS,
                   what);
    }
}

static void stall(struct world *world) {
    const uint64_t from = world_below(world, ZONES);
    const uint64_t to = (from + 1 + world_below(world, ZONES - 1)) % ZONES;
    world->network.stalled_until_ms[from][to] =
        world->now_ms + RETRANSMISSION_MS + world->network.round_trip_ms;
}

/* Stops the zone of a primary. Returns the time until all shards take writes again. */
static uint64_t lose_zone(struct world *world) {
    const uint64_t began_ms = world->now_ms;
    const uint64_t failovers = world->failovers;
    for (size_t i = world_below(world, SHARDS); i < world->count; i += ZONES) {
        world_stop(&world->nodes[i], true);
    }
    while (world->broken == NULL &&
           distance_count_writing(world, world->now_ms - world->node_timeout_ms / 10) < SHARDS) {
        world_turn(world);
        world_that(world, world->now_ms - began_ms < FAILOVER_TIMEOUTS_MAX * world->node_timeout_ms,
                   "the cluster survives the loss of a zone");
    }
    world_that(world, world->failovers == failovers + 1, "one failover replaces a lost primary");
    return world->now_ms - began_ms;
}

static bool run_limit(uint64_t seed, struct limit *limit) {
    struct world *world = world_new(seed, (size_t)SHARDS * ZONES);
    world->quorum = 2;
    world->migrates_replicas = true;
    world->node_timeout_ms = limit->node_timeout_ms;
    world->network.round_trip_ms = limit->round_trip_ms;
    world->network.jitter_ms = limit->round_trip_ms / 10;
    for (size_t i = 0; i < world->count; i++) {
        world->network.zones[i] = (uint8_t)(i % ZONES);
    }
    distance_create_cluster(world, SHARDS);
    run_for(world, 3 * limit->node_timeout_ms);
    for (int i = 0; i < STALLS; i++) {
        if (limit->has_stalls) {
            stall(world);
        }
        expect_steady(world, STALL_PERIOD_MS + world_below(world, RETRANSMISSION_MS),
                      "latency costs no primary its lease");
    }
    const uint64_t failover_ms = lose_zone(world);
    limit->failover_ms = failover_ms > limit->failover_ms ? failover_ms : limit->failover_ms;
    expect_steady(world, 3 * limit->node_timeout_ms, "the cluster is steady after a failover");
    const bool has_passed = world->broken == NULL;
    if (!has_passed) {
        printf("seed %llu, timeout %llu ms, round trip %llu ms: %s\n", (unsigned long long)seed,
               (unsigned long long)limit->node_timeout_ms, (unsigned long long)limit->round_trip_ms,
               world->broken);
        world_print(world);
    }
    world_free(world);
    return has_passed;
}

static bool run_seed(uint64_t seed, void *context) {
    const struct limits *limits = context;
    bool has_passed = true;
    for (size_t i = 0; i < limits->count; i++) {
        has_passed &= run_limit(seed, &limits->rows[i]);
    }
    return has_passed;
}

static void print_limits(const void *context) {
    const struct limits *limits = context;
    for (const struct limit *row = limits->rows; row < limits->rows + limits->count; row++) {
        printf("timeout %llu ms, round trip %llu ms%s: longest failover %llu ms\n",
               (unsigned long long)row->node_timeout_ms, (unsigned long long)row->round_trip_ms,
               row->has_stalls ? " with stalls" : "", (unsigned long long)row->failover_ms);
    }
}

int main(int count, char **arguments) {
    struct limit rows[] = {
        {.node_timeout_ms = 1000, .round_trip_ms = 50, .has_stalls = true},
        {.node_timeout_ms = 3000, .round_trip_ms = 250, .has_stalls = true},
        {.node_timeout_ms = 5000, .round_trip_ms = 500, .has_stalls = true},
    };
    struct limits limits = {.rows = rows, .count = sizeof(rows) / sizeof(rows[0])};
    char *other = getenv("ZONES_SIMULATION_LIMIT");
    if (other != NULL) {
        rows[0].node_timeout_ms = strtoull(other, &other, 10);
        rows[0].round_trip_ms = strtoull(other, &other, 10);
        rows[0].has_stalls = strtoull(other, &other, 10) != 0;
        limits.count = 1;
    }
    return seeds_main(
        count, arguments,
        &(struct seeds_plan){
            .count = SEEDS_DEFAULT, .run = run_seed, .print = print_limits, .totals = &limits});
}
