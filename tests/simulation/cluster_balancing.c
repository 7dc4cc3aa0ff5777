#include "tests/simulation/cluster_balancing.h"

#include "base/memory.h"
#include "core/cluster/member/decisions/balance/balancer.h"

#define RATE_MAX 100000000
#define COMMIT_PERIOD_MS 200
#define HOT_LOAD 20000
#define HOT_SLOTS 20
#define REST_MS                                                                                    \
    ((uint64_t)(BALANCER_REST_PERIODS + 2 * BALANCER_UNEVEN_PERIODS) * BALANCING_PERIOD_MS)

struct balancing *balancing_new(struct world *world) {
    struct balancing *balancing = memory_alloc_zeroed(sizeof(*balancing));
    balancing->world = world;
    world->balance.moves_max = 2;
    world->balance.period_ms = BALANCING_PERIOD_MS;
    world->balance.rate_max = RATE_MAX;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        balancing->bytes[slot] = BALANCING_SLOT_BYTES;
    }
    return balancing;
}

void balancing_configure(struct balancing *balancing, enum balance_mode mode) {
    struct world *world = balancing->world;
    world->balance.mode = mode;
    for (size_t i = 0; i < world->count; i++) {
        if (world->nodes[i].member != NULL) {
            world_settings(&world->nodes[i]);
        }
    }
}

static uint16_t shard_of(const struct node *node) {
    return node->map->nodes[map_find(node->map, node->id.bytes)].shard;
}

uint64_t balancing_sum(const struct node *node, const uint64_t *figures) {
    uint16_t shard = shard_of(node);
    uint64_t sum = 0;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        sum += node->map->slots[slot].owner == shard ? figures[slot] : 0;
    }
    return sum;
}

struct balance_report balancing_report(const struct node *node) {
    struct balance_report report;
    bool is_there =
        node->member != NULL && balance_report_read(member_balance_report(node->member), &report);
    return is_there ? report : (struct balance_report){.state = BALANCE_IS_OFF};
}

/* ---- what the servers do ---- */

static void spend(struct balancing *balancing, uint16_t slot) {
    struct world *world = balancing->world;
    if (balancing->loads[slot] > 0) {
        uint64_t percent =
            100 - balancing->noise_percent + world_below(world, 2 * balancing->noise_percent + 1);
        balancing->spent_us[slot] +=
            balancing->loads[slot] * (world->now_ms - balancing->spent_ms[slot]) * percent / 100000;
    }
    balancing->spent_ms[slot] = world->now_ms;
}

/* Half of a slot's load is told as operations. */
static void measure(struct balancing *balancing, struct node *node) {
    struct balance_figure *figures = memory_alloc(SLOTS * sizeof(*figures));
    size_t count = 0;
    uint16_t shard = shard_of(node);
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        if (node->map->slots[slot].owner == shard) {
            spend(balancing, slot);
            uint64_t half = balancing->spent_us[slot] / 2;
            figures[count++] = (struct balance_figure){slot, balancing->bytes[slot], half, half};
        }
    }
    node->is_to_be_measured = false;
    member_figures_tell(node->member, figures, count, world_clock(node));
    memory_free(figures);
}

static uint64_t duration_ms(const struct balancing *balancing, const struct map_move *move) {
    uint64_t bytes = 0;
    for (uint32_t slot = 0; (slot = slot_set_next(&move->slots, slot)) < SLOTS; slot++) {
        bytes += balancing->bytes[slot];
    }
    return move->rate_max == 0 ? 0 : bytes * 1000 / move->rate_max;
}

/* Ends the first move of this source that has had its time. */
static void end_move(struct balancing *balancing, struct node *node) {
    const struct map *map = node->map;
    for (const struct map_move *move = map->moves; move < map->moves + map->moves_count; move++) {
        if (move->state != MAP_MOVE_RUNNING ||
            memcmp(move->source_node, node->id.bytes, MAP_ID_BYTES) != 0 ||
            balancing->world->now_ms < move->created_ms + duration_ms(balancing, move)) {
            continue;
        }
        struct map_change change = {
            .kind = balancing->fails_moves ? MAP_MOVE_FAIL : MAP_MOVE_COMMIT,
            .slots = move->left,
            .move = {.attempt = move->attempt,
                     .source_epoch = map->shards[map_move_source(map, move)].epoch,
                     .target_epoch = map->shards[map_move_target(map, move)].epoch,
                     .error = "The target has no room"},
        };
        memcpy(change.move.id, move->id, MAP_ID_BYTES);
        world_propose(node, &change, 1, WORLD_ANSWERS_MAX);
        return;
    }
}

/* A former leader's last move may still come in while there are faults. */
static void check_new_moves(struct balancing *balancing, const struct map *map) {
    struct world *world = balancing->world;
    uint64_t known = balancing->moves;
    uint64_t rate = 0;
    for (uint16_t i = 0; i < map->moves_count; i++) {
        const struct map_move *move = &map->moves[i];
        rate += move->state == MAP_MOVE_RUNNING ? move->rate_max : 0;
        if (move->created_ms > balancing->newest_move_ms) {
            balancing->newest_move_ms = move->created_ms;
            balancing->moves++;
            world_that(world, move->is_balancing && move->rate_max > 0, "a move has a rate");
        }
    }
    world_that(
        world,
        known == balancing->moves || world->is_faulty ||
            (map_moves_running(map) <= world->balance.moves_max && rate <= world->balance.rate_max),
        "the balancer keeps to its budget");
}

void balancing_turn(struct balancing *balancing) {
    struct world *world = balancing->world;
    world_turn(world);
    for (size_t i = 0; i < world->count; i++) {
        struct node *node = &world->nodes[i];
        if (node->member == NULL || node->map == NULL || node->paused_until > world->now_ms) {
            continue;
        }
        check_new_moves(balancing, node->map);
        if (node->is_to_be_measured && node->hangs_until <= world->now_ms) {
            measure(balancing, node);
        }
        if (world->now_ms % COMMIT_PERIOD_MS == 0 && !balancing->holds_moves &&
            node->map->moves_count > 0 && world_may_serve(node)) {
            end_move(balancing, node);
        }
    }
}

void balancing_pass(struct balancing *balancing, uint64_t ms) {
    const struct world *world = balancing->world;
    for (uint64_t until = world->now_ms + ms; world->now_ms < until && world->broken == NULL;) {
        balancing_turn(balancing);
    }
}

/* ---- a run ---- */

void balancing_disturb(struct balancing *balancing) {
    static const uint16_t weights[] = {0, 100, 100, 200};
    struct world *world = balancing->world;
    if (world_below(world, 2) == 0) {
        uint64_t first = world_below(world, SLOTS / 4);
        for (uint64_t i = 0; i < HOT_SLOTS; i++) {
            balancing->loads[first + 7 * i] = HOT_LOAD;
        }
        return;
    }
    world->nodes[world_below(world, world->count)].weight = weights[world_below(world, 4)];
    balancing_configure(balancing, world->balance.mode);
}

static bool all_say_even(const struct world *world) {
    for (size_t i = 0; i < world->count; i++) {
        if (balancing_report(&world->nodes[i]).state != BALANCE_IS_EVEN) {
            return false;
        }
    }
    return true;
}

/* By the model, not by the balancer's figures. The noise may hide a few percent of a load. */
static void check_shares(struct balancing *balancing) {
    struct world *world = balancing->world;
    double weights = 0;
    double bytes = 0;
    double load = 0;
    for (const struct node *node = world->nodes; node < world->nodes + world->count; node++) {
        if (node->role == MEMBER_PRIMARY) {
            weights += node->weight;
            bytes += (double)balancing_sum(node, balancing->bytes);
            load += (double)balancing_sum(node, balancing->loads);
        }
    }
    for (const struct node *node = world->nodes; node < world->nodes + world->count; node++) {
        if (node->role == MEMBER_PRIMARY) {
            double part = node->weight / weights;
            double has = (double)balancing_sum(node, balancing->bytes);
            double busy = (double)balancing_sum(node, balancing->loads);
            world_that(world, has >= 0.899 * part * bytes && has <= 1.101 * part * bytes,
                       "each shard has its share of the data");
            world_that(world, busy <= 110000 || busy <= 1.35 * part * load, "no shard is busy");
        }
    }
}

void balancing_come_to_rest(struct balancing *balancing, uint64_t limit_ms) {
    struct world *world = balancing->world;
    uint64_t until = world->now_ms + limit_ms;
    uint64_t rests_since = world->now_ms;
    while (world->broken == NULL &&
           (world->now_ms < rests_since + REST_MS || !all_say_even(world))) {
        uint64_t moves = balancing->moves;
        balancing_turn(balancing);
        rests_since = balancing->moves == moves ? rests_since : world->now_ms;
        world_that(world, world->now_ms < until, "the balancer comes to rest");
    }
    if (world->broken == NULL) {
        check_shares(balancing);
    }
}
