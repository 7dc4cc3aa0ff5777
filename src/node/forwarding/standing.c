#include "node/forwarding/standing.h"

#include "base/memory.h"
#include "node/forwarding/destination.h"
#include "node/forwarding/inlet.h"
#include "node/forwarding/outlet.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/state/trackers.h"
#include "node/worker/tracking/invalidation.h"

/* ---- lifecycle ---- */

/* Returns the client's standing, which is made if it has none. */
static struct standing *standing_make(struct connection *connection) {
    forwarder_make(connection);
    if (connection->forwarder->standing == NULL) {
        struct standing *standing = memory_alloc_zeroed(sizeof(*standing));
        standing->connection = connection;
        standing->was_primary = connection->home->node->cluster->is_primary;
        standing->map_version = connection->home->node->cluster->map_version;
        list_init(&standing->link);
        list_init(&standing->due_link);
        list_push_back(&forwarding_of(connection->home)->standings, &standing->link);
        connection->forwarder->standing = standing;
    }
    return connection->forwarder->standing;
}

/* Holds the client's output until this time, or releases the output if the time is 0. */
static void set_hold(struct standing *standing, int64_t until_ms) {
    standing->holds_until_ms = until_ms;
    standing->connection->remote.holds_output = until_ms != 0;
}

void standing_free(struct connection *connection) {
    struct standing *standing = standing_of(connection);
    if (standing != NULL) {
        list_remove(&standing->link);
        list_remove(&standing->due_link);
        set_hold(standing, 0);
        memory_free(standing);
        connection->forwarder->standing = NULL;
    }
}

void standing_look_soon(struct connection *connection) {
    struct standing *standing = standing_of(connection);
    if (standing != NULL && !list_is_linked(&standing->due_link)) {
        list_push_back(&connection->home->forwarding->standings_due, &standing->due_link);
    }
}

void standing_look_later(struct connection *connection, int64_t pause_ms) {
    struct standing *standing = standing_of(connection);
    const int64_t due_ms = connection->home->steady_ms + pause_ms;
    if (standing != NULL && (standing->retries_at_ms == 0 || due_ms < standing->retries_at_ms)) {
        standing->retries_at_ms = due_ms;
    }
}

/* ---- wishes ---- */

/* Whether the client wants to hear of what runs on any node, whatever the node's role is. */
static bool wants_all_nodes(const struct standing *standing) {
    return standing->topics_count > 0 || list_is_linked(&standing->connection->monitor_link);
}

/* Holds the client's output until the primaries have confirmed all wishes so far. */
static void hold_output(struct standing *standing) {
    standing->needs_round = true;
    if (standing->holds_until_ms == 0) {
        set_hold(standing, standing->connection->home->steady_ms + STANDING_HOLD_MS);
    }
}

/* All owners are to be told the client's wishes anew. */
static void outdate_mirrors(struct standing *standing) {
    struct connection *connection = standing->connection;
    LIST_FOR_EACH(at, &connection->forwarder->inlets) {
        LIST_ENTRY(at, struct inlet, link)->mirror.is_current = false;
    }
    if (wants_all_nodes(standing) || tracker_has_mode(connection, TRACKER_BCAST)) {
        hold_output(standing);
    }
    standing_look_soon(connection);
}

void standing_follow_options(struct connection *connection) {
    const bool tracks = tracker_if_on(connection) != NULL;
    if (connection->face != FACE_STANDALONE ||
        (!tracks && !list_is_linked(&connection->monitor_link) &&
         standing_of(connection) == NULL)) {
        return;
    }
    outdate_mirrors(standing_make(connection));
    /* The owner has run the reads of this transaction with the old options. */
    if (tracks && (connection->flags & CONNECTION_IN_EXEC) != 0 &&
        connection->forwarder->repeats_exec) {
        invalidation_relay_all(connection);
    }
}

void standing_follow_user(struct connection *connection) {
    if (standing_of(connection) != NULL) {
        outdate_mirrors(standing_of(connection));
    }
}

void standing_follow_topic(struct connection *connection, enum pubsub_kind kind, struct span name,
                           bool is_added) {
    if (connection->face != FACE_STANDALONE || !pubsub_may_match_events(kind, name) ||
        (!is_added && standing_of(connection) == NULL)) {
        return;
    }
    struct standing *standing = standing_make(connection);
    standing->topics_count += is_added ? 1 : UINT32_MAX;
    LIST_FOR_EACH(at, &connection->forwarder->inlets) {
        mirror_follow_topic(LIST_ENTRY(at, struct inlet, link), kind, name, is_added);
    }
    if (is_added) {
        hold_output(standing);
    }
    standing_look_soon(connection);
}

bool standing_hides_command(const struct connection *connection,
                            const struct command_entry *entry) {
    if (connection->face == FACE_TUNNEL && !outlet_is_delegate(connection)) {
        const struct request_list *list = connection->requests;
        if ((connection->flags & CONNECTION_OPTIMISTIC) != 0) {
            return true; /* The entry node shows the read after it has been validated. */
        }
        if (list != NULL && list->next < list->count && list->items[list->next].is_step) {
            /* The front shows a request over shards. Only a script is shown where it runs. */
            return (connection->flags & CONNECTION_IN_SCRIPT) == 0 &&
                   (entry->command->rules & RULE_RUNS_SCRIPT) == 0;
        }
        /* These are the modes of a fanout's questions. The front shows the client's request. */
        return (connection->outlet->mode & (TUNNEL_ANY_PRIMARY | TUNNEL_ANY_NODE)) != 0;
    }
    return connection->forwarder != NULL && connection->forwarder->repeats_exec &&
           !connection->forwarder->repeats_over_shards &&
           ((entry->command->rules & RULE_RUNS_QUEUE) != 0 ||
            destination_of_queued(entry) == QUEUED_AT_BOTH);
}

/* ---- tunnels ---- */

/* Whether the node of the map is the primary of its shard. MAP_NOBODY is none. */
static bool is_primary(const struct map *map, uint16_t node) {
    return node != MAP_NOBODY && map_primary_of(map, node) == node;
}

/* Whether the node of the map is the primary of a shard that has slots. */
static bool serves_slots(const struct map *map, uint16_t node) {
    return is_primary(map, node) && map->shards[map->nodes[node].shard].slots > 0;
}

/* Opens the tunnels that the client's wishes need, and asks for the confirmations that are due. */
static void reach_nodes(struct standing *standing) {
    struct connection *connection = standing->connection;
    struct forwarding *forwarding = connection->home->forwarding;
    const struct map *map = forwarding->map;
    const bool is_broadcast = tracker_has_mode(connection, TRACKER_BCAST);
    for (uint16_t node = 0; node < map->nodes_count; node++) {
        if (node == connection->home->node->cluster->myself || map->nodes[node].has_failed ||
            !(wants_all_nodes(standing) || (is_broadcast && is_primary(map, node)))) {
            continue;
        }
        struct inlet *inlet = inlet_to(connection, forward_link_to(forwarding, node));
        if (inlet == NULL) {
            standing_look_later(connection, 0);
            continue;
        }
        inlet->mirror.guards_cache |= is_broadcast && serves_slots(map, node);
        mirror_update(inlet, standing->needs_round && serves_slots(map, node));
    }
}

/* Brings all tunnels of the client up to date. Releases the output if no confirmation is missing,
 * and frees the standing if no wish is left. */
static void look(struct standing *standing) {
    struct connection *connection = standing->connection;
    bool is_confirmed = true;
    reach_nodes(standing);
    standing->needs_round = false;
    LIST_FOR_EACH(at, &connection->forwarder->inlets) {
        struct inlet *inlet = LIST_ENTRY(at, struct inlet, link);
        if (mirror_stands(&inlet->mirror)) {
            mirror_update(inlet, false);
        }
        is_confirmed &= inlet->mirror.unconfirmed == 0;
    }
    const bool has_wishes = wants_all_nodes(standing) || tracker_if_on(connection) != NULL;
    if (standing->holds_until_ms != 0 && (is_confirmed || !has_wishes)) {
        set_hold(standing, 0);
        connection_mark_output(connection);
    }
    if (!has_wishes) {
        standing_free(connection);
    }
}

/* Whether the map has made the client's cache unsafe. A failover may undo writes that the client
 * has read. A client with BCAST also misses changes at each primary that it has no tunnel to. */
static bool review_cache(struct standing *standing, const struct map *map) {
    const struct connection *connection = standing->connection;
    const struct cluster *cluster = connection->home->node->cluster;
    const bool has_stepped_down = standing->was_primary && !cluster->is_primary;
    bool has_lost_owner = false;
    int unheard = 0;
    standing->was_primary = cluster->is_primary;
    for (uint16_t node = 0; node < map->nodes_count; node++) {
        unheard += node != cluster->myself && serves_slots(map, node);
    }
    LIST_FOR_EACH(at, &connection->forwarder->inlets) {
        struct inlet *inlet = LIST_ENTRY(at, struct inlet, link);
        const uint16_t node = map_find(map, inlet->to->node);
        if (!is_primary(map, node)) {
            has_lost_owner |= inlet->mirror.guards_cache;
            inlet->mirror.is_outdated |=
                inlet->mirror.guards_cache && !flight_has_landed(&inlet->flight);
            inlet->mirror.guards_cache = false;
        }
        unheard -= node != cluster->myself && serves_slots(map, node) && inlet->mirror.tracks &&
                   inlet->mirror.is_current && inlet->to->state == LINK_UP;
    }
    return has_lost_owner ||
           (tracker_has_mode(connection, TRACKER_BCAST) && (has_stepped_down || unheard > 0));
}

/* ---- the tick ---- */

/* Lets all clients with wishes follow a new map. */
static void follow_map(struct forwarding *forwarding) {
    forward_links_follow_map(forwarding);
    if (LIKELY(forwarding->standings_version == forwarding->map_version)) {
        return;
    }
    forwarding->standings_version = forwarding->map_version;
    LIST_FOR_EACH(at, &forwarding->standings) {
        struct standing *standing = LIST_ENTRY(at, struct standing, link);
        /* A standing that is younger than the map has nothing to lose by it. */
        if (standing->map_version != forwarding->map_version &&
            review_cache(standing, forwarding->map)) {
            invalidation_relay_all(standing->connection);
        }
        standing_look_soon(standing->connection);
    }
}

void standings_step(struct forwarding *forwarding) {
    if (LIKELY(list_is_empty(&forwarding->standings))) {
        return;
    }
    follow_map(forwarding);
    for (struct list *at = forwarding->standings_due.next; at != &forwarding->standings_due;) {
        struct standing *standing = LIST_ENTRY(at, struct standing, due_link);
        const struct connection *connection = standing->connection;
        at = at->next;
        /* The settings of a connection cannot be read while a command of its own is under way. */
        if (!connection->closes && !connection->is_away &&
            forwarding->worker->running != connection) {
            list_remove(&standing->due_link);
            look(standing);
        }
    }
}

void standings_cron(struct forwarding *forwarding) {
    const int64_t now_ms = forwarding->worker->steady_ms;
    LIST_FOR_EACH(at, &forwarding->standings) {
        struct standing *standing = LIST_ENTRY(at, struct standing, link);
        if (standing->holds_until_ms != 0 && now_ms >= standing->holds_until_ms) {
            set_hold(standing, 0);
            connection_mark_output(standing->connection);
        }
        if (standing->retries_at_ms != 0 && now_ms >= standing->retries_at_ms) {
            standing->retries_at_ms = 0;
            standing_look_soon(standing->connection);
        }
    }
    standings_step(forwarding);
}
