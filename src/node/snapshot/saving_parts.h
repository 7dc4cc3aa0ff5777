/* The parts of saving: what saving.c (jobs, rules, figures), saving_log.c (the log, on and off),
 * saving_disk.c (what all of it takes on disk), saving_reserve.c (a full disk), saving_absent.c
 * (for whom the log is kept), saving_follow.c (a replica's log), saving_snapshot.c (one snapshot),
 * saving_spool.c (its tail), saving_rdb.c (its RDB file) and saving_undo.c (the undo window) have
 * in common. For these only.
 *
 * Functions run on the saving thread, unless they say otherwise.
 */
#ifndef TARN_SAVING_SAVING_PARTS_H
#define TARN_SAVING_SAVING_PARTS_H

#include "base/io/file_stamp.h"
#include "base/io/mutex.h"
#include "base/io/thread.h"
#include "core/oplog/gap.h"
#include "core/oplog/retention.h"
#include "core/replication/rescue.h"
#include "core/snapshot/snapshot_store.h"
#include "core/undo/bases.h"
#include "node/snapshot/saving.h"
#include "node/snapshot/saving_backup.h"
#include "node/snapshot/saving_clock.h"
#include "node/snapshot/saving_erasure.h"
#include "node/worker/slots/cutting.h"
#include "node/worker/slots/pacer.h"

/* saving_disk.c: bytes on disk. Numbers with the mutex, or read by the saving thread where it alone
 * writes them. */
struct saving_disk {
    uint64_t max;            /* log-size-max in bytes, or SAVING_DISK_NO_MAX */
    uint64_t divergence_max; /* 0: none */
    uint64_t log_bytes;      /* of the log that is on, with the last cron */
    uint64_t old_bytes;      /* the saving thread's, as the next ones */
    uint64_t divergence_bytes;
    uint64_t kept_bytes;        /* of the snapshots in BASES_FOLDER */
    uint64_t file_system_bytes; /* what `dir` is on, as a whole */
    uint64_t room_bytes;     /* at the last look: its free room, and all that log-size-max counts */
    uint64_t fitted_max;     /* for which segments have their size */
    uint64_t reserve_bytes;  /* set aside on the log's disk; 0: none */
    uint64_t reserve_needed; /* the most that the data has called for, before the limits */
    uint64_t reserve_reached; /* the most of that which the disk has provided */
    bool is_compressed;       /* snapshots are, by rdbcompression */
    bool is_full;             /* the log's disk: the reserve is not whole */
    bool is_used_up;          /* nor is there more for deletions in it */
    bool is_half_used;        /* a replica leaves the rest, in case it is promoted */
    bool was_replica;         /* at the last cron */
    uint32_t min_replicas;    /* that writes need, by write-quorum or min-replicas-to-write */
    bool is_short;            /* writes are refused, as of the last cron */
    bool is_told;             /* a line in the log says that there is no room */
    uint64_t short_end;       /* at log-size-max: up to where deletions go on in the log */
    int64_t looked_ms;        /* when the saving thread was asked to look */
};

/* saving_rdb.c: the saving thread's, but for what its own thread reads while it runs. */
struct saving_rdb {
    struct thread thread;
    bool has_thread; /* to be joined */
    atomic_bool gives_up;
    struct saving_rdb_terms terms;  /* as the options said when the image was begun */
    char name[DISK_NAME_BYTES_MAX]; /* likewise */
    struct disk folder;             /* likewise */
    bool has_folder;
    char *dir;                          /* its path */
    uint64_t free_bytes_min;            /* that the file leaves on the disk, for the log */
    char snapshot[DISK_NAME_BYTES_MAX]; /* that it is made of */
    uint64_t changes_at_begin;
};

/* saving_undo.c */
struct saving_undo {
    /* With the mutex. */
    struct saving_undo_figures figures;
    bool has_log;     /* a kept one is open: home, log, log_folder and start_name do not change */
    int64_t began_ms; /* past_files.started_ms */
    uint32_t readers; /* of the past, that hold the files */
    bool is_due;      /* to be fitted, even while a snapshot is taken */
    bool is_fitting;
    bool must_go;     /* all of it: a file lacks room */
    int64_t asked_ms; /* when the cron asked for a fitting */

    /* The thread's. */
    struct bases bases;
    int64_t read_ms; /* when these were listed */
    struct former_logs former;
    int64_t former_ms; /* boot clock: when the newest former log was made or first seen, or 0 */
    int64_t recorded_window_s; /* in the file of window_status.h, or -1 */
    int64_t recorded_ms;       /* boot clock: when that file was last read or written */
    int64_t told_short_ms;
    bool has_told_short;
    bool has_told_read;
    bool has_told_clean;
    bool has_told_keep; /* of the thread that writes a snapshot */
};

/* In saving_spool.needed_from: a snapshot is choosing its start, so nothing may be trimmed. */
#define SAVING_SPOOL_UNDECIDED (RETENTION_NOBODY - 1)

/* saving_spool.c */
struct saving_spool {
    /* With the mutex. */
    bool is_on;    /* the saving thread extends the spool */
    bool is_busy;  /* it does so now */
    bool is_paced; /* writes wait for the spool, also while the snapshot's thread completes it */
    struct retention_pace pace;
    /* For the saving thread while is_busy, and otherwise for the snapshot's thread. */
    struct snapshot_spool content;
    /* The running snapshot needs the WAL from here on, or RETENTION_NOBODY. Any thread reads it. */
    atomic_uint_least64_t needed_from;
    atomic_uint_least64_t chunk_count; /* ever written to a spool */
};

/* saving_files.c */
struct saving_files {
    atomic_bool has_save_rules; /* the replicator reads it in every step */
    /* With the mutex. */
    uint64_t requested; /* number of the latest check that was requested */
    uint64_t completed;
    int64_t requested_ms;
    /* Written by the saving thread, with the mutex. */
    bool needs_snapshot;
    int error; /* why a directory cannot be restored, or 0 */
    uint64_t losses;
    /* The thread's. */
    bool has_snapshot;       /* start_name should exist */
    bool saves_elsewhere;    /* dir or dbfilename was changed, so only a WAL needs start_name */
    struct file_stamp stamp; /* of start_name */
    bool is_saving;          /* so another thread may replace that file at any time */
    struct oplog_gap gap;    /* as of the latest check */
};

/* saving_rescue.c */
struct saving_rescue {
    /* With the mutex. */
    struct rescue state;
    uint32_t file_count;
    uint64_t deleted_count;
    char *dir;
    struct buffer names; /* of the files, separated by commas */
    /* The thread's. */
    bool has_data;
    bool lacked_space;              /* in the last attempt */
    char name[DISK_NAME_BYTES_MAX]; /* of the last attempt */
};

struct saving {
    struct server *server;
    struct saving_links links;
    struct thread thread;
    struct mutex mutex;
    pthread_cond_t changed;

    /* With the mutex. */
    struct saving_step step;    /* last_end and failed_bytes are read by the thread, too */
    int64_t last_saved_s;       /* the wall clock */
    uint64_t changes_base;      /* the node's changes when the snapshot of last_saved_s began */
    uint64_t cold_changes_base; /* cold_figures.changes when the last snapshot for a start began */
    uint64_t early_buckets;
    uint64_t writes_held;
    uint64_t keys_total;
    uint64_t captured_job; /* the number of the last job that has captured all its keys */
    bool has_advised;      /* the server's log has named cheaper save rules */
    struct saving_disk disk;
    struct saving_backup backup;
    struct saving_clock clock;
    struct saving_erasure erasure;
    struct saving_change *change; /* of the log, to be carried out; or NULL */

    atomic_bool has_sync_marker; /* see saving_note_sync_marker() */
    struct mutex marker_mutex;   /* orders the marker's removal and its creation for a new load */

    /* Only the saving thread uses the following fields, except that saving_create_sync_marker()
     * reads `home` with marker_mutex held. */
    struct disk home; /* start_dir, wherever it is now: of the log that is kept, and beside it */
    struct directory_claim *claim; /* on the names in `home` */
    struct disk place;             /* of the snapshot under way, and of its log */
    bool has_place;
    enum saving_job job; /* for which the snapshot is taken */
    struct oplog *log;
    struct disk *log_folder; /* the log's, while it is open */
    enum saving_log_kind log_kind;
    struct buffer absent_record; /* what the file of absent_file.h holds, if it is recorded */
    bool absent_is_recorded;
    int64_t halved_ms; /* when a part of the reserve was given up */
    uint64_t changes_at_begin;
    struct history history; /* where the log stands, or would go on from */
    uint64_t end;
    unsigned char node_id[OPLOG_NODE_ID_BYTES];
    struct cutting *cutting;
    struct pacer_account account;   /* of the thread that writes the snapshot */
    struct history begin_history;   /* of the log when the image was begun */
    uint64_t begin;                 /* where the log stood when the image was begun */
    char name[DISK_NAME_BYTES_MAX]; /* of the file, as the options said then */
    char *dir;                      /* likewise */
    bool is_elsewhere;              /* `place` is not dir any more */
    uint64_t new_end;               /* the moment of the snapshot */
    /* Where the next start looks for a snapshot: only one that stands there lets the log go. */
    char start_name[DISK_NAME_BYTES_MAX];
    char *start_dir;
    struct buffer sizes; /* of databases: snapshot_sizes.h */
    bool is_direct;      /* the snapshot bypasses the page cache */
    bool is_compressed;
    bool new_is_for_start; /* under the name that a start looks for: else it is a copy */
    uint64_t new_raw_bytes;
    uint64_t new_file_bytes;
    struct saving_spool spool;
    struct saving_rdb rdb;
    struct saving_undo undo;
    struct saving_files files;
    struct saving_rescue rescue;
};

static inline const struct server_options *saving_options(const struct saving *saving) {
    return &saving->server->options->server;
}

/* Whether the WAL is open and durable, not in memory or only for the duration of a snapshot. */
static inline bool saving_has_wal(const struct saving *saving) {
    return saving->log != NULL && saving->log_kind == SAVING_LOG_KEPT;
}

/* Whether the job writes to the directory of the WAL, even if `dir` has changed. */
static inline bool saving_uses_start_dir(enum saving_job job) {
    return job == SAVING_REWRITE || job == SAVING_RESCUE;
}

/* Effects so far, over all workers. Under a stop. */
uint64_t saving_changes(const struct node *node);
/* The same as the workers last published it. Any thread. */
uint64_t saving_changes_seen(const struct node *node);

/* With the mutex: whether it is too early for another snapshot by itself. The next one may fail as
 * the last one did; where that lacked room, it is tried as soon as there is less data. */
bool saving_rests(const struct saving *saving, int64_t now_ms);

/* The snapshot under way is of no use any more. Any thread. */
bool saving_gives_up(struct saving *saving);

/* ---- saving_log.c: false, and the report says why ---- */

/* A new log, OF_SNAPSHOT or MEMORY, takes the place of the one that is on, if one is: in one stop,
 * so that none misses a change of the other. The old one is closed; *closing, if it is not NULL, is
 * what that answers. */
bool saving_log_begin(struct saving *saving, enum saving_log_kind kind, int *closing,
                      struct buffer *report);
/* The log goes off. next: SAVING_LOG_MEMORY, where it goes on for replicas, or SAVING_LOG_NONE. 0,
 * or a negative errno: what was appended is not all on disk. */
int saving_log_end(struct saving *saving, enum saving_log_kind next);
/* Claims names for a WAL in `home`, unless the server has done so. */
bool saving_log_claim_home(struct saving *saving, struct buffer *report);
/* The temporary log becomes the log. *leaves: saving_outcome.leaves_log. */
bool saving_log_keep(struct saving *saving, bool *leaves, struct buffer *report);
/* Closes it when nobody appends any more. */
int saving_log_close(struct saving *saving);
/* Deletes the part of a kept log that nobody needs. */
void saving_log_trim(struct saving *saving);

/* Bytes of a segment. */
uint64_t saving_log_segment_bytes(struct saving *saving, enum saving_log_kind kind);

/* ---- saving_absent.c: for which replicas the log is kept, over restarts ---- */

/* Expects those that the log's folder names. Before the thread starts. */
void saving_absent_recall(struct saving *saving);
/* Names those that are expected now in the log's folder. */
void saving_absent_record(struct saving *saving);

/* ---- saving_disk.c ---- */

/* Before the thread starts. */
void saving_disk_begin(struct saving *saving);
/* By worker 0, with the mutex: from which position of the log on writes are refused. */
void saving_disk_cron(struct saving *saving, int64_t now_ms);
/* With the mutex: what counts for log-size-max. */
uint64_t saving_disk_used(const struct saving *saving);
/* With the mutex: of that, what is not in the log's folder. */
uint64_t saving_disk_beside_log(const struct saving_disk *disk);
/* With the mutex: from so many used bytes on the undo window gives way. */
uint64_t saving_disk_half(const struct saving_disk *disk);
/* With the mutex: the bytes of an option that may be a percentage, or SAVING_DISK_NO_MAX. */
uint64_t saving_disk_limit(const struct saving_disk *disk, int64_t size);
/* True: the disk has no room for the log. Of its errors, only this one is told here: is_told. */
bool saving_log_lacks_room(const struct node *node);
/* With the mutex: whether writes are refused for want of room has changed. */
void saving_shortage_tell(const struct saving *saving);
/* With the mutex: whether a snapshot is wanted, for a log that has grown by so much since the last
 * one. */
bool saving_disk_asks(const struct saving *saving, uint64_t grown, int64_t now_ms);
/* With the mutex: by how many bytes the log can grow before it reaches half of log-size-max, or
 * takes the room of the next snapshot and its RDB file. The undo window counts as free room. */
uint64_t saving_disk_spare(const struct saving *saving);
/* As saving_segment_bytes(), by what the options said with the last cron. Any thread. */
uint64_t saving_disk_segment_bytes(struct saving *saving);
/* What is kept for others gives way. */
bool saving_disk_is_short(struct saving *saving);
/* The most WAL that is retained for the sites. That much causes neither snapshots nor the deletion
 * of other files, and leaves free disk space for the next snapshot. */
uint64_t saving_disk_site_bytes(struct saving *saving, bool is_short);
/* Returns the oldest WAL offset that is retained for connected replicas and slot migrations, given
 * the WAL's end. A slow receiver must not use up the space for writes, unless they need it
 * anyway. */
uint64_t saving_disk_connected_min(struct saving *saving, uint64_t end);
/* Looks at what takes room, and removes what may go. */
void saving_disk_fit(struct saving *saving);

/* ---- saving_reserve.c ---- */

/* Gives a part of the reserve up if the log lacks room; makes it whole if there is enough. */
void saving_reserve_fit(struct saving *saving);
/* The size up to which the reserve grows with the data. */
uint64_t saving_reserve_whole(struct saving *saving);
/* Whether the data has outgrown the reserve, so that saving_reserve_fit() is due. By worker 0, with
 * the mutex. */
bool saving_reserve_is_outgrown(const struct saving *saving, const struct oplog *log);
/* At shutdown: releases the part of the reserve that the next startup cannot need. */
void saving_reserve_shrink(struct saving *saving);
/* Without it, as the log's folder is put away. */
void saving_reserve_drop(struct saving *saving);
/* Before a snapshot: if the last one lacked room, and there is little data now, it gets the
 * reserve, until saving_reserve_fit(). */
void saving_reserve_lend(struct saving *saving);

/* ---- saving_undo.c ---- */

/* At startup, after saving_undo_follow(): gives the files the ages that they had before. */
void saving_undo_recall(struct saving *saving);
/* After the thread has ended: admits no more readers, and records the ages for the next startup. */
void saving_undo_end(struct saving *saving);
/* Before the kept log may be closed: no new reader gets the files. */
void saving_undo_pause(struct saving *saving);
/* After the kept log was opened, changed or closed, and after a snapshot: lists the bases anew,
 * removes kept snapshots that are none, and lets readers come if the log is open. */
void saving_undo_follow(struct saving *saving);
/* Keeps the last snapshot, which a new one is about to replace. By the thread that writes that. */
void saving_undo_keep(struct saving *saving);
/* Keeps the closed log and its snapshots as a former log, because the node leaves their shard. */
void saving_undo_keep_former(struct saving *saving);
/* Returns the end of the newest snapshot that the window has passed, or 0. */
uint64_t saving_undo_passed(struct saving *saving);
/* Removes the snapshots and the log that neither the window nor others need. `needed`: others need
 * the log from there on. A kept log is open. */
void saving_undo_trim(struct saving *saving, const struct retention *retention, uint64_t needed);
/* On a worker or under a stop, with the mutex: takes the options. */
void saving_undo_configure(struct saving *saving);
/* By worker 0, with the mutex: does that, and asks for a trim when one is due. */
void saving_undo_cron(struct saving *saving, struct oplog *log, int64_t now_ms);
/* Whether the window takes room that a file in this folder could have. Any thread. */
bool saving_undo_takes_room(struct saving *saving, const char *dir);
/* Asks for a trim that removes all of the window; and whether that is still to come. Any thread. */
void saving_undo_give_way(struct saving *saving);
bool saving_undo_is_giving_way(struct saving *saving);

/* ---- saving_files.c ---- */

/* Looks for deleted files, restores directories, and moves the WAL to a file that exists. */
void saving_files_check(struct saving *saving);
/* With the mutex, which it releases meanwhile: runs a requested check. False: none is due. */
bool saving_files_step(struct saving *saving);
/* Notes whether there is a snapshot, after the node itself may have removed or replaced it. */
void saving_files_follow(struct saving *saving);
/* Accepts a new file under start_name. A snapshot can fail after it has got that name. */
void saving_files_accept_new(struct saving *saving);
/* Ends a loss after a successful snapshot. COVERED is the gap from before that snapshot. */
void saving_files_saved(struct saving *saving, const struct oplog_gap *covered);
/* By worker 0, with the mutex: requests the periodic check. Returns whether a snapshot is due. */
bool saving_files_cron(struct saving *saving, int64_t now_ms);

/* ---- saving_follow.c ---- */

/* As a replica's primary wants it. *base_end: where the snapshot ends from which the log goes on.
 * False: change->report says why. */
bool saving_change_log(struct saving *saving, struct saving_change *change, uint64_t *base_end);

/* ---- saving_rewind.c: the log is closed ---- */

/* Before the truncation: restores a snapshot from before the fork. Returns false if a rewind is
 * impossible, and logs why. */
bool saving_rewind_prepare(struct saving *saving, struct saving_change *change);
/* After the truncation: rebuilds the touched slots. They stay touched if that fails. */
void saving_rewind(struct saving *saving, struct saving_change *change);

/* ---- saving_rescue.c ---- */

/* Begins a SAVING_RESCUE. Returns false if the node is empty, and needs no file. */
bool saving_rescue_prepare(struct saving *saving);
/* Before the snapshot: deletes earlier files if they take too much disk space. */
void saving_rescue_prune(struct saving *saving);
/* Names the file. The workers must be stopped. */
void saving_rescue_set_name(struct saving *saving);
/* Logs where the finished file is. */
void saving_rescue_announce(struct saving *saving);
/* Counts the files for INFO. */
void saving_rescue_list(struct saving *saving);

/* ---- saving_snapshot.c ---- */

/* Takes a snapshot; a log is open. 0, or a negative errno. */
int saving_write_snapshot(struct saving *saving, struct buffer *report);

/* ---- saving_rdb.c ---- */

/* For the snapshot that begins: reads what the options say. Under a stop, after
 * saving_rdb_give_up(). */
void saving_rdb_prepare(struct saving *saving);
/* The snapshot is in place: begins its RDB file. */
void saving_rdb_begin(struct saving *saving);
/* Nobody needs the one that is prepared or being made, if there is one. */
void saving_rdb_give_up(struct saving *saving);
/* saving.c: all jobs that wait for it have ended. By any thread. */
void saving_rdb_done(struct saving *saving, bool is_done);

/* ---- saving_spool.c: on the snapshot's thread, unless noted ---- */

/* Starts to spool the WAL from saving.begin on, if that WAL is in memory. Under a stop. */
void saving_spool_begin(struct saving *saving);
/* Spools recent writes on the saving thread, and releases the mutex meanwhile. Returns false if
 * nothing was due. */
bool saving_spool_step(struct saving *saving);
/* Returns -ENOMEM with a report if the WAL of the tail was trimmed for lack of memory, else 0. */
int saving_spool_error(const struct saving *saving, struct buffer *report);
/* Ends the steps, and waits for a running one. This must precede the choice of the tail's end. */
void saving_spool_stop(struct saving *saving);
/* Writes the whole tail, spooled or not, and ends the spool. Returns 0 or a negative errno. */
int saving_spool_write_tail(struct saving *saving, struct snapshot_writer *writer, uint64_t end,
                            struct buffer *report);
/* Releases the file and the WAL. It may be called again. */
void saving_spool_end(struct saving *saving);

#endif
