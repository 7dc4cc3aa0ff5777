/* Connection output: writes replies, places pushes, and applies the output limits.
 *
 * Thread: the connection's home, unless noted.
 */
#ifndef TARN_WORKER_CONNECTION_OUTPUT_H
#define TARN_WORKER_CONNECTION_OUTPUT_H

#include "node/worker/state/connection.h"

/* Writes what there is, within the tick's budget. */
void connection_write(struct connection *connection);

/* Notes that all present output has passed the gates, and waits only for the socket. */
static inline void connection_pass_output(struct connection *connection) {
    connection->output.passed_bytes = connection_output_bytes(connection);
}

/* The connection has output: queue it for the write stage. At home. */
void connection_mark_output(struct connection *connection);

/* False: it is about to be closed, and gets no pushes any more. Where it cannot be told, it gets
 * them. */
static inline bool connection_takes_pushes(const struct connection *connection) {
    return !connection->closes &&
           (connection->is_away || (connection->flags & CONNECTION_CLOSE_AFTER_REPLY) == 0);
}

/* The client has chosen its protocol: HELLO. While a command runs, `reply` may have another one,
 * such as that of a script, but pushes are for the client. */
void connection_set_protocol(struct connection *connection, int protocol);

/* Where pushes go: the reply, or the deferred one while a command of its own is under way, here or
 * away: they go out behind that command's reply. Call connection_pushed() afterwards. */
struct reply *connection_push_reply(struct connection *connection);

void connection_pushed(struct connection *connection);

/* The command is done, at home: what was deferred follows its reply. */
void connection_take_deferred(struct connection *connection);

/* Others may have it from here on. */
void connection_leave(struct connection *connection);

/* Back home: takes over what was deferred. */
void connection_arrived(struct connection *connection);

/* And what of its output was put aside. */
void connection_pieces_free(struct connection *connection);

/* The memory that the output's pieces use, for connection_memory_bytes(). */
size_t connection_pieces_memory(const struct connection *connection);

/* The class whose output limits hold. */
enum client_class connection_class(const struct connection *connection);

#define SENTINEL_OUTPUT_BYTES_MAX ((size_t)1024 * 1024)

/* Output from here on is held against the limits before it is written. */
#define CONNECTION_OUTPUT_CHECK_BYTES ((size_t)16 * 1024)

/* Has its commands end once their replies are beyond the hard limit of its class. To be called
 * again when the limits or the class have changed. */
void connection_limit_reply(struct connection *connection);

/* Closes the connection, with a line in the log, when its output is over a limit. At home. */
void connection_check_output_limit(struct connection *connection);

/* Behind a command, on the worker where it ran: an answer beyond the hard limit is the last one,
 * for which home then closes the connection. */
void connection_end_over_limit(const struct worker *worker, struct connection *connection);

static inline void connection_check_reply(const struct worker *worker,
                                          struct connection *connection) {
    if (UNLIKELY(reply_bytes(&connection->reply) >= CONNECTION_OUTPUT_CHECK_BYTES)) {
        connection_end_over_limit(worker, connection);
    }
}

/* Closes it, wherever it is, with a line in the log, and counts it as such. Home's thread. */
void connection_close_over_output(struct connection *connection);

/* Frees the output of a closing connection before the tick ends, unless a request or a gate may
 * refer to it. A burst of pushes can then reuse the memory. Home's thread. */
void connection_drop_output(struct connection *connection);

#endif
