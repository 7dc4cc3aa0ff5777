#include "core/commands/hash/hash_arguments.h"

#include "core/commands/command.h"
#include "core/store/hash/expiring_value.h"

#define NO_FIELDS "ERR Mandatory argument FIELDS is missing or not at the right position"
#define WRONG_COUNT "ERR The `numfields` parameter must match the number of arguments"

static const struct hash_option_row {
    const char *word;
    unsigned option;
    unsigned excludes; /* itself included */
    int64_t unit_ms;   /* with a time behind it; or 0 */
    bool is_relative;
} options[] = {
    {"nx", HASH_NX, HASH_NX | HASH_XX | HASH_GT | HASH_LT, 0, false},
    {"xx", HASH_XX, HASH_NX | HASH_XX | HASH_GT | HASH_LT, 0, false},
    {"gt", HASH_GT, HASH_NX | HASH_XX | HASH_GT | HASH_LT, 0, false},
    {"lt", HASH_LT, HASH_NX | HASH_XX | HASH_GT | HASH_LT, 0, false},
    {"ex", HASH_EX, HASH_TIMES | HASH_PERSIST | HASH_KEEPTTL, 1000, true},
    {"px", HASH_PX, HASH_TIMES | HASH_PERSIST | HASH_KEEPTTL, 1, true},
    {"exat", HASH_EXAT, HASH_TIMES | HASH_PERSIST | HASH_KEEPTTL, 1000, false},
    {"pxat", HASH_PXAT, HASH_TIMES | HASH_PERSIST | HASH_KEEPTTL, 1, false},
    {"persist", HASH_PERSIST, HASH_TIMES | HASH_PERSIST | HASH_KEEPTTL, 0, false},
    {"keepttl", HASH_KEEPTTL, HASH_TIMES | HASH_PERSIST | HASH_KEEPTTL, 0, false},
    {"fnx", HASH_FNX, HASH_FNX | HASH_FXX, 0, false},
    {"fxx", HASH_FXX, HASH_FNX | HASH_FXX, 0, false},
};

static const struct hash_option_row *option_find(struct span word, unsigned taken) {
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        if ((options[i].option & taken) != 0 && span_is(word, options[i].word)) {
            return &options[i];
        }
    }
    return NULL;
}

bool hash_arguments_moment(struct call *call, uint32_t i, int64_t base_ms, int64_t unit_ms,
                           int64_t *expiry_ms) {
    int64_t time;
    if (!call_integer(call, i, &time, NULL)) {
        return false;
    }
    if (time < 0) {
        reply_error(call->reply, "ERR invalid expire time, must be >= 0");
        return false;
    }
    if (time > FIELD_EXPIRY_MAX_MS / unit_ms || time * unit_ms > FIELD_EXPIRY_MAX_MS - base_ms) {
        reply_error_format(call->reply, "ERR invalid expire time in '%s' command",
                           call->command->name);
        return false;
    }
    *expiry_ms = time * unit_ms + base_ms;
    return true;
}

static void reply_exclusion(struct call *call, const struct hash_form *form,
                            const struct hash_option_row *option) {
    if ((option->excludes & HASH_TIMES) != 0) {
        reply_error(call->reply, form->too_many_times);
    } else if ((option->excludes & HASH_FNX) != 0) {
        reply_error(call->reply, "ERR Only one of FXX or FNX arguments can be specified");
    } else {
        reply_error(call->reply, "ERR Multiple condition flags specified");
    }
}

/* Takes the option at argument *i and its time, if it has one. */
static bool take_option(struct call *call, const struct hash_form *form,
                        const struct hash_option_row *option, uint32_t *i,
                        struct hash_arguments *arguments) {
    if ((arguments->given & option->excludes) != 0) {
        reply_exclusion(call, form, option);
        return false;
    }
    arguments->given |= option->option;
    if (option->unit_ms == 0) {
        return true;
    }
    if (++*i == call->args_count) {
        reply_error(call->reply, "ERR missing expire time");
        return false;
    }
    return hash_arguments_moment(call, *i, option->is_relative ? call->now_ms : 0, option->unit_ms,
                                 &arguments->expiry_ms);
}

/* Replies to a word that is neither an option nor one of the fields. Redis has two parsers with
 * different errors: one for commands with options, and one for commands without. */
static void reply_unknown(struct call *call, const struct hash_form *form, struct span word,
                          const struct hash_arguments *arguments) {
    if (form->taken != 0) {
        reply_error_format(call->reply, "ERR unknown argument: %.*s",
                           (int)(word.length < 128 ? word.length : 128), word.bytes);
    } else {
        reply_error(call->reply, arguments->first != 0 ? WRONG_COUNT : NO_FIELDS);
    }
}

/* Takes the number and the fields behind the word at argument *i. Then *i is the last field. */
static bool take_fields(struct call *call, const struct hash_form *form, uint32_t *i,
                        struct hash_arguments *arguments) {
    int64_t count;
    if (arguments->first != 0) {
        reply_error(call->reply, "ERR FIELDS keyword specified multiple times");
        return false;
    }
    if (*i + 1 == call->args_count) {
        call_reply_wrong_arity(call);
        return false;
    }
    if (!number_parse(call->args[*i + 1], &count) || count < 1) {
        reply_error(call->reply, form->bad_count);
        return false;
    }
    arguments->first = *i + 2;
    if (count > (call->args_count - arguments->first) / form->step) {
        reply_error(call->reply, form->taken != 0 ? "ERR wrong number of arguments" : WRONG_COUNT);
        return false;
    }
    arguments->end = arguments->first + (uint32_t)count * form->step;
    *i = arguments->end - 1;
    return true;
}

bool hash_arguments_parse(struct call *call, const struct hash_form *form,
                          struct hash_arguments *arguments) {
    *arguments = (struct hash_arguments){.expiry_ms = ENTRY_NO_EXPIRY};
    for (uint32_t i = form->first; i < call->args_count; i++) {
        const struct hash_option_row *option = option_find(call->args[i], form->taken);
        bool is_taken;
        if (span_is(call->args[i], "fields")) {
            is_taken = take_fields(call, form, &i, arguments);
        } else if (option != NULL) {
            is_taken = take_option(call, form, option, &i, arguments);
        } else {
            reply_unknown(call, form, call->args[i], arguments);
            return false;
        }
        if (!is_taken) {
            return false;
        }
    }
    if (arguments->first == 0) {
        reply_error(call->reply, "ERR missing FIELDS argument");
    }
    return arguments->first != 0;
}
