/* The harness itself: waits, barriers, and the reader of replies. */
#include "tests/integration/faces.h"
#include "tests/integration/replicas.h"

#define BRIEFLY PATIENCE_WITH(.timeout_ms = 20)

START_TEST(a_wait_ends_at_the_first_attempt_that_succeeds) {
    int attempts = 0;
    eventually(++attempts >= 3);
    ck_assert_int_eq(attempts, 3);
    eventually_int(++attempts, >, 5);
    ck_assert_int_eq(attempts, 6);

    const char *const texts[] = {"ab", "a", "a", "ab", "a", "abc", "abc", "c"};
    size_t next = 0;
    eventually_text(texts[next++], TEXT_EQUALS, "a");
    ck_assert_uint_eq(next, 2);
    eventually_text(texts[next++], TEXT_DIFFERS, "a");
    ck_assert_uint_eq(next, 4);
    eventually_part(texts[next++], "b");
    ck_assert_uint_eq(next, 6);
    eventually_text(texts[next++], TEXT_LACKS, "b");
    ck_assert_uint_eq(next, 8);
}
END_TEST

START_TEST(one_more_attempt_follows_the_deadline) {
    struct patience patience = PATIENCE_WITH(.timeout_ms = 1, .interval_ms = 2);
    ck_assert(patience_pause(&patience));
    ck_assert(!patience_pause(&patience));
}
END_TEST

START_TEST(reading_a_reply_leaves_the_next_one_in_the_socket) {
    int fds[2];
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    const char bytes[] = "*2\r\n+a\nb\r\n$2\r\n\r\n\r\n:1\r\n";
    ck_assert_int_eq(write(fds[1], bytes, sizeof(bytes)), sizeof(bytes));
    redisContext client = {.fd = fds[0]};
    EXPECT_NEXT(&client, "[+a\nb \r\n]");
    char rest[sizeof(bytes)];
    ck_assert_int_eq(recv(fds[0], rest, sizeof(rest), MSG_DONTWAIT), sizeof(":1\r\n"));
    close(fds[0]);
    close(fds[1]);
}
END_TEST

START_TEST(no_wait_is_needed_after_a_barrier) {
    struct server nodes[3];
    nodes_start(nodes, 3);
    faces_form(nodes, 3, 2); /* ends with barrier_cluster() */
    const struct reply_text replica = node_id(&nodes[2]);
    for (size_t i = 0; i < 3; i++) {
        redisContext *client = server_connect(&nodes[i]);
        EXPECT_PART(client, "cluster_state:ok", "CLUSTER INFO");
        EXPECT_PART(client, replica.bytes, "CLUSTER SLOTS");
        ck_assert_int_eq(info(client, "tarn_cluster_voters"), 3);
        redisFree(client);
    }
    redisContext *client = server_connect(&nodes[0]);
    ck_assert_str_eq(client_ask_with(client, "SET b", 8000000).bytes, "+OK");
    barrier_replicas(nodes, 3);
    ck_assert_str_eq(node_ask(&nodes[2], "DBSIZE").bytes, ":1");
    redisFree(client);
    nodes_stop(nodes, 3);
}
END_TEST

/* The waits that must time out. Each runs in a second instance of this program, with the ports of
 * two servers in its arguments. */
static struct server given[2];
static const char *given_wait;

START_TEST(times_out) {
    if (strcmp(given_wait, "reply") == 0) {
        node_expect_soon_with(BRIEFLY, &given[0], "never", "PING");
    } else if (strcmp(given_wait, "topology") == 0) {
        barrier_topology_with(BRIEFLY, given, 2);
    } else if (strcmp(given_wait, "counters") == 0) {
        barrier_counters_with(BRIEFLY, given, 2);
    } else {
        barrier_replicas_with(BRIEFLY, given, 2);
    }
}
END_TEST

static void expect_timeout(const char *wait, const struct server *servers, const char *message) {
    char command[128];
    snprintf(command, sizeof(command), "/proc/%d/exe %s %d %d", (int)getpid(), wait,
             servers[0].port, servers[1].port);
    FILE *child = popen(command, "r");
    ck_assert_ptr_nonnull(child);
    char output[SERVER_REPLY_TEXT_BYTES] = "";
    ck_assert_uint_gt(fread(output, 1, sizeof(output) - 1, child), 0);
    ck_assert_msg(pclose(child) != 0, "the wait for %s has succeeded", wait);
    ck_assert_msg(strstr(output, "harness_test.c:") != NULL &&
                      strstr(output, "Timed out") != NULL && strstr(output, message) != NULL,
                  "%s", output);
}

START_TEST(a_timeout_reports_the_caller_and_the_last_value) {
    struct server strangers[2];
    nodes_start(strangers, 2);
    expect_timeout("reply", strangers, "got '+PONG'");
    expect_timeout("topology", strangers, "the topologies differ");
    expect_timeout("counters", strangers, "does not report 1 voters and the leader");
    nodes_stop(strangers, 2);
}
END_TEST

START_TEST(a_replica_without_a_link_does_not_pass_the_barrier) {
    struct server servers[] = {server_start(NULL),
                               server_start("--masteruser nobody --masterauth wrong", NULL)};
    redisContext *replica = server_connect(&servers[1]);
    follow(replica, servers[0].port);
    expect_timeout("replicas", servers, "master_link_status:down");
    redisFree(replica);
    nodes_stop(servers, 2);
}
END_TEST

int main(int count, char **arguments) {
    if (count == 4) {
        given_wait = arguments[1];
        given[0].port = (int)strtol(arguments[2], NULL, 10);
        given[1].port = (int)strtol(arguments[3], NULL, 10);
        return unit_run(unit_suite("harness", &times_out, 1));
    }
    const TTest *tests[] = {
        a_wait_ends_at_the_first_attempt_that_succeeds,
        one_more_attempt_follows_the_deadline,
        reading_a_reply_leaves_the_next_one_in_the_socket,
        no_wait_is_needed_after_a_barrier,
        a_timeout_reports_the_caller_and_the_last_value,
        a_replica_without_a_link_does_not_pass_the_barrier,
    };
    return unit_run(unit_suite("harness", tests, UNIT_COUNT(tests)));
}
