/* Cutting: one image of the node, or of a set of its slots. Each worker cuts its own slots in the
 * housekeeping of its ticks; a thread that is no worker takes the chunks and stores or sends them.
 *
 * A worker cuts for one image at a time: who begins one has the node's turn (struct cutting_turn)
 * until all workers are done.
 *
 *   worker 0 -- cut_step() --\
 *   worker 1 -- cut_step() ---> queue (bounded) -> cutting_take() -> a file, a replica
 *
 * Memory: while CUTTING_QUEUE_BYTES_MAX wait in the queue no worker begins a slot, and from
 * CUTTING_HOLD_BYTES on none takes a step. Only writes to the one slot that a worker has half done
 * can add to it then, since what they change is serialised first, or kept: a large string that was
 * changed, a table that was dropped (cut_held_bytes()). They are held back from there on, and
 * before they would make the cut keep a string beyond it; each that is held counts once. So a
 * taker that does not go on holds nobody up but who writes to a slot that is larger than the room
 * in between. Who drops a table is not held, since that adds no memory at that time; who then fills
 * the slot again is. A script with undeclared keys rarely touches that slot, so it waits only once
 * writes have added memory up to CUTTING_SCRIPT_HOLD_BYTES.
 *
 * Time: a tick that served requests takes a step in proportion to them, so that a busy worker gives
 * an eighth of its time or so. Whole steps are for who is idle: from the second tick in a row that
 * found none. The first one may be a gap between requests and the answers that they wait for.
 * While the CPU budget applies (pacer.h), a worker pauses after each slice, if possible between two
 * slots. A snapshot's thread pauses too, so the workers stay CUTTING_PACED_BYTES ahead of it at
 * most.
 */
#ifndef TARN_WORKER_CUTTING_H
#define TARN_WORKER_CUTTING_H

#include "base/io/mutex.h"
#include "core/store/image/cut.h"
#include "node/worker/state/worker.h"

#define CUTTING_QUEUE_BYTES_MAX ((size_t)8 * 1024 * 1024)
#define CUTTING_HOLD_BYTES (CUTTING_QUEUE_BYTES_MAX + CUTTING_QUEUE_BYTES_MAX / 2)
#define CUTTING_SCRIPT_HOLD_BYTES (2 * CUTTING_QUEUE_BYTES_MAX)
#define CUTTING_PACED_BYTES (CUTTING_QUEUE_BYTES_MAX / 4)

/* Bytes of a step beside requests: so many for each, and never fewer in all. */
#define CUTTING_BYTES_PER_REQUEST ((size_t)96)
#define CUTTING_STEP_BYTES_MIN ((size_t)16 * 1024)

/* What the image of a slot is. */
struct cutting_slot {
    uint64_t position;
    uint64_t keys : 63;
    bool is_done : 1;
};

struct cutting_plan {
    struct node *node;
    const struct slot_set *slots; /* copied; NULL: all */
    size_t bytes_max;             /* of a worker, as cut_plan says; 0: no limit */
    bool has_access;
    /* Steps pause at CUTTING_QUEUE_BYTES_MAX inside a slot, too. So the room up to
     * CUTTING_HOLD_BYTES is left for the slot's writers, even if the taker is the slower side. */
    bool spares_writers;
    const struct slot_set *batch; /* as in struct cut_plan, but copied */
    /* Called when a chunk is queued, a worker is done, or the first write is held. Any worker calls
     * it, so it must not wait. May be NULL. */
    void (*ready)(void *context);
    void *context;
};

struct cutting {
    struct cutting_plan plan;
    struct node *node;
    struct slot_set slots_wanted; /* what the plan's slots are */
    struct slot_set batch;        /* what the plan's batch is */
    struct cutting_post *posts;   /* of cutting_start() */
    struct mutex mutex;
    pthread_cond_t changed;
    struct list chunks;   /* with the mutex */
    uint32_t working;     /* workers that have slots left; with the mutex */
    bool is_waiting;      /* who takes waits; with the mutex */
    atomic_size_t queued; /* bytes of chunks that wait or are being stored */
    atomic_size_t kept;   /* bytes that only cuts still have */
    atomic_bool is_given_up;
    atomic_uint_least64_t keys_done;
    atomic_uint_least64_t early_buckets; /* serialised before their turn */
    atomic_uint_least64_t writes_held;
    /* [SLOTS], until cutting_free_slots(). Written by the slot's worker, read when all are done. */
    struct cutting_slot *slots;
};

/* The node's turn to cut. */
void cutting_turn_init(struct cutting_turn *turn);
void cutting_turn_destroy(struct cutting_turn *turn);
void cutting_turn_take(struct cutting_turn *turn); /* waits */
/* False: somebody has it, or waits for it. */
bool cutting_turn_try(struct cutting_turn *turn);
/* Whether a thread waits in cutting_turn_take(). */
bool cutting_turn_is_awaited(struct cutting_turn *turn);
void cutting_turn_give(struct cutting_turn *turn);

/* Begins an image of the whole node: under a stop of all workers, with node_state.log on. */
struct cutting *cutting_begin(struct node *node, bool has_access);
/* Begins an image with each worker's next tick, by a thread that is no worker; node_state.log is on
 * until all workers are done. */
struct cutting *cutting_start(const struct cutting_plan *plan);
/* The next chunk, for cutting_chunk_free(); NULL: all workers are done, or it was given up.
 * Waits. */
struct image_chunk *cutting_take(struct cutting *cutting);
/* The same without waiting; NULL: none is there. *is_done: and none will come, each worker is
 * done; of cutting_start(): then cutting_free(). */
struct image_chunk *cutting_try_take(struct cutting *cutting, bool *is_done);
/* Whether all workers are done. Chunks may still be queued. */
bool cutting_is_finished(struct cutting *cutting);
/* Whether workers may be waiting for chunks to be taken. */
bool cutting_is_congested(const struct cutting *cutting);
/* A chunk of so many bytes has been stored. */
void cutting_stored(struct cutting *cutting, size_t bytes);
/* Until then its memory counts as the server's own. */
void cutting_chunk_free(struct node *node, struct image_chunk *chunk);
/* Frees cutting.slots early, for a caller that has read them. All workers must be done. */
void cutting_free_slots(struct cutting *cutting);
/* The image is not wanted any more: the workers end their cuts. */
void cutting_give_up(struct cutting *cutting);
/* Of cutting_begin(): under a stop of all workers: nothing of it is left in them. */
void cutting_end(struct cutting *cutting);
/* All workers are done. */
void cutting_free(struct cutting *cutting);

/* A worker's part. */
void cutting_step(struct worker *worker);
/* The same for a stop that lasts until the worker's cut is done. An image with bytes_max goes on
 * though the queue is full, because its taker may be waiting for the next stop. This is the one
 * exception to "Memory" above: the image's bytes_max and the size of one slot bound the queue. */
void cutting_step_in_stop(struct worker *worker);
/* Whether the worker's cut, or the open cut before it, waits for cold values. */
bool cutting_awaits_disk(const struct worker *worker);
/* Whether a step would get on. */
static inline bool cutting_has_work(const struct worker *worker) {
    return worker_store_state(worker)->cut != NULL && !worker->cutting.waits &&
           !cutting_awaits_disk(worker);
}
/* Wakes the housekeeping of the worker's store. */
struct cold_waker cutting_waker(struct worker *worker);
/* True if the connection's next request, which writes, must wait for room in the cut of one of
 * these stores, which are usable. Then the worker is woken when there may be room. */
bool cutting_holds(struct worker *worker, const struct connection *connection,
                   struct request *request, uint64_t stores);
/* The same for a write to one key of the worker's own store that no client makes. Nobody is
 * woken. */
bool cutting_holds_key(struct worker *worker, uint16_t slot, struct span key);
/* True if the request had to wait, and the worker has not been woken for it yet. */
static inline bool cutting_holds_back(struct worker *worker, const struct request *request) {
    return request->is_held && atomic_load(&worker->cutting.awaits_chunk);
}

#endif
