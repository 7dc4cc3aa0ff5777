#include "base/structures/intset.h"

#include "base/memory.h"
#include "base/random.h"

#include "tests/unit/unit.h"

#define NUMBERS_MAX 400

/* A set in a run of exactly its size, so that a sanitizer sees who leaves it. */
static unsigned char *empty(void) {
    const struct span bytes = INTSET_EMPTY_SPAN;
    return memory_copy(bytes.bytes, bytes.length);
}

/* False: the number was there. */
static bool add(unsigned char **set, int64_t number) {
    size_t index;
    if (intset_find(*set, number, &index)) {
        return false;
    }
    *set = memory_realloc(*set, intset_bytes_with(*set, number));
    intset_insert(*set, index, number);
    return true;
}

static bool take(unsigned char **set, int64_t number) {
    size_t index;
    if (!intset_find(*set, number, &index)) {
        return false;
    }
    intset_delete(*set, index);
    *set = memory_realloc(*set, intset_bytes(*set));
    return true;
}

static void expect_numbers(const unsigned char *set, const int64_t *numbers, size_t count) {
    ck_assert_uint_eq(intset_count(set), count);
    for (size_t i = 0; i < count; i++) {
        ck_assert_int_eq(intset_get(set, i), numbers[i]);
    }
}

START_TEST(intset_keeps_numbers_in_their_order_once) {
    unsigned char *set = empty();
    static const int64_t numbers[] = {5, -3, 5, 0, 32767, -32768};
    static const int64_t ordered[] = {-32768, -3, 0, 5, 32767};
    for (size_t i = 0; i < UNIT_COUNT(numbers); i++) {
        ck_assert_int_eq(add(&set, numbers[i]), i != 2);
    }
    expect_numbers(set, ordered, UNIT_COUNT(ordered));
    ck_assert_uint_eq(intset_bytes(set), INTSET_HEAD_BYTES + 5 * sizeof(int16_t));
    memory_free(set);
}
END_TEST

START_TEST(intset_becomes_wider_at_either_end_and_loses_nothing) {
    static const int64_t wide[] = {40000, -40000, INT64_MAX, INT64_MIN};
    for (size_t i = 0; i < UNIT_COUNT(wide); i++) {
        unsigned char *set = empty();
        ck_assert(add(&set, -1) && add(&set, 1) && add(&set, wide[i]));
        size_t width = i < 2 ? sizeof(int32_t) : sizeof(int64_t);
        ck_assert_uint_eq(intset_bytes(set), INTSET_HEAD_BYTES + 3 * width);
        const int64_t above[] = {-1, 1, wide[i]};
        const int64_t below[] = {wide[i], -1, 1};
        expect_numbers(set, wide[i] > 0 ? above : below, 3);
        memory_free(set);
    }
}
END_TEST

START_TEST(intset_finds_what_is_there_and_where_the_others_belong) {
    unsigned char *set = empty();
    for (int64_t i = 0; i < 100; i++) {
        add(&set, i * 2);
    }
    for (int64_t i = 0; i < 100; i++) {
        size_t index;
        ck_assert(intset_find(set, i * 2, &index));
        ck_assert_uint_eq(index, (size_t)i);
        ck_assert(!intset_find(set, i * 2 + 1, &index));
        ck_assert_uint_eq(index, (size_t)i + 1);
    }
    memory_free(set);
}
END_TEST

/* A flag for each number that may be there is the model. */
START_TEST(intset_is_a_set_whatever_comes_and_goes) {
    static const int64_t strides[] = {1, 1000, INT32_MAX, INT64_MAX / NUMBERS_MAX};
    for (size_t i = 0; i < UNIT_COUNT(strides); i++) {
        struct random random;
        unsigned char *set = empty();
        bool is_there[NUMBERS_MAX] = {false};
        size_t count = 0;
        random_seed(&random, i);
        for (int round = 0; round < 20000; round++) {
            size_t place = random_below(&random, NUMBERS_MAX);
            int64_t number = ((int64_t)place - NUMBERS_MAX / 2) * strides[i];
            bool adds = random_below(&random, 100) < (round / 2000 % 2 == 0 ? 70 : 30);
            ck_assert_int_eq(adds ? add(&set, number) : take(&set, number),
                             is_there[place] != adds);
            count += is_there[place] == adds ? 0 : adds ? 1 : (size_t)-1;
            is_there[place] = adds;
            ck_assert_uint_eq(intset_count(set), count);
            ck_assert(intset_is_valid(set, intset_bytes(set)));
        }
        memory_free(set);
    }
}
END_TEST

START_TEST(intset_from_outside_is_refused_when_it_is_none) {
    unsigned char *set = empty();
    add(&set, 1);
    add(&set, 2);
    add(&set, 3);
    size_t size = intset_bytes(set);
    ck_assert(intset_is_valid(set, size));
    ck_assert(!intset_is_valid(set, size - 1));
    ck_assert(!intset_is_valid(set, INTSET_HEAD_BYTES - 1));
    struct {
        size_t at;
        unsigned char byte;
    } const faults[] = {
        {0, 3},                       /* no such width */
        {0, 4},                       /* another one than the size tells */
        {4, 2},                       /* another count */
        {7, 0x80},                    /* a count that overflows the size */
        {INTSET_HEAD_BYTES, 2},       /* twice the same number */
        {INTSET_HEAD_BYTES + 4, 1},   /* out of order */
        {INTSET_HEAD_BYTES + 3, 0x80} /* likewise, by its sign */
    };
    for (size_t i = 0; i < UNIT_COUNT(faults); i++) {
        unsigned char *damaged = memory_copy(set, size);
        damaged[faults[i].at] = faults[i].byte;
        ck_assert_msg(!intset_is_valid(damaged, size), "fault %zu", i);
        memory_free(damaged);
    }
    memory_free(set);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        intset_keeps_numbers_in_their_order_once,
        intset_becomes_wider_at_either_end_and_loses_nothing,
        intset_finds_what_is_there_and_where_the_others_belong,
        intset_is_a_set_whatever_comes_and_goes,
        intset_from_outside_is_refused_when_it_is_none,
    };
    return unit_run(unit_suite("intset", tests, UNIT_COUNT(tests)));
}
