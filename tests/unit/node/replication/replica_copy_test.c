/* When a replica's data is whole, and which snapshot is the base of its log. */
#include "node/replication/following/replica_copy.h"

#include "tests/unit/unit.h"

#define JOB 7

static bool is_whole_at(const struct replica_copy *copy, uint64_t applied) {
    return replica_copy_is_whole(
        copy, &(struct replica_copy_progress){.has_passed = true, .applied = applied});
}

/* The last image was taken at 100. */
static void complete(struct replica_copy *copy) {
    static struct replica_slots slots;
    slots.positions[5] = 100;
    slots.positions[SLOTS - 1] = 90;
    replica_copy_complete(copy, 1, &slots);
}

/* All slots are copied, and the log begins anew. */
static struct replica_copy copied_anew(void) {
    struct replica_copy copy = {.needs_base = false};
    replica_copy_begin(&copy, true);
    replica_copy_change(&copy);
    replica_copy_changed(&copy, true, true);
    replica_copy_await(&copy);
    complete(&copy);
    replica_copy_switched(&copy);
    return copy;
}

START_TEST(data_is_whole_once_the_log_has_come_to_the_last_image) {
    struct replica_copy copy = {.needs_base = false};
    replica_copy_begin(&copy, true);
    ck_assert(is_whole_at(&copy, 0));
    replica_copy_change(&copy);
    ck_assert(!is_whole_at(&copy, UINT64_MAX));
    replica_copy_changed(&copy, true, false);
    ck_assert(!is_whole_at(&copy, UINT64_MAX)); /* Which slots are missing is not known yet. */
    replica_copy_await(&copy);
    ck_assert(!is_whole_at(&copy, UINT64_MAX));
    complete(&copy);
    ck_assert(!is_whole_at(&copy, 99));
    ck_assert(is_whole_at(&copy, 100));
    replica_copy_await(&copy);
    ck_assert(!is_whole_at(&copy, 100));
}
END_TEST

START_TEST(a_copy_has_a_base_once_a_snapshot_of_it_succeeded) {
    struct replica_copy copy = copied_anew();
    ck_assert_int_eq(replica_copy_step(&copy, 0), REPLICA_COPY_ASKS);
    replica_copy_asked(&copy, JOB);
    ck_assert_int_eq(replica_copy_step(&copy, 0), REPLICA_COPY_LOOKS);
    replica_copy_saved(&copy, true, 5);
    ck_assert(copy.needs_base);
    ck_assert_int_eq(replica_copy_step(&copy, 5), REPLICA_COPY_RESTS);
    ck_assert_int_eq(replica_copy_step(&copy, 5 + REPLICA_BASE_RETRY_MS), REPLICA_COPY_ASKS);
    replica_copy_asked(&copy, JOB + 1);
    replica_copy_saved(&copy, false, 6);
    ck_assert(!copy.needs_base);
    ck_assert_int_eq(replica_copy_step(&copy, INT64_MAX), REPLICA_COPY_RESTS);
}
END_TEST

/* It holds the data of the primary before, though it succeeded. */
START_TEST(a_snapshot_from_before_a_copy_is_not_its_base) {
    struct replica_copy copy = copied_anew();
    replica_copy_asked(&copy, JOB);
    replica_copy_change(&copy);
    replica_copy_changed(&copy, true, true);
    replica_copy_switched(&copy);
    ck_assert_int_eq(replica_copy_step(&copy, 0), REPLICA_COPY_ASKS);
    replica_copy_asked(&copy, JOB);
    replica_copy_await(&copy);
    ck_assert_int_eq(replica_copy_step(&copy, 0), REPLICA_COPY_ASKS);
}
END_TEST

/* CONFIG SET appendonly yes fails meanwhile. */
START_TEST(a_log_is_switched_on_as_soon_as_the_data_is_whole_again) {
    struct replica_copy copy = {.needs_base = false};
    replica_copy_begin(&copy, true);
    ck_assert_int_eq(replica_copy_step(&copy, 0), REPLICA_COPY_RESTS);
    replica_copy_change(&copy);
    replica_copy_changed(&copy, false, false);
    ck_assert_int_eq(replica_copy_step(&copy, 0), REPLICA_COPY_SWITCHES);
    replica_copy_switched(&copy);
    ck_assert_int_eq(replica_copy_step(&copy, 0), REPLICA_COPY_RESTS);
}
END_TEST

START_TEST(a_node_that_is_promoted_half_copied_needs_a_base) {
    struct replica_copy copy = {.needs_base = false};
    replica_copy_begin(&copy, true);
    replica_copy_part(&copy, false);
    ck_assert(!copy.needs_base); /* Nothing of it is on disk. */
    replica_copy_part(&copy, true);
    ck_assert(copy.needs_base);
}
END_TEST

/* Clients' writes wait for that one, and are refused only if it fails, too. */
START_TEST(a_promoted_node_has_another_snapshot_taken_at_once) {
    struct replica_copy copy = copied_anew();
    replica_copy_asked(&copy, JOB);
    replica_copy_saved(&copy, true, 5);
    ck_assert(copy.has_failed);
    replica_copy_fork(&copy);
    ck_assert(!copy.has_failed);
    ck_assert(replica_copy_lacks_base(&copy, true));
    ck_assert_int_eq(replica_copy_step(&copy, 5), REPLICA_COPY_ASKS);
}
END_TEST

START_TEST(a_promoted_node_applies_all_that_it_has_received_first) {
    struct replica_copy copy = {.needs_base = false};
    struct replica_copy_progress progress = {.has_passed = true};
    replica_copy_begin(&copy, true);
    ck_assert_int_eq(replica_copy_promotion(&copy, &progress, false), REPLICA_COPY_APPLIES);
    ck_assert_int_eq(replica_copy_promotion(&copy, &progress, true), REPLICA_COPY_FORKS);
    progress.lacks_slots = true;
    ck_assert_int_eq(replica_copy_promotion(&copy, &progress, true), REPLICA_COPY_PARTS);
    replica_copy_change(&copy);
    ck_assert_int_eq(replica_copy_promotion(&copy, &progress, true), REPLICA_COPY_WAITS);
}
END_TEST

START_TEST(a_node_acknowledges_what_its_disk_would_give_back) {
    struct replica_copy copy = copied_anew();
    struct replica_copy_progress progress = {.has_passed = true, .applied = 100};
    struct replica_copy_log log = {.is_kept = true, .written = 120, .synced = 110};
    struct follower_progress report = replica_copy_report(&copy, &progress, &log);
    ck_assert(report.applied == 100 && report.written == 0 && report.synced == 0);
    replica_copy_saved(&copy, false, 0);
    report = replica_copy_report(&copy, &progress, &log);
    ck_assert(report.applied == 100 && report.written == 120 && report.synced == 110);
    log.is_kept = false;
    report = replica_copy_report(&copy, &progress, &log);
    ck_assert(report.written == 120 && report.synced == 0);
    progress.applied = 99;
    ck_assert_uint_eq(replica_copy_report(&copy, &progress, NULL).applied, 0);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        data_is_whole_once_the_log_has_come_to_the_last_image,
        a_copy_has_a_base_once_a_snapshot_of_it_succeeded,
        a_snapshot_from_before_a_copy_is_not_its_base,
        a_log_is_switched_on_as_soon_as_the_data_is_whole_again,
        a_node_that_is_promoted_half_copied_needs_a_base,
        a_promoted_node_has_another_snapshot_taken_at_once,
        a_promoted_node_applies_all_that_it_has_received_first,
        a_node_acknowledges_what_its_disk_would_give_back,
    };
    return unit_run(unit_suite("replica_copy", tests, UNIT_COUNT(tests)));
}
