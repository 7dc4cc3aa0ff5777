/* What a change of the node's role does to a snapshot under way, and to the log for replicas. */
#include "tests/integration/replicas.h"

#define ATTEMPTS_MAX 50

/* Returns when the snapshot of a BGSAVE is being written, or has ended. */
static void await_snapshot(const struct server *server, redisContext *client) {
    for (struct patience patience = PATIENCE_BUSY;
         !server_has_temporary(server) && info(client, "rdb_bgsave_in_progress") == 1;) {
        patience_wait(&patience, "the save neither writes a file nor ends");
    }
}

/* A snapshot may end before the promotion comes. The test tries again then. */
START_TEST(a_save_outlasts_a_promotion) {
    struct server server = server_start("--enable-debug-command yes --save", NULL);
    redisContext *client = server_connect(&server);
    const int closed_port = server_free_port();
    EXPECT(client, "+OK", "DEBUG POPULATE 20000 key 500");
    for (int i = 0; server_log_count(&server, "Restarting the snapshot") == 0; i++) {
        ck_assert_int_lt(i, ATTEMPTS_MAX);
        follow(client, closed_port);
        EXPECT(client, "+Background saving started", "BGSAVE");
        await_snapshot(&server, client);
        EXPECT(client, "+OK", "REPLICAOF NO ONE");
        expect_info(client, "rdb_bgsave_in_progress", 0);
        ck_assert_uint_eq(server_log_count(&server, "Background saving error"), 0);
    }
    EXPECT(client, "+OK", "SET later 1");
    redisFree(client);
    server_kill(&server);
    server_restart(&server, "--save", NULL);
    client = server_connect(&server);
    EXPECT(client, ":20001", "DBSIZE");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The former log was trimmed at a position that the new log has not reached. */
START_TEST(the_trim_of_a_former_log_does_not_shorten_the_backlog) {
    struct server one = server_start("--save", NULL);
    struct server two = server_start("--save", NULL);
    redisContext *primary = server_connect(&one);
    redisContext *replica = server_connect(&two);
    ck_assert_str_eq(client_ask_with(replica, "SET large", 100000).bytes, "+OK");
    EXPECT(replica, "+OK", "SAVE");
    follow(replica, one.port);
    wait_for_link(replica, true);
    EXPECT(primary, "+OK", "SET first 1");
    EXPECT(primary, ":1", "WAIT 1 0");
    const long long behind_base = info(primary, "master_repl_offset");
    EXPECT(primary, "+OK", "SET second 1");
    EXPECT(primary, ":1", "WAIT 1 0");
    EXPECT(replica, "+OK", "REPLICAOF NO ONE");
    EXPECT(replica, "+OK", "SET third 1");
    ck_assert_int_le(info(replica, "repl_backlog_first_byte_offset"), behind_base + 1);
    redisFree(primary);
    redisFree(replica);
    server_stop(&two);
    server_stop(&one);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_save_outlasts_a_promotion,
        the_trim_of_a_former_log_does_not_shorten_the_backlog,
    };
    return unit_run(unit_suite("role_change", tests, UNIT_COUNT(tests)));
}
