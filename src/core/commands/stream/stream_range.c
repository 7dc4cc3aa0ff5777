#include "core/commands/long_read/reads.h"
#include "core/commands/stream/stream.h"

/* Argument 4 on: [COUNT count]. UINT64_MAX: all. */
static bool parse_count(struct call *call, uint64_t *count) {
    *count = UINT64_MAX;
    for (uint32_t i = 4; i < call->args_count; i += 2) {
        int64_t number;
        if (!span_is(call->args[i], "count") || i + 1 == call->args_count) {
            call_reply_syntax_error(call);
            return false;
        }
        if (!call_integer(call, i + 1, &number, NULL)) {
            return false;
        }
        *count = number < 0 ? 0 : (uint64_t)number;
    }
    return true;
}

static void range_command(struct call *call, bool goes_back) {
    struct stream_range range;
    const struct stream_value *stream;
    uint64_t count;
    if (!stream_arguments_range(call, goes_back ? 3 : 2, goes_back ? 2 : 3, &range) ||
        !parse_count(call, &count) || !stream_read_at(call, call->args[1], &stream)) {
        return;
    }
    if (stream == NULL) {
        reply_array(call->reply, 0);
    } else if (count == 0) {
        reply_null_array(call->reply);
    } else {
        struct read_budget budget = read_budget_of(call, NULL);
        entries_reply(call, stream,
                      (struct entries_range){.key = call->args[1],
                                             .next = goes_back ? range.last : range.first,
                                             .last = goes_back ? range.first : range.last,
                                             .goes_back = goes_back,
                                             .count_max = count,
                                             .bytes_max = UINT64_MAX},
                      &budget);
    }
}

static void xrange(struct call *call) {
    range_command(call, false);
}

static void xrevrange(struct call *call) {
    range_command(call, true);
}

const struct command stream_range_commands[] = {
    {
        .name = "xrange",
        .arity = -4,
        .flags = COMMAND_READONLY,
        .rules = RULE_READS_LONG,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = xrange,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(N) where N is the number of entries returned.",
        .summary = "Returns the entries of a stream between two IDs.",
        .syntax = "key start(string) end(string) [COUNT count]",
    },
    {
        .name = "xrevrange",
        .arity = -4,
        .flags = COMMAND_READONLY,
        .rules = RULE_READS_LONG,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = xrevrange,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(N) where N is the number of entries returned.",
        .summary = "Returns the entries of a stream between two IDs, the newest first.",
        .syntax = "key end(string) start(string) [COUNT count]",
    },
    {.name = NULL},
};
