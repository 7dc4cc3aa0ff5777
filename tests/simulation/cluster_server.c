#include "tests/simulation/cluster_server.h"

#include "base/memory.h"
#include "core/oplog/epoch_floor.h"
#include "tests/simulation/cluster_world.h"

#define COPY_WRITES 8 /* that a replica takes in a turn */
#define APPLY_WRITES 12
#define STALL_MS 1000
#define CUT_MS 50
#define SILENT_MS 200
#define LINK_TIMEOUT_MS 5000
/* In world.promised: the reply did not leave. */
#define WITHHELD UINT64_MAX

bool server_may_serve(const struct node *node) {
    return node->member != NULL && !node->server.is_replica &&
           world_clock(node) < node->server.lease.until_ms;
}

/* ---- the log ---- */

void copy_push(struct copy *copy, uint64_t write) {
    if (copy->count == copy->capacity) {
        copy->capacity = copy->capacity == 0 ? 64 : 2 * copy->capacity;
        copy->writes = memory_realloc(copy->writes, copy->capacity * sizeof(*copy->writes));
    }
    copy->writes[copy->count++] = write;
}

uint64_t server_append(struct node *node) {
    struct copy *copy = &node->server.copy;
    copy_push(copy, ++node->world->writes);
    buffer_append(&node->world->histories, &copy->history, sizeof(copy->history));
    copy->applied = copy->count;
    return node->world->writes;
}

size_t copy_common(const struct copy *copy, const struct copy *from) {
    size_t same = copy->count < from->count ? copy->count : from->count;
    while (same > 0 && copy->writes[same - 1] != from->writes[same - 1]) {
        same--;
    }
    return same;
}

void server_cut(struct node *node, size_t count) {
    struct server *server = &node->server;
    struct copy *copy = &server->copy;
    copy->count = count;
    copy->unsynced = 0;
    copy->applied = copy->applied < count ? copy->applied : count;
    replica_copy_change(&server->state);
    server->changing_until = node->world->now_ms + world_below(node->world, CUT_MS);
}

/* A link is there while the primary runs, and is one. */
static void follow(struct node *node) {
    struct world *world = node->world;
    struct copy *copy = &node->server.copy;
    struct node *primary = world_find_from(node, &node->server.follows);
    if (primary == NULL || primary == node || primary->member == NULL ||
        primary->server.is_replica || primary->server.withholds[node->number] ||
        world_is_data_cut(world, node->number, primary->number) ||
        primary->paused_until > world->now_ms || world_below(world, 8) == 0) {
        return;
    }
    const struct copy *from = &primary->server.copy;
    size_t same = copy_common(copy, from);
    if (same < copy->count) {
        server_cut(node, same);
        return;
    }
    if (!node->server.state.is_complete) {
        static const struct replica_slots no_images;
        replica_copy_complete(&node->server.state, 0, &no_images);
    }
    bool lags = node->server.lags_until > world->now_ms || node->server.synced_ms != world->now_ms;
    size_t batch = node->disk_latency_ms == 0 ? COPY_WRITES : SIZE_MAX;
    size_t room = node->state_of_disk == MEMBER_DISK_WRITES && !lags ? batch : 0;
    for (size_t i = 0; i < room && copy->count < from->count; i++) {
        copy_push(copy, from->writes[copy->count]);
    }
    if (copy->count >= primary->server.began) {
        copy->history = from->history;
    }
    primary->server.follower_position[node->number] = copy->count;
    primary->server.follower_applied[node->number] = copy->applied;
    primary->server.follower_heard[node->number] = world->now_ms;
}

/* ---- what was acknowledged ---- */

static void mark(struct world *world, uint64_t write, uint64_t shard) {
    if (write >= world->promised_capacity) {
        size_t capacity = 2 * (size_t)write + 64;
        world->promised = memory_realloc(world->promised, capacity * sizeof(uint64_t));
        memset(world->promised + world->promised_capacity, 0,
               (capacity - world->promised_capacity) * sizeof(uint64_t));
        world->promised_capacity = capacity;
    }
    world->promised_count += shard != WITHHELD && world->promised[write] == 0;
    world->promised[write] = shard;
}

static bool is_withheld(const struct world *world, uint64_t write) {
    return write < world->promised_capacity && world->promised[write] == WITHHELD;
}

bool server_has_promised(const struct world *world, uint64_t write) {
    return write < world->promised_capacity && world->promised[write] != 0 &&
           !is_withheld(world, write);
}

bool server_heirs_hold(const struct node *node, size_t count) {
    const struct server *server = &node->server;
    for (size_t i = 0; i < server->heir_count; i++) {
        const struct node *heir = world_find_from(node, &server->heirs[i]);
        if (heir == NULL || server->follower_heard[heir->number] == 0 ||
            server->follower_position[heir->number] < count) {
            return false;
        }
    }
    return true;
}

size_t server_kept(const struct node *node) {
    const struct server *server = &node->server;
    size_t kept = server->copy.count;
    for (size_t i = 0; i < server->heir_count; i++) {
        const struct node *heir = world_find_from(node, &server->heirs[i]);
        const size_t held = heir == NULL || server->follower_heard[heir->number] == 0
                                ? 0
                                : server->follower_position[heir->number];
        kept = held < kept ? held : kept;
    }
    return kept;
}

static bool shows_promised(const struct node *node) {
    const struct world *world = node->world;
    const struct copy *copy = &node->server.copy;
    uint64_t shard = world_shard(node);
    size_t count = 0;
    size_t shown = 0;
    for (uint64_t write = 1; write <= world->writes && write < world->promised_capacity; write++) {
        count += world->promised[write] == shard;
    }
    for (size_t i = 0; i < copy->applied; i++) {
        uint64_t write = copy->writes[i];
        shown += write < world->promised_capacity && world->promised[write] == shard;
    }
    return shown == count;
}

static uint32_t holders(const struct node *node, size_t position) {
    const struct server *server = &node->server;
    uint32_t count = 1;
    for (size_t i = 0; i < server->peer_count; i++) {
        const struct node *peer = world_find_from(node, &server->peers[i]);
        count += peer != NULL && server->follower_heard[peer->number] != 0 &&
                 server->follower_position[peer->number] > position;
    }
    return count;
}

/* Returns the length of the log that write-quorum auto acknowledges. */
static uint64_t kept_by_heirs(struct node *node) {
    struct server *server = &node->server;
    struct quorum *reports = &server->reports;
    for (uint32_t i = 0; i < reports->heirs.local_count; i++) {
        const struct node *heir = world_find_from(node, &server->heirs[i]);
        struct quorum_member member = {};
        if (heir != nullptr && server->follower_heard[heir->number] != 0) {
            member.is_connected = true;
            member.written = server->follower_position[heir->number];
            memcpy(member.node_id, server->heirs[i].bytes, QUORUM_NODE_ID_BYTES);
        }
        if (member.written != reports->members[i].written ||
            memcmp(member.node_id, reports->members[i].node_id, QUORUM_NODE_ID_BYTES) != 0) {
            quorum_report(reports, i, &member);
        }
    }
    return quorum_position(reports, QUORUM_HEIRS, false);
}

/* The links of an earlier role have ended. */
static void forget_reports(struct server *server) {
    for (uint32_t i = 0; i < QUORUM_MEMBERS_MAX; i++) {
        if (server->reports.members[i].is_connected) {
            quorum_report(&server->reports, i, &(struct quorum_member){});
        }
    }
    quorum_forget_kept(&server->reports);
}

/* Replies that have passed the end of their tick wait for the quorum alone, not for a lease. What
 * the log held before this node's time is shown by reads, once a quorum holds it: that counts, too.
 */
static void acknowledge(struct node *node) {
    struct world *world = node->world;
    struct server *server = &node->server;
    const struct copy *copy = &server->copy;
    uint16_t quorum = server->quorum > world->quorum ? server->quorum : world->quorum;
    size_t end = server->tick.stage == TICK_NONE ? copy->count : server->tick.written;
    const bool is_auto = world_is_auto(world);
    const uint64_t kept = is_auto && server->acknowledged < end ? kept_by_heirs(node) : UINT64_MAX;
    while (server->acknowledged < end) {
        uint64_t write = copy->writes[server->acknowledged];
        if (!is_withheld(world, write)) {
            if (holders(node, server->acknowledged) < quorum || kept <= server->acknowledged) {
                break;
            }
            if (server->acknowledged >= server->began) {
                world->acknowledged++;
                server->confirmed_ms = world->now_ms;
            }
            if (quorum >= 2 || is_auto) {
                mark(world, write, world_shard(node));
            }
        }
        server->acknowledged++;
    }
}

/* ---- actions ---- */

static void act(struct server *server, unsigned actions) {
    if ((actions & ROLE_SHOWS_LEASE) != 0) {
        server->lease = server->role.lease;
    }
    server->holds_writes =
        (actions & ROLE_HOLDS) != 0 || (server->holds_writes && (actions & ROLE_RELEASES) == 0);
    server->has_news = server->has_news || (actions & ROLE_TELLS) != 0;
    server->has_visit = server->has_visit || (actions & ROLE_VISITS) != 0;
}

static struct replica_copy_progress progress_of(const struct server *server) {
    return (struct replica_copy_progress){.has_passed = true, .applied = server->copy.applied};
}

/* False: it takes longer. */
static bool promote(struct node *node) {
    struct server *server = &node->server;
    struct replica_copy_progress progress = progress_of(server);
    enum replica_copy_promotion next;
    while ((next = replica_copy_promotion(&server->state, &progress,
                                          server->copy.applied == server->copy.count)) ==
           REPLICA_COPY_APPLIES) {
        server->copy.applied = server->copy.count;
    }
    server->promotes = next == REPLICA_COPY_WAITS;
    if (server->promotes) {
        return false;
    }
    server->is_replica = false;
    server->follows = RAFT_ID_NONE;
    server->copy.history.epoch =
        epoch_floor_apply(server->copy.history.epoch + 1, server->epoch_floor);
    memcpy(server->copy.history.id, &node->world->failovers, sizeof(node->world->failovers));
    server->copy.unsynced = 0;
    server->is_new = true;
    server->began = server->copy.count;
    server->acknowledged = 0;
    memset(server->follower_heard, 0, sizeof(server->follower_heard));
    forget_reports(server);
    node->world->failovers++;
    return true;
}

static bool has_replies(const struct server *server) {
    size_t from = server->acknowledged > server->began ? server->acknowledged : server->began;
    return !server->is_replica && from < server->copy.count;
}

static void visit(struct node *node) {
    struct server *server = &node->server;
    struct role_visit visit = role_step_visit(&server->role, server->is_replica);
    bool is_done = visit.work != ROLE_PROMOTES || promote(node);
    if (visit.work == ROLE_WAITS || visit.work == ROLE_FOLLOWS) {
        if (!server->is_replica) {
            replica_copy_begin(&server->state, true);
        }
        server->is_replica = true;
        server->promotes = false;
        server->follows = visit.role.primary;
    }
    server->quorum = visit.quorum;
    struct role_outcome outcome = {
        .is_done = is_done,
        .has_replies = has_replies(server),
        .now_ms = world_clock(node),
    };
    act(server, role_step_visited(&server->role, &visit, &outcome));
}

/* ---- ticks ---- */

static void tick_begin(struct node *node) {
    struct server *server = &node->server;
    uint64_t now_ms = world_clock(node);
    server->workers_ms = now_ms;
    server->tick = (struct tick){.stage = TICK_BEGUN,
                                 .lease = lease_at_begin(server->lease, now_ms),
                                 .written = server->copy.count,
                                 .given_up = server->given_up};
    server->tick.serves = !server->is_replica && now_ms < server->tick.lease.until_ms;
}

static bool owns_slots(const struct node *node) {
    const struct map *map = node->map;
    const uint16_t me = map == NULL ? (uint16_t)MAP_NOBODY : map_find(map, node->id.bytes);
    return me != MAP_NOBODY && map->shards[map->nodes[me].shard].slots > 0;
}

/* Runs the tick's requests. A node with cluster-peers stays empty until its shard has slots. */
static void tick_run(struct node *node) {
    struct world *world = node->world;
    struct server *server = &node->server;
    struct copy *copy = &server->copy;
    struct tick *tick = &server->tick;
    tick->stage = TICK_RAN;
    if (server->is_replica) {
        copy->applied += world_below(world, 4) == 0 ? world_below(world, APPLY_WRITES) : 0;
        copy->applied = copy->applied < copy->count ? copy->applied : copy->count;
    }
    if (!tick->serves || (node->peers.count > 0 && !owns_slots(node))) {
        return;
    }
    bool reads = server->is_new || world_below(world, 16) == 0;
    server->is_new = false;
    if (world_keeps_writes(world) && !world->is_split && reads) {
        tick->has_read = true;
        tick->is_stale = !shows_promised(node);
    }
    if (!server->holds_writes && node->state_of_disk == MEMBER_DISK_WRITES &&
        world_below(world, 4) == 0) {
        server_append(node);
    }
}

static void tick_stop(struct node *node) {
    struct server *server = &node->server;
    server->tick.stage = TICK_STOPPED;
    if (server->has_visit) {
        server->has_visit = false;
        visit(node);
    }
}

static void tick_end(struct node *node) {
    struct world *world = node->world;
    struct server *server = &node->server;
    const struct tick *tick = &server->tick;
    uint64_t now_ms = world_clock(node);
    if (tick->serves && lease_holds(&tick->lease, &server->lease, now_ms)) {
        world_that(world, !tick->has_read || !tick->is_stale,
                   "a read shows what was acknowledged before it");
        world_that(world, now_ms < tick->lease.until_ms || tick->given_up == server->given_up,
                   "no reply spans a lease that was given up");
    } else {
        for (size_t i = tick->written; tick->serves && i < server->copy.count; i++) {
            mark(world, server->copy.writes[i], WITHHELD);
        }
    }
    server->tick.stage = TICK_NONE;
}

/* As far as the thread comes: now and then it is held up. */
static void tick(struct node *node) {
    struct world *world = node->world;
    struct server *server = &node->server;
    if (server->stalls_until > world->now_ms) {
        return;
    }
    if (server->tick.stage == TICK_NONE) {
        tick_begin(node);
    }
    if (server->tick.stage == TICK_BEGUN) {
        if (node->hangs_until > world->now_ms) {
            return;
        }
        tick_run(node);
        tick_stop(node);
        if (world->is_faulty && world_below(world, 2000) == 0) {
            server->stalls_until = world->now_ms + world_below(world, STALL_MS);
            return;
        }
    }
    tick_end(node);
}

/* The caller waits until the worker has come to a stop. */
static void await_stop(struct node *node) {
    struct server *server = &node->server;
    node->hangs_until = 0;
    server->stalls_until = 0;
    if (server->tick.stage == TICK_STOPPED) {
        tick_end(node);
    }
    if (server->tick.stage == TICK_NONE) {
        tick_begin(node);
    }
    tick_run(node);
    tick_stop(node);
}

/* ---- the member ---- */

void server_start(struct node *node) {
    struct server *server = &node->server;
    struct copy copy = server->copy;
    copy.applied = copy.count;
    *server = (struct server){.copy = copy,
                              .is_replica = true,
                              .standby = STANDBY_PROGRESS_NONE,
                              .synced_ms = node->world->now_ms};
    quorum_init(&server->reports, nullptr, nullptr);
    replica_copy_begin(&server->state, true);
    act(server, role_step_loaded(&server->role));
}

void server_take(struct node *node, const struct member_role *role, bool is_new) {
    struct server *server = &node->server;
    server->given_up += is_new;
    server->peer_count = role->peer_count;
    memcpy(server->peers, role->peers, role->peer_count * sizeof(role->peers[0]));
    server->heir_count = role->heir_count;
    memcpy(server->heirs, role->heirs, role->heir_count * sizeof(role->heirs[0]));
    const struct quorum_heirs heirs = role_heirs_of(role);
    quorum_set_heirs(&server->reports, &heirs, role->is_known);
    server->is_known = role->is_known;
    server->epoch_floor = role->epoch_floor;
    memset(server->withholds, 0, sizeof(server->withholds));
    for (size_t i = 0; i < role->withheld_count; i++) {
        const struct node *replica = world_find_from(node, &role->withheld[i]);
        if (replica != NULL) {
            server->withholds[replica->number] = true;
        }
    }
    act(server, role_step_take(&server->role, role, world_clock(node)));
    server->has_news = true;
}

void server_lease(struct node *node, uint64_t until_ms, bool is_hand_over) {
    struct server *server = &node->server;
    server->given_up += is_hand_over && until_ms == 0;
    unsigned actions = role_step_lease(&server->role, until_ms, world_clock(node));
    act(server, actions);
    if ((actions & ROLE_MAKES_WAY) != 0) {
        await_stop(node);
    }
}

/* How long a primary lists a silent follower. A link that only loses its packets ends late. */
static uint64_t link_lasts_ms(const struct node *node, size_t follower) {
    const struct world *world = node->world;
    bool drops = world->ends_silent_links && !world->refuses_cut_links &&
                 world_is_data_cut(world, node->number, follower);
    const bool is_open = world->nodes[follower].member != NULL &&
                         world->nodes[follower].server.upstream.is_streaming &&
                         raft_id_equal(&world->nodes[follower].server.follows, &node->id);
    return drops || is_open ? LINK_TIMEOUT_MS : SILENT_MS;
}

static size_t list_followers(const struct node *node, struct member_follower *followers) {
    const struct world *world = node->world;
    const struct server *server = &node->server;
    size_t count = 0;
    for (size_t i = 0; !server->is_replica && i < world->count; i++) {
        uint64_t ago_ms = world->now_ms - server->follower_heard[i];
        if (server->follower_heard[i] != 0 && ago_ms < link_lasts_ms(node, i)) {
            followers[count++] =
                (struct member_follower){.id = world->nodes[i].id,
                                         .position = server->follower_position[i],
                                         .synced = server->follower_position[i],
                                         .applied = server->follower_applied[i],
                                         .partial_bytes = server->follower_partial[i],
                                         .heard_ms = world_clock(node) - ago_ms};
        }
    }
    return count;
}

static void tell(struct node *node) {
    struct server *server = &node->server;
    struct member_follower followers[WORLD_NODES_MAX];
    struct member_replication state = {0};
    bool waits = false;
    server->has_news = false;
    act(server, role_step_read(&server->role, &state, &waits));
    struct replica_copy_progress progress = progress_of(server);
    state.is_whole = !server->is_replica || replica_copy_is_whole(&server->state, &progress);
    state.is_stopped =
        waits && !server->state.is_changing && server->copy.applied == server->copy.count;
    state.is_empty = server->copy.count == 0 && !owns_slots(node);
    state.history = server->copy.history;
    state.written = server->copy.count;
    state.synced = server->copy.count - server->copy.unsynced;
    state.position = server->copy.count;
    state.durable = state.is_whole ? state.synced : 0;
    state.workers_ms = server->workers_ms;
    state.disk = node->state_of_disk;
    state.capacity = node->capacity;
    state.usage = node->memory.usage;
    state.disk_stall.blocking_ms = node->world->now_ms - server->synced_ms;
    state.disk_stall.any_ms = state.disk_stall.blocking_ms;
    state.awaited = server->awaited;
    state.followers = followers;
    state.follower_count = list_followers(node, followers);
    member_replication_set(node->member, &state, world_clock(node));
}

/* The saving thread has cut the log. */
static void cut_end(struct node *node) {
    struct server *server = &node->server;
    replica_copy_changed(&server->state, true, false);
    if (server->promotes) {
        promote(node);
    }
}

void server_turn(struct node *node) {
    struct world *world = node->world;
    struct server *server = &node->server;
    if (world->now_ms - server->synced_ms >= node->disk_latency_ms) {
        server->synced_ms = world->now_ms;
    }
    if (server->state.is_changing) {
        if (server->changing_until <= world->now_ms) {
            cut_end(node);
        }
    } else if (server->is_replica && !raft_id_is_none(&server->follows)) {
        (world->follow != NULL ? world->follow : follow)(node);
    }
    tick(node);
    if (!server->is_replica && server->synced_ms == world->now_ms) {
        acknowledge(node);
    }
    act(server, role_step_look(&server->role));
    if (server->has_news || world_below(world, 4) == 0) {
        tell(node);
    }
}
