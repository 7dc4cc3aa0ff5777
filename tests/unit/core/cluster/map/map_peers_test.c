#include "core/cluster/map/map_peers.h"

#include "core/cluster/map/map_change.h"
#include "core/cluster/map/map_sites.h"
#include "core/cluster/member/decisions/placement/planner.h"
#include "tests/unit/unit.h"

static struct map *map;
static struct planner_node seen[MAP_NODES_MAX];

/* Applies and frees the changes. Returns false if there are none, or if they are refused. */
static bool apply(struct buffer *changes) {
    struct buffer report = BUFFER_EMPTY;
    struct map *next = changes->length == 0
                           ? NULL
                           : map_change_apply(map, map->index + 1, buffer_span(changes), &report);
    if (next != NULL) {
        map_return(map);
        map = next;
    }
    buffer_free(&report);
    buffer_free(changes);
    return next != NULL;
}

static struct map_node peer(uint8_t position, char zone) {
    return (struct map_node){.id = {(unsigned char)(map->index + 1)},
                             .facts = {.ip = {(char)('a' + position)}, .zone = {zone}},
                             .listing = {.name = 1u + position, .position = position, .copies = 3}};
}

static void admit(struct map_node node) {
    struct buffer changes = BUFFER_EMPTY;
    seen[map->nodes_count].presence = PLANNER_PRESENT;
    map_peers_admit(map, &node, "west", &changes);
    ck_assert(apply(&changes));
}

/* Applies the leader's plans until none is left. */
static void plan(void) {
    struct buffer changes = BUFFER_EMPTY;
    struct buffer note = BUFFER_EMPTY;
    do {
        planner_next(
            &(struct planner){.calm_since_ms = 0},
            &(struct planner_view){
                .map = map, .nodes = seen, .now_ms = 1, .donor = MAP_NOBODY, .has_voters = true},
            &changes, &note);
    } while (apply(&changes));
    buffer_free(&note);
}

/* Forms a cluster with one peer in each of these zones. */
static void form(const char *zones) {
    map_return(map);
    map = map_new((unsigned char[MAP_ID_BYTES]){0xff});
    for (uint8_t i = 0; zones[i] != '\0'; i++) {
        admit(peer(i, zones[i]));
    }
    plan();
    ck_assert_uint_eq(map->slots_owned, 0);
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        map->nodes[i].is_in_sync = true;
    }
    plan();
    ck_assert_uint_eq(map->slots_owned, SLOTS);
}

static void lose(uint16_t node) {
    map->nodes[node].has_failed = true;
    seen[node].presence = PLANNER_ABSENT;
}

START_TEST(copies_and_primaries_are_spread_over_zones_in_any_list_order) {
    const char *layouts[] = {"aaabbbccc", "abcabcabc", "abcdee"};
    for (size_t i = 0; i < UNIT_COUNT(layouts); i++) {
        form(layouts[i]);
        for (uint16_t a = 0; a < map->nodes_count; a++) {
            for (uint16_t b = 0; b < a; b++) {
                const bool must_differ = map->nodes[a].shard == map->nodes[b].shard ||
                                         (map_is_primary(map, a) && map_is_primary(map, b));
                ck_assert_msg(!must_differ || layouts[i][a] != layouts[i][b], "%s", layouts[i]);
            }
        }
    }
}
END_TEST

START_TEST(a_replaced_member_stays_while_an_election_may_count_it) {
    form("abc");
    lose(1);
    admit(peer(1, 'b'));
    ck_assert_uint_eq(map_primary_of(map, 3), 0);
    ck_assert(!map->nodes[3].is_in_sync);
    for (int reason = 0; reason <= 3; reason++) {
        map->nodes[1].is_in_sync = reason == 0;
        map->nodes[1].is_reserve = reason == 1;
        seen[0].presence = reason == 2 ? PLANNER_ABSENT : PLANNER_PRESENT;
        plan();
        ck_assert_uint_eq(map->nodes_count, reason == 3 ? 3 : 4);
    }
}
END_TEST

START_TEST(a_member_without_the_option_is_recognized_by_its_address) {
    form("abc");
    map->nodes[2].listing = (struct map_listing){.name = 0};
    lose(2);
    admit(peer(3, 'c'));
    ck_assert(map->nodes[3].listing.is_spare);
    admit(peer(2, 'c'));
    ck_assert_uint_eq(map_primary_of(map, 4), 0);
}
END_TEST

START_TEST(a_spare_stands_in_only_for_a_member_that_is_lost) {
    form("abcd");
    lose(1);
    plan();
    ck_assert(map->nodes[3].listing.is_spare);
    seen[1].presence = PLANNER_LOST;
    plan();
    ck_assert_uint_eq(map_primary_of(map, 3), 0);
    ck_assert_uint_eq(map->nodes_count, 4);
}
END_TEST

START_TEST(enough_spares_form_a_shard_although_a_member_is_lost) {
    form("abc");
    lose(1);
    seen[1].presence = PLANNER_LOST;
    for (uint8_t position = 3; position < 6; position++) {
        admit(peer(position, 'd'));
    }
    plan();
    ck_assert_uint_eq(map->shards_count, 2);
    ck_assert_uint_eq(map_shard_nodes(map, 1), 3);
}
END_TEST

START_TEST(a_plan_for_an_earlier_topology_is_void) {
    form("abc");
    struct buffer late = BUFFER_EMPTY;
    const struct map_node node = peer(3, 'a');
    map_peers_admit(map, &node, "", &late);
    admit(node);
    ck_assert(!apply(&late));
}
END_TEST

START_TEST(slots_that_an_operator_has_deleted_stay_unassigned) {
    form("abc");
    struct buffer changes = BUFFER_EMPTY;
    struct map_change change = {.kind = MAP_SLOTS_DELETE};
    slot_set_fill(&change.slots);
    map_change_write(&change, &changes);
    ck_assert(apply(&changes));
    admit(peer(3, 'a'));
    plan();
    ck_assert_uint_eq(map->slots_owned, 0);
}
END_TEST

/* Returns a peer of the second site. Its name also occurs in the first site. */
static struct map_node remote_peer(uint8_t position) {
    struct map_node node = peer(position, 'x');
    node.site = 1;
    return node;
}

START_TEST(standby_peers_are_spread_over_the_shards_and_form_none) {
    form("abcabc");
    for (uint8_t i = 6; i < 9; i++) {
        admit(peer(i, 'a'));
    }
    plan();
    lose(0);
    ck_assert_uint_eq(map_peers_predecessor(map, &(struct map_node){.listing.name = 1, .site = 1}),
                      MAP_NOBODY);
    map->nodes[0].has_failed = false;
    for (uint8_t i = 0; i < 12; i++) {
        admit(remote_peer(i));
        plan();
        const struct map_node *node = &map->nodes[map->nodes_count - 1];
        ck_assert_uint_eq(map_shard_nodes(map, node->shard), i < 9 ? 4U + i / 3U : 1);
    }
    ck_assert_str_eq(map_site_name(map, 0), "default");
    ck_assert_str_eq(map_site_name(map, 1), "west");
}
END_TEST

START_TEST(a_replaced_standby_node_stays_while_it_is_complete) {
    form("abc");
    admit(remote_peer(0));
    plan();
    lose(3);
    admit(remote_peer(0));
    for (int is_complete = 1; is_complete >= 0; is_complete--) {
        map->nodes[3].is_complete = is_complete;
        plan();
        ck_assert_int_eq(map->nodes_count, 4 + is_complete);
    }
}
END_TEST

START_TEST(the_site_name_must_agree_with_the_lists) {
    form("abc");
    const struct map_node wiped = peer(0, 'a');
    const struct map_node added = peer(3, 'a');
    const struct map_node remote = remote_peer(1);
    ck_assert(map_peers_site_fits(map, &wiped, "east"));
    ck_assert(!map_peers_site_fits(map, &added, "west"));
    ck_assert(!map_peers_site_fits(map, &remote, ""));
    admit(remote_peer(0));
    ck_assert(map_peers_site_fits(map, &remote, "west"));
    ck_assert(!map_peers_site_fits(map, &remote, "north"));
    ck_assert(!map_peers_site_fits(map, &wiped, "west"));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        copies_and_primaries_are_spread_over_zones_in_any_list_order,
        a_replaced_member_stays_while_an_election_may_count_it,
        a_member_without_the_option_is_recognized_by_its_address,
        a_spare_stands_in_only_for_a_member_that_is_lost,
        enough_spares_form_a_shard_although_a_member_is_lost,
        a_plan_for_an_earlier_topology_is_void,
        slots_that_an_operator_has_deleted_stay_unassigned,
        standby_peers_are_spread_over_the_shards_and_form_none,
        a_replaced_standby_node_stays_while_it_is_complete,
        the_site_name_must_agree_with_the_lists,
    };
    return unit_run(unit_suite("map_peers", tests, UNIT_COUNT(tests)));
}
