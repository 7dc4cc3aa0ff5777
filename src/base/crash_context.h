/* Tells the crash report and the stack report (both in base/io/) what a thread is doing.
 *
 * Each thread has a stack of contexts, which live in the frames of its functions. A context costs a
 * few stores, because it is turned into text only for a report. No longjmp() may cross one.
 */
#ifndef TARN_BASE_CRASH_CONTEXT_H
#define TARN_BASE_CRASH_CONTEXT_H

#include "base/fixed_text.h"

#include <stdatomic.h>

/* Appends whole lines about the subject. Runs in a signal handler, possibly on another thread, so
 * it must neither allocate nor lock. It must change nothing, because the server continues after a
 * stack report. A fault ends only this description. */
typedef void (*crash_describe)(struct fixed_text *text, const void *subject);

struct crash_context {
    const struct crash_context *outer;
    crash_describe describe;
    const void *subject;
};

/* Thread-local, because a signal handler gets no arguments. */
extern thread_local const struct crash_context *crash_context_innermost;

static inline void crash_context_enter(struct crash_context *context, crash_describe describe,
                                       const void *subject) {
    context->outer = crash_context_innermost;
    context->describe = describe;
    context->subject = subject;
    atomic_signal_fence(memory_order_seq_cst);
    crash_context_innermost = context;
    atomic_signal_fence(memory_order_seq_cst);
}

static inline void crash_context_leave(const struct crash_context *context) {
    atomic_signal_fence(memory_order_seq_cst);
    crash_context_innermost = context->outer;
}

/* Appends a key or name in quotes, escaped and abbreviated, unless user data is hidden. */
void crash_context_append_name(struct fixed_text *text, struct span name);

/* Aborts the process. `reason` consists of whole lines. It becomes part of the crash report, or is
 * logged directly in a program that has none. */
[[noreturn]] void crash_abort(const char *reason);
/* Declares that a crash report will show the reason of crash_abort(). */
void crash_context_expect_report(void);

#endif
