#include "node/server/shutdown_watchdog.h"

#include "base/io/clock.h"
#include "base/io/disk_watch.h"
#include "base/io/logger_thread.h"
#include "base/io/mutex_ranks.h"
#include "base/io/signals.h"
#include "base/io/thread.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/units.h"
#include "node/scripts/long_runs.h"

#include <stdlib.h>
#include <string.h>

#define PERIOD_MS INT64_C(250)
#define GRACE_MS 5000
/* Added to the limit while memory holds the only copy of some data. */
#define UNSAVED_GRACE_MS (INT64_C(600) * MS_PER_SECOND)

struct shutdown_watchdog {
    struct thread thread;
    atomic_bool is_armed;
    atomic_bool has_progressed; /* in the current period */
    atomic_bool ends_scripts;
    atomic_bool saves_by_default;
    atomic_int flags;
    atomic_int_least64_t timeout_ms;

    struct mutex mutex; /* guards the fields below */
    pthread_cond_t stopped;
    bool is_running;
    const struct server *server; /* NULL: only cleanup remains */
    int exit_code;               /* valid from then on */
    /* These count periods, which leaves out time in which the whole process was suspended. */
    int64_t elapsed_ms;      /* since the signal */
    int64_t idle_ms;         /* since the last report of progress */
    int64_t disk_overdue_ms; /* of the oldest disk operation */
};

/* Whether an exit would lose data that the final snapshot is going to save. */
static bool has_unsaved_data(const struct shutdown_watchdog *watchdog) {
    const struct server *server = watchdog->server;
    const int flags = atomic_load(&watchdog->flags);
    const bool saves =
        (flags & SHUTDOWN_FLAG_SAVE) != 0 ||
        ((flags & SHUTDOWN_FLAG_NOSAVE) == 0 && atomic_load(&watchdog->saves_by_default));
    /* The saving thread exists only after the data has been loaded. */
    return saves && server != NULL && atomic_load(&server->saving) != NULL &&
           !atomic_load(&node_state(&server->node)->log_gates);
}

/* Returns for how long the shutdown has made no progress. */
static int64_t stalled_ms(const struct shutdown_watchdog *watchdog) {
    return watchdog->idle_ms > watchdog->disk_overdue_ms ? watchdog->idle_ms
                                                         : watchdog->disk_overdue_ms;
}

/* Logs why the shutdown is stuck, followed by the consequence. */
static void report_stall(const struct shutdown_watchdog *watchdog, const char *consequence) {
    log_warning("Shutdown has made no progress for %lld seconds, because %s. %s",
                (long long)(stalled_ms(watchdog) / MS_PER_SECOND),
                watchdog->disk_overdue_ms > watchdog->idle_ms
                    ? "the disk is not responding"
                    : "a script or command does not finish",
                consequence);
}

/* Ends the process without touching the data directory. */
[[noreturn]] static void force_exit(const struct shutdown_watchdog *watchdog) {
    if (watchdog->server == NULL) {
        logger_thread_exit(watchdog->exit_code);
    }
    report_stall(watchdog, "Exiting now. The next startup recovers as after a crash: writes that "
                           "are in no snapshot or append-only log are lost. Raise "
                           "shutdown-timeout to wait longer.");
    logger_thread_exit(EXIT_FAILURE);
}

/* Adds one period to the timers of a shutdown. The main thread cannot report progress while it
 * waits for the disk. So a busy disk pauses idle_ms, unless a script is delaying the shutdown. */
static void count_period(struct shutdown_watchdog *watchdog) {
    watchdog->elapsed_ms += PERIOD_MS;
    if (atomic_exchange(&watchdog->has_progressed, false)) {
        watchdog->idle_ms = 0;
    } else if (!disk_watch_is_busy() ||
               (watchdog->server != NULL && long_runs_any(&watchdog->server->node))) {
        watchdog->idle_ms += PERIOD_MS;
    }
    const int64_t wait_ms = (int64_t)disk_watch_read(clock_coarse_us()).any_ms;
    const int64_t counted_ms = watchdog->disk_overdue_ms + PERIOD_MS;
    watchdog->disk_overdue_ms = wait_ms < counted_ms ? wait_ms : counted_ms;
}

/* Accounts for one period of a shutdown, and acts on the limits. */
static void check_shutdown(struct shutdown_watchdog *watchdog) {
    if (!atomic_load(&watchdog->is_armed) && !signals_end_is_pending()) {
        watchdog->elapsed_ms = 0;
        watchdog->idle_ms = 0;
        watchdog->disk_overdue_ms = 0;
        atomic_store(&watchdog->ends_scripts, false);
        return;
    }
    /* Read first: the progress that saved the data must be counted before the limit drops. */
    const bool is_unsaved = has_unsaved_data(watchdog);
    const int64_t timeout_ms = atomic_load(&watchdog->timeout_ms);
    const int64_t limit_ms = timeout_ms + GRACE_MS;
    const bool was_stuck = stalled_ms(watchdog) > limit_ms;
    count_period(watchdog);
    atomic_store(&watchdog->ends_scripts, watchdog->elapsed_ms > timeout_ms / 2);
    if (stalled_ms(watchdog) > limit_ms + (is_unsaved ? UNSAVED_GRACE_MS : 0)) {
        force_exit(watchdog);
    }
    if (stalled_ms(watchdog) > limit_ms && !was_stuck) {
        report_stall(watchdog, "Waiting up to 10 more minutes, because unsaved data exists only in "
                               "memory. Send SIGKILL to exit now and lose that data.");
    }
}

/* Runs the check once per period. A wait that returns early does not end the period. */
static void thread_main(void *context) {
    struct shutdown_watchdog *watchdog = context;
    mutex_lock(&watchdog->mutex);
    while (watchdog->is_running) {
        const int64_t due_us = clock_monotonic_us() + PERIOD_MS * US_PER_MS;
        while (watchdog->is_running && clock_monotonic_us() < due_us) {
            clock_condition_wait(&watchdog->stopped, &watchdog->mutex, due_us);
        }
        check_shutdown(watchdog);
    }
    mutex_unlock(&watchdog->mutex);
}

struct shutdown_watchdog *shutdown_watchdog_new(const struct server *server) {
    struct shutdown_watchdog *watchdog = memory_alloc_zeroed(sizeof(*watchdog));
    mutex_init(&watchdog->mutex, MUTEX_WATCHDOG);
    clock_condition_init(&watchdog->stopped);
    watchdog->server = server;
    shutdown_watchdog_configure(watchdog, &server->options->server);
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

void shutdown_watchdog_configure(struct shutdown_watchdog *watchdog,
                                 const struct server_options *options) {
    /* A signal may stay pending, so the flags of both signals count. */
    const int signal_flags = options->shutdown_on_sigterm | options->shutdown_on_sigint;
    atomic_store(&watchdog->saves_by_default,
                 options->save.count > 0 || (signal_flags & SHUTDOWN_FLAG_SAVE) != 0);
    atomic_store(&watchdog->timeout_ms, options->shutdown_timeout * MS_PER_SECOND);
}

const atomic_bool *shutdown_watchdog_script_flag(const struct shutdown_watchdog *watchdog) {
    return &watchdog->ends_scripts;
}

void shutdown_watchdog_arm(struct shutdown_watchdog *watchdog, bool is_armed) {
    atomic_store(&watchdog->is_armed, is_armed);
}

void shutdown_watchdog_set_flags(struct shutdown_watchdog *watchdog, int flags) {
    atomic_store(&watchdog->flags, flags);
}

void shutdown_watchdog_note_progress(struct shutdown_watchdog *watchdog) {
    atomic_store(&watchdog->has_progressed, true);
}

void shutdown_watchdog_note_done(struct shutdown_watchdog *watchdog, int exit_code) {
    mutex_lock(&watchdog->mutex);
    watchdog->server = NULL;
    watchdog->exit_code = exit_code;
    watchdog->idle_ms = 0;
    mutex_unlock(&watchdog->mutex);
}
