#include "core/store/capacity.h"

#include "tests/unit/unit.h"

static struct capacity node_of(uint64_t limit, uint64_t used, enum capacity_policy policy) {
    return (struct capacity){{.limit_bytes = limit, .policy = policy}, {.used_bytes = used}};
}

static struct capacity sessions(uint64_t limit, uint64_t used) {
    return node_of(limit, used, CAPACITY_EVICTS_VOLATILE);
}

START_TEST(data_fits_up_to_the_limit_and_on_a_node_without_one) {
    const struct capacity node = sessions(1000, 600);
    ck_assert_int_eq(capacity_judge(&node, 400).fit, CAPACITY_FITS);
    ck_assert_int_eq(capacity_judge(&node, 405).fit, CAPACITY_UNCERTAIN);
    ck_assert_int_eq(capacity_judge(&node, 420).fit, CAPACITY_EXCEEDED);
    ck_assert_uint_eq(capacity_judge(&node, 420).excess_bytes, 20);
    ck_assert_int_eq(capacity_judge(&(struct capacity){0}, UINT32_MAX).fit, CAPACITY_FITS);
}
END_TEST

START_TEST(an_excess_is_harmful_unless_the_node_is_a_cache) {
    struct capacity node = node_of(1000, 600, CAPACITY_REJECTS);
    ck_assert(capacity_judge(&node, 600).is_harmful);
    node.options.policy = CAPACITY_EVICTS_ANY;
    ck_assert(!capacity_judge(&node, 600).is_harmful);
    node = sessions(1000, 990);
    ck_assert(capacity_judge(&node, 600).is_harmful);
    node.usage.has_evicted = true;
    ck_assert(!capacity_judge(&node, 600).is_harmful);
    node.usage.used_bytes = 600;
    ck_assert(capacity_judge(&node, 600).is_harmful);
}
END_TEST

START_TEST(compression_and_tiered_storage_make_an_excess_uncertain) {
    struct capacity node = sessions(1000, 1000);
    node.usage.cold_free_bytes = 5000;
    ck_assert_int_eq(capacity_judge(&node, 5000).fit, CAPACITY_UNCERTAIN);
    ck_assert_int_eq(capacity_judge(&node, 5100).fit, CAPACITY_EXCEEDED);
    node.options.compresses = true;
    ck_assert_int_eq(capacity_judge(&node, 5100).fit, CAPACITY_UNCERTAIN);
    ck_assert(!capacity_judge(&node, 5100).is_harmful);
    node.usage.used_bytes = 1100;
    ck_assert_int_eq(capacity_judge(&node, 0).fit, CAPACITY_EXCEEDED);
}
END_TEST

START_TEST(compressed_data_grows_on_a_node_without_compression) {
    struct capacity source = sessions(1000, 800);
    source.options.compresses = true;
    source.usage.saved_bytes = 2400;
    const struct capacity empty = sessions(1000, 10);
    ck_assert_uint_eq(capacity_arrival_bytes(&source, 200, &empty), 800);
    ck_assert_uint_eq(capacity_arrival_bytes(&source, 200, &source), 200);
    ck_assert_int_eq(capacity_judge_copy(&empty, &source).fit, CAPACITY_EXCEEDED);
    ck_assert_int_eq(capacity_judge_copy(&source, &source).fit, CAPACITY_FITS);
}
END_TEST

START_TEST(only_a_real_shortage_makes_a_replica_worse) {
    const struct capacity small = sessions(1000, 1020);
    const struct capacity large = sessions(2000, 1020);
    const struct capacity twin = sessions(1010, 1000);
    struct capacity tiered = small;
    tiered.usage.cold_free_bytes = 5000;
    ck_assert(capacity_is_worse(&small, &large));
    ck_assert(capacity_is_worse(&small, &(struct capacity){0}));
    ck_assert(!capacity_is_worse(&large, &small));
    ck_assert(!capacity_is_worse(&small, &twin));
    ck_assert(!capacity_is_worse(&tiered, &large));
    const struct capacity uncompressed = sessions(1000, 3000);
    ck_assert(capacity_is_worse(&uncompressed, &twin));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        data_fits_up_to_the_limit_and_on_a_node_without_one,
        an_excess_is_harmful_unless_the_node_is_a_cache,
        compression_and_tiered_storage_make_an_excess_uncertain,
        compressed_data_grows_on_a_node_without_compression,
        only_a_real_shortage_makes_a_replica_worse,
    };
    return unit_run(unit_suite("capacity", tests, UNIT_COUNT(tests)));
}
