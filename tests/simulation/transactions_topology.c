/* The cluster topology of transactions_simulation.c. TAKEOVER, OVERRIDE, merges and the replacement
 * of a shard change a real map with the server's code. There is no consensus: a change commits at
 * once, and the primaries learn of it later. */
#include "core/cluster/map/map_merge.h"
#include "core/cluster/map/map_rejoin.h"
#include "tests/simulation/transactions_world.h"

#define NEWS_MAX 6 /* the usual time until a primary learns of a change */
#define LATE_NEWS_MAX 400
#define FIRST_INDEX_MAX 200

/* ---- views ---- */

static uint64_t epoch_of(const void *context, const unsigned char *shard) {
    const struct view *view = context;
    ASSERT(shard[0] < SHARDS);
    return memcmp(view->ids[shard[0]], shard, PROMISE_SHARD_BYTES) == 0 ? view->epochs[shard[0]]
                                                                        : 0;
}

struct step_topology topology_of(const struct view *view) {
    return (struct step_topology){.group = view->group, .context = view, .epoch_of = epoch_of};
}

static struct view view_of(const struct map *map) {
    struct view view = {.epochs = {0}};
    memcpy(view.group, map->group, MAP_ID_BYTES);
    for (uint16_t i = 0; i < map->shards_count; i++) {
        const struct map_shard *shard = &map->shards[i];
        memcpy(view.ids[shard->id[0]], shard->id, MAP_ID_BYTES);
        view.epochs[shard->id[0]] = shard->epoch;
        view.primaries[shard->id[0]] = map->nodes[shard->primary].id[1] - 1U;
    }
    return view;
}

void topology_learn(struct world *world, uint32_t index) {
    struct shard *shard = &world->shards[index];
    if (map_find_shard(world->map, shard->id) != MAP_NOBODY) {
        shard->view = view_of(world->map);
    }
    shard->learns = NEVER;
}

/* Schedules the news of a change. One primary in `late_odds` learns of it late. */
static void announce(struct world *world, uint32_t late_odds) {
    for (struct shard *shard = world->shards; shard < world->shards + SHARDS; shard++) {
        if (shard->learns == NEVER) {
            shard->learns = within(world, below(world, late_odds) == 0 ? LATE_NEWS_MAX : NEWS_MAX);
        }
    }
}

/* ---- maps ---- */

/* Returns a change that concerns a member of a shard. */
static struct map_change change_of(enum map_change_kind kind, const struct shard *shard,
                                   uint32_t member) {
    return (struct map_change){.kind = kind, .node = {shard->id[0], (unsigned char)(member + 1)}};
}

/* Replaces the map with the result of the entry, and frees the entry. */
static void apply(struct map **map, struct buffer *entry) {
    struct buffer report = BUFFER_EMPTY;
    struct map *next = map_change_apply(*map, (*map)->index + 1, buffer_span(entry), &report);
    ASSERT(next != NULL);
    map_return(*map);
    *map = next;
    buffer_free(entry);
}

/* Appends the changes that add the shard's primary and replica. */
static void put_shard(const struct shard *shard, struct buffer *entry) {
    struct map_change primary = change_of(MAP_NODE_ADD, shard, shard->primary);
    struct map_change replica = change_of(MAP_NODE_ADD, shard, (shard->primary + 1) % MEMBERS);
    memcpy(primary.peer, shard->id, MAP_ID_BYTES);
    map_change_write(&primary, entry);
    map_change_write(&replica, entry);
    replica.kind = MAP_REPLICATE;
    memcpy(replica.peer, primary.node, MAP_ID_BYTES);
    map_change_write(&replica, entry);
}

/* Fills the bytes with random values. */
static void draw(struct world *world, unsigned char *bytes, size_t length) {
    for (size_t i = 0; i < length; i++) {
        bytes[i] = (unsigned char)random_next(&world->random);
    }
}

/* Creates a cluster of the shards in the mask, whose consensus log has a random length. */
static struct map *create_cluster(struct world *world, unsigned shards) {
    unsigned char group[MAP_ID_BYTES];
    struct buffer entry = BUFFER_EMPTY;
    draw(world, group, sizeof(group));
    struct map *map = map_new(group);
    map->index = below(world, FIRST_INDEX_MAX);
    for (uint32_t i = 0; i < SHARDS; i++) {
        if (has_bit(shards, i)) {
            put_shard(&world->shards[i], &entry);
        }
    }
    apply(&map, &entry);
    for (uint32_t i = 0; i < SHARDS; i++) {
        if (has_bit(shards, i)) {
            world->shards[i].view = view_of(map);
        }
    }
    return map;
}

void topology_begin(struct world *world) {
    for (uint32_t i = 0; i < SHARDS; i++) {
        world->shards[i].id[0] = (unsigned char)i;
        draw(world, world->shards[i].id + 1, MAP_ID_BYTES - 1);
    }
    world->map = create_cluster(world, ~(1U << world->newcomer));
    world->newcomer_map = create_cluster(world, 1U << world->newcomer);
}

void topology_end(struct world *world) {
    map_return(world->map);
    map_return(world->newcomer_map);
}

/* ---- changes ---- */

void topology_promote(struct world *world, uint32_t index) {
    struct shard *shard = &world->shards[index];
    struct map_shard *place = &world->map->shards[map_find_shard(world->map, shard->id)];
    struct map_change change = change_of(MAP_PROMOTE, shard, shard->primary);
    struct buffer entry = BUFFER_EMPTY;
    if (shard->failure == FAULT_TAKEOVER) {
        change.epoch = place->epoch;
        change.flag = true;
        map_change_write(&change, &entry);
        apply(&world->map, &entry);
    } else if (shard->failure == FAULT_REPLACEMENT) {
        for (uint32_t member = 0; member < MEMBERS; member++) {
            change = change_of(MAP_NODE_REMOVE, shard, member);
            map_change_write(&change, &entry);
        }
        draw(world, shard->id + 1, MAP_ID_BYTES - 1);
        put_shard(shard, &entry);
        apply(&world->map, &entry);
    } else {
        /* Ordinary failovers are too frequent to copy the map for each. */
        place->primary = map_find(world->map, change.node);
        place->epoch = ++world->map->index;
        world->map->nodes[place->primary].is_in_sync = true;
    }
    announce(world, shard->failure >= FAULT_TAKEOVER ? 2 : 20);
    topology_learn(world, index);
}

void topology_override(struct world *world) {
    unsigned char group[MAP_ID_BYTES];
    draw(world, group, sizeof(group));
    map_override(world->map, group);
    announce(world, 20);
}

void topology_merge(struct world *world) {
    struct map *other =
        world->newcomer_map != NULL ? world->newcomer_map : create_cluster(world, 0);
    const bool is_adopted = world->newcomer_map == NULL || below(world, 2) == 0;
    const struct map *target = is_adopted ? other : world->map;
    struct buffer report = BUFFER_EMPTY;
    struct map *merged =
        map_merge(target, target->index + 1, is_adopted ? world->map : other, &report);
    ASSERT(merged != NULL);
    map_return(other);
    map_return(world->map);
    world->map = merged;
    world->newcomer_map = NULL;
    announce(world, 2);
}
