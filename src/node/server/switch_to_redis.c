#include "node/server/switch_to_redis.h"

#include "base/io/clock.h"
#include "base/io/disk_guard.h"
#include "base/io/files.h"
#include "base/io/network.h"
#include "base/io/own_file.h"
#include "base/logger.h"
#include "core/commands/redis_version.h"
#include "core/execute/conversion.h"
#include "core/oplog/recovery.h"
#include "core/undo/past_export.h"
#include "node/config/data_folder.h"
#include "node/server/redis_data.h"
#include "node/server/start_names.h"
#include "node/snapshot/aof_install.h"
#include "node/snapshot/foreign_file.h"
#include "node/snapshot/saving.h"
#include "node/snapshot/sync_marker.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#define OLD_SUFFIX ".old"
#define CLUSTER_REFUSAL "Redis cannot take over a cluster node. Use move-from-redis --back"

struct conversion {
    const struct options *options;
    bool is_for_valkey;
    struct directory_claim claim;
    struct redis_data redis;
    struct disk home;
    struct disk log;
    bool has_log;
    bool has_snapshot;
    char snapshot[DISK_NAME_BYTES_MAX];
    char old_snapshot[DISK_NAME_BYTES_MAX + sizeof(OLD_SUFFIX)]; /* its name after the switch */
    const char *source;      /* the snapshot with all data, or NULL if there never was a write */
    struct disk_name merged; /* temporary: the snapshot with the WAL applied */
    uint64_t keys;
    struct buffer report;
};

/* Returns a temporary name. Startup removes such a file if this process is killed. */
static struct disk_name temporary_name(const struct conversion *conversion,
                                       enum saving_temporary kind) {
    char prefix[DISK_PREFIX_BYTES];
    directory_claim_temporary_prefix(conversion->options->server.dbfilename, prefix);
    return saving_temporary_name_with(prefix, 0, kind);
}

/* ---- checks ---- */

/* Whether a process listens at the server's port or socket. A server without a WAL holds no
 * lock. */
static bool is_listening(const struct options *options) {
    const char *socket = options->server.unixsocket;
    const int fd = socket[0] == '\0' ? -1 : network_connect_unix_start(socket);
    bool is_used = fd >= 0;
    if (is_used) {
        network_close(fd);
    }
    const uint16_t port = (uint16_t)options_main_port(options);
    for (size_t i = 0; port != 0 && i < options->server.bind.count; i++) {
        int fds[NETWORK_LISTENERS_MAX];
        const int count = network_listen_tcp(
            &(struct network_listen_options){
                .bind = options->server.bind.items[i], .port = port, .is_trial = true},
            fds);
        is_used |= count < 0 && errno == EADDRINUSE;
        for (int j = 0; j < count; j++) {
            network_close(fds[j]);
        }
    }
    return is_used;
}

/* Checks that the server's files are complete, and are those of a single server. Returns 0 or an
 * exit code. */
static int check_data(struct conversion *conversion) {
    const struct server_options *options = &conversion->options->server;
    const struct disk *home = &conversion->home;
    struct buffer *report = &conversion->report;
    if (!conversion->has_snapshot && !conversion->redis.has_wal) {
        const bool was_switched = !disk_lacks(home, conversion->old_snapshot) ||
                                  !disk_lacks(home, disk_name(home, SAVING_LOG_OLD).text);
        buffer_format(report, "%s contains no Tarn data for dbfilename %s. %s", options->dir,
                      options->dbfilename,
                      was_switched ? "If you have switched already and need other files, start "
                                     "Tarn, run SAVE, stop it, and switch again"
                                   : "Pass the same options as to the server");
        return EX_NOINPUT;
    }
    if (conversion->claim.is_by_port) {
        buffer_format(
            report,
            "the Tarn data belongs to dbfilename %s. Pass the same options as to the server",
            owner_file_read(home).owner.dbfilename);
        return EX_NOINPUT;
    }
    if (conversion->claim.has_member) {
        buffer_format(report,
                      CLUSTER_REFUSAL
                      ", or move the directory %s/ elsewhere if the server has left its cluster",
                      disk_name(home, CLUSTER_FOLDER).text);
        return EX_CONFIG;
    }
    if (!disk_lacks(home, disk_name(home, SYNC_MARKER_NAME).text)) {
        buffer_append_string(
            report,
            "the data is incomplete, because a full sync was interrupted. Complete the sync first");
        return EX_DATAERR;
    }
    return 0;
}

/* Checks that the options name the AOF that Redis will load, and that nobody uses it. Returns 0 or
 * an exit code. */
static int check_aof(struct conversion *conversion) {
    const struct redis_data *redis = &conversion->redis;
    const char *imported = redis->memory.path;
    if (redis->facts.aof_was_imported && strcmp(imported, redis->aof.path) != 0 &&
        !file_is_absent(imported)) {
        buffer_format(&conversion->report,
                      "this server has imported %s, which would stay stale. Pass the appenddirname "
                      "and appendfilename that Redis uses, or move that file elsewhere",
                      imported);
        return EX_CONFIG;
    }
    if (redis->aof.is_in_use && start_may_write_aof(&redis->facts)) {
        buffer_format(&conversion->report,
                      "a running server writes to %s. Stop it, or pass an unused appendfilename",
                      redis->aof.path);
        return EX_UNAVAILABLE;
    }
    return 0;
}

/* Finds and locks the server's files. Returns 0 or an exit code. */
static int open_files(struct conversion *conversion) {
    struct disk *home = &conversion->home;
    struct buffer *report = &conversion->report;
    struct log_folder log;
    int code = start_names_choose(conversion->options, &conversion->claim, home, &log, report);
    if (code != 0) {
        return code;
    }
    saving_file_name(conversion->options->server.dbfilename, conversion->snapshot);
    conversion->has_snapshot = !disk_lacks(home, conversion->snapshot);
    conversion->redis.has_wal = log.segments > 0;
    snprintf(conversion->old_snapshot, sizeof(conversion->old_snapshot), "%s" OLD_SUFFIX,
             conversion->snapshot);
    code = check_data(conversion);
    if (code != 0) {
        return code;
    }
    directory_claim_cancel(&conversion->claim);
    if (log.segments == 0) {
        return 0;
    }
    const struct disk_name name = disk_name(home, SAVING_LOG);
    int error = disk_open_inside(&conversion->log, home, name.text);
    conversion->has_log = error == 0;
    error = error != 0 ? error : conversion->log.lock(conversion->log.context);
    if (error != 0) {
        buffer_format(report, "cannot lock the directory %s: %s", name.text, strerror(-error));
    }
    return error == 0 ? 0 : error == -EBUSY ? EX_UNAVAILABLE : EX_IOERR;
}

/* ---- the data ---- */

static bool accept_frame(void *context, const struct oplog_frame *frame) {
    (void)context;
    (void)frame;
    return true;
}

/* Checks the WAL against the snapshot and repairs its end, as startup does. Returns 0 or an exit
 * code. */
static int recover_log(struct conversion *conversion, bool *has_writes) {
    struct snapshot_reader *snapshot = NULL;
    if (conversion->has_snapshot &&
        snapshot_reader_open(&conversion->home, conversion->snapshot, &snapshot,
                             &conversion->report) != SNAPSHOT_READ_DONE) {
        return EX_SOFTWARE;
    }
    const struct oplog_recovery_plan plan = {
        .disk = &conversion->log,
        .from = snapshot == NULL ? 0 : snapshot->end.end,
        .history = snapshot == NULL ? NULL : &snapshot->header.history,
        .is_torn_refused = !conversion->options->server.aof_load_truncated,
        .apply = accept_frame,
    };
    struct oplog_recovery recovery;
    const enum oplog_status status = oplog_recover(&plan, &recovery);
    if (status != OPLOG_DONE) {
        buffer_append_span(&conversion->report, buffer_span(&recovery.report));
        if (snapshot == NULL && !disk_lacks(&conversion->home, conversion->old_snapshot)) {
            buffer_format(&conversion->report,
                          ". If an earlier switch was interrupted, rename %s to %s",
                          conversion->old_snapshot, conversion->snapshot);
        }
    } else if (recovery.report.length > 0) {
        log_warning("Append-only log: %.*s", (int)recovery.report.length, recovery.report.bytes);
    }
    *has_writes = recovery.end > plan.from;
    oplog_recovery_free(&recovery);
    if (snapshot != NULL) {
        snapshot_reader_close(snapshot);
    }
    return status == OPLOG_DONE ? 0 : status == OPLOG_FAILED ? EX_IOERR : EX_SOFTWARE;
}

/* Writes a temporary snapshot of the data at the end of the WAL. */
static bool merge_log(struct conversion *conversion) {
    const struct past_files files = {.home = &conversion->home,
                                     .snapshot = conversion->snapshot,
                                     .log = &conversion->log,
                                     .log_end = OPLOG_READ_ALL};
    const struct moment_wish wish = {
        .time_ms = clock_wall_ms(), .position = MOMENT_LATEST, .read_clock_ms = clock_wall_ms};
    struct moment moment;
    if (moment_find(&files, &wish, &(struct past_pace){0}, &moment, &conversion->report) !=
        MOMENT_FOUND) {
        return false;
    }
    const struct disk_name scratch = temporary_name(conversion, SAVING_TEMPORARY_UNDO_PART);
    const struct disk_name unfinished = temporary_name(conversion, SAVING_TEMPORARY_UNDO_EXPORT);
    struct key_choice choice = {.database = KEY_CHOICE_ANY_DATABASE};
    slot_set_fill(&choice.slots);
    const struct past_plan plan = {.moment = &moment,
                                   .log = &conversion->log,
                                   .choice = &choice,
                                   .options = &conversion->options->store,
                                   .secret = random_seed_draw(),
                                   .scratch = &conversion->home,
                                   .scratch_name = scratch.text,
                                   .scratch_bytes_max = UINT64_MAX,
                                   .report = &conversion->report};
    const struct past_export wanted = {.target = &conversion->home,
                                       .name = conversion->merged.text,
                                       .temporary_name = unfinished.text,
                                       .compresses = true};
    struct past *past = past_new(&plan);
    const bool is_done = past != NULL && past_export(past, &plan, &wanted, &conversion->keys);
    past_free(past);
    moment_close(&moment);
    return is_done;
}

/* Writes all data as an RDB file. */
static bool write_rdb(struct conversion *conversion, const char *name) {
    const struct options *options = conversion->options;
    const struct conversion_plan plan = {
        .source = &conversion->home,
        .source_name = conversion->source,
        .target = &conversion->home,
        .target_name = name,
        .temporary_name = name,
        .paging_directory = ".",
        .options = &options->store,
        .now_ms = clock_wall_ms(),
        .compresses = options->server.rdbcompression,
        .is_for_valkey = conversion->is_for_valkey,
        .redis_version = REDIS_VERSION,
    };
    uint64_t position;
    return (conversion->source == NULL ? conversion_to_empty_rdb(&plan, &conversion->report)
                                       : conversion_to_rdb(&plan, &position, &conversion->keys,
                                                           &conversion->report)) == IMPORT_DONE;
}

/* ---- the files ---- */

/* Reports a failed step with a negative errno. Returns whether it has succeeded. */
static bool check(struct conversion *conversion, const char *action, const char *name, int error) {
    if (error != 0) {
        buffer_format(&conversion->report, "cannot %s %s: %s", action, name, strerror(-error));
    }
    return error == 0;
}

/* Replaces the RDB file and the AOF, and remembers both, so that Tarn still starts if a later step
 * fails. */
static bool write_redis_files(struct conversion *conversion, bool with_aof) {
    const struct server_options *options = &conversion->options->server;
    const struct disk *home = &conversion->home;
    const struct disk_name rdb = temporary_name(conversion, SAVING_TEMPORARY_RDB);
    bool is_done = write_rdb(conversion, rdb.text) &&
                   check(conversion, "replace", options->dbfilename,
                         rdb_known_replace(home, rdb.text, options->dbfilename));
    (void)home->remove(home->context, rdb.text);
    char known[PATH_MAX];
    snprintf(known, sizeof(known), "%s" SAVING_RDB_KNOWN_SUFFIX, options->dbfilename);
    foreign_file_give_to_owner(options->dbfilename);
    foreign_file_give_to_owner(known);
    if (is_done && with_aof) {
        is_done = check(conversion, "write the AOF in", options->appenddirname,
                        aof_install(home, options, &conversion->redis.aof));
    }
    return is_done;
}

/* Renames the snapshot, and then the WAL. In this order, a crash cannot leave an outdated snapshot
 * that startup would load on its own. */
static bool retire_own_files(struct conversion *conversion) {
    const struct disk *home = &conversion->home;
    const char *old = conversion->old_snapshot;
    int error = own_file_remove(home, old, OWN_FILE_MAGIC);
    error = error == -ENOENT ? 0 : error;
    if (error == 0 && conversion->has_snapshot) {
        error = home->rename(home->context, conversion->snapshot, old);
        error = error != 0 ? error : home->sync_names(home->context);
    }
    bool is_done = check(conversion, "rename the snapshot to", old, error);
    if (is_done && conversion->has_log) {
        disk_close(&conversion->log);
        conversion->has_log = false;
        is_done = log_folder_put_away(home, true, &conversion->report);
    }
    if (!is_done && conversion->has_snapshot && disk_lacks(home, conversion->snapshot)) {
        (void)home->rename(home->context, old, conversion->snapshot);
    }
    return is_done;
}

/* Names the servers that can load the RDB file, by its header. */
static const char *oldest_readers(const struct conversion *conversion) {
    static const struct {
        const char *header;
        const char *servers;
    } versions[] = {
        {"REDIS0010", "Redis 7.0 or Valkey 7.2"},
        {"REDIS0012", "Redis 7.4"},
        {"REDIS0014", "Redis 8.8"},
        {"VALKEY080", "Valkey 9.0"},
    };
    char header[sizeof("REDIS0010")] = "";
    (void)disk_peek(&conversion->home, conversion->options->server.dbfilename, header,
                    sizeof(header) - 1, 0);
    for (size_t i = 0; i < sizeof(versions) / sizeof(versions[0]); i++) {
        if (strcmp(header, versions[i].header) == 0) {
            return versions[i].servers;
        }
    }
    return conversion->is_for_valkey ? "the latest Valkey" : "the latest Redis";
}

/* Tells the user what was written, and which servers can load it. */
static void print_result(const struct conversion *conversion, bool with_aof) {
    const struct server_options *options = &conversion->options->server;
    const char *aof = conversion->redis.aof.path;
    printf("Wrote %" PRIu64 " keys to %s%s%s in %s.\nYou can now start %s, or a later version%s. "
           "JSON documents and Bloom filters need its modules.\n"
           "Search indexes are not transferred.\n",
           conversion->keys, options->dbfilename, with_aof ? " and " : "", with_aof ? aof : "",
           options->dir, oldest_readers(conversion), with_aof ? "" : ", with appendonly no");
    if (!with_aof) {
        printf("No AOF was written, because it may belong to another server, as %s suggests. To "
               "use an AOF, run CONFIG SET appendonly yes after that startup, if no other server "
               "uses %s/%s.\n",
               redis_data_neighbor_evidence(&conversion->redis), options->appenddirname,
               options->appendfilename);
    }
}

/* Runs all steps in the open directory. Returns 0 or an exit code. */
static int convert(struct conversion *conversion) {
    bool has_writes = false;
    int code = open_files(conversion);
    code = code != 0 ? code : redis_data_check(&conversion->redis, &conversion->report);
    code = code != 0 ? code : check_aof(conversion);
    code = code != 0 || !conversion->has_log ? code : recover_log(conversion, &has_writes);
    if (code != 0) {
        return code;
    }
    conversion->merged = temporary_name(conversion, SAVING_TEMPORARY_COPY);
    conversion->source = has_writes                 ? conversion->merged.text
                         : conversion->has_snapshot ? conversion->snapshot
                                                    : NULL;
    const bool with_aof = start_may_write_aof(&conversion->redis.facts);
    const bool is_written =
        (!has_writes || merge_log(conversion)) && write_redis_files(conversion, with_aof);
    (void)conversion->home.remove(conversion->home.context, conversion->merged.text);
    if (!is_written || !retire_own_files(conversion)) {
        buffer_append_byte(&conversion->report, '\0');
        const bool is_full = strstr(conversion->report.bytes, strerror(ENOSPC)) != NULL;
        conversion->report.length--;
        buffer_format(
            &conversion->report, ". Tarn's files stay in use%s",
            is_full ? ". The switch needs free disk space for a snapshot and two RDB files" : "");
        return EX_IOERR;
    }
    print_result(conversion, with_aof);
    return 0;
}

/* Refuses what can be refused before the directory is read. Returns 0 or an exit code. */
static int check_options(const struct options *options, struct buffer *report) {
    if (options->cluster.enabled) {
        buffer_append_string(report, CLUSTER_REFUSAL);
        return EX_CONFIG;
    }
    if (chdir(options->server.dir) != 0) {
        buffer_format(report, "cannot change to %s: %s", options->server.dir, strerror(errno));
        return EX_CONFIG;
    }
    logger_configure(&(struct logger_options){.level = LOG_NOTHING});
    const bool is_running = is_listening(options);
    logger_configure(&(struct logger_options){.level = LOG_WARNING});
    if (is_running) {
        buffer_append_string(report,
                             "a server is running at this port or Unix socket. Stop it first");
    }
    return is_running ? EX_UNAVAILABLE : 0;
}

int switch_to_redis(const struct config *config, const struct options *options,
                    bool is_for_valkey) {
    struct conversion conversion = {.options = options, .is_for_valkey = is_for_valkey};
    conversion.redis = (struct redis_data){.options = options,
                                           .config = config,
                                           .claim = &conversion.claim,
                                           .home = &conversion.home,
                                           .has_own_data = true};
    int code = check_options(options, &conversion.report);
    if (code == 0 &&
        !check(&conversion, "open", options->server.dir, disk_open(&conversion.home, "."))) {
        code = EX_IOERR;
    }
    if (code == 0) {
        disk_follow_umask(&conversion.home); /* Redis may run as another user. */
        directory_claim_init(&conversion.claim, options);
        code = convert(&conversion);
        if (conversion.has_log) {
            disk_close(&conversion.log);
        }
        directory_claim_free(&conversion.claim);
        disk_close(&conversion.home);
    }
    if (code != 0) {
        fprintf(stderr, "Cannot switch to %s: %.*s\n", is_for_valkey ? "Valkey" : "Redis",
                (int)conversion.report.length, conversion.report.bytes);
    }
    buffer_free(&conversion.report);
    return code;
}
