#include "node/snapshot/replication.h"

#include "base/memory.h"
#include "core/cluster/map/map.h"
#include "tests/unit/unit.h"

/* The first bytes of the IDs. */
enum name : unsigned char { ME = 1, SIBLING, MOVED, REMOVED, FORK };

constexpr uint64_t POSITION = 100;
constexpr uint64_t PASSED = 200;

/* Returns a promoted primary that retains its WAL for all the other names. */
static struct replication *promoted_new(void) {
    struct replication *replication = memory_alloc(sizeof(*replication));
    replication_init(replication);
    replication_set_role(replication, REPLICATION_PRIMARY);
    replication_lineage_begin(replication, &(struct history){.epoch = 1, .id = {FORK}}, 0);
    replication_lineage_turn(replication, &(struct history){.epoch = 2, .id = {9}}, POSITION);
    for (unsigned char name = SIBLING; name <= FORK; name++) {
        replication_absent_add(
            replication, &(struct replication_absent){.node_id = {name}, .position = POSITION});
    }
    return replication;
}

static void promoted_free(struct replication *replication) {
    replication_destroy(replication);
    memory_free(replication);
}

static void join(struct replication *replication, uint64_t site_promotions) {
    const struct map_node nodes[] = {{.id = {ME}}, {.id = {SIBLING}}, {.id = {MOVED}, .shard = 1}};
    struct map *map = map_new(nodes[0].id);
    map->nodes = memory_copy(nodes, sizeof(nodes));
    map->nodes_count = UNIT_COUNT(nodes);
    map->sites.generation.number = site_promotions;
    map_lookup_renew(map);
    replication_set_cluster_id(replication, nodes[0].id);
    replication_set_topology(replication, map);
    map_return(map);
}

static uint64_t retained_from(struct replication *replication, enum name name) {
    struct replication_absent expected[REPLICATION_EXPECTED_MAX];
    const uint32_t count = replication_expected(replication, expected);
    for (uint32_t i = 0; i < count; i++) {
        if (expected[i].node_id[0] == name) {
            return expected[i].position;
        }
    }
    return RETENTION_NOBODY;
}

START_TEST(the_wal_since_a_promotion_is_released_once_the_window_has_passed_it) {
    struct replication *replication = promoted_new();
    replication_absent_release(replication, POSITION, false);
    ck_assert_uint_eq(retained_from(replication, FORK), POSITION);
    replication_absent_release(replication, PASSED, false);
    ck_assert_uint_eq(retained_from(replication, FORK), RETENTION_NOBODY);
    ck_assert_uint_eq(retained_from(replication, SIBLING), POSITION);
    promoted_free(replication);
}
END_TEST

START_TEST(a_demoted_primary_keeps_its_wal_until_it_has_synced) {
    struct replication *replication = promoted_new();
    replication_set_role(replication, REPLICATION_REPLICA);
    replication_absent_release(replication, PASSED, false);
    ck_assert_uint_eq(retained_from(replication, SIBLING), POSITION);
    replication_mark_synced(replication);
    replication_absent_release(replication, PASSED, false);
    ck_assert_uint_eq(retained_from(replication, SIBLING), PASSED);
    replication_set_role(replication, REPLICATION_PRIMARY);
    replication_absent_release(replication, PASSED + 1, false);
    ck_assert_uint_eq(retained_from(replication, SIBLING), PASSED);
    promoted_free(replication);
}
END_TEST

START_TEST(only_replicas_of_the_shard_retain_older_wal) {
    struct replication *replication = promoted_new();
    join(replication, 0);
    replication_absent_release(replication, PASSED, true);
    ck_assert_uint_eq(retained_from(replication, SIBLING), POSITION);
    ck_assert_uint_eq(retained_from(replication, MOVED), PASSED);
    ck_assert_uint_eq(retained_from(replication, REMOVED), PASSED);
    ck_assert_uint_eq(retained_from(replication, FORK), RETENTION_NOBODY);
    promoted_free(replication);
}
END_TEST

START_TEST(the_wal_since_a_site_promotion_outlasts_the_window_and_a_restart) {
    struct replication *replication = promoted_new();
    replication_absent_release(replication, PASSED, true); /* Startup has no topology yet. */
    join(replication, 1);
    replication_absent_release(replication, PASSED, true);
    ck_assert_uint_eq(retained_from(replication, FORK), POSITION);
    promoted_free(replication);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_wal_since_a_promotion_is_released_once_the_window_has_passed_it,
        a_demoted_primary_keeps_its_wal_until_it_has_synced,
        only_replicas_of_the_shard_retain_older_wal,
        the_wal_since_a_site_promotion_outlasts_the_window_and_a_restart,
    };
    return unit_run(unit_suite("replication", tests, UNIT_COUNT(tests)));
}
