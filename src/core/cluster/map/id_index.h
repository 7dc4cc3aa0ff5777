/* Id index: finds the place of an id in an array, without a walk through it.
 *
 * It is a hash table of places with open addressing. The ids stay in the array, and each hit is
 * compared there. So an index that is out of date may miss an id, but never answers a wrong place.
 *
 * Lifecycle: all zero is empty. One owner, one thread; any thread may search while nobody adds.
 */
#ifndef TARN_MAP_ID_INDEX_H
#define TARN_MAP_ID_INDEX_H

#include "base/bytes.h"

#include <stddef.h>
#include <string.h>

#define ID_INDEX_ID_BYTES 20
#define ID_INDEX_BITS 12
#define ID_INDEX_CELLS (1u << ID_INDEX_BITS)
#define ID_INDEX_IDS_MAX (ID_INDEX_CELLS / 2)
#define ID_INDEX_NONE UINT16_MAX

struct id_index {
    uint16_t cells[ID_INDEX_CELLS]; /* a place plus one; 0: free */
};

/* An array whose elements begin with their id. */
struct id_array {
    const void *elements;
    size_t element_bytes;
    size_t count;
};

static inline size_t id_index_first_cell(const unsigned char *id) {
    return (size_t)(bytes_load_u64(id) * UINT64_C(0x9e3779b97f4a7c15) >> (64 - ID_INDEX_BITS));
}

/* The place is below ID_INDEX_IDS_MAX, and is added once. */
static inline void id_index_add(struct id_index *index, const unsigned char *id, size_t place) {
    size_t cell = id_index_first_cell(id);
    while (index->cells[cell] != 0) {
        cell = (cell + 1) % ID_INDEX_CELLS;
    }
    index->cells[cell] = (uint16_t)(place + 1);
}

/* The place of the id, or ID_INDEX_NONE. */
static inline uint16_t id_index_find(const struct id_index *index, struct id_array array,
                                     const unsigned char *id) {
    const char *elements = array.elements;
    for (size_t cell = id_index_first_cell(id); index->cells[cell] != 0;
         cell = (cell + 1) % ID_INDEX_CELLS) {
        size_t place = index->cells[cell] - 1u;
        if (place < array.count &&
            memcmp(elements + place * array.element_bytes, id, ID_INDEX_ID_BYTES) == 0) {
            return (uint16_t)place;
        }
    }
    return ID_INDEX_NONE;
}

#endif
