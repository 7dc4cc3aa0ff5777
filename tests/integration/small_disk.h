/* A small disk for one server of an integration test, in which others write, too: a file system in
 * memory, which is the test's alone. A server with DISK_DIRECT among its options gets ext4 in a
 * file instead, where the machine allows that, because its log needs direct writes.
 *
 *     struct disk_place place;
 *     if (!server_start_on(&server, &place, "--workers 1")) {
 *         return;
 *     }
 *     fill_disk(&place, "others");
 *     ...
 *     place_remove(&place, &server);
 *
 * The first include of a program: unshare() needs _GNU_SOURCE.
 */
#ifndef TARN_TESTS_INTEGRATION_SMALL_DISK_H
#define TARN_TESTS_INTEGRATION_SMALL_DISK_H

#define _GNU_SOURCE
#include "tests/integration/server.h"

#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>

#define DISK_BYTES ((size_t)64 << 20)
#define BLOCK_BYTES ((size_t)64 << 10)
#define DISK_DIRECT "--log-direct yes"

/* The data's folder, on a disk of its own, in which others write, too. */
struct disk_place {
    char path[UNIT_FOLDER_BYTES + 8];
    char option[UNIT_FOLDER_BYTES + 16];
};

void place_size(const struct disk_place *place, unsigned long flags, size_t bytes);

/* False: this machine does not let the test have a disk. */
bool place_make(struct disk_place *place, const struct server *server, bool wants_ext4);

void place_remove(const struct disk_place *place, struct server *server);

/* Others take all the room that there is. */
void fill_disk(const struct disk_place *place, const char *name);

/* False: this machine does not let the test have a disk. */
bool server_start_on(struct server *server, struct disk_place *place, const char *options);

/* Keys 0, 1, ... until no more are taken. */
void write_until_refused(redisContext *client);

#endif
