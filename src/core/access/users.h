/* Users: a table of users in the order of their names. It always has the user "default", which
 * every new connection begins as.
 *
 * Threads: as for a single user (core/access/user.h).
 */
#ifndef TARN_ACCESS_USERS_H
#define TARN_ACCESS_USERS_H

#include "core/access/user.h"

#define USER_DEFAULT_NAME "default"

struct users {
    struct user **items; /* owned */
    size_t count;
    size_t capacity;
    struct user *default_user; /* one of the items */
};

/* A table with only the default user, who needs no password and may do everything. */
void users_init(struct users *users);
void users_free(struct users *users);

/* NULL: there is no such user. */
struct user *users_find(const struct users *users, struct span name);
/* Takes USER over. If the table has a user of this name, that one gets USER's passwords and rules,
 * and keeps its address. */
void users_put(struct users *users, struct user *user);
/* Takes USER out of the table without freeing it. Not for the default user. */
void users_remove(struct users *users, const struct user *user);
/* Gives USERS the content of FRESH. Users that are in both keep their addresses. Afterwards FRESH
 * has what USERS no longer needs, and is only good for users_free(). */
void users_replace(struct users *users, struct users *fresh);

/* Whether a new connection has to log in before it may run commands. */
static inline bool users_need_login(const struct users *users) {
    return !users->default_user->is_enabled || !users->default_user->has_no_password;
}

/* The enabled user with this name and password, or NULL. */
const struct user *users_authenticate(const struct users *users, struct span name,
                                      struct span password);

/* Appends the text of an ACL file: a line for each user. */
void users_describe(const struct users *users, struct buffer *text);

#endif
