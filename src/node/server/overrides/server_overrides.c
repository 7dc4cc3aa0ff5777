#include "node/server/overrides/server_overrides.h"

#include "base/logger.h"
#include "base/memory.h"
#include "node/cluster/cluster.h"
#include "node/config/config_overrides.h"
#include "node/server/overrides/override_commands.h"
#include "node/server/overrides/user_overrides.h"
#include "node/worker/access/startup_logins.h"

static const struct overrides no_overrides;

const struct overrides *server_overrides_stored(const struct server *server) {
    return server->seat == NULL ? &no_overrides : &server->seat->overrides.shown.set;
}

const struct overrides *server_overrides_lost(const struct server *server) {
    return server->seat == NULL ? &no_overrides : &server->seat->overrides.shown.lost;
}

const struct overrides *server_overrides_active(const struct server *server) {
    return server->options->cluster.ignore_overrides ? &no_overrides
                                                     : server_overrides_stored(server);
}

const struct option *server_overrides_option(const struct server *server, struct span name) {
    const struct option *row = config_row(server->config, name);
    const bool is_shared = row != NULL && (row->flags & OPTION_SHARED) != 0;
    return is_shared && (row->flags & OPTION_IMMUTABLE) == 0 ? row : NULL;
}

/* ---- options ---- */

/* The arguments of one CONFIG SET. */
struct option_batch {
    struct span *pairs;
    size_t count;
};

/* Logs a new or removed override, and adds the option's resulting value to the batch. */
static void add_option(struct server *server, struct option_batch *batch,
                       const struct override *item, bool is_removed) {
    const struct option *row = server_overrides_option(server, item->name);
    if (row == NULL) {
        log_warning("Ignoring the cluster's override of '%.*s', which this version cannot apply.",
                    (int)item->name.length, item->name.bytes);
        return;
    }
    const struct span own = config_own_value(server->config, row);
    if (is_removed) {
        log_notice("The cluster's override of the option '%s' was reset. Its value is now '%.*s'.",
                   row->name, (int)own.length, own.bytes);
    } else {
        log_notice("The cluster sets the option '%s' to '%.*s'. This override hides the configured "
                   "value '%.*s'.",
                   row->name, (int)item->value.length, item->value.bytes, (int)own.length,
                   own.bytes);
    }
    config_mark_overridden(server->config, row, !is_removed);
    batch->pairs[2 * batch->count] = item->name;
    batch->pairs[2 * batch->count + 1] = is_removed ? own : item->value;
    batch->count++;
}

/* Sets the options together, because they may depend on each other. If that fails, sets them one by
 * one, so that a value that this host rejects does not block the others. */
static void set_options(struct server *server, const struct option_batch *batch) {
    struct buffer error = BUFFER_EMPTY;
    server->is_applying_overrides = true;
    if (batch->count != 0 &&
        !config_set_by_override(server->config, batch->pairs, batch->count, &error)) {
        for (size_t i = 0; i < batch->count; i++) {
            buffer_clear(&error);
            if (!config_set_by_override(server->config, batch->pairs + 2 * i, 1, &error)) {
                log_warning("Cannot apply an option of the cluster on this node: %.*s",
                            (int)error.length, error.bytes);
            }
        }
    }
    server->is_applying_overrides = false;
    buffer_free(&error);
}

/* Applies the option overrides that differ from BEFORE. */
static void apply_options(struct server *server, const struct overrides *before) {
    const struct overrides *now = server_overrides_active(server);
    struct option_batch batch = {
        .pairs = memory_alloc(2 * (before->count + now->count) * sizeof(struct span))};
    for (size_t i = 0; i < before->count; i++) {
        const struct override *item = &before->items[i];
        if (item->subject == OVERRIDE_OPTION &&
            overrides_find(now, OVERRIDE_OPTION, item->name) == NULL) {
            add_option(server, &batch, item, true);
        }
    }
    for (size_t i = 0; i < now->count; i++) {
        const struct override *item = &now->items[i];
        if (item->subject == OVERRIDE_OPTION &&
            !override_equal(item, overrides_find(before, OVERRIDE_OPTION, item->name))) {
            add_option(server, &batch, item, false);
        }
    }
    set_options(server, &batch);
    memory_free(batch.pairs);
}

/* ---- all overrides ---- */

/* Restricts clients for as long as the overrides may be out of date. */
static void update_logins(struct server *server) {
    struct node *node = &server->node;
    const enum overrides_freshness freshness = server->seat->overrides.shown.freshness;
    if (freshness == OVERRIDES_USABLE && startup_logins_are_provisional(node)) {
        startup_logins_finish(node);
    }
    /* The web thread is not stopped, and must not see both flags clear in between. */
    node_set_flag(node, NODE_AWAITS_USERS, freshness != OVERRIDES_USABLE);
    node_set_flag(node, NODE_LACKS_USERS, freshness == OVERRIDES_MISSING);
    node_set_flag(node, NODE_AWAITS_USERS, freshness == OVERRIDES_UNCONFIRMED);
}

/* Applies the differences between BEFORE and the current overrides. */
static void apply(struct server *server, const struct overrides_view *before) {
    if (server->options->cluster.ignore_overrides) {
        return;
    }
    if (before->set.count != 0 || server_overrides_active(server)->count != 0) {
        user_overrides_apply(server, &before->set);
        apply_options(server, &before->set);
        cluster_profile_changed(server);
    }
    update_logins(server);
}

void server_overrides_start(struct server *server) {
    struct cluster_seat *seat = server->seat;
    seat->overrides.apply = apply;
    seat->face.shares_config = server->options->cluster.shared_config;
    seat->face.option_flags = config_option_flags;
    server->node.plan_overrides = override_commands_plan;
    if (server->options->cluster.ignore_overrides) {
        log_warning("cluster-ignore-overrides is set: this node uses only its own users and "
                    "options, and deleted users can log in. Restart without it after the repair.");
    } else {
        update_logins(server);
    }
    cluster_overrides_show(seat);
}
