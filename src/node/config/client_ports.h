/* The TCP ports that a node has for clients, as one table: the option of each port, and what a
 * client gets there. The start, the listeners and INFO go through this table. Any thread that may
 * read the options.
 */
#ifndef TARN_CONFIG_CLIENT_PORTS_H
#define TARN_CONFIG_CLIENT_PORTS_H

#include "node/config/options.h"
#include "node/worker/connection/connection.h"

#define CLIENT_PORTS_COUNT 6

struct client_port {
    const char *option;
    int64_t number; /* 0: the port is not open */
    enum client_face face;
    bool is_tls;
};

/* Returns the row with this index, which is below CLIENT_PORTS_COUNT. */
struct client_port client_port_at(const struct options *options, size_t index);

/* Checks the standalone and Sentinel ports against the other options. Appends one line to `error`
 * for each mistake, and returns false if there is any. */
bool client_ports_check(const struct options *options, int64_t bus_port, struct buffer *error);

#endif
