/* INFO: what the server tells of itself. Sections, fields and their order are Redis'. Our own are
 * the sections "waits" and "workers", and the fields that begin with "tarn_". A section is a
 * function, and a field a call in it: protocol/info_fields.h.
 */
#include "server/info/info.h"

#include "replicator/replication_info.h"

struct section {
    const char *name;
    const char *title;
    void (*append)(struct buffer *info, struct server *server);
    bool is_default;
};

static void info_modules(struct buffer *info, struct server *server) {
    (void)info;
    (void)server;
}

static const struct section sections[] = {
    {"server", "Server", info_server, true},
    {"tls", "TLS", info_tls, true},
    {"clients", "Clients", info_clients, true},
    {"memory", "Memory", info_memory, true},
    {"persistence", "Persistence", info_persistence, true},
    {"stats", "Stats", info_stats, true},
    {"replication", "Replication", info_replication, true},
    {"cpu", "CPU", info_cpu, true},
    {"hotkeys", "Hotkeys", info_hot_keys, true},
    {"modules", "Modules", info_modules, true},
    {"commandstats", "Commandstats", info_command_stats, false},
    {"errorstats", "Errorstats", info_error_stats, true},
    {"latencystats", "Latencystats", info_latency_stats, false},
    {"waits", "Waits", info_waits, false},
    {"cluster", "Cluster", info_cluster, true},
    {"workers", "Workers", info_workers, false},
    {"keyspace", "Keyspace", info_keyspace, true},
};

static bool is_wanted(const struct section *section, const struct span *names, uint32_t count) {
    if (count == 0) {
        return section->is_default;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (span_is(names[i], section->name) || span_is(names[i], "all") ||
            span_is(names[i], "everything") ||
            (section->is_default && span_is(names[i], "default"))) {
            return true;
        }
    }
    return false;
}

/* Appends the sections that the arguments name; without any, the default ones. */
static void append_sections(struct buffer *info, const struct session *session) {
    struct server *server = session_server(session);
    for (size_t i = 0; i < sizeof(sections) / sizeof(sections[0]); i++) {
        const struct section *section = &sections[i];
        bool is_there = section->append != info_tls || tls_options_are_on(&server->options->tls);
        if (is_there && is_wanted(section, session->args + 1, session->args_count - 1)) {
            buffer_format(info, "%s# %s\r\n", info->length == 0 ? "" : "\r\n", section->title);
            section->append(info, server);
            if (section->append == info_hot_keys) {
                info_append_hot_keys(info, session);
            }
        }
    }
}

static void info_command(struct session *session) {
    struct buffer text = BUFFER_EMPTY;
    append_sections(&text, session);
    reply_verbatim(session->reply, "txt", buffer_span(&text));
    buffer_free(&text);
}

const struct command info_commands[] = {
    {
        .name = "info",
        .arity = -1,
        .flags = COMMAND_LOADING | COMMAND_STALE | COMMAND_ALL_WORKERS,
        .categories = CATEGORY_DANGEROUS,
        .session = info_command,
        .group = "server",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Tells the server's state and counters.",
        .syntax = "[section ...]",
        .tips = COMMAND_TIPS("nondeterministic_output", "request_policy:all_shards",
                             "response_policy:special"),
    },
    {0},
};
