/* Searching: the commands with RULE_SEARCHES as long commands (state/long_command.h). Each run gets
 * a host (core/search/run/search_host.h).
 *
 * A search's TIMEOUT includes the wait for the work budget, but not the time in which an index is
 * brought up to date.
 *
 * Thread: the worker that runs the request.
 */
#ifndef TARN_WORKER_SEARCHING_H
#define TARN_WORKER_SEARCHING_H

#include "core/search/run/search_request.h"
#include "node/worker/state/worker.h"

/* The work of one run, which takes about 200 µs. */
#define SEARCHING_STEP_WORK 20000
/* A run asks for no further value from disk once it has asked for this many bytes. */
#define SEARCHING_FETCH_BYTES ((size_t)512 * 1024)

/* Filling may exceed maxmemory by this fraction of it, so that an index which fitted before a
 * restart or a failover is completed. */
#define SEARCHING_SLACK_PART 10

extern const struct long_kind searching_kind;

/* Returns the options of any request that are known without an index. */
struct search_preview searching_preview(const struct node *node,
                                        const struct queued_command *request);
/* Estimates the memory of a request's parsed query. Returns 0 if that is small, or for any command
 * without RULE_SEARCHES. */
size_t searching_query_bytes(const struct queued_command *request);

/* Runs such a command to its end, in a transaction or a script. `run.command` is not used. */
void searching_run_at_once(const struct long_call *run);

/* Tells the indexes of the worker's usable stores whether maxmemory lets them be filled. */
void searching_limit_filling(struct worker *worker);

#endif
