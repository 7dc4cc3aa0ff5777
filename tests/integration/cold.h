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

const char *cold_prefix(struct cold_keys keys);

/* The value of the key with this number: random letters, and a zero behind them. The caller frees
 * the value. */
char *cold_value(struct cold_keys keys, int number);

/* The next reply of a pipeline. The caller frees the reply. */
redisReply *cold_reply(redisContext *client);

/* Sets the keys until one gets an OOM error. Returns the number of keys before that one. Some later
 * keys of the same pipeline may have been set, too. */
int cold_try_fill(redisContext *client, struct cold_keys keys);

/* Sets all keys. */
void cold_fill(redisContext *client, struct cold_keys keys);

/* The reply is the value of the key with this number. */
void cold_expect_value(const redisReply *reply, struct cold_keys keys, int number);

/* Reads all keys, and returns how many exist. A wrong value fails the test. */
int cold_check(redisContext *client, struct cold_keys keys);

/* All keys exist, and have their values. */
void cold_expect(redisContext *client, struct cold_keys keys);

/* ---- memory and files ---- */

/* A size from /proc/PID/status, in bytes: "VmRSS" is the resident memory, "VmHWM" its peak, and
 * "RssAnon" its part without mapped files. With a sanitizer these sizes say little. */
long long cold_memory_bytes(const struct server *server, const char *name);

/* The paths of the files in the default cold-dir, the oldest first. The caller calls globfree(). */
glob_t cold_files(const struct server *server);

/* The size of these files together. */
long long cold_files_bytes(const struct server *server);

/* ---- the disk ---- */

/* The servers that start before cold_disk_end() get the returned disk. Works with sanitizers. */
struct cold_disk *cold_disk_begin(void);

void cold_disk_end(void);

/* Returns once at least so many calls are stalled. */
void cold_expect_stalled(const struct cold_disk_calls *calls, int count);

#endif
