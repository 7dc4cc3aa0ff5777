#include "node/server/start_check.h"

#include "base/io/files.h"
#include "base/io/network.h"
#include "base/io/tls/tls_contexts.h"
#include "base/logger.h"
#include "node/cluster/cluster.h"
#include "node/config/client_ports.h"
#include "node/config/config_mistakes.h"
#include "node/config/config_users.h"
#include "node/config/data_folder.h"
#include "node/server/cold_setup.h"
#include "node/server/memory_limit.h"
#include "node/server/redis_data.h"
#include "node/server/start_names.h"

#include <errno.h>
#include <limits.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sysexits.h>
#include <unistd.h>

/* Whether a file can be made in the folder of this path: 0 or an errno. */
static int folder_refusal(const char *path) {
    char folder[PATH_MAX] = ".";
    const char *slash = strrchr(path, '/');
    size_t length = slash == NULL ? 0 : slash == path ? 1 : (size_t)(slash - path);
    if (length >= sizeof(folder)) {
        return ENAMETOOLONG;
    }
    if (length != 0) {
        memcpy(folder, path, length);
        folder[length] = '\0';
    }
    return access(folder, W_OK | X_OK) == 0 ? 0 : errno;
}

/* Whether the file can be written, or made: 0 or an errno. */
static int file_refusal(const char *path) {
    struct stat status;
    if (stat(path, &status) != 0) {
        return errno == ENOENT ? folder_refusal(path) : errno;
    }
    return S_ISDIR(status.st_mode) ? EISDIR : access(path, W_OK) == 0 ? 0 : errno;
}

static int socket_refusal(const char *path) {
    struct stat status;
    if (strlen(path) >= sizeof(((struct sockaddr_un *)NULL)->sun_path)) {
        return ENAMETOOLONG;
    }
    bool is_there = lstat(path, &status) == 0;
    return is_there && !S_ISSOCK(status.st_mode) ? EEXIST : folder_refusal(path);
}

static void path_check(const char *option, const char *path, int refusal, struct buffer *text) {
    if (path[0] != '\0' && refusal != 0) {
        buffer_format(text, "%s: '%s' cannot be created or written: %s\n", option, path,
                      strerror(refusal));
    }
}

/* Checks that the server can write its files. WAL is the name of the WAL directory. */
static void paths_check(const struct server_options *options, const char *wal, struct buffer *notes,
                        struct buffer *error) {
    bool has_log = access(wal, F_OK) == 0;
    if (options->appendonly && access(has_log ? wal : ".", W_OK | X_OK) != 0) {
        buffer_format(error, "dir: the append-only log cannot be written in '%s': %s\n",
                      options->dir, strerror(errno));
    } else if (options->save.count != 0 && access(".", W_OK | X_OK) != 0) {
        buffer_format(notes, "dir: no snapshot can be written in '%s': %s\n", options->dir,
                      strerror(errno));
    }
    path_check("logfile", options->logfile, file_refusal(options->logfile), error);
    path_check("unixsocket", options->unixsocket, socket_refusal(options->unixsocket), error);
    gid_t group;
    if (options->unixsocket[0] != '\0' && options->unixsocketgroup[0] != '\0' &&
        !options_find_group(options->unixsocketgroup, &group)) {
        buffer_format(error, "unixsocketgroup '%s' does not exist on this system\n",
                      options->unixsocketgroup);
    }
    path_check("pidfile", options->pidfile, file_refusal(options->pidfile), notes);
}

/* Answers whether the address can be listened on; `error` says why not, unless it may be absent. */
static bool address_check(const char *address, struct buffer *error) {
    int fds[NETWORK_LISTENERS_MAX];
    int count = network_listen_tcp(
        &(struct network_listen_options){.bind = address, .port = 0, .is_trial = true}, fds);
    if (count < 0) {
        buffer_format(error, "bind: cannot listen on '%s': %s\n", address,
                      errno == EINVAL ? "the host name cannot be resolved" : strerror(errno));
    }
    for (int i = 0; i < count; i++) {
        network_close(fds[i]);
    }
    return count > 0;
}

/* Checks that the server can listen where the options say, and somewhere at all. */
static void network_check(const struct options *all, struct buffer *error) {
    const struct server_options *options = &all->server;
    size_t before = error->length;
    size_t listening = options->unixsocket[0] != '\0';
    for (size_t i = 0; options_main_port(all) != 0 && i < options->bind.count; i++) {
        listening += address_check(options->bind.items[i], error);
    }
    if (listening == 0 && error->length == before) {
        buffer_append_string(error, "port, bind and unixsocket leave nothing to listen on\n");
    }
    if (options->port != 0 && options->port == all->tls.port) {
        buffer_format(error, "tls-port: %lld is already used as the non-TLS port\n",
                      (long long)options->port);
    }
}

static void tls_check(const struct tls_options *options, struct buffer *error) {
    struct tls_contexts contexts = {0};
    if (tls_options_are_on(options) && !tls_contexts_load(&contexts, options, error)) {
        buffer_append_byte(error, '\n');
    }
    tls_contexts_free(&contexts);
}

static void cluster_check(const struct options *options, struct buffer *notes,
                          struct buffer *error) {
    if (!options->cluster.enabled) {
        return;
    }
    int64_t port = options_main_port(options);
    int64_t bus_port = cluster_bus_port(options);
    if (bus_port > UINT16_MAX) {
        buffer_format(error,
                      "port: %lld is too high for cluster mode, because the cluster bus uses this "
                      "port plus %d. Lower it, or set cluster-port\n",
                      (long long)port, CLUSTER_BUS_PORT_DISTANCE);
    } else if (bus_port == port || bus_port == options->tls.port) {
        buffer_format(error, "cluster-port: %lld is already used as a client port\n",
                      (long long)bus_port);
    }
    if (options->server.replicaof.count != 0) {
        buffer_append_string(notes, "replicaof has no effect in a cluster\n");
    }
}

/* Checks the server's directories in `dir`, and writes the prefix of their names. */
static void folders_check(const struct config *config, const struct options *options,
                          char prefix[DISK_PREFIX_BYTES], struct buffer *error) {
    struct disk home;
    struct directory_claim claim;
    struct log_folder log;
    struct buffer report = BUFFER_EMPTY;
    if (disk_open(&home, ".") != 0) {
        return;
    }
    directory_claim_init(&claim, options);
    /* The configuration of a running server is checked before a restart, and is not wrong. */
    const int code = start_names_choose(options, &claim, &home, &log, &report);
    if (code != 0 && code != EX_UNAVAILABLE) {
        buffer_format(error, "dir: in %s %.*s\n", options->server.dir, (int)report.length,
                      report.bytes);
    }
    char snapshot[DISK_NAME_BYTES_MAX];
    saving_file_name(options->server.dbfilename, snapshot);
    if (code == 0 && (log.segments > 0 || !file_is_absent(snapshot))) {
        struct redis_data redis = {.options = options,
                                   .config = config,
                                   .claim = &claim,
                                   .home = &home,
                                   .has_own_data = true,
                                   .has_wal = log.segments > 0};
        if (redis_data_check(&redis, &report) != 0) {
            buffer_format(error, "dir: %.*s\n", (int)report.length, report.bytes);
        }
    }
    memcpy(prefix, home.prefix, DISK_PREFIX_BYTES);
    directory_claim_free(&claim);
    buffer_free(&report);
    disk_close(&home);
}

static void users_check(const struct config *config, struct buffer *error) {
    struct users users;
    users_init(&users);
    if (!config_users_load(config, &users, error)) {
        buffer_append_byte(error, '\n');
    }
    users_free(&users);
}

bool start_check(const struct config *config, const struct options *options, struct buffer *notes,
                 struct buffer *error) {
    const char *dir = options->server.dir;
    /* What the network says of an address that fails is said by `error`. */
    logger_configure(&(struct logger_options){.level = LOG_NOTHING});
    if (chdir(dir) != 0) {
        buffer_format(error, "dir: cannot change to '%s': %s\n", dir, strerror(errno));
        return false;
    }
    users_check(config, error);
    char prefix[DISK_PREFIX_BYTES] = "";
    folders_check(config, options, prefix, error);
    paths_check(&options->server, disk_name_with(prefix, SAVING_LOG).text, notes, error);
    if (!memory_limit_check(options, error)) {
        buffer_append_byte(error, '\n');
    }
    mistake_warn_of_tiny_limits(config, notes);
    cold_setup_check(options, prefix, notes, error);
    compression_notes_check(options, notes);
    network_check(options, error);
    client_ports_check(options, cluster_bus_port(options), error);
    tls_check(&options->tls, error);
    cluster_check(options, notes, error);
    return error->length == 0;
}
