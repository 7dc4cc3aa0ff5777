/* The cluster's overrides in simulated clusters: single scenarios, and a property under faults. */
#include "core/cluster/member/decisions/config/member_overrides.h"

#include "core/access/users.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/config/member_deletions.h"
#include "core/cluster/member/formats/member_notes.h"
#include "core/cluster/member/group/member_group.h"
#include "core/store/features.h"
#include "tests/unit/core/cluster/member/members.h"

#include <stdio.h>
#include <sys/uio.h>

#define SEEDS 6
#define ROUNDS 20
#define NODES_MAX 7
/* Names are this long in the tests of purging, so that a few deletions fill the overrides. */
#define LONG_NAME_BYTES 10000
#define LONG_NAMES 26
#define LONG_NAMES_FITTING 13

/* A node's files. A set of users has one bit for each long name. */
static struct files {
    uint32_t users;
    uint64_t busy_until_ms; /* no check ends before this time */
    uint64_t reader;        /* the start of the node that is running a check, or 0 */
    struct buffer needed;
    uint64_t cleared[LONG_NAMES]; /* the version of the last deletion that the files did not need */
} files[NODES_MAX];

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
    for (size_t i = 0; i < NODES_MAX; i++) {
        buffer_free(&files[i].needed);
        files[i] = (struct files){.users = 0};
    }
    for (size_t i = 0; i < count; i++) {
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

/* Whether the node's notes show a reset of this user since the last recovery. */
static bool seems_reset(const struct node *node, const char *name) {
    const struct fork_notes notes = fork_notes_of(&node->member->state);
    return notes_show_reset(&notes, 0, span_of_string(name));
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

/* Starts or ends the node's check of deletions against its files. */
static void check_files(const struct node *node) {
    struct files *own = &files[node->number];
    struct buffer batch = BUFFER_EMPTY;
    if (own->reader == node->starts && world->now_ms >= own->busy_until_ms) {
        own->reader = 0;
        member_deletions_checked(node->member, buffer_span(&own->needed), world_clock(node));
    } else if (own->reader != node->starts && member_deletions_take_check(node->member, &batch)) {
        own->reader = node->starts;
        buffer_clear(&own->needed);
    }
    struct fields fields = {.rest = buffer_span(&batch)};
    for (struct override item; override_take(&fields, &item);) {
        const int user = item.name.bytes[0] - 'a';
        if ((own->users >> user & 1) != 0) {
            override_write(&item, &own->needed);
        } else {
            own->cleared[user] = item.version;
        }
    }
    buffer_free(&batch);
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
    for (size_t i = 0; i < world->count; i++) {
        if (at(i)->member != NULL) {
            check_files(at(i));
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

START_TEST(an_acknowledged_deletion_survives_a_power_loss_and_a_recovery) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        start_nodes(seed, 3);
        form();
        commit(at(0), OVERRIDE_DELETE, "a");
        for (size_t i = 0; i < 3; i++) {
            world_stop(at(i), true);
        }
        struct node *survivor = at(seed % 3);
        world_start(survivor);
        AWAIT(is_usable(survivor));
        world->is_overridden = true;
        member_override(survivor->member, TICKET, world_clock(survivor));
        ck_assert_str_eq(await(), "");
        ck_assert(has(survivor, OVERRIDE_DELETE, "a"));
        end();
    }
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

/* ---- purging deletions ---- */

/* Returns a long name, which is valid until the next call. */
static const char *long_name(size_t user) {
    static char name[LONG_NAME_BYTES + 1];
    memset(name, 'a' + (int)user, LONG_NAME_BYTES);
    return name;
}

/* Lets time pass, while the first COUNT nodes put their overrides into effect. */
static void run_ms(uint64_t duration_ms, size_t count) {
    for (const uint64_t until_ms = world->now_ms + duration_ms; world->now_ms < until_ms;) {
        turn(count);
    }
}

/* Deletes the first COUNT long names at node 1. */
static void delete_long_names(size_t count) {
    for (size_t user = 0; user < count; user++) {
        commit(at(1), OVERRIDE_DELETE, long_name(user));
    }
}

static void restart(struct node *node) {
    if (node->member != NULL) {
        world_stop(node, false);
    }
    world_start(node);
}

/* Starts a round with three deletions, in which the answer of node 2 is late. */
static void start_slow_round(void) {
    files[2].busy_until_ms = UINT64_MAX;
    delete_long_names(3);
    run_ms(200, world->count);
    ck_assert_uint_ne(files[2].reader, 0);
}

START_TEST(deletions_are_purged_only_when_they_take_much_space_and_no_node_needs_them) {
    start_nodes(2, 4);
    form();
    files[3].users = 1;
    delete_long_names(2);
    run_ms(2000, 4);
    ck_assert_uint_eq(member_overrides(at(0)->member)->set.count, 2);
    commit(at(0), OVERRIDE_DELETE, long_name(2));
    run_ms(500, 4);
    ck_assert_uint_eq(member_overrides(at(0)->member)->set.count, 1);
    ck_assert(has(at(3), OVERRIDE_DELETE, long_name(0)));
    end();
}
END_TEST

START_TEST(a_full_set_accepts_a_change_as_soon_as_the_last_member_confirms) {
    enum { DOWN, STANDBY_DOWN, HUNG, DEFINES, CAUSES };
    for (int cause = 0; cause < CAUSES; cause++) {
        start_nodes(2, 4);
        if (cause == STANDBY_DOWN) {
            world_stop(at(3), false);
            world_wipe(at(3));
            memcpy(at(3)->site, "west", sizeof("west"));
            ck_assert_str_eq(give_slot(at(0), 1), "");
        }
        restart(at(3));
        form();
        ck_assert(map_has_standby(at(0)->map) == (cause == STANDBY_DOWN));
        if (cause == DOWN || cause == STANDBY_DOWN) {
            world_stop(at(3), true);
        }
        files[3].busy_until_ms = cause == HUNG ? UINT64_MAX : 0;
        files[3].users = cause == DEFINES ? UINT32_MAX : 0;
        delete_long_names(LONG_NAMES_FITTING);
        char blamed[MEMBER_ERROR_BYTES];
        const struct map_facts *facts =
            &at(0)->map->nodes[map_find(at(0)->map, at(3)->id.bytes)].facts;
        (void)snprintf(blamed, sizeof(blamed), "until node %.64s:", map_facts_host(facts));
        for (size_t entry = 0; entry < 3; entry++) {
            submit(at(entry), OVERRIDE_SET, "new");
            const char *error = finish();
            ck_assert_msg(strstr(error, blamed) != NULL, "cause %d: %s", cause, error);
        }
        files[3].busy_until_ms = 0;
        files[3].users = 1;
        restart(at(3));
        AWAIT(is_usable(at(3)));
        pass_ms(200);
        commit(at((size_t)cause % 3), OVERRIDE_SET, "new");
        ck_assert_uint_eq(member_overrides(at(0)->member)->set.count, 2);
        ck_assert(has(at(3), OVERRIDE_DELETE, long_name(0)));
        end();
    }
}
END_TEST

START_TEST(a_node_confirms_no_deletion_that_it_has_not_applied) {
    start_nodes(2, 3);
    form();
    delete_long_names(2);
    submit(at(0), OVERRIDE_DELETE, long_name(2));
    run_ms(1000, 2);
    ck_assert(has(at(0), OVERRIDE_DELETE, long_name(2)));
    run_ms(200, 3);
    ck_assert_ptr_null(user_at(at(0), long_name(2)));
    end();
}
END_TEST

START_TEST(a_user_that_changes_during_a_round_is_not_purged) {
    start_nodes(2, 3);
    form();
    start_slow_round();
    commit(at(0), OVERRIDE_SET, long_name(0));
    files[0].users = 2;
    commit(at(0), OVERRIDE_DELETE, long_name(1));
    files[2].busy_until_ms = 0;
    run_ms(200, 3);
    ck_assert(has(at(0), OVERRIDE_SET, long_name(0)));
    ck_assert(has(at(0), OVERRIDE_DELETE, long_name(1)));
    ck_assert_ptr_null(user_at(at(0), long_name(2)));
    end();
}
END_TEST

START_TEST(an_answer_counts_only_for_its_own_round) {
    start_nodes(2, 3);
    form();
    start_slow_round();
    struct member *leader = world_leader(world)->member;
    const uint64_t current = leader->deletions->round.number;
    for (uint64_t number = current - 1; number <= current; number++) {
        struct buffer answer = BUFFER_EMPTY;
        fields_put_u8(&answer, DELETIONS_ANSWER);
        fields_put_u64(&answer, number);
        fields_put_u64(&answer, 0);
        fields_put_id(&answer, &RAFT_ID_NONE);
        member_deletions_received(leader, member_node_find(leader, &at(2)->id),
                                  buffer_span(&answer));
        buffer_free(&answer);
        run_ms(200, 3);
        ck_assert(has(at(0), OVERRIDE_DELETE, long_name(0)) == (number != current));
    }
    end();
}
END_TEST

START_TEST(a_node_that_joins_before_the_purge_is_asked_too) {
    size_t joins_before = 0;
    for (uint64_t delay_ms = 0; delay_ms < 150; delay_ms += WORLD_TURN_MS) {
        start_nodes(2, 4);
        world->count = 3;
        form();
        world->count = 4;
        files[3].users = 1;
        start_slow_round();
        files[2].busy_until_ms = world->now_ms + delay_ms;
        world_meet(at(3), at(0), TICKET);
        const struct member_state *state = &world_leader(world)->member->state;
        while (state->map->nodes_count == 3) {
            turn(4);
        }
        const bool is_before = state->overrides.count != 0;
        joins_before += is_before;
        run_ms(1000, 4);
        ck_assert(!is_before || has(at(3), OVERRIDE_DELETE, long_name(0)));
        end();
    }
    ck_assert_uint_gt(joins_before, 0);
}
END_TEST

/* Checks that each deletion that the node has lost since BEFORE was cleared by every node's files.
 * Updates BEFORE, and returns the number of those deletions. */
static size_t check_purges(const struct node *node, struct overrides *before) {
    const struct overrides *now = &member_overrides(node->member)->set;
    size_t count = 0;
    if (now->version <= before->version) {
        return 0;
    }
    for (size_t i = 0; i < before->count; i++) {
        const struct override *item = &before->items[i];
        const bool is_purged = overrides_find(now, OVERRIDE_USER, item->name) == NULL;
        count += is_purged;
        for (size_t j = 0; is_purged && j < world->count; j++) {
            ck_assert_msg(files[j].cleared[item->name.bytes[0] - 'a'] >= item->version,
                          "seed %llu: purged without node %zu", (unsigned long long)world->seed, j);
        }
    }
    overrides_free(before);
    *before = overrides_copy(now);
    return count;
}

/* May make a running node change a user, get other files, read them slowly, or crash. */
static void disturb(struct node *node) {
    const uint64_t choice = world_below(world, 3000);
    const size_t user = world_below(world, LONG_NAMES);
    if (choice < 20 && !node->member->overrides->wish.is_active) {
        submit(node, choice < 2 ? OVERRIDE_SET : OVERRIDE_DELETE, long_name(user));
    } else if (choice == 20) {
        files[node->number].users = 1U << user;
    } else if (choice == 21) {
        files[node->number].busy_until_ms = world->now_ms + world_below(world, 3000);
    } else if (choice == 22 || (choice == 23 && node == world_leader(world))) {
        world_stop(node, user % 2 == 0);
        node->down_until = world->now_ms + 1 + world_below(world, 1000);
    }
}

START_TEST(no_fault_purges_a_deletion_without_every_member) {
    size_t purged = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        start_nodes(seed, 3 + seed % 3);
        form();
        world->network.keeps_order = false;
        world->network.loss = 10;
        world->network.repeat = 20;
        world->network.slow = 20;
        world->network.slow_ms = 3000;
        struct overrides latest = {.count = 0};
        for (const uint64_t until_ms = world->now_ms + LIMIT_MS; world->now_ms < until_ms;) {
            turn(world->count);
            for (size_t i = 0; i < world->count; i++) {
                if (at(i)->member != NULL) {
                    purged += check_purges(at(i), &latest);
                    disturb(at(i));
                }
            }
        }
        overrides_free(&latest);
        end();
    }
    ck_assert_uint_gt(purged, (size_t)SEEDS * LONG_NAMES_FITTING);
}
END_TEST

/* ---- briefings ---- */

/* Removes the last node, which is down, from the cluster. */
static void remove_last(void) {
    struct map_change change = {.kind = MAP_NODE_REMOVE};
    memcpy(change.node, at(world->count - 1)->id.bytes, MAP_ID_BYTES);
    world_propose(at(0), &change, 1, TICKET);
    ck_assert_str_eq(await(), "");
    pass_ms(500);
}

/* Cuts or restores the connection between two nodes. */
static void set_cut(size_t one, size_t other, bool is_cut) {
    world->network.is_cut[one][other] = is_cut;
    world->network.is_cut[other][one] = is_cut;
}

/* Runs for longer than any wait for a briefing. The node must never check a login without the
 * deletion of user "a". */
static void expect_deletion_before_logins(const struct node *node) {
    for (int i = 0; i < 2 * BRIEFING_WAIT_MS / WORLD_TURN_MS; i++) {
        turn(world->count);
        ck_assert(member_overrides(node->member)->freshness == OVERRIDES_UNCONFIRMED ||
                  has(node, OVERRIDE_DELETE, "a"));
    }
    ck_assert_int_ne(member_overrides(node->member)->freshness, OVERRIDES_UNCONFIRMED);
}

START_TEST(a_removed_node_gets_a_deletion_although_a_lagging_member_answers_first) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        start_nodes(seed, 4);
        form();
        commit(at(0), OVERRIDE_SET, "a");
        world_stop(at(3), false);
        remove_last();
        for (size_t i = 0; i < 2; i++) {
            set_cut(i, 2, true);
            set_cut(i, 3, true);
        }
        pass_ms(3000);
        commit(at(0), OVERRIDE_DELETE, "a");
        world_start(at(3));
        pass_ms(1000);
        set_cut(0, 3, false);
        set_cut(1, 3, false);
        expect_deletion_before_logins(at(3));
        restart(at(3));
        ck_assert(nodes_of(at(3)) == 1 && has(at(3), OVERRIDE_DELETE, "a"));
        end();
    }
}
END_TEST

/* Stops and removes node 3, deletes the user if any, and recovers the cluster from node 0 alone. */
static void remove_and_recover(const char *deleted) {
    world_stop(at(3), false);
    remove_last();
    if (deleted != NULL) {
        commit(at(0), OVERRIDE_DELETE, deleted);
    }
    world_stop(at(1), false);
    world_stop(at(2), false);
    restart(at(0));
    AWAIT(is_usable(at(0)));
    world->is_overridden = true;
    member_override(at(0)->member, TICKET, world_clock(at(0)));
    ck_assert_str_eq(await(), "");
}

START_TEST(a_node_that_was_removed_before_a_recovery_gets_a_deletion) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        start_nodes(seed, 4);
        form();
        if (seed % 2 == 0) {
            commit(at(0), OVERRIDE_SET, "a");
        }
        remove_and_recover("a");
        world_start(at(3));
        expect_deletion_before_logins(at(3));
        end();
    }
}
END_TEST

START_TEST(a_removed_node_that_reaches_the_recovered_cluster_late_gets_a_deletion) {
    start_nodes(1, 4);
    form();
    commit(at(0), OVERRIDE_SET, "a");
    remove_and_recover("a");
    set_cut(0, 3, true);
    world_start(at(3));
    AWAIT(is_usable(at(3)));
    set_cut(0, 3, false);
    AWAIT(has(at(3), OVERRIDE_DELETE, "a"));
    end();
}
END_TEST

START_TEST(a_node_without_a_topology_keeps_a_deletion_across_restarts) {
    for (uint64_t seed = 1; seed <= 2; seed++) {
        const bool is_briefed = seed == 1;
        start_nodes(seed, 4);
        form();
        commit(at(0), is_briefed ? OVERRIDE_SET : OVERRIDE_DELETE, "a");
        remove_and_recover(is_briefed ? "a" : NULL);
        for (int i = 0; i < 3; i++) {
            world_start(at(3));
            expect_deletion_before_logins(at(3));
            ck_assert_ptr_null(at(3)->member->state.map);
            world_stop(at(3), true);
        }
        end();
    }
}
END_TEST

START_TEST(a_node_that_restarts_without_a_topology_ignores_a_lagging_member) {
    start_nodes(1, 4);
    form();
    commit(at(0), OVERRIDE_SET, "a");
    remove_and_recover(NULL);
    world_start(at(1));
    world_start(at(2));
    pass_ms(5000);
    set_cut(0, 2, true);
    set_cut(1, 2, true);
    pass_ms(3000);
    commit(at(0), OVERRIDE_DELETE, "a");
    world_start(at(3));
    expect_deletion_before_logins(at(3));
    world_stop(at(3), false);
    set_cut(0, 3, true);
    set_cut(1, 3, true);
    world_start(at(3));
    world_meet(at(3), at(2), TICKET);
    expect_deletion_before_logins(at(3));
    ck_assert(at(3)->member->overrides->briefing.has_answer && has(at(2), OVERRIDE_SET, "a"));
    end();
}
END_TEST

START_TEST(a_node_that_cannot_reopen_its_raft_log_ignores_an_older_briefing) {
    start_nodes(1, 3);
    form();
    commit(at(0), OVERRIDE_SET, "a");
    struct buffer older = BUFFER_EMPTY;
    member_briefing_write(at(1)->member, &older);
    commit(at(0), OVERRIDE_DELETE, "a");
    /* A failed member_group_enter() leaves this state. */
    member_group_leave(at(2)->member);
    member_state_free(&at(2)->member->state);
    member_briefing_take(at(2)->member, buffer_span(&older));
    ck_assert(has(at(2), OVERRIDE_DELETE, "a"));
    buffer_free(&older);
    end();
}
END_TEST

START_TEST(a_node_that_restarts_without_a_topology_or_overrides_gets_a_deletion) {
    start_nodes(1, 4);
    form();
    remove_and_recover(NULL);
    world_start(at(3));
    AWAIT(at(3)->member->state.map == NULL);
    pass_ms(1000);
    world_stop(at(3), false);
    commit(at(0), OVERRIDE_DELETE, "a");
    world_start(at(3));
    world_meet(at(3), at(0), TICKET);
    expect_deletion_before_logins(at(3));
    ck_assert_ptr_null(at(3)->member->state.map);
    end();
}
END_TEST

START_TEST(a_removed_node_hides_only_the_reset_users_that_the_members_lack) {
    static const char *const names[] = {"default", "gone"};
    start_nodes(2, 4);
    form();
    struct users users;
    users_init(&users);
    for (size_t i = 0; i < 3; i++) {
        member_set_profile(at(i)->member, profile_new(&users, span_of_string("")));
        commit(at(0), OVERRIDE_SET, names[i % 2]);
    }
    users_free(&users);
    world_stop(at(3), false);
    remove_last();
    commit(at(0), OVERRIDE_RESET, "default");
    commit(at(0), OVERRIDE_RESET, "gone");
    world_start(at(3));
    AWAIT(nodes_of(at(3)) == 1);
    ck_assert(user_at(at(3), "default") == NULL && has(at(3), OVERRIDE_DELETE, "gone"));
    end();
}
END_TEST

/* Replaces the disk of a stopped node with a copy of another node's cluster files. */
static void copy_disk(const struct node *source, struct node *target) {
    static const char *const names[] = {MEMBER_FILE_NAME, RAFT_STORE_NAME};
    world_wipe(target);
    target->has_own_history = true;
    for (size_t i = 0; i < UNIT_COUNT(names); i++) {
        int error = 0;
        struct buffer bytes = BUFFER_EMPTY;
        struct disk_file *file = source->disk.open(source->disk.context, names[i], false, &error);
        const size_t size = (size_t)source->disk.size(file);
        source->disk.read(file, buffer_reserve(&bytes, size), size, 0);
        source->disk.close(file);
        file = target->disk.open(target->disk.context, names[i], true, &error);
        target->disk.write(file, &(struct iovec){bytes.bytes, size}, 1, 0);
        target->disk.close(file);
        buffer_free(&bytes);
    }
}

START_TEST(a_cloned_or_restored_node_checks_logins_against_the_current_users) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        start_nodes(seed, 3);
        world_stop(at(2), false);
        world->count = 2;
        meet_all();
        ck_assert_str_eq(give_slot(at(0), 0), "");
        pass_ms(1000);
        struct node *voter = world_leader(world);
        commit(voter, OVERRIDE_SET, "a");
        copy_disk(voter, at(2));
        commit(voter, OVERRIDE_DELETE, "a");
        commit(voter, OVERRIDE_SET, "admin");
        struct node *fenced = seed % 2 == 0 ? voter : at(2);
        if (fenced == voter) {
            world_stop(voter, false);
            copy_disk(at(2), voter);
        } else {
            world->count = 3;
        }
        world_start(fenced);
        expect_deletion_before_logins(fenced);
        ck_assert(!is_usable(fenced) && has(fenced, OVERRIDE_SET, "admin"));
        end();
    }
}
END_TEST

/* Deletes user "a" without nodes 3 and 4, and then leaves only those and node 2, with no leader.
 * Node 3 is down, and node 4 is cut off. */
static void lose_leader_after_deletion(uint64_t seed) {
    start_nodes(seed, 5);
    form();
    commit(at(0), OVERRIDE_SET, "a");
    world_stop(at(3), false);
    pass_ms(8000);
    for (size_t i = 0; i < 4; i++) {
        set_cut(i, 4, true);
    }
    pass_ms(8000);
    commit(at(0), OVERRIDE_DELETE, "a");
    world_stop(at(0), true);
    world_stop(at(1), true);
}

START_TEST(a_deletion_spreads_without_a_leader_and_survives_a_restart_and_a_recovery) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        lose_leader_after_deletion(seed);
        if (seed % 2 == 0) {
            restart(at(2));
        }
        world_start(at(3));
        expect_deletion_before_logins(at(3));
        world_stop(at(2), true);
        world_stop(at(3), true);
        world_start(at(3));
        expect_deletion_before_logins(at(3));
        ck_assert(is_usable(at(3)) && has(at(4), OVERRIDE_SET, "a"));
        set_cut(3, 4, false);
        AWAIT(has(at(4), OVERRIDE_DELETE, "a"));
        ck_assert_ptr_null(world_leader(world));
        world->is_overridden = true;
        member_override(at(4)->member, TICKET, world_clock(at(4)));
        ck_assert_str_eq(await(), "");
        expect_deletion_before_logins(at(4));
        commit(at(4), OVERRIDE_SET, "a");
        AWAIT(has(at(3), OVERRIDE_SET, "a"));
        end();
    }
}
END_TEST

START_TEST(a_node_with_a_hung_disk_gets_a_deletion) {
    start_nodes(2, 4);
    form();
    at(3)->disk_latency_ms = UINT64_MAX;
    commit(at(0), OVERRIDE_DELETE, "a");
    AWAIT(has(at(3), OVERRIDE_DELETE, "a"));
    end();
}
END_TEST

START_TEST(a_read_that_began_before_a_briefing_does_not_undo_it) {
    start_nodes(2, 4);
    form();
    commit(at(0), OVERRIDE_SET, "a");
    struct node *late = world_leader(world) == at(3) ? at(2) : at(3);
    /* The briefing has a deletion that the leader commits only after it has answered the read. */
    struct overrides newer = overrides_copy(&member_overrides(late->member)->set);
    newer.items[0].action = OVERRIDE_DELETE;
    newer.items[0].version = ++newer.version;
    restart(late);
    AWAIT(late->member->overrides->read_due_ms != 0);
    ck_assert(!is_usable(late));
    member_overrides_recall(late->member, &newer);
    overrides_free(&newer);
    for (const uint64_t due_ms = late->member->overrides->read_due_ms;
         late->member->overrides->read_due_ms == due_ms; turn(world->count)) {
        ck_assert(has(late, OVERRIDE_DELETE, "a"));
    }
    AWAIT(is_usable(late));
    end();
}
END_TEST

/* ---- two sites, and salvage ---- */

#define STANDBY 3

/* Forms one shard of three home nodes and a standby node. */
static void form_sites(uint64_t seed) {
    start_nodes(seed, STANDBY + 1);
    world_stop(at(STANDBY), false);
    world_wipe(at(STANDBY));
    memcpy(at(STANDBY)->site, "west", sizeof("west"));
    world_start(at(STANDBY));
    ck_assert_str_eq(give_slot(at(0), 1), "");
    form();
    for (size_t i = 1; i <= STANDBY; i++) {
        replicate(at(i), at(0));
    }
    pass_ms(1000);
}

START_TEST(a_change_of_users_waits_for_the_standby_site_and_reports_a_timeout) {
    form_sites(2);
    submit(at(0), OVERRIDE_DELETE, "a");
    run_ms(MEMBER_NODE_TIMEOUT_MS / 2, STANDBY);
    ck_assert(!world->answers[TICKET].is_there);
    ck_assert_str_eq(await(), "");
    ck_assert_ptr_nonnull(strstr(at(0)->warning, "has not reached 1 of 4 nodes"));
    end();
}
END_TEST

/* Changes users while the last node is down, and then continues with only that node. Node 2 misses
 * the last of these changes. */
static void lose_changes(bool has_sites) {
    commit(at(0), OVERRIDE_SET, "deleted");
    commit(at(0), OVERRIDE_SET, "reset");
    commit(at(0), OVERRIDE_DELETE, "restored");
    commit(at(0), OVERRIDE_SET, "withdrawn");
    world_stop(at(STANDBY), false);
    pass_ms(5000);
    commit(at(0), OVERRIDE_SET, "withdrawn");
    commit(at(0), OVERRIDE_SET, "deleted");
    commit(at(0), OVERRIDE_SET, "created");
    commit(at(0), OVERRIDE_SET, "temporary");
    commit(at(0), OVERRIDE_DELETE, "reinstated");
    commit(at(0), OVERRIDE_SET, "revoked");
    commit(at(0), OVERRIDE_DELETE, "renewed");
    world_stop(at(2), false);
    commit(at(0), OVERRIDE_DELETE, "deleted");
    commit(at(0), OVERRIDE_RESET, "reset");
    world_stop(at(0), true);
    world_stop(at(1), true);
    world->is_overridden = true;
    world->is_split = true;
    world_start(at(STANDBY));
    pass_ms(3000);
    if (has_sites) {
        member_promote_site(at(STANDBY)->member, TICKET, true, world_clock(at(STANDBY)));
    } else {
        member_override(at(STANDBY)->member, TICKET, world_clock(at(STANDBY)));
    }
    ck_assert_str_eq(await(), "");
    commit(at(STANDBY), OVERRIDE_SET, "renewed");
    commit(at(STANDBY), OVERRIDE_DELETE, "revoked");
    commit(at(STANDBY), OVERRIDE_RESET, "restored");
    commit(at(STANDBY), OVERRIDE_RESET, "withdrawn");
}

/* Starts a node of the old group. It loses power soon after it has discarded its Raft log. */
static void return_with_crash(struct node *node) {
    world_start(node);
    AWAIT(raft_id_equal(&node->member->file.group, &at(STANDBY)->member->file.group));
    pass_ms(world_below(world, 3) * world_below(world, 100));
    world_stop(node, true);
    world_start(node);
    run_ms(3000, world->count);
    ck_assert(is_usable(node) && node->member->overrides->salvage.set.version == 0);
}

START_TEST(changes_of_users_that_missed_a_promotion_or_recovery_apply_once_unless_superseded) {
    for (uint64_t seed = 1; seed <= 2 * (uint64_t)SEEDS; seed++) {
        if (seed % 2 == 0) {
            form_sites(seed);
        } else {
            start_nodes(seed, STANDBY + 1);
            form();
        }
        lose_changes(seed % 2 == 0);
        return_with_crash(at(seed % 3));
        ck_assert(has(at(STANDBY), OVERRIDE_SET, "temporary"));
        commit(at(STANDBY), OVERRIDE_RESET, "temporary");
        commit(at(STANDBY), OVERRIDE_RESET, "reinstated");
        return_with_crash(at((seed + 1) % 3));
        return_with_crash(at((seed + 2) % 3));
        for (size_t i = 0; i < world->count; i++) {
            ck_assert(has(at(i), OVERRIDE_DELETE, "deleted") &&
                      has(at(i), OVERRIDE_SET, "created"));
            ck_assert(has(at(i), OVERRIDE_DELETE, "revoked") &&
                      has(at(i), OVERRIDE_SET, "renewed"));
            ck_assert_uint_eq(member_overrides(at(i)->member)->set.count, 4);
            ck_assert(overrides_find(&member_overrides(at(i)->member)->lost, OVERRIDE_USER,
                                     span_of_string("renewed")) == NULL);
        }
        end();
    }
}
END_TEST

/* Checks that the node puts the changes of lose_changes() into effect, unless superseded. */
static void expect_lost_changes(const struct node *node) {
    static const struct {
        const char *name;
        enum override_action action;
    } users[] = {{"deleted", OVERRIDE_DELETE}, {"reinstated", OVERRIDE_DELETE},
                 {"created", OVERRIDE_SET},    {"reset", OVERRIDE_RESET},
                 {"renewed", OVERRIDE_SET},    {"revoked", OVERRIDE_DELETE},
                 {"restored", OVERRIDE_RESET}, {"withdrawn", OVERRIDE_RESET}};
    struct overrides set = member_salvage_preview(node->member);
    ck_assert_uint_eq(set.version, member_overrides(node->member)->set.version);
    for (size_t i = 0; i < UNIT_COUNT(users); i++) {
        const struct override *stored = user_at(node, users[i].name);
        const struct override *item =
            overrides_find(&set, OVERRIDE_USER, span_of_string(users[i].name));
        ck_assert_int_eq(item == NULL ? OVERRIDE_RESET : item->action, users[i].action);
        ck_assert(item == NULL || item->version == (stored == NULL ? 0 : stored->version));
    }
    overrides_free(&set);
}

START_TEST(a_returning_node_keeps_its_revocations_until_they_are_salvaged) {
    form_sites(2);
    lose_changes(true);
    world_start(at(0));
    AWAIT(at(0)->member->overrides->salvage.set.version != 0);
    at(0)->member->overrides->salvage.offer_due_ms = UINT64_MAX;
    run_ms(3000, world->count);
    ck_assert(is_usable(at(0)) && has(at(STANDBY), OVERRIDE_SET, "deleted"));
    expect_lost_changes(at(0));

    set_cut(0, STANDBY, true);
    restart(at(0));
    AWAIT(is_usable(at(0)));
    expect_lost_changes(at(0));

    set_cut(0, STANDBY, false);
    AWAIT(has(at(0), OVERRIDE_DELETE, "deleted"));
    expect_lost_changes(at(0));
    commit(at(0), OVERRIDE_RESET, "reinstated");
    struct overrides set = member_salvage_preview(at(0)->member);
    ck_assert_ptr_null(overrides_find(&set, OVERRIDE_USER, span_of_string("reinstated")));
    overrides_free(&set);
    end();
}
END_TEST

/* Returns the action that the node puts into effect for this user. */
static enum override_action action_in_effect(const struct node *node, const char *name) {
    struct overrides set = member_salvage_preview(node->member);
    const struct override *item = overrides_find(&set, OVERRIDE_USER, span_of_string(name));
    const enum override_action action = item == NULL ? OVERRIDE_RESET : item->action;
    overrides_free(&set);
    return action;
}

/* Node 2 has rejoined, and is the only member that node 0 reaches. Neither reaches the leader. */
START_TEST(a_briefing_from_the_new_group_keeps_the_revocations_of_a_returning_node) {
    start_nodes(1, STANDBY + 1);
    form();
    lose_changes(false);
    return_with_crash(at(2));
    world_stop(at(STANDBY), false);
    for (int i = 0; i < 2; i++) {
        world_start(at(0));
        run_ms(3 * (uint64_t)BRIEFING_WAIT_MS, world->count);
        ck_assert(at(0)->member->state.map == NULL && has(at(0), OVERRIDE_DELETE, "revoked"));
        ck_assert_int_eq(action_in_effect(at(0), "deleted"), OVERRIDE_DELETE);
        ck_assert_int_eq(action_in_effect(at(0), "reset"), OVERRIDE_RESET);
        ck_assert_int_eq(action_in_effect(at(0), "revoked"), OVERRIDE_DELETE);
        ck_assert_int_eq(action_in_effect(at(0), "renewed"), OVERRIDE_SET);
        world_stop(at(0), false);
    }
    end();
}
END_TEST

/* Stops all nodes, and continues with only this one in a new group. */
static void recover_from(struct node *node) {
    for (size_t i = 0; i < world->count; i++) {
        world_stop(at(i), false);
    }
    world->is_overridden = true;
    world_start(node);
    pass_ms(3000);
    member_override(node->member, TICKET, world_clock(node));
    ck_assert_str_eq(await(), "");
}

START_TEST(a_returning_node_keeps_a_deletion_that_it_has_only_from_a_briefing) {
    start_nodes(1, 4);
    form();
    commit(at(0), OVERRIDE_SET, "a");
    world_stop(at(3), false);
    pass_ms(5000);
    world_stop(at(2), false);
    commit(at(0), OVERRIDE_DELETE, "a");
    world_stop(at(0), false);
    restart(at(1));
    world_start(at(3));
    pass_ms(5000);
    ck_assert_uint_lt(at(3)->member->state.overrides.version, user_at(at(3), "a")->version);
    recover_from(at(2));
    world_start(at(3));
    for (int i = 0; i < 2 * BRIEFING_WAIT_MS / WORLD_TURN_MS; i++) {
        turn(world->count);
        ck_assert_int_eq(action_in_effect(at(3), "a"), OVERRIDE_DELETE);
    }
    ck_assert(has(at(2), OVERRIDE_DELETE, "a"));
    end();
}
END_TEST

START_TEST(a_removed_node_gets_a_deletion_whose_version_is_not_higher_after_a_recovery) {
    for (uint64_t seed = 1; seed <= 4; seed++) {
        const bool is_late = seed > 2;
        start_nodes(seed, 4);
        form();
        world_stop(at(3), false);
        remove_last();
        recover_from(at(0));
        commit(at(0), OVERRIDE_DELETE, "a");
        set_cut(0, 3, is_late);
        world_start(at(3));
        /* Stands for a change of the old group that the recovery has lost. */
        struct override user = {.subject = OVERRIDE_USER,
                                .action = OVERRIDE_SET,
                                .version = 1 + seed % 2,
                                .name = span_of_string("a"),
                                .value = span_of_string("")};
        struct overrides lost = {.version = user.version};
        overrides_add(&lost, &user);
        member_overrides_recall(at(3)->member, &lost);
        overrides_free(&lost);
        if (is_late) {
            AWAIT(is_usable(at(3)));
            set_cut(0, 3, false);
            AWAIT(has(at(3), OVERRIDE_DELETE, "a"));
        }
        expect_deletion_before_logins(at(3));
        restart(at(3));
        expect_deletion_before_logins(at(3));
        end();
    }
}
END_TEST

START_TEST(changes_of_users_that_missed_two_recoveries_apply_unless_superseded) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        start_nodes(seed, NODES_MAX);
        form();
        for (size_t i = 3; i < NODES_MAX; i++) {
            world_stop(at(i), false);
            pass_ms(8000);
        }
        commit(at(0), OVERRIDE_DELETE, "deleted");
        commit(at(0), OVERRIDE_DELETE, "renewed");
        commit(at(0), OVERRIDE_SET, "created");
        commit(at(0), OVERRIDE_SET, "revoked");
        commit(at(0), OVERRIDE_SET, "withdrawn");
        recover_from(at(4));
        world_start(at(5));
        world_start(at(6));
        AWAIT(world_status(at(4)).voters == 3);
        world_start(at(3));
        run_ms(3000, world->count);
        commit(at(4), OVERRIDE_SET, "renewed");
        commit(at(4), OVERRIDE_SET, "withdrawn");
        commit(at(4), OVERRIDE_RESET, "withdrawn");
        world_stop(at(3), false);
        commit(at(4), OVERRIDE_DELETE, "revoked");
        recover_from(at(3));
        return_with_crash(at(seed % 2 == 0 ? 0 : 4));
        return_with_crash(at(seed % 2 == 0 ? 4 : 0));
        return_with_crash(at(1));
        ck_assert(has(at(3), OVERRIDE_DELETE, "deleted") && has(at(3), OVERRIDE_DELETE, "revoked"));
        ck_assert(has(at(3), OVERRIDE_SET, "renewed") && has(at(3), OVERRIDE_SET, "created"));
        ck_assert_ptr_null(user_at(at(3), "withdrawn"));
        end();
    }
}
END_TEST

/* Continues with nodes 3 to 6 in a new group, and then stops node 3. */
static void form_second_group(void) {
    recover_from(at(4));
    world_start(at(5));
    world_start(at(6));
    AWAIT(world_status(at(4)).voters == 3);
    world_start(at(3));
    run_ms(3000, world->count);
    world_stop(at(3), false);
}

/* Whether the node lists a change of this user as lost. */
static bool lists_lost(const struct node *node, const char *name) {
    return overrides_find(&member_overrides(node->member)->lost, OVERRIDE_USER,
                          span_of_string(name)) != NULL;
}

/* Loses changes in each of two recoveries. Node 0 has those of the first group, and node 4 those of
 * the second. With SALVAGES, the second group has salvaged all but the last changes of the
 * first. */
static void lose_changes_twice(uint64_t seed, bool salvages) {
    start_nodes(seed, NODES_MAX);
    form();
    commit(at(0), OVERRIDE_SET, "reset");
    commit(at(0), OVERRIDE_SET, "disabled");
    for (size_t i = 3; i < NODES_MAX; i++) {
        world_stop(at(i), false);
        pass_ms(8000);
    }
    commit(at(0), OVERRIDE_SET, "reset");
    commit(at(0), OVERRIDE_RESET, "disabled");
    commit(at(0), OVERRIDE_SET, "created");
    commit(at(0), OVERRIDE_SET, "deleted");
    commit(at(0), OVERRIDE_SET, "temporary");
    world_stop(at(2), false);
    commit(at(0), OVERRIDE_DELETE, "deleted");
    commit(at(0), OVERRIDE_RESET, "temporary");
    form_second_group();
    if (salvages) {
        world_start(at(2));
        AWAIT(has(at(4), OVERRIDE_SET, "deleted"));
    }
    commit(at(4), OVERRIDE_RESET, "reset");
    commit(at(4), OVERRIDE_SET, "disabled");
    recover_from(at(3));
}

START_TEST(the_last_change_that_two_recoveries_lost_prevails_or_is_reported) {
    for (uint64_t seed = 1; seed <= 4; seed++) {
        lose_changes_twice(seed, seed > 2);
        if (seed % 2 == 0) {
            return_with_crash(at(0));
            world_start(at(4));
            AWAIT(strstr(at(4)->warning, "'reset' was changed") != NULL);
            run_ms(3000, world->count);
            ck_assert(has(at(3), OVERRIDE_SET, "reset"));
        } else {
            return_with_crash(at(4));
            ck_assert(lists_lost(at(4), "created") == (seed > 2));
            return_with_crash(at(0));
            ck_assert(user_at(at(3), "reset") == NULL && lists_lost(at(0), "reset"));
        }
        ck_assert(has(at(3), OVERRIDE_SET, "created") && has(at(3), OVERRIDE_SET, "disabled"));
        ck_assert(has(at(3), OVERRIDE_DELETE, "deleted"));
        ck_assert_ptr_null(user_at(at(3), "temporary"));
        end();
    }
}
END_TEST

/* Loses a change of alice that nodes 0 to 2 have, and a later change that node 2 lacks. The second
 * group then resets other users until its filter has a false positive for alice. */
static void lose_change_of_alice(uint64_t seed) {
    start_nodes(seed, NODES_MAX);
    form();
    for (size_t i = 3; i < NODES_MAX; i++) {
        world_stop(at(i), false);
        pass_ms(8000);
    }
    commit(at(0), OVERRIDE_SET, "alice");
    world_stop(at(2), false);
    commit(at(0), OVERRIDE_DELETE, "deleted");
    form_second_group();
    for (int i = 0; !seems_reset(at(4), "alice"); i++) {
        char name[16];
        snprintf(name, sizeof(name), "%d", i);
        commit(at(4), OVERRIDE_SET, name);
        commit(at(4), OVERRIDE_RESET, name);
    }
}

START_TEST(a_false_positive_in_the_resets_of_a_returning_node_changes_no_user) {
    for (uint64_t seed = 1; seed <= 2; seed++) {
        lose_change_of_alice(seed);
        recover_from(at(3));
        return_with_crash(at(seed == 1 ? 0 : 4));
        return_with_crash(at(seed == 1 ? 4 : 0));
        ck_assert(has(at(3), OVERRIDE_SET, "alice"));
        end();
    }
}
END_TEST

START_TEST(a_change_that_the_second_group_skipped_applies_in_the_third) {
    for (uint64_t seed = 1; seed <= 2; seed++) {
        lose_change_of_alice(seed);
        world_start(at(0));
        AWAIT(lists_lost(at(0), "alice") && has(at(4), OVERRIDE_DELETE, "deleted"));
        recover_from(at(3));
        return_with_crash(at(seed == 1 ? 2 : 4));
        return_with_crash(at(seed == 1 ? 4 : 2));
        ck_assert(has(at(3), OVERRIDE_SET, "alice") && has(at(3), OVERRIDE_DELETE, "deleted"));
        end();
    }
}
END_TEST

START_TEST(a_missed_change_that_needs_no_space_applies_to_full_overrides) {
    start_nodes(2, STANDBY + 1);
    form();
    commit(at(0), OVERRIDE_SET, "deleted");
    commit(at(0), OVERRIDE_SET, "rotated");
    const uint64_t version = user_at(at(0), "rotated")->version;
    world_stop(at(STANDBY), false);
    pass_ms(5000);
    commit(at(0), OVERRIDE_DELETE, "deleted");
    commit(at(0), OVERRIDE_SET, "rotated");
    commit(at(0), OVERRIDE_DELETE, long_name(LONG_NAMES - 1));
    commit(at(0), OVERRIDE_DELETE, long_name(LONG_NAMES - 2));
    recover_from(at(STANDBY));
    for (size_t user = 0; user < LONG_NAMES_FITTING - 1; user++) {
        commit(at(STANDBY), OVERRIDE_SET, long_name(user));
    }
    world_start(at(0));
    AWAIT(has(at(STANDBY), OVERRIDE_DELETE, "deleted"));
    run_ms(3000, world->count);
    ck_assert_uint_gt(user_at(at(0), "rotated")->version, version);
    ck_assert_uint_eq(member_overrides(at(0)->member)->lost.count, 2);
    commit(at(STANDBY), OVERRIDE_RESET, long_name(0));
    commit(at(STANDBY), OVERRIDE_RESET, long_name(1));
    AWAIT(has(at(STANDBY), OVERRIDE_DELETE, long_name(LONG_NAMES - 1)));
    end();
}
END_TEST

START_TEST(a_missed_change_that_does_not_fit_is_listed_until_there_is_space) {
    form_sites(2);
    lose_changes(true);
    for (size_t user = 0, length = LONG_NAME_BYTES; length > 0; user++) {
        submit(at(STANDBY), OVERRIDE_SET, long_name(user) + LONG_NAME_BYTES - length);
        length /= finish()[0] == 0 ? 1 : 2;
    }
    world_start(at(0));
    AWAIT(lists_lost(at(0), "created"));
    run_ms(3000, world->count);
    const struct overrides *lost = &member_overrides(at(0)->member)->lost;
    ck_assert(has(at(0), OVERRIDE_DELETE, "deleted"));
    ck_assert(overrides_find(lost, OVERRIDE_USER, span_of_string("created")) != NULL);
    ck_assert_uint_eq(lost->count, 3);

    /* Neither futile retries nor a node with older changes write anything. */
    const uint64_t version = member_overrides(at(0)->member)->set.version;
    return_with_crash(at(2));
    ck_assert_uint_eq(member_overrides(at(0)->member)->set.version, version);

    world_stop(at(0), true);
    commit(at(STANDBY), OVERRIDE_DELETE, "temporary");
    commit(at(STANDBY), OVERRIDE_RESET, "reinstated");
    commit(at(STANDBY), OVERRIDE_RESET, long_name(0));
    return_with_crash(at(0));
    ck_assert(has(at(0), OVERRIDE_SET, "created") && !lists_lost(at(0), "created"));
    ck_assert(has(at(0), OVERRIDE_DELETE, "deleted") && has(at(0), OVERRIDE_DELETE, "temporary"));
    ck_assert(user_at(at(0), "reinstated") == NULL && user_at(at(0), "withdrawn") == NULL);
    end();
}
END_TEST

START_TEST(a_salvaged_user_stays_replaceable_after_an_entry_with_only_deletions) {
    start_nodes(2, STANDBY + 1);
    form();
    world_stop(at(STANDBY), false);
    pass_ms(5000);
    commit(at(0), OVERRIDE_SET, "rotated");
    world_stop(at(2), false);
    commit(at(0), OVERRIDE_SET, "rotated");
    commit(at(0), OVERRIDE_DELETE, long_name(LONG_NAMES - 1));
    recover_from(at(STANDBY));
    return_with_crash(at(2));
    const uint64_t version = user_at(at(STANDBY), "rotated")->version;
    /* The deletion needs the reserve, which an entry that sets a user cannot use. */
    for (size_t user = 0; user < LONG_NAMES_FITTING - 1; user++) {
        commit(at(STANDBY), OVERRIDE_SET, long_name(user));
    }
    return_with_crash(at(0));
    ck_assert_uint_gt(user_at(at(STANDBY), "rotated")->version, version);
    end();
}
END_TEST

START_TEST(a_retry_creates_no_override_of_the_default_user) {
    start_nodes(2, STANDBY + 1);
    form();
    world_stop(at(STANDBY), false);
    pass_ms(5000);
    commit(at(0), OVERRIDE_SET, USER_DEFAULT_NAME);
    commit(at(0), OVERRIDE_SET, long_name(LONG_NAMES - 1));
    recover_from(at(STANDBY));
    for (size_t user = 0; user < LONG_NAMES_FITTING - 1; user++) {
        commit(at(STANDBY), OVERRIDE_SET, long_name(user));
    }
    world_start(at(0));
    AWAIT(lists_lost(at(0), USER_DEFAULT_NAME));
    commit(at(STANDBY), OVERRIDE_RESET, long_name(0));
    run_ms(3000, world->count);
    ck_assert(has(at(0), OVERRIDE_SET, long_name(LONG_NAMES - 1)));
    ck_assert(user_at(at(0), USER_DEFAULT_NAME) == NULL && lists_lost(at(0), USER_DEFAULT_NAME));
    end();
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_change_is_answered_once_every_running_node_has_applied_it,
        a_node_without_a_leader_uses_its_stored_overrides_and_keeps_them_in_a_recovery,
        an_acknowledged_deletion_survives_a_power_loss_and_a_recovery,
        merging_clusters_unite_their_overrides_and_a_deletion_wins,
        only_the_side_with_slots_keeps_its_overrides_whichever_absorbs_the_other,
        a_node_that_leaves_keeps_the_overrides_but_does_not_bring_them_back,
        a_node_that_missed_compacted_entries_gets_the_overrides_from_a_snapshot,
        no_node_accepts_logins_without_an_acknowledged_deletion,
        deletions_are_purged_only_when_they_take_much_space_and_no_node_needs_them,
        a_full_set_accepts_a_change_as_soon_as_the_last_member_confirms,
        a_node_confirms_no_deletion_that_it_has_not_applied,
        a_user_that_changes_during_a_round_is_not_purged,
        an_answer_counts_only_for_its_own_round,
        a_node_that_joins_before_the_purge_is_asked_too,
        no_fault_purges_a_deletion_without_every_member,
        a_removed_node_gets_a_deletion_although_a_lagging_member_answers_first,
        a_node_that_was_removed_before_a_recovery_gets_a_deletion,
        a_removed_node_that_reaches_the_recovered_cluster_late_gets_a_deletion,
        a_node_without_a_topology_keeps_a_deletion_across_restarts,
        a_node_that_restarts_without_a_topology_or_overrides_gets_a_deletion,
        a_node_that_restarts_without_a_topology_ignores_a_lagging_member,
        a_node_that_cannot_reopen_its_raft_log_ignores_an_older_briefing,
        a_removed_node_gets_a_deletion_whose_version_is_not_higher_after_a_recovery,
        a_removed_node_hides_only_the_reset_users_that_the_members_lack,
        a_cloned_or_restored_node_checks_logins_against_the_current_users,
        a_deletion_spreads_without_a_leader_and_survives_a_restart_and_a_recovery,
        a_node_with_a_hung_disk_gets_a_deletion,
        a_read_that_began_before_a_briefing_does_not_undo_it,
        a_change_of_users_waits_for_the_standby_site_and_reports_a_timeout,
        changes_of_users_that_missed_a_promotion_or_recovery_apply_once_unless_superseded,
        a_returning_node_keeps_its_revocations_until_they_are_salvaged,
        a_briefing_from_the_new_group_keeps_the_revocations_of_a_returning_node,
        a_returning_node_keeps_a_deletion_that_it_has_only_from_a_briefing,
        changes_of_users_that_missed_two_recoveries_apply_unless_superseded,
        the_last_change_that_two_recoveries_lost_prevails_or_is_reported,
        a_false_positive_in_the_resets_of_a_returning_node_changes_no_user,
        a_change_that_the_second_group_skipped_applies_in_the_third,
        a_missed_change_that_needs_no_space_applies_to_full_overrides,
        a_missed_change_that_does_not_fit_is_listed_until_there_is_space,
        a_salvaged_user_stays_replaceable_after_an_entry_with_only_deletions,
        a_retry_creates_no_override_of_the_default_user,
    };
    return unit_run(unit_suite("member_overrides", tests, UNIT_COUNT(tests)));
}
