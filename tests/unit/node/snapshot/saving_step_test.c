/* What the saving thread does next, whatever happens meanwhile. */
#include "node/snapshot/saving_step.h"

#include "tests/unit/unit.h"

#define ACTIONS_MAX 16

/* A thread that carries out what the step says. Nothing fails unless the test says so. */
struct bench {
    struct saving_step step;
    struct saving_facts facts;
    enum saving_action_kind fails; /* SAVING_REST: none */
    bool is_copied_anew;           /* while the snapshot is taken */
    enum saving_action_kind actions[ACTIONS_MAX];
    size_t count;
};

static struct bench bench_new(enum saving_log_kind log) {
    struct bench bench = {.fails = SAVING_REST, .facts = {.log = log, .is_at_home = true}};
    saving_step_init(&bench.step, 0);
    bench.step.trim_is_due = false;
    return bench;
}

static void carry_out(struct bench *bench, const struct saving_action *action) {
    struct saving_outcome outcome = {.is_done = action->kind != bench->fails};
    if (action->kind == SAVING_TAKE_SNAPSHOT) {
        if (bench->is_copied_anew) {
            saving_step_give_up(&bench->step);
        }
        outcome.is_done = outcome.is_done && !saving_step_gives_up(&bench->step);
        outcome.is_for_start = action->job != SAVING_COPY && bench->facts.is_at_home;
        outcome.end = 100;
    } else if (outcome.is_done && action->kind == SAVING_KEEP_LOG) {
        bench->facts.log = SAVING_LOG_KEPT;
    } else if (action->kind == SAVING_BEGIN_LOG || action->kind == SAVING_END_LOG) {
        bench->facts.log = action->log;
    }
    saving_step_done(&bench->step, action, &outcome);
}

/* Until there is nothing to do. */
static void run(struct bench *bench) {
    bench->count = 0;
    for (;;) {
        struct saving_action action = saving_step_next(&bench->step, &bench->facts);
        if (action.kind == SAVING_REST || action.kind == SAVING_END) {
            return;
        }
        ck_assert_uint_lt(bench->count, ACTIONS_MAX);
        bench->actions[bench->count++] = action.kind;
        if (action.kind != SAVING_TELL) {
            carry_out(bench, &action);
        }
    }
}

static void expect(const struct bench *bench, const enum saving_action_kind *actions,
                   size_t count) {
    ck_assert_uint_eq(bench->count, count);
    for (size_t i = 0; i < count; i++) {
        ck_assert_int_eq(bench->actions[i], actions[i]);
    }
}

#define EXPECT(bench, ...)                                                                         \
    expect(bench, (const enum saving_action_kind[]){__VA_ARGS__},                                  \
           UNIT_COUNT(((const enum saving_action_kind[]){__VA_ARGS__})))

static bool has_failed(const struct bench *bench, uint64_t number) {
    bool failed;
    ck_assert(saving_step_is_done(&bench->step, number, &failed));
    return failed;
}

START_TEST(a_job_has_its_turn_though_the_log_is_to_be_trimmed_all_the_time) {
    struct bench bench = bench_new(SAVING_LOG_KEPT);
    saving_step_ask(&bench.step, SAVING_SNAPSHOT);
    for (int i = 0; i < 2; i++) {
        bench.step.trim_is_due = true;
        struct saving_action action = saving_step_next(&bench.step, &bench.facts);
        ck_assert(i == 0 ? action.kind == SAVING_TRIM_LOG : action.job == SAVING_SNAPSHOT);
        carry_out(&bench, &action);
    }
}
END_TEST

START_TEST(a_snapshot_without_a_log_has_one_of_its_own) {
    struct bench bench = bench_new(SAVING_LOG_NONE);
    uint64_t number = saving_step_ask(&bench.step, SAVING_REWRITE);
    run(&bench);
    EXPECT(&bench, SAVING_LOOK, SAVING_BEGIN_LOG, SAVING_TAKE_SNAPSHOT, SAVING_TRIM_LOG,
           SAVING_END_LOG, SAVING_TELL);
    ck_assert(!has_failed(&bench, number));
    ck_assert_int_eq(bench.facts.log, SAVING_LOG_NONE);
}
END_TEST

/* A half-copied replica: its slots are of two moments. */
START_TEST(data_that_is_not_whole_replaces_no_snapshot) {
    for (enum saving_job job = SAVING_SNAPSHOT; job < SAVING_JOBS; job++) {
        struct bench bench = bench_new(job == SAVING_LOG_OFF ? SAVING_LOG_KEPT : SAVING_LOG_MEMORY);
        bench.fails = SAVING_LOOK;
        bench.facts.is_replica = true;
        uint64_t number = saving_step_ask(&bench.step, job);
        run(&bench);
        EXPECT(&bench, SAVING_LOOK, SAVING_TELL);
        ck_assert(has_failed(&bench, number));
    }
}
END_TEST

START_TEST(only_a_snapshot_that_replaces_the_last_one_changes_the_saved_size) {
    struct bench bench = bench_new(SAVING_LOG_KEPT);
    bench.facts.store_bytes = 1600;
    saving_step_ask(&bench.step, SAVING_REWRITE);
    run(&bench);
    ck_assert_uint_eq(bench.step.saved_bytes, 1600);
    bench.facts.store_bytes = 100;
    saving_step_ask(&bench.step, SAVING_COPY);
    run(&bench);
    bench.fails = SAVING_TAKE_SNAPSHOT;
    saving_step_ask(&bench.step, SAVING_REWRITE);
    run(&bench);
    ck_assert_uint_eq(bench.step.saved_bytes, 1600);
}
END_TEST

START_TEST(a_snapshot_is_given_up_when_slots_are_copied_anew) {
    struct bench bench = bench_new(SAVING_LOG_NONE);
    bench.is_copied_anew = true;
    uint64_t number = saving_step_ask(&bench.step, SAVING_REWRITE);
    run(&bench);
    EXPECT(&bench, SAVING_LOOK, SAVING_BEGIN_LOG, SAVING_TAKE_SNAPSHOT, SAVING_END_LOG,
           SAVING_TELL);
    ck_assert(has_failed(&bench, number));
    ck_assert_uint_eq(bench.step.kept_from, 0);
    bench.is_copied_anew = false; /* The next one is not. */
    number = saving_step_ask(&bench.step, SAVING_REWRITE);
    run(&bench);
    ck_assert(!has_failed(&bench, number));
    ck_assert_uint_eq(bench.step.kept_from, 100);
}
END_TEST

START_TEST(a_log_is_changed_before_jobs_that_wait_and_not_within_one) {
    struct bench bench = bench_new(SAVING_LOG_KEPT);
    saving_step_ask(&bench.step, SAVING_REWRITE);
    saving_step_change(&bench.step);
    run(&bench);
    EXPECT(&bench, SAVING_CHANGE_LOG, SAVING_LOOK, SAVING_TAKE_SNAPSHOT, SAVING_TRIM_LOG,
           SAVING_TELL);
    saving_step_ask(&bench.step, SAVING_REWRITE);
    struct saving_action action = saving_step_next(&bench.step, &bench.facts);
    ck_assert_int_eq(action.kind, SAVING_LOOK);
    saving_step_change(&bench.step);
    carry_out(&bench, &action);
    run(&bench);
    EXPECT(&bench, SAVING_TAKE_SNAPSHOT, SAVING_TELL, SAVING_CHANGE_LOG);
}
END_TEST

START_TEST(a_log_goes_off_once_a_snapshot_has_all_of_it) {
    struct bench bench = bench_new(SAVING_LOG_KEPT);
    saving_step_ask(&bench.step, SAVING_LOG_OFF);
    bench.fails = SAVING_TAKE_SNAPSHOT;
    run(&bench);
    EXPECT(&bench, SAVING_LOOK, SAVING_TAKE_SNAPSHOT, SAVING_TELL);
    ck_assert_int_eq(bench.facts.log, SAVING_LOG_KEPT);
    saving_step_ask(&bench.step, SAVING_LOG_OFF);
    bench.fails = SAVING_REST;
    run(&bench);
    EXPECT(&bench, SAVING_LOOK, SAVING_TAKE_SNAPSHOT, SAVING_TRIM_LOG, SAVING_END_LOG,
           SAVING_PUT_LOG_AWAY, SAVING_TELL);
    saving_step_ask(&bench.step, SAVING_LOG_OFF);
    run(&bench);
    EXPECT(&bench, SAVING_TELL); /* It is off. */
}
END_TEST

/* Elsewhere, the snapshot beside it may be older. */
START_TEST(an_old_log_is_put_away_by_a_snapshot_beside_it) {
    struct bench bench = bench_new(SAVING_LOG_KEPT);
    bench.facts.is_at_home = false;
    saving_step_ask(&bench.step, SAVING_LOG_OFF);
    run(&bench);
    EXPECT(&bench, SAVING_LOOK, SAVING_TAKE_SNAPSHOT, SAVING_END_LOG, SAVING_TELL);
    bench.facts.is_at_home = true;
    saving_step_ask(&bench.step, SAVING_COPY); /* Which nobody finds. */
    run(&bench);
    ck_assert(bench.step.has_stale_log);
    saving_step_ask(&bench.step, SAVING_REWRITE);
    run(&bench);
    EXPECT(&bench, SAVING_LOOK, SAVING_BEGIN_LOG, SAVING_TAKE_SNAPSHOT, SAVING_TRIM_LOG,
           SAVING_END_LOG, SAVING_PUT_LOG_AWAY, SAVING_TELL);
    ck_assert(!bench.step.has_stale_log);
}
END_TEST

/* A start would look for what they let go. */
START_TEST(snapshots_that_no_start_finds_let_no_log_go) {
    struct bench bench = bench_new(SAVING_LOG_KEPT);
    saving_step_ask(&bench.step, SAVING_COPY);
    run(&bench);
    EXPECT(&bench, SAVING_LOOK, SAVING_TAKE_SNAPSHOT, SAVING_TELL);
    bench.facts.is_at_home = false;
    saving_step_ask(&bench.step, SAVING_SNAPSHOT);
    run(&bench);
    EXPECT(&bench, SAVING_LOOK, SAVING_TAKE_SNAPSHOT, SAVING_TELL);
    ck_assert_uint_eq(bench.step.kept_from, 0);
    ck_assert_uint_eq(bench.step.last_end, 0);
}
END_TEST

START_TEST(a_log_goes_on_with_the_snapshot_that_it_began_with) {
    struct bench bench = bench_new(SAVING_LOG_MEMORY);
    bench.step.is_log_wanted = true;
    saving_step_ask(&bench.step, SAVING_LOG_ON);
    bench.fails = SAVING_KEEP_LOG;
    run(&bench);
    EXPECT(&bench, SAVING_LOOK, SAVING_BEGIN_LOG, SAVING_TAKE_SNAPSHOT, SAVING_TRIM_LOG,
           SAVING_KEEP_LOG, SAVING_END_LOG, SAVING_TELL);
    ck_assert_int_eq(bench.facts.log, SAVING_LOG_MEMORY); /* Replicas still read one. */
    bench.fails = SAVING_REST;
    saving_step_ask(&bench.step, SAVING_LOG_ON);
    run(&bench);
    EXPECT(&bench, SAVING_LOOK, SAVING_BEGIN_LOG, SAVING_TAKE_SNAPSHOT, SAVING_TRIM_LOG,
           SAVING_KEEP_LOG, SAVING_TELL);
    ck_assert_int_eq(bench.facts.log, SAVING_LOG_KEPT);
}
END_TEST

START_TEST(a_save_is_done_when_its_rdb_file_is) {
    struct bench bench = bench_new(SAVING_LOG_KEPT);
    bool failed;
    uint64_t first = saving_step_ask(&bench.step, SAVING_SNAPSHOT);
    run(&bench);
    ck_assert(!saving_step_is_done(&bench.step, first, &failed));
    ck_assert(saving_step_is_saving(&bench.step));
    ck_assert(!saving_step_is_busy(&bench.step));
    uint64_t second = saving_step_ask(&bench.step, SAVING_SNAPSHOT);
    run(&bench);
    saving_step_rdb_done(&bench.step, true, 0);
    ck_assert(!has_failed(&bench, first) && !has_failed(&bench, second));
    ck_assert(!saving_step_is_saving(&bench.step));
}
END_TEST

START_TEST(jobs_end_when_the_server_does) {
    struct bench bench = bench_new(SAVING_LOG_NONE);
    bench.step.is_log_wanted = true;
    bench.facts.log = SAVING_LOG_MEMORY;
    saving_step_ask(&bench.step, SAVING_LOG_ON);
    saving_step_ask(&bench.step, SAVING_REWRITE);
    struct saving_action action = saving_step_next(&bench.step, &bench.facts);
    carry_out(&bench, &action);
    action = saving_step_next(&bench.step, &bench.facts);
    carry_out(&bench, &action);
    ck_assert_int_eq(bench.facts.log, SAVING_LOG_OF_SNAPSHOT);
    saving_step_stop(&bench.step);
    run(&bench);
    EXPECT(&bench, SAVING_TAKE_SNAPSHOT, SAVING_END_LOG, SAVING_TELL);
    ck_assert_int_eq(bench.facts.log, SAVING_LOG_NONE);
}
END_TEST

START_TEST(after_a_full_disk_less_data_is_tried_sooner) {
    struct bench bench = bench_new(SAVING_LOG_KEPT);
    bench.facts.store_bytes = 1600;
    saving_step_ask(&bench.step, SAVING_REWRITE);
    struct saving_action action = saving_step_next(&bench.step, &bench.facts);
    saving_step_done(&bench.step, &action, &(struct saving_outcome){.lacked_room = true});
    run(&bench);
    ck_assert(saving_step_rests(&bench.step, 1500, SAVING_RETRY_MS - 1));
    ck_assert(!saving_step_rests(&bench.step, 1500, SAVING_RETRY_MS));
    ck_assert(saving_step_rests(&bench.step, 1499, SAVING_RETRY_LESS_MS - 1));
    ck_assert(!saving_step_rests(&bench.step, 1499, SAVING_RETRY_LESS_MS));
}
END_TEST

START_TEST(a_sync_excuses_only_the_snapshots_that_it_interrupts) {
    static const struct {
        bool is_interrupted;
        bool has_disk_failed;
    } attempts[] = {{true, false}, {true, false}, {false, true}, {true, true}};
    struct bench bench = bench_new(SAVING_LOG_KEPT);
    bench.fails = SAVING_TAKE_SNAPSHOT;
    for (size_t i = 0; i < UNIT_COUNT(attempts); i++) {
        bench.is_copied_anew = attempts[i].is_interrupted;
        const uint64_t number = saving_step_ask(&bench.step, SAVING_SNAPSHOT);
        run(&bench);
        ck_assert(has_failed(&bench, number) && bench.step.is_missing);
        ck_assert_int_eq(bench.step.has_disk_failed, attempts[i].has_disk_failed);
    }
    bench.fails = SAVING_REST;
    bench.is_copied_anew = false;
    saving_step_ask(&bench.step, SAVING_REWRITE);
    run(&bench);
    ck_assert(!bench.step.is_missing && !bench.step.has_disk_failed);
}
END_TEST

START_TEST(only_a_lack_of_space_turns_a_canceled_snapshot_into_a_disk_failure) {
    static const struct {
        void (*event)(struct saving_step *step);
        struct saving_outcome outcome;
        bool has_disk_failed;
    } rows[] = {
        {saving_step_give_up, {.is_done = false}, false},
        {saving_step_change, {.is_done = false}, false},
        {NULL, {.was_interrupted = true}, false},
        {saving_step_give_up, {.lacked_room = true}, true},
        {saving_step_give_up_for_space, {.is_done = false}, true},
    };
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        struct bench bench = bench_new(SAVING_LOG_KEPT);
        const uint64_t number = saving_step_ask(&bench.step, SAVING_SNAPSHOT);
        const struct saving_action first = saving_step_next(&bench.step, &bench.facts);
        if (rows[i].event != NULL) {
            rows[i].event(&bench.step);
        }
        saving_step_done(&bench.step, &first, &rows[i].outcome);
        run(&bench);
        ck_assert(has_failed(&bench, number) && bench.step.is_missing);
        ck_assert_int_eq(bench.step.has_disk_failed, rows[i].has_disk_failed);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_snapshot_without_a_log_has_one_of_its_own,
        data_that_is_not_whole_replaces_no_snapshot,
        only_a_snapshot_that_replaces_the_last_one_changes_the_saved_size,
        a_snapshot_is_given_up_when_slots_are_copied_anew,
        a_log_is_changed_before_jobs_that_wait_and_not_within_one,
        a_log_goes_off_once_a_snapshot_has_all_of_it,
        an_old_log_is_put_away_by_a_snapshot_beside_it,
        snapshots_that_no_start_finds_let_no_log_go,
        a_log_goes_on_with_the_snapshot_that_it_began_with,
        a_save_is_done_when_its_rdb_file_is,
        a_job_has_its_turn_though_the_log_is_to_be_trimmed_all_the_time,
        jobs_end_when_the_server_does,
        a_sync_excuses_only_the_snapshots_that_it_interrupts,
        only_a_lack_of_space_turns_a_canceled_snapshot_into_a_disk_failure,
        after_a_full_disk_less_data_is_tried_sooner,
    };
    return unit_run(unit_suite("saving_step", tests, UNIT_COUNT(tests)));
}
