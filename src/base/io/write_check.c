#include "base/io/write_check.h"

#include "base/io/disk.h"
#include "base/io/offload.h"
#include "base/memory.h"
#include "base/random.h"

#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/uio.h>

/* A full file system often has a few blocks left. */
#define CHECK_BYTES ((size_t)256 * 1024)

struct write_check {
    atomic_bool is_taken; /* a caller owns the offload */
    struct offload *offload;
    atomic_uint_least64_t started_count;
    atomic_uint_least64_t finished_count;
    atomic_int result; /* of the last finished check */
};

/* Writes and syncs a file, which loses its name first. Returns 0 or a negative errno. */
static int write_file(const struct disk *disk) {
    uint64_t suffix;
    char name[DISK_NAME_BYTES_MAX];
    random_seed_bytes(&suffix, sizeof(suffix));
    (void)snprintf(name, sizeof(name), "temp-write-check-%" PRIx64, suffix);
    int error = 0;
    struct disk_file *file = disk->open(disk->context, name, true, &error);
    if (file == NULL) {
        return error;
    }
    const struct iovec part = {.iov_base = memory_alloc_zeroed(CHECK_BYTES),
                               .iov_len = CHECK_BYTES};
    error = disk->remove(disk->context, name);
    error = error != 0 ? error : disk->write(file, &part, 1, 0);
    error = error != 0 ? error : disk->sync(file);
    memory_free(part.iov_base);
    disk->close(file);
    return error;
}

/* Runs one check on the helper thread. */
static void run(void *argument) {
    struct write_check *check = argument;
    struct disk disk;
    int error = disk_open(&disk, ".");
    if (error == 0) {
        error = write_file(&disk);
        disk_close(&disk);
    }
    atomic_store(&check->result, error);
    atomic_fetch_add(&check->finished_count, 1);
}

struct write_check *write_check_new(void) {
    struct write_check *check = memory_alloc_zeroed(sizeof(*check));
    check->offload = offload_new(THREAD_DISK_PROBE);
    return check;
}

void write_check_free(struct write_check *check) {
    offload_free(check->offload);
    memory_free(check);
}

uint64_t write_check_request(struct write_check *check) {
    return atomic_load(&check->started_count) + 1;
}

int write_check_poll(struct write_check *check, uint64_t ticket) {
    if (atomic_load(&check->finished_count) >= ticket) {
        return atomic_load(&check->result);
    }
    if (!atomic_exchange(&check->is_taken, true)) {
        if (atomic_load(&check->started_count) < ticket && offload_wait(check->offload, 0)) {
            atomic_fetch_add(&check->started_count, 1);
            offload_start(check->offload, run, check);
        }
        atomic_store(&check->is_taken, false);
    }
    return -EINPROGRESS;
}
