#include "node/worker/slots/loading_queue.h"

#include "base/io/mutex_ranks.h"
#include "node/worker/state/worker.h"

void loading_queue_init(struct loading_queue *queue, const struct node *node) {
    *queue = (struct loading_queue){.node = node};
    mutex_init(&queue->mutex, MUTEX_LOADING);
}

void loading_queue_free(struct loading_queue *queue) {
    for (size_t i = 0; i < LOADING_QUEUE_BATCHES; i++) {
        buffer_free(&queue->batches[i].frames);
    }
    mutex_destroy(&queue->mutex);
}

static struct loading_batch *batch_of(struct loading_queue *queue, uint64_t number) {
    ASSERT_HELD(&queue->mutex);
    return &queue->batches[number % LOADING_QUEUE_BATCHES];
}

enum loading_turn loading_queue_take(struct loading_queue *queue, const struct worker *worker,
                                     uint64_t number, struct buffer **frames) {
    enum loading_turn turn = LOADING_APPLY;
    mutex_lock(&queue->mutex);
    struct loading_batch *batch = batch_of(queue, number);
    ASSERT(number <= queue->filled_count);
    if (number < queue->filled_count) {
        ASSERT(batch->workers_left > 0);
    } else if (queue->is_filling || batch->workers_left > 0 ||
               queue->used_bytes >= LOADING_QUEUE_BYTES) {
        queue->waiting |= worker_bit(worker);
        turn = LOADING_WAIT;
    } else {
        queue->is_filling = true;
        turn = LOADING_FILL;
    }
    mutex_unlock(&queue->mutex);
    *frames = &batch->frames;
    return turn;
}

/* Unlocks the queue, and wakes those of these workers (bits) that wait. */
static void unlock_and_wake(struct loading_queue *queue, uint64_t workers) {
    workers &= queue->waiting;
    queue->waiting &= ~workers;
    mutex_unlock(&queue->mutex);
    for (; workers != 0; workers &= workers - 1) {
        worker_ask_chores(queue->node->workers[locks_first(workers)]);
    }
}

void loading_queue_publish(struct loading_queue *queue) {
    mutex_lock(&queue->mutex);
    ASSERT(queue->is_filling);
    struct loading_batch *batch = batch_of(queue, queue->filled_count++);
    ASSERT_IN_TESTS(batch->workers_left == 0);
    ASSERT_IN_TESTS(queue->used_bytes < LOADING_QUEUE_BYTES);
    batch->workers_left = queue->node->worker_count;
    queue->used_bytes += batch->frames.length;
    queue->is_filling = false;
    unlock_and_wake(queue, UINT64_MAX);
}

void loading_queue_release(struct loading_queue *queue, uint64_t number) {
    mutex_lock(&queue->mutex);
    struct loading_batch *batch = batch_of(queue, number);
    ASSERT_IN_TESTS(number < queue->filled_count);
    ASSERT(batch->workers_left > 0);
    if (--batch->workers_left > 0) {
        mutex_unlock(&queue->mutex);
        return;
    }
    queue->used_bytes -= batch->frames.length;
    if (batch->frames.length > LOADING_QUEUE_BYTES / 2) {
        buffer_free(&batch->frames);
    }
    buffer_clear(&batch->frames);
    /* One worker is enough to fill the next batch, and it wakes the others. */
    unlock_and_wake(queue, queue->waiting & -queue->waiting);
}
