#include "core/cluster/map/map_peers.h"

#include "core/cluster/map/map_change.h"
#include "core/cluster/map/map_sites.h"
#include "core/cluster/map/placement.h"

/* ---- writing changes ---- */

/* Appends a change that concerns the node. The first change of a plan gets its precondition. */
static void put(const struct map *map, const struct map_node *node, struct map_change *change,
                struct buffer *changes) {
    if (changes->length == 0) {
        struct map_change expectation = {.kind = MAP_EXPECT, .epoch = map->index};
        memcpy(expectation.peer, map->group, MAP_ID_BYTES);
        map_change_write(&expectation, changes);
    }
    memcpy(change->node, node->id, MAP_ID_BYTES);
    map_change_write(change, changes);
}

static void put_replica(const struct map *map, const struct map_node *node, uint16_t primary,
                        struct buffer *changes) {
    struct map_change change = {.kind = MAP_REPLICATE};
    memcpy(change.peer, map->nodes[primary].id, MAP_ID_BYTES);
    put(map, node, &change, changes);
}

void map_peers_relist(const struct map *map, uint16_t node, struct map_listing listing,
                      struct buffer *changes) {
    put(map, &map->nodes[node], &(struct map_change){.kind = MAP_NODE_LISTING, .listing = listing},
        changes);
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
    put(map, newcomer, &change, changes);
    change.kind = MAP_NODE_LISTING;
    change.listing.is_spare = true;
    change.listing.is_initial = map_is_vacant(map) || map_is_forming(map);
    put(map, newcomer, &change, changes);
    if (newcomer->site != map->sites.home) {
        change.kind = MAP_NODE_SITE;
        change.flag = true;
        map_site_name_set(
            change.site,
            span_of_string(map_has_standby(map) ? map->sites.names[newcomer->site] : site_name));
        put(map, newcomer, &change, changes);
    }

    const uint16_t old = map_peers_predecessor(map, newcomer);
    if (old == MAP_NOBODY || !map->nodes[old].has_failed) {
        return;
    }
    struct map_listing listing = map->nodes[old].listing;
    listing.is_replaced = true;
    map_peers_relist(map, old, listing, changes);
    if (!listing.is_spare) {
        put_replica(map, newcomer, map_primary_of(map, old), changes);
    }
}

/* ---- the leader's plan ---- */

struct plan {
    const struct map_peers_view *view;
    const struct map *map;
    struct buffer *changes;
    struct buffer *note;
    unsigned site;                  /* whose spares are being placed */
    uint16_t spares[MAP_NODES_MAX]; /* those that can be placed now */
    size_t spare_count;
    bool replaces_lost; /* members that are MAP_LOST do not count as copies */
};

/* Whether the shard owns slots or is receiving some. */
static bool may_have_data(const struct map *map, uint16_t shard) {
    struct slot_set arriving = {.bits = {0}};
    map_add_arriving_slots(map, shard, &arriving);
    bool has = map->shards[shard].slots > 0 || !slot_set_is_empty(&arriving);
    for (uint32_t slot = 0; !has && slot < SLOTS; slot++) {
        has = map->slots[slot].importer == map->shards[shard].primary;
    }
    return has;
}

/* Removes one replaced member that its shard no longer depends on. */
static bool remove_replaced(const struct plan *plan) {
    const struct map *map = plan->map;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_node *node = &map->nodes[i];
        if (!node->listing.is_replaced) {
            continue;
        }
        const bool is_needed = node->is_in_sync || node->is_reserve || node->is_complete ||
                               plan->view->presence[map_primary_of(map, i)] != MAP_PRESENT;
        if (!is_needed || !may_have_data(map, node->shard)) {
            char id[MAP_ID_TEXT_BYTES];
            put(map, node, &(struct map_change){.kind = MAP_NODE_REMOVE}, plan->changes);
            buffer_format(plan->note, "Removing node %s, which an empty node has replaced.",
                          map_id_format(id, node->id));
            return true;
        }
    }
    return false;
}

/* Lists the site's spares in the order of cluster-peers. */
static void find_spares(struct plan *plan) {
    const struct map_node *nodes = plan->map->nodes;
    for (uint16_t i = 0; i < plan->map->nodes_count; i++) {
        if (!nodes[i].listing.is_spare || nodes[i].site != plan->site ||
            plan->view->presence[i] != MAP_PRESENT || may_have_data(plan->map, nodes[i].shard)) {
            continue;
        }
        size_t at = plan->spare_count++;
        while (at > 0 && nodes[plan->spares[at - 1]].listing.position > nodes[i].listing.position) {
            plan->spares[at] = plan->spares[at - 1];
            at--;
        }
        plan->spares[at] = i;
    }
}

/* Sums how close the node is to the others, by zone and then by host. */
static uint32_t nearness(const struct map *map, uint16_t node, const uint16_t *others,
                         size_t count) {
    uint32_t sum = 0;
    for (size_t i = 0; i < count; i++) {
        sum += placement_nearness(&map->nodes[node].facts, &map->nodes[others[i]].facts);
    }
    return sum;
}

/* Takes the spare that is farthest from the members. A tie goes to the zone with the most spares,
 * which would otherwise be left to share the last shard. */
static uint16_t take_spare(struct plan *plan, const uint16_t *members, size_t count) {
    size_t best = 0;
    uint64_t lowest = UINT64_MAX;
    for (size_t i = 0; i < plan->spare_count; i++) {
        const uint16_t spare = plan->spares[i];
        const uint64_t price =
            (uint64_t)nearness(plan->map, spare, members, count) << 32 |
            (UINT32_MAX - nearness(plan->map, spare, plan->spares, plan->spare_count));
        if (price < lowest) {
            lowest = price;
            best = i;
        }
    }
    const uint16_t taken = plan->spares[best];
    plan->spare_count--;
    memmove(&plan->spares[best], &plan->spares[best + 1],
            (plan->spare_count - best) * sizeof(plan->spares[0]));
    return taken;
}

/* Lists the shard's members in the site, without those that are not expected back. Returns their
 * number. */
static size_t list_copies(const struct plan *plan, uint16_t shard, uint16_t *members) {
    size_t count = 0;
    MAP_FOR_SHARD(plan->map, shard, i) {
        if (plan->map->nodes[i].site == plan->site && !plan->map->nodes[i].listing.is_replaced &&
            !(plan->replaces_lost && plan->view->presence[i] == MAP_LOST)) {
            members[count++] = i;
        }
    }
    return count;
}

/* Gives a spare to the working shard with the fewest copies, if that has too few. Shards with
 * slots come first. In the standby site they only win a tie, because a new shard gets no slots
 * before it has a replica there. */
static bool fill_shard(struct plan *plan, size_t copies) {
    const struct map *map = plan->map;
    uint16_t members[MAP_NODES_MAX];
    uint16_t neediest = MAP_NOBODY;
    size_t lowest = SIZE_MAX;
    const size_t slotless_rank = plan->site == map->sites.home ? 2 * copies : 1;
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        const struct map_node *primary = &map->nodes[map->shards[shard].primary];
        /* A node that CLUSTER MEET has just added may be about to declare itself a spare. */
        const bool is_placed = map->shards[shard].slots > 0 ||
                               (primary->listing.copies != 0 && !primary->listing.is_spare);
        const size_t count = list_copies(plan, shard, members);
        const size_t rank = 2 * count + (map->shards[shard].slots > 0 ? 0 : slotless_rank);
        if (is_placed && !primary->has_failed && count < copies && rank < lowest) {
            lowest = rank;
            neediest = shard;
        }
    }
    if (neediest == MAP_NOBODY) {
        return false;
    }
    char id[MAP_ID_TEXT_BYTES];
    const uint16_t spare = take_spare(plan, members, list_copies(plan, neediest, members));
    put_replica(map, &map->nodes[spare], map->shards[neediest].primary, plan->changes);
    buffer_format(plan->note, "Adding node %s to a shard that has fewer than %zu copies.",
                  map_id_format(id, map->nodes[spare].id), copies);
    return true;
}

/* Lists the home site's primaries that are not spares. Returns their number. */
static size_t list_primaries(const struct map *map, uint16_t *primaries) {
    size_t count = 0;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        if (map_is_primary(map, i) && !map_is_standby(map, i) && !map->nodes[i].listing.is_spare) {
            primaries[count++] = i;
        }
    }
    return count;
}

/* Forms a shard if there are enough spares. Its primary is the farthest from the others. */
static bool form_shard(struct plan *plan, size_t copies) {
    if (plan->site != plan->map->sites.home || plan->spare_count < copies) {
        return false;
    }
    const struct map *map = plan->map;
    uint16_t primaries[MAP_NODES_MAX];
    uint16_t members[MAP_NODES_MAX] = {0};
    const size_t primary_count = list_primaries(map, primaries);
    uint16_t primary = 0;
    uint32_t lowest = UINT32_MAX;
    for (size_t i = 0; i < copies; i++) {
        members[i] = take_spare(plan, members, i);
        const uint32_t price = nearness(map, members[i], primaries, primary_count);
        if (price < lowest) {
            lowest = price;
            primary = members[i];
        }
    }
    struct map_listing listing = map->nodes[primary].listing;
    listing.is_spare = false;
    map_peers_relist(map, primary, listing, plan->changes);
    for (size_t i = 0; i < copies; i++) {
        if (members[i] != primary) {
            put_replica(map, &map->nodes[members[i]], primary, plan->changes);
        }
    }
    char id[MAP_ID_TEXT_BYTES];
    buffer_format(plan->note, "Forming a new shard with node %s as its primary.",
                  map_id_format(id, map->nodes[primary].id));
    return true;
}

/* Places one or more spares of the site, as their cluster-copies asks. */
static bool place_spares(struct plan *plan, unsigned site) {
    plan->site = site;
    plan->spare_count = 0;
    plan->replaces_lost = false;
    find_spares(plan);
    if (plan->spare_count == 0) {
        return false;
    }
    const size_t copies = plan->map->nodes[plan->spares[plan->spare_count - 1]].listing.copies;
    if (fill_shard(plan, copies) || form_shard(plan, copies)) {
        return true;
    }
    /* Replacing an unreachable member comes last, because that member may return, whereas a new
     * shard cannot form once one of its spares has been used elsewhere. */
    plan->replaces_lost = true;
    return fill_shard(plan, copies);
}

/* Divides all slots evenly among the shards. */
static void assign_slots(const struct plan *plan) {
    uint16_t primaries[MAP_NODES_MAX];
    const size_t count = list_primaries(plan->map, primaries);
    /* The first shard gets the last range, because the unsharded databases follow SLOT_ANCHOR, and
     * a cluster usually shrinks from the end of its list. */
    for (size_t i = 0; i < count; i++) {
        struct map_change change = {.kind = MAP_SLOTS_ADD};
        for (size_t slot = SLOTS * i / count; slot < SLOTS * (i + 1) / count; slot++) {
            slot_set_add(&change.slots, (uint16_t)slot);
        }
        put(plan->map, &plan->map->nodes[primaries[count - 1 - i]], &change, plan->changes);
    }
    buffer_append_string(plan->note, "All peers have joined. Assigning the hash slots.");
}

void map_peers_plan(const struct map_peers_view *view, struct buffer *changes,
                    struct buffer *note) {
    const struct map *map = view->map;
    struct plan plan = {.view = view, .map = map, .changes = changes, .note = note};
    if (remove_replaced(&plan)) {
        return;
    }
    if (!map_is_forming(map)) {
        if (!view->expects_more && !map->sites.is_switching &&
            !place_spares(&plan, map->sites.home)) {
            place_spares(&plan, !map->sites.home);
        }
        return;
    }
    bool are_present = true;
    bool are_in_sync = true;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        are_present &= view->presence[i] == MAP_PRESENT;
        are_in_sync &= map->nodes[i].is_in_sync;
    }
    if (are_present && !place_spares(&plan, map->sites.home) && are_in_sync && view->has_voters) {
        assign_slots(&plan);
    }
}
