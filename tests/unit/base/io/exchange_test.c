#include "base/io/exchange.h"

#include "tests/unit/unit.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* More than two sockets hold. */
#define MUCH ((size_t)8 * 1024 * 1024)

/* An exchange, and the descriptor at its other end. */
static int pair_open(struct exchange *exchange) {
    int fds[2];
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    ck_assert_int_eq(fcntl(fds[0], F_SETFL, O_NONBLOCK), 0);
    *exchange = (struct exchange){.timeout_ms = 60000, .input_bytes_max = 2 * MUCH};
    transport_open(&exchange->transport, fds[0]);
    return fds[1];
}

/* Sends back all that it gets, and reads nothing while it cannot send. */
static void *echo_run(void *context) {
    static char bytes[64 * 1024];
    const int *fd = context;
    for (ssize_t got; (got = read(*fd, bytes, sizeof(bytes))) > 0;) {
        for (ssize_t sent = 0; sent < got;) {
            sent += send(*fd, bytes + sent, (size_t)(got - sent), MSG_NOSIGNAL);
        }
    }
    return NULL;
}

START_TEST(exchange_takes_in_answers_while_it_sends) {
    struct exchange exchange;
    pthread_t echo;
    int other = pair_open(&exchange);
    char *much = malloc(MUCH);
    memset(much, 'x', MUCH);
    ck_assert_int_eq(pthread_create(&echo, NULL, echo_run, &other), 0);
    ck_assert(exchange_send(&exchange, span_of(much, MUCH)));
    while (exchange_input(&exchange).length < MUCH) {
        ck_assert(exchange_receive(&exchange));
    }
    ck_assert_mem_eq(exchange_input(&exchange).bytes, much, MUCH);
    exchange_close(&exchange);
    pthread_join(echo, NULL);
    close(other);
    free(much);
}
END_TEST

START_TEST(exchange_drops_what_was_taken_and_keeps_the_rest) {
    struct exchange exchange;
    int other = pair_open(&exchange);
    ck_assert_int_eq(write(other, "one two ", 8), 8);
    ck_assert(exchange_receive(&exchange));
    exchange.taken += 4;
    ck_assert_int_eq(write(other, "three", 5), 5);
    ck_assert(exchange_receive(&exchange));
    struct span input = exchange_input(&exchange);
    ck_assert_uint_eq(input.length, 9);
    ck_assert_mem_eq(input.bytes, "two three", 9);
    exchange_close(&exchange);
    close(other);
}
END_TEST

START_TEST(exchange_stops_waiting_when_its_time_is_over_or_the_process_ends) {
    struct exchange exchange;
    int other = pair_open(&exchange);
    exchange.timeout_ms = 1;
    ck_assert(!exchange_receive(&exchange));
    ck_assert(exchange.has_timed_out);
    atomic_bool is_stopping = true;
    exchange.timeout_ms = INT64_MAX;
    exchange.has_timed_out = false;
    exchange.is_stopping = &is_stopping;
    ck_assert(!exchange_receive(&exchange));
    ck_assert(exchange.has_timed_out);
    exchange_close(&exchange);
    close(other);
}
END_TEST

START_TEST(exchange_ends_with_a_peer_that_sends_without_end) {
    struct exchange exchange;
    int other = pair_open(&exchange);
    exchange.input_bytes_max = 3;
    ck_assert_int_eq(write(other, "much", 4), 4);
    ck_assert(exchange_receive(&exchange));
    ck_assert(!exchange_receive(&exchange));
    ck_assert(!exchange.has_timed_out);
    exchange_close(&exchange);
    close(other);
}
END_TEST

START_TEST(exchange_tells_why_it_cannot_connect) {
    struct exchange exchange = {.timeout_ms = 1000};
    int fds[NETWORK_LISTENERS_MAX];
    char name[NETWORK_ADDRESS_BYTES];
    /* A port that nobody listens at: it was taken for a moment. */
    const struct network_listen_options options = {.bind = "127.0.0.1", .is_trial = true};
    ck_assert_int_eq(network_listen_tcp(&options, fds), 1);
    network_own_address(fds[0], name);
    const struct network_connect_options target = {.host = "127.0.0.1",
                                                   .port = (uint16_t)atoi(strchr(name, ':') + 1)};
    ck_assert(!exchange_connect(&exchange, &target));
    ck_assert_int_eq(exchange.error, ECONNREFUSED);
    exchange_close(&exchange);
    network_close(fds[0]);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        exchange_takes_in_answers_while_it_sends,
        exchange_drops_what_was_taken_and_keeps_the_rest,
        exchange_stops_waiting_when_its_time_is_over_or_the_process_ends,
        exchange_ends_with_a_peer_that_sends_without_end,
        exchange_tells_why_it_cannot_connect,
    };
    return unit_run(unit_suite("exchange", tests, UNIT_COUNT(tests)));
}
