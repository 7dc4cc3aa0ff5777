/* Replication links as clients see them: CLIENT LIST and KILL, and what INFO counts of them. */
#include "tests/integration/replicas.h"

struct pair {
    struct server primary;
    struct server second;
    redisContext *client;
    redisContext *replica;
};

static struct pair pair_start(const char *workers) {
    struct pair pair = {
        .primary =
            server_start(workers, "--appendonly no", "--save", "--enable-debug-command yes", NULL),
        .second = server_start("--save", "--enable-debug-command yes", NULL),
    };
    pair.client = server_connect(&pair.primary);
    pair.replica = server_connect(&pair.second);
    follow(pair.replica, pair.primary.port);
    wait_for_link(pair.replica, true);
    return pair;
}

static void pair_stop(struct pair *pair) {
    redisFree(pair->client);
    redisFree(pair->replica);
    server_stop(&pair->second);
    server_stop(&pair->primary);
}

/* The value behind name= in a line of CLIENT LIST. */
static void line_value(const char *line, const char *name, char *value, size_t size) {
    char wanted[32];
    snprintf(wanted, sizeof(wanted), "%s=", name);
    const char *found = strstr(line, wanted);
    ck_assert_msg(found != NULL, "%s has no %s", line, name);
    found += strlen(wanted);
    snprintf(value, size, "%.*s", (int)strcspn(found, " \n"), found);
}

/* It was killed, and came back where it was. */
static void expect_return(struct pair *pair, long long links) {
    eventually_int(info(pair->client, "sync_partial_ok"), >=, links);
    wait_for_link(pair->replica, true);
    ck_assert_int_eq(info(pair->client, "sync_full"), 1);
    EXPECT(pair->client, "+OK", "SET behind 1");
    expect_same(pair->client, pair->replica);
}

START_TEST(links_are_listed_and_killed_as_clients) {
    struct pair pair = pair_start(server_worker_options[_i]);
    char command[128];
    char value[96];
    struct reply_text line = client_ask(pair.client, "CLIENT LIST TYPE replica");
    ck_assert_msg(strstr(line.bytes, " flags=S ") != NULL, "%s", line.bytes);
    ck_assert_msg(strstr(line.bytes, " cmd=replconf user=default ") != NULL, "%s", line.bytes);
    ck_assert_ptr_eq(strchr(line.bytes, '\n'), line.bytes + line.length - 1);
    line_value(line.bytes, "addr", value, sizeof(value));
    snprintf(command, sizeof(command), "CLIENT KILL ADDR %s", value);
    EXPECT(pair.client, ":1", command);
    expect_return(&pair, 1);
    /* The link is gone for the very next command. */
    EXPECT(pair.client, "+OK", "MULTI");
    EXPECT(pair.client, "+QUEUED", "CLIENT KILL TYPE slave");
    EXPECT(pair.client, "+QUEUED", "CLIENT KILL TYPE slave");
    EXPECT(pair.client, "[:1 :0]", "EXEC");
    expect_return(&pair, 2);
    line = client_ask(pair.replica, "CLIENT LIST TYPE master");
    ck_assert_msg(strstr(line.bytes, " flags=M ") != NULL, "%s", line.bytes);
    ck_assert_msg(strstr(line.bytes, " user=(superuser) ") != NULL, "%s", line.bytes);
    line_value(line.bytes, "id", value, sizeof(value));
    snprintf(command, sizeof(command), "CLIENT LIST ID %s", value);
    EXPECT_PART(pair.replica, " flags=M ", command);
    snprintf(command, sizeof(command), "CLIENT KILL ID %s", value);
    EXPECT(pair.replica, ":1", command);
    expect_return(&pair, 3);
    EXPECT(pair.replica, ":0", command);
    EXPECT(pair.replica, ":1", "CLIENT KILL TYPE master");
    expect_return(&pair, 4);
    EXPECT(pair.client, ":0", "CLIENT KILL TYPE master");
    EXPECT(pair.replica, ":0", "CLIENT KILL TYPE replica");
    pair_stop(&pair);
}
END_TEST

/* The replica receives the write during a transaction, and cannot apply it before that ends. */
START_TEST(the_offset_of_a_replica_counts_only_writes_that_clients_can_read) {
    struct pair pair = pair_start(server_worker_options[_i]);
    EXPECT(pair.replica, "+OK", "MULTI");
    EXPECT(pair.replica, "+QUEUED", "DEBUG SLEEP 0.2");
    EXPECT(pair.replica, "+QUEUED", "ROLE");
    EXPECT(pair.replica, "+QUEUED", "EXISTS late");
    client_send(pair.replica, "EXEC");
    server_sleep_ms(50);
    EXPECT(pair.client, "+OK", "SET late 1");
    const long long written = info(pair.client, "master_repl_offset");
    redisReply *reply = NULL;
    ck_assert_int_eq(redisGetReply(pair.replica, (void **)&reply), REDIS_OK);
    const long long reported = reply->element[1]->element[4]->integer;
    ck_assert(reported < written || reply->element[2]->integer == 1);
    freeReplyObject(reply);
    expect_same(pair.client, pair.replica);
    pair_stop(&pair);
}
END_TEST

START_TEST(links_are_counted_as_redis_counts_them) {
    struct pair pair = pair_start(server_worker_options[_i]);
    ck_assert_int_eq(info(pair.client, "connected_clients"), 1);
    ck_assert_int_eq(info(pair.replica, "connected_clients"), 2);
    EXPECT(pair.replica, "+OK", "CONFIG RESETSTAT");
    EXPECT(pair.client, "+OK", "CONFIG RESETSTAT");
    EXPECT(pair.client, "+OK", "DEBUG POPULATE 1000 key 1000");
    expect_same(pair.client, pair.replica);
    ck_assert_int_gt(info(pair.client, "total_net_repl_output_bytes"), 1000 * 1000);
    ck_assert_int_gt(info(pair.client, "total_net_output_bytes"), 1000 * 1000);
    ck_assert_int_eq(info(pair.client, "total_net_repl_input_bytes"), 0);
    ck_assert_int_gt(info(pair.replica, "total_net_repl_input_bytes"), 1000 * 1000);
    ck_assert_int_gt(info(pair.replica, "total_net_input_bytes"), 1000 * 1000);
    ck_assert_int_eq(info(pair.replica, "total_net_repl_output_bytes"), 0);
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 10);
         info(pair.client, "instantaneous_output_repl_kbps") == 0 ||
         info(pair.replica, "instantaneous_input_repl_kbps") == 0;) {
        EXPECT(pair.client, "+OK", "DEBUG POPULATE 100 more 1000");
        EXPECT(pair.client, "+OK", "FLUSHALL");
        patience_wait(&patience, "a replication rate stays 0");
    }
    pair_stop(&pair);
}
END_TEST

static void write_much(redisContext *client) {
    EXPECT(client, "+OK", "DEBUG POPULATE 100 {key} 10000");
    EXPECT(client, "+OK", "FLUSHALL");
}

/* The sockets take some MB before a link has to hold anything for good. */
START_TEST(memory_of_links_is_told) {
    struct pair pair = pair_start(server_worker_options[_i]);
    server_pause(&pair.second);
    for (int i = 0; info(pair.client, "mem_replication_backlog") < 1000 * 1000 ||
                    info(pair.client, "mem_clients_slaves") == 0;
         i++) {
        write_much(pair.client);
        ck_assert_int_lt(i, 1000);
    }
    redisReply *told = info_read(pair.client);
    ck_assert_int_eq(info_field(told, "mem_total_replication_buffers"),
                     info_field(told, "mem_replication_backlog") +
                         info_field(told, "mem_clients_slaves"));
    freeReplyObject(told);
    struct reply_text stats = client_ask(pair.client, "MEMORY STATS");
    for (int i = 0; strstr(stats.bytes, "clients.slaves :0") != NULL; i++) {
        write_much(pair.client);
        ck_assert_int_lt(i, 1000);
        stats = client_ask(pair.client, "MEMORY STATS");
    }
    ck_assert_ptr_null(strstr(stats.bytes, "replication.backlog :0"));
    ck_assert_ptr_nonnull(strstr(stats.bytes, "clients.slaves :"));
    server_resume(&pair.second);
    pair_stop(&pair);
}
END_TEST

/* Writes 10 MB. The writer and the other node, if any, must then keep about the default backlog. */
static void expect_short_backlogs(redisContext *writer, redisContext *other) {
    const int64_t bytes_max = (int64_t)3 * 1024 * 1024;
    for (int i = 0; i < 100; i++) {
        EXPECT(writer, "+OK", "DEBUG POPULATE 10 {key} 10000");
        EXPECT(writer, "+OK", "FLUSHALL");
        if (i == 50 && other != NULL) {
            expect_same(writer, other); /* A trim must run before the writes end. */
        }
    }
    if (other != NULL) {
        expect_same(writer, other);
        eventually_int(info(other, "mem_replication_backlog"), <, bytes_max);
    }
    eventually_int(info(writer, "mem_replication_backlog"), <, bytes_max);
}

START_TEST(the_backlog_in_memory_stays_bounded_after_a_restart_and_role_changes) {
    struct pair pair = pair_start(server_worker_options[_i]);
    EXPECT(pair.client, "+OK", "SET key value");
    expect_same(pair.client, pair.replica);
    EXPECT(pair.client, "+OK", "SAVE");
    redisFree(pair.client);
    server_kill(&pair.primary);
    EXPECT(pair.replica, "+OK", "REPLICAOF NO ONE");
    char source[64];
    snprintf(source, sizeof(source), "--replicaof 127.0.0.1 %d", pair.second.port);
    server_restart(&pair.primary, server_worker_options[_i], source,
                   "--appendonly no --enable-debug-command yes --save", NULL);
    pair.client = server_connect(&pair.primary);
    wait_for_link(pair.client, true);
    /* A full sync would replace the WAL that was opened at startup. */
    ck_assert_int_eq(info(pair.client, "tarn_syncs_of_all_slots"), 0);
    expect_short_backlogs(pair.replica, pair.client);

    EXPECT(pair.client, "+OK", "REPLICAOF NO ONE");
    follow(pair.replica, pair.primary.port);
    wait_for_link(pair.replica, true);
    EXPECT(pair.replica, "+OK", "REPLICAOF NO ONE"); /* It is now an absent replica. */
    expect_short_backlogs(pair.client, NULL);
    pair_stop(&pair);
}
END_TEST

START_TEST(the_backlog_in_memory_follows_a_lowered_repl_backlog_size) {
    struct pair pair = pair_start(_i == 0 ? "--workers 1 --repl-backlog-size 1gb"
                                          : "--workers 3 --repl-backlog-size 1gb");
    EXPECT(pair.client, "+OK", "CONFIG SET repl-backlog-size 1mb");
    expect_short_backlogs(pair.client, pair.replica);
    pair_stop(&pair);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        links_are_listed_and_killed_as_clients,
        the_offset_of_a_replica_counts_only_writes_that_clients_can_read,
        links_are_counted_as_redis_counts_them,
        memory_of_links_is_told,
        the_backlog_in_memory_stays_bounded_after_a_restart_and_role_changes,
        the_backlog_in_memory_follows_a_lowered_repl_backlog_size,
    };
    return unit_run(server_suite("integration/link_clients", tests, UNIT_COUNT(tests)));
}
