/* Permission: asks core/access/permit.h whether a connection's user may run a command, and words
 * and logs the refusals. A command is checked when it arrives. Rules may change before it runs, so
 * EXEC checks each queued command again, and so does the worker that wakes a blocked command.
 *
 * Thread: the worker that has the connection, unless a function says otherwise.
 */
#ifndef TARN_WORKER_PERMISSION_H
#define TARN_WORKER_PERMISSION_H

#include "core/access/permit.h"
#include "node/worker/request/session.h"
#include "node/worker/state/connection.h"

struct waiter;

/* Where a command is checked. Redis words the error differently in each place. */
enum permission_place { PERMISSION_REQUEST, PERMISSION_EXEC, PERMISSION_SCRIPT };

/* COMMAND in the database that the connection has selected. */
struct command_attempt permission_attempt(const struct connection *connection,
                                          const struct queued_command *command);

/* False: the reply has the error, and ACL LOG an entry. */
bool permission_check(struct worker *worker, struct connection *connection,
                      const struct queued_command *command, enum permission_place place);
/* The same for a request that arrives, also inside MULTI. */
bool permission_check_request(struct worker *worker, struct connection *connection,
                              const struct request *request);

/* Whether permission_check_request() would allow the request. Writes and logs nothing. A command
 * that MULTI is going to queue always counts as allowed here, since the front checks it then. */
bool permission_allows_request(const struct connection *connection, const struct request *request);

/* For call.is_confined. */
static inline bool permission_confines(const struct connection *connection,
                                       const struct queued_command *command) {
    if (LIKELY((connection->flags & CONNECTION_RESTRICTED) == 0) ||
        command->command->command->reads_any_key == NULL) {
        return false;
    }
    struct command_attempt attempt = permission_attempt(connection, command);
    return !permit_unnamed_keys(connection->user, &attempt);
}

/* Checks a blocked command again before it runs. Writes and logs nothing. Any worker. */
struct denial permission_denial(const struct node *node, const struct user *user,
                                const struct queued_command *command, uint32_t database);
/* Writes the error for such a denial, and adds it to ACL LOG. At home. */
void permission_refuse(struct connection *connection, const struct queued_command *command,
                       struct denial denial);

#endif
