#include "node/worker/running/dispatch.h"

#include "core/commands/wait.h"
#include "core/execute/secrets.h"
#include "node/worker/access/permission.h"
#include "node/worker/admission/admission.h"
#include "node/worker/admission/steps.h"
#include "node/worker/cold/expansion.h"
#include "node/worker/cold/intake.h"
#include "node/worker/cold/spilling.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/error_samples.h"
#include "node/worker/connection/gate.h"
#include "node/worker/connection/large_replies.h"
#include "node/worker/connection/overflow.h"
#include "node/worker/connection/slow_log.h"
#include "node/worker/connection/waits.h"
#include "node/worker/connection/work_budget.h"
#include "node/worker/hot/hot_keys.h"
#include "node/worker/pubsub/monitor.h"
#include "node/worker/pubsub/notices.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/request/client_counts.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/request/session.h"
#include "node/worker/running/blocking.h"
#include "node/worker/running/crash_details.h"
#include "node/worker/running/long_commands.h"
#include "node/worker/running/long_reads.h"
#include "node/worker/running/searching.h"
#include "node/worker/running/stop_runner.h"
#include "node/worker/running/waiter.h"
#include "node/worker/slots/compacting.h"
#include "node/worker/slots/slot_load.h"
#include "node/worker/state/cluster.h"
#include "node/worker/store/notes.h"
#include "node/worker/tracking/tracking.h"

/* ---- the run ---- */

__attribute__((always_inline)) static inline struct call
call_of(struct worker *worker, struct connection *connection,
        const struct queued_command *command) {
    return (struct call){
        .environment = &worker->executor.environment,
        .command = command->command->command,
        .database = connection->database,
        .args = command->args,
        .args_count = command->args_count,
        .blocks = command->blocks,
        .reply = &connection->reply,
        .now_ms = worker->now_ms,
        .no_touch = (connection->flags & CONNECTION_NO_TOUCH) != 0,
        .is_in_script = (connection->flags & CONNECTION_IN_SCRIPT) != 0,
        .sees_one_server = connection_sees_one_server(connection),
        .sees_all_databases = connection_sees_all_databases(connection),
        .keeps_expired = worker_keeps_expired(worker, command->command->command),
        .reader = tracking_reader(connection, command->command->command),
    };
}

/* Arguments that nobody may see. */
static uint64_t redacted_of(const struct worker *worker, const struct queued_command *command) {
    return command->command->command->session != NULL
               ? worker->redacted_args | secrets_find(command)
               : 0;
}

static void tell_monitors(struct worker *worker, const struct connection *connection,
                          const struct queued_command *command) {
    if (atomic_load(&worker->node->counters.monitors) == 0) {
        worker_configure_notes(worker); /* The last monitor may have gone. */
    } else if ((command->command->command->flags & (COMMAND_SKIP_MONITOR | COMMAND_ADMIN)) == 0) {
        monitor_feed(worker, connection, command, redacted_of(worker, command));
    }
}

/* Tells the slow log and the latency monitor of a command that has run. */
static void note_duration(struct worker *worker, const struct connection *connection,
                          const struct queued_command *command, int64_t duration_us) {
    struct node *node = worker->node;
    unsigned flags = command->command->command->flags;
    if ((flags & COMMAND_SKIP_SLOWLOG) == 0) {
        slow_log_note(node, connection, command, redacted_of(worker, command),
                      (struct slow_cost){.kind = SLOW_DURATION, .amount = duration_us});
    }
    int64_t threshold_ms = node->options->latency_monitor_threshold;
    if (threshold_ms > 0 && duration_us / 1000 >= threshold_ms && node->latency_event != NULL) {
        node->latency_event(node, (flags & COMMAND_FAST) != 0 ? "fast-command" : "command",
                            duration_us / 1000);
    }
}

/* Tells COMMANDLOG of a request and its reply, if one of them is large. A threshold of -1 is the
 * largest one here. Also begins the wait for a large reply (connection/large_replies.h). */
static inline void note_sizes(struct worker *worker, const struct connection *connection,
                              const struct queued_command *command, size_t request_bytes,
                              size_t written_bytes) {
    struct node *node = worker->node;
    if (UNLIKELY(request_bytes >= (size_t)node->options->commandlog_request_larger_than) &&
        request_bytes != 0) {
        slow_log_note(node, connection, command, redacted_of(worker, command),
                      (struct slow_cost){SLOW_LARGE_REQUEST, (int64_t)request_bytes});
    }
    if (UNLIKELY(written_bytes >= (size_t)node->options->commandlog_reply_larger_than) &&
        written_bytes != 0) {
        slow_log_note(node, connection, command, redacted_of(worker, command),
                      (struct slow_cost){SLOW_LARGE_REPLY, (int64_t)written_bytes});
    }
    if (UNLIKELY(written_bytes >= OVERFLOW_CLIENT_BYTES_MIN)) {
        large_replies_note(connection, command);
    }
}

/* Answers DISPATCH_HOLD for a run that has ended unfinished, and notes what it waits for. */
static enum dispatch_outcome hold_for(struct worker *worker, enum hold cause) {
    worker->hold_cause = cause;
    return DISPATCH_HOLD;
}

/* Excludes a tunnel's command from the cluster-wide counts, in which its entry node counts it. */
__attribute__((noinline)) static void exclude_run(struct worker *worker,
                                                  const struct connection *connection,
                                                  const struct queued_command *command,
                                                  struct execution_timer timer,
                                                  int64_t duration_us) {
    client_counts_exclude(worker, &(struct counted_reply){.command = command->command,
                                                          .reply = &connection->reply,
                                                          .at = timer.reply_at});
    if (duration_us != 0 && client_counts_is_helper(connection, command)) {
        worker->executor.statistics[command->command->number].corrections.duration_us -=
            duration_us * (int64_t)timer.weight;
    }
}

/* Keeps a sample of the error that begins at this offset of the reply. */
__attribute__((noinline)) static void note_failure(const struct worker *worker,
                                                   const struct connection *connection,
                                                   const struct command_entry *command,
                                                   size_t reply_at) {
    const struct buffer *buffer = &connection->reply.buffer;
    struct span rest = span_of(buffer->bytes + reply_at + 1, buffer->length - reply_at - 1);
    struct span text = rest;
    span_take_until(&rest, '\r', &text);
    error_samples_note(worker, connection, command, text);
}

/* Calls executor_end(), and keeps a sample if the run has failed. */
__attribute__((always_inline)) static inline int64_t end_run(struct worker *worker,
                                                             const struct connection *connection,
                                                             const struct command_entry *command,
                                                             const struct execution_timer *timer) {
    if (UNLIKELY(executor_has_failed(&connection->reply, timer))) {
        note_failure(worker, connection, command, timer->reply_at);
    }
    return executor_end(&worker->executor, command, &connection->reply, timer);
}

/* The bookkeeping behind a run that began with executor_begin(). Answers as executor_end(). */
__attribute__((always_inline)) static inline int64_t finish(struct worker *worker,
                                                            struct connection *connection,
                                                            const struct queued_command *command,
                                                            const struct execution_timer *timer) {
    int64_t duration_us = end_run(worker, connection, command->command, timer);
    if (client_counts_are_remote(connection)) {
        exclude_run(worker, connection, command, *timer, duration_us);
    }
    if (UNLIKELY(duration_us != 0)) {
        worker->is_late |= duration_us >= WORKER_LATE_US;
        /* The time of EXEC or of a script includes that of its commands. */
        if ((connection->flags & CONNECTION_IN_GROUP) == 0) {
            connection->waits.run_us += (uint64_t)duration_us * timer->weight;
            const uint64_t cost_us =
                schedule_command_us(&worker->schedule, duration_us, timer->weight);
            connection->account.used_us += cost_us;
            worker->work.command_us += cost_us;
        }
    }
    if (UNLIKELY(notes_may_be_due(worker))) {
        notes_end_command(worker, connection, command, redacted_of(worker, command));
    }
    if (UNLIKELY(hot_keys_count_down(worker))) {
        hot_keys_note(worker, &(struct hot_run){.connection = connection,
                                                .command = command,
                                                .reply_at = timer->reply_at,
                                                .duration_us = duration_us});
    }
    if (UNLIKELY(duration_us >= worker->note_from_us)) {
        tell_monitors(worker, connection, command);
        note_duration(worker, connection, command, duration_us);
    }
    if (TARN_CHECKS && node_cold(worker->node) != NULL) {
        spilling_drill(worker);
    }
    if (TARN_CHECKS) {
        compacting_drill(worker->node, worker->locks.usable);
    }
    return duration_us;
}

/* Charges the connection and the tick for an unfinished run that has just ended. Returns the run's
 * duration. */
static int64_t charge_step(struct worker *worker, struct connection *connection,
                           const struct execution_timer *timer) {
    const int64_t duration_us =
        timer->started_us == 0 ? 0 : worker->executor.clock_us() - timer->started_us;
    const uint64_t cost_us = schedule_command_us(&worker->schedule, duration_us, 1);
    connection->account.used_us += cost_us;
    worker->work.command_us += cost_us;
    return duration_us;
}

/* Returns whether the command has left a long read. If so, this run counts toward the time of the
 * read and of the tick, and the other bookkeeping waits for answer_long_read(). */
static inline bool defer_finish(struct worker *worker, struct connection *connection,
                                const struct execution_timer *timer) {
    struct long_read *read = worker->executor.environment.long_read;
    if (UNLIKELY(read != NULL)) {
        long_read_add_time(read, charge_step(worker, connection, timer));
    }
    return read != NULL;
}

static struct session session_of(struct worker *worker, struct connection *connection,
                                 const struct queued_command *command) {
    worker->redacted_args = 0;
    return (struct session){
        .worker = worker,
        .connection = connection,
        .command = command->command,
        .args = command->args,
        .args_count = command->args_count,
        .reply = &connection->reply,
    };
}

/* False: it waits, and such a run counts for nothing. */
static bool run_session(struct worker *worker, struct connection *connection,
                        const struct queued_command *command, struct session *session) {
    struct execution_timer timer =
        executor_begin(&worker->executor, command->command, &connection->reply, false);
    struct slot_script script = slot_load_begin_script(worker, connection->database, command);
    *session = session_of(worker, connection, command);
    command->command->command->session(session);
    if ((command->command->command->flags & COMMAND_ALL_WORKERS) != 0) {
        refusal_refresh(worker); /* REPLICAOF and CONFIG SET count for the next request. */
        /* INFO and the other reports have neither flag. */
        if ((command->command->command->flags & (COMMAND_ADMIN | COMMAND_NO_SCRIPT)) != 0) {
            parking_wake_all(worker->node);
        }
    }
    if (session->waits || session->needs_stop || session->blocked != NULL) {
        return false;
    }
    timer.ignores_error = session->is_no_error;
    int64_t duration_us = finish(worker, connection, command, &timer);
    slot_load_end_script(&script, (uint64_t)duration_us * timer.weight);
    return true;
}

static bool may_be_long(const struct queued_command *command) {
    return executor_may_be_long(command->command->command, command->args_count);
}

/* Gives the call the slot and hash of the request's first key, which is its argument `index`. */
static inline void copy_key(struct call *call, uint32_t index, const struct request *request) {
    call->first_key = index;
    call->first_slot = request->first_slot;
    call->first_hash = request->first_hash;
}

/* Reuses the slot and hash of a script's first key if the script's command names that key. */
static void reuse_script_key(struct call *call, const struct connection *connection) {
    const struct request *script = connection_next_request(connection);
    uint32_t index = (uint32_t)call->command->keys[0].begin;
    if (script->first_key != 0 && index != 0 && index < call->args_count &&
        span_equal(call->args[index], request_args(connection, script)[script->first_key])) {
        copy_key(call, index, script);
    }
}

/* Records which earlier writes must be durable before this data command's reply may be sent.
 * `known` is its request, or NULL. With a write quorum, a command of EXEC with one key waits only
 * for the writes to its slot, as it would outside EXEC. */
__attribute__((always_inline)) static inline void gate_run(const struct worker *worker,
                                                           struct connection *connection,
                                                           const struct queued_command *command,
                                                           const struct request *known) {
    if (LIKELY(known != NULL && request_has_one_key(known))) {
        gate_look(worker, connection, known->first_slot);
        return;
    }
    const struct command_entry *entry = command->command;
    if (UNLIKELY((connection->flags & CONNECTION_QUORUM) != 0) && entry->has_one_key &&
        entry->first_key != 0 && entry->first_key < command->args_count) {
        gate_look(worker, connection, slot_of_key(command->args[entry->first_key]));
    } else {
        connection->flags |= CONNECTION_FOLLOWS;
    }
}

/* Ends a data command, and adds it to the statistics of its slot. `reply_before` is the result of
 * reply_bytes() before the run. */
__attribute__((always_inline)) static inline void
finish_data(struct worker *worker, struct connection *connection,
            const struct queued_command *command, const struct request *known,
            const struct execution_timer *timer, size_t reply_before) {
    const int64_t duration_us = finish(worker, connection, command, timer);
    slot_load_count(
        worker, &(struct slot_run){.command = command,
                                   .database = connection->database,
                                   .known = known,
                                   .written_bytes = reply_bytes(&connection->reply) - reply_before,
                                   .is_timed = timer->started_us != 0,
                                   .duration_us = duration_us,
                                   .weight = timer->weight});
}

/* Runs a data command whose stores are usable, which is the common case. `known` is its request, or
 * NULL inside EXEC or a script. `reads_long` is a constant that is true only in run_read(). */
__attribute__((always_inline)) static inline void
run_data(struct worker *worker, struct connection *connection, const struct queued_command *command,
         const struct request *known, bool reads_long) {
    struct call call = call_of(worker, connection, command);
    call.is_confined = permission_confines(connection, command);
    if (LIKELY(known != NULL)) {
        copy_key(&call, known->first_key, known);
    } else if ((connection->flags & CONNECTION_IN_SCRIPT) != 0) {
        reuse_script_key(&call, connection);
    }
    size_t reply_before = reply_bytes(&connection->reply);
    struct execution_timer timer = executor_begin(&worker->executor, command->command,
                                                  &connection->reply, may_be_long(command));
    executor_run(&worker->executor, &call);
    gate_run(worker, connection, command, known);
    if (!reads_long || !defer_finish(worker, connection, &timer)) {
        finish_data(worker, connection, command, known, &timer, reply_before);
    }
}

/* Runs MGET or EXISTS in one store after the other: steps.h. If that fails, nothing of the run is
 * left. */
static enum dispatch_outcome run_in_steps(struct worker *worker, struct connection *connection,
                                          const struct queued_command *command) {
    struct call call = call_of(worker, connection, command);
    struct execution_timer timer = executor_begin(&worker->executor, command->command,
                                                  &connection->reply, may_be_long(command));
    if (!steps_run(worker, &call)) {
        return DISPATCH_AGAIN;
    }
    connection->flags |= CONNECTION_FOLLOWS;
    finish(worker, connection, command, &timer);
    return DISPATCH_DONE;
}

/* Does one run of a long command. Only the last run counts as a command, with the time of all. */
static enum dispatch_outcome run_long(struct worker *worker, struct connection *connection,
                                      const struct queued_command *command,
                                      const struct long_kind *kind) {
    static const enum hold holds[] = {[LONG_PAUSED] = HOLD_WOKEN,
                                      [LONG_AWAITS_INDEX] = HOLD_INDEX,
                                      [LONG_AWAITS_BUDGET] = HOLD_WORK_BUDGET};
    const struct request *request = connection_next_request(connection);
    const struct long_command *earlier = connection->requests->long_command;
    const int64_t earlier_us = earlier == NULL ? 0 : earlier->ran_us;
    struct call call = call_of(worker, connection, command);
    copy_key(&call, request->first_key, request);
    const size_t reply_before = reply_bytes(&connection->reply);
    struct execution_timer timer =
        executor_begin(&worker->executor, command->command, &connection->reply, earlier != NULL);
    const enum long_step step = long_commands_run(
        kind, (struct long_call){
                  .worker = worker, .connection = connection, .request = command, .call = &call});
    if (step == LONG_AWAITS_BUDGET) {
        return hold_for(worker, holds[step]);
    }
    if (step != LONG_DONE) {
        connection->requests->long_command->ran_us += charge_step(worker, connection, &timer);
        worker->is_late = true;
        return step == LONG_AWAITS_VALUES ? DISPATCH_FETCH : hold_for(worker, holds[step]);
    }
    timer.started_us -= earlier_us;
    gate_run(worker, connection, command, request);
    finish_data(worker, connection, command, request, &timer, reply_before);
    /* The schedule has been charged for the earlier runs already. */
    const uint64_t charged_us = schedule_command_us(&worker->schedule, earlier_us, 1);
    connection->account.used_us -= charged_us;
    worker->work.command_us -= charged_us;
    return DISPATCH_DONE;
}

/* Runs a command with RULE_SEARCHES in a transaction or a script. */
static void run_search(struct worker *worker, struct connection *connection,
                       const struct queued_command *command) {
    struct call call = call_of(worker, connection, command);
    const struct execution_timer timer =
        executor_begin(&worker->executor, command->command, &connection->reply, true);
    searching_run_at_once(&(struct long_call){
        .worker = worker, .connection = connection, .request = command, .call = &call});
    finish(worker, connection, command, &timer);
}

/* ---- gathers ---- */

/* A gather's runs but the last are not counted: it is one command. */
static void run_gather_part(struct worker *worker, struct connection *connection,
                            const struct queued_command *command, struct gather *gather) {
    if (command->command->command->session != NULL) {
        struct session session = session_of(worker, connection, command);
        session.gather = gather;
        command->command->command->session(&session);
        return;
    }
    struct call call = call_of(worker, connection, command);
    call.gather = gather;
    command->command->command->run(&call);
}

/* Runs all parts at once. DBSIZE and KEYS have all stores. PUBLISH comes here if the other workers
 * stand still, or from a script if no other worker has subscribers: route_reach(). */
static void run_gather(struct worker *worker, struct connection *connection,
                       const struct queued_command *command) {
    const struct node *node = worker->node;
    bool is_alone = worker_is_alone(worker);
    bool is_pubsub = (command->command->command->flags & COMMAND_PUBSUB) != 0;
    ASSERT(is_pubsub || worker->locks.usable == node_all_workers(node));
    struct execution_timer timer =
        executor_begin(&worker->executor, command->command, &connection->reply, false);
    struct gather gather = {
        .store_count = is_alone || !is_pubsub ? node->worker_count : 1,
        .mark = reply_mark_here(&connection->reply),
    };
    if (is_pubsub && gather.store_count > 1) {
        notices_exchange(node); /* Events of earlier writes come before the message. */
    }
    /* The last part logs a message for replicas, and that record belongs in this worker's
     * batch. */
    const uint32_t first =
        (command->command->command->flags & COMMAND_MAY_REPLICATE) != 0 ? worker->index + 1 : 0;
    for (; gather.store_index < gather.store_count; gather.store_index++) {
        struct worker *part =
            is_alone ? node->workers[(first + gather.store_index) % node->worker_count] : worker;
        run_gather_part(part, connection, command, &gather);
    }
    if (!defer_finish(worker, connection, &timer)) {
        finish(worker, connection, command, &timer);
    }
}

/* Runs the next part of PUBLISH or its like: that of this worker's subscribers. */
static enum dispatch_outcome gather_step(struct worker *worker, struct connection *connection,
                                         const struct queued_command *command,
                                         const struct route *route, struct reply_mark *mark) {
    const struct node *node = worker->node;
    struct gather *gather = &connection->gather;
    if (gather->store_count == 0) {
        *gather = (struct gather){
            .store_count = node->worker_count,
            .mark = reply_mark_here(&connection->reply),
        };
    }
    *mark = gather->mark;
    uint32_t next = pubsub_next_worker(node, route->target + 1);
    gather->store_index = next == node->worker_count ? node->worker_count - 1 : route->target;
    struct execution_timer timer =
        executor_begin(&worker->executor, command->command, &connection->reply, false);
    run_gather_part(worker, connection, command, gather);
    if (!gather_is_last(gather)) {
        gather->store_index = next;
        return DISPATCH_AGAIN;
    }
    gather->store_count = 0;
    finish(worker, connection, command, &timer);
    return DISPATCH_DONE;
}

/* ---- one command ---- */

static void run(struct worker *worker, struct connection *connection,
                const struct queued_command *command, const struct request *known) {
    const struct command *row = command->command->command;
    if (UNLIKELY((row->rules & RULE_SEARCHES) != 0)) {
        run_search(worker, connection, command);
    } else if (UNLIKELY((row->flags & COMMAND_GATHERS) != 0)) {
        run_gather(worker, connection, command);
    } else if (row->session == NULL) {
        run_data(worker, connection, command, known, false);
    } else {
        struct session session;
        bool is_done = run_session(worker, connection, command, &session);
        ASSERT(is_done);
    }
}

/* With `save` rules and without a log, FLUSHALL answers once a snapshot of the empty data is on
 * disk. Returns the wait for that, or NULL if the reply can leave at once. */
static struct blocked *save_after_flush(struct connection *connection) {
    const struct node *node = connection->home->node;
    return node->save_after_flush == NULL ? NULL : node->save_after_flush(connection);
}

void dispatch_queued(struct worker *worker, struct connection *connection,
                     const struct queued_command *queued) {
    struct executor *executor = &worker->executor;
    const uint64_t hits = executor->environment.hits;
    const uint64_t misses = executor->environment.misses;
    notes_watch_group(worker);
    struct crash_context context;
    crash_context_enter(&context, crash_details_nested, queued);
    if (LIKELY(!worker->may_expand && !worker->may_fetch) ||
        expansion_admit(worker, connection, queued)) {
        run(worker, connection, queued, NULL);
    }
    crash_context_leave(&context);
    if (client_counts_are_remote(connection) && client_counts_is_helper(connection, queued)) {
        executor->corrections.hits -= (int64_t)(executor->environment.hits - hits);
        executor->corrections.misses -= (int64_t)(executor->environment.misses - misses);
    }
    if (UNLIKELY(node_can_shrink(worker->node))) {
        intake_bound_group(worker);
    }
    compacting_keep_up(worker->node, worker->locks.usable);
    if ((queued->command->command->rules & RULE_FLUSHES_ALL) != 0) {
        save_after_flush(connection);
    }
}

/* False: its reply comes later, and such a run counts for nothing. It waits for a key, or for what
 * it has put into *blocked. */
static bool run_data_or_wait(struct worker *worker, struct connection *connection,
                             const struct queued_command *command, struct blocked **blocked) {
    struct call_waiting waiting = {.note = BUFFER_EMPTY};
    struct reply_mark mark = reply_mark_here(&connection->reply);
    struct call call = call_of(worker, connection, command);
    call.waiting = &waiting;
    struct remote_wait *resumed = connection->remote.resumed;
    if (UNLIKELY(resumed != NULL)) {
        waiting.note = resumed->note;
        resumed->note = BUFFER_EMPTY;
    }
    size_t reply_before = reply_bytes(&connection->reply);
    struct execution_timer timer =
        executor_begin(&worker->executor, command->command, &connection->reply, false);
    executor_run(&worker->executor, &call);
    connection->flags |= CONNECTION_FOLLOWS;
    if (UNLIKELY(resumed != NULL)) {
        waiting.wanted.timeout_ms = resumed->timeout_ms;
        connection->remote.resumed = NULL;
    }
    if (waiting.is_wanted) {
        if (waiter_begin(worker, connection, command, &waiting)) {
            return false;
        }
        reply_error(&connection->reply, "OOM there is not enough memory to wait for this key");
    }
    if ((command->command->command->rules & RULE_FLUSHES_ALL) != 0 &&
        connection->reply.buffer.bytes[mark.at] != '-' &&
        (*blocked = save_after_flush(connection)) != NULL) {
        (*blocked)->ran_us = worker->executor.clock_us() - timer.started_us;
        reply_rewind(&connection->reply, mark);
        return false;
    }
    buffer_free(&waiting.note);
    if (!defer_finish(worker, connection, &timer)) {
        finish_data(worker, connection, command, NULL, &timer, reply_before);
    }
    return true;
}

/* A command that may have to wait. Monitors see it when it begins. */
static enum dispatch_outcome run_waiting(struct worker *worker, struct connection *connection,
                                         const struct queued_command *command) {
    struct session session = {.blocked = NULL};
    bool is_done = command->command->command->session != NULL
                       ? run_session(worker, connection, command, &session)
                       : run_data_or_wait(worker, connection, command, &session.blocked);
    if (is_done) {
        return DISPATCH_DONE;
    }
    if (session.waits) {
        return hold_for(worker, HOLD_SCRIPT);
    }
    if ((connection->flags & CONNECTION_WAITED) != 0) {
        waits_end_hold(worker, connection);
    }
    if (session.blocked != NULL) {
        if (!queued_command_copy(&session.blocked->command, command)) {
            /* Only the slow log and CLIENT LIST miss the arguments. */
            session.blocked->command = (struct queued_command){.command = command->command};
        }
        session.blocked->redacted_args = worker->redacted_args;
        blocking_begin(connection, session.blocked);
    }
    if (worker->note_from_us == 0) {
        tell_monitors(worker, connection, command);
    }
    return DISPATCH_BLOCK;
}

/* A script runs beside other workers for as long as it can: node/scripts/isolation.h. PIN runs
 * here, too, because it has the write token. */
static enum dispatch_outcome run_script(struct worker *worker, struct connection *connection,
                                        const struct queued_command *command,
                                        const struct request *request) {
    const bool was_alone = worker_is_alone(worker);
    const bool has_token = admission_takes_token(worker, connection, request);
    struct session session;
    run_session(worker, connection, command, &session);
    if (has_token) {
        write_token_give_back(worker);
    }
    if (UNLIKELY(!was_alone && worker->is_alone)) {
        stop_give_back(worker);
    }
    if (UNLIKELY(session.needs_stop)) {
        return DISPATCH_STOP;
    }
    return session.waits ? hold_for(worker, HOLD_TOKEN) : DISPATCH_DONE;
}

/* ASKING holds for the next command, which may be MULTI: then up to EXEC. */
static void end_asking(struct connection *connection) {
    if (!connection_in_multi(connection) &&
        (connection->last_command == NULL ||
         (connection->last_command->command->rules & RULE_ASKS) == 0)) {
        connection->flags &= ~(unsigned)CONNECTION_ASKING;
    }
}

/* CLIENT REPLY OFF and SKIP: what the command wrote is taken back. */
static void apply_reply_mode(const struct worker *worker, struct connection *connection,
                             struct reply_mark mark) {
    if (connection_is_silent(connection) && (connection->flags & CONNECTION_REPLY_SETTLED) == 0) {
        reply_rewind(&connection->reply, mark);
    }
    if ((connection->flags & CONNECTION_QUORUM) != 0) {
        quorum_gate_end_request(worker, connection, mark);
    }
    connection->flags &= ~(unsigned)(CONNECTION_REPLY_SKIP | CONNECTION_REPLY_SETTLED);
    end_asking(connection);
    tracking_end_request(connection);
    if ((connection->flags & CONNECTION_REPLY_SKIP_NEXT) != 0) {
        connection->flags &= ~(unsigned)CONNECTION_REPLY_SKIP_NEXT;
        connection->flags |= CONNECTION_REPLY_SKIP;
    }
    /* Pushes come all the same, behind the reply. */
    if ((connection->flags & CONNECTION_PUSHED) != 0 && connection->home == worker) {
        connection_take_deferred(connection);
    }
}

/* The command has its reply. Does what few connections need then. */
static inline void end_reply(struct worker *worker, struct connection *connection,
                             struct reply_mark mark) {
    const unsigned unusual = CONNECTION_REPLY_OFF | CONNECTION_REPLY_SKIP |
                             CONNECTION_REPLY_SKIP_NEXT | CONNECTION_PUSHED | CONNECTION_QUORUM |
                             CONNECTION_ASKING | CONNECTION_CACHING | CONNECTION_WAITED |
                             CONNECTION_OPTIMISTIC;
    if (UNLIKELY((connection->flags & unusual) != 0)) {
        if ((connection->flags & CONNECTION_WAITED) != 0) {
            waits_end_hold(worker, connection);
        }
        if ((connection->flags & CONNECTION_OPTIMISTIC) != 0) {
            worker->node->remote->end_read(worker, connection, mark);
        }
        apply_reply_mode(worker, connection, mark);
    }
}

/* The bookkeeping after the reply of a blocked command. Returns the command's duration. */
static int64_t count_answer(struct worker *worker, struct connection *connection,
                            const struct execution_timer *timer, size_t bytes_before) {
    const struct queued_command *command = &connection->blocked->command;
    note_sizes(worker, connection, command, 0, reply_bytes(&connection->reply) - bytes_before);
    int64_t duration_us = end_run(worker, connection, command->command, timer);
    if (client_counts_are_remote(connection)) {
        exclude_run(worker, connection, command, *timer, duration_us);
    }
    connection->waits.run_us += (uint64_t)duration_us * timer->weight;
    if (UNLIKELY(duration_us >= worker->note_from_us)) {
        note_duration(worker, connection, command, duration_us);
    }
    return duration_us;
}

/* ---- long reads ---- */

/* Takes over the long read of a command whose reply began at the mark. The request ends now, with a
 * placeholder for its reply, so that the gates judge the data of this moment.
 *
 * A read that must wait for the work budget is discarded, and its request is held.
 *
 * The read is dropped if the client wants no reply. So is an optimistic read: the tunnel refuses
 * its cut reply as too large, and the entry node sends the request again on its own. */
__attribute__((noinline)) static enum dispatch_outcome
begin_long_read(struct worker *worker, struct connection *connection,
                const struct queued_command *command, struct reply_mark mark) {
    struct long_read *read = worker->executor.environment.long_read;
    struct reply *reply = &connection->reply;
    worker->executor.environment.long_read = NULL;
    worker->is_late = true;
    const bool is_dropped =
        connection_is_silent(connection) || (connection->flags & CONNECTION_OPTIMISTIC) != 0;
    if (is_dropped || !long_reads_reserve(connection, read)) {
        long_read_release(read);
        long_reads_schedule(worker);
        reply_rewind(reply, mark);
        if (!is_dropped) {
            buffer_shrink(&reply->buffer);
            worker->executor.environment.hits--; /* The next run counts the read's only key. */
            return hold_for(worker, HOLD_WORK_BUDGET);
        }
        const struct execution_timer timer =
            executor_begin(&worker->executor, command->command, reply, false);
        reply_null(reply);
        reply_cut(reply);
        finish(worker, connection, command, &timer);
        return DISPATCH_DONE;
    }
    connection->long_read = read;
    long_reads_begin(worker, connection, command, mark);
    if (worker->note_from_us == 0) {
        tell_monitors(worker, connection, command);
    }
    reply_null(reply);
    connection_count_command(connection, command->command);
    end_reply(worker, connection, mark);
    quorum_gate_postpone(connection);
    reply_rewind(reply, mark);
    return DISPATCH_BLOCK;
}

/* Runs a request with RULE_READS_LONG. */
__attribute__((noinline)) static enum dispatch_outcome
run_read(struct worker *worker, struct connection *connection, const struct queued_command *command,
         const struct request *request) {
    struct call_environment *environment = &worker->executor.environment;
    const struct reply_mark mark = reply_mark_here(&connection->reply);
    const unsigned flags = command->command->command->flags;
    enum dispatch_outcome outcome = DISPATCH_DONE;
    const bool has_waited = UNLIKELY(connection->requests->long_command != NULL);
    if (has_waited && !long_reads_reserve(connection, NULL)) {
        return hold_for(worker, HOLD_WORK_BUDGET);
    }
    environment->read_limits = UNLIKELY(work_budget_is_tight(worker->node))
                                   ? &long_reads_tight_limits
                                   : &long_reads_limits;
    if ((flags & COMMAND_BLOCKING) != 0) {
        outcome = run_waiting(worker, connection, command);
    } else if ((flags & COMMAND_GATHERS) != 0) {
        run_gather(worker, connection, command);
    } else {
        run_data(worker, connection, command, request, true);
    }
    environment->read_limits = NULL;
    if (UNLIKELY(environment->long_read != NULL)) {
        outcome = begin_long_read(worker, connection, command, mark);
    } else {
        work_budget_add_quick_reply(connection, connection->reply.buffer.length - mark.at);
    }
    if (has_waited && outcome == DISPATCH_DONE) {
        long_commands_drop(long_commands_take(connection->requests));
    }
    return outcome;
}

/* Returns a timer that includes the time for which the connection's long read has run. */
static struct execution_timer long_read_timer(const struct connection *connection) {
    struct execution_timer timer =
        executor_begin(&connection->home->executor, connection->blocked->command.command,
                       &connection->reply, true);
    timer.started_us -= long_read_add_time(connection->long_read, 0);
    return timer;
}

void dispatch_abandon_read(struct connection *connection) {
    if (connection->long_read != NULL) {
        const struct execution_timer timer = long_read_timer(connection);
        count_answer(connection->home, connection, &timer, reply_bytes(&connection->reply));
    }
}

/* Appends the reply of a long read that is done, counts the command, and lets the pushes follow. */
static void answer_long_read(struct worker *worker, struct connection *connection) {
    const struct blocked *blocked = connection->blocked;
    const struct queued_command *command = &blocked->command;
    struct reply *reply = &connection->reply;
    const size_t bytes_before = reply_bytes(reply);
    const struct execution_timer timer = long_read_timer(connection);
    blocked->kind->answer(connection, blocked);
    const int64_t duration_us = count_answer(worker, connection, &timer, bytes_before);
    if (command->args_count != 0 && hot_keys_count_down(worker)) {
        hot_keys_note(worker, &(struct hot_run){.connection = connection,
                                                .command = command,
                                                .reply_at = timer.reply_at,
                                                .duration_us = duration_us});
    }
    quorum_gate_resume(connection);
    connection_end_over_limit(worker, connection);
    connection_take_deferred(connection);
    connection->last_active_ms = worker->steady_ms;
}

/* ---- requests ---- */

/* Whether the node is a primary of a cluster, whose replies about data need its lease. A node that
 * is loading has no lease, and only runs commands that show no data, such as WATCH. */
static inline bool serves_under_lease(const struct worker *worker) {
    const struct node *node = worker->node;
    return UNLIKELY(node->cluster != NULL) && node->cluster->is_primary &&
           (LIKELY(!worker->lease.is_lacking) || !node_has_flag(node, NODE_IS_LOADING));
}

/* Notes what the reply of EXEC has to wait for: as much as the queued commands would alone, and the
 * whole log if keys are watched. */
__attribute__((noinline)) static void note_queue_reply(const struct worker *worker,
                                                       struct connection *connection) {
    if (serves_under_lease(worker) && admission_queue_relies_on_lease(worker, connection)) {
        connection->flags |= CONNECTION_SERVED;
    }
    const bool has_quorum = (connection->flags & CONNECTION_QUORUM) != 0;
    const bool watches = transaction_watches(connection);
    if (!has_quorum || watches || transaction_may_need(connection, NEED_WHOLE_LOG)) {
        connection->flags |= CONNECTION_FOLLOWS;
    }
    const bool runs = connection_in_multi(connection) && !connection->transaction->is_aborted;
    if (has_quorum && runs && (watches || transaction_may_need(connection, NEED_QUORUM))) {
        /* A transaction may read as well as write. */
        connection->flags |= CONNECTION_SHOWS_DATA | CONNECTION_READS;
    }
}

/* Notes what the command's reply has to wait for, as far as its row tells: the table "When a reply
 * may leave" in node/worker/README.md. Inline, because a call adds 1 % to each GET. */
__attribute__((always_inline)) static inline void
note_reply(const struct worker *worker, struct connection *connection, const struct command *row) {
    if (serves_under_lease(worker) && needs_lease(row) &&
        LIKELY(!cluster_reads_without_lease(worker, row))) {
        connection->flags |= CONNECTION_SERVED;
    }
    if (UNLIKELY(row->session != NULL || (row->flags & COMMAND_GATHERS) != 0) &&
        ((row->rules & RULE_SKIPS_WAL) == 0 || !gate_may_skip(worker->node, connection))) {
        connection->flags |= CONNECTION_FOLLOWS;
    }
    if (UNLIKELY((connection->flags & CONNECTION_QUORUM) != 0) && needs_quorum(row)) {
        connection->flags |= CONNECTION_SHOWS_DATA;
        /* A script may read as well as write. */
        if ((row->rules & RULE_RUNS_SCRIPT) != 0) {
            connection->flags |= CONNECTION_READS;
        }
    }
}

/* Runs any admitted request, in the way that its command needs. */
static enum dispatch_outcome execute(struct worker *worker, struct connection *connection,
                                     const struct request *request, bool is_stopped,
                                     const struct route *route, struct reply_mark *mark) {
    const struct command *row = request->command->command;
    struct queued_command command = request_command(connection, request);
    if (UNLIKELY((connection->flags & CONNECTION_BULK_SHARE) != 0)) {
        notes_mark_command(worker, 0);
    }
    if (UNLIKELY((row->rules & RULE_RUNS_QUEUE) != 0)) {
        note_queue_reply(worker, connection);
    } else if (UNLIKELY(request->is_for_node) && (row->flags & COMMAND_PUBSUB) != 0) {
        connection->flags |= CONNECTION_FOLLOWS; /* A shard channel needs no lease here. */
    } else {
        note_reply(worker, connection, row);
    }
    if (UNLIKELY((row->flags & COMMAND_GATHERS) != 0) && (row->flags & COMMAND_PUBSUB) != 0 &&
        !is_stopped && worker->node->worker_count > 1) {
        return gather_step(worker, connection, &command, route, mark);
    }
    if (UNLIKELY((row->rules & RULE_READS_LONG) != 0)) {
        return run_read(worker, connection, &command, request);
    }
    if (UNLIKELY((row->flags & (COMMAND_WAITS | COMMAND_BLOCKING)) != 0)) {
        return run_waiting(worker, connection, &command);
    }
    if (transaction_runs_script(connection, row) ||
        (UNLIKELY(request->is_step) && remote_step_of(connection).will_pin)) {
        return run_script(worker, connection, &command, request);
    }
    if (UNLIKELY(route->kind == ROUTE_IN_STEPS)) {
        return run_in_steps(worker, connection, &command);
    }
    const struct long_kind *kind = long_commands_kind_of(request);
    if (UNLIKELY(kind != NULL)) {
        return run_long(worker, connection, &command, kind);
    }
    run(worker, connection, &command, request);
    return DISPATCH_DONE;
}

/* Adds a request to the queue of MULTI. */
static void queue(struct worker *worker, struct connection *connection,
                  const struct request *request) {
    struct queued_command queued = request_command(connection, request);
    if (UNLIKELY(!transaction_queue(connection->transaction, &queued))) {
        refusal_reply(worker, connection, request->command, PARSER_OUT_OF_MEMORY);
        return;
    }
    reply_status(&connection->reply, "QUEUED");
    /* A session command has not said yet which arguments are secret. */
    if (request->command->command->session == NULL) {
        note_sizes(worker, connection, &queued, request->bytes, 0);
    }
}

void dispatch_end_reply(struct worker *worker, struct connection *connection,
                        struct reply_mark mark) {
    if (connection->face != FACE_TUNNEL) {
        client_counts_add_request(connection, mark);
        if (UNLIKELY(connection_output_bytes(connection) >= WORK_BUDGET_FREE_BYTES)) {
            work_budget_add_output(connection, false);
        }
    }
    end_reply(worker, connection, mark);
}

/* Returns the outcome for a request that admission has not granted. A refusal ends the request. */
__attribute__((noinline)) static enum dispatch_outcome turn_away(struct worker *worker,
                                                                 struct connection *connection,
                                                                 enum admission admission,
                                                                 struct reply_mark mark) {
    if (admission != ADMISSION_REFUSED) {
        static const enum dispatch_outcome outcomes[] = {
            [ADMISSION_SUSPENDED] = DISPATCH_SUSPEND, [ADMISSION_HELD] = DISPATCH_HOLD,
            [ADMISSION_FETCHES] = DISPATCH_FETCH,     [ADMISSION_TRAVELS] = DISPATCH_TRAVEL,
            [ADMISSION_STOPS] = DISPATCH_STOP,
        };
        return outcomes[admission];
    }
    long_commands_drop(long_commands_take(connection->requests));
    if (connection->face == FACE_TUNNEL) {
        remote_notify_answer(connection, mark);
    }
    end_reply(worker, connection, mark);
    return DISPATCH_DONE;
}

/* The path that dispatch() takes. The first two are shortcuts that skip most admission checks. */
enum way {
    WAY_DATA, /* admission_is_plain(), and it ends in one run */
    WAY_READ, /* admission_is_plain(), and it has RULE_READS_LONG */
    WAY_ANY,
};

/* Admits a request, runs or queues it, and ends it. `way` is a constant, so each caller gets a copy
 * without the questions that its requests answer with no. */
__attribute__((always_inline)) static inline enum dispatch_outcome
dispatch(struct worker *worker, struct connection *connection, const struct request *request,
         bool is_stopped, const struct route *route, enum way way) {
    struct reply_mark mark = reply_mark_here(&connection->reply);
    enum admission admission = ADMISSION_GRANTED;
    if (way == WAY_ANY) {
        admission = admission_decide(worker, connection, request, route, is_stopped);
    } else if (UNLIKELY(
                   admission_is_active(ACTIVE_IN_SHORTCUT, worker, connection, request, route))) {
        admission = admission_decide_plain(worker, connection, request, route, is_stopped);
    }
    if (UNLIKELY(admission != ADMISSION_GRANTED)) {
        return turn_away(worker, connection, admission, mark);
    }
    if (way == WAY_ANY && request_is_queued(connection, request)) {
        queue(worker, connection, request);
        end_reply(worker, connection, mark);
        return DISPATCH_DONE;
    }

    const struct queued_command command = request_command(connection, request);
    const size_t bytes_before = reply_bytes(&connection->reply);
    const size_t text_before = mark.at;
    enum dispatch_outcome outcome = DISPATCH_DONE;
    gate_begin_group(worker);
    if (way == WAY_ANY) {
        outcome = execute(worker, connection, request, is_stopped, route, &mark);
    } else {
        note_reply(worker, connection, request->command->command);
        if (way == WAY_READ) {
            outcome = run_read(worker, connection, &command, request);
        } else {
            run_data(worker, connection, &command, request, false);
        }
    }

    if (LIKELY(outcome == DISPATCH_DONE || outcome == DISPATCH_BLOCK)) {
        /* A gather has moved the mark back to where its first part wrote. */
        note_sizes(worker, connection, &command, request->bytes,
                   reply_bytes(&connection->reply) - bytes_before + (text_before - mark.at));
    }
    if (LIKELY(outcome == DISPATCH_DONE)) {
        connection_count_command(connection, command.command);
        end_reply(worker, connection, mark);
    }
    return outcome;
}

/* The copies of dispatch(). They are out of line, so that GET saves few registers. */
__attribute__((noinline)) static enum dispatch_outcome
dispatch_any(struct worker *worker, struct connection *connection, const struct request *request,
             bool is_stopped, const struct route *route) {
    return dispatch(worker, connection, request, is_stopped, route, WAY_ANY);
}

__attribute__((noinline)) static enum dispatch_outcome
dispatch_data(struct worker *worker, struct connection *connection, const struct request *request,
              bool is_stopped, const struct route *route) {
    return dispatch(worker, connection, request, is_stopped, route, WAY_DATA);
}

/* For a command that is not simple. Its feature level may take a call to find, as for XADD. */
__attribute__((noinline)) static enum dispatch_outcome
dispatch_other(struct worker *worker, struct connection *connection, const struct request *request,
               bool is_stopped, const struct route *route) {
    if (!admission_is_plain(worker, connection, request, route)) {
        return dispatch_any(worker, connection, request, is_stopped, route);
    }
    return (request->command->command->rules & RULE_READS_LONG) != 0
               ? dispatch(worker, connection, request, is_stopped, route, WAY_READ)
               : dispatch_data(worker, connection, request, is_stopped, route);
}

enum dispatch_outcome dispatch_request(struct worker *worker, struct connection *connection,
                                       const struct request *request, bool is_stopped,
                                       const struct route *route) {
    if (UNLIKELY(worker->is_late)) {
        worker_read_clock(worker);
    }
    if (UNLIKELY((connection->flags & CONNECTION_OPTIMISTIC) != 0)) {
        worker->node->remote->begin_read(worker, connection);
    }
    connection->last_command = request->command;
    if (UNLIKELY(request->command == NULL || !request->command->is_simple)) {
        return dispatch_other(worker, connection, request, is_stopped, route);
    }
    return LIKELY(admission_is_plain(worker, connection, request, route))
               ? dispatch_data(worker, connection, request, is_stopped, route)
               : dispatch_any(worker, connection, request, is_stopped, route);
}

void dispatch_answer(struct worker *worker, struct connection *connection,
                     void (*answer)(struct connection *connection)) {
    if (connection->long_read != NULL) {
        answer_long_read(worker, connection);
        return;
    }
    const struct blocked *blocked = connection->blocked;
    const struct queued_command *command = &blocked->command;
    struct reply_mark mark = reply_mark_here(&connection->reply);
    if (blocking_is_for_job(blocked)) {
        note_reply(worker, connection, command->command->command);
    }
    struct execution_timer timer =
        executor_begin(&worker->executor, command->command, &connection->reply, false);
    timer.started_us -= timer.started_us == 0 ? 0 : blocked->ran_us;
    worker->redacted_args = blocked->redacted_args;
    size_t bytes_before = reply_bytes(&connection->reply);
    answer(connection);
    if (connection->face == FACE_TUNNEL && !blocking_is_for_job(blocked)) {
        remote_notify_answer(connection, mark);
    }
    count_answer(worker, connection, &timer, bytes_before);
    /* Asked first, because end_reply() ends CLIENT CACHING. */
    const uint64_t reader = tracking_reader(connection, command->command->command);
    end_reply(worker, connection, mark);
    if (UNLIKELY(reader != 0)) {
        tracking_end_wait(connection, command, reader);
    }
    connection_count_command(connection, command->command);
    worker->work.requests++;
}
