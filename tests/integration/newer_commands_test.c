/* Commands of Redis 8 and Valkey, as far as they need a whole server: waiting, replicas, files. */
#include "tests/integration/nodes.h"
#include "tests/integration/replicas.h"

#include <sys/stat.h>

static const char debug[] = "--enable-debug-command yes";

/* A primary and its replica, with different numbers of workers. */
struct pair {
    struct server servers[2];
    redisContext *primary;
    redisContext *replica;
};

static struct pair pair_start(int variant, const char *option) {
    struct pair pair = {
        .servers = {server_start(server_worker_options[variant], debug, option, NULL),
                    server_start(server_worker_options[1 - variant], debug, option, NULL)}};
    pair.primary = server_connect(&pair.servers[0]);
    pair.replica = server_connect(&pair.servers[1]);
    return pair;
}

static void pair_link(const struct pair *pair) {
    follow(pair->replica, pair->servers[0].port);
    wait_for_link(pair->replica, true);
}

static void pair_stop(struct pair *pair) {
    redisFree(pair->primary);
    redisFree(pair->replica);
    server_stop(&pair->servers[1]);
    server_stop(&pair->servers[0]);
}

/* ---- streams ---- */

static void expect_of(redisContext *client, const char *wanted, const char *const words[3]) {
    char command[128];
    snprintf(command, sizeof(command), "%s %s %s", words[0], words[1], words[2]);
    EXPECT_PART(client, wanted, command);
}

/* Entries -1 to -3. The last one has a producer; -2 and then -1 are released. */
static void fill_stream(redisContext *client, const char *key) {
    expect_of(client, "-1", (const char *[]){"XADD", key, "9000000000000-1 f v"});
    expect_of(client, "-2", (const char *[]){"XADD", key, "* f v"});
    expect_of(client, "OK", (const char *[]){"XCFGSET", key, "IDMP-MAXSIZE 7"});
    expect_of(client, "-3", (const char *[]){"XADD", key, "IDMP p a * f v"});
    expect_of(client, "OK", (const char *[]){"XGROUP CREATE", key, "g $"});
    expect_of(client, ":2",
              (const char *[]){"XNACK", key, "g FAIL IDS 2 9000000000000-2 9000000000000-1 FORCE"});
}

static void expect_stream(redisContext *client, const char *key) {
    expect_of(client, "idmp-maxsize :7", (const char *[]){"XINFO STREAM", key, "FULL"});
    expect_of(client, "nacked-count :2", (const char *[]){"XINFO STREAM", key, "FULL"});
    expect_of(client, "9000000000000-3", (const char *[]){"XADD", key, "IDMP p a * f v"});
    expect_of(client, "9000000000000-2",
              (const char *[]){"XREADGROUP GROUP g c CLAIM 1 COUNT 1 STREAMS", key, ">"});
}

START_TEST(producers_and_releases_survive_snapshot_log_and_copies) {
    struct pair pair = pair_start(_i, "--appendonly yes --appendfsync always");
    fill_stream(pair.primary, "image");
    EXPECT(pair.primary, "+OK", "SAVE");
    pair_link(&pair);
    fill_stream(pair.primary, "log");
    EXPECT(pair.primary, ":1", "COPY log payload");
    expect_same(pair.primary, pair.replica);
    EXPECT(pair.replica, "+OK", "REPLICAOF NO ONE");
    server_kill(&pair.servers[0]);
    server_restart(&pair.servers[0], "--appendonly yes", NULL);
    redisFree(pair.primary);
    pair.primary = server_connect(&pair.servers[0]);
    static const char *const keys[] = {"image", "log", "payload"};
    for (size_t i = 0; i < UNIT_COUNT(keys); i++) {
        expect_stream(pair.primary, keys[i]);
        expect_stream(pair.replica, keys[i]);
    }
    pair_stop(&pair);
}
END_TEST

START_TEST(producers_and_releases_survive_an_rdb_file_of_version_14) {
    struct server source = server_start(server_worker_options[_i], NULL);
    struct server target = server_start(NULL);
    redisContext *client = server_connect(&source);
    char paths[2][256];
    char header[10] = "";
    fill_stream(client, "s");
    EXPECT(client, "+OK", "SAVE");
    redisFree(client);
    server_stop(&target);
    ck_assert_int_eq(mkdir(target.folder, 0700), 0);
    snprintf(paths[0], sizeof(paths[0]), "%s/dump.rdb", source.folder);
    snprintf(paths[1], sizeof(paths[1]), "%s/dump.rdb", target.folder);
    ck_assert_int_eq(rename(paths[0], paths[1]), 0);
    FILE *file = fopen(paths[1], "rb");
    ck_assert_ptr_nonnull(file);
    ck_assert_uint_eq(fread(header, 1, sizeof(header) - 1, file), sizeof(header) - 1);
    fclose(file);
    ck_assert_str_eq(header, "REDIS0014");
    server_restart(&target, NULL);
    client = server_connect(&target);
    expect_stream(client, "s");
    redisFree(client);
    server_stop(&target);
    server_stop(&source);
}
END_TEST

/* Returns the length of the DUMP of a key. */
static long long dump_bytes(redisContext *client, const char *key) {
    redisReply *reply = redisCommand(client, "DUMP %s", key);
    ck_assert_int_eq(reply->type, REDIS_REPLY_STRING);
    const long long bytes = (long long)reply->len;
    freeReplyObject(reply);
    return bytes;
}

/* Creates a stream with one entry and 1000 producers, whose messages expire after a second. */
static void fill_producers(redisContext *client, const char *key) {
    freeReplyObject(
        redisCommand(client, "EVAL %s 1 %s",
                     "local k = KEYS[1] redis.call('xadd', k, '*', 'f', 'v') "
                     "redis.call('xcfgset', k, 'idmp-duration', 1) for i = 1, 1000 do "
                     "redis.call('xadd', k, 'idmp', i, 'm', 'maxlen', 1, '*', 'f', 'v') end",
                     key));
    ck_assert_int_gt(dump_bytes(client, key), 5000);
}

START_TEST(idle_streams_free_their_expired_producers) {
    struct pair pair = pair_start(_i, "--appendonly no");
    EXPECT(pair.primary, "+OK", "DEBUG SET-ACTIVE-EXPIRE 0");
    fill_producers(pair.primary, "image");
    pair_link(&pair);
    fill_producers(pair.primary, "log");
    EXPECT(pair.primary, ":1", "COPY log payload");
    EXPECT(pair.primary, "+OK", "SET log{log} value PX 999999");
    EXPECT(pair.primary, ":1", "DEL log{log}"); /* The slot's last key that can expire. */
    expect_same(pair.primary, pair.replica);
    EXPECT(pair.replica, "+OK", "REPLICAOF NO ONE");
    static const char *const keys[] = {"image", "log", "payload"};
    for (size_t i = 0; i < UNIT_COUNT(keys); i++) {
        eventually_int(dump_bytes(pair.replica, keys[i]), <, 1000);
    }
    expect_info(pair.replica, "expired_subkeys", 0);
    pair_stop(&pair);
}
END_TEST

START_TEST(a_cluster_agrees_on_producers_for_a_script_too) {
    struct server node = node_start(server_worker_options[_i]);
    ck_assert_str_eq(node_ask(&node, "CLUSTER ADDSLOTSRANGE 0 16383").bytes, "+OK");
    node_expect_soon(&node, "1-0", "XADD s 1 f v");
    node_expect_soon(&node, "+OK", "EVAL return(redis.pcall('XCFGSET','s','IDMP-MAXSIZE',1)) 1 s");
    nodes_stop(&node, 1);
}
END_TEST

/* ---- waiting ---- */

START_TEST(waiting_clients_get_whole_batches_and_released_entries) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    redisContext *waiter = server_connect(&server);
    client_send(waiter, "BLMOVEM a b LEFT RIGHT 0 EXACTLY 3 BULK");
    expect_waiting(client, 1);
    EXPECT(client, ":2", "RPUSH a 1 2");
    EXPECT(client, ":4", "RPUSH a 3 4");
    EXPECT_NEXT(waiter, "[1 2 3]");
    EXPECT(client, "[1 2 3]", "LRANGE b 0 -1");
    EXPECT(client, "1-0", "XADD s 1 f v");
    EXPECT(client, "+OK", "XGROUP CREATE s g $");
    client_send(waiter, "XREADGROUP GROUP g c BLOCK 0 CLAIM 3600000 STREAMS s >");
    expect_waiting(client, 1);
    EXPECT(client, ":1", "XNACK s g FAIL IDS 1 1 FORCE");
    ck_assert_ptr_nonnull(strstr(client_read(waiter).bytes, "1-0 [f v]"));
    redisFree(waiter);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* ---- events ---- */

START_TEST(a_primary_and_its_replica_name_the_same_fields) {
    static const char *const changes[][2] = {
        {"HSET h a 1 b 2 c 3", "hset|1:a,1:b,1:c"},
        {"HEXPIRE h 1000 FIELDS 3 a b none", "hexpire|1:a,1:b"},
        {"HPERSIST h FIELDS 2 a c", "hpersist|1:a"},
        {"HGETDEL h FIELDS 3 a c a", "hdel|1:a,1:c"},
        {"HPEXPIRE h 50 FIELDS 1 b", "hexpire|1:b"},
        {"PING", "hexpired|1:b"},
    };
    struct pair pair = pair_start(_i, "--notify-keyspace-events hS");
    pair_link(&pair);
    redisContext *listeners[] = {server_connect(&pair.servers[0]), pair.replica};
    for (size_t k = 0; k < UNIT_COUNT(listeners); k++) {
        EXPECT_PART(listeners[k], ":1", "SUBSCRIBE __subkeyspace@0__:h");
    }
    for (size_t i = 0; i < UNIT_COUNT(changes); i++) {
        char wanted[128];
        snprintf(wanted, sizeof(wanted), "[message __subkeyspace@0__:h %s]", changes[i][1]);
        client_ask(pair.primary, changes[i][0]);
        EXPECT_NEXT(listeners[0], wanted);
        EXPECT_NEXT(listeners[1], wanted);
    }
    redisFree(listeners[0]);
    pair_stop(&pair);
}
END_TEST

/* ---- clients ---- */

START_TEST(after_a_failover_clients_are_redirected_if_they_asked) {
    struct pair pair = pair_start(_i, NULL);
    redisContext *client = server_connect(&pair.servers[0]);
    char error[64];
    snprintf(error, sizeof(error), "-REDIRECT 127.0.0.1:%d", pair.servers[1].port);
    pair_link(&pair);
    EXPECT(client, "+OK", "CLIENT CAPA unknown redirect");
    EXPECT(client, "+OK", "SET k v");
    client_send(client, "BLPOP list 0");
    expect_waiting(pair.primary, 1);
    EXPECT(pair.primary, "+OK", "FAILOVER");
    EXPECT_NEXT(client, error);
    EXPECT(client, error, "GET k");
    EXPECT(client, "+OK", "READONLY");
    expect_soon(client, "v", "GET k");
    EXPECT(client, error, "SET k w");
    EXPECT_PART(pair.primary, "-READONLY", "SET k w");
    redisFree(client);
    pair_stop(&pair);
}
END_TEST

START_TEST(filters_choose_clients_of_all_workers) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    redisContext *named = server_connect(&server);
    redisContext *listener = server_connect(&server);
    EXPECT(named, "+OK", "CLIENT SETNAME one");
    EXPECT(named, "+OK", "SELECT 3");
    EXPECT(named, "+OK", "CLIENT CAPA redirect");
    EXPECT(listener, "+OK", "CLIENT SETINFO LIB-NAME library");
    EXPECT_PART(listener, ":1", "SUBSCRIBE channel");
    EXPECT_PART(client, " name=one ", "CLIENT LIST DB 3 CAPA r IP 127.0.0.1");
    EXPECT(client, "", "CLIENT LIST NAME one NOT-DB 3");
    EXPECT(client, "", "CLIENT LIST MAXAGE 100000");
    EXPECT(client, "-ERR DB number should be between 0 and 15", "CLIENT LIST ID 1 2 DB 16");
    EXPECT(client, ":0", "CLIENT KILL ID 9999 9998");
    EXPECT(client, ":1", "CLIENT KILL FLAGS P LIB-NAME library NOT-ID 9999");
    expect_closed(listener);
    expect_soon(client, ":1", "CLIENT KILL NAME one IDLE 1 MAXAGE 1");
    expect_closed(named);
    redisFree(listener);
    redisFree(named);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(commandlog_keeps_large_requests_and_replies_but_no_secrets) {
    struct server server =
        server_start(server_worker_options[_i], "--commandlog-request-larger-than 60",
                     "--commandlog-reply-larger-than 40", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET a small");
    EXPECT(client, "+OK", "SET b 0123456789012345678901234567890123456789");
    client_ask(client, "GET b");
    EXPECT(client, ":1", "COMMANDLOG LEN large-request");
    EXPECT_PART(client, ":47 [GET b]", "COMMANDLOG GET 1 large-reply");
    EXPECT_PART(client, ":67 [SET b 0123", "COMMANDLOG GET -1 large-request");
    client_ask(client, "AUTH nobody 0123456789012345678901234567890123456789");
    EXPECT_PART(client, "[AUTH (redacted) (redacted)]", "COMMANDLOG GET 1 large-request");
    static const char large[1000000];
    freeReplyObject(redisCommand(client, "SET b %b", large, sizeof(large)));
    EXPECT_PART(client, ":1000032 [SET b ", "COMMANDLOG GET 1 large-request");
    EXPECT(client, "+OK", "MSET c 1 d 1 e 1 f 1");
    client_ask(client, "KEYS *");
    EXPECT_PART(client, "[KEYS *]", "COMMANDLOG GET 1 large-reply");
    EXPECT(client, "+OK", "COMMANDLOG RESET large-reply");
    EXPECT(client, ":0", "COMMANDLOG LEN large-reply");
    EXPECT(client, "+OK", "CONFIG SET commandlog-execution-slower-than 0");
    EXPECT_PART(client, "[CONFIG SET", "COMMANDLOG GET 1 slow");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(scripts_of_valkey_run_and_can_be_shown) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, ":1", "EVAL return(server.call('incr',KEYS[1])) 1 count");
    EXPECT(client, "shop",
           "FUNCTION LOAD #!lua\tname=shop\nserver.register_function('add',"
           "function(keys)return(server.call('incr',keys[1]))end)");
    EXPECT(client, ":2", "FCALL add 1 count");
    EXPECT_PART(client, "nonexistent global variable 'call'",
                "FUNCTION LOAD #!lua\tname=early\nserver.call('ping')");
    char show[64];
    snprintf(show, sizeof(show), "SCRIPT SHOW %.40s",
             client_ask(client, "SCRIPT LOAD return(7)").bytes);
    EXPECT(client, "return(7)", show);
    EXPECT(client, "+OK", "SCRIPT FLUSH");
    EXPECT_PART(client, "-NOSCRIPT", show);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(info_and_hello_report_the_zone_only_while_it_is_set) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    ck_assert_ptr_null(strstr(client_ask(client, "INFO server").bytes, "availability_zone"));
    ck_assert_ptr_null(strstr(client_ask(client, "HELLO").bytes, "availability_zone"));
    EXPECT(client, "+OK", "CONFIG SET availability-zone north");
    EXPECT_PART(client, "\navailability_zone:north\r", "INFO server");
    EXPECT_PART(client, " availability_zone north]", "HELLO 2");
    EXPECT_PART(client, " availability_zone north}", "HELLO 3");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(repeated_id_filters_accumulate_except_in_the_form_of_redis) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    redisContext *other = server_connect(&server);
    EXPECT(other, "+OK", "CLIENT SETNAME other");
    const long id = strtol(client_ask(other, "CLIENT ID").bytes + 1, NULL, 10);
    char command[128];
    snprintf(command, sizeof(command), "CLIENT LIST ID 999999 ID %ld ID 888888", id);
    EXPECT_PART(client, "name=other", command);
    snprintf(command, sizeof(command), "CLIENT KILL NAME other NOT-ID %ld NOT-ID 999999", id);
    EXPECT(client, ":0", command);
    snprintf(command, sizeof(command), "CLIENT KILL ID %ld ID 999999", id);
    EXPECT(client, ":0", command);
    redisFree(other);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_write_pause_allows_the_first_call_of_a_read_only_function) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *clients[4]; /* on different workers */
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        clients[i] = server_connect(&server);
    }
    EXPECT(clients[0], "reads",
           "FUNCTION LOAD #!lua\tname=reads\nredis.register_function{"
           "function_name='one',flags={'no-writes'},callback=function()return(1)end}");
    EXPECT(clients[0], "+OK", "CLIENT PAUSE 3600000 WRITE");
    for (size_t i = 1; i < UNIT_COUNT(clients); i++) {
        EXPECT(clients[i], ":1", "FCALL one 0");
        redisFree(clients[i]);
    }
    EXPECT(clients[0], "+OK", "CLIENT UNPAUSE");
    redisFree(clients[0]);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        producers_and_releases_survive_snapshot_log_and_copies,
        producers_and_releases_survive_an_rdb_file_of_version_14,
        idle_streams_free_their_expired_producers,
        a_cluster_agrees_on_producers_for_a_script_too,
        waiting_clients_get_whole_batches_and_released_entries,
        a_primary_and_its_replica_name_the_same_fields,
        after_a_failover_clients_are_redirected_if_they_asked,
        filters_choose_clients_of_all_workers,
        commandlog_keeps_large_requests_and_replies_but_no_secrets,
        a_write_pause_allows_the_first_call_of_a_read_only_function,
        repeated_id_filters_accumulate_except_in_the_form_of_redis,
        scripts_of_valkey_run_and_can_be_shown,
        info_and_hello_report_the_zone_only_while_it_is_set,
    };
    return unit_run(server_suite("newer_commands", tests, UNIT_COUNT(tests)));
}
