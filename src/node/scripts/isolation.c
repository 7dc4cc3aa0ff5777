#include "node/scripts/isolation.h"

#include "node/scripts/scripts.h"
#include "node/worker/admission/pin_waits.h"
#include "node/worker/admission/route.h"
#include "node/worker/running/stop_runner.h"
#include "node/worker/state/cluster.h"

/* ---- statistics ---- */

struct counted_command {
    uint32_t number;
    uint64_t calls;
    uint64_t rejected;
    uint64_t failed;
};

static void note_counts(struct worker *worker) {
    struct isolation_counts *counts = &scripts_machine(worker)->counts;
    const struct executor *executor = &worker->executor;
    counts->hits = worker->executor.environment.hits;
    counts->misses = worker->executor.environment.misses;
    counts->commands_processed = executor->commands_processed;
    counts->error_replies = executor->error_replies;
    counts->errors_count = executor->errors_count;
    memcpy(counts->errors, executor->errors, executor->errors_count * sizeof(executor->errors[0]));
    buffer_clear(&counts->commands);
}

void isolation_calls(struct script_run *run, const struct command_entry *command) {
    struct buffer *commands = &scripts_machine(run->worker)->counts.commands;
    struct counted_command counted;
    if (run->has_token) {
        return; /* It does not begin anew. */
    }
    for (size_t at = 0; at < commands->length; at += sizeof(counted)) {
        memcpy(&counted, commands->bytes + at, sizeof(counted));
        if (counted.number == command->number) {
            return;
        }
    }
    const struct command_statistics *statistics =
        &run->worker->executor.statistics[command->number];
    counted = (struct counted_command){
        .number = command->number,
        .calls = statistics->calls,
        .rejected = statistics->rejected,
        .failed = statistics->failed,
    };
    buffer_append(commands, &counted, sizeof(counted));
}

static void take_back_counts(struct worker *worker) {
    const struct isolation_counts *counts = &scripts_machine(worker)->counts;
    struct executor *executor = &worker->executor;
    struct counted_command counted;
    for (size_t at = 0; at < counts->commands.length; at += sizeof(counted)) {
        memcpy(&counted, counts->commands.bytes + at, sizeof(counted));
        executor->statistics[counted.number].calls = counted.calls;
        executor->statistics[counted.number].rejected = counted.rejected;
        executor->statistics[counted.number].failed = counted.failed;
    }
    memset(executor->errors, 0, sizeof(executor->errors));
    memcpy(executor->errors, counts->errors, counts->errors_count * sizeof(counts->errors[0]));
    executor->errors_count = counts->errors_count;
    executor->error_replies = counts->error_replies;
    executor->commands_processed = counts->commands_processed;
    worker->executor.environment.hits = counts->hits;
    worker->executor.environment.misses = counts->misses;
}

/* ---- before a run ---- */

/* EXEC has the write token then, unless all other workers stand still. */
static bool is_in_exec(const struct session *session) {
    return (session->connection->flags & CONNECTION_IN_EXEC) != 0;
}

bool isolation_stop_others(struct session *session) {
    if (!worker_is_alone(session->worker) && is_in_exec(session)) {
        stop_take_over(session->worker);
    }
    session->needs_stop = !worker_is_alone(session->worker);
    return !session->needs_stop;
}

bool isolation_admits(struct session *session) {
    /* Monitors would see the commands of a run that is broken off twice. */
    session->needs_stop = !worker_is_alone(session->worker) &&
                          UNLIKELY(atomic_load(&session_node(session)->counters.monitors) != 0) &&
                          !is_in_exec(session);
    return !session->needs_stop;
}

/* Takes one of the runs that are to begin in a stop. */
static bool take_stopped_run(atomic_uint *stopped_runs) {
    unsigned left = atomic_load_explicit(stopped_runs, memory_order_relaxed);
    if (LIKELY(left == 0)) {
        return false;
    }
    atomic_store_explicit(stopped_runs, left - 1, memory_order_relaxed);
    return true;
}

bool isolation_begin(struct session *session, struct script_run *run) {
    const struct worker *worker = session->worker;
    if (worker_is_alone(worker)) {
        return true;
    }
    if (is_in_exec(session)) {
        run->has_token = true;
        return true;
    }
    session->waits = UNLIKELY(write_token_is_awaited(worker)) && !run->is_read_only;
    session->needs_stop = !session->waits && take_stopped_run(run->stopped_runs);
    note_counts(session->worker);
    return !session->waits && !session->needs_stop;
}

/* ---- in a run ---- */

/* Whether the command needs a slot that another worker has locked since the script's admission. */
static bool meets_slot_lock(const struct script_run *run, const struct queued_command *command) {
    const struct node *node = run->worker->node;
    return !run->has_token && pins_any(node->keyspace->pins) &&
           pin_waits_bar(node, run->connection, run->connection->database, command);
}

/* The script has just taken the write token, and can restart for the last time. Returns whether it
 * does so, because it might meet a slot lock later. */
static bool retries_for_slot_locks(struct script_run *run) {
    if (LIKELY(!pin_waits_is_overtaken(run->worker, run->connection))) {
        return false;
    }
    run->retry = SCRIPT_RETRY_IN_STOP;
    return true;
}

bool isolation_reaches(struct script_run *run, const struct queued_command *command) {
    enum route_kind kind = route_reach(run->worker, command);
    if (LIKELY(kind == ROUTE_HERE && !meets_slot_lock(run, command))) {
        return true;
    }
    if (!run->has_token) {
        if (kind == ROUTE_STOP) {
            atomic_store_explicit(run->stopped_runs, ISOLATION_STOPPED_RUNS, memory_order_relaxed);
        }
        run->retry = SCRIPT_RETRY_IN_STOP;
        return false;
    }
    stop_take_over(run->worker);
    return true;
}

/* A script gets no write token on a replica, and begins anew in a stop. Returns whether it does. */
static bool retries_on_replica(struct script_run *run) {
    if (LIKELY(!node_state(run->worker->node)->is_replica)) {
        return false;
    }
    ASSERT(!run->has_token);
    run->retry = SCRIPT_RETRY_IN_STOP;
    return true;
}

bool isolation_may_write(struct script_run *run) {
    if (retries_on_replica(run)) {
        return false;
    }
    if (run->has_token) {
        return true;
    }
    if (!write_token_take(run->worker)) {
        run->retry = SCRIPT_RETRY_LATER;
        return false;
    }
    run->has_token = true;
    return !retries_for_slot_locks(run);
}

bool isolation_goes_on(struct script_run *run) {
    if (worker_is_alone(run->worker) || run->has_token ||
        !stop_is_taken(&run->worker->node->stop)) {
        return true;
    }
    run->retry = SCRIPT_RETRY_IN_STOP; /* Where nobody breaks it off again. */
    return false;
}

bool isolation_take_node(struct script_run *run) {
    if (!worker_is_alone(run->worker)) {
        if (retries_on_replica(run)) {
            return false;
        }
        if (!run->has_token) {
            run->has_token = write_token_try(run->worker);
            if (!run->has_token || retries_for_slot_locks(run)) {
                return false;
            }
        }
        stop_take_over(run->worker);
    }
    return true;
}

/* ---- behind a run ---- */

void isolation_end(struct session *session, struct script_run *run) {
    if (run->has_token && !is_in_exec(session)) {
        write_token_give_back(run->worker);
    }
    if (UNLIKELY(run->retry != SCRIPT_NO_RETRY)) {
        take_back_counts(run->worker);
    }
    session->needs_stop = run->retry == SCRIPT_RETRY_IN_STOP;
    session->waits = run->retry == SCRIPT_RETRY_LATER;
}
