/* One store with a cold space on a simulated disk, and commands that run on the store. */
#ifndef TARN_TESTS_UNIT_STORE_COLD_FIXTURE_H
#define TARN_TESTS_UNIT_STORE_COLD_FIXTURE_H

#include "core/commands/families.h"
#include "core/store/cold/cold_store.h"
#include "core/store/compression/compression.h"
#include "tests/simulation/disk.h"
#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

#include <stdarg.h>

struct cold_fixture {
    struct call_harness harness;
    struct store *store;
    struct simulated_disk *simulated;
    struct disk disk;
    struct cold_space *space;
};

static inline void fixture_lose(void *context, const char *report) {
    (void)context;
    ck_abort_msg("a value is lost: %s", report);
}

static inline void fixture_open(struct cold_fixture *fixture) {
    static const struct command *const families[] = {DATA_COMMAND_FAMILIES, NULL};
    call_harness_open(&fixture->harness, families, 1);
    fixture->store = fixture->harness.keyspace->stores[0];
    fixture->simulated = simulated_disk_new(1);
    fixture->disk = simulated_disk_interface(fixture->simulated);
    fixture->space = cold_space_new(&(struct cold_space_plan){
        .disk = &fixture->disk,
        .buffer_bytes = COLD_BLOCK_BYTES,
        .value_bytes_min = COLD_VALUE_BYTES_MIN,
        .lose = fixture_lose,
    });
    atomic_store(&fixture->space->size_max, UINT32_MAX);
    cold_attach(fixture->store, fixture->space);
}

/* Runs a command that must not fail, and returns the reply. */
__attribute__((format(printf, 2, 3))) static inline const char *
fixture_run(struct cold_fixture *fixture, const char *format, ...) {
    char line[2048];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    const char *reply = call_harness_line(&fixture->harness, line);
    ck_assert_msg(reply[0] != '-' && reply[0] != '<', "%s: %s", line, reply);
    return reply;
}

static inline void fixture_pass(struct cold_fixture *fixture, int64_t ms) {
    fixture->harness.now_ms += ms;
    store_tick(fixture->store, fixture->harness.now_ms);
}

/* Does the work of the writer thread. */
static inline void fixture_write(struct cold_fixture *fixture) {
    while (cold_space_write(fixture->space)) {
    }
}

static inline struct place fixture_place(const struct cold_fixture *fixture, struct span key) {
    struct place place = {.store = fixture->store,
                          .key = key,
                          .hash = store_hash(fixture->store, key),
                          .slot = slot_of_key(key)};
    place_find(&place);
    ck_assert_ptr_nonnull(place.cell);
    return place;
}

/* Spills the key's value. False: the value has to stay. */
static inline bool fixture_spill(struct cold_fixture *fixture, const char *key) {
    struct place place = fixture_place(fixture, span_of_string(key));
    if (cold_spillable_bytes(fixture->store, 0, place_entry(&place)) == 0) {
        return false;
    }
    cold_spill(fixture->store, place.slot, place.cell);
    fixture_write(fixture);
    return true;
}

static inline bool fixture_is_cold(const struct cold_fixture *fixture, const char *key) {
    return entry_is_cold(call_harness_entry(&fixture->harness, key));
}

/* Tries to compress the key's value, and returns whether it is compressed. The test has called
 * compression_attach(). */
static inline bool fixture_compress(struct cold_fixture *fixture, const char *key) {
    struct place place = fixture_place(fixture, span_of_string(key));
    const size_t bytes = compression_candidate_bytes(fixture->store, 0, place_entry(&place));
    if (bytes > 0) {
        compression_try(&place, bytes);
    }
    return entry_is_compressed(call_harness_entry(&fixture->harness, key));
}

/* Warms one value of a walk over the store. */
static inline bool fixture_warm(void *store, const struct cold_walk *walk,
                                struct table_cell *cell) {
    const struct span key = entry_key(table_cell_element(*cell));
    const struct place place = {.store = store,
                                .key = key,
                                .hash = store_hash(store, key),
                                .cell = cell,
                                .database = walk->database,
                                .slot = (uint16_t)walk->slot};
    if (place_is_cold(&place)) {
        cold_warm(&place);
    }
    return true;
}

/* Warms all values, so that the harness can compare each with its twin, which never spilled. */
static inline void fixture_close(struct cold_fixture *fixture) {
    const struct cold_walk_plan plan = {
        .slot_max = SLOTS - 1, .visit = fixture_warm, .context = fixture->store};
    struct cold_walk walk = {0};
    while (!cold_walk_step(&walk, fixture->store, &plan)) {
    }
    call_harness_close(&fixture->harness);
    cold_space_free(fixture->space);
    simulated_disk_free(fixture->simulated);
}

#endif
