#include "node/worker/admission/slot_holds.h"

#include "node/worker/state/cluster.h"
#include "tests/unit/core/cluster/map/maps.h"
#include "tests/unit/node/worker/queue_commands.h"

#define WORKERS_OWN_COMMANDS queue_commands
#include "tests/unit/node/worker/workers.h"

/* This node owns the slots of "b" and "f". Node b owns that of "a". */
#define SLOT_A 15495
#define SLOT_B 3300

static struct workers *workers;
static struct cluster cluster;
static struct peer peer;

static void begin(uint32_t count) {
    maps_begin();
    maps_fill();
    workers = workers_new(count);
    cluster = (struct cluster){.state = {.is_ok = true}, .lease_until_ms = UINT64_MAX};
    cluster_set_map(&cluster, maps.map, maps_find('a'));
    workers->node.cluster = &cluster;
    peer = peer_new(workers, count / 2);
}

static void end(void) {
    close(peer.fd);
    workers_settle(workers);
    map_return(cluster.map);
    workers_free(workers);
    maps_end();
}

static void hold(uint16_t slot, enum slot_hold level) {
    struct slot_set slots = {.bits = {0}};
    slot_set_add(&slots, slot);
    slot_holds_set(&workers->node, &slots, level);
}

static void expect(const char *requests, const char *replies) {
    if (requests[0] != '\0') {
        peer_say(&peer, requests);
    }
    workers_settle(workers);
    peer_expect(&peer, replies);
}

START_TEST(held_writes_wait_while_reads_and_other_slots_go_on) {
    begin(3);
    hold(SLOT_B, SLOT_HOLD_WRITES);
    expect("GET b\r\nSET f 1\r\nSET b 1\r\nGET b\r\n", "$-1\r\n+OK\r\n");
    hold(SLOT_B, SLOT_HOLD_NONE);
    expect("", "+OK\r\n$1\r\n1\r\n");
    end();
}
END_TEST

START_TEST(a_held_request_is_redirected_by_the_new_map) {
    begin(3);
    hold(SLOT_B, SLOT_HOLD_ALL);
    expect("PING\r\nGET b\r\n", "+PONG\r\n");
    ck_assert(maps_apply(maps_pair(MAP_SLOT_OWNER, 'b', 'b', SLOT_B)));
    cluster_set_map(&cluster, maps.map, maps_find('a'));
    hold(SLOT_B, SLOT_HOLD_NONE);
    expect("", "-MOVED 3300 10.0.0.2:6379\r\n");
    end();
}
END_TEST

START_TEST(the_target_does_not_send_a_client_back) {
    begin(3);
    hold(SLOT_A, SLOT_HOLD_ALL);
    expect("GET a\r\n", "");
    ck_assert(maps_apply(maps_pair(MAP_SLOT_OWNER, 'a', 'a', SLOT_A)));
    cluster_set_map(&cluster, maps.map, maps_find('a'));
    hold(SLOT_A, SLOT_HOLD_NONE);
    expect("", "$-1\r\n");
    end();
}
END_TEST

START_TEST(exec_and_a_flush_wait_for_a_hold) {
    begin(1);
    hold(SLOT_B, SLOT_HOLD_WRITES);
    expect("MULTI\r\nSET b 1\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n");
    hold(SLOT_B, SLOT_HOLD_NONE);
    expect("", "*1\r\n+OK\r\n");
    hold(SLOT_A, SLOT_HOLD_ALL);
    expect("DBSIZE\r\nFLUSHDB\r\n", ":1\r\n");
    hold(SLOT_A, SLOT_HOLD_NONE);
    expect("", "+OK\r\n");
    end();
}
END_TEST

START_TEST(a_blocked_command_takes_nothing_from_a_held_slot) {
    begin(3);
    expect("TAKE b 0\r\n", "");
    hold(SLOT_B, SLOT_HOLD_WRITES);
    struct place place = {.store = keyspace_store(workers->node.keyspace, SLOT_B),
                          .key = SPAN_LITERAL("b"),
                          .slot = SLOT_B};
    place.hash = store_hash(place.store, place.key);
    place_find(&place);
    effect_apply(&place, &(struct effect){.kind = EFFECT_VALUE_PUT,
                                          .value = SPAN_LITERAL("1,"),
                                          .expiry_ms = ENTRY_NO_EXPIRY});
    worker_ask_chores(workers_at(workers, 0));
    expect("", "");
    hold(SLOT_B, SLOT_HOLD_NONE);
    expect("", "*2\r\n$1\r\nb\r\n$1\r\n1\r\n");
    end();
}
END_TEST

START_TEST(without_a_leader_a_held_request_is_refused) {
    begin(3);
    hold(SLOT_B, SLOT_HOLD_ALL);
    expect("GET b\r\n", "");
    cluster.state.lacks_leader = true;
    parking_wake_all(&workers->node); /* A stop changes that state. */
    expect("", "-CLUSTERDOWN The cluster is down\r\n");
    end();
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        held_writes_wait_while_reads_and_other_slots_go_on,
        a_held_request_is_redirected_by_the_new_map,
        the_target_does_not_send_a_client_back,
        exec_and_a_flush_wait_for_a_hold,
        a_blocked_command_takes_nothing_from_a_held_slot,
        without_a_leader_a_held_request_is_refused,
    };
    return unit_run(unit_suite("slot_holds", tests, UNIT_COUNT(tests)));
}
