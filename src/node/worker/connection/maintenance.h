/* Maintenance: pushes that tell clients of planned changes, after CLIENT MAINT_NOTIFICATIONS ON.
 * The forms are those that redis-py, go-redis and node-redis read. This file has the pushes of one
 * connection, and those of FAILOVER. node/worker/slots/slot_notices.h has those of a cluster.
 *
 *   begin          end                        the client
 *   SMIGRATING     SMIGRATED, or MIGRATED     relaxes its timeouts in between; SMIGRATED also
 *                                               changes its map of slots
 *   FAILING_OVER   FAILED_OVER, then MOVING   relaxes its timeouts in between; MOVING makes it
 *                                               connect to another server
 *
 * Invariants
 *  1. Each begin is followed by an end before the next begin. node-redis counts them, and would
 *     keep its long timeouts for ever.
 *  2. A push is advice. Where it could harm a client, it is left out, and the client gets MOVED or
 *     READONLY as from Redis.
 *
 * Thread: the connection's home, or any under a stop of all workers.
 */
#ifndef TARN_WORKER_MAINTENANCE_H
#define TARN_WORKER_MAINTENANCE_H

#include "base/span.h"
#include "node/worker/state/worker.h"

/* A client that has not read so much output gets no more pushes but the end of what has begun. */
#define MAINTENANCE_BACKLOG_BYTES_MAX ((size_t)256 * 1024)
/* The seconds in FAILING_OVER and MOVING: how long the client is to be patient. */
#define MAINTENANCE_SECONDS 15

/* Sets the client's wish. Without one, a begin gets no end. */
static inline void maintenance_set_wish(struct connection *connection, enum maintenance_wish wish) {
    connection->maintenance.wish = wish;
    connection->maintenance.has_begun &= wish != MAINTENANCE_OFF;
}

/* Notes that the push of a begin or an end is about to be sent. */
static inline void maintenance_note_push(struct connection *connection, bool is_begin) {
    ASSERT_IN_TESTS(!is_begin || !connection->maintenance.has_begun);
    connection->maintenance.has_begun = is_begin;
}

/* Whether the connection gets the pushes. */
bool maintenance_is_wanted(const struct connection *connection);
/* Whether the connection gets a push that is not an end. */
bool maintenance_has_room(const struct connection *connection);
/* Whether clients can read this host in "host:port". They split at the first colon, so an IPv6
 * address is of no use. */
bool maintenance_can_name(struct span host);

/* Sends "word number" if the connection has had a begin without an end. */
void maintenance_end(struct connection *connection, const char *word, int64_t number);

/* ---- FAILOVER: under a stop of all workers ---- */

/* Writes are held from now on: sends FAILING_OVER. */
void maintenance_failover_begins(const struct node *node);

/* The new primary, as this node reaches it. */
struct maintenance_successor {
    const char *host;
    uint16_t port;
    bool is_tls;
};

/* Sends FAILED_OVER, and MOVING unless the successor is NULL: then the failover was aborted. */
void maintenance_failover_ends(const struct node *node,
                               const struct maintenance_successor *successor);

#endif
