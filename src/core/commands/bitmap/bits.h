/* Strings as arrays of bits: bit 0 is the highest bit of byte 0. Pure functions over bytes. */
#ifndef TARN_COMMANDS_BITS_H
#define TARN_COMMANDS_BITS_H

#include "base/span.h"

#include <stdint.h>

#define BITS_NONE UINT64_MAX
/* Bytes that a field of 64 bits touches when it starts inside a byte. */
#define BITS_FIELD_BYTES_MAX 9

/* Ones among the bits first .. last; both are in bytes. */
uint64_t bits_count(struct span bytes, uint64_t first, uint64_t last);

/* The first bit with this value among first .. last, or BITS_NONE; both are in bytes. */
uint64_t bits_find(struct span bytes, bool value, uint64_t first, uint64_t last);

/* A field of 1 to 64 bits that starts `shift` (0 to 7) bits into bytes, the highest bit first.
 * Touches bits_field_bytes() bytes. */
size_t bits_field_bytes(unsigned shift, unsigned bits);
uint64_t bits_field_read(const unsigned char *bytes, unsigned shift, unsigned bits);
void bits_field_write(unsigned char *bytes, unsigned shift, unsigned bits, uint64_t value);

/* The operations of BITOP. */
enum bits_operation {
    BITS_AND,
    BITS_OR,
    BITS_XOR,
    BITS_NOT,
    BITS_DIFF,  /* set in the first source, and in none of the others */
    BITS_DIFF1, /* set in any of the others, but not in the first source */
    BITS_ANDOR, /* set in the first source, and in any of the others */
    BITS_ONE,   /* set in exactly one source */
};

/* The operands of BITOP. BITS_NOT takes one source, and the other operations at least one. */
struct bits_sources {
    struct span *spans;
    size_t count;
    size_t length; /* of the longest source; shorter ones are padded with zeros */
};

/* Writes the sources.length bytes of the result, which must not overlap a source. The array of
 * spans is used as scratch space. The time is proportional to the total length of the sources. */
void bits_combine(enum bits_operation operation, struct bits_sources sources, char *result);

#endif
