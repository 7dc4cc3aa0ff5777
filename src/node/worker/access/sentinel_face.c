#include "node/worker/access/sentinel_face.h"

#include "node/worker/access/permission.h"
#include "node/worker/request/session.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/subscriptions.h"

#include <openssl/crypto.h>

bool sentinel_face_has(const struct command_entry *entry) {
    const struct command_entry *top = entry->parent != NULL ? entry->parent : entry;
    return (top->command->rules & RULE_SENTINEL_ONLY) != 0 || entry->command->is_at_sentinel;
}

const struct command_entry *sentinel_face_resolve(const struct command_table *table,
                                                  const struct span *args, uint32_t args_count,
                                                  const struct command_entry **container) {
    *container = NULL;
    /* rename-command is for the data ports: a Sentinel has its own names. */
    const struct command_entry *top = command_table_named(table, args[0]);
    if (top == NULL || top->parent != NULL || !sentinel_face_has(top)) {
        return NULL;
    }
    if (top->command->subcommands == NULL || args_count < 2) {
        return top;
    }
    const struct command_entry *entry = command_table_subcommand(table, top, args[1]);
    if (entry == NULL || !sentinel_face_has(entry)) {
        *container = top;
        return NULL;
    }
    return entry;
}

/* Returns sentinel-requirepass, which is empty if there is none. */
static struct span password_of(const struct connection *connection) {
    return span_of_string(*connection->home->node->cluster->sentinel_password);
}

/* Whether the client needs no login as a user. */
static bool needs_no_user(const struct connection *connection) {
    return password_of(connection).length == 0 || connection->has_sentinel_password;
}

bool sentinel_face_takes(const struct connection *connection, const struct user *user) {
    const struct user *default_user = node_state(connection->home->node)->users.default_user;
    return connection->face != FACE_SENTINEL || needs_no_user(connection) || user != default_user ||
           !user->has_no_password;
}

bool sentinel_face_is_open(const struct connection *connection) {
    return needs_no_user(connection) || ((connection->flags & CONNECTION_AUTHENTICATED) != 0 &&
                                         sentinel_face_takes(connection, connection->user));
}

const char *sentinel_face_refusal(const struct connection *connection,
                                  const struct request *request) {
    const struct command *row = request->command->command;
    if ((row->flags & COMMAND_NO_AUTH) == 0 && !sentinel_face_is_open(connection)) {
        return "NOAUTH Authentication required.";
    }
    if (row->channels != CHANNELS_NONE &&
        pubsub_subscriptions(connection) + request->args_count - 1 > SENTINEL_SUBSCRIPTIONS_MAX) {
        return "ERR Too many subscriptions for a client of the Sentinel port";
    }
    return NULL;
}

bool sentinel_face_log_in(struct connection *connection, struct span name, struct span password) {
    if (connection->face != FACE_SENTINEL || password_of(connection).length == 0 ||
        !span_equal(name, span_of_string(USER_DEFAULT_NAME))) {
        return false;
    }
    /* Hashes are compared, so that the time tells nothing of the password. */
    unsigned char given[SHA256_BYTES];
    unsigned char wanted[SHA256_BYTES];
    sha256_bytes(password, given);
    sha256_bytes(password_of(connection), wanted);
    const bool fits = CRYPTO_memcmp(given, wanted, SHA256_BYTES) == 0;
    connection->has_sentinel_password |= fits;
    return fits;
}

bool sentinel_face_may_fail_over(struct session *session) {
    struct span args[] = {span_of_string("cluster"), span_of_string("failover")};
    const struct queued_command command = {
        .command = command_table_named(session_node(session)->commands,
                                       span_of_string("cluster|failover")),
        .args = args,
        .args_count = 2,
    };
    if (login_is_missing(session->connection)) {
        reply_error(session->reply, "NOAUTH SENTINEL FAILOVER requires authentication as a user "
                                    "who may run CLUSTER FAILOVER");
        return false;
    }
    if (command.command->parent->new_name != NULL) {
        reply_error(session->reply, "ERR SENTINEL FAILOVER is disabled because CLUSTER was renamed "
                                    "or disabled with rename-command");
        return false;
    }
    return permission_check(session->worker, session->connection, &command, PERMISSION_REQUEST);
}
