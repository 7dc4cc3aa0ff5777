#include "node/snapshot/saving_parts.h"

#include "base/io/memory_disk.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/oplog/epoch_floor.h"
#include "core/oplog/retention.h"
#include "node/snapshot/log_folder.h"
#include "node/snapshot/log_place.h"
#include "node/snapshot/replication.h"
#include "node/worker/connection/gate.h"
#include "node/worker/slots/applying.h"
#include "node/worker/state/progress.h"
#include "node/worker/store/recording.h"
#include "node/worker/tick/worker_setup.h"

/* Of a log in memory: so many to the backlog, of sizes between these. */
#define SAVING_MEMORY_SEGMENTS 4
#define SAVING_MEMORY_SEGMENT_MIN ((uint64_t)256 * 1024)
#define SAVING_MEMORY_SEGMENT_MAX ((uint64_t)16 * 1024 * 1024)

/* ---- a log's folder ---- */

/* Opens an empty directory for a new WAL. */
static struct disk *folder_open(const struct saving *saving, enum saving_log_kind kind,
                                struct buffer *report) {
    struct disk *folder = memory_alloc_zeroed(sizeof(*folder));
    if (kind == SAVING_LOG_MEMORY) {
        memory_disk_open(folder);
    } else if (!log_folder_begin(&saving->place, saving_temporary_log(saving->server).text, folder,
                                 report)) {
        memory_free(folder);
        return NULL;
    }
    return folder;
}

/* Closes the directory of a WAL, and removes it if it served only a snapshot. */
static void folder_close(const struct saving *saving, struct disk *folder,
                         enum saving_log_kind kind) {
    if (kind == SAVING_LOG_MEMORY) {
        memory_disk_close(folder);
    } else {
        disk_close(folder);
    }
    memory_free(folder);
    struct buffer report = BUFFER_EMPTY;
    if (kind == SAVING_LOG_OF_SNAPSHOT &&
        !log_folder_remove(&saving->place, saving_temporary_log(saving->server).text, &report)) {
        log_warning("Cleanup after a snapshot failed: %.*s", (int)report.length, report.bytes);
    }
    buffer_free(&report);
}

/* ---- on and off ---- */

/* From one log to another, or none. */
struct log_switch {
    struct saving *saving;
    struct disk *folder; /* of the new one */
    enum saving_log_kind kind;
    struct oplog *old;
    struct disk *old_folder;
    enum saving_log_kind old_kind;
    int error;
};

uint64_t saving_memory_segment_bytes(uint64_t backlog_bytes) {
    uint64_t bytes = backlog_bytes / SAVING_MEMORY_SEGMENTS;
    bytes = bytes > SAVING_MEMORY_SEGMENT_MIN ? bytes : SAVING_MEMORY_SEGMENT_MIN;
    return bytes < SAVING_MEMORY_SEGMENT_MAX ? bytes : SAVING_MEMORY_SEGMENT_MAX;
}

uint64_t saving_log_segment_bytes(struct saving *saving, enum saving_log_kind kind) {
    if (kind != SAVING_LOG_MEMORY) {
        return saving_disk_segment_bytes(saving);
    }
    return saving_memory_segment_bytes((uint64_t)saving_options(saving)->repl_backlog_size);
}

/* Returns where the next WAL begins. A node that was promoted without a WAL begins its history
 * here. */
static struct log_place place_of_next(const struct log_switch *change) {
    const struct saving *saving = change->saving;
    struct log_before before = {.origin = {.history = saving->history}, .end = saving->end};
    if (change->old != NULL) {
        before = (struct log_before){.has_log = true,
                                     .origin = oplog_origin(change->old),
                                     .end = oplog_end_position(change->old)};
    }
    const bool is_replica = node_state(&saving->server->node)->is_replica;
    struct log_place place = log_place_next(&before, is_replica);
    if (!is_replica) {
        place.origin.history.epoch = epoch_floor_apply(
            place.origin.history.epoch, atomic_load(&saving->server->replication->epoch_floor));
    }
    return place;
}

static struct oplog *open_next(const struct log_switch *change, const struct log_place *place,
                               int *error) {
    struct saving *saving = change->saving;
    struct oplog_plan plan = {
        .disk = change->folder,
        .sync = OPLOG_SYNC_NO,
        .segment_bytes = saving_log_segment_bytes(saving, change->kind),
        .progress = progress_of_log,
        .context = &saving->server->node,
    };
    log_place_set(place, &plan);
    memcpy(plan.node_id, saving->node_id, sizeof(plan.node_id));
    return oplog_open(&plan, error);
}

/* Under a stop. Positions go on where a log follows a log: what is known of slots stays. The old
 * log's memory must not seem to be data until it is freed: that would evict keys. */
static void attach(const struct log_switch *change, struct oplog *log) {
    struct node *node = &change->saving->server->node;
    atomic_store(&node->counters.former_log_bytes,
                 change->old == NULL ? 0 : node_log_memory_all(node));
    bool goes_on = change->old != NULL && log != NULL;
    node_state_writable(node)->log = log;
    replication_set_log(change->saving->server->replication, log);
    node_state_writable(node)->log_memory =
        change->kind == SAVING_LOG_MEMORY ? change->folder : NULL;
    node_state_writable(node)->log_gates = false;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (!goes_on) {
            gate_forget_position(node->workers[i]);
            recording_configure(node->workers[i]);
        }
        loop_wake(node->workers[i]->loop);
    }
}

/* A replica's snapshot starts at its applied position, which must lie within the log. A replica
 * without a log receives nothing, so its data is the state at the start of its first log. */
static void align_replica(struct node *node, uint64_t begin) {
    if (node_state(node)->is_replica) {
        applying_flush(node_state(node)->applying);
        applying_drain(node);
        applying_reap(node_state(node)->applying);
        applying_begin(node_state(node)->applying, begin);
    }
}

/* Opens the next log, if any, and makes it the node's log. Runs under a stop, while no link appends
 * to node_state.log. */
static void switch_locked(struct log_switch *change) {
    struct saving *saving = change->saving;
    struct node *node = &saving->server->node;
    for (uint32_t i = 0; node_state(node)->log != NULL && i < node->worker_count; i++) {
        gate_append(node->workers[i]);
    }
    struct oplog *next = NULL;
    if (change->kind != SAVING_LOG_NONE) {
        struct log_place place = place_of_next(change);
        const struct history_origin origin = place.origin;
        next = open_next(change, &place, &change->error);
        if (next == NULL) {
            return;
        }
        saving->history = origin.history;
        if (change->old == NULL) {
            replication_lineage_begin(saving->server->replication, &origin.history, origin.begin);
            align_replica(node, place.begin);
        } else if (!place.is_continued) {
            replication_lineage_turn(saving->server->replication, &origin.history, origin.begin);
        }
    }
    attach(change, next);
    saving->log = next;
    saving->log_folder = change->folder;
    saving->log_kind = change->kind;
}

/* Under a stop. */
static void switch_log(void *context) {
    struct log_switch *change = context;
    const struct saving_links *links = &change->saving->links;
    links->lock(links->context);
    switch_locked(change);
    links->unlock(links->context);
}

/* No image is being taken meanwhile: its positions are the log's. */
static void switch_in_turn(struct log_switch *change) {
    struct node *node = &change->saving->server->node;
    cutting_turn_take(&node->cutting_turn);
    stop_visit(node, switch_log, change);
    cutting_turn_give(&node->cutting_turn);
}

static void tell_links(const struct saving *saving) {
    saving->links.set_log(saving->links.context,
                          &(struct served_log){
                              .log = saving->log,
                              .folder = saving->log_folder,
                              .is_memory = saving->log_kind == SAVING_LOG_MEMORY,
                          });
}

/* Nobody uses the old log any more. */
static int close_old(const struct log_switch *change) {
    change->saving->end = oplog_end_position(change->old);
    change->saving->history = oplog_origin(change->old).history;
    int error = oplog_close(change->old);
    folder_close(change->saving, change->old_folder, change->old_kind);
    atomic_store(&change->saving->server->node.counters.former_log_bytes, 0);
    return error;
}

static struct log_switch switch_of(struct saving *saving, enum saving_log_kind kind) {
    return (struct log_switch){
        .saving = saving,
        .kind = kind,
        .old = saving->log,
        .old_folder = saving->log_folder,
        .old_kind = saving->log_kind,
    };
}

bool saving_log_begin(struct saving *saving, enum saving_log_kind kind, int *closing,
                      struct buffer *report) {
    struct log_switch change = switch_of(saving, kind);
    change.folder = folder_open(saving, kind, report);
    if (change.folder == NULL) {
        return false;
    }
    switch_in_turn(&change);
    if (change.error != 0) {
        buffer_format(report, "cannot open an append-only log in %s: %s",
                      kind == SAVING_LOG_MEMORY ? "memory"
                                                : saving_temporary_log(saving->server).text,
                      strerror(-change.error));
        folder_close(saving, change.folder, kind);
        return false;
    }
    tell_links(saving);
    int error = 0;
    if (change.old != NULL) {
        error = close_old(&change);
    } else if (change.old_folder != NULL) {
        folder_close(saving, change.old_folder, change.old_kind); /* A change of its log failed. */
    }
    if (closing != NULL) {
        *closing = error;
    }
    return true;
}

int saving_log_end(struct saving *saving, enum saving_log_kind next) {
    struct buffer report = BUFFER_EMPTY;
    int error = 0;
    if (next == SAVING_LOG_MEMORY && saving_log_begin(saving, next, &error, &report)) {
        return error;
    }
    buffer_free(&report);
    struct log_switch change = switch_of(saving, SAVING_LOG_NONE);
    switch_in_turn(&change);
    tell_links(saving);
    return close_old(&change);
}

int saving_log_close(struct saving *saving) {
    struct log_switch change = switch_of(saving, SAVING_LOG_NONE);
    saving->log = NULL;
    return close_old(&change);
}

/* ---- for replicas ---- */

/* Adds the log's segments and the standby site's needs to a retention. Returns the segments, which
 * the caller frees after the trim. */
static struct oplog_segment *retention_fill(struct retention *retention, struct saving *saving,
                                            struct oplog *log) {
    struct oplog_segment *segments = oplog_segments(log, &retention->segments_count);
    retention->segments = segments;
    retention->sites.possible = quorum_standby(&saving->server->node.quorum).retained_from;
    return segments;
}

void saving_log_trim(struct saving *saving) {
    if (saving->log == NULL || saving->log_kind != SAVING_LOG_KEPT) {
        return;
    }
    struct retention retention = {
        /* Whoever comes reads what is written, and begins there. */
        .end = oplog_written_position(saving->log),
        .snapshot = saving->step.kept_from,
        .backlog_min = saving_undo_passed(saving),
    };
    replication_absent_release(saving->server->replication, retention.backlog_min,
                               saving->server->options->cluster.enabled);
    struct oplog_segment *segments = retention_fill(&retention, saving, saving->log);
    retention.is_short = saving_disk_is_short(saving);
    retention.connected_min = saving_disk_connected_min(saving, retention.end);
    retention.sites.bytes_max = saving_disk_site_bytes(saving, retention.is_short);
    if (retention.is_short) {
        oplog_renew(saving->log);
    }
    saving_undo_trim(saving, &retention,
                     replication_trim(saving->server->replication, &retention, false));
    saving_absent_record(saving);
    memory_free(segments);
}

void saving_trim_memory_log(struct saving *saving, struct oplog *log) {
    /* The end is read first: a snapshot that begins afterward needs nothing before it. */
    struct retention retention = {.end = oplog_written_position(log)};
    retention.snapshot = atomic_load(&saving->spool.needed_from);
    if (retention.snapshot == SAVING_SPOOL_UNDECIDED) {
        return;
    }
    struct oplog_segment *segments = retention_fill(&retention, saving, log);
    const uint64_t position = replication_trim(saving->server->replication, &retention, true);
    oplog_trim(log, retention_skip_large_frame(&retention, position, SAVING_MEMORY_SEGMENT_MAX));
    /* repl-backlog-size may have changed since the WAL was opened. */
    const uint64_t backlog_bytes = replication_settings(saving->server->replication).backlog_bytes;
    oplog_set_segment_bytes(log, saving_memory_segment_bytes(backlog_bytes));
    oplog_renew(log); /* The current segment cannot be trimmed, even if no write follows. */
    memory_free(segments);
    if (retention.snapshot != RETENTION_NOBODY) {
        mutex_lock(&saving->mutex);
        pthread_cond_broadcast(&saving->changed); /* For saving_spool_step(). */
        mutex_unlock(&saving->mutex);
    }
}

/* ---- the log that is kept ---- */

/* Makes replies wait for the WAL, and appends the workers' pending writes. Also applies appendfsync
 * and log-direct, which may have changed since the WAL was opened. Runs with the workers
 * stopped. */
static void let_log_gate(void *context) {
    struct saving *saving = context;
    oplog_set_sync(saving->log, saving_sync(saving_options(saving)));
    oplog_set_direct(saving->log, saving_direct(saving_options(saving)));
    node_state_writable(&saving->server->node)->log_gates = true;
    for (uint32_t i = 0; i < saving->server->node.worker_count; i++) {
        gate_append(saving->server->node.workers[i]);
        gate_follow(saving->server->node.workers[i]);
    }
    worker_configure_all(&saving->server->node); /* write-quorum auto takes effect. */
}

/* Makes HOME the directory that startup uses, and records this server as the owner of its names. */
static void move_home(struct saving *saving, const struct disk *home) {
    mutex_lock(&saving->marker_mutex); /* The replicator may still be creating a sync marker. */
    disk_close(&saving->home);
    saving->home = *home;
    mutex_unlock(&saving->marker_mutex);
    directory_claim_record(saving->claim, &saving->home);
}

/* Opens a directory again as HOME, with the names that a WAL is to have there. On success, the
 * caller either moves there or cancels the claim. */
static bool choose_home(struct saving *saving, const struct disk *directory, const char *path,
                        struct disk *home, struct buffer *report) {
    const int error = disk_reopen(home, directory);
    if (error != 0) {
        buffer_format(report, "cannot open the directory: %s", strerror(-error));
        return false;
    }
    if (saving->claim->is_owner &&
        (disk_is_at(&saving->home, path) || strcmp(path, saving->start_dir) == 0)) {
        return true;
    }
    const struct claim_request request = {.snapshot = saving->start_name, .needs_wal = true};
    if (directory_claim_choose(saving->claim, home, &request, report) != 0) {
        disk_close(home);
        return false;
    }
    return true;
}

bool saving_log_claim_home(struct saving *saving, struct buffer *report) {
    struct disk home;
    if (saving->claim->is_owner) {
        return true;
    }
    if (!choose_home(saving, &saving->home, saving->start_dir, &home, report)) {
        return false;
    }
    move_home(saving, &home);
    return true;
}

/* Makes the temporary WAL permanent, and its directory the one that startup uses. */
bool saving_log_keep(struct saving *saving, bool *leaves, struct buffer *report) {
    struct disk home;
    if (!choose_home(saving, &saving->place, saving->dir, &home, report)) {
        return false;
    }
    bool is_home = strcmp(saving->dir, saving->start_dir) == 0;
    enum log_folder_kept kept =
        log_folder_keep(&home, saving_temporary_log(saving->server).text, is_home, report);
    if (kept != LOG_FOLDER_KEPT) {
        *leaves = kept == LOG_FOLDER_LEFT && is_home;
        buffer_format(report, " (in %s)", saving->dir);
        if (*leaves) {
            move_home(saving, &home); /* The WAL that was left has these names. */
        } else {
            directory_claim_cancel(saving->claim);
            disk_close(&home);
        }
        return false;
    }
    move_home(saving, &home);
    saving->log_kind = SAVING_LOG_KEPT;
    saving->absent_is_recorded = false;
    /* The log is where its base is: a start looks for both there. */
    memory_free(saving->start_dir);
    saving->start_dir = memory_copy_string(saving->dir);
    memcpy(saving->start_name, saving->name, sizeof(saving->start_name));
    saving->new_is_for_start = true;
    stop_visit(&saving->server->node, let_log_gate, saving);
    /* Writes since the snapshot were acknowledged without waiting for the WAL. Sync them before
     * INFO reports that it is enabled. A failure is reported and retried like any other WAL
     * error. */
    oplog_sync_wait(saving->log);
    return true;
}
