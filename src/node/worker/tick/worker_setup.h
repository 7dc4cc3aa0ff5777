/* Worker setup: creates, configures and frees a worker. */
#ifndef TARN_WORKER_WORKER_SETUP_H
#define TARN_WORKER_WORKER_SETUP_H

#include "node/worker/state/worker.h"

struct worker *worker_new(struct node *node, uint32_t index);

/* The threads of all workers have ended. Closes the connections of all of them. */
void worker_free(struct worker *worker);

/* Takes over what the options say: what is measured, noted and told. Before the worker starts, and
 * for each worker under a stop of all when options have changed. */
void worker_configure(struct worker *worker);

/* Calls worker_configure() for each worker. Under a stop. */
void worker_configure_all(const struct node *node);

#endif
