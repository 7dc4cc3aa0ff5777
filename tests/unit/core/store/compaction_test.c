/* Compaction of one store. The harness compares the store with a twin that is never compacted. */
#include "core/commands/families.h"
#include "core/store/compaction/compaction.h"
#include "core/store/compaction/sweep.h"
#include "core/store/compaction/waste_budget.h"
#include "core/store/image/cut.h"
#include "core/store/place.h"

#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

#include <stdarg.h>

#define MIB ((uint64_t)1024 * 1024)

static const struct command *const families[] = {DATA_COMMAND_FAMILIES, NULL};
static struct call_harness harness;
static struct store *store;
static struct compaction compaction;

static void begin(void) {
    call_harness_open(&harness, families, 1);
    harness.options.activedefrag = true;
    store = harness.keyspace->stores[0];
    compaction_init(&compaction, store);
}

static void end(void) {
    compaction_free(&compaction);
    call_harness_close(&harness);
}

static __attribute__((format(printf, 1, 2))) const char *run(const char *format, ...) {
    static char line[4096];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    const char *reply = call_harness_line(&harness, line);
    ck_assert_msg(reply[0] != '-' && reply[0] != '<', "%.60s: %s", line, reply);
    return reply;
}

static void create_all_types(void) {
    run("XGROUP CREATE {t}stream group 0 MKSTREAM");
    run("JSON.SET {t}json $ \"{\\\"rows\\\":[[]]}\"");
    run("BF.RESERVE {t}bloom 0.0000001 1000");
}

/* Adds element i to a collection of each type, and a few keys. */
static void add_to_all_types(int i) {
    const int width = i % 50 == 0 ? 3000 : 1 + i % 40;
    run("SETRANGE {t}string:%d %d %d", i, i % 500 == 0 ? 20000 : width, i);
    run("HSET small:%d a %d", i % 100, i);
    run("HSET {t}hash f%d %0*d", i, width, i);
    run("HSETEX {t}expiring EX %d FIELDS 1 f%d %0*d", 100 + i % 3, i, width, i);
    run("RPUSH {t}list v%0*d", width, i);
    run("SADD {t}set %d m%0*d", i, width, i);
    run("ZADD {t}sorted %d m%d", i % 7, i);
    run("XADD {t}stream IDMP p%d m%d * f %0*d", i % 30, i, width, i);
    run("XREADGROUP GROUP group c%d COUNT 1 STREAMS {t}stream >", i % 2 == 0 ? 0 : i % 600);
    run("JSON.SET {t}json $.m%d %d", i, i);
    run("JSON.ARRAPPEND {t}json $.rows[0] \"\\\"%0*d\\\"\"", width, i);
    run("BF.ADD {t}bloom %d", i);
}

static void remove_from_all_types(int i) {
    run("DEL {t}string:%d", i);
    run("HDEL {t}hash f%d", i);
    run("HDEL {t}expiring f%d", i);
    run("LPOP {t}list %d", i % 2);
    run("SREM {t}set %d", i);
    run("ZREM {t}sorted m%d", i);
    run("XGROUP DELCONSUMER {t}stream group c%d", 1 + i % 600);
    run("XTRIM {t}stream MAXLEN 500");
    run("JSON.DEL {t}json $.m%d", i);
}

static void fill_all_types(int count) {
    create_all_types();
    for (int i = 0; i < count; i++) {
        add_to_all_types(i);
    }
}

/* Takes a step that moves every object. Returns true at the end of a pass. */
static bool move_all(int64_t work) {
    compaction.relocation.scope = RELOCATE_ALL;
    compaction.relocation.work_left = work;
    return sweep_step(store, &compaction.relocation);
}

static bool has_slabs(void) {
    if (!heap_is_small(1)) {
        unit_skip("a sanitized build has no slabs");
    }
    return heap_is_small(1);
}

/* Hides every open slab from new allocations. */
static void hide_open_slabs(struct list *hidden) {
    for (size_t i = 0; i < HEAP_CLASSES; i++) {
        for (struct list *link; (link = list_pop_front(&store->heap.classes[i].open)) != NULL;) {
            list_push_back(hidden, link);
        }
    }
}

START_TEST(a_pass_of_the_smallest_steps_reaches_every_part_of_every_type) {
    fill_all_types(3000);
    tracked_keys_add(&(struct place){.store = store, .key = span_of_string("tracked")}, 1);
    watch_add(&store->watches, &store->heap, 0, span_of_string("watched"));
    struct list hidden;
    list_init(&hidden);
    hide_open_slabs(&hidden);
    for (bool is_done = false; !is_done;) {
        const uint64_t visited = compaction.relocation.visited;
        is_done = move_all(1);
        /* One object, and the owners whose last part it is. */
        ck_assert_uint_le(compaction.relocation.visited - visited, 16);
    }
    for (struct list *link; (link = list_pop_front(&hidden)) != NULL;) {
        const struct heap_slab *slab = LIST_ENTRY(link, struct heap_slab, link);
        ck_assert_msg(slab->used == 0, "an object of %d bytes did not move", slab->object_bytes);
        list_push_back(&store->heap.classes[slab->class].open, link);
    }
    ck_assert_uint_eq(compaction.relocation.moved, compaction.relocation.visited);
    ck_assert_uint_eq(store->statistics.compaction.key_hits, call_harness_keys(&harness));
    watch_drop(&store->watches, &store->heap, 0, span_of_string("watched"));
}
END_TEST

START_TEST(values_may_change_between_any_two_steps) {
    struct random random;
    random_seed(&random, 1);
    create_all_types();
    int passes = 0;
    for (int i = 0; i < 3000; i++) {
        add_to_all_types(i);
        passes += move_all(1 + (int64_t)random_below(&random, 3000));
        remove_from_all_types((int)random_below(&random, 2 * (uint64_t)i + 1));
        if (i % 1100 == 1099) {
            ck_assert_ptr_null(call_harness_difference(&harness));
            run("RENAME {t}list {t}json");
            move_all(100);
            run("FLUSHALL");
            create_all_types();
        }
    }
    ck_assert_int_gt(passes, 10);
}
END_TEST

START_TEST(a_move_is_neither_a_change_nor_an_access) {
    const struct span key = span_of_string("key");
    run("SET key value EX 1000");
    const uint64_t version = watch_add(&store->watches, &store->heap, 0, key);
    const uintptr_t address = (uintptr_t)call_harness_entry(&harness, "key");
    const uint32_t access = entry_access(call_harness_entry(&harness, "key"));
    store_tick(store, harness.now_ms + 60000);
    ck_assert(move_all(INT64_MAX));
    ck_assert_uint_ne((uintptr_t)call_harness_entry(&harness, "key"), address);
    ck_assert_uint_eq(entry_access(call_harness_entry(&harness, "key")), access);
    ck_assert_uint_eq(watch_version(&store->watches, 0, key), version);
    watch_drop(&store->watches, &store->heap, 0, key);
}
END_TEST

START_TEST(a_block_stays_while_a_reply_refers_to_it) {
    run("SETRANGE key 20000 v");
    struct block *block = block_hold(entry_block(call_harness_entry(&harness, "key")));
    const uintptr_t address = (uintptr_t)block;
    move_all(INT64_MAX);
    ck_assert_uint_eq(entry_fixed(call_harness_entry(&harness, "key")), address);
    block_release(block);
    move_all(INT64_MAX);
    ck_assert_uint_ne(entry_fixed(call_harness_entry(&harness, "key")), address);
}
END_TEST

static uint64_t no_position(void *context) {
    (void)context;
    return 0;
}

static void hash_chunk(void *context, struct image_chunk *chunk) {
    uint64_t *hash = context;
    struct buffer content = BUFFER_EMPTY;
    image_chunk_join(chunk, &content);
    *hash = hash_bytes(buffer_span(&content), *hash);
    buffer_free(&content);
    image_chunk_free(chunk);
}

static void ignore_slot(void *context, uint16_t slot, uint64_t position, uint64_t keys) {
    (void)context, (void)slot, (void)position, (void)keys;
}

/* Returns a hash of a snapshot. With `moves`, all objects move after each of its steps. */
static uint64_t snapshot_hash(bool moves) {
    uint64_t hash = 0;
    struct cut *cut =
        cut_new(&(struct cut_plan){.store = store,
                                   .target = {&hash, no_position, hash_chunk, ignore_slot},
                                   .slot_first = slot_of_key(span_of_string("t")),
                                   .slot_count = 1,
                                   .step_bytes = 4096});
    while (!cut_step(cut, &(struct cut_work){0})) {
        ck_assert(!moves || move_all(INT64_MAX));
    }
    cut_free(cut);
    return hash;
}

START_TEST(moves_do_not_disturb_a_snapshot) {
    fill_all_types(1200);
    const uint64_t hash = snapshot_hash(false);
    ck_assert_uint_eq(snapshot_hash(true), hash);
}
END_TEST

/* Leaves one value in ten of 8 MB. */
static void fragment(void) {
    for (int i = 0; i < 20000; i++) {
        run("SET key:%d v%0400d", i, i);
    }
    for (int i = 0; i < 20000; i++) {
        run("%s key:%d", i % 10 == 0 ? "EXISTS" : "DEL", i);
    }
}

/* Takes steps until the run ends, and returns their number. */
static int finish_run(double allocator_waste, int64_t now_ms) {
    for (int steps = 0;; steps++) {
        compaction_review(&compaction, allocator_waste, now_ms);
        if (!compaction.is_running) {
            return steps;
        }
        compaction_step(&compaction);
    }
}

START_TEST(a_run_needs_waste_and_removes_it) {
    if (!has_slabs()) {
        return;
    }
    ck_assert_int_eq(finish_run(0, 1), 0);
    fragment();
    const size_t used_bytes = store->heap.used_bytes;
    ck_assert_int_gt(finish_run(0, 1), 1);
    ck_assert_uint_eq(store->heap.used_bytes, used_bytes);
    ck_assert_uint_lt(store->heap.held_bytes, used_bytes + MIB);
    ck_assert_int_eq(finish_run(0, 1), 0);
}
END_TEST

START_TEST(without_activedefrag_only_a_request_compacts) {
    if (!has_slabs()) {
        return;
    }
    harness.options.activedefrag = false;
    fragment();
    ck_assert_int_eq(finish_run(0, 1), 0);
    compaction_force(&compaction);
    finish_run(0, 1);
    ck_assert_uint_eq(heap_reclaimable_bytes(&store->heap), 0);
}
END_TEST

START_TEST(waste_that_cannot_be_removed_is_retried_less_and_less_often) {
    run("SET key value");
    int runs = 0;
    for (int64_t now_ms = 0; now_ms < 100000; now_ms += 100) {
        runs += finish_run(1e6, now_ms) > 0;
    }
    ck_assert_int_eq(runs, 7);
    ck_assert_int_gt(finish_run(2e6, 100000), 0);
}
END_TEST

START_TEST(writes_free_deleted_values_as_fast_as_they_allocate) {
    fragment();
    run("FLUSHALL");
    const size_t used_bytes = store->heap.used_bytes;
    compaction_bury(store, 200000);
    ck_assert_uint_ge(used_bytes - store->heap.used_bytes, 200000);
    ck_assert(!list_is_empty(&store->graveyard));
}
END_TEST

START_TEST(the_budget_is_tight_only_near_the_limit) {
    struct waste_figures figures = {
        .maxmemory = 1000 * MIB, .used = 500 * MIB, .held = 500 * MIB, .dirty = 100 * MIB};
    ck_assert(!waste_budget_of(&figures).releases_pages);
    ck_assert(waste_budget_of(&figures).passes_per_byte == 0);
    figures.held = 1000 * MIB;
    ck_assert(waste_budget_of(&figures).passes_per_byte == 0);
    figures.held = 1100 * MIB;
    ck_assert(waste_budget_of(&figures).releases_pages);
    ck_assert(waste_budget_of(&figures).passes_per_byte * 100 * MIB > 1);
    figures.resting_buffers = 100 * MIB;
    ck_assert(!waste_budget_of(&figures).releases_pages);
    figures.cached = 100 * MIB;
    ck_assert(waste_budget_of(&figures).flushes_caches);
}
END_TEST

START_TEST(a_pass_is_paid_for_before_the_waste_reaches_the_bound) {
    for (uint64_t size = 16 * MIB; size <= 1024 * 1024 * MIB; size *= 4) {
        struct waste_figures figures = {.maxmemory = size, .used = size, .held = size};
        for (double passes = 0; passes < 1;) {
            const struct waste_budget budget = waste_budget_of(&figures);
            passes += budget.passes_per_byte * (double)budget.review_growth_bytes;
            figures.held += budget.review_growth_bytes;
        }
        ck_assert_uint_lt(figures.held, size / 1000 * 1126 + 13 * MIB);
    }
}
END_TEST

START_TEST(writes_do_not_pay_for_a_recent_mass_deletion) {
    struct waste_figures figures = {
        .used = 500 * MIB, .held = 1000 * MIB, .recently_used = 1000 * MIB};
    figures.recently_used = waste_budget_recent_use(&figures, 100);
    ck_assert(waste_budget_of(&figures).passes_per_byte == 0);
    ck_assert_uint_eq(waste_budget_recent_use(&figures, 600000), figures.used);
    figures.held = 600 * MIB;
    ck_assert_uint_eq(waste_budget_recent_use(&figures, 0), figures.held);
}
END_TEST

START_TEST(keys_that_buffers_have_displaced_are_no_mass_deletion) {
    const struct waste_figures figures = {.maxmemory = 1000 * MIB,
                                          .used = 880 * MIB,
                                          .held = 1000 * MIB,
                                          .recently_used = 1000 * MIB,
                                          .counted = 120 * MIB};
    ck_assert(waste_budget_of(&figures).passes_per_byte * 100 * MIB > 1);
}
END_TEST

START_TEST(writes_that_pay_nothing_do_not_stop_a_run) {
    run("SET key value");
    const double waste = 3.0 * (double)MIB / (double)store->heap.used_bytes;
    compaction_review(&compaction, waste, 1000);
    compaction_step(&compaction);
    compaction_pay(&compaction, 0);
    ck_assert_uint_eq(compaction_effort(&compaction), 0);
    compaction_review(&compaction, waste, 1000 + COMPACTION_PAUSE_MS_MAX);
    ck_assert_uint_eq(compaction_effort(&compaction), 1);
    compaction_force(&compaction);
    compaction_step(&compaction);
    ck_assert_uint_eq(compaction_effort(&compaction), 1);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_pass_of_the_smallest_steps_reaches_every_part_of_every_type,
        values_may_change_between_any_two_steps,
        a_move_is_neither_a_change_nor_an_access,
        a_block_stays_while_a_reply_refers_to_it,
        moves_do_not_disturb_a_snapshot,
        a_run_needs_waste_and_removes_it,
        without_activedefrag_only_a_request_compacts,
        waste_that_cannot_be_removed_is_retried_less_and_less_often,
        writes_free_deleted_values_as_fast_as_they_allocate,
        the_budget_is_tight_only_near_the_limit,
        writes_do_not_pay_for_a_recent_mass_deletion,
        keys_that_buffers_have_displaced_are_no_mass_deletion,
        writes_that_pay_nothing_do_not_stop_a_run,
        a_pass_is_paid_for_before_the_waste_reaches_the_bound,
    };
    Suite *suite = suite_create("compaction");
    TCase *tcase = tcase_create("compaction");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_checked_fixture(tcase, begin, end);
    for (size_t i = 0; i < UNIT_COUNT(tests); i++) {
        tcase_add_test(tcase, tests[i]);
    }
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
