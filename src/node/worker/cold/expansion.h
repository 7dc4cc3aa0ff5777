/* Expansion: protects a node from commands that turn compressed values into much more memory.
 *
 * Thread: the worker that runs the command.
 */
#ifndef TARN_WORKER_EXPANSION_H
#define TARN_WORKER_EXPANSION_H

#include "node/worker/dispatch.h"

/* Before a command runs. Returns false, with an error reply, if the process cannot hold all the
 * values that the command would decompress. */
bool expansion_admit(struct worker *worker, struct connection *connection,
                     const struct queued_command *command);
/* After a command has run. Declares a large output as transit memory (connection/transit.h). It can
 * be larger than all the compressed data, so counting it could evict every key. */
void expansion_note_output(struct connection *connection);

#endif
