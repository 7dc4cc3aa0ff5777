/* Long commands: runs a command in steps, between which other clients are served. All kinds
 * (state/long_command.h) obey the same rules.
 *
 *  1. The working memory is under the work budget (connection/work_budget.h), and evicts nothing.
 *  2. Each run is admitted like a new request, and is charged to the connection. Statistics, the
 *     slow log and MONITOR see one command, with the time of all runs.
 *  3. The client is not idle meanwhile. A request that waits for the command's keys is not in an
 *     outage, and its blocking timeout has not begun (delays.h).
 *  4. The command completes even if its client disconnects, unless it only reads. It then ends
 *     with an error, and the client's later requests still run.
 *
 * Thread: the worker that has the connection.
 */
#ifndef TARN_WORKER_LONG_COMMANDS_H
#define TARN_WORKER_LONG_COMMANDS_H

#include "node/worker/state/worker.h"

/* Returns the kind of a request that may take several runs, or nullptr. */
const struct long_kind *long_commands_kind_of(const struct request *request);

/* Does the next run of the connection's next request, and keeps its state unless it is done. The
 * caller leaves `run.command` unset. */
[[nodiscard]] enum long_step long_commands_run(const struct long_kind *kind, struct long_call run);
/* Copies the state of a command that pauses for the first time into the request list. */
struct long_command *long_commands_keep(struct connection *connection,
                                        const struct long_command *first);
/* Frees a state that has been taken out of its request list. Ignores nullptr. Any thread. */
void long_commands_drop(struct long_command *command);

/* Takes the state out of the list, and returns it. It may be nullptr. */
static inline struct long_command *long_commands_take(struct request_list *list) {
    struct long_command *command = list->long_command;
    list->long_command = nullptr;
    return command;
}

/* Reverses long_commands_take(). */
static inline void long_commands_put(struct request_list *list, struct long_command *command) {
    list->long_command = command;
}

/* ---- for a connection whose next request has begun ---- */

/* Gives up the turn of the work budget, before a wait that may last as long as an outage. */
void long_commands_yield(struct connection *connection);
/* Whether the connection must visit its home worker, which alone can see a disconnect. */
bool long_commands_need_home(const struct connection *connection);
/* Applies rule 4. On the home worker. */
void long_commands_watch_client(struct connection *connection);
/* Applies rule 4 to a tunnel whose entry node reports a disconnect. On the home worker. */
void long_commands_cancel(struct connection *connection);

#endif
