/* Two shards of three nodes and a spare, whose memory and disks are unequal, fill up and are freed
 * again. An operator restarts nodes as soon as that is approved, and changes the balancer's
 * weights. Primaries crash.
 *
 *  1. No approved restart and no plan of the balancer evicts keys, unless it was announced. The
 *     balancer never evicts keys under a volatile policy, and never fills a disk.
 *  2. After a crash, keys are evicted only if all replicas are too small. A shard always gets a new
 *     primary. A small replica that is promoted passes the role on once, unless no larger one
 *     can take it.
 *  3. Following the printed advice ends each finding: a warning of /health/stoppable, and a plan
 *     that is on hold.
 *
 * The members run the production code. The sizes of the slots and their eviction are a model.
 *
 * capacity_simulation [--seed N] [--seeds COUNT]
 */
#include "base/memory.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/safety/member_stop.h"
#include "tests/simulation/cluster_balancing.h"
#include "tests/simulation/seeds.h"

#include <inttypes.h>
#include <stdio.h>

#define NODES 7
#define COPIES 3
#define ROUNDS 10
#define WAIT_MS_MAX 300000
#define STEP_MS 50
#define SHUTDOWN_MS 10000
#define ALL_BYTES ((uint64_t)SLOTS * BALANCING_SLOT_BYTES)
#define LARGE_BYTES (2 * ALL_BYTES)

struct totals {
    size_t objections;
    size_t announced;
    size_t plans_held;
    size_t crashes;
};

struct run {
    struct world *world;
    struct balancing *balancing;
    struct totals *totals;
    bool may_evict;
};

#define AWAIT(run, condition, what)                                                                \
    for (uint64_t until_ms = (run)->world->now_ms + WAIT_MS_MAX;                                   \
         (run)->world->broken == NULL && !(condition) &&                                           \
         world_that((run)->world, (run)->world->now_ms < until_ms, (what));)                       \
    pass((run), STEP_MS)

static bool is_member(const struct node *node) {
    return node->member != NULL && node->map != NULL &&
           map_find(node->map, node->id.bytes) != MAP_NOBODY;
}

static const struct map_node *place_of(const struct node *node) {
    return &node->map->nodes[map_find(node->map, node->id.bytes)];
}

static bool has_slots(const struct node *node) {
    return is_member(node) && node->map->shards[place_of(node)->shard].slots > 0;
}

/* Shrinks the slots of a primary until they fit. */
static void evict(struct run *run, const struct node *node) {
    const uint64_t used = node->memory.usage.used_bytes;
    const uint16_t shard = place_of(node)->shard;
    world_that(run->world, run->may_evict, "no approved step evicts unannounced");
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        if (node->map->slots[slot].owner == shard) {
            uint64_t *bytes = &run->balancing->bytes[slot];
            *bytes = *bytes * node->memory.options.limit_bytes / (used + 1);
        }
    }
}

/* Lets time pass. Each node holds the data of its shard, and a primary evicts what does not fit. */
static void pass(struct run *run, uint64_t duration_ms) {
    for (uint64_t ms = 0; ms < duration_ms && run->world->broken == NULL; ms += STEP_MS) {
        balancing_pass(run->balancing, STEP_MS);
        for (struct node *node = run->world->nodes; node < run->world->nodes + NODES; node++) {
            struct capacity *memory = &node->memory;
            if (is_member(node)) {
                memory->usage.used_bytes = 1 + balancing_sum(node, run->balancing->bytes);
            }
            if (world_may_serve(node) && !node->server.role.reached.spares_keys &&
                memory->usage.used_bytes > memory->options.limit_bytes) {
                evict(run, node);
            }
        }
    }
}

/* Whether all nodes run, and two shards have at least three copies that follow their primary. */
static bool is_healthy(const struct run *run) {
    size_t primaries = 0;
    size_t copies = 0;
    for (const struct node *node = run->world->nodes; node < run->world->nodes + NODES; node++) {
        if (!is_member(node) || place_of(node)->has_failed || node->map->slots_owned < SLOTS ||
            (has_slots(node) && !place_of(node)->is_in_sync)) {
            return false;
        }
        primaries += has_slots(node) && world_may_serve(node);
        copies += has_slots(node);
    }
    return primaries == 2 && copies >= (size_t)2 * COPIES;
}

static void settle(struct run *run) {
    pass(run, 2000);
    AWAIT(run, is_healthy(run), "the cluster is healthy");
    pass(run, 2000);
}

static void resize(struct node *node, uint64_t limit_bytes) {
    node->memory.options.limit_bytes = limit_bytes;
    if (node->member != NULL) {
        world_settings(node);
    }
}

/* Gives all nodes enough memory and disk space, and writes the evicted data again. */
static void free_everything(struct run *run) {
    for (struct node *node = run->world->nodes; node < run->world->nodes + NODES; node++) {
        resize(node, LARGE_BYTES + world_below(run->world, LARGE_BYTES));
        node->memory.usage.free_disk_bytes = LARGE_BYTES;
    }
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        run->balancing->bytes[slot] = BALANCING_SLOT_BYTES;
    }
    run->may_evict = false;
}

static struct node *any_primary(struct run *run) {
    for (;;) {
        struct node *node = &run->world->nodes[world_below(run->world, NODES)];
        if (has_slots(node) && world_may_serve(node)) {
            return node;
        }
    }
}

static bool is_replica_of(const struct node *node, const struct node *primary) {
    return node != primary && is_member(node) && world_shard(node) == world_shard(primary);
}

/* Makes one of the primary's replicas too small, or all of them. Returns another one, or NULL. */
static struct node *shrink_replicas(struct run *run, const struct node *primary) {
    const bool shrinks_all = world_below(run->world, 4) == 0;
    const uint64_t first = world_below(run->world, NODES);
    struct node *large = NULL;
    bool has_small = false;
    for (size_t i = 0; i < NODES; i++) {
        struct node *node = &run->world->nodes[(first + i) % NODES];
        if (is_replica_of(node, primary) && has_small && !shrinks_all) {
            large = node;
        } else if (is_replica_of(node, primary)) {
            resize(node, node->memory.usage.used_bytes * (50 + world_below(run->world, 48)) / 100);
            has_small = true;
        }
    }
    pass(run, 2000);
    return large;
}

static void shut_down(struct run *run, struct node *node, uint64_t down_ms) {
    run->world->answers[1].is_there = false;
    member_leave(node->member, 1, SHUTDOWN_MS, world_clock(node));
    AWAIT(run, run->world->answers[1].is_there, "a shutdown ends");
    world_stop(node, false);
    node->down_until = run->world->now_ms + down_ms;
}

/* Whether /health/stoppable approves. Counts the objections for lack of memory. */
static bool is_approved(struct run *run, const struct node *node) {
    const enum stop_risk risk = member_stop_risk(node->member);
    run->totals->objections += risk == STOP_RISK_MEMORY;
    return risk == STOP_RISK_NONE;
}

/* A rolling restart beside a small replica. A long reboot lets the spare stand in. */
static void restart_in_turn(struct run *run) {
    struct node *primary = any_primary(run);
    struct node *large = shrink_replicas(run, primary);
    if (large != NULL && world_below(run->world, 3) != 0) {
        AWAIT(run, is_approved(run, large), "a replica can be stopped");
        shut_down(run, large, world_below(run->world, 8) == 0 ? 80000 : 5000);
        pass(run, 500);
    }
    AWAIT(run, is_approved(run, primary), "waiting ends an objection");
    const bool is_announced = member_stop_shortage_bytes(primary->member) > 0;
    world_that(run->world, !is_announced || large == NULL, "a large replica is awaited");
    run->totals->announced += is_announced;
    if (is_announced && world_below(run->world, 2) == 0) {
        free_everything(run);
        AWAIT(run, member_stop_shortage_bytes(primary->member) == 0,
              "raising maxmemory ends the warning");
    } else {
        run->may_evict = is_announced;
    }
    shut_down(run, primary, 3000);
}

static void crash_primary(struct run *run) {
    struct node *primary = any_primary(run);
    const bool is_idle = world_below(run->world, 3) == 0;
    struct node *large = shrink_replicas(run, primary);
    run->may_evict = large == NULL;
    if (is_idle) {
        primary->state_of_disk = MEMBER_DISK_FULL; /* The replicas catch up meanwhile. */
        pass(run, 1000);
        primary->state_of_disk = MEMBER_DISK_WRITES;
    } else if (large != NULL) {
        large->server.lags_until = run->world->now_ms + 400 + world_below(run->world, 3000);
        pass(run, 300);
    }
    world_stop(primary, false);
    primary->down_until = run->world->now_ms + 8000;
    run->totals->crashes++;
}

static bool is_too_small(const struct node *node) {
    return node->memory.usage.used_bytes > node->memory.options.limit_bytes;
}

/* Runs CLUSTER FAILOVER on the replica. */
static void promote(struct run *run, struct node *node) {
    run->world->answers[1].is_there = false;
    member_fail_over(node->member, 1, MEMBER_HAND_OVER, world_clock(node));
    AWAIT(run, run->world->answers[1].is_there, "a planned failover ends");
    world_that(run->world, run->world->answers[1].error[0] == '\0', "a replica is promoted");
}

/* Makes all replicas of the primary too small, and returns one of them. */
static struct node *shrink_all_replicas(struct run *run, const struct node *primary) {
    struct node *small = nullptr;
    for (struct node *node = run->world->nodes; node < run->world->nodes + NODES; node++) {
        if (is_replica_of(node, primary)) {
            resize(node, node->memory.usage.used_bytes / 2);
            small = node;
        }
    }
    pass(run, 2000);
    return small;
}

/* Only the primary is large enough, and an operator promotes a replica twice. */
static struct node *promote_small_replica(struct run *run, const struct node *large) {
    struct node *small = shrink_all_replicas(run, large);
    for (int i = 0; i < 2 && run->world->broken == nullptr; i++) {
        promote(run, small);
        settle(run);
        world_that(run->world, world_may_serve(large), "the role returns to the large node");
    }
    return small;
}

/* The large node gives its role up again by itself, as it would with a closed port. */
static void return_role(struct run *run) {
    struct node *large = any_primary(run);
    struct node *small = promote_small_replica(run, large);
    if (run->world->broken == nullptr) {
        run->may_evict = true;
        member_hand_begin(large->member, &small->id);
        settle(run);
        world_that(run->world, world_may_serve(small) && !is_too_small(small),
                   "the role does not go back and forth");
    }
}

/* The large node crashes while the role is being passed back to it. */
static void lose_large_node(struct run *run) {
    struct node *large = any_primary(run);
    struct node *small = shrink_all_replicas(run, large);
    promote(run, small);
    world_stop(large, false);
    large->down_until = UINT64_MAX;
    run->may_evict = true;
    AWAIT(run, !is_too_small(small), "a small primary evicts when no larger node returns");
    large->down_until = run->world->now_ms + 1;
}

/* All nodes of a shard have the same limit, and are just above it. */
static void promote_in_full_cache(struct run *run) {
    const struct node *primary = any_primary(run);
    const uint64_t limit_bytes = primary->memory.usage.used_bytes / 100 * 99;
    struct node *replica = nullptr;
    for (struct node *node = run->world->nodes; node < run->world->nodes + NODES; node++) {
        replica = is_replica_of(node, primary) ? node : replica;
        if (node == primary || node == replica) {
            resize(node, limit_bytes);
        }
    }
    run->may_evict = true;
    promote(run, replica);
    pass(run, 500);
    world_that(run->world, world_may_serve(replica) && !replica->server.role.reached.spares_keys,
               "a full cache goes on evicting");
}

static bool says(const struct run *run, const char *text) {
    return strstr(balancing_report(&run->world->nodes[0]).sentence, text) != NULL;
}

/* The report of an even cluster names the spare. */
static bool is_balanced(const struct run *run) {
    return says(run, "are balanced") || says(run, "spare nodes");
}

/* Gives a shard a weight for which its memory, or the disk of a replica, is too small. */
static void overweight(struct run *run) {
    struct world *world = run->world;
    struct node *target = any_primary(run);
    const bool lacks_disk = world_below(world, 3) == 0;
    const bool is_cache = target->memory.options.policy == CAPACITY_EVICTS_ANY;
    for (struct node *node = world->nodes; node < world->nodes + NODES; node++) {
        if (lacks_disk && is_replica_of(node, target)) {
            node->memory.usage.free_disk_bytes = ALL_BYTES / 20;
        } else if (!lacks_disk && node == target) {
            resize(node, node->memory.usage.used_bytes + ALL_BYTES / 20);
        }
    }
    pass(run, 2000);
    const uint64_t moves = run->balancing->moves;
    target->weight = 400;
    balancing_configure(run->balancing, BALANCE_AUTO);
    if (is_cache && !lacks_disk) {
        AWAIT(run, says(run, "will evict keys"), "the balancer announces an eviction");
        run->may_evict = true;
        AWAIT(run, run->balancing->moves > moves, "the plan of a cache goes on");
    } else {
        AWAIT(run, says(run, lacks_disk ? "lacks disk space" : "Raise its maxmemory"),
              "the balancer says why it waits");
        pass(run, 5000);
        world_that(world, run->balancing->moves == moves, "a harmful plan does not begin");
        run->totals->plans_held++;
    }
    if (world_below(world, 2) == 0) {
        free_everything(run);
        AWAIT(run, is_balanced(run), "more capacity ends the wait");
    }
    target->weight = 100;
    balancing_configure(run->balancing, BALANCE_AUTO);
    pass(run, 1000);
    AWAIT(run, is_balanced(run), "a lower weight ends the wait");
    balancing_configure(run->balancing, BALANCE_OFF);
}

static void play(struct run *run) {
    static void (*const rounds[])(struct run *) = {
        restart_in_turn, restart_in_turn, crash_primary,   crash_primary,
        overweight,      return_role,     lose_large_node, promote_in_full_cache};
    free_everything(run);
    settle(run);
    for (int i = 0; i < ROUNDS && run->world->broken == NULL; i++) {
        rounds[world_below(run->world, sizeof(rounds) / sizeof(rounds[0]))](run);
        settle(run);
        if (run->world->broken == NULL) {
            free_everything(run);
            settle(run);
        }
    }
}

static bool run_seed(uint64_t seed, void *totals) {
    struct world *world = world_new(seed, NODES);
    struct run run = {.world = world, .balancing = balancing_new(world), .totals = totals};
    char texts[NODES][32];
    char *list[NODES];
    world->quorum = (uint16_t)(1 + seed % 2);
    world->node_timeout_ms = 4000;
    world->network.keeps_order = true;
    for (size_t i = 0; i < NODES; i++) {
        struct node *node = &world->nodes[i];
        snprintf(texts[i], sizeof(texts[i]), "tarn-%d:%u", (int)i, node->port);
        list[i] = texts[i];
        node->memory.options.policy = (enum capacity_policy)(seed % 3);
        node->peers = (struct member_peers_plan){
            .addresses = list, .count = NODES, .copies = COPIES, .may_create = true};
        node->down_until = world->now_ms + 1;
    }
    play(&run);
    const bool has_passed = world->broken == NULL;
    if (!has_passed) {
        printf("FAILED: %s\n", world->broken);
        world_print(world);
        for (const struct node *node = world->nodes; node < world->nodes + NODES; node++) {
            printf("  node %zu uses %" PRIu64 " of %" PRIu64 " bytes\n", node->number,
                   node->memory.usage.used_bytes, node->memory.options.limit_bytes);
        }
    }
    memory_free(run.balancing);
    world_free(world);
    return has_passed;
}

static void print_totals(const void *context) {
    const struct totals *totals = context;
    printf("%zu objections, %zu announced evictions, %zu plans on hold, %zu crashes\n",
           totals->objections, totals->announced, totals->plans_held, totals->crashes);
}

int main(int count, char **arguments) {
    struct totals totals = {0};
    return seeds_main(
        count, arguments,
        &(struct seeds_plan){
            .count = SEEDS_OF(6), .run = run_seed, .print = print_totals, .totals = &totals});
}
