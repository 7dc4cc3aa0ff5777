#include "node/worker/state/worker.h"

#include "node/worker/connection/client_info.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/overload.h"
#include "node/worker/tick/connection_life.h"
#include "node/worker/tick/worker_setup.h"
#include "tests/unit/node/worker/workers.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>

#define PEERS 40
#define PIPELINE 32
#define KEYS (PIPELINE * 1000)

static struct peer peers[PEERS];

static void open_peers(struct workers *workers) {
    for (int i = 0; i < PEERS; i++) {
        peers[i] = peer_new(workers, 0);
    }
}

static void close_peers(struct workers *workers) {
    workers_free(workers);
    for (int i = 0; i < PEERS; i++) {
        close(peers[i].fd);
    }
}

/* Sends a part of the same text over and over, as much as the sockets take. */
static void flood(const char *text, size_t length, size_t bytes_each) {
    for (int i = 0; i < PEERS; i++) {
        for (size_t sent = 0; sent < bytes_each;) {
            size_t got = peer_send(&peers[i], text, length);
            if (got != length) {
                ck_assert_uint_eq(got, 0);
                break;
            }
            sent += got;
        }
    }
}

static void drain(void) {
    static char bytes[1024 * 1024];
    for (int i = 0; i < PEERS; i++) {
        while (recv(peers[i].fd, bytes, sizeof(bytes), 0) > 0) {
        }
    }
}

START_TEST(a_tick_runs_a_bounded_number_of_requests) {
    struct workers *workers = workers_new(1);
    struct worker *worker = workers_at(workers, 0);
    open_peers(workers);
    flood("PING\r\n", 6, 4096);
    while (worker->executor.commands_processed < (uint64_t)PEERS * 600) {
        uint64_t before = worker->executor.commands_processed;
        workers_tick(workers, 0);
        /* A group that was begun is finished. */
        ck_assert_uint_le(worker->executor.commands_processed - before,
                          TICK_REQUESTS_MAX + GROUP_REQUESTS_MAX + REQUESTS_MAX);
        drain();
    }
    ck_assert_uint_ge(worker->tick.work_max.requests, TICK_REQUESTS_MAX);
    close_peers(workers);
}
END_TEST

START_TEST(a_disconnect_during_a_backlog_makes_ticks_longer) {
    struct workers *workers = workers_new(1);
    struct worker *worker = workers_at(workers, 0);
    open_peers(workers);
    workers_tick(workers, 0);
    overload_note_backlog(worker, OVERLOAD_BACKLOG_MS);
    ck_assert_int_eq(overload_pause_ms(worker->node, worker->now_ms), 0);
    overload_note_backlog(worker, INT32_MAX);
    overload_note_departure(worker); /* No client is connecting. */
    ck_assert(!overload_is_severe(worker->node, worker->now_ms));
    ck_assert_int_eq(overload_pause_ms(worker->node, worker->now_ms), OVERLOAD_PAUSE_MS_MAX);
    ck_assert_int_eq(overload_pause_ms(worker->node, worker->now_ms + OVERLOAD_PAUSE_MS_MAX), 0);
    ck_assert_int_eq(overload_pause_ms(worker->node, worker->now_ms - OVERLOAD_SEVERE_MS), 0);
    flood("PING\r\n", 6, 4096);
    while (worker->executor.commands_processed < (uint64_t)PEERS * 600) {
        overload_note_backlog(worker, INT32_MAX);
        atomic_store(&worker->node->counters.connecting_ms, worker->now_ms);
        overload_note_departure(worker);
        workers_tick(workers, 0);
        drain();
    }
    ck_assert_uint_gt(worker->tick.work_max.requests, OVERLOAD_TICK_REQUESTS_MAX / 2);
    ck_assert(!overload_is_severe(worker->node, worker->now_ms + OVERLOAD_SEVERE_MS));
    close_peers(workers);
}
END_TEST

/* How many "+PONG" the peer gets, all that have come. */
static size_t pongs(const struct peer *peer) {
    char bytes[16 * 1024];
    ssize_t got = recv(peer->fd, bytes, sizeof(bytes), 0);
    return got > 0 ? (size_t)got / strlen("+PONG\r\n") : 0;
}

START_TEST(a_connection_goes_on_until_others_have_their_turn) {
    enum { THREE = 3 };
    struct workers *workers = workers_new(1);
    for (int i = 0; i < THREE; i++) {
        peers[i] = peer_new(workers, 0);
    }
    workers_tick(workers, 0);
    for (int i = 0; i < TURN_REQUESTS_MAX * 4 * THREE; i++) {
        ck_assert_uint_eq(peer_send(&peers[i % THREE], "PING\r\n", 6), 6);
    }
    /* Two at a time make a group: the third has its turn behind theirs. */
    for (int i = 0; i < THREE * TURN_REQUESTS_MAX; i += TICK_REQUESTS_MAX) {
        workers_tick(workers, 0);
    }
    for (int i = 0; i < THREE; i++) {
        ck_assert_uint_ge(pongs(&peers[i]), TURN_REQUESTS_MAX);
        close(peers[i].fd);
    }
    workers_free(workers);
}
END_TEST

START_TEST(requests_run_in_the_order_in_which_they_arrived) {
    struct workers *workers = workers_new(1);
    open_peers(workers);
    workers_settle(workers); /* The kernel has been asked for each of them. */
    for (int i = 0; i < PEERS; i++) {
        peer_say(&peers[i * 7 % PEERS], "INCR n\r\n");
    }
    workers_settle(workers);
    for (int i = 0; i < PEERS; i++) {
        char wanted[16];
        snprintf(wanted, sizeof(wanted), ":%d\r\n", i + 1);
        peer_expect(&peers[i * 7 % PEERS], wanted);
    }
    close_peers(workers);
}
END_TEST

START_TEST(a_pipeline_runs_before_what_arrived_later) {
    enum { LONG = TURN_REQUESTS_MAX, EACH = 3 };
    struct workers *workers = workers_new(1);
    open_peers(workers);
    workers_settle(workers);
    /* Together they are more than a tick runs. */
    for (int i = 0; i < EACH; i++) {
        for (int request = 0; request < LONG; request++) {
            peer_say(&peers[2 * i], "INCR n\r\n");
        }
        peer_say(&peers[2 * i + 1], "GET n\r\n");
    }
    workers_settle(workers);
    for (int i = 0; i < EACH; i++) {
        char wanted[32];
        int length = snprintf(NULL, 0, "%d", (i + 1) * LONG);
        snprintf(wanted, sizeof(wanted), "$%d\r\n%d\r\n", length, (i + 1) * LONG);
        peer_expect(&peers[2 * i + 1], wanted);
    }
    close_peers(workers);
}
END_TEST

/* Takes what a peer was answered; false: nothing. */
static bool is_answered(const struct peer *peer) {
    char bytes[64];
    return recv(peer->fd, bytes, sizeof(bytes), 0) > 0;
}

START_TEST(a_tick_reads_from_a_bounded_number_of_connections_and_lets_the_others_be_first) {
    enum { MANY = TICK_READS_MAX + PEERS };
    static struct peer many[MANY];
    bool was_answered[MANY] = {false};
    struct workers *workers = workers_new(1);
    struct worker *worker = workers_at(workers, 0);
    for (int i = 0; i < MANY; i++) {
        many[i] = peer_new(workers, 0);
        peer_say(&many[i], "PING\r\n");
    }
    workers_settle(workers);
    for (int i = 0; i < MANY; i++) {
        ck_assert(is_answered(&many[i]));
        peer_say(&many[i], "PING\r\n");
    }
    /* The loop may not tell of all of them at once. */
    for (int round = 0; round < 3; round++) {
        uint64_t before = worker->executor.commands_processed;
        workers_tick(workers, 0);
        ck_assert_uint_eq(worker->executor.commands_processed - before, TICK_READS_MAX);
        for (int i = 0; i < MANY; i++) {
            if (is_answered(&many[i])) {
                was_answered[i] = true;
                peer_say(&many[i], "PING\r\n"); /* Whoever was answered asks again at once. */
            }
        }
    }
    for (int i = 0; i < MANY; i++) {
        ck_assert_msg(was_answered[i], "%d", i);
        close(many[i].fd);
    }
    ck_assert_uint_eq(worker->tick.work_max.reads, TICK_READS_MAX);
    ck_assert_uint_eq(worker->tick.work_max.writes, TICK_WRITES_MAX);
    workers_free(workers);
}
END_TEST

START_TEST(a_tick_reads_a_bounded_number_of_bytes) {
    struct workers *workers = workers_new(1);
    struct worker *worker = workers_at(workers, 0);
    open_peers(workers);
    static char value[1024 * 1024 + 64];
    memset(value, 'x', sizeof(value));
    for (int i = 0; i < PEERS; i++) {
        peer_say(&peers[i], "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$100000000\r\n");
    }
    for (int round = 0; round < 40; round++) {
        for (int i = 0; i < PEERS; i++) {
            peer_send(&peers[i], value, sizeof(value));
        }
        uint64_t before = worker->traffic.read_bytes;
        workers_tick(workers, 0);
        ck_assert_uint_le(worker->traffic.read_bytes - before,
                          TICK_READ_BYTES_MAX + CONNECTION_READ_BYTES_MAX);
    }
    ck_assert_uint_ge(worker->tick.work_max.read_bytes, TICK_READ_BYTES_MAX);
    close_peers(workers);
}
END_TEST

START_TEST(all_bytes_of_long_pipelines_count_for_a_tick) {
    enum { REQUESTS = 4000 };
    static const char request[] = "ECHO 0123456789\r\n";
    const size_t length = sizeof(request) - 1;
    static char text[REQUESTS * sizeof(request)];
    for (size_t i = 0; i < REQUESTS; i++) {
        memcpy(text + i * length, request, length);
    }
    /* The input ends within a request. */
    ck_assert_uint_gt(REQUESTS * length, 2 * INPUT_BYTES);
    ck_assert_uint_ne(INPUT_BYTES % length, 0);
    struct workers *workers = workers_new(1);
    struct worker *worker = workers_at(workers, 0);
    open_peers(workers);
    for (int i = 0; i < PEERS; i++) {
        ck_assert_uint_eq(peer_send(&peers[i], text, REQUESTS * length), REQUESTS * length);
    }
    while (worker->executor.commands_processed < (uint64_t)PEERS * REQUESTS) {
        uint64_t before = worker->traffic.read_bytes;
        workers_tick(workers, 0);
        ck_assert_uint_le(worker->traffic.read_bytes - before, TICK_READ_BYTES_MAX + INPUT_BYTES);
        drain();
    }
    ck_assert_uint_eq(worker->traffic.read_bytes, PEERS * REQUESTS * length);
    close_peers(workers);
}
END_TEST

/* All peers read a value of SIZE while another client sends short requests. No tick may begin a
 * write after BYTES_MAX. */
static void expect_bounded_writes(size_t size, size_t bytes_max) {
    struct workers *workers = workers_new(1);
    struct worker *worker = workers_at(workers, 0);
    open_peers(workers);
    for (int i = 0; i < PEERS; i++) {
        const int bytes = WORKERS_SOCKET_BYTES;
        setsockopt(peers[i].connection->transport.fd, SOL_SOCKET, SO_SNDBUF, &bytes, sizeof(bytes));
    }
    static char value[1024 * 1024];
    ck_assert_uint_le(size, sizeof(value));
    struct call call = {
        .environment = &worker->executor.environment,
        .now_ms = worker->now_ms,
        .reply = &(struct reply){.protocol = 2},
    };
    struct place place;
    call_place(&call, span_of_string("k"), &place);
    call_emit(&call, &place,
              &(struct effect){
                  .kind = EFFECT_VALUE_PUT,
                  .value = span_of(value, size),
                  .expiry_ms = ENTRY_NO_EXPIRY,
              });
    struct peer other = peer_new(workers, 0);
    flood("GET k\r\n", 7, 7);
    uint64_t written = 0;
    for (int round = 0; round < 10000 && written < PEERS * size; round++) {
        uint64_t before = worker->traffic.written_bytes;
        peer_say(&other, "PING\r\n");
        workers_tick(workers, 0);
        written = worker->traffic.written_bytes;
        ck_assert_uint_le(written - before, bytes_max + CONNECTION_WRITE_BYTES_MAX);
        drain();
    }
    ck_assert_uint_ge(written, PEERS * size);
    ck_assert_uint_ge(worker->tick.work_max.written_bytes, bytes_max);
    close_peers(workers);
    close(other.fd);
}

START_TEST(a_worker_that_sends_only_large_replies_uses_longer_writes) {
    struct workers *workers = workers_new(1);
    const struct worker *worker = workers_at(workers, 0);
    open_peers(workers);
    const int fd = peers[0].connection->transport.fd;
    int size = WORKERS_SOCKET_BYTES;
    setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &size, sizeof(size));
    peer_say(&peers[0], "SETRANGE k 9999999 x\r\nGET k\r\n");
    while (worker->traffic.written_bytes < 10000000) {
        workers_tick(workers, 0);
        drain();
    }
    ck_assert_uint_gt(worker->tick.work_max.written_bytes, CONNECTION_WRITE_BYTES_MAX);
    ck_assert_uint_le(worker->tick.work_max.written_bytes, CONNECTION_BULK_WRITE_BYTES_MAX);
    close_peers(workers);
}
END_TEST

START_TEST(a_tick_writes_a_bounded_number_of_bytes) {
    expect_bounded_writes(BLOCK_BYTES_MIN - 1, TICK_WRITE_BYTES_MAX);
    expect_bounded_writes((size_t)1024 * 1024, TICK_WRITE_BYTES_MAX / 2);
}
END_TEST

START_TEST(what_is_measured_and_noted_follows_the_options) {
    struct workers *workers = workers_new(1);
    struct worker *worker = workers_at(workers, 0);
    ck_assert_int_eq(worker->note_from_us, 10000);
    ck_assert(!worker->executor.times_all);
    workers->options.slowlog_log_slower_than = EXECUTOR_EXACT_BELOW_US - 1;
    worker_configure(worker);
    ck_assert_int_eq(worker->note_from_us, EXECUTOR_EXACT_BELOW_US - 1);
    ck_assert(worker->executor.times_all);
    workers->options.slowlog_log_slower_than = -1;
    worker_configure(worker);
    ck_assert_int_eq(worker->note_from_us, INT64_MAX);
    ck_assert(!worker->executor.times_all);
    workers->options.latency_monitor_threshold = 5;
    worker_configure(worker);
    ck_assert_int_eq(worker->note_from_us, 5000);
    ck_assert(worker->executor.times_all);
    workers->options.latency_tracking = false;
    workers->options.latency_monitor_threshold = 0;
    worker_configure(worker);
    ck_assert(!worker->executor.tracks_latency);
    workers_free(workers);
}
END_TEST

START_TEST(a_command_costs_nothing_more_when_the_last_monitor_has_gone) {
    struct workers *workers = workers_new(1);
    struct worker *worker = workers_at(workers, 0);
    struct peer monitor = peer_new(workers, 0);
    struct peer client = peer_new(workers, 0);
    peer_say(&monitor, "MONITOR\r\n");
    workers_settle(workers);
    ck_assert_int_eq(worker->note_from_us, 0);
    ck_assert_uint_eq(atomic_load(&workers->node.counters.monitor_workers), 1);
    close(monitor.fd);
    peer_say(&client, "PING\r\n");
    workers_settle(workers);
    peer_say(&client, "PING\r\n");
    workers_settle(workers);
    ck_assert_int_gt(worker->note_from_us, 0);
    ck_assert_uint_eq(atomic_load(&workers->node.counters.monitor_workers), 0);
    peer_expect(&client, "+PONG\r\n+PONG\r\n");
    workers_free(workers);
    close(client.fd);
}
END_TEST

/* The options are not as the connections were told: who is touched takes over the quorum. */
START_TEST(a_command_that_is_noted_touches_no_connection_that_is_away) {
    struct workers *workers = workers_new(2);
    struct worker *worker = workers_at(workers, 0);
    workers->options.slowlog_log_slower_than = 0;
    worker_configure(worker);
    struct peer away = peer_new(workers, 0);
    struct peer client = peer_new(workers, 0);
    /* Of these keys one at least is not worker 0's. */
    peer_say(&away, "SET a 1\r\nSET b 1\r\nSET c 1\r\nSET d 1\r\n");
    workers_reserve(workers, 1);
    workers_tick(workers, 0);
    ck_assert(away.connection->is_away);
    unsigned flags = away.connection->flags;
    workers->options.write_quorum = 2;
    peer_say(&client, "PING\r\n");
    workers_tick(workers, 0);
    peer_expect(&client, "+PONG\r\n");
    ck_assert(away.connection->is_away);
    ck_assert_uint_eq(away.connection->flags, flags);
    ck_assert_ptr_null(away.connection->quorum);
    workers->options.write_quorum = 1;
    workers_settle(workers);
    peer_expect(&away, "+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
    workers_free(workers);
    close(away.fd);
    close(client.fd);
}
END_TEST

START_TEST(a_connection_goes_to_the_workers_of_busy_stores_and_comes_home) {
    struct workers *workers = workers_new(3);
    struct peer peer = peer_new(workers, 0);
    peer_say(&peer,
             "SET a 1\r\nSET b 2\r\nSET c 3\r\nGET a\r\nPING\r\nGET b\r\nGET c\r\nDBSIZE\r\n");
    workers_reserve(workers, 1);
    workers_reserve(workers, 2);
    workers_settle(workers);
    peer_expect(&peer, "+OK\r\n+OK\r\n+OK\r\n$1\r\n1\r\n+PONG\r\n$1\r\n2\r\n$1\r\n3\r\n:3\r\n");
    ck_assert(!peer.connection->is_away);
    uint64_t elsewhere = workers_at(workers, 1)->executor.commands_processed +
                         workers_at(workers, 2)->executor.commands_processed;
    ck_assert_uint_gt(elsewhere, 0);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

/* Home is asked second of three. A pause that begins then lets the PUBLISH run to its end. */
START_TEST(an_answer_gathered_from_all_workers_is_not_held_halfway) {
    struct workers *workers = workers_new(3);
    struct peer peer = peer_new(workers, 1);
    struct peer listeners[3];
    for (uint32_t i = 0; i < 3; i++) {
        listeners[i] = peer_new(workers, i);
        peer_say(&listeners[i], "SUBSCRIBE c\r\n");
    }
    peer_say(&peer, "CLIENT REPLY OFF\r\nKEYS *\r\nPUBLISH c m\r\nCLIENT REPLY ON\r\n");
    workers_settle(workers);
    peer_expect(&peer, "+OK\r\n");
    peer_say(&peer, "PUBLISH c m\r\n");
    workers_tick(workers, 1);
    workers_tick(workers, 0);
    atomic_store(&node_state_writable(&workers->node)->pause_mode, PAUSE_ALL);
    atomic_store(&node_state_writable(&workers->node)->pause_until_ms, INT64_MAX);
    workers_at(workers, 1)->is_paused = true;
    workers_tick(workers, 1);
    peer_expect(&peer, "");
    workers_tick(workers, 2);
    workers_tick(workers, 1);
    peer_expect(&peer, ":3\r\n");
    peer_say(&peer, "PING\r\n");
    workers_settle(workers);
    peer_expect(&peer, "");
    workers_free(workers);
    close(peer.fd);
    for (uint32_t i = 0; i < 3; i++) {
        close(listeners[i].fd);
    }
}
END_TEST

START_TEST(workers_end_while_connections_are_anywhere) {
    struct workers *workers = workers_new(3);
    struct peer travellers[6];
    for (uint32_t i = 0; i < UNIT_COUNT(travellers); i++) {
        travellers[i] = peer_new(workers, i % 3);
        peer_say(&travellers[i], "SUBSCRIBE x\r\n");
        workers_settle(workers);
        peer_say(&travellers[i], "RESET\r\nWATCH a\r\nWATCH b\r\nWATCH c\r\nSET a 1\r\nSET b "
                                 "1\r\nSET c 1\r\nKEYS *\r\n");
        /* Some wait in a mailbox, some elsewhere. */
        for (uint32_t tick = 0; tick < i; tick++) {
            workers_reserve(workers, (i + tick + 1) % 3);
            workers_tick(workers, (i + tick) % 3);
        }
    }
    workers_free(workers);
    for (uint32_t i = 0; i < UNIT_COUNT(travellers); i++) {
        close(travellers[i].fd);
    }
}
END_TEST

START_TEST(who_leaves_during_a_pause_goes_at_once) {
    struct workers *workers = workers_new(1);
    struct peer admin = peer_new(workers, 0);
    struct peer plain = peer_new(workers, 0);
    struct peer eager = peer_new(workers, 0);
    struct peer patient = peer_new(workers, 0);
    peer_say(&admin, "CLIENT PAUSE 600000 WRITE\r\n");
    workers_settle(workers);
    peer_say(&plain, "SET a 1\r\n");
    peer_say(&eager, "SET b 1\r\n");
    peer_say(&patient, "SET c 1\r\n");
    workers_settle(workers);
    ck_assert(connection_state(plain.connection) == CONNECTION_SUSPENDED &&
              connection_state(eager.connection) == CONNECTION_SUSPENDED);
    close(plain.fd);
    workers_settle(workers);
    ck_assert_uint_eq(atomic_load(&workers->node.counters.clients), 3);
    /* More than a held request: bytes that nobody reads hide the end. */
    peer_say(&eager, "SET b 2\r\n");
    workers_settle(workers);
    ck_assert(!eager.connection->watch.is_reading);
    close(eager.fd);
    workers_at(workers, 0)->housekeeping.is_due = true;
    workers_settle(workers);
    ck_assert_uint_eq(atomic_load(&workers->node.counters.clients), 2);
    peer_say(&admin, "CLIENT UNPAUSE\r\nGET a\r\nGET b\r\n");
    workers_settle(workers);
    peer_expect(&admin, "+OK\r\n+OK\r\n$-1\r\n$-1\r\n");
    peer_expect(&patient, "+OK\r\n");
    workers_free(workers);
    close(admin.fd);
    close(patient.fd);
}
END_TEST

static void expect_flags(const struct peer *peer, const char *flags) {
    struct buffer text = BUFFER_EMPTY;
    client_info_append_line(&text, peer->connection, false);
    buffer_append_byte(&text, '\0');
    ck_assert_ptr_nonnull(strstr(text.bytes, flags));
    buffer_free(&text);
}

START_TEST(who_is_held_by_a_pause_counts_as_blocked) {
    struct workers *workers = workers_new(1);
    const atomic_uint_least32_t *blocked = &workers->node.counters.blocked_clients;
    struct peer admin = peer_new(workers, 0);
    struct peer writer = peer_new(workers, 0);
    struct peer other = peer_new(workers, 0);
    peer_say(&admin, "CLIENT PAUSE 600000 WRITE\r\n");
    workers_settle(workers);
    ck_assert_uint_eq(atomic_load(blocked), 0);
    peer_say(&writer, "SET a 1\r\n");
    peer_say(&other, "MULTI\r\nSET a 2\r\nEXEC\r\n");
    workers_settle(workers);
    ck_assert_uint_eq(atomic_load(blocked), 2);
    expect_flags(&writer, " flags=bU ");
    expect_flags(&other, " flags=xbU ");
    close(other.fd);
    workers_settle(workers);
    ck_assert_uint_eq(atomic_load(blocked), 1);
    peer_say(&admin, "CLIENT UNPAUSE\r\n");
    workers_settle(workers);
    ck_assert_uint_eq(atomic_load(blocked), 0);
    expect_flags(&writer, " flags=U ");
    workers_free(workers);
    close(admin.fd);
    close(writer.fd);
}
END_TEST

START_TEST(the_keepalive_option_holds_for_new_connections) {
    struct workers *workers = workers_new(1);
    workers->options.tcp_keepalive = 77;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    int client = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
    socklen_t length = sizeof(address);
    ck_assert_int_eq(bind(listener, (struct sockaddr *)&address, length), 0);
    ck_assert_int_eq(listen(listener, 1), 0);
    ck_assert_int_eq(getsockname(listener, (struct sockaddr *)&address, &length), 0);
    ck_assert_int_eq(connect(client, (struct sockaddr *)&address, length), 0);
    int fd = accept(listener, NULL, NULL);
    ck_assert_int_ge(fd, 0);
    struct transport transport;
    transport_open(&transport, fd);
    worker_adopt(workers_at(workers, 0), &transport, false);
    int seconds = 0;
    length = sizeof(seconds);
    ck_assert_int_eq(getsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &seconds, &length), 0);
    ck_assert_int_eq(seconds, 77);
    workers_free(workers);
    close(client);
    close(listener);
}
END_TEST

START_TEST(client_names_are_visible_ascii) {
    ck_assert(client_name_is_valid(span_of_string("")));
    ck_assert(client_name_is_valid(span_of_string("!a-z~")));
    ck_assert(!client_name_is_valid(span_of_string("a b")));
    ck_assert(!client_name_is_valid(span_of_string("a\n")));
    ck_assert(!client_name_is_valid(span_of_string("\x7f")));
    ck_assert(!client_name_is_valid(span_of_string("\xc3\xa4")));
}
END_TEST

/* They all wait at once, and each holds an input and a list meanwhile. */
START_TEST(more_connections_than_a_group_run_and_a_bounded_number_of_spares_is_kept) {
    enum { MANY = 2 * GROUP_CONNECTIONS_MAX + SPARE_INPUTS_MAX + SPARE_LISTS_MAX };
    struct workers *workers = workers_new(1);
    struct worker *worker = workers_at(workers, 0);
    struct peer many[MANY];
    atomic_store(&node_state_writable(&workers->node)->pause_mode, PAUSE_ALL);
    atomic_store(&node_state_writable(&workers->node)->pause_until_ms, INT64_MAX);
    worker->is_paused = true;
    for (int i = 0; i < MANY; i++) {
        many[i] = peer_new(workers, 0);
        peer_say(&many[i], "PING\r\n");
    }
    workers_settle(workers);
    ck_assert_ptr_nonnull(many[0].connection->requests);
    ck_assert_ptr_nonnull(many[MANY - 1].connection->requests);
    worker_end_pause(worker);
    workers_tick(workers, 0);
    for (int i = 0; i < MANY; i++) {
        peer_expect(&many[i], "+PONG\r\n");
    }
    ck_assert_uint_eq(worker->spares.inputs_count, SPARE_INPUTS_MAX);
    ck_assert_uint_eq(worker->spares.lists_count, SPARE_LISTS_MAX);
    workers_free(workers);
    for (int i = 0; i < MANY; i++) {
        close(many[i].fd);
    }
}
END_TEST

/* Each key that comes grows its table by a step or two, whatever the table's size. */
START_TEST(growth_touches_a_bounded_number_of_buckets_in_a_tick) {
    static const int tags[] = {KEYS / 100, 1}; /* many small tables, and a large one */
    for (size_t i = 0; i < UNIT_COUNT(tags); i++) {
        struct workers *workers = workers_new(1);
        struct worker *worker = workers_at(workers, 0);
        struct peer peer = peer_new(workers, 0);
        static char replies[64 * 1024];
        for (int key = 0; key < KEYS;) {
            char text[PIPELINE * 64];
            int length = 0;
            for (int end = key + PIPELINE; key < end; key++) {
                length += snprintf(text + length, sizeof(text) - (size_t)length,
                                   "SET {%d}:%d value\r\n", key % tags[i], key);
            }
            ck_assert_uint_eq(peer_send(&peer, text, (size_t)length), (size_t)length);
            workers_tick(workers, 0);
            while (recv(peer.fd, replies, sizeof(replies), 0) > 0) {
            }
        }
        workers_settle(workers);
        ck_assert_uint_eq(keyspace_keys(workers->node.keyspace, 0), KEYS);
        ck_assert_uint_gt(worker->tick.work_max.buckets, 0);
        ck_assert_uint_le(worker->tick.work_max.buckets, PIPELINE * TABLE_STEPS_MAX);
        workers_free(workers);
        close(peer.fd);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_tick_runs_a_bounded_number_of_requests,
        a_disconnect_during_a_backlog_makes_ticks_longer,
        a_connection_goes_on_until_others_have_their_turn,
        requests_run_in_the_order_in_which_they_arrived,
        a_pipeline_runs_before_what_arrived_later,
        a_tick_reads_from_a_bounded_number_of_connections_and_lets_the_others_be_first,
        a_tick_reads_a_bounded_number_of_bytes,
        all_bytes_of_long_pipelines_count_for_a_tick,
        a_worker_that_sends_only_large_replies_uses_longer_writes,
        a_tick_writes_a_bounded_number_of_bytes,
        what_is_measured_and_noted_follows_the_options,
        a_command_costs_nothing_more_when_the_last_monitor_has_gone,
        a_command_that_is_noted_touches_no_connection_that_is_away,
        a_connection_goes_to_the_workers_of_busy_stores_and_comes_home,
        an_answer_gathered_from_all_workers_is_not_held_halfway,
        workers_end_while_connections_are_anywhere,
        who_leaves_during_a_pause_goes_at_once,
        more_connections_than_a_group_run_and_a_bounded_number_of_spares_is_kept,
        who_is_held_by_a_pause_counts_as_blocked,
        the_keepalive_option_holds_for_new_connections,
        client_names_are_visible_ascii,
        growth_touches_a_bounded_number_of_buckets_in_a_tick,
    };
    return unit_run(unit_suite("worker", tests, UNIT_COUNT(tests)));
}
