/* The schedule in a worker. Latency is counted in ticks, and commands take simulated time. */
#include "node/worker/state/worker.h"
#include "tests/unit/node/worker/logged.h"

#define GREEDY 20
#define COMMAND_US 100
#define WARMUP_TICKS 400
#define CHECKED_TICKS 200
#define VALUE_BYTES 1000000

/* Clients that repeat the same requests. */
struct load {
    struct workers *workers;
    struct peer peers[GREEDY];
    size_t sent_bytes[GREEDY];
    struct buffer requests;
};

/* Each reading advances this clock, so a timed command takes COMMAND_US. */
static int64_t stepping_clock_us(void) {
    static int64_t now_us;
    now_us += COMMAND_US;
    return now_us;
}

static void slow_down(struct worker *worker) {
    worker->executor.clock_us = stepping_clock_us;
    worker->executor.times_all = true;
    worker->schedule.ignores_durations = false;
}

/* Sends a pipeline of identical requests. */
static void say_repeatedly(const struct peer *peer, const char *request, int count) {
    for (int i = 0; i < count; i++) {
        peer_say(peer, request);
    }
}

/* Discards the peer's replies, and returns their size. */
static size_t drain(const struct peer *peer) {
    static char bytes[256 * 1024];
    size_t total = 0;
    for (ssize_t got; (got = recv(peer->fd, bytes, sizeof(bytes), 0)) > 0;) {
        total += (size_t)got;
    }
    return total;
}

/* Starts a worker with greedy clients, whose pipelines have `count` copies of the request. */
static struct load load_new(const char *request, int count) {
    struct load load = {.workers = workers_new(1)};
    for (int i = 0; i < count; i++) {
        buffer_append_string(&load.requests, request);
    }
    for (int i = 0; i < GREEDY; i++) {
        load.peers[i] = peer_new(load.workers, 0);
    }
    return load;
}

/* Sends more requests for each client whose input has been read, and runs one tick. */
static void load_tick(struct load *load) {
    for (int i = 0; i < GREEDY; i++) {
        const struct peer *peer = &load->peers[i];
        drain(peer);
        if (peer->connection->input.read_bytes == load->sent_bytes[i] &&
            connection_output_bytes(peer->connection) == 0) {
            const size_t at = load->sent_bytes[i] % load->requests.length;
            load->sent_bytes[i] +=
                peer_send(peer, load->requests.bytes + at, load->requests.length - at);
        }
    }
    /* The clock seems to go back, so only ticks advance the period. */
    workers_at(load->workers, 0)->schedule.now_ms += INT32_MAX;
    workers_tick(load->workers, 0);
}

static uint64_t progress_of(const struct peer *peer) {
    return peer->connection->input.read_bytes + peer->connection->output.written_bytes;
}

/* Expects that an old and a new modest client are answered in the tick of their request, and that
 * every greedy client makes progress. Frees the load. */
static void expect_sharing(struct load *load) {
    const struct peer old = peer_new(load->workers, 0);
    for (int tick = 0; tick < WARMUP_TICKS; tick++) {
        load_tick(load);
    }
    uint64_t before[GREEDY];
    for (int i = 0; i < GREEDY; i++) {
        before[i] = progress_of(&load->peers[i]);
    }
    for (int tick = 0; tick < CHECKED_TICKS; tick++) {
        const struct peer fresh = peer_new(load->workers, 0);
        const struct peer *modest = tick % GREEDY == 0 ? &old : &fresh;
        peer_say(modest, "PING\r\n");
        load_tick(load);
        peer_expect(modest, "+PONG\r\n");
        close(fresh.fd);
    }
    for (int i = 0; i < GREEDY; i++) {
        ck_assert_uint_gt(progress_of(&load->peers[i]), before[i]);
        close(load->peers[i].fd);
    }
    close(old.fd);
    workers_free(load->workers);
    buffer_free(&load->requests);
}

START_TEST(a_heavy_pipeline_sends_its_short_replies_together_and_completely) {
    struct load load = load_new("SET k v\r\n", 300);
    const uint64_t reply_bytes = 300 * strlen("+OK\r\n");
    for (int tick = 0; tick < 4 * WARMUP_TICKS; tick++) {
        load.peers[0].connection->account.used_us = UINT32_MAX;
        load_tick(&load);
        const uint64_t written_bytes = load.peers[0].connection->output.written_bytes;
        ck_assert(tick < WARMUP_TICKS || (written_bytes != 0 && written_bytes % reply_bytes == 0));
    }
    expect_sharing(&load);
}
END_TEST

START_TEST(a_modest_client_overtakes_long_pipelines) {
    struct load load = load_new("SET k v\r\n", 2000);
    expect_sharing(&load);
}
END_TEST

START_TEST(a_modest_client_overtakes_slow_commands) {
    struct load load = load_new("GET k\r\n", 10);
    slow_down(workers_at(load.workers, 0));
    expect_sharing(&load);
}
END_TEST

START_TEST(a_modest_client_overtakes_large_replies) {
    struct load load = load_new("GET k\r\n", 1);
    const struct peer writer = peer_new(load.workers, 0);
    peer_say(&writer, "SETRANGE k 999999 x\r\n");
    workers_settle(load.workers);
    expect_sharing(&load);
    close(writer.fd);
}
END_TEST

START_TEST(a_modest_client_overtakes_large_requests) {
    struct load load = load_new("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n", 1);
    buffer_format(&load.requests, "$%d\r\n%*s\r\n", VALUE_BYTES, VALUE_BYTES, "");
    expect_sharing(&load);
}
END_TEST

START_TEST(a_new_connection_with_a_large_argument_is_read_last) {
    struct workers *workers = workers_new(1);
    const struct peer peers[] = {peer_new(workers, 0), peer_new(workers, 0), peer_new(workers, 0)};
    static const char value[VALUE_BYTES];
    for (int i = 0; i <= 2; i += 2) {
        peer_say(&peers[i], "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1000000\r\nv");
    }
    workers_settle(workers);
    ck_assert_uint_ge(peer_send(&peers[0], value, sizeof(value) / 2), TICK_READ_BYTES_MAX);
    peer_say(&peers[1], "PING\r\n");
    ck_assert_uint_ge(peer_send(&peers[2], value, sizeof(value) / 2), TICK_READ_BYTES_MAX);
    workers_tick(workers, 0);
    peer_expect(&peers[1], "+PONG\r\n");
    workers_free(workers);
    for (size_t i = 0; i < UNIT_COUNT(peers); i++) {
        close(peers[i].fd);
    }
}
END_TEST

START_TEST(a_tick_interrupts_a_pipeline_when_its_time_is_over) {
    struct workers *workers = workers_new(1);
    slow_down(workers_at(workers, 0));
    const struct peer peer = peer_new(workers, 0);
    say_repeatedly(&peer, "INCR n\r\n", TICK_COMMANDS_US / COMMAND_US + 2);
    workers_tick(workers, 0);
    peer_expect(&peer, ":1\r\n:2\r\n:3\r\n:4\r\n:5\r\n");
    workers_tick(workers, 0);
    peer_expect(&peer, ":6\r\n:7\r\n");
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(a_turn_produces_no_more_text_than_one_write_sends) {
    struct workers *workers = workers_new(1);
    const struct peer peer = peer_new(workers, 0);
    peer_say(&peer, "SETRANGE k 9999 x\r\n");
    say_repeatedly(&peer, "GET k\r\n", 100);
    workers_tick(workers, 0);
    ck_assert_uint_le(drain(&peer) + connection_output_bytes(peer.connection),
                      CONNECTION_WRITE_BYTES_MAX);
    workers_settle(workers);
    ck_assert_uint_eq(peer.connection->commands, 101); /* The client need not read. */
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(replies_that_need_several_turns_survive_a_half_close) {
    struct workers *workers = workers_new(1);
    const struct peer peer = peer_new(workers, 0);
    peer_say(&peer, "SETRANGE k 999999 x\r\nGET k\r\n");
    shutdown(peer.fd, SHUT_WR);
    size_t bytes = 0;
    for (int tick = 0; tick < CHECKED_TICKS; tick++) {
        workers_tick(workers, 0);
        bytes += drain(&peer);
    }
    ck_assert_uint_eq(bytes, strlen(":1000000\r\n$1000000\r\n\r\n") + VALUE_BYTES);
    ck_assert_uint_eq(atomic_load(&workers->node.counters.clients), 0);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(an_interrupted_visitor_goes_on_in_order) {
    struct workers *workers = workers_new(2);
    const uint32_t owner =
        locks_first(node_store_bit(&workers->node, slot_of_key(span_of_string("n"))));
    slow_down(workers_at(workers, owner));
    const struct peer peer = peer_new(workers, 1 - owner);
    say_repeatedly(&peer, "INCR n\r\n", 7);
    workers_reserve(workers, owner);
    workers_tick(workers, 1 - owner);
    workers_tick(workers, owner);
    ck_assert_uint_eq(peer.connection->commands, TICK_COMMANDS_US / COMMAND_US);
    workers_settle(workers);
    peer_expect(&peer, ":1\r\n:2\r\n:3\r\n:4\r\n:5\r\n:6\r\n:7\r\n");
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(a_stream_of_new_connections_does_not_starve_the_backlog) {
    struct workers *workers = workers_new(1);
    slow_down(workers_at(workers, 0));
    const struct peer greedy = peer_new(workers, 0);
    say_repeatedly(&greedy, "PING\r\n", 100);
    workers_tick(workers, 0);
    for (int round = 0; round < 5; round++) {
        ck_assert_uint_gt(drain(&greedy), 0);
        for (int tick = 0; tick <= SCHEDULE_SKIPS_MAX; tick++) {
            const struct peer fresh = peer_new(workers, 0);
            say_repeatedly(&fresh, "PING\r\n", TICK_COMMANDS_US / COMMAND_US);
            workers_tick(workers, 0);
            close(fresh.fd);
        }
    }
    workers_free(workers);
    close(greedy.fd);
}
END_TEST

START_TEST(an_interrupted_pipeline_needs_only_one_fsync) {
    struct logged logged;
    logged_new(&logged, 1, OPLOG_SYNC_ALWAYS);
    slow_down(workers_at(logged.workers, 0));
    const struct peer peer = peer_new(logged.workers, 0);
    say_repeatedly(&peer, "SET k v\r\n", 50);
    workers_settle(logged.workers);
    peer_expect(&peer, "");
    logged_sync(&logged);
    workers_settle(logged.workers);
    ck_assert_uint_eq(drain(&peer), 50 * strlen("+OK\r\n"));
    logged_free(&logged);
    close(peer.fd);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_heavy_pipeline_sends_its_short_replies_together_and_completely,
        a_modest_client_overtakes_long_pipelines,
        a_modest_client_overtakes_slow_commands,
        a_modest_client_overtakes_large_replies,
        a_modest_client_overtakes_large_requests,
        a_new_connection_with_a_large_argument_is_read_last,
        a_tick_interrupts_a_pipeline_when_its_time_is_over,
        a_turn_produces_no_more_text_than_one_write_sends,
        replies_that_need_several_turns_survive_a_half_close,
        an_interrupted_visitor_goes_on_in_order,
        a_stream_of_new_connections_does_not_starve_the_backlog,
        an_interrupted_pipeline_needs_only_one_fsync,
    };
    return unit_run(unit_suite("time_sharing", tests, UNIT_COUNT(tests)));
}
