/* Applying: what a replica's link brings, taken into the data by all workers, each its own slots.
 *
 *   link's thread: images, frames -> a lane per worker (bounded) -> worker's tick: applying_step()
 *
 * Parts are handed over in the order of the stream, and each worker takes its own in that order;
 * how far the others are is nothing to it. What takes place together in the log, and concerns
 * several workers, is never seen half: such a part is joint. A worker that comes to a joint part
 * goes no further. Worker 0 locks all stores, and applies what stands before it in all lanes, then
 * the part in one pass. A stop does that if a store stays busy, or for effects of node scope.
 *
 * Clients still see only states that the primary had, and never an earlier one after a later one.
 * Parts are numbered, and the frontier is the last part with frames that any store has begun. A
 * request that has locked its stores first applies what these lack up to the frontier. So workers
 * apply in parallel and wait for nobody, and only a reader pays for the order. Keyspace events
 * and invalidations cannot be put in order later. So all frames are joint while a client may listen
 * to them.
 *
 * With values on disk, a part waits for room (node/worker/cold/intake.h), and for the cold values
 * that its effects change (node/worker/cold/replay_fetch.h). Parts with such effects are joint.
 * Otherwise a store that waits would fall behind the frontier, and a reader would have to apply its
 * parts with blocking reads.
 *
 * A large collection, as RENAME or COPY logs it, is decoded over several ticks before its part
 * begins. Such a part is joint for the same reason. Clients read the earlier state meanwhile.
 *
 * Small frames that come together are one part: applying_flush() hands it over.
 *
 * A frame or image that does not fit the data is left half done, and its slots are suspect: who has
 * the link asks for their images anew.
 *
 * Memory: while APPLYING_BYTES_MAX or APPLYING_PARTS_MAX are under way, applying_has_room() is
 * false and the link is not read any further. Beyond that goes what it had read already: between
 * two looks at the room at most APPLYING_RESERVE_PARTS may be handed over.
 *
 * Lifecycle: made when the node becomes a replica for the first time, under a stop of all workers,
 * and freed when their threads have ended. Threads: the link's hands over and asks; workers take.
 */
#ifndef TARN_WORKER_APPLYING_H
#define TARN_WORKER_APPLYING_H

#include "core/replication/applier.h"
#include "node/worker/state/worker.h"

#define APPLYING_BYTES_MAX ((size_t)8 * 1024 * 1024)
#define APPLYING_PARTS_MAX 1024
#define APPLYING_RESERVE_PARTS 1024
/* Frames are joined into a part up to so many bytes. */
#define APPLYING_JOINED_BYTES ((size_t)32 * 1024)
/* A worker takes no further part in a tick in which it has taken so many bytes. */
#define TICK_APPLY_BYTES_MAX ((size_t)256 * 1024)
/* For these three limits of bytes, a part that may need cold values counts so many times. That
 * bounds the values of one part, and the reads that applying_drain() waits for. */
#define APPLYING_FETCH_WEIGHT 16

struct applying;

/* progress: more has been applied, or something failed; by any worker, must not wait. */
struct applying *applying_new(struct node *node, void (*progress)(void *context), void *context);
void applying_free(struct applying *applying);

/* What a slot held that its image does not: slot_difference.h. */
struct applying_kept {
    uint16_t slot;
    uint64_t position; /* of the image */
    uint64_t keys;
    struct buffer effects; /* the function's to free */
};
/* By the slot's worker, or in its place; must not wait. Said once, before anything is applied. */
void applying_on_kept(struct applying *applying,
                      void (*kept)(void *context, struct applying_kept *kept));

/* Whether a sync has deleted old keys before their replacements were complete, since the last
 * applying_forget_discarded(). Any thread. */
bool applying_has_discarded(const struct applying *applying);
/* Returns the counted memory that a sync may reach: slightly more than maxmemory, or than the use
 * before the sync. Call it on a worker thread, or while the workers are paused. */
uint64_t applying_memory_limit(const struct applying *applying);
/* Call when a sync ends. Also resets the baseline of its memory limit. */
void applying_forget_discarded(struct applying *applying);
/* Whether the primary is at another site. The old keys may then be this site's only copy, so a sync
 * keeps them beyond maxmemory, until the available memory runs out. Any thread. */
void applying_set_remote(struct applying *applying, bool is_remote);

/* ---- the link's thread ---- */

/* The data is what the log holds before the position; nothing is under way, and the workers stand
 * still, or had nothing to take since. */
void applying_begin(struct applying *applying, uint64_t position);
/* What images held of which slot is of no use any more: the log is another. */
void applying_forget_images(struct applying *applying);
bool applying_has_room(const struct applying *applying);
/* Images of these slots are to come: what came of them so far goes; what the slots hold stays until
 * their image is whole, unless memory is short. */
void applying_await(struct applying *applying, const struct slot_set *slots);
void applying_image(struct applying *applying, struct span chunk);
/* The slot's image is whole, and takes its place: it holds what the log does before the
 * position. */
void applying_slot(struct applying *applying, uint16_t slot, uint64_t position);
/* What these slots hold may be right, and what comes for them wrong. What goes when their next
 * image takes its place is told to applying_on_kept()'s function. */
void applying_keep(struct applying *applying, const struct slot_set *slots);
/* What the slot holds is replaced by its whole image at once, in one tick. The image holds what the
 * log does before the position, which is the end of the frames so far. */
void applying_replace(struct applying *applying, const struct message_slot *slot,
                      struct span image);
/* Queues a record batch. If it is corrupt, appends the reason to the report and returns false. */
bool applying_frame(struct applying *applying, const struct message_frame *frame,
                    struct buffer *report);
void applying_flush(struct applying *applying);
/* Lets go of what is done. Everything before the answer has been applied. */
uint64_t applying_reap(struct applying *applying);
/* Nothing is under way, as of the last applying_reap(). */
bool applying_is_idle(const struct applying *applying);
/* Hands over what there is, and names this place in the stream: it has been passed when all before
 * it is done, as of the last applying_reap(). */
uint64_t applying_mark(struct applying *applying);
bool applying_has_passed(const struct applying *applying, uint64_t mark);
/* True: something did not fit. Adds the slots that are suspect, and a sentence to the report; from
 * then on all is well again. */
bool applying_take_failure(struct applying *applying, struct slot_set *suspects,
                           struct buffer *report);

/* ---- workers ---- */

/* Applies the next parts. The worker has locked its own store, and may lock all. */
void applying_step(struct worker *worker);
/* On a replica, before a request: brings these stores (bits), which are usable, to the frontier.
 * That frontier becomes the worker's view. */
void applying_catch_up(struct worker *worker, uint64_t stores);
/* Whether these usable stores show the moment of the worker's view. Always true on a primary. */
bool applying_is_in_view(const struct worker *worker, uint64_t stores);
/* On a replica: whether these usable stores are at the frontier. */
bool applying_is_caught_up(const struct node *node, uint64_t stores);
/* Under a stop: the worker's keyspace events were switched on or off, or tracking has begun. */
void applying_note_listeners(const struct worker *worker);
/* Under a stop of all: everything that has been handed over is applied; answers the position. */
uint64_t applying_drain(struct node *node);
/* On a replica: the data of this worker's slots is what the log holds before this position. */
uint64_t applying_position(const struct worker *worker);

#endif
