/* The spool of a snapshot whose WAL is in memory. A snapshot ends with the writes that were made
 * while it was taken. The saving thread moves those to an unnamed file as they arrive, so that the
 * WAL can still be trimmed. See struct saving_spool for the threads. */
#include "node/snapshot/saving_parts.h"

#include "base/io/clock.h"
#include "base/logger.h"
#include "node/snapshot/replication.h"
#include "node/worker/connection/gate.h"
#include "node/worker/state/progress.h"

#include <errno.h>

/* A snapshot with fewer writes than this needs no file. */
#define SPOOL_BYTES_MIN ((uint64_t)2 * 1024 * 1024)

/* Limits how far the WAL may run ahead of the spool, or removes that limit if the disk hangs or
 * pacing has ended. Wakes the waiting writes after a change. The caller must not hold the mutex. */
static void update_limit(struct saving *saving, struct oplog *log) {
    struct saving_spool *spool = &saving->spool;
    mutex_lock(&saving->mutex);
    const struct pace_reading reading = {.needed_from = atomic_load(&spool->needed_from),
                                         .progress = atomic_load(&spool->chunk_count),
                                         .end = oplog_end_position(log),
                                         .now_us = clock_monotonic_us()};
    const uint64_t limit = spool->is_paced ? retention_pace(&spool->pace, &reading) : 0;
    const bool has_changed = oplog_limit_end(log, limit);
    const bool has_stalled = has_changed && limit == 0 && spool->is_paced;
    mutex_unlock(&saving->mutex);
    if (has_stalled) {
        log_warning("The disk is too slow for the writes made during this save. They stay in "
                    "memory until the disk catches up.");
    }
    if (has_changed) {
        progress_of_log(&saving->server->node);
    }
}

/* Lets writes go on for the rest of this snapshot. Without the mutex. */
static void end_pacing(struct saving *saving) {
    mutex_lock(&saving->mutex);
    const bool was_paced = saving->spool.is_paced;
    saving->spool.is_paced = false;
    mutex_unlock(&saving->mutex);
    if (was_paced) {
        update_limit(saving, saving->log);
    }
}

void saving_spool_pace(struct saving *saving, struct oplog *log) {
    if (atomic_load(&saving->spool.needed_from) != RETENTION_NOBODY) {
        update_limit(saving, log);
    }
}

void saving_spool_begin(struct saving *saving) {
    mutex_lock(&saving->mutex);
    ASSERT(saving->spool.content.file == NULL);
    saving->spool.is_on = saving->log_kind == SAVING_LOG_MEMORY;
    saving->spool.is_paced = saving->spool.is_on;
    saving->spool.pace = (struct retention_pace){.is_behind = false};
    atomic_store(&saving->spool.needed_from, saving->begin);
    mutex_unlock(&saving->mutex);
}

/* Returns the part of the WAL before `end` that is not in the spool. */
static struct snapshot_tail rest_of(const struct saving *saving, uint64_t end,
                                    struct buffer *report) {
    return (struct snapshot_tail){.log = saving->log_folder,
                                  .begin = atomic_load(&saving->spool.needed_from),
                                  .end = end,
                                  .report = report};
}

/* Creates the file unless it exists. Returns 0 or a negative errno. */
static int open_file(struct saving *saving) {
    struct snapshot_spool *content = &saving->spool.content;
    const struct disk *disk = &saving->place;
    if (content->file != NULL) {
        return 0;
    }
    char name[DISK_NAME_BYTES_MAX];
    saving_temporary_name(saving->server, SAVING_TEMPORARY_SPOOL, name);
    int error = 0;
    *content = (struct snapshot_spool){.disk = disk,
                                       .chunk_count = &saving->spool.chunk_count,
                                       .file = disk->open(disk->context, name, true, &error)};
    if (content->file != NULL && (error = disk->remove(disk->context, name)) != 0) {
        disk->close(content->file);
        content->file = NULL;
    }
    return error;
}

/* Returns the WAL offset up to which one step copies, at most `end`. A step copies at least
 * SPOOL_BYTES_MIN and stops at the end of a segment, because only whole segments can be freed. */
static uint64_t step_end(const struct saving *saving, uint64_t end) {
    const uint64_t least = atomic_load(&saving->spool.needed_from) + SPOOL_BYTES_MIN;
    size_t count;
    struct oplog_segment *segments = oplog_segments(saving->log, &count);
    for (size_t i = 0; i < count; i++) {
        end = segments[i].first >= least && segments[i].first < end ? segments[i].first : end;
    }
    memory_free(segments);
    return end;
}

/* Moves a part of the WAL before `end` to the file. After a failure, that part stays in memory. */
static bool extend(struct saving *saving, uint64_t end) {
    struct buffer report = BUFFER_EMPTY;
    const struct snapshot_tail part = rest_of(saving, step_end(saving, end), &report);
    int error = open_file(saving);
    error = error != 0 ? error : snapshot_spool_append(&saving->spool.content, &part);
    if (error == 0) {
        atomic_store(&saving->spool.needed_from, part.end);
        update_limit(saving, saving->log);
    } else {
        end_pacing(saving);
    }
    if (error != 0 && saving_spool_error(saving, &report) == 0) {
        log_warning("Cannot move the writes made during this save to a temporary file: %s. They "
                    "stay in memory until the save ends. Check the disk.",
                    strerror(-error));
    }
    buffer_free(&report);
    return error == 0;
}

int saving_spool_error(const struct saving *saving, struct buffer *report) {
    /* Both positions only grow, so the trimmed one must be read first. */
    const uint64_t trimmed = replication_trimmed(saving->server->replication);
    if (saving->log_kind != SAVING_LOG_MEMORY ||
        trimmed <= atomic_load(&saving->spool.needed_from)) {
        return 0;
    }
    buffer_clear(report);
    buffer_append_string(report, "the writes made during the save did not reach the disk in time");
    return -ENOMEM;
}

bool saving_spool_step(struct saving *saving) {
    ASSERT_HELD(&saving->mutex);
    struct saving_spool *spool = &saving->spool;
    const uint64_t end = oplog_written_position(saving->log);
    if (!spool->is_on || end < atomic_load(&spool->needed_from) + SPOOL_BYTES_MIN) {
        return false;
    }
    spool->is_busy = true;
    mutex_unlock(&saving->mutex);
    const bool is_done = extend(saving, end);
    mutex_lock(&saving->mutex);
    spool->is_busy = false;
    spool->is_on &= is_done;
    pthread_cond_broadcast(&saving->changed);
    return true;
}

void saving_spool_stop(struct saving *saving) {
    mutex_lock(&saving->mutex);
    saving->spool.is_on = false;
    while (saving->spool.is_busy) {
        mutex_wait(&saving->changed, &saving->mutex);
    }
    mutex_unlock(&saving->mutex);
}

int saving_spool_write_tail(struct saving *saving, struct snapshot_writer *writer, uint64_t end,
                            struct buffer *report) {
    struct saving_spool *spool = &saving->spool;
    while (spool->content.file != NULL && atomic_load(&spool->needed_from) < end &&
           extend(saving, end)) {
    }
    const struct snapshot_tail rest = rest_of(saving, end, report);
    end_pacing(saving);
    if (rest.begin == end) {
        atomic_store(&spool->needed_from, RETENTION_NOBODY);
    }
    int error = snapshot_write_spool(writer, &spool->content, report);
    error = error != 0 ? error : snapshot_write_tail(writer, &rest);
    if (error == -EIO && saving_spool_error(saving, report) != 0) {
        error = -ENOMEM;
    }
    saving_spool_end(saving);
    return error;
}

void saving_spool_end(struct saving *saving) {
    struct snapshot_spool *content = &saving->spool.content;
    saving_spool_stop(saving);
    end_pacing(saving);
    atomic_store(&saving->spool.needed_from, RETENTION_NOBODY);
    if (content->file != NULL) {
        content->disk->close(content->file);
    }
    *content = (struct snapshot_spool){.file = NULL};
}
