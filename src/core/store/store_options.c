#include "core/store/store_options.h"

#include "base/numbers.h"
#include "core/store/stream/stream_producers.h"

/* In the order in which redis-server names them in its error. */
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
        .flags = OPTION_SIZE_IN_REDIS,
        .offset = offsetof(struct store_options, maxmemory_setting),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "0",
        .help = "Memory that the server may use. When a write would need more, keys are evicted "
                "as maxmemory-policy says, or the write is refused. 0 sets no limit. A "
                "percentage, such as 75%, is a part of the container's memory limit, or of the "
                "machine's memory.",
    },
    {
        .name = "maxmemory-policy",
        .type = OPTION_ENUM,
        .offset = offsetof(struct store_options, maxmemory_policy),
        .words = policies,
        .default_text = "noeviction",
        .help = "Which keys go when memory is full: the least recently used (lru), the least "
                "frequently used (lfu), the least recently modified (lrm), random ones, or those "
                "that expire soonest (ttl), among all keys or among those with an expiry "
                "(volatile). noeviction refuses writes instead.",
    },
    {
        .name = "maxmemory-samples",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct store_options, maxmemory_samples),
        .min = 1,
        .max = MAXMEMORY_SAMPLES_MAX,
        .default_text = "5",
        .help = "Keys looked at for each key that lru, lfu and ttl evict. More are nearer to the "
                "exact choice and cost more.",
    },
    {
        .name = "maxmemory-eviction-tenacity",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct store_options, maxmemory_eviction_tenacity),
        .min = 0,
        .max = 100,
        .default_text = "10",
        .help = "How long one command may be held up by eviction before the rest is left to "
                "later ticks: 0 is shortest, 100 evicts until memory fits.",
    },
    {
        .name = "cold-size-max",
        .type = OPTION_MEMORY,
        .offset = offsetof(struct store_options, cold_size_max),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "0",
        .help = "Disk space for values that do not fit into maxmemory. Idle values go to cold-dir, "
                "and all keys stay in memory. The values may take two thirds of this size; then "
                "maxmemory-policy applies. 0 keeps all values in memory. Needs appendonly yes.",
    },
    {
        .name = "cold-spills-all",
        .type = OPTION_BOOL,
        .flags = OPTION_HIDDEN | OPTION_IMMUTABLE,
        .offset = offsetof(struct store_options, cold_spills_all),
        .default_text = "no",
        .help = "For test builds: each value goes to cold-dir as soon as its command has ended.",
    },
    {
        .name = "lfu-log-factor",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct store_options, lfu_log_factor),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "10",
        .help = "How slowly the counter of a frequently used key grows: the larger, the more "
                "accesses it takes to saturate.",
    },
    {
        .name = "lfu-decay-time",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct store_options, lfu_decay_time),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "1",
        .help = "Minutes after which the counter of an unused key is lowered by one. 0 never "
                "lowers it.",
    },
    {.name = NULL, .help = "Expiry and freeing"},
    {
        .name = "active-expire-effort",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct store_options, active_expire_effort),
        .min = 1,
        .max = 10,
        .default_text = "1",
        .help = "How hard the server looks for expired keys that nobody asks for: 10 keeps fewer "
                "of them in memory and costs more processor time.",
    },
    {.name = NULL, .help = "Values"},
    {
        .name = "proto-max-bulk-len",
        .type = OPTION_MEMORY,
        .offset = offsetof(struct store_options, proto_max_bulk_len),
        .min = 1024 * 1024,
        .max = INT64_MAX,
        .default_text = "512mb",
        .help = "Longest string value, and longest single argument of a command.",
    },
    {
        .name = "hash-max-listpack-entries",
        .alias = "hash-max-ziplist-entries",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct store_options, hash_max_listpack_entries),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "512",
        .help = "A hash with more fields than this is kept as a table instead of a compact list.",
    },
    {
        .name = "hash-max-listpack-value",
        .alias = "hash-max-ziplist-value",
        .type = OPTION_MEMORY,
        .offset = offsetof(struct store_options, hash_max_listpack_value),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "64",
        .help = "A hash with a field or value longer than this is kept as a table instead of a "
                "compact list.",
    },
    {
        .name = "list-max-listpack-size",
        .alias = "list-max-ziplist-size",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct store_options, list_max_listpack_size),
        .min = INT32_MIN,
        .max = INT32_MAX,
        .default_text = "-2",
        .help = "Up to this size a list is kept in one piece: a number of elements, or -1 to -5 "
                "for 4, 8, 16, 32 or 64 KiB.",
    },
    {
        .name = "list-compress-depth",
        .type = OPTION_INTEGER,
        .flags = OPTION_NO_MEANING,
        .offset = offsetof(struct store_options, list_compress_depth),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "0",
        .help = "Lists are not compressed.",
    },
    {
        .name = "set-max-intset-entries",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct store_options, set_max_intset_entries),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "512",
        .help = "A set of integers with more members than this is not kept in one piece any more.",
    },
    {
        .name = "set-max-listpack-entries",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct store_options, set_max_listpack_entries),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "128",
        .help = "A set with more members than this is kept as a table instead of a compact list.",
    },
    {
        .name = "set-max-listpack-value",
        .type = OPTION_MEMORY,
        .offset = offsetof(struct store_options, set_max_listpack_value),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "64",
        .help = "A set with a member longer than this is kept as a table instead of a compact "
                "list.",
    },
    {
        .name = "zset-max-listpack-entries",
        .alias = "zset-max-ziplist-entries",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct store_options, zset_max_listpack_entries),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "128",
        .help = "A sorted set with more members than this is kept as a table and an order "
                "instead of a compact list.",
    },
    {
        .name = "zset-max-listpack-value",
        .alias = "zset-max-ziplist-value",
        .type = OPTION_MEMORY,
        .offset = offsetof(struct store_options, zset_max_listpack_value),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "64",
        .help = "A sorted set with a member longer than this is kept as a table and an order "
                "instead of a compact list.",
    },
    {
        .name = "hll-sparse-max-bytes",
        .type = OPTION_MEMORY,
        .offset = offsetof(struct store_options, hll_sparse_max_bytes),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "3000",
        .help = "A HyperLogLog larger than this changes from its sparse to its dense form.",
    },
    {
        .name = "stream-idmp-duration",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct store_options, stream_idmp_duration),
        .min = 1,
        .max = PRODUCERS_DURATION_MAX_S,
        .default_text = "100",
        .help = "Seconds for which a stream recognises a message of XADD IDMP. A stream takes the "
                "value at its first such message; XCFGSET changes it.",
    },
    {
        .name = "stream-idmp-maxsize",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct store_options, stream_idmp_maxsize),
        .min = 1,
        .max = PRODUCERS_MESSAGES_MAX,
        .default_text = "100",
        .help = "Messages of each producer that a stream recognises, likewise.",
    },
    {
        .name = "stream-node-max-bytes",
        .type = OPTION_MEMORY,
        .flags = OPTION_NO_MEANING,
        .offset = offsetof(struct store_options, stream_node_max_bytes),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "4kb",
        .help = "Size at which one node of a stream is full; 0 is no limit.",
    },
    {
        .name = "stream-node-max-entries",
        .type = OPTION_INTEGER,
        .flags = OPTION_NO_MEANING,
        .offset = offsetof(struct store_options, stream_node_max_entries),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "100",
        .help = "Entries at which one node of a stream is full; 0 is no limit.",
    },
    {
        .name = "bf-error-rate",
        .alias = "bf.bloom-fp-rate",
        .type = OPTION_CUSTOM,
        .custom = &rate_option,
        .offset = offsetof(struct store_options, bloom_error),
        .default_text = "0.01",
        .help = "Rate of false positives of a new Bloom filter, unless the command names one.",
    },
    {
        .name = "bf-initial-size",
        .alias = "bf.bloom-capacity",
        .type = OPTION_INTEGER,
        .min = 1,
        .max = INT64_MAX,
        .offset = offsetof(struct store_options, bloom_capacity),
        .default_text = "100",
        .help = "Items that a new Bloom filter takes before it grows, unless the command names a "
                "capacity.",
    },
    {
        .name = "bf-expansion-factor",
        .alias = "bf.bloom-expansion",
        .type = OPTION_INTEGER,
        .min = 0,
        .max = UINT32_MAX,
        .offset = offsetof(struct store_options, bloom_expansion),
        .default_text = "2",
        .help = "Each sub-filter of a new Bloom filter has so many times the capacity of the one "
                "before. With 0, new filters do not grow.",
    },
    {
        .name = "bf.bloom-tightening-ratio",
        .type = OPTION_CUSTOM,
        .custom = &rate_option,
        .offset = offsetof(struct store_options, bloom_tightening),
        .default_text = "0.5",
        .help = "Default of TIGHTENING for a Bloom filter that BF.INSERT creates with SEED.",
    },
    {
        .name = "bf.bloom-memory-usage-limit",
        .type = OPTION_MEMORY,
        .min = 0,
        .max = INT64_MAX,
        .offset = offsetof(struct store_options, bloom_bytes_max),
        .default_text = "4gb",
        .help = "BF commands refuse to create or grow a Bloom filter beyond this size. More than "
                "64gb counts as 64gb.",
    },
};

const struct option_table store_option_table = {
    .rows = rows,
    .count = sizeof(rows) / sizeof(rows[0]),
};
