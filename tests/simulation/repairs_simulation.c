/* Automatic repairs must not leave a cluster weaker than it was. The clusters have cluster-peers,
 * three zones and three copies of each shard, and some have a spare.
 *
 *  1. A stand-in is released only as a replica outside the in-sync set. Its shard keeps three
 *     in-sync copies, and the next failover needs no additional report.
 *  2. After the missing member has returned, the stand-in is a spare again, and the cluster
 *     survives the loss of any zone. Restarts, failovers and lost disks do not prevent that.
 *  3. A stand-in stays while it is the primary, while its shard is not calm, and if it has
 *     replaced a removed member.
 *  4. With write-quorum 2, three nodes keep three voters. Any two of them resume service, and the
 *     last one can be recovered.
 *  5. With write-quorum 1, and after a removal, the voters shrink to one.
 *
 * The world also checks leases and acknowledged writes (cluster_world.h).
 *
 * repairs_simulation [--seed N] [--seeds COUNT]
 */
#include "core/cluster/map/map_sites.h"
#include "core/cluster/member/safety/member_stop.h"
#include "core/store/features.h"
#include "tests/simulation/cluster_distance.h"
#include "tests/simulation/seeds.h"

#include <stdio.h>

#define NODES_MAX 7
#define COPIES 3 /* also the number of zones */
#define WAIT_MS_MAX 150000
#define QUIET_MS 70000 /* longer than the delay of a release */
#define VOTES_MS 20000 /* longer than any change of the voters takes */
#define SHUTDOWN_MS 10000
#define TICKET 1

struct run {
    struct world *world;
    struct map *map; /* the newest topology that any node has published; borrowed */
    char texts[NODES_MAX][32];
    char *list[NODES_MAX];
    size_t releases;
};

/* ---- observing ---- */

static uint16_t place_of(const struct run *run, const struct node *node) {
    return map_find(run->map, node->id.bytes);
}

static const struct map_node *row_of(const struct run *run, const struct node *node) {
    static const struct map_node unknown;
    const uint16_t place = place_of(run, node);
    return place == MAP_NOBODY ? &unknown : &run->map->nodes[place];
}

static struct node *primary_of(const struct run *run, const struct node *node) {
    return world_find(run->world,
                      run->map->nodes[map_primary_of(run->map, place_of(run, node))].id);
}

static size_t count_in_sync(const struct map *map, uint16_t shard) {
    size_t count = 0;
    MAP_FOR_SHARD(map, shard, i) {
        count += map->nodes[i].is_in_sync;
    }
    return count;
}

/* Checks property 1 for the step to the next topology. */
static void follow(struct run *run, struct map *next) {
    for (uint16_t i = 0; run->map != NULL && i < run->map->nodes_count; i++) {
        const struct map_node *before = &run->map->nodes[i];
        const uint16_t place = map_find(next, before->id);
        if (before->listing.is_spare || place == MAP_NOBODY ||
            !next->nodes[place].listing.is_spare) {
            continue;
        }
        run->releases++;
        const uint16_t shard = map_find_shard(next, run->map->shards[before->shard].id);
        world_that(run->world, next->index > run->map->index + 1 || !before->is_in_sync,
                   "a stand-in leaves the in-sync set before it is released");
        world_that(run->world,
                   count_in_sync(next, shard) >= COPIES && !next->shards[shard].lacks_member,
                   "a release does not weaken the shard");
    }
    map_return(run->map);
    run->map = map_borrow(next);
}

static void turn(struct run *run) {
    world_turn(run->world);
    for (size_t i = 0; i < run->world->count; i++) {
        struct map *map = run->world->nodes[i].map;
        if (map != NULL && map->slots_owned == SLOTS &&
            (run->map == NULL || map->index > run->map->index)) {
            follow(run, map);
        }
    }
}

static void pass(struct run *run, uint64_t duration_ms) {
    for (uint64_t ms = 0; run->world->broken == NULL && ms < duration_ms; ms += WORLD_TURN_MS) {
        turn(run);
    }
}

/* Runs the world until the condition holds. */
#define AWAIT(run, condition, what)                                                                \
    for (const uint64_t until_ms = (run)->world->now_ms + WAIT_MS_MAX;                             \
         (run)->world->broken == NULL && !(condition) &&                                           \
         world_that((run)->world, (run)->world->now_ms < until_ms, (what));) {                     \
        turn(run);                                                                                 \
    }

/* Waits until every shard with slots acknowledges a new write. */
static void await_writes(struct run *run, const char *what) {
    const uint64_t since_ms = run->world->now_ms;
    const size_t shards = map_site_nodes(run->map, run->map->sites.home) / COPIES;
    AWAIT(run, distance_count_writing(run->world, since_ms) >= shards, what);
}

/* Whether every node runs and has its data, and each shard has exactly cluster-copies nodes. */
static bool is_whole(const struct run *run) {
    const struct map *map = run->map;
    bool is = map != NULL && map->nodes_count == run->world->count &&
              map->shards_count ==
                  map_site_nodes(map, map->sites.home) / COPIES + map->nodes_count % COPIES;
    for (uint16_t i = 0; is && i < map->nodes_count; i++) {
        const struct map_node *node = &map->nodes[i];
        const struct node *running = world_find(run->world, node->id);
        is = running != NULL && world_status(running).voters >= COPIES && !node->has_failed &&
             (node->is_in_sync || node->is_complete) && !map_listing_is_surplus(map, i) &&
             map->shards[node->shard].quorum == run->world->quorum;
    }
    return is;
}

/* ---- the operator's actions ---- */

/* Starts some nodes as the peers of one site. */
static void start_peers(struct run *run, size_t first, struct member_peers_plan plan) {
    plan.addresses = run->list + first;
    for (size_t i = first; i < first + plan.count; i++) {
        run->world->nodes[i].peers = plan;
        run->world->nodes[i].down_until = run->world->now_ms + 1;
    }
}

static bool forms(struct run *run, size_t count) {
    run->world->count = count;
    start_peers(run, 0,
                (struct member_peers_plan){.count = count, .copies = COPIES, .may_create = true});
    AWAIT(run, is_whole(run), "empty peers form a cluster");
    pass(run, 3000);
    return run->world->broken == NULL;
}

/* Crashes the node, or shuts it down. */
static void take_down(struct run *run, struct node *node) {
    struct world *world = run->world;
    if (node->member != NULL && world_below(world, 2) == 0) {
        world->answers[TICKET].is_there = false;
        member_leave(node->member, TICKET, SHUTDOWN_MS, world_clock(node));
        AWAIT(run, world->answers[TICKET].is_there, "a shutdown ends");
        world_that(world, world->answers[TICKET].error[0] == '\0', "a shutdown does not time out");
    }
    world_stop(node, false);
}

static void bring_up(struct node *node) {
    node->down_until = node->world->now_ms + 1;
}

static void remove_node(struct run *run, const struct node *node) {
    struct map_change change = {.kind = MAP_NODE_REMOVE};
    memcpy(change.node, node->id.bytes, MAP_ID_BYTES);
    world_propose(primary_of(run, node), &change, 1, TICKET);
    AWAIT(run, place_of(run, node) == MAP_NOBODY, "a node can be removed");
}

static void fail_over_to(struct run *run, struct node *node) {
    member_fail_over(node->member, TICKET, MEMBER_HAND_OVER, world_clock(node));
    AWAIT(run, primary_of(run, node) == node, "a planned failover succeeds");
}

/* ---- stand-ins ---- */

struct loan {
    struct node *spare;
    struct node *missing;
};

/* Returns the spare, and a random member of a shard in the same site. */
static struct loan choose(struct run *run) {
    struct world *world = run->world;
    struct loan loan = {.spare = &world->nodes[world->count - 1]};
    while (loan.spare > world->nodes && !row_of(run, loan.spare)->listing.is_spare) {
        loan.spare--;
    }
    do {
        loan.missing = &world->nodes[world_below(world, world->count)];
    } while (loan.missing == loan.spare ||
             row_of(run, loan.missing)->site != row_of(run, loan.spare)->site);
    return loan;
}

static void await_stand_in(struct run *run, struct loan loan) {
    AWAIT(run,
          !row_of(run, loan.spare)->listing.is_spare &&
              (row_of(run, loan.spare)->is_in_sync || row_of(run, loan.spare)->is_complete),
          "a spare stands in for a member that stays down");
    pass(run, 1000);
}

/* Takes a member down until the spare has stood in for it. */
static struct loan borrow(struct run *run) {
    const struct loan loan = choose(run);
    take_down(run, loan.missing);
    await_stand_in(run, loan);
    return loan;
}

/* Checks property 2. */
static void await_release(struct run *run, struct loan loan) {
    AWAIT(run, is_whole(run) && row_of(run, loan.spare)->listing.is_spare,
          "a stand-in is released after the member has returned");
    pass(run, 5000);
    const size_t zone = world_below(run->world, COPIES);
    for (size_t i = zone; i < run->world->count; i += COPIES) {
        world_stop(&run->world->nodes[i], false);
    }
    await_writes(run, "the cluster survives the loss of a zone");
    for (size_t i = zone; i < run->world->count; i += COPIES) {
        bring_up(&run->world->nodes[i]);
    }
    AWAIT(run, is_whole(run), "a zone returns");
}

/* Checks that the shard keeps its stand-in for longer than a release takes. */
static void expect_no_release(struct run *run, const char *what) {
    const size_t releases = run->releases;
    pass(run, QUIET_MS);
    world_that(run->world, run->releases == releases, what);
}

/* The spare is used twice, in a cluster of one or two shards. */
static void reboot_twice(struct run *run) {
    run->world->quorum = run->world->seed % 4 == 0 ? 1 : 2;
    if (!forms(run, run->world->seed % 2 == 0 ? COPIES + 1 : NODES_MAX)) {
        return;
    }
    for (int i = 0; i < 2 && run->world->broken == NULL; i++) {
        const struct loan loan = borrow(run);
        bring_up(loan.missing);
        await_release(run, loan);
    }
}

static void restart_all_but(struct run *run, const struct node *missing) {
    for (size_t i = 0; i < run->world->count; i++) {
        world_stop(&run->world->nodes[i], true);
        if (&run->world->nodes[i] != missing) {
            bring_up(&run->world->nodes[i]);
        }
    }
}

/* All nodes restart before or after the spare stands in. If they do so before, no node knows the
 * missing member's version until that member returns. */
static void lose_power(struct run *run) {
    if (!forms(run, COPIES + 1)) {
        return;
    }
    const struct loan loan = choose(run);
    take_down(run, loan.missing);
    pass(run, VOTES_MS);
    const bool is_early = run->world->seed % 2 == 0;
    if (!is_early) {
        await_stand_in(run, loan);
    }
    restart_all_but(run, loan.missing);
    await_stand_in(run, loan);
    bring_up(loan.missing);
    await_release(run, loan);
}

/* The missing member or the stand-in returns with an empty disk. */
static void lose_a_disk(struct run *run) {
    if (!forms(run, COPIES + 1)) {
        return;
    }
    const struct loan loan = borrow(run);
    if (run->world->seed % 2 == 0) {
        world_wipe(loan.missing);
    } else {
        world_stop(loan.spare, false);
        world_wipe(loan.spare);
        bring_up(loan.spare);
        pass(run, VOTES_MS);
    }
    bring_up(loan.missing);
    await_release(run, loan);
}

/* Any node crashes in the middle of the release. */
static void crash_during_the_release(struct run *run) {
    struct world *world = run->world;
    if (!forms(run, COPIES + 1)) {
        return;
    }
    const struct loan loan = borrow(run);
    bring_up(loan.missing);
    AWAIT(run, !row_of(run, loan.spare)->is_in_sync, "a stand-in leaves the in-sync set");
    struct node *victim = world->seed % 2 == 0 ? primary_of(run, loan.missing)
                                               : &world->nodes[world_below(world, world->count)];
    pass(run, world_below(world, 400));
    world_stop(victim, true);
    await_writes(run, "a failover succeeds during a release");
    bring_up(victim);
    pass(run, VOTES_MS);
    if (primary_of(run, loan.missing) == loan.spare) {
        fail_over_to(run, loan.missing);
    }
    await_release(run, loan);
}

/* The stand-in is the primary, or another member keeps restarting. */
static void keep_the_stand_in_busy(struct run *run) {
    if (!forms(run, COPIES + 1)) {
        return;
    }
    const struct loan loan = borrow(run);
    if (run->world->seed % 2 == 0) {
        fail_over_to(run, loan.spare);
        bring_up(loan.missing);
        expect_no_release(run, "a primary is not released");
        fail_over_to(run, loan.missing);
    }
    for (uint64_t ms = 0; run->world->seed % 2 != 0 && ms < QUIET_MS; ms += 7000) {
        bring_up(loan.missing);
        pass(run, 3000);
        world_stop(loan.missing, false);
        pass(run, 4000);
        world_that(run->world, run->releases == 0, "a release waits until the shard is calm");
    }
    bring_up(loan.missing);
    await_release(run, loan);
}

/* The missing member is removed. */
static void keep_the_stand_in_for_good(struct run *run) {
    struct world *world = run->world;
    if (!forms(run, COPIES + 1)) {
        return;
    }
    const struct loan loan = borrow(run);
    remove_node(run, loan.missing);
    expect_no_release(run, "an ordinary member is not released");
    world_that(world, !map_listings_have_stand_ins(run->map), "no stand-in remains recorded");
    await_writes(run, "the shard works with its new member");
}

/* The standby site has a spare, too. */
static void reboot_a_standby_node(struct run *run) {
    struct world *world = run->world;
    world->follow = distance_follow;
    if (!forms(run, COPIES)) {
        return;
    }
    for (; world->count < NODES_MAX; world->count++) {
        map_site_name_set(world->nodes[world->count].site, span_of_string("west"));
    }
    start_peers(run, COPIES,
                (struct member_peers_plan){.count = COPIES + 1,
                                           .remote_addresses = run->list,
                                           .remote_count = COPIES,
                                           .copies = COPIES});
    AWAIT(run, is_whole(run), "a standby site joins");
    const struct loan loan = borrow(run);
    bring_up(loan.missing);
    AWAIT(run, is_whole(run) && row_of(run, loan.spare)->listing.is_spare,
          "a standby stand-in is released");
}

/* ---- voters ---- */

/* Takes one of three nodes down for long, and returns it. */
static struct node *lose_one_of_three(struct run *run) {
    struct node *lost = &run->world->nodes[world_below(run->world, COPIES)];
    take_down(run, lost);
    pass(run, VOTES_MS);
    await_writes(run, "two of three nodes take writes");
    return lost;
}

static struct node *next_node(const struct node *node, uint64_t steps) {
    return &node->world->nodes[(node->number + steps) % COPIES];
}

/* Checks property 4: two or all three nodes go down in turn, and then any two run. */
static void lose_two_of_three(struct run *run) {
    struct world *world = run->world;
    if (!forms(run, COPIES)) {
        return;
    }
    for (int round = 0; round < 3 && world->broken == NULL; round++) {
        struct node *first = lose_one_of_three(run);
        const uint64_t steps = 1 + world_below(world, 2);
        struct node *second = next_node(first, steps);
        struct node *last = next_node(second, steps);
        world_that(world, world_status(last).voters == COPIES, "a lost node keeps the third vote");
        world_that(world, member_stop_risk(second->member) != STOP_RISK_NONE,
                   "a second stop is not approved");
        take_down(run, second);
        pass(run, world_below(world, VOTES_MS));
        const bool loses_all = world_below(world, 2) == 0;
        if (loses_all) {
            world_stop(last, false);
            bring_up(second);
        }
        bring_up(first);
        await_writes(run, "any two of three nodes resume service");
        bring_up(loses_all ? last : second);
        AWAIT(run, is_whole(run), "the third node returns");
    }
}

/* Checks property 4 for the last node. */
static void recover_the_last_of_three(struct run *run) {
    struct world *world = run->world;
    if (!forms(run, COPIES)) {
        return;
    }
    struct node *first = lose_one_of_three(run);
    const uint64_t steps = 1 + world_below(world, 2);
    struct node *last = next_node(first, 2 * steps);
    take_down(run, next_node(first, steps));
    AWAIT(run, world_status(last).lacks_leader, "the last node has no majority");
    world->is_overridden = true;
    member_override(last->member, TICKET, world_clock(last));
    AWAIT(run, world_status(last).is_leader && world_may_serve(last), "the last node recovers");
}

/* Checks property 5. A higher quorum then gives no vote to a second node. */
static void shrink_to_one_voter(struct run *run) {
    struct world *world = run->world;
    world->quorum = (uint16_t)(1 + world->seed % 2);
    if (!forms(run, COPIES)) {
        return;
    }
    const struct node *lost = lose_one_of_three(run);
    struct node *primary = primary_of(run, next_node(lost, 1));
    if (world->quorum > 1) {
        const struct node *replica = next_node(lost, primary == next_node(lost, 1) ? 2 : 1);
        remove_node(run, world->seed % 4 == 1 ? lost : replica);
    }
    AWAIT(run, world_status(primary).is_leader && world_status(primary).voters == 1,
          "the primary becomes the only voter");
    world->quorum = 2;
    world_settings(primary);
    pass(run, VOTES_MS);
    world_that(world, world_status(primary).voters == 1, "two nodes do not share the votes");
}

/* ---- seeds ---- */

static bool run_world(uint64_t seed, void (*scenario)(struct run *run), size_t *releases) {
    struct world *world = world_new(seed, NODES_MAX);
    struct run run = {.world = world};
    world->quorum = 2;
    world->node_timeout_ms = 4000; /* Fewer heartbeats make the long waits cheap. */
    world->network.keeps_order = true;
    for (size_t i = 0; i < NODES_MAX; i++) {
        snprintf(run.texts[i], sizeof(run.texts[i]), "tarn-%d:%u", (int)i, world->nodes[i].port);
        run.list[i] = run.texts[i];
    }
    scenario(&run);
    const bool has_passed = world->broken == NULL;
    if (!has_passed) {
        printf("FAILED: %s\n", world->broken);
        world_print(world);
    }
    *releases += run.releases;
    map_return(run.map);
    world_free(world);
    return has_passed;
}

static bool run_seed(uint64_t seed, void *totals) {
    static void (*const scenarios[])(struct run * run) = {
        reboot_twice,
        lose_power,
        lose_a_disk,
        crash_during_the_release,
        keep_the_stand_in_busy,
        keep_the_stand_in_for_good,
        reboot_a_standby_node,
        lose_two_of_three,
        recover_the_last_of_three,
        shrink_to_one_voter,
    };
    bool has_passed = true;
    for (size_t i = 0; i < sizeof(scenarios) / sizeof(*scenarios); i++) {
        if (!run_world(seed, scenarios[i], totals)) {
            printf("in scenario %zu\n", i);
            has_passed = false;
        }
    }
    return has_passed;
}

static void print_totals(const void *totals) {
    printf("%zu stand-ins released\n", *(const size_t *)totals);
}

int main(int count, char **arguments) {
    size_t totals = 0;
    return seeds_main(
        count, arguments,
        &(struct seeds_plan){
            .count = SEEDS_OF(4), .run = run_seed, .print = print_totals, .totals = &totals});
}
