#include "core/store/hidden_slots.h"

#include "core/store/eviction.h"
#include "core/store/expiry.h"
#include "core/store/image/digest.h"
#include "core/store/spread_keys.h"
#include "tests/unit/core/store/store_fixture.h"
#include "tests/unit/unit.h"

#define HIDDEN_KEYS 500
#define LIFE_MS 10

/* One visible key, "{b}", among many hidden ones. All expire after LIFE_MS. */
static void open_with_hidden_keys(struct store_fixture *fixture) {
    struct slot_set slots = {.bits = {0}};
    store_fixture_open(fixture);
    store_fixture_put(fixture, 0, "{b}", fixture->now_ms + LIFE_MS);
    for (unsigned i = 0; i < HIDDEN_KEYS; i++) {
        store_fixture_put(fixture, 0, fixture_key("{a}", i).text, fixture->now_ms + LIFE_MS);
    }
    slot_set_add(&slots, slot_of_key(span_of_string("a")));
    store_hide_slots(fixture->store, &slots);
}

START_TEST(hidden_keys_are_not_counted_listed_or_drawn) {
    struct store_fixture fixture;
    open_with_hidden_keys(&fixture);
    struct store *store = fixture.store;
    uint32_t visible = slot_of_key(span_of_string("b"));
    ck_assert_uint_eq(store_visible_keys(store, 0), 1);
    ck_assert_uint_eq(store_visible_volatile_keys(store, 0), 1);
    ck_assert_uint_eq(store_next_visible_slot(store, 0, 0), visible);
    ck_assert_uint_eq(store_next_visible_slot(store, 0, visible + 1), SLOTS);
    ck_assert_ptr_eq(store_random_visible(store, 0, &store->random),
                     store_fixture_entry(&fixture, 0, "{b}"));
    store_hide_slots(store, &(struct slot_set){.bits = {0}});
    ck_assert_uint_eq(store_visible_keys(store, 0), HIDDEN_KEYS + 1);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(hidden_keys_are_not_evicted) {
    static const enum maxmemory_policy policies[] = {
        MAXMEMORY_ALLKEYS_LRU, MAXMEMORY_ALLKEYS_RANDOM, MAXMEMORY_VOLATILE_TTL};
    for (size_t i = 0; i < UNIT_COUNT(policies); i++) {
        struct store_fixture fixture;
        struct eviction_victim victim;
        open_with_hidden_keys(&fixture);
        fixture.options.maxmemory_policy = policies[i];
        ck_assert(eviction_pick(fixture.store, &victim));
        ck_assert_ptr_eq(victim.entry, store_fixture_entry(&fixture, 0, "{b}"));
        ck_assert_uint_eq(victim.slot, slot_of_key(span_of_string("b")));
        store_fixture_remove(&fixture, 0, span_of_string("{b}"));
        ck_assert(!eviction_is_possible(fixture.store));
        store_fixture_close(&fixture);
    }
}
END_TEST

static void remove_expired(void *context, uint32_t database, uint16_t slot,
                           const struct entry *entry) {
    struct fixture_key key;
    const struct span text = entry_key(entry);
    (void)slot;
    snprintf(key.text, sizeof(key.text), "%.*s", (int)text.length, text.bytes);
    store_fixture_remove(context, database, span_of_string(key.text));
}

static void expire_for_a_while(struct store_fixture *fixture) {
    for (int i = 0; i < 200; i++) {
        store_fixture_advance(fixture, 100);
        expiry_step(fixture->store, fixture->now_ms, 1000, remove_expired, fixture);
    }
}

START_TEST(hidden_keys_expire_only_once_they_are_shown) {
    struct store_fixture fixture;
    open_with_hidden_keys(&fixture);
    expire_for_a_while(&fixture);
    ck_assert_uint_eq(store_keys(fixture.store, 0), HIDDEN_KEYS);
    store_hide_slots(fixture.store, &(struct slot_set){.bits = {0}});
    expire_for_a_while(&fixture);
    ck_assert_uint_eq(store_keys(fixture.store, 0), 0);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(keys_of_whole_databases_in_a_hidden_slot_show_and_expire) {
    struct store_fixture fixture;
    open_with_hidden_keys(&fixture);
    struct store *store = fixture.store;
    const uint16_t slot = slot_of_key(span_of_string("a"));
    static struct database_set sharded;
    database_set_fill(&sharded, 2);
    store->sharded = &sharded;
    store_fixture_put(&fixture, 1, "{a}", fixture.now_ms + LIFE_MS);
    const uint64_t digest = digest_slot(store, slot, 1);
    store_fixture_put(&fixture, 2, "{a}", fixture.now_ms + LIFE_MS);
    ck_assert_uint_eq(store_visible_keys(store, 1), 0);
    ck_assert_uint_eq(store_visible_keys(store, 2), 1);
    ck_assert_uint_eq(store_next_visible_slot(store, 2, 0), slot);
    ck_assert_uint_eq(store_spread_keys(store, slot), HIDDEN_KEYS + 1);
    ck_assert_uint_eq(store_whole_keys(store), 1);
    struct slot_set batch = {.bits = {0}};
    slot_set_add(&batch, slot);
    ck_assert_uint_eq(digest_batch_slot(store, &batch, slot, 1), digest);
    ck_assert_uint_ne(digest_slot(store, slot, 1), digest);
    expire_for_a_while(&fixture);
    ck_assert_uint_eq(store_keys(store, 1), 1);
    ck_assert_uint_eq(store_keys(store, 2), 0);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(the_anchor_hides_the_whole_databases_in_all_slots) {
    struct store_fixture fixture;
    struct slot_set anchor = {.bits = {0}};
    store_fixture_open(&fixture);
    struct store *store = fixture.store;
    const uint16_t slot = slot_of_key(span_of_string("a"));
    static struct database_set sharded;
    database_set_fill(&sharded, 1);
    store->sharded = &sharded;
    store_fixture_put(&fixture, 1, "a", fixture.now_ms + LIFE_MS);
    const uint64_t digest = digest_slot(store, slot, 1);
    store_fixture_put(&fixture, 0, "a", fixture.now_ms + LIFE_MS);
    slot_set_add(&anchor, SLOT_ANCHOR);
    store_hide_slots(store, &anchor);
    ck_assert_uint_eq(digest_batch_slot(store, &anchor, slot, 1), digest);
    ck_assert_uint_eq(store_visible_keys(store, 0), 1);
    ck_assert_uint_eq(store_visible_keys(store, 1), 0);
    ck_assert_uint_eq(store_visible_volatile_keys(store, 1), 0);
    ck_assert_uint_eq(store_next_visible_slot(store, 1, 0), SLOTS);
    ck_assert_uint_eq(store_next_hidden_slot(store, 1, 0), slot);
    expire_for_a_while(&fixture);
    ck_assert_uint_eq(store_keys(store, 0), 0);
    ck_assert_uint_eq(store_keys(store, 1), 1);
    store_fixture_close(&fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        hidden_keys_are_not_counted_listed_or_drawn,
        hidden_keys_are_not_evicted,
        hidden_keys_expire_only_once_they_are_shown,
        keys_of_whole_databases_in_a_hidden_slot_show_and_expire,
        the_anchor_hides_the_whole_databases_in_all_slots,
    };
    return unit_run(unit_suite("hidden_slots", tests, UNIT_COUNT(tests)));
}
