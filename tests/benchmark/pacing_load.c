/* The clients of `utils/benchmark pacing`. options.h explains the options.
 *
 * Requests become due at a fixed rate, and go to the connections in turn: one SET for four GETs. A
 * request is sent without waiting for earlier replies. Its latency counts from when it was due, so
 * a stall of the server counts for every request that it delays.
 *
 * Each line of input prints one JSON object about the replies since the previous line. The end of
 * the input ends the program.
 */
#define _GNU_SOURCE 1
#include "generator.h"
#include "histogram.h"
#include "options.h"
#include "program.h"
#include "replies.h"

#include <errno.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

enum {
    REQUESTS_PER_WRITE = 5,
    SEND_PERIOD_NS = 250000, /* the longest time for which a due request waits in this program */
    READ_BYTES = 64 * 1024,
    EVENTS_MAX = 64,
};

struct client {
    int fd;
    uint64_t next_reply; /* the number of the oldest unanswered request */
    struct replies replies;
};

struct load {
    struct options options;
    struct options write_options;
    struct generator *reads;
    struct generator *writes;
    struct client *clients;
    char *text;
    int epoll_fd;
    int timer_fd;
    int64_t start_us;
    uint64_t sent;
    struct histogram latency_us;
};

static int64_t clock_us(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (int64_t)time.tv_sec * 1000000 + time.tv_nsec / 1000;
}

/* When the request with this number is due. */
static int64_t due_us(const struct load *load, uint64_t number) {
    return load->start_us + (int64_t)((double)number * 1e6 / load->options.rate);
}

static void watch(const struct load *load, int fd, void *context) {
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = context};
    if (epoll_ctl(load->epoll_fd, EPOLL_CTL_ADD, fd, &event) != 0) {
        program_fail("epoll_ctl: %s", strerror(errno));
    }
}

static void connect_client(const struct load *load, struct client *client) {
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons((uint16_t)load->options.port),
                                        .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    client->fd = socket(AF_INET, SOCK_STREAM, 0);
    if (client->fd < 0 ||
        setsockopt(client->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) != 0 ||
        connect(client->fd, (const struct sockaddr *)&address, sizeof(address)) != 0) {
        program_fail("cannot connect: %s", strerror(errno));
    }
    watch(load, client->fd, client);
}

/* Sends all requests that are due. A full socket blocks, which counts as latency, too. */
static void send_due(struct load *load) {
    for (const int64_t now_us = clock_us(); due_us(load, load->sent) <= now_us; load->sent++) {
        const size_t count = load->options.connections;
        /* Each connection gets both kinds of requests, whatever the number of connections. */
        const bool is_write = (load->sent / count + load->sent % count) % REQUESTS_PER_WRITE == 0;
        const size_t size =
            generator_next(is_write ? load->writes : load->reads, load->text).text_size;
        if (send(load->clients[load->sent % count].fd, load->text, size, MSG_NOSIGNAL) !=
            (ssize_t)size) {
            program_fail("cannot send: %s", strerror(errno));
        }
    }
}

static void receive(struct load *load, struct client *client) {
    char input[READ_BYTES];
    const ssize_t size = recv(client->fd, input, sizeof(input), 0);
    if (size <= 0) {
        program_fail("the server closed a connection");
    }
    const int64_t now_us = clock_us();
    for (size_t left = replies_count(&client->replies, input, (size_t)size); left > 0; left--) {
        histogram_add(&load->latency_us, (uint64_t)(now_us - due_us(load, client->next_reply)), 1);
        client->next_reply += load->options.connections;
    }
}

/* Answers a line of input. Returns false at the end of the input. */
static bool report(struct load *load) {
    char line[16];
    if (fgets(line, sizeof(line), stdin) == NULL) {
        return false;
    }
    const struct histogram *latency = &load->latency_us;
    printf("{\"requests\":%" PRIu64 ",\"p50_us\":%" PRIu64 ",\"p99_us\":%" PRIu64
           ",\"p999_us\":%" PRIu64 ",\"max_us\":%" PRIu64 "}\n",
           latency->count, histogram_quantile(latency, 0.5), histogram_quantile(latency, 0.99),
           histogram_quantile(latency, 0.999), histogram_quantile(latency, 1));
    (void)fflush(stdout);
    histogram_reset(&load->latency_us);
    return true;
}

static void run(struct load *load) {
    for (;;) {
        struct epoll_event events[EVENTS_MAX];
        const int count = epoll_wait(load->epoll_fd, events, EVENTS_MAX, -1);
        for (int i = 0; i < count; i++) {
            uint64_t periods;
            if (events[i].data.ptr == NULL) {
                if (!report(load)) {
                    return;
                }
            } else if (events[i].data.ptr != load) {
                receive(load, events[i].data.ptr);
            } else if (read(load->timer_fd, &periods, sizeof(periods)) > 0) {
                send_due(load);
            }
        }
    }
}

int main(int count, char **arguments) {
    struct load *load = program_allocate(sizeof(*load));
    load->options = options_read(count, arguments);
    if (load->options.rate == 0) {
        program_fail("--rate is missing");
    }
    load->options.command = COMMAND_GET;
    load->write_options = load->options;
    load->write_options.command = COMMAND_SET;
    load->write_options.seed++;
    load->reads = generator_new(&load->options);
    load->writes = generator_new(&load->write_options);
    load->text = program_allocate(generator_text_size_max(load->writes));
    load->epoll_fd = epoll_create1(0);
    load->clients = program_allocate(load->options.connections * sizeof(struct client));
    for (size_t i = 0; i < load->options.connections; i++) {
        load->clients[i].next_reply = i;
        connect_client(load, &load->clients[i]);
    }
    const struct timespec period = {.tv_nsec = SEND_PERIOD_NS};
    load->timer_fd = timerfd_create(CLOCK_MONOTONIC, 0);
    timerfd_settime(load->timer_fd, 0, &(struct itimerspec){period, period}, NULL);
    watch(load, load->timer_fd, load);
    watch(load, STDIN_FILENO, NULL);
    load->start_us = clock_us();
    run(load);
    return 0;
}
