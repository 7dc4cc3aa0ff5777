/* Runs the server in the background, for `daemonize yes`.
 *
 *   daemon_start() -> the server starts up -> daemon_ready()
 *
 * The process that the user started waits in between, and collects the server's warnings. If the
 * server exits instead, that process prints them to standard error, and exits with the same code.
 *
 * Thread: the main thread.
 */
#ifndef TARN_CONFIG_DAEMON_H
#define TARN_CONFIG_DAEMON_H

/* Continues as a child in its own session, without a terminal. The parent does not return. Call it
 * before other threads start. Returns 0 or an errno. */
[[nodiscard]] int daemon_start();

/* Lets the parent exit with success. */
void daemon_ready();

#endif
