/* Rejoining: what of an old cluster comes back into the one that CLUSTER OVERRIDE founded from it.
 *
 * Both have nearly the same nodes and slots, and both may have taken writes. Shards that the new
 * cluster serves stay as they are there, and nodes of the old one return to the places that they
 * have in them. A shard that it does not serve, since its primary is on the old side, is as the old
 * cluster has it: nobody else has taken writes for it. Replicas that moved from such a shard to one
 * that the new cluster serves return. If some nodes of a shard stay and others come, those that
 * come form a shard with an ID of its own.
 */
#ifndef TARN_MAP_MAP_REJOIN_H
#define TARN_MAP_MAP_REJOIN_H

#include "core/cluster/map/map.h"

/* Turns an unpublished map into the first map of the group that CLUSTER OVERRIDE creates. The index
 * and all epochs restart at 1, and slot migrations are abandoned. */
void map_override(struct map *map, const unsigned char group[MAP_ID_BYTES]);

/* The old cluster's map without the nodes and slots that stay as the new one has them: what
 * map_merge() is to bring in. The caller's. NULL: the report has the error. */
struct map *map_rejoin(const struct map *map, const struct map *old, struct buffer *report);

#endif
