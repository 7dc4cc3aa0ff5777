/* What a cluster could not survive, as INFO and the log tell it. Maps:
 * tests/unit/core/cluster/map/maps.h. */
#include "core/cluster/map/map_sites.h"
#include "core/cluster/member/safety/shard_safety.h"
#include "core/cluster/member/safety/weakness.h"
#include "core/health/health_conditions.h"
#include "tests/unit/core/cluster/map/maps.h"

#define ROOM 32

static struct weakness_node nodes[ROOM];
static struct weaknesses found;
static struct buffer text;

static void add_node(char name, const char *ip, const char *zone) {
    struct map_change change = maps_node_add(name);
    snprintf(change.facts.ip, sizeof(change.facts.ip), "%s", ip);
    snprintf(change.facts.zone, sizeof(change.facts.zone), "%s", zone);
    ck_assert(maps_apply(change));
}

static void replicate(char node, char primary) {
    struct map_change change = maps_pair(MAP_REPLICATE, node, primary, 0);
    change.flag = true;
    ck_assert(maps_apply(change));
}

static struct weakness_view view_of(void) {
    return (struct weakness_view){.map = maps.map, .nodes = nodes, .voters = 3, .has_leader = true};
}

/* All sentences about the map as it is, with those nodes away. */
static const char *tell(const struct weakness_view *view) {
    weakness_find(view, &found);
    buffer_clear(&text);
    weakness_write(&found, &text);
    buffer_append_byte(&text, '\0');
    return text.bytes;
}

static void expect(const struct weakness_view *view, const char *begin) {
    const char *told = tell(view);
    ck_assert_msg(strncmp(told, begin, strlen(begin)) == 0 && (*begin != '\0' || *told == '\0'),
                  "%s", told);
}

/* a is in zone east, its replica b in zone west. */
static void fill(void) {
    add_node('a', "10.0.0.1", "east");
    add_node('b', "10.0.0.2", "west");
    ck_assert(maps_apply(maps_slots(MAP_SLOTS_ADD, 'a', 0, 9)));
    replicate('b', 'a');
    memset(nodes, 0, sizeof(nodes));
}

START_TEST(a_shard_with_copies_in_two_zones_has_no_weakness) {
    fill();
    add_node('c', "10.0.0.3", ""); /* without slots it needs no replica */
    struct weakness_view view = view_of();
    expect(&view, "");
}
END_TEST

START_TEST(a_shard_without_slots_is_judged_only_by_its_zones_and_hosts) {
    fill();
    add_node('c', "10.0.0.3", "east");
    add_node('d', "10.0.0.4", "east");
    replicate('d', 'c');
    struct weakness_view view = view_of();
    expect(&view, "The loss of one zone would stop a shard (10.0.0.3:6379): ");
    nodes[3].is_away = true;
    expect(&view, "");
}
END_TEST

START_TEST(a_shard_whose_replica_is_away_or_not_in_sync_has_a_single_copy) {
    fill();
    struct weakness_view view = view_of();
    nodes[1].is_away = true;
    expect(&view, "The data has a single copy (10.0.0.1:6379): ");
    nodes[1].is_away = false;
    struct map_change change = maps_change(MAP_IN_SYNC, 'b');
    change.epoch = maps_epoch('a');
    ck_assert(maps_apply(change));
    view = view_of();
    expect(&view, "The data has a single copy (10.0.0.1:6379): ");
}
END_TEST

START_TEST(copies_in_one_zone_or_on_one_host_are_named) {
    static const struct {
        const char *ips[2];
        const char *zones[2];
        const char *begin;
    } rows[] = {
        {{"10.0.0.1", "10.0.0.2"},
         {"east", "east"},
         "The loss of one zone would stop a shard (10.0.0.1:6379): "},
        {{"10.0.0.1", "10.0.0.2"}, {"", ""}, ""},
        {{"10.0.0.1", "10.0.0.1"},
         {"", ""},
         "The loss of one host would stop a shard (10.0.0.1:6379): "},
        {{"10.0.0.1", "10.0.0.1"},
         {"east", ""},
         "The loss of one host would stop a shard (10.0.0.1:6379): "},
        {{"10.0.0.1", "10.0.0.1"}, {"east", "west"}, ""},
    };
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        maps_end();
        maps_begin();
        add_node('a', rows[i].ips[0], rows[i].zones[0]);
        add_node('b', rows[i].ips[1], rows[i].zones[1]);
        add_node('c', "10.0.0.3", "north");
        ck_assert(maps_apply(maps_slots(MAP_SLOTS_ADD, 'a', 0, 9)));
        replicate('b', 'a');
        struct weakness_view view = view_of();
        expect(&view, rows[i].begin);
    }
}
END_TEST

START_TEST(a_cluster_whose_nodes_all_name_one_zone_is_judged_by_its_hosts) {
    add_node('a', "10.0.0.1", "east");
    add_node('b', "10.0.0.2", "east");
    add_node('c', "10.0.0.3", "east");
    ck_assert(maps_apply(maps_slots(MAP_SLOTS_ADD, 'a', 0, 9)));
    replicate('b', 'a');
    nodes[0] = nodes[1] = nodes[2] = (struct weakness_node){.is_voter = true};
    struct weakness_view view = view_of();
    expect(&view, "");
    add_node('d', "10.0.0.1", "east");
    nodes[2].is_voter = false;
    nodes[3].is_voter = true;
    view = view_of();
    expect(&view, "Most of the voters are in one zone or on one host (10.0.0.1:6379, 10.0.0.1:");
}
END_TEST

START_TEST(a_majority_of_the_voters_in_one_of_several_zones_is_named) {
    fill();
    add_node('c', "10.0.0.3", "east");
    add_node('d', "10.0.0.4", "west");
    add_node('e', "10.0.0.5", "east");
    add_node('f', "10.0.0.6", "north");
    for (size_t i = 0; i < 5; i++) {
        nodes[i].is_voter = true;
    }
    struct weakness_view view = view_of();
    view.voters = 5;
    expect(&view, "Most of the voters are in one zone or on one host (10.0.0.1:6379, "
                  "10.0.0.3:6379, 10.0.0.5:6379): ");
    nodes[4].is_voter = false;
    nodes[5].is_voter = true;
    expect(&view, "");
}
END_TEST

static void set_quorum(uint16_t quorum) {
    struct map_change change = maps_change(MAP_QUORUM, 'a');
    change.epoch = maps_epoch('a');
    change.slot = quorum;
    ck_assert(maps_apply(change));
}

/* Of three copies two must be left, if each write is on two. */
START_TEST(two_of_three_copies_in_one_zone_matter_if_there_is_a_write_quorum) {
    fill();
    add_node('c', "10.0.0.3", "west");
    replicate('c', 'a');
    struct weakness_view view = view_of();
    expect(&view, "");
    set_quorum(2);
    view = view_of();
    expect(&view, "The loss of one zone would stop a shard (10.0.0.1:6379): ");
    add_node('d', "10.0.0.4", "north");
    replicate('d', 'a');
    set_quorum(3);
    view = view_of();
    expect(&view, "The loss of one zone would stop a shard (10.0.0.1:6379): ");
    add_node('e', "10.0.0.5", "south");
    replicate('e', 'a');
    view = view_of();
    expect(&view, "");
}
END_TEST

START_TEST(min_replicas_to_write_counts_like_a_write_quorum) {
    fill();
    add_node('c', "10.0.0.3", "west");
    replicate('c', 'a');
    struct weakness_view view = view_of();
    view.min_replicas = 1;
    expect(&view, "The loss of one zone would stop a shard");
    view.min_replicas = 3;
    expect(&view, "The write quorum cannot be reached (10.0.0.1:6379 has 3 of 4 members for min-");
    view.min_replicas = 2;
    maps.map->nodes[maps_find('c')].is_in_sync = false;
    weakness_find(&view, &found);
    ck_assert_uint_eq(weakness_count(&found, WEAKNESS_NO_QUORUM), 0);
    maps.map->nodes[maps_find('c')].is_in_sync = true;
    view.min_replicas = UINT16_MAX;
    expect(&view, "");
    add_node('d', "10.0.0.4", "north");
    map_site_name_set(maps.map->sites.names[0], span_of_string("home"));
    ck_assert_ptr_null(shard_safety_site_objection(maps.map, maps_find('c'), "far", 0));
    ck_assert_ptr_nonnull(shard_safety_site_objection(maps.map, maps_find('c'), "far", 1));
}
END_TEST

START_TEST(a_write_quorum_out_of_reach_tells_how_many_members_are_there) {
    fill();
    set_quorum(2);
    struct weakness_view view = view_of();
    expect(&view, "");
    nodes[1].is_away = true;
    expect(&view, "The write quorum cannot be reached (10.0.0.1:6379 has 1 of 2 members): ");
}
END_TEST

START_TEST(disks_that_keep_nothing_are_named) {
    fill();
    struct weakness_view view = view_of();
    nodes[0].disk = MEMBER_DISK_FULL;
    nodes[1].disk = MEMBER_DISK_FAILS;
    expect(&view,
           "The disk is full, or the append-only log has reached log-size-max (10.0.0.1:6379): ");
    ck_assert_ptr_nonnull(
        strstr(text.bytes, " | The disk fails with I/O errors (10.0.0.2:6379): "));
    nodes[0].is_away = true; /* nobody knows */
    expect(&view, "The disk fails with I/O errors (10.0.0.2:6379): ");
}
END_TEST

START_TEST(a_disk_is_low_without_room_for_the_data_and_a_file_of_the_log) {
    const uint64_t gib = (uint64_t)1 << 30;
    ck_assert(health_disk_is_low(0, 100 * gib, 0));
    ck_assert(!health_disk_is_low(gib, 100 * gib, 0));
    ck_assert(health_disk_is_low(gib, 100 * gib, gib));
    ck_assert(!health_disk_is_low(10 * gib, 100 * gib, 50 * gib));
    ck_assert(!health_disk_is_low(0, 0, gib)); /* its size is not known */
    fill();
    struct weakness_view view = view_of();
    nodes[1].is_disk_low = true;
    expect(&view, "The disk is nearly full (10.0.0.2:6379): ");
    nodes[1].disk = MEMBER_DISK_FULL;
    expect(&view, "The disk is full");
    ck_assert_uint_eq(found.count, 1);
}
END_TEST

START_TEST(what_concerns_the_whole_cluster_comes_first_and_without_names) {
    fill();
    struct weakness_view view = view_of();
    nodes[1].is_away = true;
    view.has_leader = false;
    view.voters = 2;
    expect(&view, "No majority of the voters is reachable: failover and cluster topology changes");
    ck_assert_ptr_nonnull(strstr(text.bytes, " | Fewer than three voters: "));
    ck_assert_ptr_nonnull(strstr(text.bytes, " | The data has a single copy (10.0.0.1:6379): "));
    view.is_overridden = true;
    expect(&view, "The cluster was re-created by CLUSTER OVERRIDE");
    view.map = NULL;
    ck_assert_str_eq(
        tell(&view),
        "The node is joining a cluster and has not received the cluster topology yet.");
}
END_TEST

START_TEST(a_primary_that_nobody_can_replace_is_named) {
    fill();
    struct map_change change = maps_change(MAP_NODE_HEALTH, 'a');
    change.flag = true;
    ck_assert(maps_apply(change));
    nodes[0].is_away = true;
    struct weakness_view view = view_of();
    expect(&view, "A primary has failed, and no replica can be promoted");
    ck_assert_ptr_nonnull(strstr(text.bytes, " (10.0.0.1:6379): "));
    ck_assert_uint_eq(found.count, 1);
}
END_TEST

START_TEST(a_long_list_is_cut_and_counted) {
    for (uint16_t slot = 0; slot < 20; slot++) {
        char ip[MAP_IP_BYTES];
        char name = (char)('a' + slot);
        snprintf(ip, sizeof(ip), "10.0.0.%u", slot);
        add_node(name, ip, "");
        ck_assert(maps_apply(maps_slots(MAP_SLOTS_ADD, name, slot, slot)));
    }
    struct weakness_view view = view_of();
    tell(&view);
    ck_assert_ptr_nonnull(strstr(text.bytes, " and 12 more): "));
    buffer_clear(&text);
    weakness_write_counts(&found, &text);
    buffer_append_byte(&text, '\0');
    ck_assert_str_eq(text.bytes, "no_map=0,two_clusters=0,no_majority=0,shard_down=0,no_quorum=0,"
                                 "disk_full=0,disk_fails=0,disk_low=0,half_moved=0,few_voters=0,"
                                 "voters_together=0,single_copy=20,one_zone=0,one_host=0,"
                                 "users_differ=0,options_differ=0,home_unreachable=0,"
                                 "site_awaits_contact=0,switchover_unfinished=0,"
                                 "no_standby_copy=0,few_standby_nodes=0");
}
END_TEST

/* INFO's value of a field with both of them is taken for names and numbers. */
START_TEST(no_sentence_has_a_sign_that_clients_split_at) {
    for (enum weakness_kind kind = 0; kind < WEAKNESS_KINDS; kind++) {
        found = (struct weaknesses){.count = 1, .items = {{.kind = kind, .name = "::1:6379"}}};
        buffer_clear(&text);
        ck_assert(weakness_write_kind(&found, kind, &text));
        buffer_append_byte(&text, '\0');
        ck_assert_ptr_null(strpbrk(text.bytes, "=|\r\n"));
        ck_assert_uint_lt(text.length, 400);
    }
}
END_TEST

/* ---- sites ---- */

static void set_complete(char name, bool is_complete) {
    struct map_change change = maps_pair(MAP_SITE_COMPLETE, name, 'a', 0);
    change.epoch = maps_epoch('a');
    change.flag = is_complete;
    ck_assert(maps_apply(change));
}

/* The voters a, b and c are in one zone. The complete standby nodes d and e are in another. */
static struct weakness_view fill_sites(void) {
    static const char *const ips[] = {"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.1.0.1", "10.1.0.2"};
    for (int i = 0; i < 5; i++) {
        add_node((char)('a' + i), ips[i], i < 3 ? "east-1" : "west-1");
        nodes[i] = (struct weakness_node){.is_voter = i < 3};
    }
    ck_assert(maps_apply(maps_slots(MAP_SLOTS_ADD, 'a', 0, 9)));
    replicate('b', 'a');
    for (char name = 'd'; name != 'f'; name++) {
        struct map_change change = maps_change(MAP_NODE_SITE, name);
        change.flag = true;
        snprintf(change.site, sizeof(change.site), "west");
        ck_assert(maps_apply(change));
        ck_assert(maps_apply(maps_pair(MAP_REPLICATE, name, 'a', 0)));
        set_complete(name, true);
    }
    return view_of();
}

static void expect_only(const struct weakness_view *view, enum weakness_kind kind) {
    const char *told = tell(view);
    ck_assert_msg(found.count == 1 && found.items[0].kind == kind, "%s", told);
}

START_TEST(standby_nodes_neither_cause_nor_hide_warnings_about_the_home_site) {
    const struct weakness_view view = fill_sites();
    expect(&view, "");
    nodes[1].is_away = true;
    expect_only(&view, WEAKNESS_SINGLE_COPY);
}
END_TEST

START_TEST(a_shard_needs_two_standby_nodes_and_a_complete_copy) {
    struct weakness_view view = fill_sites();
    nodes[4].is_away = true;
    expect_only(&view, WEAKNESS_FEW_STANDBY_NODES);
    nodes[3].is_syncing = true;
    expect_only(&view, WEAKNESS_NO_STANDBY_COPY);
    nodes[4].is_away = false;
    expect(&view, "");
    set_complete('e', false);
    view = view_of();
    expect_only(&view, WEAKNESS_NO_STANDBY_COPY);
}
END_TEST

START_TEST(separated_sites_are_not_advised_to_recover) {
    struct weakness_view view = fill_sites();
    nodes[1].is_away = true;
    view.awaits_other_site = true;
    expect_only(&view, WEAKNESS_AWAITS_CONTACT);
    view = view_of();
    view.has_leader = false;
    expect(&view, "No majority");
    view.is_standby = true;
    expect_only(&view, WEAKNESS_HOME_UNREACHABLE);
}
END_TEST

START_TEST(only_a_long_switchover_is_reported) {
    static struct weakness_history records;
    static struct weaknesses lists[2];
    fill_sites();
    struct map_change change = {.kind = MAP_SITE_SWITCH, .flag = true, .site = "west"};
    ck_assert(maps_apply(change));
    const struct weakness_view view = view_of();
    expect_only(&view, WEAKNESS_SWITCHOVER);
    for (uint64_t now_ms = 0; now_ms <= WEAKNESS_SWITCHOVER_MS; now_ms += 1000) {
        weakness_follow(&records, &found, now_ms, &lists[0], &lists[1]);
        ck_assert_uint_eq(lists[0].count, now_ms == WEAKNESS_SWITCHOVER_MS);
    }
}
END_TEST

/* ---- over time ---- */

static struct weakness_history history;
static struct weaknesses begun;
static struct weaknesses over;

static void follow(uint64_t now_ms, bool is_away) {
    struct weakness_view view = view_of();
    nodes[1].is_away = is_away;
    weakness_find(&view, &found);
    weakness_follow(&history, &found, now_ms, &begun, &over);
}

START_TEST(a_weakness_is_told_once_it_has_lasted_and_once_it_is_over) {
    fill();
    follow(1000, true);
    ck_assert_uint_eq(begun.count, 0);
    follow(1000 + WEAKNESS_LASTING_MS, true);
    ck_assert_uint_eq(begun.count, 1);
    ck_assert_int_eq(begun.items[0].kind, WEAKNESS_SINGLE_COPY);
    follow(9000, true);
    ck_assert_uint_eq(begun.count, 0);
    follow(9500, false);
    ck_assert_uint_eq(over.count, 0);
    struct weaknesses told;
    weakness_told(&history, &told);
    ck_assert_uint_eq(told.count, 1);
    follow(9500 + WEAKNESS_LASTING_MS, false);
    ck_assert_uint_eq(over.count, 1);
    ck_assert_str_eq(over.items[0].name, "10.0.0.1:6379");
    weakness_told(&history, &told);
    ck_assert_uint_eq(told.count, 0);
    ck_assert_uint_eq(history.count, 0);
}
END_TEST

START_TEST(what_passes_by_itself_is_not_told) {
    fill();
    for (uint64_t now_ms = 1000; now_ms < 20000; now_ms += WEAKNESS_LASTING_MS / 2) {
        follow(now_ms, now_ms / (WEAKNESS_LASTING_MS / 2) % 2 == 0);
        ck_assert_uint_eq(begun.count + over.count, 0);
    }
}
END_TEST

START_TEST(marked_slots_are_told_only_if_the_same_ones_stay_marked) {
    fill();
    add_node('c', "10.0.0.3", "north");
    uint64_t now_ms = 1000;
    for (uint16_t slot = 0; slot < 4; slot++) {
        ck_assert(maps_apply(maps_pair(MAP_MIGRATING, 'a', 'c', slot)));
        follow(now_ms, false);
        follow(now_ms += WEAKNESS_HALF_MOVED_MS - 1, false);
        ck_assert_uint_eq(begun.count, 0);
        ck_assert(maps_apply(maps_pair(MAP_STABLE, 'a', 'a', slot)));
    }
    ck_assert(maps_apply(maps_pair(MAP_MIGRATING, 'a', 'c', 5)));
    ck_assert(maps_apply(maps_pair(MAP_IMPORTING, 'c', 'a', 6)));
    ck_assert(maps_apply(maps_pair(MAP_IMPORTING, 'c', 'a', 100))); /* it has no owner */
    follow(now_ms, false);
    follow(now_ms + WEAKNESS_HALF_MOVED_MS, false);
    ck_assert_uint_eq(begun.count, 2);
    struct weakness_view view = view_of();
    expect(&view, "Slots are half moved (10.0.0.1:6379 has 2, 10.0.0.3:6379 has 1): ");
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_shard_with_copies_in_two_zones_has_no_weakness,
        a_shard_whose_replica_is_away_or_not_in_sync_has_a_single_copy,
        copies_in_one_zone_or_on_one_host_are_named,
        a_shard_without_slots_is_judged_only_by_its_zones_and_hosts,
        a_cluster_whose_nodes_all_name_one_zone_is_judged_by_its_hosts,
        a_majority_of_the_voters_in_one_of_several_zones_is_named,
        two_of_three_copies_in_one_zone_matter_if_there_is_a_write_quorum,
        min_replicas_to_write_counts_like_a_write_quorum,
        a_write_quorum_out_of_reach_tells_how_many_members_are_there,
        disks_that_keep_nothing_are_named,
        a_disk_is_low_without_room_for_the_data_and_a_file_of_the_log,
        what_concerns_the_whole_cluster_comes_first_and_without_names,
        a_primary_that_nobody_can_replace_is_named,
        a_long_list_is_cut_and_counted,
        no_sentence_has_a_sign_that_clients_split_at,
        standby_nodes_neither_cause_nor_hide_warnings_about_the_home_site,
        a_shard_needs_two_standby_nodes_and_a_complete_copy,
        separated_sites_are_not_advised_to_recover,
        only_a_long_switchover_is_reported,
        a_weakness_is_told_once_it_has_lasted_and_once_it_is_over,
        what_passes_by_itself_is_not_told,
        marked_slots_are_told_only_if_the_same_ones_stay_marked,
    };
    return unit_run(maps_suite("weakness", tests, UNIT_COUNT(tests)));
}
