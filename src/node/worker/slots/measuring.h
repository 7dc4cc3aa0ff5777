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
/* Returns whether the workers or the heaps have allocated or freed NODE_MEMORY_FREED_BYTES since
 * the last measurement, as far as they have published it. */
bool node_memory_has_changed(const struct node *node);
/* Measures for a report such as INFO, unless the last measurement is recent and the memory has not
 * changed. Collecting the allocator's statistics takes longer than all the rest of INFO. */
void node_measure_memory_if_stale(struct node *node);
/* Returns the details of the last measurement. */
struct memory_reading node_memory_reading(struct node *node);

#endif
