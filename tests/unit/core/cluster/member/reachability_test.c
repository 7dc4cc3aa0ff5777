/* Four simulated entry nodes exchange real messages. A and B are primaries, C is a replica of A,
 * and D has no slots. */
#include "core/cluster/member/bus/reachability.h"

#include "tests/unit/core/cluster/map/maps.h"

#define TIMEOUT_MS UINT64_C(1000)
#define STEP_MS 50

enum { A, B, C, D, NODES, PRIMARIES = C };

static struct world {
    struct reachability nodes[NODES];
    enum link_health links[NODES][PRIMARIES];
    bool is_confirmed[NODES][PRIMARIES]; /* the primary has said that it runs */
    enum bus_contact contacts[NODES];
    bool is_busy[NODES];
    bool lacks_leader;
    bool has_lease;
    uint64_t now_ms;
    unsigned messages;
} world;

/* Delivers a message at once, after all of its truncations. */
static void deliver(void *context, const struct raft_id *target, struct span body,
                    bool is_suspect) {
    (void)is_suspect;
    const struct reachability *sender = context;
    struct raft_id source;
    memcpy(source.bytes, maps.map->nodes[sender->input.myself].id, MAP_ID_BYTES);
    world.messages++;
    for (size_t length = 0; length <= body.length; length++) {
        reachability_receive(&world.nodes[map_find(maps.map, target->bytes)], &source,
                             span_of(body.bytes, length), world.now_ms);
    }
}

/* Lets the time pass on all nodes. */
static void run(uint64_t duration_ms) {
    for (const uint64_t end_ms = world.now_ms + duration_ms; world.now_ms < end_ms;) {
        world.now_ms += STEP_MS;
        for (uint16_t i = 0; i < maps.map->nodes_count; i++) {
            const struct reachability_input input = {
                .map = maps.map,
                .myself = i,
                .contacts = world.contacts,
                .now_ms = world.now_ms,
                .timeout_ms = TIMEOUT_MS,
                .workers_ms = world.is_busy[i] ? 0 : world.now_ms,
                .lacks_leader = world.lacks_leader,
                .has_lease = world.has_lease,
                .is_entry_node = true,
            };
            reachability_step(&world.nodes[i], &input);
            for (size_t to = 0; to < PRIMARIES && to < maps.map->nodes_count; to++) {
                world.is_confirmed[i][to] =
                    to != i && reachability_observe(&world.nodes[i], maps.map->nodes[to].id,
                                                    world.links[i][to], world.now_ms);
            }
        }
    }
}

/* Forms the healthy cluster, which sends nothing. */
static void begin(struct map_ports ports) {
    maps_fill();
    ck_assert(maps_apply(maps_node_add('d')));
    world = (struct world){.now_ms = TIMEOUT_MS};
    for (int i = 0; i < NODES; i++) {
        struct map_change change = maps_change(MAP_NODE_PORTS, (char)('a' + i));
        change.ports = ports;
        ck_assert(maps_apply(change));
        world.nodes[i] = (struct reachability){.send = deliver, .context = &world.nodes[i]};
    }
    run(3 * TIMEOUT_MS);
    ck_assert_uint_eq(world.messages, 0);
}

/* Frees all nodes. */
static void end(void) {
    for (int i = 0; i < NODES; i++) {
        reachability_free(&world.nodes[i]);
    }
}

/* Counts the node's broken links. */
static int count_broken(int node) {
    return (world.links[node][A] == LINK_BROKEN) + (world.links[node][B] == LINK_BROKEN);
}

/* Whether a better-connected third node reaches a primary that the node does not reach. */
static bool has_better_node(int node) {
    bool has = false;
    for (int to = 0; to < PRIMARIES; to++) {
        for (int other = 0; other < NODES; other++) {
            has |= other != to && world.links[node][to] == LINK_BROKEN &&
                   world.links[other][to] == LINK_WORKS && count_broken(other) < count_broken(node);
        }
    }
    return has;
}

START_TEST(with_any_broken_links_exactly_the_nodes_that_have_a_better_one_are_degraded) {
    begin((struct map_ports){.standalone = 1, .sentinel = 2});
    for (unsigned bits = 1U << (NODES * PRIMARIES - PRIMARIES); bits-- > 0;) {
        unsigned bit = 0;
        for (int i = 0; i < NODES; i++) {
            for (int to = 0; to < PRIMARIES; to++) {
                world.links[i][to] = i != to && (bits >> bit++ & 1) != 0 ? LINK_BROKEN : LINK_WORKS;
            }
        }
        run(4 * TIMEOUT_MS);
        for (int i = 0; i < NODES; i++) {
            ck_assert_msg((world.nodes[i].state == ENTRY_DEGRADED) == has_better_node(i),
                          "node %d with links %#x", i, bits);
            ck_assert(world.nodes[i].hides_ports == has_better_node(i));
        }
    }
    end();
}
END_TEST

START_TEST(a_node_keeps_its_ports_if_no_other_node_could_be_named) {
    begin((struct map_ports){.sentinel = 2});
    world.links[C][B] = LINK_BROKEN;
    run(TIMEOUT_MS);
    ck_assert_int_eq(world.nodes[C].state, ENTRY_DEGRADED);
    ck_assert(!world.nodes[C].hides_ports);
    end();
}
END_TEST

START_TEST(a_long_command_is_not_taken_for_a_broken_link) {
    begin((struct map_ports){.standalone = 1});
    world.is_busy[B] = true;
    world.links[C][B] = LINK_SILENT;
    run(5 * TIMEOUT_MS);
    world.is_busy[B] = false;
    run(TIMEOUT_MS);
    ck_assert(!world.is_confirmed[C][B]);
    ck_assert_int_eq(world.nodes[C].state, ENTRY_SERVING);
    run(2 * TIMEOUT_MS);
    ck_assert(world.is_confirmed[C][B]);
    end();
}
END_TEST

START_TEST(a_node_without_a_leader_is_judged_late_and_by_the_shards_that_it_can_serve) {
    begin((struct map_ports){.standalone = 1});
    world.lacks_leader = true;
    world.contacts[A] = world.contacts[C] = world.contacts[D] = CONTACT_LOST;
    world.now_ms += 10 * TIMEOUT_MS; /* The process was paused. */
    run(TIMEOUT_MS);
    ck_assert_int_eq(world.nodes[B].state, ENTRY_SERVING);
    run(TIMEOUT_MS);
    ck_assert_int_eq(world.nodes[B].state, ENTRY_ISOLATED);
    world.has_lease = true;
    run(STEP_MS);
    ck_assert_int_eq(world.nodes[B].state, ENTRY_PARTITIONED);
    world.contacts[A] = world.contacts[C] = CONTACT_REFUSED;
    run(STEP_MS);
    ck_assert_int_eq(world.nodes[B].state, ENTRY_SURVIVING);
    world.lacks_leader = false;
    run(STEP_MS);
    ck_assert_int_eq(world.nodes[B].state, ENTRY_SERVING);
    end();
}
END_TEST

START_TEST(a_lost_standby_site_does_not_put_a_home_node_in_the_minority) {
    begin((struct map_ports){.standalone = 1});
    maps.map->sites.has_standby = true;
    maps.map->nodes[C].site = maps.map->nodes[D].site = 1;
    maps.map->nodes[C].is_in_sync = false;
    run(STEP_MS);
    ck_assert(world.nodes[C].has_local_reads);
    world.lacks_leader = world.has_lease = true;
    world.contacts[A] = world.contacts[C] = world.contacts[D] = CONTACT_LOST;
    run(3 * TIMEOUT_MS);
    ck_assert_int_eq(world.nodes[B].state, ENTRY_SURVIVING);
    ck_assert(!world.nodes[C].has_local_reads);
    end();
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        with_any_broken_links_exactly_the_nodes_that_have_a_better_one_are_degraded,
        a_node_keeps_its_ports_if_no_other_node_could_be_named,
        a_long_command_is_not_taken_for_a_broken_link,
        a_node_without_a_leader_is_judged_late_and_by_the_shards_that_it_can_serve,
        a_lost_standby_site_does_not_put_a_home_node_in_the_minority,
    };
    return unit_run(maps_suite("reachability", tests, UNIT_COUNT(tests)));
}
