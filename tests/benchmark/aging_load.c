/* The client of `utils/benchmark aging`: aging_load SOCKET_FD PID TURN_BYTES LOAD [FILE]
 *
 * For each line of input, it writes one of the TURN_SLICES parts of a turn, which is TURN_BYTES of
 * new keys. It then prints the requests and OOM errors so far, and the slice's peak anonymous
 * resident memory of process PID, which it reads after each pipeline.
 *
 * A key's size, type and TTL depend on a phase. In a drifting load the phase advances with time. In
 * a steady load the phase is drawn at random, so both loads send the same mix of requests. Some
 * keys are popular: they are read for several turns, and keep their slabs in use.
 *
 * LOAD is drifting, steady or documents. The last one drifts, and writes hashes for a search index
 * in place of strings.
 *
 * Values are cut from FILE at random offsets. Without it, they repeat the alphabet.
 */

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "program.h"
#include "replies.h"

enum {
    CYCLE_TURNS = 10, /* the sizes rise and fall once in this many turns */
    TURN_SLICES = 32, /* as in aging.py */
    SIZE_MIN_BYTES = 200,
    SIZE_DOUBLINGS = 6,
    ELEMENTS = 4,
    DIMENSIONS = 64, /* as in aging.py */
    GROUPS = 10000,
    TEXT_ONE_IN = 8, /* of the bytes of a document; the others are not indexed */
    PIPELINE = 16,
    POPULAR_ONE_IN = 12,
    TURN_BYTES_PER_POPULAR_KEY = 8192,
    BUFFER_BYTES = 256 * 1024,
};

enum type { STRING, HASH, LIST, SET, SORTED_SET, STREAM, TYPES };

static const struct {
    const char *write;
    const char *read;
    bool has_names; /* each element follows a field name or a score */
} commands[TYPES] = {
    [STRING] = {"SET", "GET", false},       [HASH] = {"HSET", "HLEN", true},
    [LIST] = {"RPUSH", "LLEN", false},      [SET] = {"SADD", "SCARD", false},
    [SORTED_SET] = {"ZADD", "ZCARD", true}, [STREAM] = {"XADD", "XLEN", true},
};

struct key {
    uint32_t number;
    enum type type;
};

struct load {
    FILE *output;
    int statm_fd;
    bool writes_documents;
    uint32_t key_count;
    struct key *popular;
    size_t popular_count;
    size_t popular_max;
    size_t unanswered;
    uint64_t requests;
    uint64_t peak_bytes;
    struct replies replies;
    struct mapped_file text;
    char value[BUFFER_BYTES];
    char output_buffer[BUFFER_BYTES];
    char input[BUFFER_BYTES];
};

/* Sends the pipeline, reads its replies, and measures the server's memory. */
static void exchange(struct load *load) {
    fflush(load->output);
    while (load->unanswered > 0) {
        const ssize_t length = read(fileno(load->output), load->input, sizeof(load->input));
        if (length <= 0) {
            program_fail("the server closed the connection");
        }
        load->unanswered -= replies_count(&load->replies, load->input, (size_t)length);
    }
    char text[128] = "";
    if (pread(load->statm_fd, text, sizeof(text) - 1, 0) <= 0) {
        program_fail("cannot read the server's memory: %s", strerror(errno));
    }
    char *field = strchr(text, ' ');
    const uint64_t resident = strtoull(field, &field, 10);
    const uint64_t bytes =
        (resident - (uint64_t)strtoull(field, NULL, 10)) * (uint64_t)getpagesize();
    load->peak_bytes = bytes > load->peak_bytes ? bytes : load->peak_bytes;
}

/* Starts a command that has this many arguments after its key. */
static void begin(struct load *load, const char *name, struct key key, int arguments) {
    if (load->unanswered == PIPELINE) {
        exchange(load);
    }
    load->unanswered++;
    load->requests++;
    fprintf(load->output, "*%d\r\n$%zu\r\n%s\r\n$12\r\nkey:%08" PRIx32 "\r\n", arguments + 2,
            strlen(name), name, key.number);
}

static size_t draw(size_t count) {
    return (size_t)(drand48() * (double)count);
}

/* Writes a value of this size as a bulk string. */
static void write_value(struct load *load, size_t size_bytes, const char *value) {
    fprintf(load->output, "$%zu\r\n", size_bytes);
    fwrite(value, 1, size_bytes, load->output);
    fputs("\r\n", load->output);
}

/* Queues the command that creates a hash with a tag, a number, a vector and size_bytes of text. */
static void write_document(struct load *load, struct key key, size_t size_bytes) {
    float vector[DIMENSIONS];
    for (size_t i = 0; i < DIMENSIONS; i++) {
        vector[i] = (float)(drand48() - 0.5);
    }
    begin(load, "HSET", key, 10);
    fprintf(load->output, "$5\r\ngroup\r\n$5\r\n%05zu\r\n$6\r\nnumber\r\n$10\r\n%010" PRIu32 "\r\n",
            draw(GROUPS), key.number);
    fputs("$6\r\nvector\r\n", load->output);
    write_value(load, sizeof(vector), (const char *)vector);
    const char *text = load->text.bytes + draw(load->text.size_bytes - size_bytes);
    fputs("$4\r\ntext\r\n", load->output);
    write_value(load, size_bytes / TEXT_ONE_IN, text);
    fputs("$6\r\nanswer\r\n", load->output);
    write_value(load, size_bytes - size_bytes / TEXT_ONE_IN, text);
}

/* Queues the command that creates a key, with size_bytes in all its elements together. */
static void write_key(struct load *load, struct key key, size_t size_bytes) {
    const int count = key.type == STRING ? 1 : ELEMENTS;
    const bool has_names = commands[key.type].has_names;
    begin(load, commands[key.type].write, key, count * (has_names ? 2 : 1) + (key.type == STREAM));
    fputs(key.type == STREAM ? "$1\r\n*\r\n" : "", load->output);
    for (int i = 0; i < count; i++) {
        if (has_names) {
            fprintf(load->output, "$1\r\n%d\r\n", i);
        }
        const char *value = load->text.bytes == NULL
                                ? load->value + i
                                : load->text.bytes + draw(load->text.size_bytes - size_bytes);
        write_value(load, size_bytes / (size_t)count, value);
    }
}

/* Writes a new key of a phase from 0 to 1, and reads a popular one. Returns the value's size. */
static size_t visit(struct load *load, double phase) {
    const double height = SIZE_DOUBLINGS * 2 * (phase < 0.5 ? phase : 1 - phase);
    const double mean = (SIZE_MIN_BYTES << (int)height) * (1 + height - (int)height);
    const size_t size_bytes = (size_t)(mean * (0.6 + 0.8 * drand48()));
    const int collection = HASH + (int)(phase * 3 * (TYPES - HASH)) % (TYPES - HASH);
    struct key key = {++load->key_count, draw(3) == 0 ? (enum type)collection : STRING};
    if (key.type == STRING && load->writes_documents) {
        key.type = HASH;
        write_document(load, key, size_bytes);
    } else {
        write_key(load, key, size_bytes);
    }
    if (drand48() < phase) {
        begin(load, "EXPIRE", key, 1);
        fprintf(load->output, "$2\r\n%zu\r\n", 10 + draw(90));
    }
    if (draw(POPULAR_ONE_IN) == 0 || load->popular_count == 0) {
        const bool is_full = load->popular_count == load->popular_max;
        load->popular[is_full ? draw(load->popular_max) : load->popular_count++] = key;
        begin(load, commands[key.type].read, key, 0);
    }
    const struct key popular = load->popular[draw(load->popular_count)];
    begin(load, commands[popular.type].read, popular, 0);
    return size_bytes;
}

/* Writes one slice. Phases are drawn for equal amounts of bytes, as in a drifting load. */
static void slice_run(struct load *load, unsigned slice, size_t slice_bytes, bool drifts) {
    const size_t stretch_bytes = (size_t)64 * 1024;
    size_t written = 0;
    for (size_t end = stretch_bytes; end <= slice_bytes; end += stretch_bytes) {
        const double time =
            slice % (CYCLE_TURNS * TURN_SLICES) + (double)written / (double)slice_bytes;
        const double phase = drifts ? time / (CYCLE_TURNS * TURN_SLICES) : drand48();
        while (written < end) {
            written += visit(load, phase);
        }
    }
    exchange(load);
}

int main(int count, char **arguments) {
    if (count != 5 && count != 6) {
        program_fail("usage: aging_load SOCKET_FD PID TURN_BYTES LOAD [FILE]");
    }
    signal(SIGPIPE, SIG_IGN);
    const size_t turn_bytes = strtoull(arguments[3], NULL, 10);
    char path[64];
    snprintf(path, sizeof(path), "/proc/%s/statm", arguments[2]);
    struct load *load = program_allocate(sizeof(*load));
    load->statm_fd = open(path, O_RDONLY | O_CLOEXEC);
    load->output = fdopen((int)strtol(arguments[1], NULL, 10), "w");
    if (load->output == NULL ||
        setvbuf(load->output, load->output_buffer, _IOFBF, BUFFER_BYTES) != 0) {
        program_fail("cannot use the socket: %s", strerror(errno));
    }
    if (count == 6) {
        load->text = program_map(arguments[5]);
    }
    load->writes_documents = strcmp(arguments[4], "documents") == 0;
    if (load->writes_documents && count != 6) {
        program_fail("documents need a FILE");
    }
    load->replies.accepts_oom = true;
    load->popular_max = turn_bytes / TURN_BYTES_PER_POPULAR_KEY + 1;
    load->popular = program_allocate(load->popular_max * sizeof(struct key));
    for (size_t i = 0; i < sizeof(load->value); i++) {
        load->value[i] = (char)('a' + i % 26);
    }
    for (unsigned slice = 0; getchar() == '\n'; slice++) {
        load->peak_bytes = 0;
        slice_run(load, slice, turn_bytes / TURN_SLICES, strcmp(arguments[4], "steady") != 0);
        printf("%" PRIu64 " %" PRIu64 " %" PRIu64 "\n", load->requests, load->replies.oom_errors,
               load->peak_bytes);
        fflush(stdout);
    }
    return 0;
}
