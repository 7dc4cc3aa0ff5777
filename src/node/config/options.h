/* The process' own options, and the options of all layers together.
 *
 * Plain fields; strings are owned by the struct and never NULL. Written before the workers start,
 * and afterwards only under a stop of all workers; see base/option.h. The rows are in options.c;
 * the rows that Redis knows and that have no meaning here are in unused_options.c and
 * later_options.c, without fields.
 */
#ifndef TARN_CONFIG_OPTIONS_H
#define TARN_CONFIG_OPTIONS_H

#include "base/io/bound_addresses.h"
#include "base/io/tls/tls_options.h"
#include "core/store/keyspace.h"
#include "core/store/store_options.h"
#include "node/config/cluster_options.h"
#include "node/worker/state/worker_options.h"

#include <sys/types.h>

#define OPTIONS_WORKERS_MAX 64
static_assert(OPTIONS_WORKERS_MAX <= KEYSPACE_STORES_MAX, "each worker has a store");
#define OPTIONS_DATABASES_MAX 65536
#define OPTIONS_BIND_ADDRESSES_MAX 16
#define OPTIONS_SAVE_POINTS_MAX 64

enum supervised { SUPERVISED_NO, SUPERVISED_AUTO, SUPERVISED_SYSTEMD, SUPERVISED_UPSTART };

/* Who may use what can harm the server: enable-debug-command and its like. */
enum access_scope { ACCESS_NOBODY, ACCESS_LOCAL, ACCESS_ANYBODY };

enum log_direct { LOG_DIRECT_AUTO, LOG_DIRECT_YES, LOG_DIRECT_NO };

enum append_fsync { APPEND_FSYNC_NO, APPEND_FSYNC_EVERYSEC, APPEND_FSYNC_ALWAYS };

/* shutdown-on-sigint, shutdown-on-sigterm */
enum shutdown_flag {
    SHUTDOWN_FLAG_SAVE = 1 << 0,
    SHUTDOWN_FLAG_NOSAVE = 1 << 1,
    SHUTDOWN_FLAG_NOW = 1 << 2,
    SHUTDOWN_FLAG_FORCE = 1 << 3,
    SHUTDOWN_FLAG_SAFE = 1 << 5,     /* a primary that still has slots does not end */
    SHUTDOWN_FLAG_FAILOVER = 1 << 6, /* Valkey's word; a hand-over is the default here */
};

struct save_points {
    struct save_point {
        int64_t seconds;
        int64_t changes;
    } points[OPTIONS_SAVE_POINTS_MAX];
    size_t count;
};

struct server_options {
    /* Network */
    int64_t port;            /* 0 is none */
    struct option_list bind; /* "-" before an address: not being able to bind it is no error */
    int64_t tcp_backlog;
    char *unixsocket;       /* "" is none */
    int64_t unixsocketperm; /* file mode; 0 leaves it to umask */
    char *unixsocketgroup;  /* "" leaves the group as it is */
    bool protected_mode;
    int64_t socket_mark_id;           /* SO_MARK of listening sockets; 0 is none */
    int64_t metrics_port;             /* 0 is none */
    struct option_list metrics_allow; /* base/io/address_range.h */
    struct option_list metrics_hosts; /* empty allows any name: node/server/web/web_login.h */
    char *requirepass;                /* "" is none */
    char *user;             /* the lines `user`, in the form of an ACL file: config_users.h */
    char *aclfile;          /* "" is none */
    int acl_pubsub_default; /* 1: allchannels */

    /* Process */
    int64_t workers; /* up to OPTIONS_WORKERS_MAX; 0: auto */
    int64_t databases;
    char *dir;     /* absolute */
    char *pidfile; /* "" is none */
    bool daemonize;
    enum supervised supervised;
    bool set_proc_title;
    bool disable_thp;
    char *proc_title_template;
    int64_t key_load_delay;
    char *control_group_root;
    int64_t rdb_key_save_delay;
    int64_t shutdown_timeout; /* seconds */
    int shutdown_on_sigint;   /* of enum shutdown_flag; 0 is the default behaviour */
    int shutdown_on_sigterm;

    /* Log */
    int loglevel;             /* enum log_level of base/logger.h */
    bool logs_without_file;   /* no option: the start could not write `logfile` */
    char *logfile;            /* "" is standard output */
    int log_format;           /* enum log_format of base/log_format.h */
    int log_timestamp_format; /* enum log_timestamp */
    bool hide_user_data_from_log;
    bool syslog_enabled;
    char *syslog_ident;
    int syslog_facility; /* of <syslog.h> */

    /* What may be done from outside */
    enum access_scope enable_protected_configs;
    enum access_scope enable_debug_command;

    /* Persistence */
    bool appendonly;
    enum append_fsync appendfsync;
    enum log_direct log_direct;
    struct save_points save;
    bool save_is_suspended; /* no option: the default rules do not apply with cold-size-max */
    char *dbfilename;
    bool stop_writes_on_bgsave_error;
    char *appendfilename; /* what a redis-server left behind */
    char *appenddirname;
    bool rdbcompression;
    bool rdbchecksum;
    bool aof_load_truncated;
    bool import_skip_unsupported;
    int64_t auto_aof_rewrite_percentage;
    int64_t auto_aof_rewrite_min_size; /* bytes */
    int64_t log_size_max;              /* bytes, or minus a percentage; 0 is none */
    int64_t log_segment_size;          /* bytes */
    int64_t undo_window_s;
    int64_t undo_window_size; /* as log_size_max */
    char *cold_dir;

    /* Replication */
    struct option_list replicaof;      /* host and port; none: a primary */
    char *masterauth;                  /* "" is none */
    char *masteruser;                  /* "" is the default user */
    char *bind_source_addr;            /* "" is any */
    char bound[BOUND_ADDRESSES_BYTES]; /* not an option: options_resolve_bind() */
    int64_t replica_priority;
    bool replica_announced;
    char *replica_announce_ip;     /* "" is that of the connection */
    int64_t replica_announce_port; /* 0 is that of the server */
    int64_t divergence_size_max;   /* bytes; 0 is none */

    /* What a primary does for its replicas */
    int64_t repl_backlog_size;    /* bytes */
    int64_t repl_backlog_ttl;     /* seconds; 0: for ever */
    int64_t repl_absent_log_size; /* bytes */
    int64_t repl_absent_log_seconds;
    int64_t digest_check_period; /* seconds; 0: off */
    int64_t repl_timeout;        /* seconds */
    int64_t repl_ping_period;    /* seconds */
    bool repl_disable_tcp_nodelay;
};

extern const struct option_table server_option_table;
extern const struct option_table replication_option_table; /* likewise of server_options */
extern const struct option_table unused_option_table;
extern const struct option_table later_option_table;

/* False: the log file would take the place of data in dir, and `error` says of which. */
bool server_options_check_log_file(const struct server_options *options, struct buffer *error);

/* Looks the group with this name up. False: the system has none. */
bool options_find_group(const char *name, gid_t *group);

/* Whether any save rule is in force. */
static inline bool options_have_save_rules(const struct server_options *options) {
    return options->save.count > 0 && !options->save_is_suspended;
}

/* The options of all layers. */
struct options {
    struct store_options store;
    struct worker_options worker;
    struct server_options server;
    struct cluster_options cluster;
    struct tls_options tls;
};

/* The port by which the server is known: the plain one, or else that of TLS. */
static inline int64_t options_main_port(const struct options *options) {
    return options->server.port != 0 ? options->server.port : options->tls.port;
}

/* Appends the addresses to listen at, as network_listen_tcp() takes them, and a zero. */
void options_bind_addresses(const struct server_options *options, struct buffer *text);
/* Fills `bound` from the option bind. At startup or under a stop. Blocks to resolve names. */
void options_resolve_bind(struct server_options *options);

#endif
