#include "node/config/options.h"

#include "base/io/address_range.h"
#include "base/io/files.h"
#include "base/log_format.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/numbers.h"
#include "node/config/data_folder.h"

#include <errno.h>
#include <grp.h>
#include <inttypes.h>
#include <stdlib.h>

#define SAVE_WORDS 2                             /* seconds, changes */
#define GROUP_RECORD_BYTES ((size_t)1024 * 1024) /* with the names of all members */

static_assert(sizeof(struct save_points) <= OPTION_CUSTOM_BYTES_MAX, "fits a place");

/* In redis-server's order, which its errors show. */

static const struct option_word channels_words[] = {
    {"allchannels", 1},
    {"resetchannels", 0},
    {NULL, 0},
};

static const struct option_word supervisors[] = {
    {"upstart", SUPERVISED_UPSTART},
    {"systemd", SUPERVISED_SYSTEMD},
    {"auto", SUPERVISED_AUTO},
    {"no", SUPERVISED_NO},
    {NULL, 0},
};

static const struct option_word scopes[] = {
    {"no", ACCESS_NOBODY},
    {"yes", ACCESS_ANYBODY},
    {"local", ACCESS_LOCAL},
    {NULL, 0},
};

static const struct option_word shutdown_words[] = {
    {"default", 0},
    {"save", SHUTDOWN_FLAG_SAVE},
    {"nosave", SHUTDOWN_FLAG_NOSAVE},
    {"now", SHUTDOWN_FLAG_NOW},
    {"force", SHUTDOWN_FLAG_FORCE},
    {"safe", SHUTDOWN_FLAG_SAFE},
    {"failover", SHUTDOWN_FLAG_FAILOVER},
    {NULL, 0},
};

static const struct option_word log_levels[] = {
    {"debug", LOG_DEBUG},     {"verbose", LOG_VERBOSE}, {"notice", LOG_NOTICE},
    {"warning", LOG_WARNING}, {"nothing", LOG_NOTHING}, {NULL, 0},
};

static const struct option_word log_format_words[] = {
    {"legacy", LOG_FORMAT_LEGACY},
    {"logfmt", LOG_FORMAT_LOGFMT},
    {"json", LOG_FORMAT_JSON},
    {NULL, 0},
};

static const struct option_word timestamp_words[] = {
    {"legacy", LOG_TIMESTAMP_LEGACY},
    {"iso8601", LOG_TIMESTAMP_ISO8601},
    {"milliseconds", LOG_TIMESTAMP_MILLISECONDS},
    {NULL, 0},
};

static const struct option_word compression_words[] = {{"lz4", true}, {NULL, 0}};

/* The numbers of <syslog.h>, whose names clash with the logger's. */
#define FACILITY(number) ((number) << 3)
static const struct option_word facilities[] = {
    {"user", FACILITY(1)},    {"local0", FACILITY(16)},
    {"local1", FACILITY(17)}, {"local2", FACILITY(18)},
    {"local3", FACILITY(19)}, {"local4", FACILITY(20)},
    {"local5", FACILITY(21)}, {"local6", FACILITY(22)},
    {"local7", FACILITY(23)}, {NULL, 0},
};

static const struct option_word log_direct_modes[] = {
    {"auto", LOG_DIRECT_AUTO},
    {"yes", LOG_DIRECT_YES},
    {"no", LOG_DIRECT_NO},
    {NULL, 0},
};

static const struct option_word fsync_policies[] = {
    {"everysec", APPEND_FSYNC_EVERYSEC},
    {"always", APPEND_FSYNC_ALWAYS},
    {"no", APPEND_FSYNC_NO},
    {NULL, 0},
};

static bool settle_bind(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    const struct option_list *addresses = place;
    if (addresses->count > OPTIONS_BIND_ADDRESSES_MAX) {
        buffer_append_string(error, "Too many bind addresses specified.");
        return false;
    }
    return true;
}

static bool settle_ranges(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    const struct option_list *ranges = place;
    for (size_t i = 0; i < ranges->count; i++) {
        struct address_range range;
        if (!address_range_parse(ranges->items[i], &range)) {
            buffer_format(error, "'%s' is neither an IP address nor a network such as 10.0.0.0/8",
                          ranges->items[i]);
            return false;
        }
    }
    return true;
}

/* Takes host names, with or without "*." before them, and IP addresses. */
static bool settle_hosts(const struct option *row, void *place, struct buffer *error) {
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.";
    (void)row;
    const struct option_list *hosts = place;
    for (size_t i = 0; i < hosts->count; i++) {
        const char *host = hosts->items[i];
        const char *name = strncmp(host, "*.", 2) == 0 ? host + 2 : host;
        const size_t length = strspn(name, allowed);
        const bool is_name = length > 0 && name[0] != '.' && name[length] == '\0';
        struct address_range address;
        const bool is_address = strchr(host, '/') == NULL && address_range_parse(host, &address);
        if (!is_name && !is_address) {
            option_quote(span_of_string(host), error);
            buffer_append_string(error, " is not a host name such as tarn.example.com or "
                                        "*.example.com. Omit the scheme and the port");
            return false;
        }
    }
    return true;
}

/* Absolute, so that it still means the same after the server has gone there. */
static bool settle_dir(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    char **dir = place;
    char *absolute = realpath(*dir, NULL);
    if (absolute == NULL) {
        int reason = errno;
        /* Where the server was started may be gone or closed to it: that is no reason to fail
         * before anybody has named a directory. */
        bool is_default = strcmp(*dir, ".") == 0;
        buffer_append_string(error, is_default ? "" : strerror(reason));
        return is_default;
    }
    memory_free(*dir);
    *dir = memory_copy_string(absolute);
    free(absolute);
    return true;
}

bool options_find_group(const char *name, gid_t *group) {
    char *bytes = memory_alloc(GROUP_RECORD_BYTES);
    struct group record;
    struct group *found = NULL;
    getgrnam_r(name, &record, bytes, GROUP_RECORD_BYTES, &found);
    if (found != NULL) {
        *group = found->gr_gid;
    }
    memory_free(bytes);
    return found != NULL;
}

/* Redis takes any number of databases. SELECT and an import refuse those beyond our maximum. */
static bool settle_databases(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    (void)error;
    int64_t *count = place;
    *count = *count < OPTIONS_DATABASES_MAX ? *count : OPTIONS_DATABASES_MAX;
    return true;
}

/* Cuts a time to 68 years, so that it can be counted in microseconds. */
static bool settle_seconds(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    (void)error;
    int64_t *seconds = place;
    *seconds = *seconds < INT32_MAX ? *seconds : INT32_MAX;
    return true;
}

/* Each {word} of a title must be one that the server fills in. {{ stands for a brace. */
static bool settle_title(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    static const char *const words[] = {
        "{title}",    "{listen-addr}", "{server-mode}", "{port}",
        "{tls-port}", "{unixsocket}",  "{config-file}",
    };
    char *const *title = place;
    const char *open = strchr(*title, '{');
    while (open != NULL) {
        if (open[1] == '{') {
            open = strchr(open + 2, '{');
            continue;
        }
        size_t i = 0;
        size_t count = sizeof(words) / sizeof(words[0]);
        while (i < count && strncmp(open, words[i], strlen(words[i])) != 0) {
            i++;
        }
        if (i == count) {
            buffer_append_string(error, "template format is invalid or contains unknown variables");
            return false;
        }
        open = strchr(open + 1, '{');
    }
    return true;
}

static bool settle_shutdown(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    const int both = SHUTDOWN_FLAG_SAVE | SHUTDOWN_FLAG_NOSAVE;
    int flags;
    memcpy(&flags, place, sizeof(flags));
    if ((flags & both) == both) {
        buffer_append_string(error,
                             "shutdown options SAVE and NOSAVE can't be used simultaneously");
        return false;
    }
    return true;
}

static bool settle_file_name(const struct option *row, void *place, struct buffer *error) {
    char *const *name = place;
    if (strchr(*name, '/') != NULL) {
        buffer_format(error, "%s can't be a path, just a filename", row->name);
        return false;
    }
    return true;
}

static bool save_parse(const struct option *row, void *place, const struct span *arguments,
                       size_t count, struct buffer *error) {
    (void)row;
    struct save_points parsed = {.count = 0};
    bool is_empty = count == 1 && arguments[0].length == 0;
    bool valid = is_empty || count % SAVE_WORDS == 0;
    for (size_t i = 0; valid && !is_empty && i < count; i += SAVE_WORDS) {
        if (parsed.count == OPTIONS_SAVE_POINTS_MAX) {
            valid = false;
            break;
        }
        struct save_point *point = &parsed.points[parsed.count];
        parsed.count++;
        valid = number_parse(arguments[i], &point->seconds) &&
                number_parse(arguments[i + 1], &point->changes) && point->seconds >= 1 &&
                point->changes >= 0;
    }
    if (!valid) {
        buffer_append_string(error, "Invalid save parameters");
        return false;
    }
    memcpy(place, &parsed, sizeof(parsed));
    return true;
}

static void save_format(const struct option *row, const void *place, struct buffer *text) {
    (void)row;
    const struct save_points *points = place;
    for (size_t i = 0; i < points->count; i++) {
        buffer_format(text, "%s%" PRId64 " %" PRId64, i == 0 ? "" : " ", points->points[i].seconds,
                      points->points[i].changes);
    }
}

/* Seconds of a duration's unit; 0: the letter is none. */
static int64_t unit_seconds(char letter) {
    static const char letters[] = "sSmMhHdD";
    static const int64_t seconds[] = {1, 60, 3600, 86400};
    const char *found = memchr(letters, letter, sizeof(letters) - 1);
    return found == NULL ? 0 : seconds[(found - letters) / 2];
}

/* "90", "90s", "30m", "1h" or "2d", into seconds. */
static bool duration_parse(const struct option *row, void *place, const struct span *arguments,
                           size_t count, struct buffer *error) {
    struct span text = count == 1 ? arguments[0] : span_of(NULL, 0);
    int64_t unit = text.length == 0 ? 0 : unit_seconds(text.bytes[text.length - 1]);
    text.length -= unit != 0;
    unit = unit != 0 ? unit : 1;
    int64_t number = 0;
    if (!number_parse(text, &number) || number < 0 || number > row->max / unit) {
        buffer_format(error,
                      "argument must be a duration such as 0, 90s, 30m, 1h or 2d, of at most "
                      "%" PRId64 " seconds",
                      row->max);
        return false;
    }
    number *= unit;
    memcpy(place, &number, sizeof(number));
    return true;
}

static void duration_format(const struct option *row, const void *place, struct buffer *text) {
    (void)row;
    buffer_format(text, "%" PRId64, *(const int64_t *)place);
}

static const struct option_custom duration = {
    .size_bytes = sizeof(int64_t),
    .shape = "seconds, or a number with the unit s, m, h or d",
    .parse = duration_parse,
    .format = duration_format,
};

static const struct option_custom save_points = {
    .size_bytes = sizeof(struct save_points),
    .shape = "pairs of seconds and changes",
    .parse = save_parse,
    .format = save_format,
};

/* workers */

/* Takes a number, or "auto", which is kept as 0. */
static bool workers_parse(const struct option *row, void *place, const struct span *arguments,
                          size_t count, struct buffer *error) {
    if (count == 1 && span_is(arguments[0], "auto")) {
        *(int64_t *)place = 0;
        return true;
    }
    struct option number = *row;
    number.type = OPTION_INTEGER;
    if (!option_parse(&number, place, arguments, count, error)) {
        buffer_append_string(error, ", or auto");
        return false;
    }
    return true;
}

static void workers_format(const struct option *row, const void *place, struct buffer *text) {
    (void)row;
    int64_t count = *(const int64_t *)place;
    if (count == 0) {
        buffer_append_string(text, "auto");
    } else {
        buffer_format(text, "%" PRId64, count);
    }
}

static const struct option_custom workers = {
    .size_bytes = sizeof(int64_t),
    .shape = "1 to 64, or auto",
    .parse = workers_parse,
    .format = workers_format,
};

static const struct option rows[] = {
    {.name = NULL, .help = "Network"},
    {
        .name = "port",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct server_options, port),
        .min = 0,
        .max = 65535,
        .default_text = "6379",
        .help = "TCP port for client connections. 0 disables the port.",
    },
    {
        .name = "bind",
        .type = OPTION_LIST,
        .flags = OPTION_MULTI,
        .offset = offsetof(struct server_options, bind),
        .settle = settle_bind,
        .default_text = "* -::*",
        .help = "Addresses to listen on. An address with the prefix - is skipped if it is not "
                "available. * means all IPv4 addresses, and ::* means all IPv6 addresses.",
    },
    {
        .name = "unixsocket",
        .type = OPTION_STRING,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, unixsocket),
        .default_text = "",
        .help = "Path of a Unix socket to listen on. An empty value disables the socket.",
    },
    {
        .name = "unixsocketperm",
        .type = OPTION_OCTAL,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, unixsocketperm),
        .min = 0,
        .max = 0777,
        .default_text = "0",
        .help = "File permissions of the Unix socket. With 0, the umask determines them.",
    },
    {
        .name = "unixsocketgroup",
        .type = OPTION_STRING,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, unixsocketgroup),
        .default_text = "",
        .help = "Group that owns the Unix socket. If it is empty, the group of the server process "
                "is used.",
    },
    {
        .name = "tcp-backlog",
        .type = OPTION_INTEGER,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, tcp_backlog),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "511",
        .help = "Maximum length of the kernel's queue of connections waiting to be accepted.",
    },
    {
        .name = "socket-mark-id",
        .type = OPTION_INTEGER,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, socket_mark_id),
        .min = 0,
        .max = UINT32_MAX,
        .default_text = "0",
        .help = "Packet mark (SO_MARK) set on listening sockets, for firewall and routing rules. 0 "
                "sets no mark.",
    },
    {
        .name = "metrics-port",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct server_options, metrics_port),
        .min = 0,
        .max = UINT16_MAX,
        .default_text = "0",
        .help = "HTTP port for the web UI, Prometheus metrics (/metrics) and health checks. It "
                "uses the same bind addresses, protected mode, users and TLS settings as client "
                "connections. 0 disables the port.",
    },
    {
        .name = "metrics-allow",
        .type = OPTION_LIST,
        .flags = OPTION_MULTI,
        .offset = offsetof(struct server_options, metrics_allow),
        .settle = settle_ranges,
        .default_text = "",
        .help = "IP addresses and networks, such as 10.0.0.0/8, that may also request /metrics "
                "over HTTP on the client ports.",
    },
    {
        .name = "metrics-hosts",
        .type = OPTION_LIST,
        .flags = OPTION_MULTI,
        .offset = offsetof(struct server_options, metrics_hosts),
        .settle = settle_hosts,
        .default_text = "",
        .help = "Host names allowed in URLs of the web UI and /metrics, such as tarn.example.com "
                "or *.example.com. IP addresses, localhost and this machine's name are always "
                "allowed. If the list is empty, a server with a password allows any name. One "
                "without a password refuses unknown public names, which prevents DNS rebinding.",
    },
    {
        .name = "protected-mode",
        .type = OPTION_BOOL,
        .offset = offsetof(struct server_options, protected_mode),
        .default_text = "yes",
        .help = "Accepts only local clients as long as the default user has no password.",
    },
    {
        .name = "requirepass",
        .type = OPTION_STRING,
        .flags = OPTION_SENSITIVE | OPTION_CREDENTIAL,
        .offset = offsetof(struct server_options, requirepass),
        .default_text = "",
        .help = "Password of the default user, for AUTH or HELLO. If it is empty, no password is "
                "required.",
    },
    {
        .name = "user",
        .type = OPTION_STRING,
        .flags = OPTION_ADDITIVE | OPTION_SENSITIVE | OPTION_HIDDEN | OPTION_FILE_ONLY,
        .offset = offsetof(struct server_options, user),
        .default_text = "",
        .help = "Defines an ACL user with a name and rules, as in ACL SETUSER. Use one line for "
                "each user.",
    },
    {
        .name = "aclfile",
        .type = OPTION_STRING,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, aclfile),
        .default_text = "",
        .help = "File that defines ACL users. It is read at startup and by ACL LOAD, and written "
                "by ACL SAVE. A relative path is resolved against dir. It cannot be combined with "
                "user lines in the config file.",
    },
    {
        .name = "acl-pubsub-default",
        .type = OPTION_ENUM,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct server_options, acl_pubsub_default),
        .words = channels_words,
        .default_text = "resetchannels",
        .help = "Sets whether new ACL users may access all Pub/Sub channels (allchannels) or none "
                "(resetchannels).",
    },
    {.name = NULL, .help = "Process"},
    {
        .name = "workers",
        .type = OPTION_CUSTOM,
        .custom = &workers,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, workers),
        .min = 1,
        .max = OPTIONS_WORKERS_MAX,
        .default_text = "1",
        .help = "Number of threads that serve clients. auto starts one for each CPU core available "
                "to the process, according to its CPU affinity and cgroup limit.",
    },
    {
        .name = "databases",
        .type = OPTION_INTEGER,
        .flags = OPTION_IMMUTABLE | OPTION_CRITICAL(7),
        .offset = offsetof(struct server_options, databases),
        .min = 1,
        .max = INT32_MAX,
        .settle = settle_databases,
        .default_text = "16",
        .help = "Number of databases available to SELECT. Values above 65536 are treated as 65536.",
    },
    {
        .name = "dir",
        .type = OPTION_STRING,
        .flags = OPTION_PROTECTED | OPTION_REWRITE_ALWAYS | OPTION_PATH,
        .offset = offsetof(struct server_options, dir),
        .settle = settle_dir,
        .default_text = ".",
        .help = "Data directory, where the server stores its append-only log, snapshots and other "
                "files.",
    },
    {
        .name = "pidfile",
        .type = OPTION_STRING,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, pidfile),
        .default_text = "",
        .help = "File that contains the process ID while the server runs. If it is empty, a PID "
                "file is written only with daemonize yes.",
    },
    {
        .name = "daemonize",
        .type = OPTION_BOOL,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, daemonize),
        .default_text = "no",
        .help = "Runs the server in the background as a daemon. The command returns once the "
                "server has loaded its data and is ready. If startup fails, the command prints the "
                "reason to standard error, and exits with the server's exit code.",
    },
    {
        .name = "supervised",
        .type = OPTION_ENUM,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, supervised),
        .words = supervisors,
        .default_text = "no",
        .help = "Selects the service manager to notify when the server is ready. auto detects "
                "systemd from the environment.",
    },
    {
        .name = "set-proc-title",
        .type = OPTION_BOOL,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, set_proc_title),
        .default_text = "yes",
        .help = "Sets the process title, as shown by ps, from proc-title-template.",
    },
    {
        .name = "proc-title-template",
        .type = OPTION_STRING,
        .offset = offsetof(struct server_options, proc_title_template),
        .settle = settle_title,
        .default_text = "{title} {listen-addr} {server-mode}",
        .help = "Template for the process title. Available variables: {title} {listen-addr} "
                "{server-mode} {port} {tls-port} {unixsocket} {config-file}.",
    },
    {
        .name = "disable-thp",
        .type = OPTION_BOOL,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, disable_thp),
        .default_text = "yes",
        .help = "Disables transparent huge pages for the server process. Huge pages can save a "
                "little CPU time, but cause occasional latency spikes of several milliseconds.",
    },
    {
        .name = "control-group-root",
        .type = OPTION_STRING,
        .flags = OPTION_HIDDEN | OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, control_group_root),
        .default_text = "",
        .help = "Root directory under which /proc and /sys are read for cgroup memory and CPU "
                "limits. Intended for tests.",
    },
    {
        .name = "key-load-delay",
        .type = OPTION_INTEGER,
        .flags = OPTION_HIDDEN,
        .offset = offsetof(struct server_options, key_load_delay),
        .min = INT32_MIN,
        .max = INT32_MAX,
        .default_text = "0",
        .help = "Delay in microseconds for each block read while importing Redis files. Intended "
                "for tests.",
    },
    {
        .name = "rdb-key-save-delay",
        .type = OPTION_INTEGER,
        .flags = OPTION_HIDDEN,
        .offset = offsetof(struct server_options, rdb_key_save_delay),
        .min = INT32_MIN,
        .max = INT32_MAX,
        .default_text = "0",
        .help = "Delay in microseconds for each key written to an RDB file. Intended for tests.",
    },
    {
        .name = "shutdown-timeout",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct server_options, shutdown_timeout),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "10",
        .help =
            "Maximum time in seconds that a shutdown waits for lagging replicas to catch up. After "
            "SIGTERM or SIGINT, scripts that have not written are killed after half this time, and "
            "a shutdown that makes no progress for this time plus 5 seconds exits with code 1. "
            "Without appendonly, the final snapshot gets 10 more minutes.",
    },
    {
        .name = "shutdown-on-sigint",
        .type = OPTION_FLAGS,
        .flags = OPTION_MULTI,
        .offset = offsetof(struct server_options, shutdown_on_sigint),
        .words = shutdown_words,
        .settle = settle_shutdown,
        .default_text = "default",
        .help = "SHUTDOWN modifiers to apply on SIGINT. See shutdown-on-sigterm.",
    },
    {
        .name = "shutdown-on-sigterm",
        .type = OPTION_FLAGS,
        .flags = OPTION_MULTI,
        .offset = offsetof(struct server_options, shutdown_on_sigterm),
        .words = shutdown_words,
        .settle = settle_shutdown,
        .default_text = "default",
        .help = "SHUTDOWN modifiers to apply on SIGTERM. With safe, a cluster primary keeps "
                "running if no replica has taken over its slots. The failover modifier has no "
                "effect, because a primary always attempts a planned failover unless the now "
                "modifier is given.",
    },
    {.name = NULL, .help = "Server log"},
    {
        .name = "loglevel",
        .type = OPTION_ENUM,
        .offset = offsetof(struct server_options, loglevel),
        .words = log_levels,
        .default_text = "notice",
        .help = "Minimum severity of messages written to the server log.",
    },
    {
        .name = "logfile",
        .type = OPTION_STRING,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, logfile),
        .default_text = "",
        .help =
            "File for the server log. A relative path is resolved against dir. If it is empty, the "
            "server logs to standard output. The file can be rotated without sending a signal.",
    },
    {
        .name = "log-format",
        .type = OPTION_ENUM,
        .offset = offsetof(struct server_options, log_format),
        .words = log_format_words,
        .default_text = "legacy",
        .help = "Format of the server log, including crash reports. As in Valkey, logfmt and json "
                "lines have the fields pid, role, timestamp, level and message. Syslog receives "
                "only the message.",
    },
    {
        .name = "log-timestamp-format",
        .type = OPTION_ENUM,
        .offset = offsetof(struct server_options, log_timestamp_format),
        .words = timestamp_words,
        .default_text = "legacy",
        .help = "Format of timestamps in the server log: local time as in Redis, ISO 8601 with the "
                "UTC offset, or Unix time in milliseconds.",
    },
    {
        .name = "hide-user-data-from-log",
        .type = OPTION_BOOL,
        .offset = offsetof(struct server_options, hide_user_data_from_log),
        .default_text = "no",
        .help = "Replaces keys, command arguments, and the names of clients and users with a "
                "placeholder in the server log, crash reports and import errors. Client addresses, "
                "script names, configuration errors, and messages from redis.log() and DEBUG LOG "
                "remain visible.",
    },
    {
        .name = "syslog-enabled",
        .type = OPTION_BOOL,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, syslog_enabled),
        .default_text = "no",
        .help = "Also sends the server log to syslog.",
    },
    {
        .name = "syslog-ident",
        .type = OPTION_STRING,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, syslog_ident),
        .default_text = "redis",
        .help = "Program name used in syslog messages.",
    },
    {
        .name = "syslog-facility",
        .type = OPTION_ENUM,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, syslog_facility),
        .words = facilities,
        .default_text = "local0",
        .help = "Facility used for syslog messages.",
    },
    {.name = NULL, .help = "Privileged operations"},
    {
        .name = "enable-protected-configs",
        .type = OPTION_ENUM,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, enable_protected_configs),
        .words = scopes,
        .default_text = "no",
        .help = "Allows CONFIG SET to change protected options such as dir and dbfilename. local "
                "allows it only for local connections.",
    },
    {
        .name = "enable-debug-command",
        .type = OPTION_ENUM,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, enable_debug_command),
        .words = scopes,
        .default_text = "no",
        .help = "Allows the DEBUG command. local allows it only for local connections.",
    },
    {
        .name = "enable-module-command",
        .type = OPTION_ENUM,
        .flags = OPTION_IMMUTABLE | OPTION_NO_MEANING,
        .offset = OPTION_NO_FIELD,
        .words = scopes,
        .default_text = "no",
        .help = "In Redis, allows clients to load modules. Tarn cannot load modules.",
    },
    {.name = NULL, .help = "Persistence"},
    {
        .name = "appendonly",
        .type = OPTION_BOOL,
        .flags = OPTION_SHARED | OPTION_CRITICAL(1),
        .offset = offsetof(struct server_options, appendonly),
        .default_text = "yes",
        .help =
            "Records every write in the append-only log (WAL). With save \"\" in the config file "
            "or on the command line, the default is no, unless dir already has a WAL, or the "
            "node uses cluster mode or tiered storage. A change with CONFIG SET waits "
            "for any running snapshot and then takes a new one. INFO shows "
            "aof_rewrite_scheduled:1 or aof_rewrite_in_progress:1 until the change is "
            "complete. Then check aof_last_bgrewrite_status and aof_last_write_status.",
    },
    {
        .name = "appendfsync",
        .type = OPTION_ENUM,
        .flags = OPTION_SHARED | OPTION_CRITICAL(2),
        .offset = offsetof(struct server_options, appendfsync),
        .words = fsync_policies,
        .default_text = "everysec",
        .help = "Sets when the append-only log is flushed to disk with fsync: before a write is "
                "acknowledged (always), once per second (everysec), or when the operating system "
                "decides (no).",
    },
    {
        .name = "save",
        .type = OPTION_CUSTOM,
        .flags = OPTION_MULTI | OPTION_ADDITIVE | OPTION_SHARED,
        .offset = offsetof(struct server_options, save),
        .custom = &save_points,
        .words_per_line = SAVE_WORDS,
        .default_text = "3600 1",
        .help =
            "Saves a snapshot and an RDB file after the given number of seconds if at least the "
            "given number of changes occurred. Up to 64 rules can be given. An empty value "
            "disables periodic saves, and changes the default of appendonly. Without the WAL, the "
            "default is that of Redis: 3600 1 300 100 60 10000. The default rules do not apply "
            "when cold-size-max is set.",
    },
    {
        .name = "dbfilename",
        .type = OPTION_STRING,
        .flags = OPTION_PROTECTED,
        .offset = offsetof(struct server_options, dbfilename),
        .settle = settle_file_name,
        .default_text = "dump.rdb",
        .help = "Name of the RDB file that SAVE, BGSAVE and the save rules write in dir. Tarn's "
                "own snapshot has the same name with .snapshot instead of .rdb. Servers that share "
                "dir need different names. If dbfilename or "
                "dir is changed at run time, saves produce extra copies only: they do not allow "
                "the append-only log to be trimmed, because a restart would not find them.",
    },
    {
        .name = "appendfilename",
        .type = OPTION_STRING,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, appendfilename),
        .settle = settle_file_name,
        .default_text = "appendonly.aof",
        .help = "Name of the Redis append-only file (AOF) to import at first startup. Only "
                "--switch-to-redis and --switch-to-valkey write it.",
    },
    {
        .name = "appenddirname",
        .type = OPTION_STRING,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, appenddirname),
        .settle = settle_file_name,
        .default_text = "appendonlydir",
        .help = "Directory of the Redis append-only files to import at first startup.",
    },
    {
        .name = "stop-writes-on-bgsave-error",
        .type = OPTION_BOOL,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct server_options, stop_writes_on_bgsave_error),
        .default_text = "yes",
        .help = "Rejects writes after a snapshot has failed. A failure to write only the RDB file "
                "does not stop writes.",
    },
    {
        .name = "rdbcompression",
        .type = OPTION_BOOL,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct server_options, rdbcompression),
        .words = compression_words,
        .default_text = "yes",
        .help = "Compresses snapshots and RDB files. Valkey's value lz4 is read as yes.",
    },
    {
        .name = "rdbchecksum",
        .type = OPTION_BOOL,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, rdbchecksum),
        .default_text = "yes",
        .help = "Adds a checksum to RDB files. Snapshots always have checksums.",
    },
    {
        .name = "aof-load-truncated",
        .type = OPTION_BOOL,
        .offset = offsetof(struct server_options, aof_load_truncated),
        .default_text = "yes",
        .help = "At startup, discards an incomplete write that a crash left at the end of the "
                "append-only log, and writes that a damaged log/tail has made unreadable. With no, "
                "the server refuses to start instead.",
    },
    {
        .name = "import-skip-unsupported",
        .type = OPTION_BOOL,
        .offset = offsetof(struct server_options, import_skip_unsupported),
        .default_text = "no",
        .help = "Skips data that Tarn does not support, such as vector sets and "
                "module keys, when the server imports an RDB or AOF file or replicates from Redis. "
                "The server log lists the skipped data. With no, such data stops the import. "
                "A change applies to the next connection to the primary.",
    },
    {
        .name = "auto-aof-rewrite-percentage",
        .type = OPTION_INTEGER,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct server_options, auto_aof_rewrite_percentage),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "100",
        .help = "Takes a snapshot and trims the append-only log when the log has grown by this "
                "percentage of the last snapshot's uncompressed size. 0 disables these snapshots. "
                "To avoid continuous snapshots, the server waits ten times as long as the last "
                "snapshot took. It stops waiting once log growth reaches both 1gb and four times "
                "this percentage.",
    },
    {
        .name = "auto-aof-rewrite-min-size",
        .type = OPTION_MEMORY,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct server_options, auto_aof_rewrite_min_size),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "64mb",
        .help = "Minimum growth of the append-only log that triggers an automatic snapshot. A "
                "value below 64mb also lowers the 1gb limit described under "
                "auto-aof-rewrite-percentage to 16 times this value.",
    },
    {
        .name = "log-segment-size",
        .type = OPTION_MEMORY,
        .flags = OPTION_IMMUTABLE,
        .offset = offsetof(struct server_options, log_segment_size),
        .min = 4096,
        .max = INT64_C(1) << 40,
        .default_text = "64mb",
        .help = "Size at which the append-only log starts a new segment file. Disk space is "
                "reclaimed one segment at a time.",
    },
    {
        .name = "log-direct",
        .type = OPTION_ENUM,
        .offset = offsetof(struct server_options, log_direct),
        .words = log_direct_modes,
        .default_text = "auto",
        .help = "Writes the append-only log, and the snapshots that trim it, with direct I/O on "
                "ext4 and XFS. Bypassing the page cache saves CPU time and does not reduce "
                "durability. With auto, the log uses direct I/O while it grows by at least 8mb per "
                "second. The newest writes are then in the file log/tail, which must never be "
                "deleted. no disables direct I/O, and yes is intended for tests.",
    },
    {
        .name = "log-size-max",
        .type = OPTION_MEMORY_OR_PERCENT,
        .offset = offsetof(struct server_options, log_size_max),
        .min = 0,
        .max = INT64_MAX,
        .settle = option_settle_disk_limit,
        .default_text = "50%",
        .help = "Maximum disk space for the append-only log and the undo, log.old and divergence "
                "directories, in bytes or as a percentage of the file system that contains dir. At "
                "50% of the limit, Tarn shortens point-in-time recovery retention and then takes a "
                "snapshot to trim the log. At 75%, it deletes log segments kept for disconnected "
                "replicas, log.old and the oldest divergence files. At 87.5%, it rejects writes "
                "other than deletions until space is freed. 0 means no limit. Values from 16kb to "
                "1mb are treated as 1mb.",
    },
    {
        .name = "undo-window",
        .type = OPTION_CUSTOM,
        .flags = OPTION_SHARED | OPTION_RETENTION | OPTION_CRITICAL(5),
        .custom = &duration,
        .offset = offsetof(struct server_options, undo_window_s),
        .max = INT32_MAX,
        .default_text = "1h",
        .help =
            "Retention period for point-in-time recovery (undo). The server keeps the snapshots "
            "and append-only log needed to restore any point in this period. Requires appendonly "
            "yes. With 0, no files are kept solely for this purpose. Deleted values leave the disk "
            "soon after this period. A number below 600 needs a unit in order to shorten the "
            "period. CONFIG GET shows the value in seconds.",
    },
    {
        .name = "undo-window-size",
        .type = OPTION_MEMORY_OR_PERCENT,
        .flags = OPTION_SHARED,
        .offset = offsetof(struct server_options, undo_window_size),
        .min = 0,
        .max = INT64_MAX,
        .settle = option_settle_disk_limit,
        .default_text = "10%",
        .help = "Maximum disk space for files kept only for point-in-time recovery or for "
                "rewinding after a site promotion, in bytes or as "
                "a percentage of the file system that contains dir. At the limit, retention "
                "becomes shorter than undo-window. With 0, only log-size-max and free disk space "
                "limit these files.",
    },
    {
        .name = "cold-dir",
        .type = OPTION_STRING,
        .flags = OPTION_PROTECTED,
        .offset = offsetof(struct server_options, cold_dir),
        .default_text = "cold",
        .help =
            "Directory for tiered storage (see cold-size-max), preferably on a local SSD. A "
            "relative path is resolved against dir. Each server needs a dedicated directory, which "
            "cannot be dir itself. The files are rebuilt at every startup and need no backup. Once "
            "tiered storage has been enabled, changing the directory requires a restart.",
    },
    {.name = NULL, .help = "Replication on a primary"},
    {
        .name = "repl-backlog-size",
        .type = OPTION_MEMORY,
        .offset = offsetof(struct server_options, repl_backlog_size),
        .min = 1,
        .max = INT64_MAX,
        .default_text = "1mb",
        .help =
            "Amount of recent writes kept so that a reconnecting replica can use a partial sync. "
            "It applies once a replica has connected. CONFIG SET raises smaller values to 16kb.",
    },
    {
        .name = "repl-backlog-ttl",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct server_options, repl_backlog_ttl),
        .min = 0,
        .max = INT64_MAX,
        .settle = settle_seconds,
        .default_text = "3600",
        .help = "Time in seconds for which the replication backlog is kept after the last replica "
                "disconnects. With appendonly no, the server then stops recording writes for "
                "replication. 0 keeps the backlog forever. A replica always keeps it.",
    },
    {
        .name = "repl-absent-log-size",
        .type = OPTION_MEMORY,
        .offset = offsetof(struct server_options, repl_absent_log_size),
        .min = 0,
        .max = INT64_MAX,
        .default_text = "1gb",
        .help = "Maximum amount of append-only log kept on disk for disconnected replicas, so that "
                "they can resume with a partial sync.",
    },
    {
        .name = "repl-absent-log-seconds",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct server_options, repl_absent_log_seconds),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "86400",
        .help = "Maximum age in seconds of the append-only log kept for disconnected replicas.",
    },
    {
        .name = "digest-check-period",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct server_options, digest_check_period),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "86400",
        .help = "Period in seconds over which every slot is compared between the primary and its "
                "replicas, using checksums. Differences are repaired and reported in the server "
                "log. 0 disables the check.",
    },
    {
        .name = "repl-timeout",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct server_options, repl_timeout),
        .min = 1,
        .max = INT32_MAX,
        .default_text = "60",
        .help = "Time in seconds without traffic after which a replication connection is closed.",
    },
    {
        .name = "repl-ping-replica-period",
        .alias = "repl-ping-slave-period",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct server_options, repl_ping_period),
        .min = 1,
        .max = INT32_MAX,
        .default_text = "10",
        .help = "Interval in seconds between pings to replicas that run Redis.",
    },
    {
        .name = "repl-disable-tcp-nodelay",
        .type = OPTION_BOOL,
        .offset = offsetof(struct server_options, repl_disable_tcp_nodelay),
        .default_text = "no",
        .help = "Disables TCP_NODELAY on connections to replicas. This sends fewer, larger packets "
                "but increases replication lag.",
    },
};

const struct option_table server_option_table = {
    .rows = rows,
    .count = sizeof(rows) / sizeof(rows[0]),
};

/* The path of a file without links and dots, NULL if its folder is not there. The caller frees
 * it. */
static char *resolve(const char *dir, const char *file) {
    struct buffer path = BUFFER_EMPTY;
    buffer_format(&path, "%s/%s", file[0] == '/' ? "" : dir, file);
    buffer_append_byte(&path, '\0');
    char *name = strrchr(path.bytes, '/');
    *name = '\0';
    char *folder = realpath(path.bytes[0] == '\0' ? "/" : path.bytes, NULL);
    struct buffer resolved = BUFFER_EMPTY;
    if (folder != NULL) {
        buffer_format(&resolved, "%s/%s", strcmp(folder, "/") == 0 ? "" : folder, name + 1);
        buffer_append_byte(&resolved, '\0');
    }
    free(folder);
    buffer_free(&path);
    return resolved.bytes;
}

bool server_options_check_log_file(const struct server_options *options, struct buffer *error) {
    char snapshot[DISK_NAME_BYTES_MAX];
    saving_file_name(options->dbfilename, snapshot);
    const char *const names[] = {SAVING_LOG,         SAVING_LOG_TEMPORARY, SAVING_LOG_OLD,
                                 SAVING_DIVERGENCE,  CLUSTER_FOLDER,       snapshot,
                                 options->dbfilename};
    char *path = options->logfile[0] == '\0' ? NULL : resolve(options->dir, options->logfile);
    size_t dir_length = strcmp(options->dir, "/") == 0 ? 0 : strlen(options->dir);
    bool is_in_dir =
        path != NULL && strncmp(path, options->dir, dir_length) == 0 && path[dir_length] == '/';
    const char *name = is_in_dir ? path + dir_length + 1 : "";
    struct span first = span_of(name, strcspn(name, "/"));
    /* A project's own log/ may have the server log. The WAL then gets another name. */
    struct buffer lock = BUFFER_EMPTY;
    buffer_format(&lock, "%s/" SAVING_LOG "/" DISK_LOCK_NAME "%c", options->dir, '\0');
    if (span_starts_with(span_of_string(name), span_of_string(SAVING_LOG "/")) &&
        file_is_absent(lock.bytes)) {
        first.length = 0;
    }
    buffer_free(&lock);
    bool is_free = true;
    for (size_t i = 0; is_free && i < sizeof(names) / sizeof(names[0]); i++) {
        is_free = first.length == 0 || !span_is(first, names[i]);
        if (!is_free) {
            buffer_format(error, "the name %s in dir is reserved for the server's data", names[i]);
        }
    }
    memory_free(path);
    return is_free;
}

void options_resolve_bind(struct server_options *options) {
    options->bound[0] = '\0';
    for (size_t i = 0; i < options->bind.count; i++) {
        bound_addresses_add(options->bound, options->bind.items[i]);
    }
}

void options_bind_addresses(const struct server_options *options, struct buffer *text) {
    for (size_t i = 0; i < options->bind.count; i++) {
        buffer_format(text, "%s%s", i == 0 ? "" : " ", options->bind.items[i]);
    }
    buffer_append_byte(text, '\0');
}
