#include "base/io/thread.h"

#include "base/assertion.h"
#include "base/io/crash_threads.h"
#include "base/io/disk_watch.h"
#include "base/io/signals.h"
#include "base/memory.h"

#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/resource.h>

#define THREAD_NAME_BYTES 16 /* the kernel's limit, with the terminator */
#define THREAD_NICENESS 10
/* The recursion limits of Lua and JSON assume the usual stack size of glibc. */
#define THREAD_STACK_BYTES_MIN ((size_t)8 * 1024 * 1024)

#define THREAD_ROW(kind, name, traits, owns, waits_for) [THREAD_##kind] = {(name), (traits)},
static const struct {
    char name[THREAD_NAME_BYTES];
    unsigned traits;
} rows[] = {THREAD_KINDS(THREAD_ROW)};

static bool has_trait(enum thread_kind kind, enum thread_trait trait) {
    return (rows[kind].traits & trait) != 0;
}

static void set_name(const struct thread *thread) {
    const char *name = rows[thread->kind].name;
    char numbered[2 * THREAD_NAME_BYTES];
    if (has_trait(thread->kind, THREAD_NUMBERED)) {
        (void)snprintf(numbered, sizeof(numbered), "%s-%u", name, thread->number);
        name = numbered;
    }
    prctl(PR_SET_NAME, name);
}

/* The first function of every thread. Its frame holds the signal stack, which is thus at the
 * opposite end from an overflow. */
static void *thread_main(void *argument) {
    const struct thread *thread = argument;
    struct crash_stack signal_stack;
    set_name(thread);
    crash_threads_attach(&signal_stack);
    if (!has_trait(thread->kind, THREAD_KEEPS_MASK)) {
        signals_block_all();
    }
    if (has_trait(thread->kind, THREAD_APART)) {
        memory_allocate_apart();
    }
    if (has_trait(thread->kind, THREAD_NICE)) {
        (void)setpriority(PRIO_PROCESS, 0, THREAD_NICENESS); /* On Linux: this thread alone. */
    }
    disk_watch_attach(has_trait(thread->kind, THREAD_URGENT)      ? DISK_BLOCKING
                      : has_trait(thread->kind, THREAD_SYNCS_WAL) ? DISK_WAL_SYNC
                                                                  : DISK_BACKGROUND);
    thread->run(thread->context);
    disk_watch_detach();
    crash_threads_detach(&signal_stack);
    return NULL;
}

/* Creates the thread with enough stack. The default is `ulimit -s`, or 128 KiB with musl. */
static int create_with_stack(pthread_t *id, struct thread *thread) {
    pthread_attr_t attributes;
    size_t stack_bytes = 0;
    int error = pthread_attr_init(&attributes);
    if (error != 0) {
        return error;
    }
    (void)pthread_attr_getstacksize(&attributes, &stack_bytes);
    if (stack_bytes < THREAD_STACK_BYTES_MIN) {
        error = pthread_attr_setstacksize(&attributes, THREAD_STACK_BYTES_MIN);
    }
    if (error == 0) {
        error = pthread_create(id, &attributes, thread_main, thread);
    }
    pthread_attr_destroy(&attributes);
    return error;
}

/* A new thread inherits the signal mask of its starter. So the starter blocks all signals for the
 * moment, and no signal reaches the new thread before that thread has set its own mask. */
static int create_with_mask(pthread_t *id, struct thread *thread) {
    sigset_t added;
    sigset_t before;
    sigfillset(&added);
    if (has_trait(thread->kind, THREAD_KEEPS_MASK)) {
        sigemptyset(&added);
    }
    pthread_sigmask(SIG_BLOCK, &added, &before);
    const int error = create_with_stack(id, thread);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return error;
}

int thread_start(struct thread *thread, enum thread_kind kind, void (*run)(void *context),
                 void *context) {
    thread->kind = kind;
    thread->run = run;
    thread->context = context;
    if (!has_trait(kind, THREAD_DETACHED)) {
        return create_with_mask(&thread->id, thread);
    }
    pthread_t id; /* The new thread may free its struct at once. */
    const int error = create_with_mask(&id, thread);
    if (error == 0) {
        pthread_detach(id);
    }
    return error;
}

void thread_join(struct thread *thread) {
    ASSERT(!has_trait(thread->kind, THREAD_DETACHED));
    pthread_join(thread->id, NULL);
}
