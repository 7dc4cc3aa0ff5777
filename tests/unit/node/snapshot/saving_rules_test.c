/* When snapshots begin by themselves, and when the save rules deserve advice. */
#include "node/snapshot/saving_rules.h"

#include "tests/unit/unit.h"

#define MIB ((uint64_t)1 << 20)
#define TOOK_MS 2000
#define PAUSE_MS 20000

/* A primary with a log on a large disk, with the default threshold and without save rules. */
struct bench {
    struct saving_step step;
    struct server_options options;
    struct saving_figures figures;
    int64_t paused_ms; /* of each snapshot, in addition to TOOK_MS */
};

/* Starts a server with so many bytes of data, which has taken no snapshot yet. */
static void bench_init(struct bench *bench, uint64_t data_bytes) {
    *bench = (struct bench){
        .options = {.appendonly = true,
                    .auto_aof_rewrite_percentage = 100,
                    .auto_aof_rewrite_min_size = (int64_t)(64 * MIB)},
        .figures = {.spare_bytes = UINT64_MAX, .has_log = true, .has_log_on = true},
    };
    saving_step_init(&bench->step, 0);
    bench->step.raw_bytes = data_bytes;
}

/* Runs a job whose snapshot takes TOOK_MS, and compresses the data to half. */
static void take(struct bench *bench, enum saving_job job) {
    const struct saving_outcome outcome = {
        .is_done = true,
        .is_for_start = job != SAVING_COPY,
        .end = bench->step.last_end + bench->figures.grown_bytes,
        .raw_bytes = bench->step.raw_bytes,
        .file_bytes = bench->step.raw_bytes / 2,
        .paused_ms = bench->paused_ms,
    };
    struct saving_facts facts = {
        .log = SAVING_LOG_KEPT, .is_at_home = true, .now_ms = bench->figures.now_ms};
    saving_step_ask(&bench->step, job);
    struct saving_action action = saving_step_next(&bench->step, &facts);
    while (action.kind != SAVING_TELL) {
        facts.now_ms += action.kind == SAVING_TAKE_SNAPSHOT ? TOOK_MS + bench->paused_ms : 0;
        saving_step_done(&bench->step, &action, &outcome);
        action = saving_step_next(&bench->step, &facts);
    }
    if (job == SAVING_SNAPSHOT) {
        saving_step_rdb_done(&bench->step, true, facts.now_ms);
    }
    bench->figures.now_ms = facts.now_ms;
    bench->figures.grown_bytes = 0;
}

/* The job that begins when the log has grown by so many bytes. */
static enum saving_job asked(struct bench *bench, uint64_t grown_bytes) {
    bench->figures.grown_bytes = grown_bytes;
    return saving_rules_ask(&bench->step, &bench->options, &bench->figures);
}

START_TEST(growth_waits_ten_times_as_long_as_the_last_snapshot_took) {
    static const enum saving_job jobs[] = {SAVING_REWRITE, SAVING_SNAPSHOT};
    struct bench bench;
    bench_init(&bench, 100 * MIB);
    for (size_t i = 0; i < UNIT_COUNT(jobs); i++) {
        ck_assert_int_eq(asked(&bench, 100 * MIB - 1), SAVING_JOBS);
        ck_assert_int_eq(asked(&bench, 100 * MIB), SAVING_REWRITE);
        take(&bench, jobs[i]);
        bench.figures.now_ms += PAUSE_MS - 1;
        ck_assert_int_eq(asked(&bench, 100 * MIB), SAVING_JOBS);
        bench.figures.now_ms++;
    }
    take(&bench, SAVING_COPY);
    ck_assert_int_eq(asked(&bench, 100 * MIB), SAVING_REWRITE);
}
END_TEST

START_TEST(waits_for_the_cpu_budget_do_not_lengthen_the_pause) {
    struct bench bench;
    bench_init(&bench, 100 * MIB);
    bench.paused_ms = 4 * TOOK_MS;
    take(&bench, SAVING_REWRITE);
    bench.figures.now_ms += PAUSE_MS - 1;
    ck_assert_int_eq(asked(&bench, 100 * MIB), SAVING_JOBS);
    bench.figures.now_ms++;
    ck_assert_int_eq(asked(&bench, 100 * MIB), SAVING_REWRITE);
}
END_TEST

START_TEST(the_pause_ends_at_the_limit_that_bounds_a_restart) {
    static const struct {
        uint64_t data_mib;
        uint64_t min_size_mib;
        uint64_t limit_mib;
    } rows[] = {{1, 64, 1024},  {100, 64, 1024}, {1000, 64, 4000}, {1, 128, 1024},
                {1, 512, 2048}, {1, 2, 32},      {100, 2, 400}};
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        struct bench bench;
        bench_init(&bench, rows[i].data_mib * MIB);
        bench.options.auto_aof_rewrite_min_size = (int64_t)(rows[i].min_size_mib * MIB);
        take(&bench, SAVING_REWRITE);
        ck_assert_int_eq(asked(&bench, rows[i].limit_mib * MIB - 1), SAVING_JOBS);
        ck_assert_int_eq(asked(&bench, rows[i].limit_mib * MIB), SAVING_REWRITE);
        bench.options.auto_aof_rewrite_percentage = 0;
        ck_assert_int_eq(asked(&bench, UINT64_MAX), SAVING_JOBS);
    }
}
END_TEST

START_TEST(a_short_disk_and_save_rules_do_not_wait_for_the_pause) {
    struct bench bench;
    bench_init(&bench, 100 * MIB);
    take(&bench, SAVING_REWRITE);
    bench.figures.spare_bytes = 200 * MIB;
    ck_assert_int_eq(asked(&bench, 200 * MIB - 1), SAVING_JOBS);
    ck_assert_int_eq(asked(&bench, 200 * MIB), SAVING_REWRITE);
    bench.figures.spare_bytes = 0;
    ck_assert_int_eq(asked(&bench, MIB), SAVING_JOBS);
    bench.figures.disk_asks = true;
    ck_assert_int_eq(asked(&bench, MIB), SAVING_REWRITE);
    bench.options.save = (struct save_points){.count = 1, .points = {{.seconds = 1, .changes = 1}}};
    bench.figures.changes = 1;
    ck_assert_int_eq(asked(&bench, MIB), SAVING_SNAPSHOT);
}
END_TEST

/* Whether the rule `save SECONDS 1` is wasteful when it is due, after so much growth of the log. */
static bool is_wasteful(struct bench *bench, int64_t seconds, uint64_t grown_bytes) {
    bench->options.save =
        (struct save_points){.count = 1, .points = {{.seconds = seconds, .changes = 1}}};
    bench->figures.changes = 1;
    bench->figures.now_ms += seconds * 1000;
    ck_assert_int_eq(asked(bench, grown_bytes), SAVING_SNAPSHOT);
    return saving_rules_are_wasteful(&bench->step, &bench->options, &bench->figures);
}

START_TEST(frequent_saves_that_write_three_times_the_log_are_wasteful) {
    struct bench bench;
    bench_init(&bench, 90 * MIB);
    take(&bench, SAVING_SNAPSHOT);
    ck_assert(is_wasteful(&bench, 60, 30 * MIB));
    ck_assert(!is_wasteful(&bench, 3600, 30 * MIB));
    ck_assert(!is_wasteful(&bench, 60, 30 * MIB + 1));
    /* The log that a rewrite has covered was written, too. */
    take(&bench, SAVING_REWRITE);
    ck_assert(!is_wasteful(&bench, 60, 1));
    take(&bench, SAVING_SNAPSHOT);
    ck_assert(is_wasteful(&bench, 60, 1));
    bench.options.appendonly = false;
    bench.figures.has_log_on = false;
    ck_assert(!is_wasteful(&bench, 60, 0));

    bench_init(&bench, 2 * SAVING_WASTE_FILE_BYTES_MIN - 2);
    take(&bench, SAVING_SNAPSHOT);
    ck_assert(!is_wasteful(&bench, 60, 1));
}
END_TEST

START_TEST(changes_of_a_tenth_of_the_cold_values_ask_for_a_snapshot) {
    static const uint64_t rows[][2] = {{1000, 1000000}, {50000000, 5000000}};
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        struct bench bench;
        bench_init(&bench, 100000 * MIB);
        bench.figures.cold_keys = rows[i][0];
        bench.figures.cold_changes = rows[i][1] - 1;
        ck_assert_int_eq(asked(&bench, MIB), SAVING_JOBS);
        bench.figures.cold_changes++;
        ck_assert_int_eq(asked(&bench, MIB), SAVING_REWRITE);
        take(&bench, SAVING_REWRITE);
        ck_assert_int_eq(asked(&bench, MIB), SAVING_JOBS);
        bench.figures.cold_changes *= SAVING_LIMIT_THRESHOLDS;
        ck_assert_int_eq(asked(&bench, MIB), SAVING_REWRITE);
        bench.options.auto_aof_rewrite_percentage = 0;
        ck_assert_int_eq(asked(&bench, MIB), SAVING_JOBS);
    }
}
END_TEST

START_TEST(the_snapshots_of_a_bulk_load_write_less_than_twice_its_data) {
    struct bench bench;
    bench_init(&bench, 0);
    uint64_t written = 0;
    for (uint64_t loaded = 0; loaded < 1000000 * MIB; loaded += 100 * MIB) {
        bench.figures.now_ms += PAUSE_MS;
        if (asked(&bench, loaded - bench.step.raw_bytes) == SAVING_REWRITE) {
            bench.step.raw_bytes = loaded;
            take(&bench, SAVING_REWRITE);
            written += loaded;
            ck_assert_uint_lt(written, 2 * loaded);
        }
    }
    ck_assert_uint_gt(written, 0);
}
END_TEST

START_TEST(suspended_save_rules_neither_save_nor_refuse_writes) {
    struct bench bench;
    bench_init(&bench, MIB);
    bench.options.save = (struct save_points){.count = 1};
    bench.options.stop_writes_on_bgsave_error = true;
    bench.step.is_missing = true;
    bench.step.has_disk_failed = true;
    ck_assert_int_eq(asked(&bench, 1), SAVING_SNAPSHOT);
    ck_assert(saving_rules_refuse_writes(&bench.step, &bench.options));
    bench.options.save_is_suspended = true;
    ck_assert_int_eq(asked(&bench, 1), SAVING_JOBS);
    ck_assert(!saving_rules_refuse_writes(&bench.step, &bench.options));
}
END_TEST

START_TEST(a_replica_begins_no_snapshot_until_its_copy_is_whole) {
    struct bench bench;
    bench_init(&bench, MIB);
    bench.options.save = (struct save_points){.points = {{.seconds = 1, .changes = 1}}, .count = 1};
    bench.figures.now_ms = PAUSE_MS;
    bench.figures.is_replica = true;
    for (uint64_t changes = 0; changes < 2; changes++) {
        bench.figures.changes = changes;
        bench.figures.is_incomplete = true;
        ck_assert_int_eq(asked(&bench, 100 * MIB), SAVING_JOBS);
        bench.figures.is_incomplete = false;
        ck_assert_int_eq(asked(&bench, 100 * MIB), changes == 0 ? SAVING_REWRITE : SAVING_SNAPSHOT);
    }
}
END_TEST

START_TEST(an_interrupted_snapshot_is_repeated_but_refuses_no_writes) {
    struct bench bench;
    bench_init(&bench, MIB);
    bench.options.save = (struct save_points){.count = 1};
    bench.options.save.points[0].seconds = 3600;
    bench.options.stop_writes_on_bgsave_error = true;
    ck_assert_int_eq(asked(&bench, 1), SAVING_JOBS);
    bench.step.is_missing = true;
    ck_assert_int_eq(asked(&bench, 1), SAVING_SNAPSHOT);
    ck_assert(!saving_rules_refuse_writes(&bench.step, &bench.options));
}
END_TEST

START_TEST(a_sync_marker_asks_for_a_snapshot_of_complete_data_if_the_wal_is_on) {
    struct bench bench;
    bench_init(&bench, MIB);
    bench.options.auto_aof_rewrite_percentage = 0;
    bench.figures.has_sync_marker = true;
    bench.figures.is_incomplete = true;
    ck_assert_int_eq(asked(&bench, 0), SAVING_JOBS);
    bench.figures.is_incomplete = false;
    ck_assert_int_eq(asked(&bench, 0), SAVING_REWRITE);
    bench.figures.is_replica = true; /* A replica of Tarn requests the snapshot itself. */
    ck_assert_int_eq(asked(&bench, 0), SAVING_JOBS);
    bench.figures.is_replica = false;
    bench.options.appendonly = false;
    bench.figures.has_log_on = false;
    ck_assert_int_eq(asked(&bench, 0), SAVING_JOBS);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_replica_begins_no_snapshot_until_its_copy_is_whole,
        growth_waits_ten_times_as_long_as_the_last_snapshot_took,
        waits_for_the_cpu_budget_do_not_lengthen_the_pause,
        the_pause_ends_at_the_limit_that_bounds_a_restart,
        a_short_disk_and_save_rules_do_not_wait_for_the_pause,
        frequent_saves_that_write_three_times_the_log_are_wasteful,
        changes_of_a_tenth_of_the_cold_values_ask_for_a_snapshot,
        the_snapshots_of_a_bulk_load_write_less_than_twice_its_data,
        suspended_save_rules_neither_save_nor_refuse_writes,
        an_interrupted_snapshot_is_repeated_but_refuses_no_writes,
        a_sync_marker_asks_for_a_snapshot_of_complete_data_if_the_wal_is_on,
    };
    return unit_run(unit_suite("saving_rules", tests, UNIT_COUNT(tests)));
}
