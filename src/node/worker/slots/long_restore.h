/* Long restore: keeps the state of a RESTORE that runs over several ticks
 * (core/commands/keyspace/restoring.h). Such a request has a block, so it is the last of its list.
 * The list owns the state, and drops it whatever ends the request: a reply, a refusal, a closed
 * socket.
 *
 * Between its runs the RESTORE holds its key (key_holds.h), so later writes come after it, as in
 * Redis. Otherwise the RESTORE of a MIGRATE that has timed out could replace a newer value.
 *
 * Thread: the worker that runs the request.
 */
#ifndef TARN_WORKER_LONG_RESTORE_H
#define TARN_WORKER_LONG_RESTORE_H

#include "core/commands/keyspace/restoring.h"
#include "node/worker/state/connection.h"
#include "node/worker/state/worker.h"

/* Whether the request is a RESTORE that may take several ticks. */
static inline bool long_restore_is_wanted(const struct request *request) {
    return request->has_blocks && (request->command->command->rules & RULE_RESTORES) != 0;
}

/* Whether the request is a RESTORE that has run before, and holds its key. */
static inline bool long_restore_has_begun(const struct connection *connection,
                                          const struct request *request) {
    return request->has_blocks && connection->requests->restore != NULL;
}

/* Answers the state for the next run of the request, a new one for the first run. */
struct restoring *long_restore_resume(const struct worker *worker, struct connection *connection,
                                      const struct request *request);

/* A run has left work for the next tick. The worker still has the key's store. */
void long_restore_pause(struct worker *worker, struct long_restore *restore);

/* Ends the hold, and has the worker of the key's store free the state. Any thread. */
void long_restore_drop(struct long_restore *restore);

#endif
