/* Move digest: the digest of a slot of a move, as the slot is when the digest begins. A small slot
 * is hashed at once. A large one takes a step per tick, and clients may write to it meanwhile
 * (core/store/image/slot_digest.h).
 *
 * Lifecycle: zeroed; move_digest_begin(), then move_digest_step() until it is true;
 * move_digest_end() at any time. Thread: the worker's, with its own store locked.
 */
#ifndef TARN_WORKER_MOVE_DIGEST_H
#define TARN_WORKER_MOVE_DIGEST_H

#include "core/store/image/slot_digest.h"
#include "node/worker/worker.h"

/* A slot is small up to this weight: its memory, and MOVE_DIGEST_KEY_BYTES for each key. */
#define MOVE_DIGEST_AT_ONCE_BYTES ((size_t)256 * 1024)
#define MOVE_DIGEST_KEY_BYTES ((size_t)128)

struct move_digest {
    struct slot_digest *pieces; /* of a large slot; NULL: `sum` is complete */
    uint64_t sum;
    size_t bytes; /* of work that the last call did */
};

/* Begins the digest of the slot's keys that move with the batch. The batch must outlive the digest.
 * False: not now, because another cut of the store is inside a slot. That cut pauses at the end of
 * its slot. */
bool move_digest_begin(struct move_digest *digest, struct worker *worker,
                       const struct slot_set *batch, uint16_t slot, uint64_t seed);
/* True: the sum is complete. */
bool move_digest_step(struct move_digest *digest);
void move_digest_end(struct move_digest *digest, struct worker *worker);

#endif
