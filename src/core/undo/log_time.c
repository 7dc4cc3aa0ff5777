#include "core/undo/log_time.h"

#include "core/oplog/segments.h"

uint64_t log_skip_gap(const struct segments *segments, uint64_t position) {
    for (size_t i = 0; position == 0 && i < segments->count; i++) {
        if (segments->found[i].name.first == 1) {
            return 1;
        }
    }
    return position;
}

/* The index of the segment with which a cursor begins. There is at least one segment. */
static size_t first_segment(const struct segments *segments, const struct log_cursor_plan *plan) {
    size_t first = 0;
    for (size_t i = 1; i < segments->count && segments->found[i].name.first < plan->to; i++) {
        const struct segment_found *found = &segments->found[i];
        if (found->problem != NULL) {
            continue;
        }
        if (found->name.first <= plan->from) {
            first = i;
        } else if (found->time_ms != 0) {
            /* Where the time went back, the segment before may have frames of any time. */
            bool went_back = found->time_ms < segments->found[first].time_ms - LOG_TIME_SLACK_MS;
            if (went_back || found->time_ms >= plan->since_ms - LOG_TIME_SLACK_MS) {
                break;
            }
            first = i;
        }
    }
    return first;
}

static void open_reader(struct log_cursor *cursor) {
    const struct oplog_reader_plan plan = {.disk = cursor->plan.log,
                                           .from = cursor->position,
                                           .to = cursor->plan.to,
                                           .report = cursor->plan.report};
    oplog_reader_close(cursor->reader);
    oplog_reader_open(&plan, &cursor->reader);
    cursor->has_failed = cursor->reader == NULL;
}

void log_cursor_open(struct log_cursor *cursor, const struct log_cursor_plan *plan) {
    *cursor = (struct log_cursor){.plan = *plan, .position = plan->from};
    struct segments segments = SEGMENTS_EMPTY;
    int error = segments_read(&segments, plan->log);
    if (error != 0) {
        buffer_format(plan->report, "cannot list the WAL segments: %s", strerror(-error));
        cursor->has_failed = true;
        return;
    }
    if (segments.count > 0) {
        cursor->position =
            log_skip_gap(&segments, segments.found[first_segment(&segments, plan)].name.first);
    }
    segments_free(&segments);
    cursor->paced = cursor->position;
    open_reader(cursor);
}

/* A frame that another process is writing can look damaged, once later frames stand behind it. So
 * damage counts only if a new reader finds it, too. */
static enum oplog_read read_frame(struct log_cursor *cursor, struct oplog_frame *frame) {
    size_t reported = cursor->plan.report->length;
    enum oplog_read status = oplog_reader_next(cursor->reader, frame);
    bool is_open_ended = cursor->plan.to == OPLOG_READ_ALL;
    if (status == OPLOG_READ_DAMAGED && is_open_ended) {
        cursor->plan.report->length = reported;
        open_reader(cursor);
        status = cursor->has_failed ? OPLOG_READ_FAILED : oplog_reader_next(cursor->reader, frame);
    }
    if (status == OPLOG_READ_TORN && is_open_ended) {
        cursor->plan.report->length = reported;
        return OPLOG_READ_END;
    }
    return status;
}

bool log_cursor_next(struct log_cursor *cursor, struct oplog_frame *frame) {
    if (cursor->has_failed) {
        return false;
    }
    if (cursor->position - cursor->paced >= PAST_PACE_BYTES) {
        cursor->paced = cursor->position;
        if (!past_pace_goes_on(cursor->plan.pace)) {
            buffer_append_string(cursor->plan.report, PAST_GIVEN_UP);
            cursor->has_failed = true;
            return false;
        }
    }
    enum oplog_read status = read_frame(cursor, frame);
    if (status != OPLOG_READ_FRAME) {
        cursor->has_failed = status != OPLOG_READ_END;
        return false;
    }
    cursor->position = frame->end;
    return true;
}

bool log_cursor_close(struct log_cursor *cursor) {
    oplog_reader_close(cursor->reader);
    cursor->reader = NULL;
    return !cursor->has_failed;
}
