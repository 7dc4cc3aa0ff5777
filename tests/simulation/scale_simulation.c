/* A cluster of many nodes (scale_world.h) is quiet, changes its map, grows, loses and regains
 * nodes, and fills its new shard with slots. It prints what that costs.
 *
 *     scale_simulation [--nodes N] [--seed N] [--seeds COUNT]
 *
 * Checked
 *   - after each step all nodes have the same map, and each shard has one node that serves
 *   - no node that runs is taken for failed, and no other primary is replaced than those that died
 *   - the balancer gives the new shard its share, and moves no more slots than that
 *   - without its pings, an ordinary node has as many messages in a large cluster as in a small one
 *   - the leader's messages and bytes grow no faster than the number of nodes
 */
#include "base/numbers.h"
#include "core/cluster/member/decisions/balance/member_balance.h"
#include "tests/simulation/scale_world.h"
#include "tests/simulation/seeds.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <sysexits.h>

/* From 20 nodes on a member collects routine news before it settles. */
#define NODES (SEEDS_PART == 1 ? 40 : 24)
#define NODES_MIN 10
#define NEWCOMERS 2
#define STEP_MS_MAX 20000
#define QUIET_MS 1000
#define LOST_PART 100 /* so many shards lose their primaries at once: one of 100, and one more */

/* In a quiet second. */
#define NODE_MESSAGES_MAX 150
#define LEADER_MESSAGES_PER_NODE_MAX 80
#define LEADER_BYTES_PER_NODE_MAX 15000

struct run {
    struct scale_world *world;
    uint16_t members; /* in the map by now */
};

struct figures {
    uint16_t nodes;
    struct scale_traffic node; /* in a quiet second */
    struct scale_traffic leader;
    uint64_t change_ms; /* until all nodes know of it */
    uint64_t join_ms;
    uint64_t failover_ms;
    uint64_t leader_failover_ms;
    uint64_t moves; /* that fill the new shard */
    uint64_t moved_slots;
    uint64_t balance_ms;
};

/* ---- waiting ---- */

/* The map has what the running nodes should lead to: a primary that serves for each shard, failed
 * nodes as such, and the other ones in sync. */
static bool is_settled(const struct scale_world *world, const struct map *map) {
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_node *place = &map->nodes[i];
        const struct scale_node *node = scale_node_of(world, place->id);
        bool runs = node->member != NULL;
        if (place->has_failed == runs || place->is_in_sync != runs ||
            scale_serves(node) != map_is_primary(map, i)) {
            return false;
        }
    }
    return true;
}

/* The map that all running members have; NULL: they differ. */
static const struct map *common_map(const struct run *run) {
    const struct map *common = NULL;
    for (uint16_t i = 0; i < run->members; i++) {
        const struct scale_node *node = &run->world->nodes[i];
        if (node->member == NULL) {
            continue;
        }
        if (node->map == NULL || node->map->nodes_count != run->members ||
            (common != NULL && common->index != node->map->index)) {
            return NULL;
        }
        common = node->map;
    }
    return common;
}

static void check_maps(const struct run *run, const struct map *common) {
    struct buffer wanted = BUFFER_EMPTY;
    struct buffer found = BUFFER_EMPTY;
    map_write(common, &wanted);
    for (uint16_t i = 0; i < run->members; i++) {
        const struct map *map = run->world->nodes[i].map;
        buffer_clear(&found);
        map_write(map == NULL ? common : map, &found);
        scale_that(run->world, span_equal(buffer_span(&wanted), buffer_span(&found)),
                   "maps of one index are the same");
    }
    buffer_free(&wanted);
    buffer_free(&found);
}

/* Runs until all wishes are answered, and all nodes have one settled map. Answers how long that
 * took. */
static uint64_t settle(struct run *run) {
    struct scale_world *world = run->world;
    uint64_t began_ms = world->now_ms;
    const struct map *map = NULL;
    while (world->broken == NULL && (map == NULL || !is_settled(world, map))) {
        scale_turn(world);
        scale_that(world, world->now_ms - began_ms < STEP_MS_MAX, "the cluster settles");
        map = world->wishes == 0 ? common_map(run) : NULL;
    }
    if (world->broken == NULL) {
        check_maps(run, map);
    }
    return world->now_ms - began_ms;
}

static void pass_ms(struct scale_world *world, uint64_t ms) {
    for (uint64_t i = 0; i < ms; i++) {
        scale_turn(world);
    }
}

/* ---- steps ---- */

/* The primary of one of the last shards: none of these nodes votes at the begin. */
static struct scale_node *late_primary(const struct run *run, int from_end) {
    return &run->world->nodes[run->world->count - NEWCOMERS - (from_end + 1) * SCALE_SHARD_NODES];
}

static void begin(struct run *run, struct figures *figures) {
    (void)figures;
    pass_ms(run->world, MEMBER_NODE_TIMEOUT_MS);
    settle(run);
    scale_that(run->world, scale_leader(run->world)->number < run->members, "somebody leads");
}

static void be_quiet(struct run *run, struct figures *figures) {
    struct scale_world *world = run->world;
    struct scale_node *leader = scale_leader(world);
    uint64_t index = leader->map->index;
    for (uint16_t i = 0; i < run->members; i++) {
        world->nodes[i].traffic = (struct scale_traffic){.messages = 0};
    }
    leader->is_timed = true;
    pass_ms(world, QUIET_MS);
    leader->is_timed = false;
    figures->leader = leader->traffic;
    struct scale_traffic *mean = &figures->node;
    *mean = (struct scale_traffic){.messages = 0};
    for (uint16_t i = 0; i < run->members; i++) {
        const struct scale_traffic *traffic = &world->nodes[i].traffic;
        if (i != leader->number) {
            scale_that(world, traffic->messages - traffic->pings <= NODE_MESSAGES_MAX,
                       "a node speaks only with its shard and the leader");
            mean->messages += traffic->messages;
            mean->bytes += traffic->bytes;
            mean->pings += traffic->pings;
        }
    }
    mean->messages /= run->members - 1u;
    mean->bytes /= run->members - 1u;
    mean->pings /= run->members - 1u;
    scale_that(world,
               leader->traffic.messages <= LEADER_MESSAGES_PER_NODE_MAX * (uint64_t)run->members &&
                   leader->traffic.bytes <= LEADER_BYTES_PER_NODE_MAX * (uint64_t)run->members,
               "the leader's traffic grows as the number of nodes");
    scale_that(world, leader->map->index == index, "the map of a quiet cluster stays");
}

static void change_map(struct run *run, struct figures *figures) {
    struct scale_node *node = late_primary(run, 0);
    struct map_change change = {.kind = MAP_EPOCH_BUMP};
    memcpy(change.node, node->id.bytes, MAP_ID_BYTES);
    scale_propose(node, &change);
    figures->change_ms = settle(run);
}

/* Two nodes join, and become a shard without slots. */
static void grow(struct run *run, struct figures *figures) {
    struct scale_node *first = &run->world->nodes[run->members];
    for (int i = 0; i < NEWCOMERS; i++) {
        scale_meet(&first[i], late_primary(run, i));
        run->members++;
        figures->join_ms = settle(run);
    }
    struct map_change change = {.kind = MAP_REPLICATE};
    memcpy(change.node, first[1].id.bytes, MAP_ID_BYTES);
    memcpy(change.peer, first[0].id.bytes, MAP_ID_BYTES);
    scale_propose(&first[1], &change);
    settle(run);
}

/* Stops the nodes, and starts them again when the others have replaced them. Answers how long the
 * replacement took. */
static uint64_t lose(struct run *run, struct scale_node *const *nodes, int count) {
    struct scale_world *world = run->world;
    const struct scale_node *witness = &world->nodes[run->members - 1];
    uint64_t epoch = witness->map->current_epoch;
    for (int i = 0; i < count; i++) {
        epoch += scale_serves(nodes[i]);
        scale_stop(nodes[i]);
    }
    uint64_t took_ms = settle(run);
    for (int i = 0; i < count; i++) {
        scale_start(nodes[i]);
    }
    settle(run);
    scale_that(world, witness->map->current_epoch == epoch, "only dead primaries are replaced");
    return took_ms;
}

static void lose_primaries(struct run *run, struct figures *figures) {
    struct scale_node *nodes[MAP_NODES_MAX / LOST_PART + 1];
    int count = run->members / SCALE_SHARD_NODES / LOST_PART + 1;
    for (int i = 0; i < count; i++) {
        nodes[i] = late_primary(run, i);
    }
    figures->failover_ms = lose(run, nodes, count);
}

static void lose_leader(struct run *run, struct figures *figures) {
    struct scale_node *leader = scale_leader(run->world);
    figures->leader_failover_ms = lose(run, &leader, 1);
}

static enum balance_state balance_state_of(const struct scale_node *node) {
    struct balance_report report;
    return balance_report_read(member_balance_report(node->member), &report) ? report.state
                                                                             : BALANCE_IS_OFF;
}

static uint64_t count_moved_slots(const struct map *before, const struct map *after) {
    uint64_t count = 0;
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        count += before->slots[slot].owner != after->slots[slot].owner;
    }
    return count;
}

/* The time is from the first move until all nodes know of the last one. */
static void rebalance(struct run *run, struct figures *figures) {
    struct scale_world *world = run->world;
    const struct scale_node *newcomer = &world->nodes[run->members - NEWCOMERS];
    struct map *before = map_borrow(newcomer->map);
    uint64_t until_ms = world->now_ms + STEP_MS_MAX;
    uint64_t first_ms = 0;
    uint64_t index = before->index;
    scale_balance(world, BALANCE_AUTO);
    while (world->broken == NULL && balance_state_of(newcomer) != BALANCE_IS_EVEN) {
        scale_turn(world);
        scale_that(world, world->now_ms < until_ms, "the balancer comes to rest");
        if (newcomer->map->index != index) {
            index = newcomer->map->index;
            first_ms = first_ms == 0 ? world->now_ms : first_ms;
            figures->balance_ms = world->now_ms - first_ms;
        }
    }
    settle(run);
    const struct map *map = newcomer->map;
    uint64_t slots = map->shards[map->nodes[map_find(map, newcomer->id.bytes)].shard].slots;
    figures->moves = world->moves;
    figures->moved_slots = count_moved_slots(before, map);
    scale_that(world, 10 * slots * map->shards_count >= (uint64_t)9 * SLOTS,
               "the new shard has its share");
    scale_that(world, figures->moved_slots == slots, "slots move only to the new shard");
    map_return(before);
}

/* ---- the program ---- */

static bool simulate(uint64_t seed, void *totals) {
    static const struct {
        const char *name;
        void (*run)(struct run *run, struct figures *figures);
    } steps[] = {
        {"begin", begin},
        {"be quiet", be_quiet},
        {"change the map", change_map},
        {"grow", grow},
        {"lose primaries", lose_primaries},
        {"lose the leader", lose_leader},
        {"rebalance", rebalance},
    };
    struct figures *figures = totals;
    struct run run = {.members = (uint16_t)(figures->nodes - NEWCOMERS)};
    run.world = scale_new(seed, run.members, figures->nodes);
    const char *broken = NULL;
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]) && broken == NULL; i++) {
        steps[i].run(&run, figures);
        broken = run.world->broken;
        if (broken != NULL) {
            printf("%u nodes, step \"%s\": it does not hold that %s\n", figures->nodes,
                   steps[i].name, broken);
        }
    }
    scale_free(run.world);
    return broken == NULL;
}

static void print(const void *totals) {
    const struct figures *figures = totals;
    printf("%u nodes. In a quiet second, sent and received:\n"
           "  a node      %" PRIu64 " messages (%" PRIu64 " pings), %" PRIu64 " bytes\n"
           "  the leader  %" PRIu64 " messages, %" PRIu64 " bytes, %" PRIu64 " ms of a processor\n",
           figures->nodes, figures->node.messages, figures->node.pings, figures->node.bytes,
           figures->leader.messages, figures->leader.bytes, figures->leader.processor_ns / 1000000);
    printf("Until all nodes know it:\n"
           "  a change %" PRIu64 " ms, a new node %" PRIu64 " ms, dead primaries %" PRIu64
           " ms, a dead leader %" PRIu64 " ms\n",
           figures->change_ms, figures->join_ms, figures->failover_ms, figures->leader_failover_ms);
    printf("A new shard gets %" PRIu64 " slots by %" PRIu64 " moves without data in %" PRIu64
           " ms\n",
           figures->moved_slots, figures->moves, figures->balance_ms);
}

int main(int count, char **arguments) {
    char program[PATH_MAX];
    uint64_t nodes = NODES;
    if (count > 1 && strcmp(arguments[1], "--nodes") == 0) {
        if (count == 2 || !number_parse_unsigned(span_of_string(arguments[2]), &nodes) ||
            nodes < NODES_MIN || nodes > MAP_NODES_MAX || nodes % SCALE_SHARD_NODES != 0) {
            (void)fprintf(stderr, "--nodes takes an even number from %d to %d\n", NODES_MIN,
                          MAP_NODES_MAX);
            return EX_USAGE;
        }
        /* The line that repeats a seed begins with the program's name. */
        snprintf(program, sizeof(program), "%s --nodes %" PRIu64, arguments[0], nodes);
        arguments[2] = program;
        arguments += 2;
        count -= 2;
    }
    struct figures figures = {.nodes = (uint16_t)nodes};
    return seeds_main(
        count, arguments,
        &(struct seeds_plan){.count = 1, .run = simulate, .print = print, .totals = &figures});
}
