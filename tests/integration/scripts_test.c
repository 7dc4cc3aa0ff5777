/* Scripts and functions where a server ends, is copied, or is busy. */
#include "tests/integration/nodes.h"
#include "tests/integration/replicas.h"

#define LIBRARY                                                                                    \
    "#!lua name=mylib\nredis.register_function{function_name='f', flags={'no-writes'}, "           \
    "callback=function() return 5 end}"

static const char *const options[] = {"--workers 1", "--workers 3"};

static void load_library(redisContext *client) {
    redisReply *reply = redisCommand(client, "FUNCTION LOAD REPLACE %s", LIBRARY);
    ck_assert_str_eq(reply->str, "mylib");
    freeReplyObject(reply);
}

START_TEST(functions_outlive_a_crash_and_a_snapshot) {
    struct server server = server_start(options[_i], "--appendonly yes", NULL);
    redisContext *client = server_connect(&server);
    load_library(client);
    redisFree(client);
    server_kill(&server);
    server_restart(&server, options[_i], "--appendonly yes", NULL);
    client = server_connect(&server);
    EXPECT(client, ":5", "FCALL f 0");
    EXPECT(client, "+OK", "SAVE");
    redisFree(client);
    server_kill(&server);
    server_restart(&server, options[!_i], "--appendonly yes", NULL);
    client = server_connect(&server);
    EXPECT(client, ":5", "FCALL f 0");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(functions_come_to_replicas_by_copy_and_by_log) {
    struct server primary = server_start(options[_i], NULL);
    struct server second = server_start(options[!_i], NULL);
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    load_library(client);
    EXPECT(client, "+OK", "SET key value");
    follow(replica, primary.port);
    wait_for_link(replica, true);
    EXPECT(replica, ":5", "FCALL f 0");
    EXPECT(client, "+OK", "FUNCTION DELETE mylib");
    expect_same(client, replica);
    EXPECT(replica, "-ERR Function not found", "FCALL f 0");
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

static void await_busy(redisContext *client) {
    for (bool is_busy = false; !is_busy;) {
        redisReply *reply = redisCommand(client, "GET a");
        is_busy = reply->type == REDIS_REPLY_ERROR && strncmp(reply->str, "BUSY", 4) == 0;
        freeReplyObject(reply);
    }
}

/* A script that is killed with its server has changed nothing. */
START_TEST(a_script_is_kept_whole_or_not_at_all) {
    struct server server =
        server_start(options[_i], "--appendonly yes", "--busy-reply-threshold 50", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, ":2", "EVAL return(redis.call('INCR','a')+redis.call('INCR','b')) 0");
    ck_assert_int_eq(
        redisAppendCommand(client, "EVAL %s 0", "redis.call('INCR', 'a') while true do end"),
        REDIS_OK);
    int is_sent = 0;
    while (!is_sent) {
        ck_assert_int_eq(redisBufferWrite(client, &is_sent), REDIS_OK);
    }
    server_expect_log(&server, "A script runs for");
    redisContext *other = server_connect(&server);
    await_busy(other);
    redisReply *reply = redisCommand(other, "SCRIPT KILL");
    ck_assert_int_eq(strncmp(reply->str, "UNKILLABLE", 10), 0);
    freeReplyObject(reply);
    redisFree(other);
    redisFree(client);
    server_kill(&server);
    server_restart(&server, options[_i], "--appendonly yes", NULL);
    client = server_connect(&server);
    EXPECT(client, "1", "GET a");
    EXPECT(client, "1", "GET b");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_transaction_is_kept_whole_or_not_at_all_while_its_script_runs) {
    struct server server =
        server_start(options[_i], "--appendonly yes", "--busy-reply-threshold 50", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET b before");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "SET a half");
    EXPECT(client, "+QUEUED", "EVAL while\ttrue\tdo\tend 0");
    EXPECT(client, "+QUEUED", "SET b half");
    client_send(client, "EXEC");
    redisContext *other = server_connect(&server);
    await_busy(other);
    redisFree(other);
    redisFree(client);
    server_kill(&server);
    server_restart(&server, options[_i], "--appendonly yes", NULL);
    client = server_connect(&server);
    EXPECT(client, "[nil before]", "MGET a b");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* Their requests are read in one tick, and one client's run behind the script. */
START_TEST(clients_whose_requests_come_with_those_of_a_long_script_are_answered) {
    struct server server = server_start(options[_i], "--busy-reply-threshold 50", NULL);
    redisContext *clients[3];
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        clients[i] = server_connect(&server);
        EXPECT(clients[i], "+PONG", "PING");
    }
    server_pause(&server);
    client_send(clients[0], "PING");
    client_send(clients[1], "EVAL while\ttrue\tdo\tend 0");
    client_send(clients[2], "PING");
    server_resume(&server);
    client_read(clients[0]);
    client_read(clients[2]);
    await_busy(clients[0]);
    EXPECT(clients[2], "+OK", "SCRIPT KILL");
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        redisFree(clients[i]);
    }
    server_stop(&server);
}
END_TEST

START_TEST(a_second_interrupt_ends_a_server_whose_script_does_not_end) {
    struct server server = server_start(options[_i], "--busy-reply-threshold 50", NULL);
    redisContext *client = server_connect(&server);
    client_send(client, "EVAL while\ttrue\tdo\tend 0");
    redisContext *other = server_connect(&server);
    await_busy(other);
    kill(server.pid, SIGINT);
    server_expect_log(&server, "scheduling shutdown");
    kill(server.pid, SIGINT);
    int status;
    ck_assert_int_eq(waitpid(server.pid, &status, 0), server.pid);
    ck_assert(WIFEXITED(status) && WEXITSTATUS(status) == 1);
    redisFree(other);
    redisFree(client);
    server_restart(&server, options[_i], NULL);
    server_stop(&server);
}
END_TEST

START_TEST(functions_are_counted_while_one_runs_long) {
    struct server server = server_start(options[_i], "--busy-reply-threshold 50", NULL);
    redisContext *client = server_connect(&server);
    redisContext *other = server_connect(&server);
    redisReply *reply =
        redisCommand(client, "FUNCTION LOAD %s",
                     "#!lua name=endless\nredis.register_function('loop', function() "
                     "while true do end end)");
    ck_assert_str_eq(reply->str, "endless");
    freeReplyObject(reply);
    ck_assert_int_eq(redisAppendCommand(client, "FCALL loop 0"), REDIS_OK);
    for (int is_sent = 0; !is_sent;) {
        ck_assert_int_eq(redisBufferWrite(client, &is_sent), REDIS_OK);
    }
    for (bool is_busy = false; !is_busy;) {
        reply = redisCommand(other, "GET a");
        is_busy = reply->type == REDIS_REPLY_ERROR && strncmp(reply->str, "BUSY", 4) == 0;
        freeReplyObject(reply);
    }
    reply = redisCommand(other, "FUNCTION STATS");
    ck_assert_int_eq(reply->element[3]->element[1]->element[3]->integer, 1);
    freeReplyObject(reply);
    EXPECT(other, "+OK", "FUNCTION KILL");
    redisFree(other);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* A checksum of 8 bytes follows the version. */
START_TEST(libraries_are_dumped_in_the_form_of_the_first_redis_that_has_them) {
    struct server server = server_start(options[_i], NULL);
    redisContext *client = server_connect(&server);
    load_library(client);
    redisReply *reply = redisCommand(client, "FUNCTION DUMP");
    ck_assert_int_eq(reply->type, REDIS_REPLY_STRING);
    ck_assert_int_eq(reply->str[reply->len - 10], 10);
    ck_assert_int_eq(reply->str[reply->len - 9], 0);
    freeReplyObject(reply);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The script catches the error of a call that had no memory for the answer. */
START_TEST(a_script_without_memory_has_one_answer) {
    struct server server = server_start(options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, ":20000000", "SETRANGE big 19999999 x");
    redisReply *reply =
        redisCommand(client, "EVAL %s 0",
                     "local kept, text = {}, string.rep('a', 20000000) "
                     "repeat until not pcall(function() kept[#kept + 1] = text .. #kept end) "
                     "return {tostring(pcall(redis.call, 'GET', 'big')), 'end'}");
    ck_assert_int_eq(reply->type, REDIS_REPLY_ARRAY);
    ck_assert_str_eq(reply->element[0]->str, "false");
    ck_assert_str_eq(reply->element[1]->str, "end");
    freeReplyObject(reply);
    EXPECT(client, "here", "ECHO here");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The script's own machine would have to make the functions anew. */
START_TEST(a_script_asks_for_figures_behind_a_change_of_libraries) {
    struct server server = server_start(options[_i], NULL);
    redisContext *client = server_connect(&server);
    load_library(client);
    redisReply *reply =
        redisCommand(client, "FUNCTION LOAD %s",
                     "#!lua name=other\nredis.register_function('g', function() return 6 end)");
    ck_assert_str_eq(reply->str, "other");
    freeReplyObject(reply);
    EXPECT(client, "+OK", "FUNCTION DELETE mylib");
    EXPECT(client, "string", "EVAL return(type(redis.call('INFO','memory'))) 0");
    EXPECT(client, "table", "EVAL return(type(redis.call('MEMORY','STATS'))) 0");
    EXPECT(client, ":6", "FCALL g 0");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* Nothing else can run before the script has ended. */
START_TEST(commands_that_wait_for_something_answer_a_script_at_once) {
    struct server server = server_start(options[_i], "--appendonly no", "--save 3600 1", NULL);
    struct server target = server_start(options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, ":0", "EVAL return(redis.call('WAIT',1,0)) 0");
    EXPECT(client, "+OK", "MSET a 1 b 2 c 3");
    char command[128];
    snprintf(command, sizeof(command),
             "EVAL return(redis.call('MIGRATE','127.0.0.1',%d,KEYS[1],0,10000)) 1 a", target.port);
    EXPECT(client, "+OK", command);
    redisContext *there = server_connect(&target);
    EXPECT(there, "[1 nil]", "MGET a b");
    EXPECT(client, "[nil 2]", "MGET a b");
    /* A snapshot is to follow, which no later command may take for its own. */
    EXPECT(client, "+OK", "EVAL return(redis.call('FLUSHALL')) 0");
    EXPECT(client, "+OK", "SET a 1");
    EXPECT(client, "+OK", "FLUSHALL");
    EXPECT(client, ":0", "DBSIZE");
    redisFree(there);
    redisFree(client);
    server_stop(&target);
    server_stop(&server);
}
END_TEST

/* The other nodes' answer cannot come while the script runs. */
START_TEST(a_script_does_not_change_the_cluster) {
    struct server node = node_start(options[_i]);
    redisContext *client = server_connect(&node);
    EXPECT(client, ":0", "EVAL return(redis.call('CLUSTER','COUNTKEYSINSLOT',5)) 0");
    EXPECT(client, "-ERR This Redis command is not allowed from script",
           "EVAL return(redis.pcall('CLUSTER','BUMPEPOCH')) 0");
    redisFree(client);
    server_stop(&node);
}
END_TEST

/* A worker remembers fewer recent scripts than these, so some take the place of others. */
START_TEST(each_text_of_eval_runs_its_own_script_before_and_after_a_flush) {
    struct server server = server_start(options[_i], NULL);
    redisContext *client = server_connect(&server);
    for (int round = 0; round < 6; round++) {
        if (round == 3) {
            EXPECT(client, "+OK", "SCRIPT FLUSH");
        }
        for (int number = 100; number < 200; number++) {
            redisReply *reply = redisCommand(client, "EVAL return(%d) 0", number);
            ck_assert_int_eq(reply->integer, number);
            freeReplyObject(reply);
        }
    }
    EXPECT_PART(client, "number_of_cached_scripts:100", "INFO memory");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* Returns the memory of the Lua state that runs the client's scripts, with its garbage. */
static long long lua_kib(redisContext *client) {
    redisReply *reply = redisCommand(client, "EVAL return(collectgarbage('count')) 0");
    ck_assert_int_eq(reply->type, REDIS_REPLY_INTEGER);
    const long long kib = reply->integer;
    freeReplyObject(reply);
    return kib;
}

START_TEST(scripts_that_contain_their_data_do_not_accumulate) {
    static char filler[100000];
    memset(filler, 'x', sizeof(filler) - 1);
    struct server server = server_start(options[_i], NULL);
    redisContext *client = server_connect(&server);
    for (int number = 1000; number < 1200; number++) {
        redisReply *reply = redisCommand(client, "EVAL return#'%d%s' 0", number, filler);
        ck_assert_int_eq(reply->integer, (long long)strlen(filler) + 4);
        freeReplyObject(reply);
    }
    ck_assert_int_lt(lua_kib(client), 10000);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* A full collection clears weak references. Lua's incremental collector rarely gets that far. */
START_TEST(much_live_memory_does_not_cause_a_collection_after_each_run) {
    struct server server = server_start(options[_i], NULL);
    redisContext *client = server_connect(&server);
    freeReplyObject(
        redisCommand(client, "FUNCTION LOAD %s",
                     "#!lua name=large\n local kept, weak = {} "
                     "redis.register_function('fill', function() local part = string.rep('x', 1e6) "
                     "  for i = 1, 36 do kept[i] = part .. i end "
                     "  weak = setmetatable({}, {__mode = 'v'}) return 1 end) "
                     "redis.register_function('collected', function() "
                     "  local before = weak[1] weak[1] = {} return before and 0 or 1 end)"));
    EXPECT(client, ":1", "FCALL fill 0");
    long long collections = 0;
    for (int i = 0; i < 50; i++) {
        redisReply *reply = redisCommand(client, "FCALL collected 0");
        ck_assert_int_eq(reply->type, REDIS_REPLY_INTEGER);
        collections += reply->integer;
        freeReplyObject(reply);
    }
    ck_assert_int_lt(collections, 5);
    EXPECT(client, "+OK", "FUNCTION FLUSH");
    EXPECT_PART(client, "not found", "FCALL fill 0");
    ck_assert_int_lt(lua_kib(client), 10000);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The script exceeds maxmemory, and ends as soon as it loses a key. */
START_TEST(commands_beside_a_busy_script_evict_none_of_its_keys) {
    struct server server = server_start(options[_i], "--busy-reply-threshold 10",
                                        "--maxmemory 20mb", "--maxmemory-policy allkeys-lru", NULL);
    redisContext *client = server_connect(&server);
    const char *script = "for i = 1, 300 do redis.call('SETRANGE', 'key' .. i, 100000, 'x') end "
                         "while redis.call('DBSIZE') == 300 do end";
    ck_assert_int_eq(redisAppendCommand(client, "EVAL %s 0", script), REDIS_OK);
    for (int is_sent = 0; !is_sent;) {
        ck_assert_int_eq(redisBufferWrite(client, &is_sent), REDIS_OK);
    }
    redisContext *other = server_connect(&server);
    await_busy(other);
    for (int i = 0; i < 200; i++) {
        redisReply *reply = redisCommand(other, "SCRIPT KILL");
        ck_assert_msg(strncmp(reply->str, "UNKILLABLE", 10) == 0, "%s", reply->str);
        freeReplyObject(reply);
    }
    redisFree(other);
    redisFree(client);
    server_kill(&server);
    server_restart(&server, options[_i], NULL);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        functions_outlive_a_crash_and_a_snapshot,
        functions_come_to_replicas_by_copy_and_by_log,
        a_script_is_kept_whole_or_not_at_all,
        commands_beside_a_busy_script_evict_none_of_its_keys,
        a_transaction_is_kept_whole_or_not_at_all_while_its_script_runs,
        clients_whose_requests_come_with_those_of_a_long_script_are_answered,
        a_second_interrupt_ends_a_server_whose_script_does_not_end,
        functions_are_counted_while_one_runs_long,
        libraries_are_dumped_in_the_form_of_the_first_redis_that_has_them,
        a_script_without_memory_has_one_answer,
        a_script_asks_for_figures_behind_a_change_of_libraries,
        commands_that_wait_for_something_answer_a_script_at_once,
        a_script_does_not_change_the_cluster,
        each_text_of_eval_runs_its_own_script_before_and_after_a_flush,
        scripts_that_contain_their_data_do_not_accumulate,
        much_live_memory_does_not_cause_a_collection_after_each_run,
    };
    Suite *suite = suite_create("scripts");
    TCase *cases = tcase_create("scripts");
    tcase_set_timeout(cases, UNIT_TIMEOUT_SECONDS);
    for (size_t i = 0; i < UNIT_COUNT(tests); i++) {
        tcase_add_loop_test(cases, tests[i], 0, (int)UNIT_COUNT(options));
    }
    suite_add_tcase(suite, cases);
    return unit_run(suite);
}
