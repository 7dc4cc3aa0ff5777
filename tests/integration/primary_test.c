/* A primary and its replicas, which the test plays itself: see link.h. */
#include "node/snapshot/replication.h"
#include "tests/integration/link.h"
#include "tests/integration/threads.h"

#define KEYS "5000"
#define WRITER_KEYS 5000
#define DEBUGGABLE "--enable-debug-command yes"

/* ---- write load ---- */

/* Sends so many SETs in one go, and reads their answers. */
static void write_some(redisContext *client, int first, int count, size_t length) {
    char *value = memory_alloc(length + 1);
    memset(value, 'a' + first % 26, length);
    value[length] = '\0';
    for (int i = 0; i < count; i++) {
        redisAppendCommand(client, "SET key:%d %s", (first + i) % WRITER_KEYS, value);
    }
    memory_free(value);
    for (int i = 0; i < count; i++) {
        redisReply *reply = NULL;
        ck_assert_int_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
        ck_assert_msg(reply->type == REDIS_REPLY_STATUS, "%s", reply->str);
        freeReplyObject(reply);
    }
}

/* A process that writes until it is stopped. */
static pid_t writer_start(const struct server *server) {
    pid_t pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        redisContext *client = server_connect(server);
        for (int i = 0;; i += 16) {
            write_some(client, i, 16, 100);
        }
    }
    return pid;
}

static void writer_stop(pid_t pid) {
    kill(pid, SIGKILL);
    waitpid(pid, NULL, 0);
}

/* ---- figures ---- */

static uint64_t info_number(redisContext *client, const char *section, const char *field) {
    redisReply *reply = redisCommand(client, "INFO %s", section);
    char wanted[64];
    snprintf(wanted, sizeof(wanted), "\n%s:", field);
    const char *found = strstr(reply->str, wanted);
    ck_assert_msg(found != NULL, "INFO %s has no %s", section, field);
    uint64_t number = strtoull(found + strlen(wanted), NULL, 10);
    freeReplyObject(reply);
    return number;
}

static uint64_t memory_used(redisContext *client) {
    return info_number(client, "memory", "used_memory");
}

/* What the log's thread has not written yet goes soon. */
static void expect_memory_below(redisContext *client, uint64_t bytes_max) {
    eventually_int(memory_used(client), <=, bytes_max);
}

/* Leaves, and returns once the primary has noticed: until then it keeps the log for the link. */
static void leave(struct replica *replica, redisContext *client) {
    replica_disconnect(replica);
    eventually_int(info_number(client, "replication", "connected_slaves"), <=, 0);
}

static void listen_for(struct replica *replica, int64_t ms) {
    for (int64_t until_ms = replica_now_ms() + ms; replica_now_ms() < until_ms;) {
        replica_listen_on(replica, 10);
    }
}

/* ---- full and partial syncs ---- */

static void sync_under_load(const char *workers, const char *appendonly) {
    struct server server = server_start(DEBUGGABLE, workers, appendonly, NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "DEBUG POPULATE " KEYS " filled 100");
    pid_t writer = writer_start(&server);
    struct replica *replica = replica_new(1);
    replica_connect(replica, &server);
    replica_listen_until(replica, FOLLOWER_LOG);
    ck_assert_int_eq(replica_figures(replica).mode, PLAN_RESET);
    ck_assert_uint_eq(replica_figures(replica).images, SLOTS);
    listen_for(replica, 100);
    writer_stop(writer);
    replica_catch_up(replica, client);
    /* One that comes back goes on where it was. */
    replica_disconnect(replica);
    write_some(client, 7, 100, 10);
    EXPECT(client, "+OK", "SWAPDB 0 3");
    replica_connect(replica, &server);
    replica_catch_up(replica, client);
    ck_assert_int_eq(replica_figures(replica).mode, PLAN_GO_ON);
    ck_assert_uint_eq(replica_figures(replica).images, 0);
    ck_assert_uint_eq(replica->resets, 1);
    replica_free(replica);
    redisFree(client);
    server_stop(&server);
}

START_TEST(replica_is_synced_under_write_load_with_one_worker) {
    sync_under_load("--workers 1", "--appendonly yes");
}
END_TEST

START_TEST(replica_is_synced_under_write_load_with_three_workers) {
    sync_under_load("--workers 3", "--appendonly yes");
}
END_TEST

START_TEST(replica_is_synced_without_a_disk) {
    sync_under_load("--workers 3", "--appendonly no");
}
END_TEST

START_TEST(several_replicas_are_synced_at_once) {
    struct server server = server_start(DEBUGGABLE, "--workers 2", "--appendonly yes", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "DEBUG POPULATE " KEYS " filled 100");
    struct replica *replicas[3];
    for (unsigned char i = 0; i < 3; i++) {
        replicas[i] = replica_new(i);
        replica_connect(replicas[i], &server);
    }
    bool is_done = false;
    while (!is_done) {
        is_done = true;
        for (int i = 0; i < 3; i++) {
            ck_assert(replica_listen(replicas[i], 10, SIZE_MAX));
            is_done = is_done && follower_stage(replicas[i]->follower) == FOLLOWER_LOG;
        }
    }
    write_some(client, 0, 100, 10);
    for (int i = 0; i < 3; i++) {
        replica_catch_up(replicas[i], client);
        ck_assert_uint_eq(replica_figures(replicas[i]).images, SLOTS);
        replica_free(replicas[i]);
    }
    redisFree(client);
    server_stop(&server);
}
END_TEST

static void break_in_images(const char *appendonly) {
    struct server server = server_start(DEBUGGABLE, "--workers 2", appendonly, NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "DEBUG POPULATE " KEYS " filled 2000");
    struct replica *replica = replica_new(1);
    uint64_t images = 0;
    for (int breaks = 0; breaks < 3; breaks++) {
        replica_connect(replica, &server);
        while (replica_figures(replica).images == 0) {
            ck_assert(replica_listen(replica, 50, (size_t)16 * 1024));
        }
        ck_assert_int_eq(replica_figures(replica).mode, breaks == 0 ? PLAN_RESET : PLAN_GO_ON);
        images += replica_figures(replica).images;
        write_some(client, breaks, 1000, 10);
        replica_disconnect(replica);
    }
    ck_assert_uint_lt(images, SLOTS);
    replica_connect(replica, &server);
    replica_catch_up(replica, client);
    ck_assert_uint_eq(images + replica_figures(replica).images, SLOTS);
    ck_assert_uint_eq(replica->resets, 1);
    replica_free(replica);
    redisFree(client);
    server_stop(&server);
}

START_TEST(sync_that_breaks_goes_on_at_the_slots_that_are_missing) {
    break_in_images("--appendonly yes");
}
END_TEST

START_TEST(sync_that_breaks_goes_on_without_a_disk_too) {
    break_in_images("--appendonly no");
}
END_TEST

START_TEST(replica_that_is_too_far_behind_takes_the_slots_that_have_changed) {
    struct server server = server_start(DEBUGGABLE, "--appendonly yes", "--log-segment-size 1mb",
                                        "--repl-absent-log-size 0", "--repl-backlog-size 1", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "DEBUG POPULATE " KEYS " filled 100");
    struct replica *replica = replica_new(1);
    replica_connect(replica, &server);
    replica_catch_up(replica, client);
    leave(replica, client);
    for (int i = 0; i < 2; i++) {
        EXPECT(client, "+OK", "DEBUG POPULATE 10 {same}few 150000");
        EXPECT(client, "+OK", "DEBUG POPULATE 10 {other}few 150000");
        EXPECT(client, ":20",
               "DEL {same}few:0 {same}few:1 {same}few:2 {same}few:3 {same}few:4 "
               "{same}few:5 {same}few:6 {same}few:7 {same}few:8 {same}few:9 "
               "{other}few:0 {other}few:1 {other}few:2 {other}few:3 {other}few:4 "
               "{other}few:5 {other}few:6 {other}few:7 {other}few:8 {other}few:9");
    }
    EXPECT(client, "+OK", "SAVE");
    replica_connect(replica, &server);
    replica_catch_up(replica, client);
    ck_assert_int_eq(replica_figures(replica).mode, PLAN_CHANGED);
    ck_assert_uint_eq(replica_figures(replica).images, 2);
    replica_free(replica);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* What its log holds has not all been applied: the slots that it concerns have changed, too. */
START_TEST(replica_that_lags_knows_all_slots_that_have_changed) {
    struct server server = server_start(DEBUGGABLE, "--save", NULL);
    char replicaof[64];
    snprintf(replicaof, sizeof(replicaof), "--replicaof 127.0.0.1 %d", server.port);
    struct server second = server_start(DEBUGGABLE, "--appendonly yes", "--log-segment-size 1mb",
                                        "--repl-absent-log-size 0", "--repl-backlog-size 1",
                                        "--save", "--workers 1", replicaof, NULL);
    redisContext *client = server_connect(&server);
    redisContext *middle = server_connect(&second);
    EXPECT(client, "+OK", "DEBUG POPULATE " KEYS " filled 100");
    EXPECT(client, ":1", "WAIT 1 0");
    expect_soon(middle, ":" KEYS, "DBSIZE");
    struct replica *replica = replica_new(1);
    replica_connect(replica, &second);
    replica_catch_up(replica, client);
    leave(replica, middle);
    for (int i = 0; i < 2; i++) {
        EXPECT(client, "+OK", "DEBUG POPULATE 10 few 150000");
        EXPECT(client, ":10", "DEL few:0 few:1 few:2 few:3 few:4 few:5 few:6 few:7 few:8 few:9");
    }
    EXPECT(client, ":1", "WAIT 1 0");
    expect_soon(middle, ":" KEYS, "DBSIZE");
    EXPECT(middle, "+OK", "SAVE");
    replica_connect(replica, &second);
    client_send(middle, "DEBUG SLEEP 1");
    server_sleep_ms(100);
    EXPECT(client, "+OK", "DEBUG POPULATE 3000 late 1000");
    /* Unlike WAIT, a quorum waits for the replica's log alone. */
    EXPECT(client, "+OK", "CLIENT QUORUM WRITE 2 TIMEOUT 0");
    EXPECT(client, "+OK", "SET late 1");
    replica_catch_up(replica, client);
    EXPECT_NEXT(middle, "+OK");
    ck_assert_int_eq(replica_figures(replica).mode, PLAN_CHANGED);
    replica_free(replica);
    redisFree(middle);
    redisFree(client);
    server_stop(&second);
    server_stop(&server);
}
END_TEST

/* Only replicas keep old log on disk. */
#define TRIMMED "--log-direct yes --log-segment-size 1mb --undo-window 0"

START_TEST(log_is_kept_for_a_replica_that_is_away) {
    struct server server = server_start(DEBUGGABLE, "--appendonly yes", TRIMMED, NULL);
    redisContext *client = server_connect(&server);
    struct replica *replica = replica_new(1);
    replica_connect(replica, &server);
    replica_catch_up(replica, client);
    replica_disconnect(replica);
    for (int i = 0; i < 8; i++) {
        write_some(client, i, 1000, 1000);
    }
    EXPECT(client, "+OK", "SAVE");
    ck_assert_uint_gt(info_number(client, "persistence", "tarn_log_segments"), 4);
    replica_connect(replica, &server);
    replica_catch_up(replica, client);
    ck_assert_int_eq(replica_figures(replica).mode, PLAN_GO_ON);
    /* It has all: the log goes without a snapshot's help. */
    for (struct patience patience = PATIENCE_BUSY;
         info_number(client, "persistence", "tarn_log_segments") > 3;) {
        patience_wait(&patience, "old WAL segments are not deleted");
        ck_assert(replica_listen(replica, 50, SIZE_MAX));
    }
    replica_free(replica);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* Once it has come back, the log goes. */
START_TEST(log_is_kept_for_a_replica_that_is_away_while_the_primary_begins_anew) {
    static const char *const options[] = {DEBUGGABLE, "--appendonly yes", TRIMMED};
    struct server server = server_start(options[0], options[1], options[2], NULL);
    redisContext *client = server_connect(&server);
    struct replica *replica = replica_new(1);
    replica_connect(replica, &server);
    replica_catch_up(replica, client);
    replica_disconnect(replica);
    for (int i = 0; i < 8; i++) {
        write_some(client, i, 1000, 1000);
    }
    EXPECT(client, "+OK", "SAVE");
    redisFree(client);
    server_kill(&server);
    server_restart(&server, options[0], options[1], options[2], NULL);
    client = server_connect(&server);
    write_some(client, 8, 1000, 1000);
    EXPECT(client, "+OK", "SAVE");
    ck_assert_uint_gt(info_number(client, "persistence", "tarn_log_segments"), 4);
    replica_connect(replica, &server);
    replica_catch_up(replica, client);
    ck_assert_int_eq(replica_figures(replica).mode, PLAN_GO_ON);
    for (struct patience patience = PATIENCE_BUSY;
         info_number(client, "persistence", "tarn_log_segments") > 3;) {
        patience_wait(&patience, "old WAL segments are not deleted");
        ck_assert(replica_listen(replica, 50, SIZE_MAX));
    }
    replica_free(replica);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(log_is_not_kept_for_a_tool_that_read_it) {
    struct server server = server_start(DEBUGGABLE, "--appendonly yes", TRIMMED, NULL);
    redisContext *client = server_connect(&server);
    struct replica *tool = replica_new(0);
    replica_connect(tool, &server);
    replica_catch_up(tool, client);
    replica_disconnect(tool);
    for (int i = 0; i < 8; i++) {
        write_some(client, i, 1000, 1000);
    }
    EXPECT(client, "+OK", "SAVE");
    eventually_int(info_number(client, "persistence", "tarn_log_segments"), <=, 3);
    replica_free(tool);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* ---- memory ---- */

START_TEST(replica_that_reads_nothing_takes_no_memory) {
    struct server server = server_start(DEBUGGABLE, "--workers 2", "--appendonly yes", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "DEBUG POPULATE " KEYS " filled 4000");
    write_some(client, 0, 1000, 4000);
    uint64_t before = memory_used(client);
    struct replica *replica = replica_new(1);
    replica_connect(replica, &server);
    replica_say(replica);
    while (replica_figures(replica).images == 0) {
        ck_assert(replica_listen(replica, 50, (size_t)16 * 1024));
    }
    for (int i = 0; i < 15; i++) {
        write_some(client, 0, 1000, 4000);
    }
    expect_memory_below(client, before + (uint64_t)32 * 1024 * 1024);
    replica_catch_up(replica, client);
    replica_free(replica);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(log_in_memory_has_a_bound) {
    struct server server = server_start(DEBUGGABLE, "--appendonly no",
                                        "--client-output-buffer-limit replica 8mb 0 0", NULL);
    redisContext *client = server_connect(&server);
    write_some(client, 0, WRITER_KEYS, 1000);
    struct replica *replica = replica_new(1);
    replica_connect(replica, &server);
    replica_catch_up(replica, client);
    uint64_t before = memory_used(client);
    /* The sockets take some of it, some kernels' more than others'. */
    for (int i = 0; i < 40 || info_number(client, "replication", "connected_slaves") > 0; i++) {
        ck_assert_int_lt(i, 1000);
        write_some(client, i, 1000, 1000);
    }
    /* pacing: old records are dropped every 100 ms */
    expect_memory_below(client, before + (uint64_t)24 * 1024 * 1024);
    replica_expect_end(replica);
    server_expect_log(&server, "fallen behind the in-memory replication backlog");
    replica_connect(replica, &server);
    replica_catch_up(replica, client);
    ck_assert_int_eq(replica_figures(replica).mode, PLAN_CHANGED);
    replica_free(replica);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* What is appended may be written later. Whoever comes begins with what is written, which is not
 * too old as long as there is nothing younger to read. */
START_TEST(log_in_memory_reaches_back_from_what_is_written) {
    struct server server = server_start(DEBUGGABLE, "--appendonly no", "--save",
                                        "--client-output-buffer-limit replica 8mb 0 0", NULL);
    redisContext *client = server_connect(&server);
    struct replica *replica = replica_new(1);
    replica_connect(replica, &server);
    replica_catch_up(replica, client);
    replica_disconnect(replica);
    pid_t writer = thread_hold(&server, "log-writer");
    for (int i = 0; writer >= 0 && i < 5; i++) {
        write_some(client, i, 1000, 1000);
        server_sleep_ms(100); /* pacing: old records are dropped every 100 ms */
    }
    replica_connect(replica, &server);
    listen_for(replica, 200);
    if (writer >= 0) {
        thread_let_go(writer);
    }
    replica_catch_up(replica, client);
    replica_free(replica);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* ---- beside snapshots, and while the log is switched ---- */

START_TEST(snapshot_and_sync_are_taken_at_the_same_time) {
    struct server server = server_start(DEBUGGABLE, "--workers 2", "--appendonly yes", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "DEBUG POPULATE " KEYS " filled 4000");
    struct replica *replica = replica_new(1);
    replica_connect(replica, &server);
    while (replica_figures(replica).images == 0) {
        ck_assert(replica_listen(replica, 50, (size_t)16 * 1024));
    }
    /* The replica's turn is over between rounds, whether it reads or not. */
    EXPECT(client, "+OK", "SAVE");
    EXPECT(client, "+Background saving started", "BGSAVE");
    replica_catch_up(replica, client);
    ck_assert_uint_eq(replica_figures(replica).images, SLOTS);
    eventually_int(info_number(client, "persistence", "rdb_bgsave_in_progress"), ==, 0);
    ck_assert_uint_eq(info_number(client, "persistence", "rdb_saves"), 2);
    replica_free(replica);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(snapshot_without_appendonly_uses_the_log_of_the_replicas) {
    struct server server = server_start(DEBUGGABLE, "--appendonly no", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "DEBUG POPULATE " KEYS " filled 100");
    struct replica *replica = replica_new(1);
    replica_connect(replica, &server);
    replica_catch_up(replica, client);
    pid_t writer = writer_start(&server);
    EXPECT(client, "+OK", "SAVE");
    listen_for(replica, 50);
    writer_stop(writer);
    replica_catch_up(replica, client);
    ck_assert_uint_eq(replica->resets, 1);
    replica_free(replica);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The link ends with the log, and the replica goes on in the next one. */
START_TEST(replica_goes_on_when_the_log_is_switched_on_and_off) {
    struct server server = server_start(DEBUGGABLE, "--appendonly no", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "DEBUG POPULATE " KEYS " filled 100");
    struct replica *replica = replica_new(1);
    replica_connect(replica, &server);
    replica_catch_up(replica, client);
    static const char *const switches[] = {"CONFIG SET appendonly yes", "CONFIG SET appendonly no"};
    for (size_t i = 0; i < UNIT_COUNT(switches); i++) {
        EXPECT(client, "+OK", switches[i]);
        replica_expect_end(replica);
        write_some(client, 3, 10, 10);
        replica_connect(replica, &server);
        replica_catch_up(replica, client);
        ck_assert_int_ne(replica_figures(replica).mode, PLAN_RESET);
        ck_assert_uint_le(replica_figures(replica).images, 10);
    }
    replica_free(replica);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* ---- the link ---- */

START_TEST(link_of_a_silent_replica_ends) {
    struct server server = server_start(DEBUGGABLE, "--appendonly yes", NULL);
    redisContext *client = server_connect(&server);
    struct replica *replica = replica_new(1);
    replica_connect(replica, &server);
    replica_catch_up(replica, client);
    EXPECT(client, "+OK", "CONFIG SET repl-timeout 1");
    char bytes[4096];
    while (recv(replica->fd, bytes, sizeof(bytes), 0) > 0) {
    }
    server_expect_log(&server, "the replica did not respond");
    replica_free(replica);
    redisFree(client);
    server_stop(&server);
}
END_TEST

static void expect_unfed(const struct server *server, const redisContext *replica) {
    struct sockaddr_in address;
    socklen_t length = sizeof(address);
    char text[128];
    ck_assert_int_eq(getsockname(replica->fd, (struct sockaddr *)&address, &length), 0);
    snprintf(text, sizeof(text),
             ":%u closed: no append-only log became available for replication within repl-timeout",
             ntohs(address.sin_port));
    server_expect_log(server, text);
}

START_TEST(links_end_for_which_no_log_begins) {
    struct server server =
        server_start(DEBUGGABLE, "--appendonly no", "--save", "--repl-timeout 2", NULL);
    pid_t thread = thread_hold(&server, "saving");
    if (thread < 0) {
        server_stop(&server);
        return;
    }
    redisContext *tool = server_connect(&server);
    redisContext *replica = server_connect(&server);
    client_send(tool, "SYNC");
    EXPECT(replica, "+OK", "REPLCONF capa tarn-features=14");
    EXPECT_PART(replica, "+TARN", "REPLCONF tarn-link 1 00112233445566778899aabbccddeeff");
    char keepalive = 0;
    client_receive(tool, &keepalive, 1);
    ck_assert_int_eq(keepalive, '\n');
    expect_unfed(&server, tool);
    expect_unfed(&server, replica);
    thread_let_go(thread);
    redisFree(replica);
    redisFree(tool);
    server_stop(&server);
}
END_TEST

/* A partial sync never waits, so even a slow machine sends no line feed before its reply. */
START_TEST(role_has_no_offset_before_psync_which_gets_no_needless_line_feed) {
    struct server server = server_start("--appendonly yes", NULL);
    redisContext *client = server_connect(&server);
    redisContext *first = server_connect(&server);
    redisContext *second = server_connect(&server);
    EXPECT(client, "+OK", "SET key value");
    EXPECT(client, "[master :0 []]", "ROLE");
    ck_assert_ptr_null(strstr(client_ask(client, "INFO").bytes, "master_repl_offset:0"));
    client_send(first, "PSYNC ? -1");
    char line[128] = "\n";
    while (line[0] == '\n') {
        client_receive(first, line, 1);
    }
    client_receive_line(first, line, sizeof(line));
    ck_assert_ptr_null(strstr(client_ask(client, "ROLE").bytes, "[master :0 "));
    const char *id = strchr(line, ' ') + 1;
    char command[128];
    snprintf(command, sizeof(command), "PSYNC %.40s %llu", id, strtoull(id + 40, NULL, 10) + 1);
    client_send(second, command);
    client_receive(second, line, strlen("+CONTINUE"));
    ck_assert_mem_eq(line, "+CONTINUE", strlen("+CONTINUE"));
    redisFree(second);
    redisFree(first);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(bytes_that_are_no_message_end_the_link) {
    struct server server = server_start("--appendonly yes", NULL);
    struct replica *replica = replica_new(1);
    replica_connect(replica, &server);
    static const char noise[] = "*1\r\n$4\r\nPING\r\n and what else there may be";
    ck_assert_int_gt(send(replica->fd, noise, sizeof(noise), MSG_NOSIGNAL), 0);
    char bytes[4096];
    while (recv(replica->fd, bytes, sizeof(bytes), 0) > 0) {
    }
    server_expect_log(&server, "a malformed message");
    replica_free(replica);
    server_stop(&server);
}
END_TEST

START_TEST(handshake_is_refused_unless_it_is_as_it_should_be) {
    struct server server = server_start("--requirepass secret", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "-NOAUTH Authentication required.",
           "REPLCONF tarn-link 1 00112233445566778899aabbccddeeff");
    EXPECT(client, "+OK", "AUTH secret");
    EXPECT(client,
           "-ERR REPLCONF tarn-link: this node supports replication protocol versions 1, but the "
           "replica supports 2-3",
           "REPLCONF tarn-link 2-3 00112233445566778899aabbccddeeff");
    server_expect_log(&server,
                      "it supports replication protocol versions 2-3, but this node supports 1");
    EXPECT(client, "-ERR REPLCONF tarn-link requires protocol versions and a nonce",
           "REPLCONF tarn-link 1 0011");
    EXPECT(client, "-ERR REPLCONF tarn-link requires protocol versions and a nonce",
           "REPLCONF tarn-link 2-1 00112233445566778899aabbccddeeff");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "REPLCONF tarn-link 1 00112233445566778899aabbccddeeff");
    EXPECT(client, "[-ERR REPLCONF tarn-link must be the last request in a pipeline]", "EXEC");
    EXPECT(client, "-ERR syntax error", "REPLCONF listening-port");
    EXPECT(client, "-ERR value is not an integer or out of range", "REPLCONF listening-port x");
    EXPECT(client, "-ERR Unrecognized REPLCONF option: other", "REPLCONF other 1");
    EXPECT(client, "+OK", "REPLCONF ip-address 10.0.0.1 listening-port 7000 capa tarn-features=13");
    EXPECT_PART(client, "-ERR This replica runs a version of Tarn before 0.5.0. Upgrade",
                "REPLCONF tarn-link 1 00112233445566778899aabbccddeeff");
    server_expect_log(&server, "Rejected replica 127.0.0.1:7000, which runs a version");
    EXPECT(client, "+PONG", "PING");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(replicas_that_are_too_many_are_told_so) {
    static const char handshake[] =
        "REPLCONF " HANDSHAKE_WORD " 1 00112233445566778899aabbccddeeff";
    struct server server = server_start("--appendonly no", NULL);
    redisContext *client = server_connect(&server);
    redisContext *links[REPLICATION_LINKS_MAX];
    for (uint64_t i = 0; i < REPLICATION_LINKS_MAX; i++) {
        links[i] = server_connect(&server);
        EXPECT(links[i], "+OK", "REPLCONF capa tarn-features=14");
        EXPECT_PART(links[i], "+TARN", handshake);
        /* Room is counted when the link has been taken over. */
        eventually_int(info_number(client, "replication", "connected_slaves"), ==, i + 1);
    }
    EXPECT(client, "-ERR the maximum of 32 replica connections has been reached", handshake);
    EXPECT(client, "+PONG", "PING");
    for (size_t i = 0; i < REPLICATION_LINKS_MAX; i++) {
        redisFree(links[i]);
    }
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        replica_is_synced_under_write_load_with_one_worker,
        replica_is_synced_under_write_load_with_three_workers,
        replica_is_synced_without_a_disk,
        several_replicas_are_synced_at_once,
        sync_that_breaks_goes_on_at_the_slots_that_are_missing,
        sync_that_breaks_goes_on_without_a_disk_too,
        replica_that_is_too_far_behind_takes_the_slots_that_have_changed,
        replica_that_lags_knows_all_slots_that_have_changed,
        log_is_kept_for_a_replica_that_is_away,
        log_is_kept_for_a_replica_that_is_away_while_the_primary_begins_anew,
        log_is_not_kept_for_a_tool_that_read_it,
        replica_that_reads_nothing_takes_no_memory,
        log_in_memory_has_a_bound,
        log_in_memory_reaches_back_from_what_is_written,
        snapshot_and_sync_are_taken_at_the_same_time,
        snapshot_without_appendonly_uses_the_log_of_the_replicas,
        replica_goes_on_when_the_log_is_switched_on_and_off,
        link_of_a_silent_replica_ends,
        links_end_for_which_no_log_begins,
        role_has_no_offset_before_psync_which_gets_no_needless_line_feed,
        bytes_that_are_no_message_end_the_link,
        handshake_is_refused_unless_it_is_as_it_should_be,
        replicas_that_are_too_many_are_told_so,
    };
    return unit_run(unit_suite("primary", tests, UNIT_COUNT(tests)));
}
