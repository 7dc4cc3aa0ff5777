#include "core/store/cold/cold_errand.h"

#include "base/memory.h"

/* The job. The mutex keeps the owner from dropping the errand while the waker runs. */
static void run(struct cold_job *job) {
    struct cold_errand *errand = (struct cold_errand *)job;
    struct mutex *mutex = &errand->space->mutex;
    errand->work(errand);
    mutex_lock(mutex);
    const bool is_dropped = errand->is_dropped;
    atomic_store(&errand->is_done, true);
    if (!is_dropped && errand->waker.wake != NULL) {
        errand->waker.wake(errand->waker.context);
    }
    mutex_unlock(mutex);
    if (is_dropped) {
        errand->free(errand);
    }
}

void cold_errand_start(struct cold_errand *errand, struct cold_space *space,
                       struct cold_waker waker) {
    ASSERT(errand->space == NULL);
    errand->space = space;
    errand->waker = waker;
    errand->job.run = run;
    if (waker.wake == NULL) {
        run(&errand->job);
    } else {
        cold_space_submit(space, &errand->job);
    }
}

void cold_errand_drop(struct cold_errand *errand) {
    bool is_running = false;
    if (errand->space != NULL) {
        struct mutex *mutex = &errand->space->mutex;
        mutex_lock(mutex);
        errand->is_dropped = true;
        is_running = !cold_errand_is_done(errand);
        mutex_unlock(mutex);
    }
    if (!is_running) {
        errand->free(errand);
        /* In this thread's cache, the job's memory would lower the count for maxmemory. */
        memory_forget_freed();
    }
}
