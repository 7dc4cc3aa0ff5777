/* The report of the cluster, as this node sees it. */
#include "node/server/page/page_report.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "core/cluster/map/map_moves.h"
#include "core/cluster/map/map_sites.h"
#include "node/config/parts.h"
#include "node/server/page/json.h"
#include "node/worker/request/script_evidence.h"

static void write_id(struct buffer *out, const char *name, const unsigned char id[MAP_ID_BYTES]) {
    char text[MAP_ID_TEXT_BYTES];
    json_text(out, name, map_id_format(text, id));
}

/* Writes what the topology and the cluster bus say about one node. */
static void write_node(const struct page_viewer *viewer, uint16_t index, struct buffer *out) {
    const struct map *map = viewer->survey->map;
    const struct map_peer *peer = &viewer->survey->peers[index];
    const struct map_node *node = &map->nodes[index];
    const char *name = node->facts.human_name;
    json_open(out, NULL, '{');
    write_id(out, "id", node->id);
    json_text(out, "host", map_facts_host(&node->facts));
    json_number(out, "port", map_facts_port(&node->facts, false));
    json_text(out, "name", name[0] == MAP_NAMED_MARK ? name + 1 : name);
    json_text(out, "peer_name", page_name_of(viewer->names, node));
    json_text(out, "zone", node->facts.zone);
    json_number(out, "shard", node->shard);
    json_bool(out, "is_primary", map_is_primary(map, index));
    json_bool(out, "is_in_sync", node->is_in_sync);
    json_bool(out, "has_failed", node->has_failed);
    json_bool(out, "is_spare", node->listing.is_spare);
    json_bool(out, "has_standalone_port", map_ports_have_standalone(&node->ports));
    json_bool(out, "has_sentinel_port", map_ports_have_sentinel(&node->ports));
    json_bool(out, "is_reached", peer->is_connected && !peer->is_suspected);
    json_bool(out, "is_loading", peer->is_loading);
    if (map_has_standby(map)) {
        json_text(out, "site", map_site_name(map, node->site));
        json_bool(out, "is_standby", map_is_standby(map, index));
        json_bool(out, "is_complete", node->is_complete || node->is_in_sync);
    }
    json_close(out, '}');
}

/* Writes the sites, if there are two. */
static void write_sites(const struct map *map, struct buffer *out) {
    if (map_has_standby(map)) {
        json_open(out, "sites", '{');
        json_text(out, "home", map_site_name(map, map->sites.home));
        json_text(out, "standby", map_site_name(map, !map->sites.home));
        json_bool(out, "is_switching", map->sites.is_switching);
        json_close(out, '}');
    }
}

static void write_nodes(const struct page_viewer *viewer, struct buffer *out) {
    json_open(out, "nodes", '[');
    for (uint16_t i = 0; i < viewer->survey->map->nodes_count; i++) {
        write_node(viewer, i, out);
    }
    json_close(out, ']');
}

/* Writes the letter of each shard, as a number and as text. */
static void write_letters(const struct map *map, const struct page_letters *letters,
                          struct buffer *out) {
    json_open(out, "letters", '[');
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        char text[PAGE_LETTER_TEXT_BYTES];
        json_open(out, NULL, '[');
        json_number(out, NULL, letters->of_shard[shard]);
        json_text(out, NULL, page_letter_format(text, letters->of_shard[shard]));
        json_close(out, ']');
    }
    json_close(out, ']');
}

/* Writes [first, last, shard] for each run of slots with one owner. */
static void write_owners(const struct map *map, struct buffer *out) {
    json_open(out, "owners", '[');
    for (uint32_t first = 0, end = 0; first < SLOTS; first = end) {
        const uint16_t owner = map->slots[first].owner;
        while (end < SLOTS && map->slots[end].owner == owner) {
            end++;
        }
        if (owner != MAP_NOBODY) {
            json_open(out, NULL, '[');
            json_number(out, NULL, first);
            json_number(out, NULL, end - 1);
            json_number(out, NULL, owner);
            json_close(out, ']');
        }
    }
    json_close(out, ']');
}

static void write_ranges(struct buffer *out, const char *name, const struct slot_set *slots) {
    json_open(out, name, '[');
    for (uint32_t first = 0; (first = slot_set_next(slots, first)) < SLOTS;) {
        const uint32_t end = slot_set_next_missing(slots, first);
        json_open(out, NULL, '[');
        json_number(out, NULL, first);
        json_number(out, NULL, end - 1);
        json_close(out, ']');
        first = end;
    }
    json_close(out, ']');
}

/* Writes the slots that a tool moves key by key, with CLUSTER SETSLOT and MIGRATE. */
static void write_marked(const struct map *map, struct buffer *out) {
    struct slot_set marked = {.bits = {0}};
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        if (map->slots[slot].migrating_to != MAP_NOBODY ||
            map->slots[slot].importer != MAP_NOBODY) {
            slot_set_add(&marked, slot);
        }
    }
    write_ranges(out, "marked", &marked);
}

static void write_move(const struct map_move *move, struct buffer *out) {
    static const char *const states[] = {
        [MAP_MOVE_RUNNING] = "running",
        [MAP_MOVE_COMPLETED] = "completed",
        [MAP_MOVE_FAILED] = "failed",
        [MAP_MOVE_CANCELLED] = "cancelled",
    };
    json_open(out, NULL, '{');
    write_id(out, "source", move->source_node);
    write_id(out, "target", move->target_node);
    json_text(out, "state", states[move->state]);
    json_bool(out, "is_balancing", move->is_balancing);
    json_number(out, "slots", slot_set_count(&move->slots));
    json_number(out, "slots_left", slot_set_count(&move->left));
    if (move->state == MAP_MOVE_RUNNING) {
        write_ranges(out, "left", &move->left);
    }
    json_number(out, "bytes", move->bytes);
    json_number(out, "updated_ms", move->updated_ms);
    json_text(out, "error", move->state == MAP_MOVE_COMPLETED ? "" : move->error);
    json_close(out, '}');
}

static void write_health(const struct survey *survey, struct buffer *out) {
    json_bool(out, "is_ok", span_is(survey_field(survey, "cluster_state"), "ok"));
    json_bytes(out, "leader", survey_field(survey, "tarn_cluster_leader"));
}

/* Writes one unsafe script. A truncated sample key is marked by true. */
static void write_script(const struct unsafe_script *script, bool is_failing, struct buffer *out) {
    json_open(out, NULL, '{');
    json_text(out, "name", script->name);
    json_number(out, "database", script->access.database);
    json_bool(out, "is_failing", is_failing);
    json_open(out, "keys", '[');
    for (size_t i = 0; i < script->access.key_count; i++) {
        const struct unsafe_key *key = &script->access.keys[i];
        json_open(out, NULL, '[');
        json_bytes(out, NULL, span_of(key->bytes, key->length));
        json_bool(out, NULL, key->is_truncated);
        json_close(out, ']');
    }
    json_close(out, ']');
    json_close(out, '}');
}

/* Writes how many scripts are at risk and failing, and lists them if the viewer may see them. */
static void write_scripts(const struct page_viewer *viewer, struct buffer *out) {
    struct script_evidence *evidence = viewer->server->node.cluster->evidence;
    json_number(out, "unsafe_scripts", atomic_load(&evidence->at_risk_count));
    json_number(out, "failing_scripts", atomic_load(&evidence->failing_count));
    if (!page_viewer_may(viewer, "cluster|unsafe-scripts")) {
        return;
    }
    const struct map *map = viewer->survey->map;
    const uint64_t now_ms = (uint64_t)clock_wall_ms();
    struct unsafe_scripts *table = script_evidence_read(evidence, viewer->user);
    json_open(out, "scripts", '[');
    for (size_t i = 0; i < table->count; i++) {
        const struct unsafe_script *script = &table->items[i];
        if (unsafe_script_is_at_risk(script, map)) {
            write_script(script, unsafe_script_is_failing(script, map, now_ms), out);
        }
    }
    json_close(out, ']');
    memory_free(table);
}

void page_report_cluster(const struct page_viewer *viewer, const struct page_letters *letters,
                         struct buffer *out) {
    const struct map *map = viewer->survey->map;
    json_open(out, NULL, '{');
    json_text(out, "kind", "cluster");
    write_health(viewer->survey, out);
    write_scripts(viewer, out);
    if (page_viewer_may(viewer, "cluster|nodes")) {
        write_nodes(viewer, out);
        write_sites(map, out);
        write_letters(map, letters, out);
        write_owners(map, out);
        write_marked(map, out);
        json_number(out, "spread_databases", map->sharded.prefix);
        struct buffer sharded = BUFFER_EMPTY;
        database_set_format(&map->sharded, &sharded);
        buffer_append_byte(&sharded, '\0');
        json_text(out, "sharded_databases", sharded.bytes);
        buffer_free(&sharded);
        json_bool(out, "is_anchored", map->is_anchored);
    }
    if (page_viewer_may(viewer, "cluster|getslotmigrations")) {
        json_open(out, "moves", '[');
        for (uint16_t i = map->moves_count; i > 0; i--) {
            write_move(&map->moves[i - 1], out);
        }
        json_close(out, ']');
    }
    json_close(out, '}');
    buffer_append_byte(out, '\n');
}
