#include "node/worker/connection/maintenance.h"

#include "node/worker/connection/connection_output.h"
#include "node/worker/state/node.h"
#include "node/worker/state/subscriptions.h"

#include <string.h>

/* The protocol of `deferred` is always the client's: connection_set_protocol(). */
bool maintenance_is_wanted(const struct connection *connection) {
    return connection->maintenance.wish != MAINTENANCE_OFF && connection->deferred.protocol == 3 &&
           connection_takes_pushes(connection);
}

bool maintenance_has_room(const struct connection *connection) {
    return connection_output_bytes(connection) + reply_bytes(&connection->deferred) <
           MAINTENANCE_BACKLOG_BYTES_MAX;
}

bool maintenance_can_name(struct span host) {
    return host.length > 0 && memchr(host.bytes, ':', host.length) == NULL && !span_is(host, "?");
}

void maintenance_end(struct connection *connection, const char *word, int64_t number) {
    if (!connection->maintenance.has_begun) {
        return;
    }
    connection->maintenance.has_begun = false;
    struct reply *reply = connection_push_reply(connection);
    reply_push(reply, 2);
    reply_bulk_string(reply, word);
    reply_integer(reply, number);
    connection_pushed(connection);
}

/* ---- FAILOVER ---- */

/* Clients drop a push whose number they have seen before, even from another server. */
static int64_t failover_number(const struct node *node) {
    return node->workers[0]->now_ms;
}

static void push_failing_over(struct connection *connection, int64_t number) {
    maintenance_note_push(connection, true);
    struct reply *reply = connection_push_reply(connection);
    reply_push(reply, 3);
    reply_bulk_string(reply, "FAILING_OVER");
    reply_integer(reply, number);
    reply_integer(reply, MAINTENANCE_SECONDS);
    connection_pushed(connection);
}

void maintenance_failover_begins(const struct node *node) {
    ASSERT(node_is_stopped(node));
    for (uint32_t i = 0; i < node->worker_count; i++) {
        LIST_FOR_EACH(link, &node->workers[i]->connections) {
            struct connection *connection = LIST_ENTRY(link, struct connection, link);
            if (maintenance_is_wanted(connection) && !connection->maintenance.has_begun &&
                maintenance_has_room(connection)) {
                push_failing_over(connection, failover_number(node));
            }
        }
    }
}

/* node-redis puts a new socket in the place of the old one, and repeats only its handshake there.
 * It would lose its subscriptions, its tracked keys and its SELECT without noticing. */
static bool has_state_to_lose(const struct connection *connection) {
    return pubsub_subscriptions(connection) > 0 || connection->tracker != NULL ||
           connection->database != 0 || (connection->flags & CONNECTION_MONITOR) != 0;
}

static bool is_ipv4(const char *host) {
    return host[strspn(host, "0123456789.")] == '\0';
}

/* Whether this client can use the successor's address. A TLS client that asked for a name checks
 * the certificate against that name. */
static bool can_reach(const struct connection *connection,
                      const struct maintenance_successor *successor) {
    const char *host = successor->host;
    bool is_tls = transport_is_tls(&connection->transport);
    bool is_loopback =
        strcmp(host, "localhost") == 0 || (is_ipv4(host) && strncmp(host, "127.", 4) == 0);
    return maintenance_can_name(span_of_string(host)) && is_tls == successor->is_tls &&
           (connection->flags & CONNECTION_UNIX) == 0 &&
           (!is_loopback || (connection->flags & CONNECTION_LOCAL) != 0) &&
           !(is_tls && connection->maintenance.wish == MAINTENANCE_BY_NAME && is_ipv4(host));
}

static void push_moving(struct connection *connection,
                        const struct maintenance_successor *successor, int64_t number) {
    struct reply *reply = connection_push_reply(connection);
    reply_push(reply, 4);
    reply_bulk_string(reply, "MOVING");
    reply_integer(reply, number);
    reply_integer(reply, MAINTENANCE_SECONDS);
    if (connection->maintenance.wish == MAINTENANCE_NO_ENDPOINT) {
        reply_null(reply);
    } else {
        struct buffer endpoint = BUFFER_EMPTY;
        buffer_format(&endpoint, "%s:%u", successor->host, successor->port);
        reply_bulk(reply, buffer_span(&endpoint));
        buffer_free(&endpoint);
    }
    connection_pushed(connection);
}

static bool is_to_move(const struct connection *connection,
                       const struct maintenance_successor *successor) {
    return successor != NULL && maintenance_has_room(connection) &&
           !has_state_to_lose(connection) &&
           (connection->maintenance.wish == MAINTENANCE_NO_ENDPOINT ||
            can_reach(connection, successor));
}

void maintenance_failover_ends(const struct node *node,
                               const struct maintenance_successor *successor) {
    ASSERT(node_is_stopped(node));
    for (uint32_t i = 0; i < node->worker_count; i++) {
        LIST_FOR_EACH(link, &node->workers[i]->connections) {
            struct connection *connection = LIST_ENTRY(link, struct connection, link);
            if (!maintenance_is_wanted(connection)) {
                continue;
            }
            maintenance_end(connection, "FAILED_OVER", failover_number(node));
            if (is_to_move(connection, successor)) {
                push_moving(connection, successor, failover_number(node));
            }
        }
    }
}
