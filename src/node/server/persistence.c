#include "node/server/persistence.h"

#include "base/io/clock.h"
#include "base/io/files.h"
#include "base/io/memory_disk.h"
#include "base/io/mutex_ranks.h"
#include "base/io/own_file.h"
#include "base/io/signals.h"
#include "base/io/thread.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/numbers.h"
#include "core/oplog/recovery.h"
#include "core/oplog/segments.h"
#include "node/cluster/cluster_claims.h"
#include "node/config/config_overrides.h"
#include "node/config/config_persistence.h"
#include "node/replication/following/replica.h"
#include "node/replication/replicator.h"
#include "node/server/first_import.h"
#include "node/server/redis_data.h"
#include "node/server/start_names.h"
#include "node/server/start_step.h"
#include "node/snapshot/log_folder.h"
#include "node/snapshot/log_place.h"
#include "node/snapshot/private_files.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/sync_marker.h"
#include "node/snapshot/window_status.h"
#include "node/worker/connection/gate.h"
#include "node/worker/slots/loading.h"
#include "node/worker/slots/memory_warning.h"
#include "node/worker/state/progress.h"
#include "node/worker/store/recording.h"

#include <errno.h>
#include <string.h>
#include <sysexits.h>

#define PROGRESS_US (2 * INT64_C(1000000)) /* between two lines about it */
#define MIB (UINT64_C(1024) * 1024)
#define BASE_LOOK_MS 10

struct persistence {
    struct disk folder; /* dir */
    bool has_folder;
    struct directory_claim claim;
    struct disk *log_folder; /* NULL: the log is not used, or saving owns it */
    struct snapshot_reader *snapshot;
    struct loading *loading; /* NULL: the log is being checked, or cannot be loaded */
    struct thread checker;   /* reads the log once, before anything is loaded */
    bool has_checker;
    struct mutex mutex;
    pthread_cond_t changed;
    bool is_checked; /* with the mutex; then code and what follows are the main thread's again */
    int code;        /* why it cannot be loaded */
    atomic_bool is_given_up;
    atomic_uint_least64_t checked_bytes; /* of the log */
    uint64_t to_check_bytes;
    struct first_import *import; /* NULL: none is running. Set under a stop */
    bool has_looked_for_import;
    bool has_imported;
    bool has_skipped; /* unsupported data in that import */
    struct import_result imported;
    uint64_t imported_bytes;
    int64_t began_us;
    int64_t told_us;        /* when progress was logged, or the start */
    struct history history; /* recovered */
    uint64_t end;
    struct lineage lineage;                     /* up to that history */
    unsigned char node_id[OPLOG_NODE_ID_BYTES]; /* zeros: none was recovered */
    bool is_partial; /* the log could not be read: others are to have what it held */
    uint64_t snapshot_bytes;
    char snapshot_name[DISK_NAME_BYTES_MAX];
    int64_t previous_window_s; /* window_status.h */
    bool is_found;             /* a snapshot or a log */
    bool is_implied_off;       /* the WAL is off only because of save "" */
    struct redis_data redis;
};

/* The exit code: what cannot be read is another thing than what makes no sense. */
static int complain(const char *what, const struct buffer *report, bool is_unreadable) {
    log_warning("%s: %.*s", what, (int)report->length, report->bytes);
    return is_unreadable ? EX_IOERR : EX_SOFTWARE;
}

/* ---- what there is ---- */

/* The log behind it is going to be trimmed. If the server before could not sync its name, a loss of
 * power would take it then. */
static int settle_snapshot(const struct persistence *persistence) {
    int error = persistence->folder.sync_names(persistence->folder.context);
    if (error != 0) {
        log_warning("Cannot fsync the snapshot directory: %s", strerror(-error));
    }
    return error == 0 ? 0 : EX_IOERR;
}

static int find_snapshot(const struct server *server, struct persistence *persistence) {
    char *name = persistence->snapshot_name;
    saving_file_name(server->options->server.dbfilename, name);
    if (file_is_absent(name)) {
        return 0;
    }
    struct buffer report = BUFFER_EMPTY;
    enum snapshot_read_status status =
        snapshot_reader_open(&persistence->folder, name, &persistence->snapshot, &report);
    int code = status == SNAPSHOT_READ_DONE
                   ? 0
                   : complain("Cannot load the snapshot", &report, status == SNAPSHOT_READ_FAILED);
    buffer_free(&report);
    if (code != 0 && own_file_check(&persistence->folder, name, OWN_FILE_MAGIC) == 0) {
        log_warning("%s is not a Tarn snapshot. Move it elsewhere, or set a different dbfilename.",
                    name);
    }
    if (code == 0) {
        code = settle_snapshot(persistence);
    }
    if (code == 0) {
        const struct snapshot_reader *snapshot = persistence->snapshot;
        persistence->history = snapshot->header.history;
        memcpy(persistence->node_id, snapshot->header.node_id, sizeof(persistence->node_id));
        persistence->end = snapshot->end.end;
        persistence->is_found = true;
        persistence->snapshot_bytes = snapshot->end.size_bytes;
    }
    return code;
}

/* Opens or creates the WAL directory, and locks it. Returns 0 or an exit code. */
static int claim_log(const struct server *server, struct persistence *persistence) {
    const struct disk_name name = server_file_name(server, SAVING_LOG);
    struct disk *folder = memory_alloc_zeroed(sizeof(*folder));
    int error = disk_make_inside(folder, &persistence->folder, name.text);
    if (error != 0) {
        memory_free(folder);
        log_warning("Cannot open the directory %s: %s", name.text, strerror(-error));
        return EX_CANTCREAT;
    }
    persistence->log_folder = folder;
    error = folder->lock(folder->context);
    if (error != 0) {
        log_warning("The directory %s in %s is in use by another server: %s. Stop that server, or "
                    "upgrade it if it is to share the directory.",
                    name.text, server->options->server.dir, strerror(-error));
        return EX_UNAVAILABLE;
    }
    return 0;
}

static bool take_frame(void *context, const struct oplog_frame *frame) {
    struct persistence *persistence = context;
    atomic_fetch_add_explicit(&persistence->checked_bytes, frame->content.length,
                              memory_order_relaxed);
    return !atomic_load_explicit(&persistence->is_given_up, memory_order_relaxed);
}

/* What the log knows of where its data comes from. */
static void lineage_recovered(struct persistence *persistence,
                              const struct oplog_recovery *recovery) {
    persistence->lineage.count = 0;
    for (size_t i = 0; i < recovery->histories_count && !recovery->is_behind; i++) {
        const struct oplog_recovery_history *found = &recovery->histories[i];
        if (found->is_unrelated) {
            persistence->lineage.count = 0;
        }
        lineage_add(&persistence->lineage, &found->history, found->begin);
    }
}

/* A replica gets from its primary what it cannot read: a log without the snapshot that it goes on
 * from is that of a sync that did not come to its end. The snapshot stands for itself. */
static int begin_without_log(struct persistence *persistence) {
    struct buffer report = BUFFER_EMPTY;
    persistence->is_partial = true;
    disk_close(persistence->log_folder);
    int error = log_folder_put_away(&persistence->folder, false, &report) ? 0 : -EIO;
    error = error != 0 ? error
                       : disk_make_inside(persistence->log_folder, &persistence->folder,
                                          disk_name(&persistence->folder, SAVING_LOG).text);
    if (error != 0) {
        memory_free(persistence->log_folder);
        persistence->log_folder = NULL;
        log_warning("Cannot create a new append-only log: %.*s%s", (int)report.length, report.bytes,
                    report.length == 0 ? strerror(-error) : "");
    }
    buffer_free(&report);
    return error == 0 ? 0 : EX_IOERR;
}

/* Others may be where the snapshot ends, and go on from there. */
static bool has_shared_history(const struct persistence *persistence) {
    return persistence->snapshot != NULL && persistence->snapshot->header.is_shared;
}

/* As far as it is known. */
static struct start_found found_of(const struct server *server) {
    const struct persistence *persistence = server->persistence;
    return (struct start_found){
        .is_replica = server->options->server.replicaof.count > 0,
        .is_clustered = server->options->cluster.enabled,
        .has_history = !history_is_none(&persistence->history),
        .has_log = persistence->log_folder != NULL,
        .is_shared = has_shared_history(persistence),
        .is_imported = persistence->has_imported,
        .lacks_log = persistence->is_partial,
    };
}

/* Whether the WAL was begun by a sync whose snapshot was never saved. */
static bool is_log_of_unfinished_sync(const struct server *server) {
    const struct persistence *persistence = server->persistence;
    struct segments segments = SEGMENTS_EMPTY;
    const bool lacks_snapshot = segments_read(&segments, persistence->log_folder) == 0 &&
                                segments.count > 0 &&
                                segments.found[0].name.first > persistence->end;
    segments_free(&segments);
    return lacks_snapshot && !file_is_absent(server_file_name(server, SYNC_MARKER_NAME).text);
}

/* Reads the whole log and cuts a torn tail, before anything is loaded. */
static int check_log(const struct server *server, struct persistence *persistence) {
    struct oplog_recovery_plan plan = {
        .disk = persistence->log_folder,
        .from = persistence->end,
        .history = persistence->snapshot == NULL ? NULL : &persistence->history,
        .is_torn_refused = !server->options->server.aof_load_truncated,
        .apply = take_frame,
        .context = persistence,
    };
    struct oplog_recovery recovery;
    enum oplog_status status = oplog_recover(&plan, &recovery);
    const struct start_found found = found_of(server);
    int code = 0;
    if (status == OPLOG_STOPPED) {
        code = EX_TEMPFAIL;
    } else if (status == OPLOG_DAMAGED && !found.is_clustered &&
               is_log_of_unfinished_sync(server)) {
        /* check_sync_marker() stops a primary. Deleting the marker must then be enough. */
        log_warning("The keys of the last sync were never saved, so its append-only log cannot be "
                    "loaded. Moving that log to %s. %s",
                    server_file_name(server, SAVING_LOG_OLD).text,
                    persistence->snapshot == nullptr ? "No snapshot is left."
                                                     : "Only an earlier snapshot is left.");
        code = begin_without_log(persistence);
    } else if (status == OPLOG_DAMAGED && start_may_lack_log(&found)) {
        log_warning("The append-only log cannot be loaded. Moving it to %s and resyncing from the "
                    "primary: %.*s",
                    server_file_name(server, SAVING_LOG_OLD).text, (int)recovery.report.length,
                    recovery.report.bytes);
        code = begin_without_log(persistence);
    } else if (status != OPLOG_DONE) {
        code =
            complain("Cannot load the append-only log", &recovery.report, status == OPLOG_FAILED);
        if (status == OPLOG_TORN) {
            log_warning("To start without the unreadable writes, set aof-load-truncated yes");
        }
        if (!server->options->server.appendonly) {
            log_warning("appendonly is no. To start from the snapshot alone and discard later "
                        "writes, rename the directory %s",
                        server_file_name(server, SAVING_LOG).text);
        }
    } else {
        if (recovery.report.length > 0) {
            log_warning("Append-only log: %.*s", (int)recovery.report.length,
                        recovery.report.bytes);
        }
        persistence->history = recovery.history;
        lineage_recovered(persistence, &recovery);
        if (recovery.is_found && !recovery.is_behind) {
            memcpy(persistence->node_id, recovery.node_id, sizeof(persistence->node_id));
        }
        persistence->end = recovery.end;
        persistence->is_found = persistence->is_found || recovery.is_found;
    }
    oplog_recovery_free(&recovery);
    return code;
}

static void check(void *context) {
    const struct server *server = context;
    struct persistence *persistence = server->persistence;
    persistence->code = check_log(server, persistence);
    mutex_lock(&persistence->mutex);
    persistence->is_checked = true;
    pthread_cond_signal(&persistence->changed);
    mutex_unlock(&persistence->mutex);
}

/* What is going to be checked: as good as exact, since what a crash left may have room set
 * aside. */
static uint64_t bytes_to_check(const struct persistence *persistence) {
    struct segments segments = SEGMENTS_EMPTY;
    uint64_t bytes = 0;
    if (segments_read(&segments, persistence->log_folder) == 0 && segments.count > 0) {
        const struct segment_found *last = &segments.found[segments.count - 1];
        uint64_t end = last->name.first + last->size;
        bytes = end > persistence->end ? end - persistence->end : 0;
    }
    segments_free(&segments);
    return bytes;
}

/* Whether the WAL directory has segments, or cannot be read. */
static bool has_wal(const struct persistence *persistence) {
    struct segments segments = SEGMENTS_EMPTY;
    bool has_log = persistence->log_folder != NULL &&
                   (segments_read(&segments, persistence->log_folder) != 0 || segments.count > 0);
    segments_free(&segments);
    return has_log;
}

/* Looks at the files of Redis. Refuses to start if Redis has written to them although there is Tarn
 * data, because the operator must choose between the two. */
static int check_redis_files(const struct server *server, struct persistence *persistence) {
    persistence->redis = (struct redis_data){.options = server->options,
                                             .config = server->config,
                                             .claim = &persistence->claim,
                                             .home = &persistence->folder,
                                             .has_wal = has_wal(persistence)};
    persistence->redis.has_own_data = persistence->redis.has_wal || persistence->snapshot != NULL;
    struct buffer report = BUFFER_EMPTY;
    const int code = redis_data_check(&persistence->redis, &report);
    if (code != 0) {
        log_warning("%.*s", (int)report.length, report.bytes);
    }
    buffer_free(&report);
    return code;
}

/* Refuses to start as a primary with data that may end in the middle of a full sync. Call it
 * after the WAL has been checked. */
static int check_sync_marker(const struct server *server) {
    const struct start_found found = found_of(server);
    const struct disk_name marker = server_file_name(server, SYNC_MARKER_NAME);
    if (start_role(&found) != START_AS_PRIMARY || file_is_absent(marker.text) ||
        sync_marker_is_covered(&server->persistence->folder, server->persistence->end)) {
        return 0;
    }
    log_warning("This server stopped during a full sync, so its data may be "
                "incomplete. To sync again, start it with --replicaof HOST PORT. To serve the data "
                "as it is, delete the file %s in %s.",
                marker.text, server->options->server.dir);
    return EX_DATAERR;
}

static int start_check(struct server *server) {
    struct persistence *persistence = server->persistence;
    persistence->to_check_bytes = bytes_to_check(persistence);
    int error = thread_start(&persistence->checker, THREAD_LOG_CHECK, check, server);
    if (error != 0) {
        log_warning("Cannot start the thread that checks the append-only log: %s", strerror(error));
        return EX_OSERR;
    }
    persistence->has_checker = true;
    return 0;
}

static bool wait_for_check(struct persistence *persistence, int64_t timeout_ms) {
    if (!persistence->has_checker) {
        return true;
    }
    int64_t until_us = clock_monotonic_us() + timeout_ms * 1000;
    mutex_lock(&persistence->mutex);
    while (!persistence->is_checked &&
           clock_condition_wait(&persistence->changed, &persistence->mutex, until_us)) {
    }
    bool is_checked = persistence->is_checked;
    mutex_unlock(&persistence->mutex);
    return is_checked;
}

static void join_check(struct persistence *persistence) {
    if (persistence->has_checker) {
        thread_join(&persistence->checker);
        persistence->has_checker = false;
    }
}

static uint64_t snapshot_end(const struct persistence *persistence) {
    return persistence->snapshot == NULL ? 0 : persistence->snapshot->end.end;
}

/* Chooses the names of the server's files, and checks them before anything is changed. */
static int choose_names(struct server *server, struct log_folder *log) {
    struct persistence *persistence = server->persistence;
    struct buffer report = BUFFER_EMPTY;
    const int code = start_names_choose(server->options, &persistence->claim, &persistence->folder,
                                        log, &report);
    if (code != 0) {
        log_warning("In %s: %.*s. Nothing was changed.", server->options->server.dir,
                    (int)report.length, report.bytes);
    }
    buffer_free(&report);
    memcpy(server->file_prefix, persistence->folder.prefix, sizeof(server->file_prefix));
    directory_claim_temporary_prefix(server->options->server.dbfilename, server->temporary_prefix);
    return code;
}

int persistence_claim(struct server *server) {
    struct persistence *persistence = memory_alloc_zeroed(sizeof(*persistence));
    server->persistence = persistence;
    mutex_init(&persistence->mutex, MUTEX_LOG_CHECK);
    clock_condition_init(&persistence->changed);
    directory_claim_init(&persistence->claim, server->options);
    persistence->is_implied_off = config_persistence_is_implied_off(server->config);
    int error = disk_open(&persistence->folder, ".");
    if (error != 0) {
        log_warning("Cannot open the directory %s: %s", server->options->server.dir,
                    strerror(-error));
        return EX_CANTCREAT;
    }
    persistence->has_folder = true;
    struct log_folder log;
    int code = choose_names(server, &log);
    return code == 0 && log.is_there ? claim_log(server, persistence) : code;
}

int persistence_prepare(struct server *server) {
    struct persistence *persistence = server->persistence;
    persistence->began_us = clock_monotonic_us();
    persistence->told_us = persistence->began_us;
    directory_claim_record(&persistence->claim, &persistence->folder);
    if (persistence->log_folder != NULL) {
        saving_reserve_make_way(persistence->log_folder, server_file_name(server, SAVING_LOG).text);
    }
    loading_announce(&server->node);
    int error = saving_remove_unfinished(server, &persistence->folder);
    if (error != 0) {
        log_warning("Cannot read the directory %s: %s", server->options->server.dir,
                    strerror(-error));
        return EX_IOERR;
    }
    random_seed_bytes(server->replication->node_id, sizeof(server->replication->node_id));
    int code = find_snapshot(server, persistence);
    if (code == 0 && persistence->log_folder == NULL && server->options->server.appendonly) {
        code = claim_log(server, persistence);
    }
    if (code == 0) {
        code = check_redis_files(server, persistence);
    }
    /* Where none is wanted any more, what it has acknowledged is loaded all the same. */
    if (code == 0 && persistence->log_folder != NULL) {
        code = start_check(server);
    }
    return code;
}

/* Under a stop. */
static void begin_loading(void *context) {
    struct server *server = context;
    struct persistence *persistence = server->persistence;
    uint64_t log_bytes = persistence->end - snapshot_end(persistence);
    persistence->loading = loading_begin(&(struct loading_plan){
        .node = &server->node,
        .snapshot = persistence->snapshot,
        .log = persistence->log_folder,
        .log_from = snapshot_end(persistence),
        .log_to = persistence->end,
        .bytes = persistence->snapshot_bytes + log_bytes,
    });
}

/* Read twice, once to be checked and once to be loaded, the log counts twice. */
void persistence_progress(const struct server *server, struct persistence_progress *progress) {
    const struct persistence *persistence = server->persistence;
    const struct loading *loading = persistence->loading;
    *progress = (struct persistence_progress){
        .began_us = persistence->began_us,
        .total_bytes = persistence->snapshot_bytes + 2 * persistence->to_check_bytes,
        .done_bytes = atomic_load(&persistence->checked_bytes),
    };
    if (persistence->has_imported) {
        /* A snapshot of it is being written. */
        progress->total_bytes = persistence->imported_bytes;
        progress->done_bytes = persistence->imported_bytes;
    } else if (persistence->import != NULL) {
        progress->total_bytes = first_import_bytes(persistence->import);
        progress->done_bytes = first_import_bytes_done(persistence->import);
    } else if (loading != NULL) {
        progress->total_bytes = progress->done_bytes + loading->plan.bytes;
        progress->done_bytes += atomic_load(&loading->bytes_done);
    }
    if (progress->done_bytes > progress->total_bytes) {
        progress->done_bytes = progress->total_bytes;
    }
}

static void tell_progress(struct persistence *persistence) {
    int64_t now_us = clock_monotonic_us();
    if (now_us - persistence->told_us < PROGRESS_US) {
        return;
    }
    persistence->told_us = now_us;
    const struct loading *loading = persistence->loading;
    const struct first_import *import = persistence->import;
    if (import != NULL) {
        log_notice("Importing: %llu of %llu MiB",
                   (unsigned long long)(first_import_bytes_done(import) / MIB),
                   (unsigned long long)(first_import_bytes(import) / MIB));
        return;
    }
    if (loading == NULL) {
        log_notice("Checking the append-only log: %llu of %llu MiB",
                   (unsigned long long)(atomic_load(&persistence->checked_bytes) / MIB),
                   (unsigned long long)(persistence->to_check_bytes / MIB));
        return;
    }
    uint64_t done = atomic_load(&loading->bytes_done);
    log_notice("Loading: %llu of %llu MiB, %llu keys from snapshots, %llu WAL records",
               (unsigned long long)(done / MIB), (unsigned long long)(loading->plan.bytes / MIB),
               (unsigned long long)atomic_load(&loading->keys),
               (unsigned long long)atomic_load(&loading->effects));
}

/* Under a stop. */
static void begin_import(void *context) {
    struct server *server = context;
    struct persistence *persistence = server->persistence;
    persistence->import = first_import_begin(server, &persistence->redis, &persistence->code);
}

/* Under a stop. */
static void end_import(void *context) {
    struct persistence *persistence = ((struct server *)context)->persistence;
    persistence->imported_bytes = first_import_bytes(persistence->import);
    persistence->has_imported = true;
    persistence->import = NULL;
}

/* Where nothing was found that could be loaded. True: there is nothing more to wait for. */
static bool is_imported(struct server *server, int64_t timeout_ms) {
    struct persistence *persistence = server->persistence;
    const struct start_found found = found_of(server);
    bool is_wanted = !persistence->is_found && start_may_import(&found) &&
                     !atomic_load(&persistence->loading->has_failed);
    if (is_wanted && !persistence->has_looked_for_import) {
        persistence->has_looked_for_import = true;
        stop_visit(&server->node, begin_import, server);
    }
    struct first_import *import = persistence->import;
    if (import == NULL) {
        return true;
    }
    if (!first_import_wait(import, timeout_ms)) {
        return false;
    }
    stop_visit(&server->node, end_import, server);
    persistence->code = first_import_end(import, &persistence->imported, &persistence->has_skipped);
    return true;
}

bool persistence_wait(struct server *server, int64_t timeout_ms) {
    struct persistence *persistence = server->persistence;
    tell_progress(persistence);
    if (persistence->loading == NULL) {
        if (!wait_for_check(persistence, timeout_ms)) {
            return false;
        }
        join_check(persistence);
        persistence->code = persistence->code != 0 ? persistence->code : check_sync_marker(server);
        if (persistence->code != 0) {
            return true;
        }
        stop_visit(&server->node, begin_loading, server);
    }
    return loading_wait(persistence->loading, timeout_ms) && is_imported(server, timeout_ms);
}

/* ---- from loaded to running ---- */

/* Fills in the options of a WAL plan, whose context is the node. Runs under a stop, because the
 * cluster's overrides can change options during startup. */
static void read_log_options(void *context) {
    struct oplog_plan *log = context;
    const struct node *node = log->context;
    const struct server_options *options = &node->server->options->server;
    log->sync = saving_sync(options);
    log->direct = saving_direct(options);
    log->segment_bytes = saving_segment_bytes(options);
}

/* Like read_log_options(), for a WAL in memory, to which the disk options do not apply. */
static void read_memory_log_options(void *context) {
    struct oplog_plan *log = context;
    const struct node *node = log->context;
    const struct server_options *options = &node->server->options->server;
    log->sync = OPLOG_SYNC_NO;
    log->direct = OPLOG_DIRECT_NO;
    log->segment_bytes = saving_memory_segment_bytes((uint64_t)options->repl_backlog_size);
}

/* Opens the WAL after the recovered data. Returns 0 or an exit code. */
static int open_log(struct server *server, struct saving_plan *plan) {
    struct persistence *persistence = server->persistence;
    const struct start_found found = found_of(server);
    bool goes_on = start_goes_on(&found);
    struct oplog_plan log = {
        .disk = persistence->log_folder,
        .progress = progress_of_log,
        .context = &server->node,
    };
    stop_visit(&server->node, plan->log_is_memory ? read_memory_log_options : read_log_options,
               &log);
    memcpy(log.node_id, plan->node_id, sizeof(log.node_id));
    struct log_place place = log_place_recovered(&persistence->lineage, persistence->end, goes_on);
    log_place_set(&place, &log);
    /* Earlier versions converted files of Redis to snapshots at position 0. A log that goes on from
     * one must not look like the log of a node that began empty (core/undo/bases.h). */
    const struct snapshot_reader *snapshot = persistence->snapshot;
    log.is_unrelated = log.begin == 0 && history_is_none(&log.parent) && snapshot != NULL &&
                       snapshot->end.raw_bytes > 0;
    int error = 0;
    plan->log = oplog_open(&log, &error);
    if (plan->log == NULL) {
        log_warning("Cannot create the append-only log in %s: %s",
                    server_file_name(server, SAVING_LOG).text, strerror(-error));
        return EX_IOERR;
    }
    plan->log_folder = persistence->log_folder;
    persistence->log_folder = NULL;
    plan->history = log.history;
    if (!goes_on) {
        replication_lineage_turn(server->replication, &log.history, log.begin);
    }
    return 0;
}

/* Who has others, or a primary, has a log where it keeps none, too: in memory, from the snapshot
 * on. */
static int open_memory_log(struct server *server, struct saving_plan *plan) {
    struct persistence *persistence = server->persistence;
    persistence->log_folder = memory_alloc_zeroed(sizeof(struct disk));
    memory_disk_open(persistence->log_folder);
    plan->log_is_memory = true;
    return open_log(server, plan);
}

struct beginning {
    struct server *server;
    struct oplog *log;
    const struct disk *memory; /* of the log, or NULL */
};

/* Gives the workers the WAL, under a stop. appendfsync may have changed since it was opened. */
static void attach_log(void *context) {
    const struct beginning *beginning = context;
    struct node *node = &beginning->server->node;
    node_state_writable(node)->log = beginning->log;
    replication_set_log(beginning->server->replication, beginning->log);
    node_state_writable(node)->log_memory = beginning->memory;
    node_state_writable(node)->log_gates = beginning->log != NULL && beginning->memory == NULL;
    if (node_state(node)->log_gates) {
        oplog_set_sync(beginning->log, saving_sync(&beginning->server->options->server));
    }
    for (uint32_t i = 0; i < node->worker_count; i++) {
        recording_configure(node->workers[i]);
        gate_follow(node->workers[i]);
    }
}

/* Leaves a marker if a replica has put its WAL away and has no snapshot, as after a crash during a
 * full sync from Tarn. Without it, the node would pass for a new one, and be promoted empty. */
static void mark_lost_copy(struct server *server) {
    const struct persistence *persistence = server->persistence;
    if (persistence->is_partial && persistence->snapshot == nullptr &&
        !server->options->cluster.enabled && server->options->server.appendonly) {
        const int error = saving_create_sync_marker(atomic_load(&server->saving));
        if (error != 0) {
            log_warning("Cannot create the file %s: %s",
                        server_file_name(server, SYNC_MARKER_NAME).text, strerror(-error));
        }
    }
}

/* Gives the node its first role. After an interrupted sync, a replica stays incomplete. Under a
 * stop. */
static void begin_role(void *context) {
    struct server *server = context;
    const struct option_list *replicaof = &server->options->server.replicaof;
    const struct start_found found = found_of(server);
    enum start_role role = start_role(&found);
    const bool has_marker = !file_is_absent(server_file_name(server, SYNC_MARKER_NAME).text);
    int64_t port = 0;
    if (has_marker && !found.is_clustered) {
        saving_note_sync_marker(atomic_load(&server->saving));
    }
    if (role == START_AS_PRIMARY) {
        return;
    }
    if (role != START_AS_REPLICA) {
        replica_wait(server->replica);
        if (has_marker) {
            log_warning("A sync from the primary was interrupted. This node cannot be promoted "
                        "until it has synced again.");
            replica_resume_sync(server->replica);
        } else if (role == START_AND_WAIT_LACKING) {
            replica_lacks(server->replica);
        }
        return;
    }
    if (has_marker) {
        log_warning("A sync from the primary was interrupted. This node serves no data until it "
                    "has synced again.");
        node_set_flag(&server->node, NODE_IS_INCOMPLETE, true);
    }
    number_parse(span_of_string(replicaof->items[1]), &port);
    replica_follow(server->replica, replicaof->items[0], (uint16_t)port);
    if (has_marker) {
        replica_resume_sync(server->replica); /* Only a snapshot removes the marker. */
    }
}

/* Under a stop: whoever is asked may have looked at the loading until now. */
static void serve(void *context) {
    struct server *server = context;
    struct node *node = &server->node;
    loading_end(server->persistence->loading);
    server->persistence->loading = NULL;
    node_set_flag(node, NODE_IS_LOADING, false);
    memory_warning_after_load(node);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        loop_wake(node->workers[i]->loop);
    }
}

static void log_folder_close(struct persistence *persistence) {
    if (persistence->log_folder != NULL) {
        disk_close(persistence->log_folder);
        memory_free(persistence->log_folder);
        persistence->log_folder = NULL;
    }
}

/* Warns if the server has used this directory before, but its WAL is gone. Startup continues,
 * because restoring a file leaves the directory in the same state. */
static void warn_of_missing_wal(const struct server *server) {
    const struct persistence *persistence = server->persistence;
    const struct start_found found = found_of(server);
    const bool expects_wal = server->options->server.appendonly || persistence->is_implied_off;
    /* Another node without a snapshot has nothing to serve, and may not have begun its WAL. */
    const bool may_serve =
        persistence->snapshot != nullptr || start_role(&found) == START_AS_PRIMARY;
    if (!persistence->claim.had_owner || persistence->redis.has_wal || !expects_wal || !may_serve) {
        return;
    }
    log_warning(
        "WARNING: This server has used %s before, but %s/ has no append-only log (WAL). %s. "
        "This is expected if you have restored a backup, switched from Redis, or had the "
        "WAL turned off. Otherwise, stop the server before clients write, and put the WAL "
        "back or restore a backup.",
        server->options->server.dir, server_file_name(server, SAVING_LOG).text,
        persistence->snapshot != nullptr ? "Any writes after the snapshot are missing"
        : persistence->has_imported      ? "Any writes after the imported file are missing"
                                         : "The server starts without data");
}

/* Logs the result of the loading. Returns 0 or an exit code. */
static int end_loading(struct server *server) {
    struct persistence *persistence = server->persistence;
    struct loading *loading = persistence->loading;
    int code = 0;
    if (atomic_load(&loading->has_failed)) {
        code = complain("Cannot load the data", &loading->report, loading->is_unreadable);
    } else if (loading->plan.bytes > 0) {
        log_notice("DB loaded from %s: %.3f seconds",
                   persistence->snapshot == NULL ? "append only file" : "disk",
                   (double)(clock_monotonic_us() - loading->started_us) / 1e6);
    }
    if (code == 0) {
        struct redis_data *redis = &persistence->redis;
        redis_data_loaded(redis,
                          persistence->has_imported ? start_choose_import(&redis->facts)
                                                    : START_IMPORT_NONE,
                          !persistence->has_skipped);
        redis_data_warn(redis);
        warn_of_missing_wal(server);
    }
    if (code == 0 && (persistence->is_found || persistence->has_imported) &&
        persistence->is_implied_off) {
        log_warning("Existing data was loaded, but save \"\" turns persistence off, so a restart "
                    "returns to the same data. To keep new writes, set appendonly yes.");
    }
    server->loaded_keys = atomic_load(&loading->keys) + persistence->imported.keys;
    server->loaded_keys_expired = persistence->imported.expired_keys;
    return code;
}

/* Other nodes know this one by its id, so it outlives it as its data does. */
static void begin_id(struct server *server) {
    static const unsigned char none[OPLOG_NODE_ID_BYTES];
    const struct persistence *persistence = server->persistence;
    if (memcmp(persistence->node_id, none, sizeof(none)) != 0) {
        mutex_lock(&server->replication->mutex);
        memcpy(server->replication->node_id, persistence->node_id, sizeof(none));
        mutex_unlock(&server->replication->mutex);
    }
}

/* The data is that of the recovered history at its end; where a history began that only a snapshot
 * names is of no use to know. */
static void begin_lineage(struct server *server) {
    struct persistence *persistence = server->persistence;
    struct lineage *lineage = &persistence->lineage;
    if (lineage->count == 0 && !history_is_none(&persistence->history)) {
        lineage_add(lineage, &persistence->history, 0);
    }
    replication_lineage_set(server->replication, lineage);
}

/* What the log goes on from, after an import: clients wait until it is durable. SIGTERM ends it. */
static int save_base(struct saving *saving) {
    uint64_t number = saving_request(saving, SAVING_LOG_ON);
    bool has_failed = false;
    while (!saving_is_done(saving, number, &has_failed)) {
        if (signals_wait_end(BASE_LOOK_MS) != 0) {
            log_warning("Shutdown requested while saving the imported data.");
            return SERVER_ENDED;
        }
    }
    return has_failed ? EX_IOERR : 0;
}

/* The log begins: on what was loaded, or on a snapshot of what was imported. */
static int begin_saving(struct server *server) {
    struct persistence *persistence = server->persistence;
    const struct start_found found = found_of(server);
    enum start_log log = start_log(&found);
    struct saving_plan plan = {
        .server = server,
        .claim = &persistence->claim,
        .links = replicator_saving_links(server->replicator),
        .history = persistence->history,
        .end = persistence->end,
        .base_end = snapshot_end(persistence),
        .raw_bytes = persistence->snapshot == NULL ? 0 : persistence->snapshot->end.raw_bytes,
    };
    begin_id(server);
    memcpy(plan.node_id, server->replication->node_id, sizeof(plan.node_id));
    begin_lineage(server);
    int code = 0;
    if (log == START_LOG_ON_DISK) {
        code = open_log(server, &plan);
    } else if (log == START_LOG_IN_MEMORY) {
        code = open_memory_log(server, &plan);
    }
    if (code != 0) {
        return code;
    }
    log_folder_close(persistence);
    struct beginning beginning = {
        .server = server,
        .log = plan.log,
        .memory = plan.log_is_memory ? plan.log_folder : NULL,
    };
    stop_visit(&server->node, attach_log, &beginning);
    replicator_set_log(server->replicator, &(struct served_log){
                                               .log = plan.log,
                                               .folder = plan.log_folder,
                                               .is_memory = plan.log_is_memory,
                                           });
    plan.home = persistence->folder;
    persistence->has_folder = false;
    struct saving *saving = saving_new(&plan);
    atomic_store(&server->saving, saving);
    return log == START_LOG_BEHIND_IMPORT ? save_base(saving) : 0;
}

/* Keeps the previous undo window if the configuration shortens it with a number that lacks its
 * unit. Refusing to start would turn that slip into an outage. Under a stop. */
static void keep_undo_window(void *context) {
    struct server *server = context;
    const int64_t given_s = server->options->server.undo_window_s;
    const int64_t previous_s = server->persistence->previous_window_s;
    if (config_keep_for_lack_of_unit(server->config, "undo-window", previous_s)) {
        log_warning("Ignoring undo-window %lld: the value has no unit, and would delete "
                    "point-in-time recovery history. The window remains %lld seconds. Write %llds "
                    "for seconds, %lldm for minutes, %lldh for hours or %lldd for days.",
                    (long long)given_s, (long long)previous_s, (long long)given_s,
                    (long long)given_s, (long long)given_s, (long long)given_s);
    }
}

/* Protects the files that were loaded against other users, and against a mistyped option. */
static void protect_files(struct server *server) {
    struct persistence *persistence = server->persistence;
    if (persistence->snapshot != NULL) {
        private_files_close_snapshot(&persistence->folder, persistence->snapshot_name);
    }
    if (directory_claim_may_clean(&persistence->claim, &persistence->folder)) {
        private_files_close_all(&persistence->folder);
    }
    if (persistence->redis.has_wal) {
        persistence->previous_window_s = window_status_read(&persistence->folder).window_s;
        stop_visit(&server->node, keep_undo_window, server);
    }
}

int persistence_start(struct server *server) {
    struct persistence *persistence = server->persistence;
    int code = persistence->code != 0 ? persistence->code : end_loading(server);
    if (code == 0) {
        protect_files(server);
        code = begin_saving(server);
    }
    if (code != 0) {
        return code;
    }
    mark_lost_copy(server);
    stop_visit(&server->node, begin_role, server);
    if (server->seat != NULL) {
        cluster_claims_at_startup(server->seat);
    }
    stop_visit(&server->node, serve, server);
    if (persistence->snapshot != NULL) {
        snapshot_reader_close(persistence->snapshot);
        persistence->snapshot = NULL;
    }
    return 0;
}

/* ---- the end ---- */

void persistence_end_saving(struct server *server) {
    struct persistence *persistence = server->persistence;
    if (persistence->import != NULL) {
        struct first_import *import = persistence->import;
        first_import_give_up(import);
        stop_visit(&server->node, end_import, server);
        first_import_end(import, &persistence->imported, &persistence->has_skipped);
    }
    struct saving *saving = atomic_load(&server->saving);
    if (saving != NULL) {
        saving_end(saving);
    }
}

void persistence_stop(struct server *server) {
    struct persistence *persistence = server->persistence;
    if (persistence == NULL) {
        return;
    }
    atomic_store(&persistence->is_given_up, true);
    join_check(persistence);
    struct saving *saving = atomic_exchange(&server->saving, NULL);
    if (saving != NULL && persistence->redis.facts.has_aof) {
        redis_data_warn(&persistence->redis);
    }
    node_state_writable(&server->node)->log = NULL;
    replication_set_log(server->replication, NULL);
    node_state_writable(&server->node)->log_memory = NULL;
    if (saving != NULL) {
        int error = saving_free(saving);
        if (error != 0) {
            log_warning("The log is not whole on disk: %s. The latest writes may be missing from "
                        "the append-only log. Check the disk.",
                        strerror(-error));
        }
    }
    if (persistence->loading != NULL) {
        loading_end(persistence->loading);
    }
    if (persistence->snapshot != NULL) {
        snapshot_reader_close(persistence->snapshot);
    }
    log_folder_close(persistence);
    if (persistence->has_folder) {
        disk_close(&persistence->folder);
    }
    directory_claim_free(&persistence->claim);
    mutex_destroy(&persistence->mutex);
    pthread_cond_destroy(&persistence->changed);
    memory_free(persistence);
    server->persistence = NULL;
}
