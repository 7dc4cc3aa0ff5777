/* Orders the nodes of a shard by how well they could serve as its primary. The order only chooses
 * among candidates that are equally safe for the data, and never excludes one.
 *
 * Thread: the member's.
 */
#ifndef TARN_MEMBER_FITNESS_H
#define TARN_MEMBER_FITNESS_H

#include "core/store/capacity.h"

struct member_node;

/* Returns the capacity of the node's last pulse. A node that is still
 * loading announces only its maxmemory. The result then has the caller's estimate of the usage,
 * and no step is harmful for it. */
struct capacity fitness_capacity_of(const struct member_node *node, uint64_t used_bytes);

/* Returns a positive number if `node` is the better primary, a negative one if `other` is, and
 * otherwise 0. A writable disk counts most, then enough memory, then enough free disk space. */
int fitness_compare(const struct member_node *node, const struct member_node *other);

#endif
