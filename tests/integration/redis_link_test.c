/* Links with a real redis-server, both ways, and the tools that read what a primary sends. */
#include "tests/integration/collections.h"
#include "tests/integration/injection.h"
#include "tests/integration/process.h"
#include "tests/integration/proxy.h"
#include "tests/integration/redis.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sysexits.h>

#define DEBUG_ON "--enable-debug-command yes"

/* What the redis-server here calls HSETNX: a command that Tarn does not have. */
#define FOREIGN "FOREIGN"

/* A redis-server that can be reached by its port, without files of its own. */
static int peer_start(struct redis *peer) {
    char port[32];
    int number = server_free_port();
    snprintf(port, sizeof(port), "--port %d", number);
    redis_make_folder(peer);
    redis_start(peer, port, DEBUG_ON, "--repl-diskless-sync-delay 0", "--repl-backlog-size 64mb",
                "--save ", "--rename-command HSETNX " FOREIGN, NULL);
    return number;
}

static void peer_end(struct redis *peer) {
    redis_stop(peer);
    redis_remove_folder(peer);
}

static void say(redisContext *client, const char *format, int port) {
    char text[128];
    snprintf(text, sizeof(text), format, port);
    EXPECT(client, "+OK", text);
}

/* ---- write load: a process that counts what was acknowledged ---- */

struct load {
    pid_t pid;
    atomic_long *acknowledged; /* shared */
};

/* Each round adds one to three keys in a transaction, and changes others. False: it was refused, or
 * nobody is there. */
static bool write_round(redisContext *client, long round) {
    static const char *const commands[] = {
        "SELECT 0",
        "MULTI",
        "INCR rounds",
        "HSET hash field:%ld %ld",
        "LPUSH queue job:%ld %ld",
        "SELECT 3",
        "INCR rounds3",
        "EXEC",
        "SELECT 0",
        "SET key:%ld value PX 100000",
        "APPEND log %ld,%ld",
        "LMOVE queue {t}long-list RIGHT LEFT",
        "SADD {t}large-set new:%ld %ld",
        "SPOP {t}large-set 2",
        "ZADD {t}many-scores %ld.5 member:%ld",
        "ZPOPMAX {t}many-scores",
    };
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        char command[128];
        snprintf(command, sizeof(command), commands[i], round % 1000, round);
        redisAppendCommand(client, command);
    }
    bool is_done = true;
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        redisReply *reply = NULL;
        if (redisGetReply(client, (void **)&reply) != REDIS_OK) {
            return false;
        }
        is_done = is_done && reply->type != REDIS_REPLY_ERROR;
        freeReplyObject(reply);
    }
    return is_done;
}

static struct load load_start(int port) {
    struct load load = {.acknowledged = mmap(NULL, sizeof(atomic_long), PROT_READ | PROT_WRITE,
                                             MAP_SHARED | MAP_ANONYMOUS, -1, 0)};
    ck_assert_ptr_ne((void *)load.acknowledged, MAP_FAILED);
    load.pid = fork();
    ck_assert_int_ge(load.pid, 0);
    if (load.pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        redisContext *client = redisConnect("127.0.0.1", port);
        for (long round = 1; client->err == 0 && write_round(client, round); round++) {
            atomic_store(load.acknowledged, round);
        }
        _exit(0);
    }
    return load;
}

static void load_wait(const struct load *load, long more) {
    long from = atomic_load(load->acknowledged);
    eventually_int(atomic_load(load->acknowledged), >=, from + more);
}

/* Answers the rounds that were acknowledged. */
static long load_end(struct load *load) {
    kill(load->pid, SIGKILL);
    ck_assert_int_eq(waitpid(load->pid, NULL, 0), load->pid);
    long rounds = atomic_load(load->acknowledged);
    munmap((void *)load->acknowledged, sizeof(*load->acknowledged));
    return rounds;
}

/* ---- what both sides hold ---- */

static void expect_info_soon(redisContext *client, const char *section, const char *part) {
    char command[64];
    snprintf(command, sizeof(command), "INFO %s", section);
    for (struct patience patience = PATIENCE;;) {
        redisReply *reply = redisCommand(client, command);
        ck_assert_ptr_nonnull(reply);
        bool is_there = reply->str != NULL && strstr(reply->str, part) != NULL;
        freeReplyObject(reply);
        if (is_there) {
            return;
        }
        patience_wait(&patience, "INFO %s does not come to say %s", section, part);
    }
}

/* At rest: what the one holds the other comes to hold. */
static void expect_same_data(redisContext *one, redisContext *other) {
    struct reply_text first;
    struct reply_text second;
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 50);;) {
        first = client_ask(one, "DEBUG DIGEST");
        second = client_ask(other, "DEBUG DIGEST");
        if (strcmp(first.bytes, second.bytes) == 0) {
            ck_assert_str_ne(first.bytes, "+0000000000000000000000000000000000000000");
            return;
        }
        patience_wait(&patience, "the data differs: %s and %s", first.bytes, second.bytes);
    }
}

START_TEST(redis_server_is_followed_under_load_and_left_without_a_lost_write) {
    struct redis primary;
    int port = peer_start(&primary);
    struct server server = server_start(server_worker_options[_i], DEBUG_ON, NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET of-before value");
    collections_fill(primary.client);
    struct load load = load_start(port);
    load_wait(&load, 100);
    say(client, "REPLICAOF 127.0.0.1 %d", port);
    expect_info_soon(primary.client, "replication", "state=online");
    expect_soon(client, "nil", "GET of-before");
    EXPECT_PART(client, "READONLY", "SET key value");
    load_wait(&load, 100);
    /* The link breaks, and goes on where it was. */
    redis_expect_number(&primary, 1, "CLIENT KILL TYPE replica");
    load_wait(&load, 100);
    expect_info_soon(primary.client, "stats", "sync_partial_ok:1");
    /* Over to the new one: whoever writes is held meanwhile. */
    redis_expect(&primary, "OK", "CLIENT PAUSE 100000 WRITE");
    expect_same_data(primary.client, client);
    EXPECT(client, "+OK", "REPLICAOF NO ONE");
    long rounds = load_end(&load);
    struct reply_text counted = client_ask(client, "GET rounds");
    ck_assert_int_ge(atol(counted.bytes), rounds);
    EXPECT(client, "+OK", "SET key value");
    EXPECT(client, "+OK", "SELECT 3");
    EXPECT(client, counted.bytes, "GET rounds3");
    redisFree(client);
    server_stop(&server);
    peer_end(&primary);
}
END_TEST

START_TEST(what_a_redis_server_sent_is_in_the_log) {
    struct redis primary;
    int port = peer_start(&primary);
    struct server server = server_start(server_worker_options[_i], DEBUG_ON, NULL);
    redisContext *client = server_connect(&server);
    redis_expect(&primary, "OK", "SET of-file 1");
    say(client, "REPLICAOF 127.0.0.1 %d", port);
    expect_soon(client, "1", "GET of-file");
    redis_expect(&primary, "OK", "SET of-stream 2");
    expect_soon(client, "2", "GET of-stream");
    redisFree(client);
    server_kill(&server);
    server_restart(&server, server_worker_options[_i], NULL);
    client = server_connect(&server);
    EXPECT(client, "1", "GET of-file");
    EXPECT(client, "2", "GET of-stream");
    redisFree(client);
    server_stop(&server);
    peer_end(&primary);
}
END_TEST

/* Points a replica with incomplete data at a primary that delays its RDB file. The replica must
 * neither serve nor save its data meanwhile. */
static void expect_loading_during_delay(redisContext *client, struct redis *primary, int port) {
    redis_expect(primary, "OK", "CONFIG SET repl-diskless-sync yes repl-diskless-sync-delay 1000");
    say(client, "REPLICAOF 127.0.0.1 %d", port);
    expect_info_soon(primary->client, "replication", "state=wait_bgsave");
    EXPECT_PART(client, "-LOADING", "GET of-file");
    EXPECT_PART(client, "-LOADING", "SAVE");
}

START_TEST(an_unfinished_sync_is_completed_after_a_detour_to_redis) {
    struct redis peer;
    int port = peer_start(&peer);
    struct server primary = server_start(DEBUG_ON, "--save", NULL);
    struct server server = server_start(server_worker_options[_i], DEBUG_ON, "--save", NULL);
    redisContext *writer = server_connect(&primary);
    redisContext *client = server_connect(&server);
    EXPECT(writer, "+OK", "DEBUG POPULATE 10000 key 300");
    sync_in_part(client, &primary);
    expect_loading_during_delay(client, &peer, port);
    say(client, "REPLICAOF 127.0.0.1 %d", primary.port);
    expect_info_soon(client, "replication", "master_link_status:up");
    expect_soon(client, ":10000", "DBSIZE");
    expect_same_data(writer, client);
    redisFree(client);
    redisFree(writer);
    server_stop(&server);
    server_stop(&primary);
    peer_end(&peer);
}
END_TEST

/* Its log began anew with the copy, and no snapshot holds what is before it: the write behind it
 * waits for one. */
START_TEST(what_a_redis_server_sent_behind_a_copy_that_broke_off_comes_to_be_on_disk) {
    struct redis primary;
    int port = peer_start(&primary);
    struct server other = server_start("--appendonly no", DEBUG_ON, "--save", NULL);
    struct server server = server_start(server_worker_options[_i], "--save", NULL);
    redisContext *writer = server_connect(&other);
    redisContext *client = server_connect(&server);
    redis_expect(&primary, "OK", "SET of-file 1");
    EXPECT(writer, "+OK", "DEBUG POPULATE 10000 key 300");
    sync_in_part(client, &other);
    EXPECT_PART(client, "-LOADING", "GET of-file");
    expect_loading_during_delay(client, &primary, port);
    redis_expect(&primary, "OK", "CONFIG SET repl-diskless-sync-delay 0");
    expect_soon(client, "1", "GET of-file");
    EXPECT(client, "+OK", "REPLICAOF NO ONE");
    EXPECT(client, "+OK", "SET promoted 1");
    redisFree(client);
    server_kill(&server);
    server_restart(&server, server_worker_options[_i], NULL);
    client = server_connect(&server);
    EXPECT(client, "1", "GET of-file");
    EXPECT(client, "1", "GET promoted");
    EXPECT(client, ":2", "DBSIZE");
    redisFree(client);
    redisFree(writer);
    server_stop(&other);
    server_stop(&server);
    peer_end(&primary);
}
END_TEST

START_TEST(a_server_with_an_unfinished_sync_starts_only_as_a_replica) {
    struct server server = server_start(server_worker_options[_i], "--save", NULL);
    server_kill(&server);
    /* The WAL ends before the loaded keys do, or the load had not finished. */
    file_write(server.folder, "sync-in-progress", _i == 0 ? "TARN loaded 99999\n" : "");
    char port[16];
    snprintf(port, sizeof(port), "%d", server.port);
    const struct process_end end = process_run("--port", port, "--dir", server.folder, nullptr);
    process_expect(&end, EX_DATAERR, "its data may be incomplete");
    server_launch_in_place(&server, server_worker_options[_i], "--replicaof 127.0.0.1 1", nullptr);
    redisContext *client = server_connect_soon(&server);
    eventually_part(client_ask(client, "REPLICAOF NO ONE").bytes, "incomplete data");
    EXPECT(client, "+OK", "REPLICAOF NO ONE FORCE");
    redisFree(client);
    eventually(!server_has(&server, "sync-in-progress"));
    server_stop(&server);
}
END_TEST

/* Kills and restarts a replica whose sync from Redis is unfinished. It must serve nothing until the
 * next sync, after which DBSIZE must give this reply. */
static void expect_sync_after_crash(struct server *server, const char *workers,
                                    struct redis *primary, int port, const char *size) {
    ck_assert(server_has(server, "sync-in-progress"));
    server_kill(server);
    injection_heal_disk(server);
    redis_expect(primary, "OK", "CONFIG SET repl-diskless-sync yes repl-diskless-sync-delay 1000");
    char option[64];
    snprintf(option, sizeof(option), "--replicaof 127.0.0.1 %d", port);
    server_launch_in_place(server, workers, option, NULL);
    expect_info_soon(primary->client, "replication", "state=wait_bgsave");
    redisContext *client = server_connect(server);
    EXPECT_PART(client, "-LOADING", "GET key");
    EXPECT_PART(client, "slave_repl_offset:0", "INFO replication");
    redis_expect(primary, "OK", "CONFIG SET repl-diskless-sync-delay 0");
    expect_soon(client, size, "DBSIZE");
    eventually(!server_has(server, "sync-in-progress"));
    redisFree(client);
}

/* The snapshot that follows the load hangs, so the node stops with the marker still in place. */
START_TEST(a_replica_that_stopped_during_a_full_sync_serves_nothing_until_the_next_one) {
    struct redis primary;
    int port = peer_start(&primary);
    injection_begin();
    struct server server = server_start(server_worker_options[_i], "--save", NULL);
    redisContext *client = server_connect(&server);
    redis_expect(&primary, "OK", "SET key value");
    expect_info_soon(client, "persistence", "aof_rewrite_in_progress:0");
    struct injection *faults = injection_of(&server);
    snprintf(faults->path_part, sizeof(faults->path_part), ".snapshot");
    faults->calls[INJECTION_DIRECTORY].stall = true;
    say(client, "REPLICAOF 127.0.0.1 %d", port);
    expect_soon(client, "value", "GET key");
    redisFree(client);
    expect_sync_after_crash(&server, server_worker_options[_i], &primary, port, ":1");
    server_stop(&server);
    peer_end(&primary);
}
END_TEST

/* Starts a sync of 20,000 keys from Redis, and returns once a few of them are loaded. Until the
 * server's disk is healed, the rest takes about half a minute. */
static void load_in_part(const struct server *server, struct redis *primary, int port) {
    redis_expect(primary, "OK", "CONFIG SET rdbcompression no");
    redis_expect(primary, "OK", "DEBUG POPULATE 20000 redis 1000");
    struct injection *faults = injection_of(server);
    snprintf(faults->path_part, sizeof(faults->path_part), "-primary.rdb");
    faults->calls[INJECTION_READ].delay_us = 200000;
    redisContext *client = server_connect(server);
    say(client, "REPLICAOF 127.0.0.1 %d", port);
    eventually_int(faults->calls[INJECTION_READ].count, >=, 3);
    EXPECT_PART(client, "-LOADING", "DBSIZE");
    EXPECT_PART(client, "incomplete data", "REPLICAOF NO ONE");
    redisFree(client);
}

START_TEST(a_replica_that_crashed_in_the_middle_of_a_load_serves_no_partial_data) {
    struct redis primary;
    int port = peer_start(&primary);
    injection_begin();
    struct server server = server_start(server_worker_options[_i], "--save", NULL);
    load_in_part(&server, &primary, port);
    expect_sync_after_crash(&server, server_worker_options[_i], &primary, port, ":20000");
    server_stop(&server);
    peer_end(&primary);
}
END_TEST

START_TEST(a_replica_that_changes_primaries_in_the_middle_of_a_load_keeps_no_partial_data) {
    struct redis first;
    struct redis second;
    int first_port = peer_start(&first);
    int second_port = peer_start(&second);
    struct server primary = server_start(DEBUG_ON, "--save", NULL);
    injection_begin();
    struct server server = server_start(server_worker_options[_i], DEBUG_ON, "--save", NULL);
    redisContext *writer = server_connect(&primary);
    redisContext *client = server_connect(&server);
    EXPECT(writer, "+OK", "DEBUG POPULATE 100");
    load_in_part(&server, &first, first_port);
    expect_loading_during_delay(client, &second, second_port);
    say(client, "REPLICAOF 127.0.0.1 %d", primary.port);
    expect_soon(client, ":100", "DBSIZE");
    expect_same_data(writer, client);
    eventually(!server_has(&server, "sync-in-progress"));
    redisFree(client);
    redisFree(writer);
    server_stop(&server);
    server_stop(&primary);
    peer_end(&second);
    peer_end(&first);
}
END_TEST

/* The snapshot could end in the middle of the load, and would then hold incomplete data. */
START_TEST(a_full_sync_cancels_a_running_snapshot_which_is_then_repeated) {
    struct redis primary;
    int port = peer_start(&primary);
    injection_begin();
    struct server server = server_start(server_worker_options[_i], "--appendonly no", NULL);
    redisContext *client = server_connect(&server);
    freeReplyObject(redisCommand(client, "CONFIG SET save %s", "3600 1"));
    redis_expect(&primary, "OK", "SET key old");
    say(client, "REPLICAOF 127.0.0.1 %d", port);
    expect_soon(client, "old", "GET key");

    struct injection *faults = injection_of(&server);
    snprintf(faults->path_part, sizeof(faults->path_part), ".snapshot");
    faults->calls[INJECTION_DIRECTORY].stall = true;
    EXPECT(client, "+Background saving started", "BGSAVE");
    eventually_int(faults->calls[INJECTION_DIRECTORY].waiting, >=, 1);
    redis_expect(&primary, "OK", "DEBUG CHANGE-REPL-ID");
    redis_expect_number(&primary, 1, "CLIENT KILL TYPE replica");
    redis_expect(&primary, "OK", "SET key new");
    expect_soon(client, "new", "GET key");
    injection_heal_disk(&server);
    expect_info_soon(client, "persistence", "rdb_bgsave_in_progress:0");
    server_expect_log(&server, "Background saving error: Operation canceled");

    expect_info_soon(client, "persistence", "rdb_last_bgsave_status:ok");
    redisFree(client);
    server_stop(&server);
    peer_end(&primary);
}
END_TEST

/* A load that overtook the removal would lose its marker, and a crash would then go unnoticed. */
START_TEST(a_new_load_waits_for_the_removal_of_the_previous_marker) {
    struct redis primary;
    int port = peer_start(&primary);
    injection_begin();
    struct server server = server_start(server_worker_options[_i], "--save", NULL);
    redisContext *client = server_connect(&server);
    redis_expect(&primary, "OK", "CONFIG SET repl-diskless-sync no");
    redis_expect(&primary, "OK", "SET key old");
    expect_info_soon(client, "persistence", "aof_rewrite_in_progress:0");
    struct injection *faults = injection_of(&server);
    snprintf(faults->path_part, sizeof(faults->path_part), ".snapshot");
    faults->calls[INJECTION_DIRECTORY].stall = true;
    say(client, "REPLICAOF 127.0.0.1 %d", port);
    expect_soon(client, "old", "GET key");
    eventually_int(faults->calls[INJECTION_DIRECTORY].waiting, >=, 1);
    /* After the load, only the removal opens the marker. */
    snprintf(faults->path_part, sizeof(faults->path_part), "sync-in-progress");
    faults->calls[INJECTION_LOOKUP].stall = true;
    faults->calls[INJECTION_DIRECTORY].stall = false;
    eventually_int(faults->calls[INJECTION_LOOKUP].waiting, >=, 1);

    redis_expect(&primary, "OK", "DEBUG CHANGE-REPL-ID");
    redis_expect_number(&primary, 1, "CLIENT KILL TYPE replica");
    redis_expect(&primary, "OK", "SET key new");
    expect_info_soon(primary.client, "stats", "sync_full:2");
    expect_info_soon(primary.client, "replication", "state=online");
    /* The file has been sent, and the replica has been silent for up to a second since. */
    eventually(strstr(client_ask(primary.client, "INFO replication").bytes, "lag=0") == NULL);
    EXPECT(client, "old", "GET key");
    injection_heal_disk(&server);
    expect_soon(client, "new", "GET key");
    eventually(!server_has(&server, "sync-in-progress"));
    redisFree(client);
    server_stop(&server);
    peer_end(&primary);
}
END_TEST

/* The disk hangs in each kind of operation with which a full sync begins. */
START_TEST(a_replica_whose_disk_hangs_in_a_full_sync_can_be_inspected_and_promoted) {
    static const struct {
        enum injection_kind kind;
        const char *path_part;
    } hangs[] = {{INJECTION_DIRECTORY, "-primary.rdb"},
                 {INJECTION_WRITE, "-primary.rdb"},
                 {INJECTION_DIRECTORY, "sync-in-progress"},
                 {INJECTION_READ, "-primary.rdb"}};
    struct redis primary;
    int port = peer_start(&primary);
    injection_begin();
    struct server server = server_start(server_worker_options[_i], "--save", NULL);
    redisContext *client = server_connect(&server);
    struct injection *faults = injection_of(&server);
    redis_expect(&primary, "OK", "SET key of-primary");
    EXPECT(client, "+OK", "SET key own");
    for (size_t i = 0; i < UNIT_COUNT(hangs); i++) {
        struct cold_disk_calls *calls = &faults->calls[hangs[i].kind];
        snprintf(faults->path_part, sizeof(faults->path_part), "%s", hangs[i].path_part);
        calls->stall = true;
        say(client, "REPLICAOF 127.0.0.1 %d", port);
        eventually_int(calls->waiting, >=, 1);
        EXPECT_PART(client, "master_link_status:down", "INFO replication");
        EXPECT(client, "+OK", "REPLICAOF NO ONE");
        injection_heal_disk(&server);
        expect_info_soon(primary.client, "replication", "connected_slaves:0");
        EXPECT(client, "own", "GET key");
        eventually(!server_has(&server, "sync-in-progress"));
    }
    redisFree(client);
    server_stop(&server);
    peer_end(&primary);
}
END_TEST

/* A primary that takes one link and sends this, and no more. */
static int answer_as_redis(int listener, const char *text) {
    int fd = accept(listener, NULL, NULL);
    ck_assert_int_ge(fd, 0);
    char answer[4096];
    int length = snprintf(answer, sizeof(answer),
                          "+PONG\r\n+OK\r\n+OK\r\n"
                          "-ERR Unrecognized REPLCONF option: version\r\n"
                          "-ERR Unrecognized REPLCONF option: tarn-link\r\n%s",
                          text);
    ck_assert_int_eq(send(fd, answer, (size_t)length, MSG_NOSIGNAL), length);
    return fd;
}

static int listen_as_redis(int *port) {
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof(address);
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(bind(listener, (struct sockaddr *)&address, size), 0);
    ck_assert_int_eq(listen(listener, 1), 0);
    ck_assert_int_eq(getsockname(listener, (struct sockaddr *)&address, &size), 0);
    *port = ntohs(address.sin_port);
    return listener;
}

START_TEST(redis_server_with_what_is_not_known_here_is_refused_and_nothing_is_lost) {
    int port;
    int listener = listen_as_redis(&port);
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET of-before value");
    say(client, "REPLICAOF 127.0.0.1 %d", port);
    /* The file has a module's value. */
    int fd = answer_as_redis(listener, "+FULLRESYNC 0123456789012345678901234567890123456789 0\r\n"
                                       "$1000\r\nREDIS0010\x07\x06module and what it holds");
    server_expect_log(&server, "which this version does not support");
    EXPECT(client, "value", "GET of-before");
    EXPECT(client, "+OK", "REPLICAOF NO ONE");
    close(fd);
    close(listener);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* Appends a command to what a primary sends. Answers where that ends. */
static size_t append_command(char *stream, size_t length, const char *format, ...) {
    char *command;
    va_list texts;
    va_start(texts, format);
    int added = redisvFormatCommand(&command, format, texts);
    va_end(texts);
    ck_assert_int_gt(added, 0);
    ck_assert_uint_lt(length + (size_t)added, 2048);
    memcpy(stream + length, command, (size_t)added + 1);
    redisFreeCommand(command);
    return length + (size_t)added;
}

#define EMPTY_FILE "+FULLRESYNC 0123456789012345678901234567890123456789 0\r\n$10\r\nREDIS0004\xff"

/* Each of them was handed on by a server between Redis 2.6 and Valkey 9.1. */
START_TEST(keys_of_a_writable_replica_still_expire_after_a_snapshot) {
    struct redis peer;
    int port = peer_start(&peer);
    struct server server = server_start(server_worker_options[_i], DEBUG_ON, "--appendonly no",
                                        "--replica-read-only no", NULL);
    redisContext *client = server_connect(&server);
    say(client, "REPLICAOF 127.0.0.1 %d", port);
    wait_for_link(client, true);
    EXPECT(client, "+OK", "DEBUG SET-ACTIVE-EXPIRE 0");
    EXPECT(client, "+OK", "SET own value PX 1");
    /* Without appendonly a snapshot has a log of its own, so the workers change logs twice. */
    expect_soon(client, "+OK", "SAVE");
    EXPECT(client, "+OK", "DEBUG SET-ACTIVE-EXPIRE 1");
    expect_soon(client, ":0", "DBSIZE");
    redisFree(client);
    server_stop(&server);
    peer_end(&peer);
}
END_TEST

START_TEST(commands_that_only_redis_servers_hand_on_are_followed) {
    int port;
    int listener = listen_as_redis(&port);
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    char stream[2048] = EMPTY_FILE;
    size_t length = strlen(stream);
    length = append_command(stream, length, "SELECT 0");
    length = append_command(stream, length, "PFADD h a b c");
    length = append_command(stream, length, "PFCOUNT h");
    length = append_command(stream, length, "XADD x IDMP producer 1 1-1 f v");
    length = append_command(stream, length, "XCFGSET x IDMP-DURATION 200");
    length = append_command(stream, length, "MSET a 1 b 1 c 1");
    length = append_command(stream, length, "CLUSTER SYNCSLOTS CONF SLOT-INFO 449:1:0");
    length = append_command(stream, length, "TRIMSLOTS RANGES 1 3300 3300"); /* b */
    length = append_command(stream, length, "CLUSTER FLUSHSLOT 7365");       /* c */
    length = append_command(stream, length, "MULTI");
    length = append_command(stream, length, "EVAL %s 1 a",
                            "redis.call('INCR', KEYS[1]) redis.call('RENAME', KEYS[1], 'd')");
    length = append_command(stream, length, "INCR d");
    length = append_command(stream, length, "EXEC");
    append_command(stream, length, "SET last 1");
    say(client, "REPLICAOF 127.0.0.1 %d", port);
    int fd = answer_as_redis(listener, stream);
    expect_soon(client, "1", "GET last");
    EXPECT(client, "3", "GET d");
    EXPECT(client, "[[1-1 [f v]]]", "XRANGE x - +");
    EXPECT(client, ":4", "DBSIZE");
    EXPECT_PART(client, "master_link_status:up", "INFO replication");
    EXPECT_PART(client, "idmp-duration :200", "XINFO STREAM x");
    server_expect_log(&server, "(CLUSTER SYNCSLOTS). The keys themselves are imported");
    EXPECT(client, "+OK", "REPLICAOF NO ONE");
    close(fd);
    close(listener);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* Each command that writes, with the options that change what is handed on. Later versions of Redis
 * and Valkey know more of them: with theirs first in PATH, this test shows whether all is
 * followed. */
START_TEST(every_write_of_a_redis_server_is_followed) {
    static const char *const commands[] = {
        "SET s v",
        "SET s v EX 100",
        "SET s v PX 100000",
        "SET s v EXAT 4000000000",
        "SET s v PXAT 4000000000000",
        "SET s w KEEPTTL",
        "SET s w XX GET",
        "SET nx v NX",
        "SET nx v NX EX 100",
        "SET s w IFEQ w",
        "SET s w2 IFNE w",
        "SET s w2 EX 10 IFEQ w2",
        "SETEX s 100 v",
        "PSETEX s 100000 v",
        "SETNX n2 v",
        "GETSET s v2",
        "GETEX s EX 100",
        "GETEX s PXAT 4000000000000",
        "GETEX s PERSIST",
        "GETEX s EXAT 1",
        "SET s v",
        "GETDEL s",
        "APPEND s abc",
        "SETRANGE s 5 xyz",
        "SETBIT b 77 1",
        "BITFIELD b SET u8 0 255 INCRBY i5 100 1",
        "BITFIELD b GET u8 0",
        "BITOP NOT b2 b",
        "BITOP AND b2 nokey nokey2",
        "BITOP DIFF b2 b b",
        "BITOP ONE b3 b s",
        "INCR c",
        "INCRBY c 5",
        "DECR c",
        "DECRBY c 3",
        "INCRBYFLOAT c 1.5",
        "INCREX c2 UBOUND 100 EX 60 ENX",
        "INCREX c2 BYINT 5",
        "INCREX c2 BYFLOAT 5.5",
        "INCREX c2 BYFLOAT 0.25 PX 100000",
        "MSET m1 a m2 b",
        "MSETNX m3 a m4 b",
        "MSETEX 2 m5 a m6 b EX 60",
        "MSETEX 2 m5 a m6 b KEEPTTL",
        "MSETEX 2 m7 a m8 b NX PX 60000",
        "MSETEX 1 m5 a XX EXAT 4000000000",
        "DELEX m5",
        "DELEX m6 IFEQ b",
        "DELIFEQ m7 a",
        "DEL m1",
        "UNLINK m2",
        "DEL nothere",
        "EXPIRE c 100",
        "PEXPIRE c 100000",
        "EXPIREAT c 4000000000",
        "PEXPIREAT c 4000000000000 GT",
        "EXPIRE c 1000 NX",
        "PERSIST c",
        "EXPIRE c -1",
        "SET x1 1",
        "EXPIREAT x1 1",
        "RPUSH l a b c d e f",
        "LPUSH l z",
        "LPUSHX l y",
        "RPUSHX l y",
        "RPUSHX nolist y",
        "LINSERT l BEFORE a q",
        "LSET l 0 first",
        "LREM l 1 b",
        "LTRIM l 0 8",
        "LPOP l",
        "LPOP l 2",
        "RPOP l",
        "RPOP l 1",
        "RPOPLPUSH l l2",
        "LMOVE l l2 LEFT RIGHT",
        "BLMOVE l l2 LEFT RIGHT 1",
        "BRPOPLPUSH l l2 1",
        "BLPOP l2 1",
        "BRPOP l2 1",
        "RPUSH l a b c d e f",
        "LMPOP 2 l l2 LEFT COUNT 2",
        "BLMPOP 1 2 l l2 LEFT COUNT 2",
        "SORT l ALPHA STORE sorted",
        "SORT nolist STORE sorted",
        "SADD set a b c 1 2 3",
        "SADD set a",
        "SREM set a",
        "SPOP set",
        "SPOP set 2",
        "SPOP set 100",
        "SADD set a b c 1 2 3",
        "SADD set2 a b x",
        "SMOVE set set2 c",
        "SINTERSTORE set3 set set2",
        "SUNIONSTORE set3 set set2",
        "SDIFFSTORE set3 set set2",
        "SDIFFSTORE set3 set set",
        "HSET h a 1 b 2 c 3 d 4 e 5 f 6",
        "HMSET h g 7",
        "HSETNX h hh 1",
        "HINCRBY h a 3",
        "HINCRBYFLOAT h a 3.25",
        "HDEL h b",
        "HEXPIRE h 100 FIELDS 1 a",
        "HPEXPIRE h 100000 FIELDS 1 a",
        "HEXPIREAT h 4000000000 FIELDS 1 a",
        "HPEXPIREAT h 4000000000000 FIELDS 1 a",
        "HPEXPIRE h 100000 GT FIELDS 2 a c",
        "HPERSIST h FIELDS 1 a",
        "HEXPIRE h 0 FIELDS 1 c",
        "HPEXPIREAT h 1 FIELDS 1 d",
        "HSET h d 1 c 1",
        "HSETEX h EX 100 FIELDS 2 x 1 y 2",
        "HSETEX h PX 100000 FIELDS 2 x 1 y 2",
        "HSETEX h FNX PX 100000 FIELDS 2 x9 1 y9 2",
        "HSETEX h FXX PX 100000 FIELDS 2 x9 1 y9 2",
        "HSETEX h KEEPTTL FIELDS 1 x 3",
        "HSETEX h NX EX 10 FIELDS 1 x3 3",
        "HSETEX h XX EX 10 FIELDS 1 x 3",
        "HSETEX h FIELDS 1 x4 3",
        "HSETEX h EXAT 1 FIELDS 1 x4 3",
        "HSETEX h PXAT 1 FIELDS 1 x5 3",
        "HSET h1 a 1",
        "HSET h1 a 1",
        "HEXPIRE h1 0 FIELDS 1 a",
        "HSET h1 a 1",
        "ZADD z 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h",
        "ZADD z NX 1 zz",
        "ZADD z XX CH 10 a",
        "ZADD z GT 100 a",
        "ZADD z INCR 1.5 a",
        "ZINCRBY z 0.1 a",
        "ZREM z b",
        "ZPOPMIN z",
        "ZPOPMAX z 2",
        "BZPOPMIN z 1",
        "BZPOPMAX z 1",
        "ZADD z 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h",
        "ZMPOP 1 z MIN",
        "BZMPOP 1 1 z MAX COUNT 2",
        "ZREMRANGEBYSCORE z 1 2",
        "ZREMRANGEBYRANK z 0 0",
        "ZADD zl 0 a 0 b 0 c",
        "ZREMRANGEBYLEX zl [a [b",
        "ZADD z 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h",
        "ZADD z2 1 a 2 b 3 x",
        "ZUNIONSTORE z3 2 z z2 WEIGHTS 2 3 AGGREGATE MAX",
        "ZUNIONSTORE z3c 2 z z2 AGGREGATE COUNT",
        "ZINTERSTORE z3 2 z z2",
        "ZDIFFSTORE z3 2 z z2",
        "ZRANGESTORE z4 z 0 2",
        "ZRANGESTORE z4 z 5 6 BYSCORE",
        "ZRANGESTORE z4 nokey 0 2",
        "GEOADD g 13.361389 38.115556 P 15.087269 37.502669 C",
        "GEOADD g XX 13.36 38.1 P",
        "GEORADIUS g 15 37 200 km STORE g2",
        "GEORADIUS g 15 37 200 km STOREDIST g2",
        "GEORADIUSBYMEMBER g P 200 km STORE g2",
        "GEOSEARCHSTORE g3 g FROMLONLAT 15 37 BYRADIUS 200 km STOREDIST",
        "GEOSEARCHSTORE g3 g FROMLONLAT 0 0 BYRADIUS 1 km",
        "GEOSEARCHSTORE g3 g BYPOLYGON 4 12 36 17 36 17 40 12 40",
        "PFADD hll a b c",
        "PFCOUNT hll",
        "PFCOUNT hll",
        "PFADD hll2 a x",
        "PFMERGE hll3 hll hll2",
        "PFCOUNT hll hll3",
        "PFCOUNT hll3",
        "COPY s s2",
        "COPY s s3 DB 1",
        "COPY s s2 REPLACE",
        "RENAME s s4",
        "RENAMENX s4 s",
        "MOVE s 2",
        "SELECT 2",
        "MOVE s 0",
        "SET indb2 1",
        "SELECT 0",
        "SWAPDB 1 2",
        "XADD x 1-1 a 1",
        "XADD x * a 1 b 2",
        "XADD x 9000000000000-* a 1 b 2",
        "XADD x MAXLEN ~ 100 * a 1",
        "XADD x MAXLEN = 3 * a 1",
        "XADD x MINID ~ 1 LIMIT 10 * a 1",
        "XADD x MINID = 1 * a 1",
        "XADD x KEEPREF MAXLEN = 4 * a 1",
        "XADD x DELREF MAXLEN = 4 * a 1",
        "XADD x ACKED MAXLEN = 4 * a 1",
        "XADD x DELREF MAXLEN ~ 100 * a 1",
        "XADD x NOMKSTREAM * a 1",
        "XADD nostream NOMKSTREAM * a 1",
        "XADD xi IDMP prod1 iid1 * a 1",
        "XADD xi IDMP prod1 iid1 * a 1",
        "XADD xi IDMPAUTO prod1 * a 1",
        "XADD xi IDMPAUTO prod1 * a 1",
        "XADD xi IDMP prod1 iid2 MAXLEN ~ 10 * a 1",
        "XCFGSET xi IDMP-DURATION 200",
        "XCFGSET xi IDMP-MAXSIZE 200",
        "XCFGSET xi IDMP-DURATION 300 IDMP-MAXSIZE 300",
        "XGROUP CREATE x g 0",
        "XGROUP CREATE x2 g $ MKSTREAM",
        "XGROUP CREATE x g5 0 ENTRIESREAD 1",
        "XGROUP CREATECONSUMER x g c0",
        "XREADGROUP GROUP g c1 COUNT 2 STREAMS x >",
        "XREADGROUP GROUP g c1 COUNT 1 NOACK STREAMS x >",
        "XREADGROUP GROUP g c1 STREAMS x 0",
        "XREADGROUP GROUP g c2 STREAMS x >",
        "XREADGROUP GROUP g c3 STREAMS x >",
        "XREADGROUP GROUP g c3 BLOCK 10 STREAMS x >",
        "XREADGROUP GROUP g c4 CLAIM 0 STREAMS x >",
        "XCLAIM x g c5 0 9000000000000-0",
        "XCLAIM x g c5 0 9000000000000-1",
        "XCLAIM x g c5 0 9000000000000-1 FORCE JUSTID LASTID 1-1",
        "XCLAIM x g c5 0 9000000000000-0 IDLE 100 RETRYCOUNT 4",
        "XAUTOCLAIM x g c6 0 0 COUNT 1",
        "XAUTOCLAIM x g c6 0 0 JUSTID",
        "XAUTOCLAIM x g c7 999999 0",
        "XREADGROUP GROUP g c8 STREAMS x >",
        "XACK x g 9000000000000-0",
        "XACK x g 9000000000000-1",
        "XACKDEL x g KEEPREF IDS 1 9000000000000-2",
        "XACKDEL x g DELREF IDS 1 9000000000000-3",
        "XACKDEL x g ACKED IDS 1 9000000000000-4",
        "XDEL x 9000000000000-1",
        "XDELEX x DELREF IDS 1 9000000000000-5",
        "XTRIM x MAXLEN 2",
        "XTRIM x MAXLEN ~ 2",
        "XTRIM x MINID = 2 DELREF",
        "XSETID x 9000000000005-1",
        "XSETID x 9000000000005-1 ENTRIESADDED 100 MAXDELETEDID 1-1",
        "XGROUP SETID x g 0",
        "XGROUP SETID x g $ ENTRIESREAD 3",
        "XGROUP DELCONSUMER x g c1",
        "XGROUP DESTROY x g5",
        /* DEBUG DIGEST tells of expiries of fields in another way. */
        "HPERSIST h FIELDS 5 a x x9 y y9",
    };
    struct redis primary;
    int port = peer_start(&primary);
    struct server server = server_start(server_worker_options[_i], DEBUG_ON, NULL);
    redisContext *client = server_connect(&server);
    say(client, "REPLICAOF 127.0.0.1 %d", port);
    expect_info_soon(client, "replication", "master_link_status:up");
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        redisReply *reply = redisCommand(primary.client, commands[i]);
        ck_assert_ptr_nonnull(reply);
        freeReplyObject(reply);
    }
    expect_same_data(primary.client, client);
    EXPECT_PART(client, "master_link_status:up", "INFO replication");
    redisFree(client);
    server_stop(&server);
    peer_end(&primary);
}
END_TEST

START_TEST(command_with_an_option_that_is_not_known_here_ends_the_link) {
    int port;
    int listener = listen_as_redis(&port);
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    char stream[2048] = EMPTY_FILE;
    size_t length = strlen(stream);
    length = append_command(stream, length, "SELECT 0");
    length = append_command(stream, length, "SET a 1");
    length = append_command(stream, length, "SET b 1 WITH-NEW-OPTION");
    append_command(stream, length, "SET c 1");
    say(client, "REPLICAOF 127.0.0.1 %d", port);
    int fd = answer_as_redis(listener, stream);
    server_expect_log(&server, "command \"SET\" on key \"b\" in database 0: ERR syntax error");
    EXPECT(client, "[1 nil nil]", "MGET a b c");
    EXPECT_PART(client, "master_link_status:down", "INFO replication");
    EXPECT_PART(client, "on key \"b\" in database 0", "INFO replication");
    redisReply *info = redisCommand(client, "INFO");
    ck_assert_ptr_nonnull(strstr(info->str, "on key *redacted* in database 0: ERR syntax error"));
    freeReplyObject(info);
    EXPECT(client, "+OK", "ACL SETUSER default resetkeys ~a");
    EXPECT_PART(client, "on key *redacted* in database 0", "INFO replication");
    EXPECT(client, "+OK", "ACL SETUSER default allkeys");
    close(fd);
    close(listener);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* A link that is tried again at once would have what came before the stream over and over. */
START_TEST(commands_before_one_that_is_not_known_here_take_effect_once) {
    struct redis primary;
    int port = peer_start(&primary);
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    redis_expect(&primary, "OK", "SET key value");
    say(client, "REPLICAOF 127.0.0.1 %d", port);
    expect_soon(client, "value", "GET key");
    redisAppendCommand(primary.client, "INCR number");
    redisAppendCommand(primary.client, "APPEND text x");
    redisAppendCommand(primary.client, "MULTI");
    redisAppendCommand(primary.client, "INCR number");
    redisAppendCommand(primary.client, FOREIGN " hash field value");
    redisAppendCommand(primary.client, "EXEC");
    for (int i = 0; i < 6; i++) {
        redisReply *reply = NULL;
        ck_assert_int_eq(redisGetReply(primary.client, (void **)&reply), REDIS_OK);
        freeReplyObject(reply);
    }
    server_expect_log(
        &server,
        "\"" FOREIGN "\" on key \"hash\" in database 0: this version does not support the command");
    server_sleep_ms(500);
    EXPECT(client, "1", "GET number");
    EXPECT(client, "x", "GET text");
    redis_expect_number(&primary, 1, "DEL hash");
    EXPECT_PART(client, "master_link_status:down", "INFO replication");
    redisFree(client);
    server_stop(&server);
    peer_end(&primary);
}
END_TEST

START_TEST(a_sync_tells_how_much_of_the_file_has_come) {
    int port;
    int listener = listen_as_redis(&port);
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    say(client, "REPLICAOF 127.0.0.1 %d", port);
    int fd = answer_as_redis(listener, "+FULLRESYNC 0123456789012345678901234567890123456789 0\r\n"
                                       "$1000\r\nREDIS0010");
    expect_info_soon(client, "replication",
                     "master_sync_total_bytes:1000\r\nmaster_sync_read_bytes:9\r\n"
                     "master_sync_left_bytes:991\r\nmaster_sync_perc:0.90\r\n"
                     "master_sync_last_io_seconds_ago:");
    close(fd);
    close(listener);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(messages_reach_the_subscribers_of_the_replica_and_of_its_replica) {
    struct redis primary;
    int port = peer_start(&primary);
    struct server servers[2];
    redisContext *clients[2];
    redisContext *listeners[2];
    for (int i = 0; i < 2; i++) {
        servers[i] = server_start(server_worker_options[_i], NULL);
        clients[i] = server_connect(&servers[i]);
        listeners[i] = server_connect(&servers[i]);
        EXPECT(listeners[i], "[subscribe news :1]", "SUBSCRIBE news");
        say(clients[i], "REPLICAOF 127.0.0.1 %d", i == 0 ? port : servers[0].port);
    }
    redis_expect(&primary, "OK", "SET key value");
    expect_soon(clients[0], "value", "GET key");
    expect_soon(clients[1], "value", "GET key");
    server_expect_log(&servers[0], "is now streaming the WAL");
    /* Not to those above. */
    EXPECT(clients[0], ":1", "PUBLISH news mine");
    redis_expect_number(&primary, 0, "PUBLISH news text");
    EXPECT_NEXT(listeners[0], "[message news mine]");
    for (int i = 0; i < 2; i++) {
        EXPECT_NEXT(listeners[i], "[message news text]");
    }
    for (int i = 1; i >= 0; i--) {
        redisFree(listeners[i]);
        redisFree(clients[i]);
        server_stop(&servers[i]);
    }
    peer_end(&primary);
}
END_TEST

START_TEST(messages_reach_the_subscribers_of_a_redis_server) {
    struct redis replica;
    peer_start(&replica);
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    say(replica.client, "REPLICAOF 127.0.0.1 %d", server.port);
    expect_info_soon(client, "replication", "state=online");
    redisReply *reply = redisCommand(replica.client, "SUBSCRIBE news");
    freeReplyObject(reply);
    EXPECT(client, ":0", "PUBLISH news text");
    EXPECT_NEXT(replica.client, "[message news text]");
    redisFree(client);
    server_stop(&server);
    peer_end(&replica);
}
END_TEST

START_TEST(redis_server_follows_under_load_and_comes_back_where_it_was) {
    struct redis replica;
    peer_start(&replica);
    struct server server = server_start(server_worker_options[_i], DEBUG_ON, NULL);
    redisContext *client = server_connect(&server);
    collections_fill(client);
    struct load load = load_start(server.port);
    load_wait(&load, 100);
    say(replica.client, "REPLICAOF 127.0.0.1 %d", server.port);
    expect_info_soon(replica.client, "replication", "master_link_status:up");
    load_wait(&load, 100);
    redis_expect_number(&replica, 1, "CLIENT KILL TYPE master");
    load_wait(&load, 100);
    expect_info_soon(replica.client, "replication", "master_link_status:up");
    expect_soon(client, ":1", "CLIENT KILL TYPE replica");
    load_wait(&load, 100);
    expect_info_soon(replica.client, "replication", "master_link_status:up");
    load_end(&load);
    expect_same_data(client, replica.client);
    char *text = server_log(&server);
    ck_assert_ptr_nonnull(strstr(text, "is resuming with a partial sync"));
    free(text);
    redisFree(client);
    server_stop(&server);
    peer_end(&replica);
}
END_TEST

/* Runs the shell's command; answers its exit code. */
static int shell(const char *format, int port, const char *folder) {
    char command[512];
    snprintf(command, sizeof(command), format, port, folder);
    int status = system(command);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

START_TEST(file_that_redis_cli_fetches_is_loaded_by_a_redis_server) {
    struct redis redis;
    redis_make_folder(&redis);
    struct server server = server_start(server_worker_options[_i], DEBUG_ON, NULL);
    redisContext *client = server_connect(&server);
    for (int i = 0; i < 2000; i++) {
        char command[64];
        snprintf(command, sizeof(command), "HSET hash:%d field %d", i, i);
        EXPECT(client, ":1", command);
    }
    EXPECT(client, "+OK", "SET volatile 12 PX 1000000");
    ck_assert_int_eq(
        shell("redis-cli -p %d --rdb %s/dump.rdb >/dev/null 2>&1", server.port, redis.folder), 0);
    ck_assert_int_eq(shell("redis-cli -p %d --functions-rdb %s/functions.rdb >/dev/null 2>&1",
                           server.port, redis.folder),
                     0);
    redis_start(&redis, DEBUG_ON, NULL);
    expect_same_data(client, redis.client);
    redis_stop(&redis);
    redis_remove_folder(&redis);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(file_that_redis_cli_fetches_leaves_nothing_for_the_next_start) {
    struct redis redis; /* for its folder */
    redis_make_folder(&redis);
    struct server server =
        server_start(server_worker_options[_i], "--appendonly no", "--save", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET secret old");
    ck_assert_int_eq(
        shell("redis-cli -p %d --rdb %s/dump.rdb >/dev/null 2>&1", server.port, redis.folder), 0);
    EXPECT(client, ":1", "DEL secret");
    EXPECT_PART(client, "rdb_saves:0", "INFO persistence");
    redisFree(client);
    server_kill(&server);
    ck_assert(!server_has(&server, "dump.snapshot"));
    server_restart(&server, server_worker_options[_i], "--appendonly no", "--save", NULL);
    client = server_connect(&server);
    EXPECT(client, "nil", "GET secret");
    char *text = server_log(&server);
    ck_assert_ptr_null(strstr(text, "left by a previous run"));
    free(text);
    redisFree(client);
    server_stop(&server);
    redis_remove_folder(&redis);
}
END_TEST

/* As a redis-server does: else two nodes could copy each other. */
START_TEST(replica_whose_own_link_is_down_feeds_no_redis_server) {
    struct server server = server_start("--appendonly yes", "--save", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET key value");
    say(client, "REPLICAOF 127.0.0.1 %d", server_free_port());
    EXPECT(client, "-NOMASTERLINK Can't SYNC while not connected with my master", "PSYNC ? -1");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(stream_is_shown_by_redis_cli) {
    struct server server =
        server_start(server_worker_options[_i], "--repl-ping-replica-period 3600", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET before 1");
    char command[128];
    snprintf(command, sizeof(command), "redis-cli -p %d --replica 2>/dev/null & echo $!; wait",
             server.port);
    FILE *shown = popen(command, "r");
    ck_assert_ptr_nonnull(shown);
    char line[128];
    ck_assert_ptr_nonnull(fgets(line, sizeof(line), shown));
    pid_t pid = (pid_t)atol(line);
    server_expect_log(&server, "Synchronization with replica");
    EXPECT(client, "+OK", "SET seen 2");
    ck_assert_ptr_nonnull(fgets(line, sizeof(line), shown));
    ck_assert_str_eq(line, "\"SET\",\"seen\",\"2\"\n");
    /* Messages, too, though it never says what it has, and so counts for no quorum. */
    EXPECT(client, ":0", "PUBLISH news text");
    ck_assert_ptr_nonnull(fgets(line, sizeof(line), shown));
    ck_assert_str_eq(line, "\"PUBLISH\",\"news\",\"text\"\n");
    EXPECT(client, ":0", "SPUBLISH news text");
    ck_assert_ptr_nonnull(fgets(line, sizeof(line), shown));
    ck_assert_str_eq(line, "\"SPUBLISH\",\"news\",\"text\"\n");
    kill(pid, SIGTERM);
    pclose(shown);
    redisFree(client);
    server_stop(&server);
}
END_TEST

#define STREAM_BYTES ((size_t)64 * 1024)

/* A replica that is no more than a connection: what it was sent, as a string. */
struct listener {
    redisContext *client;
    char bytes[STREAM_BYTES];
    size_t length;
    size_t searched;
};

static struct listener *listener_new(const struct server *server) {
    struct listener *listener = calloc(1, sizeof(*listener));
    ck_assert_ptr_nonnull(listener);
    listener->client = server_connect(server);
    client_send(listener->client, "PSYNC ? -1");
    return listener;
}

static void listener_free(struct listener *listener) {
    redisFree(listener->client);
    free(listener);
}

/* Searches on, behind what was found before. */
static bool listener_finds(struct listener *listener, const char *part) {
    size_t length = strlen(part);
    for (; listener->searched + length <= listener->length; listener->searched++) {
        if (memcmp(listener->bytes + listener->searched, part, length) == 0) {
            listener->searched += length;
            return true;
        }
    }
    return false;
}

/* Reads until this has come. */
static void listener_expect(struct listener *listener, const char *part) {
    while (!listener_finds(listener, part)) {
        ck_assert_uint_lt(listener->length, STREAM_BYTES - 1);
        ssize_t got = recv(listener->client->fd, listener->bytes + listener->length,
                           STREAM_BYTES - 1 - listener->length, 0);
        ck_assert_msg(got > 0, "%s does not come", part);
        listener->length += (size_t)got;
    }
}

#define GETACK "*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n"

/* Answers the GETACK that came last, as redis-server does: with the offset before it. */
static void listener_acknowledge(const struct listener *listener) {
    unsigned long long offset;
    const char *line = strstr(listener->bytes, "+FULLRESYNC ");
    ck_assert_ptr_nonnull(line);
    ck_assert_int_eq(sscanf(line, "+FULLRESYNC %*40[0-9a-f] %llu", &offset), 1);
    const char *file = strchr(line, '$');
    ck_assert_ptr_nonnull(file);
    char *begin;
    size_t length = strtoull(file + 1, &begin, 10);
    begin += 2 + length;
    char command[64];
    snprintf(command, sizeof(command), "REPLCONF ACK %llu",
             offset + (unsigned long long)(listener->bytes + listener->searched - strlen(GETACK) -
                                           begin));
    client_send(listener->client, command);
}

START_TEST(replica_is_asked_what_it_holds_when_somebody_waits_for_it) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    struct listener *replica = listener_new(&server);
    server_expect_log(&server, "Synchronization with replica");
    for (int i = 0; i < 3; i++) {
        EXPECT(client, "+OK", "SET key value");
        listener_expect(replica, "value"); /* It is asked once then. */
        client_send(client, "WAIT 1 0");
        listener_expect(replica, GETACK);
        expect_quiet(client);
        listener_acknowledge(replica);
        EXPECT_NEXT(client, ":1");
    }
    /* It had asked for all. */
    expect_info_soon(client, "stats", "sync_full:1\r\nsync_partial_ok:0\r\nsync_partial_err:0");
    listener_free(replica);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(replica_that_acknowledges_what_it_was_asked_confirms_a_read) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    struct listener *replica = listener_new(&server);
    server_expect_log(&server, "Synchronization with replica");
    EXPECT(client, "+OK", "SET key value");
    listener_expect(replica, "value"); /* It is asked once then. */
    EXPECT(client, "+OK", "CLIENT QUORUM WRITE 1 READ 2 TIMEOUT 0");
    listener_expect(replica, GETACK); /* What it holds is asked for, too. */
    for (int i = 0; i < 3; i++) {
        client_send(client, "GET key");
        listener_expect(replica, GETACK);
        expect_quiet(client);
        /* What is asked now is not answered by what has come so far. */
        client_send(client, "GET other");
        if (i == 2) {
            listener_expect(replica, GETACK);
        }
        listener_acknowledge(replica);
        EXPECT_NEXT(client, "value");
        if (i != 2) {
            listener_expect(replica, GETACK);
            expect_quiet(client);
            listener_acknowledge(replica);
        }
        EXPECT_NEXT(client, "nil");
    }
    listener_free(replica);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* 16 MB, more than a socket takes. Answers a client of the server. */
static redisContext *fill_beyond_a_socket(const struct server *server) {
    redisContext *client = server_connect(server);
    for (int i = 0; i < 16; i++) {
        char command[64];
        snprintf(command, sizeof(command), "SETRANGE key:%d 1000000 x", i);
        EXPECT(client, ":1000001", command);
    }
    EXPECT(client, "+OK", "CONFIG SET rdbcompression no");
    return client;
}

/* Five line feeds in repl-timeout, for longer than that. False: the link has ended. */
static bool link_outlasts(const struct server *server, redisContext *client, int timeout_s) {
    say(client, "CONFIG SET repl-timeout %d", timeout_s);
    redisContext *replica = server_connect(server);
    client_send(replica, "PSYNC ? -1");
    expect_info_soon(client, "replication", "connected_slaves:1");
    bool is_there = true;
    for (int i = 0; i < 7 && is_there; i++) {
        server_sleep_ms(200 * timeout_s); /* pacing */
        is_there = send(replica->fd, "\n", 1, MSG_NOSIGNAL) == 1;
    }
    redisReply *reply = redisCommand(client, "INFO replication");
    is_there = is_there && strstr(reply->str, "connected_slaves:1") != NULL;
    freeReplyObject(reply);
    /* It reads nothing, and now it is silent, too. */
    expect_info_soon(client, "replication", "connected_slaves:0");
    redisFree(replica);
    return is_there;
}

/* As a redis-server does while it loads its file. On a slow machine they may come too late: then it
 * is tried with more time. */
START_TEST(replica_that_reads_nothing_and_sends_line_feeds_is_kept) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = fill_beyond_a_socket(&server);
    for (int timeout_s = 1; !link_outlasts(&server, client, timeout_s); timeout_s *= 2) {
        ck_assert_int_lt(timeout_s, 16);
    }
    server_expect_log(&server, "the replica did not read any data within repl-timeout");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(tool_that_stops_reading_its_file_is_left) {
    struct server server = server_start(server_worker_options[_i], "--repl-timeout 1", NULL);
    redisContext *client = fill_beyond_a_socket(&server);
    redisContext *tool = server_connect(&server);
    client_send(tool, "SYNC");
    server_expect_log(&server, "the replica did not read any data within repl-timeout");
    expect_info_soon(client, "replication", "connected_slaves:0");
    redisFree(tool);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* It always takes something. */
static void leave_slow_tool(const char *workers, const char *limit) {
    struct server server = server_start(workers, "--save", DEBUG_ON, limit, NULL);
    redisContext *client = server_connect(&server);
    for (int i = 0; i < 16; i++) {
        char command[64];
        snprintf(command, sizeof(command), "SETRANGE key:%d 1000000 x", i);
        EXPECT(client, ":1000001", command);
    }
    EXPECT(client, "+OK", "CONFIG SET rdbcompression no");
    redisContext *tool = server_connect(&server);
    client_send(tool, "SYNC");
    static char bytes[64 * 1024];
    int rounds = 0;
    ssize_t got;
    while ((got = recv(tool->fd, bytes, sizeof(bytes), 0)) > 0) {
        ck_assert_int_lt(rounds, 400); /* The sockets hold some MB. */
        say(client, "DEBUG POPULATE 8 written:%d 100000", rounds++);
        server_sleep_ms(20); /* pacing */
    }
    server_expect_log(&server, "lag exceeds client-output-buffer-limit");
    expect_info_soon(client, "replication", "connected_slaves:0");
    expect_info_soon(client, "stats", "client_output_buffer_limit_disconnections:1");
    redisFree(tool);
    redisFree(client);
    server_stop(&server);
}

START_TEST(tool_that_reads_slower_than_is_written_is_left_at_the_hard_limit) {
    leave_slow_tool(server_worker_options[_i], "--client-output-buffer-limit replica 8mb 0 0");
}
END_TEST

START_TEST(tool_that_reads_slower_than_is_written_is_left_at_the_soft_limit) {
    leave_slow_tool(server_worker_options[_i], "--client-output-buffer-limit replica 0 2mb 1");
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        redis_server_is_followed_under_load_and_left_without_a_lost_write,
        what_a_redis_server_sent_is_in_the_log,
        what_a_redis_server_sent_behind_a_copy_that_broke_off_comes_to_be_on_disk,
        a_server_with_an_unfinished_sync_starts_only_as_a_replica,
        a_replica_that_stopped_during_a_full_sync_serves_nothing_until_the_next_one,
        a_replica_that_crashed_in_the_middle_of_a_load_serves_no_partial_data,
        a_replica_that_changes_primaries_in_the_middle_of_a_load_keeps_no_partial_data,
        an_unfinished_sync_is_completed_after_a_detour_to_redis,
        a_full_sync_cancels_a_running_snapshot_which_is_then_repeated,
        a_new_load_waits_for_the_removal_of_the_previous_marker,
        a_replica_whose_disk_hangs_in_a_full_sync_can_be_inspected_and_promoted,
        redis_server_with_what_is_not_known_here_is_refused_and_nothing_is_lost,
        commands_before_one_that_is_not_known_here_take_effect_once,
        keys_of_a_writable_replica_still_expire_after_a_snapshot,
        commands_that_only_redis_servers_hand_on_are_followed,
        every_write_of_a_redis_server_is_followed,
        command_with_an_option_that_is_not_known_here_ends_the_link,
        a_sync_tells_how_much_of_the_file_has_come,
        messages_reach_the_subscribers_of_the_replica_and_of_its_replica,
        messages_reach_the_subscribers_of_a_redis_server,
        redis_server_follows_under_load_and_comes_back_where_it_was,
        file_that_redis_cli_fetches_is_loaded_by_a_redis_server,
        file_that_redis_cli_fetches_leaves_nothing_for_the_next_start,
        replica_whose_own_link_is_down_feeds_no_redis_server,
        stream_is_shown_by_redis_cli,
        replica_is_asked_what_it_holds_when_somebody_waits_for_it,
        replica_that_acknowledges_what_it_was_asked_confirms_a_read,
        replica_that_reads_nothing_and_sends_line_feeds_is_kept,
        tool_that_stops_reading_its_file_is_left,
        tool_that_reads_slower_than_is_written_is_left_at_the_hard_limit,
        tool_that_reads_slower_than_is_written_is_left_at_the_soft_limit,
    };
    return unit_run(server_suite("redis_link", tests, UNIT_COUNT(tests)));
}
