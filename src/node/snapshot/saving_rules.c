#include "node/snapshot/saving_rules.h"

#include "node/config/config.h"

/* Whether a failed snapshot must be repeated, even if no save rule is due. */
static bool is_owed(const struct saving_step *step, const struct server_options *options) {
    return step->is_missing && options_have_save_rules(options) &&
           options->stop_writes_on_bgsave_error;
}

bool saving_rules_refuse_writes(const struct saving_step *step,
                                const struct server_options *options) {
    return is_owed(step, options) && step->has_disk_failed;
}

static bool is_resting(const struct saving_step *step, const struct saving_figures *figures) {
    return step->has_failed && saving_step_rests(step, figures->store_bytes, figures->now_ms);
}

/* The seconds of the slowest save rule that is due, or -1 if no rule is due. */
static int64_t due_rule_seconds(const struct saving_step *step, const struct save_points *save,
                                const struct saving_figures *figures) {
    int64_t seconds = -1;
    for (size_t i = 0; i < save->count; i++) {
        if (figures->changes >= (uint64_t)save->points[i].changes &&
            (figures->now_ms - step->rules_from_ms) / 1000 >= save->points[i].seconds &&
            save->points[i].seconds > seconds) {
            seconds = save->points[i].seconds;
        }
    }
    return seconds;
}

/* Whether a save is due. Refused writes make no changes that a rule could count. */
static bool save_asks(const struct saving_step *step, const struct server_options *options,
                      const struct saving_figures *figures) {
    if (!options_have_save_rules(options) || step->snapshots.is_running ||
        is_resting(step, figures)) {
        return false;
    }
    return is_owed(step, options) || due_rule_seconds(step, &options->save, figures) >= 0;
}

bool saving_rules_are_wasteful(const struct saving_step *step, const struct server_options *options,
                               const struct saving_figures *figures) {
    int64_t seconds = due_rule_seconds(step, &options->save, figures);
    uint64_t saved = 2 * step->file_bytes; /* The RDB file is about as large as the snapshot. */
    uint64_t logged = step->rewritten_bytes + figures->grown_bytes;
    return figures->has_log_on && seconds >= 0 && seconds < CONFIG_SAVE_SECONDS_ADVISED &&
           step->file_bytes >= SAVING_WASTE_FILE_BYTES_MIN && saved / SAVING_WASTE_FACTOR >= logged;
}

/* The growth of the log from which the options ask for a snapshot. The percentage is of the data
 * without compression, since the log is not compressed either. */
static double growth_threshold(const struct saving_step *step,
                               const struct server_options *options) {
    double least = (double)options->auto_aof_rewrite_min_size;
    double share = (double)step->raw_bytes * (double)options->auto_aof_rewrite_percentage / 100.0;
    return share > least ? share : least;
}

/* The growth of the log at which a pause ends. */
static double growth_limit(const struct saving_step *step, const struct server_options *options) {
    double sizes = SAVING_LIMIT_MIN_SIZES * (double)options->auto_aof_rewrite_min_size;
    double least = sizes < (double)SAVING_LIMIT_BYTES ? sizes : (double)SAVING_LIMIT_BYTES;
    double thresholds = SAVING_LIMIT_THRESHOLDS * growth_threshold(step, options);
    return thresholds > least ? thresholds : least;
}

/* Whether a snapshot for the log's growth still waits after the last snapshot. */
static bool is_pausing(const struct saving_step *step, const struct server_options *options,
                       const struct saving_figures *figures) {
    return figures->now_ms - step->last_ended_ms < SAVING_PAUSE_FACTOR * step->last_took_ms &&
           (double)figures->grown_bytes < growth_limit(step, options) &&
           figures->grown_bytes < figures->spare_bytes;
}

/* Whether a start would have to read too many values from disk to replay the log. These snapshots
 * are paced like those for the log's growth. */
static bool cold_asks(const struct saving_step *step, const struct server_options *options,
                      const struct saving_figures *figures) {
    const uint64_t part = figures->cold_keys / SAVING_COLD_PART;
    const uint64_t threshold = part > SAVING_COLD_CHANGES_MIN ? part : SAVING_COLD_CHANGES_MIN;
    const uint64_t thresholds = is_pausing(step, options, figures) ? SAVING_LIMIT_THRESHOLDS : 1;
    return figures->grown_bytes > 0 && figures->cold_changes >= thresholds * threshold;
}

/* Whether a snapshot is due to allow trimming the WAL, to replace deleted files, or to remove a
 * sync marker. */
static bool growth_asks(const struct saving_step *step, const struct server_options *options,
                        const struct saving_figures *figures) {
    if (is_resting(step, figures)) {
        return false;
    }
    /* A replica of Tarn has the marker before its data counts as incomplete. It requests the
     * snapshot itself after the sync. */
    if (figures->disk_asks || figures->lacks_files ||
        (figures->has_sync_marker && figures->has_log_on && !figures->is_replica)) {
        return true;
    }
    if (options->auto_aof_rewrite_percentage == 0) {
        return false;
    }
    return cold_asks(step, options, figures) ||
           ((double)figures->grown_bytes >= growth_threshold(step, options) &&
            !is_pausing(step, options, figures));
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
    const enum saving_job job = switch_asked(step, options, figures);
    if (job != SAVING_JOBS || figures->is_incomplete) {
        return job;
    }
    if (save_asks(step, options, figures)) {
        return SAVING_SNAPSHOT;
    }
    return growth_asks(step, options, figures) ? SAVING_REWRITE : SAVING_JOBS;
}
