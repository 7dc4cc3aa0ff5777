#include "node/server/start_names.h"

#include "node/config/config_persistence.h"
#include "node/config/data_folder.h"

#include <sysexits.h>

static bool directory_has_wal(const struct options *options) {
    struct disk home;
    if (disk_open(&home, options->server.dir) != 0) {
        return false; /* Startup fails later, with the reason. */
    }
    const bool has_wal = directory_claim_finds_wal(options, &home);
    disk_close(&home);
    return has_wal;
}

void start_names_settle_wal(struct config *config, const struct options *options,
                            struct buffer *notes) {
    if (options->server.save.count > 0 || config_is_given(config, "appendonly")) {
        return;
    }
    if (options->cluster.enabled) {
        buffer_append_string(notes, "In cluster mode, the append-only log (WAL) stays on despite "
                                    "save \"\". To turn it off, set appendonly no.\n");
    } else if (options->server.appendonly) {
        return; /* Tiered storage needs the WAL. */
    } else if (directory_has_wal(options)) {
        config_persistence_keep_wal(config);
        buffer_format(notes,
                      CONFIG_WARNING
                      "The append-only log (WAL) stays on despite save \"\", because "
                      "%s already has one. To keep it on in an empty directory too, set appendonly "
                      "yes. To store nothing, start in an empty directory.\n",
                      options->server.dir);
    } else {
        buffer_append_string(notes, "Persistence is off because of save \"\". To keep writes "
                                    "across restarts, set appendonly yes.\n");
    }
}

/* Checks the WAL directory of the chosen names. A server that needs no WAL ignores a directory
 * without one, because it may belong to a project. */
static int check_wal(const struct disk *home, bool needs_wal, struct log_folder *log,
                     struct buffer *report) {
    const int code = log_folder_check_all(home, !needs_wal, log, report);
    if (needs_wal || log->segments > 0 || code == EX_IOERR) {
        return code;
    }
    buffer_clear(report);
    log->is_there = false;
    return 0;
}

int start_names_choose(const struct options *options, struct directory_claim *claim,
                       struct disk *home, struct log_folder *log, struct buffer *report) {
    char snapshot[DISK_NAME_BYTES_MAX];
    char prefix[DISK_PREFIX_BYTES];
    saving_file_name(options->server.dbfilename, snapshot);
    directory_claim_temporary_prefix(options->server.dbfilename, prefix);
    const struct claim_request request = {.snapshot = snapshot,
                                          .needs_wal = options->server.appendonly,
                                          .needs_cluster = options->cluster.enabled,
                                          .is_startup = true};
    int code = directory_claim_choose(claim, home, &request, report);
    if (code != 0) {
        return code;
    }
    struct log_folder temporary;
    code = check_wal(home, request.needs_wal, log, report);
    if (code == 0) {
        code = log_folder_check(home, disk_name_with(prefix, SAVING_LOG_TEMPORARY).text, &temporary,
                                report);
    }
    if (code == EX_CANTCREAT) {
        buffer_append_string(report, ". Move the unrelated files elsewhere");
    }
    return code;
}
