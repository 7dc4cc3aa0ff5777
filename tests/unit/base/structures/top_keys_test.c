#include "base/structures/top_keys.h"

#include "base/random.h"

#include "tests/unit/unit.h"

static struct top_key key_of(uint64_t hash, const char *name, double count) {
    return (struct top_key){.hash = hash, .name = span_of_string(name), .count = count};
}

static void add(struct top_keys *top, struct top_key key) {
    top_keys_add(top, &key);
}

static double count_of(const struct top_keys *top, uint64_t hash) {
    return top_keys_count(top, &(struct top_key){.hash = hash});
}

START_TEST(few_keys_are_counted_exactly_and_listed_heaviest_first) {
    struct top_keys *top = top_keys_new(16, 4);
    add(top, key_of(1, "one", 5));
    add(top, key_of(2, "", 7));
    add(top, key_of(3, "longer", 6));
    add(top, key_of(4, "four", 1));
    add(top, key_of(1, "one", 4));
    struct top_key keys[3];
    ck_assert_uint_eq(top_keys_list(top, keys, 3), 3);
    ck_assert(span_is(keys[0].name, "one") && keys[0].count == 9 && !keys[0].is_cut);
    ck_assert(keys[1].name.length == 0 && keys[1].count == 7);
    ck_assert(span_is(keys[2].name, "long") && keys[2].is_cut);
    ck_assert(count_of(top, 5) == 0);
    ck_assert(top_keys_count(top, &(struct top_key){.hash = 1, .database = 1}) == 0);
    top_keys_free(top);
}
END_TEST

START_TEST(a_key_that_gets_heavy_late_is_found_among_many_light_ones) {
    struct top_keys *top = top_keys_new(256, 8);
    struct random random;
    random_seed(&random, 1);
    for (int i = 0; i < 200000; i++) {
        const bool is_heavy = i >= 100000 && i % 100 == 0;
        add(top, key_of(is_heavy ? 7 : random_next(&random), is_heavy ? "heavy" : "light", 1));
    }
    struct top_key keys[2];
    ck_assert_uint_eq(top_keys_list(top, keys, 2), 2);
    ck_assert(span_is(keys[0].name, "heavy"));
    ck_assert(keys[0].count >= 950 && keys[0].count <= 1000);
    ck_assert(keys[1].count == 1);
    top_keys_free(top);
}
END_TEST

START_TEST(tables_merge_fade_and_empty) {
    struct top_keys *one = top_keys_new(8, 8);
    struct top_keys *other = top_keys_new(16, 8);
    add(one, key_of(1, "a", 2));
    add(other, key_of(1, "a", 6));
    add(other, key_of(2, "b", 4));
    top_keys_merge(one, other);
    top_keys_scale(one, 0.5);
    ck_assert(count_of(one, 1) == 4 && count_of(one, 2) == 2);
    top_keys_scale(one, 0);
    struct top_key key;
    ck_assert_uint_eq(top_keys_list(one, &key, 1), 0);
    top_keys_free(one);
    top_keys_free(other);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        few_keys_are_counted_exactly_and_listed_heaviest_first,
        a_key_that_gets_heavy_late_is_found_among_many_light_ones,
        tables_merge_fade_and_empty,
    };
    return unit_run(unit_suite("top_keys", tests, UNIT_COUNT(tests)));
}
