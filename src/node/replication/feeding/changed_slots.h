/* Changed slots: which slots of this node a replica must copy that holds what the log does before a
 * position, and cannot go on from there by the log.
 *
 * Under a stop of all workers.
 */
#ifndef TARN_REPLICATOR_CHANGED_SLOTS_H
#define TARN_REPLICATOR_CHANGED_SLOTS_H

#include "core/store/slot_set.h"
#include "node/worker/state/node.h"

/* Adds slots that have changed since that position. False: that is not known any more, any slot may
 * have. A node that is a replica itself applies what it has received before, so that changes which
 * its log holds already count. */
bool changed_slots_add(struct node *node, uint64_t since, struct slot_set *slots);

#endif
