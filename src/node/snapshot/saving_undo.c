/* The undo window of a running node: carries out what undo_window.h decides, and lends the files to
 * readers of the past.
 *
 * The window may take the least of:
 *
 *   undo-window-size     not while a reader has the files
 *   log-size-max         its half, less what else counts for it
 *   the disk's free room less the next two segments, the reserve twice, a snapshot and an RDB file
 *
 * Former logs (former_logs.h) count for these limits, and are the first to go.
 *
 * Files that only the window needs leave the system's cache. Otherwise new log would always be
 * written to memory that was not in use before, which costs more.
 *
 * Others can fill the disk at any moment. If the log, a snapshot or an RDB file then lacks room,
 * all of the window goes and the write is tried again. The log reports no error meanwhile.
 */
#include "node/snapshot/saving_parts.h"

#include "base/io/clock.h"
#include "base/io/files.h"
#include "base/logger.h"
#include "base/memory.h"
#include "node/snapshot/undo_folder.h"
#include "node/snapshot/undo_window.h"
#include "node/snapshot/window_status.h"

#include <errno.h>

/* How often the window is fitted while it takes room. */
#define UNDO_FIT_MS 1000
/* How often the bases are read anyway: somebody may remove files. */
#define UNDO_READ_MS 10000
/* The least time between two log lines about a window that is cut short. */
#define UNDO_TELL_MS (INT64_C(3600) * 1000)
/* A crash prolongs the life of the files by at most one of these parts of the window. */
constexpr int64_t RECORDS_PER_WINDOW = 16;

/* ---- the bases ---- */

/* Warns of the first error in a row. The name of the undo directory follows `what`. */
static void tell_error(const struct saving *saving, bool *is_told, const char *what, int error) {
    if (error != 0 && !*is_told) {
        log_warning("%s %s/: %s", what, disk_name(&saving->home, BASES_FOLDER).text,
                    strerror(-error));
    }
    *is_told = error != 0;
}

/* Removes the earlier snapshots that are not listed. */
static void clean(struct saving *saving, const struct bases *staying) {
    tell_error(saving, &saving->undo.has_told_clean, "Cannot remove old snapshots from",
               undo_folder_clean(&saving->home, staying));
}

/* Sets listed_ms in a new list. Bases that the previous list had keep their value. */
static void date_bases(struct bases *bases, const struct bases *previous) {
    for (size_t i = 0; i < bases->count; i++) {
        struct base *base = &bases->list[i];
        base->listed_ms = clock_boot_ms();
        for (size_t j = 0; j < previous->count; j++) {
            if (previous->list[j].end == base->end &&
                previous->list[j].saved_ms == base->saved_ms) {
                base->listed_ms = previous->list[j].listed_ms;
            }
        }
    }
}

/* Counts the newest bases with which the server has run for less than the window. */
static size_t count_young(const struct bases *bases, int64_t window_ms) {
    const int64_t now_ms = clock_boot_ms();
    size_t count = 0;
    while (count < bases->count &&
           now_ms - bases->list[bases->count - 1 - count].listed_ms < window_ms) {
        count++;
    }
    return count;
}

/* False: the files cannot be read now, and the list is as it was. */
static bool list_bases(struct saving *saving) {
    struct saving_undo *undo = &saving->undo;
    struct bases bases = {.list = NULL};
    struct buffer report = BUFFER_EMPTY;
    bool is_read =
        !saving_has_wal(saving) || bases_list(&(struct past_files){.home = &saving->home,
                                                                   .snapshot = saving->start_name,
                                                                   .log = saving->log_folder,
                                                                   .log_end = OPLOG_READ_ALL,
                                                                   .started_ms = undo->began_ms},
                                              &bases, &report);
    if (is_read) {
        date_bases(&bases, &undo->bases);
        bases_free(&undo->bases);
        undo->bases = bases;
    } else if (!undo->has_told_read) {
        log_warning("The undo window (point-in-time recovery retention) could not be updated: %.*s",
                    (int)report.length, report.bytes);
    }
    undo->has_told_read = !is_read;
    undo->read_ms = clock_boot_ms();
    buffer_free(&report);
    return is_read;
}

static uint64_t count_kept(const struct bases *bases) {
    uint64_t count = 0;
    for (size_t i = 0; i < bases->count; i++) {
        count += bases->list[i].place == BASE_KEPT;
    }
    return count;
}

/* Sets the figures of INFO and of log-size-max. */
static void publish(struct saving *saving, uint64_t log_bytes) {
    const struct bases *bases = &saving->undo.bases;
    struct saving_undo_figures *figures = &saving->undo.figures;
    mutex_lock(&saving->mutex);
    figures->earliest_ms = -1;
    figures->snapshots = count_kept(bases);
    figures->former = saving->undo.former;
    saving->disk.kept_bytes = former_logs_bytes(&figures->former);
    for (size_t i = 0; i < bases->count; i++) {
        const struct base *base = &bases->list[i];
        if (i == 0 || base->end_ms < figures->earliest_ms) {
            figures->earliest_ms = base->end_ms;
        }
        saving->disk.kept_bytes += base->place == BASE_KEPT ? base->size_bytes : 0;
    }
    figures->bytes = saving->disk.kept_bytes + log_bytes;
    mutex_unlock(&saving->mutex);
}

/* With the mutex. */
static void want_fit(struct saving *saving) {
    ASSERT_HELD(&saving->mutex);
    saving->undo.is_due = true;
    saving->step.trim_is_due = true;
    pthread_cond_broadcast(&saving->changed);
}

void saving_undo_pause(struct saving *saving) {
    mutex_lock(&saving->mutex);
    saving->undo.has_log = false;
    mutex_unlock(&saving->mutex);
}

void saving_undo_follow(struct saving *saving) {
    struct saving_undo *undo = &saving->undo;
    /* A replica's log that could not be changed is still on disk, and so its bases stay. */
    bool is_between = saving->log == NULL && saving->log_kind == SAVING_LOG_KEPT;
    if (list_bases(saving) && !is_between) {
        clean(saving, &undo->bases);
    }
    former_logs_load(&undo->former, &saving->home);
    undo->former_ms = undo->former_ms != 0 ? undo->former_ms : clock_boot_ms();
    while (undo->former.count > 0 && !saving_has_wal(saving) &&
           !saving_options(saving)->appendonly) {
        former_logs_remove_oldest(&undo->former, &saving->home);
    }
    /* The next trim counts the log's part anew. */
    publish(saving, saving_has_wal(saving) ? undo->figures.bytes - saving->disk.kept_bytes : 0);
    mutex_lock(&saving->mutex);
    undo->has_log = saving_has_wal(saving);
    want_fit(saving);
    mutex_unlock(&saving->mutex);
}

void saving_undo_keep(struct saving *saving) {
    mutex_lock(&saving->mutex);
    bool is_wanted = saving->undo.figures.window_s > 0 || saving->undo.readers > 0;
    mutex_unlock(&saving->mutex);
    is_wanted |= quorum_standby(&saving->server->node.quorum).retained_from != RETENTION_NOBODY;
    if (is_wanted && saving_has_wal(saving)) {
        /* A start removes a log that ends before the snapshot, and the whole window with it. So a
         * loss of power must not leave such a log. */
        oplog_sync_wait(saving->log);
        tell_error(saving, &saving->undo.has_told_keep,
                   "The undo window may only cover the time since the last snapshot. Cannot create "
                   "a hard link to the previous snapshot in",
                   undo_folder_keep(&saving->home, saving->start_name));
    }
}

void saving_undo_keep_former(struct saving *saving) {
    ASSERT(saving->log == NULL);
    mutex_lock(&saving->mutex);
    const bool has_window = saving->undo.figures.window_s > 0;
    mutex_unlock(&saving->mutex);
    if (!has_window || saving->server->node.cluster == NULL || saving->end == 0 ||
        saving->undo.bases.count == 0) {
        return;
    }
    const struct past_files files = {
        .home = &saving->home, .snapshot = saving->start_name, .log = saving->log_folder};
    saving->undo.former_ms = clock_boot_ms();
    const int error = former_log_keep(&files, clock_wall_ms());
    if (error != 0) {
        log_warning("This node cannot retain point-in-time recovery data for the shard it is "
                    "leaving. Cannot create hard links in %s/: %s",
                    disk_name(&saving->home, BASES_FOLDER).text, strerror(-error));
    }
}

/* ---- fitting ---- */

struct limit {
    uint64_t bytes;
    const char *cause;
};

static void limit_lower(struct limit *limit, uint64_t bytes, const char *cause) {
    if (bytes < limit->bytes) {
        *limit = (struct limit){.bytes = bytes, .cause = cause};
    }
}

static uint64_t less(uint64_t bytes, uint64_t taken) {
    return bytes > taken ? bytes - taken : 0;
}

/* The room that the window leaves free on the disk. */
static uint64_t headroom(struct saving *saving) {
    const struct bases *bases = &saving->undo.bases;
    uint64_t snapshot_bytes = bases->count == 0 ? 0 : bases->list[bases->count - 1].size_bytes;
    return 2 * (saving_disk_segment_bytes(saving) + saving_reserve_whole(saving) + snapshot_bytes);
}

/* How much the window may take. */
static struct limit limit_of(struct saving *saving, const struct undo_window *window) {
    struct limit limit = {.bytes = UINT64_MAX};
    uint64_t held =
        undo_window_held(window, &saving->undo.bases) + former_logs_bytes(&saving->undo.former);
    mutex_lock(&saving->mutex);
    uint64_t own_max = saving->undo.figures.bytes_max;
    uint64_t others = oplog_disk_bytes(saving->log) + saving_disk_beside_log(&saving->disk);
    uint64_t half = saving_disk_half(&saving->disk);
    mutex_unlock(&saving->mutex);
    if (!window->keeps_all) {
        limit_lower(&limit, own_max, "undo-window-size has been reached");
    }
    limit_lower(&limit, less(half, less(others, held)), "half of log-size-max is in use");
    limit_lower(&limit, less(file_system_free(saving->start_dir) + held, headroom(saving)),
                "free disk space is low");
    return limit;
}

static void tell_cut_short(struct saving *saving, const char *cause) {
    struct saving_undo *undo = &saving->undo;
    int64_t now_ms = clock_boot_ms();
    if (undo->has_told_short && now_ms - undo->told_short_ms < UNDO_TELL_MS) {
        return;
    }
    undo->has_told_short = true;
    undo->told_short_ms = now_ms;
    log_warning("The undo window was shortened: %s. tarn_undo_reach_seconds in INFO shows the "
                "current point-in-time recovery retention.",
                cause);
}

/* Takes the options, and makes new readers wait. True: all of the window has to go. */
static bool fit_begin(struct saving *saving, struct undo_window *window) {
    struct saving_undo *undo = &saving->undo;
    mutex_lock(&saving->mutex);
    undo->is_due = false;
    undo->is_fitting = true;
    window->window_ms = undo->figures.window_s * 1000;
    window->keeps_all = undo->readers > 0;
    bool must_go = undo->must_go || saving->disk.is_full;
    mutex_unlock(&saving->mutex);
    return must_go || oplog_lacks_room(saving->log);
}

static void fit_end(struct saving *saving, bool has_gone) {
    oplog_expect_room(saving->log, saving->undo.figures.bytes > 0 && !has_gone);
    mutex_lock(&saving->mutex);
    saving->undo.is_fitting = false;
    saving->undo.must_go = saving->undo.must_go && !has_gone;
    pthread_cond_broadcast(&saving->changed);
    mutex_unlock(&saving->mutex);
}

/* Removes the snapshots that the rules give up. *has_removed: there was one. */
static struct undo_kept fit_snapshots(struct saving *saving, const struct undo_window *window,
                                      bool *has_removed) {
    const struct bases *all = &saving->undo.bases;
    struct bases staying = {.count = all->count};
    if (all->count > 0) {
        staying.list = memory_copy(all->list, all->count * sizeof(all->list[0]));
    }
    struct undo_kept kept = undo_window_fit(window, &staying);
    *has_removed = count_kept(&staying) < count_kept(all);
    if (*has_removed) {
        clean(saving, &staying);
    }
    bases_free(&staying);
    return kept;
}

/* Removes the former logs that the window has passed on both clocks, or for which the limit has no
 * room. Returns the bytes of those that stay. */
static uint64_t fit_former(struct saving *saving, const struct undo_window *window,
                           const struct limit *limit) {
    struct former_logs *former = &saving->undo.former;
    const uint64_t room = less(limit->bytes, undo_window_held(window, &saving->undo.bases));
    while (former->count > 0) {
        const bool is_wanted = window->keeps_all ||
                               window->now_ms - former->list[0].id < window->window_ms ||
                               clock_boot_ms() - saving->undo.former_ms < window->window_ms;
        if (is_wanted && former_logs_bytes(former) <= room) {
            break;
        }
        if (is_wanted) {
            tell_cut_short(saving, limit->cause);
        }
        former_logs_remove_oldest(former, &saving->home);
    }
    return former_logs_bytes(former);
}

uint64_t saving_undo_passed(struct saving *saving) {
    const struct bases *bases = &saving->undo.bases;
    mutex_lock(&saving->mutex);
    const int64_t lifetime_ms = erasure_lifetime_ms(saving->undo.figures.window_s * 1000);
    mutex_unlock(&saving->mutex);
    const size_t old_count = bases->count - count_young(bases, lifetime_ms);
    return old_count == 0 ? 0 : bases->list[old_count - 1].end;
}

/* ---- across restarts ---- */

void saving_undo_recall(struct saving *saving) {
    struct saving_undo *undo = &saving->undo;
    const struct window_status status = window_status_read(&saving->home);
    undo->recorded_window_s = status.window_s;
    undo->recorded_ms = clock_boot_ms();
    if (undo->figures.window_s < status.window_s) {
        return; /* The operator gets the length of the shorter window to correct a mistake. */
    }
    for (size_t i = 0; i < undo->bases.count; i++) {
        struct base *base = &undo->bases.list[i];
        base->listed_ms -= window_status_age_ms(&status, base->saved_ms);
    }
    if (undo->former.count > 0) {
        undo->former_ms -=
            window_status_age_ms(&status, undo->former.list[undo->former.count - 1].id);
    }
}

/* Writes undo-status. If there are too many bases, it has the oldest ones, which go next. */
static void write_status(struct saving *saving) {
    struct saving_undo *undo = &saving->undo;
    const int64_t now_ms = clock_boot_ms();
    struct window_status status = {.window_s = undo->recorded_window_s};
    if (undo->former.count > 0) {
        window_status_add(&status,
                          (struct window_age){.id_ms = undo->former.list[undo->former.count - 1].id,
                                              .age_ms = now_ms - undo->former_ms});
    }
    for (size_t i = 0; i < undo->bases.count; i++) {
        const struct base *base = &undo->bases.list[i];
        window_status_add(&status, (struct window_age){.id_ms = base->saved_ms,
                                                       .age_ms = now_ms - base->listed_ms});
    }
    undo->recorded_ms = now_ms;
    const int error = window_status_write(&saving->home, &status);
    if (error != 0) {
        log_verbose("Cannot record the undo window in the data directory: %s", strerror(-error));
    }
}

/* Records a new window, and the ages while the window has yet to pass a file. Announces that a
 * shorter window deletes history. */
static void record_window(struct saving *saving, int64_t window_s) {
    struct saving_undo *undo = &saving->undo;
    const int64_t previous_s = undo->recorded_window_s;
    if (window_s < previous_s) {
        log_warning("undo-window was lowered from %lld to %lld seconds. Older point-in-time "
                    "recovery history will be deleted.",
                    (long long)previous_s, (long long)window_s);
    }
    const int64_t lifetime_ms = erasure_lifetime_ms(window_s * 1000);
    const bool is_aging = undo->former.count > 0 || count_young(&undo->bases, lifetime_ms) > 0;
    if (window_s != previous_s ||
        (is_aging && clock_boot_ms() - undo->recorded_ms >= lifetime_ms / RECORDS_PER_WINDOW)) {
        undo->recorded_window_s = window_s;
        write_status(saving);
    }
}

void saving_undo_end(struct saving *saving) {
    saving_undo_pause(saving);
    if (saving_has_wal(saving) && saving->undo.recorded_window_s >= 0) {
        write_status(saving);
    }
}

/* ---- trimming ---- */

void saving_undo_trim(struct saving *saving, const struct retention *retention, uint64_t needed) {
    struct saving_undo *undo = &saving->undo;
    struct undo_window window = {
        .now_ms = clock_wall_ms(),
        .needed = needed,
        .may_rewind = retention->sites.possible != RETENTION_NOBODY,
        .fork_min = retention->sites.possible,
        .segments = retention->segments,
        .segments_count = retention->segments_count,
    };
    bool must_go = fit_begin(saving, &window);
    record_window(saving, window.window_ms / 1000);
    if (clock_boot_ms() - undo->read_ms >= UNDO_READ_MS && list_bases(saving)) {
        clean(saving, &undo->bases);
    }
    window.young_count = count_young(&undo->bases, window.window_ms);
    struct limit limit = limit_of(saving, &window);
    if (must_go) {
        limit_lower(&limit, 0, "the disk is full");
    }
    window.bytes_max = limit.bytes - fit_former(saving, &window, &limit);
    bool has_removed = false;
    struct undo_kept kept = fit_snapshots(saving, &window, &has_removed);
    if (kept.is_cut_short) {
        tell_cut_short(saving, limit.cause);
    }
    if (oplog_trim(saving->log, kept.log_from) > 0 || has_removed) {
        list_bases(saving);
    }
    if (!window.keeps_all) {
        oplog_uncache(saving->log, needed);
    }
    publish(saving, kept.log_bytes);
    fit_end(saving, must_go);
}

/* ---- what other threads ask ---- */

void saving_undo_configure(struct saving *saving) {
    ASSERT_HELD(&saving->mutex);
    const struct server_options *options = saving_options(saving);
    struct saving_undo_figures *figures = &saving->undo.figures;
    uint64_t bytes_max = saving_disk_limit(&saving->disk, options->undo_window_size);
    if (figures->window_s != options->undo_window_s || figures->bytes_max != bytes_max) {
        figures->window_s = options->undo_window_s;
        figures->bytes_max = bytes_max;
        want_fit(saving);
    }
}

void saving_undo_cron(struct saving *saving, struct oplog *log, int64_t now_ms) {
    ASSERT_HELD(&saving->mutex);
    struct saving_undo *undo = &saving->undo;
    saving_undo_configure(saving);
    if (log != NULL && undo->figures.bytes > 0 &&
        (now_ms - undo->asked_ms >= UNDO_FIT_MS || oplog_lacks_room(log) ||
         saving_disk_used(saving) > saving_disk_half(&saving->disk))) {
        undo->asked_ms = now_ms;
        want_fit(saving);
    }
}

bool saving_undo_takes_room(struct saving *saving, const char *dir) {
    uint64_t file_system_bytes = file_system_size(dir);
    mutex_lock(&saving->mutex);
    bool answer =
        saving->undo.figures.bytes > 0 && file_system_bytes == saving->disk.file_system_bytes;
    mutex_unlock(&saving->mutex);
    return answer;
}

uint64_t saving_free_bytes(struct saving *saving, uint64_t file_system_free_bytes) {
    uint64_t bytes = file_system_free_bytes;
    if (saving != NULL) {
        mutex_lock(&saving->mutex);
        bytes += saving->undo.figures.bytes;
        mutex_unlock(&saving->mutex);
    }
    return bytes;
}

void saving_undo_give_way(struct saving *saving) {
    mutex_lock(&saving->mutex);
    saving->undo.must_go = saving->undo.has_log;
    want_fit(saving);
    mutex_unlock(&saving->mutex);
}

bool saving_undo_is_giving_way(struct saving *saving) {
    mutex_lock(&saving->mutex);
    bool answer = saving->undo.must_go && saving->undo.has_log;
    mutex_unlock(&saving->mutex);
    return answer;
}

/* ---- readers of the past ---- */

/* Opens `dir` and the log's folder, or those of a former log. Returns 0 or a negative errno. */
static int open_folders(struct saving *saving, int64_t former_id, struct saving_past *past) {
    if (former_id != 0) {
        return former_log_open(&saving->home, former_id, &past->home, &past->log);
    }
    int error = disk_reopen(&past->home, &saving->home);
    if (error == 0) {
        error = disk_open_inside(&past->log, saving->log_folder, ".");
        if (error != 0) {
            disk_close(&past->home);
        }
    }
    return error;
}

/* Opens the files, and counts their reader. With the mutex. */
static bool past_open(struct saving *saving, int64_t former_id, struct saving_past *past,
                      struct buffer *report) {
    ASSERT_HELD(&saving->mutex);
    if (!saving->undo.has_log) {
        buffer_append_string(report, "This node currently has no append-only log on disk. "
                                     "Point-in-time recovery needs appendonly yes. ");
        return false;
    }
    const int error = open_folders(saving, former_id, past);
    if (error == -ENOENT && former_id != 0) {
        buffer_append_string(
            report,
            "This node has no archived append-only log with the ID given in the FORMER option. ");
        return false;
    }
    if (error != 0) {
        buffer_format(report, "Cannot open the node's data directories: %s. ", strerror(-error));
        return false;
    }
    memcpy(past->snapshot, saving->start_name, sizeof(past->snapshot));
    past->files = (struct past_files){
        .home = &past->home,
        .snapshot = former_id != 0 ? FORMER_LOG_SNAPSHOT : past->snapshot,
        .log = &past->log,
        .log_end = former_id != 0 ? OPLOG_READ_ALL : oplog_written_position(saving->log),
        .started_ms = former_id != 0 ? 0 : saving->undo.began_ms,
    };
    past->holds_files = true;
    saving->undo.readers++;
    return true;
}

bool saving_past_open(struct saving *saving, int64_t former_id, struct saving_past *past,
                      struct buffer *report) {
    mutex_lock(&saving->mutex);
    while (saving->undo.is_fitting) {
        mutex_wait(&saving->changed, &saving->mutex);
    }
    bool is_open = past_open(saving, former_id, past, report);
    mutex_unlock(&saving->mutex);
    return is_open;
}

void saving_past_release(struct saving *saving, struct saving_past *past) {
    if (past->holds_files) {
        past->holds_files = false;
        mutex_lock(&saving->mutex);
        saving->undo.readers--;
        want_fit(saving);
        mutex_unlock(&saving->mutex);
    }
}

void saving_past_close(struct saving *saving, struct saving_past *past) {
    saving_past_release(saving, past);
    disk_close(&past->log);
    disk_close(&past->home);
}
