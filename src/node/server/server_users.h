/* The server's users: they come from the configuration (node/config/config_users.h), and follow it
 * when it changes.
 *
 * Thread: the main one before the workers start, and afterwards any under a stop of all workers.
 */
#ifndef TARN_SERVER_SERVER_USERS_H
#define TARN_SERVER_SERVER_USERS_H

#include "node/config/parts.h"

/* Replaces all users by the configured ones: at the start, and for ACL LOAD. The workers must
 * exist. RUNNING is the connection that asks for it, or NULL. False: ERROR says why, and nothing
 * has changed. */
bool server_users_load(struct server *server, struct connection *running, struct buffer *error);

/* After CONFIG SET: a new requirepass replaces the default user's passwords. So does an unchanged
 * one that the command names, if the user does not accept it. This is no config_change function,
 * because a CONFIG SET that fails could not bring the passwords back. */
void server_users_follow_set(struct server *server, bool names_requirepass);
/* After SIGHUP: changed lines `user` replace all users. A changed requirepass counts as it would at
 * a start. ERROR says why if that fails. */
void server_users_follow_reload(struct server *server, struct buffer *error);

/* Before CONFIG REWRITE: the options take over what ACL commands have changed. */
void server_users_update_options(struct server *server);
/* ACL SAVE: writes the users without the cluster's overrides. False: ERROR says why. */
bool server_users_save(const struct server *server, struct buffer *error);

/* Appends the error reply of ACL SETUSER for invalid RULES. */
void server_users_describe_error(const struct rule_error *error, const struct span *rules,
                                 struct buffer *text);

#endif
