#include "node/worker/connection/large_replies.h"

#include "base/hash/crc64.h"
#include "base/io/clock.h"
#include "base/units.h"
#include "node/worker/connection/overflow.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/state/deadlines.h"
#include "node/worker/state/worker.h"

/* A fast command with at most this many arguments has a small reply. So has a transaction of at
 * most this many commands, unless it reads a whole collection or runs a script. */
#define FEW_ITEMS_MAX 64
/* A reply below this fraction of the awaited one adds too little memory to wait. */
#define COMPARABLE_PART 4

/* A tunnel's client is paced like a direct one, because its replies are built here. */
static bool is_paced(const struct connection *connection) {
    return overflow_applies_to(connection) ||
           (connection->face == FACE_TUNNEL && (connection->flags & CONNECTION_NO_EVICT) == 0);
}

/* Returns a nonzero hash of the request's kind. `items` counts its arguments or queued commands. */
static uint64_t kind_of(const struct queued_command *command, uint32_t items) {
    const uint32_t magnitude = items > FEW_ITEMS_MAX ? (uint32_t)__builtin_clz(items) : 0;
    const uint32_t fields[] = {command->command->number, magnitude};
    const uint64_t hash = crc64_add(CRC64_EMPTY, span_of((const char *)fields, sizeof(fields)));
    const bool is_script = (command->command->command->rules & RULE_RUNS_SCRIPT) != 0;
    return (is_script && command->args_count > 1 ? crc64_add(hash, command->args[1]) : hash) | 1;
}

/* Whether a reply of this size waits for the awaited one, and can take its place. Smaller replies
 * add up, so that a crowd of them cannot pass beside a very large one. */
static bool is_comparable(const struct large_replies *state, uint64_t bytes) {
    return bytes + atomic_load(&state->smaller_bytes) >=
           atomic_load(&state->awaited_bytes) / COMPARABLE_PART;
}

/* Whether a large reply is awaited, whatever the state of memory. */
static bool is_awaited(const struct large_replies *state) {
    return atomic_load(&state->awaited_id) != 0 &&
           clock_monotonic_us() < atomic_load(&state->end_us);
}

void large_replies_note(const struct connection *connection, const struct queued_command *command) {
    struct node *node = connection->home->node;
    const size_t bytes = reply_own_bytes(&connection->reply);
    if (node->store_options->maxmemory == 0 || bytes < OVERFLOW_CLIENT_BYTES_MIN ||
        !is_paced(connection) || (command->command->command->rules & RULES_LONG_REPLY) != 0) {
        return;
    }
    struct large_replies *state = &node->counters.large_replies;
    const bool is_exec = (command->command->command->rules & RULE_RUNS_QUEUE) != 0;
    const uint64_t kind =
        kind_of(command, is_exec ? connection->replies.exec_commands : command->args_count);
    atomic_store(&state->kinds[kind % NODE_LARGE_KINDS].hash, kind);
    atomic_store(&state->kinds[kind % NODE_LARGE_KINDS].bytes, bytes);
    if (!is_awaited(state) || is_comparable(state, bytes)) {
        atomic_store(&state->awaited_bytes, bytes);
        atomic_store(&state->end_us, clock_monotonic_us() + (int64_t)OVERFLOW_STALL_MS * US_PER_MS);
        atomic_store(&state->smaller_bytes, 0);
        atomic_store(&state->awaited_id, connection->id);
    } else {
        atomic_fetch_add(&state->smaller_bytes, bytes);
    }
}

void large_replies_end_wait(const struct connection *connection) {
    struct large_replies *state = &connection->home->node->counters.large_replies;
    uint64_t id = connection->id;
    atomic_compare_exchange_strong(&state->awaited_id, &id, 0);
}

/* Whether the node waits for a large reply to be sent. */
static bool is_waiting(const struct worker *worker) {
    return is_awaited(&worker->node->counters.large_replies) &&
           overflow_may_exceed_allowance(worker);
}

/* Whether the form of the request allows a large reply. */
static bool may_be_large(const struct connection *connection, const struct request *request) {
    const struct command *command = request->command->command;
    if (connection_in_multi(connection)) {
        return (command->rules & RULE_RUNS_QUEUE) != 0 &&
               (connection->transaction->commands_count > FEW_ITEMS_MAX ||
                transaction_has_rule(connection, RULES_LONG_REPLY | RULE_RUNS_SCRIPT));
    }
    return (command->rules & RULES_LONG_REPLY) == 0 &&
           ((command->flags & COMMAND_FAST) == 0 || request->args_count > FEW_ITEMS_MAX);
}

/* Whether part of the request has already run, on another worker or shard. */
static bool has_begun(const struct connection *connection) {
    return connection->gather.store_count != 0 || remote_is_in_transaction(&connection->remote) ||
           connection_has_part(connection) || connection_has_exec_answers(connection);
}

/* The awaited client is not held here, because its output may have to travel home first.
 * overflow_holds() paces its pipeline. */
bool large_replies_hold(struct worker *worker, const struct connection *connection,
                        const struct request *request) {
    const struct large_replies *state = &worker->node->counters.large_replies;
    if (!is_waiting(worker) || atomic_load(&state->awaited_id) == connection->id ||
        request->command == NULL || !may_be_large(connection, request) || !is_paced(connection) ||
        has_begun(connection)) {
        return false;
    }
    const struct queued_command command = request_command(connection, request);
    const uint64_t kind =
        kind_of(&command, connection_in_multi(connection) ? connection->transaction->commands_count
                                                          : request->args_count);
    if (atomic_load(&state->kinds[kind % NODE_LARGE_KINDS].hash) != kind ||
        !is_comparable(state, atomic_load(&state->kinds[kind % NODE_LARGE_KINDS].bytes))) {
        return false;
    }
    if (node_is_stopped(worker->node)) {
        overflow_begin(connection->home); /* The request then waits without asking for stops. */
    }
    deadlines_add(worker, deadline_us_in(OVERFLOW_RETRY_MS));
    return true;
}

bool large_replies_are_awaited(struct worker *worker) {
    if (!is_waiting(worker)) {
        return false;
    }
    deadlines_add(worker, deadline_us_in(OVERFLOW_RETRY_MS));
    return true;
}
