#include "core/store/records.h"

#include "base/memory.h"
#include "core/store/eviction.h"
#include "core/store/expiry.h"
#include "core/store/features.h"
#include "core/store/image/cut.h"
#include "core/store/image/digest.h"
#include "tests/unit/core/store/store_fixture.h"
#include "tests/unit/unit.h"

#define SLOT_OF_A 15495
#define MANY_KEYS 500
#define LIFE_MS 10

/* Opens a store that has pins, as in a cluster. */
static void open_store(struct store_fixture *fixture) {
    store_fixture_open(fixture);
    fixture->store->pins = memory_alloc_zeroed(sizeof(struct pins));
}

/* Frees the store, and checks that its records have left the pins. */
static void close_store(struct store_fixture *fixture) {
    struct pins *pins = fixture->store->pins;
    store_fixture_close(fixture);
    ck_assert_uint_eq(pins->count, 0);
    ck_assert_uint_eq(pins->records, 0);
    memory_free(pins);
}

/* Puts a record, or deletes the record if the value is NULL. */
static void change(struct store *store, uint16_t slot, const char *name, const char *value) {
    const struct span bytes = span_of_string(value == NULL ? "" : value);
    records_change(store, slot, span_of_string(name), value == NULL ? NULL : &bytes);
}

/* Whether the store has the record with this value. */
static bool has(const struct store *store, uint16_t slot, const char *name, const char *value) {
    const struct record *record = records_find(store, slot, span_of_string(name));
    return record != NULL && span_equal(record->value, span_of_string(value));
}

START_TEST(parts_and_pins_pin_their_slot_and_decisions_do_not) {
    struct store_fixture fixture;
    open_store(&fixture);
    struct store *store = fixture.store;
    change(store, 1, "p1", "old");
    change(store, 1, "p1", "new");
    change(store, 2, "s1", "");
    change(store, 3, "d1", "shards");
    change(store, 3, "p1", NULL);
    ck_assert(has(store, 1, "p1", "new") && !has(store, 2, "p1", "new"));
    ck_assert(pins_has(store->pins, 1) && pins_has(store->pins, 2) && !pins_has(store->pins, 3));
    ck_assert_uint_eq(store->pins->count, 2);
    ck_assert_uint_eq(store->pins->records, 3);
    change(store, 1, "p1", NULL);
    ck_assert(!pins_has(store->pins, 1));
    store_flush(store, 0);
    store_flush_slot(store, 0, 2);
    ck_assert(has(store, 2, "s1", ""));
    close_store(&fixture);
}
END_TEST

START_TEST(each_slot_can_have_a_record_and_the_oldest_comes_first) {
    struct store_fixture fixture;
    open_store(&fixture);
    struct store *store = fixture.store;
    for (unsigned i = SLOTS; i-- > 0;) {
        change(store, (uint16_t)i, "s1", fixture_key("", i).text);
    }
    unsigned expected = SLOTS;
    LIST_FOR_EACH(link, records_all(store)) {
        ck_assert(LIST_ENTRY(link, struct record, link)->slot == --expected);
    }
    for (unsigned i = 0; i < SLOTS; i++) {
        ck_assert(has(store, (uint16_t)i, "s1", fixture_key("", i).text));
        change(store, (uint16_t)i, "s1", NULL);
    }
    ck_assert(list_is_empty(records_all(store)) && !pins_any(store->pins));
    close_store(&fixture);
}
END_TEST

/* ---- images ---- */

static uint64_t cut_position(void *context) {
    (void)context;
    return 0;
}

static void cut_chunk(void *context, struct image_chunk *chunk) {
    image_chunk_join(chunk, context);
    image_chunk_free(chunk);
}

static void cut_slot_done(void *context, uint16_t slot, uint64_t position, uint64_t keys) {
    (void)context, (void)slot, (void)position, (void)keys;
}

/* Begins a cut of SLOT_OF_A in tiny steps. The batch is that of a move, or NULL. */
static struct cut *begin_cut(struct store *store, struct buffer *image,
                             const struct slot_set *batch) {
    return cut_new(&(struct cut_plan){.store = store,
                                      .target = {image, cut_position, cut_chunk, cut_slot_done},
                                      .slot_first = SLOT_OF_A,
                                      .slot_count = 1,
                                      .step_bytes = 1,
                                      .batch = batch});
}

/* Cuts the rest, and frees the cut. */
static void finish_cut(struct cut *cut) {
    while (!cut_step(cut, &(struct cut_work){0})) {
    }
    cut_free(cut);
}

/* Gathers the image beside its slot, as a replica does. */
static enum image_status gather(struct store *store, struct span image) {
    struct image_reader reader;
    struct image_record record;
    enum image_status status;
    image_reader_init(&reader, image);
    reader.visit_record = image_load_incoming_transaction_record;
    reader.visit_context = store;
    while ((status = image_read(&reader, &record)) == IMAGE_DONE) {
        ck_assert_int_eq(image_load_incoming(store, &record), IMAGE_DONE);
    }
    return status;
}

START_TEST(an_image_has_the_records_of_its_begin_and_replaces_those_of_its_slot) {
    struct store_fixture fixture;
    struct buffer image = BUFFER_EMPTY;
    open_store(&fixture);
    struct store *store = fixture.store;
    for (unsigned i = 0; i < MANY_KEYS; i++) {
        store_fixture_put(&fixture, 1, fixture_key("{a}", i).text, ENTRY_NO_EXPIRY);
    }
    change(store, SLOT_OF_A, "p1", "commands");
    change(store, SLOT_OF_A, "d1", "then");
    change(store, 7, "d7", "elsewhere");
    struct cut *cut = begin_cut(store, &image, NULL);
    ck_assert(!cut_step(cut, &(struct cut_work){0}));
    change(store, SLOT_OF_A, "p1", NULL);
    change(store, SLOT_OF_A, "d1", "later");
    change(store, SLOT_OF_A, "d2", "later");
    finish_cut(cut);
    ck_assert_int_eq(gather(store, buffer_span(&image)), IMAGE_END);
    ck_assert(!pins_any(store->pins) && has(store, SLOT_OF_A, "d1", "later"));
    store_take_incoming(store, SLOT_OF_A);
    ck_assert(has(store, SLOT_OF_A, "p1", "commands") && has(store, SLOT_OF_A, "d1", "then"));
    ck_assert(pins_has(store->pins, SLOT_OF_A) && has(store, 7, "d7", "elsewhere"));
    ck_assert_uint_eq(store->pins->records, 3);
    ck_assert_uint_eq(store_keys(store, 1), MANY_KEYS);

    ck_assert_int_eq(gather(store, buffer_span(&image)), IMAGE_END);
    store_drop_incoming(store, SLOT_OF_A);
    store_take_incoming(store, SLOT_OF_A);
    ck_assert_uint_eq(store->pins->records, 1);
    buffer_free(&image);
    close_store(&fixture);
}
END_TEST

START_TEST(moves_and_digests_leave_records_out) {
    struct store_fixture fixture;
    struct buffer image = BUFFER_EMPTY;
    open_store(&fixture);
    store_fixture_put(&fixture, 0, "a", ENTRY_NO_EXPIRY);
    const uint64_t digest = digest_slot(fixture.store, SLOT_OF_A, 1);
    change(fixture.store, SLOT_OF_A, "d1", "shards");
    struct slot_set batch;
    slot_set_fill(&batch);
    finish_cut(begin_cut(fixture.store, &image, &batch));
    ck_assert_uint_gt(image.length, 0);
    struct image_reader reader;
    struct image_record record;
    image_reader_init(&reader, buffer_span(&image));
    while (image_read(&reader, &record) == IMAGE_DONE) {
    }
    ck_assert(!reader.has_records);
    ck_assert_uint_eq(digest_slot(fixture.store, SLOT_OF_A, 1), digest);
    buffer_free(&image);
    close_store(&fixture);
}
END_TEST

START_TEST(a_damaged_record_in_an_image_is_refused) {
    static const struct span whole = SPAN_LITERAL("\1\5\0\0\x10\0\2p1\1v");
    static const struct span damaged[] = {
        SPAN_LITERAL("\0\x10\0\2p1\1v"),         /* no slot */
        SPAN_LITERAL("\1\5\0\0\x10\0\0\1v"),     /* no name */
        SPAN_LITERAL("\1\5\0\0\x10\0\2p1\2v"),   /* cut short */
        SPAN_LITERAL("\1\5\0\0\x10\1\2p1\1v"),   /* a type */
        SPAN_LITERAL("\1\5\0\x10\x10\0\2p1\1v"), /* a flag */
    };
    struct store_fixture fixture;
    open_store(&fixture);
    ck_assert_int_eq(gather(fixture.store, whole), IMAGE_END);
    for (size_t i = 0; i < UNIT_COUNT(damaged); i++) {
        ck_assert_int_eq(gather(fixture.store, damaged[i]), IMAGE_DAMAGED);
    }
    close_store(&fixture);
}
END_TEST

/* ---- pinned keys ---- */

/* One free key, "{b}", among many pinned ones. All expire after LIFE_MS. */
static void open_with_pinned_keys(struct store_fixture *fixture) {
    open_store(fixture);
    store_fixture_put(fixture, 0, "{b}", fixture->now_ms + LIFE_MS);
    for (unsigned i = 0; i < MANY_KEYS; i++) {
        store_fixture_put(fixture, 0, fixture_key("{a}", i).text, fixture->now_ms + LIFE_MS);
    }
    change(fixture->store, SLOT_OF_A, "p1", "");
}

START_TEST(pinned_keys_are_not_evicted) {
    static const enum maxmemory_policy policies[] = {
        MAXMEMORY_ALLKEYS_LRU, MAXMEMORY_ALLKEYS_RANDOM, MAXMEMORY_VOLATILE_TTL};
    for (size_t i = 0; i < UNIT_COUNT(policies); i++) {
        struct store_fixture fixture;
        struct eviction_victim victim;
        open_with_pinned_keys(&fixture);
        fixture.options.maxmemory_policy = policies[i];
        ck_assert(eviction_pick(fixture.store, &victim));
        ck_assert_ptr_eq(victim.entry, store_fixture_entry(&fixture, 0, "{b}"));
        store_fixture_remove(&fixture, 0, span_of_string("{b}"));
        ck_assert(!eviction_pick(fixture.store, &victim) && !eviction_is_possible(fixture.store));
        ck_assert_uint_eq(eviction_best(fixture.store), 0);
        change(fixture.store, SLOT_OF_A, "p1", NULL);
        ck_assert(eviction_is_possible(fixture.store) && eviction_pick(fixture.store, &victim));
        close_store(&fixture);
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

/* Runs active expiry for longer than all keys need. */
static void expire_for_a_while(struct store_fixture *fixture) {
    for (int i = 0; i < 200; i++) {
        store_fixture_advance(fixture, 100);
        expiry_step(fixture->store, fixture->now_ms, 1000, remove_expired, fixture);
    }
}

START_TEST(pinned_keys_expire_once_the_pin_is_gone) {
    struct store_fixture fixture;
    open_with_pinned_keys(&fixture);
    expire_for_a_while(&fixture);
    ck_assert_uint_eq(store_keys(fixture.store, 0), MANY_KEYS);
    change(fixture.store, SLOT_OF_A, "p1", NULL);
    expire_for_a_while(&fixture);
    ck_assert_uint_eq(store_keys(fixture.store, 0), 0);
    close_store(&fixture);
}
END_TEST

START_TEST(only_the_anchor_pins_the_keys_of_whole_databases) {
    struct store_fixture fixture;
    open_with_pinned_keys(&fixture);
    static struct database_set sharded;
    database_set_fill(&sharded, 1);
    fixture.store->sharded = &sharded;
    store_fixture_put(&fixture, 1, "{a}", fixture.now_ms + LIFE_MS);
    expire_for_a_while(&fixture);
    ck_assert_uint_eq(store_keys(fixture.store, 1), 0);
    store_fixture_put(&fixture, 1, "{b}", fixture.now_ms + LIFE_MS);
    change(fixture.store, SLOT_ANCHOR, "s2", "");
    expire_for_a_while(&fixture);
    ck_assert_uint_eq(store_keys(fixture.store, 1), 1);
    close_store(&fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        parts_and_pins_pin_their_slot_and_decisions_do_not,
        each_slot_can_have_a_record_and_the_oldest_comes_first,
        an_image_has_the_records_of_its_begin_and_replaces_those_of_its_slot,
        moves_and_digests_leave_records_out,
        a_damaged_record_in_an_image_is_refused,
        pinned_keys_are_not_evicted,
        pinned_keys_expire_once_the_pin_is_gone,
        only_the_anchor_pins_the_keys_of_whole_databases,
    };
    return unit_run(unit_suite("records", tests, UNIT_COUNT(tests)));
}
