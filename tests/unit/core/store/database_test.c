/* The two forms of a database, and stores with many small databases. */
#include "core/store/database.h"

#include "base/memory.h"
#include "core/store/eviction.h"
#include "core/store/expiry.h"
#include "core/store/hidden_slots.h"
#include "tests/unit/core/store/store_fixture.h"
#include "tests/unit/unit.h"

#define MANY_DATABASES 1000
#define SMALL_KEYS 10
#define LATER_MS (FIXTURE_NOW_MS + 1000000)
/* The limit for a database's own memory, without entries and buckets. */
#define FIXED_BYTES_MAX 128
#define KEY_BYTES_MAX 132

/* Opens a fixture whose store has MANY_DATABASES. */
static void open_many(struct store_fixture *fixture) {
    store_fixture_open(fixture);
    store_free(fixture->store);
    fixture->store = store_new(&(struct store_plan){.options = &fixture->options,
                                                    .secret = 7,
                                                    .seed = 1,
                                                    .slot_count = SLOTS,
                                                    .database_count = MANY_DATABASES});
    store_tick(fixture->store, fixture->now_ms);
}

/* Returns a key that differs between databases, so that they use different slots. */
static struct fixture_key key_of(uint32_t database, unsigned number) {
    return fixture_key("k", number * MANY_DATABASES + database);
}

static void put_keys(struct store_fixture *fixture, uint32_t database, unsigned end,
                     int64_t expiry_ms) {
    for (unsigned i = (unsigned)store_keys(fixture->store, database); i < end; i++) {
        store_fixture_put(fixture, database, key_of(database, i).text, expiry_ms);
    }
}

/* Removes the last keys that put_keys() has added, until `left` remain. */
static void remove_keys(struct store_fixture *fixture, uint32_t database, unsigned left) {
    for (unsigned i = (unsigned)store_keys(fixture->store, database); i-- > left;) {
        store_fixture_remove(fixture, database, span_of_string(key_of(database, i).text));
    }
}

static void check_bytes(const struct store *store, uint32_t database) {
    ck_assert_uint_le(database_bytes(store->databases[database]),
                      FIXED_BYTES_MAX + KEY_BYTES_MAX * store_keys(store, database));
}

/* ---- searches ---- */

struct model {
    uint32_t keys[SLOTS];
    uint32_t volatile_keys[SLOTS];
    struct slot_set hidden;
};

/* Compares a walk with the search, and the database's count of bytes with those of its tables. */
static void check_walk(const struct database *database) {
    struct database_walk walk = {0};
    size_t bytes = 0;
    for (uint32_t slot = 0; (slot = database_next_slot(database, slot)) < SLOTS; slot++) {
        ck_assert_ptr_eq(database_walk_next(database, &walk), database_table(database, slot));
        ck_assert_uint_eq(walk.index, slot);
        bytes += table_buckets_bytes(database_table(database, slot));
    }
    ck_assert_ptr_null(database_walk_next(database, &walk));
    ck_assert_uint_eq(database->buckets_bytes, bytes);
}

/* Compares all searches in a database that put_keys() has filled with a plain count. Only the first
 * `volatile_count` keys have an expiration time. */
static void check_searches(const struct store_fixture *fixture, uint32_t index,
                           unsigned volatile_count) {
    struct store *store = fixture->store;
    const struct database *database = store->databases[index];
    struct model *model = memory_alloc_zeroed(sizeof(*model));
    for (unsigned i = 0; i < database->keys; i++) {
        const uint16_t slot = slot_of_key(span_of_string(key_of(index, i).text));
        ck_assert_ptr_nonnull(store_fixture_entry(fixture, index, key_of(index, i).text));
        model->keys[slot]++;
        model->volatile_keys[slot] += i < volatile_count;
    }
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        if (slot % 3 == 0 && slot / 1000 % 2 == 0) {
            slot_set_add(&model->hidden, slot);
        }
    }
    store_hide_slots(store, &model->hidden);
    struct slot_set filled = {{0}};
    database_mark_filled_slots(database, &filled);
    ck_assert_uint_eq(database_filled_slots(database), slot_set_count(&filled));
    uint32_t next = SLOTS;
    uint32_t next_hidden = SLOTS;
    uint32_t next_volatile = SLOTS;
    uint64_t rank = database->keys;
    for (uint16_t slot = SLOTS; slot-- > 0;) {
        next = model->keys[slot] > 0 ? slot : next;
        next_hidden = next == slot && slot_set_has(&model->hidden, slot) ? slot : next_hidden;
        next_volatile = model->volatile_keys[slot] > 0 ? slot : next_volatile;
        ck_assert_int_eq(slot_set_has(&filled, slot), next == slot);
        ck_assert_uint_eq(database_next_slot(database, slot), next);
        ck_assert_uint_eq(store_next_hidden_slot(store, index, slot), next_hidden);
        ck_assert_uint_eq(database_next_volatile_slot(database, slot), next_volatile);
        ck_assert_uint_eq(database_volatile_keys(database, slot), model->volatile_keys[slot]);
        for (uint32_t i = 0; i < model->keys[slot]; i++) {
            ck_assert_uint_eq(database_slot_of_rank(database, --rank), slot);
        }
    }
    check_walk(database);
    store_hide_slots(store, &(struct slot_set){{0}});
    memory_free(model);
}

static const unsigned sizes[] = {1, SMALL_KEYS, 100, 300, 5000, 12000};

START_TEST(searches_find_the_same_slots_in_every_form) {
    struct store_fixture fixture;
    open_many(&fixture);
    put_keys(&fixture, 0, 100, ENTRY_NO_EXPIRY);
    put_keys(&fixture, 1, 1, LATER_MS);
    for (size_t i = 0; i < UNIT_COUNT(sizes); i++) {
        put_keys(&fixture, 1, sizes[i], sizes[i] <= 100 ? LATER_MS : ENTRY_NO_EXPIRY);
        check_searches(&fixture, 1, 100);
    }
    for (size_t i = UNIT_COUNT(sizes) - 1; i-- > 0;) {
        remove_keys(&fixture, 1, sizes[i]);
        check_searches(&fixture, 1, 100);
        store_trim_databases(fixture.store);
        check_searches(&fixture, 1, 100);
    }
    store_fixture_close(&fixture);
}
END_TEST

/* ---- memory ---- */

START_TEST(the_bytes_of_buckets_are_counted_while_a_slot_grows_moves_and_shrinks) {
    enum { KEYS = 200 };
    const uint16_t slot = slot_of_key(span_of_string("a"));
    struct store_fixture fixture;
    open_many(&fixture);
    struct store *store = fixture.store;
    for (unsigned i = 0; i < KEYS; i++) {
        store_fixture_put(&fixture, 0, fixture_key("{a}", i).text, ENTRY_NO_EXPIRY);
        check_walk(store->databases[0]);
    }
    store_swap_slot(store, 0, 1, slot);
    ck_assert_uint_eq(database_tables_bytes(store->databases[0]), 0);
    ck_assert_uint_eq(database_tables_bytes(store->databases[1]),
                      table_bytes(store_table(store, 1, slot)));
    for (unsigned i = 0; i < KEYS; i++) {
        store_fixture_remove(&fixture, 1, span_of_string(fixture_key("{a}", i).text));
        check_walk(store->databases[1]);
    }
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(a_small_database_stays_sparse_from_a_flush_until_the_next_trim) {
    struct store_fixture fixture;
    open_many(&fixture);
    put_keys(&fixture, 0, 100, LATER_MS);
    store_flush(fixture.store, 0);
    put_keys(&fixture, 0, 400, LATER_MS);
    check_bytes(fixture.store, 0);
    store_trim_databases(fixture.store);
    ck_assert(database_is_dense(fixture.store->databases[0]));
    store_flush(fixture.store, 0);
    put_keys(&fixture, 0, 1000, LATER_MS);
    ck_assert(database_is_dense(fixture.store->databases[0]));
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(the_memory_of_a_database_follows_its_keys_up_and_down) {
    struct store_fixture fixture;
    open_many(&fixture);
    put_keys(&fixture, 0, 100, LATER_MS);
    for (unsigned keys = 1; keys <= 12000; keys++) {
        put_keys(&fixture, 1, keys, LATER_MS);
        check_bytes(fixture.store, 1);
    }
    ck_assert(database_is_dense(fixture.store->databases[1]));
    for (unsigned keys = 12000; keys > 0; keys--) {
        remove_keys(&fixture, 1, keys);
        store_trim_database(fixture.store, 1);
        check_bytes(fixture.store, 1);
    }
    remove_keys(&fixture, 1, 0);
    store_trim_databases(fixture.store);
    ck_assert_ptr_null(fixture.store->databases[1]);
    ck_assert(fixture.store->is_dropped[1]);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(a_database_whose_keys_come_and_go_stays_small_without_trimming) {
    struct store_fixture fixture;
    open_many(&fixture);
    put_keys(&fixture, 1, SMALL_KEYS, LATER_MS);
    for (unsigned i = SMALL_KEYS; i < 20000; i++) {
        store_fixture_put(&fixture, 1, key_of(1, i).text, LATER_MS);
        store_fixture_remove(&fixture, 1, span_of_string(key_of(1, i - SMALL_KEYS).text));
        ck_assert_uint_le(database_bytes(fixture.store->databases[1]), 2048);
    }
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(only_one_database_is_dense_before_its_keys_pay_for_that) {
    struct store_fixture fixture;
    open_many(&fixture);
    for (uint32_t i = 0; i < 20; i++) {
        put_keys(&fixture, i, 200, LATER_MS);
        store_trim_databases(fixture.store);
        ck_assert_int_eq(database_is_dense(fixture.store->databases[i]), i == 0);
    }
    store_flush(fixture.store, 0);
    store_trim_databases(fixture.store);
    ck_assert(database_is_dense(fixture.store->databases[1]));
    ck_assert_uint_eq(fixture.store->dense_count, 1);
    store_fixture_close(&fixture);
}
END_TEST

/* A shard of a large cluster has a few hundred slots, which can hold any number of keys. */
START_TEST(a_database_with_many_keys_becomes_dense_unless_they_share_a_hash_tag) {
    struct store_fixture fixture;
    open_many(&fixture);
    put_keys(&fixture, 0, 100, LATER_MS);
    for (unsigned i = 0; i < SLOTS; i++) {
        store_fixture_put(&fixture, 1, fixture_key("{tag}", i).text, ENTRY_NO_EXPIRY);
    }
    store_trim_databases(fixture.store);
    ck_assert(!database_is_dense(fixture.store->databases[1]));
    for (unsigned i = 0; i < 2 * STORE_GROUP_SLOTS; i++) {
        store_fixture_put(&fixture, 1, key_of(1, i).text, ENTRY_NO_EXPIRY);
    }
    store_trim_databases(fixture.store);
    ck_assert(database_is_dense(fixture.store->databases[1]));
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(trimming_does_a_bounded_work_and_reaches_every_database) {
    struct store_fixture fixture;
    open_many(&fixture);
    for (uint32_t i = 0; i < MANY_DATABASES; i++) {
        put_keys(&fixture, i, 50, LATER_MS);
        remove_keys(&fixture, i, 1);
    }
    const struct database *last = fixture.store->databases[MANY_DATABASES - 1];
    store_trim_databases(fixture.store);
    ck_assert_uint_ge(last->sparse_capacity, 50);
    for (int i = 0; i < 3; i++) {
        store_trim_databases(fixture.store);
    }
    for (uint32_t i = 0; i < MANY_DATABASES; i++) {
        check_bytes(fixture.store, i);
    }
    store_fixture_close(&fixture);
}
END_TEST

/* ---- expiry ---- */

static void expire(void *context, uint32_t database, uint16_t slot, const struct entry *entry) {
    struct store_fixture *fixture = context;
    ck_assert_uint_eq(slot, slot_of_key(entry_key(entry)));
    ck_assert_int_le(entry_expiry(entry), fixture->now_ms);
    store_fixture_remove(fixture, database, entry_key(entry));
}

/* Advances the clock by a millisecond, and takes a step of active expiry. */
static void expiry_tick(struct store_fixture *fixture) {
    store_fixture_advance(fixture, 1);
    expiry_step(fixture->store, fixture->now_ms, 512, expire, fixture);
}

START_TEST(a_busy_database_keeps_no_small_one_from_expiring) {
    struct store_fixture fixture;
    open_many(&fixture);
    for (uint32_t i = 1; i < MANY_DATABASES; i++) {
        put_keys(&fixture, i, 1, ENTRY_NO_EXPIRY);
        put_keys(&fixture, i, 2, LATER_MS);
        put_keys(&fixture, i, SMALL_KEYS, fixture.now_ms + 1 + i % 100);
    }
    for (unsigned tick = 0; tick < 2500; tick++) {
        for (unsigned i = 0; i < 50; i++) {
            store_fixture_put(&fixture, 0, key_of(0, tick * 50 + i).text, fixture.now_ms + 1);
        }
        expiry_tick(&fixture);
        store_trim_databases(fixture.store);
    }
    for (uint32_t i = 1; i < MANY_DATABASES; i++) {
        ck_assert_uint_eq(store_keys(fixture.store, i), 2);
    }
    store_fixture_close(&fixture);
}
END_TEST

/* Takes steps until a walk is inside the only slot of the database, which gets keys that are due.
 * The keys after the first `kept` ones have an expiration time. */
static void stop_inside_slot(struct store_fixture *fixture, uint32_t database, unsigned kept) {
    for (unsigned i = 0; i < 2000; i++) {
        store_fixture_put(fixture, database, fixture_key("{tag}", i).text,
                          i < kept ? ENTRY_NO_EXPIRY : fixture->now_ms + 1);
    }
    while (fixture->store->walks[EXPIRY_SMALL].position == 0) {
        expiry_tick(fixture);
    }
}

static void settle(struct store_fixture *fixture) {
    for (unsigned i = 0; expiry_is_due(fixture->store, fixture->now_ms); i++) {
        ck_assert_uint_lt(i, 100000);
        expiry_tick(fixture);
    }
}

START_TEST(a_walk_survives_the_loss_of_its_table) {
    struct store_fixture fixture;
    open_many(&fixture);
    put_keys(&fixture, 0, 100, ENTRY_NO_EXPIRY);
    stop_inside_slot(&fixture, 1, 0);
    const uint16_t slot = slot_of_key(span_of_string("tag"));
    store_fixture_put(&fixture, 1, "other", fixture.now_ms);
    store_fixture_put(&fixture, 1, "gone", ENTRY_NO_EXPIRY);
    store_fixture_remove(&fixture, 1, span_of_string("gone"));
    store_flush_slot(fixture.store, 1, slot);
    store_trim_databases(fixture.store);
    ck_assert_ptr_null(store_table(fixture.store, 1, slot));
    settle(&fixture);
    ck_assert_uint_eq(store_keys(fixture.store, 1), 0);
    store_fixture_close(&fixture);
}
END_TEST

/* A walk that went on in the middle of the same slot of another database would miss keys. */
START_TEST(a_walk_stays_with_its_keys_when_databases_are_swapped) {
    struct store_fixture fixture;
    open_many(&fixture);
    stop_inside_slot(&fixture, 1, 1000);
    for (unsigned i = 0; i < 2000; i++) {
        store_fixture_put(&fixture, 2, fixture_key("{tag}", i).text,
                          i < 1000 ? ENTRY_NO_EXPIRY : fixture.now_ms - 1);
    }
    store_swap(fixture.store, 1, 2);
    settle(&fixture);
    ck_assert_uint_eq(store_keys(fixture.store, 1), 1000);
    ck_assert_uint_eq(store_keys(fixture.store, 2), 1000);
    store_fixture_close(&fixture);
}
END_TEST

/* ---- eviction ---- */

static void evict(struct store_fixture *fixture) {
    struct eviction_victim victim;
    ck_assert(eviction_pick(fixture->store, &victim));
    store_fixture_remove(fixture, victim.database, entry_key(victim.entry));
}

START_TEST(eviction_takes_the_worst_keys_of_all_small_databases) {
    static const enum maxmemory_policy policies[] = {MAXMEMORY_ALLKEYS_LRU, MAXMEMORY_VOLATILE_LRU,
                                                     MAXMEMORY_VOLATILE_TTL};
    enum { DATABASES = 100 };
    for (size_t i = 0; i < UNIT_COUNT(policies); i++) {
        struct store_fixture fixture;
        open_many(&fixture);
        fixture.options.maxmemory_policy = policies[i];
        for (unsigned keys = 1; keys <= SMALL_KEYS; keys++) {
            for (uint32_t database = 0; database < DATABASES; database++) {
                put_keys(&fixture, database, keys, LATER_MS + keys);
            }
            store_fixture_advance(&fixture, 1000);
        }
        for (unsigned left = DATABASES * SMALL_KEYS / 2; left > 0; left--) {
            evict(&fixture);
        }
        for (uint32_t database = 0; database < DATABASES; database++) {
            ck_assert_uint_ge(store_keys(fixture.store, database), SMALL_KEYS / 2 - 1);
            ck_assert_uint_le(store_keys(fixture.store, database), SMALL_KEYS / 2 + 1);
        }
        store_fixture_close(&fixture);
    }
}
END_TEST

START_TEST(eviction_frees_the_memory_of_the_database_too) {
    struct store_fixture fixture;
    open_many(&fixture);
    fixture.options.maxmemory_policy = MAXMEMORY_ALLKEYS_LRU;
    put_keys(&fixture, 1, 8000, LATER_MS);
    while (store_keys(fixture.store, 1) > SMALL_KEYS) {
        evict(&fixture);
    }
    check_bytes(fixture.store, 1);
    store_fixture_close(&fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        searches_find_the_same_slots_in_every_form,
        the_bytes_of_buckets_are_counted_while_a_slot_grows_moves_and_shrinks,
        a_small_database_stays_sparse_from_a_flush_until_the_next_trim,
        the_memory_of_a_database_follows_its_keys_up_and_down,
        a_database_whose_keys_come_and_go_stays_small_without_trimming,
        only_one_database_is_dense_before_its_keys_pay_for_that,
        a_database_with_many_keys_becomes_dense_unless_they_share_a_hash_tag,
        trimming_does_a_bounded_work_and_reaches_every_database,
        a_busy_database_keeps_no_small_one_from_expiring,
        a_walk_survives_the_loss_of_its_table,
        a_walk_stays_with_its_keys_when_databases_are_swapped,
        eviction_takes_the_worst_keys_of_all_small_databases,
        eviction_frees_the_memory_of_the_database_too,
    };
    return unit_run(unit_suite("database", tests, UNIT_COUNT(tests)));
}
