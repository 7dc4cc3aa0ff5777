/* Login: which user a connection is, and what happens to connections when users change.
 *
 * Invariants
 *  1. connection->user is a user of node_state.users, or one of the two constants of
 *     core/access/user.h.
 *  2. CONNECTION_RESTRICTED is set unless that user may do everything. So other connections pay
 *     nothing for the rules.
 *
 * Thread: the worker that has the connection, unless a function says otherwise.
 */
#ifndef TARN_WORKER_LOGIN_H
#define TARN_WORKER_LOGIN_H

#include "base/span.h"
#include "node/worker/request/session.h"

/* Makes the connection the default user's. It is logged in if that user needs no password. */
void login_reset(struct connection *connection);
/* Logs the connection in. The caller has checked that the client is USER. */
void login_as(struct connection *connection, const struct user *user);
/* Logs the connection in without a password, for a client that has proved its name in another way.
 * False: no enabled user has this name, and nothing has changed. */
bool login_by_name(struct connection *connection, struct span name);
/* AUTH and HELLO. False: the reply says that name and password do not fit. */
bool login_with_password(struct session *session, struct span name, struct span password);

/* Call this under a stop of all workers after node_state.users has changed, and before removed
 * users are freed. It closes the connections and replica links of removed users, and connections
 * that are subscribed to a channel that they may no longer use. RUNNING is the connection whose
 * command made the change, or NULL: it gets its reply first. */
void login_review_all(struct node *node, struct connection *running);

#endif
