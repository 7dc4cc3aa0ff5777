#include "node/replication/following/following_step.h"

void following_step_init(struct following_step *step) {
    *step = (struct following_step){.retry_ms = FOLLOWING_RETRY_MS};
}

enum following_turn following_step_turn(struct following_step *step, uint64_t generation,
                                        bool is_primary, int64_t now_ms) {
    if (following_step_counts(step, generation)) {
        return FOLLOWING_GOES_ON;
    }
    step->generation = generation;
    step->retry_ms = FOLLOWING_RETRY_MS;
    step->retry_at_ms = now_ms;
    return is_primary ? FOLLOWING_LEADS : FOLLOWING_TURNS;
}

bool following_step_counts(const struct following_step *step, uint64_t generation) {
    return step->generation == generation;
}

bool following_step_connects(const struct following_step *step, const struct following_wait *wait) {
    return wait->has_primary && wait->has_applied && !wait->is_changing && !wait->is_ending &&
           wait->now_ms >= step->retry_at_ms;
}

void following_step_linked(struct following_step *step, int64_t now_ms) {
    step->heard_ms = now_ms;
}

void following_step_began(struct following_step *step, int64_t now_ms) {
    step->began_ms = now_ms;
}

void following_step_heard(struct following_step *step, int64_t heard_ms, bool reads,
                          int64_t now_ms) {
    int64_t last_ms = reads ? heard_ms : now_ms;
    step->heard_ms = last_ms > step->heard_ms ? last_ms : step->heard_ms;
}

bool following_step_is_silent(const struct following_step *step, int64_t timeout_ms,
                              int64_t now_ms) {
    return now_ms - step->heard_ms > timeout_ms;
}

void following_step_lasts(struct following_step *step, int64_t now_ms) {
    if (now_ms - step->began_ms >= FOLLOWING_GOOD_MS) {
        following_step_succeeded(step);
    }
}

void following_step_succeeded(struct following_step *step) {
    step->retry_ms = FOLLOWING_RETRY_MS;
}

void following_step_refused(struct following_step *step) {
    step->retry_ms = FOLLOWING_RETRY_REFUSED_MS;
}

void following_step_hurry(struct following_step *step) {
    if (step->retry_ms > FOLLOWING_RETRY_REMOTE_MS) {
        step->retry_ms = FOLLOWING_RETRY_REMOTE_MS;
    }
}

void following_step_failed(struct following_step *step, int64_t now_ms) {
    int64_t next_ms = 2 * step->retry_ms;
    step->retry_at_ms = now_ms + step->retry_ms;
    step->retry_ms = next_ms < FOLLOWING_RETRY_MS_MAX ? next_ms : FOLLOWING_RETRY_MS_MAX;
}

void following_step_end_pause(struct following_step *step, int64_t now_ms) {
    step->retry_at_ms = now_ms;
}

/* Whether only deleting data can free disk space on the replica. At log-size-max, a snapshot does
 * that as long as snapshots succeed. */
static bool needs_deletions(const struct following_room *room) {
    return room->is_disk_full || (room->is_at_max && room->has_snapshot_failed);
}

/* Whether the disk takes more of the WAL. Unwritten records would block every snapshot, so they do
 * not pile up, except in a sync, which must end before any snapshot. */
static bool has_disk_space(const struct following_room *room) {
    if (room->log_lacks_space && (!room->is_incomplete || room->log_is_full)) {
        return false;
    }
    return !room->is_at_max || (needs_deletions(room) && room->has_reserve);
}

bool following_step_reads(const struct following_room *room) {
    /* The plan takes no disk space, and may free the whole WAL. */
    return room->stage != FOLLOWER_CHANGE && room->has_room &&
           (room->stage == FOLLOWER_PLAN || (!room->log_is_full && has_disk_space(room)));
}

enum space_level following_step_space(struct following_step *step,
                                      const struct following_room *room, int64_t now_ms) {
    /* A sync does not cure snapshots that fail for another reason. */
    const bool cannot_read =
        !has_disk_space(room) && (room->is_disk_full || room->snapshot_lacked_space);
    const bool is_stopped = needs_deletions(room) && (cannot_read || room->data_exceeds_disk);
    if (!needs_deletions(room) || room->is_incomplete || room->data_bytes > step->peak_bytes) {
        step->peak_bytes = room->data_bytes;
    }
    if (!step->is_stopped || step->stopped_at != room->written) {
        step->stopped_ms = now_ms;
        step->stopped_at = room->written;
    }
    step->is_stopped = is_stopped;
    if (is_stopped && now_ms - step->stopped_ms >= FOLLOWING_EXHAUSTED_MS) {
        return SPACE_EXHAUSTED;
    }
    return needs_deletions(room) ? SPACE_SHORT : SPACE_ENOUGH;
}

bool following_step_is_up(const struct following_room *room) {
    return room->stage == FOLLOWER_LOG && !room->is_incomplete;
}
