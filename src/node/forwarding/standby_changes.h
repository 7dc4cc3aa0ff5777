/* Standby changes: repeats a command for all nodes, such as CONFIG SET or SCRIPT LOAD, on the
 * standby nodes that a home client must not wait for.
 *
 * An internal connection sends the commands in order, so they outlive the client. Delivery is best
 * effort: a node that is unreachable misses the command, and the server log says so.
 *
 * Thread: each worker has its own connection.
 */
#ifndef TARN_FORWARDING_STANDBY_CHANGES_H
#define TARN_FORWARDING_STANDBY_CHANGES_H

#include "node/forwarding/forwarding.h"

/* A node with this many unanswered commands misses further ones. */
#define STANDBY_CHANGES_PENDING_MAX 1024

/* Sends a command that has succeeded on the entry node, which has checked the permissions. */
void standby_changes_send(struct forwarding *forwarding, const struct queued_command *command);
/* Call this for each connection that is freed, because it may be the internal one. */
void standby_changes_forget(const struct connection *connection);

#endif
