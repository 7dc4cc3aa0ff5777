/* Searching: the host of one run of a command with RULE_SEARCHES (core/search/run/search_host.h).
 *
 *   searching_begin() -> the command runs -> searching_pause() or searching_end()
 *
 * A paused request is held until the next tick, or parked until its values are read. Its runs are
 * charged to its connection, so concurrent searches take turns in the backlog of the run stage, and
 * together stay within TICK_COMMANDS_US.
 *
 * Thread: the worker that runs the request.
 */
#ifndef TARN_WORKER_SEARCHING_H
#define TARN_WORKER_SEARCHING_H

#include "core/access/permit.h"
#include "core/search/run/search_host.h"
#include "node/worker/state/worker.h"

/* The work of one run, which takes about 200 µs. */
#define SEARCHING_STEP_WORK 20000
/* A run asks for no further value from disk once it has asked for this many bytes. */
#define SEARCHING_FETCH_BYTES ((size_t)512 * 1024)

/* Filling may exceed maxmemory by this fraction of it, so that an index which fitted before a
 * restart or a failover is completed. */
#define SEARCHING_SLACK_PART 10

struct searching {
    struct search_host host;
    struct worker *worker;
    struct connection *connection;
    struct command_attempt attempt; /* for a restricted user */
    struct cold_batch *batch;       /* the values that the next run needs, or NULL */
};

/* Takes the state of an unfinished search out of the list, and returns it. It may be NULL. */
static inline struct long_search *searching_take(struct request_list *list) {
    struct long_search *search = list->search;
    list->search = NULL;
    return search;
}

/* Reverses searching_take(). */
static inline void searching_return(struct request_list *list, struct long_search *search) {
    list->search = search;
}

/* Tells the indexes of the worker's usable stores whether maxmemory lets them be filled. */
void searching_limit_filling(struct worker *worker);

/* Installs the host, with the state of earlier runs. `may_pause` is false in EXEC and scripts. */
void searching_begin(struct searching *searching, struct worker *worker,
                     struct connection *connection, const struct queued_command *command,
                     bool may_pause);
/* Keeps the state after an unfinished run of `duration_us`. Returns true if it has parked the
 * connection for values on disk. Otherwise the caller holds the request. */
bool searching_pause(struct searching *searching, int64_t duration_us);
/* Replies to a run that has ended with search_host.lacks_memory. */
void searching_refuse(const struct searching *searching, struct span index_name);
/* Frees the state after the last run, and returns the duration of the earlier runs. */
int64_t searching_end(struct searching *searching);

#endif
