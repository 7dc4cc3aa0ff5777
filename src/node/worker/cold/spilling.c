#include "node/worker/cold/spilling.h"

#include "core/store/cold/cold_compaction.h"
#include "core/store/cold/cold_drill.h"
#include "core/store/cold/cold_sweep.h"
#include "core/store/cold/cold_visits.h"
#include "node/worker/state/shortage.h"

/* A worker that waits for the disk looks again after this time. The queue of buffers lasts longer,
 * so the disk never runs dry. */
#define LOOK_MS 1

int64_t spilling_margin(const struct node *node) {
    const int64_t part = node->store_options->maxmemory / SPILLING_MARGIN_PART;
    return part < SPILLING_MARGIN_BYTES_MAX ? part : SPILLING_MARGIN_BYTES_MAX;
}

void spilling_look_again_soon(struct worker *worker) {
    worker_ask_chores_in(worker, &worker->cold_timer, LOOK_MS);
}

/* Whether memory is so near maxmemory that idle values should go to disk. Compression
 * comes first. */
static bool is_due(struct worker *worker) {
    return shortage_exceeds(worker, -spilling_margin(worker->node)) &&
           !shortage_can_compress(worker->node);
}

/* Memory counts as free only well below the margin, so values do not go back and forth. */
static enum cold_memory judge_memory(struct worker *worker) {
    const int64_t margin = spilling_margin(worker->node);
    if (!shortage_exceeds(worker, -3 * margin)) {
        return COLD_MEMORY_IS_FREE;
    }
    return node_is_over_memory_by(worker->node, margin) ? COLD_MEMORY_IS_EXCEEDED
                                                        : COLD_MEMORY_IS_FULL;
}

/* Ends the due visits of a usable store, and tells the sweep how the store has grown. */
static void review(struct worker *worker, struct store *store) {
    const struct node *node = worker->node;
    const int64_t part = spilling_margin(node) / 2 / node->worker_count;
    cold_visits_end(store, judge_memory(worker),
                    (size_t)(part < SPILLING_VISITS_BYTES_MAX ? part : SPILLING_VISITS_BYTES_MAX));
    cold_sweep_review(store, shortage_exceeds(worker, 0));
}

/* One step of the sweep in a usable store. Deleted data is freed before any value is spilled.
 * Returns false if no step is possible now. */
static bool sweep(struct worker *worker, struct store *store) {
    if (worker->work.sweeps >= TICK_SWEEPS_MAX) {
        atomic_store(&worker->has_chores, true);
        return false;
    }
    if (!list_is_empty(&store->graveyard)) {
        store_bury_step(store, TICK_BURIED_ELEMENTS_MAX);
    } else if (cold_sweep_is_exhausted(store)) {
        return false;
    } else {
        const enum cold_room room = cold_space_room(node_cold(worker->node));
        if (room != COLD_ROOM) {
            if (room == COLD_ROOM_COMES) {
                spilling_look_again_soon(worker);
            }
            return false;
        }
        cold_sweep_step(store);
    }
    worker->work.sweeps++;
    return true;
}

/* Asks a worker with idler values to sweep in this worker's place. False: there is none. */
static bool ask_idler_worker(const struct worker *worker) {
    const struct node *node = worker->node;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (cold_sweep_is_idler(node->keyspace->stores[i], worker_store(worker)) &&
            shortage_store_can_spill(node->workers[i]) &&
            cold_space_room(node_cold(node)) == COLD_ROOM) {
            worker_ask_chores(node->workers[i]);
            return true;
        }
    }
    return false;
}

void spilling_drill(struct worker *worker) {
    for (uint64_t left = worker->locks.usable; left != 0; left &= left - 1) {
        cold_drill_step(worker_store(worker->node->workers[locks_first(left)]));
    }
}

void spilling_step(struct worker *worker) {
    struct store *store = worker_store(worker);
    if (TARN_CHECKS) {
        (worker->housekeeping.is_due ? cold_drill_renew : cold_drill_step)(store);
    }
    review(worker, store);
    bool goes_on = is_due(worker) && !ask_idler_worker(worker) && sweep(worker, store);
    /* Compaction has to keep up with the sweep. */
    enum cold_compaction_state state = COLD_COMPACTION_GOES_ON;
    for (uint64_t i = 0; i <= 2 * worker->work.sweeps && state == COLD_COMPACTION_GOES_ON; i++) {
        state = cold_compaction_step(store, judge_memory(worker) == COLD_MEMORY_IS_FREE);
    }
    if (goes_on || state == COLD_COMPACTION_GOES_ON) {
        atomic_store(&worker->has_chores, true);
    } else if (state == COLD_COMPACTION_WAITS) {
        spilling_look_again_soon(worker);
    }
}

enum removal_room spilling_make_room(struct worker *worker) {
    const struct node *node = worker->node;
    if (!shortage_exceeds(worker, 0)) {
        return REMOVAL_ROOM;
    }
    for (uint64_t left = worker->locks.usable; left != 0; left &= left - 1) {
        struct store *store = worker_store(node->workers[locks_first(left)]);
        review(worker, store);
        while (shortage_exceeds(worker, 0) && sweep(worker, store)) {
        }
    }
    if (!shortage_can_spill(node)) {
        /* Another store may have got values to spill meanwhile, so that test is repeated. */
        const bool is_full = shortage_exceeds(worker, 0) && !shortage_is_tolerated(node) &&
                             !shortage_can_spill(node);
        return is_full ? REMOVAL_NO_ROOM : REMOVAL_ROOM;
    }
    /* Idle workers have to spill their part, too. */
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (i != worker->index && cold_space_room(node_cold(node)) == COLD_ROOM &&
            shortage_store_can_spill(node->workers[i])) {
            worker_ask_chores(node->workers[i]);
        }
    }
    /* A cache does not wait for a round of the sweep that may find nothing. */
    const bool may_exceed = node->store_options->maxmemory_policy != MAXMEMORY_NO_EVICTION &&
                            cold_space_room(node_cold(node)) == COLD_ROOM;
    if (!shortage_exceeds(worker, may_exceed ? spilling_margin(node) : 0)) {
        return REMOVAL_ROOM;
    }
    spilling_look_again_soon(worker);
    return REMOVAL_ROOM_COMES;
}
