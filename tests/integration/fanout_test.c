/* Commands for all shards or all nodes at the standalone port. The cluster has three shards, with
 * the keys "b", "c" and "a". Node 3 is a replica of the first shard, node 4 one of the second, and
 * the third shard has none. All checks share the cluster, so their order matters. */
#include "tests/integration/faces.h"
#include "tests/integration/injection.h"

#include <sys/stat.h>

#define NODES 5
#define SHARDS 3
#define KEYS 300
#define ONE_SHA "e0e1f9fabfc9d4800c877a703b823ac0578ff8db" /* of "return 1" */

/* Asserts that the reply has the part. */
static void expect_part(struct reply_text got, const char *part) {
    ck_assert_msg(strstr(got.bytes, part) != NULL, "got '%s', without '%s'", got.bytes, part);
}

/* Expects the part in an INFO reply. INFO leaves out a shard that answers late, and says so. Only
 * such a reply is asked for again. */
static void expect_keyspace(redisContext *client, const char *part, const char *command) {
    struct reply_text got = client_ask(client, command);
    for (struct patience patience = PATIENCE_WITH(.timeout_ms = 18000);
         strstr(got.bytes, part) == NULL && strstr(got.bytes, "shards are missing") != NULL;) {
        patience_wait(&patience, "got '%s', without '%s'", got.bytes, part);
        got = client_ask(client, command);
    }
    expect_part(got, part);
}

/* Asks a node at its own port, with the id of another node behind the words. */
static struct reply_text ask_about(const struct server *node, const char *words,
                                   const struct server *other) {
    char command[160];
    snprintf(command, sizeof(command), "%s %.40s", words, node_id(other).bytes);
    return node_ask(node, command);
}

/* Expects each node to answer with the part at its own port. */
static void expect_everywhere(const struct server *nodes, const char *part, const char *command) {
    for (size_t i = 0; i < NODES; i++) {
        expect_part(node_ask(&nodes[i], command), part);
    }
}

/* Sends a command with blanks in an argument, and asserts the type of its reply. */
static void expect_type(redisContext *client, int type, const char *format, const char *argument) {
    redisReply *reply = redisCommand(client, format, argument);
    ck_assert_ptr_nonnull(reply);
    ck_assert_msg(reply->type == type, "%s: got type %d, '%s'", format, reply->type,
                  reply->str == NULL ? "" : reply->str);
    freeReplyObject(reply);
}

/* ---- keys ---- */

/* Sets KEYS keys whose names are the prefix and a number. */
static void fill(redisContext *client, const char *prefix) {
    for (int i = 0; i < KEYS; i++) {
        redisAppendCommand(client, "SET %s:%d v", prefix, i);
    }
    for (int i = 0; i < KEYS; i++) {
        void *reply = NULL;
        ck_assert_int_eq(redisGetReply(client, &reply), REDIS_OK);
        ck_assert_int_eq(((redisReply *)reply)->type, REDIS_REPLY_STATUS);
        freeReplyObject(reply);
    }
}

/* A run of SCAN over keys of fill(). */
struct scan {
    const char *prefix;
    char cursor[24];
    int seen[KEYS];
};

/* Counts the keys of an array. */
static void note_keys(struct scan *scan, const redisReply *keys) {
    ck_assert_int_eq(keys->type, REDIS_REPLY_ARRAY);
    for (size_t i = 0; i < keys->elements; i++) {
        scan->seen[strtol(strchr(keys->element[i]->str, ':') + 1, NULL, 10)]++;
    }
}

/* Sends one SCAN. Returns whether the run goes on. */
static bool scan_on(redisContext *client, struct scan *scan) {
    redisReply *reply =
        redisCommand(client, "SCAN %s MATCH %s:* COUNT 40 TYPE string", scan->cursor, scan->prefix);
    ck_assert_ptr_nonnull(reply);
    ck_assert_msg(reply->type == REDIS_REPLY_ARRAY, "SCAN: %s", reply->str);
    snprintf(scan->cursor, sizeof(scan->cursor), "%s", reply->element[0]->str);
    ck_assert_uint_lt(strtoull(scan->cursor, NULL, 10), UINT64_C(1) << 53);
    note_keys(scan, reply->element[1]);
    freeReplyObject(reply);
    return strcmp(scan->cursor, "0") != 0;
}

/* Runs the scan to its end, and expects each key at least once, and at most so often. */
static void finish_scan(redisContext *client, struct scan *scan, int most) {
    while (scan_on(client, scan)) {
    }
    for (int i = 0; i < KEYS; i++) {
        ck_assert_msg(scan->seen[i] >= 1 && scan->seen[i] <= most, "%s:%d came %d times",
                      scan->prefix, i, scan->seen[i]);
    }
}

/* DBSIZE, INFO, KEYS and SCAN each show every key "k:N" exactly once. */
static void expect_all_keys(redisContext *client) {
    EXPECT(client, ":300", "DBSIZE");
    expect_keyspace(client, "# Keyspace\r\ndb0:keys=300,expires=1,", "INFO keyspace");
    struct scan listed = {.prefix = "k"};
    redisReply *reply = redisCommand(client, "KEYS k:*");
    note_keys(&listed, reply);
    freeReplyObject(reply);
    for (int i = 0; i < KEYS; i++) {
        ck_assert_int_eq(listed.seen[i], 1);
    }
    finish_scan(client, &(struct scan){.prefix = "k", .cursor = "0"}, 1);
}

/* A primary and a replica as fronts see the keys of all shards. */
static void check_keys(const struct server *nodes) {
    redisContext *client = standalone_connect(&nodes[0]);
    const struct reply_text nothing = client_ask(client, "GET b");
    EXPECT(client, nothing.bytes, "RANDOMKEY");
    EXPECT(client, "+OK", "SET c 1");
    EXPECT(client, "c", "RANDOMKEY");
    EXPECT(client, "+OK", "SET a 1");
    expect_soon(client, "a", "RANDOMKEY");
    expect_soon(client, "c", "RANDOMKEY");
    EXPECT(client, ":1", "DEL a");
    EXPECT(client, ":1", "DEL c");
    fill(client, "k");
    EXPECT(client, ":1", "EXPIRE k:7 9999");
    expect_all_keys(client);
    redisFree(client);

    client = standalone_connect(&nodes[3]);
    expect_all_keys(client);
    EXPECT_PART(client, "encoding:", "DEBUG OBJECT k:7");
    EXPECT_PART(client, "whichever database is selected", "UNDO HISTORY");
    EXPECT_PART(client, "[0-{", "CLUSTERSCAN 0");
    expect_type(client, REDIS_REPLY_ERROR, "EVAL %s 0", "return redis.call('dbsize')");
    EXPECT(client, "+OK", "SELECT 3");
    EXPECT(client, "+OK", "SET b 1");
    EXPECT(client, "[0 [b]]", "SCAN 0");
    EXPECT(client, ":1", "DBSIZE");
    EXPECT_PART(client, "proto", "HELLO 3");
    expect_keyspace(client, "db3:keys=1,expires=0,", "INFO server keyspace");
    EXPECT_PART(client, "redis_mode:standalone", "INFO server keyspace");
    EXPECT(client, ":1", "DEL b");
    redisFree(client);
}

/* Keys count once while both shards of a move have them, and a scan goes on behind the move. */
static void check_move(const struct server *nodes) {
    redisContext *client = standalone_connect(&nodes[4]);
    redisContext *listener = standalone_connect(&nodes[0]);
    struct scan scan = {.prefix = "k", .cursor = "0"};
    EXPECT(listener, "[ssubscribe b :1]", "SSUBSCRIBE b");
    ck_assert(scan_on(client, &scan));
    expect_part(node_ask(&nodes[0], "DEBUG PAUSE-MOVES catching-up"), "+OK");
    expect_part(ask_about(&nodes[0], "CLUSTER MIGRATESLOTS SLOTSRANGE 1000 4000 NODE", &nodes[1]),
                "+OK");
    server_expect_log(&nodes[0], "has stopped migration");
    expect_all_keys(client);
    expect_part(node_ask(&nodes[0], "DEBUG PAUSE-MOVES off"), "+OK");
    for (struct patience patience = PATIENCE_BUSY;
         strstr(node_ask(&nodes[0], "GET b").bytes, "-MOVED") == NULL;) {
        patience_wait(&patience, "the slot does not migrate");
        EXPECT(client, ":300", "DBSIZE");
    }
    finish_scan(client, &scan, 2);
    expect_all_keys(client);
    EXPECT(client, ":1", "SPUBLISH b moved");
    EXPECT_NEXT(listener, "[smessage b moved]");
    redisFree(listener);
    redisFree(client);
}

/* Carries the first keys of slot 15495 from the third shard to the second. Returns whether there
 * were any. */
static bool migrate_some(const struct server *nodes) {
    redisContext *source = server_connect(&nodes[2]);
    redisReply *keys = redisCommand(source, "CLUSTER GETKEYSINSLOT 15495 25");
    const size_t count = keys->elements;
    for (size_t i = 0; i < count; i++) {
        char command[96];
        snprintf(command, sizeof(command), "MIGRATE 127.0.0.1 %d %.20s 0 9999", nodes[1].port,
                 keys->element[i]->str);
        EXPECT(source, "+OK", command);
    }
    freeReplyObject(keys);
    redisFree(source);
    return count > 0;
}

/* A scan misses no key that MIGRATE carries meanwhile. */
static void check_migration(const struct server *nodes) {
    redisContext *client = standalone_connect(&nodes[0]);
    struct scan scan = {.prefix = "{a}", .cursor = "15495"};
    fill(client, "{a}");
    expect_part(ask_about(&nodes[1], "CLUSTER SETSLOT 15495 IMPORTING", &nodes[2]), "+OK");
    expect_part(ask_about(&nodes[2], "CLUSTER SETSLOT 15495 MIGRATING", &nodes[1]), "+OK");
    for (int i = 0; i < 2; i++) {
        ck_assert(migrate_some(nodes) && scan_on(client, &scan));
    }
    ck_assert(migrate_some(nodes) && migrate_some(nodes));
    EXPECT(client, ":600", "DBSIZE");
    finish_scan(client, &scan, 2);
    redisFree(client);
}

/* ---- publish and subscribe ---- */

/* Counts and names cover all nodes, and each subscriber gets each message once. */
static void check_pubsub(const struct server *nodes) {
    redisContext *listeners[NODES];
    redisContext *client = standalone_connect(&nodes[3]);
    for (size_t i = 0; i < NODES; i++) {
        listeners[i] = standalone_connect(&nodes[i]);
        EXPECT(listeners[i], "[subscribe news :1]", "SUBSCRIBE news");
        EXPECT(listeners[i], "[psubscribe x* :2]", "PSUBSCRIBE x*");
        EXPECT(listeners[i], "[ssubscribe a :1]", "SSUBSCRIBE a");
    }
    expect_soon(client, "[news :5 other :0]", "PUBSUB NUMSUB news other");
    expect_soon(client, "[a :5]", "PUBSUB SHARDNUMSUB a");
    EXPECT(client, "[news]", "PUBSUB CHANNELS");
    EXPECT(client, "[a]", "PUBSUB SHARDCHANNELS");
    EXPECT(client, ":1", "PUBSUB NUMPAT");
    EXPECT(client, ":5", "PUBLISH news 1");
    EXPECT(client, ":5", "SPUBLISH a 2");
    EXPECT(client, ":5", "PUBLISH xy 3");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "EXISTS c");
    EXPECT(client, "+QUEUED", "SPUBLISH a 4");
    for (size_t i = 0; i < NODES; i++) {
        EXPECT_NEXT(listeners[i], "[message news 1]");
        EXPECT_NEXT(listeners[i], "[smessage a 2]");
        EXPECT_NEXT(listeners[i], "[pmessage x* xy 3]");
    }
    EXPECT_PART(client, "[:0 :", "EXEC");
    for (size_t i = 0; i < NODES; i++) {
        EXPECT_NEXT(listeners[i], "[smessage a 4]");
        redisFree(listeners[i]);
    }
    expect_soon(client, "[]", "PUBSUB SHARDCHANNELS");
    redisFree(client);
}

/* ---- changes for all nodes ---- */

/* Options about data reach all nodes, and the others stay with the front. */
static void check_options(const struct server *nodes) {
    redisContext *client = standalone_connect(&nodes[4]);
    EXPECT(client, "+OK", "CONFIG SET maxmemory-samples 7 hz 20");
    expect_everywhere(nodes, "[maxmemory-samples 7]", "CONFIG GET maxmemory-samples");
    expect_part(node_ask(&nodes[4], "CONFIG GET hz"), "[hz 20]");
    expect_part(node_ask(&nodes[0], "CONFIG GET hz"), "[hz 10]");
    EXPECT(client, node_ask(&nodes[4], "CONFIG SET maxmemory-samples 8 hz x").bytes,
           "CONFIG SET maxmemory-samples 8 hz x");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "CONFIG SET maxmemory-samples 9");
    EXPECT_PART(client, "Send it outside of MULTI", "EXEC");
    expect_everywhere(nodes, "[maxmemory-samples 7]", "CONFIG GET maxmemory-samples");
    redisFree(client);
}

/* A user exists on all nodes, and is checked for commands over all shards. */
static void check_users(const struct server *nodes) {
    redisContext *client = standalone_connect(&nodes[3]);
    redisContext *limited = standalone_connect(&nodes[1]);
    EXPECT(client, "+OK", "ACL SETUSER ann on >pw ~* +dbsize +acl");
    expect_everywhere(nodes, "ann", "ACL USERS");
    EXPECT(limited, "+OK", "AUTH ann pw");
    EXPECT(limited, ":300", "DBSIZE");
    EXPECT_PART(limited, "-NOPERM", "KEYS *");
    EXPECT_PART(limited, "-NOPERM", "PUBLISH news 1");
    expect_part(node_ask(&nodes[2], "ACL SETUSER ann -dbsize"), "+OK");
    EXPECT_PART(limited, "-NOPERM", "DBSIZE");
    client_send(limited, "ACL DELUSER ann");
    expect_closed(limited);
    expect_everywhere(nodes, "[default]", "ACL USERS");
    EXPECT_PART(client, "cannot be removed", "ACL DELUSER default");
    redisFree(limited);
    redisFree(client);
}

/* Scripts reach all nodes, and functions all primaries. */
static void check_scripts(const struct server *nodes) {
    static const char library[] = "#!lua name=lib\nredis.register_function('f', function() "
                                  "return 7 end)";
    redisContext *client = standalone_connect(&nodes[3]);
    expect_type(client, REDIS_REPLY_STRING, "SCRIPT LOAD %s", "return 1");
    for (size_t i = 0; i < NODES; i++) {
        node_expect_soon(&nodes[i], "[:1]", "SCRIPT EXISTS " ONE_SHA);
    }
    EXPECT(client, "+OK", "SCRIPT FLUSH");
    expect_everywhere(nodes, "[:0]", "SCRIPT EXISTS " ONE_SHA);
    EXPECT_PART(client, "-NOTBUSY", "SCRIPT KILL");

    expect_type(client, REDIS_REPLY_STRING, "FUNCTION LOAD %s", library);
    EXPECT_PART(client, "library_name lib", "FUNCTION LIST");
    EXPECT(client, ":7", "FCALL f 1 a");
    EXPECT(client, ":7", "FCALL f 1 b");
    EXPECT(client, ":7", "FCALL f 1 c");
    expect_part(node_ask(&nodes[2], "FUNCTION DELETE lib"), "+OK");
    EXPECT(client, "+OK", "FUNCTION DELETE lib");
    EXPECT_PART(client, "not found", "FCALL f 1 b");
    EXPECT(client, "-ERR Library not found", "FUNCTION DELETE lib");

    redisContext *runner = standalone_connect(&nodes[3]);
    EXPECT(client, "+OK", "CONFIG SET busy-reply-threshold 10");
    client_send(runner, "EVAL while(1)do\tend 1 a");
    expect_soon(client, "+OK", "SCRIPT KILL");
    expect_part(client_read(runner), "killed");
    redisFree(runner);
    redisFree(client);
}

/* FUNCTION STATS shows the function that FUNCTION KILL would stop, on whichever shard it runs. */
static void check_function_stats(const struct server *nodes) {
    redisContext *client = standalone_connect(&nodes[3]);
    redisContext *runner = standalone_connect(&nodes[3]);
    expect_type(client, REDIS_REPLY_STRING, "FUNCTION LOAD %s",
                "#!lua name=lib\nredis.register_function('spin', function() while 1 do end end)");
    EXPECT_PART(client, "running_script nil", "FUNCTION STATS");
    client_send(runner, "FCALL spin 1 c");
    eventually_part(client_ask(client, "FUNCTION STATS").bytes, "command [FCALL spin 1 c]");
    EXPECT(client, "+OK", "FUNCTION KILL");
    expect_part(client_read(runner), "killed");
    EXPECT(client, "+OK", "FUNCTION FLUSH");
    redisFree(runner);
    redisFree(client);
}

/* ---- saves and hot keys ---- */

/* Runs a command in a transaction, after another one unless that is NULL. Returns EXEC's reply. */
static struct reply_text ask_in_multi(redisContext *client, const char *first,
                                      const char *command) {
    EXPECT(client, "+OK", "MULTI");
    if (first != NULL) {
        EXPECT(client, "+QUEUED", first);
    }
    EXPECT(client, "+QUEUED", command);
    return client_ask(client, "EXEC");
}

/* Waits for a field of INFO persistence, also in transactions that run on the entry node, on one
 * shard and on two. A slow primary briefly looks busy. */
static void expect_save_field(redisContext *client, const char *field) {
    static const char *const firsts[] = {NULL, "EXISTS a", "EXISTS a b"};
    eventually_part(client_ask(client, "INFO persistence").bytes, field);
    eventually_part(client_ask(client, "INFO persistence keyspace").bytes, field);
    for (size_t i = 0; i < UNIT_COUNT(firsts); i++) {
        eventually_part(ask_in_multi(client, firsts[i], "INFO persistence").bytes, field);
    }
}

/* Makes the node's saves fail with a directory in the place of its RDB file, or ends that. */
static void obstruct_saves(const struct server *node, bool is_obstructed) {
    char path[sizeof(node->folder) + sizeof("/dump.rdb")];
    snprintf(path, sizeof(path), "%s/dump.rdb", node->folder);
    remove(path);
    ck_assert(!is_obstructed || mkdir(path, S_IRWXU) == 0);
}

/* INFO reports the saves of a primary that is neither the entry node nor runs the transaction. */
static void check_saves(const struct server *nodes) {
    redisContext *client = standalone_connect(&nodes[3]);
    struct injection *disk = injection_of(&nodes[1]);
    snprintf(disk->path_part, sizeof(disk->path_part), "temp-");
    disk->calls[INJECTION_SYNC].stall = true;
    EXPECT_PART(client, "started", "BGSAVE");
    expect_save_field(client, "rdb_bgsave_in_progress:1");
    expect_part(node_ask(&nodes[3], "INFO persistence"), "rdb_bgsave_in_progress:0");
    injection_heal_disk(&nodes[1]);
    expect_save_field(client, "rdb_bgsave_in_progress:0");
    expect_save_field(client, "rdb_last_bgsave_status:ok");

    for (size_t failing = 1; failing <= 3; failing += 2) { /* A primary, then the entry node. */
        obstruct_saves(&nodes[failing], true);
        node_expect_soon(&nodes[failing], "started", "BGSAVE");
        expect_save_field(client, "rdb_last_bgsave_status:err");
        obstruct_saves(&nodes[failing], false);
        node_expect_soon(&nodes[failing], "+OK", "SAVE");
        expect_save_field(client, "rdb_last_bgsave_status:ok");
    }

    char earliest[32];
    snprintf(earliest, sizeof(earliest), "[%.20s]", client_ask(client, "LASTSAVE").bytes);
    EXPECT(client, "+OK", "ACL SETUSER poller on nopass +lastsave +multi +exec");
    redisContext *poller = standalone_connect(&nodes[3]);
    EXPECT(poller, "+OK", "AUTH poller any");
    EXPECT_PART(poller, "-NOPERM", "INFO persistence");
    eventually_part(ask_in_multi(poller, NULL, "LASTSAVE").bytes, earliest);
    redisFree(poller);
    EXPECT(client, ":1", "ACL DELUSER poller");
    redisFree(client);
}

/* HOTKEYS at a replica ranks the keys of all shards, in both protocols. */
static void check_hot_keys(const struct server *nodes) {
    redisContext *client = standalone_connect(&nodes[3]);
    redisContext *other = standalone_connect(&nodes[2]);
    client_ask(other, "HELLO 3");
    EXPECT(client, "nil", "HOTKEYS GET");
    EXPECT(client, "+OK", "HOTKEYS START METRICS 1 NET COUNT 2");
    EXPECT_PART(other, "already in progress", "HOTKEYS START METRICS 1 NET");
    for (const char *key = "bcccaa"; *key != '\0'; key++) {
        char command[16];
        snprintf(command, sizeof(command), "EXISTS %c", *key);
        EXPECT(client, ":0", command);
    }
    EXPECT(client, "+OK", "HOTKEYS STOP");
    EXPECT(client, "nil", "HOTKEYS STOP");
    EXPECT_PART(client, "tracking-active :0 sample-ratio :1 selected-slots [[:0 :16383]]",
                "HOTKEYS GET");
    EXPECT_PART(client, "total-net-bytes :162 by-net-bytes [c :81 a :54]]]", "HOTKEYS GET");
    EXPECT_PART(other, "by-net-bytes [c :81 a :54]", "HOTKEYS GET");
    expect_part(ask_in_multi(client, "EXISTS c", "HOTKEYS GET"), "by-net-bytes [c :81]");
    expect_part(ask_in_multi(client, NULL, "HOTKEYS GET"), "by-net-bytes [a :54]");
    expect_part(ask_in_multi(client, "EXISTS a b", "HOTKEYS GET"), "tracking-active :0");
    node_ask(&nodes[1], "HOTKEYS START METRICS 1 NET");
    EXPECT_PART(client, "Send HOTKEYS STOP", "HOTKEYS START METRICS 1 NET");
    EXPECT(client, "+OK", "HOTKEYS STOP");
    EXPECT(client, "+OK", "HOTKEYS RESET");
    expect_everywhere(nodes, "nil", "HOTKEYS GET");
    redisFree(other);
    redisFree(client);
}

/* ---- WAIT ---- */

/* WAIT answers for the shard with the fewest replicas among those that the client has written. */
static void check_wait(const struct server *nodes, size_t front) {
    redisContext *client = standalone_connect(&nodes[front]);
    redisContext *other = standalone_connect(&nodes[front]);
    char unblock[64];
    snprintf(unblock, sizeof(unblock), "CLIENT UNBLOCK %.20s",
             client_ask(client, "CLIENT ID").bytes + 1);
    EXPECT(client, "-ERR timeout is negative", "WAIT 1 -1");
    EXPECT(client, ":1", "INCR b");
    EXPECT(client, ":1", "WAIT 1 0");
    EXPECT(client, ":1", "INCR c");
    EXPECT(client, ":1", "WAIT 1 0");
    EXPECT(client, ":1", "WAIT 2 20");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "DEL c");
    EXPECT(client, "+QUEUED", "WAIT 2 0");
    EXPECT(client, "[:1 :1]", "EXEC");

    server_pause(&nodes[4]);
    EXPECT(client, ":1", "INCR c");
    EXPECT(client, ":0", "WAIT 1 20");
    server_resume(&nodes[4]);
    EXPECT(client, ":1", "WAIT 1 0");
    EXPECT(client, ":1", "DEL c");
    EXPECT(client, ":1", "DEL b");

    EXPECT(client, ":0", "DEL a");
    EXPECT(client, "+OK", "SET a 1");
    EXPECT(client, ":1", "DEL a");
    EXPECT_PART(client, " :0]", "WAITAOF 0 1 20");
    client_send(client, "WAIT 1 0");
    node_expect_soon(&nodes[front], "blocked_clients:1", "INFO clients");
    expect_soon(other, ":1", unblock);
    EXPECT_NEXT(client, ":0");
    redisFree(other);
    redisFree(client);
}

/* After a failover, WAIT does not vouch for an unconfirmed write, and a scan misses no key. */
static void check_failover(const struct server *nodes) {
    redisContext *forwarded = standalone_connect(&nodes[0]);
    redisContext *direct = standalone_connect(&nodes[1]);
    redisContext *confirmed = standalone_connect(&nodes[0]);
    struct scan scan = {.prefix = "{c}", .cursor = "7365"};
    fill(forwarded, "{c}");
    EXPECT(direct, "+OK", "SET {c}:1 v");
    EXPECT(confirmed, "+OK", "SET {c}:1 v");
    EXPECT(confirmed, ":1", "WAIT 1 0");
    ck_assert(scan_on(confirmed, &scan) && scan_on(confirmed, &scan));

    ck_assert_str_eq(node_ask(&nodes[4], "CLUSTER FAILOVER").bytes, "+OK");
    node_expect_soon(&nodes[1], "master_link_status:up", "INFO replication");
    EXPECT(confirmed, ":1", "WAIT 1 0");
    finish_scan(confirmed, &scan, 2);
    EXPECT(forwarded, "+OK", "SET {c}:1 v");
    EXPECT(forwarded, ":0", "WAIT 1 0");
    EXPECT(forwarded, ":1", "WAIT 1 0");
    EXPECT(direct, ":0", "WAIT 1 0");
    redisFree(confirmed);
    redisFree(direct);
    redisFree(forwarded);
}

/* ---- a node is down ---- */

/* A node that was late counts again once it answers, also after its figures were reset. */
static void check_late_node(struct server *nodes) {
    redisContext *client = standalone_connect(&nodes[3]);
    redisContext *listener = standalone_connect(&nodes[2]);
    EXPECT(listener, "[subscribe late :1]", "SUBSCRIBE late");
    server_pause(&nodes[2]);
    EXPECT(client, "[late :0]", "PUBSUB NUMSUB late");
    server_resume(&nodes[2]);
    EXPECT(client, "+OK", "CONFIG RESETSTAT");
    expect_soon(client, "[late :1]", "PUBSUB NUMSUB late");
    redisFree(listener);
    redisFree(client);
}

/* Health checks and messages go on without the node. Other commands name the node. */
static void check_outage(struct server *nodes) {
    redisContext *client = standalone_connect(&nodes[3]);
    char address[32];
    snprintf(address, sizeof(address), "127.0.0.1:%d", nodes[2].port);
    EXPECT(client, "+OK", "CONFIG SET cluster-forward-timeout 1000");
    server_pause(&nodes[2]);
    EXPECT(client, ":0", "PUBLISH news 1");
    expect_keyspace(client, "1 of 3 shards are missing", "INFO keyspace");
    const struct reply_text saves = client_ask(client, "INFO persistence");
    expect_part(saves, "rdb_last_save_time:0\r\nrdb_last_bgsave_status:err");
    expect_part(saves, "of 3 primaries is missing");
    expect_part(ask_in_multi(client, NULL, "INFO persistence"), "rdb_last_bgsave_status:err");
    server_kill(&nodes[2]);
    expect_type(client, REDIS_REPLY_STRING, "SCRIPT LOAD %s", "return 1");
    const struct reply_text size = client_ask(client, "DBSIZE");
    expect_part(size, "-CLUSTERDOWN");
    expect_part(size, address);
    const struct reply_text change = client_ask(client, "ACL SETUSER bob");
    expect_part(change, "has run on 4 of 5 nodes");
    expect_part(change, address);
    expect_part(node_ask(&nodes[0], "ACL USERS"), "bob");
    redisFree(client);
}

START_TEST(commands_for_all_shards_answer_as_one_server) {
    struct server nodes[NODES];
    char options[128];
    snprintf(options, sizeof(options), "--enable-debug-command yes %s", server_worker_options[_i]);
    injection_begin();
    faces_start(nodes, NODES, options);
    faces_form(nodes, NODES, SHARDS);
    check_keys(nodes);
    check_pubsub(nodes);
    check_options(nodes);
    check_users(nodes);
    check_scripts(nodes);
    check_function_stats(nodes);
    check_saves(nodes);
    check_hot_keys(nodes);
    check_wait(nodes, 0);
    check_wait(nodes, 3);
    check_move(nodes);
    check_migration(nodes);
    check_failover(nodes);
    check_late_node(nodes);
    check_outage(nodes);
    server_remove_folder(nodes[2].folder);
    nodes[2] = nodes[NODES - 1];
    nodes_stop(nodes, NODES - 1);
}
END_TEST

START_TEST(a_replica_of_the_only_shard_reports_the_work_of_its_primary) {
    struct server nodes[2];
    faces_start(nodes, 2, server_worker_options[_i]);
    faces_form(nodes, 2, 1);
    redisContext *client = standalone_connect(&nodes[1]);
    obstruct_saves(&nodes[0], true);
    expect_part(ask_in_multi(client, NULL, "BGSAVE"), "scheduled");
    expect_save_field(client, "rdb_last_bgsave_status:err");
    obstruct_saves(&nodes[0], false);
    expect_part(ask_in_multi(client, "HOTKEYS START METRICS 1 NET", "EXISTS a"), "[+OK :0]");
    EXPECT(client, "+OK", "HOTKEYS STOP");
    EXPECT_PART(client, "by-net-bytes [a :27]", "HOTKEYS GET");
    redisFree(client);
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(reports_do_not_depend_on_a_primary_that_is_down) {
    struct server nodes[SHARDS];
    char options[160];
    snprintf(options, sizeof(options),
             "--cluster-node-timeout 5000 "
             "--cluster-forward-timeout 500 %s",
             server_worker_options[_i]);
    faces_start(nodes, SHARDS, options);
    faces_form(nodes, SHARDS, SHARDS);
    redisContext *client = standalone_connect(&nodes[0]);
    server_kill(&nodes[1]);
    EXPECT_PART(client, "running_script nil", "FUNCTION STATS");
    EXPECT(client, "[]", "LATENCY LATEST");
    EXPECT_PART(client, "-ERR LASTSAVE needs a reply from every primary", "LASTSAVE");
    redisFree(client);
    server_stop(&nodes[0]);
    server_stop(&nodes[2]);
    server_remove_folder(nodes[1].folder);
}
END_TEST

START_TEST(a_front_stops_cleanly_while_a_question_is_under_way) {
    struct server nodes[2];
    faces_start(nodes, 2, server_worker_options[_i]);
    faces_form(nodes, 2, 2);
    redisContext *client = standalone_connect(&nodes[0]);
    client_send(client, "WAIT 1 0");
    node_expect_soon(&nodes[0], "blocked_clients:1", "INFO clients");
    server_stop(&nodes[0]);
    redisFree(client);
    server_stop(&nodes[1]);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {commands_for_all_shards_answer_as_one_server,
                                  a_replica_of_the_only_shard_reports_the_work_of_its_primary,
                                  reports_do_not_depend_on_a_primary_that_is_down,
                                  a_front_stops_cleanly_while_a_question_is_under_way};
    return unit_run(server_suite("fanout", tests, UNIT_COUNT(tests)));
}
