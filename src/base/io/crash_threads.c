#define _GNU_SOURCE 1

#include "base/io/crash_threads.h"

#include "base/io/clock.h"

#include <poll.h>
#include <setjmp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <ucontext.h>
#include <unistd.h>

#ifdef __GLIBC__
#include <execinfo.h>
#endif

#define AWAIT_US 2000000
#define AWAIT_STEP_MS 5
/* A fault this close to the stack pointer is taken for a stack overflow. */
#define OVERFLOW_DISTANCE_BYTES ((uintptr_t)64 * 1024)

static struct crash_thread threads[CRASH_THREADS_MAX];
static thread_local struct crash_thread *own;
static thread_local sigjmp_buf *volatile recovery;

/* Stores the calling thread's return addresses. musl cannot do that. */
static void unwind(void **frames, int count_max) {
#ifdef __GLIBC__
    backtrace(frames, count_max);
#else
    (void)frames;
    (void)count_max;
#endif
}

void crash_threads_prepare(void) {
    void *frame;
    unwind(&frame, 1);
}

/* A thread keeps the signal stack that a sanitizer has given it. */
void crash_threads_attach(struct crash_stack *stack) {
    stack_t current;
    if (sigaltstack(NULL, &current) == 0 && (current.ss_flags & SS_DISABLE) != 0) {
        sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof(*stack)}, NULL);
    }
    const int id = gettid();
    for (size_t i = 0; i < CRASH_THREADS_MAX && own == NULL; i++) {
        int free_id = 0;
        if (atomic_compare_exchange_strong(&threads[i].id, &free_id, id)) {
            own = &threads[i];
            prctl(PR_GET_NAME, own->name);
        }
    }
}

void crash_threads_detach(const struct crash_stack *stack) {
    struct crash_thread *thread = own;
    own = NULL;
    if (thread != NULL) {
        atomic_store(&thread->id, 0);
    }
    stack_t current;
    if (sigaltstack(NULL, &current) == 0 && current.ss_sp == stack) {
        sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, NULL);
    }
}

struct crash_thread *crash_threads_own(void) {
    return own;
}

const struct crash_thread *crash_threads_at(size_t index) {
    return atomic_load(&threads[index].id) == 0 ? NULL : &threads[index];
}

bool crash_threads_signal(void) {
    bool is_any_left = false;
    for (size_t i = 0; i < CRASH_THREADS_MAX; i++) {
        const int id = atomic_load(&threads[i].id);
        if (id != 0 && &threads[i] != own && !atomic_load(&threads[i].is_captured)) {
            is_any_left |= syscall(SYS_tgkill, getpid(), id, SIGABRT) == 0;
        }
    }
    return is_any_left;
}

struct capture {
    struct crash_thread *thread;
    const siginfo_t *cause;
    mcontext_t *registers;
};

/* Reads the registers and the stack. May change the saved registers. */
static void capture_stack(const void *argument) {
    const struct capture *capture = argument;
    struct crash_thread *thread = capture->thread;
    const bool is_fault = capture->cause->si_signo == SIGSEGV && capture->cause->si_code > 0;
    const uintptr_t address = (uintptr_t)capture->cause->si_addr;
    const char *top = NULL;
#if defined(__x86_64__)
    greg_t *registers = capture->registers->gregs;
    memcpy(&top, &registers[REG_RSP], sizeof(top));
    if (is_fault && address == (uintptr_t)registers[REG_RIP]) {
        /* The unwinder cannot start at an invalid function pointer, so it starts in the call. */
        memcpy(&registers[REG_RIP], top, sizeof(greg_t));
        registers[REG_RIP]--;
        registers[REG_RSP] += (greg_t)sizeof(greg_t);
    }
    memcpy(&thread->instruction, &registers[REG_RIP], sizeof(void *));
#elif defined(__aarch64__)
    memcpy(&top, &capture->registers->sp, sizeof(top));
    memcpy(&thread->instruction, &capture->registers->pc, sizeof(void *));
#endif
    thread->has_overflowed =
        is_fault && top != NULL &&
        address + OVERFLOW_DISTANCE_BYTES - (uintptr_t)top < 2 * OVERFLOW_DISTANCE_BYTES;
    unwind(thread->frames, CRASH_FRAMES_MAX);
}

void crash_threads_capture(struct crash_thread *thread, const siginfo_t *cause, void *registers) {
    mcontext_t *saved = &((ucontext_t *)registers)->uc_mcontext;
    const mcontext_t original = *saved;
    atomic_store(&thread->id, gettid());
    prctl(PR_GET_NAME, thread->name);
    thread->context = crash_context_innermost;
    crash_threads_try(capture_stack,
                      &(struct capture){.thread = thread, .cause = cause, .registers = saved});
    *saved = original;
    atomic_store(&thread->is_captured, true);
}

/* The signal is repeated for threads that were just starting. */
void crash_threads_await(void) {
    const int64_t end_us = clock_monotonic_us() + AWAIT_US;
    while (crash_threads_signal() && clock_monotonic_us() < end_us) {
        poll(NULL, 0, AWAIT_STEP_MS);
    }
}

/* The handler runs with faults blocked, and the kernel would kill the process for another one. */
bool crash_threads_try(void (*run)(const void *argument), const void *argument) {
    sigjmp_buf *const outer = recovery;
    sigjmp_buf target;
    if (sigsetjmp(target, 1) != 0) {
        recovery = outer;
        return false;
    }
    sigset_t faults;
    sigset_t before;
    sigemptyset(&faults);
    sigaddset(&faults, SIGSEGV);
    sigaddset(&faults, SIGBUS);
    recovery = &target;
    pthread_sigmask(SIG_UNBLOCK, &faults, &before);
    run(argument);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    recovery = outer;
    return true;
}

void crash_threads_abandon_try(void) {
    if (recovery != NULL) {
        siglongjmp(*recovery, 1);
    }
}
