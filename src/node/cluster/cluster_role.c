#include "node/cluster/cluster_role.h"

#include "base/io/clock.h"
#include "base/io/disk_probe.h"
#include "base/io/mutex_ranks.h"
#include "base/io/write_check.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/cluster/map/map_moves.h"
#include "core/cluster/map/map_sites.h"
#include "core/health/health_conditions.h"
#include "node/cluster/cluster_leftovers.h"
#include "node/cluster/cluster_member.h"
#include "node/cluster/role_step.h"
#include "node/config/parts.h"
#include "node/forwarding/connectivity.h"
#include "node/replication/following/replica.h"
#include "node/replication/replicator.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/saving_rescue.h"
#include "node/snapshot/write_pause.h"
#include "node/worker/cold/cold_status.h"
#include "node/worker/connection/gate.h"
#include "node/worker/slots/node_capacity.h"
#include "node/worker/slots/slot_notices.h"
#include "node/worker/state/progress.h"
#include "node/worker/state/read_leases.h"
#include "node/worker/state/worker.h"
#include "node/worker/tick/worker_setup.h"

#include <errno.h>

/* A worker that was not seen for so long is woken: it may be idle. */
#define SEEN_MS 5
#define DISK_LOOK_MS 1000

struct cluster_role {
    struct cluster_seat *seat;
    struct server *server;
    struct replication_link links[REPLICATION_LINKS_MAX];
    struct member_follower followers[REPLICATION_LINKS_MAX];
    struct disk_probe *disk_probe;
    struct write_check *write_check;
    uint64_t promotion_attempt;
    uint64_t promotion_ticket; /* of that attempt's write check */
    atomic_int_least64_t free_disk_bytes;
    uint64_t disk_look_ms; /* when the free disk is measured next */
    bool is_disk_low;
    struct member_capacity capacity;

    struct mutex mutex; /* of what follows */
    struct role_step step;
    struct visit visit; /* the stop's while step.is_visiting */
    bool is_telling;    /* news is on its way to the thread */
};

static uint64_t now_ms(const struct cluster_role *role) {
    return (uint64_t)machine_clock_ms(&role->seat->face.clock);
}

static void wake_workers(const struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (node->workers[i] != NULL) {
            loop_wake(node->workers[i]->loop);
        }
    }
}

/* ---- telling the part ---- */

/* Makes the member read the state of the replication again. */
static void news_run(void *owner, void *argument) {
    struct cluster_seat *seat = owner;
    struct cluster_role *role = seat->role;
    (void)argument;
    mutex_lock(&role->mutex);
    role->is_telling = false;
    mutex_unlock(&role->mutex);
    cluster_member_replication_changed(seat);
}

/* Tells the cluster's thread that the replication has changed, unless such a message is on its way.
 * The caller holds the mutex. */
static void tell(struct cluster_role *role) {
    ASSERT_HELD(&role->mutex);
    if (!role->is_telling) {
        role->is_telling = true;
        inbox_send(&role->seat->inbox, news_run, NULL, 0);
    }
}

/* ---- carrying out ---- */

/* Shows the lease to the workers. The number is written last: see cluster_check_lease(). */
static void show_lease(const struct cluster_role *role) {
    struct cluster *face = &role->seat->face;
    const struct lease *lease = &role->step.lease;
    read_leases_lead(face->read_leases, lease);
    atomic_store(&face->refuses_from_ms, lease->refuses_from_ms);
    atomic_store(&face->lease_until_ms, lease->until_ms);
    atomic_store(&face->lease_number, lease->number);
}

/* With the mutex, and under a stop where the actions come from one. */
static void act(struct cluster_role *role, unsigned actions) {
    ASSERT_HELD(&role->mutex);
    struct node *node = &role->server->node;
    if ((actions & ROLE_SHOWS_LEASE) != 0) {
        show_lease(role);
    }
    if ((actions & ROLE_WAKES) != 0) {
        wake_workers(node);
    }
    if ((actions & ROLE_HOLDS) != 0) {
        log_notice("Writes are paused for a planned failover.");
        write_pause_begin(role->server->write_pause);
        progress_await_begin(node);
        slot_notices_hand_over(&role->seat->face, node, true);
    }
    if ((actions & ROLE_RELEASES) != 0) {
        log_notice("Writes are no longer paused.");
        write_pause_end(role->server->write_pause);
        progress_await_end(node);
        slot_notices_hand_over(&role->seat->face, node, false);
    }
    if ((actions & ROLE_TELLS) != 0) {
        tell(role);
    }
    if ((actions & ROLE_VISITS) != 0) {
        stop_post(node, &role->visit);
    }
}

static void pass(void *context) {
    (void)context;
}

void cluster_role_lease(struct cluster_seat *seat, uint64_t until_ms) {
    struct cluster_role *role = seat->role;
    mutex_lock(&role->mutex);
    unsigned actions = role_step_lease(&role->step, until_ms, now_ms(role));
    act(role, actions);
    mutex_unlock(&role->mutex);
    if ((actions & ROLE_MAKES_WAY) != 0) {
        stop_visit(&role->server->node, pass, NULL);
    }
}

/* ---- under a stop ---- */

static void set_quorum(const struct cluster_role *role, uint32_t quorum) {
    const struct node *node = &role->server->node;
    struct cluster *face = &role->seat->face;
    if (face->quorum == quorum) {
        return;
    }
    face->quorum = quorum;
    worker_configure_all(node);
}

/* Gives the node its role. Returns false if a promotion needs another visit. A primary that hands
 * over stops following a redis-server, because its log must stand still. */
static bool carry_out(const struct cluster_role *role, const struct role_visit *visit) {
    struct replica *replica = role->server->replica;
    const struct role *wanted = &visit->role;
    /* Set these before the role changes. A sync uses them to choose between rewinding divergent
     * writes from local files and copying the affected slots. A promotion reads has_sites too. */
    atomic_store(&replica->has_sites, wanted->has_sites);
    atomic_store(&replica->is_remote, wanted->is_remote);
    switch (visit->work) {
    case ROLE_KEEPS:
        if (wanted->is_paused) {
            replica_import_end(replica);
        }
        return true;
    case ROLE_WAITS:
        replica_wait(replica);
        return true;
    case ROLE_PROMOTES:
        replica_promote(replica, visit->has_others);
        return !replica_is_on(replica);
    case ROLE_FOLLOWS:
        replica_follow_node(replica, wanted->host,
                            (struct replica_ports){.plain = wanted->port, .tls = wanted->tls_port},
                            &wanted->primary);
        return true;
    }
    return true;
}

static bool has_replies(const struct node *node) {
    bool has = false;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        has = has || !list_is_empty(&node->workers[i]->gate.gated) ||
              !list_is_empty(&node->workers[i]->quorum_gates);
    }
    return has;
}

/* Takes the role one step further. All workers stand still. */
static void visit_run(void *context) {
    struct cluster_role *role = context;
    bool is_replica = replica_is_on(role->server->replica);
    mutex_lock(&role->mutex);
    struct role_visit visit = role_step_visit(&role->step, is_replica);
    mutex_unlock(&role->mutex);
    /* Without the mutex: this may take long, and the cluster's thread has heartbeats to send. */
    struct role_outcome outcome = {.is_done = carry_out(role, &visit)};
    set_quorum(role, visit.quorum);
    role->seat->face.spares_keys = visit.role.spares_keys;
    if (outcome.is_done) {
        cluster_note_slots(role->seat, &role->seat->face.whole);
        cluster_leftovers_follow(role->seat);
        cluster_drop_copy(role->seat);
    }
    outcome.has_replies = has_replies(&role->server->node);
    outcome.has_pins = pins_any(role->server->node.keyspace->pins);
    mutex_lock(&role->mutex);
    outcome.now_ms = now_ms(role);
    act(role, role_step_visited(&role->step, &visit, &outcome));
    role->seat->face.holds_pins_back = role->step.awaits_pins;
    mutex_unlock(&role->mutex);
}

/* ---- taking a role ---- */

static void peers_set(struct cluster_role *role, const struct member_role *told) {
    unsigned char peers[QUORUM_MEMBERS_MAX][QUORUM_NODE_ID_BYTES];
    uint32_t count = 0;
    for (size_t i = 0; i < told->peer_count && count < QUORUM_MEMBERS_MAX; i++) {
        memcpy(peers[count++], told->peers[i].bytes, QUORUM_NODE_ID_BYTES);
    }
    quorum_set_peers(&role->server->node.quorum, peers, count);
}

/* Tells moves of slots and write-quorum auto which replicas they must wait for. */
static void heirs_set(struct cluster_role *role, const struct member_role *told) {
    const struct quorum_heirs heirs = role_heirs_of(told);
    quorum_set_heirs(&role->server->node.quorum, &heirs, told->is_known);
}

/* Tells the replicator which members it must not feed. A node without a role feeds none. It keeps
 * its last list, because the replicator may have read the flag just before it was set. */
static void withheld_set(struct cluster_role *role, const struct member_role *told) {
    struct replication *replication = role->server->replication;
    if (told->kind != MEMBER_WAITS) {
        replication_withhold(
            replication, span_of(told->withheld, told->withheld_count * sizeof(*told->withheld)));
    }
    atomic_store(&replication->lacks_role, told->kind == MEMBER_WAITS);
}

void cluster_role_take(struct cluster_seat *seat, const struct member_role *told) {
    if (told->kind == MEMBER_PRIMARY) {
        atomic_store(&seat->server->replication->epoch_floor, told->epoch_floor);
    }
    struct cluster_role *role = seat->role;
    peers_set(role, told);
    heirs_set(role, told);
    withheld_set(role, told);
    mutex_lock(&role->mutex);
    if (told->kind == MEMBER_PRIMARY && told->peer_count != role->step.peer_count) {
        log_notice("In sync with this primary: %zu replicas.", told->peer_count);
    }
    act(role, role_step_take(&role->step, told, now_ms(role)));
    mutex_unlock(&role->mutex);
}

void cluster_role_loaded(struct cluster_seat *seat) {
    struct cluster_role *role = seat->role;
    mutex_lock(&role->mutex);
    act(role, role_step_loaded(&role->step));
    mutex_unlock(&role->mutex);
    replicator_watch(role->server->replicator, cluster_role_step, seat);
}

/* ---- reading ---- */

uint64_t cluster_role_epoch(const struct cluster_seat *seat) {
    struct cluster_role *role = seat->role;
    mutex_lock(&role->mutex);
    const uint64_t epoch = role->step.wanted.epoch;
    mutex_unlock(&role->mutex);
    return epoch;
}

static enum member_disk disk_of(const struct node *node) {
    int error = atomic_load_explicit(&node->counters.disk_error, memory_order_relaxed);
    return error == 0 ? MEMBER_DISK_WRITES : error == ENOSPC ? MEMBER_DISK_FULL : MEMBER_DISK_FAILS;
}

/* Measures the data and the free disk space in `dir`, at most once a second. */
static void disk_measure(struct cluster_role *role) {
    if (now_ms(role) >= role->disk_look_ms) {
        role->disk_look_ms = now_ms(role) + DISK_LOOK_MS;
        const struct disk_space space = disk_probe_measure(role->disk_probe);
        const struct node *node = &role->server->node;
        const uint64_t data_bytes = cold_status_data_bytes(node);
        const uint64_t free_mib = (space.free_bytes >> 20) + 1;
        const bool is_limited = atomic_load(&node_state(node)->log_gates) &&
                                space.size_bytes != 0 && free_mib <= UINT32_MAX;
        atomic_store(&role->free_disk_bytes,
                     space.size_bytes == 0 ? -1 : (int64_t)space.free_bytes);
        role->is_disk_low = health_disk_is_low(space.free_bytes, space.size_bytes, data_bytes);
        role->capacity.data_mib = (uint32_t)(data_bytes >> 20);
        role->capacity.free_disk_mib = is_limited ? (uint32_t)free_mib : 0;
    }
}

int64_t cluster_role_free_disk_bytes(const struct cluster_seat *seat) {
    return atomic_load(&seat->role->free_disk_bytes);
}

struct write_check *cluster_role_write_check(const struct cluster_seat *seat) {
    return seat->role->write_check;
}

int cluster_role_poll_disk(const struct cluster_seat *seat, uint64_t attempt) {
    struct cluster_role *role = seat->role;
    if (role->promotion_attempt != attempt) {
        role->promotion_attempt = attempt;
        role->promotion_ticket = write_check_request(role->write_check);
    }
    return write_check_poll(role->write_check, role->promotion_ticket);
}

static uint64_t workers_seen_ms(const struct cluster_role *role) {
    const struct node *node = &role->server->node;
    uint64_t now = now_ms(role);
    uint64_t seen_ms = now;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        uint64_t its_ms =
            atomic_load_explicit(&node->workers[i]->lease.seen_ms, memory_order_relaxed);
        seen_ms = its_ms < seen_ms ? its_ms : seen_ms;
        if (its_ms + SEEN_MS < now) {
            loop_wake(node->workers[i]->loop);
        }
    }
    return seen_ms;
}

/* Fills role->followers with the replicas that follow the log, and returns their number. Notes
 * in the state whether another replica gets its copy, or waits for one. */
static size_t read_followers(struct cluster_role *role, const struct map *map,
                             struct member_replication *state) {
    uint32_t count = replication_links_read(role->server->replication, role->links);
    int64_t ago_ms = (int64_t)now_ms(role) - clock_monotonic_us() / 1000;
    size_t found = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct feed_figures *figures = &role->links[i].figures;
        if (role->links[i].is_redis || role->links[i].waits || !figures->follows) {
            const uint16_t place = map_find(map, figures->node_id);
            const bool is_remote = place != MAP_NOBODY && map_is_remote_copy(map, place);
            state->is_copying |= !role->links[i].is_redis && !is_remote;
            state->is_copying_remote |= is_remote && map->nodes[place].is_head;
            continue;
        }
        struct member_follower *follower = &role->followers[found++];
        static_assert(sizeof(figures->node_id) == RAFT_ID_BYTES, "names of nodes are alike");
        memcpy(follower->id.bytes, figures->node_id, RAFT_ID_BYTES);
        follower->position = figures->written;
        follower->synced = figures->synced;
        follower->applied = figures->applied;
        follower->partial_bytes = figures->partial_bytes;
        follower->heard_ms = (uint64_t)(figures->heard_ms + ago_ms);
    }
    return found;
}

/* Reads how much of the WAL is written and synced. A remote node syncs its WAL without delay while
 * its primary waits for it: before the node is complete, and while slots migrate to the shard. */
static void read_durability(const struct server *server, const struct map *map, uint16_t me,
                            struct member_replication *state) {
    struct slot_set arriving = {.bits = {0}};
    const bool is_remote = map_is_remote(map, me);
    if (is_remote) {
        map_add_arriving_slots(map, map->nodes[me].shard, &arriving);
    }
    const bool is_awaited =
        is_remote && (!map->nodes[me].is_complete || !slot_set_is_empty(&arriving));
    const bool has_disk = atomic_load(&node_state(&server->node)->log_gates);
    const struct follower_progress log =
        replication_log_progress(server->replication, has_disk && is_awaited);
    state->written = log.written;
    state->synced = has_disk ? log.synced : log.written;
    /* Read last, so that a sync that began meanwhile invalidates the offsets. */
    const unsigned signs = replica_signs(server->replica);
    state->is_whole &= (signs & REPLICA_WHOLE) != 0;
    state->lacks_base = (signs & REPLICA_LACKS_BASE) != 0;
    if (has_disk && state->is_whole && !state->lacks_base) {
        state->durable = log.synced < state->position ? log.synced : state->position;
    }
}

void cluster_role_read(struct cluster_seat *seat, const struct map *map, const struct raft_id *self,
                       struct member_replication *state) {
    struct cluster_role *role = seat->role;
    struct server *server = role->server;
    memset(state, 0, sizeof(*state));
    bool waits = false;
    mutex_lock(&role->mutex);
    act(role, role_step_read(&role->step, state, &waits));
    mutex_unlock(&role->mutex);
    state->workers_ms = now_ms(role);
    if (!state->is_loaded) {
        return;
    }
    unsigned signs = replica_signs(server->replica);
    state->is_stopped = waits && (signs & REPLICA_STILL) != 0;
    state->is_whole = (signs & REPLICA_WHOLE) != 0;
    state->is_empty = atomic_load(&seat->face.is_drained);
    state->history = replication_history(server->replication);
    state->position = replication_log_end(server->replication);
    state->workers_ms = workers_seen_ms(role);
    const struct quorum_demand demand = quorum_take_demand(&server->node.quorum);
    state->awaited = demand.position <= state->position ? demand.position : state->position;
    state->awaits_sync = demand.is_synced;
    state->disk_stall = disk_watch_read(clock_coarse_us());
    state->disk = disk_of(&server->node);
    disk_measure(role);
    state->usage = node_capacity_usage(&server->node);
    state->usage.free_disk_bytes = (uint64_t)role->capacity.free_disk_mib << 20;
    state->is_disk_low = role->is_disk_low;
    state->capacity = role->capacity;
    state->capacity.lacks_shard = connectivity_state(seat->face.connectivity) == ENTRY_DEGRADED;
    state->followers = role->followers;
    state->follower_count = read_followers(role, map, state);
    const uint16_t me = map_find(map, self->bytes);
    const bool is_remote = me != MAP_NOBODY && map_is_remote(map, me);
    const struct lineage_part end = {.history = state->history, .position = state->position};
    state->awaits_rescue =
        is_remote && saving_rescue_is_pending(atomic_load(&server->saving), &end);
    if (me != MAP_NOBODY) {
        read_durability(server, map, me, state);
    }
}

/* What the part waits for is looked at whenever something may have moved, else with its
 * heartbeats. */
void cluster_role_step(void *context) {
    struct cluster_seat *seat = context;
    struct cluster_role *role = seat->role;
    mutex_lock(&role->mutex);
    act(role, role_step_look(&role->step));
    mutex_unlock(&role->mutex);
}

/* ---- lifecycle ---- */

struct cluster_role *cluster_role_new(struct cluster_seat *seat) {
    struct cluster_role *role = memory_alloc_zeroed(sizeof(*role));
    role->seat = seat;
    role->server = seat->server;
    role->disk_probe = disk_probe_new();
    role->write_check = write_check_new();
    atomic_init(&role->free_disk_bytes, -1);
    role->visit = (struct visit){.run = visit_run, .context = role};
    mutex_init(&role->mutex, MUTEX_CLUSTER_ROLE);
    return role;
}

void cluster_role_free(struct cluster_role *role) {
    disk_probe_free(role->disk_probe);
    write_check_free(role->write_check);
    mutex_destroy(&role->mutex);
    memory_free(role);
}
