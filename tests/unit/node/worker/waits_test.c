#include "node/worker/connection/waits.h"

#include "base/io/clock.h"
#include "base/units.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/slow_log.h"
#include "node/worker/request/key_holds.h"
#include "tests/unit/node/worker/logged.h"

#define TEXT_BYTES 4096

/* The workers' clock, which only the test moves. */
static int64_t now_us = US_PER_SECOND;

static int64_t test_clock_us(void) {
    return now_us;
}

static void begin(struct logged *logged, uint32_t workers, enum oplog_sync sync) {
    logged_new(logged, workers, sync);
    for (uint32_t i = 0; i < workers; i++) {
        workers_at(logged->workers, i)->executor.clock_us = test_clock_us;
    }
}

static void say(const struct logged *logged, const struct peer *peer, const char *text) {
    peer_say(peer, text);
    workers_settle(logged->workers);
}

/* Sends the command, and expects PART in its reply. */
static void expect_part(const struct logged *logged, const struct peer *peer, const char *command,
                        const char *part) {
    char text[TEXT_BYTES];
    say(logged, peer, command);
    ssize_t length = recv(peer->fd, text, sizeof(text) - 1, 0);
    ck_assert_int_gt(length, 0);
    text[length] = '\0';
    ck_assert_msg(strstr(text, part) != NULL, "no %s in %s", part, text);
}

static const struct command_statistics *statistics_of(const struct logged *logged,
                                                      const char *name) {
    const struct command_entry *entry =
        command_table_find(logged->workers->node.commands, span_of_string(name));
    return &workers_at(logged->workers, 0)->executor.statistics[entry->number];
}

static int64_t slow_count(const struct logged *logged) {
    return slow_log_count(&logged->workers->node.slow_log, SLOW_DURATION);
}

static void write_after(struct logged *logged, int64_t duration_us) {
    now_us += duration_us;
    logged_write(logged);
    workers_settle(logged->workers);
}

/* A replica confirms the whole log. */
static void confirm_after(const struct logged *logged, int64_t duration_us) {
    uint64_t end = oplog_end_position(logged->oplog);
    struct quorum_member state = {
        .is_connected = true, .written = end, .synced = end, .applied = end};
    now_us += duration_us;
    quorum_report(&logged->workers->node.quorum, 0, &state);
    workers_settle(logged->workers);
}

static struct peer peer_of_two(const struct logged *logged) {
    struct peer peer = peer_new(logged->workers, 0);
    expect_part(logged, &peer, "CLIENT QUORUM WRITE 2 TIMEOUT 0\r\n", "+OK");
    return peer;
}

START_TEST(a_wait_for_the_log_counts_for_its_command_and_not_as_its_run) {
    struct logged logged;
    begin(&logged, 1, OPLOG_SYNC_EVERYSEC);
    struct peer peer = peer_new(logged.workers, 0);
    struct peer other = peer_new(logged.workers, 0);
    expect_part(&logged, &peer, "GET before\r\n", "$-1");
    say(&logged, &peer, "SET key secret\r\n");
    now_us += 500000;
    expect_part(&logged, &other, "GET other\r\n", "$-1");
    ck_assert_int_eq(waits_current(peer.connection).cause, WAIT_FOR_LOG);
    ck_assert_int_eq(waits_current(other.connection).cause, WAIT_FOR_NOTHING);
    write_after(&logged, US_PER_SECOND);
    peer_expect(&peer, "+OK\r\n");
    ck_assert_uint_eq(statistics_of(&logged, "set")->wait_us[WAIT_FOR_LOG], 1500000);
    ck_assert_uint_eq(statistics_of(&logged, "set")->duration_us, 0);
    ck_assert_uint_eq(statistics_of(&logged, "get")->waits, 0);
    expect_part(&logged, &other, "SLOWLOG GET\r\n",
                ":1500000\r\n*3\r\n$3\r\nSET\r\n$3\r\nkey\r\n$20\r\n... (waited for log)\r\n");
    expect_part(&logged, &peer, "CLIENT LIST\r\n",
                " tot-cmds=2 cmd-usec=0 wait-usec=1500000 wait-log-usec=1500000\n");
    expect_part(&logged, &peer, "CLIENT INFO\r\n", " tot-cmds=3\n");
    logged_free(&logged);
    close(peer.fd);
    close(other.fd);
}
END_TEST

START_TEST(a_pipeline_waits_once_for_its_client_and_once_for_each_command) {
    enum { PAIRS = WAITS_TRAIL_COMMANDS };
    struct logged logged;
    begin(&logged, 1, OPLOG_SYNC_EVERYSEC);
    struct peer peer = peer_new(logged.workers, 0);
    struct peer other = peer_new(logged.workers, 0);
    for (int i = 0; i < PAIRS; i++) {
        peer_say(&peer, "SET a 1\r\nGET b\r\n");
    }
    workers_settle(logged.workers);
    write_after(&logged, US_PER_SECOND);
    ck_assert_uint_eq(statistics_of(&logged, "set")->waits, PAIRS);
    ck_assert_uint_eq(statistics_of(&logged, "get")->wait_us[WAIT_FOR_LOG],
                      (uint64_t)PAIRS * US_PER_SECOND);
    ck_assert_uint_eq(peer.connection->waits.wait_us[WAIT_FOR_LOG], US_PER_SECOND);
    ck_assert_int_eq(slow_count(&logged), 1);
    expect_part(&logged, &other, "SLOWLOG GET\r\n",
                "GET\r\n$41\r\n... (waited for log, last of 64 commands)\r\n");
    logged_free(&logged);
    close(peer.fd);
    close(other.fd);
}
END_TEST

START_TEST(the_slow_log_cuts_a_long_key_and_keeps_to_both_thresholds) {
    struct logged logged;
    begin(&logged, 1, OPLOG_SYNC_EVERYSEC);
    struct worker_options *options = &logged.workers->options;
    struct peer peer = peer_new(logged.workers, 0);
    struct peer other = peer_new(logged.workers, 0);
    const int64_t cases[][3] = {{0, 5001, 0}, {5001, 0, 0}, {0, -1, 0}, {5000, 5000, 1}};
    char command[WAITS_KEY_BYTES_MAX * 2];
    snprintf(command, sizeof(command), "SET %0*d v\r\n", WAITS_KEY_BYTES_MAX + 3, 0);
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        options->slowlog_log_slower_than = cases[i][0];
        options->slow_wait_threshold = cases[i][1];
        say(&logged, &peer, command);
        write_after(&logged, 5000);
        ck_assert_int_eq(slow_count(&logged), cases[i][2]);
    }
    expect_part(&logged, &other, "SLOWLOG GET\r\n", "000... (3 more bytes)\r\n");
    logged_free(&logged);
    close(peer.fd);
    close(other.fd);
}
END_TEST

START_TEST(the_wait_for_a_quorum_begins_when_the_own_log_has_the_write) {
    struct logged logged;
    begin(&logged, 1, OPLOG_SYNC_EVERYSEC);
    struct peer peer = peer_of_two(&logged);
    say(&logged, &peer, "SET a 1\r\n");
    ck_assert_int_eq(waits_current(peer.connection).cause, WAIT_FOR_LOG);
    write_after(&logged, 200);
    ck_assert_int_eq(waits_current(peer.connection).cause, WAIT_FOR_QUORUM);
    confirm_after(&logged, 3000);
    peer_expect(&peer, "+OK\r\n");
    ck_assert_uint_eq(statistics_of(&logged, "set")->wait_us[WAIT_FOR_LOG], 200);
    ck_assert_uint_eq(statistics_of(&logged, "set")->wait_us[WAIT_FOR_QUORUM], 3000);
    ck_assert_uint_eq(statistics_of(&logged, "client")->waits, 0);
    logged_free(&logged);
    close(peer.fd);
}
END_TEST

START_TEST(waits_that_overlap_count_once_for_the_client) {
    struct logged logged;
    begin(&logged, 1, OPLOG_SYNC_EVERYSEC);
    struct peer peer = peer_of_two(&logged);
    say(&logged, &peer, "SET a 1\r\n");
    write_after(&logged, 0);
    now_us += 1000;
    say(&logged, &peer, "INCR b\r\n");
    write_after(&logged, 0);
    confirm_after(&logged, 2000);
    ck_assert_uint_eq(statistics_of(&logged, "set")->wait_us[WAIT_FOR_QUORUM], 3000);
    ck_assert_uint_eq(statistics_of(&logged, "incr")->wait_us[WAIT_FOR_QUORUM], 2000);
    ck_assert_uint_eq(peer.connection->waits.wait_us[WAIT_FOR_QUORUM], 3000);
    logged_free(&logged);
    close(peer.fd);
}
END_TEST

START_TEST(the_wait_of_a_client_that_is_closed_counts) {
    struct logged logged;
    begin(&logged, 1, OPLOG_SYNC_EVERYSEC);
    struct peer peer = _i == 0 ? peer_new(logged.workers, 0) : peer_of_two(&logged);
    say(&logged, &peer, "SET a 1\r\n");
    now_us += US_PER_SECOND;
    connection_close(peer.connection);
    workers_settle(logged.workers);
    ck_assert_uint_eq(statistics_of(&logged, "set")->wait_us[WAIT_FOR_LOG], US_PER_SECOND);
    ck_assert_int_eq(slow_count(&logged), 1);
    logged_free(&logged);
    close(peer.fd);
}
END_TEST

START_TEST(the_wait_of_a_paused_client_that_leaves_counts) {
    struct logged logged;
    begin(&logged, 1, OPLOG_SYNC_EVERYSEC);
    struct peer peer = peer_new(logged.workers, 0);
    say(&logged, &peer, "CLIENT PAUSE 1000000 WRITE\r\nSET a 1\r\n");
    now_us += US_PER_SECOND;
    close(peer.fd);
    workers_settle(logged.workers);
    ck_assert_uint_eq(statistics_of(&logged, "set")->wait_us[WAIT_FOR_PAUSE], US_PER_SECOND);
    logged_free(&logged);
}
END_TEST

START_TEST(a_request_that_is_held_counts_once_however_often_it_is_tried) {
    struct logged logged;
    begin(&logged, 1, OPLOG_SYNC_EVERYSEC);
    struct node *node = &logged.workers->node;
    node->key_holds = key_holds_new();
    struct key_hold hold = {.key = span_of_string("a"), .owner = node};
    ck_assert(key_holds_add(node, &hold));
    struct peer peer = peer_new(logged.workers, 0);
    struct peer other = peer_new(logged.workers, 0);
    say(&logged, &peer, "GETDEL a\r\n");
    write_after(&logged, US_PER_SECOND);
    expect_part(&logged, &other, "CLIENT LIST\r\n", " waiting-for=move waiting-usec=1000000\n");
    key_holds_remove(node, &hold);
    write_after(&logged, US_PER_SECOND);
    peer_expect(&peer, "$-1\r\n");
    ck_assert_uint_eq(statistics_of(&logged, "getdel")->waits, 1);
    ck_assert_int_eq(waits_current(peer.connection).cause, WAIT_FOR_NOTHING);
    expect_part(&logged, &other, "SLOWLOG GET\r\n",
                ":2000000\r\n*3\r\n$6\r\nGETDEL\r\n$1\r\na\r\n$21\r\n... (waited for move)\r\n");
    key_holds_free(node->key_holds);
    node->key_holds = NULL;
    logged_free(&logged);
    close(peer.fd);
    close(other.fd);
}
END_TEST

START_TEST(time_that_a_client_asks_for_is_no_wait) {
    struct logged logged;
    begin(&logged, 1, OPLOG_SYNC_EVERYSEC);
    struct peer peer = peer_new(logged.workers, 0);
    say(&logged, &peer, "SET a 1\r\n");
    write_after(&logged, 0);
    say(&logged, &peer, "WAIT 1 0\r\n");
    ck_assert_int_eq(waits_current(peer.connection).cause, WAIT_FOR_NOTHING);
    confirm_after(&logged, US_PER_SECOND);
    peer_expect(&peer, "+OK\r\n:1\r\n");
    ck_assert_uint_eq(statistics_of(&logged, "wait")->waits, 0);
    ck_assert_int_eq(slow_count(&logged), 0);
    logged_free(&logged);
    close(peer.fd);
}
END_TEST

static int (*quick_write)(struct disk_file *file, const struct iovec *parts, size_t count,
                          uint64_t offset);

static int slow_write(struct disk_file *file, const struct iovec *parts, size_t count,
                      uint64_t offset) {
    int64_t until_us = clock_coarse_us() + WAITS_STALL_US;
    while (clock_coarse_us() <= until_us) {
        usleep(1000);
    }
    return quick_write(file, parts, count, offset);
}

/* In a segment with room the worker writes the frame itself, and no gate holds the reply. */
START_TEST(a_write_in_which_the_disk_stalls_the_worker_is_a_wait) {
    struct logged logged = {.workers = workers_new(1), .simulated = simulated_disk_new(1)};
    logged.disk = simulated_disk_interface(logged.simulated);
    quick_write = logged.disk.write;
    logged.disk.write = slow_write;
    logged.oplog = logged_open(&logged, OPLOG_SYNC_EVERYSEC, US_PER_SECOND);
    logged_sync(&logged);
    logged_attach(&logged, logged.oplog, true);
    struct peer peer = peer_new(logged.workers, 0);
    say(&logged, &peer, "SET a 1\r\n");
    peer_expect(&peer, "+OK\r\n");
    ck_assert_uint_gt(statistics_of(&logged, "set")->wait_us[WAIT_FOR_LOG], WAITS_STALL_US);
    logged_free(&logged);
    close(peer.fd);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("worker/waits");
    TCase *tcase = tcase_create("waits");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(tcase, a_wait_for_the_log_counts_for_its_command_and_not_as_its_run);
    tcase_add_test(tcase, a_pipeline_waits_once_for_its_client_and_once_for_each_command);
    tcase_add_test(tcase, the_slow_log_cuts_a_long_key_and_keeps_to_both_thresholds);
    tcase_add_test(tcase, the_wait_for_a_quorum_begins_when_the_own_log_has_the_write);
    tcase_add_test(tcase, waits_that_overlap_count_once_for_the_client);
    tcase_add_loop_test(tcase, the_wait_of_a_client_that_is_closed_counts, 0, 2);
    tcase_add_test(tcase, the_wait_of_a_paused_client_that_leaves_counts);
    tcase_add_test(tcase, a_request_that_is_held_counts_once_however_often_it_is_tried);
    tcase_add_test(tcase, time_that_a_client_asks_for_is_no_wait);
    tcase_add_test(tcase, a_write_in_which_the_disk_stalls_the_worker_is_a_wait);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
