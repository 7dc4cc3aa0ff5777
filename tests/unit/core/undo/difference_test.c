/* The difference between a rebuilt moment and live stores that are written between its steps. */
#include "core/undo/difference.h"

#include "core/store/value.h"
#include "tests/simulation/random_commands.h"
#include "tests/unit/core/undo/written_node.h"
#include "tests/unit/unit.h"

#include <stdarg.h>

#define SEGMENT_BYTES ((uint64_t)1024 * 1024)
#define LINE_BYTES 128
#define LARGE_ELEMENTS 3000
#define TINY_STEP 256
#define SEEDS 6
#define RANDOM_COMMANDS 600

struct fixture {
    struct written_node *node;
    struct key_choice choice;
    int64_t moment_ms;
    uint64_t digest; /* of the data at the moment */
    size_t part_bytes_max;
    size_t step_work;
    enum difference_permit (*write)(void *context, const struct difference_write *write);
    enum difference_permit (*enter)(void *context, uint16_t slot);
    void (*between_steps)(struct fixture *fixture); /* or NULL */

    /* Of the last run. */
    uint64_t counts[DIFFERENCE_KINDS];
    uint64_t steps;
    uint64_t waits;
    uint64_t asked;
};

static struct fixture fixture_of(uint64_t seed) {
    struct fixture fixture = {.node = written_node_new(seed, SEGMENT_BYTES),
                              .choice = {.database = KEY_CHOICE_ANY_DATABASE}};
    slot_set_fill(&fixture.choice.slots);
    return fixture;
}

__attribute__((format(printf, 2, 3))) static void say(const struct fixture *fixture,
                                                      const char *format, ...) {
    char line[LINE_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    written_node_say(fixture->node, line);
}

static void pass_time(const struct fixture *fixture, int64_t duration_ms) {
    written_node_end_frame(fixture->node);
    written_node_set_time(fixture->node, fixture->node->now_ms + duration_ms);
}

static void mark_moment(struct fixture *fixture) {
    fixture->moment_ms = fixture->node->now_ms;
    fixture->digest = dataset_digest(fixture->node->dataset);
    pass_time(fixture, 1);
}

static const struct entry *entry_of(const struct fixture *fixture, const char *name) {
    const struct span key = span_of_string(name);
    const struct store *store =
        keyspace_store(fixture->node->dataset->node.keyspace, slot_of_key(key));
    const struct table_cell *cell =
        store_find(store, 0, slot_of_key(key), store_hash(store, key), key);
    return cell == NULL ? NULL : table_cell_element(*cell);
}

static void count(void *context, enum difference_kind kind, uint32_t database, struct span key) {
    (void)database;
    (void)key;
    ((struct fixture *)context)->counts[kind]++;
}

static void run_part(struct fixture *fixture, const struct past_part *part, struct worker *worker,
                     bool writes) {
    struct difference *difference = difference_new(&(struct difference_plan){
        .part = part,
        .choice = &fixture->choice,
        .store = worker_store(worker),
        .moment_ms = fixture->moment_ms,
        .writes = writes,
        .step_work = fixture->step_work,
        .caller =
            {.context = fixture, .enter = fixture->enter, .write = fixture->write, .found = count},
    });
    for (;; fixture->steps++) {
        struct call call = {.environment = &worker->executor.environment, .now_ms = worker->now_ms};
        const enum difference_status status = difference_step(difference, &call);
        ck_assert(writes || call.changes == 0);
        if (status == DIFFERENCE_DONE) {
            break;
        }
        fixture->waits += status == DIFFERENCE_WAITS;
        if (fixture->between_steps != NULL) {
            fixture->between_steps(fixture);
        }
    }
    difference_free(difference);
    ck_assert(!watch_table_is_used(&worker_store(worker)->watches));
}

static void run(struct fixture *fixture, bool writes) {
    struct written_node *node = fixture->node;
    const struct past_files files = written_node_files(node);
    const struct moment_wish wish = {.time_ms = fixture->moment_ms, .position = MOMENT_BY_TIME};
    struct moment moment;
    ck_assert_int_eq(moment_find(&files, &wish, &(struct past_pace){0}, &moment, &node->report),
                     MOMENT_FOUND);
    const struct past_plan plan = {.moment = &moment,
                                   .log = &node->log,
                                   .choice = &fixture->choice,
                                   .options = &node->dataset->store_options,
                                   .secret = node->dataset->node.keyspace->secret,
                                   .databases = WRITTEN_DATABASES,
                                   .scratch = &node->home,
                                   .scratch_name = "scratch",
                                   .part_bytes_max = fixture->part_bytes_max,
                                   .report = &node->report};
    struct past *past = past_new(&plan);
    memset(fixture->counts, 0, sizeof(fixture->counts));
    fixture->steps = 0;
    for (struct past_part *part; past_next(past, &part) == PAST_PART; past_part_free(part)) {
        for (uint32_t i = 0; i < WRITTEN_WORKERS; i++) {
            run_part(fixture, part, node->dataset->node.workers[i], writes);
        }
    }
    ck_assert_str_eq(written_node_report(node), "");
    past_free(past);
    moment_close(&moment);
}

/* The counts of the last run: missing, changed, added, expired, no room. */
static void expect_counts(const struct fixture *fixture, const char *wanted) {
    char text[LINE_BYTES] = "";
    ck_assert_uint_eq(fixture->counts[DIFFERENCE_KEPT] + fixture->counts[DIFFERENCE_LOST], 0);
    for (size_t kind = 0; kind <= DIFFERENCE_NO_ROOM; kind++) {
        const size_t length = strlen(text);
        snprintf(text + length, sizeof(text) - length, " %llu",
                 (unsigned long long)fixture->counts[kind]);
    }
    ck_assert_str_eq(text + 1, wanted);
}

static void expect_moment(const struct fixture *fixture) {
    ck_assert_uint_eq(dataset_digest(fixture->node->dataset), fixture->digest);
}

/* ---- what differs ---- */

START_TEST(each_kind_of_difference_is_counted_and_then_put_right) {
    struct fixture fixture = fixture_of(1);
    say(&fixture, "MSET same 1 gone 2 other 3 timed 4 retyped 5  empty-name");
    say(&fixture, "HSET hash a 1 b 2");
    say(&fixture, "RPUSH list a b");
    mark_moment(&fixture);
    say(&fixture, "MSET same 1 other 30 new 6");
    say(&fixture, "DEL gone retyped  list");
    say(&fixture, "SADD retyped 5");
    say(&fixture, "EXPIRE timed 1000");
    say(&fixture, "HSET hash b 3");
    say(&fixture, "RPUSH list b a");
    run(&fixture, false);
    expect_counts(&fixture, "2 5 1 0 0");
    run(&fixture, true);
    expect_counts(&fixture, "2 5 1 0 0");
    expect_moment(&fixture);
    run(&fixture, true);
    expect_counts(&fixture, "0 0 0 0 0");
    written_node_free(fixture.node);
}
END_TEST

START_TEST(keys_and_fields_whose_expiry_has_passed_stay_gone) {
    struct fixture fixture = fixture_of(1);
    say(&fixture, "SET long-ago 1 PX 5");
    pass_time(&fixture, 10);
    say(&fixture, "SET passed 1 PX 100");
    say(&fixture, "SET renewed 1 PX 100");
    say(&fixture, "SET later 1 PX 10000");
    say(&fixture, "HSETEX all PX 100 FIELDS 1 a 1");
    say(&fixture, "HSETEX some PX 100 FIELDS 1 a 1");
    say(&fixture, "HSET some b 2");
    mark_moment(&fixture);
    const int64_t expiry_ms = entry_expiry(entry_of(&fixture, "later"));
    say(&fixture, "PERSIST renewed");
    say(&fixture, "DEL later passed all");
    say(&fixture, "HDEL some a");
    pass_time(&fixture, 200);
    run(&fixture, true);
    expect_counts(&fixture, "1 0 1 2 0");
    ck_assert_ptr_null(entry_of(&fixture, "passed"));
    ck_assert_ptr_null(entry_of(&fixture, "renewed"));
    ck_assert_ptr_null(entry_of(&fixture, "all"));
    ck_assert_int_eq(entry_expiry(entry_of(&fixture, "later")), expiry_ms);
    written_node_free(fixture.node);
}
END_TEST

START_TEST(keys_outside_the_choice_are_left_alone) {
    struct fixture fixture = fixture_of(1);
    say(&fixture, "MSET a:1 old b:1 old");
    mark_moment(&fixture);
    say(&fixture, "FLUSHALL");
    say(&fixture, "MSET a:2 new b:2 new a:3 new");
    say(&fixture, "MOVE a:3 1");
    fixture.choice.patterns_count = 1;
    fixture.choice.patterns[0] = span_of_string("a:*");
    fixture.choice.database = 0;
    run(&fixture, true);
    expect_counts(&fixture, "1 0 1 0 0");
    ck_assert(entry_of(&fixture, "a:1") != NULL && entry_of(&fixture, "a:2") == NULL);
    ck_assert(entry_of(&fixture, "b:1") == NULL && entry_of(&fixture, "b:2") != NULL);
    ck_assert_uint_eq(keyspace_keys(fixture.node->dataset->node.keyspace, 1), 1);
    written_node_free(fixture.node);
}
END_TEST

/* ---- large values ---- */

static struct fixture with_large_values(void) {
    struct fixture fixture = fixture_of(1);
    fixture.step_work = TINY_STEP;
    slot_set_clear(&fixture.choice.slots);
    slot_set_add(&fixture.choice.slots, slot_of_key(span_of_string("a")));
    say(&fixture, "SETRANGE {a}string 200000 end");
    for (int i = 1; i <= LARGE_ELEMENTS; i++) {
        say(&fixture, "HSET {a}hash field%d %d", i, i);
        say(&fixture, "RPUSH {a}list element%d", i);
        say(&fixture, "SADD {a}set %d member%d", i, i);
        say(&fixture, "ZADD {a}sorted %d member%d", i, i);
        say(&fixture, "XADD {a}stream %d-1 field %d", i, i);
    }
    say(&fixture, "XGROUP CREATE {a}stream group 0");
    say(&fixture, "XREADGROUP GROUP group reader STREAMS {a}stream >");
    mark_moment(&fixture);
    return fixture;
}

static void expect_whole_or_none(struct fixture *fixture) {
    const struct entry *list = entry_of(fixture, "{a}list");
    const struct entry *string = entry_of(fixture, "{a}string");
    ck_assert(list == NULL || value_elements(list) == LARGE_ELEMENTS);
    ck_assert(string == NULL || value_string_length(string) == 200003);
}

START_TEST(large_values_come_back_in_steps_and_appear_whole) {
    struct fixture fixture = with_large_values();
    run(&fixture, true);
    expect_counts(&fixture, "0 0 0 0 0");
    say(&fixture, "FLUSHALL");
    fixture.between_steps = expect_whole_or_none;
    run(&fixture, true);
    expect_counts(&fixture, "6 0 0 0 0");
    ck_assert_uint_gt(fixture.steps, 30);
    expect_moment(&fixture);
    written_node_free(fixture.node);
}
END_TEST

/* Each changes what a comparison has seen by its fifth step, or what WATCH does not notice. */
static const char *const early_writes[][2] = {
    {"{a}string", "SETRANGE {a}string 0 x"},
    {"{a}list", "LSET {a}list 0 x"},
    {"{a}stream", "XSETID {a}stream 9999-1"},
};
static size_t early_write;

static void write_early(struct fixture *fixture) {
    const struct keyspace *keyspace = fixture->node->dataset->node.keyspace;
    const struct store *store = keyspace_store(keyspace, slot_of_key(span_of_string("a")));
    if (watch_table_is_used(&store->watches) && ++fixture->asked == 5) {
        say(fixture, "%s", early_writes[early_write][1]);
    }
}

START_TEST(a_key_that_is_written_during_its_comparison_is_compared_again) {
    struct fixture fixture = with_large_values();
    fixture.between_steps = write_early;
    fixture.choice.patterns_count = 1;
    for (early_write = 0; early_write < UNIT_COUNT(early_writes); early_write++) {
        fixture.choice.patterns[0] = span_of_string(early_writes[early_write][0]);
        fixture.asked = 0;
        run(&fixture, true);
        expect_counts(&fixture, "0 1 0 0 0");
        expect_moment(&fixture);
    }
    written_node_free(fixture.node);
}
END_TEST

static void write_the_same(struct fixture *fixture) {
    ck_assert_uint_lt(fixture->steps, 1000);
    say(fixture, "LSET {a}list 0 element1");
}

START_TEST(a_key_that_is_written_all_the_time_holds_up_no_undo) {
    struct fixture fixture = with_large_values();
    fixture.between_steps = write_the_same;
    fixture.choice.patterns_count = 1;
    fixture.choice.patterns[0] = span_of_string("{a}list");
    run(&fixture, true);
    expect_counts(&fixture, "0 1 0 0 0");
    expect_moment(&fixture);
    written_node_free(fixture.node);
}
END_TEST

/* ---- the caller's permits ---- */

static enum difference_permit wait_every_other_time(void *context,
                                                    const struct difference_write *write) {
    struct fixture *fixture = context;
    if (fixture->asked++ % 2 == 0) {
        return DIFFERENCE_WAIT;
    }
    return write->growth_bytes > 100000 ? DIFFERENCE_REFUSE : DIFFERENCE_GO;
}

START_TEST(writes_wait_or_are_left_out_as_the_caller_says) {
    struct fixture fixture = fixture_of(1);
    say(&fixture, "SETRANGE large 200000 end");
    say(&fixture, "SET small 1");
    say(&fixture, "SADD set a");
    mark_moment(&fixture);
    say(&fixture, "FLUSHALL");
    fixture.node->dataset->store_options.maxmemory = INT32_MAX;
    fixture.write = wait_every_other_time;
    run(&fixture, true);
    expect_counts(&fixture, "2 0 0 0 1");
    ck_assert_uint_ge(fixture.waits, 3);
    ck_assert(entry_of(&fixture, "large") == NULL && entry_of(&fixture, "set") != NULL);
    written_node_free(fixture.node);
}
END_TEST

static enum difference_permit refuse_at_step(void *context, uint16_t slot) {
    const struct fixture *fixture = context;
    (void)slot;
    return fixture->steps < fixture->asked ? DIFFERENCE_GO : DIFFERENCE_REFUSE;
}

START_TEST(a_slot_that_is_refused_half_way_keeps_no_half_value) {
    struct fixture fixture = with_large_values();
    const struct keyspace *keyspace = fixture.node->dataset->node.keyspace;
    struct store *store = keyspace_store(keyspace, slot_of_key(span_of_string("a")));
    say(&fixture, "DEL {a}set");
    store_bury_step(store, SIZE_MAX);
    const size_t used_bytes = store->heap.used_bytes;
    fixture.choice.patterns_count = 1;
    fixture.choice.patterns[0] = span_of_string("{a}set");
    fixture.enter = refuse_at_step;
    for (fixture.asked = 0; entry_of(&fixture, "{a}set") == NULL; fixture.asked++) {
        store_bury_step(store, SIZE_MAX);
        ck_assert_uint_eq(store->heap.used_bytes, used_bytes);
        run(&fixture, true);
    }
    ck_assert_uint_gt(fixture.asked, 5);
    expect_moment(&fixture);
    written_node_free(fixture.node);
}
END_TEST

/* ---- any commands ---- */

static void run_random_commands(const struct fixture *fixture, struct random *random) {
    for (int i = 0; i < RANDOM_COMMANDS; i++) {
        struct dataset_command command = {0};
        random_command_make(&command, random, fixture->node->now_ms + INT32_MAX);
        written_node_run(fixture->node, &command);
        dataset_command_clear(&command);
    }
}

START_TEST(no_difference_is_left_after_an_undo_of_random_commands) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct fixture fixture = fixture_of(seed);
        struct random random;
        random_seed(&random, seed);
        fixture.step_work = TINY_STEP;
        fixture.part_bytes_max = seed % 2 == 0 ? 0 : 20000;
        run_random_commands(&fixture, &random);
        mark_moment(&fixture);
        run_random_commands(&fixture, &random);
        written_node_end_frame(fixture.node);
        /* Nothing expires between the moment and the undo. */
        written_node_set_time(fixture.node, fixture.moment_ms);
        run(&fixture, true);
        ck_assert_uint_gt(fixture.counts[DIFFERENCE_CHANGED] + fixture.counts[DIFFERENCE_MISSING],
                          0);
        expect_moment(&fixture);
        written_node_free(fixture.node);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        each_kind_of_difference_is_counted_and_then_put_right,
        keys_and_fields_whose_expiry_has_passed_stay_gone,
        keys_outside_the_choice_are_left_alone,
        large_values_come_back_in_steps_and_appear_whole,
        a_key_that_is_written_during_its_comparison_is_compared_again,
        a_key_that_is_written_all_the_time_holds_up_no_undo,
        writes_wait_or_are_left_out_as_the_caller_says,
        a_slot_that_is_refused_half_way_keeps_no_half_value,
        no_difference_is_left_after_an_undo_of_random_commands,
    };
    return unit_run(unit_suite("difference", tests, UNIT_COUNT(tests)));
}
