/* Client identity: the names by which the web UI tells one application from another.
 *
 * An identity is a copy, so any thread may read it.
 */
#ifndef TARN_WORKER_CLIENT_IDENTITY_H
#define TARN_WORKER_CLIENT_IDENTITY_H

#include <stddef.h>

/* Includes the terminating zero. A longer text is truncated. */
constexpr size_t CLIENT_IDENTITY_TEXT_BYTES = 64;

struct connection;

/* The bytes after each text are zero, so identities can be hashed and compared as bytes. */
struct client_identity {
    char host[CLIENT_IDENTITY_TEXT_BYTES]; /* or the path of the Unix socket */
    char user[CLIENT_IDENTITY_TEXT_BYTES];
    char name[CLIENT_IDENTITY_TEXT_BYTES];
    char library[CLIENT_IDENTITY_TEXT_BYTES];
};

/* Copies the names of a connection. A tunnel has those of the entry node's client. Call it on the
 * worker that has the connection or, except for a tunnel, on the connection's home. */
void client_identity_read(struct client_identity *identity, const struct connection *connection);

#endif
