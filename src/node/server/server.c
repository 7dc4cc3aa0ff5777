#include "node/server/server.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/io/processors.h"
#include "base/io/readiness.h"
#include "base/io/signals.h"
#include "base/io/tls/tls.h"
#include "base/logger.h"
#include "base/logger_style.h"
#include "base/memory.h"
#include "node/cluster/cluster.h"
#include "node/cluster/face_answers.h"
#include "node/config/client_ports.h"
#include "node/config/process.h"
#include "node/forwarding/adopter.h"
#include "node/forwarding/info_history.h"
#include "node/forwarding/link_watch.h"
#include "node/moves/migrate/migrate.h"
#include "node/replication/failover.h"
#include "node/replication/following/replica.h"
#include "node/replication/link_clients.h"
#include "node/replication/pacing_facts.h"
#include "node/replication/replicator.h"
#include "node/scripts/scripts.h"
#include "node/server/cold_setup.h"
#include "node/server/commands/server_commands.h"
#include "node/server/info/figures.h"
#include "node/server/info/latency.h"
#include "node/server/info/memory_reports.h"
#include "node/server/memory_limit.h"
#include "node/server/option_changes.h"
#include "node/server/overrides/server_overrides.h"
#include "node/server/page/page.h"
#include "node/server/page/page_edits.h"
#include "node/server/persistence.h"
#include "node/server/remote_setup.h"
#include "node/server/server_users.h"
#include "node/server/shutdown.h"
#include "node/server/shutdown_watchdog.h"
#include "node/server/web/health.h"
#include "node/server/web/web.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/saving_files.h"
#include "node/snapshot/write_pause.h"
#include "node/transactions/resolver.h"
#include "node/undo/undo.h"
#include "node/worker/cold/cold_threads.h"
#include "node/worker/connection/budgets.h"
#include "node/worker/connection/client_ids.h"
#include "node/worker/connection/denial_log.h"
#include "node/worker/connection/error_samples.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/slow_log.h"
#include "node/worker/connection/work_budget.h"
#include "node/worker/hot/hot_tracking.h"
#include "node/worker/slots/applying.h"
#include "node/worker/slots/compacting.h"
#include "node/worker/slots/cutting.h"
#include "node/worker/slots/measuring.h"
#include "node/worker/slots/memory_warning.h"
#include "node/worker/slots/pacer.h"
#include "node/worker/state/progress.h"
#include "node/worker/state/worker.h"
#include "node/worker/tick/listeners.h"
#include "node/worker/tick/tick.h"
#include "node/worker/tick/worker_setup.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

/* While data is loaded, signals are looked for so often. */
#define LOADING_LOOK_MS 50

/* ---- new and free ---- */

void server_draw_id(char text[SERVER_ID_LENGTH + 1]) {
    static const char digits[] = "0123456789abcdef";
    unsigned char bytes[SERVER_ID_LENGTH];
    random_seed_bytes(bytes, sizeof(bytes));
    for (size_t i = 0; i < SERVER_ID_LENGTH; i++) {
        text[i] = digits[bytes[i] & 15];
    }
    text[SERVER_ID_LENGTH] = '\0';
}

/* The periodic work of worker 0 for the whole server. */
static void cron(struct node *node) {
    if (node->cluster != NULL) {
        link_watch_node_cron(node->workers[0]);
        resolver_cron(node->workers[0]);
        adopter_cron(node->workers[0]);
    }
    health_cron(node->server);
    struct saving *saving = atomic_load(&node->server->saving);
    if (saving != NULL) {
        saving_cron(saving);
    }
    pacing_facts_cron(node->server);
    const int64_t now_us = clock_monotonic_us();
    figures_sample(node->server->samples, node, now_us);
    cold_setup_cron(node->server, now_us);
    compression_notes_cron(node->server);
    memory_warning_cron(node);
}

static void note_latency(struct node *node, const char *event, int64_t duration_ms) {
    latency_note(node->server->latency, event, clock_wall_ms() / 1000, duration_ms);
}

static void log_grew(struct node *node) {
    loop_wake(node->server->replicator->loop);
}

uint32_t server_worker_count(const struct server_options *options) {
    uint32_t count = options->workers != 0 ? (uint32_t)options->workers : processors_count();
    return count < OPTIONS_WORKERS_MAX ? count : OPTIONS_WORKERS_MAX;
}

/* As in Valkey, a node has all databases that it is set to shard, whatever `databases` says. */
static uint32_t database_count(const struct options *options) {
    struct database_set sharded;
    cluster_options_get_sharded(&options->cluster, &sharded);
    const int64_t spread = options->cluster.enabled ? sharded.end : 1;
    return (uint32_t)(spread > options->server.databases ? spread : options->server.databases);
}

/* Initializes the state that all workers share. */
static void node_init(struct server *server) {
    struct node *node = &server->node;
    const struct options *options = server->options;
    uint64_t seeds[2];
    random_seed_bytes(seeds, sizeof(seeds));
    node->worker_count = server_worker_count(&options->server);
    node->keyspace =
        keyspace_new(&options->store, node->worker_count, database_count(options), seeds);
    node->commands = config_command_table(server->config);
    node->options = &options->worker;
    node->store_options = &options->store;
    node->tls_options = &options->tls;
    node->availability_zone = &options->cluster.availability_zone;
    node->tls = tls_new();
    node->server = server;
    if (options->cluster.enabled) {
        client_ids_randomize(node);
    }
    users_init(&node_state_writable(node)->users);
    denial_log_init(&node->denials);
    node_state_writable(node)->protected_mode = options->server.protected_mode;
    node->cron = cron;
    node->measure_memory = node_measure_memory;
    mutex_init(&node->memory_mutex, MUTEX_MEMORY_MEASURE);
    node->latency_event = note_latency;
    node->save_after_flush = saving_save_after_flush;
    node->protected_refusal = debug_refusal;
    node->describe_shortage = saving_describe_shortage;
    node->log_grew = log_grew;
    node->take_scrape = web_take_scrape;
    node->report_flush = page_take_flush;
    node->read_identity = replica_lend_identity;
    node->release_script_memory = scripts_release_memory;
    node->script_texts = &eval_script_texts;
    remote_setup(node);
    node->links = link_clients(server);
    cutting_turn_init(&node->cutting_turn);
    stop_init(&node->stop);
    quorum_init(&node->quorum, progress_of_quorum, node);
    slow_log_init(&node->slow_log);
    work_budget_init(&node->work_budget);
    node->error_samples = error_samples_new(node->worker_count);
    node->info_history = info_history_new();
    node->hot_keys = hot_keys_new(node->worker_count);
    node->compacting = compacting_new(node->keyspace);
    node->pacer = pacer_new(node, options->server.control_group_root);
    features_init(&node->features);
    node->scripts = scripts_new();
}

/* A server with its parts, in one piece of memory. */
struct whole {
    struct server server;
    struct figures_samples samples;
    struct latency latency;
    struct memory_limit memory_limit;
    struct cold_setup cold_setup;
    struct replication replication;
    struct replica replica;
    struct failover failover;
    struct write_pause write_pause;
};

static struct server *parts_new(void) {
    struct whole *whole = memory_alloc_zeroed(sizeof(*whole));
    struct server *server = &whole->server;
    server->samples = &whole->samples;
    server->latency = &whole->latency;
    server->memory_limit = &whole->memory_limit;
    server->cold_setup = &whole->cold_setup;
    server->replication = &whole->replication;
    server->replica = &whole->replica;
    server->failover = &whole->failover;
    server->write_pause = &whole->write_pause;
    return server;
}

struct server *server_new(struct config *config, struct options *options,
                          const struct process_title *title) {
    struct server *server = parts_new();
    server->options = options;
    options_resolve_bind(&options->server);
    server->config = config;
    server->title = title;
    server->reply_face_role = face_answers_role;
    server->started_ms = clock_wall_ms();
    server->started_us = clock_monotonic_us();
    server_draw_id(server->run_id);
    server_draw_id(server->replication_id);
    ssize_t length = readlink("/proc/self/exe", server->executable, sizeof(server->executable) - 1);
    server->executable[length > 0 ? length : 0] = '\0';
    latency_init(server->latency);
    replication_init(server->replication);
    replica_init(server->replica, server);
    failover_init(server->failover);
    server->write_pause->node = &server->node;
    node_init(server);
    server->migrate = migrate_new(&server->node);
    server->undo = undo_new();
    server->memory_reports = memory_reports_new(&server->node);
    mutex_init(&server->users_mutex, MUTEX_USERS);
    server->web = web_new(server);
    config_observe(config, page_take_option, server);
    option_changes_register(server);
    replication_configure(server);
    replica_configure(server->replica);
    return server;
}

/* Freeing the keys one by one takes seconds for each gigabyte, so a large data set is left to the
 * exit of the process. A small one is freed, because that checks the stores' accounts for leaks. */
static void free_small_keyspace(struct node *node) {
#ifndef TARN_SANITIZED
    const size_t small_bytes_max = (size_t)16 * 1024 * 1024;
    size_t used_bytes = 0;
    for (uint32_t i = 0; i < node->keyspace->store_count; i++) {
        used_bytes += node->keyspace->stores[i]->heap.used_bytes;
    }
    if (used_bytes > small_bytes_max) {
        return;
    }
#endif
    keyspace_free(node->keyspace);
    if (node_cold(node) != NULL) {
        cold_threads_free(node_cold(node));
    }
}

/* The process must exit afterwards: see free_small_keyspace(). */
void server_free(struct server *server) {
    web_free(server->web);
    mutex_destroy(&server->users_mutex);
    latency_free(server->latency);
    undo_free(server->undo);
    memory_reports_free(server->memory_reports);
    block_release(server->command_replies[0]);
    block_release(server->command_replies[1]);
    migrate_free(server->migrate);
    failover_destroy(server->failover);
    replica_destroy(server->replica);
    replication_destroy(server->replication);
    applying_free(node_state(&server->node)->applying);
    scripts_free(server->node.scripts);
    features_free(&server->node.features);
    slow_log_free(&server->node.slow_log);
    error_samples_free(server->node.error_samples);
    info_history_free(server->node.info_history);
    hot_tracking_free(&server->node);
    hot_keys_free(server->node.hot_keys);
    compacting_free(server->node.compacting);
    pacer_free(server->node.pacer);
    denial_log_free(&server->node.denials);
    users_free(&node_state_writable(&server->node)->users);
    users_free(&server->hidden_users);
    memory_free(server->followed_requirepass);
    memory_free(server->followed_user_lines);
    stop_destroy(&server->node.stop);
    mutex_destroy(&server->node.memory_mutex);
    cutting_turn_destroy(&server->node.cutting_turn);
    tls_free(server->node.tls);
    free_small_keyspace(&server->node);
    memory_free(server);
}

void server_log_lines(int level, const struct buffer *text) {
    const char *at = text->bytes;
    const char *end = at == NULL ? NULL : at + text->length;
    while (at != end) {
        const char *line_end = memchr(at, '\n', (size_t)(end - at));
        size_t length = (size_t)((line_end == NULL ? end : line_end) - at);
        const bool is_warning =
            span_starts_with(span_of(at, length), span_of_string(CONFIG_WARNING));
        log_write(is_warning ? LOG_WARNING : (enum log_level)level, "%.*s", (int)length, at);
        at = line_end == NULL ? end : line_end + 1;
    }
}

/* ---- start ---- */

void server_set_log_style(const struct server_options *options) {
    logger_set_style((struct logger_style){
        .format = (enum log_format)options->log_format,
        .timestamp = (enum log_timestamp)options->log_timestamp_format,
        .hides_user_data = options->hide_user_data_from_log,
    });
}

bool server_configure_logger(const struct server_options *options) {
    server_set_log_style(options);
    return logger_configure(&(struct logger_options){
        .level = (enum log_level)options->loglevel,
        .file = options->logs_without_file ? "" : options->logfile,
        .syslog_enabled = options->syslog_enabled,
        .syslog_ident = options->syslog_ident,
        .syslog_facility = options->syslog_facility,
    });
}

int64_t server_reserve_descriptors(const struct server *server) {
    const struct options *options = server->options;
    const bool has_sentinel =
        options->cluster.sentinel_port != 0 || options->tls.sentinel_port != 0;
    struct budgets_demand demand = {
        .clients = (uint64_t)options->worker.maxclients,
        .sentinel_clients = has_sentinel ? (uint64_t)options->worker.sentinel_maxclients : 0,
        .nodes = options->cluster.enabled ? MAP_NODES_MAX : 0,
        .workers = server->node.worker_count,
    };
    uint64_t cold_files = node_cold(&server->node) == NULL
                              ? 0
                              : (uint64_t)server->node.worker_count * COLD_SETUP_WORKER_DESCRIPTORS;
    demand.descriptors = network_raise_descriptor_limit(budgets_descriptors(&demand) + cold_files +
                                                        web_descriptors(options));
    return (int64_t)budgets_divide(&demand).clients;
}

static void fit_maxclients(struct server *server) {
    int64_t *maxclients = &server->options->worker.maxclients;
    int64_t fitting = server_reserve_descriptors(server);
    if (fitting < *maxclients) {
        log_warning("The open file limit is too low (it does not allow files enough for %lld "
                    "clients): maxclients is now %lld. Raise ulimit -n or LimitNOFILE.",
                    (long long)*maxclients, (long long)fitting);
        *maxclients = fitting;
    }
}

static void mark_socket(int fd, uint32_t mark) {
    if (setsockopt(fd, SOL_SOCKET, SO_MARK, &mark, sizeof(mark)) != 0) {
        log_warning("Cannot set socket-mark-id %u on a listening socket: %s", mark,
                    strerror(errno));
    }
}

/* Opens a port at each address of `bind`; 0 is none. False: the log says why. */
static bool listen_at(struct server *server, struct client_port port) {
    const struct server_options *options = &server->options->server;
    if (port.number == 0) {
        return true;
    }
    struct buffer bind = BUFFER_EMPTY;
    options_bind_addresses(options, &bind);
    int fds[NETWORK_LISTENERS_MAX];
    int count = network_listen_tcp(
        &(struct network_listen_options){
            .bind = bind.bytes,
            .port = (uint16_t)port.number,
            .backlog = (int)options->tcp_backlog,
        },
        fds);
    buffer_free(&bind);
    if (count < 0) {
        log_warning("Failed listening on port %lld (%s)", (long long)port.number,
                    port.gives.face != FACE_OWN ? port.option
                    : port.is_tls               ? "tls"
                                                : "tcp");
        return false;
    }
    for (int i = 0; options->socket_mark_id != 0 && i < count; i++) {
        mark_socket(fds[i], (uint32_t)options->socket_mark_id);
    }
    if (!port.is_tls) {
        listeners_add_plain(server->node.workers[0], port.gives, fds, (size_t)count);
    } else if (!listeners_add_tls(server->node.workers[0], port.gives, fds, (size_t)count)) {
        log_warning("Cannot start a thread for TLS handshakes: %s", strerror(errno));
        return false;
    }
    return true;
}

/* Checks the options of the standalone and Sentinel ports. False: the log says what is wrong. */
static bool check_client_ports(const struct options *options) {
    struct buffer error = BUFFER_EMPTY;
    bool is_valid = client_ports_check(options, cluster_bus_port(options), &error);
    server_log_lines(LOG_WARNING, &error);
    buffer_free(&error);
    return is_valid;
}

/* Warns of each plaintext port that remains open although the main port requires TLS. */
static void warn_of_plaintext(const struct options *options) {
    if (options->server.port != 0 || options->tls.port == 0) {
        return;
    }
    for (size_t i = 0; i < CLIENT_PORTS_COUNT; i++) {
        const struct client_port port = client_port_at(options, i);
        if (!port.is_tls && port.number != 0) {
            log_warning("%s %lld still accepts passwords and data without TLS. Move its clients to "
                        "%s, then set it to 0.",
                        port.option, (long long)port.number,
                        client_port_beside(options, port, true).option);
        }
    }
}

bool server_listen_tcp(struct server *server) {
    ASSERT(node_is_stopped(&server->node));
    warn_of_plaintext(server->options);
    bool is_done = true;
    for (size_t i = 0; is_done && i < CLIENT_PORTS_COUNT; i++) {
        is_done = listen_at(server, client_port_at(server->options, i));
    }
    if (!is_done) {
        worker_listen_stop_tcp(server->node.workers[0]);
    }
    return is_done;
}

/* Reads the certificates, if the options switch TLS on. False: the log says why. */
static bool load_tls(struct server *server) {
    struct buffer error = BUFFER_EMPTY;
    bool is_done = tls_configure(server->node.tls, &server->options->tls, &error);
    if (!is_done) {
        log_warning("Failed to configure TLS: %.*s", (int)error.length, error.bytes);
    }
    buffer_free(&error);
    return is_done;
}

/* Gives the Unix socket to unixsocketgroup, and only then lets the group in. */
static bool set_socket_group(const struct server_options *options) {
    gid_t group = 0;
    if (!options_find_group(options->unixsocketgroup, &group)) {
        log_warning(
            "Failed opening Unix socket: unixsocketgroup '%s' does not exist on this system",
            options->unixsocketgroup);
        return false;
    }
    if (lchown(options->unixsocket, (uid_t)-1, group) != 0 ||
        (options->unixsocketperm != 0 &&
         chmod(options->unixsocket, (mode_t)options->unixsocketperm) != 0)) {
        log_warning(
            "Failed opening Unix socket: cannot change its group to unixsocketgroup '%s': %s",
            options->unixsocketgroup, strerror(errno));
        return false;
    }
    return true;
}

/* Listens at unixsocket, if the option names one. False: the log says why not. */
static bool listen_unix(struct server *server) {
    const struct server_options *options = &server->options->server;
    if (options->unixsocket[0] == '\0') {
        return true;
    }
    struct stat status;
    bool has_group = options->unixsocketgroup[0] != '\0';
    mode_t mode =
        has_group && options->unixsocketperm != 0 ? S_IRWXU : (mode_t)options->unixsocketperm;
    int fd = network_listen_unix(options->unixsocket, mode, (int)options->tcp_backlog);
    if (fd < 0) {
        const char *reason = strerror(errno);
        bool is_file = lstat(options->unixsocket, &status) == 0 && !S_ISSOCK(status.st_mode);
        log_warning("Failed opening Unix socket: bind: %s",
                    is_file ? "the path exists and is not a socket" : reason);
        return false;
    }
    if (has_group && !set_socket_group(options)) {
        close(fd);
        unlink(options->unixsocket);
        return false;
    }
    server->unix_inode = stat(options->unixsocket, &status) == 0 ? status.st_ino : 0;
    server->unix_socket = realpath(options->unixsocket, NULL);
    worker_listen(server->node.workers[0], NULL, 0, fd);
    return true;
}

static int listen_all(struct server *server) {
    if (!server_listen_tcp(server) || !listen_unix(server)) {
        return EX_UNAVAILABLE;
    }
    const struct listeners *listeners = server->node.workers[0]->listeners;
    if (listeners == NULL || listeners->count == 0) {
        log_warning("Configured to not listen anywhere, exiting.");
        return EX_CONFIG;
    }
    return 0;
}

static void remove_unix_socket(struct server *server) {
    struct stat status;
    if (server->unix_socket != NULL) {
        if (lstat(server->unix_socket, &status) == 0 && status.st_ino == server->unix_inode) {
            unlink(server->unix_socket);
        }
        free(server->unix_socket);
        server->unix_socket = NULL;
    }
}

/* The first `count` workers. */
static void free_workers(struct node *node, uint32_t count) {
    while (count-- > 0) {
        worker_free(node->workers[count]);
        node->workers[count] = NULL;
    }
}

static void join_workers(struct node *node, uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        worker_join(node->workers[i]);
    }
}

/* Makes them all, or none. */
static int make_workers(struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        node->workers[i] = worker_new(node, i);
        if (node->workers[i] == NULL) {
            log_warning("Cannot create the event loop of worker %u: %s", i, strerror(errno));
            free_workers(node, i);
            return EX_OSERR;
        }
    }
    return 0;
}

/* Starts them all, or none. */
static int start_workers(struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        int error = worker_start(node->workers[i]);
        if (error != 0) {
            log_warning("Cannot start worker %u: %s", i, strerror(error));
            join_workers(node, i);
            return EX_OSERR;
        }
    }
    return 0;
}

/* The cluster needs the replicator, and the replicator's thread reads what the cluster sets in the
 * node. So that thread starts last. Returns 0 or an exit code. */
static int open_replicator_and_cluster(struct server *server) {
    server->replicator = replicator_new(server);
    int error = errno;
    if (server->replicator != NULL) {
        const int code = cluster_open(server);
        if (code != 0) {
            return code;
        }
        if (server->seat != NULL) {
            server->seat->receive_page = page_receive;
            server_overrides_start(server);
        }
        error = replicator_start(server->replicator);
        if (error == 0) {
            return 0;
        }
    }
    log_warning("Cannot start the replication thread: %s", strerror(error));
    return EX_OSERR;
}

/* Frees the replicator, after the workers' threads and the log have ended. Clears log_grew, because
 * worker_free() still sets up connections for late TLS clients, which can call that hook. */
static void free_replicator(struct server *server) {
    server->node.log_grew = NULL;
    if (server->replicator != NULL) {
        replicator_free(server->replicator);
        server->replicator = NULL;
    }
}

/* What is in use before there is data. maxmemory counts it from the first command on. */
static void measure_memory(struct server *server) {
    struct memory_totals totals;
    memory_totals_read(&totals);
    server->memory_at_start_bytes = totals.allocated;
    node_measure_memory(&server->node);
}

/* Until the workers have loaded what there is, and the log is open. SIGTERM ends it, SIGHUP waits
 * for server_wait(). */
static int load(struct server *server) {
    while (!persistence_wait(server, LOADING_LOOK_MS)) {
        memory_limit_watch(server->memory_limit);
        if (signals_wait_end(0) != 0) {
            log_warning("Shutdown requested while loading data.");
            return SERVER_ENDED;
        }
    }
    return persistence_start(server);
}

/* 0, or an exit code: the log says what is wrong with the ACL file. */
static int load_users(struct server *server) {
    struct buffer error = BUFFER_EMPTY;
    bool is_done = server_users_load(server, NULL, &error);
    if (!is_done) {
        log_warning("Cannot start because of ACL errors: %.*s", (int)error.length, error.bytes);
    }
    buffer_free(&error);
    return is_done ? 0 : EX_CONFIG;
}

/* 0, or an exit code: the log says why values cannot go to disk. */
static int open_cold(struct server *server) {
    struct buffer error = BUFFER_EMPTY;
    const bool is_done = cold_setup_begin(server, &error);
    server_log_lines(LOG_WARNING, &error);
    buffer_free(&error);
    return is_done ? 0 : EX_CONFIG;
}

/* What the workers need before they run. The data is claimed before anything is done that its owner
 * could notice, should it be another server's. */
static int open_all(struct server *server) {
    const struct server_options *options = &server->options->server;
    int code =
        check_client_ports(server->options) && load_tls(server) ? load_users(server) : EX_CONFIG;
    code = code != 0 ? code : persistence_claim(server);
    code = code != 0 ? code : listen_all(server);
    code = code != 0 ? code : open_cold(server);
    if (code != 0) {
        return code;
    }
    logger_set_role('M');
    log_notice("Running mode=%s, port=%lld, workers=%u, PID: %d",
               server->options->cluster.enabled ? "cluster" : "standalone",
               (long long)options_main_port(server->options), server->node.worker_count,
               (int)getpid());
    log_notice("Server initialized");
    measure_memory(server);
    code = persistence_prepare(server);
    if (code != 0) {
        return code;
    }
    server->pid_file = process_write_pid_file(options);
    code = open_replicator_and_cluster(server);
    if (code == 0) {
        compression_notes_begin(server);
    }
    return code != 0 || web_configure(server->web) ? code : EX_UNAVAILABLE;
}

/* What is there of open_all(); the workers do not run. A new server may start as soon as the data
 * is let go: the unix socket's path is free by then, and the pid file may be the new one's. */
static void close_all(struct server *server) {
    web_end(server->web);
    worker_listen_stop(server->node.workers[0]); /* TLS handshakes bring clients to all workers. */
    if (server->replicator != NULL) {
        replicator_end(server->replicator);
    }
    cluster_close(server);
    remove_unix_socket(server);
    cold_setup_end(server);
    persistence_stop(server);
    free_replicator(server);
    if (server->pid_file != NULL) {
        process_remove_pid_file(server->pid_file);
        free(server->pid_file);
        server->pid_file = NULL;
    }
}

/* All threads that run calls, and those that ask them to. */
static void end_threads(struct server *server) {
    web_end(server->web);
    undo_end(server->undo);
    memory_reports_end(server->memory_reports);
    migrate_end(server->migrate);
    cluster_end(server);
    persistence_end_saving(server);
    replicator_end(server->replicator);
    join_workers(&server->node, server->node.worker_count);
}

/* Until there is data to serve. */
static int run_all(struct server *server) {
    int code = start_workers(&server->node);
    if (code != 0) {
        return code;
    }
    code = cluster_start(server);
    code = code != 0 ? code : load(server);
    if (code != 0) {
        shutdown_watchdog_arm(server->watchdog, code == SERVER_ENDED);
        end_threads(server);
    }
    return code;
}

int server_start(struct server *server) {
    struct node *node = &server->node;
    node->scripts->must_end = shutdown_watchdog_script_flag(server->watchdog);
    fit_maxclients(server);
    memory_limit_init(server->memory_limit, server);
    process_title_set(server->title, server->options, config_file(server->config));
    memory_give_back();
    compacting_warn_if_off(node->store_options);
    node->background = background_new();
    if (node->background == NULL) {
        log_warning("Cannot start the background thread: %s", strerror(errno));
        return EX_OSERR;
    }
    int code = make_workers(node);
    if (code != 0) {
        goto fail_after_background;
    }
    code = open_all(server);
    /* Read before the workers run, which may change options. A stop would wait for a client's first
     * script, perhaps for ever. */
    bool has_port = server->options->server.port != 0;
    bool has_tls_port = server->options->tls.port != 0;
    bool has_socket = server->options->server.unixsocket[0] != '\0';
    code = code != 0 ? code : run_all(server);
    if (code != 0) {
        goto fail_after_workers;
    }
    cold_setup_watch(server);
    compression_notes_watch(server);
    cluster_loaded(server);
    web_set_phase(server->web, WEB_RUNNING);
    if (has_port) {
        log_notice("Ready to accept connections tcp");
    }
    if (has_tls_port) {
        log_notice("Ready to accept connections tls");
    }
    if (has_socket) {
        log_notice("Ready to accept connections unix");
    }
    readiness_notify(getenv("NOTIFY_SOCKET"),
                     READINESS_STATUS("Ready to accept connections") READINESS_READY);
    return 0;

fail_after_workers:
    close_all(server);
    free_workers(node, node->worker_count);
fail_after_background:
    background_free(node->background);
    return code;
}

/* ---- until the end ---- */

struct reload {
    struct server *server;
    struct buffer notes;
    struct buffer error;
    bool is_done;
};

/* Reopens the log, and reads the config file and the certificates again. Under a stop. */
static void reload_run(void *context) {
    struct reload *reload = context;
    const struct server_options *options = &reload->server->options->server;
    if (!server_configure_logger(options)) {
        log_warning("Can't open the log file %s: %s", options->logfile, strerror(errno));
    }
    log_notice("Received SIGHUP: reopening the server log and reloading the configuration.");
    ASSERT(node_is_stopped(&reload->server->node));
    reload->is_done = config_reload(reload->server->config, &reload->notes, &reload->error);
    if (reload->is_done) {
        server_users_follow_reload(reload->server, &reload->error);
    }
    cluster_profile_changed(reload->server);
    if (!load_tls(reload->server)) {
        log_warning("The previous TLS certificates remain in use.");
    }
}

static void reload(struct server *server) {
    const char *manager = getenv("NOTIFY_SOCKET");
    readiness_notify(manager, READINESS_RELOADING);
    struct reload reload = {.server = server, .notes = BUFFER_EMPTY, .error = BUFFER_EMPTY};
    stop_visit(&server->node, reload_run, &reload);
    server_log_lines(LOG_NOTICE, &reload.notes);
    server_log_lines(LOG_WARNING, &reload.error);
    if (!reload.is_done) {
        log_warning("Reload failed. The configuration stays as it was.");
    }
    buffer_free(&reload.notes);
    buffer_free(&reload.error);
    readiness_notify(manager, READINESS_READY);
}

void server_wait(struct server *server) {
    for (;;) {
        int signal_number = signals_wait(TLS_CHECK_MS);
        compression_notes_watch(server);
        if (signal_number == 0) {
            tls_check_files(server->node.tls, clock_wall_ms());
            memory_limit_watch(server->memory_limit);
            cold_setup_watch(server);
            page_edits_watch(web_edits(server->web), server);
        } else if (signal_number == SIGHUP) {
            reload(server);
            page_edits_invalidate(web_edits(server->web));
        } else if (signal_number == SIGTERM || signal_number == SIGINT) {
            web_set_phase(server->web, WEB_STOPPING);
            if (shutdown_prepare(server, signal_number)) {
                return;
            }
            web_set_phase(server->web, WEB_RUNNING);
        }
    }
}

/* Returns EX_IOERR if the data ends with this process because its files were deleted. */
int server_stop(struct server *server) {
    struct node *node = &server->node;
    const struct saving_losses losses = saving_files_losses(atomic_load(&server->saving));
    const int status = losses.is_unsavable ? EX_IOERR : EX_OK;
    if (losses.is_missing) {
        log_warning("Stopping with deleted, altered or moved files. The next startup will not find "
                    "all data.");
    }
    readiness_notify(getenv("NOTIFY_SOCKET"), READINESS_STOPPING);
    shutdown_watchdog_set_flags(server->watchdog, SHUTDOWN_FLAG_NOSAVE); /* Saving is over. */
    end_threads(server);
    shutdown_watchdog_note_progress(server->watchdog);
    close_all(server);
    shutdown_watchdog_note_done(server->watchdog, status);
    free_workers(node, node->worker_count);
    background_free(node->background);
    log_warning("Tarn is now ready to exit, bye bye...");
    return status;
}
