/* Shutdown watchdog: makes SIGTERM and SIGINT end the process even if the shutdown is stuck, for
 * example behind an endless script or a hung disk. T is shutdown-timeout.
 *
 *   T/2 after the signal         scripts that have not written are killed, so the data can be saved
 *   T + 5 s without progress     the process exits with code 1, and leaves its files as a crash
 *   does
 *
 * The main thread reports progress, so a long final snapshot is not cut short. The watchdog also
 * notices a signal that the main thread is too stuck to take. It outlives the server.
 *
 * Any thread may call the functions between shutdown_watchdog_new() and shutdown_watchdog_free().
 */
#ifndef TARN_SERVER_SHUTDOWN_WATCHDOG_H
#define TARN_SERVER_SHUTDOWN_WATCHDOG_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct shutdown_watchdog;

/* Starts the thread, after signals_init(). Logs a warning if the system refuses. */
struct shutdown_watchdog *shutdown_watchdog_new(int64_t timeout_s);
void shutdown_watchdog_free(struct shutdown_watchdog *watchdog);

/* Follows a change of shutdown-timeout. */
void shutdown_watchdog_set_timeout(struct shutdown_watchdog *watchdog, int64_t timeout_s);
/* Returns the flag that tells scripts to end. */
const atomic_bool *shutdown_watchdog_script_flag(const struct shutdown_watchdog *watchdog);

/* Starts watching a shutdown, or stops because the shutdown was canceled. */
void shutdown_watchdog_arm(struct shutdown_watchdog *watchdog, bool is_armed);
/* Reports that the shutdown is not stuck. */
void shutdown_watchdog_note_progress(struct shutdown_watchdog *watchdog);
/* Reports that only memory remains to be freed. A forced exit is silent then, and has this code. */
void shutdown_watchdog_note_done(struct shutdown_watchdog *watchdog, int exit_code);

#endif
