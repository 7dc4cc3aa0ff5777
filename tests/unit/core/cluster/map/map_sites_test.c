/* Sites in the topology: names, merges, flags, switchover, promotion and the encoding. */
#include "core/cluster/map/map_sites.h"

#include "core/cluster/map/map_merge.h"
#include "tests/unit/core/cluster/map/maps.h"

static const struct map_node *node_of(char node) {
    return &maps.map->nodes[maps_find(node)];
}

static const char *site_of(char node) {
    return map_site_name(maps.map, node_of(node)->site);
}

static struct map_change label(char node, const char *site) {
    struct map_change change = maps_change(MAP_NODE_SITE, node);
    map_site_name_set(change.site, span_of_string(site));
    return change;
}

static struct map_change switch_to(const char *site, bool begins) {
    struct map_change change = {.kind = MAP_SITE_SWITCH, .flag = begins};
    map_site_name_set(change.site, span_of_string(site));
    return change;
}

/* A change that the node's current primary proposes. */
static struct map_change from_primary(enum map_change_kind kind, char node, bool flag) {
    struct map_change change = maps_change(kind, node);
    memcpy(change.peer, maps.map->nodes[map_primary_of(maps.map, maps_find(node))].id,
           MAP_ID_BYTES);
    change.epoch = maps_epoch(node);
    change.flag = flag;
    return change;
}

static void apply(struct map_change change) {
    const bool is_applied = maps_apply(change);
    ck_assert_msg(is_applied, "%s", maps.report.bytes);
}

static void expect_refusal(struct map_change change, const char *part) {
    ck_assert(!maps_apply(change));
    ck_assert_msg(strstr(maps.report.bytes, part) != NULL, "%s", maps.report.bytes);
}

/* Returns the topology of a new node. */
static struct map *alone(char node, const char *site) {
    const struct maps own = maps;
    maps_begin();
    apply(maps_node_add(node));
    apply(label(node, site));
    struct map *map = map_borrow(maps.map);
    maps_end();
    maps = own;
    return map;
}

/* Merges the other topology into the test's, and releases it. */
static bool merge(struct map *other) {
    buffer_clear(&maps.report);
    struct map *merged = map_merge(maps.map, ++maps.index, other, &maps.report);
    buffer_append_byte(&maps.report, '\0');
    map_return(other);
    if (merged != NULL) {
        map_return(maps.map);
        maps.map = merged;
    }
    return merged != NULL;
}

/* East has the nodes of maps_fill(). In west, d and e replicate a, and f replicates b. */
static void fill_two_sites(void) {
    maps_fill();
    apply(label('a', "east"));
    for (const char *node = "def"; *node != '\0'; node++) {
        ck_assert(merge(alone(*node, "west")));
        apply(maps_pair(MAP_REPLICATE, *node, *node == 'f' ? 'b' : 'a', 0));
    }
    apply(from_primary(MAP_SITE_HEAD, 'd', true));
    apply(from_primary(MAP_SITE_COMPLETE, 'd', true));
}

START_TEST(a_name_is_short_and_plain) {
    ck_assert(map_site_name_is_valid(span_of_string("eu-West_1.a")));
    ck_assert(map_site_name_is_valid(span_of_string("0123456789012345678901234567890")));
    ck_assert(!map_site_name_is_valid(span_of_string("01234567890123456789012345678901")));
    ck_assert(!map_site_name_is_valid(span_of_string("a b")));
    ck_assert(!map_site_name_is_valid(span_of_string("\xe4")));
}
END_TEST

START_TEST(the_first_label_names_the_whole_site) {
    maps_fill();
    apply(label('c', "default"));
    ck_assert(!map_sites_are_used(maps.map));
    apply(label('c', "east"));
    ck_assert_str_eq(site_of('a'), "east");
    ck_assert(!map_has_standby(maps.map));
    expect_refusal(label('a', "west"), "cannot change its cluster-site");
}
END_TEST

START_TEST(a_new_node_does_not_name_the_default_site) {
    maps_fill();
    ck_assert(merge(alone('d', "west")));
    ck_assert_str_eq(site_of('a'), "default");
    ck_assert(map_is_standby(maps.map, maps_find('d')));
    ck_assert_uint_ne(maps.map->sites.generation.cluster, 0);
}
END_TEST

START_TEST(the_site_with_the_slots_is_home_after_a_merge) {
    fill_two_sites();
    struct map *cluster = maps.map;
    maps.map = alone('g', "west");
    ck_assert(merge(cluster));
    ck_assert_str_eq(map_site_name(maps.map, maps.map->sites.home), "east");
    ck_assert_uint_eq(map_site_nodes(maps.map, node_of('g')->site), 4);
}
END_TEST

START_TEST(a_third_site_needs_the_removal_of_the_second) {
    fill_two_sites();
    ck_assert(!merge(alone('g', "north")));
    ck_assert(!merge(alone('g', "")));
    expect_refusal(label('c', "north"), "at most two sites");
    for (const char *node = "def"; *node != '\0'; node++) {
        apply(maps_change(MAP_NODE_REMOVE, *node));
    }
    ck_assert(!map_has_standby(maps.map));
    ck_assert(merge(alone('g', "north")));
    ck_assert_str_eq(site_of('g'), "north");
}
END_TEST

START_TEST(key_by_key_migration_and_sites_exclude_each_other) {
    maps_fill();
    apply(maps_pair(MAP_MIGRATING, 'a', 'b', 1));
    ck_assert(!merge(alone('d', "west")));
    apply(maps_pair(MAP_STABLE, 'a', 'b', 1));
    ck_assert(merge(alone('d', "west")));
    expect_refusal(maps_pair(MAP_MIGRATING, 'a', 'b', 1), "Key-by-key");
    expect_refusal(maps_pair(MAP_IMPORTING, 'b', 'a', 1), "Key-by-key");
}
END_TEST

START_TEST(slots_migrate_only_to_shards_in_both_sites) {
    fill_two_sites();
    ck_assert(merge(alone('g', "west")) && merge(alone('h', "east")));
    expect_refusal(maps_pair(MAP_SLOT_OWNER, 'g', 'g', 1), "Only nodes of the home site");
    struct map_change move = maps_pair(MAP_MOVE_BEGIN, 'a', 'h', 0);
    slot_set_add(&move.slots, 1);
    expect_refusal(move, "no replica in site west");
    apply(maps_pair(MAP_REPLICATE, 'g', 'h', 0));
    apply(move);
}
END_TEST

START_TEST(flags_belong_to_a_primary_and_its_shard) {
    fill_two_sites();
    ck_assert_uint_eq(map_source_of(maps.map, maps_find('e')), maps_find('d'));
    const struct map_change late = from_primary(MAP_SITE_COMPLETE, 'e', true);
    apply(from_primary(MAP_SUCCEED, 'c', false));
    expect_refusal(late, "out of date");
    ck_assert(!node_of('a')->is_complete);
    ck_assert_uint_eq(map_source_of(maps.map, maps_find('d')), maps_find('c'));
    apply(maps_pair(MAP_REPLICATE, 'd', 'b', 0));
    ck_assert(!node_of('d')->is_head && !node_of('d')->is_complete);
}
END_TEST

START_TEST(a_switchover_needs_complete_nodes_but_turning_back_does_not) {
    fill_two_sites();
    expect_refusal(switch_to("north", true), "no site with this name");
    expect_refusal(switch_to("west", true), "has 0 complete");
    apply(from_primary(MAP_SITE_COMPLETE, 'f', true));
    apply(switch_to("west", true));
    ck_assert(map_is_standby(maps.map, maps_find('a')));
    apply(from_primary(MAP_NODE_HEALTH, 'b', true));
    apply(switch_to("east", true));
    ck_assert(!maps_apply(switch_to("west", false)));
    apply(switch_to("east", false));
    ck_assert(!maps.map->sites.is_switching);
}
END_TEST

START_TEST(a_standby_node_is_in_sync_only_in_a_switchover_and_never_a_reserve) {
    fill_two_sites();
    struct map_change quorum = from_primary(MAP_QUORUM, 'b', false);
    quorum.slot = 2;
    apply(quorum);
    apply(from_primary(MAP_IN_SYNC, 'f', true));
    ck_assert(maps.map->sites.is_switching && node_of('f')->is_complete);
    apply(from_primary(MAP_RESERVE, 'f', false));
    ck_assert(!node_of('f')->is_in_sync && !node_of('f')->is_reserve);
}
END_TEST

START_TEST(a_promotion_supersedes_only_its_own_cluster) {
    static struct map_promotion promotion = {.group = {1}, .site = 1};
    fill_two_sites();
    const struct map_generation before = maps.map->sites.generation;
    promotion.primaries[0].node = maps_find('d');
    promotion.primaries[1].node = MAP_NOBODY;
    map_sites_promote(maps.map, &promotion);
    ck_assert(map_is_primary(maps.map, maps_find('d')) && map_is_primary(maps.map, maps_find('b')));
    ck_assert(!node_of('c')->is_in_sync && node_of('c')->has_failed);
    const struct map_generation *after = &maps.map->sites.generation;
    struct map_generation rival = *after;
    rival.nonce++;
    ck_assert(map_generation_supersedes(after, &before) &&
              !map_generation_supersedes(&before, after));
    ck_assert(map_generation_supersedes(&rival, after) &&
              !map_generation_supersedes(after, &rival));
    rival.cluster++;
    ck_assert(!map_generation_supersedes(&rival, &before));
}
END_TEST

START_TEST(sites_survive_encoding_and_damage_is_rejected) {
    fill_two_sites();
    apply(from_primary(MAP_SITE_COMPLETE, 'f', true));
    apply(switch_to("west", true));
    maps.map->sites.generation = (struct map_generation){.cluster = 1, .number = 2, .nonce = 3};
    struct buffer bytes = BUFFER_EMPTY;
    map_write(maps.map, &bytes);
    struct map *read = map_read(buffer_span(&bytes));
    buffer_clear(&bytes);
    map_sites_write(maps.map, &bytes);
    struct span rest = buffer_span(&bytes);
    ck_assert(map_sites_read(read, &rest) && rest.length == 0);
    ck_assert_mem_eq(&read->sites, &maps.map->sites, sizeof(read->sites));
    for (uint16_t i = 0; i < read->nodes_count; i++) {
        const struct map_node *node = &maps.map->nodes[i];
        ck_assert(read->nodes[i].site == node->site && read->nodes[i].is_head == node->is_head &&
                  read->nodes[i].is_complete == node->is_complete);
    }
    for (size_t length = 0; length < bytes.length; length++) {
        rest = span_of(bytes.bytes, length);
        ck_assert(!map_sites_read(read, &rest));
    }
    /* A name, its padding, the flags of the sites and those of a node. */
    const size_t offsets[] = {0, MAP_SITE_BYTES - 1, sizeof(read->sites.names), bytes.length - 1};
    for (size_t i = 0; i < UNIT_COUNT(offsets); i++) {
        const char byte = bytes.bytes[offsets[i]];
        bytes.bytes[offsets[i]] = ' ';
        rest = buffer_span(&bytes);
        ck_assert(!map_sites_read(read, &rest));
        bytes.bytes[offsets[i]] = byte;
    }
    map_return(read);
    buffer_free(&bytes);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_name_is_short_and_plain,
        the_first_label_names_the_whole_site,
        a_new_node_does_not_name_the_default_site,
        the_site_with_the_slots_is_home_after_a_merge,
        a_third_site_needs_the_removal_of_the_second,
        key_by_key_migration_and_sites_exclude_each_other,
        slots_migrate_only_to_shards_in_both_sites,
        flags_belong_to_a_primary_and_its_shard,
        a_switchover_needs_complete_nodes_but_turning_back_does_not,
        a_standby_node_is_in_sync_only_in_a_switchover_and_never_a_reserve,
        a_promotion_supersedes_only_its_own_cluster,
        sites_survive_encoding_and_damage_is_rejected,
    };
    return unit_run(maps_suite("map_sites", tests, UNIT_COUNT(tests)));
}
