#include "core/store/store_options.h"

#include "base/numbers.h"
#include "core/store/stream/stream_producers.h"

/* In the order in which redis-server names them in its error, followed by Tarn's own. */
static const struct option_word policies[] = {
    {"volatile-lru", MAXMEMORY_VOLATILE_LRU},
    {"volatile-lfu", MAXMEMORY_VOLATILE_LFU},
    {"volatile-random", MAXMEMORY_VOLATILE_RANDOM},
    {"volatile-ttl", MAXMEMORY_VOLATILE_TTL},
    {"volatile-lrm", MAXMEMORY_VOLATILE_LRM},
    {"allkeys-lru", MAXMEMORY_ALLKEYS_LRU},
    {"allkeys-lfu", MAXMEMORY_ALLKEYS_LFU},
    {"allkeys-random", MAXMEMORY_ALLKEYS_RANDOM},
    {"allkeys-lrm", MAXMEMORY_ALLKEYS_LRM},
    {"noeviction", MAXMEMORY_NO_EVICTION},
    {"volatile-adaptive", MAXMEMORY_VOLATILE_ADAPTIVE},
    {"allkeys-adaptive", MAXMEMORY_ALLKEYS_ADAPTIVE},
    {NULL, 0},
};

static bool rate_parse(const struct option *row, void *place, const struct span *arguments,
                       size_t count, struct buffer *error) {
    (void)row;
    double rate;
    if (count != 1 || !number_parse_double(arguments[0], &rate) || rate <= 0 || rate >= 1) {
        buffer_append_string(error, "argument must be a number above 0 and below 1");
        return false;
    }
    memcpy(place, &rate, sizeof(rate));
    return true;
}

static void rate_format(const struct option *row, const void *place, struct buffer *text) {
    (void)row;
    char digits[NUMBER_DOUBLE_TEXT_BYTES_MAX];
    buffer_append(text, digits, number_format_double(digits, *(const double *)place));
}

static const struct option_custom rate_option = {
    .size_bytes = sizeof(double), .shape = "fraction", .parse = rate_parse, .format = rate_format};

static const struct option rows[] = {
    {.name = NULL, .help = "Memory and eviction"},
    {
        .name = "maxmemory",
        .type = OPTION_MEMORY_OR_PERCENT,
        .flags = OPTION_SIZE_IN_REDIS | OPTION_SHARED,
        .offset = offsetof(struct store_options, maxmemory_setting),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "0",
        .help =
            "Memory limit of the server. When a write would exceed it, keys are evicted according "
            "to maxmemory-policy, or the write is rejected; 0 means no limit. A percentage, such "
            "as 75%, is relative to the container's memory limit or the machine's memory. "
            "The server's own overhead is about 1.5 MiB, plus 256 KiB per worker and 5.5 MiB in "
            "cluster mode. A lower limit is refused at startup, on reload, by CONFIG REWRITE and "
            "as a cluster's override. Otherwise, CONFIG SET refuses it only with a policy that "
            "evicts: always from 2 to 99999 bytes, and above that if existing keys would be "
            "evicted.",
    },
    {
        .name = "maxmemory-policy",
        .type = OPTION_ENUM,
        .flags = OPTION_SHARED | OPTION_CRITICAL(6),
        .offset = offsetof(struct store_options, maxmemory_policy),
        .words = policies,
        .default_text = "noeviction",
        .help = "Selects which keys are evicted at maxmemory: those with the fewest expected hits "
                "per byte (adaptive), least recently used (lru), least frequently used (lfu), "
                "least recently modified (lrm), random, or soonest to expire (ttl), among all keys "
                "(allkeys) or keys with a TTL (volatile). noeviction rejects writes instead. "
                "allkeys-adaptive is recommended for caches.",
    },
    {
        .name = "maxmemory-samples",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, maxmemory_samples),
        .min = 1,
        .max = MAXMEMORY_SAMPLES_MAX,
        .default_text = "5",
        .help = "Number of keys sampled per eviction by the lru, lfu and ttl policies. Higher "
                "values are more accurate but use more CPU time. The adaptive policies need no "
                "change of this option.",
    },
    {
        .name = "maxmemory-eviction-tenacity",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, maxmemory_eviction_tenacity),
        .min = 0,
        .max = 100,
        .default_text = "10",
        .help =
            "Controls how long eviction may delay a command before continuing in the background: 0 "
            "minimizes latency, and 100 evicts until memory usage is below maxmemory.",
    },
    {
        .name = "value-compression",
        .type = OPTION_BOOL,
        .flags = OPTION_SHARED | OPTION_CRITICAL(17),
        .offset = offsetof(struct store_options, value_compression),
        .default_text = "no",
        .help = "Compresses idle values in memory when memory use is near maxmemory, before any "
                "value is moved to disk, any key is evicted or any write is rejected. Replies do "
                "not change. After a change to no, values are decompressed only as far as they "
                "fit. Has no effect without maxmemory.",
    },
    {
        .name = "cold-size-max",
        .type = OPTION_MEMORY,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, cold_size_max),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "0",
        .help = "Maximum disk space for tiered storage, which moves idle values to cold-dir when "
                "they do not fit in maxmemory. Keys always stay in memory. Once values fill two "
                "thirds of this size, maxmemory-policy applies. 0 disables tiered storage. Other "
                "values must be at least 1mb per worker. Requires appendonly yes, and has no "
                "effect without maxmemory.",
    },
    {
        .name = "cold-spills-all",
        .type = OPTION_BOOL,
        .flags = OPTION_HIDDEN | OPTION_IMMUTABLE,
        .offset = offsetof(struct store_options, cold_spills_all),
        .default_text = "no",
        .help = "Moves every value to tiered storage (cold-dir) immediately after each command. "
                "For test builds only.",
    },
    {
        .name = "activedefrag",
        .type = OPTION_BOOL,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, activedefrag),
        .default_text = "yes",
        .help = "Compacts memory in the background, which keeps resident memory close to maxmemory "
                "when value sizes change or keys are deleted. With no, only MEMORY PURGE compacts, "
                "and the server logs a warning. The active-defrag-* options are ignored.",
    },
    {
        .name = "lfu-log-factor",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, lfu_log_factor),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "10",
        .help = "Controls how slowly the LFU access counter of a key grows. With higher values, "
                "more accesses are needed to saturate it.",
    },
    {
        .name = "lfu-decay-time",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, lfu_decay_time),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "1",
        .help = "Idle time in minutes after which the LFU access counter of a key is decremented; "
                "0 disables decay.",
    },
    {.name = NULL, .help = "Expiration and lazy freeing"},
    {
        .name = "active-expire-effort",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, active_expire_effort),
        .min = 1,
        .max = 10,
        .default_text = "1",
        .help = "Effort spent on deleting expired keys in the background. Higher values free "
                "memory sooner but use more CPU time.",
    },
    {.name = NULL, .help = "Values"},
    {
        .name = "proto-max-bulk-len",
        .type = OPTION_MEMORY,
        .flags = OPTION_SHARED | OPTION_CRITICAL(9),
        .offset = offsetof(struct store_options, proto_max_bulk_len),
        .min = 1024 * 1024,
        .max = INT64_MAX,
        .default_text = "512mb",
        .help = "Maximum size of a string value or of a single command argument.",
    },
    {
        .name = "hash-max-listpack-entries",
        .alias = "hash-max-ziplist-entries",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, hash_max_listpack_entries),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "512",
        .help = "Maximum number of fields in a hash that uses the compact listpack encoding.",
    },
    {
        .name = "hash-max-listpack-value",
        .alias = "hash-max-ziplist-value",
        .type = OPTION_MEMORY,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, hash_max_listpack_value),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "64",
        .help = "Maximum length in bytes of a field or value in a hash that uses the compact "
                "listpack encoding.",
    },
    {
        .name = "list-max-listpack-size",
        .alias = "list-max-ziplist-size",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, list_max_listpack_size),
        .min = INT32_MIN,
        .max = INT32_MAX,
        .default_text = "-2",
        .help = "Maximum size of a list stored as a single listpack: a number of elements, or -1 "
                "to -5 for 4, 8, 16, 32 or 64 KiB.",
    },
    {
        .name = "list-compress-depth",
        .type = OPTION_INTEGER,
        .flags = OPTION_NO_MEANING | OPTION_SHARED,
        .offset = offsetof(struct store_options, list_compress_depth),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "0",
        .help = "Accepted for Redis compatibility. Tarn does not compress lists.",
    },
    {
        .name = "set-max-intset-entries",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, set_max_intset_entries),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "512",
        .help =
            "Maximum number of members in a set of integers that uses the compact intset encoding.",
    },
    {
        .name = "set-max-listpack-entries",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, set_max_listpack_entries),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "128",
        .help = "Maximum number of members in a set that uses the compact listpack encoding.",
    },
    {
        .name = "set-max-listpack-value",
        .type = OPTION_MEMORY,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, set_max_listpack_value),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "64",
        .help =
            "Maximum length in bytes of a member in a set that uses the compact listpack encoding.",
    },
    {
        .name = "zset-max-listpack-entries",
        .alias = "zset-max-ziplist-entries",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, zset_max_listpack_entries),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "128",
        .help =
            "Maximum number of members in a sorted set that uses the compact listpack encoding.",
    },
    {
        .name = "zset-max-listpack-value",
        .alias = "zset-max-ziplist-value",
        .type = OPTION_MEMORY,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, zset_max_listpack_value),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "64",
        .help = "Maximum length in bytes of a member in a sorted set that uses the compact "
                "listpack encoding.",
    },
    {
        .name = "hll-sparse-max-bytes",
        .type = OPTION_MEMORY,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, hll_sparse_max_bytes),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "3000",
        .help =
            "Size above which a HyperLogLog is converted from the sparse to the dense encoding.",
    },
    {
        .name = "stream-idmp-duration",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, stream_idmp_duration),
        .min = 1,
        .max = PRODUCERS_DURATION_MAX_S,
        .default_text = "100",
        .help =
            "Time in seconds during which a stream detects duplicates of a message added with XADD "
            "IDMP. Each stream keeps the value in effect at its first XADD IDMP, unless XCFGSET "
            "overrides it.",
    },
    {
        .name = "stream-idmp-maxsize",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, stream_idmp_maxsize),
        .min = 1,
        .max = PRODUCERS_MESSAGES_MAX,
        .default_text = "100",
        .help = "Number of XADD IDMP messages per producer that a stream remembers to detect "
                "duplicates. XCFGSET overrides it for one stream.",
    },
    {
        .name = "stream-node-max-bytes",
        .type = OPTION_MEMORY,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, stream_node_max_bytes),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "4kb",
        .help = "Maximum size in bytes of one internal node of a stream; 0 means no limit.",
    },
    {
        .name = "stream-node-max-entries",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct store_options, stream_node_max_entries),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "100",
        .help = "Maximum number of entries in one internal node of a stream; 0 means no limit.",
    },
    {
        .name = "json-path-work-limit",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .min = 0,
        .max = INT64_C(1000000000000000),
        .offset = offsetof(struct store_options, json_path_work_limit),
        .default_text = "4000000",
        .help = "Base number of steps that one command may spend on evaluating JSON paths. Large "
                "documents and long filters get more. Raise it if a path is rejected as too "
                "expensive, but note that evaluation delays other commands. 0 means no limit.",
    },
    {
        .name = "search-default-dialect",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .min = 1,
        .max = SEARCH_DIALECT_MAX,
        .offset = offsetof(struct store_options, search_default_dialect),
        .default_text = "1",
        .help = "Query dialect of FT.SEARCH and FT.AGGREGATE without DIALECT. A query with PARAMS "
                "uses at least dialect 2. In a cluster, the value of the node that the client is "
                "connected to applies.",
    },
    {
        .name = "bf-error-rate",
        .alias = "bf.bloom-fp-rate",
        .type = OPTION_CUSTOM,
        .flags = OPTION_SHARED,
        .custom = &rate_option,
        .offset = offsetof(struct store_options, bloom_error),
        .default_text = "0.01",
        .help = "Default false positive rate of new Bloom filters. Values above 0.25 are treated "
                "as 0.25, as in Redis.",
    },
    {
        .name = "bf-initial-size",
        .alias = "bf.bloom-capacity",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .min = 1,
        .max = INT64_MAX,
        .offset = offsetof(struct store_options, bloom_capacity),
        .default_text = "100",
        .help = "Default capacity of new Bloom filters: the number of items that can be added "
                "before the filter grows.",
    },
    {
        .name = "bf-expansion-factor",
        .alias = "bf.bloom-expansion",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .min = 0,
        .max = UINT32_MAX,
        .offset = offsetof(struct store_options, bloom_expansion),
        .default_text = "2",
        .help = "Default growth factor of new Bloom filters: the capacity of each sub-filter "
                "relative to the previous one. With 0, new filters do not grow.",
    },
    {
        .name = "bf.bloom-tightening-ratio",
        .type = OPTION_CUSTOM,
        .flags = OPTION_SHARED,
        .custom = &rate_option,
        .offset = offsetof(struct store_options, bloom_tightening),
        .default_text = "0.5",
        .help = "Default TIGHTENING ratio for Bloom filters created by BF.INSERT with SEED. Each "
                "new sub-filter's error rate is the previous rate multiplied by this ratio.",
    },
    {
        .name = "bf.bloom-memory-usage-limit",
        .type = OPTION_MEMORY,
        .flags = OPTION_SHARED,
        .min = 0,
        .max = INT64_MAX,
        .offset = offsetof(struct store_options, bloom_bytes_max),
        .default_text = "4gb",
        .help = "Maximum size of a Bloom filter that BF commands may create or grow. Values above "
                "64gb are treated as 64gb.",
    },
};

const struct option_table store_option_table = {
    .rows = rows,
    .count = sizeof(rows) / sizeof(rows[0]),
};
