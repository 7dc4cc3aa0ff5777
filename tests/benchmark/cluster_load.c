/* A steady load of SETs on some slots of a cluster, which follows redirections as a client does.
 *
 *   cluster_load KEYS SLOTS RATE PORT...
 *
 * The KEYS keys all lie in the slots below SLOTS, which the first port owns at the start. The
 * program sets each key once, and then random ones, RATE in a second. After the first part, and for
 * each line on its input, it prints what it has measured since the last time as a line of JSON. It
 * ends with its input. A write's latency includes its redirections.
 */
#define _GNU_SOURCE 1

#include "histogram.h"
#include "program.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

enum {
    SLOTS = 16384,
    NODES_MAX = 8,
    LINKS_PER_NODE = 4,
    VALUE_BYTES = 1024,
    VALUES_BYTES = 1024 * 1024, /* that values are cut out of */
    KEY_BYTES = 16,
    REQUEST_BYTES_MAX = VALUE_BYTES + 128,
    /* With so many writes under way no new one begins, and the rate falls. */
    UNDER_WAY_MAX = 4096,
    UNDER_WAY_FILLING = 256,
    REPLIES_MAX = 2 * UNDER_WAY_MAX, /* ASKING has a reply, too */
    INPUT_BYTES = 64 * 1024,
    BURST_MS = 1,
};

#define NS_PER_SECOND 1000000000
#define ASKING "*1\r\n$6\r\nASKING\r\n"

struct key {
    uint32_t number;
    uint16_t slot;
};

/* A request whose reply has not come. */
struct awaited {
    const struct key *key; /* NULL: ASKING */
    int64_t begun_ns;
};

struct link {
    int fd;
    struct awaited awaited[REPLIES_MAX]; /* a ring */
    size_t asked;
    size_t answered;
    char output[(size_t)UNDER_WAY_MAX * REQUEST_BYTES_MAX];
    size_t output_length;
    char input[INPUT_BYTES + 1];
    size_t input_length;
};

struct figures {
    int64_t begun_ns;
    uint64_t moved;
    uint64_t asked;
    uint64_t try_again;
    uint64_t errors;
    struct histogram latencies_us;
};

struct load {
    struct key *keys;
    size_t keys_count;
    long ports[NODES_MAX];
    size_t nodes_count;
    struct link *links; /* LINKS_PER_NODE for each node */
    uint8_t owners[SLOTS];
    char values[VALUES_BYTES];
    size_t under_way;
    struct figures figures;
};

static int64_t now_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * NS_PER_SECOND + now.tv_nsec;
}

/* ---- keys ---- */

static void key_format(char name[KEY_BYTES + 1], uint32_t number) {
    snprintf(name, KEY_BYTES + 1, "key:%012u", number);
}

/* CRC-16 of XMODEM, as the specification of Redis Cluster has it. */
static uint16_t slot_of(const char *name) {
    unsigned crc = 0;
    for (; *name != '\0'; name++) {
        crc ^= (unsigned)*name << 8;
        for (int bit = 0; bit < 8; bit++) {
            crc = crc << 1 ^ ((crc & 0x8000) != 0 ? 0x1021 : 0);
        }
    }
    return (uint16_t)(crc % SLOTS);
}

static void keys_find(struct load *load, long slots) {
    load->keys = program_allocate(load->keys_count * sizeof(*load->keys));
    size_t count = 0;
    for (uint32_t number = 0; count < load->keys_count; number++) {
        char name[KEY_BYTES + 1];
        key_format(name, number);
        load->keys[count] = (struct key){.number = number, .slot = slot_of(name)};
        count += load->keys[count].slot < slots;
    }
}

/* ---- requests ---- */

static void link_append(struct link *link, const char *bytes, size_t length) {
    memcpy(link->output + link->output_length, bytes, length);
    link->output_length += length;
}

static void write_send(struct load *load, size_t node, struct awaited write, bool asks) {
    struct link *link = &load->links[node * LINKS_PER_NODE + write.key->slot % LINKS_PER_NODE];
    char name[KEY_BYTES + 1];
    char head[REQUEST_BYTES_MAX - VALUE_BYTES];
    if (asks) {
        link_append(link, ASKING, strlen(ASKING));
        link->awaited[link->asked++ % REPLIES_MAX] = (struct awaited){.key = NULL};
    }
    key_format(name, write.key->number);
    snprintf(head, sizeof(head), "*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n", KEY_BYTES, name,
             VALUE_BYTES);
    link_append(link, head, strlen(head));
    link_append(link, load->values + random() % (VALUES_BYTES - VALUE_BYTES), VALUE_BYTES);
    link_append(link, "\r\n", 2);
    link->awaited[link->asked++ % REPLIES_MAX] = write;
}

static void write_begin(struct load *load, const struct key *key) {
    load->under_way++;
    write_send(load, load->owners[key->slot], (struct awaited){key, now_ns()}, false);
}

static void link_flush(struct link *link) {
    if (link->output_length == 0) {
        return;
    }
    ssize_t sent = send(link->fd, link->output, link->output_length, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (sent < 0 && errno != EAGAIN) {
        program_fail("cannot send: %s", strerror(errno));
    }
    if (sent > 0) {
        link->output_length -= (size_t)sent;
        memmove(link->output, link->output + sent, link->output_length);
    }
}

/* ---- replies ---- */

static bool begins_with(const char *line, const char *word) {
    return strncmp(line, word, strlen(word)) == 0;
}

/* The node that a redirection names. */
static size_t node_of(const struct load *load, const char *line) {
    const char *colon = strrchr(line, ':');
    for (size_t i = 0; colon != NULL && i < load->nodes_count; i++) {
        if (load->ports[i] == strtol(colon + 1, NULL, 10)) {
            return i;
        }
    }
    program_fail("no such node: %s", line);
}

static void reply_take(struct load *load, struct awaited write, const char *line) {
    struct figures *figures = &load->figures;
    if (begins_with(line, "-MOVED ")) {
        figures->moved++;
        load->owners[write.key->slot] = (uint8_t)node_of(load, line);
        write_send(load, load->owners[write.key->slot], write, false);
    } else if (begins_with(line, "-ASK ")) {
        figures->asked++;
        write_send(load, node_of(load, line), write, true);
    } else if (begins_with(line, "-TRYAGAIN")) {
        figures->try_again++;
        write_send(load, load->owners[write.key->slot], write, false);
    } else if (begins_with(line, "+OK")) {
        load->under_way--;
        histogram_add(&figures->latencies_us, (uint64_t)(now_ns() - write.begun_ns) / 1000, 1);
    } else {
        load->under_way--;
        if (figures->errors++ == 0) {
            fprintf(stderr, "a write was answered: %s\n", line);
        }
    }
}

static void link_read(struct load *load, struct link *link) {
    ssize_t got =
        read(link->fd, link->input + link->input_length, INPUT_BYTES - link->input_length);
    if (got <= 0) {
        program_fail("a node has closed its connection");
    }
    link->input_length += (size_t)got;
    link->input[link->input_length] = '\0';
    char *line = link->input;
    for (char *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        *end = '\0';
        struct awaited write = link->awaited[link->answered++ % REPLIES_MAX];
        if (write.key != NULL) {
            reply_take(load, write, line);
        }
    }
    link->input_length -= (size_t)(line - link->input);
    memmove(link->input, line, link->input_length);
}

/* Sends what is queued, and takes the replies that come next. True: the program has input. */
static bool exchange(struct load *load) {
    const size_t count = load->nodes_count * LINKS_PER_NODE;
    struct pollfd ready[NODES_MAX * LINKS_PER_NODE + 1];
    for (size_t i = 0; i < count; i++) {
        link_flush(&load->links[i]);
        ready[i] = (struct pollfd){.fd = load->links[i].fd, .events = POLLIN};
    }
    ready[count] = (struct pollfd){.fd = STDIN_FILENO, .events = POLLIN};
    poll(ready, count + 1, BURST_MS);
    for (size_t i = 0; i < count; i++) {
        if (ready[i].revents != 0) {
            link_read(load, &load->links[i]);
        }
    }
    return ready[count].revents != 0;
}

/* ---- the program ---- */

static void report(struct figures *figures) {
    const double seconds = (double)(now_ns() - figures->begun_ns) / NS_PER_SECOND;
    printf("{\"per_second\": %.0f, \"p999_us\": %llu, \"moved\": %llu, \"ask\": %llu, "
           "\"tryagain\": %llu, \"errors\": %llu}\n",
           (double)figures->latencies_us.count / seconds,
           (unsigned long long)histogram_quantile(&figures->latencies_us, 0.999),
           (unsigned long long)figures->moved, (unsigned long long)figures->asked,
           (unsigned long long)figures->try_again, (unsigned long long)figures->errors);
    fflush(stdout);
    *figures = (struct figures){.begun_ns = now_ns()};
}

static void fill(struct load *load) {
    for (size_t next = 0; next < load->keys_count || load->under_way > 0;) {
        while (next < load->keys_count && load->under_way < UNDER_WAY_FILLING) {
            write_begin(load, &load->keys[next++]);
        }
        if (exchange(load)) {
            program_fail("input came before all keys were set");
        }
    }
}

/* Writes that are due begin once per millisecond. Those for which there is no room are left out. */
static void write_steadily(struct load *load, long rate) {
    const int64_t begun_ms = now_ns() / 1000000;
    for (int64_t due = 0;;) {
        for (; due < (now_ns() / 1000000 - begun_ms) * rate / 1000; due++) {
            if (load->under_way < UNDER_WAY_MAX) {
                write_begin(load, &load->keys[(size_t)random() % load->keys_count]);
            }
        }
        char byte;
        if (exchange(load)) {
            if (read(STDIN_FILENO, &byte, 1) != 1) {
                return;
            }
            report(&load->figures);
        }
    }
}

static void links_open(struct load *load) {
    load->links = program_allocate(load->nodes_count * LINKS_PER_NODE * sizeof(*load->links));
    for (size_t i = 0; i < load->nodes_count * LINKS_PER_NODE; i++) {
        const int on = 1;
        struct sockaddr_in address = {.sin_family = AF_INET,
                                      .sin_port = htons((uint16_t)load->ports[i / LINKS_PER_NODE]),
                                      .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
        int fd = socket(AF_INET, SOCK_STREAM, 0);
        if (fd < 0 || connect(fd, (struct sockaddr *)&address, sizeof(address)) != 0) {
            program_fail("cannot connect: %s", strerror(errno));
        }
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
        load->links[i].fd = fd;
    }
}

static long number_of(const char *text) {
    char *end;
    long number = strtol(text, &end, 10);
    if (*end != '\0' || number <= 0) {
        program_fail("%s is no positive number", text);
    }
    return number;
}

int main(int count, char **words) {
    enum { WORD_KEYS = 1, WORD_SLOTS, WORD_RATE, WORD_PORTS };
    if (count <= WORD_PORTS || count > WORD_PORTS + NODES_MAX) {
        program_fail("usage: KEYS SLOTS RATE PORT...");
    }
    struct load *load = program_allocate(sizeof(*load));
    load->keys_count = (size_t)number_of(words[WORD_KEYS]);
    for (int i = WORD_PORTS; i < count; i++) {
        load->ports[load->nodes_count++] = number_of(words[i]);
    }
    for (size_t i = 0; i < VALUES_BYTES; i++) {
        load->values[i] = "0123456789abcdef"[random() % 16];
    }
    keys_find(load, number_of(words[WORD_SLOTS]));
    links_open(load);
    load->figures.begun_ns = now_ns();
    fill(load);
    report(&load->figures);
    write_steadily(load, number_of(words[WORD_RATE]));
    free(load->links);
    free(load->keys);
    free(load);
    return 0;
}
