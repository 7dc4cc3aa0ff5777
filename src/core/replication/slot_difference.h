/* Slot difference: what a slot holds and what is to take its place does not hold the same way, as
 * effects: the values that go, and deletions of keys that only the new content has. Applied to the
 * new content, they bring back the old one. Walks over both. Thread: the store's. */
#ifndef TARN_REPLICATION_SLOT_DIFFERENCE_H
#define TARN_REPLICATION_SLOT_DIFFERENCE_H

#include "base/buffer.h"
#include "core/store/store.h"

/* Between the slot and store_incoming(). Appends the effects; answers the keys. */
uint64_t slot_difference(struct store *store, uint16_t slot, struct buffer *effects);

#endif
