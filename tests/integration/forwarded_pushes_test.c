/* Tracking, keyspace events and MONITOR at the standalone port cover all shards. */
#include "tests/integration/faces.h"
#include "tests/integration/tracking.h"

/* Nodes 0 to 2 are primaries. Node 3 is the replica of node 0, and node 4 that of node 1. */
#define NODES 5
#define SHARDS 3
#define REPLICA_OF_0 3
#define REPLICA_OF_1 4
#define TEXT_BYTES 256

/* A key of each shard. */
static const char *const keys[SHARDS] = {"b", "c", "a"};

/* ---- helpers ---- */

struct text {
    char bytes[TEXT_BYTES];
};

/* Returns the formatted text. */
__attribute__((format(printf, 1, 2))) static struct text text_of(const char *format, ...) {
    struct text text;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text.bytes, sizeof(text.bytes), format, arguments);
    va_end(arguments);
    return text;
}

/* Sends the command, and expects this reply. */
static void expect(redisContext *client, const char *wanted, struct text command) {
    EXPECT(client, wanted, command.bytes);
}

/* Expects this reply or push. */
static void expect_next(redisContext *client, struct text wanted) {
    EXPECT_NEXT(client, wanted.bytes);
}

/* Sets the key to 1 at the node's own port, and waits for the replica, if the node has one. */
static void write_at(const struct server *node, const char *key) {
    redisContext *client = server_connect(node);
    expect(client, "+OK", text_of("SET %s 1", key));
    if (strstr(client_ask(client, "INFO replication").bytes, "state=online") != NULL) {
        EXPECT(client, ":1", "WAIT 1 0");
    }
    redisFree(client);
}

/* Runs the command at the own port of each node. */
static void tell_all(const struct server *nodes, const char *command) {
    for (size_t i = 0; i < NODES; i++) {
        node_expect_soon(&nodes[i], "+OK", command);
    }
}

/* A client of the standalone port in RESP3 that has run this CLIENT TRACKING. */
static redisContext *track(const struct server *front, const char *command) {
    const struct server face = standalone_of(front);
    return tracking_connect(&face, command);
}

/* A client of the standalone port in RESP2 that hears of each SET. */
static redisContext *listen_to_sets(const struct server *front) {
    redisContext *client = standalone_connect(front);
    EXPECT(client, "[subscribe __keyevent@0__:set :1]", "SUBSCRIBE __keyevent@0__:set");
    return client;
}

/* The client is told to drop the key, ahead of the reply to a read of another key of that slot. */
static void expect_invalidation(redisContext *client, const char *key) {
    client_send(client, text_of("EXISTS {%s}none", key).bytes);
    expect_next(client, text_of(">[invalidate [%s]]", key));
    EXPECT_NEXT(client, ":0");
}

/* The client is told nothing ahead of the reply to a read in the key's slot. */
static void expect_silence(redisContext *client, const char *key) {
    expect(client, ":0", text_of("EXISTS {%s}none", key));
}

/* Reads the key, and skips the pushes that tell the client to drop everything or that key. */
static void read_behind_drops(redisContext *client, const char *key) {
    struct reply_text got = client_ask(client, text_of("GET %s", key).bytes);
    while (strcmp(got.bytes, DROP_ALL) == 0 ||
           strcmp(got.bytes, text_of(">[invalidate [%s]]", key).bytes) == 0) {
        got = client_read(client);
    }
    ck_assert_str_eq(got.bytes, "1");
}

/* Skips replies and pushes up to one that has this part. */
static void skip_to(redisContext *client, const char *part) {
    while (strstr(client_read(client).bytes, part) == NULL) {
    }
}

/* ---- tracking ---- */

/* Each read is invalidated once, also a read of a transaction or a script. */
static void check_default_mode(const struct server *front, const struct server *owner,
                               const char *key) {
    redisContext *client = track(front, "CLIENT TRACKING on");
    write_at(owner, key);
    expect(client, "1", text_of("GET %s", key));
    write_at(owner, key);
    expect_invalidation(client, key);
    write_at(owner, key);
    expect_silence(client, key);

    EXPECT(client, "+OK", "MULTI");
    expect(client, "+QUEUED", text_of("GET %s", key));
    expect(client, "+QUEUED", text_of("SET %s 1", key));
    EXPECT(client, "+QUEUED", "CLIENT SETNAME cache");
    EXPECT(client, "[1 +OK +OK]", "EXEC");
    expect_invalidation(client, key);

    expect(client, "1", text_of("EVAL return(redis.call('get',KEYS[1])) 1 %s", key));
    write_at(owner, key);
    expect_invalidation(client, key);

    expect(client, "1", text_of("GET %s", key));
    EXPECT(client, "+OK", "CLIENT TRACKING on NOLOOP");
    expect(client, "+OK", text_of("SET %s 1", key));
    expect_silence(client, key);

    expect(client, "1", text_of("GET %s", key));
    EXPECT(client, "+OK", "CLIENT TRACKING off");
    write_at(owner, key);
    expect_silence(client, key);
    redisFree(client);
}

/* BLMOVE replies before it invalidates its destination, whether or not it has to wait. */
static void check_blocking_write(const struct server *front, const struct server *owner,
                                 const char *key) {
    redisContext *client = track(front, "CLIENT TRACKING on");
    redisContext *observer = server_connect(front);
    redisContext *writer = server_connect(owner);
    for (int moved = 0; moved < 2; moved++) {
        expect(client, text_of(":%d", moved).bytes, text_of("LLEN {%s}done", key));
        client_send(client, text_of("BLMOVE {%s}jobs {%s}done LEFT LEFT 0", key, key).bytes);
        if (moved == 0) {
            expect_waiting(observer, 1);
            expect(writer, ":2", text_of("RPUSH {%s}jobs job job", key));
        }
        EXPECT_NEXT(client, "job");
        expect_next(client, text_of(">[invalidate [{%s}done]]", key));
    }
    expect(client, ":1", text_of("DEL {%s}done", key));
    redisFree(writer);
    redisFree(observer);
    redisFree(client);
}

/* CLIENT CACHING decides for the next command, also inside a transaction. */
static void check_caching(const struct server *front, const struct server *owner, const char *key) {
    redisContext *client = track(front, "CLIENT TRACKING on OPTIN");
    EXPECT(client, "+OK", "CLIENT CACHING yes");
    expect(client, "1", text_of("GET %s", key));
    write_at(owner, key);
    expect_invalidation(client, key);
    expect(client, "1", text_of("GET %s", key));
    write_at(owner, key);
    expect_silence(client, key);

    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "CLIENT CACHING yes");
    expect(client, "+QUEUED", text_of("GET %s", key));
    EXPECT(client, "[+OK 1]", "EXEC");
    write_at(owner, key);
    expect_invalidation(client, key);

    EXPECT(client, "+OK", "CLIENT TRACKING off");
    EXPECT(client, "+OK", "CLIENT TRACKING on OPTOUT");
    EXPECT(client, "+OK", "CLIENT CACHING no");
    expect(client, "1", text_of("GET %s", key));
    write_at(owner, key);
    expect_silence(client, key);
    redisFree(client);
}

/* BCAST is in force when it is answered, and tells each key with its prefix once. */
static void check_broadcast(const struct server *front, const struct server *owner,
                            const char *key) {
    redisContext *client = track(front, text_of("CLIENT TRACKING on BCAST PREFIX %s PREFIX {%s}l "
                                                "NOLOOP",
                                                key, key)
                                            .bytes);
    write_at(owner, key);
    write_at(owner, text_of("{%s}other", key).bytes);
    expect_invalidation(client, key);
    expect(client, ":1", text_of("RPUSH {%s}list x", key));
    expect(client, text_of("[{%s}list x]", key).bytes, text_of("BLPOP {%s}list 0", key));
    expect_silence(client, key);
    redisFree(client);
}

/* Receivers in RESP2 get the invalidations. With several workers, some have another home. */
static void check_redirect(const struct server *front, const struct server *owner,
                           const char *key) {
    redisContext *client = standalone_connect(front);
    for (int i = 0; i < 3; i++) {
        redisContext *receiver = standalone_connect(front);
        const struct reply_text id = client_ask(receiver, "CLIENT ID");
        EXPECT_PART(receiver, "subscribe", "SUBSCRIBE __redis__:invalidate");
        expect(client, "+OK", text_of("CLIENT TRACKING on REDIRECT %.20s", id.bytes + 1));
        expect(client, "1", text_of("GET %s", key));
        write_at(owner, key);
        expect_next(receiver, text_of("[message __redis__:invalidate [%s]]", key));
        expect_silence(client, key);
        EXPECT(client, "+OK", "CLIENT TRACKING off");
        redisFree(receiver);
    }
    redisFree(client);
}

/* A transaction that switches tracking on has read untracked, so the client drops everything. */
static void check_tracking_in_transaction(const struct server *nodes) {
    redisContext *client = track(&nodes[0], "CLIENT TRACKING off");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "CLIENT TRACKING on");
    EXPECT(client, "+QUEUED", "GET a");
    EXPECT(client, "[+OK 1]", "EXEC");
    EXPECT_NEXT(client, DROP_ALL);
    redisFree(client);
}

/* ---- events and MONITOR ---- */

/* Each event of each shard comes once, in the client's protocol, and none after UNSUBSCRIBE. */
static void check_events(const struct server *nodes, const struct server *front) {
    redisContext *old = listen_to_sets(front);
    redisContext *client = track(front, "CLIENT TRACKING off");
    EXPECT(client, ">[psubscribe __keyspace@0__:* :1]", "PSUBSCRIBE __keyspace@0__:*");
    for (size_t i = 0; i < SHARDS; i++) {
        write_at(&nodes[i], keys[i]);
        expect_next(old, text_of("[message __keyevent@0__:set %s]", keys[i]));
        expect_next(client, text_of(">[pmessage __keyspace@0__:* __keyspace@0__:%s set]", keys[i]));
        expect_silence(client, keys[i]);
    }
    EXPECT(client, ">[punsubscribe __keyspace@0__:* :0]", "PUNSUBSCRIBE");
    write_at(&nodes[2], "a");
    expect_silence(client, "a");
    EXPECT_NEXT(old, "[message __keyevent@0__:set a]");

    /* A tunnel is no subscriber for PUBLISH and PUBSUB. */
    ck_assert_str_eq(node_ask(&nodes[2], "PUBSUB CHANNELS").bytes, "[]");
    ck_assert_str_eq(node_ask(&nodes[2], "PUBLISH __keyevent@0__:set sent").bytes, ":0");
    EXPECT_NEXT(old, "[message __keyevent@0__:set sent]");
    write_at(&nodes[2], "a");
    EXPECT_NEXT(old, "[message __keyevent@0__:set a]");
    redisFree(client);
    redisFree(old);
}

/* Returns how many tunnels at the node have this name. */
static int count_named(const struct server *node, const char *name) {
    redisContext *client = server_connect(node);
    redisReply *list = redisCommand(client, "CLIENT LIST");
    const struct text part = text_of(" name=%s ", name);
    int count = 0;
    for (const char *at = list->str; (at = strstr(at, part.bytes)) != NULL; at++) {
        count++;
    }
    freeReplyObject(list);
    redisFree(client);
    return count;
}

/* Only a subscription that may match events opens tunnels. */
static void check_ordinary_channels(const struct server *nodes) {
    redisContext *client = standalone_connect(&nodes[0]);
    EXPECT(client, "+OK", "CLIENT SETNAME reader");
    EXPECT(client, "[subscribe news :1]", "SUBSCRIBE news");
    EXPECT(client, "[psubscribe news.* :2]", "PSUBSCRIBE news.*");
    ck_assert_int_eq(count_named(&nodes[2], "reader"), 0);
    EXPECT(client, "[psubscribe * :3]", "PSUBSCRIBE *");
    ck_assert_int_eq(count_named(&nodes[2], "reader"), 1);
    ck_assert_ptr_nonnull(strstr(node_ask(&nodes[2], "INFO clients").bytes, "pubsub_clients:0"));
    redisFree(client);
}

/* Returns the monitor's next line of the client with this address, from the command on. */
static struct text next_line(redisContext *monitor, const char *address) {
    const struct text origin = text_of(" %s] ", address);
    for (;;) {
        const struct reply_text line = client_read(monitor);
        const char *at = strstr(line.bytes, origin.bytes);
        if (at != NULL) {
            return text_of("%.200s", at + strlen(origin.bytes));
        }
    }
}

/* A request over several shards is shown as the client has sent it, and none of its steps is. */
static void check_monitor_over_shards(redisContext *monitor, redisContext *client,
                                      const char *address) {
    static const char *const commands[] = {
        "MSET {a}m 1 {b}m 1",
        "MGET {a}m {b}m",
        "RENAME {a}m {b}m",
        "BLPOP {a}no {b}no 0.01",
        "WATCH a b",
        "MULTI",
        "SET {a}m 1",
        "DEL {a}m {b}m",
        "EXEC",
        "MULTI",
        "MGET a b",
        "SELECT 0",
        "EXEC",
    };
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        client_ask(client, commands[i]);
    }
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        struct text line = next_line(monitor, address);
        for (char *quote; (quote = strchr(line.bytes, '"')) != NULL;) {
            memmove(quote, quote + 1, strlen(quote));
        }
        ck_assert_str_eq(line.bytes, commands[i]);
    }
}

/* MONITOR shows each command of a client of another front once, with that client's address. */
static void check_monitor(const struct server *nodes, const struct server *front) {
    redisContext *client = standalone_connect(&nodes[1]);
    char address[64];
    ck_assert_int_eq(
        sscanf(strstr(client_ask(client, "CLIENT INFO").bytes, " addr="), " addr=%63s", address),
        1);
    redisContext *monitor = standalone_connect(front);
    EXPECT(monitor, "+OK", "MONITOR");
    for (size_t i = 0; i < SHARDS; i++) {
        expect(client, "+OK", text_of("SET %s 1", keys[i]));
        const struct text line = next_line(monitor, address);
        ck_assert_str_eq(line.bytes, text_of("\"SET\" \"%s\" \"1\"", keys[i]).bytes);
    }
    EXPECT(client, "+OK", "MULTI");
    ck_assert_int_eq(strcmp(next_line(monitor, address).bytes, "\"MULTI\""), 0);
    EXPECT(client, "+QUEUED", "SELECT 0");
    EXPECT(client, "+QUEUED", "GET a");
    EXPECT(client, "[+OK 1]", "EXEC");
    static const char *const lines[] = {"\"SELECT\" \"0\"", "\"GET\" \"a\"", "\"EXEC\""};
    for (size_t i = 0; i < UNIT_COUNT(lines); i++) {
        const struct text line = next_line(monitor, address);
        ck_assert_str_eq(line.bytes, lines[i]);
    }
    check_monitor_over_shards(monitor, client, address);
    /* A command that asks several nodes has one line, too. */
    static const char *const commands[] = {
        "DBSIZE",        "SCAN 0",        "KEYS none", "RANDOMKEY",          "PUBLISH news x",
        "PUBSUB NUMPAT", "INFO keyspace", "WAIT 0 0",  "SCRIPT LOAD return", "PING",
    };
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        client_ask(client, commands[i]);
        const struct text line = next_line(monitor, address);
        ck_assert_msg(strncmp(line.bytes + 1, commands[i], strcspn(commands[i], " ")) == 0,
                      "got %s in place of %s", line.bytes, commands[i]);
    }
    redisFree(monitor);
    redisFree(client);
}

/* ---- users and limits ---- */

/* BCAST follows AUTH at all shards. An owner that lacks the user tells nothing until it has it. */
static void check_users(const struct server *nodes) {
    tell_all(nodes, "ACL SETUSER few on nopass +@all ~a ~{a}none");
    redisContext *client = track(&nodes[0], "CLIENT TRACKING on BCAST");
    EXPECT(client, "+OK", "AUTH few any");
    write_at(&nodes[2], "{a}secret");
    write_at(&nodes[2], "a");
    expect_invalidation(client, "a");
    redisFree(client);

    const char *const add_user = "ACL SETUSER local on nopass +@all ~* &*";
    node_expect_soon(&nodes[0], "+OK", add_user);
    client = track(&nodes[0], "AUTH local any");
    EXPECT(client, "+OK", "CLIENT TRACKING on BCAST");
    EXPECT_PART(client, "subscribe", "SUBSCRIBE __keyevent@0__:set");
    write_at(&nodes[2], "a");
    EXPECT_PART(client, "-NOPERM", "GET a");
    node_expect_soon(&nodes[2], "+OK", add_user);
    expect_silence(client, "a");
    write_at(&nodes[2], "a");
    EXPECT_NEXT(client, ">[message __keyevent@0__:set a]");
    expect_invalidation(client, "a");
    redisFree(client);
}

/* A subscriber that does not read is closed, and the link's other subscriber gets each event. */
static void check_output_limit(const struct server *nodes) {
    enum { KEY_BYTES = 200 * 1000 };
    redisContext *admin = server_connect(&nodes[0]);
    freeReplyObject(
        redisCommand(admin, "CONFIG SET client-output-buffer-limit %s", "pubsub 1mb 0 0"));
    redisContext *slow = listen_to_sets(&nodes[0]);
    redisContext *quick = listen_to_sets(&nodes[0]);
    redisContext *writer = server_connect(&nodes[2]);
    char *key = calloc(1, KEY_BYTES);
    memset(key, 'k', KEY_BYTES - 1);
    while (strstr(client_ask(admin, "PUBSUB NUMSUB __keyevent@0__:set").bytes, ":1]") == NULL) {
        redisReply *event = NULL;
        freeReplyObject(redisCommand(writer, "SET {a}%s 1", key));
        ck_assert_int_eq(redisGetReply(quick, (void **)&event), REDIS_OK);
        ck_assert_str_eq(event->element[2]->str + strlen("{a}"), key);
        freeReplyObject(event);
    }
    server_expect_log(&nodes[0], "output buffer limits");
    expect_closed(slow);
    free(key);
    redisFree(writer);
    redisFree(quick);
    redisFree(admin);
}

/* The front's own shard has no replica for a quorum. Events of other shards do not wait. */
static void check_front_without_quorum(const struct server *nodes) {
    redisContext *client = standalone_connect(&nodes[2]);
    write_at(&nodes[2], "a");
    EXPECT(client, "+OK", "CLIENT QUORUM WRITE 2");
    EXPECT_PART(client, "subscribe", "SUBSCRIBE __keyevent@0__:set");
    write_at(&nodes[0], "b");
    EXPECT_NEXT(client, "[message __keyevent@0__:set b]");
    redisFree(client);
}

/* ---- changes of the map ---- */

/* Clients that stay connected while a key gets another owner. */
struct listeners {
    redisContext *reader; /* tracks in the default mode */
    redisContext *broadcast;
    redisContext *events;
};

/* Connects the listeners. The reader has cached the key. */
static struct listeners listeners_of(const struct server *front, const char *key) {
    const struct listeners listeners = {
        .reader = track(front, "CLIENT TRACKING on"),
        .broadcast = track(front, text_of("CLIENT TRACKING on BCAST PREFIX %s", key).bytes),
        .events = listen_to_sets(front),
    };
    expect(listeners.reader, "1", text_of("GET %s", key));
    return listeners;
}

/* Each reader drops the key without a write. Then all listeners hear of writes at the new owner. */
static void expect_new_owner(const struct listeners *all, size_t count, const struct server *owner,
                             const char *key) {
    node_expect_soon(owner, "+OK", text_of("SET {%s}first 1", key).bytes);
    for (const struct listeners *one = all; one < all + count; one++) {
        skip_to(one->reader, ">[invalidate ");
        expect_next(one->events, text_of("[message __keyevent@0__:set {%s}first]", key));
        read_behind_drops(one->broadcast, key);
        read_behind_drops(one->reader, key);
    }
    write_at(owner, key);
    for (const struct listeners *one = all; one < all + count; one++) {
        skip_to(one->reader, text_of(">[invalidate [%s]]", key).bytes);
        skip_to(one->broadcast, text_of(">[invalidate [%s]]", key).bytes);
        expect_next(one->events, text_of("[message __keyevent@0__:set %s]", key));
        EXPECT(one->events, "[pong ]", "PING");
        redisFree(one->reader);
        redisFree(one->broadcast);
        redisFree(one->events);
    }
}

/* Node 0 hands over to its replica. Both are fronts meanwhile, and so is another shard's node. */
static void check_planned_failover(const struct server *nodes) {
    static const size_t fronts[] = {0, REPLICA_OF_0, 2};
    struct listeners listeners[UNIT_COUNT(fronts)];
    for (size_t i = 0; i < UNIT_COUNT(fronts); i++) {
        listeners[i] = listeners_of(&nodes[fronts[i]], "b");
    }
    ck_assert_str_eq(node_ask(&nodes[REPLICA_OF_0], "CLUSTER FAILOVER").bytes, "+OK");
    for (size_t i = 0; i < UNIT_COUNT(fronts); i++) {
        EXPECT_NEXT(listeners[i].broadcast, DROP_ALL);
    }
    node_expect_soon(&nodes[0], "master_link_status:up", "INFO replication");
    expect_new_owner(listeners, UNIT_COUNT(fronts), &nodes[REPLICA_OF_0], "b");
}

/* The slot of "a" moves to a shard that has joined after the clients began to listen. */
static void check_move_to_new_shard(struct server *nodes, const char *options) {
    const struct listeners listeners = listeners_of(&nodes[0], "a");
    nodes[NODES] = face_start(options);
    node_meet(&nodes[0], &nodes[NODES]);
    nodes_expect_count(nodes, NODES + 1, NODES + 1);
    node_expect_soon(&nodes[NODES], "cluster_state:ok", "CLUSTER INFO");
    node_expect_soon(&nodes[2], "+OK",
                     text_of("CLUSTER MIGRATESLOTS SLOTSRANGE 15495 15495 NODE %.40s",
                             node_id(&nodes[NODES]).bytes)
                         .bytes);
    expect_new_owner(&listeners, 1, &nodes[NODES], "a");
}

/* Node 1 hangs, which holds a subscription only for a while. Then it is killed and replaced. */
static void check_kill(struct server *nodes) {
    const struct listeners listeners = listeners_of(&nodes[2], "c");
    server_pause(&nodes[1]);
    redisFree(listen_to_sets(&nodes[2]));
    server_kill(&nodes[1]);
    EXPECT_NEXT(listeners.broadcast, DROP_ALL);
    expect_new_owner(&listeners, 1, &nodes[REPLICA_OF_1], "c");
}

/* ---- tests ---- */

START_TEST(pushes_of_all_shards_reach_a_client_of_any_front_through_changes_of_the_map) {
    static const size_t fronts[] = {0, REPLICA_OF_0};
    const struct text options = text_of("%s --notify-keyspace-events KEA "
                                        "--cluster-allow-replica-migration no",
                                        server_worker_options[_i]);
    struct server nodes[NODES + 1];
    faces_start(nodes, NODES, options.bytes);
    faces_form(nodes, NODES, SHARDS);
    for (size_t i = 0; i < UNIT_COUNT(fronts); i++) {
        const struct server *front = &nodes[fronts[i]];
        for (size_t shard = 0; shard < SHARDS; shard++) {
            check_default_mode(front, &nodes[shard], keys[shard]);
            check_blocking_write(front, &nodes[shard], keys[shard]);
            check_caching(front, &nodes[shard], keys[shard]);
            check_broadcast(front, &nodes[shard], keys[shard]);
            check_redirect(front, &nodes[shard], keys[shard]);
        }
        check_events(nodes, front);
        check_monitor(nodes, front);
    }
    check_tracking_in_transaction(nodes);
    check_ordinary_channels(nodes);
    check_users(nodes);
    check_front_without_quorum(nodes);
    check_output_limit(nodes);
    nodes_expect_voters(nodes, NODES);
    check_planned_failover(nodes);
    check_move_to_new_shard(nodes, options.bytes);
    check_kill(nodes);
    server_remove_folder(nodes[1].folder);
    nodes[1] = nodes[NODES];
    nodes_stop(nodes, NODES);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        pushes_of_all_shards_reach_a_client_of_any_front_through_changes_of_the_map,
    };
    return unit_run(server_suite("forwarded_pushes", tests, UNIT_COUNT(tests)));
}
