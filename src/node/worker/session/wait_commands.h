/* WAIT and WAITAOF: a client waits until so many replicas have logged and applied the client's last
 * change. For WAITAOF their logs must be on disk. Unlike the quorum gate, both commands only report
 * a count and promise nothing.
 */
#ifndef TARN_WORKER_WAIT_COMMANDS_H
#define TARN_WORKER_WAIT_COMMANDS_H

#include "core/commands/command.h"

extern const struct command wait_commands[];

#endif
