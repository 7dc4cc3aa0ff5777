/* The RDB file that stands beside a snapshot that was asked for as such: made of it on a thread of
 * its own, so that the log is looked after meanwhile.
 *
 *   the snapshot is in place -> its job waits -> the RDB file is -> the job has ended
 *
 * One is made at a time. A newer snapshot takes the place of the one that it is made of: then all
 * jobs that wait have the outcome of the newer one's file.
 */
#include "node/snapshot/saving_parts.h"

#include "base/io/clock.h"
#include "base/io/disk_guard.h"
#include "base/io/files.h"
#include "base/io/thread.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/commands/redis_version.h"
#include "core/execute/conversion.h"
#include "node/snapshot/rdb_known.h"

#include <errno.h>
#include <stdio.h>
#include <time.h>

void saving_rdb_terms_read(const struct server *server, struct saving_rdb_terms *terms) {
    ASSERT(node_is_stopped(&server->node));
    terms->options = server->options->store; /* Plain numbers. */
    terms->compresses = server->options->server.rdbcompression;
    terms->has_checksum = server->options->server.rdbchecksum;
    terms->key_delay_us = server->options->server.rdb_key_save_delay;
}

/* The log goes before: for want of room it would refuse writes. */
static bool has_room(void *context) {
    const struct saving_rdb *rdb = context;
    return file_system_free(rdb->dir) >= rdb->free_bytes_min;
}

/* Makes the file, and gives it its name. *error: a negative errno if a write has failed. */
static bool convert(struct saving *saving, int *error, struct buffer *report) {
    const struct saving_rdb *rdb = &saving->rdb;
    char temporary[DISK_NAME_BYTES_MAX];
    saving_temporary_name(saving->server, SAVING_TEMPORARY_RDB, temporary);
    struct disk target;
    *error = disk_reopen(&target, &rdb->folder);
    if (*error != 0) {
        buffer_format(report, "cannot open the directory: %s", strerror(-*error));
        return false;
    }
    disk_follow_umask(&target); /* Backup scripts of other users read this file, as with Redis. */
    struct pacer_account account = {.pacer = saving->server->node.pacer};
    const struct conversion_plan plan = {
        .source = &rdb->folder,
        .source_name = rdb->snapshot,
        .target = &target,
        .target_name = temporary,
        .temporary_name = temporary,
        .paging_directory = rdb->dir,
        .paging_spare_bytes = rdb->free_bytes_min,
        .options = &rdb->terms.options,
        .now_ms = clock_wall_ms(),
        .compresses = rdb->terms.compresses,
        .without_checksum = !rdb->terms.has_checksum,
        .drops_cache = true,
        .key_delay_us = rdb->terms.key_delay_us,
        .redis_version = REDIS_VERSION,
        .gives_up = &rdb->gives_up,
        .has_room = has_room,
        .context = &saving->rdb,
        .pause = pacer_pause,
        .pause_context = &account,
        .write_error = error,
    };
    uint64_t position;
    uint64_t keys;
    const enum import_status status = conversion_to_rdb(&plan, &position, &keys, report);
    disk_close(&target);
    if (status != IMPORT_DONE) {
        return false;
    }
    *error = rdb_known_replace(&rdb->folder, temporary, rdb->name);
    if (*error != 0) {
        buffer_format(report, "cannot rename the temporary file: %s",
                      *error == -EEXIST ? "the existing file is not an RDB file"
                                        : strerror(-*error));
        rdb->folder.remove(rdb->folder.context, temporary);
    }
    return *error == 0;
}

/* A file that lacks room is made once more when the undo window has given way. */
static bool convert_with_room(struct saving *saving, struct buffer *report) {
    const struct timespec pause = {.tv_nsec = 1000000};
    bool may_get_room = saving_undo_takes_room(saving, saving->rdb.dir);
    int error = 0;
    bool is_done = convert(saving, &error, report);
    if (is_done || !may_get_room || !file_lacks_room(-error)) {
        return is_done;
    }
    saving_undo_give_way(saving);
    while (saving_undo_is_giving_way(saving) && !atomic_load(&saving->rdb.gives_up)) {
        nanosleep(&pause, NULL);
    }
    buffer_clear(report);
    return convert(saving, &error, report);
}

static void thread_main(void *context) {
    struct saving *saving = context;
    struct buffer report = BUFFER_EMPTY;
    bool is_done = convert_with_room(saving, &report);
    /* Whoever gave it up knows, and has another one made or ends. */
    if (!atomic_load(&saving->rdb.gives_up)) {
        if (!is_done) {
            log_warning(
                "Background saving error: the snapshot was saved, but writing %s failed: %.*s",
                saving->rdb.name, (int)report.length, report.bytes);
        }
        saving_rdb_done(saving, is_done);
    }
    buffer_free(&report);
}

void saving_rdb_prepare(struct saving *saving) {
    struct saving_rdb *rdb = &saving->rdb;
    ASSERT(!rdb->has_thread && !rdb->has_folder);
    snprintf(rdb->name, sizeof(rdb->name), "%s", saving_options(saving)->dbfilename);
    saving_rdb_terms_read(saving->server, &rdb->terms);
    rdb->has_folder = disk_open(&rdb->folder, ".") == 0;
    memory_free(rdb->dir);
    rdb->dir = memory_copy_string(saving_options(saving)->dir);
    uint64_t free_bytes = file_system_free(".");
    uint64_t segment_bytes = saving_disk_segment_bytes(saving);
    rdb->free_bytes_min = segment_bytes < free_bytes / 2 ? segment_bytes : free_bytes / 2;
}

void saving_rdb_begin(struct saving *saving) {
    struct saving_rdb *rdb = &saving->rdb;
    atomic_store(&rdb->gives_up, false);
    rdb->changes_at_begin = saving->changes_at_begin;
    memcpy(rdb->snapshot, saving->name, sizeof(rdb->snapshot));
    rdb->has_thread =
        rdb->has_folder && thread_start(&rdb->thread, THREAD_RDB_FILE, thread_main, saving) == 0;
    if (!rdb->has_thread) {
        log_warning(
            "Background saving error: the snapshot was saved, but writing %s could not be started",
            rdb->name);
        saving_rdb_done(saving, false);
    }
}

void saving_rdb_give_up(struct saving *saving) {
    struct saving_rdb *rdb = &saving->rdb;
    if (rdb->has_thread) {
        atomic_store(&rdb->gives_up, true);
        thread_join(&rdb->thread);
        rdb->has_thread = false;
    }
    if (rdb->has_folder) {
        disk_close(&rdb->folder);
        rdb->has_folder = false;
    }
}
