/* A Bloom filter as a run of elements (core/store/type.h), for images, digests and moves.
 *
 *   NAME                                     VALUE
 *   the header (bloom_layout.h)              empty; this element is the first
 *   8 bytes: offset in all layers together   bytes of one layer
 *
 * A walk gives one element for each page, and leaves out pages of zeros. The type's `count`
 * includes these pages.
 */
#ifndef TARN_STORE_BLOOM_TYPE_H
#define TARN_STORE_BLOOM_TYPE_H

#include "core/store/bloom/bloom_value.h"
#include "core/store/type.h"

#define BLOOM_OFFSET_BYTES sizeof(uint64_t)

extern const struct type bloom_type;

/* Whether an element has an offset as its name, and bytes that lie within one layer. */
bool bloom_takes_bits(struct bloom *bloom, struct span name, struct span value);

#endif
