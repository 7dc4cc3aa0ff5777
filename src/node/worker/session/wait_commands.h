/* WAIT and WAITAOF: a client waits until so many replicas have logged and applied the client's last
 * change. For WAITAOF their logs must be on disk. Unlike the quorum gate, both commands only report
 * a count and promise nothing. WAITSTANDBY waits until a promotion of the other site would keep
 * that change.
 */
#ifndef TARN_WORKER_WAIT_COMMANDS_H
#define TARN_WORKER_WAIT_COMMANDS_H

#include "core/commands/command.h"

#define WAITSTANDBY_IN_DOUBT                                                                       \
    "ERR The primary changed before this connection's writes were acknowledged by the standby "    \
    "site. Verify or repeat them"

extern const struct command wait_commands[];

#endif
