#include "node/worker/admission/feature_admission.h"

#include "core/store/features.h"
#include "node/worker/admission/node_refusals.h"
#include "node/worker/request/databases.h"

static unsigned level_of(const struct queued_command *queued) {
    return needs_level(queued->command->command, queued->args, queued->args_count);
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

/* Admits a command that needs this level. While the cluster is about to agree on the level, the
 * command gets `wait_error`, or is held if that is NULL. */
static enum admission admit_level(struct worker *worker, struct connection *connection,
                                  const struct command_entry *command, unsigned level,
                                  const char *wait_error) {
    struct buffer error = BUFFER_EMPTY;
    const enum features_answer answer = features_ask(&worker->node->features, level, &error);
    if (answer == FEATURES_GRANTED) {
        return ADMISSION_GRANTED;
    }
    if (answer == FEATURES_WAIT) {
        if (wait_error == NULL) {
            return ADMISSION_HELD;
        }
        buffer_append_string(&error, wait_error);
    }
    refusal_format(worker, connection, command, "%.*s", (int)error.length, error.bytes);
    buffer_free(&error);
    return ADMISSION_REFUSED;
}

enum admission feature_admission_decide(struct worker *worker, struct connection *connection,
                                        const struct request *request) {
    const struct queued_command command = request_command(connection, request);
    if (feature_admission_refuse_databases(worker, connection, &command)) {
        return ADMISSION_REFUSED;
    }
    const unsigned level = request->is_step ? FEATURES_OLDEST : level_of(&command);
    const struct cluster *cluster = worker->node->cluster;
    /* Without a leader, the cluster cannot agree on a level. */
    const bool may_wait = cluster == NULL || !cluster->state.lacks_leader;
    return admit_level(worker, connection, request->command, level,
                       may_wait ? NULL : ADMISSION_DOWN);
}

bool feature_admission_has_level(struct worker *worker, struct connection *connection,
                                 const struct queued_command *command) {
    return admit_level(worker, connection, command->command, level_of(command),
                       "TRYAGAIN The cluster is enabling this command on all nodes") ==
           ADMISSION_GRANTED;
}
