/* Feature admission: holds or refuses a command that needs a feature level (core/store/features.h)
 * or a database that some node of the cluster lacks. admission.c calls these functions, and they
 * write and count refusals as admission.h describes.
 *
 * Thread: the worker that has the connection.
 */
#ifndef TARN_WORKER_FEATURE_ADMISSION_H
#define TARN_WORKER_FEATURE_ADMISSION_H

#include "node/worker/admission/admission.h"

/* Admits a request by its feature level and databases. The request is held while the cluster is
 * enabling that level. */
enum admission feature_admission_decide(struct worker *worker, struct connection *connection,
                                        const struct request *request);

/* Refuses a command that names a database which another node of the cluster lacks. Returns true if
 * the reply has the error. */
bool feature_admission_refuse_databases(struct worker *worker, struct connection *connection,
                                        const struct queued_command *command);

/* Whether a running script may call the command. A script cannot wait for a level. If the result is
 * false, the reply says which nodes lack the level, or that the cluster is enabling it. */
bool feature_admission_has_level(struct worker *worker, struct connection *connection,
                                 const struct queued_command *command);

/* Applies both checks to a command of a script. Inline, because most commands need neither. */
static inline bool feature_admission_for_script(struct worker *worker,
                                                struct connection *connection,
                                                const struct queued_command *command) {
    const struct command *row = command->command->command;
    return LIKELY(row->features == 0 && row->find_features == NULL && row->databases.first == 0) ||
           (!feature_admission_refuse_databases(worker, connection, command) &&
            feature_admission_has_level(worker, connection, command));
}

#endif
