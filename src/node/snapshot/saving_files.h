/* Watches the snapshot and the WAL that the next startup needs, and replaces them if another
 * process deletes or alters them. The saving thread checks them once per second and before each
 * job.
 *
 * A deleted directory is created again. A directory that was moved, or replaced by one with files,
 * is only reported: the first still receives the writes, and the second may be another server's.
 */
#ifndef TARN_SAVING_SAVING_FILES_H
#define TARN_SAVING_SAVING_FILES_H

#include "node/snapshot/saving.h"

struct saving_losses {
    bool is_missing;   /* a startup would not find all data */
    uint64_t count;    /* of the times that this became true */
    bool is_unsavable; /* files are deleted, and their directory cannot be restored */
};

/* Returns the result of the latest check. Any thread; SAVING may be NULL. */
struct saving_losses saving_files_losses(struct saving *saving);
/* Before shutdown: checks again, and returns whether a final snapshot must replace deleted files.
 * Waits for at most a second. SAVING may be NULL. */
bool saving_files_need_snapshot(struct saving *saving);
/* Whether the node has a WAL on disk or save rules. Other nodes store data only when a command asks
 * for that. Any thread. */
[[nodiscard]] bool saving_files_are_expected(struct saving *saving);
/* Whether the node has save rules, but no WAL on disk. Any thread; SAVING may be NULL. */
bool saving_files_rely_on_snapshots(struct saving *saving);

#endif
