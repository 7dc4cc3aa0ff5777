#include "node/worker/slots/move_digest.h"

#include "core/store/cold/cold.h"
#include "core/store/compression/compression.h"
#include "core/store/image/digest.h"
#include "core/store/slot_memory.h"
#include "core/store/spread_keys.h"
#include "node/worker/slots/digesting.h"
#include "node/worker/state/worker.h"

/* An upper bound for the work of the slot's digest, in bytes. Later steps hash the values on disk.
 * Compressed values are assumed to have the store's mean ratio. */
static size_t weight_of(struct store *store, const struct slot_set *batch, uint16_t slot) {
    const uint64_t keys = store_batch_keys(store, batch, slot);
    uint64_t ratio = 1;
    if (store->compression != NULL) {
        const struct compressed_sums totals = compression_totals(store);
        ratio += totals.original_bytes / (totals.bytes + 1);
    }
    return keys == 0 ? 0 : store_slot_bytes(store, slot) * ratio + keys * MOVE_DIGEST_KEY_BYTES;
}

bool move_digest_begin(struct move_digest *digest, struct worker *worker,
                       const struct slot_set *batch, uint16_t slot, uint64_t seed) {
    struct store *store = worker_store(worker);
    const size_t weight = weight_of(store, batch, slot);
    const struct slot_digest_plan plan = {
        .store = store,
        .seed = seed,
        .step_bytes = DIGESTING_STEP_BYTES,
        .slot = slot,
        .batch = batch,
        .waker = digest->waker,
        .memory_bytes = &worker->node->counters.cutting_bytes,
    };
    ASSERT(!digest->is_busy);
    digest->bytes = weight;
    if (weight > MOVE_DIGEST_AT_ONCE_BYTES) {
        worker_store_state(worker)->wants_cut_gap = store->open_cut != NULL;
        if (worker_store_state(worker)->wants_cut_gap) {
            return false;
        }
        digest->pieces = slot_digest_new(&plan);
        digest->bytes = DIGESTING_STEP_BYTES;
        digest->is_busy = true;
    } else if (cold_slot_bytes(store, slot) > 0) {
        if (digest->gathered == NULL) {
            digest->gathered = slot_digest_new_sum(&plan);
        }
        digest->is_busy = !slot_digest_add(digest->gathered, slot);
    } else {
        digest->sum += digest_batch_slot(store, batch, slot, seed);
    }
    digest->slots_count++;
    return true;
}

void move_digest_close(struct move_digest *digest) {
    digest->is_busy |= digest->gathered != NULL;
}

bool move_digest_step(struct move_digest *digest) {
    ASSERT(digest->is_busy);
    struct slot_digest **running = digest->pieces != NULL ? &digest->pieces : &digest->gathered;
    struct cut_work work = {0};
    if (slot_digest_step(*running, &work)) {
        struct slot_digest_result result;
        slot_digest_result(*running, &result);
        digest->sum += result.sum;
        slot_digest_free(*running);
        *running = NULL;
        digest->is_busy = false;
    }
    digest->bytes = work.bytes;
    return *running == NULL || !slot_digest_awaits_disk(*running);
}

void move_digest_end(struct move_digest *digest, struct worker *worker) {
    slot_digest_free(digest->pieces);
    slot_digest_free(digest->gathered);
    *digest = (struct move_digest){.waker = digest->waker};
    worker_store_state(worker)->wants_cut_gap = false;
}
