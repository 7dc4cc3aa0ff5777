/* A cluster of two shards in two sites that are 80 ms apart. Each node runs the server's member,
 * role step and slot migrations (cluster_world.h, cluster_movers.h). Replication is a model
 * (cluster_distance.h). Clients write and slots migrate all the time.
 *
 * A seed runs a few of the episodes below. After each, the faults end and both sites must recover,
 * so every promotion is followed by a failback. sites_protocol.c, sites_data.c and cluster_slots.h
 * have the checks that apply at all times.
 *
 * sites_simulation [--seed N] [--seeds COUNT]; CLUSTER_SIMULATION_LOG=1 prints the server logs.
 */
#include "core/cluster/member/decisions/sites/member_sites.h"
#include "tests/simulation/seeds.h"
#include "tests/simulation/sites_world.h"

#include <stdio.h>

#define SEEDS_DEFAULT SEEDS_OF(10)
#define EPISODES_PER_SEED 3
#define PAUSE_MS_MAX 1000
#define RECOVERY_MS_MAX 5000
#define RECENT_MS 100

static uint64_t below(const struct sites *sites, uint64_t bound) {
    return world_below(sites->world, bound);
}

static unsigned any_site(const struct sites *sites) {
    return (unsigned)below(sites, 2);
}

static void raise_to(uint64_t *most, uint64_t value) {
    *most = value > *most ? value : *most;
}

/* ---- conditions ---- */

static bool all_write(const struct sites *sites) {
    bool holds = true;
    for (uint16_t shard = 0; shard < SITES_SHARDS; shard++) {
        const struct node *primary = sites_primary(sites, shard);
        holds &= world_may_serve(primary) && is_same_group(primary->map, sites->slots.newest) &&
                 primary->server.confirmed_ms + RECENT_MS > sites->world->now_ms;
    }
    return holds;
}

static bool is_switching(const struct sites *sites) {
    return sites->slots.newest->sites.is_switching;
}

static bool has_switched(const struct sites *sites) {
    return !is_switching(sites) && all_write(sites);
}

static bool has_no_promotion(const struct sites *sites) {
    FOR_NODES(sites, node) {
        if (node->member != NULL && node->member->sites->promotion.is_active) {
            return false;
        }
    }
    return true;
}

/* ---- steps ---- */

/* Waits until each shard has received a slot. */
static void expect_migrations(struct sites *sites, const char *what) {
    struct world *world = sites->world;
    const uint64_t until_ms = world->now_ms + 30000;
    for (uint16_t shard = 0; shard < SITES_SHARDS; shard++) {
        const uint64_t epoch = sites->slots.newest->shards[shard].config_epoch;
        while (world->broken == NULL && sites->slots.newest->shards[shard].config_epoch == epoch) {
            sites_run(sites, WORLD_TURN_MS);
            world_that(world, world->now_ms < until_ms, what);
        }
    }
}

/* Returns whether the node's promotion succeeds. */
static bool promote(struct sites *sites, struct node *node, bool is_forced) {
    const uint64_t before = sites->totals->promotions;
    sites_promote(node, is_forced);
    sites_run(sites, WORLD_TURN_MS);
    sites_await(sites, has_no_promotion, "a promotion is answered");
    return sites->totals->promotions > before;
}

/* Promotes a healthy site that has lost the other one. */
static void expect_promotion(struct sites *sites, unsigned site) {
    struct world *world = sites->world;
    const uint64_t began_ms = world->now_ms;
    bool is_promoted = false;
    /* A site that still has the leader may change its topology during the query. */
    for (int attempt = 0; attempt < 3 && !is_promoted; attempt++) {
        sites_run(sites, WORLD_TURN_MS);
        is_promoted = promote(sites, sites_newest_node(sites, site), false);
    }
    world_that(world, is_promoted, "a healthy site is promoted without FORCE");
    sites_await(sites, all_write, "a promoted site takes writes");
    world_that(world, world->now_ms - began_ms < RECOVERY_MS_MAX, "a promotion is quick");
    raise_to(&sites->totals->recovery_ms, world->now_ms - began_ms);
}

/* Cuts the site off, and may also stop it. */
static void lose_site(struct sites *sites, unsigned site) {
    sites_cut_link(sites, CUT_BOTH, SITES_FOREVER);
    if (below(sites, 2) == 0) {
        sites_crash_site(sites, site, SITES_FOREVER);
    }
}

static void begin_switchover(struct sites *sites) {
    sites_switch(sites_any_node(sites, any_site(sites)), !sites_home(sites));
    sites_await(sites, is_switching, "a switchover of healthy sites begins");
    sites->totals->switchovers++;
}

static size_t copies_in(const struct sites *sites, unsigned site) {
    size_t nodes = 0;
    FOR_NODES(sites, node) {
        nodes += site_of(node) == site;
    }
    return nodes / SITES_SHARDS;
}

/* ---- episodes ---- */

/* Faults of the standby site and the link leave the home site's clients alone. */
static void standby_faults(struct sites *sites) {
    sites->is_home_healthy = true;
    for (int i = 0; i < 6; i++) {
        sites_strike(sites, !sites_home(sites));
        sites_run(sites, below(sites, 2000));
    }
}

/* A standby node or its links fail for good. It then returns, just before the home site is lost. */
static void lost_standby_node(struct sites *sites) {
    const unsigned standby = !sites_home(sites);
    struct node *victim = sites_any_node(sites, standby);
    const enum cut cut = (enum cut)below(sites, CUT_BOTH + 1);
    sites->is_home_healthy = true;
    if (cut == 0) {
        sites_crash(sites, victim, SITES_FOREVER);
    }
    FOR_NODES(sites, node) {
        sites_cut(sites, node, victim, cut, SITES_FOREVER);
    }
    sites_run(sites, 1000 + below(sites, 3000));
    if (copies_in(sites, standby) > 1 && below(sites, 3) != 0) {
        expect_migrations(sites, "migrations continue without a lost standby node");
    }
    sites_heal(sites);
    sites_run(sites, below(sites, 500));
    sites->is_home_healthy = false;
    lose_site(sites, !standby);
    if (below(sites, 2) == 0) {
        sites_crash(sites, sites_any_node(sites, standby), SITES_FOREVER);
    }
    sites_run(sites, 300);
    promote(sites, sites_any_node(sites, standby), false);
}

/* A switchover loses no write, even with a quorum of one, and its pause is short. */
static void switchover(struct sites *sites) {
    struct world *world = sites->world;
    struct slots *slots = &sites->slots;
    world_that(world, !promote(sites, sites_newest_node(sites, !sites_home(sites)), false),
               "a promotion is rejected while the home site is reachable");
    begin_switchover(sites);
    const uint64_t until_ms = world->now_ms + 10000;
    uint64_t written_ms[SITES_SHARDS] = {world->now_ms, world->now_ms};
    while (world->broken == NULL && !has_switched(sites)) {
        sites_run(sites, WORLD_TURN_MS);
        for (uint16_t slot = 0; slot < DATA_SLOTS; slot++) {
            const uint16_t shard = slots->newest->slots[slot].owner;
            const struct node *primary = sites_primary(sites, shard);
            const uint32_t value = slots_value(slots, primary, slot, primary->server.copy.count);
            world_that(world, slots_includes(slots, value, slots->promised[slot]),
                       "a switchover loses no write");
            slots->promised[slot] = value;
            raise_to(&written_ms[shard], primary->server.confirmed_ms);
            raise_to(&sites->totals->pause_ms, world->now_ms - written_ms[shard]);
            world_that(world, world->now_ms - written_ms[shard] < PAUSE_MS_MAX,
                       "a switchover pauses writes briefly");
        }
        world_that(world, world->now_ms < until_ms, "a switchover ends");
    }
    expect_migrations(sites, "migrations continue after a switchover");
}

/* A switchover meets faults, and is turned back and forth. */
static void troubled_switchover(struct sites *sites) {
    begin_switchover(sites);
    for (int i = 0; i < 5; i++) {
        sites_run(sites, below(sites, 1 + below(sites, 1200)));
        if (below(sites, 2) == 0) {
            sites_strike(sites, any_site(sites));
        } else {
            sites_switch(sites_any_node(sites, any_site(sites)), !sites_home(sites));
        }
    }
    sites_run(sites, below(sites, 3000));
}

/* The link fails as a switchover begins. The old home site turns back without the other one. */
static void abandoned_switchover(struct sites *sites) {
    const unsigned site = sites_home(sites);
    sites_cut_link(sites, CUT_DATA, SITES_FOREVER);
    sites_run(sites, 300);
    begin_switchover(sites);
    sites_run(sites, below(sites, 1500));
    sites_cut_link(sites, CUT_BOTH, SITES_FOREVER);
    sites_switch(sites_any_node(sites, site), site);
    sites_await(sites, has_switched, "a switchover is turned back without the other site");
}

/* The new home site lacks replicas in a switchover, so the old site's nodes remain its quorum. */
static void shorthanded_switchover(struct sites *sites) {
    struct world *world = sites->world;
    const unsigned old = sites_home(sites);
    begin_switchover(sites);
    for (uint16_t i = 0; i < sites->slots.newest->nodes_count; i++) {
        struct node *node = sites_node_at(sites, i);
        if (site_of(node) != old && !sites->slots.newest->nodes[i].is_head) {
            sites_crash(sites, node, SITES_FOREVER);
        }
    }
    sites_run(sites, 5000);
    sites_await(sites, all_write, "a switchover keeps a write quorum");
    world_that(world, !promote(sites, sites_newest_node(sites, old), false),
               "a promotion is rejected while the new primaries are reachable");
    sites_cut_link(sites, CUT_BOTH, world->now_ms + below(sites, 1000));
    sites_run(sites, 1000);
}

/* One site is lost in a switchover. The other is promoted, or by mistake both are. */
static void promoted_switchover(struct sites *sites) {
    const unsigned site = any_site(sites);
    begin_switchover(sites);
    sites_run(sites, below(sites, 1500));
    lose_site(sites, !site);
    sites_run(sites, 1500);
    const struct map *map = sites_newest_node(sites, site)->map;
    if (map != NULL && map->sites.is_switching) {
        expect_promotion(sites, site);
    }
    if (below(sites, 3) == 0) {
        promote(sites, sites_newest_node(sites, !site), false);
    }
    sites_run(sites, below(sites, 1500));
}

/* The home site is lost. The bus or the WAL may stop first, and the standby site may restart. */
static void disaster(struct sites *sites) {
    const unsigned site = !sites_home(sites);
    sites_cut_link(sites, (enum cut)below(sites, CUT_BOTH), SITES_FOREVER);
    sites_run(sites, below(sites, 2000));
    lose_site(sites, !site);
    if (below(sites, 2) == 0) {
        sites_crash_site(sites, site, sites->world->now_ms);
    }
    sites_run(sites, 500);
    expect_promotion(sites, site);
    expect_migrations(sites, "a promoted site migrates slots");
    sites_heal(sites);
    for (int i = 0; i < 3; i++) {
        sites_run(sites, below(sites, 200));
        sites_strike(sites, !site);
    }
    sites_run(sites, below(sites, 1000));
    if (below(sites, 2) == 0) {
        lose_site(sites, site);
        sites_run(sites, 500);
        promote(sites, sites_newest_node(sites, !site), false);
    }
}

/* Several nodes run promotions at once, while the home site is still writing. */
static void rival_promotions(struct sites *sites) {
    const unsigned site = !sites_home(sites);
    for (int i = 0; i < 3; i++) {
        if (below(sites, 2) == 0) {
            sites_strike(sites, site);
        }
        sites_promote(sites_any_node(sites, site), below(sites, 3) != 0);
        sites_run(sites, below(sites, 2) * below(sites, 500));
    }
    sites_run(sites, below(sites, 3000));
}

/* A home primary loses its local replication links. Its link to the head must not keep it in
 * office. */
static void broken_home_links(struct sites *sites) {
    const struct node *primary = sites_primary(sites, 0);
    const bool can_recover = sites->world->quorum < copies_in(sites, site_of(primary));
    FOR_NODES(sites, node) {
        sites_cut(sites, primary, node, CUT_DATA,
                  site_of(node) == site_of(primary) ? SITES_FOREVER : 0);
    }
    sites_run(sites, 500);
    if (can_recover) {
        sites_await(sites, all_write, "a primary without local replication links yields");
    }
}

/* While the link is cut, the home site survives the restart of a node, but waits after its own. */
static void home_restart(struct sites *sites) {
    struct world *world = sites->world;
    const unsigned site = sites_home(sites);
    broken_home_links(sites);
    sites_recover(sites);
    sites_cut_link(sites, CUT_BOTH, SITES_FOREVER);
    sites_crash(sites, sites_primary(sites, (uint16_t)below(sites, SITES_SHARDS)),
                world->now_ms + below(sites, 1500));
    sites_await(sites, all_write, "a failover needs no standby site");
    sites_crash_site(sites, site, world->now_ms);
    for (int i = 0; i < 30; i++) {
        sites_run(sites, 100);
        FOR_NODES(sites, node) {
            world_that(world, !world_may_serve(node), "a restarted site waits for the other one");
        }
    }
    if (below(sites, 2) == 0) {
        sites_detach(sites, sites_any_node(sites, site));
        sites_await(sites, all_write, "a restarted site serves after DETACH");
    } else if (below(sites, 2) == 0) {
        expect_promotion(sites, !site);
    }
}

/* Slots migrate while the standby site is detached. That site then catches up under faults. */
static void detachment(struct sites *sites) {
    const unsigned site = sites_home(sites);
    const enum cut cut = (enum cut)(1 + below(sites, CUT_BOTH));
    sites->is_home_healthy = true;
    sites_cut_link(sites, cut, SITES_FOREVER);
    sites_run(sites, below(sites, 1000));
    sites_detach(sites, sites_any_node(sites, site));
    expect_migrations(sites, "migrations continue after DETACH");
    sites_run(sites, below(sites, 2000));
    sites_heal(sites);
    for (int i = 0; i < 3; i++) {
        sites_run(sites, below(sites, 700));
        sites_strike(sites, !site);
    }
    sites_run(sites, below(sites, 2000));
}

/* Returns the roles of the first shard's nodes: whether each is in sync, the head and complete. */
static uint64_t roles_of_first_shard(const struct sites *sites) {
    const struct map *map = sites->slots.newest;
    uint64_t roles = 0;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_node *node = &map->nodes[i];
        const unsigned role = node->is_in_sync * 4U + node->is_head * 2U + node->is_complete;
        roles = node->shard == 0 ? roles * 8 + role : roles;
    }
    return roles;
}

/* One write needs many seconds on the link between the sites, or on the links at home. No node
 * loses its role while bytes arrive, even after a reconnect. A head whose link never completes the
 * write is replaced. */
static void large_write(struct sites *sites) {
    struct world *world = sites->world;
    struct server *primary = &sites_primary(sites, 0)->server;
    const uint64_t duration_ms = 8000 + below(sites, 4000);
    const bool is_local = world->quorum == 1 && below(sites, 3) == 0;
    const bool breaks =
        !is_local && copies_in(sites, !sites_home(sites)) > 1 && below(sites, 3) == 0;
    /* With slow links at home, the head waits for them, and may be replaced. */
    const uint64_t watched = is_local ? UINT64_C(0444444444444) : UINT64_MAX;
    const uint64_t roles = roles_of_first_shard(sites) & watched;
    sites->migrates = false;
    primary->large = (struct large_write){.offset = primary->copy.count,
                                          .local_ms = is_local ? duration_ms : 0,
                                          .remote_ms = is_local ? 0 : duration_ms,
                                          .breaks = breaks ? UINT32_MAX : (unsigned)below(sites, 2),
                                          .break_ms = duration_ms / (breaks ? 16 : 2)};
    bool has_changed = false;
    for (uint64_t ms = 0; ms < duration_ms + 3000; ms += WORLD_TURN_MS) {
        sites_run(sites, WORLD_TURN_MS);
        has_changed |= (roles_of_first_shard(sites) & watched) != roles;
    }
    world_that(world, breaks || !has_changed, "a link that moves bytes is not stalled");
    world_that(world, !breaks || has_changed, "a link that repeats the same bytes is stalled");
    primary->large.breaks = 0;
}

/* Runs without the clients and the checks of their data. */
static void run_unchecked(struct sites *sites, uint64_t duration_ms) {
    for (uint64_t ms = 0; ms < duration_ms; ms += WORLD_TURN_MS) {
        sites_faults_turn(sites);
        world_turn(sites->world);
    }
}

/* Ends the processes of a site until that time. Their WALs stay complete. */
static void stop_site(struct sites *sites, unsigned site, uint64_t until_ms) {
    FOR_NODES(sites, node) {
        if (site_of(node) == site) {
            world_stop(node, false);
            node->down_until = until_ms;
        }
    }
}

/* Whether the node's WAL begins after that write. */
static bool begins_after(const struct node *node, uint64_t write) {
    return node->server.copy.count > 0 && node->server.copy.writes[0] > write;
}

/* The home site restarts empty, and is lost when only the head has followed it. The standby site
 * restarts before its promotion. Acknowledged writes are gone, so no episode can follow. */
static void emptied_home(struct sites *sites) {
    struct world *world = sites->world;
    const unsigned home = sites_home(sites);
    const uint64_t last_write = world->writes;
    struct node *head = NULL;
    world->observer = (struct bus_observer){.context = NULL};
    stop_site(sites, home, world->now_ms);
    MAP_FOR_SHARD(sites->slots.newest, 0, i) {
        struct node *node = sites_node_at(sites, i);
        if (site_of(node) == home) {
            node->was_wiped = true;
            node->server.copy.count = node->server.copy.unsynced = 0;
            node->server.copy.history = (struct history){.epoch = 0};
        } else if (sites->slots.newest->nodes[i].is_head) {
            head = node;
        } else {
            FOR_NODES(sites, source) {
                sites_cut(sites, source, node, CUT_DATA, SITES_FOREVER);
            }
        }
    }
    ASSERT(head != NULL);
    const uint64_t until_ms = world->now_ms + 30000;
    while (world->broken == NULL && !begins_after(head, last_write)) {
        run_unchecked(sites, WORLD_TURN_MS);
        world_that(world, world->now_ms < until_ms, "the head follows an emptied home site");
    }
    stop_site(sites, home, SITES_FOREVER);
    stop_site(sites, !home, world->now_ms);
    run_unchecked(sites, 500);
    sites_promote(sites_newest_node(sites, !home), true);
    run_unchecked(sites, RECOVERY_MS_MAX);
    world_that(world, head->role == MEMBER_PRIMARY && begins_after(head, last_write),
               "a promotion chooses the latest history");
    FOR_NODES(sites, node) {
        if (site_of(node) != home && node->member != NULL && node->role == MEMBER_REPLICA) {
            world_that(world, node->member->sites->rescue_scope == RESCUE_IF_ABANDONED,
                       "a promoted site still rescues abandoned data");
        }
    }
}

/* Any fault and any command, in any order. */
static void chaos(struct sites *sites) {
    for (int i = 0; i < 14; i++) {
        struct node *node = sites_any_node(sites, any_site(sites));
        const uint64_t choice = below(sites, 16);
        if (choice < 2) {
            sites_switch(node, !sites_home(sites));
        } else if (choice < 5) {
            sites_promote(node, choice == 2);
        } else if (choice == 5) {
            sites_detach(sites, node);
        } else {
            sites_strike(sites, site_of(node));
        }
        sites_run(sites, below(sites, 1500));
    }
}

static const struct episode {
    const char *name;
    void (*run)(struct sites *sites);
} episodes[] = {
    {"standby_faults", standby_faults},
    {"lost_standby_node", lost_standby_node},
    {"switchover", switchover},
    {"troubled_switchover", troubled_switchover},
    {"abandoned_switchover", abandoned_switchover},
    {"promoted_switchover", promoted_switchover},
    {"shorthanded_switchover", shorthanded_switchover},
    {"disaster", disaster},
    {"rival_promotions", rival_promotions},
    {"home_restart", home_restart},
    {"detachment", detachment},
    {"chaos", chaos},
};

/* ---- seeds ---- */

static void print_sites(const struct sites *sites) {
    const struct map *map = sites->slots.newest;
    printf("  home %s%s, write-quorum %u, %u migrations\n", map_site_name(map, map->sites.home),
           map->sites.is_switching ? " (switching)" : "", sites->world->quorum,
           map_moves_running(map));
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_node *node = &map->nodes[i];
        printf("  node %zu: %s%s%s%s%s%s%s\n", sites_node_at(sites, i)->number,
               map_site_name(map, node->site), map_is_primary(map, i) ? " primary" : "",
               node->is_in_sync ? " in-sync" : "", node->is_reserve ? " reserve" : "",
               node->is_head ? " head" : "", node->is_complete ? " complete" : "",
               node->has_failed ? " failed" : "");
    }
    world_print(sites->world);
}

static bool run_seed(uint64_t seed, void *totals) {
    struct sites *sites = sites_new(seed, totals);
    const struct world *world = sites->world;
    const char *name = "creation";
    sites_recover(sites);
    for (int i = 0; i < EPISODES_PER_SEED && world->broken == NULL; i++) {
        const struct episode *episode =
            &episodes[below(sites, sizeof(episodes) / sizeof(episodes[0]))];
        name = episode->name;
        sites_run(sites, below(sites, 1500));
        episode->run(sites);
        sites_recover(sites);
    }
    if (world->broken == NULL && seed % 3 != 0) {
        name = "large_write";
        large_write(sites);
        sites_recover(sites);
    }
    if (world->broken == NULL && copies_in(sites, !sites_home(sites)) > 1) {
        name = "emptied_home";
        emptied_home(sites);
    }
    const bool has_passed = world->broken == NULL;
    if (!has_passed) {
        printf("seed %llu, %s, at %llu ms: %s\n", (unsigned long long)seed, name,
               (unsigned long long)world->now_ms, world->broken);
        print_sites(sites);
        (void)fflush(stdout);
    }
    sites_free(sites);
    return has_passed;
}

static void print_totals(const void *context) {
    const struct sites_totals *totals = context;
    printf("%llu switchovers, %llu promotions (%llu had to keep all acknowledged writes), %llu "
           "migrated slots; longest pause in a switchover %llu ms, longest promotion %llu ms\n",
           (unsigned long long)totals->switchovers, (unsigned long long)totals->promotions,
           (unsigned long long)totals->safe_promotions, (unsigned long long)totals->migrated_slots,
           (unsigned long long)totals->pause_ms, (unsigned long long)totals->recovery_ms);
}

int main(int count, char **arguments) {
    struct sites_totals totals = {.switchovers = 0};
    return seeds_main(
        count, arguments,
        &(struct seeds_plan){
            .count = SEEDS_DEFAULT, .run = run_seed, .print = print_totals, .totals = &totals});
}
