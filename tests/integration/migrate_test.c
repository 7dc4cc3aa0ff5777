/* MIGRATE sends keys to other servers, and deletes here what they have: to a real redis-server and
 * back, and to a target that does what this test says. */
#include "tests/integration/collections.h"
#include "tests/integration/nodes.h"
#include "tests/integration/redis.h"

#include <netinet/in.h>
#include <netinet/tcp.h>

#define FIELDS 20000
#define BLOCK_BYTES 300000
#define PATIENCE_MS (SERVER_PATIENCE_SECONDS * 1000)

static struct server start(int i) {
    return server_start(server_worker_options[i], NULL);
}

/* Says the words with numbers in them. */
static struct reply_text ask(redisContext *client, const char *format, ...) {
    char words[1024];
    va_list values;
    va_start(values, format);
    vsnprintf(words, sizeof(words), format, values);
    va_end(values);
    return client_ask(client, words);
}

#define EXPECT_ASKED(client, wanted, ...) ck_assert_str_eq(ask((client), __VA_ARGS__).bytes, wanted)

static void say(redisContext *client, const char *format, ...) {
    char words[1024];
    va_list values;
    va_start(values, format);
    vsnprintf(words, sizeof(words), format, values);
    va_end(values);
    client_send(client, words);
}

/* ---- a target of ours ---- */

struct target {
    int listener;
    int port;
    int fd; /* of the connection that was taken last, or -1 */
};

static struct target target_open(void) {
    struct target target = {.listener = socket(AF_INET, SOCK_STREAM, 0), .fd = -1};
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
    socklen_t length = sizeof(address);
    ck_assert_int_eq(bind(target.listener, (struct sockaddr *)&address, length), 0);
    ck_assert_int_eq(listen(target.listener, 16), 0);
    ck_assert_int_eq(getsockname(target.listener, (struct sockaddr *)&address, &length), 0);
    target.port = ntohs(address.sin_port);
    return target;
}

static void target_accept(struct target *target) {
    struct pollfd ready = {.fd = target->listener, .events = POLLIN};
    ck_assert_msg(poll(&ready, 1, PATIENCE_MS) == 1, "nobody connects");
    target->fd = accept(target->listener, NULL, NULL);
    ck_assert_int_ge(target->fd, 0);
    int on = 1; /* what is said without being asked comes at once, too */
    setsockopt(target->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
}

static void target_drop(struct target *target) {
    close(target->fd);
    target->fd = -1;
}

static void target_close(struct target *target) {
    close(target->listener);
    if (target->fd >= 0) {
        close(target->fd);
    }
}

/* Takes in what is sent until the word has come. */
static void target_read(const struct target *target, const char *word) {
    static char bytes[64 * 1024];
    size_t length = 0;
    bytes[0] = '\0';
    while (strstr(bytes, word) == NULL) {
        struct pollfd ready = {.fd = target->fd, .events = POLLIN};
        ck_assert_msg(poll(&ready, 1, PATIENCE_MS) == 1, "%s does not come", word);
        ssize_t got = recv(target->fd, bytes + length, sizeof(bytes) - 1 - length, 0);
        ck_assert_msg(got > 0, "%s does not come: the connection is closed", word);
        length += (size_t)got;
        bytes[length] = '\0';
        for (size_t i = 0; i < length; i++) {
            bytes[i] = bytes[i] == '\0' ? ' ' : bytes[i];
        }
    }
}

static void target_say(const struct target *target, const char *text) {
    ck_assert_int_eq(send(target->fd, text, strlen(text), MSG_NOSIGNAL), (ssize_t)strlen(text));
}

/* A client asks for the key to go to the target, which has selected its database. */
static void select_database(struct target *target, redisContext *client, const char *keys) {
    say(client, "MIGRATE 127.0.0.1 %d %s", target->port, keys);
    target_accept(target);
    target_read(target, "SELECT\r\n$1\r\n0\r\n");
    target_say(target, "+OK\r\n");
}

/* Likewise, and it has taken the value and not answered. */
static void begin(struct target *target, redisContext *client, const char *keys, const char *last) {
    select_database(target, client, keys);
    target_read(target, last);
}

/* The same for a hash whose fields expire: the target says first which program it is. */
static void begin_timed(struct target *target, redisContext *client, const char *keys,
                        const char *program, const char *last) {
    select_database(target, client, keys);
    target_read(target, "HELLO\r\n");
    target_say(target, program);
    target_read(target, last);
}

/* ---- a real target ---- */

static int redis_start_on_port(struct redis *redis) {
    char option[32];
    int port = server_free_port();
    snprintf(option, sizeof(option), "--port %d", port);
    redis_make_folder(redis);
    redis_start(redis, option, "--enable-debug-command yes", NULL);
    return port;
}

/* A hash that is sent in pieces, a string that is sent from where it is, and small ones. */
static void fill(redisContext *client) {
    for (int i = 0; i < FIELDS; i++) {
        redisAppendCommand(client, "HSET table field:%d value:%d", i, i);
    }
    for (int i = 0; i < FIELDS; i++) {
        void *reply = NULL;
        ck_assert_int_eq(redisGetReply(client, &reply), REDIS_OK);
        freeReplyObject(reply);
    }
    EXPECT(client, "+OK", "MSET text hello number 12345");
    EXPECT(client, ":2", "HSET pack f v n 12");
    ck_assert_str_eq(client_ask_with(client, "SET block", BLOCK_BYTES).bytes, "+OK");
    EXPECT(client, "+OK", "SET expires v EX 100000");
    collections_fill(client);
}

#define FILLED "text number pack table block expires " COLLECTION_KEYS

START_TEST(keys_go_to_a_redis_server_and_come_back) {
    struct server server =
        server_start(server_worker_options[_i], "--enable-debug-command yes", NULL);
    redisContext *client = server_connect(&server);
    struct redis redis;
    int port = redis_start_on_port(&redis);
    fill(client);
    struct reply_text digest = client_ask(client, "DEBUG DIGEST");
    redisReply *there =
        redisCommand(client, "MIGRATE 127.0.0.1 %d %s 0 60000 KEYS missing " FILLED, port, "");
    ck_assert_str_eq(there->str, "OK");
    freeReplyObject(there);
    EXPECT(client, ":0", "DBSIZE");
    redis_expect_number(&redis, 6 + COLLECTIONS, "DBSIZE");
    redis_expect(&redis, digest.bytes + 1, "DEBUG DIGEST");
    redis_expect_number(&redis, FIELDS, "HLEN table");
    redis_expect(&redis, "value:777", "HGET table field:777");
    redis_expect_number(&redis, BLOCK_BYTES, "STRLEN block");
    redis_expect(&redis, "int", "OBJECT ENCODING number");
    redisReply *ttl = redisCommand(redis.client, "TTL expires");
    ck_assert(ttl->integer > 90000 && ttl->integer <= 100000);
    freeReplyObject(ttl);
    redisReply *back =
        redisCommand(redis.client, "MIGRATE 127.0.0.1 %d %s 0 60000 KEYS " FILLED, server.port, "");
    ck_assert_str_eq(back->str, "OK");
    freeReplyObject(back);
    EXPECT(client, digest.bytes, "DEBUG DIGEST");
    redis_expect_number(&redis, 0, "DBSIZE");
    redisFree(client);
    redis_stop(&redis);
    redis_remove_folder(&redis);
    server_stop(&server);
}
END_TEST

START_TEST(copy_replace_databases_and_errors_of_the_target) {
    struct server server = start(_i);
    redisContext *client = server_connect(&server);
    struct redis redis;
    int port = redis_start_on_port(&redis);
    EXPECT(client, "+OK", "MSET a 1 b 2 c 3");
    EXPECT_ASKED(client, "+OK", "MIGRATE 127.0.0.1 %d a 3 60000 COPY", port);
    EXPECT(client, "1", "GET a");
    EXPECT_ASKED(client,
                 "-ERR Target instance replied with error: BUSYKEY Target key name already "
                 "exists.",
                 "MIGRATE 127.0.0.1 %d a 3 60000", port);
    EXPECT(client, "1", "GET a");
    EXPECT_ASKED(client, "+OK", "MIGRATE 127.0.0.1 %d a 3 60000 REPLACE", port);
    EXPECT(client, "nil", "GET a");
    /* Nothing is sent to a database that was not asked for. */
    EXPECT_ASKED(client, "-ERR Target instance replied with error: ERR DB index is out of range",
                 "MIGRATE 127.0.0.1 %d b 99 60000", port);
    redis_expect_number(&redis, 0, "DBSIZE");
    redis_expect(&redis, "OK", "CONFIG SET requirepass secret");
    EXPECT_ASKED(client, "+OK", "MIGRATE 127.0.0.1 %d b 0 60000 AUTH secret", port);
    EXPECT_ASKED(client,
                 "-ERR Target instance replied with error: WRONGPASS invalid username-password "
                 "pair or user is disabled.",
                 "MIGRATE 127.0.0.1 %d c 0 60000 AUTH2 default wrong", port);
    EXPECT_ASKED(client, "+OK", "MIGRATE 127.0.0.1 %d c 0 60000 AUTH2 default secret", port);
    EXPECT(client, ":0", "DBSIZE");
    redisFree(client);
    redis_stop(&redis);
    redis_remove_folder(&redis);
    server_stop(&server);
}
END_TEST

/* The log of the target has the large values, which were decoded over several ticks. */
START_TEST(another_tarn_gets_the_moments_of_expiries_and_keeps_large_values) {
    struct server source =
        server_start(server_worker_options[_i], "--enable-debug-command yes", NULL);
    struct server target =
        server_start(server_worker_options[_i], "--enable-debug-command yes", NULL);
    redisContext *client = server_connect(&source);
    redisContext *there = server_connect(&target);
    fill(client);
    EXPECT(client, ":1", "PEXPIREAT table 4000000000000");
    struct reply_text expiry = client_ask(client, "PEXPIRETIME expires");
    struct reply_text digest = client_ask(client, "DEBUG DIGEST");
    /* The time on the way is at least this pause. */
    EXPECT(there, "+OK", "CLIENT PAUSE 100 WRITE");
    redisReply *moved =
        redisCommand(client, "MIGRATE 127.0.0.1 %d %s 0 60000 KEYS " FILLED, target.port, "");
    ck_assert_str_eq(moved->str, "OK");
    freeReplyObject(moved);
    EXPECT(there, digest.bytes, "DEBUG DIGEST");
    redisFree(there);
    server_kill(&target);
    server_restart(&target, server_worker_options[_i], "--enable-debug-command yes", NULL);
    there = server_connect(&target);
    EXPECT(there, digest.bytes, "DEBUG DIGEST");
    EXPECT(there, expiry.bytes, "PEXPIRETIME expires");
    EXPECT(there, ":4000000000000", "PEXPIRETIME table");
    EXPECT(there, ":-1", "PEXPIRETIME text");
    redisFree(there);
    redisFree(client);
    server_stop(&target);
    server_stop(&source);
}
END_TEST

START_TEST(a_user_who_may_run_info_gets_moments_on_a_connection_that_another_has_used) {
    struct server source = start(_i);
    struct server target = start(_i);
    redisContext *client = server_connect(&source);
    redisContext *there = server_connect(&target);
    EXPECT(there, "+OK", "ACL SETUSER narrow on nopass ~* +select +restore");
    EXPECT(there, "+OK", "ACL SETUSER wide on nopass ~* +select +restore +info");
    EXPECT(client, "+OK", "SET key v PXAT 4000000000000");
    say(client, "MIGRATE 127.0.0.1 %d key 0 60000 COPY AUTH2 narrow x", target.port);
    EXPECT_NEXT(client, "+OK");
    EXPECT(there, "+OK", "CLIENT PAUSE 100 WRITE");
    say(client, "MIGRATE 127.0.0.1 %d key 0 60000 REPLACE AUTH2 wide x", target.port);
    EXPECT_NEXT(client, "+OK");
    EXPECT(there, ":4000000000000", "PEXPIRETIME key");
    redisFree(there);
    redisFree(client);
    server_stop(&target);
    server_stop(&source);
}
END_TEST

/* A target that is no Tarn, or does not say, gets the time that is left. It is asked once. */
START_TEST(other_targets_get_the_time_to_live) {
    static const char *const answers[] = {"$21\r\nredis_version:7.0.0\r\n\r\n", "-NOPERM no\r\n"};
    struct server server = start(_i);
    redisContext *client = server_connect(&server);
    for (size_t i = 0; i < UNIT_COUNT(answers); i++) {
        struct target target = target_open();
        EXPECT(client, "+OK", "SET key v EX 500000");
        select_database(&target, client, "key 0 60000 COPY");
        target_read(&target, "INFO\r\n$6\r\nserver\r\n");
        target_say(&target, answers[i]);
        for (int again = 0; again < 2; again++) {
            if (again) {
                say(client, "MIGRATE 127.0.0.1 %d key 0 60000", target.port);
            }
            target_read(&target, "*4\r\n$7\r\nRESTORE\r\n$3\r\nkey\r\n$9\r\n");
            target_say(&target, "+OK\r\n");
            EXPECT_NEXT(client, "+OK");
        }
        target_close(&target);
    }
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* ---- while keys are on their way ---- */

START_TEST(writes_to_a_key_wait_and_reads_go_on) {
    struct server server = start(_i);
    struct target target = target_open();
    redisContext *mover = server_connect(&server);
    redisContext *client = server_connect(&server);
    redisContext *writers[4];
    static const char *const writes[4] = {"SET a new", "MSET z 1 a new", "FLUSHALL",
                                          "MIGRATE 127.0.0.1 1 a 0 1000"};
    EXPECT(client, "+OK", "MSET a 1 b 2");
    begin(&target, mover, "a 0 60000", "RESTORE\r\n$1\r\na\r\n");
    EXPECT(client, "1", "GET a");
    EXPECT(client, "+OK", "SET b 3");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "APPEND a x");
    for (int i = 0; i < 4; i++) {
        writers[i] = server_connect(&server);
        client_send(writers[i], writes[i]);
    }
    for (int i = 0; i < 4; i++) {
        expect_quiet(writers[i]);
    }
    client_send(client, "EXEC");
    expect_quiet(client);
    target_say(&target, "-BUSYKEY it is there\r\n");
    EXPECT_NEXT(mover, "-ERR Target instance replied with error: BUSYKEY it is there");
    ck_assert_int_eq(client_read(client).bytes[0], '[');
    for (int i = 0; i < 4; i++) {
        client_read(writers[i]);
        redisFree(writers[i]);
    }
    redisFree(mover);
    redisFree(client);
    target_close(&target);
    server_stop(&server);
}
END_TEST

/* Both requests are released in one tick. The COPY then holds the key before the job of the second
 * MIGRATE can. */
START_TEST(a_key_goes_after_a_copy_that_has_held_it_first) {
    struct server server = start(_i);
    struct server other = start(_i);
    struct target target = target_open();
    redisContext *first = server_connect(&server);
    redisContext *mover = server_connect(&server);
    redisContext *copier = server_connect(&server);
    fill(first);
    begin(&target, first, "text 0 60000", "RESTORE\r\n$4\r\ntext\r\n");
    say(mover, "MIGRATE 127.0.0.1 %d text 0 60000", other.port);
    expect_quiet(mover);
    client_send(copier, "COPY table text REPLACE");
    expect_quiet(copier);
    target_say(&target, "-BUSYKEY it is there\r\n");
    EXPECT_NEXT(first, "-ERR Target instance replied with error: BUSYKEY it is there");
    EXPECT_NEXT(copier, ":1");
    EXPECT_NEXT(mover, "+OK");
    redisFree(first);
    redisFree(mover);
    redisFree(copier);
    target_close(&target);
    server_stop(&other);
    server_stop(&server);
}
END_TEST

START_TEST(a_hash_whose_fields_expire_on_the_way_is_gone_afterwards) {
    struct server server = start(_i);
    struct target target = target_open();
    redisContext *mover = server_connect(&server);
    redisContext *client = server_connect(&server);
    EXPECT(client, ":2", "HSET {t}held f v stays v");
    EXPECT(client, ":2", "HSET {t}other f v stays v");
    EXPECT(client, "[:1]", "HPEXPIRE {t}held 200 FIELDS 1 f");
    begin_timed(&target, mover, "{t}held 0 60000", "-ERR unknown command 'HELLO'\r\n", "stays");
    EXPECT(client, "[:1]", "HPEXPIRE {t}other 201 FIELDS 1 f");
    expect_soon(client, ":1", "HLEN {t}other");
    EXPECT(client, "nil", "HGET {t}held f");
    target_say(&target, "+OK\r\n");
    EXPECT_NEXT(mover, "+OK");
    EXPECT(client, ":0", "EXISTS {t}held");
    redisFree(mover);
    redisFree(client);
    target_close(&target);
    server_stop(&server);
}
END_TEST

/* Blanks stand for zeros: the type byte, the field and its value, and its expiry or the version in
 * the footer. */
START_TEST(a_hash_whose_fields_expire_has_the_form_of_the_target) {
    static const struct {
        const char *program;
        const char *form;
    } targets[] = {
        {"*4\r\n$6\r\nserver\r\n$6\r\nvalkey\r\n$7\r\nmodules\r\n*1\r\n*2\r\n$4\r\nname\r\n$1\r\n"
         "m\r\n",
         "\x16\x01\x01\x66\x01v \x40\x94\x52\xa3\x03  P "},
        {"*2\r\n$6\r\nserver\r\n$5\r\nredis\r\n", "\x18\x01       \x01\x81  \x03\xa3\x52\x94\x40 "
                                                  "\x01\x66\x01v\x0c "},
    };
    struct server server = start(_i);
    redisContext *client = server_connect(&server);
    for (size_t i = 0; i < UNIT_COUNT(targets); i++) {
        struct target target = target_open();
        EXPECT(client, ":1", "HSET key f v");
        EXPECT(client, "[:1]", "HPEXPIREAT key 4000000000000 FIELDS 1 f");
        begin_timed(&target, client, "key 0 60000", targets[i].program, targets[i].form);
        target_say(&target, "+OK\r\n");
        EXPECT_NEXT(client, "+OK");
        target_close(&target);
    }
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(pfcount_and_scripts_wait_for_their_keys) {
    struct server server = start(_i);
    struct target target = target_open();
    redisContext *mover = server_connect(&server);
    redisContext *clients[2] = {server_connect(&server), server_connect(&server)};
    EXPECT(mover, ":1", "PFADD a x y");
    begin(&target, mover, "a 0 60000", "RESTORE\r\n$1\r\na\r\n");
    client_send(clients[0], "PFCOUNT a");
    client_send(clients[1], "EVAL return(redis.call('EXISTS',KEYS[1])) 1 a");
    expect_quiet(clients[0]);
    expect_quiet(clients[1]);
    target_say(&target, "+OK\r\n");
    EXPECT_NEXT(mover, "+OK");
    EXPECT_NEXT(clients[0], ":0");
    EXPECT_NEXT(clients[1], ":0");
    redisFree(clients[0]);
    redisFree(clients[1]);
    redisFree(mover);
    target_close(&target);
    server_stop(&server);
}
END_TEST

START_TEST(a_script_of_another_slot_waits_in_a_cluster) {
    struct server node = node_start(server_worker_options[_i]);
    struct target target = target_open();
    node_expect_soon(&node, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    node_expect_soon(&node, "cluster_state:ok", "CLUSTER INFO");
    redisContext *mover = server_connect(&node);
    redisContext *client = server_connect(&node);
    EXPECT(client, "+OK", "EVAL return(redis.call('SET','a',1)) 1 b");
    begin(&target, mover, "a 0 60000", "RESTORE-ASKING\r\n$1\r\na\r\n");
    client_send(client, "EVAL return(redis.call('INCR','a')) 1 b");
    expect_quiet(client);
    target_say(&target, "+OK\r\n");
    EXPECT_NEXT(mover, "+OK");
    EXPECT_NEXT(client, ":1");
    redisFree(client);
    redisFree(mover);
    target_close(&target);
    server_stop(&node);
}
END_TEST

START_TEST(what_was_taken_is_deleted_before_the_answer_and_for_good) {
    struct server server = start(_i);
    struct target target = target_open();
    redisContext *mover = server_connect(&server);
    redisContext *client = server_connect(&server);
    EXPECT(mover, "+OK", "MSET {t}a 1 {t}b 2 {t}c 3");
    redisAppendCommand(mover, "MIGRATE 127.0.0.1 %d %s 0 60000 KEYS {t}a {t}b {t}c", target.port,
                       "");
    int is_done = 0;
    ck_assert_int_eq(redisBufferWrite(mover, &is_done), REDIS_OK);
    target_accept(&target);
    target_read(&target, "SELECT\r\n$1\r\n0\r\n");
    target_say(&target, "+OK\r\n");
    target_read(&target, "{t}c\r\n");
    client_send(client, "SET {t}a again");
    target_say(&target, "+OK\r\n-ERR not now\r\n+OK\r\n");
    EXPECT_NEXT(mover, "-ERR Target instance replied with error: ERR not now");
    EXPECT_NEXT(client, "+OK");
    server_kill(&server);
    redisFree(mover);
    redisFree(client);
    server_restart(&server, server_worker_options[_i], NULL);
    client = server_connect(&server);
    EXPECT(client, "[again 2 nil]", "MGET {t}a {t}b {t}c");
    redisFree(client);
    target_close(&target);
    server_stop(&server);
}
END_TEST

START_TEST(who_asks_may_leave) {
    struct server server = start(_i);
    struct target target = target_open();
    redisContext *mover = server_connect(&server);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "MSET a 1 b 2");
    begin(&target, mover, "a 0 60000", "RESTORE\r\n$1\r\na\r\n");
    redisFree(mover);
    EXPECT(client, "1", "GET a");
    target_say(&target, "+OK\r\n");
    expect_soon(client, ":1", "DBSIZE");
    redisFree(client);
    target_close(&target);
    server_stop(&server);
}
END_TEST

START_TEST(a_transaction_has_the_key_gone) {
    struct server server = start(_i);
    redisContext *client = server_connect(&server);
    struct redis redis;
    int port = redis_start_on_port(&redis);
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "MSET a 1 b 2");
    EXPECT(client, "+QUEUED", "INCR a");
    EXPECT_ASKED(client, "+QUEUED", "MIGRATE 127.0.0.1 %d a 0 60000", port);
    EXPECT_ASKED(client, "+QUEUED", "MIGRATE 127.0.0.1 %d missing 0 60000", port);
    EXPECT(client, "+QUEUED", "EXISTS a b");
    EXPECT(client, "[+OK :2 +OK +NOKEY :1]", "EXEC");
    redis_expect(&redis, "2", "GET a");
    redisFree(client);
    redis_stop(&redis);
    redis_remove_folder(&redis);
    server_stop(&server);
}
END_TEST

/* ---- targets that are none ---- */

START_TEST(connections_are_kept_and_a_broken_one_is_made_again) {
    struct server server = start(_i);
    struct target target = target_open();
    redisContext *mover = server_connect(&server);
    EXPECT(mover, "+OK", "MSET a 1 b 2 c 3");
    begin(&target, mover, "a 0 60000", "RESTORE\r\n$1\r\na\r\n");
    target_say(&target, "+OK\r\n");
    EXPECT_NEXT(mover, "+OK");
    EXPECT_PART(mover, "migrate_cached_sockets:1", "INFO stats");
    /* No SELECT, nor a connection: it is the same. */
    say(mover, "MIGRATE 127.0.0.1 %d b 0 60000", target.port);
    target_read(&target, "RESTORE\r\n$1\r\nb\r\n");
    target_say(&target, "+OK\r\n");
    EXPECT_NEXT(mover, "+OK");
    target_drop(&target);
    begin(&target, mover, "c 0 60000", "RESTORE\r\n$1\r\nc\r\n");
    target_say(&target, "+OK\r\n");
    EXPECT_NEXT(mover, "+OK");
    EXPECT(mover, ":0", "DBSIZE");
    redisFree(mover);
    target_close(&target);
    server_stop(&server);
}
END_TEST

/* What is left over would be the answer to the next key, which nobody has. */
START_TEST(a_connection_that_says_more_than_it_was_asked_is_not_kept) {
    struct server server = start(_i);
    struct target target = target_open();
    redisContext *mover = server_connect(&server);
    EXPECT(mover, "+OK", "MSET a 1 b 2 c 3");
    begin(&target, mover, "a 0 60000", "RESTORE\r\n$1\r\na\r\n");
    target_say(&target, "+OK\r\n+OK\r\n");
    EXPECT_NEXT(mover, "+OK");
    int first = target.fd;
    begin(&target, mover, "b 0 60000", "RESTORE\r\n$1\r\nb\r\n");
    target_say(&target, "+OK\r\n");
    EXPECT_NEXT(mover, "+OK");
    int second = target.fd;
    target_say(&target, "+OK\r\n"); /* while it is kept */
    begin(&target, mover, "c 0 60000", "RESTORE\r\n$1\r\nc\r\n");
    target_say(&target, "-ERR not here\r\n");
    EXPECT_NEXT(mover, "-ERR Target instance replied with error: ERR not here");
    EXPECT(mover, "3", "GET c");
    close(first);
    close(second);
    redisFree(mover);
    target_close(&target);
    server_stop(&server);
}
END_TEST

START_TEST(a_target_that_dies_gets_a_second_try_and_then_the_key_stays) {
    struct server server = start(_i);
    struct target target = target_open();
    redisContext *mover = server_connect(&server);
    EXPECT(mover, "+OK", "MSET a 1 b 2");
    begin(&target, mover, "a 0 60000", "RESTORE\r\n$1\r\na\r\n");
    target_drop(&target);
    target_accept(&target);
    target_read(&target, "SELECT\r\n$1\r\n0\r\n");
    target_drop(&target);
    EXPECT_NEXT(mover, "-IOERR error or timeout reading to target instance");
    EXPECT(mover, ":2", "DBSIZE");
    EXPECT(mover, "+OK", "SET a 2");
    target_close(&target);
    EXPECT_ASKED(mover, "-IOERR error or timeout writing to target instance",
                 "MIGRATE 127.0.0.1 %d a 0 60000", target.port);
    EXPECT(mover, "2", "GET a");
    redisFree(mover);
    server_stop(&server);
}
END_TEST

START_TEST(a_target_that_talks_nonsense_is_none) {
    struct server server = start(_i);
    struct target target = target_open();
    redisContext *mover = server_connect(&server);
    char nonsense[32 * 1024];
    memset(nonsense, 'x', sizeof(nonsense));
    nonsense[sizeof(nonsense) - 1] = '\0';
    EXPECT(mover, "+OK", "SET a 1");
    begin(&target, mover, "a 0 60000", "RESTORE\r\n$1\r\na\r\n");
    target_say(&target, nonsense);
    target_accept(&target);
    target_drop(&target);
    EXPECT_NEXT(mover, "-IOERR error or timeout reading to target instance");
    begin(&target, mover, "a 0 60000", "RESTORE\r\n$1\r\na\r\n");
    target_say(&target, ":1\r\n");
    target_accept(&target);
    target_drop(&target);
    EXPECT_NEXT(mover, "-IOERR error or timeout reading to target instance");
    EXPECT(mover, "1", "GET a");
    redisFree(mover);
    target_close(&target);
    server_stop(&server);
}
END_TEST

START_TEST(nothing_is_deleted_while_writes_are_paused) {
    struct server server = start(_i);
    struct target target = target_open();
    redisContext *mover = server_connect(&server);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET a 1");
    begin(&target, mover, "a 0 60000", "RESTORE\r\n$1\r\na\r\n");
    EXPECT(client, "+OK", "CLIENT PAUSE 1000000 WRITE");
    target_say(&target, "+OK\r\n");
    expect_quiet(mover);
    EXPECT(client, "1", "GET a");
    EXPECT(client, "+OK", "CLIENT UNPAUSE");
    EXPECT_NEXT(mover, "+OK");
    EXPECT(client, "nil", "GET a");
    redisFree(mover);
    redisFree(client);
    target_close(&target);
    server_stop(&server);
}
END_TEST

START_TEST(a_silent_target_has_its_time) {
    struct server server = start(_i);
    struct target target = target_open();
    redisContext *mover = server_connect(&server);
    EXPECT(mover, "+OK", "SET a 1");
    EXPECT_ASKED(mover, "-IOERR error or timeout reading to target instance",
                 "MIGRATE 127.0.0.1 %d a 0 50", target.port);
    EXPECT(mover, "+OK", "SET a 2");
    redisFree(mover);
    target_close(&target);
    server_stop(&server);
}
END_TEST

START_TEST(the_server_ends_while_a_target_is_silent) {
    struct server server = start(_i);
    struct target target = target_open();
    redisContext *mover = server_connect(&server);
    EXPECT(mover, "+OK", "SET a 1");
    begin(&target, mover, "a 0 100000000", "RESTORE\r\n$1\r\na\r\n");
    server_stop(&server);
    redisFree(mover);
    target_close(&target);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        keys_go_to_a_redis_server_and_come_back,
        copy_replace_databases_and_errors_of_the_target,
        another_tarn_gets_the_moments_of_expiries_and_keeps_large_values,
        a_user_who_may_run_info_gets_moments_on_a_connection_that_another_has_used,
        other_targets_get_the_time_to_live,
        writes_to_a_key_wait_and_reads_go_on,
        a_key_goes_after_a_copy_that_has_held_it_first,
        a_hash_whose_fields_expire_on_the_way_is_gone_afterwards,
        a_hash_whose_fields_expire_has_the_form_of_the_target,
        pfcount_and_scripts_wait_for_their_keys,
        a_script_of_another_slot_waits_in_a_cluster,
        what_was_taken_is_deleted_before_the_answer_and_for_good,
        who_asks_may_leave,
        a_transaction_has_the_key_gone,
        connections_are_kept_and_a_broken_one_is_made_again,
        a_connection_that_says_more_than_it_was_asked_is_not_kept,
        a_target_that_dies_gets_a_second_try_and_then_the_key_stays,
        a_target_that_talks_nonsense_is_none,
        nothing_is_deleted_while_writes_are_paused,
        a_silent_target_has_its_time,
        the_server_ends_while_a_target_is_silent,
    };
    return unit_run(server_suite("migrate", tests, UNIT_COUNT(tests)));
}
