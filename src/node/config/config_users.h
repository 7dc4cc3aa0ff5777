/* The users that a configuration names: in the file of `aclfile`, or in the lines `user` of the
 * config file. requirepass gives the default user a password if these give it none.
 *
 * An ACL file has a line for each user, as ACL LIST shows it. Its words are not quoted. The option
 * `user` holds the config file's lines in this form, too (config_user_lines.c).
 *
 * Thread: as for node/config/config.h.
 */
#ifndef TARN_CONFIG_CONFIG_USERS_H
#define TARN_CONFIG_CONFIG_USERS_H

#include "core/access/users.h"
#include "node/config/config.h"

#define USERS_FILE_BYTES_MAX ((size_t)1024 * 1024 * 1024)
/* Reading an ACL file ends after so many faulty lines. */
#define USERS_FILE_ERRORS_MAX 10

struct rule_setting config_rule_setting(const struct config *config);

/* Returns a new user with the rules in TEXT, or NULL with the cause in REASON. */
struct user *config_users_read(const struct rule_setting *setting, struct span name,
                               struct span text, struct buffer *reason);

/* Adds the users in TEXT, which is the content of the ACL file NAME. False: ERROR says why, in one
 * line without passwords. */
bool config_users_parse(struct users *users, const struct rule_setting *setting, const char *name,
                        struct span text, struct buffer *error);

/* Fills USERS, which comes from users_init(). A relative `aclfile` begins at the working
 * directory. False: as above. */
bool config_users_load(const struct config *config, struct users *users, struct buffer *error);

/* The same for users that will replace all active ones, so that no edit is pending afterwards.
 * NEEDS_LOGIN says that the active default user is protected. An ACL file then cannot remove the
 * protection by merely omitting that user. */
bool config_users_activate(struct config *config, struct users *users, bool needs_login,
                           struct buffer *error);

/* Reads the configuration's files again, and adds to USERS every user that a restart, SIGHUP or ACL
 * LOAD would create now. Returns false if a file is unreadable, invalid or a pipe. Any thread. */
bool config_users_scan(const struct config *config, struct users *users);

/* ACL SAVE: applies the pending edits to USERS, and replaces the file of `aclfile` with them in one
 * step. Returns false with the cause in ERROR, also if an edit has made the file invalid or
 * unreadable. */
bool config_users_save(struct config *config, struct users *users, struct buffer *error);

/* Before CONFIG REWRITE: applies the pending edits to USERS, and sets the options so that they
 * create these users at the next startup. Returns whether there were edits, which the server has
 * yet to load. Changes nothing if there is an ACL file. */
bool config_users_adopt(struct config *config, struct users *users);

#endif
