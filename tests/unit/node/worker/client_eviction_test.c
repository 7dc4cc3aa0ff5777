#include "node/worker/connection/client_eviction.h"

#include "base/headroom.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/state/subscriptions.h"
#include "tests/unit/node/worker/workers.h"

/* The lowest limit that the server enforces. */
#define CLIENT_BYTES_MIN ((size_t)128 * 1024)

/* Returns a client with an incomplete request, whose memory alone exceeds that limit. */
static struct peer peer_with_input(struct workers *workers, uint32_t home) {
    struct peer peer = peer_new(workers, home);
    peer_say(&peer, "*2\r\n$3\r\nGET\r\n");
    peer.connection->remote.operation_bytes = CLIENT_BYTES_MIN;
    return peer;
}

static uint32_t connections_of(const struct workers *workers) {
    return atomic_load(&workers->node.counters.clients);
}

static bool is_closed(const struct peer *peer) {
    char byte;
    return recv(peer->fd, &byte, 1, 0) == 0;
}

static void step(struct workers *workers, uint32_t i, size_t limit_bytes) {
    workers->options.maxmemory_clients = (int64_t)limit_bytes;
    client_eviction_step(workers_at(workers, i));
    workers_settle(workers);
}

START_TEST(one_period_evicts_a_bounded_number_of_connections) {
    enum { PEERS = CLIENT_EVICTIONS_MAX + 40 };
    struct workers *workers = workers_new(1);
    struct peer peers[PEERS];
    for (int i = 0; i < PEERS; i++) {
        peers[i] = peer_with_input(workers, 0);
    }
    workers_settle(workers);
    step(workers, 0, 1);
    ck_assert_uint_eq(atomic_load(&workers->node.counters.evicted_clients), CLIENT_EVICTIONS_MAX);
    step(workers, 0, 1);
    ck_assert_uint_eq(atomic_load(&workers->node.counters.evicted_clients), PEERS);
    ck_assert_uint_eq(connections_of(workers), 0);
    workers_free(workers);
    for (int i = 0; i < PEERS; i++) {
        close(peers[i].fd);
    }
}
END_TEST

START_TEST(only_the_largest_go_and_no_more_than_must) {
    struct workers *workers = workers_new(1);
    struct peer small = peer_new(workers, 0);
    struct peer larges[] = {peer_with_input(workers, 0), peer_with_input(workers, 0)};
    struct peer other_small = peer_new(workers, 0);
    workers_settle(workers);
    step(workers, 0, 2 * CLIENT_BYTES_MIN);
    ck_assert_int_eq(is_closed(&larges[0]) + is_closed(&larges[1]), 1);
    ck_assert_uint_eq(connections_of(workers), 3);
    step(workers, 0, CLIENT_BYTES_MIN);
    ck_assert(is_closed(&larges[0]) && is_closed(&larges[1]));
    ck_assert(!is_closed(&small) && !is_closed(&other_small));
    workers_free(workers);
    close(small.fd);
    close(larges[0].fd);
    close(larges[1].fd);
    close(other_small.fd);
}
END_TEST

START_TEST(a_client_that_refuses_eviction_counts_but_stays) {
    struct workers *workers = workers_new(1);
    struct peer kept = peer_with_input(workers, 0);
    struct peer other = peer_new(workers, 0);
    kept.connection->flags |= CONNECTION_NO_EVICT;
    workers_settle(workers);
    step(workers, 0, CLIENT_BYTES_MIN);
    ck_assert(is_closed(&other));
    ck_assert(!is_closed(&kept));
    workers_free(workers);
    close(kept.fd);
    close(other.fd);
}
END_TEST

START_TEST(the_worker_with_the_largest_connection_closes_it) {
    struct workers *workers = workers_new(2);
    struct peer small = peer_new(workers, 0);
    struct peer large = peer_with_input(workers, 1);
    workers_settle(workers);
    /* Who has the largest is known when each has measured once. */
    step(workers, 0, 16 * CLIENT_BYTES_MIN);
    step(workers, 1, 16 * CLIENT_BYTES_MIN);
    step(workers, 0, CLIENT_BYTES_MIN);
    ck_assert_uint_eq(connections_of(workers), 2);
    step(workers, 1, CLIENT_BYTES_MIN);
    ck_assert(is_closed(&large));
    ck_assert(!is_closed(&small));
    workers_free(workers);
    close(small.fd);
    close(large.fd);
}
END_TEST

START_TEST(connections_that_are_away_count_while_memory_runs_out) {
    static const char text[CONNECTION_OUTPUT_CHECK_BYTES];
    struct workers *workers = workers_new(1);
    struct peer away = peer_new(workers, 0);
    struct peer large = peer_new(workers, 0);
    workers_settle(workers);
    away.connection->remote.operation_bytes = CLIENT_EMERGENCY_BYTES;
    large.connection->remote.operation_bytes = CLIENT_EMERGENCY_BYTES / 16;
    reply_bulk(&away.connection->reply, span_of(text, sizeof(text)));
    connection_leave(away.connection);
    headroom_set_limits(&(struct headroom_limits){.resident_bytes = 1});
    client_eviction_step(workers_at(workers, 0));
    headroom_set_limits(&(struct headroom_limits){0});
    ck_assert(large.connection->closes);
    connection_arrived(away.connection);
    workers_free(workers);
    close(away.fd);
    close(large.fd);
}
END_TEST

START_TEST(subscriptions_and_watched_keys_count_until_they_are_given_up) {
    static const struct {
        const char *take;
        const char *give_up;
    } rows[] = {
        {"SUBSCRIBE", "UNSUBSCRIBE\r\n"},
        {"PSUBSCRIBE", "PUNSUBSCRIBE\r\n"},
        {"SSUBSCRIBE", "SUNSUBSCRIBE\r\n"},
        {"WATCH", "UNWATCH\r\n"},
    };
    enum { NAMES = 100, NAME_BYTES = 500 };
    struct workers *workers = workers_new(1);
    struct peer peer = peer_new(workers, 0);
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        size_t before = connection_memory_bytes(peer.connection);
        for (int k = 0; k < NAMES; k++) {
            char request[NAME_BYTES + 64];
            snprintf(request, sizeof(request), "%s %0*d\r\n", rows[i].take, NAME_BYTES, k);
            peer_say(&peer, request);
            workers_settle(workers);
        }
        ck_assert_uint_ge(connection_memory_bytes(peer.connection),
                          before + (size_t)NAMES * NAME_BYTES);
        peer_say(&peer, rows[i].give_up);
        workers_settle(workers);
        /* The replies may have left room. */
        const struct transaction *transaction = peer.connection->transaction;
        size_t watched = transaction == NULL ? 0 : transaction_watched_bytes(transaction);
        ck_assert_uint_lt(pubsub_memory_bytes(peer.connection) + watched, NAME_BYTES);
    }
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(without_a_limit_nothing_is_measured) {
    struct workers *workers = workers_new(1);
    struct peer peer = peer_with_input(workers, 0);
    workers_settle(workers);
    workers->options.maxmemory_clients = 0;
    client_eviction_step(workers_at(workers, 0));
    ck_assert_uint_eq(atomic_load(&workers_at(workers, 0)->client_eviction.connections_bytes), 0);
    /* A part of maxmemory, of which there is none. */
    workers->options.maxmemory_clients = -50;
    ck_assert_uint_eq(client_memory_limit(&workers->node), 0);
    workers->store_options.maxmemory = 1000000;
    ck_assert_uint_eq(client_memory_limit(&workers->node), 500000);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(a_tiny_limit_acts_as_128_kib_and_spares_a_small_client) {
    struct workers *workers = workers_new(1);
    struct peer peer = peer_new(workers, 0);
    workers_settle(workers);
    step(workers, 0, 20);
    ck_assert(!is_closed(&peer));
    ck_assert_uint_eq(client_memory_limit(&workers->node), 128 * 1024);
    workers->options.maxmemory_clients = -10;
    workers->store_options.maxmemory = 80;
    ck_assert_uint_eq(client_memory_limit(&workers->node), 128 * 1024);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_tiny_limit_acts_as_128_kib_and_spares_a_small_client,
        one_period_evicts_a_bounded_number_of_connections,
        only_the_largest_go_and_no_more_than_must,
        a_client_that_refuses_eviction_counts_but_stays,
        the_worker_with_the_largest_connection_closes_it,
        connections_that_are_away_count_while_memory_runs_out,
        subscriptions_and_watched_keys_count_until_they_are_given_up,
        without_a_limit_nothing_is_measured,
    };
    return unit_run(unit_suite("client_eviction", tests, UNIT_COUNT(tests)));
}
