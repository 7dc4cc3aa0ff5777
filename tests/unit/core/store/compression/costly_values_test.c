/* Large collections and documents stay plain while they are in use and the store may spare them.
 * They are compressed like other values as soon as it may not. */
#include "tests/unit/core/store/cold/cold_fixture.h"
#include "tests/unit/core/store/compression/sample_values.h"

#define KEYS 16U
#define ELEMENTS 600U
#define STRINGS 1000U
#define STEPS_MAX 100000
/* After this time, every value of these tests is idle, and a round is due. */
#define IDLE_MS 20000

/* The commands have the key's number, and then the element's. */
static const struct kind {
    const char *create;
    const char *add;
    const char *use;
} kinds[] = {
    {"DEL k%u", "ZADD k%u 1 player:%u", "ZINCRBY k%u 1 player:%u"},
    {"DEL k%u", "HSET k%u field:%u 1", "HINCRBY k%u field:%u 1"},
    {"DEL k%u", "SADD k%u member:%u", "SISMEMBER k%u member:%u"},
    {"DEL k%u", "RPUSH k%u event-number-%u", "LINDEX k%u %u"},
    {"JSON.SET k%u $ {}", "JSON.SET k%u $.player%u [1,2,3]", "JSON.NUMINCRBY k%u $.player%u[0] 1"},
};

static struct cold_fixture fixture;
static struct compression *compression;
static const struct kind *kind;

/* Opens a store with costly values, which it may spare. */
static void open_store(int kind_index) {
    fixture_open(&fixture);
    fixture.harness.options.value_compression = true;
    compression_attach(fixture.store);
    compression = fixture.store->compression;
    compression->costly.may_spare = true;
    kind = &kinds[kind_index];
    fixture_run(&fixture, kind->create, 0U);
    for (unsigned i = 0; i < ELEMENTS; i++) {
        fixture_run(&fixture, kind->add, 0U, i);
    }
    for (unsigned key = 1; key < KEYS; key++) {
        fixture_run(&fixture, "COPY k0 k%u", key);
    }
}

static void add_strings(unsigned sample_kind) {
    for (unsigned i = 0; i < STRINGS; i++) {
        char name[32];
        snprintf(name, sizeof(name), "s%u", i);
        const struct sample value = sample_value(sample_kind, i);
        const struct span args[] = {span_of_string("SET"), span_of_string(name),
                                    sample_span(&value)};
        call_harness_run(&fixture.harness, args, UNIT_COUNT(args));
    }
}

static void use_first(unsigned count) {
    for (unsigned key = 0; key < count; key++) {
        fixture_run(&fixture, kind->use, key, key);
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

/* Does what a full node does before it evicts keys or refuses writes. */
static void sweep_while_promised(void) {
    compression->costly.may_spare = false;
    compression_sweep_review(fixture.store);
    for (unsigned steps = 0;
         compression_sweep_promises(fixture.store, fixture.store->heap.used_bytes); steps++) {
        ck_assert(step() && steps < STEPS_MAX);
    }
}

static void end_visits(void) {
    while (compression->visits.count > 0) {
        compression_visit_end(fixture.store, true);
    }
}

/* Counts the compressed values among the first costly ones. */
static unsigned compressed_of_first(unsigned count) {
    unsigned compressed = 0;
    for (unsigned key = 0; key < count; key++) {
        char name[32];
        snprintf(name, sizeof(name), "k%u", key);
        compressed += fixture_is_cold(&fixture, name);
    }
    return compressed;
}

/* Opens a store whose costly values have all been compressed for being idle. */
static void open_compressed(int kind_index) {
    open_store(kind_index);
    fixture_pass(&fixture, IDLE_MS);
    sweep();
    ck_assert_uint_eq(compressed_of_first(KEYS), KEYS);
}

START_TEST(values_in_use_are_spared_until_their_memory_is_needed) {
    open_store(_i);
    for (unsigned i = 0; i < 5; i++) {
        fixture_pass(&fixture, IDLE_MS);
        use_first(KEYS);
        sweep();
    }
    ck_assert_uint_eq(compression->statistics.compressions, 0);
    sweep_while_promised();
    ck_assert_uint_eq(compressed_of_first(KEYS), KEYS);
    fixture_close(&fixture);
}
END_TEST

START_TEST(a_value_that_fits_is_decompressed_only_once) {
    open_compressed(_i);
    for (unsigned i = 0; i < 5; i++) {
        fixture_pass(&fixture, IDLE_MS);
        use_first(KEYS / 4);
        end_visits();
        sweep();
    }
    ck_assert_uint_eq(compression->statistics.decompressions, KEYS / 4);
    sweep_while_promised();
    ck_assert_uint_eq(compressed_of_first(KEYS), KEYS);
    fixture_close(&fixture);
}
END_TEST

START_TEST(strings_and_idle_values_are_not_spared) {
    open_store(0);
    fixture_pass(&fixture, IDLE_MS);
    use_first(KEYS / 2);
    add_strings(SAMPLE_TEXT);
    fixture_run(&fixture, "SETRANGE large 100000 x");
    sweep();
    ck_assert_uint_eq(compressed_of_first(KEYS / 2), 0);
    ck_assert_uint_eq(compressed_of_first(KEYS), KEYS / 2);
    ck_assert_uint_gt(compression_totals(fixture.store).keys, STRINGS * 9 / 10);
    ck_assert(fixture_is_cold(&fixture, "large"));
    fixture_close(&fixture);
}
END_TEST

/* The values are busy although they look idle, as on a replica. */
START_TEST(mistakes_pause_the_compression_of_idle_values_for_a_bounded_time) {
    open_compressed(0);
    for (unsigned i = 0; i < 10000; i++) {
        costly_note_mistake(fixture.store, COSTLY_BYTES_MIN);
    }
    use_first(KEYS);
    end_visits();
    fixture_pass(&fixture, COSTLY_PAUSE_MS_MAX - IDLE_MS);
    sweep();
    ck_assert_uint_eq(compressed_of_first(KEYS), 0);
    fixture_pass(&fixture, IDLE_MS);
    sweep();
    ck_assert_uint_eq(compressed_of_first(KEYS), KEYS);
    use_first(KEYS);
    end_visits();
    ck_assert_int_gt(compression->costly.pause_end_ms, fixture.store->now_ms);
    fixture_close(&fixture);
}
END_TEST

/* The shortage begins after different numbers of steps, so also in the middle of a round. */
START_TEST(spared_values_are_promised_although_all_others_are_incompressible) {
    open_store(0);
    add_strings(SAMPLE_RANDOM);
    compression_sweep_note_arrival(fixture.store);
    for (int i = 0; i < _i * _i * _i && step(); i++) {
    }
    sweep_while_promised();
    ck_assert_uint_eq(compressed_of_first(KEYS), KEYS);
    fixture_close(&fixture);
}
END_TEST

/* After fruitless rounds, only a probe notices in time that new data is compressible. */
START_TEST(values_that_a_probe_spares_are_promised) {
    open_store(0);
    compression->sweep.fruitless_rounds = 1;
    compression_sweep_probe(fixture.store);
    ck_assert_uint_eq(compressed_of_first(KEYS), 0);
    sweep_while_promised();
    ck_assert_uint_eq(compressed_of_first(KEYS), KEYS);
    fixture_close(&fixture);
}
END_TEST

START_TEST(a_shortage_takes_strings_before_costly_values_that_are_equally_idle) {
    open_store(0);
    compression->costly.may_spare = false;
    add_strings(SAMPLE_TEXT);
    while (compression_totals(fixture.store).keys < STRINGS / 2) {
        ck_assert(step());
    }
    ck_assert_uint_eq(compressed_of_first(KEYS), 0);
    fixture_close(&fixture);
}
END_TEST

START_TEST(only_the_visit_of_a_busy_value_is_extended_and_not_forever) {
    open_compressed(0);
    compression->costly.may_spare = false;
    use_first(1);
    for (unsigned i = 0; i <= COMPRESSION_VISIT_EXTENSIONS_MAX; i++) {
        ck_assert(!compression_visit_is_due(fixture.store));
        fixture_pass(&fixture, COMPRESSION_VISIT_MS);
        use_first(1);
        ck_assert_int_eq(compression_visit_try_extend(fixture.store),
                         i < COMPRESSION_VISIT_EXTENSIONS_MAX);
    }
    end_visits();
    ck_assert_uint_eq(compressed_of_first(KEYS), KEYS);
    use_first(1);
    fixture_pass(&fixture, COMPRESSION_VISIT_MS);
    ck_assert(!compression_visit_try_extend(fixture.store));
    fixture_close(&fixture);
}
END_TEST

START_TEST(the_plain_size_of_the_heap_hardly_depends_on_what_is_compressed) {
    open_store(_i);
    const double bytes = (double)costly_plain_heap_bytes(fixture.store);
    sweep_while_promised();
    /* The estimate assumes the size classes of slabs, which the heap lacks with a sanitizer. */
    if (heap_is_small(1)) {
        ck_assert_double_eq_tol((double)costly_plain_heap_bytes(fixture.store), bytes, bytes / 20);
    }
    use_first(KEYS);
    ck_assert_uint_gt(compression->visits.own_bytes, 0);
    const uint64_t visiting_bytes = costly_plain_heap_bytes(fixture.store);
    compression->costly.may_spare = true;
    end_visits();
    ck_assert_double_eq_tol((double)fixture.store->heap.used_bytes, (double)visiting_bytes,
                            bytes / 200);
    fixture_close(&fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        strings_and_idle_values_are_not_spared,
        mistakes_pause_the_compression_of_idle_values_for_a_bounded_time,
        values_that_a_probe_spares_are_promised,
        a_shortage_takes_strings_before_costly_values_that_are_equally_idle,
        only_the_visit_of_a_busy_value_is_extended_and_not_forever,
    };
    Suite *suite = unit_suite("costly values", tests, UNIT_COUNT(tests));
    TCase *loops = tcase_create("loops");
    tcase_set_timeout(loops, UNIT_TIMEOUT_SECONDS);
    const int count = (int)UNIT_COUNT(kinds);
    tcase_add_loop_test(loops, values_in_use_are_spared_until_their_memory_is_needed, 0, count);
    tcase_add_loop_test(loops, a_value_that_fits_is_decompressed_only_once, 0, count);
    tcase_add_loop_test(loops, the_plain_size_of_the_heap_hardly_depends_on_what_is_compressed, 0,
                        count);
    tcase_add_loop_test(loops, spared_values_are_promised_although_all_others_are_incompressible, 0,
                        6);
    suite_add_tcase(suite, loops);
    return unit_run(suite);
}
