/* Cluster databases: how a node follows the databases of its map
 * (core/cluster/map/map_databases.h).
 *
 * The options cluster-sharded-databases and cluster-databases give a new cluster its set. After
 * that the map's set applies (see core/cluster/member/group/member_databases.c), and CONFIG GET
 * reports it, because valkey-cli migrates the keys of the databases below cluster-databases.
 *
 * Thread: under a stop of all workers.
 */
#ifndef TARN_CLUSTER_CLUSTER_DATABASES_H
#define TARN_CLUSTER_CLUSTER_DATABASES_H

#include "node/cluster/cluster.h"

/* The workers see a new map. `before` has the whole slots of the former one. */
void cluster_databases_follow(struct cluster_seat *seat, const struct slot_set *before);
/* Whether the node has as many databases as the map needs. If not, logs why it cannot start. On the
 * main thread, before the workers run. */
bool cluster_databases_suffice(const struct server *server, const struct map *map);

#endif
