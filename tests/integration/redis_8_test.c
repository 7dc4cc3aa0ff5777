/* Behaviour that Redis changed between 7.2 and 8.4. Expected replies are those of Redis 8.8. */
#include "tests/integration/nodes.h"
#include "tests/integration/tracking.h"

struct exchange {
    const char *command;
    const char *reply; /* NULL: any */
};

static void expect_all(redisContext *client, const struct exchange *exchanges, size_t count) {
    for (size_t i = 0; i < count; i++) {
        if (exchanges[i].reply == NULL) {
            client_ask(client, exchanges[i].command);
        } else {
            EXPECT(client, exchanges[i].reply, exchanges[i].command);
        }
    }
}

/* Runs the exchanges on a new server. `variant` chooses the number of workers. */
static void expect_of_new_server(int variant, const struct exchange *exchanges, size_t count) {
    struct server server = server_start(server_worker_options[variant], NULL);
    redisContext *client = server_connect(&server);
    expect_all(client, exchanges, count);
    redisFree(client);
    server_stop(&server);
}

/* Returns the number behind `name` in the reply to the command. */
static long long number_behind(redisContext *client, const char *command, const char *name) {
    const struct reply_text text = client_ask(client, command);
    const char *found = strstr(text.bytes, name);
    ck_assert_msg(found != NULL, "%s: no '%s' in '%s'", command, name, text.bytes);
    return strtoll(found + strlen(name), NULL, 10);
}

/* ---- commands ---- */

START_TEST(groups_count_acknowledgements_deliveries_and_lag) {
    static const struct exchange exchanges[] = {
        {"XADD s 1 f v", "1-0"},
        {"XADD s 2 f v", "2-0"},
        {"XGROUP CREATE s one 0", "+OK"},
        {"XGROUP CREATE s two 0", "+OK"},
        {"XREADGROUP GROUP one c STREAMS s >", NULL},
        {"XREADGROUP GROUP two c STREAMS s >", NULL},
        {"XACKDEL s one IDS 1 1", "[:1]"},
        {"XACKDEL s one DELREF IDS 1 1", "[:-1]"},
        {"XDELEX s ACKED IDS 1 1", "[:2]"},
        {"XACKDEL s two IDS 1 1", "[:1]"},
        {"XACKDEL s two IDS 1 1", "[:-1]"},
        {"XDELEX none IDS 1 x", "[:-1]"},
        {"XDELEX s KEEPREF IDS 1",
         "-ERR The `numids` parameter must match the number of arguments"},
        {"XGROUP CREATE s late 1 ENTRIESREAD 50", "+OK"},
        {"XGROUP DESTROY s one", ":1"},
        {"XGROUP DESTROY s two", ":1"},
        {"XINFO GROUPS s",
         "[[name late consumers :0 pending :0 last-delivered-id 1-0 entries-read :2 lag :1]]"},
        {"XGROUP SETID s late $ ENTRIESREAD 70", "+OK"},
        {"XINFO GROUPS s",
         "[[name late consumers :0 pending :0 last-delivered-id 2-0 entries-read :2 lag :0]]"},
        {"XCLAIM s late c 0 2 FORCE JUSTID", "[2-0]"},
        {"EVAL return(redis.call('XPENDING','s','late','-','+',1)[1][4]) 1 s", ":1"},
    };
    expect_of_new_server(_i, exchanges, UNIT_COUNT(exchanges));
}
END_TEST

START_TEST(errors_have_the_words_of_redis_8) {
    static const struct exchange exchanges[] = {
        {"XREAD CLAIM 1 STREAMS s 0",
         "-ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead."},
        {"XREAD STREAMS a b 0", "-ERR Unbalanced 'xread' list of streams: for each stream key an "
                                "ID, '+', or '$' must be specified."},
        {"XGROUP CREATE s g 0 MKSTREAM", "+OK"},
        {"XREADGROUP GROUP g c STREAMS s +",
         "-ERR The + ID is meaningless in the context of XREADGROUP: you want to read the history "
         "of this consumer by specifying a proper ID, or use the > ID to get new messages. The + "
         "ID would just return an empty result set."},
        {"SADD set a", ":1"},
        {"SSCAN set 0 NOVALUES", "-ERR NOVALUES option can only be used in HSCAN"},
        {"FUNCTION flush SYNC now",
         "-ERR unknown subcommand or wrong number of arguments for 'flush'. Try FUNCTION HELP."},
        {"EVAL local\tt={};t[1]=t;return(t) 0", "-ERR reached lua stack limit"},
        {"EVAL return(select(2,pcall(redis.log,9,'x'))) 0", "ERR Invalid log level."},
    };
    expect_of_new_server(_i, exchanges, UNIT_COUNT(exchanges));
}
END_TEST

START_TEST(coordinates_have_few_digits_and_numbers_are_not_shared) {
    static const struct exchange exchanges[] = {
        {"GEOADD places 13.361389 38.115556 palermo 0 0 origin", ":2"},
        {"GEOPOS places palermo origin", "[[13.361389338970184 38.1155563954963] "
                                         "[2.682209014892578e-6 1.2673605809254695e-6]]"},
        {"SET small 7", "+OK"},
        {"OBJECT REFCOUNT small", ":1"},
        {"COMMAND GETKEYSANDFLAGS SINTERSTORE a b", "[[a [+OW +update]] [b [+RO +access]]]"},
        {"COMMAND GETKEYSANDFLAGS XACKDEL s g IDS 1 1", "[[s [+RW +update +delete]]]"},
    };
    expect_of_new_server(_i, exchanges, UNIT_COUNT(exchanges));
}
END_TEST

START_TEST(sort_in_a_cluster_takes_patterns_of_its_own_slot) {
    static const char denied[] = "-ERR BY option of SORT denied in Cluster mode when keys formed "
                                 "by the pattern may be in different slots.";
    static const struct exchange exchanges[] = {
        {"MSET {l}rank:a 2 {l}rank:b 1", "+OK"},
        {"HSET {l}item:a name Ada", ":1"},
        {"SORT {l} BY {l}rank:* GET # GET {l}item:*->name", "[b nil a Ada]"},
        {"SORT_RO {l} BY {l}rank:* DESC", "[a b]"},
        {"SORT {l} BY {other}rank:*", denied},
        {"SORT {l} BY *{l}", denied},
        {"SORT {l} BY {l*}", denied},
        {"SORT {l} BY l*", denied},
        {"SORT {l} BY {}{l}*", denied},
    };
    struct server node = node_start(server_worker_options[_i]);
    ck_assert_str_eq(node_ask(&node, "CLUSTER ADDSLOTSRANGE 0 16383").bytes, "+OK");
    node_expect_soon(&node, ":2", "RPUSH {l} a b");
    redisContext *client = server_connect(&node);
    expect_all(client, exchanges, UNIT_COUNT(exchanges));
    EXPECT_PART(client, "cluster_slot_migration_active_tasks:0\r\n", "CLUSTER INFO");
    EXPECT_PART(client, "+loading", "COMMAND INFO cluster|slots");
    EXPECT_PART(client, "+loading", "COMMAND INFO cluster|shards");
    redisFree(client);
    nodes_stop(&node, 1);
}
END_TEST

/* ---- scripts ---- */

START_TEST(a_script_hears_why_a_cluster_refuses_its_keys) {
    struct server node = node_start(server_worker_options[_i]);
    redisContext *client = server_connect(&node);
    EXPECT(client, "+OK", "CONFIG SET cluster-require-full-coverage no");
    EXPECT(client, "+OK", "CLUSTER ADDSLOTSRANGE 0 10000"); /* With b and c, without a. */
    node_expect_soon(&node, "+OK", "SET b 1");
    EXPECT(
        client,
        "-ERR Command 'mget' in script attempted to access keys that don't hash to the same slot",
        "EVAL return(redis.pcall('MGET','b','c')) 0");
    EXPECT(client, "-ERR Script attempted to access a slot not served",
           "EVAL return(redis.pcall('GET','a')) 0");
    redisFree(client);
    nodes_stop(&node, 1);
}
END_TEST

#define ROUND_TRIP "return(cjson.encode(cjson.decode(ARGV[1]))) 0 [[],{},[1,[]]]"

START_TEST(cjson_keeps_empty_arrays_for_a_script_that_asks) {
    static const struct exchange exchanges[] = {
        {"EVAL cjson.decode_array_with_array_mt(true);" ROUND_TRIP, "[[],{},[1,[]]]"},
        {"EVAL " ROUND_TRIP, "[{},{},[1,{}]]"},
        {"EVAL cjson.decode_array_with_array_mt(true);"
         "getmetatable(cjson.decode('[]')).__is_cjson_array=nil;" ROUND_TRIP,
         "[[],{},[1,[]]]"},
    };
    expect_of_new_server(_i, exchanges, UNIT_COUNT(exchanges));
}
END_TEST

/* The question is sent before the server is busy, so it is the first one that is answered. With
 * several workers it waits for a stop meanwhile, which cannot begin before the function ends. */
START_TEST(a_busy_function_has_a_duration_from_the_first_answer_on) {
    static const char library[] = "#!lua name=spinning\n"
                                  "redis.register_function('spin', function() while true do end "
                                  "end)";
    struct server server =
        server_start(server_worker_options[_i], "--busy-reply-threshold 300", NULL);
    redisContext *caller = server_connect(&server);
    redisContext *asker = server_connect(&server);
    freeReplyObject(redisCommand(asker, "FUNCTION LOAD %s", library));
    client_send(caller, "FCALL spin 0");
    server_sleep_ms(100);
    struct reply_text stats;
    eventually_part((stats = client_ask(asker, "FUNCTION STATS")).bytes, "duration_ms");
    ck_assert_msg(strstr(stats.bytes, "duration_ms :-") == NULL, "%s", stats.bytes);
    EXPECT(asker, "+OK", "FUNCTION KILL");
    redisFree(caller);
    redisFree(asker);
    server_stop(&server);
}
END_TEST

/* ---- events and invalidations ---- */

#define OVERWRITTEN "[pmessage * __keyevent@0__:overwritten k]"
#define TYPE_CHANGED "[pmessage * __keyevent@0__:type_changed k]"

START_TEST(a_replaced_value_is_published_and_so_is_its_new_type) {
    static const struct {
        const char *command;
        int events; /* 1: overwritten; 2: type_changed, too */
    } steps[] = {
        {"SET k 1", 0},
        {"INCR k", 0},
        {"APPEND k 0", 0},
        {"SET k 2 NX", 0},
        {"SET k 2", 1},
        {"MSET k 3 string 4", 1},
        {"SADD set 1", 0},
        {"SUNIONSTORE k set", 2},
        {"SINTERSTORE k set", 1},
        {"ZUNIONSTORE k 1 set", 2},
        {"SORT set STORE k", 2},
        {"BITOP NOT k string", 2},
        {"COPY set k", 0},
        {"COPY set k REPLACE", 2},
        {"HSET {k}hash f v", 0},
        {"RENAME {k}hash k", 2},
        {"HSETEX timed EX 1000 FIELDS 1 f v", 0},
        {"RENAME timed k", 1},
        {"EVAL redis.call('RESTORE','k',0,redis.call('DUMP','set'),'REPLACE') 2 k set", 2},
    };
    struct server server =
        server_start(server_worker_options[_i], "--notify-keyspace-events Eoc", NULL);
    redisContext *client = server_connect(&server);
    redisContext *listener = server_connect(&server);
    EXPECT(client, "[notify-keyspace-events ocE]", "CONFIG GET notify-keyspace-events");
    EXPECT(listener, "[psubscribe * :1]", "PSUBSCRIBE *");
    for (size_t i = 0; i < UNIT_COUNT(steps); i++) {
        ck_assert_msg(client_ask(client, steps[i].command).bytes[0] != '-', "%s", steps[i].command);
        for (int event = 0; event < steps[i].events; event++) {
            EXPECT_NEXT(listener, event == 0 ? OVERWRITTEN : TYPE_CHANGED);
        }
        EXPECT(listener, "[pong ]", "PING");
    }
    redisFree(listener);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_client_that_changes_to_broadcast_hears_only_of_its_prefixes) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *writer = server_connect(&server);
    redisContext *client = tracking_connect(&server, "CLIENT TRACKING on");
    EXPECT(client, "nil", "GET earlier");
    EXPECT(client, "+OK", "CLIENT TRACKING off");
    EXPECT(client, "+OK", "CLIENT TRACKING on BCAST PREFIX user:");
    EXPECT(writer, "+OK", "SET earlier 1");
    EXPECT(writer, "+OK", "SET user:1 Ada");
    EXPECT_NEXT(client, ">[invalidate [user:1]]");
    expect_no_invalidation(client);
    redisFree(client);
    redisFree(writer);
    server_stop(&server);
}
END_TEST

/* ---- figures ---- */

START_TEST(info_counts_subscribers_and_watched_keys) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *clients[4];
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        clients[i] = server_connect(&server);
    }
    EXPECT(clients[1], "+OK", "WATCH a b");
    EXPECT(clients[0], "+OK", "WATCH b c d");
    EXPECT(clients[2], "[subscribe news :1]", "SUBSCRIBE news");
    client_send(clients[3], "BLPOP a e 0");
    expect_info(clients[0], "blocked_clients", 1);
    ck_assert_int_eq(info(clients[0], "pubsub_clients"), 1);
    ck_assert_int_eq(info(clients[0], "watching_clients"), 2);
    ck_assert_int_eq(info(clients[0], "total_watched_keys"), 4);
    EXPECT_PART(clients[0], " multi=-1 watch=3 qbuf=", "CLIENT INFO");
    EXPECT(clients[1], "+OK", "UNWATCH");
    expect_info(clients[0], "total_watched_keys", 3);
    ck_assert_int_eq(info(clients[0], "watching_clients"), 1);
    EXPECT_PART(clients[0], "io_thread_0:clients=", "INFO threads");
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        redisFree(clients[i]);
    }
    server_stop(&server);
}
END_TEST

START_TEST(client_info_counts_bytes_and_finished_commands) {
    static const char ping[] = "*1\r\n$4\r\nPING\r\n";
    static const char question[] = "*2\r\n$6\r\nCLIENT\r\n$4\r\nINFO\r\n";
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    char wanted[128];
    snprintf(wanted, sizeof(wanted), " tot-net-in=%zu tot-net-out=%zu tot-cmds=1\n",
             strlen(ping) + strlen(question), strlen("+PONG\r\n"));
    EXPECT(client, "+PONG", "PING");
    EXPECT_PART(client, wanted, "CLIENT INFO");
    ck_assert_int_lt(number_behind(client, "CLIENT INFO", " io-thread="), info(client, "workers"));
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(info_counts_evicted_scripts_and_dates_the_peak_of_memory) {
    enum { KEPT_SCRIPTS = 500, EVICTED_SCRIPTS = 3 };
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET k v"); /* With a sanitizer, only data counts as used memory. */
    for (int i = 0; i < KEPT_SCRIPTS + EVICTED_SCRIPTS; i++) {
        char command[64];
        snprintf(command, sizeof(command), "EVAL return(%d) 0", i);
        client_send(client, command);
    }
    for (int i = 0; i < KEPT_SCRIPTS + EVICTED_SCRIPTS; i++) {
        client_read(client);
    }
    ck_assert_int_eq(info(client, "evicted_scripts"), EVICTED_SCRIPTS);
    ck_assert_int_gt(number_behind(client, "MEMORY STATS", "script.VMs :"), 0);
    EXPECT(client, "+OK", "CONFIG RESETSTAT");
    ck_assert_int_eq(info(client, "evicted_scripts"), 0);
    ck_assert_int_gt(info(client, "used_memory_peak_time"), 0);
    ck_assert_int_eq(info(client, "rdb_saves_consecutive_failures"), 0);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_replica_counts_its_attempts_to_reach_the_primary) {
    struct server primary = server_start(server_worker_options[_i], NULL);
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *replica = server_connect(&server);
    follow(replica, primary.port);
    wait_for_link(replica, true);
    const long long first = info(replica, "master_total_sync_attempts");
    ck_assert_int_ge(first, 1);
    ck_assert_int_eq(info(replica, "master_current_sync_attempts"), first);
    ck_assert_int_eq(info(replica, "total_disconnect_time_sec"), 0);
    ck_assert_int_ge(info(replica, "master_link_up_since_seconds"), 0);
    server_stop(&primary);
    eventually_int(info(replica, "master_total_sync_attempts"), !=, first);
    redisReply *fields = info_read(replica);
    ck_assert_int_eq(info_field(fields, "master_current_sync_attempts"),
                     info_field(fields, "master_total_sync_attempts") - first);
    ck_assert_ptr_null(strstr(fields->str, "master_link_up_since_seconds"));
    freeReplyObject(fields);
    redisFree(replica);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        groups_count_acknowledgements_deliveries_and_lag,
        errors_have_the_words_of_redis_8,
        coordinates_have_few_digits_and_numbers_are_not_shared,
        sort_in_a_cluster_takes_patterns_of_its_own_slot,
        a_script_hears_why_a_cluster_refuses_its_keys,
        cjson_keeps_empty_arrays_for_a_script_that_asks,
        a_busy_function_has_a_duration_from_the_first_answer_on,
        a_replaced_value_is_published_and_so_is_its_new_type,
        a_client_that_changes_to_broadcast_hears_only_of_its_prefixes,
        info_counts_subscribers_and_watched_keys,
        client_info_counts_bytes_and_finished_commands,
        info_counts_evicted_scripts_and_dates_the_peak_of_memory,
        a_replica_counts_its_attempts_to_reach_the_primary,
    };
    return unit_run(server_suite("redis_8", tests, UNIT_COUNT(tests)));
}
