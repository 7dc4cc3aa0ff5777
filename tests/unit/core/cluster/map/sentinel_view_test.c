/* The answers and events of a Sentinel port, for the map of maps_fill(): b owns the anchor. */
#include "core/cluster/map/map_merge.h"
#include "core/cluster/map/sentinel_events.h"

#include "tests/unit/core/cluster/map/maps.h"

static const struct map_ports usual_ports = {.standalone = 6380, .sentinel = 26379};
static const struct map_peer peers[4];

/* Gives the node these further ports. */
static void set_ports(char node, struct map_ports ports) {
    struct map_change change = maps_change(MAP_NODE_PORTS, node);
    change.ports = ports;
    ck_assert(maps_apply(change));
}

/* Lets the node fail, or return. */
static void set_failed(char node, bool has_failed) {
    struct map_change change = maps_change(MAP_NODE_HEALTH, node);
    change.flag = has_failed;
    ck_assert(maps_apply(change));
}

/* maps_fill(), with d as a replica of b, and the usual ports on all nodes. */
static void fill(void) {
    struct map_change replicate = maps_pair(MAP_REPLICATE, 'd', 'b', 0);
    replicate.flag = true;
    maps_fill();
    ck_assert(maps_apply(maps_node_add('d')) && maps_apply(replicate));
    for (const char *node = "abcd"; *node != '\0'; node++) {
        set_ports(*node, usual_ports);
    }
}

/* Returns the view of node a. */
static struct sentinel_view view_now(void) {
    return (struct sentinel_view){
        .cluster = {.map = maps.map, .myself = maps_find('a'), .peers = peers},
        .name = "m",
        .own_ports = maps.map->nodes[maps_find('a')].ports,
        .own_host = "",
        .quorum = 2,
    };
}

/* Appends an event as a line. */
static void collect(void *context, const char *channel, struct span text) {
    buffer_format(context, "%s %.*s\n", channel, (int)text.length, text.bytes);
}

/* The events between the two views are these lines. */
static void expect_between(const struct sentinel_view *before, const struct sentinel_view *after,
                           const char *wanted) {
    struct buffer lines = BUFFER_EMPTY;
    sentinel_events_publish(&(struct sentinel_change){before, after, collect, &lines});
    buffer_append_byte(&lines, '\0');
    ck_assert_str_eq(lines.bytes, wanted);
    buffer_free(&lines);
}

/* Returns the present view, whose map stays until expect_events(). */
static struct sentinel_view remember(void) {
    map_borrow(maps.map);
    return view_now();
}

/* The events since remember() are these lines. Remembers the present view in its place. */
static void expect_events(struct sentinel_view *before, const char *wanted) {
    const struct sentinel_view after = remember();
    expect_between(before, &after, wanted);
    map_return((struct map *)(uintptr_t)before->cluster.map);
    *before = after;
}

/* Lets go of the map of remember(). */
static void forget(const struct sentinel_view *view) {
    map_return((struct map *)(uintptr_t)view->cluster.map);
}

/* The node's record in the role begins with these bytes. */
static void expect_record(char node, enum sentinel_role role, const char *start) {
    const struct sentinel_view view = view_now();
    struct reply reply;
    reply_init(&reply, 3);
    sentinel_view_record(&view, maps_find(node), role, &reply);
    ck_assert_uint_ge(reply.buffer.length, strlen(start));
    ck_assert_mem_eq(reply.buffer.bytes, start, strlen(start));
    reply_free(&reply);
}

START_TEST(the_anchors_primary_is_named_or_else_a_living_node_with_a_standalone_port) {
    fill();
    struct sentinel_view view = view_now();
    ck_assert_uint_eq(sentinel_view_named(&view), maps_find('b'));
    set_ports('b', (struct map_ports){0});
    set_failed('a', true);
    view = view_now();
    ck_assert_uint_eq(sentinel_view_named(&view), maps_find('c'));
    ck_assert(maps_apply(maps_slots(MAP_SLOTS_DELETE, 'b', SLOT_ANCHOR, SLOT_ANCHOR)));
    view = view_now();
    ck_assert_uint_eq(sentinel_view_named(&view), MAP_NOBODY);
}
END_TEST

START_TEST(a_client_gets_the_port_of_its_kind_or_else_the_other_one) {
    fill();
    set_ports('b', (struct map_ports){.standalone = 1, .standalone_tls = 2, .sentinel_tls = 4});
    struct sentinel_view view = view_now();
    ck_assert_uint_eq(sentinel_view_port(&view, maps_find('b'), SENTINEL_PRIMARY), 1);
    ck_assert_uint_eq(sentinel_view_port(&view, maps_find('b'), SENTINEL_WATCHER), 4);
    view.cluster.is_tls = true;
    ck_assert_uint_eq(sentinel_view_port(&view, maps_find('b'), SENTINEL_PRIMARY), 2);
    ck_assert_uint_eq(sentinel_view_port(&view, maps_find('c'), SENTINEL_PRIMARY), 6380);
}
END_TEST

/* The counts of fields are those of redis-sentinel 8.8. */
START_TEST(only_replicas_of_the_anchors_shard_with_a_replica_port_are_listed) {
    const struct map_ports with_replica_port = {.standalone = 6380, .replica = 6381};
    fill();
    expect_record('b', SENTINEL_PRIMARY,
                  "%20\r\n$4\r\nname\r\n$1\r\nm\r\n$2\r\nip\r\n$8\r\n10.0.0.2\r\n");
    expect_record('c', SENTINEL_WATCHER, "%14\r\n$4\r\nname\r\n$40\r\n6363");
    struct sentinel_view view = view_now();
    ck_assert_uint_eq(sentinel_view_count(&view, SENTINEL_REPLICA), 0);
    ck_assert_uint_eq(sentinel_view_count(&view, SENTINEL_WATCHER), 3);
    for (const char *node = "bcd"; *node != '\0'; node++) {
        set_ports(*node, with_replica_port);
    }
    view = view_now();
    ck_assert_uint_eq(sentinel_view_count(&view, SENTINEL_REPLICA), 1);
    ck_assert(sentinel_view_lists(&view, maps_find('d'), SENTINEL_REPLICA));
    expect_record('d', SENTINEL_REPLICA, "%21\r\n$4\r\nname\r\n$13\r\n10.0.0.4:6381\r\n");
}
END_TEST

#define WATCHER_B "sentinel 6262626262626262626262626262626262626262 10.0.0.2 26379"

START_TEST(a_failover_is_told_in_sentinels_order) {
    fill();
    struct sentinel_view before = remember();
    expect_events(&before, "");
    set_failed('b', true);
    expect_events(&before, "+sdown master m 10.0.0.2 6380\n"
                           "+odown master m 10.0.0.2 6380 #quorum 2/2\n"
                           "+sdown " WATCHER_B " @ m 10.0.0.2 6380\n");
    struct map_change promote = maps_change(MAP_PROMOTE, 'd');
    promote.epoch = maps_epoch('d');
    ck_assert(maps_apply(promote));
    expect_events(&before, "+switch-master m 10.0.0.2 6380 10.0.0.4 6380\n"
                           "+slave slave 10.0.0.2:6380 10.0.0.2 6380 @ m 10.0.0.4 6380\n"
                           "+sdown slave 10.0.0.2:6380 10.0.0.2 6380 @ m 10.0.0.4 6380\n");
    set_failed('b', false);
    expect_events(&before, "-sdown slave 10.0.0.2:6380 10.0.0.2 6380 @ m 10.0.0.4 6380\n"
                           "-sdown " WATCHER_B " @ m 10.0.0.4 6380\n");
    forget(&before);
}
END_TEST

START_TEST(a_switch_to_a_primary_without_replicas_is_still_followed_by_a_replica_event) {
    fill();
    ck_assert(maps_apply(maps_change(MAP_NODE_REMOVE, 'c')));
    struct sentinel_view before = remember();
    ck_assert(maps_apply(maps_pair(MAP_SLOT_OWNER, 'a', 'a', SLOT_ANCHOR)));
    expect_events(&before, "+switch-master m 10.0.0.2 6380 10.0.0.1 6380\n"
                           "+slave slave 10.0.0.2:6380 10.0.0.2 6380 @ m 10.0.0.1 6380\n");
    forget(&before);
}
END_TEST

START_TEST(a_node_that_is_cut_off_tells_only_its_own_doubt) {
    fill();
    const struct sentinel_view sure = view_now();
    struct sentinel_view cut_off = sure;
    cut_off.is_cut_off = true;
    expect_between(&sure, &cut_off, "+sdown master m 10.0.0.2 6380\n");
    expect_between(&cut_off, &sure, "-sdown master m 10.0.0.2 6380\n");
}
END_TEST

START_TEST(ports_outlast_new_facts_and_a_merge) {
    fill();
    struct map_change facts = maps_node_add('b');
    facts.kind = MAP_NODE_FACTS;
    ck_assert(maps_apply(facts));
    struct map *empty = map_new((unsigned char[MAP_ID_BYTES]){'h'});
    struct map *merged = map_merge(empty, 1, maps.map, &maps.report);
    ck_assert_ptr_nonnull(merged);
    for (uint16_t node = 0; node < 4; node++) {
        ck_assert_mem_eq(&merged->nodes[node].ports, &usual_ports, sizeof(usual_ports));
    }
    map_return(merged);
    map_return(empty);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        the_anchors_primary_is_named_or_else_a_living_node_with_a_standalone_port,
        a_client_gets_the_port_of_its_kind_or_else_the_other_one,
        only_replicas_of_the_anchors_shard_with_a_replica_port_are_listed,
        a_failover_is_told_in_sentinels_order,
        a_switch_to_a_primary_without_replicas_is_still_followed_by_a_replica_event,
        a_node_that_is_cut_off_tells_only_its_own_doubt,
        ports_outlast_new_facts_and_a_merge,
    };
    return unit_run(maps_suite("sentinel_view", tests, UNIT_COUNT(tests)));
}
