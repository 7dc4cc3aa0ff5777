#include "node/scripts/watch.h"

#include "base/io/clock.h"
#include "base/io/signals.h"
#include "base/memory.h"

#include <pthread.h>
#include <sys/prctl.h>

/* Between two looks at the interpreter, while it runs scripts and while it does not. */
#define PERIOD_US 20000
#define IDLE_PERIOD_US 100000

struct watch {
    struct interpreter *interpreter;
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t is_over;
    bool ends;
};

static void *thread_main(void *context) {
    struct watch *watch = context;
    prctl(PR_SET_NAME, "scripts");
    signals_block_all();
    uint64_t seen = 0;
    pthread_mutex_lock(&watch->mutex);
    while (!watch->ends) {
        uint64_t runs = interpreter_watch(watch->interpreter, seen);
        int64_t period_us = runs == seen ? IDLE_PERIOD_US : PERIOD_US;
        seen = runs;
        clock_condition_wait(&watch->is_over, &watch->mutex, clock_monotonic_us() + period_us);
    }
    pthread_mutex_unlock(&watch->mutex);
    return NULL;
}

struct watch *watch_new(struct interpreter *interpreter) {
    struct watch *watch = memory_alloc_zeroed(sizeof(*watch));
    watch->interpreter = interpreter;
    int error = pthread_mutex_init(&watch->mutex, NULL);
    ASSERT(error == 0);
    clock_condition_init(&watch->is_over);
    if (pthread_create(&watch->thread, NULL, thread_main, watch) != 0) {
        pthread_cond_destroy(&watch->is_over);
        pthread_mutex_destroy(&watch->mutex);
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
    pthread_mutex_lock(&watch->mutex);
    watch->ends = true;
    pthread_cond_signal(&watch->is_over);
    pthread_mutex_unlock(&watch->mutex);
    pthread_join(watch->thread, NULL);
    pthread_cond_destroy(&watch->is_over);
    pthread_mutex_destroy(&watch->mutex);
    memory_free(watch);
}
