#include "node/worker/cold/compressing.h"

#include "core/store/compression/compression.h"
#include "node/worker/cold/spilling.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/state/shortage.h"

#include <stdlib.h>

/* Values stay or become plain only if this much memory is free beyond the margins. One step can
 * decompress a value of the maximum size in each store. */
#define FREE_BYTES_PER_STORE ((int64_t)COMPRESSION_VALUE_BYTES_MAX * 2)
/* After data has arrived, thorough compression also pays for this much growth of other memory. */
#define ALLOWANCE_PART 32
#define ALLOWANCE_BYTES ((int64_t)4 * 1024 * 1024)
/* Without eviction, compression starts this fraction below maxmemory, so that the alert at 90%
 * fires only when the compressed data nearly fills memory. */
#define NO_EVICTION_MARGIN_PART 8
/* The number of housekeeping periods between two probes. */
#define PROBE_PERIODS 4
/* Far less than a tick compresses, so that exempt writes cannot starve the others. */
#define TICK_EXEMPT_BYTES_MAX 32768
/* A client with more bytes in its input buffer is a bulk writer. */
#define MODEST_INPUT_BYTES 4096
/* How long compressing_demand() stays in effect. */
#define DEMAND_MS 1000
#define NO_CEILING UINT64_MAX

void compressing_configure(struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        struct store *store = node->keyspace->stores[i];
        if (store->compression == NULL && store->options->value_compression) {
            compression_attach(store);
        }
        compression_sweep_review(store);
    }
    node_state_writable(node)->compresses = node->keyspace->stores[0]->compression != NULL;
    atomic_store(&node->counters.compression_ceiling, NO_CEILING);
}

/* Renews the store's part of node_hidden_bytes(). */
static void publish(struct store *store) {
    const struct compressed_sums totals = compression_totals(store);
    atomic_store(&store->compression->hidden_bytes,
                 totals.original_bytes > totals.bytes ? totals.original_bytes - totals.bytes : 0);
}

/* Renews worker.may_expand. The first compressed values make all workers do so. */
static void note_hidden(struct worker *worker) {
    const bool may_expand = node_hidden_bytes(worker->node) > 0;
    for (uint32_t i = 0; may_expand && !worker->may_expand && i < worker->node->worker_count; i++) {
        worker_ask_chores(worker->node->workers[i]);
    }
    worker->may_expand = may_expand;
}

/* ---- the ceiling ---- */

/* Returns the memory use up to which bulk writes need not wait for compression. */
static uint64_t ceiling_of(const struct node *node) {
    const uint64_t ceiling =
        atomic_load_explicit(&node->counters.compression_ceiling, memory_order_relaxed);
    const uint64_t limit = (uint64_t)node->store_options->maxmemory;
    return ceiling > limit ? ceiling : limit;
}

/* Makes the next step start from the memory use of that time. */
static void lift_ceiling(struct node *node) {
    if (ceiling_of(node) != NO_CEILING) {
        atomic_store(&node->counters.compression_ceiling, NO_CEILING);
    }
}

/* Gives writes half of the memory that a step has freed, and a little for the keys that it passed.
 * `used` is the node's memory before the step. An update that is lost to another worker's does no
 * harm. */
static void move_ceiling(struct node *node, uint64_t used,
                         const struct compression_progress *progress) {
    const uint64_t base = used < ceiling_of(node) ? used : ceiling_of(node);
    const uint64_t raised = base + progress->expected_bytes;
    const uint64_t kept = progress->freed_bytes / 2;
    atomic_store_explicit(&node->counters.compression_ceiling, raised > kept ? raised - kept : 0,
                          memory_order_relaxed);
}

bool compressing_exempts(struct worker *worker, const struct connection *connection,
                         const struct request *request) {
    const size_t bytes = transaction_is_exec(connection, request->command->command)
                             ? connection->transaction->queued_bytes
                             : request->bytes;
    const struct node *node = worker->node;
    const uint64_t ceiling = ceiling_of(node);
    const uint64_t limit =
        ceiling == NO_CEILING ? (uint64_t)node->store_options->maxmemory : ceiling;
    const bool exempts = connection->input.length <= MODEST_INPUT_BYTES &&
                         worker->work.exempt_bytes + bytes <= TICK_EXEMPT_BYTES_MAX &&
                         shortage_can_compress(node) &&
                         node_counted_memory(node) <= limit + (uint64_t)spilling_margin(node) / 2;
    worker->work.exempt_bytes += exempts ? bytes : 0;
    return exempts;
}

/* ---- steps ---- */

/* Whether a restore has asked for memory within DEMAND_MS. The absolute difference lets the request
 * expire after the clock is set back. */
static bool has_demand(const struct store *store) {
    return llabs(store->now_ms - store->compression->demanded_ms) < DEMAND_MS;
}

/* Whether the node would be within maxmemory if all its costly values were plain. Compressing or
 * decompressing them hardly changes the published sizes, so these need not be fresh. */
static bool costly_values_fit(const struct node *node) {
    int64_t bytes = (int64_t)node_counted_memory(node) - (int64_t)node_heap_bytes(node);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        bytes += (int64_t)atomic_load_explicit(
            &node->keyspace->stores[i]->compression->costly.plain_heap_bytes, memory_order_relaxed);
    }
    return bytes <= node->store_options->maxmemory;
}

/* Whether the store may keep costly values plain, because nothing needs their memory yet. Tiered
 * storage needs it before the limit is reached. */
static bool may_spare(const struct node *node, const struct store *store) {
    return store->options->value_compression && store->options->cold_size_max == 0 &&
           !store->compression->is_drilled && !has_demand(store) &&
           !compression_sweep_is_full_cache(store) && !node_is_over_memory(node) &&
           costly_values_fit(node);
}

/* Decides whether costly values are spared. Limits thorough compression to what the node lacks,
 * plus an allowance for visits and for a promotion. Renews the store's promise. */
static void review(const struct node *node, struct store *store) {
    struct compression *compression = store->compression;
    atomic_store_explicit(&compression->costly.plain_heap_bytes, costly_plain_heap_bytes(store),
                          memory_order_relaxed);
    compression->costly.may_spare = may_spare(node, store);
    if (compression->sweep.owed_bytes > 0 && !has_demand(store)) {
        const int64_t shortage = (int64_t)node_counted_memory(node) + ALLOWANCE_BYTES +
                                 node->store_options->maxmemory / ALLOWANCE_PART -
                                 node->store_options->maxmemory;
        const bool is_hopeless = node_is_over_memory_by(node, node->store_options->maxmemory / 2);
        const uint64_t most = shortage > 0 && !is_hopeless ? (uint64_t)shortage : 0;
        if (most < compression->sweep.owed_bytes) {
            compression->sweep.owed_bytes = most;
        }
    }
    compression_sweep_review(store);
}

/* Ends excessive visits for one step. Returns whether any has ended. */
static bool end_excessive_visits(struct store *store) {
    size_t work = 0;
    while (work < COMPRESSION_STEP_WORK && compression_visits_are_excessive(store)) {
        work += compression_visit_end(store, true);
    }
    return work > 0;
}

/* Ends or extends the visits that are due, for one step. Their values stay plain if `is_free`. */
static void end_due_visits(const struct node *node, struct store *store, bool is_free) {
    size_t work = 0;
    while (work < COMPRESSION_STEP_WORK && compression_visit_is_due(store)) {
        const bool may_extend =
            !is_free && store->options->value_compression && !node_is_over_memory(node);
        work += may_extend && compression_visit_try_extend(store)
                    ? COMPRESSION_VALUE_WORK
                    : compression_visit_end(store, !is_free);
    }
}

/* Takes one step toward free memory. Returns false if there is nothing to do. Ending visits is the
 * quicker way, but their values are in use, so it comes first only above the limit. */
static bool take_step(struct store *store, bool is_over, struct compression_progress *progress) {
    const size_t before = store->heap.used_bytes;
    const bool sweeps =
        store->options->value_compression && !(is_over && compression_visits_are_excessive(store));
    if (!list_is_empty(&store->graveyard)) {
        store_bury_step(store, TICK_BURIED_ELEMENTS_MAX);
    } else if (sweeps && compression_sweep_step(store, progress)) {
        publish(store);
        return true;
    } else if (!end_excessive_visits(store)) {
        return false;
    }
    *progress = (struct compression_progress){
        .freed_bytes = before > store->heap.used_bytes ? before - store->heap.used_bytes : 0};
    return true;
}

/* take_step() within the budget of the worker's tick. The published memory is up to date. */
static bool step_in_tick(struct worker *worker, struct store *store) {
    if (worker->work.sweeps >= TICK_SWEEPS_MAX) {
        atomic_store(&worker->has_chores, true);
        return false;
    }
    const uint64_t used = node_counted_memory(worker->node);
    struct compression_progress progress;
    if (!take_step(store, node_is_over_memory(worker->node), &progress)) {
        return false;
    }
    move_ceiling(worker->node, used, &progress);
    compression_sweep_review(store);
    worker->work.sweeps++;
    note_hidden(worker);
    return true;
}

size_t compressing_free_some(struct store *store) {
    if (store->compression == NULL) {
        return 0;
    }
    store->compression->costly.may_spare = false;
    compression_sweep_review(store);
    struct compression_progress progress;
    const bool has_stepped = compression_sweep_promises(store, store->heap.used_bytes) &&
                             take_step(store, true, &progress);
    return has_stepped ? progress.expected_bytes + 1 : 0;
}

void compressing_demand(struct store *store) {
    store->compression->demanded_ms = store->now_ms;
    compression_sweep_note_arrival(store);
    compressing_free_some(store);
}

/* With plenty of free memory: forgets what was learned from earlier data, and decompresses values
 * if the option is off. Returns whether more work is left. */
static bool relax(struct store *store) {
    struct compression *compression = store->compression;
    compression_sweep_note_free_memory(store);
    if (compression->is_drilled) {
        return false;
    }
    if (compression_totals(store).keys == 0) {
        compression_drop_samples(store);
        return false;
    }
    return !store->options->value_compression && compression_sweep_expand(store);
}

/* Near the limit: takes a step, or now and then probes for changed data. Returns whether more work
 * is left. */
static bool shrink(struct worker *worker, struct store *store) {
    if (step_in_tick(worker, store) &&
        (store->compression->sweep.round.is_running ||
         compression_sweep_promises(store, store->heap.used_bytes))) {
        return true;
    }
    if (worker->housekeeping.is_due && worker->housekeeping.runs % PROBE_PERIODS == 0 &&
        store->options->value_compression) {
        compression_sweep_probe(store);
    }
    return false;
}

/* Returns how far below maxmemory compression begins. */
static int64_t margin_of(const struct node *node) {
    const struct store_options *options = node->store_options;
    return options->value_compression && options->maxmemory_policy == MAXMEMORY_NO_EVICTION &&
                   options->cold_size_max == 0
               ? options->maxmemory / NO_EVICTION_MARGIN_PART
               : spilling_margin(node);
}

void compressing_step(struct worker *worker) {
    struct node *node = worker->node;
    struct store *store = worker_store(worker);
    const int64_t margin = margin_of(node);
    const bool is_free = !has_demand(store) &&
                         !shortage_exceeds(worker, -margin - 2 * spilling_margin(node) -
                                                       FREE_BYTES_PER_STORE * node->worker_count);
    review(node, store);
    end_due_visits(node, store, is_free);
    bool goes_on = compression_visit_is_due(store);
    store->compression->visits.added_bytes = 0;
    if (is_free) {
        goes_on |=
            (worker->housekeeping.is_due || !store->options->value_compression) && relax(store);
    } else if (shortage_exceeds(worker, -margin)) {
        goes_on |= shrink(worker, store);
    }
    if (worker->housekeeping.is_due) {
        publish(store);
        if (!goes_on) {
            dictionaries_trim(&store->compression->dictionaries);
        }
    }
    note_hidden(worker);
    if (!shortage_exceeds(worker, 0)) {
        lift_ceiling(node);
    }
    compression_sweep_review(store);
    if (goes_on) {
        atomic_store(&worker->has_chores, true);
    }
}

bool compressing_exempts_records(struct worker *worker) {
    if (compression_sweep_uses_reserve(worker_store(worker))) {
        lift_ceiling(worker->node); /* No store may hold records for this excess. */
        return true;
    }
    return !shortage_store_can_compress(worker);
}

void compressing_repay(struct worker *worker) {
    for (uint64_t left = worker->locks.usable; left != 0; left &= left - 1) {
        struct store *store = worker_store(worker->node->workers[locks_first(left)]);
        store->compression->costly.may_spare = false;
        compression_visits_repay(store);
    }
}

enum removal_room compressing_make_room(struct worker *worker) {
    const struct node *node = worker->node;
    for (uint64_t left = worker->locks.usable; left != 0 && shortage_exceeds(worker, 0);
         left &= left - 1) {
        const struct worker *owner = node->workers[locks_first(left)];
        review(node, worker_store(owner));
        while (shortage_exceeds(worker, 0) && shortage_store_can_compress(owner) &&
               step_in_tick(worker, worker_store(owner))) {
        }
    }
    const bool is_possible = shortage_can_compress(node);
    if (!shortage_exceeds(worker, 0)) {
        return REMOVAL_ROOM;
    }
    if (!is_possible) {
        lift_ceiling(worker->node);
        return REMOVAL_NO_ROOM;
    }
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (shortage_store_can_compress(node->workers[i])) {
            worker_ask_chores(node->workers[i]);
        }
    }
    const uint64_t used = node_counted_memory(node);
    if (ceiling_of(node) == NO_CEILING) {
        move_ceiling(worker->node, used, &(struct compression_progress){0});
    }
    if (used <= ceiling_of(node)) {
        return REMOVAL_ROOM;
    }
    spilling_look_again_soon(worker);
    return REMOVAL_ROOM_COMES;
}
