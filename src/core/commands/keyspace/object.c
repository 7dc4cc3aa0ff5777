#include "core/commands/keyspace/generic.h"

#include "core/commands/command_help.h"
#include "core/commands/value_needs.h"
#include "core/store/access.h"

/* The entry of argument 2; NULL, and the reply says so, when there is none. */
static struct entry *object_of(struct call *call) {
    struct place place;
    call_place(call, call->args[2], &place);
    if (place.cell == NULL) {
        call->environment->misses++;
        reply_null(call->reply);
        return NULL;
    }
    call->environment->hits++;
    return table_cell_element(*place.cell);
}

static void object_encoding(struct call *call) {
    const struct entry *entry = object_of(call);
    if (entry != NULL) {
        reply_bulk_string(call->reply, value_encoding(entry));
    }
}

static bool counts_frequency(const struct call *call) {
    return maxmemory_policy_is_lfu(call->environment->options->maxmemory_policy);
}

/* Answers the counter of an LFU policy. Under other policies, the samples of hot keys answer. */
static void object_freq(struct call *call) {
    const struct entry *entry = object_of(call);
    if (entry == NULL) {
        return;
    }
    const struct call_observer *observer = &call->environment->observer;
    if (!counts_frequency(call) && observer->frequency != NULL) {
        reply_integer(call->reply, observer->frequency(observer->context, call, call->args[2]));
        return;
    }
    if (!counts_frequency(call)) {
        reply_error(call->reply,
                    "ERR An LFU maxmemory policy is not selected, access frequency not tracked. "
                    "Please note that when switching between policies at runtime LRU and LFU data "
                    "will take some time to adjust.");
        return;
    }
    uint16_t slot = slot_of_key(call->args[2]);
    reply_integer(call->reply, store_frequency(call_store(call, slot), entry));
}

/* Replies with the seconds since the last access, if the policy records them. */
static void object_idletime(struct call *call) {
    const struct entry *entry = object_of(call);
    if (entry == NULL) {
        return;
    }
    if (maxmemory_policy_is_adaptive(call->environment->options->maxmemory_policy)) {
        reply_error(call->reply, "ERR An adaptive maxmemory policy is selected, idle time not "
                                 "tracked. Select an LRU policy to track it.");
        return;
    }
    if (counts_frequency(call)) {
        reply_error(call->reply,
                    "ERR An LFU maxmemory policy is selected, idle time not tracked. Please note "
                    "that when switching between policies at runtime LRU and LFU data will take "
                    "some time to adjust.");
        return;
    }
    uint16_t slot = slot_of_key(call->args[2]);
    reply_integer(call->reply, (int64_t)store_idle_seconds(call_store(call, slot), entry));
}

/* Keys share no values, as in Redis since 8.2. */
static void object_refcount(struct call *call) {
    if (object_of(call) != NULL) {
        reply_integer(call->reply, 1);
    }
}

/* ---- rows ---- */

static const char *const tips_of_object[] = {"nondeterministic_output", NULL};

#define OBJECT_KEY                                                                                 \
    {                                                                                              \
        { .flags = KEY_RO, .begin = 2, .step = 1 }                                                 \
    }

static void object_help(struct call *call);

static const struct command object_subcommands[] = {
    {
        .name = "encoding",
        .arity = 3,
        .flags = COMMAND_READONLY,
        .categories = CATEGORY_KEYSPACE,
        .keys = OBJECT_KEY,
        .run = object_encoding,
        .group = "generic",
        .since = "2.2.3",
        .complexity = "O(1)",
        .summary = "Returns the name of a value's in-memory encoding.",
        .syntax = "key",
        .tips = tips_of_object,
    },
    {
        .name = "freq",
        .arity = 3,
        .flags = COMMAND_READONLY,
        .categories = CATEGORY_KEYSPACE,
        .keys = OBJECT_KEY,
        .run = object_freq,
        .skips_value = value_skip_all,
        .group = "generic",
        .since = "4.0.0",
        .complexity = "O(1)",
        .summary = "Returns a logarithmic count of how often a key was used recently.",
        .syntax = "key",
        .tips = tips_of_object,
    },
    {
        COMMAND_HELP,
        .categories = CATEGORY_KEYSPACE,
        .run = object_help,
        .group = "generic",
        .since = "6.2.0",
    },
    {
        .name = "idletime",
        .arity = 3,
        .flags = COMMAND_READONLY,
        .categories = CATEGORY_KEYSPACE,
        .keys = OBJECT_KEY,
        .run = object_idletime,
        .skips_value = value_skip_all,
        .group = "generic",
        .since = "2.2.3",
        .complexity = "O(1)",
        .summary = "Returns the seconds since a key was last used.",
        .syntax = "key",
        .tips = tips_of_object,
    },
    {
        .name = "refcount",
        .arity = 3,
        .flags = COMMAND_READONLY,
        .categories = CATEGORY_KEYSPACE,
        .keys = OBJECT_KEY,
        .run = object_refcount,
        .skips_value = value_skip_all,
        .group = "generic",
        .since = "2.2.3",
        .complexity = "O(1)",
        .summary = "Returns how many references there are to the value of a key.",
        .syntax = "key",
        .tips = tips_of_object,
    },
    {.name = NULL},
};

static void object_help(struct call *call) {
    command_help(call->reply, "OBJECT", object_subcommands);
}

const struct command object_commands[] = {
    {
        .name = "object",
        .arity = -2,
        .subcommands = object_subcommands,
        .group = "generic",
        .since = "2.2.3",
        .complexity = "Depends on subcommand.",
        .summary = "Inspects how a key is stored.",
    },
    {.name = NULL},
};
