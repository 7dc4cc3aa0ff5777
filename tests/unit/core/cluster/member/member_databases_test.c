#include "core/store/features.h"
#include "tests/unit/core/cluster/member/members.h"

#define MEMBERS 3
#define FILLED 6

/* Forms one shard that owns the anchor. Node 0 is its primary. */
static void form_anchor_shard(void) {
    world = world_new(2, MEMBERS);
    world->network.keeps_order = true;
    world->quorum = 1;
    world->voters = MEMBERS;
    for (size_t i = 0; i < MEMBERS; i++) {
        world_start(&world->nodes[i]);
    }
    meet_all();
    ck_assert_str_eq(give_slot(&world->nodes[0], SLOT_ANCHOR), "");
    for (size_t i = 1; i < MEMBERS; i++) {
        replicate(&world->nodes[i], &world->nodes[0]);
        AWAIT(in_sync(&world->nodes[i], &world->nodes[i]));
    }
    AWAIT(world_status(&world->nodes[0]).voters == MEMBERS);
}

/* Lets the time pass, while the node tells what its whole databases need. */
static void tell_for(const struct node *node, uint32_t filled, uint64_t ms) {
    for (const uint64_t until = world->now_ms + ms; world->now_ms < until;) {
        member_databases_tell(node->member, filled, world_clock(node));
        world_turn(world);
    }
}

START_TEST(the_map_is_anchored_while_the_primary_has_keys_and_for_a_while_longer) {
    form_anchor_shard();
    const struct node *primary = &world->nodes[0];
    const struct node *replica = &world->nodes[1];
    tell_for(replica, FILLED, 1000);
    ck_assert(!replica->map->is_anchored);
    tell_for(primary, FILLED, 1000);
    ck_assert(replica->map->is_anchored);
    tell_for(replica, 0, 2 * MEMBER_ANCHOR_IDLE_MS);
    tell_for(primary, FILLED + 1, 1000);
    ck_assert_uint_eq(replica->map->used_databases, FILLED + 1);
    const uint64_t index = replica->map->index;
    for (int i = 0; i < 3; i++) {
        tell_for(primary, 0, MEMBER_ANCHOR_IDLE_MS / 2);
        tell_for(primary, FILLED, 100);
    }
    ck_assert_uint_eq(replica->map->index, index);
    tell_for(primary, 0, MEMBER_ANCHOR_IDLE_MS + 1000);
    ck_assert(!replica->map->is_anchored);
    end();
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_map_is_anchored_while_the_primary_has_keys_and_for_a_while_longer,
    };
    return unit_run(unit_suite("member_databases", tests, UNIT_COUNT(tests)));
}
