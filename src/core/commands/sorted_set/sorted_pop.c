#include "core/commands/sorted_set/sorted.h"

#include "core/commands/result_size.h"
#include "core/commands/wait.h"

/* The options of one command. */
struct pop {
    bool is_of_highest;
    bool names_key; /* the reply begins with the key */
    bool is_nested; /* and has an array for each member ... */
    bool is_inside; /* ... and one around all */
    uint64_t count; /* at most */
};

/* Replies with members of an existing sorted set, and removes them. */
static void pop_from(struct call *call, struct place *place, const struct pop *pop) {
    struct reply *reply = call->reply;
    const struct reply_mark mark = reply_mark_here(reply);
    const struct entry *entry = place_entry(place);
    uint64_t length = sorted_value_count(entry);
    struct sorted_run run = {.count = pop->count < length ? pop->count : length};
    run.rank = pop->is_of_highest ? length - run.count : 0;
    struct sorted_reader reader;
    struct sorted_member member;
    uint64_t elements = pop->is_nested ? run.count : 2 * run.count;
    reply_array(reply, pop->is_inside ? 2 : elements + pop->names_key);
    if (pop->names_key) {
        reply_bulk(reply, place->key);
    }
    if (pop->is_inside) {
        reply_array(reply, elements);
    }
    sorted_reader_open(&reader, entry, pop->is_of_highest ? length - 1 : 0, pop->is_of_highest);
    for (uint64_t left = run.count;
         left != 0 && !reply_is_full(reply) && sorted_reader_next(&reader, &member); left--) {
        sorted_reply_pair(reply, &member, pop->is_nested);
    }
    if (!result_reply_check(call, mark)) {
        return;
    }
    sorted_run_remove(call, place, &run, pop->is_of_highest ? EVENT_ZPOPMAX_ID : EVENT_ZPOPMIN_ID);
}

enum pop_status {
    POP_NONE, /* no key has members: nothing is written */
    POP_REPLIED,
};

/* From the first of these keys that has members; one of another type before it is an error. */
static enum pop_status pop_first(struct call *call, uint32_t first_key, uint32_t keys_count,
                                 const struct pop *pop) {
    for (uint32_t i = first_key; i < first_key + keys_count; i++) {
        struct place place;
        if (!call_looks_at(call, i)) {
            continue;
        }
        if (!call_write_typed(call, call->args[i], VALUE_SORTED_SET, &place)) {
            return POP_REPLIED;
        }
        if (place.cell != NULL) {
            pop_from(call, &place, pop);
            return POP_REPLIED;
        }
    }
    return POP_NONE;
}

/* ---- ZPOPMIN, ZPOPMAX ---- */

static void pop_one_key(struct call *call, bool is_of_highest) {
    static const char error[] = "ERR value is out of range, must be positive";
    bool has_count = call->args_count == 3;
    int64_t count = 1;
    if (call->args_count > 3) {
        call_reply_syntax_error(call);
        return;
    }
    if (has_count && !call_integer(call, 2, &count, error)) {
        return;
    }
    if (count < 0) {
        reply_error(call->reply, error);
        return;
    }
    struct place place;
    if (!call_write_typed(call, call->args[1], VALUE_SORTED_SET, &place)) {
        return;
    }
    if (place.cell == NULL || count == 0) {
        reply_array(call->reply, 0);
        return;
    }
    pop_from(call, &place,
             &(struct pop){.is_of_highest = is_of_highest,
                           .is_nested = has_count && call->reply->protocol != 2,
                           .count = (uint64_t)count});
}

static void zpopmin(struct call *call) {
    pop_one_key(call, false);
}

static void zpopmax(struct call *call) {
    pop_one_key(call, true);
}

/* ---- BZPOPMIN, BZPOPMAX ---- */

static void pop_or_wait(struct call *call, bool is_of_highest) {
    uint32_t timeout_at = call->args_count - 1;
    int64_t timeout_ms;
    struct pop pop = {.is_of_highest = is_of_highest, .names_key = true, .count = 1};
    if (call_timeout_seconds(call, timeout_at, &timeout_ms) &&
        pop_first(call, 1, timeout_at - 1, &pop) == POP_NONE) {
        call_wait(call, &(struct call_wait){.type = VALUE_SORTED_SET,
                                            .first_key = 1,
                                            .keys_count = timeout_at - 1,
                                            .timeout_ms = timeout_ms});
    }
}

static void bzpopmin(struct call *call) {
    pop_or_wait(call, false);
}

static void bzpopmax(struct call *call) {
    pop_or_wait(call, true);
}

/* ---- ZMPOP, BZMPOP ---- */

static bool read_positive(struct call *call, uint32_t i, int64_t *number, const char *error) {
    if (!call_integer(call, i, number, error)) {
        return false;
    }
    if (*number < 1) {
        reply_error(call->reply, error);
        return false;
    }
    return true;
}

/* MIN or MAX, and the count, from argument i on. False: the reply says what is wrong. */
static bool read_pop(struct call *call, uint32_t i, struct pop *pop) {
    int64_t count = 1;
    uint32_t left = call->args_count - i - 1;
    pop->is_of_highest = span_is(call->args[i], "max");
    if (!pop->is_of_highest && !span_is(call->args[i], "min")) {
        call_reply_syntax_error(call);
        return false;
    }
    if (left != 0 && (left == 1 || !span_is(call->args[i + 1], "count"))) {
        call_reply_syntax_error(call);
        return false;
    }
    if (left != 0 && !read_positive(call, i + 2, &count, "ERR count should be greater than 0")) {
        return false;
    }
    if (left > 2) {
        call_reply_syntax_error(call);
        return false;
    }
    pop->count = (uint64_t)count;
    return true;
}

/* Reads all from the number of keys on, which is argument `at`. */
static bool read_keys_and_pop(struct call *call, uint32_t at, uint32_t *keys_count,
                              struct pop *pop) {
    int64_t count;
    if (!read_positive(call, at, &count, "ERR numkeys should be greater than 0")) {
        return false;
    }
    if (count >= (int64_t)(call->args_count - at - 1)) {
        call_reply_syntax_error(call);
        return false;
    }
    *keys_count = (uint32_t)count;
    *pop = (struct pop){.names_key = true, .is_nested = true, .is_inside = true};
    return read_pop(call, at + 1 + *keys_count, pop);
}

static void zmpop(struct call *call) {
    uint32_t keys_count;
    struct pop pop;
    if (read_keys_and_pop(call, 1, &keys_count, &pop) &&
        pop_first(call, 2, keys_count, &pop) == POP_NONE) {
        reply_null_array(call->reply);
    }
}

static void bzmpop(struct call *call) {
    uint32_t keys_count;
    struct pop pop;
    int64_t timeout_ms;
    if (read_keys_and_pop(call, 2, &keys_count, &pop) &&
        call_timeout_seconds(call, 1, &timeout_ms) &&
        pop_first(call, 3, keys_count, &pop) == POP_NONE) {
        call_wait(call, &(struct call_wait){.type = VALUE_SORTED_SET,
                                            .first_key = 3,
                                            .keys_count = keys_count,
                                            .timeout_ms = timeout_ms});
    }
}

/* ---- rows ---- */

#define POPS (KEY_RW | KEY_ACCESS | KEY_DELETE)

const struct command sorted_pop_commands[] = {
    {
        .name = "bzmpop",
        .arity = -5,
        .flags = COMMAND_WRITE | COMMAND_BLOCKING | COMMAND_MOVABLE_KEYS,
        .rules = RULE_DELETES,
        .keys = {{.flags = POPS, .begin = 2, .keynum_first = 1, .keynum_step = 1}},
        .run = bzmpop,
        .cross_shard = CROSS_SHARD_FIRST_KEY,
        .timeout_index = 1,
        .group = "sorted-set",
        .since = "7.0.0",
        .complexity = "O(K)+O(M*log(N)) where K is the number of keys, N is the size of the sorted "
                      "set and M is the number of members removed.",
        .summary = "Pops members from the first non-empty sorted set, blocking if all are empty.",
        .syntax = "timeout(double) numkeys key [key ...] <where=MIN|MAX> [COUNT count]",
    },
    {
        .name = "bzpopmax",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_BLOCKING | COMMAND_FAST,
        .rules = RULE_DELETES,
        .keys = {{.flags = POPS, .begin = 1, .last = -2, .step = 1}},
        .run = bzpopmax,
        .cross_shard = CROSS_SHARD_FIRST_KEY,
        .timeout_index = -1,
        .group = "sorted-set",
        .since = "5.0.0",
        .complexity = "O(log(N)) where N is the size of the sorted set.",
        .summary = "Pops the member with the highest score, blocking until one is available.",
        .syntax = "key [key ...] timeout(double)",
    },
    {
        .name = "bzpopmin",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_BLOCKING | COMMAND_FAST,
        .rules = RULE_DELETES,
        .keys = {{.flags = POPS, .begin = 1, .last = -2, .step = 1}},
        .run = bzpopmin,
        .cross_shard = CROSS_SHARD_FIRST_KEY,
        .timeout_index = -1,
        .group = "sorted-set",
        .since = "5.0.0",
        .complexity = "O(log(N)) where N is the size of the sorted set.",
        .summary = "Pops the member with the lowest score, blocking until one is available.",
        .syntax = "key [key ...] timeout(double)",
    },
    {
        .name = "zmpop",
        .arity = -4,
        .flags = COMMAND_WRITE | COMMAND_MOVABLE_KEYS,
        .rules = RULE_DELETES,
        .keys = {{.flags = POPS, .begin = 1, .keynum_first = 1, .keynum_step = 1}},
        .run = zmpop,
        .cross_shard = CROSS_SHARD_FIRST_KEY,
        .group = "sorted-set",
        .since = "7.0.0",
        .complexity = "O(K)+O(M*log(N)) where K is the number of keys, N is the size of the sorted "
                      "set and M is the number of members removed.",
        .summary = "Pops members from the first non-empty sorted set.",
        .syntax = "numkeys key [key ...] <where=MIN|MAX> [COUNT count]",
    },
    {
        .name = "zpopmax",
        .arity = -2,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .rules = RULE_DELETES | RULE_TAKES_COUNT,
        .keys = COMMAND_FIRST_KEY(POPS),
        .run = zpopmax,
        .group = "sorted-set",
        .since = "5.0.0",
        .complexity = "O(log(N)*M) where N is the size of the sorted set and M is the number of "
                      "members removed.",
        .summary = "Removes the members with the highest scores, and returns them.",
        .syntax = "key [count]",
    },
    {
        .name = "zpopmin",
        .arity = -2,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .rules = RULE_DELETES | RULE_TAKES_COUNT,
        .keys = COMMAND_FIRST_KEY(POPS),
        .run = zpopmin,
        .group = "sorted-set",
        .since = "5.0.0",
        .complexity = "O(log(N)*M) where N is the size of the sorted set and M is the number of "
                      "members removed.",
        .summary = "Removes the members with the lowest scores, and returns them.",
        .syntax = "key [count]",
    },
    {.name = NULL},
};
