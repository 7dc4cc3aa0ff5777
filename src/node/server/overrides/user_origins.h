/* User origins: what a node's files said about a user's logins when its override was created.
 *
 * An override and a file with different passwords look the same whichever changed last. So the
 * override begins with a digest of the entry node's own definition, and tarn-cluster check can tell
 * that the files have since revoked a login that the override still accepts.
 *
 * The origin is spelled as rules without an effect, so that all versions read the same user:
 *   ~=DIGEST resetkeys     the override has inherited that definition's passwords
 *   ~!DIGEST resetkeys     the override has replaced them
 *   reset                  the node did not define the user
 *
 * Pure.
 */
#ifndef TARN_SERVER_USER_ORIGINS_H
#define TARN_SERVER_USER_ORIGINS_H

#include "core/access/users.h"

/* Appends the origin for the node's own definition, which may be NULL. */
void user_origin_write(const struct user *own, bool inherits_passwords, struct buffer *out);
/* Returns the origin at the beginning of an override's value. It is empty if there is none. */
struct span user_origin_of(struct span value);
/* Compares an origin with the node's own definition, which may be NULL. Returns "unknown",
 * "unchanged", "changed", or "retired" if a definition whose passwords were replaced is gone. */
const char *user_origin_compare(struct span origin, const struct user *own);

#endif
