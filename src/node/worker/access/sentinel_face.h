/* Sentinel face: which commands a client of the Sentinel port has, and who may run them.
 *
 * The port has no command that shows or changes data. Its rules differ from those of the other
 * ports, because clients have a password setting of their own for Sentinels, and most have none:
 *
 *  1. Without sentinel-requirepass, anybody may ask and subscribe.
 *  2. With sentinel-requirepass, a client must first give that password, or log in as a user. The
 *     default user does not count while it needs no password.
 *  3. SENTINEL FAILOVER also needs a login as a user who may run CLUSTER FAILOVER.
 *     sentinel-requirepass is no such login.
 *
 * Thread: the worker that has the connection.
 */
#ifndef TARN_WORKER_SENTINEL_FACE_H
#define TARN_WORKER_SENTINEL_FACE_H

#include "base/span.h"
#include "node/worker/request/session.h"

/* Limits of a client that may not have logged in. */
#define SENTINEL_SUBSCRIPTIONS_MAX 64

/* Whether the Sentinel port has the command or subcommand. */
bool sentinel_face_has(const struct command_entry *entry);
/* As command_table_resolve(), for the commands of the Sentinel port. */
const struct command_entry *sentinel_face_resolve(const struct command_table *table,
                                                  const struct span *args, uint32_t args_count,
                                                  const struct command_entry **container);

/* Whether the client may ask and subscribe, by rules 1 and 2. */
bool sentinel_face_is_open(const struct connection *connection);
/* Whether the client may ask and subscribe if it is logged in as the user. True at other ports. */
bool sentinel_face_takes(const struct connection *connection, const struct user *user);
/* Returns the error for a request that the client may not run, or NULL. */
const char *sentinel_face_refusal(const struct connection *connection,
                                  const struct request *request);
/* For AUTH and HELLO. Returns true if the default user's name comes with sentinel-requirepass at
 * the Sentinel port. The client may then ask and subscribe. */
bool sentinel_face_log_in(struct connection *connection, struct span name, struct span password);
/* Checks rule 3. Returns false if the reply has the error. */
bool sentinel_face_may_fail_over(struct session *session);

#endif
