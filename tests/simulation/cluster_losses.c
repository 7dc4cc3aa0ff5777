#include "tests/simulation/cluster_losses.h"

#include "core/cluster/member/safety/shard_safety.h"

#define PLACES 3 /* zones, or hosts: cluster_world.c */
#define TICKET 35
#define STOP_TICKETS 40 /* one for each node */
#define STOP_MS 10000   /* as shutdown-timeout has it */
#define APART_MS 2000
#define AT_ONCE_MS 400
#define SAVING_MS 500

/* ---- what may be expected ---- */

struct shard_left {
    uint16_t members; /* of the in-sync set */
    uint16_t left;
    bool serves;
};

static struct shard_left look_at(const struct world *world, const struct map *map, uint16_t shard) {
    struct shard_left found = {.members = 0};
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        if (map->nodes[i].shard != shard || !map->nodes[i].is_in_sync) {
            continue;
        }
        found.members++;
        for (size_t j = 0; j < world->count; j++) {
            const struct node *node = &world->nodes[j];
            if (node->member != NULL && map_find(map, node->id.bytes) == i) {
                found.left++;
                found.serves |= world_may_serve(node);
            }
        }
    }
    return found;
}

bool all_serve_that_can(const struct world *world, const struct map *map) {
    bool do_serve = true;
    for (uint16_t shard = 0; shard < map->nodes_count; shard++) {
        if (map->shards[shard].epoch == 0) {
            continue;
        }
        struct shard_left found = look_at(world, map, shard);
        int needed = found.members - map->shards[shard].quorum + 1;
        do_serve &= found.serves || found.left < 1 || found.left < needed;
    }
    return do_serve;
}

/* ---- votes ---- */

static size_t nodes_left(const struct world *world) {
    size_t count = 0;
    for (size_t i = 0; i < world->count; i++) {
        count += world->nodes[i].member != NULL;
    }
    return count;
}

/* Whether the cluster keeps three voters, even if only two nodes are left. */
static bool keeps_three_voters(const struct world *world) {
    return world->quorum >= 2 && world->count >= SAFE_VOTERS_MIN;
}

static size_t voters_expected(const struct world *world) {
    size_t nodes = nodes_left(world);
    nodes = nodes < SAFE_VOTERS_MIN && keeps_three_voters(world) ? SAFE_VOTERS_MIN : nodes;
    size_t most = world->voters == 0 ? 7 : world->voters;
    most = nodes < most ? nodes : most;
    return most % 2 == 0 ? most - 1 : most;
}

static bool has_slots(const struct node *node) {
    const struct map *map = node->map;
    uint16_t me = map_find(map, node->id.bytes);
    return map_is_primary(map, me) && map->shards[map->nodes[me].shard].slots > 0;
}

static bool all_count_voters(const struct world *world, size_t voters) {
    for (size_t i = 0; i < world->count; i++) {
        const struct node *node = &world->nodes[i];
        if (node->member != NULL && world_status(node).voters != voters) {
            return false;
        }
    }
    return true;
}

/* As many voters run as possible, and all nodes know their number. No place has most of the votes;
 * one that is alone is with a primary that has slots, if one is left. */
static bool votes_stand_well(const struct world *world, const struct node *leader) {
    size_t votes[PLACES] = {0};
    size_t count = 0;
    size_t most = 0;
    bool is_any_primary = false;
    for (size_t i = 0; i < world->count; i++) {
        const struct node *node = &world->nodes[i];
        size_t *here = &votes[i % PLACES];
        *here += world_status(node).is_voter;
        count += world_status(node).is_voter;
        most = *here > most ? *here : most;
        is_any_primary |= node->member != NULL && node->map != NULL && has_slots(node);
    }
    const size_t expected = voters_expected(world);
    if (count != (expected < nodes_left(world) ? expected : nodes_left(world)) ||
        !all_count_voters(world, expected)) {
        return false;
    }
    return count == 1 ? !is_any_primary || has_slots(leader)
                      : nodes_left(world) < world->count || 2 * most < count;
}

void await_votes(struct world *world, uint64_t limit_ms) {
    uint64_t until = world->now_ms + limit_ms;
    const struct node *leader = world_leader(world);
    while (world->broken == NULL && (leader == NULL || !votes_stand_well(world, leader))) {
        world_turn(world);
        leader = world_leader(world);
        world_that(world, world->now_ms < until, "votes go to where the fewest can be lost");
    }
}

/* ---- losses ---- */

static struct node *survivor(struct world *world) {
    struct node *node = &world->nodes[world_below(world, world->count)];
    while (node->member == NULL) {
        node = &world->nodes[(node->number + 1) % world->count];
    }
    return node;
}

/* The cluster can decide, and has: who asks is told so. */
static void agree_on_a_change(struct world *world, uint64_t until) {
    const struct answer *answer = &world->answers[TICKET];
    bool is_done = false;
    while (world->broken == NULL && !is_done) {
        struct node *node = survivor(world);
        struct map_change change = {.kind = MAP_EPOCH_BUMP};
        memcpy(change.node, node->id.bytes, MAP_ID_BYTES);
        world_propose(node, &change, 1, TICKET);
        while (world->broken == NULL && !answer->is_there) {
            world_turn(world);
            world_that(world, world->now_ms < until, "those that are left agree on a change");
        }
        is_done = answer->error[0] == '\0';
    }
}

static void go_on(struct world *world, uint64_t limit_ms) {
    uint64_t until = world->now_ms + limit_ms;
    agree_on_a_change(world, until);
    const struct node *node = survivor(world);
    while (world->broken == NULL && !all_serve_that_can(world, node->map)) {
        world_turn(world);
        world_that(world, world->now_ms < until, "of those that are left all serve that can");
    }
}

static void lose(struct world *world, struct node *node) {
    world_stop(node, world_below(world, 2) == 0);
}

static void lose_place(struct world *world) {
    size_t place = world_below(world, PLACES);
    for (size_t i = place; i < world->count; i += PLACES) {
        lose(world, &world->nodes[i]);
    }
}

/* As many as the votes allow. */
static void lose_two(struct world *world) {
    size_t count = voters_expected(world) >= 5 ? 2 : 1;
    for (size_t i = 0; i < count; i++) {
        lose(world, survivor(world));
    }
}

/* Loses nodes until the fewest are left that can still decide. */
static void lose_one_by_one(struct world *world, uint64_t limit_ms) {
    while (world->broken == NULL && nodes_left(world) > (keeps_three_voters(world) ? 2 : 1)) {
        struct node *node = survivor(world);
        const struct node *leader = world_leader(world);
        if (node != leader || world_status(leader).voters > 1) {
            lose(world, node);
            go_on(world, limit_ms);
            await_votes(world, limit_ms);
        }
    }
}

/* ---- nodes are stopped ---- */

struct stop {
    uint64_t told_ms; /* 0: it is not */
    uint64_t ends_ms; /* its process, once it has handed over and saved; 0: not yet */
};

static void stop_turn(struct world *world, size_t i, struct stop *stop) {
    struct node *node = &world->nodes[i];
    const struct answer *answer = &world->answers[STOP_TICKETS + i];
    if (node->member == NULL || stop->told_ms == 0 || world->now_ms < stop->told_ms) {
        return;
    }
    if (world->now_ms < stop->told_ms + WORLD_TURN_MS) {
        world->answers[STOP_TICKETS + i].is_there = false;
        member_leave(node->member, STOP_TICKETS + i, STOP_MS, world_clock(node));
    } else if (stop->ends_ms == 0 && answer->is_there) {
        stop->ends_ms = world->now_ms + world_below(world, SAVING_MS);
    } else if (stop->ends_ms != 0 && world->now_ms >= stop->ends_ms) {
        world_stop(node, false);
    }
}

/* All but this one, NULL: all; each up to so long after the one before it. */
static void stop_nodes(struct world *world, const struct node *but, uint64_t apart_ms) {
    struct stop stops[WORLD_NODES_MAX] = {{.told_ms = 0}};
    size_t from = world_below(world, world->count);
    uint64_t told_ms = world->now_ms + WORLD_TURN_MS;
    for (size_t i = 0; i < world->count; i++) {
        size_t number = (from + i) % world->count;
        if (&world->nodes[number] != but) {
            stops[number].told_ms = told_ms;
            told_ms += world_below(world, apart_ms / WORLD_TURN_MS) * WORLD_TURN_MS;
        }
    }
    uint64_t until = told_ms + STOP_MS + SAVING_MS;
    while (world->broken == NULL && nodes_left(world) > (but != NULL)) {
        world_turn(world);
        for (size_t i = 0; i < world->count; i++) {
            stop_turn(world, i, &stops[i]);
        }
        world_that(world, world->now_ms < until, "nodes that are told to stop do");
    }
}

/* However soon the stops follow each other, the last node goes on. A cluster of three that keeps
 * its voters needs any second node. */
static void stop_all_but_one(struct world *world, uint64_t limit_ms) {
    const struct node *last = survivor(world);
    stop_nodes(world, last, APART_MS);
    if (keeps_three_voters(world) && world->count == SAFE_VOTERS_MIN && world->broken == NULL) {
        world_start(&world->nodes[(last->number + 1 + world_below(world, 2)) % world->count]);
    }
    go_on(world, limit_ms);
}

/* Those that are told to stop at once keep their votes: any majority of them can go on later. */
static void stop_all(struct world *world, uint64_t limit_ms) {
    size_t lost = (voters_expected(world) - 1) / 2;
    size_t from = world_below(world, world->count);
    stop_nodes(world, NULL, AT_ONCE_MS / world->count);
    for (size_t i = lost; i < world->count && world->broken == NULL; i++) {
        world_start(&world->nodes[(from + i) % world->count]);
    }
    go_on(world, limit_ms);
}

void lose_nodes(struct world *world, uint64_t limit_ms) {
    world_greet(world);
    await_votes(world, limit_ms);
    uint64_t kind = world_below(world, 5);
    if (world->broken != NULL) {
        return;
    }
    if (kind == 0) {
        lose_one_by_one(world, limit_ms);
    } else if (kind >= 3) {
        (kind == 3 ? stop_all_but_one : stop_all)(world, limit_ms);
    } else {
        (kind == 1 ? lose_place : lose_two)(world);
        go_on(world, limit_ms);
    }
    for (size_t i = 0; i < world->count && world->broken == NULL; i++) {
        if (world->nodes[i].member == NULL) {
            world_start(&world->nodes[i]);
        }
    }
}
