#include "core/commands/collection.h"
#include "core/commands/hash/hash.h"

static void hrandfield(struct call *call) {
    collection_random(call, &collection_of_hash);
}

/* ---- rows ---- */

const struct command hash_random_commands[] = {
    {
        .name = "hrandfield",
        .arity = -2,
        .flags = COMMAND_READONLY,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = hrandfield,
        .group = "hash",
        .since = "6.2.0",
        .complexity = "O(N) where N is the number of fields returned.",
        .summary = "Returns randomly chosen fields of a hash.",
        .syntax = "key [options=count [WITHVALUES]]",
        .tips = COMMAND_TIPS("nondeterministic_output"),
    },
    {.name = NULL},
};
