#include "node/worker/slots/moved_slots.h"

#include "base/units.h"
#include "core/cluster/map/map_moves.h"
#include "core/store/hidden_slots.h"
#include "core/store/spread_keys.h"
#include "node/worker/connection/gate.h"
#include "node/worker/slots/removal.h"
#include "node/worker/state/cluster.h"

#include <string.h>

#define DELETION_SECONDS 5U /* that the deletion of a slot's keys is given */
#define STANDBY_POLL_MS 50
#define AT_ONCE_MS 1 /* a time that has always passed */

/* Notes the slots whose keys are to be deleted, and for new ones from when on. */
static void set_stale(struct cluster *cluster, const struct slot_set *stale) {
    uint64_t from_ms = (uint64_t)machine_clock_ms(&cluster->clock) + MOVED_SLOTS_GRACE_MS;
    struct slot_set added = *stale;
    slot_set_remove_all(&added, &cluster->stale);
    for (uint32_t slot = 0; (slot = slot_set_next(&added, slot)) < SLOTS; slot++) {
        cluster->stale_seconds[slot] = (uint32_t)(from_ms / MS_PER_SECOND + 1);
    }
    /* CLUSTER OVERRIDE lowers the index. */
    if (!slot_set_is_empty(&added) || cluster->map->index < cluster->stale_index) {
        cluster->stale_index = cluster->map->index;
    }
    cluster->stale = *stale;
}

/* Hides the moved slots of other shards, and schedules the deletion of their keys. Arriving slots
 * and unsaved stray keys are hidden but not deleted. */
void moved_slots_follow(struct cluster *cluster, const struct node *node, struct slot_set *strays) {
    ASSERT(node_is_stopped(node));
    const struct map *map = cluster->map;
    const uint16_t shard = map->nodes[cluster->myself].shard;
    struct slot_set owned = {.bits = {0}};
    struct slot_set arriving = {.bits = {0}};
    map_add_slots(map, shard, &owned);
    map_add_arriving_slots(map, shard, &arriving);

    struct slot_set shown = cluster->hidden;
    slot_set_remove_all(&shown, &map->moved);
    slot_set_add_all(strays, &shown);

    struct slot_set hidden = map->moved;
    slot_set_remove_all(&hidden, &owned);
    bool is_same = memcmp(&hidden, &cluster->hidden, sizeof(hidden)) == 0;
    cluster->hidden = hidden;
    struct slot_set stale = hidden;
    slot_set_remove_all(&stale, &arriving);
    slot_set_remove_all(&stale, &cluster->unsaved);
    set_stale(cluster, &stale);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        struct worker *worker = node->workers[i];
        if (!is_same) {
            store_hide_slots(worker_store(worker), &hidden);
        }
        worker->drop_due_ms = cluster->is_primary && !slot_set_is_empty(&stale) ? AT_ONCE_MS : 0;
    }
}

/* Deletes up to `keys_max` keys of one database and slot. Returns how many it has tried. */
static uint64_t delete_keys(struct worker *worker, uint32_t database, uint16_t slot,
                            uint64_t keys_max) {
    struct store *store = keyspace_store(worker->node->keyspace, slot);
    const struct table *table = store_table(store, database, slot);
    uint64_t count = 0;
    for (; table != NULL && table->element_count > 0 && count < keys_max; count++) {
        removal_delete(worker, database, slot, table_random(table, &store->random));
    }
    return count;
}

void moved_slots_empty(struct node *node, uint16_t slot) {
    uint64_t count = 0;
    const struct store *store = keyspace_store(node->keyspace, slot);
    for (uint32_t database = 0; store_seek_database(store, DATABASES_SHARDED, &database);
         database++) {
        count += delete_keys(node->workers[0], database, slot, UINT64_MAX);
    }
    if (count > 0) {
        gate_append(node->workers[0]);
    }
}

void moved_slots_empty_whole(struct node *node) {
    const struct store *store = keyspace_store(node->keyspace, SLOT_ANCHOR);
    for (uint32_t i = 0; store_seek_database(store, DATABASES_UNSHARDED, &i); i++) {
        for (uint16_t slot = 0; slot < SLOTS; slot++) {
            if (delete_keys(node->workers[0], i, slot, UINT64_MAX) > 0) {
                gate_append(node->workers[0]);
            }
        }
    }
}

/* Other workers' stores cannot be looked at, so this goes by the time. */
bool moved_slots_will_free_memory(const struct worker *worker) {
    const struct cluster *cluster = worker->node->cluster;
    for (uint32_t slot = 0; (slot = slot_set_next(&cluster->stale, slot)) < SLOTS; slot++) {
        if (worker->lease.boot_ms / MS_PER_SECOND <
            cluster->stale_seconds[slot] + DELETION_SECONDS) {
            return true;
        }
    }
    return false;
}

/* What one step may still do, and what it leaves for later. */
struct deletion {
    uint64_t keys_left;
    uint64_t next_ms; /* when the next slot is due; 0: none is waiting */
};

/* Whether the keys that belong to this slot are to be deleted now. Notes a later time. */
static bool is_due(const struct worker *worker, uint16_t slot, struct deletion *deletion) {
    const struct cluster *cluster = worker->node->cluster;
    const uint64_t due_ms = (uint64_t)cluster->stale_seconds[slot] * MS_PER_SECOND;
    if (!slot_set_has(&cluster->stale, slot)) {
        return false;
    }
    if (worker->lease.boot_ms < due_ms && (deletion->next_ms == 0 || due_ms < deletion->next_ms)) {
        deletion->next_ms = due_ms;
    }
    return worker->lease.boot_ms >= due_ms;
}

/* Deletes hidden keys of one database that are due, as far as the step goes. */
static void delete_due_keys(struct worker *worker, uint32_t database, struct deletion *deletion) {
    const struct store *store = worker_store(worker);
    if (store_hides_whole(store, database) && !is_due(worker, SLOT_ANCHOR, deletion)) {
        return;
    }
    for (uint32_t slot = 0;
         deletion->keys_left > 0 && (slot = store_next_hidden_slot(store, database, slot)) < SLOTS;
         slot++) {
        if (is_due(worker, store_owning_slot(store, database, (uint16_t)slot), deletion)) {
            deletion->keys_left -=
                delete_keys(worker, database, (uint16_t)slot, deletion->keys_left);
        }
    }
}

void moved_slots_step(struct worker *worker) {
    if (worker->lease.boot_ms < worker->drop_due_ms || node_is_led(worker->node) ||
        worker->lease.is_lacking || worker->is_paused) {
        return;
    }
    if (quorum_standby(&worker->node->quorum).map_index < worker->node->cluster->stale_index) {
        worker->drop_due_ms = worker->lease.boot_ms + STANDBY_POLL_MS;
        return;
    }
    struct deletion deletion = {.keys_left = MOVED_SLOTS_STEP_KEYS};
    for (uint32_t database = 0; database < worker_store(worker)->database_count; database++) {
        delete_due_keys(worker, database, &deletion);
        if (deletion.keys_left == 0) {
            atomic_store(&worker->has_chores, true);
            return;
        }
    }
    worker->drop_due_ms = deletion.next_ms;
}
