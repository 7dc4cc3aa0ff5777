#include "node/cluster/cluster_connectivity.h"

#include "base/memory.h"
#include "node/forwarding/connectivity.h"
#include "node/worker/admission/pin_waits.h"

/* Returns how the bus reaches a node. Appends the ID of an absent node to the lists that apply. */
static enum bus_contact contact_of(const struct member *member, const struct map_node *node,
                                   struct buffer absent[static ABSENCES]) {
    struct raft_id id;
    struct member_peer peer;
    memcpy(id.bytes, node->id, MAP_ID_BYTES);
    if (!member_peer_read(member, &id, &peer)) {
        return CONTACT_LOST;
    }
    if (peer.is_suspected) {
        buffer_append(&absent[ABSENCE_SUSPECTED], node->id, MAP_ID_BYTES);
    }
    if (peer.is_dead) {
        buffer_append(&absent[ABSENCE_DEAD], node->id, MAP_ID_BYTES);
    }
    if (peer.is_relayed || peer.is_linked) {
        return peer.is_relayed ? CONTACT_RELAYED : CONTACT_DIRECT;
    }
    return peer.is_dead ? CONTACT_REFUSED : CONTACT_LOST;
}

bool cluster_connectivity_step(const struct cluster_connectivity *own, struct cluster_seat *seat,
                               const struct member *member) {
    struct map *map = member_map(member);
    struct member_status status;
    member_status_read(member, &status);
    enum bus_contact contacts[MAP_NODES_MAX];
    struct buffer absent[ABSENCES] = {};
    for (uint16_t node = 0; node < map->nodes_count; node++) {
        contacts[node] = contact_of(member, &map->nodes[node], absent);
    }
    connectivity_set_absent(seat->face.connectivity, absent);
    for (size_t i = 0; i < ABSENCES; i++) {
        buffer_free(&absent[i]);
    }
    const uint64_t now_ms = (uint64_t)machine_clock_ms(&seat->face.clock);
    const uint64_t timeout_ms = member_timing_of(own->settings.node_timeout_ms).failed_ms;
    const struct reachability_input input = {
        .map = map,
        .myself = map_find(map, status.id.bytes),
        .contacts = contacts,
        .now_ms = now_ms,
        .timeout_ms = timeout_ms < PIN_TIMEOUT_MS_MIN ? PIN_TIMEOUT_MS_MIN : timeout_ms,
        .workers_ms = own->workers_ms,
        .lacks_leader = status.lacks_leader,
        .has_lease = now_ms < status.lease_until_ms,
        .is_fenced = atomic_load(&seat->is_fenced),
        .is_entry_node = map_ports_have_standalone(&own->settings.ports),
    };
    return input.myself != MAP_NOBODY && connectivity_step(seat->face.connectivity, &input);
}

void cluster_connectivity_announce(const struct cluster_connectivity *own,
                                   struct cluster_seat *seat, struct member *member) {
    struct member_settings settings = own->settings;
    connectivity_filter_ports(seat->face.connectivity, &settings.ports);
    member_set_settings(member, &settings, (uint64_t)machine_clock_ms(&seat->face.clock));
}

void cluster_connectivity_flush(struct cluster_seat *seat, struct member *member,
                                struct cluster_links *links) {
    for (struct peer_message *message;
         (message = connectivity_take_outgoing(seat->face.connectivity)) != NULL;) {
        const struct span body = span_of(message->body, message->length);
        if (message->is_suspect) {
            member_doubt_link(member, &message->peer);
        }
        if (member_is_relayed(member, &message->peer)) {
            member_relay(member, &message->peer, BUS_FORWARDING, body);
        } else {
            cluster_links_send(links, &message->peer, BUS_FORWARDING, body);
        }
        memory_free(message);
    }
}
