#include "node/worker/state/worker_options.h"

#include "base/numbers.h"
#include "core/replication/quorum.h"

#include <inttypes.h>
#include <string.h>

/* class, hard limit, soft limit, seconds */
#define OUTPUT_LIMIT_WORDS 4
#define HZ_MIN 1
#define HZ_MAX 500

static_assert(sizeof(struct latency_percentiles) <= OPTION_CUSTOM_BYTES_MAX, "fits a place");
static_assert(sizeof(struct client_output_limit) * CLIENT_CLASS_COUNT <= OPTION_CUSTOM_BYTES_MAX,
              "fits a place");

static const struct option_word scope_words[] = {
    {"node", SCOPE_NODE}, {"cluster", SCOPE_CLUSTER}, {NULL, 0}};

static bool settle_hz(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    (void)error;
    int64_t *hz = place;
    *hz = *hz < HZ_MIN ? HZ_MIN : *hz > HZ_MAX ? HZ_MAX : *hz;
    return true;
}

/* write-quorum */

static bool quorum_parse(const struct option *row, void *place, const struct span *arguments,
                         size_t count, struct buffer *error) {
    int64_t quorum = WRITE_QUORUM_AUTO;
    if (count != 1 || (!span_is(arguments[0], "auto") &&
                       (!number_parse(arguments[0], &quorum) || quorum < 1 || quorum > row->max))) {
        buffer_format(error, "argument must be 'auto', or between 1 and %" PRId64 " inclusive",
                      row->max);
        return false;
    }
    *(int64_t *)place = quorum;
    return true;
}

static void quorum_format(const struct option *, const void *place, struct buffer *text) {
    const int64_t quorum = *(const int64_t *)place;
    if (quorum == WRITE_QUORUM_AUTO) {
        buffer_append_string(text, "auto");
    } else {
        buffer_format(text, "%" PRId64, quorum);
    }
}

static const struct option_custom quorum_or_auto = {.size_bytes = sizeof(int64_t),
                                                    .shape = "auto, or 1 to 33",
                                                    .parse = quorum_parse,
                                                    .format = quorum_format};
static_assert(QUORUM_MEMBERS_MAX + 1 == 33, "the shape names the limit");

/* client-output-buffer-limit */

static const char *const class_names[CLIENT_CLASS_COUNT] = {
    [CLIENT_CLASS_NORMAL] = "normal",
    [CLIENT_CLASS_REPLICA] = "slave",
    [CLIENT_CLASS_PUBSUB] = "pubsub",
};

/* CLIENT_CLASS_COUNT when no class has this name. */
static size_t class_find(struct span name) {
    if (span_is(name, "replica")) {
        return CLIENT_CLASS_REPLICA;
    }
    size_t class = 0;
    while (class < CLIENT_CLASS_COUNT && !span_is(name, class_names[class])) {
        class ++;
    }
    return class;
}

/* The classes that are not named keep their limits. */
static bool output_limits_parse(const struct option *row, void *place, const struct span *arguments,
                                size_t count, struct buffer *error) {
    (void)row;
    struct client_output_limit *target = place;
    struct client_output_limit limits[CLIENT_CLASS_COUNT];
    memcpy(limits, target, sizeof(limits));
    if (count % OUTPUT_LIMIT_WORDS != 0) {
        buffer_append_string(error, "Wrong number of arguments in buffer limit configuration.");
        return false;
    }
    for (size_t i = 0; i < count; i += OUTPUT_LIMIT_WORDS) {
        size_t class = class_find(arguments[i]);
        if (class == CLIENT_CLASS_COUNT) {
            buffer_append_string(error,
                                 "Invalid client class specified in buffer limit configuration.");
            return false;
        }
        struct client_output_limit *limit = &limits[class];
        if (!number_parse_memory(arguments[i + 1], &limit->hard_bytes) ||
            !number_parse_memory(arguments[i + 2], &limit->soft_bytes) ||
            !number_parse(arguments[i + 3], &limit->soft_seconds) || limit->soft_seconds < 0) {
            buffer_append_string(error, "Error in hard, soft or soft_seconds setting in buffer "
                                        "limit configuration.");
            return false;
        }
    }
    memcpy(target, limits, sizeof(limits));
    return true;
}

static void output_limits_format(const struct option *row, const void *place, struct buffer *text) {
    (void)row;
    const struct client_output_limit *limits = place;
    for (size_t class = 0; class < CLIENT_CLASS_COUNT; class ++) {
        buffer_format(text, "%s%s %" PRId64 " %" PRId64 " %" PRId64, class == 0 ? "" : " ",
                      class_names[class], limits[class].hard_bytes, limits[class].soft_bytes,
                      limits[class].soft_seconds);
    }
}

static const struct option_custom output_limits = {
    .size_bytes = sizeof(struct client_output_limit[CLIENT_CLASS_COUNT]),
    .shape = "class, hard limit, soft limit and seconds, repeated for each client class",
    .parse = output_limits_parse,
    .format = output_limits_format,
};

/* notify-keyspace-events */

/* The class of the arrays of Redis 8.8. Its letter is kept, and no event here has this bit. */
#define NOTIFY_ARRAYS (1 << 30)

static const struct {
    char letter;
    int classes;
} notify_letters[] = {
    /* In the order of CONFIG GET; A stands for its members where all of them are set. */
    {'A', EVENT_ALL},
    {'g', EVENT_GENERIC},
    {'$', EVENT_STRING},
    {'l', EVENT_LIST},
    {'s', EVENT_SET},
    {'h', EVENT_HASH},
    {'z', EVENT_SORTED_SET},
    {'x', EVENT_EXPIRED},
    {'e', EVENT_EVICTED},
    {'t', EVENT_STREAM},
    {'d', EVENT_MODULE},
    {'a', NOTIFY_ARRAYS},
    {'n', EVENT_NEW},
    {'o', EVENT_OVERWRITTEN},
    {'c', EVENT_TYPE_CHANGED},
    {'K', EVENT_KEYSPACE},
    {'E', EVENT_KEYEVENT},
    {'m', EVENT_KEY_MISS},
    {'S', EVENT_SUBKEYSPACE},
    {'T', EVENT_SUBKEYEVENT},
    {'I', EVENT_SUBKEYSPACEITEM},
    {'V', EVENT_SUBKEYSPACEEVENT},
};
#define NOTIFY_LETTERS (sizeof(notify_letters) / sizeof(notify_letters[0]))

static bool notify_parse(const struct option *row, void *place, const struct span *arguments,
                         size_t count, struct buffer *error) {
    (void)row;
    ASSERT(count == 1);
    int classes = 0;
    for (size_t i = 0; i < arguments[0].length; i++) {
        size_t letter = 0;
        while (letter < NOTIFY_LETTERS && notify_letters[letter].letter != arguments[0].bytes[i]) {
            letter++;
        }
        if (letter == NOTIFY_LETTERS) {
            buffer_append_string(error,
                                 "Invalid event class character. Use 'Ag$lshzxeKEtmdnocaSTIV'.");
            return false;
        }
        classes |= notify_letters[letter].classes;
    }
    memcpy(place, &classes, sizeof(classes));
    return true;
}

static void notify_format(const struct option *row, const void *place, struct buffer *text) {
    (void)row;
    int classes;
    memcpy(&classes, place, sizeof(classes));
    int left = classes;
    for (size_t i = 0; i < NOTIFY_LETTERS; i++) {
        int members = notify_letters[i].classes;
        if ((left & members) == members) {
            buffer_append_byte(text, notify_letters[i].letter);
            /* Beside A, Redis does not show a and n. */
            left &= members == EVENT_ALL ? ~(members | NOTIFY_ARRAYS | EVENT_NEW) : ~members;
        }
    }
}

static const struct option_custom notify_classes = {
    .size_bytes = sizeof(int),
    .shape = "letters",
    .parse = notify_parse,
    .format = notify_format,
};

/* latency-tracking-info-percentiles */

static bool percentiles_parse(const struct option *row, void *place, const struct span *arguments,
                              size_t count, struct buffer *error) {
    (void)row;
    struct latency_percentiles parsed = {.count = 0};
    bool is_empty = count == 1 && arguments[0].length == 0;
    for (size_t i = 0; !is_empty && i < count; i++) {
        double value;
        if (parsed.count == LATENCY_PERCENTILES_MAX || !number_parse_double(arguments[i], &value)) {
            buffer_append_string(error, "Invalid latency-tracking-info-percentiles parameters");
            return false;
        }
        if (value < 0.0 || value > 100.0) {
            buffer_append_string(error, "latency-tracking-info-percentiles parameters should sit "
                                        "between [0.0,100.0]");
            return false;
        }
        parsed.values[parsed.count] = value;
        parsed.count++;
    }
    memcpy(place, &parsed, sizeof(parsed));
    return true;
}

static void percentiles_format(const struct option *row, const void *place, struct buffer *text) {
    (void)row;
    const struct latency_percentiles *percentiles = place;
    for (size_t i = 0; i < percentiles->count; i++) {
        char number[NUMBER_DOUBLE_TEXT_BYTES_MAX];
        size_t length = number_format_double(number, percentiles->values[i]);
        buffer_append_string(text, i == 0 ? "" : " ");
        buffer_append(text, number, length);
    }
}

static const struct option_custom percentiles = {
    .size_bytes = sizeof(struct latency_percentiles),
    .shape = "numbers from 0 to 100",
    .parse = percentiles_parse,
    .format = percentiles_format,
};

static const struct option rows[] = {
    {.name = NULL, .help = "Connections"},
    {
        .name = "maxclients",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, maxclients),
        .min = 1,
        .max = UINT32_MAX,
        .default_text = "10000",
        .help = "Maximum number of simultaneous client connections. Further connections receive an "
                "error and are closed. Links between nodes and Sentinel clients do not count.",
    },
    {
        .name = "sentinel-maxclients",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct worker_options, sentinel_maxclients),
        .min = 1,
        .max = UINT32_MAX,
        .default_text = "10000",
        .help = "Maximum number of simultaneous connections to the Sentinel ports. Fewer are "
                "accepted if the open file limit is too low for both this option and maxclients.",
    },
    {
        .name = "timeout",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, timeout),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "0",
        .help = "Closes a client connection after it has been idle for this many seconds; 0 "
                "disables the timeout.",
    },
    {
        .name = "tcp-keepalive",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, tcp_keepalive),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "300",
        .help = "Idle time in seconds after which TCP keepalive probes are sent to a client; 0 "
                "disables them.",
    },
    {
        .name = "client-query-buffer-limit",
        .type = OPTION_MEMORY,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, client_query_buffer_limit),
        .min = 1024 * 1024,
        .max = INT64_MAX,
        .default_text = "1gb",
        .help = "Maximum size of a partially received request. A client that exceeds it is "
                "disconnected. Unlike in Redis, arguments that have already been parsed count "
                "toward the limit.",
    },
    {
        .name = "client-output-buffer-limit",
        .type = OPTION_CUSTOM,
        .flags = OPTION_MULTI | OPTION_SHARED,
        .offset = offsetof(struct worker_options, client_output_buffer_limit),
        .custom = &output_limits,
        .words_per_line = OUTPUT_LIMIT_WORDS,
        .default_text = "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60",
        .help = "Limits the unread replies buffered for a client, per class (normal, replica, "
                "pubsub). A client is disconnected when it reaches the hard limit, or stays above "
                "the soft limit for the given number of seconds; 0 means no limit.",
    },
    {
        .name = "maxmemory-clients",
        .type = OPTION_MEMORY_OR_PERCENT,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, maxmemory_clients),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "0",
        .help =
            "Maximum total memory for client buffers, in bytes or as a percentage of maxmemory. "
            "Above it, the clients that use the most memory are disconnected; 0 means no limit. "
            "A limit below 128kb acts as 128kb.",
    },
    {
        .name = "hz",
        .type = OPTION_INTEGER,
        .flags = OPTION_NO_MEANING,
        .offset = offsetof(struct worker_options, hz),
        .min = 0,
        .max = INT32_MAX,
        .settle = settle_hz,
        .default_text = "10",
        .help = "Accepted for Redis compatibility (1 to 500). Background tasks always run ten "
                "times per second.",
    },
    {
        .name = "tracking-table-max-keys",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, tracking_table_max_keys),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "1000000",
        .help = "Maximum number of keys tracked for client-side caching. Above it, the server "
                "sends invalidations for some keys and stops tracking them; 0 means no limit. "
                "The server also does so if tracked keys take over half of maxmemory, or if memory "
                "is full. Without maxmemory, 75% of the container's or machine's memory applies.",
    },
    {
        .name = "cluster-forward-timeout",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, cluster_forward_timeout),
        .min = 100,
        .max = INT32_MAX,
        .default_text = "10000",
        .help = "Time in milliseconds that a request on cluster-standalone-port waits for an "
                "unavailable shard before it fails. A forwarding connection to a node that is "
                "unresponsive for this long is closed.",
    },
    {
        .name = "cluster-standalone-scope",
        .type = OPTION_ENUM,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, cluster_standalone_scope),
        .words = scope_words,
        .default_text = "cluster",
        .help = "Selects whether INFO statistics, CONFIG RESETSTAT, SLOWLOG, COMMANDLOG, "
                "LATENCY, MEMORY PURGE, and CLIENT LIST, KILL, PAUSE, UNPAUSE and UNBLOCK on "
                "cluster-standalone-port cover the entry node or "
                "the whole cluster. The main port always reports the node itself.",
    },
    {
        .name = "cluster-copy-limit",
        .type = OPTION_MEMORY,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, cluster_copy_limit),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "16mb",
        .help = "Maximum number of bytes that one request on cluster-standalone-port, such as "
                "RENAME or SUNIONSTORE, may copy between shards. Larger requests are rejected.",
    },
    {
        .name = "cluster-relaxed",
        .type = OPTION_BOOL,
        .flags = OPTION_SHARED | OPTION_CRITICAL(14),
        .offset = offsetof(struct worker_options, cluster_relaxed),
        .default_text = "no",
        .help = "Sends pipelines, MGET, MSET and DEL on cluster-standalone-port to their shards in "
                "parallel. This is faster, but not atomic, and order is preserved only per key. "
                "CLIENT RELAXED overrides it for one connection.",
    },
    {
        .name = "cluster-standalone-replica-reads",
        .type = OPTION_BOOL,
        .offset = offsetof(struct worker_options, standalone_replica_reads),
        .default_text = "no",
        .help = "Lets replicas serve reads after READONLY on cluster-standalone-port, and on "
                "sentinel-replica-port. These reads can be stale unless cluster-replica-reads is "
                "lease on every node. A standby site always serves such reads, without leases.",
    },
    {.name = NULL, .help = "Quorums"},
    {
        .name = "write-quorum",
        .type = OPTION_CUSTOM,
        .flags = OPTION_SHARED | OPTION_CRITICAL(3),
        .offset = offsetof(struct worker_options, write_quorum),
        .max = QUORUM_MEMBERS_MAX + 1,
        .custom = &quorum_or_auto,
        .default_text = "auto",
        .help = "Selects the nodes that must have a write (on disk, with appendfsync always) "
                "before it is acknowledged or visible to other clients. With auto, a cluster "
                "with appendonly yes waits for all in-sync replicas, so a failover loses no "
                "acknowledged write, and a shard with one copy left keeps serving. Other servers "
                "replicate asynchronously, as with 1. A number counts the primary too, so 2 never "
                "acknowledges a write that has only one copy. CLIENT QUORUM overrides this option "
                "for one connection.",
    },
    {
        .name = "write-quorum-intended",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = OPTION_NO_FIELD,
        .min = 0,
        .max = QUORUM_MEMBERS_MAX + 1,
        .default_text = "0",
        .help = "Records a write-quorum that tarn-cluster recover has overwritten. While "
                "write-quorum is lower, tarn-cluster check and an alert remind you to restore it. "
                "Writes are not affected. 0 disables the reminder.",
    },
    {
        .name = "write-quorum-timeout",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, write_quorum_timeout),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "5000",
        .help = "Time in milliseconds to wait for write-quorum before returning a NOQUORUM error, "
                "in which case the write may or may not persist; 0 waits indefinitely.",
    },
    {
        .name = "min-replicas-to-write",
        .alias = "min-slaves-to-write",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED | OPTION_CRITICAL(4),
        .offset = offsetof(struct worker_options, min_replicas_to_write),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "0",
        .help = "Rejects writes unless at least this many replicas are connected with a lag of at "
                "most min-replicas-max-lag; 0 disables the check.",
    },
    {
        .name = "min-replicas-max-lag",
        .alias = "min-slaves-max-lag",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, min_replicas_max_lag),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "10",
        .help = "Time in seconds without a response after which a replica no longer counts toward "
                "min-replicas-to-write; 0 disables the check.",
    },
    {.name = NULL, .help = "Notifications"},
    {
        .name = "notify-keyspace-events",
        .type = OPTION_CUSTOM,
        .flags = OPTION_SHARED | OPTION_CRITICAL(8),
        .offset = offsetof(struct worker_options, notify_keyspace_events),
        .custom = &notify_classes,
        .default_text = "",
        .help = "Selects which keyspace notifications are published. K (keyspace) and E (keyevent) "
                "select the channels; g $ l s h z x e t d m n o c select the event classes, and A "
                "selects most of them. S, T, I and V also publish hash field names. An empty "
                "string disables notifications.",
    },
    {.name = NULL, .help = "Monitoring"},
    {
        .name = "slowlog-log-slower-than",
        .alias = "commandlog-execution-slower-than",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, slowlog_log_slower_than),
        .min = -1,
        .max = INT64_MAX,
        .default_text = "10000",
        .help = "Minimum execution time in microseconds for a command to be recorded in the slow "
                "log; 0 records every command, and -1 disables the slow log.",
    },
    {
        .name = "slow-wait-threshold",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, slow_wait_threshold),
        .min = -1,
        .max = INT64_MAX,
        .default_text = "10000",
        .help = "Minimum time in microseconds that a command must wait, for example for the disk "
                "or a quorum, for the wait to be recorded in the slow log; -1 records no waits. "
                "The wait must also reach slowlog-log-slower-than.",
    },
    {
        .name = "slowlog-max-len",
        .alias = "commandlog-slow-execution-max-len",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, slowlog_max_len),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "128",
        .help = "Maximum number of slow log entries. The oldest entry is removed first.",
    },
    {
        .name = "commandlog-request-larger-than",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, commandlog_request_larger_than),
        .min = -1,
        .max = INT64_MAX,
        .default_text = "1048576",
        .help = "Size threshold in bytes for recording a large request in COMMANDLOG; -1 disables "
                "recording.",
    },
    {
        .name = "commandlog-large-request-max-len",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, commandlog_large_request_max_len),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "128",
        .help = "Maximum number of large-request entries in COMMANDLOG. The oldest entry is "
                "removed first.",
    },
    {
        .name = "commandlog-reply-larger-than",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, commandlog_reply_larger_than),
        .min = -1,
        .max = INT64_MAX,
        .default_text = "1048576",
        .help = "Size threshold in bytes for recording a command with a large reply in COMMANDLOG; "
                "-1 disables recording.",
    },
    {
        .name = "commandlog-large-reply-max-len",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, commandlog_large_reply_max_len),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "128",
        .help = "Maximum number of large-reply entries in COMMANDLOG. The oldest entry is removed "
                "first.",
    },
    {
        .name = "latency-monitor-threshold",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, latency_monitor_threshold),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "0",
        .help = "Minimum duration in milliseconds of the events that the LATENCY monitor records; "
                "0 disables the monitor. With the monitor, INFO workers times every event loop "
                "iteration instead of a sample.",
    },
    {
        .name = "latency-tracking",
        .type = OPTION_BOOL,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, latency_tracking),
        .default_text = "yes",
        .help = "Keeps a latency histogram for each command.",
    },
    {
        .name = "latency-tracking-info-percentiles",
        .type = OPTION_CUSTOM,
        .flags = OPTION_MULTI | OPTION_SHARED,
        .offset = offsetof(struct worker_options, latency_tracking_info_percentiles),
        .custom = &percentiles,
        .default_text = "50 99 99.9",
        .help = "Per-command latency percentiles that INFO latencystats reports.",
    },
    {
        .name = "busy-reply-threshold",
        .alias = "lua-time-limit",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, busy_reply_threshold),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "5000",
        .help = "Time in milliseconds that a script may run before other clients receive BUSY "
                "errors instead of waiting; with 0, they always wait.",
    },
    {
        .name = "acllog-max-len",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct worker_options, acllog_max_len),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "128",
        .help = "Maximum number of entries in ACL LOG, which records denied commands and failed "
                "authentication attempts.",
    },
    {.name = NULL, .help = "Replica behavior"},
    {
        .name = "replica-read-only",
        .alias = "slave-read-only",
        .type = OPTION_BOOL,
        .offset = offsetof(struct worker_options, replica_read_only),
        .default_text = "yes",
        .help = "Makes a replica reject writes from clients. If disabled, such writes exist only "
                "in the replica's memory and are overwritten by changes from the primary.",
    },
    {
        .name = "replica-serve-stale-data",
        .alias = "slave-serve-stale-data",
        .type = OPTION_BOOL,
        .offset = offsetof(struct worker_options, replica_serve_stale_data),
        .default_text = "yes",
        .help = "Allows a replica to serve possibly stale data while it is disconnected from its "
                "primary. If disabled, it returns MASTERDOWN errors.",
    },
    {
        .name = "replica-ignore-maxmemory",
        .alias = "slave-ignore-maxmemory",
        .type = OPTION_BOOL,
        .offset = offsetof(struct worker_options, replica_ignore_maxmemory),
        .default_text = "yes",
        .help = "Makes a replica ignore maxmemory and rely on the evictions replicated from its "
                "primary.",
    },
};

const struct option_table worker_option_table = {
    .rows = rows,
    .count = sizeof(rows) / sizeof(rows[0]),
};
