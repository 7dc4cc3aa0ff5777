#include "node/worker/admission/feature_admission.h"

#include "node/worker/admission/node_refusals.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/request/databases.h"
#include "node/worker/request/script_needs.h"
#include "node/worker/slots/long_restore.h"

#define ENABLING "TRYAGAIN The cluster is enabling this command on all nodes for its first use"

/* The level that the command needs. In a cluster, naming a database other than 0 has one. */
static unsigned level_of(const struct connection *connection, const struct queued_command *queued) {
    const struct command *command = queued->command->command;
    if (command->databases.first != 0 && connection->home->node->cluster != NULL &&
        databases_highest_named(connection, queued) > 0) {
        return FEATURES_ONE_SERVER;
    }
    return needs_level(command, queued->args, queued->args_count);
}

bool feature_admission_refuse_databases(struct worker *worker, struct connection *connection,
                                        const struct queued_command *command) {
    const struct cluster *cluster = worker->node->cluster;
    struct buffer error = BUFFER_EMPTY;
    if (LIKELY(command->command->command->databases.first == 0) || cluster == NULL ||
        !databases_is_lacking(cluster, databases_highest_named(connection, command), &error)) {
        return false;
    }
    refusal_format(worker, connection, command->command, "%.*s", (int)error.length, error.bytes);
    buffer_free(&error);
    return true;
}

/* Whether the request must wait until the cluster has enabled the commands that its scripts name.
 * If the cluster cannot enable a command, the script runs, and only its call of that command
 * fails. */
static bool scripts_await_level(struct worker *worker, const struct connection *connection,
                                const struct request *request) {
    struct node *node = worker->node;
    const unsigned allowed = atomic_load_explicit(&node->features.allowed, memory_order_relaxed);
    if (node->cluster == NULL || allowed >= FEATURES_DATA || node->cluster->state.lacks_leader ||
        request_is_queued(connection, request) ||
        !transaction_runs_script(connection, request->command->command)) {
        return false;
    }
    const unsigned level = script_needs_of(worker, connection, request).features;
    struct buffer error = BUFFER_EMPTY;
    const bool waits =
        level > allowed && features_ask(&node->features, level, &error) == FEATURES_WAIT;
    buffer_free(&error);
    return waits;
}

enum admission feature_admission_decide(struct worker *worker, struct connection *connection,
                                        const struct request *request) {
    struct features *features = &worker->node->features;
    const struct queued_command command = request_command(connection, request);
    if (feature_admission_refuse_databases(worker, connection, &command)) {
        return ADMISSION_REFUSED;
    }
    if (scripts_await_level(worker, connection, request)) {
        return ADMISSION_HELD;
    }
    unsigned level = request->is_step ? FEATURES_ONE_SERVER : level_of(connection, &command);
    if (long_restore_has_begun(connection, request)) {
        level = long_restore_level(connection->requests->restore);
    }
    if (level <= atomic_load_explicit(&features->allowed, memory_order_relaxed)) {
        return ADMISSION_GRANTED;
    }
    struct buffer error = BUFFER_EMPTY;
    enum features_answer answer = features_ask(features, level, &error);
    const struct cluster *cluster = worker->node->cluster;
    if (answer == FEATURES_WAIT && cluster != NULL && cluster->state.lacks_leader) {
        buffer_append_string(&error, ADMISSION_DOWN); /* Nobody can agree on it. */
        answer = FEATURES_REFUSED;
    }
    if (answer == FEATURES_REFUSED) {
        refusal_format(worker, connection, request->command, "%.*s", (int)error.length,
                       error.bytes);
    }
    buffer_free(&error);
    return answer == FEATURES_GRANTED ? ADMISSION_GRANTED
           : answer == FEATURES_WAIT  ? ADMISSION_HELD
                                      : ADMISSION_REFUSED;
}

bool feature_admission_has_level(struct worker *worker, struct connection *connection,
                                 const struct queued_command *command) {
    const unsigned level = level_of(connection, command);
    struct buffer error = BUFFER_EMPTY;
    const bool has_level = LIKELY(level <= FEATURES_COLLECTIONS) ||
                           feature_admission_request_level(worker->node, level, &error);
    if (!has_level) {
        refusal_format(worker, connection, command->command, "%.*s", (int)error.length,
                       error.bytes);
    }
    buffer_free(&error);
    return has_level;
}

bool feature_admission_request_level(void *context, unsigned level, struct buffer *error) {
    struct node *node = context;
    if (level <= atomic_load(&node->features.allowed)) {
        return true;
    }
    if (error == NULL && node->cluster == NULL) {
        return false; /* Only a cluster needs time to enable a level. */
    }
    struct buffer ignored = BUFFER_EMPTY;
    error = error == NULL ? &ignored : error;
    const enum features_answer answer = features_ask(&node->features, level, error);
    if (answer == FEATURES_WAIT) {
        buffer_append_string(error, ENABLING);
    }
    buffer_free(&ignored);
    return answer == FEATURES_GRANTED;
}
