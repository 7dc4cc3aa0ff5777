/* The command UNDO: its refusals, and how its writes meet other clients. */
#include "tests/integration/replicas.h"

#include <stdarg.h>

#define LINE_BYTES 256

static long long server_time_ms(redisContext *client) {
    redisReply *reply = redisCommand(client, "TIME");
    const long long time_ms = strtoll(reply->element[0]->str, NULL, 10) * 1000 +
                              strtoll(reply->element[1]->str, NULL, 10) / 1000;
    freeReplyObject(reply);
    return time_ms;
}

/* A time after all earlier writes, and before all later ones. */
static long long mark(redisContext *client) {
    const long long time_ms = server_time_ms(client);
    eventually_int(server_time_ms(client), >, time_ms);
    return time_ms;
}

__attribute__((format(printf, 2, 3))) static struct reply_text ask(redisContext *client,
                                                                   const char *format, ...) {
    char line[LINE_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    return client_ask(client, line);
}

/* Begins a job: the subcommand, the time, and more words. Answers its id. */
static long long begin(redisContext *client, const char *verb, long long at_ms, const char *more) {
    const struct reply_text reply = ask(client, "UNDO %s AT %lld %s", verb, at_ms, more);
    ck_assert_msg(reply.bytes[0] == ':', "%s", reply.bytes);
    return strtoll(reply.bytes + 1, NULL, 10);
}

/* Waits until the job has ended, and checks that its status has the part. */
static struct reply_text expect_end(redisContext *client, long long id, const char *part) {
    for (struct patience patience = PATIENCE;;) {
        const struct reply_text status = ask(client, "UNDO STATUS %lld", id);
        if (strstr(status.bytes, "state done") != NULL ||
            strstr(status.bytes, "state failed") != NULL) {
            ck_assert_msg(strstr(status.bytes, part) != NULL, "no '%s' in %s", part, status.bytes);
            return status;
        }
        patience_wait(&patience, "job %lld does not end", id);
    }
}

static void expect_undo(redisContext *client, long long at_ms, const char *more, const char *part) {
    expect_end(client, begin(client, "APPLY", at_ms, more), part);
}

/* The job has its past, and does not end for a while. */
static void expect_running(redisContext *client, long long id) {
    eventually_text(ask(client, "UNDO STATUS %lld", id).bytes, TEXT_LACKS, "state receiving");
    server_sleep_ms(100);
    ck_assert_ptr_nonnull(strstr(ask(client, "UNDO STATUS %lld", id).bytes, "state running"));
}

START_TEST(wrong_requests_get_an_error_that_names_the_cause) {
    static const char *const refusals[][2] = {
        {"UNDO DIFF MATCH a", "The point in time is missing"},
        {"UNDO DIFF AT 10:42", "Unix timestamp in milliseconds"},
        {"UNDO DIFF AT 99999999999999", "in the future"},
        {"UNDO DIFF AT 1 AT 2", "syntax error"},
        {"UNDO DIFF AT 1 MATCH", "syntax error"},
        {"UNDO EXPORT AT 1 MATCH a", "syntax error"},
        {"UNDO DIFF AT 1 SLOTS 5-3", "SLOTS needs"},
        {"UNDO DIFF AT 1 SLOTS 1-9,16384", "SLOTS needs"},
        {"UNDO APPLY AT 1 KEYS 0", "KEYS needs"},
        {"UNDO APPLY AT 1 KEYS 2 a", "KEYS needs"},
        {"UNDO APPLY AT 1 DB 16", "DB index is out of range"},
        {"UNDO STATUS 1", "No such undo job"},
    };
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    for (size_t i = 0; i < UNIT_COUNT(refusals); i++) {
        EXPECT_PART(client, refusals[i][1], refusals[i][0]);
    }
    EXPECT(client, "+OK", "SET key kept");
    expect_undo(client, 1, "", "state failed");
    EXPECT(client, "kept", "GET key");
    EXPECT_PART(client, "has failed", "UNDO WRITE 1 bytes");
    EXPECT_PART(client, "not an export", "UNDO READ 1");

    EXPECT(client, "+OK", "ACL SETUSER some on nopass +@all ~a* (+@all %R~*) (+@all ~* db=0)");
    EXPECT(client, "+OK", "ACL SETUSER all on nopass +undo +auth ~*");
    EXPECT(client, "+OK", "AUTH some x");
    EXPECT_PART(client, "-NOPERM UNDO requires", "UNDO HISTORY");
    EXPECT_PART(client, "-NOPERM UNDO requires", "UNDO STATUS 1");
    EXPECT(client, "+OK", "AUTH all x");
    EXPECT_PART(client, "state failed", "UNDO STATUS 1");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(other_clients_see_an_undo_like_any_write) {
    struct server server =
        server_start(server_worker_options[_i], "--notify-keyspace-events Eg", NULL);
    redisContext *client = server_connect(&server);
    redisContext *blocked = server_connect(&server);
    redisContext *watcher = server_connect(&server);
    redisContext *listener = server_connect(&server);
    EXPECT(client, ":1", "RPUSH list a");
    EXPECT(client, "+OK", "SET {k}same 1");
    const long long at_ms = mark(client);
    EXPECT(client, ":1", "DEL list");
    EXPECT(client, "+OK", "SET new 1");
    client_send(blocked, "BLPOP list 0");
    expect_waiting(client, 1);
    EXPECT_PART(watcher, "proto :3", "HELLO 3");
    EXPECT(watcher, "+OK", "CLIENT TRACKING ON");
    EXPECT(watcher, "1", "GET new");
    EXPECT(watcher, "+OK", "WATCH new");
    EXPECT_PART(listener, "subscribe", "SUBSCRIBE __keyevent@0__:restore");

    expect_undo(client, at_ms, "", "missing :1 changed :0 added :1");
    EXPECT_NEXT(blocked, "[list a]");
    EXPECT_NEXT(listener, "[message __keyevent@0__:restore list]");
    EXPECT_NEXT(watcher, ">[invalidate [new]]");
    EXPECT(watcher, "+OK", "MULTI");
    ck_assert_str_ne(client_ask(watcher, "EXEC").bytes, "[]");
    redisFree(listener);
    redisFree(watcher);
    redisFree(blocked);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_key_comes_back_only_if_it_evicts_no_other) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, ":30000001", "SETRANGE large 30000000 x");
    EXPECT(client, ":30000001", "SETRANGE shrunk 30000000 x");
    EXPECT(client, "+OK", "MSET small 1 other 2");
    const long long at_ms = mark(client);
    EXPECT(client, ":2", "DEL large small");
    EXPECT(client, "+OK", "SET shrunk x");
    EXPECT(client, "+OK", "CONFIG SET maxmemory 25000000 maxmemory-policy allkeys-lru");
    const struct reply_text status =
        expect_end(client, begin(client, "APPLY", at_ms, ""), "[no_room :0 large]");
    ck_assert_ptr_nonnull(strstr(status.bytes, "[no_room :0 shrunk]"));
    EXPECT(client, ":0", "EXISTS large");
    EXPECT(client, "+OK", "CONFIG SET maxmemory 0");
    expect_undo(client, at_ms, "", "no_room :0");
    EXPECT(client, ":30000001", "STRLEN large");
    EXPECT(client, "[1 2]", "MGET small other");
    redisFree(client);
    server_stop(&server);
}
END_TEST

static void write_piece(redisContext *client, long long id, const char *bytes, size_t length) {
    for (long long taken = 0; taken == 0;) {
        redisReply *reply = redisCommand(client, "UNDO WRITE %lld %b", id, bytes, length);
        ck_assert_msg(reply->type == REDIS_REPLY_INTEGER, "%s", reply->str);
        taken = reply->integer;
        freeReplyObject(reply);
    }
}

/* Passes the source's export of the moment to the target's job. */
static void supply(redisContext *source, long long at_ms, const char *slots, redisContext *target,
                   long long id) {
    const long long export_id = begin(source, "EXPORT", at_ms, slots);
    struct patience patience = PATIENCE;
    for (bool is_over = false; !is_over;) {
        redisReply *piece = redisCommand(source, "UNDO READ %lld", export_id);
        ck_assert_msg(piece->type != REDIS_REPLY_ERROR, "%s", piece->str);
        if (piece->type == REDIS_REPLY_STRING) {
            write_piece(target, id, piece->str, piece->len);
            is_over = piece->len == 0;
        } else {
            patience_wait(&patience, "the export does not end");
        }
        freeReplyObject(piece);
    }
}

START_TEST(a_supplied_past_counts_for_its_slots_alone_and_waits_for_a_pause) {
    struct server source = server_start(server_worker_options[_i], NULL);
    struct server target = server_start(server_worker_options[_i], "--appendonly no", NULL);
    redisContext *from = server_connect(&source);
    redisContext *to = server_connect(&target);
    EXPECT(from, "+OK", "MSET a old b old"); /* slots 15495 and 3300 */
    const long long at_ms = mark(from);
    EXPECT(from, "+OK", "FLUSHALL");
    EXPECT(to, "+OK", "MSET a new b new");
    EXPECT_PART(to, "needs appendonly yes", "UNDO HISTORY");

    long long id = begin(to, "APPLY", at_ms, "SUPPLIED");
    EXPECT_PART(to, "job 1 is still running", "UNDO APPLY AT 1 SUPPLIED");
    write_piece(to, id, "no snapshot", 11);
    write_piece(to, id, "", 0);
    expect_end(to, id, "state failed");
    id = begin(to, "APPLY", at_ms, "SUPPLIED");
    EXPECT(to, "+OK", "UNDO CANCEL 2");
    expect_end(to, id, "error cancelled");
    id = begin(to, "APPLY", at_ms, "SUPPLIED");
    follow(to, server_free_port());
    EXPECT(to, "+OK", "REPLICAOF NO ONE");
    supply(from, at_ms, "", to, id);
    expect_end(to, id, "became a replica");

    id = begin(to, "APPLY", at_ms, "SUPPLIED");
    EXPECT(to, "+OK", "CLIENT PAUSE 1000000 WRITE");
    supply(from, at_ms, "SLOTS 0-9999", to, id);
    expect_running(to, id);
    EXPECT(to, "[new new]", "MGET a b");
    EXPECT(to, "+OK", "CLIENT UNPAUSE");
    expect_end(to, id, "left 10000-16383 missing :0 changed :1 added :0");
    EXPECT(to, "[new old]", "MGET a b");
    ck_assert(!server_has_temporary(&source) && !server_has_temporary(&target));

    begin(to, "APPLY", at_ms,
          "SUPPLIED"); /* A job that waits does not hold up the end of the server. */
    redisFree(to);
    redisFree(from);
    server_stop(&target);
    server_stop(&source);
}
END_TEST

START_TEST(an_undo_is_done_when_its_quorum_has_it) {
    struct server primary = server_start(server_worker_options[_i], NULL);
    struct server replica = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&primary);
    redisContext *copy = server_connect(&replica);
    follow(copy, primary.port);
    wait_for_link(copy, true);
    EXPECT(client, "+OK", "SET key old");
    const long long at_ms = mark(client);
    EXPECT(client, "+OK", "SET key new");
    EXPECT(client, ":1", "WAIT 1 0");
    EXPECT_PART(copy, "-READONLY", "UNDO APPLY AT 1");
    EXPECT(client, "+OK", "CONFIG SET write-quorum 2");

    server_pause(&replica);
    const long long id = begin(client, "APPLY", at_ms, "");
    expect_running(client, id);
    server_resume(&replica);
    expect_end(client, id, "state done");
    expect_soon(copy, "old", "GET key");
    redisFree(copy);
    redisFree(client);
    server_stop(&replica);
    server_stop(&primary);
}
END_TEST

START_TEST(a_collection_that_nearly_fills_maxmemory_comes_back) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    for (int i = 0; i < 200; i++) {
        ck_assert_int_eq(client_ask_with(client, "RPUSH list", 65000).bytes[0], ':');
    }
    const long long at_ms = mark(client);
    EXPECT(client, "+OK", "FLUSHALL");
    EXPECT(client, "+OK", "CONFIG SET maxmemory 24mb maxmemory-policy allkeys-lru");
    expect_undo(client, at_ms, "", "state done");
    EXPECT(client, ":200", "LLEN list");
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        wrong_requests_get_an_error_that_names_the_cause,
        other_clients_see_an_undo_like_any_write,
        a_key_comes_back_only_if_it_evicts_no_other,
        a_collection_that_nearly_fills_maxmemory_comes_back,
        a_supplied_past_counts_for_its_slots_alone_and_waits_for_a_pause,
        an_undo_is_done_when_its_quorum_has_it,
    };
    return unit_run(server_suite("undo", tests, UNIT_COUNT(tests)));
}
