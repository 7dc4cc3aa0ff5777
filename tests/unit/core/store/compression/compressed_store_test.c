/* A store with compressed values: the limits, the sweep and visits. cold_codec_test.c has the round
 * trips of all types, and tests/simulation/cold_simulation.c has random commands. */
#include "core/store/adaptive/adaptive.h"
#include "core/store/adaptive/rebase.h"
#include "core/store/eviction.h"
#include "core/store/usage/census.h"
#include "tests/unit/core/store/cold/cold_fixture.h"
#include "tests/unit/core/store/compression/sample_values.h"

#define KEYS 3000U
#define HOT_KEYS (KEYS / 10)
#define STEPS_MAX 100000
/* After this time a round is due, even if the store has not grown. */
#define ROUND_MS 3000

static struct cold_fixture fixture;
static struct compression *compression;
static unsigned keys;

struct name {
    char text[32];
};

static struct name name_of(unsigned number) {
    struct name name;
    snprintf(name.text, sizeof(name.text), "{%u}:%u", number % 8, number);
    return name;
}

static void open_store(void) {
    fixture_open(&fixture);
    fixture.harness.options.value_compression = true;
    compression_attach(fixture.store);
    compression = fixture.store->compression;
    keys = 0;
}

static void put(unsigned number, struct sample value) {
    const struct name name = name_of(number);
    const struct span args[] = {span_of_string("SET"), span_of_string(name.text),
                                sample_span(&value)};
    call_harness_run(&fixture.harness, args, UNIT_COUNT(args));
}

static void add(unsigned kind, unsigned count) {
    for (const unsigned end = keys + count; keys < end; keys++) {
        put(keys, sample_value(kind, keys));
    }
}

/* Unlike GET, this command always begins a visit. */
static void read_first(unsigned count) {
    for (unsigned i = 0; i < count; i++) {
        fixture_run(&fixture, "GETRANGE %s 0 9", name_of(i).text);
    }
}

static bool step(void) {
    return compression_sweep_step(fixture.store, &(struct compression_progress){0});
}

/* Runs all rounds that are due. */
static void sweep(void) {
    for (unsigned steps = 0; step(); steps++) {
        ck_assert_uint_lt(steps, STEPS_MAX);
    }
}

static void sweep_later(void) {
    fixture_pass(&fixture, ROUND_MS);
    sweep();
}

static void end_visits(void) {
    while (compression->visits.count > 0) {
        compression_visit_end(fixture.store, true);
    }
}

static bool promises(void) {
    compression_sweep_review(fixture.store);
    return compression_sweep_promises(fixture.store, fixture.store->heap.used_bytes);
}

static uint64_t compressed_keys(void) {
    return compression_totals(fixture.store).keys;
}

static uint64_t attempts(void) {
    return compression->statistics.compressions + compression->statistics.failures;
}

/* Opens a store in which all values are compressed. */
static void open_compressed(void) {
    open_store();
    add(SAMPLE_TEXT, KEYS);
    sweep();
    sweep_later();
    ck_assert_uint_eq(compressed_keys(), KEYS);
}

/* ---- single values ---- */

START_TEST(only_strings_within_the_limits_are_compressed) {
    static const size_t lengths[] = {
        COMPRESSION_VALUE_BYTES_MIN, UINT8_MAX, BLOCK_BYTES_MIN, DICTIONARY_BYTES,
        COMPRESSION_VALUE_BYTES_MAX,
    };
    open_store();
    for (size_t i = 0; i < 3 * UNIT_COUNT(lengths); i++) {
        const size_t length = lengths[i / 3] + i % 3 - 1;
        const struct name name = name_of(keys++);
        fixture_run(&fixture, "SETRANGE %s %zu x", name.text, length - 1);
        ck_assert_int_eq(fixture_compress(&fixture, name.text),
                         length >= COMPRESSION_VALUE_BYTES_MIN &&
                             length <= COMPRESSION_VALUE_BYTES_MAX);
    }
    fixture_close(&fixture);
}
END_TEST

/* The encoded form has lengths beside the content, so it can exceed the limit alone. */
START_TEST(a_collection_survives_at_each_size_around_the_limit) {
    open_store();
    const size_t count = COMPRESSION_VALUE_BYTES_MAX / 100;
    for (size_t i = 0; i <= count; i++) {
        fixture_run(&fixture, "SADD k %0100zu", i);
    }
    size_t removed = 0;
    for (; !fixture_compress(&fixture, "k"); removed++) {
        fixture_run(&fixture, "SREM k %0100zu", removed);
    }
    ck_assert(removed > 0 && removed < count / 10);
    fixture_close(&fixture);
}
END_TEST

/* A sample of the fields would miss the long one in most keys, and overrate it in the others. */
START_TEST(a_hash_with_one_long_field_is_measured_exactly_and_compressed) {
    open_store();
    for (unsigned key = 0; key < 20; key++) {
        for (unsigned field = 0; field < 100; field++) {
            fixture_run(&fixture, "HSET k f%u 1", field);
        }
        fixture_run(&fixture, "HSET k f%u %0900u", key, 0U);
        const struct entry *entry = call_harness_entry(&fixture.harness, "k");
        const size_t bytes = type_of(entry)->memory_bytes(fixture.store, entry, 0);

        ck_assert(fixture_compress(&fixture, "k"));
        ck_assert_uint_eq(compression_totals(fixture.store).plain_bytes, bytes);
    }
    fixture_close(&fixture);
}
END_TEST

START_TEST(the_census_and_eviction_notice_a_long_field_that_all_hashes_have) {
    for (unsigned fields = 30; fields < 200; fields += 100) {
        open_store();
        double bytes = 0;
        for (unsigned key = 0; key < 600; key++) {
            const struct name name = name_of(key);
            for (unsigned field = 0; field < fields; field++) {
                fixture_run(&fixture, "HSET %s f%u 1", name.text, field);
            }
            static const char body[10000];
            const struct span args[] = {span_of_string("HSET"), span_of_string(name.text),
                                        span_of_string("body"), span_of(body, sizeof(body))};
            call_harness_run(&fixture.harness, args, UNIT_COUNT(args));
            const struct entry *entry = call_harness_entry(&fixture.harness, name.text);
            const size_t exact = value_memory_bytes(fixture.store, entry, 0);
            ck_assert(fields > 30 || eviction_size_bytes(fixture.store, entry) == exact);
            bytes += (double)exact;
        }
        static struct census_result result;
        struct census *census = census_new(&(struct census_plan){.sample_keys = KEYS, .shards = 1});
        census_count(census, fixture.store);
        while (!census_step(census, fixture.store)) {
        }
        census_finish(census, &result);
        census_free(census);
        ck_assert_double_eq_tol(result.groups[0].bytes, bytes, bytes / 2);
        fixture_close(&fixture);
    }
}
END_TEST

/* ---- the sweep ---- */

START_TEST(the_sweep_promises_memory_until_little_plain_data_is_left) {
    open_store();
    add(SAMPLE_TEXT, KEYS);
    const size_t before = fixture.store->heap.used_bytes;
    for (unsigned steps = 0; promises(); steps++) {
        ck_assert(step() && steps < STEPS_MAX);
    }
    ck_assert_uint_gt(compressed_keys(), KEYS * 9 / 10);
    ck_assert_uint_lt(fixture.store->heap.used_bytes, before / 2);
    add(SAMPLE_TEXT, KEYS / 10);
    ck_assert(promises());
    fixture_close(&fixture);
}
END_TEST

START_TEST(failures_before_the_first_dictionary_do_not_end_the_promise) {
    for (unsigned batches = 1; batches <= 8; batches++) {
        open_store();
        for (unsigned i = 0; i < batches; i++) {
            add(SAMPLE_TEXT, DICTIONARY_BYTES / 2 / SAMPLE_VALUE_BYTES_MAX);
            sweep();
        }
        add(SAMPLE_TEXT, KEYS / 3);
        ck_assert(promises());
        fixture_close(&fixture);
    }
}
END_TEST

START_TEST(the_sweep_takes_idle_values_first) {
    open_store();
    add(SAMPLE_TEXT, KEYS);
    fixture_pass(&fixture, 600000);
    read_first(HOT_KEYS);
    while (compressed_keys() < KEYS / 2) {
        ck_assert(step());
    }
    read_first(HOT_KEYS);
    ck_assert_uint_lt(compression->statistics.decompressions, HOT_KEYS / 10);
    fixture_close(&fixture);
}
END_TEST

START_TEST(random_and_base64_values_are_not_tried_in_every_round) {
    for (unsigned kind = SAMPLE_RANDOM; kind <= SAMPLE_BASE64; kind++) {
        open_store();
        add(kind, KEYS);
        for (unsigned i = 0; i < 10; i++) {
            sweep_later();
            ck_assert(!promises());
            read_first(HOT_KEYS);
        }
        ck_assert_uint_eq(compressed_keys(), 0);
        ck_assert_uint_lt(attempts(), kind == SAMPLE_RANDOM ? KEYS / 4 : KEYS * 3);
        fixture_close(&fixture);
    }
}
END_TEST

START_TEST(text_that_replaces_incompressible_values_is_compressed) {
    for (unsigned kind = SAMPLE_RANDOM; kind <= SAMPLE_BASE64; kind++) {
        open_store();
        add(kind, KEYS);
        sweep();
        keys = 0;
        add(SAMPLE_TEXT, KEYS);
        for (unsigned i = 0; compressed_keys() < KEYS * 9 / 10; i++) {
            ck_assert_uint_lt(i, 100);
            sweep_later();
        }
        fixture_close(&fixture);
    }
}
END_TEST

START_TEST(new_data_is_compressed_after_more_changes_than_there_are_dictionaries) {
    open_store();
    for (unsigned i = 0; i < DICTIONARIES_MAX + 8; i++) {
        const unsigned first = keys;
        add(SAMPLE_TEXT + i, KEYS / 5);
        sweep();
        sweep_later();
        unsigned compressed = 0;
        for (unsigned k = first; k < keys; k++) {
            compressed += fixture_is_cold(&fixture, name_of(k).text);
        }
        ck_assert_msg(compressed > (keys - first) / 2, "kind %u: %u values", i, compressed);
    }
    fixture_close(&fixture);
}
END_TEST

START_TEST(only_arrived_data_is_compressed_thoroughly) {
    open_compressed();
    const struct compressed_sums before = compression_totals(fixture.store);
    ck_assert_uint_eq(before.quick_bytes, before.bytes);
    compression_sweep_note_arrival(fixture.store);
    ck_assert(promises());
    sweep();
    ck_assert(!promises());
    ck_assert_uint_lt(compression_totals(fixture.store).bytes, before.bytes);
    fixture_close(&fixture);
}
END_TEST

START_TEST(kinds_that_arrive_mixed_need_no_more_memory_than_one_after_another) {
    enum { KINDS = 8, KIND_KEYS = 1000 };
    open_store();
    for (unsigned kind = 0; kind < KINDS; kind++) {
        add(SAMPLE_TEXT + kind, KIND_KEYS);
        sweep_later();
    }
    const uint64_t sorted_bytes = fixture.store->heap.used_bytes;
    fixture_close(&fixture);
    open_store();
    for (unsigned kind = 0; kind < KINDS; kind++) {
        add(SAMPLE_TEXT + kind, KIND_KEYS);
    }
    sweep();
    sweep_later();
    ck_assert_uint_gt(fixture.store->heap.used_bytes, sorted_bytes * 3 / 2);
    compression_sweep_note_arrival(fixture.store);
    sweep();
    ck_assert(!promises());

#ifdef TARN_SANITIZED
    ck_assert_uint_le(fixture.store->heap.used_bytes, sorted_bytes * 19 / 20);
#else
    ck_assert_uint_le(fixture.store->heap.used_bytes, sorted_bytes * 9 / 10);
#endif
    fixture_close(&fixture);
}
END_TEST

/* The new kinds are too rare among the old one to get a dictionary at their first attempt. */
START_TEST(arrived_values_that_have_failed_are_tried_again_before_the_promise_ends) {
    for (unsigned new_kinds = 1; new_kinds <= 6; new_kinds += 5) {
        open_store();
        for (unsigned kind = 0; kind < 3; kind++) {
            add(SAMPLE_TEXT + kind, KEYS / 6);
            sweep_later();
        }
        compression_sweep_note_arrival(fixture.store);
        for (unsigned i = 0; i < KEYS / 3; i++) {
            add(SAMPLE_TEXT + 2, 2);
            add(SAMPLE_TEXT + 3 + i % new_kinds, 1);
        }
        for (unsigned steps = 0; promises(); steps++) {
            ck_assert(step() && steps < STEPS_MAX);
        }
        ck_assert_uint_gt(compressed_keys(), keys * 99 / 100);
        fixture_close(&fixture);
    }
}
END_TEST

START_TEST(arrived_base64_values_are_tried_again_only_once) {
    open_store();
    add(SAMPLE_BASE64, KEYS);
    sweep();
    for (unsigned i = 0; i < 10; i++) {
        add(SAMPLE_BASE64, 5);
        compression_sweep_note_arrival(fixture.store);
        sweep();
        ck_assert(!promises());
    }
    ck_assert_uint_lt(attempts(), KEYS * 3);
    fixture_close(&fixture);
}
END_TEST

START_TEST(writing_as_much_as_the_store_holds_is_one_turnover_of_the_adaptive_clock) {
    open_compressed();
    fixture.harness.options.maxmemory_policy = MAXMEMORY_ALLKEYS_ADAPTIVE;
    rebase_follow_policy(fixture.harness.keyspace);
    const uint32_t start = adaptive_now(fixture.store->adaptive);
    for (unsigned i = 0; i < KEYS; i++) {
        add(SAMPLE_TEXT, 1);
        fixture_run(&fixture, "DEL %s", name_of(keys - 1).text);
    }
    ck_assert_double_eq_tol(
        (double)(adaptive_now(fixture.store->adaptive) - start) / USAGE_TURNOVER_TICKS, 1, 0.3);
    fixture_close(&fixture);
}
END_TEST

START_TEST(arrived_data_gets_no_dictionary_for_a_small_variation) {
    for (unsigned has_arrived = 0; has_arrived <= 1; has_arrived++) {
        open_store();
        for (unsigned kind = 0; kind < 3; kind++) {
            add(SAMPLE_TEXT + kind, KEYS / 3);
            sweep_later();
        }
        if (has_arrived) {
            compression_sweep_note_arrival(fixture.store);
        }
        uint64_t adoptions = compression->dictionaries.adoptions;
        for (unsigned i = 0; i < KEYS / 3; i++) {
            struct sample value = sample_value(SAMPLE_TEXT + 2, keys);
            const struct sample other = sample_value(SAMPLE_TEXT + 3, keys);
            memcpy(value.bytes, other.bytes, value.length / 7);
            put(keys++, value);
        }
        sweep_later();
        ck_assert_int_eq(compression->dictionaries.adoptions == adoptions, has_arrived);
        adoptions = compression->dictionaries.adoptions;
        add(SAMPLE_TEXT + 4, KEYS / 3);
        sweep_later();
        ck_assert_uint_gt(compression->dictionaries.adoptions, adoptions);
        fixture_close(&fixture);
    }
}
END_TEST

START_TEST(a_small_store_soon_notices_a_change_that_keeps_the_ratio) {
    open_store();
    for (unsigned pass = 0; pass < 2; pass++) {
        const unsigned kind = pass == 0 ? SAMPLE_BASE64 : SAMPLE_TEXT;
        for (unsigned i = 0; i < KEYS / 3; i++) {
            struct sample value = sample_value(kind, keys);
            memset(value.bytes, 'x', value.length / 3);
            put(keys++, value);
        }
        sweep_later();
        ck_assert_int_eq(compression->dictionaries.count > 0, kind == SAMPLE_TEXT);
    }
    fixture_close(&fixture);
}
END_TEST

START_TEST(flushall_frees_all_dictionaries) {
    open_compressed();
    read_first(HOT_KEYS);
    ck_assert_uint_gt(compression->dictionaries.count, 0);
    fixture_run(&fixture, "FLUSHALL");
    while (!store_bury_step(fixture.store, SIZE_MAX)) {
    }
    end_visits();
    ck_assert_uint_eq(compression->dictionaries.count, 0);
    ck_assert_uint_eq(compression_totals(fixture.store).original_bytes, 0);
    fixture_close(&fixture);
}
END_TEST

/* ---- visits ---- */

START_TEST(the_sweep_leaves_hot_values_plain) {
    open_compressed();
    const size_t heap_bytes = fixture.store->heap.used_bytes;
    const uint64_t before = attempts();
    for (unsigned i = 0; i < 3; i++) {
        read_first(HOT_KEYS);
        sweep_later();
    }
    /* A few entries have no space for a mark. */
    ck_assert_uint_lt(compression->statistics.decompressions, HOT_KEYS * 11 / 10);
    ck_assert(compression_visit_is_due(fixture.store));
    end_visits();
    ck_assert_uint_eq(compressed_keys(), KEYS);
    ck_assert_uint_lt(attempts() - before, HOT_KEYS / 10);
    ck_assert_uint_lt(fixture.store->heap.used_bytes, heap_bytes * 101 / 100);
    fixture_close(&fixture);
}
END_TEST

START_TEST(get_makes_only_hot_values_plain) {
    open_compressed();
    for (unsigned i = 0; i < KEYS; i++) {
        fixture_run(&fixture, "GET %s", name_of(i).text);
    }
    ck_assert_uint_gt(compressed_keys(), KEYS * 9 / 10);
    end_visits();
    for (unsigned i = 0; i < 100; i++) {
        fixture_run(&fixture, "GET %s", name_of(0).text);
    }
    ck_assert_uint_eq(compressed_keys(), KEYS - 1);
    fixture_close(&fixture);
}
END_TEST

START_TEST(reading_every_key_needs_little_memory_and_no_compression) {
    open_compressed();
    const size_t heap_bytes = fixture.store->heap.used_bytes;
    const uint64_t before = attempts();
    for (unsigned i = 0; i < KEYS; i++) {
        fixture_run(&fixture, "GETRANGE %s 0 -1", name_of(i).text);
        compression_visits_repay(fixture.store);
        ck_assert_uint_lt(fixture.store->heap.used_bytes, heap_bytes * 11 / 10);
    }
    ck_assert_uint_eq(attempts(), before);
    fixture_close(&fixture);
}
END_TEST

START_TEST(values_that_change_or_move_during_a_visit_are_compressed_again) {
    static const char *const lines[] = {"SETRANGE {0}:0 70 !", "APPEND {1}:1 !",
                                        "EXPIRE {2}:2 999",    "RENAME {3}:3 {3}:new",
                                        "MOVE {4}:4 1",        "SWAPDB 0 2"};
    open_compressed();
    for (unsigned i = 0; i < UNIT_COUNT(lines); i++) {
        read_first(i + 1);
        fixture_run(&fixture, "%s", lines[i]);
        end_visits();
        sweep_later();
        ck_assert_msg(compressed_keys() == KEYS, "%s leaves a plain value", lines[i]);
    }
    fixture_close(&fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        only_strings_within_the_limits_are_compressed,
        a_collection_survives_at_each_size_around_the_limit,
        a_hash_with_one_long_field_is_measured_exactly_and_compressed,
        the_census_and_eviction_notice_a_long_field_that_all_hashes_have,
        the_sweep_promises_memory_until_little_plain_data_is_left,
        failures_before_the_first_dictionary_do_not_end_the_promise,
        the_sweep_takes_idle_values_first,
        random_and_base64_values_are_not_tried_in_every_round,
        text_that_replaces_incompressible_values_is_compressed,
        new_data_is_compressed_after_more_changes_than_there_are_dictionaries,
        only_arrived_data_is_compressed_thoroughly,
        kinds_that_arrive_mixed_need_no_more_memory_than_one_after_another,
        arrived_values_that_have_failed_are_tried_again_before_the_promise_ends,
        arrived_base64_values_are_tried_again_only_once,
        writing_as_much_as_the_store_holds_is_one_turnover_of_the_adaptive_clock,
        arrived_data_gets_no_dictionary_for_a_small_variation,
        a_small_store_soon_notices_a_change_that_keeps_the_ratio,
        flushall_frees_all_dictionaries,
        the_sweep_leaves_hot_values_plain,
        get_makes_only_hot_values_plain,
        reading_every_key_needs_little_memory_and_no_compression,
        values_that_change_or_move_during_a_visit_are_compressed_again,
    };
    return unit_run(unit_suite("compressed store", tests, UNIT_COUNT(tests)));
}
