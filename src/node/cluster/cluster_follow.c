#include "node/cluster/cluster_follow.h"

#include "base/numbers.h"
#include "core/cluster/map/map_moves.h"
#include "node/cluster/cluster.h"
#include "node/cluster/cluster_leftovers.h"
#include "node/config/parts.h"
#include "node/replication/following/replica.h"
#include "node/worker/request/session.h"

#include <string.h>

#define FIRST_OPTION 4

/* Whether the text can be a name or an address. INFO and the log show it. */
static bool is_host(struct span text) {
    for (size_t i = 0; i < text.length; i++) {
        if (text.bytes[i] <= ' ' || text.bytes[i] > '~') {
            return false;
        }
    }
    return text.length > 0 && text.length < REPLICA_HOST_BYTES;
}

/* Reads the arguments. Returns an error for the client, or NULL. */
static const char *read_source(const struct session *session, struct replica_import *source) {
    const struct span *args = session->args;
    int64_t port = 0;
    if (!is_host(args[2])) {
        return "ERR Invalid master host";
    }
    if (!number_parse(args[3], &port) || port <= 0 || port > UINT16_MAX) {
        return "ERR Invalid master port";
    }
    memcpy(source->host, args[2].bytes, args[2].length);
    source->ports.plain = (uint16_t)port;
    for (uint32_t i = FIRST_OPTION; i < session->args_count; i++) {
        if (span_is(args[i], "tls")) {
            source->ports = (struct replica_ports){.tls = (uint16_t)port};
        } else if (span_is(args[i], "auth") && i + 2 < session->args_count) {
            source->user = args[++i];
            source->password = args[++i];
        } else {
            return "ERR syntax error";
        }
    }
    return NULL;
}

/* Returns the reason why this node cannot follow the source now, or NULL. */
static const char *find_obstacle(const struct cluster_seat *seat,
                                 const struct replica_import *source) {
    const struct map *map = seat->face.map;
    const uint16_t shard = map->nodes[seat->face.myself].shard;
    struct slot_set moving = {.bits = {0}};
    map_add_leaving_slots(map, shard, &moving);
    map_add_arriving_slots(map, shard, &moving);
    if (!seat->face.is_primary || replica_is_on(seat->server->replica)) {
        return "ERR CLUSTER FOLLOW can only be used on a primary";
    }
    if (!slot_set_is_empty(&moving)) {
        return "ERR CLUSTER FOLLOW is not allowed while slots of this shard are being migrated";
    }
    if (cluster_keeps_whole(&seat->face, 0) && map->slots[SLOT_ANCHOR].owner != shard) {
        return "ERR CLUSTER FOLLOW requires this shard to own slot 16383, because database 0 is "
               "unsharded";
    }
    if (source->ports.tls != 0 && !tls_options_are_on(&seat->server->options->tls)) {
        return "ERR This node has no TLS certificates loaded: set tls-port or tls-replication";
    }
    return NULL;
}

void cluster_follow_run(struct session *session, struct cluster_seat *seat) {
    for (uint32_t i = FIRST_OPTION; i < session->args_count; i++) {
        session_redact(session, i);
    }
    if (session->args_count == FIRST_OPTION && span_is(session->args[2], "no") &&
        span_is(session->args[3], "one")) {
        replica_import_end(seat->server->replica);
        cluster_leftovers_follow(seat); /* Changes of the map have waited for the end. */
        reply_ok(session->reply);
        return;
    }
    struct replica_import source = {.host = ""};
    const char *error = read_source(session, &source);
    if (error == NULL) {
        error = find_obstacle(seat, &source);
    }
    if (error != NULL) {
        reply_error(session->reply, error);
        return;
    }
    replica_import_begin(seat->server->replica, &source);
    reply_ok(session->reply);
}
