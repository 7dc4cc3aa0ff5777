#include "node/worker/state/cluster.h"

#include "base/io/clock.h"
#include "core/cluster/map/map_rejoin.h"
#include "node/forwarding/written_shards.h"
#include "node/worker/admission/admission.h"
#include "node/worker/running/blocking.h"
#include "node/worker/state/read_leases.h"
#include "tests/unit/core/cluster/map/maps.h"
#include "tests/unit/node/worker/queue_commands.h"

#define WORKERS_OWN_COMMANDS queue_commands
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/request/blocked.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/progress.h"
#include "node/worker/store/recording.h"
#include "node/worker/tick/worker_setup.h"
#include "tests/unit/node/worker/logged.h"

/* "{a}" is in slot 15495, "{b}" in 3300. */
#define SLOT_A 15495
#define SLOT_B 3300

static struct workers *workers;
static struct cluster cluster;

/* Node a owns the upper half of the slots, node b the lower one; c replicates a. */
static void begin_with(struct workers *made, char myself) {
    maps_begin();
    maps_fill();
    struct map_change changes[] = {
        maps_slots(MAP_SLOTS_DELETE, '\0', 0, SLOTS - 1),
        maps_slots(MAP_SLOTS_ADD, 'b', 0, SLOTS / 2 - 1),
        maps_slots(MAP_SLOTS_ADD, 'a', SLOTS / 2, SLOTS - 1),
    };
    ck_assert(maps_apply_all(changes, UNIT_COUNT(changes)));
    workers = made;
    cluster = (struct cluster){.state = {.is_ok = true}, .lease_until_ms = UINT64_MAX};
    cluster_set_map(&cluster, maps.map, maps_find(myself));
    workers->node.cluster = &cluster;
}

static void begin(uint32_t count, char myself) {
    begin_with(workers_new(count), myself);
}

static void change(struct map_change next, char myself) {
    ck_assert(maps_apply(next));
    cluster_set_map(&cluster, maps.map, maps_find(myself));
}

static void end(void) {
    map_return(cluster.map);
    workers_free(workers);
    maps_end();
}

static void expect(const char *requests, const char *replies) {
    struct peer peer = peer_new(workers, 0);
    peer_say(&peer, requests);
    workers_settle(workers);
    peer_expect(&peer, replies);
    close(peer.fd);
    workers_settle(workers);
}

START_TEST(requests_for_slots_of_others_are_moved) {
    begin(1, 'a');
    expect("SET {a} 1\r\nGET {b}\r\nMGET {a}1 {a}2\r\nPING\r\n",
           "+OK\r\n-MOVED 3300 10.0.0.2:6379\r\n*2\r\n$-1\r\n$-1\r\n+PONG\r\n");
    end();
}
END_TEST

START_TEST(keys_of_several_slots_are_refused) {
    begin(3, 'a');
    expect("MSET {a}1 1 {b}1 1\r\nDBSIZE\r\n",
           "-CROSSSLOT Keys in request don't hash to the same slot\r\n:0\r\n");
    end();
}
END_TEST

START_TEST(a_transaction_asks_for_all_its_keys) {
    begin(1, 'a');
    expect("MULTI\r\nSET {a} 1\r\nSET {b} 1\r\nEXEC\r\n",
           "+OK\r\n+QUEUED\r\n-MOVED 3300 10.0.0.2:6379\r\n"
           "-EXECABORT Transaction discarded because of previous errors.\r\n");
    expect("MULTI\r\nSET {a} 1\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
    end();
}
END_TEST

/* The owner went away between QUEUED and EXEC. */
START_TEST(an_exec_that_is_redirected_answers_with_the_redirection) {
    begin(1, 'a');
    struct peer peer = peer_new(workers, 0);
    peer_say(&peer, "MULTI\r\nSET {a} 1\r\n");
    workers_settle(workers);
    peer_expect(&peer, "+OK\r\n+QUEUED\r\n");
    change(maps_pair(MAP_SLOT_OWNER, 'b', 'b', SLOT_A), 'a');
    peer_say(&peer, "EXEC\r\nEXEC\r\n");
    workers_settle(workers);
    peer_expect(&peer, "-MOVED 15495 10.0.0.2:6379\r\n-ERR EXEC without MULTI\r\n");
    close(peer.fd);
    end();
}
END_TEST

START_TEST(a_slot_on_its_way_is_asked_for_at_its_owner) {
    begin(3, 'a'); /* The worker that owns the slot tells which keys are here. */
    change(maps_pair(MAP_MIGRATING, 'a', 'b', SLOT_A), 'a');
    expect("SET {a}1 1\r\n", "-ASK 15495 10.0.0.2:6379\r\n");
    cluster.map->slots[SLOT_A].migrating_to = MAP_NOBODY;
    expect("SET {a}1 1\r\n", "+OK\r\n");
    change(maps_pair(MAP_MIGRATING, 'a', 'b', SLOT_A), 'a');
    expect("GET {a}1\r\nMGET {a}1 {a}2\r\nGET {a}2\r\n",
           "$1\r\n1\r\n-TRYAGAIN Multiple keys request during rehashing of slot\r\n"
           "-ASK 15495 10.0.0.2:6379\r\n");
    end();
}
END_TEST

START_TEST(sharded_channels_have_slots) {
    begin(1, 'a');
    expect("SPUBLISH {a} x\r\nSSUBSCRIBE {b}\r\nSSUBSCRIBE {a} {b}\r\nPUBLISH {b} x\r\n",
           ":0\r\n-MOVED 3300 10.0.0.2:6379\r\n"
           "-CROSSSLOT Keys in request don't hash to the same slot\r\n:0\r\n");
    end();
}
END_TEST

/* A published message is no write, alone or in a transaction. */
START_TEST(a_replica_serves_the_channels_of_its_shard) {
    begin(1, 'c');
    expect("SPUBLISH {a} x\r\nSPUBLISH {b} x\r\nMULTI\r\nSPUBLISH {a} x\r\nEXEC\r\nSET {a} 1\r\n",
           ":0\r\n-MOVED 3300 10.0.0.2:6379\r\n+OK\r\n+QUEUED\r\n*1\r\n:0\r\n"
           "-MOVED 15495 10.0.0.1:6379\r\n");
    end();
}
END_TEST

/* ---- the lease ---- */

/* A tick that has outlasted the lease that it began with. */
static struct worker *outlast(uint64_t until_ms) {
    begin(1, 'a');
    struct worker *worker = workers->node.workers[0];
    atomic_store(&cluster.lease_until_ms, until_ms);
    cluster_read_lease(worker);
    while ((uint64_t)clock_boot_ms() < worker->lease.begun.until_ms) {
    }
    return worker;
}

static uint64_t soon_ms(void) {
    return (uint64_t)clock_boot_ms() + 2;
}

START_TEST(what_is_answered_under_a_lease_that_was_renewed_may_leave) {
    struct worker *worker = outlast(soon_ms());
    atomic_store(&cluster.lease_until_ms, UINT64_MAX);
    cluster_check_lease(worker);
    ck_assert(worker->lease.holds);
    end();
}
END_TEST

START_TEST(what_outlasts_its_lease_does_not_leave) {
    struct worker *worker = outlast(soon_ms());
    cluster_check_lease(worker);
    ck_assert(!worker->lease.holds);
    end();
}
END_TEST

START_TEST(a_lease_that_was_given_up_and_regained_proves_nothing_for_what_ran_before) {
    struct worker *worker = outlast(soon_ms());
    atomic_fetch_add(&cluster.lease_number, 1);
    atomic_store(&cluster.lease_until_ms, UINT64_MAX);
    cluster_check_lease(worker);
    ck_assert(!worker->lease.holds);
    end();
}
END_TEST

START_TEST(a_lease_without_end_may_end_while_a_tick_runs) {
    struct worker *worker = outlast(UINT64_MAX);
    cluster_check_lease(worker);
    ck_assert(worker->lease.holds);
    atomic_store(&cluster.lease_until_ms, 0);
    cluster_check_lease(worker);
    ck_assert(!worker->lease.holds);
    end();
}
END_TEST

START_TEST(replies_that_await_the_next_turn_need_only_the_lease_of_their_own_tick) {
    begin(1, 'a');
    struct peer peer = peer_new(workers, 0);
    struct buffer requests = BUFFER_EMPTY;
    for (int i = 0; i < 2 * TICK_REQUESTS_MAX; i++) {
        buffer_append_string(&requests, "GET {a}\r\n");
    }
    ck_assert_uint_eq(peer_send(&peer, requests.bytes, requests.length), requests.length);
    workers_at(workers, 0)->schedule.is_contended = true;
    peer.connection->account.used_us = UINT32_MAX / 2;
    workers_tick(workers, 0);
    ck_assert_uint_gt(peer.connection->commands, 0);
    ck_assert_uint_eq(peer.connection->output.written_bytes, 0);
    atomic_store(&cluster.lease_until_ms, 0);
    workers_settle(workers);
    char reply[sizeof("$-1\r\n")] = "";
    ck_assert_int_gt(recv(peer.fd, reply, sizeof(reply) - 1, 0), 0);
    ck_assert_str_eq(reply, "$-1\r\n");
    buffer_free(&requests);
    end();
    close(peer.fd);
}
END_TEST

START_TEST(a_command_that_waits_for_a_key_is_served_under_a_lease) {
    begin(1, 'a');
    struct peer peer = peer_new(workers, 0);
    peer_say(&peer, "TAKE {a} 0\r\n");
    workers_settle(workers);
    atomic_store(&cluster.lease_until_ms, 0);
    struct place place = {.store = worker_store(workers_at(workers, 0)),
                          .key = span_of_string("{a}"),
                          .slot = SLOT_A};
    place.hash = store_hash(place.store, place.key);
    place_find(&place);
    effect_apply(&place, &(struct effect){.kind = EFFECT_VALUE_PUT,
                                          .value = SPAN_LITERAL("1,"),
                                          .expiry_ms = ENTRY_NO_EXPIRY});
    workers_settle(workers);
    peer_expect(&peer, "");
    atomic_store(&cluster.lease_until_ms, UINT64_MAX);
    workers_settle(workers);
    peer_expect(&peer, "*2\r\n$3\r\n{a}\r\n$1\r\n1\r\n");
    end();
    close(peer.fd);
}
END_TEST

/* ---- a hand-over from a to c ---- */

#define MOVED_TO_A "-MOVED 15495 10.0.0.1:6379\r\n"
#define MOVED_TO_C "-MOVED 15495 10.0.0.3:6379\r\n"

static void show_successor(char myself) {
    struct map_change in_sync = maps_change(MAP_IN_SYNC, 'c');
    in_sync.epoch = maps_epoch('a');
    in_sync.flag = true;
    ck_assert(maps_apply(in_sync));
    struct map_change succeed = maps_change(MAP_SUCCEED, 'c');
    succeed.epoch = maps_epoch('a');
    change(succeed, myself);
    blocking_redirect_all(&workers->node);
    workers_settle(workers);
}

static struct peer peer_saying(unsigned flags, const char *requests) {
    struct peer peer = peer_new(workers, 0);
    peer.connection->flags |= flags;
    peer_say(&peer, requests);
    workers_settle(workers);
    return peer;
}

/* The node has its new role before its workers have the map that names the successor. */
START_TEST(blocked_commands_of_a_former_primary_are_sent_to_its_successor) {
    begin(1, 'a');
    struct peer taker = peer_saying(0, "TAKE {a} 0\r\nPING\r\n");
    struct peer follower = peer_saying(0, "FOLLOW {a} 0\r\n");
    struct peer reader = peer_saying(CONNECTION_READONLY, "FOLLOW {a} 0\r\n");
    blocking_end_all(&workers->node);
    workers_settle(workers);
    peer_expect(&taker, "");
    node_state_writable(&workers->node)->is_replica = true;
    ck_assert(!admission_may_serve(workers_at(workers, 0), 0, &taker.connection->blocked->command));
    ck_assert(admission_may_serve(workers_at(workers, 0), 0, &reader.connection->blocked->command));
    node_state_writable(&workers->node)->is_replica = false;
    show_successor('a');
    peer_expect(&taker, MOVED_TO_C "+PONG\r\n");
    peer_expect(&follower, MOVED_TO_C);
    peer_expect(&reader, "");
    end();
    close(taker.fd);
    close(follower.fd);
    close(reader.fd);
}
END_TEST

/* Its nil may not leave without a lease: the client would be disconnected. */
START_TEST(a_blocked_command_that_is_due_during_a_hand_over_is_sent_on_too) {
    begin(1, 'a');
    struct peer taker = peer_saying(0, "TAKE {a} 0\r\n");
    atomic_store(&cluster.refuses_from_ms, UINT64_MAX);
    atomic_store(&cluster.lease_until_ms, 0);
    connection_move(taker.connection, CONNECTION_OVERDUE, &workers_at(workers, 0)->queues.overdue);
    workers_tick(workers, 0);
    show_successor('a');
    peer_expect(&taker, MOVED_TO_C);
    end();
    close(taker.fd);
}
END_TEST

/* ---- reads at a replica with a lease ---- */

static struct logged logged;

/* Tells the replica that all holders have its log as it is now. */
static void raise_watermark(void) {
    atomic_store(&cluster.read_leases->told_watermark, oplog_end_position(logged.oplog) + 1);
    progress_of_quorum(&workers->node);
    workers_settle(workers);
}

static void begin_leased(uint32_t count) {
    logged_new(&logged, count, OPLOG_SYNC_EVERYSEC);
    workers = logged.workers;
    node_state_writable(&workers->node)->log_gates = false;
    begin_with(workers, 'c');
    quorum_set_primary(&workers->node.quorum, false);
    cluster.read_leases = read_leases_new(&workers->node, &cluster.clock);
    read_leases_follow_map(&cluster, true);
    worker_configure_all(&workers->node);
    atomic_store(&cluster.read_leases->until_ms, UINT64_MAX);
    raise_watermark();
}

static void end_leased(void) {
    struct read_leases *leases = cluster.read_leases;
    logged_free(&logged);
    read_leases_free(leases);
    map_return(cluster.map);
    maps_end();
}

/* Stands for a write of the primary that this replica has applied, and another one has not. */
static void apply_write(void) {
    slot_set_add(&cluster.plain, SLOT_A);
    expect("SET {a} 1,\r\n", "+OK\r\n");
    slot_set_remove(&cluster.plain, SLOT_A);
}

/* A held read is given up after a second, which may pass at any point of a test. */
static void expect_held_until_watermark(const struct peer *reader, const char *reply,
                                        int64_t since_us) {
    char byte = 0;
    const bool is_held = recv(reader->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) < 0;
    raise_watermark();
    if (clock_monotonic_us() - since_us < (int64_t)QUORUM_GATE_WATERMARK_MS * 1000) {
        ck_assert(is_held);
        peer_expect(reader, reply);
    }
}

/* 0: on one worker. 1: on several. 2: it was blocked before the option was set. */
START_TEST(a_woken_read_waits_for_the_watermark) {
    for (int way = 0; way < 3; way++) {
        begin_leased(way == 1 ? 3 : 1);
        read_leases_follow_map(&cluster, way != 2);
        worker_configure_all(&workers->node);
        struct peer reader = peer_saying(CONNECTION_READONLY, "FOLLOW {a} 0\r\n");
        read_leases_follow_map(&cluster, true);
        worker_configure_all(&workers->node);
        const int64_t since_us = clock_monotonic_us();
        apply_write();
        expect_held_until_watermark(&reader, "$2\r\n1,\r\n", since_us);
        end_leased();
        close(reader.fd);
    }
}
END_TEST

/* That nothing has come may be the effect of a deletion. */
START_TEST(a_blocked_read_that_ends_with_nil_waits_for_the_watermark) {
    begin_leased(1);
    apply_write();
    struct peer reader = peer_saying(CONNECTION_READONLY, "FOLLOW {a} 0\r\n");
    const int64_t since_us = clock_monotonic_us();
    ck_assert(blocking_end(reader.connection, NULL));
    workers_settle(workers);
    expect_held_until_watermark(&reader, "*-1\r\n", since_us);
    end_leased();
    close(reader.fd);
}
END_TEST

/* WATCH is admitted under the lease, and shows no data. */
START_TEST(a_command_without_keys_does_not_wait_for_the_watermark) {
    begin_leased(1);
    apply_write();
    struct peer reader = peer_saying(CONNECTION_READONLY, "WATCH {a}\r\nDBSIZE\r\n");
    peer_expect(&reader, "+OK\r\n:1\r\n");
    end_leased();
    close(reader.fd);
}
END_TEST

/* 0: the link to the primary ends. 1: the log is another one, as at a promotion. */
START_TEST(a_held_read_is_redirected_when_its_watermark_cannot_come) {
    for (int way = 0; way < 2; way++) {
        begin_leased(1);
        apply_write();
        struct peer reader = peer_saying(CONNECTION_READONLY, "GET {a}\r\nPING\r\n");
        if (way == 0) {
            read_leases_drop(&workers->node);
        } else {
            recording_configure(workers_at(workers, 0));
        }
        workers_settle(workers);
        peer_expect(&reader, MOVED_TO_A "+PONG\r\n");
        end_leased();
        close(reader.fd);
    }
}
END_TEST

/* ---- restarted indexes and epochs ---- */

/* Gives the node the map that CLUSTER OVERRIDE makes, in a group whose id begins with this byte. */
static void override(unsigned char group) {
    struct map *map = map_copy(cluster.map);
    map_override(map, (unsigned char[MAP_ID_BYTES]){group});
    cluster_set_map(&cluster, map, cluster.myself);
    map_return(map);
}

START_TEST(a_map_with_a_repeated_index_has_a_new_version) {
    begin(1, 'a');
    override(1);
    const uint64_t version = cluster.map_version;
    override(2);
    ck_assert_uint_gt(cluster.map_version, version);
    end();
}
END_TEST

START_TEST(a_write_may_be_lost_in_the_same_epoch_of_another_group) {
    begin(1, 'a');
    override(1);
    struct written_shard shard = {.epoch = 1};
    struct written_shards written = {.items = &shard};
    memcpy(shard.id, cluster.map->shards[0].id, MAP_ID_BYTES);
    written_shards_follow(&written, cluster.map);
    written.count = 1;
    written_shards_follow(&written, cluster.map);
    ck_assert(!written.may_be_lost);
    override(2);
    written_shards_follow(&written, cluster.map);
    ck_assert(written.may_be_lost);
    end();
}
END_TEST

/* Asks for a read lease at the next renewal time. Returns whether the lease is granted. */
static bool renew(struct lease_grantor *grantor, uint64_t map_index) {
    const uint64_t now_ms = grantor->links[0].ask.time_ms + READ_LEASE_RENEWAL_MS;
    const struct lease_news news = {.ask = {.time_ms = now_ms, .map_index = map_index}};
    lease_grantor_hear(grantor, 0, &news, now_ms);
    return lease_grantor_grant(grantor, 0, 0).time_ms == now_ms;
}

START_TEST(a_map_from_before_an_override_gets_no_read_lease) {
    enum { OLD_INDEX = 100, NEW_INDEX = 2 };
    struct lease_grantor grantor = {.leads_until_ms = UINT64_MAX};
    lease_grantor_follow_map(&grantor, OLD_INDEX);
    renew(&grantor, OLD_INDEX);
    ck_assert(renew(&grantor, OLD_INDEX + 1));
    lease_grantor_follow_map(&grantor, NEW_INDEX);
    ck_assert_uint_lt(lease_grantor_limits(&grantor, 0).map_index, NEW_INDEX);
    ck_assert(!renew(&grantor, OLD_INDEX + 1));
    ck_assert_uint_lt(lease_grantor_limits(&grantor, 0).map_index, NEW_INDEX);
    ck_assert(renew(&grantor, NEW_INDEX));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        requests_for_slots_of_others_are_moved,
        keys_of_several_slots_are_refused,
        a_transaction_asks_for_all_its_keys,
        an_exec_that_is_redirected_answers_with_the_redirection,
        a_slot_on_its_way_is_asked_for_at_its_owner,
        sharded_channels_have_slots,
        a_replica_serves_the_channels_of_its_shard,
        what_is_answered_under_a_lease_that_was_renewed_may_leave,
        what_outlasts_its_lease_does_not_leave,
        a_lease_that_was_given_up_and_regained_proves_nothing_for_what_ran_before,
        a_lease_without_end_may_end_while_a_tick_runs,
        replies_that_await_the_next_turn_need_only_the_lease_of_their_own_tick,
        a_command_that_waits_for_a_key_is_served_under_a_lease,
        blocked_commands_of_a_former_primary_are_sent_to_its_successor,
        a_blocked_command_that_is_due_during_a_hand_over_is_sent_on_too,
        a_woken_read_waits_for_the_watermark,
        a_blocked_read_that_ends_with_nil_waits_for_the_watermark,
        a_command_without_keys_does_not_wait_for_the_watermark,
        a_held_read_is_redirected_when_its_watermark_cannot_come,
        a_map_with_a_repeated_index_has_a_new_version,
        a_write_may_be_lost_in_the_same_epoch_of_another_group,
        a_map_from_before_an_override_gets_no_read_lease,
    };
    return unit_run(unit_suite("cluster", tests, UNIT_COUNT(tests)));
}
