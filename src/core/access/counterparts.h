/* Counterparts: for each mighty command that Redis lacks, the commands of Redis with the same
 * power.
 *
 * The author of a rule for Redis could not forbid a command that Redis does not have. So a rule
 * that allows many commands at once (+@all, a category, a container of Redis) allows such a command
 * only if the selector may also run one of its counterparts. A rule that names the command always
 * allows it, and every rule that forbids commands applies to it as to any other.
 *
 * The answer depends only on the rules that a set keeps, so the text of ACL LIST makes the same
 * user again.
 */
#ifndef TARN_ACCESS_COUNTERPARTS_H
#define TARN_ACCESS_COUNTERPARTS_H

#include "core/access/command_set.h"

/* Decides anew, for each command with counterparts, whether SET allows it. To be called after the
 * last command_set_apply(). */
void counterparts_settle(struct command_set *set, const struct command_table *commands);

#endif
