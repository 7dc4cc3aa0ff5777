#include "node/worker/connection/work_budget.h"
#include "tests/unit/node/worker/workers.h"

constexpr size_t MIB = (size_t)1024 * 1024;
constexpr int SHARES = 4;

static struct workers *workers;
static struct node *node;
static struct connection reader;
static struct work_share shares[SHARES];

/* Creates a full node. The last share is that of a command without a large reply. */
static void begin(void) {
    workers = workers_new(1);
    node = &workers->node;
    workers->store_options.maxmemory = 1;
    reader = (struct connection){.home = node->workers[0]};
    for (int i = 0; i < SHARES; i++) {
        work_share_init(&shares[i], &reader, WORK_TURN_RUN, i != SHARES - 1);
    }
}

static void end(void) {
    work_budget_note_write(&reader, 0, 0);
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
    ck_assert(!admit(2, 15 * MIB));
    ck_assert(admit(1, MIB)); /* Neither the turn nor one large share crowds out a small one. */
    ck_assert(!admit(1, 14 * MIB));
    ck_assert(admit(3, WORK_BUDGET_FREE_BYTES - 1));
    ck_assert(!admit(3, WORK_BUDGET_FREE_BYTES));
    work_budget_leave(node, &shares[0]);
    ck_assert(!admit(1, 14 * MIB));
    ck_assert(admit(2, 15 * MIB));
    end();
}
END_TEST

START_TEST(a_command_that_awaits_another_node_blocks_nobody) {
    begin();
    work_share_init(&shares[2], &reader, WORK_TURN_COLLECT, true);
    ck_assert(work_budget_admit_again(node, &shares[2]));
    ck_assert(admit(2, 100 * MIB));
    ck_assert(admit(0, 100 * MIB));
    ck_assert(!admit(1, 20 * MIB));
    work_budget_yield(node, &shares[0]);
    ck_assert(admit(1, 20 * MIB));
    ck_assert(!admit(0, 100 * MIB));
    end();
}
END_TEST

START_TEST(only_large_replies_wait_for_readers_and_only_on_a_full_node) {
    begin();
    work_budget_add_reply(&reader, 40 * MIB);
    ck_assert(work_budget_is_tight(node));
    ck_assert(!admit(0, MIB));
    ck_assert(admit(1, WORK_BUDGET_FREE_BYTES - 1));
    ck_assert(admit(3, 100 * MIB));
    workers->store_options.maxmemory = 100 * MIB;
    ck_assert(admit(0, MIB));
    workers->store_options.maxmemory = 1;
    ck_assert(!admit(0, MIB));
    work_budget_note_write(&reader, 20 * MIB, 20 * MIB);
    ck_assert(admit(0, MIB));
    end();
}
END_TEST

START_TEST(stalled_readers_let_one_more_command_pass) {
    begin();
    work_budget_add_reply(&reader, 40 * MIB);
    ck_assert(!admit(0, MIB));
    ck_assert(!admit(1, MIB));
    node->work_budget.stall_us = 1;
    work_budget_note_write(&reader, MIB, 40 * MIB);
    ck_assert(!admit(0, MIB)); /* The reader has made progress. */
    node->work_budget.stall_us = 1;
    ck_assert(admit(0, MIB));
    work_budget_add_reply(&reader, 10 * MIB);
    work_budget_leave(node, &shares[0]);
    ck_assert(!admit(1, MIB));
    work_budget_note_write(&reader, 10 * MIB, 40 * MIB);
    ck_assert(admit(1, MIB)); /* The stalled reply is not awaited again. */
    end();
}
END_TEST

int main(void) {
    Suite *suite = suite_create("work_budget");
    TCase *tcase = tcase_create("work_budget");
    tcase_add_test(tcase, one_command_exceeds_the_budget_and_the_others_follow_in_order);
    tcase_add_test(tcase, a_command_that_awaits_another_node_blocks_nobody);
    tcase_add_test(tcase, only_large_replies_wait_for_readers_and_only_on_a_full_node);
    tcase_add_test(tcase, stalled_readers_let_one_more_command_pass);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
