/* Which nodes of a cluster may fail together. The loss of a zone (availability-zone) is larger than
 * that of a host.
 *
 * Pure functions.
 */
#ifndef TARN_MAP_PLACEMENT_H
#define TARN_MAP_PLACEMENT_H

#include "core/cluster/map/map.h"

/* They have the same address. A node that does not know its own stands alone. */
bool placement_is_one_host(const struct map_facts *a, const struct map_facts *b);
/* They name the same zone. Nodes that name none have their host as one. */
bool placement_is_one_zone(const struct map_facts *a, const struct map_facts *b);

/* 0: nothing takes both but a loss of everything. The sum over any nodes of a map compares zones
 * first, then hosts. */
uint32_t placement_nearness(const struct map_facts *a, const struct map_facts *b);

#endif
