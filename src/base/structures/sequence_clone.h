/* Copies a sequence in pieces, possibly to another heap. The clone shares no node with its
 * source, only the blocks of long elements.
 *
 * One thread at a time, which must own both heaps.
 */
#ifndef TARN_STRUCTURES_SEQUENCE_CLONE_H
#define TARN_STRUCTURES_SEQUENCE_CLONE_H

#include "base/structures/sequence.h"

/* Appends the next leaves of `source` to `clone`, at most SEQUENCE_CHILDREN_MAX, and returns their
 * size in bytes. The clone starts empty, and is complete when both have the same count. Until then
 * the source must not change, and the clone can only be freed. The elements must not refer to
 * objects (`hold`). */
size_t sequence_clone_leaves(struct sequence *clone, const struct sequence_context *context,
                             const struct sequence *source);

#endif
