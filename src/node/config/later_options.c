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
    {.name = NULL, .help = "Ignored options of Redis 8"},
    INTEGER("aof-load-corrupt-tail-max-size", NULL, PLAIN, "0", 0, INT64_MAX,
            "In Redis, limits how much corrupt data is truncated from the AOF at startup. Tarn "
            "refuses to start with a corrupt append-only log."),
    INTEGER("array-slice-size", NULL, PLAIN, "4096", 256, 65536,
            "In Redis, tunes the encoding of the array type, which Tarn does not have."),
    INTEGER("array-sparse-kmax", NULL, PLAIN, "10", 0, 256,
            "In Redis, tunes the encoding of the array type, which Tarn does not have."),
    INTEGER("array-sparse-kmin", NULL, PLAIN, "5", 0, 256,
            "In Redis, tunes the encoding of the array type, which Tarn does not have."),
    INTEGER(
        "cluster-compatibility-sample-ratio", NULL, PLAIN, "0", 0, 100,
        "In Redis, sets the percentage of commands that are checked for cluster compatibility."),
    INTEGER("cluster-ping-interval", NULL, HIDDEN, "0", 0, INT64_MAX,
            "In Redis, sets the ping interval of the cluster bus in milliseconds."),
    MEMORY("cluster-slot-migration-handoff-max-lag-bytes", NULL, PLAIN, "1mb", 0, INT64_MAX,
           "In Redis, sets the lag below which a slot migration pauses writes to finish."),
    INTEGER("cluster-slot-migration-max-archived-tasks", NULL, HIDDEN, "32", 1, INT32_MAX,
            "In Redis, limits how many finished slot migrations are listed."),
    INTEGER("cluster-slot-migration-sync-buffer-drain-timeout", NULL, HIDDEN, "60000", 0, INT64_MAX,
            "In Redis, limits the time in which the target of a slot migration must catch up."),
    INTEGER("cluster-slot-migration-write-pause-timeout", NULL, PLAIN, "10000", 0, INT64_MAX,
            "In Redis, limits how long a slot migration may pause writes."),
    {ROW("cluster-slot-stats-enabled", NULL, PLAIN | OPTION_MULTI, "no",
         "In Redis, enables per-slot statistics. Tarn always collects them in a cluster."),
     .type = OPTION_FLAGS, .words = slot_stats_words},
    BOOL("key-memory-histograms", NULL, PLAIN, "no",
         "In Redis, adds histograms of key memory usage to INFO."),
    BOOL("lazyexpire-nested-arbitrary-keys", NULL, HIDDEN, "yes",
         "In Redis, controls whether SCAN in a transaction deletes expired keys."),
    INTEGER("loading-process-events-interval-bytes", NULL, HIDDEN, "524288", 1024, INT32_MAX,
            "In Redis, sets how often clients are served while data is loading."),
    INTEGER("lookahead", NULL, PLAIN, "16", 1, INT32_MAX,
            "In Redis, sets how many pipelined commands are parsed ahead."),
    BOOL("lua-enable-deprecated-api", "lua-enable-insecure-api", HIDDEN, "no",
         "In Redis, makes getfenv, setfenv and newproxy available to scripts."),
    INTEGER("max-new-connections-per-cycle", NULL, PLAIN, "10", 1, 1000,
            "In Redis, limits the connections accepted per event loop iteration."),
    INTEGER("max-new-tls-connections-per-cycle", NULL, PLAIN, "1", 1, 1000,
            "In Redis, limits the TLS connections accepted per event loop iteration."),
    INTEGER("prefetch-batch-max-size", NULL, PLAIN, "16", 0, 128,
            "In Redis, sets how many keys are prefetched into the CPU cache at once."),
    BOOL("repl-rdb-channel", NULL, HIDDEN, "yes",
         "In Redis, uses a second connection for a full sync."),
    MEMORY("replica-full-sync-buffer-limit", NULL, PLAIN, "0", 0, INT64_MAX,
           "In Redis, limits the writes that a replica buffers during a full sync."),
    INTEGER("slowlog-entry-max-argc", NULL, PLAIN | OPTION_SHARED, "32", 2, INT32_MAX,
            "In Redis, limits the number of arguments in a slow log entry. Tarn always uses 32."),
    INTEGER(
        "slowlog-entry-max-string-len", NULL, PLAIN | OPTION_SHARED, "128", 1, INT64_MAX,
        "In Redis, limits the length of an argument in the slow log. Tarn always uses 128 bytes."),
    BOOL("vset-force-single-threaded-execution", NULL, PLAIN, "no",
         "In Redis, runs vector set commands on one thread. Tarn does not have vector sets."),

    {.name = NULL, .help = "Ignored options of Valkey"},
    INTEGER("active-defrag-cycle-us", NULL, PLAIN, "500", 0, 100000,
            "In Valkey, tunes active defragmentation."),
    STRING("cluster-announce-client-ipv4", NULL, PLAIN, "", NULL,
           "In Valkey, advertises a separate address to clients. In Tarn, see "
           "cluster-announce-hostname."),
    STRING("cluster-announce-client-ipv6", NULL, PLAIN, "", NULL,
           "In Valkey, advertises a separate address to clients. In Tarn, see "
           "cluster-announce-hostname."),
    INTEGER(
        "cluster-announce-client-port", NULL, PLAIN, "0", 0, UINT16_MAX,
        "In Valkey, advertises a separate port to clients. In Tarn, see cluster-announce-port."),
    INTEGER("cluster-announce-client-tls-port", NULL, PLAIN, "0", 0, UINT16_MAX,
            "In Valkey, advertises a separate TLS port to clients. In Tarn, see "
            "cluster-announce-tls-port."),
    INTEGER("cluster-blacklist-ttl", NULL, PLAIN, "60", -1, INT64_MAX,
            "In Valkey, sets how long a node cannot rejoin after CLUSTER FORGET."),
    ENUM("cluster-config-save-behavior", NULL, PLAIN, "sync", save_behavior_words,
         "In Valkey, controls whether a node keeps running if it cannot save the cluster state."),
    INTEGER("cluster-manual-failover-timeout", NULL, PLAIN, "5000", 1, INT32_MAX,
            "In Valkey, sets the timeout of CLUSTER FAILOVER in milliseconds."),
    INTEGER("cluster-message-gossip-perc", NULL, HIDDEN, "10", 1, 100,
            "In Valkey, sets the percentage of nodes described in each gossip message."),
    INTEGER("cluster-slot-migration-log-max-len", NULL, PLAIN, "1000", 0, INT64_MAX,
            "In Valkey, limits how many finished slot migrations are listed."),
    STRING("debug-context", NULL, HIDDEN, "", NULL, "In Valkey, adds a string to crash reports."),
    BOOL("dual-channel-replication-enabled", NULL, PLAIN, "no",
         "In Valkey, uses a second connection for a full sync."),
    BOOL("enable-debug-assert", NULL, HIDDEN | OPTION_IMMUTABLE, "no",
         "In Valkey, enables expensive assertions. Tarn's assertions are always enabled."),
    BOOL("extended-redis-compatibility", NULL, PLAIN, "no",
         "In Valkey, makes replies identify the server as Redis. Tarn's replies always do."),
    STRING("hash-seed", NULL, IMMUTABLE | OPTION_SENSITIVE, "", NULL,
           "In Valkey, makes SCAN use the same order on all nodes."),
    BOOL(
        "import-mode", NULL, PLAIN, "no",
        "In Valkey, suspends expiration and eviction during a data import. Tarn suspends neither."),
    BOOL("io-threads-always-active", NULL, HIDDEN, "no",
         "In Valkey, keeps I/O threads active when they are idle."),
    INTEGER("min-io-threads-avoid-copy-reply", NULL, HIDDEN, "7", 0, INT32_MAX,
            "In Valkey, sets a threshold for sending replies without copying them."),
    INTEGER("min-string-size-avoid-copy-reply", NULL, HIDDEN, "16384", 0, INT32_MAX,
            "In Valkey, sets a threshold for sending replies without copying them."),
    INTEGER("min-string-size-avoid-copy-reply-threaded", NULL, HIDDEN, "65536", 0, INT32_MAX,
            "In Valkey, sets a threshold for sending replies without copying them."),
    BOOL("mptcp", NULL, IMMUTABLE, "no", "In Valkey, enables Multipath TCP for clients."),
    ENUM("rdb-version-check", NULL, PLAIN, "strict", version_check_words,
         "In Valkey, allows loading RDB files of unknown versions. Tarn always rejects them."),
    LIST("rdma-bind", NULL, PLAIN | OPTION_MULTI, "", NULL,
         "In Valkey, sets the listening addresses for RDMA."),
    INTEGER("rdma-completion-vector", NULL, IMMUTABLE, "-1", -1, 1024,
            "In Valkey, tunes RDMA connections."),
    INTEGER("rdma-port", NULL, PLAIN, "0", 0, UINT16_MAX,
            "In Valkey, sets the listening port for RDMA."),
    INTEGER("rdma-rx-size", NULL, IMMUTABLE, "1048576", 65536, 16777216,
            "In Valkey, tunes RDMA connections."),
    BOOL("repl-mptcp", NULL, IMMUTABLE, "no", "In Valkey, enables Multipath TCP for replication."),
    STRING("slot-migration-max-failover-repl-bytes", NULL, PLAIN, "0", settle_size_or_none,
           "In Valkey, sets the lag below which a slot migration pauses writes to finish."),
};

const struct option_table later_option_table = {
    .rows = rows,
    .count = sizeof(rows) / sizeof(rows[0]),
};
