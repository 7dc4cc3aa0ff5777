/* Expansion: protects a node from commands that turn cold values into much more memory.
 *
 * Thread: the worker that runs the command.
 */
#ifndef TARN_WORKER_EXPANSION_H
#define TARN_WORKER_EXPANSION_H

#include "node/worker/state/worker.h"

/* Before a command runs. Returns false, with an error reply, if the process cannot hold all the
 * values that the command would decompress or read from disk. With compression, also declares a
 * large output as transit memory (connection/transit.h): it can exceed all the compressed data, so
 * counting it could evict every key. */
bool expansion_admit(struct worker *worker, struct connection *connection,
                     const struct queued_command *command);

#endif
