/* Users that the cluster overrides.
 *
 * node_state.users has the users in effect. For each name with an active override,
 * server.hidden_users has the node's own definition, if there is one. ACL SAVE and CONFIG REWRITE
 * write that definition, and resetting the override restores it.
 *
 * Thread: as for server_overrides.h. Both tables change only with server.users_mutex held.
 */
#ifndef TARN_SERVER_USER_OVERRIDES_H
#define TARN_SERVER_USER_OVERRIDES_H

#include "node/config/config_edits.h"
#include "node/server/overrides/server_overrides.h"

/* Appends the user's complete rules, which are the value of an override. Passwords are hashed. */
void user_overrides_describe(const struct user *user, struct buffer *rules);
/* Returns the user that an override defines, which the caller frees, or NULL for a deletion. Rules
 * that this version cannot parse yield a disabled user. */
struct user *user_overrides_parse(const struct server *server, const struct override *item);
/* Whether USER accepts every login that OLD accepted. */
bool user_overrides_accepts_logins_of(const struct user *user, const struct user *old);

/* Applies the user overrides that differ from BEFORE, and closes the affected connections. */
void user_overrides_apply(struct server *server, const struct overrides *before);
/* Applies all active overrides to FRESH, which was just read from the node's files. */
void user_overrides_overlay(struct server *server, struct users *fresh);

/* Returns the node's own definition of a user, ignoring any override, or NULL. */
struct user *user_overrides_own(const struct server *server, struct span name);
/* Initializes OWN with copies of all such definitions. */
void user_overrides_copy_own(const struct server *server, struct users *own);
/* Calls config_edits_list(), and then reports each user whose own definition an override hides. */
bool user_overrides_list_edits(const struct server *server, config_edit_found found, void *context);

#endif
