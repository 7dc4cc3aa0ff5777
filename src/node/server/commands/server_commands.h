/* The session commands of this layer: the server's configuration, figures and administration. Each
 * array ends with a row without name; who must have all workers stand still says so by
 * COMMAND_ALL_WORKERS.
 */
#ifndef TARN_SERVER_SERVER_COMMANDS_H
#define TARN_SERVER_SERVER_COMMANDS_H

#include "node/server/server.h"
#include "node/worker/request/session.h"

extern const struct command acl_commands[];     /* ACL */
extern const struct command config_commands[];  /* CONFIG */
extern const struct command command_commands[]; /* COMMAND */
extern const struct command info_commands[];    /* INFO */
extern const struct command memory_commands[];  /* MEMORY */
extern const struct command latency_commands[]; /* LATENCY */
extern const struct command admin_commands[];   /* TIME, LOLWUT, SHUTDOWN, MODULE ... */
extern const struct command debug_commands[];   /* DEBUG */

/* For node.protected_refusal: whether enable-debug-command lets this connection use DEBUG. */
const char *debug_refusal(const struct node *node, const struct connection *connection,
                          const struct command *command);

/* Subcommands of DEBUG that look at all data or bring it back from disk: debug_data.c. */
void debug_reload(struct session *session);
void debug_load_log(struct session *session);
void debug_digest(struct session *session);
void debug_digest_values(struct session *session);

#endif
