#include "node/replication/following/replica_copy.h"

void replica_copy_begin(struct replica_copy *copy, bool is_complete) {
    copy->is_complete = is_complete;
    copy->complete = 0;
    copy->images_end = 0;
    copy->base_job = 0;
}

void replica_copy_change(struct replica_copy *copy) {
    copy->is_changing = true;
    copy->is_complete = false;
}

void replica_copy_changed(struct replica_copy *copy, bool is_done, bool needs_base) {
    copy->is_changing = false;
    copy->was_changed = true;
    copy->has_failed = false;
    copy->base_job = 0;
    if (is_done) {
        copy->needs_base = needs_base;
    }
}

void replica_copy_await(struct replica_copy *copy) {
    copy->is_complete = false;
    copy->base_job = 0;
}

void replica_copy_complete(struct replica_copy *copy, uint64_t mark,
                           const struct replica_slots *slots) {
    copy->is_complete = true;
    copy->complete = mark;
    copy->images_end = 0;
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        uint64_t position = slots->positions[slot];
        copy->images_end = position > copy->images_end ? position : copy->images_end;
    }
}

void replica_copy_fork(struct replica_copy *copy) {
    copy->base_job = 0;
    copy->has_failed = false;
    copy->base_retry_ms = 0;
}

void replica_copy_part(struct replica_copy *copy, bool has_log) {
    copy->needs_base = copy->needs_base || has_log;
    replica_copy_fork(copy);
}

bool replica_copy_is_whole(const struct replica_copy *copy,
                           const struct replica_copy_progress *progress) {
    return copy->is_complete && !progress->lacks_slots && progress->applied >= copy->images_end &&
           !copy->is_changing && progress->has_passed;
}

enum replica_copy_step replica_copy_step(const struct replica_copy *copy, int64_t now_ms) {
    if (copy->was_changed) {
        return REPLICA_COPY_SWITCHES;
    }
    if (!copy->needs_base) {
        return REPLICA_COPY_RESTS;
    }
    if (copy->base_job != 0) {
        return REPLICA_COPY_LOOKS;
    }
    return now_ms >= copy->base_retry_ms ? REPLICA_COPY_ASKS : REPLICA_COPY_RESTS;
}

void replica_copy_switched(struct replica_copy *copy) {
    copy->was_changed = false;
}

void replica_copy_asked(struct replica_copy *copy, uint64_t job) {
    copy->base_job = job;
}

void replica_copy_saved(struct replica_copy *copy, bool has_failed, int64_t now_ms) {
    copy->base_job = 0;
    copy->needs_base = has_failed;
    copy->has_failed = has_failed;
    copy->base_retry_ms = now_ms + REPLICA_BASE_RETRY_MS;
}

bool replica_copy_lacks_base(const struct replica_copy *copy, bool has_log) {
    return has_log && copy->needs_base;
}

struct follower_progress replica_copy_report(const struct replica_copy *copy,
                                             const struct replica_copy_progress *progress,
                                             const struct replica_copy_log *log) {
    struct follower_progress report = {.written = 0};
    /* A part of the data is of no position. */
    if (replica_copy_is_whole(copy, progress)) {
        report.applied = progress->applied;
    }
    /* Images that came are in memory alone until there is a base. */
    if (log == NULL || copy->needs_base) {
        return report;
    }
    report.written = log->written;
    if (log->is_kept) {
        report.synced = log->synced < log->written ? log->synced : log->written;
    }
    return report;
}

enum replica_copy_promotion replica_copy_promotion(const struct replica_copy *copy,
                                                   const struct replica_copy_progress *progress,
                                                   bool is_idle) {
    if (copy->is_changing) {
        return REPLICA_COPY_WAITS;
    }
    if (!is_idle) {
        return REPLICA_COPY_APPLIES;
    }
    return replica_copy_is_whole(copy, progress) ? REPLICA_COPY_FORKS : REPLICA_COPY_PARTS;
}
