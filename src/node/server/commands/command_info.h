/* COMMAND: the descriptions of rows, in files of their own, and what these share.
 *
 *   command_commands.c  COMMAND and its small subcommands
 *   command_info.c      COMMAND INFO: flags, categories, key specs, and the key range that stood
 *                       for them before
 *   command_docs.c      COMMAND DOCS
 */
#ifndef TARN_SERVER_COMMAND_INFO_H
#define TARN_SERVER_COMMAND_INFO_H

#include "node/server/commands/server_commands.h"

/* The row and its subcommands. */
void command_reply_info(struct session *session, const struct command_entry *slot);

int command_specs_count(const struct command *command);
/* A set of the words for enum key_flag. */
void command_reply_key_flags(struct reply *reply, unsigned flags);

void command_docs(struct session *session);

/* The row of "get" or "config|get", or NULL. */
const struct command_entry *command_named(const struct command_table *table, struct span name);
/* The same, of the commands that the session's port has. */
const struct command_entry *command_shown_named(const struct session *session, struct span name);
/* Whether the entry is no subcommand, and can be called at the session's port. */
bool command_is_shown(const struct session *session, const struct command_entry *slot);

#endif
