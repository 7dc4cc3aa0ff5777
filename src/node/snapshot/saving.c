#include "node/snapshot/saving_parts.h"

#include "base/io/clock.h"
#include "base/io/disk_guard.h"
#include "base/io/files.h"
#include "base/io/mutex_ranks.h"
#include "base/io/own_file.h"
#include "base/io/thread.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/units.h"
#include "core/snapshot/rdb_format.h"
#include "core/store/cold/cold_space.h"
#include "node/config/config.h"
#include "node/snapshot/log_folder.h"
#include "node/snapshot/saving_rules.h"
#include "node/snapshot/sync_marker.h"
#include "node/worker/cold/cold_status.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

/* A snapshot without keys, and the log that it may need, take less. */
#define SNAPSHOT_BYTES_LEAST ((uint64_t)1024 * 1024)
/* How often one snapshot begins again because of a new history. */
#define SNAPSHOT_RESTARTS_MAX 3

enum oplog_direct saving_direct(const struct server_options *options) {
    switch (options->log_direct) {
    case LOG_DIRECT_YES:
        return OPLOG_DIRECT_YES;
    case LOG_DIRECT_NO:
        return OPLOG_DIRECT_NO;
    default:
        return OPLOG_DIRECT_AUTO;
    }
}

enum oplog_sync saving_sync(const struct server_options *options) {
    switch (options->appendfsync) {
    case APPEND_FSYNC_ALWAYS:
        return OPLOG_SYNC_ALWAYS;
    case APPEND_FSYNC_NO:
        return OPLOG_SYNC_NO;
    case APPEND_FSYNC_EVERYSEC:
        break;
    }
    return OPLOG_SYNC_EVERYSEC;
}

uint64_t saving_changes(const struct node *node) {
    ASSERT(node_is_stopped(node));
    uint64_t changes = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        changes += node->workers[i]->executor.changes;
    }
    return changes;
}

uint64_t saving_changes_seen(const struct node *node) {
    uint64_t changes = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        changes += atomic_load_explicit(&node->workers[i]->housekeeping.changes_seen,
                                        memory_order_relaxed);
    }
    return changes;
}

static const char *const temporary_ends[SAVING_TEMPORARIES] = {
    [SAVING_TEMPORARY_SNAPSHOT] = SAVING_FILE_SUFFIX,
    [SAVING_TEMPORARY_RELOAD] = "-reload" SAVING_FILE_SUFFIX,
    [SAVING_TEMPORARY_RELOAD_PART] = "-reload.part",
    [SAVING_TEMPORARY_COPY] = "-copy" SAVING_FILE_SUFFIX,
    [SAVING_TEMPORARY_SPOOL] = "-tail.part",
    [SAVING_TEMPORARY_SYNC] = "-sync.part",
    [SAVING_TEMPORARY_RDB] = "-save.rdb",
    [SAVING_TEMPORARY_REPLICAS] = "-replicas.rdb",
    [SAVING_TEMPORARY_PRIMARY] = "-primary.rdb",
    [SAVING_TEMPORARY_UNDO] = "-undo",
    [SAVING_TEMPORARY_UNDO_PART] = "-undo.part",
    [SAVING_TEMPORARY_UNDO_EXPORT] = "-undo-export",
};

struct disk_name saving_temporary_name_with(const char *prefix, int64_t started_ms,
                                            enum saving_temporary kind) {
    struct disk_name name;
    snprintf(name.text, sizeof(name.text), SAVING_TEMPORARY_PREFIX "%s%d-%lld%s", prefix,
             (int)getpid(), (long long)started_ms, temporary_ends[kind]);
    return name;
}

void saving_temporary_name(const struct server *server, enum saving_temporary kind, char *name) {
    snprintf(name, DISK_NAME_BYTES_MAX, "%s",
             saving_temporary_name_with(server->temporary_prefix, server->started_ms, kind).text);
}

struct disk_name saving_temporary_log(const struct server *server) {
    return disk_name_with(server->temporary_prefix, SAVING_LOG_TEMPORARY);
}

/* Returns the kind of a temporary file of this server, or SAVING_TEMPORARIES for another name. */
static enum saving_temporary temporary_kind(const struct server *server, const char *name) {
    const struct disk_name prefix =
        disk_name_with(SAVING_TEMPORARY_PREFIX, server->temporary_prefix);
    static const char digits[] = "0123456789";
    size_t start = strlen(prefix.text);
    size_t kind = 0;
    if (strncmp(name, prefix.text, start) != 0 || strspn(name + start, digits) == 0) {
        return SAVING_TEMPORARIES;
    }
    const char *end = name + start + strspn(name + start, digits);
    if (end[0] == '-' && strspn(end + 1, digits) > 0) {
        end += 1 + strspn(end + 1, digits);
    }
    const char *undo = temporary_ends[SAVING_TEMPORARY_UNDO];
    if (strncmp(end, undo, strlen(undo)) == 0) {
        return SAVING_TEMPORARY_UNDO;
    }
    while (kind < SAVING_TEMPORARIES && strcmp(end, temporary_ends[kind]) != 0) {
        kind++;
    }
    return (enum saving_temporary)kind;
}

struct cleanup {
    const struct server *server;
    const struct disk *home;
};

/* Removes the file if it is a temporary file of this server that no process has open. */
static void remove_unfinished(void *context, const char *name) {
    const struct cleanup *cleanup = context;
    const struct disk *folder = cleanup->home;
    enum saving_temporary kind = temporary_kind(cleanup->server, name);
    if (kind == SAVING_TEMPORARIES || file_is_in_use(name)) {
        return;
    }
    bool is_rdb = strstr(temporary_ends[kind], ".rdb") != NULL;
    if (kind == SAVING_TEMPORARY_UNDO) { /* An export has either format. */
        is_rdb = own_file_check(folder, name, RDB_MAGIC) > 0;
    }
    if (own_file_remove(folder, name, is_rdb ? RDB_MAGIC : OWN_FILE_MAGIC) == 0) {
        log_notice("Removed the incomplete file %s left by a previous run", name);
    }
}

int saving_remove_unfinished(const struct server *server, const struct disk *home) {
    int status = home->list(home->context, remove_unfinished,
                            &(struct cleanup){.server = server, .home = home});
    struct buffer report = BUFFER_EMPTY;
    /* Another server may be at work there. */
    if (status == 0 && !log_folder_remove(home, saving_temporary_log(server).text, &report)) {
        log_notice("Cannot remove the temporary WAL directory: %.*s", (int)report.length,
                   report.bytes);
    }
    buffer_free(&report);
    return status;
}

/* ---- what the actions of saving_step.h do: false, and the report says why ---- */

struct snapshot_write {
    struct saving *saving;
    struct buffer *report;
    int error;
    bool is_done; /* with the mutex */
};

static void write_main(void *context) {
    struct snapshot_write *write = context;
    write->error = saving_write_snapshot(write->saving, write->report);
    mutex_lock(&write->saving->mutex);
    write->is_done = true;
    pthread_cond_broadcast(&write->saving->changed);
    mutex_unlock(&write->saving->mutex);
}

/* Waits for the thread that writes a snapshot. Trims the undo window meanwhile, so that it cannot
 * fill the disk during a long save, or spools a WAL that is in memory. */
static void wait_for_write(struct saving *saving, const struct snapshot_write *write) {
    mutex_lock(&saving->mutex);
    while (!write->is_done) {
        if (saving->undo.is_due && saving->undo.has_log) {
            mutex_unlock(&saving->mutex);
            saving_log_trim(saving);
            mutex_lock(&saving->mutex);
        } else if (!saving_files_step(saving) && !saving_spool_step(saving)) {
            mutex_wait(&saving->changed, &saving->mutex);
        }
    }
    mutex_unlock(&saving->mutex);
}

/* On a thread of its own, which is nice: where processors are few, requests come first. The threads
 * of the logs that this one opens must not be. */
static int write_snapshot(struct saving *saving, struct buffer *report) {
    struct snapshot_write write = {.saving = saving, .report = report};
    struct thread thread;
    if (thread_start(&thread, THREAD_SNAPSHOT, write_main, &write) != 0) {
        return saving_write_snapshot(saving, report);
    }
    saving->files.is_saving = true;
    wait_for_write(saving, &write);
    saving->files.is_saving = false;
    thread_join(&thread);
    return write.error;
}

/* Whether the report already names the error. */
static bool ends_with_cause(const struct buffer *report, int error) {
    const struct span cause = span_of_string(strerror(-error));
    return report->length >= cause.length &&
           span_equal(span_of(report->bytes + report->length - cause.length, cause.length), cause);
}

/* Prepares a job: checks the files and the data, and opens the directory of its snapshot. */
static bool look(struct saving *saving, enum saving_job job, struct saving_outcome *outcome,
                 struct buffer *report) {
    saving->job = job;
    saving_files_check(saving);
    saving_reserve_lend(saving);
    if (job == SAVING_SNAPSHOT) {
        saving_rdb_give_up(saving); /* Who waits for that one gets the newer one. */
    }
    /* A former primary without a WAL does not count as synced, but still has all of its data. */
    const bool has_own_data = job == SAVING_RESCUE && saving->log == nullptr &&
                              !node_has_flag(&saving->server->node, NODE_IS_INCOMPLETE);
    if (!has_own_data && !saving->links.is_whole(saving->links.context)) {
        buffer_append_string(
            report, "the data set is incomplete because a sync from the primary is in progress");
        outcome->was_interrupted = true;
        return false;
    }
    if (job == SAVING_REWRITE && saving->files.error != 0 &&
        disk_has_left(&saving->home, saving->start_dir)) {
        /* The WAL must not be trimmed for a snapshot that is in another directory. */
        buffer_format(report, "cannot use %s: %s", saving->start_dir,
                      disk_restore_error(saving->files.error));
        return false;
    }
    int error = disk_open(&saving->place, saving_uses_start_dir(job) ? saving->start_dir : ".");
    if (error != 0) {
        buffer_format(report, "cannot open the directory: %s", strerror(-error));
        return false;
    }
    memcpy(saving->place.prefix, saving->home.prefix, sizeof(saving->place.prefix));
    saving->has_place = true;
    return true;
}

/* Writes the running job's snapshot after an attempt that failed. */
static int write_snapshot_again(struct saving *saving, struct buffer *report) {
    buffer_clear(report);
    if (saving->job == SAVING_SNAPSHOT) {
        saving_rdb_give_up(saving); /* The next try prepares its own. */
    }
    return write_snapshot(saving, report);
}

/* Whether a save or a rewrite has failed only because the log began a new history. That happens at
 * a promotion of this node or of its primary, also soon after the start of a cluster's node. */
static bool is_interrupted_by_history(struct saving *saving, int error) {
    return error == -EAGAIN && !saving->is_elsewhere &&
           (saving->job == SAVING_SNAPSHOT || saving->job == SAVING_REWRITE) &&
           !saving_gives_up(saving) && saving->links.is_whole(saving->links.context);
}

/* Takes the running job's snapshot. The snapshot begins again after a new history. A snapshot that
 * lacks room is taken once more when the undo window has given way. */
static bool take_snapshot(struct saving *saving, struct saving_outcome *outcome,
                          struct buffer *report) {
    const struct oplog_gap gap = saving->files.gap;
    bool may_get_room = saving_undo_takes_room(
        saving, saving_uses_start_dir(saving->job) ? saving->start_dir : ".");
    const uint64_t paused_us = pacer_status(saving->server->node.pacer).paused_us;
    int error = write_snapshot(saving, report);
    for (int i = 0; i < SNAPSHOT_RESTARTS_MAX && is_interrupted_by_history(saving, error); i++) {
        log_notice("Restarting the snapshot because a primary was promoted or restarted");
        error = write_snapshot_again(saving, report);
    }
    if (may_get_room && file_lacks_room(-error)) {
        saving_undo_give_way(saving);
        saving_log_trim(saving);
        error = write_snapshot_again(saving, report);
    }
    if (error == 0) {
        saving_files_saved(saving, &gap);
    } else {
        saving_files_accept_new(saving);
    }
    outcome->paused_ms =
        (int64_t)(pacer_status(saving->server->node.pacer).paused_us - paused_us) / US_PER_MS;
    outcome->lacked_room = file_lacks_room(-error);
    outcome->was_interrupted = error == -EAGAIN && !saving->is_elsewhere;
    if (error != 0 && !ends_with_cause(report, error)) {
        buffer_format(report, "%s%s", report->length == 0 ? "" : ": ", strerror(-error));
    }
    return error == 0;
}

/* Takes a rescue snapshot, unless the node is empty. */
static bool take_rescue(struct saving *saving, struct saving_outcome *outcome,
                        struct buffer *report) {
    if (!saving_rescue_prepare(saving)) {
        return true;
    }
    saving_rescue_prune(saving);
    const bool is_done = take_snapshot(saving, outcome, report);
    saving->rescue.lacked_space = outcome->lacked_room;
    if (is_done) {
        saving_rescue_announce(saving);
    }
    return is_done;
}

/* Deletes the WAL that nobody needs. Between jobs, it also measures the other files. */
static void trim_log(struct saving *saving, enum saving_job job) {
    if (job != SAVING_JOBS && saving->log_kind == SAVING_LOG_KEPT) {
        oplog_sync_wait(saving->log); /* A segment may go once the next one is durable. */
    }
    saving_log_trim(saving);
    if (job == SAVING_JOBS) {
        saving_disk_fit(saving);
        saving_erasure_look(saving);
        if (saving->rescue.file_count > 0) {
            saving_rescue_list(saving);
        }
    }
}

static void end_log(struct saving *saving, enum saving_log_kind next) {
    bool was_kept = saving->log_kind == SAVING_LOG_KEPT;
    if (was_kept) {
        saving_reserve_drop(saving);
    }
    int error = saving_log_end(saving, next);
    if (error != 0 && was_kept) {
        log_warning("The log was not whole on disk when the append-only log was disabled, so it "
                    "may lack the latest writes: %s",
                    strerror(-error));
    }
}

static void change_log(struct saving *saving, struct saving_outcome *outcome) {
    struct saving_change *change = saving->change;
    saving->change = NULL;
    outcome->is_done = saving_change_log(saving, change, &outcome->base_end);
    outcome->end = saving->end;
    outcome->leaves_log = saving->log == NULL && saving->log_kind == SAVING_LOG_KEPT;
    saving->links.log_changed(saving->links.context);
}

static void wake_workers(const struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        loop_wake(node->workers[i]->loop);
    }
}

static void tell_of_success(void) {
    log_notice("DB saved on disk");
    log_notice("Background saving terminated with success");
}

/* A job has ended. */
static void tell(struct saving *saving, const struct saving_action *action) {
    if (saving->has_place) {
        disk_close(&saving->place);
        saving->has_place = false;
    }
    if (action->has_saved && action->job == SAVING_SNAPSHOT) {
        saving_rdb_begin(saving);
    } else if (action->has_saved) {
        tell_of_success();
    }
    wake_workers(&saving->server->node);
    saving->links.wake(saving->links.context);
}

static bool run(struct saving *saving, const struct saving_action *action,
                struct saving_outcome *outcome, struct buffer *report) {
    switch (action->kind) {
    case SAVING_CHANGE_LOG:
        change_log(saving, outcome);
        return outcome->is_done;
    case SAVING_LOOK:
        return look(saving, action->job, outcome, report);
    case SAVING_BEGIN_LOG:
        return saving_log_begin(saving, action->log, NULL, report);
    case SAVING_TAKE_SNAPSHOT:
        return action->job == SAVING_RESCUE ? take_rescue(saving, outcome, report)
                                            : take_snapshot(saving, outcome, report);
    case SAVING_TRIM_LOG:
        trim_log(saving, action->job);
        return true;
    case SAVING_KEEP_LOG:
        return saving_log_keep(saving, &outcome->leaves_log, report);
    case SAVING_END_LOG:
        end_log(saving, action->log);
        return true;
    case SAVING_PUT_LOG_AWAY:
        return log_folder_put_away(&saving->home, true, report);
    case SAVING_TELL:
        tell(saving, action);
        return true;
    case SAVING_REST:
    case SAVING_END:
        break;
    }
    return true;
}

/* Whether the action may close the kept log, or open one. */
static bool moves_log(const struct saving_action *action) {
    return action->kind == SAVING_CHANGE_LOG || action->kind == SAVING_KEEP_LOG ||
           action->kind == SAVING_END_LOG;
}

/* Runs an action, lets the undo window follow it, and logs a failure. */
static void carry_out(struct saving *saving, const struct saving_action *action,
                      struct saving_outcome *outcome) {
    struct buffer report = BUFFER_EMPTY;
    if (action->kind == SAVING_LOOK && action->job != SAVING_COPY && action->job != SAVING_RESCUE) {
        log_notice("Background saving started");
    }
    bool had_log = saving->log_kind == SAVING_LOG_KEPT;
    if (moves_log(action)) {
        saving_undo_pause(saving);
        saving_files_check(saving);
    }
    outcome->is_done = run(saving, action, outcome, &report);
    if (moves_log(action)) {
        saving_files_follow(saving);
    }
    if ((moves_log(action) || action->kind == SAVING_TAKE_SNAPSHOT) &&
        (had_log || saving->log_kind == SAVING_LOG_KEPT)) {
        saving_undo_follow(saving);
    }
    outcome->is_for_start = saving->new_is_for_start;
    if (action->kind != SAVING_CHANGE_LOG) {
        outcome->end = saving->new_end;
        outcome->raw_bytes = saving->new_raw_bytes;
        outcome->file_bytes = saving->new_file_bytes;
    }
    if (!outcome->is_done && action->job != SAVING_JOBS) {
        log_warning("Background saving error: %.*s", (int)report.length, report.bytes);
        outcome->lacked_room |= file_system_free(".") < SNAPSHOT_BYTES_LEAST;
    } else if (report.length > 0) {
        log_warning("No log for replicas could be opened, so they cannot sync: %.*s",
                    (int)report.length, report.bytes);
    }
    buffer_free(&report);
}

static struct saving_facts facts_read(const struct saving *saving) {
    return (struct saving_facts){
        .log = saving->log == NULL ? SAVING_LOG_NONE : saving->log_kind,
        .is_replica = node_state(&saving->server->node)->is_replica,
        .is_at_home = saving->dir != NULL && strcmp(saving->dir, saving->start_dir) == 0,
        .now_ms = clock_boot_ms(),
        .store_bytes = cold_status_data_bytes(&saving->server->node),
    };
}

/* Counts the writes so far that had to read their value from disk first. */
static uint64_t cold_changes(const struct node *node) {
    return node_cold(node) == NULL ? 0 : cold_figure(&node_cold(node)->figures.changes);
}

/* Carries out the actions of the step until the end. Saves the status files between them. */
static void thread_main(void *context) {
    struct saving *saving = context;
    mutex_lock(&saving->mutex);
    for (;;) {
        saving_backup_flush(saving);
        saving_clock_flush(saving);
        struct saving_facts facts = facts_read(saving);
        struct saving_action action = saving_step_next(&saving->step, &facts);
        if (action.kind == SAVING_END) {
            saving_backup_flush(saving);
            break;
        }
        if (action.kind == SAVING_REST) {
            if (!saving_files_step(saving) && !saving->backup.is_unsaved && !saving->clock.is_due) {
                mutex_wait(&saving->changed, &saving->mutex);
            }
            continue;
        }
        if (action.kind == SAVING_TELL && action.job == SAVING_RESCUE) {
            rescue_finish(&saving->rescue.state, !saving->step.is_failing, facts.now_ms);
        }
        struct saving_outcome outcome = {.is_done = false};
        const uint64_t cold_changes_before = cold_changes(&saving->server->node);
        mutex_unlock(&saving->mutex);
        carry_out(saving, &action, &outcome);
        mutex_lock(&saving->mutex);
        if (action.kind == SAVING_TAKE_SNAPSHOT && outcome.is_done && outcome.is_for_start) {
            saving->cold_changes_base = cold_changes_before;
        }
        if (outcome.is_done) {
            saving_erasure_follow(saving, &action);
        }
        if (action.kind != SAVING_TELL) {
            saving_step_done(&saving->step, &action, &outcome);
        }
    }
    mutex_unlock(&saving->mutex);
}

void saving_rdb_done(struct saving *saving, bool is_done) {
    mutex_lock(&saving->mutex);
    if (is_done) {
        saving->last_saved_s = clock_wall_ms() / 1000;
        saving->changes_base = saving->rdb.changes_at_begin;
        saving_erasure_follow_rdb(saving);
        tell_of_success();
    }
    saving_step_rdb_done(&saving->step, is_done, clock_boot_ms());
    mutex_unlock(&saving->mutex);
    wake_workers(&saving->server->node);
}

/* ---- what others ask ---- */

uint64_t saving_request(struct saving *saving, enum saving_job job) {
    mutex_lock(&saving->mutex);
    uint64_t number = saving_step_ask(&saving->step, job);
    pthread_cond_broadcast(&saving->changed);
    mutex_unlock(&saving->mutex);
    return number;
}

void saving_give_up(struct saving *saving) {
    mutex_lock(&saving->mutex);
    saving_step_give_up(&saving->step);
    mutex_unlock(&saving->mutex);
}

bool saving_is_turning_log_on(struct saving *saving) {
    mutex_lock(&saving->mutex);
    const bool is_turning_on = saving->step.running == SAVING_LOG_ON;
    mutex_unlock(&saving->mutex);
    return is_turning_on;
}

int saving_create_sync_marker(struct saving *saving) {
    mutex_lock(&saving->marker_mutex);
    atomic_store(&saving->has_sync_marker, false);
    const int error = sync_marker_create(&saving->home);
    mutex_unlock(&saving->marker_mutex);
    return error;
}

void saving_end_sync_marker(struct saving *saving, uint64_t end) {
    mutex_lock(&saving->marker_mutex);
    (void)sync_marker_set_end(&saving->home, end);
    mutex_unlock(&saving->marker_mutex);
}

void saving_note_sync_marker(struct saving *saving) {
    atomic_store(&saving->has_sync_marker, true);
}

bool saving_gives_up(struct saving *saving) {
    mutex_lock(&saving->mutex);
    bool gives_up = saving_step_gives_up(&saving->step);
    mutex_unlock(&saving->mutex);
    return gives_up;
}

void saving_request_change(struct saving *saving, struct saving_change *change) {
    mutex_lock(&saving->mutex);
    saving->change = change;
    saving_step_change(&saving->step);
    pthread_cond_broadcast(&saving->changed);
    mutex_unlock(&saving->mutex);
}

void saving_want_log(struct saving *saving, bool is_wanted) {
    mutex_lock(&saving->mutex);
    if (saving->step.is_log_wanted != is_wanted) {
        saving->step.is_log_wanted = is_wanted;
        pthread_cond_broadcast(&saving->changed);
    }
    mutex_unlock(&saving->mutex);
}

void saving_want_trim(struct saving *saving) {
    mutex_lock(&saving->mutex);
    if (!saving->step.trim_is_due) {
        saving->step.trim_is_due = true;
        pthread_cond_broadcast(&saving->changed);
    }
    mutex_unlock(&saving->mutex);
}

bool saving_is_done(struct saving *saving, uint64_t number, bool *has_failed) {
    mutex_lock(&saving->mutex);
    bool is_done = saving_step_is_done(&saving->step, number, has_failed);
    mutex_unlock(&saving->mutex);
    return is_done;
}

bool saving_has_lacked_space(struct saving *saving, uint64_t number) {
    mutex_lock(&saving->mutex);
    const bool has_lacked_space = saving_step_has_lacked_space(&saving->step, number);
    mutex_unlock(&saving->mutex);
    return has_lacked_space;
}

bool saving_is_saving(struct saving *saving) {
    mutex_lock(&saving->mutex);
    bool is_saving = saving_step_is_saving(&saving->step);
    mutex_unlock(&saving->mutex);
    return is_saving;
}

bool saving_lacks_only_rdb(struct saving *saving) {
    mutex_lock(&saving->mutex);
    bool is_safe = saving->step.snapshots.has_failed && !saving->step.is_missing;
    mutex_unlock(&saving->mutex);
    return is_safe;
}

bool saving_is_running(struct saving *saving) {
    mutex_lock(&saving->mutex);
    bool is_running = saving_step_is_busy(&saving->step);
    mutex_unlock(&saving->mutex);
    return is_running;
}

enum saving_job saving_running_job(struct saving *saving) {
    mutex_lock(&saving->mutex);
    enum saving_job job = saving_step_job(&saving->step);
    mutex_unlock(&saving->mutex);
    return job;
}

void saving_start_read(struct saving *saving, struct saving_start *start) {
    ASSERT(node_is_stopped(&saving->server->node));
    *start = (struct saving_start){
        .log = saving->log_folder, .dir = saving->start_dir, .name = saving->start_name};
}

int64_t saving_last_saved_s(struct saving *saving) {
    if (saving == NULL) {
        return 0;
    }
    mutex_lock(&saving->mutex);
    int64_t last_saved_s = saving->last_saved_s;
    mutex_unlock(&saving->mutex);
    return last_saved_s;
}

bool saving_rests(const struct saving *saving, int64_t now_ms) {
    ASSERT_HELD(&saving->mutex);
    return saving_step_rests(&saving->step, cold_status_data_bytes(&saving->server->node), now_ms);
}

/* Bytes of the log that the last snapshot does not hold. */
static uint64_t log_grown(const struct saving *saving) {
    const struct oplog *log = node_state(&saving->server->node)->log;
    if (log == NULL || !node_state(&saving->server->node)->log_gates) {
        return 0;
    }
    uint64_t end = oplog_end_position(log);
    return end > saving->step.last_end ? end - saving->step.last_end : 0;
}

/* With the mutex: the figures by which the saving rules decide. */
static struct saving_figures figures_read(const struct saving *saving, uint64_t changes,
                                          int64_t now_ms) {
    ASSERT_HELD(&saving->mutex);
    const struct node *node = &saving->server->node;
    const struct node_state *state = node_state(node);
    uint64_t grown_bytes = log_grown(saving);
    return (struct saving_figures){
        .now_ms = now_ms,
        /* The workers publish their counts late, so the sum may still be below the base. */
        .changes = changes > saving->changes_base ? changes - saving->changes_base : 0,
        .store_bytes = cold_status_data_bytes(node),
        .cold_keys = node_cold(node) == NULL ? 0 : cold_figure(&node_cold(node)->figures.keys),
        .cold_changes = cold_changes(node) - saving->cold_changes_base,
        .grown_bytes = grown_bytes,
        .spare_bytes = saving_disk_spare(saving),
        .disk_asks = saving_disk_asks(saving, grown_bytes, now_ms),
        .has_sync_marker = atomic_load(&saving->has_sync_marker),
        .is_replica = state->is_replica,
        .is_incomplete = node_has_flag(node, NODE_IS_INCOMPLETE),
        .has_log = state->log != NULL,
        .has_log_on = state->log != NULL && state->log_gates,
    };
}

/* With the mutex, before a save that the rules ask for: logs once that rarer saves would write much
 * less. */
static void advise_rules(struct saving *saving, const struct saving_figures *figures) {
    ASSERT_HELD(&saving->mutex);
    if (saving->has_advised ||
        !saving_rules_are_wasteful(&saving->step, saving_options(saving), figures)) {
        return;
    }
    saving->has_advised = true;
    log_notice(
        "The save rules write far more data than the append-only log: each save writes a snapshot "
        "of %llu MiB and an RDB file. The append-only log already contains every write. Unless "
        "your backups need a more recent RDB file, replace these rules with 'save %d 1'.",
        (unsigned long long)(saving->step.file_bytes >> 20), CONFIG_SAVE_SECONDS_ADVISED);
}

void saving_cron(struct saving *saving) {
    saving_clock_cron(saving);
    struct node *node = &saving->server->node;
    const uint64_t changes = saving_changes_seen(node);
    int64_t now_ms = clock_boot_ms();
    mutex_lock(&saving->mutex);
    saving_disk_cron(saving, now_ms);
    struct saving_figures figures = figures_read(saving, changes, now_ms);
    figures.lacks_files = saving_files_cron(saving, now_ms);
    enum saving_job job = saving_rules_ask(&saving->step, saving_options(saving), &figures);
    if (job == SAVING_SNAPSHOT) {
        advise_rules(saving, &figures);
    } else if (job == SAVING_JOBS) {
        job = saving_erasure_cron(saving, now_ms);
    }
    node_set_flag(node, NODE_REFUSES_WRITES,
                  node_has_flag(node, NODE_LACKS_BASE) ||
                      saving_rules_refuse_writes(&saving->step, saving_options(saving)));
    node_set_flag(node, NODE_REFUSES_FOR_ROOM, saving->step.failed_bytes != 0);
    node_set_flag(node, NODE_SNAPSHOT_HAS_FAILED, saving->step.has_failed);
    node_set_flag(node, NODE_DATA_EXCEEDS_DISK,
                  saving->step.failed_bytes != 0 &&
                      !saving_step_is_less(figures.store_bytes, saving->step.failed_bytes));
    mutex_unlock(&saving->mutex);
    if (job != SAVING_JOBS) {
        saving_request(saving, job);
    }
}

/* The progress never exceeds the total, although a snapshot also captures keys that were created
 * after it began. It stays at the total while the RDB file is being written. */
void saving_status_read(struct saving *saving, uint64_t changes, struct saving_status *status) {
    const struct node *node = &saving->server->node;
    const struct node_state *state = node_state(node);
    mutex_lock(&saving->mutex);
    int64_t now_ms = clock_boot_ms();
    struct saving_tally snapshots = saving_step_tally(&saving->step, true, now_ms);
    struct saving_tally rewrites = saving_step_tally(&saving->step, false, now_ms);
    *status = (struct saving_status){
        .snapshots = snapshots,
        .rewrites = rewrites,
        .last_saved_s = saving->last_saved_s,
        .changes = changes > saving->changes_base ? changes - saving->changes_base : 0,
        .keys_total = snapshots.is_running || rewrites.is_running ? saving->keys_total : 0,
        .early_buckets = saving->early_buckets,
        .writes_held = saving->writes_held,
        .growth_base_bytes = saving->step.raw_bytes,
        .grown_bytes = log_grown(saving),
        .disk_log_bytes = saving->disk.log_bytes,
        .disk_old_bytes = saving->disk.old_bytes,
        .disk_divergence_bytes = saving->disk.divergence_bytes,
        .disk_reserve_bytes = saving->disk.reserve_bytes,
        .disk_max = saving->disk.max,
        .undo = saving->undo.figures,
        .has_log = state->log != NULL && state->log_gates,
    };
    if (saving->captured_job == saving->step.begun &&
        (saving->step.running != SAVING_JOBS || saving->step.unfinished != 0)) {
        status->keys_done = status->keys_total;
    }
    mutex_unlock(&saving->mutex);
    if (state->cutting != NULL) {
        const uint64_t keys = atomic_load(&state->cutting->keys_done);
        status->keys_done = keys < status->keys_total ? keys : status->keys_total;
        status->writes_held = atomic_load(&state->cutting->writes_held);
    }
    if (status->has_log) {
        oplog_figures_read(state->log, &status->log);
    }
}

/* ---- lifecycle ---- */

struct saving *saving_new(const struct saving_plan *plan) {
    struct saving *saving = memory_alloc_zeroed(sizeof(*saving));
    saving->server = plan->server;
    saving->links = plan->links;
    saving->home = plan->home;
    saving->claim = plan->claim;
    saving->log = plan->log;
    saving->log_folder = plan->log_folder;
    saving->log_kind = plan->log == NULL     ? SAVING_LOG_NONE
                       : plan->log_is_memory ? SAVING_LOG_MEMORY
                                             : SAVING_LOG_KEPT;
    saving->history = plan->history;
    saving->end = plan->end;
    saving_step_init(&saving->step, clock_boot_ms());
    saving->step.kept_from = plan->base_end;
    saving->step.last_end = plan->base_end;
    saving->step.raw_bytes = plan->raw_bytes;
    saving->step.is_log_wanted = plan->log_is_memory;
    saving_file_name(saving_options(saving)->dbfilename, saving->start_name);
    saving->start_dir = memory_copy_string(saving_options(saving)->dir);
    memcpy(saving->node_id, plan->node_id, sizeof(saving->node_id));
    saving->last_saved_s = clock_wall_ms() / 1000;
    saving->disk.max = SAVING_DISK_NO_MAX;
    atomic_init(&saving->spool.needed_from, RETENTION_NOBODY);
    store_options_init(&saving->rdb.terms.options);
    mutex_init(&saving->mutex, MUTEX_SAVING);
    mutex_init(&saving->marker_mutex, MUTEX_SYNC_MARKER);
    clock_condition_init(&saving->changed);
    atomic_init(&saving->files.has_save_rules, options_have_save_rules(saving_options(saving)));
    saving_files_follow(saving);
    saving_disk_begin(saving);
    saving_backup_load(saving);
    saving_clock_load(saving);
    saving_rescue_list(saving);
    saving->undo.began_ms = plan->server->started_ms;
    saving_undo_follow(saving);
    saving_undo_recall(saving);
    saving_erasure_load(saving);
    if (saving->log_kind == SAVING_LOG_KEPT) {
        saving_absent_recall(saving);
    }
    const int failed = thread_start(&saving->thread, THREAD_SAVING, thread_main, saving);
    ASSERT(failed == 0);
    return saving;
}

void saving_end(struct saving *saving) {
    mutex_lock(&saving->mutex);
    saving_step_stop(&saving->step);
    pthread_cond_broadcast(&saving->changed);
    mutex_unlock(&saving->mutex);
    thread_join(&saving->thread);
    saving_undo_end(saving);
    saving_rdb_give_up(saving);
}

int saving_free(struct saving *saving) {
    saving_reserve_shrink(saving);
    int error = saving->log == NULL ? 0 : saving_log_close(saving);
    disk_close(&saving->home);
    mutex_destroy(&saving->mutex);
    mutex_destroy(&saving->marker_mutex);
    pthread_cond_destroy(&saving->changed);
    store_options_clear(&saving->rdb.terms.options);
    buffer_free(&saving->sizes);
    memory_free(saving->rescue.dir);
    buffer_free(&saving->rescue.names);
    buffer_free(&saving->erasure.kept_names);
    bases_free(&saving->undo.bases);
    memory_free(saving->rdb.dir);
    memory_free(saving->dir);
    memory_free(saving->start_dir);
    buffer_free(&saving->absent_record);
    memory_free(saving);
    return error;
}
