/* What CLIENT LIST and the log tell of a connection: one line in Redis' form.
 *
 * The fields describe Tarn's own buffers under Redis' names: qbuf is input that is not yet
 * executed, argv-mem the arguments of the command that runs, rbs and rbp the room of the reply
 * buffer, obl its bytes to send, oll and omem the large values hung in by reference, tot-mem all
 * that the connection takes.
 *
 * Thread: who holds the connection, or while all workers stand still.
 */
#ifndef TARN_WORKER_CLIENT_INFO_H
#define TARN_WORKER_CLIENT_INFO_H

#include "base/buffer.h"
#include "base/logger.h"
#include "node/worker/state/client_links.h"
#include "node/worker/state/connection.h"

/* Appends "id=1 addr=... tot-cmds=7", the fields of waits.h and a newline: a line of CLIENT LIST.
 * has_lost: a key that it watches has changed; who does not know says false. */
void client_info_append_line(struct buffer *text, const struct connection *connection,
                             bool has_lost);
/* The same for CLIENT INFO, without the fields of waits.h. Some client libraries parse that reply,
 * and fail at a field that Redis does not have. */
void client_info_append_own_line(struct buffer *text, const struct connection *connection);
/* The same without the newline, for a connection whose command runs on WORKER, at home or not. */
void client_info_append_running(struct buffer *text, const struct worker *worker,
                                const struct connection *connection);
/* How many keys the connection watches for its next EXEC. */
static inline uint32_t client_info_watched_keys(const struct connection *connection) {
    return connection->transaction == NULL ? 0 : connection->transaction->watched_count;
}
/* The letters of its field `flags`, in Redis' order. */
#define CLIENT_FLAGS_BYTES 24
void client_info_flags(const struct connection *connection, bool has_lost,
                       char text[CLIENT_FLAGS_BYTES]);
/* A line of CLIENT LIST, of a link. */
void client_info_append_link(struct buffer *text, const struct client_link *link);
/* Writes a line to the log with the connection between two texts. */
void client_info_log(enum log_level level, const char *before, const struct connection *connection,
                     const char *after);

/* "normal", "replica" (or "slave"), "pubsub", "master": false: there is no such class. */
enum client_type {
    CLIENT_TYPE_NORMAL,
    CLIENT_TYPE_REPLICA,
    CLIENT_TYPE_PUBSUB,
    CLIENT_TYPE_MASTER
};
bool client_type_parse(struct span word, enum client_type *type);
enum client_type client_type_of(const struct connection *connection);

/* Bytes that may stand in a client's name: visible ASCII. */
bool client_name_is_valid(struct span name);

#endif
