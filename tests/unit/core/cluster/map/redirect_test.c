#include "core/cluster/map/redirect.h"

#include "tests/unit/core/cluster/map/maps.h"

static struct redirect_keys keys; /* what the node says of the request's keys */

static void count(void *context, struct redirect_keys *found) {
    (void)context;
    *found = keys;
}

static struct redirect_plan plan_of(char myself) {
    return (struct redirect_plan){
        .map = maps.map, .myself = maps_find(myself), .state = {.is_ok = true}, .count = count};
}

static void expect(const struct redirect_plan *plan, struct redirect_request request,
                   const char *error) {
    static const struct map_peer peers[8];
    struct map_view view = {.map = plan->map, .myself = plan->myself, .peers = peers};
    struct buffer text = BUFFER_EMPTY;
    uint16_t target = MAP_NOBODY;
    enum redirect_kind kind = redirect_decide(plan, &request, &target);
    if (kind != REDIRECT_NONE) {
        redirect_format(&view, kind, request.slot, target, &text);
    }
    buffer_append_byte(&text, '\0');
    ck_assert_str_eq(text.bytes, error);
    buffer_free(&text);
}

START_TEST(the_owner_serves_and_others_say_who_does) {
    maps_fill();
    struct redirect_plan plan = plan_of('a');
    expect(&plan, (struct redirect_request){.slot = 3}, "");
    expect(&plan, (struct redirect_request){.slot = 16000}, "MOVED 16000 10.0.0.2:6379");
}
END_TEST

START_TEST(a_replica_serves_reads_to_who_asks_for_them) {
    maps_fill();
    struct redirect_plan plan = plan_of('c');
    expect(&plan, (struct redirect_request){.slot = 3}, "MOVED 3 10.0.0.1:6379");
    expect(&plan, (struct redirect_request){.slot = 3, .client_is_readonly = true}, "");
    expect(&plan, (struct redirect_request){.slot = 3, .client_is_readonly = true, .writes = true},
           "MOVED 3 10.0.0.1:6379");
    expect(&plan, (struct redirect_request){.slot = 16000, .client_is_readonly = true},
           "MOVED 16000 10.0.0.2:6379");
    /* Shard channels are the whole shard's, as with Redis. */
    expect(&plan, (struct redirect_request){.slot = 3, .is_sharded_pubsub = true}, "");
    expect(&plan, (struct redirect_request){.slot = 16000, .is_sharded_pubsub = true},
           "MOVED 16000 10.0.0.2:6379");
}
END_TEST

START_TEST(a_migrating_slot_sends_on_who_asks_for_what_has_left) {
    maps_fill();
    ck_assert(maps_apply(maps_pair(MAP_MIGRATING, 'a', 'b', 3)));
    struct redirect_plan plan = plan_of('a');
    keys = (struct redirect_keys){.here = 1};
    expect(&plan, (struct redirect_request){.slot = 3}, "");
    keys = (struct redirect_keys){.missing = 2};
    expect(&plan, (struct redirect_request){.slot = 3}, "ASK 3 10.0.0.2:6379");
    keys = (struct redirect_keys){.here = 1, .missing = 1};
    expect(&plan, (struct redirect_request){.slot = 3},
           "TRYAGAIN Multiple keys request during rehashing of slot");
    expect(&plan, (struct redirect_request){.slot = 3, .is_migrate = true}, "");
}
END_TEST

START_TEST(a_locked_slot_sends_no_client_to_its_importer) {
    maps_fill();
    ck_assert(maps_apply(maps_pair(MAP_MIGRATING, 'a', 'b', 3)));
    const struct redirect_plan plan = plan_of('a');
    keys = (struct redirect_keys){.missing = 1, .is_locked = true};
    expect(&plan, (struct redirect_request){.slot = 3},
           "TRYAGAIN Multiple keys request during rehashing of slot");
    keys = (struct redirect_keys){.here = 1, .is_locked = true};
    expect(&plan, (struct redirect_request){.slot = 3}, "");
}
END_TEST

START_TEST(an_importing_slot_serves_who_was_sent) {
    maps_fill();
    ck_assert(maps_apply(maps_pair(MAP_IMPORTING, 'b', 'a', 3)));
    struct redirect_plan plan = plan_of('b');
    keys = (struct redirect_keys){.missing = 1};
    expect(&plan, (struct redirect_request){.slot = 3}, "MOVED 3 10.0.0.1:6379");
    expect(&plan, (struct redirect_request){.slot = 3, .is_asking = true}, "");
    expect(&plan, (struct redirect_request){.slot = 3, .is_asking = true, .has_many_keys = true},
           "TRYAGAIN Multiple keys request during rehashing of slot");
}
END_TEST

START_TEST(a_cluster_that_is_down_says_so) {
    maps_fill();
    ck_assert(maps_apply(maps_slots(MAP_SLOTS_DELETE, '\0', 5, 5)));
    struct redirect_plan plan = plan_of('a');
    expect(&plan, (struct redirect_request){.slot = 5}, "CLUSTERDOWN Hash slot not served");
    plan.state = (struct redirect_state){.allows_pubsub_when_down = true};
    expect(&plan, (struct redirect_request){.slot = 3}, "CLUSTERDOWN The cluster is down");
    expect(&plan, (struct redirect_request){.slot = 3, .is_sharded_pubsub = true}, "");
    plan.state = (struct redirect_state){.allows_reads_when_down = true};
    expect(&plan, (struct redirect_request){.slot = 3}, "");
    expect(&plan, (struct redirect_request){.slot = 3, .writes = true},
           "CLUSTERDOWN The cluster is down and only accepts read commands");
    expect(&plan, (struct redirect_request){.slot = 3, .is_sharded_pubsub = true},
           "CLUSTERDOWN The cluster is down");
}
END_TEST

/* c is the replica of a. */
START_TEST(a_replica_of_a_cluster_that_nobody_leads_sends_clients_only_to_a_primary_that_it_hears) {
    maps_fill();
    struct redirect_plan plan = plan_of('c');
    plan.state.lacks_leader = true;
    expect(&plan, (struct redirect_request){.slot = 3}, "MOVED 3 10.0.0.1:6379");
    expect(&plan, (struct redirect_request){.slot = 3, .client_is_readonly = true}, "");
    expect(&plan, (struct redirect_request){.slot = 16000}, "CLUSTERDOWN The cluster is down");
    plan.state.lacks_primary = true;
    expect(&plan, (struct redirect_request){.slot = 3}, "CLUSTERDOWN The cluster is down");
    expect(&plan, (struct redirect_request){.slot = 3, .client_is_readonly = true},
           "CLUSTERDOWN The cluster is down");
    plan.state.allows_reads_when_down = true;
    expect(&plan, (struct redirect_request){.slot = 3}, "MOVED 3 10.0.0.1:6379");
    expect(&plan, (struct redirect_request){.slot = 3, .client_is_readonly = true}, "");
    expect(&plan, (struct redirect_request){.slot = 3, .writes = true},
           "CLUSTERDOWN The cluster is down and only accepts read commands");
}
END_TEST

START_TEST(a_primary_serves_its_slots_though_most_others_have_failed) {
    maps_fill();
    ck_assert(map_has_majority(maps.map));
    struct map_change failed = maps_change(MAP_NODE_HEALTH, 'b');
    failed.flag = true;
    ck_assert(maps_apply(failed));
    ck_assert(!map_has_majority(maps.map));
    struct redirect_plan plan = plan_of('a');
    expect(&plan, (struct redirect_request){.slot = 16000}, "MOVED 16000 10.0.0.2:6379");
    plan.state.lacks_primaries = true;
    plan.state.lacks_leader = true;
    expect(&plan, (struct redirect_request){.slot = 3}, "");
    expect(&plan, (struct redirect_request){.slot = 16000}, "CLUSTERDOWN The cluster is down");
}
END_TEST

START_TEST(while_a_shard_is_held_up_no_client_is_sent_on) {
    maps_fill();
    struct redirect_plan plan = plan_of('a');
    plan.state.is_held_up = true;
    expect(&plan, (struct redirect_request){.slot = 3}, "");
    expect(&plan, (struct redirect_request){.slot = 16000}, "CLUSTERDOWN The cluster is down");
}
END_TEST

START_TEST(a_standby_node_reads_only_with_a_copy_and_unless_it_is_fenced) {
    maps_fill();
    maps.map->nodes[maps_find('c')].site = 1;
    struct redirect_plan plan = plan_of('c');
    const struct redirect_request reading = {.slot = 3, .client_is_readonly = true};
    expect(&plan, reading, "MOVED 3 10.0.0.1:6379");
    plan.state = (struct redirect_state){.lacks_primary = true, .has_site_copy = true};
    expect(&plan, reading, "");
    expect(&plan, (struct redirect_request){.slot = 3}, "CLUSTERDOWN The cluster is down");
    plan.state.is_fenced = true;
    expect(&plan, reading, "CLUSTERDOWN The cluster is down");
}
END_TEST

START_TEST(an_admitted_transaction_continues_while_the_cluster_is_down) {
    static const struct redirect_state states[] = {
        {.is_ok = false},
        {.is_ok = true, .lacks_primaries = true},
        {.is_ok = true, .lacks_primary = true},
        {.is_ok = true, .is_fenced = true},
    };
    maps_fill();
    maps.map->nodes[maps_find('a')].has_failed = true;
    struct redirect_plan plan = plan_of('a');
    for (size_t i = 0; i < UNIT_COUNT(states); i++) {
        struct redirect_request request = {.slot = 3, .writes = true};
        plan.state = states[i];
        expect(&plan, request, "CLUSTERDOWN The cluster is down");
        request.is_admitted = true;
        expect(&plan, request, "");
        request.slot = 16000;
        expect(&plan, request, "MOVED 16000 10.0.0.2:6379");
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_owner_serves_and_others_say_who_does,
        a_replica_serves_reads_to_who_asks_for_them,
        a_migrating_slot_sends_on_who_asks_for_what_has_left,
        a_locked_slot_sends_no_client_to_its_importer,
        an_importing_slot_serves_who_was_sent,
        a_cluster_that_is_down_says_so,
        a_replica_of_a_cluster_that_nobody_leads_sends_clients_only_to_a_primary_that_it_hears,
        a_primary_serves_its_slots_though_most_others_have_failed,
        while_a_shard_is_held_up_no_client_is_sent_on,
        a_standby_node_reads_only_with_a_copy_and_unless_it_is_fenced,
        an_admitted_transaction_continues_while_the_cluster_is_down,
    };
    return unit_run(maps_suite("redirect", tests, UNIT_COUNT(tests)));
}
