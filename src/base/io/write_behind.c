#define _GNU_SOURCE 1

#include "base/io/write_behind.h"

#include "base/assertion.h"
#include "base/io/clock.h"
#include "base/io/disk_watch.h"

#include <errno.h>
#include <fcntl.h>

#define STEP_BYTES ((uint64_t)1024 * 1024)
/* Write-back that may be in flight. Writes of the WAL queue behind it. */
#define QUEUE_BYTES_MAX (16 * STEP_BYTES)
#define FAST_BYTES_PER_US 32
#define SHORT_SYNC_US 50000
#define RARE_SYNC_BYTES (4 * WRITE_BEHIND_SYNC_BYTES)

/* Frees the clean pages before END if the caller wants that. The next writes can reuse them. */
static void drop_cache(const struct write_behind *state, int fd, uint64_t end) {
    if (state->drops_cache) {
        disk_watch_begin(0);
        (void)posix_fadvise(fd, 0, (off_t)end, POSIX_FADV_DONTNEED);
        disk_watch_end();
    }
}

/* Starts the write-back up to END, and waits until the queue is within its limit. A wait consumes
 * the file's error, which no later sync would report, so that error is returned. */
static int write_back(struct write_behind *state, int fd, uint64_t end) {
    const int64_t began_us = clock_monotonic_us();
    const bool must_wait = end - state->synced_bytes > QUEUE_BYTES_MAX;
    int error = 0;
    disk_watch_begin(0);
    if (sync_file_range(fd, 0, (off_t)end, SYNC_FILE_RANGE_WRITE) != 0) {
        state->lacks_write_back = true; /* As in some sandboxes. A sync reports real errors. */
        state->interval_bytes = 0;
    } else if (must_wait && sync_file_range(fd, 0, (off_t)(end - QUEUE_BYTES_MAX),
                                            SYNC_FILE_RANGE_WAIT_BEFORE) != 0) {
        error = -errno;
    }
    disk_watch_end();
    state->waited_us += clock_monotonic_us() - began_us;
    state->started_bytes = end;
    if (must_wait && end % QUEUE_BYTES_MAX == 0) {
        drop_cache(state, fd, end - QUEUE_BYTES_MAX);
    }
    return error;
}

/* Syncs the file and schedules the next sync. Only a real disk is timed, so that simulations stay
 * deterministic. */
static int sync_file(struct write_behind *state, const struct disk *disk, struct disk_file *file,
                     uint64_t size_bytes) {
    const uint64_t unsynced = size_bytes - state->synced_bytes;
    state->synced_bytes = size_bytes;
    state->started_bytes = size_bytes;
    state->interval_bytes =
        size_bytes < WRITE_BEHIND_SYNC_BYTES ? size_bytes : WRITE_BEHIND_SYNC_BYTES;
    if (disk->descriptor == NULL) {
        return disk->sync(file);
    }
    const int64_t began_us = clock_monotonic_us();
    const int error = disk->sync(file);
    const int64_t sync_us = clock_monotonic_us() - began_us;
    state->is_fast = !state->lacks_write_back &&
                     (uint64_t)(state->waited_us + sync_us) * FAST_BYTES_PER_US <= unsynced;
    state->waited_us = 0;
    if (state->is_fast && sync_us < SHORT_SYNC_US) {
        state->interval_bytes = 2 * unsynced < RARE_SYNC_BYTES ? 2 * unsynced : RARE_SYNC_BYTES;
    }
    drop_cache(state, disk->descriptor(file), size_bytes);
    return error;
}

int write_behind_advance(struct write_behind *state, const struct disk *disk,
                         struct disk_file *file, uint64_t size_bytes) {
    ASSERT(size_bytes >= state->started_bytes);
    const uint64_t unsynced = size_bytes - state->synced_bytes;
    if (unsynced >= STEP_BYTES && unsynced >= state->interval_bytes) {
        return sync_file(state, disk, file, size_bytes);
    }
    /* A page that is only partly filled would be written twice. */
    const uint64_t end = size_bytes - size_bytes % STEP_BYTES;
    return state->is_fast && end > state->started_bytes
               ? write_back(state, disk->descriptor(file), end)
               : 0;
}
