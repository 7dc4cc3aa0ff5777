/* FUNCTION and its subcommands. */
#include "base/glob.h"
#include "base/headroom.h"
#include "base/io/clock.h"
#include "core/store/payload/dump_footer.h"
#include "core/store/payload/value_codec.h"
#include "node/scripts/long_runs.h"
#include "node/scripts/scripts.h"
#include "node/worker/connection/gate.h"
#include "node/worker/state/cluster.h"
#include "node/worker/store/notes.h"

/* A library's source is copied to the store and to the log. */
#define SOURCE_COPIES 2
/* An interpreter of up to this size loads a library without a garbage collection first. */
#define UNCOLLECTED_BYTES_MAX ((size_t)512 * 1024)

/* Libraries are data, so a reply that shows or changes them waits for the quorum. A node of a
 * cluster is exempt until it has slots: tools give it the libraries before it has replicas. */
static void note_libraries(const struct session *session) {
    const struct cluster *cluster = session_node(session)->cluster;
    if (cluster == NULL ||
        cluster->map->shards[cluster->map->nodes[cluster->myself].shard].slots > 0) {
        gate_note_data(session->connection);
    }
}

static void reply_text(struct session *session, struct buffer *error) {
    buffer_append_byte(error, '\0');
    reply_error(session->reply, error->bytes);
}

/* ---- changes ---- */

/* Whether the effect changes a library. Many programs load the same source at each start. */
static bool changes_libraries(const struct libraries *libraries, const struct effect *effect) {
    if (effect->kind == EFFECT_LIBRARY_DELETE) {
        return libraries->count > 0;
    }
    const struct library *library = libraries_find(libraries, effect->field);
    return library == NULL || !span_equal(library->source, effect->value);
}

/* Applies and logs an effect on the libraries. A real change leaves a note for a later undo. */
static void emit(struct session *session, const struct effect *effect) {
    ASSERT(node_is_stopped(session_node(session)));
    struct worker *worker = session->worker;
    struct call call = {
        .environment = &worker->executor.environment,
        .command = session->command->command,
        .reply = session->reply,
        .now_ms = worker->now_ms,
    };
    if (changes_libraries(scripts_libraries(worker->node), effect)) {
        notes_mark_command(worker, 0);
    }
    call_emit_to_database(&call, effect);
    worker->executor.changes += call.changes;
}

static void put(struct session *session, struct span name, struct span source) {
    emit(session, &(struct effect){.kind = EFFECT_LIBRARY_PUT, .field = name, .value = source});
}

/* The machine has made the change itself. */
static void note_version(struct session *session, struct machine *machine) {
    machine->libraries.version = scripts_libraries(session_node(session))->version;
    machine->libraries.is_known = true;
}

static struct function_library *find_library(const struct machine *machine, struct span name) {
    LIST_FOR_EACH(link, &machine->libraries.libraries) {
        struct function_library *library = LIST_ENTRY(link, struct function_library, link);
        if (span_equal(span_of_string(library->name), name)) {
            return library;
        }
    }
    return NULL;
}

/* Returns whether the request may take this much memory. If not, appends an error. */
static bool require_memory(const struct session *session, size_t bytes, struct buffer *error) {
    if (!machine_checks_memory(session->connection) || headroom_fits(bytes)) {
        return true;
    }
    buffer_append_string(error,
                         "OOM command not allowed: not enough memory for the function libraries");
    return false;
}

/* Returns the Lua memory of the machine's libraries, or 0 without a machine. */
static size_t loaded_bytes(const struct machine *machine) {
    size_t bytes = 0;
    if (machine != NULL) {
        LIST_FOR_EACH(link, &machine->libraries.libraries) {
            bytes += LIST_ENTRY(link, struct function_library, link)->bytes;
        }
    }
    return bytes;
}

/* Returns the memory that the other workers still need to load libraries of this total size. They
 * do so later, when the libraries can no longer be refused. */
static size_t other_workers_bytes(const struct session *session, size_t total_bytes) {
    const struct node *node = session_node(session);
    ASSERT(node_is_stopped(node));
    size_t bytes = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        const size_t held_bytes = loaded_bytes(node->scripts->machines[i]);
        if (i != session->worker->index && held_bytes < total_bytes) {
            bytes += total_bytes - held_bytes;
        }
    }
    return bytes;
}

/* Like functions_load(), but fails unless the library fits in the available memory on all
 * workers. */
static struct function_library *load_within_memory(struct session *session, struct span source,
                                                   struct span name, struct buffer *error) {
    struct machine *machine = scripts_machine(session->worker);
    /* Garbage would hide the library's size. A small interpreter cannot hide enough to matter. */
    if (interpreter_bytes(machine->interpreter) > UNCOLLECTED_BYTES_MAX) {
        interpreter_collect(machine->interpreter);
    }
    machine_begin_memory_checks(machine, session->connection);
    struct function_library *library = functions_load(machine, source, name, error);
    machine_end_memory_checks(machine);
    if (library == NULL) {
        return NULL;
    }
    const struct function_library *replaced = find_library(machine, name);
    const size_t total_bytes =
        loaded_bytes(machine) + library->bytes - (replaced == NULL ? 0 : replaced->bytes);
    const size_t bytes = SOURCE_COPIES * source.length + other_workers_bytes(session, total_bytes);
    if (!require_memory(session, bytes, error)) {
        functions_drop(machine, library);
        machine_limit_garbage(machine);
        return NULL;
    }
    return library;
}

/* FUNCTION LOAD [REPLACE] source */
static void load_command(struct session *session) {
    note_libraries(session);
    struct machine *machine = scripts_machine(session->worker);
    const struct libraries *libraries = scripts_libraries(session_node(session));
    struct span source = session->args[session->args_count - 1];
    bool replaces = session->args_count > 3;
    for (uint32_t i = 2; i + 1 < session->args_count; i++) {
        struct span word = session->args[i];
        if (!span_is(word, "replace")) {
            reply_error_format(session->reply, "ERR Unknown option given: %.*s", (int)word.length,
                               word.bytes);
            return;
        }
    }
    functions_follow(machine, libraries);
    struct buffer error = BUFFER_EMPTY;
    struct buffer name_text = BUFFER_EMPTY;
    struct span name = span_of(NULL, 0);
    struct function_library *library = NULL;
    if (library_read_name(source, &name_text, &error)) {
        name = buffer_span(&name_text);
        if (libraries_find(libraries, name) != NULL && !replaces) {
            buffer_format(&error, "ERR Library '%.*s' already exists", (int)name.length,
                          name.bytes);
        } else {
            library = load_within_memory(session, source, name, &error);
        }
    }
    if (library == NULL) {
        reply_text(session, &error);
    } else {
        struct function_library *before = find_library(machine, name);
        if (before != NULL) {
            functions_drop(machine, before);
        }
        functions_keep(machine, library);
        put(session, name, source);
        note_version(session, machine);
        reply_bulk(session->reply, name);
    }
    buffer_free(&name_text);
    buffer_free(&error);
}

static void delete_command(struct session *session) {
    note_libraries(session);
    struct span name = session->args[2];
    if (libraries_find(scripts_libraries(session_node(session)), name) == NULL) {
        reply_error(session->reply, "ERR Library not found");
        return;
    }
    emit(session, &(struct effect){.kind = EFFECT_LIBRARY_DELETE, .field = name});
    reply_ok(session->reply);
}

/* FUNCTION FLUSH [SYNC|ASYNC]: deletes all libraries. */
static void flush_command(struct session *session) {
    note_libraries(session);
    if (session->args_count > 3) {
        session_reply_usage_error(session);
        return;
    }
    if (!scripts_may_flush(session)) {
        reply_error(session->reply, "ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
        return;
    }
    emit(session, &(struct effect){.kind = EFFECT_LIBRARY_DELETE});
    reply_ok(session->reply);
}

/* ---- dumps ---- */

/* FUNCTION DUMP: replies with all libraries, as a payload for FUNCTION RESTORE. */
static void dump_command(struct session *session) {
    note_libraries(session);
    struct buffer payload = BUFFER_EMPTY;
    LIST_FOR_EACH(link, &scripts_libraries(session_node(session))->list) {
        library_dump_append(&payload, LIST_ENTRY(link, struct library, link)->source);
    }
    dump_footer_append(&payload, RDB_VERSION_7_0); /* The first that has functions. */
    reply_bulk(session->reply, buffer_span(&payload));
    buffer_free(&payload);
}

enum restore_policy { RESTORE_APPENDS, RESTORE_REPLACES, RESTORE_FLUSHES };

static bool read_policy(struct session *session, enum restore_policy *policy) {
    *policy = RESTORE_APPENDS;
    if (session->args_count == 3 || span_is(session->args[3], "append")) {
        return true;
    }
    if (span_is(session->args[3], "replace")) {
        *policy = RESTORE_REPLACES;
    } else if (span_is(session->args[3], "flush")) {
        *policy = RESTORE_FLUSHES;
    } else {
        reply_error(session->reply, "ERR Wrong restore policy given, value should be either FLUSH, "
                                    "APPEND or REPLACE.");
        return false;
    }
    return true;
}

/* Adds the payload's libraries. False: the error is appended. */
static bool read_payload(struct span payload, struct libraries *libraries, bool replaces,
                         struct buffer *error) {
    struct rdb_scratch scratch = RDB_SCRATCH_EMPTY;
    struct span source;
    struct buffer name_text = BUFFER_EMPTY;
    bool is_right = true;
    while (is_right && library_dump_next(&payload, &scratch, &source)) {
        buffer_clear(&name_text);
        is_right = library_read_name(source, &name_text, error);
        struct span name = buffer_span(&name_text);
        if (is_right && !replaces && libraries_find(libraries, name) != NULL) {
            buffer_format(error, "ERR Library %.*s already exists", (int)name.length, name.bytes);
            is_right = false;
        }
        if (is_right) {
            libraries_put(libraries, name, source);
        }
    }
    rdb_scratch_free(&scratch);
    buffer_free(&name_text);
    if (is_right && payload.length > 0) {
        buffer_append_string(error, "ERR failed loading the given functions payload");
    }
    return is_right && payload.length == 0;
}

static void copy_libraries(struct libraries *target, const struct libraries *source) {
    LIST_FOR_EACH(link, &source->list) {
        const struct library *library = LIST_ENTRY(link, struct library, link);
        libraries_put(target, library->name, library->source);
    }
}

/* FUNCTION RESTORE payload [FLUSH | APPEND | REPLACE]: all libraries or none. */
static void restore_command(struct session *session) {
    note_libraries(session);
    struct span payload = session->args[2];
    enum restore_policy policy;
    unsigned version;
    if (session->args_count > 4) {
        session_reply_usage_error(session);
        return;
    }
    if (!read_policy(session, &policy)) {
        return;
    }
    if (!dump_footer_take(&payload, &version)) {
        reply_error(session->reply, "ERR DUMP payload version or checksum are wrong");
        return;
    }
    struct machine *machine = scripts_machine(session->worker);
    struct libraries wanted;
    struct buffer error = BUFFER_EMPTY;
    libraries_init(&wanted);
    const struct libraries *current = scripts_libraries(session_node(session));
    const bool keeps = policy != RESTORE_FLUSHES;
    bool is_right = require_memory(session, payload.length + (keeps ? current->bytes : 0), &error);
    if (is_right && keeps) {
        copy_libraries(&wanted, current);
    }
    is_right = is_right && read_payload(payload, &wanted, policy == RESTORE_REPLACES, &error);
    if (is_right) {
        machine_begin_memory_checks(machine, session->connection);
        is_right = functions_try(machine, &wanted, &error);
        machine_end_memory_checks(machine);
        const size_t bytes = other_workers_bytes(session, loaded_bytes(machine));
        is_right =
            is_right && require_memory(session, SOURCE_COPIES * wanted.bytes + bytes, &error);
    }
    if (is_right) {
        emit(session, &(struct effect){.kind = EFFECT_LIBRARY_DELETE});
        LIST_FOR_EACH(link, &wanted.list) {
            const struct library *library = LIST_ENTRY(link, struct library, link);
            put(session, library->name, library->source);
        }
        reply_ok(session->reply);
    } else {
        reply_text(session, &error);
    }
    libraries_clear(&wanted);
    buffer_free(&error);
}

/* ---- reports ---- */

static void reply_flags(struct reply *reply, unsigned flags) {
    flags &= ~(unsigned)SCRIPT_HAS_FLAGS;
    reply_set(reply, (size_t)__builtin_popcount(flags));
    for (; flags != 0; flags &= flags - 1) {
        reply_status(reply, script_flag_name(flags & -flags));
    }
}

static size_t count_links(const struct list *list) {
    size_t count = 0;
    LIST_FOR_EACH(link, list) {
        count++;
    }
    return count;
}

static void reply_library(struct reply *reply, const struct function_library *library,
                          const struct span *source) {
    reply_map(reply, source == NULL ? 3 : 4);
    reply_bulk_string(reply, "library_name");
    reply_bulk_string(reply, library->name);
    reply_bulk_string(reply, "engine");
    reply_bulk_string(reply, "LUA");
    reply_bulk_string(reply, "functions");
    reply_array(reply, count_links(&library->functions));
    LIST_FOR_EACH(link, &library->functions) {
        const struct function *function = LIST_ENTRY(link, struct function, link);
        reply_map(reply, 3);
        reply_bulk_string(reply, "name");
        reply_bulk_string(reply, function->name);
        reply_bulk_string(reply, "description");
        if (function->description == NULL) {
            reply_null(reply);
        } else {
            reply_bulk_string(reply, function->description);
        }
        reply_bulk_string(reply, "flags");
        reply_flags(reply, function->flags);
    }
    if (source != NULL) {
        reply_bulk_string(reply, "library_code");
        reply_bulk(reply, *source);
    }
}

/* FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE] */
static void list_command(struct session *session) {
    note_libraries(session);
    const struct span *pattern = NULL;
    bool has_code = false;
    for (uint32_t i = 2; i < session->args_count; i++) {
        struct span word = session->args[i];
        if (!has_code && span_is(word, "withcode")) {
            has_code = true;
        } else if (pattern == NULL && span_is(word, "libraryname")) {
            if (++i == session->args_count) {
                reply_error(session->reply, "ERR library name argument was not given");
                return;
            }
            pattern = &session->args[i];
        } else {
            reply_error_format(session->reply, "ERR Unknown argument %.*s", (int)word.length,
                               word.bytes);
            return;
        }
    }
    struct machine *machine = scripts_machine(session->worker);
    const struct libraries *libraries = scripts_libraries(session_node(session));
    functions_follow(machine, libraries);
    struct reply_mark mark = reply_mark_here(session->reply);
    size_t count = 0;
    LIST_FOR_EACH(link, &machine->libraries.libraries) {
        const struct function_library *library = LIST_ENTRY(link, struct function_library, link);
        struct span name = span_of_string(library->name);
        if (pattern == NULL || glob_match_nocase(*pattern, name)) {
            const struct library *stored = libraries_find(libraries, name);
            reply_library(session->reply, library, has_code ? &stored->source : NULL);
            count++;
        }
    }
    reply_array_at(session->reply, mark, count);
}

/* Replies with the name, the command and the age of the function that keeps the server busy, or
 * with null. */
static void reply_running(struct session *session) {
    struct reply *reply = session->reply;
    const struct script_run *run = session_node(session)->scripts->busy;
    if (run == NULL || !run->is_function) {
        reply_null(reply);
        return;
    }
    reply_map(reply, 3);
    reply_bulk_string(reply, "name");
    reply_bulk_string(reply, run->name);
    reply_bulk_string(reply, "command");
    const struct span *first = run->keys - 3; /* FCALL, the function, the number of keys */
    uint32_t count = 3 + run->keys_count + run->args_count;
    reply_array(reply, count);
    for (uint32_t i = 0; i < count; i++) {
        reply_bulk(reply, first[i]);
    }
    reply_bulk_string(reply, "duration_ms");
    reply_integer(reply, (clock_monotonic_us() - run->began_us) / 1000);
}

static void stats_command(struct session *session) {
    struct reply *reply = session->reply;
    struct scripts_figures figures;
    scripts_read_figures(session->worker, &figures);
    reply_map(reply, 2);
    reply_bulk_string(reply, "running_script");
    reply_running(session);
    reply_bulk_string(reply, "engines");
    reply_map(reply, 1);
    reply_bulk_string(reply, "LUA");
    reply_map(reply, 2);
    reply_bulk_string(reply, "libraries_count");
    reply_integer(reply, (int64_t)figures.libraries);
    reply_bulk_string(reply, "functions_count");
    reply_integer(reply, (int64_t)figures.functions);
}

static void kill_command(struct session *session) {
    long_runs_kill(session, true);
}

/* ---- rows ---- */

#define FUNCTION_ROW .categories = CATEGORY_SCRIPTING, .group = "scripting", .since = "7.0.0"

static const char *const tips_of_changes[] = {"request_policy:all_shards",
                                              "response_policy:all_succeeded", NULL};

static const struct command function_subcommands[] = {
    {
        FUNCTION_ROW,
        .name = "delete",
        .arity = 3,
        .flags = COMMAND_WRITE | COMMAND_NO_SCRIPT | COMMAND_ALL_WORKERS,
        .rules = RULE_DELETES,
        .session = delete_command,
        .complexity = "O(1)",
        .summary = "Deletes a library.",
        .syntax = "library-name(string)",
        .tips = tips_of_changes,
    },
    {
        FUNCTION_ROW,
        .name = "dump",
        .arity = 2,
        .flags = COMMAND_NO_SCRIPT | COMMAND_ALL_WORKERS,
        .session = dump_command,
        .complexity = "O(N) where N is the number of functions",
        .summary = "Serializes all libraries for FUNCTION RESTORE.",
        .syntax = "",
    },
    {
        FUNCTION_ROW,
        .name = "flush",
        .arity = -2,
        .flags = COMMAND_WRITE | COMMAND_NO_SCRIPT | COMMAND_ALL_WORKERS,
        .rules = RULE_DELETES,
        .session = flush_command,
        .complexity = "O(N) where N is the number of functions deleted",
        .summary = "Deletes all libraries.",
        .syntax = "[flush-type=ASYNC|SYNC]",
        .tips = tips_of_changes,
    },
    {
        COMMAND_HELP,
        FUNCTION_ROW,
        .session = session_help,
    },
    {
        FUNCTION_ROW,
        .name = "kill",
        .arity = 2,
        .flags = COMMAND_NO_SCRIPT | COMMAND_ALLOW_BUSY,
        .session = kill_command,
        .complexity = "O(1)",
        .summary = "Stops the running function if it has not written any data.",
        .syntax = "",
        .tips = COMMAND_TIPS("request_policy:all_shards", "response_policy:one_succeeded"),
    },
    {
        FUNCTION_ROW,
        .name = "list",
        .arity = -2,
        .flags = COMMAND_NO_SCRIPT | COMMAND_ALL_WORKERS,
        .session = list_command,
        .complexity = "O(N) where N is the number of functions",
        .summary = "Lists the libraries and their functions.",
        .syntax = "[LIBRARYNAME library-name-pattern(string)] [WITHCODE]",
        .tips = COMMAND_TIPS("nondeterministic_output_order"),
    },
    {
        FUNCTION_ROW,
        .name = "load",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_NO_SCRIPT | COMMAND_ALL_WORKERS,
        .session = load_command,
        .complexity = "O(1) (considering compilation time is redundant)",
        .summary = "Loads a function library.",
        .syntax = "[REPLACE] function-code(string)",
        .tips = tips_of_changes,
    },
    {
        FUNCTION_ROW,
        .name = "restore",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_NO_SCRIPT | COMMAND_ALL_WORKERS,
        .session = restore_command,
        .complexity = "O(N) where N is the number of functions on the payload",
        .summary = "Loads libraries serialized by FUNCTION DUMP.",
        .syntax = "serialized-value [FLUSH|APPEND|REPLACE]",
        .tips = tips_of_changes,
    },
    {
        FUNCTION_ROW,
        .name = "stats",
        .arity = 2,
        .flags = COMMAND_NO_SCRIPT | COMMAND_ALLOW_BUSY | COMMAND_ALL_WORKERS,
        .session = stats_command,
        .complexity = "O(1)",
        .summary = "Reports a long-running function and the number of loaded functions.",
        .syntax = "",
        .tips = COMMAND_TIPS("nondeterministic_output", "request_policy:all_shards",
                             "response_policy:special"),
    },
    {0},
};

const struct command function_commands[] = {
    {
        .name = "function",
        .arity = -2,
        .subcommands = function_subcommands,
        .group = "scripting",
        .since = "7.0.0",
        .complexity = "Depends on the subcommand.",
        .summary = "Manages function libraries.",
        .syntax = "",
    },
    {0},
};
