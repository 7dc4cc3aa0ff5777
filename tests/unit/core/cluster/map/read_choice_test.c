/* Node a is a primary with the replicas c and d. The entry node b is in another shard. */
#include "core/cluster/map/read_choice.h"

#include "tests/unit/core/cluster/map/maps.h"

#define CLIENTS 600

/* `context` names the unusable nodes. */
static bool is_usable(const void *context, uint16_t node) {
    return strchr(context, maps.map->nodes[node].id[0]) == NULL;
}

static struct map_node *node_of(char name) {
    return &maps.map->nodes[maps_find(name)];
}

static struct read_choice set_up(void) {
    maps_fill();
    ck_assert(maps_apply(maps_node_add('d')));
    ck_assert(maps_apply(maps_pair(MAP_REPLICATE, 'd', 'a', 0)));
    node_of('d')->is_in_sync = true;
    return (struct read_choice){.map = maps.map,
                                .entry_node = maps_find('b'),
                                .shard = node_of('a')->shard,
                                .is_usable = is_usable,
                                .context = ""};
}

/* Varies a field of the choice, and expects about equal shares for exactly the named nodes. */
static void expect_shares(const struct read_choice *choice, uint64_t *field, const char *names) {
    size_t counts[4] = {0};
    for (*field = 0; *field < CLIENTS; ++*field) {
        const uint16_t node = read_choice_decide(choice);
        ck_assert_ptr_nonnull(strchr(names, maps.map->nodes[node].id[0]));
        counts[node]++;
    }
    for (const char *name = names; *name != '\0'; name++) {
        ck_assert_uint_gt(counts[maps_find(*name)], CLIENTS * 3 / 4 / strlen(names));
    }
}

START_TEST(clients_are_spread_and_each_keeps_its_replica) {
    struct read_choice choice = set_up();
    expect_shares(&choice, &choice.client_id, "cd");
    expect_shares(&choice, &choice.request_number,
                  read_choice_decide(&choice) == maps_find('c') ? "c" : "d");
}
END_TEST

START_TEST(with_leases_one_client_uses_all_copies) {
    struct read_choice choice = set_up();
    choice.has_leases = true;
    expect_shares(&choice, &choice.request_number, "acd");
}
END_TEST

START_TEST(the_entry_node_and_its_zone_come_first) {
    struct read_choice choice = set_up();
    node_of('c')->facts.zone[0] = 'y';
    expect_shares(&choice, &choice.client_id, "cd");
    node_of('a')->facts.zone[0] = node_of('b')->facts.zone[0] = 'x';
    expect_shares(&choice, &choice.client_id, "a");
    node_of('d')->facts.zone[0] = 'x';
    expect_shares(&choice, &choice.client_id, "d");
    choice.has_leases = true;
    expect_shares(&choice, &choice.client_id, "ad");
    choice.entry_node = maps_find('d');
    expect_shares(&choice, &choice.client_id, "d");
    choice.entry_node = maps_find('a');
    expect_shares(&choice, &choice.client_id, "a");
}
END_TEST

START_TEST(unfit_replicas_are_skipped) {
    struct read_choice choice = set_up();
    choice.entry_node = maps_find('c');
    choice.context = "c";
    expect_shares(&choice, &choice.client_id, "d");
    choice.context = "";
    node_of('c')->has_failed = true;
    expect_shares(&choice, &choice.client_id, "d");
    node_of('d')->is_in_sync = false;
    expect_shares(&choice, &choice.client_id, "a");
}
END_TEST

START_TEST(reads_stay_in_the_site_of_the_entry_node) {
    struct read_choice choice = set_up();
    node_of('d')->site = 1;
    node_of('d')->is_in_sync = false;
    node_of('d')->is_complete = true;
    expect_shares(&choice, &choice.client_id, "c");
    node_of('b')->site = 1;
    node_of('a')->facts.zone[0] = node_of('b')->facts.zone[0] = 'x';
    expect_shares(&choice, &choice.client_id, "d");
    node_of('d')->is_complete = false;
    expect_shares(&choice, &choice.client_id, "a");
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        clients_are_spread_and_each_keeps_its_replica, with_leases_one_client_uses_all_copies,
        the_entry_node_and_its_zone_come_first,        unfit_replicas_are_skipped,
        reads_stay_in_the_site_of_the_entry_node,
    };
    return unit_run(maps_suite("read_choice", tests, UNIT_COUNT(tests)));
}
