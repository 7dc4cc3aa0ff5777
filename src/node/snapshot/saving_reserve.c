/* The reserve: room on the log's disk that is set aside while there is enough, in a file beside the
 * segments, and given up by halves when the disk is full. So data can be deleted, which the log has
 * to hold before it is true, and a snapshot of what is left lets the log go.
 *
 *   whole -> a half ...   the log cannot be written for want of room [give_up()]
 *   a part -> more        nobody has used what was given up [set_aside()]
 *   any -> whole          the disk has as much again
 *
 * Unless it is whole the disk counts as full: writes are refused, but for commands that delete
 * (RULE_DELETES), and these from the last part on, which is left for FLUSHALL and for the snapshot
 * behind it. A start finds the file as it was.
 */
#include "node/snapshot/saving_parts.h"

#include "base/io/clock.h"
#include "base/io/files.h"
#include "base/logger.h"
#include "base/memory.h"
#include "node/worker/cold/cold_status.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <sys/uio.h>

/* Of a segment, which is no more than an eighth of log-size-max. */
#define RESERVE_SEGMENT_PARTS 4
#define RESERVE_BYTES_LEAST ((uint64_t)4 * 1024 * 1024)
/* But no more than this part of the disk. */
#define RESERVE_DISK_PARTS 16
/* The last part. Of RESERVE_BYTES_LEAST it is twice as much as a snapshot without keys takes. */
#define RESERVE_LAST_PARTS 4
/* What a start writes before the log fits into it, a cluster's log too. */
#define RESERVE_START_BYTES ((uint64_t)2 * 1024 * 1024)
/* While it is not whole, it leaves this part of it on the disk, for deletions to come. */
#define RESERVE_FREE_PARTS 16
#define FILL_BYTES ((size_t)64 * 1024)

/* ---- the file ---- */

/* Where the file system cannot set room aside, zeros take it. */
static int fill(const struct disk *folder, struct disk_file *file, uint64_t bytes) {
    int64_t size = folder->size(file);
    int error = size < 0 ? (int)size : 0;
    char *zeros = memory_alloc_zeroed(FILL_BYTES);
    struct iovec part = {.iov_base = zeros, .iov_len = FILL_BYTES};
    for (uint64_t at = (uint64_t)size; error == 0 && at < bytes; at += FILL_BYTES) {
        error = folder->write(file, &part, 1, at);
    }
    memory_free(zeros);
    return error;
}

/* NULL: there is none. */
static struct disk_file *file_open(const struct disk *folder, uint64_t *bytes) {
    int error = 0;
    struct disk_file *file = folder->open(folder->context, SAVING_RESERVE, false, &error);
    int64_t size = file == NULL ? 0 : folder->size(file);
    *bytes = size > 0 ? (uint64_t)size : 0;
    return file;
}

/* Makes it so large, or larger. 0 or a negative errno: then it is as it was. */
static int file_grow(const struct disk *folder, uint64_t bytes) {
    uint64_t before;
    int error = 0;
    struct disk_file *file = file_open(folder, &before);
    if (file == NULL) {
        file = folder->open(folder->context, SAVING_RESERVE, true, &error);
    }
    if (file == NULL) {
        return error;
    }
    error = folder->allocate(file, bytes);
    error = error != 0 ? error : fill(folder, file, bytes);
    if (error != 0) {
        folder->truncate(file, before);
    }
    folder->close(file);
    return error;
}

/* Gives a half of it up. Answers what is left. */
static uint64_t file_halve(const struct disk *folder) {
    uint64_t bytes;
    struct disk_file *file = file_open(folder, &bytes);
    if (file != NULL) {
        folder->truncate(file, bytes / 2);
        folder->close(file);
    }
    return bytes / 2;
}

void saving_reserve_make_way(const struct disk *folder) {
    bool is_used = false;
    while (file_system_free(SAVING_LOG) < RESERVE_START_BYTES && file_halve(folder) > 0) {
        is_used = true;
    }
    if (is_used) {
        log_warning("The disk is full: using the space reserved in " SAVING_LOG "/" SAVING_RESERVE
                    " to start up.");
    }
}

/* ---- set aside, given up ---- */

static uint64_t disk_free(const struct saving *saving) {
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/" SAVING_LOG, saving->start_dir);
    return file_system_free(path);
}

uint64_t saving_reserve_whole(struct saving *saving) {
    uint64_t bytes = saving_disk_segment_bytes(saving) / RESERVE_SEGMENT_PARTS;
    uint64_t most = saving->disk.file_system_bytes / RESERVE_DISK_PARTS;
    bytes = bytes > RESERVE_BYTES_LEAST ? bytes : RESERVE_BYTES_LEAST;
    return most != 0 && most < bytes ? most : bytes;
}

static void publish(struct saving *saving, uint64_t bytes, uint64_t whole) {
    uint64_t left = bytes < whole ? bytes + disk_free(saving) : bytes;
    mutex_lock(&saving->mutex);
    saving->disk.reserve_bytes = bytes;
    saving->disk.is_full = bytes < whole;
    saving->disk.is_used_up = left <= whole / RESERVE_LAST_PARTS;
    mutex_unlock(&saving->mutex);
}

static void set_aside(struct saving *saving, uint64_t bytes, uint64_t whole) {
    uint64_t left = disk_free(saving);
    uint64_t leaves = whole / RESERVE_FREE_PARTS;
    uint64_t wanted = left >= 2 * whole - bytes ? whole : bytes;
    if (wanted < whole && left > 2 * leaves) {
        wanted = bytes + left - leaves < whole - leaves ? bytes + left - leaves : whole - leaves;
    }
    int error = wanted > bytes ? file_grow(saving->log_folder, wanted) : 0;
    /* Without a reserve, for another reason, the disk is not full. */
    bool counts = error == 0 || file_lacks_room(-error);
    publish(saving, error == 0 ? wanted : bytes, counts ? whole : 0);
}

/* The log tries again before more goes. */
static void give_up(struct saving *saving, uint64_t whole) {
    int64_t now_ms = clock_boot_ms();
    if (now_ms - saving->halved_ms >= 2 * OPLOG_RETRY_MS) {
        saving->halved_ms = now_ms;
        publish(saving, file_halve(saving->log_folder), whole);
    }
}

void saving_reserve_fit(struct saving *saving) {
    if (saving->log == NULL || saving->log_kind != SAVING_LOG_KEPT) {
        publish(saving, 0, 0);
        return;
    }
    uint64_t whole = saving_reserve_whole(saving);
    uint64_t bytes;
    struct disk_file *file = file_open(saving->log_folder, &bytes);
    if (file != NULL) {
        saving->log_folder->close(file);
    }
    int error = oplog_error(saving->log);
    /* A snapshot that failed may have left enough. */
    if (error == EDQUOT || (error == ENOSPC && disk_free(saving) < whole)) {
        give_up(saving, whole);
    } else if (bytes < whole) {
        set_aside(saving, bytes, whole);
    } else {
        publish(saving, bytes, whole);
    }
}

void saving_reserve_drop(struct saving *saving) {
    const struct disk *folder = saving->log_folder;
    folder->remove(folder->context, SAVING_RESERVE);
}

void saving_reserve_lend(struct saving *saving) {
    if (saving->log_kind == SAVING_LOG_KEPT && saving->step.failed_bytes != 0 &&
        cold_status_data_bytes(&saving->server->node) < saving->disk.reserve_bytes) {
        saving_reserve_drop(saving);
        saving_want_trim(saving); /* It is set aside anew behind the snapshot. */
    }
}

/* ---- what people are told ---- */

#define MIB 1048576.0

/* With the mutex. */
static void describe(const struct saving *saving, struct buffer *text) {
    ASSERT_HELD(&saving->mutex);
    const struct saving_disk *disk = &saving->disk;
    const struct oplog *log = node_state(&saving->server->node)->log;
    bool is_full = disk->is_full || saving_log_lacks_room(&saving->server->node);
    bool may_delete =
        is_full ? !disk->is_used_up : log != NULL && oplog_end_position(log) < disk->short_end;
    const char *remedy = "raise log-size-max";
    if (is_full) {
        buffer_append_string(text, "The disk that holds the append-only log is full. ");
        remedy = "remove other files from that disk";
    } else {
        buffer_format(text,
                      "The append-only log and related files use %.1f MiB of the %.1f MiB that "
                      "log-size-max allows. ",
                      (double)saving_disk_used(saving) / MIB, (double)disk->max / MIB);
    }
    if (may_delete) {
        buffer_format(text,
                      "Only commands that delete data are accepted until a snapshot frees disk "
                      "space: delete data, or %s.",
                      remedy);
    } else {
        buffer_format(text, "There is not enough disk space even for deletions: %s.", remedy);
    }
}

void saving_describe_shortage(struct node *node, struct buffer *text) {
    struct saving *saving = atomic_load(&node->server->saving);
    if (saving != NULL) {
        mutex_lock(&saving->mutex);
        describe(saving, text);
        mutex_unlock(&saving->mutex);
    }
}

void saving_shortage_tell(const struct saving *saving) {
    ASSERT_HELD(&saving->mutex);
    if (!saving->disk.is_told) {
        log_notice("Writes are accepted again: disk space is available for the append-only log.");
        return;
    }
    struct buffer text = BUFFER_EMPTY;
    describe(saving, &text);
    log_warning("Writes are refused. %.*s", (int)text.length, text.bytes);
    buffer_free(&text);
}
