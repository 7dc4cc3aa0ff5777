/* Background work must not keep a second copy of a large key in anonymous memory. */
#include "base/io/clock.h"
#include "tests/integration/proxy.h"
#include "tests/integration/undo_jobs.h"

#include <pthread.h>
#include <stdatomic.h>

#define KEY_MIB 64
/* The key, the empty server and bounded buffers; less than the key twice. */
#define PEAK_MIB_MAX (KEY_MIB + 56)

/* A server whose anonymous resident memory is sampled, because the kernel keeps no peak of it. */
struct watched {
    struct server server;
    redisContext *client;
    pthread_t thread;
    atomic_bool is_over;
    atomic_long peak_mib;
};

static void *sample(void *context) {
    struct watched *watched = context;
    char path[64];
    (void)snprintf(path, sizeof(path), "/proc/%d/status", (int)watched->server.pid);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    ck_assert_int_ge(fd, 0);
    while (!watched->is_over) {
        char status[4096] = "";
        ck_assert_int_gt(pread(fd, status, sizeof(status) - 1, 0), 0);
        const char *field = strstr(status, "RssAnon:");
        const long mib = field == NULL ? 0 : strtol(field + strlen("RssAnon:"), NULL, 10) / 1024;
        if (mib > watched->peak_mib) {
            watched->peak_mib = mib;
        }
        server_sleep_ms(5); /* pacing */
    }
    close(fd);
    return NULL;
}

static void start(struct watched *watched, const char *option) {
    *watched = (struct watched){
        .server = server_start("--workers 2", "--appendonly yes", "--rdbcompression no",
                               "--auto-aof-rewrite-percentage 0", option, NULL)};
    watched->client = server_connect(&watched->server);
    ck_assert_int_eq(pthread_create(&watched->thread, NULL, sample, watched), 0);
}

static void stop_sampling(struct watched *watched) {
    if (!atomic_exchange(&watched->is_over, true)) {
        pthread_join(watched->thread, NULL);
    }
}

/* Checks the peak so far, and stops the server. */
static void finish(struct watched *watched) {
    stop_sampling(watched);
    redisFree(watched->client);
    server_kill(&watched->server);
    server_remove_folder(watched->server.folder);
    ck_assert_int_gt(watched->peak_mib, KEY_MIB / 2);
    ck_assert_int_le(watched->peak_mib, PEAK_MIB_MAX);
}

/* Repeats a command that takes a value, until KEY_MIB are written. */
static void fill(const struct watched *watched, const char *command) {
    for (int i = 0; i < KEY_MIB * 16; i++) {
        ck_assert(client_ask_with(watched->client, command, 65000).bytes[0] != '-');
    }
}

/* Adds elements that cannot be compressed to the list "a". */
static void push_random(redisContext *client, int mib) {
    static uint64_t element[8000];
    for (int i = 0; i < mib * 16; i++) {
        ck_assert_int_eq(getrandom(element, sizeof(element), 0), sizeof(element));
        freeReplyObject(redisCommand(client, "RPUSH a %b", element, sizeof(element)));
    }
}

static void sync_from(const struct watched *replica, const struct watched *primary) {
    follow(replica->client, primary->server.port);
    wait_for_link(replica->client, true);
    expect_soon(replica->client, ":1", "DBSIZE");
}

START_TEST(a_stream_is_saved) {
    struct watched node;
    start(&node, NULL);
    fill(&node, "XADD a * field");
    EXPECT(node.client, "+OK", "SAVE");
    finish(&node);
}
END_TEST

START_TEST(a_list_is_renamed_during_a_save) {
    struct watched node;
    start(&node, NULL);
    fill(&node, "RPUSH c");
    EXPECT_PART(node.client, "+Background", "BGSAVE");
    EXPECT(node.client, "+OK", "RENAME c b"); /* to another slot of the same store */
    expect_info(node.client, "rdb_bgsave_in_progress", 0);
    ck_assert(server_has(&node.server, "dump.rdb"));
    finish(&node);
}
END_TEST

START_TEST(a_string_grows_and_changes_during_a_save) {
    struct watched node;
    start(&node, NULL);
    fill(&node, "APPEND a");
    EXPECT_PART(node.client, "+Background", "BGSAVE");
    eventually(client_ask(node.client, "SETRANGE a 0 y").bytes[0] == ':' &&
               info(node.client, "rdb_bgsave_in_progress") == 0);
    EXPECT(node.client, ":266240001", "BITCOUNT a");
    finish(&node);
}
END_TEST

/* Unlike a plain write, a script does not wait until the snapshot has the string. */
START_TEST(a_script_changes_a_string_during_a_save) {
    struct watched node;
    start(&node, NULL);
    fill(&node, "APPEND a");
    EXPECT_PART(node.client, "+Background", "BGSAVE");
    eventually(
        client_ask(node.client, "EVAL return(redis.call('SETRANGE',KEYS[1],0,'y')) 1 a").bytes[0] ==
            ':' &&
        info(node.client, "rdb_bgsave_in_progress") == 0);
    redisFree(node.client);
    stop_sampling(&node);
    server_kill(&node.server);
    server_restart(&node.server, "--appendonly yes", NULL);
    node.client = server_connect(&node.server);
    EXPECT(node.client, ":266240001", "BITCOUNT a");
    finish(&node);
}
END_TEST

START_TEST(a_deleted_list_is_recovered) {
    struct watched node;
    start(&node, NULL);
    fill(&node, "RPUSH a");
    server_sleep_ms(5);
    const long long time_ms = clock_wall_ms();
    server_sleep_ms(5);
    EXPECT(node.client, "+OK", "FLUSHALL SYNC");
    freeReplyObject(job_await(node.client, job_begin(node.client, "APPLY AT %lld", time_ms)));
    EXPECT(node.client, ":1024", "LLEN a");
    finish(&node);
}
END_TEST

START_TEST(a_list_is_restored) {
    struct watched node;
    start(&node, NULL);
    struct server source = server_start("--appendonly no", NULL);
    redisContext *client = server_connect(&source);
    push_random(client, KEY_MIB);
    freeReplyObject(redisCommand(client, "MIGRATE 127.0.0.1 %d a 0 180000", node.server.port));
    EXPECT(node.client, ":1024", "LLEN a");
    redisFree(client);
    server_stop(&source);
    finish(&node);
}
END_TEST

START_TEST(a_full_sync_replaces_a_large_slot) {
    struct watched primary;
    struct watched replica;
    start(&primary, NULL);
    start(&replica, "--maxmemory 72mb");
    fill(&primary, "RPUSH a");
    fill(&replica, "XADD a * field");
    sync_from(&replica, &primary);
    EXPECT(replica.client, ":1024", "LLEN a");
    finish(&replica);
    finish(&primary);
}
END_TEST

START_TEST(a_full_sync_discards_other_slots_at_maxmemory) {
    struct watched primary;
    struct watched replica;
    start(&primary, NULL);
    start(&replica, "--maxmemory 72mb");
    fill(&primary, "RPUSH b"); /* slot 3300 */
    fill(&replica, "RPUSH c"); /* slot 7365 */
    sync_from(&replica, &primary);
    EXPECT(replica.client, ":1024", "LLEN b");
    ck_assert_uint_eq(server_log_count(&replica.server, "deleting old keys"), 1);
    expect_info(replica.client, "slave_priority", 100);
    finish(&replica);
    finish(&primary);
}
END_TEST

/* Promotes a replica that has received 20 of the 24 MiB that replace its list. */
static void promote_during_sync(const char *maxmemory, bool keeps_list) {
    struct server primary = server_start("--appendonly no", NULL);
    struct server replica = server_start("--appendonly no", maxmemory, NULL);
    redisContext *writer = server_connect(&primary);
    redisContext *client = server_connect(&replica);
    push_random(writer, 24);
    push_random(client, 16);
    struct proxy proxy;
    proxy_start(&proxy, primary.port);
    atomic_store(&proxy.left, 20 << 20);
    follow(client, proxy.port);
    eventually_int(atomic_load(&proxy.left), <=, 0);
    proxy_stop(&proxy);
    expect_info(client, "slave_priority", 0);
    EXPECT(client, "+OK", "REPLICAOF NO ONE FORCE");
    expect_soon(client, keeps_list ? ":256" : ":0", "LLEN a");
    if (!keeps_list) {
        server_expect_log(&replica, "Some slots may be empty");
    }
    redisFree(writer);
    redisFree(client);
    server_stop(&replica);
    server_stop(&primary);
}

START_TEST(a_full_sync_keeps_old_keys_that_fit) {
    promote_during_sync("--maxmemory 0", true);
    promote_during_sync("--maxmemory 64mb", true);
}
END_TEST

START_TEST(a_replica_that_deleted_old_keys_says_so) {
    promote_during_sync("--maxmemory 22mb", false);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_stream_is_saved,
        a_list_is_renamed_during_a_save,
        a_string_grows_and_changes_during_a_save,
        a_script_changes_a_string_during_a_save,
        a_deleted_list_is_recovered,
        a_list_is_restored,
        a_full_sync_replaces_a_large_slot,
        a_full_sync_discards_other_slots_at_maxmemory,
        a_full_sync_keeps_old_keys_that_fit,
        a_replica_that_deleted_old_keys_says_so,
    };
    /* A sanitizer needs many times the memory itself. */
    return unit_run(unit_suite("large_key", tests, server_is_sanitized() ? 0 : UNIT_COUNT(tests)));
}
