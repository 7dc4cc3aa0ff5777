/* Redirection: a replica without a cluster sends clients to its primary, with the error
 * "REDIRECT host:port", as Valkey does. Only clients that said CLIENT CAPA redirect get it: for
 * writes, and for reads unless they said READONLY.
 *
 * Thread: the one that has the connection.
 */
#ifndef TARN_WORKER_REDIRECTION_H
#define TARN_WORKER_REDIRECTION_H

#include "node/worker/state/connection.h"
#include "node/worker/state/node.h"

#include <stdio.h>

/* Notes the primary; an empty host: there is none. Under a stop of all workers. */
static inline void redirection_set(struct node *node, const char *host, uint16_t port) {
    char *redirection = node_state_writable(node)->redirection;
    redirection[0] = '\0';
    if (host[0] != '\0') {
        snprintf(redirection, NODE_REDIRECTION_BYTES, "REDIRECT %s:%u", host, port);
    }
}

/* The error for a command with these flags (enum command_flag), or NULL if it is not redirected.
 * The node is a replica. */
static inline const char *redirection_find(const struct node *node,
                                           const struct connection *connection, unsigned flags) {
    unsigned redirected =
        COMMAND_WRITE | ((connection->flags & CONNECTION_READONLY) != 0 ? 0 : COMMAND_READONLY);
    return connection->client.follows_redirects && (flags & redirected) != 0 &&
                   node->cluster == NULL && node_state(node)->redirection[0] != '\0'
               ? node_state(node)->redirection
               : NULL;
}

#endif
