/* Applies the changes of map_change.h to a topology. All versions must reach the same result. */
#include "base/memory.h"
#include "core/cluster/map/map_change.h"
#include "core/cluster/map/map_databases.h"
#include "core/cluster/map/map_sites.h"

struct application {
    struct map *map; /* the new one */
    uint64_t index_before;
    const struct map_change *change;
    struct buffer *report;
    uint16_t node; /* change->node, or MAP_NOBODY */
    uint16_t peer; /* likewise, where it is a node */
};

__attribute__((format(printf, 2, 3))) static bool refuse(struct application *apply,
                                                         const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    buffer_format_arguments(apply->report, format, arguments);
    va_end(arguments);
    return false;
}

static bool refuse_unknown(struct application *apply, const unsigned char id[MAP_ID_BYTES]) {
    char text[MAP_ID_TEXT_BYTES];
    return refuse(apply, "ERR Unknown node %s", map_id_format(text, id));
}

static struct map_shard *shard_of(struct application *apply, uint16_t node) {
    return &apply->map->shards[apply->map->nodes[node].shard];
}

static void clear_importing(struct map_slot *slot) {
    slot->importing_from = MAP_NOBODY;
    slot->importer = MAP_NOBODY;
}

static void move_place(uint16_t *place, uint16_t from, uint16_t to) {
    if (*place == from) {
        *place = to;
    }
}

/* Marks that name a node are given to another, or go. */
static void marks_move(struct map *map, uint16_t from, uint16_t to) {
    for (uint32_t i = 0; i < SLOTS; i++) {
        struct map_slot *slot = &map->slots[i];
        move_place(&slot->migrating_to, from, to);
        if (to == MAP_NOBODY && (slot->importer == from || slot->importing_from == from)) {
            clear_importing(slot);
        }
        move_place(&slot->importer, from, to);
        move_place(&slot->importing_from, from, to);
    }
}

static void close_gap(uint16_t *place, uint16_t gap) {
    if (*place != MAP_NOBODY && *place > gap) {
        (*place)--;
    }
}

/* The nodes behind this place have moved up by one: so do the marks that name them. */
static void marks_close_gap(struct map *map, uint16_t gap) {
    for (uint32_t i = 0; i < SLOTS; i++) {
        close_gap(&map->slots[i].migrating_to, gap);
        close_gap(&map->slots[i].importer, gap);
        close_gap(&map->slots[i].importing_from, gap);
    }
}

/* The shard's primary becomes another, in a new epoch. Slots that were on their way to or from the
 * one before it go on with this one, which has its keys. */
static void set_primary(struct application *apply, uint16_t shard, uint16_t node) {
    struct map *map = apply->map;
    marks_move(map, map->shards[shard].primary, node);
    map->shards[shard].primary = node;
    map->shards[shard].epoch = map->index;
    memset(map->shards[shard].granted, 0, MAP_ID_BYTES);
    map->nodes[node].is_in_sync = true;
}

static void set_epoch(struct map *map, struct map_shard *shard, uint64_t epoch) {
    shard->config_epoch = epoch;
    if (map->current_epoch < epoch) {
        map->current_epoch = epoch;
    }
}

/* Gives the slot to the shard, or to nobody, and clears the marks that no longer fit. */
static void set_owner(struct map *map, uint16_t slot, uint16_t shard) {
    struct map_slot *place = &map->slots[slot];
    if (place->owner != MAP_NOBODY) {
        map->shards[place->owner].slots--;
        map->slots_owned--;
    }
    if (shard != MAP_NOBODY) {
        map->shards[shard].slots++;
        map->slots_owned++;
    }
    if (place->owner != shard) {
        place->migrating_to = MAP_NOBODY;
        slot_set_remove(&map->moved, slot);
        map->is_anchored &= slot != SLOT_ANCHOR;
    }
    place->owner = shard;
    if (place->importer != MAP_NOBODY && map->nodes[place->importer].shard == shard) {
        clear_importing(place);
    }
}

/* ---- reserves ----
 *
 * Each confirmed write is on a quorum of a shard's in-sync set and reserves together. A change that
 * could break this rule ends the reserves of the shard.
 */

static void reserves_end(struct map *map, uint16_t shard) {
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        map->nodes[i].is_reserve &= map->nodes[i].shard != shard;
    }
}

/* Puts the node into the in-sync set, or takes it out. If its shard has reserves, a member that
 * leaves becomes one. */
static void set_in_sync(struct map *map, uint16_t node, bool is_in_sync) {
    struct map_node *place = &map->nodes[node];
    for (uint16_t i = 0; place->is_in_sync && !is_in_sync && i < map->nodes_count; i++) {
        place->is_reserve |= map->nodes[i].is_reserve && map->nodes[i].shard == place->shard;
    }
    /* If this entry elects a primary in the other site, this site can still be promoted. Otherwise
     * map_sites_settle() clears the flag again. */
    place->is_complete |= place->is_in_sync;
    place->is_in_sync = is_in_sync;
}

/* Ends the reserves of the shards that can confirm writes again. */
static void reserves_settle(struct map *map) {
    uint16_t members[MAP_NODES_MAX] = {0};
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        members[map->nodes[i].shard] += map->nodes[i].is_in_sync;
    }
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        struct map_node *node = &map->nodes[i];
        node->is_reserve &=
            !node->is_in_sync && members[node->shard] < map->shards[node->shard].quorum;
    }
}

/* ---- nodes ---- */

static bool apply_node_facts(struct application *apply) {
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    apply->map->nodes[apply->node].facts = apply->change->facts;
    return true;
}

/* Sets the standalone and Sentinel ports of a node. */
static bool apply_node_ports(struct application *apply) {
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    apply->map->nodes[apply->node].ports = apply->change->ports;
    return true;
}

/* Sets a node's entry in cluster-peers. */
static bool apply_node_listing(struct application *apply) {
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    apply->map->nodes[apply->node].listing = apply->change->listing;
    return true;
}

/* Refuses an entry that was planned for another topology. */
static bool apply_expect(struct application *apply) {
    return (apply->change->epoch == apply->index_before &&
            memcmp(apply->change->peer, apply->map->group, MAP_ID_BYTES) == 0) ||
           refuse(apply, "ERR The cluster topology has changed in the meantime");
}

/* The list of those that were removed; the oldest makes room. */
static void removed_add(struct map *map, const unsigned char id[MAP_ID_BYTES]) {
    if (map->removed_count == MAP_REMOVED_MAX) {
        map->removed_count--;
        memmove(map->removed, map->removed + 1, map->removed_count * (size_t)MAP_ID_BYTES);
    }
    memcpy(map->removed[map->removed_count++], id, MAP_ID_BYTES);
}

static void removed_take(struct map *map, const unsigned char id[MAP_ID_BYTES]) {
    for (uint16_t i = 0; i < map->removed_count; i++) {
        if (memcmp(map->removed[i], id, MAP_ID_BYTES) == 0) {
            map->removed_count--;
            memmove(map->removed + i, map->removed + i + 1,
                    (size_t)(map->removed_count - i) * MAP_ID_BYTES);
        }
    }
}

/* Makes the node the primary of a new shard, whose ID is the change's peer. */
static void shard_create(struct application *apply, uint16_t node) {
    struct map *map = apply->map;
    uint16_t shard = 0;
    while (map->shards[shard].epoch != 0) {
        shard++;
    }
    ASSERT(shard < map->nodes_count);
    map->nodes[node].shard = shard;
    map->shards[shard] = (struct map_shard){.primary = node, .quorum = 1};
    memcpy(map->shards[shard].id, apply->change->peer, MAP_ID_BYTES);
    map->shards_count++;
    set_primary(apply, shard, node);
}

/* Adds a node to the home site, as the primary of a new shard. */
static bool apply_node_add(struct application *apply) {
    struct map *map = apply->map;
    if (apply->node != MAP_NOBODY) {
        return apply_node_facts(apply); /* It asked twice. */
    }
    if (map->nodes_count == MAP_NODES_MAX) {
        return refuse(apply, "ERR The cluster already has the maximum of %d nodes", MAP_NODES_MAX);
    }
    removed_take(map, apply->change->node);
    uint16_t node = map->nodes_count++;
    map->nodes = memory_realloc(map->nodes, map->nodes_count * sizeof(map->nodes[0]));
    map->shards = memory_realloc(map->shards, map->nodes_count * sizeof(map->shards[0]));
    memset(&map->shards[node], 0, sizeof(map->shards[node]));
    map->nodes[node] = (struct map_node){.facts = apply->change->facts, .site = map->sites.home};
    memcpy(map->nodes[node].id, apply->change->node, MAP_ID_BYTES);
    shard_create(apply, node);
    return true;
}

static void shard_free(struct map *map, uint16_t shard) {
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        if (map->slots[slot].owner == shard) {
            set_owner(map, slot, MAP_NOBODY);
        }
    }
    map->shards[shard].epoch = 0;
    map->shards_count--;
}

/* The last place of the lists goes: a shard that stands there moves to a free one. */
static void shards_shrink(struct map *map) {
    uint16_t last = map->nodes_count;
    if (map->shards[last].epoch == 0) {
        return;
    }
    uint16_t to = 0;
    while (map->shards[to].epoch != 0) {
        to++;
    }
    map->shards[to] = map->shards[last];
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        move_place(&map->nodes[i].shard, last, to);
    }
    for (uint32_t i = 0; i < SLOTS; i++) {
        move_place(&map->slots[i].owner, last, to);
    }
}

/* Of a shard whose primary goes: a replica, rather one in sync. */
static uint16_t heir(const struct map *map, uint16_t shard) {
    uint16_t found = MAP_NOBODY;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        if (map->nodes[i].shard == shard && map->shards[shard].primary != i &&
            (found == MAP_NOBODY || (map->nodes[i].is_in_sync && !map->nodes[found].is_in_sync))) {
            found = i;
        }
    }
    return found;
}

/* A replica that is taken out by hand may be one of those that hold what a quorum acknowledged.
 * Until the others hold everything, and the primary sets the quorum anew (member_sync.c), nobody
 * succeeds it unless all of them have reported. */
static void set_leave(struct map *map, uint16_t node) {
    struct map_shard *shard = &map->shards[map->nodes[node].shard];
    if (map->nodes[node].is_in_sync && shard->primary != node && shard->quorum > 1) {
        shard->lacks_member = true;
    }
    if (map->nodes[node].is_in_sync || map->nodes[node].is_reserve) {
        reserves_end(map, map->nodes[node].shard);
    }
}

/* redis-cli --cluster del-node has a primary without slots forgotten before it gives its replicas
 * another one: until then one of them stands in its place. One that has slots and is there keeps
 * them: the map is everybody's, so nobody would serve them any more. */
static bool apply_node_remove(struct application *apply) {
    struct map *map = apply->map;
    uint16_t node = apply->node;
    if (node == MAP_NOBODY) {
        return map_was_removed(map, apply->change->node) ||
               refuse_unknown(apply, apply->change->node);
    }
    uint16_t shard = map->nodes[node].shard;
    set_leave(map, node);
    if (map->shards[shard].primary == node) {
        bool has_replicas = heir(map, shard) != MAP_NOBODY;
        if (has_replicas && map->shards[shard].slots > 0) {
            return refuse(apply, "ERR The node still has replicas. Give them another primary with "
                                 "CLUSTER FAILOVER or CLUSTER REPLICATE first");
        }
        if (map->shards[shard].slots > 0 && !map->nodes[node].has_failed) {
            return refuse(
                apply, "ERR The node owns slots. Migrate them to other nodes before removing it");
        }
        if (has_replicas) {
            set_primary(apply, shard, heir(map, shard));
        } else {
            shard_free(map, shard);
        }
    }
    removed_add(map, map->nodes[node].id);
    marks_move(map, node, MAP_NOBODY);
    map->nodes_count--;
    memmove(&map->nodes[node], &map->nodes[node + 1],
            (size_t)(map->nodes_count - node) * sizeof(map->nodes[0]));
    marks_close_gap(map, node);
    for (uint16_t i = 0; i <= map->nodes_count; i++) {
        if (map->shards[i].epoch != 0 && map->shards[i].primary > node) {
            map->shards[i].primary--;
        }
    }
    shards_shrink(map);
    return true;
}

static bool apply_node_health(struct application *apply) {
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    apply->map->nodes[apply->node].has_failed = apply->change->flag;
    return true;
}

static bool apply_no_failover(struct application *apply) {
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    apply->map->nodes[apply->node].no_failover = apply->change->flag;
    return true;
}

/* ---- slots ---- */

static bool apply_slots_add(struct application *apply) {
    struct map *map = apply->map;
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    if (!map_is_primary(map, apply->node)) {
        return refuse(apply, "ERR A replica cannot own slots");
    }
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        if (!slot_set_has(&apply->change->slots, slot)) {
            continue;
        }
        if (map->slots[slot].owner != MAP_NOBODY) {
            return refuse(apply, "ERR Slot %u is already busy", slot);
        }
        set_owner(map, slot, map->nodes[apply->node].shard);
    }
    return true;
}

static bool primary_has_failed(const struct map *map, uint16_t shard) {
    return map->nodes[map->shards[shard].primary].has_failed;
}

/* Refuses to take the anchor from a live shard whose whole databases have keys. */
static bool may_leave(struct application *apply, uint16_t slot) {
    const struct map *map = apply->map;
    return !map_keeps_slot(map, slot) || primary_has_failed(map, map->slots[slot].owner) ||
           refuse(apply, "ERR " MAP_ANCHOR_STAYS);
}

/* Of the slots, those that are the node's, and those of shards that are down: redis-cli --cluster
 * fix takes these over by deleting and adding them. */
static bool apply_slots_delete(struct application *apply) {
    static const unsigned char anybody[MAP_ID_BYTES];
    struct map *map = apply->map;
    bool is_anybodys = memcmp(apply->change->node, anybody, MAP_ID_BYTES) == 0;
    if (apply->node == MAP_NOBODY && !is_anybodys) {
        return refuse_unknown(apply, apply->change->node);
    }
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        if (!slot_set_has(&apply->change->slots, slot)) {
            continue;
        }
        uint16_t owner = map->slots[slot].owner;
        if (owner == MAP_NOBODY) {
            return refuse(apply, "ERR Slot %u is already unassigned", slot);
        }
        if (is_anybodys || owner == map->nodes[apply->node].shard ||
            primary_has_failed(map, owner)) {
            if (!may_leave(apply, slot)) {
                return false;
            }
            set_owner(map, slot, MAP_NOBODY);
        }
    }
    return true;
}

/* The other node of a mark, which must be a primary. */
static bool peer_is_primary(struct application *apply) {
    char text[MAP_ID_TEXT_BYTES];
    if (apply->peer == MAP_NOBODY) {
        return refuse(apply, "ERR I don't know about node %s",
                      map_id_format(text, apply->change->peer));
    }
    return map_is_primary(apply->map, apply->peer) ||
           refuse(apply, "ERR Target node is not a master");
}

static bool node_owns_slot(const struct application *apply) {
    return apply->map->slots[apply->change->slot].owner == apply->map->nodes[apply->node].shard;
}

/* Refuses SETSLOT for a slot that a running move still has to carry, or that must stay. */
static bool is_free_to_go(struct application *apply) {
    if (!may_leave(apply, apply->change->slot)) {
        return false;
    }
    const struct map_move *move = map_move_of_slot(apply->map, apply->change->slot);
    char text[MAP_ID_TEXT_BYTES];
    return move == NULL || refuse(apply,
                                  "ERR Slot %u is currently in an active atomic slot migration. "
                                  "Use CLUSTER MIGRATION CANCEL ID %s to cancel it",
                                  apply->change->slot, map_id_format(text, move->id));
}

/* SETSLOT MIGRATING. */
static bool apply_migrating(struct application *apply) {
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    if (!node_owns_slot(apply)) {
        return refuse(apply, "ERR I'm not the owner of hash slot %u", apply->change->slot);
    }
    if (!peer_is_primary(apply) || !is_free_to_go(apply)) {
        return false;
    }
    apply->map->slots[apply->change->slot].migrating_to = apply->peer;
    return true;
}

/* SETSLOT IMPORTING. */
static bool apply_importing(struct application *apply) {
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    if (node_owns_slot(apply)) {
        return refuse(apply, "ERR I'm already the owner of hash slot %u", apply->change->slot);
    }
    if (!peer_is_primary(apply) || !is_free_to_go(apply)) {
        return false;
    }
    struct map_slot *slot = &apply->map->slots[apply->change->slot];
    slot->importing_from = apply->peer;
    slot->importer = apply->node;
    slot_set_remove(&apply->map->moved, apply->change->slot); /* The importer's keys are no copy. */
    return true;
}

static bool apply_stable(struct application *apply) {
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    struct map_slot *slot = &apply->map->slots[apply->change->slot];
    if (node_owns_slot(apply)) {
        slot->migrating_to = MAP_NOBODY;
    } else if (slot->importer == apply->node) {
        clear_importing(slot);
    }
    return true;
}

/* SETSLOT NODE. */
static bool apply_slot_owner(struct application *apply) {
    struct map *map = apply->map;
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    if (!map_is_primary(map, apply->node)) {
        return refuse(apply, "ERR Target node is not a master");
    }
    if (!node_owns_slot(apply)) {
        if (!is_free_to_go(apply)) {
            return false;
        }
        bool was_imported = map->slots[apply->change->slot].importer == apply->node;
        set_owner(map, apply->change->slot, map->nodes[apply->node].shard);
        if (was_imported) {
            set_epoch(map, shard_of(apply, apply->node), map->current_epoch + 1);
        }
    } else {
        map->slots[apply->change->slot].migrating_to = MAP_NOBODY;
    }
    return true;
}

/* ---- shards ---- */

/* Moves the node and, if it is a primary, its replicas to the other shard. They are ordinary
 * members there. */
static void shard_join(struct application *apply, uint16_t from, uint16_t to) {
    struct map *map = apply->map;
    bool is_whole = map->shards[from].primary == apply->node;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        if (i == apply->node || (is_whole && map->nodes[i].shard == from)) {
            map->nodes[i].shard = to;
            map->nodes[i].is_in_sync = false;
            map->nodes[i].is_head = false;
            map->nodes[i].is_complete = false;
            map->nodes[i].listing.is_stand_in = false;
        }
    }
    if (is_whole) {
        shard_free(map, from);
    }
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        uint16_t importer = map->slots[slot].importer;
        if (importer != MAP_NOBODY && map->nodes[importer].shard == map->slots[slot].owner) {
            clear_importing(&map->slots[slot]);
        }
    }
}

static bool apply_replicate(struct application *apply) {
    struct map *map = apply->map;
    if (apply->node == MAP_NOBODY || apply->peer == MAP_NOBODY) {
        return refuse_unknown(apply, apply->node == MAP_NOBODY ? apply->change->node
                                                               : apply->change->peer);
    }
    if (apply->node == apply->peer) {
        return refuse(apply, "ERR Can't replicate myself");
    }
    if (!map_is_primary(map, apply->peer)) {
        return refuse(apply, "ERR I can only replicate a master, not a replica.");
    }
    uint16_t from = map->nodes[apply->node].shard;
    uint16_t to = map->nodes[apply->peer].shard;
    if (from != to) {
        if (map_is_primary(map, apply->node) && map->shards[from].slots > 0) {
            return refuse(apply, "ERR To set a master the node must be empty and without assigned "
                                 "slots.");
        }
        set_leave(map, apply->node);
        shard_join(apply, from, to);
    }
    map->nodes[apply->node].is_in_sync |= apply->change->flag;
    return true;
}

/* Makes a stand-in a spare again. The node will delete its copy, so no election may need it. */
static bool apply_release(struct application *apply) {
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    struct map_node *node = &apply->map->nodes[apply->node];
    if (!node->listing.is_stand_in || node->is_in_sync || node->is_reserve || node->is_head) {
        return refuse(apply, "ERR The node is not a stand-in, or its shard still depends on it");
    }
    node->listing.is_stand_in = false;
    node->listing.is_spare = true;
    node->listing.is_released = true;
    shard_create(apply, apply->node);
    return true;
}

/* Whoever proposed this knew another primary of the shard than it has. */
static bool refuse_epoch(struct application *apply) {
    return refuse(apply, "ERR The request is out of date: the shard's epoch is %llu, not %llu",
                  (unsigned long long)shard_of(apply, apply->node)->epoch,
                  (unsigned long long)apply->change->epoch);
}

static bool apply_promote(struct application *apply) {
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    struct map_node *node = &apply->map->nodes[apply->node];
    if (shard_of(apply, apply->node)->epoch != apply->change->epoch) {
        return refuse_epoch(apply);
    }
    if (!node->is_in_sync && !apply->change->flag) {
        return refuse(
            apply, "ERR The node is not an in-sync replica and may be missing acknowledged writes");
    }
    set_primary(apply, node->shard, apply->node);
    node->has_failed = false;
    set_epoch(apply->map, shard_of(apply, apply->node), apply->map->current_epoch + 1);
    return true;
}

static bool apply_succeed(struct application *apply) {
    struct map *map = apply->map;
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    struct map_shard *shard = shard_of(apply, apply->node);
    if (shard->epoch != apply->change->epoch) {
        return refuse_epoch(apply);
    }
    if (!map->nodes[apply->node].is_in_sync) {
        return refuse(
            apply, "ERR The node is not an in-sync replica and may be missing acknowledged writes");
    }
    set_in_sync(map, shard->primary, apply->change->flag);
    set_primary(apply, map->nodes[apply->node].shard, apply->node);
    memcpy(shard->granted, apply->change->peer, MAP_ID_BYTES);
    map->nodes[apply->node].has_failed = false;
    set_epoch(map, shard, map->current_epoch + 1);
    return true;
}

static bool apply_quorum(struct application *apply) {
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    if (shard_of(apply, apply->node)->epoch != apply->change->epoch) {
        return refuse_epoch(apply);
    }
    uint16_t quorum = apply->change->slot;
    shard_of(apply, apply->node)->quorum = quorum == 0 ? 1 : quorum;
    shard_of(apply, apply->node)->lacks_member = false;
    reserves_end(apply->map, apply->map->nodes[apply->node].shard);
    return true;
}

static bool apply_in_sync(struct application *apply) {
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    if (shard_of(apply, apply->node)->epoch != apply->change->epoch) {
        return refuse_epoch(apply);
    }
    if (!apply->change->flag && map_is_primary(apply->map, apply->node)) {
        return refuse(apply, "ERR The in-sync state of a primary cannot be changed");
    }
    set_in_sync(apply->map, apply->node, apply->change->flag);
    return true;
}

/* A primary stays in the set until a later change of the entry replaces it. */
static bool apply_reserve(struct application *apply) {
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    if (shard_of(apply, apply->node)->epoch != apply->change->epoch) {
        return refuse_epoch(apply);
    }
    struct map_node *node = &apply->map->nodes[apply->node];
    node->is_reserve |= node->is_in_sync;
    node->is_in_sync = map_is_primary(apply->map, apply->node);
    return true;
}

static bool apply_config_epoch(struct application *apply) {
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    struct map_shard *shard = shard_of(apply, apply->node);
    if (!apply->change->flag && apply->map->nodes_count > 1) {
        return refuse(apply, "ERR The user can assign a config epoch only when the node does not "
                             "know any other node.");
    }
    if (!apply->change->flag && shard->config_epoch != 0) {
        return refuse(apply, "ERR Node config epoch is already non-zero");
    }
    set_epoch(apply->map, shard, apply->change->epoch);
    return true;
}

static bool apply_epoch_bump(struct application *apply) {
    if (apply->node == MAP_NOBODY) {
        return refuse_unknown(apply, apply->change->node);
    }
    struct map *map = apply->map;
    struct map_shard *shard = shard_of(apply, apply->node);
    bool is_alone = shard->config_epoch == map->current_epoch && shard->config_epoch != 0;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        is_alone &= &map->shards[i] == shard || map->shards[i].epoch == 0 ||
                    map->shards[i].config_epoch != shard->config_epoch;
    }
    if (!is_alone) {
        set_epoch(map, shard, map->current_epoch + 1);
    }
    return true;
}

/* ---- moves ---- */

static bool apply_move(struct application *apply) {
    return map_moves_apply(apply->map, apply->change, apply->report);
}

/* Gives the slots to the move's target, under a new config epoch as after SETSLOT NODE. */
static bool apply_move_commit(struct application *apply) {
    struct map *map = apply->map;
    const struct slot_set *slots = &apply->change->slots;
    if (!apply_move(apply)) {
        return false;
    }
    uint16_t target = map_move_target(map, map_move_find(map, apply->change->move.id));
    const bool is_anchored = map->is_anchored;
    for (uint32_t slot = 0; (slot = slot_set_next(slots, slot)) < SLOTS; slot++) {
        set_owner(map, (uint16_t)slot, target);
    }
    map->is_anchored = is_anchored; /* The whole databases have gone with their slot. */
    slot_set_add_all(&map->moved, slots);
    reserves_end(map, target); /* They lack these slots. */
    set_epoch(map, &map->shards[target], map->current_epoch + 1);
    return true;
}

/* ---- databases ---- */

/* Replaces the set of sharded databases. */
static bool apply_sharded(struct application *apply) {
    return map_databases_shard(apply->map, &apply->change->databases, apply->report);
}

/* Sets the number of spread databases. */
static bool apply_spread(struct application *apply) {
    return map_databases_spread(apply->map, apply->change->epoch, apply->report);
}

/* Notes whether the whole databases have keys. Only the anchor's shard can know that. */
static bool apply_anchor(struct application *apply) {
    struct map *map = apply->map;
    if (apply->node == MAP_NOBODY ||
        map->nodes[apply->node].shard != map->slots[SLOT_ANCHOR].owner) {
        return refuse(apply, "ERR I'm not the owner of hash slot %u", SLOT_ANCHOR);
    }
    if (!apply->change->flag) {
        map->is_anchored = false;
        return true;
    }
    return map_databases_anchor(map, apply->change->epoch, apply->report);
}

/* ---- sites ---- */

static bool apply_site(struct application *apply) {
    return map_sites_apply(apply->map, apply->change, apply->report);
}

static bool (*const appliers[])(struct application *apply) = {
    [MAP_NODE_ADD] = apply_node_add,       [MAP_NODE_FACTS] = apply_node_facts,
    [MAP_NODE_REMOVE] = apply_node_remove, [MAP_NODE_HEALTH] = apply_node_health,
    [MAP_SLOTS_ADD] = apply_slots_add,     [MAP_SLOTS_DELETE] = apply_slots_delete,
    [MAP_MIGRATING] = apply_migrating,     [MAP_IMPORTING] = apply_importing,
    [MAP_STABLE] = apply_stable,           [MAP_SLOT_OWNER] = apply_slot_owner,
    [MAP_REPLICATE] = apply_replicate,     [MAP_PROMOTE] = apply_promote,
    [MAP_IN_SYNC] = apply_in_sync,         [MAP_CONFIG_EPOCH] = apply_config_epoch,
    [MAP_EPOCH_BUMP] = apply_epoch_bump,   [MAP_QUORUM] = apply_quorum,
    [MAP_SUCCEED] = apply_succeed,         [MAP_NO_FAILOVER] = apply_no_failover,
    [MAP_MOVE_BEGIN] = apply_move,         [MAP_MOVE_COMMIT] = apply_move_commit,
    [MAP_MOVE_RETRY] = apply_move,         [MAP_MOVE_FAIL] = apply_move,
    [MAP_MOVE_CANCEL] = apply_move,        [MAP_RESERVE] = apply_reserve,
    [MAP_SPREAD] = apply_spread,           [MAP_ANCHOR] = apply_anchor,
    [MAP_NODE_PORTS] = apply_node_ports,   [MAP_NODE_LISTING] = apply_node_listing,
    [MAP_EXPECT] = apply_expect,           [MAP_SHARDED] = apply_sharded,
    [MAP_NODE_SITE] = apply_site,          [MAP_SITE_HEAD] = apply_site,
    [MAP_SITE_COMPLETE] = apply_site,      [MAP_SITE_SWITCH] = apply_site,
    [MAP_SITE_DETACH] = apply_site,        [MAP_RELEASE] = apply_release,
};

static bool has_gaps(const struct map *map) {
    uint16_t i = 0;
    while (i < map->shards_count && map->shards[i].epoch != 0) {
        i++;
    }
    return i < map->shards_count;
}

/* Shards that are used come first, in the order that they had: who has read the map's bytes has no
 * gaps either, and shards that come take the same places everywhere. */
static void close_gaps(struct map *map) {
    uint16_t places[MAP_NODES_MAX];
    uint16_t count = 0;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        places[i] = count;
        if (map->shards[i].epoch != 0) {
            map->shards[count++] = map->shards[i];
        }
    }
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        map->shards[i].epoch = i < count ? map->shards[i].epoch : 0;
        map->nodes[i].shard = places[map->nodes[i].shard];
    }
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        uint16_t *owner = &map->slots[slot].owner;
        *owner = *owner == MAP_NOBODY ? (uint16_t)MAP_NOBODY : places[*owner];
    }
}

struct map *map_change_apply(const struct map *map, uint64_t index, struct span entry,
                             struct buffer *report) {
    struct map_change *change = memory_alloc(sizeof(*change));
    struct application apply = {
        .map = map_copy(map), .index_before = map->index, .change = change, .report = report};
    apply.map->index = index;
    bool is_done = true;
    uint32_t count = 0;
    while (is_done && entry.length > 0) {
        if (count++ == MAP_CHANGES_MAX || !map_change_read(&entry, change)) {
            is_done = refuse(&apply,
                             "ERR The Raft log entry contains an invalid cluster topology change");
            break;
        }
        ASSERT(change->kind < sizeof(appliers) / sizeof(appliers[0]));
        apply.node = map_find(apply.map, change->node);
        apply.peer = map_find(apply.map, change->peer);
        is_done = map_sites_admit(apply.map, change, report) && appliers[change->kind](&apply);
    }
    memory_free(change);
    if (!is_done) {
        map_return(apply.map);
        return NULL;
    }
    if (has_gaps(apply.map)) {
        close_gaps(apply.map);
    }
    reserves_settle(apply.map);
    map_moves_settle(apply.map);
    map_lookup_renew(apply.map);
    map_listings_settle(apply.map);
    map_sites_settle(apply.map);
    map_check(apply.map);
    return apply.map;
}
