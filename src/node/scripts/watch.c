#include "node/scripts/watch.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/io/thread.h"
#include "base/memory.h"

#include <pthread.h>

/* Between two looks at the interpreter, while it runs scripts and while it does not. */
#define PERIOD_US 20000
#define IDLE_PERIOD_US 100000

struct watch {
    struct interpreter *interpreter;
    struct thread thread;
    struct mutex mutex;
    pthread_cond_t is_over;
    bool ends;
};

static void thread_main(void *context) {
    struct watch *watch = context;
    uint64_t seen = 0;
    mutex_lock(&watch->mutex);
    while (!watch->ends) {
        uint64_t runs = interpreter_watch(watch->interpreter, seen);
        int64_t period_us = runs == seen ? IDLE_PERIOD_US : PERIOD_US;
        seen = runs;
        clock_condition_wait(&watch->is_over, &watch->mutex, clock_monotonic_us() + period_us);
    }
    mutex_unlock(&watch->mutex);
}

struct watch *watch_new(struct interpreter *interpreter) {
    struct watch *watch = memory_alloc_zeroed(sizeof(*watch));
    watch->interpreter = interpreter;
    mutex_init(&watch->mutex, MUTEX_SCRIPT_WATCH);
    clock_condition_init(&watch->is_over);
    if (thread_start(&watch->thread, THREAD_SCRIPT_WATCH, thread_main, watch) != 0) {
        pthread_cond_destroy(&watch->is_over);
        mutex_destroy(&watch->mutex);
        memory_free(watch);
        return NULL;
    }
    interpreter_be_watched(interpreter);
    return watch;
}

void watch_free(struct watch *watch) {
    if (watch == NULL) {
        return;
    }
    mutex_lock(&watch->mutex);
    watch->ends = true;
    pthread_cond_signal(&watch->is_over);
    mutex_unlock(&watch->mutex);
    thread_join(&watch->thread);
    pthread_cond_destroy(&watch->is_over);
    mutex_destroy(&watch->mutex);
    memory_free(watch);
}
