/* Shutdown watchdog: makes SIGTERM and SIGINT end the process even if the shutdown is stuck, for
 * example behind an endless script or a hung disk. T is shutdown-timeout.
 *
 *  1. T/2 after the signal, scripts that have not written are killed, so the data can be saved.
 *  2. After T + 5 s without progress, the process exits with code 1, as in a crash.
 *  3. If that exit would lose data, the limit is 10 minutes longer. This is the case while the WAL
 *     is off and the final snapshot is still to be saved.
 *
 * A disk makes progress as long as its operations complete (disk_watch.h). While the disk is idle,
 * the main thread has to report progress. The watchdog also notices a signal that the main thread
 * is too stuck to take.
 *
 * Any thread may call the functions between shutdown_watchdog_new() and shutdown_watchdog_free().
 */
#ifndef TARN_SERVER_SHUTDOWN_WATCHDOG_H
#define TARN_SERVER_SHUTDOWN_WATCHDOG_H

#include "node/config/parts.h"

/* Starts the thread, after signals_init(). Logs a warning if the system refuses. The server is
 * borrowed until shutdown_watchdog_note_done(). */
struct shutdown_watchdog *shutdown_watchdog_new(const struct server *server);
void shutdown_watchdog_free(struct shutdown_watchdog *watchdog);

/* Copies the options that the watchdog needs. Call it under a stop when they change. */
void shutdown_watchdog_configure(struct shutdown_watchdog *watchdog,
                                 const struct server_options *options);
/* Returns the flag that tells scripts to end. */
const atomic_bool *shutdown_watchdog_script_flag(const struct shutdown_watchdog *watchdog);

/* Starts watching a shutdown, or stops because the shutdown was canceled. */
void shutdown_watchdog_arm(struct shutdown_watchdog *watchdog, bool is_armed);
/* Sets the flags (enum shutdown_flag) that decide whether a final snapshot is still to be saved. */
void shutdown_watchdog_set_flags(struct shutdown_watchdog *watchdog, int flags);
/* Reports that the shutdown is not stuck behind a script or command. */
void shutdown_watchdog_note_progress(struct shutdown_watchdog *watchdog);
/* Reports that only cleanup remains. A forced exit is silent then, and has this code. */
void shutdown_watchdog_note_done(struct shutdown_watchdog *watchdog, int exit_code);

#endif
