/* Store task: work that another thread gives to a worker, and that takes many bounded steps. The
 * worker takes one step per tick, with its own store locked, before it runs requests.
 *
 *   IDLE --store_task_wake()--> DUE --a tick--> RUNNING --step returns false--> IDLE
 *                                ^                 |
 *                                +-- step returns true, or a wake came meanwhile
 *
 * Lifecycle: store_task_init(). The owner may free an idle task that nobody wakes any more.
 * Threads: any thread wakes and asks; the worker's thread runs the steps.
 */
#ifndef TARN_WORKER_STORE_TASK_H
#define TARN_WORKER_STORE_TASK_H

#include "node/worker/state/worker.h"

struct store_task {
    struct post post;
    struct worker *worker;
    bool (*step)(struct store_task *task); /* true: the next tick is to take another step */
    atomic_int state;
};

void store_task_init(struct store_task *task, struct worker *worker,
                     bool (*step)(struct store_task *task));
/* A step begins after this call, and sees all that the caller wrote before. */
void store_task_wake(struct store_task *task);
bool store_task_is_idle(const struct store_task *task);
/* store_task_wake() as a callback. */
void store_task_wake_callback(void *task);

#endif
