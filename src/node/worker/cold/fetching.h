/* Fetching: a request with cold values waits for the disk, while its worker serves other clients.
 * README.md has the design.
 *
 *   dispatch -> [wait for room] -> [wait for the worker's budget] -> read -> dispatch -> run
 *
 * Invariants
 *  1. Fetching changes no data. call_place() puts a fetched value in, and reads any other value
 *     itself. So no reply depends on what was fetched.
 *  2. A request waits for its reads once. Only a search waits once per step.
 *  3. A connection stays on one worker while it waits, and holds no store.
 *
 * Thread: the worker that has the connection.
 */
#ifndef TARN_WORKER_FETCHING_H
#define TARN_WORKER_FETCHING_H

#include "node/worker/cold/cold_reads.h"
#include "node/worker/state/connection.h"

/* A request fetches no further value once it has so many bytes. */
#define FETCHING_REQUEST_BYTES ((size_t)64 * 1024 * 1024)
/* The values of a pipeline's later requests join a fetch up to this size. */
#define FETCHING_AHEAD_BYTES_MAX ((size_t)512 * 1024)
/* A worker starts no further fetch while it reads so many bytes ... */
#define FETCHING_WORKER_BYTES ((size_t)8 * 1024 * 1024)
/* ... but for a fetch that takes no more memory than the connection's input. */
#define FETCHING_SMALL_BYTES_MAX INPUT_BYTES

/* Sets worker.may_fetch for the tick, and takes the reads that have ended. */
void fetching_begin_tick(struct worker *worker);

enum fetching_outcome {
    FETCHING_READY,        /* the request can run now */
    FETCHING_LACKS_MEMORY, /* it needs cold values, and must wait for free memory first */
    FETCHING_PARKED,       /* the connection becomes runnable when the values have been read */
};

/* For the connection's next request, which is admitted and has its stores. Sets *is_cold if the
 * request needs values that an earlier request has not fetched for it. */
enum fetching_outcome fetching_prepare(struct worker *worker, struct connection *connection,
                                       bool is_stopped, bool *is_cold);
/* Whether the running connection has fetched the value of this entry, which is on disk. */
bool fetching_has_value(const struct worker *worker, const struct store *store,
                        const struct entry *entry);
/* Returns the record's value if the running connection has fetched it, and otherwise NULL. */
const char *fetching_find(const struct worker *worker, const struct cold_record *record);
/* For a request that finds its keys while it runs, and so may wait more than once: parks the
 * running connection until the batch is read. Takes the batch, and drops the values fetched
 * before. */
void fetching_read(struct worker *worker, struct connection *connection, struct cold_batch *batch);
/* For a command in steps: whether call.first_key needs a read. The key's store is usable. */
bool fetching_is_needed(struct worker *worker, const struct call *call);

/* Before the tick's writes, on a worker with worker.fetching: decides about the earlier replies of
 * the connections that this tick has parked. */
void fetching_settle(struct worker *worker);
/* About once a second, for a connection at home: sends the earlier replies if the disk is slow, and
 * frees the fetched values if the connection is blocked. */
void fetching_sweep(struct connection *connection);

/* Frees what was fetched for the requests. The list has a fetch. */
void fetching_drop(struct request_list *list);
/* Gives up the parked connections and their reads. The threads of all workers have ended. */
void fetching_end(struct worker *worker);

#endif
