#include "tests/simulation/cluster_moves.h"

#include "base/memory.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/group/member_group.h"
#include "tests/simulation/cluster_movers.h"

#define RUNNING_MAX 3
#define FAULT_MS_MAX 1200
#define MEET_EVERY_MS 1000
/* Proposals of the time of the faults have been applied or dropped after so long. */
#define QUIET_MS 1000

/* Some mistakes show only under two faults at the right moments. */
enum plot {
    PLOT_LAG, /* the target's replicas fall behind, and PLOT_LOST_TARGET follows */
    PLOT_DEAF_SOURCE,
    PLOT_ANYBODY,
    PLOT_LOST_TARGET, /* it dies during the commit */
};

struct moves {
    struct world *world;
    struct slots slots;
    struct movers *movers;
    uint64_t begun; /* moves */

    uint64_t aim_ms;            /* the next fault comes from then on ... */
    enum move_source_stage aim; /* ... when a move is in this stage */
    enum plot plot;
    uint64_t aim_pause_ms;
    uint64_t aimed;
    uint64_t cut_until[DATA_NODES_MAX];

    struct node *newcomer;
    uint64_t join_ms;
    bool has_taken; /* the newcomer, a batch */
    /* A node that has failed or restarted since the newcomer's start need not know it. */
    bool is_excused[DATA_NODES_MAX];
};

static struct node *any_node(struct world *world) {
    return &world->nodes[world_below(world, world->count)];
}

static uint16_t place_of(const struct moves *moves, const struct node *node) {
    return map_find(moves->slots.newest, node->id.bytes);
}

static void propose(struct moves *moves, const struct map_change *change) {
    struct node *asked = any_node(moves->world);
    if (slots_node_runs(asked) && asked != moves->newcomer) {
        world_propose(asked, change, 1, WORLD_ANSWERS_MAX);
    }
}

/* ---- the operator ---- */

/* Returns a move of the slot and some others of its shard to the shard of the target. */
static struct map_change move_of(struct moves *moves, uint16_t slot, uint16_t target) {
    const struct map *map = moves->slots.newest;
    struct map_change change = {.kind = MAP_MOVE_BEGIN};
    memcpy(change.node, map->nodes[map_slot_owner(map, slot)].id, MAP_ID_BYTES);
    memcpy(change.peer, map->nodes[target].id, MAP_ID_BYTES);
    movers_name(change.move.id, ++moves->begun);
    for (uint16_t other = 0; other < DATA_SLOTS; other++) {
        if (map->slots[other].owner == map->slots[slot].owner &&
            map_move_of_slot(map, other) == NULL &&
            (other == slot || world_below(moves->world, 3) == 0)) {
            slot_set_add(&change.slots, other);
        }
    }
    return change;
}

static void begin_move(struct moves *moves) {
    struct world *world = moves->world;
    const struct map *map = moves->slots.newest;
    uint16_t slot = (uint16_t)world_below(world, DATA_SLOTS);
    uint16_t target = place_of(moves, moves->newcomer);
    if (target == MAP_NOBODY || moves->has_taken) {
        target = (uint16_t)world_below(world, map->nodes_count);
    }
    if (map_moves_running(map) < RUNNING_MAX && map_move_of_slot(map, slot) == NULL &&
        map->nodes[target].shard != map->slots[slot].owner) {
        struct map_change change = move_of(moves, slot, target);
        propose(moves, &change);
    }
}

static void cancel_move(struct moves *moves) {
    const struct map_move *move =
        map_move_of_slot(moves->slots.newest, (uint16_t)world_below(moves->world, DATA_SLOTS));
    if (move != NULL) {
        struct map_change change = {.kind = MAP_MOVE_CANCEL};
        memcpy(change.move.id, move->id, MAP_ID_BYTES);
        propose(moves, &change);
    }
}

/* So replicas join in-sync sets while slots arrive. */
static void shift_replica(struct moves *moves) {
    const struct map *map = moves->slots.newest;
    uint16_t replica = (uint16_t)world_below(moves->world, map->nodes_count);
    uint16_t primary = map->shards[world_below(moves->world, map->shards_count)].primary;
    if (!map_is_primary(map, replica) && primary != place_of(moves, moves->newcomer)) {
        struct map_change change = {.kind = MAP_REPLICATE};
        memcpy(change.node, map->nodes[replica].id, MAP_ID_BYTES);
        memcpy(change.peer, map->nodes[primary].id, MAP_ID_BYTES);
        propose(moves, &change);
    }
}

static void operate(struct moves *moves) {
    uint64_t choice = world_below(moves->world, 1000);
    if (choice < 250) {
        begin_move(moves);
    } else if (choice < 254) {
        cancel_move(moves);
    } else if (choice < 256) {
        shift_replica(moves);
    }
}

/* ---- the new node ---- */

static void add_newcomer(struct moves *moves) {
    struct world *world = moves->world;
    if (world->now_ms < moves->join_ms || place_of(moves, moves->newcomer) != MAP_NOBODY) {
        return;
    }
    if (world->count < world->made) {
        world->count++;
        world_start(moves->newcomer);
    }
    if (slots_node_runs(moves->newcomer)) {
        moves->join_ms = world->now_ms + MEET_EVERY_MS;
        world_meet(moves->newcomer, &world->nodes[world_below(world, world->count - 1)],
                   WORLD_ANSWERS_MAX);
    }
}

static void check_newcomer(struct moves *moves) {
    struct world *world = moves->world;
    if (world->count < world->made || moves->has_taken) {
        return;
    }
    moves->has_taken = movers_is_taking(moves->movers, moves->newcomer);
    for (size_t i = 0; i + 1 < world->count; i++) {
        const struct node *node = &world->nodes[i];
        const struct map *map = node->member == NULL ? NULL : node->member->state.map;
        moves->is_excused[i] |= map == NULL || node->map == NULL ||
                                moves->slots.newest->nodes[place_of(moves, node)].has_failed;
        world_that(world,
                   !moves->has_taken || moves->is_excused[i] ||
                       map_find(map, moves->newcomer->id.bytes) != MAP_NOBODY,
                   "every node knows a new one before that takes slots");
    }
}

/* ---- aimed faults ---- */

static struct node *replica_of(const struct moves *moves, const struct node *primary) {
    struct world *world = moves->world;
    size_t from = world_below(world, world->count);
    for (size_t i = 0; i < world->count; i++) {
        struct node *node = &world->nodes[(from + i) % world->count];
        if (node->member != NULL && raft_id_equal(&node->server.follows, &primary->id)) {
            return node;
        }
    }
    return NULL;
}

static void set_cut(struct world *world, size_t number, bool is_cut) {
    for (size_t i = 0; i < world->count; i++) {
        world->network.is_cut[number][i] = is_cut && i != number;
        world->network.is_cut[i][number] = is_cut && i != number;
    }
}

static void strike(struct moves *moves, struct node *node) {
    struct world *world = moves->world;
    uint64_t until = world->now_ms + 1 + world_below(world, FAULT_MS_MAX);
    switch (world_below(world, 4)) {
    case 0:
        world_stop(node, world_below(world, 2) == 0);
        node->down_until = until;
        break;
    case 1:
        node->paused_until = until;
        break;
    case 2:
        set_cut(world, node->number, true);
        moves->cut_until[node->number] = until;
        break;
    default:
        movers_break_links(moves->movers, node);
    }
}

static void strike_anybody(struct moves *moves, const struct mover_pair *pair) {
    struct world *world = moves->world;
    struct node *victims[] = {pair->source, pair->target, world_leader(world),
                              replica_of(moves, pair->source), replica_of(moves, pair->target)};
    struct node *victim = victims[world_below(world, sizeof(victims) / sizeof(victims[0]))];
    if (victim != NULL && victim->member != NULL) {
        strike(moves, victim);
    }
}

/* The source's commit goes out, but it hears neither the outcome nor the target. */
static void deafen_source(struct moves *moves, struct node *source) {
    struct world *world = moves->world;
    const struct node *leader = world_leader(world);
    movers_break_links(moves->movers, source);
    if (leader != NULL && leader != source) {
        world->network.is_cut[leader->number][source->number] = true;
        moves->cut_until[source->number] = world->now_ms + 1 + world_below(world, FAULT_MS_MAX);
    }
}

static void hold_back_replicas(struct world *world, const struct node *primary) {
    uint64_t until = world->now_ms + world_below(world, FAULT_MS_MAX);
    for (size_t i = 0; i < world->count; i++) {
        if (raft_id_equal(&world->nodes[i].server.follows, &primary->id)) {
            world->nodes[i].server.lags_until = until;
        }
    }
}

static void choose_aim(struct moves *moves) {
    struct world *world = moves->world;
    bool follows_at_once = world_below(world, 3) == 0;
    uint64_t stages = MOVE_SOURCE_COMMITTING - MOVE_SOURCE_GREETING + 1;
    moves->aim_ms = world->now_ms + (follows_at_once ? 0 : world_below(world, moves->aim_pause_ms));
    moves->plot =
        world_below(world, 2) == 0 ? PLOT_ANYBODY : (enum plot)world_below(world, PLOT_ANYBODY);
    moves->aim = (enum move_source_stage)(MOVE_SOURCE_GREETING + world_below(world, stages));
    if (moves->plot != PLOT_ANYBODY) {
        moves->aim = moves->plot == PLOT_LAG ? MOVE_SOURCE_COPYING : MOVE_SOURCE_COMMITTING;
    }
}

static void aim(struct moves *moves) {
    struct world *world = moves->world;
    struct mover_pair pair;
    if (world->now_ms < moves->aim_ms || !movers_find(moves->movers, moves->aim, &pair)) {
        return;
    }
    moves->aimed++;
    if (moves->plot == PLOT_LAG) {
        hold_back_replicas(world, pair.target);
        moves->plot = PLOT_LOST_TARGET;
        moves->aim = MOVE_SOURCE_COMMITTING;
        return;
    }
    if (moves->plot == PLOT_LOST_TARGET) {
        world_stop(pair.target, true);
        pair.target->down_until = world->now_ms + FAULT_MS_MAX;
    } else if (moves->plot == PLOT_DEAF_SOURCE) {
        deafen_source(moves, pair.source);
    } else {
        strike_anybody(moves, &pair);
    }
    choose_aim(moves);
}

/* ---- turns ---- */

static void turn(struct moves *moves) {
    struct world *world = moves->world;
    for (size_t i = 0; i < world->count; i++) {
        if (moves->cut_until[i] != 0 && moves->cut_until[i] <= world->now_ms) {
            moves->cut_until[i] = 0;
            set_cut(world, i, false);
        }
    }
    add_newcomer(moves);
    world_turn(world);
    movers_turn(moves->movers);
    slots_turn(&moves->slots);
    check_newcomer(moves);
}

void moves_faulty_turn(struct moves *moves) {
    operate(moves);
    turn(moves);
    aim(moves);
}

static bool is_quiet(const struct moves *moves) {
    const struct world *world = moves->world;
    const struct map *map = moves->slots.newest;
    size_t serving = 0;
    for (size_t i = 0; i < world->count; i++) {
        const struct node *node = &world->nodes[i];
        if (node->member == NULL || node->member->queue->proposals != NULL || node->map == NULL ||
            node->map->index != map->index) {
            return false;
        }
        serving += world_may_serve(node);
    }
    return map->nodes_count == world->made && serving == map->shards_count &&
           map_moves_running(map) == 0 && movers_are_idle(moves->movers);
}

static void await_quiet(struct moves *moves, uint64_t quiet_ms, uint64_t limit_ms) {
    struct world *world = moves->world;
    uint64_t until = world->now_ms + limit_ms;
    uint64_t busy_ms = world->now_ms;
    while (world->broken == NULL && world->now_ms - busy_ms <= quiet_ms) {
        turn(moves);
        busy_ms = is_quiet(moves) ? busy_ms : world->now_ms;
        world_that(world, world->now_ms < until, "when the faults stop, every move ends");
    }
}

void moves_end(struct moves *moves, uint64_t limit_ms) {
    struct world *world = moves->world;
    await_quiet(moves, QUIET_MS, limit_ms);
    if (world->broken != NULL) {
        return;
    }
    const struct map *map = moves->slots.newest;
    uint16_t target = map->shards[(map->slots[0].owner + 1) % map->shards_count].primary;
    struct map_change change = move_of(moves, 0, target);
    world_propose(&world->nodes[0], &change, 1, WORLD_ANSWERS_MAX);
    await_quiet(moves, 2 * WORLD_TURN_MS, limit_ms);
    const struct map_move *move = map_move_find(moves->slots.newest, change.move.id);
    world_that(world, move != NULL && move->state == MAP_MOVE_COMPLETED && move->attempt == 0,
               "where nothing fails, a move completes at its first attempt");
    slots_read_all(&moves->slots);
}

struct moves *moves_new(struct world *world) {
    struct moves *moves = memory_alloc_zeroed(sizeof(*moves));
    moves->world = world;
    slots_init(&moves->slots, world);
    moves->movers = movers_new(&moves->slots);
    moves->aim_pause_ms = 200 + world_below(world, 2000);
    choose_aim(moves);
    moves->newcomer = &world->nodes[world->count];
    moves->join_ms = world->now_ms + world_below(world, 4000);
    return moves;
}

void moves_free(struct moves *moves, struct moves_figures *figures) {
    figures->slots += moves->slots.moved;
    figures->reads += moves->slots.reads;
    figures->aimed += moves->aimed;
    movers_free(moves->movers);
    slots_free(&moves->slots);
    memory_free(moves);
}
