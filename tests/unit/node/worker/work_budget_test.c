#include "node/worker/connection/work_budget.h"
#include "tests/unit/node/worker/workers.h"

constexpr size_t MIB = (size_t)1024 * 1024;
constexpr int SHARES = 4;

static struct workers *workers;
static struct node *node;
static struct connection readers[2];
static struct work_share shares[SHARES];

/* Creates a full node. The last share is that of a command without a large reply. */
static void begin(void) {
    workers = workers_new(1);
    node = &workers->node;
    workers->store_options.maxmemory = 1;
    readers[0] = readers[1] = (struct connection){.home = node->workers[0]};
    for (int i = 0; i < SHARES; i++) {
        work_share_init(&shares[i], &readers[0], WORK_TURN_RUN);
        shares[i].has_large_reply = i != SHARES - 1;
    }
}

static void end(void) {
    work_budget_note_write(&readers[0], 0, 0);
    work_budget_note_write(&readers[1], 0, 0);
    for (int i = 0; i < SHARES; i++) {
        work_budget_leave(node, &shares[i]);
    }
    ck_assert_uint_eq(work_budget_bound(node), 0);
    ck_assert(!work_budget_is_tight(node));
    workers_free(workers);
}

static bool admit(int share, size_t bytes) {
    return work_budget_admit(node, &shares[share], bytes);
}

START_TEST(one_command_exceeds_the_budget_and_the_others_follow_in_order) {
    begin();
    ck_assert(admit(0, 100 * MIB));
    ck_assert(!admit(2, 9 * MIB));
    ck_assert(admit(1, MIB)); /* Neither the turn nor one large share crowds out a small one. */
    ck_assert(!admit(1, 8 * MIB));
    ck_assert(admit(3, WORK_BUDGET_FREE_BYTES - 1));
    ck_assert(!admit(3, WORK_BUDGET_FREE_BYTES));
    work_budget_leave(node, &shares[0]);
    ck_assert(!admit(1, 8 * MIB));
    ck_assert(admit(2, 9 * MIB));
    end();
}
END_TEST

START_TEST(a_reservation_waits_without_memory_and_then_never_again) {
    begin();
    ck_assert(work_budget_reserve(node, &shares[0], 30 * MIB));
    ck_assert(work_budget_reserve(node, &shares[1], 4 * MIB));
    ck_assert(!work_budget_reserve(node, &shares[2], 30 * MIB));
    ck_assert_uint_eq(atomic_load(&node->work_budget.working_bytes), 34 * MIB);
    ck_assert(!admit(3, 20 * MIB));
    ck_assert(admit(1, 3 * MIB));
    ck_assert(!admit(1, 5 * MIB));
    work_budget_leave(node, &shares[0]);
    ck_assert(work_budget_reserve(node, &shares[2], 30 * MIB));
    end();
}
END_TEST

START_TEST(a_command_that_awaits_another_node_blocks_nobody) {
    begin();
    work_share_init(&shares[2], &readers[0], WORK_TURN_COLLECT);
    work_share_init(&shares[3], &readers[0], WORK_TURN_WRITE);
    ck_assert(admit(2, 100 * MIB));
    ck_assert(admit(0, 100 * MIB));
    ck_assert(admit(3, 100 * MIB));
    ck_assert(!admit(1, 20 * MIB));
    work_budget_yield(node, &shares[0]);
    ck_assert(admit(1, 20 * MIB));
    ck_assert(!admit(0, 100 * MIB));
    end();
}
END_TEST

START_TEST(only_large_replies_wait_for_several_readers_and_only_on_a_full_node) {
    begin();
    work_budget_add_reply(&readers[0], 100 * MIB);
    ck_assert(work_budget_is_tight(node));
    ck_assert(admit(0, MIB));
    work_budget_add_reply(&readers[1], 5 * MIB);
    ck_assert(!admit(0, MIB));
    ck_assert(admit(1, WORK_BUDGET_FREE_BYTES - 1));
    ck_assert(admit(3, 100 * MIB));
    shares[3].has_large_reply = true;
    ck_assert(!admit(3, 100 * MIB));
    workers->store_options.maxmemory = 200 * MIB;
    ck_assert(admit(0, MIB));
    workers->store_options.maxmemory = 1;
    ck_assert(!admit(0, MIB));
    work_budget_note_write(&readers[0], 80 * MIB, 20 * MIB);
    ck_assert(admit(0, MIB));
    end();
}
END_TEST

START_TEST(stalled_readers_let_one_more_command_pass) {
    begin();
    work_budget_add_reply(&readers[0], 40 * MIB);
    work_budget_add_reply(&readers[1], 10 * MIB);
    ck_assert(!admit(0, 20 * MIB));
    ck_assert(!admit(1, MIB));
    node->work_budget.stall_us = 1;
    work_budget_note_write(&readers[0], MIB, 40 * MIB);
    ck_assert(!admit(0, 20 * MIB)); /* A reader has made progress. */
    node->work_budget.stall_us = 1;
    ck_assert(admit(0, 20 * MIB));
    work_budget_add_reply(&readers[1], 25 * MIB);
    work_budget_leave(node, &shares[0]);
    ck_assert(!admit(1, MIB));
    work_budget_note_write(&readers[1], 25 * MIB, 10 * MIB);
    ck_assert(admit(1, MIB)); /* The stalled replies are not awaited again. */
    end();
}
END_TEST

int main(void) {
    Suite *suite = suite_create("work_budget");
    TCase *tcase = tcase_create("work_budget");
    tcase_add_test(tcase, one_command_exceeds_the_budget_and_the_others_follow_in_order);
    tcase_add_test(tcase, a_reservation_waits_without_memory_and_then_never_again);
    tcase_add_test(tcase, a_command_that_awaits_another_node_blocks_nobody);
    tcase_add_test(tcase, only_large_replies_wait_for_several_readers_and_only_on_a_full_node);
    tcase_add_test(tcase, stalled_readers_let_one_more_command_pass);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
