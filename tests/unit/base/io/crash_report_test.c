#include "base/io/crash_report.h"

#include "base/assertion.h"
#include "base/crash_context.h"
#include "base/io/signals.h"
#include "base/io/thread.h"
#include "base/logger.h"
#include "base/memory.h"
#include "tests/unit/unit.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#define REPORT_BYTES 16384

/* What a process that crashed left behind. */
struct end {
    int status;
    char report[REPORT_BYTES];
};

static void no_core_file(void) {
    setrlimit(RLIMIT_CORE, &(struct rlimit){.rlim_cur = 0, .rlim_max = 0});
}

/* Runs the function in a process of its own that reports crashes to its standard error. */
static void run_until_crash(void (*function)(void), struct end *end) {
    int ends[2];
    ck_assert_int_eq(pipe(ends), 0);
    pid_t child = fork();
    ck_assert_int_ge(child, 0);
    if (child == 0) {
        no_core_file();
        dup2(ends[1], STDERR_FILENO);
        close(ends[0]);
        close(ends[1]);
        /* A debugger's or sanitizer's own handlers are out of the way: ours replace them. */
        crash_report_install("Tarn 1.2.3");
        function();
        _exit(0);
    }
    close(ends[1]);
    size_t length = 0;
    ssize_t count;
    while ((count = read(ends[0], end->report + length, REPORT_BYTES - 1 - length)) > 0) {
        length += (size_t)count;
    }
    end->report[length] = '\0';
    close(ends[0]);
    ck_assert_int_eq(waitpid(child, &end->status, 0), child);
}

static void assert_reported(const struct end *end, int signal) {
    ck_assert_msg(WIFSIGNALED(end->status), "the process did not end by a signal");
    ck_assert_int_eq(WTERMSIG(end->status), signal);
    ck_assert_ptr_nonnull(strstr(end->report, "=== TARN BUG REPORT START"));
    ck_assert_ptr_nonnull(strstr(end->report, "Tarn 1.2.3"));
    ck_assert_ptr_nonnull(strstr(end->report, "--- CRASHED THREAD"));
    ck_assert_ptr_nonnull(strstr(end->report, "# Time 2"));
    ck_assert_ptr_nonnull(strstr(end->report, "=== TARN BUG REPORT END"));
}

/* Hides from the compiler and its checks what is about to happen. */
__attribute__((noinline)) static void touch_bad_address(void) {
    volatile uintptr_t address = 0x1230;
#if defined(__x86_64__)
    __asm__ volatile("movl $1, (%0)" : : "r"(address) : "memory");
#else
    *(volatile int *)address = 1;
#endif
}

static void expect_text(const struct end *end, const char *part) {
    ck_assert_msg(strstr(end->report, part) != NULL, "no '%s' in %.2000s", part, end->report);
}

START_TEST(a_bad_address_is_reported_and_ends_the_process_by_its_signal) {
    struct end end;
    run_until_crash(touch_bad_address, &end);
    assert_reported(&end, SIGSEGV);
    ck_assert_ptr_nonnull(strstr(end.report, "signal 11 (SIGSEGV), code 1, at address 0x1230\n"));
    expect_text(&end, ")\n  touch_bad_address");
}
END_TEST

START_TEST(an_abort_is_reported_and_ends_the_process_by_its_signal) {
    struct end end;
    run_until_crash(abort, &end);
    assert_reported(&end, SIGABRT);
    ck_assert_ptr_nonnull(strstr(end.report, "(SIGABRT), raised by the process itself\n"));
}
END_TEST

static void send_itself_a_crash(void) {
    kill(getpid(), SIGFPE);
    pause();
}

START_TEST(a_crash_signal_that_was_sent_is_reported_and_ends_the_process) {
    struct end end;
    run_until_crash(send_itself_a_crash, &end);
    assert_reported(&end, SIGFPE);
}
END_TEST

static void *crash_thread(void *argument) {
    (void)argument;
    signals_block_all();
    touch_bad_address();
    return NULL;
}

static void crash_in_two_threads(void) {
    pthread_t threads[2];
    for (int i = 0; i < 2; i++) {
        pthread_create(&threads[i], NULL, crash_thread, NULL);
    }
    pthread_join(threads[0], NULL);
}

START_TEST(two_threads_that_crash_at_once_give_one_report) {
    struct end end;
    run_until_crash(crash_in_two_threads, &end);
    assert_reported(&end, SIGSEGV);
    char *first = strstr(end.report, "REPORT START");
    ck_assert_ptr_null(strstr(first + 1, "REPORT START"));
}
END_TEST

static void fail_without_descriptors(void) {
#ifndef TARN_SANITIZED /* On a signal stack, the address sanitizer opens /proc/self/maps. */
    setrlimit(RLIMIT_NOFILE, &(struct rlimit){.rlim_cur = 3, .rlim_max = 3});
#endif
    ASSERT(getpid() == 0);
}

START_TEST(a_failed_assertion_is_inside_the_report_even_without_free_descriptors) {
    struct end end;
    run_until_crash(fail_without_descriptors, &end);
    assert_reported(&end, SIGABRT);
    expect_text(&end, "'getpid() == 0' is not true");
    expect_text(&end, "  fail_without_descriptors");
    ck_assert(strstr(end.report, "REPORT START") < strstr(end.report, "ASSERTION FAILED"));
}
END_TEST

/* Sanitizers intercept the failures and the signals of the remaining tests. */
#ifndef TARN_SANITIZED

static void allocate_too_much(void) {
    memory_free(memory_alloc((size_t)1 << 62));
}

START_TEST(a_failed_allocation_is_reported_with_its_size) {
    struct end end;
    run_until_crash(allocate_too_much, &end);
    assert_reported(&end, SIGABRT);
    expect_text(&end, ")\nOut of memory: an allocation of 4611686018427387904 bytes");
}
END_TEST

static void recurse(void *caller) {
    (void)caller;
    void (*volatile again)(void *) = recurse;
    char frame[256];
    again(frame);
}

static void overflow_in_a_thread(void) {
    struct thread thread = {0};
    thread_start(&thread, THREAD_WORKER, recurse, NULL);
    thread_join(&thread);
}

START_TEST(a_stack_overflow_is_reported_with_the_other_threads) {
    struct end end;
    run_until_crash(overflow_in_a_thread, &end);
    assert_reported(&end, SIGSEGV);
    expect_text(&end, "Probable stack overflow\n  recurse");
    expect_text(&end, "  overflow_in_a_thread");
}
END_TEST

static void describe_badly(struct fixed_text *text, const void *subject) {
    fixed_text_string(text, subject);
    touch_bad_address();
}

static void call_invalid_pointer(void) {
    struct crash_context context;
    struct crash_context inner;
    crash_context_enter(&context, describe_badly, "Command:");
    crash_context_enter(&inner, describe_badly, "Script:");
    void (*volatile function)(void) = (void (*)(void))(void *)&context;
    function();
    crash_context_leave(&context);
}

START_TEST(corrupt_memory_does_not_end_the_report) {
    struct end end;
    run_until_crash(call_invalid_pointer, &end);
    assert_reported(&end, SIGSEGV);
    expect_text(&end, "Script: <unreadable>\nCommand: <unreadable>\n");
#ifdef __x86_64__
    expect_text(&end, "  call_invalid_pointer");
#endif
}
END_TEST

static void block_signals(void *barrier) {
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, NULL);
    pthread_barrier_wait(barrier);
    pause();
}

static void crash_beside_a_stuck_thread(void) {
    pthread_barrier_t barrier;
    struct thread thread = {0};
    pthread_barrier_init(&barrier, NULL, 2);
    thread_start(&thread, THREAD_LOGGER, block_signals, &barrier);
    pthread_barrier_wait(&barrier);
    abort();
}

START_TEST(a_thread_that_does_not_respond_is_listed) {
    struct end end;
    run_until_crash(crash_beside_a_stuck_thread, &end);
    assert_reported(&end, SIGABRT);
    expect_text(&end, "(logger)\nNo response");
}
END_TEST

static void fail_in_thread(void *context) {
    ASSERT(context != NULL);
}

static void crash_with_a_full_pipe(void) {
    static const char filler[4096];
    int ends[2];
    ASSERT(pipe(ends) == 0);
    dup2(ends[1], STDOUT_FILENO);
    fcntl(STDOUT_FILENO, F_SETFL, O_NONBLOCK);
    while (write(STDOUT_FILENO, filler, sizeof(filler)) > 0) {
    }
    logger_configure(&(struct logger_options){.file = ""});
    struct thread thread = {0};
    thread_start(&thread, THREAD_WORKER, fail_in_thread, NULL);
    thread_join(&thread);
}

START_TEST(a_report_that_the_log_blocks_goes_to_standard_error) {
    struct end end;
    run_until_crash(crash_with_a_full_pipe, &end);
    assert_reported(&end, SIGABRT);
    expect_text(&end, "'context != NULL' is not true");
}
END_TEST

#endif

int main(void) {
    const TTest *tests[] = {
        a_bad_address_is_reported_and_ends_the_process_by_its_signal,
        an_abort_is_reported_and_ends_the_process_by_its_signal,
        a_crash_signal_that_was_sent_is_reported_and_ends_the_process,
        two_threads_that_crash_at_once_give_one_report,
        a_failed_assertion_is_inside_the_report_even_without_free_descriptors,
#ifndef TARN_SANITIZED
        a_failed_allocation_is_reported_with_its_size,
        a_stack_overflow_is_reported_with_the_other_threads,
        corrupt_memory_does_not_end_the_report,
        a_thread_that_does_not_respond_is_listed,
        a_report_that_the_log_blocks_goes_to_standard_error,
#endif
    };
    return unit_run(unit_suite("crash_report", tests, UNIT_COUNT(tests)));
}
