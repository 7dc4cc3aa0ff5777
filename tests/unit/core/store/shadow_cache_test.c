#include "core/store/shadow_cache.h"

#include "core/store/key_sample.h"
#include "tests/unit/core/store/cache_fixture.h"
#include "tests/unit/unit.h"

#define KEYS 1000

/* Reads the keys from `first` to before `end`, and returns the avoidable misses. */
static uint64_t avoidable_in(struct cache *cache, unsigned first, unsigned end) {
    cache->store->statistics.avoidable_misses = 0;
    cache->misses = 0;
    for (unsigned key = first; key < end; key++) {
        cache_read(cache, key);
    }
    return cache->store->statistics.avoidable_misses;
}

START_TEST(the_estimate_is_within_three_points_under_lru_lfu_and_adaptive) {
    const enum maxmemory_policy policies[] = {MAXMEMORY_ALLKEYS_ADAPTIVE, MAXMEMORY_ALLKEYS_LRU,
                                              MAXMEMORY_ALLKEYS_LFU};
    const unsigned requests = 50000;
    for (size_t i = 0; i < UNIT_COUNT(policies); i++) {
        struct cache cache;
        cache_open(&cache, policies[i], 3000);
        double estimate = cache_run_skewed(&cache, requests, true);
        estimate -= (double)cache.store->statistics.avoidable_misses;
        cache_close(&cache);
        cache_open(&cache, policies[i], 6000);
        ck_assert_double_eq_tol(estimate, cache_run_skewed(&cache, requests, true),
                                0.03 * requests);
        cache_close(&cache);
    }
}
END_TEST

START_TEST(the_sampling_rate_follows_the_size_of_the_cache) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_RANDOM, 20000);
    cache_scan(&cache, 0, 50000);
    ck_assert_double_eq_tol((double)avoidable_in(&cache, 0, 50000),
                            (double)store_keys(cache.store, 0), 2000);
    cache.limit_bytes /= 100;
    cache_scan(&cache, 50000, 53000);
    ck_assert_double_eq_tol((double)avoidable_in(&cache, 0, 53000),
                            (double)store_keys(cache.store, 0), 20);
    for (unsigned key = 52000; key < 53000; key++) {
        ck_assert_uint_le(avoidable_in(&cache, key, key + 1), 1);
    }
    cache_close(&cache);
}
END_TEST

START_TEST(large_values_are_tracked_individually_among_many_small_ones) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_LRU, 8000);
    for (unsigned key = 1; key <= 80000; key++) {
        cache.value_bytes = key % 1500 == 0 ? CACHE_VALUE_BYTES_MAX : 100;
        store_tick(cache.store, cache.store->now_ms + 10);
        cache_write(&cache, key);
    }
    uint64_t found = 0;
    for (unsigned key = 1500; key <= 80000; key += 1500) {
        const uint64_t weight = avoidable_in(&cache, key, key + 1);
        ck_assert_uint_le(weight, 1);
        found += weight;
    }
    /* Large values are half of the data, so about 20 of them fit. */
    ck_assert_uint_ge(found, 10);
    cache_close(&cache);
}
END_TEST

START_TEST(only_keys_that_more_memory_would_have_kept_count) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_ADAPTIVE, KEYS);
    cache.expiry_ms = FIXTURE_NOW_MS + 5000;
    cache_scan(&cache, 0, 1500);
    const uint64_t evicted = 1500 - store_keys(cache.store, 0);
    ck_assert_uint_eq(avoidable_in(&cache, 0, 9000), evicted);
    cache.database = 1;
    ck_assert_uint_eq(avoidable_in(&cache, 0, 1500), 0);
    cache.database = 0;
    store_tick(cache.store, cache.expiry_ms);
    ck_assert_uint_eq(avoidable_in(&cache, 0, 1500), 0);
    store_tick(cache.store, FIXTURE_NOW_MS);
    store_flush(cache.store, 0);
    ck_assert_uint_eq(avoidable_in(&cache, 0, 1500), 0);
    store_bury_step(cache.store, SIZE_MAX);
    cache_scan(&cache, 0, 1500);
    store_swap(cache.store, 0, 1);
    ck_assert_uint_eq(avoidable_in(&cache, 0, 1500), 0);
    cache_close(&cache);
}
END_TEST

START_TEST(a_sample_of_a_billion_keys_finds_exactly_its_records) {
    static struct key_sample sample;
    static uint64_t identities[KEY_SAMPLE_RECORDS_MAX];
    struct random random;
    random_seed(&random, 1);
    for (int i = 0; i < 3 * KEY_SAMPLE_RECORDS_MAX; i++) {
        if (sample.count == KEY_SAMPLE_RECORDS_MAX) {
            const uint32_t index = (uint32_t)random_below(&random, sample.count);
            ck_assert_uint_eq(key_sample_find(&sample, identities[index]), index);
            key_sample_remove(&sample, index);
            ck_assert_uint_eq(key_sample_find(&sample, identities[index]), KEY_SAMPLE_NONE);
            identities[index] = identities[sample.count];
        }
        const uint64_t identity = random_next(&random) >> 20;
        identities[key_sample_add(&sample, identity)] = identity;
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_estimate_is_within_three_points_under_lru_lfu_and_adaptive,
        the_sampling_rate_follows_the_size_of_the_cache,
        large_values_are_tracked_individually_among_many_small_ones,
        only_keys_that_more_memory_would_have_kept_count,
        a_sample_of_a_billion_keys_finds_exactly_its_records,
    };
    return unit_run(unit_suite("shadow_cache", tests, UNIT_COUNT(tests)));
}
