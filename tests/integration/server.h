/* A real server for integration tests: the program that TARN_SERVER names, in a folder of its own,
 * on a unix socket and a port that the kernel chose to be free.
 *
 *     struct server server = server_start("--workers 3", "--timeout 1", NULL);
 *     redisContext *client = server_connect(&server);
 *     EXPECT(client, "+PONG", "PING");
 *     redisFree(client);
 *     server_stop(&server);
 *
 * Replies are compared as text, see client_read_into(). Whatever fails, fails the test at once; the
 * server ends with the test's process (PR_SET_PDEATHSIG).
 */
#ifndef TARN_TESTS_INTEGRATION_SERVER_H
#define TARN_TESTS_INTEGRATION_SERVER_H

#include "tests/integration/eventually.h"
#include "tests/integration/sanitized.h"
#include "tests/integration/workers.h"
#include "tests/unit/unit.h"

#include <arpa/inet.h>
#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <hiredis/hiredis.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

/* The timeout of one reply. Waits for a condition have their own: see eventually.h. */
#define SERVER_PATIENCE_SECONDS 180
#define SERVER_ARGUMENTS_MAX 64
#define SERVER_REPLY_TEXT_BYTES ((size_t)4096)

/* Test programs also link the server's libraries. A harness function with the name of a function
 * in src/ needs a different symbol. */
#define HARNESS_SYMBOL(name) __asm__("harness_" #name)

struct server {
    pid_t pid;
    int port;
    int standalone_port; /* 0: none, as for the next. See faces.h */
    int sentinel_port;
    char folder[UNIT_FOLDER_BYTES];
};

/* For a test that needs time to pass. To wait for a condition, use eventually.h. */
void server_sleep_ms(long ms);

/* A node of a cluster has another port, 10000 above that of its clients. Both are below those that
 * the kernel gives to whoever connects. */
#define SERVER_PORT_MIN 10000
#define SERVER_PORT_MAX 17000 /* utils/cluster's nodes speak to each other above */
#define SERVER_BUS_DISTANCE 10000

bool server_port_is_free(int port);

/* No other test of this machine gets the port before this one has ended, though its server may be
 * away for a while: an abstract socket has its name. redis-compat takes the same names. */
bool server_port_take(int port);

int server_free_port(void);

redisContext *server_try_connect(const struct server *server);

redisContext *server_connect(const struct server *server);

/* Connects as soon as a spawned server listens. The server may still be loading. Its pid is 0
 * if it is not a child of the test. */
redisContext *server_connect_soon(const struct server *server);

/* The server closes the connection; what it still sends before that is skipped. */
void expect_closed(redisContext *client);

/* Adds the words of an option, "--name value value", to the arguments. Words have no blanks; ""
 * is an empty one. */
void server_add_words(char **arguments, size_t *count, const char *option);

/* Everything that the log says so far; the caller frees it. */
char *server_log(const struct server *server);

/* Counts how often the server's log has this text. */
size_t server_log_count(const struct server *server, const char *part);

/* Waits until the server log contains the text. */
#define server_expect_log(...) server_expect_log_with(PATIENCE, __VA_ARGS__)
void server_expect_log_with(struct patience patience, const struct server *server,
                            const char *part);

/* Ready is who answers, and no longer loads: sanitizers make that long. */
void server_wait_ready(const struct server *server);

/* Switches the drill of cold values off if the running test is among the words of TARN_TEST_WARM.
 * utils/test takes these words from tests/cold-exempt.txt. */
void server_apply_exemptions(void);

/* Starts the program in the server's folder, and does not wait for it. */
void server_spawn(struct server *server, const char *option, va_list more);

/* The options, each "--name value ...", end with NULL. */
struct server server_start(const char *option, ...) HARNESS_SYMBOL(server_start);

/* Like server_start(), but returns at once, so that several servers can start concurrently. Call
 * server_wait_ready() before using the server. The caller may have set the optional ports. */
void server_launch(struct server *server, const char *option, ...);

/* Like server_launch(), but uses the port and the directory that the server already has. An
 * existing server log is kept. */
void server_launch_in_place(struct server *server, const char *option, ...);

/* In the folder of one that has ended; the log of its words begins anew. */
void server_restart(struct server *server, const char *option, ...);

void server_kill(struct server *server);

/* It stands still when this returns: a signal alone stops some threads a moment later. */
void server_pause(const struct server *server);

void server_resume(const struct server *server);

bool server_has(const struct server *server, const char *name);

/* What the log says of a client whose replies grew beyond client-output-buffer-limit. */
#define SERVER_LOG_OF_OUTPUT_LIMIT                                                                 \
    "scheduled to be closed ASAP for overcoming of output buffer limits."

/* What a server is known to leave behind: temporary files only if it was killed. */
void server_remove_folder(const char *folder);

bool server_has_temporary(const struct server *server);

/* It has been told to end. */
void server_expect_end(struct server *server);

void server_stop(struct server *server) HARNESS_SYMBOL(server_stop);

/* ---- replies as text ---- */

struct reply_text {
    char bytes[SERVER_REPLY_TEXT_BYTES];
    size_t length;
};

void reply_text_append(struct reply_text *text, const char *bytes, size_t length);

void client_receive(const redisContext *client, char *bytes, size_t length);

/* Receives one line, and removes its CRLF. Later bytes stay in the socket, because tests also use
 * poll() and hiredis on it. */
void client_receive_line(const redisContext *client, char *line, size_t size);

/* Status +OK, error -ERR ..., integer :1, null "nil", string as it is, array [a b], map {k v}, push
 * >[a b], in RESP2 and RESP3. Does not use hiredis' reader, which knows RESP3 only in newer
 * versions. */
void client_read_into(const redisContext *client, struct reply_text *text);

/* The next reply or push. */
struct reply_text client_read(redisContext *client);

/* Sends a command whose words are separated by blanks. */
void client_send(redisContext *client, const char *command);

struct reply_text client_ask(redisContext *client, const char *command);

#define EXPECT(client, wanted, command)                                                            \
    do {                                                                                           \
        struct reply_text got_ = client_ask((client), (command));                                  \
        ck_assert_msg(strcmp(got_.bytes, (wanted)) == 0, "%s: got '%s', not '%s'", (command),      \
                      got_.bytes, (wanted));                                                       \
    } while (0)

#define EXPECT_NEXT(client, wanted)                                                                \
    do {                                                                                           \
        struct reply_text got_ = client_read(client);                                              \
        ck_assert_msg(strcmp(got_.bytes, (wanted)) == 0, "got '%s', not '%s'", got_.bytes,         \
                      (wanted));                                                                   \
    } while (0)

#define EXPECT_PART(client, part, command)                                                         \
    do {                                                                                           \
        struct reply_text got_ = client_ask((client), (command));                                  \
        ck_assert_msg(strstr(got_.bytes, (part)) != NULL, "%s: got '%s', without '%s'", (command), \
                      got_.bytes, (part));                                                         \
    } while (0)

/* Asks with one more argument behind the words: so many times 'x'. */
struct reply_text client_ask_with(redisContext *client, const char *command, size_t length);

/* Nothing is there to be read, after another connection's answers have come. */
void expect_quiet(redisContext *client);

/* Asks until the reply is as wanted. */
#define expect_soon(...) expect_soon_with(PATIENCE, __VA_ARGS__)
void expect_soon_with(struct patience patience, redisContext *client, const char *wanted,
                      const char *command);

/* Each test of a suite runs with each of these, by its loop variable _i; with a sanitizer, where
 * each takes several times as long, with the last one, which does all that one worker does. */
static const char *const server_worker_options[] = {"--workers 1", "--workers 3"};
#define SERVER_WORKER_OPTIONS_FROM (server_is_sanitized() ? 1 : 0)

Suite *server_suite(const char *name, const TTest *const *tests, size_t count);

#endif
