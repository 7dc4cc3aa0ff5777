#include "tests/integration/collections.h"

/* So that half of what is large was changed, not only built. */
static void collections_append(redisContext *client, int i) {
    /* Longer than a leaf of any tree takes. */
    const char *format = i % 100 == 0 ? "RPUSH {t}long-list %d%03000d" : "RPUSH {t}long-list %d%d";
    redisAppendCommand(client, format, i, i);
    redisAppendCommand(client, "LINSERT {t}long-list BEFORE %d%d middle", i / 2, i / 2);
    redisAppendCommand(client, "SADD {t}large-set member:%d %d", i, i);
    redisAppendCommand(client, "SADD {t}many-integers %lld", (long long)i * i * i * i - 1000);
    redisAppendCommand(client, "ZADD {t}many-scores %d.25 member:%d", i % 500, i);
    redisAppendCommand(client, "ZINCRBY {t}many-scores -7.5 member:%d", i / 2);
    redisAppendCommand(client, "XADD {t}long-stream %d-1 %s %d", i + 1, i % 50 == 0 ? "50" : "i",
                       i);
    if (i % 4 == 3) {
        redisAppendCommand(client, "XDEL {t}long-stream %d-1", i / 2);
    } else {
        redisAppendCommand(client, "XREADGROUP GROUP g c%d COUNT 1 STREAMS {t}long-stream >",
                           i % 7);
    }
}

void collections_expect_done(redisContext *client, int replies) {
    for (int i = 0; i < replies; i++) {
        redisReply *reply = NULL;
        ck_assert_int_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
        ck_assert_msg(reply->type != REDIS_REPLY_ERROR, "%s", reply->str);
        freeReplyObject(reply);
    }
}

void collections_fill_filters(redisContext *client) {
    enum { ITEMS = 150 };
    EXPECT(client, "+OK", "BF.RESERVE {t}large-filter 0.01 200000");
    EXPECT(client, ":1", "PEXPIREAT {t}large-filter 4000000000000");
    for (int i = 0; i < ITEMS; i++) {
        redisAppendCommand(client, "BF.ADD {t}filter %d", i);
        redisAppendCommand(client, "BF.ADD {t}large-filter %d", i % 10);
        redisAppendCommand(client, "BF.INSERT {t}valkey-filter TIGHTENING 0.3 ITEMS %d", i);
    }
    collections_expect_done(client, 3 * ITEMS);
}

void collections_fill(redisContext *client) {
    static const char *const lines[] = {
        "RPUSH {t}list 1 -1 two 12345678901 1.5 01",
        "SADD {t}set one 2 3.5",
        "SADD {t}integers 1 -2 70000 12345678901",
        "ZADD {t}scores 1 one -inf first +inf last 1 also-one",
        /* With all 17 digits, a score has the same DEBUG DIGEST in every version of Redis. */
        "ZADD {t}scores 1.2345678901234567e300 1000 -0.30000000000000004 1001",
        "SADD {t}expires 1 2 3",
        "PEXPIREAT {t}expires 4000000000000",
        "XADD {t}stream 1-1 a 1 b 2",
        "XADD {t}stream 1-2 a 1 b 3",
        "XADD {t}stream 5000000000-7 c 1",
        "XGROUP CREATE {t}stream g 0",
        "XREADGROUP GROUP g one COUNT 2 STREAMS {t}stream >",
        "XCLAIM {t}stream g two 0 1-1 TIME 1700000000000 RETRYCOUNT 70000",
        "XACK {t}stream g 1-2",
        "XDEL {t}stream 1-2",
        "XGROUP CREATE {t}long-stream g 0 MKSTREAM",
    };
    for (size_t i = 0; i < UNIT_COUNT(lines); i++) {
        redisAppendCommand(client, lines[i]);
    }
    redisAppendCommand(client, "RPUSH {t}list %s", ""); /* an element may be empty */
    collections_expect_done(client, (int)UNIT_COUNT(lines) + 1);
    for (int i = 0; i < COLLECTION_ELEMENTS; i++) {
        collections_append(client, i);
        if (i % 100 == 99) {
            collections_expect_done(client, 800);
        }
    }
}

void collections_fill_documents(redisContext *client) {
    expect_soon(client, "+OK", "JSON.SET {t}json $ {\"n\":1,\"list\":[1.5,null,\"\\n\"]}");
    EXPECT(client, "+OK", "JSON.SET {t}large-json $ {\"rows\":[],\"in\":{\"text\":\"\"},\"n\":1}");
    EXPECT(client, ":1", "PEXPIREAT {t}large-json 4000000000000");
    for (int i = 0; i < COLLECTION_ELEMENTS / 10; i++) {
        redisAppendCommand(client, "JSON.ARRINSERT {t}large-json rows %d [\"%0300d\"]", i / 2, i);
        redisAppendCommand(client, "JSON.SET {t}large-json in.name%0300d %d", i, i);
        redisAppendCommand(client, "JSON.STRAPPEND {t}large-json in.text \"%0300d\\t\"", i);
    }
    collections_expect_done(client, 3 * (COLLECTION_ELEMENTS / 10));
}
