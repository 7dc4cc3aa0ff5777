#include "node/scripts/long_runs.h"

#include "base/compare.h"
#include "base/io/clock.h"
#include "base/logger.h"
#include "base/memory.h"
#include "node/scripts/imported_scripts.h"
#include "node/scripts/scripts.h"
#include "node/transactions/participant.h"
#include "node/worker/tick/busy.h"

#include <stdio.h>

/* A shutdown spares shorter scripts, because clients are served until its end. */
#define SHUTDOWN_RUN_US_MIN 500000
/* Between two looks at the clients. */
#define SERVING_PERIOD_US 1000
/* Replaces a busy-reply-threshold of 0 in a committed transaction, so that KILL can be received. */
#define COMMITTED_THRESHOLD_MS 5000

static const char *busy_error(bool is_function) {
    return is_function ? "BUSY Redis is busy running a script. You can only call FUNCTION KILL or "
                         "SHUTDOWN NOSAVE."
                       : "BUSY Redis is busy running a script. You can only call SCRIPT KILL or "
                         "SHUTDOWN NOSAVE.";
}

/* ---- the script's side ---- */

static atomic_uint *state_of(const struct script_run *run) {
    return &run->worker->node->scripts->long_runs[run->worker->index];
}

/* Returns the text of the run's script, or an empty span for a function. */
static struct span source_of(const struct script_run *run) {
    unsigned char sha[SHA1_BYTES];
    const struct compiled *compiled =
        !run->is_function && script_parse_sha(span_of_string(run->name), sha)
            ? machine_find(scripts_machine(run->worker), sha)
            : NULL;
    return compiled == NULL ? span_of("", 0)
                            : span_of(compiled->script->source, compiled->script->length);
}

/* Publishes the description of the run. It is valid while the run's state is not LONG_RUN_NONE. */
static void describe(const struct script_run *run) {
    const struct span source = source_of(run);
    struct long_run_copy copy = {
        .began_us = run->began_us, .is_function = run->is_function, .source_length = source.length};
    snprintf(copy.name, sizeof(copy.name), "%s", run->name);
    memcpy(copy.source, source.bytes, SMALLER(source.length, sizeof(copy.source)));
    snprintf(copy.address, sizeof(copy.address), "%s", run->connection->origin.peer);
    client_identity_read(&copy.client, run->connection);

    struct scripts *scripts = run->worker->node->scripts;
    struct long_run_copy *fresh = memory_copy(&copy, sizeof(copy));
    mutex_lock(&scripts->copies_mutex);
    struct long_run_copy *old = scripts->copies[run->worker->index];
    scripts->copies[run->worker->index] = fresh;
    mutex_unlock(&scripts->copies_mutex);
    memory_free(old);
}

/* Most runs end before the first look, and need neither a clock nor a state. */
static void begin(struct script_run *run) {
    run->began_us = clock_monotonic_us();
    run->is_committed = participant_runs_commit(run->connection);
    describe(run);
    atomic_store(state_of(run), run->has_written && !run->is_committed ? LONG_RUN_WRITES
                                : run->is_function                     ? LONG_RUN_FUNCTION
                                                                       : LONG_RUN_SCRIPT);
}

static void begin_busy(struct script_run *run, int64_t elapsed_ms) {
    run->is_busy = true;
    run->worker->node->scripts->busy = run;
    log_warning("A script runs for too long (%lld ms so far). You can try to stop it with %s KILL. "
                "Script: %s",
                (long long)elapsed_ms, run->is_function ? "FUNCTION" : "SCRIPT", run->name);
    busy_begin(run->worker, busy_error(run->is_function), run->has_written);
}

/* Answers the other clients once the script has reached busy-reply-threshold. */
static void serve_others(struct script_run *run) {
    int64_t threshold_ms = run->worker->node->options->busy_reply_threshold;
    if (threshold_ms == 0 && run->is_committed) {
        threshold_ms = COMMITTED_THRESHOLD_MS;
    }
    int64_t now_us = clock_monotonic_us();
    int64_t elapsed_ms = (now_us - run->began_us) / 1000;
    if (threshold_ms == 0 || elapsed_ms < threshold_ms ||
        now_us - run->served_us < SERVING_PERIOD_US) {
        return;
    }
    if (!run->is_busy) {
        if (!isolation_take_node(run)) {
            return;
        }
        begin_busy(run, elapsed_ms);
    }
    busy_step(run->worker);
    run->served_us = clock_monotonic_us();
}

/* A shutdown is overdue: kills the script if that leaves nothing half done. Otherwise the process
 * is about to exit, so the writes before the script are synced. */
static void yield_to_shutdown(const struct script_run *run) {
    struct oplog *log = node_state(run->worker->node)->log;
    if (!run->has_written && !connection_has_part(run->connection)) {
        if (atomic_exchange(state_of(run), LONG_RUN_KILLED) != LONG_RUN_KILLED) {
            log_warning("Killing script %s, which is delaying the shutdown.", run->name);
        }
    } else if (log != NULL && oplog_synced_position(log) < oplog_written_position(log)) {
        oplog_sync_soon(log);
    }
}

bool long_run_look_up(struct script_run *run) {
    if (script_is_imported(run)) {
        return false; /* It has come to its end before. */
    }
    const atomic_bool *must_end = run->worker->node->scripts->must_end;
    if (run->began_us == 0) {
        begin(run);
    } else if (must_end != NULL && atomic_load(must_end) &&
               clock_monotonic_us() - run->began_us >= SHUTDOWN_RUN_US_MIN) {
        yield_to_shutdown(run);
    }
    if (!isolation_goes_on(run)) {
        return true;
    }
    serve_others(run);
    return run->retry != SCRIPT_NO_RETRY || atomic_load(state_of(run)) == LONG_RUN_KILLED;
}

bool long_run_may_write(struct script_run *run) {
    if (run->is_committed) {
        return atomic_load(state_of(run)) != LONG_RUN_KILLED;
    }
    return run->began_us == 0 || atomic_exchange(state_of(run), LONG_RUN_WRITES) != LONG_RUN_KILLED;
}

void long_run_end(struct script_run *run) {
    if (LIKELY(run->began_us == 0)) {
        return;
    }
    if (atomic_exchange(state_of(run), LONG_RUN_NONE) == LONG_RUN_KILLED) {
        run->retry = SCRIPT_NO_RETRY; /* The client was told that it ends. */
        run->is_cut_short = run->is_committed;
    }
    parking_wake(run->worker->node, HOLD_SCRIPT);
    if (run->is_busy) {
        busy_end(run->worker);
        run->worker->node->scripts->busy = NULL;
    }
}

/* ---- the clients' side ---- */

bool long_runs_any(const struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (atomic_load(&node->scripts->long_runs[i]) != LONG_RUN_NONE) {
            return true;
        }
    }
    return false;
}

bool long_runs_copy(const struct node *node, uint32_t worker, struct long_run_copy *copy) {
    struct scripts *scripts = node->scripts;
    mutex_lock(&scripts->copies_mutex);
    const unsigned state = atomic_load(&scripts->long_runs[worker]);
    if (state != LONG_RUN_NONE) {
        *copy = *scripts->copies[worker];
        copy->is_killable = state != LONG_RUN_WRITES;
    }
    mutex_unlock(&scripts->copies_mutex);
    return state != LONG_RUN_NONE;
}

void long_runs_kill(struct session *session, bool is_function) {
    const struct node *node = session_node(session);
    bool is_killed = false;
    bool is_other_kind = false;
    bool has_written = false;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        unsigned state = is_function ? LONG_RUN_FUNCTION : LONG_RUN_SCRIPT;
        is_killed |=
            atomic_compare_exchange_strong(&node->scripts->long_runs[i], &state, LONG_RUN_KILLED) ||
            state == LONG_RUN_KILLED;
        has_written |= state == LONG_RUN_WRITES;
        is_other_kind |= state == (is_function ? LONG_RUN_SCRIPT : LONG_RUN_FUNCTION);
    }
    if (is_killed) {
        reply_ok(session->reply);
    } else if (has_written) {
        reply_error(session->reply,
                    "UNKILLABLE Sorry the script already executed write commands against the "
                    "dataset. You can either wait the script termination or kill the server in a "
                    "hard way using the SHUTDOWN NOSAVE command.");
    } else if (is_other_kind) {
        reply_error(session->reply, busy_error(!is_function));
    } else {
        reply_error(session->reply, "NOTBUSY No scripts in execution right now.");
    }
}
