#include "node/scripts/imported_scripts.h"

#include "node/worker/access/login.h"
#include "node/worker/cold/intake.h"
#include "node/worker/running/crash_details.h"
#include "node/worker/running/dispatch.h"
#include "node/worker/tick/connection_life.h"

void imported_scripts_run(void *context, const struct aof_command *command, struct reply *reply) {
    struct imported_scripts *scripts = context;
    struct worker *worker = scripts->node->workers[0];
    if (scripts->connection == NULL) {
        struct transport nobody = {.fd = -1};
        scripts->connection = connection_new(worker, &nobody, true);
        scripts->connection->flags |= CONNECTION_IMPORTS;
        login_as(scripts->connection, &user_superuser);
    }
    const struct command_entry *container;
    struct session session = {
        .worker = worker,
        .connection = scripts->connection,
        .command = command_table_resolve(scripts->node->commands, command->args,
                                         command->args_count, &container),
        .args = command->args,
        .args_count = command->args_count,
        .reply = &scripts->connection->reply,
    };
    if (session.command == NULL ||
        !command_arity_fits(session.command->command, command->args_count)) {
        reply_error(reply, "ERR unknown subcommand or wrong number of arguments");
        return;
    }
    /* All workers stand still for the caller, whichever of them asked for it. */
    bool was_alone = worker->is_alone;
    worker->is_alone = true;
    scripts->connection->database = command->database;
    session.command->command->session(&session);
    worker->is_alone = was_alone;
    struct span answer = buffer_span(&session.reply->buffer);
    if (answer.length > 0 && answer.bytes[0] == '-') {
        buffer_append_span(&reply->buffer, answer);
    }
    reply_clear(session.reply);
}

void imported_scripts_end(struct imported_scripts *scripts) {
    if (scripts->connection != NULL) {
        connection_free(scripts->connection);
        scripts->connection = NULL;
    }
}

void imported_script_call(struct script_run *run, const struct queued_command *command) {
    const struct command *row = command->command->command;
    if (row->run == NULL || (row->flags & COMMAND_GATHERS) != 0) {
        dispatch_queued(run->worker, run->connection, command);
        return;
    }
    struct call call = {
        .environment = &run->worker->executor.environment,
        .command = row,
        .args = command->args,
        .args_count = command->args_count,
        .database = run->connection->database,
        .reply = &run->connection->reply,
        .now_ms = run->worker->now_ms,
        .is_of_primary = true,
        .is_in_script = true,
        .sees_all_databases = true,
    };
    /* The script succeeded at its source. A refused reply would silently drop its later writes. */
    call.reply->checked_bytes = REPLY_NEVER_CHECKED;
    struct crash_context context;
    crash_context_enter(&context, crash_details_nested, command);
    row->run(&call);
    crash_context_leave(&context);
    intake_bound_import(run->worker->node);
}

void imported_script_sort(lua_State *lua, struct span command) {
    static const char *const sorted[] = {"smembers", "sinter", "sunion", "sdiff",
                                         "hkeys",    "hvals",  "keys"};
    for (size_t i = 0; i < sizeof(sorted) / sizeof(sorted[0]); i++) {
        if (span_is(command, sorted[i]) && lua_istable(lua, -1)) {
            lua_getglobal(lua, "table");
            lua_getfield(lua, -1, "sort");
            lua_remove(lua, -2);
            lua_pushvalue(lua, -2);
            lua_call(lua, 1, 0);
            return;
        }
    }
}
