#include "core/execute/executor.h"

#include "base/memory.h"
#include "base/protocol/error_code.h"

void executor_init(struct executor *executor, const struct command_table *commands,
                   int64_t (*clock_us)(void)) {
    *executor = (struct executor){
        .statistics_count = command_table_count(commands),
        .clock_us = clock_us,
        .tracks_latency = true,
        .log = {.counter = &executor->log.other_bytes, .commands = commands},
    };
    executor->statistics =
        memory_alloc_zeroed(executor->statistics_count * sizeof(struct command_statistics));
}

void executor_free(struct executor *executor) {
    executor_reset_statistics(executor);
    memory_free(executor->statistics);
}

void executor_reset_statistics(struct executor *executor) {
    for (size_t i = 0; i < executor->statistics_count; i++) {
        memory_free(executor->statistics[i].durations_ns);
        executor->statistics[i] = (struct command_statistics){0};
    }
    memset(executor->errors, 0, sizeof(executor->errors));
    memset(executor->waits, 0, sizeof(executor->waits));
    executor->errors_count = 0;
    executor->error_replies = 0;
    executor->commands_processed = 0;
    executor->environment.hits = 0;
    executor->environment.misses = 0;
    executor->corrections = (struct executor_corrections){0};
    executor->log.other_bytes = 0;
}

/* Searches the command table from the hint, which is nearly always right. The first probe avoids
 * the division. */
void executor_select_log_counter(struct executor *executor, const struct command *row) {
    struct log_counting *log = &executor->log;
    uint16_t *hint = &log->hints[(uintptr_t)row / sizeof(*row) % EXECUTOR_LOG_HINTS];
    log->row = row;
    log->counter = &log->other_bytes;
    for (size_t i = 0; row != NULL && i < executor->statistics_count; i++) {
        const size_t number = i == 0 ? *hint : (*hint + i) % executor->statistics_count;
        if (command_table_at(log->commands, number)->command == row) {
            *hint = (uint16_t)number;
            log->counter = &executor->statistics[number].log_bytes;
            return;
        }
    }
}

/* Returns the row of a code, or nullptr. */
static struct error_statistics *find_error_row(struct executor *executor, struct span code) {
    for (uint32_t i = 0; i < executor->errors_count; i++) {
        if (span_equal(span_of_string(executor->errors[i].code), code)) {
            return &executor->errors[i];
        }
    }
    return nullptr;
}

/* Finds or adds the row for an error. Scripts can invent any number of codes, so the last rows are
 * reserved for the server's own. A code that gets no row counts as ERR. */
static struct error_statistics *error_row(struct executor *executor, struct span text) {
    struct span code = error_code_of(text, EXECUTOR_ERROR_CODE_BYTES_MAX - 2);
    struct error_statistics *row = find_error_row(executor, code);
    if (row == nullptr && !error_code_is_builtin(code) &&
        executor->errors_count >= EXECUTOR_ERROR_CODES_MAX - ERROR_CODES_BUILTIN_MAX) {
        code = span_of_string(ERROR_CODE_GENERIC);
        row = find_error_row(executor, code);
    }
    if (row == nullptr) {
        ASSERT(executor->errors_count < EXECUTOR_ERROR_CODES_MAX);
        row = &executor->errors[executor->errors_count++];
        *row = (struct error_statistics){};
        memcpy(row->code, code.bytes, code.length);
    }
    return row;
}

void executor_count_error(struct executor *executor, struct span text) {
    executor->error_replies++;
    error_row(executor, text)->count++;
}

void executor_correct_error(struct executor *executor, struct span text, int64_t change) {
    executor->corrections.error_replies += change;
    error_row(executor, text)->correction += change;
}

void executor_uncount_error(struct executor *executor, struct span text) {
    executor->error_replies--;
    error_row(executor, text)->count--;
}

void executor_count_failure(struct executor *executor, struct command_statistics *statistics,
                            const struct reply *reply, size_t reply_at) {
    const char *line = reply->buffer.bytes + reply_at + 1;
    size_t length = reply->buffer.length - reply_at - 1;
    const char *end = memchr(line, '\r', length);
    statistics->failed++;
    executor_count_error(executor, span_of(line, end == NULL ? length : (size_t)(end - line)));
}

int64_t executor_count_duration(struct executor *executor, struct command_statistics *statistics,
                                const struct execution_timer *timer) {
    int64_t duration_us = executor->clock_us() - timer->started_us;
    statistics->duration_us += (uint64_t)duration_us * timer->weight;
    statistics->timed_calls += timer->weight;
    if (executor->tracks_latency) {
        if (statistics->durations_ns == NULL) {
            statistics->durations_ns = memory_alloc_zeroed(sizeof(struct histogram));
        }
        histogram_add(statistics->durations_ns, (uint64_t)duration_us * 1000, timer->weight);
    }
    return duration_us;
}
