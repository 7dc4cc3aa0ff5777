/* Client tracking in a cluster: clients hear which keys to drop when a slot or a role moves. */
#include "tests/integration/nodes.h"
#include "tests/integration/tracking.h"

#define WORKERS "--workers 3"
/* A busy machine is not to end a lease, which would invalidate all keys. */
#define CALM WORKERS " --cluster-node-timeout 15000"
#define SLOT_OF_A "15495"

/* Runs a command that ends with the id of `other`. */
static void tell_of(const struct server *node, const char *words, const struct server *other) {
    char command[128];
    snprintf(command, sizeof(command), "%s %.40s", words, node_id(other).bytes);
    ck_assert_str_eq(node_ask(node, command).bytes, "+OK");
}

/* The first node owns all slots, and serves them. */
static void start_cluster(struct server *nodes, size_t count, const char *option) {
    nodes_start_with(nodes, count, option);
    nodes_meet(nodes, count);
    ck_assert_str_eq(node_ask(&nodes[0], "CLUSTER ADDSLOTSRANGE 0 16383").bytes, "+OK");
    barrier_cluster(nodes, count);
    node_expect_soon(&nodes[0], "+OK", "SET {a}there 1");
}

/* Makes the other nodes replicas of the first, and waits until they are in sync. */
static void add_replicas(const struct server *nodes, size_t count) {
    for (size_t i = 1; i < count; i++) {
        tell_of(&nodes[i], "CLUSTER REPLICATE", &nodes[0]);
    }
    char line[64];
    snprintf(line, sizeof(line), "In sync with this primary: %zu replicas.", count - 1);
    server_expect_log(&nodes[0], line);
    barrier_cluster(nodes, count);
}

/* The next two messages name these keys, in any order, and nothing follows. */
static void expect_both(redisContext *reader, const char *one, const char *other) {
    const struct reply_text first = client_read(reader);
    const struct reply_text second = client_read(reader);
    const bool is_swapped = strstr(first.bytes, one) == NULL;
    ck_assert_ptr_nonnull(strstr(first.bytes, is_swapped ? other : one));
    ck_assert_ptr_nonnull(strstr(second.bytes, is_swapped ? one : other));
    expect_no_invalidation(reader);
}

START_TEST(a_slot_that_moves_invalidates_its_keys_once_and_no_others) {
    struct server nodes[2];
    start_cluster(nodes, 2, CALM);
    redisContext *reader = tracking_connect(&nodes[0], "CLIENT TRACKING on");
    EXPECT(reader, "[1 nil]", "MGET {a}there {a}missing");
    EXPECT(reader, "nil", "GET {b}stays");
    tell_of(&nodes[1], "CLUSTER SETSLOT " SLOT_OF_A " IMPORTING", &nodes[0]);
    expect_no_invalidation(reader);
    tell_of(&nodes[0], "CLUSTER SETSLOT " SLOT_OF_A " MIGRATING", &nodes[1]);
    expect_both(reader, "{a}there", "{a}missing");
    EXPECT(reader, "1", "GET {a}there");
    char command[64];
    snprintf(command, sizeof(command), "MIGRATE 127.0.0.1 %d {a}there 0 100000", nodes[1].port);
    ck_assert_str_eq(node_ask(&nodes[0], command).bytes, "+OK");
    EXPECT_NEXT(reader, ">[invalidate [{a}there]]");

    redisContext *follower = tracking_connect(&nodes[1], "CLIENT TRACKING on");
    EXPECT(follower, "+OK", "ASKING");
    EXPECT(follower, "1", "GET {a}there");
    tell_of(&nodes[1], "CLUSTER SETSLOT " SLOT_OF_A " NODE", &nodes[1]);
    tell_of(&nodes[0], "CLUSTER SETSLOT " SLOT_OF_A " NODE", &nodes[1]);
    expect_no_invalidation(reader);
    EXPECT(follower, "nil", "GET {a}missing");
    node_expect_soon(&nodes[1], ":1", "DEL {a}there");
    EXPECT_NEXT(follower, ">[invalidate [{a}there]]");

    tell_of(&nodes[1], "CLUSTER SETSLOT " SLOT_OF_A " NODE", &nodes[0]); /* without a migration */
    EXPECT_NEXT(follower, ">[invalidate [{a}missing]]");
    ck_assert_str_eq(node_ask(&nodes[0], "SET {b}stays 1").bytes, "+OK");
    EXPECT_NEXT(reader, ">[invalidate [{b}stays]]");
    redisFree(follower);
    redisFree(reader);
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(a_primary_that_hands_over_invalidates_its_keys) {
    struct server nodes[2];
    start_cluster(nodes, 2, CALM);
    add_replicas(nodes, 2);
    redisContext *reader = tracking_connect(&nodes[0], "CLIENT TRACKING on");
    redisContext *listener = tracking_connect(&nodes[0], "CLIENT TRACKING on BCAST");
    EXPECT(reader, "1", "GET {a}there");
    EXPECT(reader, "nil", "GET {b}missing");
    ck_assert_str_eq(node_ask(&nodes[1], "CLUSTER FAILOVER").bytes, "+OK");
    node_expect_soon(&nodes[0], "MOVED", "GET {a}there");
    expect_both(reader, "{a}there", "{b}missing");
    EXPECT_NEXT(listener, DROP_ALL);
    redisFree(listener);
    redisFree(reader);
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(a_primary_that_is_cut_off_invalidates_its_keys_when_its_lease_ends) {
    struct server nodes[3];
    start_cluster(nodes, 3, WORKERS " --cluster-node-timeout 5000");
    add_replicas(nodes, 3);
    nodes_expect_voters(nodes, 3);
    redisContext *reader = tracking_connect(&nodes[0], "CLIENT TRACKING on");
    redisContext *listener = tracking_connect(&nodes[0], "CLIENT TRACKING on BCAST");
    EXPECT(reader, "1", "GET {a}there");
    server_pause(&nodes[1]);
    server_pause(&nodes[2]);
    EXPECT_NEXT(reader, ">[invalidate [{a}there]]");
    EXPECT_NEXT(listener, DROP_ALL);
    server_resume(&nodes[1]);
    server_resume(&nodes[2]);
    redisFree(listener);
    redisFree(reader);
    nodes_stop(nodes, 3);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        a_slot_that_moves_invalidates_its_keys_once_and_no_others,
        a_primary_that_hands_over_invalidates_its_keys,
        a_primary_that_is_cut_off_invalidates_its_keys_when_its_lease_ends,
    };
    return unit_run(unit_suite("tracking_cluster", tests, UNIT_COUNT(tests)));
}
