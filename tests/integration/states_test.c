/* No state of a node refuses in a transaction what it allows alone.
 *
 * Each test brings a server into one state. Then every command that COMMAND lists is sent alone and
 * inside MULTI, and so are the requests of `requests`. The arguments of the listed commands are all
 * "x": admission looks at them as keys, and most commands then end with an error of their own,
 * without changing the state.
 */
#define _GNU_SOURCE
#include "tests/integration/nodes.h"
#include "tests/integration/proxy.h"

#include <sys/resource.h>
#include <sys/stat.h>

#define LINE_BYTES 256
#define COMMON "--enable-debug-command yes --save"
#define SUBCOMMANDS 9 /* their place in a row of COMMAND */
#define SLOT_OF_X "16287"

/* Errors that come from the node's state. */
static const char *const refusals[] = {
    "OOM ",  "LOADING ", "MASTERDOWN ", "READONLY ", "MISCONF ",  "NOREPLICAS ", "CLUSTERDOWN ",
    "BUSY ", "MOVED ",   "ASK ",        "TRYAGAIN ", "NOQUORUM ", "REDIRECT ",   NULL};

/* These control the transaction, or are never queued. PFSELFTEST takes seconds. */
static const char *const not_compared[] = {"multi", "exec",  "discard",    "watch",
                                           "quit",  "reset", "pfselftest", NULL};

/* Requests whose arguments decide on their admission. */
static const char *const requests[] = {"GET x",
                                       "PING",
                                       "EVAL return(1) 0",
                                       "EVAL return(redis.call('get','x')) 1 x",
                                       "EVAL return(redis.call('del','x')) 1 x",
                                       "EVAL #!lua\nreturn(1) 0",
                                       "EVAL #!lua\tflags=no-writes\nreturn(1) 1 x",
                                       "EVAL #!lua\tflags=allow-oom\nreturn(1) 0",
                                       "EVAL #!lua\tflags=no-writes,allow-stale\nreturn(1) 0",
                                       "EVAL_RO return(1) 1 x",
                                       "LMPOP 1 x LEFT",
                                       "SINTERCARD 1 x",
                                       NULL};

struct trial {
    redisContext *client;
    const char *before; /* a request that precedes each command and each MULTI, or NULL */
    bool holds_writes;  /* so only other commands are sent */
    bool forwards_searches;
    const char *const *left_out;
    size_t allowed;
    size_t refused;
};

struct outcome {
    bool is_refused;        /* for the node's state */
    bool is_aborted;        /* EXEC ran nothing */
    char error[LINE_BYTES]; /* the first one */
};

static bool is_listed(const char *const *list, const char *name) {
    for (; list != NULL && *list != NULL; list++) {
        if (strcmp(*list, name) == 0) {
            return true;
        }
    }
    return false;
}

static void note_errors(const redisReply *reply, struct outcome *outcome) {
    for (size_t i = 0; reply->type == REDIS_REPLY_ARRAY && i < reply->elements; i++) {
        note_errors(reply->element[i], outcome);
    }
    if (reply->type != REDIS_REPLY_ERROR) {
        return;
    }
    outcome->is_aborted |= strncmp(reply->str, "EXECABORT", strlen("EXECABORT")) == 0;
    if (outcome->error[0] == '\0') {
        for (size_t i = 0; refusals[i] != NULL; i++) {
            const char *word = strstr(reply->str, refusals[i]);
            outcome->is_refused |= word != NULL && (word == reply->str || word[-1] == ' ');
        }
        snprintf(outcome->error, sizeof(outcome->error), "%s", reply->str);
    }
}

static void append(redisContext *client, const char *line) {
    char copy[LINE_BYTES];
    const char *words[SERVER_ARGUMENTS_MAX];
    int count = 0;
    char *save = NULL;
    ck_assert_int_lt(snprintf(copy, sizeof(copy), "%s", line), sizeof(copy));
    for (char *word = strtok_r(copy, " ", &save); word != NULL; word = strtok_r(NULL, " ", &save)) {
        words[count++] = word;
    }
    redisAppendCommandArgv(client, count, words, NULL);
}

/* RESET ends whatever the command has begun, such as a subscription, and marks the last reply. */
static struct outcome try_request(const struct trial *trial, const char *line, bool is_queued) {
    const char *const lines[] = {trial->before, is_queued ? "MULTI" : NULL, line,
                                 is_queued ? "EXEC" : NULL, "RESET"};
    for (size_t i = 0; i < UNIT_COUNT(lines); i++) {
        if (lines[i] != NULL) {
            append(trial->client, lines[i]);
        }
    }
    struct outcome outcome = {.is_refused = false};
    for (bool is_reset = false; !is_reset;) {
        redisReply *reply = NULL;
        ck_assert_msg(redisGetReply(trial->client, (void **)&reply) == REDIS_OK, "%s: %s", line,
                      trial->client->errstr);
        note_errors(reply, &outcome);
        is_reset = reply->type == REDIS_REPLY_STATUS && strcmp(reply->str, "RESET") == 0;
        freeReplyObject(reply);
    }
    return outcome;
}

/* A transaction is no way around a refusal either. */
static void compare(struct trial *trial, const char *line) {
    const struct outcome alone = try_request(trial, line, false);
    const struct outcome queued = try_request(trial, line, true);
    const bool is_spoiled =
        queued.is_aborted && !alone.is_refused && strcmp(alone.error, queued.error) != 0;
    ck_assert_msg(alone.is_refused == queued.is_refused && !is_spoiled,
                  "%s: alone '%s', in MULTI '%s'", line, alone.error, queued.error);
    trial->refused += alone.is_refused;
    trial->allowed += !alone.is_refused;
}

static bool has_flag(const redisReply *row, const char *flag) {
    const redisReply *flags = row->element[2];
    for (size_t i = 0; i < flags->elements; i++) {
        if (strcmp(flags->element[i]->str, flag) == 0) {
            return true;
        }
    }
    return false;
}

static bool may_write(const redisReply *row) {
    static const char *const others[] = {"eval",     "evalsha", "fcall", "publish",
                                         "spublish", "pfcount", NULL};
    return has_flag(row, "write") || is_listed(others, row->element[0]->str);
}

/* The command with the least number of arguments, and with one more if it takes more. */
static void write_request(const redisReply *row, char line[LINE_BYTES]) {
    const long long arity = row->element[1]->integer;
    size_t length = (size_t)snprintf(line, LINE_BYTES, "%s", row->element[0]->str);
    char *bar = strchr(line, '|');
    if (bar != NULL) {
        *bar = ' ';
    }
    for (long long i = bar != NULL ? 2 : 1; i < (arity > 0 ? arity : 1 - arity); i++) {
        length += (size_t)snprintf(line + length, LINE_BYTES - length, " x");
    }
}

static void compare_rows(struct trial *trial, const redisReply *rows) {
    for (size_t i = 0; i < rows->elements; i++) {
        const redisReply *row = rows->element[i];
        const char *name = row->element[0]->str;
        char line[LINE_BYTES];
        write_request(row, line);
        if (row->element[SUBCOMMANDS]->elements > 0) {
            compare_rows(trial, row->element[SUBCOMMANDS]);
        } else if (is_listed(not_compared, name) || is_listed(trial->left_out, name) ||
                   (trial->holds_writes && may_write(row)) ||
                   (trial->forwards_searches && strncmp(name, "ft.", strlen("ft.")) == 0)) {
            continue;
        } else if (has_flag(row, "no_multi")) {
            ck_assert_msg(try_request(trial, line, true).is_aborted, "%s has run in MULTI", line);
        } else {
            compare(trial, line);
        }
    }
}

/* A server in a state may refuse COMMAND, so the table is read before. */
static redisReply *read_table(const struct server *server) {
    redisContext *client = server_connect(server);
    redisReply *table = redisCommand(client, "COMMAND");
    ck_assert(table != NULL && table->type == REDIS_REPLY_ARRAY);
    redisFree(client);
    return table;
}

struct state {
    const char *probe; /* a request that shows the state ... */
    const char *reply; /* ... by this part of its reply */
    const char *before;
    bool holds_writes;
    bool forwards_searches;      /* FT commands need another node, so MULTI refuses them */
    const char *const *left_out; /* commands that would end the state, or wait for its end */
};

static void expect_state(const struct server *server, const struct state *state) {
    redisContext *client = server_connect(server);
    for (struct patience patience = PATIENCE;;) {
        if (state->before != NULL) {
            client_ask(client, state->before);
        }
        const struct reply_text got = client_ask(client, state->probe);
        if (strstr(got.bytes, state->reply) != NULL) {
            break;
        }
        patience_wait(&patience, "%s: got '%s'", state->probe, got.bytes);
    }
    redisFree(client);
}

/* Waits for the state, compares all commands in it, and checks that the state has lasted. */
static void prove(const struct server *server, const redisReply *table, struct state state) {
    expect_state(server, &state);
    struct trial trial = {.client = server_connect(server),
                          .before = state.before,
                          .holds_writes = state.holds_writes,
                          .forwards_searches = state.forwards_searches,
                          .left_out = state.left_out};
    compare_rows(&trial, table);
    for (size_t i = 0; requests[i] != NULL && !state.holds_writes; i++) {
        compare(&trial, requests[i]);
    }
    ck_assert_uint_gt(trial.allowed, 0);
    ck_assert_uint_gt(trial.allowed + trial.refused, table->elements / 2);
    redisFree(trial.client);
    expect_state(server, &state);
}

static void tell(const struct server *server, const char *command) {
    const struct reply_text got = node_ask(server, command);
    ck_assert_msg(got.bytes[0] == '+', "%s: got '%s'", command, got.bytes);
}

static void end_server(struct server *server) {
    server_kill(server);
    server_remove_folder(server->folder);
}

/* ---- a single server ---- */

START_TEST(a_full_server_and_one_with_too_few_replicas) {
    struct server server = server_start(server_worker_options[_i], COMMON, NULL);
    redisReply *table = read_table(&server);
    tell(&server, "CONFIG SET maxmemory 1");
    prove(&server, table, (struct state){.probe = "SET k 1", .reply = "-OOM"});
    tell(&server, "CONFIG SET maxmemory 0 min-replicas-to-write 1");
    prove(&server, table, (struct state){.probe = "SET k 1", .reply = "-NOREPLICAS"});
    freeReplyObject(table);
    server_stop(&server);
}
END_TEST

static void expect_line(const redisContext *client, const char *begin) {
    char line[256];
    client_receive_line(client, line, sizeof(line));
    ck_assert_msg(strncmp(line, begin, strlen(begin)) == 0, "%s instead of %s", line, begin);
}

/* One write to the socket, so that the requests run in one tick. */
START_TEST(a_new_state_refuses_the_next_request_of_a_pipeline) {
    struct server server = server_start(server_worker_options[_i], COMMON, NULL);
    redisContext *client = server_connect(&server);
    char pipeline[256];
    const int length = snprintf(pipeline, sizeof(pipeline),
                                "CONFIG SET min-replicas-to-write 1\r\nSET k 1\r\n"
                                "CONFIG SET min-replicas-to-write 0\r\n");
    ck_assert_int_eq(write(client->fd, pipeline, (size_t)length), length);
    expect_line(client, "+OK");
    expect_line(client, "-NOREPLICAS");
    expect_line(client, "+OK");
    const int more = snprintf(pipeline, sizeof(pipeline), "REPLICAOF 127.0.0.1 %d\r\nSET k 1\r\n",
                              server_free_port());
    ck_assert_int_eq(write(client->fd, pipeline, (size_t)more), more);
    expect_line(client, "+OK");
    expect_line(client, "-READONLY");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_transaction_drains_a_queue_of_a_full_server) {
    struct server server = server_start(server_worker_options[_i], COMMON, NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, ":2", "RPUSH jobs a b");
    EXPECT(client, ":1", "HSET hash field 1");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "SET key 1");
    tell(&server, "CONFIG SET maxmemory 1");
    EXPECT_PART(client, "-EXECABORT Transaction discarded because of: OOM", "EXEC");
    EXPECT(client, "[:1]", "HEXPIRE hash 1000 FIELDS 1 field");
    EXPECT(client, "[:1]",
           "EVAL return(redis.call('hpexpire','hash',900000,'fields',1,'field')) 0");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "LPOP jobs");
    EXPECT(client, "+QUEUED", "DEL hash");
    EXPECT(client, "[a :1]", "EXEC");
    /* The queue of a full server still has a limit. */
    tell(&server, "CONFIG SET client-query-buffer-limit 1mb");
    EXPECT(client, "+OK", "MULTI");
    static const char name[100000];
    redisReply *reply = NULL;
    for (int i = 0; (reply = redisCommand(client, "GET %b", name, sizeof(name))) != NULL; i++) {
        ck_assert_int_lt(i, 20);
        freeReplyObject(reply);
    }
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The writes that a full Redis 8.8 takes. Commands that do not write are all taken. */
static const char *const taken_when_full[] = {"blmpop",
                                              "blpop",
                                              "brpop",
                                              "bzmpop",
                                              "bzpopmax",
                                              "bzpopmin",
                                              "del",
                                              "delex",
                                              "expire",
                                              "expireat",
                                              "flushall",
                                              "flushdb",
                                              "function|delete",
                                              "function|flush",
                                              "getdel",
                                              "getex",
                                              "hdel",
                                              "hexpire",
                                              "hexpireat",
                                              "hgetdel",
                                              "hgetex",
                                              "hpersist",
                                              "hpexpire",
                                              "hpexpireat",
                                              "lmpop",
                                              "lpop",
                                              "lrem",
                                              "ltrim",
                                              "migrate",
                                              "move",
                                              "persist",
                                              "pexpire",
                                              "pexpireat",
                                              "rename",
                                              "renamenx",
                                              "rpop",
                                              "smove",
                                              "spop",
                                              "srem",
                                              "swapdb",
                                              "unlink",
                                              "xack",
                                              "xackdel",
                                              "xautoclaim",
                                              "xcfgset",
                                              "xclaim",
                                              "xdel",
                                              "xdelex",
                                              "xgroup|delconsumer",
                                              "xgroup|destroy",
                                              "xgroup|setid",
                                              "xnack",
                                              "xreadgroup",
                                              "xtrim",
                                              "zmpop",
                                              "zpopmax",
                                              "zpopmin",
                                              "zrem",
                                              "zremrangebylex",
                                              "zremrangebyrank",
                                              "zremrangebyscore",
                                              NULL};

static void expect_taken(const struct trial *trial, const redisReply *rows) {
    for (size_t i = 0; i < rows->elements; i++) {
        const redisReply *row = rows->element[i];
        const char *name = row->element[0]->str;
        expect_taken(trial, row->element[SUBCOMMANDS]);
        if (is_listed(not_compared, name) || has_flag(row, "no_multi") ||
            (has_flag(row, "write") && !is_listed(taken_when_full, name))) {
            continue;
        }
        char line[LINE_BYTES];
        char script[2 * LINE_BYTES];
        write_request(row, line);
        snprintf(script, sizeof(script), "EVAL return(redis.call(unpack(ARGV))) 0 %s", line);
        ck_assert_msg(!try_request(trial, line, false).is_refused, "%s is refused", line);
        ck_assert_msg(!try_request(trial, script, false).is_refused, "%s is refused", script);
    }
}

START_TEST(a_full_server_takes_what_a_full_redis_takes) {
    struct server server = server_start(server_worker_options[_i], COMMON, NULL);
    redisReply *table = read_table(&server);
    tell(&server, "SET kept 1"); /* With a sanitizer, only data counts as used memory. */
    tell(&server, "CONFIG SET maxmemory 1");
    const struct trial trial = {.client = server_connect(&server)};
    ck_assert(try_request(&trial, "SET x 1", false).is_refused);
    expect_taken(&trial, table);
    redisFree(trial.client);
    freeReplyObject(table);
    server_stop(&server);
}
END_TEST

/* Only the slot of "unconfirmed" has a change that lacks the quorum. */
START_TEST(a_primary_whose_quorum_is_out_of_reach) {
    struct server primary = server_start(server_worker_options[_i], COMMON, NULL);
    struct server replica = server_start("--workers 1 --save", NULL);
    redisReply *table = read_table(&primary);
    redisContext *client = server_connect(&replica);
    follow(client, primary.port);
    wait_for_link(client, true);
    redisFree(client);
    tell(&primary, "CONFIG SET write-quorum 2 write-quorum-timeout 0");
    tell(&primary, "SET confirmed 1");
    server_pause(&replica);
    tell(&primary, "CONFIG SET write-quorum-timeout 1 repl-timeout 1000");
    node_expect_soon(&primary, "-NOQUORUM", "SET unconfirmed 1");
    struct trial trial = {.client = server_connect(&primary)};
    compare(&trial, "GET confirmed");
    ck_assert_uint_eq(trial.allowed, 1);
    redisFree(trial.client);
    prove(&primary, table, (struct state){.probe = "GET unconfirmed", .reply = "-NOQUORUM"});
    freeReplyObject(table);
    end_server(&replica);
    end_server(&primary);
}
END_TEST

START_TEST(a_server_whose_log_cannot_be_written) {
    static const char *const new_log[] = {"bgrewriteaof", NULL};
    struct server server = server_start(server_worker_options[_i], COMMON, NULL);
    redisReply *table = read_table(&server);
    redisContext *writer = server_connect(&server);
    const struct rlimit limit = {.rlim_cur = 4096, .rlim_max = RLIM_INFINITY};
    ck_assert_str_eq(client_ask_with(writer, "SET key", 2 * limit.rlim_cur).bytes, "+OK");
    ck_assert_int_eq(prlimit(server.pid, RLIMIT_FSIZE, &limit, NULL), 0);
    EXPECT(writer, "+OK", "MULTI");
    ck_assert_str_eq(client_ask_with(writer, "SET key", 2 * limit.rlim_cur).bytes, "+QUEUED");
    client_send(writer, "EXEC");
    prove(&server, table,
          (struct state){.probe = "PING", .reply = "-MISCONF Errors writing", .left_out = new_log});
    redisFree(writer);
    freeReplyObject(table);
    end_server(&server);
}
END_TEST

/* A folder in the snapshot's place makes snapshots fail, so the log cannot be trimmed either. */
START_TEST(a_server_without_snapshots_and_without_room) {
    struct server server = server_start(server_worker_options[_i], COMMON " 3600 1000000", NULL);
    redisReply *table = read_table(&server);
    redisContext *client = server_connect(&server);
    char path[LINE_BYTES];
    snprintf(path, sizeof(path), "%s/dump.snapshot", server.folder);
    ck_assert_int_eq(mkdir(path, 0700), 0);
    EXPECT(client, "-ERR", "SAVE");
    prove(&server, table, (struct state){.probe = "PING", .reply = "-MISCONF Redis is config"});
    tell(&server, "CONFIG SET stop-writes-on-bgsave-error no log-size-max 2mb");
    expect_soon(client, "+PONG", "PING");
    while (strcmp(client_ask_with(client, "SET key", 100000).bytes, "+OK") == 0) {
    }
    prove(&server, table,
          (struct state){.probe = "SET k 1", .reply = "-MISCONF The append-only log and"});
    redisFree(client);
    freeReplyObject(table);
    end_server(&server);
}
END_TEST

/* The script has written, so SCRIPT KILL does not end it. */
START_TEST(a_server_with_a_busy_script) {
    struct server server =
        server_start(server_worker_options[_i], COMMON " --busy-reply-threshold 1", NULL);
    redisReply *table = read_table(&server);
    redisContext *runner = server_connect(&server);
    client_send(runner, "EVAL redis.call('set','k',1)while(true)do\tend 0");
    prove(&server, table, (struct state){.probe = "PING", .reply = "-BUSY"});
    redisFree(runner);
    freeReplyObject(table);
    end_server(&server);
}
END_TEST

START_TEST(a_transaction_can_kill_a_busy_script) {
    struct server server =
        server_start(server_worker_options[_i], COMMON " --busy-reply-threshold 1", NULL);
    redisContext *runner = server_connect(&server);
    redisContext *client = server_connect(&server);
    client_send(runner, "EVAL while(true)do\tend 0");
    node_expect_soon(&server, "-BUSY", "PING");
    EXPECT(client, "+OK", "WATCH key");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "SCRIPT KILL");
    EXPECT(client, "[+OK]", "EXEC");
    ck_assert_ptr_nonnull(strstr(client_read(runner).bytes, "Script killed by user"));
    redisFree(client);
    redisFree(runner);
    server_stop(&server);
}
END_TEST

/* With key-load-delay, the import of an RDB file lasts longer than the test. */
START_TEST(a_server_that_loads) {
    struct server source = server_start("--workers 1 --save", NULL);
    redisReply *table = read_table(&source);
    tell(&source, "SET key 1");
    tell(&source, "SAVE");
    struct server server = {.port = server_free_port()};
    unit_folder_make(server.folder);
    char from[LINE_BYTES];
    char to[LINE_BYTES];
    snprintf(from, sizeof(from), "%s/dump.rdb", source.folder);
    snprintf(to, sizeof(to), "%s/dump.rdb", server.folder);
    ck_assert_int_eq(rename(from, to), 0);
    end_server(&source);
    server_launch_in_place(&server, server_worker_options[_i],
                           COMMON " --key-load-delay 2000000000", NULL);
    redisFree(server_connect_soon(&server));
    prove(&server, table, (struct state){.probe = "GET k", .reply = "-LOADING"});
    freeReplyObject(table);
    end_server(&server);
}
END_TEST

/* ---- replication ---- */

START_TEST(a_replica_that_is_whole_then_stale) {
    struct server primary = server_start("--workers 1 --save", NULL);
    struct server replica = server_start(server_worker_options[_i], COMMON, NULL);
    redisReply *table = read_table(&replica);
    redisContext *client = server_connect(&replica);
    follow(client, primary.port);
    wait_for_link(client, true);
    EXPECT(client, ":0", "DBSIZE");
    tell(&primary, "SET copied 1");
    expect_soon(client, "1", "GET copied");
    prove(&replica, table, (struct state){.probe = "SET k 1", .reply = "-READONLY"});
    prove(&replica, table,
          (struct state){.before = "CLIENT CAPA redirect", .probe = "GET k", .reply = "-REDIRECT"});
    end_server(&primary);
    tell(&replica, "CONFIG SET replica-serve-stale-data no");
    prove(&replica, table, (struct state){.probe = "GET k", .reply = "-MASTERDOWN"});
    redisFree(client);
    freeReplyObject(table);
    end_server(&replica);
}
END_TEST

START_TEST(a_replica_with_half_a_copy) {
    struct server primary = server_start("--workers 1 --save", NULL);
    struct server replica = server_start(server_worker_options[_i], COMMON, NULL);
    redisReply *table = read_table(&replica);
    redisContext *client = server_connect(&primary);
    for (int i = 0; i < 200; i++) {
        char value[4000];
        ck_assert_int_eq(getrandom(value, sizeof(value), 0), sizeof(value));
        freeReplyObject(redisCommand(client, "SET key:%d %b", i, value, sizeof(value)));
    }
    redisFree(client);
    client = server_connect(&replica);
    sync_in_part(client, &primary);
    prove(&replica, table, (struct state){.probe = "GET k", .reply = "-LOADING"});
    /* This is how Sentinel names another primary. */
    char command[LINE_BYTES];
    snprintf(command, sizeof(command), "SLAVEOF 127.0.0.1 %d", primary.port);
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", command);
    EXPECT(client, "+QUEUED", "CLIENT KILL TYPE pubsub");
    EXPECT(client, "[+OK :0]", "EXEC");
    expect_soon(client, ":200", "DBSIZE");
    redisFree(client);
    freeReplyObject(table);
    end_server(&replica);
    end_server(&primary);
}
END_TEST

/* SHUTDOWN holds writes as CLIENT PAUSE WRITE does, while it waits for a replica. */
START_TEST(a_primary_that_holds_writes_for_its_shutdown) {
    struct server primary =
        server_start(server_worker_options[_i], COMMON " --shutdown-timeout 1000", NULL);
    struct server replica = server_start("--workers 1 --save", NULL);
    redisReply *table = read_table(&primary);
    redisContext *client = server_connect(&replica);
    follow(client, primary.port);
    wait_for_link(client, true);
    tell(&primary, "CONFIG SET repl-timeout 1000");
    server_pause(&replica);
    tell(&primary, "SET key 1");
    kill(primary.pid, SIGTERM);
    prove(&primary, table,
          (struct state){
              .probe = "INFO server", .reply = "shutdown_in_milliseconds", .holds_writes = true});
    redisFree(client);
    freeReplyObject(table);
    end_server(&replica);
    end_server(&primary);
}
END_TEST

/* ---- a cluster ---- */

/* These need no argument to change the map. */
static const char *const map_changes[] = {"cluster|flushslots", "cluster|bumpepoch",
                                          "cluster|override", "cluster|cancelslotmigrations", NULL};

static void prove_in_cluster(const struct server *node, const redisReply *table,
                             struct state state) {
    state.left_out = map_changes;
    prove(node, table, state);
}

static void tell_with_id(const struct server *node, const char *words, const struct server *other) {
    char command[LINE_BYTES];
    snprintf(command, sizeof(command), "%s %.40s", words, node_id(other).bytes);
    node_expect_soon(node, "+OK", command);
}

/* The first node has all slots. Nodes are taken for dead only long after a pause of the machine. */
static void start_pair(struct server nodes[2], const char *workers) {
    for (size_t i = 0; i < 2; i++) {
        nodes[i] = server_start("--cluster-enabled yes --cluster-node-timeout 15000", COMMON,
                                workers, NULL);
    }
    nodes_meet(nodes, 2);
    tell(&nodes[0], "CLUSTER ADDSLOTSRANGE 0 16383");
    node_expect_soon(&nodes[0], "nil", "GET x");
    node_expect_soon(&nodes[1], "-MOVED", "GET x");
}

START_TEST(nodes_between_which_a_slot_migrates) {
    struct server nodes[2];
    start_pair(nodes, server_worker_options[_i]);
    redisReply *table = read_table(&nodes[0]);
    tell_with_id(&nodes[1], "CLUSTER SETSLOT " SLOT_OF_X " IMPORTING", &nodes[0]);
    tell_with_id(&nodes[0], "CLUSTER SETSLOT " SLOT_OF_X " MIGRATING", &nodes[1]);
    prove_in_cluster(&nodes[0], table,
                     (struct state){.probe = "GET x", .reply = "-ASK", .forwards_searches = true});
    redisContext *searcher = server_connect(&nodes[0]);
    EXPECT(searcher, "+OK", "MULTI");
    EXPECT_PART(searcher, "-CROSSSLOT A search command", "FT.SEARCH i *");
    redisFree(searcher);
    prove_in_cluster(
        &nodes[1], table,
        (struct state){.probe = "GET x", .reply = "-MOVED", .forwards_searches = true});
    prove_in_cluster(
        &nodes[1], table,
        (struct state){
            .before = "ASKING", .probe = "GET {x}y", .reply = "nil", .forwards_searches = true});
    redisContext *client = server_connect(&nodes[1]);
    EXPECT(client, "+OK", "ASKING");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "INCR {x}y");
    EXPECT(client, "+QUEUED", "EXPIRE {x}y 1000");
    EXPECT(client, "[:1 :1]", "EXEC");
    redisFree(client);
    freeReplyObject(table);
    end_server(&nodes[0]);
    end_server(&nodes[1]);
}
END_TEST

START_TEST(a_replica_of_a_cluster) {
    struct server nodes[2];
    start_pair(nodes, server_worker_options[_i]);
    redisReply *table = read_table(&nodes[0]);
    tell_with_id(&nodes[1], "CLUSTER REPLICATE", &nodes[0]);
    server_expect_log(&nodes[0], "In sync with this primary: 1 replicas.");
    prove_in_cluster(
        &nodes[1], table,
        (struct state){
            .before = "READONLY", .probe = "GET x", .reply = "nil", .forwards_searches = true});
    prove_in_cluster(
        &nodes[1], table,
        (struct state){.probe = "GET x", .reply = "-MOVED", .forwards_searches = true});
    freeReplyObject(table);
    end_server(&nodes[0]);
    end_server(&nodes[1]);
}
END_TEST

START_TEST(a_cluster_that_lacks_a_slot) {
    struct server node = server_start("--cluster-enabled yes", NODE_TIMEOUT,
                                      server_worker_options[_i], COMMON, NULL);
    redisReply *table = read_table(&node);
    tell(&node, "CLUSTER ADDSLOTSRANGE 1 16383");
    prove_in_cluster(&node, table,
                     (struct state){.probe = "GET x", .reply = "-CLUSTERDOWN The cluster"});
    tell(&node, "CONFIG SET cluster-allow-reads-when-down yes");
    prove_in_cluster(&node, table,
                     (struct state){.probe = "SET x 1", .reply = "only accepts read"});
    freeReplyObject(table);
    end_server(&node);
}
END_TEST

/* The replica in sync and the third voter are gone, so the primary gets no lease any more. */
START_TEST(a_primary_without_a_lease) {
    struct server nodes[3];
    for (size_t i = 0; i < 3; i++) {
        nodes[i] = server_start("--cluster-enabled yes", NODE_TIMEOUT, server_worker_options[_i],
                                COMMON, NULL);
    }
    redisReply *table = read_table(&nodes[0]);
    nodes_meet(nodes, 3);
    tell(&nodes[0], "CLUSTER ADDSLOTSRANGE 0 16383");
    tell_with_id(&nodes[1], "CLUSTER REPLICATE", &nodes[0]);
    server_expect_log(&nodes[0], "In sync with this primary: 1 replicas.");
    nodes_expect_voters(nodes, 3);
    server_pause(&nodes[2]);
    server_pause(&nodes[1]);
    tell(&nodes[0], "CONFIG SET cluster-node-timeout 100");
    /* A client is disconnected if the lease ends between its command and the reply. */
    node_expect_soon(&nodes[0], "cluster_state:fail", "CLUSTER INFO");
    prove_in_cluster(&nodes[0], table,
                     (struct state){.probe = "FLUSHDB x", .reply = "-CLUSTERDOWN"});
    tell(&nodes[0], "CONFIG SET cluster-allow-reads-when-down yes");
    prove_in_cluster(&nodes[0], table, (struct state){.probe = "GET x", .reply = "nil"});
    freeReplyObject(table);
    for (size_t i = 0; i < 3; i++) {
        end_server(&nodes[i]);
    }
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        a_full_server_and_one_with_too_few_replicas,
        a_new_state_refuses_the_next_request_of_a_pipeline,
        a_transaction_drains_a_queue_of_a_full_server,
        a_transaction_can_kill_a_busy_script,
        a_primary_whose_quorum_is_out_of_reach,
    };
    /* These take longer, and run only with several workers. */
    const TTest *const longer_tests[] = {
        a_full_server_takes_what_a_full_redis_takes,
        a_server_whose_log_cannot_be_written,
        a_server_without_snapshots_and_without_room,
        a_server_with_a_busy_script,
        a_server_that_loads,
        a_replica_that_is_whole_then_stale,
        a_replica_with_half_a_copy,
        a_primary_that_holds_writes_for_its_shutdown,
        nodes_between_which_a_slot_migrates,
        a_replica_of_a_cluster,
        a_cluster_that_lacks_a_slot,
        a_primary_without_a_lease,
    };
    Suite *suite = server_suite("states", tests, UNIT_COUNT(tests));
    TCase *longer = tcase_create("longer");
    const int options = (int)UNIT_COUNT(server_worker_options);
    tcase_set_timeout(longer, UNIT_TIMEOUT_SECONDS);
    for (size_t i = 0; i < UNIT_COUNT(longer_tests); i++) {
        tcase_add_loop_test(longer, longer_tests[i], options - 1, options);
    }
    suite_add_tcase(suite, longer);
    return unit_run(suite);
}
