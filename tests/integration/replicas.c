#include "tests/integration/replicas.h"

void follow(redisContext *replica, int port) {
    char command[64];
    snprintf(command, sizeof(command), "REPLICAOF 127.0.0.1 %d", port);
    EXPECT(replica, "+OK", command);
}

redisReply *info_read(redisContext *client) {
    redisReply *reply = redisCommand(client, "INFO everything");
    ck_assert_ptr_nonnull(reply);
    ck_assert_int_eq(reply->type, REDIS_REPLY_STRING);
    return reply;
}

long long info_field(const redisReply *reply, const char *name) {
    char line[64];
    snprintf(line, sizeof(line), "\r\n%s:", name);
    const char *found = strstr(reply->str, line);
    ck_assert_msg(found != NULL, "INFO has no %s", name);
    return strtoll(found + strlen(line), NULL, 10);
}

long long info(redisContext *client, const char *name) {
    redisReply *reply = info_read(client);
    long long number = info_field(reply, name);
    freeReplyObject(reply);
    return number;
}

void expect_info_with(struct patience patience, redisContext *client, const char *name,
                      long long number) {
    long long got = info(client, name);
    while (got != number) {
        patience_wait(&patience, "%s is %lld, not %lld", name, got, number);
        got = info(client, name);
    }
}

void expect_waiting(redisContext *client, long long count) {
    expect_info(client, "blocked_clients", count);
}

bool link_is_up(redisContext *replica) {
    redisReply *reply = redisCommand(replica, "INFO replication");
    ck_assert_ptr_nonnull(reply);
    bool is_up = strstr(reply->str, "master_link_status:up") != NULL;
    freeReplyObject(reply);
    return is_up;
}

void wait_for_link_with(struct patience patience, redisContext *replica, bool is_up) {
    while (link_is_up(replica) != is_up) {
        patience_wait(&patience, "the replication link stays %s", is_up ? "down" : "up");
    }
}

void expect_same_with(struct patience patience, redisContext *primary, redisContext *replica) {
    for (;;) {
        const long long offset = info(primary, "master_repl_offset");
        const bool is_up = link_is_up(replica);
        const long long reached = info(replica, "master_repl_offset");
        /* A digest reads every key, so it is requested only when the offsets match. */
        if (!is_up || reached != offset) {
            patience_wait(&patience, "the primary is at %lld, the replica at %lld, its link is %s",
                          offset, reached, is_up ? "up" : "down");
            continue;
        }
        const struct reply_text wanted = client_ask(primary, "DEBUG DIGEST");
        const struct reply_text found = client_ask(replica, "DEBUG DIGEST");
        if (strcmp(found.bytes, wanted.bytes) == 0) {
            return;
        }
        patience_wait(&patience, "at %lld the primary has %s, the replica %s", offset, wanted.bytes,
                      found.bytes);
    }
}
