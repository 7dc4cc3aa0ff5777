/* The rules of access to what threads share. The workers have threads: while no worker runs, every
 * access is allowed. */
#include "node/worker/state/node.h"

#include "node/worker/admission/admission.h"
#include "node/worker/slots/measuring.h"
#include "node/worker/tick/tick.h"
#include "tests/unit/node/worker/workers.h"

#include <semaphore.h>
#include <signal.h>

static struct workers *start(uint32_t count) {
    struct workers *workers = workers_new(count);
    for (uint32_t i = 0; i < count; i++) {
        ck_assert_int_eq(worker_start(workers_at(workers, i)), 0);
    }
    return workers;
}

static void end(struct workers *workers) {
    for (uint32_t i = 0; i < workers->node.worker_count; i++) {
        worker_join(workers_at(workers, i));
    }
    workers_free(workers);
}

struct errand {
    struct post post;
    void (*run)(struct worker *worker);
    sem_t is_done;
};

static void errand_run(struct worker *worker, struct post *post) {
    struct errand *errand = LIST_ENTRY(post, struct errand, post);
    errand->run(worker);
    sem_post(&errand->is_done);
}

/* Runs the function on a new node's worker 0, which has locked its own store and no other. */
static void on_worker(uint32_t count, void (*run)(struct worker *worker)) {
    struct workers *workers = start(count);
    struct errand errand = {.post = {.run = errand_run}, .run = run};
    sem_init(&errand.is_done, 0, 0);
    worker_post_to_store(workers_at(workers, 0), &errand.post);
    sem_wait(&errand.is_done);
    end(workers);
    sem_destroy(&errand.is_done);
}

/* ---- state ---- */

static void demote(void *node) {
    node_state_writable(node)->demotions++;
}

static void demote_on(struct worker *worker) {
    demote(worker->node);
}

START_TEST(a_visit_and_the_only_worker_may_write_the_state) {
    struct workers *workers = start(2);
    stop_visit(&workers->node, demote, &workers->node);
    ck_assert_uint_eq(node_state(&workers->node)->demotions, 1);
    end(workers);
    on_worker(1, demote_on);
}
END_TEST

START_TEST(one_worker_of_two_may_not_write_the_state) {
    on_worker(2, demote_on);
}
END_TEST

static void *demote_on_thread(void *node) {
    demote(node);
    return NULL;
}

static void demote_by_another_thread(void *node) {
    pthread_t thread;
    ck_assert_int_eq(pthread_create(&thread, NULL, demote_on_thread, node), 0);
    pthread_join(thread, NULL);
}

START_TEST(a_stop_does_not_let_another_thread_write_the_state) {
    struct workers *workers = start(1);
    stop_visit(&workers->node, demote_by_another_thread, &workers->node);
}
END_TEST

/* ---- constants ---- */

static void change_constant(void *context) {
    struct node *node = context;
    node->measure_memory = node_measure_memory;
}

START_TEST(a_constant_may_not_change_even_under_a_stop) {
    struct workers *workers = start(1);
    stop_visit(&workers->node, change_constant, &workers->node);
}
END_TEST

/* ---- stores ---- */

static void touch_own(struct worker *worker) {
    ck_assert_uint_eq(node_slot(worker->node, 0)->changed, 0);
    ck_assert_uint_eq(worker_store(worker)->slot_first, 0);
    ck_assert_ptr_null(worker_store_state(worker)->cut);
}

static void touch_other_store(struct worker *worker) {
    ck_assert_ptr_nonnull(worker_store(worker->node->workers[1]));
}

static void touch_other_store_state(struct worker *worker) {
    ck_assert_ptr_nonnull(worker_store_state(worker->node->workers[1]));
}

static void touch_other_slot(struct worker *worker) {
    ck_assert_ptr_nonnull(node_slot(worker->node, SLOTS - 1));
}

static void ask_for_other_cut(struct worker *worker) {
    ck_assert(!worker_has_cut(worker->node->workers[1]));
}

static void (*const touches_without_lock[])(struct worker *worker) = {
    touch_other_store, touch_other_store_state, touch_other_slot, ask_for_other_cut};

START_TEST(a_worker_may_touch_the_store_that_it_has_locked) {
    on_worker(2, touch_own);
}
END_TEST

START_TEST(a_worker_may_not_touch_another_store) {
    on_worker(2, touches_without_lock[_i]);
}
END_TEST

/* ---- flags ---- */

static bool may_refuse_after_tick(struct workers *workers) {
    workers_tick(workers, 0);
    return refusal_is_possible(workers_at(workers, 0));
}

START_TEST(a_flag_ends_the_plain_path_unless_it_is_a_detail) {
    const enum node_flag future_flag = NODE_IS_INCOMPLETE << 1;
    const enum node_flag flags[] = {NODE_IS_LOADING, NODE_REFUSES_WRITES, future_flag};
    struct workers *workers = workers_new(1);
    node_set_flag(&workers->node, NODE_IS_CUT_OFF, true);
    for (size_t i = 0; i < UNIT_COUNT(flags); i++) {
        node_set_flag(&workers->node, flags[i], true);
        ck_assert(may_refuse_after_tick(workers));
        node_set_flag(&workers->node, flags[i], false);
        ck_assert(!may_refuse_after_tick(workers));
    }
    ck_assert(node_has_flag(&workers->node, NODE_IS_CUT_OFF));
    workers_free(workers);
}
END_TEST

START_TEST(admission_may_not_go_by_a_former_role) {
    struct workers *workers = workers_new(1);
    const struct peer peer = peer_new(workers, 0);
    node_state_writable(&workers->node)->is_replica = true;
    admission_is_plain(workers_at(workers, 0), peer.connection, &(struct request){0}, NULL);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_visit_and_the_only_worker_may_write_the_state,
        a_worker_may_touch_the_store_that_it_has_locked,
        a_flag_ends_the_plain_path_unless_it_is_a_detail,
    };
    Suite *suite = unit_suite("node", tests, UNIT_COUNT(tests));
    TCase *aborts = tcase_create("aborts");
    tcase_set_timeout(aborts, UNIT_TIMEOUT_SECONDS);
    tcase_add_test_raise_signal(aborts, one_worker_of_two_may_not_write_the_state, SIGABRT);
    tcase_add_test_raise_signal(aborts, a_stop_does_not_let_another_thread_write_the_state,
                                SIGABRT);
    if (TARN_CHECKS) {
        tcase_add_test_raise_signal(aborts, a_constant_may_not_change_even_under_a_stop, SIGABRT);
        tcase_add_loop_test_raise_signal(aborts, a_worker_may_not_touch_another_store, SIGABRT, 0,
                                         (int)UNIT_COUNT(touches_without_lock));
        tcase_add_test_raise_signal(aborts, admission_may_not_go_by_a_former_role, SIGABRT);
    }
    suite_add_tcase(suite, aborts);
    return unit_run(suite);
}
