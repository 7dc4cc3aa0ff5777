#include "tests/simulation/cluster_progress.h"

#define FAULT_MS (PROGRESS_PAUSE_MS_MAX + 2000)
#define SLOW_DISK_MS_MAX 2000

enum fault { HUNG_DISK, SLOW_DISK, NO_LINK, UNREAD_LINK, FAULTS };

/* Starts or ends the fault. */
static void fault_set(struct node *node, enum fault fault, bool is_on) {
    struct world *world = node->world;
    if (fault == NO_LINK) {
        memset(world->is_data_cut[node->number], is_on, sizeof(world->is_data_cut[0]));
    } else if (fault == UNREAD_LINK) {
        node->server.lags_until = is_on ? UINT64_MAX : 0;
    } else if (fault == SLOW_DISK) {
        node->disk_latency_ms = is_on ? world_below(world, SLOW_DISK_MS_MAX) : 0;
    } else {
        node->disk_latency_ms = is_on ? UINT64_MAX : 0;
    }
}

/* Runs one cross-shard write after another. Returns true when the node has completed one. */
static bool transaction_turn(struct node *node) {
    struct server *server = &node->server;
    if (!world_may_serve(node)) {
        server->awaited = 0;
    } else if (server->awaited == 0) {
        server_append(node);
        server->awaited = server->copy.count;
    } else if (server->acknowledged >= server->awaited &&
               server_heirs_hold(node, server->awaited)) {
        server->awaited = 0;
        return true;
    }
    return false;
}

/* Proposes a harmless entry for the Raft log. */
static void change_topology(struct world *world) {
    struct node *node = &world->nodes[world_below(world, world->count)];
    struct map_change change = {.kind = MAP_NODE_HEALTH, .flag = false};
    memcpy(change.node, node->id.bytes, MAP_ID_BYTES);
    world_propose(node, &change, 1, WORLD_ANSWERS_MAX);
}

void progress_break_node(struct world *world) {
    if (world->broken != NULL) {
        return;
    }
    struct node *node = &world->nodes[world_below(world, world->count)];
    const bool is_primary = node->role == MEMBER_PRIMARY;
    const enum fault fault = (enum fault)world_below(world, is_primary ? NO_LINK : FAULTS);
    const uint64_t shard = world_shard(node);
    const uint64_t failovers = world->failovers + (is_primary && fault == HUNG_DISK);
    const uint64_t until_ms = world->now_ms + FAULT_MS;
    fault_set(node, fault, true);
    for (uint64_t written_ms = world->now_ms; world->broken == NULL && world->now_ms < until_ms;) {
        if (world_below(world, 400) == 0) {
            change_topology(world);
        }
        world_turn(world);
        for (size_t i = 0; i < world->count; i++) {
            if (world_shard(&world->nodes[i]) == shard && transaction_turn(&world->nodes[i])) {
                written_ms = world->now_ms;
            }
        }
        world_that(world, world->now_ms - written_ms <= PROGRESS_PAUSE_MS_MAX,
                   "a partly broken node does not stop cross-shard writes");
    }
    world_that(world, world->failovers == failovers, "only a hung primary is replaced");
    fault_set(node, fault, false);
    for (size_t i = 0; i < world->count; i++) {
        world->nodes[i].server.awaited = 0;
    }
}
