/* Orders the nodes of a shard by how well they could serve as its primary. The order only chooses
 * among candidates that are equally safe for the data, and never excludes one.
 *
 * Thread: the member's.
 */
#ifndef TARN_MEMBER_FITNESS_H
#define TARN_MEMBER_FITNESS_H

struct member_node;

/* Returns a positive number if `node` is the better primary, a negative one if `other` is, and
 * otherwise 0. A writable disk counts most, then enough memory, then enough free disk space. */
int fitness_compare(const struct member_node *node, const struct member_node *other);

#endif
