/* Write-behind: moves a large new file to the disk while it is being written from front to back.
 *
 *  1. The file is synced every WRITE_BEHIND_SYNC_BYTES, so that no sync is long.
 *  2. The syncs start small and double. The disk watch thus knows the disk's speed before a large
 *     one, and does not take a slow disk for a hung one.
 *  3. A helper thread runs the syncs of full size, so that the CPU and the disk work at the same
 *     time. The writer is at most one sync ahead. Simulated disks are synced by the caller.
 *
 * A zeroed struct stands for an empty file. The struct must not move until write_behind_finish().
 * The caller owns the file, and syncs it at the end. One thread at a time, which waits for the
 * disk.
 */
#ifndef TARN_IO_WRITE_BEHIND_H
#define TARN_IO_WRITE_BEHIND_H

#include "base/io/disk.h"

#define WRITE_BEHIND_SYNC_BYTES ((uint64_t)16 * 1024 * 1024)

struct write_behind {
    bool drops_cache; /* set by the caller: synced pages leave the page cache */
    struct offload *helper;

    /* The current or last sync. */
    const struct disk *disk;
    struct disk_file *file;
    uint64_t size_bytes;
    int error;
};

/* Call after each write, with the file's new size. Returns 0, or a negative errno. */
int write_behind_advance(struct write_behind *state, const struct disk *disk,
                         struct disk_file *file, uint64_t size_bytes);

/* Waits for the current sync, and ends the helper thread. Call it before the file's last sync and
 * before closing it. Returns 0, or a negative errno that no later sync would report. */
int write_behind_finish(struct write_behind *state);

#endif
