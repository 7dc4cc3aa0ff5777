#define _GNU_SOURCE 1

#include "base/io/crash_report.h"

#include "base/assertion.h"
#include "base/build_commit.h"
#include "base/file_heap.h"
#include "base/io/clock.h"
#include "base/io/symbols.h"
#include "base/logger_sink.h"

#include <poll.h>
#include <unistd.h>

#define REPORT_BYTES_MAX (512 * 1024)
#define CONTEXTS_MAX 16 /* per thread; a corrupt list may be circular */
#define DEADLINE_MS 4000
#define FALLBACK_MS 1000
#define ALARM_SECONDS 6
#define REPORT_END "\n=== TARN BUG REPORT END. Please include everything from START to END. ===\n\n"

static const struct {
    int number;
    const char *name;
} signals[] = {
    {SIGSEGV, "SIGSEGV"}, {SIGBUS, "SIGBUS"},   {SIGFPE, "SIGFPE"},
    {SIGILL, "SIGILL"},   {SIGABRT, "SIGABRT"},
};
#define SIGNALS_COUNT (sizeof(signals) / sizeof(signals[0]))

/* Static, because a signal handler gets no context and must not allocate. */
static struct {
    const char *version;
    int64_t started_us;
    struct symbols symbols;
    atomic_int signal_number; /* of the first crash; 0: none */
    atomic_bool is_composed;
    atomic_bool has_fallback;    /* a stopped thread has taken over the writing */
    struct crash_thread foreign; /* for a crash in a thread of a library */
    struct fixed_text text;
    char bytes[REPORT_BYTES_MAX];
    struct crash_stack main_stack;
} crash;

/* Appends the signal and its origin. */
static void append_cause(struct fixed_text *text, const siginfo_t *cause) {
    fixed_text_decimal(text, "# Terminated by signal ", (uint64_t)cause->si_signo);
    fixed_text_string(text, " (");
    for (size_t i = 0; i < SIGNALS_COUNT; i++) {
        fixed_text_string(text, signals[i].number == cause->si_signo ? signals[i].name : "");
    }
    if (cause->si_code > 0) {
        fixed_text_decimal(text, "), code ", (uint64_t)cause->si_code);
        fixed_text_hex(text, ", at address 0x", (uintptr_t)cause->si_addr);
    } else if (cause->si_pid == getpid()) {
        fixed_text_string(text, "), raised by the process itself");
    } else {
        fixed_text_decimal(text, "), sent by process ", (uint64_t)cause->si_pid);
    }
    fixed_text_string(text, "\n");
}

/* Appends the version, the time and the process. */
static void append_heading(struct fixed_text *text) {
    struct log_header header = logger_header(LOG_WARNING);
    header.timestamp = LOG_TIMESTAMP_ISO8601;
    fixed_text_string(text, "\n\n=== TARN BUG REPORT START ===\n# ");
    fixed_text_string(text, crash.version);
    fixed_text_string(text, "\n# Commit ");
    fixed_text_string(text, build_commit.name);
    fixed_text_string(text, "\n# Time ");
    log_format_time(text, &header);
    fixed_text_decimal(text, "\n# Process ", (uint64_t)header.pid);
    fixed_text_string(text, header.role == 'S'   ? ", replica"
                            : header.role == 'M' ? ", primary"
                                                 : "");
    fixed_text_decimal(text, ", uptime ",
                       (uint64_t)(clock_monotonic_us() - crash.started_us) / 1000000);
    fixed_text_string(text, " s\n");
}

/* A part of a report that is read from memory that may be corrupt. */
struct part {
    struct fixed_text *text;
    crash_describe describe;
    const void *subject;
};

static void describe_part(const void *argument) {
    const struct part *part = argument;
    part->describe(part->text, part->subject);
}

/* Appends such a part. A fault ends only this part. */
static void append_guarded(struct fixed_text *text, crash_describe describe, const void *subject) {
    if (!crash_threads_try(
            describe_part,
            &(struct part){.text = text, .describe = describe, .subject = subject})) {
        fixed_text_string(text, " <unreadable>\n");
    }
}

/* Appends what a thread was doing, innermost first. An unreadable subject hides no other. */
static void describe_contexts(struct fixed_text *text, const void *innermost) {
    const struct crash_context *context = innermost;
    for (size_t i = 0; context != NULL && i < CONTEXTS_MAX; i++, context = context->outer) {
        append_guarded(text, context->describe, context->subject);
    }
}

void crash_report_append_contexts(struct fixed_text *text, const struct crash_thread *thread) {
    append_guarded(text, describe_contexts, thread->context);
}

/* Appends the line of one code address. */
static void describe_frame(struct fixed_text *text, const void *address) {
    fixed_text_string(text, "  ");
    symbols_append(&crash.symbols, text, address);
    fixed_text_string(text, "\n");
}

void crash_report_append_stack(struct fixed_text *text, const struct crash_thread *thread) {
    bool is_caller = thread->instruction == NULL;
    if (!is_caller) {
        append_guarded(text, describe_frame, thread->instruction);
    }
    for (void *const *frame = thread->frames; *frame != NULL; frame++) {
        if (is_caller) {
            /* A return address can already belong to the next line or function. */
            append_guarded(text, describe_frame, (const char *)*frame - 1);
        }
        is_caller |= *frame == thread->instruction;
    }
}

/* Appends the section of one thread. */
static void append_thread(const char *title, const struct crash_thread *thread) {
    struct fixed_text *text = &crash.text;
    fixed_text_decimal(text, title, (uint64_t)atomic_load(&thread->id));
    fixed_text_string(text, " (");
    fixed_text_string(text, thread->name);
    fixed_text_string(text, ")\n");
    if (!atomic_load(&thread->is_captured)) {
        fixed_text_string(text, "No response. The thread may be waiting for a disk.\n");
        return;
    }
    fixed_text_string(text, thread->has_overflowed ? "Probable stack overflow\n" : "");
    crash_report_append_contexts(text, thread);
    crash_report_append_stack(text, thread);
}

/* Stops all other threads, and composes the report. */
static void compose(const siginfo_t *cause, void *registers) {
    struct crash_thread *own = crash_threads_own() != NULL ? crash_threads_own() : &crash.foreign;
    crash_threads_signal();
    append_heading(&crash.text);
    append_cause(&crash.text, cause);
    crash_threads_capture(own, cause, registers);
    append_thread("\n--- CRASHED THREAD ", own);
    crash_threads_await();
    for (size_t i = 0; i < CRASH_THREADS_MAX; i++) {
        const struct crash_thread *thread = crash_threads_at(i);
        if (thread != NULL && thread != own) {
            append_thread("\n--- THREAD ", thread);
        }
    }
    atomic_store(&crash.is_composed, true);
}

static void write_report(void (*write_text)(const char *text)) {
    write_text(crash.bytes);
    write_text(REPORT_END);
}

/* Sets the handler of a signal, and unblocks the signal in the calling thread. */
static void accept_signal(int number, void (*handler)(int)) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, number);
    sigaction(number, &(struct sigaction){.sa_handler = handler}, NULL);
    pthread_sigmask(SIG_UNBLOCK, &set, NULL);
}

/* Ends the process with the signal of the crash. Process 1 ignores it, and exits instead. */
[[noreturn]] static void end_process(void) {
    const int number = atomic_load(&crash.signal_number);
    accept_signal(number, SIG_DFL);
    (void)raise(number);
    _exit(128 + number);
}

static void alarm_arrived(int number) {
    (void)number;
    end_process();
}

/* Holds a thread while another one reports, and enforces the deadline. */
[[noreturn]] static void supervise(const siginfo_t *cause, void *registers) {
    if (crash_threads_own() != NULL) {
        crash_threads_capture(crash_threads_own(), cause, registers);
    }
    poll(NULL, 0, DEADLINE_MS);
    if (atomic_exchange(&crash.has_fallback, true)) {
        poll(NULL, 0, FALLBACK_MS);
    } else {
        write_report(atomic_load(&crash.is_composed) ? logger_write_stderr : logger_write_final);
    }
    end_process();
}

/* Handles a crash, a fault within the report, or the signal that stops this thread. */
static void signal_arrived(int number, siginfo_t *cause, void *registers) {
    crash_threads_abandon_try();
    if (number == SIGBUS && cause->si_code == BUS_ADRERR && file_heap_rescue(cause->si_addr)) {
        return;
    }
    int none = 0;
    if (!atomic_compare_exchange_strong(&crash.signal_number, &none, number)) {
        supervise(cause, registers);
    }
    accept_signal(SIGALRM, alarm_arrived);
    alarm(ALARM_SECONDS);
    compose(cause, registers);
    write_report(logger_write_final);
    if (cause->si_code <= 0) {
        end_process();
    }
    /* The fault repeats after the return, so a core dump shows the original instruction. */
    accept_signal(number, SIG_DFL);
}

void crash_report_install(const char *version) {
    crash.version = version;
    crash.started_us = clock_monotonic_us();
    crash.text = (struct fixed_text){.bytes = crash.bytes, .capacity = sizeof(crash.bytes)};
    symbols_open(&crash.symbols);
    crash_threads_prepare();
    crash_threads_attach(&crash.main_stack);
    struct sigaction action = {.sa_sigaction = signal_arrived, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    sigfillset(&action.sa_mask);
    for (size_t i = 0; i < SIGNALS_COUNT; i++) {
        const int result = sigaction(signals[i].number, &action, NULL);
        ASSERT(result == 0);
    }
    crash_context_expect_report();
}

void crash_report_exclude_signals(sigset_t *set) {
    for (size_t i = 0; i < SIGNALS_COUNT; i++) {
        sigdelset(set, signals[i].number);
    }
}
