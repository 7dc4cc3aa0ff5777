#include "node/server/shutdown_step.h"

#include "node/config/options.h"

/* Snapshots that are tried where the data may turn. */
#define SAVES_MAX 3

void shutdown_step_init(struct shutdown_step *step, const struct shutdown_wish *wish) {
    int flags = wish->flags;
    *step = (struct shutdown_step){
        .flags = flags,
        /* As Redis does: when there are save rules, or SHUTDOWN says so. */
        .saves = (flags & SHUTDOWN_FLAG_SAVE) != 0 ||
                 (wish->has_save_rules && (flags & SHUTDOWN_FLAG_NOSAVE) == 0),
        .waits = (flags & SHUTDOWN_FLAG_NOW) == 0 && wish->has_timeout,
        .checks_slots = (flags & (SHUTDOWN_FLAG_SAFE | SHUTDOWN_FLAG_FORCE)) == SHUTDOWN_FLAG_SAFE,
        .tries = wish->may_follow ? SAVES_MAX : 1,
    };
}

enum shutdown_action shutdown_step_next(const struct shutdown_step *step) {
    if (step->is_called_off) {
        return SHUTDOWN_ABORT;
    }
    if (step->waits && !step->has_handed_over) {
        return SHUTDOWN_HAND_OVER;
    }
    if (step->checks_slots || step->keeps_slots) {
        return step->keeps_slots ? SHUTDOWN_REFUSE : SHUTDOWN_CHECK_SLOTS;
    }
    if ((step->saves || step->waits) && !step->holds_writes) {
        return SHUTDOWN_HOLD_WRITES;
    }
    if (step->waits && !step->has_awaited) {
        return SHUTDOWN_AWAIT_REPLICAS;
    }
    if (!step->saves || step->is_saved) {
        return SHUTDOWN_END;
    }
    if (step->tries > 0) {
        return SHUTDOWN_SAVE;
    }
    return (step->flags & SHUTDOWN_FLAG_FORCE) != 0 ? SHUTDOWN_END_UNSAVED : SHUTDOWN_REFUSE;
}

/* Whether the server may exit after a snapshot with this result. */
static bool is_enough(const struct shutdown_step *step, enum shutdown_result result) {
    return result == SHUTDOWN_IS_DONE || result == SHUTDOWN_IS_PARTIAL ||
           ((result == SHUTDOWN_LACKS_RDB || result == SHUTDOWN_IS_REDUNDANT) &&
            (step->flags & SHUTDOWN_FLAG_SAVE) == 0);
}

void shutdown_step_done(struct shutdown_step *step, enum shutdown_action action,
                        enum shutdown_result result) {
    step->is_called_off = step->is_called_off || result == SHUTDOWN_IS_CALLED_OFF;
    step->has_handed_over = step->has_handed_over || action == SHUTDOWN_HAND_OVER;
    step->holds_writes = step->holds_writes || action == SHUTDOWN_HOLD_WRITES;
    step->has_awaited = step->has_awaited || action == SHUTDOWN_AWAIT_REPLICAS;
    if (action == SHUTDOWN_CHECK_SLOTS) {
        step->checks_slots = false;
        step->keeps_slots = result == SHUTDOWN_HAS_FAILED;
    }
    if (action == SHUTDOWN_SAVE) {
        step->is_saved = is_enough(step, result);
        step->lacks_rdb = result == SHUTDOWN_LACKS_RDB;
        step->lacks_snapshot = result == SHUTDOWN_IS_REDUNDANT;
        step->tries--;
    }
}

bool shutdown_step_loses_nothing(const struct shutdown_copies *copies) {
    return copies->is_replica && !copies->is_writable && (copies->has_wal || copies->is_linked);
}
