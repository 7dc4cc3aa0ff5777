/* Log time: finds where in the log a time is, by the first frame of each segment, and reads the
 * frames from there on at a pace.
 *
 * Times in the log do not only grow. A failover or a step of the clock can take the time back by
 * any amount. In logs of earlier versions, frames of several workers pass each other by a little.
 *
 * Lifecycle: log_cursor_open(), log_cursor_next() as often as wanted, log_cursor_close().
 * Thread: any; blocks.
 */
#ifndef TARN_PAST_LOG_TIME_H
#define TARN_PAST_LOG_TIME_H

#include "core/undo/past_files.h"

/* Such frames are expected to pass each other by less than this. */
#define LOG_TIME_SLACK_MS 1000

struct log_cursor_plan {
    const struct disk *log;
    uint64_t from; /* the cursor begins with the segment that has this position, or the first one */
    uint64_t to;   /* no frame begins here or later. OPLOG_READ_ALL: the log may end torn */
    /* Segments are skipped while the next one begins before this time. 0: none is. */
    int64_t since_ms;
    const struct past_pace *pace;
    struct buffer *report; /* a sentence is appended for a failure */
};

struct log_cursor {
    struct log_cursor_plan plan;
    struct oplog_reader *reader;
    uint64_t position; /* behind the last frame that was answered */
    uint64_t paced;    /* the position at which the pace was last called */
    bool has_failed;
};

/* A failure shows when the cursor is closed. */
void log_cursor_open(struct log_cursor *cursor, const struct log_cursor_plan *plan);
/* The next frame. The first ones may stand before `from`, and be older than since_ms. False: there
 * is no more, or the cursor has failed. */
bool log_cursor_next(struct log_cursor *cursor, struct oplog_frame *frame);
/* False: the log could not be read, or the pace gave up. */
bool log_cursor_close(struct log_cursor *cursor);

struct segments;

/* Returns the offset at which to start reading from `position`. A node that is promoted during a
 * full sync at offset 0 continues at offset 1 (oplog_part()). That gap holds no records, but a
 * reader would report it as corruption. */
uint64_t log_skip_gap(const struct segments *segments, uint64_t position);

#endif
