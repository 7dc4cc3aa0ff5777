#include "node/worker/cold/cold_threads.h"

#include "base/io/clock.h"
#include "base/io/logger_thread.h"
#include "base/io/mutex_ranks.h"
#include "base/io/thread.h"
#include "base/logger.h"
#include "base/memory.h"

#include <errno.h>
#include <string.h>
#include <sysexits.h>

/* A failed write is tried again after this time. */
#define RETRY_US 100000

struct cold_threads {
    struct disk disk;
    struct cold_space *space;
    struct thread writer;
    bool has_writer;

    struct mutex mutex; /* guards all fields below */
    bool ends;
    pthread_cond_t writer_woken;
    bool writer_has_work;
    pthread_cond_t job_submitted;
    struct list jobs;
    unsigned jobs_count; /* waiting or running */
    unsigned readers_count;
    struct thread readers[COLD_READERS_MAX];
};

/* A lost value must not become a miss, and must not be missing from a last snapshot. Snapshot and
 * log have every value, so the next start loses nothing. */
static void lose(void *context, const char *report) {
    (void)context;
    log_warning("Cannot read a value from cold-dir: %s. Exiting. Check the disk, then restart the "
                "server to reload all values from the snapshot and the append-only log.",
                report);
    logger_thread_exit(EX_IOERR);
}

/* ---- the writer ---- */

static void wake_writer(void *context) {
    struct cold_threads *threads = context;
    mutex_lock(&threads->mutex);
    threads->writer_has_work = true;
    mutex_unlock(&threads->mutex);
    pthread_cond_signal(&threads->writer_woken);
}

/* Waits for work, or for the time to retry. False: the thread has to end. */
static bool writer_wait(struct cold_threads *threads, bool retries) {
    const int64_t until_us = retries ? clock_monotonic_us() + RETRY_US : INT64_MAX;
    mutex_lock(&threads->mutex);
    while (!threads->writer_has_work && !threads->ends &&
           clock_condition_wait(&threads->writer_woken, &threads->mutex, until_us)) {
    }
    threads->writer_has_work = false;
    const bool goes_on = !threads->ends;
    mutex_unlock(&threads->mutex);
    return goes_on;
}

/* Writes until the end, and logs when writes begin to fail or to work. */
static void writer_run(void *context) {
    struct cold_threads *threads = context;
    int logged_error = 0;
    while (writer_wait(threads,
                       logged_error != 0 || atomic_load(&threads->space->queued_buffers) > 0)) {
        while (cold_space_write(threads->space)) {
        }
        const int error = atomic_load(&threads->space->write_error);
        if (error != 0 && error != logged_error) {
            log_warning("Cannot write to cold-dir: %s. Values stay in memory, and "
                        "maxmemory-policy applies, until a write succeeds.",
                        strerror(error));
        } else if (error != logged_error) {
            log_warning("Tiered storage has recovered: writes to cold-dir are succeeding again.");
        }
        logged_error = error;
    }
}

/* ---- the readers ---- */

/* Runs jobs until the end. */
static void reader_run(void *context) {
    struct cold_threads *threads = context;
    mutex_lock(&threads->mutex);
    while (!threads->ends || !list_is_empty(&threads->jobs)) {
        struct list *link = list_pop_front(&threads->jobs);
        if (link == NULL) {
            mutex_wait(&threads->job_submitted, &threads->mutex);
            continue;
        }
        struct cold_job *job = LIST_ENTRY(link, struct cold_job, link);
        mutex_unlock(&threads->mutex);
        job->run(job);
        mutex_lock(&threads->mutex);
        threads->jobs_count--;
    }
    mutex_unlock(&threads->mutex);
}

/* Starts one more reader. Returns 0 or an errno. */
static int reader_start(struct cold_threads *threads) {
    ASSERT_HELD(&threads->mutex);
    const int error = thread_start(&threads->readers[threads->readers_count], THREAD_COLD_READER,
                                   reader_run, threads);
    threads->readers_count += error == 0;
    return error;
}

/* Queues the job. If no further reader can be started, the job waits for a running one. */
static void submit(void *context, struct cold_job *job) {
    struct cold_threads *threads = context;
    mutex_lock(&threads->mutex);
    ASSERT(!threads->ends);
    list_push_back(&threads->jobs, &job->link);
    if (++threads->jobs_count > threads->readers_count &&
        threads->readers_count < COLD_READERS_MAX) {
        (void)reader_start(threads);
    }
    mutex_unlock(&threads->mutex);
    pthread_cond_signal(&threads->job_submitted);
}

/* ---- lifecycle ---- */

struct cold_space *cold_threads_start(const struct cold_space_plan *plan) {
    struct cold_threads *threads = memory_alloc_zeroed(sizeof(*threads));
    struct cold_space_plan whole = *plan;
    threads->disk = *plan->disk;
    whole.disk = &threads->disk;
    whole.context = threads;
    whole.wake_writer = wake_writer;
    whole.submit = submit;
    whole.lose = lose;
    threads->space = cold_space_new(&whole);
    mutex_init(&threads->mutex, MUTEX_COLD_THREADS);
    clock_condition_init(&threads->writer_woken);
    clock_condition_init(&threads->job_submitted);
    list_init(&threads->jobs);
    mutex_lock(&threads->mutex);
    int error = reader_start(threads);
    mutex_unlock(&threads->mutex);
    if (error == 0) {
        error = thread_start(&threads->writer, THREAD_COLD_WRITER, writer_run, threads);
    }
    threads->has_writer = error == 0;
    if (error != 0) {
        cold_threads_end(threads->space);
        cold_threads_free(threads->space);
        errno = error;
        return NULL;
    }
    return threads->space;
}

void cold_threads_end(struct cold_space *space) {
    struct cold_threads *threads = space->plan.context;
    mutex_lock(&threads->mutex);
    threads->ends = true;
    mutex_unlock(&threads->mutex);
    pthread_cond_broadcast(&threads->job_submitted);
    pthread_cond_signal(&threads->writer_woken);
    for (unsigned i = 0; i < threads->readers_count; i++) {
        thread_join(&threads->readers[i]);
    }
    if (threads->has_writer) {
        thread_join(&threads->writer);
    }
}

void cold_threads_free(struct cold_space *space) {
    struct cold_threads *threads = space->plan.context;
    cold_space_free(space);
    disk_close(&threads->disk);
    pthread_cond_destroy(&threads->job_submitted);
    pthread_cond_destroy(&threads->writer_woken);
    mutex_destroy(&threads->mutex);
    memory_free(threads);
}
