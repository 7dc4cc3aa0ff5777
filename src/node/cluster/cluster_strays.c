#include "node/cluster/cluster_strays.h"

#include "base/io/clock.h"
#include "core/cluster/map/map_moves.h"
#include "core/store/spread_keys.h"
#include "node/cluster/cluster.h"
#include "node/cluster/cluster_leftovers.h"
#include "node/config/parts.h"
#include "node/moves/migrate/migrate.h"

/* The pause after a failed rescue doubles between these limits. */
#define PAUSE_US_MIN INT64_C(1000000)
#define PAUSE_US_MAX INT64_C(32000000)

/* Returns the number of keys in the slot, including hidden ones. */
static uint64_t stored_keys(const struct cluster_seat *seat, uint16_t slot) {
    return store_spread_keys(keyspace_store(seat->server->node.keyspace, slot), slot);
}

/* ---- finding stray keys ---- */

void cluster_strays_restore(struct cluster_seat *seat) {
    slot_set_fill(&seat->face.unsaved);
    atomic_store(&seat->strays.needs_mark, true);
}

/* Adds the slots that the shard has just lost, and those that are about to be hidden, unless an
 * atomic migration accounts for their keys. */
static void add_unaccounted_slots(struct cluster_seat *seat, uint16_t shard) {
    struct cluster *face = &seat->face;
    struct slot_set copies = {.bits = {0}};
    map_add_sent_slots(face->map, shard, &copies);
    struct slot_set lost = seat->strays.ours;
    slot_set_remove_all(&lost, &copies);
    slot_set_add_all(&face->unsaved, &lost);

    map_add_copied_slots(face->map, shard, &copies);
    struct slot_set newly_moved = face->map->moved;
    slot_set_remove_all(&newly_moved, &face->hidden);
    slot_set_remove_all(&newly_moved, &copies);
    slot_set_add_all(&face->unsaved, &newly_moved);
}

/* Adds the slots that the shard imports key by key. Once the data is loaded, also checks which of
 * the suspected slots have keys, and decides whether the marker file is needed. A replica suspects
 * every visible slot of another shard, because a full sync can bring stray keys. */
static void check_slots(struct cluster_seat *seat, uint16_t shard) {
    struct cluster *face = &seat->face;
    const struct map *map = face->map;
    const bool is_loaded = cluster_has_loaded(seat);
    bool has_strays = false;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        const struct map_slot *place = &map->slots[slot];
        const bool is_suspected =
            slot_set_has(&face->unsaved, slot) ||
            (!face->is_primary && place->owner != shard && !slot_set_has(&map->moved, slot));
        if (place->importer != MAP_NOBODY && map->nodes[place->importer].shard == shard) {
            slot_set_add(&face->unsaved, slot);
        } else if (is_loaded && is_suspected && stored_keys(seat, slot) > 0) {
            slot_set_add(&face->unsaved, slot);
            has_strays = true;
        } else if (is_loaded) {
            slot_set_remove(&face->unsaved, slot);
        }
    }
    if (is_loaded) {
        atomic_store(&seat->strays.needs_mark, has_strays);
    }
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

void cluster_strays_follow(struct cluster_seat *seat, const struct slot_set *ours) {
    ASSERT(node_is_stopped(&seat->server->node));
    const struct map *map = seat->face.map;
    const uint16_t shard = map->nodes[seat->face.myself].shard;
    add_unaccounted_slots(seat, shard);
    slot_set_remove_all(&seat->face.unsaved, ours);
    seat->strays.ours = *ours;
    check_slots(seat, shard);
    /* A slot that is no longer hidden can get keys that the running rescue does not see. */
    slot_set_keep(&seat->strays.rescuing, &seat->face.unsaved);
    slot_set_keep(&seat->strays.rescuing, &map->moved);
    begin_rescue(seat);
}

void cluster_strays_report(const struct cluster_seat *seat, uint16_t slot) {
    struct node_counters *counters = &seat->server->node.counters;
    atomic_fetch_add(&counters->leftover_files, 1);
    atomic_fetch_add(&counters->leftover_keys, stored_keys(seat, slot));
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
        cluster_strays_report(seat, (uint16_t)slot);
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
