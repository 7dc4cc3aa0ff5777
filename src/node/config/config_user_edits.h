/* Pending edits of users (see config_edits.h), in the config file's `user` lines or the ACL file.
 *
 * The server keeps the edited definition of each such user beside the active one, and saves the
 * edited one. ACL SETUSER changes both. So granting a command at run time does not bring back a
 * password that the file has revoked.
 *
 * Thread: any, under a stop of all workers.
 */
#ifndef TARN_CONFIG_CONFIG_USER_EDITS_H
#define TARN_CONFIG_CONFIG_USER_EDITS_H

#include "node/config/config_edits.h"
#include "node/config/config_reader.h"

/* ---- for commands ---- */

/* Records that ACL SETUSER has applied these rules to the user. */
void user_edits_note_rules(struct config *config, struct span name, const struct span *rules,
                           size_t count);
/* Records that ACL DELUSER has named the user. */
void user_edits_note_deletion(struct config *config, struct span name);
/* Records that CONFIG SET requirepass has replaced the default user's passwords. */
void user_edits_note_requirepass(struct config *config);

/* ---- for the files of this directory ---- */

struct user_edits {
    struct buffer latest;      /* the users in the files when last seen, as in an ACL file */
    struct users changed;      /* the edited definitions; has no default_user */
    struct users deleted;      /* only the names count; has no default_user */
    struct file_stamps stamps; /* of the ACL file */
    struct buffer error;       /* why the ACL file cannot be loaded, or empty */
    bool is_missing;           /* the reason is that the ACL file does not exist */
};

/* Forgets all edits, because the server has loaded the users in TEXT. */
void user_edits_reset(struct user_edits *edits, struct span text);
/* Records that the server itself has written the users in TEXT. Edits stay pending. */
void user_edits_written(struct user_edits *edits, struct span text);
void user_edits_free(struct user_edits *edits);

/* Initializes USERS with the users that the files had when they were last seen. */
void user_edits_read_latest(const struct config *config, struct users *users);
/* Records the differences between the users in TEXT and those seen last as edits. */
void user_edits_see(struct config *config, struct span text);
/* The same for a new reading of the ACL file. */
void user_edits_see_file(struct config *config, const struct config_reading *reading);
/* Applies the edits to USERS, which are about to be saved. Returns whether there were any. */
bool user_edits_apply(const struct config *config, struct users *users);
/* Adds the edited users that no command has changed since their edit to the empty table USERS. */
void user_edits_copy_unchanged(const struct config *config, struct users *users);
/* The part of config_edits_list() that concerns users. */
void user_edits_list(struct config *config, const struct users *own, config_edit_found found,
                     void *context);

#endif
