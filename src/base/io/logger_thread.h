/* Logger thread: writes the server log, so that a hung log file or syslog blocks no other thread.
 *
 * A thread that logs normally waits until its line is written, so the line survives a crash. Once a
 * write has taken LOGGER_WAIT_MS, lines are only queued until the queue has drained. Lines that do
 * not fit into the queue are dropped and counted.
 *
 * The main thread starts and stops the thread, after any fork().
 */
#ifndef TARN_IO_LOGGER_THREAD_H
#define TARN_IO_LOGGER_THREAD_H

#define LOGGER_QUEUE_LINES 256

/* Starts the thread, once. If the system refuses, each thread keeps writing its own lines. */
void logger_thread_start(void);
/* Writes the queued lines and ends the thread. Returns false if the server log hangs: the thread is
 * then abandoned, and may still read the logger's options. */
bool logger_thread_stop(void);
/* Writes the queued lines unless the server log hangs, and calls _exit(). Any thread. */
[[noreturn]] void logger_thread_exit(int exit_code);

#endif
