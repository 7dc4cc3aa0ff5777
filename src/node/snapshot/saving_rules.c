#include "node/snapshot/saving_rules.h"

bool saving_rules_refuse_writes(const struct saving_step *step,
                                const struct server_options *options) {
    return step->is_missing && options->save.count > 0 && options->stop_writes_on_bgsave_error;
}

static bool is_resting(const struct saving_step *step, const struct saving_figures *figures) {
    return step->has_failed && saving_step_rests(step, figures->store_bytes, figures->now_ms);
}

/* Refused writes make no changes that a rule could count. */
static bool save_asks(const struct saving_step *step, const struct server_options *options,
                      const struct saving_figures *figures) {
    if (step->snapshots.is_running || is_resting(step, figures)) {
        return false;
    }
    if (saving_rules_refuse_writes(step, options)) {
        return true;
    }
    const struct save_points *save = &options->save;
    for (size_t i = 0; i < save->count; i++) {
        if (figures->changes >= (uint64_t)save->points[i].changes &&
            (figures->now_ms - step->rules_from_ms) / 1000 >= save->points[i].seconds) {
            return true;
        }
    }
    return false;
}

static bool growth_asks(const struct saving_step *step, const struct server_options *options,
                        const struct saving_figures *figures) {
    if (is_resting(step, figures)) {
        return false;
    }
    if (figures->disk_asks) {
        return true;
    }
    /* A log of data that compresses well is no larger than it has to be. */
    uint64_t grown = figures->grown_bytes;
    return options->auto_aof_rewrite_percentage > 0 &&
           grown >= (uint64_t)options->auto_aof_rewrite_min_size &&
           (double)grown >=
               (double)step->raw_bytes * (double)options->auto_aof_rewrite_percentage / 100.0;
}

static enum saving_job switch_asked(const struct saving_step *step,
                                    const struct server_options *options,
                                    const struct saving_figures *figures) {
    if (figures->is_replica && !figures->has_log) {
        return SAVING_JOBS; /* It begins where the primary says. */
    }
    if (figures->has_log_on == options->appendonly ||
        figures->now_ms - step->tried_ms < SAVING_RETRY_MS) {
        return SAVING_JOBS;
    }
    return options->appendonly ? SAVING_LOG_ON : SAVING_LOG_OFF;
}

enum saving_job saving_rules_ask(const struct saving_step *step,
                                 const struct server_options *options,
                                 const struct saving_figures *figures) {
    if (saving_step_is_busy(step)) {
        return SAVING_JOBS;
    }
    enum saving_job job = switch_asked(step, options, figures);
    if (job == SAVING_JOBS && save_asks(step, options, figures)) {
        job = SAVING_SNAPSHOT;
    } else if (job == SAVING_JOBS && growth_asks(step, options, figures)) {
        job = SAVING_REWRITE;
    }
    return job;
}
