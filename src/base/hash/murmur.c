#include "base/hash/murmur.h"

#include "base/bytes.h"

#define FACTOR_32 UINT32_C(0x5bd1e995)
#define FACTOR_64 UINT64_C(0xc6a4a7935bd1e995)
#define SHIFT_64 47

/* Returns the last `count` bytes, 1 to 7, as a little-endian number. */
static uint64_t last_bytes(struct span bytes, size_t count) {
    const unsigned char *end = (const unsigned char *)bytes.bytes + bytes.length;
    if (bytes.length >= sizeof(uint64_t)) {
        return bytes_load_u64(end - sizeof(uint64_t)) >> 8 * (sizeof(uint64_t) - count);
    }
    uint64_t word = 0;
    for (size_t i = 1; i <= count; i++) {
        word = word << 8 | *(end - i);
    }
    return word;
}

uint32_t murmur_32(struct span bytes, uint32_t seed) {
    uint32_t hash = seed ^ (uint32_t)bytes.length;
    size_t at = 0;
    for (; bytes.length - at >= sizeof(uint32_t); at += sizeof(uint32_t)) {
        const uint32_t word = bytes_load_u32(bytes.bytes + at) * FACTOR_32;
        hash = hash * FACTOR_32 ^ (word ^ word >> 24) * FACTOR_32;
    }
    if (at < bytes.length) {
        hash = (hash ^ (uint32_t)last_bytes(bytes, bytes.length - at)) * FACTOR_32;
    }
    hash = (hash ^ hash >> 13) * FACTOR_32;
    return hash ^ hash >> 15;
}

uint64_t murmur_64(struct span bytes, uint64_t seed) {
    uint64_t hash = seed ^ bytes.length * FACTOR_64;
    size_t at = 0;
    for (; bytes.length - at >= sizeof(uint64_t); at += sizeof(uint64_t)) {
        const uint64_t word = bytes_load_u64(bytes.bytes + at) * FACTOR_64;
        hash = (hash ^ (word ^ word >> SHIFT_64) * FACTOR_64) * FACTOR_64;
    }
    if (at < bytes.length) {
        hash = (hash ^ last_bytes(bytes, bytes.length - at)) * FACTOR_64;
    }
    hash = (hash ^ hash >> SHIFT_64) * FACTOR_64;
    return hash ^ hash >> SHIFT_64;
}
