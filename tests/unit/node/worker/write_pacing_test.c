#include "node/worker/admission/write_pacing.h"

#include "base/io/clock.h"
#include "base/io/disk_watch.h"
#include "core/commands/keyspace/generic.h"
#include "core/oplog/backlog.h"

#define WORKERS_OWN_COMMANDS generic_commands
#include "node/worker/connection/connection_control.h"
#include "node/worker/state/worker.h"
#include "tests/unit/node/worker/logged.h"

#define MIB ((size_t)1024 * 1024)
#define PEERS 4
#define OK "+OK\r\n"

struct fixture {
    struct logged logged;
    struct worker *worker; /* the first one */
    struct peer peers[PEERS];
};

/* Starts a node whose WAL is synced only on request. The clients are spread over the workers. */
static void begin(struct fixture *fixture, uint32_t workers) {
    logged_new(&fixture->logged, workers, OPLOG_SYNC_EVERYSEC);
    fixture->worker = workers_at(fixture->logged.workers, 0);
    for (uint32_t i = 0; i < PEERS; i++) {
        fixture->peers[i] = peer_new(fixture->logged.workers, i % workers);
    }
}

static void end(struct fixture *fixture) {
    logged_free(&fixture->logged);
    for (uint32_t i = 0; i < PEERS; i++) {
        close(fixture->peers[i].fd);
    }
}

static void settle(const struct fixture *fixture) {
    workers_settle(fixture->logged.workers);
}

/* Runs the requests, writes their records, and sends the replies. */
static void serve(struct fixture *fixture) {
    settle(fixture);
    logged_write(&fixture->logged);
    settle(fixture);
}

static void ask(struct fixture *fixture, const struct peer *peer, const char *request,
                const char *reply) {
    peer_say(peer, request);
    serve(fixture);
    peer_expect(peer, reply);
}

/* Sends a SET of the key `large` to a value of 1 MiB. */
static void send_large(const struct fixture *fixture, const struct peer *peer) {
    static const char value[MIB];
    peer_say(peer, "*3\r\n$3\r\nSET\r\n$5\r\nlarge\r\n$1048576\r\n");
    for (size_t sent = 0; sent < MIB; settle(fixture)) {
        sent += peer_send(peer, value + sent, MIB - sent);
    }
    peer_say(peer, "\r\n");
    settle(fixture);
}

static enum wait_cause cause_of(const struct peer *peer) {
    return (peer->connection->flags & CONNECTION_WAITED) != 0 ? peer->connection->waits.held.cause
                                                              : WAIT_FOR_NOTHING;
}

/* Sends large writes until one gets no reply. */
static void saturate(struct fixture *fixture, const struct peer *peer) {
    char reply[sizeof(OK)];
    do {
        send_large(fixture, peer);
        serve(fixture);
    } while (recv(peer->fd, reply, sizeof(reply), 0) > 0);
}

static void check_overtaking(struct fixture *fixture) {
    saturate(fixture, &fixture->peers[0]);
    ask(fixture, &fixture->peers[1], "SET a 1\r\nSTRLEN large\r\n", OK ":1048576\r\n");
    ck_assert_uint_eq(fixture->worker->pacing.writes_held, 1);
    workers_expect_parked(fixture->logged.workers, 0, HOLD_LOG_BACKLOG);
    ck_assert(atomic_load(&fixture->worker->progress.awaits_log));
    logged_sync(&fixture->logged);
    serve(fixture);
    peer_expect(&fixture->peers[0], OK);
}

START_TEST(a_small_write_needs_no_sync_while_large_ones_wait) {
    for (uint32_t workers = 1; workers <= 2; workers++) {
        struct fixture fixture;
        begin(&fixture, workers);
        check_overtaking(&fixture);
        end(&fixture);
    }
}
END_TEST

START_TEST(large_writes_leave_room_in_a_small_tail) {
    struct fixture fixture;
    begin(&fixture, 1);
    struct oplog *oplog = fixture.logged.oplog;
    oplog_set_segment_bytes(oplog, OPLOG_DIRECT_SEGMENT_BYTES_MIN);
    oplog_set_direct(oplog, OPLOG_DIRECT_YES);
    for (struct oplog_figures figures = {0}; !figures.is_direct;
         oplog_figures_read(oplog, &figures)) {
        send_large(&fixture, &fixture.peers[0]);
        logged_sync(&fixture.logged);
        settle(&fixture);
        peer_expect(&fixture.peers[0], OK);
    }
    check_overtaking(&fixture);
    end(&fixture);
}
END_TEST

START_TEST(large_writes_run_one_at_a_time_in_order_of_arrival) {
    struct fixture fixture;
    begin(&fixture, 1);
    for (uint32_t i = 0; i < PEERS; i++) {
        send_large(&fixture, &fixture.peers[i]);
    }
    for (uint32_t i = 0; i < PEERS; i++) {
        ck_assert_uint_lt(backlog_unwritten_bytes(fixture.logged.oplog), 2 * MIB);
        serve(&fixture);
        peer_expect(&fixture.peers[i], OK);
        send_large(&fixture, &fixture.peers[i]);
    }
    end(&fixture);
}
END_TEST

START_TEST(a_large_transaction_waits_only_at_exec) {
    struct fixture fixture;
    begin(&fixture, 1);
    saturate(&fixture, &fixture.peers[0]);
    for (uint32_t i = 1; i <= 2; i++) {
        peer_say(&fixture.peers[i], "MULTI\r\nINCR a\r\n");
        send_large(&fixture, &fixture.peers[i]);
        peer_expect(&fixture.peers[i], OK "+QUEUED\r\n+QUEUED\r\n");
    }
    ask(&fixture, &fixture.peers[1], "EXEC\r\n", "");
    ask(&fixture, &fixture.peers[2], "DISCARD\r\nINCR a\r\n", OK ":1\r\n");
    logged_sync(&fixture.logged);
    serve(&fixture);
    serve(&fixture);
    peer_expect(&fixture.peers[1], "*2\r\n:2\r\n" OK);
    end(&fixture);
}
END_TEST

START_TEST(a_short_request_waits_after_one_that_logged_much) {
    struct fixture fixture;
    begin(&fixture, 1);
    saturate(&fixture, &fixture.peers[0]);
    ask(&fixture, &fixture.peers[1], "COPY large a\r\nCOPY large b\r\n", ":1\r\n");
    ask(&fixture, &fixture.peers[2], "SETNX b 1\r\n", ":1\r\n");
    end(&fixture);
}
END_TEST

START_TEST(a_large_write_runs_although_others_keep_the_wal_busy) {
    struct fixture fixture;
    begin(&fixture, 1);
    const struct peer *peer = &fixture.peers[1];
    send_large(&fixture, &fixture.peers[0]);
    send_large(&fixture, peer);
    uint64_t bytes = 0;
    for (; peer->connection->commands == 0; bytes += MIB) {
        ck_assert_uint_le(bytes, PACING_OVERTAKE_BYTES);
        logged_sync(&fixture.logged);
        oplog_trim(fixture.logged.oplog, oplog_end_position(fixture.logged.oplog));
        struct oplog_batch batch = OPLOG_BATCH_EMPTY;
        memset(buffer_reserve(&batch.bytes, MIB), 0, MIB);
        buffer_commit(&batch.bytes, MIB);
        oplog_append(fixture.logged.oplog, &batch, 0);
        oplog_batch_free(&batch);
        settle(&fixture);
    }
    ck_assert_uint_eq(bytes, PACING_OVERTAKE_BYTES);
    end(&fixture);
}
END_TEST

START_TEST(a_waiting_write_is_refused_when_the_disk_is_full) {
    struct fixture fixture;
    begin(&fixture, 1);
    send_large(&fixture, &fixture.peers[0]);
    send_large(&fixture, &fixture.peers[1]);
    simulated_disk_fail(fixture.logged.simulated, 0, UINT64_MAX, ENOSPC);
    oplog_step_write(fixture.logged.oplog);
    settle(&fixture);
    peer_expect(&fixture.peers[1],
                "-MISCONF Errors writing to the AOF file: No space left on device\r\n");
    end(&fixture);
}
END_TEST

/* Whether a sync on this thread would count as blocking requests if it hung. */
static bool sync_blocks(void) {
    disk_watch_begin(0);
    const struct disk_stall stall = disk_watch_read(clock_coarse_us() + US_PER_SECOND);
    disk_watch_end();
    return stall.blocking_ms != 0;
}

START_TEST(a_hung_sync_counts_as_blocking_while_a_write_waits) {
    struct fixture fixture;
    begin(&fixture, 1);
    disk_watch_attach(DISK_WAL_SYNC);
    saturate(&fixture, &fixture.peers[0]);
    ck_assert(sync_blocks());
    connection_close(fixture.peers[0].connection);
    settle(&fixture);
    ck_assert(!sync_blocks());
    disk_watch_detach();
    end(&fixture);
}
END_TEST

/* Reports that the replica has the whole WAL, or that it has disconnected. */
static void report(const struct fixture *fixture, bool is_connected) {
    quorum_report(&fixture->worker->node->quorum, 0,
                  &(struct quorum_member){.is_connected = is_connected,
                                          .written = oplog_end_position(fixture->logged.oplog)});
    settle(fixture);
}

/* Sends large writes until one waits for the replica, and removes the time limit of that wait. */
static void outrun_replica(struct fixture *fixture, const struct peer *peer) {
    while (cause_of(peer) == WAIT_FOR_NOTHING) {
        ck_assert_uint_lt(oplog_end_position(fixture->logged.oplog), OPLOG_UNSYNCED_BYTES_MAX);
        logged_sync(&fixture->logged);
        send_large(fixture, peer);
    }
    ck_assert_int_eq(cause_of(peer), WAIT_FOR_QUORUM);
    peer->connection->pacing.quorum_due_us = INT64_MAX;
    fixture->worker->pacing.quorum_due_us = INT64_MAX;
}

START_TEST(a_large_write_waits_for_a_lagging_quorum_but_not_for_a_failed_one) {
    struct fixture fixture;
    begin(&fixture, 1);
    const struct peer *peer = &fixture.peers[0];
    fixture.logged.workers->options.write_quorum = 2;
    report(&fixture, true);
    ask(&fixture, peer, "CLIENT QUORUM WRITE 2 TIMEOUT 0\r\n", OK);
    ask(&fixture, &fixture.peers[1], "CLIENT QUORUM WRITE 1\r\n", OK);
    outrun_replica(&fixture, peer);
    send_large(&fixture, &fixture.peers[1]);
    serve(&fixture);
    peer_expect(&fixture.peers[1], OK);
    report(&fixture, true);
    ck_assert_int_eq(cause_of(peer), WAIT_FOR_NOTHING);

    outrun_replica(&fixture, peer);
    workers_expect_parked(fixture.logged.workers, 0, HOLD_QUORUM_BACKLOG);
    peer->connection->pacing.quorum_due_us = 1;
    fixture.worker->pacing.quorum_due_us = 1;
    serve(&fixture);
    send_large(&fixture, peer);
    ck_assert_int_eq(cause_of(peer), WAIT_FOR_NOTHING);

    report(&fixture, true);
    outrun_replica(&fixture, peer);
    report(&fixture, false);
    ck_assert_int_eq(cause_of(peer), WAIT_FOR_NOTHING);
    end(&fixture);
}
END_TEST

START_TEST(the_window_for_a_distant_replica_is_twice_the_bytes_in_transit) {
    struct fixture fixture;
    begin(&fixture, 1);
    fixture.logged.workers->options.write_quorum = 2;
    quorum_report(&fixture.worker->node->quorum, 0,
                  &(struct quorum_member){.is_connected = true, .transit_bytes = 3 * MIB});
    ask(&fixture, &fixture.peers[0], "CLIENT QUORUM WRITE 2 TIMEOUT 0\r\n", OK);
    outrun_replica(&fixture, &fixture.peers[0]);
    ck_assert_uint_eq(oplog_end_position(fixture.logged.oplog) / MIB, 6);
    end(&fixture);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        a_small_write_needs_no_sync_while_large_ones_wait,
        large_writes_leave_room_in_a_small_tail,
        large_writes_run_one_at_a_time_in_order_of_arrival,
        a_large_transaction_waits_only_at_exec,
        a_short_request_waits_after_one_that_logged_much,
        a_large_write_runs_although_others_keep_the_wal_busy,
        a_waiting_write_is_refused_when_the_disk_is_full,
        a_hung_sync_counts_as_blocking_while_a_write_waits,
        a_large_write_waits_for_a_lagging_quorum_but_not_for_a_failed_one,
        the_window_for_a_distant_replica_is_twice_the_bytes_in_transit,
    };
    return unit_run(unit_suite("write_pacing", tests, UNIT_COUNT(tests)));
}
