/* Connection life: creates a connection, takes the loop's events of its socket, and frees it.
 * Nearly every part of node/worker has something to set up or release here.
 *
 * Thread: the connection's home.
 */
#ifndef TARN_WORKER_CONNECTION_LIFE_H
#define TARN_WORKER_CONNECTION_LIFE_H

#include "node/worker/state/worker.h"

/* Takes the transport, which may have no socket: then the connection is never watched. */
struct connection *connection_new(struct worker *home, struct transport *transport, bool is_unix);

/* Gives a tunnel the address of its client at the entry node. */
void connection_set_peer(struct connection *connection, struct span peer);

/* At home only. Closes the socket and forgets everything the connection took part in. */
void connection_free(struct connection *connection);

/* Starts to look for input. */
void connection_watch(struct connection *connection);

/* Like connection_close_if_left(), for a blocked or suspended connection. Its request is abandoned
 * at once, but the connection stays open for the pending replies of earlier requests. */
void connection_end_wait_if_left(struct connection *connection);

/* Takes an accepted client in: at home on this worker, whose thread calls it. Returns the
 * client's connection, which has read nothing yet. */
struct connection *worker_adopt(struct worker *worker, struct transport *transport, bool is_unix);

/* Closes and frees all connections whose home is this worker. All worker threads have ended. */
void worker_close_connections(struct worker *worker);

/* Frees the closed connections that are at home. */
void worker_free_closed(struct worker *worker);

#endif
