#include "node/server/overrides/override_commands.h"

#include "node/config/config_overrides.h"
#include "node/forwarding/command_reach.h"
#include "node/forwarding/outlet.h"
#include "node/forwarding/tunnel_words.h"
#include "node/server/overrides/override_plans.h"
#include "node/server/overrides/user_origins.h"
#include "node/server/overrides/user_overrides.h"
#include "node/worker/access/permission.h"
#include "node/worker/request/blocked.h"
#include "node/worker/running/blocking.h"

/* ---- changing ---- */

/* Whether the connection's ACL SETUSER, ACL DELUSER and CONFIG SET create overrides. A tunnel from
 * another node carries a change that its entry node sends to each node, so that one stays local. */
static bool shares_changes(const struct connection *connection) {
    return connection->home->node->cluster->shares_config &&
           (connection->face == FACE_STANDALONE ||
            (connection->face == FACE_TUNNEL && (connection->outlet->mode & TUNNEL_COMMITS) != 0));
}

/* Returns the command's planner, or NULL if it changes no override. The result does not depend on
 * state that can change between planning and running. */
static cluster_planner planner_of(const struct connection *connection,
                                  const struct queued_command *command) {
    const struct command *row = command->command->command;
    if ((row->rules & RULE_CHANGES_CONFIG) == 0 || connection->home->node->cluster == NULL) {
        return NULL;
    }
    const bool is_acl = strcmp(command->command->parent->command->name, "acl") == 0;
    if (row->session == override_command) {
        return is_acl ? plan_acl_override : plan_config_override;
    }
    if (!shares_changes(connection) ||
        !command_reach_commits(connection->home->node->cluster, command)) {
        return NULL;
    }
    if (!is_acl) {
        return plan_config_set;
    }
    return strcmp(row->name, "setuser") == 0 ? plan_acl_setuser : plan_acl_deluser;
}

struct blocked *override_commands_plan(struct worker *worker, struct connection *connection,
                                       const struct queued_command *commands, uint32_t count) {
    bool has_changes = false;
    for (uint32_t i = 0; i < count; i++) {
        if ((commands[i].command->command->rules & RULE_CHANGES_CONFIG) == 0) {
            continue;
        }
        /* The user may have lost the permission since the command was queued. */
        const struct command_attempt attempt = permission_attempt(connection, &commands[i]);
        if ((connection->flags & CONNECTION_RESTRICTED) != 0 &&
            permit_command(connection->user, &attempt).reason != DENIED_NOTHING) {
            return NULL;
        }
        has_changes |= planner_of(connection, &commands[i]) != NULL;
    }
    const struct cluster_batch batch = {
        .connection = connection, .commands = commands, .count = count, .planner_of = planner_of};
    return has_changes ? cluster_plan_overrides(worker, &batch) : NULL;
}

bool override_commands_is_shared(const struct session *session) {
    const struct queued_command command = {.command = session->command,
                                           .args = (struct span *)(uintptr_t)session->args,
                                           .args_count = session->args_count};
    return planner_of(session->connection, &command) != NULL;
}

bool override_commands_reply(struct session *session) {
    struct connection *connection = session->connection;
    if (!connection->plan.has_overrides) {
        reply_error(session->reply, "NOPERM The change was not stored, because the user may no "
                                    "longer run another command of this transaction");
        return false;
    }
    const bool is_committed = cluster_plan_reply(connection->plan.wait, session->reply);
    if (connection->user == &user_deleted) {
        connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
    }
    if ((connection->flags & CONNECTION_IN_EXEC) == 0) {
        blocking_drop_plan(connection);
    }
    return is_committed;
}

void override_command(struct session *session) {
    for (uint32_t i = 3; i < session->args_count; i++) {
        session_redact(session, i);
    }
    if (override_commands_is_shared(session)) {
        override_commands_reply(session);
    } else {
        reply_error(session->reply, "ERR This instance has cluster support disabled");
    }
}

/* ---- listing ---- */

/* Begins an option's row with the name and the override's value. The node's own value must
 * follow. */
static void begin_row(struct reply *reply, struct span name, const struct override *item) {
    reply_array(reply, 3);
    reply_bulk(reply, name);
    if (item != NULL && item->action == OVERRIDE_SET) {
        reply_bulk(reply, item->value);
    } else {
        reply_null(reply);
    }
}

/* Replies with a user's name, override and own definition. A verbose row also tells whether that
 * definition has changed since the override was created. */
static void reply_user(struct session *session, const struct override *item, bool is_verbose) {
    struct reply *reply = session->reply;
    const struct user *own = user_overrides_own(session_server(session), item->name);
    const struct span origin = user_origin_of(item->value);
    reply_array(reply, is_verbose ? 4 : 3);
    reply_bulk(reply, item->name);
    if (item->action == OVERRIDE_SET) {
        reply_bulk(reply, rule_behind(item->value, origin.length));
    } else {
        reply_null(reply);
    }
    if (own != NULL) {
        struct buffer rules = BUFFER_EMPTY;
        user_overrides_describe(own, &rules);
        reply_bulk(reply, buffer_span(&rules));
        buffer_free(&rules);
    } else {
        reply_null(reply);
    }
    if (is_verbose) {
        reply_bulk(reply, span_of_string(user_origin_compare(origin, own)));
    }
}

void acl_overrides_command(struct session *session) {
    const struct server *server = session_server(session);
    const bool lists_lost = session->args_count == 3 && span_is(session->args[2], "lost");
    const struct overrides *overrides =
        lists_lost ? server_overrides_lost(server) : server_overrides_stored(server);
    const bool is_verbose = session->args_count == 3 && span_is(session->args[2], "verbose");
    if (session->args_count > 2 && !is_verbose && !lists_lost) {
        session_reply_syntax_error(session);
        return;
    }
    const struct reply_mark mark = reply_mark_here(session->reply);
    size_t count = 0;
    for (; count < overrides->count && overrides->items[count].subject == OVERRIDE_USER; count++) {
        reply_user(session, &overrides->items[count], is_verbose);
    }
    reply_array_at(session->reply, mark, count);
}

void config_overrides_command(struct session *session) {
    const struct server *server = session_server(session);
    const bool lists_all = session->args_count == 3 && span_is(session->args[2], "all");
    if (session->args_count > 2 && !lists_all) {
        session_reply_syntax_error(session);
        return;
    }
    const struct reply_mark mark = reply_mark_here(session->reply);
    size_t count = 0;
    const struct option *row = NULL;
    for (size_t i = 0; (row = config_row_at(server->config, i)) != NULL; i++) {
        const struct span name = span_of_string(row->name);
        const struct override *item =
            overrides_find(server_overrides_stored(server), OVERRIDE_OPTION, name);
        if (item != NULL || (lists_all && server_overrides_option(server, name) != NULL)) {
            begin_row(session->reply, name, item);
            reply_bulk(session->reply, config_own_value(server->config, row));
            count++;
        }
        if (lists_all && row->alias != NULL &&
            server_overrides_option(server, span_of_string(row->alias)) != NULL) {
            begin_row(session->reply, span_of_string(row->alias), item);
            reply_bulk(session->reply, config_own_value(server->config, row));
            count++;
        }
    }
    reply_array_at(session->reply, mark, count);
}
