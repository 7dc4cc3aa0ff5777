/* Measuring: determines how much memory is in use outside the stores' heaps, and how much of that
 * counts toward maxmemory. state/node.h reads the results.
 *
 * Thread: any worker.
 */
#ifndef TARN_WORKER_MEASURING_H
#define TARN_WORKER_MEASURING_H

#include "node/worker/state/node.h"

/* Measures what is in use beside the stores' heaps. For node->measure_memory. */
void node_measure_memory(struct node *node);

#endif
