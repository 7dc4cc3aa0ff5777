/* The options that Redis knows and that change nothing here, so that a redis.conf loads and tools
 * that read an option back find what was set. Their values are checked as Redis checks them. A few
 * would be dangerous to ignore (OPTION_UNSUPPORTED): those may only have their default.
 */
#include "base/numbers.h"
#include "node/config/options.h"
#include "node/config/unused_rows.h"

static const struct option_word oom_words[] = {
    {"no", 0}, {"yes", 1}, {"relative", 2}, {"absolute", 3}, {NULL, 0},
};

static const struct option_word sanitize_words[] = {
    {"no", 0},
    {"yes", 1},
    {"clients", 2},
    {NULL, 0},
};

static const struct option_word diskless_words[] = {
    {"disabled", 0}, {"on-empty-db", 1},       {"swapdb", 2},
    {"flushdb", 3},  {"flush-before-load", 4}, {NULL, 0},
};

static const struct option_word propagation_words[] = {
    {"ignore", 0},
    {"panic", 1},
    {"panic-on-replicas", 2},
    {NULL, 0},
};

#define OOM_VALUES 3
#define OOM_VALUE_MAX 2000

static bool settle_oom_values(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    const struct option_list *values = place;
    if (values->count != OOM_VALUES) {
        buffer_append_string(error, "wrong number of arguments");
        return false;
    }
    for (size_t i = 0; i < values->count; i++) {
        int64_t value;
        if (!number_parse(span_of_string(values->items[i]), &value) || value < -OOM_VALUE_MAX ||
            value > OOM_VALUE_MAX) {
            buffer_format(error,
                          "Invalid oom-score-adj-values, elements must be between %d and %d.",
                          -OOM_VALUE_MAX, OOM_VALUE_MAX);
            return false;
        }
    }
    return true;
}

static const struct option rows[] = {
    {.name = NULL, .help = "Ignored options of Redis"},
    BOOL("always-show-logo", NULL, OPTION_NO_MEANING | OPTION_IMMUTABLE, "no",
         "In Redis, prints a logo at startup."),
    BOOL("dynamic-hz", NULL, OPTION_NO_MEANING, "yes",
         "In Redis, adapts the frequency of background tasks to the load. Tarn always does."),
    BOOL("crash-log-enabled", NULL, OPTION_NO_MEANING, "yes",
         "In Redis, writes a crash report to the server log."),
    BOOL("crash-memcheck-enabled", NULL, OPTION_NO_MEANING, "yes",
         "In Redis, runs a memory test after a crash."),
    BOOL("use-exit-on-panic", NULL, OPTION_NO_MEANING | OPTION_HIDDEN, "no",
         "In Redis, exits instead of aborting after a fatal error."),
    INTEGER("watchdog-period", NULL, OPTION_NO_MEANING | OPTION_HIDDEN, "0", 0, INT32_MAX,
            "In Redis, logs a stack trace when the server stalls."),
    BOOL("jemalloc-bg-thread", NULL, OPTION_NO_MEANING, "yes",
         "In Redis, enables jemalloc's background thread for releasing memory."),
    BOOL("activerehashing", NULL, OPTION_NO_MEANING, "yes",
         "In Redis, rehashes tables in the background. Tarn always resizes tables incrementally."),
    BOOL("lazyfree-lazy-eviction", NULL, OPTION_NO_MEANING | OPTION_SHARED, "no",
         "In Redis, frees deleted values in the background. Tarn always frees large values "
         "incrementally or in the background."),
    BOOL("lazyfree-lazy-expire", NULL, OPTION_NO_MEANING | OPTION_SHARED, "no",
         "In Redis, frees deleted values in the background. Tarn always frees large values "
         "incrementally or in the background."),
    BOOL("lazyfree-lazy-server-del", NULL, OPTION_NO_MEANING | OPTION_SHARED, "no",
         "In Redis, frees deleted values in the background. Tarn always frees large values "
         "incrementally or in the background."),
    BOOL("lazyfree-lazy-user-del", NULL, OPTION_NO_MEANING | OPTION_SHARED, "no",
         "In Redis, frees deleted values in the background. Tarn always frees large values "
         "incrementally or in the background."),
    BOOL("lazyfree-lazy-user-flush", NULL, OPTION_NO_MEANING | OPTION_SHARED, "no",
         "In Redis, frees deleted values in the background. Tarn always frees large values "
         "incrementally or in the background."),
    MEMORY("active-defrag-ignore-bytes", NULL, OPTION_NO_MEANING, "100mb", 1, INT64_MAX,
           "In Redis, tunes active defragmentation."),
    INTEGER("active-defrag-threshold-lower", NULL, OPTION_NO_MEANING, "10", 0, 1000,
            "In Redis, tunes active defragmentation."),
    INTEGER("active-defrag-threshold-upper", NULL, OPTION_NO_MEANING, "100", 0, 1000,
            "In Redis, tunes active defragmentation."),
    INTEGER("active-defrag-cycle-min", NULL, OPTION_NO_MEANING, "1", 1, 99,
            "In Redis, tunes active defragmentation."),
    INTEGER("active-defrag-cycle-max", NULL, OPTION_NO_MEANING, "25", 1, 99,
            "In Redis, tunes active defragmentation."),
    INTEGER("active-defrag-max-scan-fields", NULL, OPTION_NO_MEANING, "1000", 1, INT64_MAX,
            "In Redis, tunes active defragmentation."),
    INTEGER("io-threads", NULL, OPTION_NO_MEANING, "1", 1, 256,
            "In Redis, sets the number of network I/O threads. In Tarn, use workers."),
    BOOL("io-threads-do-reads", NULL, OPTION_NO_MEANING | OPTION_IMMUTABLE, "no",
         "In Redis, also uses I/O threads for reads. In Tarn, use workers."),
    ENUM("oom-score-adj", NULL, OPTION_NO_MEANING, "no", oom_words,
         "In Redis, adjusts the priority of the process for the kernel's OOM killer."),
    LIST("oom-score-adj-values", NULL, OPTION_NO_MEANING | OPTION_MULTI, "0 200 800",
         settle_oom_values, "In Redis, sets the scores used by oom-score-adj."),
    STRING("server-cpulist", "server_cpulist", OPTION_NO_MEANING | OPTION_IMMUTABLE, "", NULL,
           "In Redis, sets the CPU affinity of the main and I/O threads."),
    STRING("bio-cpulist", "bio_cpulist", OPTION_NO_MEANING | OPTION_IMMUTABLE, "", NULL,
           "In Redis, sets the CPU affinity of background threads."),
    STRING("aof-rewrite-cpulist", "aof_rewrite_cpulist", OPTION_NO_MEANING | OPTION_IMMUTABLE, "",
           NULL, "In Redis, sets the CPU affinity of AOF rewrites."),
    STRING("bgsave-cpulist", "bgsave_cpulist", OPTION_NO_MEANING | OPTION_IMMUTABLE, "", NULL,
           "In Redis, sets the CPU affinity of BGSAVE."),
    STRING("ignore-warnings", NULL, OPTION_NO_MEANING, "", NULL,
           "In Redis, lists startup warnings to ignore."),
    STRING("locale-collate", NULL, OPTION_NO_MEANING, "", NULL,
           "In Redis, sets the locale that SORT ALPHA uses to compare strings."),
    ENUM("sanitize-dump-payload", NULL, OPTION_NO_MEANING, "no", sanitize_words,
         "In Redis, sets how thoroughly RESTORE validates its payload. Tarn always validates it "
         "fully."),
    BOOL("no-appendfsync-on-rewrite", NULL, OPTION_NO_MEANING, "no",
         "In Redis, skips fsync during an AOF rewrite."),
    BOOL("aof-use-rdb-preamble", NULL, OPTION_NO_MEANING, "yes",
         "In Redis, starts a rewritten AOF with an RDB snapshot."),
    BOOL("aof-timestamp-enabled", NULL, OPTION_NO_MEANING, "no",
         "In Redis, adds timestamps to the AOF."),
    BOOL("aof-rewrite-incremental-fsync", NULL, OPTION_NO_MEANING, "yes",
         "In Redis, calls fsync incrementally during an AOF rewrite."),
    BOOL("aof-disable-auto-gc", NULL, OPTION_NO_MEANING, "no",
         "In Redis, keeps obsolete AOF files."),
    BOOL("rdb-del-sync-files", NULL, OPTION_NO_MEANING, "no",
         "In Redis, deletes the RDB files of a full sync after use."),
    BOOL("rdb-save-incremental-fsync", NULL, OPTION_NO_MEANING, "yes",
         "In Redis, calls fsync incrementally while writing an RDB file."),
    BOOL("replica-lazy-flush", "slave-lazy-flush", OPTION_NO_MEANING, "no",
         "In Redis, makes a replica free its old data in the background during a full sync."),
    BOOL("replica-ignore-disk-write-errors", NULL, OPTION_NO_MEANING, "no",
         "In Redis, keeps a replica running after a disk write error."),
    BOOL("repl-diskless-sync", NULL, OPTION_NO_MEANING, "yes",
         "In Redis, performs a full sync without writing an RDB file."),
    INTEGER("repl-diskless-sync-delay", NULL, OPTION_NO_MEANING, "5", 0, INT32_MAX,
            "In Redis, sets how long a diskless sync waits for more replicas."),
    INTEGER("repl-diskless-sync-max-replicas", NULL, OPTION_NO_MEANING, "0", 0, INT32_MAX,
            "In Redis, starts a diskless sync early once this many replicas are waiting."),
    ENUM("repl-diskless-load", NULL, OPTION_NO_MEANING, "disabled", diskless_words,
         "In Redis, makes a replica load a full sync directly from the socket."),
    ENUM("propagation-error-behavior", NULL, OPTION_NO_MEANING, "ignore", propagation_words,
         "In Redis, selects what a replica does when it cannot apply a write."),
    STRING("cluster-config-file", NULL, OPTION_NO_MEANING | OPTION_IMMUTABLE, "nodes.conf", NULL,
           "In Redis, names the file that stores the cluster state. Tarn uses the cluster "
           "subdirectory of dir."),
    INTEGER("cluster-replica-validity-factor", "cluster-slave-validity-factor", OPTION_NO_MEANING,
            "10", 0, INT32_MAX,
            "In Redis, limits how outdated a replica may be and still be promoted."),
};

const struct option_table unused_option_table = {
    .rows = rows,
    .count = sizeof(rows) / sizeof(rows[0]),
};
