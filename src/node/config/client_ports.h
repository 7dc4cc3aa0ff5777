/* The TCP ports that a node has for clients, as one table: the option of each port, and what a
 * client gets there. The start, the listeners and INFO go through this table. Any thread that may
 * read the options.
 */
#ifndef TARN_CONFIG_CLIENT_PORTS_H
#define TARN_CONFIG_CLIENT_PORTS_H

#include "node/config/options.h"
#include "node/worker/tick/listeners.h"

#define CLIENT_PORTS_COUNT 8

struct client_port {
    const char *option;
    int64_t number; /* 0: the port is not open */
    struct listener_face gives;
    bool is_tls;
};

/* Returns the row with this index, which is below CLIENT_PORTS_COUNT. */
struct client_port client_port_at(const struct options *options, size_t index);

/* Returns the row of the port that a client of a standalone, replica or Sentinel port has come
 * through. For a tunnel that is this node's port of the same kind, whose number may be 0. */
struct client_port client_port_of(const struct options *options,
                                  const struct connection *connection);
/* Returns the row that gives the same face as `port` does, with or without TLS. */
struct client_port client_port_beside(const struct options *options, struct client_port port,
                                      bool is_tls);

/* Checks the standalone and Sentinel ports against the other options. Appends one line to `error`
 * for each mistake, and returns false if there is any. */
bool client_ports_check(const struct options *options, int64_t bus_port, struct buffer *error);

#endif
