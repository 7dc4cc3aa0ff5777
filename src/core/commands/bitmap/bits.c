#include "core/commands/bitmap/bits.h"

#include "base/assertion.h"
#include "core/commands/bitmap/bit_kernels.h"

static const struct bit_kernels *kernels(void) {
    return bit_kernels_for(cpu_best_vectors());
}

/* ---- counting ---- */

/* Counts whole bytes, and subtracts the bits of the first and last byte that are out of range. */
uint64_t bits_count(struct span bytes, uint64_t first, uint64_t last) {
    ASSERT(first <= last && last / 8 < bytes.length);
    size_t first_byte = first / 8;
    size_t last_byte = last / 8;
    uint64_t whole =
        kernels()->count(span_of(bytes.bytes + first_byte, last_byte - first_byte + 1));
    unsigned before = (unsigned char)bytes.bytes[first_byte] & ~(0xffU >> first % 8);
    unsigned behind = (unsigned char)bytes.bytes[last_byte] & (0x7fU >> last % 8);
    return whole - (unsigned)__builtin_popcount(before << 8 | behind);
}

/* ---- finding ---- */

/* Only the first byte needs a mask: a match after the last bit is rejected at the end. */
uint64_t bits_find(struct span bytes, bool value, uint64_t first, uint64_t last) {
    ASSERT(first <= last && last / 8 < bytes.length);
    unsigned other_byte = value ? 0 : 0xff;
    size_t last_byte = last / 8;
    size_t at = first / 8;
    unsigned found = ((unsigned char)bytes.bytes[at] ^ other_byte) & (0xffU >> first % 8);
    if (found == 0) {
        at += 1 + kernels()->skip(span_of(bytes.bytes + at + 1, last_byte - at), !value);
        if (at > last_byte) {
            return BITS_NONE;
        }
        found = (unsigned char)bytes.bytes[at] ^ other_byte;
    }
    uint64_t place = at * 8 + (unsigned)__builtin_clz(found << 24);
    return place <= last ? place : BITS_NONE;
}

/* ---- fields ---- */

size_t bits_field_bytes(unsigned shift, unsigned bits) {
    return (shift + bits + 7) / 8;
}

/* The bytes of a field as one number, and how far its lowest bit is from that number's. */
struct window {
    unsigned __int128 number;
    unsigned bytes;
    unsigned below;
};

static struct window window_read(const unsigned char *bytes, unsigned shift, unsigned bits) {
    ASSERT(shift < 8 && bits >= 1 && bits <= 64);
    struct window window = {.bytes = (unsigned)bits_field_bytes(shift, bits)};
    for (unsigned i = 0; i < window.bytes; i++) {
        window.number = window.number << 8 | bytes[i];
    }
    window.below = window.bytes * 8 - shift - bits;
    return window;
}

static uint64_t field_mask(unsigned bits) {
    return UINT64_MAX >> (64 - bits);
}

uint64_t bits_field_read(const unsigned char *bytes, unsigned shift, unsigned bits) {
    struct window window = window_read(bytes, shift, bits);
    return (uint64_t)(window.number >> window.below) & field_mask(bits);
}

void bits_field_write(unsigned char *bytes, unsigned shift, unsigned bits, uint64_t value) {
    struct window window = window_read(bytes, shift, bits);
    window.number &= ~((unsigned __int128)field_mask(bits) << window.below);
    window.number |= (unsigned __int128)(value & field_mask(bits)) << window.below;
    for (unsigned i = window.bytes; i-- > 0;) {
        bytes[i] = (unsigned char)window.number;
        window.number >>= 8;
    }
}

/* ---- combining ---- */

/* Removes the sources that end at or before `at`, and keeps the order of the others. Returns the
 * length of the shortest remaining one. */
static size_t remove_ended(struct bits_sources *sources, size_t at) {
    size_t shortest = sources->length;
    size_t kept = 0;
    for (size_t i = 0; i < sources->count; i++) {
        struct span source = sources->spans[i];
        if (source.length > at) {
            sources->spans[kept++] = source;
            shortest = source.length < shortest ? source.length : shortest;
        }
    }
    sources->count = kept;
    return shortest;
}

/* The result is computed in segments, each of which extends to the end of the shortest remaining
 * source. A source that has ended consists of zeros, which matters only for AND and for the first
 * source of the operations that treat it differently. */
void bits_combine(enum bits_operation operation, struct bits_sources sources, char *result) {
    ASSERT(sources.count != 0);
    const size_t count = sources.count;
    const size_t first_length = sources.spans[0].length;
    const size_t limit =
        operation == BITS_DIFF || operation == BITS_ANDOR ? first_length : sources.length;
    size_t at = 0;
    while (at < limit) {
        size_t end = remove_ended(&sources, at);
        ASSERT(sources.count != 0);
        if (operation == BITS_AND && sources.count != count) {
            break;
        }
        struct bit_segment segment = {
            .sources = sources.spans, .count = sources.count, .start = at, .end = end};
        kernels()->combine(operation == BITS_DIFF1 && at >= first_length ? BITS_OR : operation,
                           segment, result);
        at = end;
    }
    memset(result + at, 0, sources.length - at);
}
