/* Members in two sites: the stored and announced generation, and races that the random faults of
 * sites_simulation rarely produce. The checks of that simulation apply here too. */
#include "core/cluster/member/decisions/sites/member_sites.h"
#include "core/store/features.h"
#include "tests/simulation/sites_world.h"
#include "tests/unit/unit.h"

#define SEED 7 /* two copies of each shard in each site */
#define FAR_AHEAD UINT32_MAX

static const struct map_generation generation = {.cluster = 5, .number = 2, .nonce = 9};

static struct sites *sites;
/* The nodes of the shard that owns slot 0. */
static struct node *primary;
static struct node *head;
static struct node *follower;

static const struct map_node *known(const struct node *node) {
    return &sites->slots.newest->nodes[map_find(sites->slots.newest, node->id.bytes)];
}

static void find_roles(void) {
    struct node *nodes = sites->world->nodes;
    primary = &nodes[0];
    head = &nodes[known(&nodes[4])->is_head ? 4 : 6];
    follower = &nodes[known(&nodes[4])->is_head ? 6 : 4];
}

static void recover(void) {
    sites_recover(sites);
    sites->migrates = false;
    find_roles();
}

static void begin(void) {
    static struct sites_totals totals;
    sites = sites_new(SEED, &totals);
    recover();
}

static void end(void) {
    ck_assert_pstr_eq(sites->world->broken, NULL);
    sites_free(sites);
}

static struct member_node *follower_at_primary(void) {
    return member_node_find(primary->member, &follower->id);
}

static bool is_follower_dismissed(const struct sites *unused) {
    (void)unused;
    return follower_at_primary()->copy->is_dismissed;
}

/* Stops the follower, and runs until the primary proposes that it is no longer complete. */
static void dismiss_follower(void) {
    sites_crash(sites, follower, SITES_FOREVER);
    sites_await(sites, is_follower_dismissed, "a lost node is dismissed");
}

/* Delivers a report in which the follower is ahead of the head. Returns whether it counts. */
static bool report_ahead(void) {
    struct site_message report = member_sites_describe(primary->member, SITE_REPORT);
    report.written = FAR_AHEAD;
    site_copies_take_report(primary->member, follower_at_primary(), &report);
    return site_copies_measure(primary->member).acknowledged == FAR_AHEAD;
}

/* Exchanges the two standby nodes' roles, so that the head is not the first in the topology. */
static void replace_head(void) {
    sites_crash(sites, head, SITES_FOREVER);
    sites_run(sites, 4000);
    ck_assert(known(follower)->is_head);
    recover();
}

/* Cuts the link and promotes the standby site without FORCE. Returns the error, or "". */
static const char *promote(void) {
    sites_cut_link(sites, CUT_BOTH, SITES_FOREVER);
    sites_run(sites, 400);
    sites_promote(head, false);
    sites_run(sites, 400);
    const struct answer *answer = &sites->world->answers[SITES_PROMOTION_TICKET + head->number];
    ck_assert(answer->is_there);
    return answer->error;
}

START_TEST(the_member_file_keeps_a_generation_or_a_refusal) {
    const struct member_file files[] = {{.phase = MEMBER_JOINS},
                                        {.phase = MEMBER_KEEPS},
                                        {.phase = MEMBER_KEEPS, .refused_epoch = 4}};
    struct member_file read = MEMBER_FILE_EMPTY;
    for (size_t i = 0; i < UNIT_COUNT(files); i++) {
        struct member_file file = files[i];
        struct buffer bytes = BUFFER_EMPTY;
        file.id.bytes[0] = file.group.bytes[0] = 1;
        file.generation = generation;
        member_file_write(&file, &bytes);
        ck_assert(member_file_read(&read, buffer_span(&bytes)));
        ck_assert_uint_eq(read.refused_epoch, file.refused_epoch);
        ck_assert_uint_eq(read.generation.nonce, file.refused_epoch == 0 ? generation.nonce : 0);
        ck_assert_uint_eq(read.state.length, 0);
        buffer_free(&bytes);
    }
    member_file_free(&read);
}
END_TEST

START_TEST(a_hello_has_the_generation) {
    struct member_message hello = {.kind = MEMBER_HELLO, .hello.features.known = FEATURES_OLDEST};
    struct member_message read;
    struct buffer bytes = BUFFER_EMPTY;
    hello.hello.generation = generation;
    member_message_write(&hello, &bytes);
    ck_assert(member_message_read(buffer_span(&bytes), &read));
    ck_assert_mem_eq(&read.hello.generation, &generation, sizeof(generation));
    buffer_free(&bytes);
}
END_TEST

START_TEST(a_node_acknowledges_nothing_from_its_dismissal_on) {
    begin();
    dismiss_follower();
    ck_assert(known(follower)->is_complete);
    ck_assert(!report_ahead());
    sites_run(sites, WORLD_TURN_MS);
    follower_at_primary()->copy->report.flags = 0; /* It does not become complete again. */
    sites_run(sites, 100);
    ck_assert(!known(follower)->is_complete);
    ck_assert(!report_ahead());
    end();
}
END_TEST

START_TEST(the_only_node_with_acknowledged_writes_stays_complete) {
    begin();
    sites_crash(sites, follower, SITES_FOREVER);
    ck_assert(report_ahead());
    sites->observed[primary->number].acknowledged = FAR_AHEAD; /* The report is not true. */
    sites_run(sites, 5000);
    ck_assert(known(follower)->is_complete);
    end();
}
END_TEST

START_TEST(a_promotion_chooses_the_longest_wal) {
    begin();
    replace_head();
    follower->server.lags_until = SITES_FOREVER;
    sites_run(sites, 300);
    ck_assert_str_eq(promote(), "");
    ck_assert(world_may_serve(head));
    end();
}
END_TEST

START_TEST(a_promotion_passes_over_a_full_disk_unless_it_has_newer_data) {
    for (int is_newer = 0; is_newer < 2; is_newer++) {
        begin();
        replace_head();
        follower->server.lags_until = is_newer ? SITES_FOREVER : 0;
        sites_run(sites, 300);
        sites_cut_link(sites, CUT_BOTH, SITES_FOREVER);
        sites_run(sites, 300);
        (is_newer ? head : follower)->state_of_disk = MEMBER_DISK_FULL;
        ck_assert_int_eq(strstr(promote(), "cannot write to its disk") != NULL, is_newer);
        ck_assert_int_eq(world_may_serve(head), !is_newer);
        end();
    }
}
END_TEST

START_TEST(a_standby_node_tells_a_failover_from_a_restart_of_its_shard) {
    begin();
    sites_run(sites, 300);
    sites_crash(sites, primary, SITES_FOREVER);
    sites_run(sites, 1000);
    ck_assert_int_eq(head->member->sites->rescue_scope, RESCUE_IF_UNLOGGED);
    struct node *replica = &sites->world->nodes[2];
    ck_assert_int_eq(replica->member->sites->rescue_scope, RESCUE_IF_ABANDONED);
    sites_cut_link(sites, CUT_DATA, SITES_FOREVER);
    sites_crash(sites, replica, SITES_FOREVER);
    primary->down_until = replica->down_until = sites->world->now_ms + 100;
    sites_run(sites, 2000);
    ck_assert_int_eq(head->member->sites->rescue_scope, RESCUE_ALWAYS);
    end();
}
END_TEST

START_TEST(a_promotion_prefers_a_complete_node) {
    begin();
    replace_head();
    dismiss_follower();
    sites_run(sites, 200);
    sites_cut_link(sites, CUT_BUS, SITES_FOREVER);
    head->server.lags_until = SITES_FOREVER;
    follower->down_until = sites->world->now_ms;
    sites_run(sites, 600);
    ck_assert_uint_eq(follower->server.copy.count, head->server.copy.count);
    ck_assert_str_eq(promote(), "");
    ck_assert(world_may_serve(head));
    end();
}
END_TEST

START_TEST(a_promotion_needs_complete_nodes_and_all_answers) {
    begin();
    sites_cut_link(sites, CUT_DATA, SITES_FOREVER);
    sites_detach(sites, primary);
    sites_run(sites, 300);
    ck_assert_ptr_nonnull(strstr(promote(), "has no complete replica"));
    sites_heal(sites);
    find_roles();
    follower->server.lags_until = SITES_FOREVER;
    sites_run(sites, 2000);
    ck_assert(known(head)->is_complete && !known(follower)->is_complete);
    sites_crash(sites, follower, SITES_FOREVER);
    ck_assert_ptr_nonnull(strstr(promote(), "is not responding"));
    end();
}
END_TEST

START_TEST(a_site_that_is_detached_in_its_first_sync_gets_no_dead_head) {
    begin();
    sites_cut_link(sites, CUT_DATA, SITES_FOREVER);
    sites_detach(sites, primary);
    sites_run(sites, 1000);
    find_roles();
    ck_assert(known(head)->is_head && !known(head)->is_complete);
    sites_cut_link(sites, CUT_BOTH, SITES_FOREVER);
    sites_detach(sites, primary);
    sites_run(sites, 1000);
    ck_assert(!known(head)->is_head && !known(follower)->is_head);
    end();
}
END_TEST

START_TEST(a_head_keeps_its_role_if_it_reconnects_during_a_large_write) {
    begin();
    primary->server.large = (struct large_write){
        .offset = primary->server.copy.count, .remote_ms = 4000, .breaks = 1, .break_ms = 3500};
    while (head->server.copy.count <= primary->server.large.offset &&
           sites->world->broken == NULL) {
        sites_run(sites, 100);
        ck_assert(known(head)->is_head);
    }
    end();
}
END_TEST

START_TEST(a_proposal_does_not_outlive_its_generation) {
    begin();
    struct map_change change = {.kind = MAP_SLOTS_DELETE};
    slot_set_add(&change.slots, DATA_SLOTS);
    sites_cut_link(sites, CUT_BOTH, SITES_FOREVER);
    sites_run(sites, WORLD_TURN_MS);
    world_propose(head, &change, 1, WORLD_ANSWERS_MAX);
    ck_assert_str_eq(promote(), "");
    ck_assert_uint_ne(head->map->slots[DATA_SLOTS].owner, MAP_NOBODY);
    end();
}
END_TEST

START_TEST(no_slot_migrates_to_a_shard_without_a_complete_node) {
    begin();
    sites_crash(sites, head, SITES_FOREVER);
    sites_crash(sites, follower, SITES_FOREVER);
    sites_detach(sites, primary);
    sites_run(sites, 2000);
    sites_migrate(sites, 1);
    sites_run(sites, 1500);
    ck_assert_ptr_nonnull(map_move_of_slot(sites->slots.newest, 1));
    end();
}
END_TEST

static bool has_migrated(const struct sites *all) {
    return all->slots.moved > 0;
}

START_TEST(a_slot_does_not_return_before_the_standby_site_knows_that_it_left) {
    begin();
    sites_migrate(sites, 0);
    sites_await(sites, has_migrated, "a slot migrates");
    sites_cut_link(sites, CUT_BUS, SITES_FOREVER);
    sites_run(sites, 100);
    sites_migrate(sites, 0);
    sites_run(sites, 1000);
    ck_assert_ptr_nonnull(map_move_of_slot(sites->slots.newest, 0));
    for (size_t place = 0; place < head->server.copy.count; place++) {
        const struct slot_record record = slots_record(&sites->slots, head, place);
        ck_assert(!record.is_there || record.is_request);
    }
    end();
}
END_TEST

START_TEST(holds_stay_short_if_the_standby_site_stalls_in_each) {
    begin();
    sites->is_home_healthy = true;
    sites_migrate(sites, 1);
    for (int turn = 0; turn < 1400; turn++) {
        head->server.lags_until = sites->slots.holds[1][1] >= MOVE_HOLD_WRITES ? SITES_FOREVER : 0;
        sites_run(sites, WORLD_TURN_MS);
    }
    end();
}
END_TEST

static bool is_head_serving(const struct sites *unused) {
    (void)unused;
    return world_may_serve(head);
}

START_TEST(without_a_write_quorum_a_cut_does_not_take_a_primary_back) {
    begin();
    sites->world->quorum = 1;
    FOR_NODES(sites, node) {
        world_settings(node);
    }
    recover();
    sites_switch(primary, site_of(head));
    sites_await(sites, is_head_serving, "a primary moves");
    sites_cut_link(sites, CUT_BOTH, SITES_FOREVER);
    sites_run(sites, 2000);
    ck_assert_ptr_eq(sites_primary(sites, known(head)->shard), head);
    end();
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_member_file_keeps_a_generation_or_a_refusal,
        a_hello_has_the_generation,
        a_node_acknowledges_nothing_from_its_dismissal_on,
        the_only_node_with_acknowledged_writes_stays_complete,
        a_promotion_chooses_the_longest_wal,
        a_promotion_passes_over_a_full_disk_unless_it_has_newer_data,
        a_standby_node_tells_a_failover_from_a_restart_of_its_shard,
        a_promotion_prefers_a_complete_node,
        a_promotion_needs_complete_nodes_and_all_answers,
        a_site_that_is_detached_in_its_first_sync_gets_no_dead_head,
        a_head_keeps_its_role_if_it_reconnects_during_a_large_write,
        a_proposal_does_not_outlive_its_generation,
        no_slot_migrates_to_a_shard_without_a_complete_node,
        a_slot_does_not_return_before_the_standby_site_knows_that_it_left,
        holds_stay_short_if_the_standby_site_stalls_in_each,
        without_a_write_quorum_a_cut_does_not_take_a_primary_back,
    };
    return unit_run(unit_suite("member_sites", tests, UNIT_COUNT(tests)));
}
