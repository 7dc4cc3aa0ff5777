/* What version 0.1.0 cannot read is not written while nodes of it are there. The replica in the
 * test's process says what one of that version says. */
#include "core/cluster/map/map.h"
#include "tests/integration/link.h"
#include "tests/integration/nodes.h"
#include "tests/integration/replicas.h"

static const char debug[] = "--enable-debug-command yes";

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

START_TEST(a_primary_writes_nothing_new_while_a_replica_of_an_older_version_follows) {
    struct server server = server_start(server_worker_options[_i], debug, NULL);
    redisContext *client = server_connect(&server);
    struct replica *old = replica_new(1);
    EXPECT(client, "+OK", "SET key 1");
    replica_connect(old, &server);
    replica_catch_up(old, client);
    EXPECT_PART(client, "Upgrade them first: 127.0.0.1:7001", "DEBUG PROBE key 2");
    EXPECT(client, "+OK", "SET key 3");
    replica_catch_up(old, client);
    replica_disconnect(old);
    expect_soon(client, "+OK", "DEBUG PROBE key 4");
    EXPECT(client, "4", "GET key");
    /* It is told why, and not sent what it would take for damage. */
    uint64_t end = old->log.end;
    replica_connect(old, &server);
    expect_refusal(old, "upgrade it");
    server_expect_log(&server, "Connection to replica 127.0.0.1:7001 closed: the replica's version "
                               "cannot read the primary's data format: upgrade it");
    ck_assert_uint_eq(old->log.end, end);
    expect_soon(client, "+OK", "DEBUG PROBE key 5"); /* The link may just be ending. */
    replica_free(old);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_replica_of_this_version_follows_what_is_new) {
    struct server primary = server_start(server_worker_options[_i], debug, NULL);
    struct server second = server_start(server_worker_options[1 - _i], debug, NULL);
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    follow(replica, primary.port);
    wait_for_link(replica, true);
    EXPECT(client, "+OK", "DEBUG PROBE key value");
    expect_same(client, replica);
    EXPECT(replica, "value", "GET key");
    server_kill(&primary);
    server_restart(&primary, server_worker_options[_i], debug, NULL);
    redisFree(client);
    client = server_connect(&primary);
    EXPECT(client, "value", "GET key");
    redisFree(client);
    redisFree(replica);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

/* An older replica of the first node can read all data, and follows unless it is a member. */
static void check_old_replicas(const struct server *nodes) {
    redisContext *client = server_connect(&nodes[0]);
    struct replica *external = replica_new(1);
    replica_connect(external, &nodes[0]);
    replica_catch_up(external, client);
    EXPECT(client, "+OK", "SET key 2");
    replica_catch_up(external, client);
    replica_disconnect(external);
    replica_free(external);
    struct replica *member = replica_new(2);
    ck_assert(map_id_parse(span_of_string(node_id(&nodes[1]).bytes), member->node_id));
    replica_connect(member, &nodes[0]);
    expect_refusal(member, "upgrade it");
    replica_free(member);
    redisFree(client);
}

START_TEST(a_cluster_agrees_on_what_is_new_when_it_is_needed_first) {
    struct server nodes[3];
    nodes_start_with(nodes, 3, debug);
    nodes_meet(nodes, 3);
    ck_assert_str_eq(node_ask(&nodes[0], "CLUSTER ADDSLOTSRANGE 0 16383").bytes, "+OK");
    node_expect_soon(&nodes[0], "cluster_state:ok", "CLUSTER INFO");
    node_expect_soon(&nodes[0], "+OK", "DEBUG PROBE key value");
    node_expect_soon(&nodes[0], "value", "GET key");
    check_old_replicas(nodes);
    /* It is remembered: nobody has to be asked again. */
    server_kill(&nodes[1]);
    server_kill(&nodes[2]);
    server_kill(&nodes[0]);
    node_restart(&nodes[0], debug);
    ck_assert_str_eq(node_ask(&nodes[0], "DEBUG PROBE key again").bytes, "+OK");
    for (size_t i = 1; i < 3; i++) {
        node_restart(&nodes[i], debug);
    }
    nodes_stop(nodes, 3);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("features");
    TCase *replicas = tcase_create("replicas");
    tcase_set_timeout(replicas, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(replicas,
                        a_primary_writes_nothing_new_while_a_replica_of_an_older_version_follows,
                        SERVER_WORKER_OPTIONS_FROM, (int)UNIT_COUNT(server_worker_options));
    tcase_add_loop_test(replicas, a_replica_of_this_version_follows_what_is_new,
                        SERVER_WORKER_OPTIONS_FROM, (int)UNIT_COUNT(server_worker_options));
    tcase_add_test(replicas, a_cluster_agrees_on_what_is_new_when_it_is_needed_first);
    suite_add_tcase(suite, replicas);
    return unit_run(suite);
}
