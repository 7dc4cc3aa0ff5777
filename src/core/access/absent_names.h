/* Absent names: the commands and categories that Redis 8.8, Valkey 9.1 or the modules of their
 * official images have, and this server lacks.
 *
 * Files of those servers name them in rules and in rename-command lines. Such a rule has no effect,
 * because nobody can run the command. The names are listed, not guessed by a prefix, so that a
 * mistyped "-flushal" stays an error. Callers look into the command table first.
 */
#ifndef TARN_ACCESS_ABSENT_NAMES_H
#define TARN_ACCESS_ABSENT_NAMES_H

#include "base/span.h"

/* NAME is a command or "container|subcommand", in any case. */
bool absent_names_have_command(struct span name);
/* Whether RULE, with its sign, names an absent command or category, or allows a first argument of
 * an absent command. */
bool absent_names_have_rule(struct span rule);

#endif
