#include "node/forwarding/dismissal.h"

#include "base/logger.h"
#include "node/forwarding/replica_reads.h"
#include "node/forwarding/standing.h"
#include "node/worker/connection/client_info.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/state/trackers.h"
#include "node/worker/tracking/invalidation.h"

/* A tool has this long between the commands with which it logs in. */
#define LOGIN_PAUSE_MS 1000

bool dismissal_spares(const struct connection *connection) {
    return replica_reads_are_wanted(connection) && tracker_if_on(connection) == NULL &&
           connectivity_only_reads(connection->home->node->cluster->connectivity);
}

/* Clients and load balancers take a reply to PING or ROLE as proof that the node works. */
bool dismissal_needs_cluster(const struct connection *connection, const struct request *request,
                             const struct destination *destination) {
    const struct command_entry *entry = request->command;
    if (strcmp(entry->full_name, "ping") == 0 || strcmp(entry->full_name, "role") == 0) {
        return !connectivity_only_reads(connection->home->node->cluster->connectivity);
    }
    if (dismissal_spares(connection) && replica_reads_suit(connection, request)) {
        return false;
    }
    return destination->kind == DESTINATION_SHARD || destination->kind == DESTINATION_SHARDS ||
           (entry->command->flags & (COMMAND_PUBSUB | COMMAND_READONLY | COMMAND_WRITE)) != 0;
}

bool dismissal_follows_failure(const struct connection *connection,
                               const struct forward_link *link) {
    const struct outage *outage = &connection->forwarder->attempt.outage;
    const struct connectivity *connectivity = connection->home->node->cluster->connectivity;
    return (link != NULL && dismissal_gives_up(link)) ||
           (connectivity_state(connectivity) >= ENTRY_PARTITIONED &&
            outage->last_ms - outage->since_ms >=
                link_watch_timeout_ms(connection->home->forwarding));
}

/* The primary that Sentinels name cannot have been replaced while it holds its lease. A node that
 * is fenced or waits for its peers knows no primary, so its clients must ask another Sentinel. */
bool dismissal_closes_sentinel(const struct cluster *cluster) {
    if (cluster->awaits_peers || cluster->state.is_fenced) {
        return true;
    }
    return connectivity_state(cluster->connectivity) >= ENTRY_PARTITIONED &&
           (map_slot_owner(cluster->map, SLOT_ANCHOR) != cluster->myself ||
            (uint64_t)machine_clock_ms(&cluster->clock) >= atomic_load(&cluster->lease_until_ms));
}

/* For pubsub_any(): selects subscriptions made with SSUBSCRIBE. */
static bool is_shard_channel(const void *context, enum pubsub_kind kind, struct span name) {
    (void)context;
    (void)name;
    return kind != PUBSUB_CHANNEL && kind != PUBSUB_PATTERN;
}

/* Whether the client would silently miss pushes on a degraded node. PUBLISH arrives over the
 * relayed bus, but SPUBLISH goes only to nodes that announce a standalone port. Default tracking
 * stays correct, because the end of a link invalidates the client's cache. */
static bool misses_pushes(const struct connection *connection) {
    const struct node *node = connection->home->node;
    const struct standing *standing = standing_of(connection);
    return list_is_linked(&connection->monitor_link) ||
           tracker_has_mode(connection, TRACKER_BCAST) ||
           (standing != NULL && standing->topics_count > 0 &&
            node->options->notify_keyspace_events != 0) ||
           (atomic_load(&node->cluster->connectivity->hides_ports) &&
            pubsub_any(connection, is_shard_channel, NULL));
}

/* Whether the client appears to be an operator's tool, or is still logging in. */
static bool may_be_tool(const struct connection *connection) {
    const struct command_entry *last = connection->last_command;
    if (tracker_if_on(connection) != NULL || (last != NULL && last->command->keys[0].flags != 0)) {
        return false;
    }
    return connection->home->steady_ms - connection->last_active_ms < LOGIN_PAUSE_MS ||
           (last != NULL &&
            ((last->command->flags & COMMAND_ADMIN) != 0 || strcmp(last->full_name, "info") == 0));
}

/* Applies the table in dismissal.h to a client of the standalone port. */
static bool is_unserved(const struct connection *connection, enum entry_state state) {
    const bool has_failed_request = connection->forwarder != NULL &&
                                    connection->forwarder->is_dismissed &&
                                    connection_output_bytes(connection) == 0;
    return has_failed_request || misses_pushes(connection) ||
           (state >= ENTRY_PARTITIONED && pubsub_subscriptions(connection) > 0) ||
           (state >= ENTRY_ISOLATED && !may_be_tool(connection) && !dismissal_spares(connection));
}

void dismissal_sweep(struct connection *connection) {
    const struct cluster *cluster = connection->home->node->cluster;
    const enum entry_state state = connectivity_state(cluster->connectivity);
    if (LIKELY(state < ENTRY_DEGRADED) || connection->face == FACE_TUNNEL ||
        connection->face == FACE_OWN) {
        return;
    }
    if (connection->face == FACE_SENTINEL
            ? pubsub_subscriptions(connection) > 0 && dismissal_closes_sentinel(cluster)
            : is_unserved(connection, state)) {
        client_info_log(LOG_VERBOSE, "This node cannot serve client ", connection,
                        ", which was disconnected.");
        connection_close(connection);
    }
}
