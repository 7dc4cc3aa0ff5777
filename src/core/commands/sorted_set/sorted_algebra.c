#include "core/commands/sorted_set/sorted.h"

#include "base/memory.h"
#include "core/commands/sorted_set/sorted_merge.h"
#include "core/commands/value_needs.h"
#include "core/store/value.h"

enum operation {
    UNION,
    INTERSECTION,
    DIFFERENCE,
};

/* The options of one command. */
struct request {
    enum operation operation;
    uint32_t keys_count_at; /* index of its argument; the keys stand behind it */
    bool is_stored;         /* as the key at the first argument */
    bool only_counts;       /* ZINTERCARD */
    struct sorted_merge merge;
    bool has_scores;
    int64_t limit; /* 0: none */
};

/* ---- arguments ---- */

/* Makes room for the sources. False: the reply says what is wrong with their number. */
static bool read_count(struct call *call, struct request *request) {
    int64_t count;
    uint32_t at = request->keys_count_at;
    if (!call_integer(call, at, &count, NULL)) {
        return false;
    }
    if (count < 1) {
        reply_error_format(call->reply, "ERR at least 1 input key is needed for '%s' command",
                           call->command->name);
        return false;
    }
    if (count > (int64_t)(call->args_count - at - 1)) {
        call_reply_syntax_error(call);
        return false;
    }
    request->merge.count = (uint32_t)count;
    request->merge.sources = memory_alloc((size_t)count * sizeof(*request->merge.sources));
    return true;
}

static bool read_sources(struct call *call, struct request *request) {
    for (uint32_t i = 0; i < request->merge.count; i++) {
        struct span key = call->args[request->keys_count_at + 1 + i];
        const struct entry *entry = call_read(call, key);
        if (entry != NULL && value_type_of(entry) != VALUE_SORTED_SET &&
            value_type_of(entry) != VALUE_SET) {
            call_reply_wrong_type(call);
            return false;
        }
        request->merge.sources[i] = (struct sorted_source){
            .store = call_store(call, slot_of_key(key)),
            .entry = entry,
            .count = entry == NULL ? 0 : value_elements(entry),
            .weight = 1,
            .place = i,
        };
    }
    return true;
}

static bool read_weights(struct call *call, struct request *request, uint32_t first) {
    for (uint32_t i = 0; i < request->merge.count; i++) {
        if (!number_parse_double(call->args[first + i], &request->merge.sources[i].weight)) {
            reply_error(call->reply, "ERR weight value is not a float");
            return false;
        }
    }
    return true;
}

static bool read_aggregate(struct call *call, struct request *request, uint32_t i) {
    static const char *const words[] = {
        [SORTED_SUM] = "sum", [SORTED_MIN] = "min", [SORTED_MAX] = "max", [SORTED_COUNT] = "count"};
    for (size_t j = 0; j < sizeof(words) / sizeof(words[0]); j++) {
        if (span_is(call->args[i], words[j])) {
            request->merge.aggregate = (enum sorted_aggregate)j;
            return true;
        }
    }
    call_reply_syntax_error(call);
    return false;
}

static bool read_limit(struct call *call, struct request *request, uint32_t i) {
    static const char error[] = "ERR LIMIT can't be negative";
    if (!call_integer(call, i, &request->limit, error)) {
        return false;
    }
    if (request->limit < 0) {
        reply_error(call->reply, error);
        return false;
    }
    return true;
}

/* Reads the option at i; answers the index behind it, or 0: the reply says what is wrong. */
static uint32_t read_option(struct call *call, struct request *request, uint32_t i) {
    struct span word = call->args[i];
    uint32_t left = call->args_count - i - 1;
    bool has_weights = request->operation != DIFFERENCE && !request->only_counts;
    if (has_weights && left >= request->merge.count && span_is(word, "weights")) {
        return read_weights(call, request, i + 1) ? i + 1 + request->merge.count : 0;
    }
    if (has_weights && left >= 1 && span_is(word, "aggregate")) {
        return read_aggregate(call, request, i + 1) ? i + 2 : 0;
    }
    if (!request->is_stored && !request->only_counts && span_is(word, "withscores")) {
        request->has_scores = true;
        return i + 1;
    }
    if (request->only_counts && left >= 1 && span_is(word, "limit")) {
        return read_limit(call, request, i + 1) ? i + 2 : 0;
    }
    call_reply_syntax_error(call);
    return 0;
}

static bool read_options(struct call *call, struct request *request) {
    uint32_t i = request->keys_count_at + 1 + request->merge.count;
    while (i != 0 && i < call->args_count) {
        i = read_option(call, request, i);
    }
    return i != 0;
}

/* ---- commands ---- */

static void merge(const struct request *request, struct sorted_result *result) {
    switch (request->operation) {
    case UNION:
        sorted_merge_union(&request->merge, result);
        break;
    case INTERSECTION:
        sorted_merge_intersection(&request->merge, result);
        break;
    case DIFFERENCE:
        sorted_merge_difference(&request->merge, result);
        break;
    }
    sorted_result_order(result);
}

static void answer(struct call *call, const struct request *request) {
    static const enum event events[] = {[UNION] = EVENT_ZUNIONSTORE_ID,
                                        [INTERSECTION] = EVENT_ZINTERSTORE_ID,
                                        [DIFFERENCE] = EVENT_ZDIFFSTORE_ID};
    if (request->only_counts) {
        uint64_t count = sorted_merge_count(&request->merge, (uint64_t)request->limit);
        reply_integer(call->reply, (int64_t)count);
        return;
    }
    struct sorted_result result = SORTED_RESULT_EMPTY(call);
    merge(request, &result);
    if (request->is_stored) {
        sorted_result_store(&result, call, call->args[1], events[request->operation]);
    } else {
        sorted_result_reply(&result, call->reply, request->has_scores);
    }
    sorted_result_free(&result);
}

static void run(struct call *call, struct request *request) {
    request->keys_count_at = request->is_stored ? 2 : 1;
    if (!read_count(call, request)) {
        return;
    }
    if (read_sources(call, request) && read_options(call, request)) {
        answer(call, request);
    }
    memory_free(request->merge.sources);
}

static void zunion(struct call *call) {
    run(call, &(struct request){.operation = UNION});
}

static void zunionstore(struct call *call) {
    run(call, &(struct request){.operation = UNION, .is_stored = true});
}

static void zinter(struct call *call) {
    run(call, &(struct request){.operation = INTERSECTION});
}

static void zinterstore(struct call *call) {
    run(call, &(struct request){.operation = INTERSECTION, .is_stored = true});
}

static void zintercard(struct call *call) {
    run(call, &(struct request){.operation = INTERSECTION, .only_counts = true});
}

static void zdiff(struct call *call) {
    run(call, &(struct request){.operation = DIFFERENCE});
}

static void zdiffstore(struct call *call) {
    run(call, &(struct request){.operation = DIFFERENCE, .is_stored = true});
}

/* ---- rows ---- */

#define SOURCES                                                                                    \
    { .flags = KEY_RO | KEY_ACCESS, .begin = 1, .keynum_first = 1, .keynum_step = 1 }
#define DESTINATION_AND_SOURCES                                                                    \
    {                                                                                              \
        {.flags = KEY_OW | KEY_UPDATE, .begin = 1, .step = 1}, {                                   \
            .flags = KEY_RO | KEY_ACCESS, .begin = 2, .keynum_first = 1, .keynum_step = 1          \
        }                                                                                          \
    }
#define WEIGHTS                                                                                    \
    "[WEIGHTS weight(integer) [weight(integer) ...]] [AGGREGATE <aggregate=SUM|MIN|MAX|COUNT>]"
#define COMPLEXITY_OF_UNION                                                                        \
    "O(N)+O(M*log(M)) where N is the number of members in all sources and M is the size of the "   \
    "result."
#define COMPLEXITY_OF_INTERSECTION                                                                 \
    "O(N*K)+O(M*log(M)) where N is the size of the smallest of K sources and M is the size of "    \
    "the result."
#define COMPLEXITY_OF_DIFFERENCE                                                                   \
    "O(L+M*log(M)) where L is the number of members in all sources and M is the size of the "      \
    "result."

const struct command sorted_algebra_commands[] = {
    {
        .name = "zdiff",
        .arity = -3,
        .flags = COMMAND_READONLY | COMMAND_MOVABLE_KEYS,
        .keys = {SOURCES},
        .run = zdiff,
        .cross_shard = CROSS_SHARD_DIFFERENCE,
        .group = "sorted-set",
        .since = "6.2.0",
        .complexity = COMPLEXITY_OF_DIFFERENCE,
        .summary = "Returns the members of the first sorted set that are in no other.",
        .syntax = "numkeys key [key ...] [WITHSCORES]",
    },
    {
        .name = "zdiffstore",
        .arity = -4,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_MOVABLE_KEYS,
        .keys = DESTINATION_AND_SOURCES,
        .run = zdiffstore,
        .skips_value = value_skip_first,
        .cross_shard = CROSS_SHARD_DIFFERENCE,
        .group = "sorted-set",
        .since = "6.2.0",
        .complexity = COMPLEXITY_OF_DIFFERENCE,
        .summary = "Stores the members of the first sorted set that are in no other.",
        .syntax = "destination(key) numkeys key [key ...]",
    },
    {
        .name = "zinter",
        .arity = -3,
        .flags = COMMAND_READONLY | COMMAND_MOVABLE_KEYS,
        .keys = {SOURCES},
        .run = zinter,
        .cross_shard = CROSS_SHARD_INTERSECTION,
        .group = "sorted-set",
        .since = "6.2.0",
        .complexity = COMPLEXITY_OF_INTERSECTION,
        .summary = "Returns the members that several sorted sets have in common.",
        .syntax = "numkeys key [key ...] " WEIGHTS " [WITHSCORES]",
    },
    {
        .name = "zintercard",
        .arity = -3,
        .flags = COMMAND_READONLY | COMMAND_MOVABLE_KEYS,
        .keys = {SOURCES},
        .run = zintercard,
        .cross_shard = CROSS_SHARD_INTERSECTION,
        .group = "sorted-set",
        .since = "7.0.0",
        .complexity = "O(N*K) where N is the size of the smallest of K sources.",
        .summary = "Counts the members that several sorted sets have in common.",
        .syntax = "numkeys key [key ...] [LIMIT limit(integer)]",
    },
    {
        .name = "zinterstore",
        .arity = -4,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_MOVABLE_KEYS,
        .keys = DESTINATION_AND_SOURCES,
        .run = zinterstore,
        .skips_value = value_skip_first,
        .cross_shard = CROSS_SHARD_INTERSECTION,
        .group = "sorted-set",
        .since = "2.0.0",
        .complexity = COMPLEXITY_OF_INTERSECTION,
        .summary = "Stores the members that several sorted sets have in common.",
        .syntax = "destination(key) numkeys key [key ...] " WEIGHTS,
    },
    {
        .name = "zunion",
        .arity = -3,
        .flags = COMMAND_READONLY | COMMAND_MOVABLE_KEYS,
        .keys = {SOURCES},
        .run = zunion,
        .group = "sorted-set",
        .since = "6.2.0",
        .complexity = COMPLEXITY_OF_UNION,
        .summary = "Returns the union of several sorted sets.",
        .syntax = "numkeys key [key ...] " WEIGHTS " [WITHSCORES]",
    },
    {
        .name = "zunionstore",
        .arity = -4,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_MOVABLE_KEYS,
        .keys = DESTINATION_AND_SOURCES,
        .run = zunionstore,
        .skips_value = value_skip_first,
        .group = "sorted-set",
        .since = "2.0.0",
        .complexity = COMPLEXITY_OF_UNION,
        .summary = "Stores the union of several sorted sets.",
        .syntax = "destination(key) numkeys key [key ...] " WEIGHTS,
    },
    {.name = NULL},
};
