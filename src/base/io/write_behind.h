/* Write-behind: moves a large new file to the disk while it is being written from front to back.
 *
 *  1. The file is synced every WRITE_BEHIND_SYNC_BYTES, so that no sync is long.
 *  2. The syncs start small and double. The disk watch thus knows the disk's speed before a large
 *     one, and does not take a slow disk for a hung one.
 *  3. On a fast disk, write-back starts between the syncs, so that the CPU and the disk work at the
 *     same time. A slow disk would gain little, and the disk watch must see its whole transfers.
 *  4. A sync leaves the CPU idle. While write-back keeps the syncs very short, they are rarer.
 *
 * A zeroed struct stands for an empty file. The caller owns the file, and syncs it at the end.
 * One thread at a time, which waits for the disk.
 */
#ifndef TARN_IO_WRITE_BEHIND_H
#define TARN_IO_WRITE_BEHIND_H

#include "base/io/disk.h"

#define WRITE_BEHIND_SYNC_BYTES ((uint64_t)32 * 1024 * 1024)

struct write_behind {
    bool drops_cache; /* set by the caller: written pages leave the page cache */
    bool is_fast;
    bool lacks_write_back;
    uint64_t interval_bytes; /* between two syncs */
    uint64_t started_bytes;
    uint64_t synced_bytes;
    int64_t waited_us; /* for the disk, since the last sync */
};

/* Call after each write, with the file's new size. Returns 0, or a negative errno. */
int write_behind_advance(struct write_behind *state, const struct disk *disk,
                         struct disk_file *file, uint64_t size_bytes);

#endif
