#define _GNU_SOURCE 1 /* memmem() */

#include "core/undo/moment.h"

#include "core/commands/note.h"
#include "core/oplog/segment.h"
#include "core/undo/clock_steps.h"
#include "core/undo/log_time.h"
#include "core/undo/time_candidates.h"

#include <inttypes.h>
#include <time.h>

struct search {
    const struct past_files *files;
    const struct moment_wish *wish;
    const struct past_pace *pace;
    struct moment *moment;
    struct buffer *report;
    struct segments segments;
    bool is_by_time;          /* no offset or position has placed the moment */
    struct clock_steps steps; /* while it is placed by time */
    bool converts_times;      /* by these steps */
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

static void open_cursor(const struct search *search, struct log_cursor *cursor, uint64_t from) {
    log_cursor_open(cursor, &(struct log_cursor_plan){.log = search->files->log,
                                                      .from = from,
                                                      .to = search->files->log_end,
                                                      .pace = search->pace,
                                                      .report = search->report});
}

/* ---- by time ---- */

/* Lists the candidates, each in the form that selects it. */
static void report_ambiguity(const struct search *search,
                             const struct time_candidates *candidates) {
    struct buffer *report = search->report;
    moment_time_append(report, candidates->time_ms);
    buffer_append_string(
        report,
        " is ambiguous, because the clock was changed. Replace it with one of these candidates");
    for (size_t i = 0; i < candidates->count; i++) {
        const struct time_candidate *candidate = &candidates->list[i];
        char offset[LOG_OFFSET_TEXT_BYTES];
        buffer_append_string(report, i == 0 ? ": " : "; ");
        moment_time_append(report, candidates->time_ms);
        buffer_format(report, "/%s",
                      log_offset_format_in(offset, &search->segments, candidate->position));
        if (search->wish->offsets.length != 0) {
            buffer_append_byte(report, ',');
            buffer_append_span(report, search->wish->offsets);
        }
        buffer_append_string(report, candidate->previous_ms == 0 ? " (at the start"
                                                                 : " (after the write at ");
        if (candidate->previous_ms != 0) {
            moment_time_append(report, candidate->previous_ms);
        }
        buffer_append_string(report, candidate->next_ms == 0 ? ", which is the last one"
                                                             : ", before the write at ");
        if (candidate->next_ms != 0) {
            moment_time_append(report, candidate->next_ms);
        }
        buffer_append_string(report, candidate->is_converted ? ", by the corrected clock)" : ")");
    }
}

/* Returns the start of the first segment after a position, or 0 if there is none. */
static uint64_t next_segment(const struct search *search, uint64_t position) {
    for (size_t i = 0; i < search->segments.count; i++) {
        const struct segment_found *found = &search->segments.found[i];
        if (found->problem == NULL && found->name.first > position &&
            found->name.first < search->files->log_end) {
            return found->name.first;
        }
    }
    return 0;
}

/* Collects the candidates from a position on. A step of the clock can be anywhere, so all frames
 * are read. Damage is skipped, unless the time may lie in it: a rollback is a way to remove
 * damage. A clock note is no write, so the places before and after it count as one. */
static bool read_candidates(struct search *search, uint64_t from,
                            struct time_candidates *candidates) {
    const size_t reported = search->report->length;
    uint64_t end = from;
    bool may_be_in_damage = false;
    for (uint64_t next = from == 0 ? 0 : from - 1;;) {
        struct log_cursor cursor;
        struct oplog_frame frame;
        open_cursor(search, &cursor, next);
        bool follows_note = false;
        while (log_cursor_next(&cursor, &frame)) {
            const int64_t time_ms = search->converts_times
                                        ? clock_steps_convert(&search->steps, &frame)
                                        : frame.time_ms;
            if (frame.position < from) {
                candidates->previous_ms = time_ms;
                continue;
            }
            const uint64_t position = follows_note ? end : frame.position;
            follows_note = clock_steps_add(&search->steps, &frame);
            if (follows_note) {
                end = position;
                continue;
            }
            time_candidates_add(candidates, position, time_ms);
            may_be_in_damage &= candidates->count > 0;
            end = frame.end;
        }
        if (log_cursor_close(&cursor)) {
            break;
        }
        if (!past_pace_goes_on(search->pace)) {
            return false;
        }
        may_be_in_damage |= candidates->passed_ms == 0;
        next = next_segment(search, cursor.position > next ? cursor.position : next);
        if (next == 0) {
            break;
        }
    }
    if (!may_be_in_damage) {
        search->report->length = reported;
        time_candidates_end(candidates, end,
                            search->wish->read_clock_ms == NULL ? 0
                                                                : search->wish->read_clock_ms());
    }
    return !may_be_in_damage;
}

/* Adds the places of a time on the clock as it was last set. */
static bool add_converted(struct search *search, uint64_t from, int64_t time_ms,
                          struct time_candidates *candidates) {
    struct time_candidates converted = {.time_ms = time_ms};
    search->converts_times = true;
    const bool is_read = read_candidates(search, from, &converted);
    search->converts_times = false;
    time_candidates_merge(candidates, &converted);
    return is_read;
}

/* Collects the candidates by the timestamps, and by the clocks before and after recorded steps. */
static bool find_candidates(struct search *search, uint64_t from,
                            struct time_candidates *candidates) {
    const int64_t time_ms = candidates->time_ms;
    if (!read_candidates(search, from, candidates)) {
        return false;
    }
    if (search->steps.count > 0 && !add_converted(search, from, time_ms, candidates)) {
        return false;
    }
    if (clock_steps_have_skipped(&search->steps, time_ms) &&
        !add_converted(search, from, time_ms + search->steps.total_ms, candidates)) {
        return false;
    }
    if (candidates->count == 1 && candidates->lead_ms != 0) {
        struct time_candidates corrected = {.time_ms = time_ms + candidates->lead_ms};
        if (!read_candidates(search, candidates->list[0].position, &corrected)) {
            return false;
        }
        if (corrected.list[0].position != candidates->list[0].position) {
            candidates->list[candidates->count++] = corrected.list[0];
        }
    }
    return true;
}

/* Places the moment at the only candidate from a position on. */
static enum moment_status place_by_time(struct search *search, uint64_t from) {
    struct time_candidates candidates = {.time_ms = search->wish->time_ms};
    const bool is_read = find_candidates(search, from, &candidates);
    clock_steps_free(&search->steps);
    if (!is_read) {
        return MOMENT_FAILED;
    }
    if (candidates.count > 1) {
        report_ambiguity(search, &candidates);
        return MOMENT_FAILED;
    }
    search->moment->position = search->moment->frame = candidates.list[0].position;
    return candidates.list[0].previous_ms > candidates.time_ms ? MOMENT_TOO_EARLY : MOMENT_FOUND;
}

/* ---- by offset ---- */

/* Places the moment at an offset between two frames, and advances it if the wish says so. */
static enum moment_status place_by_offset(const struct search *search, uint64_t offset) {
    const struct moment_wish *wish = search->wish;
    struct log_cursor cursor;
    struct oplog_frame frame;
    open_cursor(search, &cursor, offset);
    while (cursor.position < offset && log_cursor_next(&cursor, &frame)) {
    }
    const bool is_placed = cursor.position == offset;
    while (is_placed && wish->advances && log_cursor_next(&cursor, &frame) &&
           frame.time_ms <= wish->time_ms) {
        offset = frame.end;
    }
    if (!log_cursor_close(&cursor)) {
        return MOMENT_FAILED;
    }
    if (!is_placed) {
        buffer_format(search->report, "no record batch ends at WAL offset %" PRIu64, offset);
        return MOMENT_FAILED;
    }
    search->moment->position = search->moment->frame = offset;
    return MOMENT_FOUND;
}

/* Places a wish with MOMENT_BY_TIME, from a position on. */
static enum moment_status place_by_time_or_offset(struct search *search, uint64_t from) {
    uint64_t offset = 0;
    struct late_commits late;
    const enum log_offset_match match =
        log_offsets_find(search->wish->offsets, &search->segments, &offset, &late);
    search->is_by_time = match == LOG_OFFSET_ABSENT;
    if (search->is_by_time) {
        return place_by_time(search, from);
    }
    /* A commit that this WAL lacks leaves its part open, which is reported. */
    late.end = late.end < search->files->log_end ? late.end : search->files->log_end;
    search->moment->late = late;
    return match == LOG_OFFSET_REPLACED || offset < from ? MOMENT_TOO_EARLY
                                                         : place_by_offset(search, offset);
}

/* Places the moment at the end of the log. Its time is at most that of the last write, so that the
 * reader's clock cannot make keys expire. */
static enum moment_status place_at_end(const struct search *search, const struct base *newest) {
    struct moment *moment = search->moment;
    struct log_cursor cursor;
    struct oplog_frame frame;
    int64_t last_ms = newest->end_ms;
    open_cursor(search, &cursor, newest->end);
    while (log_cursor_next(&cursor, &frame)) {
        last_ms = frame.time_ms;
    }
    moment->position = moment->frame =
        cursor.position > newest->end ? cursor.position : newest->end;
    moment->time_ms = last_ms < moment->time_ms ? last_ms : moment->time_ms;
    return log_cursor_close(&cursor) ? MOMENT_FOUND : MOMENT_FAILED;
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
    open_cursor(search, &cursor, position);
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
    open_cursor(search, &cursor, moment->frame);
    while (!moment->has_slots && log_cursor_next(&cursor, &frame)) {
        size_t before = moment_content_before(moment, &frame).length;
        find_slots_in(moment, span_of(frame.content.bytes + before, frame.content.length - before));
    }
    return log_cursor_close(&cursor);
}

/* ---- the base ---- */

/* Whether the placed moment can be rebuilt from a base. A base's time is of this node's clock, and
 * a frame's time is of the primary's. So the base's time counts only if no frame follows the
 * base. */
static bool may_serve(const struct search *search, const struct base *base) {
    const struct moment *moment = search->moment;
    return base->end < moment->position ||
           (base->end == moment->position &&
            (!search->is_by_time || base->end_ms <= moment->time_ms));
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
    for (size_t i = bases->count; i > 0 && status != MOMENT_FOUND; i--) {
        moment->base = bases->list[i - 1];
        if (may_serve(search, &moment->base)) {
            buffer_clear(&problem);
            status = base_open(search->files, &moment->base, &moment->reader, &problem)
                         ? MOMENT_FOUND
                         : MOMENT_FAILED;
        }
    }
    if (status == MOMENT_FAILED) {
        buffer_append_span(search->report, buffer_span(&problem));
    }
    buffer_free(&problem);
    return status;
}

/* ---- the search ---- */

/* Gives the moment its position. There is at least one base. */
static enum moment_status place(struct search *search, const struct bases *bases) {
    const uint64_t earliest = bases->list[0].end;
    switch (search->wish->position) {
    case MOMENT_BY_TIME:
        return place_by_time_or_offset(search, earliest);
    case MOMENT_EARLIEST:
        search->moment->time_ms = bases->list[0].end_ms;
        search->moment->position = search->moment->frame = earliest;
        return MOMENT_FOUND;
    case MOMENT_LATEST:
        return place_at_end(search, &bases->list[bases->count - 1]);
    default:
        return search->wish->position < earliest ? MOMENT_TOO_EARLY : place_by_position(search);
    }
}

/* Reads the headers of the segments, which the caller frees. */
static bool list_segments(struct search *search) {
    const int error = segments_read(&search->segments, search->files->log);
    if (error != 0) {
        buffer_format(search->report, "cannot list the WAL segments: %s", strerror(-error));
    }
    return error == 0;
}

enum moment_status moment_find(const struct past_files *files, const struct moment_wish *wish,
                               const struct past_pace *pace, struct moment *moment,
                               struct buffer *report) {
    struct search search = {
        .files = files, .wish = wish, .pace = pace, .moment = moment, .report = report};
    struct bases bases;
    enum moment_status status = MOMENT_FAILED;
    *moment = (struct moment){.time_ms = wish->time_ms};
    if (bases_list(files, &bases, report) && list_segments(&search)) {
        status = bases.count == 0 ? MOMENT_TOO_EARLY : place(&search, &bases);
    }
    if (status == MOMENT_FOUND) {
        log_offset_format_in(moment->offset, &search.segments, moment->frame);
        status = choose_base(&search, &bases);
    }
    if (status == MOMENT_TOO_EARLY) {
        report_too_early(&bases, report);
    }
    bases_free(&bases);
    segments_free(&search.segments);
    if (status == MOMENT_FOUND && wish->wants_slots && !find_slots(&search)) {
        moment_close(moment);
        return MOMENT_FAILED;
    }
    return status;
}

bool moment_advance(const struct past_files *files, const struct moment_wish *wish,
                    const struct past_pace *pace, struct moment *moment, struct buffer *report) {
    struct search search = {
        .files = files, .wish = wish, .pace = pace, .moment = moment, .report = report};
    ASSERT(wish->position == MOMENT_BY_TIME);
    const bool is_placed =
        list_segments(&search) && place_by_time_or_offset(&search, moment->frame) != MOMENT_FAILED;
    segments_free(&search.segments);
    return is_placed;
}

void moment_close(struct moment *moment) {
    if (moment->reader != NULL) {
        snapshot_reader_close(moment->reader);
        moment->reader = NULL;
    }
}
