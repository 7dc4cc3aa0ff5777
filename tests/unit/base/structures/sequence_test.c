#include "base/structures/sequence.h"

#include "base/compare.h"
#include "base/memory.h"
#include "base/random.h"
#include "base/structures/sorted_search.h"

#include "tests/unit/unit.h"

#include <signal.h>
#include <string.h>

/* ck_assert() is too slow for what runs a million times. */
#define REQUIRE(fact)                                                                              \
    do {                                                                                           \
        if (!(fact)) {                                                                             \
            ck_abort_msg("not so: %s", #fact);                                                     \
        }                                                                                          \
    } while (0)

/* ---- a sequence beside an array that says what should be in it ---- */

/* An element is its number, in big endian bytes, behind which bytes that follow from it fill its
 * length up. */
#define NUMBER_BYTES sizeof(uint64_t)
#define LONGEST_BYTES 3000

struct model {
    uint64_t *numbers;
    uint64_t count;
};

struct fixture {
    struct heap heap;
    struct sequence_context context;
    struct sequence sequence;
    struct model model;
    struct random random;
};

static const struct sequence_kind strings = {.leaf_bytes = 1012};
static const struct sequence_kind small_leaves = {.leaf_bytes = 64};

static uint64_t number_of(struct span element) {
    uint64_t number = 0;
    for (size_t i = 0; i < NUMBER_BYTES; i++) {
        number = number << 8 | (unsigned char)element.bytes[i];
    }
    return number;
}

/* So that many are equal. */
static uint64_t coarse_hint(struct span element) {
    return number_of(element) / 64;
}

static const struct sequence_kind numbers = {
    .leaf_bytes = 500, .element_bytes = NUMBER_BYTES, .hint = coarse_hint};
static const struct sequence_kind ordered_strings = {.leaf_bytes = 1012, .hint = coarse_hint};

static const struct sequence_kind *const kinds[] = {&strings, &small_leaves, &numbers,
                                                    &ordered_strings};

static size_t length_of(const struct sequence_kind *kind, uint64_t number) {
    if (kind->element_bytes != 0) {
        return kind->element_bytes;
    }
    return NUMBER_BYTES + (number % 50 == 0 ? number % LONGEST_BYTES : number % 12);
}

static struct span element_of(const struct sequence_kind *kind, uint64_t number,
                              char bytes[NUMBER_BYTES + LONGEST_BYTES]) {
    size_t length = length_of(kind, number);
    memset(bytes, (int)(number % 251), length);
    for (size_t i = 0; i < NUMBER_BYTES; i++) {
        bytes[i] = (char)(number >> (8 * (NUMBER_BYTES - 1 - i)));
    }
    return span_of(bytes, length);
}

static void fixture_open(struct fixture *fixture, const struct sequence_kind *kind, uint64_t most) {
    *fixture = (struct fixture){.sequence = SEQUENCE_EMPTY};
    heap_init(&fixture->heap);
    fixture->context = (struct sequence_context){.kind = kind, .heap = &fixture->heap};
    fixture->model.numbers = memory_alloc(most * sizeof(uint64_t));
    random_seed(&fixture->random, 7);
}

static void free_all(struct fixture *fixture, struct sequence *sequence) {
    size_t elements = 10;
    while (!sequence_free(sequence, &fixture->context, &elements)) {
        REQUIRE(elements == 0);
        elements = 10;
    }
}

static void fixture_close(struct fixture *fixture) {
    free_all(fixture, &fixture->sequence);
    ck_assert_uint_eq(fixture->heap.used_bytes, 0);
    heap_free_all(&fixture->heap);
    memory_free(fixture->model.numbers);
}

static void insert(struct fixture *fixture, uint64_t index, uint64_t number) {
    char bytes[NUMBER_BYTES + LONGEST_BYTES];
    struct sequence_element element = {.bytes = element_of(fixture->context.kind, number, bytes)};
    struct model *model = &fixture->model;
    REQUIRE(sequence_insert(&fixture->sequence, &fixture->context, index, &element));
    memmove(model->numbers + index + 1, model->numbers + index,
            (model->count - index) * sizeof(uint64_t));
    model->numbers[index] = number;
    model->count++;
}

static void remove_some(struct fixture *fixture, uint64_t index, uint64_t count) {
    struct model *model = &fixture->model;
    struct sequence removed = SEQUENCE_EMPTY;
    sequence_remove(&fixture->sequence, &fixture->context, index, count, &removed);
    free_all(fixture, &removed);
    memmove(model->numbers + index, model->numbers + index + count,
            (model->count - index - count) * sizeof(uint64_t));
    model->count -= count;
}

static void check(const struct fixture *fixture, const struct sequence *sequence,
                  const struct model *model) {
    const struct sequence_kind *kind = fixture->context.kind;
    struct sequence_run run = {.count = 0};
    char bytes[NUMBER_BYTES + LONGEST_BYTES];
    REQUIRE(sequence->count == model->count);
    for (uint64_t i = 0; i < model->count; i++) {
        if (i - run.first >= run.count) {
            sequence_read(sequence, kind, i, &run);
            REQUIRE(run.first == i && run.count > 0);
        }
        struct span element = sequence_run_element(&run, i).bytes;
        REQUIRE(span_equal(element, element_of(kind, model->numbers[i], bytes)));
    }
}

static void check_one(struct fixture *fixture) {
    if (fixture->model.count == 0) {
        return;
    }
    char bytes[NUMBER_BYTES + LONGEST_BYTES];
    uint64_t index = random_next(&fixture->random) % fixture->model.count;
    struct sequence_element element =
        sequence_get(&fixture->sequence, fixture->context.kind, index);
    REQUIRE(span_equal(element.bytes,
                       element_of(fixture->context.kind, fixture->model.numbers[index], bytes)));
}

/* Grows to about so many, then shrinks, by changes of all sorts. */
static void change(struct fixture *fixture, uint64_t most, uint64_t steps) {
    struct random *random = &fixture->random;
    struct model *model = &fixture->model;
    for (uint64_t i = 0; i < steps; i++) {
        uint64_t draw = random_next(random);
        bool grows = model->count < most && (i * 2 < steps ? draw % 4 != 0 : draw % 4 == 0);
        uint64_t place = random_next(random) % (model->count + 1);
        place = draw % 16 < 4 ? 0 : draw % 16 < 8 ? model->count : place;
        if (grows) {
            insert(fixture, place, random_next(random) % 100000);
        } else if (model->count > 0 && draw % 64 == 5) {
            uint64_t count = random_next(random) % (model->count - place + 1);
            remove_some(fixture, place, count / (1 + random_next(random) % 64));
        } else if (place < model->count) {
            remove_some(fixture, place, 1);
        }
        check_one(fixture);
    }
}

START_TEST(sequence_is_an_array_under_random_changes) {
    struct fixture fixture;
    fixture_open(&fixture, kinds[_i], 3000);
    for (int round = 0; round < 6; round++) {
        change(&fixture, 2500, 8000);
        check(&fixture, &fixture.sequence, &fixture.model);
    }
    fixture_close(&fixture);
}
END_TEST

START_TEST(sequence_that_is_held_stays_what_it_was) {
    enum { HELD = 4 };
    struct fixture fixture;
    struct sequence held[HELD] = {SEQUENCE_EMPTY};
    struct model models[HELD] = {{.numbers = NULL}};
    fixture_open(&fixture, kinds[_i], 3000);
    for (unsigned round = 0; round < 40; round++) {
        change(&fixture, 2500, 500);
        check(&fixture, &held[round % HELD], &models[round % HELD]);
        free_all(&fixture, &held[round % HELD]);
        memory_free(models[round % HELD].numbers);
        held[round % HELD] = sequence_hold(&fixture.sequence);
        models[round % HELD] =
            (struct model){.numbers = memory_alloc((fixture.model.count + 1) * sizeof(uint64_t)),
                           .count = fixture.model.count};
        memcpy(models[round % HELD].numbers, fixture.model.numbers,
               fixture.model.count * sizeof(uint64_t));
    }
    ck_assert_uint_gt(fixture.context.copied_bytes, 0);
    for (unsigned i = 0; i < HELD; i++) {
        check(&fixture, &held[i], &models[i]);
        free_all(&fixture, &held[i]);
        memory_free(models[i].numbers);
    }
    fixture_close(&fixture);
}
END_TEST

/* Appends up to 200 elements in one call. */
static void append_some(struct fixture *fixture) {
    enum { MOST = 200 };
    static char bytes[MOST][NUMBER_BYTES + LONGEST_BYTES];
    struct span spans[MOST];
    const size_t count = random_below(&fixture->random, MOST + 1);
    for (size_t i = 0; i < count; i++) {
        const uint64_t number = random_below(&fixture->random, 100000);
        spans[i] = element_of(fixture->context.kind, number, bytes[i]);
        fixture->model.numbers[fixture->model.count++] = number;
    }
    REQUIRE(sequence_append(&fixture->sequence, &fixture->context, spans, count));
}

START_TEST(sequence_appends_many_strings_without_changing_a_held_copy) {
    struct fixture fixture;
    fixture_open(&fixture, kinds[_i], 30000);
    for (int round = 0; round < 100; round++) {
        struct sequence held = sequence_hold(&fixture.sequence);
        const struct model before = fixture.model;
        append_some(&fixture);
        check(&fixture, &held, &before);
        free_all(&fixture, &held);
        /* Removing the last element relies on the offset that the leaf keeps. */
        if (fixture.model.count > 0) {
            remove_some(&fixture, fixture.model.count - 1, 1);
        }
        check(&fixture, &fixture.sequence, &fixture.model);
    }
    size_t bytes = 0;
    for (uint64_t i = 0; i < fixture.model.count; i++) {
        bytes += length_of(kinds[_i], fixture.model.numbers[i]);
    }
    ck_assert_uint_ge(sequence_bytes(&fixture.sequence), bytes + fixture.model.count);
    ck_assert_uint_le(sequence_bytes(&fixture.sequence), bytes + 2 * fixture.model.count);
    fixture_close(&fixture);
}
END_TEST

static uint64_t first_word(const void *record) {
    return *(const uint64_t *)record;
}

START_TEST(sorted_search_counts_the_lower_keys_at_every_size) {
    enum { MOST = 140 };
    uint64_t records[MOST][2];
    for (uint64_t i = 0; i < MOST; i++) {
        records[i][0] = i / 2; /* each key twice */
    }
    for (size_t count = 0; count <= MOST; count++) {
        const struct sorted_records array = {
            .first = records, .count = count, .record_bytes = sizeof(records[0])};
        for (uint64_t key = 0; key <= MOST; key++) {
            REQUIRE(sorted_search(array, first_word, key) == (2 * key < count ? 2 * key : count));
        }
    }
}
END_TEST

static int compare(const void *context, struct span element) {
    uint64_t sought = *(const uint64_t *)context;
    uint64_t number = number_of(element);
    return COMPARE(sought, number);
}

static uint64_t find(const struct fixture *fixture, uint64_t number) {
    char bytes[NUMBER_BYTES + LONGEST_BYTES];
    struct sequence_sought sought = {
        .hint = coarse_hint(element_of(&numbers, number, bytes)),
        .compare = compare,
        .context = &number,
    };
    return sequence_find(&fixture->sequence, fixture->context.kind, &sought);
}

START_TEST(sequence_with_an_order_finds_the_first_that_is_not_before) {
    const struct sequence_kind *const ordered[] = {&numbers, &ordered_strings};
    struct fixture fixture;
    fixture_open(&fixture, ordered[_i], 20000);
    for (uint64_t i = 0; i < 40000; i++) {
        uint64_t number = random_next(&fixture.random) % 5000;
        uint64_t index = find(&fixture, number);
        const struct model *model = &fixture.model;
        REQUIRE(index == 0 || model->numbers[index - 1] < number);
        REQUIRE(index == model->count || model->numbers[index] >= number);
        if (i < 20000 && random_next(&fixture.random) % 3 != 0) {
            insert(&fixture, index, number);
        } else if (index < model->count) {
            remove_some(&fixture, index, 1);
        }
    }
    check(&fixture, &fixture.sequence, &fixture.model);
    fixture_close(&fixture);
}
END_TEST

START_TEST(sequence_filled_at_one_end_wastes_little) {
    struct fixture fixture;
    fixture_open(&fixture, &strings, 1);
    char bytes[] = "0123456789";
    struct sequence_element element = {.bytes = span_of_string(bytes)};
    const uint64_t count = 100000;
    for (uint64_t i = 0; i < count; i++) {
        uint64_t index = _i == 0 ? fixture.sequence.count : 0;
        REQUIRE(sequence_insert(&fixture.sequence, &fixture.context, index, &element));
    }
    /* A byte of length, and a tenth for everything else. */
    ck_assert_uint_lt(fixture.heap.used_bytes, count * 11 * 11 / 10);
    ck_assert_uint_gt(sequence_memory_bytes(&fixture.sequence, 0),
                      fixture.heap.used_bytes * 9 / 10);
    ck_assert_uint_lt(sequence_memory_bytes(&fixture.sequence, 5),
                      fixture.heap.used_bytes * 11 / 10);
    fixture_close(&fixture);
}
END_TEST

START_TEST(sequence_removes_all_but_the_ends_without_freeing_them) {
    struct fixture fixture;
    fixture_open(&fixture, &strings, 200000);
    for (uint64_t i = 0; i < 200000; i++) {
        insert(&fixture, i, i);
    }
    struct sequence removed = SEQUENCE_EMPTY;
    size_t before = fixture.heap.used_bytes;
    sequence_remove(&fixture.sequence, &fixture.context, 1, 199998, &removed);
    ck_assert_uint_eq(fixture.sequence.count, 2);
    ck_assert_uint_gt(removed.count, 190000);
    ck_assert_uint_gt(fixture.heap.used_bytes, before * 9 / 10);
    free_all(&fixture, &removed);
    ck_assert_uint_lt(fixture.heap.used_bytes, 4096);
    fixture_close(&fixture);
}
END_TEST

/* Whoever gathered them would go beyond what the root can count. */
START_TEST(sequence_takes_what_was_removed_before_for_a_mistake) {
    struct fixture fixture;
    fixture_open(&fixture, &strings, 200000);
    for (uint64_t i = 0; i < 200000; i++) {
        insert(&fixture, i, i);
    }
    struct sequence removed = SEQUENCE_EMPTY;
    sequence_remove(&fixture.sequence, &fixture.context, 0, 100000, &removed);
    ck_assert_ptr_nonnull(removed.root);
    sequence_remove(&fixture.sequence, &fixture.context, 0, 1, &removed);
}
END_TEST

START_TEST(sequence_refers_to_blocks_and_copies_none) {
    struct fixture fixture;
    fixture_open(&fixture, &strings, 1);
    struct block *block = block_try_new(BLOCK_BYTES_MIN);
    memset(block->bytes, 'x', BLOCK_BYTES_MIN);
    block->length = BLOCK_BYTES_MIN;
    struct sequence_element element = {.bytes = block_span(block), .block = block};
    ck_assert(sequence_insert(&fixture.sequence, &fixture.context, 0, &element));
    ck_assert_ptr_eq(sequence_get(&fixture.sequence, &strings, 0).block, block);
    ck_assert(block_is_shared(block));
    sequence_remove(&fixture.sequence, &fixture.context, 0, 1, NULL);
    ck_assert(!block_is_shared(block));
    block_release(block);
    fixture_close(&fixture);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("sequence");
    TCase *tcase = tcase_create("sequence");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(tcase, sequence_is_an_array_under_random_changes, 0, UNIT_COUNT(kinds));
    tcase_add_loop_test(tcase, sequence_that_is_held_stays_what_it_was, 0, UNIT_COUNT(kinds));
    tcase_add_loop_test(tcase, sequence_appends_many_strings_without_changing_a_held_copy, 0, 2);
    tcase_add_test(tcase, sorted_search_counts_the_lower_keys_at_every_size);
    tcase_add_loop_test(tcase, sequence_with_an_order_finds_the_first_that_is_not_before, 0, 2);
    tcase_add_loop_test(tcase, sequence_filled_at_one_end_wastes_little, 0, 2);
    tcase_add_test(tcase, sequence_removes_all_but_the_ends_without_freeing_them);
    tcase_add_test_raise_signal(tcase, sequence_takes_what_was_removed_before_for_a_mistake,
                                SIGABRT);
    tcase_add_test(tcase, sequence_refers_to_blocks_and_copies_none);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
