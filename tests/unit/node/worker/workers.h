/* A node with workers that have no threads: a test ticks them by hand, and talks to them through
 * socket pairs. Commands that need a stop work with one worker only, since nobody else would stand
 * still.
 */
#ifndef TARN_TESTS_UNIT_WORKER_WORKERS_H
#define TARN_TESTS_UNIT_WORKER_WORKERS_H

#include "base/memory.h"
#include "core/commands/keyspace/keyspace_commands.h"
#include "core/commands/string/string.h"
#include "node/worker/connection/client_info.h"
#include "node/worker/connection/denial_log.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/slow_log.h"
#include "node/worker/connection/work_budget.h"
#include "node/worker/pubsub/monitor.h"
#include "node/worker/pubsub/notices.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/request/session.h"
#include "node/worker/session/client_commands.h"
#include "node/worker/session/connection_commands.h"
#include "node/worker/session/wait_commands.h"
#include "node/worker/state/progress.h"
#include "node/worker/state/worker.h"
#include "node/worker/tick/connection_life.h"
#include "node/worker/tick/tick.h"
#include "node/worker/tick/worker_setup.h"
#include "tests/unit/unit.h"

#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#define WORKERS_SOCKET_BYTES (8 * 1024 * 1024)

struct workers {
    struct node node;
    struct worker_options options;
    struct store_options store_options;
};

/* The other end of a connection. */
struct peer {
    int fd;
    struct connection *connection;
};

/* A test's own rows, if it defines their name before it includes this. */
static const struct command *const workers_families[] = {
    string_commands,      string_part_commands, string_number_commands, string_lcs_commands,
    connection_commands,  transaction_commands, client_commands,        pubsub_commands,
    monitor_commands,     slow_log_commands,    keyspace_commands,      wait_commands,
#ifdef WORKERS_OWN_COMMANDS
    WORKERS_OWN_COMMANDS,
#endif
};

/* The node is zeroed; its options live as long as it does. */
static inline void workers_begin(struct node *node, struct worker_options *options,
                                 struct store_options *store_options, uint32_t count) {
    static const uint64_t seeds[2] = {1, 2};
    store_options_init(store_options);
    worker_options_init(options);
    node->worker_count = count;
    node->keyspace = keyspace_new(store_options, count, 16, seeds);
    node->commands = command_table_new(workers_families, UNIT_COUNT(workers_families));
    node->options = options;
    node->store_options = store_options;
    users_init(&node_state_writable(node)->users);
    denial_log_init(&node->denials);
    stop_init(&node->stop);
    features_init(&node->features);
    quorum_init(&node->quorum, progress_of_quorum, node);
    slow_log_init(&node->slow_log);
    work_budget_init(&node->work_budget);
    for (uint32_t i = 0; i < count; i++) {
        node->workers[i] = worker_new(node, i);
        ck_assert_ptr_nonnull(node->workers[i]);
        node->workers[i]->schedule.ignores_durations = true;
    }
}

static inline struct workers *workers_new(uint32_t count) {
    struct workers *workers = memory_alloc_zeroed(sizeof(*workers));
    workers_begin(&workers->node, &workers->options, &workers->store_options, count);
    return workers;
}

static inline void workers_end(struct node *node, struct worker_options *options,
                               struct store_options *store_options) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        worker_free(node->workers[i]);
    }
    features_free(&node->features);
    slow_log_free(&node->slow_log);
    denial_log_free(&node->denials);
    users_free(&node_state_writable(node)->users);
    stop_destroy(&node->stop);
    keyspace_free(node->keyspace);
    command_table_free((struct command_table *)(uintptr_t)node->commands);
    store_options_clear(store_options);
    worker_options_clear(options);
}

/* Peers are closed before or after. */
static inline void workers_free(struct workers *workers) {
    workers_end(&workers->node, &workers->options, &workers->store_options);
    memory_free(workers);
}

static inline struct worker *workers_at(struct workers *workers, uint32_t i) {
    return workers->node.workers[i];
}

/* One tick of one worker, which waits for nothing. */
static inline void workers_tick(struct workers *workers, uint32_t i) {
    loop_wake(workers_at(workers, i)->loop);
    worker_tick(workers_at(workers, i));
}

/* Up to the worker's next tick, its store is reserved for it: requests of others travel there. */
static inline void workers_reserve(struct workers *workers, uint32_t i) {
    workers_at(workers, i)->locks.has_reserved = true;
    atomic_fetch_or(&workers_at(workers, i)->locks.state, LOCKS_RESERVED);
}

/* Ticks all workers until what is on its way must have arrived. */
static inline void workers_settle(struct workers *workers) {
    for (int round = 0; round < 20; round++) {
        for (uint32_t i = 0; i < workers->node.worker_count; i++) {
            workers_tick(workers, i);
        }
    }
}

/* Asserts that worker `i` has a request parked for the cause, and that its ticks retry nothing. */
static inline void workers_expect_parked(struct workers *workers, uint32_t i, enum hold hold) {
    struct worker *worker = workers_at(workers, i);
    struct parking *parking = &worker->parking;
    const bool checks_wake_ups = parking->checks_wake_ups;
    parking->checks_wake_ups = false;
    workers_tick(workers, i); /* A cause's first request is retried once. */
    const uint64_t retries = parking->retries;
    for (int round = 0; round < 20; round++) {
        loop_timer_stop(worker->loop, &parking->timer);
        workers_tick(workers, i);
    }
    ck_assert(!parking_is_empty(worker, hold));
    ck_assert_uint_eq(parking->retries, retries);
    parking->checks_wake_ups = checks_wake_ups;
}

static inline struct peer peer_new(struct workers *workers, uint32_t home) {
    int fds[2];
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    int size = WORKERS_SOCKET_BYTES;
    setsockopt(fds[1], SOL_SOCKET, SO_SNDBUF, &size, sizeof(size));
    struct worker *worker = workers_at(workers, home);
    atomic_fetch_add(&workers->node.counters.clients, 1);
    struct transport transport;
    transport_open(&transport, fds[0]);
    worker_adopt(worker, &transport, true);
    return (struct peer){
        .fd = fds[1],
        .connection = LIST_ENTRY(worker->connections.previous, struct connection, link),
    };
}

/* Sends as much as the socket takes; answers how much. */
static inline size_t peer_send(const struct peer *peer, const char *bytes, size_t length) {
    ssize_t sent = send(peer->fd, bytes, length, MSG_NOSIGNAL);
    ck_assert(sent >= 0 || errno == EAGAIN);
    return sent < 0 ? 0 : (size_t)sent;
}

static inline void peer_say(const struct peer *peer, const char *text) {
    ck_assert_uint_eq(peer_send(peer, text, strlen(text)), strlen(text));
}

/* What is there to be read. */
static inline void peer_expect(const struct peer *peer, const char *wanted) {
    char got[4096];
    ssize_t length = recv(peer->fd, got, sizeof(got) - 1, 0);
    ck_assert(length >= 0 || errno == EAGAIN);
    got[length < 0 ? 0 : length] = '\0';
    ck_assert_str_eq(got, wanted);
}

/* Takes some of what is there, which must be what `wanted` begins with, and drops it there. */
static inline void peer_take(const struct peer *peer, struct buffer *wanted) {
    static char got[60000];
    ssize_t length = recv(peer->fd, got, sizeof(got), 0);
    ck_assert(length > 0 || errno == EAGAIN);
    if (length > 0) {
        ck_assert_uint_le((size_t)length, wanted->length);
        ck_assert_mem_eq(got, wanted->bytes, (size_t)length);
        buffer_consume(wanted, (size_t)length);
    }
}

#endif
