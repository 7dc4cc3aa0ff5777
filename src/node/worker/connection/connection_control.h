/* Connection control: closes, detaches and suspends a connection, and measures its memory.
 * tick/connection_life.h creates and frees connections.
 *
 * Thread: the connection's home.
 */
#ifndef TARN_WORKER_CONNECTION_CONTROL_H
#define TARN_WORKER_CONNECTION_CONTROL_H

#include "node/worker/state/worker.h"

/* Closes as soon as it is at home and the stages of the tick are over. Home's thread. */
void connection_close(struct connection *connection);

/* Ends the connection as a client, but not its socket: as soon as the last reply has been sent,
 * detachment->take() gets the transport. For PSYNC and its like, at home. Must be the client's last
 * request (connection_is_at_last_request()), since input that was read is not passed on. */
void connection_detach(struct connection *connection, struct detachment *detachment);

/* CLIENT PAUSE holds its next request: until that ends it waits in its home's list of such, and
 * counts as blocked. The later steps of a cross-shard transaction do not count, because they may
 * come from the resolver instead of a client. At home. */
void connection_suspend(struct connection *connection);

/* Makes a suspended connection runnable. Does nothing in any other state. */
void connection_end_suspension(struct connection *connection);

/* CLIENT PAUSE is over: what it held goes on. */
void worker_end_pause(struct worker *worker);

/* Pauses all workers as node_state.client_pause and node_state.has_own_pause require. Under a
 * stop. */
void node_apply_pauses(struct node *node);

/* Makes all suspended connections runnable, after the caller has cleared one of these two pauses.
 * The other one suspends again the requests to which it applies. Under a stop. */
void node_end_pause(struct node *node);

/* Makes the loop report the events that connection.watch calls for. */
void connection_update_watch(struct connection *connection);

/* Looks for input again, if that was paused while its requests waited or travelled. */
void connection_resume_reading(struct connection *connection);

/* The socket is full: asks the loop to report when it takes output again. */
void connection_await_space(struct connection *connection);
/* The read stage has reached the connection, so the loop's next report of input counts. */
static inline void connection_end_readable(struct connection *connection) {
    connection->watch.told = 0;
}

/* Whether the connection waits for other clients or nodes, possibly for ever: for BLPOP, WAIT, or
 * the end of CLIENT PAUSE. */
bool connection_is_kept(const struct connection *connection);

/* Closes a kept connection whose client has ended its side, even behind requests that wait unread.
 * The wait may be long, and an element that it took would be lost. At home. */
void connection_close_if_left(struct connection *connection);

/* Bytes of memory that the connection takes, buffers included. */
size_t connection_memory_bytes(const struct connection *connection);

#endif
