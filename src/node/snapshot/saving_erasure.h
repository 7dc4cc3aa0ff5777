/* Carries out erasure.h, and looks after the files that no snapshot replaces.
 *
 * A WAL that this process has switched off is deleted after the undo window. Other such files may
 * be the only copy of some data, so they are listed in INFO, and the operator deletes them.
 *
 * Functions run on the saving thread, unless they say otherwise.
 */
#ifndef TARN_SAVING_SAVING_ERASURE_H
#define TARN_SAVING_SAVING_ERASURE_H

#include "base/buffer.h"
#include "base/io/disk.h"
#include "node/snapshot/erasure.h"
#include "node/snapshot/rdb_known.h"

struct saving;

struct saving_erasure {
    /* With the mutex. */
    struct erasure state;
    uint64_t changes_at_begin;     /* of the latest snapshot */
    uint64_t rdb_changes_at_begin; /* of the latest one that gets an RDB file */
    bool is_rdb_at_home;           /* that file is the one that startup would find */
    bool has_ended_segment;        /* that snapshot began a new WAL segment */
    int64_t trims_until_ms;        /* trim every second until then */
    int64_t trimmed_ms;
    bool has_rdb;
    enum rdb_origin rdb_origin;
    struct buffer kept_names; /* separated by commas */
    bool has_save_rules;

    /* The thread's. */
    struct disk_name rdb_name; /* dbfilename at startup */
    struct disk_name aof_name; /* appendfilename */
    int64_t looked_ms;
    int64_t old_log_ms; /* when this process put its WAL away, or 0 */
};

/* Finds out which files are stale. Before the thread starts. */
void saving_erasure_load(struct saving *saving);
/* By worker 0, with the mutex: returns the job that is due, or SAVING_JOBS. */
[[nodiscard]] enum saving_job saving_erasure_cron(struct saving *saving, int64_t now_ms);
/* Under the stop that begins a snapshot. */
void saving_erasure_begin(struct saving *saving);
/* With the mutex: follows an action that has succeeded. */
void saving_erasure_follow(struct saving *saving, const struct saving_action *action);
/* With the mutex, on any thread: the RDB file has been replaced. */
void saving_erasure_follow_rdb(struct saving *saving);
/* Between jobs: deletes a former WAL whose time has come, and lists the files that stay. */
void saving_erasure_look(struct saving *saving);
/* Appends the INFO field. Any thread; `saving` may be NULL. */
void saving_erasure_append_info(struct saving *saving, struct buffer *info);

#endif
