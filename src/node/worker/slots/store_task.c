#include "node/worker/slots/store_task.h"

enum { TASK_IDLE, TASK_DUE, TASK_RUNNING };

/* Becoming idle is the last access to the task: its owner may free it at once. */
static void run(struct worker *worker, struct post *post) {
    struct store_task *task = (struct store_task *)post;
    int state = TASK_RUNNING;
    atomic_exchange(&task->state, TASK_RUNNING);
    if (task->step(task) || !atomic_compare_exchange_strong(&task->state, &state, TASK_IDLE)) {
        worker_post_to_store(worker, post);
    }
}

void store_task_init(struct store_task *task, struct worker *worker,
                     bool (*step)(struct store_task *task)) {
    task->post = (struct post){.run = run};
    task->worker = worker;
    task->step = step;
    atomic_init(&task->state, TASK_IDLE);
}

void store_task_wake(struct store_task *task) {
    if (atomic_exchange(&task->state, TASK_DUE) == TASK_IDLE) {
        worker_post_to_store(task->worker, &task->post);
    }
}

bool store_task_is_idle(const struct store_task *task) {
    return atomic_load(&task->state) == TASK_IDLE;
}

void store_task_wake_callback(void *task) {
    store_task_wake(task);
}
