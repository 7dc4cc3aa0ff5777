#include "node/forwarding/link_watch.h"

#include "node/forwarding/connectivity.h"
#include "node/forwarding/outlet.h"
#include "node/worker/request/blocked.h"
#include "node/worker/running/blocking.h"
#include "node/worker/tick/housekeeping.h"

/* The cluster thread counts as hung after this many node timeouts. */
#define BUS_STALL_TIMEOUTS 4
/* The longest time for which blocked commands stay active after an unanswered ping. */
#define HAND_BACK_MS_MAX 1000

/* Ends the commands that wait for keys in an accepted link, so that they take no element that would
 * be lost. The outlet turns the error into a refusal, and a live entry node resumes the wait. */
static void hand_back_blocked(const struct forward_link *link) {
    for (uint32_t id = 0; id < link->mux.places_count; id++) {
        const struct tunnel *tunnel = link->mux.places[id].tunnel;
        if (tunnel == NULL) {
            continue;
        }
        struct connection *connection = LIST_ENTRY(tunnel, struct outlet, tunnel)->connection;
        if (connection->remote.is_blocked) {
            connection->outlet->is_recalled = true; /* A delegate refuses its next try. */
        }
        if (!connection->is_away && connection->blocked != NULL &&
            connection->blocked->command.command->command->keys[0].flags != 0 &&
            blocking_end(connection, "TRYAGAIN The entry node is not responding")) {
            loop_wake(connection->home->loop);
        }
    }
}

/* Reports the health of the link to a live primary. Ends the link if the network has broken it, and
 * dials it again if it is down. */
static void watch_primary(struct forward_link *link, uint16_t node) {
    const struct worker *worker = link->forwarding->worker;
    struct connectivity *connectivity = worker->node->cluster->connectivity;
    const int64_t timeout_ms = link_watch_timeout_ms(link->forwarding);
    const int64_t quiet_ms = worker->steady_ms - link->heard_ms; /* A new dial restarts this. */
    const int64_t waited_ms = quiet_ms < link->unanswered_ms ? quiet_ms : link->unanswered_ms;
    bool is_running = false;
    if (link->unanswered_ms >= timeout_ms) {
        const enum link_health health = link_is_broken(link) ? LINK_BROKEN : LINK_SILENT;
        is_running = connectivity_observe(connectivity, link->node, health, worker->lease.boot_ms);
    } else if (link->state == LINK_UP && !link_is_suspect(link)) {
        connectivity_observe(connectivity, link->node, LINK_WORKS, worker->lease.boot_ms);
    }
    if (link->state == LINK_DOWN && waited_ms >= timeout_ms / 2) {
        forward_link_to(link->forwarding, node);
    } else if (link->state != LINK_DOWN && waited_ms >= 2 * timeout_ms &&
               (is_running || connectivity_state(connectivity) >= ENTRY_PARTITIONED)) {
        forward_link_end(link, "the node is not responding");
    }
}

/* Watches a link that this worker has dialled. */
static void watch_dialled(struct forward_link *link) {
    const struct map *map = link->forwarding->map;
    if (map != link->forwarding->worker->node->cluster->map) {
        return; /* Node indexes may have changed in this tick. The next tick follows them. */
    }
    const uint16_t node = map_find(map, link->node);
    if (map_is_primary(map, node) && !map->nodes[node].has_failed) {
        watch_primary(link, node);
    } else if (link->state == LINK_DOWN) {
        link->unanswered_ms = 0; /* Nobody is dialling, so the time proves nothing. */
    }
}

void link_watch_cron(struct forwarding *forwarding) {
    LIST_FOR_EACH(at, &forwarding->links) {
        struct forward_link *link = LIST_ENTRY(at, struct forward_link, link);
        if (link->twin != NULL) {
            continue;
        }
        /* Counting periods leaves out the time in which this worker was itself stalled. */
        if (link->state != LINK_UP || link->pinged_ms > link->heard_ms) {
            link->unanswered_ms += HOUSEKEEPING_PERIOD_MS;
        }
        if (link->is_dialled) {
            watch_dialled(link);
        } else if (link_is_suspect(link) || link->unanswered_ms >= HAND_BACK_MS_MAX) {
            hand_back_blocked(link);
        }
    }
}

void link_watch_node_cron(struct worker *worker) {
    const struct cluster *cluster = worker->node->cluster;
    struct connectivity *connectivity = cluster->connectivity;
    const int64_t unattended_ms =
        atomic_fetch_add(&connectivity->unattended_ms, HOUSEKEEPING_PERIOD_MS);
    if (unattended_ms / BUS_STALL_TIMEOUTS >= cluster->pin_timeout_ms &&
        cluster->map->nodes_count > 1) {
        atomic_store(&connectivity->is_bus_stalled, true);
    }
    if (!atomic_load(&connectivity->needs_probes)) {
        return;
    }
    struct forwarding *forwarding = forwarding_of(worker);
    if (forwarding->map != cluster->map) {
        return; /* The next tick follows the topology. */
    }
    for (uint16_t node = 0; node < cluster->map->nodes_count; node++) {
        if (node != cluster->myself && forwarding->by_node[node] == NULL &&
            reachability_needs(cluster->map, node)) {
            forward_link_to(forwarding, node);
            loop_wake(worker->loop);
        }
    }
}
