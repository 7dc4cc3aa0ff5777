/* Primaries: where the slots of a cluster are served, read from the answer to CLUSTER NODES of
 * Tarn and of redis-server.
 *
 * Nodes that have failed and replicas are left out. A pure reader: the text comes from a server
 * that may be broken, and all of it is checked. It owns nothing.
 */
#ifndef TARN_TOOLS_PRIMARIES_H
#define TARN_TOOLS_PRIMARIES_H

#include "base/span.h"
#include "core/store/slot.h"

#include <stdint.h>

#define PRIMARIES_MAX 1024
#define PRIMARIES_NOBODY UINT16_MAX

#define SERVER_LOCAL_HOST "127.0.0.1"
#define SERVER_HOST_BYTES_MAX 256

/* Where clients reach a server. With port 0, the host is the path of a Unix socket. */
struct server_address {
    char host[SERVER_HOST_BYTES_MAX];
    uint16_t port;
};

/* An address for messages: HOST:PORT, or a path. */
struct server_name {
    char text[SERVER_HOST_BYTES_MAX + sizeof(":65535")];
};

struct server_name server_name_of(const char *host, uint16_t port);

struct primaries {
    struct server_address found[PRIMARIES_MAX];
    size_t count;
    bool has_failed;        /* a primary that owns slots was left out */
    uint16_t owners[SLOTS]; /* indexes of `found`, or PRIMARIES_NOBODY */
};

/* The answer of the server with that host: it may not know its own. False: the text is no such
 * answer, or has too many primaries. */
bool primaries_read(struct primaries *primaries, struct span text, const char *host);

/* Parses "HOST:PORT", where an empty HOST stands for `host`. Returns false if it is invalid. */
bool primaries_read_address(struct span text, const char *host, struct server_address *address);

/* One server that has all slots. */
void primaries_of_one(struct primaries *primaries, const char *host, uint16_t port);

/* "ASK 866 10.0.0.7:7001", or MOVED, from the server with that host: where it sends to. False: the
 * text is another error. */
bool primaries_redirect(struct span error, const char *word, const char *host,
                        struct server_address *address);

#endif
