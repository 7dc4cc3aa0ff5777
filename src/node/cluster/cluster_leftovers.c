#include "node/cluster/cluster_leftovers.h"

#include "base/io/clock.h"
#include "node/cluster/cluster.h"
#include "node/cluster/cluster_role.h"
#include "node/config/parts.h"
#include "node/moves/migrate/migrate.h"
#include "node/worker/slots/moved_slots.h"

#define GRACE_US INT64_C(2000000) /* struct cluster_grace */

/* Whether the topology shows the epoch of this node's role. The role can take effect first. */
static bool has_topology_of_role(const struct cluster_seat *seat) {
    const struct map *map = seat->face.map;
    return map->shards[map->nodes[seat->face.myself].shard].epoch == cluster_role_epoch(seat);
}

/* Makes a new primary treat each slot with keys as formerly owned, because a restart or a failover
 * may have interrupted the cleanup. `handled` has the slots whose cleanup has just begun. */
static void find_stray_slots(struct cluster_seat *seat, const struct slot_set *handled) {
    const struct map *map = seat->face.map;
    const struct map_shard *shard = &map->shards[map->nodes[seat->face.myself].shard];
    /* An older topology may lack imported slots. */
    if (seat->has_sought_strays || !has_topology_of_role(seat)) {
        return;
    }
    seat->has_sought_strays = true;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        /* A node without slots may yet claim an unassigned slot, so those keys are not stray. */
        const bool is_undecided = shard->slots == 0 && map->slots[slot].owner == MAP_NOBODY;
        if (!is_undecided && !slot_set_has(handled, slot) &&
            cluster_slot_keys(seat->server, slot) > 0) {
            slot_set_add(&seat->owned, slot);
        }
    }
}

/* Hides the keys that atomic migrations have left here. If such a slot is assigned or imported
 * manually before its keys are gone, they must not come back. They are deleted if this node is to
 * serve the slot, and otherwise saved to a file. Adds every such slot to `strays`. Keys that still
 * await their rescue are no copies, so they are treated like those of a lost slot instead. */
static void follow_moves(struct cluster_seat *seat, const struct slot_set *ours, bool may_write,
                         struct slot_set *strays) {
    struct node *node = &seat->server->node;
    const struct cluster *face = &seat->face;
    struct slot_set unrescued = face->unsaved;
    slot_set_keep(&unrescued, &face->hidden);
    cluster_strays_follow(seat, ours);
    moved_slots_follow(&seat->face, node, strays);
    slot_set_keep(&unrescued, strays);
    slot_set_remove_all(strays, &unrescued);
    slot_set_add_all(&seat->owned, &unrescued);
    if (may_write && slot_set_has(strays, SLOT_ANCHOR)) {
        moved_slots_empty_whole(node);
    }
    for (uint32_t i = 0; may_write && (i = slot_set_next(strays, i)) < SLOTS; i++) {
        uint16_t slot = (uint16_t)i;
        if (slot_set_has(ours, slot) || face->map->slots[slot].importer == face->myself) {
            moved_slots_empty(node, slot);
        } else if (cluster_slot_keys(seat->server, slot) > 0) {
            slot_set_remove(&seat->owned, slot);
            /* These keys are copies, so they raise no alert. */
            migrate_keep_leftovers(seat->server->migrate, slot);
        }
    }
}

/* Handles a slot that another shard now owns, by starting to move its remaining keys to a file.
 * The keys stay in memory while this node imports the slot and during the grace period, so that
 * `redis-cli --cluster fix` can migrate them. */
static void settle_lost_slot(struct cluster_seat *seat, uint16_t slot) {
    const bool has_leftovers = seat->face.map->slots[slot].importer != seat->face.myself &&
                               cluster_slot_keys(seat->server, slot) > 0;
    if (has_leftovers) {
        slot_set_add(&seat->face.unsaved, slot);
    }
    if (has_leftovers && slot_set_has(&seat->grace.slots, slot)) {
        atomic_store(&seat->grace.until_us, clock_monotonic_us() + GRACE_US);
        return;
    }
    slot_set_remove(&seat->owned, slot);
    slot_set_remove(&seat->grace.slots, slot);
    if (has_leftovers) {
        cluster_strays_report(seat, cluster_slot_keys(seat->server, slot));
        migrate_keep_leftovers(seat->server->migrate, slot);
    }
}

/* A slot without an owner keeps its keys here, since this node may get the slot again. */
void cluster_leftovers_follow(struct cluster_seat *seat) {
    ASSERT(node_is_stopped(&seat->server->node));
    const struct map *map = seat->face.map;
    uint16_t myself = seat->face.myself;
    struct slot_set ours = {.bits = {0}};
    map_add_slots(map, map->nodes[myself].shard, &ours);
    const bool may_write = cluster_is_writer(seat);
    seat->has_sought_strays &= may_write;
    /* The keys of a released stand-in are copies, and must be gone before the search for stray
     * keys. An older topology could call a node released that has become a member again. */
    if (may_write && !seat->has_sought_strays && map->nodes[myself].listing.is_released) {
        if (!has_topology_of_role(seat)) {
            return;
        }
        cluster_drop_released_copy(seat);
    }
    struct slot_set strays = {.bits = {0}};
    follow_moves(seat, &ours, may_write, &strays);
    if (map_primary_of(map, myself) != myself) {
        slot_set_clear(&seat->owned);
        seat->has_copy = true;
        cluster_claims_end(seat);
        return;
    }
    if (may_write) {
        cluster_claims_look(seat);
        find_stray_slots(seat, &strays);
    }
    seat->has_copy &= map->shards[map->nodes[myself].shard].slots == 0;
    struct slot_set lost = seat->owned;
    slot_set_remove_all(&lost, &ours);
    slot_set_add_all(&seat->owned, &ours);
    for (uint32_t i = 0; may_write && (i = slot_set_next(&lost, i)) < SLOTS; i++) {
        uint16_t slot = (uint16_t)i;
        if (map->slots[slot].owner == MAP_NOBODY) {
            slot_set_add(&seat->grace.slots, slot);
        } else {
            settle_lost_slot(seat, slot);
        }
    }
}

/* Starts the cleanups that have waited for the grace period. Under a stop. */
static void grace_end(void *context) {
    struct cluster_seat *seat = context;
    slot_set_clear(&seat->grace.slots);
    cluster_leftovers_follow(seat);
    atomic_store(&seat->grace.is_ending, false);
}

void cluster_leftovers_step(struct cluster_seat *seat) {
    struct cluster_grace *grace = &seat->grace;
    const int64_t until_us = atomic_load(&grace->until_us);
    if (until_us != 0 && until_us <= clock_monotonic_us() &&
        !atomic_exchange(&grace->is_ending, true)) {
        atomic_store(&grace->until_us, 0);
        grace->visit = (struct visit){.run = grace_end, .context = seat};
        stop_post(&seat->server->node, &grace->visit);
    }
}
