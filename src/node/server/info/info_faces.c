/* INFO at the standalone, replica and Sentinel ports: the sections that differ there. */
#include "base/build_commit.h"
#include "base/io/clock.h"
#include "base/units.h"
#include "core/commands/redis_version.h"
#include "node/cluster/cluster.h"
#include "node/cluster/face_answers.h"
#include "node/config/client_ports.h"
#include "node/server/info/info.h"

bool info_append_as_one_server(struct buffer *info, const char *section,
                               const struct session *session, const struct tally *tally) {
    struct server *server = session_server(session);
    if (strcmp(section, "server") == 0) {
        const struct client_port port = client_port_of(server->options, session->connection);
        info_server_as(info, server, tally, &(struct info_identity){"standalone", port.number});
        face_answers_node_address(session, info);
        info_append_listener(info, server, port, 0);
    } else if (strcmp(section, "clients") == 0) {
        info_clients_with(info, server, tally, 0);
    } else if (strcmp(section, "replication") == 0) {
        face_answers_replication(session, info);
    } else if (strcmp(section, "cluster") == 0) {
        info_bool(info, "cluster_enabled", false);
    } else {
        return false;
    }
    return true;
}

void info_append_sentinel_server(const struct session *session, struct buffer *info) {
    const struct server *server = session_server(session);
    const struct cluster *cluster = server->node.cluster;
    const int64_t uptime_s = (clock_monotonic_us() - server->started_us) / US_PER_SECOND;
    char id[MAP_ID_TEXT_BYTES];
    info_text(info, "redis_version", REDIS_VERSION);
    info_text(info, "tarn_version", SERVER_VERSION);
    info_text(info, "tarn_commit", build_commit.name);
    info_text(info, "redis_mode", "sentinel");
    info_text(info, "run_id", map_id_format(id, cluster->map->nodes[cluster->myself].id));
    info_signed(info, "tcp_port", client_port_of(server->options, session->connection).number);
    info_signed(info, "uptime_in_seconds", uptime_s);
}
