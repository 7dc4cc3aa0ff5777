/* In which history a log begins, and at which position. */
#include "node/snapshot/log_place.h"

#include "base/io/memory_disk.h"
#include "base/memory.h"
#include "tests/unit/unit.h"

static const struct history first = {.epoch = 1, .id = "first"};
static const struct history second = {.epoch = 2, .id = "second"};

static void no_progress(void *context) {
    (void)context;
}

START_TEST(a_log_behind_a_log_forks_from_it_unless_it_is_a_replicas) {
    struct log_before before = {.has_log = true, .origin = {.history = first}, .end = 70};
    struct log_place place = log_place_next(&before, false);
    ck_assert_uint_eq(place.begin, 70);
    ck_assert_uint_eq(place.origin.begin, 70);
    ck_assert(!place.is_continued && history_equal(&place.origin.parent, &first));
    ck_assert_uint_eq(place.origin.history.epoch, 2);
    place = log_place_next(&before, true);
    ck_assert_uint_eq(place.begin, 70);
    ck_assert(place.is_continued && history_equal(&place.origin.history, &first));
}
END_TEST

START_TEST(changes_without_a_log_are_in_no_history) {
    struct log_before before = {.origin = {.history = first}, .end = 0};
    struct log_place place = log_place_next(&before, false);
    ck_assert(history_is_none(&place.origin.parent));
    ck_assert_uint_eq(place.origin.history.epoch, 2);
    ck_assert_uint_gt(place.begin, 0); /* At 0 it would look whole without a snapshot. */
}
END_TEST

START_TEST(a_planned_log_goes_on_in_the_history_of_its_place) {
    struct message_plan *plan = memory_alloc_zeroed(sizeof(*plan));
    struct log_place place;
    lineage_add(&plan->lineage, &first, 0);
    lineage_add(&plan->lineage, &second, 50);
    plan->history = second;
    plan->position = 50;
    ck_assert(log_place_planned(plan, &place));
    ck_assert(place.is_continued && history_equal(&place.origin.parent, &first));
    ck_assert_uint_eq(place.origin.begin, 50);
    ck_assert_uint_eq(place.begin, 50);
    plan->position = 49; /* Before it began. */
    ck_assert(!log_place_planned(plan, &place));
    plan->history.epoch = 3; /* None of the primary's. */
    plan->position = 60;
    ck_assert(!log_place_planned(plan, &place));
    memory_free(plan);
}
END_TEST

START_TEST(what_was_recovered_goes_on_for_a_replica_and_forks_for_a_primary) {
    struct lineage *lineage = memory_alloc_zeroed(sizeof(*lineage));
    lineage_add(lineage, &first, 0);
    lineage_add(lineage, &second, 50);
    struct log_place place = log_place_recovered(lineage, 80, true);
    ck_assert(place.is_continued && history_equal(&place.origin.history, &second));
    ck_assert(history_equal(&place.origin.parent, &first));
    ck_assert_uint_eq(place.origin.begin, 50);
    place = log_place_recovered(lineage, 80, false);
    ck_assert(!place.is_continued && history_equal(&place.origin.parent, &second));
    ck_assert_uint_eq(place.origin.begin, 80);
    memory_free(lineage);
}
END_TEST

/* A start looks in the log for the history that a snapshot names. */
START_TEST(a_promotion_is_on_disk_before_a_snapshot_is_named) {
    struct disk disk;
    struct oplog_figures figures;
    memory_disk_open(&disk);
    struct oplog_plan plan = {
        .disk = &disk, .history = first, .progress = no_progress, .is_stepwise = true};
    int error = 0;
    struct oplog *log = oplog_open(&plan, &error);
    ck_assert_ptr_nonnull(log);
    oplog_fork(log);
    oplog_figures_read(log, &figures);
    ck_assert_uint_eq(figures.turns_pending, 1);
    ck_assert_int_eq(log_settle(log), 0);
    oplog_figures_read(log, &figures);
    ck_assert_uint_eq(figures.turns_pending, 0);
    ck_assert_int_eq(oplog_close(log), 0);
    memory_disk_close(&disk);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_log_behind_a_log_forks_from_it_unless_it_is_a_replicas,
        changes_without_a_log_are_in_no_history,
        a_planned_log_goes_on_in_the_history_of_its_place,
        what_was_recovered_goes_on_for_a_replica_and_forks_for_a_primary,
        a_promotion_is_on_disk_before_a_snapshot_is_named,
    };
    return unit_run(unit_suite("log_place", tests, UNIT_COUNT(tests)));
}
