#include "node/server/page/page_report.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "base/units.h"
#include "core/cluster/map/map.h"
#include "core/health/health_findings.h"
#include "node/server/page/json.h"
#include "node/server/page/page_edits.h"
#include "node/server/page/page_report_parts.h"
#include "node/server/web/web.h"
#include "node/server/web/web_login.h"
#include "node/snapshot/replication.h"

#include <math.h>

#define PER_MILLE 1000

/* The fields of INFO that the page shows. */
static const char *const info_names[] = {
    "aof_enabled",
    "evicted_keys",
    "keyspace_hits",
    "keyspace_misses",
    "loading",
    "master_host",
    "master_link_status",
    "master_port",
    "maxmemory",
    "maxmemory_policy",
    "mem_not_counted_for_evict",
    "role",
    "tarn_cold_bytes",
    "tarn_cold_dead_bytes",
    "tarn_cold_file_bytes",
    "tarn_cold_keys",
    "tarn_cold_share_bytes",
    "tarn_cold_status",
    "tarn_commit",
    "tarn_compressed_bytes",
    "tarn_compressed_keys",
    "tarn_compressed_original_bytes",
    "tarn_compression_enabled",
    "tarn_compression_saved_bytes",
    "tarn_disk_log_bytes",
    "tarn_double_memory_hit_perc",
    "tarn_maxmemory_percent",
    "tarn_memory_limit",
    "tarn_memory_limit_used",
    "tarn_misses_recently_evicted_perc",
    "tarn_undo_earliest_ms",
    "tarn_site_candidate",
    "tarn_site_lag_bytes",
    "tarn_site_lag_ms",
    "tarn_undo_reach_seconds",
    "tarn_undo_window_seconds",
    "tarn_version",
    "tcp_port",
    "uptime_in_seconds",
    "used_memory",
    /* The web UI of a 0.5.0 node judges other nodes by these. */
    "aof_last_write_status",
    "rdb_last_bgsave_status",
    "tarn_files_missing",
    "tarn_log_is_at_max",
};

bool page_command_is_offered(const struct command_entry *command) {
    const struct command_entry *top = command->parent == NULL ? command : command->parent;
    return !top->is_off && top->new_name == NULL;
}

bool page_viewer_may(const struct page_viewer *viewer, const char *full_name) {
    return page_command_is_offered(
               command_table_named(viewer->server->node.commands, span_of_string(full_name))) &&
           web_may_run(viewer->server, viewer->user, full_name);
}

static void write_finding(void *out, const struct health_finding *finding) {
    json_open(out, NULL, '{');
    json_text(out, "code", finding->code);
    json_text(out, "severity", health_severity_name(finding->severity));
    json_bool(out, "concerns_cluster", finding->concerns_cluster);
    json_bytes(out, "title", finding->title);
    json_bytes(out, "detail", finding->detail);
    json_bytes(out, "advice", finding->advice);
    json_close(out, '}');
}

static void write_health(const struct page_viewer *viewer, struct buffer *out) {
    const struct health_facts facts =
        survey_health_facts(viewer->survey, web_disk_space(viewer->server->web));
    json_open(out, "health", '[');
    health_find(&facts, write_finding, out);
    json_close(out, ']');
}

static void write_info(const struct page_viewer *viewer, struct buffer *out) {
    json_open(out, "info", '{');
    for (size_t i = 0; i < sizeof(info_names) / sizeof(info_names[0]); i++) {
        const struct span value = survey_field(viewer->survey, info_names[i]);
        if (value.bytes != NULL) {
            json_bytes(out, info_names[i], value);
        }
    }
    json_close(out, '}');
    json_number(out, "stuck_ms", (uint64_t)survey_stuck_ms(viewer->survey));
}

/* Writes the room in `dir`, and the time of the snapshot. The file tells that time: LASTSAVE begins
 * anew at each start, and leaves out the snapshots that the log's growth causes. */
static void write_disk(const struct page_viewer *viewer, struct buffer *out) {
    const struct disk_space space = web_disk_space(viewer->server->web);
    if (space.size_bytes != 0) {
        json_open(out, "disk", '{');
        json_number(out, "size_bytes", space.size_bytes);
        json_number(out, "free_bytes", space.free_bytes);
        json_close(out, '}');
    }
    json_number(out, "snapshot_ms", (uint64_t)space.file_modified_s * MS_PER_SECOND);
}

static void write_replicas(struct replication *replication, struct buffer *out) {
    struct replication_link *links = memory_alloc(REPLICATION_LINKS_MAX * sizeof(*links));
    const uint32_t count = replication_links_read(replication, links);
    const uint64_t end = replication_log_end(replication);
    json_open(out, "replicas", '[');
    for (uint32_t i = 0; i < count; i++) {
        const struct feed_figures *feed = &links[i].figures;
        char id[MAP_ID_TEXT_BYTES];
        json_open(out, NULL, '{');
        json_text(out, "id", map_id_format(id, feed->node_id));
        json_text(out, "host", links[i].address);
        json_number(out, "port", links[i].port);
        json_bool(out, "follows", feed->follows);
        json_number(out, "lag_bytes", end > feed->applied ? end - feed->applied : 0);
        json_number(out, "lag_ms", page_lag_ms(feed));
        json_close(out, '}');
    }
    json_close(out, ']');
    memory_free(links);
}

static void write_hot_keys(const struct page_viewer *viewer, struct buffer *out) {
    json_open(out, "hot_keys", '[');
    for (size_t i = 0; i < viewer->survey->hot_keys_count; i++) {
        const struct hot_key *key = &viewer->survey->hot_keys[i];
        json_open(out, NULL, '{');
        if (hot_key_is_readable(key, viewer->user)) {
            json_bytes(out, "name", span_of(key->name, key->length));
        }
        json_bool(out, "is_cut", key->is_cut);
        json_number(out, "database", key->database);
        json_number(out, "slot", key->slot);
        json_number(out, "per_second", (uint64_t)llround(key->per_second));
        json_number(out, "per_mille", (uint64_t)llround(key->share * PER_MILLE));
        json_close(out, '}');
    }
    json_close(out, ']');
}

/* Writes a row for each node to which this node has forwarded requests. */
static void write_forwarding(const struct survey *survey, struct buffer *out) {
    size_t count = 0;
    const struct forward_peer *peers = forward_tally_peers(&survey->tally.forwarding, &count);
    json_open(out, "forwarding", '[');
    for (size_t i = 0; i < count; i++) {
        const struct forward_traffic *traffic = &peers[i].traffic;
        char id[MAP_ID_TEXT_BYTES];
        json_open(out, NULL, '{');
        json_text(out, "id", map_id_format(id, peers[i].id));
        json_text(out, "state", forward_peer_state_name(peers[i].state));
        json_text(out, "trouble", peers[i].trouble);
        json_number(out, "requests", traffic->requests);
        json_number(out, "bytes", traffic->sent_bytes + traffic->received_bytes);
        json_number(out, "round_trip_us", forward_traffic_round_trip_us(traffic));
        json_close(out, '}');
    }
    json_close(out, ']');
}

/* Writes the clients that lose the most time to strict ordering. */
static void write_ordering_losses(const struct page_viewer *viewer, struct buffer *out) {
    static const struct ordering_client hidden = {};
    const struct survey *survey = viewer->survey;
    const bool shows_clients = page_viewer_may(viewer, "client|list");
    struct ordering_loss top[ORDERING_REPORTED_MAX];
    const size_t count =
        ordering_losses_rank(buffer_span(&survey->tally.forwarding.ordering_losses), top);
    json_open(out, "ordering_losses", '[');
    for (size_t i = 0; i < count; i++) {
        const struct ordering_client *client = shows_clients ? &top[i].client : &hidden;
        json_open(out, NULL, '{');
        json_text(out, "name", client->name);
        json_text(out, "library", client->library);
        json_text(out, "host", client->host);
        json_number(out, "waits", top[i].cost.waits);
        json_number(out, "lost_us", top[i].cost.lost_us);
        json_close(out, '}');
    }
    json_close(out, ']');
}

/* Writes the fields that a group of clients shares with the sum of the remaining groups. */
static void write_client_amounts(const struct client_group *group, struct buffer *out) {
    json_number(out, "connections", group->connections);
    json_number(out, "blocked", group->blocked);
    json_number(out, "bytes", group->memory_bytes);
    json_number(out, "per_minute",
                (uint64_t)llround(group->commands_per_second * SECONDS_PER_MINUTE));
}

/* Writes a row for each group of clients. A last row without names has the remaining ones. */
static void write_clients(const struct client_groups *groups, struct buffer *out) {
    size_t count = 0;
    const struct client_group *rows = client_groups_rows(groups, &count);
    json_open(out, "clients", '[');
    for (size_t i = 0; i < count; i++) {
        json_open(out, NULL, '{');
        page_write_identity(&rows[i].identity, out);
        if (rows[i].last_command != NULL) {
            json_text(out, "command", rows[i].last_command->full_name);
        } else if (rows[i].sent_unknown) {
            json_bool(out, "sent_unknown", true);
        }
        write_client_amounts(&rows[i], out);
        json_close(out, '}');
    }
    if (groups->others.connections > 0) {
        json_open(out, NULL, '{');
        write_client_amounts(&groups->others, out);
        json_close(out, '}');
    }
    json_close(out, ']');
}

/* Writes the changes of the period that the samples cover. A browser asks for many samples at
 * first, and then gets the older changes too. */
static void write_changes(const struct page_viewer *viewer, uint32_t samples, struct buffer *out) {
    const struct page_changes_query query = {
        .since_ms = (uint64_t)clock_wall_ms() - (uint64_t)samples * PAGE_PERIOD_MS,
        .count_min = samples,
        .shows_text = {[PAGE_CHANGE_OPTION] = page_viewer_may(viewer, "config|get"),
                       [PAGE_CHANGE_USER] = page_viewer_may(viewer, "acl|users")},
    };
    page_changes_write(viewer->changes, &query, out);
}

/* Writes the pending edits, and has them renewed for the next report. A renewal would keep the main
 * thread waiting for a stuck worker. */
static void write_edits(const struct page_viewer *viewer, struct buffer *out) {
    struct page_edits *edits = web_edits(viewer->server->web);
    page_edits_write(edits, page_viewer_may(viewer, "config|pending"), out);
    if (survey_stuck_ms(viewer->survey) == 0) {
        page_edits_request(edits);
    }
}

/* Writes the names of the nodes that cannot report their own. The serving node may lack them,
 * because it keeps its old cluster-peers until it restarts. */
static void write_unreachable_names(const struct page_viewer *viewer, struct buffer *out) {
    const struct survey *survey = viewer->survey;
    json_open(out, "unreachable_names", '{');
    for (uint16_t i = 0; i < survey->map->nodes_count; i++) {
        if (i != survey->myself &&
            (!survey->peers[i].is_connected || survey->peers[i].is_suspected)) {
            char id[MAP_ID_TEXT_BYTES];
            const struct map_node *node = &survey->map->nodes[i];
            json_text(out, map_id_format(id, node->id), page_name_of(viewer->names, node));
        }
    }
    json_close(out, '}');
}

void page_report_node(const struct page_viewer *viewer, const struct page_history *history,
                      uint32_t samples, struct buffer *out) {
    const struct survey *survey = viewer->survey;
    char id[MAP_ID_TEXT_BYTES] = "";
    if (survey->map != NULL) {
        map_id_format(id, survey->map->nodes[survey->myself].id);
    }
    json_open(out, NULL, '{');
    json_text(out, "kind", "node");
    json_text(out, "id", id);
    json_number(out, "now_ms", (uint64_t)clock_wall_ms());
    if (web_may_run(viewer->server, viewer->user, "info")) { /* As for /metrics. */
        write_info(viewer, out);
        if (survey->map != NULL) {
            json_text(out, "peer_name",
                      page_name_of(viewer->names, &survey->map->nodes[survey->myself]));
        }
        write_health(viewer, out);
        write_disk(viewer, out);
        page_history_write_samples(history, samples, out);
        write_replicas(viewer->server->replication, out);
        write_hot_keys(viewer, out);
        write_forwarding(survey, out);
        write_ordering_losses(viewer, out);
        write_changes(viewer, samples, out);
        write_edits(viewer, out);
        page_traffic_write(viewer->traffic, viewer->server->node.commands, out);
        page_write_error_samples(viewer, out);
        page_write_running_scripts(viewer, out);
        page_write_indexes(viewer, out);
        if (page_viewer_may(viewer, "client|list")) {
            json_bool(out, "are_clients_pending", !survey->has_clients);
            write_clients(&survey->tally.clients, out);
        }
    }
    if (survey->map != NULL && page_viewer_may(viewer, "cluster|nodes")) {
        write_unreachable_names(viewer, out);
    }
    if (survey->map != NULL && page_viewer_may(viewer, "cluster|slot-stats")) {
        page_history_write_slots(history, out);
    }
    if (viewer->events != NULL &&
        (survey->map == NULL || page_viewer_may(viewer, "cluster|nodes"))) {
        page_events_write(viewer->events, out);
    }
    page_write_slow_commands(viewer, out);
    json_close(out, '}');
    buffer_append_byte(out, '\n');
}
