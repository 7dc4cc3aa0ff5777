#include "node/scripts/scripts.h"

#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "node/worker/admission/admission.h"
#include "node/worker/admission/node_refusals.h"
#include "node/worker/admission/slot_admission.h"
#include "node/worker/pubsub/monitor.h"
#include "node/worker/request/script_evidence.h"
#include "node/worker/request/script_footprint.h"
#include "node/worker/state/cluster.h"

struct scripts *scripts_new(void) {
    struct scripts *scripts = memory_alloc_zeroed(sizeof(*scripts));
    script_store_init(&scripts->store);
    mutex_init(&scripts->copies_mutex, MUTEX_LONG_RUNS);
    return scripts;
}

void scripts_free(struct scripts *scripts) {
    watch_free(scripts->watch);
    for (uint32_t i = 0; i < KEYSPACE_STORES_MAX; i++) {
        if (scripts->machines[i] != NULL) {
            machine_free(scripts->machines[i]);
        }
        memory_free(scripts->copies[i]);
    }
    mutex_destroy(&scripts->copies_mutex);
    script_store_free(&scripts->store);
    memory_free(scripts);
}

struct machine *scripts_machine(struct worker *worker) {
    struct machine **machine = &worker->node->scripts->machines[worker->index];
    if (UNLIKELY(*machine == NULL)) {
        *machine = machine_new();
        (*machine)->commands = worker->node->commands;
        if (worker->node->worker_count == 1) {
            worker->node->scripts->watch = watch_new((*machine)->interpreter);
        }
    }
    return *machine;
}

void scripts_release_memory(struct worker *worker) {
    struct machine *machine = worker->node->scripts->machines[worker->index];
    if (machine == NULL || machine->run != NULL) {
        return;
    }
    functions_drop_outdated(machine, scripts_libraries(worker->node));
    if (!list_is_empty(&machine->libraries.libraries)) {
        interpreter_idle_step(machine->interpreter);
    }
    machine_limit_garbage(machine);
}

bool scripts_admit_source(struct session *session, struct span source, bool is_loaded) {
    if (!machine_checks_memory(session->connection) ||
        script_store_fits(&session_node(session)->scripts->store, source.length, is_loaded)) {
        return true;
    }
    reply_error(session->reply, "OOM command not allowed: not enough memory for the script");
    return false;
}

/* Loads the current libraries into every machine. All other workers must be stopped. */
static void follow_everywhere(const struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (node->scripts->machines[i] != NULL) {
            functions_follow(node->scripts->machines[i], scripts_libraries(node));
        }
    }
}

void scripts_load_libraries(const struct node *node) {
    ASSERT(node_is_stopped(node));
    const struct libraries *libraries = scripts_libraries(node);
    if (libraries->count == 0 || node->scripts->busy != NULL) {
        return;
    }
    for (uint32_t i = 0; i < node->worker_count; i++) {
        functions_follow(scripts_machine(node->workers[i]), libraries);
    }
}

enum script_lookup scripts_function_traits(struct worker *worker, struct span name,
                                           struct script_traits *traits) {
    const struct node *node = worker->node;
    const struct machine *machine = scripts_machine(worker);
    if (!functions_are_current(machine, scripts_libraries(node))) {
        if (!worker_is_alone(worker) || node->scripts->busy != NULL) {
            return SCRIPT_NEEDS_STOP;
        }
        follow_everywhere(node);
    }
    const struct function *function = functions_find(machine, name);
    if (function == NULL) {
        return SCRIPT_IS_MISSING;
    }
    *traits = function->traits;
    return SCRIPT_IS_FOUND;
}

bool scripts_follow_libraries(struct session *session) {
    struct node *node = session_node(session);
    const struct libraries *libraries = scripts_libraries(node);
    const struct machine *machine = scripts_machine(session->worker);
    if (LIKELY(functions_are_current(machine, libraries))) {
        return true;
    }
    if (!isolation_stop_others(session)) {
        return false;
    }
    follow_everywhere(node);
    return true;
}

unsigned scripts_command_flags(const struct command *command, unsigned script_flags) {
    unsigned flags = command->flags;
    if ((script_flags & SCRIPT_HAS_FLAGS) != 0) {
        flags &= ~(unsigned)(COMMAND_STALE | COMMAND_MAY_REPLICATE);
        flags |= (script_flags & SCRIPT_ALLOW_STALE) != 0 ? COMMAND_STALE : 0;
        flags |= (script_flags & SCRIPT_NO_WRITES) != 0   ? 0
                 : (script_flags & SCRIPT_ALLOW_OOM) != 0 ? COMMAND_WRITE
                                                          : COMMAND_WRITE | COMMAND_DENY_OOM;
    }
    return flags;
}

unsigned scripts_source_flags(const struct command *command, struct span source) {
    struct buffer error = BUFFER_EMPTY;
    struct span body;
    unsigned flags;
    bool is_valid = script_read_flags(source, &body, &flags, &error);
    buffer_free(&error);
    return is_valid ? scripts_command_flags(command, flags) : command->flags;
}

const char *scripts_refusal(const struct script_run *run, bool by_ro) {
    const struct node *node = run->worker->node;
    if ((run->flags & SCRIPT_NO_CLUSTER) != 0 && node->cluster != NULL &&
        !connection_sees_one_server(run->connection)) {
        return "ERR Can not run script on cluster, 'no-cluster' flag is set.";
    }
    if ((run->flags & SCRIPT_ALLOW_STALE) == 0 && UNLIKELY(node_is_cut_off(node))) {
        return ADMISSION_CUT_OFF;
    }
    if ((run->flags & (SCRIPT_HAS_FLAGS | SCRIPT_NO_WRITES)) != SCRIPT_HAS_FLAGS) {
        return NULL;
    }
    if (node_is_read_only(node)) {
        return "READONLY You can't write against a read only replica.";
    }
    if (by_ro) {
        return "ERR Can not execute a script with write flag using *_ro command.";
    }
    if ((run->flags & SCRIPT_ALLOW_OOM) == 0 &&
        admission_script_lacks_memory(run->worker, run->connection)) {
        return ADMISSION_OUT_OF_MEMORY;
    }
    return NULL;
}

bool scripts_read_keys(struct session *session, uint32_t i, struct script_run *run,
                       const char *wrong_number) {
    int64_t count;
    int64_t most = (int64_t)session->args_count - i - 1;
    if (!session_integer(session, i, &count, wrong_number)) {
        return false;
    }
    if (count > most) {
        reply_error(session->reply, "ERR Number of keys can't be greater than number of args");
        return false;
    }
    if (count < 0) {
        reply_error(session->reply, "ERR Number of keys can't be negative");
        return false;
    }
    run->keys = session->args + i + 1;
    run->keys_count = (uint32_t)count;
    run->args = run->keys + count;
    run->args_count = (uint32_t)(most - count);
    return true;
}

void scripts_tell_monitors(struct session *session) {
    if (UNLIKELY(session->worker->note_from_us == 0)) {
        const struct queued_command command = {
            .command = session->command,
            .args = (struct span *)(uintptr_t)session->args,
            .args_count = session->args_count,
        };
        monitor_feed(session->worker, session->connection, &command, 0);
    }
}

/* A replica that a client reads from runs no script that may write: its primary does. */
static bool is_moved(struct session *session, const struct script_run *run) {
    const struct node *node = session_node(session);
    const unsigned flags = run->flags & (SCRIPT_HAS_FLAGS | SCRIPT_NO_WRITES);
    if (LIKELY(run->slot < 0 || node->cluster->is_primary) || flags != SCRIPT_HAS_FLAGS) {
        return false;
    }
    struct buffer error = BUFFER_EMPTY;
    bool is_moved = cluster_moves_script(session->connection, (uint16_t)run->slot, &error);
    if (is_moved) {
        buffer_append_byte(&error, '\0');
        reply_error(session->reply, error.bytes);
    }
    buffer_free(&error);
    return is_moved;
}

/* Runs a script whose slot is known, unless it may not begin now. Returns whether it finished. */
static bool run_admitted(struct session *session, struct machine *machine, struct script_run *run,
                         bool by_ro) {
    run->is_read_only = by_ro || (run->flags & SCRIPT_NO_WRITES) != 0;
    if (UNLIKELY(is_moved(session, run))) {
        return false;
    }
    const char *refusal = scripts_refusal(run, by_ro);
    if (UNLIKELY(refusal != NULL)) {
        reply_error(session->reply, refusal);
        return false;
    }
    if (!isolation_begin(session, run)) {
        return false;
    }
    machine_run(machine, run);
    isolation_end(session, run);
    /* An error that a command inside has counted makes the script fail, and is no second one. */
    session->is_no_error = run->is_no_error;
    session->worker->executor.statistics[session->command->number].failed += run->is_no_error;
    return run->retry == SCRIPT_NO_RETRY;
}

void scripts_run(struct session *session, struct machine *machine, struct script_run *run,
                 bool by_ro) {
    run->worker = session->worker;
    run->connection = session->connection;
    run->slot = -1;
    const struct cluster *cluster = session_node(session)->cluster;
    if (cluster == NULL) {
        run_admitted(session, machine, run, by_ro);
        return;
    }
    const uint32_t database = run->connection->database;
    struct script_footprint footprint;
    script_footprint_begin(&footprint, run->connection, database, run->keys, run->keys_count);
    if (run->keys_count > 0) {
        run->slot = cluster_owning_slot(cluster, database, footprint.slot);
    }
    run->footprint = &footprint;
    if (run_admitted(session, machine, run, by_ro) && footprint.count > 0) {
        script_evidence_record(run->worker, &footprint, span_of_string(run->name),
                               run->is_function);
    }
    run->footprint = NULL;
}

bool scripts_may_flush(const struct session *session) {
    return session->args_count == 2 ||
           (session->args_count == 3 &&
            (span_is(session->args[2], "sync") || span_is(session->args[2], "async")));
}

void scripts_flush(struct scripts *scripts) {
    for (uint32_t i = 0; i < KEYSPACE_STORES_MAX; i++) {
        if (scripts->machines[i] != NULL) {
            machine_forget(scripts->machines[i]);
        }
    }
    script_store_clear(&scripts->store);
}

static uint64_t count_functions(const struct machine *machine) {
    uint64_t count = 0;
    LIST_FOR_EACH(link, &machine->libraries.libraries) {
        const struct function_library *library = LIST_ENTRY(link, struct function_library, link);
        LIST_FOR_EACH(function, &library->functions) {
            count++;
        }
    }
    return count;
}

void scripts_read_figures(struct worker *worker, struct scripts_figures *figures) {
    struct scripts *scripts = worker->node->scripts;
    const struct libraries *libraries = scripts_libraries(worker->node);
    mutex_lock(&scripts->store.mutex);
    *figures = (struct scripts_figures){
        .count = scripts->store.table.count,
        .script_bytes = scripts->store.bytes,
        .libraries = libraries->count,
        .library_bytes = libraries->bytes,
    };
    mutex_unlock(&scripts->store.mutex);
    if (libraries->count > 0) {
        const struct script_run *busy = scripts->busy;
        struct machine *machine = scripts_machine(busy == NULL ? worker : busy->worker);
        if (machine->run == NULL) { /* Otherwise its functions are in use. */
            functions_follow(machine, libraries);
        }
        figures->functions = count_functions(machine);
    }
    for (uint32_t i = 0; i < KEYSPACE_STORES_MAX; i++) {
        const struct machine *machine = scripts->machines[i];
        figures->machine_bytes += machine == NULL ? 0 : interpreter_bytes(machine->interpreter);
    }
}
