/* CONFIG: what changes at run time takes effect at once, in all workers, or not at all. */
#include "base/io/processors.h"
#include "node/config/config.h"
#include "tests/integration/process.h"

#include <sys/stat.h>
#include <sysexits.h>

START_TEST(a_set_that_fails_changes_nothing) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client,
           "-ERR CONFIG SET failed (possibly related to argument 'timeout') - argument must "
           "be between 0 and 2147483647 inclusive",
           "CONFIG SET maxmemory 5mb timeout -1");
    EXPECT(client, "[maxmemory 0]", "CONFIG GET maxmemory");
    EXPECT(client, "+OK", "CONFIG SET maxmemory 5mb timeout 7");
    EXPECT(client, "[timeout 7 maxmemory 5242880]", "CONFIG GET maxmemory timeout");
    EXPECT(client, "-ERR syntax error", "CONFIG SET maxmemory 5mb timeout");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(another_port_is_listened_on_at_once) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    struct server moved = server;
    char command[64];
    moved.port = server_free_port();
    snprintf(command, sizeof(command), "CONFIG SET port %d", moved.port);
    EXPECT(client, "+OK", command);
    redisContext *other = server_connect(&moved);
    EXPECT(other, "+PONG", "PING");
    EXPECT(client, "+PONG", "PING"); /* who is connected stays so */
    redisContext *late = server_try_connect(&server);
    ck_assert_int_ne(late->err, 0);
    redisFree(late);

    char path[128];
    snprintf(path, sizeof(path), "%s/socket", server.folder);
    redisContext *local = redisConnectUnix(path);
    EXPECT(local, "+PONG", "PING");
    redisFree(local);
    redisFree(other);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_port_in_use_is_refused_and_the_old_one_stays) {
    struct server server = server_start(server_worker_options[_i], NULL);
    struct server other = server_start(NULL, NULL);
    redisContext *client = server_connect(&server);
    char command[64];
    snprintf(command, sizeof(command), "CONFIG SET port %d", other.port);
    EXPECT(client,
           "-ERR CONFIG SET failed (possibly related to argument 'port') - Unable to listen on "
           "this port. Check server logs.",
           command);
    char wanted[64];
    snprintf(wanted, sizeof(wanted), "[port %d]", server.port);
    EXPECT(client, wanted, "CONFIG GET port");
    redisContext *late = server_connect(&server);
    EXPECT(late, "+PONG", "PING");
    redisFree(late);
    redisFree(client);
    server_stop(&other);
    server_stop(&server);
}
END_TEST

START_TEST(a_new_password_holds_for_who_comes_next) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "CONFIG SET requirepass secret");
    EXPECT(client, "+PONG", "PING");
    redisContext *late = server_connect(&server);
    EXPECT(late, "-NOAUTH Authentication required.", "PING");
    EXPECT(late, "+OK", "AUTH secret");
    EXPECT(late, "[requirepass secret]", "CONFIG GET requirepass");
    EXPECT(late, "+OK", "CONFIG SET slowlog-log-slower-than 0");
    EXPECT(late, "+OK", "CONFIG SET requirepass hidden");
    struct reply_text log = client_ask(late, "SLOWLOG GET 10");
    ck_assert_msg(strstr(log.bytes, "hidden") == NULL, "the slow log shows it: %s", log.bytes);
    ck_assert_ptr_nonnull(strstr(log.bytes, "requirepass (redacted)"));
    redisFree(late);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_password_whose_hash_is_known_lets_clients_in) {
    struct server server = server_start(
        server_worker_options[_i],
        "--user default on " /* SHA-256 of "secret" */
        "#2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b ~* &* +@all",
        NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "-NOAUTH Authentication required.", "PING");
    EXPECT(client, "-WRONGPASS invalid username-password pair or user is disabled.", "AUTH other");
    EXPECT(client, "+OK", "AUTH default secret");
    EXPECT(client, "[requirepass ]", "CONFIG GET requirepass user");
    EXPECT(client, "+OK", "CONFIG SET requirepass other");
    redisContext *late = server_connect(&server);
    EXPECT(late, "-WRONGPASS invalid username-password pair or user is disabled.", "AUTH secret");
    EXPECT(late, "+OK", "AUTH other");
    redisFree(late);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* What points at a text that is gone shows as a wrong password, or to the address sanitizer. */
START_TEST(a_text_may_be_set_to_what_it_is) {
    static const char *const texts[] = {
        "masteruser somebody",
        "masterauth hidden",
        "replica-announce-ip 127.0.0.2",
        "bind-source-addr 127.0.0.1",
        "bind 127.0.0.1",
        "dbfilename other.rdb",
        "dbfilename dump.rdb",
        "proc-title-template {title}",
        "cluster-secret hidden",
        "cluster-announce-ip 127.0.0.3",
        "cluster-announce-hostname host",
        "cluster-announce-human-nodename node",
        "availability-zone zone",
        "requirepass secret",
    };
    struct server server =
        server_start(server_worker_options[_i], "--enable-protected-configs yes", NULL);
    redisContext *client = server_connect(&server);
    for (size_t i = 0; i < 2 * UNIT_COUNT(texts); i++) {
        char command[128];
        snprintf(command, sizeof(command), "CONFIG SET %s", texts[i / 2]);
        EXPECT(client, "+OK", command);
    }
    redisContext *late[8]; /* what they bring takes the place of what is gone */
    for (size_t i = 0; i < UNIT_COUNT(late); i++) {
        late[i] = server_connect(&server);
        EXPECT(late[i], "+OK", "AUTH secret");
    }
    for (size_t i = 0; i < UNIT_COUNT(late); i++) {
        redisFree(late[i]);
    }
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(maxclients_holds_for_who_comes_next) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "CONFIG SET maxclients 1");
    redisContext *late = server_connect(&server);
    EXPECT_NEXT(late, "-ERR max number of clients reached");
    redisFree(late);
    EXPECT(client, "+OK", "CONFIG SET maxclients 2");
    late = server_connect(&server);
    EXPECT(late, "+PONG", "PING");
    redisFree(late);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(each_worker_measures_as_the_options_say) {
    /* On a busy machine any command can be slow by the default threshold. */
    struct server server =
        server_start(server_worker_options[_i], "--slowlog-log-slower-than 1000000000",
                     "--slow-wait-threshold -1", NULL);
    redisContext *clients[3]; /* one for each worker */
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        clients[i] = server_connect(&server);
    }
    EXPECT(clients[0], "+OK", "CONFIG SET latency-tracking no");
    EXPECT(clients[0], "+OK", "CONFIG RESETSTAT");
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        EXPECT(clients[i], "nil", "GET missing");
    }
    EXPECT(clients[0], "[]", "LATENCY HISTOGRAM get");
    EXPECT(clients[0], "+OK", "CONFIG SET latency-tracking yes slowlog-log-slower-than 0");
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        EXPECT(clients[i], "nil", "GET missing");
    }
    EXPECT_PART(clients[0], "[get [calls :6 histogram_usec [:", "LATENCY HISTOGRAM get");
    EXPECT(clients[0], ":5", "SLOWLOG LEN");
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        redisFree(clients[i]);
    }
    server_stop(&server);
}
END_TEST

START_TEST(keyspace_events_begin_with_the_option) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    redisContext *listener = server_connect(&server);
    EXPECT(listener, "[subscribe __keyevent@0__:set :1]", "SUBSCRIBE __keyevent@0__:set");
    EXPECT(client, "+OK", "SET before v");
    EXPECT(client, "+OK", "CONFIG SET notify-keyspace-events KEA");
    EXPECT(client, "+OK", "SET after v");
    EXPECT_NEXT(listener, "[message __keyevent@0__:set after]");
    redisFree(listener);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* In a folder that has the file "conf". */
static struct server start_with_file(const char *folder, const char *workers) {
    struct server server = {.port = server_free_port()};
    char path[128];
    char port[16];
    snprintf(server.folder, sizeof(server.folder), "%s", folder);
    snprintf(path, sizeof(path), "%s/conf", folder);
    snprintf(port, sizeof(port), "%d", server.port);
    server.pid = fork();
    if (server.pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        execl(getenv("TARN_SERVER"), "tarn-server", path, "--port", port, "--dir", folder,
              "--logfile", "server.log", workers, (char *)NULL);
        _exit(127);
    }
    server_wait_ready(&server);
    return server;
}

static void end_without_saving(const struct server *server, redisContext *client) {
    client_send(client, "SHUTDOWN NOSAVE");
    expect_closed(client);
    redisFree(client);
    int status = 0;
    ck_assert_int_eq(waitpid(server->pid, &status, 0), server->pid);
    ck_assert_int_eq(status, 0);
}

START_TEST(a_rewrite_keeps_what_was_set_for_the_next_start) {
    char folder[UNIT_FOLDER_BYTES];
    char text[4096];
    char path[128];
    unit_folder_make(folder);
    file_write(folder, "conf", "# mine\nmaxmemory 10mb\n");
    struct server server = start_with_file(folder, server_worker_options[_i]);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "CONFIG SET maxmemory 30mb hz 20");
    EXPECT(client, "+OK", "CONFIG REWRITE");
    end_without_saving(&server, client);
    file_read(folder, "conf", text, sizeof(text));
    ck_assert_ptr_nonnull(strstr(text, "# mine\nmaxmemory 30mb\n"));
    ck_assert_ptr_nonnull(strstr(text, "\nhz 20\n"));
    snprintf(path, sizeof(path), "%s/conf", folder);
    struct process_end end = process_run(path, "--check-config", NULL);
    process_expect(&end, 0, "valid");
    file_remove(folder, "conf");
    server_remove_folder(folder);
}
END_TEST

START_TEST(workers_auto_starts_one_for_each_core) {
    struct server server = server_start("--workers auto", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "[workers auto]", "CONFIG GET workers");
    redisReply *reply = redisCommand(client, "INFO workers");
    uint32_t count = 0;
    for (const char *at = reply->str; (at = strstr(at + 1, "\nworker")) != NULL;) {
        count++;
    }
    ck_assert_uint_eq(count, processors_count() < 64 ? processors_count() : 64);
    freeReplyObject(reply);
    redisFree(client);
    server_stop(&server);
    struct process_end end = process_run("--workers", "all", "--check-config", NULL);
    process_expect(&end, EX_CONFIG, "or auto");
}
END_TEST

/* Users with quotes in their rules, and with more rules than other lines may have words. */
START_TEST(a_rewrite_keeps_the_users_for_the_next_start) {
    char folder[UNIT_FOLDER_BYTES];
    char line[128];
    unit_folder_make(folder);
    file_write(folder, "packaged", "user old on nopass\n");
    snprintf(line, sizeof(line), "user ann on >a\ninclude %s/packaged\n", folder);
    file_write(folder, "conf", line);
    struct server server = start_with_file(folder, server_worker_options[_i]);
    redisContext *client = server_connect(&server);
    EXPECT(client, ":1", "ACL DELUSER old");
    EXPECT(client, "+OK", "ACL SETUSER b\"ob on >b ~it's ~\\* (+get ~\"x)");
    for (int i = 0; i <= CONFIG_LINE_WORDS_MAX; i++) {
        snprintf(line, sizeof(line), "ACL SETUSER ann ~%d", i);
        EXPECT(client, "+OK", line);
    }
    struct reply_text before = client_ask(client, "ACL LIST");
    EXPECT(client, "+OK", "CONFIG REWRITE");
    end_without_saving(&server, client);
    server = start_with_file(folder, server_worker_options[_i]);
    client = server_connect(&server);
    EXPECT(client, before.bytes, "ACL LIST");
    end_without_saving(&server, client);
    file_remove(folder, "packaged");
    file_remove(folder, "conf");
    server_remove_folder(folder);
}
END_TEST

START_TEST(a_reload_follows_the_lines_of_users_and_requirepass) {
    char folder[UNIT_FOLDER_BYTES];
    unit_folder_make(folder);
    file_write(folder, "conf", "user ann on >a\n");
    struct server server = start_with_file(folder, server_worker_options[_i]);
    redisContext *client = server_connect(&server);
    redisContext *ann = server_connect(&server);
    EXPECT(client, "+PONG", "PING"); /* Accepted before the password, it needs no AUTH. */
    EXPECT(ann, "+OK", "AUTH ann a");
    file_write(folder, "conf", "requirepass x\nuser default on >x +@all\n");
    ck_assert_int_eq(kill(server.pid, SIGHUP), 0);
    expect_closed(ann);
    file_write(folder, "conf", "user default on >x +@all\n");
    ck_assert_int_eq(kill(server.pid, SIGHUP), 0);
    expect_soon(client, "[requirepass ]", "CONFIG GET requirepass");
    EXPECT_PART(client, "-WRONGPASS", "AUTH default other");
    redisFree(ann);
    end_without_saving(&server, client);
    file_remove(folder, "conf");
    server_remove_folder(folder);
}
END_TEST

START_TEST(a_maxmemory_below_the_overhead_is_neither_reloaded_nor_written) {
    char folder[UNIT_FOLDER_BYTES];
    unit_folder_make(folder);
    file_write(folder, "conf", "maxmemory 100mb\nmaxmemory-policy allkeys-lru\n");
    struct server server = start_with_file(folder, server_worker_options[_i]);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET key value");
    file_write(folder, "conf", "maxmemory 200\nmaxmemory-policy allkeys-lru\nhz 20\n");
    ck_assert_int_eq(kill(server.pid, SIGHUP), 0);
    server_expect_log(&server, "maxmemory is only 200 bytes");
    EXPECT(client, "[hz 10]", "CONFIG GET hz");
    EXPECT(client, "[maxmemory 104857600]", "CONFIG GET maxmemory");
    EXPECT(client, "value", "GET key");
    EXPECT(client, "+OK", "CONFIG SET maxmemory 1");
    EXPECT_PART(client, "could not start", "CONFIG REWRITE");
    end_without_saving(&server, client);
    file_remove(folder, "conf");
    server_remove_folder(folder);
}
END_TEST

/* As Sentinel promotes: the packaged file, which is included, still names the old primary. */
START_TEST(a_server_that_was_promoted_stays_a_primary) {
    char folder[UNIT_FOLDER_BYTES];
    char line[128];
    unit_folder_make(folder);
    file_write(folder, "packaged", "replicaof 127.0.0.1 1\n");
    snprintf(line, sizeof(line), "include %s/packaged\n", folder);
    file_write(folder, "conf", line);
    for (int starts = 0; starts < 2; starts++) {
        struct server server = start_with_file(folder, server_worker_options[_i]);
        redisContext *client = server_connect(&server);
        EXPECT_PART(client, starts == 0 ? "[slave " : "[master ", "ROLE");
        EXPECT(client, "+OK", "REPLICAOF NO ONE");
        EXPECT(client, "+OK", "CONFIG REWRITE");
        end_without_saving(&server, client);
    }
    file_remove(folder, "conf");
    file_remove(folder, "packaged");
    server_remove_folder(folder);
}
END_TEST

START_TEST(a_check_refuses_what_a_start_refuses) {
    static const struct {
        const char *options[3][2];
        const char *reason;
    } refused[] = {
        {{{"--logfile", "/none/x"}}, "logfile: '/none/x' cannot be created or written: No such"},
        {{{"--logfile", "/"}}, "logfile: '/' cannot be created or written: Is a directory"},
        {{{"--unixsocket", "none/x"}},
         "unixsocket: 'none/x' cannot be created or written: No such"},
        {{{"--unixsocket", "/etc/passwd"}}, "unixsocket: '/etc/passwd' cannot be created"},
        {{{"--bind", "192.0.2.1"}}, "bind: cannot listen on '192.0.2.1'"},
        {{{"--port", "0"}}, "leave nothing to listen on"},
        {{{"--port", "60000"}, {"--cluster-enabled", "yes"}}, "port: 60000 is too high"},
        {{{"--port", "16666"}, {"--cluster-port", "16666"}, {"--cluster-enabled", "yes"}},
         "cluster-port: 16666 is already used as a client port"},
    };
    char folder[UNIT_FOLDER_BYTES];
    for (size_t i = 0; i < UNIT_COUNT(refused); i++) {
        const char *words[] = {"--hz", "10", "--hz", "10", "--hz", "10"};
        for (size_t j = 0; j < 3 && refused[i].options[j][0] != NULL; j++) {
            words[2 * j] = refused[i].options[j][0];
            words[2 * j + 1] = refused[i].options[j][1];
        }
        unit_folder_make(folder);
        struct process_end end = process_run("--dir", folder, words[0], words[1], words[2],
                                             words[3], words[4], words[5], "--check-config", NULL);
        process_expect(&end, EX_CONFIG, refused[i].reason);
        ck_assert_msg(rmdir(folder) == 0, "the check has made something");
        ck_assert_int_eq(mkdir(folder, 0700), 0);
        end = process_run("--dir", folder, words[0], words[1], words[2], words[3], words[4],
                          words[5], NULL);
        ck_assert_int_ne(end.code, 0);
        server_remove_folder(folder);
    }
    unit_folder_make(folder);
    struct process_end end =
        process_run("--dir", folder, "--pidfile", "/none/x", "--check-config", NULL);
    process_expect(&end, 0, "pidfile: '/none/x' cannot be created or written");
    char log[UNIT_FOLDER_BYTES + 8];
    snprintf(log, sizeof(log), "%s/log", folder);
    ck_assert_int_eq(mkdir(log, 0700), 0);
    file_write(log, "production.log", "of an application\n");
    end = process_run("--dir", folder, "--check-config", NULL);
    process_expect(&end, 0, "The configuration is valid");
    file_remove(log, "production.log");
    ck_assert_int_eq(rmdir(log), 0);
    ck_assert_int_eq(rmdir(folder), 0);
}
END_TEST

START_TEST(the_configuration_that_results_is_printed) {
    char folder[UNIT_FOLDER_BYTES];
    char path[128];
    unit_folder_make(folder);
    file_write(folder, "conf", "maxmemory 1gb\nrequirepass s3cr\nrename-command FLUSHALL \"\"\n");
    snprintf(path, sizeof(path), "%s/conf", folder);
    struct process_end end = process_run("--print-config", path, "--hz", "20", NULL);
    process_expect(&end, 0, "\n# Default: 0\nmaxmemory 1gb\n");
    process_expect(&end, 0, "\n# Default: 10\nhz 20\n");
    process_expect(&end, 0, "\nport 6379\n");
    process_expect(&end, 0, "\nrequirepass\n");
    process_expect(&end, 0, "\nrename-command \"FLUSHALL\" \"\"\n");
    ck_assert_ptr_null(strstr(end.output, "s3cr"));
    file_write(folder, "conf", "cluster-peers 127.0.0.1:1\ncluster-peers 127.0.0.1:2\n");
    end = process_run("--print-config", path, NULL);
    process_expect(&end, 0, "WARNING: The option 'cluster-peers' is repeated");
    file_write(folder, "conf", "cluster-peers 127.0.0.1:1\n");
    end = process_run("--print-config", path, "--cluster-peers", "127.0.0.1:2", NULL);
    process_expect(&end, 0, "\ncluster-peers ");
    ck_assert_ptr_null(strstr(end.output, "is repeated"));
    file_remove(folder, "conf");
    ck_assert_int_eq(rmdir(folder), 0);
}
END_TEST

START_TEST(resetstat_starts_the_counters_anew) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "nil", "GET missing");
    EXPECT(client, "-ERR syntax error", "SET a b FOO");
    EXPECT_PART(client, "errorstat_ERR:count=1", "INFO errorstats");
    EXPECT(client, "+OK", "CONFIG RESETSTAT");
    EXPECT_PART(client, "keyspace_misses:0", "INFO stats");
    EXPECT(client, "# Errorstats\r\n", "INFO errorstats");
    EXPECT_PART(client, "\ncmdstat_config|resetstat:calls=1,", "INFO commandstats");
    struct reply_text text = client_ask(client, "INFO commandstats");
    ck_assert(strstr(text.bytes, "cmdstat_get") == NULL);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(protected_options_need_leave) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(
        client,
        "-ERR CONFIG SET failed (possibly related to argument 'dir') - can't set protected config",
        "CONFIG SET dir /tmp");
    EXPECT(
        client,
        "-ERR CONFIG SET failed (possibly related to argument 'databases') - can't set immutable "
        "config",
        "CONFIG SET databases 3");
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_set_that_fails_changes_nothing,
        another_port_is_listened_on_at_once,
        a_port_in_use_is_refused_and_the_old_one_stays,
        a_new_password_holds_for_who_comes_next,
        a_password_whose_hash_is_known_lets_clients_in,
        a_text_may_be_set_to_what_it_is,
        maxclients_holds_for_who_comes_next,
        each_worker_measures_as_the_options_say,
        keyspace_events_begin_with_the_option,
        a_rewrite_keeps_what_was_set_for_the_next_start,
        workers_auto_starts_one_for_each_core,
        a_rewrite_keeps_the_users_for_the_next_start,
        a_reload_follows_the_lines_of_users_and_requirepass,
        a_maxmemory_below_the_overhead_is_neither_reloaded_nor_written,
        a_server_that_was_promoted_stays_a_primary,
        a_check_refuses_what_a_start_refuses,
        the_configuration_that_results_is_printed,
        resetstat_starts_the_counters_anew,
        protected_options_need_leave,
    };
    return unit_run(server_suite("config", tests, UNIT_COUNT(tests)));
}
