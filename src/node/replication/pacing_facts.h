/* Pacing facts: what saving, replication and the cluster know about the urgency of background work
 * (core/snapshot/cpu_budget.h). Thread: worker 0.
 */
#ifndef TARN_REPLICATOR_PACING_FACTS_H
#define TARN_REPLICATOR_PACING_FACTS_H

struct server;

/* Collects the facts, and has the node's pacer reviewed. Call it once per period. */
void pacing_facts_cron(struct server *server);

#endif
