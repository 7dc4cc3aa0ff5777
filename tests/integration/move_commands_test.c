/* The commands of atomic moves, and what clients see of a slot that moves. */
#include "tests/integration/nodes.h"
#include "tests/integration/tracking.h"

#define COMMAND_BYTES 256
#define ID_DIGITS 40

/* The first node owns the slots up to 8000, with "b" in 3300 and "f" in 3168. The second one owns
 * those up to 16000. */
struct pair {
    struct server nodes[2];
    redisContext *source;
    redisContext *target;
};

static struct pair pair_begin(const char *workers) {
    struct pair pair;
    for (size_t i = 0; i < 2; i++) {
        pair.nodes[i] = server_start("--cluster-enabled yes --cluster-node-timeout 6000",
                                     "--cluster-require-full-coverage no", workers, NULL);
    }
    nodes_meet(pair.nodes, 2);
    pair.source = server_connect(&pair.nodes[0]);
    pair.target = server_connect(&pair.nodes[1]);
    EXPECT(pair.source, "+OK", "CLUSTER ADDSLOTSRANGE 0 8000");
    EXPECT(pair.target, "+OK", "CLUSTER ADDSLOTSRANGE 8001 16000");
    barrier_cluster(pair.nodes, 2);
    return pair;
}

static void pair_end(struct pair *pair) {
    redisFree(pair->source);
    redisFree(pair->target);
    nodes_stop(pair->nodes, 2);
}

/* Sends CLUSTER MIGRATESLOTS to the source, with the words and the target's id. */
static void migrate(const struct pair *pair, const char *wanted, const char *words) {
    char command[COMMAND_BYTES];
    snprintf(command, sizeof(command), "CLUSTER MIGRATESLOTS %s %.*s", words, ID_DIGITS,
             node_id(&pair->nodes[1]).bytes);
    EXPECT(pair->source, wanted, command);
}

static void expect_completed(const struct pair *pair) {
    node_expect_soon(&pair->nodes[0], "operation migrate state completed",
                     "CLUSTER MIGRATION STATUS ALL");
    node_expect_soon(&pair->nodes[1], "operation import state completed",
                     "CLUSTER MIGRATION STATUS ALL");
}

static void check_valkey_errors(const struct pair *pair) {
    static const char *const rows[][2] = {
        {"SLOTS 1 2 NODE", "-ERR syntax error"},
        {"SLOTSRANGE 1 2 TO", "-ERR syntax error"},
        {"SLOTSRANGE NODE", "-ERR No slot ranges specified"},
        {"SLOTSRANGE 1 NODE", "-ERR Invalid or out of range slot"},
        {"SLOTSRANGE 5 2 NODE", "-ERR Start slot number 5 is greater than end slot number 2."},
        {"SLOTSRANGE 1 5 3 7 NODE", "-ERR Slot range 3-7 overlaps with previous range 1-5."},
        {"SLOTSRANGE 9000 9001 NODE", "-ERR Slots are not served by this node."},
        {"SLOTSRANGE 7999 8001 NODE", "-ERR Requested slots span multiple shards"},
        {"SLOTSRANGE 16100 16101 NODE", "-ERR Slot 16100 has no node served."},
        {"SLOTSRANGE 1 2 NODE abc", "-ERR Invalid node name: abc"},
    };
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        migrate(pair, rows[i][1], rows[i][0]);
    }
    EXPECT(pair->source, "-ERR No migrations ongoing", "CLUSTER CANCELSLOTMIGRATIONS");
}

static void check_redis_errors(const struct pair *pair) {
    static const char *const rows[][2] = {
        {"IMPORT 1 2 3", "-ERR wrong number of arguments for 'cluster|migration' command"},
        {"IMPORT 5 2", "-ERR start slot number 5 is greater than end slot number 2"},
        {"IMPORT 1 5 3 7", "-ERR Slot 3 specified multiple times"},
        {"IMPORT 9000 9001", "-ERR this node is already the owner of the slot range"},
        {"IMPORT 7999 8001", "-ERR slots belong to different source nodes"},
        {"IMPORT 16100 16101", "-ERR slot has no owner: 16100"},
        {"PAUSE ALL", "-ERR unknown argument"},
        {"STATUS x", "-ERR unknown argument"},
        {"STATUS ID x", "[]"},
        {"CANCEL ID x", ":0"},
    };
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        char command[COMMAND_BYTES];
        snprintf(command, sizeof(command), "CLUSTER MIGRATION %s", rows[i][0]);
        EXPECT(pair->target, rows[i][1], command);
    }
}

/* One entry begins and cancels the move, so no slot can have moved in between. */
static void check_cancel(const struct pair *pair) {
    EXPECT(pair->target, "+OK", "MULTI");
    EXPECT(pair->target, "+QUEUED", "CLUSTER MIGRATION IMPORT 1 2 5 5 3 4 10 12");
    EXPECT(pair->target, "+QUEUED", "CLUSTER MIGRATION IMPORT 1 2");
    EXPECT(pair->target, "+QUEUED", "CLUSTER MIGRATION CANCEL ALL");
    EXPECT_PART(pair->target, " -ERR overlapping import exists for slot range: 1-2 :1]", "EXEC");
    EXPECT_PART(pair->target, "slots 1-5 10-12 source", "CLUSTER MIGRATION STATUS ALL");
    EXPECT_PART(pair->target, "state canceled", "CLUSTER MIGRATION STATUS ALL");
    node_expect_soon(&pair->nodes[0], "state cancelled", "CLUSTER GETSLOTMIGRATIONS");
    EXPECT_PART(pair->source, "slots_left :8 ", "CLUSTER GETSLOTMIGRATIONS");
}

START_TEST(the_commands_answer_as_those_of_valkey_and_redis) {
    struct pair pair = pair_begin(server_worker_options[_i]);
    check_valkey_errors(&pair);
    check_redis_errors(&pair);
    check_cancel(&pair);
    EXPECT(pair.source, "+OK", "SET b 1");
    migrate(&pair, "+OK", "SLOTSRANGE 3300 3300 NODE");
    expect_completed(&pair);
    EXPECT_PART(pair.source, "operation EXPORT slot_ranges 3300-3300", "CLUSTER GETSLOTMIGRATIONS");
    EXPECT_PART(pair.target, "state success", "CLUSTER GETSLOTMIGRATIONS");
    EXPECT(pair.target, "1", "GET b");
    pair_end(&pair);
}
END_TEST

static void expect_copy_hidden(redisContext *source) {
    EXPECT(source, ":1", "DBSIZE");
    EXPECT(source, "[f]", "KEYS *");
    EXPECT_PART(source, " [f]]", "SCAN 0 COUNT 100000");
    EXPECT(source, "f", "RANDOMKEY");
    EXPECT(source, ":0", "CLUSTER COUNTKEYSINSLOT 3300");
    EXPECT(source, "[]", "CLUSTER GETKEYSINSLOT 3300 10");
}

START_TEST(clients_of_a_slot_that_has_moved_are_told) {
    struct pair pair = pair_begin(server_worker_options[_i]);
    const struct server *node = &pair.nodes[0];
    char moved[COMMAND_BYTES];
    snprintf(moved, sizeof(moved), "-MOVED 3300 127.0.0.1:%d", pair.nodes[1].port);
    EXPECT(pair.source, "+OK", "MSET {b}1 1 {b}2 2");
    EXPECT(pair.source, "+OK", "SET f 1");
    redisContext *reader = tracking_connect(node, "CLIENT TRACKING ON");
    EXPECT(reader, "1", "GET {b}1");
    redisContext *listener = server_connect(node);
    EXPECT(listener, "[ssubscribe b :1]", "SSUBSCRIBE b");
    redisContext *watcher = server_connect(node);
    EXPECT(watcher, "+OK", "WATCH {b}missing");
    redisContext *blocked = server_connect(node);
    client_send(blocked, "BLPOP {b}list 0");
    node_expect_soon(node, "blocked_clients:1\r\n", "INFO clients");

    migrate(&pair, "+OK", "SLOTSRANGE 3300 3300 NODE");
    expect_completed(&pair);
    expect_copy_hidden(pair.source);
    EXPECT_NEXT(blocked, moved);
    EXPECT_NEXT(listener, "[sunsubscribe b :0]");
    EXPECT_NEXT(reader, ">[invalidate [{b}1]]");
    EXPECT(watcher, "+OK", "MULTI");
    EXPECT(watcher, "+QUEUED", "SET f 2");
    EXPECT(watcher, "nil", "EXEC");
    node_expect_soon(node, "db0:keys=1,", "INFO keyspace");
    expect_no_invalidation(reader);
    redisFree(reader);
    redisFree(listener);
    redisFree(watcher);
    redisFree(blocked);
    pair_end(&pair);
}
END_TEST

/* The source's copy stays for a second. A key of it that the target has deleted must stay gone. */
START_TEST(a_slot_that_comes_back_by_hand_has_none_of_its_old_keys) {
    struct pair pair = pair_begin(server_worker_options[_i]);
    char command[COMMAND_BYTES];
    EXPECT(pair.source, "+OK", "SET b 1");
    migrate(&pair, "+OK", "SLOTSRANGE 3300 3300 NODE");
    expect_completed(&pair);
    EXPECT(pair.target, ":1", "DEL b");
    snprintf(command, sizeof(command), "CLUSTER SETSLOT 3300 IMPORTING %.*s", ID_DIGITS,
             node_id(&pair.nodes[1]).bytes);
    EXPECT(pair.source, "+OK", command);
    EXPECT(pair.source, "+OK", "ASKING");
    EXPECT(pair.source, "nil", "GET b");
    pair_end(&pair);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_commands_answer_as_those_of_valkey_and_redis,
        clients_of_a_slot_that_has_moved_are_told,
        a_slot_that_comes_back_by_hand_has_none_of_its_old_keys,
    };
    return unit_run(server_suite("move_commands", tests, UNIT_COUNT(tests)));
}
