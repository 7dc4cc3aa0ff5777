#include "node/scripts/redis_table.h"

#include "base/hex.h"
#include "base/interpreter/sandbox.h"
#include "base/io/clock.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/commands/redis_version.h"
#include "node/scripts/imported_scripts.h"
#include "node/scripts/long_runs.h"
#include "node/scripts/lua_reply.h"
#include "node/scripts/machine.h"
#include "node/worker/access/permission.h"
#include "node/worker/admission/admission.h"
#include "node/worker/connection/batch_memory.h"
#include "node/worker/running/dispatch.h"

#include <lauxlib.h>
#include <math.h>

/* ---- errors ---- */

/* {err = "ERR text"} */
static int push_error(lua_State *lua, const char *text) {
    lua_createtable(lua, 0, 1);
    lua_pushfstring(lua, "ERR %s", text);
    lua_setfield(lua, -2, "err");
    return 1;
}

static int raise(lua_State *lua, const char *text) {
    push_error(lua, text);
    return lua_error(lua);
}

/* The run that the function is called in; outside of one there are no commands. */
static struct script_run *run_of(lua_State *lua) {
    struct script_run *run = machine_of(lua)->run;
    if (run == NULL) {
        raise(lua, "redis.call can only be called inside a script invocation");
    }
    return run;
}

/* ---- redis.call() ---- */

/* Numbers get the text that Redis gives them since 7.2: that of a score, but nan may have a sign,
 * and zero has none. */
static struct span write_number(struct number_text *text, double number) {
    if (UNLIKELY(isnan(number) && signbit(number))) {
        return span_of_string("-nan");
    }
    return span_of(text->bytes, number_format_double(text->bytes, number == 0 ? 0 : number));
}

static void make_room(struct machine *machine, uint32_t count) {
    machine->args_capacity = count * 2;
    machine->args = memory_realloc(machine->args, machine->args_capacity * sizeof(*machine->args));
    machine->numbers =
        memory_realloc(machine->numbers, machine->args_capacity * sizeof(*machine->numbers));
}

/* The arguments on the stack, good until the next call. NULL: the error is pushed. */
static const struct span *read_arguments(lua_State *lua, uint32_t *count) {
    struct machine *machine = machine_of(lua);
    *count = (uint32_t)lua_gettop(lua);
    if (*count == 0) {
        push_error(lua, "Please specify at least one argument for this redis lib call");
        return NULL;
    }
    if (UNLIKELY(*count > machine->args_capacity)) {
        make_room(machine, *count);
    }
    for (uint32_t i = 0; i < *count; i++) {
        int type = lua_type(lua, (int)i + 1);
        if (LIKELY(type == LUA_TSTRING)) {
            machine->args[i].bytes = lua_tolstring(lua, (int)i + 1, &machine->args[i].length);
        } else if (type == LUA_TNUMBER) {
            machine->args[i] = write_number(&machine->numbers[i], lua_tonumber(lua, (int)i + 1));
        } else {
            push_error(lua, "Lua redis lib command arguments must be strings or integers");
            return NULL;
        }
    }
    return machine->args;
}

/* Why no script may call the command, or NULL. */
static const char *find_refusal(const struct command_entry *entry, uint32_t args_count) {
    if (entry == NULL) {
        return "ERR Unknown Redis command called from script";
    }
    if (!command_arity_fits(entry->command, args_count)) {
        return "ERR Wrong number of args calling Redis command from script";
    }
    if ((entry->command->flags & COMMAND_NO_SCRIPT) != 0) {
        return "ERR This Redis command is not allowed from script";
    }
    return NULL;
}

/* Whether this script, run by this user, may call the command. False: the reply says why not. */
static bool admit(const struct script_run *run, const struct queued_command *command) {
    const char *refusal = find_refusal(command->command, command->args_count);
    if (LIKELY(refusal == NULL)) {
        if (!admission_for_user(run->worker, run->connection, command)) {
            return false;
        }
        const struct command *row = command->command->command;
        if (LIKELY(!run->is_read_only || needs_access(row, row->flags) == 0)) {
            return true;
        }
        refusal = "ERR Write commands are not allowed from read-only scripts.";
    }
    refusal_reply(run->worker, run->connection, command->command, refusal);
    return false;
}

/* The command is about to run. False: the script has to end first. */
static bool begin_command(struct script_run *run, const struct command *command) {
    bool has_effects = (command->flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) != 0;
    if (has_effects && !worker_is_alone(run->worker) && !isolation_may_write(run)) {
        return false;
    }
    if ((command->flags & COMMAND_WRITE) != 0 && !run->has_written) {
        run->has_written = true;
        return long_run_may_write(run);
    }
    return true;
}

/* Runs the command, or refuses it: one reply either way. False: the script has to end instead. */
static bool execute(struct script_run *run, const struct span *args, uint32_t args_count) {
    struct worker *worker = run->worker;
    struct connection *connection = run->connection;
    const struct command_entry *container;
    struct queued_command command = {
        .command = command_table_resolve(worker->node->commands, args, args_count, &container),
        .args = (struct span *)(uintptr_t)args,
        .args_count = args_count,
    };
    if (UNLIKELY(!worker_is_alone(worker)) && command.command != NULL) {
        isolation_calls(run, command.command);
    }
    if (UNLIKELY(!admit(run, &command))) {
        return true;
    }
    if (UNLIKELY(script_is_imported(run))) {
        imported_script_call(run, &command);
        return true;
    }
    if (UNLIKELY(!worker_is_alone(worker)) && !isolation_reaches(run, &command)) {
        return false;
    }
    struct script_admission admission = {
        .has_written = run->has_written,
        .allows_oom = (run->flags & SCRIPT_ALLOW_OOM) != 0,
        .allows_cross_slot =
            (run->flags & (SCRIPT_HAS_FLAGS | SCRIPT_ALLOW_CROSS_SLOT)) != SCRIPT_HAS_FLAGS,
        .slot = &run->slot,
        .footprint = run->footprint,
    };
    if (!admission_for_script(worker, connection, &command, &admission)) {
        return true;
    }
    if (!batch_memory_admit(worker, command.command->command)) {
        refusal_reply(worker, connection, command.command, BATCH_MEMORY_OOM);
        return true;
    }
    if (!begin_command(run, command.command->command)) {
        return false;
    }
    dispatch_queued(worker, connection, &command);
    return true;
}

/* ---- OK ---- */

#define OK_REPLY "+OK\r\n"

static bool is_text(lua_State *lua, int index, const char *text) {
    if (lua_type(lua, index) != LUA_TSTRING) {
        return false;
    }
    struct span bytes;
    bytes.bytes = lua_tolstring(lua, index, &bytes.length);
    return span_equal(bytes, span_of_string(text));
}

/* The table on the top of the stack is {ok = "OK"}: no script can tell it from a new one. */
static bool is_as_new(lua_State *lua) {
    if (UNLIKELY(lua_getmetatable(lua, -1) != 0)) {
        lua_pop(lua, 1);
        return false;
    }
    lua_pushnil(lua);
    if (lua_next(lua, -2) == 0) {
        return false;
    }
    bool is_ok = is_text(lua, -2, "ok") && is_text(lua, -1, "OK");
    lua_pop(lua, 1);
    if (LIKELY(lua_next(lua, -2) == 0)) {
        return is_ok;
    }
    lua_pop(lua, 2);
    return false;
}

/* Most writes answer OK, and making its table takes as long as a short command. So the first one of
 * a run is that of an earlier run, unless a script has changed it. A function of a library always
 * gets a new one, since it may hold it for longer than its run. */
static bool push_kept_ok(lua_State *lua, struct script_run *run) {
    const struct reply *reply = &run->connection->reply;
    const size_t length = sizeof(OK_REPLY) - 1;
    if (run->is_function || run->has_ok || reply->buffer.length != run->mark.at + length ||
        memcmp(reply->buffer.bytes + run->mark.at, OK_REPLY, length) != 0) {
        return false;
    }
    run->has_ok = true;
    const struct machine *machine = machine_of(lua);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, machine->ok_table);
    if (UNLIKELY(!is_as_new(lua))) {
        lua_pop(lua, 1);
        lua_reply_push(lua, reply, run->mark);
        lua_pushvalue(lua, -1);
        lua_rawseti(lua, LUA_REGISTRYINDEX, machine->ok_table);
    }
    return true;
}

/* ---- the call ---- */

/* Runs a command, and pushes its reply. Returns whether that is an error. */
static bool call(lua_State *lua) {
    struct script_run *run = run_of(lua);
    uint32_t count;
    const struct span *args = read_arguments(lua, &count);
    if (args == NULL) {
        return true;
    }
    struct reply *reply = &run->connection->reply;
    reply_rewind(reply, run->mark);
    reply->protocol = run->protocol;
    if (UNLIKELY(!execute(run, args, count))) {
        interpreter_of(lua)->is_ending = true;
        interpreter_check_end(lua);
    }
    if (UNLIKELY(reply->is_cut)) {
        reply_refuse(reply, run->mark);
        reply->is_cut = false;
    }
    reply->protocol = run->client_protocol;
    bool is_error = !push_kept_ok(lua, run) && lua_reply_push(lua, reply, run->mark);
    if (UNLIKELY(script_is_imported(run)) && !is_error) {
        imported_script_sort(lua, args[0]);
    }
    reply_rewind(reply, run->mark);
    return is_error;
}

static int redis_call(lua_State *lua) {
    return call(lua) ? lua_error(lua) : 1;
}

static int redis_pcall(lua_State *lua) {
    call(lua);
    return 1;
}

/* ---- small helpers of scripts ---- */

static int redis_sha1hex(lua_State *lua) {
    if (lua_gettop(lua) != 1) {
        return raise(lua, "wrong number of arguments");
    }
    size_t length = 0;
    const char *text = lua_tolstring(lua, 1, &length);
    unsigned char sha[SHA1_BYTES];
    char digits[SHA1_TEXT_BYTES];
    sha1_bytes(span_of(text, length), sha);
    hex_write(digits, sha, SHA1_BYTES);
    lua_pushlstring(lua, digits, sizeof(digits));
    return 1;
}

static bool has_one_text(lua_State *lua) {
    if (lua_gettop(lua) == 1 && lua_type(lua, 1) == LUA_TSTRING) {
        return true;
    }
    push_error(lua, "wrong number or type of arguments");
    return false;
}

/* The first word is the error's code, with or without a dash before it; a single word has none. */
static int redis_error_reply(lua_State *lua) {
    if (has_one_text(lua)) {
        const char *text = lua_tostring(lua, 1);
        text += text[0] == '-';
        lua_createtable(lua, 0, 1);
        lua_pushfstring(lua, strchr(text, ' ') == NULL ? "ERR %s" : "%s", text);
        lua_setfield(lua, -2, "err");
    }
    return 1;
}

static int redis_status_reply(lua_State *lua) {
    if (has_one_text(lua)) {
        lua_createtable(lua, 0, 1);
        lua_pushvalue(lua, 1);
        lua_setfield(lua, -2, "ok");
    }
    return 1;
}

static int redis_setresp(lua_State *lua) {
    struct script_run *run = run_of(lua);
    if (lua_gettop(lua) != 1) {
        return raise(lua, "redis.setresp() requires one argument.");
    }
    int protocol = (int)lua_tonumber(lua, 1);
    if (protocol != 2 && protocol != 3) {
        return raise(lua, "RESP version must be 2 or 3.");
    }
    run->protocol = protocol;
    return 0;
}

/* Effects are what is logged and replicated, always and all of them. */
static int redis_set_repl(lua_State *lua) {
    if (lua_gettop(lua) != 1) {
        return raise(lua, "redis.set_repl() requires one argument.");
    }
    if (((int)lua_tonumber(lua, 1) & ~3) != 0) {
        return raise(lua, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or "
                          "REPL_NONE.");
    }
    return 0;
}

static int redis_replicate_commands(lua_State *lua) {
    lua_pushboolean(lua, 1);
    return 1;
}

/* There is no debugger. */
static int redis_breakpoint(lua_State *lua) {
    lua_pushboolean(lua, 0);
    return 1;
}

static int redis_debug(lua_State *lua) {
    (void)lua;
    return 0;
}

/* redis.acl_check_cmd(): whether the caller's user may run the command. Nothing is logged. */
static int redis_acl_check_cmd(lua_State *lua) {
    const struct script_run *run = run_of(lua);
    uint32_t count;
    const struct span *args = read_arguments(lua, &count);
    if (args == NULL) {
        return lua_error(lua);
    }
    const struct command_entry *container;
    const struct queued_command command = {
        .command = command_table_resolve(run->worker->node->commands, args, count, &container),
        .args = (struct span *)(uintptr_t)args,
        .args_count = count,
    };
    if (command.command == NULL) {
        return raise(lua, "Invalid command passed to redis.acl_check_cmd()");
    }
    if (!command_arity_fits(command.command->command, count)) {
        return raise(lua, "Wrong number of args for redis.acl_check_cmd()");
    }
    struct command_attempt attempt = permission_attempt(run->connection, &command);
    lua_pushboolean(lua, permit_command(run->connection->user, &attempt).reason == DENIED_NOTHING);
    return 1;
}

static int redis_log(lua_State *lua) {
    int count = lua_gettop(lua);
    if (count < 2) {
        return raise(lua, "redis.log() requires two arguments or more.");
    }
    if (!lua_isnumber(lua, 1)) {
        return raise(lua, "First argument must be a number (log level).");
    }
    int level = (int)lua_tonumber(lua, 1);
    if (level < LOG_DEBUG || level > LOG_WARNING) {
        return raise(lua, "Invalid log level.");
    }
    struct buffer *text = interpreter_output(lua);
    for (int i = 2; i <= count; i++) {
        size_t length;
        const char *part = lua_tolstring(lua, i, &length);
        if (part != NULL) {
            buffer_append(text, " ", i > 2);
            buffer_append(text, part, length);
        }
        interpreter_check_output(lua, text);
    }
    log_write((enum log_level)level, "%.*s", (int)text->length,
              text->length == 0 ? "" : text->bytes);
    return 0;
}

/* ---- the table ---- */

static void set_number(lua_State *lua, const char *name, int number) {
    lua_pushinteger(lua, number);
    lua_setfield(lua, -2, name);
}

/* 0x00070204 for "7.2.4" */
static int version_number(void) {
    int number = 0;
    int part = 0;
    for (const char *c = REDIS_VERSION;; c++) {
        if (*c >= '0' && *c <= '9') {
            part = part * 10 + (*c - '0');
            continue;
        }
        number = number << 8 | part;
        part = 0;
        if (*c == '\0') {
            return number;
        }
    }
}

static void set_constants(lua_State *lua) {
    set_number(lua, "LOG_DEBUG", LOG_DEBUG);
    set_number(lua, "LOG_VERBOSE", LOG_VERBOSE);
    set_number(lua, "LOG_NOTICE", LOG_NOTICE);
    set_number(lua, "LOG_WARNING", LOG_WARNING);
    set_number(lua, "REPL_NONE", 0);
    set_number(lua, "REPL_AOF", 1);
    set_number(lua, "REPL_SLAVE", 2);
    set_number(lua, "REPL_REPLICA", 2);
    set_number(lua, "REPL_ALL", 3);
    set_number(lua, "REDIS_VERSION_NUM", version_number());
    lua_pushliteral(lua, REDIS_VERSION);
    lua_setfield(lua, -2, "REDIS_VERSION");
}

void redis_table_push(lua_State *lua, enum redis_table_form form) {
    static const luaL_Reg for_all[] = {{"log", redis_log}, {NULL, NULL}};
    static const luaL_Reg for_runs[] = {
        {"acl_check_cmd", redis_acl_check_cmd},
        {"call", redis_call},
        {"error_reply", redis_error_reply},
        {"pcall", redis_pcall},
        {"set_repl", redis_set_repl},
        {"setresp", redis_setresp},
        {"sha1hex", redis_sha1hex},
        {"status_reply", redis_status_reply},
        {NULL, NULL},
    };
    static const luaL_Reg for_scripts[] = {
        {"breakpoint", redis_breakpoint},
        {"debug", redis_debug},
        {"replicate_commands", redis_replicate_commands},
        {NULL, NULL},
    };
    lua_newtable(lua);
    luaL_register(lua, NULL, for_all);
    if (form != REDIS_TABLE_FOR_LOADING) {
        luaL_register(lua, NULL, for_runs);
    }
    if (form == REDIS_TABLE_FOR_SCRIPTS) {
        luaL_register(lua, NULL, for_scripts);
    }
    set_constants(lua);
}

void redis_table_assign(lua_State *lua) {
    static const char *const names[] = {"redis", "server"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        lua_pushstring(lua, names[i]);
        lua_pushvalue(lua, -2);
        lua_rawset(lua, -4);
    }
    lua_pop(lua, 1);
}

/* os.clock(): CPU time in seconds, of this thread alone: other workers do not run the script. */
static int os_clock(lua_State *lua) {
    lua_pushnumber(lua, (double)clock_thread_cpu_ns() / 1e9);
    return 1;
}

void redis_table_open(struct interpreter *interpreter) {
    static const luaL_Reg os_functions[] = {{"clock", os_clock}, {NULL, NULL}};
    lua_State *lua = interpreter->lua;
    lua_rawgeti(lua, LUA_REGISTRYINDEX, interpreter->globals);
    redis_table_push(lua, REDIS_TABLE_FOR_SCRIPTS);
    sandbox_protect(lua);
    redis_table_assign(lua);
    lua_newtable(lua);
    luaL_register(lua, NULL, os_functions);
    sandbox_protect(lua);
    lua_setfield(lua, -2, "os");
    lua_settop(lua, 0);
}
