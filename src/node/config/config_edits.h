/* Pending edits: changes to the config file, its includes or the ACL file that the server has not
 * applied yet, because they await a reload or a restart.
 *
 *  1. CONFIG REWRITE and ACL SAVE keep a pending edit.
 *  2. Setting an option at run time supersedes its earlier edits, but not its later ones. Each such
 *     change therefore looks at the files first, and reads them only if their metadata has changed.
 *  3. A change that is undone before the next rewrite supersedes nothing, because tools set options
 *     temporarily.
 *  4. Users are merged one by one: config_user_edits.h.
 *  5. A command that does not write the files gives up on a hung disk (config_reader.h). It then
 *     supersedes only the edits that the server has already seen.
 *
 * A configuration that was read from a pipe cannot be read again, and has no pending edits.
 *
 * Thread: any, under a stop of all workers.
 */
#ifndef TARN_CONFIG_CONFIG_EDITS_H
#define TARN_CONFIG_CONFIG_EDITS_H

#include "core/access/users.h"
#include "node/config/config.h"
#include "node/config/file_stamps.h"

/* Records that a command other than CONFIG SET has set the option, which must exist. */
void config_edits_supersede(struct config *config, const char *name);

/* Replaces STAMPS with those of the files as config_edits_list() last saw them. Returns false if
 * the server has no file that it could read again. */
bool config_edits_copy_stamps(const struct config *config, struct file_stamps *stamps);

/* One row of CONFIG PENDING. */
struct pending_edit {
    const char *kind; /* "option", "user" or "file" */
    const char *name;
    /* "restart", "reload" or "acl-load"; for a file, "invalid". A limit that is probably mistyped
     * gets a second row with "too-small". A line that a cluster override hides is "overridden". */
    const char *state;
};

typedef void (*config_edit_found)(void *context, const struct pending_edit *edit);
/* Calls FOUND for each edit that will change the running server, and for each file that would
 * prevent a restart. OWN are the node's users without the cluster's overrides. Returns false,
 * without calling FOUND, if the disk does not respond. */
bool config_edits_list(struct config *config, const struct users *own, config_edit_found found,
                       void *context);

#endif
