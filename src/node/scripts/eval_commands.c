/* EVAL, EVALSHA and their read-only forms. */
#include "node/scripts/scripts.h"

#define NO_SCRIPT "NOSCRIPT No matching script. Please use EVAL."

/* Compiles and caches a script. On failure, replies with the error and returns NULL. */
static struct compiled *compile(struct session *session, struct machine *machine,
                                const unsigned char *sha, struct span source) {
    struct buffer error = BUFFER_EMPTY;
    const bool is_known = script_store_has(&session_node(session)->scripts->store, sha);
    struct compiled_cache *cache = is_known ? &machine->known_scripts : &machine->new_scripts;
    if (!is_known && !scripts_admit_source(session, source, false)) {
        return NULL;
    }
    machine_begin_memory_checks(machine, session->connection);
    struct compiled *compiled = machine_compile(machine, cache, sha, source, &error);
    machine_end_memory_checks(machine);
    if (compiled == NULL) {
        buffer_append_byte(&error, '\0');
        reply_error(session->reply, error.bytes);
    }
    buffer_free(&error);
    return compiled;
}

/* Finds or compiles the script of an EVAL. NULL: the reply says why the script does not compile. */
static struct compiled *find_source(struct session *session, struct machine *machine) {
    struct span source = session->args[1];
    struct compiled *compiled = machine_find_source(machine, source);
    if (LIKELY(compiled != NULL)) {
        return compiled;
    }
    unsigned char sha[SHA1_BYTES];
    sha1_bytes(source, sha);
    compiled = compile(session, machine, sha, source);
    if (compiled != NULL) {
        bool stays = (session->connection->flags & CONNECTION_IMPORTS) != 0;
        compiled->script =
            script_store_add(&session_node(session)->scripts->store, sha, source, stays);
    }
    return compiled;
}

static struct compiled *find_sha(struct session *session, struct machine *machine) {
    struct compiled *compiled = machine_find_name(machine, session->args[1]);
    if (LIKELY(compiled != NULL)) {
        return compiled;
    }
    unsigned char sha[SHA1_BYTES];
    struct script *script = script_parse_sha(session->args[1], sha)
                                ? script_store_find(&session_node(session)->scripts->store, sha)
                                : NULL;
    if (script == NULL) {
        reply_error(session->reply, NO_SCRIPT);
        return NULL;
    }
    compiled = compile(session, machine, sha, span_of(script->source, script->length));
    if (compiled == NULL) {
        script_release(script);
    } else {
        compiled->script = script;
    }
    return compiled;
}

/* Runs EVAL, EVALSHA or one of their read-only forms. */
static void eval(struct session *session, bool is_sha, bool is_read_only) {
    struct machine *machine = scripts_machine(session->worker);
    struct script_run run = {0};
    if (UNLIKELY(!isolation_admits(session))) {
        return;
    }
    scripts_tell_monitors(session);
    if (!scripts_read_keys(session, 2, &run, NULL)) {
        return;
    }
    struct compiled *compiled = is_sha ? find_sha(session, machine) : find_source(session, machine);
    if (compiled == NULL) {
        return;
    }
    script_note_call(&session_node(session)->scripts->store, &compiled->script);
    machine_touch(compiled);
    run.name = compiled->name;
    run.function = compiled->function;
    run.flags = compiled->flags;
    run.stopped_runs = &compiled->script->stopped_runs;
    scripts_run(session, machine, &run, is_read_only);
}

static void eval_command(struct session *session) {
    eval(session, false, false);
}

static void evalsha_command(struct session *session) {
    eval(session, true, false);
}

static void eval_ro_command(struct session *session) {
    eval(session, false, true);
}

static void evalsha_ro_command(struct session *session) {
    eval(session, true, true);
}

static unsigned eval_flags(const struct worker *worker, const struct command *command,
                           const struct span *args, uint32_t args_count) {
    (void)worker;
    (void)args_count;
    return scripts_source_flags(command, args[1]);
}

static unsigned evalsha_flags(const struct worker *worker, const struct command *command,
                              const struct span *args, uint32_t args_count) {
    (void)args_count;
    unsigned char sha[SHA1_BYTES];
    struct script *script = script_parse_sha(args[1], sha)
                                ? script_store_find(&worker->node->scripts->store, sha)
                                : NULL;
    if (script == NULL) {
        return command->flags;
    }
    unsigned flags = scripts_source_flags(command, span_of(script->source, script->length));
    script_release(script);
    return flags;
}

/* ---- texts for forwarding: struct script_texts ---- */

/* Reads the SHA-1 of EVALSHA or EVALSHA_RO. False: it is another command, or no SHA-1. */
static bool sha_of(const struct queued_command *command, unsigned char sha[SHA1_BYTES]) {
    return command->command->command->find_flags == evalsha_flags &&
           script_parse_sha(command->args[1], sha);
}

static bool text_is_missing(const struct node *node, const struct queued_command *command) {
    unsigned char sha[SHA1_BYTES];
    return sha_of(command, sha) && !script_store_has(&node->scripts->store, sha);
}

static bool text_find(const struct node *node, const struct queued_command *command,
                      struct buffer *text) {
    unsigned char sha[SHA1_BYTES];
    struct script *script =
        sha_of(command, sha) ? script_store_find(&node->scripts->store, sha) : NULL;
    if (script != NULL) {
        buffer_append(text, script->source, script->length);
        script_release(script);
    }
    return script != NULL;
}

static void text_keep(const struct node *node, struct span text) {
    unsigned char sha[SHA1_BYTES];
    sha1_bytes(text, sha);
    script_release(script_store_add(&node->scripts->store, sha, text, false));
}

/* Keeps the source of an EVAL that ran on another node, if memory allows. */
static void text_note_run(const struct node *node, const struct queued_command *command) {
    if (command->command->command->find_flags == eval_flags &&
        script_store_fits(&node->scripts->store, command->args[1].length, false)) {
        text_keep(node, command->args[1]);
    }
}

/* Finds the traits of a script that this worker has not compiled. */
static enum script_lookup analyze(const struct node *node, const struct queued_command *command,
                                  struct script_traits *traits) {
    struct buffer text = BUFFER_EMPTY;
    const bool is_sha = command->command->command->find_flags == evalsha_flags;
    if (is_sha && !text_find(node, command, &text)) {
        return SCRIPT_IS_MISSING;
    }
    *traits = script_traits_of(node->commands, is_sha ? buffer_span(&text) : command->args[1]);
    buffer_free(&text);
    return SCRIPT_IS_FOUND;
}

/* Finds the traits of the script or function that the command runs. */
static enum script_lookup text_traits(struct worker *worker, const struct queued_command *command,
                                      struct script_traits *traits) {
    const struct command *row = command->command->command;
    if (row->find_flags != eval_flags && row->find_flags != evalsha_flags) {
        return scripts_function_traits(worker, command->args[1], traits);
    }
    struct machine *machine = scripts_machine(worker);
    struct compiled *compiled = row->find_flags == eval_flags
                                    ? machine_find_source(machine, command->args[1])
                                    : machine_find_name(machine, command->args[1]);
    if (compiled == NULL) {
        return analyze(worker->node, command, traits);
    }
    if (!compiled->has_traits) {
        const struct script *script = compiled->script;
        compiled->traits =
            script_traits_of(machine->commands, span_of(script->source, script->length));
        compiled->has_traits = true;
    }
    *traits = compiled->traits;
    return SCRIPT_IS_FOUND;
}

const struct script_texts eval_script_texts = {
    .is_missing = text_is_missing,
    .find = text_find,
    .keep = text_keep,
    .note_run = text_note_run,
    .traits = text_traits,
    .load_libraries = scripts_load_libraries,
};

/* ---- rows ---- */

#define EVAL_ROW                                                                                   \
    .arity = -3, .rules = RULE_RUNS_SCRIPT, .categories = CATEGORY_SCRIPTING,                      \
    .group = "scripting", .complexity = "Depends on the script that is executed."

const struct command eval_commands[] = {
    {
        EVAL_ROW,
        .name = "eval",
        .flags = SCRIPT_RUN_FLAGS | COMMAND_MAY_REPLICATE,
        .keys = SCRIPT_RUN_KEYS(
            KEY_RW | KEY_ACCESS | KEY_UPDATE,
            "We cannot tell how the keys will be used so we assume the worst, RW and "
            "UPDATE"),
        .find_flags = eval_flags,
        .session = eval_command,
        .since = "2.6.0",
        .summary = "Runs a Lua script.",
        .syntax = "script numkeys(integer) [key [key ...]] [arg [arg ...]]",
    },
    {
        EVAL_ROW,
        .name = "evalsha",
        .flags = SCRIPT_RUN_FLAGS | COMMAND_MAY_REPLICATE,
        .keys = SCRIPT_RUN_KEYS(KEY_RW | KEY_ACCESS | KEY_UPDATE, NULL),
        .find_flags = evalsha_flags,
        .session = evalsha_command,
        .since = "2.6.0",
        .summary = "Runs a cached Lua script by its SHA-1 digest.",
        .syntax = "sha1 numkeys(integer) [key [key ...]] [arg [arg ...]]",
    },
    {
        EVAL_ROW,
        .name = "eval_ro",
        .flags = SCRIPT_RUN_FLAGS | COMMAND_READONLY,
        .keys = SCRIPT_RUN_KEYS(
            KEY_RO | KEY_ACCESS,
            "We cannot tell how the keys will be used so we assume the worst, RO and "
            "ACCESS"),
        .find_flags = eval_flags,
        .session = eval_ro_command,
        .since = "7.0.0",
        .summary = "Runs a read-only Lua script.",
        .syntax = "script numkeys(integer) [key [key ...]] [arg [arg ...]]",
    },
    {
        EVAL_ROW,
        .name = "evalsha_ro",
        .flags = SCRIPT_RUN_FLAGS | COMMAND_READONLY,
        .keys = SCRIPT_RUN_KEYS(KEY_RO | KEY_ACCESS, NULL),
        .find_flags = evalsha_flags,
        .session = evalsha_ro_command,
        .since = "7.0.0",
        .summary = "Runs a cached read-only Lua script by its SHA-1 digest.",
        .syntax = "sha1 numkeys(integer) [key [key ...]] [arg [arg ...]]",
    },
    {0},
};
