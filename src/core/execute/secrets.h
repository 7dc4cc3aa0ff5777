/* Secrets: finds the credentials in a command without running it.
 *
 * A running command marks its own secrets with session_redact(). That misses commands that run on
 * another node, are stored in a prepared transaction, or fail before they parse their password.
 *
 * No state, any thread.
 */
#ifndef TARN_EXECUTE_SECRETS_H
#define TARN_EXECUTE_SECRETS_H

#include "core/execute/queued_command.h"

/* Returns a bit for each secret argument. Bit 63 also stands for all later arguments. */
uint64_t secrets_find(const struct queued_command *command);
/* Replaces each secret in ARGS, which is a copy of the command's arguments. */
void secrets_replace(const struct queued_command *command, struct span *args, struct span text);

#endif
