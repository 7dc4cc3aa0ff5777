/* Schedule: decides how the connections of a worker share its time, after the model of fq_codel.
 *
 * Each connection has an account of the time that it has used recently. A connection is *heavy* if
 * it uses a large part of its fair share, and *light* otherwise. Each stage of a tick serves the
 * light connections first, in the order of arrival. The heavy ones form the stage's *backlog*, and
 * take turns in the rest of the tick.
 *
 * Accounts lose a quarter after each period. A period lasts SCHEDULE_SHARE_TICKS for each active
 * connection, and the limit is the cost of SCHEDULE_LIMIT_TICKS average ticks. A connection that
 * uses less than half of an equal share therefore stays light, whatever the number of connections
 * and the cost of their commands.
 *
 * Invariants
 *  1. The stages classify connections only under contention, that is, if the last tick left work
 *     undone.
 *  2. A backlog that has been skipped for SCHEDULE_SKIPS_MAX ticks comes first in the next tick.
 *  3. A new connection is light. An idle connection becomes light within a few periods.
 *
 * The read stage also puts a connection into its backlog while a large argument is arriving.
 *
 * This is a pure step: times and costs are arguments. Thread: the worker's.
 */
#ifndef TARN_WORKER_SCHEDULE_H
#define TARN_WORKER_SCHEDULE_H

#include <stdint.h>

/* A request costs one microsecond, and so does the transfer of this many bytes. */
#define SCHEDULE_BYTES_PER_US 2048
/* A timed command adds its duration. A sample of a fast command does so only from this duration on,
 * because the cost of the request covers the usual case. */
#define SCHEDULE_SAMPLE_US_MIN 25

#define SCHEDULE_SHARE_TICKS 2
#define SCHEDULE_LIMIT_TICKS 4
#define SCHEDULE_LIMIT_US_MIN 256
#define SCHEDULE_ACTIVE_US 64   /* the account of an active connection has at least this much */
#define SCHEDULE_ACTIVE_MIN 8   /* a period is long enough for this many connections */
#define SCHEDULE_TICKS_PER_MS 4 /* the rate at which periods pass without contention */
#define SCHEDULE_DEBT_LIMITS 4  /* an account is capped at this multiple of the limit */
#define SCHEDULE_SKIPS_MAX 3

enum schedule_stage { SCHEDULE_READ, SCHEDULE_RUN, SCHEDULE_WRITE, SCHEDULE_STAGES };

/* A member of a connection. Starts zeroed. */
struct schedule_account {
    uint64_t used_us;
    uint32_t period; /* up to which used_us has decayed */
    bool is_active;  /* that period has counted the connection */
    bool was_heavy;  /* when the connection last left its home worker */
};

/* A member of a worker. Starts zeroed. */
struct schedule {
    bool is_contended;
    bool ignores_durations; /* for tests whose ticks must not depend on the clock */
    uint32_t period;
    uint32_t active_count; /* of connections, in this period */
    uint64_t period_ticks; /* that have passed in this period */
    uint64_t recent_us;    /* a moving sum of the costs of contended ticks */
    uint64_t limit_us;     /* the account of a heavy connection exceeds this */
    int64_t now_ms;
    int64_t contended_ms;             /* the duration of the current contention */
    bool was_served[SCHEDULE_STAGES]; /* the backlog, in this tick */
    uint32_t skips[SCHEDULE_STAGES];  /* consecutive ticks in which the backlog waited in vain */
};

/* The result of a tick. */
struct schedule_tick {
    int64_t now_ms; /* may jump in both directions */
    uint64_t cost_us;
    bool has_work_left;
    bool has_backlog[SCHEDULE_STAGES];
};

/* Charges a read or a write. Encryption doubles the cost. */
static inline void schedule_charge_bytes(struct schedule_account *account, uint64_t bytes,
                                         bool is_tls) {
    if (bytes >= SCHEDULE_BYTES_PER_US) {
        account->used_us += bytes / SCHEDULE_BYTES_PER_US * (is_tls ? 2 : 1);
    }
}

/* Returns the cost of a timed command that stands for `weight` commands. */
static inline uint64_t schedule_command_us(const struct schedule *schedule, int64_t duration_us,
                                           uint64_t weight) {
    return (weight > 1 && duration_us < SCHEDULE_SAMPLE_US_MIN) || schedule->ignores_durations
               ? 0
               : (uint64_t)duration_us * weight;
}

/* Reduces the account for each period that has passed, and counts an active connection. */
void schedule_settle(struct schedule *schedule, struct schedule_account *account);

/* Updates the account, and returns whether its connection is heavy. `pending_us` is the cost of the
 * work that the connection is waiting for, if that is known. */
static inline bool schedule_classify(struct schedule *schedule, struct schedule_account *account,
                                     uint64_t pending_us) {
    if (account->period != schedule->period ||
        (!account->is_active && account->used_us >= SCHEDULE_ACTIVE_US)) {
        schedule_settle(schedule, account);
    }
    return account->used_us + pending_us > schedule->limit_us;
}

/* Whether the stage must serve its backlog before the light connections in this tick. */
static inline bool schedule_backlog_is_due(const struct schedule *schedule,
                                           enum schedule_stage stage) {
    return schedule->skips[stage] >= SCHEDULE_SKIPS_MAX;
}

/* Whether the end of a tick that leaves no work would change nothing, and need not be reported. */
static inline bool schedule_is_current(const struct schedule *schedule, int64_t now_ms) {
    return !schedule->is_contended && schedule->now_ms == now_ms;
}

/* Advances the period, and prepares the decisions of the next tick. */
void schedule_end_tick(struct schedule *schedule, const struct schedule_tick *tick);

#endif
