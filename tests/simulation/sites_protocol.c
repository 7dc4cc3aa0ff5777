/* Checks of the members of a cluster in two sites, after each turn and for each message. */
#include "core/cluster/member/decisions/sites/member_sites.h"
#include "tests/simulation/sites_world.h"

#define BOUND_MS 25000 /* an answer to a promotion binds a node for longer than this */
#define WRITE_GAP_MS_MAX 400
#define HOLD_MS_MAX 1500

/* ---- messages ---- */

/* Whether the attempt of a promotion has been rejected. */
static bool was_refused(const struct sites *sites, uint64_t attempt) {
    FOR_NODES(sites, node) {
        const struct member *member = node->member;
        if (member != NULL && member->sites->attempt == attempt) {
            return !member->sites->promotion.is_active && !member->sites->promotion.is_done;
        }
    }
    return true;
}

static void check_site_message(struct sites *sites, const struct node *node, struct span bytes) {
    struct world *world = sites->world;
    struct observed *observed = &sites->observed[node->number];
    struct site_message message;
    world_that(world, site_message_read(bytes, &message), "a site message can be read");
    const bool is_bound =
        observed->answered != 0 && is_same_group(observed->map, node->member->state.map) &&
        world->now_ms < observed->answered_ms + BOUND_MS && !was_refused(sites, observed->answered);
    if (message.kind == SITE_ANSWER) {
        world_that(world, !is_bound || observed->answered == message.attempt,
                   "a node answers one promotion at a time");
        observed->answered = message.attempt;
        observed->answered_ms = world->now_ms;
    } else if (message.kind == SITE_REPORT) {
        world_that(world, !is_bound, "a node that has answered a promotion acknowledges nothing");
        observed->reported_index = message.map_index;
    }
}

static void check_path(struct world *world, const struct member_path *path) {
    unsigned crossings = 0;
    for (size_t i = 1; i < path->count; i++) {
        crossings += site_of(world_find(world, path->nodes[i - 1].bytes)) !=
                     site_of(world_find(world, path->nodes[i].bytes));
    }
    world_that(world, crossings <= 1, "a relayed message crosses the link at most once");
}

/* Decodes the message if it is of this kind. */
static bool read_kind(struct span bytes, enum member_message_kind kind,
                      struct member_message *message) {
    return bytes.bytes[1] == (char)kind && member_message_read(bytes, message);
}

static void observe_sent(void *context, struct node *source, struct span bytes) {
    struct member_message message;
    if (read_kind(bytes, MEMBER_SITE, &message)) {
        check_site_message(context, source, message.bytes);
    } else if (read_kind(bytes, MEMBER_RELAYED, &message)) {
        check_path(source->world, &message.relay.path);
    }
}

/* The order of generations, independent of the code under test. */
static bool is_later(const struct map_generation *one, const struct map_generation *other) {
    return one->number > other->number ||
           (one->number == other->number && one->nonce > other->nonce);
}

static void observe_received(void *context, struct node *target, struct span bytes) {
    (void)context;
    struct member_message message;
    if (read_kind(bytes, MEMBER_HELLO, &message)) {
        const struct map_generation own = site_generation(target->member);
        world_that(target->world, !is_later(&message.hello.generation, &own),
                   "a node joins a later generation on first contact");
    }
}

struct bus_observer sites_bus_observer(struct sites *sites) {
    return (struct bus_observer){
        .context = sites, .sent = observe_sent, .received = observe_received};
}

/* ---- topologies ---- */

static bool has_complete_node(const struct map *map, uint16_t shard) {
    MAP_FOR_SHARD(map, shard, i) {
        if (map->nodes[i].is_complete) {
            return true;
        }
    }
    return false;
}

static void check_topology(const struct sites *sites, const struct map *map) {
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_node *node = &map->nodes[i];
        const bool counts = map_is_standby(map, i) && (node->is_in_sync || node->is_reserve);
        world_that(sites->world,
                   !counts || map->sites.is_switching ||
                       (sites->was_forced && !map_is_remote(map, i)),
                   "outside a switchover, a standby node is neither in sync nor a reserve");
        world_that(sites->world, map_is_remote(map, i) || (!node->is_head && !node->is_complete),
                   "only remote nodes are heads or complete");
        world_that(sites->world, !node->is_head || map_shard_head(map, node->shard) == i,
                   "a shard has one head");
    }
}

/* Compares a node's new topology with its previous one. */
static void check_change(const struct sites *sites, const struct map *before,
                         const struct map *map) {
    const bool is_promoted = map->sites.generation.number > before->sites.generation.number;
    const bool is_next = is_same_group(before, map) && map->index > before->index;
    for (uint16_t shard = 0; shard < SITES_SHARDS && before->shards_count == SITES_SHARDS;
         shard++) {
        world_that(sites->world,
                   !is_promoted || (map->shards[shard].epoch > before->shards[shard].epoch &&
                                    map->shards[shard].config_epoch > before->current_epoch),
                   "a promotion raises all epochs");
        world_that(sites->world,
                   !is_next || sites->was_detached || !has_complete_node(before, shard) ||
                       has_complete_node(map, shard),
                   "only an operator takes the flag from the last complete node");
    }
}

static void follow_topology(struct sites *sites, const struct node *node) {
    struct observed *observed = &sites->observed[node->number];
    struct map *map = node->member->state.map;
    if (map == NULL || map == observed->map) {
        return;
    }
    if (is_later(&map->sites.generation, &sites->slots.newest->sites.generation) &&
        node->member->sites->promotion.is_done) {
        sites_note_promotion(sites, node, observed->map);
    }
    if (is_same_group(observed->map, map)) {
        world_that(sites->world, map->index >= observed->reported_index,
                   "a reported topology survives a power loss");
    } else {
        observed->answered = 0;
        observed->reported_index = 0;
    }
    if (observed->map != NULL) {
        check_change(sites, observed->map, map);
    }
    if (is_same_group(map, sites->slots.newest)) {
        check_topology(sites, map);
    }
    map_return(observed->map);
    observed->map = map_borrow(map);
}

/* ---- nodes ---- */

static void check_votes(const struct sites *sites, const struct node *node) {
    const struct member *member = node->member;
    const struct map *map = member->state.map;
    if (member->leads_since_ms == 0 || map->sites.is_switching) {
        return;
    }
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        world_that(sites->world,
                   !map_is_standby(map, i) ||
                       !member_is_voter(member, &world_find(sites->world, map->nodes[i].id)->id),
                   "outside a switchover, a standby node does not vote");
    }
}

static void check_serving(const struct sites *sites, const struct node *node) {
    if (!world_that(sites->world, is_same_group(node->map, node->member->state.map),
                    "a fenced node serves nothing until it has the new topology")) {
        return;
    }
    FOR_NODES(sites, other) {
        world_that(sites->world,
                   other == node || !world_may_serve(other) ||
                       !is_same_group(node->map, other->map) ||
                       world_shard(other) != world_shard(node),
                   "in a generation, one node of a shard serves at a time");
    }
}

/* Checks that the clients of a healthy home primary notice nothing but short holds. */
static void check_undisturbed(struct sites *sites, const struct node *primary) {
    struct world *world = sites->world;
    world_that(world, world_may_serve(primary) && !primary->server.holds_writes,
               "no fault of the standby site costs a primary its lease");
    world_that(world, world->now_ms - primary->server.confirmed_ms < WRITE_GAP_MS_MAX,
               "no write waits for the standby site");
    for (uint16_t slot = 0; slot < DATA_SLOTS; slot++) {
        uint64_t *held_ms = &sites->observed[primary->number].held_ms[slot];
        *held_ms = sites->slots.holds[primary->number][slot] >= MOVE_HOLD_WRITES
                       ? *held_ms + WORLD_TURN_MS
                       : 0;
        world_that(world, *held_ms < HOLD_MS_MAX, "the hold of a migration is bounded");
    }
}

void sites_check_protocol(struct sites *sites) {
    FOR_NODES(sites, node) {
        if (node->member == NULL) {
            continue;
        }
        struct map_generation *known = &sites->observed[node->number].generation;
        const struct map_generation generation = site_generation(node->member);
        world_that(sites->world, !is_later(known, &generation), "a generation survives a restart");
        *known = generation;
        follow_topology(sites, node);
        check_votes(sites, node);
        if (world_may_serve(node) && generation.cluster != 0) {
            check_serving(sites, node);
        }
    }
    for (uint16_t shard = 0; sites->is_home_healthy && shard < SITES_SHARDS; shard++) {
        check_undisturbed(sites, sites_primary(sites, shard));
    }
}
