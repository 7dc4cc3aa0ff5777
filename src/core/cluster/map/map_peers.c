#include "core/cluster/map/map_peers.h"

#include "base/bytes.h"
#include "core/cluster/map/map_change.h"
#include "core/cluster/map/map_sites.h"
#include "core/cluster/map/placement.h"

/* ---- writing changes ---- */

void map_peers_put(const struct map *map, const struct map_node *node, struct map_change *change,
                   struct buffer *changes) {
    if (changes->length == 0) {
        struct map_change expectation = {.kind = MAP_EXPECT, .epoch = map->index};
        memcpy(expectation.peer, map->group, MAP_ID_BYTES);
        map_change_write(&expectation, changes);
    }
    memcpy(change->node, node->id, MAP_ID_BYTES);
    map_change_write(change, changes);
}

void map_peers_put_replica(const struct map *map, const struct map_node *node, uint16_t primary,
                           struct buffer *changes) {
    struct map_change change = {.kind = MAP_REPLICATE};
    memcpy(change.peer, map->nodes[primary].id, MAP_ID_BYTES);
    map_peers_put(map, node, &change, changes);
}

void map_peers_relist(const struct map *map, uint16_t node, struct map_listing listing,
                      struct buffer *changes) {
    map_peers_put(map, &map->nodes[node],
                  &(struct map_change){.kind = MAP_NODE_LISTING, .listing = listing}, changes);
}

void map_peers_release(const struct map *map, uint16_t node, struct buffer *changes) {
    /* Watermarks are tied to a shard's ID, so the ID must differ from the node's earlier ones. */
    struct map_change change = {.kind = MAP_RELEASE};
    for (size_t i = 0; i < MAP_ID_BYTES; i++) {
        change.peer[i] = map->nodes[node].id[i] ^ map->group[i];
    }
    bytes_store_u64(change.peer, bytes_load_u64(change.peer) ^ map->index);
    map_peers_put(map, &map->nodes[node], &change, changes);
}

/* ---- admission ---- */

bool map_is_forming(const struct map *map) {
    for (uint16_t i = 0; map->slots_owned == 0 && i < map->nodes_count; i++) {
        if (map->nodes[i].listing.is_initial) {
            return true;
        }
    }
    return false;
}

/* A node that has not told its peer name is recognized by its announced address. */
static bool is_same_peer(const struct map_node *a, const struct map_node *b) {
    if (a->listing.name != 0 && b->listing.name != 0) {
        return a->listing.name == b->listing.name;
    }
    return a->facts.bus_port == b->facts.bus_port &&
           strcmp(a->facts.hostname, b->facts.hostname) == 0 &&
           (a->facts.hostname[0] != '\0' || placement_is_one_host(&a->facts, &b->facts));
}

uint16_t map_peers_predecessor(const struct map *map, const struct map_node *newcomer) {
    uint16_t found = MAP_NOBODY;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_node *node = &map->nodes[i];
        if (!node->listing.is_replaced && node->site == newcomer->site &&
            is_same_peer(node, newcomer) && (found == MAP_NOBODY || node->has_failed)) {
            found = i;
        }
    }
    return found;
}

bool map_peers_site_fits(const struct map *map, const struct map_node *newcomer,
                         const char *site_name) {
    const unsigned other = !newcomer->site;
    if (map_site_nodes(map, other) > 0 && strcmp(site_name, map->sites.names[other]) == 0) {
        return false;
    }
    const char *stored = map->sites.names[newcomer->site];
    return map_site_nodes(map, newcomer->site) == 0 || strcmp(site_name, stored) == 0 ||
           ((site_name[0] == '\0' || stored[0] == '\0') &&
            map_peers_predecessor(map, newcomer) != MAP_NOBODY);
}

void map_peers_admit(const struct map *map, const struct map_node *newcomer, const char *site_name,
                     struct buffer *changes) {
    struct map_change change = {
        .kind = MAP_NODE_ADD, .facts = newcomer->facts, .listing = newcomer->listing};
    /* The node's shard needs a unique id that differs from the node's. */
    for (size_t i = 0; i < MAP_ID_BYTES; i++) {
        change.peer[i] = newcomer->id[i] ^ map->group[i];
    }
    map_peers_put(map, newcomer, &change, changes);
    change.kind = MAP_NODE_LISTING;
    change.listing.is_spare = true;
    change.listing.is_initial = map_is_vacant(map) || map_is_forming(map);
    map_peers_put(map, newcomer, &change, changes);
    if (newcomer->site != map->sites.home) {
        change.kind = MAP_NODE_SITE;
        change.flag = true;
        map_site_name_set(
            change.site,
            span_of_string(map_has_standby(map) ? map->sites.names[newcomer->site] : site_name));
        map_peers_put(map, newcomer, &change, changes);
    }

    const uint16_t old = map_peers_predecessor(map, newcomer);
    if (old == MAP_NOBODY || !map->nodes[old].has_failed) {
        return;
    }
    struct map_listing listing = map->nodes[old].listing;
    listing.is_replaced = true;
    map_peers_relist(map, old, listing, changes);
    if (!listing.is_spare) {
        map_peers_put_replica(map, newcomer, map_primary_of(map, old), changes);
    }
    if (listing.is_stand_in) {
        change.kind = MAP_NODE_LISTING;
        change.listing.is_stand_in = true;
        map_peers_put(map, newcomer, &change, changes);
    }
}
