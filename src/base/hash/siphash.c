#include "base/hash/siphash.h"

#include "base/bytes.h"

#define FINAL_ROUNDS 3

static inline uint64_t rotate(uint64_t word, unsigned bits) {
    return word << bits | word >> (64 - bits);
}

/* Mixes one word of the message into the state, with one round. */
static inline void absorb(uint64_t state[4], uint64_t word) {
    state[3] ^= word;
    state[0] += state[1];
    state[2] += state[3];
    state[1] = rotate(state[1], 13) ^ state[0];
    state[3] = rotate(state[3], 16) ^ state[2];
    state[0] = rotate(state[0], 32) + state[3];
    state[2] += state[1];
    state[1] = rotate(state[1], 17) ^ state[2];
    state[3] = rotate(state[3], 21) ^ state[0];
    state[2] = rotate(state[2], 32);
    state[0] ^= word;
}

uint64_t siphash_slice(struct span bytes, const char key[SIPHASH_KEY_BYTES]) {
    const uint64_t low = bytes_load_u64(key);
    const uint64_t high = bytes_load_u64(key + sizeof(low));
    uint64_t state[4] = {low ^ UINT64_C(0x736f6d6570736575), high ^ UINT64_C(0x646f72616e646f6d),
                         low ^ UINT64_C(0x6c7967656e657261), high ^ UINT64_C(0x7465646279746573)};
    absorb(state, bytes.length);
    size_t at = 0;
    for (; bytes.length - at >= sizeof(uint64_t); at += sizeof(uint64_t)) {
        absorb(state, bytes_load_u64(bytes.bytes + at));
    }
    uint64_t last = (uint64_t)(sizeof(uint64_t) + bytes.length) << 56;
    for (unsigned shift = 0; at < bytes.length; at++, shift += 8) {
        last |= (uint64_t)(unsigned char)bytes.bytes[at] << shift;
    }
    absorb(state, last);
    state[2] ^= 0xff;
    for (int i = 0; i < FINAL_ROUNDS; i++) {
        absorb(state, 0);
    }
    return state[0] ^ state[1] ^ state[2] ^ state[3];
}
