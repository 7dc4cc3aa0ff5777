/* Executor: runs data commands for one worker: time, statistics, record.
 *
 * Durations are wall microseconds from the monotonic clock. Reading it twice costs as much as a
 * small command, so commands that take the same time whatever the data (COMMAND_FAST,
 * COMMAND_SAMPLED) are timed one run in EXECUTOR_SAMPLE, with that weight, and the first, unless
 * everything is to be timed (a slow log threshold below EXECUTOR_EXACT_BELOW_US, or latency
 * monitoring).
 */
#ifndef TARN_EXECUTE_EXECUTOR_H
#define TARN_EXECUTE_EXECUTOR_H

#include "base/histogram.h"
#include "core/commands/command.h"
#include "core/execute/wait_causes.h"

#include <stdint.h>

#define EXECUTOR_SAMPLE 16
#define EXECUTOR_SHORT_ARGS_MAX 16
#define EXECUTOR_EXACT_BELOW_US 1000
#define EXECUTOR_ERROR_CODES_MAX 128
#define EXECUTOR_ERROR_CODE_BYTES_MAX 32
#define EXECUTOR_LOG_HINTS 64

/* Corrections turn a cluster node's counters into its share of what clients have done:
 * node/worker/request/client_counts.h. */
struct command_corrections {
    int64_t calls;
    int64_t duration_us;
    int64_t rejected;
    int64_t failed;
};

struct executor_corrections {
    int64_t commands;
    int64_t error_replies;
    int64_t hits;
    int64_t misses;
    int64_t connections;
    int64_t read_bytes;
    int64_t written_bytes;
};

struct command_statistics {
    uint64_t calls;
    uint64_t duration_us;
    uint64_t timed_calls;           /* runs that were timed, each with its weight */
    uint64_t rejected;              /* refused before the run */
    uint64_t failed;                /* answered an error */
    struct histogram *durations_ns; /* NULL until first timed, or with latency-tracking off */
    uint64_t waits;                 /* a command that waits for two causes counts twice */
    uint64_t wait_us[WAIT_CAUSES];  /* not a part of duration_us */
    uint64_t log_bytes;             /* about the size of its log records */
    struct command_corrections corrections;
};

/* The waits of all commands for one cause. */
struct wait_statistics {
    uint64_t total_us;
    struct histogram durations_us;
};

/* Errors by their code (base/protocol/error_code.h), for INFO errorstats. A code of
 * EXECUTOR_ERROR_CODE_BYTES_MAX - 1 bytes or more counts as ERR. */
struct error_statistics {
    char code[EXECUTOR_ERROR_CODE_BYTES_MAX];
    uint64_t count;
    int64_t correction;
};

/* Finds the counter for a log record. A call knows its command's row, but not its number. */
struct log_counting {
    const struct command *row; /* that wrote the last record, or NULL */
    uint64_t *counter;         /* of that row */
    uint64_t other_bytes;      /* of records without a command, as for expiry and eviction */
    const struct command_table *commands;
    uint16_t hints[EXECUTOR_LOG_HINTS]; /* recent numbers, by the address of their rows */
};

struct executor {
    struct call_environment environment;
    struct command_statistics *statistics; /* by command number */
    size_t statistics_count;
    struct error_statistics errors[EXECUTOR_ERROR_CODES_MAX];
    uint32_t errors_count;
    uint64_t error_replies;
    uint64_t commands_processed;
    uint64_t changes;
    uint32_t sample;
    bool times_all;
    bool tracks_latency;
    int64_t (*clock_us)(void);
    struct wait_statistics waits[WAIT_CAUSES];
    struct executor_corrections corrections;
    struct log_counting log;
};

void executor_init(struct executor *executor, const struct command_table *commands,
                   int64_t (*clock_us)(void));
void executor_free(struct executor *executor);
void executor_reset_statistics(struct executor *executor);

/* A run: begin, then the command (a call by executor_run(), or a session command), then end. */
struct execution_timer {
    int64_t started_us; /* 0: not timed */
    uint64_t weight;
    size_t reply_at;
    bool ignores_error; /* what looks like an error in the reply is none */
};
/* Whether a fast command may take long with so many arguments: HSET of many fields, or LPOP of many
 * elements. */
static inline bool executor_may_be_long(const struct command *command, uint32_t args_count) {
    bool has_count = (command->rules & RULE_TAKES_COUNT) != 0;
    return UNLIKELY(args_count > (has_count ? 2 : EXECUTOR_SHORT_ARGS_MAX));
}

/* Whether the run takes a short time, whatever the data. */
static inline bool executor_is_short(const struct command *command, uint32_t args_count) {
    return (command->flags & (COMMAND_FAST | COMMAND_SAMPLED)) != 0 &&
           !executor_may_be_long(command, args_count);
}

/* may_be_long: a fast command that is to do a lot of work, so that SLOWLOG must not miss it. */
static inline struct execution_timer executor_begin(struct executor *executor,
                                                    const struct command_entry *command,
                                                    const struct reply *reply, bool may_be_long) {
    struct execution_timer timer = {.reply_at = reply->buffer.length, .weight = 1};
    if ((command->command->flags & (COMMAND_FAST | COMMAND_SAMPLED)) != 0 && !executor->times_all &&
        !may_be_long) {
        /* The first run is timed, so that every command that ran has a duration. */
        bool is_first = executor->statistics[command->number].timed_calls == 0;
        if (LIKELY(++executor->sample % EXECUTOR_SAMPLE != 0 && !is_first)) {
            return timer;
        }
        timer.weight = is_first ? 1 : EXECUTOR_SAMPLE;
    }
    timer.started_us = executor->clock_us();
    return timer;
}

static inline void executor_run(struct executor *executor, struct call *call) {
    call->command->run(call);
    executor->changes += call->changes;
}

/* The rare halves of executor_end(): the reply from reply_at on is an error; the run was timed. */
void executor_count_failure(struct executor *executor, struct command_statistics *statistics,
                            const struct reply *reply, size_t reply_at);
int64_t executor_count_duration(struct executor *executor, struct command_statistics *statistics,
                                const struct execution_timer *timer);

/* Whether the run has replied with an error. */
static inline bool executor_has_failed(const struct reply *reply,
                                       const struct execution_timer *timer) {
    return reply->buffer.length > timer->reply_at && reply->buffer.bytes[timer->reply_at] == '-' &&
           !timer->ignores_error;
}

/* Answers the duration in microseconds if it was timed, else 0. */
static inline int64_t executor_end(struct executor *executor, const struct command_entry *command,
                                   const struct reply *reply, const struct execution_timer *timer) {
    struct command_statistics *statistics = &executor->statistics[command->number];
    /* This test comes before any store, so the compiler can merge it with the caller's. */
    if (UNLIKELY(executor_has_failed(reply, timer))) {
        executor_count_failure(executor, statistics, reply, timer->reply_at);
    }
    statistics->calls++;
    executor->commands_processed++;
    return LIKELY(timer->started_us == 0) ? 0
                                          : executor_count_duration(executor, statistics, timer);
}

/* The rare half of executor_count_log(): selects the counter of another row. */
void executor_select_log_counter(struct executor *executor, const struct command *row);

/* Counts a log record for the command that wrote it, which may be NULL. */
static inline void executor_count_log(struct executor *executor, const struct command *row,
                                      size_t size_bytes) {
    if (UNLIKELY(row != executor->log.row)) {
        executor_select_log_counter(executor, row);
    }
    *executor->log.counter += size_bytes;
}

/* An error reply was written, "-CODE ...": counts it. text is without the dash. */
void executor_count_error(struct executor *executor, struct span text);
/* Reverses the latest executor_count_error(), which had the same text. */
void executor_uncount_error(struct executor *executor, struct span text);
/* Adds `change` to the corrections for such an error. */
void executor_correct_error(struct executor *executor, struct span text, int64_t change);

#endif
