/* What tests of a node's part in the cluster have in common: a small cluster without faults but
 * those that a test makes (tests/simulation/cluster_world.h). */
#ifndef TARN_TESTS_UNIT_MEMBER_MEMBERS_H
#define TARN_TESTS_UNIT_MEMBER_MEMBERS_H

#include "core/store/features.h"
#include "tests/simulation/cluster_world.h"
#include "tests/unit/unit.h"

#define NODES 4
#define TICKET 1
#define LIMIT_MS 30000

static struct world *world; /* of the test that runs */
static uint64_t world_seed = 7;
static bool has_old_node; /* until end(): node 0 has the level of version 0.5.0 */

/* On so many hosts, which are in no zone; 0: each node on its own. */
static inline void begin_on(size_t hosts, size_t count, uint16_t quorum) {
    world = world_new(world_seed, count);
    world->hosts = hosts;
    world->names_no_zones = hosts != 0;
    world->network.keeps_order = true; /* as links do */
    world->quorum = quorum;
    world->voters = 3;
    if (has_old_node) {
        world->nodes[0].features = FEATURES_OLDEST;
    }
    for (size_t i = 0; i < count; i++) {
        world_start(&world->nodes[i]);
    }
}

static inline void begin(size_t count, uint16_t quorum) {
    begin_on(0, count, quorum);
}

static inline void end(void) {
    ck_assert_msg(world->broken == NULL, "%s", world->broken);
    world_free(world);
    has_old_node = false;
}

static inline void pass_ms(uint64_t ms) {
    for (uint64_t until = world->now_ms + ms; world->now_ms < until;) {
        world_turn(world);
    }
}

/* "": it was done. */
static inline const char *await(void) {
    uint64_t until = world->now_ms + LIMIT_MS;
    while (!world->answers[TICKET].is_there && world->now_ms < until) {
        world_turn(world);
    }
    ck_assert(world->answers[TICKET].is_there);
    world->answers[TICKET].is_there = false;
    return world->answers[TICKET].error;
}

#define AWAIT(condition)                                                                           \
    do {                                                                                           \
        uint64_t await_until = world->now_ms + LIMIT_MS;                                           \
        while (!(condition) && world->now_ms < await_until) {                                      \
            world_turn(world);                                                                     \
        }                                                                                          \
        ck_assert(condition);                                                                      \
    } while (0)

static inline const char *give_slot(struct node *node, uint16_t slot) {
    struct map_change change = {.kind = MAP_SLOTS_ADD};
    memcpy(change.node, node->id.bytes, MAP_ID_BYTES);
    slot_set_add(&change.slots, slot);
    world_propose(node, &change, 1, TICKET);
    return await();
}

static inline void replicate(struct node *node, const struct node *primary) {
    struct map_change change = {.kind = MAP_REPLICATE};
    memcpy(change.node, node->id.bytes, MAP_ID_BYTES);
    memcpy(change.peer, primary->id.bytes, MAP_ID_BYTES);
    world_propose(node, &change, 1, TICKET);
    ck_assert_str_eq(await(), "");
}

static inline bool in_sync(const struct node *at, const struct node *node) {
    uint16_t place = at->map == NULL ? MAP_NOBODY : map_find(at->map, node->id.bytes);
    return place != MAP_NOBODY && at->map->nodes[place].is_in_sync;
}

static inline size_t nodes_of(const struct node *node) {
    return node->map == NULL ? 0 : node->map->nodes_count;
}

static inline bool all_know(size_t count) {
    for (size_t i = 0; i < world->count; i++) {
        if (nodes_of(&world->nodes[i]) != count) {
            return false;
        }
    }
    return true;
}

static inline void meet_all(void) {
    for (size_t i = 1; i < world->count; i++) {
        world_meet(&world->nodes[i], &world->nodes[0], TICKET);
        ck_assert_str_eq(await(), "");
    }
    AWAIT(all_know(world->count));
}

/* As CONFIG SET would. */
static inline void configure(struct node *node, uint64_t node_timeout_ms, bool no_failover) {
    const struct member_settings settings = {.node_timeout_ms = node_timeout_ms,
                                             .voters = world->voters,
                                             .quorum = world->quorum,
                                             .awaits_heirs = world_is_auto(world),
                                             .quorum_timeout_ms = world->settings.quorum_timeout_ms,
                                             .no_failover = no_failover,
                                             .migration_barrier = 1};
    member_set_settings(node->member, &settings, world_clock(node));
}

/* Node 0 with the next ones as its replicas, in sync; other nodes are alone. */
static inline void form_shard_of(size_t count, size_t members, uint16_t quorum) {
    begin(count, quorum);
    meet_all();
    ck_assert_str_eq(give_slot(&world->nodes[0], 0), "");
    for (size_t i = 1; i < members; i++) {
        replicate(&world->nodes[i], &world->nodes[0]);
    }
    for (size_t i = 1; i < members; i++) {
        AWAIT(in_sync(&world->nodes[i], &world->nodes[i]));
    }
    AWAIT(world_may_serve(&world->nodes[0]));
}

static inline void form_shard(size_t count, uint16_t quorum) {
    form_shard_of(count, count, quorum);
}

#endif
