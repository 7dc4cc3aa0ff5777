/* Writes the transfer notes (core/commands/note.h) that let a replay follow a slot from shard to
 * shard. A missing note is safe: the replay then reports the slot's keys. */
#ifndef TARN_CLUSTER_TRANSFER_NOTES_H
#define TARN_CLUSTER_TRANSFER_NOTES_H

#include <stdint.h>

struct map;
struct node;

/* Notes how a new topology changes the shard's slots. `myself` is the node's index in it. The node
 * must be a primary in both topologies. Under a stop, before the new one takes effect. */
void transfer_notes_write(struct node *node, const struct map *map, uint16_t myself);

#endif
