/* The balancer with real nodes: it suggests, fills a new node, and drains a leaving one. */
#include "tests/integration/nodes.h"

#define KEYS 3000
#define VALUE_BYTES 2000
#define NODES 2

static void set_all(const struct server *nodes, const char *command) {
    for (int i = 0; i < NODES; i++) {
        ck_assert_str_eq(node_ask(&nodes[i], command).bytes, "+OK");
    }
}

static void write_keys(const struct server *node) {
    redisContext *client = server_connect(node);
    for (int i = 0; i < KEYS; i++) {
        redisAppendCommand(client, "SETRANGE key:%d %d %d", i, VALUE_BYTES, i);
    }
    for (int i = 0; i < KEYS; i++) {
        redisReply *reply = NULL;
        ck_assert_int_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
        ck_assert_int_eq(reply->type, REDIS_REPLY_INTEGER);
        freeReplyObject(reply);
    }
    redisFree(client);
}

/* The keys that the node serves with their values. */
static int count_keys(const struct server *node) {
    redisContext *client = server_connect(node);
    for (int i = 0; i < KEYS; i++) {
        redisAppendCommand(client, "GETRANGE key:%d %d -1", i, VALUE_BYTES);
    }
    int count = 0;
    for (int i = 0; i < KEYS; i++) {
        redisReply *reply = NULL;
        char number[16];
        snprintf(number, sizeof(number), "%d", i);
        ck_assert_int_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
        count += reply->type == REDIS_REPLY_STRING && strcmp(reply->str, number) == 0;
        freeReplyObject(reply);
    }
    redisFree(client);
    return count;
}

/* Until the node serves between so many keys. It may lack its lease for a while on a busy
 * machine. */
static void await_keys(const struct server *node, int least, int most) {
    int count = 0;
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 100);;) {
        node_expect_soon(node, "The shards are balanced", "CLUSTER REBALANCE");
        count = count_keys(node);
        if (count >= least && count <= most) {
            return;
        }
        patience_wait(&patience, "port %d serves %d keys, not %d to %d", node->port, count, least,
                      most);
    }
}

static void begin(struct server *nodes) {
    nodes_start(nodes, NODES);
    nodes_meet(nodes, NODES);
    ck_assert_str_eq(node_ask(&nodes[0], "CLUSTER ADDSLOTSRANGE 0 16383").bytes, "+OK");
    barrier_cluster(nodes, NODES);
    write_keys(&nodes[0]);
    set_all(nodes, "CONFIG SET cluster-rebalance-period 100");
}

START_TEST(each_node_shows_the_suggested_moves) {
    struct server nodes[NODES];
    begin(nodes);
    node_expect_soon(&nodes[0], "Set cluster-rebalance on all nodes", "CLUSTER REBALANCE");
    set_all(nodes, "CONFIG SET cluster-rebalance suggest");
    char target[64];
    snprintf(target, sizeof(target), "target %.40s", node_id(&nodes[1]).bytes);
    for (int i = 0; i < NODES; i++) {
        node_expect_soon(&nodes[i], "should be migrated", "CLUSTER REBALANCE");
        node_expect_soon(&nodes[i], target, "CLUSTER REBALANCE");
    }
    node_expect_soon(&nodes[0], " 0-16383", "CLUSTER NODES");
    nodes_stop(nodes, NODES);
}
END_TEST

START_TEST(a_new_node_is_filled_and_a_leaving_one_is_drained) {
    struct server nodes[NODES];
    begin(nodes);
    set_all(nodes, "CONFIG SET cluster-rebalance auto");
    await_keys(&nodes[1], KEYS * 40 / 100, KEYS * 60 / 100);
    await_keys(&nodes[0], KEYS * 40 / 100, KEYS * 60 / 100);
    ck_assert_str_eq(node_ask(&nodes[0], "CONFIG SET cluster-rebalance-weight 0").bytes, "+OK");
    await_keys(&nodes[1], KEYS, KEYS);
    /* It must not become a replica, which would bring its weight into the other shard. The new
     * name reaches the map behind such a change. */
    node_expect_soon(&nodes[0], "MOVED", "GET key:0");
    node_expect_soon(&nodes[0], "+OK", "CONFIG SET cluster-announce-hostname drained");
    node_expect_soon(&nodes[1], ",drained", "CLUSTER NODES");
    ck_assert_ptr_null(strstr(node_ask(&nodes[1], "CLUSTER NODES").bytes, "slave"));
    nodes_stop(nodes, NODES);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        each_node_shows_the_suggested_moves,
        a_new_node_is_filled_and_a_leaving_one_is_drained,
    };
    return unit_run(unit_suite("balance", tests, UNIT_COUNT(tests)));
}
