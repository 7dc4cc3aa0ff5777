/* maxmemory: what counts against it, and when. */
#include "tests/integration/injection.h"
#include "tests/integration/nodes.h"
#include "tests/integration/replicas.h"

#define DEBUG "--enable-debug-command local"
#define SCRIPTS 60
#define LARGE_BYTES ((size_t)8 * 1024 * 1024)

/* A sanitizer's allocator does not tell what is allocated beside the stores. */
static bool counts_all_memory(redisContext *client) {
    struct reply_text text = client_ask(client, "INFO memory");
    return strstr(text.bytes, "mem_allocator:libc") == NULL;
}

static void set_limit(redisContext *client, long long bytes) {
    char command[64];
    snprintf(command, sizeof(command), "CONFIG SET maxmemory %lld", bytes);
    EXPECT(client, "+OK", command);
}

/* A limit that is reached when so much is added. */
static void leave_room(redisContext *client, long long bytes) {
    redisReply *reply = info_read(client);
    long long counted =
        info_field(reply, "used_memory") - info_field(reply, "mem_not_counted_for_evict");
    freeReplyObject(reply);
    set_limit(client, counted + bytes);
}

START_TEST(neither_snapshots_nor_new_replicas_evict_keys) {
    struct server server =
        server_start(server_worker_options[_i], DEBUG, "--maxmemory-policy allkeys-lru", NULL);
    struct server other = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    redisContext *replica = server_connect(&other);
    EXPECT(client, "+OK", "DEBUG POPULATE 30000 key 1000");
    /* While the WAL frees its large buffers, INFO understates the memory that counts. */
    eventually_int(info(client, "mem_not_counted_for_evict"), <, 256 * 1024);
    leave_room(client, 1024 * 1024);
    EXPECT(client, "+Background saving started", "BGSAVE");
    expect_info(client, "rdb_bgsave_in_progress", 0);
    ck_assert_int_eq(info(client, "evicted_keys"), 0);
    follow(replica, server.port);
    wait_for_link(replica, true);
    EXPECT(replica, ":30000", "DBSIZE");
    ck_assert_int_eq(info(client, "evicted_keys"), 0);
    EXPECT(client, "+OK", "CONFIG SET appendonly yes");
    expect_info(client, "aof_rewrite_in_progress", 0);
    EXPECT(client, "+OK", "SET one more");
    ck_assert_int_eq(info(client, "evicted_keys"), 0);
    redisFree(client);
    redisFree(replica);
    server_stop(&server);
    server_stop(&other);
}
END_TEST

/* Takes a snapshot while a key is written again and again: buffers of the log fill, and are freed.
 */
static void save_beside_writes(redisContext *client) {
    static char value[1000];
    memset(value, 'x', sizeof(value));
    EXPECT(client, "+Background saving started", "BGSAVE");
    do {
        for (int i = 0; i < 300; i++) {
            ck_assert_int_eq(redisAppendCommand(client, "SET a %b", value, sizeof(value)),
                             REDIS_OK);
        }
        for (int i = 0; i < 300; i++) {
            redisReply *reply = NULL;
            ck_assert_int_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
            ck_assert_int_eq(reply->type, REDIS_REPLY_STATUS);
            freeReplyObject(reply);
        }
    } while (info(client, "rdb_bgsave_in_progress") != 0);
}

/* The memory of all threads cannot be measured at one moment, so a few keys may go. Thousands went
 * when the old log counted as data. */
#define EVICTED_MAX 60

/* Without `appendonly` there is a log only while a snapshot is taken. */
START_TEST(a_log_that_is_being_closed_does_not_count_as_data) {
    struct server server = server_start(server_worker_options[_i], "--appendonly no", DEBUG,
                                        "--maxmemory-policy allkeys-lru", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "DEBUG POPULATE 30000 key 1000");
    save_beside_writes(client);
    /* While the snapshot's log is being freed, INFO understates the memory that counts. */
    eventually_int(info(client, "mem_not_counted_for_evict"), <, 256 * 1024);
    leave_room(client, 256 * 1024);
    for (int round = 0; round < 8; round++) {
        save_beside_writes(client);
    }
    ck_assert_int_le(info(client, "evicted_keys"), EVICTED_MAX);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* Returns once the value has arrived, but for its end. */
static redisContext *begin_large(const struct server *server, redisContext *client) {
    static char bytes[LARGE_BYTES];
    memset(bytes, 'x', sizeof(bytes));
    redisContext *large = server_connect(server);
    EXPECT(large, "+OK", "CLIENT SETNAME large");
    char begin[64];
    int length = snprintf(begin, sizeof(begin), "*3\r\n$3\r\nSET\r\n$5\r\nlarge\r\n$%zu\r\n",
                          sizeof(bytes) + 1);
    long long before = info(client, "total_net_input_bytes");
    ck_assert_int_eq(send(large->fd, begin, (size_t)length, 0), length);
    ck_assert_int_eq(send(large->fd, bytes, sizeof(bytes), 0), sizeof(bytes));
    eventually_int(info(client, "total_net_input_bytes"), >=, before + (long long)sizeof(bytes));
    return large;
}

static bool is_connected(redisContext *client) {
    struct reply_text list = client_ask(client, "CLIENT LIST");
    return strstr(list.bytes, "name=large") != NULL;
}

/* Connections are dealt to the workers in turn, so these reach all of them. */
#define PROBES 3

/* Returns once each worker has ended its current tick, which frees the connections that it has
 * closed. The first answer may still come from that tick. */
static void await_next_ticks(redisContext *const *probes) {
    for (int i = 0; i < 2 * PROBES; i++) {
        EXPECT(probes[i % PROBES], "+PONG", "PING");
    }
}

/* Again and again, since a figure of the past may be a good one by chance. */
START_TEST(memory_that_a_client_had_is_free_for_others_at_once) {
    struct server server = server_start(server_worker_options[_i], DEBUG, NULL);
    redisContext *client = server_connect(&server);
    if (!counts_all_memory(client)) {
        unit_skip("only jemalloc counts the memory of clients");
        redisFree(client);
        server_stop(&server);
        return;
    }
    static const char *const policies[] = {"CONFIG SET maxmemory-policy noeviction",
                                           "CONFIG SET maxmemory-policy allkeys-lru"};
    redisContext *probes[PROBES];
    for (int i = 0; i < PROBES; i++) {
        probes[i] = server_connect(&server);
    }
    EXPECT(client, "+OK", "DEBUG POPULATE 1000 key 1000");
    for (int round = 0; round < 10; round++) {
        set_limit(client, 0);
        redisContext *large = begin_large(&server, client);
        EXPECT(client, "+OK", "CONFIG SET maxmemory-policy noeviction");
        leave_room(client, -(long long)LARGE_BYTES / 2);
        EXPECT(client, "-OOM command not allowed when used memory > 'maxmemory'.", "SET a b");
        redisFree(large);
        while (is_connected(client)) {
        }
        await_next_ticks(probes);
        EXPECT(client, "+OK", policies[round % 2]);
        EXPECT(client, "+OK", "SET a b");
        ck_assert_int_eq(info(client, "evicted_keys"), 0);
    }
    for (int i = 0; i < PROBES; i++) {
        redisFree(probes[i]);
    }
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(memory_of_deleted_data_is_free_for_others_at_once) {
    struct server server = server_start(server_worker_options[_i], DEBUG, NULL);
    redisContext *client = server_connect(&server);
    static const char *const deletions[] = {"FLUSHALL", "FLUSHALL ASYNC", "FLUSHDB SYNC"};
    for (size_t i = 0; i < UNIT_COUNT(deletions); i++) {
        set_limit(client, 0);
        EXPECT(client, "+OK", "DEBUG POPULATE 50000 key 100");
        expect_info(client, "lazyfree_pending_objects", 0);
        leave_room(client, -4 * 1024 * 1024);
        EXPECT(client, "-OOM command not allowed when used memory > 'maxmemory'.", "SET a b");
        EXPECT(client, "+OK", deletions[i]);
        EXPECT(client, "+OK", "SET a b");
    }
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The small write takes over the spare buffer of the large one. With one worker the buffer goes to
 * the worker's batch, and with several to the WAL's open frame. */
START_TEST(wal_buffers_are_freed_when_writes_stop) {
    struct server server =
        server_start(server_worker_options[_i], DEBUG, "--appendfsync always", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "DEBUG POPULATE 10000 key 200");
    EXPECT(client, "+OK", "SET a b");
    eventually_int(info(client, "mem_aof_buffer"), <, 64 * 1024);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The WAL keeps each payload until it is synced, in a block that is larger than the payload. */
START_TEST(renaming_a_large_collection_evicts_nothing) {
    injection_begin();
    struct server server =
        server_start(server_worker_options[_i], DEBUG, "--maxmemory-policy allkeys-lru", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "DEBUG POPULATE 10000 key 200");
    freeReplyObject(redisCommand(
        client, "EVAL %s 1 name:0",
        "for i = 1, 50000 do redis.call('ZADD', KEYS[1], i, string.rep('m', 60) .. i) end"));
    EXPECT(client, "[:1 :0]", "WAITAOF 1 0 0");
    eventually_int(info(client, "mem_not_counted_for_evict"), <, 256 * 1024);
    leave_room(client, 1536 * 1024);
    char command[64];
    injection_of(&server)->calls[INJECTION_SYNC].stall = true;
    for (int i = 0; i < 10; i++) {
        snprintf(command, sizeof(command), "RENAME name:%d name:%d", i, i + 1);
        EXPECT(client, "+OK", command);
        if (i == 5) { /* More payloads would fill the WAL's buffer. */
            injection_heal_disk(&server);
        }
    }
    EXPECT(client, ":50000", "ZCARD name:10");
    ck_assert_int_eq(info(client, "evicted_keys"), 0);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(scripts_do_not_outrun_eviction) {
    struct server server = server_start(server_worker_options[_i], "--appendonly no",
                                        "--maxmemory-policy allkeys-lru", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET first key");
    leave_room(client, 2LL * 1024 * 1024);
    for (int i = 0; i < SCRIPTS; i++) {
        redisAppendCommand(client, "EVAL %s 0 %d:",
                           "for i = 1, 500 do "
                           "redis.call('SET', ARGV[1] .. i, string.rep('v', 400)) end "
                           "return redis.call('DBSIZE')",
                           i);
    }
    for (int i = 0; i < SCRIPTS; i++) {
        redisReply *reply = NULL;
        ck_assert_int_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
        ck_assert_int_eq(reply->type, REDIS_REPLY_INTEGER);
        ck_assert_int_lt(reply->integer, 10000); /* About 5,000 fit. */
        freeReplyObject(reply);
    }
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* Sets `keys` keys in each of the first `databases` databases, and gives a hash an expiring
 * field. */
static void fill_databases(redisContext *client, int databases, int keys) {
    char command[384];
    snprintf(command, sizeof(command),
             "for d = 0, %d do redis.call('SELECT', d) "
             "for k = 2, %d do redis.call('SET', d .. ':' .. k, 'value', 'EX', 3600) end "
             "redis.call('HSETEX', d, 'EX', 3600, 'FIELDS', 1, 'field', 'value') end",
             databases - 1, keys);
    redisReply *reply = redisCommand(client, "EVAL %s 0", command);
    ck_assert_int_eq(reply->type, REDIS_REPLY_NIL);
    freeReplyObject(reply);
}

static long long counted_memory(redisContext *client) {
    redisReply *reply = info_read(client);
    const long long bytes =
        info_field(reply, "used_memory") - info_field(reply, "mem_not_counted_for_evict");
    freeReplyObject(reply);
    return bytes;
}

/* Redis 8.8 needs over 1,100 bytes for each of these databases, also as a replica. */
START_TEST(small_databases_cost_what_their_keys_cost) {
    const long long bytes_max = 1000LL * 2200;
    const char *options = "--databases 1000 --maxmemory 32mb --maxmemory-policy allkeys-lru";
    struct server server = server_start(server_worker_options[_i], options, NULL);
    struct server other = server_start(server_worker_options[_i], options, NULL);
    redisContext *client = server_connect(&server);
    redisContext *replica = server_connect(&other);
    const long long before = counted_memory(client);
    const long long replica_before = info(replica, "used_memory");
    fill_databases(client, 1000, 10);
    eventually_int(counted_memory(client), <, before + bytes_max);
    ck_assert_int_eq(info(client, "evicted_keys"), 0);
    follow(replica, server.port);
    wait_for_link(replica, true);
    EXPECT(replica, "+OK", "SELECT 999");
    EXPECT(replica, ":10", "DBSIZE");
    eventually_int(info(replica, "used_memory"), <, replica_before + bytes_max);
    EXPECT(client, "+OK", "SAVE");
    redisFree(client);
    server_kill(&server);
    server_restart(&server, server_worker_options[_i], options, NULL);
    client = server_connect(&server);
    EXPECT(client, "+OK", "SELECT 999");
    expect_soon(client, ":10", "DBSIZE");
    eventually_int(counted_memory(client), <, before + bytes_max);
    redisFree(client);
    redisFree(replica);
    server_stop(&server);
    server_stop(&other);
}
END_TEST

START_TEST(databases_without_keys_release_their_tables) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET kept value");
    const long long before = info(client, "used_memory");
    for (int i = 1; i < 16; i++) {
        freeReplyObject(redisCommand(client, "SELECT %d", i));
        for (int key = 0; key < 16; key++) {
            freeReplyObject(redisCommand(client, "SET %d value PX 1", key));
        }
    }
    eventually_int(info(client, "expired_keys"), ==, 15LL * 16);
    eventually_int(info(client, "used_memory"), <, before + 2LL * 1024 * 1024);
    const long long offset = info(client, "master_repl_offset");
    EXPECT(client, "+OK", "FLUSHDB"); /* A writable replica may have keys there. */
    eventually_int(info(client, "master_repl_offset"), >, offset);
    EXPECT(client, "+OK", "SET again value");
    EXPECT(client, "+OK", "SELECT 0");
    EXPECT(client, ":1", "EXISTS kept");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(databases_that_are_emptied_at_once_share_their_tables) {
    struct server server = server_start(server_worker_options[_i], "--databases 400",
                                        "--maxmemory 32mb --maxmemory-policy allkeys-lru", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET kept value");
    EXPECT(client, "+OK", "SET moved value EX 1000");
    for (int i = 1; i < 400; i++) {
        redisAppendCommand(client, "MOVE moved %d", i);
        redisAppendCommand(client, "SELECT %d", i);
    }
    for (int i = 1; i < 400; i++) {
        redisReply *reply = NULL;
        ck_assert_int_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
        ck_assert_int_eq(reply->integer, 1);
        freeReplyObject(reply);
        ck_assert_int_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
        freeReplyObject(reply);
    }
    ck_assert_int_eq(info(client, "evicted_keys"), 0);
    EXPECT(client, ":1", "PEXPIRE moved 1");
    eventually_int(info(client, "expired_keys"), ==, 1);
    redisFree(client);
    server_stop(&server);
}
END_TEST

static const char *const library_endings[] = {"FUNCTION FLUSH", "FUNCTION DELETE l",
                                              "FCALL clear 0"};

START_TEST(library_variables_are_freed_without_further_calls) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    for (size_t i = 0; i < UNIT_COUNT(library_endings); i++) {
        freeReplyObject(redisCommand(
            client, "FUNCTION LOAD %s",
            "#!lua name=l\nlocal t = {} redis.register_function('clear', function() t = {} end) "
            "redis.register_function('grow', function() "
            "local s = ('x'):rep(1100) for i = 1, 2e4 do t[i] = s .. i end return 1 end)"));
        EXPECT(client, ":1", "FCALL grow 0");
        ck_assert_int_gt(info(client, "used_memory_lua"), 20000000);
        client_ask(client, library_endings[i]);
        eventually_int(info(client, "used_memory_lua"), <, 1000000);
    }
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* Lua might otherwise free that garbage during the load, and hide the library's size. */
START_TEST(much_garbage_is_collected_before_a_library_is_loaded) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    /* After its own full cycle, Lua's collector rests until the memory has doubled. */
    EXPECT(client, ":1500000", "EVAL local\ts=('x'):rep(1500000);collectgarbage();return(#s) 0");
    ck_assert_int_gt(info(client, "used_memory_lua"), 1500000);
    freeReplyObject(redisCommand(client, "FUNCTION LOAD %s",
                                 "#!lua name=l\nredis.register_function('f', function() end)"));
    ck_assert_int_eq(info(client, "number_of_functions"), 1);
    ck_assert_int_lt(info(client, "used_memory_lua"), 1500000);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(commands_during_loading_evict_nothing) {
    struct server server = server_start(server_worker_options[_i], DEBUG, NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "DEBUG POPULATE 30000 key 1000");
    redisFree(client);
    server_kill(&server);
    char follows[64];
    snprintf(follows, sizeof(follows), "--replicaof 127.0.0.1 %d", server_free_port());
    server_launch_in_place(&server, server_worker_options[_i], follows, "--maxmemory 4mb",
                           "--maxmemory-policy allkeys-lru", NULL);
    client = server_connect_soon(&server);
    expect_info_with(PATIENCE_BUSY, client, "loading", 0);
    ck_assert_int_eq(info(client, "evicted_keys"), 0);
    EXPECT(client, ":30000", "DBSIZE");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_restarted_cluster_primary_logs_all_its_evictions) {
    struct server nodes[2] = {node_start(DEBUG), node_start("--cluster-replica-no-failover yes")};
    nodes_meet(nodes, 2);
    redisContext *primary = server_connect(&nodes[0]);
    redisContext *replica = server_connect(&nodes[1]);
    char command[96];
    snprintf(command, sizeof(command), "CLUSTER REPLICATE %.40s", node_id(&nodes[0]).bytes);
    EXPECT(primary, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    EXPECT(replica, "+OK", command);
    barrier_cluster(nodes, 2);
    EXPECT(primary, "+OK", "DEBUG POPULATE 2000 key 10000");
    barrier_replicas(nodes, 2);
    redisFree(primary);
    server_kill(&nodes[0]);
    server_launch_in_place(
        &nodes[0], server_worker_options[_i], "--cluster-enabled yes", NODE_TIMEOUT,
        "--maxmemory 12mb --maxmemory-policy allkeys-lru --replica-ignore-maxmemory no", NULL);
    primary = server_connect_soon(&nodes[0]);
    node_expect_soon_with(PATIENCE_BUSY, &nodes[0], "+OK", "SET new 1");
    ck_assert_int_gt(info(primary, "evicted_keys"), 0);
    EXPECT(primary, "+OK", "CONFIG SET maxmemory 0");
    barrier_replicas(nodes, 2);
    const struct reply_text keys = client_ask(primary, "DBSIZE");
    EXPECT(replica, keys.bytes, "DBSIZE");
    redisFree(primary);
    redisFree(replica);
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(a_removed_replica_does_not_evict_its_copy) {
    struct server nodes[2] = {node_start(DEBUG), node_start("--maxmemory-policy allkeys-lru")};
    nodes_meet(nodes, 2);
    redisContext *primary = server_connect(&nodes[0]);
    redisContext *replica = server_connect(&nodes[1]);
    char command[96];
    snprintf(command, sizeof(command), "CLUSTER REPLICATE %.40s", node_id(&nodes[0]).bytes);
    EXPECT(primary, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    EXPECT(replica, "+OK", command);
    barrier_cluster(nodes, 2);
    EXPECT(primary, "+OK", "DEBUG POPULATE 2000 key 1000");
    barrier_replicas(nodes, 2);
    leave_room(replica, -1024LL * 1024);
    snprintf(command, sizeof(command), "CLUSTER FORGET %.40s", node_id(&nodes[1]).bytes);
    EXPECT(primary, "+OK", command);
    EXPECT(replica, "+OK", "CLUSTER RESET HARD");
    expect_soon(replica, ":0", "DBSIZE");
    ck_assert_int_eq(info(replica, "evicted_keys"), 0);
    redisFree(primary);
    redisFree(replica);
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(a_cluster_node_evicts_only_while_it_owns_slots) {
    struct server node = server_start(server_worker_options[_i], "--cluster-enabled yes", DEBUG,
                                      "--maxmemory-policy allkeys-lru", NULL);
    redisContext *client = server_connect(&node);
    EXPECT(client, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    expect_soon(client, "+OK", "SET first 1");
    EXPECT(client, "+OK", "DEBUG POPULATE 2000 key 1000");
    EXPECT(client, "+OK", "CLUSTER DELSLOTSRANGE 0 16383");
    leave_room(client, -1024LL * 1024);
    EXPECT_PART(client, "CLUSTERDOWN", "SET second 1");
    EXPECT(client, ":2001", "DBSIZE");
    ck_assert_int_eq(info(client, "evicted_keys"), 0);
    EXPECT(client, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    eventually_int(info(client, "evicted_keys"), >, 0);
    redisFree(client);
    server_stop(&node);
}
END_TEST

START_TEST(a_full_node_without_slots_or_keys_refuses_functions) {
    if (server_is_sanitized()) {
        unit_skip("only jemalloc counts the memory of a node without keys");
        return;
    }
    struct server node = node_start(NULL);
    redisContext *client = server_connect(&node);
    EXPECT(client, "+OK", "CONFIG SET maxmemory 1");
    redisReply *reply = redisCommand(client, "FUNCTION LOAD %s",
                                     "#!lua name=a\nredis.register_function('f', function() end)");
    ck_assert_msg(strncmp(reply->str, "OOM ", 4) == 0, "the reply is %s", reply->str);
    freeReplyObject(reply);
    redisFree(client);
    server_stop(&node);
}
END_TEST

START_TEST(a_node_without_slots_evicts_for_the_keys_that_it_imports) {
    struct server nodes[2] = {node_start(NULL), node_start("--maxmemory-policy allkeys-lru")};
    nodes_meet(nodes, 2);
    redisContext *source = server_connect(&nodes[0]);
    redisContext *target = server_connect(&nodes[1]);
    EXPECT(source, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    barrier_cluster(nodes, 2);
    char command[96];
    /* The slot of {a}. */
    snprintf(command, sizeof(command), "CLUSTER SETSLOT 15495 IMPORTING %.40s",
             node_id(&nodes[0]).bytes);
    EXPECT(target, "+OK", command);
    leave_room(target, 2LL * 1024 * 1024);
    for (int i = 0; i < 100; i++) {
        snprintf(command, sizeof(command), "SETRANGE {a}%d 49999 x", i);
        EXPECT(target, "+OK", "ASKING");
        EXPECT(target, ":50000", command);
    }
    ck_assert_int_gt(info(target, "evicted_keys"), 0);
    redisFree(source);
    redisFree(target);
    nodes_stop(nodes, 2);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        neither_snapshots_nor_new_replicas_evict_keys,
        a_log_that_is_being_closed_does_not_count_as_data,
        memory_that_a_client_had_is_free_for_others_at_once,
        memory_of_deleted_data_is_free_for_others_at_once,
        wal_buffers_are_freed_when_writes_stop,
        renaming_a_large_collection_evicts_nothing,
        scripts_do_not_outrun_eviction,
        small_databases_cost_what_their_keys_cost,
        databases_without_keys_release_their_tables,
        databases_that_are_emptied_at_once_share_their_tables,
        library_variables_are_freed_without_further_calls,
        much_garbage_is_collected_before_a_library_is_loaded,
        commands_during_loading_evict_nothing,
        a_restarted_cluster_primary_logs_all_its_evictions,
        a_removed_replica_does_not_evict_its_copy,
        a_cluster_node_evicts_only_while_it_owns_slots,
        a_full_node_without_slots_or_keys_refuses_functions,
        a_node_without_slots_evicts_for_the_keys_that_it_imports,
    };
    return unit_run(server_suite("memory", tests, UNIT_COUNT(tests)));
}
