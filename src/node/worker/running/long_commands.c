#include "node/worker/running/long_commands.h"

#include "base/compare.h"
#include "base/io/clock.h"
#include "base/memory.h"
#include "core/search/run/search_host.h"
#include "core/search/run/search_output.h"
#include "node/worker/connection/transit.h"
#include "node/worker/connection/work_budget.h"
#include "node/worker/running/delays.h"
#include "node/worker/running/searching.h"
#include "node/worker/slots/long_copy.h"
#include "node/worker/slots/long_restore.h"

constexpr size_t SEARCH_STEP_BYTES = SEARCHING_STEP_WORK * SEARCH_COPIED_BYTES_PER_WORK;
/* A run can allocate a slab of every size class, or the results of one step of a search.
 * transit_add() multiplies this. */
constexpr size_t RUN_TRANSIT_BYTES =
    LARGER(HEAP_SLACK_BYTES_MAX / TRANSIT_COPIES_MAX, SEARCH_STEP_BYTES);
constexpr int64_t WATCH_PERIOD_US = (int64_t)DELAY_CHECK_MS * US_PER_MS;

const struct long_kind *long_commands_kind_of(const struct request *request) {
    const unsigned rules = request->command->command->rules;
    if ((rules & RULE_RESTORES) != 0) {
        return request->has_blocks ? &long_restore_kind : nullptr;
    }
    if ((rules & RULE_COPIES_VALUE) != 0) {
        return &long_copy_kind;
    }
    return (rules & RULE_SEARCHES) != 0 ? &searching_kind : nullptr;
}

/* ---- lifecycle ---- */

struct long_command *long_commands_keep(struct connection *connection,
                                        const struct long_command *first) {
    struct long_command *command = memory_alloc(sizeof(*command));
    *command = *first;
    command->node = connection->home->node;
    command->home = connection->home;
    command->watched_us = clock_monotonic_us();
    work_share_init(&command->share, connection, command->kind->turn);
    long_commands_put(connection->requests, command);
    return command;
}

void long_commands_drop(struct long_command *command) {
    if (command == nullptr) {
        return;
    }
    if (command->state != nullptr) {
        command->kind->drop(command->state);
    }
    work_budget_leave(command->node, &command->share);
    memory_free(command);
}

/* ---- the client ---- */

void long_commands_yield(struct connection *connection) {
    struct long_command *command = connection->requests->long_command;
    work_budget_yield(command->node, &command->share);
}

bool long_commands_need_home(const struct connection *connection) {
    return clock_monotonic_us() - connection->requests->long_command->watched_us >= WATCH_PERIOD_US;
}

void long_commands_watch_client(struct connection *connection) {
    struct long_command *command = connection->requests->long_command;
    if (!long_commands_need_home(connection)) {
        return;
    }
    command->watched_us = clock_monotonic_us();
    command->is_canceled |=
        command->is_cancelable && connection->face != FACE_TUNNEL &&
        (connection->output.has_departed || delay_is_abandoned(connection, DELAY_GRACE_MS));
}

void long_commands_cancel(struct connection *connection) {
    struct long_command *command = connection->requests->long_command;
    command->is_canceled = command->is_cancelable;
}

/* ---- runs ---- */

/* Whether another worker may compare the memory with maxmemory during a run. Options change only
 * between runs. */
static bool is_measured(const struct node *node) {
    return node->worker_count > 1 && node->store_options->maxmemory != 0;
}

/* Returns the error that ends a command instead of its next run, or nullptr. */
static const char *find_error(const struct long_command *command) {
    if (command->is_canceled) {
        return "ERR The search was canceled because the client has closed the connection";
    }
    const int64_t used_us = long_timeout_used_us(&command->timeout, clock_monotonic_us());
    return search_has_timed_out(command->timeout.limit_ms, used_us) ? SEARCH_TIMEOUT_ERROR
                                                                    : nullptr;
}

/* Runs the command, and accounts for the memory that the run has left. */
static enum long_step run_and_account(const struct long_call *run) {
    struct connection *connection = run->connection;
    struct long_command *command = run->command;
    const size_t reply_before = reply_own_bytes(&connection->reply);
    const enum long_step step = command->kind->run(run);
    if (step == LONG_DONE) {
        work_budget_add_reply(connection, reply_own_bytes(&connection->reply) - reply_before);
        command->state = nullptr;
        long_commands_drop(long_commands_take(connection->requests));
        return step;
    }
    if (connection->requests->long_command == nullptr) {
        command = long_commands_keep(connection, command);
    }
    connection_next_request(connection)->tries = 0; /* After progress, it needs no stop. */
    command->share.has_large_reply |= command->reply_bytes >= WORK_BUDGET_FREE_BYTES;
    work_budget_resize(command->node, &command->share, command->size_bytes);
    if (step == LONG_AWAITS_INDEX) {
        long_commands_yield(connection);
    }
    return step;
}

/* Reserves transit memory for a run, because its allocations are published only when it ends. */
static enum long_step run_in_transit(const struct long_call *run) {
    struct worker *worker = run->worker;
    transit_add(worker->node, RUN_TRANSIT_BYTES);
    const enum long_step step = run_and_account(run);
    for (uint64_t left = worker->locks.usable; left != 0; left &= left - 1) {
        worker_publish_held_heap(worker->node->workers[locks_first(left)]);
    }
    transit_remove(worker->node, RUN_TRANSIT_BYTES);
    return step;
}

static bool is_admitted(struct long_command *command) {
    return command->state == nullptr && command->expected_bytes != 0
               ? work_budget_reserve(command->node, &command->share, command->expected_bytes)
               : work_budget_admit(command->node, &command->share, command->size_bytes);
}

enum long_step long_commands_run(const struct long_kind *kind, struct long_call run) {
    struct connection *connection = run.connection;
    struct long_command *earlier = connection->requests->long_command;
    struct long_command first = {.kind = kind,
                                 .is_cancelable = (run.call->command->flags & COMMAND_WRITE) == 0};
    run.command = &first;
    if (earlier == nullptr && kind->prepare != nullptr) {
        kind->prepare(&run);
        earlier = first.expected_bytes != 0 ? long_commands_keep(connection, &first) : nullptr;
    }
    if (earlier != nullptr) {
        ASSERT(earlier->kind == kind);
        run.command = earlier;
        if (connection->home == run.worker && !connection->is_away) {
            long_commands_watch_client(connection);
        }
        const char *error = find_error(earlier);
        if (error != nullptr) {
            reply_error(&connection->reply, error);
            long_commands_drop(long_commands_take(connection->requests));
            return LONG_DONE;
        }
        if (!is_admitted(earlier)) {
            connection_next_request(connection)->tries = 0;
            return LONG_AWAITS_BUDGET;
        }
    }
    return is_measured(run.worker->node) ? run_in_transit(&run) : run_and_account(&run);
}
