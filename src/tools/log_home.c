#include "tools/log_home.h"

#include "base/memory.h"
#include "tools/log_base.h"

#include <libgen.h>
#include <stdio.h>
#include <sysexits.h>

#define DEFAULT_STEM "dump"
#define RDB_SUFFIX ".rdb"
#define TEMPORARY_PREFIX "temp-"
#define CLUSTER_FOLDER "cluster"

char *log_home_path(const char *log_folder) {
    struct buffer above = BUFFER_EMPTY;
    char *copy = memory_copy_string(log_folder);
    const char *name = basename(copy);
    bool is_named = strcmp(name, ".") != 0 && strcmp(name, "..") != 0;
    memory_free(copy);
    copy = memory_copy_string(log_folder);
    buffer_format(&above, "%s%s", is_named ? dirname(copy) : log_folder, is_named ? "" : "/..");
    buffer_append_byte(&above, '\0');
    memory_free(copy);
    return above.bytes;
}

/* ---- the name of the snapshot ---- */

/* Users leave copies of snapshots in `dir`. The server's own is the newest one of this log. */
struct naming {
    struct log_home *home;
    uint64_t end;
    bool is_found;
    bool is_certain; /* it has the usual name, or a server has written its RDB file */
};

/* Finds the RDB file's name that goes with a snapshot's. Answers whether a server knows that file.
 */
static bool find_rdb(const struct disk *disk, struct span stem, char rdb[DISK_NAME_BYTES_MAX]) {
    static const char *const suffixes[] = {"", RDB_SUFFIX};
    char known[DISK_NAME_BYTES_MAX + sizeof(LOG_HOME_RDB_KNOWN_SUFFIX)];
    for (size_t i = 0; i < sizeof(suffixes) / sizeof(suffixes[0]); i++) {
        snprintf(rdb, DISK_NAME_BYTES_MAX, "%.*s%s", (int)stem.length, stem.bytes, suffixes[i]);
        snprintf(known, sizeof(known), "%s" LOG_HOME_RDB_KNOWN_SUFFIX, rdb);
        if (disk_has(disk, known)) {
            return true;
        }
    }
    return false;
}

static void consider(void *context, const char *name) {
    struct naming *naming = context;
    struct log_home *home = naming->home;
    const char *suffix = strrchr(name, '.');
    struct snapshot_reader *snapshot = NULL;
    struct buffer ignored = BUFFER_EMPTY;
    if (suffix != NULL && strcmp(suffix, LOG_HOME_SNAPSHOT_SUFFIX) == 0 &&
        strlen(name) < DISK_NAME_BYTES_MAX &&
        strncmp(name, TEMPORARY_PREFIX, strlen(TEMPORARY_PREFIX)) != 0) {
        snapshot_reader_open(&home->disk, name, &snapshot, &ignored);
    }
    buffer_free(&ignored);
    if (snapshot == NULL) {
        return;
    }
    char rdb[DISK_NAME_BYTES_MAX];
    struct span stem = span_of(name, (size_t)(suffix - name));
    bool is_certain =
        find_rdb(&home->disk, stem, rdb) || span_equal(stem, span_of_string(DEFAULT_STEM));
    bool is_better =
        !naming->is_found ||
        (is_certain != naming->is_certain ? is_certain : snapshot->end.end > naming->end);
    bool is_of_log = log_base_holds_end(home->segments, snapshot);
    home->is_in_doubt |= is_of_log && is_certain && naming->is_certain;
    if (is_better && is_of_log) {
        *naming = (struct naming){
            .home = home, .end = snapshot->end.end, .is_found = true, .is_certain = is_certain};
        snprintf(home->snapshot, sizeof(home->snapshot), "%s", name);
        memcpy(home->rdb, rdb, sizeof(rdb));
    }
    snapshot_reader_close(snapshot);
}

/* ---- lifecycle ---- */

int log_home_open(struct log_home *home, const char *log_folder, const struct disk *log,
                  const struct segments *segments) {
    *home = (struct log_home){
        .path = log_home_path(log_folder),
        .segments = segments,
        .files = {.home = &home->disk,
                  .snapshot = home->snapshot,
                  .log = log,
                  .log_end = OPLOG_READ_ALL},
        .snapshot = DEFAULT_STEM LOG_HOME_SNAPSHOT_SUFFIX,
        .rdb = DEFAULT_STEM RDB_SUFFIX,
    };
    int error = disk_open(&home->disk, home->path);
    if (error != 0) {
        fprintf(stderr, "tarn-log: cannot open \"%s\": %s\n", home->path, strerror(-error));
        memory_free(home->path);
        return EX_NOINPUT;
    }
    struct buffer path = BUFFER_EMPTY;
    buffer_format(&path, "%s/" LOG_HOME_LOG "%c", home->path, '\0');
    home->is_of_server = disk_is_at(log, path.bytes);
    buffer_free(&path);
    struct disk cluster;
    home->is_in_cluster = disk_open_inside(&cluster, &home->disk, CLUSTER_FOLDER) == 0;
    if (home->is_in_cluster) {
        disk_close(&cluster);
    }
    home->disk.list(home->disk.context, consider, &(struct naming){.home = home});
    return 0;
}

void log_home_close(struct log_home *home) {
    disk_close(&home->disk);
    memory_free(home->path);
}

int log_home_complain(struct buffer *report, int code) {
    fprintf(stderr, "tarn-log: %.*s\n", (int)report->length, report->bytes);
    buffer_free(report);
    return code;
}

int log_home_find_moment(const struct log_home *home, const struct moment_wish *wish,
                         struct moment *moment) {
    struct buffer report = BUFFER_EMPTY;
    buffer_append_string(&report, "cannot recover to ");
    moment_time_append(&report, wish->time_ms);
    buffer_append_string(&report, ": ");
    if (moment_find(&home->files, wish, &(struct past_pace){0}, moment, &report) != MOMENT_FOUND) {
        return log_home_complain(&report, EX_DATAERR);
    }
    buffer_free(&report);
    return 0;
}
