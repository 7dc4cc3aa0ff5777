#include "core/store/adaptive/adaptive.h"

#include "tests/unit/core/store/cache_fixture.h"
#include "tests/unit/unit.h"

#define KEYS 2000
#define OTHER 1000000 /* the first key that no load uses */

static struct usage usage_of(struct cache *cache, unsigned key) {
    struct place place = cache_place(cache, key);
    return usage_unpack(entry_access(place_entry(&place)), adaptive_now(cache->store->adaptive));
}

static void advance_clock(struct cache *cache, uint64_t ticks) {
    cache->keyspace->adaptive_clock.steps += ticks * ADAPTIVE_TICK_STEPS;
}

/* Uses the first `count` keys many times. */
static void heat(struct cache *cache, unsigned count) {
    for (int i = 0; i < 40; i++) {
        cache_scan(cache, 0, count);
    }
}

static unsigned skewed_misses(enum maxmemory_policy policy, bool mixes_sizes) {
    struct cache cache;
    cache_open(&cache, policy, KEYS);
    const unsigned misses = cache_run_skewed(&cache, 40000, mixes_sizes);
    cache_close(&cache);
    return misses;
}

/* ---- loads ---- */

START_TEST(a_skewed_load_misses_less_than_under_lru_and_lfu) {
    for (int mixes = 0; mixes < 2; mixes++) {
        const unsigned misses = skewed_misses(MAXMEMORY_ALLKEYS_ADAPTIVE, mixes);
        const unsigned percent = mixes ? 85 : 98;
        ck_assert_uint_lt(misses, skewed_misses(MAXMEMORY_ALLKEYS_LRU, mixes) * percent / 100);
        ck_assert_uint_lt(misses, skewed_misses(MAXMEMORY_ALLKEYS_LFU, mixes) * percent / 100);
    }
}
END_TEST

START_TEST(hot_keys_survive_a_scan_of_ten_times_the_memory) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_ADAPTIVE, KEYS);
    heat(&cache, KEYS / 2);
    cache_scan(&cache, OTHER, OTHER + 10 * KEYS);
    ck_assert_uint_gt(cache_count(&cache, 0, KEYS / 2), KEYS / 2 * 9 / 10);
    cache_close(&cache);
}
END_TEST

START_TEST(a_loop_of_twice_the_memory_gets_most_of_the_possible_hits) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_ADAPTIVE, KEYS);
    for (int i = 0; i < 5; i++) {
        cache_scan(&cache, 0, 2 * KEYS);
    }
    ck_assert_uint_gt(cache_scan(&cache, 0, 2 * KEYS), KEYS * 8 / 10);
    cache_close(&cache);
}
END_TEST

START_TEST(a_new_working_set_replaces_one_that_was_hot) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_ADAPTIVE, KEYS);
    const unsigned count = KEYS * 8 / 10;
    heat(&cache, count);
    for (unsigned i = 0; i < 8 * count; i++) {
        cache_use(&cache, OTHER + (unsigned)random_below(&cache.random, count));
    }
    ck_assert_uint_gt(cache_count(&cache, OTHER, OTHER + count), count * 9 / 10);
    cache_close(&cache);
}
END_TEST

START_TEST(the_latest_writes_stay_although_new_keys_are_never_read) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_ADAPTIVE, KEYS);
    heat(&cache, KEYS * 9 / 10);
    for (unsigned key = OTHER; key < OTHER + 3 * KEYS; key++) {
        cache.value_bytes = key % 100 == 0 ? 100000 : 1000;
        cache_write(&cache, key);
        cache_use(&cache, key % KEYS);
        ck_assert(key < OTHER + 2 || cache_count(&cache, key - 2, key + 1) == 3);
    }
    cache_close(&cache);
}
END_TEST

START_TEST(a_large_value_stays_exactly_while_it_is_in_steady_use) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_ADAPTIVE, KEYS);
    for (int i = 0; i < 40; i++) {
        cache.value_bytes = CACHE_VALUE_BYTES_MAX;
        ck_assert(cache_use(&cache, OTHER) || i < 5);
        cache.value_bytes = 1000;
        cache_run_skewed(&cache, 500, false);
    }
    cache_run_skewed(&cache, 4 * KEYS, false);
    ck_assert(!cache_read(&cache, OTHER));
    cache_close(&cache);
}
END_TEST

#define SESSIONS 40
#define SESSION (2 * OTHER) /* the first one */

/* Writes `count` keys from `first` on, and optionally reads each one at once. */
static void create(struct cache *cache, unsigned first, unsigned count, bool reads) {
    for (unsigned key = first; key < first + count; key++) {
        cache_write(cache, key);
        ck_assert(!reads || cache_read(cache, key));
    }
}

/* Fills the cache with pages that are read once, starts a crawler, and creates larger sessions. */
static void log_in_during_a_crawl(struct cache *cache, bool crawler_reads) {
    cache->expiry_ms = 2 * FIXTURE_NOW_MS;
    for (unsigned key = 100; key < KEYS * 5 / 4; key++) {
        cache_write(cache, key);
        cache_read(cache, key - 100);
    }
    create(cache, OTHER - KEYS, KEYS / 2, crawler_reads);
    cache->value_bytes *= 2;
    create(cache, SESSION, SESSIONS, true);
    cache->value_bytes /= 2;
}

START_TEST(sessions_that_were_just_read_outlive_dead_pages) {
    for (int variant = 0; variant < 4; variant++) {
        const bool crawler_reads = variant % 2 == 1;
        struct cache cache;
        cache_open(&cache, variant < 2 ? MAXMEMORY_ALLKEYS_ADAPTIVE : MAXMEMORY_VOLATILE_ADAPTIVE,
                   KEYS);
        log_in_during_a_crawl(&cache, crawler_reads);
        create(&cache, SESSION, SESSIONS / 2, false); /* An update keeps the protection. */
        create(&cache, OTHER, KEYS / 8, crawler_reads);
        ck_assert_uint_eq(cache_count(&cache, SESSION, SESSION + SESSIONS), SESSIONS);
        /* Afterwards, the sessions do not count as part of a scan that only writes. */
        create(&cache, OTHER + KEYS, KEYS, false);
        ck_assert(crawler_reads || cache_count(&cache, SESSION, SESSION + SESSIONS) > SESSIONS / 2);
        cache_close(&cache);
    }
}
END_TEST

START_TEST(new_keys_wait_for_their_first_read_during_a_scan) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_ADAPTIVE, KEYS);
    log_in_during_a_crawl(&cache, false);
    create(&cache, OTHER + KEYS, KEYS, false);
    cache.value_bytes *= 4;
    create(&cache, OTHER, KEYS / 32, false);
    ck_assert_uint_eq(cache_count(&cache, OTHER, OTHER + KEYS / 32), KEYS / 32);
    cache_close(&cache);
}
END_TEST

START_TEST(sessions_stay_protected_on_a_promoted_replica) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_ADAPTIVE, KEYS);
    struct cache replica;
    cache_open(&replica, MAXMEMORY_ALLKEYS_ADAPTIVE, KEYS);
    cache.replica = &replica;
    log_in_during_a_crawl(&cache, false);
    cache_settle(&replica);
    create(&replica, OTHER, KEYS / 8, false);
    ck_assert_uint_eq(cache_count(&replica, SESSION, SESSION + SESSIONS), SESSIONS);
    cache_close(&replica);
    cache_close(&cache);
}
END_TEST

START_TEST(a_scan_does_not_displace_keys_in_steady_use) {
    for (int reads = 0; reads < 2; reads++) {
        struct cache cache;
        cache_open(&cache, MAXMEMORY_ALLKEYS_ADAPTIVE, KEYS);
        const unsigned count = KEYS * 9 / 10;
        cache_scan(&cache, 0, KEYS);
        cache.limit_bytes = cache.store->heap.used_bytes;
        for (unsigned i = 0; i < 6 * KEYS; i++) {
            create(&cache, OTHER + i, 1, reads);
            cache_scan(&cache, 2 * i % count, 2 * i % count + 2);
        }
        ck_assert_uint_gt(cache_count(&cache, 0, count), count * 97 / 100);
        cache_close(&cache);
    }
}
END_TEST

START_TEST(a_database_of_hot_keys_does_not_pay_for_another_one) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_ADAPTIVE, KEYS);
    heat(&cache, KEYS / 2);
    cache.database = 1;
    cache_scan(&cache, 0, 3 * KEYS);
    cache.database = 0;
    ck_assert_uint_gt(cache_count(&cache, 0, KEYS / 2), KEYS / 2 * 95 / 100);
    cache_close(&cache);
}
END_TEST

START_TEST(the_volatile_policy_evicts_neither_persistent_nor_new_keys) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_VOLATILE_ADAPTIVE, KEYS);
    const unsigned persistent = KEYS * 9 / 10;
    cache_scan(&cache, 0, persistent);
    cache.expiry_ms = 2 * FIXTURE_NOW_MS;
    for (unsigned key = OTHER; key < OTHER + 5 * KEYS; key++) {
        cache_write(&cache, key);
        ck_assert(cache_read(&cache, key));
    }
    ck_assert_uint_eq(cache_count(&cache, 0, persistent), persistent);
    cache_close(&cache);
}
END_TEST

START_TEST(the_volatile_policy_resists_a_scan_when_few_keys_have_a_ttl) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_VOLATILE_ADAPTIVE, 50000);
    cache_scan(&cache, OTHER, OTHER + 40000);
    cache.limit_bytes = cache.store->heap.used_bytes * 41 / 40;
    cache.expiry_ms = 2 * FIXTURE_NOW_MS;
    heat(&cache, 200);
    cache_scan(&cache, 200, 3000);
    ck_assert_uint_gt(cache_count(&cache, 0, 200), 180);
    cache_close(&cache);
}
END_TEST

START_TEST(a_key_keeps_its_counter_when_it_is_replaced_or_returns_after_expiry) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_ADAPTIVE, KEYS);
    cache_scan(&cache, OTHER, OTHER + 2 * KEYS);
    for (int i = 0; i < 4; i++) {
        advance_clock(&cache, 100);
        cache_use(&cache, 1);
    }
    cache_write(&cache, 1);
    ck_assert_uint_eq(usage_of(&cache, 1).counter, 3);
    cache_apply(&cache, cache_place(&cache, 1),
                &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_EXPIRED_ID});
    cache_write(&cache, 1);
    ck_assert_uint_eq(usage_of(&cache, 1).counter, 4);
    cache_close(&cache);
}
END_TEST

START_TEST(ghosts_follow_the_number_of_keys) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_ADAPTIVE, 5000);
    const struct ghosts *ghosts = &cache.store->adaptive->ghosts;
    cache_scan(&cache, 0, 15000);
    ck_assert_uint_gt(ghosts->size_bytes, store_keys(cache.store, 0));
    ck_assert_uint_lt(ghosts->size_bytes, 3 * store_keys(cache.store, 0));
    store_flush(cache.store, 0);
    adaptive_review(cache.store);
    ck_assert_uint_eq(ghosts->size_bytes, 0);
    cache_close(&cache);
}
END_TEST

START_TEST(the_model_learns_when_keys_are_reused) {
    static struct hit_model model;
    struct random random;
    random_seed(&random, 1);
    hit_model_init(&model, 0);
    const uint32_t period = 1000;
    for (uint32_t now = 0; now < 20 * period; now++) {
        const uint64_t identity = key_identity(0, now % period + 1);
        hit_model_end(&model, identity, now, true);
        hit_model_begin(&model, identity, usage_pack((struct usage){.counter = 1}, now), &random);
        if (hit_model_is_due(&model, now)) {
            hit_model_update(&model, now, period);
        }
    }
    /* Age groups blur the period, but a key that is about to be reused is clearly cheaper. */
    const float early = hit_model_cost(&model, (struct usage){.counter = 1, .age = 64});
    ck_assert(early > 0.9F * (float)period && early < 2.0F * (float)period);
    ck_assert_float_lt(hit_model_cost(&model, (struct usage){.counter = 1, .age = 900}), early / 3);
}
END_TEST

/* ---- rebasing ---- */

START_TEST(a_promoted_replica_keeps_the_keys_that_were_hot_on_its_primary) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_ADAPTIVE, KEYS);
    struct cache replica;
    cache_open(&replica, MAXMEMORY_ALLKEYS_ADAPTIVE, KEYS);
    cache.replica = &replica;
    cache_run_skewed(&cache, 40000, false);
    cache.replica = NULL;
    /* Evictions can begin before the sweep has corrected all keys. */
    ck_assert(rebase_step(replica.store, false));
    const unsigned hot_keys = cache_count(&replica, 0, 256);
    replica.limit_bytes = cache.limit_bytes * 9 / 10;
    cache_evict(&replica);
    ck_assert_uint_ge(cache_count(&replica, 0, 256), hot_keys - 2);
    replica.limit_bytes = cache.limit_bytes;
    replica.random = cache.random;
    const unsigned undisturbed = cache_run_skewed(&cache, 2 * KEYS, false);
    ck_assert_uint_lt(cache_run_skewed(&replica, 2 * KEYS, false), undisturbed * 11 / 10);
    cache_close(&replica);
    cache_close(&cache);
}
END_TEST

START_TEST(portable_bits_keep_counter_and_age_on_another_clock) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_ADAPTIVE, KEYS);
    for (uint32_t age = 0; age <= USAGE_AGE_MAX; age += age / 9 + 1) {
        const struct usage usage = {.counter = age % USAGE_COUNTERS, .age = age};
        const uint32_t bits =
            rebase_export(cache.store, usage_pack(usage, adaptive_now(cache.store->adaptive)));
        ck_assert_uint_eq(bits >> 3, 0x1fffff - usage_age_group(age));
        advance_clock(&cache, 77777);
        const struct usage read =
            usage_unpack(rebase_import(cache.store, bits), adaptive_now(cache.store->adaptive));
        ck_assert_uint_eq(read.counter, usage.counter);
        ck_assert(read.age <= age && read.age + read.age / 4 + 4 > age);
    }
    cache_close(&cache);
}
END_TEST

START_TEST(a_change_of_policy_converts_every_key) {
    for (int is_lfu = 0; is_lfu < 2; is_lfu++) {
        struct cache cache;
        cache_open(&cache, is_lfu ? MAXMEMORY_ALLKEYS_LFU : MAXMEMORY_ALLKEYS_LRU, 6000);
        cache_scan(&cache, KEYS, 2 * KEYS);
        store_tick(cache.store, FIXTURE_NOW_MS + 600000);
        heat(&cache, KEYS);
        cache_set_policy(&cache, MAXMEMORY_ALLKEYS_ADAPTIVE);
        cache_scan(&cache, OTHER, OTHER + 1); /* while the sweep runs */
        cache_settle(&cache);
        ck_assert_uint_eq(usage_of(&cache, OTHER).age, 0);
        for (unsigned key = 0; key < KEYS; key++) {
            ck_assert_uint_lt(usage_of(&cache, key).age, usage_of(&cache, KEYS + key).age);
            ck_assert_int_eq(usage_of(&cache, key).counter > 0, is_lfu);
        }
        cache_set_policy(&cache, MAXMEMORY_ALLKEYS_LRU);
        cache_settle(&cache);
        for (unsigned key = 0; key < 2 * KEYS; key++) {
            struct place place = cache_place(&cache, key);
            ck_assert_uint_eq(store_idle_seconds(cache.store, place_entry(&place)), 0);
        }
        cache_close(&cache);
    }
}
END_TEST

START_TEST(an_idle_key_never_looks_young_when_the_clock_wraps) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_ADAPTIVE, 20000);
    cache.value_bytes = 1;
    cache_scan(&cache, 0, 10000);
    for (unsigned ticks = 1000; ticks < 3 * USAGE_TIME_MASK; ticks += 1000) {
        advance_clock(&cache, 1000);
        cache_settle(&cache);
        ck_assert_uint_ge(usage_of(&cache, ticks % 9973).age,
                          ticks < USAGE_AGE_MAX ? ticks : USAGE_AGE_MAX);
    }
    cache_close(&cache);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_skewed_load_misses_less_than_under_lru_and_lfu,
        hot_keys_survive_a_scan_of_ten_times_the_memory,
        a_loop_of_twice_the_memory_gets_most_of_the_possible_hits,
        a_new_working_set_replaces_one_that_was_hot,
        the_latest_writes_stay_although_new_keys_are_never_read,
        a_large_value_stays_exactly_while_it_is_in_steady_use,
        sessions_that_were_just_read_outlive_dead_pages,
        new_keys_wait_for_their_first_read_during_a_scan,
        sessions_stay_protected_on_a_promoted_replica,
        a_scan_does_not_displace_keys_in_steady_use,
        a_database_of_hot_keys_does_not_pay_for_another_one,
        the_volatile_policy_evicts_neither_persistent_nor_new_keys,
        the_volatile_policy_resists_a_scan_when_few_keys_have_a_ttl,
        a_key_keeps_its_counter_when_it_is_replaced_or_returns_after_expiry,
        ghosts_follow_the_number_of_keys,
        the_model_learns_when_keys_are_reused,
        a_promoted_replica_keeps_the_keys_that_were_hot_on_its_primary,
        portable_bits_keep_counter_and_age_on_another_clock,
        a_change_of_policy_converts_every_key,
        an_idle_key_never_looks_young_when_the_clock_wraps,
    };
    return unit_run(unit_suite("adaptive", tests, UNIT_COUNT(tests)));
}
