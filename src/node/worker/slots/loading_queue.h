/* Loading queue: the log records that all workers replay at startup. One worker reads each batch,
 * and all apply it, so the memory for reading does not grow with the number of workers.
 *
 * Invariants
 *  1. Batches are numbered from 0. Every worker takes and releases each one, in order.
 *  2. The first worker that needs a batch fills it. Only one batch is being filled at a time, so
 *     that worker may also use a reader that all workers share.
 *  3. No batch is filled while LOADING_QUEUE_BATCHES batches or LOADING_QUEUE_BYTES are in use.
 *
 * Any worker may call these functions, and none of them blocks.
 */
#ifndef TARN_WORKER_LOADING_QUEUE_H
#define TARN_WORKER_LOADING_QUEUE_H

#include "base/buffer.h"
#include "base/io/mutex.h"

#define LOADING_QUEUE_BATCHES 4
#define LOADING_QUEUE_BYTES ((size_t)8 * 1024 * 1024)

struct node;
struct worker;

struct loading_batch {
    struct buffer frames; /* as snapshot_frame_write() encodes them */
    uint32_t workers_left;
};

struct loading_queue {
    const struct node *node;
    struct mutex mutex;
    struct loading_batch batches[LOADING_QUEUE_BATCHES];
    uint64_t filled_count;
    size_t used_bytes;
    bool is_filling;
    uint64_t waiting; /* workers, as bits */
};

enum loading_turn {
    LOADING_APPLY, /* the batch is valid until loading_queue_release() */
    LOADING_FILL,  /* fill the empty batch, call loading_queue_publish(), and then apply it */
    LOADING_WAIT,  /* the worker is woken when it can go on */
};

void loading_queue_init(struct loading_queue *queue, const struct node *node);
void loading_queue_free(struct loading_queue *queue);

/* Points *frames to the batch with this number, and returns what the worker must do with it. */
enum loading_turn loading_queue_take(struct loading_queue *queue, const struct worker *worker,
                                     uint64_t number, struct buffer **frames);
void loading_queue_publish(struct loading_queue *queue);
void loading_queue_release(struct loading_queue *queue, uint64_t number);

#endif
