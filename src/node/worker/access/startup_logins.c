#include "node/worker/access/startup_logins.h"

#include "node/worker/access/certificate_login.h"
#include "node/worker/access/login.h"
#include "node/worker/state/cluster.h"

#include <string.h>

/* Whether a member answers the command without waiting for the leader. Such a reply does not depend
 * on overrides, or on forwarding. */
static bool is_status_query(const struct connection *connection,
                            const struct command_entry *entry) {
    const char *name = entry->full_name;
    if (connection->face == FACE_SENTINEL) {
        return (entry->command->flags & (COMMAND_WAITS | COMMAND_NO_AUTH)) == 0;
    }
    return strcmp(name, "ping") == 0 ||
           (connection->face == FACE_OWN &&
            (strcmp(name, "info") == 0 || strcmp(name, "cluster|info") == 0 ||
             strcmp(name, "cluster|nodes") == 0));
}

bool startup_logins_allow(const struct connection *connection, const struct command_entry *entry) {
    const struct node *node = connection->home->node;
    const struct command *row = entry->command;
    if (connection->user == &user_superuser ||
        ((row->rules & RULE_LOGS_IN) != 0 && **node->cluster->secret != '\0')) {
        return true;
    }
    if (node_has_flag(node, NODE_AWAITS_USERS)) {
        return is_status_query(connection, entry);
    }
    return connection->face == FACE_SENTINEL
               ? (row->flags & COMMAND_WAITS) == 0
               : row->is_for_inspection || (row->flags & COMMAND_NO_AUTH) != 0;
}

/* Calls VISIT for each client of USER. A tunnel's client has logged in at its entry node. */
static void visit_clients(const struct node *node, const struct user *user,
                          void (*visit)(struct connection *connection)) {
    ASSERT(node_is_stopped(node));
    for (uint32_t i = 0; i < node->worker_count; i++) {
        LIST_FOR_EACH(link, &node->workers[i]->connections) {
            struct connection *connection = LIST_ENTRY(link, struct connection, link);
            if (connection->user == user && connection->face != FACE_TUNNEL) {
                visit(connection);
            }
        }
    }
}

/* Makes the connection unauthenticated. A Sentinel password does not depend on users, and stays. */
static void log_out(struct connection *connection) {
    const bool has_sentinel_password = connection->has_sentinel_password;
    login_reset(connection);
    connection->has_sentinel_password = has_sentinel_password;
}

void startup_logins_revoke(struct node *node, const struct user *user) {
    visit_clients(node, user, log_out);
}

/* Logs a TLS client in as the user that its certificate names, unless it has given a password. */
static void retry_certificate(struct connection *connection) {
    if (transport_is_tls(&connection->transport) &&
        (connection->user->has_no_password || login_is_missing(connection))) {
        certificate_login(connection);
    }
}

void startup_logins_finish(struct node *node) {
    visit_clients(node, node_state(node)->users.default_user, retry_certificate);
}
