#include "node/server/redis_data.h"

#include "base/io/disk_guard.h"
#include "base/logger.h"
#include "base/numbers.h"
#include "core/snapshot/rdb_reader.h"
#include "node/config/data_folder.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

/* The fields of an RDB file come first. A compressed file needs its whole first block. */
#define RDB_HEAD_BYTES_MAX ((uint64_t)8 * 1024 * 1024)
#define RDB_PIECE_BYTES 4096
#define WRITER_TRIES 30
#define WRITER_RETRY_US 100000

#define SWITCH_ADVICE                                                                              \
    "Before you start Redis or Valkey in this directory, stop Tarn and run it once with the same " \
    "options and --switch-to-redis or --switch-to-valkey."

/* ---- the facts ---- */

static void note_field(void *created_s, struct span name, struct span value) {
    if (span_is(name, "ctime")) {
        (void)number_parse(value, created_s);
    }
}

static bool stop_at_key(void *context, const struct rdb_key *key) {
    (void)context;
    (void)key;
    return false;
}

/* Returns the ctime field of an RDB file, or 0 if it has none. */
static int64_t read_creation_time(const struct disk *home, const char *name) {
    int64_t created_s = 0;
    const struct rdb_observer observer = {
        .context = &created_s, .key = stop_at_key, .field = note_field};
    struct buffer ignored = BUFFER_EMPTY;
    struct rdb_reader *reader = rdb_reader_new(name, &observer, &ignored);
    char bytes[RDB_PIECE_BYTES];
    for (uint64_t offset = 0; created_s == 0 && offset < RDB_HEAD_BYTES_MAX;
         offset += sizeof(bytes)) {
        struct span piece = span_of(bytes, disk_peek(home, name, bytes, sizeof(bytes), offset));
        if (piece.length == 0 || rdb_reader_feed(reader, &piece) != RDB_READ_MORE) {
            break;
        }
    }
    rdb_reader_free(reader);
    buffer_free(&ignored);
    return created_s;
}

/* Finds the AOF. Before an import, waits briefly for its writer, because a Redis that exits closes
 * its port before its files. */
static void find_aof(struct redis_data *data) {
    const struct server_options *options = &data->options->server;
    aof_find(options, &data->aof);
    for (int i = 0;
         i < WRITER_TRIES && data->aof.is_in_use && options->appendonly && !data->has_own_data;
         i++) {
        usleep(WRITER_RETRY_US);
        aof_find(options, &data->aof);
    }
}

/* Collects the input of the decisions. */
static struct start_redis facts_of(const struct redis_data *data) {
    const struct server_options *options = &data->options->server;
    const struct aof_found *aof = &data->aof;
    const bool has_rdb = data->rdb != RDB_KNOWN_NONE;
    const bool is_same =
        data->memory.relation != AOF_NEVER_SEEN && data->memory.fingerprint == aof->fingerprint;
    return (struct start_redis){
        .appendonly = !config_is_given(data->config, "appendonly") ? START_AOF_DEFAULT
                      : options->appendonly                        ? START_AOF_ON
                                                                   : START_AOF_OFF,
        .is_replica = options->replicaof.count > 0,
        .has_neighbor = data->claim->neighbor.text[0] != '\0',
        .has_own_aof_name = !config_is_default(data->config, "appenddirname") ||
                            !config_is_default(data->config, "appendfilename"),
        .has_own_dbfilename = !config_is_default(data->config, "dbfilename"),
        .has_rdb = has_rdb,
        .rdb_was_passed_over = data->rdb_origin == RDB_ORIGIN_UNREAD,
        .rdb_created_s =
            has_rdb && aof->is_present ? read_creation_time(data->home, options->dbfilename) : 0,
        .has_aof = aof->is_present,
        .aof_was_imported =
            data->memory.relation == AOF_IMPORTED || data->memory.relation == AOF_OWN,
        .aof_is_loaded = data->memory.relation == AOF_IMPORTED && is_same,
        .aof_is_in_use = aof->is_in_use,
        .aof_was_foreign =
            data->memory.relation == AOF_FOREIGN && strcmp(data->memory.path, aof->path) == 0,
        .aof_is_unchanged = is_same || (aof->is_present && !aof->is_complete),
        .aof_was_watched = data->memory.relation != AOF_NEVER_SEEN || data->claim->had_owner,
        .aof_changed_ms = aof->changed_ms,
    };
}

/* ---- refusals ---- */

/* Appends the names of the files that take precedence over those of Redis. */
static void append_own_files(const struct redis_data *data, struct buffer *report) {
    char snapshot[DISK_NAME_BYTES_MAX];
    saving_file_name(data->options->server.dbfilename, snapshot);
    const bool has_snapshot = !disk_lacks(data->home, snapshot);
    buffer_format(report, "%s%s%s", data->has_wal ? disk_name(data->home, SAVING_LOG).text : "",
                  data->has_wal && has_snapshot ? " and " : "", has_snapshot ? snapshot : "");
}

/* Appends a shell pattern for all files of the AOF. Redis would reuse a part that is left
 * behind. */
static void append_aof_files(const struct redis_data *data, struct buffer *report) {
    const struct server_options *options = &data->options->server;
    if (data->aof.has_manifest) {
        buffer_format(report, "%s/%s.*", options->appenddirname, options->appendfilename);
    } else {
        buffer_append_string(report, data->aof.path);
    }
}

/* Explains both ways out after Redis has written to the AOF. */
static void explain_aof(const struct redis_data *data, struct buffer *report) {
    const struct server_options *options = &data->options->server;
    const bool is_rdb_too = data->rdb == RDB_KNOWN_REPLACED;
    buffer_format(
        report,
        "Redis or Valkey has written to %s in %s since this server last ran. If that file belongs "
        "to another server, leave it there, and give this one an unused appendfilename. Otherwise, "
        "both have data that the other may lack. To keep the Tarn data, move ",
        data->aof.path, options->dir);
    append_aof_files(data, report);
    buffer_format(report, "%s%s elsewhere. To load the data of Redis, move ",
                  is_rdb_too ? " and " : "", is_rdb_too ? options->dbfilename : "");
    append_own_files(data, report);
    buffer_format(report, " elsewhere and restart%s.",
                  options->appendonly ? "" : " with appendonly yes");
}

/* Explains both ways out after the RDB file was replaced. */
static void explain_rdb(const struct redis_data *data, struct buffer *report) {
    const struct server_options *options = &data->options->server;
    const char *name = options->dbfilename;
    buffer_format(report,
                  "%s in %s has been replaced since this server last wrote or loaded it, by Redis "
                  "or by a restore. It may differ from the Tarn data in the directory. To keep the "
                  "Tarn data, move %s elsewhere. "
                  "To load %s, move ",
                  name, options->dir, name, name);
    struct start_redis facts = data->facts;
    facts.rdb_was_passed_over = false;
    if (start_choose_import(&facts) == START_IMPORT_AOF) {
        append_aof_files(data, report);
        buffer_append_string(report, ", ");
    }
    append_own_files(data, report);
    buffer_append_string(report, " elsewhere and restart.");
}

int redis_data_check(struct redis_data *data, struct buffer *report) {
    const char *name = data->options->server.dbfilename;
    snprintf(data->dbfilename, sizeof(data->dbfilename), "%s", name);
    find_aof(data);
    aof_recall(data->home, name, &data->memory);
    data->rdb = rdb_known_look(data->home, name);
    data->rdb_origin = rdb_known_origin(data->home, name);
    struct stat status;
    if (data->has_own_data && data->rdb == RDB_KNOWN_REPLACED && stat(name, &status) == 0 &&
        status.st_size == 0) {
        log_warning("Ignoring %s, which is empty. Run BGSAVE to write it again.", name);
        data->rdb = RDB_KNOWN_NONE;
    }
    data->facts = facts_of(data);
    if (!data->has_own_data) {
        return 0;
    }
    if (start_refuses_aof(&data->facts)) {
        explain_aof(data, report);
        return EX_SOFTWARE;
    }
    if (data->rdb == RDB_KNOWN_REPLACED && !data->facts.is_replica) {
        explain_rdb(data, report);
        return EX_SOFTWARE;
    }
    return 0;
}

/* ---- after loading ---- */

/* Names the files whose data the server may lack. */
static void warn_of_unloaded(const struct redis_data *data, enum start_import imported) {
    const struct start_redis *facts = &data->facts;
    const char *rdb = data->dbfilename;
    if (data->has_own_data) {
        static const char text[] =
            "is not loaded, because the directory already contains Tarn data";
        if (facts->has_rdb && (data->rdb != RDB_KNOWN_YES || facts->rdb_was_passed_over)) {
            log_warning("The Redis file %s %s", rdb, text);
        }
        if (facts->has_aof && !facts->aof_is_unchanged) {
            log_warning("The Redis file %s %s", data->aof.path, text);
        }
    } else if (imported == START_IMPORT_AOF && facts->has_rdb) {
        log_warning(
            "Imported %s, and not %s, which may have other data. That file is kept. To load "
            "it instead, copy it into an empty data directory.",
            data->aof.path, rdb);
    } else if (imported != START_IMPORT_AOF && facts->has_aof && !facts->is_replica) {
        log_warning("The Redis file %s is not loaded, because %s. It is kept. To load it instead, "
                    "copy the AOF into an empty data directory, and start with appendonly yes.",
                    data->aof.path, start_explain_skipped_aof(facts));
    }
}

/* Records the RDB file and where its data is. A file that startup has not loaded in full is renamed
 * by the next save. */
static void remember_rdb(struct redis_data *data, enum start_import imported, bool is_complete) {
    const char *name = data->dbfilename;
    if (data->has_own_data && data->rdb == RDB_KNOWN_NONE) {
        return; /* A file that reappears later is still compared with the last known one. */
    }
    if (imported == START_IMPORT_AOF || !is_complete) {
        data->rdb_origin = RDB_ORIGIN_UNREAD;
    } else if (imported == START_IMPORT_RDB && data->rdb_origin != RDB_ORIGIN_TARN) {
        data->rdb_origin = RDB_ORIGIN_IMPORTED;
    } else if (data->rdb_origin == RDB_ORIGIN_UNKNOWN) {
        data->rdb_origin = RDB_ORIGIN_UNREAD;
    }
    const int error = rdb_known_accept(data->home, name, data->rdb_origin);
    if (error != 0) {
        log_warning("Cannot write %s" SAVING_RDB_KNOWN_SUFFIX
                    ", which is used to detect a replaced RDB file: %s",
                    name, strerror(-error));
    }
}

/* Records the AOF if its content or its relation to this server has changed. */
static void remember_aof(const struct redis_data *data, bool is_imported) {
    const struct start_redis *facts = &data->facts;
    const bool is_same_path = strcmp(data->memory.path, data->aof.path) == 0;
    enum aof_relation relation = start_is_foreign_aof(facts) ? AOF_FOREIGN : AOF_SEEN;
    if (is_imported || facts->aof_is_loaded) {
        relation = AOF_IMPORTED;
    } else if (facts->aof_was_imported && is_same_path) {
        relation = AOF_OWN;
    }
    /* A server without persistence leaves no file behind. */
    const bool is_needed =
        data->claim->is_owner || data->has_own_data || data->options->server.save.count > 0;
    if (!data->aof.is_complete || !is_needed ||
        (facts->aof_is_unchanged && relation == data->memory.relation && is_same_path)) {
        return;
    }
    const int error = aof_remember(data->home, data->dbfilename, &data->aof, relation);
    if (error != 0) {
        log_warning("Cannot write %s, which is used to detect writes of Redis: %s",
                    aof_memory_name(data->dbfilename).text, strerror(-error));
    }
}

void redis_data_loaded(struct redis_data *data, enum start_import imported, bool is_complete) {
    warn_of_unloaded(data, imported);
    if (imported == START_IMPORT_AOF && data->aof.is_in_use) {
        log_warning("A running server still writes to %s. Its later writes are not imported.",
                    data->aof.path);
    }
    remember_rdb(data, imported, is_complete);
    remember_aof(data, imported == START_IMPORT_AOF);
    data->facts.aof_was_imported |= imported == START_IMPORT_AOF;
}

const char *redis_data_neighbor_evidence(const struct redis_data *data) {
    return start_is_foreign_aof(&data->facts) ? "its use by another process"
           : data->facts.has_neighbor         ? data->claim->neighbor.text
                                              : "its default name, without appendonly yes,";
}

void redis_data_warn(const struct redis_data *data) {
    const struct start_redis *facts = &data->facts;
    const char *advice = data->options->cluster.enabled
                             ? "To migrate back, use move-from-redis --back."
                             : SWITCH_ADVICE;
    if (facts->has_aof && start_may_be_neighbors_aof(facts)) {
        log_warning(
            "The Redis file %s is stale, unless it belongs to another server, as %s suggests. %s",
            data->aof.path, redis_data_neighbor_evidence(data), advice);
    } else if (facts->has_aof) {
        log_warning("The Redis file %s is stale: Tarn does not write to it. %s", data->aof.path,
                    advice);
    } else if (!data->options->server.appendonly || data->options->cluster.enabled) {
        return;
    } else if (facts->has_rdb && data->rdb_origin != RDB_ORIGIN_TARN) {
        log_warning("The Redis file %s is stale after each write, until the next save. %s",
                    data->dbfilename, advice);
    } else {
        log_notice("Redis and Valkey cannot read Tarn's append-only log. %s", advice);
    }
}
