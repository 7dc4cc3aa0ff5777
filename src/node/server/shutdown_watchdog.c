#include "node/server/shutdown_watchdog.h"

#include "base/io/clock.h"
#include "base/io/disk_watch.h"
#include "base/io/mutex_ranks.h"
#include "base/io/signals.h"
#include "base/io/thread.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/units.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PERIOD_MS INT64_C(250)
#define GRACE_MS 5000
#define NOT_DONE (-1)

struct shutdown_watchdog {
    struct thread thread;
    struct mutex mutex;
    pthread_cond_t stopped;
    bool is_running; /* guarded by the mutex */
    atomic_bool is_armed;
    atomic_bool ends_scripts;
    atomic_int exit_code;
    atomic_int_least64_t timeout_ms;
    /* Both count periods, which leaves out time in which the whole process was suspended. */
    atomic_int_least64_t elapsed_ms;
    atomic_int_least64_t stalled_ms;
};

/* Ends the process without touching the disk. The logger does not wait for a hung log file. */
__attribute__((noreturn)) static void force_exit(const struct shutdown_watchdog *watchdog) {
    const int exit_code = atomic_load(&watchdog->exit_code);
    if (exit_code != NOT_DONE) {
        _exit(exit_code);
    }
    log_warning("Shutdown has made no progress for %lld seconds, because %s. Exiting now. The next "
                "startup recovers as after a crash: writes that are in no snapshot or append-only "
                "log are lost. Raise shutdown-timeout to wait longer.",
                (long long)(atomic_load(&watchdog->stalled_ms) / MS_PER_SECOND),
                disk_watch_is_hung() ? "the disk is not responding"
                                     : "a script, command or disk operation does not finish");
    _exit(EXIT_FAILURE);
}

/* Accounts for one period, and acts on the limits. */
static void check(struct shutdown_watchdog *watchdog) {
    if (!atomic_load(&watchdog->is_armed) && !signals_end_is_pending()) {
        atomic_store(&watchdog->elapsed_ms, 0);
        atomic_store(&watchdog->stalled_ms, 0);
        atomic_store(&watchdog->ends_scripts, false);
        return;
    }
    const int64_t timeout_ms = atomic_load(&watchdog->timeout_ms);
    if (atomic_fetch_add(&watchdog->elapsed_ms, PERIOD_MS) >= timeout_ms / 2) {
        atomic_store(&watchdog->ends_scripts, true);
    }
    if (atomic_fetch_add(&watchdog->stalled_ms, PERIOD_MS) >= timeout_ms + GRACE_MS) {
        force_exit(watchdog);
    }
}

/* Calls check() once per period. A wait that returns early does not end the period. */
static void thread_main(void *context) {
    struct shutdown_watchdog *watchdog = context;
    mutex_lock(&watchdog->mutex);
    while (watchdog->is_running) {
        const int64_t due_us = clock_monotonic_us() + PERIOD_MS * US_PER_MS;
        while (watchdog->is_running && clock_monotonic_us() < due_us) {
            clock_condition_wait(&watchdog->stopped, &watchdog->mutex, due_us);
        }
        mutex_unlock(&watchdog->mutex);
        check(watchdog);
        mutex_lock(&watchdog->mutex);
    }
    mutex_unlock(&watchdog->mutex);
}

struct shutdown_watchdog *shutdown_watchdog_new(int64_t timeout_s) {
    struct shutdown_watchdog *watchdog = memory_alloc_zeroed(sizeof(*watchdog));
    mutex_init(&watchdog->mutex, MUTEX_WATCHDOG);
    clock_condition_init(&watchdog->stopped);
    atomic_store(&watchdog->exit_code, NOT_DONE);
    shutdown_watchdog_set_timeout(watchdog, timeout_s);
    watchdog->is_running = true;
    const int error = thread_start(&watchdog->thread, THREAD_WATCHDOG, thread_main, watchdog);
    if (error != 0) {
        watchdog->is_running = false;
        log_warning("Cannot start the shutdown watchdog thread: %s", strerror(error));
    }
    return watchdog;
}

void shutdown_watchdog_free(struct shutdown_watchdog *watchdog) {
    mutex_lock(&watchdog->mutex);
    const bool was_running = watchdog->is_running;
    watchdog->is_running = false;
    pthread_cond_signal(&watchdog->stopped);
    mutex_unlock(&watchdog->mutex);
    if (was_running) {
        thread_join(&watchdog->thread);
    }
    pthread_cond_destroy(&watchdog->stopped);
    mutex_destroy(&watchdog->mutex);
    memory_free(watchdog);
}

void shutdown_watchdog_set_timeout(struct shutdown_watchdog *watchdog, int64_t timeout_s) {
    atomic_store(&watchdog->timeout_ms, timeout_s * MS_PER_SECOND);
}

const atomic_bool *shutdown_watchdog_script_flag(const struct shutdown_watchdog *watchdog) {
    return &watchdog->ends_scripts;
}

void shutdown_watchdog_arm(struct shutdown_watchdog *watchdog, bool is_armed) {
    atomic_store(&watchdog->is_armed, is_armed);
}

void shutdown_watchdog_note_progress(struct shutdown_watchdog *watchdog) {
    atomic_store(&watchdog->stalled_ms, 0);
}

void shutdown_watchdog_note_done(struct shutdown_watchdog *watchdog, int exit_code) {
    atomic_store(&watchdog->exit_code, exit_code);
    shutdown_watchdog_note_progress(watchdog);
}
