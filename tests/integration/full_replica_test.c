/* A replica runs out of disk space before its primary does. Deleting data ends the outage, and the
 * replica can be stopped meanwhile. */
#include "tests/integration/small_disk.h"

#include "tests/integration/replicas.h"

#define VALUE_BYTES ((size_t)256 << 10)
#define LACKS_SPACE "-MISCONF A replica that the write quorum needs is out of disk space."
#define REPLICA_OPTIONS "--rdbcompression no --log-segment-size 1mb"

/* With SNAPSHOT_CANNOT_FIT, the data outgrows the reserve before the disk is filled. */
enum shortage { DISK_IS_FILLED, SNAPSHOT_CANNOT_FIT, LOG_IS_AT_MAX };

/* A primary whose write quorum needs its only replica, which has a small disk. */
struct pair {
    struct server primary;
    struct server replica;
    struct disk_place place;
    redisContext *client;
    int keys;
};

static struct reply_text write_key(struct pair *pair, redisContext *client) {
    char command[32];
    snprintf(command, sizeof(command), "SET key:%d", pair->keys++);
    return client_ask_with(client, command, VALUE_BYTES);
}

/* Returns false if this machine does not let the test have a disk. */
static bool pair_start(struct pair *pair, enum shortage shortage) {
    *pair = (struct pair){.keys = 0};
    if (!server_start_on(&pair->replica, &pair->place,
                         shortage == LOG_IS_AT_MAX ? REPLICA_OPTIONS " --log-size-max 24mb"
                                                   : REPLICA_OPTIONS)) {
        return false;
    }
    pair->primary = server_start("--write-quorum 2 --write-quorum-timeout 1000 --save", NULL);
    pair->client = server_connect(&pair->primary);
    redisContext *to_replica = server_connect(&pair->replica);
    follow(to_replica, pair->primary.port);
    redisFree(to_replica);
    expect_soon(pair->client, "+OK", "SET first 1");
    EXPECT(pair->client, ":3", "RPUSH queue a b c");
    if (shortage == SNAPSHOT_CANNOT_FIT) {
        server_expect_log(&pair->replica, "Background saving terminated with success");
        while (pair->keys < 48) {
            (void)write_key(pair, pair->client);
        }
    }
    if (shortage != LOG_IS_AT_MAX) {
        fill_disk(&pair->place, "others");
    } else {
        place_size(&pair->place, MS_REMOUNT, (size_t)44 << 20);
    }
    return true;
}

/* A write can time out while the replica tries a snapshot. */
static void pair_fill(struct pair *pair) {
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 1);;) {
        const struct reply_text reply = write_key(pair, pair->client);
        if (strncmp(reply.bytes, LACKS_SPACE, strlen(LACKS_SPACE)) == 0) {
            return;
        }
        patience_wait(&patience, "writes are not refused: %s", reply.bytes);
    }
}

/* Expects the end of the outage. */
static void pair_expect_recovery(const struct pair *pair) {
    expect_soon(pair->client, "+OK", "SET after 1");
    redisContext *to_replica = server_connect(&pair->replica);
    expect_soon(to_replica, "1", "GET after");
    EXPECT(to_replica, ":0", "EXISTS key:0");
    redisFree(to_replica);
}

static void pair_stop(struct pair *pair) {
    redisFree(pair->client);
    place_remove(&pair->place, &pair->replica);
    server_stop(&pair->primary);
}

static void delete_keys(const struct pair *pair, redisContext *client) {
    for (int i = 0; i < pair->keys; i++) {
        char command[32];
        snprintf(command, sizeof(command), "UNLINK key:%d", i);
        const struct reply_text reply = client_ask(client, command);
        ck_assert_msg(reply.bytes[0] == ':', "%s", reply.bytes);
    }
}

START_TEST(deletions_get_their_quorum_from_a_replica_without_space) {
    struct pair pair;
    if (!pair_start(&pair, LOG_IS_AT_MAX)) {
        return;
    }
    pair_fill(&pair);
    expect_soon(pair.client, ":3", "LLEN queue");
    EXPECT(pair.client, "a", "LPOP queue");
    EXPECT(pair.client, "+OK", "MULTI");
    EXPECT(pair.client, "+QUEUED", "LTRIM queue 1 1");
    EXPECT(pair.client, "[+OK]", "EXEC");
    EXPECT(pair.client, "c", "EVAL return(redis.call('rpop',KEYS[1])) 1 queue");
    delete_keys(&pair, pair.client);
    pair_expect_recovery(&pair);
    ck_assert_uint_eq(server_log_count(&pair.primary, "It will sync again"), 0);
    pair_stop(&pair);
}
END_TEST

/* Writes without a quorum put more WAL before the deletions than the replica can store. */
static void expect_skip(enum shortage shortage) {
    struct pair pair;
    if (!pair_start(&pair, shortage)) {
        return;
    }
    pair_fill(&pair);
    redisContext *hasty = server_connect(&pair.primary);
    EXPECT(hasty, "+OK", "CLIENT QUORUM WRITE 1");
    for (int i = 0; i < 100; i++) {
        ck_assert_str_eq(write_key(&pair, hasty).bytes, "+OK");
    }
    delete_keys(&pair, hasty);
    redisFree(hasty);
    pair_expect_recovery(&pair);
    server_expect_log(&pair.primary, "It will sync again");
    pair_stop(&pair);
}

START_TEST(a_replica_skips_the_writes_before_the_deletions_at_its_maximum) {
    expect_skip(LOG_IS_AT_MAX);
}
END_TEST

START_TEST(a_replica_skips_the_writes_before_the_deletions_on_a_full_disk) {
    expect_skip(DISK_IS_FILLED);
}
END_TEST

START_TEST(a_replica_with_a_full_disk_stops_and_starts_again) {
    struct pair pair;
    if (!pair_start(&pair, SNAPSHOT_CANNOT_FIT)) {
        return;
    }
    pair_fill(&pair);
    redisContext *to_replica = server_connect(&pair.replica);
    EXPECT_PART(to_replica, "-ERR Errors trying to SHUTDOWN", "SHUTDOWN SAVE");
    redisFree(to_replica);
    ck_assert_int_eq(kill(pair.replica.pid, SIGTERM), 0);
    server_expect_log(&pair.replica, "Exiting without a final snapshot");
    int status = -1;
    ck_assert_int_eq(waitpid(pair.replica.pid, &status, 0), pair.replica.pid);
    ck_assert_int_eq(status, 0);
    server_restart(&pair.replica, REPLICA_OPTIONS, pair.place.option, NULL);
    to_replica = server_connect(&pair.replica);
    EXPECT(to_replica, ":3", "LLEN queue");
    EXPECT(to_replica, ":1", "EXISTS key:0");
    redisFree(to_replica);
    pair_stop(&pair);
}
END_TEST

START_TEST(a_backup_learns_that_the_server_lacks_disk_space) {
    struct pair pair;
    if (!pair_start(&pair, SNAPSHOT_CANNOT_FIT)) {
        return;
    }
    pair_fill(&pair);
    redisContext *tool = server_connect(&pair.replica);
    EXPECT(tool, "+OK", "REPLCONF rdb-only 1");
    client_send(tool, "SYNC");
    char line[256];
    client_receive_line(tool, line, sizeof(line));
    ck_assert_msg(strstr(line, "ERR The server cannot create the RDB file") != NULL &&
                      strstr(line, "No space left on device") != NULL,
                  "%s", line);
    redisFree(tool);
    pair_stop(&pair);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        deletions_get_their_quorum_from_a_replica_without_space,
        a_replica_skips_the_writes_before_the_deletions_at_its_maximum,
        a_replica_skips_the_writes_before_the_deletions_on_a_full_disk,
        a_replica_with_a_full_disk_stops_and_starts_again,
        a_backup_learns_that_the_server_lacks_disk_space,
    };
    return unit_run(unit_suite("full_replica", tests, UNIT_COUNT(tests)));
}
