/* Connection input: reads a client's bytes into its input buffer, and a large argument into a block
 * of its own. running/parsing.h turns the input into requests.
 *
 * Thread: the connection's home.
 */
#ifndef TARN_WORKER_CONNECTION_INPUT_H
#define TARN_WORKER_CONNECTION_INPUT_H

#include "base/io/network.h"
#include "node/worker/state/connection.h"

/* The most connections of the node that may linger. The limit is lower if that exceeds an eighth of
 * maxclients. */
#define DELAY_LINGERING_MAX 128

/* Frees the input buffer, or returns it to the worker. */
void connection_release_input(struct connection *connection);

/* Closes the connection because a request of this size does not fit in memory, and logs that. */
void connection_close_without_memory(struct connection *connection, size_t bytes);

/* The parser met a large value: what of it is in the input moves to a block. False: there is no
 * memory for it. */
bool connection_begin_large(struct connection *connection);

/* Moves the input from `old_input` on to a buffer of this capacity. Parsed requests stay valid. */
void connection_move_input(struct connection *connection, const char *old_input, size_t capacity);

/* Handles the end of the input, or a read that would block. After a half-close, the client still
 * gets the replies that are being sent or that wait for the WAL, a quorum or a read lease. */
void connection_end_input(struct connection *connection, enum network_status status);

/* Reads what the socket has, within the tick's budget. */
void connection_read(struct connection *connection);

/* Reads from the socket into the input buffer while parsed requests are still waiting to run.
 * Returns false if no more can be buffered: the buffer holds `bytes_max`, the input has ended or is
 * invalid, or a large argument is being received. With `is_transit`, the buffer of a forwarded
 * client does not count toward maxmemory. Call this on the connection's home worker. */
bool connection_buffer_input(struct connection *connection, size_t bytes_max, bool is_transit);

/* Gives back what its input holds; for connection_free(). */
void connection_input_free(struct connection *connection);

/* Counts input that a tunnel has copied into the large argument itself. */
void connection_count_bypass(struct connection *connection, size_t bytes);

#endif
