#include "tests/simulation/cluster_features.h"

#include "core/store/features.h"

void features_mix(struct world *world) {
    for (size_t i = 0; i < world->count; i += 3) {
        world->nodes[i].features = FEATURES_OLDEST;
    }
}

static uint16_t used_by(const struct node *node) {
    return member_features(node->member).used;
}

static void check(struct world *world, const struct node *node) {
    const struct map *map = member_map(node->member);
    for (size_t i = 0; i < world->made && map != NULL; i++) {
        const struct node *other = &world->nodes[i];
        world_that(world,
                   map_find(map, other->id.bytes) == MAP_NOBODY || other->features >= used_by(node),
                   "what a cluster may write all of its nodes know");
    }
}

void features_turn(struct world *world) {
    struct node *node = &world->nodes[world_below(world, world->count)];
    if (node->member != NULL) {
        check(world, node);
    }
}

/* Returns the number of running nodes whose cluster has agreed on at least this level. */
static size_t users(const struct world *world, uint16_t level) {
    size_t count = 0;
    for (size_t i = 0; i < world->count; i++) {
        count += world->nodes[i].member != NULL && used_by(&world->nodes[i]) >= level;
    }
    return count;
}

static void upgrade(struct node *node) {
    world_stop(node, false);
    node->features = FEATURES_KNOWN;
    node->down_until = node->world->now_ms + 1;
}

void features_heal(struct world *world) {
    bool is_used = users(world, FEATURES_KNOWN) > 0;
    for (size_t i = 0; i < world->count; i++) {
        if (is_used && world->nodes[i].features == FEATURES_OLDEST) {
            upgrade(&world->nodes[i]);
        }
    }
}

void features_rise(struct world *world, uint64_t limit_ms) {
    uint64_t until = world->now_ms + limit_ms;
    for (size_t i = 0; i < world->count && world->broken == NULL; i++) {
        struct node *node = &world->nodes[i];
        check(world, node);
        if (node->features == FEATURES_OLDEST) {
            upgrade(node);
        }
        for (int turn = 0; turn < 100; turn++) {
            world_turn(world);
        }
    }
    while (world->broken == NULL && users(world, FEATURES_KNOWN) < world->count) {
        world_turn(world);
        world_that(world, world->now_ms < until, "what all nodes know may be written");
    }
}
