#include "node/server/overrides/override_plans.h"

#include "node/cluster/cluster_plans.h"
#include "node/config/config_overrides.h"
#include "node/config/config_users.h"
#include "node/server/option_changes.h"
#include "node/server/overrides/user_origins.h"
#include "node/server/overrides/user_overrides.h"
#include "node/server/server_users.h"

/* Bounds the time for which planning stops the workers. */
#define NAMES_MAX 1024

/* Finds the last change of KEY's name in this plan, which may span a transaction. */
static bool find_planned(const struct cluster_plan *plan, struct override *key) {
    struct fields fields = {.rest = buffer_span(plan->entry)};
    bool is_found = false;
    for (struct override change; override_take(&fields, &change);) {
        if (change.subject == key->subject && span_equal(change.name, key->name)) {
            *key = change;
            is_found = true;
        }
    }
    return is_found;
}

/* Appends a change, conditional on the version that this node has. */
static void add_change(struct cluster_plan *plan, struct override change) {
    const struct override *stored =
        overrides_find(server_overrides_stored(plan->server), change.subject, change.name);
    change.version = stored == NULL ? 0 : stored->version;
    if (plan->entry->length + change.name.length + change.value.length <= OVERRIDES_BYTES_MAX) {
        override_write(&change, plan->entry);
    } else if (plan->error->length == 0) {
        buffer_append_string(plan->error, OVERRIDES_TOO_LARGE);
    }
}

/* Removes an override if it exists, and counts it in the reply. */
static void add_reset(struct cluster_plan *plan, enum override_subject subject, struct span name) {
    struct override change = {.subject = subject, .action = OVERRIDE_RESET, .name = name};
    plan->form = CLUSTER_REPLY_COUNT;
    if (overrides_find(server_overrides_stored(plan->server), subject, name) != NULL &&
        !find_planned(plan, &change)) {
        add_change(plan, change);
        plan->count++;
    }
}

/* Returns whether this node may create overrides. Otherwise refuses the plan. */
static bool require_shared_config(struct cluster_plan *plan) {
    if (!plan->server->options->cluster.shared_config) {
        plan_refuse(plan, "Overrides need cluster-shared-config yes");
    }
    return plan->error->length == 0;
}

/* ---- users ---- */

/* Returns a copy of the user that the next command starts from, or NULL if there is none. */
static struct user *current_user(const struct cluster_plan *plan, struct span name) {
    const struct server *server = plan->server;
    struct override planned = {.subject = OVERRIDE_USER, .name = name};
    if (find_planned(plan, &planned)) {
        return user_overrides_parse(server, &planned);
    }
    const struct override *stored =
        overrides_find(server_overrides_stored(server), OVERRIDE_USER, name);
    if (stored != NULL && server->options->cluster.ignore_overrides) {
        return user_overrides_parse(server, stored);
    }
    const struct user *user = users_find(&node_state(&server->node)->users, name);
    return user == NULL ? NULL : user_copy(user);
}

/* Whether the rules discard all earlier passwords. */
static bool resets_passwords(const struct span *rules, uint32_t count) {
    bool resets = false;
    for (uint32_t i = 0; i < count; i++) {
        resets |= span_is(rules[i], "reset") || span_is(rules[i], "resetpass") ||
                  span_is(rules[i], "nopass");
    }
    return resets;
}

/* Appends the origin of a user's next override. The earlier origin stays while the override has a
 * login that the files lack, so that an unrelated change does not conceal that. */
static void write_origin(const struct cluster_plan *plan, struct span name, bool keeps_passwords,
                         struct buffer *out) {
    const struct user *own = user_overrides_own(plan->server, name);
    struct override planned = {.subject = OVERRIDE_USER, .name = name};
    const struct override *item =
        find_planned(plan, &planned)
            ? &planned
            : overrides_find(server_overrides_stored(plan->server), OVERRIDE_USER, name);
    struct user *earlier = item == NULL ? NULL : user_overrides_parse(plan->server, item);
    if (earlier == NULL) {
        user_origin_write(own, keeps_passwords && item == NULL, out);
        return;
    }
    if (keeps_passwords && (own == NULL || !user_overrides_accepts_logins_of(own, earlier))) {
        buffer_append_span(out, user_origin_of(item->value));
    } else {
        user_origin_write(own, keeps_passwords, out);
    }
    user_free(earlier);
}

/* Appends the override that defines USER. */
static void add_user(struct cluster_plan *plan, const struct user *user, bool keeps_passwords) {
    struct buffer rules = BUFFER_EMPTY;
    write_origin(plan, span_of_string(user->name), keeps_passwords, &rules);
    user_overrides_describe(user, &rules);
    add_change(plan, (struct override){.subject = OVERRIDE_USER,
                                       .action = OVERRIDE_SET,
                                       .name = span_of_string(user->name),
                                       .value = buffer_span(&rules)});
    buffer_free(&rules);
}

void plan_acl_setuser(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    const struct span name = args[2];
    if (!rule_is_word(name)) {
        plan_refuse(plan, USER_NAME_ERROR);
        return;
    }
    const struct rule_setting setting = config_rule_setting(plan->server->config);
    struct user *user = current_user(plan, name);
    user = user == NULL ? user_new(name, setting.has_all_channels) : user;
    struct rule_error error;
    if (user_apply(user, &setting, args + 3, args_count - 3, &error)) {
        add_user(plan, user, !resets_passwords(args + 3, args_count - 3));
    } else {
        server_users_describe_error(&error, args + 3, plan->error);
    }
    user_free(user);
}

/* A name that this node lacks is deleted too, because another node's file may define it. */
void plan_acl_deluser(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    plan->form = CLUSTER_REPLY_COUNT;
    if (args_count - 2 > NAMES_MAX) {
        plan_refuse(plan, "One command can delete at most %d users of the cluster", NAMES_MAX);
    }
    for (uint32_t i = 2; i < args_count && plan->error->length == 0; i++) {
        struct user *user = current_user(plan, args[i]);
        if (span_equal(args[i], span_of_string(USER_DEFAULT_NAME))) {
            plan_refuse(plan, "The 'default' user cannot be removed");
        } else if (rule_is_word(args[i])) {
            add_change(plan, (struct override){.subject = OVERRIDE_USER,
                                               .action = OVERRIDE_DELETE,
                                               .name = args[i]});
        }
        if (user != NULL) {
            plan->count++;
            user_free(user);
        }
    }
}

void plan_acl_override(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    const bool sets = span_is(args[2], "set");
    if (span_is(args[2], "reset")) {
        for (uint32_t i = 3; i < args_count; i++) {
            add_reset(plan, OVERRIDE_USER, args[i]);
        }
    } else if (!sets && !span_is(args[2], "delete")) {
        plan_refuse(plan, "syntax error");
    } else if (require_shared_config(plan)) {
        (sets ? plan_acl_setuser : plan_acl_deluser)(plan, args + 1, args_count - 1);
    }
}

/* ---- options ---- */

/* Appends the override that sets an option to the valid TEXT. */
static void add_option(struct cluster_plan *plan, const struct option *row, struct span text) {
    struct override change = {
        .subject = OVERRIDE_OPTION, .action = OVERRIDE_SET, .name = span_of_string(row->name)};
    struct override planned = change;
    struct buffer value = BUFFER_EMPTY;
    config_complete_value(plan->server->config, row,
                          find_planned(plan, &planned) ? &planned.value : NULL, text, &value);
    change.value = buffer_span(&value);
    /* All members know the word, so the change need not wait for the level that this asks for. */
    struct buffer ignored = BUFFER_EMPTY;
    if (span_is(change.name, "write-quorum") && span_is(change.value, "auto") &&
        features_ask(&plan->server->node.features, FEATURES_DEFAULTS, &ignored) ==
            FEATURES_REFUSED) {
        plan_refuse(plan, "Cannot store write-quorum auto in the cluster, because some nodes run a "
                          "version before 0.6.0 or are down. Upgrade or start them first");
    } else {
        add_change(plan, change);
    }
    buffer_free(&ignored);
    buffer_free(&value);
}

/* Carries a new requirepass into an existing override of the default user, which would otherwise
 * restore the old password at the next restart. */
static void update_default_password(struct cluster_plan *plan, struct span password) {
    struct override key = {.subject = OVERRIDE_USER, .name = span_of_string(USER_DEFAULT_NAME)};
    const bool has_override =
        overrides_find(server_overrides_stored(plan->server), OVERRIDE_USER, key.name) != NULL ||
        find_planned(plan, &key);
    struct user *user = has_override ? current_user(plan, key.name) : NULL;
    if (user != NULL) {
        user_set_password(user, password);
        add_user(plan, user, false);
        user_free(user);
    }
}

/* An override outlasts a restart, so its value must pass the same checks as a line in a file. */
void plan_config_set(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    const struct config_trial trial = {.is_local = plan->is_local,
                                       .is_stored = true,
                                       .check = option_changes_check,
                                       .context = plan->server};
    if (!config_try(plan->server->config, args + 2, (args_count - 2) / 2, &trial, plan->error)) {
        return;
    }
    for (uint32_t i = 2; i + 1 < args_count; i += 2) {
        const struct option *row = server_overrides_option(plan->server, args[i]);
        if (row != NULL) {
            add_option(plan, row, args[i + 1]);
        } else if (span_is(args[i], "requirepass")) {
            update_default_password(plan, args[i + 1]);
        }
    }
}

/* Returns the option's row if it can have an override. Otherwise refuses the plan. */
static const struct option *require_option(struct cluster_plan *plan, struct span name) {
    const struct option *row = server_overrides_option(plan->server, name);
    if (row == NULL) {
        name = quoted_part(name, QUOTED_BYTES_MAX);
        plan_refuse(plan,
                    "'%.*s' cannot have an override. CONFIG OVERRIDES ALL lists the options "
                    "that can",
                    (int)name.length, name.bytes);
    }
    return row;
}

void plan_config_override(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    const bool sets = span_is(args[2], "set");
    if (sets ? args_count % 2 == 0 : !span_is(args[2], "reset")) {
        plan_refuse(plan, "syntax error");
        return;
    }
    for (uint32_t i = 3; i < args_count; i += sets ? 2 : 1) {
        const struct option *row = require_option(plan, args[i]);
        if (row == NULL) {
            return;
        }
        if (!sets) {
            add_reset(plan, OVERRIDE_OPTION, span_of_string(row->name));
        }
    }
    if (sets && require_shared_config(plan)) {
        plan_config_set(plan, args + 1, args_count - 1);
    }
}
