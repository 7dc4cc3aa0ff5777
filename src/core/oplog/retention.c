#include "core/oplog/retention.h"

static uint64_t least(uint64_t a, uint64_t b) {
    return a < b ? a : b;
}

static uint64_t most(uint64_t a, uint64_t b) {
    return a > b ? a : b;
}

static uint64_t bytes_back(uint64_t end, uint64_t bytes) {
    return end > bytes ? end - bytes : 0;
}

/* The first position of the oldest segment that may hold a frame that is young enough: the frames
 * of a segment are not younger than the first one of the next. */
static uint64_t time_back(const struct retention *retention) {
    if (retention->absent_ms_max == RETENTION_NO_LIMIT) {
        return 0;
    }
    int64_t oldest_ms = retention->now_ms - retention->absent_ms_max;
    uint64_t position = 0;
    for (size_t i = 0; i + 1 < retention->segments_count; i++) {
        int64_t next_ms = retention->segments[i + 1].time_ms;
        if (next_ms == 0 || next_ms >= oldest_ms) {
            break;
        }
        position = retention->segments[i + 1].first;
    }
    return position;
}

/* Returns the offset from which the WAL is retained for the sites, at most its end. */
static uint64_t sites_position(const struct retention *retention) {
    const struct retention_sites *sites = &retention->sites;
    const uint64_t needed = least(sites->connected, most(sites->possible, time_back(retention)));
    return most(least(needed, retention->end), bytes_back(retention->end, sites->bytes_max));
}

uint64_t retention_position(const struct retention *retention) {
    const uint64_t connected = most(retention->connected, retention->connected_min);
    const uint64_t kept = least(least(retention->snapshot, connected), sites_position(retention));
    if (retention->is_short) {
        return kept;
    }
    uint64_t limit =
        most(bytes_back(retention->end, retention->absent_bytes_max), time_back(retention));
    uint64_t absent = most(retention->absent, limit);
    uint64_t backlog =
        most(bytes_back(retention->end, retention->backlog_bytes), retention->backlog_min);
    return least(kept, least(absent, backlog));
}

uint64_t retention_skip_large_frame(const struct retention *retention, uint64_t position,
                                    uint64_t segment_bytes) {
    const uint64_t needed = least(retention->snapshot, retention->connected);
    for (size_t i = 0; i + 1 < retention->segments_count; i++) {
        /* No frame begins in a full segment. */
        const uint64_t full = retention->segments[i].first + segment_bytes;
        const uint64_t end = retention->segments[i + 1].first;
        if (full <= position && position < end && end <= needed) {
            return end;
        }
    }
    return position;
}

uint64_t retention_pace(struct retention_pace *pace, const struct pace_reading *reading) {
    const uint64_t limit = reading->needed_from + RETENTION_LAG_BYTES_MAX;
    if (reading->end < limit) {
        *pace = (struct retention_pace){.is_behind = false};
    } else if (!pace->is_behind || pace->progress != reading->progress) {
        pace->is_behind = true;
        pace->progress = reading->progress;
        pace->behind_us = reading->now_us;
    } else if (reading->now_us - pace->behind_us >= RETENTION_STALL_US) {
        pace->is_stalled = true;
    }
    return pace->is_stalled ? 0 : limit;
}
