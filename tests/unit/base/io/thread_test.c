#include "base/io/thread.h"

#include "base/memory.h"

#include "tests/unit/unit.h"

#include <semaphore.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/resource.h>

#define NAME_BYTES 16

/* How a thread finds itself when its function begins. */
struct portrait {
    char name[NAME_BYTES];
    sigset_t blocked;
    int niceness;
    bool is_apart;
};

static void portray(void *context) {
    struct portrait *portrait = context;
    prctl(PR_GET_NAME, portrait->name);
    pthread_sigmask(SIG_BLOCK, NULL, &portrait->blocked);
    portrait->niceness = getpriority(PRIO_PROCESS, 0);
    portrait->is_apart = memory_is_apart();
}

static struct portrait portrait_of(enum thread_kind kind) {
    struct portrait portrait = {0};
    struct thread thread = {.number = 12};
    ck_assert_int_eq(thread_start(&thread, kind, portray, &portrait), 0);
    thread_join(&thread);
    return portrait;
}

static bool blocks(enum thread_kind kind, int signal) {
    const struct portrait portrait = portrait_of(kind);
    return sigismember(&portrait.blocked, signal) == 1;
}

START_TEST(a_thread_has_the_name_of_its_row) {
    struct portrait portrait = portrait_of(THREAD_LOG_WRITER);
    ck_assert_str_eq(portrait.name, "log-writer");
    portrait = portrait_of(THREAD_WORKER);
    ck_assert_str_eq(portrait.name, "worker-12");
}
END_TEST

START_TEST(a_thread_blocks_the_signals_of_its_row) {
    sigset_t own;
    sigemptyset(&own);
    sigaddset(&own, SIGTERM);
    pthread_sigmask(SIG_SETMASK, &own, NULL);

    ck_assert(blocks(THREAD_SAVING, SIGALRM));
    ck_assert(!blocks(THREAD_SAVING, SIGSEGV));
    ck_assert(blocks(THREAD_WORKER, SIGTERM));
    ck_assert(!blocks(THREAD_WORKER, SIGALRM));
    ck_assert(blocks(THREAD_BACKGROUND, SIGALRM));

    pthread_sigmask(SIG_BLOCK, NULL, &own);
    ck_assert_int_eq(sigismember(&own, SIGTERM), 1);
    ck_assert_int_eq(sigismember(&own, SIGALRM), 0);
}
END_TEST

START_TEST(only_a_nice_thread_has_a_low_priority) {
    const int own = getpriority(PRIO_PROCESS, 0);
    ck_assert_int_ge(portrait_of(THREAD_SNAPSHOT).niceness, 10);
    ck_assert_int_eq(portrait_of(THREAD_SAVING).niceness, own);
    ck_assert_int_eq(getpriority(PRIO_PROCESS, 0), own);
}
END_TEST

#if HAVE_JEMALLOC
START_TEST(a_thread_allocates_in_the_arena_of_its_row) {
    ck_assert(portrait_of(THREAD_REPLICATOR).is_apart);
    ck_assert(!portrait_of(THREAD_WORKER).is_apart);
}
END_TEST
#endif

struct errand {
    struct thread thread;
    sem_t *ended;
};

static void free_errand(void *context) {
    struct errand *errand = context;
    sem_t *ended = errand->ended;
    memory_free(errand);
    sem_post(ended);
}

START_TEST(a_detached_thread_may_free_its_own_struct) {
    static sem_t ended;
    ck_assert_int_eq(sem_init(&ended, 0, 0), 0);
    struct errand *errand = memory_alloc_zeroed(sizeof(*errand));
    errand->ended = &ended;
    ck_assert_int_eq(thread_start(&errand->thread, THREAD_LOOKUP, free_errand, errand), 0);
    ck_assert_int_eq(sem_wait(&ended), 0);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_thread_has_the_name_of_its_row,
        a_thread_blocks_the_signals_of_its_row,
        only_a_nice_thread_has_a_low_priority,
#if HAVE_JEMALLOC
        a_thread_allocates_in_the_arena_of_its_row,
#endif
        a_detached_thread_may_free_its_own_struct,
    };
    return unit_run(unit_suite("thread", tests, UNIT_COUNT(tests)));
}
