#include "node/cluster/cluster_traffic.h"

#include "core/cluster/member/bus/bus_publication.h"
#include "core/cluster/member/formats/member_bus.h"

#include <inttypes.h>

static const char *const type_names[TRAFFIC_TYPES] = {
    [TRAFFIC_PING] = "ping",
    [TRAFFIC_PONG] = "pong",
    [TRAFFIC_MEET] = "meet",
    [TRAFFIC_PUBLISH] = "publish",
    [TRAFFIC_PUBLISH_SHARD] = "publishshard",
    [TRAFFIC_HAND_OVER] = "mfstart",
    [TRAFFIC_UPDATE] = "update",
};

enum traffic_type cluster_traffic_type(enum bus_kind kind, struct span body) {
    struct member_message message;
    if (kind == BUS_PUBLICATION) {
        return bus_publication_is_sharded(body) ? TRAFFIC_PUBLISH_SHARD : TRAFFIC_PUBLISH;
    }
    if (kind != BUS_MEMBER || !member_message_read(body, &message)) {
        return TRAFFIC_UPDATE;
    }
    switch (message.kind) {
    case MEMBER_PULSE:
        return message.pulse.granted_ms != 0 ? TRAFFIC_PONG : TRAFFIC_PING;
    case MEMBER_HELLO:
    case MEMBER_WELCOME:
    case MEMBER_MEET_BACK:
    case MEMBER_MEET_REFUSED:
    case MEMBER_ADOPT:
    case MEMBER_ADOPT_ANSWER:
        return TRAFFIC_MEET;
    case MEMBER_MAKE_WAY:
    case MEMBER_MAKE_WAY_ANSWER:
        return TRAFFIC_HAND_OVER;
    default:
        return TRAFFIC_UPDATE;
    }
}

void cluster_traffic_count(atomic_uint_least64_t counts[TRAFFIC_TYPES], enum bus_kind kind,
                           struct span body) {
    if (kind != BUS_PUBLICATIONS) {
        atomic_fetch_add(&counts[cluster_traffic_type(kind, body)], 1);
        return;
    }
    uint64_t all = 0;
    uint64_t sharded = 0;
    for (struct span message; bus_batch_take(&body, &message); all++) {
        sharded += bus_publication_is_sharded(message);
    }
    atomic_fetch_add(&counts[TRAFFIC_PUBLISH], all - sharded);
    atomic_fetch_add(&counts[TRAFFIC_PUBLISH_SHARD], sharded);
}

/* Appends CLUSTER INFO's counts of sent or of received messages: by type, then their sum. */
static void append_counts(const atomic_uint_least64_t counts[TRAFFIC_TYPES], const char *direction,
                          struct buffer *text) {
    uint64_t sum = 0;
    for (int i = 0; i < TRAFFIC_TYPES; i++) {
        uint64_t count = atomic_load(&counts[i]);
        sum += count;
        if (count != 0) {
            buffer_format(text, "cluster_stats_messages_%s_%s:%" PRIu64 "\r\n", type_names[i],
                          direction, count);
        }
    }
    buffer_format(text, "cluster_stats_messages_%s:%" PRIu64 "\r\n", direction, sum);
}

void cluster_traffic_append(const struct cluster_traffic *traffic, struct buffer *text) {
    append_counts(traffic->sent, "sent", text);
    append_counts(traffic->received, "received", text);
    buffer_format(text, "total_cluster_links_buffer_limit_exceeded:%" PRIu64 "\r\n",
                  atomic_load(&traffic->links_over_limit));
}
