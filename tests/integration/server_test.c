/* The process: how it starts, what signals do, and with which code it ends. */
#define _GNU_SOURCE 1 /* pipe2 */

#include "tests/integration/process.h"

#include <sys/un.h>
#include <sysexits.h>

START_TEST(a_start_says_what_tools_wait_for) {
    struct server server = server_start(server_worker_options[_i], NULL);
    char pid[32];
    snprintf(pid, sizeof(pid), "PID: %d", (int)server.pid);
    server_expect_log(&server, pid);
    server_expect_log(&server, "Server initialized");
    server_expect_log(&server, "Ready to accept connections tcp");
    server_expect_log(&server, "Ready to accept connections unix");
    server_stop(&server);
}
END_TEST

/* A server without a log file, and with this standard output and error; -1 closes one. */
static struct server start_with_outputs(int output, int error) {
    const int targets[] = {STDOUT_FILENO, STDERR_FILENO};
    const int given[] = {output, error};
    int kept[2];
    for (size_t i = 0; i < 2; i++) {
        kept[i] = fcntl(targets[i], F_DUPFD_CLOEXEC, 10);
        ck_assert_int_ge(kept[i], 0);
        if (given[i] == -1) {
            close(targets[i]);
        } else {
            dup2(given[i], targets[i]);
        }
    }
    struct server server = server_start("--logfile \"\"", NULL);
    for (size_t i = 0; i < 2; i++) {
        dup2(kept[i], targets[i]);
        close(kept[i]);
    }
    return server;
}

START_TEST(without_a_log_file_a_start_is_told_on_standard_output_and_nothing_on_standard_error) {
    int output[2];
    int error[2];
    ck_assert_int_eq(pipe2(output, O_CLOEXEC), 0);
    ck_assert_int_eq(pipe2(error, O_CLOEXEC | O_NONBLOCK), 0);
    struct server server = start_with_outputs(output[1], error[1]);
    char text[16384] = "";
    size_t length = 0;
    while (strstr(text, "Ready to accept connections tcp") == NULL) {
        struct pollfd ready = {.fd = output[0], .events = POLLIN};
        ck_assert_int_eq(poll(&ready, 1, SERVER_PATIENCE_SECONDS * 1000), 1);
        ssize_t got = read(output[0], text + length, sizeof(text) - 1 - length);
        ck_assert_int_gt(got, 0);
        length += (size_t)got;
        text[length] = '\0';
    }
    ck_assert_int_eq(read(error[0], text, sizeof(text)), -1);
    ck_assert_int_eq(errno, EAGAIN);
    /* Tools that have read this go away. */
    close(output[0]);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET k v");
    EXPECT(client, "+OK", "SAVE");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(started_without_standard_output_and_error_it_writes_no_line_into_its_data) {
    struct server server = start_with_outputs(-1, -1);
    char path[64];
    char target[64];
    for (int fd = STDOUT_FILENO; fd <= STDERR_FILENO; fd++) {
        snprintf(path, sizeof(path), "/proc/%d/fd/%d", (int)server.pid, fd);
        ssize_t length = readlink(path, target, sizeof(target) - 1);
        ck_assert_int_gt(length, 0);
        target[length] = '\0';
        ck_assert_str_eq(target, "/dev/null");
    }
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET k v");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(the_unix_socket_serves_and_goes_with_the_server) {
    struct server server = server_start(server_worker_options[_i], "--unixsocketperm 700", NULL);
    char path[128];
    snprintf(path, sizeof(path), "%s/socket", server.folder);
    redisContext *client = redisConnectUnix(path);
    ck_assert_int_eq(client->err, 0);
    EXPECT(client, "+PONG", "PING");
    EXPECT_PART(client, "listener1:name=unix,bind=", "INFO server");
    redisFree(client);
    kill(server.pid, SIGTERM);
    int status = 0;
    ck_assert_int_eq(waitpid(server.pid, &status, 0), server.pid);
    ck_assert(!file_exists(server.folder, "socket"));
    server_remove_folder(server.folder);
}
END_TEST

START_TEST(sigint_ends_it_like_sigterm_with_clients_connected) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *clients[5];
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        clients[i] = server_connect(&server);
        EXPECT(clients[i], "+OK", "SET k v");
    }
    kill(server.pid, SIGINT);
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        expect_closed(clients[i]);
        redisFree(clients[i]);
    }
    server_stop(&server); /* Its code must be 0 all the same. */
}
END_TEST

START_TEST(the_pid_file_is_there_while_it_runs) {
    char folder[UNIT_FOLDER_BYTES];
    char option[128];
    unit_folder_make(folder);
    snprintf(option, sizeof(option), "--pidfile %s/pid", folder);
    struct server server = server_start(server_worker_options[_i], option, NULL);
    char text[32];
    file_read(folder, "pid", text, sizeof(text));
    ck_assert_int_eq(atol(text), (int)server.pid);
    server_stop(&server);
    ck_assert(!file_exists(folder, "pid"));
    rmdir(folder);
}
END_TEST

START_TEST(what_has_a_relative_path_goes_with_the_server_wherever_dir_is_then) {
    char folder[UNIT_FOLDER_BYTES];
    unit_folder_make(folder);
    file_write(folder, "s", "another server's");
    struct server server =
        server_start(server_worker_options[_i], "--unixsocket s", "--pidfile pid",
                     "--enable-protected-configs yes", "--save \"\"", NULL);
    ck_assert(server_has(&server, "s") && server_has(&server, "pid"));
    redisContext *client = server_connect(&server);
    char command[128];
    snprintf(command, sizeof(command), "CONFIG SET dir %s", folder);
    EXPECT(client, "+OK", command);
    redisFree(client);
    server_stop(&server); /* Nothing is left in its folder. */
    ck_assert(file_exists(folder, "s"));
    file_remove(folder, "s");
    ck_assert_msg(rmdir(folder) == 0, "the server left files in %s", folder);
}
END_TEST

START_TEST(a_wrong_line_of_the_config_file_is_named) {
    char folder[UNIT_FOLDER_BYTES];
    char path[128];
    unit_folder_make(folder);
    file_write(folder, "conf", "port 7000\n\nmaxmemory-policy nothing\n");
    snprintf(path, sizeof(path), "%s/conf", folder);
    struct process_end end = process_run(path, NULL);
    process_expect(&end, EX_CONFIG, "maxmemory-policy nothing");
    process_expect(&end, EX_CONFIG, "line 3");
    process_expect(&end, EX_CONFIG, path);
    process_expect(&end, EX_CONFIG, "*** FATAL CONFIG FILE ERROR");
    end = process_run(path, "--check-config", NULL);
    process_expect(&end, EX_CONFIG, "line 3");
    file_write(folder, "conf", "port 7000\nmaxmemory-policy allkeys-lru\n");
    end = process_run(path, "--check-config", NULL);
    process_expect(&end, EX_OK, "valid");
    file_remove(folder, "conf");
    rmdir(folder);
}
END_TEST

START_TEST(help_version_and_the_default_config_are_told) {
    struct process_end end = process_run("--help", NULL);
    process_expect(&end, EX_OK, "--check-config");
    end = process_run("--version", NULL);
    process_expect(&end, EX_OK, "64 bits");
    /* As scripts read redis-server's: the third word, the first number, one line. */
    ck_assert_int_eq(strncmp(end.output, "Redis server v=8.4.0 sha=", 25), 0);
    process_expect(&end, EX_OK, "tarn-server " PACKAGE_VERSION " (");
    ck_assert_ptr_eq(strchr(end.output, '\n'), end.output + strlen(end.output) - 1);
    end = process_run("--print-config", NULL);
    process_expect(&end, EX_OK, "\nport 6379\n");
    end = process_run("--print-man", NULL);
    process_expect(&end, EX_OK, ".B port 6379");
}
END_TEST

START_TEST(a_port_in_use_ends_the_start_and_leaves_nothing) {
    struct server server = server_start(server_worker_options[_i], NULL);
    char folder[UNIT_FOLDER_BYTES];
    char port[16];
    char pidfile[128];
    unit_folder_make(folder);
    snprintf(port, sizeof(port), "%d", server.port);
    snprintf(pidfile, sizeof(pidfile), "%s/pid", folder);
    struct process_end end =
        process_run("--port", port, "--pidfile", pidfile, "--dir", folder, NULL);
    process_expect(&end, EX_UNAVAILABLE, "Failed listening on port");
    ck_assert(strstr(end.output, "Ready to accept") == NULL);
    ck_assert_msg(rmdir(folder) == 0, "the start that failed left files");
    server_stop(&server);
}
END_TEST

static void expect_served(const char *socket) {
    redisContext *client = redisConnectUnix(socket);
    ck_assert_msg(client->err == 0, "connect: %s", client->errstr);
    EXPECT(client, "+PONG", "PING");
    redisFree(client);
}

START_TEST(a_second_start_leaves_the_first_its_socket_and_pid_file) {
    char folder[UNIT_FOLDER_BYTES];
    char option[128];
    unit_folder_make(folder);
    snprintf(option, sizeof(option), "--pidfile %s/pid", folder);
    struct server server = server_start(server_worker_options[_i], option, NULL);
    char socket[128];
    char pidfile[128];
    snprintf(socket, sizeof(socket), "%s/socket", server.folder);
    snprintf(pidfile, sizeof(pidfile), "%s/pid", folder);
    struct process_end end = process_run("--port", "0", "--unixsocket", socket, "--pidfile",
                                         pidfile, "--dir", server.folder, NULL);
    process_expect(&end, EX_UNAVAILABLE, "is in use by another server");
    expect_served(socket);
    /* In a folder of its own nothing but the socket is in its way. */
    end = process_run("--port", "0", "--unixsocket", socket, "--pidfile", pidfile, "--dir", folder,
                      NULL);
    process_expect(&end, EX_UNAVAILABLE, "Failed opening Unix socket");
    expect_served(socket);
    char text[32];
    file_read(folder, "pid", text, sizeof(text));
    ck_assert_int_eq(atol(text), (int)server.pid);
    server_stop(&server);
    ck_assert_msg(rmdir(folder) == 0, "the start that failed left files");
}
END_TEST

START_TEST(a_start_after_a_crash_takes_its_socket_s_place) {
    struct server server = server_start(server_worker_options[_i], NULL);
    char socket[128];
    snprintf(socket, sizeof(socket), "%s/socket", server.folder);
    server_kill(&server);
    ck_assert(file_exists(server.folder, "socket"));
    server_restart(&server, server_worker_options[_i], NULL);
    expect_served(socket);
    server_stop(&server);
}
END_TEST

START_TEST(what_cannot_work_has_its_exit_code) {
    struct process_end end = process_run("--port", "0", NULL);
    process_expect(&end, EX_CONFIG, "not listen anywhere");
    end = process_run("--port", "0", "--logfile", "/no/such/folder/log", NULL);
    process_expect(&end, EX_CANTCREAT, "/no/such/folder/log");
    end = process_run("--port", "0", "--unixsocket", "/no/such/folder/socket", NULL);
    process_expect(&end, EX_UNAVAILABLE, "Unix socket");
}
END_TEST

START_TEST(a_log_file_without_a_folder_stands_in_dir) {
    struct server server = server_start("--logfile server.log", server_worker_options[_i], NULL);
    server_expect_log(&server, "Tarn is starting");
    server_stop(&server);
}
END_TEST

START_TEST(sighup_opens_the_log_anew_and_reads_the_config_again) {
    char folder[UNIT_FOLDER_BYTES];
    char path[128];
    unit_folder_make(folder);
    file_write(folder, "conf", "maxmemory 16mb\nloglevel notice\n");
    snprintf(path, sizeof(path), "--include %s/conf", folder);
    struct server server = server_start(path, server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "[maxmemory 16777216]", "CONFIG GET maxmemory");
    EXPECT(client, "+OK", "SET k v");

    char log[128];
    char moved[128];
    snprintf(log, sizeof(log), "%s/server.log", server.folder);
    snprintf(moved, sizeof(moved), "%s/moved", server.folder);
    ck_assert_int_eq(rename(log, moved), 0);
    file_write(folder, "conf", "maxmemory 32mb\nloglevel notice\ndatabases 3\n");
    kill(server.pid, SIGHUP);
    expect_soon(client, "[maxmemory 33554432]", "CONFIG GET maxmemory");
    EXPECT(client, "v", "GET k");
    server_expect_log(&server, "SIGHUP");
    server_expect_log(&server, "databases"); /* which needs a restart */

    file_write(folder, "conf", "maxmemory 3mb\nno-such-option 1\n");
    kill(server.pid, SIGHUP);
    server_expect_log(&server, "stays as it was");
    char *text = server_log(&server);
    ck_assert_ptr_nonnull(strstr(text, ">>> 'no-such-option 1'"));
    ck_assert_ptr_null(strstr(text, "FATAL"));
    free(text);
    EXPECT(client, "[maxmemory 33554432]", "CONFIG GET maxmemory");
    redisFree(client);
    file_remove(server.folder, "moved");
    server_stop(&server);
    file_remove(folder, "conf");
    rmdir(folder);
}
END_TEST

/* A service manager's socket in a folder of its own. */
struct manager {
    int fd;
    char folder[UNIT_FOLDER_BYTES];
    struct sockaddr_un address;
};

static struct manager manager_new(void) {
    struct manager manager = {.address = {.sun_family = AF_UNIX}};
    unit_folder_make(manager.folder);
    snprintf(manager.address.sun_path, sizeof(manager.address.sun_path), "%s/notify",
             manager.folder);
    manager.fd = socket(AF_UNIX, SOCK_DGRAM, 0);
    ck_assert_int_eq(bind(manager.fd, (struct sockaddr *)&manager.address, sizeof(manager.address)),
                     0);
    return manager;
}

static void manager_expect(const struct manager *manager, const char *part) {
    char text[512];
    struct pollfd ready = {.fd = manager->fd, .events = POLLIN};
    ck_assert_int_eq(poll(&ready, 1, SERVER_PATIENCE_SECONDS * 1000), 1);
    ssize_t length = recv(manager->fd, text, sizeof(text) - 1, 0);
    ck_assert_int_gt(length, 0);
    text[length] = '\0';
    ck_assert_msg(strstr(text, part) != NULL, "'%s' without %s", text, part);
}

static void manager_free(const struct manager *manager) {
    close(manager->fd);
    unlink(manager->address.sun_path);
    rmdir(manager->folder);
}

START_TEST(a_service_manager_is_told_of_start_reload_and_end) {
    struct manager manager = manager_new();
    setenv("NOTIFY_SOCKET", manager.address.sun_path, 1);
    struct server server = server_start(server_worker_options[_i], "--supervised systemd", NULL);
    unsetenv("NOTIFY_SOCKET");
    manager_expect(&manager, "READY=1");
    kill(server.pid, SIGHUP);
    manager_expect(&manager, "RELOADING=1");
    manager_expect(&manager, "READY=1");
    kill(server.pid, SIGTERM);
    manager_expect(&manager, "STOPPING=1");
    server_stop(&server);
    manager_free(&manager);
}
END_TEST

/* A redis.conf of a distribution says so much, and nothing of `supervised`. */
START_TEST(a_service_stays_in_the_foreground_and_logs_where_it_can) {
    struct manager manager = manager_new();
    struct server server = {.port = server_free_port()};
    char conf[128];
    char log[128];
    char port[16];
    char text[4096];
    unit_folder_make(server.folder);
    file_write(server.folder, "conf",
               "daemonize yes\nlogfile /none/redis.log\npidfile /none/redis.pid\n");
    snprintf(conf, sizeof(conf), "%s/conf", server.folder);
    snprintf(log, sizeof(log), "%s/server.log", server.folder);
    snprintf(port, sizeof(port), "%d", server.port);
    server.pid = fork();
    if (server.pid == 0) {
        char pid[16];
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        snprintf(pid, sizeof(pid), "%d", (int)getpid());
        setenv("SYSTEMD_EXEC_PID", pid, 1);
        setenv("NOTIFY_SOCKET", manager.address.sun_path, 1);
        dup2(open(log, O_WRONLY | O_CREAT | O_APPEND, 0600), STDOUT_FILENO);
        execl(getenv("TARN_SERVER"), "tarn-server", conf, "--port", port, "--dir", server.folder,
              server_worker_options[_i], (char *)NULL);
        _exit(127);
    }
    manager_expect(&manager, "READY=1");
    ck_assert_int_eq(waitpid(server.pid, NULL, WNOHANG), 0);
    server_expect_log(&server, "daemonize has no effect");
    server_expect_log(&server,
                      "Can't open the log file /none/redis.log: No such file or directory. "
                      "Logging to standard output instead.");
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "CONFIG SET loglevel notice timeout 7");
    EXPECT(client, "+OK", "CONFIG REWRITE");
    redisFree(client);
    file_read(server.folder, "conf", text, sizeof(text));
    ck_assert_ptr_nonnull(strstr(text, "\nlogfile \"/none/redis.log\"\n"));
    file_remove(server.folder, "conf");
    server_stop(&server);
    manager_free(&manager);
}
END_TEST

START_TEST(a_log_file_that_cannot_be_written_is_told_before_the_server_goes_to_the_background) {
    struct process_end end = process_run("--daemonize", "yes", "--logfile", "/none/x", NULL);
    process_expect(&end, EX_CANTCREAT,
                   "Can't open the log file /none/x: No such file or directory");
}
END_TEST

/* Of /proc/PID/status; -1 on a system that does not tell. */
static int allows_huge_pages(const struct server *server) {
    char path[64];
    char line[256];
    int allows = -1;
    snprintf(path, sizeof(path), "/proc/%d/status", (int)server->pid);
    FILE *status = fopen(path, "r");
    ck_assert_ptr_nonnull(status);
    while (fgets(line, sizeof(line), status) != NULL &&
           sscanf(line, "THP_enabled: %d", &allows) != 1) {
    }
    fclose(status);
    return allows;
}

START_TEST(huge_pages_are_for_those_who_ask) {
    struct server server = server_start(NULL);
    ck_assert_int_ne(allows_huge_pages(&server), 1);
    server_stop(&server);
    server = server_start("--disable-thp no", NULL);
    ck_assert_int_ne(allows_huge_pages(&server), 0);
    server_stop(&server);
}
END_TEST

START_TEST(a_daemon_goes_on_without_its_parent) {
    char folder[UNIT_FOLDER_BYTES];
    char option[6][128];
    unit_folder_make(folder);
    int port = server_free_port();
    snprintf(option[0], sizeof(option[0]), "%d", port);
    snprintf(option[1], sizeof(option[1]), "%s/pid", folder);
    snprintf(option[2], sizeof(option[2]), "%s/server.log", folder);
    struct process_end end = process_run("--port", option[0], "--pidfile", option[1], "--logfile",
                                         option[2], "--dir", folder, "--daemonize", "yes", NULL);
    ck_assert_int_eq(end.code, EX_OK);
    struct server server = {.port = port};
    ck_assert_str_eq(end.output, "");
    ck_assert(file_exists(folder, "pid"));
    redisContext *client = server_connect(&server);
    EXPECT(client, "+PONG", "PING");
    client_send(client, "SHUTDOWN NOSAVE");
    expect_closed(client);
    redisFree(client);
    memcpy(server.folder, folder, sizeof(folder));
    server_expect_log(&server, "ready to exit"); /* The last line comes after the pid file goes. */
    ck_assert(!file_exists(folder, "pid"));
    server_remove_folder(folder);
}
END_TEST

/* The second failure comes late, after the server has opened its port and written its pid file. */
START_TEST(a_daemon_that_fails_to_start_returns_the_reason_and_its_exit_code) {
    struct server server = server_start(server_worker_options[_i], nullptr);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET key value");
    redisFree(client);
    char port[16];
    char folder[UNIT_FOLDER_BYTES];
    snprintf(port, sizeof(port), "%d", server.port);
    unit_folder_make(folder);
    struct process_end end = process_run("--port", port, "--dir", folder, "--pidfile", "pid",
                                         "--daemonize", "yes", "--loglevel", "nothing", nullptr);
    process_expect(&end, EX_UNAVAILABLE, "Address already in use");
    server_stop(&server);
    file_write(folder, "dump.rdb", "REDIS0011 and no more");
    end = process_run("--port", port, "--dir", folder, "--pidfile", "pid", "--daemonize", "yes",
                      "--save", "", nullptr);
    process_expect(&end, EX_SOFTWARE, "dump.rdb");
    file_remove(folder, "dump.rdb");
    ck_assert_int_eq(rmdir(folder), 0);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_start_says_what_tools_wait_for,
        the_unix_socket_serves_and_goes_with_the_server,
        sigint_ends_it_like_sigterm_with_clients_connected,
        the_pid_file_is_there_while_it_runs,
        what_has_a_relative_path_goes_with_the_server_wherever_dir_is_then,
        a_port_in_use_ends_the_start_and_leaves_nothing,
        a_second_start_leaves_the_first_its_socket_and_pid_file,
        a_start_after_a_crash_takes_its_socket_s_place,
        a_log_file_without_a_folder_stands_in_dir,
        sighup_opens_the_log_anew_and_reads_the_config_again,
        a_service_manager_is_told_of_start_reload_and_end,
        a_service_stays_in_the_foreground_and_logs_where_it_can,
        a_log_file_that_cannot_be_written_is_told_before_the_server_goes_to_the_background,
    };
    const TTest *processes[] = {
        without_a_log_file_a_start_is_told_on_standard_output_and_nothing_on_standard_error,
        started_without_standard_output_and_error_it_writes_no_line_into_its_data,
        huge_pages_are_for_those_who_ask,
        a_wrong_line_of_the_config_file_is_named,
        help_version_and_the_default_config_are_told,
        what_cannot_work_has_its_exit_code,
        a_daemon_goes_on_without_its_parent,
        a_daemon_that_fails_to_start_returns_the_reason_and_its_exit_code,
    };
    Suite *suite = server_suite("server", tests, UNIT_COUNT(tests));
    TCase *tcase = tcase_create("processes");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    for (size_t i = 0; i < UNIT_COUNT(processes); i++) {
        tcase_add_test(tcase, processes[i]);
    }
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
