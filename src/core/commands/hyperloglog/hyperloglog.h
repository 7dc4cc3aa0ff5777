/* HyperLogLogs: strings that tell about how many different elements were added (registers.h has
 * their bytes, cardinality.h the estimate).
 *
 * PFCOUNT keeps the estimate in the string, so it is a read that may change its key. Where reads
 * change nothing, as on a replica, it only answers.
 *
 *     hyperloglog.c         PFADD, PFCOUNT, PFMERGE
 *     hyperloglog_debug.c   PFDEBUG, PFSELFTEST
 */
#ifndef TARN_COMMANDS_HYPERLOGLOG_H
#define TARN_COMMANDS_HYPERLOGLOG_H

#include "core/commands/command.h"
#include "core/commands/hyperloglog/registers.h"

extern const struct command hyperloglog_commands[];
extern const struct command hyperloglog_debug_commands[];

/* The bytes of a HyperLogLog, good until the next call_emit(). False: the string is none, and the
 * reply says so. */
bool hyperloglog_string(struct call *call, const struct entry *entry, struct span *string);
/* Says that the registers are damaged. */
void hyperloglog_reply_damaged(struct call *call);
/* The copy becomes the value at place, where its original is, or nothing. Only what differs is
 * written, unless the string gets shorter. False: there is no memory, and the reply says so. */
bool hyperloglog_put(struct call *call, struct place *place, const struct registers_copy *copy,
                     enum event event);

#endif
