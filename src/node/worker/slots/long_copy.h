/* Long copy: keeps the state of a RENAME, RENAMENX, COPY or MOVE that runs over several ticks
 * (core/commands/keyspace/copying.h). The state belongs to the next request of its list. Whatever
 * ends that request without a last run must call long_copy_drop(): a refusal, forwarding, or a
 * closed socket.
 *
 * Between its runs the request has a narrow hold on both keys (key_holds.h). Writes and scripts
 * that name one of them wait, and reads see the state before the command. A script that writes the
 * source without declaring it makes the command begin again.
 *
 * The payload and the clone do not count toward maxmemory until the last run, so a rename neither
 * evicts keys nor makes other writes fail. Only the first few concurrent requests are exempt.
 *
 * Thread: the worker that runs the request.
 */
#ifndef TARN_WORKER_LONG_COPY_H
#define TARN_WORKER_LONG_COPY_H

#include "core/commands/keyspace/copying.h"
#include "node/worker/state/connection.h"
#include "node/worker/state/worker.h"

/* A request begins its work in steps at most this often, and then runs at once. */
#define LONG_COPY_STARTS_MAX 3
/* The memory of this many concurrent requests is exempt from maxmemory. */
#define LONG_COPY_EXEMPT_MAX 4

/* Whether the next request has run before, and holds its keys. */
static inline bool long_copy_has_begun(const struct connection *connection) {
    return connection->requests->copy != NULL;
}

/* Returns the state for the next run of the list's next request. For the first run, that is
 * `first`, which it initializes. The same worker must end the run with long_copy_pause() or
 * long_copy_end(). */
struct copying *long_copy_resume(struct worker *worker, struct request_list *list,
                                 struct copying *first);

/* Keeps the state after a run of `duration_us` that has left work for the next tick. The worker
 * still has the stores of both keys. */
void long_copy_pause(struct worker *worker, struct request_list *list, struct copying *copying,
                     int64_t duration_us);
/* Frees the state after the last run, and returns the duration of the earlier runs. The worker
 * still has the stores of both keys. */
int64_t long_copy_end(struct worker *worker, struct request_list *list, struct copying *copying);

/* Takes the state out of the list, and returns it. It may be NULL. */
static inline struct long_copy *long_copy_take(struct request_list *list) {
    struct long_copy *copy = list->copy;
    list->copy = NULL;
    return copy;
}

/* Reverses long_copy_take(). */
static inline void long_copy_return(struct request_list *list, struct long_copy *copy) {
    list->copy = copy;
}

/* Ends the holds, and has the workers of both stores free the state. Ignores NULL. Any thread. */
void long_copy_drop(struct long_copy *copy);

#endif
