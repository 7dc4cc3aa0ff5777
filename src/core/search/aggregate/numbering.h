/* Numbering: gives consecutive numbers to distinct strings, and keeps a copy of each string.
 *
 * Lifecycle: starts out zeroed; numbering_free(). It must not move, because its address is the seed
 * of its hashes.
 */
#ifndef TARN_SEARCH_NUMBERING_H
#define TARN_SEARCH_NUMBERING_H

#include "base/buffer.h"

struct numbering {
    struct buffer bytes;
    struct buffer ends; /* of each string, as size_t */
    struct numbering_cell *cells;
    size_t cells_count; /* a power of two, or 0 */
    uint32_t count;
};

/* Sets the string's number. Returns whether the string is new. */
bool numbering_add(struct numbering *numbering, struct span string, uint32_t *number);
/* The result is valid until the next numbering_add(). */
struct span numbering_string(const struct numbering *numbering, uint32_t number);
size_t numbering_bytes(const struct numbering *numbering);
void numbering_free(struct numbering *numbering);

#endif
