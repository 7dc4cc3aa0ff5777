/* Records of transactions over shards outlive restarts, copies and failovers, and their pins keep
 * keys and slots where they are. DEBUG RECORD makes the records. Their names are no ids, so no
 * decider ends them. */
#include "tests/integration/faces.h"

#define OPTIONS "--workers 3 --appendonly yes --enable-debug-command yes"
#define SLOT_B "3300" /* of the key "b", at the first shard */
#define RECORDS "[[:3300 p1 commands] [:7365 d1 shards]]"
#define PINNED "-ERR Slot " SLOT_B " is locked by a cross-shard transaction. Try again"
#define HOLDS_FIELD "tarn_move_holds:"
#define COMMAND_BYTES 160

/* Checks the whole reply to a command. */
static void expect_reply(const struct server *node, const char *wanted, const char *command) {
    const struct reply_text got = node_ask(node, command);
    ck_assert_msg(strcmp(got.bytes, wanted) == 0, "%s: got '%s', not '%s'", command, got.bytes,
                  wanted);
}

/* Sends the words with the other node's id behind them. */
static struct reply_text ask_about(const struct server *node, const char *words,
                                   const struct server *other) {
    char command[COMMAND_BYTES];
    snprintf(command, sizeof(command), "%s %.40s", words, node_id(other).bytes);
    return node_ask(node, command);
}

/* Gives the node the records of RECORDS. */
static void put_records(const struct server *node) {
    node_expect_soon(node, "+OK", "DEBUG RECORD " SLOT_B " p1 commands");
    expect_reply(node, "+OK", "DEBUG RECORD 7365 d1 shards");
}

/* Checks what `tarn-snapshot records` prints for the node's folder. */
static void expect_in_snapshot(const struct server *node, const char *wanted) {
    const char *program = getenv("TARN_SERVER");
    char command[2048];
    char output[1024];
    ck_assert_ptr_nonnull(program);
    snprintf(command, sizeof(command), "%.*s/tarn-snapshot records %s",
             (int)(strrchr(program, '/') - program), program, node->folder);
    FILE *pipe = popen(command, "r"); // NOLINT
    ck_assert_ptr_nonnull(pipe);
    output[fread(output, 1, sizeof(output) - 1, pipe)] = '\0';
    ck_assert_int_eq(pclose(pipe), 0);
    ck_assert_str_eq(output, wanted);
}

START_TEST(records_outlive_restarts_reloads_and_flushes_but_no_reset) {
    struct server node = face_start(OPTIONS);
    faces_form(&node, 1, 1);
    put_records(&node);
    server_kill(&node);
    node_restart(&node, OPTIONS);
    expect_reply(&node, RECORDS, "DEBUG RECORD");
    expect_reply(&node, "+OK", "DEBUG RELOAD");
    expect_reply(&node, "+OK", "SAVE");
    expect_in_snapshot(&node, "slot=3300 field=\"p1\" value=\"commands\"\n"
                              "slot=7365 field=\"d1\" value=\"shards\"\n");
    server_kill(&node);
    node_restart(&node, OPTIONS);
    expect_reply(&node, RECORDS, "DEBUG RECORD");
    node_expect_soon(&node, PINNED, "CLUSTER DELSLOTS " SLOT_B);

    node_expect_soon(&node, "+OK", "DEBUG RECORD " SLOT_B " p1");
    expect_reply(&node, "+OK", "DEBUG RELOAD NOSAVE");
    node_expect_soon(&node, "+OK", "SET b 1");
    expect_reply(&node, "+OK", "FLUSHALL");
    expect_reply(&node, "[[:7365 d1 shards]]", "DEBUG RECORD");
    node_expect_soon(&node, "last slot of a shard cannot be removed", "CLUSTER FLUSHSLOTS");
    expect_reply(&node, "+OK", "CLUSTER RESET");
    server_kill(&node);
    node_restart(&node, OPTIONS);
    expect_reply(&node, "[]", "DEBUG RECORD");
    nodes_stop(&node, 1);
}
END_TEST

START_TEST(a_new_node_drops_the_records_that_came_with_its_data) {
    struct server node = face_start(OPTIONS);
    faces_form(&node, 1, 1);
    expect_reply(&node, "+OK", "SET b 1");
    put_records(&node);
    server_kill(&node);
    char command[UNIT_FOLDER_BYTES + COMMAND_BYTES];
    snprintf(command, sizeof(command), "rm -r %s/cluster", node.folder);
    ck_assert_int_eq(system(command), 0); // NOLINT
    node_restart(&node, OPTIONS);
    node_expect_soon(&node, "[]", "DEBUG RECORD");
    expect_reply(&node, ":1", "DBSIZE");
    nodes_stop(&node, 1);
}
END_TEST

START_TEST(replicas_get_the_records_of_their_shard_and_no_others) {
    struct server nodes[3];
    faces_start(nodes, 3, OPTIONS);
    faces_form(nodes, 2, 1);
    node_meet(&nodes[0], &nodes[2]);
    nodes_expect_voters(nodes, 3);
    put_records(&nodes[0]);
    node_expect_soon(&nodes[1], RECORDS, "DEBUG RECORD");
    node_expect_soon(&nodes[2], "+OK", "DEBUG RECORD 9 d9 foreign");
    ck_assert_str_eq(ask_about(&nodes[2], "CLUSTER REPLICATE", &nodes[0]).bytes, "+OK");
    node_expect_soon(&nodes[2], RECORDS, "DEBUG RECORD");

    ck_assert_str_eq(node_ask(&nodes[1], "CLUSTER FAILOVER").bytes, "+OK");
    node_expect_soon(&nodes[1], PINNED, "CLUSTER DELSLOTS " SLOT_B);
    node_expect_soon(&nodes[1], "+OK", "DEBUG RECORD " SLOT_B " p1");
    node_expect_soon(&nodes[0], "[[:7365 d1 shards]]", "DEBUG RECORD");
    node_expect_soon(&nodes[2], "[[:7365 d1 shards]]", "DEBUG RECORD");
    nodes_stop(nodes, 3);
}
END_TEST

START_TEST(a_former_primary_takes_back_changes_of_records_that_its_successor_lacks) {
    struct server nodes[3];
    faces_start(nodes, 3, OPTIONS);
    faces_form(nodes, 3, 1);
    nodes_expect_voters(nodes, 3);
    put_records(&nodes[0]);
    node_expect_soon(&nodes[1], RECORDS, "DEBUG RECORD");
    expect_reply(&nodes[1], "+OK", "SAVE");
    server_kill(&nodes[1]);
    server_kill(&nodes[2]);
    expect_reply(&nodes[0], "+OK", "DEBUG RECORD " SLOT_B " p1");
    expect_reply(&nodes[0], "+OK", "DEBUG RECORD 9000 p2 lost");
    server_kill(&nodes[0]);
    node_restart(&nodes[1], OPTIONS);
    node_restart(&nodes[2], OPTIONS);
    /* The cluster may elect the node first, so repeat the command until a primary refuses it. */
    node_expect_soon(&nodes[1], "FAILOVER to a replica", "CLUSTER FAILOVER TAKEOVER");
    node_expect_soon(&nodes[1], "role:master", "INFO replication");
    node_restart(&nodes[0], OPTIONS);
    node_expect_soon(&nodes[0], RECORDS, "DEBUG RECORD");
    node_expect_soon(&nodes[0], "tarn_divergences:0\r", "INFO replication");
    nodes_stop(nodes, 3);
}
END_TEST

START_TEST(nothing_deletes_an_expired_key_of_a_pinned_slot) {
    struct server node = face_start(OPTIONS);
    faces_form(&node, 1, 1);
    expect_reply(&node, "+OK", "DEBUG SET-ACTIVE-EXPIRE 0");
    expect_reply(&node, "+OK", "SET b 1 PX 1");
    expect_reply(&node, "+OK", "SET c 1 PX 1");
    put_records(&node);
    expect_reply(&node, "+OK", "DEBUG SET-ACTIVE-EXPIRE 1");
    node_expect_soon(&node, "expired_keys:1\r", "INFO stats");
    expect_reply(&node, "[0 []]", "SCAN 0 COUNT 100000");
    expect_reply(&node, "b", "RANDOMKEY");
    expect_reply(&node, ":1", "CLUSTER COUNTKEYSINSLOT " SLOT_B);
    expect_reply(&node, "+OK", "DEBUG RECORD " SLOT_B " p1");
    node_expect_soon(&node, "expired_keys:2\r", "INFO stats");
    nodes_stop(&node, 1);
}
END_TEST

/* How many holds of writes have ended at the source. */
static long holds_of(const struct server *source) {
    redisContext *client = server_connect(source);
    redisReply *info = redisCommand(client, "INFO everything");
    const char *field = strstr(info->str, HOLDS_FIELD);
    ck_assert_ptr_nonnull(field);
    const long count = strtol(field + strlen(HOLDS_FIELD), NULL, 10);
    freeReplyObject(info);
    redisFree(client);
    return count;
}

/* Begins a move, and returns when its first hold has ended. A move that waits for nothing has
 * committed by then. */
static void move_and_await_hold(const struct server *source, const char *words,
                                const struct server *target) {
    const long before = holds_of(source);
    ck_assert_str_eq(ask_about(source, words, target).bytes, "+OK");
    eventually_int(holds_of(source), !=, before);
}

START_TEST(a_move_waits_for_pins_and_the_last_one_for_decisions) {
    struct server nodes[3];
    faces_start(nodes, 3, OPTIONS);
    faces_form(nodes, 3, 2);
    expect_reply(&nodes[0], "+OK", "SET b 1");
    put_records(&nodes[0]);
    ck_assert_str_eq(ask_about(&nodes[0], "CLUSTER SETSLOT " SLOT_B " NODE", &nodes[1]).bytes,
                     PINNED);
    ck_assert_str_eq(ask_about(&nodes[0], "CLUSTER SETSLOT " SLOT_B " MIGRATING", &nodes[1]).bytes,
                     PINNED);

    move_and_await_hold(&nodes[0], "CLUSTER MIGRATESLOTS SLOTSRANGE 1 8191 NODE", &nodes[1]);
    node_expect_soon(&nodes[0], ":1", "CLUSTER COUNTKEYSINSLOT " SLOT_B);
    expect_reply(&nodes[0], "+OK", "DEBUG RECORD " SLOT_B " p1");
    node_expect_soon(&nodes[0], "-MOVED", "GET b");
    expect_reply(&nodes[1], "1", "GET b");
    expect_reply(&nodes[0], "[[:7365 d1 shards]]", "DEBUG RECORD");
    expect_reply(&nodes[1], "[]", "DEBUG RECORD");

    move_and_await_hold(&nodes[0], "CLUSTER MIGRATESLOTS SLOTSRANGE 0 0 NODE", &nodes[1]);
    expect_reply(&nodes[0], "nil", "GET k596"); /* of slot 0 */
    expect_reply(&nodes[0], "+OK", "DEBUG RECORD 7365 d1");
    node_expect_soon(&nodes[1], "nil", "GET k596");
    nodes_stop(nodes, 3);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        records_outlive_restarts_reloads_and_flushes_but_no_reset,
        a_new_node_drops_the_records_that_came_with_its_data,
        replicas_get_the_records_of_their_shard_and_no_others,
        a_former_primary_takes_back_changes_of_records_that_its_successor_lacks,
        nothing_deletes_an_expired_key_of_a_pinned_slot,
        a_move_waits_for_pins_and_the_last_one_for_decisions,
    };
    return unit_run(unit_suite("records", tests, UNIT_COUNT(tests)));
}
