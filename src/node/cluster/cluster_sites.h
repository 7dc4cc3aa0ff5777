/* The commands for a cluster's sites (core/cluster/map/map_sites.h). */
#ifndef TARN_CLUSTER_CLUSTER_SITES_H
#define TARN_CLUSTER_CLUSTER_SITES_H

#include "node/cluster/cluster.h"

/* Plans CLUSTER SITE SWITCH, PROMOTE or DETACH. */
void plan_site(struct cluster_plan *plan, const struct span *args, uint32_t args_count);
/* Replies to CLUSTER SITES. */
void cluster_sites_reply(const struct map *map, struct reply *reply);

#endif
