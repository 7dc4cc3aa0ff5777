/* A slot moves between real nodes by the classic way: SETSLOT, MIGRATE, ASK; clients find every key
 * at any time. */
#include "tests/integration/collections.h"
#include "tests/integration/injection.h"
#include "tests/integration/nodes.h"
#include "tests/integration/replicas.h"

#define COMMAND_BYTES 256
#define ID_DIGITS 40

/* The slot of all keys here. */
#define SLOT "15891"
#define MOVED "-MOVED " SLOT " 127.0.0.1:%d"
#define ASK "-ASK " SLOT " 127.0.0.1:%d"
#define TRY_AGAIN "-TRYAGAIN Multiple keys request during rehashing of slot"

/* Owner of all slots, the node that one of them goes to, and a replica of that. */
struct move {
    struct server nodes[3];
    redisContext *source;
    redisContext *target;
    struct reply_text source_id;
    struct reply_text target_id;
};

#define EXPECT_FORMAT(client, command, ...)                                                        \
    do {                                                                                           \
        char wanted_[COMMAND_BYTES];                                                               \
        snprintf(wanted_, sizeof(wanted_), __VA_ARGS__);                                           \
        EXPECT((client), wanted_, (command));                                                      \
    } while (0)

static void set_slot(redisContext *client, const char *what, const struct reply_text *id) {
    char command[COMMAND_BYTES];
    snprintf(command, sizeof(command), "CLUSTER SETSLOT " SLOT " %s %.*s", what, ID_DIGITS,
             id == NULL ? "" : id->bytes);
    EXPECT(client, "+OK", command);
}

static struct move move_begin(int i, size_t count) {
    struct move move;
    char options[COMMAND_BYTES];
    snprintf(options, sizeof(options), "%s --enable-debug-command yes", server_worker_options[i]);
    nodes_start_with(move.nodes, count, options);
    nodes_meet(move.nodes, count);
    move.source = server_connect(&move.nodes[0]);
    move.target = server_connect(&move.nodes[1]);
    EXPECT(move.source, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    barrier_cluster(move.nodes, count);
    move.source_id = node_id(&move.nodes[0]);
    move.target_id = node_id(&move.nodes[1]);
    EXPECT(move.source, ":" SLOT, "CLUSTER KEYSLOT {t}");
    EXPECT(move.source, "+OK", "MSET {t}a 1 {t}b 2");
    return move;
}

static void open_slot(struct move *move) {
    set_slot(move->target, "IMPORTING", &move->source_id);
    set_slot(move->source, "MIGRATING", &move->target_id);
}

static void move_end(struct move *move, size_t count) {
    redisFree(move->source);
    redisFree(move->target);
    nodes_stop(move->nodes, count);
}

static void migrate(struct move *move, const char *key, const char *answer) {
    char command[COMMAND_BYTES];
    snprintf(command, sizeof(command), "MIGRATE 127.0.0.1 %d %s 0 60000", move->nodes[1].port, key);
    EXPECT(move->source, answer, command);
}

START_TEST(clients_find_each_key_while_its_slot_moves) {
    struct move move = move_begin(_i, 2);
    int source = move.nodes[0].port;
    int target = move.nodes[1].port;
    EXPECT_FORMAT(move.target, "GET {t}a", MOVED, source);
    open_slot(&move);
    EXPECT_PART(move.source, "[" SLOT "->-", "CLUSTER NODES");
    EXPECT_PART(move.target, "[" SLOT "-<-", "CLUSTER NODES");
    /* What is here is served here, the rest is asked for there. */
    EXPECT(move.source, "1", "GET {t}a");
    EXPECT(move.source, "[1 2]", "MGET {t}a {t}b");
    EXPECT_FORMAT(move.source, "GET {t}new", ASK, target);
    EXPECT_FORMAT(move.source, "SET {t}new 1", ASK, target);
    EXPECT(move.source, TRY_AGAIN, "MGET {t}a {t}new");
    EXPECT(move.source, "nil", "GET {other}");
    /* There only who was sent, and once. */
    EXPECT_FORMAT(move.target, "GET {t}a", MOVED, source);
    EXPECT(move.target, "+OK", "ASKING");
    EXPECT(move.target, "+OK", "SET {t}new 3");
    EXPECT_FORMAT(move.target, "GET {t}new", MOVED, source);
    EXPECT(move.target, "+OK", "ASKING");
    EXPECT(move.target, TRY_AGAIN, "MGET {t}a {t}new");
    EXPECT(move.target, "+OK", "ASKING");
    EXPECT(move.target, "+OK", "MULTI");
    EXPECT(move.target, "+QUEUED", "INCR {t}new");
    EXPECT(move.target, "[:4]", "EXEC");
    migrate(&move, "{t}a", "+OK");
    EXPECT_FORMAT(move.source, "GET {t}a", ASK, target);
    EXPECT(move.source, TRY_AGAIN, "MGET {t}a {t}b");
    EXPECT(move.target, "+OK", "ASKING");
    EXPECT(move.target, "[1 4]", "MGET {t}a {t}new");
    EXPECT(move.source, ":1", "PEXPIREAT {t}b 4000000000000");
    EXPECT(move.target, "+OK", "CLIENT PAUSE 50 WRITE"); /* The time on the way does not count. */
    migrate(&move, "{t}b", "+OK");
    migrate(&move, "{t}b", "+NOKEY");
    EXPECT(move.source, ":0", "CLUSTER COUNTKEYSINSLOT " SLOT);
    set_slot(move.target, "NODE", &move.target_id);
    set_slot(move.source, "NODE", &move.target_id);
    EXPECT_FORMAT(move.source, "GET {t}a", MOVED, target);
    EXPECT(move.target, "[1 2 4]", "MGET {t}a {t}b {t}new");
    EXPECT(move.target, ":4000000000000", "PEXPIRETIME {t}b");
    move_end(&move, 2);
}
END_TEST

/* Waits there for a key that has not come yet, as the last one of so many. */
static redisContext *wait_at_target(const struct move *move, const char *command, int waiting) {
    redisContext *client = server_connect(&move->nodes[1]);
    EXPECT(client, "+OK", "ASKING");
    client_send(client, command);
    expect_waiting(move->target, waiting);
    return client;
}

START_TEST(lists_sets_and_sorted_sets_move_and_serve_who_waits_for_them) {
    struct move move = move_begin(_i, 2);
    collections_fill(move.source);
    struct reply_text digest = client_ask(move.source, "DEBUG DIGEST");
    EXPECT(move.source, ":2", "RPUSH {t}jobs 1 2");
    EXPECT(move.source, ":2", "ZADD {t}due 1.5 a 2 b");
    redisContext *left = server_connect(&move.nodes[0]);
    client_send(left, "BLPOP {t}missing {t}none 0");
    redisContext *also_left = server_connect(&move.nodes[0]);
    client_send(also_left, "BZPOPMIN {t}missing 0");
    expect_waiting(move.source, 2);
    open_slot(&move);
    EXPECT_FORMAT(move.source, "BLPOP {t}new 0", ASK, move.nodes[1].port);
    redisContext *first = wait_at_target(&move, "BLPOP {t}jobs 0", 1);
    redisContext *second = wait_at_target(&move, "BRPOP {t}jobs 0", 2);
    redisContext *third = wait_at_target(&move, "BZMPOP 0 1 {t}due MIN COUNT 5", 3);
    EXPECT(move.target, "+OK", "ASKING");
    EXPECT(move.target, TRY_AGAIN, "BLMOVE {t}jobs {t}done LEFT RIGHT 0");
    redisReply *reply = redisCommand(move.source,
                                     "MIGRATE 127.0.0.1 %d %s 0 60000 KEYS {t}a {t}b {t}jobs "
                                     "{t}due " COLLECTION_KEYS,
                                     move.nodes[1].port, "");
    ck_assert_str_eq(reply->str, "OK");
    freeReplyObject(reply);
    EXPECT_NEXT(first, "[{t}jobs 1]");
    EXPECT_NEXT(second, "[{t}jobs 2]");
    EXPECT_NEXT(third, "[{t}due [[a 1.5] [b 2]]]");
    expect_quiet(left);
    set_slot(move.target, "NODE", &move.target_id);
    char moved[COMMAND_BYTES];
    snprintf(moved, sizeof(moved), MOVED, move.nodes[1].port);
    EXPECT_NEXT(left, moved);
    EXPECT_NEXT(also_left, moved);
    EXPECT(move.target, digest.bytes, "DEBUG DIGEST");
    redisContext *const clients[] = {left, also_left, first, second, third};
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        redisFree(clients[i]);
    }
    move_end(&move, 2);
}
END_TEST

/* It is not told that the group has gone: a client would make it anew. */
START_TEST(reader_of_a_group_is_sent_after_its_stream) {
    struct move move = move_begin(_i, 2);
    static const char read[] = "XREADGROUP GROUP g c BLOCK 0 STREAMS {t}s >";
    EXPECT(move.source, "+OK", "XGROUP CREATE {t}s g $ MKSTREAM");
    redisContext *reader = server_connect(&move.nodes[0]);
    client_send(reader, read);
    expect_waiting(move.source, 1);
    open_slot(&move);
    migrate(&move, "{t}s", "+OK");
    char ask[COMMAND_BYTES];
    snprintf(ask, sizeof(ask), ASK, move.nodes[1].port);
    EXPECT_NEXT(reader, ask);
    redisFree(reader);
    reader = wait_at_target(&move, read, 1);
    EXPECT(move.target, "+OK", "ASKING");
    EXPECT(move.target, "1-1", "XADD {t}s 1-1 a b");
    EXPECT_NEXT(reader, "[[{t}s [[1-1 [a b]]]]]");
    redisFree(reader);
    move_end(&move, 2);
}
END_TEST

START_TEST(a_move_is_taken_back) {
    struct move move = move_begin(_i, 2);
    open_slot(&move);
    EXPECT_FORMAT(move.source, "GET {t}new", ASK, move.nodes[1].port);
    set_slot(move.source, "STABLE", NULL);
    set_slot(move.target, "STABLE", NULL);
    EXPECT(move.source, "nil", "GET {t}new");
    EXPECT(move.target, "+OK", "ASKING");
    EXPECT_FORMAT(move.target, "GET {t}new", MOVED, move.nodes[0].port);
    move_end(&move, 2);
}
END_TEST

START_TEST(keys_go_only_where_their_slot_goes) {
    struct move move = move_begin(_i, 2);
    char answer[COMMAND_BYTES];
    snprintf(answer, sizeof(answer),
             "-ERR Target instance replied with error: MOVED " SLOT " 127.0.0.1:%d",
             move.nodes[0].port);
    migrate(&move, "{t}a", answer);
    EXPECT(move.source, "1", "GET {t}a");
    char command[COMMAND_BYTES];
    snprintf(command, sizeof(command), "CLUSTER SETSLOT " SLOT " NODE %.*s", ID_DIGITS,
             move.target_id.bytes);
    EXPECT(move.source,
           "-ERR Can't assign hashslot " SLOT " to a different node while I still hold "
           "keys for this hash slot.",
           command);
    redisReply *reply = redisCommand(move.source, "MIGRATE 127.0.0.1 %d %s 0 60000 KEYS {t}a other",
                                     move.nodes[1].port, "");
    ck_assert_str_eq(reply->str, "CROSSSLOT Keys in request don't hash to the same slot");
    freeReplyObject(reply);
    move_end(&move, 2);
}
END_TEST

START_TEST(replicas_of_both_sides_follow) {
    struct move move = move_begin(_i, 3);
    char command[COMMAND_BYTES];
    snprintf(command, sizeof(command), "CLUSTER REPLICATE %.*s", ID_DIGITS, move.target_id.bytes);
    redisContext *replica = server_connect(&move.nodes[2]);
    EXPECT(replica, "+OK", command);
    expect_soon(replica, "+OK", "READONLY");
    open_slot(&move);
    migrate(&move, "{t}a", "+OK");
    migrate(&move, "{t}b", "+OK");
    set_slot(move.target, "NODE", &move.target_id);
    expect_soon(replica, "[1 2]", "MGET {t}a {t}b");
    redisFree(replica);
    move_end(&move, 3);
}
END_TEST

/* Clients go on with what has moved, and what has not, where the target was replaced. */
START_TEST(a_move_goes_on_with_the_replica_that_takes_over_from_the_target) {
    struct move move = move_begin(_i, 3);
    char command[COMMAND_BYTES];
    snprintf(command, sizeof(command), "CLUSTER REPLICATE %.*s", ID_DIGITS, move.target_id.bytes);
    redisContext *replica = server_connect(&move.nodes[2]);
    EXPECT(replica, "+OK", command);
    open_slot(&move);
    migrate(&move, "{t}a", "+OK");
    EXPECT(replica, "+OK", "CLUSTER FAILOVER");
    snprintf(command, sizeof(command), ASK, move.nodes[2].port);
    expect_soon(move.source, command, "SET {t}a 3");
    EXPECT(replica, "+OK", "ASKING");
    EXPECT(replica, "+OK", "SET {t}a 3");
    snprintf(command, sizeof(command), "MIGRATE 127.0.0.1 %d {t}b 0 60000", move.nodes[2].port);
    EXPECT(move.source, "+OK", command);
    struct reply_text successor = node_id(&move.nodes[2]);
    set_slot(replica, "NODE", &successor);
    EXPECT(replica, "[3 2]", "MGET {t}a {t}b");
    redisFree(replica);
    move_end(&move, 3);
}
END_TEST

/* As in redis-server; redis-cli tells it of the slot's new owner all the same. */
START_TEST(a_primary_that_gives_its_last_slot_away_replicates_the_new_owner) {
    struct move move = move_begin(_i, 2);
    EXPECT(move.source, "+OK", "CONFIG SET cluster-require-full-coverage no");
    EXPECT(move.target, "+OK", "CONFIG SET cluster-require-full-coverage no");
    EXPECT(move.source, "+OK", "CLUSTER DELSLOTSRANGE 0 15890 15892 16383");
    open_slot(&move);
    migrate(&move, "{t}a", "+OK");
    migrate(&move, "{t}b", "+OK");
    set_slot(move.target, "NODE", &move.target_id);
    set_slot(move.source, "NODE", &move.target_id);
    node_expect_soon(&move.nodes[0], "myself,slave", "CLUSTER NODES");
    set_slot(move.source, "NODE", &move.target_id);
    EXPECT(move.source, "-ERR Please use SETSLOT only with masters.",
           "CLUSTER SETSLOT " SLOT " STABLE");
    expect_soon(move.source, "+OK", "READONLY");
    expect_soon(move.source, "[1 2]", "MGET {t}a {t}b");
    move_end(&move, 2);
}
END_TEST

/* Finds the node's only divergence file of the slot. The caller frees the result. */
static glob_t find_slot_file(const struct server *node) {
    char pattern[128];
    glob_t found;
    snprintf(pattern, sizeof(pattern), "%s/divergence/slot-" SLOT "-*.aof", node->folder);
    ck_assert_int_eq(glob(pattern, 0, NULL, &found), 0);
    ck_assert_uint_eq(found.gl_pathc, 1);
    return found;
}

static void remove_slot_file(const struct server *node) {
    glob_t found = find_slot_file(node);
    ck_assert_int_eq(unlink(found.gl_pathv[0]), 0);
    globfree(&found);
}

/* What the file holds is said to the node. */
static void say_file(const struct server *from, const struct server *to) {
    glob_t found = find_slot_file(from);
    FILE *file = fopen(found.gl_pathv[0], "r");
    ck_assert_ptr_nonnull(file);
    static char bytes[256 * 1024];
    size_t length = fread(bytes, 1, sizeof(bytes), file);
    ck_assert(length > 0 && length < sizeof(bytes));
    fclose(file);
    globfree(&found);
    redisContext *client = server_connect(to);
    ck_assert_int_eq(send(client->fd, bytes, length, MSG_NOSIGNAL), (ssize_t)length);
    for (int i = 0; i < 3; i++) {
        EXPECT_NEXT(client, "+OK");
    }
    redisFree(client);
}

START_TEST(keys_of_a_slot_that_is_lost_are_kept_in_a_file) {
    struct move move = move_begin(_i, 2);
    ck_assert_str_eq(client_ask_with(move.source, "SET {t}large", 100000).bytes, "+OK");
    EXPECT(move.source, ":1", "PEXPIREAT {t}b 4000000000000");
    EXPECT(move.source, "+OK", "SET elsewhere 1");
    open_slot(&move);
    /* Nothing has moved, and the target says that all has. */
    set_slot(move.target, "NODE", &move.target_id);
    expect_soon(move.source, ":1", "DBSIZE");
    server_expect_log(&move.nodes[0],
                      "3 keys that had not been migrated were saved to divergence/slot-" SLOT);
    node_expect_soon(&move.nodes[0], "tarn_divergences:1\r\n", "INFO replication");
    EXPECT(move.target, "nil", "GET {t}a");
    say_file(&move.nodes[0], &move.nodes[1]);
    EXPECT(move.target, "[1 2]", "MGET {t}a {t}b");
    EXPECT(move.target, ":4000000000000", "PEXPIRETIME {t}b");
    EXPECT(move.target, ":100000", "STRLEN {t}large");
    move_end(&move, 2);
}
END_TEST

START_TEST(keys_of_a_slot_that_was_nobodys_in_between_are_kept_in_a_file) {
    struct move move = move_begin(_i, 2);
    EXPECT(move.source, "+OK", "CLUSTER DELSLOTS " SLOT);
    EXPECT(move.source, ":2", "DBSIZE");
    EXPECT_PART(move.source, "cluster_slots_assigned:16383", "CLUSTER INFO");
    node_expect_soon(&move.nodes[1], "cluster_slots_assigned:16383", "CLUSTER INFO");
    EXPECT(move.target, "+OK", "CLUSTER ADDSLOTS " SLOT);
    expect_soon(move.source, ":0", "DBSIZE");
    server_expect_log(&move.nodes[0],
                      "2 keys that had not been migrated were saved to divergence/slot-" SLOT);
    move_end(&move, 2);
}
END_TEST

START_TEST(a_slot_is_not_deleted_at_a_node_that_does_not_own_it) {
    struct move move = move_begin(_i, 2);
    char notice[COMMAND_BYTES];
    snprintf(notice, sizeof(notice), "Slot " SLOT " belongs to node %.*s at 127.0.0.1:%d",
             ID_DIGITS, move.source_id.bytes, move.nodes[0].port);
    EXPECT(move.target, "+OK", "CLUSTER DELSLOTS " SLOT);
    server_expect_log(&move.nodes[1], notice);
    EXPECT(move.target, "+OK", "CLUSTER DELSLOTSRANGE " SLOT " 16383");
    /* A node without keys of the slot cannot take the slot over. */
    EXPECT(move.target, "+OK", "MULTI");
    EXPECT(move.target, "+QUEUED", "CLUSTER DELSLOTS " SLOT);
    EXPECT(move.target, "+QUEUED", "CLUSTER ADDSLOTS " SLOT);
    EXPECT(move.target, "[+OK -ERR Slot " SLOT " is already busy]", "EXEC");
    EXPECT_PART(move.source, "cluster_slots_assigned:16384", "CLUSTER INFO");
    EXPECT(move.source, "+OK", "CLUSTER DELSLOTS " SLOT);
    node_expect_soon(&move.nodes[1], "cluster_slots_assigned:16383", "CLUSTER INFO");
    node_expect_soon(&move.nodes[1], "cluster_stats_messages_ping_received:", "CLUSTER INFO");
    move_end(&move, 2);
}
END_TEST

/* Kills the source, and assigns one of its slots to the target. */
static void take_over_from_dead_source(struct move *move, const char *slot) {
    char deletion[COMMAND_BYTES];
    char addition[COMMAND_BYTES];
    snprintf(deletion, sizeof(deletion), "CLUSTER DELSLOTS %s", slot);
    snprintf(addition, sizeof(addition), "CLUSTER ADDSLOTS %s", slot);
    char part[COMMAND_BYTES];
    snprintf(part, sizeof(part), "%.*s 127.0.0.1:%d@%d master,fail", ID_DIGITS,
             move->source_id.bytes, move->nodes[0].port, move->nodes[0].port + 10000);
    nodes_expect_voters(move->nodes, 3);
    server_kill(&move->nodes[0]);
    node_expect_soon(&move->nodes[1], part, "CLUSTER NODES");
    /* What CLUSTER NODES tells may be ahead of the map. */
    for (struct patience patience = PATIENCE;;) {
        client_ask(move->target, deletion);
        const struct reply_text reply = client_ask(move->target, addition);
        if (strcmp(reply.bytes, "+OK") == 0) {
            break;
        }
        patience_wait(&patience, "CLUSTER ADDSLOTS: %s", reply.bytes);
    }
}

START_TEST(keys_of_a_slot_that_was_taken_over_are_kept_in_a_file) {
    struct move move = move_begin(_i, 3);
    char command[COMMAND_BYTES];
    take_over_from_dead_source(&move, SLOT);
    node_restart(&move.nodes[0], server_worker_options[_i]);
    redisFree(move.source);
    move.source = server_connect(&move.nodes[0]);
    expect_soon(move.source, ":0", "DBSIZE");
    server_expect_log(&move.nodes[0],
                      "2 keys that had not been migrated were saved to divergence/slot-" SLOT);
    snprintf(command, sizeof(command), MOVED, move.nodes[1].port);
    expect_soon(move.source, command, "GET {t}a");
    move_end(&move, 3);
}
END_TEST

/* Puts a file in the place of the node's divergence directory, and returns its path. */
static void block_divergence(const struct server *node, char path[COMMAND_BYTES]) {
    snprintf(path, COMMAND_BYTES, "%s/divergence", node->folder);
    FILE *obstacle = fopen(path, "w");
    ck_assert_ptr_nonnull(obstacle);
    fclose(obstacle);
}

/* Gives the slot to the target while a file blocks the source's divergence directory. */
static void strand_keys(struct move *move) {
    char path[COMMAND_BYTES];
    block_divergence(&move->nodes[0], path);
    EXPECT(move->source, "+OK", "SET elsewhere 1");
    open_slot(move);
    set_slot(move->target, "NODE", &move->target_id);
    server_expect_log(&move->nodes[0], "Its remaining keys stay in memory");
    EXPECT(move->source, ":3", "DBSIZE");
    ck_assert_int_eq(unlink(path), 0);
}

/* Waits until the node has saved, deleted and reported the keys of strand_keys(). */
static void expect_keys_saved(const struct server *node) {
    server_expect_log(node,
                      "2 keys that had not been migrated were saved to divergence/slot-" SLOT);
    node_expect_soon(node, ":1", "DBSIZE");
    node_expect_soon(node, "tarn_divergences:1\r\n", "INFO replication");
}

START_TEST(keys_of_a_lost_slot_are_saved_after_a_restart) {
    struct move move = move_begin(_i, 2);
    strand_keys(&move);
    server_kill(&move.nodes[0]);
    node_restart(&move.nodes[0], server_worker_options[_i]);
    expect_keys_saved(&move.nodes[0]);
    move_end(&move, 2);
}
END_TEST

/* Makes the third node a replica of the source, which has three keys, and promotes it. */
static void replace_source(const struct move *move) {
    char command[COMMAND_BYTES];
    snprintf(command, sizeof(command), "CLUSTER REPLICATE %.*s", ID_DIGITS, move->source_id.bytes);
    node_expect_soon(&move->nodes[2], "+OK", command);
    node_expect_soon(&move->nodes[2], ":3", "DBSIZE");
    node_expect_soon(&move->nodes[2], "+OK", "CLUSTER FAILOVER");
    node_expect_soon(&move->nodes[2], "role:master", "INFO replication");
}

START_TEST(keys_of_a_lost_slot_are_saved_after_a_failover) {
    struct move move = move_begin(_i, 3);
    strand_keys(&move);
    replace_source(&move);
    expect_keys_saved(&move.nodes[2]);
    node_expect_soon(&move.nodes[0], ":1", "DBSIZE");
    move_end(&move, 3);
}
END_TEST

START_TEST(keys_of_a_slot_that_was_unassigned_during_a_failover_are_saved) {
    struct move move = move_begin(_i, 3);
    EXPECT(move.source, "+OK", "SET elsewhere 1");
    EXPECT(move.source, "+OK", "CLUSTER DELSLOTS " SLOT);
    replace_source(&move);
    expect_soon(move.target, "+OK", "CLUSTER ADDSLOTS " SLOT);
    expect_keys_saved(&move.nodes[2]);
    move_end(&move, 3);
}
END_TEST

/* The hung sync delays the cleanup until the slot is migrating back. A single round cannot take
 * all keys, so a later one could find the new key. */
START_TEST(the_cleanup_of_a_lost_slot_spares_keys_that_are_imported_later) {
    injection_begin();
    struct move move = move_begin(_i, 2);
    struct injection *faults = injection_of(&move.nodes[0]);
    snprintf(faults->path_part, sizeof(faults->path_part), "/divergence/slot-");
    faults->calls[INJECTION_SYNC].stall = true;
    EXPECT(move.source, "+OK", "DEBUG POPULATE 10000 {t}old");
    open_slot(&move);
    set_slot(move.target, "NODE", &move.target_id);
    eventually_int(faults->calls[INJECTION_SYNC].waiting, >=, 1);
    set_slot(move.source, "IMPORTING", &move.target_id);
    EXPECT(move.source, "+OK", "ASKING");
    EXPECT(move.source, "+OK", "SET {t}new 1");
    injection_heal_disk(&move.nodes[0]);
    server_expect_log(&move.nodes[0], "were saved to divergence/slot-" SLOT);
    EXPECT(move.source, "+OK", "ASKING");
    EXPECT(move.source, "1", "GET {t}new");
    EXPECT(move.source, ":10003", "DBSIZE");
    move_end(&move, 2);
}
END_TEST

/* Abandons a migration that has left three of the slot's four keys on the target. */
static void abandon_import(struct move *move) {
    EXPECT(move->source, "+OK", "MSET {t}c 3 {t}d 4");
    open_slot(move);
    migrate(move, "{t}a", "+OK");
    migrate(move, "{t}b", "+OK");
    migrate(move, "{t}c", "+OK");
    set_slot(move->source, "STABLE", NULL);
    set_slot(move->target, "STABLE", NULL);
}

/* Starts an atomic migration of the slot to this node. */
static void import_slot(const struct server *node) {
    redisContext *client = server_connect(node);
    eventually_int(client_ask(client, "CLUSTER MIGRATION IMPORT " SLOT " " SLOT).bytes[0], !=, '-');
    redisFree(client);
}

/* Migrates the empty slot 0 to the client's node. */
static void import_slot_0(redisContext *client) {
    eventually_int(client_ask(client, "CLUSTER MIGRATION IMPORT 0 0").bytes[0], !=, '-');
    expect_soon(client, "nil", "GET {06S}");
}

/* Checks that the migration ends, and that the holder's file restores the three stray keys. */
static void expect_rescue(const struct server *holder, const struct server *owner) {
    node_expect_soon(owner, "[nil 4]", "MGET {t}a {t}d");
    server_expect_log(holder, "3 keys that had not been migrated were saved");
    node_expect_soon(holder, "tarn_divergences:1\r\n", "INFO replication");
    say_file(holder, owner);
    node_expect_soon(owner, "[1 2 3 4]", "MGET {t}a {t}b {t}c {t}d");
    eventually(!server_has(holder, "cluster/stray-keys"));
}

/* Makes the node's rescue hang while it writes its file. */
static struct cold_disk_calls *hang_rescue(const struct server *node) {
    struct injection *faults = injection_of(node);
    snprintf(faults->path_part, sizeof(faults->path_part), "/divergence/slot-");
    faults->calls[INJECTION_WRITE].stall = true;
    return &faults->calls[INJECTION_WRITE];
}

/* The slot migrates to the node that has the stray keys, or to a third node. */
START_TEST(an_atomic_migration_saves_the_keys_of_an_abandoned_one) {
    for (int owner = 1; owner <= 2; owner++) {
        struct move move = move_begin(_i, 3);
        abandon_import(&move);
        import_slot(&move.nodes[owner]);
        expect_rescue(&move.nodes[1], &move.nodes[owner]);
        ck_assert_int_eq(info(move.source, "tarn_divergences"), 0);
        move_end(&move, 3);
    }
}
END_TEST

/* Starts a migration to a target that cannot save its stray keys, and makes sure that it ends. */
static void fail_to_import(const struct move *move) {
    import_slot(&move->nodes[1]);
    node_expect_soon(&move->nodes[1], "cannot save its stray keys", "CLUSTER MIGRATION STATUS ALL");
    client_ask(move->target, "CLUSTER MIGRATION CANCEL ALL");
}

/* The target's migration fails, but that of a third node does not depend on the stray keys. */
START_TEST(stray_keys_stay_until_they_can_be_saved) {
    struct move move = move_begin(_i, 3);
    char path[COMMAND_BYTES];
    block_divergence(&move.nodes[1], path);
    abandon_import(&move);
    fail_to_import(&move);
    import_slot(&move.nodes[2]);
    node_expect_soon(&move.nodes[2], "[nil 4]", "MGET {t}a {t}d");
    /* The source deletes its copy only after the deletion of the stray keys would have been due. */
    expect_soon(move.source, "+0000000000000000000000000000000000000000", "DEBUG DIGEST");
    ck_assert_int_eq(unlink(path), 0);
    expect_rescue(&move.nodes[1], &move.nodes[2]);
    move_end(&move, 3);
}
END_TEST

START_TEST(a_drained_node_keeps_its_role_until_its_stray_keys_are_saved) {
    struct move move = move_begin(_i, 3);
    char path[COMMAND_BYTES];
    char command[COMMAND_BYTES];
    block_divergence(&move.nodes[1], path);
    import_slot_0(move.target);
    abandon_import(&move);
    import_slot(&move.nodes[2]);
    node_expect_soon(&move.nodes[2], "[nil 4]", "MGET {t}a {t}d");
    import_slot_0(move.source);
    expect_soon(move.target, ":0", "DBSIZE");
    snprintf(command, sizeof(command), "CLUSTER REPLICATE %.*s", ID_DIGITS, move.source_id.bytes);
    node_expect_soon(&move.nodes[1], "has stray keys that are not saved", command);
    EXPECT_PART(move.target, "has stray keys that are not saved", "CLUSTER RESET");
    ck_assert_int_eq(unlink(path), 0);
    expect_rescue(&move.nodes[1], &move.nodes[2]);
    EXPECT(move.target, "+OK", command);
    move_end(&move, 3);
}
END_TEST

START_TEST(a_repeated_migration_succeeds_once_the_target_can_save_its_stray_keys) {
    struct move move = move_begin(_i, 2);
    char path[COMMAND_BYTES];
    block_divergence(&move.nodes[1], path);
    abandon_import(&move);
    fail_to_import(&move);
    ck_assert_int_eq(unlink(path), 0);
    import_slot(&move.nodes[1]);
    expect_rescue(&move.nodes[1], &move.nodes[1]);
    move_end(&move, 2);
}
END_TEST

/* The slot is already hidden when the replica receives its keys. */
START_TEST(a_new_replica_saves_the_stray_keys_that_its_primary_could_not_save) {
    struct move move = move_begin(_i, 3);
    char command[COMMAND_BYTES];
    block_divergence(&move.nodes[1], command);
    abandon_import(&move);
    fail_to_import(&move);
    snprintf(command, sizeof(command), "CLUSTER REPLICATE %.*s", ID_DIGITS, move.target_id.bytes);
    node_expect_soon(&move.nodes[2], "+OK", command);
    eventually(server_has(&move.nodes[2], "cluster/stray-keys"));
    node_expect_soon(&move.nodes[2], "+OK", "CLUSTER FAILOVER");
    expect_rescue(&move.nodes[2], &move.nodes[0]);
    move_end(&move, 3);
}
END_TEST

/* After the restart, the topology cannot tell the stray keys from a partial import. */
START_TEST(a_target_serves_during_a_rescue_and_repeats_it_after_a_crash) {
    injection_begin();
    struct move move = move_begin(_i, 2);
    struct cold_disk_calls *writes = hang_rescue(&move.nodes[1]);
    abandon_import(&move);
    eventually(server_has(&move.nodes[1], "cluster/stray-keys"));
    import_slot(&move.nodes[1]);
    eventually_int(writes->waiting, >=, 1);
    EXPECT(move.target, "+PONG", "PING");
    EXPECT(move.source, "4", "GET {t}d");
    server_kill(&move.nodes[1]);
    injection_heal_disk(&move.nodes[1]);
    remove_slot_file(&move.nodes[1]);
    node_restart(&move.nodes[1], server_worker_options[_i]);
    expect_rescue(&move.nodes[1], &move.nodes[1]);
    move_end(&move, 2);
}
END_TEST

/* The replica joins after the import, so it knows the stray keys only from its full sync. */
START_TEST(a_replica_that_replaces_the_target_repeats_its_rescue) {
    injection_begin();
    struct move move = move_begin(_i, 3);
    abandon_import(&move);
    char command[COMMAND_BYTES];
    snprintf(command, sizeof(command), "CLUSTER REPLICATE %.*s", ID_DIGITS, move.target_id.bytes);
    node_expect_soon(&move.nodes[2], "+OK", command);
    eventually(server_has(&move.nodes[2], "cluster/stray-keys"));
    struct cold_disk_calls *writes = hang_rescue(&move.nodes[1]);
    import_slot(&move.nodes[1]);
    eventually_int(writes->waiting, >=, 1);
    node_expect_soon(&move.nodes[2], "+OK", "CLUSTER FAILOVER");
    expect_rescue(&move.nodes[2], &move.nodes[2]);
    injection_heal_disk(&move.nodes[1]);
    move_end(&move, 3);
}
END_TEST

/* The node has no marker file, and gets both changes of the topology after its restart. The slot's
 * earlier migration away from it is still listed, but does not account for its keys. */
START_TEST(a_node_saves_its_keys_of_a_slot_that_was_taken_over_and_migrated_while_it_was_down) {
    struct move move = move_begin(_i, 3);
    /* Without another slot, the target would become a replica after the second migration. */
    import_slot_0(move.target);
    for (int node = 1; node >= 0; node--) {
        import_slot(&move.nodes[node]);
        node_expect_soon(&move.nodes[node], "[1 2]", "MGET {t}a {t}b");
    }
    barrier_cluster(move.nodes, 3);
    take_over_from_dead_source(&move, SLOT);
    import_slot(&move.nodes[2]);
    node_expect_soon(&move.nodes[2], "connected " SLOT "\n", "CLUSTER NODES");
    node_restart(&move.nodes[0], server_worker_options[_i]);
    server_expect_log(&move.nodes[0], "2 keys that had not been migrated were saved");
    move_end(&move, 3);
}
END_TEST

START_TEST(an_unsharded_database_is_saved_if_its_slot_was_taken_over_and_migrated) {
    struct move move = move_begin(_i, 3);
    EXPECT(move.source, "+OK", "CLIENT CAPA databases");
    EXPECT(move.source, "+OK", "SELECT 1");
    EXPECT(move.source, "+OK", "DEBUG POPULATE 500");
    take_over_from_dead_source(&move, "16383");
    redisContext *client = server_connect(&move.nodes[2]);
    eventually_int(client_ask(client, "CLUSTER MIGRATION IMPORT 16383 16383").bytes[0], !=, '-');
    node_expect_soon(&move.nodes[2], "completed", "CLUSTER MIGRATION STATUS ALL");
    node_restart(&move.nodes[0], server_worker_options[_i]);
    server_expect_log(
        &move.nodes[0],
        "500 keys that had not been migrated were saved to divergence/slot-16383-db1");
    redisFree(client);
    move_end(&move, 3);
}
END_TEST

/* After the change, the keys belong to slot 16383 instead of the slot that was being imported. */
START_TEST(the_stray_keys_of_a_database_that_becomes_unsharded_are_saved) {
    struct move move = move_begin(_i, 2);
    EXPECT(move.source, "+OK", "CLUSTER SET-SHARDED-DATABASES 0,1");
    EXPECT(move.target, "+OK", "CONFIG SET cluster-allow-replica-migration no");
    import_slot_0(move.target);
    import_slot_0(move.source);
    set_slot(move.target, "IMPORTING", &move.source_id);
    EXPECT(move.target, "+OK", "SELECT 1");
    EXPECT(move.target, "+OK", "ASKING");
    EXPECT(move.target, "+OK", "SET {t}stray 1");
    set_slot(move.target, "STABLE", NULL);
    expect_soon(move.source, "+OK", "CLUSTER SET-SHARDED-DATABASES 0");
    server_expect_log(&move.nodes[1],
                      "1 keys that had not been migrated were saved to divergence/slot-16383-db1");
    move_end(&move, 2);
}
END_TEST

/* The node learns of both changes at once, and already hides slot 16383 at that time. It must not
 * take the database's keys for copies that a migration has left. */
START_TEST(a_node_saves_a_database_that_was_taken_over_and_unsharded_while_it_was_down) {
    struct move move = move_begin(_i, 3);
    EXPECT(move.source, "+OK", "CLUSTER SET-SHARDED-DATABASES 0,1");
    EXPECT(move.source, "+OK", "SELECT 1");
    EXPECT(move.source, "+OK", "SET {t}stray 1");
    barrier_cluster(move.nodes, 3);
    eventually_int(client_ask(move.target, "CLUSTER MIGRATION IMPORT 0 15890 15892 16383").bytes[0],
                   !=, '-');
    node_expect_soon(&move.nodes[1], "completed", "CLUSTER MIGRATION STATUS ALL");
    barrier_cluster(move.nodes, 3);
    take_over_from_dead_source(&move, SLOT);
    expect_soon(move.target, "+OK", "CLUSTER SET-SHARDED-DATABASES 0");
    node_restart(&move.nodes[0], server_worker_options[_i]);
    server_expect_log(&move.nodes[0],
                      "1 keys that had not been migrated were saved to divergence/slot-16383-db1");
    move_end(&move, 3);
}
END_TEST

/* The shard has lost all its slots, and neither of its nodes can save the keys. A promoted replica
 * may normally be reset with its keys, but these exist in no other shard. */
START_TEST(a_promoted_replica_with_stray_keys_is_not_reset) {
    struct move move = move_begin(_i, 3);
    char command[COMMAND_BYTES];
    node_expect_soon(&move.nodes[2], "+OK", "CONFIG SET cluster-allow-replica-migration no");
    snprintf(command, sizeof(command), "CLUSTER REPLICATE %.*s", ID_DIGITS, move.source_id.bytes);
    node_expect_soon(&move.nodes[2], "+OK", command);
    node_expect_soon(&move.nodes[2], "db0:keys=2", "INFO keyspace");
    block_divergence(&move.nodes[0], command);
    snprintf(command, sizeof(command), "%s/divergence", move.nodes[2].folder);
    ck_assert_int_eq(rmdir(command), 0);
    block_divergence(&move.nodes[2], command);
    EXPECT(move.source, "+OK", "CLUSTER DELSLOTSRANGE 0 16383");
    expect_soon(move.target, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    barrier_cluster(move.nodes, 3);
    node_expect_soon(&move.nodes[2], "+OK", "CLUSTER FAILOVER");
    node_expect_soon(&move.nodes[2], "myself,master", "CLUSTER NODES");
    redisContext *client = server_connect(&move.nodes[2]);
    EXPECT_PART(client, "master nodes containing keys", "CLUSTER RESET");
    expect_soon(client, "+OK", "FLUSHALL");
    EXPECT(client, "+OK", "CLUSTER RESET");
    redisFree(client);
    move_end(&move, 3);
}
END_TEST

/* The target crashes with a partial import, which it cannot complete because its syncs hang. */
START_TEST(a_partial_import_is_not_saved_after_a_crash) {
    injection_begin();
    struct move move = move_begin(_i, 2);
    struct injection *faults = injection_of(&move.nodes[1]);
    snprintf(faults->path_part, sizeof(faults->path_part), "/log/");
    faults->calls[INJECTION_SYNC].stall = true;
    import_slot(&move.nodes[1]);
    eventually_int(info(move.target, "rdb_changes_since_last_save"), >=, 2);
    eventually_int(faults->calls[INJECTION_SYNC].waiting, >=, 1);
    EXPECT(move.source, "1", "GET {t}a");
    server_kill(&move.nodes[1]);
    injection_heal_disk(&move.nodes[1]);
    node_restart(&move.nodes[1], server_worker_options[_i]);
    node_expect_soon(&move.nodes[1], "[1 2]", "MGET {t}a {t}b");
    ck_assert(!server_has(&move.nodes[1], "divergence"));
    move_end(&move, 2);
}
END_TEST

START_TEST(an_atomic_migration_saves_the_keys_of_a_failed_cleanup) {
    struct move move = move_begin(_i, 2);
    strand_keys(&move);
    ck_assert_int_ne(client_ask(move.source, "CLUSTER MIGRATION IMPORT " SLOT " " SLOT).bytes[0],
                     '-');
    server_expect_log(&move.nodes[0], "2 keys that had not been migrated were saved");
    expect_soon(move.source, "nil", "GET {t}a");
    move_end(&move, 2);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        clients_find_each_key_while_its_slot_moves,
        lists_sets_and_sorted_sets_move_and_serve_who_waits_for_them,
        reader_of_a_group_is_sent_after_its_stream,
        a_move_is_taken_back,
        keys_go_only_where_their_slot_goes,
        replicas_of_both_sides_follow,
        a_move_goes_on_with_the_replica_that_takes_over_from_the_target,
        a_primary_that_gives_its_last_slot_away_replicates_the_new_owner,
        keys_of_a_slot_that_is_lost_are_kept_in_a_file,
        keys_of_a_slot_that_was_nobodys_in_between_are_kept_in_a_file,
        a_slot_is_not_deleted_at_a_node_that_does_not_own_it,
        keys_of_a_slot_that_was_taken_over_are_kept_in_a_file,
        keys_of_a_lost_slot_are_saved_after_a_restart,
        keys_of_a_lost_slot_are_saved_after_a_failover,
        keys_of_a_slot_that_was_unassigned_during_a_failover_are_saved,
        the_cleanup_of_a_lost_slot_spares_keys_that_are_imported_later,
        an_atomic_migration_saves_the_keys_of_an_abandoned_one,
        stray_keys_stay_until_they_can_be_saved,
        a_target_serves_during_a_rescue_and_repeats_it_after_a_crash,
        a_replica_that_replaces_the_target_repeats_its_rescue,
        a_node_saves_its_keys_of_a_slot_that_was_taken_over_and_migrated_while_it_was_down,
        a_new_replica_saves_the_stray_keys_that_its_primary_could_not_save,
        an_unsharded_database_is_saved_if_its_slot_was_taken_over_and_migrated,
        a_partial_import_is_not_saved_after_a_crash,
        a_repeated_migration_succeeds_once_the_target_can_save_its_stray_keys,
        the_stray_keys_of_a_database_that_becomes_unsharded_are_saved,
        a_node_saves_a_database_that_was_taken_over_and_unsharded_while_it_was_down,
        a_drained_node_keeps_its_role_until_its_stray_keys_are_saved,
        a_promoted_replica_with_stray_keys_is_not_reset,
        an_atomic_migration_saves_the_keys_of_a_failed_cleanup,
    };
    return unit_run(server_suite("moving", tests, UNIT_COUNT(tests)));
}
