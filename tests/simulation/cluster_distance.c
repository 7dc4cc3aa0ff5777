#include "tests/simulation/cluster_distance.h"

#include "core/cluster/map/map_link.h"

#define HANDSHAKE_ROUND_TRIPS 4 /* TCP, TLS, authentication, the request for the stream */
#define WRITES_PER_TURN 16
#define UNAPPLIED_MAX 32 /* a larger backlog would delay elections for seconds */
#define SYNC_TURNS 8     /* on average */
#define OWNED_SLOTS 64
#define ANSWER_MS_MAX 60000
#define TICKET 1

/* ---- replication links ---- */

static void pipe_send(struct offset_pipe *pipe, size_t offset, uint64_t due_ms) {
    if (pipe->sent - pipe->taken < PIPE_OFFSETS_MAX) {
        pipe->items[pipe->sent % PIPE_OFFSETS_MAX].offset = offset;
        pipe->items[pipe->sent++ % PIPE_OFFSETS_MAX].due_ms = due_ms;
    }
}

/* Takes the newest offset that has arrived. Returns false if none has. */
static bool pipe_take(struct offset_pipe *pipe, uint64_t now_ms, size_t *offset) {
    const size_t before = pipe->taken;
    while (pipe->taken < pipe->sent &&
           pipe->items[pipe->taken % PIPE_OFFSETS_MAX].due_ms <= now_ms) {
        *offset = pipe->items[pipe->taken++ % PIPE_OFFSETS_MAX].offset;
    }
    return pipe->taken > before;
}

static bool is_heir(const struct node *source, const struct node *node) {
    for (size_t i = 0; i < source->server.heir_count; i++) {
        if (raft_id_equal(&source->server.heirs[i], &node->id)) {
            return true;
        }
    }
    return false;
}

static struct map_link rules_of(const struct node *source, const struct node *node) {
    return map_link_of(
        source->map, (struct map_link_ends){.source = source->id.bytes, .replica = node->id.bytes});
}

/* Whether the source accepts a link from the node. */
static bool feeds(const struct node *source, const struct node *node) {
    const struct world *world = node->world;
    const struct server *server = &source->server;
    if (source->map == NULL || world->is_data_cut[source->number][node->number] ||
        world->is_data_cut[node->number][source->number] || rules_of(source, node).is_forbidden) {
        return false;
    }
    return !server->is_replica ||
           (server->upstream.is_streaming && !raft_id_is_none(&server->follows) &&
            !raft_id_equal(&server->follows, &node->id));
}

/* Opens or closes the link as needed. Returns true once its handshake has ended. */
static bool connect_to(struct node *node, const struct node *source) {
    const struct world *world = node->world;
    const struct network *network = &world->network;
    struct upstream *link = &node->server.upstream;
    const uint64_t role = source->server.is_replica ? 0 : source->server.copy.history.epoch;
    const uint64_t name =
        feeds(source, node) ? role << 32 | source->starts << 8 | source->number : 0;
    if (name != link->source) {
        const bool is_far = network->zones[source->number] != network->zones[node->number];
        *link = (struct upstream){
            .source = name,
            .ready_ms =
                world->now_ms + (is_far ? HANDSHAKE_ROUND_TRIPS * network->round_trip_ms : 0)};
    }
    return name != 0 && world->now_ms >= link->ready_ms;
}

/* Gives the node's WAL the history of its last write. */
static void renew_history(struct node *node) {
    struct copy *copy = &node->server.copy;
    copy->history = (struct history){.epoch = 0};
    if (copy->count > 0) {
        const size_t offset = (copy->writes[copy->count - 1] - 1) * sizeof(copy->history);
        memcpy(&copy->history, node->world->histories.bytes + offset, sizeof(copy->history));
    }
}

void distance_lose_unsynced(struct node *node) {
    struct copy *copy = &node->server.copy;
    if (copy->unsynced > 0) {
        copy->count -= copy->unsynced;
        copy->unsynced = 0;
        renew_history(node);
    }
}

/* Appends some of the source's WAL before the offered offset. */
static void receive(struct node *node, const struct node *source, size_t offered) {
    struct copy *copy = &node->server.copy;
    const struct copy *from = &source->server.copy;
    for (size_t i = 0; i < WRITES_PER_TURN && copy->count < offered && copy->count < from->count;
         i++) {
        copy_push(copy, from->writes[copy->count]);
        copy->unsynced++;
        renew_history(node);
    }
    if (copy->applied + UNAPPLIED_MAX < copy->count) {
        copy->applied = copy->count - UNAPPLIED_MAX;
    }
    if (copy->count == from->count) {
        copy->history = from->history;
    }
}

/* Carries the source's large write for a turn if that comes next. Returns the offset up to which
 * the node can receive the offered WAL. */
static size_t carry_large_write(struct node *node, struct node *source, size_t offered) {
    const struct network *network = &node->world->network;
    struct large_write *large = &source->server.large;
    struct upstream *link = &node->server.upstream;
    const bool is_far = network->zones[source->number] != network->zones[node->number];
    const uint64_t needed_ms = is_far ? large->remote_ms : large->local_ms;
    source->server.follower_partial[node->number] = 0;
    if (node->server.copy.count > large->offset || offered <= large->offset ||
        link->large_ms >= needed_ms) {
        return offered;
    }
    if (node->server.copy.count == large->offset) {
        const bool breaks = large->breaks > 0 && link->large_ms >= large->break_ms;
        large->breaks -= breaks;
        link->large_ms = breaks ? 0 : link->large_ms + WORLD_TURN_MS;
        source->server.follower_partial[node->number] = link->large_ms;
    }
    return large->offset;
}

/* Moves the WAL one way, and the replica's reports the other way. */
static void stream(struct node *node, struct node *source) {
    struct world *world = node->world;
    struct server *server = &node->server;
    struct upstream *link = &server->upstream;
    const struct map_link rules = rules_of(source, node);
    size_t offset = rules.is_held_back ? server_kept(source) : source->server.copy.count;
    pipe_send(&link->offers, offset,
              network_arrival_ms(&world->network, source->number, node->number, world->now_ms));
    if (pipe_take(&link->offers, world->now_ms, &offset) && server->lags_until <= world->now_ms) {
        receive(node, source, carry_large_write(node, source, offset));
    }
    if (!rules.is_remote_copy || is_heir(source, node)) {
        server->copy.unsynced = 0;
    }
    pipe_send(&link->reports, server->copy.count,
              network_arrival_ms(&world->network, node->number, source->number, world->now_ms));
    if (pipe_take(&link->reports, world->now_ms, &offset)) {
        source->server.follower_position[node->number] = offset;
        source->server.follower_applied[node->number] = offset;
        source->server.follower_heard[node->number] = world->now_ms;
    }
}

void distance_follow(struct node *node) {
    static const struct replica_slots no_images;
    struct world *world = node->world;
    struct server *server = &node->server;
    struct node *source = world_find(world, server->follows.bytes);
    if (world_below(world, SYNC_TURNS) == 0) {
        server->copy.unsynced = 0;
    }
    if (source == NULL || !connect_to(node, source) || source->paused_until > world->now_ms) {
        return;
    }
    const size_t same = copy_common(&server->copy, &source->server.copy);
    server->upstream.is_streaming = same == server->copy.count;
    if (server->upstream.is_streaming) {
        if (!server->state.is_complete) {
            replica_copy_complete(&server->state, 0, &no_images);
        }
        stream(node, source);
    } else if (!source->server.is_replica || same < source->server.copy.count) {
        server_cut(node, same);
        renew_history(node);
    }
}

/* ---- creating a cluster ---- */

static void await_success(struct world *world) {
    const uint64_t until_ms = world->now_ms + ANSWER_MS_MAX;
    const struct answer *answer = &world->answers[TICKET];
    while (!answer->is_there && world->now_ms < until_ms) {
        world_turn(world);
    }
    world_that(world, answer->is_there && answer->error[0] == '\0', "a cluster is created");
}

void distance_create_cluster(struct world *world, size_t shards) {
    world->follow = distance_follow;
    world->network.keeps_order = true;
    for (size_t i = 0; i < world->count; i++) {
        world_start(&world->nodes[i]);
    }
    for (size_t i = 0; i < world->count && world->broken == NULL; i++) {
        struct map_change change = {.kind = i < shards ? MAP_SLOTS_ADD : MAP_REPLICATE};
        memcpy(change.node, world->nodes[i].id.bytes, MAP_ID_BYTES);
        memcpy(change.peer, world->nodes[i % shards].id.bytes, MAP_ID_BYTES);
        for (size_t slot = i; slot < OWNED_SLOTS; slot += shards) {
            slot_set_add(&change.slots, (uint16_t)slot);
        }
        world_meet(&world->nodes[0], &world->nodes[i], TICKET);
        await_success(world);
        world_propose(&world->nodes[0], &change, 1, TICKET);
        await_success(world);
    }
    while (world->broken == NULL && world->nodes[world->count - 1].role != MEMBER_REPLICA) {
        world_turn(world);
        world_that(world, world->now_ms < ANSWER_MS_MAX, "the last node learns its role");
    }
}

size_t distance_count_writing(const struct world *world, uint64_t since_ms) {
    size_t count = 0;
    for (size_t i = 0; i < world->count; i++) {
        count +=
            world_may_serve(&world->nodes[i]) && world->nodes[i].server.confirmed_ms > since_ms;
    }
    return count;
}
