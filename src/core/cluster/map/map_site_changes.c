/* The changes of the topology that concern sites: see map_sites.h. These functions run in the
 * middle of an entry, so they cannot use the topology's lookup unless they say otherwise. */
#include "base/bytes.h"
#include "core/cluster/map/map_change.h"
#include "core/cluster/map/map_sites.h"

/* A cut-off home site keeps raising its epochs. A promotion skips ahead of them by this much. */
#define PROMOTION_EPOCH_GAP 1000000

__attribute__((format(printf, 2, 3))) static bool refuse(struct buffer *report, const char *format,
                                                         ...) {
    va_list arguments;
    va_start(arguments, format);
    buffer_format_arguments(report, format, arguments);
    va_end(arguments);
    return false;
}

/* Whether the site has nodes, and this stored name. */
static bool is_named(const struct map *map, unsigned site, const char *name) {
    return map_site_nodes(map, site) > 0 && strcmp(map->sites.names[site], name) == 0;
}

/* ---- the site of a node ---- */

/* Whether a key-by-key migration is in progress. */
static bool has_marks(const struct map *map) {
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        if (map->slots[slot].migrating_to != MAP_NOBODY ||
            map->slots[slot].importer != MAP_NOBODY) {
            return true;
        }
    }
    return false;
}

/* Whether the name leaves the node in its site. A member that gains a name gives it to its unnamed
 * site, so an existing cluster can be labeled node by node. */
static bool keeps_site(const struct map *map, uint16_t node, const char *name, bool is_newcomer) {
    const unsigned site = map->nodes[node].site;
    const char *own_name = map->sites.names[site];
    const bool may_rename = map_site_nodes(map, site) == 1 || (own_name[0] == '\0' && !is_newcomer);
    return strcmp(own_name, name) == 0 || (may_rename && !is_named(map, !site, name));
}

bool map_site_is_kept(const struct map *map, uint16_t node, const char *name) {
    return keeps_site(map, node, name, false);
}

/* Puts a node into the named site, or names its site. */
static bool apply_node_site(struct map *map, uint16_t node, const struct map_change *change,
                            struct buffer *report) {
    struct map_node *place = &map->nodes[node];
    const uint8_t other = !place->site;
    char *own_name = map->sites.names[place->site];
    const bool names_other = is_named(map, other, change->site);
    if (keeps_site(map, node, change->site, change->flag)) {
        memcpy(own_name, change->site, MAP_SITE_BYTES);
        return true;
    }
    if (!names_other && map_site_nodes(map, other) > 0) {
        return refuse(report, "ERR A cluster has at most two sites. Set cluster-site to %s or %s",
                      map_site_name(map, 0), map_site_name(map, 1));
    }
    if (map_is_primary(map, node) && map->shards[place->shard].slots > 0) {
        return refuse(report, "ERR A primary with slots cannot change its cluster-site");
    }
    if (has_marks(map)) {
        return refuse(report, "ERR Finish the CLUSTER SETSLOT migration before adding a site");
    }
    memcpy(map->sites.names[other], change->site, MAP_SITE_BYTES);
    place->site = other;
    return true;
}

/* ---- heads and complete nodes ---- */

/* Appoints a head or changes whether a node is complete. Only the current primary may do so. */
static bool apply_flag(struct map *map, uint16_t node, const struct map_change *change,
                       struct buffer *report) {
    const uint16_t shard = map->nodes[node].shard;
    if (map->shards[shard].epoch != change->epoch ||
        map->shards[shard].primary != map_find(map, change->peer)) {
        return refuse(report, "ERR The request is out of date: the node has another primary");
    }
    if (change->kind == MAP_SITE_COMPLETE) {
        map->nodes[node].is_complete = change->flag;
        return true;
    }
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        map->nodes[i].is_head = map->nodes[i].shard == shard ? i == node : map->nodes[i].is_head;
    }
    return true;
}

/* Stops waiting for the remote nodes. Without a head they receive no WAL until they have the
 * current topology, so they never see the deletion of a slot that they believe to own. */
static void detach(struct map *map) {
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        map->nodes[i].is_head = false;
        map->nodes[i].is_complete = false;
    }
}

/* ---- switchover ---- */

/* Checks that the site has enough usable copies of each shard for its write quorum. */
static bool can_take_over(const struct map *map, unsigned site, struct buffer *report) {
    uint32_t copies[MAP_NODES_MAX] = {0};
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_node *node = &map->nodes[i];
        copies[node->shard] +=
            node->site == site && !node->has_failed && (node->is_complete || node->is_in_sync);
    }
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_shard *shard = &map->shards[map->nodes[i].shard];
        const uint32_t found = copies[map->nodes[i].shard];
        if (shard->primary == i && shard->slots > 0 && found < shard->quorum) {
            char text[MAP_ID_TEXT_BYTES];
            return refuse(report,
                          "ERR Site %s has %u complete and reachable replicas of primary %s, but "
                          "needs %u",
                          map_site_name(map, site), found, map_id_format(text, map->nodes[i].id),
                          shard->quorum);
        }
    }
    return true;
}

/* Begins a switchover to the named site, or ends it. Turning back is always allowed. */
static bool apply_switch(struct map *map, const struct map_change *change, struct buffer *report) {
    struct map_sites *sites = &map->sites;
    const uint8_t standby = !sites->home;
    if (is_named(map, sites->home, change->site)) {
        sites->is_switching &= change->flag;
        return true;
    }
    if (!change->flag || !is_named(map, standby, change->site)) {
        return refuse(report, "ERR The cluster has no site with this name");
    }
    if (!sites->is_switching && !can_take_over(map, standby, report)) {
        return false;
    }
    sites->home = standby;
    sites->is_switching = true;
    return true;
}

bool map_sites_apply(struct map *map, const struct map_change *change, struct buffer *report) {
    if (change->kind == MAP_SITE_SWITCH) {
        return apply_switch(map, change, report);
    }
    const uint16_t node = map_find(map, change->node);
    if (node == MAP_NOBODY) {
        char text[MAP_ID_TEXT_BYTES];
        return refuse(report, "ERR Unknown node %s", map_id_format(text, change->node));
    }
    if (change->kind == MAP_SITE_DETACH) {
        detach(map);
        return true;
    }
    return change->kind == MAP_NODE_SITE ? apply_node_site(map, node, change, report)
                                         : apply_flag(map, node, change, report);
}

/* ---- other changes ---- */

/* Whether the node's shard has a node in the site. */
static bool shard_reaches(const struct map *map, uint16_t node, unsigned site) {
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        if (map->nodes[i].shard == map->nodes[node].shard && map->nodes[i].site == site) {
            return true;
        }
    }
    return false;
}

/* Checks that the node's shard may receive slots. */
static bool admit_owner(struct map *map, uint16_t node, bool is_migration, struct buffer *report) {
    if (node == MAP_NOBODY) {
        return true; /* The change itself reports this. */
    }
    if (map->slots_owned == 0) {
        map->sites.home = map->nodes[node].site;
    }
    if (!shard_reaches(map, node, map->sites.home)) {
        return refuse(report, "ERR Only nodes of the home site, %s, can own slots",
                      map_site_name(map, map->sites.home));
    }
    if (is_migration && map_has_complete_node(map) && !shard_reaches(map, node, !map->sites.home)) {
        return refuse(report, "ERR The target shard has no replica in site %s. Add one first",
                      map_site_name(map, !map->sites.home));
    }
    return true;
}

bool map_sites_admit(struct map *map, const struct map_change *change, struct buffer *report) {
    if (!map_sites_are_used(map)) {
        return true;
    }
    switch (change->kind) {
    case MAP_MIGRATING:
    case MAP_IMPORTING:
        /* The standby site could receive the deletion of a key without its copy. */
        return map_site_nodes(map, !map->sites.home) == 0 ||
               refuse(report, "ERR Key-by-key migration is not possible with a standby site. Use "
                              "tarn-cluster or CLUSTER MIGRATESLOTS");
    case MAP_SLOTS_ADD:
        return slot_set_is_empty(&change->slots) ||
               admit_owner(map, map_find(map, change->node), false, report);
    case MAP_SLOT_OWNER:
        return admit_owner(map, map_find(map, change->node), false, report);
    case MAP_MOVE_BEGIN:
        return admit_owner(map, map_find(map, change->peer), true, report);
    default:
        return true;
    }
}

void map_sites_settle(struct map *map) {
    struct map_sites *sites = &map->sites;
    if (map->nodes_count > 0 && map_site_nodes(map, sites->home) == 0) {
        sites->home = !sites->home;
    }
    sites->has_standby = map_site_nodes(map, !sites->home) > 0;
    sites->is_switching &= sites->has_standby;
    if (sites->has_standby && sites->generation.cluster == 0) {
        sites->generation.cluster = bytes_load_u64(map->group) | 1;
    }
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        struct map_node *node = &map->nodes[i];
        const bool is_remote = map_is_remote(map, i);
        node->is_head &= is_remote;
        node->is_complete = is_remote && (node->is_complete || node->is_in_sync);
        /* A proposal from before a switchover was turned back may arrive after its end. */
        sites->is_switching |= is_remote && node->is_in_sync && map_is_standby(map, i) &&
                               map->shards[node->shard].slots > 0;
        if (is_remote && node->is_reserve && map_is_standby(map, i)) {
            /* The election rule holds only for all reserves together. */
            MAP_FOR_SHARD(map, node->shard, mate) {
                map->nodes[mate].is_reserve = false;
            }
        }
    }
}

/* ---- promotion ---- */

/* Fails the running migrations. The lost site may have committed more of their slots, so keys of
 * those slots on the target are kept for replay, and not deleted as a mere copy. */
static void abandon_migrations(struct map *map) {
    struct slot_set settled = map->moved;
    for (uint16_t i = 0; i < map->moves_count; i++) {
        if (map->moves[i].state == MAP_MOVE_RUNNING) {
            slot_set_remove_all(&settled, &map->moves[i].left);
        }
    }
    map_moves_abandon(map, "The standby site was promoted");
    map->moved = settled;
}

void map_sites_promote(struct map *map, const struct map_promotion *promotion) {
    memcpy(map->group, promotion->group, MAP_ID_BYTES);
    map->index += PROMOTION_EPOCH_GAP;
    map->current_epoch += PROMOTION_EPOCH_GAP;
    map->sites.home = promotion->site;
    map->sites.is_switching = false;
    map->sites.generation.number++;
    map->sites.generation.nonce = bytes_load_u64(map->group);
    abandon_migrations(map);
    detach(map);
    for (uint16_t i = 0; i < map->shards_count; i++) {
        struct map_shard *shard = &map->shards[i];
        const uint16_t primary = promotion->primaries[i].node;
        shard->primary = primary == MAP_NOBODY ? shard->primary : primary;
        shard->epoch = map->index;
        shard->config_epoch = ++map->current_epoch;
        shard->lacks_member = false;
        memcpy(shard->granted, promotion->primaries[i].start, MAP_ID_BYTES);
    }
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        map->nodes[i].is_in_sync = map_is_primary(map, i);
        map->nodes[i].is_reserve = false;
        map->nodes[i].has_failed = map_is_standby(map, i);
    }
    map_check(map);
}
