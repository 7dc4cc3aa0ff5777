#include "node/cluster/cluster.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/io/thread.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/random.h"
#include "base/units.h"
#include "core/cluster/map/map_databases.h"
#include "core/cluster/map/map_peers.h"
#include "core/cluster/map/map_sites.h"
#include "core/cluster/map/site_scope.h"
#include "core/cluster/member/formats/member_file.h"
#include "core/commands/catalog_changes.h"
#include "core/store/hidden_slots.h"
#include "core/store/slot_memory.h"
#include "core/store/spread_keys.h"
#include "core/transactions/participation.h"
#include "node/cluster/cluster_answers.h"
#include "node/cluster/cluster_databases.h"
#include "node/cluster/cluster_leftovers.h"
#include "node/cluster/cluster_member.h"
#include "node/cluster/cluster_publications.h"
#include "node/cluster/cluster_role.h"
#include "node/cluster/cluster_scripts.h"
#include "node/cluster/member_options.h"
#include "node/cluster/sentinel.h"
#include "node/cluster/transfer_notes.h"
#include "node/config/parts.h"
#include "node/forwarding/connectivity.h"
#include "node/moves/moves.h"
#include "node/replication/following/replica.h"
#include "node/snapshot/replication.h"
#include "node/worker/admission/pin_waits.h"
#include "node/worker/admission/turn_keeper.h"
#include "node/worker/connection/gate.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/running/blocking.h"
#include "node/worker/slots/slot_load.h"
#include "node/worker/slots/slot_notices.h"
#include "node/worker/state/read_leases.h"
#include "node/worker/state/worker.h"
#include "node/worker/store/notes.h"
#include "node/worker/tick/worker_setup.h"
#include "node/worker/tracking/tracking.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sysexits.h>

/* How often the part gets a step, whatever happens. */
#define STEP_PERIOD_MS 1000
#define LINK_SILENCE_MS_MIN 1000
/* An empty file in CLUSTER_FOLDER. Without it the log may be of a version that wrote no slots
 * notes, and the shard may have got any slot in the middle of that log. */
#define NOTES_MARK "slots-noted"
/* An empty file in CLUSTER_FOLDER that tells a removed node from a new one after a restart. */
#define REMOVAL_MARK "removed"
/* An empty file in CLUSTER_FOLDER that exists while the node has stray keys (cluster_strays.h). */
#define STRAYS_MARK "stray-keys"

/* ---- what the options say ---- */

static uint16_t port_of(int64_t announced, int64_t own) {
    return (uint16_t)(announced != 0 ? announced : own);
}

/* Reads the addresses, ports and other facts that this node announces to the cluster. */
static void facts_read(const struct cluster_seat *seat, struct map_facts *facts) {
    const struct cluster_options *options = &seat->server->options->cluster;
    *facts = (struct map_facts){
        .port = port_of(options->announce_port, seat->server->options->server.port),
        .tls_port = port_of(options->announce_tls_port, seat->server->options->tls.port),
        .bus_port = port_of(options->announce_bus_port, seat->bus_port),
    };
    if (strlen(options->announce_ip) < sizeof(facts->ip)) {
        snprintf(facts->ip, sizeof(facts->ip), "%s", options->announce_ip);
        snprintf(facts->hostname, sizeof(facts->hostname), "%s", options->announce_hostname);
        snprintf(facts->human_name, sizeof(facts->human_name), "%s",
                 options->announce_human_nodename);
    } else {
        snprintf(facts->hostname, sizeof(facts->hostname), "%s", options->announce_ip);
        snprintf(facts->human_name, sizeof(facts->human_name), "%c%s", MAP_NAMED_MARK,
                 options->announce_human_nodename);
    }
    snprintf(facts->zone, sizeof(facts->zone), "%s", options->availability_zone);
}

/* A port that is not open is not announced. */
static uint16_t open_port_of(int64_t announced, int64_t own) {
    return own == 0 ? 0 : port_of(announced, own);
}

struct map_ports cluster_announced_ports(const struct options *options) {
    const struct cluster_options *cluster = &options->cluster;
    return (struct map_ports){
        .standalone = open_port_of(cluster->announce_standalone_port, cluster->standalone_port),
        .standalone_tls =
            open_port_of(cluster->announce_standalone_tls_port, options->tls.standalone_port),
        .sentinel = open_port_of(cluster->announce_sentinel_port, cluster->sentinel_port),
        .sentinel_tls =
            open_port_of(cluster->announce_sentinel_tls_port, options->tls.sentinel_port),
        .replica = open_port_of(cluster->announce_replica_port, cluster->replica_port),
        .replica_tls = open_port_of(cluster->announce_replica_tls_port, options->tls.replica_port),
    };
}

/* Derives the settings of the cluster bus from the options. */
static void links_read(const struct options *options, struct cluster_links_settings *settings) {
    int64_t timeout_ms = options->cluster.node_timeout_ms;
    int64_t waiting_max = options->cluster.link_sendbuf_limit;
    const struct member_timing timing = member_timing_of((uint64_t)timeout_ms);
    *settings = (struct cluster_links_settings){
        .wants_tls = options->tls.cluster,
        .has_tls_port = options->tls.port != 0,
        .allows_anybody = options->cluster.allow_unauthenticated_nodes,
        .silence_ms =
            timeout_ms < LINK_SILENCE_MS_MIN / 2 ? LINK_SILENCE_MS_MIN : 2 * (uint64_t)timeout_ms,
        .extra_ms = timing.extra_ms,
        .dial_extra_ms = timing.dial_extra_ms,
        .waiting_bytes_max = waiting_max == 0 ? LINKS_WAITING_BYTES_MAX : (size_t)waiting_max,
    };
    snprintf(settings->secret, sizeof(settings->secret), "%s", options->cluster.secret);
    snprintf(settings->alternate_secret, sizeof(settings->alternate_secret), "%s",
             options->cluster.alternate_secret);
    snprintf(settings->source_ip, sizeof(settings->source_ip), "%s",
             options->server.bind_source_addr);
}

/* Collects the options that the cluster thread needs. */
void cluster_settings_read(const struct cluster_seat *seat, struct cluster_settings *settings) {
    ASSERT(node_is_stopped(&seat->server->node));
    *settings = (struct cluster_settings){.member = member_options_read(seat->server->options)};
    settings->member.ports = cluster_announced_ports(seat->server->options);
    facts_read(seat, &settings->facts);
    links_read(seat->server->options, &settings->links);
    settings->replicates_with_tls = seat->server->options->tls.replication;
    settings->links.trials = seat->trials;
    settings->links.tls =
        tls_options_are_on(&seat->server->options->tls) ? seat->server->node.tls : NULL;
}

/* ---- what the workers see ---- */

/* While nobody leads, the map cannot show that a primary has failed. */
static bool is_covered(const struct cluster_seat *seat) {
    bool is_required = seat->server->options->cluster.require_full_coverage;
    return map_is_ok(seat->face.map, is_required) &&
           !(is_required && atomic_load(&seat->lacks_owner));
}

static void propose_for_move(void *seat, const struct map_change *change) {
    cluster_claims_propose(seat, change);
}

/* Gives the threads of moves the map that the workers see, and the options. */
static void show_to_moves(struct cluster_seat *seat) {
    const struct options *options = seat->server->options;
    struct moves_cluster cluster = {
        .map = seat->face.map,
        .node_timeout_ms = (uint64_t)options->cluster.node_timeout_ms,
        .wants_tls = options->tls.cluster,
        .propose = propose_for_move,
        .context = seat,
    };
    memcpy(cluster.node, seat->id, MAP_ID_BYTES);
    moves_show(seat->server->replicator->moves, &cluster);
}

/* Whether this node is a remote replica that may serve reads. Only a complete node is sure to have
 * the slots that its topology shows. */
static bool has_site_copy(const struct cluster_seat *seat) {
    return seat->face.map->nodes[seat->face.myself].is_complete &&
           atomic_load(&seat->has_whole_data) && !atomic_load(&seat->is_fenced) &&
           (seat->server->options->worker.replica_serve_stale_data ||
            !atomic_load(&seat->lacks_primary));
}

/* Classifies the node for health checks. */
static enum cluster_standing standing_of(const struct cluster *face) {
    const struct map_node *node = &face->map->nodes[face->myself];
    if (face->map->slots_owned == 0) {
        return STANDING_NO_CLUSTER;
    }
    if (face->is_primary) {
        return face->map->shards[node->shard].slots > 0 ? STANDING_OWNER : STANDING_EMPTY;
    }
    if (face->state.has_site_copy) {
        return STANDING_SITE_COPY;
    }
    return node->is_in_sync && !node->has_failed ? STANDING_IN_SYNC : STANDING_OUT_OF_SYNC;
}

/* Implements cluster.is_outdated. */
static bool is_outdated(struct cluster *face, const unsigned char id[MAP_ID_BYTES]) {
    struct cluster_seat *seat = LIST_ENTRY(face, struct cluster_seat, face);
    mutex_lock(&seat->mutex);
    const uint16_t place = map_find(seat->peers_map, id);
    const bool is_refused = place != MAP_NOBODY && seat->peers[place].is_outdated;
    mutex_unlock(&seat->mutex);
    return is_refused;
}

/* Renews all state that follows from the map and the options. Under a stop. */
static void state_settle(struct cluster_seat *seat) {
    const struct cluster_options *options = &seat->server->options->cluster;
    struct cluster *face = &seat->face;
    face->is_outdated = is_outdated;
    face->endpoint = (enum map_endpoint)options->preferred_endpoint_type;
    face->allows_cross_slot = options->allow_cross_slot;
    face->awaits_peers = options->peers.count > 0 && map_awaits_peers(face->map);
    face->pin_timeout_ms = options->node_timeout_ms < PIN_TIMEOUT_MS_MIN ? PIN_TIMEOUT_MS_MIN
                                                                         : options->node_timeout_ms;
    face->link_extra_ms = member_timing_of((uint64_t)options->node_timeout_ms).extra_ms;
    const bool is_fenced = atomic_load(&seat->is_fenced);
    face->state = (struct redirect_state){
        .is_ok = is_covered(seat) && !is_fenced,
        .lacks_leader = atomic_load(&seat->lacks_leader),
        .lacks_primary = atomic_load(&seat->lacks_primary),
        .lacks_primaries = !map_has_majority(face->map),
        .is_held_up = options->require_full_coverage && atomic_load(&seat->is_held_up),
        .allows_reads_when_down = options->allow_reads_when_down && !is_fenced,
        .allows_pubsub_when_down = options->allow_pubsubshard_when_down,
        .is_fenced = is_fenced,
        .has_site_copy = has_site_copy(seat),
    };
    atomic_store(&seat->standing, (int)standing_of(face));
    if (read_leases_follow_map(face, options->replica_reads == REPLICA_READS_LEASE &&
                                         !site_scope_reads_locally(face->map, face->myself))) {
        worker_configure_all(&seat->server->node);
    }
    blocking_redirect_all(&seat->server->node);
    show_to_moves(seat);
    sentinel_publish_events(seat);
    atomic_fetch_add(&seat->shown_version, 1);
}

/* What is known of the nodes goes over to the new map's order. */
static void peers_follow(struct cluster_seat *seat, const struct map *before,
                         const struct map *map) {
    struct map_peer *peers = memory_alloc_zeroed(map->nodes_count * sizeof(*peers));
    mutex_lock(&seat->mutex);
    for (uint16_t i = 0; before != NULL && i < before->nodes_count && i < seat->peers_count; i++) {
        uint16_t place = map_find(map, before->nodes[i].id);
        if (place != MAP_NOBODY) {
            peers[place] = seat->peers[i];
        }
    }
    memory_free(seat->peers);
    seat->peers = peers;
    seat->peers_map = map;
    seat->peers_count = map->nodes_count;
    mutex_unlock(&seat->mutex);
}

/* Who is in the map no more, is remembered for a while. */
static void note_forgotten(struct cluster_seat *seat, const struct map *before,
                           const struct map *map) {
    for (uint16_t i = 0; before != NULL && i < before->nodes_count; i++) {
        if (map_find(map, before->nodes[i].id) == MAP_NOBODY) {
            uint64_t place = seat->forgotten_count++ % CLUSTER_FORGOTTEN_KEPT;
            memcpy(seat->forgotten[place], before->nodes[i].id, MAP_ID_BYTES);
        }
    }
}

bool cluster_was_forgotten(const struct cluster_seat *seat, struct span id) {
    unsigned char bytes[MAP_ID_BYTES];
    if (!map_id_parse(id, bytes)) {
        return false;
    }
    for (uint64_t i = 0; i < seat->forgotten_count && i < CLUSTER_FORGOTTEN_KEPT; i++) {
        if (memcmp(seat->forgotten[i], bytes, MAP_ID_BYTES) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_our_slot(const void *context, uint16_t slot) {
    const struct cluster *face = context;
    return face->map->slots[slot].owner == face->map->nodes[face->myself].shard;
}

/* Who listens to a shard channel whose slot went is told. */
static void listeners_follow(const struct cluster_seat *seat) {
    const struct node *node = &seat->server->node;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        pubsub_leave_slots(node->workers[i], is_our_slot, &seat->face);
    }
}

/* The loading flag covers the moment at startup when the WAL is open, but node_is_led() is not yet
 * true. */
bool cluster_has_loaded(const struct cluster_seat *seat) {
    return !node_has_flag(&seat->server->node, NODE_IS_LOADING) &&
           atomic_load(&seat->server->saving) != NULL;
}

/* Whether the node has loaded its data, and follows no other node. */
static bool leads_itself(const struct cluster_seat *seat) {
    return cluster_has_loaded(seat) && !node_is_led(&seat->server->node);
}

bool cluster_is_writer(const struct cluster_seat *seat) {
    return leads_itself(seat) && seat->face.is_primary;
}

void cluster_note_slots(struct cluster_seat *seat, const struct slot_set *before) {
    ASSERT(node_is_stopped(&seat->server->node));
    notes_follow_map(&seat->server->node, &seat->face, before, cluster_is_writer(seat));
}

/* Resets the load statistics of the slots that this shard has lost. */
static void forget_loads(struct cluster_seat *seat) {
    const struct map *map = seat->face.map;
    struct slot_set ours = {.bits = {0}};
    map_add_slots(map, map->nodes[seat->face.myself].shard, &ours);
    struct slot_set lost = seat->counted;
    slot_set_remove_all(&lost, &ours);
    for (uint32_t i = 0; (i = slot_set_next(&lost, i)) < SLOTS; i++) {
        slot_load_forget(&seat->server->node, (uint16_t)i);
    }
    seat->counted = ours;
}

/* Deletes all records of transactions over shards by effects. Under a stop. */
static void drop_records(struct worker *worker) {
    const struct keyspace *keyspace = worker->node->keyspace;
    struct call call = {.environment = &worker->executor.environment};
    gate_begin_group(worker);
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        const struct list *records = records_all(keyspace->stores[i]);
        while (!list_is_empty(records)) {
            const struct record *record = LIST_ENTRY(records->next, struct record, link);
            call_emit_record(&call, record->slot, record->name, NULL);
        }
    }
    worker->executor.changes += call.changes;
    gate_append(worker);
}

/* Deletes all keys and index definitions that the node has copied as a replica. Under a stop. */
static void drop_keys(struct cluster_seat *seat, const struct note_change *origin) {
    struct worker *worker = seat->server->node.workers[0];
    notes_flush_all(worker, origin);
    catalog_emit_adoption(&(struct call){.environment = &worker->executor.environment},
                          span_of("", 0));
    gate_append(worker);
    atomic_store(&seat->face.is_drained, true);
    seat->has_copy = false;
}

/* Tells the workers whether this node is a released stand-in. Under a stop. */
static void set_released(struct cluster_seat *seat, bool is_released) {
    if (seat->face.is_released != is_released) {
        seat->face.is_released = is_released;
        worker_configure_all(&seat->server->node);
    }
}

void cluster_drop_released_copy(struct cluster_seat *seat) {
    ASSERT(node_is_stopped(&seat->server->node));
    ASSERT(cluster_is_writer(seat));
    ASSERT(seat->face.map->nodes[seat->face.myself].listing.is_released);
    if (seat->has_copy) {
        log_notice("This stand-in has been released. It deletes its copy, and is a spare again.");
    }
    drop_records(seat->server->node.workers[0]);
    /* A note would make `undo --before FLUSHALL` take this deletion for the damage. */
    drop_keys(seat, NULL);
    set_released(seat, true);
}

void cluster_drop_copy(struct cluster_seat *seat) {
    ASSERT(node_is_stopped(&seat->server->node));
    struct node *node = &seat->server->node;
    seat->drops_copy &= seat->has_copy;
    if (!(seat->drops_copy || seat->drops_records) || node_is_led(node) ||
        seat->face.map->nodes_count > 1) {
        return;
    }
    struct worker *worker = node->workers[0];
    if (seat->drops_records && leads_itself(seat)) {
        drop_records(worker);
        seat->drops_records = false;
    }
    if (!seat->drops_copy) {
        return;
    }
    drop_keys(seat, &(struct note_change){.command = span_of_string("CLUSTER RESET")});
    seat->drops_copy = false;
}

/* Finds the slots that the node's shard does not own, and that the node does not import. */
static void find_foreign(const struct cluster *face, struct slot_set *foreign) {
    *foreign = (struct slot_set){.bits = {0}};
    for (uint16_t slot = 0; face->map != NULL && slot < SLOTS; slot++) {
        if (!is_our_slot(face, slot) && face->map->slots[slot].importer != face->myself) {
            slot_set_add(foreign, slot);
        }
    }
}

/* Tells clients to drop cached keys that another node may change from now on: those of slots that
 * begin to move or are not served here. All keys are dropped if this node has left its place, as a
 * primary or as a replica of another shard. `whole` and `foreign` are from the map before. */
static void caches_follow(const struct cluster_seat *seat, const struct slot_set *whole,
                          const struct slot_set *foreign, bool has_left_place) {
    const struct node *node = &seat->server->node;
    const struct cluster *face = &seat->face;
    if (node_state(node)->trackers == NULL) {
        return;
    }
    if (has_left_place) {
        tracking_role_lost(node);
        return;
    }
    struct slot_set lost = *whole;
    /* A move commits without this replica once its lease has told the primary of this map. */
    slot_set_remove_all(&lost, cluster_reads_under_lease(face) ? &face->staying : &face->whole);
    /* Keys of whole databases are tracked under any slot, and are valid while the anchor stays. */
    if (slot_set_has(&lost, SLOT_ANCHOR) && map_uses_unsharded(face->map)) {
        slot_set_fill(&lost);
    }
    struct slot_set others;
    find_foreign(face, &others);
    const bool keeps_anchor =
        !slot_set_has(&others, SLOT_ANCHOR) && !slot_set_has(&lost, SLOT_ANCHOR);
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        if (slot_set_has(&others, slot) && !(keeps_anchor && slot_set_has(foreign, slot))) {
            slot_set_add(&lost, slot);
        }
    }
    tracking_slots_lost(node, &lost);
}

/* Whether the new map has the node in another shard. */
static bool changes_shard(const struct cluster *face, const struct map *map, uint16_t myself) {
    return face->map != NULL && memcmp(face->map->shards[face->map->nodes[face->myself].shard].id,
                                       map->shards[map->nodes[myself].shard].id, MAP_ID_BYTES) != 0;
}

/* Makes a topology take effect on this node, whose ID is given. Under a stop. */
static void show(struct cluster_seat *seat, struct map *map, const unsigned char *id) {
    uint16_t myself = map_find(map, id);
    ASSERT(myself != MAP_NOBODY);
    bool was_ok = cluster_is_ok(&seat->face);
    bool is_first = seat->face.map == NULL;
    peers_follow(seat, seat->face.map, map);
    note_forgotten(seat, seat->face.map, map);
    memcpy(seat->id, id, MAP_ID_BYTES);
    replication_set_cluster_id(seat->server->replication, id);
    const struct slot_set whole = seat->face.whole;
    struct slot_set foreign;
    find_foreign(&seat->face, &foreign);
    const bool has_left_place = seat->face.is_primary ? !map_is_primary(map, myself)
                                                      : changes_shard(&seat->face, map, myself);
    ASSERT(node_is_stopped(&seat->server->node));
    if (!is_first && !has_left_place && cluster_is_writer(seat)) {
        transfer_notes_write(&seat->server->node, map, myself);
    }
    cluster_set_map(&seat->face, map, myself);
    set_released(seat, seat->face.is_released && map->nodes[myself].listing.is_released);
    cluster_databases_follow(seat, &whole);
    if (!is_first) {
        cluster_note_slots(seat, &whole);
    } else if (seat->has_notes_mark) {
        seat->face.noted = seat->face.whole;
    }
    caches_follow(seat, &whole, &foreign, has_left_place);
    forget_loads(seat);
    cluster_leftovers_follow(seat);
    cluster_drop_copy(seat);
    state_settle(seat);
    listeners_follow(seat);
    slot_notices_follow(&seat->face, &seat->server->node);
    bool is_ok = cluster_is_ok(&seat->face);
    if (!is_first && was_ok != is_ok) {
        log_notice("Cluster state changed: %s", is_ok ? "ok" : "fail");
    }
}

/* Under a stop. */
static void publication_run(void *context) {
    struct cluster_seat *seat = context;
    struct cluster_publication *publication = &seat->publication;
    unsigned char id[MAP_ID_BYTES];
    mutex_lock(&seat->mutex);
    struct map *map = publication->map;
    uint64_t number = publication->number;
    publication->map = NULL;
    memcpy(id, publication->id, MAP_ID_BYTES);
    mutex_unlock(&seat->mutex);
    show(seat, map, id);
    cluster_overrides_show(seat);
    map_return(map);
    mutex_lock(&seat->mutex);
    publication->shown = number;
    publication->is_under_way = publication->map != NULL;
    if (publication->is_under_way) {
        stop_post(&seat->server->node, &publication->visit);
    }
    mutex_unlock(&seat->mutex);
    cluster_published(seat);
}

void cluster_publish(struct cluster_seat *seat, struct map *map,
                     const unsigned char id[MAP_ID_BYTES]) {
    if (!seat->is_running) {
        show(seat, map, id);
        return;
    }
    struct cluster_publication *publication = &seat->publication;
    mutex_lock(&seat->mutex);
    map_return(publication->map);
    publication->map = map_borrow(map);
    publication->number++;
    memcpy(publication->id, id, MAP_ID_BYTES);
    if (!publication->is_under_way) {
        publication->is_under_way = true;
        stop_post(&seat->server->node, &publication->visit);
    }
    mutex_unlock(&seat->mutex);
}

void cluster_set_peers(struct cluster_seat *seat, const struct map *map,
                       const struct map_peer *peers) {
    mutex_lock(&seat->mutex);
    bool is_shown = seat->peers_map == map;
    if (is_shown) {
        memcpy(seat->peers, peers, seat->peers_count * sizeof(*peers));
    }
    mutex_unlock(&seat->mutex);
    if (is_shown) {
        atomic_fetch_add(&seat->shown_version, 1);
    }
}

/* ---- INFO ---- */

void cluster_set_figures(struct cluster_seat *seat, const struct cluster_figures *figures) {
    mutex_lock(&seat->mutex);
    seat->figures = *figures;
    link_trials_report(seat->trials, &seat->figures);
    mutex_unlock(&seat->mutex);
}

void cluster_figures_read(struct cluster_seat *seat, struct cluster_figures *figures) {
    *figures = (struct cluster_figures){.voters = 0};
    if (seat != NULL) {
        mutex_lock(&seat->mutex);
        *figures = seat->figures;
        figures->map_index = seat->peers_map->index;
        const struct map *map = seat->peers_map;
        const bool is_standby =
            map_has_standby(map) && strcmp(figures->sites.site, figures->sites.home) != 0;
        figures->nodes = map_site_nodes(map, map->sites.home != is_standby);
        figures->sharded_prefix = seat->peers_map->sharded.prefix;
        figures->used_databases = seat->peers_map->used_databases;
        figures->is_anchored = seat->peers_map->is_anchored;
        mutex_unlock(&seat->mutex);
    }
}

void cluster_format_sharded(struct cluster_seat *seat, struct buffer *text) {
    mutex_lock(&seat->mutex);
    database_set_format(&seat->peers_map->sharded, text);
    mutex_unlock(&seat->mutex);
}

uint64_t cluster_slot_keys(const struct server *server, uint16_t slot) {
    const struct store *store = keyspace_store(server->node.keyspace, slot);
    uint32_t database = 0;
    const bool is_visible = store_seek_database(store, DATABASES_SHARDED, &database) &&
                            !store_hides(store, database, slot);
    return is_visible ? store_spread_keys(store, slot) : 0;
}

/* ---- the page ---- */

struct page_frame {
    struct raft_id target; /* none: all other nodes */
    size_t length;
    char body[];
};

static void send_page_run(void *owner, void *argument) {
    const struct cluster_seat *seat = owner;
    const struct page_frame *frame = argument;
    cluster_member_send_page(seat->member, &frame->target, span_of(frame->body, frame->length));
}

void cluster_send_page(struct cluster_seat *seat, const struct raft_id *target, struct span body) {
    const size_t size_bytes = sizeof(struct page_frame) + body.length;
    struct page_frame *frame = memory_alloc(size_bytes);
    *frame = (struct page_frame){.target = target == NULL ? RAFT_ID_NONE : *target,
                                 .length = body.length};
    memcpy(frame->body, body.bytes, body.length);
    inbox_send(&seat->inbox, send_page_run, frame, size_bytes);
    memory_free(frame);
}

/* ---- the thread ---- */

/* Runs the periodic work on other shards' keys. The member's step follows each iteration. */
static void timer_is_due(void *context) {
    cluster_leftovers_step(context);
    cluster_strays_step(context);
}

/* Whether the cluster's folder has the file, or the file could be made. A new file is not
 * synced. */
static bool has_file(const struct cluster_seat *seat, const char *name, bool makes) {
    int error = 0;
    struct disk_file *file = seat->disk.open(seat->disk.context, name, makes, &error);
    if (file != NULL) {
        seat->disk.close(file);
    }
    return file != NULL || error == -EEXIST;
}

/* Creates or deletes a marker file if that is needed. The next call retries a failed creation. */
static void set_mark(const struct cluster_seat *seat, const char *name, bool *exists,
                     bool is_wanted) {
    if (*exists && !is_wanted) {
        *exists = false;
        (void)seat->disk.remove(seat->disk.context, name);
    } else if (!*exists && is_wanted && has_file(seat, name, true)) {
        *exists = true;
        (void)seat->disk.sync_names(seat->disk.context);
    }
}

/* Updates the marker files. Without REMOVAL_MARK, a removed node only counts as new after a
 * restart. Without STRAYS_MARK, a restarted node relies on the topology to find stray keys. Stale
 * markers are harmless. */
static void record_marks(struct cluster_seat *seat) {
    set_mark(seat, REMOVAL_MARK, &seat->has_removal_mark,
             connectivity_state(seat->face.connectivity) == ENTRY_REMOVED);
    set_mark(seat, STRAYS_MARK, &seat->has_strays_mark, atomic_load(&seat->strays.needs_mark));
}

/* Runs the cluster thread until cluster_end(). */
static void thread_main(void *context) {
    struct cluster_seat *seat = context;
    loop_timer_start(seat->loop, &seat->timer, STEP_PERIOD_MS, STEP_PERIOD_MS, timer_is_due, seat);
    while (!seat->is_stopping) {
        loop_run(seat->loop, LOOP_WAIT_FOREVER);
        seat->now_ms = clock_boot_ms();
        inbox_run(&seat->inbox);
        if (!seat->has_notes_mark && atomic_load(&seat->face.is_noted)) {
            seat->has_notes_mark = has_file(seat, NOTES_MARK, true); /* Losing it is safe. */
        }
        cluster_member_step(seat->member);
        link_trials_step(seat->trials);
        record_marks(seat);
        cluster_published(seat);
    }
    cluster_member_end(seat->member);
    loop_timer_stop(seat->loop, &seat->timer);
    loop_timer_stop(seat->loop, &seat->lock_timer);
}

/* ---- lifecycle ---- */

static struct cluster_seat *seat_new(struct server *server) {
    struct cluster_seat *seat = memory_alloc_aligned(CACHE_LINE_BYTES, sizeof(*seat));
    memset(seat, 0, sizeof(*seat));
    seat->server = server;
    seat->now_ms = clock_boot_ms();
    list_init(&seat->questions);
    mutex_init(&seat->mutex, MUTEX_CLUSTER_SEAT);
    seat->publications = cluster_publications_new(&server->node);
    seat->publication.visit = (struct visit){.run = publication_run, .context = seat};
    seat->face.read_leases = read_leases_new(&server->node, &seat->face.clock);
    seat->face.secret = &server->options->cluster.secret;
    seat->face.sentinel_password = &server->options->cluster.sentinel_requirepass;
    seat->face.connectivity = connectivity_new();
    seat->face.turn_keeper = turn_keeper_new();
    seat->role = cluster_role_new(seat);
    return seat;
}

int64_t cluster_bus_port(const struct options *options) {
    bool is_by_tls = options->tls.cluster && options->tls.port != 0; /* as in Redis */
    int64_t base = is_by_tls ? options->tls.port : options_main_port(options);
    return options->cluster.port != 0 ? options->cluster.port : base + CLUSTER_BUS_PORT_DISTANCE;
}

int cluster_open(struct server *server) {
    if (!server->options->cluster.enabled) {
        return 0;
    }
    int64_t bus_port = cluster_bus_port(server->options);
    if (bus_port > UINT16_MAX) {
        log_warning("Port %lld is too high: the cluster bus uses the client port plus %d. Choose a "
                    "lower port, or set cluster-port.",
                    (long long)bus_port - CLUSTER_BUS_PORT_DISTANCE, CLUSTER_BUS_PORT_DISTANCE);
        return EX_CONFIG;
    }
    struct cluster_seat *seat = seat_new(server);
    seat->bus_port = (uint16_t)bus_port;
    int code = EX_OSERR;
    const struct disk_name name = server_file_name(server, CLUSTER_FOLDER);
    int status = disk_open(&seat->disk, name.text);
    if (status != 0) {
        log_warning("Cannot open the directory %s: %s", name.text, strerror(-status));
        goto fail_after_new;
    }
    seat->loop = loop_new();
    inbox_init(&seat->inbox, seat->loop, seat);
    if (seat->loop == NULL) {
        log_warning("Cannot create the cluster event loop: %s", strerror(errno));
        goto fail_after_disk;
    }
    seat->has_notes_mark = has_file(seat, NOTES_MARK, false);
    seat->has_removal_mark = has_file(seat, REMOVAL_MARK, false);
    if (seat->has_removal_mark) {
        connectivity_restore_removal(seat->face.connectivity);
    }
    seat->has_strays_mark = has_file(seat, STRAYS_MARK, false);
    if (seat->has_strays_mark) {
        cluster_strays_restore(seat);
    }
    const bool is_restart = has_file(seat, MEMBER_FILE_NAME, false);
    /* The data of a new node may come from another cluster, whose deciders it will never meet. */
    seat->drops_records = !is_restart;
    seat->trials = link_trials_new(seat);
    code = cluster_member_open(seat);
    if (code != 0) {
        goto fail_after_loop;
    }
    if (is_restart) {
        restarts_record(&seat->restarts, &seat->disk, server->started_ms);
    }
    server->seat = seat;
    server->node.cluster = &seat->face;
    read_leases_follow_log(&server->node);
    server->node.plan_queue = cluster_plan_queue;
    server->node.publish = cluster_publish_message;
    slot_load_begin(&server->node);
    for (uint32_t i = 0; i < server->node.keyspace->store_count; i++) {
        store_count_slots(server->node.keyspace->stores[i]);
    }
    keyspace_use_pins(server->node.keyspace);
    atomic_store(&seat->face.pin_waits.last_holder, participation_first_holder(random_seed_draw()));
    server->node.keyspace->whole_slots = &seat->face.whole;
    char text[MAP_ID_TEXT_BYTES];
    log_notice("Running in cluster mode with node ID %s", map_id_format(text, seat->id));
    return 0;

fail_after_loop:
    link_trials_free(seat->trials);
    loop_free(seat->loop);
fail_after_disk:
    disk_close(&seat->disk);
fail_after_new:
    cluster_publications_free(seat->publications);
    cluster_role_free(seat->role);
    read_leases_free(seat->face.read_leases);
    connectivity_free(seat->face.connectivity);
    turn_keeper_free(seat->face.turn_keeper);
    mutex_destroy(&seat->mutex);
    memory_free(seat);
    return code;
}

int cluster_start(struct server *server) {
    struct cluster_seat *seat = server->seat;
    if (seat == NULL) {
        return 0;
    }
    seat->is_running = true;
    int error = thread_start(&seat->thread, THREAD_CLUSTER, thread_main, seat);
    if (error != 0) {
        seat->is_running = false;
        log_warning("Cannot start the cluster thread: %s", strerror(error));
        return EX_OSERR;
    }
    return 0;
}

/* Lets the node take a role and take part in the cluster, now that it has its data. */
static void loaded_run(void *owner, void *argument) {
    struct cluster_seat *seat = owner;
    (void)argument;
    cluster_role_loaded(seat);
    cluster_member_start(seat->member);
}

void cluster_loaded(struct server *server) {
    if (server->seat != NULL) {
        inbox_send(&server->seat->inbox, loaded_run, NULL, 0);
    }
}

/* Begins to hand this node's shard and leadership to others, before it shuts down. */
static void leave_run(void *owner, void *argument) {
    struct cluster_seat *seat = owner;
    const uint64_t *timeout_ms = argument;
    cluster_member_leave(seat->member, *timeout_ms, CLUSTER_LEAVE_TICKET);
}

void cluster_leave(struct server *server, uint64_t timeout_ms) {
    struct cluster_seat *seat = server->seat;
    if (seat == NULL || atomic_exchange(&seat->is_leaving, true)) {
        return;
    }
    inbox_send(&seat->inbox, leave_run, &timeout_ms, sizeof(timeout_ms));
}

/* Calls the hand-over off, because the shutdown failed or was aborted. */
static void stay_run(void *owner, void *argument) {
    struct cluster_seat *seat = owner;
    (void)argument;
    cluster_member_stay(seat->member);
}

void cluster_stay(struct server *server) {
    if (server->seat != NULL) {
        inbox_send(&server->seat->inbox, stay_run, NULL, 0);
    }
}

bool cluster_is_leaving(const struct server *server) {
    return server->seat != NULL && atomic_load(&server->seat->is_leaving);
}

/* Makes the cluster's thread end after this iteration. */
static void end_run(void *owner, void *argument) {
    struct cluster_seat *seat = owner;
    (void)argument;
    seat->is_stopping = true;
}

void cluster_end(struct server *server) {
    struct cluster_seat *seat = server->seat;
    if (seat == NULL || !seat->is_running) {
        return;
    }
    inbox_send(&seat->inbox, end_run, NULL, 0);
    thread_join(&seat->thread);
    seat->is_running = false;
}

void cluster_close(struct server *server) {
    struct cluster_seat *seat = server->seat;
    if (seat == NULL) {
        return;
    }
    server->seat = NULL;
    server->node.cluster = NULL;
    server->node.keyspace->whole_slots = NULL;
    server->node.publish = NULL;
    inbox_drop(&seat->inbox);
    map_return(seat->publication.map);
    cluster_member_close(seat->member);
    link_trials_free(seat->trials);
    cluster_publications_free(seat->publications);
    cluster_role_free(seat->role);
    read_leases_free(seat->face.read_leases);
    connectivity_free(seat->face.connectivity);
    turn_keeper_free(seat->face.turn_keeper);
    cluster_questions_free(seat);
    cluster_answers_free(seat);
    cluster_overrides_free(&seat->overrides);
    map_return(seat->sentinel_told.map);
    map_return(seat->face.map);
    loop_free(seat->loop);
    disk_close(&seat->disk);
    memory_free(seat->peers);
    slot_load_end(&server->node);
    mutex_destroy(&seat->mutex);
    memory_free(seat);
}

/* ---- options ---- */

/* Gives the member and its links the options after CONFIG SET. */
static void options_run(void *owner, void *argument) {
    struct cluster_seat *seat = owner;
    cluster_member_configure(seat->member, argument);
}

void cluster_options_changed(struct server *server) {
    ASSERT(node_is_stopped(&server->node));
    struct cluster_seat *seat = server->seat;
    if (seat == NULL) {
        return;
    }
    state_settle(seat);
    cluster_scripts_configure(seat);
    replica_configure(server->replica);
    struct cluster_settings settings;
    cluster_settings_read(seat, &settings);
    inbox_send(&seat->inbox, options_run, &settings, sizeof(settings));
}

/* Gives the member the sockets that cluster_rebind() has opened. */
static void listen_run(void *owner, void *argument) {
    struct cluster_seat *seat = owner;
    cluster_member_listen(seat->member, argument);
}

bool cluster_rebind(struct server *server) {
    ASSERT(node_is_stopped(&server->node));
    struct cluster_seat *seat = server->seat;
    if (seat == NULL) {
        return true;
    }
    if (!cluster_member_open_sockets(seat)) {
        return false;
    }
    inbox_send(&seat->inbox, listen_run, &seat->sockets, sizeof(seat->sockets));
    return true;
}
