/* A cluster whose primary has no room left, or whose disk fails, is written to again as soon as a
 * replica takes over: by a command, or by itself. A replica without room holds up nobody. */
#include "tests/integration/small_disk.h"

#include "tests/integration/nodes.h"

#include <sys/resource.h>

#define NODES 3
#define BY_HAND "--cluster-replica-no-failover yes"
/* More than a segment of a log on the small disk. */
#define VALUE_BYTES ((size_t)1 << 20)

/* The first node, with all slots, stands on a small disk; the others follow it. */
struct shard {
    struct server nodes[NODES];
    struct disk_place place;
};

static void replicas_start(struct shard *shard, const char *option) {
    char command[96];
    for (size_t i = 1; i < NODES; i++) {
        shard->nodes[i] = node_start(option);
    }
    nodes_meet(shard->nodes, NODES);
    ck_assert_str_eq(node_ask(&shard->nodes[0], "CLUSTER ADDSLOTSRANGE 0 16383").bytes, "+OK");
    snprintf(command, sizeof(command), "CLUSTER REPLICATE %.40s", node_id(&shard->nodes[0]).bytes);
    for (size_t i = 1; i < NODES; i++) {
        ck_assert_str_eq(node_ask(&shard->nodes[i], command).bytes, "+OK");
    }
    server_expect_log(&shard->nodes[0], "In sync with this primary: 2 replicas.");
    barrier_cluster(shard->nodes, NODES);
}

/* False: this machine does not let the test have a disk. */
static bool shard_start(struct shard *shard, const char *primary_option,
                        const char *replicas_option) {
    char options[128];
    snprintf(options, sizeof(options), "--cluster-enabled yes " NODE_TIMEOUT " %s", primary_option);
    if (!server_start_on(&shard->nodes[0], &shard->place, options)) {
        return false;
    }
    replicas_start(shard, replicas_option);
    return true;
}

static void shard_stop(struct shard *shard) {
    for (size_t i = 1; i < NODES; i++) {
        server_kill(&shard->nodes[i]);
        server_remove_folder(shard->nodes[i].folder);
    }
    place_remove(&shard->place, &shard->nodes[0]);
}

/* Of those behind the first one. */
static void expect_written_by_replica(const struct shard *shard) {
    for (struct patience patience = PATIENCE;;) {
        for (size_t j = 1; j < NODES; j++) {
            if (strcmp(node_ask(&shard->nodes[j], "SET written again").bytes, "+OK") == 0) {
                return;
            }
        }
        patience_wait(&patience, "no replica takes over");
    }
}

/* A node that keeps no log has set no room aside. */
START_TEST(a_replica_that_takes_over_from_a_full_disk_is_written_to) {
    struct shard shard;
    if (!shard_start(&shard, "--appendonly no", BY_HAND)) {
        return;
    }
    ck_assert_str_eq(node_ask(&shard.nodes[0], "SET key value").bytes, "+OK");
    fill_disk(&shard.place, "others");
    ck_assert_str_eq(node_ask(&shard.nodes[1], "CLUSTER FAILOVER").bytes, "+OK");
    node_expect_soon(&shard.nodes[1], "+OK", "SET written again");
    ck_assert_str_eq(node_ask(&shard.nodes[1], "GET key").bytes, "value");
    shard_stop(&shard);
}
END_TEST

/* The last change stands in the memory of the old primary alone: nobody gives its log room. */
START_TEST(a_replica_takes_over_what_the_disk_of_its_primary_does_not_take) {
    struct shard shard;
    if (!shard_start(&shard, "--appendonly yes", BY_HAND)) {
        return;
    }
    char path[sizeof(shard.place.path) + 16];
    snprintf(path, sizeof(path), "%s/log/reserve", shard.place.path);
    redisContext *client = server_connect(&shard.nodes[0]);
    fill_disk(&shard.place, "others");
    ck_assert_int_eq(unlink(path), 0);
    fill_disk(&shard.place, "more");
    write_until_refused(client);
    struct reply_text keys = client_ask(client, "DBSIZE");
    redisFree(client);
    ck_assert_str_eq(node_ask(&shard.nodes[1], "CLUSTER FAILOVER").bytes, "+OK");
    ck_assert_str_eq(node_ask(&shard.nodes[1], "DBSIZE").bytes, keys.bytes);
    node_expect_soon(&shard.nodes[1], "+OK", "SET written again");
    shard_stop(&shard);
}
END_TEST

START_TEST(a_primary_whose_disk_is_full_hands_over_by_itself) {
    struct shard shard;
    if (!shard_start(&shard, "", NULL)) {
        return;
    }
    redisContext *client = server_connect(&shard.nodes[0]);
    fill_disk(&shard.place, "others");
    write_until_refused(client);
    redisFree(client);
    expect_written_by_replica(&shard);
    server_expect_log(&shard.nodes[0], "This primary accepts no writes because its disk is full");
    shard_stop(&shard);
}
END_TEST

/* Makes every write of the node to a file fail, and returns a client whose last write has
 * failed. */
static redisContext *break_disk(const struct server *node) {
    const struct rlimit none = {.rlim_cur = 0, .rlim_max = RLIM_INFINITY};
    ck_assert_int_eq(prlimit(node->pid, RLIMIT_FSIZE, &none, nullptr), 0);
    redisContext *client = server_connect(node);
    write_until_refused(client);
    return client;
}

START_TEST(a_primary_whose_disk_fails_is_replaced) {
    struct shard shard;
    if (!shard_start(&shard, "", NULL)) {
        return;
    }
    redisFree(break_disk(&shard.nodes[0]));
    expect_written_by_replica(&shard);
    shard_stop(&shard);
}
END_TEST

START_TEST(a_primary_without_replicas_serves_reads_while_its_disk_fails) {
    struct server node = node_start("--write-quorum-timeout 0");
    ck_assert_str_eq(node_ask(&node, "CLUSTER ADDSLOTSRANGE 0 16383").bytes, "+OK");
    node_expect_soon(&node, "+OK", "SET key value");
    redisContext *client = break_disk(&node);
    ck_assert_int_eq(client_ask(client, "DBSIZE").bytes[0], ':');
    redisFree(client);
    server_kill(&node);
    server_remove_folder(node.folder);
}
END_TEST

/* The planned failover waits for held replies, and these have no timeout here. */
START_TEST(held_replies_do_not_keep_a_primary_whose_disk_fails) {
    struct shard shard;
    if (!shard_start(&shard, "--write-quorum-timeout 0", nullptr)) {
        return;
    }
    redisContext *client = break_disk(&shard.nodes[0]);
    ck_assert_int_eq(client_ask(client, "DBSIZE").bytes[0], ':');
    redisFree(client);
    expect_written_by_replica(&shard);
    shard_stop(&shard);
}
END_TEST

/* A node whose disk is slow just then may be replaced before it has served: then it asks again. */
static void take_over(const struct server *node) {
    for (struct patience patience = PATIENCE;
         strcmp(node_ask(node, "SET key value").bytes, "+OK") != 0;) {
        const struct reply_text reply = node_ask(node, "CLUSTER FAILOVER");
        patience_wait(&patience, "CLUSTER FAILOVER has no effect: %s", reply.bytes);
    }
}

static bool has_said(const struct server *node, const char *part) {
    char *text = server_log(node);
    bool has = strstr(text, part) != NULL;
    free(text);
    return has;
}

/* The second node is the primary. The first one has no room for the log, and lacks some of it. */
static void replica_fill(struct shard *shard) {
    take_over(&shard->nodes[1]);
    server_expect_log(&shard->nodes[1], "In sync with this primary: 2 replicas.");
    fill_disk(&shard->place, "others");
    redisContext *client = server_connect(&shard->nodes[1]);
    /* A snapshot may make room there once more. */
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 100);
         !has_said(&shard->nodes[1], "leaves the in-sync set: its disk is full.");) {
        client_ask_with(client, "SET key", VALUE_BYTES);
        patience_wait(&patience, "the replica stays in the in-sync set");
    }
    redisFree(client);
}

START_TEST(a_replica_without_room_is_refused_as_successor) {
    struct shard shard;
    if (!shard_start(&shard, "", BY_HAND)) {
        return;
    }
    replica_fill(&shard);
    ck_assert_str_eq(node_ask(&shard.nodes[0], "CLUSTER FAILOVER").bytes,
                     "-ERR This replica cannot be promoted because its disk is full. Free some "
                     "disk space first");
    shard_stop(&shard);
}
END_TEST

START_TEST(a_primary_serves_when_only_a_replica_without_room_is_left) {
    struct shard shard;
    if (!shard_start(&shard, "", NULL)) {
        return;
    }
    replica_fill(&shard);
    ck_assert_int_eq(kill(shard.nodes[1].pid, SIGTERM), 0);
    node_expect_soon(&shard.nodes[2], "slave,fail ", "CLUSTER NODES");
    node_expect_soon(&shard.nodes[2], "+OK", "SET written again");
    shard_stop(&shard);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_replica_that_takes_over_from_a_full_disk_is_written_to,
        a_replica_takes_over_what_the_disk_of_its_primary_does_not_take,
        a_primary_whose_disk_is_full_hands_over_by_itself,
        a_primary_whose_disk_fails_is_replaced,
        a_primary_without_replicas_serves_reads_while_its_disk_fails,
        held_replies_do_not_keep_a_primary_whose_disk_fails,
        a_replica_without_room_is_refused_as_successor,
        a_primary_serves_when_only_a_replica_without_room_is_left,
    };
    return unit_run(unit_suite("full_disk_cluster", tests, UNIT_COUNT(tests)));
}
