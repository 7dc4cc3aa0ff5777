/* Fleet: the servers of the undo checker, and the troubles that they meet.
 *
 *   FLEET_ALONE       one server
 *   FLEET_SMALL_DISK  one server, on a disk that others fill at times
 *   FLEET_PAIR        a primary and its replica
 *   FLEET_CLUSTER     two shards. The first one has a replica
 *
 * No trouble loses a write that fleet_level() has seen. After each trouble, fleet_settle() finds
 * the primaries again.
 */
#ifndef TARN_TESTS_INTEGRATION_UNDO_FLEET_H
#define TARN_TESTS_INTEGRATION_UNDO_FLEET_H

#include "tests/integration/small_disk.h"

#include "base/random.h"
#include "core/store/slot.h"
#include "tests/integration/nodes.h"
#include "tests/integration/replicas.h"

#define FLEET_SHARDS_MAX 2
#define FLEET_DATABASES 3
#define FLEET_WORKERS_MAX 4
#define FLEET_MOVE_SLOTS 600
#define FLEET_TRIES (SERVER_PATIENCE_SECONDS * 100)
/* Small segments and frequent snapshots, so that files come and go. */
#define FLEET_OPTIONS                                                                              \
    "--log-direct yes "                                                                            \
    "--log-segment-size 128kb --auto-aof-rewrite-min-size 512kb --enable-debug-command yes"
#define FLEET_CLUSTER_OPTIONS                                                                      \
    "--cluster-enabled yes --cluster-replica-no-failover yes " NODE_TIMEOUT

enum fleet_kind { FLEET_ALONE, FLEET_SMALL_DISK, FLEET_PAIR, FLEET_CLUSTER };

struct fleet {
    enum fleet_kind kind;
    struct random *random;
    struct server nodes[3]; /* the first shard's two, and the second shard's */
    size_t primary;         /* of the first shard: 0 or 1 */
    size_t shards;
    uint32_t databases;
    uint32_t split; /* the first slot of the second shard */
    struct disk_place place;
    redisContext *clients[FLEET_SHARDS_MAX]; /* of the primaries, in database 0 */
};

static inline uint64_t fleet_below(const struct fleet *fleet, uint64_t bound) {
    return random_below(fleet->random, bound);
}

static inline bool fleet_has_replica(const struct fleet *fleet) {
    return fleet->kind == FLEET_PAIR || fleet->kind == FLEET_CLUSTER;
}

static inline struct server *fleet_primary(struct fleet *fleet, size_t shard) {
    return &fleet->nodes[shard == 0 ? fleet->primary : 2];
}

static inline struct server *fleet_replica(struct fleet *fleet) {
    return &fleet->nodes[1 - fleet->primary];
}

static inline size_t fleet_nodes_count(const struct fleet *fleet) {
    return fleet->shards + (fleet_has_replica(fleet) ? 1 : 0);
}

static inline size_t shard_of_key(uint32_t split, const char *key) {
    return slot_of_key(span_of_string(key)) < split ? 0 : 1;
}

/* Starts the node in its folder, with any number of workers. */
static inline void fleet_launch(struct fleet *fleet, struct server *node) {
    char workers[32];
    char more[128] = "";
    snprintf(workers, sizeof(workers), "--workers %d",
             1 + (int)fleet_below(fleet, FLEET_WORKERS_MAX));
    if (fleet->kind == FLEET_CLUSTER) {
        snprintf(more, sizeof(more), "%s", FLEET_CLUSTER_OPTIONS);
    } else if (fleet->kind == FLEET_SMALL_DISK) {
        snprintf(more, sizeof(more), "%s", fleet->place.option);
    } else if (node == fleet_replica(fleet)) {
        snprintf(more, sizeof(more), "--replicaof 127.0.0.1 %d", fleet_primary(fleet, 0)->port);
    }
    server_restart(node, FLEET_OPTIONS, workers, more, NULL);
}

/* Whether the node takes writes for that shard. Nothing is written. The keys' slots never move. */
static inline bool node_serves(const struct server *node, size_t shard) {
    const char *command = shard == 0 ? "SET probe:122 1 XX" : "SET probe:9 1 XX";
    return strcmp(node_ask(node, command).bytes, "nil") == 0;
}

/* Returns once the replica has all that its primary has, with the same data. */
static inline void fleet_level(struct fleet *fleet) {
    if (fleet_has_replica(fleet)) {
        redisContext *replica = server_connect(fleet_replica(fleet));
        expect_same(fleet->clients[0], replica);
        redisFree(replica);
    }
}

/* Returns once each shard has a primary that takes writes, and connects to them. */
static inline void fleet_settle(struct fleet *fleet) {
    for (size_t shard = 0; shard < fleet->shards; shard++) {
        for (struct patience patience = PATIENCE;
             !node_serves(fleet_primary(fleet, shard), shard);) {
            if (shard == 0 && fleet->kind == FLEET_CLUSTER) {
                fleet->primary = 1 - fleet->primary;
            }
            patience_wait(&patience, "shard %zu takes no writes", shard);
        }
        redisFree(fleet->clients[shard]);
        fleet->clients[shard] = server_connect(fleet_primary(fleet, shard));
    }
    fleet_level(fleet);
}

static inline void node_expect_ok(const struct server *node, const char *format, ...) {
    char command[160];
    va_list more;
    va_start(more, format);
    vsnprintf(command, sizeof(command), format, more);
    va_end(more);
    node_expect_soon(node, "+OK", command);
}

static inline void fleet_form_cluster(struct fleet *fleet) {
    struct server *nodes = fleet->nodes;
    nodes_meet(nodes, 3);
    node_expect_ok(&nodes[0], "CLUSTER ADDSLOTSRANGE 0 %u", fleet->split - 1);
    node_expect_ok(&nodes[2], "CLUSTER ADDSLOTSRANGE %u %d", fleet->split, SLOTS - 1);
    node_expect_ok(&nodes[1], "CLUSTER REPLICATE %.40s", node_id(&nodes[0]).bytes);
    barrier_cluster(nodes, 3);
}

/* False: this machine does not let the test have a disk. */
static inline bool fleet_start(struct fleet *fleet, enum fleet_kind kind, struct random *random) {
    bool is_cluster = kind == FLEET_CLUSTER;
    *fleet = (struct fleet){.kind = kind,
                            .random = random,
                            .shards = is_cluster ? 2 : 1,
                            .databases = is_cluster ? 1 : FLEET_DATABASES,
                            .split = is_cluster ? SLOTS / 2 : SLOTS};
    for (size_t i = 0; i < fleet_nodes_count(fleet); i++) {
        struct server *node = &fleet->nodes[i];
        node->port = server_free_port();
        unit_folder_make(node->folder);
        if (kind == FLEET_SMALL_DISK && !place_make(&fleet->place, node, false)) {
            ck_assert_int_eq(rmdir(node->folder), 0);
            return false;
        }
        fleet_launch(fleet, node);
    }
    if (is_cluster) {
        fleet_form_cluster(fleet);
    }
    fleet_settle(fleet);
    return true;
}

static inline void fleet_stop(struct fleet *fleet) {
    for (size_t shard = 0; shard < fleet->shards; shard++) {
        redisFree(fleet->clients[shard]);
    }
    if (fleet->kind == FLEET_SMALL_DISK) {
        place_remove(&fleet->place, &fleet->nodes[0]);
        return;
    }
    for (size_t i = 0; i < fleet_nodes_count(fleet); i++) {
        server_kill(&fleet->nodes[i]);
        server_remove_folder(fleet->nodes[i].folder);
    }
}

/* ---- troubles ---- */

static inline void fleet_kill_any(struct fleet *fleet) {
    struct server *node = &fleet->nodes[fleet_below(fleet, fleet_nodes_count(fleet))];
    server_kill(node);
    fleet_launch(fleet, node);
}

static inline void fleet_restart_any(struct fleet *fleet) {
    struct server *node = &fleet->nodes[fleet_below(fleet, fleet_nodes_count(fleet))];
    int status = 0;
    kill(node->pid, SIGTERM);
    ck_assert_int_eq(waitpid(node->pid, &status, 0), node->pid);
    ck_assert_msg(status == 0, "the server ended with status %x", (unsigned)status);
    fleet_launch(fleet, node);
}

/* The snapshot may still be under way afterwards, or be refused because one is. */
static inline void fleet_save_any(struct fleet *fleet) {
    static const char *const commands[] = {"SAVE", "BGSAVE", "BGREWRITEAOF"};
    struct server *node = &fleet->nodes[fleet_below(fleet, fleet_nodes_count(fleet))];
    node_ask(node, commands[fleet_below(fleet, UNIT_COUNT(commands))]);
}

/* Asks `asked` again and again, until the replica has become the primary. */
static inline void fleet_promote(struct fleet *fleet, const struct server *asked,
                                 const char *command) {
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 10);
         !node_serves(fleet_replica(fleet), 0);) {
        if (patience.attempts % 100 == 0) {
            node_ask(asked, command);
        }
        patience_wait(&patience, "%s has no effect", command);
    }
    fleet->primary = 1 - fleet->primary;
}

static inline void fleet_hand_over(struct fleet *fleet) {
    if (fleet->kind == FLEET_CLUSTER) {
        fleet_promote(fleet, fleet_replica(fleet), "CLUSTER FAILOVER");
    } else {
        fleet_promote(fleet, fleet_primary(fleet, 0), "FAILOVER");
    }
}

/* The first shard's primary is killed, and comes back as the replica of its successor. */
static inline void fleet_fail_over(struct fleet *fleet) {
    server_kill(fleet_primary(fleet, 0));
    fleet_promote(fleet, fleet_replica(fleet),
                  fleet->kind == FLEET_CLUSTER ? "CLUSTER FAILOVER FORCE" : "REPLICAOF NO ONE");
    fleet_launch(fleet, fleet_replica(fleet));
}

/* The replica loses its disk, and is copied anew. */
static inline void fleet_replace_replica(struct fleet *fleet) {
    struct server *replica = fleet_replica(fleet);
    server_kill(replica);
    server_remove_folder(replica->folder);
    unit_folder_make(replica->folder);
    fleet_launch(fleet, replica);
}

/* The slots on one side of the border between the shards go to the other shard. */
static inline void fleet_move_slots(struct fleet *fleet) {
    bool goes_up =
        fleet->split < SLOTS / 4 || (fleet->split < SLOTS * 3 / 4 && fleet_below(fleet, 2) == 0);
    uint32_t count = 1 + (uint32_t)fleet_below(fleet, FLEET_MOVE_SLOTS);
    uint32_t first = goes_up ? fleet->split : fleet->split - count;
    const struct server *source = fleet_primary(fleet, goes_up ? 1 : 0);
    const struct server *target = fleet_primary(fleet, goes_up ? 0 : 1);
    node_expect_ok(source, "CLUSTER MIGRATESLOTS SLOTSRANGE %u %u NODE %.40s", first,
                   first + count - 1, node_id(target).bytes);
    fleet->split = goes_up ? first + count : first;
    char ranges[FLEET_SHARDS_MAX][32];
    snprintf(ranges[0], sizeof(ranges[0]), " 0-%u\n", fleet->split - 1);
    snprintf(ranges[1], sizeof(ranges[1]), " %u-%d\n", fleet->split, SLOTS - 1);
    for (size_t i = 0; i < UNIT_COUNT(fleet->nodes); i++) {
        node_expect_soon(&fleet->nodes[i], ranges[0], "CLUSTER NODES");
        node_expect_soon(&fleet->nodes[i], ranges[1], "CLUSTER NODES");
    }
}

/* Others fill the disk until a write is refused. That write's key is "pad". */
static inline void fleet_fill_disk(struct fleet *fleet) {
    fill_disk(&fleet->place, "others");
    for (int i = 0; strcmp(client_ask_with(fleet->clients[0], "SET pad", 10000).bytes, "+OK") == 0;
         i++) {
        ck_assert_msg(i < FLEET_TRIES, "a full disk refuses no write");
        fill_disk(&fleet->place, "others");
    }
}

static inline void fleet_free_disk(struct fleet *fleet) {
    char path[sizeof(fleet->place.path) + 16];
    snprintf(path, sizeof(path), "%s/others", fleet->place.path);
    ck_assert_int_eq(unlink(path), 0);
}

#endif
