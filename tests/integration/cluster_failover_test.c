/* A cluster keeps what it acknowledged, and takes writes, whoever of it is killed, stopped, asked
 * to end or told to make way. */
#define _GNU_SOURCE 1 /* memmem() */
#include "tests/integration/nodes.h"
#include "tests/integration/replicas.h"

#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/stat.h>

#define KEYS_MAX 1000000 /* more than are written while a node starts again */
#define SHARD_NODES 3
#define QUORUM "--write-quorum 2"
/* For what has to be done before anybody misses a node. */
#define SLOW "--cluster-node-timeout 5000 --appendonly yes"
/* For a hand-over, which waits for no timeout: a machine that stands still is not taken for a dead
 * primary. */
#define CALM " --cluster-node-timeout 15000"

/* ---- a shard ---- */

static bool is_primary(const struct server *node) {
    redisContext *client = server_try_connect(node);
    redisReply *reply = client->err == 0 ? redisCommand(client, "ROLE") : NULL;
    bool answer = reply != NULL && reply->type == REDIS_REPLY_ARRAY && reply->elements > 0 &&
                  strcmp(reply->element[0]->str, "master") == 0;
    freeReplyObject(reply);
    redisFree(client);
    return answer;
}

static void expect_primary(const struct server *node) {
    eventually_msg(is_primary(node), "port %d is no primary", node->port);
}

/* To the one that serves the shard, whichever that is by now. */
static redisContext *connect_to_primary(const struct server *nodes, size_t count) {
    for (struct patience patience = PATIENCE;;) {
        for (size_t j = 0; j < count; j++) {
            redisContext *client = server_try_connect(&nodes[j]);
            redisReply *reply = client->err == 0 ? redisCommand(client, "GET key") : NULL;
            bool serves = reply != NULL && reply->type != REDIS_REPLY_ERROR;
            freeReplyObject(reply);
            if (serves) {
                return client;
            }
            redisFree(client);
        }
        patience_wait(&patience, "there is no primary");
    }
}

/* The answer is a text. */
static void expect_of_shard(const struct server *nodes, size_t count, const char *wanted,
                            const char *command) {
    redisReply *reply = NULL;
    for (struct patience patience = PATIENCE_BUSY;
         reply == NULL || reply->type == REDIS_REPLY_ERROR;) {
        patience_wait(&patience, "%s: %s", command, reply == NULL ? "no reply" : reply->str);
        freeReplyObject(reply);
        redisContext *client = connect_to_primary(nodes, count);
        reply = redisCommand(client, command);
        redisFree(client);
    }
    ck_assert_msg(reply->str != NULL && strcmp(reply->str, wanted) == 0, "%s: got %s", command,
                  reply->str);
    freeReplyObject(reply);
}

/* So many replicas are in the in-sync set. */
static void expect_in_sync(const struct server *primary, size_t replicas) {
    char line[64];
    snprintf(line, sizeof(line), "In sync with this primary: %zu replicas.", replicas);
    server_expect_log(primary, line);
}

static void replicate(const struct server *replica, const struct server *primary) {
    char command[96];
    snprintf(command, sizeof(command), "CLUSTER REPLICATE %.40s", node_id(primary).bytes);
    ck_assert_str_eq(node_ask(replica, command).bytes, "+OK");
}

/* The first owns all slots, `replicas` of the others follow it. */
static void shard_start(struct server nodes[SHARD_NODES], size_t replicas, const char *option) {
    nodes_start_with(nodes, SHARD_NODES, option);
    nodes_meet(nodes, SHARD_NODES);
    ck_assert_str_eq(node_ask(&nodes[0], "CLUSTER ADDSLOTSRANGE 0 16383").bytes, "+OK");
    for (size_t i = 1; i <= replicas; i++) {
        replicate(&nodes[i], &nodes[0]);
    }
    expect_in_sync(&nodes[0], replicas);
    barrier_cluster(nodes, SHARD_NODES);
}

/* ---- a client that notes what it was told ---- */

struct recorder {
    const struct server *nodes;
    size_t count;
    pthread_t thread;
    atomic_bool ends;
    atomic_uint acknowledged;
    bool *keys;     /* SET key:i i was answered by OK */
    bool has_error; /* another one than that it is to ask somebody else */
    char error[256];
};

static bool sends_elsewhere(const char *error) {
    return strncmp(error, "MOVED ", 6) == 0;
}

static void note_error(struct recorder *recorder, const char *error) {
    if (!recorder->has_error && !sends_elsewhere(error)) {
        recorder->has_error = true;
        snprintf(recorder->error, sizeof(recorder->error), "%s", error);
    }
}

static void *recorder_main(void *context) {
    struct recorder *recorder = context;
    redisContext *clients[NODES_MAX] = {NULL};
    size_t at = 0;
    for (unsigned i = 0; !atomic_load(&recorder->ends) && i < KEYS_MAX; i++) {
        if (clients[at] == NULL) {
            clients[at] = server_try_connect(&recorder->nodes[at]);
        }
        redisReply *reply =
            clients[at]->err == 0 ? redisCommand(clients[at], "SET key:%u %u", i, i) : NULL;
        bool is_done = reply != NULL && reply->type == REDIS_REPLY_STATUS;
        if (is_done) {
            recorder->keys[i] = true;
            atomic_fetch_add(&recorder->acknowledged, 1);
        } else {
            if (reply != NULL) {
                note_error(recorder, reply->str);
            } else {
                redisFree(clients[at]);
                clients[at] = NULL;
            }
            at = (at + 1) % recorder->count;
            server_sleep_ms(1); /* pacing */
        }
        freeReplyObject(reply);
    }
    for (size_t i = 0; i < recorder->count; i++) {
        if (clients[i] != NULL) {
            redisFree(clients[i]);
        }
    }
    return NULL;
}

static void recorder_begin(struct recorder *recorder, const struct server *nodes, size_t count) {
    memset(recorder, 0, sizeof(*recorder));
    recorder->nodes = nodes;
    recorder->count = count;
    recorder->keys = calloc(KEYS_MAX, sizeof(bool));
    ck_assert_int_eq(pthread_create(&recorder->thread, NULL, recorder_main, recorder), 0);
}

static void recorder_expect_more(struct recorder *recorder, unsigned more) {
    unsigned wanted = atomic_load(&recorder->acknowledged) + more;
    eventually_int(atomic_load(&recorder->acknowledged), >=, wanted);
}

/* All that was acknowledged is there. */
static void recorder_end(struct recorder *recorder) {
    atomic_store(&recorder->ends, true);
    pthread_join(recorder->thread, NULL);
    redisContext *client = connect_to_primary(recorder->nodes, recorder->count);
    unsigned lost = 0;
    for (unsigned i = 0; i < KEYS_MAX; i++) {
        redisReply *reply = recorder->keys[i] ? redisCommand(client, "GET key:%u", i) : NULL;
        for (struct patience patience = PATIENCE_BUSY;
             recorder->keys[i] && (reply == NULL || reply->type == REDIS_REPLY_ERROR);) {
            patience_wait(&patience, "GET: %s", reply == NULL ? "no reply" : reply->str);
            freeReplyObject(reply);
            redisFree(client);
            client = connect_to_primary(recorder->nodes, recorder->count);
            reply = redisCommand(client, "GET key:%u", i);
        }
        lost += reply != NULL &&
                (reply->type != REDIS_REPLY_STRING || strtoul(reply->str, NULL, 10) != i);
        freeReplyObject(reply);
    }
    redisFree(client);
    free(recorder->keys);
    ck_assert_msg(lost == 0, "%u of %u acknowledged writes are lost", lost,
                  atomic_load(&recorder->acknowledged));
}

/* ---- tests ---- */

START_TEST(what_a_quorum_acknowledged_outlives_its_primary) {
    struct server nodes[SHARD_NODES];
    struct recorder recorder;
    const char *quorum = _i == 0 ? QUORUM : "--appendonly yes";
    shard_start(nodes, 2, quorum);
    recorder_begin(&recorder, nodes, SHARD_NODES);
    recorder_expect_more(&recorder, 200);
    server_kill(&nodes[0]);
    recorder_expect_more(&recorder, 200);
    node_restart(&nodes[0], quorum);
    redisContext *client = server_connect(&nodes[0]);
    wait_for_link(client, true);
    redisFree(client);
    recorder_expect_more(&recorder, 100);
    recorder_end(&recorder);
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

/* The replica is stopped, and its link cut, so that it lacks what its primary acknowledges last. */
START_TEST(what_is_lost_without_a_quorum_is_kept_in_a_divergence_file) {
    struct server nodes[SHARD_NODES];
    shard_start(nodes, 1, SLOW " --write-quorum 1");
    redisContext *client = server_connect(&nodes[0]);
    EXPECT(client, "+OK", "SET kept 1");
    EXPECT(client, ":1", "WAIT 1 0");
    server_pause(&nodes[1]);
    EXPECT(client, ":1", "CLIENT KILL TYPE replica");
    EXPECT(client, "+OK", "SET lost 1");
    server_kill(&nodes[0]);
    server_resume(&nodes[1]);
    redisFree(client);
    expect_primary(&nodes[1]);
    node_restart(&nodes[0], SLOW);
    client = server_connect(&nodes[0]);
    wait_for_link(client, true);
    ck_assert_int_eq(info(client, "tarn_divergences"), 1);
    ck_assert_int_eq(info(client, "tarn_divergence_keys"), 1);
    ck_assert(server_has(&nodes[0], "divergence"));
    EXPECT(client, "+OK", "READONLY");
    EXPECT(client, "1", "GET kept");
    EXPECT(client, "nil", "GET lost");
    redisFree(client);
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

/* No replica leaves the in-sync set, and no reply times out, while a test looks at held replies. */
#define PATIENT "--cluster-node-timeout 60000 --write-quorum-timeout 0"

/* Sends a write whose reply must wait for a paused replica. Returns once the write has run. */
static redisContext *send_held_write(const struct server *primary, const char *first) {
    redisContext *writer = server_connect(primary);
    redisContext *observer = server_connect(primary);
    if (first != NULL) {
        EXPECT(writer, "+OK", first);
    }
    const long long changes = info(observer, "rdb_changes_since_last_save");
    client_send(writer, "INCR held");
    eventually_int(info(observer, "rdb_changes_since_last_save"), >, changes);
    redisFree(observer);
    server_sleep_ms(100);
    ck_assert_int_eq(poll(&(struct pollfd){.fd = writer->fd, .events = POLLIN}, 1, 0), 0);
    return writer;
}

/* Returns the type of the next reply, and closes the connection. 0: the server has closed it. */
static int take_reply_type(redisContext *client) {
    redisReply *reply = NULL;
    redisGetReply(client, (void **)&reply);
    const int type = reply == NULL ? 0 : reply->type;
    freeReplyObject(reply);
    redisFree(client);
    return type;
}

START_TEST(by_default_a_reply_waits_for_every_in_sync_replica_if_there_is_a_wal) {
    struct server nodes[SHARD_NODES];
    shard_start(nodes, 2, PATIENT " --appendonly no");
    redisContext *client = server_connect(&nodes[0]);
    EXPECT(client, "+OK", "SET cached 1");
    server_pause(&nodes[2]);
    EXPECT(client, "+OK", "SET cached 2");
    EXPECT(client, "+OK", "CONFIG SET appendonly yes");
    eventually_int(info(client, "aof_rewrite_in_progress") + info(client, "aof_rewrite_scheduled"),
                   ==, 0);
    ck_assert_int_eq(info(client, "tarn_cluster_quorum_is_auto"), 1);
    redisContext *plain = send_held_write(&nodes[0], NULL);
    redisContext *of_two = send_held_write(&nodes[0], "CLIENT QUORUM WRITE 2");
    EXPECT(client, "+OK", "CLIENT QUORUM WRITE 1");
    EXPECT(client, "+OK", "SET asynchronous 1");
    server_resume(&nodes[2]);
    ck_assert_int_eq(take_reply_type(plain), REDIS_REPLY_INTEGER);
    ck_assert_int_eq(take_reply_type(of_two), REDIS_REPLY_INTEGER);
    redisFree(client);
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

START_TEST(by_default_writes_continue_without_a_stalled_replica) {
    struct server nodes[SHARD_NODES];
    shard_start(nodes, 2, "--appendonly yes --write-quorum-timeout 0");
    nodes_expect_voters(nodes, SHARD_NODES);
    server_pause(&nodes[2]);
    expect_of_shard(nodes, 2, "OK", "SET key value");
    server_expect_log(&nodes[0], "leaves the in-sync set");
    server_resume(&nodes[2]);
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

START_TEST(a_replica_without_its_primarys_appendfsync_stays_in_sync) {
    struct server nodes[SHARD_NODES];
    shard_start(nodes, 2, PATIENT " --appendonly yes --appendfsync no");
    ck_assert_str_eq(node_ask(&nodes[2], "CONFIG SET appendonly no").bytes, "+OK");
    ck_assert_str_eq(node_ask(&nodes[0], "CONFIG SET appendfsync always").bytes, "+OK");
    ck_assert_str_eq(node_ask(&nodes[0], "SET key value").bytes, "+OK");
    char *text = server_log(&nodes[0]);
    ck_assert_ptr_null(strstr(text, "leaves the in-sync set"));
    free(text);
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

/* A demoted primary has no replicas to wait for. That must not release its replies. */
START_TEST(a_demoted_primary_does_not_acknowledge_its_held_replies) {
    struct server nodes[SHARD_NODES];
    shard_start(nodes, 1, "--cluster-node-timeout 10000 --write-quorum-timeout 0 --appendonly yes");
    nodes_expect_voters(nodes, SHARD_NODES);
    redisContext *client = server_connect(&nodes[0]);
    server_pause(&nodes[1]);
    EXPECT(client, ":1", "CLIENT KILL TYPE replica");
    redisFree(client);
    redisContext *writer = send_held_write(&nodes[0], NULL);
    server_pause(&nodes[0]);
    server_resume(&nodes[1]);
    expect_of_shard(&nodes[1], 1, "OK", "SET key since");
    server_resume(&nodes[0]);
    const int type = take_reply_type(writer);
    ck_assert(type == 0 || type == REDIS_REPLY_ERROR);
    ck_assert_str_eq(node_ask(&nodes[1], "EXISTS held").bytes, ":0");
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

START_TEST(a_primary_that_is_to_end_makes_way_first) {
    struct server nodes[SHARD_NODES];
    struct recorder recorder;
    shard_start(nodes, 2, CALM);
    recorder_begin(&recorder, nodes, SHARD_NODES);
    recorder_expect_more(&recorder, 100);
    kill(nodes[0].pid, SIGTERM);
    ck_assert_int_eq(waitpid(nodes[0].pid, NULL, 0), nodes[0].pid);
    recorder_expect_more(&recorder, 100);
    server_expect_log(&nodes[0], "Transfer of this node's cluster roles before shutdown: done");
    recorder_end(&recorder);
    ck_assert_msg(!recorder.has_error, "%s", recorder.error);
    server_remove_folder(nodes[0].folder);
    nodes_stop(nodes + 1, SHARD_NODES - 1);
}
END_TEST

/* A copied replica is in sync once it has saved its copy. A folder in the snapshot's place delays
 * that. */
START_TEST(a_primary_that_is_to_end_waits_for_a_replica_that_is_about_to_be_in_sync) {
    struct server nodes[SHARD_NODES];
    for (size_t i = 0; i < SHARD_NODES; i++) {
        nodes[i] = node_start("--shutdown-timeout 100" CALM);
    }
    nodes_meet(nodes, SHARD_NODES);
    nodes_expect_voters(nodes, SHARD_NODES);
    redisContext *client = server_connect(&nodes[0]);
    EXPECT(client, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    expect_soon(client, "+OK", "SET key value");
    char obstacle[128];
    snprintf(obstacle, sizeof(obstacle), "%s/dump.snapshot", nodes[1].folder);
    unlink(obstacle);
    ck_assert_int_eq(mkdir(obstacle, 0700), 0);
    replicate(&nodes[1], &nodes[0]);
    node_expect_soon(&nodes[0], "connected_slaves:1", "INFO replication");
    node_expect_soon(&nodes[0], " slave ", "CLUSTER NODES");
    client_send(client, "SHUTDOWN");
    server_expect_log(&nodes[0], "No replica can take over yet");
    ck_assert_str_eq(node_ask(&nodes[0], "SET key later").bytes, "+OK");
    ck_assert_int_eq(rmdir(obstacle), 0);
    node_ask(&nodes[1], "BGSAVE");
    server_expect_end(&nodes[0]);
    redisFree(client);
    node_expect_soon(&nodes[1], "later", "GET key");
    nodes_stop(nodes + 1, SHARD_NODES - 1);
}
END_TEST

START_TEST(replicas_that_end_soon_after_each_other_leave_the_primary_serving) {
    struct server nodes[SHARD_NODES];
    shard_start(nodes, 2, NULL);
    server_stop(&nodes[1]);
    server_stop(&nodes[2]);
    node_expect_soon(&nodes[0], "tarn_cluster_voters:1\r", "INFO cluster");
    node_expect_soon(&nodes[0], "+OK", "SET key value");
    server_stop(&nodes[0]);
}
END_TEST

/* With each kind of gate that its answers may wait at. */
START_TEST(cluster_failover_loses_nothing_and_tells_clients_where_to_go) {
    static const char *const options[] = {QUORUM CALM,
                                          "--appendonly yes --appendfsync always" CALM};
    struct server nodes[SHARD_NODES];
    struct recorder recorder;
    shard_start(nodes, 2, options[_i]);
    recorder_begin(&recorder, nodes, SHARD_NODES);
    recorder_expect_more(&recorder, 100);
    ck_assert_str_eq(node_ask(&nodes[1], "CLUSTER FAILOVER").bytes, "+OK");
    ck_assert(is_primary(&nodes[1]));
    recorder_expect_more(&recorder, 100);
    recorder_end(&recorder);
    ck_assert_msg(!recorder.has_error, "%s", recorder.error);
    redisContext *client = server_connect(&nodes[0]);
    wait_for_link(client, true);
    ck_assert_int_eq(info(client, "tarn_divergences"), 0);
    redisFree(client);
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

/* What stands in its socket when it wakes, it runs after it has lost its lease. */
START_TEST(a_primary_that_was_stopped_takes_no_writes_when_it_wakes) {
    struct server nodes[SHARD_NODES];
    shard_start(nodes, 2, NULL);
    redisContext *writer = server_connect(&nodes[0]);
    redisContext *reader = server_connect(&nodes[0]);
    EXPECT(writer, "+OK", "SET key before");
    server_pause(&nodes[0]);
    client_send(writer, "SET key after");
    client_send(reader, "GET key");
    expect_of_shard(&nodes[1], 2, "OK", "SET key since");
    server_resume(&nodes[0]);
    redisReply *written = NULL;
    redisReply *read = NULL;
    redisGetReply(writer, (void **)&written);
    redisGetReply(reader, (void **)&read);
    ck_assert(written == NULL || written->type == REDIS_REPLY_ERROR);
    ck_assert(read == NULL || read->type == REDIS_REPLY_ERROR);
    freeReplyObject(written);
    freeReplyObject(read);
    redisFree(writer);
    redisFree(reader);
    expect_of_shard(nodes, SHARD_NODES, "since", "GET key");
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

START_TEST(a_cluster_that_was_killed_goes_on_with_its_data) {
    struct server nodes[SHARD_NODES];
    shard_start(nodes, 2, QUORUM);
    ck_assert_str_eq(node_ask(&nodes[0], "SET key 1").bytes, "+OK");
    for (size_t i = 0; i < SHARD_NODES; i++) {
        server_kill(&nodes[i]);
    }
    for (size_t i = 0; i < SHARD_NODES; i++) {
        node_restart(&nodes[i], QUORUM);
    }
    expect_of_shard(nodes, SHARD_NODES, "1", "GET key");
    expect_of_shard(nodes, SHARD_NODES, "OK", "SET key 2");
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

START_TEST(force_and_takeover_do_not_ask_a_primary_that_is_silent) {
    struct server nodes[SHARD_NODES];
    shard_start(nodes, 2, SLOW " --cluster-replica-no-failover yes"); /* nobody is quicker */
    ck_assert_str_eq(node_ask(&nodes[0], "SET key 1").bytes, "+OK");
    server_pause(&nodes[0]);
    ck_assert_str_eq(node_ask(&nodes[1], "CLUSTER FAILOVER FORCE").bytes, "+OK");
    node_expect_soon(&nodes[1], "+OK", "SET key 2");
    server_resume(&nodes[0]);
    node_expect_soon(&nodes[0], "MOVED", "GET key");
    server_sleep_ms(1000); /* INFO tells what was half a second ago */
    nodes_expect_voters(nodes, SHARD_NODES);
    server_pause(&nodes[1]);
    ck_assert_str_eq(node_ask(&nodes[2], "CLUSTER FAILOVER TAKEOVER").bytes, "+OK");
    node_expect_soon(&nodes[2], "+OK", "SET key 3");
    server_resume(&nodes[1]);
    node_expect_soon(&nodes[1], "MOVED", "GET key");
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

START_TEST(a_forced_failover_runs_after_a_planned_one_times_out) {
    struct server nodes[SHARD_NODES];
    shard_start(nodes, 2, "--cluster-replica-no-failover yes");
    redisContext *planned = server_connect(&nodes[1]);
    server_pause(&nodes[0]);
    client_send(planned, "CLUSTER FAILOVER");
    node_expect_soon(&nodes[1], "cmd=cluster|failover", "CLIENT LIST");
    ck_assert_str_eq(node_ask(&nodes[1], "CLUSTER FAILOVER FORCE").bytes, "+OK");
    ck_assert_int_eq(client_read(planned).bytes[0], '-');
    redisFree(planned);
    server_resume(&nodes[0]);
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

/* Whether both nodes report the node with this index as the Raft leader. */
static bool is_agreed_leader(const struct server nodes[2], size_t index) {
    char line[96];
    snprintf(line, sizeof(line), "tarn_cluster_leader:%.40s", node_id(&nodes[index]).bytes);
    return strstr(node_ask(&nodes[0], "INFO cluster").bytes, line) != NULL &&
           strstr(node_ask(&nodes[1], "INFO cluster").bytes, line) != NULL;
}

static long long raft_messages_sent(redisContext *client) {
    redisReply *reply = redisCommand(client, "CLUSTER INFO");
    const long long count = info_field(reply, "cluster_stats_messages_update_sent");
    freeReplyObject(reply);
    return count;
}

/* Each Raft read delays all later CLUSTER commands, including a forced failover, by a second. */
START_TEST(queued_refusals_share_their_wait_for_an_unreachable_leader) {
    enum { CLIENTS = 16 };
    struct server nodes[2];
    redisContext *clients[CLIENTS];
    nodes_start_with(nodes, 2, "--cluster-node-timeout 30000");
    nodes_meet(nodes, 2);
    eventually(is_agreed_leader(nodes, 0) || is_agreed_leader(nodes, 1));
    const size_t leader = is_agreed_leader(nodes, 0) ? 0 : 1;
    redisContext *observer = server_connect(&nodes[1 - leader]);
    server_pause(&nodes[leader]);
    const long long sent_before = raft_messages_sent(observer);
    for (size_t i = 0; i < CLIENTS; i++) {
        clients[i] = server_connect(&nodes[1 - leader]);
        client_send(clients[i], "CLUSTER DELSLOTS 1");
    }
    redisFree(clients[0]); /* This client disconnects while its command waits. */
    for (size_t i = 1; i < CLIENTS; i++) {
        ck_assert_str_eq(client_read(clients[i]).bytes, "-ERR Slot 1 is already unassigned");
        redisFree(clients[i]);
    }
    ck_assert_int_lt(raft_messages_sent(observer) - sent_before, CLIENTS / 2);
    redisFree(observer);
    server_resume(&nodes[leader]);
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(a_replica_serves_reads_to_those_who_want_them) {
    struct server nodes[SHARD_NODES];
    shard_start(nodes, 1, NULL);
    redisContext *client = server_connect(&nodes[0]);
    EXPECT(client, "+OK", "SET key 1");
    EXPECT(client, ":1", "WAIT 1 0");
    redisFree(client);
    client = server_connect(&nodes[1]);
    EXPECT_PART(client, "MOVED", "GET key");
    EXPECT(client, "+OK", "READONLY");
    EXPECT(client, "1", "GET key");
    EXPECT_PART(client, "MOVED", "SET key 2");
    EXPECT(client, "-ERR REPLICAOF not allowed in cluster mode.", "REPLICAOF NO ONE");
    redisFree(client);
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

/* The secret stands in for the password. */
START_TEST(a_node_that_knows_the_secret_needs_no_password_to_replicate) {
    struct server nodes[SHARD_NODES];
    shard_start(nodes, 1, "--cluster-secret open");
    redisContext *client = server_connect(&nodes[0]);
    redisContext *replica = server_connect(&nodes[1]);
    EXPECT(replica, "+OK", "READONLY");
    EXPECT(client, "+OK", "CONFIG SET requirepass closed");
    EXPECT(client, ":1", "CLIENT KILL TYPE replica");
    EXPECT(client, "+OK", "SET key 1");
    expect_soon(replica, "1", "GET key");
    redisContext *stranger = server_connect(&nodes[0]);
    EXPECT_PART(stranger, "NOAUTH", "REPLCONF listening-port 1");
    EXPECT_PART(stranger, "WRONGPASS", "REPLCONF tarn-proof 00");
    EXPECT_PART(stranger, "NOAUTH", "GET key");
    redisFree(stranger);
    redisFree(replica);
    redisFree(client);
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

/* Removes the replica from the cluster, and waits until it has learned of the removal. */
static void forget(const struct server *primary, const struct server *replica) {
    char command[96];
    snprintf(command, sizeof(command), "CLUSTER FORGET %.40s", node_id(replica).bytes);
    ck_assert_str_eq(node_ask(primary, command).bytes, "+OK");
    node_expect_soon(replica, "cluster_known_nodes:1\r\n", "CLUSTER INFO");
}

/* Removes the replica from the cluster, and waits until it has become a primary. */
static void forget_until_primary(const struct server *primary, const struct server *replica) {
    forget(primary, replica);
    node_expect_soon(replica, "role:master", "INFO replication");
}

/* Sends a CLUSTER RESET that is refused, because its transaction has another topology change. */
static void expect_refused_reset(const struct server *node) {
    redisContext *client = server_connect(node);
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "CLUSTER RESET");
    EXPECT(client, "+QUEUED", "CLUSTER RESET");
    ck_assert_ptr_nonnull(strstr(client_ask(client, "EXEC").bytes, "cannot be combined"));
    redisFree(client);
}

START_TEST(a_refused_reset_keeps_the_data) {
    struct server nodes[SHARD_NODES];
    shard_start(nodes, 2, NULL);
    ck_assert_str_eq(node_ask(&nodes[0], "SET key value").bytes, "+OK");
    node_expect_soon(&nodes[1], ":1", "DBSIZE");
    expect_refused_reset(&nodes[1]);
    forget_until_primary(&nodes[0], &nodes[1]);
    expect_refused_reset(&nodes[1]);
    ck_assert_str_eq(node_ask(&nodes[1], "DBSIZE").bytes, ":1");
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

START_TEST(a_reset_needs_no_write_quorum_and_survives_a_crash) {
    struct server nodes[SHARD_NODES];
    shard_start(nodes, 2, "--write-quorum 2 --appendonly yes");
    node_expect_soon(&nodes[0], "+OK", "SET key value");
    node_expect_soon(&nodes[1], ":1", "DBSIZE");
    forget_until_primary(&nodes[0], &nodes[1]);
    ck_assert_str_eq(node_ask(&nodes[1], "CLUSTER RESET").bytes, "+OK");
    server_kill(&nodes[1]);
    node_restart(&nodes[1], "--appendonly yes");
    node_expect_soon(&nodes[1], ":0", "DBSIZE");
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

START_TEST(a_reset_that_timed_out_keeps_the_data) {
    struct server nodes[SHARD_NODES];
    shard_start(nodes, 2, "--cluster-replica-no-failover yes");
    ck_assert_str_eq(node_ask(&nodes[0], "SET key value").bytes, "+OK");
    node_expect_soon(&nodes[1], ":1", "DBSIZE");
    server_pause(&nodes[0]);
    server_pause(&nodes[2]);
    node_expect_soon(&nodes[1], "No majority", "INFO cluster");
    ck_assert_ptr_nonnull(strstr(node_ask(&nodes[1], "CLUSTER RESET").bytes, "-CLUSTERDOWN"));
    server_resume(&nodes[0]);
    server_resume(&nodes[2]);
    barrier_cluster(nodes, SHARD_NODES);
    forget_until_primary(&nodes[0], &nodes[1]);
    ck_assert_str_eq(node_ask(&nodes[1], "DBSIZE").bytes, ":1");
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

/* As redis-cli --cluster del-node does; and without CLUSTER FORGET before. */
START_TEST(a_replica_that_is_reset_drops_what_it_copied) {
    struct server nodes[SHARD_NODES];
    shard_start(nodes, 2, NULL);
    ck_assert_str_eq(node_ask(&nodes[0], "SET key value").bytes, "+OK");
    for (int i = 1; i < SHARD_NODES; i++) {
        node_expect_soon(&nodes[i], ":1", "DBSIZE");
    }
    forget(&nodes[0], &nodes[1]);
    for (int i = 1; i < SHARD_NODES; i++) {
        ck_assert_str_eq(node_ask(&nodes[i], "CLUSTER RESET").bytes, "+OK");
        node_expect_soon(&nodes[i], ":0", "DBSIZE");
        node_expect_soon(&nodes[i], "cluster_known_nodes:1\r\n", "CLUSTER INFO");
    }
    ck_assert_str_eq(node_ask(&nodes[0], "GET key").bytes, "value");
    ck_assert_str_eq(node_ask(&nodes[0], "CLUSTER RESET").bytes,
                     "-ERR CLUSTER RESET can't be called with master nodes containing keys");
    node_meet(&nodes[0], &nodes[1]);
    nodes_expect_count(nodes, 2, 2);
    replicate(&nodes[1], &nodes[0]);
    node_expect_soon(&nodes[1], ":1", "DBSIZE");
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

/* The lease lasts for 1600 ms. */
START_TEST(a_command_that_outlasts_the_lease_is_answered) {
    static const char *const commands[] = {"MULTI", "SET key value", "DEBUG SLEEP 2", "EXEC"};
    struct server nodes[SHARD_NODES];
    shard_start(nodes, 1, "--enable-debug-command yes --cluster-node-timeout 4000");
    redisContext *client = server_connect(&nodes[0]);
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        redisReply *reply = redisCommand(client, commands[i]);
        ck_assert_msg(reply != NULL, "%s is not answered", commands[i]);
        ck_assert_int_ne(reply->type, REDIS_REPLY_ERROR);
        freeReplyObject(reply);
    }
    redisFree(client);
    nodes_stop(nodes, SHARD_NODES);
}
END_TEST

/* Changes the word, which is in one segment of the log. */
static void damage_log(const struct server *server, const char *word) {
    char pattern[128];
    snprintf(pattern, sizeof(pattern), "%s/log/*.log", server->folder);
    glob_t found;
    ck_assert_int_eq(glob(pattern, 0, NULL, &found), 0);
    bool is_damaged = false;
    for (size_t i = 0; i < found.gl_pathc; i++) {
        char bytes[4096];
        FILE *file = fopen(found.gl_pathv[i], "r+");
        ck_assert_ptr_nonnull(file);
        size_t length = fread(bytes, 1, sizeof(bytes), file);
        const char *place = memmem(bytes, length, word, strlen(word));
        if (place != NULL) {
            is_damaged = fseek(file, place - bytes, SEEK_SET) == 0 && fputc('X', file) == 'X';
        }
        fclose(file);
    }
    globfree(&found);
    ck_assert(is_damaged);
}

/* It would be chosen at once if it said that it had all: others may have what it cannot read. */
START_TEST(a_node_that_cannot_read_its_log_is_not_chosen) {
    struct server node = node_start("--save");
    ck_assert_str_eq(node_ask(&node, "CLUSTER ADDSLOTSRANGE 0 16383").bytes, "+OK");
    node_expect_soon(&node, "cluster_state:ok", "CLUSTER INFO");
    redisContext *client = server_connect(&node);
    EXPECT(client, "+OK", "SET damaged 1");
    /* What is written behind a sync tells a start that this is damage, and no torn end. */
    EXPECT(client, "[:1 :0]", "WAITAOF 1 0 0");
    EXPECT(client, "+OK", "SET behind 1");
    redisFree(client);
    server_kill(&node);
    damage_log(&node, "damaged");
    node_restart(&node, "--save");
    server_expect_log(&node, "cannot be loaded. Moving it to log.old");
    for (int i = 0; i < 50; i++) {
        ck_assert(!is_primary(&node));
        server_sleep_ms(10); /* pacing */
    }
    server_kill(&node);
    server_remove_folder(node.folder);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("cluster_failover");
    TCase *tcase = tcase_create("cluster_failover");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(tcase, what_a_quorum_acknowledged_outlives_its_primary, 0, 2);
    tcase_add_test(tcase, what_is_lost_without_a_quorum_is_kept_in_a_divergence_file);
    tcase_add_test(tcase, a_primary_that_is_to_end_makes_way_first);
    tcase_add_test(tcase, replicas_that_end_soon_after_each_other_leave_the_primary_serving);
    tcase_add_loop_test(tcase, cluster_failover_loses_nothing_and_tells_clients_where_to_go, 0, 2);
    tcase_add_test(tcase, a_primary_that_was_stopped_takes_no_writes_when_it_wakes);
    tcase_add_test(tcase, a_cluster_that_was_killed_goes_on_with_its_data);
    tcase_add_test(tcase, force_and_takeover_do_not_ask_a_primary_that_is_silent);
    tcase_add_test(tcase, a_replica_serves_reads_to_those_who_want_them);
    tcase_add_test(tcase, a_node_that_knows_the_secret_needs_no_password_to_replicate);
    tcase_add_test(tcase, a_forced_failover_runs_after_a_planned_one_times_out);
    tcase_add_test(tcase, a_refused_reset_keeps_the_data);
    tcase_add_test(tcase, a_reset_needs_no_write_quorum_and_survives_a_crash);
    tcase_add_test(tcase, a_reset_that_timed_out_keeps_the_data);
    tcase_add_test(tcase, a_replica_that_is_reset_drops_what_it_copied);
    tcase_add_test(tcase, a_command_that_outlasts_the_lease_is_answered);
    suite_add_tcase(suite, tcase);
    TCase *automatic = tcase_create("auto");
    tcase_set_timeout(automatic, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(automatic, by_default_a_reply_waits_for_every_in_sync_replica_if_there_is_a_wal);
    tcase_add_test(automatic, by_default_writes_continue_without_a_stalled_replica);
    tcase_add_test(automatic, a_demoted_primary_does_not_acknowledge_its_held_replies);
    tcase_add_test(automatic, a_replica_without_its_primarys_appendfsync_stays_in_sync);
    suite_add_tcase(suite, automatic);
    TCase *coming = tcase_create("coming");
    tcase_set_timeout(coming, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(coming,
                   a_primary_that_is_to_end_waits_for_a_replica_that_is_about_to_be_in_sync);
    suite_add_tcase(suite, coming);
    TCase *refresh = tcase_create("refresh");
    tcase_set_timeout(refresh, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(refresh, queued_refusals_share_their_wait_for_an_unreachable_leader);
    suite_add_tcase(suite, refresh);
    TCase *damaged = tcase_create("damaged");
    tcase_set_timeout(damaged, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(damaged, a_node_that_cannot_read_its_log_is_not_chosen);
    suite_add_tcase(suite, damaged);
    return unit_run(suite);
}
