#include "node/server/option_changes.h"

#include "base/io/tls/tls.h"
#include "base/logger.h"
#include "core/cluster/map/map_sites.h"
#include "core/cluster/member/member.h"
#include "core/cluster/member/safety/shard_safety.h"
#include "node/cluster/cluster.h"
#include "node/cluster/member_options.h"
#include "node/config/process.h"
#include "node/replication/following/replica.h"
#include "node/server/cold_setup.h"
#include "node/server/memory_limit.h"
#include "node/server/server.h"
#include "node/server/shutdown_watchdog.h"
#include "node/server/web/web.h"
#include "node/snapshot/log_folder.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/saving.h"
#include "node/worker/slots/compacting.h"
#include "node/worker/state/worker.h"
#include "node/worker/tick/listeners.h"
#include "node/worker/tick/worker_setup.h"

#include <errno.h>
#include <unistd.h>

#define BACKLOG_BYTES_MIN ((int64_t)16 * 1024)

static bool change_web(void *context, struct buffer *error) {
    const struct server *server = context;
    server_reserve_descriptors(server);
    if (!web_configure(server->web)) {
        buffer_append_string(error, "Unable to listen on metrics-port. Check server logs.");
        return false;
    }
    return true;
}

static bool change_access(void *context, struct buffer *error) {
    struct server *server = context;
    node_state_writable(&server->node)->protected_mode = server->options->server.protected_mode;
    return change_web(context, error);
}

static bool change_maxclients(void *context, struct buffer *error) {
    const struct server *server = context;
    int64_t fitting = server_reserve_descriptors(server);
    if (fitting < server->options->worker.maxclients) {
        buffer_format(error,
                      "The operating system is not able to handle the specified number of "
                      "clients, try with %lld",
                      (long long)fitting);
        return false;
    }
    return true;
}

static bool change_log(void *context, struct buffer *error) {
    const struct server *server = context;
    if (!server_configure_logger(&server->options->server)) {
        buffer_append_string(error, strerror(errno));
        return false;
    }
    return true;
}

/* Applies the format and redaction options of the server log. */
static bool change_log_style(void *context, struct buffer *error) {
    (void)error;
    const struct server *server = context;
    server_set_log_style(&server->options->server);
    return true;
}

/* Checks that no other program uses the server's WAL directories in the current directory. A server
 * that has claimed no names there chooses free ones when it needs them. */
static bool check_log_folder(const struct server *server, bool puts_away, struct buffer *error) {
    struct disk home;
    struct log_folder log;
    int status = disk_open(&home, ".");
    if (status != 0) {
        buffer_append_string(error, strerror(-status));
        return false;
    }
    memcpy(home.prefix, server->file_prefix, sizeof(home.prefix));
    int code = log_folder_check(&home, saving_temporary_log(server).text, &log, error);
    if (code == 0 && puts_away && directory_claim_is_held(server->options, &home)) {
        code = log_folder_check_all(&home, true, &log, error);
    }
    disk_close(&home);
    return code == 0;
}

/* Makes `dir` the working directory. */
static bool change_dir(void *context, struct buffer *error) {
    const struct server *server = context;
    if (chdir(server->options->server.dir) != 0) {
        buffer_append_string(error, strerror(errno));
        return false;
    }
    return check_log_folder(server, false, error);
}

static bool change_cold(void *context, struct buffer *error) {
    return cold_setup_apply(context, error);
}

/* The log is switched behind the reply, as redis-server does, which rewrites first. An override
 * may arrive during startup. The saving rules then switch the log once the data is loaded. */
static bool change_appendonly(void *context, struct buffer *error) {
    struct server *server = context;
    struct saving *saving = atomic_load(&server->saving);
    if (saving == NULL || node_has_flag(&server->node, NODE_IS_LOADING)) {
        if (server->is_applying_overrides) {
            cluster_options_changed(server);
            return change_cold(context, error);
        }
        buffer_append_string(error, "The data set is being loaded.");
        return false;
    }
    if (!check_log_folder(server, true, error) || !change_cold(context, error)) {
        return false;
    }
    saving_request(saving, server->options->server.appendonly ? SAVING_LOG_ON : SAVING_LOG_OFF);
    cluster_options_changed(server); /* write-quorum auto */
    return true;
}

/* Tells the log how it is to write: appendfsync and log-direct. */
static bool change_log_writing(void *context, struct buffer *error) {
    struct server *server = context;
    const struct node_state *state = node_state(&server->node);
    (void)error;
    if (state->log != NULL && state->log_gates) {
        oplog_set_sync(state->log, saving_sync(&server->options->server));
        oplog_set_direct(state->log, saving_direct(&server->options->server));
    }
    cluster_options_changed(server); /* write-quorum auto */
    return true;
}

/* Not below the backlog, as in Redis. */
static uint64_t behind_bytes_max(const struct client_output_limit *limit, int64_t backlog_bytes) {
    if (limit->hard_bytes == 0) {
        return UINT64_MAX;
    }
    return (uint64_t)(limit->hard_bytes > backlog_bytes ? limit->hard_bytes : backlog_bytes);
}

void replication_configure(struct server *server) {
    ASSERT(node_is_stopped(&server->node));
    const struct server_options *options = &server->options->server;
    const struct client_output_limit *limit =
        &server->options->worker.client_output_buffer_limit[CLIENT_CLASS_REPLICA];
    const struct member_timing timing =
        member_timing_of((uint64_t)server->options->cluster.node_timeout_ms);
    struct replication_settings settings = {
        .backlog_bytes = (uint64_t)options->repl_backlog_size,
        .backlog_ms = options->repl_backlog_ttl * 1000,
        .absent_bytes = (uint64_t)options->repl_absent_log_size,
        .absent_ms = options->repl_absent_log_seconds * 1000,
        .memory_bytes_max = limit->hard_bytes == 0 ? UINT64_MAX : (uint64_t)limit->hard_bytes,
        .behind_bytes_max = behind_bytes_max(limit, options->repl_backlog_size),
        .behind_bytes_soft = limit->soft_bytes == 0 ? UINT64_MAX : (uint64_t)limit->soft_bytes,
        .behind_soft_ms = limit->soft_seconds * 1000,
        .timeout_ms = options->repl_timeout * 1000,
        .extra_ms = (int64_t)timing.extra_ms,
        .dial_extra_ms = (int64_t)timing.dial_extra_ms,
        .ping_ms = options->repl_ping_period * 1000,
        .digest_period_ms = options->digest_check_period * 1000,
        .is_delayed = options->repl_disable_tcp_nodelay,
    };
    replication_settings_set(server->replication, &settings);
}

static bool change_identity(void *context, struct buffer *error) {
    struct server *server = context;
    (void)error;
    replica_configure(server->replica);
    cluster_options_changed(server); /* bind-source-addr */
    return true;
}

static bool change_replication(void *context, struct buffer *error) {
    (void)error;
    replication_configure(context);
    return true;
}

/* As in Redis, less is possible only at the start. */
static bool change_backlog(void *context, struct buffer *error) {
    const struct server *server = context;
    int64_t *size_bytes = &server->options->server.repl_backlog_size;
    *size_bytes = *size_bytes < BACKLOG_BYTES_MIN ? BACKLOG_BYTES_MIN : *size_bytes;
    return change_replication(context, error);
}

static bool change_title(void *context, struct buffer *error) {
    const struct server *server = context;
    (void)error;
    process_title_set(server->title, server->options, config_file(server->config));
    return true;
}

/* The old sockets are closed first: the new ones may be at the same addresses. */
static bool change_listeners(void *context, struct buffer *error) {
    struct server *server = context;
    worker_listen_stop_tcp(server->node.workers[0]);
    if (!server_listen_tcp(server)) {
        buffer_append_string(error, "Failed to bind to specified addresses.");
        return false;
    }
    process_title_set(server->title, server->options, config_file(server->config));
    options_resolve_bind(&server->options->server);
    replica_configure(server->replica);
    cluster_options_changed(server);
    return change_web(context, error);
}

/* Moves the client ports and the cluster bus to the addresses in bind. */
static bool change_bind(void *context, struct buffer *error) {
    if (!change_listeners(context, error)) {
        return false;
    }
    if (!cluster_rebind(context)) {
        buffer_append_string(error, "Failed to bind the cluster bus port to specified addresses.");
        return false;
    }
    return true;
}

/* Reads the certificates again, and tells the links to other nodes whether to use them. */
static bool change_tls(void *context, struct buffer *error) {
    struct server *server = context;
    struct buffer reason = BUFFER_EMPTY;
    bool is_done = tls_configure(server->node.tls, &server->options->tls, &reason);
    if (is_done) {
        replica_configure(server->replica);
        cluster_options_changed(server);
    } else {
        log_warning("Failed to configure TLS: %.*s", (int)reason.length, reason.bytes);
        buffer_format(error, "Unable to update TLS configuration: %.*s", (int)reason.length,
                      reason.bytes);
    }
    buffer_free(&reason);
    return is_done && change_web(context, error);
}

static bool change_port(void *context, struct buffer *error) {
    bool is_done = change_listeners(context, error);
    if (!is_done) {
        buffer_clear(error);
        buffer_append_string(error, "Unable to listen on this port. Check server logs.");
    }
    return is_done;
}

static bool change_tls_port(void *context, struct buffer *error) {
    return change_tls(context, error) && change_port(context, error);
}

static bool change_cluster(void *context, struct buffer *error) {
    (void)error;
    cluster_options_changed(context);
    return true;
}

/* The web port accepts the announced names in the Host header. */
static bool change_announced_host(void *context, struct buffer *error) {
    return change_cluster(context, error) && change_web(context, error);
}

/* Applies cluster-site, unless it would rename a site or move a node that the home site needs. */
static bool change_site(void *context, struct buffer *error) {
    const struct server *server = context;
    const struct cluster *cluster = server->node.cluster;
    char name[MAP_SITE_BYTES];
    map_site_name_set(name, span_of_string(server->options->cluster.site));
    const uint16_t min_replicas = member_options_read(server->options).min_replicas;
    const char *objection =
        cluster == NULL
            ? NULL
            : shard_safety_site_objection(cluster->map, cluster->myself, name, min_replicas);
    if (objection != NULL) {
        buffer_append_string(error, objection);
        return false;
    }
    return change_cluster(context, error);
}

/* The timeout also sets the deadlines of replication links. */
static bool change_node_timeout(void *context, struct buffer *error) {
    replication_configure(context);
    return change_cluster(context, error);
}

static bool change_workers(void *context, struct buffer *error) {
    struct server *server = context;
    (void)error;
    worker_configure_all(&server->node);
    cluster_options_changed(server); /* write-quorum */
    return true;
}

static bool check_eviction(void *context, struct buffer *error) {
    const struct server *server = context;
    return memory_limit_check_eviction(server->memory_limit, error);
}

/* Turns a percentage into bytes before the workers read maxmemory. */
static bool change_maxmemory(void *context, struct buffer *error) {
    const struct server *server = context;
    memory_limit_apply(server->memory_limit);
    return change_cold(context, error) && change_workers(context, error);
}

static bool change_activedefrag(void *context, struct buffer *error) {
    (void)error;
    const struct server *server = context;
    compacting_warn_if_off(&server->options->store);
    return true;
}

/* Passes the options that govern a shutdown to its watchdog. */
static bool change_shutdown(void *context, struct buffer *error) {
    (void)error;
    const struct server *server = context;
    shutdown_watchdog_configure(server->watchdog, &server->options->server);
    return true;
}

/* Save rules affect both tiered storage and the final snapshot. */
static bool change_save(void *context, struct buffer *error) {
    return change_shutdown(context, error) && change_cold(context, error);
}

bool option_changes_check(void *server, struct buffer *error) {
    return cold_setup_validate(server, error) && change_maxclients(server, error);
}

/* The function that applies a change of each option. The TLS options share change_tls(). */
static const struct {
    const char *name;
    config_change function;
} changes[] = {
    {"protected-mode", change_access},
    {"maxclients", change_maxclients},
    {"sentinel-maxclients", change_maxclients},
    {"loglevel", change_log},
    {"log-format", change_log_style},
    {"log-timestamp-format", change_log_style},
    {"hide-user-data-from-log", change_log_style},
    {"dir", change_dir},
    {"appendonly", change_appendonly},
    {"appendfsync", change_log_writing},
    {"log-direct", change_log_writing},
    {"repl-backlog-size", change_backlog},
    {"repl-backlog-ttl", change_replication},
    {"repl-absent-log-size", change_replication},
    {"repl-absent-log-seconds", change_replication},
    {"repl-timeout", change_replication},
    {"repl-ping-replica-period", change_replication},
    {"digest-check-period", change_replication},
    {"repl-disable-tcp-nodelay", change_replication},
    {"client-output-buffer-limit", change_replication},
    {"proc-title-template", change_title},
    {"port", change_port},
    {"tls-port", change_tls_port},
    {"bind", change_bind},
    {"metrics-port", change_web},
    {"metrics-allow", change_web},
    {"metrics-hosts", change_web},
    {"acllog-max-len", change_web},
    {"masteruser", change_identity},
    {"masterauth", change_identity},
    {"import-skip-unsupported", change_identity},
    {"bind-source-addr", change_identity},
    {"replica-announce-ip", change_identity},
    {"replica-announce-port", change_identity},
    {"notify-keyspace-events", change_workers},
    {"maxmemory", change_maxmemory},
    {"activedefrag", change_activedefrag},
    {"cold-size-max", change_cold},
    {"cold-dir", change_cold},
    {"value-compression", change_cold},
    {"save", change_save},
    {"shutdown-timeout", change_shutdown},
    {"shutdown-on-sigint", change_shutdown},
    {"shutdown-on-sigterm", change_shutdown},
    {"maxmemory-policy", change_workers},
    {"slowlog-log-slower-than", change_workers},
    {"slowlog-max-len", change_workers},
    {"latency-monitor-threshold", change_workers},
    {"latency-tracking", change_workers},
    {"write-quorum", change_workers},
    {"write-quorum-timeout", change_cluster},
    {"min-replicas-to-write", change_cluster},
    {"min-replicas-max-lag", change_cluster},
    {"cluster-node-timeout", change_node_timeout},
    {"cluster-voters", change_cluster},
    {"cluster-secret", change_cluster},
    {"cluster-alternate-secret", change_cluster},
    {"cluster-allow-unauthenticated-nodes", change_cluster},
    {"cluster-link-sendbuf-limit", change_cluster},
    {"cluster-announce-ip", change_announced_host},
    {"cluster-announce-port", change_cluster},
    {"cluster-announce-tls-port", change_cluster},
    {"cluster-announce-bus-port", change_cluster},
    {"cluster-announce-standalone-port", change_cluster},
    {"cluster-announce-standalone-tls-port", change_cluster},
    {"cluster-announce-sentinel-port", change_cluster},
    {"cluster-announce-sentinel-tls-port", change_cluster},
    {"cluster-announce-sentinel-replica-port", change_cluster},
    {"cluster-announce-sentinel-replica-tls-port", change_cluster},
    {"cluster-announce-hostname", change_announced_host},
    {"cluster-announce-human-nodename", change_cluster},
    {"availability-zone", change_cluster},
    {"cluster-site", change_site},
    {"cluster-preferred-endpoint-type", change_cluster},
    {"cluster-migration-barrier", change_cluster},
    {"cluster-allow-replica-migration", change_cluster},
    {"cluster-rebalance", change_cluster},
    {"cluster-rebalance-threshold", change_cluster},
    {"cluster-rebalance-moves", change_cluster},
    {"cluster-rebalance-rate", change_cluster},
    {"cluster-rebalance-period", change_cluster},
    {"cluster-rebalance-weight", change_cluster},
    {"cluster-unsafe-scripts-window", change_cluster},
    {"cluster-require-full-coverage", change_cluster},
    {"cluster-replica-no-failover", change_cluster},
    {"cluster-replica-reads", change_cluster},
    {"cluster-allow-reads-when-down", change_cluster},
    {"cluster-allow-pubsubshard-when-down", change_cluster},
    {"cluster-allow-cross-slot", change_cluster},
};

void option_changes_register(struct server *server) {
    for (size_t i = 0; i < tls_option_table.count; i++) {
        const struct option *row = &tls_option_table.rows[i];
        if (!option_is_title(row) && strcmp(row->name, "tls-port") != 0) {
            config_on_change(server->config, row->name, change_tls, server);
        }
    }
    for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
        config_on_change(server->config, changes[i].name, changes[i].function, server);
    }
    config_before_change(server->config, "maxmemory", check_eviction, server);
    config_before_change(server->config, "maxmemory-policy", check_eviction, server);
    config_on_store(server->config, "maxmemory", memory_limit_check);
}
