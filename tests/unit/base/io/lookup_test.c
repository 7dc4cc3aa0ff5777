#define _GNU_SOURCE 1

#include "base/io/lookup.h"

#include "tests/unit/unit.h"

#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <semaphore.h>
#include <string.h>
#include <sys/resource.h>

/* ---- the system's resolver, which takes as long as a test wants for names ---- */

static sem_t is_asked;
static sem_t may_answer;

typedef int (*resolver)(const char *, const char *, const struct addrinfo *, struct addrinfo **);

int getaddrinfo(const char *restrict host, const char *restrict service,
                const struct addrinfo *restrict hints, struct addrinfo **restrict found) {
    if (strcmp(host, "slow") == 0 || strcmp(host, "absent") == 0) {
        sem_post(&is_asked);
        sem_wait(&may_answer);
        if (strcmp(host, "absent") == 0) {
            return EAI_NONAME;
        }
        host = "127.0.0.1";
    }
    /* A name with two addresses, at the first of which nobody listens. */
    if (strcmp(host, "two") == 0) {
        struct addrinfo *second;
        resolver real = (resolver)dlsym(RTLD_NEXT, "getaddrinfo");
        ck_assert_int_eq(real("127.0.0.1", service, hints, &second), 0);
        ck_assert_int_eq(real("127.0.0.9", service, hints, found), 0);
        (*found)->ai_next = second;
        return 0;
    }
    return ((resolver)dlsym(RTLD_NEXT, "getaddrinfo"))(host, service, hints, found);
}

/* ---- a lookup in a loop ---- */

#define PATIENCE_MS 60000

struct fixture {
    struct loop *loop;
    struct lookup *lookup;
    int listener;
    uint16_t port; /* of the listener */
};

static struct fixture fixture_open(void) {
    sem_init(&is_asked, 0, 0);
    sem_init(&may_answer, 0, 0);
    struct fixture fixture = {.loop = loop_new()};
    fixture.lookup = lookup_new(fixture.loop);
    int fds[NETWORK_LISTENERS_MAX];
    char text[NETWORK_ADDRESS_BYTES];
    const struct network_listen_options options = {.bind = "127.0.0.1", .backlog = 8};
    ck_assert_int_eq(network_listen_tcp(&options, fds), 1);
    network_own_address(fds[0], text);
    fixture.listener = fds[0];
    fixture.port = (uint16_t)strtoul(strrchr(text, ':') + 1, NULL, 10);
    return fixture;
}

static void fixture_close(struct fixture *fixture) {
    lookup_free(fixture->lookup);
    loop_free(fixture->loop);
    network_close(fixture->listener);
}

static int start(struct fixture *fixture, const char *host) {
    const struct network_connect_options options = {.host = host, .port = fixture->port};
    return lookup_connect(fixture->lookup, &options, PATIENCE_MS);
}

static struct lookup_result await_result(struct fixture *fixture) {
    struct lookup_result result;
    while (!lookup_take(fixture->lookup, &result)) {
        loop_run(fixture->loop, LOOP_WAIT_FOREVER);
    }
    return result;
}

static void expect_no_result(struct fixture *fixture) {
    struct lookup_result result;
    ck_assert(!lookup_take(fixture->lookup, &result));
}

/* The next connection to the listener is closed by the other side. */
static void expect_closed_connection(struct fixture *fixture) {
    int fd = -1;
    ck_assert_int_eq(network_wait(fixture->listener, POLLIN, PATIENCE_MS), 1);
    ck_assert_int_eq(network_accept(fixture->listener, &fd), NETWORK_ACCEPTED);
    ck_assert_int_eq(network_wait(fd, POLLRDHUP, PATIENCE_MS), 1);
    network_close(fd);
}

/* ---- tests ---- */

START_TEST(nobody_waits_while_a_name_is_resolved) {
    struct fixture fixture = fixture_open();
    ck_assert_int_eq(start(&fixture, "slow"), 0);
    sem_wait(&is_asked);
    expect_no_result(&fixture);
    sem_post(&may_answer);
    const struct lookup_result result = await_result(&fixture);
    ck_assert_ptr_null(result.failure);
    ck_assert_int_eq(network_connect_result(result.fd), 0);
    expect_no_result(&fixture);
    network_close(result.fd);
    fixture_close(&fixture);
}
END_TEST

START_TEST(name_without_address_is_told_in_the_resolvers_words) {
    struct fixture fixture = fixture_open();
    sem_post(&may_answer);
    sem_post(&may_answer);
    start(&fixture, "absent");
    ck_assert_str_eq(await_result(&fixture).failure, gai_strerror(EAI_NONAME));
    lookup_addresses(fixture.lookup, "absent");
    ck_assert_str_eq(await_result(&fixture).failure, gai_strerror(EAI_NONAME));
    fixture_close(&fixture);
}
END_TEST

START_TEST(addresses_come_in_the_resolvers_order) {
    struct fixture fixture = fixture_open();
    lookup_addresses(fixture.lookup, "two");
    const struct lookup_result result = await_result(&fixture);
    ck_assert_uint_eq(result.count, 2);
    ck_assert_str_eq(result.addresses[0], "127.0.0.9");
    ck_assert_str_eq(result.addresses[1], "127.0.0.1");
    ck_assert_int_eq(result.fd, -1);
    fixture_close(&fixture);
}
END_TEST

START_TEST(next_address_is_tried_when_one_refuses) {
    struct fixture fixture = fixture_open();
    start(&fixture, "two");
    struct lookup_result result = await_result(&fixture);
    ck_assert_msg(result.fd >= 0, "%s", result.failure);
    network_close(result.fd);
    ck_assert_int_eq(shutdown(fixture.listener, SHUT_RDWR), 0);
    start(&fixture, "two");
    result = await_result(&fixture);
    ck_assert_int_eq(result.fd, -1);
    ck_assert_str_eq(result.failure, strerror(ECONNREFUSED));
    ck_assert(!result.is_local_failure);
    fixture_close(&fixture);
}
END_TEST

START_TEST(lack_of_descriptors_is_a_local_failure) {
    struct fixture fixture = fixture_open();
    struct rlimit limit;
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &limit), 0);
    const struct rlimit lowered = {.rlim_cur = (rlim_t)fixture.listener,
                                   .rlim_max = limit.rlim_max};
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &lowered), 0);
    start(&fixture, "127.0.0.1");
    const struct lookup_result result = await_result(&fixture);
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
    ck_assert(result.is_local_failure);
    fixture_close(&fixture);
}
END_TEST

START_TEST(attempt_that_was_given_up_closes_its_socket_and_has_no_result) {
    struct fixture fixture = fixture_open();
    start(&fixture, "slow");
    lookup_give_up(fixture.lookup);
    sem_post(&may_answer);
    expect_closed_connection(&fixture);
    expect_no_result(&fixture);

    start(&fixture, "slow");
    lookup_addresses(fixture.lookup, "127.0.0.1");
    ck_assert_uint_eq(await_result(&fixture).count, 1);
    sem_post(&may_answer);
    expect_closed_connection(&fixture);
    expect_no_result(&fixture);
    fixture_close(&fixture);
}
END_TEST

START_TEST(socket_that_was_not_taken_is_closed) {
    struct fixture fixture = fixture_open();
    start(&fixture, "127.0.0.1");
    loop_run(fixture.loop, LOOP_WAIT_FOREVER);
    lookup_give_up(fixture.lookup);
    expect_closed_connection(&fixture);
    expect_no_result(&fixture);
    fixture_close(&fixture);
}
END_TEST

START_TEST(threads_that_are_held_by_the_resolver_are_bounded_and_nobody_waits_for_them) {
    struct fixture fixture = fixture_open();
    for (int i = 0; i < LOOKUP_THREADS_MAX; i++) {
        ck_assert_int_eq(start(&fixture, "absent"), 0);
        sem_wait(&is_asked);
    }
    ck_assert_int_eq(start(&fixture, "absent"), EAGAIN);
    lookup_addresses(fixture.lookup, "absent");
    ck_assert_str_eq(await_result(&fixture).failure, "cannot create a thread");
    fixture_close(&fixture);
    for (int i = 0; i < LOOKUP_THREADS_MAX; i++) {
        sem_post(&may_answer);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        nobody_waits_while_a_name_is_resolved,
        name_without_address_is_told_in_the_resolvers_words,
        addresses_come_in_the_resolvers_order,
        next_address_is_tried_when_one_refuses,
        lack_of_descriptors_is_a_local_failure,
        attempt_that_was_given_up_closes_its_socket_and_has_no_result,
        socket_that_was_not_taken_is_closed,
        threads_that_are_held_by_the_resolver_are_bounded_and_nobody_waits_for_them,
    };
    return unit_run(unit_suite("lookup", tests, UNIT_COUNT(tests)));
}
