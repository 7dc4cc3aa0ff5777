#include "node/server/overrides/user_overrides.h"

#include "base/logger.h"
#include "base/logger_style.h"
#include "node/config/config_loading.h"
#include "node/config/config_users.h"
#include "node/worker/access/login.h"
#include "node/worker/access/startup_logins.h"

void user_overrides_describe(const struct user *user, struct buffer *rules) {
    struct buffer line = BUFFER_EMPTY;
    user_describe(user, &line);
    buffer_append_span(rules,
                       rule_behind(buffer_span(&line), strlen("user ") + strlen(user->name) + 1));
    buffer_free(&line);
}

struct user *user_overrides_parse(const struct server *server, const struct override *item) {
    if (item->action != OVERRIDE_SET || !rule_is_word(item->name)) {
        return NULL;
    }
    const struct rule_setting setting = {.commands = server->node.commands};
    struct buffer reason = BUFFER_EMPTY;
    struct user *user = config_users_read(&setting, item->name, item->value, &reason);
    if (user == NULL) {
        user = user_new(item->name, false);
        const struct span shown = log_user_data(buffer_span(&reason));
        log_warning("The user '%s' is disabled on this node, because this version cannot read the "
                    "cluster's rules for it: %.*s",
                    log_user_string(user->name), (int)shown.length, shown.bytes);
    }
    buffer_free(&reason);
    return user;
}

/* ---- applying ---- */

/* An update of a table of users. */
struct update {
    struct server *server;
    struct users *users;
    struct users *hidden;
    struct users removed; /* freed only after their connections have been closed */
};

bool user_overrides_accepts_logins_of(const struct user *user, const struct user *old) {
    bool accepts = user->is_enabled && (user->has_no_password || !old->has_no_password);
    for (size_t at = 0; accepts && at < old->hashes.length; at += SHA256_BYTES) {
        accepts = user_password_hash_fits(user, (const unsigned char *)old->hashes.bytes + at);
    }
    return accepts;
}

/* Replaces the named user with USER, and takes ownership of it. NULL deletes the user. */
static void replace_user(struct update *update, struct span name, struct user *user) {
    struct server *server = update->server;
    struct user *old = users_find(update->users, name);
    const bool revokes = startup_logins_are_provisional(&server->node) && old != NULL &&
                         (user == NULL || !user_overrides_accepts_logins_of(user, old));
    mutex_lock(&server->users_mutex);
    if (user != NULL) {
        users_put(update->users, user);
    } else if (old != NULL && old != update->users->default_user) {
        users_remove(update->users, old);
        users_put(&update->removed, old);
    }
    mutex_unlock(&server->users_mutex);
    if (revokes) {
        startup_logins_revoke(&server->node, old);
    }
}

/* Applies one override. The first override of a name saves the node's own definition. */
static void override_user(struct update *update, const struct override *item, bool is_first) {
    struct users *hidden = update->hidden;
    const struct user *own = users_find(is_first ? update->users : hidden, item->name);
    if (own != NULL) {
        log_notice("The cluster has %s the user '%s'. This override hides the node's own "
                   "definition.",
                   item->action == OVERRIDE_DELETE ? "deleted" : "changed",
                   log_user_string(own->name));
    }
    if (own != NULL && is_first) {
        mutex_lock(&update->server->users_mutex);
        users_put(hidden, user_copy(own));
        mutex_unlock(&update->server->users_mutex);
    }
    replace_user(update, item->name, user_overrides_parse(update->server, item));
}

/* Restores the node's own definition after a reset, or deletes the user if there is none. */
static void restore_user(struct update *update, struct span name) {
    struct users *hidden = update->hidden;
    struct user *own = users_find(hidden, name);
    if (own != NULL) {
        mutex_lock(&update->server->users_mutex);
        users_remove(hidden, own);
        mutex_unlock(&update->server->users_mutex);
        log_notice("The cluster's override of the user '%s' was reset. The node's own definition "
                   "applies again.",
                   log_user_string(own->name));
    }
    replace_user(update, name, own);
}

/* Applies the differences between BEFORE and the active overrides. */
static void apply_differences(struct update *update, const struct overrides *before) {
    const struct overrides *now = server_overrides_active(update->server);
    for (size_t i = 0; i < before->count && before->items[i].subject == OVERRIDE_USER; i++) {
        if (overrides_find(now, OVERRIDE_USER, before->items[i].name) == NULL) {
            restore_user(update, before->items[i].name);
        }
    }
    for (size_t i = 0; i < now->count && now->items[i].subject == OVERRIDE_USER; i++) {
        const struct override *old = overrides_find(before, OVERRIDE_USER, now->items[i].name);
        if (!override_equal(old, &now->items[i])) {
            override_user(update, &now->items[i], old == NULL);
        }
    }
}

void user_overrides_apply(struct server *server, const struct overrides *before) {
    struct update update = {.server = server,
                            .users = &node_state_writable(&server->node)->users,
                            .hidden = &server->hidden_users};
    apply_differences(&update, before);
    login_review_all(&server->node, NULL);
    users_free(&update.removed);
}

void user_overrides_overlay(struct server *server, struct users *fresh) {
    struct users hidden = {.count = 0};
    struct update update = {.server = server, .users = fresh, .hidden = &hidden};
    apply_differences(&update, &(struct overrides){.count = 0});
    mutex_lock(&server->users_mutex);
    users_free(&server->hidden_users);
    server->hidden_users = hidden;
    mutex_unlock(&server->users_mutex);
    users_free(&update.removed);
}

/* ---- the node's own users ---- */

struct user *user_overrides_own(const struct server *server, struct span name) {
    const bool is_hidden =
        overrides_find(server_overrides_active(server), OVERRIDE_USER, name) != NULL;
    return users_find(is_hidden ? &server->hidden_users : &node_state(&server->node)->users, name);
}

void user_overrides_copy_own(const struct server *server, struct users *own) {
    const struct users *users = &node_state(&server->node)->users;
    users_init(own);
    for (size_t i = 0; i < users->count; i++) {
        const struct user *user = users->items[i];
        if (user_overrides_own(server, span_of_string(user->name)) == user) {
            users_put(own, user_copy(user));
        }
    }
    for (size_t i = 0; i < server->hidden_users.count; i++) {
        users_put(own, user_copy(server->hidden_users.items[i]));
    }
}

bool user_overrides_list_edits(const struct server *server, config_edit_found found,
                               void *context) {
    struct users own;
    user_overrides_copy_own(server, &own);
    const bool is_listed = config_edits_list(server->config, &own, found, context);
    users_free(&own);
    for (size_t i = 0; is_listed && i < server->hidden_users.count; i++) {
        const struct user *hidden = server->hidden_users.items[i];
        const struct user *active =
            users_find(&node_state(&server->node)->users, span_of_string(hidden->name));
        /* The default user exists even without a line. */
        if (strcmp(hidden->name, USER_DEFAULT_NAME) != 0 &&
            !config_users_are_equal(active, hidden)) {
            found(context, &(struct pending_edit){"user", hidden->name, "overridden"});
        }
    }
    return is_listed;
}
