/* Limits are checked before the memory is spent, and buffers do not displace keys. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* nftw, prlimit */
#endif

#include "tests/integration/faces.h"
#include "tests/integration/replicas.h"
#include "tests/unit/mock_groups.h"

#include <sys/resource.h>

#define MIB (1024LL * 1024)
#define NODES 3
#define NO_WAL "--appendonly no --save \"\" --enable-debug-command yes"

/* Returns a field of the process's status file, in bytes. */
static long long status_bytes(const struct server *server, const char *name) {
    char text[4096];
    (void)snprintf(text, sizeof(text), "/proc/%d/status", server->pid);
    FILE *file = fopen(text, "r");
    ck_assert_ptr_nonnull(file);
    text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
    (void)fclose(file);
    const char *line = strstr(text, name);
    ck_assert_ptr_nonnull(line);
    return strtoll(line + strlen(name), NULL, 10) * 1024;
}

/* Expects a peak of resident memory below the bound. Sanitizers keep freed memory. */
static void expect_peak(const struct server *server, long long bytes) {
    if (!server_is_sanitized()) {
        ck_assert_int_lt(status_bytes(server, "VmHWM:"), bytes);
    }
}

/* Runs a script without keys, and expects a reply that contains `part`. */
static void expect_script(redisContext *client, const char *part, const char *script) {
    redisReply *reply = redisCommand(client, "EVAL %s 0", script);
    ck_assert_msg(reply != NULL && reply->str != NULL && strstr(reply->str, part) != NULL, "%s",
                  script);
    freeReplyObject(reply);
}

/* Creates values with one element of 100 kB, and a list of 5000 short elements. */
static void fill(redisContext *client) {
    expect_script(
        client, "OK",
        "local v = ('x'):rep(1e5) redis.call('sadd', 's', v) redis.call('zadd', 'z', 1, v) "
        "redis.call('hset', 'h', 'f', v) for i = 1, 5000 do redis.call('rpush', 'l', 'h') end "
        "return redis.call('set', 'text', v:sub(1, 11000))");
}

/* Expects a disconnection, without any part of the reply. */
static void expect_no_reply(redisContext *client, const char *command) {
    char byte;
    client_send(client, command);
    ck_assert_int_le(recv(client->fd, &byte, 1, 0), 0);
    redisFree(client);
}

/* Sends requests whose arguments ask for about 500 MB. */
static void check_refusals(redisContext *client) {
    static const char *const refused[] = {
        "SRANDMEMBER s -5000",
        "ZRANDMEMBER z -5000 WITHSCORES",
        "HRANDFIELD h -5000 WITHVALUES",
        "HRANDFIELD h -9223372036854775807",
    };
    fill(client);
    for (size_t i = 0; i < UNIT_COUNT(refused); i++) {
        EXPECT_PART(client, "-OOM", refused[i]);
    }
}

/* Sends those requests, and others that only the available memory limits. */
static void check_amplifiers(const struct server *server) {
    redisContext *client = server_connect(server);
    check_refusals(client);
    EXPECT_PART(client, "-OOM", "SETRANGE new 500000000 x");
    EXPECT_PART(client, "-OOM", "SETBIT new 4000000000 1");
    EXPECT_PART(client, "-OOM", "SORT l BY nosort GET *->f STORE new");
    EXPECT_PART(client, "Insufficient memory", "LCS text text");
    expect_script(client, "OOM", "return redis.call('sort', 'l', 'by', 'nosort', 'get', '*->f')");
    EXPECT(client, ":0", "EXISTS new");

    /* A transaction still runs to its end, and its scripts see whole replies. */
    redisContext *greedy = server_connect(server);
    EXPECT(greedy, "+OK", "MULTI");
    EXPECT(greedy, "+QUEUED", "SORT l BY nosort GET *->f");
    EXPECT(greedy, "+QUEUED", "EVAL redis.call('set','n',#redis.call('lrange','l',0,9)) 0");
    expect_no_reply(greedy, "EXEC");
    EXPECT(client, "10", "GET n");
    redisFree(client);
}

/* Expects an array of this length. */
static void expect_elements(redisContext *client, size_t count, const char *command) {
    redisReply *reply = redisCommand(client, command, NULL);
    ck_assert_msg(reply != NULL && reply->elements == count, "%s", command);
    freeReplyObject(reply);
}

START_TEST(maxmemory_bounds_repetitions_but_no_other_result) {
    struct server server = server_start("--workers 3", NO_WAL, "--maxmemory 32mb", NULL);
    redisContext *client = server_connect(&server);
    check_refusals(client);
    expect_peak(&server, 300 * MIB);
    expect_elements(client, 800, "SORT l BY nosort LIMIT 0 800 GET *->f");
    EXPECT(client, ":40000001", "SETRANGE new 40000000 x");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* Leaves a server with mock cgroups no available memory, except for swap space. */
static void exhaust_memory(redisContext *client, const char *root) {
    mock_groups_write(root, (struct mock_file){MOCK_V2 "/memory.max", "1048576\n"});
    eventually_int(client_ask(client, "SETRANGE {b}probe 5000000 x").bytes[0] == '-' ||
                       client_ask(client, "DEL {b}probe").bytes[0] != ':',
                   ==, true);
}

START_TEST(a_lack_of_memory_refuses_large_requests_and_loses_no_element) {
    static const char *const refused[] = {
        "LPOP l 600",
        "LMPOP 1 l LEFT COUNT 600",
        "SPOP s 600",
        "SPOP s 599",
        "ZPOPMIN z 600",
        "SORT l ALPHA LIMIT 0 1",
        "SORT digits LIMIT 0 1",
        "SUNIONSTORE new s",
        "SUNION s s s s s s s s s s s",
        "SUNIONCARD 11 s s s s s s s s s s s",
        "ZUNION 2 z s",
        "ZINTERSTORE new 2 z s",
        "ZDIFF 1 z",
        "ZRANGESTORE new z 0 -1",
        "GEORADIUS z 1 1 1 km COUNT 1",
        "LMOVEM digits new LEFT LEFT COUNT 120000 OBO",
        "DUMP l",
        "COPY l new",
        "RENAME l b", /* to the other worker's store */
        "JSON.GET j $..*",
        "JSON.SET numbers $[*] \"0123456789012345678901234567890123456789\"",
        "SETRANGE new 1000000 x",
    };
    char root[UNIT_FOLDER_BYTES];
    unit_folder_make(root);
    struct server server = server_start("--workers 2", NO_WAL, "--control-group-root", root, NULL);
    redisContext *client = server_connect(&server);
    expect_script(
        client, "OK",
        "local c = redis.call c('json.set', 'j', '$', '[]') for i = 1, 600 do "
        "local v = ('x'):rep(1e4) .. i c('rpush', 'l', v) c('sadd', 's', v) c('hset', 'h', i, v) "
        "c('geoadd', 'z', 1, 1, v) c('xadd', 'x', i, 'f', v) c('append', 'text', v) "
        "c('json.arrappend', 'j', '$', cjson.encode(v)) c('rpush', 'digits', v:byte(1, 200)) end "
        "c('json.set', 'numbers', '$', '[' .. ('1,'):rep(12e4) .. '1]') "
        "return c('xgroup', 'create', 'x', 'g', 0)");
    redisReply *dump = redisCommand(client, "DUMP digits");
    exhaust_memory(client, root);
    const long long changes = info(client, "rdb_changes_since_last_save");
    for (size_t i = 0; i < UNIT_COUNT(refused); i++) {
        EXPECT_PART(client, "-OOM", refused[i]);
    }
    ck_assert_int_eq(info(client, "rdb_changes_since_last_save"), changes);
    EXPECT(client, ":1", "COPY text shared");
    EXPECT_PART(client, "-OOM", "SETBIT shared 0 1");
    EXPECT(client, ":0", "RENAMENX l s");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "SMEMBERS s");
    EXPECT(client, "+QUEUED", "LPOP digits");
    EXPECT_PART(client, "at once 120]", "EXEC");
    redisReply *restored = redisCommand(client, "RESTORE s 0 %b REPLACE", dump->str, dump->len);
    ck_assert_msg(restored->type == REDIS_REPLY_ERROR && strstr(restored->str, "OOM") != NULL, "%s",
                  restored->str);
    EXPECT(client, ":600", "SCARD s");
    freeReplyObject(restored);
    freeReplyObject(dump);
    expect_script(
        client, "600",
        "local n = 0 for i = 1, 2 do n = n + #redis.call('xreadgroup', 'group', 'g', 'c', "
        "'noack', 'streams', 'x', '>')[1][2] end return tostring(n)");
    expect_script(client, "600",
                  "local f = {} for i = 1, 600 do f[i] = i end "
                  "return tostring(#redis.call('hgetdel', 'h', 'fields', 600, unpack(f)))");

    /* A request of many arguments grows the input buffer. */
    redisContext *sender = server_connect(&server);
    char argument[8192];
    const int length = snprintf(argument, sizeof(argument), "$8000\r\n%08000d\r\n", 0);
    (void)send(sender->fd, "*9999\r\n", 7, MSG_NOSIGNAL);
    for (int i = 0; i < 2000; i++) {
        (void)send(sender->fd, argument, (size_t)length, MSG_NOSIGNAL);
    }
    server_expect_log(&server, "no memory for a request");
    redisFree(sender);

    mock_groups_write(root, (struct mock_file){"/proc/meminfo", "SwapFree: 9000000 kB\n"});
    eventually_int(client_ask(client, "COPY l new").bytes[0], ==, ':');
    expect_elements(client, 600, "LPOP l 600");
    redisFree(client);
    server_stop(&server);
    mock_groups_remove(root);
}
END_TEST

START_TEST(a_lack_of_memory_shortens_the_backlog_in_memory) {
    char root[UNIT_FOLDER_BYTES];
    unit_folder_make(root);
    struct server primary = server_start("--workers 1", NO_WAL, "--control-group-root", root, NULL);
    struct server replica = server_start("--workers 1", NO_WAL, NULL);
    redisContext *client = server_connect(&primary);
    redisContext *follower = server_connect(&replica);
    freeReplyObject(redisCommand(follower, "REPLICAOF 127.0.0.1 %d", primary.port));
    exhaust_memory(client, root);
    EXPECT(client, "+OK", "SET a 1");
    EXPECT(client, ":1", "WAIT 1 0");
    server_pause(&replica);
    for (int i = 0; i < 80; i++) {
        ck_assert_str_eq(client_ask_with(client, "SET a", MIB).bytes, "+OK");
    }
    eventually_int(info(client, "mem_total_replication_buffers"), <, 50 * MIB);
    server_resume(&replica);
    server_expect_log(&primary, "fallen behind the in-memory replication backlog");
    redisFree(follower);
    redisFree(client);
    server_stop(&replica);
    server_stop(&primary);
    mock_groups_remove(root);
}
END_TEST

/* Repeats a command that logs a megabyte in one transaction. */
static void expect_refused_halfway(redisContext *client, const char *command) {
    EXPECT(client, "+OK", "MULTI");
    for (int i = 0; i < 20; i++) {
        EXPECT(client, "+QUEUED", command);
    }
    redisReply *replies = redisCommand(client, "EXEC");
    ck_assert_uint_eq(replies->elements, 20);
    ck_assert_int_eq(replies->element[0]->type, REDIS_REPLY_INTEGER);
    ck_assert_int_eq(replies->element[19]->type, REDIS_REPLY_ERROR);
    freeReplyObject(replies);
}

/* Queues 12 MB of arguments for a command whose format takes one number. */
static void queue_large_transaction(redisContext *client, const char *command) {
    EXPECT(client, "+OK", "MULTI");
    for (int i = 0; i < 600; i++) {
        freeReplyObject(redisCommand(client, command, i));
    }
}

START_TEST(writes_whose_log_records_lack_memory_are_refused) {
    char root[UNIT_FOLDER_BYTES];
    unit_folder_make(root);
    struct server server =
        server_start("--workers 1 --appendonly yes", "--control-group-root", root, NULL);
    redisContext *client = server_connect(&server);
    exhaust_memory(client, root);
    expect_script(client, "OOM command not allowed: not enough memory for the log",
                  "local v = ('x'):rep(1e4) for i = 1, 1e4 do redis.call('set', 'k', v) end");
    EXPECT(client, ":1", "DEL k");
    expect_script(client, "OOM",
                  "local k = ('x'):rep(1e4) redis.call('set', k, 1) "
                  "for i = 1, 1e4 do redis.call('expire', k, 1000 + i) end");
    expect_script(client, "filled",
                  "for i = 1, 100 do redis.call('rpush', 'l', ('x'):rep(1e4)) end return 'filled'");
    expect_refused_halfway(client, "COPY l copy REPLACE");
    expect_refused_halfway(client, "EVAL return(redis.call('copy','l','copy','replace')) 0");
    /* The records of earlier requests do not make a small script fail. */
    for (int i = 0; i < 6; i++) {
        redisAppendCommand(client, "COPY l copy REPLACE");
    }
    redisAppendCommand(client, "EVAL return(redis.call('rpush','m',redis.call('lpop','l'))) 0");
    for (int i = 0; i < 7; i++) {
        redisReply *reply = NULL;
        ck_assert_int_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
        ck_assert_int_eq(reply->integer, 1);
        freeReplyObject(reply);
    }
    queue_large_transaction(client, "HSET k f %020000d");
    EXPECT_PART(client, "-EXECABORT Transaction discarded because of: OOM", "EXEC");
    queue_large_transaction(client, "EVAL return(redis.call('set','k',ARGV[1])) 0 %020000d");
    EXPECT_PART(client, "-EXECABORT Transaction discarded because of: OOM", "EXEC");
    EXPECT(client, ":0", "EXISTS k");
    queue_large_transaction(client, "EVAL_RO return(#ARGV[1]) 0 %020000d");
    EXPECT_PART(client, ":20000", "EXEC");
    queue_large_transaction(client, "EVAL #!lua\tflags=no-writes\nreturn(#ARGV[1]) 0 %020000d");
    EXPECT_PART(client, ":20000", "EXEC");
    redisFree(client);
    server_stop(&server);
    mock_groups_remove(root);
}
END_TEST

/* Expects a reply that reports a lack of memory, and frees it. */
static void expect_no_memory(redisReply *reply) {
    ck_assert_int_eq(reply->type, REDIS_REPLY_ERROR);
    ck_assert_msg(strstr(reply->str, "not enough memory") != NULL, "%s", reply->str);
    freeReplyObject(reply);
}

/* Loads a library with a variable of this many MiB. */
static redisReply *load_library(redisContext *client, int mib) {
    return redisCommand(
        client, "FUNCTION LOAD %s%d%s",
        "#!lua name=l\nlocal s, t = 'x', {} for i = 1, 16 do s = s .. s end for i = 1, 16 * ", mib,
        " do t[i] = i .. s end redis.register_function('f', function() return #t end)");
}

START_TEST(scripts_and_libraries_are_not_loaded_without_memory) {
    char root[UNIT_FOLDER_BYTES];
    unit_folder_make(root);
    struct server server = server_start("--workers 3", NO_WAL, "--control-group-root", root, NULL);
    redisContext *client = server_connect(&server);
    /* About 1 MiB of source, which compiles to more than 10 MiB. */
    redisReply *source = redisCommand(client, "EVAL %s 0", "return ('f=function()end '):rep(7e4)");
    freeReplyObject(load_library(client, 3));
    redisReply *dump = redisCommand(client, "FUNCTION DUMP");
    EXPECT(client, "+OK", "FUNCTION DELETE l");
    exhaust_memory(client, root);
    expect_no_memory(redisCommand(client, "EVAL %s 0", source->str));
    expect_no_memory(redisCommand(client, "SCRIPT LOAD %s", source->str));
    expect_no_memory(redisCommand(client, "FUNCTION LOAD %s%s", "#!lua name=l\n", source->str));
    /* This library fits one worker, but not all three. */
    expect_no_memory(load_library(client, 3));
    expect_no_memory(redisCommand(client, "FUNCTION RESTORE %b", dump->str, dump->len));
    freeReplyObject(load_library(client, 0));
    EXPECT(client, ":0", "FCALL f 0");

    /* Comments take no Lua memory, but their sources add up. */
    for (int i = 0; i < 3; i++) {
        freeReplyObject(redisCommand(client, "SCRIPT LOAD --%d%s", i, source->str));
    }
    expect_no_memory(redisCommand(client, "SCRIPT LOAD --%s", source->str));
    expect_no_memory(redisCommand(client, "EVAL --%s 0", source->str));
    expect_script(client, "small", "return 'small'");
    freeReplyObject(dump);
    freeReplyObject(source);
    redisFree(client);
    server_stop(&server);
    mock_groups_remove(root);
}
END_TEST

START_TEST(a_script_in_an_aof_runs_in_full_despite_a_lack_of_memory) {
    static const char script[] = "for i = 1, 600 do redis.call('rpush', 'l', ('x'):rep(1e4)) end "
                                 "redis.call('set', 'n', #redis.call('lrange', 'l', 0, -1))";
    char root[UNIT_FOLDER_BYTES];
    char *aof = NULL;
    unit_folder_make(root);
    ck_assert_int_gt(redisFormatCommand(&aof, "EVAL %s 0", script), 0);
    mock_groups_write(root, (struct mock_file){"/appendonly.aof", aof});
    redisFreeCommand(aof);
    mock_groups_write(root, (struct mock_file){MOCK_V2 "/memory.max", "1048576\n"});
    struct server server = server_start("--workers 1 --appendonly yes --dir", root,
                                        "--control-group-root", root, NULL);
    redisContext *client = server_connect(&server);
    eventually_int(info(client, "loading"), ==, 0);
    EXPECT(client, "600", "GET n");
    redisFree(client);
    server_stop(&server);
    mock_groups_remove(root);
}
END_TEST

START_TEST(requests_and_unread_replies_stay_within_the_cgroup_limit) {
    if (server_is_sanitized()) {
        unit_skip("a sanitizer needs more memory");
        return;
    }
    char root[UNIT_FOLDER_BYTES];
    unit_folder_make(root);
    mock_groups_write(root, (struct mock_file){MOCK_SELF, "0::/pod\n"});
    mock_groups_write(root, (struct mock_file){MOCK_V2 "/pod/memory.max", "104857600\n"});
    struct server server = server_start("--workers 1", NO_WAL, "--control-group-root", root, NULL);
    check_amplifiers(&server);
    redisContext *deaf = server_connect(&server);
    for (int i = 0; i < 3000; i++) {
        (void)send(deaf->fd, "HGET h f\r\n", 10, MSG_NOSIGNAL);
    }
    server_expect_log(&server, "cmd=hget");
    expect_peak(&server, 100 * MIB + status_bytes(&server, "RssFile:"));
    redisFree(deaf);
    server_stop(&server);
    mock_groups_remove(root);
}
END_TEST

START_TEST(commands_decompress_no_more_than_the_cgroup_limit_allows) {
    if (server_is_sanitized()) {
        unit_skip("a sanitizer needs more memory");
        return;
    }
    char root[UNIT_FOLDER_BYTES];
    unit_folder_make(root);
    mock_groups_write(root, (struct mock_file){MOCK_SELF, "0::/pod\n"});
    mock_groups_write(root, (struct mock_file){MOCK_V2 "/pod/memory.max", "104857600\n"});
    struct server server = server_start("--workers 1 --maxmemory 16mb --value-compression yes",
                                        NO_WAL, "--control-group-root", root, NULL);
    redisContext *client = server_connect(&server);
    char bitop[8192] = "BITOP OR all";
    for (int i = 0; i < 1000; i++) {
        freeReplyObject(redisCommand(client, "SETBIT b%d 1600000 1", i));
        freeReplyObject(redisCommand(client, "RPUSH ids %d", i));
        snprintf(bitop + strlen(bitop), sizeof(bitop) - strlen(bitop), " b%d", i);
    }
    const char *const commands[] = {bitop, "SORT ids BY b* ALPHA", "SORT ids BY b* ALPHA STORE s"};
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        redisReply *reply = redisCommand(client, commands[i], NULL);
        ck_assert_msg(reply->type == REDIS_REPLY_ERROR && strncmp(reply->str, "OOM ", 4) == 0,
                      "%.40s", commands[i]);
        freeReplyObject(reply);
    }
    EXPECT(client, ":1001", "DBSIZE");
    expect_peak(&server, 100 * MIB + status_bytes(&server, "RssFile:"));
    redisFree(client);
    server_stop(&server);
    mock_groups_remove(root);
}
END_TEST

#define PAGES 4000 /* of 40 kB, more than the limit of the mock cgroup */
#define COMPRESSING "--maxmemory 60mb --value-compression yes " NO_WAL
#define SPILLING "--maxmemory 60mb --cold-size-max 1gb --save \"\" --appendfsync no"

/* Runs these commands for each of `count` pages, in a transaction between two increments. Returns
 * the reply of EXEC, or NULL if the client is disconnected. */
static redisReply *exec_for_pages(const struct server *server, const char *const commands[2],
                                  int count) {
    redisContext *client = server_connect(server);
    int sent = 4;
    redisAppendCommand(client, "MULTI");
    redisAppendCommand(client, "INCR before");
    for (int i = 0; i < 2; i++) {
        for (int page = 0; commands[i] != NULL && page < count; page++, sent++) {
            redisAppendCommand(client, commands[i], page);
        }
    }
    redisAppendCommand(client, "INCR after");
    redisAppendCommand(client, "EXEC");
    void *reply = NULL;
    for (; sent > 0; sent--) {
        freeReplyObject(reply);
        reply = NULL;
        if (redisGetReply(client, &reply) != REDIS_OK) {
            break;
        }
    }
    redisFree(client);
    return reply;
}

static const struct {
    const char *options;
    const char *commands[2];
    int count;
} greedy_transactions[] = {
    {"--workers 1 " COMPRESSING, {"GET page:%d"}, PAGES},
    {"--workers 3 " COMPRESSING, {"MGET none page:%d none"}, PAGES},
    {"--workers 3 " SPILLING, {"GET page:%d"}, PAGES},
    /* The reads fit, but the writes then displace the values that the reply refers to. */
    {"--workers 1 " COMPRESSING, {"GET page:%d", "APPEND page:%d x"}, PAGES / 3},
};

START_TEST(a_huge_transaction_stays_within_the_cgroup_limit_and_makes_all_its_writes) {
    if (server_is_sanitized()) {
        unit_skip("a sanitizer needs more memory");
        return;
    }
    char root[UNIT_FOLDER_BYTES];
    unit_folder_make(root);
    mock_groups_write(root, (struct mock_file){MOCK_SELF, "0::/pod\n"});
    mock_groups_write(root, (struct mock_file){MOCK_V2 "/pod/memory.max", "115343360\n"});
    struct server server =
        server_start(greedy_transactions[_i].options, "--control-group-root", root, NULL);
    redisContext *client = server_connect(&server);
    char bitop[16 * PAGES] = "BITOP OR all";
    for (int i = 0; i < PAGES; i++) {
        freeReplyObject(redisCommand(client, "SETRANGE page:%d 39999 x", i));
        snprintf(bitop + strlen(bitop), sizeof(bitop) - strlen(bitop), " page:%d", i);
    }
    redisReply *reply = exec_for_pages(&server, greedy_transactions[_i].commands, 100);
    ck_assert(reply != NULL && reply->type == REDIS_REPLY_ARRAY);
    for (size_t i = 0; i < reply->elements; i++) {
        ck_assert_int_ne(reply->element[i]->type, REDIS_REPLY_ERROR);
    }
    freeReplyObject(reply);

    freeReplyObject(
        exec_for_pages(&server, greedy_transactions[_i].commands, greedy_transactions[_i].count));
    EXPECT(client, "[2 2]", "MGET before after");
    reply = redisCommand(client, bitop, NULL);
    ck_assert(reply->type == REDIS_REPLY_ERROR && strncmp(reply->str, "OOM ", 4) == 0);
    freeReplyObject(reply);
    expect_peak(&server, 110 * MIB + status_bytes(&server, "RssFile:"));
    redisFree(client);
    server_stop(&server);
    mock_groups_remove(root);
}
END_TEST

START_TEST(only_references_that_keep_memory_alive_can_exhaust_it) {
    if (server_is_sanitized()) {
        unit_skip("a sanitizer needs more memory");
        return;
    }
    char root[UNIT_FOLDER_BYTES];
    unit_folder_make(root);
    mock_groups_write(root, (struct mock_file){MOCK_SELF, "0::/pod\n"});
    mock_groups_write(root, (struct mock_file){MOCK_V2 "/pod/memory.max", "104857600\n"});
    struct server server = server_start("--workers 1", NO_WAL, "--control-group-root", root, NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, ":1000000", "SETRANGE page 999999 x");
    redisReply *reply = exec_for_pages(&server, (const char *[]){"GET page", NULL}, 120);
    ck_assert(reply != NULL && reply->elements == 122 && reply->element[120]->len == 1000000);
    freeReplyObject(reply);

    /* Each write copies the value, because the reply refers to it. */
    EXPECT(client, "+OK", "MULTI");
    for (int i = 0; i < 120; i++) {
        EXPECT(client, "+QUEUED", "GET page");
        EXPECT(client, "+QUEUED", "APPEND page x");
    }
    expect_no_reply(client, "EXEC");
    client = server_connect(&server);
    EXPECT(client, ":1000120", "STRLEN page");
    expect_peak(&server, 100 * MIB + status_bytes(&server, "RssFile:"));
    redisFree(client);
    server_stop(&server);
    mock_groups_remove(root);
}
END_TEST

START_TEST(a_limited_address_space_does_not_end_the_server) {
    if (server_is_sanitized()) {
        unit_skip("a sanitizer cannot run with little address space");
        return;
    }
    struct server server = server_start("--workers 1", NO_WAL, NULL);
    const rlim_t bytes = (rlim_t)(status_bytes(&server, "VmSize:") + 200 * MIB);
    ck_assert_int_eq(prlimit(server.pid, RLIMIT_AS, &(struct rlimit){bytes, bytes}, NULL), 0);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "CONFIG SET maxmemory 100gb"); /* Reads the limits again. */
    check_amplifiers(&server);
    EXPECT(client, "+OK", "DEBUG POPULATE 10000 key 1000");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(freed_addresses_are_returned_if_they_are_limited) {
    if (server_is_sanitized()) {
        unit_skip("a sanitizer cannot run with little address space");
        return;
    }
    struct rlimit before;
    ck_assert_int_eq(getrlimit(RLIMIT_AS, &before), 0);
    ck_assert_int_eq(setrlimit(RLIMIT_AS, &(struct rlimit){4096 * MIB, before.rlim_max}), 0);
    struct server server = server_start("--workers 1", NO_WAL, NULL);
    ck_assert_int_eq(setrlimit(RLIMIT_AS, &before), 0);
    redisContext *client = server_connect(&server);
    EXPECT(client, ":100000001", "SETRANGE k 100000000 x");
    const long long mapped = status_bytes(&server, "VmSize:");
    EXPECT(client, "+OK", "FLUSHALL SYNC");
    EXPECT(client, "+OK", "MEMORY PURGE");
    eventually_int(status_bytes(&server, "VmSize:"), <, mapped - 50 * MIB);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_transaction_leaves_memory_to_read_its_log_records_back) {
    if (server_is_sanitized()) {
        unit_skip("a sanitizer distorts the resident memory");
        return;
    }
    char root[UNIT_FOLDER_BYTES];
    unit_folder_make(root);
    mock_groups_write(root, (struct mock_file){MOCK_V2 "/memory.max", "104857600\n"});
    struct server server =
        server_start("--workers 1 --appendonly yes", "--control-group-root", root, NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "MULTI");
    for (int i = 0; i < 46; i++) {
        ck_assert_str_eq(client_ask_with(client, "SET k", MIB).bytes, "+QUEUED");
    }
    EXPECT_PART(client, "OOM command not allowed: not enough memory for the log", "EXEC");
    redisFree(client);
    server_stop(&server);
    mock_groups_remove(root);
}
END_TEST

START_TEST(a_transaction_is_not_forwarded_without_memory_for_its_copies) {
    char root[UNIT_FOLDER_BYTES];
    char options[UNIT_FOLDER_BYTES + 128];
    unit_folder_make(root);
    (void)snprintf(options, sizeof(options), NO_WAL " --control-group-root %s", root);
    struct server nodes[2];
    faces_start(nodes, 2, options);
    faces_form(nodes, 2, 2);
    redisContext *client = standalone_connect(&nodes[0]);
    exhaust_memory(client, root); /* Its key is in the first shard, and "a" in the second. */
    queue_large_transaction(client, "SET a %010000d");
    EXPECT_PART(client, "OOM not enough memory to forward", "EXEC");
    EXPECT(client, ":0", "EXISTS a");
    redisFree(client);
    nodes_stop(nodes, 2);
    mock_groups_remove(root);
}
END_TEST

START_TEST(maxmemory_clients_stops_a_reply_early) {
    struct server server = server_start(NO_WAL, "--maxmemory-clients 2mb", NULL);
    redisContext *client = server_connect(&server);
    fill(client);
    const long long before = status_bytes(&server, "VmHWM:");
    expect_no_reply(server_connect(&server), "SORT l BY nosort GET *->f");
    ck_assert_int_eq(info(client, "evicted_clients"), 1);
    expect_peak(&server, before + 32 * MIB);
    EXPECT(client, "+OK", "CLIENT NO-EVICT ON");
    expect_elements(client, 50, "SRANDMEMBER s -50");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(an_idle_wal_frees_its_buffers) {
    struct server server = server_start("--workers 1 --appendonly yes", NULL);
    redisContext *client = server_connect(&server);
    for (int i = 0; i < 100; i++) {
        ck_assert_str_eq(client_ask_with(client, "SET a", 10000).bytes, "+OK");
    }
    eventually_int(info(client, "mem_aof_buffer"), <, 100000);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* ---- in a cluster ---- */

/* Sends a command once for each number below `count`, which goes between its two halves. */
static void ask_for_each(redisContext *client, const char *head, int count, const char *tail) {
    for (int i = 0; i < count; i++) {
        char command[64];
        (void)snprintf(command, sizeof(command), "%s%d %s", head, i, tail);
        ck_assert_int_ne(client_ask(client, command).bytes[0], '-');
    }
}

static void check_copy_limit(const struct server *nodes) {
    enum { KEYS = 40 };
    redisContext *client = standalone_connect(&nodes[0]);
    char bitop[512] = "BITOP OR all";
    for (int i = 0; i < KEYS; i++) {
        (void)snprintf(bitop + strlen(bitop), sizeof(bitop) - strlen(bitop), " k%d", i);
    }
    EXPECT(client, "+OK", "CONFIG SET cluster-copy-limit 1mb");
    /* Uneven sizes within the limit take several looks. */
    ask_for_each(client, "SETRANGE k", KEYS, "9 x");
    ask_for_each(client, "SETRANGE k", 4, "99999 x");
    EXPECT(client, ":700000", "SETRANGE k9 699999 x");
    EXPECT_PART(client, "cluster-copy-limit", bitop);
    EXPECT(client, ":1", "DEL k0");
    EXPECT(client, ":700000", bitop);
    EXPECT(client, ":12", "BITCOUNT all");

    ask_for_each(client, "SETRANGE k", KEYS, "699999 x");
    const long long before = status_bytes(&nodes[0], "VmHWM:");
    EXPECT_PART(client, "cluster-copy-limit", bitop);
    EXPECT(client, "+OK", "MULTI");
    ask_for_each(client, "COPY all copy", 100, "REPLACE");
    EXPECT_PART(client, "cluster-copy-limit", "EXEC");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "SETBIT a 2000000000 1");
    EXPECT(client, "+QUEUED", "RENAME a b");
    EXPECT_PART(client, "cluster-copy-limit", "EXEC");
    expect_peak(&nodes[0], before + 48 * MIB);
    EXPECT(client, ":0", "EXISTS a b copy0");
    EXPECT(client, ":1", "SADD a x");
    EXPECT_PART(client, "-OOM", "SRANDMEMBER a -9223372036854775807");

    /* Neither replies nor single elements count toward the limit. */
    ck_assert_str_eq(client_ask_with(client, "SADD b", 900000).bytes, ":1");
    ck_assert_str_eq(client_ask_with(client, "RPUSH {a}0", 10 * MIB).bytes, ":1");
    EXPECT(client, ":1", "RPUSH {a}1 x");
    EXPECT(client, "+OK", "MULTI");
    ask_for_each(client, "SUNION a b none", 10, "none");
    expect_elements(client, 10, "EXEC");
    EXPECT(client, "+OK", "MULTI");
    ask_for_each(client, "LMOVE {a}", 2, "{b}list LEFT LEFT");
    expect_elements(client, 2, "EXEC");
    EXPECT(client, "+OK", "FLUSHALL SYNC");
    redisFree(client);
}

/* Publishes more than the node's free memory: to a stopped node, and then to deaf subscribers. */
static void check_publish(const struct server *nodes) {
    enum { SUBSCRIBERS = 20 };
    redisContext *client = server_connect(&nodes[1]);
    redisContext *subscribers[SUBSCRIBERS];
    EXPECT(client, "+OK", "DEBUG POPULATE 1000 {c} 100");
    const long long counted =
        info(client, "used_memory") - info(client, "mem_not_counted_for_evict");
    freeReplyObject(
        redisCommand(client, "CONFIG SET maxmemory %lld maxmemory-clients 2mb", counted + 8 * MIB));
    server_pause(&nodes[2]);
    expect_script(client, "done",
                  "local m = ('x'):rep(1e5) for i = 1, 400 do redis.call('publish', 'c', m) end "
                  "return 'done'");
    for (int i = 0; i < SUBSCRIBERS; i++) {
        subscribers[i] = server_connect(&nodes[1]);
        EXPECT_PART(subscribers[i], ":1", "SUBSCRIBE c");
    }
    expect_script(client, "done",
                  "local m = ('x'):rep(500) for i = 1, 40000 do redis.call('publish', 'c', i .. m) "
                  "end return 'done'");
    server_resume(&nodes[2]);
    eventually_int(info(client, "evicted_clients"), >, 0);
    ck_assert_int_eq(info(client, "evicted_keys"), 0);
    for (int i = 0; i < SUBSCRIBERS; i++) {
        redisFree(subscribers[i]);
    }
    redisFree(client);
}

/* Runs a check on a new cluster with three shards. */
static void with_cluster(void (*check)(const struct server *nodes)) {
    struct server nodes[NODES];
    faces_start(nodes, NODES,
                NO_WAL " --maxmemory-policy allkeys-lru --cluster-node-timeout 30000");
    faces_form(nodes, NODES, NODES);
    check(nodes);
    nodes_stop(nodes, NODES);
}

START_TEST(the_copy_limit_is_checked_before_copying) {
    with_cluster(check_copy_limit);
}
END_TEST

START_TEST(published_messages_evict_no_keys) {
    with_cluster(check_publish);
}
END_TEST

/* Publishes a message, and returns how many bus links were closed for their send buffers. */
static long long publish_and_count_closed_links(redisContext *client) {
    ck_assert_str_eq(client_ask_with(client, "PUBLISH c", MIB).bytes, ":0");
    redisReply *reply = redisCommand(client, "CLUSTER INFO");
    const char *field = strstr(reply->str, "total_cluster_links_buffer_limit_exceeded:");
    ck_assert_ptr_nonnull(field);
    const long long count = strtoll(strchr(field, ':') + 1, NULL, 10);
    freeReplyObject(reply);
    return count;
}

START_TEST(a_lack_of_memory_closes_the_bus_link_to_a_stopped_node) {
    char root[UNIT_FOLDER_BYTES];
    char options[UNIT_FOLDER_BYTES + 128];
    struct server nodes[2];
    unit_folder_make(root);
    mock_groups_write(root, (struct mock_file){MOCK_V2 "/memory.max", "1048576\n"});
    (void)snprintf(options, sizeof(options),
                   NO_WAL " --cluster-node-timeout 30000 --control-group-root %s", root);
    faces_start(nodes, 2, options);
    faces_form(nodes, 2, 2);
    redisContext *client = server_connect(&nodes[0]);
    server_pause(&nodes[1]);
    eventually_int(publish_and_count_closed_links(client), >, 0);
    server_expect_log(&nodes[0], "not enough memory for its send buffer");
    server_resume(&nodes[1]);
    redisFree(client);
    nodes_stop(nodes, 2);
    mock_groups_remove(root);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        maxmemory_bounds_repetitions_but_no_other_result,
        a_lack_of_memory_refuses_large_requests_and_loses_no_element,
        a_lack_of_memory_shortens_the_backlog_in_memory,
        writes_whose_log_records_lack_memory_are_refused,
        scripts_and_libraries_are_not_loaded_without_memory,
        a_script_in_an_aof_runs_in_full_despite_a_lack_of_memory,
        requests_and_unread_replies_stay_within_the_cgroup_limit,
        commands_decompress_no_more_than_the_cgroup_limit_allows,
        only_references_that_keep_memory_alive_can_exhaust_it,
        a_limited_address_space_does_not_end_the_server,
        freed_addresses_are_returned_if_they_are_limited,
        a_transaction_leaves_memory_to_read_its_log_records_back,
        a_transaction_is_not_forwarded_without_memory_for_its_copies,
        maxmemory_clients_stops_a_reply_early,
        an_idle_wal_frees_its_buffers,
        the_copy_limit_is_checked_before_copying,
        published_messages_evict_no_keys,
        a_lack_of_memory_closes_the_bus_link_to_a_stopped_node,
    };
    Suite *suite = unit_suite("buffers", tests, UNIT_COUNT(tests));
    TCase *tcase = tcase_create("transactions");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(tcase,
                        a_huge_transaction_stays_within_the_cgroup_limit_and_makes_all_its_writes,
                        0, UNIT_COUNT(greedy_transactions));
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
