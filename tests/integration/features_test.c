/* The feature level of a cluster (core/store/features.h). utils/upgrade-test runs real old
 * nodes. */
#include "core/cluster/map/map.h"
#include "tests/integration/link.h"
#include "tests/integration/nodes.h"

/* The primary ends the link, and says why. */
static void expect_refusal(struct replica *replica, const char *part) {
    static char bytes[4096];
    ssize_t length;
    do {
        replica_say(replica);
        length = recv(replica->fd, bytes, sizeof(bytes), 0);
        ck_assert_int_gt(length, 0);
    } while (follower_receive(replica->follower, span_of(bytes, (size_t)length), replica_now_ms()));
    ck_assert_ptr_nonnull(strstr(follower_reason(replica->follower), part));
    replica_disconnect(replica);
}

/* Starts three nodes, the first of which has all slots. */
static void form(struct server nodes[static 3]) {
    nodes_start_with(nodes, 3, "--enable-debug-command yes");
    nodes_meet(nodes, 3);
    ck_assert_str_eq(node_ask(&nodes[0], "CLUSTER ADDSLOTSRANGE 0 16383").bytes, "+OK");
    node_expect_soon(&nodes[0], "+OK", "SET key 1");
}

/* The replicas in this process announce the level of 0.5.0. */
START_TEST(an_upgraded_cluster_serves_an_older_replica_unless_it_is_a_member) {
    struct server nodes[3];
    form(nodes);
    redisContext *client = server_connect(&nodes[0]);
    struct replica *external = replica_new(1);
    replica_connect(external, &nodes[0]);
    replica_catch_up(external, client);
    EXPECT(client, ":1", "LPUSH list a");
    replica_catch_up(external, client);
    replica_disconnect(external);
    replica_free(external);
    struct replica *member = replica_new(2);
    ck_assert(map_id_parse(span_of_string(node_id(&nodes[1]).bytes), member->node_id));
    replica_connect(member, &nodes[0]);
    expect_refusal(member, "upgrade it");
    replica_free(member);
    redisFree(client);
    nodes_stop(nodes, 3);
}
END_TEST

START_TEST(a_node_that_has_not_been_heard_since_startup_prevents_no_command) {
    struct server nodes[3];
    form(nodes);
    node_expect_soon(&nodes[0], "tarn_cluster_voters:3", "INFO cluster");
    for (size_t i = 3; i-- > 0;) {
        server_kill(&nodes[i]);
    }
    node_restart(&nodes[0], "");
    node_restart(&nodes[1], "");
    node_expect_soon(&nodes[0], "+OK", "SET key 2");
    ck_assert_str_eq(node_ask(&nodes[0], "FT.CREATE index SCHEMA title TEXT").bytes, "+OK");
    ck_assert_str_eq(node_ask(&nodes[0], "JSON.SET document $ 1").bytes, "+OK");
    node_restart(&nodes[2], "");
    nodes_stop(nodes, 3);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        an_upgraded_cluster_serves_an_older_replica_unless_it_is_a_member,
        a_node_that_has_not_been_heard_since_startup_prevents_no_command,
    };
    return unit_run(unit_suite("features", tests, UNIT_COUNT(tests)));
}
