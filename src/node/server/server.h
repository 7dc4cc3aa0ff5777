/* Server: one process: the node, its workers, its configuration, and its way from start to end.
 *
 * Lifecycle: server_new() -> server_start() -> server_wait() -> server_stop() -> server_free();
 * stop is the mirror of start. A start that fails has released all that it took.
 * Thread: the main one, which afterwards only waits for signals.
 */
#ifndef TARN_SERVER_SERVER_H
#define TARN_SERVER_SERVER_H

#include "node/config/config.h"
#include "node/config/parts.h"
#include "node/config/process.h"

#include <sys/types.h>

#ifdef PACKAGE_VERSION
#define SERVER_VERSION PACKAGE_VERSION
#else
#define SERVER_VERSION "0"
#endif

/* config, options and title stay the caller's. */
struct server *server_new(struct config *config, struct options *options,
                          const struct process_title *title);
void server_free(struct server *server);

/* server_start(): it was asked to end before it was ready. */
#define SERVER_ENDED (-1)

/* Opens sockets, starts the workers, loads. 0, an exit code of sysexits(3), or SERVER_ENDED; the
 * log says why. */
int server_start(struct server *server);
/* Until SIGTERM, SIGINT or SHUTDOWN is not refused. SIGHUP reopens the log and reloads the
 * configuration. Meanwhile this thread watches the files of TLS. */
void server_wait(struct server *server);
/* Stops accepting, lets the workers end, closes everything. Answers the exit code. */
int server_stop(struct server *server);

/* Opens the sockets that the options ask for and gives them to worker 0, before it starts or while
 * it stands still. False: the log says why, and none is open. */
bool server_listen_tcp(struct server *server);
/* How many workers the options ask for. */
uint32_t server_worker_count(const struct server_options *options);
/* Raises the limit of open files so that maxclients fit. Answers how many clients do. */
int64_t server_reserve_descriptors(const struct server *server);
/* Opens the log as the options say. False: errno says why not. */
bool server_configure_logger(const struct server_options *options);
/* Applies only the format and redaction options, which needs no access to the log file. */
void server_set_log_style(const struct server_options *options);

/* Logs each line of the text. level: enum log_level. A line that starts with CONFIG_WARNING is
 * logged as a warning instead. */
void server_log_lines(int level, const struct buffer *text);

/* The 40 hex digits of a new id. */
void server_draw_id(char text[SERVER_ID_LENGTH + 1]);

/* The command families of all layers. */
extern const struct command *const server_command_families[];
extern const size_t server_command_families_count;

#endif
