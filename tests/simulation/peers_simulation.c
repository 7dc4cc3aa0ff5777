/* Clusters that form and repair themselves from cluster-peers, with the production member
 * (cluster_world.h). Nobody gives a command, except to remove a node.
 *
 * These invariants are checked at each turn, besides those of cluster_world.h:
 *   - no second cluster gets slots while a peer that is on every list keeps its disk;
 *   - no slot passes to another shard, and a read shows every acknowledged write
 *     (cluster_server.h). So an empty node never serves a slot whose data may exist elsewhere;
 *   - a node with keys does not join.
 *
 * Each seed has three runs. In the first, nodes start in any order, lose one disk at a time, and
 * are added and removed, all under crashes and partitions. The cluster must become healthy after
 * each step. In the second, any number of disks are wiped and lists change at any time, so only the
 * invariants are checked. In the third, the cluster gains a standby site, grows, switches over, and
 * loses its home site. Only every fourth seed has that run.
 *
 * peers_simulation [--seed N] [--seeds COUNT]
 */
#include "core/cluster/map/map_peers.h"
#include "core/cluster/map/map_sites.h"
#include "tests/simulation/cluster_distance.h"
#include "tests/simulation/seeds.h"

#include <stdio.h>

#define NODES_MAX 10
#define COPIES 3 /* also the number of zones, and of peers that are on every list */
#define REMOTE_COPIES 2
#define CALM_MS_MAX 40000
#define WIPES 3

struct totals {
    uint64_t clusters;
    uint64_t wipes;
    uint64_t acknowledged;
};

struct run {
    struct world *world;
    struct totals *totals;
    char texts[NODES_MAX][32];
    char *lists[NODES_MAX][NODES_MAX];
    unsigned home;                  /* the site that the operator has chosen: see site_of() */
    struct map *created[NODES_MAX]; /* the first topology with slots that has the node's disk */
};

/* ---- invariants ---- */

/* A promotion creates another Raft group for the same cluster, so this compares a shard's ID. */
static bool is_same_cluster(const struct map *a, const struct map *b) {
    return a != NULL && b != NULL &&
           (memcmp(a->group, b->group, MAP_ID_BYTES) == 0 ||
            (b->sites.generation.number > 0 && a->slots_owned > 0 &&
             map_find_shard(b, a->shards[a->slots[0].owner].id) != MAP_NOBODY));
}

static const unsigned char *owner_of(const struct map *map, size_t slot) {
    return map->shards[map->slots[slot].owner].id;
}

/* Binds the listed disks to a topology that has slots for the first time. */
static void note_creation(struct run *run, struct map *map) {
    for (size_t i = 0; i < run->world->count; i++) {
        world_that(run->world, i >= COPIES || run->created[i] == NULL,
                   "no second cluster forms while a listed peer keeps its disk");
        if (run->created[i] == NULL && map_find(map, run->world->nodes[i].id.bytes) != MAP_NOBODY) {
            run->created[i] = map_borrow(map);
            world_that(run->world,
                       memcmp(run->world->nodes[i].group.bytes, map->group, MAP_ID_BYTES) == 0,
                       "all peers accept a cluster before it gets slots");
        }
    }
    run->totals->clusters++;
}

static void check_topology(struct run *run, const struct node *node) {
    struct map *first = NULL;
    for (size_t i = 0; i < NODES_MAX; i++) {
        first = is_same_cluster(run->created[i], node->map) ? run->created[i] : first;
    }
    if (first == NULL) {
        note_creation(run, node->map);
        return;
    }
    if (run->created[node->number] == NULL) {
        run->created[node->number] = map_borrow(first);
    }
    const size_t slot = world_below(run->world, SLOTS);
    world_that(run->world,
               node->map->slots_owned == SLOTS &&
                   memcmp(owner_of(first, slot), owner_of(node->map, slot), MAP_ID_BYTES) == 0,
               "a slot stays with the shard that has its data");
}

static void turn(struct run *run) {
    world_turn(run->world);
    for (size_t i = 0; i < run->world->count; i++) {
        const struct node *node = &run->world->nodes[i];
        if (node->map != NULL && node->map->slots_owned > 0) {
            check_topology(run, node);
        }
    }
}

static void pass(struct run *run, uint64_t duration_ms) {
    for (uint64_t i = 0; run->world->broken == NULL && i < duration_ms; i += WORLD_TURN_MS) {
        turn(run);
    }
}

/* ---- faults ---- */

static void restart_within(struct node *node, uint64_t limit_ms) {
    world_stop(node, world_below(node->world, 2) == 0);
    node->down_until = node->world->now_ms + 1 + world_below(node->world, limit_ms);
}

/* Restarts the node with a list of the first `count` nodes that begins with node `first`. */
static void set_list(struct run *run, struct node *node, size_t count, size_t first) {
    restart_within(node, 1500);
    for (size_t i = 0; i < count; i++) {
        run->lists[node->number][i] = run->texts[(first + i) % count];
    }
    node->peers = (struct member_peers_plan){.addresses = run->lists[node->number],
                                             .count = count,
                                             .copies = COPIES,
                                             .may_create = true};
}

static void wipe(struct run *run, struct node *node) {
    restart_within(node, world_below(run->world, 4) == 0 ? 5000 : 200);
    world_wipe(node);
    map_return(run->created[node->number]);
    run->created[node->number] = NULL;
    run->totals->wipes++;
}

static struct node *any_node(struct world *world) {
    return &world->nodes[world_below(world, world->count)];
}

static void heal_network(struct world *world) {
    memset(world->network.is_cut, 0, sizeof(world->network.is_cut));
    world_greet(world);
}

/* Causes a fault that destroys no data. */
static void fault(struct world *world) {
    struct node *node = any_node(world);
    const uint64_t sides = world_below(world, 1u << NODES_MAX);
    switch (world_below(world, 7)) {
    case 0:
        restart_within(node, 1000);
        break;
    case 1:
        node->paused_until = world->now_ms + world_below(world, 1500);
        break;
    case 2:
        for (size_t i = 0; i < world->count; i++) {
            for (size_t j = 0; j < world->count; j++) {
                world->network.is_cut[i][j] = ((sides >> i ^ sides >> j) & 1) != 0;
            }
        }
        break;
    case 3:
        node->disk_latency_ms = world_below(world, 2) * world_below(world, 100);
        break;
    case 4:
        node->server.lags_until = world->now_ms + world_below(world, 1500);
        break;
    default:
        heal_network(world);
    }
}

/* Whether the node has joined a cluster and has not seen its slots. That state is too brief for
 * random faults to meet it often. */
static bool is_joining(const struct node *node) {
    return node->map != NULL && (memcmp(node->map->group, node->group.bytes, MAP_ID_BYTES) != 0 ||
                                 map_is_forming(node->map));
}

static void cause_faults(struct run *run) {
    struct world *world = run->world;
    const uint64_t rate = world_below(world, 12);
    for (uint64_t turns = world_below(world, 800); world->broken == NULL && turns > 0; turns--) {
        struct node *node = any_node(world);
        if (world_below(world, 1000) < rate) {
            fault(world);
        } else if (is_joining(node) && world_below(world, 100) < rate) {
            restart_within(node, 300);
        } else if (is_joining(&world->nodes[0]) && !is_joining(node) && node->member != NULL &&
                   world_below(world, 20) < rate) {
            restart_within(node, 2000);
        }
        turn(run);
    }
    heal_network(world);
    for (size_t i = 0; i < world->count; i++) {
        world->nodes[i].disk_latency_ms = 0;
    }
}

/* ---- a cluster that must repair itself ---- */

static bool is_healthy(const struct world *world) {
    const struct map *map = world->nodes[0].map;
    if (map == NULL || map->nodes_count != world->count || map->slots_owned != SLOTS ||
        map->shards_count != world->count / COPIES + world->count % COPIES) {
        return false;
    }
    size_t voters = 0;
    for (size_t i = 0; i < world->count; i++) {
        const struct node *node = &world->nodes[i];
        if (!is_same_cluster(node->map, map) || node->map->index != map->index) {
            return false;
        }
        const uint16_t place = map_find(map, node->id.bytes);
        const struct map_node *member = &map->nodes[place];
        if (!member->is_in_sync || member->has_failed || world_status(node).voters != 3 ||
            map_shard_nodes(map, member->shard) != (member->listing.is_spare ? 1 : COPIES) ||
            world_may_serve(node) != map_is_primary(map, place) ||
            map->shards[member->shard].quorum != world->quorum) {
            return false;
        }
        voters += world_status(node).is_voter;
    }
    return voters == 3;
}

/* In a run with sites, each COPIES nodes of site 0 are followed by REMOTE_COPIES of site 1. */
static unsigned site_of(size_t number) {
    return number % (COPIES + REMOTE_COPIES) >= COPIES;
}

/* Whether each shard has all of its copies in both sites, and only the home site counts. */
static bool are_sites_healthy(const struct run *run) {
    const struct world *world = run->world;
    const struct map *map = world->nodes[0].map;
    if (map == NULL || map->nodes_count != world->count || map->sites.is_switching) {
        return false;
    }
    for (size_t i = 0; i < world->count; i++) {
        const struct node *node = &world->nodes[i];
        const uint16_t place = map_find(map, node->id.bytes);
        if (place == MAP_NOBODY || node->map == NULL || node->map->index != map->index) {
            return false;
        }
        const struct map_node *member = &map->nodes[place];
        const bool is_home = site_of(i) == run->home;
        size_t copies = 0;
        MAP_FOR_SHARD(map, member->shard, mate) {
            copies += map_same_site(map, place, mate);
        }
        if (member->has_failed || member->is_in_sync != is_home || member->is_complete == is_home ||
            copies != node->peers.copies || world_may_serve(node) != map_is_primary(map, place) ||
            (!is_home && world_status(node).is_voter)) {
            return false;
        }
    }
    return true;
}

/* Causes faults, and then waits until the cluster has been healthy for a second. */
static bool recover(struct run *run, const char *what) {
    struct world *world = run->world;
    cause_faults(run);
    const uint64_t until_ms = world->now_ms + CALM_MS_MAX;
    for (uint64_t healthy_ms = 0; world->broken == NULL && healthy_ms < 1000;) {
        turn(run);
        const bool has_sites = world->count > COPIES && world->nodes[COPIES].site[0] != '\0';
        healthy_ms = (has_sites ? are_sites_healthy(run) : is_healthy(world))
                         ? healthy_ms + WORLD_TURN_MS
                         : 0;
        world_that(world, world->now_ms < until_ms, what);
    }
    return world->broken == NULL;
}

static void check_zones(struct world *world) {
    for (size_t i = 0; i < world->count; i++) {
        for (size_t j = i + COPIES; j < world->count; j += COPIES) {
            world_that(world, world_shard(&world->nodes[i]) != world_shard(&world->nodes[j]),
                       "the copies of a shard are in different zones");
        }
    }
}

static void lose_disk(struct run *run) {
    struct node *node = any_node(run->world);
    const struct map *map = node->map;
    const bool is_spare = map->nodes[map_find(map, node->id.bytes)].listing.is_spare;
    const uint64_t shard = world_shard(node);
    wipe(run, node);
    if (recover(run, "a wiped node takes its place again")) {
        world_that(run->world, is_spare || world_shard(node) == shard,
                   "a wiped node returns to its shard");
    }
}

/* Only the new nodes get the longer list. The last one first starts with keys. */
static void grow(struct run *run) {
    struct world *world = run->world;
    for (; world->count < world->made; world->count++) {
        set_list(run, &world->nodes[world->count], world->made, 0);
    }
    struct node *last = &world->nodes[world->count - 1];
    server_append(last);
    pass(run, 3000);
    world_that(world, last->map != NULL && last->map->nodes_count == 1,
               "a node with keys does not join");
    struct member_status status;
    member_status_read(last->member, &status);
    world_that(world, !status.may_claim, "a node with keys forms no cluster beside its peers");
    wipe(run, last);
    recover(run, "added nodes join, and form shards");
}

static void remove_replica(struct run *run) {
    struct world *world = run->world;
    struct node *node = &world->nodes[world->count - 1];
    while (node->role != MEMBER_REPLICA) {
        node--;
    }
    struct map_change change = {.kind = MAP_NODE_REMOVE};
    memcpy(change.node, node->id.bytes, MAP_ID_BYTES);
    world_propose(world_leader(world), &change, 1, 1);
    pass(run, 2000);
    restart_within(node, 100);
    node->server.copy.count = 0;
    pass(run, 2000);
    world_that(world, world_status(node).peers_state == MEMBER_PEERS_REMOVED,
               "a removed node does not rejoin");
    wipe(run, node);
    recover(run, "an empty node fills a shard that lacks a copy");
}

/* Lets an entry of a running node lead to that node itself, as a stale DNS record can. */
static void misdirect(struct run *run) {
    struct node *node = any_node(run->world);
    struct peer_address address;
    peer_address_parse(span_of_string(run->texts[any_node(run->world)->number]), &address);
    if (node->member != NULL) {
        member_peer_found(node->member, address.name, &node->id);
    }
}

static void repair(struct run *run) {
    struct world *world = run->world;
    world->count = COPIES + world_below(world, world->made - COPIES + 1);
    for (size_t i = 0; i < world->count; i++) {
        set_list(run, &world->nodes[i], world->count, 0);
    }
    pass(run, 500);
    misdirect(run);
    if (recover(run, "empty peers form a cluster")) {
        check_zones(world);
    }
    if (world->broken == NULL && world->count < world->made) {
        grow(run);
    }
    for (int i = 0; world->broken == NULL && i < WIPES; i++) {
        lose_disk(run);
    }
    if (world->broken == NULL) {
        remove_replica(run);
    }
}

/* ---- a cluster that may be lost ---- */

/* Wipes some or all nodes, or gives them another list. */
static void upset(struct run *run) {
    struct world *world = run->world;
    const bool changes_list = world_below(world, 3) == 0;
    const size_t count = COPIES + world_below(world, world->count - COPIES + 1);
    const size_t first = world_below(world, count);
    const uint64_t thirds = 1 + world_below(world, 3);
    for (size_t i = 0; i < world->count; i++) {
        if (world_below(world, 3) >= thirds) {
            continue;
        }
        if (changes_list) {
            set_list(run, &world->nodes[i], count, first);
        } else {
            wipe(run, &world->nodes[i]);
        }
    }
}

/* Leaves a lagging replica as the only running copy of the first shard. Of the two nodes with the
 * latest writes, one is down for a while, and the other returns empty. */
static void leave_stale_replica(struct run *run) {
    struct world *world = run->world;
    struct node *stale = &world->nodes[world->nodes[0].role == MEMBER_REPLICA ? 0 : 1];
    stale->server.lags_until = world->now_ms + 300;
    pass(run, 200);
    const size_t step = 1 + world_below(world, 2);
    struct node *down = &world->nodes[(stale->number + step) % COPIES];
    world_stop(down, false);
    down->down_until = world->now_ms + 4000;
    wipe(run, &world->nodes[(down->number + step) % COPIES]);
    pass(run, 5000);
}

static void destroy(struct run *run) {
    struct world *world = run->world;
    for (size_t i = 0; i < world->count; i++) {
        set_list(run, &world->nodes[i], world->count, 0);
    }
    if (world->count > 4) {
        pass(run, 4000);
        leave_stale_replica(run);
    }
    for (int round = 0; round < 6; round++) {
        cause_faults(run);
        pass(run, world_below(world, 2000));
        fault(world);
        pass(run, world_below(world, 500));
        upset(run);
    }
}

/* ---- two sites ---- */

/* Starts further nodes, up to `count`. Site 0 keeps cluster-bootstrap yes, and may have no name. */
static void add_to_sites(struct run *run, size_t count) {
    struct world *world = run->world;
    size_t listed[2] = {0};
    for (size_t i = 0; i < count || i < COPIES + REMOTE_COPIES; i++) {
        run->lists[site_of(i)][listed[site_of(i)]++] = run->texts[i];
    }
    for (; world->count < count; world->count++) {
        struct node *node = &world->nodes[world->count];
        const unsigned site = site_of(node->number);
        const char *names[] = {world->seed % 8 == 1 ? "east" : "", "west"};
        map_site_name_set(node->site, span_of_string(names[site]));
        restart_within(node, 1500);
        node->peers = (struct member_peers_plan){.addresses = run->lists[site],
                                                 .count = listed[site],
                                                 .remote_addresses = run->lists[!site],
                                                 .remote_count = REMOTE_COPIES,
                                                 .copies = site == 0 ? COPIES : REMOTE_COPIES,
                                                 .may_create = site == 0};
    }
}

/* Returns the standby node with the newest topology. */
static struct node *newest_standby(const struct run *run) {
    struct node *best = NULL;
    for (size_t i = 0; i < run->world->count; i++) {
        struct node *node = &run->world->nodes[i];
        if (site_of(i) != run->home && (best == NULL || node->map->index > best->map->index)) {
            best = node;
        }
    }
    return best;
}

static void switch_sites(struct run *run) {
    struct map_change change = {.kind = MAP_SITE_SWITCH, .flag = true};
    memcpy(change.site, newest_standby(run)->site, MAP_SITE_BYTES);
    world_propose(newest_standby(run), &change, 1, 1);
    run->home = !run->home;
    pass(run, 2000);
    recover(run, "the sites exchange their roles");
}

/* Loses the home site and promotes the other. The nodes return empty, or some with their disks. */
static void lose_home(struct run *run) {
    struct world *world = run->world;
    const uint64_t replicated = world->writes;
    pass(run, 1000);
    const bool wipes_all = world_below(world, 2) == 0;
    for (size_t i = 0; i < world->count; i++) {
        struct node *node = &world->nodes[i];
        if (site_of(i) != run->home) {
            continue;
        }
        if (wipes_all || world_below(world, 2) == 0) {
            wipe(run, node);
        } else {
            world_stop(node, true);
            node->down_until = world->now_ms + 9000;
        }
    }
    pass(run, 8000);
    struct node *promoter = newest_standby(run);
    world_that(world,
               world_leader(world) != promoter && promoter->role == MEMBER_REPLICA &&
                   promoter->map->nodes_count == world->count,
               "only an operator promotes or forgets a site");
    /* Replication to the standby site is asynchronous, so the last writes may be lost. */
    for (uint64_t write = replicated + 1; write < world->promised_capacity; write++) {
        world->promised[write] = 0;
    }
    member_promote_site(promoter->member, 1, false, world_clock(promoter));
    run->home = !run->home;
    pass(run, 1000);
    recover(run, "the former home site returns as the standby");
}

static void use_two_sites(struct run *run) {
    struct world *world = run->world;
    world->count = 0;
    world->follow = distance_follow;
    if (world_below(world, 2) == 0) {
        add_to_sites(run, COPIES);
        recover(run, "the home site forms a cluster alone");
    }
    while (world->broken == NULL && world->count < world->made) {
        add_to_sites(run, world->count <= COPIES ? COPIES + REMOTE_COPIES : world->made);
        recover(run, "each shard gets its copies in both sites");
    }
    void (*const steps[])(struct run * run) = {lose_disk, switch_sites, lose_home};
    const size_t first = world_below(world, 3);
    for (size_t i = 0; world->broken == NULL && i < 3; i++) {
        steps[(first + i) % 3](run);
    }
}

/* ---- seeds ---- */

static bool run_world(uint64_t seed, struct totals *totals, void (*scenario)(struct run *run)) {
    const size_t count =
        scenario == use_two_sites ? NODES_MAX : (size_t[]){3, 6, 4, 3, 9, 5}[seed % 6];
    struct world *world = world_new_varied(seed, count);
    struct run run = {.world = world, .totals = totals};
    world->quorum = 2;
    world->voters = scenario == destroy ? 0 : 3;
    world->shares_config = seed % 7 != 0;
    world->network.keeps_order = true;
    world->ends_silent_links = true;
    for (size_t i = 0; i < world->count; i++) {
        snprintf(run.texts[i], sizeof(run.texts[i]), "tarn-%d:%u", (int)i, world->nodes[i].port);
    }
    scenario(&run);
    const bool has_passed = world->broken == NULL;
    if (!has_passed) {
        printf("FAILED: %s\n", world->broken);
        world_print(world);
    }
    totals->acknowledged += world->acknowledged;
    for (size_t i = 0; i < NODES_MAX; i++) {
        map_return(run.created[i]);
    }
    world_free(world);
    return has_passed;
}

static bool run_seed(uint64_t seed, void *totals) {
    return run_world(seed, totals, repair) && run_world(seed, totals, destroy) &&
           (seed % 4 != 1 || run_world(seed, totals, use_two_sites));
}

static void print_totals(const void *context) {
    const struct totals *totals = context;
    printf("%llu clusters formed, %llu disks wiped, %llu writes acknowledged\n",
           (unsigned long long)totals->clusters, (unsigned long long)totals->wipes,
           (unsigned long long)totals->acknowledged);
}

int main(int count, char **arguments) {
    struct totals totals = {.clusters = 0};
    return seeds_main(
        count, arguments,
        &(struct seeds_plan){
            .count = SEEDS_OF(12), .run = run_seed, .print = print_totals, .totals = &totals});
}
