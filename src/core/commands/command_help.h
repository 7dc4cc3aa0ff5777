/* The replies of XGROUP HELP, CONFIG HELP and their like, made from the rows of the subcommands:
 *
 *     XGROUP <subcommand> [<arg> [value] [opt] ...]. Subcommands are:
 *     CREATE <key> <group> (<id>|$) [MKSTREAM] [ENTRIESREAD <entries-read>]
 *         Makes a consumer group.
 *     HELP
 *         Prints this help.
 */
#ifndef TARN_COMMANDS_COMMAND_HELP_H
#define TARN_COMMANDS_COMMAND_HELP_H

#include "base/protocol/reply.h"
#include "core/commands/command.h"

/* `title` is the container's name in upper case. */
void command_help(struct reply *reply, const char *title, const struct command *subcommands);

/* The same reply, built line by line. For DEBUG, whose subcommands have no rows. */

struct command_help {
    struct reply *reply;
    struct reply_mark mark;
    size_t lines;
};

void command_help_begin(struct command_help *help, struct reply *reply, const char *title);
/* `syntax` is as in struct command. */
void command_help_add(struct command_help *help, const char *name, const char *syntax,
                      const char *summary);
void command_help_end(struct command_help *help);

#endif
