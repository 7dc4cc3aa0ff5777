/* Signals: they reach the main thread only, and there as values, not as handlers.
 *
 * signals_init() comes first in main, before any thread: it blocks the signals that the server
 * answers to, so that all threads inherit that, and the main thread waits for them. A blocked
 * signal is kept for a process with the number 1 too, for whom the kernel drops unhandled ones: in
 * a container SIGTERM works.
 *
 * The exceptions are the signals of a crash (crash_report.h) and SIGALRM (stack_report.h).
 */
#ifndef TARN_IO_SIGNALS_H
#define TARN_IO_SIGNALS_H

#include <stdint.h>

/* Blocks SIGTERM, SIGINT, SIGHUP, SIGUSR1, SIGUSR2 and SIGALRM; ignores SIGPIPE and SIGXFSZ; lets
 * the kernel reap children when the process has the number 1, since orphans end up there. */
void signals_init(void);

/* Blocks every signal in the calling thread, except those of a crash and STACK_REPORT_SIGNAL.
 * thread_start() calls it. */
void signals_block_all(void);

/* Waits for a signal that signals_init() blocks, other than SIGALRM. Returns its number, or 0 after
 * timeout_ms (UINT64_MAX: never). A stack report can end a limited wait early. */
int signals_wait(uint64_t timeout_ms);
/* Waits for SIGTERM and SIGINT alone, likewise: the others stay for signals_wait(). */
int signals_wait_end(uint64_t timeout_ms);
/* Waits for this one alone: the others stay for signals_wait(). False: it did not come. */
bool signals_take(int number, uint64_t timeout_ms);
/* Sends SIGTERM to the main thread alone, so other threads do not see it as pending. Any thread. */
void signals_wake_main(void);
/* Whether another process has sent SIGTERM or SIGINT, and the main thread has not taken it yet. Any
 * other thread. */
bool signals_end_is_pending(void);

#endif
