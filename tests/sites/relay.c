/* A long-distance link between two TUN devices, for kernels without netem: relay FD FD
 *
 * Each line on standard input sets the conditions of both directions:
 *
 *     DELAY_US JITTER_US LOSS_PER_MILLION IS_STALLED BYTES_PER_SECOND
 *
 * The reply is a line with the number of bytes delivered from each device, including IP headers.
 * Packets keep their order. The program exits at the end of its input.
 */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>

#define PACKET_BYTES_MAX 1500
#define QUEUE_PACKETS_MAX 16384
#define MILLION 1000000
/* With a limited rate, a packet that would wait longer than this is dropped. */
#define QUEUE_US_MAX 100000

struct conditions {
    long long delay_us;
    long long jitter_us; /* the largest random addition to the delay */
    long long loss_per_million;
    bool is_stalled;            /* packets stay in the queue */
    long long bytes_per_second; /* 0: no limit */
};

struct packet {
    long long due_us;
    size_t size_bytes;
    char bytes[PACKET_BYTES_MAX];
};

struct direction {
    int source;
    int target;
    long long delivered_bytes;
    long long busy_us; /* the accepted packets occupy the link until then */
    size_t first;
    size_t count;
    struct packet queue[QUEUE_PACKETS_MAX];
};

static long long now_us(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (long long)now.tv_sec * MILLION + now.tv_nsec / 1000;
}

/* Queues the packets that have arrived. A full queue drops them, as a router does. */
static void receive(struct direction *direction, const struct conditions *conditions) {
    for (;;) {
        struct packet *packet =
            &direction->queue[(direction->first + direction->count) % QUEUE_PACKETS_MAX];
        const ssize_t size_bytes = read(direction->source, packet->bytes, PACKET_BYTES_MAX);
        if (size_bytes <= 0) {
            return;
        }
        packet->size_bytes = (size_t)size_bytes;
        const long long arrived_us = now_us();
        if (direction->busy_us > arrived_us + QUEUE_US_MAX) {
            continue;
        }
        direction->busy_us = direction->busy_us > arrived_us ? direction->busy_us : arrived_us;
        if (conditions->bytes_per_second != 0) {
            direction->busy_us += size_bytes * MILLION / conditions->bytes_per_second;
        }
        packet->due_us =
            direction->busy_us + conditions->delay_us + random() % (conditions->jitter_us + 1);
        if (random() % MILLION >= conditions->loss_per_million &&
            direction->count + 1 < QUEUE_PACKETS_MAX) {
            direction->count++;
        }
    }
}

/* Delivers the packets that are due. Returns the milliseconds until the next one, or -1. */
static int deliver(struct direction *direction) {
    for (; direction->count > 0; direction->count--) {
        const struct packet *packet = &direction->queue[direction->first];
        const long long wait_ms = (packet->due_us - now_us() + 500) / 1000;
        if (wait_ms > 0) {
            return (int)wait_ms;
        }
        if (write(direction->target, packet->bytes, packet->size_bytes) > 0) {
            direction->delivered_bytes += (long long)packet->size_bytes;
        }
        direction->first = (direction->first + 1) % QUEUE_PACKETS_MAX;
    }
    return -1;
}

/* Returns false at the end of the input. */
static bool read_conditions(struct conditions *conditions) {
    char line[128];
    char *next = fgets(line, sizeof line, stdin);
    if (next == NULL) {
        return false;
    }
    conditions->delay_us = strtoll(next, &next, 10);
    conditions->jitter_us = strtoll(next, &next, 10);
    conditions->loss_per_million = strtoll(next, &next, 10);
    conditions->is_stalled = strtoll(next, &next, 10) != 0;
    conditions->bytes_per_second = strtoll(next, &next, 10);
    return true;
}

static void relay(struct direction directions[2]) {
    struct conditions conditions = {0};
    struct pollfd inputs[] = {{.fd = directions[0].source, .events = POLLIN},
                              {.fd = directions[1].source, .events = POLLIN},
                              {.fd = STDIN_FILENO, .events = POLLIN}};
    for (;;) {
        int timeout_ms = -1;
        for (int i = 0; i < 2; i++) {
            if (inputs[i].revents != 0) {
                receive(&directions[i], &conditions);
            }
            const int wait_ms = conditions.is_stalled ? -1 : deliver(&directions[i]);
            if (wait_ms >= 0 && (timeout_ms < 0 || wait_ms < timeout_ms)) {
                timeout_ms = wait_ms;
            }
        }
        if (poll(inputs, 3, timeout_ms) > 0 && inputs[2].revents != 0) {
            if (!read_conditions(&conditions)) {
                return;
            }
            dprintf(STDOUT_FILENO, "%lld %lld\n", directions[0].delivered_bytes,
                    directions[1].delivered_bytes);
        }
    }
}

int main(int argc, char **argv) {
    if (argc != 3) {
        dprintf(STDERR_FILENO, "Usage: relay FD FD\n");
        return EX_USAGE;
    }
    struct direction *directions = calloc(2, sizeof *directions);
    if (directions == NULL) {
        return EX_OSERR;
    }
    for (int i = 0; i < 2; i++) {
        directions[i].source = directions[1 - i].target = (int)strtol(argv[i + 1], NULL, 10);
    }
    relay(directions);
    free(directions);
    return EX_OK;
}
