/* The string of a HyperLogLog from outside: all functions agree on whether it is damaged, and a
 * sound one holds after each change what an array of ranks holds.
 *
 * The first two bytes choose an element and how long the sparse form may be; the string follows,
 * without its magic word.
 */
#include "core/commands/hyperloglog/registers.h"

#include "base/assertion.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

#define CHANGES 20
#define SPARSE_BYTES_STEP 100

/* Raises some registers of a sound copy, in the order of registers or in any. */
static void change(struct registers_copy *copy, uint8_t *ranks, uint8_t seed, size_t sparse_bytes) {
    struct registers_start start = {0};
    for (uint32_t i = 0; i < CHANGES; i++) {
        char element[2] = {(char)seed, (char)i};
        struct register_rank put = cardinality_rank(span_of(element, sizeof(element)));
        bool is_in_order = seed % 2 == 0;
        put.index = is_in_order ? i * (seed + 1U) : put.index;
        bool is_higher = ranks[put.index] < put.rank;
        ASSERT(registers_compare(registers_string(copy), &put, &(struct registers_start){0}) ==
               (is_higher ? REGISTERS_RAISED : REGISTERS_SAME));
        ASSERT(registers_raise(copy, &put, sparse_bytes, is_in_order ? &start : NULL) ==
               (is_higher ? REGISTERS_RAISED : REGISTERS_SAME));
        ranks[put.index] = is_higher ? put.rank : ranks[put.index];
    }
}

static void expect(const struct registers_copy *copy, const uint8_t *ranks) {
    uint8_t found[REGISTERS_COUNT] = {0};
    ASSERT(registers_merge(registers_string(copy), found));
    ASSERT(memcmp(found, ranks, sizeof(found)) == 0);
}

static void check(struct span string, uint8_t seed, size_t sparse_bytes) {
    uint8_t ranks[REGISTERS_COUNT] = {0};
    struct rank_counts counts;
    struct registers_copy copy;
    bool is_sound = registers_merge(string, ranks);
    ASSERT(registers_count_ranks(string, &counts) == is_sound);
    cardinality_estimate(&counts);
    if (!registers_load(&copy, string)) {
        ASSERT(!is_sound);
        return;
    }
    if (is_sound) {
        change(&copy, ranks, seed, sparse_bytes);
        expect(&copy, ranks);
        ASSERT(registers_make_dense(&copy));
        expect(&copy, ranks);
        return;
    }
    for (uint32_t i = seed; i < REGISTERS_COUNT; i += REGISTERS_COUNT / CHANGES) {
        struct register_rank put = {.index = i, .rank = (uint8_t)(1 + i % RANK_MAX)};
        registers_compare(string, &put, &(struct registers_start){0});
        registers_raise(&copy, &put, sparse_bytes, NULL);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    if (length < 2) {
        return 0;
    }
    /* A copy of the exact size, for a sanitizer to guard. */
    size_t string_length = length - 2 + 4;
    char *string = malloc(string_length);
    memcpy(string, "HYLL", 4);
    memcpy(string + 4, bytes + 2, length - 2);
    if (registers_is_header(span_of(string, string_length))) {
        check(span_of(string, string_length), bytes[0], (size_t)bytes[1] * SPARSE_BYTES_STEP);
    }
    free(string);
    return 0;
}
