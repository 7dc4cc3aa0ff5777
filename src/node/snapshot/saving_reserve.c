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
 * behind it. A replica logs whatever its primary sends, but only in the first half. A start finds
 * the file as it was.
 *
 * The whole size doubles with the data, from RESERVE_BYTES_LEAST to saving_reserve_whole(). It
 * falls only if that lets writes resume on a full disk, and then as far as RESERVE_BYTES_TIGHT: the
 * reserve is almost all the space that a small server can free. The disk may fill up before the
 * reserve has grown, so the last part is a fraction of the size that was reached. A clean shutdown
 * leaves what the next startup needs to delete all data and take a snapshot.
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
/* Replaces RESERVE_BYTES_LEAST while the disk cannot provide twice that size. */
#define RESERVE_BYTES_TIGHT (RESERVE_BYTES_LEAST / 4)
/* A primary with replicas delays that step, so that a cluster can fail over to a healthy disk. */
#define RESERVE_FAILOVER_MS 10000
/* Deleting small keys one at a time takes several times their size in the WAL. */
#define RESERVE_DATA_FACTOR 4
/* The last part. */
#define RESERVE_LAST_PARTS 4
/* The least for the last part: twice the size of a snapshot without keys. */
#define RESERVE_LAST_BYTES ((uint64_t)1024 * 1024)
#define RESERVE_LAST_BYTES_COMPRESSED ((uint64_t)192 * 1024)
/* After a shutdown, the space for the first segment and the status files of the next startup. */
#define RESERVE_RESTART_BYTES (4 * OPLOG_ROOM_BYTES_MIN)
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

/* Returns the file's size, or 0 if there is no file. */
static uint64_t file_size(const struct disk *folder) {
    uint64_t bytes;
    struct disk_file *file = file_open(folder, &bytes);
    if (file != NULL) {
        folder->close(file);
    }
    return bytes;
}

/* Truncates the file if it is larger than `bytes_max`. */
static void file_limit(const struct disk *folder, uint64_t bytes_max) {
    uint64_t bytes;
    struct disk_file *file = file_open(folder, &bytes);
    if (file != NULL) {
        if (bytes > bytes_max) {
            folder->truncate(file, bytes_max);
        }
        folder->close(file);
    }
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

void saving_reserve_make_way(const struct disk *folder, const char *path) {
    bool is_used = false;
    while (file_system_free(path) < RESERVE_START_BYTES && file_halve(folder) > 0) {
        is_used = true;
    }
    if (is_used) {
        log_warning("The disk is full: using the space reserved in %s/" SAVING_RESERVE
                    " to start up.",
                    path);
    }
}

/* ---- set aside, given up ---- */

/* Returns the free space on the file system of the WAL. */
static uint64_t disk_free(const struct saving *saving) {
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/%s", saving->start_dir,
             disk_name(&saving->home, SAVING_LOG).text);
    return file_system_free(path);
}

uint64_t saving_reserve_whole(struct saving *saving) {
    uint64_t bytes = saving_disk_segment_bytes(saving) / RESERVE_SEGMENT_PARTS;
    uint64_t most = saving->disk.file_system_bytes / RESERVE_DISK_PARTS;
    bytes = bytes > RESERVE_BYTES_LEAST ? bytes : RESERVE_BYTES_LEAST;
    return most != 0 && most < bytes ? most : bytes;
}

static uint64_t smaller(uint64_t one, uint64_t other) {
    return one < other ? one : other;
}

static uint64_t larger(uint64_t one, uint64_t other) {
    return one > other ? one : other;
}

/* Returns the WAL space that deleting all data could take. The last snapshot and the WAL after it
 * measure the data without delay, whereas the workers publish their memory usage late. */
static uint64_t deletion_bytes(const struct saving *saving, const struct oplog *log) {
    ASSERT_HELD(&saving->mutex);
    const uint64_t end = oplog_end_position(log);
    return RESERVE_DATA_FACTOR *
           (saving->step.raw_bytes + end - smaller(end, saving->step.kept_from));
}

/* Returns the space to keep for FLUSHALL and the snapshot after it. */
static uint64_t last_bytes_min(const struct saving_disk *disk) {
    return disk->is_compressed ? RESERVE_LAST_BYTES_COMPRESSED : RESERVE_LAST_BYTES;
}

bool saving_reserve_is_outgrown(const struct saving *saving, const struct oplog *log) {
    return log != NULL && node_state(&saving->server->node)->log_gates &&
           deletion_bytes(saving, log) > saving->disk.reserve_needed;
}

/* Whether the disk has filled up so recently that a replica may still take over. */
static bool may_fail_over(const struct saving *saving) {
    const struct quorum *quorum = &saving->server->node.quorum;
    return quorum_is_primary(quorum) && quorum_connected(quorum) > 0 &&
           clock_boot_ms() - saving->halved_ms < RESERVE_FAILOVER_MS;
}

/* Adapts the size at which the reserve counts as whole to the data and to the available space, and
 * returns it. `bytes` is the size of the file. */
static uint64_t adapt_whole(struct saving *saving, uint64_t bytes) {
    struct saving_disk *disk = &saving->disk;
    const uint64_t most = saving_reserve_whole(saving);
    const uint64_t available = bytes + disk_free(saving);
    const bool is_tight = available < 2 * smaller(RESERVE_BYTES_LEAST, most);
    const bool waits = is_tight && may_fail_over(saving);
    uint64_t needed = is_tight ? RESERVE_BYTES_TIGHT : RESERVE_BYTES_LEAST;
    mutex_lock(&saving->mutex);
    for (const uint64_t least = deletion_bytes(saving, saving->log); needed < least;) {
        needed *= 2;
    }
    const bool falls = disk->is_full && !waits && oplog_error(saving->log) == 0 &&
                       needed < smaller(disk->reserve_needed, most) && available >= 2 * needed;
    disk->reserve_needed = falls ? needed : larger(disk->reserve_needed, larger(needed, bytes));
    const uint64_t whole = smaller(disk->reserve_needed, most);
    mutex_unlock(&saving->mutex);
    if (falls) {
        file_limit(saving->log_folder, whole);
    }
    return whole;
}

/* Publishes the size of the reserve, whether the disk is full, and whether deletions may go on. */
static void publish(struct saving *saving, uint64_t bytes, uint64_t whole) {
    struct saving_disk *disk = &saving->disk;
    const uint64_t left = bytes < whole ? bytes + disk_free(saving) : bytes;
    mutex_lock(&saving->mutex);
    disk->reserve_bytes = bytes;
    disk->reserve_reached = smaller(larger(disk->reserve_reached, left), whole);
    disk->is_full = bytes < whole;
    disk->is_half_used = left <= disk->reserve_reached / 2;
    disk->is_used_up = left <= larger(disk->reserve_reached / RESERVE_LAST_PARTS,
                                      smaller(last_bytes_min(disk), whole / RESERVE_LAST_PARTS));
    mutex_unlock(&saving->mutex);
    if (saving_has_wal(saving)) {
        oplog_set_disk_full(saving->log, bytes < whole);
    }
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

/* Releases half of the reserve, which has `bytes`, once the WAL has retried its write. A replica
 * keeps the last part for its next startup, because its primary has the unwritten records. */
static void give_up(struct saving *saving, uint64_t bytes, uint64_t whole) {
    int64_t now_ms = clock_boot_ms();
    if (!quorum_is_primary(&saving->server->node.quorum) &&
        bytes / 2 < saving->disk.reserve_reached / RESERVE_LAST_PARTS) {
        publish(saving, bytes, whole);
    } else if (now_ms - saving->halved_ms >= 2 * OPLOG_RETRY_MS) {
        saving->halved_ms = now_ms;
        publish(saving, file_halve(saving->log_folder), whole);
    }
}

void saving_reserve_fit(struct saving *saving) {
    if (!saving_has_wal(saving)) {
        publish(saving, 0, 0);
        return;
    }
    const uint64_t whole = adapt_whole(saving, file_size(saving->log_folder));
    const uint64_t bytes = file_size(saving->log_folder);
    int error = oplog_error(saving->log);
    /* A snapshot that failed may have left enough. */
    if (error == EDQUOT || (error == ENOSPC && disk_free(saving) < whole)) {
        give_up(saving, bytes, whole);
    } else if (bytes < whole) {
        set_aside(saving, bytes, whole);
    } else {
        publish(saving, bytes, whole);
    }
}

void saving_reserve_shrink(struct saving *saving) {
    /* On a nearly full disk, the released space might not be available again. */
    if (!saving_has_wal(saving) || disk_free(saving) < 2 * saving_reserve_whole(saving)) {
        return;
    }
    mutex_lock(&saving->mutex);
    const uint64_t bytes =
        RESERVE_RESTART_BYTES + deletion_bytes(saving, saving->log) + last_bytes_min(&saving->disk);
    mutex_unlock(&saving->mutex);
    file_limit(saving->log_folder, bytes);
}

void saving_reserve_drop(struct saving *saving) {
    const struct disk *folder = saving->log_folder;
    folder->remove(folder->context, SAVING_RESERVE);
}

void saving_reserve_lend(struct saving *saving) {
    /* Even empty stores can take more memory than the reserve that a shutdown leaves. */
    const uint64_t little = larger(saving->disk.reserve_bytes, RESERVE_BYTES_LEAST);
    /* failed_bytes is also 0 if the stores had no memory at all, as after FLUSHALL. */
    const bool lacked_room =
        saving->step.failed_bytes != 0 || (saving->step.has_failed && saving->disk.is_full);
    if (saving->log_kind == SAVING_LOG_KEPT && lacked_room &&
        cold_status_data_bytes(&saving->server->node) < little) {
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
