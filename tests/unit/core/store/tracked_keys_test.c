#include "core/store/slot_memory.h"
#include "core/store/slot_set.h"
#include "tests/unit/core/store/store_fixture.h"
#include "tests/unit/unit.h"

#define KEYS 5000
#define READERS 300

static uint32_t add(const struct store_fixture *fixture, const char *key, uint64_t reader) {
    const struct place place = store_fixture_place(fixture, 0, span_of_string(key));
    return tracked_keys_add(&place, reader);
}

static struct tracked_key *take(const struct store_fixture *fixture, const char *key) {
    const struct place place = store_fixture_place(fixture, 1, span_of_string(key));
    return tracked_keys_take(&place);
}

static void add_many(const struct store_fixture *fixture, const char *prefix) {
    for (unsigned i = 0; i < KEYS; i++) {
        ck_assert_uint_eq(add(fixture, fixture_key(prefix, i).text, 1), 1);
    }
}

/* Nothing is tracked, and all memory is back. */
static void expect_empty(const struct store *store) {
    ck_assert(!tracked_keys_are_used(&store->tracked));
    ck_assert_uint_eq(store->tracked.readers_count, 0);
    ck_assert_uint_eq(store->tracked.heap_bytes, 0);
    ck_assert_uint_eq(store->heap.used_bytes, 0);
}

START_TEST(a_key_has_each_reader_once_in_any_database) {
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    ck_assert_ptr_null(take(&fixture, "key"));
    for (uint32_t i = 0; i < 2 * READERS; i++) {
        ck_assert_uint_eq(add(&fixture, "key", i * 7 % READERS + 1), i < READERS ? i + 1 : READERS);
    }
    ck_assert(tracked_keys_are_used(&fixture.store->tracked));
    ck_assert_ptr_null(take(&fixture, "{key}other"));
    struct tracked_key *key = take(&fixture, "key");
    ck_assert(span_equal(tracked_key_name(key), span_of_string("key")));
    ck_assert_uint_eq(key->readers_count, READERS);
    for (uint32_t i = 0; i < READERS; i++) {
        ck_assert_uint_eq(key->readers[i], i + 1);
    }
    tracked_key_free(fixture.store, key);
    expect_empty(fixture.store);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(lost_keys_are_those_of_the_lost_slots) {
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    add_many(&fixture, "{a}");
    add_many(&fixture, "{b}");
    struct slot_set slots;
    slot_set_fill(&slots);
    slot_set_remove(&slots, slot_of_key(span_of_string("b")));
    tracked_keys_lose(fixture.store, &slots);
    tracked_keys_lose(fixture.store, &slots);
    for (struct tracked_key *key; (key = tracked_keys_take_lost(fixture.store)) != NULL;) {
        ck_assert(span_starts_with(tracked_key_name(key), span_of_string("{a}")));
        tracked_key_free(fixture.store, key);
    }
    ck_assert_uint_eq(tracked_keys_count(&fixture.store->tracked), KEYS);
    add(&fixture, "{a}later", 1);
    ck_assert_ptr_null(tracked_keys_take_lost(fixture.store));
    for (struct tracked_key *key; (key = tracked_keys_take_any(fixture.store)) != NULL;) {
        tracked_key_free(fixture.store, key);
    }
    expect_empty(fixture.store);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(dropped_keys_are_gone_at_once_and_freed_in_steps) {
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    add_many(&fixture, "{a}");
    tracked_keys_drop_all(fixture.store);
    add_many(&fixture, "key");
    tracked_keys_drop_all(fixture.store);
    ck_assert_ptr_null(take(&fixture, "key1"));
    int steps = 1;
    while (!tracked_keys_free_step(fixture.store, 100)) {
        steps++;
    }
    ck_assert_int_ge(steps, 2 * KEYS / 100);
    expect_empty(fixture.store);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(tracked_keys_count_for_no_slot) {
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    store_count_slots(fixture.store);
    add_many(&fixture, "key");
    ck_assert_uint_eq(store_slot_bytes(fixture.store, 0), 0);
    store_fixture_close(&fixture);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        a_key_has_each_reader_once_in_any_database,
        lost_keys_are_those_of_the_lost_slots,
        dropped_keys_are_gone_at_once_and_freed_in_steps,
        tracked_keys_count_for_no_slot,
    };
    return unit_run(unit_suite("tracked_keys", tests, UNIT_COUNT(tests)));
}
