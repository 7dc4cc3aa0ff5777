#include "base/io/logger_thread.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/io/thread.h"
#include "base/logger_sink.h"
#include "base/units.h"

#include <unistd.h>

#define LINE_PATIENCE_US ((int64_t)LOGGER_WAIT_MS * US_PER_MS)
#define STOP_PATIENCE_US (INT64_C(2) * US_PER_SECOND)

/* Global, like the logger. Lines are numbered from 0. */
static struct {
    struct thread thread;
    bool has_started;   /* set before other threads exist */
    struct mutex mutex; /* guards the fields below */
    pthread_cond_t line_queued;
    pthread_cond_t line_written;
    bool is_running;
    bool is_slow; /* threads do not wait for their lines */
    uint64_t queued;
    uint64_t written;
    uint64_t base;      /* the line at lines[0]. An empty queue restarts there, to save memory */
    int64_t writing_us; /* when the current write began; 0: none */
    struct log_line lines[LOGGER_QUEUE_LINES];
} queue;

/* Returns the place of a line in the ring. */
static struct log_line *line_at(uint64_t number) {
    return &queue.lines[(number - queue.base) % LOGGER_QUEUE_LINES];
}

/* Writes the queued lines in order. */
static void thread_main(void *context) {
    (void)context;
    mutex_lock(&queue.mutex);
    while (queue.is_running || queue.written < queue.queued) {
        if (queue.written == queue.queued) {
            queue.base = queue.queued;
            queue.is_slow = false;
            mutex_wait(&queue.line_queued, &queue.mutex);
            continue;
        }
        const struct log_line *line = line_at(queue.written);
        queue.writing_us = clock_monotonic_us();
        mutex_unlock(&queue.mutex);
        logger_deliver(line);
        mutex_lock(&queue.mutex);
        queue.writing_us = 0;
        queue.written++;
        pthread_cond_broadcast(&queue.line_written);
    }
    mutex_unlock(&queue.mutex);
}

/* Waits for all lines queued so far. Returns false as soon as one write exceeds the patience. */
static bool await_written(int64_t patience_us) {
    ASSERT_HELD(&queue.mutex);
    for (const uint64_t count = queue.queued; queue.written < count;) {
        const int64_t now_us = clock_monotonic_us();
        const int64_t until_us = (queue.writing_us != 0 ? queue.writing_us : now_us) + patience_us;
        if (now_us >= until_us) {
            return false;
        }
        clock_condition_wait(&queue.line_written, &queue.mutex, until_us);
    }
    return true;
}

/* The logger's sink: queues the line, and normally waits until it is written. */
static bool submit(const struct log_line *line) {
    mutex_lock(&queue.mutex);
    const bool fits = queue.is_running && queue.queued - queue.written < LOGGER_QUEUE_LINES;
    if (fits) {
        *line_at(queue.queued++) = *line;
        pthread_cond_signal(&queue.line_queued);
        if (!queue.is_slow && !await_written(LINE_PATIENCE_US)) {
            queue.is_slow = true;
        }
    }
    mutex_unlock(&queue.mutex);
    return fits;
}

void logger_thread_start(void) {
    mutex_init(&queue.mutex, MUTEX_LOGGER);
    clock_condition_init(&queue.line_queued);
    clock_condition_init(&queue.line_written);
    queue.is_running = true;
    if (thread_start(&queue.thread, THREAD_LOGGER, thread_main, NULL) == 0) {
        queue.has_started = true;
        logger_set_sink(submit);
    } else {
        queue.is_running = false;
    }
}

bool logger_thread_stop(void) {
    mutex_lock(&queue.mutex);
    const bool was_running = queue.is_running;
    queue.is_running = false;
    pthread_cond_signal(&queue.line_queued);
    const bool is_drained = await_written(STOP_PATIENCE_US);
    mutex_unlock(&queue.mutex);
    if (was_running && is_drained) {
        thread_join(&queue.thread);
        logger_set_sink(NULL);
    }
    return is_drained;
}

[[noreturn]] void logger_thread_exit(int exit_code) {
    if (queue.has_started) {
        mutex_lock(&queue.mutex);
        await_written(STOP_PATIENCE_US);
        mutex_unlock(&queue.mutex);
    }
    _exit(exit_code);
}
