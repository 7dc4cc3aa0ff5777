/* The traffic of requests at the standalone port follows their work, and not the size of their keys
 * or the number of waiting clients. The tags "b", "c" and "a" belong to nodes 0, 1 and 2. Database
 * 1 is unsharded, and shows what one server would do. All checks share one cluster. */
#include "tests/integration/faces.h"
#include "tests/integration/replicas.h"

#define NODES 3
/* Much less than any large value here. */
#define NARROW_BYTES_MAX 30000
#define WAITERS 40
#define MESSAGES 500

/* Formats a command or a reply. */
__attribute__((format(printf, 1, 2))) static struct reply_text text_of(const char *format, ...) {
    struct reply_text text;
    va_list args;
    va_start(args, format);
    text.length = (size_t)vsnprintf(text.bytes, sizeof(text.bytes), format, args);
    va_end(args);
    return text;
}

/* Returns a field of the node's own INFO. */
static long long node_field(const struct server *node, const char *name) {
    redisContext *client = server_connect(node);
    const long long value = info(client, name);
    redisFree(client);
    return value;
}

/* ---- large values ---- */

/* Runs a Lua statement for i from 1 to `count`, with the key as k and a member as m. */
static void fill(redisContext *client, const char *key, int count, const char *statement) {
    const struct reply_text script = text_of(
        "local k = KEYS[1] for i = 1, %d do local m = redis.sha1hex(i) %s end", count, statement);
    redisReply *reply = redisCommand(client, "EVAL %s 1 %s", script.bytes, key);
    ck_assert_msg(reply->type == REDIS_REPLY_NIL, "%s: %s", key, reply->str);
    freeReplyObject(reply);
}

/* Creates the values for narrow_requests. */
static void fill_all(redisContext *client) {
    EXPECT(client, "+OK", "JSON.MSET {a}doc $ {\"n\":1,\"l\":[]} {c}doc $ {\"n\":2,\"l\":[]}");
    fill(client, "{a}doc", 40, "redis.call('json.arrappend', k, '$.l', cjson.encode(m:rep(40)))");
    fill(client, "{a}set", 2000, "redis.call('sadd', k, m)");
    fill(client, "{b}medium", 260, "redis.call('sadd', k, i < 9 and m or i)");
    fill(client, "{c}tiny", 2, "redis.call('sadd', k, i == 1 and m or 'other')");
    fill(client, "{a}zset", 1500, "redis.call('zadd', k, i / 10, m)");
    fill(client, "{c}zset", 1400, "redis.call('zadd', k, i / 7, m)");
    fill(client, "{a}geo", 1500, "redis.call('geoadd', k, i / 100, 0, m)");
    EXPECT(client, "+OK", "SET {c}text x");
    EXPECT(client, ":2", "RPUSH {a}list x y");
    EXPECT(client, "+OK", "MSET {a}w:x 2 {a}w:y 1");
}

/* Each is a command, or several lines of a transaction. The destination is "b". */
static const char *const narrow_requests[] = {
    "JSON.MGET {a}doc {b}none {c}doc {c}text {a}doc $.n",
    "JSON.MGET {a}doc {c}doc $[",
    "JSON.MSET {a}doc $.n 3 {c}doc $.n 4 {a}doc $.m 5",
    "JSON.MSET {a}doc $.n 6 {c}doc $.x.y 7",
    "JSON.MSET {a}doc $.n 8 {c}text $.n 9 {b}none $.n 9",
    "JSON.MSET {c}doc $.n 8 b $.n 9 {c}doc $.n {",
    "MULTI\nJSON.NUMINCRBY {a}doc $.n 1\nJSON.MGET {a}doc {c}doc $['n','m']\nEXEC",
    "SINTER {a}set {c}tiny",
    "SINTER {a}set {c}none",
    "SINTER {a}set {c}text",
    "SINTER {c}tiny {a}zset",
    "SINTERCARD 3 {a}set {b}medium {a}set",
    "SINTERSTORE b {a}set {b}medium",
    "SDIFF {c}tiny {a}set",
    "SDIFF {c}none {a}set",
    "SDIFFSTORE b {b}medium {a}set {c}tiny",
    "ZDIFF 2 {c}tiny {a}zset WITHSCORES",
    "ZINTER 3 {a}zset {c}zset {c}tiny WEIGHTS 1 -7e20 1e20 WITHSCORES",
    "ZRANGESTORE b {a}zset 3 9 REV",
    "ZRANGESTORE b {a}zset 0 199",
    "ZRANGESTORE b {a}zset 5 +inf BYSCORE LIMIT 2 3",
    "ZRANGESTORE b {a}zset 5 4",
    "ZRANGESTORE b {a}none 0 1",
    "ZRANGESTORE b {a}zset x y",
    "ZRANGESTORE b {a}set 0 1",
    "GEOSEARCHSTORE b {a}geo FROMLONLAT 1 0 BYRADIUS 3 km STOREDIST",
    "GEORADIUS {a}geo 1 0 3 km STORE b",
    "SORT {a}set ALPHA LIMIT 4 3 STORE b",
    "SORT {a}list BY {a}w:* STORE b",
    "RENAMENX {a}set b",
    "COPY {a}doc b",
    "MULTI\nZRANGESTORE b {a}zset 0 5\nZUNIONSTORE b 2 b {c}tiny\nEXEC",
};

/* These need whole values, or must see earlier commands of their transaction. */
static const char *const wide_requests[] = {
    "ZINTERSTORE b 2 {a}zset {c}zset",
    "SDIFFSTORE b {a}set {c}tiny",
    "COPY {a}set b REPLACE",
    "COPY {a}set {c}copy",
    "SINTERSTORE {c}copy {c}copy {b}medium",
    "RENAME {c}copy b",
    "MULTI\nZADD {a}zset -1 first\nZRANGESTORE b {a}zset 0 1\nEXEC",
    "MULTI\nSINTER {a}set {c}tiny\nSUNIONSTORE b {a}set\nCOPY b {c}copy\nEXEC",
    "MULTI\nDEL b\nRENAMENX {a}set b\nEXEC",
    "MULTI\nFLUSHDB\nZRANGESTORE b {a}zset 0 1\nEXEC",
};

/* Runs a request, and returns its replies together with the state of the destination. */
static struct reply_text outcome_of(redisContext *client, const char *request) {
    struct reply_text lines = text_of(
        "SET b old EX 1000\n%s\nOBJECT ENCODING b\nPERSIST b\nDEBUG DIGEST-VALUE b", request);
    struct reply_text outcome = {.length = 0};
    char *rest = NULL;
    for (char *line = strtok_r(lines.bytes, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        client_send(client, line);
        client_read_into(client, &outcome);
    }
    return outcome;
}

/* Expects the same outcome in both databases. */
static void expect_alike(redisContext *const clients[2], const char *request) {
    const struct reply_text got = outcome_of(clients[0], request);
    const struct reply_text wanted = outcome_of(clients[1], request);
    ck_assert_msg(strcmp(got.bytes, wanted.bytes) == 0, "%s: got '%s', not '%s'", request,
                  got.bytes, wanted.bytes);
}

static void check_large_values(const struct server *nodes) {
    redisContext *const clients[] = {standalone_connect(&nodes[0]), standalone_connect(&nodes[2])};
    EXPECT(clients[1], "+OK", "SELECT 1");
    fill_all(clients[0]);
    fill_all(clients[1]);
    for (size_t i = 0; i < UNIT_COUNT(narrow_requests); i++) {
        const long long before = node_field(&nodes[0], "tarn_forward_received_bytes");
        expect_alike(clients, narrow_requests[i]);
        const long long bytes = node_field(&nodes[0], "tarn_forward_received_bytes") - before;
        ck_assert_msg(bytes < NARROW_BYTES_MAX, "%s: %lld bytes", narrow_requests[i], bytes);
    }
    EXPECT(clients[0], "+OK", "CONFIG SET cluster-copy-limit 1000");
    EXPECT_PART(clients[0], "cluster-copy-limit", "ZRANGESTORE b {a}zset 0 -1");
    EXPECT(clients[0], "+OK", "CONFIG SET cluster-copy-limit 16mb");
    for (size_t i = 0; i < UNIT_COUNT(wide_requests); i++) {
        expect_alike(clients, wide_requests[i]);
    }
    redisFree(clients[0]);
    redisFree(clients[1]);
}

/* ---- many waiters ---- */

/* Sends the command on all connections at once, and waits until so many clients are blocked. */
static void block_all(const struct server *node, redisContext **waiters, const char *command,
                      int blocked) {
    for (int i = 0; i < WAITERS; i++) {
        client_send(waiters[i], command);
    }
    eventually_int(node_field(node, "blocked_clients"), ==, blocked);
}

/* An entry wakes one reader of each group, and the end of a group wakes all of its readers. */
static void check_groups(const struct server *nodes, redisContext *client, redisContext **waiters) {
    const char *read = "XREADGROUP GROUP g x COUNT 1 BLOCK 0 STREAMS a c > >";
    redisContext *other = standalone_connect(&nodes[0]);
    for (int i = 0; i < 4; i++) {
        EXPECT(client, "+OK",
               text_of("XGROUP CREATE %c %c $ MKSTREAM", "ac"[i % 2], "gh"[i / 2]).bytes);
    }
    block_all(&nodes[0], waiters, read, WAITERS);
    client_send(other, "XREADGROUP GROUP h x COUNT 1 BLOCK 0 STREAMS a c > >");
    eventually_int(node_field(&nodes[0], "blocked_clients"), ==, WAITERS + 1);
    const long long before = node_field(&nodes[0], "tarn_forward_transactions");
    for (int i = 1; i <= WAITERS; i++) {
        EXPECT_PART(client, "-0", text_of("XADD c %d job x", i).bytes);
        eventually_part(client_ask(client, "XPENDING c g").bytes, text_of("[:%d", i).bytes);
    }
    ck_assert_ptr_nonnull(strstr(client_read(other).bytes, "1-0"));
    for (int i = 0; i < WAITERS; i++) {
        ck_assert_ptr_nonnull(strstr(client_read(waiters[i]).bytes, "job"));
    }
    ck_assert_int_le(node_field(&nodes[0], "tarn_forward_transactions") - before, 3LL * WAITERS);
    block_all(&nodes[0], waiters, read, WAITERS);
    EXPECT(client, ":1", "XGROUP DESTROY a g");
    for (int i = 0; i < WAITERS; i++) {
        ck_assert_ptr_nonnull(strstr(client_read(waiters[i]).bytes, "NOGROUP"));
    }
    EXPECT(client, ":2", "DEL a c");
    redisFree(other);
}

/* Commands that queue for their attempts get one job each, and time out if a shard hangs. */
static void check_waiters(const struct server *nodes) {
    redisContext *client = standalone_connect(&nodes[0]);
    redisContext *waiters[WAITERS];
    for (int i = 0; i < WAITERS; i++) {
        waiters[i] = standalone_connect(&nodes[0]);
    }
    check_groups(nodes, client, waiters);
    fill(client, "c", WAITERS / 2, "redis.call('lpush', k, 'job')");
    block_all(&nodes[0], waiters, "BRPOP a b c 0", WAITERS / 2);
    fill(client, "c", WAITERS, "redis.call('lpush', k, 'job')");
    for (int i = 0; i < WAITERS; i++) {
        ck_assert_ptr_nonnull(strstr(client_read(waiters[i]).bytes, "job"));
    }
    const struct reply_text nil = client_ask(client, "BRPOP a 0.001");
    server_pause(&nodes[2]);
    block_all(&nodes[0], waiters, "BRPOP a b c 0.1", 0);
    for (int i = 0; i < WAITERS; i++) {
        EXPECT_NEXT(waiters[i], nil.bytes);
        redisFree(waiters[i]);
    }
    server_resume(&nodes[2]);
    EXPECT(client, text_of(":%d", WAITERS / 2).bytes, "LLEN c");
    redisFree(client);
}

/* A woken reader has lost its permission. Its next command does not inherit its stream IDs. */
static void check_refused_waiter(const struct server *nodes) {
    redisContext *client = standalone_connect(&nodes[0]);
    redisContext *waiter = standalone_connect(&nodes[0]);
    const struct reply_text nil = client_ask(client, "BRPOP a 0.001");
    EXPECT(client, "+OK", "ACL SETUSER worker on nopass ~* +@all");
    EXPECT(waiter, "+OK", "AUTH worker any");
    client_send(waiter, "XREAD BLOCK 0 STREAMS {a}jobs {c}jobs $ $");
    eventually_int(node_field(&nodes[0], "blocked_clients"), ==, 1);
    EXPECT(client, "+OK", "ACL SETUSER worker -xread");
    EXPECT(client, "1-0", "XADD {c}jobs 1 job x");
    ck_assert_ptr_nonnull(strstr(client_read(waiter).bytes, "NOPERM"));
    EXPECT(client, "+OK", "ACL SETUSER worker +xread");
    EXPECT(waiter, nil.bytes, "XREAD BLOCK 1 STREAMS {a}jobs {c}jobs $ $");
    redisFree(waiter);
    redisFree(client);
}

/* A woken reader that CLIENT PAUSE suspends keeps its stream IDs. */
static void check_suspended_waiter(const struct server *nodes) {
    redisContext *waiter = standalone_connect(&nodes[0]);
    client_send(waiter, "XREAD BLOCK 0 STREAMS {a}late {c}late $ $");
    eventually_int(node_field(&nodes[0], "blocked_clients"), ==, 1);
    ck_assert_str_eq(node_ask(&nodes[0], "CLIENT PAUSE 200 ALL").bytes, "+OK");
    ck_assert_str_eq(node_ask(&nodes[1], "XADD {c}late 1 job x").bytes, "1-0");
    ck_assert_ptr_nonnull(strstr(client_read(waiter).bytes, "1-0"));
    redisFree(waiter);
}

/* ---- PUBLISH ---- */

/* Publishes a message, and returns how many requests that has forwarded. */
static long long questions_of_publish(const struct server *node, redisContext *client) {
    const long long before = node_field(node, "tarn_forward_requests");
    EXPECT(client, ":0", "PUBLISH nobody x");
    return node_field(node, "tarn_forward_requests") - before;
}

/* A pipeline asks about each channel once. Its messages arrive in order, with their own counts. */
static void check_stretch(const struct server *node, redisContext *client, redisContext *listener) {
    static const char *const commands[] = {"PUBLISH news", "SPUBLISH news", "PUBLISH other"};
    const long long before = node_field(node, "tarn_forward_requests");
    for (int i = 0; i < MESSAGES; i++) {
        redisAppendCommand(client, text_of("%s <%%d>", commands[i % 3]).bytes, i);
    }
    for (int is_done = 0; !is_done;) {
        ck_assert_int_eq(redisBufferWrite(client, &is_done), REDIS_OK);
    }
    for (int i = 0; i < MESSAGES; i++) {
        EXPECT_NEXT(client, i % 3 == 0 ? ":1" : ":0");
    }
    for (int i = 0; i < MESSAGES; i += 3) {
        ck_assert_ptr_nonnull(strstr(client_read(listener).bytes, text_of("<%d>", i).bytes));
    }
    ck_assert_int_le(node_field(node, "tarn_forward_requests") - before, MESSAGES / 10);
}

/* Nodes without subscribers are not asked. A new subscriber counts at once, even at the main port,
 * and an entry node that hangs does not prevent a subscription. */
static void check_publish(const struct server *nodes) {
    redisContext *client = standalone_connect(&nodes[0]);
    redisContext *first = server_connect(&nodes[1]);
    redisContext *second = standalone_connect(&nodes[2]);
    eventually_int(questions_of_publish(&nodes[0], client), ==, 0);
    EXPECT_PART(first, ":1", "SUBSCRIBE news");
    check_stretch(&nodes[0], client, first);
    server_pause(&nodes[0]);
    EXPECT_PART(second, ":1", "PSUBSCRIBE ne*");
    server_resume(&nodes[0]);
    EXPECT(client, ":2", "PUBLISH news last");
    ck_assert_ptr_nonnull(strstr(client_read(second).bytes, "last"));
    redisFree(first);
    redisFree(second);
    eventually_int(questions_of_publish(&nodes[0], client), ==, 0);
    redisFree(client);
}

START_TEST(costs_follow_the_work) {
    struct server nodes[NODES];
    faces_start(nodes, NODES,
                text_of("--enable-debug-command yes --cluster-node-timeout 15000 %s",
                        server_worker_options[_i])
                    .bytes);
    faces_form(nodes, NODES, NODES);
    check_large_values(nodes);
    check_publish(nodes);
    check_refused_waiter(nodes);
    check_suspended_waiter(nodes);
    check_waiters(nodes);
    nodes_stop(nodes, NODES);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {costs_follow_the_work};
    return unit_run(server_suite("shard_costs", tests, UNIT_COUNT(tests)));
}
