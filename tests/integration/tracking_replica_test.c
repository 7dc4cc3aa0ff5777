/* Client tracking at replicas: a cache outlives neither the replica's lease nor its data. */
#include "tests/integration/nodes.h"
#include "tests/integration/proxy.h"
#include "tests/integration/tracking.h"

#define NODES 3
#define WORKERS "--workers 3"
#define CALM "--cluster-node-timeout 15000"
#define LEASE "--cluster-replica-reads lease " CALM
#define KEY_SLOT "12539"
#define KEY_IS_INVALID ">[invalidate [key]]"
#define COMMAND_BYTES 128

/* Clients that have cached "key", one in each mode. */
struct caches {
    redisContext *reader;
    redisContext *listener; /* BCAST */
    redisContext *redirector;
    redisContext *receiver; /* in RESP2, for the redirector */
};

/* Reads the next reply, and skips pushes. */
static struct reply_text read_reply(redisContext *client) {
    struct reply_text reply = client_read(client);
    while (reply.bytes[0] == '>') {
        reply = client_read(client);
    }
    return reply;
}

/* A busy machine may end a lease at any time. So the client reads until it gets the value. */
static void read_key(redisContext *client) {
    for (struct patience patience = PATIENCE;;) {
        client_send(client, "GET key");
        if (strcmp(read_reply(client).bytes, "old") == 0) {
            return;
        }
        patience_wait(&patience, "the replica does not show the key");
    }
}

static struct caches caches_fill(const struct server *replica) {
    char command[COMMAND_BYTES];
    struct caches caches = {.receiver = server_connect(replica)};
    (void)snprintf(command, sizeof(command), "CLIENT TRACKING on REDIRECT %.20s",
                   client_ask(caches.receiver, "CLIENT ID").bytes + 1);
    EXPECT_PART(caches.receiver, "subscribe", "SUBSCRIBE __redis__:invalidate");
    caches.redirector = tracking_connect(replica, command);
    caches.reader = tracking_connect(replica, "CLIENT TRACKING on");
    caches.listener = tracking_connect(replica, "CLIENT TRACKING on BCAST");
    redisContext *const readers[] = {caches.reader, caches.listener, caches.redirector};
    for (size_t i = 0; i < UNIT_COUNT(readers); i++) {
        client_send(readers[i], "READONLY"); /* Without a cluster this is refused. */
        read_reply(readers[i]);
        read_key(readers[i]);
    }
    return caches;
}

static void caches_free(const struct caches *caches) {
    redisFree(caches->reader);
    redisFree(caches->listener);
    redisFree(caches->redirector);
    redisFree(caches->receiver);
}

static void caches_send_ping(const struct caches *caches) {
    client_send(caches->reader, "PING");
    client_send(caches->listener, "PING");
    client_send(caches->receiver, "PING");
}

/* The next message of each client takes the key out of its cache. Frees the clients. */
static void caches_expect_empty(const struct caches *caches) {
    EXPECT_NEXT(caches->reader, KEY_IS_INVALID);
    EXPECT_NEXT(caches->receiver, "[message __redis__:invalidate [key]]");
    const struct reply_text told = client_read(caches->listener);
    ck_assert_msg(strcmp(told.bytes, DROP_ALL) == 0 || strcmp(told.bytes, KEY_IS_INVALID) == 0,
                  "BCAST got '%s'", told.bytes);
    caches_free(caches);
}

/* ---- in a cluster ---- */

static void tell_of(const struct server *node, const char *words, const struct server *other) {
    char command[COMMAND_BYTES];
    (void)snprintf(command, sizeof(command), "%s %.40s", words, node_id(other).bytes);
    ck_assert_str_eq(node_ask(node, command).bytes, "+OK");
}

/* The first node owns all slots but 0, and the second is its replica. The third owns slot 0. */
static void cluster_start(struct server nodes[NODES], const char *options) {
    for (size_t i = 0; i < NODES; i++) {
        nodes[i] = server_start("--cluster-enabled yes", WORKERS, options, NULL);
    }
    nodes_meet(nodes, NODES);
    ck_assert_str_eq(node_ask(&nodes[0], "CLUSTER ADDSLOTSRANGE 1 16383").bytes, "+OK");
    ck_assert_str_eq(node_ask(&nodes[2], "CLUSTER ADDSLOTS 0").bytes, "+OK");
    tell_of(&nodes[1], "CLUSTER REPLICATE", &nodes[0]);
    server_expect_log(&nodes[0], "In sync with this primary: 1 replicas.");
    barrier_cluster(nodes, NODES);
    node_expect_soon(&nodes[0], "+OK", "SET key old");
}

static void servers_kill(struct server *servers, size_t count) {
    for (size_t i = 0; i < count; i++) {
        server_kill(&servers[i]);
        server_remove_folder(servers[i].folder);
    }
}

/* The replica misses a write. When it wakes, the PINGs are in its sockets, and its primary is
 * silent. */
START_TEST(a_ping_after_a_write_that_the_replica_missed_follows_the_invalidation) {
    struct server nodes[NODES];
    cluster_start(nodes, LEASE " --write-quorum 1");
    const struct caches caches = caches_fill(&nodes[1]);
    redisContext *writer = server_connect(&nodes[0]);
    server_pause(&nodes[1]);
    EXPECT(writer, ":1", "CLIENT KILL TYPE replica");
    EXPECT(writer, "+OK", "SET key new");
    server_pause(&nodes[0]);
    caches_send_ping(&caches);
    server_resume(&nodes[1]);
    caches_expect_empty(&caches);
    redisFree(writer);
    servers_kill(nodes, NODES);
}
END_TEST

/* Each write is confirmed when the replica has applied it, on any of its workers. */
START_TEST(a_ping_after_a_write_under_a_lease_follows_the_invalidation) {
    struct server nodes[NODES];
    cluster_start(nodes, LEASE);
    const struct caches caches = caches_fill(&nodes[1]);
    redisContext *writer = server_connect(&nodes[0]);
    for (int i = 0; i < 200; i++) {
        read_key(caches.reader);
        EXPECT(writer, "+OK", "SET key old");
        EXPECT(caches.reader, KEY_IS_INVALID, "PING");
        EXPECT_NEXT(caches.reader, "+PONG");
    }
    redisFree(writer);
    caches_free(&caches);
    servers_kill(nodes, NODES);
}
END_TEST

START_TEST(a_replica_without_leases_invalidates_when_it_answers_clusterdown) {
    struct server nodes[NODES];
    cluster_start(nodes, NODE_TIMEOUT);
    const struct caches caches = caches_fill(&nodes[1]);
    server_pause(&nodes[0]);
    server_pause(&nodes[2]);
    caches_expect_empty(&caches);
    servers_kill(nodes, NODES);
}
END_TEST

/* The source may commit the move while this replica hears nothing more of the map. */
START_TEST(a_replica_with_a_lease_invalidates_a_slot_whose_move_begins) {
    struct server nodes[NODES];
    cluster_start(nodes, LEASE " --enable-debug-command yes");
    const struct caches caches = caches_fill(&nodes[1]);
    ck_assert_str_eq(node_ask(&nodes[0], "DEBUG PAUSE-MOVES copying").bytes, "+OK");
    tell_of(&nodes[0], "CLUSTER MIGRATESLOTS SLOTSRANGE " KEY_SLOT " " KEY_SLOT " NODE", &nodes[2]);
    EXPECT_NEXT(caches.reader, KEY_IS_INVALID);
    caches_free(&caches);
    servers_kill(nodes, NODES);
}
END_TEST

START_TEST(a_replica_invalidates_a_slot_that_has_moved_away) {
    struct server nodes[NODES];
    cluster_start(nodes, CALM);
    const struct caches caches = caches_fill(&nodes[1]);
    tell_of(&nodes[0], "CLUSTER MIGRATESLOTS SLOTSRANGE " KEY_SLOT " " KEY_SLOT " NODE", &nodes[2]);
    caches_expect_empty(&caches);
    servers_kill(nodes, NODES);
}
END_TEST

/* The replica cannot log in at its new primary, so no copy replaces the slots. */
START_TEST(a_replica_that_changes_its_shard_invalidates) {
    struct server nodes[NODES];
    cluster_start(nodes, CALM);
    const struct caches caches = caches_fill(&nodes[1]);
    ck_assert_str_eq(node_ask(&nodes[1], "CONFIG SET masterauth wrong").bytes, "+OK");
    tell_of(&nodes[1], "CLUSTER REPLICATE", &nodes[2]);
    caches_expect_empty(&caches);
    servers_kill(nodes, NODES);
}
END_TEST

/* ---- without a cluster ---- */

/* The second server is the first one's replica. */
static redisContext *pair_start(struct server servers[2]) {
    servers[0] = server_start("--enable-debug-command yes", NULL);
    servers[1] = server_start(WORKERS, NULL);
    ck_assert_str_eq(node_ask(&servers[0], "SET key old").bytes, "+OK");
    redisContext *admin = server_connect(&servers[1]);
    follow(admin, servers[0].port);
    wait_for_link(admin, true);
    return admin;
}

START_TEST(a_replica_that_serves_no_stale_data_invalidates_when_its_link_ends) {
    struct server servers[2];
    redisContext *admin = pair_start(servers);
    EXPECT(admin, "+OK", "CONFIG SET replica-serve-stale-data no");
    const struct caches caches = caches_fill(&servers[1]);
    servers_kill(&servers[0], 1);
    caches_expect_empty(&caches);
    redisFree(admin);
    servers_kill(&servers[1], 1);
}
END_TEST

/* The copy breaks off before it comes to the key's slot. */
START_TEST(a_replica_invalidates_when_a_full_copy_begins) {
    struct server servers[3];
    redisContext *admin = pair_start(servers);
    const struct caches caches = caches_fill(&servers[1]);
    servers[2] = server_start("--enable-debug-command yes", NULL);
    ck_assert_str_eq(node_ask(&servers[2], "DEBUG POPULATE 20000 other 200").bytes, "+OK");
    sync_in_part(admin, &servers[2]);
    caches_expect_empty(&caches);
    redisFree(admin);
    servers_kill(servers, 3);
}
END_TEST

/* The replica was a primary for a while. Its log is cut when it follows again. */
START_TEST(a_replica_invalidates_what_a_cut_of_its_log_takes_back) {
    struct server servers[2];
    redisContext *admin = pair_start(servers);
    EXPECT(admin, "+OK", "REPLICAOF NO ONE");
    expect_soon(admin, "+OK", "SET key old");
    const struct caches caches = caches_fill(&servers[1]);
    follow(admin, servers[0].port);
    caches_expect_empty(&caches);
    redisFree(admin);
    servers_kill(servers, 2);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        a_ping_after_a_write_that_the_replica_missed_follows_the_invalidation,
        a_ping_after_a_write_under_a_lease_follows_the_invalidation,
        a_replica_without_leases_invalidates_when_it_answers_clusterdown,
        a_replica_with_a_lease_invalidates_a_slot_whose_move_begins,
        a_replica_invalidates_a_slot_that_has_moved_away,
        a_replica_that_changes_its_shard_invalidates,
        a_replica_that_serves_no_stale_data_invalidates_when_its_link_ends,
        a_replica_invalidates_when_a_full_copy_begins,
        a_replica_invalidates_what_a_cut_of_its_log_takes_back,
    };
    return unit_run(unit_suite("tracking_replica", tests, UNIT_COUNT(tests)));
}
