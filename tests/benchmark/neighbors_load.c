/* A client of `utils/benchmark neighbors`. It sends prepared pipelines, and times their replies.
 *
 *   neighbors_load PORT FILE REQUESTS CONNECTIONS RATE MS
 *
 * FILE holds pipelines of REQUESTS requests, each after a line with its size in bytes. They are
 * sent in rotation for MS milliseconds. With a RATE of 0, a connection sends its next pipeline
 * after the last reply to the previous one. Otherwise it sends RATE pipelines a second without
 * waiting for replies, and each is timed from when it was due. The program waits for all replies,
 * and prints one line of JSON.
 */
#define _GNU_SOURCE

#include "histogram.h"
#include "program.h"
#include "replies.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

enum { CONNECTIONS_MAX = 64, INPUT_BYTES = 256 * 1024, SECOND_NS = 1000000000 };
/* Pipelines this long keep the server busy while their client rests. Waking for every few replies
 * would fill a second core, and a host with a CPU quota would then pause the server too. */
enum { LONG_PIPELINE_REQUESTS = 1000, REST_US = 1000 };

struct client {
    struct replies replies;
    uint64_t issued; /* pipelines that this connection has begun to send */
    uint64_t answered_requests;
    const char *output;
    size_t output_bytes;
};

struct load {
    const char *file;
    uint64_t file_bytes, offset;
    uint64_t requests, connections, rate;
    uint64_t start_ns, duration_ns;
    uint64_t answered_requests;
    struct histogram latency_ns;
    struct client clients[CONNECTIONS_MAX];
    struct pollfd sockets[CONNECTIONS_MAX];
    char input[INPUT_BYTES];
};

static uint64_t elapsed_ns(const struct load *load) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * SECOND_NS + (uint64_t)now.tv_nsec - load->start_ns;
}

static int dial(uint16_t port) {
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    if (fd < 0 || connect(fd, (const struct sockaddr *)&address, sizeof address) != 0) {
        program_fail("cannot connect to port %u", port);
    }
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    return fd;
}

static bool is_waiting(const struct load *load, const struct client *client) {
    return client->answered_requests < client->issued * load->requests;
}

/* When the connection's next pipeline is due, or UINT64_MAX if time alone does not make it due. */
static uint64_t due_ns(const struct load *load, const struct client *client) {
    if (client->output_bytes > 0 || (load->rate == 0 && is_waiting(load, client))) {
        return UINT64_MAX;
    }
    const uint64_t due =
        load->rate == 0 ? elapsed_ns(load) : client->issued * SECOND_NS / load->rate;
    return due < load->duration_ns ? due : UINT64_MAX;
}

static void receive(struct load *load, struct client *client, int fd) {
    const ssize_t size = recv(fd, load->input, sizeof load->input, 0);
    if (size <= 0) {
        program_fail("the server closed a connection");
    }
    const uint64_t count = replies_count(&client->replies, load->input, (size_t)size);
    uint64_t pipeline = client->answered_requests / load->requests;
    client->answered_requests += count;
    load->answered_requests += count;
    for (; load->rate > 0 && pipeline < client->answered_requests / load->requests; pipeline++) {
        histogram_add(&load->latency_ns, elapsed_ns(load) - pipeline * SECOND_NS / load->rate, 1);
    }
}

static void serve(struct load *load, struct client *client, struct pollfd *watch) {
    if ((watch->revents & ~POLLOUT) != 0) {
        receive(load, client, watch->fd);
    }
    const uint64_t due = due_ns(load, client);
    if (due != UINT64_MAX && due <= elapsed_ns(load)) {
        client->issued++;
        char *line_end = NULL;
        client->output_bytes = strtoull(load->file + load->offset, &line_end, 10);
        client->output = line_end + 1;
        load->offset =
            (uint64_t)(client->output + client->output_bytes - load->file) % load->file_bytes;
        watch->revents |= POLLOUT;
    }
    if ((watch->revents & POLLOUT) != 0) {
        const ssize_t size = send(watch->fd, client->output, client->output_bytes, MSG_DONTWAIT);
        if (size > 0) {
            client->output += size;
            client->output_bytes -= (size_t)size;
        } else if (errno != EAGAIN) {
            program_fail("the server closed a connection");
        }
    }
    watch->events = client->output_bytes > 0 ? POLLIN | POLLOUT : POLLIN;
}

static void run(struct load *load) {
    for (;;) {
        uint64_t next_ns = UINT64_MAX;
        bool has_waiting = false;
        for (uint64_t i = 0; i < load->connections; i++) {
            serve(load, &load->clients[i], &load->sockets[i]);
            const uint64_t due = due_ns(load, &load->clients[i]);
            next_ns = due < next_ns ? due : next_ns;
            has_waiting |= is_waiting(load, &load->clients[i]);
        }
        if (!has_waiting && next_ns == UINT64_MAX) {
            return;
        }
        if (load->requests >= LONG_PIPELINE_REQUESTS) {
            usleep(REST_US);
        }
        const uint64_t now_ns = elapsed_ns(load);
        const uint64_t wait_ns = next_ns > now_ns ? next_ns - now_ns : 0;
        const struct timespec wait = {(time_t)(wait_ns / SECOND_NS), (long)(wait_ns % SECOND_NS)};
        if (ppoll(load->sockets, load->connections, &wait, NULL) < 0) {
            program_fail("cannot poll");
        }
    }
}

static double quantile_ms(const struct load *load, double share) {
    return (double)histogram_quantile(&load->latency_ns, share) / 1e6;
}

int main(int count, char **arguments) {
    if (count != 7) {
        program_fail("usage: PORT FILE REQUESTS CONNECTIONS RATE MS");
    }
    struct load *load = program_allocate(sizeof *load);
    const int file = open(arguments[2], O_RDONLY);
    load->file_bytes = (uint64_t)lseek(file, 0, SEEK_END);
    load->file = mmap(NULL, load->file_bytes, PROT_READ, MAP_PRIVATE | MAP_POPULATE, file, 0);
    load->requests = strtoull(arguments[3], NULL, 10);
    load->connections = strtoull(arguments[4], NULL, 10);
    load->rate = strtoull(arguments[5], NULL, 10);
    load->duration_ns = strtoull(arguments[6], NULL, 10) * (SECOND_NS / 1000);
    if (load->file == MAP_FAILED || load->connections > CONNECTIONS_MAX) {
        program_fail("cannot read %s, or too many connections", arguments[2]);
    }
    for (uint64_t i = 0; i < load->connections; i++) {
        load->sockets[i].fd = dial((uint16_t)strtoul(arguments[1], NULL, 10));
    }
    load->start_ns = elapsed_ns(load);
    run(load);
    printf("{\"per_second\": %.1f, \"p50_ms\": %.3f, \"p99_ms\": %.3f, \"max_ms\": %.3f}\n",
           (double)load->answered_requests * (double)SECOND_NS / (double)elapsed_ns(load),
           quantile_ms(load, 0.5), quantile_ms(load, 0.99), quantile_ms(load, 1));
    free(load);
    return 0;
}
