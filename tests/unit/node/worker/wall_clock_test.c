/* What happens to those who wait when the wall clock is set. */
#include "node/worker/state/worker_options.h"
#include "tests/unit/node/worker/workers.h"
#include "tests/unit/wall_clock.h"

static void cron(struct workers *workers) {
    workers_at(workers, 0)->housekeeping.is_due = true;
    workers_tick(workers, 0);
}

START_TEST(a_pause_ends_in_time_though_the_wall_clock_is_set_back) {
    struct workers *workers = workers_new(1);
    struct peer peer = peer_new(workers, 0);
    peer_say(&peer, "CLIENT PAUSE 10\r\n");
    workers_settle(workers);
    atomic_store(&wall_clock_ahead_s, -WALL_CLOCK_HOUR);
    while (workers_at(workers, 0)->is_paused) {
        workers_tick(workers, 0);
    }
    peer_say(&peer, "PING\r\n");
    workers_settle(workers);
    peer_expect(&peer, "+OK\r\n+PONG\r\n");
    close(peer.fd);
    workers_free(workers);
}
END_TEST

START_TEST(nobody_is_idle_or_slow_because_the_wall_clock_is_set_forward) {
    struct workers *workers = workers_new(1);
    struct peer peer = peer_new(workers, 0);
    struct client_output_limit *limit =
        &workers->options.client_output_buffer_limit[CLIENT_CLASS_NORMAL];
    *limit = (struct client_output_limit){.soft_bytes = 1, .soft_seconds = 1000};
    workers->options.timeout = 1000;
    reply_error(&peer.connection->reply, "ERR output that waits");
    cron(workers);
    atomic_store(&wall_clock_ahead_s, WALL_CLOCK_HOUR);
    cron(workers);
    cron(workers);
    ck_assert(!peer.connection->closes);
    ck_assert_uint_eq(atomic_load(&workers->node.counters.clients_over_output), 0);
    close(peer.fd);
    workers_free(workers);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_pause_ends_in_time_though_the_wall_clock_is_set_back,
        nobody_is_idle_or_slow_because_the_wall_clock_is_set_forward,
    };
    return unit_run(unit_suite("wall_clock", tests, UNIT_COUNT(tests)));
}
