/* CONFIG: the configuration at run time. */
#include "base/logger.h"
#include "base/memory.h"
#include "core/store/compression/compression.h"
#include "node/cluster/cluster_profile.h"
#include "node/config/client_ports.h"
#include "node/config/config_edits.h"
#include "node/config/config_overrides.h"
#include "node/forwarding/forward_tally.h"
#include "node/forwarding/info_history.h"
#include "node/scripts/scripts.h"
#include "node/server/commands/server_commands.h"
#include "node/server/info/figures.h"
#include "node/server/info/info.h"
#include "node/server/overrides/override_commands.h"
#include "node/server/overrides/server_overrides.h"
#include "node/server/overrides/user_overrides.h"
#include "node/server/server_users.h"
#include "node/worker/access/startup_logins.h"
#include "node/worker/connection/denial_log.h"
#include "node/worker/connection/error_samples.h"
#include "node/worker/hot/hot_keys.h"
#include "node/worker/slots/slot_load.h"
#include "node/worker/tick/tick.h"

#include <string.h>

static bool is_local(const struct session *session) {
    return (session->connection->flags & (CONNECTION_LOCAL | CONNECTION_UNIX)) != 0;
}

struct listing {
    const struct session *session;
    size_t count;
};

/* Whether the option is one of the two that tell a client its own port. */
static bool is_port_option(struct span name) {
    return span_is(name, "port") || span_is(name, "tls-port");
}

/* Writes an option's value as a standalone server at the client's port would have it. */
static void reply_as_one_server(const struct session *session, struct span name,
                                struct span value) {
    const struct options *options = session_server(session)->options;
    if (is_port_option(name)) {
        const struct client_port own = client_port_of(options, session->connection);
        reply_bulk_integer(session->reply,
                           client_port_beside(options, own, span_is(name, "tls-port")).number);
    } else if (span_is(name, "cluster-enabled")) {
        reply_bulk_string(session->reply, "no");
    } else if (span_is(name, "replicaof") || span_is(name, "slaveof")) {
        reply_bulk_string(session->reply, "");
    } else {
        reply_bulk(session->reply, value);
    }
}

/* Whether the option lets a client log in as a cluster node, which has all permissions. */
static bool is_cluster_secret(struct span name) {
    return span_is(name, "cluster-secret") || span_is(name, "cluster-alternate-secret");
}

/* Whether CONFIG GET omits the option. A provisional login gets no secrets. A restricted user gets
 * no cluster secret, and no password with which to read one or to join the cluster. */
static bool is_withheld(const struct session *session, struct span name) {
    const struct server *server = session_server(session);
    if (!config_is_sensitive(server->config, name)) {
        return false;
    }
    return startup_logins_are_provisional(session_node(session)) ||
           (!session->connection->user->is_unrestricted &&
            (is_cluster_secret(name) || server->seat != nullptr ||
             server->options->cluster.secret[0] != '\0'));
}

/* Adds an option to the reply of CONFIG GET. */
static void option_found(void *context, struct span name, struct span value) {
    struct listing *listing = context;
    const struct session *session = listing->session;
    if (is_withheld(session, name)) {
        return;
    }
    reply_bulk(session->reply, name);
    if (connection_sees_one_server(session->connection)) {
        reply_as_one_server(session, name, value);
    } else {
        reply_bulk(session->reply, value);
    }
    listing->count++;
}

static void get_command(struct session *session) {
    struct listing listing = {.session = session};
    struct reply_mark mark = reply_mark_here(session->reply);
    config_get(session_server(session)->config, session->args + 2, session->args_count - 2,
               option_found, &listing);
    reply_map_at(session->reply, mark, listing.count);
}

/* Hides sensitive values, and unknown names with their values. An unknown name may be a misspelled
 * sensitive option, or a password in the wrong position. */
static void redact_secrets(struct session *session) {
    const struct config *config = session_server(session)->config;
    for (uint32_t i = 2; i < session->args_count; i += 2) {
        const bool is_unknown = config_row(config, session->args[i]) == NULL;
        if (is_unknown) {
            session_redact(session, i);
        }
        if (i + 1 < session->args_count &&
            (is_unknown || config_is_sensitive(config, session->args[i]))) {
            session_redact(session, i + 1);
        }
    }
}

/* At a standalone port, CONFIG GET port shows that port, but CONFIG SET would change the cluster's.
 * Returns true if the request is such a CONFIG SET, and the reply has the error. */
static bool refuse_port_change(struct session *session) {
    for (uint32_t i = 2; i < session->args_count; i += 2) {
        if (connection_sees_one_server(session->connection) && is_port_option(session->args[i])) {
            reply_error_format(session->reply,
                               "ERR CONFIG SET failed (possibly related to argument '%.*s') - "
                               "can't be set at a standalone port",
                               (int)session->args[i].length, session->args[i].bytes);
            return true;
        }
    }
    return false;
}

/* A restricted user could log in with a secret of its own choice, and then read the other one.
 * Returns false, with an error, if such a user sets one. */
static bool may_set(const struct session *session, const struct span *pairs, size_t count,
                    struct buffer *error) {
    for (size_t i = 0; i < count; i++) {
        const struct span name = pairs[2 * i];
        if (is_cluster_secret(name) && !session->connection->user->is_unrestricted) {
            buffer_format(error, "NOPERM Only a user with all permissions can set '%.*s'",
                          (int)name.length, name.bytes);
            return false;
        }
    }
    return true;
}

/* Sets COUNT options on this node, and replies. NOTE is appended to an error. */
static void set_locally(struct session *session, const struct span *pairs, size_t count,
                        const char *note) {
    struct buffer error = BUFFER_EMPTY;
    ASSERT(node_is_stopped(session_node(session)));
    if (may_set(session, pairs, count, &error) &&
        config_set(session_server(session)->config, pairs, count, is_local(session), &error)) {
        bool names_requirepass = false;
        for (size_t i = 0; i < count; i++) {
            names_requirepass |= span_is(pairs[2 * i], "requirepass");
        }
        server_users_follow_set(session_server(session), names_requirepass);
        cluster_profile_changed(session_server(session));
        reply_ok(session->reply);
    } else {
        buffer_append_string(&error, note);
        buffer_append_byte(&error, '\0');
        reply_error(session->reply, error.bytes);
    }
    buffer_free(&error);
}

/* Reports the outcome of a CONFIG SET with overrides, and sets its other options on this node. */
static void finish_shared_set(struct session *session) {
    const struct reply_mark mark = reply_mark_here(session->reply);
    if (!override_commands_reply(session)) {
        return;
    }
    struct span *pairs = memory_alloc(session->args_count * sizeof(*pairs));
    size_t count = 0;
    for (uint32_t i = 2; i < session->args_count; i += 2) {
        if (server_overrides_option(session_server(session), session->args[i]) == NULL) {
            memcpy(pairs + 2 * count++, session->args + i, 2 * sizeof(*pairs));
        }
    }
    if (count != 0) {
        reply_rewind(session->reply, mark);
        set_locally(session, pairs, count, " (the shared options were changed)");
    }
    memory_free(pairs);
}

/* CONFIG SET name value [name value ...]. */
static void set_command(struct session *session) {
    redact_secrets(session);
    if (session->args_count % 2 != 0) {
        session_reply_syntax_error(session);
        return;
    }
    if (refuse_port_change(session)) {
        return;
    }
    if (override_commands_is_shared(session)) {
        finish_shared_set(session);
    } else {
        set_locally(session, session->args + 2, (session->args_count - 2) / 2, "");
    }
}

static void rewrite_command(struct session *session) {
    struct buffer error = BUFFER_EMPTY;
    server_users_update_options(session_server(session));
    if (config_rewrite(session_server(session)->config, &error)) {
        log_notice("CONFIG REWRITE executed with success.");
        reply_ok(session->reply);
    } else {
        buffer_append_byte(&error, '\0');
        log_warning("CONFIG REWRITE failed: %s", error.bytes);
        reply_error(session->reply, error.bytes);
    }
    buffer_free(&error);
}

/* Adds a row to the reply of CONFIG PENDING. */
static void edit_found(void *context, const struct pending_edit *edit) {
    struct listing *listing = context;
    struct reply *reply = listing->session->reply;
    reply_array(reply, 3);
    reply_bulk_string(reply, edit->kind);
    reply_bulk_string(reply, edit->name);
    reply_bulk_string(reply, edit->state);
    listing->count++;
}

/* CONFIG PENDING. The reply has no values, because they may be secrets. */
static void pending_command(struct session *session) {
    const struct server *server = session_server(session);
    const struct reply_mark mark = reply_mark_here(session->reply);
    struct listing listing = {.session = session};
    if (user_overrides_list_edits(server, edit_found, &listing)) {
        reply_array_at(session->reply, mark, listing.count);
    } else {
        reply_error(session->reply,
                    "ERR Cannot read the configuration files: the disk does not respond");
    }
}

/* Resets the worker's statistics for CONFIG RESETSTAT. */
static void reset_worker(struct worker *worker) {
    executor_reset_statistics(&worker->executor);
    error_samples_clear(worker);
    forward_tally_reset(worker);
    worker_store(worker)->statistics = (struct store_statistics){0};
    if (worker_store(worker)->compression != NULL) {
        worker_store(worker)->compression->statistics = (struct compression_statistics){0};
    }
    worker->locks.borrowed = 0;
    worker->locks.busy = 0;
    worker_reset_tick_statistics(worker);
}

/* CONFIG RESETSTAT also forgets the counters that other nodes have reported. */
static void resetstat_command(struct session *session) {
    struct node *node = session_node(session);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        reset_worker(node->workers[i]);
    }
    atomic_store(&node->counters.connections_received, 0);
    atomic_store(&node->counters.connections_rejected, 0);
    atomic_store(&node->counters.evicted_clients, 0);
    atomic_store(&node->scripts->store.evicted, 0);
    denial_log_reset_totals(&node->denials);
    hot_keys_forget(node->hot_keys);
    atomic_store(&node->counters.clients_over_output, 0);
    atomic_store(&node->counters.clients_over_query, 0);
    atomic_store(&node->counters.quorum_timeouts, 0);
    atomic_store(&node->counters.quorum_messages_lost, 0);
    atomic_store(&node->counters.dropped_messages, 0);
    atomic_store(&node->counters.link_read_bytes, 0);
    atomic_store(&node->counters.link_written_bytes, 0);
    for (uint32_t slot = 0; node->slot_loads != NULL && slot < SLOTS; slot++) {
        slot_load_forget(node, (uint16_t)slot);
    }
    info_cold_reset(node);
    info_history_reset(node->info_history);
    figures_reset(session_server(session)->samples);
    reply_ok(session->reply);
}

#define CONFIG_FLAGS                                                                               \
    (COMMAND_ADMIN | COMMAND_NO_SCRIPT | COMMAND_LOADING | COMMAND_STALE | COMMAND_ALL_WORKERS)

static const char *const set_tips[] = {
    "request_policy:all_nodes",
    "response_policy:all_succeeded",
    NULL,
};

static const struct command config_subcommands[] = {
    {
        .name = "get",
        .arity = -3,
        .flags = CONFIG_FLAGS & ~COMMAND_ALL_WORKERS,
        .session = get_command,
        .is_for_inspection = true,
        .group = "server",
        .since = "2.0.0",
        .complexity = "O(N) where N is the number of options and patterns",
        .summary = "Returns the options that match one of the patterns, with their values.",
        .syntax = "parameter [parameter ...]",
    },
    {
        COMMAND_HELP,
        .session = session_help,
        .group = "server",
        .since = "5.0.0",
    },
    {
        .name = "override",
        .arity = -4,
        .flags = CONFIG_FLAGS | COMMAND_NO_MULTI,
        .rules = RULE_CHANGES_CONFIG,
        .session = override_command,
        .group = "server",
        .since = "7.2.4",
        .complexity = "O(N) where N is the size of all overrides",
        .summary = "Sets shared options for the whole cluster, or removes their overrides.",
        .syntax = "<action=SET|RESET> parameter [arg [arg ...]]",
    },
    {
        .name = "overrides",
        .arity = -2,
        .flags = CONFIG_FLAGS & ~COMMAND_ALL_WORKERS,
        .session = config_overrides_command,
        .group = "server",
        .since = "7.2.4",
        .complexity = "O(N) where N is the size of all overrides",
        .summary = "Lists the options that the cluster overrides, and the values that they hide.",
        .syntax = "[ALL]",
    },
    {
        .name = "pending",
        .arity = 2,
        .flags = CONFIG_FLAGS,
        .session = pending_command,
        .group = "server",
        .since = "7.2.4",
        .complexity = "O(N) where N is the size of the configuration files",
        .summary = "Lists the edits of this node's files that await a reload or a restart, and the "
                   "lines that an override hides.",
        .syntax = "",
    },
    {
        .name = "resetstat",
        .arity = 2,
        .flags = CONFIG_FLAGS,
        .session = resetstat_command,
        .group = "server",
        .since = "2.0.0",
        .complexity = "O(1)",
        .summary = "Resets the counters shown by INFO.",
        .syntax = "",
        .tips = set_tips,
    },
    {
        .name = "rewrite",
        .arity = 2,
        .flags = CONFIG_FLAGS,
        .session = rewrite_command,
        .group = "server",
        .since = "2.8.0",
        .complexity = "O(1)",
        .summary = "Writes the current configuration to the config file.",
        .syntax = "",
        .tips = set_tips,
    },
    {
        .name = "set",
        .arity = -4,
        .flags = CONFIG_FLAGS,
        .rules = RULE_CHANGES_CONFIG,
        .session = set_command,
        .group = "server",
        .since = "2.0.0",
        .complexity = "O(N) where N is the number of options that are set",
        .summary = "Sets one or more options atomically.",
        .syntax = "parameter value [parameter value ...]",
        .tips = set_tips,
    },
    {0},
};

const struct command config_commands[] = {
    {
        .name = "config",
        .arity = -2,
        .subcommands = config_subcommands,
        .group = "server",
        .since = "2.0.0",
        .complexity = "Depends on subcommand.",
        .summary = "Reads and changes the server's options.",
        .syntax = "",
    },
    {0},
};
