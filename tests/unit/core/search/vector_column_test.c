/* Vector columns: the kernels of each instruction set, the bounds of codes, the recall of sketches,
 * and memory.
 *
 * A failure prints its seed. TARN_TEST_SEED=N runs only that seed. */
#include "core/search/vectors/vector_column.h"

#include "base/hash/hash.h"
#include "base/random.h"
#include "core/search/vectors/vector_sketch.h"
#include "tests/unit/unit.h"

#include <float.h>
#include <math.h>

#define SEEDS 300
#define METRICS 3

#define EXPECT(seed, fact)                                                                         \
    ck_assert_msg((fact), "TARN_TEST_SEED=%llu: %s", (unsigned long long)(seed), #fact)

static void for_each_seed(uint64_t count, void (*property)(uint64_t seed, struct random *random)) {
    const char *given = getenv("TARN_TEST_SEED");
    const uint64_t first = given != NULL ? strtoull(given, NULL, 10) : 0;
    for (uint64_t seed = first; seed < first + (given != NULL ? 1 : count); seed++) {
        struct random random;
        random_seed(&random, seed);
        property(seed, &random);
    }
}

static float draw_signed(struct random *random) {
    return (float)(2 * random_fraction(random) - 1);
}

static float distance_of(enum vector_metric metric, uint32_t dimensions, const float *query,
                         const float *vector) {
    const struct vector_format format = {.dimensions = dimensions, .metric = metric};
    struct vector_probe *probe = vector_probe_new(&format, query, false);
    const float distance = vector_probe_distance(probe, vector, 1);
    vector_probe_free(probe);
    return distance;
}

/* Returns whether the row is a candidate. */
static bool scan_row(struct vector_probe *probe, const struct vector_column *column, uint32_t row,
                     float distance_max, struct vector_candidate *candidate) {
    return vector_probe_scan(probe, column, &row, 1, distance_max, candidate) == 1;
}

/* ---- kernels ---- */

static void kernels_agree(uint64_t seed, struct random *random) {
    const size_t count = KERNEL_DOT_STEP * (1 + random_below(random, 32));
    const size_t words = KERNEL_WORDS_STEP * (1 + random_below(random, 64));
    const bool is_extreme = seed % 4 == 0;
    int8_t *code = memory_alloc(count);
    int16_t *query = memory_alloc(count * sizeof(*query));
    uint64_t *signs = memory_alloc(words * sizeof(*signs));
    uint64_t *planes = memory_alloc(KERNEL_PLANES * words * sizeof(*planes));
    int64_t dot = 0;
    for (size_t i = 0; i < count; i++) {
        code[i] = (int8_t)(is_extreme ? -INT8_MAX : INT8_MAX * draw_signed(random));
        query[i] = (int16_t)(is_extreme ? INT16_MAX : INT16_MAX * draw_signed(random));
        dot += (int64_t)code[i] * query[i];
    }
    uint32_t hamming = 0;
    for (size_t i = 0; i < words; i++) {
        signs[i] = random_next(random);
        for (size_t plane = 0; plane < KERNEL_PLANES; plane++) {
            const uint64_t difference = is_extreme ? UINT64_MAX : random_next(random);
            planes[plane * words + i] = signs[i] ^ difference;
            hamming += (uint32_t)__builtin_popcountll(difference) << plane;
        }
    }
    for (enum cpu_vectors vectors = 0; vectors < CPU_VECTORS_COUNT; vectors++) {
        if (cpu_has_vectors(vectors)) {
            EXPECT(seed, vector_kernels_for(vectors)->dot(code, query, count) == dot);
            EXPECT(seed, vector_kernels_for(vectors)->hamming(signs, planes, words) == hamming);
        }
    }
    memory_free(code);
    memory_free(query);
    memory_free(signs);
    memory_free(planes);
}

START_TEST(kernels_of_every_instruction_set_match_their_definitions) {
    for_each_seed(SEEDS, kernels_agree);
}
END_TEST

/* ---- exact distances ---- */

START_TEST(distances_are_those_of_redis) {
    const float right[] = {1, 0};
    const float diagonal[] = {3, 3};
    const float zero[] = {0, 0};
    const float huge[] = {FLT_MAX, -FLT_MAX};
    ck_assert(distance_of(VECTOR_L2, 2, right, diagonal) == 13);
    ck_assert(distance_of(VECTOR_IP, 2, right, diagonal) == -2);
    ck_assert(distance_of(VECTOR_COSINE, 2, right, diagonal) == 0.292893230915F);
    ck_assert(distance_of(VECTOR_COSINE, 2, right, zero) == 1);
    ck_assert(distance_of(VECTOR_COSINE, 2, zero, zero) == 1);
    ck_assert(distance_of(VECTOR_COSINE, 2, huge, huge) == 0);
    ck_assert(distance_of(VECTOR_IP, 2, diagonal, huge) == 1);
    ck_assert(distance_of(VECTOR_L2, 2, right, huge) == INFINITY);
}
END_TEST

/* Shards with different CPUs must rank alike, so the expected hash is the same everywhere. */
START_TEST(distances_have_the_same_bits_on_every_cpu) {
    float vectors[2][203];
    float distances[METRICS * UNIT_COUNT(vectors[0])];
    struct random random;
    random_seed(&random, 1);
    for (size_t i = 0; i < UNIT_COUNT(vectors[0]); i++) {
        vectors[0][i] = draw_signed(&random);
        vectors[1][i] = draw_signed(&random);
    }
    for (uint32_t i = 0; i < UNIT_COUNT(distances); i++) {
        distances[i] = distance_of(i % METRICS, 1 + i / METRICS, vectors[0], vectors[1]);
    }
    ck_assert_uint_eq(hash_bytes(span_of(distances, sizeof(distances)), 0),
                      UINT64_C(14432896585719993774));
}
END_TEST

/* ---- bounds ---- */

/* Draws a vector of any shape and magnitude, which may be equal, parallel or close to `other`. */
static void draw_vector(struct random *random, const float *other, uint32_t dimensions,
                        float *vector) {
    static const float magnitudes[] = {1, 1, 1, 1e3F, 1e-3F, 1e18F, 1e-22F, FLT_MAX, 1e-43F, 0};
    const float magnitude = magnitudes[random_below(random, UNIT_COUNT(magnitudes))];
    const uint64_t shape = random_below(random, other == NULL ? 4 : 7);
    const float nearness = ldexpf(1, -(int)random_below(random, 24));
    for (uint32_t i = 0; i < dimensions; i++) {
        const float drawn = draw_signed(random);
        const float like = other == NULL ? 0 : other[i];
        const float shapes[] = {drawn * magnitude,
                                (i == 0 ? 1 : drawn / 200) * magnitude,
                                roundf(drawn) * magnitude,
                                magnitude,
                                like,
                                like * -nearness,
                                like * (1 - fabsf(drawn) * nearness)};
        vector[i] = shapes[shape];
    }
}

static void bounds_hold(uint64_t seed, struct random *random) {
    static const uint32_t sizes[] = {1, 2, 3, 15, 16, 17, 100, 256, 600};
    const struct vector_format format = {
        .dimensions = seed % 100 < METRICS ? INDEX_DIMENSIONS_MAX
                                           : sizes[random_below(random, UNIT_COUNT(sizes))],
        .metric = (enum vector_metric)(seed % METRICS),
        .is_approximate = seed % 2 == 0};
    const uint32_t dimensions = format.dimensions;
    struct heap heap;
    heap_init(&heap);
    struct vector_column *column = vector_column_new(&heap, &format, false);
    float *query = memory_alloc(3 * sizeof(float) * dimensions);
    float *vectors = query + dimensions;
    for (int i = 0; i < (dimensions == INDEX_DIMENSIONS_MAX ? 4 : 40); i++) {
        draw_vector(random, NULL, dimensions, query);
        draw_vector(random, query, dimensions, vectors);
        draw_vector(random, query, dimensions, vectors + dimensions);
        const size_t count = i % 4 == 3 ? 2 : 1;
        vector_column_put(column, &heap, 5, vectors, count);
        struct vector_probe *probe = vector_probe_new(&format, query, true);
        const float exact = vector_probe_distance(probe, vectors, count);
        struct vector_candidate candidate;
        EXPECT(seed, scan_row(probe, column, 5, exact, &candidate));
        EXPECT(seed, candidate.row == 5 && candidate.low <= exact);
        vector_probe_free(probe);
    }
    vector_column_put(column, &heap, 5, NULL, 0);
    vector_column_free(column, &heap);
    heap_free_all(&heap);
    memory_free(query);
}

START_TEST(row_at_the_limit_is_a_candidate_whose_bounds_hold) {
    for_each_seed(SEEDS, bounds_hold);
}
END_TEST

START_TEST(dot_product_of_the_longest_codes_does_not_overflow) {
    static float ones[INDEX_DIMENSIONS_MAX];
    for (size_t i = 0; i < UNIT_COUNT(ones); i++) {
        ones[i] = 1;
    }
    const struct vector_format format = {.dimensions = INDEX_DIMENSIONS_MAX, .metric = VECTOR_IP};
    struct heap heap;
    heap_init(&heap);
    struct vector_column *column = vector_column_new(&heap, &format, false);
    vector_column_put(column, &heap, 0, ones, 1);
    struct vector_probe *probe = vector_probe_new(&format, ones, false);
    struct vector_candidate candidate;
    ck_assert(scan_row(probe, column, 0, INFINITY, &candidate));
    ck_assert_float_eq_tol(candidate.low, 1 - INDEX_DIMENSIONS_MAX, 1);
    vector_probe_free(probe);
    vector_column_put(column, &heap, 0, NULL, 0);
    vector_column_free(column, &heap);
    heap_free_all(&heap);
}
END_TEST

/* ---- selectivity ---- */

#define FAR_DIMENSIONS 384

static void far_vectors_are_rejected(uint64_t seed, struct random *random) {
    const struct vector_format format = {.dimensions = FAR_DIMENSIONS,
                                         .metric = (enum vector_metric)(seed % METRICS),
                                         .is_approximate = true};
    /* Without the rotation, the signs of such sparse and positive vectors would say nothing. */
    float query[FAR_DIMENSIONS] = {0};
    float near[FAR_DIMENSIONS] = {0};
    float far[FAR_DIMENSIONS] = {0};
    for (size_t i = 0; i < 8; i++) {
        const size_t place = 2 * random_below(random, FAR_DIMENSIONS / 2);
        query[place] = near[place] = far[place + 1] = 3 + draw_signed(random);
        near[place + 1] = query[place] / 2;
    }
    const float limit = distance_of(format.metric, FAR_DIMENSIONS, query, near);
    struct vector_sketch *sketch = memory_alloc(vector_sketch_bytes(&format));
    struct sketch_query sketched;
    sketch_query_init(&sketched, &format, query);
    sketch_query_limit(&sketched, limit);
    const struct vector_kernels *kernels = vector_kernels_for(cpu_best_vectors());
    vector_sketch_write(sketch, &format, near);
    EXPECT(seed, !sketch_query_rejects(&sketched, kernels, sketch));
    vector_sketch_write(sketch, &format, far);
    EXPECT(seed, sketch_query_rejects(&sketched, kernels, sketch));
    sketch_query_free(&sketched);
    memory_free(sketch);

    struct heap heap;
    heap_init(&heap);
    struct vector_column *column = vector_column_new(&heap, &format, false);
    vector_column_put(column, &heap, 0, near, 1);
    struct vector_probe *probe = vector_probe_new(&format, query, false);
    struct vector_candidate candidate;
    EXPECT(seed, !scan_row(probe, column, 0, limit - fabsf(limit) / 20, &candidate));
    vector_probe_free(probe);
    vector_column_put(column, &heap, 0, NULL, 0);
    vector_column_free(column, &heap);
    heap_free_all(&heap);
}

START_TEST(sketches_reject_far_vectors_and_codes_reject_close_ones) {
    for_each_seed(SEEDS, far_vectors_are_rejected);
}
END_TEST

/* ---- memory ---- */

#define MODEL_ROWS 1000

static void relocate_in_steps(struct vector_column **column, struct heap *heap) {
    struct relocation relocation;
    relocation_init(&relocation, heap);
    relocation.scope = RELOCATE_ALL;
    do {
        relocation.work_left = 50;
    } while (!vector_column_relocate(column, &relocation));
    ck_assert_uint_gt(relocation.moved, 0);
    ck_assert_uint_eq(relocation.moved, relocation.visited);
    relocation_free(&relocation);
}

static void column_follows_model(uint64_t seed, struct random *random) {
    const struct vector_format format = {.dimensions = 1, .metric = VECTOR_L2};
    struct heap heap;
    heap_init(&heap);
    struct vector_column *column = vector_column_new(&heap, &format, true);
    const size_t empty_bytes = heap.used_bytes;
    size_t counts[MODEL_ROWS] = {0};
    uint32_t rows[MODEL_ROWS];
    for (int i = 0; i < 2 * MODEL_ROWS; i++) {
        const uint32_t row = (uint32_t)random_below(random, 1 + random_below(random, MODEL_ROWS));
        counts[row] = random_below(random, 3);
        vector_column_put(column, &heap, row, (float[]){(float)row + 1, (float)row}, counts[row]);
        rows[i % MODEL_ROWS] = (uint32_t)i % MODEL_ROWS;
    }
    relocate_in_steps(&column, &heap);
    struct vector_probe *probe = vector_probe_new(&format, (float[]){0}, false);
    struct vector_candidate candidates[MODEL_ROWS];
    const size_t found = vector_probe_scan(probe, column, rows, MODEL_ROWS, INFINITY, candidates);
    size_t next = 0;
    for (uint32_t row = 0; row < MODEL_ROWS; row++) {
        size_t count;
        const float *floats = vector_column_floats(column, row, &count);
        EXPECT(seed, count == counts[row]);
        if (count != 0) {
            const float exact = vector_probe_distance(probe, floats, count);
            EXPECT(seed, sqrtf(exact) == (float)(row + 2 - count));
            EXPECT(seed, next < found && candidates[next].row == row);
            EXPECT(seed, candidates[next].low <= exact);
            next++;
        }
        const size_t bytes = heap.used_bytes;
        vector_column_put(column, &heap, row, NULL, 0);
        EXPECT(seed, (heap.used_bytes < bytes) == (count != 0));
        /* With a sanitizer, the heap has no slabs, and does not round sizes up to its classes. */
        EXPECT(seed, !heap_is_small(1) || vector_column_bytes(column) == heap.used_bytes);
    }
    EXPECT(seed, next == found && heap.used_bytes == empty_bytes);
    vector_probe_free(probe);
    vector_column_free(column, &heap);
    heap_free_all(&heap);
}

START_TEST(column_keeps_its_rows_through_relocation_and_frees_each_removed_one) {
    for_each_seed(10, column_follows_model);
}
END_TEST

START_TEST(work_grows_with_the_vectors_of_a_row) {
    const struct vector_format format = {.dimensions = 1, .metric = VECTOR_L2};
    const float vectors[9] = {0};
    struct heap heap;
    heap_init(&heap);
    struct vector_column *column = vector_column_new(&heap, &format, false);
    struct vector_probe *probe = vector_probe_new(&format, vectors, false);
    const uint32_t work = vector_probe_work(probe, column);
    vector_column_put(column, &heap, 0, vectors, 9);
    vector_column_put(column, &heap, 1, vectors, 1);
    ck_assert(work > 0 && vector_probe_work(probe, column) == 5 * work);
    vector_column_put(column, &heap, 0, NULL, 0);
    ck_assert_uint_eq(vector_probe_work(probe, column), work);
    vector_column_put(column, &heap, 1, NULL, 0);
    vector_probe_free(probe);
    vector_column_free(column, &heap);
    heap_free_all(&heap);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        kernels_of_every_instruction_set_match_their_definitions,
        distances_are_those_of_redis,
        distances_have_the_same_bits_on_every_cpu,
        row_at_the_limit_is_a_candidate_whose_bounds_hold,
        dot_product_of_the_longest_codes_does_not_overflow,
        sketches_reject_far_vectors_and_codes_reject_close_ones,
        column_keeps_its_rows_through_relocation_and_frees_each_removed_one,
        work_grows_with_the_vectors_of_a_row,
    };
    return unit_run(unit_suite("vector_column", tests, UNIT_COUNT(tests)));
}
