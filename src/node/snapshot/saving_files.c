#include "node/snapshot/saving_files.h"

#include "base/io/clock.h"
#include "base/io/disk_guard.h"
#include "base/io/disk_watch.h"
#include "base/io/own_file.h"
#include "base/logger.h"
#include "base/units.h"
#include "core/oplog/tail.h"
#include "node/snapshot/absent_file.h"
#include "node/snapshot/saving_parts.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define CHECK_PERIOD_MS 1000

/* Creates the data and WAL directories again if they were deleted. Returns 0 or a negative errno,
 * and sets PATH to the directory concerned. */
static int restore_directories(struct saving *saving, char path[PATH_MAX]) {
    snprintf(path, PATH_MAX, "%s", saving->start_dir);
    if (disk_has_left(&saving->home, path)) {
        const bool is_current = disk_is_at(&saving->home, ".");
        const int error = disk_restore(&saving->home, path, false);
        if (error != 0 || (is_current && chdir(path) != 0)) {
            return error != 0 ? error : -errno;
        }
    }
    snprintf(path, PATH_MAX, "%s/%s", saving->start_dir, disk_name(&saving->home, SAVING_LOG).text);
    return saving_has_wal(saving) ? disk_restore(saving->log_folder, path, true) : 0;
}

/* Whether startup would reject the file's content: see own_file.h. A lock file must be empty. */
static bool is_foreign(const struct disk *disk, const char *name) {
    char bytes[sizeof(OWN_FILE_MAGIC) - 1];
    const size_t count = disk_peek(disk, name, bytes, sizeof(bytes), 0);
    for (size_t i = 0; i < count; i++) {
        if (bytes[i] != OWN_FILE_MAGIC[i] && bytes[i] != 0) {
            return true;
        }
    }
    return count > 0 && strcmp(name, DISK_LOCK_NAME) == 0;
}

/* Moves a file with foreign content to the data directory, under a name that startup ignores. On a
 * separate file system, only renames it. Returns whether the file was moved. */
static bool move_if_foreign(const struct saving *saving, const struct disk *disk,
                            const char *name) {
    if (!is_foreign(disk, name)) {
        return false;
    }
    char target[DISK_NAME_BYTES_MAX];
    snprintf(target, sizeof(target), "lost+found.%.100s.%lld", name, (long long)clock_wall_ms());
    disk_watch_begin(0);
    const int result =
        renameat(disk_directory_fd(disk), name, disk_directory_fd(&saving->home), target);
    disk_watch_end();
    if (result != 0 && disk->rename(disk->context, name, target) != 0) {
        return false;
    }
    (void)disk->sync_names(disk->context);
    log_warning("The data file \"%s\" was overwritten with unrelated content, and has been renamed "
                "to %s. Delete it if you do not need that content.",
                name, target);
    return true;
}

/* Moves overwritten auxiliary WAL files aside. They are then replaced like deleted ones. */
static void check_auxiliary_files(struct saving *saving) {
    static const char *const names[] = {NEXT_SEGMENT_NAME, ABSENT_FILE_NAME, SAVING_RESERVE,
                                        TAIL_NAME, DISK_LOCK_NAME};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (move_if_foreign(saving, saving->log_folder, names[i])) {
            saving->absent_is_recorded = false;
        }
    }
}

static bool is_missing(const struct saving_files *files) {
    return files->needs_snapshot || files->error != 0;
}

/* Publishes a new state, and logs the beginning and the end of a loss. */
static void publish(struct saving *saving, bool needs_snapshot, int error) {
    struct saving_files *files = &saving->files;
    const bool was_missing = is_missing(files);
    mutex_lock(&saving->mutex);
    files->needs_snapshot = needs_snapshot;
    files->error = error;
    files->losses += is_missing(files) && !was_missing;
    mutex_unlock(&saving->mutex);
    if (is_missing(files) && !was_missing) {
        log_warning(
            "The snapshot or WAL files in %s were deleted, altered or moved. Do not kill this node "
            "until it has saved its data again.",
            saving->start_dir);
    } else if (was_missing && !is_missing(files)) {
        log_warning("The snapshot and WAL files are complete again.");
    }
}

/* Looks for a gap that needs a snapshot. If the last snapshot covers the gap, trims the WAL
 * instead: old segments are typically deleted when the disk has no space for another snapshot. */
static struct oplog_gap check_wal(struct saving *saving) {
    const struct oplog_gap gap = oplog_gap_find(saving->log);
    if (!gap.has_segments || gap.end > saving->step.kept_from ||
        oplog_trim(saving->log, gap.end) == 0) {
        return gap;
    }
    log_warning("Old WAL segments in %s were deleted or overwritten. Point-in-time recovery no "
                "longer covers them.",
                saving->start_dir);
    mutex_lock(&saving->mutex);
    saving->files.losses++;
    mutex_unlock(&saving->mutex);
    return oplog_gap_find(saving->log);
}

void saving_files_accept_new(struct saving *saving) {
    const struct file_stamp stamp = file_stamp_finished(&saving->home, saving->start_name);
    if (stamp.inode != saving->files.stamp.inode) {
        saving->files.stamp = stamp;
    }
}

/* Whether the snapshot is deleted or altered. Standalone servers without a WAL may share a
 * directory, and must not answer each other's snapshots with new ones. */
static bool check_snapshot(struct saving *saving) {
    struct file_stamp *stamp = &saving->files.stamp;
    if (saving->files.is_saving ||
        !file_stamp_detect_change(stamp, &saving->home, saving->start_name)) {
        return disk_lacks(&saving->home, saving->start_name);
    }
    const uint64_t inode = stamp->inode;
    if (!saving_has_wal(saving) && !saving->server->options->cluster.enabled) {
        saving_files_accept_new(saving);
    }
    return stamp->inode == inode;
}

void saving_files_check(struct saving *saving) {
    struct saving_files *files = &saving->files;
    mutex_lock(&saving->mutex);
    const bool is_persistent =
        saving_has_wal(saving) || (atomic_load(&files->has_save_rules) && !files->saves_elsewhere);
    mutex_unlock(&saving->mutex);
    if (saving_has_wal(saving)) {
        check_auxiliary_files(saving);
    }
    char path[PATH_MAX] = "";
    const bool uses_directory = is_persistent || saving->server->options->cluster.enabled;
    const int error = uses_directory ? restore_directories(saving, path) : 0;
    if (error != 0 && error != files->error) {
        log_warning("Cannot restore %s: %s.", path, disk_restore_error(error));
    }
    directory_claim_renew(saving->claim, &saving->home);
    files->gap = saving_has_wal(saving) ? check_wal(saving) : (struct oplog_gap){0};
    const bool is_lost = files->needs_snapshot || files->gap.has_segments ||
                         files->gap.is_growing || (files->has_snapshot && check_snapshot(saving));
    publish(saving, is_persistent && is_lost, error);
    if (files->needs_snapshot && files->has_snapshot && !files->is_saving) {
        move_if_foreign(saving, &saving->home, saving->start_name);
    }
    if (error == 0 && files->gap.is_growing) {
        oplog_gap_bypass(saving->log);
        files->gap = oplog_gap_find(saving->log);
        saving->absent_is_recorded = false;
    }
}

bool saving_files_step(struct saving *saving) {
    ASSERT_HELD(&saving->mutex);
    const uint64_t requested = saving->files.requested;
    if (saving->files.completed == requested) {
        return false;
    }
    mutex_unlock(&saving->mutex);
    saving_files_check(saving);
    mutex_lock(&saving->mutex);
    saving->files.completed = requested;
    pthread_cond_broadcast(&saving->changed);
    return true;
}

void saving_files_follow(struct saving *saving) {
    saving->files.has_snapshot = !disk_lacks(&saving->home, saving->start_name);
    saving->files.stamp = file_stamp_finished(&saving->home, saving->start_name);
}

void saving_files_saved(struct saving *saving, const struct oplog_gap *covered) {
    if (saving->job != SAVING_COPY && saving->job != SAVING_RESCUE) {
        saving->files.saves_elsewhere = !saving->new_is_for_start;
    }
    if (!saving->new_is_for_start || saving->files.error != 0) {
        if (strcmp(saving->name, saving->start_name) == 0) {
            saving_files_accept_new(saving); /* Another path may lead to the same directory. */
        }
        return;
    }
    saving->files.has_snapshot = true;
    saving->files.stamp = file_stamp_finished(&saving->home, saving->start_name);
    if (saving->files.needs_snapshot && saving_has_wal(saving)) {
        oplog_gap_trim(saving->log, covered);
        if (oplog_gap_find(saving->log).has_segments) {
            return; /* More was deleted during the snapshot. */
        }
    }
    publish(saving, false, 0);
}

bool saving_files_cron(struct saving *saving, int64_t now_ms) {
    ASSERT_HELD(&saving->mutex);
    struct saving_files *files = &saving->files;
    atomic_store(&files->has_save_rules, options_have_save_rules(saving_options(saving)));
    if (now_ms - files->requested_ms >= CHECK_PERIOD_MS) {
        files->requested_ms = now_ms;
        files->requested++;
        pthread_cond_broadcast(&saving->changed);
    }
    return files->needs_snapshot && files->error == 0;
}

struct saving_losses saving_files_losses(struct saving *saving) {
    struct saving_losses losses = {.is_missing = false};
    if (saving != NULL) {
        mutex_lock(&saving->mutex);
        losses.is_missing = is_missing(&saving->files);
        losses.is_unsavable = saving->files.needs_snapshot && saving->files.error != 0;
        losses.count = saving->files.losses;
        mutex_unlock(&saving->mutex);
    }
    return losses;
}

bool saving_files_are_expected(struct saving *saving) {
    return atomic_load(&node_state(&saving->server->node)->log_gates) ||
           atomic_load(&saving->files.has_save_rules);
}

bool saving_files_rely_on_snapshots(struct saving *saving) {
    if (saving == NULL || atomic_load(&node_state(&saving->server->node)->log_gates)) {
        return false;
    }
    return atomic_load(&saving->files.has_save_rules);
}

bool saving_files_need_snapshot(struct saving *saving) {
    if (saving == NULL) {
        return false;
    }
    const int64_t until_us = clock_monotonic_us() + US_PER_SECOND;
    mutex_lock(&saving->mutex);
    const uint64_t requested = ++saving->files.requested;
    pthread_cond_broadcast(&saving->changed);
    while (saving->files.completed < requested &&
           clock_condition_wait(&saving->changed, &saving->mutex, until_us)) {
    }
    const bool is_needed = saving->files.needs_snapshot && saving->files.error == 0;
    mutex_unlock(&saving->mutex);
    return is_needed;
}
