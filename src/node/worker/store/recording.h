/* Recording: the observers that turn a worker's effects into log records, which connection/gate.h
 * then appends. A primary, a replica and a node with a write watch each have their own observer.
 *
 * Thread: the observers run on the worker that has locked the effect's store.
 */
#ifndef TARN_WORKER_RECORDING_H
#define TARN_WORKER_RECORDING_H

#include "node/worker/state/worker.h"

/* Is told of each effect, by the worker that has the effect's store. `place` is NULL for an effect
 * of node scope. */
struct write_watch {
    void (*written)(void *context, const struct worker *worker, const struct place *place,
                    const struct effect *effect);
    void *context;
};

/* Sets the node's one watch, or ends it with NULL. Under a stop. */
void recording_set_watch(struct node *node, const struct write_watch *watch);

/* Has this worker's effects recorded, or not, as node_state.log says, whose positions may be of
 * another log than before. Under a stop, for each worker. */
void recording_configure(struct worker *worker);

#endif
