/* ACL: the users and their rules at run time. Subcommands that change users run under a stop of all
 * workers, so the others read them without a lock. */
#include "base/hex.h"
#include "base/logger.h"
#include "base/random.h"
#include "core/access/categories.h"
#include "node/cluster/cluster_profile.h"
#include "node/config/config_user_edits.h"
#include "node/config/config_users.h"
#include "node/server/commands/server_commands.h"
#include "node/server/overrides/override_commands.h"
#include "node/server/server_users.h"
#include "node/worker/access/login.h"
#include "node/worker/access/permission.h"
#include "node/worker/connection/denial_log.h"

#define GENPASS_BITS_DEFAULT 256
#define GENPASS_BITS_MAX 4096
#define LOG_ENTRIES_DEFAULT 10

static const struct users *users_of(const struct session *session) {
    return &node_state(session_node(session))->users;
}

/* The slow log must show neither passwords nor names. */
static void redact_arguments(struct session *session) {
    for (uint32_t i = 2; i < session->args_count; i++) {
        session_redact(session, i);
    }
}

/* Writes TEXT as a bulk string and frees it. */
static void reply_text(struct reply *reply, struct buffer *text) {
    reply_bulk(reply, buffer_span(text));
    buffer_free(text);
}

/* ---- changing users ---- */

/* Replies that one of the rules is invalid. */
static void reply_rule_error(struct reply *reply, const struct rule_error *error,
                             const struct span *rules) {
    struct buffer text = BUFFER_EMPTY;
    server_users_describe_error(error, rules, &text);
    reply_error_format(reply, "%.*s", (int)text.length, text.bytes);
    buffer_free(&text);
}

/* Runs ACL SETUSER on this node, or reports the outcome of its override. */
static void setuser_command(struct session *session) {
    redact_arguments(session);
    if (override_commands_is_shared(session)) {
        override_commands_reply(session);
        return;
    }
    struct span name = session->args[2];
    if (!rule_is_word(name)) {
        reply_error(session->reply, "ERR " USER_NAME_ERROR);
        return;
    }
    struct rule_setting setting = config_rule_setting(session_server(session)->config);
    struct users *users = &node_state_writable(session_node(session))->users;
    struct user *user = users_find(users, name);
    bool is_new = user == NULL;
    user = is_new ? user_new(name, setting.has_all_channels) : user;
    struct rule_error error;
    mutex_lock(&session_server(session)->users_mutex);
    bool is_done = user_apply(user, &setting, session->args + 3, session->args_count - 3, &error);
    if (is_done && is_new) {
        users_put(users, user);
    }
    mutex_unlock(&session_server(session)->users_mutex);
    if (!is_done) {
        reply_rule_error(session->reply, &error, session->args + 3);
        if (is_new) {
            user_free(user);
        }
        return;
    }
    user_edits_note_rules(session_server(session)->config, name, session->args + 3,
                          session->args_count - 3);
    if (!is_new) {
        login_review_all(session_node(session), session->connection);
    }
    cluster_profile_changed(session_server(session));
    reply_ok(session->reply);
}

/* Runs ACL DELUSER on this node, or reports the outcome of its override. */
static void deluser_command(struct session *session) {
    redact_arguments(session);
    if (override_commands_is_shared(session)) {
        override_commands_reply(session);
        return;
    }
    struct users *users = &node_state_writable(session_node(session))->users;
    for (uint32_t i = 2; i < session->args_count; i++) {
        if (users_find(users, session->args[i]) == users->default_user) {
            reply_error(session->reply, "ERR The 'default' user cannot be removed");
            return;
        }
    }
    for (uint32_t i = 2; i < session->args_count; i++) {
        user_edits_note_deletion(session_server(session)->config, session->args[i]);
    }
    struct users removed = {.count = 0};
    mutex_lock(&session_server(session)->users_mutex);
    for (uint32_t i = 2; i < session->args_count; i++) {
        struct user *user = users_find(users, session->args[i]);
        if (user != NULL) {
            users_remove(users, user);
            users_put(&removed, user);
        }
    }
    mutex_unlock(&session_server(session)->users_mutex);
    login_review_all(session_node(session), session->connection);
    cluster_profile_changed(session_server(session));
    reply_integer(session->reply, (int64_t)removed.count);
    users_free(&removed);
}

/* ---- the file ---- */

/* False: the reply says that no file is configured. */
static bool require_file(struct session *session) {
    if (session_server(session)->options->server.aclfile[0] != '\0') {
        return true;
    }
    reply_error(session->reply,
                "ERR This Redis instance is not configured to use an ACL file. You may want to "
                "specify users via the ACL SETUSER command and then issue a CONFIG REWRITE "
                "(assuming you have a Redis configuration file set) in order to store users in the "
                "Redis configuration.");
    return false;
}

static void load_command(struct session *session) {
    if (!require_file(session)) {
        return;
    }
    struct buffer error = BUFFER_EMPTY;
    if (server_users_load(session_server(session), session->connection, &error)) {
        reply_ok(session->reply);
    } else {
        log_warning("ACL LOAD failed: %.*s", (int)error.length, error.bytes);
        reply_error_format(session->reply, "ERR %.*s", (int)error.length, error.bytes);
    }
    buffer_free(&error);
}

/* ACL SAVE. The reply has Redis' text, so only the server log names the cause of a failure. */
static void save_command(struct session *session) {
    if (!require_file(session)) {
        return;
    }
    const struct server *server = session_server(session);
    struct buffer error = BUFFER_EMPTY;
    if (server_users_save(server, &error)) {
        reply_ok(session->reply);
    } else {
        log_warning("ACL SAVE cannot write '%s': %.*s", server->options->server.aclfile,
                    (int)error.length, error.bytes);
        reply_error(session->reply, "ERR There was an error trying to save the ACLs. Please check "
                                    "the server logs for more information");
    }
    buffer_free(&error);
}

/* ---- showing users ---- */

/* Writes a selector's names and values. Answers how many pairs these are. Only Valkey has the field
 * "databases", so it is left out unless it says something. */
static size_t reply_selector(struct reply *reply, const struct selector *selector) {
    struct buffer text = BUFFER_EMPTY;
    reply_bulk_string(reply, "commands");
    command_set_describe(&selector->commands, &text);
    reply_text(reply, &text);
    reply_bulk_string(reply, "keys");
    selector_describe_keys(selector, &text);
    reply_text(reply, &text);
    reply_bulk_string(reply, "channels");
    selector_describe_channels(selector, &text);
    reply_text(reply, &text);
    if (selector->has_all_databases) {
        return 3;
    }
    reply_bulk_string(reply, "databases");
    selector_describe_databases(selector, &text);
    reply_text(reply, &text);
    return 4;
}

/* Writes the two pairs "flags" and "passwords". */
static void reply_login(struct reply *reply, const struct user *user) {
    const char *flags[USER_FLAGS_MAX];
    size_t count = user_flags(user, flags);
    reply_bulk_string(reply, "flags");
    reply_set(reply, count);
    for (size_t i = 0; i < count; i++) {
        reply_bulk_string(reply, flags[i]);
    }
    reply_bulk_string(reply, "passwords");
    reply_array(reply, user_passwords_count(user));
    for (size_t i = 0; i < user_passwords_count(user); i++) {
        struct buffer text = BUFFER_EMPTY;
        user_describe_password(user, i, &text);
        reply_text(reply, &text);
    }
}

static void getuser_command(struct session *session) {
    redact_arguments(session);
    struct reply *reply = session->reply;
    const struct user *user = users_find(users_of(session), session->args[2]);
    if (user == NULL) {
        reply_null(reply);
        return;
    }
    struct reply_mark mark = reply_mark_here(reply);
    reply_login(reply, user);
    size_t pairs = 3 + reply_selector(reply, &user->selectors[0]);
    reply_bulk_string(reply, "selectors");
    reply_array(reply, user->selectors_count - 1);
    for (size_t i = 1; i < user->selectors_count; i++) {
        struct reply_mark inner = reply_mark_here(reply);
        reply_map_at(reply, inner, reply_selector(reply, &user->selectors[i]));
    }
    reply_map_at(reply, mark, pairs);
}

static void list_command(struct session *session) {
    const struct users *users = users_of(session);
    reply_array(session->reply, users->count);
    for (size_t i = 0; i < users->count && !reply_is_full(session->reply); i++) {
        struct buffer text = BUFFER_EMPTY;
        user_describe(users->items[i], &text);
        reply_text(session->reply, &text);
    }
}

static void users_command(struct session *session) {
    const struct users *users = users_of(session);
    reply_array(session->reply, users->count);
    for (size_t i = 0; i < users->count && !reply_is_full(session->reply); i++) {
        reply_bulk_string(session->reply, users->items[i]->name);
    }
}

static void whoami_command(struct session *session) {
    reply_bulk_string(session->reply, session->connection->user->name);
}

/* ---- checking rules ---- */

static void dryrun_command(struct session *session) {
    struct reply *reply = session->reply;
    const struct span *args = session->args;
    const struct user *user = users_find(users_of(session), args[2]);
    const struct command_entry *container = NULL;
    const struct queued_command command = {
        .command = command_table_resolve(session_node(session)->commands, args + 3,
                                         session->args_count - 3, &container),
        .args = (struct span *)(uintptr_t)(args + 3),
        .args_count = session->args_count - 3,
    };
    if (user == NULL || command.command == NULL) {
        struct span name = args[user == NULL ? 2 : 3];
        reply_error_format(reply, "ERR %s '%.*s' not found", user == NULL ? "User" : "Command",
                           (int)name.length, name.bytes);
        return;
    }
    if (!command_arity_fits(command.command->command, command.args_count)) {
        reply_error_format(reply, "ERR wrong number of arguments for '%s' command",
                           command.command->full_name);
        return;
    }
    struct command_attempt attempt = permission_attempt(session->connection, &command);
    struct denial denial = permit_command(user, &attempt);
    if (denial.reason == DENIED_NOTHING) {
        reply_ok(reply);
        return;
    }
    struct buffer text = BUFFER_EMPTY;
    denial_describe(denial, user, &attempt, true, &text);
    reply_text(reply, &text);
}

static void log_command(struct session *session) {
    struct denial_log *log = &session_node(session)->denials;
    int64_t count = LOG_ENTRIES_DEFAULT;
    if (session->args_count > 3) {
        session_reply_usage_error(session);
    } else if (session->args_count == 3 && span_is(session->args[2], "reset")) {
        denial_log_clear(log);
        reply_ok(session->reply);
    } else if (session->args_count == 2 || session_integer(session, 2, &count, NULL)) {
        denial_log_reply(log, count, session->reply);
    }
}

/* ---- aids for writing rules ---- */

static void reply_category(struct session *session, struct span name) {
    unsigned category = category_named(name);
    if (category == 0) {
        name = quoted_part(name, QUOTED_BYTES_MAX);
        reply_error_format(session->reply, "ERR Unknown category '%.*s'", (int)name.length,
                           name.bytes);
        return;
    }
    const struct command_table *table = session_node(session)->commands;
    struct reply_mark mark = reply_mark_here(session->reply);
    size_t count = 0;
    for (size_t i = 0; i < command_table_count(table); i++) {
        const struct command_entry *entry = command_table_at(table, i);
        const struct command *top = entry->parent != NULL ? entry->parent->command : entry->command;
        if ((categories_of(entry->command) & category) != 0 &&
            (top->rules & RULE_SENTINEL_ONLY) == 0) {
            reply_bulk_string(session->reply, entry->full_name);
            count++;
        }
    }
    reply_array_at(session->reply, mark, count);
}

static void cat_command(struct session *session) {
    if (session->args_count > 3) {
        session_reply_usage_error(session);
        return;
    }
    if (session->args_count == 3) {
        reply_category(session, session->args[2]);
        return;
    }
    struct reply_mark mark = reply_mark_here(session->reply);
    size_t count = 0;
    for (; categories[count].name != NULL; count++) {
        reply_bulk_string(session->reply, categories[count].name);
    }
    reply_array_at(session->reply, mark, count);
}

static void genpass_command(struct session *session) {
    int64_t bits = GENPASS_BITS_DEFAULT;
    if (session->args_count > 3) {
        session_reply_usage_error(session);
        return;
    }
    if (session->args_count == 3 && !session_integer(session, 2, &bits, NULL)) {
        return;
    }
    if (bits <= 0 || bits > GENPASS_BITS_MAX) {
        reply_error_format(session->reply,
                           "ERR ACL GENPASS argument must be the number of bits for the output "
                           "password, a positive number up to %d",
                           GENPASS_BITS_MAX);
        return;
    }
    unsigned char bytes[GENPASS_BITS_MAX / 8];
    char digits[2 * sizeof(bytes)];
    random_seed_bytes(bytes, sizeof(bytes));
    hex_write(digits, bytes, sizeof(bytes));
    reply_bulk(session->reply, span_of(digits, (size_t)(bits + 3) / 4));
}

/* ---- rows ---- */

#define OPEN_FLAGS (COMMAND_NO_SCRIPT | COMMAND_LOADING | COMMAND_STALE)
#define ADMIN_FLAGS (OPEN_FLAGS | COMMAND_ADMIN)
#define CHANGE_FLAGS (ADMIN_FLAGS | COMMAND_ALL_WORKERS)
#define SINCE_6 .group = "server", .since = "6.0.0"
#define ON_ALL_NODES COMMAND_TIPS("request_policy:all_nodes", "response_policy:all_succeeded")

static const struct command acl_subcommands[] = {
    {
        .name = "cat",
        .arity = -2,
        .flags = OPEN_FLAGS,
        .session = cat_command,
        SINCE_6,
        .complexity = "O(N) where N is the number of commands",
        .summary = "Lists the ACL categories, or the commands in one category.",
        .syntax = "[category]",
    },
    {
        .name = "deluser",
        .arity = -3,
        .flags = CHANGE_FLAGS,
        .rules = RULE_CHANGES_CONFIG,
        .session = deluser_command,
        SINCE_6,
        .complexity = "O(N+M) where N is the number of names and M is the number of connections",
        .summary = "Deletes users and closes their connections.",
        .syntax = "username [username ...]",
        .tips = ON_ALL_NODES,
    },
    {
        .name = "dryrun",
        .arity = -4,
        .flags = ADMIN_FLAGS,
        .session = dryrun_command,
        .group = "server",
        .since = "7.0.0",
        .complexity = "O(N) where N is the number of rules of the user",
        .summary = "Checks whether a user may run a command, without running it.",
        .syntax = "username command [arg [arg ...]]",
    },
    {
        .name = "genpass",
        .arity = -2,
        .flags = OPEN_FLAGS,
        .session = genpass_command,
        SINCE_6,
        .complexity = "O(1)",
        .summary = "Returns a random password.",
        .syntax = "[bits(integer)]",
    },
    {
        .name = "getuser",
        .arity = 3,
        .flags = ADMIN_FLAGS,
        .session = getuser_command,
        SINCE_6,
        .complexity = "O(N) where N is the number of rules of the user",
        .summary = "Returns the flags, password hashes and rules of a user.",
        .syntax = "username",
    },
    {
        COMMAND_HELP,
        .session = session_help,
        SINCE_6,
    },
    {
        .name = "list",
        .arity = 2,
        .flags = ADMIN_FLAGS,
        .session = list_command,
        SINCE_6,
        .complexity = "O(N) where N is the number of rules of all users",
        .summary = "Returns a line of rules for each user.",
        .syntax = "",
    },
    {
        .name = "load",
        .arity = 2,
        .flags = CHANGE_FLAGS,
        .session = load_command,
        SINCE_6,
        .complexity = "O(N) where N is the number of rules of all users",
        .summary = "Replaces all users with those in the ACL file.",
        .syntax = "",
    },
    {
        .name = "log",
        .arity = -2,
        .flags = ADMIN_FLAGS,
        .session = log_command,
        SINCE_6,
        .complexity = "O(N) where N is the number of entries returned",
        .summary = "Returns or clears the log of denied commands and failed logins.",
        .syntax = "[operation=count(integer)|RESET]",
    },
    {
        .name = "override",
        .arity = -4,
        .flags = CHANGE_FLAGS | COMMAND_NO_MULTI,
        .rules = RULE_CHANGES_CONFIG,
        .session = override_command,
        .group = "server",
        .since = "7.2.4",
        .complexity = "O(N) where N is the size of all overrides",
        .summary = "Changes or deletes users for the whole cluster, or removes their overrides.",
        .syntax = "<action=SET|DELETE|RESET> username [arg [arg ...]]",
    },
    {
        .name = "overrides",
        .arity = -2,
        .flags = ADMIN_FLAGS,
        .session = acl_overrides_command,
        .group = "server",
        .since = "7.2.4",
        .complexity = "O(N) where N is the size of all overrides",
        .summary =
            "Lists the users that the cluster overrides, and the definitions that they hide.",
        .syntax = "[VERBOSE | LOST]",
    },
    {
        .name = "save",
        .arity = 2,
        .flags = CHANGE_FLAGS,
        .session = save_command,
        SINCE_6,
        .complexity = "O(N) where N is the number of rules of all users",
        .summary = "Writes all users to the ACL file.",
        .syntax = "",
        .tips = ON_ALL_NODES,
    },
    {
        .name = "setuser",
        .arity = -3,
        .flags = CHANGE_FLAGS,
        .rules = RULE_CHANGES_CONFIG,
        .session = setuser_command,
        SINCE_6,
        .complexity =
            "O(N+M) where N is the number of rules of the user and M is the number of connections",
        .summary = "Creates a user, or applies rules to one.",
        .syntax = "username [rule [rule ...]]",
        .tips = ON_ALL_NODES,
    },
    {
        .name = "users",
        .arity = 2,
        .flags = ADMIN_FLAGS,
        .session = users_command,
        SINCE_6,
        .complexity = "O(N) where N is the number of users",
        .summary = "Lists the names of all users.",
        .syntax = "",
    },
    {
        .name = "whoami",
        .arity = 2,
        .flags = OPEN_FLAGS,
        .session = whoami_command,
        SINCE_6,
        .complexity = "O(1)",
        .summary = "Returns the name of the connection's user.",
        .syntax = "",
    },
    {0},
};

const struct command acl_commands[] = {
    {
        .name = "acl",
        .arity = -2,
        .subcommands = acl_subcommands,
        SINCE_6,
        .complexity = "Depends on subcommand.",
        .summary = "Manages users and their permissions.",
        .syntax = "",
    },
    {0},
};
