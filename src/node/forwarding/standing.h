/* Standing: what a client of the standalone port wants to hear of from other nodes. These wishes
 * are its tracking options, its subscriptions to keyspace events, and MONITOR.
 *
 *   wish                   tunnels that stay open
 *   tracking               those that the client's requests have opened
 *   tracking with BCAST    one to each primary
 *   events, MONITOR        one to each node, so a replica's is there when it takes over
 *
 * The front keeps the wishes as for any client. Each of the client's inlets repeats them at its
 * owner (mirror.h).
 *
 * Invariants
 *  1. A node tells such a client only of what has run on that node, never of its primary's log. So
 *     each event comes once.
 *  2. When a wish is added, the client's output waits until the primaries have confirmed the wish,
 *     but for no longer than STANDING_HOLD_MS.
 *  3. The client drops its whole cache whenever an invalidation may have been lost, or a failover
 *     may have undone a write.
 *
 * Thread: the connection's home, or a thread for which home stands still.
 */
#ifndef TARN_FORWARDING_STANDING_H
#define TARN_FORWARDING_STANDING_H

#include "node/forwarding/forwarder.h"
#include "node/worker/pubsub/pubsub.h"

#define STANDING_HOLD_MS 1000
/* Until a node that lacks the client's user, or its rights, is asked again. */
#define STANDING_DENIED_MS 1000

/* A client has one while it has any wish. */
struct standing {
    struct connection *connection;
    struct list link;       /* in forwarding.standings */
    struct list due_link;   /* in forwarding.standings_due, while its tunnels need a look */
    uint32_t topics_count;  /* subscriptions that may match events */
    bool needs_round;       /* the primaries are still to be asked for a confirmation */
    bool was_primary;       /* this node, by the last map */
    uint64_t map_version;   /* of the map when the first wish came */
    int64_t holds_until_ms; /* steady_ms; 0: the output is not held */
    int64_t retries_at_ms;  /* steady_ms of the next look for a node that is missing; 0: none is */
};

/* The client's standing, or NULL. */
static inline struct standing *standing_of(const struct connection *connection) {
    return connection->forwarder == NULL ? NULL : connection->forwarder->standing;
}

/* ---- for commands; a connection of another port is left alone ---- */

/* CLIENT TRACKING, MONITOR or RESET has run. */
void standing_follow_options(struct connection *connection);
/* The connection has another user. */
void standing_follow_user(struct connection *connection);
/* The connection has begun a subscription, or ends one. */
void standing_follow_topic(struct connection *connection, enum pubsub_kind kind, struct span name,
                           bool is_added);
/* Whether MONITOR leaves out this command, because another node shows the command. */
bool standing_hides_command(const struct connection *connection, const struct command_entry *entry);

/* ---- for inlets ---- */

/* Has the next step look at the client's tunnels, if the client has wishes. */
void standing_look_soon(struct connection *connection);
/* Likewise, after this pause. */
void standing_look_later(struct connection *connection, int64_t pause_ms);
/* The client's forwarder is freed. */
void standing_free(struct connection *connection);

/* ---- the tick ---- */

/* Follows the map, opens tunnels, and releases output. Before requests depart. */
void standings_step(struct forwarding *forwarding);
/* Ends holds that have lasted too long, and tries missing nodes again. */
void standings_cron(struct forwarding *forwarding);

#endif
