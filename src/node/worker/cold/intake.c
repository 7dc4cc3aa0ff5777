#include "node/worker/cold/intake.h"

#include "core/store/cold/cold_compaction.h"
#include "core/store/cold/cold_sweep.h"
#include "core/store/cold/cold_visits.h"
#include "core/store/compression/compression_sweep.h"
#include "node/worker/cold/compressing.h"
#include "node/worker/cold/spilling.h"
#include "node/worker/slots/compacting.h"

#include <time.h>

/* Memory that the values of a snapshot, a full sync or a move leave free. The size covers the error
 * of the memory measurement during such a load. */
#define IMAGE_HEADROOM_BYTES ((int64_t)8 * 1024 * 1024)
/* An import exceeds maxmemory by so many bytes before it spills. */
#define IMPORT_SLACK_BYTES COLD_BUFFER_BYTES
/* The same for a script or EXEC, whose spilling holds up other clients. */
#define GROUP_SLACK_BYTES ((int64_t)8 * 1024 * 1024)
/* A thread that waits for a compaction's read looks again after this time. */
#define PAUSE_NS 200000

/* Incoming values go to disk well before memory is full. Otherwise they would drive the node's own
 * warm values out. With compression, they do so only if some values are on disk already. */
bool intake_goes_to_disk(const struct node *node) {
    return node_cold(node) != NULL &&
           (!node->store_options->value_compression ||
            cold_figure(&node_cold(node)->figures.keys) > 0) &&
           node_is_over_memory_by(node, -2 * spilling_margin(node) - IMAGE_HEADROOM_BYTES);
}

bool intake_disk_is_behind(const struct node *node) {
    return node_cold(node) != NULL && cold_space_room(node_cold(node)) == COLD_ROOM_COMES;
}

bool intake_make_room(struct worker *worker, bool is_image) {
    const enum removal_room room =
        node_compresses(worker->node) ? compressing_make_room(worker) : REMOVAL_NO_ROOM;
    if (room == REMOVAL_ROOM_COMES) {
        /* A primary's clients may be waiting for its records. */
        return !is_image && node_is_led(worker->node) &&
               !node_has_flag(worker->node, NODE_IS_LOADING) && node_cold(worker->node) == NULL &&
               compressing_exempts_records(worker);
    }
    if (LIKELY(node_cold(worker->node) == NULL)) {
        return true;
    }
    if (room == REMOVAL_NO_ROOM && spilling_make_room(worker) == REMOVAL_ROOM_COMES) {
        return false;
    }
    if (is_image && intake_goes_to_disk(worker->node) && intake_disk_is_behind(worker->node)) {
        spilling_look_again_soon(worker);
        return false;
    }
    return true;
}

/* ---- without the loop ---- */

/* Publishes the sizes of these stores. Returns their growth since that was last done. */
static int64_t publish(const struct node *node, uint64_t stores) {
    int64_t growth = 0;
    for (; stores != 0; stores &= stores - 1) {
        struct worker *owner = node->workers[locks_first(stores)];
        growth += (int64_t)worker_store(owner)->heap.used_bytes -
                  (int64_t)atomic_load_explicit(&owner->usage.heap_bytes, memory_order_relaxed);
        worker_publish_heap(owner);
    }
    return growth;
}

/* One step towards free memory in a store. False: the store can do nothing more. */
static bool free_some(struct store *store, struct cold_space *space) {
    if (!list_is_empty(&store->graveyard)) {
        store_bury_step(store, TICK_BURIED_ELEMENTS_MAX);
        return true;
    }
    cold_visits_end(store, COLD_MEMORY_IS_FULL, 0);
    cold_sweep_review(store, false);
    const enum cold_compaction_state compaction = cold_compaction_step(store, false);
    const enum cold_room room = cold_space_room(space);
    if (room == COLD_ROOM && !cold_sweep_is_exhausted(store)) {
        cold_sweep_step(store);
        return true;
    }
    if (room != COLD_ROOM_COMES) {
        return false;
    }
    if (cold_space_write(space)) {
        return true;
    }
    if (compaction == COLD_COMPACTION_WAITS) {
        nanosleep(&(struct timespec){.tv_nsec = PAUSE_NS}, NULL);
    }
    /* Goes on only if this store can compact, or if there is room now. Another store's compaction
     * may not run while the caller waits. */
    return compaction != COLD_COMPACTION_RESTS || cold_space_room(space) == COLD_ROOM;
}

/* Compresses, or else spills, in these stores until memory is below maxmemory, or so many bytes are
 * freed. */
static void free_bytes(const struct node *node, uint64_t stores, int64_t bytes) {
    int64_t freed_bytes = 0;
    for (bool goes_on = true; goes_on && freed_bytes < bytes && node_is_over_memory(node);) {
        goes_on = false;
        for (uint64_t left = stores; left != 0; left &= left - 1) {
            const size_t granted =
                compressing_free_some(worker_store(node->workers[locks_first(left)]));
            goes_on |= granted > 0;
            freed_bytes += (int64_t)granted;
        }
        const uint64_t spilling = goes_on || node_cold(node) == NULL ? 0 : stores;
        for (uint64_t left = spilling; left != 0; left &= left - 1) {
            goes_on |= free_some(worker_store(node->workers[locks_first(left)]), node_cold(node));
        }
        freed_bytes -= publish(node, stores);
    }
}

void intake_wait(const struct node *node) {
    ASSERT(node_is_stopped(node));
    struct cold_space *space = node_cold(node);
    if (!node_can_shrink(node)) {
        return;
    }
    while (space != NULL && atomic_load(&space->queued_buffers) > COLD_QUEUED_BUFFERS_MAX &&
           atomic_load(&space->write_error) == 0 && cold_space_write(space)) {
    }
    publish(node, node_all_workers(node));
    free_bytes(node, node_all_workers(node), INT64_MAX);
}

/* Memory may be far above a limit that was just lowered. Clients wait for the stores meanwhile, so
 * that excess is left to the workers' ticks. */
void intake_bound(const struct node *node, uint64_t stores, size_t slack_bytes) {
    if (!node_can_shrink(node)) {
        return;
    }
    const int64_t growth = publish(node, stores);
    if (node_is_over_memory_by(node, (int64_t)slack_bytes)) {
        free_bytes(node, stores, 2 * growth);
    }
}

/* The last command's growth is tolerated, so a loop over one large value reads that value once. */
void intake_bound_group(struct worker *worker) {
    const struct node *node = worker->node;
    const int64_t growth = publish(node, worker->locks.usable);
    worker->expanded_bytes += growth > 0 ? (size_t)growth : 0;
    if (growth > 0 &&
        node_is_over_memory_by(node, GROUP_SLACK_BYTES + spilling_margin(node) + growth)) {
        free_bytes(node, worker->locks.usable, 2 * growth);
    }
}

void intake_prepare_effect(void *context, const struct effect_record *record) {
    const struct node *node = context;
    const struct worker *owner = node->workers[node->keyspace->owners[record->slot]];
    struct store *store = worker_store(owner);
    if (record->effect.event == EVENT_EVICTED_ID) {
        compression_sweep_note_eviction(store);
    } else {
        compression_sweep_note_arrival(store);
    }
    if (store->heap.used_bytes > atomic_load(&owner->usage.heap_bytes) + IMPORT_SLACK_BYTES) {
        intake_bound(node, worker_bit(owner), IMPORT_SLACK_BYTES + (size_t)spilling_margin(node));
    }
}

void intake_bound_import(void *context) {
    const struct node *node = context;
    for (uint64_t left = node_all_workers(node); left != 0; left &= left - 1) {
        compression_sweep_note_arrival(worker_store(node->workers[locks_first(left)]));
    }
    intake_bound(context, node_all_workers(context), IMPORT_SLACK_BYTES);
    compacting_keep_up(context, node_all_workers(context));
}
