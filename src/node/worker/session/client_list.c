/* CLIENT LIST, KILL and UNBLOCK: all connections of the node, or those that fit. All workers stand
 * still. */
#include "base/memory.h"
#include "node/worker/connection/client_ids.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/request/session.h"
#include "node/worker/running/blocking.h"
#include "node/worker/session/client_filter.h"
#include "node/worker/session/transactions.h"

#include <stdlib.h>

/* ---- finding them ---- */

struct clients {
    struct client *items; /* by id: in the order in which they came */
    size_t count;
    struct client_link links[CLIENT_LINKS_MAX];
};

static int compare_ids(const void *a, const void *b) {
    const struct client *one = a;
    const struct client *other = b;
    return one->id < other->id ? -1 : one->id > other->id;
}

static void collect_connection(struct clients *clients, struct connection *connection) {
    clients->items[clients->count++] = (struct client){
        .id = connection->id,
        .type = client_type_of(connection),
        .peer = connection->origin.peer,
        .own = connection->origin.own,
        .user = connection->user->name,
        .connection = connection,
    };
}

static void collect_link(struct clients *clients, const struct client_link *link) {
    clients->items[clients->count++] = (struct client){
        .id = link->id,
        .type = link->is_primary ? CLIENT_TYPE_MASTER : CLIENT_TYPE_REPLICA,
        .peer = link->peer,
        .own = link->own,
        .user = link->user,
        .link = link,
    };
}

/* Returns the clients that the session's client may see, to be freed. A client that sees one server
 * sees no tunnels, and no link to this node's primary. A cluster-wide command sees no links. */
static struct clients *clients_collect(const struct session *session) {
    const struct node *node = session_node(session);
    const bool sees_all = !connection_sees_one_server(session->connection);
    struct clients *clients = memory_alloc(sizeof(*clients));
    uint32_t links = node->links.read == NULL || session->connection->remote.reports_share
                         ? 0
                         : node->links.read(node->links.context, clients->links);
    size_t most = links;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        most += node->workers[i]->connections_count;
    }
    clients->items = memory_alloc((most + 1) * sizeof(clients->items[0]));
    clients->count = 0;
    for (uint32_t i = 0; i < links; i++) {
        if (sees_all || !clients->links[i].is_primary) {
            collect_link(clients, &clients->links[i]);
        }
    }
    for (uint32_t i = 0; i < node->worker_count; i++) {
        LIST_FOR_EACH(link, &node->workers[i]->connections) {
            struct connection *connection = LIST_ENTRY(link, struct connection, link);
            ASSERT(clients->count < most);
            if (sees_all || connection->face != FACE_TUNNEL) {
                collect_connection(clients, connection);
            }
        }
    }
    qsort(clients->items, clients->count, sizeof(clients->items[0]), compare_ids);
    return clients;
}

static void clients_free(struct clients *clients) {
    memory_free(clients->items);
    memory_free(clients);
}

static const struct client *clients_find(const struct clients *clients, int64_t id) {
    size_t low = 0;
    size_t high = clients->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (clients->items[middle].id < (uint64_t)id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return id > 0 && low < clients->count && clients->items[low].id == (uint64_t)id
               ? &clients->items[low]
               : NULL;
}

/* ---- CLIENT LIST ---- */

static void append_line(const struct session *session, const struct client *client,
                        struct buffer *text) {
    if (client->link != NULL) {
        client_info_append_link(text, client->link);
    } else {
        bool has_lost = transaction_has_lost(session->worker, client->connection);
        client_info_append_line(text, client->connection, has_lost);
    }
}

/* Lines in the order of the ids that were asked for. False: one is no id, and the reply says so. */
static bool list_ids(struct session *session, const struct clients *clients, struct buffer *text) {
    for (uint32_t i = 3; i < session->args_count; i++) {
        int64_t id = 0;
        if (!session_integer(session, i, &id, "ERR Invalid client ID")) {
            return false;
        }
        const struct client *client = clients_find(clients, id);
        if (client != NULL) {
            append_line(session, client, text);
        }
    }
    return true;
}

/* Redis' form, ID and nothing but ids: it keeps their order, and takes any number. */
static bool has_only_ids(const struct session *session) {
    for (uint32_t i = 3; i < session->args_count; i++) {
        if (client_filter_knows(session->args[i])) {
            return false;
        }
    }
    return session->args_count > 3 && span_is(session->args[2], "id");
}

/* Lines of the clients that fit the arguments. False: the reply says what is wrong with these. */
static bool list_fitting(struct session *session, const struct clients *clients,
                         struct buffer *text) {
    struct client_filter filter = {.skips_me = false};
    bool is_valid = client_filter_parse(session, &filter);
    for (size_t i = 0; is_valid && i < clients->count; i++) {
        if (client_filter_fits(&filter, session, &clients->items[i])) {
            append_line(session, &clients->items[i], text);
        }
    }
    client_filter_free(&filter);
    return is_valid;
}

void client_list_command(struct session *session) {
    struct clients *clients = clients_collect(session);
    struct buffer text = BUFFER_EMPTY;
    if ((has_only_ids(session) ? list_ids : list_fitting)(session, clients, &text)) {
        reply_verbatim(session->reply, "txt", buffer_span(&text));
    }
    buffer_free(&text);
    clients_free(clients);
}

/* ---- CLIENT KILL ---- */

/* Closes a client. The caller itself gets its reply first. */
static void kill_client(const struct session *session, const struct client *client) {
    const struct client_links *links = &session->worker->node->links;
    if (client->link != NULL) {
        links->kill(links->context, client->id);
    } else if (client->connection == session->connection) {
        client->connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
    } else if (client_is_caller(session, client)) {
        client->connection->remote.is_killed = true;
    } else {
        connection_close(client->connection);
    }
}

/* Replies with an error and returns true if the filter selects an ID of another node. */
static bool reject_foreign_ids(struct session *session, const struct client_filter *filter) {
    const struct client_condition *condition = &filter->conditions[CLIENT_ID][0];
    for (int64_t i = 0; i < condition->number; i++) {
        if (client_ids_reject_foreign(session, condition->ids[i])) {
            return true;
        }
    }
    return false;
}

/* With a single argument, the old form, that argument is the client's address. */
void client_kill_command(struct session *session) {
    struct client_filter filter = {.skips_me = session->args_count > 3};
    if (session->args_count == 3) {
        filter.conditions[CLIENT_ADDRESS][0].value = &session->args[2];
    } else if (!client_filter_parse(session, &filter) || reject_foreign_ids(session, &filter)) {
        client_filter_free(&filter);
        return;
    }
    struct clients *clients = clients_collect(session);
    int64_t killed = 0;
    for (size_t i = 0; i < clients->count; i++) {
        const struct client *client = &clients->items[i];
        if (client_filter_fits(&filter, session, client)) {
            killed++;
            kill_client(session, client);
        }
    }
    clients_free(clients);
    client_filter_free(&filter);
    if (session->args_count > 3) {
        reply_integer(session->reply, killed);
    } else if (killed == 0) {
        reply_error(session->reply, "ERR No such client");
    } else {
        reply_ok(session->reply);
    }
}

/* ---- CLIENT UNBLOCK ---- */

/* True: it was blocked, and is not any more. */
static bool unblock(const struct node *node, int64_t id, const char *error) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        LIST_FOR_EACH(link, &node->workers[i]->connections) {
            struct connection *connection = LIST_ENTRY(link, struct connection, link);
            if (connection->id == (uint64_t)id && connection->remote.is_blocked) {
                return node->remote->unblock(connection, error != NULL);
            }
            if (connection->id == (uint64_t)id) {
                return connection->blocked != NULL && blocking_end(connection, error);
            }
        }
    }
    return false;
}

void client_unblock_command(struct session *session) {
    const char *error = NULL;
    int64_t id = 0;
    if (session->args_count > 4) {
        session_reply_usage_error(session);
        return;
    }
    if (session->args_count == 4 && span_is(session->args[3], "error")) {
        error = BLOCKING_UNBLOCKED;
    } else if (session->args_count == 4 && !span_is(session->args[3], "timeout")) {
        reply_error(session->reply, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
        return;
    }
    if (session_integer(session, 2, &id, NULL) && !client_ids_reject_foreign(session, id)) {
        reply_integer(session->reply, id > 0 && unblock(session_node(session), id, error));
    }
}
