#include "node/server/server_users.h"

#include "base/logger.h"
#include "base/memory.h"
#include "node/cluster/cluster_profile.h"
#include "node/config/config_user_edits.h"
#include "node/config/config_users.h"
#include "node/server/overrides/user_overrides.h"
#include "node/worker/access/login.h"

/* Sets *KEPT to a copy of TEXT. True if that is a change. */
static bool remember(char **kept, const char *text) {
    if (*kept != NULL && strcmp(*kept, text) == 0) {
        return false;
    }
    memory_free(*kept);
    *kept = memory_copy_string(text);
    return true;
}

static void remember_options(struct server *server) {
    remember(&server->followed_requirepass, server->options->server.requirepass);
    remember(&server->followed_user_lines, server->options->server.user);
}

bool server_users_load(struct server *server, struct connection *running, struct buffer *error) {
    const struct user *own = user_overrides_own(server, span_of_string(USER_DEFAULT_NAME));
    const bool needs_login = own != nullptr && (!own->is_enabled || !own->has_no_password);
    struct users fresh;
    users_init(&fresh);
    bool is_done = config_users_activate(server->config, &fresh, needs_login, error);
    if (is_done) {
        user_overrides_overlay(server, &fresh);
        mutex_lock(&server->users_mutex);
        users_replace(&node_state_writable(&server->node)->users, &fresh);
        mutex_unlock(&server->users_mutex);
        login_review_all(&server->node, running);
        remember_options(server);
        cluster_profile_changed(server);
    }
    users_free(&fresh);
    return is_done;
}

/* Returns the node's own default user, for a new requirepass. Warns if an override hides it. */
static struct user *own_default_user(const struct server *server) {
    struct user *own = user_overrides_own(server, span_of_string(USER_DEFAULT_NAME));
    const struct user *active = node_state(&server->node)->users.default_user;
    if (own != active &&
        (active->has_no_password ||
         !user_password_fits(active, span_of_string(server->options->server.requirepass)))) {
        log_warning("The cluster's override of the user 'default' hides requirepass at startup and "
                    "on reload. Change the password with tarn-cluster users set.");
    }
    return own;
}

void server_users_follow_set(struct server *server, bool names_requirepass) {
    ASSERT(node_is_stopped(&server->node));
    const char *password = server->options->server.requirepass;
    const struct user *current = user_overrides_own(server, span_of_string(USER_DEFAULT_NAME));
    const bool is_hidden = names_requirepass && password[0] != '\0' &&
                           !user_password_fits(current, span_of_string(password));
    if (remember(&server->followed_requirepass, password) || is_hidden) {
        user_edits_note_requirepass(server->config);
        struct user *own = own_default_user(server);
        mutex_lock(&server->users_mutex);
        user_set_password(own, span_of_string(password));
        user_set_password(node_state_writable(&server->node)->users.default_user,
                          span_of_string(password));
        mutex_unlock(&server->users_mutex);
    }
}

/* Gives the default user the passwords that a start would give it. */
static void reload_passwords(struct server *server, struct buffer *error) {
    struct users fresh;
    users_init(&fresh);
    if (config_users_load(server->config, &fresh, error)) {
        struct user *own = own_default_user(server);
        mutex_lock(&server->users_mutex);
        user_copy_passwords(own, fresh.default_user);
        mutex_unlock(&server->users_mutex);
        remember_options(server);
    }
    users_free(&fresh);
}

void server_users_follow_reload(struct server *server, struct buffer *error) {
    ASSERT(node_is_stopped(&server->node));
    const struct server_options *options = &server->options->server;
    if (options->aclfile[0] == '\0' && strcmp(server->followed_user_lines, options->user) != 0) {
        server_users_load(server, NULL, error);
    } else if (strcmp(server->followed_requirepass, options->requirepass) != 0) {
        reload_passwords(server, error);
    }
}

void server_users_update_options(struct server *server) {
    ASSERT(node_is_stopped(&server->node));
    struct users own;
    user_overrides_copy_own(server, &own);
    const bool has_edits = config_users_adopt(server->config, &own);
    users_free(&own);
    remember_options(server);
    if (has_edits) {
        /* The option now has users that are not active yet, so the next reload must load them. */
        remember(&server->followed_user_lines, "#");
    }
}

bool server_users_save(const struct server *server, struct buffer *error) {
    struct users own;
    user_overrides_copy_own(server, &own);
    const bool is_done = config_users_save(server->config, &own, error);
    users_free(&own);
    return is_done;
}

void server_users_describe_error(const struct rule_error *error, const struct span *rules,
                                 struct buffer *text) {
    struct span first = rules[error->first];
    if (error->reason == NULL) {
        buffer_format(text, "ERR Unmatched parenthesis in acl selector starting at '%.*s'.",
                      (int)first.length, first.bytes);
        return;
    }
    struct buffer rule = BUFFER_EMPTY;
    for (size_t i = 0; i < error->count; i++) {
        buffer_append_string(&rule, i == 0 ? "" : " ");
        buffer_append_span(&rule, rules[error->first + i]);
    }
    buffer_format(text, "ERR Error in ACL SETUSER modifier '%.*s': %s", (int)rule.length,
                  rule.bytes, error->reason);
    buffer_free(&rule);
}
