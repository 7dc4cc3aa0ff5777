/* The commands that list and change the cluster's overrides.
 *
 * A stop cannot wait for the consensus. So a request with RULE_CHANGES_CONFIG is committed first,
 * while it is held, and then runs only to report the outcome. EXEC commits its queue as one batch.
 *
 *   override_commands_plan() -> held -> committed and applied -> override_commands_reply()
 *
 * Thread: the connection's worker.
 */
#ifndef TARN_SERVER_OVERRIDE_COMMANDS_H
#define TARN_SERVER_OVERRIDE_COMMANDS_H

#include "node/worker/request/session.h"

/* Implements node.plan_overrides. */
struct blocked *override_commands_plan(struct worker *worker, struct connection *connection,
                                       const struct queued_command *commands, uint32_t count);

/* Whether the running command changes the cluster's overrides, rather than only this node. */
bool override_commands_is_shared(const struct session *session);
/* Writes the outcome of such a command, which must call this exactly once. Returns true if the
 * change was committed. */
bool override_commands_reply(struct session *session);

/* Runs ACL OVERRIDE and CONFIG OVERRIDE. */
void override_command(struct session *session);
/* Runs ACL OVERRIDES. */
void acl_overrides_command(struct session *session);
/* Runs CONFIG OVERRIDES. */
void config_overrides_command(struct session *session);

#endif
