/* RDB relay: passes a shard's RDB file to a client of the standalone port. The entry node has
 * checked the client's permissions. It logs in to the shard's primary as a node, sends SYNC, and
 * copies the reply to the client's socket.
 *
 *  1. The relay reads from the primary only when the client has taken all earlier bytes.
 *  2. If the shard's slots or primary change before the file begins, the relay fails, because the
 *     file could lack keys.
 *  3. A failure before the file begins is an error reply. A later one closes the socket, which the
 *     client detects because the file's length comes first.
 *
 * Thread: the worker that was the connection's home.
 */
#ifndef TARN_FORWARDING_RDB_RELAY_H
#define TARN_FORWARDING_RDB_RELAY_H

#include "node/forwarding/forwarding.h"

/* A relay ends after this long without progress. A primary sends keepalives while it saves. */
#define RDB_RELAY_IDLE_MS 60000

/* Returns the argument for connection_detach(). In `map`, the shard has all keys. */
struct detachment *rdb_relay_offer(const struct connection *connection, const struct map *map,
                                   uint16_t shard);
/* Advances all relays of a worker. Call this in each tick. */
void rdb_relays_step(struct forwarding *forwarding);
/* Closes all relays at shutdown. */
void rdb_relays_free(struct forwarding *forwarding);

#endif
