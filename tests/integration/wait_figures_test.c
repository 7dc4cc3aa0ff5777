/* What an operator sees of commands that wait: in CLIENT LIST, INFO, SLOWLOG and LATENCY. */
#include "tests/integration/replicas.h"

/* Each wait lasts at least so long, and so reaches the default thresholds of the slow log. */
#define WAIT_AT_LEAST_MS 20

/* Asks until the reply has PART. */
static void expect_part_soon(redisContext *client, const char *part, const char *command) {
    eventually_part(client_ask(client, command).bytes, part);
}

/* The number behind FIELD in the reply's line that has LINE. */
static long long figure(redisContext *client, const char *command, const char *line,
                        const char *field) {
    struct reply_text text = client_ask(client, command);
    const char *begin = strstr(text.bytes, line);
    ck_assert_msg(begin != NULL, "no %s in %s", line, text.bytes);
    const char *at = strstr(begin, field);
    ck_assert_msg(at != NULL && at < strchr(begin, '\n'), "no %s in %s", field, begin);
    return strtoll(at + strlen(field), NULL, 10);
}

START_TEST(a_set_that_waits_for_its_quorum_is_in_all_figures) {
    struct server primary =
        server_start(server_worker_options[_i], "--save", "--latency-monitor-threshold 10", NULL);
    struct server replica = server_start("--appendonly no", "--save", NULL);
    redisContext *admin = server_connect(&primary);
    redisContext *client = server_connect(&primary);
    redisContext *follower = server_connect(&replica);
    follow(follower, primary.port);
    EXPECT(client, "+OK", "CLIENT SETNAME shop");
    EXPECT(client, "+OK", "CLIENT QUORUM WRITE 2 TIMEOUT 0");
    EXPECT(client, "+OK", "SET before 1");
    EXPECT(admin, "+OK", "CONFIG RESETSTAT");
    server_pause(&replica);
    client_send(client, "SET cart 1");
    expect_part_soon(admin, " waiting-for=quorum waiting-usec=", "CLIENT LIST");
    ck_assert_int_eq(figure(admin, "INFO waits", "wait_quorum:", "clients_waiting="), 1);
    server_sleep_ms(WAIT_AT_LEAST_MS);
    server_resume(&replica);
    EXPECT_NEXT(client, "+OK");

    long long wait_us = figure(admin, "INFO commandstats", "cmdstat_set:", "wait_quorum_usec=");
    ck_assert_int_gt(wait_us, 0);
    ck_assert_int_eq(figure(admin, "INFO waits", "wait_quorum:", "commands="), 1);
    ck_assert_int_eq(figure(admin, "INFO waits", "wait_quorum:", "max_usec="), wait_us);
    ck_assert_int_ge(figure(admin, "CLIENT LIST", "name=shop", "wait-quorum-usec="), wait_us);
    char entry[128];
    snprintf(entry, sizeof(entry), ":%lld [SET cart ... (waited for quorum)] 127.0.0.1:", wait_us);
    EXPECT_PART(admin, entry, "SLOWLOG GET -1");
    EXPECT_PART(admin, "[wait-quorum :", "LATENCY LATEST");
    EXPECT_PART(admin, "- Waits for quorum: Replicas are slow to acknowledge writes.",
                "LATENCY DOCTOR");
    EXPECT(admin, "+OK", "CONFIG RESETSTAT");
    ck_assert_int_eq(figure(admin, "INFO waits", "wait_quorum:", "usec="), 0);
    redisFree(follower);
    redisFree(client);
    redisFree(admin);
    server_stop(&replica);
    server_stop(&primary);
}
END_TEST

START_TEST(a_pause_is_a_wait_and_the_timeout_of_blpop_is_none) {
    struct server server = server_start(server_worker_options[_i], "--appendonly no", NULL);
    redisContext *admin = server_connect(&server);
    redisContext *client = server_connect(&server);
    EXPECT(admin, "+OK", "CLIENT PAUSE 1000000 WRITE");
    server_expect_log(&server, "CLIENT PAUSE is pausing writes for 1000000 ms, requested by id=");
    client_send(client, "BLPOP jobs 0");
    expect_part_soon(admin, " waiting-for=pause ", "CLIENT LIST");
    server_sleep_ms(WAIT_AT_LEAST_MS);
    EXPECT(admin, "+OK", "CLIENT UNPAUSE");
    expect_part_soon(admin, "total_blocking_keys:1", "INFO clients");
    EXPECT_PART(admin, "[BLPOP jobs ... (waited for pause)]", "SLOWLOG GET -1");
    long long wait_us = figure(admin, "INFO commandstats", "cmdstat_blpop:", "wait_usec=");
    EXPECT(admin, ":1", "LPUSH jobs one");
    EXPECT_NEXT(client, "[jobs one]");
    ck_assert_int_eq(figure(admin, "INFO commandstats", "cmdstat_blpop:", "wait_usec="), wait_us);
    redisFree(client);
    redisFree(admin);
    server_stop(&server);
}
END_TEST

START_TEST(a_client_has_the_time_of_its_own_commands_once) {
    struct server server =
        server_start(server_worker_options[_i], "--enable-debug-command yes", NULL);
    redisContext *admin = server_connect(&server);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "CLIENT SETNAME sleeper");
    EXPECT(client, "+QUEUED", "DEBUG SLEEP 0.02");
    EXPECT(client, "[+OK +OK]", "EXEC");
    ck_assert_int_eq(figure(admin, "CLIENT LIST", "name=sleeper", "cmd-usec="),
                     figure(admin, "INFO commandstats", "cmdstat_exec:", "usec=") +
                         figure(admin, "INFO commandstats", "cmdstat_multi:", "usec="));
    redisFree(client);
    redisFree(admin);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        a_set_that_waits_for_its_quorum_is_in_all_figures,
        a_pause_is_a_wait_and_the_timeout_of_blpop_is_none,
        a_client_has_the_time_of_its_own_commands_once,
    };
    return unit_run(server_suite("integration/wait_figures", tests, UNIT_COUNT(tests)));
}
