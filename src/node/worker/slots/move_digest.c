#include "node/worker/slots/move_digest.h"

#include "core/store/image/digest.h"
#include "core/store/slot_memory.h"
#include "core/store/spread_keys.h"
#include "node/worker/slots/digesting.h"

/* An upper bound for the work of the slot's digest, in bytes. */
static size_t weight_of(struct store *store, const struct slot_set *batch, uint16_t slot) {
    const uint64_t keys = store_batch_keys(store, batch, slot);
    return keys == 0 ? 0 : store_slot_bytes(store, slot) + keys * MOVE_DIGEST_KEY_BYTES;
}

bool move_digest_begin(struct move_digest *digest, struct worker *worker,
                       const struct slot_set *batch, uint16_t slot, uint64_t seed) {
    struct store *store = worker_store(worker);
    const size_t weight = weight_of(store, batch, slot);
    if (weight <= MOVE_DIGEST_AT_ONCE_BYTES) {
        *digest = (struct move_digest){.sum = digest_batch_slot(store, batch, slot, seed),
                                       .bytes = weight};
        return true;
    }
    worker_store_state(worker)->wants_cut_gap = store->open_cut != NULL;
    if (worker_store_state(worker)->wants_cut_gap) {
        return false;
    }
    *digest = (struct move_digest){
        .pieces = slot_digest_new(&(struct slot_digest_plan){.store = store,
                                                             .seed = seed,
                                                             .step_bytes = DIGESTING_STEP_BYTES,
                                                             .slot = slot,
                                                             .batch = batch}),
        .bytes = DIGESTING_STEP_BYTES,
    };
    return true;
}

bool move_digest_step(struct move_digest *digest) {
    struct cut_work work = {0};
    if (digest->pieces != NULL && slot_digest_step(digest->pieces, &work)) {
        struct slot_digest_result result;
        slot_digest_result(digest->pieces, &result);
        digest->sum = result.sum;
        slot_digest_free(digest->pieces);
        digest->pieces = NULL;
    }
    digest->bytes = work.bytes;
    return digest->pieces == NULL;
}

void move_digest_end(struct move_digest *digest, struct worker *worker) {
    slot_digest_free(digest->pieces);
    digest->pieces = NULL;
    worker_store_state(worker)->wants_cut_gap = false;
}
