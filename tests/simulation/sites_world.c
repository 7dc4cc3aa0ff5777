#include "tests/simulation/sites_world.h"

#include "base/memory.h"
#include "core/cluster/member/decisions/sites/member_sites.h"
#include "core/cluster/member/group/member_group.h"
#include "tests/simulation/cluster_distance.h"

#define ROUND_TRIP_MS 80
#define JITTER_MS 10
#define AWAIT_MS_MAX 40000
#define QUIET_MS 400
#define MIGRATIONS_MAX 3
#define MIGRATION_TURNS 30 /* between two attempts to begin one, on average */

static const char names[2][MAP_SITE_BYTES] = {"east", "west"};

/* ---- nodes ---- */

unsigned sites_home(const struct sites *sites) {
    const struct map_sites *known = &sites->slots.newest->sites;
    return strcmp(known->names[known->home], names[1]) == 0;
}

struct node *sites_node_at(const struct sites *sites, uint16_t place) {
    return world_find(sites->world, sites->slots.newest->nodes[place].id);
}

struct node *sites_primary(const struct sites *sites, uint16_t shard) {
    return sites_node_at(sites, sites->slots.newest->shards[shard].primary);
}

struct node *sites_any_node(const struct sites *sites, unsigned site) {
    for (;;) {
        struct node *node = &sites->world->nodes[world_below(sites->world, sites->world->count)];
        if (site_of(node) == site) {
            return node;
        }
    }
}

struct node *sites_newest_node(const struct sites *sites, unsigned site) {
    struct node *best = sites_any_node(sites, site);
    FOR_NODES(sites, node) {
        if (site_of(node) == site && slots_node_runs(node) &&
            (!slots_node_runs(best) || node->map->index > best->map->index)) {
            best = node;
        }
    }
    return best;
}

/* ---- the operator ---- */

static void propose(struct node *node, const struct map_change *change) {
    if (slots_node_runs(node)) {
        world_propose(node, change, 1, WORLD_ANSWERS_MAX);
    }
}

void sites_switch(struct node *node, unsigned site) {
    struct map_change change = {.kind = MAP_SITE_SWITCH, .flag = true};
    memcpy(change.site, names[site], MAP_SITE_BYTES);
    propose(node, &change);
}

void sites_detach(struct sites *sites, struct node *node) {
    struct map_change change = {.kind = MAP_SITE_DETACH};
    memcpy(change.node, node->id.bytes, MAP_ID_BYTES);
    sites->was_detached = true;
    propose(node, &change);
}

void sites_promote(struct node *node, bool is_forced) {
    const uint64_t ticket = SITES_PROMOTION_TICKET + node->number;
    if (slots_node_runs(node) && !node->member->sites->promotion.is_active) {
        node->world->answers[ticket] = (struct answer){.is_there = false};
        member_promote_site(node->member, ticket, is_forced, world_clock(node));
    }
}

void sites_migrate(struct sites *sites, uint16_t slot) {
    const struct map *map = sites->slots.newest;
    if (map_moves_running(map) >= MIGRATIONS_MAX || map_move_of_slot(map, slot) != NULL) {
        return;
    }
    struct node *source = sites_primary(sites, map->slots[slot].owner);
    struct map_change change = {.kind = MAP_MOVE_BEGIN};
    memcpy(change.node, source->id.bytes, MAP_ID_BYTES);
    memcpy(change.peer, sites_primary(sites, !map->slots[slot].owner)->id.bytes, MAP_ID_BYTES);
    movers_name(change.move.id, ++sites->migrations);
    slot_set_add(&change.slots, slot);
    if (world_may_serve(source) && source->member->queue->proposals == NULL) {
        propose(source, &change);
    }
}

/* ---- time ---- */

void sites_run(struct sites *sites, uint64_t duration_ms) {
    struct world *world = sites->world;
    const uint64_t until_ms = world->now_ms + duration_ms;
    while (world->broken == NULL && world->now_ms < until_ms) {
        if (sites->migrates && world_below(world, MIGRATION_TURNS) == 0) {
            /* Low slots are chosen more often, so they go back and forth. */
            sites_migrate(sites, (uint16_t)world_below(world, 1 + world_below(world, DATA_SLOTS)));
        }
        sites_faults_turn(sites);
        world_turn(world);
        movers_turn(sites->movers);
        sites_check_protocol(sites);
        sites_data_turn(sites);
    }
}

void sites_await(struct sites *sites, bool (*holds)(const struct sites *), const char *what) {
    struct world *world = sites->world;
    const uint64_t until_ms = world->now_ms + AWAIT_MS_MAX;
    while (world->broken == NULL && !holds(sites)) {
        sites_run(sites, WORLD_TURN_MS);
        world_that(world, world->now_ms < until_ms, what);
    }
}

/* Whether the node has the role of its site, and nearly all of its primary's WAL. */
static bool is_healthy(const struct sites *sites, uint16_t place) {
    const size_t lag_max = 100;
    const struct map *map = sites->slots.newest;
    const struct map_node *known = &map->nodes[place];
    const struct node *node = sites_node_at(sites, place);
    const struct node *primary = sites_primary(sites, known->shard);
    const struct server *server = &primary->server;
    return is_same_group(node->map, map) && node->map->index == map->index && !known->has_failed &&
           node->member->queue->proposals == NULL && !node->member->sites->promotion.is_active &&
           node->member->sites->muted_until_ms <= world_clock(node) &&
           (map_is_standby(map, place) ? known->is_complete && !known->is_in_sync
                                       : known->is_in_sync) &&
           world_may_serve(primary) && server->standby.acknowledged > server->began &&
           server->standby.synced + lag_max > server->copy.count;
}

bool sites_are_healthy(const struct sites *sites) {
    const struct map *map = sites->slots.newest;
    bool are_healthy = !map->sites.is_switching && map_moves_running(map) == 0;
    for (uint16_t i = 0; are_healthy && i < map->nodes_count; i++) {
        are_healthy = is_healthy(sites, i);
    }
    return are_healthy;
}

void sites_recover(struct sites *sites) {
    struct world *world = sites->world;
    sites->migrates = false;
    sites_heal(sites);
    const uint64_t until_ms = world->now_ms + UINT64_C(2) * AWAIT_MS_MAX;
    uint64_t troubled_ms = world->now_ms;
    while (world->broken == NULL && world->now_ms < troubled_ms + QUIET_MS) {
        sites_run(sites, WORLD_TURN_MS);
        troubled_ms = sites_are_healthy(sites) ? troubled_ms : world->now_ms;
        world_that(world, world->now_ms < until_ms, "both sites recover when the faults stop");
    }
    slots_read_all(&sites->slots);
    sites->was_detached = false;
    sites->was_forced = false;
    sites->is_home_healthy = false;
    sites->migrates = true;
}

/* ---- lifecycle ---- */

struct sites *sites_new(uint64_t seed, struct sites_totals *totals) {
    /* Copies of each shard in the two sites. Four copies give a site the most voters possible. */
    static const size_t layouts[][2] = {{2, 2}, {1, 1}, {2, 2}, {2, 1}, {1, 2}, {2, 3}, {4, 2}};
    const size_t *copies = layouts[seed % (sizeof(layouts) / sizeof(layouts[0]))];
    struct world *world = world_new_varied(seed, SITES_SHARDS * (copies[0] + copies[1]));
    struct sites *sites = memory_alloc_zeroed(sizeof(*sites));
    sites->world = world;
    sites->totals = totals;
    world->quorum = copies[0] > 1 && copies[1] > 1 ? (uint16_t)(1 + world_below(world, 2)) : 1;
    world->ends_silent_links = world_below(world, 4) != 0;
    world->is_split = true; /* The checks of sites_protocol.c tell the generations apart. */
    FOR_NODES(sites, node) {
        world->network.zones[node->number] = node->number >= SITES_SHARDS * copies[0];
        memcpy(node->site, names[site_of(node)], MAP_SITE_BYTES);
    }
    world->network.round_trip_ms = ROUND_TRIP_MS;
    world->network.jitter_ms = JITTER_MS;
    distance_create_cluster(world, SITES_SHARDS);
    slots_init(&sites->slots, world);
    sites->movers = movers_new(&sites->slots);
    world->observer = sites_bus_observer(sites);
    return sites;
}

void sites_free(struct sites *sites) {
    sites->totals->migrated_slots += sites->slots.moved;
    sites->world->observer = (struct bus_observer){.context = NULL};
    FOR_NODES(sites, node) {
        map_return(sites->observed[node->number].map);
    }
    movers_free(sites->movers);
    slots_free(&sites->slots);
    buffer_free(&sites->arrivals);
    buffer_free(&sites->lost_writes);
    world_free(sites->world);
    memory_free(sites);
}
