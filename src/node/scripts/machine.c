#include "node/scripts/machine.h"

#include "base/bytes.h"
#include "base/crash_context.h"
#include "base/hash/hash.h"
#include "base/hex.h"
#include "base/interpreter/libraries.h"
#include "base/logger.h"
#include "base/memory.h"
#include "node/scripts/long_runs.h"
#include "node/scripts/lua_reply.h"
#include "node/scripts/redis_table.h"
#include "node/scripts/scripts.h"
#include "node/worker/connection/batch_memory.h"
#include "node/worker/state/remote.h"

#include <lauxlib.h>

/* The collector looks at all that is alive in each of its rounds. Where that is little, a round is
 * due once there is so much garbage, in percent of it. */
#define SMALL_BYTES ((size_t)1024 * 1024)
#define SMALL_PAUSE 300
#define USUAL_PAUSE 200

/* ---- inside of the interpreter ---- */

/* Ends the collecting of a redis.call() reply: from here on, the client gets what is written. */
static void answer_client(const struct script_run *run) {
    struct reply *reply = &run->connection->reply;
    reply->protocol = run->client_protocol;
    reply->bytes_max = run->client_bytes_max;
    reply->memory_max = run->client_memory_max;
}

/* Calls a script, which finds KEYS and ARGV among its globals. */
static void call_script(lua_State *lua, const struct script_run *run) {
    struct machine *machine = machine_of(lua);
    argument_table_set(&machine->keys_table, lua, run->keys, run->keys_count);
    argument_table_set(&machine->args_table, lua, run->args, run->args_count);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, run->function);
    lua_call(lua, 0, 1);
}

/* The table on the top of the stack is the error of a command, which was counted there. */
static bool is_counted(lua_State *lua) {
    lua_pushliteral(lua, "ignore_error_stats_update");
    lua_rawget(lua, -2);
    bool is_counted = lua_toboolean(lua, -1) != 0;
    lua_pop(lua, 1);
    return is_counted;
}

static int run(lua_State *lua) {
    struct script_run *run = lua_touserdata(lua, 1);
    lua_settop(lua, 0);
    if (run->is_function) {
        lua_rawgeti(lua, LUA_REGISTRYINDEX, run->function);
        argument_table_push(lua, run->keys, run->keys_count);
        argument_table_push(lua, run->args, run->args_count);
        lua_call(lua, 2, 1);
    } else {
        call_script(lua, run);
    }
    /* If Lua had no memory for the answer of a call, and the script went on, it is still here. */
    reply_rewind(&run->connection->reply, run->mark);
    answer_client(run);
    lua_pushvalue(lua, -1);
    lua_reply_write(lua, &run->connection->reply, run->protocol);
    run->is_no_error = run->connection->reply.buffer.bytes[run->mark.at] == '-' && is_counted(lua);
    return 0;
}

struct compilation {
    struct span source;
    unsigned flags;
    int function;
    size_t bytes; /* about what the function takes */
};

/* Compiles a struct compilation, and measures the result. */
static int compile(lua_State *lua) {
    struct compilation *compilation = lua_touserdata(lua, 1);
    const size_t before = interpreter_of(lua)->used_bytes;
    if (interpreter_load(lua, compilation->source, "@user_script")) {
        const size_t after = interpreter_of(lua)->used_bytes;
        compilation->bytes = after > before ? after - before : 0;
        compilation->function = luaL_ref(lua, LUA_REGISTRYINDEX);
        return 0;
    }
    return lua_error(lua);
}

/* ---- long runs ---- */

static void set_pause(const struct interpreter *interpreter) {
    lua_gc(interpreter->lua, LUA_GCSETPAUSE,
           interpreter->used_bytes < SMALL_BYTES ? SMALL_PAUSE : USUAL_PAUSE);
}

/* For interpreter.must_end. */
static bool look_up(void *context) {
    struct machine *machine = context;
    set_pause(machine->interpreter);
    return machine->run == NULL ? functions_end_loading(&machine->libraries)
                                : long_run_look_up(machine->run);
}

/* ---- lifecycle ---- */

struct machine *machine_new(void) {
    struct machine *machine = memory_alloc_zeroed(sizeof(*machine));
    struct interpreter *interpreter = interpreter_new(INTERPRETER_BYTES_MAX);
    interpreter->context = machine;
    interpreter->must_end = look_up;
    machine->interpreter = interpreter;
    list_init(&machine->new_scripts.scripts);
    list_init(&machine->known_scripts.scripts);
    machine->new_scripts.bytes_max = MACHINE_NEW_BYTES_MAX;
    machine->known_scripts.bytes_max = MACHINE_KNOWN_BYTES_MAX;
    machine->run_entry = interpreter_add_entry(interpreter, run);
    machine->compile_entry = interpreter_add_entry(interpreter, compile);
    argument_table_open(&machine->keys_table, interpreter->lua, "KEYS");
    argument_table_open(&machine->args_table, interpreter->lua, "ARGV");
    lua_newtable(interpreter->lua);
    machine->ok_table = luaL_ref(interpreter->lua, LUA_REGISTRYINDEX);
    redis_table_open(interpreter);
    functions_open(machine);
    interpreter_collect(interpreter);
    return machine;
}

/* Collects all garbage, including the arguments of the last script. */
static void collect(struct machine *machine) {
    argument_table_clear(&machine->keys_table, machine->interpreter->lua);
    argument_table_clear(&machine->args_table, machine->interpreter->lua);
    interpreter_collect(machine->interpreter);
}

void machine_limit_garbage(struct machine *machine) {
    if (UNLIKELY(interpreter_wants_collection(machine->interpreter))) {
        collect(machine);
    }
}

bool machine_checks_memory(const struct connection *connection) {
    /* An imported script has succeeded at its source, and a cross-shard transaction has committed
     * on other shards. A failure would drop the script's later writes. */
    return (connection->flags & CONNECTION_IMPORTS) == 0 &&
           ((connection->flags & CONNECTION_IN_EXEC) == 0 || !remote_step_of(connection).runs_part);
}

void machine_begin_memory_checks(struct machine *machine, const struct connection *connection) {
    machine->interpreter->checks_headroom = machine_checks_memory(connection);
}

void machine_end_memory_checks(struct machine *machine) {
    machine->interpreter->checks_headroom = false;
}

/* Frees the least recently used script of a cache that is not empty. */
static void evict(struct machine *machine, struct compiled_cache *cache) {
    struct compiled *compiled = LIST_ENTRY(cache->scripts.next, struct compiled, link);
    list_remove(&compiled->link);
    cache->count--;
    cache->bytes -= compiled->bytes;
    sha_table_remove(&machine->functions, compiled);
    for (size_t i = 0; i < (size_t)1 << MACHINE_RECENT_BITS; i++) {
        machine->recent[i] = machine->recent[i] == compiled ? NULL : machine->recent[i];
    }
    luaL_unref(machine->interpreter->lua, LUA_REGISTRYINDEX, compiled->function);
    interpreter_note_garbage(machine->interpreter, compiled->bytes);
    if (compiled->script != NULL) {
        script_release(compiled->script);
    }
    memory_free(compiled);
}

void machine_forget(struct machine *machine) {
    while (machine->functions.count > 0) {
        evict(machine,
              machine->new_scripts.count > 0 ? &machine->new_scripts : &machine->known_scripts);
    }
    sha_table_free(&machine->functions);
    collect(machine);
}

void machine_free(struct machine *machine) {
    functions_close(machine);
    machine_forget(machine);
    interpreter_free(machine->interpreter);
    memory_free(machine->args);
    memory_free(machine->numbers);
    buffer_free(&machine->counts.commands);
    memory_free(machine);
}

/* ---- functions ---- */

struct compiled *machine_find_name(struct machine *machine, struct span name) {
    if (name.length != SHA1_TEXT_BYTES) {
        return NULL;
    }
    uint64_t hash = bytes_load_u64(name.bytes) * UINT64_C(0x9e3779b97f4a7c15);
    struct compiled **recent = &machine->recent[hash >> (64 - MACHINE_RECENT_BITS)];
    if (LIKELY(*recent != NULL && memcmp((*recent)->name, name.bytes, SHA1_TEXT_BYTES) == 0)) {
        return *recent;
    }
    unsigned char sha[SHA1_BYTES];
    struct compiled *found = script_parse_sha(name, sha) ? machine_find(machine, sha) : NULL;
    if (found != NULL) {
        *recent = found;
    }
    return found;
}

struct compiled *machine_find_source(struct machine *machine, struct span source) {
    struct compiled **recent =
        &machine->recent[checksum_bytes(source) >> (64 - MACHINE_RECENT_BITS)];
    const struct script *script = *recent == NULL ? NULL : (*recent)->script;
    if (LIKELY(script != NULL && span_equal(span_of(script->source, script->length), source))) {
        return *recent;
    }
    unsigned char sha[SHA1_BYTES];
    sha1_bytes(source, sha);
    struct compiled *found = machine_find(machine, sha);
    if (found != NULL) {
        *recent = found;
    }
    return found;
}

/* Compiles the source. On failure, appends an error and returns LUA_NOREF as the function. */
static struct compilation make_function(struct machine *machine, struct span source,
                                        struct buffer *error) {
    struct compilation compilation = {.function = LUA_NOREF};
    if (!script_read_flags(source, &compilation.source, &compilation.flags, error)) {
        return compilation;
    }
    lua_State *lua = machine->interpreter->lua;
    machine->interpreter->spare_bytes = source.length; /* The caller may store a copy. */
    const int status = interpreter_run(machine->interpreter, machine->compile_entry, &compilation);
    machine->interpreter->spare_bytes = 0;
    if (status != 0) {
        buffer_format(error, "ERR Error compiling script (new function): %s",
                      lua_tostring(lua, -1));
    }
    lua_settop(lua, 0);
    return compilation;
}

struct compiled *machine_compile(struct machine *machine, struct compiled_cache *cache,
                                 const unsigned char sha[SHA1_BYTES], struct span source,
                                 struct buffer *error) {
    ASSERT(machine->run == NULL);
    const struct compilation compilation = make_function(machine, source, error);
    if (compilation.function == LUA_NOREF) {
        machine_limit_garbage(machine);
        return NULL;
    }
    struct compiled *compiled = memory_alloc_zeroed(sizeof(*compiled));
    memcpy(compiled->sha, sha, SHA1_BYTES);
    hex_write(compiled->name, sha, SHA1_BYTES);
    compiled->flags = compilation.flags;
    compiled->function = compilation.function;
    compiled->cache = cache;
    compiled->bytes = compilation.bytes + source.length;
    sha_table_add(&machine->functions, compiled);
    list_init(&compiled->link);
    list_push_back(&cache->scripts, &compiled->link);
    cache->count++;
    cache->bytes += compiled->bytes;
    while (cache->count > MACHINE_FUNCTIONS_MAX ||
           (cache->count > 1 && cache->bytes > cache->bytes_max)) {
        evict(machine, cache);
    }
    machine_limit_garbage(machine);
    return compiled;
}

bool machine_check(struct machine *machine, struct span source, struct buffer *error) {
    int function = make_function(machine, source, error).function;
    luaL_unref(machine->interpreter->lua, LUA_REGISTRYINDEX, function);
    machine_limit_garbage(machine);
    return function != LUA_NOREF;
}

/* ---- runs ---- */

bool machine_append_message(lua_State *lua, struct buffer *text) {
    if (lua_istable(lua, -1)) {
        lua_pushliteral(lua, "err");
        lua_rawget(lua, -2);
        buffer_append_string(text,
                             lua_isstring(lua, -1) ? lua_tostring(lua, -1) : "ERR unknown error");
        lua_pop(lua, 1);
        return is_counted(lua);
    }
    buffer_append_string(text, "ERR ");
    if (lua_isstring(lua, -1)) {
        buffer_append_string(text, lua_tostring(lua, -1));
    } else {
        buffer_append_string(text, lua_isboolean(lua, -1)
                                       ? (lua_toboolean(lua, -1) ? "true" : "false")
                                       : luaL_typename(lua, -1));
    }
    return false;
}

/* Tells the client and the operator that a transaction has committed with an incomplete script. */
static void report_cut(const struct script_run *run, struct buffer *error) {
    const char *outcome = run->has_written ? "The writes that the script had made remain"
                                           : "The script had not written";
    buffer_format(error, " The cross-shard transaction has committed. %s.", outcome);
    log_warning("%s KILL killed the script %s in a committed cross-shard transaction. %s, and the "
                "transaction's other commands are applied. Check the keys of the script.",
                run->is_function ? "FUNCTION" : "SCRIPT", run->name, outcome);
}

/* Replies with the error that has ended the script. */
static void write_failure(const struct interpreter *interpreter, struct script_run *run) {
    struct buffer text = BUFFER_EMPTY;
    run->is_no_error = machine_append_message(interpreter->lua, &text);
    if (interpreter->error_source[0] != '\0') {
        buffer_format(&text, " script: %s, on %s:%d.", run->name, interpreter->error_source,
                      interpreter->error_line);
    }
    if (run->is_cut_short) {
        report_cut(run, &text);
    }
    buffer_append_byte(&text, '\0');
    reply_error(&run->connection->reply, text.bytes);
    buffer_free(&text);
}

/* Names a struct script_run in a crash report. */
static void describe_run(struct fixed_text *text, const void *subject) {
    const struct script_run *run = subject;
    fixed_text_string(text, run->is_function ? "Function: " : "Script: ");
    fixed_text_string(text, run->name);
    fixed_text_string(text, "\n");
}

void machine_run(struct machine *machine, struct script_run *run) {
    struct interpreter *interpreter = machine->interpreter;
    struct connection *connection = run->connection;
    uint32_t database = connection->database;
    unsigned was_in_script = connection->flags & CONNECTION_IN_SCRIPT;
    ASSERT(machine->run == NULL && was_in_script == 0);
    run->protocol = 2;
    run->client_protocol = connection->reply.protocol;
    run->client_bytes_max = connection->reply.bytes_max;
    run->client_memory_max = connection->reply.memory_max;
    connection->reply.bytes_max = 0;
    connection->reply.memory_max = 0;
    /* In a transaction whose reply has been cut, the script must still see whole replies. */
    const bool was_cut = connection->reply.is_cut;
    if (UNLIKELY(was_cut)) {
        reply_resume(&connection->reply);
    }
    run->mark = reply_mark_here(&connection->reply);
    machine->run = run;
    connection->flags |= CONNECTION_IN_SCRIPT;
    const bool is_request = (connection->flags & CONNECTION_IN_EXEC) == 0;
    if (is_request) {
        run->worker->time_us = 0;
    }
    machine_begin_memory_checks(machine, connection);
    if (is_request) {
        batch_memory_begin(run->worker);
    }
    struct crash_context context;
    crash_context_enter(&context, describe_run, run);
    int status = interpreter_run(interpreter, machine->run_entry, run);
    crash_context_leave(&context);
    machine_end_memory_checks(machine);
    if (is_request) {
        batch_memory_end(run->worker);
    }
    connection->flags &= ~(unsigned)CONNECTION_IN_SCRIPT;
    answer_client(run);
    connection->database = database;
    machine->run = NULL;
    long_run_end(run);
    if (UNLIKELY(run->retry != SCRIPT_NO_RETRY)) {
        reply_rewind(&connection->reply, run->mark);
    } else if (status != 0) {
        reply_rewind(&connection->reply, run->mark);
        write_failure(interpreter, run);
    }
    if (UNLIKELY(was_cut)) {
        connection->reply.is_cut = true;
        connection->reply.cut_bytes = 0;
    }
    lua_settop(interpreter->lua, 0);
    machine_limit_garbage(machine);
    set_pause(interpreter);
    json_options_reset(&interpreter->json);
}
