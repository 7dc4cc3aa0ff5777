/* INFO: what the server tells of itself. Sections, fields and their order are Redis'. Our own are
 * the sections "cold", "waits", "forwarding", "health", "labels" and "workers", and the fields that
 * begin with "tarn_". A section is a function, and a field a call in it:
 * base/protocol/info_fields.h.
 *
 * Monitoring agents store the replies to INFO and INFO all. So a section has the names of keys or
 * clients only if the request names that section, and the user may see them.
 */
#include "node/server/info/info.h"

#include "core/access/permit.h"
#include "core/health/health_findings.h"
#include "core/store/index_catalog.h"
#include "node/cluster/cluster_answers.h"
#include "node/cluster/face_answers.h"
#include "node/forwarding/info_history.h"
#include "node/replication/replication_info.h"
#include "node/server/info/survey.h"
#include "node/server/web/web.h"
#include "node/server/web/web_login.h"
#include "node/worker/session/modules.h"

/* The default sections fit a buffer of this size. */
#define USUAL_BYTES ((size_t)12 * 1024)

enum section_use {
    DEFAULT = 1 << 0,    /* INFO without arguments has it */
    SURVEYED = 1 << 1,   /* a survey has it, so it must not need a stop */
    NAMED_ONLY = 1 << 2, /* INFO all lacks it, because it costs as much as the default sections */
};

struct section {
    const char *name;
    const char *title;
    /* One of these two. */
    void (*append)(struct buffer *info, struct server *server);
    void (*append_tallied)(struct buffer *info, struct server *server, const struct tally *tally);
    unsigned parts; /* that the tally must have: enum tally_part */
    unsigned uses;  /* enum section_use */
};

/* Appends a line for each module of Redis whose types are built in. */
static void info_modules(struct buffer *info, struct server *server) {
    (void)server;
    modules_append_info(info);
}

/* Appends the findings of the health rules, which read the fields that a survey has. */
static void info_health(struct buffer *info, struct server *server, const struct tally *tally) {
    struct survey survey = {};
    info_append_surveyed(&survey.info, server, tally);
    if (server->seat != NULL) {
        cluster_answers_append_info(server->seat, &survey.info);
        survey.map = server->seat->face.map;
        survey.myself = server->seat->face.myself;
    }
    const struct health_facts facts =
        survey_health_facts(&survey, web_shared_disk_space(server->web));
    health_append_info(&facts, info);
    buffer_free(&survey.info);
}

static const struct section sections[] = {
    {"server", "Server", NULL, info_server, 0, DEFAULT | SURVEYED},
    {"tls", "TLS", info_tls, NULL, 0, DEFAULT | SURVEYED},
    {"clients", "Clients", NULL, info_clients, TALLY_CONNECTIONS | TALLY_TRACKING,
     DEFAULT | SURVEYED},
    {"memory", "Memory", NULL, info_memory, TALLY_CONNECTIONS | TALLY_MEMORY, DEFAULT | SURVEYED},
    {"persistence", "Persistence", NULL, info_persistence, 0, DEFAULT | SURVEYED},
    {"cold", "Cold", info_cold, NULL, 0, DEFAULT | SURVEYED},
    {"threads", "Threads", info_threads, NULL, 0, 0},
    {"stats", "Stats", NULL, info_stats,
     TALLY_TOPICS | TALLY_TRACKING | TALLY_SCRIPTS | TALLY_DURATION, DEFAULT | SURVEYED},
    {"replication", "Replication", info_replication, NULL, 0, DEFAULT | SURVEYED},
    {"cpu", "CPU", info_cpu, NULL, 0, DEFAULT | SURVEYED},
    {"hotkeys", "Hotkeys", info_hot_keys, NULL, 0, DEFAULT},
    {"modules", "Modules", info_modules, NULL, 0, DEFAULT},
    {"search", "Search", NULL, info_search, 0, DEFAULT | SURVEYED},
    {"commandstats", "Commandstats", NULL, info_command_stats, TALLY_COMMANDS, 0},
    {"errorstats", "Errorstats", NULL, info_error_stats, TALLY_ERRORS, DEFAULT},
    {"latencystats", "Latencystats", NULL, info_latency_stats, TALLY_COMMANDS, 0},
    {"waits", "Waits", NULL, info_waits, TALLY_COMMANDS, 0},
    {"walstats", "Walstats", NULL, info_wal_stats, TALLY_COMMANDS, 0},
    {"cluster", "Cluster", info_cluster, NULL, 0, DEFAULT | SURVEYED},
    {"forwarding", "Forwarding", NULL, info_forwarding, TALLY_FORWARDING, SURVEYED},
    {"health", "Health", NULL, info_health,
     TALLY_CONNECTIONS | TALLY_MEMORY | TALLY_FORWARDING | TALLY_DATABASES, NAMED_ONLY},
    {"labels", "Labels", info_labels, NULL, 0, 0},
    {"workers", "Workers", info_workers, NULL, 0, 0},
    {"keyspace", "Keyspace", NULL, info_keyspace, TALLY_DATABASES, DEFAULT | SURVEYED},
};

#define SECTIONS_COUNT (sizeof(sections) / sizeof(sections[0]))

/* A server that never had cold-size-max shows the section "cold" only on request. So does a server
 * without indexes for "search", except in a survey. */
static bool has_use(const struct section *section, const struct server *server,
                    enum section_use use) {
    if (section->append_tallied == info_search && use == DEFAULT) {
        return atomic_load(&keyspace_catalog(server->node.keyspace)->digest) != 0;
    }
    return (section->uses & use) != 0 &&
           (section->append != info_cold || node_cold(&server->node) != NULL);
}

/* Whether the arguments of INFO ask for the section. The standalone port hides the topology, so it
 * has neither labels nor health. */
static bool is_wanted(const struct section *section, const struct session *session) {
    if ((section->append == info_labels || section->append_tallied == info_health) &&
        connection_sees_one_server(session->connection)) {
        return false;
    }
    const struct span *names = session->args + 1;
    const uint32_t count = session->args_count - 1;
    const bool is_default = has_use(section, session_server(session), DEFAULT);
    if (count == 0) {
        return is_default;
    }
    for (uint32_t i = 0; i < count; i++) {
        const bool is_all = span_is(names[i], "all") || span_is(names[i], "everything");
        if (span_is(names[i], section->name) || (is_all && (section->uses & NAMED_ONLY) == 0) ||
            (is_default && span_is(names[i], "default"))) {
            return true;
        }
    }
    return false;
}

static void append_section(struct buffer *info, const struct section *section,
                           struct server *server, const struct tally *tally) {
    if (section->append != NULL) {
        section->append(info, server);
    } else {
        section->append_tallied(info, server, tally);
    }
}

/* Some sections exist only with TLS, or in a cluster. */
static bool is_there(const struct section *section, const struct server *server) {
    if (section->append_tallied == info_forwarding || section->append == info_labels) {
        return server->node.cluster != NULL;
    }
    return section->append != info_tls || tls_options_are_on(&server->options->tls);
}

void info_append_surveyed(struct buffer *info, struct server *server, const struct tally *tally) {
    for (size_t i = 0; i < SECTIONS_COUNT; i++) {
        if (has_use(&sections[i], server, SURVEYED) && is_there(&sections[i], server)) {
            append_section(info, &sections[i], server, tally);
        }
    }
}

/* Whether an argument of INFO is the section's own name. */
static bool is_named(const struct section *section, const struct session *session) {
    bool is_found = false;
    for (uint32_t i = 1; i < session->args_count; i++) {
        is_found |= span_is(session->args[i], section->name);
    }
    return is_found;
}

/* Appends the fields of a section as this client may see them. */
static void append_for_client(struct buffer *info, const struct section *section,
                              const struct session *session, const struct tally *tally) {
    struct server *server = session_server(session);
    const struct user *user = session->connection->user;
    const bool may_have_names = is_named(section, session);
    if (connection_sees_one_server(session->connection) &&
        info_append_as_one_server(info, section->name, session, tally)) {
        return;
    }
    if (section->append == info_replication && may_have_names &&
        permit_all_key_names(user, server->node.keyspace->database_count)) {
        info_replication_with_keys(info, server);
        return;
    }
    append_section(info, section, server, tally);
    if (section->append == info_hot_keys) {
        info_append_hot_keys(info, session, may_have_names);
    } else if (section->append_tallied == info_forwarding) {
        info_append_ordering_losses(info, tally,
                                    may_have_names && web_may_run(server, user, "client|list"));
    }
}

/* Appends the sections that the arguments name; without any, the default ones. */
static void append_sections(struct buffer *info, const struct session *session) {
    struct server *server = session_server(session);
    const struct section *wanted[SECTIONS_COUNT];
    size_t count = 0;
    unsigned parts = connection_sees_one_server(session->connection) ? TALLY_VISIBLE : 0;
    for (size_t i = 0; i < SECTIONS_COUNT; i++) {
        if (is_there(&sections[i], server) && is_wanted(&sections[i], session)) {
            wanted[count++] = &sections[i];
            parts |= sections[i].parts;
        }
    }
    struct tally tally = {.commands = NULL};
    tally_take(&tally, server, parts);
    buffer_reserve(info, USUAL_BYTES); /* The tally must not measure this buffer. */
    for (size_t i = 0; i < count; i++) {
        buffer_format(info, "%s# %s\r\n", info->length == 0 ? "" : "\r\n", wanted[i]->title);
        append_for_client(info, wanted[i], session, &tally);
        if (session->connection->remote.reports_share) {
            info_append_share(info, wanted[i]->name, &server->node, &tally);
        }
    }
    if (session->connection->remote.reports_share) {
        info_history_write(server->node.info_history, info);
    }
    tally_free(&tally);
}

/* The same at the Sentinel port, which has two sections. */
static void append_sentinel_sections(struct buffer *info, const struct session *session) {
    static const struct {
        struct section section;
        void (*append)(const struct session *session, struct buffer *info);
    } own[] = {
        {{.name = "server", .title = "Server", .uses = DEFAULT}, info_append_sentinel_server},
        {{.name = "sentinel", .title = "Sentinel", .uses = DEFAULT}, face_answers_sentinel},
    };
    for (size_t i = 0; i < sizeof(own) / sizeof(own[0]); i++) {
        if (is_wanted(&own[i].section, session)) {
            buffer_format(info, "%s# %s\r\n", info->length == 0 ? "" : "\r\n",
                          own[i].section.title);
            own[i].append(session, info);
        }
    }
}

/* INFO [section ...]. */
static void info_command(struct session *session) {
    struct buffer text = BUFFER_EMPTY;
    if (session->connection->face == FACE_SENTINEL) {
        append_sentinel_sections(&text, session);
        reply_bulk(session->reply, buffer_span(&text)); /* Also in RESP3, as redis-sentinel does. */
    } else {
        append_sections(&text, session);
        reply_verbatim(session->reply, "txt", buffer_span(&text));
    }
    buffer_free(&text);
}

const struct command info_commands[] = {
    {
        .name = "info",
        .arity = -1,
        .flags = COMMAND_LOADING | COMMAND_STALE | COMMAND_ALL_WORKERS,
        .rules = RULE_SKIPS_WAL,
        .categories = CATEGORY_DANGEROUS,
        .session = info_command,
        .is_at_sentinel = true,
        .is_for_inspection = true,
        .group = "server",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Returns the server's state and counters.",
        .syntax = "[section ...]",
        .tips = COMMAND_TIPS("nondeterministic_output", "request_policy:all_shards",
                             "response_policy:special"),
    },
    {0},
};
