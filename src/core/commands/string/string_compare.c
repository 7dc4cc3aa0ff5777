#include "core/commands/string/string.h"

#include "base/numbers.h"
#include "core/commands/string/string_options.h"

static void digest(struct call *call) {
    bool is_wrong;
    const struct entry *entry = call_read_typed(call, call->args[1], VALUE_STRING, &is_wrong);
    if (is_wrong) {
        return;
    }
    if (entry == NULL) {
        reply_null(call->reply);
        return;
    }
    char scratch[NUMBER_TEXT_BYTES_MAX];
    char text[STRING_DIGEST_BYTES];
    string_digest(value_string(entry, scratch), text);
    reply_bulk(call->reply, span_of(text, sizeof(text)));
}

/* Deletes the first key and replies with how many keys that were. */
static void delete_key(struct call *call) {
    struct place place;
    call_place(call, call->args[1], &place);
    int64_t deleted = 0;
    if (place.cell != NULL) {
        deleted = call_emit(call, &place,
                            &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_DEL_ID});
    }
    reply_integer(call->reply, deleted);
}

/* Deletes the first key if it holds a string that is as the options want it. The options are
 * checked only if there is a string, as in Redis. */
static void delete_under(struct call *call, const struct set_options *options,
                         const char *error_of_type) {
    const struct entry *entry = call_read(call, call->args[1]);
    if (entry != NULL && value_type_of(entry) != VALUE_STRING) {
        reply_error(call->reply, error_of_type);
    } else if (entry != NULL && options->given == 0) {
        reply_error(call->reply, "ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
    } else if (entry != NULL && !set_options_check_digest(call, options)) {
        return;
    } else if (entry == NULL || !set_options_hold(call, options, entry)) {
        reply_integer(call->reply, 0);
    } else {
        delete_key(call);
    }
}

/* Without a condition it deletes a key of any type. */
static void delex(struct call *call) {
    if (call->args_count == 2) {
        delete_key(call);
    } else if (call->args_count != 4) {
        call_reply_wrong_arity(call);
    } else {
        struct set_options options = {.given = set_options_comparison(call, 2), .comparison = 3};
        delete_under(call, &options,
                     "ERR Key should be of string type if conditions are specified");
    }
}

/* Valkey's form of DELEX with IFEQ. */
static void delifeq(struct call *call) {
    delete_under(call, &(struct set_options){.given = SET_IFEQ, .comparison = 2},
                 "WRONGTYPE Operation against a key holding the wrong kind of value");
}

/* A condition tells something about the value, so it needs the right to read. */
static unsigned delex_key_flags(const struct span *args, uint32_t args_count) {
    (void)args;
    return args_count == 2 ? KEY_RM | KEY_DELETE : KEY_RW | KEY_ACCESS | KEY_DELETE;
}

/* DELEX needs the value only for a condition. */
static bool delex_skips_value(const struct span *args, uint32_t args_count, struct span key) {
    (void)key;
    return (delex_key_flags(args, args_count) & KEY_ACCESS) == 0;
}

const struct command string_compare_commands[] = {
    {
        .name = "delex",
        .arity = -2,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .rules = RULE_DELETES,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_ACCESS | KEY_DELETE | KEY_VARIABLE_FLAGS),
        .find_key_flags = delex_key_flags,
        .run = delex,
        .skips_value = delex_skips_value,
        .group = "string",
        .since = "8.4.0",
        .complexity = "O(1); O(N) for IFDEQ and IFDNE where N is the length of the string",
        .summary = "Deletes a key, optionally depending on a comparison of its value or digest.",
        .syntax = "key [condition=IFEQ ifeq-value|IFNE ifne-value|IFDEQ ifdeq-digest|IFDNE "
                  "ifdne-digest]",
    },
    {
        .name = "delifeq",
        .arity = 3,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .rules = RULE_DELETES,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_ACCESS | KEY_DELETE),
        .run = delifeq,
        .group = "string",
        .since = "9.0.0",
        .complexity = "O(1)",
        .summary = "Deletes a key if its value equals the given string.",
        .syntax = "key value",
    },
    {
        .name = "digest",
        .arity = 2,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = digest,
        .group = "string",
        .since = "8.4.0",
        .complexity = "O(N) where N is the length of the string",
        .summary = "Returns the XXH3 digest of the string at a key, in hexadecimal digits.",
        .syntax = "key",
    },
    {.name = NULL},
};
