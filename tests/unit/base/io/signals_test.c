#define _GNU_SOURCE 1

#include "base/io/signals.h"

#include "tests/unit/unit.h"

#include <pthread.h>
#include <signal.h>
#include <unistd.h>

START_TEST(served_signals_wait_until_they_are_taken) {
    signals_init();
    ck_assert_int_eq(signals_wait(0), 0);
    kill(getpid(), SIGHUP);
    ck_assert_int_eq(signals_wait(UINT64_MAX), SIGHUP);
    kill(getpid(), SIGTERM);
    ck_assert_int_eq(signals_wait(60000), SIGTERM);
    ck_assert_int_eq(signals_wait(1), 0);
}
END_TEST

START_TEST(who_takes_one_signal_leaves_the_others) {
    signals_init();
    kill(getpid(), SIGHUP);
    ck_assert(!signals_take(SIGINT, 1));
    kill(getpid(), SIGINT);
    ck_assert(signals_take(SIGINT, 60000));
    ck_assert(!signals_take(SIGINT, 0));
    ck_assert_int_eq(signals_wait(0), SIGHUP);
}
END_TEST

START_TEST(who_waits_for_the_end_leaves_sighup) {
    signals_init();
    kill(getpid(), SIGHUP);
    ck_assert_int_eq(signals_wait_end(1), 0);
    kill(getpid(), SIGTERM);
    ck_assert_int_eq(signals_wait_end(60000), SIGTERM);
    kill(getpid(), SIGINT);
    ck_assert_int_eq(signals_wait_end(60000), SIGINT);
    ck_assert_int_eq(signals_wait(0), SIGHUP);
}
END_TEST

START_TEST(an_ignored_termination_signal_is_served_all_the_same) {
    signal(SIGTERM, SIG_IGN);
    signal(SIGINT, SIG_IGN);
    signals_init();
    kill(getpid(), SIGINT);
    ck_assert_int_eq(signals_wait(0), SIGINT);
    kill(getpid(), SIGTERM);
    ck_assert_int_eq(signals_wait(0), SIGTERM);
}
END_TEST

START_TEST(writing_to_a_closed_pipe_is_no_signal_after_init) {
    signals_init();
    int ends[2];
    ck_assert_int_eq(pipe(ends), 0);
    close(ends[0]);
    ck_assert_int_eq(write(ends[1], "x", 1), -1);
    close(ends[1]);
}
END_TEST

static void *read_mask(void *argument) {
    signals_block_all();
    pthread_sigmask(SIG_BLOCK, NULL, argument);
    return NULL;
}

START_TEST(a_thread_that_blocks_all_leaves_crashes_open) {
    sigset_t mask;
    pthread_t thread;
    pthread_create(&thread, NULL, read_mask, &mask);
    pthread_join(thread, NULL);
    ck_assert_int_eq(sigismember(&mask, SIGTERM), 1);
    ck_assert_int_eq(sigismember(&mask, SIGALRM), 1);
    ck_assert_int_eq(sigismember(&mask, SIGSEGV), 0);
    ck_assert_int_eq(sigismember(&mask, SIGABRT), 0);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        served_signals_wait_until_they_are_taken,
        who_takes_one_signal_leaves_the_others,
        who_waits_for_the_end_leaves_sighup,
        an_ignored_termination_signal_is_served_all_the_same,
        writing_to_a_closed_pipe_is_no_signal_after_init,
        a_thread_that_blocks_all_leaves_crashes_open,
    };
    return unit_run(unit_suite("signals", tests, UNIT_COUNT(tests)));
}
