/* A node that is a cluster of one: its map outlives it, and whoever asks for a change is
 * answered. */
#include "tests/integration/process.h"

#include <sysexits.h>

#define CLIENTS 20
#define ALL_SLOTS "CLUSTER ADDSLOTSRANGE 0 16383"

static struct server start_node(int i) {
    return server_start("--cluster-enabled yes", server_worker_options[i], NULL);
}

/* What CLUSTER NODES says of the node itself. */
static struct reply_text nodes(const struct server *server) {
    redisContext *client = server_connect(server);
    struct reply_text text = client_ask(client, "CLUSTER NODES");
    redisFree(client);
    return text;
}

static void restart_node(struct server *server, int i) {
    server_restart(server, "--cluster-enabled yes", server_worker_options[i], NULL);
}

/* A start is a failover, so the primary is one of a new epoch. */
START_TEST(what_was_acknowledged_of_the_map_outlives_a_crash) {
    struct server server = start_node(_i);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "CLUSTER ADDSLOTSRANGE 0 5000 6000 16383");
    EXPECT(client, "+BUMPED 1", "CLUSTER BUMPEPOCH");
    EXPECT(client, "+OK", "CLUSTER DELSLOTS 100");
    struct reply_text before = nodes(&server);
    ck_assert_ptr_nonnull(strstr(before.bytes, " 1 connected 0-99 101-5000 6000-16383"));
    redisFree(client);
    server_kill(&server);
    restart_node(&server, _i);
    char last[128];
    snprintf(last, sizeof(last), "%.40s", before.bytes);
    client = server_connect(&server);
    eventually_part(client_ask(client, "CLUSTER NODES").bytes, " 2 connected");
    EXPECT_PART(client, last, "CLUSTER NODES");
    EXPECT_PART(client, " 2 connected 0-99 101-5000 6000-16383", "CLUSTER NODES");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_hard_reset_gives_a_new_name_which_stays) {
    struct server server = start_node(_i);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", ALL_SLOTS);
    struct reply_text first = client_ask(client, "CLUSTER MYID");
    EXPECT(client, "+OK", "CLUSTER RESET SOFT");
    struct reply_text soft = client_ask(client, "CLUSTER MYID");
    ck_assert_str_eq(soft.bytes, first.bytes);
    EXPECT_PART(client, "cluster_slots_assigned:0", "CLUSTER INFO");
    EXPECT(client, "+OK", "CLUSTER RESET HARD");
    struct reply_text hard = client_ask(client, "CLUSTER MYID");
    ck_assert_str_ne(hard.bytes, first.bytes);
    redisFree(client);
    server_kill(&server);
    restart_node(&server, _i);
    client = server_connect(&server);
    EXPECT(client, hard.bytes, "CLUSTER MYID");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* One of them gets each slot; the others are told, each its own answer. */
START_TEST(many_who_ask_at_once_are_each_answered) {
    struct server server = start_node(_i);
    redisContext *clients[CLIENTS];
    for (int i = 0; i < CLIENTS; i++) {
        clients[i] = server_connect(&server);
        redisAppendCommand(clients[i], "CLUSTER ADDSLOTS 7");
        redisAppendCommand(clients[i], "CLUSTER ADDSLOTS %d", 100 + i);
        redisAppendCommand(clients[i], "PING");
        int is_done = 0;
        while (is_done == 0) {
            ck_assert_int_eq(redisBufferWrite(clients[i], &is_done), REDIS_OK);
        }
    }
    int owners = 0;
    for (int i = 0; i < CLIENTS; i++) {
        struct reply_text first = client_read(clients[i]);
        owners += strcmp(first.bytes, "+OK") == 0;
        ck_assert(strcmp(first.bytes, "+OK") == 0 ||
                  strcmp(first.bytes, "-ERR Slot 7 is already busy") == 0);
        EXPECT_NEXT(clients[i], "+OK");
        EXPECT_NEXT(clients[i], "+PONG");
        redisFree(clients[i]);
    }
    ck_assert_int_eq(owners, 1);
    server_stop(&server);
}
END_TEST

START_TEST(who_leaves_while_it_waits_leaves_nothing_behind) {
    struct server server = start_node(_i);
    for (int i = 0; i < CLIENTS; i++) {
        redisContext *client = server_connect(&server);
        redisAppendCommand(client, "MULTI");
        redisAppendCommand(client, "CLUSTER ADDSLOTS %d", i);
        redisAppendCommand(client, "EXEC");
        redisAppendCommand(client, "CLUSTER ADDSLOTS %d", 1000 + i);
        int is_done = 0;
        while (is_done == 0) {
            ck_assert_int_eq(redisBufferWrite(client, &is_done), REDIS_OK);
        }
        redisFree(client);
    }
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "CLUSTER ADDSLOTS 16000");
    EXPECT_PART(client, "16000", "CLUSTER NODES");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The queue needs a stop of all workers, and may not wait for the map while they stand still. */
START_TEST(a_transaction_changes_the_map_as_one_and_runs_with_data_too) {
    struct server server = start_node(_i);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", ALL_SLOTS);
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "CLUSTER DELSLOTS 1 2 3");
    EXPECT(client, "+QUEUED", "SET key value");
    EXPECT(client, "+QUEUED", "CLUSTER ADDSLOTS 4");
    EXPECT(client, "+QUEUED", "CLUSTER ADDSLOTS 3 2 1");
    EXPECT(client, "+QUEUED", "CLUSTER COUNTKEYSINSLOT 12539");
    EXPECT(client, "[+OK +OK -ERR Slot 4 is already busy +OK :1]", "EXEC");
    EXPECT(client, "value", "GET key");
    EXPECT_PART(client, "connected 0-16383", "CLUSTER NODES");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(asking_holds_for_one_command_or_one_transaction) {
    struct server server = start_node(_i);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", ALL_SLOTS);
    EXPECT(client, "+OK", "READONLY");
    EXPECT_PART(client, " flags=r ", "CLIENT INFO");
    EXPECT(client, "+OK", "READWRITE");
    EXPECT_PART(client, " flags=N ", "CLIENT INFO");
    EXPECT(client, "+OK", "ASKING");
    EXPECT(client, "+OK", "SET key value");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(what_the_node_announces_is_in_the_map) {
    struct server server = start_node(_i);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "CONFIG SET cluster-announce-ip 10.1.2.3 cluster-announce-port 7");
    eventually_part(nodes(&server).bytes, " 10.1.2.3:7@");
    EXPECT(client, "+OK", ALL_SLOTS);
    EXPECT_PART(client, "10.1.2.3 :7", "CLUSTER SLOTS");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* A slot as CLUSTER SLOT-STATS answers it. Neither memory nor time is the same everywhere. */
struct slot_stats {
    int slot;
    unsigned keys;
    unsigned memory;
    unsigned cpu;
    unsigned read;
    unsigned written;
};

static struct slot_stats first_slot(redisContext *client, const char *command) {
    struct reply_text text = client_ask(client, command);
    struct slot_stats stats;
    int count =
        sscanf(text.bytes,
               "[[:%d [key-count :%u memory-bytes :%u cpu-usec :%u network-bytes-in :%u "
               "network-bytes-out :%u]]",
               &stats.slot, &stats.keys, &stats.memory, &stats.cpu, &stats.read, &stats.written);
    ck_assert_msg(count == 6, "%s: got %s", command, text.bytes);
    return stats;
}

#define KEY_SLOT "CLUSTER SLOT-STATS SLOTSRANGE 12539 12539"

START_TEST(slot_stats_tell_what_a_slot_has_and_costs) {
    struct server server = start_node(_i);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", ALL_SLOTS);
    EXPECT(client, "+OK", "MSET {key}a 1 {key}b 2");
    EXPECT(client, "1", "GET {key}a");
    struct slot_stats stats = first_slot(client, KEY_SLOT);
    ck_assert_uint_eq(stats.keys, 2);
    ck_assert_uint_ge(stats.memory, strlen("{key}a1{key}b2"));
    ck_assert_uint_eq(stats.read,
                      strlen("*5\r\n$4\r\nMSET\r\n$6\r\n{key}a\r\n$1\r\n1\r\n$6\r\n{key}b"
                             "\r\n$1\r\n2\r\n*2\r\n$3\r\nGET\r\n$6\r\n{key}a\r\n"));
    ck_assert_uint_eq(stats.written, strlen("+OK\r\n$1\r\n1\r\n"));
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "GET {key}b");
    EXPECT(client, "[2]", "EXEC");
    ck_assert_uint_eq(first_slot(client, KEY_SLOT).read,
                      stats.read + strlen("*2\r\n$3\r\nGET\r\n$6\r\n{key}b\r\n"));
    ck_assert_uint_eq(first_slot(client, KEY_SLOT).written, stats.written + strlen("$1\r\n2\r\n"));
    EXPECT(client, "+OK", "CONFIG RESETSTAT");
    ck_assert_uint_eq(first_slot(client, KEY_SLOT).read, 0);
    ck_assert_uint_eq(first_slot(client, KEY_SLOT).memory, stats.memory);
    EXPECT(client, ":1000000", "EVAL return(#string.rep('x',1e6)) 1 key");
    ck_assert_uint_gt(first_slot(client, KEY_SLOT).cpu, 0);
    EXPECT(client, ":2", "DEL {key}a {key}b");
    ck_assert_uint_eq(first_slot(client, KEY_SLOT).memory, 0);
    ck_assert_uint_gt(first_slot(client, KEY_SLOT).read, 0);
    EXPECT(client, "+OK", "CLUSTER DELSLOTS 12539");
    EXPECT(client, "+OK", "CLUSTER ADDSLOTS 12539");
    ck_assert_uint_eq(first_slot(client, KEY_SLOT).read, 0);

    static const char large[1000000];
    freeReplyObject(redisCommand(client, "SET key %b", large, sizeof(large)));
    ck_assert_uint_eq(first_slot(client, KEY_SLOT).read,
                      strlen("*3\r\n$3\r\nSET\r\n$3\r\nkey\r\n$1000000\r\n\r\n") + sizeof(large));
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(slot_stats_are_ordered_by_each_metric) {
    static const char *const metrics[] = {"key-count", "memory-bytes", "network-bytes-in",
                                          "network-bytes-out"};
    struct server server = start_node(_i);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "CONFIG SET cluster-require-full-coverage no");
    EXPECT(client, "+OK", "CLUSTER ADDSLOTSRANGE 7 99 12539 12540");
    EXPECT(client, "+OK", "SET key value");
    for (size_t i = 0; i < sizeof(metrics) / sizeof(metrics[0]); i++) {
        char command[128];
        snprintf(command, sizeof(command), "CLUSTER SLOT-STATS ORDERBY %s LIMIT 1", metrics[i]);
        ck_assert_int_eq(first_slot(client, command).slot, 12539);
        snprintf(command, sizeof(command), "CLUSTER SLOT-STATS ORDERBY %s ASC", metrics[i]);
        ck_assert_int_eq(first_slot(client, command).slot, 7);
    }
    EXPECT_PART(client, "[key-count ", "CLUSTER SLOT-STATS ORDERBY CPU-USEC DESC LIMIT 1");
    ck_assert_int_eq(first_slot(client, "CLUSTER SLOT-STATS SLOTSRANGE 0 200").slot, 7);
    EXPECT(client, "[]", "CLUSTER SLOT-STATS SLOTSRANGE 0 6");
    EXPECT(client, "-ERR Start slot number 5 is greater than end slot number 4",
           "CLUSTER SLOT-STATS SLOTSRANGE 5 4");
    EXPECT(client, "-ERR Invalid or out of range slot", "CLUSTER SLOT-STATS SLOTSRANGE 0 16384");
    EXPECT(client, "-ERR Limit has to lie in between 1 and 16384 (maximum number of slots).",
           "CLUSTER SLOT-STATS ORDERBY KEY-COUNT LIMIT 0");
    EXPECT(client, "-ERR Unrecognized sort metric for ORDERBY.", "CLUSTER SLOT-STATS ORDERBY cpu");
    EXPECT(client, "-ERR syntax error", "CLUSTER SLOT-STATS ORDERBY KEY-COUNT UP");
    EXPECT(client, "-ERR Multiple filters of the same type are disallowed.",
           "CLUSTER SLOT-STATS ORDERBY KEY-COUNT ASC DESC");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_shard_has_an_id_that_its_nodes_tell) {
    struct server server = start_node(_i);
    redisContext *client = server_connect(&server);
    struct reply_text id = client_ask(client, "CLUSTER MYSHARDID");
    ck_assert_uint_eq(strspn(id.bytes, "0123456789abcdef"), 40);
    ck_assert_uint_eq(id.length, 40);
    ck_assert_str_ne(id.bytes, client_ask(client, "CLUSTER MYID").bytes);
    redisFree(client);
    server_kill(&server);
    restart_node(&server, _i);
    client = server_connect(&server);
    EXPECT(client, id.bytes, "CLUSTER MYSHARDID");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_replica_without_failover_is_shown_as_such) {
    struct server server = start_node(_i);
    redisContext *client = server_connect(&server);
    EXPECT_PART(client, " myself,master - ", "CLUSTER NODES");
    EXPECT(client, "+OK", "CONFIG SET cluster-replica-no-failover yes");
    eventually_part(nodes(&server).bytes, " myself,master,nofailover - ");
    EXPECT_PART(client, "tarn_cluster_messages_unknown:0", "INFO cluster");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* ---- a node that stood alone ---- */

#define ALONE "--appendonly yes"

/* As in redis-server: slots that nobody owns are the node's where it has their keys. */
START_TEST(a_node_that_has_stood_alone_serves_its_keys_in_a_cluster) {
    struct server server = server_start(ALONE, server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "MSET a 1 {a}b 2 c 3");
    redisFree(client);
    server_kill(&server);
    server_restart(&server, "--cluster-enabled yes --cluster-require-full-coverage no", ALONE,
                   server_worker_options[_i], NULL);
    client = server_connect(&server);
    EXPECT_PART(client, "cluster_slots_assigned:2\r\n", "CLUSTER INFO");
    expect_soon(client, "[1 2]", "MGET a {a}b");
    EXPECT(client, "3", "GET c");
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        what_was_acknowledged_of_the_map_outlives_a_crash,
        a_hard_reset_gives_a_new_name_which_stays,
        many_who_ask_at_once_are_each_answered,
        who_leaves_while_it_waits_leaves_nothing_behind,
        a_transaction_changes_the_map_as_one_and_runs_with_data_too,
        asking_holds_for_one_command_or_one_transaction,
        what_the_node_announces_is_in_the_map,
        slot_stats_tell_what_a_slot_has_and_costs,
        slot_stats_are_ordered_by_each_metric,
        a_shard_has_an_id_that_its_nodes_tell,
        a_replica_without_failover_is_shown_as_such,
        a_node_that_has_stood_alone_serves_its_keys_in_a_cluster,
    };
    return unit_run(server_suite("cluster", tests, UNIT_COUNT(tests)));
}
