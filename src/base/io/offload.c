#include "base/io/offload.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "base/units.h"

struct offload {
    enum thread_kind kind;
    struct thread thread;
    bool has_thread;
    struct mutex mutex; /* guards the fields below */
    pthread_cond_t changed;
    void (*run)(void *argument); /* NULL: idle */
    void *argument;
    bool is_stopping;
};

/* Runs jobs until the offload is freed. */
static void thread_main(void *context) {
    struct offload *offload = context;
    mutex_lock(&offload->mutex);
    while (!offload->is_stopping) {
        if (offload->run == NULL) {
            mutex_wait(&offload->changed, &offload->mutex);
            continue;
        }
        mutex_unlock(&offload->mutex);
        offload->run(offload->argument);
        mutex_lock(&offload->mutex);
        offload->run = NULL;
        pthread_cond_broadcast(&offload->changed);
    }
    mutex_unlock(&offload->mutex);
}

struct offload *offload_new(enum thread_kind kind) {
    struct offload *offload = memory_alloc_zeroed(sizeof(*offload));
    offload->kind = kind;
    mutex_init(&offload->mutex, MUTEX_OFFLOAD);
    clock_condition_init(&offload->changed);
    return offload;
}

void offload_free(struct offload *offload) {
    if (offload->has_thread) {
        offload_wait(offload, UINT64_MAX);
        mutex_lock(&offload->mutex);
        offload->is_stopping = true;
        pthread_cond_broadcast(&offload->changed);
        mutex_unlock(&offload->mutex);
        thread_join(&offload->thread);
    }
    pthread_cond_destroy(&offload->changed);
    mutex_destroy(&offload->mutex);
    memory_free(offload);
}

void offload_start(struct offload *offload, void (*run)(void *argument), void *argument) {
    if (!offload->has_thread &&
        thread_start(&offload->thread, offload->kind, thread_main, offload) != 0) {
        run(argument);
        return;
    }
    offload->has_thread = true;
    mutex_lock(&offload->mutex);
    ASSERT(offload->run == NULL);
    offload->run = run;
    offload->argument = argument;
    pthread_cond_broadcast(&offload->changed);
    mutex_unlock(&offload->mutex);
}

bool offload_wait(struct offload *offload, uint64_t wait_ms) {
    const int64_t until_us =
        wait_ms == UINT64_MAX ? INT64_MAX : clock_monotonic_us() + (int64_t)wait_ms * US_PER_MS;
    mutex_lock(&offload->mutex);
    for (bool has_time = wait_ms > 0; has_time && offload->run != NULL;) {
        has_time = clock_condition_wait(&offload->changed, &offload->mutex, until_us);
    }
    const bool is_idle = offload->run == NULL;
    mutex_unlock(&offload->mutex);
    return is_idle;
}
