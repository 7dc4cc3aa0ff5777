/* The clients of `utils/benchmark overload`: overload_load CLIENTS PASSWORD PORT...
 *
 * A job is a pipeline of JOB_REQUESTS requests. Jobs become due at a fixed rate, and go to the
 * clients in turn. A client sends a job at once, without waiting for earlier replies. After a
 * timeout, an error or a disconnect, it reconnects with a full TLS handshake, and sends its
 * unanswered jobs again unless they are older than RETRY_US.
 *
 * Each line of input sets the rate in requests per second. At rate 0, which applies at first, each
 * client keeps one job in flight. The end of the input ends the program. The output is one line of
 * JSON for each REPORT_US. Latency counts from when a job was due.
 */
#define _GNU_SOURCE 1
#include "histogram.h"
#include "program.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <errno.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

enum {
    JOB_REQUESTS = 50,
    REQUESTS_PER_WRITE = 5,
    REQUEST_BYTES_MAX = 128,
    JOBS_MAX = 1024, /* unanswered, for each client */
    EVENTS_MAX = 16,
    TIMEOUT_US = 1000000, /* to connect and log in, and for a job from when it was sent */
    RETRY_US = 2500000,
    BACKOFF_US = 100000, /* the mean delay before a client reconnects */
    SWEEP_US = 5000,
    REPORT_US = 250000,
};

enum stage { DISCONNECTED, HANDSHAKE, LOGIN, READY };

struct job {
    int64_t due_us;
    int64_t sent_us;
};

struct client {
    enum stage stage;
    uint16_t port;
    SSL *ssl;
    int64_t deadline_us; /* of a stage other than READY */
    char requests[JOB_REQUESTS * REQUEST_BYTES_MAX];
    int requests_length;
    struct job jobs[JOBS_MAX]; /* a ring, with first <= unsent <= end */
    uint64_t first, unsent, end;
    unsigned replies; /* to the first job */
};

/* Totals since the last report. The first four count requests. */
struct counts {
    uint64_t due, sent, answered, dropped;
    uint64_t connects, logins, timeouts, failures;
    struct histogram latency_us;
};

struct load {
    struct client *clients;
    size_t clients_count;
    size_t next_client;
    const char *password;
    SSL_CTX *context;
    int epoll_fd;
    int64_t now_us;
    double interval_us; /* between jobs, or 0 */
    double next_due_us;
    struct counts counts;
};

static int64_t clock_us(clockid_t clock) {
    struct timespec time;
    clock_gettime(clock, &time);
    return (int64_t)time.tv_sec * 1000000 + time.tv_nsec / 1000;
}

/* Writes the client's job. Each GET follows a SET of its key, so no reply is a null. */
static void compose_job(struct client *client, size_t index) {
    for (size_t i = 0; i < JOB_REQUESTS; i++) {
        const size_t key = (index * JOB_REQUESTS + i) / REQUESTS_PER_WRITE;
        char *end = client->requests + client->requests_length;
        client->requests_length +=
            i % REQUESTS_PER_WRITE == 0
                ? snprintf(end, REQUEST_BYTES_MAX,
                           "*3\r\n$3\r\nSET\r\n$8\r\n%08zu\r\n$32\r\n%032zu\r\n", key, key)
                : snprintf(end, REQUEST_BYTES_MAX, "*2\r\n$3\r\nGET\r\n$8\r\n%08zu\r\n", key);
    }
}

/* Closes the connection, and counts the cause. */
static void disconnect(struct load *load, struct client *client, uint64_t *cause) {
    (*cause)++;
    close(SSL_get_fd(client->ssl));
    SSL_free(client->ssl);
    ERR_clear_error();
    client->stage = DISCONNECTED;
    client->deadline_us = load->now_us + random() % (2L * BACKOFF_US);
    client->unsent = client->first;
    client->replies = 0;
}

/* Returns whether a call of OpenSSL succeeded. Disconnects unless the call only has to wait. */
static bool check_result(struct load *load, struct client *client, int result) {
    const int error = SSL_get_error(client->ssl, result);
    if (result <= 0 && error != SSL_ERROR_WANT_READ && error != SSL_ERROR_WANT_WRITE) {
        disconnect(load, client, &load->counts.failures);
    }
    return result > 0;
}

static void start_connecting(struct load *load, struct client *client) {
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons(client->port),
                                        .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLET, .data.ptr = client};
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    if (fd < 0 || setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) != 0 ||
        (connect(fd, (const struct sockaddr *)&address, sizeof(address)) != 0 &&
         errno != EINPROGRESS) ||
        epoll_ctl(load->epoll_fd, EPOLL_CTL_ADD, fd, &event) != 0) {
        program_fail("cannot connect: %s", strerror(errno));
    }
    client->ssl = SSL_new(load->context);
    SSL_set_fd(client->ssl, fd);
    client->stage = HANDSHAKE;
    client->deadline_us = load->now_us + TIMEOUT_US;
    load->counts.connects++;
}

/* Sends jobs until the socket is full. */
static void send_jobs(struct load *load, struct client *client) {
    while (client->stage == READY && client->unsent < client->end &&
           check_result(load, client,
                        SSL_write(client->ssl, client->requests, client->requests_length))) {
        client->jobs[client->unsent++ % JOBS_MAX].sent_us = load->now_us;
        load->counts.sent += JOB_REQUESTS;
    }
}

static void add_job(struct load *load, struct client *client, int64_t due_us) {
    load->counts.due += JOB_REQUESTS;
    if (client->end - client->first == JOBS_MAX) {
        load->counts.dropped += JOB_REQUESTS;
    } else {
        client->jobs[client->end++ % JOBS_MAX].due_us = due_us;
        send_jobs(load, client);
    }
}

static void count_reply(struct load *load, struct client *client) {
    if (client->stage == LOGIN) {
        client->stage = READY;
        load->counts.logins++;
    } else if (++client->replies == JOB_REQUESTS) {
        const int64_t due_us = client->jobs[client->first++ % JOBS_MAX].due_us;
        histogram_add(&load->counts.latency_us, (uint64_t)(load->now_us - due_us), 1);
        load->counts.answered += JOB_REQUESTS;
        client->replies = 0;
    }
}

/* Reads all replies. Values consist of digits, so a type byte always begins a reply. */
static void receive(struct load *load, struct client *client) {
    char input[SSL3_RT_MAX_PLAIN_LENGTH];
    while (client->stage >= LOGIN) {
        const int length = SSL_read(client->ssl, input, sizeof(input));
        if (!check_result(load, client, length)) {
            return;
        }
        for (int i = 0; i < length; i++) {
            if (input[i] == '+' || input[i] == '$') {
                count_reply(load, client);
            } else if (input[i] == '-') {
                disconnect(load, client, &load->counts.failures);
                return;
            }
        }
    }
}

/* Does everything that the client's socket allows now. */
static void advance(struct load *load, struct client *client) {
    if (client->stage == HANDSHAKE && check_result(load, client, SSL_connect(client->ssl))) {
        char login[REQUEST_BYTES_MAX];
        const int length = snprintf(login, sizeof(login), "AUTH %.64s\r\n", load->password);
        client->stage = LOGIN;
        check_result(load, client, SSL_write(client->ssl, login, length));
    }
    receive(load, client);
    send_jobs(load, client);
}

/* Times out, reconnects, drops the jobs that are too old for a retry, and adds jobs at rate 0. */
static void sweep(struct load *load, struct client *client) {
    if (client->stage == READY) {
        if (load->interval_us == 0 && client->first == client->end) {
            add_job(load, client, load->now_us);
        } else if (client->first < client->unsent &&
                   load->now_us - client->jobs[client->first % JOBS_MAX].sent_us > TIMEOUT_US) {
            disconnect(load, client, &load->counts.timeouts);
        }
        return;
    }
    while (client->first < client->end &&
           load->now_us - client->jobs[client->first % JOBS_MAX].due_us > RETRY_US) {
        client->unsent = ++client->first;
        load->counts.dropped += JOB_REQUESTS;
    }
    if (load->now_us >= client->deadline_us && client->stage == DISCONNECTED) {
        start_connecting(load, client);
    } else if (load->now_us >= client->deadline_us) {
        disconnect(load, client, &load->counts.timeouts);
    }
}

static void report(struct load *load) {
    const struct counts *counts = &load->counts;
    size_t disconnected = 0;
    for (size_t i = 0; i < load->clients_count; i++) {
        disconnected += load->clients[i].stage != READY;
    }
    printf("{\"end_us\":%" PRId64 ",\"cpu_us\":%" PRId64 ",\"due\":%" PRIu64 ",\"sent\":%" PRIu64
           ",\"answered\":%" PRIu64 ",\"dropped\":%" PRIu64 ",\"connects\":%" PRIu64
           ",\"logins\":%" PRIu64 ",\"timeouts\":%" PRIu64 ",\"failures\":%" PRIu64
           ",\"p99_us\":%" PRIu64 ",\"disconnected\":%zu}\n",
           load->now_us, clock_us(CLOCK_PROCESS_CPUTIME_ID), counts->due, counts->sent,
           counts->answered, counts->dropped, counts->connects, counts->logins, counts->timeouts,
           counts->failures, histogram_quantile(&counts->latency_us, 0.99), disconnected);
    (void)fflush(stdout);
    memset(&load->counts, 0, sizeof(load->counts));
}

/* Reads a new rate. Returns false at the end of the input. */
static bool read_rate(struct load *load) {
    char line[64];
    if (fgets(line, sizeof(line), stdin) == NULL) {
        return false;
    }
    const double rate = strtod(line, NULL);
    load->interval_us = rate > 0 ? 1e6 * (double)JOB_REQUESTS / rate : 0;
    load->next_due_us = (double)load->now_us;
    return true;
}

static void run(struct load *load) {
    int64_t sweep_us = 0;
    int64_t report_us = clock_us(CLOCK_MONOTONIC) + REPORT_US;
    for (;;) {
        struct epoll_event events[EVENTS_MAX];
        const int count = epoll_wait(load->epoll_fd, events, EVENTS_MAX, 1);
        load->now_us = clock_us(CLOCK_MONOTONIC);
        for (int i = 0; i < count; i++) {
            if (events[i].data.ptr != NULL) {
                advance(load, events[i].data.ptr);
            } else if (!read_rate(load)) {
                return;
            }
        }
        while (load->interval_us > 0 && load->next_due_us <= (double)load->now_us) {
            add_job(load, &load->clients[load->next_client++ % load->clients_count],
                    (int64_t)load->next_due_us);
            load->next_due_us += load->interval_us;
        }
        if (load->now_us >= sweep_us) {
            sweep_us = load->now_us + SWEEP_US;
            for (size_t i = 0; i < load->clients_count; i++) {
                sweep(load, &load->clients[i]);
            }
        }
        if (load->now_us >= report_us) {
            report_us = load->now_us + REPORT_US;
            report(load);
        }
    }
}

int main(int argc, char **argv) {
    if (argc < 4) {
        program_fail("usage: overload_load CLIENTS PASSWORD PORT...");
    }
    (void)signal(SIGPIPE, SIG_IGN);
    struct load load = {.clients_count = strtoul(argv[1], NULL, 10),
                        .password = argv[2],
                        .context = SSL_CTX_new(TLS_client_method()),
                        .epoll_fd = epoll_create1(0)};
    SSL_CTX_set_read_ahead(load.context, 1);
    load.clients = program_allocate(load.clients_count * sizeof(struct client));
    for (size_t i = 0; i < load.clients_count; i++) {
        struct client *client = &load.clients[i];
        client->port = (uint16_t)strtoul(argv[3 + i % (size_t)(argc - 3)], NULL, 10);
        /* A gradual start avoids an overload before the measurement. */
        client->deadline_us = clock_us(CLOCK_MONOTONIC) + (int64_t)i * SWEEP_US / 2;
        compose_job(client, i);
    }
    epoll_ctl(load.epoll_fd, EPOLL_CTL_ADD, STDIN_FILENO, &(struct epoll_event){.events = EPOLLIN});
    run(&load);
    return 0;
}
