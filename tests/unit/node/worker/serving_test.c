/* Data commands that wait for a key: one worker, ticked by hand. */
#include "core/commands/keyspace/dump.h"
#include "core/commands/keyspace/expire.h"
#include "core/commands/keyspace/generic.h"
#include "tests/unit/node/worker/queue_commands.h"

#define WORKERS_OWN_COMMANDS queue_commands, generic_commands, dump_commands, expire_commands
#include "tests/unit/node/worker/logged.h"

#include "core/commands/effect_codec.h"
#include "core/oplog/reader.h"
#include "node/worker/request/key_holds.h"
#include "node/worker/running/blocking.h"
#include "node/worker/running/waiter.h"
#include "node/worker/tick/tick.h"

#define PEERS 4

struct fixture {
    struct workers *workers;
    struct peer peers[PEERS];
};

static struct fixture open_fixture(void) {
    struct fixture fixture = {.workers = workers_new(1)};
    for (int i = 0; i < PEERS; i++) {
        fixture.peers[i] = peer_new(fixture.workers, 0);
    }
    return fixture;
}

static void close_fixture(struct fixture *fixture) {
    workers_free(fixture->workers);
    for (int i = 0; i < PEERS; i++) {
        close(fixture->peers[i].fd);
    }
}

/* One of them says something, and it has been done. */
static void say(const struct fixture *fixture, int peer, const char *text) {
    peer_say(&fixture->peers[peer], text);
    workers_settle(fixture->workers);
}

static void expect(const struct fixture *fixture, int peer, const char *wanted) {
    peer_expect(&fixture->peers[peer], wanted);
}

static void expect_blocked(const struct fixture *fixture, uint32_t count) {
    ck_assert_uint_eq(atomic_load(&fixture->workers->node.counters.blocked_clients), count);
}

#define WORD(key, word) "*2\r\n$1\r\n" key "\r\n$1\r\n" word "\r\n"

START_TEST(a_command_waits_for_its_key_and_those_behind_it_wait_with_it) {
    struct fixture fixture = open_fixture();
    say(&fixture, 0, "PING\r\nTAKE q 0\r\nPING\r\n");
    expect(&fixture, 0, "+PONG\r\n");
    expect_blocked(&fixture, 1);
    say(&fixture, 0, "GET q\r\n");
    say(&fixture, 1, "APPEND q 1,\r\nGET q\r\n"); /* It is gone before the next command. */
    expect(&fixture, 1, ":2\r\n$-1\r\n");
    expect(&fixture, 0, WORD("q", "1") "+PONG\r\n$-1\r\n");
    expect_blocked(&fixture, 0);
    say(&fixture, 1, "APPEND q 1,\r\nTAKE q 0\r\n"); /* Nothing to wait for. */
    expect(&fixture, 1, ":2\r\n" WORD("q", "1"));
    close_fixture(&fixture);
}
END_TEST

START_TEST(a_key_serves_in_the_order_of_arrival) {
    struct fixture fixture = open_fixture();
    say(&fixture, 1, "TAKE q 0\r\n");
    say(&fixture, 0, "TAKE a q 0\r\n");
    say(&fixture, 2, "TAKE q q 0\r\nTAKE q 0\r\n");
    say(&fixture, 3, "APPEND q 1,2,\r\n");
    expect(&fixture, 0, WORD("q", "2"));
    expect(&fixture, 1, WORD("q", "1"));
    expect(&fixture, 2, "");
    say(&fixture, 1, "TAKE q 0\r\n");
    say(&fixture, 3, "APPEND q 3,4,5,6,\r\nGET q\r\n");
    expect(&fixture, 2, WORD("q", "3") WORD("q", "5"));
    expect(&fixture, 1, WORD("q", "4"));
    expect(&fixture, 3, ":4\r\n:8\r\n$4\r\n5,6,\r\n");
    close_fixture(&fixture);
}
END_TEST

START_TEST(exec_serves_behind_all_of_its_commands_and_waits_for_nothing) {
    struct fixture fixture = open_fixture();
    say(&fixture, 0, "TAKE a b 0\r\n");
    say(&fixture, 1, "TAKE a 0\r\n");
    say(&fixture, 2, "MULTI\r\nTAKE b 0\r\nAPPEND b 1,\r\nAPPEND a 2,\r\nGET b\r\nEXEC\r\n");
    expect(&fixture, 2,
           "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
           "*4\r\n*-1\r\n:2\r\n:2\r\n$2\r\n1,\r\n");
    /* A command takes from the first of its keys that has something, whichever was ready first. */
    expect(&fixture, 0, WORD("a", "2"));
    expect(&fixture, 1, "");
    expect(&fixture, 2, "");
    say(&fixture, 2, "GET b\r\nAPPEND a 3,\r\n");
    expect(&fixture, 2, "$2\r\n1,\r\n:2\r\n");
    expect(&fixture, 1, WORD("a", "3"));
    say(&fixture, 2, "DEL b\r\n");
    expect(&fixture, 2, ":1\r\n");
    /* What a transaction takes itself is not there for others. */
    say(&fixture, 0, "TAKE a 0\r\n");
    say(&fixture, 2, "MULTI\r\nAPPEND a 3,\r\nTAKE a 0\r\nEXEC\r\n");
    expect(&fixture, 0, "");
    expect_blocked(&fixture, 1);
    close_fixture(&fixture);
}
END_TEST

START_TEST(a_served_command_may_serve_the_next) {
    struct fixture fixture = open_fixture();
    say(&fixture, 0, "TAKE c 0\r\n");
    say(&fixture, 1, "PASS b c 0\r\n");
    say(&fixture, 2, "PASS a b 0\r\n");
    say(&fixture, 3, "APPEND a 1,\r\nEXISTS a b c\r\n");
    expect(&fixture, 0, WORD("c", "1"));
    expect(&fixture, 1, "$1\r\n1\r\n");
    expect(&fixture, 2, "$1\r\n1\r\n");
    expect(&fixture, 3, ":2\r\n:0\r\n");
    close_fixture(&fixture);
}
END_TEST

START_TEST(who_cannot_be_served_hears_why_and_takes_nothing) {
    struct fixture fixture = open_fixture();
    say(&fixture, 0, "PASS a b 0\r\n");
    say(&fixture, 1, "TAKE a 0\r\n");
    say(&fixture, 2, "FOLLOW b 0\r\n");
    say(&fixture, 3, "APPEND b x\r\n");
    expect(&fixture, 2, "$1\r\nx\r\n");
    expect(&fixture, 3, ":1\r\n");
    workers_at(fixture.workers, 0)->executor.errors_count = 0;
    say(&fixture, 3, "DEL b\r\n");
    expect(&fixture, 3, ":1\r\n");
    expect_blocked(&fixture, 2);
    close_fixture(&fixture);
}
END_TEST

START_TEST(a_wait_ends_with_nothing_when_its_time_is_over) {
    struct fixture fixture = open_fixture();
    peer_say(&fixture.peers[0], "TAKE q 0.001\r\nPING\r\n");
    peer_say(&fixture.peers[1], "HELLO 3\r\n");
    workers_tick(fixture.workers, 0);
    char hello[512];
    ck_assert(recv(fixture.peers[1].fd, hello, sizeof(hello), 0) > 0);
    peer_say(&fixture.peers[1], "FOLLOW q 1\r\n");
    workers_tick(fixture.workers, 0);
    ck_assert_uint_ge(atomic_load(&fixture.workers->node.counters.blocked_with_timeout), 1);
    while (atomic_load(&fixture.workers->node.counters.blocked_clients) > 0) {
        worker_tick(workers_at(fixture.workers, 0));
    }
    workers_settle(fixture.workers);
    expect(&fixture, 0, "*-1\r\n+PONG\r\n");
    expect(&fixture, 1, "_\r\n");
    ck_assert_uint_eq(atomic_load(&fixture.workers->node.counters.blocked_with_timeout), 0);
    say(&fixture, 2, "APPEND q 1,\r\nGET q\r\n"); /* Nobody is there any more. */
    expect(&fixture, 2, ":2\r\n$2\r\n1,\r\n");
    close_fixture(&fixture);
}
END_TEST

START_TEST(client_unblock_ends_a_wait_for_a_key) {
    struct fixture fixture = open_fixture();
    char text[64];
    say(&fixture, 0, "TAKE q 0\r\nTAKE q 0\r\nPING\r\n");
    snprintf(text, sizeof(text), "CLIENT UNBLOCK %llu\r\n",
             (unsigned long long)fixture.peers[0].connection->id);
    say(&fixture, 1, text);
    expect(&fixture, 0, "*-1\r\n");
    snprintf(text, sizeof(text), "CLIENT UNBLOCK %llu ERROR\r\n",
             (unsigned long long)fixture.peers[0].connection->id);
    say(&fixture, 1, text);
    expect(&fixture, 0, "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n+PONG\r\n");
    say(&fixture, 1, text);
    expect(&fixture, 1, ":1\r\n:1\r\n:0\r\n");
    close_fixture(&fixture);
}
END_TEST

START_TEST(who_has_left_takes_nothing) {
    struct fixture fixture = open_fixture();
    say(&fixture, 0, "TAKE a q 0\r\n");
    say(&fixture, 1, "TAKE q 0\r\n");
    close(fixture.peers[0].fd);
    workers_settle(fixture.workers);
    expect_blocked(&fixture, 1);
    say(&fixture, 2, "APPEND q 1,\r\n");
    expect(&fixture, 1, WORD("q", "1"));
    fixture.peers[0] = peer_new(fixture.workers, 0);
    close_fixture(&fixture);
}
END_TEST

/* Peer 0 leaves a large reply unread, and then waits in TAKE: for the key, or for a pause. */
static struct fixture open_with_unread_reply(bool is_paused) {
    struct fixture fixture = open_fixture();
    const int socket_bytes = 16384;
    setsockopt(fixture.peers[0].connection->transport.fd, SOL_SOCKET, SO_SNDBUF, &socket_bytes,
               sizeof(socket_bytes));
    say(&fixture, 1, "SETRANGE large 299999 x\r\n");
    if (is_paused) {
        say(&fixture, 1, "CLIENT PAUSE 600000 WRITE\r\n");
    }
    say(&fixture, 0, "GET large\r\nTAKE q 0\r\nSET b 1\r\n");
    expect_blocked(&fixture, 1);
    return fixture;
}

/* Peer 0 half-closes its connection, which stays open for the unread reply. */
static void half_close(const struct fixture *fixture) {
    shutdown(fixture->peers[0].fd, SHUT_WR);
    workers_settle(fixture->workers);
    ck_assert_uint_eq(workers_at(fixture->workers, 0)->connections_count, PEERS);
}

START_TEST(the_idle_timeout_applies_after_a_half_close_in_a_wait) {
    for (int is_paused = 0; is_paused <= 1; is_paused++) {
        struct fixture fixture = open_with_unread_reply(is_paused);
        struct worker *worker = workers_at(fixture.workers, 0);
        half_close(&fixture);
        fixture.workers->options.timeout = 600;
        fixture.peers[0].connection->last_active_ms -= 601000;
        worker->housekeeping.is_due = true;
        workers_settle(fixture.workers);
        ck_assert_uint_eq(worker->connections_count, PEERS - 1);
        expect_blocked(&fixture, 0);
        close_fixture(&fixture);
    }
}
END_TEST

START_TEST(a_half_close_drops_paused_requests_but_not_earlier_replies) {
    struct fixture fixture = open_with_unread_reply(true);
    half_close(&fixture);
    expect_blocked(&fixture, 0);
    say(&fixture, 2, "CLIENT UNPAUSE\r\nAPPEND q 1,\r\n");
    char bytes[16384];
    size_t total_bytes = 0;
    for (ssize_t length; (length = recv(fixture.peers[0].fd, bytes, sizeof(bytes), 0)) != 0;) {
        ck_assert_int_gt(length, 0);
        total_bytes += (size_t)length;
        workers_settle(fixture.workers);
    }
    ck_assert_uint_eq(total_bytes, strlen("$300000\r\n\r\n") + 300000);
    say(&fixture, 3, "STRLEN q\r\nSTRLEN b\r\n");
    expect(&fixture, 3, ":2\r\n:0\r\n");
    close_fixture(&fixture);
}
END_TEST

START_TEST(a_waiter_that_is_running_at_a_half_close_does_not_wait_again) {
    struct fixture fixture = open_with_unread_reply(false);
    struct waiter *waiter =
        LIST_ENTRY(fixture.peers[0].connection->blocked, struct waiter, blocked);
    ck_assert(waiter_take(waiter)); /* As another worker would. */
    half_close(&fixture);
    waiter_go_on(workers_at(fixture.workers, 0), waiter);
    say(&fixture, 2, "APPEND q 1,\r\nSTRLEN q\r\n");
    expect(&fixture, 2, ":2\r\n:2\r\n");
    close_fixture(&fixture);
}
END_TEST

START_TEST(who_is_about_to_be_closed_takes_nothing) {
    struct fixture fixture = open_fixture();
    char text[64];
    say(&fixture, 0, "TAKE a q 0\r\n");
    say(&fixture, 1, "TAKE q 0\r\n");
    say(&fixture, 3, "TAKE q 0\r\n");
    snprintf(text, sizeof(text), "CLIENT KILL ID %llu\r\nAPPEND q 1,\r\n",
             (unsigned long long)fixture.peers[0].connection->id);
    say(&fixture, 2, text);
    expect(&fixture, 2, ":1\r\n:2\r\n");
    expect(&fixture, 1, WORD("q", "1"));
    /* The same tick tells that it has left and brings the next word. */
    close(fixture.peers[3].fd);
    say(&fixture, 2, "APPEND q 2,\r\nGET q\r\n");
    expect(&fixture, 2, ":2\r\n$2\r\n2,\r\n");
    expect_blocked(&fixture, 0);
    fixture.peers[3] = peer_new(fixture.workers, 0);
    close_fixture(&fixture);
}
END_TEST

/* Each of these makes q ready. */
START_TEST(whatever_brings_the_key_serves_it) {
    static const char *const ways[] = {
        "SET q 1,\r\n",
        "APPEND p 1,\r\nRENAME p q\r\n",
        "APPEND p 1,\r\nCOPY p q\r\n",
        "SELECT 1\r\nAPPEND q 1,\r\nMOVE q 0\r\nSELECT 0\r\n",
        "SELECT 2\r\nAPPEND q 1,\r\nSWAPDB 0 2\r\nSELECT 0\r\n",
        "MSET q 1, p 1,\r\n",
        "SETRANGE q 0 1,\r\n",
        "MULTI\r\nAPPEND q 1,\r\nEXEC\r\n",
    };
    struct fixture fixture = open_fixture();
    for (size_t i = 0; i < UNIT_COUNT(ways); i++) {
        say(&fixture, 1, "FLUSHALL\r\n");
        say(&fixture, 0, "TAKE q 0\r\n");
        say(&fixture, 1, ways[i]);
        expect(&fixture, 0, WORD("q", "1"));
        char rest[512];
        ck_assert(recv(fixture.peers[1].fd, rest, sizeof(rest), 0) > 0);
    }
    close_fixture(&fixture);
}
END_TEST

START_TEST(a_slot_that_arrives_serves_those_who_wait_for_its_keys) {
    struct fixture fixture = open_fixture();
    struct store *store = worker_store(workers_at(fixture.workers, 0));
    struct place place = {.store = store,
                          .key = span_of_string("q"),
                          .database = store_incoming(store, 0),
                          .slot = slot_of_key(span_of_string("q"))};
    place.hash = store_hash(store, place.key);
    say(&fixture, 0, "TAKE q 0\r\n");
    say(&fixture, 1, "TAKE p 0\r\n");
    place_find(&place);
    effect_apply(&place, &(struct effect){.kind = EFFECT_VALUE_PUT,
                                          .value = SPAN_LITERAL("1,"),
                                          .expiry_ms = ENTRY_NO_EXPIRY});
    workers_settle(fixture.workers);
    expect(&fixture, 0, "");
    store_take_incoming(store, place.slot);
    workers_tick(fixture.workers, 0);
    worker_tick(workers_at(fixture.workers, 0)); /* It does not wait: there is something to do. */
    expect(&fixture, 0, WORD("q", "1"));
    expect_blocked(&fixture, 1);
    close_fixture(&fixture);
}
END_TEST

START_TEST(a_later_run_knows_what_the_first_one_saw) {
    struct fixture fixture = open_fixture();
    say(&fixture, 1, "APPEND q old,\r\n");
    say(&fixture, 0, "FOLLOW q 0\r\n");
    say(&fixture, 1, "APPEND q \"\"\r\nEXPIRE q 100\r\nSET q old,\r\n");
    expect(&fixture, 0, "");
    say(&fixture, 1, "APPEND q new,\r\n");
    expect(&fixture, 0, "$4\r\nnew,\r\n");
    close_fixture(&fixture);
}
END_TEST

START_TEST(who_minds_it_hears_that_the_key_has_gone) {
    static const char *const ways[] = {"DEL q\r\n", "FLUSHALL\r\n", "RENAME q p\r\n",
                                       "SWAPDB 0 1\r\n", "PEXPIRE q 1\r\n"};
    struct fixture fixture = open_fixture();
    say(&fixture, 3, "TAKE z 0\r\n");
    for (size_t i = 0; i < UNIT_COUNT(ways); i++) {
        say(&fixture, 1, "SET q x\r\n");
        say(&fixture, 0, "FOLLOW q 0\r\n");
        say(&fixture, 1, ways[i]);
        while (atomic_load(&fixture.workers->node.counters.blocked_clients) > 1) {
            workers_tick(fixture.workers, 0);
            if (i == UNIT_COUNT(ways) - 1) {
                say(&fixture, 2, "GET q\r\n");
            }
        }
        expect(&fixture, 0, "-GONE the key that was followed\r\n");
    }
    expect(&fixture, 3, "");
    close_fixture(&fixture);
}
END_TEST

START_TEST(messages_reach_a_client_that_waits) {
    struct fixture fixture = open_fixture();
    fixture.peers[0].connection->reply.protocol = 3;
    say(&fixture, 0, "SUBSCRIBE c\r\nTAKE q 0\r\n");
    expect(&fixture, 0, ">3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
    say(&fixture, 1, "PUBLISH c 1\r\n");
    expect(&fixture, 0, ">3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\n1\r\n");
    say(&fixture, 1, "APPEND q 1,\r\nPUBLISH c 2\r\n");
    expect(&fixture, 0, WORD("q", "1") ">3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\n2\r\n");
    close_fixture(&fixture);
}
END_TEST

/* ---- when it may ---- */

START_TEST(clients_that_wait_keep_no_input) {
    struct fixture fixture = open_fixture();
    say(&fixture, 0, "TAKE a 0\r\n");
    say(&fixture, 1, "TAKE a 0\r\nPING\r\n");
    ck_assert_ptr_null(fixture.peers[0].connection->input.bytes);
    ck_assert_ptr_null(fixture.peers[0].connection->requests);
    ck_assert_ptr_nonnull(fixture.peers[1].connection->input.bytes);
    say(&fixture, 2, "APPEND a 1,2,\r\n");
    expect(&fixture, 0, WORD("a", "1"));
    expect(&fixture, 1, WORD("a", "2") "+PONG\r\n");
    close_fixture(&fixture);
}
END_TEST

START_TEST(client_reply_holds_for_a_command_that_waited) {
    struct fixture fixture = open_fixture();
    say(&fixture, 0, "CLIENT REPLY SKIP\r\nTAKE a 0\r\nPING\r\n");
    say(&fixture, 1, "APPEND a 1,\r\nEXISTS a\r\n");
    expect(&fixture, 0, "+PONG\r\n");
    expect(&fixture, 1, ":2\r\n:0\r\n");
    close_fixture(&fixture);
}
END_TEST

START_TEST(client_pause_holds_those_who_would_write) {
    struct fixture fixture = open_fixture();
    say(&fixture, 0, "TAKE a 0\r\n");
    say(&fixture, 1, "FOLLOW a 0\r\n");
    say(&fixture, 2, "MULTI\r\nAPPEND a 1,\r\nCLIENT PAUSE 100000 WRITE\r\nEXEC\r\n");
    expect(&fixture, 0, "");
    expect(&fixture, 1, "$2\r\n1,\r\n");
    say(&fixture, 3, "CLIENT UNPAUSE\r\n");
    expect(&fixture, 0, WORD("a", "1"));
    close_fixture(&fixture);
}
END_TEST

START_TEST(a_key_that_is_held_gets_nothing_from_those_who_waited) {
    struct fixture fixture = open_fixture();
    struct node *node = &fixture.workers->node;
    node->key_holds = key_holds_new();
    struct key_hold hold = {.key = span_of_string("b"), .owner = &fixture};
    say(&fixture, 0, "PASS a b 0\r\n");
    say(&fixture, 1, "TAKE a 0\r\n");
    ck_assert(key_holds_add(node, &hold));
    say(&fixture, 2, "APPEND a 1,2,\r\n");
    expect(&fixture, 0, "");
    expect(&fixture, 1, WORD("a", "1"));
    key_holds_remove(node, &hold);
    workers_settle(fixture.workers);
    expect(&fixture, 0, "$1\r\n2\r\n");
    key_holds_free(node->key_holds);
    node->key_holds = NULL;
    close_fixture(&fixture);
}
END_TEST

START_TEST(a_command_that_waited_counts_once_and_monitors_see_it_begin) {
    struct fixture fixture = open_fixture();
    const struct worker *worker = workers_at(fixture.workers, 0);
    const struct command_entry *take =
        command_table_find(fixture.workers->node.commands, span_of_string("take"));
    say(&fixture, 3, "MONITOR\r\n");
    say(&fixture, 0, "TAKE a 0\r\n");
    char seen[256] = {0};
    ck_assert(recv(fixture.peers[3].fd, seen, sizeof(seen) - 1, 0) > 0);
    ck_assert_ptr_nonnull(strstr(seen, "\"TAKE\" \"a\" \"0\""));
    ck_assert_uint_eq(worker->executor.statistics[take->number].calls, 0);
    say(&fixture, 1, "APPEND a 1,\r\n");
    ck_assert_uint_eq(worker->executor.statistics[take->number].calls, 1);
    memset(seen, 0, sizeof(seen));
    ck_assert(recv(fixture.peers[3].fd, seen, sizeof(seen) - 1, 0) > 0);
    ck_assert_ptr_null(strstr(seen, "TAKE"));
    close_fixture(&fixture);
}
END_TEST

/* ---- with a log ---- */

/* What the log holds: a letter for each effect, groups apart. */
static void read_groups(const struct logged *logged, struct buffer *text) {
    struct oplog_reader *reader = NULL;
    struct oplog_reader_plan plan = {.disk = &logged->disk, .to = OPLOG_READ_ALL};
    struct oplog_frame frame;
    ck_assert_int_eq(oplog_reader_open(&plan, &reader), OPLOG_READ_END);
    while (oplog_reader_next(reader, &frame) == OPLOG_READ_FRAME) {
        struct effect_record record;
        while (effect_read(&frame.content, &record) == EFFECT_READ_DONE) {
            buffer_format(text, "%s%s%.*s", record.is_joined ? "" : " ",
                          record.effect.kind == EFFECT_KEY_DELETE ? "-" : "+",
                          (int)record.key.length, record.key.bytes);
        }
    }
    oplog_reader_close(reader);
    buffer_append_byte(text, '\0');
}

START_TEST(what_was_taken_is_in_the_log_before_the_answer_leaves) {
    struct logged logged;
    logged_new(&logged, 1, OPLOG_SYNC_EVERYSEC);
    struct peer taker = peer_new(logged.workers, 0);
    struct peer writer = peer_new(logged.workers, 0);
    peer_say(&taker, "PASS a b 0\r\nWAIT 1 0\r\n");
    workers_settle(logged.workers);
    peer_say(&writer, "APPEND a 1,\r\nAPPEND c 1,\r\n");
    workers_settle(logged.workers);
    peer_expect(&taker, "");
    logged_write(&logged);
    workers_settle(logged.workers);
    peer_expect(&taker, "$1\r\n1\r\n");
    peer_expect(&writer, ":2\r\n:2\r\n");
    /* Its own change is what WAIT waits for. */
    struct quorum_member replica = {
        .is_connected = true, .applied = UINT64_MAX, .written = oplog_end_position(logged.oplog)};
    ck_assert_uint_eq(taker.connection->last_change, replica.written);
    quorum_report(&logged.workers->node.quorum, 0, &replica);
    workers_settle(logged.workers);
    peer_expect(&taker, ":1\r\n");
    struct buffer text = BUFFER_EMPTY;
    read_groups(&logged, &text);
    ck_assert_str_eq(text.bytes, " +a -a+b +c");
    buffer_free(&text);
    logged_free(&logged);
    close(taker.fd);
    close(writer.fd);
}
END_TEST

START_TEST(what_was_taken_does_not_leave_with_a_reply_that_waited_before) {
    struct logged logged;
    logged_new(&logged, 1, OPLOG_SYNC_ALWAYS);
    struct peer taker = peer_new(logged.workers, 0);
    struct peer writer = peer_new(logged.workers, 0);
    peer_say(&taker, "SET c 1\r\nTAKE a 100\r\nPING\r\n");
    workers_settle(logged.workers);
    logged_write(&logged);
    peer_say(&writer, "APPEND a 1,\r\n");
    workers_settle(logged.workers);
    ck_assert(oplog_step_sync(logged.oplog)); /* Of what was written: the first change. */
    workers_settle(logged.workers);
    peer_expect(&taker, "+OK\r\n");
    peer_expect(&writer, "");
    logged_sync(&logged);
    workers_settle(logged.workers);
    peer_expect(&taker, WORD("a", "1") "+PONG\r\n");
    peer_expect(&writer, ":2\r\n");
    logged_free(&logged);
    close(taker.fd);
    close(writer.fd);
}
END_TEST

START_TEST(who_is_sent_away_hears_why_behind_a_reply_that_waits) {
    struct logged logged;
    logged_new(&logged, 1, OPLOG_SYNC_ALWAYS);
    struct peer taker = peer_new(logged.workers, 0);
    peer_say(&taker, "SET c 1\r\nTAKE a 0\r\nPING\r\n");
    workers_settle(logged.workers);
    blocking_end_all(&logged.workers->node);
    workers_settle(logged.workers);
    logged_sync(&logged);
    workers_settle(logged.workers);
    peer_expect(&taker, "+OK\r\n-UNBLOCKED force unblock from blocking operation, instance state "
                        "changed (master -> replica?)\r\n");
    ck_assert_uint_eq(workers_at(logged.workers, 0)->connections_count, 0);
    logged_free(&logged);
    close(taker.fd);
}
END_TEST

START_TEST(a_quorum_holds_for_what_was_served) {
    struct logged logged;
    logged_new(&logged, 1, OPLOG_SYNC_EVERYSEC);
    struct peer taker = peer_new(logged.workers, 0);
    struct peer writer = peer_new(logged.workers, 0);
    peer_say(&taker, "CLIENT QUORUM WRITE 2 TIMEOUT 0\r\nTAKE a 0\r\nPING\r\n");
    workers_settle(logged.workers);
    peer_expect(&taker, "+OK\r\n");
    peer_say(&writer, "APPEND a 1,\r\n");
    workers_settle(logged.workers);
    logged_write(&logged);
    workers_settle(logged.workers);
    peer_expect(&writer, ":2\r\n");
    peer_expect(&taker, "");
    struct quorum_member replica = {.is_connected = true,
                                    .written = oplog_end_position(logged.oplog)};
    quorum_report(&logged.workers->node.quorum, 0, &replica);
    workers_settle(logged.workers);
    peer_expect(&taker, WORD("a", "1") "+PONG\r\n");
    logged_free(&logged);
    close(taker.fd);
    close(writer.fd);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_command_waits_for_its_key_and_those_behind_it_wait_with_it,
        a_key_serves_in_the_order_of_arrival,
        exec_serves_behind_all_of_its_commands_and_waits_for_nothing,
        a_served_command_may_serve_the_next,
        who_cannot_be_served_hears_why_and_takes_nothing,
        a_wait_ends_with_nothing_when_its_time_is_over,
        client_unblock_ends_a_wait_for_a_key,
        who_has_left_takes_nothing,
        the_idle_timeout_applies_after_a_half_close_in_a_wait,
        a_half_close_drops_paused_requests_but_not_earlier_replies,
        a_waiter_that_is_running_at_a_half_close_does_not_wait_again,
        who_is_about_to_be_closed_takes_nothing,
        whatever_brings_the_key_serves_it,
        a_slot_that_arrives_serves_those_who_wait_for_its_keys,
        a_later_run_knows_what_the_first_one_saw,
        who_minds_it_hears_that_the_key_has_gone,
        messages_reach_a_client_that_waits,
        clients_that_wait_keep_no_input,
        client_reply_holds_for_a_command_that_waited,
        client_pause_holds_those_who_would_write,
        a_key_that_is_held_gets_nothing_from_those_who_waited,
        a_command_that_waited_counts_once_and_monitors_see_it_begin,
        what_was_taken_is_in_the_log_before_the_answer_leaves,
        what_was_taken_does_not_leave_with_a_reply_that_waited_before,
        who_is_sent_away_hears_why_behind_a_reply_that_waits,
        a_quorum_holds_for_what_was_served,
    };
    return unit_run(unit_suite("serving", tests, UNIT_COUNT(tests)));
}
