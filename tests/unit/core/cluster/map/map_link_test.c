/* Which node may feed which in a cluster with two sites. */
#include "core/cluster/map/map_link.h"

#include "core/cluster/map/map_sites.h"
#include "tests/unit/core/cluster/map/maps.h"

/* Primary a has replica c at home, and replicas d and e in the standby site. Node d is the head. */
static void fill_sites(void) {
    maps_fill();
    for (const char *node = "de"; *node != '\0'; node++) {
        struct map_change site = maps_change(MAP_NODE_SITE, *node);
        site.flag = true;
        map_site_name_set(site.site, span_of_string("west"));
        ck_assert(maps_apply(maps_node_add(*node)) && maps_apply(site));
        ck_assert(maps_apply(maps_pair(MAP_REPLICATE, *node, 'a', 0)));
    }
    struct map_change head = maps_pair(MAP_SITE_HEAD, 'd', 'a', 0);
    head.epoch = maps_epoch('a');
    ck_assert(maps_apply(head));
}

/* The two letters name the source and the replica. */
static struct map_link link_of(const char *ends) {
    unsigned char ids[2][MAP_ID_BYTES];
    memset(ids[0], ends[0], MAP_ID_BYTES);
    memset(ids[1], ends[1], MAP_ID_BYTES);
    return map_link_of(maps.map, (struct map_link_ends){.source = ids[0], .replica = ids[1]});
}

START_TEST(the_wal_reaches_the_standby_site_only_through_its_head) {
    fill_sites();
    const char *const allowed[] = {"ac", "ad", "de", "az", "dz"};
    const char *const forbidden[] = {"ae", "bd", "cd", "ed", "da", "dc"};
    for (size_t i = 0; i < UNIT_COUNT(allowed); i++) {
        ck_assert_msg(!link_of(allowed[i]).is_forbidden, "%s", allowed[i]);
    }
    for (size_t i = 0; i < UNIT_COUNT(forbidden); i++) {
        ck_assert_msg(link_of(forbidden[i]).is_forbidden, "%s", forbidden[i]);
    }
    ck_assert(maps_apply(maps_change(MAP_SITE_DETACH, 'a')));
    ck_assert(link_of("ad").is_forbidden);
}
END_TEST

START_TEST(a_switchover_releases_the_head_and_feeds_all_nodes_in_sync) {
    fill_sites();
    ck_assert(link_of("ad").is_held_back);
    ck_assert(!link_of("de").is_held_back);
    maps.map->sites.home = !maps.map->sites.home;
    ck_assert(!link_of("ad").is_held_back);
    ck_assert(link_of("ad").is_remote_copy);
    maps.map->nodes[maps_find('e')].is_in_sync = true;
    ck_assert(!link_of("ae").is_forbidden);
    ck_assert(!link_of("ae").is_remote_copy);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        the_wal_reaches_the_standby_site_only_through_its_head,
        a_switchover_releases_the_head_and_feeds_all_nodes_in_sync,
    };
    return unit_run(maps_suite("map_link", tests, UNIT_COUNT(tests)));
}
