#include "node/worker/access/login.h"

#include "base/memory.h"
#include "node/worker/access/sentinel_face.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/denial_log.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/request/session.h"
#include "node/worker/state/trackers.h"

#include <string.h>

static void set_user(struct connection *connection, const struct user *user) {
    if (connection->user != user) {
        remote_notify(connection, &(struct remote_event){.kind = REMOTE_USER_CHANGED});
    }
    connection->user = user;
    tracker_follow_user(connection);
    connection->flags &= ~(unsigned)CONNECTION_RESTRICTED;
    connection->flags |= user->is_unrestricted ? 0 : CONNECTION_RESTRICTED;
}

void login_reset(struct connection *connection) {
    const struct users *users = &node_state(connection->home->node)->users;
    set_user(connection, users->default_user);
    connection->has_sentinel_password = false;
    connection->flags &= ~(unsigned)CONNECTION_AUTHENTICATED;
    connection->flags |= users_need_login(users) ? 0 : CONNECTION_AUTHENTICATED;
}

void login_as(struct connection *connection, const struct user *user) {
    set_user(connection, user);
    connection->flags |= CONNECTION_AUTHENTICATED;
}

bool login_by_name(struct connection *connection, struct span name) {
    const struct user *user = users_find(&node_state(connection->home->node)->users, name);
    if (user == NULL || !user->is_enabled) {
        return false;
    }
    login_as(connection, user);
    return true;
}

/* Answers a login at a node that does not know yet whether the user exists, or its passwords. If
 * the node's file accepts the login, USER is not NULL, and may inspect the node.
 * utils/tarn_cluster/connection/link.py matches the error text. */
static void defer_login(struct session *session, struct span name, const struct user *user) {
    if (user == NULL) {
        denial_log_add(session->worker, session->connection,
                       &(struct denial_note){
                           .reason = DENIED_LOGIN, .object = session->args[0], .user = name});
    } else if (sentinel_face_takes(session->connection, user)) {
        login_as(session->connection, user);
    }
    reply_error(session->reply,
                "LOADING Logins allow only inspection until this node has joined its cluster");
}

bool login_with_password(struct session *session, struct span name, struct span password) {
    const struct user *user =
        users_authenticate(&node_state(session_node(session))->users, name, password);
    if (sentinel_face_log_in(session->connection, name, password) && user == NULL) {
        return true;
    }
    if (node_has_flag(session_node(session), NODE_LACKS_USERS) &&
        (user == NULL || user->has_no_password || strcmp(user->name, USER_DEFAULT_NAME) != 0)) {
        defer_login(session, name, user);
        return false;
    }
    if (user == NULL || !sentinel_face_takes(session->connection, user)) {
        denial_log_add(session->worker, session->connection,
                       &(struct denial_note){
                           .reason = DENIED_LOGIN, .object = session->args[0], .user = name});
        reply_error(session->reply,
                    "WRONGPASS invalid username-password pair or user is disabled.");
        return false;
    }
    login_as(session->connection, user);
    return true;
}

/* ---- when users have changed ---- */

static bool is_channel_denied(const void *user, enum pubsub_kind kind, struct span name) {
    return !permit_subscription(user, name, kind == PUBSUB_PATTERN);
}

/* Whether the client has a change in progress that may delete its own user. Such a request closes
 * the client after its reply. */
static bool deletes_own_user(const struct connection *connection) {
    const struct remote_operation *operation = connection->remote.operation;
    return connection->plan.has_overrides ||
           (operation != NULL && operation->kind->deletes_user != NULL &&
            operation->kind->deletes_user(connection));
}

/* Closes the connection if its user is gone, or may no longer use one of its channels. */
static void review_connection(const struct users *users, struct connection *connection,
                              bool is_running) {
    const struct user *user = connection->user;
    bool is_gone = user != &user_superuser && users_find(users, span_of_string(user->name)) != user;
    set_user(connection, is_gone ? &user_deleted : user);
    const bool has_all_channels = user->is_unrestricted || connection->face == FACE_SENTINEL;
    if (!is_gone && (has_all_channels || !pubsub_any(connection, is_channel_denied, user))) {
        return;
    }
    if (is_running) {
        connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
    } else if (!is_gone || !deletes_own_user(connection)) {
        connection_close(connection);
    }
}

/* A link keeps only the beginning of a long name. */
static bool has_user_of_link(const struct users *users, const struct client_link *link) {
    bool is_there = strcmp(link->user, user_superuser.name) == 0;
    for (size_t i = 0; i < users->count && !is_there; i++) {
        is_there = strncmp(users->items[i]->name, link->user, sizeof(link->user) - 1) == 0;
    }
    return is_there;
}

static void review_links(const struct node *node) {
    struct client_link *links = memory_alloc(CLIENT_LINKS_MAX * sizeof(*links));
    uint32_t count = node->links.read == NULL ? 0 : node->links.read(node->links.context, links);
    for (uint32_t i = 0; i < count; i++) {
        if (!links[i].is_primary && !has_user_of_link(&node_state(node)->users, &links[i])) {
            node->links.kill(node->links.context, links[i].id);
        }
    }
    memory_free(links);
}

/* Closing a connection moves it to another list, so the next link is read first. */
static void review_list(const struct node *node, struct list *connections,
                        const struct connection *running) {
    for (struct list *link = connections->next; link != connections;) {
        struct connection *connection = LIST_ENTRY(link, struct connection, link);
        link = link->next;
        review_connection(&node_state(node)->users, connection, connection == running);
    }
}

void login_review_all(struct node *node, struct connection *running) {
    ASSERT(node_is_stopped(node));
    for (uint32_t i = 0; i < node->worker_count; i++) {
        review_list(node, &node->workers[i]->closing, running);
        review_list(node, &node->workers[i]->connections, running);
    }
    review_links(node);
}
