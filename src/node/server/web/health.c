#include "node/server/web/health.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/io/clock.h"
#include "base/io/disk_watch.h"
#include "base/protocol/http.h"
#include "core/cluster/member/safety/member_stop.h"
#include "node/cluster/cluster.h"
#include "node/forwarding/connectivity.h"
#include "node/server/web/web.h"
#include "node/worker/access/startup_logins.h"
#include "node/worker/admission/admission.h"
#include "node/worker/admission/node_refusals.h"

/* A replica that has been silent for this long does not count for the write quorum. */
#define REPLICA_SILENT_MS 3000

enum condition {
    LOADING,
    UNLINKED,
    CATCHING_UP,
    WITHOUT_LEADER,
    REPLICA,
    STANDBY,
    FENCED,
    WITHOUT_CLUSTER,
    WITHOUT_LEASE,
    WITHOUT_SLOTS,
    PRIMARY,
    WITHOUT_QUORUM,
    WITHOUT_SHARD,
    STOPPING,
    STUCK,
    DISK_HUNG,
};

/* Probes may match the released response bodies, so do not reword them. */
static const char *const sentences[] = {
    [LOADING] = "The node loads its data.",
    [UNLINKED] = "The node is a replica without a link to its primary.",
    [CATCHING_UP] = "The node is a replica that is not in the in-sync set.",
    [WITHOUT_LEADER] = "The node is a replica that hears no leader of the cluster.",
    [REPLICA] = "The node is a replica in sync.",
    [STANDBY] = "The node is a standby replica that serves reads.",
    [FENCED] = "The node is fenced, because its data may be out of date. See its server log.",
    [WITHOUT_CLUSTER] = "The node is in no cluster that has slots.",
    [WITHOUT_LEASE] = "The node is a primary without a lease.",
    [WITHOUT_SLOTS] = "The node is a primary without slots.",
    [PRIMARY] = "The node is a primary that serves.",
    [WITHOUT_QUORUM] = "The node is a primary that serves. It lacks replicas for its write quorum.",
    [WITHOUT_SHARD] = "The node cannot reach a shard that other nodes can serve.",
    [STOPPING] = "The node shuts down.",
    [STUCK] = "A long command or script holds a worker.",
    [DISK_HUNG] = "The disk is not responding.",
};

/* The condition of a replica whose map shows it in sync. Without a leader that map may be out of
 * date, as after a restart, and nobody could promote the replica. But the loss of another shard
 * does not count, even if that shard had most of the voters. */
static enum condition condition_in_sync(struct cluster_seat *seat) {
    struct cluster_figures figures;
    cluster_figures_read(seat, &figures);
    if (figures.leader[0] != '\0' && !figures.is_refilled) {
        return CATCHING_UP;
    }
    const bool survives = connectivity_state(seat->face.connectivity) == ENTRY_SURVIVING;
    return figures.leader[0] != '\0' || survives ? REPLICA : WITHOUT_LEADER;
}

/* The condition of a cluster's node that has its data, and its link if it follows another node. */
static enum condition condition_in_cluster(struct cluster_seat *seat, bool is_led) {
    const enum cluster_standing standing = (enum cluster_standing)atomic_load(&seat->standing);
    if (standing == STANDING_NO_CLUSTER) {
        return WITHOUT_CLUSTER;
    }
    if (standing == STANDING_OUT_OF_SYNC || standing == STANDING_IN_SYNC) {
        return standing == STANDING_IN_SYNC && is_led ? condition_in_sync(seat) : CATCHING_UP;
    }
    if ((uint64_t)machine_clock_ms(&seat->face.clock) >= atomic_load(&seat->face.lease_until_ms)) {
        return WITHOUT_LEASE;
    }
    if (is_led) {
        return REPLICA; /* The node is being promoted, or its shard follows a Redis primary. */
    }
    return standing == STANDING_OWNER ? PRIMARY : WITHOUT_SLOTS;
}

/* Derives the node's health from its data and role. Never returns STOPPING or STUCK. */
static enum condition condition_of(const struct server *server) {
    const struct node *node = &server->node;
    const bool is_led = node_is_led(node);
    if (web_phase(server->web) == WEB_STARTING || node_has_flag(node, NODE_IS_LOADING) ||
        (is_led && node_has_flag(node, NODE_IS_INCOMPLETE))) {
        return LOADING;
    }
    if (server->seat != NULL && atomic_load(&server->seat->is_fenced)) {
        return FENCED;
    }
    if (server->seat != NULL && atomic_load(&server->seat->standing) == STANDING_SITE_COPY) {
        return startup_logins_are_provisional(node) ? LOADING : STANDBY;
    }
    if (is_led && node_has_flag(node, NODE_IS_CUT_OFF)) {
        return UNLINKED;
    }
    if (server->seat != NULL) {
        const enum condition condition = condition_in_cluster(server->seat, is_led);
        const bool serves =
            condition == PRIMARY || condition == WITHOUT_SLOTS || condition == REPLICA;
        return serves && startup_logins_are_provisional(node) ? LOADING : condition;
    }
    return is_led ? REPLICA : PRIMARY;
}

void health_cron(struct server *server) {
    const struct node *node = &server->node;
    const uint32_t own = worker_options_quorum(node->options);
    const uint32_t agreed = node->cluster == NULL ? 0 : node->cluster->quorum;
    atomic_store(&server->write_quorum, own > agreed ? own : agreed);
    atomic_store(&server->lacks_min_replicas, !admission_has_replicas(node));
}

/* Whether a primary has too few replicas for write-quorum or min-replicas-to-write. */
static bool lacks_quorum(const struct server *server) {
    const struct quorum *quorum = &server->node.quorum;
    const uint32_t needed = atomic_load(&server->write_quorum);
    const int64_t since_ms = clock_monotonic_us() / US_PER_MS - REPLICA_SILENT_MS;
    return atomic_load(&server->lacks_min_replicas) || quorum_reachable(quorum) + 1 < needed ||
           quorum_heard_since(quorum, since_ms) + 1 < needed;
}

/* Sends the response. A missing quorum changes only the body: no other node could do better. */
static void answer(struct web_request *request, bool is_healthy, enum condition condition) {
    if (condition == PRIMARY && lacks_quorum(request->server)) {
        condition = WITHOUT_QUORUM;
    }
    web_answer_sentence(request, is_healthy ? HTTP_OK : HTTP_UNAVAILABLE, sentences[condition]);
}

void health_serve_alive(struct web_request *request) {
    web_answer_sentence(request, HTTP_OK, "The node runs.");
}

void health_serve_ready(struct web_request *request) {
    enum condition condition = condition_of(request->server);
    if (web_phase(request->server->web) == WEB_STOPPING) {
        condition = STOPPING;
    } else if (disk_watch_is_hung()) {
        condition = DISK_HUNG;
    } else if (condition != LOADING && survey_stuck_ms(request->survey) >= HEALTH_STUCK_MS) {
        condition = STUCK;
    }
    const bool is_ready = condition == PRIMARY || condition == WITHOUT_SLOTS ||
                          condition == REPLICA || condition == STANDBY;
    if (is_ready && request->server->seat != NULL) {
        struct connectivity *connectivity = request->server->seat->face.connectivity;
        atomic_store(&connectivity->is_monitored, true);
        if (atomic_load(&connectivity->is_entry_node) &&
            connectivity_state(connectivity) >= ENTRY_DEGRADED &&
            !connectivity_only_reads(connectivity)) {
            answer(request, false, WITHOUT_SHARD);
            return;
        }
    }
    answer(request, is_ready, condition);
}

/* A primary that stops or is stuck still counts: a balancer has no other node for the writes. */
void health_serve_primary(struct web_request *request) {
    const enum condition condition = condition_of(request->server);
    answer(request, condition == PRIMARY, condition);
}

/* Announces the eviction that stopping this node would cause, if there is one. */
static void append_shortage(struct buffer *body, uint64_t shortage_bytes) {
    if (shortage_bytes > 0) {
        buffer_format(body,
                      "Warning: its successor lacks %.1f MiB of memory, and will evict keys or "
                      "reject writes. Raise maxmemory on a replica first.\n",
                      (double)shortage_bytes / (1 << 20));
    }
}

/* A server without cluster mode is always stoppable, because no other node would take over.
 * The header Tarn-Cluster-Nodes lets the preStop hook notice pods that are missing from DNS. It
 * counts the nodes of this site. */
void health_serve_stoppable(struct web_request *request) {
    static const char *const reasons[] = {
        [STOP_RISK_UNKNOWN] = "The node is starting, or cannot reach the leader of the cluster.",
        [STOP_RISK_NONE] = "The node can be stopped.",
        [STOP_RISK_LAST_COPY] = "The node has the last available copy of its shard.",
        [STOP_RISK_QUORUM] = "The shard needs this node for its write quorum.",
        [STOP_RISK_SWAP] = "The shard is about to swap a replica, and then needs this node.",
        [STOP_RISK_SUCCESSOR] = "No replica that may be promoted is in sync.",
        [STOP_RISK_MEMORY] = "No other replica with enough memory for the data is in sync.",
        [STOP_RISK_MAJORITY] = "The cluster needs this node for a majority of its voters.",
    };
    const struct server *server = request->server;
    int risk = STOP_RISK_UNKNOWN;
    struct cluster_figures figures = {0};
    if (web_phase(server->web) != WEB_STARTING) {
        risk = server->seat == NULL ? STOP_RISK_NONE : atomic_load(&server->seat->stop_risk);
        cluster_figures_read(server->seat, &figures);
    }
    char header[sizeof "Tarn-Cluster-Nodes: 4294967295\r\n"];
    (void)snprintf(header, sizeof header, "Tarn-Cluster-Nodes: %" PRIu32 "\r\n", figures.nodes);
    struct buffer body = BUFFER_EMPTY;
    const char *reason = reasons[risk];
    if (risk == STOP_RISK_NONE && figures.cannot_reconnect) {
        reason = "New connections between nodes fail. Run tarn-cluster check.";
    }
    const bool is_stoppable = risk == STOP_RISK_NONE && !figures.cannot_reconnect;
    buffer_format(&body, "%s\n", reason);
    if (is_stoppable && server->seat != NULL) {
        append_shortage(&body, atomic_load(&server->seat->stop_shortage_bytes));
    }
    web_answer(request, &(struct web_answer){
                            .status = is_stoppable ? HTTP_OK : HTTP_UNAVAILABLE,
                            .type = "text/plain; charset=utf-8",
                            .headers = header,
                            .body = buffer_span(&body),
                        });
    buffer_free(&body);
}
