/* The cluster's overrides in simulated clusters: single scenarios, and a property under faults. */
#include "core/cluster/member/member_overrides.h"

#include "core/store/features.h"
#include "tests/unit/core/cluster/member/members.h"

#include <stdio.h>

#define SEEDS 6
#define ROUNDS 20

/* Returns a node of the running test. */
static struct node *at(size_t i) {
    return &world->nodes[i];
}

/* Starts unconnected nodes with cluster-shared-config. */
static void start_nodes(uint64_t seed, size_t count) {
    world = world_new(seed, count);
    world->network.keeps_order = true;
    world->quorum = 1;
    world->voters = 3;
    world->shares_config = true;
    for (size_t i = 0; i < count; i++) {
        at(i)->features = FEATURES_KNOWN;
        world_start(at(i));
    }
}

/* Joins the nodes into a cluster with three voters and one slot. */
static void form(void) {
    meet_all();
    ck_assert_str_eq(give_slot(at(0), 0), "");
    AWAIT(world_status(at(0)).voters == 3);
    pass_ms(1000);
}

/* Returns the override that the node uses for this user, or NULL. */
static const struct override *user_at(const struct node *node, const char *name) {
    return overrides_find(&member_overrides(node->member)->set, OVERRIDE_USER,
                          span_of_string(name));
}

/* Whether the node uses such an override. */
static bool has(const struct node *node, enum override_action action, const char *name) {
    return user_at(node, name) != NULL && user_at(node, name)->action == action;
}

/* Whether the node runs and accepts logins. */
static bool is_usable(const struct node *node) {
    return node->member != NULL && member_overrides(node->member)->freshness == OVERRIDES_USABLE;
}

/* Starts a change of one user at the node. */
static void submit(const struct node *node, enum override_action action, const char *name) {
    const struct override *old = user_at(node, name);
    struct buffer bytes = BUFFER_EMPTY;
    override_write(&(struct override){.subject = OVERRIDE_USER,
                                      .action = action,
                                      .version = old == NULL ? 0 : old->version,
                                      .name = span_of_string(name)},
                   &bytes);
    member_overrides_change(node->member, TICKET, buffer_span(&bytes), world_clock(node));
    buffer_free(&bytes);
}

/* Runs one turn, in which the first COUNT nodes put their overrides into effect. */
static void turn(size_t count) {
    world_turn(world);
    for (size_t i = 0; i < count; i++) {
        struct member *member = at(i)->member;
        if (member != NULL) {
            member_overrides_applied(member, member_overrides(member)->set.version,
                                     world_clock(at(i)));
        }
    }
}

/* Waits for the outcome of the submitted change. Returns its error, or "". */
static const char *finish(void) {
    const uint64_t until_ms = world->now_ms + LIMIT_MS;
    while (!world->answers[TICKET].is_there && world->now_ms < until_ms) {
        turn(world->count);
    }
    return await();
}

/* Makes a change that must succeed. */
static void commit(const struct node *node, enum override_action action, const char *name) {
    submit(node, action, name);
    ck_assert_str_eq(finish(), "");
}

START_TEST(a_change_is_answered_once_every_running_node_has_applied_it) {
    start_nodes(2, 4);
    form();
    submit(at(1), OVERRIDE_DELETE, "a");
    for (int i = 0; i < MEMBER_NODE_TIMEOUT_MS / WORLD_TURN_MS / 2; i++) {
        turn(3);
    }
    ck_assert(has(at(3), OVERRIDE_DELETE, "a"));
    ck_assert(!world->answers[TICKET].is_there);
    for (int i = 0; i < MEMBER_NODE_TIMEOUT_MS / WORLD_TURN_MS / 4; i++) {
        turn(4);
    }
    ck_assert(world->answers[TICKET].is_there);
    end();
}
END_TEST

START_TEST(a_node_without_a_leader_uses_its_stored_overrides_and_keeps_them_in_a_recovery) {
    start_nodes(2, 3);
    form();
    commit(at(0), OVERRIDE_DELETE, "a");
    for (size_t i = 0; i < 3; i++) {
        world_stop(at(i), false);
    }
    world_start(at(0));
    ck_assert(has(at(0), OVERRIDE_DELETE, "a"));
    ck_assert(!is_usable(at(0)));
    AWAIT(is_usable(at(0)));
    submit(at(0), OVERRIDE_SET, "b");
    ck_assert(world->answers[TICKET].is_there);
    ck_assert_ptr_nonnull(strstr(await(), "has no leader"));
    world->is_overridden = true;
    member_override(at(0)->member, TICKET, world_clock(at(0)));
    ck_assert_str_eq(await(), "");
    commit(at(0), OVERRIDE_SET, "c");
    world_start(at(1));
    AWAIT(has(at(1), OVERRIDE_SET, "c"));
    ck_assert(has(at(1), OVERRIDE_DELETE, "a"));
    ck_assert_ptr_null(user_at(at(1), "b"));
    end();
}
END_TEST

START_TEST(an_older_node_prevents_overrides_until_it_is_upgraded) {
    start_nodes(2, 3);
    world_stop(at(1), false);
    at(1)->features = FEATURES_DOCUMENTS;
    world_start(at(1));
    form();
    submit(at(0), OVERRIDE_SET, "a");
    ck_assert_ptr_nonnull(strstr(finish(), "older version"));
    ck_assert_uint_lt(member_features(at(0)->member).used, FEATURES_OVERRIDES);
    world_stop(at(1), false);
    at(1)->features = FEATURES_KNOWN;
    world_start(at(1));
    AWAIT(member_features(at(0)->member).used == FEATURES_OVERRIDES);
    commit(at(0), OVERRIDE_SET, "a");
    end();
}
END_TEST

START_TEST(merging_clusters_unite_their_overrides_and_a_deletion_wins) {
    start_nodes(2, 2);
    for (uint16_t i = 0; i < 2; i++) {
        ck_assert_str_eq(give_slot(at(i), i), "");
        commit(at(i), OVERRIDE_DELETE, i == 0 ? "a" : "b");
        commit(at(i), OVERRIDE_SET, i == 0 ? "b" : "a");
        commit(at(i), OVERRIDE_SET, i == 0 ? "c" : "d");
    }
    meet_all();
    for (size_t i = 0; i < 2; i++) {
        AWAIT(has(at(i), OVERRIDE_SET, "c") && has(at(i), OVERRIDE_SET, "d"));
        ck_assert(has(at(i), OVERRIDE_DELETE, "a") && has(at(i), OVERRIDE_DELETE, "b"));
    }
    end();
}
END_TEST

START_TEST(only_the_side_with_slots_keeps_its_overrides_whichever_absorbs_the_other) {
    for (size_t owner = 0; owner < 2; owner++) {
        start_nodes(2, 2);
        ck_assert_str_eq(give_slot(at(owner), 0), "");
        commit(at(owner), OVERRIDE_SET, "a");
        commit(at(1 - owner), OVERRIDE_DELETE, "a");
        commit(at(1 - owner), OVERRIDE_SET, "b");
        meet_all();
        AWAIT(has(at(1 - owner), OVERRIDE_SET, "a"));
        ck_assert_ptr_null(user_at(at(1 - owner), "b"));
        end();
    }
}
END_TEST

START_TEST(a_node_that_leaves_keeps_the_overrides_but_does_not_bring_them_back) {
    start_nodes(2, 4);
    form();
    commit(at(0), OVERRIDE_DELETE, "a");
    member_reset(at(3)->member, TICKET, false, world_clock(at(3)));
    ck_assert_str_eq(await(), "");
    world_stop(at(3), false);
    world_start(at(3));
    commit(at(0), OVERRIDE_RESET, "a");
    ck_assert(has(at(3), OVERRIDE_DELETE, "a"));
    meet_all();
    AWAIT(user_at(at(3), "a") == NULL);
    ck_assert_ptr_null(user_at(at(0), "a"));
    end();
}
END_TEST

START_TEST(a_node_that_missed_compacted_entries_gets_the_overrides_from_a_snapshot) {
    start_nodes(2, 3);
    form();
    world_stop(at(2), true);
    commit(at(0), OVERRIDE_DELETE, "a");
    for (int i = 0; i < 400; i++) {
        commit(at(0), OVERRIDE_SET, "b");
    }
    world_start(at(2));
    AWAIT(is_usable(at(2)));
    ck_assert(has(at(2), OVERRIDE_DELETE, "a"));
    end();
}
END_TEST

/* Deletes a user while another node crashes or loses power, and then restarts that node. Returns
 * whether the deletion was acknowledged. */
static bool delete_during_crash(const char *name) {
    const size_t entry = world_below(world, world->count);
    struct node *victim = at((entry + 1 + world_below(world, world->count - 1)) % world->count);
    submit(at(entry), OVERRIDE_DELETE, name);
    for (uint64_t turns = world_below(world, 6); turns > 0; turns--) {
        turn(world->count);
    }
    world_stop(victim, world_below(world, 2) == 0);
    const bool is_acknowledged = finish()[0] == '\0';
    pass_ms(world_below(world, 300));
    world_start(victim);
    const uint64_t until_ms = world->now_ms + LIMIT_MS;
    for (bool is_over = false; !is_over; turn(world->count)) {
        is_over = is_usable(victim) || world->now_ms >= until_ms;
        for (size_t i = 0; is_acknowledged && i < world->count; i++) {
            ck_assert_msg(!is_usable(at(i)) || has(at(i), OVERRIDE_DELETE, name),
                          "seed %llu: node %zu accepts %s", (unsigned long long)world->seed, i,
                          name);
        }
    }
    ck_assert(is_usable(victim));
    pass_ms(500);
    return is_acknowledged;
}

START_TEST(no_node_accepts_logins_without_an_acknowledged_deletion) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        start_nodes(seed, 3 + seed % 3);
        form();
        size_t acknowledged = 0;
        for (int round = 0; round < ROUNDS; round++) {
            char name[32];
            (void)snprintf(name, sizeof(name), "user%d", round);
            acknowledged += delete_during_crash(name);
        }
        ck_assert_uint_ge(acknowledged, ROUNDS / 2);
        for (size_t i = 0; i < world->count; i++) {
            ck_assert_uint_ge(member_overrides(at(i)->member)->set.count, acknowledged);
        }
        end();
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_change_is_answered_once_every_running_node_has_applied_it,
        a_node_without_a_leader_uses_its_stored_overrides_and_keeps_them_in_a_recovery,
        an_older_node_prevents_overrides_until_it_is_upgraded,
        merging_clusters_unite_their_overrides_and_a_deletion_wins,
        only_the_side_with_slots_keeps_its_overrides_whichever_absorbs_the_other,
        a_node_that_leaves_keeps_the_overrides_but_does_not_bring_them_back,
        a_node_that_missed_compacted_entries_gets_the_overrides_from_a_snapshot,
        no_node_accepts_logins_without_an_acknowledged_deletion,
    };
    return unit_run(unit_suite("member_overrides", tests, UNIT_COUNT(tests)));
}
