/* Client tracking where Tarn promises more than Redis, or where time and threads matter.
 * redis-compat/scripts/tracking.txt has what both do alike. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* nftw */
#endif

#include "tests/integration/tracking.h"
#include "tests/unit/mock_groups.h"

#include <pthread.h>
#include <stdatomic.h>

#define READERS 4 /* more than workers, so that some are at home with the key and some not */
#define ROUNDS 200
#define LIMIT 50
#define KEYS 3000 /* more than one tick invalidates */
#define NAMES_PER_BATCH 8
#define LONG_NAME_BYTES 2000
#define NAMES_PER_MIB 512 /* long names, including the table's overhead */
#define MAXMEMORY "--maxmemory 32mb"

struct writer {
    redisContext *client;
    atomic_bool ends;
};

static void *count_up(void *context) {
    struct writer *writer = context;
    while (!atomic_load(&writer->ends)) {
        freeReplyObject(redisCommand(writer->client, "INCR counter"));
    }
    return NULL;
}

START_TEST(each_read_is_followed_by_one_invalidation_and_then_by_a_newer_value) {
    struct server server = server_start(server_worker_options[_i], NULL);
    struct writer writer = {.client = server_connect(&server)};
    redisContext *readers[READERS];
    long seen[READERS] = {0};
    for (int i = 0; i < READERS; i++) {
        readers[i] = tracking_connect(&server, "CLIENT TRACKING on");
    }
    EXPECT(writer.client, ":1", "INCR counter");
    pthread_t thread;
    ck_assert_int_eq(pthread_create(&thread, NULL, count_up, &writer), 0);
    for (int round = 0; round < ROUNDS; round++) {
        for (int i = 0; i < READERS; i++) {
            client_send(readers[i], "GET counter");
        }
        for (int i = 0; i < READERS; i++) {
            const long value = strtol(client_read(readers[i]).bytes, NULL, 10);
            ck_assert_int_gt(value, seen[i]);
            seen[i] = value;
            EXPECT_NEXT(readers[i], ">[invalidate [counter]]");
        }
    }
    atomic_store(&writer.ends, true);
    pthread_join(thread, NULL);
    for (int i = 0; i < READERS; i++) {
        expect_no_invalidation(readers[i]);
        redisFree(readers[i]);
    }
    redisFree(writer.client);
    server_stop(&server);
}
END_TEST

START_TEST(swapped_or_reloaded_data_drops_all_caches) {
    struct server server =
        server_start(server_worker_options[_i], "--enable-debug-command yes", NULL);
    redisContext *writer = server_connect(&server);
    redisContext *reader = tracking_connect(&server, "CLIENT TRACKING on");
    EXPECT(writer, "+OK", "SET key 1");
    EXPECT(writer, "+OK", "SWAPDB 0 1");
    EXPECT_NEXT(reader, DROP_ALL);
    EXPECT(writer, "+OK", "DEBUG RELOAD");
    EXPECT_NEXT(reader, DROP_ALL);
    expect_no_invalidation(reader);
    redisFree(reader);
    redisFree(writer);
    server_stop(&server);
}
END_TEST

START_TEST(expired_fields_and_keys_of_sort_patterns_are_invalidated) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *writer = server_connect(&server);
    redisContext *reader = tracking_connect(&server, "CLIENT TRACKING on NOLOOP");
    EXPECT(writer, ":2", "HSET hash a 1 b 2");
    EXPECT(reader, "+OK", "MULTI");
    EXPECT(reader, "+QUEUED", "HPEXPIRE hash 1 FIELDS 1 a");
    EXPECT(reader, "+QUEUED", "HLEN hash");
    EXPECT(reader, "[[:1] :2]", "EXEC");
    EXPECT_NEXT(reader, ">[invalidate [hash]]");
    EXPECT(writer, ":1", "RPUSH list 7");
    EXPECT(reader, "[nil]", "SORT_RO list GET name:*");
    EXPECT(writer, "+OK", "SET name:7 seven");
    EXPECT_NEXT(reader, ">[invalidate [name:7]]");
    redisFree(reader);
    redisFree(writer);
    server_stop(&server);
}
END_TEST

START_TEST(commands_that_wait_hold_back_no_invalidation_and_leave_nothing_stale) {
    struct server server =
        server_start(server_worker_options[_i], "--enable-debug-command yes", NULL);
    redisContext *writer = server_connect(&server);
    redisContext *reader = tracking_connect(&server, "CLIENT TRACKING on");
    EXPECT(writer, "+OK", "DEBUG SET-ACTIVE-EXPIRE 0");
    EXPECT(reader, "+OK", "MULTI");
    EXPECT(reader, "+QUEUED", "SET list old PX 1");
    EXPECT(reader, "+QUEUED", "GET list");
    EXPECT(reader, "[+OK old]", "EXEC");
    server_sleep_ms(5);
    EXPECT(reader, ">[invalidate [list]]", "BLPOP list 0"); /* which finds the key expired */
    EXPECT(writer, ":1", "RPUSH list new");
    EXPECT_NEXT(reader, "[list new]");
    EXPECT(reader, "+OK", "CLIENT TRACKING off");
    EXPECT(reader, "+OK", "CLIENT TRACKING on OPTIN");
    EXPECT(reader, "+OK", "CLIENT CACHING yes");
    client_send(reader, "XREAD BLOCK 0 STREAMS stream 0");
    expect_waiting(writer, 1);
    EXPECT(writer, "1-1", "XADD stream 1-1 f v");
    struct reply_text next = client_read(reader);
    if (next.bytes[0] == '>') { /* That of XADD, which can also come behind the reply. */
        next = client_read(reader);
    }
    ck_assert_str_eq(next.bytes, "{stream [[1-1 [f v]]]}");
    EXPECT_NEXT(reader, ">[invalidate [stream]]");
    redisFree(reader);
    redisFree(writer);
    server_stop(&server);
}
END_TEST

/* Has the client read KEYS keys. Answers how many invalidations came meanwhile. */
static int read_many(redisContext *reader) {
    int invalidations = 0;
    for (int i = 0; i < KEYS; i++) {
        char command[32];
        snprintf(command, sizeof(command), "GET key:%d", i);
        client_send(reader, command);
    }
    for (int replies = 0; replies < KEYS;) {
        const bool is_push = client_read(reader).bytes[0] == '>';
        invalidations += is_push;
        replies += !is_push;
    }
    return invalidations;
}

/* Reads invalidations up to the answer to a PING, and counts them. */
static int count_invalidations(redisContext *reader) {
    int count = 0;
    client_send(reader, "PING");
    while (client_read(reader).bytes[0] == '>') {
        count++;
    }
    return count;
}

START_TEST(keys_beyond_the_limit_are_invalidated) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *admin = server_connect(&server);
    redisContext *reader = tracking_connect(&server, "CLIENT TRACKING on");
    ck_assert_int_eq(read_many(reader), 0);
    EXPECT(admin, "+OK", "CONFIG SET tracking-table-max-keys 50");
    eventually_int(info(admin, "tracking_total_keys"), <=, LIMIT);
    const long long kept = info(admin, "tracking_total_keys");
    ck_assert_int_gt(kept, LIMIT / 2);
    ck_assert_int_eq(count_invalidations(reader), KEYS - kept);
    ck_assert_int_ge(read_many(reader) + count_invalidations(reader), KEYS - 2 * LIMIT);
    ck_assert_int_le(info(admin, "tracking_total_keys"), 2LL * LIMIT);
    redisFree(reader);
    redisFree(admin);
    server_stop(&server);
}
END_TEST

/* Reads missing keys whose names take `mib` MiB, and checks that each key is either still tracked
 * or was invalidated. The server tracks no other keys. Returns the MiB that are still tracked. */
static long long read_long_names(redisContext *reader, redisContext *admin, int mib) {
    char command[LONG_NAME_BYTES + 8];
    int invalidations = 0;
    for (int batch = 0; batch < mib * NAMES_PER_MIB; batch += NAMES_PER_BATCH) {
        for (int i = 0; i < NAMES_PER_BATCH; i++) {
            snprintf(command, sizeof(command), "GET %0*d", LONG_NAME_BYTES, batch + i);
            client_send(reader, command);
        }
        for (int replies = 0; replies < NAMES_PER_BATCH;) {
            const bool is_push = client_read(reader).bytes[0] == '>';
            invalidations += is_push;
            replies += !is_push;
        }
    }
    /* Housekeeping may still invalidate keys. */
    eventually_int((invalidations += count_invalidations(reader)) +
                       info(admin, "tracking_total_keys"),
                   ==, (long long)mib * NAMES_PER_MIB);
    return info(admin, "tracking_total_keys") / NAMES_PER_MIB;
}

/* Writes about `mib` MiB of data. */
static void write_data(redisContext *writer, int mib) {
    for (int i = 0; i < mib * 16; i++) {
        char command[64];
        snprintf(command, sizeof(command), "SETRANGE data:%d 65000 x", i);
        EXPECT(writer, ":65001", command);
    }
}

START_TEST(tracked_keys_take_at_most_half_of_maxmemory) {
    struct server server =
        server_start(server_worker_options[_i], MAXMEMORY, "--maxmemory-policy allkeys-lru", NULL);
    redisContext *admin = server_connect(&server);
    redisContext *reader = tracking_connect(&server, "CLIENT TRACKING on");
    write_data(admin, 4);
    ck_assert_int_eq(read_long_names(reader, admin, 12), 12);
    redisFree(reader);
    expect_info(admin, "tracking_total_keys", 0);
    reader = tracking_connect(&server, "CLIENT TRACKING on");
    ck_assert_int_le(read_long_names(reader, admin, 40), 16);
    ck_assert_int_eq(info(admin, "evicted_keys"), 0);
    redisFree(reader);
    redisFree(admin);
    server_stop(&server);
}
END_TEST

START_TEST(tracked_keys_take_only_an_allowance_of_a_full_node) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *admin = server_connect(&server);
    redisContext *reader = tracking_connect(&server, "CLIENT TRACKING on");
    write_data(admin, 32);
    EXPECT(admin, "+OK", "CONFIG SET maxmemory 32mb maxmemory-policy noeviction");
    const long long kept_mib = read_long_names(reader, admin, 12);
    ck_assert_int_ge(kept_mib, 3);
    ck_assert_int_le(kept_mib, 5);
    redisFree(reader);
    redisFree(admin);
    server_stop(&server);
}
END_TEST

START_TEST(a_replica_invalidates_tracked_keys_when_its_data_needs_the_memory) {
    struct server servers[2] = {
        server_start(NULL),
        server_start(server_worker_options[_i], MAXMEMORY, "--maxmemory-policy allkeys-lru", NULL)};
    redisContext *primary = server_connect(&servers[0]);
    redisContext *replica = server_connect(&servers[1]);
    follow(replica, servers[0].port);
    wait_for_link(replica, true);
    redisContext *reader = tracking_connect(&servers[1], "CLIENT TRACKING on");
    ck_assert_int_eq(read_long_names(reader, replica, 8), 8);
    write_data(primary, 34);
    eventually_int(info(replica, "tracking_total_keys"), <, 6LL * NAMES_PER_MIB);
    int invalidations = 0;
    eventually_int((invalidations += count_invalidations(reader)) +
                       info(replica, "tracking_total_keys"),
                   ==, 8LL * NAMES_PER_MIB);
    redisFree(reader);
    redisFree(replica);
    redisFree(primary);
    server_stop(&servers[1]);
    server_stop(&servers[0]);
}
END_TEST

START_TEST(a_small_container_limits_tracked_keys_and_the_invalidations_of_a_script) {
    char root[UNIT_FOLDER_BYTES];
    unit_folder_make(root);
    mock_groups_write(root, (struct mock_file){MOCK_SELF, "0::/\n"});
    mock_groups_write(root, (struct mock_file){MOCK_V2 "/memory.max", "67108864\n"});
    mock_groups_write(root, (struct mock_file){MOCK_V2 "/memory.swap.max", "0\n"});
    struct server server =
        server_start(server_worker_options[_i], "--control-group-root", root, NULL);
    redisContext *admin = server_connect(&server);
    redisContext *reader = tracking_connect(&server, "CLIENT TRACKING on");
    ck_assert_int_le(read_long_names(reader, admin, 32), 24);
    client_send(reader, "EVAL for\ti=1,2e4\tdo\tredis.call('get',('x'):rep(4e3)..i)end 0");
    expect_info(admin, "client_output_buffer_limit_disconnections", 1);
    redisFree(reader);
    redisFree(admin);
    server_stop(&server);
    mock_groups_remove(root);
}
END_TEST

START_TEST(a_redirect_target_that_does_not_read_is_disconnected_from_a_full_node) {
    if (server_is_sanitized()) {
        unit_skip("only jemalloc counts the memory of clients");
        return;
    }
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *reader = server_connect(&server);
    redisContext *target = tracking_connect(&server, "CLIENT TRACKING off");
    write_data(reader, 8);
    EXPECT(reader, "+OK", "CONFIG SET maxmemory 8mb maxmemory-policy noeviction");
    char command[LONG_NAME_BYTES + 8];
    snprintf(command, sizeof(command), "CLIENT TRACKING on REDIRECT %ld",
             strtol(client_ask(target, "CLIENT ID").bytes + 1, NULL, 10));
    EXPECT(reader, "+OK", command);
    for (int i = 0; i < 40 * NAMES_PER_MIB; i++) {
        snprintf(command, sizeof(command), "GET %0*d", LONG_NAME_BYTES, i);
        EXPECT(reader, "nil", command);
    }
    /* A wait would also accept the later disconnection of any client that has stalled. */
    ck_assert_int_eq(info(reader, "evicted_clients"), 1);
    redisFree(target);
    redisFree(reader);
    server_stop(&server);
}
END_TEST

START_TEST(readers_that_have_closed_are_forgotten) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *admin = server_connect(&server);
    redisContext *stays = tracking_connect(&server, "CLIENT TRACKING on");
    EXPECT(stays, "nil", "GET key");
    for (int i = 0; i < ROUNDS / 2; i++) {
        redisContext *passes = tracking_connect(&server, "CLIENT TRACKING on");
        EXPECT(passes, "nil", "GET key");
        redisFree(passes);
        expect_info(admin, "tracking_clients", 1);
    }
    EXPECT_NEXT(stays, ">[invalidate [key]]");
    ck_assert_int_lt(info(admin, "tracking_total_items"), ROUNDS / 4);
    redisFree(stays);
    expect_info(admin, "tracking_total_keys", 0);
    redisFree(admin);
    server_stop(&server);
}
END_TEST

START_TEST(a_replica_invalidates_what_its_copy_and_its_log_change) {
    struct server servers[2] = {server_start(NULL), server_start(server_worker_options[_i], NULL)};
    redisContext *primary = server_connect(&servers[0]);
    redisContext *replica = server_connect(&servers[1]);
    redisContext *reader = tracking_connect(&servers[1], "CLIENT TRACKING on");
    redisContext *listener = tracking_connect(&servers[1], "CLIENT TRACKING on BCAST");
    EXPECT(primary, "+OK", "SET {t}a 1");
    EXPECT(reader, "nil", "GET {t}a");
    follow(replica, servers[0].port);
    wait_for_link(replica, true);
    EXPECT_NEXT(reader, ">[invalidate [{t}a]]");
    EXPECT_NEXT(listener, DROP_ALL);
    redisFree(listener);
    expect_soon(replica, "1", "GET {t}a");
    EXPECT(reader, "[1 nil]", "MGET {t}a {t}b");
    listener = tracking_connect(&servers[1], "CLIENT TRACKING on BCAST");
    EXPECT(primary, "+OK", "RENAME {t}a {t}b");
    EXPECT_NEXT(reader, ">[invalidate [{t}a]]");
    EXPECT_NEXT(reader, ">[invalidate [{t}b]]");
    EXPECT_NEXT(listener, ">[invalidate [{t}a {t}b]]");
    EXPECT(primary, "+OK", "FLUSHALL");
    EXPECT_NEXT(reader, DROP_ALL);
    expect_no_invalidation(reader);
    redisFree(listener);
    redisFree(reader);
    redisFree(replica);
    redisFree(primary);
    server_stop(&servers[1]);
    server_stop(&servers[0]);
}
END_TEST

START_TEST(invalidations_need_no_quorum) {
    struct server server = server_start(server_worker_options[_i], "--appendonly yes", NULL);
    redisContext *writer = server_connect(&server);
    redisContext *reader = tracking_connect(&server, "CLIENT TRACKING on");
    EXPECT(reader, "nil", "GET key");
    EXPECT(reader, "+OK", "CLIENT QUORUM WRITE 2 TIMEOUT 1");
    EXPECT(writer, "+OK", "SET key 1");
    EXPECT(reader, ">[invalidate [key]]", "PING");
    redisFree(reader);
    redisFree(writer);
    server_stop(&server);
}
END_TEST

START_TEST(broadcast_names_only_keys_that_the_user_may_read) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *admin = server_connect(&server);
    redisContext *listener = tracking_connect(&server, "CLIENT TRACKING on BCAST");
    EXPECT(admin, "+OK", "ACL SETUSER ada on nopass +@all ~own:* %W~drop:*");
    EXPECT(listener, "+OK", "AUTH ada any");
    EXPECT(admin, "+OK", "MSET secret 1 own:1 1 drop:1 1");
    EXPECT_NEXT(listener, ">[invalidate [own:1]]");
    EXPECT(admin, "+OK", "ACL SETUSER ada resetkeys %R~secret");
    EXPECT(admin, "+OK", "SET own:1 2");
    EXPECT(admin, "+OK", "SET secret 2");
    EXPECT_NEXT(listener, ">[invalidate [secret]]");
    EXPECT(admin, ":1", "ACL DELUSER ada");
    EXPECT(admin, "+OK", "SET secret 3");
    expect_closed(listener);
    redisFree(listener);
    redisFree(admin);
    server_stop(&server);
}
END_TEST

START_TEST(broadcast_names_only_keys_of_databases_that_the_user_may_read) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *admin = server_connect(&server);
    EXPECT(admin, "+OK", "ACL SETUSER ada on nopass +@all ~* db=1 (%R~shared db=2)");
    redisContext *listener = tracking_connect(&server, "CLIENT TRACKING on BCAST");
    EXPECT(listener, "+OK", "AUTH ada any");
    EXPECT(admin, "+OK", "MSET secret 1 moved 1 copied 1");
    EXPECT(admin, "+OK", "RENAME secret hidden");
    EXPECT(admin, ":1", "MOVE hidden 2");
    expect_no_invalidation(listener);
    EXPECT(admin, ":1", "MOVE moved 1");
    EXPECT_NEXT(listener, ">[invalidate [moved]]");
    EXPECT(admin, ":1", "COPY copied copied DB 1");
    EXPECT_NEXT(listener, ">[invalidate [copied]]");
    /* One name changes in three databases at once. */
    EXPECT(admin, "nil",
           "EVAL for\ti=0,2\tdo\tredis.call('select',i)redis.call('set','shared',1)end 0");
    EXPECT_NEXT(listener, ">[invalidate [shared]]");
    expect_no_invalidation(listener);
    redisFree(listener);
    redisFree(admin);
    server_stop(&server);
}
END_TEST

START_TEST(broadcast_of_a_replica_names_only_keys_of_databases_that_the_user_may_read) {
    struct server primary = server_start(server_worker_options[_i], NULL);
    struct server replica = server_start(server_worker_options[_i], NULL);
    redisContext *writer = server_connect(&primary);
    redisContext *listener = server_connect(&replica);
    EXPECT(writer, "+OK", "SET copied 1");
    follow(listener, primary.port);
    expect_soon(listener, "1", "GET copied");
    wait_for_link(listener, true);
    EXPECT(listener, "+OK", "ACL SETUSER ada on nopass +@all ~* db=1");
    EXPECT_PART(listener, "proto :3", "HELLO 3 AUTH ada any");
    EXPECT(listener, "+OK", "CLIENT TRACKING on BCAST");
    EXPECT(writer, "+OK", "MSET secret 1 moved 1");
    EXPECT(writer, ":1", "MOVE moved 1");
    EXPECT_NEXT(listener, ">[invalidate [moved]]");
    EXPECT(writer, "+OK", "SELECT 1");
    EXPECT(writer, "+OK", "SET own 1");
    EXPECT_NEXT(listener, ">[invalidate [own]]");
    redisFree(listener);
    redisFree(writer);
    server_stop(&replica);
    server_stop(&primary);
}
END_TEST

/* Caches the list `done`, and blocks in a BLMOVE to it that the writer then serves. */
static void move_to_cached_list(redisContext *reader, redisContext *writer) {
    EXPECT_PART(reader, ":", "LLEN done");
    client_send(reader, "BLMOVE jobs done LEFT LEFT 0");
    expect_waiting(writer, 1);
    EXPECT(writer, ":1", "RPUSH jobs job");
    EXPECT_NEXT(reader, "job");
}

START_TEST(a_blocked_write_invalidates_after_its_reply_unless_noloop_is_set) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *writer = server_connect(&server);
    redisContext *readers[READERS];
    for (int i = 0; i < READERS; i++) {
        readers[i] = tracking_connect(&server, "CLIENT TRACKING on");
        move_to_cached_list(readers[i], writer);
        EXPECT_NEXT(readers[i], ">[invalidate [done]]");
        EXPECT(readers[i], "+OK", "CLIENT TRACKING on NOLOOP");
        move_to_cached_list(readers[i], writer);
        expect_no_invalidation(readers[i]);
    }
    for (int i = 0; i < READERS; i++) {
        redisFree(readers[i]);
    }
    redisFree(writer);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        each_read_is_followed_by_one_invalidation_and_then_by_a_newer_value,
        swapped_or_reloaded_data_drops_all_caches,
        expired_fields_and_keys_of_sort_patterns_are_invalidated,
        commands_that_wait_hold_back_no_invalidation_and_leave_nothing_stale,
        a_blocked_write_invalidates_after_its_reply_unless_noloop_is_set,
        keys_beyond_the_limit_are_invalidated,
        tracked_keys_take_at_most_half_of_maxmemory,
        tracked_keys_take_only_an_allowance_of_a_full_node,
        a_replica_invalidates_tracked_keys_when_its_data_needs_the_memory,
        a_small_container_limits_tracked_keys_and_the_invalidations_of_a_script,
        a_redirect_target_that_does_not_read_is_disconnected_from_a_full_node,
        readers_that_have_closed_are_forgotten,
        a_replica_invalidates_what_its_copy_and_its_log_change,
        invalidations_need_no_quorum,
        broadcast_names_only_keys_that_the_user_may_read,
        broadcast_names_only_keys_of_databases_that_the_user_may_read,
        broadcast_of_a_replica_names_only_keys_of_databases_that_the_user_may_read,
    };
    return unit_run(server_suite("tracking", tests, UNIT_COUNT(tests)));
}
