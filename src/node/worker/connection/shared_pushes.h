/* Shared pushes: the receivers of a burst of pushes share one copy of it. One request can cause any
 * number of messages, keyspace events, invalidations and MONITOR lines, and none of them may be
 * sent before the request is in the WAL.
 *
 * A run is a sequence of pushes at the end of a connection's output that no gate has seen yet. Once
 * a run has SHARED_PUSHES_RUN_BYTES, its text moves into a block, as with reply_seal(). Receivers
 * of the same pushes end their runs at the same push, so they find that block in a table that
 * all workers share. A block stays in the table until the burst has been delivered, so the table
 * also measures the burst.
 *
 * Without maxmemory, no run is moved and the table stays empty.
 *
 * Thread: the home worker's, or the one that holds the stop. The table has a mutex.
 */
#ifndef TARN_WORKER_SHARED_PUSHES_H
#define TARN_WORKER_SHARED_PUSHES_H

#include "node/worker/state/connection.h"
#include "node/worker/state/worker.h"

#define SHARED_PUSHES_RUN_BYTES ((size_t)8 * 1024)

/* Gives the worker the table, which worker 0 creates. The last worker to leave frees it. */
void shared_pushes_join(struct worker *worker);
void shared_pushes_leave(struct worker *worker);

/* Returns the reply to which the caller appends one push, as connection_push_reply() does. */
struct reply *shared_pushes_begin(struct connection *connection);
/* Completes that push, as connection_pushed() does, and applies the limits on client memory. Any of
 * the home worker's connections may be closed. */
void shared_pushes_end(struct connection *connection);

/* Ends the connection's run, because its output is about to be sent, held or moved. */
static inline void shared_pushes_end_run(struct connection *connection) {
    connection->push_run.reply = NULL;
}

/* Whether the connection has pushes that no gate has seen yet. */
static inline bool shared_pushes_has_run(const struct connection *connection) {
    return connection->push_run.reply != NULL;
}

/* If a shared run begins at `mark`, which is between two replies, initializes `pushes` with a plain
 * copy of the run and returns true. The caller frees the copy. reply_skip() passes a whole run. */
bool shared_pushes_expand(const struct reply *reply, struct reply_mark mark, struct reply *pushes);

/* Returns a reference to a block with this text, which is from the table if possible. Returns NULL
 * if there is no memory. */
struct block *shared_pushes_block(struct worker *worker, struct span text);
/* Returns the memory of the current bursts: the blocks in the table, and the growth that pushes
 * have caused in the receivers' own buffers during each worker's current tick. Any thread. */
size_t shared_pushes_bytes(const struct worker *worker);
/* Subtracts the buffer of a connection that is about to be evicted from that memory. */
void shared_pushes_forget(const struct connection *connection);
/* Frees the blocks that only the table holds. */
void shared_pushes_sweep(struct worker *worker);
/* The same at the end of a tick. Unless a worker has yet to deliver a burst, the blocks that this
 * worker has added also leave the table. They then count as their receivers' output. */
void shared_pushes_settle(struct worker *worker);

#endif
