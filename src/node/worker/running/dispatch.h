/* Dispatch: what becomes of one request.
 *
 *   route (route.h) -> the ladder (admission.h) -> queue, inside MULTI
 *                                               -> run -> epilogue: count, reply
 *
 * A plain request, see admission_is_plain(), takes the same steps in a shorter copy of the code.
 */
#ifndef TARN_WORKER_DISPATCH_H
#define TARN_WORKER_DISPATCH_H

#include "base/protocol/reply.h"
#include "node/worker/admission/route.h"
#include "node/worker/request/session.h"

enum dispatch_outcome {
    DISPATCH_DONE,    /* it has run, or was answered an error */
    DISPATCH_AGAIN,   /* it goes on at once, by a new route */
    DISPATCH_TRAVEL,  /* it must run on another worker: route */
    DISPATCH_STOP,    /* it must run while all other workers stand still */
    DISPATCH_SUSPEND, /* CLIENT PAUSE holds it */
    DISPATCH_BLOCK,   /* its reply comes later, and it is copied: blocking.h */
    DISPATCH_HOLD,    /* it waits for worker.hold_cause: parking.h */
    DISPATCH_FETCH,   /* its connection is parked until cold values are read: cold/fetching.h */
};

/* Runs the connection's next request if its route lets it run on this worker now. is_stopped: all
 * other workers stand still. */
enum dispatch_outcome dispatch_request(struct worker *worker, struct connection *connection,
                                       const struct request *request, bool is_stopped,
                                       const struct route *route);

/* Ends the connection's blocked command with the reply that `answer` writes. At home. */
void dispatch_answer(struct worker *worker, struct connection *connection,
                     void (*answer)(struct connection *connection));

/* Counts the long read of a closing connection in statistics and SLOWLOG, with its time so far.
 * Does nothing if there is no such read. At home. */
void dispatch_abandon_read(struct connection *connection);

/* Runs one command as part of EXEC: no checks but those at run time; the reply goes to the
 * connection. */
void dispatch_queued(struct worker *worker, struct connection *connection,
                     const struct queued_command *queued);

/* A request has got its reply, which begins at the mark, in another way than by dispatch. Applies
 * CLIENT REPLY, the quorum gate, and what else ends with a request. */
void dispatch_end_reply(struct worker *worker, struct connection *connection,
                        struct reply_mark mark);

#endif
