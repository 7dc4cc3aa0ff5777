/* Moment: a place in the log, with the base from which the data at that place is rebuilt.
 *
 * The moment of a time is the place before the first frame with a later time. A time that has
 * several such places is refused (time_candidates.h), and needs an offset (log_offsets.h). A moment
 * never lies inside a group, so it has each transaction whole or not at all.
 *
 * Lifecycle: moment_find(), moment_close(). Thread: any; blocks.
 */
#ifndef TARN_PAST_MOMENT_H
#define TARN_PAST_MOMENT_H

#include "core/store/database_set.h"
#include "core/store/slot_set.h"
#include "core/undo/bases.h"
#include "core/undo/log_offsets.h"

#define MOMENT_BY_TIME UINT64_MAX
#define MOMENT_EARLIEST (UINT64_MAX - 1) /* the end of the oldest base */
#define MOMENT_LATEST (UINT64_MAX - 2)   /* the end of the log */

struct moment_wish {
    int64_t time_ms;
    /* One of the constants above, or the position at which a group begins in a frame of exactly
     * that time, as core/undo/changes.h tells it. */
    uint64_t position;
    bool wants_slots; /* the node is in a cluster */
    /* With MOMENT_BY_TIME. An offset of this log takes precedence over the time. */
    struct span offsets;
    bool advances; /* from that offset, up to the first frame that is later than the time */
    /* The clock that writes the log, or NULL. It is read after the log, which may be growing. */
    int64_t (*read_clock_ms)(void);
};

struct moment {
    struct base base;
    struct snapshot_reader *reader; /* of the base; NULL for BASE_EMPTY */
    uint64_t position;              /* between two frames, or between two groups of one frame */
    uint64_t frame;                 /* where that frame begins; else the same as `position` */
    int64_t time_ms;                /* of the wish; for MOMENT_LATEST, at most that of the data */
    char offset[LOG_OFFSET_TEXT_BYTES]; /* `frame` as an item of log_offsets.h */
    struct late_commits late;           /* points into the wish */
    /* With wants_slots: the first slots note behind the moment (core/commands/note.h). Without such
     * a note, the shard had the slots that it has at files->log_end. */
    bool has_slots;
    struct slot_set slots;
    struct database_set sharded; /* of that note */
};

enum moment_status {
    MOMENT_FOUND,
    MOMENT_TOO_EARLY, /* the report names the earliest moment, if there is one */
    MOMENT_FAILED,
};

/* Reads the whole log for a time. Otherwise reads one segment, and up to the next slots note.
 * Unless FOUND, a sentence is appended to the report, and nothing is to be closed. */
enum moment_status moment_find(const struct past_files *files, const struct moment_wish *wish,
                               const struct past_pace *pace, struct moment *moment,
                               struct buffer *report);
void moment_close(struct moment *moment);

/* Moves `moment->frame` forward to a wish with MOMENT_BY_TIME. Opens no base. Returns false,
 * and appends to the report, if the time is ambiguous or the log cannot be read. */
bool moment_advance(const struct past_files *files, const struct moment_wish *wish,
                    const struct past_pace *pace, struct moment *moment, struct buffer *report);

/* The part of a frame's content that stands before the moment. */
struct span moment_content_before(const struct moment *moment, const struct oplog_frame *frame);

/* Appends a time as "2026-01-31T12:00:00.000Z". */
void moment_time_append(struct buffer *text, int64_t time_ms);

#endif
