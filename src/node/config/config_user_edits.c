#include "node/config/config_user_edits.h"

#include "base/memory.h"
#include "node/config/config_loading.h"
#include "node/config/config_users.h"

#include <errno.h>

/* Removes the named user from a table of edits, if it is there. */
static void forget(struct users *users, struct span name) {
    struct user *user = users_find(users, name);
    if (user != NULL) {
        users_remove(users, user);
        user_free(user);
    }
}

void user_edits_written(struct user_edits *edits, struct span text) {
    buffer_clear(&edits->latest);
    buffer_append_span(&edits->latest, text);
    buffer_clear(&edits->error);
    file_stamps_free(&edits->stamps);
}

void user_edits_reset(struct user_edits *edits, struct span text) {
    user_edits_free(edits);
    user_edits_written(edits, text);
}

void user_edits_free(struct user_edits *edits) {
    buffer_free(&edits->latest);
    users_free(&edits->changed);
    users_free(&edits->deleted);
    file_stamps_free(&edits->stamps);
    buffer_free(&edits->error);
    *edits = (struct user_edits){0};
}

/* ---- finding edits ---- */

void user_edits_read_latest(const struct config *config, struct users *users) {
    const struct rule_setting setting = config_rule_setting(config);
    struct buffer ignored = BUFFER_EMPTY;
    users_init(users);
    (void)config_users_parse(users, &setting, "", buffer_span(&config->edits.users.latest),
                             &ignored);
    buffer_free(&ignored);
}

/* Records how the users in NOW differ from those in BEFORE. */
static void record_differences(struct user_edits *edits, const struct users *before,
                               const struct users *now) {
    for (size_t i = 0; i < now->count; i++) {
        const struct span name = span_of_string(now->items[i]->name);
        if (!config_users_are_equal(users_find(before, name), now->items[i])) {
            forget(&edits->deleted, name);
            users_put(&edits->changed, user_copy(now->items[i]));
        }
    }
    for (size_t i = 0; i < before->count; i++) {
        const struct span name = span_of_string(before->items[i]->name);
        if (users_find(now, name) == NULL) {
            forget(&edits->changed, name);
            users_put(&edits->deleted, user_new(name, false));
        }
    }
}

void user_edits_see(struct config *config, struct span text) {
    struct user_edits *edits = &config->edits.users;
    if (span_equal(text, buffer_span(&edits->latest))) {
        return;
    }
    const struct rule_setting setting = config_rule_setting(config);
    struct users before;
    struct users now;
    user_edits_read_latest(config, &before);
    users_init(&now);
    if (config_users_parse(&now, &setting, config->options->server.aclfile, text, &edits->error)) {
        record_differences(edits, &before, &now);
        buffer_clear(&edits->latest);
        buffer_append_span(&edits->latest, text);
    }
    users_free(&before);
    users_free(&now);
}

void user_edits_see_file(struct config *config, const struct config_reading *reading) {
    struct user_edits *edits = &config->edits.users;
    file_stamps_copy(&edits->stamps, &reading->users_stamps);
    buffer_clear(&edits->error);
    edits->is_missing = reading->users_error == ENOENT;
    if (reading->users_error == 0) {
        user_edits_see(config, buffer_span(&reading->users_text));
    } else {
        buffer_append_string(&edits->error, strerror(reading->users_error));
    }
}

/* ---- changes at run time ---- */

void user_edits_note_rules(struct config *config, struct span name, const struct span *rules,
                           size_t count) {
    struct user_edits *edits = &config->edits.users;
    const struct rule_setting setting = config_rule_setting(config);
    struct rule_error error;
    config_edits_look(config);
    forget(&edits->deleted, name);
    struct user *edited = users_find(&edits->changed, name);
    if (edited == NULL || user_apply(edited, &setting, rules, count, &error)) {
        return;
    }
    /* A rule can remove a password that the edit has already removed. The others still apply. */
    struct span *rest = memory_alloc(count * sizeof(*rest));
    memcpy(rest, rules, count * sizeof(*rest));
    do {
        count -= error.count;
        memmove(rest + error.first, rest + error.first + error.count,
                (count - error.first) * sizeof(*rest));
    } while (!user_apply(edited, &setting, rest, count, &error));
    memory_free(rest);
}

void user_edits_note_deletion(struct config *config, struct span name) {
    config_edits_look(config);
    forget(&config->edits.users.changed, name);
}

void user_edits_note_requirepass(struct config *config) {
    config_edits_look(config);
    struct user *edited =
        users_find(&config->edits.users.changed, span_of_string(USER_DEFAULT_NAME));
    if (edited != NULL) {
        user_set_password(edited, span_of_string(config->options->server.requirepass));
    }
}

/* ---- using edits ---- */

bool user_edits_apply(const struct config *config, struct users *users) {
    const struct user_edits *edits = &config->edits.users;
    for (size_t i = 0; i < edits->changed.count; i++) {
        users_put(users, user_copy(edits->changed.items[i]));
    }
    for (size_t i = 0; i < edits->deleted.count; i++) {
        forget(users, span_of_string(edits->deleted.items[i]->name));
    }
    return edits->changed.count + edits->deleted.count != 0;
}

void user_edits_copy_unchanged(const struct config *config, struct users *users) {
    const struct users *changed = &config->edits.users.changed;
    if (changed->count == 0) {
        return;
    }
    struct users latest;
    user_edits_read_latest(config, &latest);
    for (size_t i = 0; i < changed->count; i++) {
        const struct user *user = changed->items[i];
        if (config_users_are_equal(users_find(&latest, span_of_string(user->name)), user)) {
            users_put(users, user_copy(user));
        }
    }
    users_free(&latest);
}

/* Whether loading the EDITED definition would change the node's own user. */
static bool would_change(const struct config *config, const struct user *edited,
                         const struct users *own) {
    struct user *loaded = user_copy(edited);
    if (loaded->has_no_password && strcmp(loaded->name, USER_DEFAULT_NAME) == 0) {
        user_set_password(loaded, span_of_string(config->options->server.requirepass));
    }
    const bool differs =
        !config_users_are_equal(users_find(own, span_of_string(loaded->name)), loaded);
    user_free(loaded);
    return differs;
}

void user_edits_list(struct config *config, const struct users *own, config_edit_found found,
                     void *context) {
    const struct user_edits *edits = &config->edits.users;
    const char *path = config->options->server.aclfile;
    const char *state = path[0] != '\0'             ? "acl-load"
                        : config->edits.has_aclfile ? "restart"
                                                    : "reload";
    if (edits->error.length != 0) {
        found(context, &(struct pending_edit){"file", path, "invalid"});
    }
    for (size_t i = 0; i < edits->changed.count; i++) {
        if (would_change(config, edits->changed.items[i], own)) {
            found(context, &(struct pending_edit){"user", edits->changed.items[i]->name, state});
        }
    }
    for (size_t i = 0; i < edits->deleted.count; i++) {
        if (users_find(own, span_of_string(edits->deleted.items[i]->name)) != NULL) {
            found(context, &(struct pending_edit){"user", edits->deleted.items[i]->name, state});
        }
    }
}
