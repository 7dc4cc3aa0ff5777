/* Long restore: a RESTORE with a large payload as a long command (state/long_command.h). It decodes
 * the value in steps (core/commands/keyspace/restoring.h).
 *
 * Between its runs the RESTORE holds its key (key_holds.h), so later writes come after it, as in
 * Redis. Otherwise the RESTORE of a MIGRATE that has timed out could replace a newer value.
 *
 * The decoded elements do not count toward maxmemory until the last run.
 *
 * Thread: the worker that runs the request.
 */
#ifndef TARN_WORKER_LONG_RESTORE_H
#define TARN_WORKER_LONG_RESTORE_H

#include "node/worker/state/long_command.h"

extern const struct long_kind long_restore_kind;

#endif
