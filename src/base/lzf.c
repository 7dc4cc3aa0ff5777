#include "base/lzf.h"

#include "base/bytes.h"

#include <stdint.h>

#define LITERALS_MAX ((size_t)32)
#define DISTANCE_MAX ((size_t)8192)
/* The format allows three bytes, but such a match saves at most one, and takes as long as any. */
#define MATCH_MIN sizeof(uint32_t)
#define MATCH_MAX ((size_t)264)
#define MATCH_SHORT_MAX ((size_t)8) /* longer ones have a length byte */
#define HASH_BITS 13
/* A short source uses a part of the hash table, because clearing all of it would take longer than
 * the compression. */
#define HASH_ENTRIES_MIN ((size_t)256)
/* After each 64 positions without a match, the search takes longer strides, as in LZ4. The limit
 * lets it notice compressible data that follows. */
#define STRIDE_POSITIONS ((size_t)64)
#define STRIDE_MAX ((size_t)13)

/* ---- compressing ---- */

struct compressor {
    const unsigned char *source;
    size_t source_length;
    size_t done; /* bytes of the source that the target covers */
    unsigned char *target;
    size_t room;
    /* The low bits of the last position of each hash. They suffice, because matches are near, and
     * a wrong guess fails the comparison. */
    uint16_t *places;
    size_t hash_mask;
};

/* Writes the source up to END as literals. Returns false if they do not fit. */
static inline bool put_literals(struct compressor *state, size_t end) {
    while (state->done < end) {
        const size_t count = end - state->done < LITERALS_MAX ? end - state->done : LITERALS_MAX;
        const unsigned char *from = state->source + state->done;
        if (state->room > LITERALS_MAX && state->source_length - state->done >= LITERALS_MAX) {
            memcpy(state->target + 1, from, LITERALS_MAX); /* A fixed size needs no branches. */
        } else if (state->room > count) {
            memmove(state->target + 1, from, count); /* GCC inlines a slow memcpy() here. */
        } else {
            return false;
        }
        *state->target = (unsigned char)(count - 1);
        state->target += count + 1;
        state->room -= count + 1;
        state->done += count;
    }
    return true;
}

/* Writes the next COUNT bytes as a back reference. Returns false if it does not fit. */
static bool put_match(struct compressor *state, size_t distance, size_t count) {
    const size_t back = distance - 1;
    const size_t size = 2 + (size_t)(count > MATCH_SHORT_MAX);
    const size_t head = count - 2 < 7 ? count - 2 : 7;
    if (state->room < size) {
        return false;
    }
    state->target[0] = (unsigned char)(head << 5 | back >> 8);
    state->target[1] = (unsigned char)(count - 9); /* A short match overwrites this byte. */
    state->target[size - 1] = (unsigned char)back;
    state->target += size;
    state->room -= size;
    state->done += count;
    return true;
}

/* Returns the hash table's entry for a word. */
static uint16_t *place_of(const struct compressor *state, uint32_t word) {
    return &state->places[word * UINT32_C(2654435761) >> (32 - HASH_BITS) & state->hash_mask];
}

/* Advances *position to the next match and returns its distance, or 0 if there is none. */
static size_t find_match(const struct compressor *state, size_t *position) {
    size_t at = *position;
    const size_t end = state->source_length - MATCH_MIN + 1;
    for (size_t stride = 1; at < end; stride += stride < STRIDE_MAX) {
        const size_t next = at + stride * STRIDE_POSITIONS;
        for (const size_t stop = next < end ? next : end; at < stop; at += stride) {
            const uint32_t word = bytes_load_u32(state->source + at);
            uint16_t *place = place_of(state, word);
            /* The table has only earlier positions, so the distance never exceeds `at`. */
            const size_t distance = (uint16_t)(at - *place);
            *place = (uint16_t)at;
            if (bytes_load_u32(state->source + at - distance) == word &&
                distance - 1 < DISTANCE_MAX) {
                *position = at;
                return distance;
            }
        }
    }
    return 0;
}

/* Counts the equal bytes, up to MAX. The first MATCH_MIN are known to be equal. */
static size_t match_length(const unsigned char *earlier, const unsigned char *place, size_t max) {
    size_t length = MATCH_MIN;
    for (; length + sizeof(uint64_t) <= max; length += sizeof(uint64_t)) {
        const uint64_t differs = bytes_load_u64(earlier + length) ^ bytes_load_u64(place + length);
        if (differs != 0) {
            return length + (size_t)__builtin_ctzll(differs) / 8;
        }
    }
    while (length < max && earlier[length] == place[length]) {
        length++;
    }
    return length;
}

/* A greedy search with one candidate for each position. */
size_t lzf_compress(struct span source, char *target, size_t room) {
    uint16_t places[1 << HASH_BITS];
    size_t entries = HASH_ENTRIES_MIN;
    while (entries < 1 << HASH_BITS && entries / 2 < source.length) {
        entries *= 2;
    }
    memset(places, 0, entries * sizeof(*places));
    const unsigned char *bytes = (const unsigned char *)source.bytes;
    struct compressor state = {.source = bytes,
                               .source_length = source.length,
                               .target = (unsigned char *)target,
                               .room = room,
                               .places = places,
                               .hash_mask = entries - 1};
    size_t at = 1; /* nothing precedes the first byte */
    size_t distance;
    while (at + MATCH_MIN <= source.length && (distance = find_match(&state, &at)) != 0) {
        const size_t left = source.length - at;
        const size_t length =
            match_length(bytes + at - distance, bytes + at, left < MATCH_MAX ? left : MATCH_MAX);
        if (!put_literals(&state, at) || !put_match(&state, distance, length)) {
            return 0;
        }
        at += length;
        if (at + MATCH_MIN <= source.length) {
            *place_of(&state, bytes_load_u32(bytes + at - 2)) = (uint16_t)(at - 2);
            *place_of(&state, bytes_load_u32(bytes + at - 1)) = (uint16_t)(at - 1);
        }
    }
    const bool may_fit = source.length - state.done <= state.room;
    return may_fit && put_literals(&state, source.length) ? room - state.room : 0;
}

/* ---- expanding ---- */

/* Repeats the COUNT bytes that begin DISTANCE before the target. It may overwrite all of ROOM. */
static void copy_back(char *target, size_t distance, size_t count, size_t room) {
    const char *from = target - distance;
    if (distance >= sizeof(uint64_t) && count <= LITERALS_MAX && room >= LITERALS_MAX) {
        for (size_t i = 0; i < count; i += sizeof(uint64_t)) {
            memcpy(target + i, from + i, sizeof(uint64_t));
        }
        return;
    }
    if (distance >= count) {
        memcpy(target, from, count);
        return;
    }
    if (distance == 1) {
        memset(target, *from, count);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        target[i] = from[i];
    }
}

bool lzf_expand(struct span source, char *target, size_t length) {
    const unsigned char *bytes = (const unsigned char *)source.bytes;
    size_t made = 0;
    for (size_t at = 0; at < source.length;) {
        size_t first = bytes[at++];
        if (first < LITERALS_MAX) {
            size_t count = first + 1;
            if (count > source.length - at || count > length - made) {
                return false;
            }
            if (source.length - at >= LITERALS_MAX && length - made >= LITERALS_MAX) {
                memcpy(target + made, bytes + at, LITERALS_MAX); /* A fixed size needs no call. */
            } else {
                memmove(target + made, bytes + at, count);
            }
            at += count;
            made += count;
            continue;
        }
        size_t count = first >> 5;
        size_t more = count == 7 ? 2 : 1;
        if (more > source.length - at) {
            return false;
        }
        if (count == 7) {
            count += bytes[at++];
        }
        count += 2;
        size_t distance = ((first & 0x1f) << 8 | bytes[at++]) + 1;
        if (distance > made || count > length - made) {
            return false;
        }
        copy_back(target + made, distance, count, length - made);
        made += count;
    }
    return made == length;
}
