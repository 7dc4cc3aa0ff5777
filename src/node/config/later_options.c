/* The options that Redis 7.4 to 8.8 and Valkey up to 9.1 have added, and that change nothing here.
 * Like those of unused_options.c, they are checked and kept. Ranges and defaults are those of the
 * real servers; where the two differ, the range covers both and the default is that of Redis.
 */
#include "base/memory.h"
#include "base/numbers.h"
#include "node/config/options.h"
#include "node/config/unused_rows.h"

#include <inttypes.h>

#define PLAIN OPTION_NO_MEANING
#define HIDDEN (OPTION_NO_MEANING | OPTION_HIDDEN)
#define IMMUTABLE (OPTION_NO_MEANING | OPTION_IMMUTABLE)

static const struct option_word slot_stats_words[] = {
    {"no", 0}, {"yes", 7}, {"cpu", 1}, {"net", 2}, {"mem", 4}, {NULL, 0},
};

static const struct option_word save_behavior_words[] = {
    {"sync", 0},
    {"best-effort", 1},
    {NULL, 0},
};

static const struct option_word log_format_words[] = {
    {"legacy", 0},
    {"logfmt", 1},
    {"json", 2},
    {NULL, 0},
};

static const struct option_word timestamp_words[] = {
    {"legacy", 0},
    {"iso8601", 1},
    {"milliseconds", 2},
    {NULL, 0},
};

static const struct option_word version_check_words[] = {
    {"strict", 0},
    {"relaxed", 1},
    {NULL, 0},
};

/* Takes a size, which is kept in bytes, or -1 for no limit. */
static bool settle_size_or_none(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    char **text = place;
    int64_t size_bytes = -1;
    if (strcmp(*text, "-1") != 0 && !number_parse_memory(span_of_string(*text), &size_bytes)) {
        buffer_append_string(error, "argument must be a memory value");
        return false;
    }
    struct buffer number = BUFFER_EMPTY;
    buffer_format(&number, "%" PRId64, size_bytes);
    buffer_append_byte(&number, '\0');
    memory_free(*text);
    *text = number.bytes;
    return true;
}

static const struct option rows[] = {
    {.name = NULL, .help = "Options of Redis 8 that have no meaning here"},
    INTEGER("aof-load-corrupt-tail-max-size", NULL, PLAIN, "0", 0, INT64_MAX,
            "Bytes of damage that a start cuts off the log. Here damage stops the start."),
    INTEGER("array-slice-size", NULL, PLAIN, "4096", 256, 65536, "Of the type array."),
    INTEGER("array-sparse-kmax", NULL, PLAIN, "10", 0, 256, "Of the type array."),
    INTEGER("array-sparse-kmin", NULL, PLAIN, "5", 0, 256, "Of the type array."),
    INTEGER("cluster-compatibility-sample-ratio", NULL, PLAIN, "0", 0, 100,
            "Percent of the commands that are checked for use in a cluster."),
    INTEGER("cluster-ping-interval", NULL, HIDDEN, "0", 0, INT64_MAX,
            "Milliseconds between pings on the bus."),
    MEMORY("cluster-slot-migration-handoff-max-lag-bytes", NULL, PLAIN, "1mb", 0, INT64_MAX,
           "Lag at which a move of slots pauses writes."),
    INTEGER("cluster-slot-migration-max-archived-tasks", NULL, HIDDEN, "32", 1, INT32_MAX,
            "Finished moves that are listed."),
    INTEGER("cluster-slot-migration-sync-buffer-drain-timeout", NULL, HIDDEN, "60000", 0, INT64_MAX,
            "Milliseconds in which the target of a move must catch up."),
    INTEGER("cluster-slot-migration-write-pause-timeout", NULL, PLAIN, "10000", 0, INT64_MAX,
            "Milliseconds for which a move of slots may pause writes."),
    {ROW("cluster-slot-stats-enabled", NULL, PLAIN | OPTION_MULTI, "no",
         "Measures the load of slots. Here a cluster always does."),
     .type = OPTION_FLAGS, .words = slot_stats_words},
    BOOL("hide-user-data-from-log", NULL, PLAIN, "no",
         "Keeps keys and values out of the log. Here the error of a failed import still names its "
         "key."),
    BOOL("key-memory-histograms", NULL, PLAIN, "no", "Histograms of the sizes of keys in INFO."),
    BOOL("lazyexpire-nested-arbitrary-keys", NULL, HIDDEN, "yes",
         "Whether SCAN in a transaction deletes expired keys."),
    INTEGER("loading-process-events-interval-bytes", NULL, HIDDEN, "524288", 1024, INT32_MAX,
            "Bytes that are loaded between two looks at the clients."),
    INTEGER("lookahead", NULL, PLAIN, "16", 1, INT32_MAX,
            "Commands of a pipeline that are parsed ahead."),
    BOOL("lua-enable-deprecated-api", "lua-enable-insecure-api", HIDDEN, "no",
         "Gives scripts getfenv, setfenv and newproxy."),
    INTEGER("max-new-connections-per-cycle", NULL, PLAIN, "10", 1, 1000,
            "Connections that are accepted in a row."),
    INTEGER("max-new-tls-connections-per-cycle", NULL, PLAIN, "1", 1, 1000,
            "TLS connections that are accepted in a row."),
    INTEGER("prefetch-batch-max-size", NULL, PLAIN, "16", 0, 128,
            "Keys that are fetched into the processor's cache at once."),
    BOOL("repl-rdb-channel", NULL, HIDDEN, "yes", "A second connection for a full sync."),
    MEMORY("replica-full-sync-buffer-limit", NULL, PLAIN, "0", 0, INT64_MAX,
           "Changes that a replica buffers during a full sync."),
    INTEGER("slowlog-entry-max-argc", NULL, PLAIN, "32", 2, INT32_MAX,
            "Arguments in an entry of the slow log. Here 32."),
    INTEGER("slowlog-entry-max-string-len", NULL, PLAIN, "128", 1, INT64_MAX,
            "Bytes of an argument in the slow log. Here 128."),
    BOOL("vset-force-single-threaded-execution", NULL, PLAIN, "no", "Of vector sets."),

    {.name = NULL, .help = "Options of Valkey that have no meaning here"},
    INTEGER("active-defrag-cycle-us", NULL, PLAIN, "500", 0, 100000, "Of activedefrag."),
    STRING("cluster-announce-client-ipv4", NULL, PLAIN, "", NULL,
           "Address for clients alone. See cluster-announce-hostname."),
    STRING("cluster-announce-client-ipv6", NULL, PLAIN, "", NULL,
           "Address for clients alone. See cluster-announce-hostname."),
    INTEGER("cluster-announce-client-port", NULL, PLAIN, "0", 0, UINT16_MAX,
            "Port for clients alone. See cluster-announce-port."),
    INTEGER("cluster-announce-client-tls-port", NULL, PLAIN, "0", 0, UINT16_MAX,
            "TLS port for clients alone. See cluster-announce-tls-port."),
    INTEGER("cluster-blacklist-ttl", NULL, PLAIN, "60", -1, INT64_MAX,
            "Seconds for which a forgotten node cannot come back."),
    ENUM("cluster-config-save-behavior", NULL, PLAIN, "sync", save_behavior_words,
         "Whether a node goes on if it cannot save its cluster's state."),
    INTEGER("cluster-manual-failover-timeout", NULL, PLAIN, "5000", 1, INT32_MAX,
            "Milliseconds after which CLUSTER FAILOVER gives up."),
    INTEGER("cluster-message-gossip-perc", NULL, HIDDEN, "10", 1, 100,
            "Percent of the nodes that a ping tells of."),
    INTEGER("cluster-slot-migration-log-max-len", NULL, PLAIN, "1000", 0, INT64_MAX,
            "Finished moves that are listed."),
    STRING("debug-context", NULL, HIDDEN, "", NULL, "A text for the report after a crash."),
    BOOL("dual-channel-replication-enabled", NULL, PLAIN, "no",
         "A second connection for a full sync."),
    BOOL("enable-debug-assert", NULL, HIDDEN | OPTION_IMMUTABLE, "no",
         "Costly assertions. Here all assertions are always on."),
    BOOL("extended-redis-compatibility", NULL, PLAIN, "no",
         "Calls the server Redis in replies. Here replies always do."),
    STRING("hash-seed", NULL, IMMUTABLE | OPTION_SENSITIVE, "", NULL,
           "Gives SCAN the same order on all nodes."),
    BOOL("import-mode", NULL, PLAIN, "no",
         "Stops expiry and eviction while a tool copies keys in. Here both go on."),
    BOOL("io-threads-always-active", NULL, HIDDEN, "no", "Of io-threads."),
    ENUM("log-format", NULL, PLAIN, "legacy", log_format_words,
         "Form of the log's lines. Here legacy."),
    ENUM("log-timestamp-format", NULL, PLAIN, "legacy", timestamp_words,
         "Form of the times in the log. Here legacy."),
    INTEGER("min-io-threads-avoid-copy-reply", NULL, HIDDEN, "7", 0, INT32_MAX,
            "When replies are sent without a copy."),
    INTEGER("min-string-size-avoid-copy-reply", NULL, HIDDEN, "16384", 0, INT32_MAX,
            "When replies are sent without a copy."),
    INTEGER("min-string-size-avoid-copy-reply-threaded", NULL, HIDDEN, "65536", 0, INT32_MAX,
            "When replies are sent without a copy."),
    BOOL("mptcp", NULL, IMMUTABLE, "no", "Multipath TCP for clients."),
    ENUM("rdb-version-check", NULL, PLAIN, "strict", version_check_words,
         "Whether an RDB file of an unknown version is tried. Here never."),
    LIST("rdma-bind", NULL, PLAIN | OPTION_MULTI, "", NULL, "Addresses for RDMA."),
    INTEGER("rdma-completion-vector", NULL, IMMUTABLE, "-1", -1, 1024, "Of RDMA."),
    INTEGER("rdma-port", NULL, PLAIN, "0", 0, UINT16_MAX, "Port for RDMA."),
    INTEGER("rdma-rx-size", NULL, IMMUTABLE, "1048576", 65536, 16777216, "Of RDMA."),
    BOOL("repl-mptcp", NULL, IMMUTABLE, "no", "Multipath TCP for a replica's link."),
    STRING("slot-migration-max-failover-repl-bytes", NULL, PLAIN, "0", settle_size_or_none,
           "Lag at which a move of slots pauses writes."),
};

const struct option_table later_option_table = {
    .rows = rows,
    .count = sizeof(rows) / sizeof(rows[0]),
};
