/* Clusters with cluster-peers, run by an operator who makes mistakes. Each seed runs every scenario
 * on a new cluster, with the production member (cluster_world.h).
 *
 * Besides the checks of each scenario, only one node of a shard may serve, and a read must show
 * every acknowledged write. Both are suspended only while a second history cannot be noticed,
 * because its node reaches no other.
 *
 * operator_simulation [--seed N] [--seeds COUNT]
 */
#include "core/cluster/map/map_sites.h"
#include "core/cluster/member/decisions/config/member_overrides.h"
#include "core/cluster/member/decisions/identity/member_recovery.h"
#include "core/cluster/member/formats/member_bus.h"
#include "core/cluster/member/formats/member_file.h"
#include "core/cluster/member/safety/member_stop.h"
#include "tests/simulation/cluster_distance.h"
#include "tests/simulation/cluster_world.h"
#include "tests/simulation/seeds.h"

#include <stdio.h>
#include <sys/uio.h>

#define NODES_MAX 6
#define COPIES 3
#define WAIT_MS_MAX 90000
#define SHUTDOWN_MS 10000

static const char *const file_names[] = {MEMBER_FILE_NAME, RAFT_STORE_NAME, HINTS_FILE_NAME};
#define FILES (sizeof(file_names) / sizeof(*file_names))

/* A copy of a node's disk. Its WAL is a list of write numbers. */
struct image {
    struct buffer files[FILES];
    struct buffer writes;
    struct history history;
};

struct run {
    struct world *world;
    size_t members; /* the first nodes of the world form the cluster */
    char texts[2 * NODES_MAX][32];
    char *list[2 * NODES_MAX]; /* the names of all nodes, and then a second name of each */
    struct image images[NODES_MAX];
};

/* ---- waiting ---- */

static void pass(struct world *world, uint64_t duration_ms) {
    for (uint64_t i = 0; world->broken == NULL && i < duration_ms; i += WORLD_TURN_MS) {
        world_turn(world);
    }
}

/* Runs the world until the condition holds. */
#define AWAIT(world, condition, what)                                                              \
    for (const uint64_t until_ms = (world)->now_ms + WAIT_MS_MAX;                                  \
         (world)->broken == NULL && !(condition) &&                                                \
         world_that((world), (world)->now_ms < until_ms, (what));) {                               \
        world_turn(world);                                                                         \
    }

/* Whether these nodes have the same topology, with all slots, copies and votes in place. */
static bool is_healthy(const struct node *nodes, size_t count) {
    const struct map *map = nodes[0].map;
    if (map == NULL || map->nodes_count != count || map->slots_owned != SLOTS) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        const struct node *node = &nodes[i];
        const uint16_t place = map_find(map, node->id.bytes);
        if (place == MAP_NOBODY || node->map == NULL || node->map->index != map->index) {
            return false;
        }
        const struct map_node *member = &map->nodes[place];
        if (!member->is_in_sync || member->has_failed || node->role == MEMBER_WAITS ||
            world_status(node).voters != (node->world->voters == 3 ? 3 : (count - 1) | 1) ||
            map_shard_nodes(map, member->shard) != COPIES ||
            world_may_serve(node) != map_is_primary(map, place)) {
            return false;
        }
    }
    return true;
}

/* Waits for a healthy cluster that takes some writes. */
static bool recovers(struct run *run, const char *what) {
    for (int i = 0; i < 2; i++) {
        pass(run->world, 300);
        AWAIT(run->world, is_healthy(run->world->nodes, run->members), what);
    }
    struct map_history seen = {0};
    for (size_t i = 0; i < run->members && run->world->broken == NULL; i++) {
        world_that(run->world, map_history_add(&seen, run->world->nodes[i].map),
                   "all nodes have the same topology");
    }
    map_history_free(&seen);
    return run->world->broken == NULL;
}

/* ---- the operator's actions ---- */

static void restart_soon(struct node *node) {
    world_stop(node, false);
    node->down_until = node->world->now_ms + 1 + world_below(node->world, 200);
}

static void start_with_list(struct node *node, char *const *list, size_t count) {
    node->peers = (struct member_peers_plan){
        .addresses = list, .count = count, .copies = COPIES, .may_create = true};
    restart_soon(node);
}

static bool forms(struct run *run, size_t count) {
    run->members = count;
    for (size_t i = 0; i < count; i++) {
        start_with_list(&run->world->nodes[i], run->list, count);
    }
    return recovers(run, "empty peers form a cluster");
}

/* Forms a cluster of one or two shards. */
static bool forms_any(struct run *run) {
    return forms(run, COPIES * (1 + world_below(run->world, 2)));
}

static void save_image(struct run *run, const struct node *node) {
    struct image *image = &run->images[node->number];
    for (size_t i = 0; i < FILES; i++) {
        int error = 0;
        struct disk_file *file = node->disk.open(node->disk.context, file_names[i], false, &error);
        const size_t size = (size_t)node->disk.size(file);
        node->disk.read(file, buffer_reserve(&image->files[i], size), size, 0);
        buffer_commit(&image->files[i], size);
        node->disk.close(file);
    }
    const struct copy *copy = &node->server.copy;
    buffer_append(&image->writes, copy->writes, copy->count * sizeof(*copy->writes));
    image->history = copy->history;
}

/* Stops the node, and gives it the data of the image without the cluster's files. */
static void restore_data(const struct image *image, struct node *node) {
    world_stop(node, false);
    world_wipe(node);
    for (size_t at = 0; at < image->writes.length; at += sizeof(uint64_t)) {
        uint64_t write = 0;
        memcpy(&write, image->writes.bytes + at, sizeof(write));
        copy_push(&node->server.copy, write);
    }
    node->server.copy.history = image->history;
}

/* Restarts the node with an image, which may be that of another node. */
static void restart_from(const struct image *image, struct node *node) {
    restore_data(image, node);
    for (size_t i = 0; i < FILES; i++) {
        const struct buffer *bytes = &image->files[i];
        int error = 0;
        struct disk_file *file = node->disk.open(node->disk.context, file_names[i], true, &error);
        node->disk.write(file, &(struct iovec){bytes->bytes, bytes->length}, 1, 0);
        node->disk.close(file);
    }
    restart_soon(node);
}

/* Restarts the node with its own image. */
static void restart_from_image(const struct run *run, struct node *node) {
    restart_from(&run->images[node->number], node);
}

/* Restarts the node with an empty data directory. */
static void restart_empty(struct node *node) {
    restart_soon(node);
    world_wipe(node);
}

/* Stops all members. Each starts again within the given time. */
static void restart_all(struct run *run, uint64_t within_ms) {
    for (size_t i = 0; i < run->members; i++) {
        world_stop(&run->world->nodes[i], world_below(run->world, 2) == 0);
        run->world->nodes[i].down_until =
            run->world->now_ms + 1 + world_below(run->world, within_ms);
    }
}

static struct node *any_member(const struct run *run) {
    return &run->world->nodes[world_below(run->world, run->members)];
}

/* Returns the node of the same shard that is so many places further in the list. */
static struct node *mate_of(const struct node *node, size_t distance) {
    return &node->world->nodes[node->number / COPIES * COPIES + (node->number + distance) % COPIES];
}

static struct node *primary_of(const struct node *node) {
    const struct map *map = node->map;
    return world_find(node->world,
                      map->nodes[map_primary_of(map, map_find(map, node->id.bytes))].id);
}

/* Has the node add entries to the Raft log, and checks that each answer is true. */
static void propose(struct node *node, uint64_t count) {
    struct world *world = node->world;
    for (uint64_t i = 0; i < count && world->broken == NULL; i++) {
        const uint64_t index = node->map->index;
        world_propose(node, NULL, 0, 1);
        AWAIT(world, world->answers[1].is_there, "a proposal is answered");
        world_that(world, world->answers[1].error[0] == '\0' && node->map->index > index,
                   "a node can change the topology");
    }
}

/* Makes the images outdated. The node restarts up to twice, and the Raft log may be compacted. */
static void move_on(struct run *run, struct node *node) {
    for (uint64_t i = world_below(run->world, 3); i > 0; i--) {
        restart_soon(node);
        recovers(run, "a node restarts");
    }
    propose(node, world_below(run->world, 8) == 0 ? 330 : 3);
}

static void set_isolated(struct node *node, bool is_isolated) {
    for (size_t i = 0; i < NODES_MAX; i++) {
        node->world->network.is_cut[i][node->number] = is_isolated && i != node->number;
        node->world->network.is_cut[node->number][i] = is_isolated && i != node->number;
    }
}

/* Claims a slot once the member allows it, as a server with keys does. */
static void claim_slot(struct node *node) {
    struct world *world = node->world;
    AWAIT(world, world_status(node).may_claim, "a node with keys may create a cluster");
    if (world->broken == NULL) {
        struct map_change change = {.kind = MAP_SLOTS_ADD};
        memcpy(change.node, node->id.bytes, MAP_ID_BYTES);
        slot_set_add(&change.slots, 7);
        world_propose(node, &change, 1, 1);
        pass(world, 200);
    }
}

static void check_failover(struct run *run) {
    struct world *world = run->world;
    struct node *primary = primary_of(&world->nodes[0]);
    world_stop(primary, false);
    const uint64_t stopped_ms = world->now_ms;
    AWAIT(world,
          mate_of(primary, 1)->server.confirmed_ms > stopped_ms ||
              mate_of(primary, 2)->server.confirmed_ms > stopped_ms,
          "the cluster survives the loss of a primary");
}

/* ---- old disks ---- */

static void restore_a_member(struct run *run) {
    if (!forms_any(run)) {
        return;
    }
    struct node *node = any_member(run);
    save_image(run, node);
    move_on(run, node);
    run->world->wall_clocks_stand = world_below(run->world, 2) == 0;
    restart_from_image(run, node);
    if (recovers(run, "a restored node catches up")) {
        propose(node, 1);
    }
}

static void restore_a_majority(struct run *run) {
    if (!forms(run, COPIES)) {
        return;
    }
    struct node *current = any_member(run);
    save_image(run, mate_of(current, 1));
    save_image(run, mate_of(current, 2));
    move_on(run, current);
    /* A write that only the other two disks have would be destroyed with them. */
    AWAIT(run->world, current->server.copy.count == primary_of(current)->server.copy.count,
          "the node has all writes");
    restart_soon(current);
    restart_from_image(run, mate_of(current, 1));
    restart_from_image(run, mate_of(current, 2));
    recovers(run, "restored voters elect the one with the current log");
}

/* The later writes are lost, but the node that has them must not stay stale. */
static void restore_a_majority_without_the_rest(struct run *run) {
    struct world *world = run->world;
    if (!forms(run, COPIES)) {
        return;
    }
    struct node *absent = any_member(run);
    save_image(run, mate_of(absent, 1));
    save_image(run, mate_of(absent, 2));
    if (world_below(world, 3) != 0) {
        restart_all(run, 200);
        recovers(run, "the lost history has an election too");
    }
    const bool compacts = world->seed % 6 == 0;
    propose(absent, compacts ? 400 : 1 + world_below(world, 20));
    world_stop(absent, false);
    world->is_split = true;
    for (size_t i = 0; i < COPIES; i++) {
        world->nodes[i].has_own_history = true;
    }
    restart_from_image(run, mate_of(absent, 1));
    restart_from_image(run, mate_of(absent, 2));
    AWAIT(world, world_may_serve(mate_of(absent, 1)) || world_may_serve(mate_of(absent, 2)),
          "a restored majority serves");
    pass(world, world_below(world, 6000));
    propose(mate_of(absent, 1), compacts ? 330 : world_below(world, 30));
    restart_soon(absent);
    recovers(run, "a node with a lost history rejoins");
}

/* Pauses or restarts some nodes of one history: its leader, or all of them. Returns true if that
 * history may lack a leader for longer than an election. */
static bool disturb_history(struct world *world, bool is_restored) {
    const uint64_t how = world_below(world, 5);
    const bool hits_all = how > 2;
    for (struct node *node = world->nodes; how != 0 && node < world->nodes + NODES_MAX; node++) {
        if (node->has_own_history != is_restored || !(hits_all || world_status(node).is_leader)) {
            continue;
        }
        const uint64_t until_ms = world->now_ms + 1 + world_below(world, hits_all ? 8000 : 3000);
        if (how % 2 == 0) {
            world_stop(node, false);
            node->down_until = until_ms;
        } else {
            node->paused_until = until_ms;
        }
    }
    return hits_all;
}

/* Reconnects the restored nodes while most current nodes are down, and then starts those. */
static void reconnect_in_an_outage(struct world *world) {
    const struct node *survivor = NULL;
    for (struct node *node = world->nodes; node < world->nodes + NODES_MAX; node++) {
        if (!node->has_own_history && survivor == NULL) {
            survivor = node;
        } else if (!node->has_own_history) {
            world_stop(node, false);
        }
    }
    pass(world, 3000);
    for (size_t i = 0; i < NODES_MAX; i++) {
        set_isolated(&world->nodes[i], false);
    }
    AWAIT(world, world_status(survivor).problem != NULL, "only the side with a leader serves");
    for (size_t i = 0; i < NODES_MAX; i++) {
        if (world->nodes[i].member == NULL) {
            restart_soon(&world->nodes[i]);
        }
    }
}

/* Restores two of three voters after their votes have moved, in a network of their own. Stores
 * them in `old`, which must be zeroed. */
static bool forms_with_a_branch(struct run *run, struct node *old[2]) {
    struct world *world = run->world;
    world->voters = 3;
    world->migrates_replicas = false;
    if (!forms(run, NODES_MAX)) {
        return false;
    }
    for (size_t i = 0; i < NODES_MAX; i++) {
        if (world_status(&world->nodes[i]).is_voter) {
            old[old[0] != NULL] = &world->nodes[i];
            save_image(run, &world->nodes[i]);
        }
    }
    for (size_t i = 0; i < 2; i++) {
        world_stop(old[i], false);
        pass(world, 8000);
    }
    world_that(world, world_leader(world) != NULL, "other nodes get the votes");
    world->is_split = true;
    for (size_t i = 0; i < 2; i++) {
        set_isolated(old[i], true);
        old[i]->has_own_history = true;
        restart_from_image(run, old[i]);
    }
    world->network.is_cut[old[0]->number][old[1]->number] = false;
    world->network.is_cut[old[1]->number][old[0]->number] = false;
    AWAIT(world, world_status(old[0]).is_leader || world_status(old[1]).is_leader,
          "the restored voters elect a leader");
    return world->broken == NULL;
}

static void restore_former_voters(struct run *run) {
    struct world *world = run->world;
    struct node *old[2] = {NULL, NULL};
    if (!forms_with_a_branch(run, old)) {
        return;
    }
    pass(world, 200 + world_below(world, 6000));
    propose(old[0], world_below(world, 2) * 30);
    if (world->seed % 6 == 0) {
        reconnect_in_an_outage(world);
        recovers(run, "the current nodes regain service");
        return;
    }
    disturb_history(world, true);
    pass(world, world_below(world, 2) * 4000);
    const bool has_outage = disturb_history(world, false);
    pass(world, world_below(world, 1000));
    const uint64_t second_turn = world_below(world, 2) * world_below(world, 600);
    set_isolated(old[0], false);
    /* Their term can still cause one election, which leaves the primaries alone. */
    for (uint64_t turn = 0; turn < 1000; turn++) {
        if (turn == second_turn) {
            set_isolated(old[1], false);
        }
        world_turn(world);
        for (struct node *node = world->nodes; node < world->nodes + NODES_MAX; node++) {
            world_that(world,
                       has_outage || node->has_own_history || world_status(node).problem == NULL,
                       "former voters fence no current node");
        }
    }
    recovers(run, "former voters rejoin");
}

static bool is_raft_message(struct span bytes) {
    struct member_message message;
    return member_message_read(bytes, &message) && message.kind == MEMBER_RAFT;
}

/* The links are up long before the trunk has a leader, so their first hellos decide nothing. */
static void reconnect_before_an_election(struct run *run) {
    struct world *world = run->world;
    struct node *old[2] = {NULL, NULL};
    if (!forms_with_a_branch(run, old)) {
        return;
    }
    propose(old[0], 1);
    pass(world, 200);
    world->loses = is_raft_message;
    pass(world, 8000);
    set_isolated(old[0], false);
    set_isolated(old[1], false);
    pass(world, 8000);
    world->loses = NULL;
    recovers(run, "a branch learns that the trunk has elected a leader");
}

/* Whether the node lets its users do more than inspect it. */
static bool trusts_users(const struct node *node) {
    return member_overrides(node->member)->freshness == OVERRIDES_USABLE;
}

/* Whether the node reports a problem with these words. */
static bool reports(const struct node *node, const char *words) {
    const char *problem = world_status(node).problem;
    return problem != NULL && strstr(problem, words) != NULL;
}

/* Restores all nodes except a primary, which is cut off and needs no promises. It must keep its
 * Raft log: a shard whose copies all gave up theirs could never elect a primary. */
static void restore_a_majority_of_two_shards(struct run *run) {
    struct world *world = run->world;
    world->voters = 0;
    world->quorum = 1;
    world->migrates_replicas = false;
    if (!forms(run, NODES_MAX)) {
        return;
    }
    struct node *absent = primary_of(any_member(run));
    for (size_t i = 0; i < NODES_MAX; i++) {
        save_image(run, &world->nodes[i]);
        world->nodes[i].has_own_history = true;
    }
    world_stop(mate_of(absent, 1), false);
    world_stop(mate_of(absent, 2), false);
    AWAIT(world, absent->server.lease.until_ms == UINT64_MAX, "a primary continues alone");
    world->is_split = true;
    set_isolated(absent, true);
    for (size_t i = 1; i < NODES_MAX; i++) {
        restart_from_image(run, &world->nodes[(absent->number + i) % NODES_MAX]);
    }
    AWAIT(world, world_may_serve(mate_of(absent, 1)) || world_may_serve(mate_of(absent, 2)),
          "the restored nodes elect another primary");
    if (world_below(world, 2) == 0) {
        restart_soon(absent);
    }
    set_isolated(absent, false);
    AWAIT(world, reports(absent, "The leader lacks"), "a contradicted node keeps its Raft log");
    pass(world, 50 + world_below(world, 4000));
    world_that(world, !world_may_serve(absent), "a contradicted node is no second primary");
    world_that(world, world->broken != NULL || !trusts_users(absent),
               "a contradicted node distrusts its users");
    if (world_below(world, 2) == 0) {
        restart_empty(absent);
        recovers(run, "the emptied node rejoins");
        return;
    }
    for (size_t i = 1; i < NODES_MAX; i++) {
        world_stop(&world->nodes[(absent->number + i) % NODES_MAX], false);
    }
    AWAIT(world, trusts_users(absent), "the operator can log in to recover from that node");
}

/* Sets the write-quorum of the primary and its shard, but not that by which the model checks. */
static void set_quorum(struct node *primary, uint16_t quorum) {
    struct world *world = primary->world;
    const uint16_t checked = world->quorum;
    world->quorum = quorum;
    world_settings(primary);
    world->quorum = checked;
    AWAIT(world, world_status(primary).quorum == quorum, "a new write quorum takes effect");
}

/* Stops a replica, and returns the primary once it is the only voter. The voters shrink only while
 * the write quorum is 1. */
static struct node *leave_one_voter(struct run *run) {
    struct node *node = primary_of(any_member(run));
    set_quorum(node, 1);
    world_stop(mate_of(node, 1), false);
    AWAIT(run->world, world_status(node).voters == 1 && world_status(node).is_leader,
          "the primary votes alone");
    set_quorum(node, run->world->quorum);
    pass(run->world, 200);
    return node;
}

/* Lets a restored node write its own history, while the others are cut off or down. */
static void run_alone(struct node *node) {
    struct world *world = node->world;
    const bool are_down = world_below(world, 2) == 0;
    world->is_split = true;
    node->has_own_history = true;
    set_isolated(node, true);
    for (size_t i = 1; are_down && i < COPIES; i++) {
        world_stop(mate_of(node, i), false);
    }
    for (uint64_t i = 1 + world_below(world, 3); i > 0; i--) {
        restart_soon(node);
        AWAIT(world, world_may_serve(node), "the only voter serves without the others");
        propose(node, world_below(world, 40));
    }
    set_isolated(node, false);
    for (size_t i = 1; are_down && i < COPIES; i++) {
        restart_soon(mate_of(node, i));
    }
    AWAIT(world, node->role == MEMBER_WAITS, "a restored node yields at its first contact");
    world->is_split = false;
    if (world_below(world, 2) == 0) {
        pass(world, world_below(world, 300));
        restart_soon(node);
    }
}

static void restore_the_only_voter(struct run *run) {
    struct world *world = run->world;
    if (!forms(run, COPIES)) {
        return;
    }
    struct node *node = leave_one_voter(run);
    save_image(run, node);
    if (world_below(world, 2) == 0) {
        restart_soon(node);
    }
    restart_soon(mate_of(node, 1));
    if (recovers(run, "the cluster has three voters again")) {
        move_on(run, node);
        restart_from_image(run, node);
        if (world_below(world, 3) != 0) {
            run_alone(node);
        }
    }
    if (recovers(run, "the restored voter rejoins")) {
        check_failover(run);
    }
}

/* The restored voter has the highest history epoch, and its report would complete an election. The
 * watermark that would also discredit that report is lost. */
static void restore_the_only_voter_in_an_outage(struct run *run) {
    struct world *world = run->world;
    if (!forms(run, COPIES)) {
        return;
    }
    struct node *node = leave_one_voter(run);
    struct node *current = mate_of(node, 1);
    save_image(run, node);
    restart_soon(current);
    if (!recovers(run, "the cluster has three voters again")) {
        return;
    }
    const uint64_t epoch = current->epoch;
    world_stop(current, false);
    current->disk.remove(current->disk.context, HINTS_FILE_NAME);
    world_stop(mate_of(node, 2), false);
    world->is_split = true;
    node->has_own_history = true;
    restart_from_image(run, node);
    AWAIT(world, world_may_serve(node), "the only voter serves without the others");
    propose(node, 40);
    restart_soon(node);
    AWAIT(world, world_may_serve(node), "the only voter serves in a higher epoch");
    pass(world, 500);
    restart_soon(current);
    AWAIT(world, world_status(current).is_leader, "an outdated node votes for a current one");
    world->is_split = false;
    pass(world, 8000);
    world_that(world, current->epoch == epoch, "an outdated node completes no election");
    restart_soon(mate_of(node, 2));
    recovers(run, "the data of an outdated node wins no election");
}

/* No disk is restored, so nothing may be taken for a second history. */
static void restart_the_only_voter(struct run *run) {
    struct world *world = run->world;
    if (!forms(run, COPIES)) {
        return;
    }
    struct node *node = leave_one_voter(run);
    for (uint64_t i = world_below(world, 80); i > 0; i--) {
        struct node *restarted = mate_of(node, world_below(world, 4) == 0 ? 2 : 0);
        restarted->disk_latency_ms = world_below(world, 2) * world_below(world, 30);
        world_stop(restarted, true);
        restart_soon(restarted);
        pass(world, world_below(world, 1800));
        world_greet(world);
        restarted->disk_latency_ms = 0;
    }
    restart_soon(mate_of(node, 1));
    recovers(run, "the only voter keeps its cluster through restarts");
}

/* Whether the message is a hello that goes through a relay. */
static bool is_relayed_hello(struct span bytes) {
    struct member_message message;
    return member_message_read(bytes, &message) && message.kind == MEMBER_RELAYED &&
           member_message_read(message.relay.body, &message) && message.kind == MEMBER_HELLO;
}

/* Without a replica's hello, the only voter cannot know whose data is newer. */
static void lose_the_hellos_of_a_replica(struct run *run) {
    struct world *world = run->world;
    if (!forms(run, COPIES)) {
        return;
    }
    struct node *node = leave_one_voter(run);
    struct node *replica = mate_of(node, 1);
    world->network.is_cut[node->number][replica->number] = true;
    world->loses = is_relayed_hello;
    restart_soon(node);
    restart_soon(replica);
    AWAIT(world, world_may_serve(node) && member_is_relayed(node->member, &replica->id),
          "the only voter reaches its replica through a relay");
    pass(world, 2000);
    world_that(world, node->server.withholds[replica->number], "a pulse does not replace a hello");
    world->loses = NULL;
    AWAIT(world, !node->server.withholds[replica->number], "a lost hello is repeated");
}

/* The Raft log is complete, so the node still counts as in sync. Its WAL is old or deleted. */
static void lose_only_writes(struct run *run) {
    struct world *world = run->world;
    if (!forms_any(run)) {
        return;
    }
    struct node *node = any_member(run);
    save_image(run, node);
    mate_of(node, 1)->server.lags_until = world->now_ms + world_below(world, 1000);
    pass(world, 500);
    if (world_below(world, 2) == 0) {
        buffer_clear(&run->images[node->number].writes);
        run->images[node->number].history = (struct history){.epoch = 0};
    }
    restart_from_image(run, node);
    recovers(run, "a node gets its writes back from the other copies");
}

/* Forms two shards whose voters survive the loss of two nodes, and keeps an old image of each
 * node. */
static bool forms_with_old_images(struct run *run) {
    run->world->voters = 0;
    run->world->migrates_replicas = false;
    if (!forms(run, NODES_MAX)) {
        return false;
    }
    for (size_t i = 0; i < NODES_MAX; i++) {
        save_image(run, &run->world->nodes[i]);
    }
    pass(run->world, 4000);
    return true;
}

/* Two nodes have the latest writes. One stops, perhaps as a reserve, and the other is restored. */
static void restore_beside_a_stopped_copy(struct run *run) {
    struct world *world = run->world;
    if (!forms_with_old_images(run)) {
        return;
    }
    struct node *primary = primary_of(any_member(run));
    struct node *behind = mate_of(primary, 2);
    behind->server.lags_until = UINT64_MAX;
    if (world_below(world, 2) == 0) {
        world_stop(behind, false);
    }
    pass(world, 8000);
    if (world_below(world, 3) == 0) {
        const uint64_t epoch = primary->epoch;
        restart_soon(primary);
        AWAIT(world, mate_of(primary, 1)->epoch != epoch, "the shard gets a new epoch");
        pass(world, 300);
    }
    const bool restores_primary = world_below(world, 2) == 0;
    struct node *stopped = mate_of(primary, restores_primary);
    struct node *restored = mate_of(primary, !restores_primary);
    world_stop(stopped, false);
    pass(world, restores_primary * world_below(world, 2) * 4000);
    restart_from_image(run, restored);
    AWAIT(world, world_status(restored).is_rolled_back, "a node learns that it was restored");
    pass(world, world_below(world, 20000));
    behind->server.lags_until = 0;
    restart_soon(behind);
    restart_soon(stopped);
    recovers(run, "the shard waits for the copy with the acknowledged writes");
}

/* The primary's image is from its time in another shard, which has had more failovers. */
static void restore_another_shard(struct run *run) {
    if (!forms_with_old_images(run)) {
        return;
    }
    struct node *primary = primary_of(any_member(run));
    struct image *image = &run->images[primary->number];
    const struct copy *other =
        &run->world->nodes[(primary->number + COPIES) % NODES_MAX].server.copy;
    buffer_clear(&image->writes);
    buffer_append(&image->writes, other->writes, other->count * sizeof(*other->writes));
    image->history = other->history;
    image->history.epoch += 5;
    if (world_below(run->world, 2) == 0) {
        AWAIT(run->world, mate_of(primary, 2)->server.copy.count == primary->server.copy.count,
              "the only intact node has all writes");
        restart_from_image(run, mate_of(primary, 1));
    }
    restart_from_image(run, primary);
    recovers(run, "the data of another shard wins no election");
}

/* Keeps the only other copy of the latest writes down for a while, and then starts it. */
static void expect_wait_for(struct run *run, struct node *stopped, const struct node *restored) {
    stopped->down_until = 0;
    pass(run->world, 8000);
    AWAIT(run->world, world_status(restored).is_rolled_back, "a node learns that it was restored");
    for (size_t i = 0; i < NODES_MAX; i++) {
        set_isolated(&run->world->nodes[i], false);
        run->world->nodes[i].server.lags_until = 0;
    }
    restart_soon(stopped);
    recovers(run, "the shard waits for the copy with the acknowledged writes");
}

/* Only the disks of the other nodes know the watermark. */
static void restore_in_a_power_failure(struct run *run) {
    if (!forms_with_old_images(run)) {
        return;
    }
    struct node *restored = any_member(run);
    world_stop(mate_of(restored, 2), false);
    pass(run->world, 8000);
    restart_from_image(run, restored);
    restart_all(run, 1000);
    expect_wait_for(run, mate_of(restored, 1), restored);
}

/* The restored node's only link is to a node that knows no watermark. */
static void restore_behind_a_relay(struct run *run) {
    struct world *world = run->world;
    if (!forms_with_old_images(run)) {
        return;
    }
    struct node *restored = &world->nodes[(world_leader(world)->number + COPIES) % NODES_MAX];
    struct node *relay = mate_of(restored, 2);
    world_stop(relay, false);
    pass(world, 8000);
    world_stop(mate_of(restored, 1), false);
    restart_from_image(run, relay);
    restart_from_image(run, restored);
    set_isolated(restored, true);
    world->network.is_cut[relay->number][restored->number] = false;
    world->network.is_cut[restored->number][relay->number] = false;
    expect_wait_for(run, mate_of(restored, 1), restored);
}

/* Whether the leader's topology shows the node as a reserve. */
static bool is_reserve(const struct node *node) {
    const struct node *leader = world_leader(node->world);
    return leader != NULL && leader->map->nodes[map_find(leader->map, node->id.bytes)].is_reserve;
}

/* The replica has become a reserve in an election, and has not followed the winner since. */
static void restore_a_reserve_after_a_failover(struct run *run) {
    struct world *world = run->world;
    if (!forms_with_old_images(run)) {
        return;
    }
    struct node *primary = primary_of(any_member(run));
    struct node *restored = mate_of(primary, 1);
    world_stop(mate_of(primary, 2), false);
    pass(world, 8000);
    world->is_data_cut[primary->number][restored->number] = true;
    pass(world, 200);
    if (world_below(world, 2) == 0) {
        world_stop(restored, false);
    }
    restart_soon(primary);
    AWAIT(world, is_reserve(restored), "a replica that lags in an election becomes a reserve");
    pass(world, 200);
    world_stop(primary, false);
    world->is_data_cut[primary->number][restored->number] = false;
    restart_from_image(run, restored);
    restart_soon(mate_of(primary, 2));
    expect_wait_for(run, primary, restored);
}

/* No watermark survives, and the first leader hears the only replica a little later than the
 * primary. */
static void restore_a_primary_in_a_full_restart(struct run *run) {
    struct world *world = run->world;
    if (!forms_with_old_images(run)) {
        return;
    }
    struct node *primary = primary_of(any_member(run));
    struct node *replica = mate_of(primary, 1);
    world_stop(mate_of(primary, 2), false);
    pass(world, 6000);
    restart_from_image(run, primary);
    for (struct node *node = world->nodes; node < world->nodes + NODES_MAX; node++) {
        world_stop(node, false);
        node->disk.remove(node->disk.context, HINTS_FILE_NAME);
        node->down_until = world->now_ms + 1;
    }
    pass(world, 50);
    replica->paused_until = UINT64_MAX;
    AWAIT(world, world_leader(world) != NULL, "the cluster restarts");
    replica->paused_until = world->now_ms + 100;
    recovers(run, "a new leader waits briefly for a replica");
}

/* No copy has the later writes, so waiting would not help. */
static void restore_a_whole_shard(struct run *run) {
    if (!forms_with_old_images(run)) {
        return;
    }
    run->world->is_split = true;
    const struct node *node = any_member(run);
    for (size_t i = 0; i < COPIES; i++) {
        restart_from_image(run, mate_of(node, i));
    }
    recovers(run, "a shard continues from its restored disks");
}

/* ---- clones ---- */

/* Starts the node's image on another machine, and returns that machine. */
static struct node *start_clone(struct run *run, const struct node *node) {
    struct node *clone = &run->world->nodes[COPIES];
    clone->peers = node->peers;
    restart_from(&run->images[node->number], clone);
    return clone;
}

/* Checks that the process gives up, and trusts no user that the cluster may delete. */
static void expect_fence(struct node *node) {
    struct world *world = node->world;
    AWAIT(world, reports(node, "has the same ID"), "the second process with an ID gives up");
    pass(world, 4000);
    world_that(world, world->broken != NULL || (node->role == MEMBER_WAITS && !trusts_users(node)),
               "a duplicate serves nothing, and distrusts its users");
}

static void clone_a_running_node(struct run *run) {
    struct world *world = run->world;
    if (!forms(run, COPIES)) {
        return;
    }
    const bool votes_alone = world_below(world, 2) == 0;
    struct node *node = votes_alone ? leave_one_voter(run) : any_member(run);
    const uint64_t epoch = node->epoch;
    save_image(run, node);
    propose(node, world_below(world, 3));
    expect_fence(start_clone(run, node));
    world_that(world, node->epoch == epoch && node->role != MEMBER_WAITS,
               "a clone does not disturb the original");
    if (votes_alone) {
        restart_soon(mate_of(node, 1));
    }
    restart_soon(node);
    recovers(run, "the original keeps its place through a restart");
}

/* The clone takes the place, like a restored disk. The operator then follows the advice. */
static void clone_a_restarting_node(struct run *run) {
    struct world *world = run->world;
    if (!forms(run, COPIES)) {
        return;
    }
    struct node *node = any_member(run);
    save_image(run, node);
    propose(node, world_below(world, 3));
    pass(world, 500);
    world_stop(node, false);
    struct node *clone = start_clone(run, node);
    node->was_wiped = true; /* It will lack what the clone has synced under its ID. */
    const bool is_race = world_below(world, 2) == 0;
    pass(world, is_race ? 0 : 300 + world_below(world, 3000));
    restart_soon(node);
    AWAIT(world, node->has_left_bus || clone->has_left_bus, "one of two processes leaves");
    expect_fence(node->has_left_bus ? node : clone);
    world_stop(clone, false);
    restart_soon(node);
    recovers(run, "the original takes its place back");
}

/* Whether the node is a primary according to its own topology. */
static bool is_listed_primary(const struct node *node) {
    return map_is_primary(node->map, map_find(node->map, node->id.bytes));
}

/* Isolates a running clone, and makes it the primary of a recovered cluster. */
static void recover_clone(struct node *clone) {
    struct world *world = clone->world;
    set_isolated(clone, true);
    AWAIT(world, world_status(clone).lacks_leader, "an isolated clone has no leader");
    if (world->broken != NULL) {
        return;
    }
    member_override(clone->member, 1, world_clock(clone));
    AWAIT(world, world_status(clone).is_leader, "a clone creates a recovered cluster");
    pass(world, 1000);
    if (!is_listed_primary(clone)) {
        member_fail_over(clone->member, 1, MEMBER_TAKEOVER, world_clock(clone));
    }
    AWAIT(world, is_listed_primary(clone), "a clone takes over its shard");
}

/* Runs the world, and checks that the shard mates of the node stay in GROUP and are not fenced. */
static void expect_undisturbed(const struct node *node, const struct raft_id *group) {
    struct world *world = node->world;
    for (uint64_t turn = 0; turn < 1600 && world->broken == NULL; turn++) {
        world_turn(world);
        for (size_t i = 1; i < COPIES; i++) {
            const struct node *mate = mate_of(node, i);
            world_that(world, mate->member == NULL || member_recovery_fence(mate->member) == NULL,
                       "a drill fences no production node");
            world_that(world, raft_id_equal(&mate->group, group),
                       "no production node joins a drill");
        }
    }
}

/* Restarts none, one or both of the node's shard mates. */
static void restart_some_mates(const struct node *node) {
    for (size_t i = 1; i < COPIES; i++) {
        if (world_below(node->world, 2) == 0) {
            restart_soon(mate_of(node, i));
        }
    }
}

/* Recovers the clone of a stopped node, and connects it with production. The clone has the
 * original's address, or another one. There it may have joined production before the drill. */
static void drill_with_a_stopped_node(struct run *run) {
    struct world *world = run->world;
    world->settings.requires_full_coverage = false;
    if (!forms(run, COPIES)) {
        return;
    }
    struct node *node = any_member(run);
    const struct raft_id group = node->group;
    const bool keeps_address = world->seed % 4 == 0;
    const bool joins_first = world->seed % 4 == 1;
    save_image(run, node);
    world_stop(node, false);
    if (world->seed % 4 == 2) {
        restart_soon(mate_of(node, 1)); /* as if an outage had taken the node */
        restart_soon(mate_of(node, 2));
    }
    pass(world, 10000);
    world->is_split = world->is_overridden = true;
    struct node *clone = keeps_address ? node : &world->nodes[COPIES];
    node->was_wiped = node->has_own_history = clone->has_own_history = true;
    clone->peers = node->peers;
    set_isolated(clone, !joins_first);
    restart_from(&run->images[node->number], clone);
    pass(world, 4000);
    recover_clone(clone);
    if (world->seed % 4 != 2) {
        restart_some_mates(node);
    }
    pass(world, 4000);
    set_isolated(clone, false);
    expect_undisturbed(node, &group);
    world_that(world, reports(mate_of(node, 1), "If it is a drill"), "production warns of a drill");
    restart_some_mates(node);
    expect_undisturbed(node, &group);
    if (keeps_address) {
        restart_from_image(run, node);
    } else {
        restart_soon(node);
    }
    recovers(run, "the original returns, even while the drill runs");
}

/* Whether a recovery has fenced both shard mates of the node. */
static bool has_fenced_mates(const struct node *node) {
    bool is_fenced = true;
    for (size_t i = 1; i < COPIES; i++) {
        const struct node *mate = mate_of(node, i);
        is_fenced &= mate->member != NULL && member_recovery_fence(mate->member) != NULL;
    }
    return is_fenced;
}

/* Recovers one node after an outage, so without a witness. The other two revive the old cluster,
 * and are fenced. Then either side restarts, and the survivor may get a new address. */
static void restart_after_a_fence(struct run *run) {
    struct world *world = run->world;
    if (!forms(run, COPIES)) {
        return;
    }
    struct node *node = any_member(run);
    for (size_t i = 0; i < COPIES; i++) {
        world_stop(&world->nodes[i], false);
        world->nodes[i].has_own_history = true;
    }
    world->is_split = world->is_overridden = true;
    restart_soon(node);
    pass(world, 4000);
    recover_clone(node);
    restart_soon(mate_of(node, 1));
    restart_soon(mate_of(node, 2));
    pass(world, 10000);
    set_isolated(node, false);
    AWAIT(world, has_fenced_mates(node), "a recovery after an outage fences the old nodes");
    for (uint64_t round = 0; round < 3 && world->broken == NULL; round++) {
        pass(world, 1000);
        if ((world->seed + round) % 3 == 0) {
            restart_soon(node);
            node->subnet = (unsigned)world_below(world, 2);
            pass(world, 10000);
        }
        restart_soon(mate_of(node, 1));
        restart_soon(mate_of(node, 2));
        for (uint64_t turn = 0; turn < 800 && world->broken == NULL; turn++) {
            world_turn(world);
            world_that(world,
                       !world_may_serve(mate_of(node, 1)) && !world_may_serve(mate_of(node, 2)),
                       "a fenced node does not serve after a restart");
        }
        AWAIT(world, has_fenced_mates(node), "a recovery fences the same nodes again");
    }
}

/* ---- one list, one cluster ---- */

static void delete_the_cluster_directory(struct run *run) {
    struct world *world = run->world;
    if (!forms(run, COPIES)) {
        return;
    }
    struct node *node = any_member(run);
    save_image(run, node);
    for (size_t i = 0; i < COPIES; i++) {
        world_stop(&world->nodes[i], true);
    }
    restore_data(&run->images[node->number], node);
    restart_soon(node);
    claim_slot(node);
    for (size_t i = world_below(world, 2); i < COPIES; i++) {
        restart_soon(mate_of(node, i));
    }
    AWAIT(world, world_may_serve(mate_of(node, 1)) || world_may_serve(mate_of(node, 2)),
          "the established cluster serves");
    pass(world, 500);
    world_that(world, !world_may_serve(node), "a provisional cluster stops beside another one");
    set_isolated(node, true);
    restart_soon(node);
    pass(world, 2000);
    world_that(world, !world_may_serve(node), "it stays stopped after a restart");
    set_isolated(node, false);
    restart_empty(node);
    recovers(run, "the emptied node joins the established cluster");
}

static void leave_a_key(struct run *run) {
    run->members = COPIES;
    struct node *node = any_member(run);
    const bool starts_alone = world_below(run->world, 2) == 0;
    server_append(node);
    for (size_t i = 0; i < COPIES; i++) {
        start_with_list(mate_of(node, i), run->list, COPIES);
        if (i == (starts_alone ? 0 : COPIES - 1)) {
            claim_slot(node);
        }
    }
    recovers(run, "a cluster that began with a key gets all slots");
}

static void copy_the_configuration(struct run *run) {
    if (forms(run, COPIES)) {
        start_with_list(&run->world->nodes[COPIES], run->list, COPIES);
        pass(run->world, 5000);
        world_that(run->world, is_healthy(run->world->nodes, COPIES), "an unlisted node stays out");
    }
}

static void resolve_a_name_to_another_cluster(struct run *run) {
    struct world *world = run->world;
    if (!forms(run, COPIES)) {
        return;
    }
    world->stale_entry = &world->nodes[COPIES + world_below(world, COPIES)];
    world->stale_target = any_member(run);
    for (size_t i = COPIES; i < NODES_MAX; i++) {
        start_with_list(&world->nodes[i], run->list + COPIES, COPIES);
    }
    pass(world, 5000);
    world->stale_entry = NULL;
    AWAIT(world, is_healthy(world->nodes, COPIES) && is_healthy(world->nodes + COPIES, COPIES),
          "two lists make two clusters");
}

/* ---- changes that would cost a quorum ---- */

static void stop_both_replicas(struct run *run) {
    struct world *world = run->world;
    world->voters = 0; /* Two of three voters could be among the replicas. */
    world->quorum = world->seed % 4 == 0 ? 2 : 3;
    if (!forms(run, NODES_MAX)) {
        return;
    }
    const struct node *orphan = primary_of(&world->nodes[0]);
    const struct node *healthy = primary_of(&world->nodes[COPIES]);
    world_stop(mate_of(orphan, 1), false);
    world_stop(mate_of(orphan, 2), false);
    pass(world, 12000);
    world_that(world, world->now_ms - healthy->server.confirmed_ms < 1000,
               "a healthy shard keeps its quorum");
    restart_soon(mate_of(orphan, 1));
    restart_soon(mate_of(orphan, 2));
    recovers(run, "a shard gets its replica back");
}

static void rename_the_site(struct run *run) {
    struct world *world = run->world;
    for (size_t i = 0; i < COPIES; i++) {
        map_site_name_set(world->nodes[i].site, span_of_string("east"));
    }
    forms(run, COPIES);
    for (size_t i = 0; i < COPIES && world->broken == NULL; i++) {
        map_site_name_set(world->nodes[i].site, span_of_string("frankfurt"));
        world->nodes[i].peers.count = world->seed % 2 * COPIES;
        restart_soon(&world->nodes[i]);
        recovers(run, "a node with a new cluster-site stays in sync");
    }
    if (world->broken == NULL) {
        check_failover(run);
    }
}

/* ---- maintenance ---- */

/* Some machines come back with other addresses, in any order and with long gaps. */
static void restart_everything(struct run *run) {
    struct world *world = run->world;
    forms_any(run);
    for (int round = 0; round < 2 && world->broken == NULL; round++) {
        restart_all(run, 1 + world_below(world, 8000));
        const uint64_t moving_halves = world_below(world, 3);
        for (size_t i = 0; i < run->members; i++) {
            world->nodes[i].subnet += world_below(world, 2) < moving_halves;
        }
        pass(world, world_below(world, 6000));
    }
    if (recovers(run, "a cluster survives restarts in any order, at any addresses")) {
        check_failover(run);
    }
}

/* Returns the name that the node has in its topology. */
static uint64_t stored_name(const struct node *node) {
    return node->map->nodes[map_find(node->map, node->id.bytes)].listing.name;
}

/* A rolling restart changes all names in cluster-peers. The new names must identify the nodes. */
static void rename_the_peers(struct run *run) {
    struct world *world = run->world;
    forms_any(run);
    for (size_t i = 0; i < run->members && world->broken == NULL; i++) {
        struct node *node = &world->nodes[i];
        const uint64_t old_name = stored_name(node);
        start_with_list(node, run->list + NODES_MAX, run->members);
        AWAIT(world, node->map != NULL && stored_name(node) != old_name, "a new name is stored");
        recovers(run, "a node with a new name stays a member");
    }
    restart_empty(any_member(run));
    recovers(run, "an empty node replaces the member of its new name");
}

/* Whether all members run, and none has a health warning. tarn-cluster check demands more. */
static bool has_no_warning(const struct run *run) {
    for (size_t i = 0; i < run->members; i++) {
        const struct member_status status = world_status(&run->world->nodes[i]);
        if (run->world->nodes[i].map == NULL || status.problem != NULL || status.weakness != NULL ||
            status.peers_state != MEMBER_PEERS_MEMBER) {
            return false;
        }
    }
    return true;
}

/* Shuts the node down. Even without a write quorum, its acknowledged writes must survive. */
static void stop_cleanly(struct run *run, struct node *node) {
    struct world *world = run->world;
    const struct server *server = &node->server;
    const uint64_t shard = world_shard(node);
    size_t length = 0;
    uint64_t last_write = 0;
    world->answers[1].is_there = false;
    member_leave(node->member, 1, SHUTDOWN_MS, world_clock(node));
    while (!world->answers[1].is_there && world->broken == NULL) {
        world_turn(world);
        if (!server->is_replica && server->acknowledged > server->began) {
            length = server->acknowledged;
            last_write = server->copy.writes[length - 1];
        }
    }
    world_stop(node, false);
    const uint64_t stopped_ms = world->now_ms;
    AWAIT(world, distance_count_writing(world, stopped_ms + 100) >= run->members / COPIES,
          "all shards take writes after an approved stop");
    world_that(world,
               world->now_ms - stopped_ms < 2 * member_timing_of(world->node_timeout_ms).failed_ms,
               "an approved stop causes no outage");
    for (size_t i = 0; i < run->members && length > 0; i++) {
        const struct node *heir = &world->nodes[i];
        const struct copy *copy = &heir->server.copy;
        world_that(world,
                   !world_may_serve(heir) || world_shard(heir) != shard ||
                       (copy->count >= length && copy->writes[length - 1] == last_write),
                   "an approved stop loses no write");
    }
}

/* After each mishap, the operator stops a node at the first instant at which that is approved. */
static void stop_when_approved(struct run *run) {
    struct world *world = run->world;
    world->quorum = (uint16_t)(1 + world_below(world, 2));
    if (!forms_any(run)) {
        return;
    }
    struct node *troubled = any_member(run);
    switch (world_below(world, 4)) {
    case 0:
        save_image(run, troubled);
        propose(troubled, 3);
        restart_from_image(run, troubled);
        break;
    case 1:
        restart_empty(troubled);
        break;
    case 2:
        restart_all(run, 3000);
        break;
    default:
        world_stop(troubled, true);
        troubled->down_until = world->now_ms + 1 + world_below(world, 4000);
    }
    for (int i = 0; i < 4 && world->broken == NULL; i++) {
        struct node *node = any_member(run);
        AWAIT(world, has_no_warning(run) && member_stop_risk(node->member) == STOP_RISK_NONE,
              "a stop is approved in the end");
        if (world->broken == NULL) {
            stop_cleanly(run, node);
            pass(world, world_below(world, 1500));
            world_start(node);
            /* The node may need a while to catch up. */
            node->server.lags_until = world->now_ms + world_below(world, 2) * 4000;
        }
    }
}

/* Has the primary add the node to its shard. */
static void adopt(struct node *primary, const struct node *node) {
    struct world *world = primary->world;
    struct map_change change = {.kind = MAP_REPLICATE};
    memcpy(change.node, node->id.bytes, MAP_ID_BYTES);
    memcpy(change.peer, primary->id.bytes, MAP_ID_BYTES);
    world_propose(primary, &change, 1, 1);
    AWAIT(world, world->answers[1].is_there, "a proposal is answered");
    world_that(world, world->answers[1].error[0] == '\0', "a replica can change its shard");
}

/* A replica discards its data for another shard, and returns before it has that shard's history.
 * It may be down when it is reassigned. */
static void reassign_a_replica_and_back(struct run *run) {
    struct world *world = run->world;
    if (!forms(run, NODES_MAX)) {
        return;
    }
    restart_soon(primary_of(&world->nodes[COPIES]));
    pass(world, 2000);
    if (!recovers(run, "the other shard starts a new history")) {
        return;
    }
    struct node *home = primary_of(&world->nodes[0]);
    struct node *replica = mate_of(home, 1 + (mate_of(home, 1) == world_leader(world)));
    if (world_below(world, 2) == 0) {
        world_stop(replica, false);
    }
    replica->server.lags_until = UINT64_MAX;
    adopt(primary_of(&world->nodes[COPIES]), replica);
    if (replica->member == NULL) {
        restart_soon(replica);
        AWAIT(world, replica->member != NULL, "the replica starts");
        replica->server.lags_until = UINT64_MAX;
    }
    AWAIT(world, replica->server.copy.count == 0, "the replica discards its data");
    pass(world, 1000);
    adopt(home, replica);
    pass(world, 1000);
    world_that(world, !world_status(replica).is_rolled_back, "a change of shards is no rollback");
    replica->server.lags_until = 0;
    recovers(run, "the replica rejoins its first shard");
}

/* ---- seeds ---- */

static bool run_world(uint64_t seed, void (*scenario)(struct run *run)) {
    struct world *world = world_new_varied(seed, NODES_MAX);
    struct run run = {.world = world};
    world->quorum = 2;
    world->node_timeout_ms = seed % 3 == 0 ? 3000 : 0;
    world->shares_config = true;
    world->network.keeps_order = true;
    world->ends_silent_links = true;
    for (size_t i = 0; i < sizeof(run.list) / sizeof(*run.list); i++) {
        snprintf(run.texts[i], sizeof(run.texts[i]), "tarn-%d:%u", (int)i,
                 world->nodes[i % NODES_MAX].port);
        run.list[i] = run.texts[i];
    }
    scenario(&run);
    const bool has_passed = world->broken == NULL;
    if (!has_passed) {
        printf("FAILED: %s\n", world->broken);
        world_print(world);
        fflush(stdout); /* The safeguards script stops at the first failure. */
    }
    for (size_t i = 0; i < NODES_MAX; i++) {
        for (size_t j = 0; j < FILES; j++) {
            buffer_free(&run.images[i].files[j]);
        }
        buffer_free(&run.images[i].writes);
    }
    world_free(world);
    return has_passed;
}

static bool run_seed(uint64_t seed, void *totals) {
    static void (*const scenarios[])(struct run * run) = {
        restore_a_member,
        restore_a_majority,
        restore_a_majority_without_the_rest,
        restore_a_majority_of_two_shards,
        restore_former_voters,
        restore_the_only_voter,
        restart_the_only_voter,
        lose_the_hellos_of_a_replica,
        lose_only_writes,
        restore_beside_a_stopped_copy,
        restore_another_shard,
        restore_a_whole_shard,
        restore_a_primary_in_a_full_restart,
        clone_a_running_node,
        clone_a_restarting_node,
        delete_the_cluster_directory,
        leave_a_key,
        copy_the_configuration,
        resolve_a_name_to_another_cluster,
        stop_both_replicas,
        rename_the_site,
        restart_everything,
        rename_the_peers,
        stop_when_approved,
        restore_in_a_power_failure,
        restore_behind_a_relay,
        restore_a_reserve_after_a_failover,
        restore_the_only_voter_in_an_outage,
        reconnect_before_an_election,
        reassign_a_replica_and_back,
        drill_with_a_stopped_node,
        restart_after_a_fence,
    };
    bool has_passed = true;
    for (size_t i = 0; i < sizeof(scenarios) / sizeof(*scenarios); i++) {
        if (!run_world(seed, scenarios[i])) {
            printf("in scenario %zu\n", i);
            has_passed = false;
        }
        ++*(size_t *)totals;
    }
    return has_passed;
}

static void print_totals(const void *totals) {
    printf("%zu scenarios run\n", *(const size_t *)totals);
}

int main(int count, char **arguments) {
    size_t totals = 0;
    return seeds_main(
        count, arguments,
        &(struct seeds_plan){
            .count = SEEDS_OF(12), .run = run_seed, .print = print_totals, .totals = &totals});
}
