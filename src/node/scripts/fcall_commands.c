/* FCALL and FCALL_RO. */
#include "node/scripts/scripts.h"

static void fcall(struct session *session, bool is_read_only) {
    struct machine *machine = scripts_machine(session->worker);
    if (UNLIKELY(!isolation_admits(session) || !scripts_follow_libraries(session))) {
        return;
    }
    scripts_tell_monitors(session);
    struct function *function = functions_find(machine, session->args[1]);
    if (function == NULL) {
        reply_error(session->reply, "ERR Function not found");
        return;
    }
    struct script_run run = {
        .name = function->name,
        .function = function->function,
        .flags = function->flags,
        .is_function = true,
        .stopped_runs = &function->stopped_runs,
    };
    if (scripts_read_keys(session, 2, &run, "ERR Bad number of keys provided")) {
        scripts_run(session, machine, &run, is_read_only);
    }
}

static void fcall_command(struct session *session) {
    fcall(session, false);
}

static void fcall_ro_command(struct session *session) {
    fcall(session, true);
}

/* The row's own flags, too, from a change of the libraries until a function is called. */
static unsigned fcall_flags(const struct worker *worker, const struct command *command,
                            const struct span *args, uint32_t args_count) {
    (void)args_count;
    const struct node *node = worker->node;
    const struct machine *machine = node->scripts->machines[worker->index];
    const struct function *function =
        machine != NULL && functions_are_current(machine, scripts_libraries(node))
            ? functions_find(machine, args[1])
            : NULL;
    return function == NULL ? command->flags : scripts_command_flags(command, function->flags);
}

#define FCALL_ROW                                                                                  \
    .arity = -3, .rules = RULE_RUNS_SCRIPT, .find_flags = fcall_flags,                             \
    .categories = CATEGORY_SCRIPTING, .group = "scripting", .since = "7.0.0",                      \
    .complexity = "Depends on the function that is executed.",                                     \
    .syntax = "function numkeys(integer) [key [key ...]] [arg [arg ...]]"

const struct command fcall_commands[] = {
    {
        FCALL_ROW,
        .name = "fcall",
        .flags = SCRIPT_RUN_FLAGS | COMMAND_MAY_REPLICATE,
        .keys =
            SCRIPT_RUN_KEYS(KEY_RW | KEY_ACCESS | KEY_UPDATE,
                            "We cannot tell how the keys will be used so we assume the worst, RW "
                            "and UPDATE"),
        .session = fcall_command,
        .summary = "Calls a function of a library.",
    },
    {
        FCALL_ROW,
        .name = "fcall_ro",
        .flags = SCRIPT_RUN_FLAGS | COMMAND_READONLY,
        .keys =
            SCRIPT_RUN_KEYS(KEY_RO | KEY_ACCESS,
                            "We cannot tell how the keys will be used so we assume the worst, RO "
                            "and ACCESS"),
        .session = fcall_ro_command,
        .summary = "Calls a read-only function.",
    },
    {0},
};
