/* The memory limit of a mock control group, and maxmemory as a percentage. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* nftw */
#endif

#include "tests/integration/process.h"
#include "tests/integration/replicas.h"
#include "tests/unit/mock_groups.h"

#include <sysexits.h>

#define MIB (1024LL * 1024)
#define LIMIT MOCK_V2 "/pod/memory.max"
#define USED MOCK_V2 "/pod/memory.current"

struct container {
    char root[UNIT_FOLDER_BYTES];
    struct server server;
    redisContext *client;
};

static void set_mib(const struct container *container, const char *path, long long mib) {
    char text[32];
    snprintf(text, sizeof(text), "%lld\n", mib * MIB);
    mock_groups_write(container->root, (struct mock_file){path, text});
}

/* Starts a server in a group whose parent has a limit of 400 MiB. */
static struct container container_start(int loop, const char *options) {
    struct container container;
    char root_option[2 * UNIT_FOLDER_BYTES];
    unit_folder_make(container.root);
    mock_groups_write(container.root, (struct mock_file){MOCK_SELF, "0::/pod/tarn\n"});
    set_mib(&container, LIMIT, 400);
    snprintf(root_option, sizeof(root_option), "--control-group-root %s", container.root);
    container.server = server_start(server_worker_options[loop], root_option, options, NULL);
    container.client = server_connect(&container.server);
    return container;
}

static void container_stop(struct container *container) {
    redisFree(container->client);
    server_stop(&container->server);
    mock_groups_remove(container->root);
}

START_TEST(a_percentage_follows_the_limit_and_then_the_machine) {
    struct container container = container_start(
        _i, "--maxmemory 75% --maxmemory-policy allkeys-lru --enable-debug-command local");
    redisContext *client = container.client;
    EXPECT(client, "[maxmemory 314572800]", "CONFIG GET maxmemory");
    ck_assert_int_eq(info(client, "tarn_memory_limit"), 400 * MIB);
    ck_assert_int_eq(info(client, "tarn_maxmemory_percent"), 75);
    EXPECT(client, "+OK", "DEBUG POPULATE 200 key 100000");
    ck_assert_int_eq(info(client, "evicted_keys"), 0);

    set_mib(&container, LIMIT, 20);
    expect_info(client, "maxmemory", 15 * MIB);
    EXPECT(client, "+OK", "SET one more");
    ck_assert_int_gt(info(client, "evicted_keys"), 0);

    mock_groups_write(container.root, (struct mock_file){LIMIT, "max\n"});
    expect_info(client, "maxmemory", info(client, "total_system_memory") * 75 / 100);
    ck_assert_int_eq(info(client, "tarn_memory_limit"), 0);
    ck_assert_uint_eq(server_log_count(&container.server, "The kernel kills"), 0);
    container_stop(&container);
}
END_TEST

START_TEST(config_set_takes_a_percentage_or_bytes_all_or_nothing) {
    struct container container = container_start(_i, "--maxmemory 100mb");
    redisContext *client = container.client;
    EXPECT(client, "+OK", "CONFIG SET maxmemory 50%");
    EXPECT_PART(client, "less or equal to 100", "CONFIG SET maxmemory 101%");
    EXPECT_PART(client, "must be a memory value", "CONFIG SET maxmemory -5%");
    char refused[64];
    snprintf(refused, sizeof(refused), "CONFIG SET maxmemory 10%% metrics-port %d",
             container.server.port);
    EXPECT_PART(client, "Unable to listen", refused);
    ck_assert_int_eq(info(client, "maxmemory"), 200 * MIB);

    EXPECT(client, "+OK", "CONFIG SET maxmemory 200mb");
    set_mib(&container, LIMIT, 210);
    server_expect_log(&container.server, "210 MiB, and maxmemory is too high");
    ck_assert_int_eq(info(client, "maxmemory"), 200 * MIB);
    container_stop(&container);
}
END_TEST

START_TEST(the_log_warns_at_the_start_and_once_at_each_level) {
    static const long long used_mib[] = {304, 290, 308, 384};
    struct container container = container_start(_i, NULL);
    server_expect_log(&container.server, "400 MiB, and maxmemory is not set");
    for (size_t i = 0; i < UNIT_COUNT(used_mib); i++) {
        set_mib(&container, USED, used_mib[i]);
        expect_info(container.client, "tarn_memory_limit_used", used_mib[i] * MIB);
    }
    server_expect_log(&container.server, "uses 76% of its memory limit: 304 of 400 MiB");
    server_expect_log(&container.server, "uses 96% of its memory limit");
    ck_assert_uint_eq(server_log_count(&container.server, "of its memory limit"), 2);
    container_stop(&container);
}
END_TEST

#define SMALL_CACHE "--maxmemory 8mb --maxmemory-policy allkeys-lru"

START_TEST(a_startup_or_full_sync_that_exceeds_maxmemory_is_logged) {
    struct server primary = server_start("--appendonly yes --enable-debug-command yes", NULL);
    redisContext *client = server_connect(&primary);
    EXPECT(client, "+OK", "DEBUG POPULATE 1000 key 12000");
    for (int evicts = 0; evicts < 2; evicts++) {
        struct server second =
            server_start(SMALL_CACHE, "--replica-ignore-maxmemory", evicts ? "no" : "yes", NULL);
        redisContext *replica = server_connect(&second);
        follow(replica, primary.port);
        wait_for_link(replica, true);
        if (!evicts) {
            server_expect_log(&second, "If this replica is promoted, it will evict keys");
            EXPECT(replica, "+OK", "REPLICAOF NO ONE");
        }
        server_expect_log(&second, "This node will evict keys");
        redisFree(replica);
        server_stop(&second);
    }
    redisFree(client);
    server_kill(&primary);
    server_restart(&primary, "--appendonly yes --maxmemory 8mb", NULL);
    server_expect_log(&primary, "This node will reject writes");
    server_kill(&primary);
    server_restart(&primary, "--appendonly yes", SMALL_CACHE, NULL);
    server_expect_log(&primary, "This node will evict keys");
    ck_assert_uint_eq(server_log_count(&primary, "will evict keys"), 1);
    server_stop(&primary);
}
END_TEST

START_TEST(a_maxmemory_below_the_overhead_is_refused_at_startup) {
    struct container container = container_start(_i, nullptr);
    set_mib(&container, LIMIT, 100);
    static const char *const limits[] = {"100", "1mb", "1%"};
    for (size_t i = 0; i < 2 * UNIT_COUNT(limits); i++) {
        const struct process_end end = process_run(
            "--port", "0", "--dir", container.root, "--control-group-root", container.root,
            "--maxmemory", limits[i / 2], i % 2 == 0 ? "--check-config" : nullptr, nullptr);
        process_expect(&end, EX_CONFIG, "no key would fit");
    }
    ck_assert(!file_exists(container.root, "log"));
    container_stop(&container);
}
END_TEST

START_TEST(config_set_evicts_nothing_for_a_maxmemory_without_its_unit) {
    struct container container = container_start(_i, "--maxmemory-policy allkeys-lru");
    redisContext *client = container.client;
    EXPECT(client, "+OK", "SET key value");
    EXPECT_PART(client, "check its unit", "CONFIG SET maxmemory 100");
    EXPECT(client, "+OK", "CONFIG SET maxmemory 100 maxmemory-policy noeviction");
    EXPECT_PART(client, "check its unit", "CONFIG SET maxmemory-policy volatile-lru");
    EXPECT(client, "+OK", "CONFIG SET maxmemory-policy allkeys-lru maxmemory 100mb");
    EXPECT(client, ":1", "DBSIZE");
    EXPECT(client, "+OK", "CONFIG SET maxmemory 1");
    container_stop(&container);
}
END_TEST

START_TEST(config_set_evicts_no_keys_for_a_maxmemory_below_the_overhead) {
    if (server_is_sanitized()) {
        unit_skip("only jemalloc counts the memory of a node without keys");
        return;
    }
    struct server server = server_start(server_worker_options[_i], "--enable-debug-command yes",
                                        "--maxmemory-policy allkeys-lru", nullptr);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "CONFIG SET maxmemory 1mb");
    EXPECT(client, "+OK", "CONFIG SET maxmemory 0");
    EXPECT(client, "+OK", "DEBUG POPULATE 1000 key 2000");
    EXPECT_PART(client, "would evict every key", "CONFIG SET maxmemory 1mb");
    EXPECT(client, "+OK", "CONFIG SET maxmemory 1mb maxmemory-policy volatile-lru");
    EXPECT_PART(client, "would evict every key", "CONFIG SET maxmemory-policy allkeys-lfu");
    EXPECT(client, "+OK", "CONFIG SET maxmemory 0");
    EXPECT(client, ":1", "EXPIRE key:1 1000");
    EXPECT_PART(client, "would evict every key", "CONFIG SET maxmemory 1mb");
    EXPECT(client, ":1000", "DBSIZE");
    EXPECT(client, "+OK", "CONFIG SET maxmemory 1 maxmemory-policy allkeys-lru");
    expect_soon(client, ":0", "DBSIZE");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The tests of Redis derive limits from used_memory, which can be below the estimated overhead. */
START_TEST(config_set_accepts_a_maxmemory_near_the_memory_in_use) {
    struct server server =
        server_start(server_worker_options[_i], "--maxmemory-policy allkeys-lru", nullptr);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET key value");
    const long long used = info(client, "used_memory") - info(client, "mem_not_counted_for_evict");
    char command[64];
    snprintf(command, sizeof(command), "CONFIG SET maxmemory %lld", used + 100'000);
    EXPECT(client, "+OK", command);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The lowest limit that is accepted must be close to the memory use of an empty server. */
START_TEST(the_estimate_of_the_overhead_fits_an_empty_server) {
    if (server_is_sanitized()) {
        unit_skip("only jemalloc counts the memory of a node without keys");
        return;
    }
    const char *workers = _i == 0 ? "1" : "16";
    for (int is_clustered = 0; is_clustered < 2; is_clustered++) {
        const char *cluster = is_clustered ? "yes" : "no";
        struct server server =
            server_start("--workers", workers, "--cluster-enabled", cluster, nullptr);
        redisContext *client = server_connect(&server);
        const long long used =
            info(client, "used_memory") - info(client, "mem_not_counted_for_evict");
        for (int is_enough = 0; is_enough < 2; is_enough++) {
            char limit[32];
            snprintf(limit, sizeof(limit), "%lld", used * (is_enough ? 125 : 80) / 100);
            const struct process_end end =
                process_run("--check-config", "--dir", server.folder, "--workers", workers,
                            "--cluster-enabled", cluster, "--maxmemory", limit, nullptr);
            process_expect(&end, is_enough ? EX_OK : EX_CONFIG, is_enough ? "valid" : "would fit");
        }
        redisFree(client);
        server_stop(&server);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_percentage_follows_the_limit_and_then_the_machine,
        config_set_takes_a_percentage_or_bytes_all_or_nothing,
        the_log_warns_at_the_start_and_once_at_each_level,
        a_startup_or_full_sync_that_exceeds_maxmemory_is_logged,
        a_maxmemory_below_the_overhead_is_refused_at_startup,
        config_set_evicts_nothing_for_a_maxmemory_without_its_unit,
        config_set_evicts_no_keys_for_a_maxmemory_below_the_overhead,
        config_set_accepts_a_maxmemory_near_the_memory_in_use,
        the_estimate_of_the_overhead_fits_an_empty_server,
    };
    return unit_run(server_suite("memory_limit", tests, UNIT_COUNT(tests)));
}
