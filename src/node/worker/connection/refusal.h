/* Refusal: writes and counts the error of a refused command, and notes in each tick whether the
 * node's state can refuse any command. admission/admission.h decides what is refused.
 *
 * A refusal spoils an open transaction. A refused EXEC ends the transaction.
 *
 * Thread: the worker that has the connection.
 */
#ifndef TARN_WORKER_REFUSAL_H
#define TARN_WORKER_REFUSAL_H

#include "node/worker/state/worker.h"

/* Counts the refusal whose error begins at `reply_at` in the reply, and spoils the open
 * transaction. */
void refusal_count(struct worker *worker, struct connection *connection,
                   const struct command_entry *command, size_t reply_at);

/* The same, but rewords the error of EXEC to EXECABORT, and ends its transaction. */
void refusal_end(struct worker *worker, struct connection *connection,
                 const struct command_entry *command, size_t reply_at);

/* Refuses a command with an error. */
void refusal_reply(struct worker *worker, struct connection *connection,
                   const struct command_entry *command, const char *error);

/* The same, with a format as in printf(). */
void refusal_format(struct worker *worker, struct connection *connection,
                    const struct command_entry *command, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* Refuses a command with an error such as MOVED. Clients must be able to parse that error, so EXEC
 * ends its transaction without EXECABORT. */
void refusal_redirect(struct worker *worker, struct connection *connection,
                      const struct command_entry *command, const char *error);

/* Refuses a request whose command or subcommand does not exist. */
void refusal_reply_unknown(struct worker *worker, struct connection *connection,
                           const struct request *request);

/* Returns the states in which the node now refuses some commands, as bits. A change of the result
 * retries all parked requests. */
unsigned refusal_causes(const struct worker *worker);

/* Finds out whether the node's state may refuse or hold any command, and notes that for
 * refusal_is_possible(). No other function writes the note. Each tick begins with this call, and a
 * worker repeats it after a change of its own. So a change by another thread counts from the next
 * tick on. */
void refusal_refresh(struct worker *worker);

/* False: the node's state refuses and holds nothing, and admission need not look at it. */
static inline bool refusal_is_possible(const struct worker *worker) {
    return worker->private_may_refuse;
}

/* False: the role, an option or a busy script refuses commands, and refusal_refresh() was not
 * called since. For assertions. */
bool refusal_is_fresh(const struct worker *worker);

#endif
