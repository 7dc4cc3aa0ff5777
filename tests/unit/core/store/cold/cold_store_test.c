/* A store with many cold values: its memory, its reads, the sweep, compaction and the drill. */
#include "core/store/cold/cold_drill.h"
#include "tests/unit/core/store/cold/cold_fixture.h"

#include <errno.h>

#define KEYS 3000U
#define HOT_KEYS (KEYS / 10)
#define VALUE_BYTES 500
#define STEPS_MAX 2000

struct name {
    char text[32];
};

/* The keys share few slots, so that their tables are as full as those of a large store. */
static struct name name_of(unsigned number) {
    struct name name;
    snprintf(name.text, sizeof(name.text), "{%u}:%08u", number % 8, number);
    return name;
}

static void put(struct cold_fixture *fixture, unsigned number) {
    fixture_run(fixture, "SET %s %0*u", name_of(number).text, VALUE_BYTES, number);
}

static void put_cold(struct cold_fixture *fixture, unsigned number) {
    put(fixture, number);
    ck_assert(fixture_spill(fixture, name_of(number).text));
}

static void fill(struct cold_fixture *fixture, void (*one)(struct cold_fixture *, unsigned)) {
    for (unsigned i = 0; i < KEYS; i++) {
        one(fixture, i);
    }
}

/* Sweeps until so many keys are cold, or until the sweep is exhausted. */
static void sweep(struct cold_fixture *fixture, unsigned keys) {
    cold_sweep_review(fixture->store, false);
    for (unsigned i = 0;
         fixture->store->cold->keys < keys && !cold_sweep_is_exhausted(fixture->store); i++) {
        ck_assert_uint_lt(i, STEPS_MAX);
        cold_sweep_step(fixture->store);
        fixture_write(fixture);
    }
}

static void compact(struct cold_fixture *fixture, bool has_memory) {
    for (unsigned i = 0; cold_compaction_step(fixture->store, has_memory) != COLD_COMPACTION_RESTS;
         i++) {
        ck_assert_uint_lt(i, STEPS_MAX);
        fixture_write(fixture);
    }
}

START_TEST(a_cold_key_takes_at_most_32_bytes_beside_its_name) {
    struct cold_fixture fixture;
    fixture_open(&fixture);
    fill(&fixture, put_cold);
    ck_assert_uint_le(fixture.store->heap.used_bytes, KEYS * (strlen(name_of(0).text) + 32));
    fixture_close(&fixture);
}
END_TEST

START_TEST(neighbouring_records_are_read_in_runs) {
    static struct cold_read reads[KEYS];
    static char values[KEYS][VALUE_BYTES + 1];
    struct cold_fixture fixture;
    fixture_open(&fixture);
    fill(&fixture, put_cold);
    for (unsigned i = 0; i < KEYS; i++) {
        const struct entry *entry = call_harness_entry(&fixture.harness, name_of(i).text);
        reads[i * 7 % KEYS] =
            (struct cold_read){.record = cold_record_of(fixture.store, entry), .target = values[i]};
    }
    cold_read_all(reads, KEYS);
    ck_assert_uint_le(cold_figure(&fixture.space->figures.reads),
                      cold_figure(&fixture.space->figures.files));
    for (unsigned i = 0; i < KEYS; i++) {
        ck_assert_uint_eq(strtoul(values[i], NULL, 10), i);
    }
    fixture_close(&fixture);
}
END_TEST

START_TEST(the_values_get_their_share_of_the_limit_and_no_more) {
    struct cold_fixture fixture;
    fixture_open(&fixture);
    atomic_store(&fixture.space->size_max, (uint64_t)KEYS * VALUE_BYTES);
    unsigned count = 0;
    while (count < KEYS && cold_space_room(fixture.space) == COLD_ROOM) {
        put_cold(&fixture, count++);
    }
    ck_assert_int_eq(cold_space_room(fixture.space), COLD_NO_ROOM);
    ck_assert_uint_ge(count, KEYS * 6 / 10);
    ck_assert_uint_le(count, KEYS * 2 / 3);
    ck_assert_uint_le(cold_figure(&fixture.space->figures.file_bytes),
                      cold_space_limit(fixture.space));
    fixture_close(&fixture);
}
END_TEST

START_TEST(a_failed_write_leaves_no_room_until_a_write_succeeds) {
    struct cold_fixture fixture;
    fixture_open(&fixture);
    simulated_disk_fail(fixture.simulated, 0, STEPS_MAX, EIO);
    for (unsigned i = 0; i < 20; i++) {
        put_cold(&fixture, i);
    }
    ck_assert_int_eq(cold_space_room(fixture.space), COLD_NO_ROOM);
    ck_assert_str_eq(fixture_run(&fixture, "GETRANGE %s -2 -1", name_of(3).text), "$2\r\n03\r\n");
    simulated_disk_heal(fixture.simulated);
    fixture_write(&fixture);
    ck_assert_int_eq(cold_space_room(fixture.space), COLD_ROOM);
    fixture_close(&fixture);
}
END_TEST

/* Reads some keys often, and spills most keys. None of the hot keys may go. */
static void expect_hot_values_to_stay(enum maxmemory_policy policy, int64_t idle_ms) {
    struct cold_fixture fixture;
    fixture_open(&fixture);
    fixture.harness.options.maxmemory_policy = policy;
    fill(&fixture, put);
    fixture_pass(&fixture, idle_ms);
    for (unsigned i = 0; i < 10 * HOT_KEYS; i++) {
        fixture_run(&fixture, "GET %s", name_of(i % HOT_KEYS).text);
    }
    sweep(&fixture, KEYS * 3 / 4);
    ck_assert_uint_ge(fixture.store->cold->keys, KEYS * 3 / 4);
    for (unsigned i = 0; i < HOT_KEYS; i++) {
        ck_assert(!fixture_is_cold(&fixture, name_of(i).text));
    }
    fixture_close(&fixture);
}

START_TEST(the_sweep_spares_values_that_were_used_lately) {
    expect_hot_values_to_stay(MAXMEMORY_NO_EVICTION, 60000);
    expect_hot_values_to_stay(MAXMEMORY_VOLATILE_LRU, 3000);
}
END_TEST

START_TEST(the_sweep_spares_values_that_are_used_often_under_lfu) {
    expect_hot_values_to_stay(MAXMEMORY_ALLKEYS_LFU, 0);
}
END_TEST

START_TEST(the_sweep_is_exhausted_by_values_that_must_stay_until_others_come) {
    struct cold_fixture fixture;
    fixture_open(&fixture);
    for (unsigned i = 0; i < KEYS; i++) {
        fixture_run(&fixture, "SET small:%u value", i);
    }
    sweep(&fixture, 1);
    ck_assert(cold_sweep_is_exhausted(fixture.store));
    fill(&fixture, put);
    sweep(&fixture, KEYS + 1);
    ck_assert_uint_ge(fixture.store->cold->keys, KEYS * 9 / 10);
    fixture_close(&fixture);
}
END_TEST

START_TEST(an_old_exhaustion_is_checked_again_before_keys_are_evicted) {
    struct cold_fixture fixture;
    fixture_open(&fixture);
    fixture_run(&fixture, "SETRANGE k 100000 x");
    watch_add(&fixture.store->watches, &fixture.store->heap, 0, span_of_string("k"));
    watch_keep_warm(&fixture.store->watches, 0, span_of_string("k"));
    sweep(&fixture, 1);
    ck_assert(cold_sweep_is_exhausted(fixture.store));
    watch_drop(&fixture.store->watches, &fixture.store->heap, 0, span_of_string("k"));
    fixture_pass(&fixture, 60000);
    cold_sweep_review(fixture.store, true);
    sweep(&fixture, 1);
    ck_assert(fixture_is_cold(&fixture, "k"));
    fixture_close(&fixture);
}
END_TEST

START_TEST(compaction_bounds_the_dead_bytes_at_a_bounded_cost) {
    struct cold_fixture fixture;
    fixture_open(&fixture);
    const struct cold_figures *figures = &fixture.space->figures;
    const unsigned writes = 5 * KEYS;
    fill(&fixture, put_cold);
    for (unsigned i = 0; i < writes; i++) {
        put_cold(&fixture, (unsigned)random_below(&fixture.harness.random, KEYS));
        cold_visits_end(fixture.store, COLD_MEMORY_IS_FULL, 0);
        compact(&fixture, false);
        ck_assert_uint_le(cold_space_dead_bytes(fixture.space),
                          cold_figure(&figures->live_bytes) * 6 / 10);
    }
    ck_assert_uint_le(cold_figure(&figures->compacted_bytes),
                      (uint64_t)writes * VALUE_BYTES * 3 / 2);
    fixture_close(&fixture);
}
END_TEST

START_TEST(files_that_only_readers_hold_keep_no_writer_waiting) {
    static struct cold_file *held[KEYS];
    struct cold_fixture fixture;
    fixture_open(&fixture);
    fill(&fixture, put_cold);
    for (unsigned i = 0; i < KEYS; i++) {
        const struct entry *entry = call_harness_entry(&fixture.harness, name_of(i).text);
        held[i] = cold_file_hold(cold_record_of(fixture.store, entry).file);
        fixture_run(&fixture, i % 2 == 0 ? "DEL %s" : "EXISTS %s", name_of(i).text);
    }
    atomic_store(&fixture.space->size_max, (uint64_t)KEYS * VALUE_BYTES);
    ck_assert_int_eq(cold_space_room(fixture.space), COLD_ROOM_COMES);
    compact(&fixture, false);
    ck_assert_int_eq(cold_space_room(fixture.space), COLD_ROOM);
    for (unsigned i = 0; i < KEYS; i++) {
        cold_file_release(held[i]);
    }
    fixture_close(&fixture);
}
END_TEST

START_TEST(the_store_with_older_values_is_the_idler_one) {
    struct cold_fixture old;
    struct cold_fixture young;
    fixture_open(&old);
    fixture_open(&young);
    fill(&old, put);
    fixture_pass(&old, 60000);
    fixture_pass(&young, 60000);
    fill(&young, put);
    sweep(&old, 1);
    sweep(&young, 1);
    ck_assert(cold_sweep_is_idler(old.store, young.store));
    ck_assert(!cold_sweep_is_idler(young.store, old.store));
    fixture_close(&young);
    fixture_close(&old);
}
END_TEST

START_TEST(a_limit_of_zero_brings_the_values_back_only_into_free_memory) {
    struct cold_fixture fixture;
    fixture_open(&fixture);
    fill(&fixture, put_cold);
    atomic_store(&fixture.space->size_max, 0);
    compact(&fixture, false);
    ck_assert_uint_eq(fixture.store->cold->keys, KEYS);
    compact(&fixture, true);
    ck_assert_uint_eq(fixture.store->cold->keys, 0);
    ck_assert_uint_eq(cold_figure(&fixture.space->figures.files), 0);
    fixture_close(&fixture);
}
END_TEST

START_TEST(the_drill_spills_new_changed_and_read_values_so_that_the_disk_is_read) {
    struct cold_fixture fixture;
    fixture_open(&fixture);
    cold_drill_begin(fixture.store);
    fixture_run(&fixture, "SET k small");
    cold_drill_step(fixture.store);
    static const char *const lines[] = {"SETRANGE k 100 x", "GET k", "APPEND k y", "GET k"};
    for (size_t i = 0; i < UNIT_COUNT(lines); i++) {
        fixture_run(&fixture, "%s", lines[i]);
        cold_drill_step(fixture.store);
        ck_assert(fixture_is_cold(&fixture, "k"));
        ck_assert_uint_eq(cold_figure(&fixture.space->figures.reads), i);
    }
    fixture_close(&fixture);
}
END_TEST

START_TEST(the_drill_postpones_large_values_beyond_its_allowance) {
    struct cold_fixture fixture;
    fixture_open(&fixture);
    cold_drill_begin(fixture.store);
    fixture_run(&fixture, "SETRANGE first %zu x", COLD_DRILL_BYTES);
    fixture_run(&fixture, "SETRANGE second 10000 x");
    fixture_run(&fixture, "SETRANGE small 100 x");
    cold_drill_step(fixture.store);
    ck_assert(fixture_is_cold(&fixture, "first") && fixture_is_cold(&fixture, "small"));
    ck_assert(!fixture_is_cold(&fixture, "second"));
    cold_drill_renew(fixture.store);
    ck_assert(fixture_is_cold(&fixture, "second"));
    fixture_close(&fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_cold_key_takes_at_most_32_bytes_beside_its_name,
        neighbouring_records_are_read_in_runs,
        the_values_get_their_share_of_the_limit_and_no_more,
        a_failed_write_leaves_no_room_until_a_write_succeeds,
        the_sweep_spares_values_that_were_used_lately,
        the_sweep_spares_values_that_are_used_often_under_lfu,
        the_sweep_is_exhausted_by_values_that_must_stay_until_others_come,
        an_old_exhaustion_is_checked_again_before_keys_are_evicted,
        compaction_bounds_the_dead_bytes_at_a_bounded_cost,
        files_that_only_readers_hold_keep_no_writer_waiting,
        the_store_with_older_values_is_the_idler_one,
        a_limit_of_zero_brings_the_values_back_only_into_free_memory,
        the_drill_spills_new_changed_and_read_values_so_that_the_disk_is_read,
        the_drill_postpones_large_values_beyond_its_allowance,
    };
    return unit_run(unit_suite("cold store", tests, UNIT_COUNT(tests)));
}
