/* SHUTDOWN: what ends the server, and what does not. */
#include "tests/integration/injection.h"
#include "tests/integration/server.h"

#include <sys/stat.h>

/* The server has ended by itself, with code 0. */
static void expect_ended(struct server *server) {
    int status = -1;
    ck_assert_int_eq(waitpid(server->pid, &status, 0), server->pid);
    ck_assert_int_eq(status, 0);
    server_remove_folder(server->folder);
}

START_TEST(shutdown_closes_all_connections_without_a_reply) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    redisContext *other = server_connect(&server);
    EXPECT(other, "+OK", "SET k v");
    client_send(client, "SHUTDOWN");
    expect_closed(client);
    expect_closed(other);
    redisFree(client);
    redisFree(other);
    expect_ended(&server);
}
END_TEST

START_TEST(every_way_to_ask_for_the_end_is_understood) {
    static const char *const commands[] = {"SHUTDOWN NOSAVE", "shutdown now force nosave",
                                           "SHUTDOWN SAVE FORCE"};
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        struct server server = server_start(server_worker_options[_i], NULL);
        redisContext *client = server_connect(&server);
        client_send(client, commands[i]);
        expect_closed(client);
        redisFree(client);
        expect_ended(&server);
    }
}
END_TEST

START_TEST(what_follows_a_shutdown_in_the_pipeline_does_not_run) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    redisContext *listener = server_connect(&server);
    EXPECT(listener, "[subscribe c :1]", "SUBSCRIBE c");
    const char pipeline[] = "SHUTDOWN NOSAVE\r\nPUBLISH c late\r\n";
    ck_assert_int_eq(write(client->fd, pipeline, sizeof(pipeline) - 1), sizeof(pipeline) - 1);
    char bytes[16];
    ck_assert_int_le(recv(listener->fd, bytes, sizeof(bytes), 0), 0);
    redisFree(client);
    redisFree(listener);
    expect_ended(&server);
}
END_TEST

START_TEST(a_wrong_shutdown_changes_nothing) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "-ERR syntax error", "SHUTDOWN NOSAVE SAVE");
    EXPECT(client, "-ERR syntax error", "SHUTDOWN ABORT NOW");
    EXPECT(client, "-ERR syntax error", "SHUTDOWN later");
    EXPECT(client, "-ERR No shutdown in progress.", "SHUTDOWN ABORT");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "-ERR Command not allowed inside a transaction", "SHUTDOWN NOSAVE");
    EXPECT(client, "-EXECABORT Transaction discarded because of previous errors.", "EXEC");
    EXPECT(client, "+PONG", "PING");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* A folder of this name stands where the snapshot's file would be renamed to. */
static void block_snapshot(const struct server *server, bool is_blocked) {
    char path[128];
    snprintf(path, sizeof(path), "%s/dump.snapshot", server->folder);
    ck_assert_int_eq(is_blocked ? mkdir(path, 0700) : rmdir(path), 0);
}

START_TEST(a_shutdown_that_cannot_save_is_refused_unless_it_is_forced) {
    struct server server = server_start(server_worker_options[_i], "--save 3600 1", NULL);
    redisContext *client = server_connect(&server);
    block_snapshot(&server, true);
    EXPECT(client, "-ERR Errors trying to SHUTDOWN. Check logs.", "SHUTDOWN");
    EXPECT(client, "-ERR Errors trying to SHUTDOWN. Check logs.", "SHUTDOWN SAVE");
    server_expect_log(&server, "can't exit");
    client_send(client, "SHUTDOWN FORCE");
    expect_closed(client);
    redisFree(client);
    block_snapshot(&server, false);
    expect_ended(&server);
}
END_TEST

START_TEST(a_shutdown_without_a_snapshot_needs_none) {
    struct server server = server_start(server_worker_options[_i], "--save 3600 1", NULL);
    redisContext *client = server_connect(&server);
    block_snapshot(&server, true);
    client_send(client, "SHUTDOWN NOSAVE");
    expect_closed(client);
    redisFree(client);
    block_snapshot(&server, false);
    expect_ended(&server);
}
END_TEST

/* Writes go on afterwards, also those that a CLIENT PAUSE of before still holds for a while. */
START_TEST(a_signal_that_cannot_save_does_not_end_the_server) {
    struct server server = server_start(server_worker_options[_i],
                                        "--save 3600 1 --stop-writes-on-bgsave-error no", NULL);
    redisContext *client = server_connect(&server);
    redisContext *writer = server_connect(&server);
    block_snapshot(&server, true);
    EXPECT(client, "+OK", "CLIENT PAUSE 400 WRITE");
    kill(server.pid, SIGTERM);
    client_send(writer, "SET key value");
    eventually_part(client_ask(client, "INFO persistence").bytes, "rdb_last_bgsave_status:err");
    EXPECT_NEXT(writer, "+OK");
    EXPECT(client, "value", "GET key");
    server_expect_log(&server, "can't exit");
    block_snapshot(&server, false);
    redisFree(writer);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* Unless that was done before anybody could end it: then it is tried again. */
START_TEST(the_end_does_not_wait_for_a_snapshot_that_is_under_way) {
    bool is_given_up = false;
    for (int i = 0; !is_given_up; i++) {
        ck_assert_int_lt(i, 20);
        struct server server =
            server_start(server_worker_options[_i], "--appendonly no --save 3600 1000000",
                         "--enable-debug-command yes", NULL);
        redisContext *client = server_connect(&server);
        EXPECT(client, "+OK", "DEBUG POPULATE 300000 key 200");
        client_send(client, "BGSAVE");
        client_send(client, "SHUTDOWN");
        EXPECT_NEXT(client, "+Background saving started");
        expect_closed(client);
        redisFree(client);
        int status = -1;
        ck_assert_int_eq(waitpid(server.pid, &status, 0), server.pid);
        ck_assert_int_eq(status, 0);
        char *text = server_log(&server);
        is_given_up = strstr(text, "Background saving error: Operation canceled") != NULL;
        free(text);
        server_restart(&server, server_worker_options[_i], "--appendonly no --save", NULL);
        client = server_connect(&server);
        EXPECT(client, ":300000", "DBSIZE");
        redisFree(client);
        server_stop(&server);
    }
}
END_TEST

/* Unless the snapshot was done before, though perhaps not its RDB file: then it is tried again. */
START_TEST(a_second_sigint_does_not_wait_for_the_last_snapshot) {
    bool is_saved = true;
    for (int i = 0; is_saved; i++) {
        int status = 0;
        ck_assert_int_lt(i, 20);
        struct server server =
            server_start(server_worker_options[_i], "--appendonly no --save 3600 1000000",
                         "--enable-debug-command yes", NULL);
        redisContext *client = server_connect(&server);
        EXPECT(client, "+OK", "SET key value");
        EXPECT(client, "+OK", "SAVE");
        EXPECT(client, "+OK", "DEBUG POPULATE 300000 key 200");
        redisFree(client);
        kill(server.pid, SIGINT);
        server_expect_log(&server, "Saving the final snapshot");
        kill(server.pid, SIGINT);
        ck_assert_int_eq(waitpid(server.pid, &status, 0), server.pid);
        ck_assert(WIFEXITED(status));
        if (status != 0) {
            ck_assert_int_eq(WEXITSTATUS(status), 1);
            server_expect_log(&server, "You insist");
        }
        server_restart(&server, server_worker_options[_i], "--appendonly no --save", NULL);
        client = server_connect(&server);
        struct reply_text keys = client_ask(client, "DBSIZE");
        is_saved = strcmp(keys.bytes, ":300001") == 0;
        ck_assert_msg(is_saved || (status != 0 && strcmp(keys.bytes, ":1") == 0),
                      "with status %x, %s keys were saved", (unsigned)status, keys.bytes);
        EXPECT(client, "value", "GET key");
        redisFree(client);
        server_stop(&server);
    }
}
END_TEST

/* What was acknowledged before the end is in the last snapshot, though there is no log. */
START_TEST(no_write_is_acknowledged_behind_the_last_snapshot) {
    struct server server =
        server_start(server_worker_options[_i], "--appendonly no --save 3600 1000",
                     "--enable-debug-command yes", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "DEBUG POPULATE 100000 key 200");
    long acknowledged = 0;
    kill(server.pid, SIGTERM);
    for (;;) {
        redisReply *reply = redisCommand(client, "INCR counter");
        if (reply == NULL) {
            break;
        }
        ck_assert_int_eq(reply->type, REDIS_REPLY_INTEGER);
        acknowledged = (long)reply->integer;
        freeReplyObject(reply);
    }
    redisFree(client);
    int status = -1;
    ck_assert_int_eq(waitpid(server.pid, &status, 0), server.pid);
    ck_assert_int_eq(status, 0);
    server_restart(&server, server_worker_options[_i], "--appendonly no --save", NULL);
    client = server_connect(&server);
    char wanted[32];
    snprintf(wanted, sizeof(wanted), "%ld", acknowledged);
    EXPECT(client, acknowledged == 0 ? "nil" : wanted, "GET counter");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* Starts an endless script on a server that has the key "key". */
static struct server start_looping(const char *workers, const char *options, const char *script) {
    struct server server =
        server_start(workers, "--shutdown-timeout 0 --busy-reply-threshold 10", options, NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET key value");
    client_send(client, script);
    server_expect_log(&server, "runs for too long");
    redisFree(client);
    return server;
}

/* Waits for the exit, and checks that a restart finds the key unchanged. */
static void expect_key_survives(struct server *server, int exit_code, const char *options) {
    int status = 0;
    eventually(waitpid(server->pid, &status, WNOHANG) == server->pid);
    ck_assert(WIFEXITED(status));
    ck_assert_int_eq(WEXITSTATUS(status), exit_code);
    injection_heal_disk(server);
    server_restart(server, options, NULL);
    redisContext *client = server_connect(server);
    EXPECT(client, "value", "GET key");
    redisFree(client);
    server_stop(server);
}

/* Starts a server without a WAL whose syncs hang, and which has the unsaved key "key". */
static struct server start_unsaved(const char *workers) {
    struct server server = server_start(workers, "--shutdown-timeout 0 --appendonly no", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET key value");
    redisFree(client);
    injection_of(&server)->calls[INJECTION_SYNC].stall = true;
    return server;
}

/* The script runs until the server's wall clock jumps ahead. TIME would stand still in a script. */
#define WRITE_AND_WAIT                                                                             \
    "EVAL redis.call('SET','other',1)"                                                             \
    "local\tfunction\tnow()return\tredis.call('INFO','server'):match('usec:(%d+)')/1e6\tend\t"     \
    "local\tt=now()repeat\tuntil\tnow()>t+3600 1 other"

/* The servers wait concurrently, to save time. */
START_TEST(a_stuck_shutdown_keeps_waiting_while_memory_has_the_only_copy) {
    injection_begin();
    const char *workers = server_worker_options[_i];
    struct server asked = start_unsaved(workers);
    redisContext *clients[] = {server_connect(&asked), server_connect(&asked)};
    client_send(clients[0], "SHUTDOWN");
    eventually_int(injection_of(&asked)->calls[INJECTION_SYNC].waiting, >=, 1);
    client_send(clients[1], "SHUTDOWN");
    struct server signaled = start_unsaved(workers);
    kill(signaled.pid, SIGTERM);
    struct server scripting = start_looping(workers, "--appendonly no", WRITE_AND_WAIT);
    kill(scripting.pid, SIGTERM);

    server_expect_log(&signaled, "the disk is not responding. Waiting up to");
    server_expect_log(&scripting, "does not finish. Waiting up to");
    ck_assert_uint_eq(server_log_count(&asked, "no progress"), 0);
    injection_of(&scripting)->clock_offset_seconds = 7200;
    injection_heal_disk(&signaled);
    injection_heal_disk(&asked);
    expect_key_survives(&scripting, 0, "--appendonly no");
    expect_key_survives(&signaled, 0, "--appendonly no");
    expect_key_survives(&asked, 0, "--appendonly no");
    redisFree(clients[0]);
    redisFree(clients[1]);
}
END_TEST

/* The servers wait concurrently, to save time. */
START_TEST(sigterm_ends_a_server_with_an_endless_script_or_a_hung_disk) {
    injection_begin();
    const char *workers = server_worker_options[_i];
    struct server hung = server_start(workers, "--shutdown-timeout 0", NULL);
    redisContext *client = server_connect(&hung);
    EXPECT(client, "+OK", "SET key value");
    redisFree(client);
    injection_of(&hung)->includes_server_log = true;
    injection_hang_disk(&hung);
    kill(hung.pid, SIGTERM);
    struct server reading =
        start_looping(workers, "--appendonly no --save 3600 1", "EVAL repeat\tuntil\tfalse 0");
    kill(reading.pid, SIGTERM);
    expect_key_survives(&reading, 0, "--appendonly no");
    expect_key_survives(&hung, 1, NULL);
}
END_TEST

START_TEST(sigterm_saves_nothing_of_an_endless_script_that_has_written) {
    injection_begin();
    struct server server =
        start_looping(server_worker_options[_i], NULL,
                      "EVAL redis.call('DEL','key')\trepeat\tuntil\tfalse 1 key");
    kill(server.pid, SIGTERM);
    server_expect_log(&server, "Shutdown has made no progress");
    expect_key_survives(&server, 1, NULL);
}
END_TEST

/* The syncs take longer than the limit together, but not individually. */
START_TEST(sigterm_waits_for_a_slow_disk) {
    injection_begin();
    struct server server = server_start(server_worker_options[_i], "--shutdown-timeout 0", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET key value");
    redisFree(client);
    injection_of(&server)->calls[INJECTION_SYNC].delay_us = 1500000;
    kill(server.pid, SIGTERM);
    expect_key_survives(&server, 0, NULL);
}
END_TEST

START_TEST(shutdown_nosave_gives_up_a_stuck_final_snapshot) {
    injection_begin();
    struct server server = start_unsaved(server_worker_options[_i]);
    redisContext *client = server_connect(&server);
    kill(server.pid, SIGTERM);
    eventually_int(injection_of(&server)->calls[INJECTION_SYNC].waiting, >=, 1);
    client_send(client, "SHUTDOWN NOSAVE");
    server_expect_log(&server, "Exiting now");
    redisFree(client);
    server_kill(&server);
    injection_heal_disk(&server);
    server_restart(&server, "--appendonly no", NULL); /* This removes the unfinished snapshot. */
    server_stop(&server);
}
END_TEST

START_TEST(sigterm_does_not_wait_for_a_script_if_there_is_no_final_snapshot) {
    injection_begin();
    struct server server =
        start_looping(server_worker_options[_i], "--appendonly no --shutdown-on-sigterm nosave",
                      "EVAL redis.call('DEL','key')\trepeat\tuntil\tfalse 1 key");
    kill(server.pid, SIGTERM);
    server_expect_log(&server, "Exiting now");
    server_kill(&server);
    server_remove_folder(server.folder);
}
END_TEST

START_TEST(sigterm_ends_a_server_whose_disk_hangs_while_it_loads) {
    injection_begin();
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET key value");
    redisFree(client);
    server_kill(&server);
    struct injection *faults = injection_of(&server);
    snprintf(faults->path_part, sizeof(faults->path_part), "/log/");
    faults->calls[INJECTION_READ].stall = true;
    server_launch_in_place(&server, server_worker_options[_i], "--shutdown-timeout 0", NULL);
    eventually_int(faults->calls[INJECTION_READ].waiting, >=, 1);
    kill(server.pid, SIGTERM);
    expect_key_survives(&server, 1, NULL);
}
END_TEST

/* Applies faults to the server log alone, and returns those of its writes. */
static struct cold_disk_calls *server_log_writes(const struct server *server) {
    struct injection *faults = injection_of(server);
    snprintf(faults->path_part, sizeof(faults->path_part), "server.log");
    faults->includes_server_log = true;
    return &faults->calls[INJECTION_WRITE];
}

START_TEST(an_immediate_exit_waits_for_a_slow_server_log) {
    injection_begin();
    struct server server =
        start_looping(server_worker_options[_i], NULL, "EVAL repeat\tuntil\tfalse 0");
    server_log_writes(&server)->delay_us = 300000;
    redisContext *client = server_connect(&server);
    client_send(client, "SHUTDOWN NOSAVE");
    eventually(waitpid(server.pid, NULL, WNOHANG) == server.pid);
    ck_assert_uint_eq(server_log_count(&server, "exiting now"), 1);
    redisFree(client);
    server_remove_folder(server.folder);
}
END_TEST

START_TEST(a_crash_ends_the_process_although_the_server_log_hangs) {
    injection_begin();
    struct server server = server_start(server_worker_options[_i], NULL);
    server_log_writes(&server)->stall = true;
    kill(server.pid, SIGABRT);
    int status = 0;
    eventually(waitpid(server.pid, &status, WNOHANG) == server.pid);
    ck_assert(WIFSIGNALED(status));
    server_remove_folder(server.folder);
}
END_TEST

/* With the argument "slow", runs the slower cases instead. */
int main(int argc, char **argv) {
    const TTest *slow[] = {
        sigterm_saves_nothing_of_an_endless_script_that_has_written,
        sigterm_waits_for_a_slow_disk,
        shutdown_nosave_gives_up_a_stuck_final_snapshot,
        sigterm_does_not_wait_for_a_script_if_there_is_no_final_snapshot,
        a_crash_ends_the_process_although_the_server_log_hangs,
        sigterm_ends_a_server_whose_disk_hangs_while_it_loads,
    };
    if (argc > 1 && strcmp(argv[1], "slow") == 0) {
        return unit_run(server_suite("shutdown", slow, UNIT_COUNT(slow)));
    }
    const TTest *tests[] = {
        shutdown_closes_all_connections_without_a_reply,
        every_way_to_ask_for_the_end_is_understood,
        what_follows_a_shutdown_in_the_pipeline_does_not_run,
        a_wrong_shutdown_changes_nothing,
        a_shutdown_that_cannot_save_is_refused_unless_it_is_forced,
        a_shutdown_without_a_snapshot_needs_none,
        a_signal_that_cannot_save_does_not_end_the_server,
        the_end_does_not_wait_for_a_snapshot_that_is_under_way,
        a_second_sigint_does_not_wait_for_the_last_snapshot,
        no_write_is_acknowledged_behind_the_last_snapshot,
        sigterm_ends_a_server_with_an_endless_script_or_a_hung_disk,
        a_stuck_shutdown_keeps_waiting_while_memory_has_the_only_copy,
        an_immediate_exit_waits_for_a_slow_server_log,
    };
    return unit_run(server_suite("shutdown", tests, UNIT_COUNT(tests)));
}
