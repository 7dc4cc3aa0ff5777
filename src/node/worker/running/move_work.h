/* Move work: the workers carry out the payloads of one batch of a move (move_payload.h). At the
 * target they empty the slots, and turn images and effects into effects of their own log. At the
 * source they only compute digests.
 *
 *   move_work_add() -> a lane for each store with keys of the batch -> a step per tick
 *
 * A batch with SLOT_ANCHOR has the whole databases, too, and so keys in all stores.
 *
 * Invariants
 *  1. Each lane takes all payloads in their order, and skips what belongs to other stores.
 *  2. A step is bounded by MOVE_WORK_STEP_BYTES, plus one record of an image, or the rest of one
 *     write in the same payload. Its effects are in the log when it ends.
 *  3. No key is changed that the node's shard owns, and none on a node that is no primary.
 *  4. After a failure or move_work_stop(), no further step changes anything.
 *  5. A joint payload is the exception to 1. Once all lanes have reached it, the first lane applies
 *     it to all stores. Each of its writes is therefore in one record batch of the WAL.
 *
 * A flush of the database is a failure. The lanes rest while writes are paused or the log has no
 * room, and before a step of an image while they wait for the CPU budget (pacer.h). The caller
 * bounds the payloads that wait.
 *
 * Lifecycle: move_work_new(); move_work_stop(); move_work_free() once move_work_has_stopped(). The
 * workers must run until then. Thread: one owner's, which is no worker.
 */
#ifndef TARN_WORKER_MOVE_WORK_H
#define TARN_WORKER_MOVE_WORK_H

#include "core/store/slot_set.h"
#include "node/worker/state/node.h"

#define MOVE_WORK_STEP_BYTES ((size_t)48 * 1024)
/* An effect counts as its bytes and so many more. */
#define MOVE_WORK_EFFECT_BYTES ((size_t)192)
#define MOVE_WORK_ERROR_BYTES 160

struct move_work;

struct move_work_plan {
    struct node *node;
    const struct slot_set *slots; /* copied */
    /* Workers call this when a payload is done or the work has failed. It must not block. */
    void (*progress)(void *context);
    void *context;
};

struct move_work *move_work_new(const struct move_work_plan *plan);

/* Queues a copy of the payload. A malformed payload makes the work fail. With `is_joint`, which
 * requires a payload of WAL records, one lane applies it to all stores. */
void move_work_add(struct move_work *work, struct span payload, bool is_joint);
/* The digest is complete only with all slots, not just the batch's: see MOVE_PAYLOAD_ANCHOR. To be
 * called before the first digest is added. */
void move_work_expect_all_digests(struct move_work *work);
/* Lets digests wait for the CPU budget. Only a source may do so, because a cutover can be waiting
 * for those of the target. To be called before the first payload is added. */
void move_work_pace_digests(struct move_work *work);
/* Makes every lane look for a flush, behind the payloads so far: see has_checked. */
void move_work_check(struct move_work *work);
/* Lets lanes that rest try again. To be called now and then. */
void move_work_wake(struct move_work *work);

struct move_work_progress {
    uint64_t done_bytes; /* of payloads */
    bool is_done;        /* no payload waits */
    bool has_checked;    /* the lanes have passed the last move_work_check() */
    bool has_digest;     /* of every slot of the batch */
    uint64_t digest;     /* their sum */
    bool has_failed;
    bool is_final;                     /* another attempt would fail, too */
    char error[MOVE_WORK_ERROR_BYTES]; /* the cause, to follow "The source" or "The target" */
};
void move_work_read(struct move_work *work, struct move_work_progress *progress);
/* The position of this node's log at which the slot's digest was taken. Valid with has_digest. */
uint64_t move_work_digest_position(const struct move_work *work, uint16_t slot);

/* Drops the payloads that wait. */
void move_work_stop(struct move_work *work);
bool move_work_has_stopped(const struct move_work *work);
void move_work_free(struct move_work *work);

#endif
