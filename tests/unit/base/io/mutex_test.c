#include "base/io/mutex.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"

#include "tests/unit/unit.h"

#include <signal.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#define REPORT_BYTES 1000

/* Two mutexes in their order, and a second one of the earlier rank. */
struct mutexes {
    struct mutex early;
    struct mutex twin;
    struct mutex late;
    pthread_cond_t changed;
    bool is_signalled;
};

static void mutexes_init(struct mutexes *mutexes) {
    mutex_init(&mutexes->early, MUTEX_SAVING);
    mutex_init(&mutexes->twin, MUTEX_SAVING);
    mutex_init_spinning(&mutexes->late, MUTEX_OPLOG);
    clock_condition_init(&mutexes->changed);
    mutexes->is_signalled = false;
}

static void *signal_change(void *context) {
    struct mutexes *mutexes = context;
    mutex_lock(&mutexes->late);
    mutexes->is_signalled = true;
    pthread_cond_signal(&mutexes->changed);
    mutex_unlock(&mutexes->late);
    return NULL;
}

START_TEST(waits_release_the_last_mutex_and_take_it_again) {
    struct mutexes mutexes;
    mutexes_init(&mutexes);
    mutex_lock(&mutexes.early);
    mutex_lock(&mutexes.late);
    ck_assert(!clock_condition_wait(&mutexes.changed, &mutexes.late, clock_monotonic_us()));
    pthread_t thread;
    ck_assert_int_eq(pthread_create(&thread, NULL, signal_change, &mutexes), 0);
    while (!mutexes.is_signalled) {
        mutex_wait(&mutexes.changed, &mutexes.late);
    }
    ASSERT_HELD(&mutexes.late);
    mutex_unlock(&mutexes.late);
    mutex_unlock(&mutexes.early);
    pthread_join(thread, NULL);
}
END_TEST

#if TARN_CHECKS

START_TEST(mutexes_are_taken_in_order_and_released_in_any) {
    struct mutexes mutexes;
    mutexes_init(&mutexes);
    mutex_lock(&mutexes.early);
    mutex_lock(&mutexes.late);
    ck_assert(mutex_is_held(&mutexes.early));
    ck_assert(!mutex_is_held(&mutexes.twin));
    mutex_unlock(&mutexes.early);
    ck_assert(!mutex_is_held(&mutexes.early));
    ck_assert(mutex_is_held(&mutexes.late));
    mutex_unlock(&mutexes.late);
    mutex_lock(&mutexes.twin);
    mutex_unlock(&mutexes.twin);
}
END_TEST

/* Runs MISTAKE in a child process, which must abort with a report that contains FACT. */
static void expect_abort(void (*mistake)(struct mutexes *mutexes), const char *fact) {
    int ends[2];
    ck_assert_int_eq(pipe(ends), 0);
    const pid_t child = fork();
    ck_assert_int_ge(child, 0);
    if (child == 0) {
        setrlimit(RLIMIT_CORE, &(struct rlimit){0});
        dup2(ends[1], STDERR_FILENO);
        struct mutexes mutexes;
        mutexes_init(&mutexes);
        mistake(&mutexes);
        _exit(0);
    }
    close(ends[1]);
    int status = 0;
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_msg(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT, "no abort: %s", fact);
    char report[REPORT_BYTES] = "";
    ck_assert_int_gt(read(ends[0], report, sizeof(report) - 1), 0);
    close(ends[0]);
    ck_assert_msg(strstr(report, fact) != NULL, "%s", report);
}

static void lock_backwards(struct mutexes *mutexes) {
    mutex_lock(&mutexes->late);
    mutex_lock(&mutexes->early);
}

static void lock_twins(struct mutexes *mutexes) {
    mutex_lock(&mutexes->early);
    mutex_lock(&mutexes->twin);
}

START_TEST(a_wrong_order_aborts_and_names_both_mutexes) {
    expect_abort(lock_backwards, "MUTEX_SAVING may be taken while MUTEX_OPLOG is held");
    expect_abort(lock_twins, "MUTEX_SAVING may be taken while MUTEX_SAVING is held");
}
END_TEST

static void wait_with_early(struct mutexes *mutexes) {
    mutex_lock(&mutexes->early);
    mutex_lock(&mutexes->late);
    mutex_wait(&mutexes->changed, &mutexes->early);
}

static void wait_briefly_with_early(struct mutexes *mutexes) {
    mutex_lock(&mutexes->early);
    mutex_lock(&mutexes->late);
    clock_condition_wait(&mutexes->changed, &mutexes->early, clock_monotonic_us());
}

START_TEST(a_wait_aborts_while_a_later_mutex_is_held) {
    expect_abort(wait_briefly_with_early, "MUTEX_SAVING may be taken while MUTEX_OPLOG is held");
    expect_abort(wait_with_early, "MUTEX_SAVING may be taken while MUTEX_OPLOG is held");
}
END_TEST

static void assert_twin(struct mutexes *mutexes) {
    mutex_lock(&mutexes->early);
    ASSERT_HELD(&mutexes->twin);
}

static void unlock_unheld(struct mutexes *mutexes) {
    mutex_unlock(&mutexes->early);
}

START_TEST(a_mutex_that_is_not_held_fails_its_assertion_and_its_release) {
    expect_abort(assert_twin, "mutex_is_held(&mutexes->twin)");
    expect_abort(unlock_unheld, "mutex_is_held(mutex)");
}
END_TEST

static void lock_zeroed(struct mutexes *mutexes) {
    memset(&mutexes->early, 0, sizeof(mutexes->early));
    mutex_lock(&mutexes->early);
}

START_TEST(a_mutex_without_a_rank_cannot_be_taken) {
    expect_abort(lock_zeroed, "MUTEX_UNRANKED");
}
END_TEST

#else

static_assert(sizeof(struct mutex) == sizeof(pthread_mutex_t), "only test builds keep the rank");

#endif

int main(void) {
    const TTest *tests[] = {
        waits_release_the_last_mutex_and_take_it_again,
#if TARN_CHECKS
        mutexes_are_taken_in_order_and_released_in_any,
        a_wrong_order_aborts_and_names_both_mutexes,
        a_wait_aborts_while_a_later_mutex_is_held,
        a_mutex_that_is_not_held_fails_its_assertion_and_its_release,
        a_mutex_without_a_rank_cannot_be_taken,
#endif
    };
    return unit_run(unit_suite("mutex", tests, UNIT_COUNT(tests)));
}
