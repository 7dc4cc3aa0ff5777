#include "tools/diverged_servers.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "base/numbers.h"
#include "tools/diverged_parts.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* A smaller difference between two clocks may be an error of measurement. */
#define CLOCK_LAG_MS_MIN 1000

__attribute__((format(printf, 2, 3))) static bool fail(const struct diverged_servers *servers,
                                                       const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    buffer_format_arguments(servers->plan.report, format, arguments);
    va_end(arguments);
    return false;
}

void diverged_servers_print_report(const struct diverged_servers *servers) {
    struct buffer *report = servers->plan.report;
    if (report->length > 0) {
        fprintf(stderr, "tarn-log: %.*s\n", (int)report->length, report->bytes);
        buffer_clear(report);
    }
}

/* ---- servers ---- */

static struct resp_client_plan plan_of(const struct diverged_servers *servers,
                                       const struct diverged_server *server) {
    struct resp_client_plan plan = servers->plan;
    plan.host = server->address.host;
    plan.port = server->address.port;
    return plan;
}

static struct diverged_server *server_add(struct diverged_servers *servers,
                                          const struct server_address *address) {
    struct diverged_server *server = memory_alloc_zeroed(sizeof(*server));
    server->address = *address;
    servers->found = memory_realloc(servers->found, (servers->count + 1) * sizeof(server));
    servers->found[servers->count++] = server;
    return server;
}

/* Asks for unsharded databases and cross-slot transactions. Without them, replay still works for
 * sharded databases, so a refusal is no failure. */
static bool request_capabilities(const struct diverged_servers *servers,
                                 struct diverged_server *server) {
    static const char *const words[] = {"CLIENT", "CAPA", "databases", "cross-slot", NULL};
    struct resp_reply reply;
    if (!servers->is_cluster) {
        return true;
    }
    if (!resp_client_say(&server->client, words) || !resp_client_read(&server->client, &reply)) {
        return false;
    }
    if (span_starts_with(reply.text, span_of_string("NOPERM "))) {
        fprintf(stderr, "tarn-log: warning: without the permission +client|capa, replay is slow "
                        "and cannot restore unsharded databases\n");
    }
    return true;
}

/* Connects, unless the server is connected or has been unreachable. */
static bool server_connect(const struct diverged_servers *servers, struct diverged_server *server) {
    struct resp_client_plan plan = plan_of(servers, server);
    if (!transport_is_open(&server->client.exchange.transport) && !server->is_lost) {
        server->is_lost =
            !resp_client_open(&server->client, &plan) || !request_capabilities(servers, server);
        server->begins_late |= server->is_lost;
    }
    return !server->is_lost;
}

void diverged_servers_reconnect(const struct diverged_servers *servers,
                                struct diverged_server *server) {
    resp_client_close(&server->client);
    server_connect(servers, server);
}

struct diverged_server *diverged_servers_at(struct diverged_servers *servers,
                                            const struct server_address *address) {
    struct diverged_server *server = NULL;
    for (size_t i = 0; i < servers->count && server == NULL; i++) {
        const struct server_address *known = &servers->found[i]->address;
        if (known->port == address->port && strcmp(known->host, address->host) == 0) {
            server = servers->found[i];
        }
    }
    server = server == NULL ? server_add(servers, address) : server;
    return server_connect(servers, server) ? server : NULL;
}

struct diverged_server *diverged_servers_owner(struct diverged_servers *servers, uint16_t slot) {
    uint16_t owner = servers->primaries->owners[slot];
    return owner == PRIMARIES_NOBODY
               ? NULL
               : diverged_servers_at(servers, &servers->primaries->found[owner]);
}

/* ---- which primary has which slots ---- */

bool diverged_servers_ask(struct diverged_servers *servers, struct diverged_server *server) {
    static const char *const words[] = {"CLUSTER", "NODES", NULL};
    struct resp_reply reply;
    if (!servers->is_cluster) {
        primaries_of_one(servers->primaries, server->address.host, server->address.port);
        return true;
    }
    if (!server_connect(servers, server) || !resp_client_say(&server->client, words) ||
        !resp_client_read(&server->client, &reply)) {
        return false;
    }
    if (reply.kind != RESP_BULK) {
        return fail(servers, "the server rejected CLUSTER NODES: %.*s", (int)reply.text.length,
                    reply.text.bytes);
    }
    const struct server_address *address = &server->address;
    return primaries_read(servers->primaries, reply.text,
                          address->port == 0 ? SERVER_LOCAL_HOST : address->host) ||
           fail(servers, "%s reports no primaries in its cluster",
                server_name_of(address->host, address->port).text);
}

/* ---- their logs ---- */

/* A field of INFO replication; empty: there is none. */
static struct span field_of(struct span info, const char *name) {
    size_t length = strlen(name);
    while (info.length > 0) {
        const char *end = memchr(info.bytes, '\n', info.length);
        size_t line = end == NULL ? info.length : (size_t)(end - info.bytes);
        if (line > length && memcmp(info.bytes, name, length) == 0 && info.bytes[length] == ':') {
            size_t value = line - length - 1;
            const char *bytes = info.bytes + length + 1;
            return span_of(bytes, value > 0 && bytes[value - 1] == '\r' ? value - 1 : value);
        }
        line += end != NULL;
        info = span_of(info.bytes + line, info.length - line);
    }
    return span_of("", 0);
}

bool diverged_servers_measure(const struct diverged_servers *servers,
                              struct diverged_server *server) {
    static const char *const words[] = {"INFO", "server", "replication", NULL};
    struct resp_reply reply;
    if (!resp_client_say(&server->client, words) || !resp_client_read(&server->client, &reply)) {
        return false;
    }
    if (reply.kind == RESP_ERROR) {
        return fail(servers, "the server rejected INFO: %.*s", (int)reply.text.length,
                    reply.text.bytes);
    }
    if (!span_is(field_of(reply.text, "role"), "master")) {
        return fail(servers, "the server is not a primary");
    }
    uint64_t time_us;
    if (number_parse_unsigned(field_of(reply.text, "server_time_usec"), &time_us)) {
        server->clock_offset_ms = (int64_t)(time_us / 1000) - clock_wall_ms();
    }
    uint64_t first = 0; /* Redis counts from 1. */
    number_parse_unsigned(field_of(reply.text, "repl_backlog_first_byte_offset"), &first);
    server->log_first = first == 0 ? 0 : first - 1;
    return number_parse_unsigned(field_of(reply.text, "master_repl_offset"), &server->log_end) ||
           fail(servers, "the primary does not report master_repl_offset in INFO");
}

struct looking {
    const struct diverged_servers *servers;
    struct diverged_server *server;
};

/* Passes a record batch on. A slow clock is corrected, because it would make the WAL seem to begin
 * before the fork. A fast clock only makes replay more cautious. */
static bool frame_seen(void *context, const struct diverged_frame *frame) {
    const struct looking *looking = context;
    struct diverged_server *server = looking->server;
    struct diverged_frame seen = *frame;
    const int64_t lag_ms = looking->servers->successor->clock_offset_ms - server->clock_offset_ms;
    seen.time_ms += lag_ms < CLOCK_LAG_MS_MIN ? 0 : lag_ms;
    server->log_ms = server->log_ms == 0 ? seen.time_ms : server->log_ms;
    server->is_continuous |=
        frame->is_current && seen.time_ms < looking->servers->changes->begin_ms;
    seen.source = looking->servers->is_cluster ? &server->source : NULL;
    seen.is_elsewhere = !server->is_successor;
    return diverged_changes_seen(looking->servers->changes, &seen, looking->servers->plan.report);
}

/* With a log on disk the first frame that it ever had is the first thing that was written. */
static bool ask_whole(struct diverged_server *server) {
    static const char *const words[] = {"INFO", "persistence", NULL};
    struct resp_reply reply;
    if (!resp_client_say(&server->client, words) || !resp_client_read(&server->client, &reply)) {
        return false;
    }
    server->is_whole = server->log_first == 0 && span_is(field_of(reply.text, "aof_enabled"), "1");
    return true;
}

static bool log_open_first(struct diverged_servers *servers, struct diverged_server *server) {
    struct resp_client_plan plan = plan_of(servers, server);
    if (!ask_whole(server)) {
        return false;
    }
    server->has_log = true;
    return primary_log_open_first(&server->log, &plan, server->log_first);
}

/* Returns the server's slots by the topology. */
static struct slot_set slots_of(const struct primaries *primaries,
                                const struct diverged_server *server) {
    struct slot_set owned = {{0}};
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        const uint16_t owner = primaries->owners[slot];
        if (owner != PRIMARIES_NOBODY && primaries->found[owner].port == server->address.port &&
            strcmp(primaries->found[owner].host, server->address.host) == 0) {
            slot_set_add(&owned, slot);
        }
    }
    return owned;
}

/* Reads the server's WAL up to its current end. */
static bool log_read(struct diverged_servers *servers, struct diverged_server *server) {
    if (server->is_lost || !diverged_servers_measure(servers, server) ||
        (!server->has_log && !log_open_first(servers, server))) {
        return false;
    }
    if (server->is_successor && server->log_end < servers->fork.position) {
        return fail(servers,
                    "the primary's WAL ends at position %" PRIu64 ", before the divergence",
                    server->log_end);
    }
    server->source.owned = slots_of(servers->primaries, server);
    struct looking looking = {.servers = servers, .server = server};
    if (!primary_log_read(&server->log, server->log_end, frame_seen, &looking)) {
        return false;
    }
    if (servers->is_cluster) {
        diverged_changes_seen_all(servers->changes, &server->source);
    }
    return true;
}

/* Nothing that it wrote since the fork may be missing. */
static bool begins_late(const struct diverged_servers *servers,
                        const struct diverged_server *server) {
    int64_t fork_ms = servers->changes->begin_ms;
    return !server->is_whole && (server->log_ms == 0 || server->log_ms > fork_ms);
}

/* Reads the WAL of another shard's primary. A failure only makes that WAL incomplete. */
static void look_elsewhere(struct diverged_servers *servers, struct diverged_server *server) {
    const bool is_new = !server->has_log;
    server->is_unreadable = server->is_unreadable || !log_read(servers, server);
    server->begins_late |= server->is_unreadable || (is_new && begins_late(servers, server));
}

bool diverged_servers_look(struct diverged_servers *servers) {
    return log_read(servers, servers->successor);
}

/* Reads the WALs of the other shards. Returns whether they have all writes since the fork. */
static bool look_at_others(struct diverged_servers *servers) {
    bool knows_all = !servers->primaries->has_failed;
    for (size_t i = 0; i < servers->primaries->count; i++) {
        struct diverged_server *server =
            diverged_servers_at(servers, &servers->primaries->found[i]);
        if (server != NULL && !server->is_successor) {
            look_elsewhere(servers, server);
            servers->changes->transactions.has_other_failover |= !server->is_continuous;
        }
        knows_all &= server != NULL && !server->begins_late;
        diverged_servers_print_report(servers);
    }
    return knows_all;
}

/* Whether a key that belongs on this server may have been written on another shard. */
static bool has_moved(const struct diverged_entry *key, const struct diverged_server *server) {
    return server != NULL && (!server->is_successor || key->has_migrated);
}

/* Whether the WALs have every write to the key's slot on its way to this server, which owns or
 * imports the slot. Sets the key's later_exits. */
static bool covers_slot(struct diverged_servers *servers, const struct diverged_server *server,
                        struct diverged_entry *key) {
    const uint16_t slot = key->slot;
    const struct diverged_owners *owners = &servers->changes->owners;
    if (diverged_owners_is_importer(owners, &server->source, slot)) {
        server = diverged_servers_owner(servers, slot);
    }
    uint32_t exits = 0;
    const bool is_known =
        server != NULL && diverged_owners_are_known(owners, &server->source, slot, &exits);
    key->later_exits = is_known ? exits : 0;
    return is_known;
}

bool diverged_servers_check(struct diverged_servers *servers, const struct diverged_server *target,
                            const struct diverged_batch *batch) {
    struct diverged_changes *changes = servers->changes;
    if (!diverged_servers_look(servers)) {
        return false;
    }
    bool has_looked = batch == NULL && changes->transactions.count > 0;
    bool knows_all = has_looked && look_at_others(servers);
    changes->transactions.knows_other_shards |= knows_all;
    for (size_t i = 0; i < (batch == NULL ? changes->keys_count : batch->count); i++) {
        const size_t index = batch == NULL ? i : batch->keys[i];
        struct diverged_entry *key = &changes->keys[index];
        const struct diverged_server *server =
            target == NULL ? diverged_servers_owner(servers, key->slot) : target;
        key->may_have_left |= has_moved(key, server);
        if (!has_looked && key->may_have_left) {
            has_looked = true;
            knows_all = look_at_others(servers);
        }
        if (server == NULL) {
            diverged_changes_hold(changes, index, DIVERGED_UNSERVED);
        } else if ((has_moved(key, server) && !knows_all) ||
                   (key->may_have_left && !covers_slot(servers, server, key))) {
            diverged_changes_hold(changes, index, DIVERGED_UNKNOWN);
        }
    }
    return true;
}

/* ---- the one that took over ---- */

static enum primary_log_reach try_successor(struct diverged_servers *servers,
                                            struct diverged_server *server) {
    struct resp_client_plan plan = plan_of(servers, server);
    enum primary_log_reach reach = primary_log_open(&server->log, &plan, &servers->fork);
    server->has_log = reach == PRIMARY_LOG_HELD;
    if (server->has_log) {
        server->is_successor = true;
        server->source.is_successor = true;
        servers->successor = server;
    } else {
        primary_log_close(&server->log);
    }
    return reach;
}

/* Of those that cannot serve, one whose log has nothing to do with the fork says nothing. */
static bool find_successor(struct diverged_servers *servers) {
    struct buffer *report = servers->plan.report;
    size_t said = report->length;
    for (size_t i = 0; i < servers->primaries->count && servers->successor == NULL; i++) {
        struct diverged_server *server =
            diverged_servers_at(servers, &servers->primaries->found[i]);
        enum primary_log_reach reach =
            server == NULL ? PRIMARY_LOG_FAILED : try_successor(servers, server);
        if (servers->is_cluster && reach != PRIMARY_LOG_FOREIGN && reach != PRIMARY_LOG_HELD) {
            fail(servers, " (%s:%u). ", servers->primaries->found[i].host,
                 servers->primaries->found[i].port);
            said = report->length;
        } else if (servers->is_cluster) {
            report->length = said;
        }
    }
    if (servers->successor != NULL) {
        buffer_clear(report);
        return true;
    }
    return servers->is_cluster &&
           fail(servers,
                "Cannot replay: no primary in the cluster has the WAL written since the "
                "divergence. Use `tarn-log diverged export-aof` to export the writes as commands");
}

/* ---- begin and end ---- */

/* Learns whether the server is a cluster node, and which databases are sharded. If this is a
 * standalone port, changes the address to the node's regular port. */
static bool identify(struct diverged_servers *servers, struct diverged_server *server,
                     struct server_address *address) {
    static const char *const words[] = {"INFO", NULL};
    struct resp_reply reply;
    if (!resp_client_say(&server->client, words) || !resp_client_read(&server->client, &reply)) {
        return false;
    }
    if (reply.kind != RESP_BULK) {
        return fail(servers, "the server rejected INFO: %.*s", (int)reply.text.length,
                    reply.text.bytes);
    }
    primaries_read_address(field_of(reply.text, "tarn_node_address"), server->address.host,
                           address);
    servers->is_cluster = span_is(field_of(reply.text, "cluster_enabled"), "1");
    const struct span sharded = field_of(reply.text, "tarn_cluster_sharded_databases");
    if (!database_set_parse(&servers->sharded, &sharded, 1)) {
        /* Other servers have no unsharded databases. */
        database_set_fill(&servers->sharded, STORE_DATABASES_MAX);
    }
    return request_capabilities(servers, server);
}

bool diverged_servers_open(struct diverged_servers *servers) {
    struct server_address address = {.port = servers->plan.port};
    snprintf(address.host, sizeof(address.host), "%s", servers->plan.host);
    servers->primaries = memory_alloc_zeroed(sizeof(*servers->primaries));
    struct diverged_server *named = diverged_servers_at(servers, &address);
    if (named == NULL || !identify(servers, named, &address)) {
        return false;
    }
    struct diverged_server *asked = diverged_servers_at(servers, &address);
    if (asked == NULL || (asked != named && !identify(servers, asked, &address)) ||
        !diverged_servers_ask(servers, asked)) {
        return false;
    }
    return (servers->is_cluster || diverged_servers_measure(servers, asked)) &&
           find_successor(servers);
}

void diverged_servers_close(struct diverged_servers *servers) {
    for (size_t i = 0; i < servers->count; i++) {
        struct diverged_server *server = servers->found[i];
        if (server->has_log) {
            primary_log_close(&server->log);
        }
        resp_client_close(&server->client);
        buffer_free(&server->source.pending);
        memory_free(server);
    }
    memory_free(servers->found);
    memory_free(servers->primaries);
}
