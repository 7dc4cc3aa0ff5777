#include "tests/integration/server.h"

void server_sleep_ms(long ms) {
    struct timespec time = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};
    nanosleep(&time, NULL);
}

bool server_port_is_free(int port) {
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons((uint16_t)port),
                                  .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
    bool is_free = bind(fd, (struct sockaddr *)&address, sizeof(address)) == 0;
    close(fd);
    return is_free;
}

bool server_port_take(int port) {
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_ge(fd, 0);
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int length = snprintf(address.sun_path + 1, sizeof(address.sun_path) - 1, "tarn-port-%d", port);
    socklen_t bytes = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)length);
    if (bind(fd, (struct sockaddr *)&address, bytes) == 0) {
        return true; /* Held until the process ends. */
    }
    close(fd);
    return false;
}

int server_free_port(void) {
    for (;;) {
        unsigned random = 0;
        ck_assert_int_eq(getrandom(&random, sizeof(random), 0), sizeof(random));
        int port = SERVER_PORT_MIN + (int)(random % (SERVER_PORT_MAX - SERVER_PORT_MIN));
        /* Even a look at a port takes it for a moment: only whoever has its name may look. */
        if (server_port_take(port) && server_port_is_free(port) &&
            server_port_is_free(port + SERVER_BUS_DISTANCE)) {
            return port;
        }
    }
}

redisContext *server_try_connect(const struct server *server) {
    redisContext *context = redisConnect("127.0.0.1", server->port);
    ck_assert_ptr_nonnull(context);
    redisSetTimeout(context, (struct timeval){.tv_sec = SERVER_PATIENCE_SECONDS});
    return context;
}

redisContext *server_connect(const struct server *server) {
    redisContext *context = server_try_connect(server);
    ck_assert_msg(context->err == 0, "connect: %s", context->errstr);
    return context;
}

redisContext *server_connect_soon(const struct server *server) {
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 1);;) {
        redisContext *client = server_try_connect(server);
        if (client->err == 0) {
            return client;
        }
        ck_assert_msg(server->pid == 0 || waitpid(server->pid, NULL, WNOHANG) == 0,
                      "the server exited at startup");
        patience_wait(&patience, "connect to port %d: %s", server->port, client->errstr);
        redisFree(client);
    }
}

void expect_closed(redisContext *client) {
    char bytes[64 * 1024];
    for (;;) {
        struct pollfd ready = {.fd = client->fd, .events = POLLIN};
        ck_assert_msg(poll(&ready, 1, SERVER_PATIENCE_SECONDS * 1000) == 1,
                      "the server does not close the connection");
        ssize_t got = recv(client->fd, bytes, sizeof(bytes), 0);
        if (got == 0 || (got < 0 && errno == ECONNRESET)) {
            return;
        }
        ck_assert(got > 0 || errno == EAGAIN || errno == EINTR);
    }
}

void server_add_words(char **arguments, size_t *count, const char *option) {
    char *copy = strdup(option);
    char *save = NULL;
    for (char *word = strtok_r(copy, " ", &save); word != NULL; word = strtok_r(NULL, " ", &save)) {
        ck_assert_uint_lt(*count, SERVER_ARGUMENTS_MAX - 1);
        arguments[(*count)++] = strdup(strcmp(word, "\"\"") == 0 ? "" : word);
    }
    free(copy);
}

char *server_log(const struct server *server) {
    char path[128];
    snprintf(path, sizeof(path), "%s/server.log", server->folder);
    FILE *file = fopen(path, "r");
    ck_assert_ptr_nonnull(file);
    size_t capacity = 1024 * 1024;
    char *text = malloc(capacity);
    size_t length = fread(text, 1, capacity - 1, file);
    text[length] = '\0';
    fclose(file);
    return text;
}

size_t server_log_count(const struct server *server, const char *part) {
    char *text = server_log(server);
    size_t count = 0;
    for (const char *at = text; (at = strstr(at, part)) != NULL; at++) {
        count++;
    }
    free(text);
    return count;
}

void server_expect_log_with(struct patience patience, const struct server *server,
                            const char *part) {
    char *text = server_log(server);
    while (strstr(text, part) == NULL) {
        patience_wait(&patience, "the log does not say '%s':\n%s", part, text);
        free(text);
        text = server_log(server);
    }
    free(text);
}

void server_wait_ready(const struct server *server) {
    for (struct patience patience = PATIENCE;;) {
        redisContext *context = server_try_connect(server);
        bool is_ready = context->err == 0;
        if (is_ready) {
            redisReply *reply = redisCommand(context, "PING");
            bool is_refused = reply != NULL && reply->type == REDIS_REPLY_ERROR;
            is_ready = reply != NULL && !(is_refused && strncmp(reply->str, "LOADING", 7) == 0);
            /* Without the password, the answer is the same while it loads. */
            if (is_refused && is_ready) {
                server_expect_log(server, "Ready to accept connections");
            }
            freeReplyObject(reply);
        }
        if (is_ready) { /* Tests count connections: the server forgets this one first. */
            shutdown(context->fd, SHUT_WR);
            expect_closed(context);
        }
        redisFree(context);
        if (is_ready) {
            return;
        }
        ck_assert_msg(waitpid(server->pid, NULL, WNOHANG) == 0, "the server ended at its start");
        patience_wait(&patience, "the server does not answer");
    }
}

void server_apply_exemptions(void) {
    const char *exempt = getenv("TARN_TEST_WARM");
    if (exempt != NULL && tcase_name() != NULL && strstr(exempt, tcase_name()) != NULL) {
        unsetenv("TARN_TEST_COLD");
    }
}

static bool has_word(char *const *arguments, size_t count, const char *word) {
    for (size_t i = 0; i < count; i++) {
        if (strcmp(arguments[i], word) == 0) {
            return true;
        }
    }
    return false;
}

/* Tests pass --save to control snapshots, so the WAL stays on unless they pass --appendonly too. */
void server_spawn(struct server *server, const char *option, va_list more) {
    const char *program = getenv("TARN_SERVER");
    ck_assert_msg(program != NULL, "TARN_SERVER does not name a server");
    char *arguments[SERVER_ARGUMENTS_MAX] = {strdup(program)};
    size_t count = 1;
    char text[256];
    snprintf(text, sizeof(text),
             "--port %d --dir %s --logfile %s/server.log --unixsocket %s/socket", server->port,
             server->folder, server->folder, server->folder);
    server_add_words(arguments, &count, text);
    if (server->standalone_port != 0) {
        snprintf(text, sizeof(text), "--cluster-standalone-port %d --sentinel-port %d",
                 server->standalone_port, server->sentinel_port);
        server_add_words(arguments, &count, text);
    }
    for (const char *next = option; next != NULL; next = va_arg(more, const char *)) {
        server_add_words(arguments, &count, next);
    }
    if (has_word(arguments, count, "--save") && !has_word(arguments, count, "--appendonly")) {
        server_add_words(arguments, &count, "--appendonly yes");
    }
    ck_assert_uint_lt(count, SERVER_ARGUMENTS_MAX - 2);
    workers_apply(arguments, &count);
    server_apply_exemptions();
    server->pid = fork();
    ck_assert_int_ge(server->pid, 0);
    if (server->pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        execv(program, arguments);
        _exit(127);
    }
    for (size_t i = 0; i < count; i++) {
        free(arguments[i]);
    }
}

struct server server_start(const char *option, ...) {
    struct server server = {.port = server_free_port()};
    unit_folder_make(server.folder);
    va_list more;
    va_start(more, option);
    server_spawn(&server, option, more);
    va_end(more);
    server_wait_ready(&server);
    return server;
}

void server_launch(struct server *server, const char *option, ...) {
    server->port = server_free_port();
    unit_folder_make(server->folder);
    va_list more;
    va_start(more, option);
    server_spawn(server, option, more);
    va_end(more);
}

void server_launch_in_place(struct server *server, const char *option, ...) {
    va_list more;
    va_start(more, option);
    server_spawn(server, option, more);
    va_end(more);
}

void server_restart(struct server *server, const char *option, ...) {
    char path[128];
    snprintf(path, sizeof(path), "%s/server.log", server->folder);
    unlink(path);
    va_list more;
    va_start(more, option);
    server_spawn(server, option, more);
    va_end(more);
    server_wait_ready(server);
}

void server_kill(struct server *server) {
    kill(server->pid, SIGKILL);
    ck_assert_int_eq(waitpid(server->pid, NULL, 0), server->pid);
}

void server_pause(const struct server *server) {
    int status = 0;
    ck_assert_int_eq(kill(server->pid, SIGSTOP), 0);
    ck_assert_int_eq(waitpid(server->pid, &status, WUNTRACED), server->pid);
    ck_assert(WIFSTOPPED(status));
}

void server_resume(const struct server *server) {
    ck_assert_int_eq(kill(server->pid, SIGCONT), 0);
}

bool server_has(const struct server *server, const char *name) {
    char path[128];
    snprintf(path, sizeof(path), "%s/%s", server->folder, name);
    return access(path, F_OK) == 0;
}

void server_remove_folder(const char *folder) {
    static const char *const patterns[] = {"log/*",
                                           "log",
                                           "log.old/*",
                                           "log.old",
                                           "server.log",
                                           "socket",
                                           "dump.snapshot",
                                           "dump.rdb",
                                           "dump.rdb.id",
                                           "dump.rdb.aof.id",
                                           "tarn-owner",
                                           "divergence/*",
                                           "divergence",
                                           "cluster/*",
                                           "cluster",
                                           "temp-*",
                                           "undo/former-*/*/*",
                                           "undo/former-*/*",
                                           "undo/*",
                                           "undo",
                                           "cold/*",
                                           "cold",
                                           "clock-status",
                                           "undo-status",
                                           "compression-used",
                                           "*rescue-*",
                                           "sync-in-progress"};
    char path[128];
    for (size_t i = 0; i < sizeof(patterns) / sizeof(patterns[0]); i++) {
        snprintf(path, sizeof(path), "%s/%s", folder, patterns[i]);
        glob_t found;
        bool has_any = glob(path, 0, NULL, &found) == 0;
        for (size_t j = 0; has_any && j < found.gl_pathc; j++) {
            remove(found.gl_pathv[j]);
        }
        if (has_any) {
            globfree(&found);
        }
    }
    ck_assert_msg(rmdir(folder) == 0, "the server left files in %s", folder);
}

bool server_has_temporary(const struct server *server) {
    char pattern[128];
    glob_t found;
    snprintf(pattern, sizeof(pattern), "%s/temp-*", server->folder);
    bool has_any = glob(pattern, 0, NULL, &found) == 0;
    if (has_any) {
        globfree(&found);
    }
    return has_any;
}

void server_expect_end(struct server *server) {
    int status = 0;
    ck_assert_int_eq(waitpid(server->pid, &status, 0), server->pid);
    ck_assert_msg(WIFEXITED(status) && WEXITSTATUS(status) == 0, "the server ended with status %x",
                  (unsigned)status);
    ck_assert_msg(!server_has_temporary(server), "unfinished files are left in %s", server->folder);
    server_remove_folder(server->folder);
}

void server_stop(struct server *server) {
    kill(server->pid, SIGTERM);
    server_expect_end(server);
}

void reply_text_append(struct reply_text *text, const char *bytes, size_t length) {
    size_t room = sizeof(text->bytes) - 1 - text->length;
    size_t taken = length < room ? length : room;
    memcpy(text->bytes + text->length, bytes, taken);
    text->length += taken;
    text->bytes[text->length] = '\0';
}

void client_receive(const redisContext *client, char *bytes, size_t length) {
    while (length > 0) {
        ssize_t got = recv(client->fd, bytes, length, 0);
        bool is_late = got < 0 && errno == EINTR; /* This process was stopped for a while. */
        ck_assert_msg(got > 0 || is_late, "no reply: %s", got == 0 ? "closed" : strerror(errno));
        bytes += is_late ? 0 : got;
        length -= is_late ? 0 : (size_t)got;
    }
}

void client_receive_line(const redisContext *client, char *line, size_t size) {
    for (size_t length = 0; length + 1 < size;) {
        char *next = line + length;
        const ssize_t seen = recv(client->fd, next, size - 1 - length, MSG_PEEK);
        if (seen < 0 && errno == EINTR) {
            continue;
        }
        ck_assert_msg(seen > 0, "no reply: %s", seen == 0 ? "closed" : strerror(errno));
        const char *end = memchr(next, '\n', (size_t)seen);
        const size_t taken = (size_t)(end == NULL ? seen : end + 1 - next);
        client_receive(client, next, taken);
        length += taken;
        if (end != NULL && length >= 2 && line[length - 2] == '\r') {
            line[length - 2] = '\0';
            return;
        }
    }
    ck_abort_msg("a line is too long");
}

void client_read_into(const redisContext *client, struct reply_text *text) {
    char line[SERVER_REPLY_TEXT_BYTES];
    client_receive_line(client, line, sizeof(line));
    long count = strtol(line + 1, NULL, 10);
    if (line[0] == '_' || (strchr("$*", line[0]) != NULL && count < 0)) {
        reply_text_append(text, "nil", 3);
    } else if (line[0] == '$' || line[0] == '=') {
        char *bytes = malloc((size_t)count + 2);
        client_receive(client, bytes, (size_t)count + 2);
        reply_text_append(text, bytes, (size_t)count);
        free(bytes);
    } else if (strchr("*%~>", line[0]) != NULL) {
        const char *brackets = line[0] == '%' ? "{}" : "[]";
        reply_text_append(text, ">", line[0] == '>' ? 1 : 0);
        reply_text_append(text, brackets, 1);
        for (long i = 0; i < (line[0] == '%' ? 2 * count : count); i++) {
            reply_text_append(text, " ", i == 0 ? 0 : 1);
            client_read_into(client, text);
        }
        reply_text_append(text, brackets + 1, 1);
    } else {
        reply_text_append(text, line, strlen(line));
    }
}

struct reply_text client_read(redisContext *client) {
    struct reply_text text = {.length = 0};
    client_read_into(client, &text);
    return text;
}

void client_send(redisContext *client, const char *command) {
    char *copy = strdup(command);
    const char *words[SERVER_ARGUMENTS_MAX];
    int count = 0;
    char *save = NULL;
    for (char *word = strtok_r(copy, " ", &save); word != NULL; word = strtok_r(NULL, " ", &save)) {
        words[count++] = word;
    }
    ck_assert_int_eq(redisAppendCommandArgv(client, count, words, NULL), REDIS_OK);
    int done = 0;
    while (done == 0) {
        ck_assert_int_eq(redisBufferWrite(client, &done), REDIS_OK);
    }
    free(copy);
}

struct reply_text client_ask(redisContext *client, const char *command) {
    client_send(client, command);
    return client_read(client);
}

struct reply_text client_ask_with(redisContext *client, const char *command, size_t length) {
    size_t start = strlen(command) + 1;
    char *whole = malloc(start + length + 1);
    ck_assert_ptr_nonnull(whole);
    memcpy(whole, command, start);
    whole[start - 1] = ' ';
    memset(whole + start, 'x', length);
    whole[start + length] = '\0';
    struct reply_text text = client_ask(client, whole);
    free(whole);
    return text;
}

void expect_quiet(redisContext *client) {
    struct pollfd ready = {.fd = client->fd, .events = POLLIN};
    ck_assert_msg(poll(&ready, 1, 50) == 0, "something came unexpected");
}

void expect_soon_with(struct patience patience, redisContext *client, const char *wanted,
                      const char *command) {
    struct reply_text got;
    for (;;) {
        got = client_ask(client, command);
        if (strcmp(got.bytes, wanted) == 0) {
            return;
        }
        patience_wait(&patience, "%s: got '%s', not '%s'", command, got.bytes, wanted);
    }
}

Suite *server_suite(const char *name, const TTest *const *tests, size_t count) {
    Suite *suite = suite_create(name);
    TCase *tcase = tcase_create(name);
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    for (size_t i = 0; i < count; i++) {
        tcase_add_loop_test(tcase, tests[i], SERVER_WORKER_OPTIONS_FROM,
                            (int)UNIT_COUNT(server_worker_options));
    }
    suite_add_tcase(suite, tcase);
    return suite;
}
