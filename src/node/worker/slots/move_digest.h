/* Move digest: the digest of a slot of a move, as the slot is when the digest begins. A small slot
 * is hashed at once. A large one takes a step per tick, and clients may write to it meanwhile
 * (core/store/image/slot_digest.h). Small slots with cold values are gathered, so that their values
 * are read together. A move needs only the sum of its slots' digests.
 *
 * Lifecycle: zeroed but for the waker; move_digest_begin() for each slot, and move_digest_step()
 * while `is_busy`; move_digest_close(), and steps likewise; move_digest_end() at any time. Thread:
 * the worker's, with its own store locked.
 */
#ifndef TARN_WORKER_MOVE_DIGEST_H
#define TARN_WORKER_MOVE_DIGEST_H

#include "core/store/image/slot_digest.h"
#include "node/worker/state/worker.h"

/* A slot is small up to this weight: its memory, and MOVE_DIGEST_KEY_BYTES for each key. */
#define MOVE_DIGEST_AT_ONCE_BYTES ((size_t)256 * 1024)
#define MOVE_DIGEST_KEY_BYTES ((size_t)128)

struct move_digest {
    struct slot_digest *pieces;   /* of a large slot, or NULL */
    struct slot_digest *gathered; /* of small slots with cold values, or NULL */
    struct cold_waker waker;
    bool is_busy;         /* steps must come before the next slot */
    uint32_t slots_count; /* that have begun */
    uint64_t sum;         /* of these slots; complete after the last step */
    size_t bytes;         /* of work that the last call did */
};

/* Begins the digest of the slot's keys that move with the batch. The batch must outlive the digest.
 * False: not now, because another cut of the store is inside a slot. That cut pauses at the end of
 * its slot. */
bool move_digest_begin(struct move_digest *digest, struct worker *worker,
                       const struct slot_set *batch, uint16_t slot, uint64_t seed);
/* No more slots follow. */
void move_digest_close(struct move_digest *digest);
/* A step of a busy digest. False: the next step has to wait for the waker. */
bool move_digest_step(struct move_digest *digest);
/* Drops the slots and their sum. */
void move_digest_end(struct move_digest *digest, struct worker *worker);

#endif
