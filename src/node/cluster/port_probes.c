#include "node/cluster/port_probes.h"

#include "base/io/lookup.h"
#include "base/memory.h"
#include "node/config/parts.h"
#include "node/forwarding/connectivity.h"

#include <string.h>

struct port_probes {
    struct cluster_seat *seat;
    struct lookup *lookup;
    char source_ip[MAP_IP_BYTES];
    bool prefers_tls;
    int timeout_ms;
};

struct port_probes *port_probes_new(struct cluster_seat *seat,
                                    const struct cluster_settings *settings) {
    struct port_probes *probes = memory_alloc(sizeof(*probes));
    *probes = (struct port_probes){.seat = seat, .lookup = lookup_new(seat->loop)};
    port_probes_configure(probes, settings);
    return probes;
}

void port_probes_free(struct port_probes *probes) {
    lookup_free(probes->lookup);
    memory_free(probes);
}

void port_probes_configure(struct port_probes *probes, const struct cluster_settings *settings) {
    memcpy(probes->source_ip, settings->links.source_ip, sizeof(probes->source_ip));
    probes->prefers_tls = settings->replicates_with_tls;
    probes->timeout_ms = MEMBER_PORT_PROBE_MS + (int)settings->links.dial_extra_ms;
}

/* Starts to connect to the port that a replica would use. Returns false if no thread can start. */
static bool begin_probe(struct port_probes *probes, const struct map_facts *facts) {
    const bool uses_tls = facts->port == 0 || (probes->prefers_tls && facts->tls_port != 0);
    const struct network_connect_options options = {
        .host = map_facts_host(facts),
        .port = uses_tls ? facts->tls_port : facts->port,
        .source_host = probes->source_ip,
    };
    return lookup_connect(probes->lookup, &options, probes->timeout_ms) == 0;
}

/* Gives the member the result of a probe, and closes its connection. */
static void finish_probe(struct member *member, const struct lookup_result *result) {
    if (result->is_local_failure) {
        member_drop_port_probe(member);
    } else {
        member_port_probed(member, result->fd >= 0);
    }
    if (result->fd >= 0) {
        network_close(result->fd);
    }
}

void port_probes_step(struct port_probes *probes, struct member *member, uint64_t now_ms) {
    struct lookup_result result;
    if (lookup_take(probes->lookup, &result)) {
        finish_probe(member, &result);
    }
    const struct member_port_news news = {
        .is_doubted = atomic_exchange(&probes->seat->face.connectivity->is_doubted, false),
        .is_crowded = atomic_exchange(&probes->seat->server->node.counters.is_port_crowded, false),
    };
    member_check_port(member, news, now_ms);
    const struct map_node *target = member_take_port_probe(member);
    if (target != NULL && !begin_probe(probes, &target->facts)) {
        member_drop_port_probe(member);
    }
}
