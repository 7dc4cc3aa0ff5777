/* Clusters of each size from 3 to 20 nodes on one machine, which can handle only so many messages
 * per second. Messages beyond that wait, so a storm of messages makes every node late.
 *
 *  1. Under every fault, the bus carries a bounded number of messages per node and second.
 *  2. An outage ends when its cause ends: all shards soon take writes again, and the traffic
 *     returns to its usual rate.
 *
 * Each seed gives every size one fault, and consecutive seeds give it the next one.
 *
 * traffic_simulation [--seed N] [--seeds COUNT]
 */
#include "tests/simulation/cluster_distance.h"
#include "tests/simulation/cluster_lasting.h"
#include "tests/simulation/seeds.h"

#include <stdio.h>

#define SEEDS_DEFAULT 1
#define NODES_MIN 3
#define NODES_MAX 20
#define COPIES 3
#define SECOND_MS 1000
/* The machine can handle this multiple of the healthy cluster's messages. */
#define CAPACITY_MIN 4
#define CAPACITY_MAX 24
/* A node of a healthy cluster sends about 120. The most are sent when a backlog clears. */
#define NODE_MESSAGES_PER_SECOND_MAX 1200
#define FAULT_PERIOD_MS 1200
#define FAULT_PERIODS 3
#define RECOVERY_MS_MAX 15000

enum fault {
    FAULT_PAUSES,    /* a third of the nodes do not run, others in each period */
    FAULT_CRASHES,   /* likewise, but they restart */
    FAULT_DELAYS,    /* each message takes up to a node timeout */
    FAULT_LOSSES,    /* half of the messages are lost */
    FAULT_PARTITION, /* two halves */
    FAULT_LINKS,     /* the broken links of cluster_lasting.h, more in each period */
    FAULT_SLOWNESS,  /* the machine handles fewer messages than a healthy cluster sends */
    FAULTS,
};

struct totals {
    uint64_t peak_per_node[FAULTS];
    uint64_t recovery_ms; /* the longest, rounded up to the second that showed it */
};

struct run {
    struct world *world;
    size_t shards;
    uint64_t usual;    /* messages per second before the fault */
    uint64_t capacity; /* of the machine, per second */
    uint64_t peak;     /* in any second */
    uint64_t rate;     /* in the last complete second */
    uint64_t counted;  /* network.sent at the end of that second */
};

/* Runs the cluster, and checks the traffic of each second. */
static void run_for(struct run *run, uint64_t duration_ms) {
    struct world *world = run->world;
    for (uint64_t ms = 0; ms < duration_ms && world->broken == NULL; ms += WORLD_TURN_MS) {
        world_turn(world);
        if (world->now_ms % SECOND_MS == 0) {
            run->rate = world->network.sent - run->counted;
            run->counted = world->network.sent;
            run->peak = run->rate > run->peak ? run->rate : run->peak;
            world_that(world, run->rate <= NODE_MESSAGES_PER_SECOND_MAX * world->count,
                       "trouble does not multiply messages");
        }
    }
}

static void stop_some(struct world *world, enum fault fault) {
    const size_t first = world_below(world, world->count);
    for (size_t i = 0; i < world->count / 3; i++) {
        struct node *node = &world->nodes[(first + i) % world->count];
        if (fault == FAULT_PAUSES) {
            node->paused_until = world->now_ms + FAULT_PERIOD_MS;
        } else {
            world_stop(node, false);
            node->down_until = world->now_ms + FAULT_PERIOD_MS;
        }
    }
}

static void cut_in_halves(struct world *world) {
    for (size_t i = 0; i < world->count; i++) {
        for (size_t j = 0; j < world->count; j++) {
            world->network.is_cut[i][j] = (i < world->count / 2) != (j < world->count / 2);
        }
    }
}

/* Causes the fault for one period. */
static void disturb(const struct run *run, enum fault fault) {
    struct world *world = run->world;
    switch (fault) {
    case FAULT_PAUSES:
    case FAULT_CRASHES:
        stop_some(world, fault);
        break;
    case FAULT_DELAYS:
        world->network.slow = 1000;
        world->network.slow_ms = 1 + world_below(world, MEMBER_NODE_TIMEOUT_MS);
        break;
    case FAULT_LOSSES:
        world->network.loss = 500;
        break;
    case FAULT_PARTITION:
        cut_in_halves(world);
        break;
    case FAULT_LINKS:
        lasting_break_links(world);
        break;
    default:
        world->messages_per_turn = 1 + run->usual / 2 * WORLD_TURN_MS / SECOND_MS;
    }
}

static void heal(const struct run *run) {
    struct world *world = run->world;
    network_heal(&world->network);
    memset(world->is_data_cut, 0, sizeof(world->is_data_cut));
    world->messages_per_turn = run->capacity * WORLD_TURN_MS / SECOND_MS;
    world_greet(world);
}

static bool has_recovered(const struct run *run) {
    return distance_count_writing(run->world, run->world->now_ms - SECOND_MS / 10) == run->shards &&
           run->rate <= run->usual * 3 / 2;
}

/* Runs until the end of the current second, and then for a whole one. */
static void measure_rate(struct run *run) {
    run_for(run, 2 * SECOND_MS - run->world->now_ms % SECOND_MS);
}

/* Returns how long the cluster takes to recover. */
static uint64_t await_recovery(struct run *run) {
    struct world *world = run->world;
    const uint64_t healed_ms = world->now_ms;
    measure_rate(run);
    while (world->broken == NULL && !has_recovered(run)) {
        run_for(run, SECOND_MS);
        world_that(world, world->now_ms - healed_ms <= RECOVERY_MS_MAX,
                   "an outage ends when its cause ends");
    }
    return world->now_ms - healed_ms;
}

static bool run_cluster(uint64_t seed, size_t nodes, struct totals *totals) {
    const enum fault fault = (enum fault)((seed + nodes) % FAULTS);
    struct world *world = world_new_varied(seed * NODES_MAX + nodes, nodes);
    struct run run = {.world = world, .shards = nodes / COPIES};
    world->quorum = 2;
    world->ends_silent_links = true;
    distance_create_cluster(world, run.shards);
    run.counted = world->network.sent;
    measure_rate(&run);
    run.usual = run.rate;
    run.capacity = run.usual * (world_below(world, 2) == 0 ? CAPACITY_MIN : CAPACITY_MAX);
    heal(&run);
    for (int i = 0; i < FAULT_PERIODS; i++) {
        disturb(&run, fault);
        run_for(&run, FAULT_PERIOD_MS);
    }
    heal(&run);
    const uint64_t recovery_ms = await_recovery(&run);
    totals->recovery_ms = recovery_ms > totals->recovery_ms ? recovery_ms : totals->recovery_ms;
    uint64_t *peak = &totals->peak_per_node[fault];
    *peak = run.peak / nodes > *peak ? run.peak / nodes : *peak;
    const bool has_passed = world->broken == NULL;
    if (!has_passed) {
        printf("FAILED with %zu nodes and fault %d: %s; %llu messages per second, usually %llu\n",
               nodes, fault, world->broken, (unsigned long long)run.rate,
               (unsigned long long)run.usual);
    }
    world_free(world);
    return has_passed;
}

static bool run_seed(uint64_t seed, void *totals) {
    bool has_passed = true;
    for (size_t nodes = NODES_MIN; nodes <= NODES_MAX; nodes += SEEDS_PART) {
        has_passed &= run_cluster(seed, nodes, totals);
    }
    return has_passed;
}

static void print_totals(const void *context) {
    const struct totals *totals = context;
    printf("most messages per node and second, by fault:");
    for (size_t i = 0; i < FAULTS; i++) {
        printf(" %llu", (unsigned long long)totals->peak_per_node[i]);
    }
    printf("; longest recovery: %llu ms\n", (unsigned long long)totals->recovery_ms);
}

int main(int count, char **arguments) {
    struct totals totals = {.recovery_ms = 0};
    return seeds_main(
        count, arguments,
        &(struct seeds_plan){
            .count = SEEDS_DEFAULT, .run = run_seed, .print = print_totals, .totals = &totals});
}
