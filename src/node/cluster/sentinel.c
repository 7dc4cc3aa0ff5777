#include "node/cluster/sentinel.h"

#include "base/io/clock.h"
#include "base/io/network.h"
#include "core/cluster/map/sentinel_events.h"
#include "node/config/parts.h"
#include "node/forwarding/connectivity.h"
#include "node/forwarding/outlet.h"
#include "node/worker/pubsub/pubsub.h"

#include <stdio.h>

/* Without a leader, this node may have missed a failover. Only the primary of SLOT_ANCHOR can still
 * be sure, as long as it has its lease. */
static bool is_cut_off(const struct cluster *face) {
    const bool has_lease =
        (uint64_t)machine_clock_ms(&face->clock) < atomic_load(&face->lease_until_ms);
    return face->state.is_fenced ||
           (face->state.lacks_leader &&
            !(map_slot_owner(face->map, SLOT_ANCHOR) == face->myself && has_lease));
}

/* Returns the view of the present map, without peers. The caller holds the seat's mutex. */
static struct sentinel_view view_of(const struct cluster_seat *seat, bool is_tls) {
    ASSERT_HELD(&seat->mutex);
    const struct options *options = seat->server->options;
    struct map_ports ports = cluster_announced_ports(options);
    connectivity_filter_ports(seat->face.connectivity, &ports);
    return (struct sentinel_view){
        .cluster = cluster_view(&seat->face, NULL, is_tls),
        .name = options->cluster.sentinel_name,
        .own_ports = ports,
        .own_host = "",
        .is_cut_off = is_cut_off(&seat->face),
        .now_ms = clock_wall_ms(),
        .down_after_ms = (uint64_t)options->cluster.node_timeout_ms,
        .quorum = (uint32_t)(seat->figures.voters / 2 + 1),
    };
}

/* Copies the host out of an address as CLIENT LIST writes it: "host:port" or "[host]:port". */
static void copy_host(char host[NETWORK_ADDRESS_BYTES], const char *address) {
    const char *colon = strrchr(address, ':');
    const int length = colon == NULL ? 0 : (int)(colon - address);
    const int brackets = address[0] == '[' && length >= 2;
    snprintf(host, NETWORK_ADDRESS_BYTES, "%.*s", length - 2 * brackets, address + brackets);
}

void sentinel_look_at(const struct session *session, sentinel_look look, void *context) {
    struct cluster_seat *seat = session_server(session)->seat;
    char own_host[NETWORK_ADDRESS_BYTES];
    copy_host(own_host, session->connection->origin.own);
    mutex_lock(&seat->mutex);
    struct sentinel_view view = view_of(seat, outlet_client_uses_tls(session->connection));
    view.cluster.peers = seat->peers;
    view.own_host = own_host;
    look(&view, context);
    mutex_unlock(&seat->mutex);
}

/* ---- events ---- */

/* The subscribers of one of the two Sentinel ports. */
struct audience {
    const struct node *node;
    bool is_tls;
};

/* Sends one event to the audience at every worker. */
static void publish(void *context, const char *channel, struct span text) {
    const struct audience *audience = context;
    for (uint32_t i = 0; i < audience->node->worker_count; i++) {
        pubsub_deliver_sentinel(audience->node->workers[i], audience->is_tls,
                                span_of_string(channel), text);
    }
}

/* Publishes the events between the state that was told last and `after`, at one port. */
static void publish_at_port(const struct cluster_seat *seat, struct sentinel_view after,
                            bool is_tls) {
    const struct sentinel_told *told = &seat->sentinel_told;
    struct audience audience = {.node = &seat->server->node, .is_tls = is_tls};
    after.cluster.is_tls = is_tls;
    struct sentinel_view before = after;
    before.cluster.map = told->map;
    before.cluster.myself = told->myself;
    before.own_ports = told->own_ports;
    before.is_cut_off = told->is_cut_off;
    sentinel_events_publish(&(struct sentinel_change){
        .before = &before, .after = &after, .publish = publish, .context = &audience});
}

void sentinel_publish_events(struct cluster_seat *seat) {
    ASSERT(node_is_stopped(&seat->server->node));
    struct sentinel_told *told = &seat->sentinel_told;
    mutex_lock(&seat->mutex);
    const struct sentinel_view view = view_of(seat, false);
    mutex_unlock(&seat->mutex);
    if (!map_ports_have_sentinel(&view.own_ports)) {
        return;
    }
    if (told->map != NULL) {
        /* While nobody is named, the last primary is kept: its clients wait for +switch-master. */
        if (sentinel_view_named(&view) == MAP_NOBODY) {
            return;
        }
        publish_at_port(seat, view, false);
        publish_at_port(seat, view, true);
    }
    map_return(told->map);
    *told = (struct sentinel_told){
        .map = map_borrow(seat->face.map),
        .myself = seat->face.myself,
        .own_ports = view.own_ports,
        .is_cut_off = view.is_cut_off,
    };
}
