/* Truncated clocks and counters that take a server months or years to exhaust. */
#include "core/store/json/json_node.h"
#include "core/store/json/json_parser.h"
#include "core/transactions/wait_mark.h"
#include "tests/unit/core/store/cache_fixture.h"
#include "tests/unit/unit.h"

#define KEYS 500
/* The LRU clock and the LFU clock both wrap at this time. */
#define ACCESS_WRAP_MS (INT64_C(120000) << 24)

START_TEST(recent_keys_stay_recent_when_the_clock_wraps_or_steps_back) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_LRU, KEYS);
    for (int64_t sign = -1; sign <= 1; sign += 2) {
        store_tick(cache.store, ACCESS_WRAP_MS - sign * 1000);
        const uint32_t lru = store_access_idle(cache.store, 0);
        const uint32_t lfu = store_access_frequency(cache.store, 100);
        store_tick(cache.store, ACCESS_WRAP_MS + sign * 1000);
        ck_assert_uint_eq(access_idle_seconds(cache.store, lru), sign > 0 ? 2 : 0);
        ck_assert_uint_eq(access_frequency(cache.store, lfu), sign > 0 ? 99 : 100);
    }
    cache_close(&cache);
}
END_TEST

/* Returns the misses of a load during which the adaptive clock passes this tick. */
static unsigned misses_around(uint64_t tick) {
    struct cache cache;
    cache_open(&cache, MAXMEMORY_ALLKEYS_ADAPTIVE, KEYS);
    cache_settle(&cache);
    cache.keyspace->adaptive_clock.steps = (tick - 4096) * ADAPTIVE_TICK_STEPS;
    const unsigned misses = cache_run_skewed(&cache, 10000, false);
    ck_assert_uint_gt(cache.keyspace->adaptive_clock.steps, tick * ADAPTIVE_TICK_STEPS);
    cache_close(&cache);
    return misses;
}

START_TEST(adaptive_eviction_is_unaffected_when_its_ticks_wrap) {
    ck_assert_uint_eq(misses_around(UINT64_C(1) << 32), misses_around(UINT64_C(1) << 24));
}
END_TEST

/* Parses an object with one member, whose name is fixture_key("m", number). */
static struct json_value object_with(unsigned number, struct buffer *pack) {
    struct buffer text = BUFFER_EMPTY;
    buffer_format(&text, "{\"%s\":1}", fixture_key("m", number).text);
    buffer_clear(pack);
    json_parse(buffer_span(&text), pack);
    buffer_free(&text);
    return json_pack_value(buffer_span(pack));
}

START_TEST(a_json_object_finds_its_members_after_its_serial_numbers_wrap) {
    struct cache cache;
    struct buffer pack = BUFFER_EMPTY;
    cache_open(&cache, MAXMEMORY_ALLKEYS_LRU, KEYS);
    struct json_tree *tree = json_tree_new(
        cache.store, &(struct json_value){.kind = JSON_OBJECT, .content = span_of("", 0)});
    tree->root.serial = 2 * JSON_SERIAL_MASK - 3;
    for (unsigned i = 0; i < KEYS; i++) {
        json_tree_insert(cache.store, tree, i, object_with(i, &pack).content);
    }
    for (unsigned i = KEYS; i-- > 0;) {
        const struct fixture_key name = fixture_key("m", i);
        size_t index;
        ck_assert_uint_gt(json_tree_find(tree, span_of_string(name.text), &index).length, 0);
        ck_assert_uint_eq(index, i);
        json_tree_remove(cache.store, tree, index, 1);
        ck_assert_uint_eq(json_tree_find(tree, span_of_string(name.text), &index).length, 0);
    }
    json_tree_release(cache.store, tree);
    buffer_free(&pack);
    cache_close(&cache);
}
END_TEST

static const struct wait_mark_limits limits = {.lead_ms = 5, .lapse_ms = 25, .wait_ms_max = 10000};

START_TEST(waits_for_slot_locks_keep_their_order_when_their_tickets_wrap) {
    const int64_t now_us = (INT64_C(1) << 48) + 100;
    const uint64_t older = wait_mark_of(now_us - 200, now_us);
    const uint64_t newer = wait_mark_of(now_us, now_us);
    ck_assert(wait_mark_precedes(older, newer, limits));
    ck_assert(!wait_mark_precedes(newer, older, limits));
    ck_assert(!wait_mark_precedes(newer, newer, limits));
}
END_TEST

START_TEST(an_abandoned_wait_for_a_slot_lock_lapses_for_good) {
    for (int64_t ms = 1; ms < 140000; ms++) {
        const uint64_t own = wait_mark_of(ms * 1000, ms * 1000);
        ASSERT(wait_mark_precedes(wait_mark_of(1, 1), own, limits) == (ms < 20));
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        recent_keys_stay_recent_when_the_clock_wraps_or_steps_back,
        adaptive_eviction_is_unaffected_when_its_ticks_wrap,
        a_json_object_finds_its_members_after_its_serial_numbers_wrap,
        waits_for_slot_locks_keep_their_order_when_their_tickets_wrap,
        an_abandoned_wait_for_a_slot_lock_lapses_for_good,
    };
    return unit_run(unit_suite("wraparound", tests, UNIT_COUNT(tests)));
}
