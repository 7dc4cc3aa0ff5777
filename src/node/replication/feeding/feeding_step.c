#include "node/replication/feeding/feeding_step.h"

static struct feeding_move move_end(const char *reason) {
    return (struct feeding_move){.action = FEEDING_ENDS, .reason = reason};
}

static bool is_over(const struct feeding_wait *wait) {
    return wait->now_ms - wait->began_ms > wait->timeout_ms;
}

struct feeding_move feeding_step_take_over(const struct feeding_wait *wait) {
    if (wait->has_left) {
        return move_end("the primary of before has left");
    }
    if (wait->has_spoken) {
        return (struct feeding_move){.action = FEEDING_GOES_ON};
    }
    return is_over(wait) ? move_end("the primary of before is silent")
                         : (struct feeding_move){.action = FEEDING_WAITS};
}

/* A replica feeds nobody while its own link is down, as in Redis: nodes that copy each other would
 * all take themselves for copies of something. */
static bool is_ready(const struct feeding_source *source) {
    return source->has_log && source->is_whole && !source->is_cut_off;
}

struct feeding_move feeding_step_begin(const struct feeding_wait *wait,
                                       const struct feeding_source *source) {
    if (is_ready(source)) {
        return (struct feeding_move){.action = FEEDING_GOES_ON};
    }
    if (wait->has_left) {
        return move_end("the replica has left");
    }
    return is_over(wait) ? move_end("there was no log for it for repl-timeout seconds")
                         : (struct feeding_move){.action = FEEDING_WAITS};
}

const char *feeding_step_lacks_log(const struct feeding_link *link) {
    bool needs_log = link->stage == FEED_IMAGES || link->stage == FEED_LOG;
    return link->is_memory && needs_log && link->sent < link->log_from
               ? "it is further behind than the log in memory may reach back"
               : NULL;
}

bool feeding_step_keeps_log(const struct feeding_past *past) {
    return past->is_known && past->is_node && past->needs != UINT64_MAX;
}

bool feeding_step_is_deserted(const struct feeding_backlog *backlog) {
    return backlog->ttl_ms != 0 && backlog->now_ms - backlog->since_ms > backlog->ttl_ms;
}

const char *feeding_step_end(const struct feeding_link *link) {
    if (!link->is_of_log) {
        return "the log has been switched";
    }
    const char *reason = feeding_step_lacks_log(link);
    if (reason != NULL) {
        return reason;
    }
    if (link->now_ms - link->heard_ms > link->timeout_ms) {
        return "nothing was heard of the replica for repl-timeout seconds";
    }
    if (link->now_ms - link->moved_ms <= FEEDING_STALL_MS) {
        return NULL;
    }
    /* Else a replica whose disk is full would soon keep its primary from writing. */
    if (link->is_short && link->now_ms - link->needs_ms > FEEDING_STALL_MS) {
        return "it takes no more of the log, which comes near log-size-max";
    }
    return link->is_awaited ? "it takes no images" : NULL;
}
