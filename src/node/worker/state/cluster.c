#include "node/worker/state/cluster.h"

#include "base/compare.h"
#include "core/cluster/map/map_moves.h"
#include "core/cluster/map/search_layout.h"
#include "node/worker/state/read_leases.h"

void cluster_set_map(struct cluster *cluster, struct map *map, uint16_t myself) {
    struct map *before = cluster->map;
    cluster->map = map_borrow(map);
    cluster->map_version += map != before;
    cluster->myself = myself;
    cluster->sharded = map->sharded;
    if (before == NULL) {
        cluster->noted_databases = map->sharded;
    }
    cluster->is_primary = map_primary_of(map, myself) == myself;
    struct slot_set whole = {.bits = {0}};
    map_add_whole_slots(map, map->nodes[myself].shard, &whole);
    cluster->whole = whole;
    struct slot_set leaving = {.bits = {0}};
    map_add_leaving_slots(map, map->nodes[myself].shard, &leaving);
    cluster->staying = whole;
    slot_set_remove_all(&cluster->staying, &leaving);
    cluster->keeps_all_slots =
        slot_set_count(&cluster->staying) == map->shards[map->nodes[myself].shard].slots;
    if (!cluster->is_primary) {
        slot_set_clear(&whole);
    }
    struct slot_set open = {};
    search_layout_add_open_slots(map, &open);
    cluster->has_open_slots = !slot_set_is_empty(&open);
    cluster->plain = whole;
    slot_set_remove_all(&cluster->plain, &open); /* cluster_admit() notes the keys that arrive. */
    cluster->serves_whole = slot_set_has(&whole, SLOT_ANCHOR) && databases_are_open(cluster);
    map_return(before);
}

void cluster_read_lease(struct worker *worker) {
    const struct cluster *cluster = worker->node->cluster;
    worker->lease.boot_ms = (uint64_t)machine_clock_ms(&cluster->clock);
    atomic_store_explicit(&worker->lease.seen_ms, worker->lease.boot_ms, memory_order_relaxed);
    struct lease lease = {.number = atomic_load(&cluster->lease_number)};
    lease.until_ms = atomic_load(&cluster->lease_until_ms);
    worker->lease.begun = lease_at_begin(lease, worker->lease.boot_ms);
    worker->lease.holds =
        !cluster->is_primary || worker->lease.boot_ms < worker->lease.begun.until_ms;
    worker->lease.is_lacking = !worker->lease.holds;
}

/* The number is read behind the time, and written behind it: so a time that is seen is not of an
 * earlier number. */
void cluster_check_lease(struct worker *worker) {
    const struct cluster *cluster = worker->node->cluster;
    uint64_t now_ms = (uint64_t)machine_clock_ms(&cluster->clock);
    struct lease seen = {.until_ms = atomic_load(&cluster->lease_until_ms)};
    seen.number = atomic_load(&cluster->lease_number);
    worker->lease.holds = lease_holds(&worker->lease.begun, &seen, now_ms);
}

bool cluster_reads_under_lease(const struct cluster *cluster) {
    return !cluster->is_primary && cluster->read_leases != NULL &&
           atomic_load(&cluster->read_leases->is_on);
}

void cluster_reply_moved(struct connection *connection, uint16_t slot) {
    const struct cluster *cluster = connection->home->node->cluster;
    const uint16_t owner = map_slot_owner(cluster->map, slot);
    struct map_view view = cluster_view(cluster, NULL, transport_is_tls(&connection->transport));
    struct buffer error = BUFFER_EMPTY;
    redirect_format(&view, owner == MAP_NOBODY ? REDIRECT_NOT_SERVED : REDIRECT_MOVED, slot, owner,
                    &error);
    buffer_append_byte(&error, '\0');
    reply_error(&connection->reply, error.bytes);
    buffer_free(&error);
}

/* The cluster's quorum is 0 unless the workers have the role of a primary. */
bool node_awaits_heirs(const struct node *node) {
    return node->cluster != NULL && node->cluster->quorum != 0 &&
           node->options->write_quorum == WRITE_QUORUM_AUTO && node_state(node)->log_gates;
}

uint32_t node_write_quorum(const struct node *node) {
    if (node->cluster != NULL && node->cluster->is_released) {
        return 1;
    }
    const uint32_t own = worker_options_quorum(node->options);
    const uint32_t members = node->cluster == NULL ? own : LARGER(own, node->cluster->quorum);
    return members == 1 && node_awaits_heirs(node) ? WRITE_QUORUM_HEIRS : members;
}

uint64_t node_quorum_position(const struct node *node, uint32_t members, bool is_synced) {
    const uint64_t position = quorum_position(&node->quorum, members - 1, is_synced);
    if (members == 1 || members == WRITE_QUORUM_HEIRS || !node_awaits_heirs(node)) {
        return position;
    }
    const uint64_t at_heirs = quorum_position(&node->quorum, QUORUM_HEIRS, is_synced);
    return SMALLER(position, at_heirs);
}
