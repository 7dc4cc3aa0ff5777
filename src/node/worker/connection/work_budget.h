/* Work budget: bounds the memory of long commands and long reads, for any number of clients. It
 * covers their working memory and their unsent replies. Both are transit memory (transit.h), so
 * they cause no eviction and no OOM error.
 *
 *  1. A command that needs less than WORK_BUDGET_FREE_BYTES never waits.
 *  2. Beyond that, commands share half of WORK_BUDGET_BYTES, and the rest is left for replies. A
 *     command that does not fit waits for the turn, which is the right to exceed the budget. The
 *     turn is given in the order of arrival. Commands that hold keys have a turn of their own.
 *  3. A command gives the turn up while it awaits an index or another node. An entry node has a
 *     third turn for replies that it collects. No shard needs that turn to answer, so two entry
 *     nodes cannot block each other.
 *  4. Unsent replies count as far as they do not fit below maxmemory. On an entry node, that
 *     includes the forwarded replies of ordinary commands.
 *  5. While unsent replies exceed half of the budget, a pipeline or tunnel waits once it has
 *     WORK_BUDGET_FREE_BYTES of output.
 *  6. While they exceed the whole budget, overflow.h disconnects stalled readers of long replies.
 *     If the excess belongs to several clients, commands with large replies wait for these clients
 *     to read, and other commands overtake them. After too little progress, one more proceeds.
 *
 * Thread: any worker. The functions for a connection run on the worker that has it.
 */
#ifndef TARN_WORKER_WORK_BUDGET_H
#define TARN_WORKER_WORK_BUDGET_H

#include "node/worker/state/worker.h"

constexpr size_t WORK_BUDGET_BYTES = (size_t)32 * 1024 * 1024;
constexpr size_t WORK_BUDGET_FREE_BYTES = (size_t)64 * 1024;
/* Smaller replies are ordinary output, even in a long pipeline. */
constexpr size_t WORK_BUDGET_REPLY_BYTES_MIN = (size_t)4 * 1024;

void work_budget_init(struct work_budget *budget);

/* Returns the budget plus the free memory below maxmemory, or SIZE_MAX if maxmemory is 0. */
size_t work_budget_bytes(const struct node *node);
/* Returns an upper bound on the memory that is under the budget, for transit.h. Any thread. */
uint64_t work_budget_bound(const struct node *node);

/* Stops or resumes all long commands and long reads after their first run, for tests. */
void work_budget_pause(struct node *node, bool is_paused);

/* ---- working memory ---- */

/* Prepares an empty share for the connection's current command. */
void work_share_init(struct work_share *share, const struct connection *connection,
                     enum work_turn turn);
/* Sets the size of a share, and returns whether its command may take more memory. If not, the
 * command must ask again after HOLD_WORK_BUDGET is woken, and at least every PARKING_CHECK_MS. */
[[nodiscard]] bool work_budget_admit(struct node *node, struct work_share *share, size_t bytes);
/* Like work_budget_admit(), but reserves the bytes before the command has allocated them. Once
 * admitted, the command does not wait again below that size. */
[[nodiscard]] bool work_budget_reserve(struct node *node, struct work_share *share, size_t bytes);
/* Sets the size of a share without a decision, and ends its reservation. */
void work_budget_resize(struct node *node, struct work_share *share, size_t bytes);
/* Sets the size of a share without a decision, but not below its reservation. */
void work_budget_update(struct node *node, struct work_share *share, size_t bytes);
/* Gives up the turn or the place in its queue. A share with a reservation becomes empty. */
void work_budget_yield(struct node *node, struct work_share *share);
/* Ends a share. Its memory must have been freed, or passed to work_budget_add_reply(). */
void work_budget_leave(struct node *node, struct work_share *share);

/* Whether a command that begins now should stop at WORK_BUDGET_FREE_BYTES, and then ask. */
static inline bool work_budget_is_tight(const struct node *node) {
    return atomic_load_explicit(&node->work_budget.is_tight, memory_order_relaxed);
}

/* ---- unsent replies ---- */

/* Counts the last `bytes` of the connection's output until they are sent. Ignores small replies. */
void work_budget_add_reply(struct connection *connection, size_t bytes);
/* The same for a read that took one run, or for EXEC. These replies are frequent, so they are
 * counted only once the client's output has reached WORK_BUDGET_FREE_BYTES. */
static inline void work_budget_add_quick_reply(struct connection *connection, size_t bytes) {
    if (UNLIKELY(bytes >= WORK_BUDGET_REPLY_BYTES_MIN) &&
        connection_output_bytes(connection) >= WORK_BUDGET_FREE_BYTES) {
        work_budget_add_reply(connection, bytes);
    }
}
/* Counts the rest of the connection's output. `is_long`: it ends with a long reply. */
void work_budget_add_output(struct connection *connection, bool is_long);
/* Notes a write of `sent_bytes` to a connection with such replies. Its output now takes
 * `left_bytes` of memory. */
void work_budget_note_write(struct connection *connection, size_t sent_bytes, size_t left_bytes);
/* Returns by how much the unsent replies exceed the budget. */
uint64_t work_budget_unsent_excess(const struct node *node);
/* Whether they exceed half of it. */
bool work_budget_is_filling(const struct node *node);
/* Whether the connection's reader must catch up before it gets more replies: rule 5. */
static inline bool work_budget_paces(const struct connection *connection) {
    return UNLIKELY(connection->replies.unsent_bytes != 0) &&
           connection_output_bytes(connection) >= WORK_BUDGET_FREE_BYTES &&
           work_budget_is_filling(connection->home->node);
}

#endif
