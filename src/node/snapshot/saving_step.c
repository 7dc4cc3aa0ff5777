#include "node/snapshot/saving_step.h"

#include "base/assertion.h"

#include <string.h>

void saving_step_init(struct saving_step *step, int64_t now_ms) {
    *step = (struct saving_step){
        .running = SAVING_JOBS,
        .rules_from_ms = now_ms,
        .trim_is_due = true,
        .snapshots = {.last_duration_s = -1, .current_duration_s = -1},
        .rewrites = {.last_duration_s = -1, .current_duration_s = -1},
    };
}

/* ---- events ---- */

uint64_t saving_step_ask(struct saving_step *step, enum saving_job job) {
    uint32_t at = 0;
    while (at < step->queued && step->queue[at] != job) {
        at++;
    }
    /* What waits is what is asked for: it will show all that is there now. A switch of the log goes
     * behind the last one. */
    bool is_switch = job == SAVING_LOG_ON || job == SAVING_LOG_OFF;
    if (at == step->queued || (is_switch && at + 1 != step->queued)) {
        at = step->queued < SAVING_QUEUE_MAX ? step->queued++ : SAVING_QUEUE_MAX - 1;
        step->queue[at] = job;
    }
    return step->begun + at + 1;
}

void saving_step_change(struct saving_step *step) {
    ASSERT(!step->has_change);
    step->has_change = true;
    saving_step_give_up(step);
}

void saving_step_give_up(struct saving_step *step) {
    step->gives_up = true;
    step->was_interrupted = true;
}

void saving_step_give_up_for_space(struct saving_step *step) {
    step->gives_up = true;
}

void saving_step_stop(struct saving_step *step) {
    step->is_stopping = true;
    step->gives_up = true;
    step->queued = 0;
}

/* ---- the beginning and the end of a job ---- */

static uint64_t bit_of(uint64_t number) {
    return UINT64_C(1) << number % SAVING_OUTCOMES;
}

/* Whether the job writes a snapshot that startup does not load. */
static bool is_copy(enum saving_job job) {
    return job == SAVING_COPY || job == SAVING_RESCUE;
}

/* NULL: the job saves nothing, as where the log is as it is to be switched. */
static struct saving_tally *tally_of(struct saving_step *step) {
    if (step->running == SAVING_SNAPSHOT) {
        return &step->snapshots;
    }
    return is_copy(step->running) ? NULL : &step->rewrites;
}

static bool is_idle_switch(enum saving_job job, enum saving_log_kind log) {
    return job == SAVING_LOG_ON ? log == SAVING_LOG_KEPT
                                : job == SAVING_LOG_OFF && log != SAVING_LOG_KEPT;
}

/* Starts the first job of the queue. */
static void job_begin(struct saving_step *step, const struct saving_facts *facts) {
    step->running = step->queue[0];
    step->queued--;
    memmove(step->queue, step->queue + 1, step->queued * sizeof(step->queue[0]));
    step->begun++;
    step->has_trimmed = false;
    step->stage = 0;
    step->gives_up = false;
    step->is_failing = false;
    step->is_for_start = false;
    step->lacked_room = false;
    step->was_interrupted = false;
    step->tried_ms = facts->now_ms;
    step->started_bytes = facts->store_bytes;
    struct saving_tally *tally = tally_of(step);
    if (tally != NULL && !is_idle_switch(step->running, facts->log)) {
        tally->is_running = true;
        tally->started_ms = facts->now_ms;
    }
}

static void tally_end(struct saving_tally *tally, bool is_done, int64_t now_ms) {
    tally->is_running = false;
    tally->has_failed = !is_done;
    tally->last_duration_s = (now_ms - tally->started_ms) / 1000;
    tally->failures_in_a_row = is_done ? 0 : tally->failures_in_a_row + 1;
    tally->count += is_done;
}

/* Snapshots that were asked for as such, with their RDB file or without. */
static void saves_end(struct saving_step *step, bool is_done, int64_t now_ms) {
    step->failures =
        is_done ? step->failures & ~step->unfinished : step->failures | step->unfinished;
    step->unfinished = 0;
    tally_end(&step->snapshots, is_done, now_ms);
}

/* Records the end of a snapshot of any kind. */
static void snapshot_end(struct saving_step *step, bool is_done, int64_t now_ms) {
    step->has_failed = !is_done;
    step->failed_bytes = step->lacked_room ? step->started_bytes : 0;
    const bool is_save = step->running == SAVING_SNAPSHOT;
    const bool blames_disk = is_save && (step->lacked_room || !step->was_interrupted);
    step->is_missing = !is_done && (step->is_missing || is_save);
    step->has_disk_failed = !is_done && (step->has_disk_failed || blames_disk);
    if (is_done && step->is_for_start) { /* A copy lets nothing of the log go. */
        uint64_t covered = step->new_end > step->last_end ? step->new_end - step->last_end : 0;
        step->rewritten_bytes = is_save ? 0 : step->rewritten_bytes + covered;
        step->saved_bytes = step->started_bytes;
        step->raw_bytes = step->new_raw_bytes;
        step->file_bytes = step->new_file_bytes;
        step->last_ended_ms = now_ms;
        const int64_t worked_ms = now_ms - step->tried_ms - step->paused_ms;
        step->last_took_ms = worked_ms > 0 ? worked_ms : 0;
        step->last_end = step->new_end;
    }
}

/* True: it has saved the data. */
static bool job_end(struct saving_step *step, int64_t now_ms) {
    struct saving_tally *tally = tally_of(step);
    bool is_done = !step->is_failing;
    uint64_t bit = bit_of(step->begun);
    step->failures = is_done ? step->failures & ~bit : step->failures | bit;
    /* A snapshot is given up without an interruption when the WAL needs its disk space. */
    const bool gave_way = step->gives_up && !step->was_interrupted && !step->is_stopping;
    step->shortages =
        step->lacked_room || gave_way ? step->shortages | bit : step->shortages & ~bit;
    step->unfinished &= ~bit;
    bool saves = tally != NULL && tally->is_running;
    if (saves) {
        snapshot_end(step, is_done, now_ms);
        if (step->running == SAVING_SNAPSHOT && is_done) {
            step->unfinished |= bit; /* Until its RDB file is there. */
        } else if (step->running == SAVING_SNAPSHOT) {
            saves_end(step, false, now_ms);
        } else {
            tally_end(tally, is_done, now_ms);
        }
    }
    step->ended = step->begun;
    step->running = SAVING_JOBS;
    return saves && is_done;
}

void saving_step_rdb_done(struct saving_step *step, bool is_done, int64_t now_ms) {
    /* The data is safe: where only the RDB file fails, the next try has time. */
    step->rules_from_ms = now_ms;
    saves_end(step, is_done, now_ms);
}

/* ---- the actions of a job ---- */

static const enum saving_action_kind stages[] = {
    SAVING_LOOK,     SAVING_BEGIN_LOG, SAVING_TAKE_SNAPSHOT, SAVING_TRIM_LOG,
    SAVING_KEEP_LOG, SAVING_END_LOG,   SAVING_PUT_LOG_AWAY,  SAVING_TELL,
};

#define LAST_STAGE (sizeof(stages) / sizeof(stages[0]) - 1)

static bool is_due(const struct saving_step *step, const struct saving_facts *facts,
                   enum saving_action_kind kind) {
    bool has_own_log = facts->log == SAVING_LOG_OF_SNAPSHOT;
    if (kind == SAVING_END_LOG && has_own_log) {
        return true;
    }
    if (step->is_failing) {
        return false;
    }
    switch (kind) {
    case SAVING_BEGIN_LOG:
        return facts->log == SAVING_LOG_NONE ||
               (step->running == SAVING_LOG_ON && facts->log == SAVING_LOG_MEMORY);
    case SAVING_TRIM_LOG:
        return step->is_for_start;
    case SAVING_KEEP_LOG:
        return step->running == SAVING_LOG_ON;
    case SAVING_END_LOG:
        return step->running == SAVING_LOG_OFF;
    case SAVING_PUT_LOG_AWAY: /* A copy takes the place of nothing. */
        return step->has_stale_log && !is_copy(step->running) && facts->log != SAVING_LOG_KEPT &&
               facts->is_at_home;
    default:
        return true;
    }
}

static enum saving_log_kind log_for_replicas(const struct saving_step *step,
                                             const struct saving_facts *facts) {
    bool is_wanted = (step->is_log_wanted || facts->is_replica) && !step->is_stopping;
    return is_wanted ? SAVING_LOG_MEMORY : SAVING_LOG_NONE;
}

static struct saving_action job_next(struct saving_step *step, const struct saving_facts *facts) {
    if (step->stage == 0 && is_idle_switch(step->running, facts->log)) {
        step->stage = LAST_STAGE;
    }
    while (step->stage < LAST_STAGE && !is_due(step, facts, stages[step->stage])) {
        step->stage++;
    }
    struct saving_action action = {.kind = stages[step->stage], .job = step->running};
    if (action.kind == SAVING_BEGIN_LOG) {
        action.log = SAVING_LOG_OF_SNAPSHOT;
    } else if (action.kind == SAVING_END_LOG) {
        /* A replica that had no log before a rescue gets one from the sync that follows. */
        const bool awaits_sync = step->running == SAVING_RESCUE && facts->is_replica;
        action.log = awaits_sync ? SAVING_LOG_NONE : log_for_replicas(step, facts);
    } else if (action.kind == SAVING_TELL) {
        action.has_saved = job_end(step, facts->now_ms);
    }
    return action;
}

/* ---- between jobs ---- */

/* What replicas need of the log. SAVING_REST: nothing. */
static enum saving_action_kind serve(struct saving_step *step, const struct saving_facts *facts) {
    bool is_wanted = log_for_replicas(step, facts) != SAVING_LOG_NONE;
    /* A replica's log begins where its primary says. */
    if (facts->log == SAVING_LOG_NONE && is_wanted && !facts->is_replica) {
        return SAVING_BEGIN_LOG;
    }
    if (facts->log == SAVING_LOG_MEMORY && !is_wanted) {
        return SAVING_END_LOG;
    }
    /* A full disk asks for it again and again: a job that waits has its turn after one. */
    bool may_trim = !step->has_trimmed || step->queued == 0;
    if (step->trim_is_due && may_trim && (facts->log != SAVING_LOG_NONE || !facts->is_replica)) {
        step->trim_is_due = false;
        step->has_trimmed = true;
        return SAVING_TRIM_LOG;
    }
    return SAVING_REST;
}

struct saving_action saving_step_next(struct saving_step *step, const struct saving_facts *facts) {
    if (step->running != SAVING_JOBS) {
        return job_next(step, facts);
    }
    struct saving_action action = {.kind = SAVING_END, .job = SAVING_JOBS};
    if (step->is_stopping) {
        return action;
    }
    if (step->has_change) {
        step->has_change = false;
        action.kind = SAVING_CHANGE_LOG;
        return action;
    }
    action.kind = serve(step, facts);
    action.log = action.kind == SAVING_BEGIN_LOG ? SAVING_LOG_MEMORY : SAVING_LOG_NONE;
    if (action.kind == SAVING_REST && step->queued > 0) {
        job_begin(step, facts);
        return job_next(step, facts);
    }
    return action;
}

/* Keeps the figures of the running job's snapshot until the job ends. */
static void snapshot_done(struct saving_step *step, const struct saving_outcome *outcome) {
    step->is_for_start = outcome->is_for_start;
    step->new_end = outcome->end;
    step->new_raw_bytes = outcome->raw_bytes;
    step->new_file_bytes = outcome->file_bytes;
    if (outcome->is_for_start) {
        step->kept_from = outcome->end;
    }
}

/* Of an action that is of no job. */
static void between_done(struct saving_step *step, const struct saving_action *action,
                         const struct saving_outcome *outcome) {
    if (action->kind == SAVING_CHANGE_LOG && outcome->is_done) {
        step->kept_from = outcome->base_end;
        step->last_end = outcome->end;
    } else if (action->kind == SAVING_CHANGE_LOG) {
        step->has_stale_log = step->has_stale_log || outcome->leaves_log;
    } else if (action->kind == SAVING_BEGIN_LOG && !outcome->is_done) {
        step->is_log_wanted = false; /* Until it is asked for again. */
    }
}

void saving_step_done(struct saving_step *step, const struct saving_action *action,
                      const struct saving_outcome *outcome) {
    if (action->job == SAVING_JOBS) {
        between_done(step, action, outcome);
        return;
    }
    step->stage++;
    step->is_failing = step->is_failing || !outcome->is_done;
    step->lacked_room = step->lacked_room || outcome->lacked_room;
    step->was_interrupted = step->was_interrupted || outcome->was_interrupted;
    if (action->kind == SAVING_TAKE_SNAPSHOT) {
        step->paused_ms = outcome->paused_ms;
    }
    if (action->kind == SAVING_END_LOG) {
        step->has_stale_log = step->has_stale_log || step->running == SAVING_LOG_OFF;
    }
    if (!outcome->is_done) {
        step->has_stale_log = step->has_stale_log || outcome->leaves_log;
        return;
    }
    if (action->kind == SAVING_TAKE_SNAPSHOT || action->kind == SAVING_KEEP_LOG) {
        snapshot_done(step, outcome);
    }
    if (action->kind == SAVING_KEEP_LOG || action->kind == SAVING_PUT_LOG_AWAY) {
        step->has_stale_log = false;
    }
}

/* ---- questions ---- */

bool saving_step_gives_up(const struct saving_step *step) {
    return step->gives_up;
}

bool saving_step_is_done(const struct saving_step *step, uint64_t number, bool *has_failed) {
    *has_failed = (step->failures & bit_of(number)) != 0;
    return step->ended >= number && (step->unfinished & bit_of(number)) == 0;
}

bool saving_step_has_lacked_space(const struct saving_step *step, uint64_t number) {
    return (step->shortages & bit_of(number)) != 0;
}

bool saving_step_is_saving(const struct saving_step *step) {
    bool is_next =
        step->running == SAVING_JOBS && step->queued > 0 && step->queue[0] == SAVING_SNAPSHOT;
    return is_next || step->snapshots.is_running;
}

bool saving_step_is_busy(const struct saving_step *step) {
    return step->running != SAVING_JOBS || step->queued > 0;
}

enum saving_job saving_step_job(const struct saving_step *step) {
    return step->running == SAVING_JOBS && step->queued > 0 ? step->queue[0] : step->running;
}

bool saving_step_is_less(uint64_t store_bytes, uint64_t earlier_bytes) {
    return store_bytes < earlier_bytes - earlier_bytes / 16;
}

bool saving_step_rests(const struct saving_step *step, uint64_t store_bytes, int64_t now_ms) {
    const bool is_less = saving_step_is_less(store_bytes, step->failed_bytes);
    return now_ms - step->tried_ms < (is_less ? SAVING_RETRY_LESS_MS : SAVING_RETRY_MS);
}

struct saving_tally saving_step_tally(const struct saving_step *step, bool of_snapshots,
                                      int64_t now_ms) {
    struct saving_tally tally = of_snapshots ? step->snapshots : step->rewrites;
    enum saving_job one = of_snapshots ? SAVING_SNAPSHOT : SAVING_REWRITE;
    enum saving_job other = of_snapshots ? SAVING_SNAPSHOT : SAVING_LOG_ON;
    bool is_begun = tally.is_running;
    for (uint32_t i = 0; i < step->queued; i++) {
        bool is_asked = step->queue[i] == one || step->queue[i] == other;
        bool is_next = step->running == SAVING_JOBS && i == 0;
        /* Who was told that it has started is not to see that none is running. */
        tally.is_running |= is_asked && is_next;
        tally.is_scheduled |= is_asked && !is_next;
    }
    if (tally.is_running) {
        tally.current_duration_s = is_begun ? (now_ms - tally.started_ms) / 1000 : 0;
    }
    return tally;
}
