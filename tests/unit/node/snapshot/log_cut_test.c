/* A replica's log is made a part of its primary's, and the snapshot beside it fits or goes. */
#include "node/snapshot/log_cut.h"

#include "base/io/memory_disk.h"
#include "base/memory.h"
#include "core/oplog/oplog.h"
#include "core/oplog/segments.h"
#include "core/snapshot/snapshot_writer.h"
#include "tests/unit/unit.h"

#define NAME "dump.snapshot"

static const struct history own = {.epoch = 1, .id = "own"};

struct bench {
    struct disk home;
    struct disk log;
    uint64_t ends[3]; /* of the log's frames */
    struct message_plan plan;
};

static void no_progress(void *context) {
    (void)context;
}

static void log_make(struct bench *bench) {
    struct oplog_plan plan = {
        .disk = &bench->log, .history = own, .progress = no_progress, .is_stepwise = true};
    struct oplog_batch batch = OPLOG_BATCH_EMPTY;
    int error = 0;
    struct oplog *log = oplog_open(&plan, &error);
    ck_assert_ptr_nonnull(log);
    for (int i = 0; i < 3; i++) {
        buffer_append_string(&batch.bytes, "what changed");
        bench->ends[i] = oplog_append(log, &batch, i);
    }
    oplog_batch_free(&batch);
    ck_assert_int_eq(oplog_close(log), 0);
}

/* Of the data at the end of the second frame. */
static void snapshot_make(struct bench *bench) {
    struct buffer report = BUFFER_EMPTY;
    int error = 0;
    struct snapshot_writer *writer = snapshot_writer_new(
        &(struct snapshot_writer_plan){
            .disk = bench->home,
            .name = "temporary",
            .header = {.history = own, .begin = bench->ends[1], .databases = 1},
            .report = &report},
        &error);
    ck_assert_ptr_nonnull(writer);
    struct snapshot_finish finish = {.name = NAME, .end = bench->ends[1]};
    ck_assert_int_eq(snapshot_writer_finish(writer, &finish), 0);
    buffer_free(&report);
}

static struct bench *bench_new(void) {
    struct bench *bench = memory_alloc_zeroed(sizeof(*bench));
    memory_disk_open(&bench->home);
    memory_disk_open(&bench->log);
    log_make(bench);
    snapshot_make(bench);
    lineage_add(&bench->plan.lineage, &own, 0);
    bench->plan.history = own;
    return bench;
}

static void bench_free(struct bench *bench) {
    memory_disk_close(&bench->home);
    memory_disk_close(&bench->log);
    memory_free(bench);
}

static struct log_cut cut(struct bench *bench, enum plan_mode mode, uint64_t position) {
    struct log_cut done;
    bench->plan.mode = mode;
    bench->plan.position = position;
    ck_assert_int_eq(log_cut(&(struct log_cut_plan){.primary = &bench->plan,
                                                    .home = &bench->home,
                                                    .snapshot = NAME,
                                                    .log = &bench->log},
                             &done),
                     0);
    return done;
}

static bool has_snapshot(const struct bench *bench) {
    int error = 0;
    struct disk_file *file = bench->home.open(bench->home.context, NAME, false, &error);
    if (file != NULL) {
        bench->home.close(file);
    }
    return file != NULL;
}

static size_t segments_count(const struct bench *bench) {
    struct segments segments = SEGMENTS_EMPTY;
    ck_assert_int_eq(segments_read(&segments, &bench->log), 0);
    size_t count = segments.count;
    segments_free(&segments);
    return count;
}

START_TEST(a_snapshot_before_the_cut_stays_the_base) {
    struct bench *bench = bench_new();
    struct log_cut done = cut(bench, PLAN_CUT, bench->ends[1]);
    ck_assert(!done.needs_base && has_snapshot(bench));
    ck_assert_uint_eq(done.base_end, bench->ends[1]);
    ck_assert_uint_gt(segments_count(bench), 0);
    bench_free(bench);
}
END_TEST

START_TEST(a_snapshot_of_what_the_primary_never_had_goes) {
    struct bench *bench = bench_new();
    struct log_cut done = cut(bench, PLAN_CUT, bench->ends[0]);
    ck_assert(!has_snapshot(bench));
    ck_assert(!done.needs_base); /* The log has all from the beginning on. */
    ck_assert_uint_eq(done.base_end, 0);
    bench_free(bench);
}
END_TEST

START_TEST(a_log_that_begins_anew_needs_a_base) {
    struct bench *bench = bench_new();
    struct log_cut done = cut(bench, PLAN_RESET, bench->ends[2]);
    ck_assert(done.needs_base);
    ck_assert_uint_eq(segments_count(bench), 0);
    bench_free(bench);
}
END_TEST

static bool replaces(const struct bench *bench, enum plan_mode mode, uint64_t end) {
    struct message_plan plan = bench->plan;
    plan.mode = mode;
    plan.position = bench->ends[1];
    return log_cut_replaces(&plan, &(struct lineage_log){.lineage = &plan.lineage, .end = end});
}

START_TEST(only_a_log_that_goes_and_that_the_primary_has_may_be_lost) {
    struct bench *bench = bench_new();
    struct lineage other = {.count = 0};
    ck_assert(replaces(bench, PLAN_RESET, bench->ends[0]));
    ck_assert(replaces(bench, PLAN_CHANGED, bench->ends[1]));
    ck_assert(!replaces(bench, PLAN_RESET, bench->ends[2])); /* More than the primary has. */
    ck_assert(!replaces(bench, PLAN_CUT, bench->ends[1]));   /* The log goes on from there. */
    lineage_add(&other, &(struct history){.epoch = 1, .id = "other"}, 0);
    bench->plan.mode = PLAN_RESET;
    bench->plan.position = bench->ends[1];
    struct lineage_log log = {.lineage = &other, .end = bench->ends[0]};
    ck_assert(!log_cut_replaces(&bench->plan, &log));
    bench_free(bench);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_snapshot_before_the_cut_stays_the_base,
        a_snapshot_of_what_the_primary_never_had_goes,
        a_log_that_begins_anew_needs_a_base,
        only_a_log_that_goes_and_that_the_primary_has_may_be_lost,
    };
    return unit_run(unit_suite("log_cut", tests, UNIT_COUNT(tests)));
}
