/* The slow log: the last commands of the node that took long, and SLOWLOG. As in Valkey, two more
 * lists have the commands with large requests and with large replies. COMMANDLOG shows all three.
 *
 * An entry keeps SLOW_LOG_ARGUMENTS_MAX arguments at most, each SLOW_LOG_ARGUMENT_BYTES_MAX bytes
 * at most, and says how much was left out. An option limits the entries of each list; the oldest
 * goes first. Thread: any worker; a mutex guards the lists. Only a command above a threshold comes
 * here.
 */
#ifndef TARN_WORKER_SLOW_LOG_H
#define TARN_WORKER_SLOW_LOG_H

#include "base/io/mutex.h"
#include "base/list.h"
#include "core/commands/command.h"
#include "node/worker/state/node.h"

#include <stdint.h>

#define SLOW_LOG_ARGUMENTS_MAX 32
#define SLOW_LOG_ARGUMENT_BYTES_MAX 128
#define SLOW_LOG_GET_DEFAULT 10

struct connection;
struct node;
struct queued_command;

/* The cost of one command, in microseconds or bytes. */
struct slow_cost {
    enum slow_kind kind;
    int64_t amount;
};

void slow_log_init(struct slow_log *log);
void slow_log_free(struct slow_log *log);
/* Adds the command, if the options of that list ask for it. `redacted` as in monitor.h. */
void slow_log_note(struct node *node, const struct connection *connection,
                   const struct queued_command *command, uint64_t redacted, struct slow_cost cost);
int64_t slow_log_count(struct slow_log *log, enum slow_kind kind);

extern const struct command slow_log_commands[];

#endif
