/* Integer set: different numbers in their order, in one run of bytes. The format is that of Redis,
 * byte for byte, so that DUMP and RDB files carry it as it is:
 *
 *   OFFSET  SIZE   MEANING
 *   0       4      width: bytes of a number, 2, 4 or 8: what the widest needed that was ever there
 *   4       4      how many there are
 *   8       width  a number, signed; the smallest first
 *
 * All is little endian. The functions own no memory: a change is planned first
 * (intset_bytes_with()), then done in a run that the caller made large enough. What came from
 * outside is checked by intset_is_valid() before anything else touches it.
 */
#ifndef TARN_STRUCTURES_INTSET_H
#define TARN_STRUCTURES_INTSET_H

#include "base/span.h"

#include <stdint.h>

#define INTSET_HEAD_BYTES ((size_t)8)
/* Without numbers. */
#define INTSET_EMPTY_SPAN SPAN_LITERAL("\x02\0\0\0\0\0\0\0")

size_t intset_count(const unsigned char *set);
size_t intset_bytes(const unsigned char *set);
int64_t intset_get(const unsigned char *set, size_t index);
/* Whether the number is there; *index is its place, or the one that it would have. */
bool intset_find(const unsigned char *set, int64_t number, size_t *index);

/* Bytes of the set once the number is in it, which is not there yet. */
size_t intset_bytes_with(const unsigned char *set, int64_t number);
/* Puts the number at its place; the run has room. */
void intset_insert(unsigned char *set, size_t index, int64_t number);
void intset_delete(unsigned char *set, size_t index);

/* True if bytes[0..size) is a well-formed set. */
bool intset_is_valid(const unsigned char *bytes, size_t size);

#endif
