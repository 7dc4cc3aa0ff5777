#include "core/replication/rescue.h"

#include "tests/unit/unit.h"

START_TEST(a_failover_needs_a_snapshot_only_if_divergence_files_do_not_suffice) {
    const struct {
        struct rescue_loss loss;
        bool after_failover;
        bool after_restart;
    } rows[] = {
        {{.common = 90, .start = 90, .end = 90}, false, false},
        {{.common = 50, .start = 50, .end = 90, .divergence_bytes_max = 40}, false, true},
        {{.common = 50, .start = 50, .end = 90, .divergence_bytes_max = 39}, true, true},
        {{.common = 49, .start = 50, .end = 90}, true, true},
        {{.common = 0, .start = 0, .end = 90}, true, true},
    };
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        ck_assert(!rescue_is_needed(RESCUE_NEVER, &rows[i].loss));
        ck_assert(rescue_is_needed(RESCUE_IF_UNLOGGED, &rows[i].loss) == rows[i].after_failover);
        ck_assert(rescue_is_needed(RESCUE_ALWAYS, &rows[i].loss) == rows[i].after_restart);
    }
}
END_TEST

START_TEST(a_home_node_saves_only_what_the_last_failover_does_not_explain) {
    static struct lineage lineage;
    struct rescue_loss loss = {.common = 0, .start = 90, .end = 90, .lineage = &lineage};
    for (uint64_t i = 0; i < 2; i++) {
        lineage_add(&lineage, &(struct history){.epoch = i + 1}, 50 * i);
        ck_assert(rescue_is_needed(RESCUE_IF_ABANDONED, &loss));
    }
    loss.common = 50;
    ck_assert(!rescue_is_needed(RESCUE_IF_ABANDONED, &loss));
    lineage_add(&lineage, &(struct history){.epoch = 3}, 50);
    ck_assert(rescue_is_needed(RESCUE_IF_ABANDONED, &loss));
    loss.start = 50;
    ck_assert(!rescue_is_needed(RESCUE_IF_ABANDONED, &loss));
}
END_TEST

START_TEST(only_a_saved_snapshot_of_the_same_wal_permits_its_loss) {
    struct rescue rescue = {.is_running = false};
    struct lineage_part end = {.position = 90};
    ck_assert_int_eq(rescue_advance(&rescue, &end, 0), RESCUE_BEGIN);
    ck_assert_int_eq(rescue_advance(&rescue, &end, 0), RESCUE_WAIT);
    rescue_finish(&rescue, false, 0);
    ck_assert_int_eq(rescue_advance(&rescue, &end, RESCUE_RETRY_MS - 1), RESCUE_WAIT);
    for (uint64_t i = 0; i < 3; i++) {
        end.position += i == 1;
        end.history.epoch += i == 2;
        ck_assert_int_eq(rescue_advance(&rescue, &end, RESCUE_RETRY_MS), RESCUE_BEGIN);
        rescue_finish(&rescue, true, RESCUE_RETRY_MS);
        ck_assert_int_eq(rescue_advance(&rescue, &end, RESCUE_RETRY_MS), RESCUE_DONE);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_failover_needs_a_snapshot_only_if_divergence_files_do_not_suffice,
        a_home_node_saves_only_what_the_last_failover_does_not_explain,
        only_a_saved_snapshot_of_the_same_wal_permits_its_loss,
    };
    return unit_run(unit_suite("rescue", tests, UNIT_COUNT(tests)));
}
