/* CLIENT MAINT_NOTIFICATIONS: a client asks for the pushes of
 * node/worker/connection/maintenance.h. */
#include "node/worker/connection/maintenance.h"
#include "node/worker/request/session.h"
#include "node/worker/slots/slot_notices.h"
#include "node/worker/state/cluster.h"

/* A node has one address for all clients, so internal and external mean the same. Returns
 * MAINTENANCE_OFF for an unknown type. */
static enum maintenance_wish wish_of(struct span type) {
    if (span_is(type, "internal-ip") || span_is(type, "external-ip")) {
        return MAINTENANCE_BY_IP;
    }
    if (span_is(type, "internal-fqdn") || span_is(type, "external-fqdn")) {
        return MAINTENANCE_BY_NAME;
    }
    return span_is(type, "none") ? MAINTENANCE_NO_ENDPOINT : MAINTENANCE_OFF;
}

/* Reads the arguments. Returns the error, or NULL. */
static const char *parse(const struct session *session, enum maintenance_wish *wish) {
    const struct span *args = session->args;
    bool is_on = span_is(args[2], "on");
    bool has_type = session->args_count == 5 && span_is(args[3], "moving-endpoint-type");
    if ((!is_on && !span_is(args[2], "off")) || (session->args_count != 3 && !has_type)) {
        return "ERR syntax error";
    }
    *wish = has_type ? wish_of(args[4]) : MAINTENANCE_BY_IP;
    if (*wish == MAINTENANCE_OFF) {
        return "ERR moving-endpoint-type must be internal-ip, internal-fqdn, external-ip, "
               "external-fqdn or none";
    }
    *wish = is_on ? *wish : MAINTENANCE_OFF;
    return is_on && session->reply->protocol != 3 ? "ERR Maintenance notifications are push "
                                                    "messages and require RESP3: send HELLO 3 first"
                                                  : NULL;
}

void client_maintenance_command(struct session *session) {
    struct connection *connection = session->connection;
    enum maintenance_wish wish = MAINTENANCE_OFF;
    const char *error = parse(session, &wish);
    if (error != NULL) {
        reply_error(session->reply, error);
        return;
    }
    /* A client of a standalone port stays where it is through moves and failovers. */
    wish = connection_sees_one_server(connection) ? MAINTENANCE_OFF : wish;
    maintenance_set_wish(connection, wish);
    reply_ok(session->reply);
    const struct cluster *cluster = session_node(session)->cluster;
    if (wish != MAINTENANCE_OFF && cluster != NULL) {
        slot_notices_greet(cluster, connection);
    }
}
