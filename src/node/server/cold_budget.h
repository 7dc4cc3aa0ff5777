/* Cold budget: how much of their file system the cold files may take.
 *
 * Each value on disk is also in the last snapshot and in the next one, and the log grows by the
 * size of the data between two snapshots. The budget leaves room for those of these three copies
 * that share the file system. The room that the copies take now counts as available, so the budget
 * does not change while snapshots come and go. The undo window counts as available, too, because
 * the window gives way. An RDB file counts like another program's file.
 *
 * Any thread.
 */
#ifndef TARN_SERVER_COLD_BUDGET_H
#define TARN_SERVER_COLD_BUDGET_H

#include "base/io/disk.h"

#include <stdint.h>

/* This part of the available room stays free. */
#define COLD_BUDGET_FREE_PART 10
/* The room for the log's reserve, tail and partly used segments: at most a quarter of all room. */
#define COLD_BUDGET_LOG_BYTES ((uint64_t)256 << 20)

/* The file system of cold-dir. */
struct cold_budget {
    uint64_t free_bytes;
    uint64_t cold_bytes;   /* of the cold files */
    uint64_t copies_bytes; /* of the snapshots and the log on this file system */
    bool has_snapshots;
    bool has_log;
};

struct cold_budget_paths {
    const char *cold;
    const char *home;
    const char *snapshot_name;
    char prefix[DISK_PREFIX_BYTES]; /* of the server's files in `home` */
};

/* Looks at the folders. False: a folder cannot be read now. */
bool cold_budget_measure(const struct cold_budget_paths *paths, struct cold_budget *budget);

/* The most bytes for cold files. The copies also have the `memory_bytes` of data in memory. */
uint64_t cold_budget_room(const struct cold_budget *budget, uint64_t memory_bytes);
/* The same without room for future copies. A start and a replica cannot refuse data, and would
 * otherwise keep the rest in memory. */
uint64_t cold_budget_room_max(const struct cold_budget *budget);

#endif
