/* The bitmap kernels that need only bitwise operators, written once with the compiler's vector
 * types. Each version of bit_kernels.h includes this file, after it has defined:
 *
 *     VECTOR_BYTES     the width of a vector
 *     VECTOR_TARGET    the attribute that enables its instructions, if one is needed
 *
 * The defaults give the portable version, whose vector is one 64-bit word.
 */
#ifndef TARN_COMMANDS_BIT_LOOPS_H
#define TARN_COMMANDS_BIT_LOOPS_H

#include "base/assertion.h"
#include "core/commands/bitmap/bit_kernels.h"

#ifndef VECTOR_BYTES
#define VECTOR_BYTES 8
#endif
#ifndef VECTOR_TARGET
#define VECTOR_TARGET
#endif

#define VECTOR_INLINE VECTOR_TARGET static inline __attribute__((always_inline))

typedef uint64_t bit_vector __attribute__((vector_size(VECTOR_BYTES)));

VECTOR_INLINE bit_vector vector_load(const char *bytes) {
    bit_vector vector;
    memcpy(&vector, bytes, sizeof(vector));
    return vector;
}

VECTOR_INLINE void vector_store(char *bytes, bit_vector vector) {
    memcpy(bytes, &vector, sizeof(vector));
}

VECTOR_INLINE bool vector_is_zero(bit_vector vector) {
    uint64_t any = 0;
#pragma GCC unroll 8
    for (size_t i = 0; i < sizeof(vector) / sizeof(any); i++) {
        any |= vector[i];
    }
    return any == 0;
}

/* Testing a vector for zero is slow compared with loading it, so one test covers several. */
#define SKIP_VECTORS 8

VECTOR_TARGET static inline size_t loop_skip(struct span bytes, bool bit) {
    const uint64_t fill = bit ? UINT64_MAX : 0;
    const size_t step = SKIP_VECTORS * sizeof(bit_vector);
    size_t at = 0;
    for (; bytes.length - at >= step; at += step) {
        bit_vector differences = {0};
#pragma GCC unroll 8
        for (size_t i = 0; i < step; i += sizeof(bit_vector)) {
            differences |= vector_load(bytes.bytes + at + i) ^ fill;
        }
        if (!vector_is_zero(differences)) {
            break;
        }
    }
    while (bytes.length - at >= sizeof(fill) &&
           memcmp(bytes.bytes + at, &fill, sizeof(fill)) == 0) {
        at += sizeof(fill);
    }
    while (at < bytes.length && bytes.bytes[at] == (char)fill) {
        at++;
    }
    return at;
}

/* The sources that have been read so far, except the first, at one position. The compiler removes
 * the fields that an operation does not use. */
struct others {
    bit_vector all;
    bit_vector any;
    bit_vector odd;
    bit_vector several;
};

VECTOR_INLINE void others_add(struct others *others, bit_vector source) {
    others->several |= others->any & source;
    others->all &= source;
    others->any |= source;
    others->odd ^= source;
}

VECTOR_INLINE bit_vector vector_combine(enum bits_operation operation, bit_vector first,
                                        const struct others *others) {
    switch (operation) {
    case BITS_AND:
        return first & others->all;
    case BITS_OR:
        return first | others->any;
    case BITS_XOR:
        return first ^ others->odd;
    case BITS_NOT:
        return ~first;
    case BITS_DIFF:
        return first & ~others->any;
    case BITS_DIFF1:
        return ~first & others->any;
    case BITS_ANDOR:
        return first & others->any;
    case BITS_ONE:
        return (first ^ others->any) & ~others->several;
    }
    ASSERT(false);
}

#define COMBINE_VECTORS 4
/* others_are_final() is checked once for this many sources. */
#define SOURCES_PER_CHECK 16

/* Whether further sources cannot change the result, which is common in an AND of many bitmaps. */
VECTOR_INLINE bool others_are_final(enum bits_operation operation, const struct others *others,
                                    size_t vectors) {
    if (operation == BITS_XOR || operation == BITS_ONE) {
        return false;
    }
    bit_vector undecided = {0};
#pragma GCC unroll 4
    for (size_t j = 0; j < vectors; j++) {
        undecided |= operation == BITS_AND ? others[j].all : ~others[j].any;
    }
    return vector_is_zero(undecided);
}

/* Computes up to COMBINE_VECTORS vectors of the result, from offset `at` on. */
VECTOR_INLINE void combine_vectors(enum bits_operation operation, struct bit_segment segment,
                                   char *result, size_t at, size_t vectors) {
    struct others others[COMBINE_VECTORS];
#pragma GCC unroll 4
    for (size_t j = 0; j < vectors; j++) {
        others[j] = (struct others){.all = ~(bit_vector){0}};
    }
    /* The loops are nested because GCC would otherwise compute the check for every source. */
    for (size_t i = 1, end = SOURCES_PER_CHECK;; end += SOURCES_PER_CHECK) {
        for (end = end < segment.count ? end : segment.count; i < end; i++) {
            const char *source = segment.sources[i].bytes + at;
#pragma GCC unroll 4
            for (size_t j = 0; j < vectors; j++) {
                others_add(&others[j], vector_load(source + j * VECTOR_BYTES));
            }
        }
        if (LIKELY(end == segment.count) || others_are_final(operation, others, vectors)) {
            break;
        }
    }
    const char *first = segment.sources[0].bytes;
#pragma GCC unroll 4
    for (size_t j = 0; j < vectors; j++, at += VECTOR_BYTES) {
        vector_store(result + at, vector_combine(operation, vector_load(first + at), &others[j]));
    }
}

/* Computes a segment of at least one vector, reading all sources side by side, so that the result
 * is written only once. The first and the last vector overlap their neighbors, and all other
 * stores are aligned. This is inlined for each operation, so that the loops contain no switch. */
VECTOR_INLINE void combine_segment(enum bits_operation operation, struct bit_segment segment,
                                   char *result) {
    const size_t step = COMBINE_VECTORS * sizeof(bit_vector);
    size_t at = segment.start;
    combine_vectors(operation, segment, result, at, 1);
    at += VECTOR_BYTES - (uintptr_t)(result + at) % VECTOR_BYTES;
    for (; segment.end - at >= step; at += step) {
        combine_vectors(operation, segment, result, at, COMBINE_VECTORS);
    }
    const size_t last = segment.end - VECTOR_BYTES;
    for (; at < segment.end; at += VECTOR_BYTES) {
        combine_vectors(operation, segment, result, at < last ? at : last, 1);
    }
}

/* Computes a segment one byte at a time. */
VECTOR_INLINE void combine_bytes(enum bits_operation operation, struct bit_segment segment,
                                 char *result) {
    for (size_t at = segment.start; at < segment.end; at++) {
        struct others others = {.all = ~(bit_vector){0}};
        for (size_t i = 1; i < segment.count; i++) {
            others_add(&others, (bit_vector){(unsigned char)segment.sources[i].bytes[at]});
        }
        bit_vector first = {(unsigned char)segment.sources[0].bytes[at]};
        result[at] = (char)vector_combine(operation, first, &others)[0];
    }
}

VECTOR_TARGET static inline void loop_combine(enum bits_operation operation,
                                              struct bit_segment segment, char *result) {
    if (segment.end - segment.start < VECTOR_BYTES) {
        if (VECTOR_BYTES > sizeof(uint64_t)) {
            bit_kernels_portable.combine(operation, segment, result);
        } else {
            combine_bytes(operation, segment, result);
        }
        return;
    }
    switch (operation) {
    case BITS_AND:
        combine_segment(BITS_AND, segment, result);
        return;
    case BITS_OR:
        combine_segment(BITS_OR, segment, result);
        return;
    case BITS_XOR:
        combine_segment(BITS_XOR, segment, result);
        return;
    case BITS_NOT:
        combine_segment(BITS_NOT, segment, result);
        return;
    case BITS_DIFF:
        combine_segment(BITS_DIFF, segment, result);
        return;
    case BITS_DIFF1:
        combine_segment(BITS_DIFF1, segment, result);
        return;
    case BITS_ANDOR:
        combine_segment(BITS_ANDOR, segment, result);
        return;
    case BITS_ONE:
        combine_segment(BITS_ONE, segment, result);
        return;
    }
    ASSERT(false);
}

#endif
