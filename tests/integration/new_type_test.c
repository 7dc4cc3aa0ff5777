/* A type that is added by the recipe goes wherever data goes. The servers have the example type of
 * tests/unit/core/store/roll.h, whose entries and image records are escaped. */
#include "tests/integration/move_load.h"
#include "tests/integration/replicas.h"
#include "tests/integration/test_servers.h"

#include <sysexits.h>

#define OPTIONS "--enable-debug-command yes --appendonly yes"
/* A busy machine is not to cause a failover. */
#define CLUSTER "--cluster-enabled yes --cluster-node-timeout 10000"

/* tarn-server itself, which does not know rolls. */
static const char *plain_program;

/* A pack, a large roll that fits one record, and one that is cut in pieces. */
static void make_rolls(redisContext *client) {
    expect_soon(client, ":3", "ROLL.PUSH {t}pack 3");
    EXPECT(client, ":20", "ROLL.PUSH {t}large 20");
    EXPECT(client, ":3000", "ROLL.PUSH {t}huge 3000");
    EXPECT(client, ":1", "PEXPIREAT {t}pack 4000000000001");
    EXPECT(client, ":1", "PEXPIREAT {t}huge 4000000000002");
}

/* Effects on rolls: a pack becomes large, a large one grows, and payloads make copies. */
static void change_rolls(redisContext *client) {
    EXPECT(client, ":1", "COPY {t}pack {t}grown");
    EXPECT(client, ":13", "ROLL.PUSH {t}grown 10");
    EXPECT(client, ":3005", "ROLL.PUSH {t}huge 5");
    EXPECT(client, ":1", "COPY {t}large {t}copy");
    EXPECT(client, "+OK", "RENAME {t}copy {t}renamed");
}

static void expect_rolls(const struct server *server, const struct reply_text *digest) {
    redisContext *client = server_connect(server);
    expect_soon(client, digest->bytes, "DEBUG DIGEST");
    expect_soon(client, "+roll", "TYPE {t}pack");
    EXPECT(client, "array", "OBJECT ENCODING {t}pack");
    EXPECT(client, "leaves", "OBJECT ENCODING {t}grown");
    EXPECT(client, ":4000000000002", "PEXPIRETIME {t}huge");
    EXPECT_PART(client, "WRONGTYPE", "GET {t}pack");
    EXPECT_PART(client, "WRONGTYPE", "HGET {t}pack field");
    EXPECT_PART(client, "WRONGTYPE", "HLEN {t}large");
    redisFree(client);
}

START_TEST(rolls_reach_a_replica_and_come_back_from_snapshot_and_log) {
    struct server primary = server_start(OPTIONS, NULL);
    struct server replica = server_start(OPTIONS, NULL);
    redisContext *client = server_connect(&primary);
    redisContext *follower = server_connect(&replica);
    make_rolls(client);
    EXPECT(client, "+OK", "SAVE");
    follow(follower, primary.port);
    expect_same(client, follower);
    change_rolls(client);
    expect_same(client, follower);
    ck_assert_int_eq(info(client, "sync_full"), 1);
    const struct reply_text digest = client_ask(client, "DEBUG DIGEST");
    expect_rolls(&replica, &digest);
    redisFree(follower);
    redisFree(client);
    server_stop(&replica);

    server_kill(&primary);
    server_restart(&primary, OPTIONS, NULL);
    expect_rolls(&primary, &digest);
    server_stop(&primary);
}
END_TEST

START_TEST(rolls_move_with_their_slot_and_stand_in_the_target_s_log) {
    struct server nodes[2] = {server_start(OPTIONS, CLUSTER, NULL),
                              server_start(OPTIONS, CLUSTER, NULL)};
    nodes_meet(nodes, 2);
    redisContext *client = server_connect(&nodes[0]);
    EXPECT(client, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    node_expect_soon(&nodes[1], "cluster_state:ok", "CLUSTER INFO");
    make_rolls(client);
    change_rolls(client);
    const struct reply_text digest = client_ask(client, "DEBUG DIGEST");
    redisFree(client);

    const struct reply_text id = move_begin(&nodes[1], MOVE_SLOT " " MOVE_SLOT);
    move_expect_end(&nodes[1], &id, "completed");
    expect_rolls(&nodes[1], &digest);

    server_kill(&nodes[1]);
    server_restart(&nodes[1], OPTIONS, CLUSTER, NULL);
    node_expect_soon(&nodes[1], digest.bytes, "DEBUG DIGEST");
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(server_without_the_type_refuses_the_snapshot_and_says_why) {
    struct server server = server_start(OPTIONS, NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, ":3", "ROLL.PUSH pack 3");
    EXPECT(client, "+OK", "SAVE");
    redisFree(client);
    server_kill(&server);

    const pid_t pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        char port[16];
        snprintf(port, sizeof(port), "%d", server.port);
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (chdir(server.folder) == 0) {
            execl(plain_program, plain_program, "--port", port, "--appendonly", "yes", "--logfile",
                  "server.log", (char *)NULL);
        }
        _exit(127);
    }
    int status = 0;
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    ck_assert(WIFEXITED(status));
    ck_assert_int_eq(WEXITSTATUS(status), EX_SOFTWARE);
    server_expect_log(&server,
                      "kind 5 of type 30: the data is corrupt or was written by a newer version");
    server_remove_folder(server.folder);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        rolls_reach_a_replica_and_come_back_from_snapshot_and_log,
        rolls_move_with_their_slot_and_stand_in_the_target_s_log,
        server_without_the_type_refuses_the_snapshot_and_says_why,
    };
    plain_program = test_server_choose("roll_server");
    return unit_run(unit_suite("new type", tests, UNIT_COUNT(tests)));
}
