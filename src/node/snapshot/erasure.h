/* Erasure: when a snapshot is taken so that deleted values can leave the disk. Pure.
 *
 * Any change may delete a value. The value stays in the files until a later snapshot is as old as
 * the undo window, because undo_window.h then gives up everything before that snapshot.
 *
 *   change ---- delay ----> snapshot, new WAL segment ---- window ----> older files are deleted
 *
 * 1. Only a change makes files stale, so an idle server takes one snapshot and no more.
 * 2. The delay is a quarter of the window. It grows with the data, up to the window or an hour, so
 *    that a large data set is not rewritten more often than by the default save rule.
 * 3. A snapshot that is taken for another reason serves as well once half of the delay has passed.
 *    Earlier ones do not end the WAL segment, so frequent saves do not fragment the WAL.
 * 4. The RDB file is no part of the window. It is replaced when the window has passed the change.
 */
#ifndef TARN_SAVING_ERASURE_H
#define TARN_SAVING_ERASURE_H

#include "node/snapshot/saving_step.h"

constexpr int64_t ERASURE_DELAY_MS_MIN = 5000;
/* The delay is at least the time that writing the data would take at this rate. */
constexpr uint64_t ERASURE_BYTES_PER_MS = 4096;

/* Files that one kind of snapshot replaces. All zero: they are current. */
struct erasure_files {
    uint64_t changes; /* of the node, when the last such snapshot began */
    bool is_stale;
    int64_t stale_ms; /* since when; negative if that was before the machine booted */
    int64_t asked_ms; /* when a snapshot was last requested for them, or 0 */
};

struct erasure {
    struct erasure_files wal; /* with its snapshots */
    struct erasure_files rdb; /* without a WAL, also the snapshot */
};

struct erasure_facts {
    int64_t now_ms; /* the boot clock */
    int64_t window_ms;
    uint64_t data_bytes;
    bool loses_retention; /* undo-window-size cannot hold the snapshot that would be replaced */
    bool may_rewrite;     /* the node has a WAL, and automatic snapshots are enabled */
    bool may_save;        /* there is an RDB file to replace */
};

/* Returns the window, but at least the shortest delay. */
[[nodiscard]] int64_t erasure_lifetime_ms(int64_t window_ms);
/* Returns the delay of rule 2. */
[[nodiscard]] int64_t erasure_delay_ms(const struct erasure_facts *facts);
/* Returns the delay for files that are no part of the window: the RDB file, and tiered storage. */
[[nodiscard]] int64_t erasure_rewrite_delay_ms(const struct erasure_facts *facts);

/* Marks the files as stale, unless they are already. */
void erasure_mark_stale(struct erasure_files *files, int64_t now_ms);
/* Records a snapshot that began after this number of changes. */
void erasure_mark_current(struct erasure_files *files, uint64_t changes);
/* Takes the node's number of changes, which may lag behind that of the last snapshot. */
void erasure_count(struct erasure *erasure, uint64_t changes, int64_t now_ms);

/* Whether a snapshot that begins now must end the WAL segment, and then counts for erasure.wal. */
[[nodiscard]] bool erasure_ends_segment(const struct erasure *erasure,
                                        const struct erasure_facts *facts);
/* Returns the job that is due, or SAVING_JOBS. A job that fails is repeated after the delay. */
[[nodiscard]] enum saving_job erasure_request(struct erasure *erasure,
                                              const struct erasure_facts *facts);

#endif
