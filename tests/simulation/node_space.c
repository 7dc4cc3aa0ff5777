/* A shard runs out of disk space, twice, and its operator follows the printed advice.
 *
 * Each node has a disk and a log-size-max of its own. Data grows until writes fail, and sometimes
 * another program fills a replica's disk. The client may then write on without a quorum, and a
 * replica may restart. At last the operator deletes all data.
 *
 *   - Deleting data ends the outage: writes get their quorum, and every replica catches up.
 *   - A replica discards its WAL only after data was deleted, and only one at a time.
 *   - If all writes ask for all replicas, the deletions arrive in the WAL, without a sync.
 *
 * The steps of both ends of a link, the quorum, the WAL and the snapshots are the product's. The
 * bounds of saving_disk.c and the reserve of saving_reserve.c are a model.
 */
#include "tests/simulation/node_world.h"

#include "core/replication/quorum.h"

#define KIB UINT64_C(1024)
#define VALUE_BYTES (8 * KIB)
#define RESERVE_BYTES (512 * KIB)
#define DISK_BYTES_MIN (2048 * KIB)
#define DISK_SIZES 3
#define LOG_PARTS 8 /* of log-size-max, as in saving_disk.c */
#define OUTAGES 2
#define STEP_MS 10
#define TIMEOUT_MS 6000   /* of a client; longer than the pause after a failed snapshot */
#define RECOVERY_MS 30000 /* from the deletions to the end of the outage */
#define LINK_STEPS 12     /* enough for one value */
#define SAVE_STEPS 400
#define WRITES_MAX 2000
#define UNACKNOWLEDGED_WRITES_MAX 80

struct shard {
    struct world *world;
    struct node *primary;
    struct quorum quorum;
    uint32_t replicas; /* that the write quorum needs */
};

/* ---- a node's disk ---- */

static void capacity_set(const struct node *node) {
    const struct node_space *space = &node->space;
    simulated_disk_limit(node->simulated,
                         space->disk_bytes - space->foreign_bytes - space->reserve_bytes);
}

static uint64_t free_bytes(const struct node *node) {
    const struct node_space *space = &node->space;
    return space->disk_bytes - space->foreign_bytes - space->reserve_bytes -
           simulated_disk_used(node->simulated);
}

static bool is_full(const struct node *node) {
    return node->space.reserve_bytes < RESERVE_BYTES;
}

static bool is_at_max(const struct node *node) {
    return node->oplog != NULL && node_is_whole(node) &&
           (is_full(node) || oplog_space_read(node->oplog).used_bytes >=
                                 node->space.log_bytes_max / LOG_PARTS * (LOG_PARTS - 1));
}

/* Whether the node has space for deletions. */
static bool has_reserve(const struct node *node) {
    const uint64_t kept_bytes = RESERVE_BYTES / (node->follows == WORLD_NOBODY ? 4 : 2);
    if (is_full(node)) {
        return node->space.reserve_bytes + free_bytes(node) > kept_bytes;
    }
    return node->oplog != NULL && node_place(node).position < node->space.deletions_end;
}

void node_space_describe(const struct node *node, struct following_room *room) {
    room->is_at_max = is_at_max(node);
    room->is_disk_full = is_full(node);
    room->log_lacks_space = node->oplog != NULL && oplog_lacks_room(node->oplog);
    room->has_reserve = has_reserve(node);
    room->has_snapshot_failed = node->step.has_failed;
    room->snapshot_lacked_space = node->step.failed_bytes != 0;
    room->written = node->oplog == NULL ? 0 : oplog_written_position(node->oplog);
}

/* Releases half of the reserve if the WAL needs it, and restores it when the disk has space. */
static void reserve_fit(struct node *node) {
    struct node_space *space = &node->space;
    if (oplog_lacks_room(node->oplog)) {
        space->reserve_bytes /= 2;
    } else if (space->reserve_bytes + free_bytes(node) >= 2 * RESERVE_BYTES) {
        space->reserve_bytes = RESERVE_BYTES;
    }
    capacity_set(node);
    oplog_set_disk_full(node->oplog, is_full(node));
}

/* Asks for a snapshot when the WAL takes half of log-size-max, or the disk is full. */
static void snapshot_ask(struct node *node) {
    const struct saving_step *step = &node->step;
    const uint64_t max = node->space.log_bytes_max;
    const uint64_t grown_bytes = node_place(node).position - step->last_end;
    const bool is_due = is_at_max(node) ? grown_bytes > 0
                                        : oplog_space_read(node->oplog).used_bytes >= max / 2 &&
                                              grown_bytes >= max / LOG_PARTS;
    if (is_due && node_is_whole(node) && !saving_step_is_busy(step) &&
        !(step->has_failed &&
          saving_step_rests(step, node_data_bytes(node), node->world->now_ms))) {
        if (step->has_failed && node_data_bytes(node) < RESERVE_BYTES) {
            node->space.reserve_bytes = 0; /* As in saving_reserve_lend(). */
            capacity_set(node);
        }
        saving_step_ask(&node->step, SAVING_REWRITE);
    }
}

static void disk_step(struct node *node) {
    if (node->oplog != NULL) {
        for (int i = 0; i < LINK_STEPS && oplog_step_write(node->oplog); i++) {
        }
        oplog_step_sync(node->oplog);
        reserve_fit(node);
        if (is_at_max(node)) {
            oplog_renew(node->oplog);
            node->step.trim_is_due = true;
        } else {
            node->space.deletions_end =
                node_place(node).position + node->space.log_bytes_max / LOG_PARTS;
        }
        snapshot_ask(node);
    }
    for (int i = 0; i < SAVE_STEPS && node_save_step(node); i++) {
    }
}

/* ---- the shard ---- */

static struct feed_figures figures_of(const struct node *replica) {
    struct feed_figures figures = {.written = 0};
    if (replica->feed != NULL) {
        feed_figures_read(replica->feed, &figures);
    }
    return figures;
}

bool node_space_skips_log(const struct node *replica) {
    const struct world *world = replica->world;
    if (!world->has_small_disks) {
        return false;
    }
    struct feeding_space space = {.replica = figures_of(replica).space,
                                  .data_bytes = node_data_bytes(&world->nodes[0])};
    for (size_t i = 1; i < WORLD_NODES; i++) {
        const struct node *other = &world->nodes[i];
        const struct feed_figures figures = figures_of(other);
        space.is_other_resyncing |=
            other->feed != NULL && feeding_step_is_resyncing(feed_stage(other->feed), &figures);
    }
    return feeding_step_skips_log(&space);
}

static void shard_step(struct shard *shard) {
    struct world *world = shard->world;
    world->now_ms += STEP_MS;
    for (uint32_t i = 0; i < WORLD_NODES; i++) {
        struct node *node = &world->nodes[i];
        for (int j = 0; j < LINK_STEPS; j++) {
            node_link_step(node);
        }
        disk_step(node);
        node_promise(node);
        const struct feed_figures figures = figures_of(node);
        quorum_report(&shard->quorum, i,
                      &(struct quorum_member){.is_connected = figures.follows,
                                              .written = figures.written,
                                              .lacks_space = figures.space.level != SPACE_ENOUGH});
    }
}

/* Returns whether so many replicas acknowledge all writes in time. */
static bool await_replicas(struct shard *shard, uint32_t replicas) {
    const int64_t ends_ms = shard->world->now_ms + TIMEOUT_MS;
    do {
        shard_step(shard);
        if (quorum_position(&shard->quorum, replicas, false) >=
            node_place(shard->primary).position) {
            return true;
        }
    } while (shard->world->now_ms < ends_ms && shard->world->broken == NULL);
    return false;
}

/* Returns whether a write that needs so many replicas is admitted and acknowledged. */
static bool try_write(struct shard *shard, uint32_t replicas) {
    if (is_at_max(shard->primary) || !node_takes_writes(shard->primary) ||
        quorum_lacks_space(&shard->quorum, replicas)) {
        shard_step(shard);
        return false;
    }
    node_push(shard->primary, VALUE_BYTES);
    return await_replicas(shard, replicas);
}

/* Writes until no write has succeeded for a while. */
static void fill(struct shard *shard) {
    struct world *world = shard->world;
    int64_t written_ms = world->now_ms;
    for (int writes = 0; world->now_ms - written_ms < TIMEOUT_MS && world->broken == NULL;) {
        if (try_write(shard, shard->replicas)) {
            written_ms = world->now_ms;
            world_check(world, ++writes < WRITES_MAX, "growing data fills the disks");
        }
    }
}

/* Another program takes most of the free space of a replica. It leaves enough for an empty node. */
static void fill_by_other(struct node *replica) {
    struct node_space *space = &replica->space;
    const uint64_t most = space->disk_bytes - DISK_BYTES_MIN;
    const uint64_t taken = space->foreign_bytes + free_bytes(replica);
    space->foreign_bytes = taken < most ? taken : most;
    capacity_set(replica);
}

/* A startup releases the reserve, as saving_reserve_make_way() does. */
static void restart(struct node *replica) {
    node_kill(replica);
    replica->space.reserve_bytes = 0;
    capacity_set(replica);
    node_start(replica);
    world_check(replica->world, replica->is_up, "a replica starts on a full disk");
    replica->step.last_end = replica->step.kept_from;
}

/* Deletes key by key, or with FLUSHALL, which is admitted even when the reserve is used up. */
static void delete_data(struct shard *shard) {
    const bool flushes = world_below(shard->world, 2) == 0;
    for (size_t key = 0; key < WORLD_KEYS; key++) {
        if (flushes || (is_at_max(shard->primary) && !has_reserve(shard->primary))) {
            node_delete(shard->primary, WORLD_NOBODY);
            return;
        }
        node_delete(shard->primary, key);
        shard_step(shard);
    }
}

static void outage(struct shard *shard) {
    struct world *world = shard->world;
    struct node *replica = &world->nodes[1 + world_below(world, WORLD_NODES - 1)];
    const uint64_t unacknowledged =
        world_below(world, 2) * world_below(world, UNACKNOWLEDGED_WRITES_MAX);
    const bool restarts = world_below(world, 4) == 0;
    const uint64_t skips = world->skips;
    if (world_below(world, 3) == 0) {
        fill_by_other(replica);
    }
    fill(shard);
    for (uint64_t i = 0; i < unacknowledged; i++) {
        try_write(shard, 0);
    }
    if (restarts) {
        restart(replica);
    }
    await_replicas(shard, WORLD_NODES - 1);
    world_check(world, world->skips == skips, "a replica keeps its WAL until data is deleted");
    delete_data(shard);
    const int64_t ends_ms = world->now_ms + RECOVERY_MS;
    while (world->broken == NULL && !try_write(shard, WORLD_NODES - 1)) {
        world_check(world, world->now_ms < ends_ms,
                    "following the printed advice (delete data) ends the outage");
    }
    if (shard->replicas == WORLD_NODES - 1 && unacknowledged == 0 && !restarts) {
        world_check(world, world->skips == skips, "the reserve of a replica takes the deletions");
    }
    world->outages++;
}

void node_space_note_skip(struct node *replica) {
    struct world *world = replica->world;
    for (size_t i = 1; i < WORLD_NODES; i++) {
        world_check(world, &world->nodes[i] == replica || node_is_whole(&world->nodes[i]),
                    "a replica skips the WAL only while the other one is complete");
    }
    world->skips++;
}

void node_space_make(struct node *node) {
    struct world *world = node->world;
    struct node_space *space = &node->space;
    space->disk_bytes = DISK_BYTES_MIN + world_below(world, DISK_SIZES) * DISK_BYTES_MIN / 2;
    space->log_bytes_max = space->disk_bytes / (2 + world_below(world, 3));
    if (world_below(world, 4) == 0) {
        space->log_bytes_max = 2 * space->disk_bytes; /* The disk itself is the limit. */
    }
    space->reserve_bytes = RESERVE_BYTES;
    capacity_set(node);
}

void world_run_out_of_space(struct world *world) {
    struct shard shard = {.world = world,
                          .primary = &world->nodes[0],
                          .replicas = (uint32_t)world_below(world, WORLD_NODES)};
    quorum_init(&shard.quorum, NULL, NULL);
    for (size_t i = 1; i < WORLD_NODES; i++) {
        node_follow(&world->nodes[i], 0);
    }
    world_check(world, try_write(&shard, WORLD_NODES - 1), "empty replicas acknowledge a write");
    for (int i = 0; i < OUTAGES && world->broken == NULL; i++) {
        outage(&shard);
    }
    mutex_destroy(&shard.quorum.mutex);
}
