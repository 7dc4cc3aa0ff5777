/* The section "forwarding" of INFO: what this node sends to others for the clients of its
 * standalone port, and what it runs for their clients. */
#include "node/server/info/info.h"

#include "node/worker/state/cluster.h"

#include <ctype.h>
#include <inttypes.h>

/* Appends a text as the value of a pair. Parsers of INFO split at commas and equals signs, and a
 * part of the text is another node's. */
static void append_value(struct buffer *info, const char *text) {
    for (; *text != '\0'; text++) {
        const bool is_plain = isprint((unsigned char)*text) && *text != '=';
        buffer_append_byte(info, *text == ',' ? ';' : is_plain ? *text : ' ');
    }
}

/* Appends the pairs of a node's line. */
static void append_peer(struct buffer *info, const struct forward_peer *peer,
                        const struct map_facts *facts) {
    const struct forward_traffic *traffic = &peer->traffic;
    char id[MAP_ID_TEXT_BYTES];
    buffer_format(info, "id=%s,host=%s,port=%u,state=%s", map_id_format(id, peer->id),
                  map_facts_host(facts), map_facts_port(facts, false),
                  forward_peer_state_name(peer->state));
    buffer_format(info, ",requests=%" PRIu64 ",flights=%" PRIu64 ",tunnels=%" PRIu64,
                  traffic->requests, traffic->flights, traffic->tunnels);
    buffer_format(
        info, ",round_trip_usec=%" PRIu64 ",timed_flights=%" PRIu64 ",timed_usec=%" PRIu64,
        forward_traffic_round_trip_us(traffic), traffic->timed_flights, traffic->timed_us);
    buffer_format(info, ",sent_bytes=%" PRIu64 ",received_bytes=%" PRIu64 ",failures=%" PRIu64,
                  traffic->sent_bytes, traffic->received_bytes, traffic->link_failures);
    buffer_append_string(info, ",trouble=");
    append_value(info, peer->trouble);
}

void info_append_ordering_losses(struct buffer *info, const struct tally *tally,
                                 bool shows_clients) {
    static const struct ordering_client hidden = {};
    struct ordering_loss top[ORDERING_REPORTED_MAX];
    const size_t count = ordering_losses_rank(buffer_span(&tally->forwarding.ordering_losses), top);
    for (size_t i = 0; i < count; i++) {
        const struct ordering_client *client = shows_clients ? &top[i].client : &hidden;
        buffer_format(info, "tarn_forward_ordering_client%zu:name=", i);
        append_value(info, client->name);
        buffer_append_string(info, ",library=");
        append_value(info, client->library);
        buffer_format(info, ",host=%s,waits=%" PRIu64 ",lost_usec=%" PRIu64 "\r\n", client->host,
                      top[i].cost.waits, top[i].cost.lost_us);
    }
}

void info_forwarding(struct buffer *info, struct server *server, const struct tally *tally) {
    const struct forward_tally *all = &tally->forwarding;
    info_unsigned(info, "tarn_forward_requests", all->traffic.requests);
    info_unsigned(info, "tarn_forward_flights", all->traffic.flights);
    info_unsigned(info, "tarn_forward_round_trip_usec",
                  forward_traffic_round_trip_us(&all->traffic));
    info_unsigned(info, "tarn_forward_sent_bytes", all->traffic.sent_bytes);
    info_unsigned(info, "tarn_forward_received_bytes", all->traffic.received_bytes);
    info_unsigned(info, "tarn_forward_tunnels", all->traffic.tunnels);
    info_unsigned(info, "tarn_forward_retries", all->retries);
    info_unsigned(info, "tarn_forward_timeouts", all->timeouts);
    info_unsigned(info, "tarn_forward_replica_fallbacks", all->fallbacks);
    info_unsigned(info, "tarn_forward_closed_clients", all->closed_clients);
    info_unsigned(info, "tarn_forward_transactions", all->transactions);
    info_unsigned(info, "tarn_forward_cross_shard_errors", all->crossings);
    info_unsigned(info, "tarn_forward_served_requests", all->served_requests);
    info_unsigned(info, "tarn_forward_served_links", all->served_links);
    info_unsigned(info, "tarn_forward_served_tunnels", all->served_tunnels);
    struct pin_waits *pins = &server->node.cluster->pin_waits;
    info_bool(info, "tarn_forward_has_pins", pins_any(server->node.keyspace->pins));
    info_unsigned(info, "tarn_forward_prepared", atomic_load(&pins->prepared_count));
    info_unsigned(info, "tarn_forward_prepared_age_ms",
                  (uint64_t)atomic_load(&pins->prepared_age_ms));

    const struct map *map = server->node.cluster->map;
    size_t count = 0;
    const struct forward_peer *peers = forward_tally_peers(all, &count);
    for (size_t i = 0, line = 0; i < count; i++) {
        const uint16_t node = map_find(map, peers[i].id);
        if (node != MAP_NOBODY) {
            buffer_format(info, "tarn_forward_peer%zu:", line++);
            append_peer(info, &peers[i], &map->nodes[node].facts);
            buffer_append_string(info, "\r\n");
        }
    }
}
