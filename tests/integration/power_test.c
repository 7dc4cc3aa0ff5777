/* Real servers that lose power: what docs/persistence.md promises for it. See tests/power/power.h
 * for what a loss may take. The number behind a failed test's name is its seed; utils/crash --power
 * tries more of them. */
#include "tests/integration/nodes.h"
#include "tests/integration/replicas.h"

#include "tests/crash/storm.h"
#include "tests/power/power.h"

#include <limits.h>

#define ROUNDS (server_is_sanitized() ? 3 : 10)
#define SYNC_US 5000
/* So long that a reply which does not wait for a sync is far ahead of it. */
#define SLOW_SYNC_US 100000

struct machine {
    struct server server;
    struct power *power;
    uint32_t sync_us;
    bool is_direct; /* its log, with odd seeds */
};

/* The build of this test made the recorder, and the test runs in that build's folder. */
static const char *recorder(void) {
    static char path[PATH_MAX];
    ck_assert_msg(realpath("tests/power/recorder.so", path) != NULL, "the recorder is missing");
    return path;
}

static void machine_start(struct machine *machine, const char *options, const char *more) {
    power_join(machine->power, recorder(), machine->sync_us);
    const char *way =
        machine->is_direct ? "--log-direct yes --log-segment-size 256kb" : "--log-direct no";
    server_restart(&machine->server, way, "--save", options, more, NULL);
    power_leave();
}

static struct machine machine_new_with(int seed, uint32_t sync_us, const char *options,
                                       const char *more) {
    struct machine machine = {
        .server = {.port = server_free_port()}, .sync_us = sync_us, .is_direct = seed % 2 == 1};
    unit_folder_make(machine.server.folder);
    machine.power = power_new(machine.server.folder, (uint64_t)seed);
    machine_start(&machine, options, more);
    return machine;
}

static struct machine machine_new(int seed, const char *options, const char *more) {
    return machine_new_with(seed, SYNC_US, options, more);
}

static void machine_lose_power(struct machine *machine) {
    server_kill(&machine->server);
    power_lose(machine->power);
}

static void machine_free(struct machine *machine) {
    power_free(machine->power);
    server_stop(&machine->server);
}

static void ask(const struct machine *machine, const char *wanted, const char *command) {
    redisContext *client = server_connect(&machine->server);
    EXPECT(client, wanted, command);
    redisFree(client);
}

/* ---- one server ---- */

static void expect_storm_survived(const char *sync, uint64_t seed) {
    signal(SIGPIPE, SIG_IGN);
    struct storm_plan plan = {
        .program = getenv("TARN_SERVER"),
        .recorder = recorder(),
        .seed = seed,
        .rounds = ROUNDS,
        .sync = sync,
    };
    struct storm_result result;
    ck_assert_msg(storm_run(&plan, &result), "%s", result.report);
    ck_assert_uint_gt(result.losses, 0);
}

START_TEST(with_always_no_acknowledged_write_is_lost) {
    expect_storm_survived("always", 1);
}
END_TEST

START_TEST(with_everysec_only_the_end_of_what_was_not_synced_is_lost) {
    expect_storm_survived("everysec", 2);
}
END_TEST

START_TEST(the_first_write_of_a_new_folder_is_there) {
    struct machine machine = machine_new(_i, "--appendfsync always", NULL);
    ask(&machine, "+OK", "SET key 1");
    machine_lose_power(&machine);
    machine_start(&machine, "--appendfsync always", NULL);
    ask(&machine, "1", "GET key");
    machine_free(&machine);
}
END_TEST

/* log/ is log.old/ then, and does not come back. */
START_TEST(a_log_that_was_switched_off_stays_away) {
    struct machine machine = machine_new(_i, "--appendfsync always", NULL);
    ask(&machine, "+OK", "SET key old");
    ask(&machine, "+OK", "CONFIG SET appendonly no");
    eventually(server_has(&machine.server, "log.old"));
    ask(&machine, "+OK", "SET key new");
    ask(&machine, "+OK", "SAVE");
    machine_lose_power(&machine);
    machine_start(&machine, "--appendonly no", NULL);
    ask(&machine, "new", "GET key");
    machine_free(&machine);
}
END_TEST

static void await_log(const struct machine *machine, const char *state) {
    for (struct patience patience = PATIENCE;;) {
        struct reply_text text = node_ask(&machine->server, "INFO persistence");
        if (strstr(text.bytes, state) != NULL &&
            strstr(text.bytes, "aof_rewrite_in_progress:0") != NULL &&
            strstr(text.bytes, "aof_rewrite_scheduled:0") != NULL) {
            return;
        }
        patience_wait(&patience, "INFO persistence does not come to say %s", state);
    }
}

/* The write comes after the snapshot, while the name of the WAL's directory is being synced. */
START_TEST(a_log_counts_as_enabled_only_once_earlier_writes_are_synced) {
    struct machine machine =
        machine_new_with(_i, SLOW_SYNC_US, "--appendfsync always", "--appendonly no");
    ask(&machine, "+OK", "CONFIG SET appendonly yes");
    eventually(server_has(&machine.server, "log"));
    ask(&machine, "+OK", "SET key 1");
    await_log(&machine, "aof_enabled:1");
    machine_lose_power(&machine);
    machine_start(&machine, "--appendfsync always", NULL);
    ask(&machine, "1", "GET key");
    machine_free(&machine);
}
END_TEST

START_TEST(a_log_that_was_switched_on_again_is_there) {
    struct machine machine = machine_new(_i, "--appendfsync always", NULL);
    ask(&machine, "+OK", "CONFIG SET appendonly no");
    await_log(&machine, "aof_enabled:0");
    ask(&machine, "+OK", "SET before 1");
    ask(&machine, "+OK", "CONFIG SET appendonly yes");
    await_log(&machine, "aof_enabled:1");
    ask(&machine, "+OK", "SET behind 1");
    machine_lose_power(&machine);
    machine_start(&machine, "--appendfsync always", NULL);
    ask(&machine, "[1 1]", "MGET before behind");
    machine_free(&machine);
}
END_TEST

/* ---- with others ---- */

START_TEST(a_write_that_a_quorum_confirmed_is_on_this_disk_too) {
    struct machine machine = machine_new_with(_i, SLOW_SYNC_US, "--appendfsync always", NULL);
    char replicaof[64];
    snprintf(replicaof, sizeof(replicaof), "--replicaof 127.0.0.1 %d", machine.server.port);
    struct server replica = server_start("--save", "--appendfsync always", replicaof, NULL);
    redisContext *client = server_connect(&machine.server);
    EXPECT(client, "+OK", "SET key 0");
    EXPECT(client, ":1", "WAIT 1 0");
    EXPECT(client, "+OK", "CLIENT QUORUM WRITE 2");
    EXPECT(client, "+OK", "SET key 1");
    machine_lose_power(&machine);
    redisFree(client);
    server_stop(&replica);
    machine_start(&machine, "--appendfsync always", NULL);
    ask(&machine, "1", "GET key");
    machine_free(&machine);
}
END_TEST

START_TEST(a_replica_that_waitaof_counted_has_the_copied_data) {
    struct server primary = server_start("--save", "--enable-debug-command yes", NULL);
    redisContext *client = server_connect(&primary);
    EXPECT(client, "+OK", "DEBUG POPULATE 10000");
    char replicaof[64];
    snprintf(replicaof, sizeof(replicaof), "--replicaof 127.0.0.1 %d", primary.port);
    struct machine machine = machine_new_with(_i, SLOW_SYNC_US, "--appendfsync always", replicaof);
    EXPECT(client, "+OK", "SET key 1");
    EXPECT(client, "[:1 :1]", "WAITAOF 1 1 0");
    machine_lose_power(&machine);
    machine_start(&machine, "--appendfsync always", NULL);
    ask(&machine, ":10001", "DBSIZE");
    ask(&machine, "1", "GET key");
    machine_free(&machine);
    redisFree(client);
    server_stop(&primary);
}
END_TEST

START_TEST(writes_that_only_a_former_primary_had_are_kept) {
    struct machine machine = machine_new(_i, "--appendfsync always", NULL);
    struct server other = server_start("--save", NULL);
    redisContext *first = server_connect(&machine.server);
    redisContext *second = server_connect(&other);
    EXPECT(first, "+OK", "SET shared 1");
    follow(second, machine.server.port);
    wait_for_link(second, true);
    EXPECT(first, ":1", "WAIT 1 0");
    EXPECT(second, "+OK", "REPLICAOF NO ONE");
    EXPECT(second, "+OK", "SET new 1");
    EXPECT(first, "+OK", "SET lost alone");
    follow(first, other.port);
    wait_for_link(first, true);
    EXPECT(second, "+OK", "SET more 1");
    EXPECT(second, "[:1 :1]", "WAITAOF 1 1 0");
    machine_lose_power(&machine);
    char pattern[128];
    snprintf(pattern, sizeof(pattern), "%s/divergence/*", machine.server.folder);
    glob_t found;
    ck_assert_msg(glob(pattern, 0, NULL, &found) == 0, "divergence/ is empty");
    globfree(&found);
    machine_start(&machine, "--appendfsync always", NULL);
    ask(&machine, "[1 1 1 nil]", "MGET shared new more lost");
    machine_free(&machine);
    redisFree(first);
    redisFree(second);
    server_stop(&other);
}
END_TEST

START_TEST(a_node_remembers_what_its_cluster_agreed_on) {
    struct machine machine = machine_new(_i, "--cluster-enabled yes", "--appendfsync always");
    redisContext *client = server_connect(&machine.server);
    struct reply_text id = client_ask(client, "CLUSTER MYID");
    EXPECT(client, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    redisFree(client);
    machine_lose_power(&machine);
    machine_start(&machine, "--cluster-enabled yes", "--appendfsync always");
    client = server_connect(&machine.server);
    EXPECT(client, id.bytes, "CLUSTER MYID");
    redisFree(client);
    node_expect_soon(&machine.server, "cluster_slots_assigned:16384", "CLUSTER INFO");
    machine_free(&machine);
}
END_TEST

int main(void) {
    const struct {
        const char *name; /* for CK_RUN_CASE */
        const TTest *test;
        int seeds;
    } tests[] = {
        {"always", with_always_no_acknowledged_write_is_lost, 1},
        {"everysec", with_everysec_only_the_end_of_what_was_not_synced_is_lost, 1},
        {"first", the_first_write_of_a_new_folder_is_there, 4},
        {"switched", a_log_that_was_switched_off_stays_away, 4},
        {"again", a_log_that_was_switched_on_again_is_there, 3},
        {"enabled", a_log_counts_as_enabled_only_once_earlier_writes_are_synced, 1},
        {"quorum", a_write_that_a_quorum_confirmed_is_on_this_disk_too, 2},
        {"replica", a_replica_that_waitaof_counted_has_the_copied_data, 2},
        {"divergence", writes_that_only_a_former_primary_had_are_kept, 2},
        {"cluster", a_node_remembers_what_its_cluster_agreed_on, 3},
    };
    Suite *suite = suite_create("power");
    for (size_t i = 0; server_takes_preloads() && i < UNIT_COUNT(tests); i++) {
        TCase *cases = tcase_create(tests[i].name);
        tcase_set_timeout(cases, UNIT_TIMEOUT_SECONDS);
        tcase_add_loop_test(cases, tests[i].test, 0, SERVER_SHARE(tests[i].seeds));
        suite_add_tcase(suite, cases);
    }
    return unit_run(suite);
}
