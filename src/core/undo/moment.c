#define _GNU_SOURCE 1 /* memmem() */

#include "core/undo/moment.h"

#include "core/commands/note.h"
#include "core/oplog/segment.h"
#include "core/undo/log_time.h"

#include <inttypes.h>
#include <time.h>

struct search {
    const struct past_files *files;
    const struct moment_wish *wish;
    const struct past_pace *pace;
    struct moment *moment;
    struct buffer *report;
};

void moment_time_append(struct buffer *text, int64_t time_ms) {
    char date[64];
    time_t seconds = (time_t)(time_ms / 1000);
    struct tm parts;
    if (time_ms < 0 || gmtime_r(&seconds, &parts) == NULL ||
        strftime(date, sizeof(date), "%Y-%m-%dT%H:%M:%S", &parts) == 0) {
        buffer_format(text, "%" PRId64 " ms", time_ms);
        return;
    }
    buffer_format(text, "%s.%03dZ", date, (int)(time_ms % 1000));
}

struct span moment_content_before(const struct moment *moment, const struct oplog_frame *frame) {
    uint64_t content = frame->position + OPLOG_FRAME_HEADER_BYTES;
    if (moment->position >= frame->end) {
        return frame->content;
    }
    return span_of(frame->content.bytes,
                   moment->position <= content ? 0 : (size_t)(moment->position - content));
}

static void open_cursor(const struct search *search, struct log_cursor *cursor, uint64_t from,
                        int64_t since_ms) {
    log_cursor_open(cursor, &(struct log_cursor_plan){.log = search->files->log,
                                                      .from = from,
                                                      .to = search->files->log_end,
                                                      .since_ms = since_ms,
                                                      .pace = search->pace,
                                                      .report = search->report});
}

/* ---- by time ---- */

/* TOO_EARLY: the base may have changes that are later than the wish. A base's time is of this
 * node's clock, and a frame's time is of the primary's. So the frames around the base's end have
 * the last word. */
static enum moment_status place_by_time(const struct search *search, const struct base *base) {
    const int64_t wish_ms = search->wish->time_ms;
    bool is_base_later = base->end_ms > wish_ms;
    bool is_last_frame_later = false;
    uint64_t position = base->end;
    struct log_cursor cursor;
    struct oplog_frame frame;
    open_cursor(search, &cursor, base->end == 0 ? 0 : base->end - 1, wish_ms);
    while (log_cursor_next(&cursor, &frame)) {
        if (frame.position < base->end) {
            is_last_frame_later = frame.time_ms > wish_ms;
        } else if (frame.time_ms > wish_ms) {
            break;
        } else {
            position = frame.end;
        }
    }
    if (!log_cursor_close(&cursor)) {
        return MOMENT_FAILED;
    }
    search->moment->position = position;
    search->moment->frame = position;
    return position == base->end && (is_base_later || is_last_frame_later) ? MOMENT_TOO_EARLY
                                                                           : MOMENT_FOUND;
}

/* ---- by position ---- */

/* Whether a group begins at the position, which is behind the frame's header. */
static bool begins_group(const struct oplog_frame *frame, uint64_t position) {
    struct span rest = frame->content;
    struct effect_record record;
    while (frame->end - rest.length < position && effect_read(&rest, &record) == EFFECT_READ_DONE) {
    }
    return frame->end - rest.length == position &&
           effect_read(&rest, &record) == EFFECT_READ_DONE && !record.is_joined;
}

static bool place_in_frame(const struct search *search, const struct oplog_frame *frame) {
    const struct moment_wish *wish = search->wish;
    bool is_first = wish->position == frame->position ||
                    wish->position == frame->position + OPLOG_FRAME_HEADER_BYTES;
    if (!is_first && !begins_group(frame, wish->position)) {
        buffer_format(search->report, "no change starts at WAL offset %" PRIu64, wish->position);
        return false;
    }
    if (frame->time_ms != wish->time_ms) {
        buffer_format(search->report, "the change at WAL offset %" PRIu64 " was made at ",
                      wish->position);
        moment_time_append(search->report, frame->time_ms);
        buffer_append_string(search->report, ", not at ");
        moment_time_append(search->report, wish->time_ms);
        return false;
    }
    search->moment->frame = frame->position;
    search->moment->position = is_first ? frame->position : wish->position;
    return true;
}

static enum moment_status place_by_position(const struct search *search) {
    const uint64_t position = search->wish->position;
    struct log_cursor cursor;
    struct oplog_frame frame;
    bool has_frame = false;
    open_cursor(search, &cursor, position, 0);
    while (!has_frame && log_cursor_next(&cursor, &frame)) {
        has_frame = frame.end > position;
    }
    bool is_placed = has_frame && place_in_frame(search, &frame);
    if (log_cursor_close(&cursor) && !has_frame) {
        buffer_format(search->report, "there is no change at WAL offset %" PRIu64, position);
    }
    return is_placed ? MOMENT_FOUND : MOMENT_FAILED;
}

/* ---- slots ---- */

/* Takes the shard's slots and sharded databases from a record batch, if it has a slots note. */
static void find_slots_in(struct moment *moment, struct span content) {
    /* Nearly no frame has a note, and this search is much faster than reading its effects. */
    if (memmem(content.bytes, content.length, NOTE_CHANNEL, sizeof(NOTE_CHANNEL) - 1) == NULL) {
        return;
    }
    struct effect_record record;
    struct note note;
    while (!moment->has_slots && effect_read(&content, &record) == EFFECT_READ_DONE) {
        if (note_read(&record.effect, &note) && note.kind == NOTE_SLOTS) {
            moment->has_slots = true;
            moment->slots = note.slots;
            moment->sharded = note.sharded;
        }
    }
}

static bool find_slots(const struct search *search) {
    struct moment *moment = search->moment;
    struct log_cursor cursor;
    struct oplog_frame frame;
    open_cursor(search, &cursor, moment->frame, 0);
    while (!moment->has_slots && log_cursor_next(&cursor, &frame)) {
        size_t before = moment_content_before(moment, &frame).length;
        find_slots_in(moment, span_of(frame.content.bytes + before, frame.content.length - before));
    }
    return log_cursor_close(&cursor);
}

/* ---- the base ---- */

/* The oldest base is tried whatever its time says: a replica that lagged has saved older data. */
static bool may_serve(const struct moment_wish *wish, const struct base *base, bool is_oldest) {
    return wish->position == MOMENT_BY_TIME ? is_oldest || base->end_ms <= wish->time_ms
                                            : base->end <= wish->position;
}

static void report_too_early(const struct bases *bases, struct buffer *report) {
    if (bases->count == 0) {
        buffer_append_string(report, "point-in-time recovery is not possible: there is no base "
                                     "snapshot for the append-only log");
        return;
    }
    buffer_append_string(report, "the earliest recoverable point in time is ");
    moment_time_append(report, bases->list[0].end_ms);
}

/* Tries the bases from the newest to the oldest. One that cannot be opened any more gives way to
 * an older one; its problem is reported only if none serves. */
static enum moment_status choose_base(const struct search *search, const struct bases *bases) {
    struct moment *moment = search->moment;
    struct buffer problem = BUFFER_EMPTY;
    enum moment_status status = MOMENT_TOO_EARLY;
    for (size_t i = bases->count; i > 0 && status == MOMENT_TOO_EARLY; i--) {
        moment->base = bases->list[i - 1];
        if (!may_serve(search->wish, &moment->base, i == 1)) {
            continue;
        }
        buffer_clear(&problem);
        if (base_open(search->files, &moment->base, &moment->reader, &problem)) {
            status = search->wish->position == MOMENT_BY_TIME ? place_by_time(search, &moment->base)
                                                              : place_by_position(search);
        }
        if (status != MOMENT_FOUND) {
            moment_close(moment);
        }
    }
    if (status == MOMENT_TOO_EARLY && problem.length > 0) {
        buffer_append_span(search->report, buffer_span(&problem));
        status = MOMENT_FAILED;
    } else if (status == MOMENT_TOO_EARLY) {
        report_too_early(bases, search->report);
    }
    buffer_free(&problem);
    return status;
}

enum moment_status moment_find(const struct past_files *files, const struct moment_wish *wish,
                               const struct past_pace *pace, struct moment *moment,
                               struct buffer *report) {
    const struct search search = {
        .files = files, .wish = wish, .pace = pace, .moment = moment, .report = report};
    struct bases bases;
    *moment = (struct moment){.time_ms = wish->time_ms};
    if (!bases_list(files, &bases, report)) {
        return MOMENT_FAILED;
    }
    enum moment_status status = choose_base(&search, &bases);
    bases_free(&bases);
    if (status == MOMENT_FOUND && wish->wants_slots && !find_slots(&search)) {
        moment_close(moment);
        return MOMENT_FAILED;
    }
    return status;
}

void moment_close(struct moment *moment) {
    if (moment->reader != NULL) {
        snapshot_reader_close(moment->reader);
        moment->reader = NULL;
    }
}
