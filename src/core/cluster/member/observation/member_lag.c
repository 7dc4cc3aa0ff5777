#include "core/cluster/member/observation/member_lag.h"

#include "base/compare.h"
#include "core/cluster/map/map_sites.h"
#include "core/cluster/member/observation/member_observation.h"

/* The time limit lasts this many readings. Removing a replica takes up to three more. */
constexpr uint64_t READINGS_PER_LIMIT = 6;
constexpr uint64_t LIMIT_MS_MIN = 60;
/* Write pacing keeps the backlog of ordinary writes below this size. */
constexpr uint64_t ORDINARY_BACKLOG_BYTES = 8 << 20;
/* The rate at which even a slow disk stores the rest of a larger backlog. */
constexpr uint64_t DISK_BYTES_PER_MS = 50'000;
constexpr uint64_t PROBATION_MS_MIN = 2000;
constexpr unsigned PROBATION_DOUBLINGS_MAX = 3;
/* A failure after this time counts as the first one. */
constexpr uint64_t FAILURE_MEMORY_MS = 120'000;

bool member_lag_is_limited(const struct member *member) {
    return member->role == MEMBER_PRIMARY && member->plan.settings.awaits_heirs;
}

bool member_lag_excuses_sync(const struct member *member, const struct member_node *node) {
    return member->plan.settings.syncs_always && node->is_heard && !node->pulse.syncs_always;
}

/* Returns the time for which a replica may receive nothing. */
static uint64_t limit_ms(const struct member *member) {
    const uint64_t limit = READINGS_PER_LIMIT * member->timing.heartbeat_ms;
    const uint64_t timeout_ms = member->plan.settings.quorum_timeout_ms;
    return timeout_ms == 0 ? limit : SMALLER(limit, LARGER(timeout_ms / 2, LIMIT_MS_MIN));
}

uint64_t member_lag_reading_ms(const struct member *member) {
    return member_lag_is_limited(member) ? limit_ms(member) / READINGS_PER_LIMIT : UINT64_MAX;
}

/* Records the end of the WAL. Returns the offset of the replies that will soon time out, or 0. */
static uint64_t note_end(struct member *member, uint64_t end) {
    struct lag_state *state = member->lag;
    const uint64_t timeout_ms = member->plan.settings.quorum_timeout_ms;
    if (timeout_ms == 0) {
        return 0;
    }
    const uint64_t span_ms = LARGER(
        timeout_ms - SMALLER(timeout_ms / 2, limit_ms(member) + timeout_ms / 8), limit_ms(member));
    const uint64_t step_ms = LARGER(span_ms / MEMBER_LAG_STEPS, 1);
    state->stepped_ms =
        LARGER(state->stepped_ms, member->now_ms - SMALLER(member->now_ms, span_ms));
    for (; member->now_ms - state->stepped_ms >= step_ms; state->stepped_ms += step_ms) {
        state->ends[state->oldest] = state->end;
        state->oldest = (state->oldest + 1) % MEMBER_LAG_STEPS;
    }
    state->end = end;
    return state->ends[state->oldest];
}

/* The facts of one reading that concern all replicas. */
struct reading {
    uint64_t end;     /* the offset that this primary itself has stored, and could have sent */
    uint64_t overdue; /* replies up to this offset will soon time out, although a replica has it */
    bool is_excused;  /* this primary may have been unable to send, or to read the reports */
};

/* Returns the offset that the replica has stored, as far as replies require. */
static uint64_t stored_by(const struct member *member, const struct member_node *node) {
    const struct member_progress *progress = &node->replica->progress;
    return member->plan.settings.syncs_always && !member_lag_excuses_sync(member, node)
               ? progress->synced
               : progress->written;
}

/* Applies rules 1 and 2. */
static void judge(const struct member *member, const struct member_node *node,
                  const struct reading *reading) {
    const struct member_progress *progress = &node->replica->progress;
    struct replica_lag *lag = &node->replica->lag;
    const uint64_t stored = stored_by(member, node);
    if (stored != lag->stored || stored >= reading->end || reading->is_excused ||
        progress->excused_ms == member->now_ms || lag->advanced_ms == 0) {
        lag->advanced_ms = member->now_ms;
    }
    lag->advanced_ms = LARGER(lag->advanced_ms, progress->partial_ms);
    lag->stored = stored;
    const uint64_t backlog = reading->end - SMALLER(reading->end, stored + ORDINARY_BACKLOG_BYTES);
    if (member->now_ms - lag->advanced_ms >= limit_ms(member) + backlog / DISK_BYTES_PER_MS) {
        lag->fault = "it has stopped acknowledging writes. Check its replication link and its disk";
    } else if (stored < reading->overdue) {
        lag->fault = "it is too slow for write-quorum-timeout. Check its replication link and its "
                     "disk";
    } else {
        lag->fault = nullptr;
    }
}

/* Measures for rule 3 how long the replica takes to reach a recent end of the WAL. */
static void measure_distance(const struct member *member, struct replica_lag *lag, uint64_t end) {
    const bool is_in_time = member->now_ms - lag->mark_ms <= limit_ms(member) * 2 / 3;
    if (lag->stored < lag->mark) {
        lag->is_close &= is_in_time;
        return;
    }
    lag->is_close = is_in_time || lag->stored >= end;
    lag->mark = end;
    lag->mark_ms = member->now_ms;
}

/* Keeps the record for rule 4. */
static void note_failures(const struct member *member, const struct member_node *node) {
    struct replica_lag *lag = &node->replica->lag;
    const bool is_heir = node->replica->progress.is_heir;
    if (lag->fault != nullptr || !node->replica->is_follower) {
        lag->trouble_ms = member->now_ms;
    }
    if (is_heir) {
        lag->delays_writes =
            lag->fault != nullptr || member->now_ms - lag->advanced_ms >= limit_ms(member) / 4;
    } else if (lag->delays_writes) {
        lag->delays_writes = false;
        lag->failures = member->now_ms - lag->failed_ms < FAILURE_MEMORY_MS ? lag->failures + 1 : 1;
        lag->failed_ms = member->now_ms;
    }
}

/* Returns the highest offset that an in-sync replica has stored. */
static uint64_t best_stored(struct member *member) {
    uint64_t best = 0;
    MEMBER_FOR_MATES(member, i) {
        if (member->state.map->nodes[i].is_in_sync) {
            best = LARGER(best, stored_by(member, member_node_at(member, i)));
        }
    }
    return best;
}

void member_lag_forget(struct member *member) {
    *member->lag = (struct lag_state){};
}

void member_lag_follow(struct member *member) {
    struct lag_state *state = member->lag;
    if (!member_lag_is_limited(member) || state->reading == member->readings) {
        return;
    }
    const struct member_replication *own = &member->replication;
    const uint64_t end = member->plan.settings.syncs_always ? own->synced : own->written;
    const uint64_t overdue = note_end(member, end);
    const struct reading reading = {
        .end = end,
        .overdue = best_stored(member) >= overdue ? overdue : 0,
        .is_excused = member->now_ms - state->reading_ms > limit_ms(member) / 2 ||
                      own->disk_stall.blocking_ms > limit_ms(member) / 2,
    };
    state->reading = member->readings;
    state->reading_ms = member->now_ms;
    MEMBER_FOR_MATES(member, i) {
        const struct member_node *node = member_node_at(member, i);
        if (map_is_remote(member->state.map, i)) {
            node->replica->lag = (struct replica_lag){.is_close = true}; /* It is never awaited. */
            continue;
        }
        judge(member, node, &reading);
        measure_distance(member, &node->replica->lag, end);
        note_failures(member, node);
    }
}

const char *member_lag_fault(const struct member *member, const struct member_node *node) {
    return member_lag_is_limited(member) ? node->replica->lag.fault : nullptr;
}

bool member_lag_admits(const struct member *member, const struct member_node *node,
                       bool skips_probation) {
    if (!member_lag_is_limited(member)) {
        return true;
    }
    const struct replica_lag *lag = &node->replica->lag;
    const uint64_t probation_ms = lag->failures <= 1 || skips_probation
                                      ? 0
                                      : PROBATION_MS_MIN
                                            << SMALLER(lag->failures - 2, PROBATION_DOUBLINGS_MAX);
    return lag->is_close && member->now_ms - lag->trouble_ms >= probation_ms;
}
