/* For tests of values on disk: keys whose values can be checked, a server's resident memory and
 * cold files, and a disk that stalls, is slow, or fails.
 *
 *     struct cold_disk *disk = cold_disk_begin();
 *     struct server server = server_start("--maxmemory 8mb --cold-size-max 1gb", NULL);
 *     cold_disk_end();
 *     const struct cold_keys keys = {.count = 4000, .value_bytes = 4096};
 *     cold_fill(client, keys);
 *     disk->reads.stall = true;
 *     ...
 *     cold_expect_stalled(&disk->reads, 1);
 *     disk->reads.stall = false;
 *     cold_expect(client, keys);
 *
 * A program that uses the disk has $(cold_disk) among its dependencies in tests.am. A server with
 * that disk reads on threads, never with Linux AIO.
 */
#ifndef TARN_TESTS_INTEGRATION_COLD_H
#define TARN_TESTS_INTEGRATION_COLD_H

#include "tests/integration/cold_disk.h"
#include "tests/integration/replicas.h"

#include <sys/mman.h>
#include <sys/stat.h>

#define COLD_DISK_LIBRARY "tests/integration/cold_disk.so"
/* A pipeline has about so many bytes of requests or replies. */
#define COLD_PIPELINE_BYTES ((size_t)256 * 1024)

/* ---- keys ---- */

/* The string keys PREFIXfirst, PREFIXfirst+1, ... */
struct cold_keys {
    const char *prefix; /* NULL: "key:" */
    int first;
    int count;
    size_t value_bytes;
    unsigned version; /* each version has other values */
};

static inline const char *cold_prefix(struct cold_keys keys) {
    return keys.prefix == NULL ? "key:" : keys.prefix;
}

/* The value of the key with this number: random letters, and a zero behind them. The caller frees
 * the value. */
static inline char *cold_value(struct cold_keys keys, int number) {
    uint64_t state = (uint64_t)keys.version << 32 | (uint32_t)number;
    char *value = malloc(keys.value_bytes + sizeof(state));
    for (size_t at = 0; at < keys.value_bytes; at += sizeof(state)) {
        state = (state ^ state >> 29) * 6364136223846793005U + 1442695040888963407U;
        const uint64_t letters = (state & 0x0f0f0f0f0f0f0f0f) + 0x6161616161616161;
        memcpy(value + at, &letters, sizeof(letters));
    }
    value[keys.value_bytes] = '\0';
    return value;
}

/* The keys of one pipeline, after `done` keys. */
static inline struct cold_keys cold_pipeline(struct cold_keys keys, int done) {
    const int count_max = 1 + (int)(COLD_PIPELINE_BYTES / (keys.value_bytes + 64));
    keys.first += done;
    keys.count = keys.count - done < count_max ? keys.count - done : count_max;
    return keys;
}

/* The next reply of a pipeline. The caller frees the reply. */
static inline redisReply *cold_reply(redisContext *client) {
    void *reply = NULL;
    ck_assert_msg(redisGetReply(client, &reply) == REDIS_OK, "no reply: %s", client->errstr);
    return reply;
}

/* Sets the keys until one gets an OOM error. Returns the number of keys before that one. Some later
 * keys of the same pipeline may have been set, too. */
static inline int cold_try_fill(redisContext *client, struct cold_keys keys) {
    int done = 0;
    bool is_refused = false;
    while (done < keys.count && !is_refused) {
        const struct cold_keys part = cold_pipeline(keys, done);
        for (int i = part.first; i < part.first + part.count; i++) {
            char *value = cold_value(keys, i);
            redisAppendCommand(client, "SET %s%d %b", cold_prefix(keys), i, value,
                               keys.value_bytes);
            free(value);
        }
        for (int i = 0; i < part.count; i++) {
            redisReply *reply = cold_reply(client);
            if (reply->type != REDIS_REPLY_STATUS) {
                ck_assert_msg(strncmp(reply->str, "OOM ", 4) == 0, "SET: %s", reply->str);
                is_refused = true;
            }
            done += !is_refused;
            freeReplyObject(reply);
        }
    }
    return done;
}

/* Sets all keys. */
static inline void cold_fill(redisContext *client, struct cold_keys keys) {
    const int done = cold_try_fill(client, keys);
    ck_assert_msg(done == keys.count, "OOM after %d of %d keys: %s", done, keys.count,
                  client_ask(client, "INFO cold").bytes);
}

/* The reply is the value of the key with this number. */
static inline void cold_expect_value(const redisReply *reply, struct cold_keys keys, int number) {
    char *value = cold_value(keys, number);
    ck_assert_msg(reply->type == REDIS_REPLY_STRING && (size_t)reply->len == keys.value_bytes &&
                      memcmp(reply->str, value, keys.value_bytes) == 0,
                  "%s%d has a wrong value: %.80s", cold_prefix(keys), number,
                  reply->str == NULL ? "no string" : reply->str);
    free(value);
}

/* Reads all keys, and returns how many exist. A wrong value fails the test. */
static inline int cold_check(redisContext *client, struct cold_keys keys) {
    int found = 0;
    for (int done = 0; done < keys.count;) {
        const struct cold_keys part = cold_pipeline(keys, done);
        for (int i = 0; i < part.count; i++) {
            redisAppendCommand(client, "GET %s%d", cold_prefix(keys), part.first + i);
        }
        for (int i = 0; i < part.count; i++) {
            redisReply *reply = cold_reply(client);
            if (reply->type != REDIS_REPLY_NIL) {
                cold_expect_value(reply, keys, part.first + i);
                found++;
            }
            freeReplyObject(reply);
        }
        done += part.count;
    }
    return found;
}

/* All keys exist, and have their values. */
static inline void cold_expect(redisContext *client, struct cold_keys keys) {
    ck_assert_int_eq(cold_check(client, keys), keys.count);
}

/* ---- memory and files ---- */

/* A size from /proc/PID/status, in bytes: "VmRSS" is the resident memory, "VmHWM" its peak, and
 * "RssAnon" its part without mapped files. With a sanitizer these sizes say little. */
static inline long long cold_memory_bytes(const struct server *server, const char *name) {
    char text[8192];
    snprintf(text, sizeof(text), "/proc/%d/status", (int)server->pid);
    FILE *file = fopen(text, "r");
    ck_assert_ptr_nonnull(file);
    text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
    (void)fclose(file);
    const char *found = strstr(text, name);
    ck_assert_ptr_nonnull(found);
    return strtoll(found + strlen(name) + 1, NULL, 10) * 1024;
}

/* The paths of the files in the default cold-dir, the oldest first. The caller calls globfree(). */
static inline glob_t cold_files(const struct server *server) {
    char pattern[2 * UNIT_FOLDER_BYTES];
    glob_t found = {0};
    snprintf(pattern, sizeof(pattern), "%s/cold/*.cold", server->folder);
    (void)glob(pattern, 0, NULL, &found);
    return found;
}

/* The size of these files together. */
static inline long long cold_files_bytes(const struct server *server) {
    glob_t found = cold_files(server);
    long long bytes = 0;
    for (size_t i = 0; i < found.gl_pathc; i++) {
        struct stat status;
        bytes += stat(found.gl_pathv[i], &status) == 0 ? status.st_size : 0;
    }
    globfree(&found);
    return bytes;
}

/* ---- the disk ---- */

/* The servers that start before cold_disk_end() get the returned disk. Works with sanitizers. */
static inline struct cold_disk *cold_disk_begin(void) {
    FILE *file = tmpfile();
    ck_assert_ptr_nonnull(file);
    const int fd = dup(fileno(file));
    (void)fclose(file);
    ck_assert_int_eq(ftruncate(fd, sizeof(struct cold_disk)), 0);
    struct cold_disk *disk = mmap(NULL, sizeof(*disk), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    ck_assert_ptr_ne(disk, MAP_FAILED);
    char text[2048];
    snprintf(text, sizeof(text), "%d", fd);
    setenv(COLD_DISK_VARIABLE, text, 1);
    const char *options = getenv("ASAN_OPTIONS");
    snprintf(text, sizeof(text), "verify_asan_link_order=0:%s", options == NULL ? "" : options);
    setenv("ASAN_OPTIONS", text, 1);
    ck_assert_msg(access(COLD_DISK_LIBRARY, R_OK) == 0, COLD_DISK_LIBRARY " has not been built");
    setenv("LD_PRELOAD", COLD_DISK_LIBRARY, 1);
    return disk;
}

static inline void cold_disk_end(void) {
    unsetenv("LD_PRELOAD");
}

/* Returns once at least so many calls are stalled. */
static inline void cold_expect_stalled(const struct cold_disk_calls *calls, int count) {
    for (int i = 0; calls->waiting < count; i++) {
        ck_assert_msg(i < SERVER_PATIENCE_SECONDS * 1000, "fewer than %d calls wait", count);
        server_sleep_ms(1);
    }
}

#endif
