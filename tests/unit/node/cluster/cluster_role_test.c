/* The role that the cluster gives this node, with one worker that runs. */
#include "node/cluster/cluster_role.h"

#include "base/io/clock.h"
#include "node/cluster/cluster.h"
#include "node/config/parts.h"
#include "node/replication/replicator.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/write_pause.h"
#include "node/worker/state/read_leases.h"
#include "node/worker/tick/tick.h"
#include "tests/unit/core/cluster/map/maps.h"
#include "tests/unit/node/worker/workers.h"

#define EPOCH 7
#define LEASE_MS 1000000

struct bench {
    struct server server;
    struct worker_options options;
    struct store_options store_options;
    struct write_pause write_pause;
    struct replica replica;
    struct replication replication;
};

/* Inboxes want their own place in memory. */
static struct replicator replicator;
static struct cluster_seat seat;

static struct bench *bench_new(void) {
    struct bench *bench = memory_alloc_zeroed(sizeof(*bench));
    struct server *server = &bench->server;
    workers_begin(&server->node, &bench->options, &bench->store_options, 1);
    replica_init(&bench->replica, server);
    bench->write_pause.node = &server->node;
    server->replica = &bench->replica;
    replication_init(&bench->replication);
    server->replication = &bench->replication;
    server->write_pause = &bench->write_pause;
    server->replicator = &replicator;
    replicator.loop = loop_new();
    inbox_init(&replicator.inbox, replicator.loop, &replicator);
    seat.loop = loop_new();
    inbox_init(&seat.inbox, seat.loop, &seat);
    seat.server = server;
    ck_assert(maps_apply(maps_node_add('a')));
    seat.face.map = maps.map;
    seat.face.read_leases = read_leases_new(&server->node, &seat.face.clock);
    seat.role = cluster_role_new(&seat);
    ck_assert_int_eq(worker_start(server->node.workers[0]), 0);
    return bench;
}

/* What the threads would have done that are not here. */
static void bench_free(struct bench *bench) {
    struct server *server = &bench->server;
    worker_join(server->node.workers[0]);
    inbox_drop(&seat.inbox);
    inbox_run(&replicator.inbox);
    cluster_role_free(seat.role);
    read_leases_free(seat.face.read_leases);
    loop_free(seat.loop);
    loop_free(replicator.loop);
    replica_destroy(&bench->replica);
    replication_destroy(&bench->replication);
    workers_end(&server->node, &bench->options, &bench->store_options);
    memory_free(bench);
}

static void pass(void *context) {
    (void)context;
}

/* The stop before has been served when this one is. */
static void take(struct bench *bench, bool is_paused) {
    struct member_role told = {.kind = MEMBER_PRIMARY, .epoch = EPOCH, .is_paused = is_paused};
    cluster_role_take(&seat, &told);
    stop_visit(&bench->server.node, pass, NULL);
}

/* A tick that began before and ends behind it must not take the next lease for its own. */
START_TEST(a_lease_that_is_given_up_for_a_successor_is_numbered_anew) {
    struct bench *bench = bench_new();
    /* A node that has loaded its data before it hears its role waits as a replica of nobody. */
    take(bench, false);
    cluster_role_loaded(&seat);
    stop_visit(&bench->server.node, pass, NULL);
    uint64_t until_ms = (uint64_t)clock_boot_ms() + LEASE_MS;
    cluster_role_lease(&seat, until_ms);
    ck_assert_uint_eq(atomic_load(&seat.face.lease_until_ms), until_ms);
    uint64_t number = atomic_load(&seat.face.lease_number);
    cluster_role_lease(&seat, until_ms + 1);
    ck_assert_uint_eq(atomic_load(&seat.face.lease_number), number); /* It was renewed. */
    take(bench, true);
    number = atomic_load(&seat.face.lease_number);
    cluster_role_lease(&seat, 0);
    ck_assert_uint_eq(atomic_load(&seat.face.lease_until_ms), 0);
    ck_assert_uint_ne(atomic_load(&seat.face.lease_number), number);
    bench_free(bench);
}
END_TEST

int main(void) {
    const TTest *tests[] = {a_lease_that_is_given_up_for_a_successor_is_numbered_anew};
    char name[] = "cluster_role";
    return unit_run(maps_suite(name, tests, UNIT_COUNT(tests)));
}
