/* The threads that a crash report or a stack report lists, and the capture of their stacks.
 *
 * The table is static and lock-free. A thread fills in its own row, in the handler of the signal
 * with which it crashed or was stopped.
 */
#ifndef TARN_IO_CRASH_THREADS_H
#define TARN_IO_CRASH_THREADS_H

#include "base/crash_context.h"

#include <signal.h>

#define CRASH_THREADS_MAX 512 /* further threads are neither stopped nor listed */
#define CRASH_FRAMES_MAX 64

/* The stack for signal handlers, which cannot run on a stack that has overflowed. */
struct crash_stack {
    alignas(16) char bytes[64 * 1024];
};

struct crash_thread {
    atomic_int id; /* 0: the row is free */
    char name[16];
    atomic_bool is_captured; /* the fields below are valid */
    bool has_overflowed;
    const struct crash_context *context;
    void *instruction; /* where the signal arrived, or NULL */
    /* Innermost first, up to a NULL. Those before `instruction` belong to the signal handler. */
    void *frames[CRASH_FRAMES_MAX + 1];
};

/* Loads the unwinder, which is not safe in a signal handler. */
void crash_threads_prepare(void);
/* Adds the calling thread under its current name. The stack is borrowed until the detach. */
void crash_threads_attach(struct crash_stack *stack);
void crash_threads_detach(const struct crash_stack *stack);

/* The remaining functions are for the signal handler. */

/* Returns the calling thread's row, or NULL. */
struct crash_thread *crash_threads_own(void);
/* Returns a row of the table, or NULL if the row is free. */
const struct crash_thread *crash_threads_at(size_t index);
/* Sends SIGABRT to the other threads that are not captured yet. Returns whether there are any. */
bool crash_threads_signal(void);
/* Records the state of the calling thread, from the arguments of its handler. */
void crash_threads_capture(struct crash_thread *thread, const siginfo_t *cause, void *registers);
/* Waits for the captures of all threads, for two seconds at most. */
void crash_threads_await(void);

/* Runs a function that may read corrupt memory. Returns false if a signal has ended it. */
bool crash_threads_try(void (*run)(const void *argument), const void *argument);
/* Ends the calling thread's crash_threads_try(). Returns only if none is running. */
void crash_threads_abandon_try(void);

#endif
