#include "node/worker/connection/large_replies.h"

#include "base/io/clock.h"
#include "base/units.h"
#include "node/worker/connection/overflow.h"
#include "node/worker/deadlines.h"

/* A request with more arguments, or a transaction with more commands, is wide. */
#define NARROW_ITEMS_MAX 64

void large_replies_begin_turn(const struct connection *connection,
                              const struct command_entry *entry) {
    struct node *node = connection->home->node;
    if (node->store_options->maxmemory != 0 && overflow_applies_to(connection) &&
        reply_own_bytes(&connection->reply) >= OVERFLOW_CLIENT_BYTES_MIN) {
        struct reply_turn *turn = &node->counters.reply_turn;
        atomic_store(&turn->command, entry);
        atomic_store(&turn->end_us, clock_monotonic_us() + (int64_t)OVERFLOW_STALL_MS * US_PER_MS);
        atomic_store(&turn->connection_id, connection->id);
    }
}

void large_replies_end_turn(const struct connection *connection) {
    uint64_t id = connection->id;
    atomic_compare_exchange_strong(&connection->home->node->counters.reply_turn.connection_id, &id,
                                   0);
}

/* Whether a client has the turn while memory is short. */
static bool is_turn_taken(struct worker *worker) {
    const struct reply_turn *turn = &worker->node->counters.reply_turn;
    return atomic_load(&turn->connection_id) != 0 && overflow_may_exceed_allowance(worker) &&
           clock_monotonic_us() < atomic_load(&turn->end_us);
}

/* Whether the request resembles the one with the newest large reply. For fast commands and
 * transactions, the size of the request shows that of the reply. Long reads are paced as they
 * run. */
static bool resembles_last(const struct connection *connection, const struct request *request) {
    const struct command_entry *entry = request->command;
    if (entry == NULL ||
        entry != atomic_load(&connection->home->node->counters.reply_turn.command)) {
        return false;
    }
    const struct command *command = entry->command;
    if ((command->rules & RULE_RUNS_QUEUE) != 0) {
        return connection_in_multi(connection) &&
               connection->transaction->commands_count > NARROW_ITEMS_MAX;
    }
    return !connection_in_multi(connection) && (command->rules & RULE_READS_LONG) == 0 &&
           ((command->flags & COMMAND_FAST) == 0 || request->args_count > NARROW_ITEMS_MAX);
}

/* The client that has the turn is not held here, because its output may have to travel home first.
 * overflow_holds() paces its pipeline. */
bool large_replies_hold(struct worker *worker, const struct connection *connection,
                        const struct request *request) {
    if (!resembles_last(connection, request) || !overflow_applies_to(connection) ||
        connection->gather.store_count != 0 || remote_is_in_transaction(&connection->remote) ||
        connection_has_part(connection) || connection_has_exec_answers(connection) ||
        atomic_load(&worker->node->counters.reply_turn.connection_id) == connection->id ||
        !is_turn_taken(worker)) {
        return false;
    }
    if (node_is_stopped(worker->node)) {
        connection->home->overflows = true; /* The request then waits without asking for stops. */
    }
    overflow_retry_soon(worker);
    return true;
}

bool large_replies_pause_reads(struct worker *worker) {
    if (!is_turn_taken(worker)) {
        return false;
    }
    deadlines_add(worker, deadline_us_in(OVERFLOW_RETRY_MS));
    return true;
}
