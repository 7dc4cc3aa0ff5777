/* Long copy: RENAME, RENAMENX, COPY and MOVE as long commands (state/long_command.h). They prepare
 * a large collection in steps (core/commands/keyspace/copying.h).
 *
 * Between its runs the request has a narrow hold on both keys (key_holds.h). Writes and scripts
 * that name one of them wait, and reads see the state before the command. A script that writes the
 * source without declaring it makes the command begin again.
 *
 * The payload and the clone do not count toward maxmemory until the last run, so a rename neither
 * evicts keys nor makes other writes fail.
 *
 * Thread: the worker that runs the request.
 */
#ifndef TARN_WORKER_LONG_COPY_H
#define TARN_WORKER_LONG_COPY_H

#include "node/worker/state/long_command.h"

/* A request begins its work in steps at most this often, and then runs at once. */
#define LONG_COPY_STARTS_MAX 3

extern const struct long_kind long_copy_kind;

#endif
