#include "node/cluster/cluster_strays.h"

#include "base/io/clock.h"
#include "core/cluster/map/map_moves.h"
#include "core/store/spread_keys.h"
#include "node/cluster/cluster.h"
#include "node/cluster/cluster_leftovers.h"
#include "node/config/parts.h"
#include "node/moves/migrate/migrate.h"

/* The pause after a failed rescue doubles between these limits. It becomes long because each
 * attempt can fill the disk again, and repeats the files of the slot's other databases. */
#define PAUSE_US_MIN INT64_C(1000000)
#define PAUSE_US_MAX INT64_C(600000000)

/* Returns the number of keys that belong to the slot, including hidden ones. */
static uint64_t stored_keys(const struct cluster_seat *seat, uint16_t slot) {
    const struct keyspace *keyspace = seat->server->node.keyspace;
    return store_spread_keys(keyspace_store(keyspace, slot), slot) +
           (slot == SLOT_ANCHOR ? keyspace_whole_keys(keyspace) : 0);
}

/* ---- finding stray keys ---- */

/* Whether neither loading nor a sync is still adding keys. */
static bool has_complete_data(const struct cluster_seat *seat) {
    return cluster_has_loaded(seat) && !node_has_flag(&seat->server->node, NODE_IS_INCOMPLETE);
}

/* Adds to `set` the slots that are in `slots` but not in `except`. */
static void add_difference(struct slot_set *set, const struct slot_set *slots,
                           const struct slot_set *except) {
    struct slot_set difference = *slots;
    slot_set_remove_all(&difference, except);
    slot_set_add_all(set, &difference);
}

void cluster_strays_restore(struct cluster_seat *seat) {
    slot_set_fill(&seat->face.unsaved);
    atomic_store(&seat->strays.needs_mark, true);
}

/* Adds the slots that the shard has lost since the previous topology, other than by a migration. */
static void suspect_lost_slots(struct cluster_seat *seat) {
    struct cluster *face = &seat->face;
    const uint16_t shard = face->map->nodes[face->myself].shard;
    struct slot_set accounted = {.bits = {0}};
    map_add_slots(face->map, shard, &accounted);
    map_add_sent_slots(face->map, shard, seat->strays.index, &accounted);
    add_difference(&face->unsaved, &seat->strays.ours, &accounted);
}

void cluster_strays_regroup(struct cluster_seat *seat) {
    suspect_lost_slots(seat);
    if (!slot_set_is_empty(&seat->face.unsaved)) {
        slot_set_fill(&seat->face.unsaved);
        slot_set_clear(&seat->strays.rescuing);
    }
}

/* Adds the slots whose state has just changed so that their keys may be the only ones: slots that
 * the shard has lost or is about to hide, unless a migration accounts for them, and slots that are
 * no longer hidden. `copies` has the slots that any listed migration accounts for. */
static void suspect_changed_slots(struct cluster_seat *seat, const struct slot_set *copies) {
    struct cluster *face = &seat->face;
    suspect_lost_slots(seat);
    struct slot_set known = *copies;
    slot_set_add_all(&known, &face->hidden);
    add_difference(&face->unsaved, &face->map->moved, &known);
    add_difference(&face->unsaved, &face->hidden, &face->map->moved);
}

/* A replica can receive stray keys at any time, so it adds every slot that no migration accounts
 * for. After a sync, that includes the remaining slots of ended migrations to this shard, which may
 * have failed because of stray keys. */
static void suspect_replicated_slots(struct cluster_seat *seat, uint16_t shard,
                                     const struct slot_set *copies) {
    struct cluster *face = &seat->face;
    struct slot_set accounted = *copies;
    if (seat->strays.was_out_of_sync) {
        slot_set_clear(&accounted);
        map_add_retained_slots(face->map, shard, &accounted);
        map_add_arriving_slots(face->map, shard, &accounted);
    }
    slot_set_keep(&accounted, &face->map->moved);
    struct slot_set all;
    slot_set_fill(&all);
    add_difference(&face->unsaved, &all, &accounted);
}

/* Adds the slots that the shard imports key by key. Once the data is complete, also removes the
 * other slots that have no keys, and decides whether the marker file is needed. */
static void check_slots(struct cluster_seat *seat, uint16_t shard) {
    struct cluster *face = &seat->face;
    const bool is_complete = has_complete_data(seat);
    bool has_strays = false;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        const uint16_t importer = face->map->slots[slot].importer;
        if (importer != MAP_NOBODY && face->map->nodes[importer].shard == shard) {
            slot_set_add(&face->unsaved, slot);
        } else if (!is_complete || !slot_set_has(&face->unsaved, slot)) {
            continue;
        } else if (stored_keys(seat, slot) == 0) {
            slot_set_remove(&face->unsaved, slot);
        } else {
            has_strays = true;
        }
    }
    if (is_complete) {
        atomic_store(&seat->strays.needs_mark, has_strays);
    }
}

/* Updates cluster.unsaved for the current topology, in which the shard has the slots `ours`. */
static void find_strays(struct cluster_seat *seat, uint16_t shard, const struct slot_set *ours) {
    struct cluster *face = &seat->face;
    struct cluster_strays *strays = &seat->strays;
    struct slot_set copies = {.bits = {0}};
    map_add_retained_slots(face->map, shard, &copies);
    map_add_unreceived_slots(face->map, shard, &copies);
    suspect_changed_slots(seat, &copies);
    if (strays->was_replica && has_complete_data(seat)) {
        suspect_replicated_slots(seat, shard, &copies);
        strays->was_replica = false;
        strays->was_out_of_sync = false;
    }
    slot_set_remove_all(&face->unsaved, ours);
    check_slots(seat, shard);
    strays->ours = *ours;
    strays->index = face->map->index;
    strays->was_replica |= !face->is_primary;
    strays->was_out_of_sync |= !face->is_primary && !face->map->nodes[face->myself].is_in_sync;
}

/* ---- the rescue ---- */

/* Starts to save the stray keys of all moved slots, unless a rescue runs or has just failed. */
static void begin_rescue(struct cluster_seat *seat) {
    struct cluster_strays *strays = &seat->strays;
    if (!cluster_is_writer(seat) || atomic_load(&strays->due_us) != 0) {
        return;
    }
    strays->rescuing = seat->face.unsaved;
    slot_set_keep(&strays->rescuing, &seat->face.map->moved);
    if (!slot_set_is_empty(&strays->rescuing)) {
        migrate_rescue_begin(seat->server->migrate, &strays->rescuing);
        atomic_store(&strays->due_us, clock_monotonic_us());
    }
}

/* Ends the pause after a failure when a new migration to this shard has to wait for the rescue. */
static void retry_for_import(struct cluster_seat *seat, uint16_t shard) {
    struct slot_set blocked = {.bits = {0}};
    map_add_arriving_slots(seat->face.map, shard, &blocked);
    slot_set_keep(&blocked, &seat->face.unsaved);
    const bool blocks_import = !slot_set_is_empty(&blocked);
    if (blocks_import && !seat->strays.blocks_import && seat->face.cannot_save_strays) {
        seat->face.cannot_save_strays = false;
        atomic_store(&seat->strays.due_us, clock_monotonic_us());
    }
    seat->strays.blocks_import = blocks_import;
}

void cluster_strays_follow(struct cluster_seat *seat, const struct slot_set *ours) {
    ASSERT(node_is_stopped(&seat->server->node));
    const struct map *map = seat->face.map;
    const uint16_t shard = map->nodes[seat->face.myself].shard;
    find_strays(seat, shard, ours);
    /* The running rescue proves nothing about keys that can change again. */
    slot_set_keep(&seat->strays.rescuing, &seat->face.unsaved);
    slot_set_keep(&seat->strays.rescuing, &map->moved);
    if (!cluster_is_writer(seat)) {
        slot_set_clear(&seat->strays.rescuing);
    }
    retry_for_import(seat, shard);
    begin_rescue(seat);
}

bool cluster_strays_remain(const struct cluster_seat *seat) {
    const struct cluster *face = &seat->face;
    for (uint32_t slot = 0; (slot = slot_set_next(&face->unsaved, slot)) < SLOTS; slot++) {
        const bool is_foreign = face->map->slots[slot].owner != MAP_NOBODY ||
                                slot_set_has(&face->hidden, (uint16_t)slot);
        if (is_foreign && stored_keys(seat, (uint16_t)slot) > 0) {
            return true;
        }
    }
    return false;
}

void cluster_strays_report(const struct cluster_seat *seat, uint64_t keys) {
    struct node_counters *counters = &seat->server->node.counters;
    atomic_fetch_add(&counters->leftover_files, 1);
    atomic_fetch_add(&counters->leftover_keys, keys);
}

/* Releases the saved slots for deletion. Returns whether the rescue has failed for any slot. */
static bool end_rescue(struct cluster_seat *seat) {
    struct slot_set failed;
    const bool is_done = migrate_rescue_is_done(seat->server->migrate, &failed);
    ASSERT(is_done);
    struct slot_set *slots = &seat->strays.rescuing;
    slot_set_keep(&failed, slots);
    slot_set_remove_all(slots, &failed);
    for (uint32_t slot = 0; (slot = slot_set_next(slots, slot)) < SLOTS; slot++) {
        cluster_strays_report(seat, stored_keys(seat, (uint16_t)slot));
    }
    slot_set_remove_all(&seat->face.unsaved, slots);
    if (!slot_set_is_empty(slots)) {
        seat->strays.pause_us = 0;
    }
    slot_set_clear(slots);
    return !slot_set_is_empty(&failed);
}

/* Ends the rescue or the pause after it, and then starts whatever has waited for that. */
static void visit_run(void *context) {
    struct cluster_seat *seat = context;
    struct cluster_strays *strays = &seat->strays;
    int64_t due_us = 0;
    seat->face.cannot_save_strays = end_rescue(seat);
    if (seat->face.cannot_save_strays) {
        const int64_t pause_us = strays->pause_us == 0 ? PAUSE_US_MIN : 2 * strays->pause_us;
        strays->pause_us = pause_us < PAUSE_US_MAX ? pause_us : PAUSE_US_MAX;
        due_us = clock_monotonic_us() + strays->pause_us;
    }
    atomic_store(&strays->due_us, due_us);
    cluster_leftovers_follow(seat);
    atomic_store(&strays->is_visiting, false);
}

void cluster_strays_step(struct cluster_seat *seat) {
    struct cluster_strays *strays = &seat->strays;
    /* Only a visit resets due_us, so no rescue can begin between these checks and the visit. */
    if (atomic_load(&strays->is_visiting)) {
        return;
    }
    const int64_t due_us = atomic_load(&strays->due_us);
    struct slot_set failed;
    if (due_us != 0 && due_us <= clock_monotonic_us() &&
        migrate_rescue_is_done(seat->server->migrate, &failed)) {
        atomic_store(&strays->is_visiting, true);
        strays->visit = (struct visit){.run = visit_run, .context = seat};
        stop_post(&seat->server->node, &strays->visit);
    }
}
