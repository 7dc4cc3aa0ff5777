#include "node/replication/feeding/feeding_step.h"

static struct feeding_move move_end(const char *reason) {
    return (struct feeding_move){.action = FEEDING_ENDS, .reason = reason};
}

static bool is_over(const struct feeding_wait *wait) {
    return wait->now_ms - wait->began_ms > wait->timeout_ms;
}

struct feeding_move feeding_step_take_over(const struct feeding_wait *wait) {
    if (wait->has_left) {
        return move_end("the former primary disconnected");
    }
    if (wait->has_spoken) {
        return (struct feeding_move){.action = FEEDING_GOES_ON};
    }
    return is_over(wait) ? move_end("the former primary is not responding")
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
        return move_end("the replica disconnected");
    }
    return is_over(wait)
               ? move_end("no append-only log became available for replication within repl-timeout")
               : (struct feeding_move){.action = FEEDING_WAITS};
}

bool feeding_step_is_ahead(const struct feeding_chain *chain) {
    const struct lineage_log *own = &chain->own;
    const struct lineage_log *replica = &chain->replica;
    struct lineage_part common;
    if (!lineage_common(own, replica, &common)) {
        /* After a full sync, the replica's WAL may begin after the end of the head's. */
        return replica->end > own->end && replica->end <= chain->primary_end;
    }
    const struct history current = lineage_current(own->lineage);
    const struct history theirs = lineage_current(replica->lineage);
    return history_equal(&common.history, &current) && common.position == own->end &&
           (replica->end > own->end || !history_equal(&theirs, &current));
}

uint64_t feeding_step_release(struct feeding_hold *hold, struct feeding_offsets offsets,
                              int64_t now_ms) {
    struct lag *lag = &hold->lag;
    lag_note(lag, offsets.end, now_ms);
    for (uint32_t i = 0; i < lag->count && now_ms - lag->marks[i].at_ms >= FEEDING_HOLD_MS; i++) {
        hold->released = lag->marks[i].position;
    }
    const uint64_t kept = offsets.kept < offsets.end ? offsets.kept : offsets.end;
    hold->released = kept > hold->released ? kept : hold->released;
    (void)lag_since(lag, hold->released);
    return hold->released;
}

bool feeding_step_is_resyncing(enum feed_stage stage, const struct feed_figures *figures) {
    const bool is_sync = figures->mode == PLAN_RESET || figures->mode == PLAN_CHANGED;
    return is_sync && figures->written == 0 &&
           (stage == FEED_WANT || figures->space.level != SPACE_EXHAUSTED);
}

bool feeding_step_skips_log(const struct feeding_space *space) {
    const uint64_t held_bytes = space->replica.data_bytes;
    return space->replica.level == SPACE_EXHAUSTED && !space->is_other_resyncing &&
           space->data_bytes < held_bytes - held_bytes / FEEDING_DELETED_PARTS;
}

const char *feeding_step_lacks_log(const struct feeding_link *link) {
    bool needs_log = link->stage == FEED_IMAGES || link->stage == FEED_LOG;
    if (!needs_log || link->sent >= link->log_from) {
        return NULL;
    }
    if (link->is_memory) {
        return "the replica has fallen behind the in-memory replication backlog";
    }
    return link->is_remote_copy
               ? "the replica has fallen behind the WAL that is retained for its "
                 "site. Check the link between the sites, or raise log-size-max"
               : "the replica has fallen behind the retained WAL. Check the replica and the "
                 "network, or raise log-size-max and free disk space";
}

bool feeding_step_keeps_log(const struct feeding_past *past) {
    return past->is_known && past->is_node && past->needs != UINT64_MAX;
}

bool feeding_step_is_deserted(const struct feeding_backlog *backlog) {
    return backlog->ttl_ms != 0 && backlog->now_ms - backlog->since_ms > backlog->ttl_ms;
}

const char *feeding_step_end(const struct feeding_link *link) {
    if (!link->is_of_log) {
        return "this node switched to a new append-only log";
    }
    const char *reason = feeding_step_lacks_log(link);
    if (reason != NULL) {
        return reason;
    }
    if (link->skips_log && (link->stage == FEED_IMAGES || link->stage == FEED_LOG)) {
        return "data was deleted, but the replica has no disk space for the WAL before the "
               "deletions. It will sync again";
    }
    if (link->now_ms - link->heard_ms > link->timeout_ms) {
        return "the replica did not respond within repl-timeout";
    }
    if (link->is_remote_copy && link->stage >= FEED_IMAGES &&
        link->now_ms - link->heard_ms > FEEDING_REMOTE_SILENCE_MS) {
        return "the standby replica is not responding";
    }
    const int64_t stall_ms = link->is_remote_copy ? FEEDING_REMOTE_STALL_MS : FEEDING_STALL_MS;
    if (link->now_ms - link->moved_ms <= stall_ms) {
        return NULL;
    }
    /* Else a replica whose disk is full would soon keep its primary from writing. */
    if (link->is_short && link->now_ms - link->needs_ms > FEEDING_STALL_MS) {
        return "the replica has stalled, and the append-only log retained for it is near "
               "log-size-max";
    }
    return link->is_awaited ? "the replica stopped reading slot snapshots during a sync (it takes "
                              "no images). Check its disk and the network"
                            : NULL;
}
