#include "node/config/client_ports.h"

#include "node/forwarding/outlet.h"

struct client_port client_port_at(const struct options *options, size_t index) {
    const struct client_port ports[CLIENT_PORTS_COUNT] = {
        {"port", options->server.port, {FACE_OWN, false}, false},
        {"tls-port", options->tls.port, {FACE_OWN, false}, true},
        {"cluster-standalone-port",
         options->cluster.standalone_port,
         {FACE_STANDALONE, false},
         false},
        {"cluster-standalone-tls-port",
         options->tls.standalone_port,
         {FACE_STANDALONE, false},
         true},
        {"sentinel-port", options->cluster.sentinel_port, {FACE_SENTINEL, false}, false},
        {"sentinel-tls-port", options->tls.sentinel_port, {FACE_SENTINEL, false}, true},
        {"sentinel-replica-port", options->cluster.replica_port, {FACE_STANDALONE, true}, false},
        {"sentinel-replica-tls-port", options->tls.replica_port, {FACE_STANDALONE, true}, true},
    };
    ASSERT(index < CLIENT_PORTS_COUNT);
    return ports[index];
}

struct client_port client_port_beside(const struct options *options, struct client_port port,
                                      bool is_tls) {
    for (size_t i = 0;; i++) {
        const struct client_port row = client_port_at(options, i);
        if (row.gives.face == port.gives.face &&
            row.gives.poses_as_replica == port.gives.poses_as_replica && row.is_tls == is_tls) {
            return row;
        }
    }
}

struct client_port client_port_of(const struct options *options,
                                  const struct connection *connection) {
    const struct client_port wanted = {
        .gives = {
            .face = connection->face == FACE_TUNNEL ? FACE_STANDALONE : connection->face,
            .poses_as_replica = connection->poses_as_replica,
        }};
    return client_port_beside(options, wanted, outlet_client_uses_tls(connection));
}

/* Returns the name of another option that has the same number as the row at `index`, or NULL. Of
 * two equal rows, only the later row finds the other. */
static const char *rival_of(const struct options *options, size_t index, int64_t bus_port) {
    const int64_t number = client_port_at(options, index).number;
    for (size_t i = 0; i < index; i++) {
        const struct client_port other = client_port_at(options, i);
        if (other.number == number) {
            return other.option;
        }
    }
    if (number == options->server.metrics_port) {
        return "metrics-port";
    }
    return number == bus_port ? "cluster-port" : NULL;
}

/* Appends a line to `error` if the open standalone or Sentinel port at `index` cannot work. */
static void check_one(const struct options *options, size_t index, int64_t bus_port,
                      struct buffer *error) {
    const struct client_port port = client_port_at(options, index);
    const char *rival = rival_of(options, index, bus_port);
    const bool has_standalone_port =
        options->cluster.standalone_port != 0 || options->tls.standalone_port != 0;
    if (!options->cluster.enabled) {
        buffer_format(error, "%s needs cluster-enabled yes\n", port.option);
    } else if (rival != NULL) {
        buffer_format(error, "%s: port %lld is already used by %s\n", port.option,
                      (long long)port.number, rival);
    } else if (port.is_tls && options->tls.server.cert_file[0] == '\0') {
        buffer_format(error, "%s needs tls-cert-file and tls-key-file\n", port.option);
    } else if (!has_standalone_port) {
        buffer_format(error,
                      "%s needs cluster-standalone-port or cluster-standalone-tls-port, because "
                      "Sentinel clients are directed to that port\n",
                      port.option);
    }
}

bool client_ports_check(const struct options *options, int64_t bus_port, struct buffer *error) {
    const size_t length_before = error->length;
    for (size_t i = 0; i < CLIENT_PORTS_COUNT; i++) {
        const struct client_port port = client_port_at(options, i);
        if (port.gives.face != FACE_OWN && port.number != 0) {
            check_one(options, i, bus_port, error);
        }
    }
    return error->length == length_before;
}
