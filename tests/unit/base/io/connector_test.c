#define _GNU_SOURCE 1

#include "base/io/connector.h"

#include "tests/unit/unit.h"

#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <netdb.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <string.h>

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

/* ---- what came of an attempt ---- */

struct outcome {
    uint64_t attempt;
    int fd;
    char reason[128];
    int count;
    sem_t is_known;
};

static void note(void *context, uint64_t attempt, int fd, const char *reason) {
    struct outcome *outcome = context;
    outcome->attempt = attempt;
    outcome->fd = fd;
    snprintf(outcome->reason, sizeof(outcome->reason), "%s", fd == -1 ? reason : "");
    outcome->count++;
    sem_post(&outcome->is_known);
}

static struct connector *begin(struct outcome *outcome) {
    sem_init(&is_asked, 0, 0);
    sem_init(&may_answer, 0, 0);
    *outcome = (struct outcome){.fd = -1};
    sem_init(&outcome->is_known, 0, 0);
    return connector_new(note, outcome);
}

static uint16_t listen_somewhere(int *listener) {
    int fds[NETWORK_LISTENERS_MAX];
    char text[NETWORK_ADDRESS_BYTES];
    ck_assert_int_eq(network_listen_tcp(
                         &(struct network_listen_options){.bind = "127.0.0.1", .backlog = 8}, fds),
                     1);
    network_own_address(fds[0], text);
    *listener = fds[0];
    return (uint16_t)strtoul(strrchr(text, ':') + 1, NULL, 10);
}

static uint64_t start(struct connector *connector, const char *host, uint16_t port) {
    return connector_start(connector, &(struct network_connect_options){.host = host, .port = port},
                           10000);
}

/* ---- tests ---- */

START_TEST(nobody_waits_while_a_name_is_resolved) {
    struct outcome outcome;
    struct connector *connector = begin(&outcome);
    int listener;
    uint64_t attempt = start(connector, "slow", listen_somewhere(&listener));
    ck_assert_uint_ne(attempt, 0);
    sem_wait(&is_asked);
    ck_assert_int_eq(outcome.count, 0);
    sem_post(&may_answer);
    sem_wait(&outcome.is_known);
    ck_assert_uint_eq(outcome.attempt, attempt);
    ck_assert_int_ge(outcome.fd, 0);
    ck_assert_int_eq(network_connect_result(outcome.fd), 0);
    network_close(outcome.fd);
    network_close(listener);
    connector_free(connector);
}
END_TEST

START_TEST(name_without_address_is_told_in_the_resolvers_words) {
    struct outcome outcome;
    struct connector *connector = begin(&outcome);
    start(connector, "absent", 1);
    sem_post(&may_answer);
    sem_wait(&outcome.is_known);
    ck_assert_int_eq(outcome.fd, -1);
    ck_assert_str_eq(outcome.reason, gai_strerror(EAI_NONAME));
    connector_free(connector);
}
END_TEST

START_TEST(next_address_is_tried_when_one_refuses) {
    struct outcome outcome;
    struct connector *connector = begin(&outcome);
    int listener;
    uint16_t port = listen_somewhere(&listener);
    start(connector, "two", port);
    sem_wait(&outcome.is_known);
    ck_assert_msg(outcome.fd >= 0, "%s", outcome.reason);
    network_close(outcome.fd);
    network_close(listener);
    start(connector, "two", port);
    sem_wait(&outcome.is_known);
    ck_assert_int_eq(outcome.fd, -1);
    ck_assert_str_eq(outcome.reason, strerror(ECONNREFUSED));
    connector_free(connector);
}
END_TEST

START_TEST(attempt_that_was_given_up_is_not_told) {
    struct outcome outcome;
    struct connector *connector = begin(&outcome);
    int listener;
    uint16_t port = listen_somewhere(&listener);
    start(connector, "slow", port);
    sem_wait(&is_asked);
    uint64_t second = start(connector, "127.0.0.1", port);
    sem_wait(&outcome.is_known);
    ck_assert_uint_eq(outcome.attempt, second);
    network_close(outcome.fd);
    start(connector, "slow", port);
    sem_wait(&is_asked);
    connector_give_up(connector);
    sem_post(&may_answer);
    sem_post(&may_answer);
    /* Neither is told before this one, nor behind it. */
    start(connector, "127.0.0.1", port);
    sem_wait(&outcome.is_known);
    network_close(outcome.fd);
    ck_assert_int_eq(outcome.count, 2);
    connector_free(connector);
    network_close(listener);
}
END_TEST

START_TEST(threads_that_are_held_by_the_resolver_are_bounded_and_nobody_waits_for_them) {
    struct outcome outcome;
    struct connector *connector = begin(&outcome);
    for (int i = 0; i < CONNECTOR_THREADS_MAX; i++) {
        ck_assert_uint_ne(start(connector, "absent", 1), 0);
        sem_wait(&is_asked);
    }
    ck_assert_uint_eq(start(connector, "absent", 1), 0);
    ck_assert_int_eq(errno, EAGAIN);
    connector_free(connector);
    ck_assert_int_eq(outcome.count, 0);
    for (int i = 0; i < CONNECTOR_THREADS_MAX; i++) {
        sem_post(&may_answer);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        nobody_waits_while_a_name_is_resolved,
        name_without_address_is_told_in_the_resolvers_words,
        next_address_is_tried_when_one_refuses,
        attempt_that_was_given_up_is_not_told,
        threads_that_are_held_by_the_resolver_are_bounded_and_nobody_waits_for_them,
    };
    return unit_run(unit_suite("connector", tests, UNIT_COUNT(tests)));
}
