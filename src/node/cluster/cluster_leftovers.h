/* Decides what happens to the keys that a primary has in other shards' slots. Unless they are
 * being imported, or are copies from an atomic migration, they are saved to a divergence file and
 * deleted. node/moves/migrate/migrate.h writes the files.
 */
#ifndef TARN_CLUSTER_CLUSTER_LEFTOVERS_H
#define TARN_CLUSTER_CLUSTER_LEFTOVERS_H

struct cluster_seat;

/* Starts the cleanup of lost slots after a change of the topology or the role. A new primary checks
 * all slots. The cleanup is deferred while the node loads or waits for its role. Under a stop. */
void cluster_leftovers_follow(struct cluster_seat *seat);
/* Ends the grace period (struct cluster_grace) if it is over. On the cluster thread. */
void cluster_leftovers_step(struct cluster_seat *seat);

#endif
