/* A primary and its replicas as processes: under load, killed, cut off, and with changed roles. */
#include "tests/integration/process.h"

#include "tests/integration/collections.h"
#include "tests/integration/load.h"
#include "tests/integration/proxy.h"
#include "tests/integration/threads.h"

#include <sysexits.h>

/* Workers and logs of primary and replica. */
static const struct pairing {
    const char *primary;
    const char *replica;
} pairings[] = {
    {"--workers 1", "--workers 1"},
    {"--workers 1 --appendonly no", "--workers 3"},
    {"--workers 3", "--workers 1 --appendonly no"},
    {"--workers 3 --appendonly no", "--workers 3 --appendonly no"},
};

static const char debug[] = "--enable-debug-command yes --save";

/* ---- servers ---- */

static struct server start(const char *options) {
    return server_start(options, debug, NULL);
}

static void restart(struct server *server, const char *options) {
    server_restart(server, options, debug, NULL);
}

struct replication_id {
    char text[41];
};

/* Returns the replication ID that follows this text in INFO. */
static struct replication_id id_of(redisContext *client, const char *label) {
    struct replication_id id;
    redisReply *reply = info_read(client);
    const char *found = strstr(reply->str, label);
    ck_assert_ptr_nonnull(found);
    snprintf(id.text, sizeof(id.text), "%.40s", found + strlen(label));
    freeReplyObject(reply);
    return id;
}

/* ---- tests ---- */

START_TEST(a_replica_takes_all_slots_under_load_and_follows) {
    const struct pairing *pairing = &pairings[_i];
    struct server primary = start(pairing->primary);
    struct server second = start(pairing->replica);
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    EXPECT(client, "+OK", "DEBUG POPULATE 5000 key 200");
    collections_fill(client);
    collections_fill_filters(client);
    collections_fill_documents(client);
    EXPECT(replica, "+OK", "SET own 1");
    struct load load;
    load_begin(&load, &primary);
    follow(replica, primary.port);
    wait_for_link(replica, true);
    server_sleep_ms(200);
    EXPECT(replica, "-READONLY You can't write against a read only replica.", "SET key value");
    load_end(&load);
    expect_same(client, replica);
    EXPECT(replica, "nil", "GET own");
    ck_assert_int_eq(info(replica, "tarn_syncs_of_all_slots"), 1);
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

/* Its log is on disk: it goes on where it was. */
START_TEST(a_writable_replica_begins_a_key_anew_that_has_expired) {
    struct server servers[2] = {
        server_start(server_worker_options[_i], "--enable-debug-command yes", NULL),
        server_start("--replica-read-only no", NULL)};
    redisContext *primary = server_connect(&servers[0]);
    redisContext *replica = server_connect(&servers[1]);
    follow(replica, servers[0].port);
    wait_for_link(replica, true);
    EXPECT(primary, "+OK", "DEBUG SET-ACTIVE-EXPIRE 0");
    EXPECT(primary, ":2", "RPUSH k a b");
    expect_soon(replica, ":1", "EXISTS k");
    EXPECT(primary, ":1", "PEXPIRE k 100");
    expect_soon(replica, ":0", "EXISTS k");
    EXPECT(replica, ":1", "RPUSH k z");
    EXPECT(replica, "[z]", "LRANGE k 0 -1");
    EXPECT(replica, ":1", "DBSIZE");
    for (int i = 0; i < 2; i++) {
        server_stop(&servers[i]);
    }
    redisFree(primary);
    redisFree(replica);
}
END_TEST

START_TEST(a_writable_replica_frees_expired_keys_of_its_own_and_leaves_others_to_the_primary) {
    struct server servers[2] = {
        server_start("--enable-debug-command yes", NULL),
        server_start(server_worker_options[_i], "--replica-read-only no", NULL)};
    redisContext *primary = server_connect(&servers[0]);
    redisContext *replica = server_connect(&servers[1]);
    follow(replica, servers[0].port);
    wait_for_link(replica, true);
    EXPECT(primary, "+OK", "DEBUG SET-ACTIVE-EXPIRE 0");
    EXPECT(primary, "+OK", "SET primarys 1 PX 1");
    for (int i = 0; i < 1000; i++) {
        redisAppendCommand(replica, "SET own%d value PX %d", i, i % 400 + 1);
    }
    redisAppendCommand(replica, "SET kept value PX 300");
    redisAppendCommand(replica, "PERSIST kept");
    redisAppendCommand(replica, "SET {renamed}old value PX 300");
    redisAppendCommand(replica, "RENAME {renamed}old {renamed}new");
    redisAppendCommand(replica, "SET moved value PX 300");
    redisAppendCommand(replica, "MOVE moved 1");
    for (int i = 0; i < 1006; i++) {
        void *reply = NULL;
        ck_assert_int_eq(redisGetReply(replica, &reply), REDIS_OK);
        freeReplyObject(reply);
    }
    EXPECT(replica, "+OK", "SET later value EX 1000");
    expect_soon(replica, ":3", "DBSIZE");
    EXPECT(replica, "+OK", "SELECT 1");
    expect_soon(replica, ":0", "DBSIZE");
    EXPECT(replica, "+OK", "SELECT 0");
    EXPECT(replica, "value", "GET later");
    ck_assert_int_gt(info(replica, "expired_keys"), 0);
    EXPECT(replica, "nil", "GET primarys");
    /* The primary's stream goes on, and so does the replica as a primary. */
    EXPECT(primary, "+OK", "SET more 1");
    expect_soon(replica, "1", "GET more");
    EXPECT(replica, "+OK", "REPLICAOF NO ONE");
    expect_soon(replica, ":3", "DBSIZE");
    redisFree(primary);
    redisFree(replica);
    for (int i = 0; i < 2; i++) {
        server_stop(&servers[i]);
    }
}
END_TEST

START_TEST(a_link_that_is_up_serves_all_that_was_copied) {
    struct server primary = start(server_worker_options[_i]);
    struct server replica = start(server_worker_options[_i]);
    redisContext *client = server_connect(&primary);
    redisContext *other = server_connect(&replica);
    EXPECT(client, "+OK", "DEBUG POPULATE 100000 key 100");
    follow(other, primary.port);
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 1); !link_is_up(other);) {
        patience_wait(&patience, "the replication link stays down");
    }
    EXPECT(other, ":100000", "DBSIZE");
    /* It had nothing to go on from. */
    ck_assert_int_eq(info(client, "sync_full"), 1);
    ck_assert_int_eq(info(client, "sync_partial_err"), 0);
    redisFree(client);
    redisFree(other);
    server_stop(&primary);
    server_stop(&replica);
}
END_TEST

/* How often the server's thread of that name has slept so far. */
static long sleeps(const struct server *server, const char *name) {
    char path[128];
    char line[256];
    long count = -1;
    snprintf(path, sizeof(path), "/proc/%d/task/%d/status", (int)server->pid,
             (int)thread_wait(server, name));
    FILE *status = fopen(path, "r");
    ck_assert_ptr_nonnull(status);
    while (count < 0 && fgets(line, sizeof(line), status) != NULL) {
        static const char field[] = "voluntary_ctxt_switches:";
        if (strncmp(line, field, strlen(field)) == 0) {
            count = strtol(line + strlen(field), NULL, 10);
        }
    }
    fclose(status);
    return count;
}

START_TEST(a_node_without_links_does_not_wake_the_replicator) {
    struct server server = start(server_worker_options[_i]);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET key value");
    server_sleep_ms(100);
    long before = sleeps(&server, "replicator");
    ck_assert_int_ge(before, 0);
    for (int i = 0; i < 100; i++) {
        EXPECT(client, "+OK", "SET key value");
        server_sleep_ms(2); /* pacing */
    }
    /* Its start may have taken longer. */
    ck_assert_int_le(sleeps(&server, "replicator"), before + 10);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_replica_that_is_killed_again_and_again_never_begins_anew) {
    struct server primary = start(_i == 0 ? "--workers 1"
                                          : "--workers 3 --appendonly no "
                                            "--repl-backlog-size 64mb");
    struct server second = start(_i == 0 ? "--workers 3" : "--workers 1");
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    EXPECT(client, "+OK", "DEBUG POPULATE 2000 key 200");
    collections_fill(client);
    follow(replica, primary.port);
    wait_for_link(replica, true);
    char options[128];
    snprintf(options, sizeof(options), "--workers %d --replicaof 127.0.0.1 %d", _i == 0 ? 3 : 1,
             primary.port);
    /* What it begins with again is whole on disk. */
    eventually_int(info(replica, "rdb_saves") + info(replica, "aof_rewrites"), !=, 0);
    struct load load;
    load_begin(&load, &primary);
    for (int round = 0; round < (_i == 0 ? 10 : 2); round++) {
        redisFree(replica);
        server_kill(&second);
        restart(&second, options);
        replica = server_connect(&second);
        wait_for_link(replica, true);
        ck_assert_int_eq(info(replica, "tarn_syncs_of_all_slots"), 0);
        ck_assert_int_ge(info(replica, "tarn_syncs_by_log"), 1);
    }
    load_end(&load);
    expect_same(client, replica);
    ck_assert_int_eq(info(client, "sync_full"), 1);
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

START_TEST(what_a_primary_wrote_alone_is_kept_aside_when_it_becomes_a_replica) {
    struct server one = start(server_worker_options[_i]);
    struct server two = start(server_worker_options[1 - _i]);
    redisContext *first = server_connect(&one);
    redisContext *second = server_connect(&two);
    EXPECT(first, "+OK", "DEBUG POPULATE 2000 key 100");
    follow(second, one.port);
    wait_for_link(second, true);
    expect_same(first, second);
    const long long offset = info(second, "master_repl_offset");
    EXPECT(second, "+OK", "REPLICAOF NO ONE");
    EXPECT(second, "+OK", "SET new 2");
    const struct replication_id old = id_of(first, "master_replid:");
    ck_assert_int_eq(strcmp(id_of(second, "master_replid2:").text, old.text), 0);
    ck_assert_int_ne(strcmp(id_of(second, "master_replid:").text, old.text), 0);
    ck_assert_int_gt(info(second, "second_repl_offset"), offset);
    EXPECT(first, "+OK", "SET key:7 alone");
    EXPECT(first, "+OK", "SET lost alone");
    EXPECT(first, "+OK", "SET lost again");
    follow(first, two.port);
    wait_for_link(first, true);
    expect_same(second, first);
    EXPECT(first, "nil", "GET lost");
    EXPECT(first, "2", "GET new");
    ck_assert_int_eq(info(first, "tarn_divergences"), 1);
    ck_assert_int_eq(info(first, "tarn_divergence_effects"), 3);
    ck_assert_int_eq(info(first, "tarn_divergence_keys"), 2);
    ck_assert_int_eq(info(first, "tarn_divergence_slots"), 2);
    ck_assert_int_gt(info(first, "tarn_divergence_bytes"), 0);
    ck_assert_int_eq(info(first, "tarn_syncs_of_all_slots"), 0);
    ck_assert(server_has(&one, "divergence"));
    server_expect_log(&one, "3 log records for 2 keys in 2 slots");
    /* And it goes on, over a restart, too. */
    char options[128];
    snprintf(options, sizeof(options), "%s --replicaof 127.0.0.1 %d", server_worker_options[_i],
             two.port);
    EXPECT(second, "+OK", "SET new 3");
    redisFree(first);
    server_kill(&one);
    restart(&one, options);
    first = server_connect(&one);
    expect_same(second, first);
    ck_assert_int_eq(info(first, "tarn_syncs_of_all_slots"), 0);
    redisFree(first);
    redisFree(second);
    server_stop(&one);
    server_stop(&two);
}
END_TEST

START_TEST(replicas_of_a_replica_hold_the_same) {
    struct server servers[3];
    redisContext *clients[3];
    for (int i = 0; i < 3; i++) {
        servers[i] = start(i == 1 ? server_worker_options[1 - _i] : server_worker_options[_i]);
        clients[i] = server_connect(&servers[i]);
    }
    EXPECT(clients[0], "+OK", "DEBUG POPULATE 1000 key 100");
    struct load load;
    load_begin(&load, &servers[0]);
    follow(clients[2], servers[1].port);
    follow(clients[1], servers[0].port);
    wait_for_link(clients[1], true);
    wait_for_link(clients[2], true);
    server_sleep_ms(200);
    load_end(&load);
    expect_same(clients[0], clients[1]);
    expect_same(clients[0], clients[2]);
    /* The middle one takes over: what hangs below it goes on without a copy. */
    long long syncs = info(clients[2], "tarn_syncs_of_all_slots");
    EXPECT(clients[1], "+OK", "REPLICAOF NO ONE");
    EXPECT(clients[1], "+OK", "SET promoted 1");
    expect_same(clients[1], clients[2]);
    EXPECT(clients[2], "1", "GET promoted");
    ck_assert_int_eq(info(clients[2], "tarn_syncs_of_all_slots"), syncs);
    for (int i = 0; i < 3; i++) {
        redisFree(clients[i]);
        server_stop(&servers[i]);
    }
}
END_TEST

START_TEST(without_appendonly_a_restart_copies_nothing_either) {
    static const char options[] = "--appendonly no";
    struct server primary = server_start(server_worker_options[_i], options, NULL);
    struct server second = server_start(server_worker_options[1 - _i], options, NULL);
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    follow(replica, primary.port);
    wait_for_link(replica, true);
    EXPECT(client, "+OK", "SET key 1");
    EXPECT(client, ":1", "WAIT 1 0");
    EXPECT(replica, "+OK", "SAVE");
    redisFree(replica);
    server_kill(&second);
    EXPECT(client, "+OK", "SET key 2");
    char replicaof[64];
    snprintf(replicaof, sizeof(replicaof), "--replicaof 127.0.0.1 %d", primary.port);
    server_restart(&second, server_worker_options[1 - _i], options, replicaof, NULL);
    replica = server_connect(&second);
    wait_for_link(replica, true);
    EXPECT(client, ":1", "WAIT 1 0");
    EXPECT(replica, "2", "GET key");
    EXPECT(client, "+OK", "SAVE");
    redisFree(client);
    server_kill(&primary);
    server_restart(&primary, server_worker_options[_i], options, NULL);
    client = server_connect(&primary);
    EXPECT(client, "+OK", "SET key 3");
    EXPECT(client, ":1", "WAIT 1 0");
    EXPECT(replica, "3", "GET key");
    ck_assert_int_eq(info(replica, "tarn_syncs_of_all_slots"), 0);
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

START_TEST(a_node_is_not_linked_to_itself) {
    struct server server = start(server_worker_options[_i]);
    redisContext *client = server_connect(&server);
    follow(client, server.port);
    server_expect_log(&server, "cannot replicate from itself");
    ck_assert(!link_is_up(client));
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(nodes_that_copy_each_other_have_no_link_until_one_is_a_primary) {
    struct server servers[2] = {start(server_worker_options[_i]), start(server_worker_options[0])};
    redisContext *first = server_connect(&servers[0]);
    redisContext *second = server_connect(&servers[1]);
    EXPECT(first, "+OK", "SET key 1");
    follow(second, servers[0].port);
    wait_for_link(second, true);
    follow(first, servers[1].port);
    wait_for_link(second, false);
    ck_assert(!link_is_up(first));
    EXPECT(first, "+OK", "REPLICAOF NO ONE");
    wait_for_link(second, true);
    expect_same(first, second);
    redisFree(second);
    redisFree(first);
    server_stop(&servers[1]);
    server_stop(&servers[0]);
}
END_TEST

/* The thread that notices both is held until the new link is there, too. */
START_TEST(a_replica_that_hears_of_a_new_link_before_the_end_of_its_own_feeds_nobody) {
    struct server servers[2] = {start(server_worker_options[_i]), start(server_worker_options[0])};
    redisContext *first = server_connect(&servers[0]);
    redisContext *second = server_connect(&servers[1]);
    follow(second, servers[0].port);
    wait_for_link(second, true);
    pid_t thread = thread_hold(&servers[1], "replicator");
    if (thread >= 0) {
        follow(first, servers[1].port);
        expect_info(first, "master_sync_in_progress", 1);
        thread_let_go(thread);
        /* The second one's next link. */
        eventually_int(server_log_count(&servers[0], "has connected"), >=, 2);
        ck_assert(!link_is_up(first));
        ck_assert(!link_is_up(second));
    }
    redisFree(second);
    redisFree(first);
    server_stop(&servers[1]);
    server_stop(&servers[0]);
}
END_TEST

/* What the replica has no database for makes each link end at once. */
START_TEST(a_link_that_always_breaks_is_made_less_and_less_often) {
    struct server primary = start(server_worker_options[_i]);
    struct server second = start("--databases 2");
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    follow(replica, primary.port);
    wait_for_link(replica, true);
    EXPECT(client, "+OK", "SELECT 5");
    EXPECT(client, "+OK", "SET key 1");
    server_expect_log(&second, "Connection lost");
    /* 100 ms, 200, 400, 800, 1600, then 2000 each time. */
    const int seconds = 4;
    server_sleep_ms(1000 * seconds);
    ck_assert_int_le((int)server_log_count(&second, "Connection lost"), 6 + seconds);
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

START_TEST(a_primary_that_hangs_is_noticed_and_gone_on_with) {
    struct server primary = start(server_worker_options[_i]);
    struct server second = start("--repl-timeout 1 --replica-serve-stale-data no");
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    EXPECT(client, "+OK", "SET key 1");
    follow(replica, primary.port);
    wait_for_link(replica, true);
    expect_same(client, replica);
    server_pause(&primary);
    wait_for_link(replica, false);
    EXPECT(replica,
           "-MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
           "GET key");
    EXPECT(replica, "+OK", "CONFIG SET replica-serve-stale-data yes");
    EXPECT(replica, "1", "GET key");
    server_resume(&primary);
    EXPECT(client, "+OK", "SET key 2");
    wait_for_link(replica, true);
    expect_same(client, replica);
    EXPECT(replica, "2", "GET key");
    ck_assert_int_eq(info(replica, "tarn_syncs_of_all_slots"), 1);
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

/* ---- links that are cut ---- */

/* Each link lets a part of the images through: what has come does not come again. */
START_TEST(a_link_that_is_cut_again_and_again_goes_on_where_it_was) {
    struct server primary = start(server_worker_options[_i]);
    struct server second = start(server_worker_options[1 - _i]);
    struct proxy proxy;
    proxy_start(&proxy, primary.port);
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    EXPECT(client, "+OK", "DEBUG POPULATE 10000 key 300");
    struct load load;
    load_begin(&load, &primary);
    atomic_store(&proxy.left, CUT_BYTES);
    follow(replica, proxy.port);
    for (int cuts = 0; cuts < 4; cuts++) {
        struct patience patience = PATIENCE_WITH(.timeout_ms = 1000);
        while (atomic_load(&proxy.left) > 0 && patience_pause(&patience)) {
        }
        atomic_store(&proxy.left, CUT_BYTES);
    }
    atomic_store(&proxy.left, LLONG_MAX);
    wait_for_link(replica, true);
    load_end(&load);
    expect_same(client, replica);
    ck_assert_int_eq(info(replica, "tarn_syncs_of_all_slots"), 1);
    redisFree(replica);
    redisFree(client);
    proxy_stop(&proxy);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

/* What it lacks never comes from the first one: it must be possible to name another. */
START_TEST(a_replica_whose_first_sync_broke_off_can_be_given_another_primary) {
    struct server primaries[2] = {start(server_worker_options[_i]),
                                  start(server_worker_options[0])};
    struct server second = start(server_worker_options[1 - _i]);
    redisContext *client = server_connect(&primaries[0]);
    redisContext *other = server_connect(&primaries[1]);
    redisContext *replica = server_connect(&second);
    EXPECT(client, "+OK", "DEBUG POPULATE 10000 key 300");
    EXPECT(other, "+OK", "SET key of-the-other");
    sync_in_part(replica, &primaries[0]);
    EXPECT(replica, "-LOADING Redis is loading the dataset in memory", "GET key");
    follow(replica, primaries[1].port);
    wait_for_link(replica, true);
    EXPECT(replica, "of-the-other", "GET key");
    expect_same(other, replica);
    redisFree(replica);
    redisFree(other);
    redisFree(client);
    server_stop(&second);
    server_stop(&primaries[1]);
    server_stop(&primaries[0]);
}
END_TEST

START_TEST(a_replica_refuses_a_promotion_until_its_sync_has_finished) {
    struct server primary = start(server_worker_options[_i]);
    struct server second = start(server_worker_options[1 - _i]);
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    EXPECT(client, "+OK", "DEBUG POPULATE 10000 key 300");
    sync_in_part(replica, &primary);
    expect_info(replica, "slave_priority", 0);
    EXPECT_PART(replica, "incomplete data", "REPLICAOF NO ONE");
    EXPECT_PART(replica, "wrong number of arguments", "REPLICAOF NO ONE NOW");
    /* As Sentinel sends it. */
    EXPECT(replica, "+OK", "MULTI");
    EXPECT(replica, "+QUEUED", "SLAVEOF NO ONE");
    EXPECT(replica, "+QUEUED", "CLIENT KILL TYPE pubsub");
    EXPECT_PART(replica, "incomplete data", "EXEC");
    EXPECT_PART(replica, "127.0.0.1", "CONFIG GET replicaof");
    EXPECT_PART(replica, "-LOADING", "DBSIZE");
    follow(replica, primary.port);
    wait_for_link(replica, true);
    expect_soon(replica, ":10000", "DBSIZE");
    expect_info(replica, "slave_priority", 100);
    EXPECT(replica, "+OK", "REPLICAOF NO ONE");
    EXPECT(replica, ":10000", "DBSIZE");
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

START_TEST(a_replica_that_crashed_during_its_sync_is_not_promoted_empty) {
    struct server primary = start(server_worker_options[_i]);
    struct server second = start(server_worker_options[1 - _i]);
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    EXPECT(client, "+OK", "DEBUG POPULATE 10000 key 300");
    sync_in_part(replica, &primary);
    for (int crashes = 0; crashes < 2; crashes++) {
        redisFree(replica);
        server_kill(&second);
        server_launch_in_place(&second, debug, "--replicaof 127.0.0.1 1", nullptr);
        replica = server_connect_soon(&second);
        eventually_part(client_ask(replica, "REPLICAOF NO ONE").bytes, "incomplete data");
    }
    follow(replica, primary.port);
    expect_soon(replica, ":10000", "DBSIZE");
    eventually(!server_has(&second, "sync-in-progress"));
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

START_TEST(a_server_that_stopped_during_its_sync_says_so_and_starts_without_the_marker) {
    struct server primary = start(server_worker_options[_i]);
    struct server second = start(server_worker_options[1 - _i]);
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    EXPECT(client, "+OK", "DEBUG POPULATE 10000 key 300");
    sync_in_part(replica, &primary);
    eventually_part(client_ask(replica, "DBSIZE").bytes, "-LOADING");
    redisFree(replica);
    server_kill(&second);
    char text[128];
    snprintf(text, sizeof(text), "%d", second.port);
    for (int starts = 0; starts < 2; starts++) {
        const struct process_end end = process_run("--port", text, "--dir", second.folder, nullptr);
        process_expect(&end, EX_DATAERR, "stopped during a full sync");
    }
    snprintf(text, sizeof(text), "%s/sync-in-progress", second.folder);
    ck_assert_int_eq(unlink(text), 0);
    server_launch_in_place(&second, debug, nullptr);
    replica = server_connect_soon(&second);
    expect_soon(replica, ":0", "DBSIZE");
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

/* Its log began anew with the copy, and no snapshot holds what is before it: one is taken, whatever
 * the node has become. */
START_TEST(a_replica_that_is_promoted_before_its_copy_is_on_disk_brings_it_there) {
    struct server primary = start(server_worker_options[_i]);
    struct server second = start(server_worker_options[1 - _i]);
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    EXPECT(client, "+OK", "DEBUG POPULATE 10000 key 300");
    sync_in_part(replica, &primary);
    EXPECT(replica, "-LOADING Redis is loading the dataset in memory", "GET key");
    EXPECT(replica, "+OK", "REPLICAOF NO ONE FORCE");
    EXPECT(replica, "+OK", "SET promoted 1");
    struct reply_text held = client_ask(replica, "DEBUG DIGEST");
    eventually_int(info(replica, "aof_rewrites"), !=, 0);
    redisFree(replica);
    server_kill(&second);
    restart(&second, server_worker_options[1 - _i]);
    replica = server_connect(&second);
    ck_assert_str_eq(client_ask(replica, "DEBUG DIGEST").bytes, held.bytes);
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

/* Each slot holds what it did, or what the primary does: here, the same keys. */
START_TEST(a_replica_in_the_middle_of_a_sync_counts_for_nothing_and_loses_nothing) {
    struct server primary = start(server_worker_options[_i]);
    struct server second = start(server_worker_options[1 - _i]);
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    EXPECT(client, "+OK", "DEBUG POPULATE 10000 key 300");
    EXPECT(replica, "+OK", "DEBUG POPULATE 10000 key 200");
    sync_in_part(replica, &primary);
    /* Its last snapshot is of one moment, and stays. */
    ck_assert_int_eq(client_ask(replica, "SAVE").bytes[0], '-');
    EXPECT(replica, "+OK", "CONFIG SET appendonly no"); /* Takes a snapshot, too. */
    static const char failed[] = "aof_last_bgrewrite_status:err";
    eventually_part(client_ask(replica, "INFO persistence").bytes, failed);
    EXPECT(replica, "+OK", "CONFIG SET appendonly yes");
    ck_assert_int_eq(info(replica, "slave_repl_offset"), 0);
    ck_assert_ptr_nonnull(strstr(client_ask(replica, "ROLE").bytes, "-1"));
    ck_assert_int_gt(info(replica, "tarn_syncs_of_all_slots"), 0);
    EXPECT(replica, "+OK", "REPLICAOF NO ONE FORCE");
    EXPECT(replica, ":10000", "DBSIZE");
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

/* It holds the data of two moments: nobody else's can be gone on with as if it were the same. */
START_TEST(who_follows_a_replica_that_was_promoted_in_the_middle_of_a_sync_copies_all) {
    struct server primary = start(server_worker_options[_i]);
    struct server second = start(server_worker_options[1 - _i]);
    struct server third = start(server_worker_options[0]);
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    redisContext *whole = server_connect(&third);
    EXPECT(client, "+OK", "DEBUG POPULATE 10000 key 300");
    follow(whole, primary.port);
    wait_for_link(whole, true);
    expect_same(client, whole);
    sync_in_part(replica, &primary);
    EXPECT(replica, "+OK", "REPLICAOF NO ONE FORCE");
    eventually_int(info(replica, "aof_rewrites"), !=, 0);
    redisFree(replica);
    server_kill(&second);
    restart(&second, server_worker_options[1 - _i]);
    replica = server_connect(&second);
    follow(whole, second.port);
    wait_for_link(whole, true);
    expect_same(replica, whole);
    ck_assert_int_eq(info(whole, "tarn_syncs_of_all_slots"), 2);
    redisFree(whole);
    redisFree(replica);
    redisFree(client);
    server_stop(&third);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

/* The promotion leaves a gap in the WAL between offsets 0 and 1. */
START_TEST(a_replica_promoted_during_a_sync_from_an_empty_primary_can_follow_again) {
    struct server primary = start(server_worker_options[_i]);
    struct server second = start(server_worker_options[1 - _i]);
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    struct proxy proxy;
    proxy_start(&proxy, primary.port);
    atomic_store(&proxy.left, 20000); /* The list of empty slots is longer. */
    follow(replica, proxy.port);
    eventually_int(atomic_load(&proxy.left), <=, 0);
    proxy_stop(&proxy);
    EXPECT(replica, "+OK", "REPLICAOF NO ONE FORCE");
    EXPECT(replica, "+OK", "SET own 1");
    follow(replica, primary.port);
    wait_for_link(replica, true);
    expect_same(client, replica);
    ck_assert_int_eq(info(replica, "tarn_rescue_snapshots"), 1);
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

/* What is written goes to the log before it goes to the data. */
START_TEST(a_replica_tells_its_lag_in_bytes_and_in_ms) {
    struct server primary = start(server_worker_options[_i]);
    struct server second = start(server_worker_options[1 - _i]);
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    follow(replica, primary.port);
    wait_for_link(replica, true);
    struct load load;
    load_begin(&load, &primary);
    long long most = 0;
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 1); most == 0;) {
        most = info(replica, "master_lag_bytes");
        patience_wait(&patience, "the replica reports no lag");
    }
    load_end(&load);
    expect_same(client, replica);
    /* Keys expire still, which is written, too. */
    redisReply *told = info_read(replica);
    for (struct patience patience = PATIENCE; info_field(told, "master_lag_bytes") != 0;) {
        patience_wait(&patience, "the lag is %lld bytes", info_field(told, "master_lag_bytes"));
        freeReplyObject(told);
        told = info_read(replica);
    }
    ck_assert_int_eq(info_field(told, "master_lag_ms"), 0);
    freeReplyObject(told);
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

START_TEST(a_primary_that_cannot_save_its_data_gets_replicas) {
    struct server primary = start("--appendonly no");
    redisContext *client = server_connect(&primary);
    EXPECT(client, "+OK", "SET key 1");
    freeReplyObject(redisCommand(client, "CONFIG SET save %s", "3600 1"));
    char path[128];
    snprintf(path, sizeof(path), "%s/dump.snapshot", primary.folder);
    FILE *file = fopen(path, "w"); /* Of somebody else: no snapshot replaces it. */
    ck_assert_ptr_nonnull(file);
    fputs("notes", file);
    fclose(file);
    freeReplyObject(redisCommand(client, "SAVE"));
    bool is_refused = false;
    for (struct patience patience = PATIENCE; !is_refused;) {
        redisReply *reply = redisCommand(client, "PING");
        is_refused = reply->type == REDIS_REPLY_ERROR;
        freeReplyObject(reply);
        patience_wait(&patience, "PING is not refused");
    }
    struct server second = start("--workers 1");
    redisContext *replica = server_connect(&second);
    follow(replica, primary.port);
    wait_for_link(replica, true);
    expect_same(client, replica);
    ck_assert_int_eq(remove(path), 0);
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

/* One write concerns one of the middle one's workers: the others are no further behind. */
START_TEST(a_replica_of_a_replica_begins_behind_a_single_write) {
    struct server servers[3];
    redisContext *clients[3];
    for (int i = 0; i < 3; i++) {
        servers[i] = start(i == 1 ? "--workers 3" : server_worker_options[_i]);
        clients[i] = server_connect(&servers[i]);
    }
    follow(clients[1], servers[0].port);
    wait_for_link(clients[1], true);
    EXPECT(clients[0], "+OK", "SET key 1");
    expect_same(clients[0], clients[1]);
    follow(clients[2], servers[1].port);
    wait_for_link(clients[2], true);
    expect_same(clients[0], clients[2]);
    EXPECT(clients[2], "1", "GET key");
    ck_assert_int_eq(info(clients[2], "tarn_syncs_of_all_slots"), 1);
    for (int i = 2; i >= 0; i--) {
        redisFree(clients[i]);
        server_stop(&servers[i]);
    }
}
END_TEST

START_TEST(expired_keys_are_hidden_by_a_replica_and_nothing_is_evicted) {
    struct server primary = start(server_worker_options[_i]);
    struct server second = start("--maxmemory-policy allkeys-lru");
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    EXPECT(replica, "+OK", "CONFIG SET maxmemory 1mb");
    EXPECT(client, "+OK", "DEBUG SET-ACTIVE-EXPIRE 0");
    EXPECT(client, "+OK", "DEBUG POPULATE 1000 key 3000");
    follow(replica, primary.port);
    wait_for_link(replica, true);
    EXPECT(client, "+OK", "SET short 1 PX 50");
    expect_soon(replica, ":1001", "DBSIZE");
    server_sleep_ms(60);
    EXPECT(replica, "nil", "GET short");
    EXPECT(replica, ":1001", "DBSIZE");
    EXPECT(client, "nil", "GET short");
    expect_soon(replica, ":1000", "DBSIZE");
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

/* Answers one handshake so, line by line, and ends the connection. */
static void answer_handshake(int listener, const char *last_line) {
    int fd = accept(listener, NULL, NULL);
    ck_assert_int_ge(fd, 0);
    char bytes[4096];
    size_t length = 0;
    do {
        ssize_t got = recv(fd, bytes + length, sizeof(bytes) - 1 - length, 0);
        ck_assert_int_gt(got, 0);
        length += (size_t)got;
        bytes[length] = '\0';
    } while (strstr(bytes, "tarn-link") == NULL);
    char text[256];
    int count = snprintf(text, sizeof(text), "+PONG\r\n+OK\r\n+OK\r\n+OK\r\n%s\r\n", last_line);
    ck_assert_int_eq(send(fd, text, (size_t)count, MSG_NOSIGNAL), count);
    /* It has read all when it closes. */
    while (recv(fd, bytes, sizeof(bytes), 0) > 0) {
    }
    close(fd);
}

START_TEST(a_primary_that_speaks_other_versions_is_left_with_a_word_about_them) {
    static const char *const answers[][2] = {
        {"+TARN 2 00112233445566778899aabbccddeeff",
         "the primary uses replication protocol version 2, but this node supports 1"},
        {"+TARN 1 00112233445566778899aabbccddeeff 13",
         "the primary runs a version of Tarn before 0.5.0"},
        {"-ERR REPLCONF tarn-link: this node speaks versions 2-3 of the link, the replica 1",
         "the primary refused the connection: ERR REPLCONF tarn-link: this node speaks versions "
         "2-3 of the link"},
    };
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof(address);
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(bind(listener, (struct sockaddr *)&address, size), 0);
    ck_assert_int_eq(listen(listener, 1), 0);
    ck_assert_int_eq(getsockname(listener, (struct sockaddr *)&address, &size), 0);
    struct server second = start(server_worker_options[_i]);
    redisContext *replica = server_connect(&second);
    follow(replica, ntohs(address.sin_port));
    for (size_t i = 0; i < UNIT_COUNT(answers); i++) {
        answer_handshake(listener, answers[i][0]);
        server_expect_log(&second, answers[i][1]);
    }
    redisFree(replica);
    server_stop(&second);
    close(listener);
}
END_TEST

/* ::1 may come first, where the primary does not listen. */
START_TEST(a_primary_is_found_by_its_name_and_looked_for_again_until_it_has_one) {
    struct server primary = start("--bind 127.0.0.1");
    struct server second = start(server_worker_options[_i]);
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    char command[64];
    EXPECT(client, "+OK", "SET key 1");
    EXPECT(replica, "+OK", "REPLICAOF name.invalid 6379");
    server_expect_log(&second, "Cannot sync with MASTER name.invalid:6379: ");
    char *text = server_log(&second);
    int attempts = 0;
    for (struct patience patience = PATIENCE; attempts < 2;) {
        patience_wait(&patience, "the replica made %d attempts to connect", attempts);
        free(text);
        text = server_log(&second);
        attempts = 0;
        for (const char *at = text; (at = strstr(at, "Connecting to MASTER name")) != NULL; at++) {
            attempts++;
        }
    }
    free(text);
    snprintf(command, sizeof(command), "REPLICAOF localhost %d", primary.port);
    EXPECT(replica, "+OK", command);
    wait_for_link(replica, true);
    expect_same(client, replica);
    EXPECT_PART(replica, "[slave localhost :", "ROLE");
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

START_TEST(a_replica_with_the_password_is_let_in_and_the_other_is_not) {
    struct server primary = start("--requirepass secret");
    struct server second = start(server_worker_options[_i]);
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    EXPECT(client, "+OK", "AUTH secret");
    EXPECT(client, "+OK", "SET key 1");
    follow(replica, primary.port);
    server_expect_log(&second, "NOAUTH");
    EXPECT(replica, "+OK", "CONFIG SET masterauth secret");
    wait_for_link(replica, true);
    expect_same(client, replica);
    EXPECT_PART(replica, "[slave 127.0.0.1 :", "ROLE");
    EXPECT_PART(client, "[master :", "ROLE");
    EXPECT_PART(replica, "role replica", "HELLO 2");
    EXPECT_PART(client, "role master", "HELLO 2");
    EXPECT(replica, "+OK", "REPLICAOF NO ONE");
    EXPECT(replica, "+OK", "SET key 2");
    ck_assert_ptr_null(strstr(client_ask(replica, "ROLE").bytes, "[master :0 "));
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

START_TEST(a_host_that_no_file_could_name_is_refused) {
    static const char *const hosts[] = {"", "a b", "\"a\"", "#a"};
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    for (size_t i = 0; i < UNIT_COUNT(hosts); i++) {
        redisReply *reply = redisCommand(client, "REPLICAOF %s 6379", hosts[i]);
        ck_assert_ptr_nonnull(reply);
        ck_assert_str_eq(reply->str, "ERR Invalid master host");
        freeReplyObject(reply);
    }
    EXPECT_PART(client, "[master :", "ROLE");
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("replication");
    TCase *pairs = tcase_create("pairings");
    tcase_set_timeout(pairs, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(pairs, a_replica_takes_all_slots_under_load_and_follows, 0,
                        (int)UNIT_COUNT(pairings));
    suite_add_tcase(suite, pairs);
    const TTest *tests[] = {
        a_writable_replica_begins_a_key_anew_that_has_expired,
        a_writable_replica_frees_expired_keys_of_its_own_and_leaves_others_to_the_primary,
        a_link_that_is_up_serves_all_that_was_copied,
        a_node_without_links_does_not_wake_the_replicator,
        a_replica_that_is_killed_again_and_again_never_begins_anew,
        what_a_primary_wrote_alone_is_kept_aside_when_it_becomes_a_replica,
        replicas_of_a_replica_hold_the_same,
        without_appendonly_a_restart_copies_nothing_either,
        a_node_is_not_linked_to_itself,
        nodes_that_copy_each_other_have_no_link_until_one_is_a_primary,
        a_replica_that_hears_of_a_new_link_before_the_end_of_its_own_feeds_nobody,
        a_link_that_always_breaks_is_made_less_and_less_often,
        a_primary_that_hangs_is_noticed_and_gone_on_with,
        a_link_that_is_cut_again_and_again_goes_on_where_it_was,
        a_replica_whose_first_sync_broke_off_can_be_given_another_primary,
        a_replica_refuses_a_promotion_until_its_sync_has_finished,
        a_replica_that_crashed_during_its_sync_is_not_promoted_empty,
        a_server_that_stopped_during_its_sync_says_so_and_starts_without_the_marker,
        a_replica_that_is_promoted_before_its_copy_is_on_disk_brings_it_there,
        a_replica_in_the_middle_of_a_sync_counts_for_nothing_and_loses_nothing,
        who_follows_a_replica_that_was_promoted_in_the_middle_of_a_sync_copies_all,
        a_replica_promoted_during_a_sync_from_an_empty_primary_can_follow_again,
        a_replica_tells_its_lag_in_bytes_and_in_ms,
        a_primary_that_cannot_save_its_data_gets_replicas,
        a_replica_of_a_replica_begins_behind_a_single_write,
        expired_keys_are_hidden_by_a_replica_and_nothing_is_evicted,
        a_primary_that_speaks_other_versions_is_left_with_a_word_about_them,
        a_primary_is_found_by_its_name_and_looked_for_again_until_it_has_one,
        a_replica_with_the_password_is_let_in_and_the_other_is_not,
        a_host_that_no_file_could_name_is_refused,
    };
    TCase *workers = tcase_create("workers");
    tcase_set_timeout(workers, UNIT_TIMEOUT_SECONDS);
    for (size_t i = 0; i < UNIT_COUNT(tests); i++) {
        tcase_add_loop_test(workers, tests[i], SERVER_WORKER_OPTIONS_FROM,
                            (int)UNIT_COUNT(server_worker_options));
    }
    suite_add_tcase(suite, workers);
    return unit_run(suite);
}
