#include "node/forwarding/delegation.h"

#include "base/hash/hash.h"
#include "base/io/clock.h"
#include "core/cluster/map/map_sites.h"
#include "node/forwarding/destination.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/inlet.h"
#include "node/forwarding/outlet.h"

int64_t delegation_digest(const struct map *map) {
    uint64_t digest = hash_bytes(span_of(map->group, MAP_ID_BYTES), 0);
    for (uint16_t i = 0; i < map->shards_count; i++) {
        const struct map_shard *shard = &map->shards[i];
        digest ^= shard->slots > 0 ? hash_bytes(span_of(shard->id, MAP_ID_BYTES), shard->epoch) : 0;
    }
    return (int64_t)(digest >> 1);
}

/* Whether the client watches keys through any tunnel. */
static bool has_watches(const struct connection *connection) {
    return connection->transaction != NULL && connection->transaction->tunnels_count > 0;
}

/* Whether the request adds to the client's watches or checks them. */
static bool uses_watches(const struct connection *connection, const struct request *request) {
    return destination_is_watch(request->command) ||
           ((request->command->command->rules & RULE_RUNS_QUEUE) != 0 && has_watches(connection));
}

bool delegation_has_watches(const struct connection *connection) {
    return has_watches(connection) && connection->forwarder->delegates_watches;
}

uint16_t delegation_choose(const struct connection *connection, const struct request *request) {
    const struct cluster *cluster = connection->home->node->cluster;
    const struct map *map = cluster->map;
    if (has_watches(connection) && uses_watches(connection, request)) {
        return delegation_has_watches(connection)
                   ? map_slot_owner(map, connection->transaction->tunnels[0].slot)
                   : MAP_NOBODY;
    }
    if (connection->face == FACE_TUNNEL || !map_is_standby(map, cluster->myself) ||
        map->shards_count == 1) {
        return MAP_NOBODY;
    }
    const uint16_t owner =
        map_slot_owner(map, destination_of(connection->home, connection, request).slot);
    return owner == MAP_NOBODY || map_is_standby(map, owner) ? MAP_NOBODY : owner;
}

uint16_t delegation_choose_for_watch(const struct connection *connection,
                                     const struct request *request) {
    return uses_watches(connection, request) ? delegation_choose(connection, request) : MAP_NOBODY;
}

/* Continues a wait that began on another coordinator. */
static void resume(struct connection *connection, const struct remote_wait *wait) {
    struct attempt *attempt = &connection->forwarder->attempt;
    const int64_t left_ms = wait->timeout_ms < INT64_MAX / 2 ? wait->timeout_ms : 0;
    attempt->has_waited = true;
    attempt->wait_due_ms = left_ms == 0 ? 0 : clock_monotonic_us() / US_PER_MS + left_ms;
    buffer_append_span(&attempt->marks, buffer_span(&wait->note));
    connection->is_diverted = true;
}

enum remote_outcome delegation_take(struct worker *worker, struct connection *connection,
                                    struct request *request) {
    if (connection->home == worker) {
        forwarder_make(connection);
        if (connection->remote.resumed != NULL) {
            resume(connection, connection->remote.resumed);
            connection->remote.resumed = NULL;
        }
    }
    return forwarder_take(worker, connection, request);
}

void delegation_recall(struct connection *connection) {
    if (remote_is_in_transaction(&connection->remote) &&
        !connection->remote.operation->kind->may_abort(connection)) {
        return;
    }
    connection->outlet->is_recalled = true;
    LIST_FOR_EACH(link, &connection->forwarder->inlets) {
        struct inlet *inlet = LIST_ENTRY(link, struct inlet, link);
        if (!flight_has_landed(&inlet->flight)) {
            mux_signal(&inlet->tunnel, MUX_UNBLOCK);
        }
    }
}
