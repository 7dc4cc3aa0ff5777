#include "core/commands/sorted_set/sorted.h"

#include "core/commands/long_read/reads.h"
#include "core/commands/result_size.h"
#include "core/commands/sorted_set/sorted_result.h"
#include "core/commands/value_needs.h"

/* The options of one command. */
struct request {
    uint32_t key; /* index of its argument; the range stands behind it */
    struct sorted_range range;
    bool goes_back;
    bool takes_by;        /* BYSCORE or BYLEX may come */
    bool takes_direction; /* REV may come */
    bool takes_scores;    /* WITHSCORES may come */
    bool has_scores;
    int64_t offset;
    int64_t limit; /* -1: none */
};

/* ---- arguments ---- */

/* The word alone changes the request; false: it is no such word. */
static bool read_word(struct request *request, struct span word) {
    if (request->takes_scores && span_is(word, "withscores")) {
        request->has_scores = true;
    } else if (request->takes_direction && span_is(word, "rev")) {
        request->goes_back = true;
        request->takes_direction = false;
    } else if (request->takes_by && span_is(word, "bylex")) {
        request->range.by = SORTED_BY_MEMBER;
        request->takes_by = false;
    } else if (request->takes_by && span_is(word, "byscore")) {
        request->range.by = SORTED_BY_SCORE;
        request->takes_by = false;
    } else {
        return false;
    }
    return true;
}

static bool read_options(struct call *call, struct request *request) {
    for (uint32_t i = request->key + 3; i < call->args_count; i++) {
        if (span_is(call->args[i], "limit") && i + 2 < call->args_count) {
            if (!call_integer(call, i + 1, &request->offset, NULL) ||
                !call_integer(call, i + 2, &request->limit, NULL)) {
                return false;
            }
            i += 2;
        } else if (!read_word(request, call->args[i])) {
            call_reply_syntax_error(call);
            return false;
        }
    }
    return true;
}

/* False: the reply says what is wrong. */
static bool read_request(struct call *call, struct request *request) {
    request->limit = -1;
    if (!read_options(call, request)) {
        return false;
    }
    enum sorted_by by = request->range.by;
    if (request->limit != -1 && by == SORTED_BY_RANK) {
        reply_error(call->reply, "ERR syntax error, LIMIT is only supported in combination with "
                                 "either BYSCORE or BYLEX");
        return false;
    }
    if (request->has_scores && by == SORTED_BY_MEMBER) {
        reply_error(call->reply,
                    "ERR syntax error, WITHSCORES not supported in combination with BYLEX");
        return false;
    }
    /* The higher end comes first then. */
    uint32_t is_swapped = by != SORTED_BY_RANK && request->goes_back;
    return sorted_range_read(call, request->key + 1 + is_swapped, request->key + 2 - is_swapped,
                             &request->range);
}

/* ---- walking ---- */

static void cut_run(const struct request *request, struct sorted_run *run) {
    uint64_t offset = (uint64_t)request->offset; /* a negative one is beyond all */
    offset = offset < run->count ? offset : run->count;
    run->count -= offset;
    run->rank += request->goes_back ? 0 : offset;
    if (request->limit >= 0 && (uint64_t)request->limit < run->count) {
        run->rank += request->goes_back ? run->count - (uint64_t)request->limit : 0;
        run->count = (uint64_t)request->limit;
    }
}

/* Finds the members that the request asks for. */
static struct rank_range find_ranks(const struct entry *entry, const struct request *request) {
    struct sorted_run run = sorted_range_find(entry, &request->range);
    if (request->range.by != SORTED_BY_RANK) {
        cut_run(request, &run);
    } else if (request->goes_back) {
        run.rank = sorted_value_count(entry) - run.rank - run.count;
    }
    return (struct rank_range){.next = request->goes_back ? run.rank + run.count - 1 : run.rank,
                               .count = run.count,
                               .goes_back = request->goes_back,
                               .has_scores = request->has_scores};
}

/* Replies with the requested members. RESP2 has members and scores in one flat array. */
static void reply_members(struct call *call, const struct entry *entry,
                          const struct request *request) {
    const struct rank_range range = find_ranks(entry, request);
    const bool is_flat = range.has_scores && call->reply->protocol == 2;
    reply_array(call->reply, is_flat ? 2 * range.count : range.count);
    sorted_range_reply(call, entry, range);
}

static void reply_range(struct call *call, struct request *request) {
    struct entry *entry;
    request->key = 1;
    if (!read_request(call, request) || !sorted_read(call, &entry)) {
        return;
    }
    if (entry == NULL) {
        reply_array(call->reply, 0);
    } else {
        reply_members(call, entry, request);
    }
}

static void zrange(struct call *call) {
    reply_range(call,
                &(struct request){.takes_by = true, .takes_direction = true, .takes_scores = true});
}

static void zrevrange(struct call *call) {
    reply_range(call, &(struct request){.goes_back = true, .takes_scores = true});
}

static void zrangebyscore(struct call *call) {
    reply_range(call, &(struct request){.range = {.by = SORTED_BY_SCORE}, .takes_scores = true});
}

static void zrevrangebyscore(struct call *call) {
    reply_range(call, &(struct request){.range = {.by = SORTED_BY_SCORE},
                                        .goes_back = true,
                                        .takes_scores = true});
}

static void zrangebylex(struct call *call) {
    reply_range(call, &(struct request){.range = {.by = SORTED_BY_MEMBER}, .takes_scores = true});
}

static void zrevrangebylex(struct call *call) {
    reply_range(call, &(struct request){.range = {.by = SORTED_BY_MEMBER},
                                        .goes_back = true,
                                        .takes_scores = true});
}

/* ZRANGESTORE destination source min max ... */
static void zrangestore(struct call *call) {
    struct request request = {.key = 2, .takes_by = true, .takes_direction = true};
    if (!read_request(call, &request)) {
        return;
    }
    bool is_wrong;
    const struct entry *entry = call_read_typed(call, call->args[2], VALUE_SORTED_SET, &is_wrong);
    if (is_wrong) {
        return;
    }
    struct sorted_result result = SORTED_RESULT_EMPTY(call);
    struct result_size size = {0};
    if (entry != NULL) {
        struct sorted_reader reader;
        struct sorted_member member;
        const struct rank_range range = find_ranks(entry, &request);
        sorted_reader_open(&reader, entry, range.next, range.goes_back);
        for (uint64_t count = range.count; count != 0 && sorted_reader_next(&reader, &member);
             count--) {
            if (!result_size_add(&size, call, member.name, sizeof(member.score)) ||
                !sorted_result_add(&result, member.name, member.score)) {
                sorted_result_free(&result);
                return;
            }
        }
        sorted_result_order(&result); /* They may have come backwards. */
    }
    sorted_result_store(&result, call, call->args[1], EVENT_ZRANGESTORE_ID);
    sorted_result_free(&result);
}

/* ---- rows ---- */

#define COMPLEXITY                                                                                 \
    "O(log(N)+M) where N is the size of the sorted set and M is the number of members returned."

const struct command sorted_walk_commands[] = {
    {
        .name = "zrange",
        .arity = -4,
        .flags = COMMAND_READONLY,
        .rules = RULE_READS_LONG,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = zrange,
        .group = "sorted-set",
        .since = "1.2.0",
        .complexity = COMPLEXITY,
        .summary = "Returns the members in a rank, score or lexicographic range.",
        .syntax = "key start(string) stop [sortby=BYSCORE|BYLEX]@6.2.0 [rev=REV]@6.2.0 "
                  "[LIMIT offset count]@6.2.0 [WITHSCORES]",
    },
    {
        .name = "zrangebylex",
        .arity = -4,
        .flags = COMMAND_READONLY,
        .rules = RULE_READS_LONG,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = zrangebylex,
        .group = "sorted-set",
        .since = "2.8.9",
        .complexity = COMPLEXITY,
        .summary = "Returns the members in a lexicographic range. All scores must be equal.",
        .syntax = "key min max [LIMIT offset count]",
        .deprecated_since = "6.2.0",
        .replaced_by = "`ZRANGE` with the `BYLEX` argument",
    },
    {
        .name = "zrangebyscore",
        .arity = -4,
        .flags = COMMAND_READONLY,
        .rules = RULE_READS_LONG,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = zrangebyscore,
        .group = "sorted-set",
        .since = "1.0.5",
        .complexity = COMPLEXITY,
        .summary = "Returns the members whose scores are in a range.",
        .syntax = "key min(double) max(double) [WITHSCORES]@2.0.0 [LIMIT offset count]",
        .deprecated_since = "6.2.0",
        .replaced_by = "`ZRANGE` with the `BYSCORE` argument",
    },
    {
        .name = "zrangestore",
        .arity = -5,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .keys = {{.flags = KEY_OW | KEY_UPDATE, .begin = 1, .step = 1},
                 {.flags = KEY_RO | KEY_ACCESS, .begin = 2, .step = 1}},
        .run = zrangestore,
        .skips_value = value_skip_first,
        .group = "sorted-set",
        .since = "6.2.0",
        .complexity = "O(log(N)+M) where N is the size of the sorted set and M is the number of "
                      "members stored.",
        .summary = "Stores the members of a range as another sorted set.",
        .syntax = "dst(key) src(key) min max [sortby=BYSCORE|BYLEX] [rev=REV] [LIMIT offset count]",
    },
    {
        .name = "zrevrange",
        .arity = -4,
        .flags = COMMAND_READONLY,
        .rules = RULE_READS_LONG,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = zrevrange,
        .group = "sorted-set",
        .since = "1.2.0",
        .complexity = COMPLEXITY,
        .summary = "Returns the members in a range of ranks, highest score first.",
        .syntax = "key start(integer) stop(integer) [WITHSCORES]",
        .deprecated_since = "6.2.0",
        .replaced_by = "`ZRANGE` with the `REV` argument",
    },
    {
        .name = "zrevrangebylex",
        .arity = -4,
        .flags = COMMAND_READONLY,
        .rules = RULE_READS_LONG,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = zrevrangebylex,
        .group = "sorted-set",
        .since = "2.8.9",
        .complexity = COMPLEXITY,
        .summary = "Returns the members in a lexicographic range, in reverse order.",
        .syntax = "key max min [LIMIT offset count]",
        .deprecated_since = "6.2.0",
        .replaced_by = "`ZRANGE` with the `REV` and `BYLEX` arguments",
    },
    {
        .name = "zrevrangebyscore",
        .arity = -4,
        .flags = COMMAND_READONLY,
        .rules = RULE_READS_LONG,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = zrevrangebyscore,
        .group = "sorted-set",
        .since = "2.2.0",
        .complexity = COMPLEXITY,
        .summary = "Returns the members whose scores are in a range, highest first.",
        .syntax = "key max(double) min(double) [WITHSCORES] [LIMIT offset count]",
        .deprecated_since = "6.2.0",
        .replaced_by = "`ZRANGE` with the `REV` and `BYSCORE` arguments",
    },
    {.name = NULL},
};
