/* Compares the bitmap and HyperLogLog kernels of every instruction set that this CPU supports,
 * including the portable ones, with definitions that work on one bit or register at a time.
 *
 * A failure prints its seed. TARN_TEST_SEED=N runs only that seed. */
#include "core/commands/bitmap/bit_kernels.h"
#include "core/commands/hyperloglog/rank_kernels.h"

#include "base/random.h"
#include "tests/unit/unit.h"

#include <sys/mman.h>

#define SEEDS 200
/* Long enough to overflow the narrow counters of every version. A multiple of any page size. */
#define AREA_BYTES ((size_t)256 * 1024)
#define AREAS 5
#define SOURCES_MAX 40

/* One run of a property. */
struct trial {
    uint64_t seed;
    enum cpu_vectors vectors;
    struct random random;
    char *areas[AREAS]; /* each lies between inaccessible pages */
};

#define EXPECT(trial, fact)                                                                        \
    ck_assert_msg((fact), "TARN_TEST_SEED=%llu, instruction set %d: %s",                           \
                  (unsigned long long)(trial)->seed, (int)(trial)->vectors, #fact)

/* Checks a property for each seed, with the same input for each supported instruction set. */
static void check_property(void (*property)(struct trial *trial)) {
    const size_t mapped_bytes = (2 * AREAS + 1) * AREA_BYTES;
    char *mapping = mmap(NULL, mapped_bytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    ck_assert(mapping != MAP_FAILED);
    struct trial trial;
    for (size_t i = 0; i < AREAS; i++) {
        trial.areas[i] = mapping + (2 * i + 1) * AREA_BYTES;
        ck_assert_int_eq(mprotect(trial.areas[i], AREA_BYTES, PROT_READ | PROT_WRITE), 0);
    }
    const char *only = getenv("TARN_TEST_SEED");
    const uint64_t first = only == NULL ? 1 : strtoull(only, NULL, 10);
    for (trial.seed = first; trial.seed < first + (only == NULL ? SEEDS : 1); trial.seed++) {
        for (trial.vectors = 0; trial.vectors < CPU_VECTORS_COUNT; trial.vectors++) {
            if (cpu_has_vectors(trial.vectors)) {
                random_seed(&trial.random, trial.seed);
                property(&trial);
            }
        }
    }
    munmap(mapping, mapped_bytes);
}

static size_t below(struct trial *trial, size_t bound) {
    return (size_t)random_below(&trial->random, bound);
}

/* Returns an array at the start of an area, at its end, or at a random alignment. */
static char *place(struct trial *trial, size_t area, size_t length) {
    const size_t offsets[] = {0, AREA_BYTES - length, below(trial, 64)};
    return trial->areas[area] + offsets[below(trial, UNIT_COUNT(offsets))];
}

static char *random_bytes(struct trial *trial, size_t area, size_t length) {
    char *bytes = place(trial, area, length);
    for (size_t i = 0; i < length; i++) {
        bytes[i] = (char)random_next(&trial->random);
    }
    return bytes;
}

static size_t random_length(struct trial *trial) {
    const size_t bounds[] = {10, 130, 1100, 5000};
    return below(trial, bounds[below(trial, UNIT_COUNT(bounds))]);
}

START_TEST(the_best_instruction_set_is_the_last_supported_one) {
    ck_assert(cpu_has_vectors(cpu_best_vectors()));
    for (enum cpu_vectors other = cpu_best_vectors() + 1; other < CPU_VECTORS_COUNT; other++) {
        ck_assert(!cpu_has_vectors(other));
    }
}
END_TEST

/* ---- bitmaps ---- */

static void count_property(struct trial *trial) {
    const struct bit_kernels *kernels = bit_kernels_for(trial->vectors);
    size_t length = random_length(trial);
    char *bytes = random_bytes(trial, 0, length);
    uint64_t expected = 0;
    for (size_t i = 0; i < length * 8; i++) {
        expected += (unsigned char)bytes[i / 8] >> i % 8 & 1;
    }
    EXPECT(trial, kernels->count(span_of(bytes, length)) == expected);

    length = below(trial, AREA_BYTES / 2);
    bytes = memset(place(trial, 0, length), 0xff, length);
    EXPECT(trial, kernels->count(span_of(bytes, length)) == length * 8);
}

START_TEST(count_finds_every_set_bit) {
    check_property(count_property);
}
END_TEST

static void skip_property(struct trial *trial) {
    const struct bit_kernels *kernels = bit_kernels_for(trial->vectors);
    size_t length = random_length(trial);
    bool bit = below(trial, 2) == 0;
    char *bytes = memset(place(trial, 0, length), bit ? 0xff : 0, length);
    EXPECT(trial, kernels->skip(span_of(bytes, length), bit) == length);
    for (size_t at = length; at != 0;) {
        at -= 1 + below(trial, at < 100 ? at : 100);
        bytes[at] = (char)(bytes[at] ^ 1 << below(trial, 8));
        EXPECT(trial, kernels->skip(span_of(bytes, length), bit) == at);
    }
}

START_TEST(skip_stops_at_the_first_different_byte) {
    check_property(skip_property);
}
END_TEST

/* Returns one bit of the result, from how many sources have it. */
static bool combined_bit(enum bits_operation operation, const struct bit_segment *segment,
                         size_t bit) {
    bool first = (unsigned char)segment->sources[0].bytes[bit / 8] >> bit % 8 & 1;
    size_t others = 0;
    for (size_t i = 1; i < segment->count; i++) {
        others += (unsigned char)segment->sources[i].bytes[bit / 8] >> bit % 8 & 1;
    }
    const bool results[] = {
        [BITS_AND] = first + others == segment->count,
        [BITS_OR] = first + others != 0,
        [BITS_XOR] = (first + others) % 2 == 1,
        [BITS_NOT] = !first,
        [BITS_DIFF] = first && others == 0,
        [BITS_DIFF1] = !first && others != 0,
        [BITS_ANDOR] = first && others != 0,
        [BITS_ONE] = first + others == 1,
    };
    return results[operation];
}

static void combine_property(struct trial *trial) {
    struct span sources[SOURCES_MAX];
    struct bit_segment segment = {
        .sources = sources, .count = 1 + below(trial, AREAS - 1), .end = random_length(trial)};
    segment.start = below(trial, 2) == 0 ? 0 : below(trial, segment.end + 1);
    for (size_t i = 0; i < segment.count; i++) {
        sources[i] = span_of(random_bytes(trial, i, segment.end), segment.end);
    }
    /* With many sources, a kernel may stop early. The last source shows whether it was right. */
    if (segment.count > 2 && segment.end < 600) {
        const struct span last = sources[segment.count - 1];
        const size_t distinct = segment.count - 1;
        for (size_t more = below(trial, SOURCES_MAX - segment.count + 1); more != 0; more--) {
            sources[segment.count - 1] = sources[below(trial, distinct)];
            sources[segment.count++] = last;
        }
    }
    for (enum bits_operation operation = BITS_AND; operation <= BITS_ONE; operation++) {
        char *result = memset(place(trial, AREAS - 1, segment.end), 0x55, segment.end);
        bit_kernels_for(trial->vectors)->combine(operation, segment, result);
        for (size_t i = 0; i < segment.end * 8; i++) {
            bool expected =
                i / 8 < segment.start ? i % 2 == 0 : combined_bit(operation, &segment, i);
            EXPECT(trial, ((unsigned char)result[i / 8] >> i % 8 & 1) == expected);
        }
    }
}

START_TEST(combine_computes_its_segment_and_leaves_the_rest) {
    check_property(combine_property);
}
END_TEST

/* ---- HyperLogLogs ---- */

/* Returns ranks that are all equal, uniform, or distributed like those of a real HyperLogLog. */
static uint8_t *random_ranks(struct trial *trial, size_t area) {
    uint8_t *ranks = (uint8_t *)place(trial, area, REGISTERS_COUNT);
    size_t kind = below(trial, 4);
    unsigned lowest = (unsigned)below(trial, RANK_MASK + 1);
    for (size_t i = 0; i < REGISTERS_COUNT; i++) {
        uint64_t number = random_next(&trial->random);
        unsigned rank = kind == 0   ? lowest
                        : kind == 1 ? (unsigned)number & RANK_MASK
                                    : lowest + (unsigned)__builtin_ctzll(number | 1U << 30);
        ranks[i] = (uint8_t)(rank < RANK_MASK ? rank : RANK_MASK);
    }
    return ranks;
}

static unsigned packed_rank(const char *packed, size_t index) {
    unsigned rank = 0;
    for (size_t i = 0; i < RANK_BITS; i++) {
        size_t bit = index * RANK_BITS + i;
        rank |= ((unsigned char)packed[bit / 8] >> bit % 8 & 1U) << i;
    }
    return rank;
}

static void ranks_property(struct trial *trial) {
    const struct rank_kernels *kernels = rank_kernels_for(trial->vectors);
    const uint8_t *ranks = random_ranks(trial, 0);
    char *packed = place(trial, 1, RANKS_PACKED_BYTES);
    kernels->pack(packed, ranks);

    uint8_t *merged = random_ranks(trial, 2);
    uint8_t expected[REGISTERS_COUNT];
    struct rank_counts expected_counts = {{0}};
    for (size_t i = 0; i < REGISTERS_COUNT; i++) {
        EXPECT(trial, packed_rank(packed, i) == ranks[i]);
        expected[i] = ranks[i] > merged[i] ? ranks[i] : merged[i];
        expected_counts.counts[ranks[i]]++;
    }
    kernels->merge(merged, packed);
    EXPECT(trial, memcmp(merged, expected, sizeof(expected)) == 0);

    struct rank_counts counts;
    memset(&counts, 0xff, sizeof(counts));
    kernels->count(&counts, ranks);
    EXPECT(trial, memcmp(&counts, &expected_counts, sizeof(counts)) == 0);
}

START_TEST(ranks_are_packed_merged_and_counted_as_one_by_one) {
    check_property(ranks_property);
}
END_TEST

/* The portable version is the definition here. hyperloglog_test.c checks the meaning of a block. */
static void scan_property(struct trial *trial) {
    for (size_t round = 0; round < 50; round++) {
        char *bytes = random_bytes(trial, 0, SPARSE_BLOCK_BYTES);
        /* Sequences of bytes that look like the start of a two-byte run are the hard case. */
        for (size_t i = 0; i < round * 3; i++) {
            bytes[below(trial, SPARSE_BLOCK_BYTES)] = (char)(0x40 + below(trial, 64));
        }
        struct sparse_block expected = rank_kernels_for(CPU_VECTORS_PORTABLE)->scan(bytes);
        struct sparse_block found = rank_kernels_for(trial->vectors)->scan(bytes);
        EXPECT(trial, memcmp(&found, &expected, sizeof(found)) == 0);
    }
}

START_TEST(scan_finds_the_runs_that_the_portable_version_finds) {
    check_property(scan_property);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_best_instruction_set_is_the_last_supported_one,
        count_finds_every_set_bit,
        skip_stops_at_the_first_different_byte,
        combine_computes_its_segment_and_leaves_the_rest,
        ranks_are_packed_merged_and_counted_as_one_by_one,
        scan_finds_the_runs_that_the_portable_version_finds,
    };
    return unit_run(unit_suite("kernels", tests, UNIT_COUNT(tests)));
}
