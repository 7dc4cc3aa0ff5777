/* Replays a trace cache-aside: replay SOCKET_FD BATCH_BYTES [VALUES_FILE] < REQUESTS
 *
 * Each request is a GET, and a miss is followed by a SET. The input is an array of struct request.
 * The output is one JSON object with the misses and the missed bytes.
 *
 * A round trip carries the SETs for the previous batch, then the GETs of the next batch. A batch
 * ends before a repeated key, so pipelining never causes a second miss for a key. It also ends
 * before its values exceed BATCH_BYTES, because a server evicts keys to pay for client buffers.
 * With a BATCH_BYTES of 0, each command has its own round trip.
 *
 * VALUES_FILE starts with a uint64_t for each key: the offset of the key's value in the file.
 * Without the file, values repeat one letter. Each hit is compared with the value that was set.
 *
 * The caller connects the socket, so that it can measure memory without a second connection.
 */

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "program.h"

enum {
    BATCH_REQUESTS_MAX = 32,
    VALUE_BYTES_MAX = 1024 * 1024, /* as in value_files.py */
    LINE_BYTES_MAX = 256,
    STREAM_BUFFER_BYTES = 256 * 1024,
};

/* In the byte order of this machine. */
struct request {
    uint32_t key;
    uint32_t size_bytes;
};

struct batch {
    struct request requests[BATCH_REQUESTS_MAX];
    size_t count;
    size_t size_bytes;
};

struct replay {
    FILE *commands;
    FILE *replies;
    size_t unanswered_sets;
    uint64_t misses;
    uint64_t missed_bytes;
    struct mapped_file values;
    char value[VALUE_BYTES_MAX];
    char body[VALUE_BYTES_MAX + sizeof "\r\n"];
    char command_buffer[STREAM_BUFFER_BYTES];
    char reply_buffer[STREAM_BUFFER_BYTES];
};

static int argument_parse(const char *text) {
    char *end = NULL;
    long number = strtol(text, &end, 10);
    if (end == text || *end != '\0' || number < 0 || number > INT_MAX) {
        program_fail("invalid number: %s", text);
    }
    return (int)number;
}

static FILE *stream_open(int fd, const char *mode, char *buffer) {
    FILE *stream = fdopen(fd, mode);
    if (stream == NULL || setvbuf(stream, buffer, _IOFBF, STREAM_BUFFER_BYTES) != 0) {
        program_fail("cannot use the socket: %s", strerror(errno));
    }
    return stream;
}

/* Reads a reply of the given RESP type. Returns the number in its first line, or 0 without one. */
static long reply_read(struct replay *replay, char type) {
    char line[LINE_BYTES_MAX];
    if (fgets(line, sizeof line, replay->replies) == NULL) {
        program_fail("the server closed the connection");
    }
    if (line[0] != type) {
        program_fail("unexpected reply: %.*s", (int)strcspn(line, "\r\n"), line);
    }
    return strtol(line + 1, NULL, 10);
}

/* The value of the request's key. */
static const char *value_find(const struct replay *replay, struct request request) {
    if (replay->values.bytes == NULL) {
        return replay->value;
    }
    uint64_t offset = 0;
    assert(request.key < replay->values.size_bytes / sizeof offset);
    memcpy(&offset, replay->values.bytes + request.key * sizeof offset, sizeof offset);
    assert(offset + request.size_bytes <= replay->values.size_bytes);
    return replay->values.bytes + offset;
}

/* Reads the reply to a GET, and queues a SET if the key is missing. */
static void get_finish(struct replay *replay, struct request request) {
    const char *value = value_find(replay, request);
    long size_bytes = reply_read(replay, '$');
    if (size_bytes < 0) {
        fprintf(replay->commands, "*3\r\n$3\r\nSET\r\n$8\r\n%08" PRIx32 "\r\n$%" PRIu32 "\r\n",
                request.key, request.size_bytes);
        fwrite(value, 1, request.size_bytes, replay->commands);
        fputs("\r\n", replay->commands);
        replay->unanswered_sets++;
        replay->misses++;
        replay->missed_bytes += request.size_bytes;
    } else if (size_bytes != (long)request.size_bytes ||
               fread(replay->body, request.size_bytes + strlen("\r\n"), 1, replay->replies) != 1) {
        program_fail("the value of key %08" PRIx32 " has the wrong size", request.key);
    } else if (memcmp(replay->body, value, request.size_bytes) != 0) {
        program_fail("the value of key %08" PRIx32 " has the wrong content", request.key);
    }
}

/* Makes one round trip, and empties the batch. */
static void batch_run(struct replay *replay, struct batch *batch) {
    for (size_t i = 0; i < batch->count; i++) {
        fprintf(replay->commands, "*2\r\n$3\r\nGET\r\n$8\r\n%08" PRIx32 "\r\n",
                batch->requests[i].key);
    }
    if (fflush(replay->commands) != 0) {
        program_fail("cannot send to the server: %s", strerror(errno));
    }
    for (; replay->unanswered_sets > 0; replay->unanswered_sets--) {
        reply_read(replay, '+');
    }
    for (size_t i = 0; i < batch->count; i++) {
        get_finish(replay, batch->requests[i]);
    }
    batch->count = 0;
    batch->size_bytes = 0;
}

static bool batch_accepts(const struct batch *batch, struct request request, size_t bytes_max) {
    for (size_t i = 0; i < batch->count; i++) {
        if (batch->requests[i].key == request.key) {
            return false;
        }
    }
    return batch->count < BATCH_REQUESTS_MAX && batch->size_bytes + request.size_bytes <= bytes_max;
}

int main(int count, char **arguments) {
    if (count != 3 && count != 4) {
        program_fail("usage: replay SOCKET_FD BATCH_BYTES [VALUES_FILE] < REQUESTS");
    }
    signal(SIGPIPE, SIG_IGN);
    int fd = argument_parse(arguments[1]);
    size_t batch_bytes_max = (size_t)argument_parse(arguments[2]);
    struct replay *replay = program_allocate(sizeof *replay);
    replay->commands = stream_open(fd, "w", replay->command_buffer);
    replay->replies = stream_open(fd, "r", replay->reply_buffer);
    if (count == 4) {
        replay->values = program_map(arguments[3]);
    } else {
        memset(replay->value, 'v', sizeof replay->value);
    }

    struct batch batch = {0};
    for (struct request request; fread(&request, sizeof request, 1, stdin) == 1;) {
        if (request.size_bytes > VALUE_BYTES_MAX) {
            program_fail("a value is larger than %d bytes", VALUE_BYTES_MAX);
        }
        if (!batch_accepts(&batch, request, batch_bytes_max)) {
            batch_run(replay, &batch);
        }
        if (batch_bytes_max == 0 && replay->unanswered_sets > 0) {
            batch_run(replay, &batch);
        }
        batch.requests[batch.count++] = request;
        batch.size_bytes += request.size_bytes;
    }
    while (batch.count > 0 || replay->unanswered_sets > 0) {
        batch_run(replay, &batch);
    }
    printf("{\"misses\": %" PRIu64 ", \"missed_bytes\": %" PRIu64 "}\n", replay->misses,
           replay->missed_bytes);
    return 0;
}
