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
    atomic_bool is_taken; /* a caller owns the next two fields */
    struct offload *offload;
    uint64_t id;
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

int write_check_run(struct write_check *check, struct write_check_request request) {
    if (atomic_exchange(&check->is_taken, true)) {
        return atomic_load(&check->result);
    }
    if ((request.id == 0 || request.id != check->id) && offload_wait(check->offload, 0)) {
        check->id = request.id;
        offload_start(check->offload, run, check);
    }
    const int result =
        offload_wait(check->offload, request.wait_ms) ? atomic_load(&check->result) : -EINPROGRESS;
    atomic_store(&check->is_taken, false);
    return result;
}
