/* Moves codec: a map's moves (core/cluster/map/map_moves.h) as bytes, for the state of the group.
 *
 *   SIZE  MEANING
 *   ...   map.moved, a set of slots
 *   2     count of moves; then for each:
 *   100   id, source, target, source node, target node: 20 each
 *   1     state
 *   1     1: the balancer began it
 *   4     failures
 *   56    attempt, created, updated, index of the end, bytes, longest hold, rate: 8 each
 *   ...   error, with its length (1) before it
 *   ...   slots, and slots left: two sets
 *
 * A set of slots is a count of ranges (2), and the first and last slot of each (2, 2), ascending.
 */
#ifndef TARN_MEMBER_MOVES_CODEC_H
#define TARN_MEMBER_MOVES_CODEC_H

#include "core/cluster/map/map_moves.h"
#include "core/cluster/raft/fields.h"

void moves_write(const struct map *map, struct buffer *out);
/* Reads into a map that has no moves. Bytes that are wrong, or do not fit the map, set is_bad. */
void moves_read(struct map *map, struct fields *fields);

#endif
