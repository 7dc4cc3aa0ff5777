#include "core/commands/list/list.h"

#include "core/commands/result_size.h"
#include "core/commands/wait.h"

/* ---- LPOP, RPOP ---- */

/* Answers one element, which goes. */
static void pop_one(struct call *call, struct place *place, enum list_end end) {
    const struct entry *entry = place_entry(place);
    char scratch[ELEMENT_SCRATCH_BYTES];
    struct sequence_element element;
    list_value_get(entry, list_end_index(entry, end), scratch, &element);
    list_reply_element(call->reply, &element);
    list_pop(call, place, end, 1);
}

/* Replies with up to `count` elements, and removes them. The command's reply began at `mark`. */
static void pop_some(struct call *call, struct place *place, enum list_end end, uint64_t count,
                     struct reply_mark mark) {
    const struct entry *entry = place_entry(place);
    uint64_t length = list_value_length(entry);
    count = count < length ? count : length;
    list_reply_elements(call->reply, entry, list_end_index(entry, end), count, end == LIST_RIGHT);
    if (result_reply_check(call, mark)) {
        list_pop(call, place, end, count);
    }
}

static void pop_command(struct call *call, enum list_end end) {
    static const char not_positive[] = "ERR value is out of range, must be positive";
    bool has_count = call->args_count == 3;
    int64_t count = 1;
    struct place place;
    if (call->args_count > 3) {
        call_reply_wrong_arity(call);
        return;
    }
    if (has_count && !call_integer(call, 2, &count, not_positive)) {
        return;
    }
    if (count < 0) {
        reply_error(call->reply, not_positive);
        return;
    }
    if (!call_write_typed(call, call->args[1], VALUE_LIST, &place)) {
        return;
    }
    if (place.cell == NULL) {
        if (has_count) {
            reply_null_array(call->reply);
        } else {
            reply_null(call->reply);
        }
    } else if (count == 0) {
        reply_array(call->reply, 0);
    } else if (has_count) {
        pop_some(call, &place, end, (uint64_t)count, reply_mark_here(call->reply));
    } else {
        pop_one(call, &place, end);
    }
}

static void lpop(struct call *call) {
    pop_command(call, LIST_LEFT);
}

static void rpop(struct call *call) {
    pop_command(call, LIST_RIGHT);
}

/* ---- from the first of several keys that has elements ---- */

struct pop {
    uint32_t first_key; /* arguments */
    uint32_t keys_count;
    enum list_end end;
    uint64_t count; /* an array of up to so many elements; 0: one element without an array */
};

/* False: no key has elements, and there is no reply. */
static bool pop_first_key(struct call *call, const struct pop *pop) {
    for (uint32_t i = pop->first_key; i < pop->first_key + pop->keys_count; i++) {
        struct place place;
        if (!call_looks_at(call, i)) {
            continue;
        }
        if (!call_write_typed(call, call->args[i], VALUE_LIST, &place)) {
            return true;
        }
        if (place.cell == NULL) {
            continue;
        }
        const struct reply_mark mark = reply_mark_here(call->reply);
        reply_array(call->reply, 2);
        reply_bulk(call->reply, call->args[i]);
        if (pop->count == 0) {
            pop_one(call, &place, pop->end);
        } else {
            pop_some(call, &place, pop->end, pop->count, mark);
        }
        return true;
    }
    return false;
}

static void pop_or_wait(struct call *call, const struct pop *pop, uint32_t timeout) {
    int64_t timeout_ms;
    if (!call_timeout_seconds(call, timeout, &timeout_ms) || pop_first_key(call, pop)) {
        return;
    }
    call_wait(call, &(struct call_wait){
                        .type = VALUE_LIST,
                        .first_key = pop->first_key,
                        .keys_count = pop->keys_count,
                        .timeout_ms = timeout_ms,
                    });
}

static void blpop(struct call *call) {
    pop_or_wait(call,
                &(struct pop){.first_key = 1, .keys_count = call->args_count - 2, .end = LIST_LEFT},
                call->args_count - 1);
}

static void brpop(struct call *call) {
    pop_or_wait(
        call, &(struct pop){.first_key = 1, .keys_count = call->args_count - 2, .end = LIST_RIGHT},
        call->args_count - 1);
}

/* ---- LMPOP, BLMPOP ---- */

/* Parses argument i as a number above 0. False: the reply is the error. */
static bool parse_positive(struct call *call, uint32_t i, int64_t *number, const char *error) {
    if (!call_integer(call, i, number, error)) {
        return false;
    }
    if (*number <= 0) {
        reply_error(call->reply, error);
        return false;
    }
    return true;
}

/* numkeys key [key ...] LEFT|RIGHT [COUNT count], from argument i on. */
static bool parse_pop(struct call *call, uint32_t i, struct pop *pop) {
    int64_t keys;
    int64_t count = 1;
    if (!parse_positive(call, i, &keys, "ERR numkeys should be greater than 0")) {
        return false;
    }
    if (keys >= call->args_count - i - 1) {
        call_reply_syntax_error(call);
        return false;
    }
    *pop = (struct pop){.first_key = i + 1, .keys_count = (uint32_t)keys};
    uint32_t end = pop->first_key + pop->keys_count;
    if (!list_parse_end(call, end, &pop->end)) {
        return false;
    }
    if (end + 1 < call->args_count) {
        if (end + 2 == call->args_count || !span_is(call->args[end + 1], "count")) {
            call_reply_syntax_error(call);
            return false;
        }
        if (!parse_positive(call, end + 2, &count, "ERR count should be greater than 0")) {
            return false;
        }
        if (end + 3 < call->args_count) {
            call_reply_syntax_error(call);
            return false;
        }
    }
    pop->count = (uint64_t)count;
    return true;
}

static void lmpop(struct call *call) {
    struct pop pop;
    if (parse_pop(call, 1, &pop) && !pop_first_key(call, &pop)) {
        reply_null_array(call->reply);
    }
}

static void blmpop(struct call *call) {
    struct pop pop;
    if (parse_pop(call, 2, &pop)) {
        pop_or_wait(call, &pop, 1);
    }
}

/* ---- rows ---- */

#define KEYS_TO_TAKE_FROM (KEY_RW | KEY_ACCESS | KEY_DELETE)

const struct command list_pop_commands[] = {
    {
        .name = "blmpop",
        .arity = -5,
        .flags = COMMAND_WRITE | COMMAND_BLOCKING | COMMAND_MOVABLE_KEYS,
        .rules = RULE_DELETES,
        .keys = {{.flags = KEYS_TO_TAKE_FROM, .begin = 2, .keynum_first = 1, .keynum_step = 1}},
        .run = blmpop,
        .cross_shard = CROSS_SHARD_FIRST_KEY,
        .timeout_index = 1,
        .group = "list",
        .since = "7.0.0",
        .complexity =
            "O(N+M) where N is the number of keys and M is the number of elements returned.",
        .summary = "Pops elements from the first non-empty list, blocking if all are empty.",
        .syntax = "timeout(double) numkeys(integer) key [key ...] <where=LEFT|RIGHT> "
                  "[COUNT count]",
    },
    {
        .name = "blpop",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_BLOCKING | COMMAND_SAMPLED,
        .rules = RULE_DELETES,
        .keys = {{.flags = KEYS_TO_TAKE_FROM, .begin = 1, .last = -2, .step = 1}},
        .run = blpop,
        .cross_shard = CROSS_SHARD_FIRST_KEY,
        .timeout_index = -1,
        .group = "list",
        .since = "2.0.0",
        .complexity = "O(N) where N is the number of keys.",
        .summary = "Pops the head of the first non-empty list, blocking if all are empty.",
        .syntax = "key [key ...] timeout(double)",
    },
    {
        .name = "brpop",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_BLOCKING | COMMAND_SAMPLED,
        .rules = RULE_DELETES,
        .keys = {{.flags = KEYS_TO_TAKE_FROM, .begin = 1, .last = -2, .step = 1}},
        .run = brpop,
        .cross_shard = CROSS_SHARD_FIRST_KEY,
        .timeout_index = -1,
        .group = "list",
        .since = "2.0.0",
        .complexity = "O(N) where N is the number of keys.",
        .summary = "Pops the tail of the first non-empty list, blocking if all are empty.",
        .syntax = "key [key ...] timeout(double)",
    },
    {
        .name = "lmpop",
        .arity = -4,
        .flags = COMMAND_WRITE | COMMAND_MOVABLE_KEYS,
        .rules = RULE_DELETES,
        .keys = {{.flags = KEYS_TO_TAKE_FROM, .begin = 1, .keynum_first = 1, .keynum_step = 1}},
        .run = lmpop,
        .cross_shard = CROSS_SHARD_FIRST_KEY,
        .group = "list",
        .since = "7.0.0",
        .complexity =
            "O(N+M) where N is the number of keys and M is the number of elements returned.",
        .summary = "Pops elements from the first non-empty list.",
        .syntax = "numkeys(integer) key [key ...] <where=LEFT|RIGHT> [COUNT count]",
    },
    {
        .name = "lpop",
        .arity = -2,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .rules = RULE_DELETES | RULE_TAKES_COUNT,
        .keys = COMMAND_FIRST_KEY(KEYS_TO_TAKE_FROM),
        .run = lpop,
        .group = "list",
        .since = "1.0.0",
        .complexity = "O(N) where N is the number of elements returned.",
        .summary = "Removes and returns elements from the head of a list.",
        .syntax = "key [count]@6.2.0",
    },
    {
        .name = "rpop",
        .arity = -2,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .rules = RULE_DELETES | RULE_TAKES_COUNT,
        .keys = COMMAND_FIRST_KEY(KEYS_TO_TAKE_FROM),
        .run = rpop,
        .group = "list",
        .since = "1.0.0",
        .complexity = "O(N) where N is the number of elements returned.",
        .summary = "Removes and returns elements from the tail of a list.",
        .syntax = "key [count]@6.2.0",
    },
    {.name = NULL},
};
