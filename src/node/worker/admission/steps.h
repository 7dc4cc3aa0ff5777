/* Steps: MGET and EXISTS lock the stores of their keys one after the other, so that several of them
 * can run at once. The answer is still that of one moment:
 *
 *  1. Before a store is released, the versions of the slots that were read in it are noted.
 *  2. Behind the last key, these versions are read again. If none has changed, all values were
 *     there together when the last key was read.
 *  3. Otherwise the reply is taken back, and the command runs again.
 *
 * A command that changes several stores raises all their versions before it releases one.
 */
#ifndef TARN_WORKER_STEPS_H
#define TARN_WORKER_STEPS_H

#include "node/worker/state/worker.h"

/* With more keys, a slot would too often change meanwhile. */
#define STEPS_KEYS_MAX 64

/* Whether the request can run in steps. */
bool steps_are_possible(const struct worker *worker, const struct request *request);
/* Runs the call. False: a store was busy, or a slot has changed. Then the call has left no reply,
 * and has counted no hit or miss. */
bool steps_run(struct worker *worker, struct call *call);

#endif
