/* Memory warning: logs that the data set does not fit in maxmemory, and what follows from that.
 * Ordinary eviction, which makes space for each new write of a client, is not logged.
 *
 * A warning is repeated only after its condition has been absent for a minute.
 *
 * Thread: any worker.
 */
#ifndef TARN_WORKER_MEMORY_WARNING_H
#define TARN_WORKER_MEMORY_WARNING_H

#include "node/worker/state/worker.h"

/* Startup has loaded the data, and nothing has been evicted yet. Under a stop. */
void memory_warning_after_load(struct node *node);
/* The worker is about to evict a key. Records that, and warns if many keys must follow, or if the
 * node is evicting what its primary has sent, as during a full sync. */
void memory_warning_before_eviction(const struct worker *worker);
/* A slot migration is about to bring this much data. Warns if the node will evict keys for it. */
void memory_warning_before_arrival(const struct worker *worker, uint64_t bytes);
/* Warns while a replica holds more data than it could keep as a primary. With compression, it also
 * covers a primary, which may find out only after loading that its data does not fit. Called
 * periodically. */
void memory_warning_cron(struct node *node);

#endif
