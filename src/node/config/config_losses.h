/* Losses: what a reload must not take from a running server. An editor or a full disk can leave a
 * truncated file that is still valid, so a missing line does not always show an intention.
 *
 * Thread: as for node/config/config.h.
 */
#ifndef TARN_CONFIG_CONFIG_LOSSES_H
#define TARN_CONFIG_CONFIG_LOSSES_H

#include "node/config/config.h"

#define CONFIG_LOSSES_ACL_ERROR                                                                    \
    "The ACL file has no line for the default user, so clients would need no login. The file may " \
    "be truncated. Restore the line. To remove the password, write 'user default on nopass ~* &* " \
    "+@all'."

/* Whether TEXT, which has the form of an ACL file, has a line for the default user. */
[[nodiscard]] bool config_losses_has_acl_default(struct span text);

/* Whether the running CONFIG may reload FRESH, which has just loaded the same sources. Returns
 * false with a line in ERROR if the file has lost all of its settings, or if only a missing line
 * would remove the default user's password. May read the ACL file. */
[[nodiscard]] bool config_losses_check(const struct config *config, const struct config *fresh,
                                       struct buffer *error);

#endif
