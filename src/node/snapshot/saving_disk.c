/* What the log, and what is kept beside it, take on disk, and how that is kept below log-size-max.
 *
 *   counted     segments and room set aside for them, a log that a snapshot needs, the old log, the
 *               divergence files, the snapshots that the undo window keeps
 *   a half      the undo window gives way; then a snapshot is taken, if it lets an eighth go. No
 *               more log than this is retained for a slow receiver
 *   3 quarters  what is kept for others gives way: the log for replicas that are away, then the old
 *               log, then the oldest divergence files
 *   7 eighths   writes are refused, and a replica waits for a snapshot
 *
 * The last eighth is for the segment that is made ahead: none is larger. Commands that delete go on
 * for another eighth, and so does a replica whose snapshot has failed (following_step.h). Both
 * bounds are positions of the log, so a worker looks at no clock and no file; worker 0 sets them
 * again in each period. A full disk counts as the maximum (saving_reserve.c).
 */
#include "node/snapshot/saving_parts.h"

#include "base/io/clock.h"
#include "base/io/files.h"
#include "base/logger.h"
#include "core/oplog/divergence.h"
#include "node/snapshot/log_folder.h"
#include "node/worker/cold/cold_status.h"

#include <limits.h>
#include <stdio.h>
#include <sysexits.h>

/* How often what takes room is looked for, while there is too little. */
#define DISK_LOOK_MS 1000
/* And else: others may put files there, and take them away. */
#define DISK_LOOK_IDLE_MS 10000
/* A maximum below it counts as this one. */
#define DISK_MAX_LEAST ((uint64_t)1024 * 1024)
#define DISK_SEGMENT_LEAST ((uint64_t)4096)
#define DISK_PARTS 8 /* of the maximum: the bounds above */
#define PARTS_SITES 3
#define PARTS_SNAPSHOT 4
#define PARTS_SHORT 6
#define PARTS_REFUSED 7

static uint64_t part(uint64_t max, uint64_t parts) {
    return max / DISK_PARTS * parts;
}

uint64_t saving_disk_limit(const struct saving_disk *disk, int64_t size) {
    if (size == 0 || (size < 0 && disk->file_system_bytes == 0)) {
        return SAVING_DISK_NO_MAX;
    }
    return size > 0 ? (uint64_t)size : disk->file_system_bytes / 100 * (uint64_t)-size;
}

/* log-size-max in bytes. */
static uint64_t max_of(const struct server_options *options, uint64_t file_system_bytes) {
    const struct saving_disk disk = {.file_system_bytes = file_system_bytes};
    uint64_t max = saving_disk_limit(&disk, options->log_size_max);
    return max > DISK_MAX_LEAST ? max : DISK_MAX_LEAST;
}

static uint64_t segment_bytes_for(const struct server_options *options, uint64_t max) {
    uint64_t wanted = (uint64_t)options->log_segment_size;
    uint64_t most = part(max, 1) > DISK_SEGMENT_LEAST ? part(max, 1) : DISK_SEGMENT_LEAST;
    return max == SAVING_DISK_NO_MAX || wanted < most ? wanted : most;
}

uint64_t saving_segment_bytes(const struct server_options *options) {
    return segment_bytes_for(options, max_of(options, file_system_size(".")));
}

static bool is_on_disk(const struct saving *saving) {
    return saving->log != NULL && saving->log_kind != SAVING_LOG_MEMORY;
}

uint64_t saving_disk_beside_log(const struct saving_disk *disk) {
    return disk->old_bytes + disk->divergence_bytes + disk->kept_bytes;
}

uint64_t saving_disk_half(const struct saving_disk *disk) {
    return part(disk->max, PARTS_SNAPSHOT);
}

static uint64_t sum_of(const struct saving_disk *disk, uint64_t log_bytes) {
    return log_bytes + saving_disk_beside_log(disk);
}

/* With the mutex. The undo window gives way first, so it is no reason for any other measure. */
static uint64_t sum_without_window(const struct saving *saving, uint64_t log_bytes) {
    ASSERT_HELD(&saving->mutex);
    uint64_t sum = sum_of(&saving->disk, log_bytes);
    return sum > saving->undo.figures.bytes ? sum - saving->undo.figures.bytes : 0;
}

uint64_t saving_disk_unused(struct saving *saving) {
    if (saving == NULL) {
        return 0;
    }
    mutex_lock(&saving->mutex);
    const uint64_t max = saving->disk.max;
    const uint64_t used = sum_without_window(saving, saving->disk.log_bytes);
    mutex_unlock(&saving->mutex);
    return max > used ? max - used : 0;
}

/* ---- by worker 0 ---- */

/* Returns the size of the writes that the running snapshot spools, because the WAL is in memory. */
static uint64_t spooled_bytes(const struct saving *saving) {
    const struct node_state *state = node_state(&saving->server->node);
    const uint64_t spooled_to = atomic_load(&saving->spool.needed_from);
    if (state->log_memory == NULL || spooled_to >= SAVING_SPOOL_UNDECIDED) {
        return 0;
    }
    const uint64_t end = oplog_end_position(state->log);
    return end > saving->begin ? end - saving->begin : 0;
}

struct saving_usage saving_disk_usage(struct saving *saving) {
    const struct saving_disk *disk = &saving->disk;
    struct saving_usage usage = {.bytes = spooled_bytes(saving),
                                 .site_lag_bytes_max = saving_disk_site_bytes(saving, false)};
    mutex_lock(&saving->mutex);
    const uint64_t room = disk->file_system_bytes == 0 ? SAVING_DISK_NO_MAX : disk->room_bytes;
    usage.bytes += sum_without_window(saving, disk->log_bytes);
    usage.bytes_max = room / 2 < disk->max ? room / 2 : disk->max;
    usage.lag_bytes_max = part(room < disk->max ? room : disk->max, PARTS_SNAPSHOT);
    mutex_unlock(&saving->mutex);
    return usage;
}

/* The log position from which on writes are refused, or 0 for no limit. With the mutex. */
static uint64_t log_end_max(const struct saving *saving, const struct oplog_space *space) {
    ASSERT_HELD(&saving->mutex);
    const struct saving_disk *disk = &saving->disk;
    uint64_t most = part(disk->max, PARTS_REFUSED);
    /* Room that is set aside still takes frames, and the tail shrinks only with the next segment.
     * So neither is a reason to refuse writes. */
    uint64_t used = sum_without_window(saving, space->used_bytes);
    /* A replica must finish its full copy, since no snapshot can shorten its log before that. */
    if (node_has_flag(&saving->server->node, NODE_IS_INCOMPLETE)) {
        return 0;
    }
    if (disk->is_full) {
        return 1;
    }
    return disk->max == SAVING_DISK_NO_MAX ? 0 : space->end + (most > used ? most - used : 0);
}

bool saving_log_lacks_room(const struct node *node) {
    const struct node_state *state = node_state(node);
    return state->log != NULL && state->log_gates && file_lacks_room(oplog_error(state->log));
}

/* Measures the log, which may be NULL. Publishes the positions from which on the workers refuse
 * writes and deletions. With the mutex. */
static void bounds_set(struct saving *saving, struct oplog *log) {
    ASSERT_HELD(&saving->mutex);
    struct node *node = &saving->server->node;
    struct saving_disk *disk = &saving->disk;
    struct oplog_space space = log == NULL ? (struct oplog_space){0} : oplog_space_read(log);
    disk->log_bytes = space.total_bytes;
    uint64_t end_max = log == NULL ? 0 : log_end_max(saving, &space);
    atomic_store(&node->log_end_max, end_max);
    bool was_short = disk->is_short;
    disk->is_short = node_log_is_at_max(node);
    /* A replica may have spent its eighth on other writes, but must delete once it is promoted. */
    const bool is_replica = node_state(node)->is_replica;
    if (!was_short || disk->was_replica != is_replica) {
        disk->short_end = (end_max > space.end ? end_max : space.end) + part(disk->max, 1);
    }
    disk->was_replica = is_replica;
    node_set_flag(node, NODE_DISK_IS_FULL, disk->is_full);
    uint64_t full_end = disk->is_used_up || (is_replica && disk->is_half_used) ? 0 : UINT64_MAX;
    atomic_store(&node->deletions_end, disk->is_full ? full_end : disk->short_end);
    bool lacks_room = disk->is_short || disk->is_full || saving_log_lacks_room(node);
    if (disk->is_told != lacks_room) {
        disk->is_told = lacks_room;
        saving_shortage_tell(saving);
    }
}

/* Returns whether the WAL has run out of disk space. If so, cancels a running snapshot, whose space
 * is freed before the reserve. The caller holds the mutex. */
static bool is_stuck(struct saving *saving, const struct oplog *log) {
    ASSERT_HELD(&saving->mutex);
    bool is_stuck = log != NULL && file_lacks_room(oplog_error(log));
    if (is_stuck && saving->step.running != SAVING_JOBS) {
        saving_step_give_up_for_space(&saving->step);
    }
    return is_stuck;
}

/* The node's log, or NULL if the node has none or keeps the log in memory. */
static struct oplog *log_on_disk(const struct node *node) {
    return node_state(node)->log_memory == NULL ? node_state(node)->log : NULL;
}

uint64_t saving_disk_used(const struct saving *saving) {
    ASSERT_HELD(&saving->mutex);
    struct oplog *log = log_on_disk(&saving->server->node);
    return sum_of(&saving->disk, log == NULL ? 0 : oplog_space_read(log).total_bytes);
}

/* Whether the saving thread is to look for what takes room. */
static bool wants_look(struct saving *saving, int64_t now_ms) {
    struct saving_disk *disk = &saving->disk;
    bool is_new = disk->max != disk->fitted_max;
    bool is_short = disk->max != SAVING_DISK_NO_MAX &&
                    sum_of(disk, disk->log_bytes) >= part(disk->max, PARTS_SHORT);
    bool is_over = disk->divergence_max != 0 && disk->divergence_bytes > disk->divergence_max;
    bool has_reserve = disk->reserve_bytes != 0 || !node_state(&saving->server->node)->log_gates;
    bool is_soon = is_new || is_short || is_over || !has_reserve || disk->is_full;
    int64_t pause_ms = is_soon ? DISK_LOOK_MS : DISK_LOOK_IDLE_MS;
    if (now_ms - disk->looked_ms < pause_ms) {
        return false;
    }
    disk->looked_ms = now_ms;
    return true;
}

/* Returns how many replicas a primary needs to accept and acknowledge writes. */
static uint32_t min_replicas_of(const struct server *server) {
    const struct worker_options *options = &server->options->worker;
    const uint32_t members = atomic_load(&server->write_quorum);
    const uint32_t replicas =
        options->min_replicas_max_lag == 0 ? 0 : (uint32_t)options->min_replicas_to_write;
    return members > replicas ? members - 1 : replicas;
}

void saving_disk_cron(struct saving *saving, int64_t now_ms) {
    ASSERT_HELD(&saving->mutex);
    struct node *node = &saving->server->node;
    struct saving_disk *disk = &saving->disk;
    const struct server_options *options = saving_options(saving);
    struct oplog *log = log_on_disk(node);
    bool was_at_max = node_log_is_at_max(node);
    disk->max = max_of(options, disk->file_system_bytes);
    disk->divergence_max = (uint64_t)options->divergence_size_max;
    disk->is_compressed = options->rdbcompression;
    disk->min_replicas = min_replicas_of(saving->server);
    bounds_set(saving, log);
    saving_undo_cron(saving, log, now_ms);
    if (was_at_max && !node_log_is_at_max(node)) {
        saving->links.wake(saving->links.context);
    }
    if (is_stuck(saving, log) || wants_look(saving, now_ms) ||
        saving_reserve_is_outgrown(saving, log)) {
        saving->step.trim_is_due = true;
        pthread_cond_broadcast(&saving->changed);
    }
}

bool saving_disk_asks(const struct saving *saving, uint64_t grown, int64_t now_ms) {
    ASSERT_HELD(&saving->mutex);
    const struct saving_disk *disk = &saving->disk;
    uint64_t used = sum_without_window(saving, disk->log_bytes);
    /* However little it lets go, it is all that can be done. */
    bool is_last_resort = disk->is_full || used >= part(disk->max, PARTS_REFUSED);
    /* A snapshot keeps the keys that were deleted while it ran, so the next one is smaller. */
    const bool may_help =
        grown > 0 || saving_step_is_less(cold_status_data_bytes(&saving->server->node),
                                         saving->step.saved_bytes);
    if (is_last_resort && may_help && !saving_rests(saving, now_ms)) {
        return true;
    }
    return used >= part(disk->max, PARTS_SNAPSHOT) && grown >= part(disk->max, 1);
}

uint64_t saving_disk_spare(const struct saving *saving) {
    ASSERT_HELD(&saving->mutex);
    const struct saving_disk *disk = &saving->disk;
    uint64_t files = 2 * saving->step.raw_bytes;
    uint64_t room = disk->room_bytes > files ? disk->room_bytes - files : 0;
    uint64_t most = room < saving_disk_half(disk) ? room : saving_disk_half(disk);
    uint64_t used = sum_without_window(saving, disk->log_bytes);
    return most > used ? most - used : 0;
}

/* ---- by the saving thread ---- */

static uint64_t used_now(struct saving *saving) {
    uint64_t log_bytes = is_on_disk(saving) ? oplog_disk_bytes(saving->log) : 0;
    mutex_lock(&saving->mutex);
    uint64_t used = sum_without_window(saving, log_bytes);
    mutex_unlock(&saving->mutex);
    return used;
}

static uint64_t max_now(struct saving *saving) {
    mutex_lock(&saving->mutex);
    uint64_t max = saving->disk.max;
    mutex_unlock(&saving->mutex);
    return max;
}

uint64_t saving_disk_segment_bytes(struct saving *saving) {
    return segment_bytes_for(saving_options(saving), max_now(saving));
}

bool saving_disk_is_short(struct saving *saving) {
    return saving->disk.is_full || used_now(saving) >= part(max_now(saving), PARTS_SHORT);
}

uint64_t saving_disk_site_bytes(struct saving *saving, bool is_short) {
    const struct saving_disk *disk = &saving->disk;
    mutex_lock(&saving->mutex);
    const uint64_t files = 2 * saving->step.raw_bytes;
    const uint64_t left = disk->room_bytes > files ? disk->room_bytes - files : 0;
    /* Even a small disk retains enough for a head that is keeping up. */
    const uint64_t room = left > part(disk->room_bytes, 1) ? left : part(disk->room_bytes, 1);
    const uint64_t parts = disk->is_full ? 0 : is_short ? 1 : PARTS_SITES;
    const uint64_t bytes = part(room < disk->max ? room : disk->max, parts);
    mutex_unlock(&saving->mutex);
    return bytes;
}

uint64_t saving_disk_connected_min(struct saving *saving, uint64_t end) {
    const struct saving_disk *disk = &saving->disk;
    const struct quorum *quorum = &saving->server->node.quorum;
    /* Even a full disk retains a segment, for the replica that is to take over. */
    const uint64_t segment_bytes = saving_disk_segment_bytes(saving);
    mutex_lock(&saving->mutex);
    const bool is_disk_smaller = disk->file_system_bytes != 0 && disk->room_bytes < disk->max;
    const uint64_t half = part(is_disk_smaller ? disk->room_bytes : disk->max, PARTS_SNAPSHOT);
    const uint32_t replicas = quorum_is_primary(quorum) ? disk->min_replicas : 0;
    mutex_unlock(&saving->mutex);
    const uint64_t bytes = half > segment_bytes ? half : segment_bytes;
    const uint64_t limit = end > bytes ? end - bytes : 0;
    /* This is 0 without a quorum, so a full sync that would restore one keeps its WAL. */
    const uint64_t acknowledged = quorum_position(quorum, replicas, false);
    return acknowledged < limit ? acknowledged : limit;
}

/* Returns the size of a directory beside the WAL, given its usual name, or `before` if it cannot be
 * read. */
static uint64_t size_of(const struct saving *saving, const char *name, uint64_t before) {
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/%s", saving->start_dir, disk_name(&saving->home, name).text);
    folder_size(path, &before);
    return before;
}

/* Returns the size of the former WAL. A directory that may be another program's does not count, so
 * it is never removed. */
static uint64_t old_size(const struct saving *saving) {
    struct log_folder found;
    struct buffer report = BUFFER_EMPTY;
    int code = log_folder_check(&saving->home, disk_name(&saving->home, SAVING_LOG_OLD).text,
                                &found, &report);
    buffer_free(&report);
    return code == EX_CANTCREAT ? 0 : size_of(saving, SAVING_LOG_OLD, saving->disk.old_bytes);
}

/* Measures the file system, the old log and the divergence files. */
static void others_measure(struct saving *saving) {
    const struct saving_disk *disk = &saving->disk;
    uint64_t file_system_bytes = file_system_size(saving->start_dir);
    /* Files that do not count are never removed. */
    const bool is_own = directory_claim_may_clean(saving->claim, &saving->home);
    uint64_t old_bytes = is_own ? old_size(saving) : 0;
    uint64_t divergence_bytes =
        is_own ? size_of(saving, SAVING_DIVERGENCE, disk->divergence_bytes) : 0;
    uint64_t log_bytes = is_on_disk(saving) ? oplog_disk_bytes(saving->log) : 0;
    uint64_t free_bytes = file_system_free(saving->start_dir);
    mutex_lock(&saving->mutex);
    saving->disk.file_system_bytes = file_system_bytes;
    saving->disk.old_bytes = old_bytes;
    saving->disk.divergence_bytes = divergence_bytes;
    saving->disk.room_bytes = free_bytes + sum_of(disk, log_bytes);
    saving->disk.fitted_max = saving->disk.max;
    mutex_unlock(&saving->mutex);
}

/* Frees the space of the former WAL. */
static void old_log_remove(struct saving *saving) {
    if (saving->disk.old_bytes == 0) {
        return;
    }
    struct buffer report = BUFFER_EMPTY;
    if (log_folder_remove(&saving->home, disk_name(&saving->home, SAVING_LOG_OLD).text, &report)) {
        log_warning("Removed the directory %s (%llu bytes) because the append-only log and related "
                    "files are near log-size-max.",
                    disk_name(&saving->home, SAVING_LOG_OLD).text,
                    (unsigned long long)saving->disk.old_bytes);
    } else {
        log_warning(
            "The append-only log and related files are near log-size-max, and cleanup failed: %.*s",
            (int)report.length, report.bytes);
    }
    buffer_free(&report);
    others_measure(saving);
}

/* The oldest go until the files take no more than so much. */
static void divergence_fit(struct saving *saving, uint64_t bytes_max) {
    struct disk kept;
    if (saving->disk.divergence_bytes <= bytes_max ||
        disk_open_inside(&kept, &saving->home, disk_name(&saving->home, SAVING_DIVERGENCE).text) !=
            0) {
        return;
    }
    struct divergence_trimmed trimmed = {.report = BUFFER_EMPTY};
    int error = divergence_trim(&kept, bytes_max, &trimmed);
    if (error != 0) {
        log_warning("Divergence files cannot be removed: %s", strerror(-error));
    }
    if (trimmed.files_removed > 0) {
        log_warning("Divergence: %.*s", (int)trimmed.report.length, trimmed.report.bytes);
    }
    buffer_free(&trimmed.report);
    disk_close(&kept);
    others_measure(saving);
}

void saving_disk_fit(struct saving *saving) {
    saving_reserve_fit(saving);
    others_measure(saving);
    uint64_t max = max_now(saving);
    bool is_fitting = is_on_disk(saving) &&
                      oplog_set_segment_bytes(saving->log, saving_disk_segment_bytes(saving));
    mutex_lock(&saving->mutex);
    uint64_t divergence_max = saving->disk.divergence_max;
    mutex_unlock(&saving->mutex);
    if (divergence_max != 0) {
        divergence_fit(saving, divergence_max);
    }
    if (is_fitting) {
        return; /* That alone may be enough. */
    }
    uint64_t most = part(max, PARTS_SHORT);
    if (saving_disk_is_short(saving)) {
        old_log_remove(saving);
    }
    uint64_t used = used_now(saving);
    if (used >= most) {
        uint64_t kept = saving->disk.divergence_bytes;
        uint64_t excess = used - most + 1;
        divergence_fit(saving, kept > excess ? kept - excess : 0);
    }
}

void saving_disk_begin(struct saving *saving) {
    others_measure(saving);
    mutex_lock(&saving->mutex);
    saving_disk_cron(saving, clock_boot_ms());
    mutex_unlock(&saving->mutex);
}
