/* Saving: the thread that takes snapshots, and switches the log on and off. One job at a time, in
 * the order asked for.
 *
 *   begin (under a stop) -> workers cut, this thread writes the chunks -> the log's tail -> end,
 *   sync, rename -> the log's old segments go
 *
 * A SAVING_SNAPSHOT ends when the RDB file that dbfilename names is in place, too. Another thread
 * makes that of the snapshot (saving_rdb.c), so other jobs may run and end before.
 *
 * A snapshot needs a log while it is taken: when there is none, one of its own in
 * SAVING_LOG_TEMPORARY, which is removed behind it. Switching appendonly on is the same with the
 * log kept: it becomes SAVING_LOG once the snapshot that it goes on from is durable.
 *
 * Replicas need a log, too: without appendonly one in memory, for as long as they want it. The
 * replicator is told of each log before it is closed and once it is open.
 *
 * Thread: the functions may be called by any, but for saving_new() and saving_free(), the main
 * thread's.
 */
#ifndef TARN_SAVING_SAVING_H
#define TARN_SAVING_SAVING_H

#include "base/io/mutex.h"
#include "core/oplog/oplog.h"
#include "core/undo/past_files.h"
#include "node/config/data_folder.h"
#include "node/config/parts.h"
#include "node/snapshot/directory_claim.h"
#include "node/snapshot/former_logs.h"
#include "node/snapshot/saving_step.h"

#define SAVING_RESERVE "reserve" /* in SAVING_LOG: see saving_reserve.c */

#define SAVING_DISK_NO_MAX UINT64_MAX

struct saving;
struct saving_change;

/* The log that is on, as the node's links to others read it. */
struct served_log {
    struct oplog *log; /* NULL: none is on */
    const struct disk *folder;
    bool is_memory;
};

/* The node's links to others, as far as saving needs them. */
struct saving_links {
    void *context;
    /* Locks out the link to the primary, which appends to node_state.log. That field changes only
     * under this lock. */
    void (*lock)(void *context);
    void (*unlock)(void *context);
    /* All of the data is here: it may be saved. */
    bool (*is_whole)(void *context);
    /* From now on this log is on. What was on before is not used any more when this returns. */
    void (*set_log)(void *context, const struct served_log *log);
    /* Wakes the replicator's thread, without blocking. Called when a full WAL accepts writes again,
     * and when a job ends. */
    void (*wake)(void *context);
    /* The log has been changed as saving_request_change() asked. */
    void (*log_changed)(void *context);
};

/* Where the node's history stands before the log is opened: what was recovered. */
struct saving_plan {
    struct server *server;
    struct saving_links links;
    struct disk home;              /* `dir`, owned from here on */
    struct directory_claim *claim; /* on the names in `home`; borrowed */
    struct oplog *log;             /* open, or NULL: appendonly is off */
    struct disk *log_folder;       /* its folder, or NULL; owned from here on */
    bool log_is_memory;            /* it is on no disk: for others, without appendonly */
    struct history history; /* the log's, or the recovered one, which a log would go on from */
    uint64_t end;           /* position where it stands */
    uint64_t base_end;      /* the log up to here is in it */
    uint64_t raw_bytes;     /* of the data in it, not compressed */
    unsigned char node_id[OPLOG_NODE_ID_BYTES];
};

struct saving *saving_new(const struct saving_plan *plan);
/* Breaks off the snapshot under way, drops what waits, and ends the thread: while the workers still
 * run. Nothing may be asked for afterwards. */
void saving_end(struct saving *saving);
/* After saving_end(): closes the log. 0, or a negative errno: what was
 * appended is not all on disk. The workers have ended. */
int saving_free(struct saving *saving);

/* Asks for a job, behind those that were asked for before. Answers its number. */
uint64_t saving_request(struct saving *saving, enum saving_job job);
bool saving_is_done(struct saving *saving, uint64_t number, bool *has_failed);
/* Whether a job that has failed did so for lack of disk space. */
bool saving_has_lacked_space(struct saving *saving, uint64_t number);
/* A SAVING_SNAPSHOT runs, is about to, or its RDB file is being made. */
bool saving_is_saving(struct saving *saving);
/* The last SAVING_SNAPSHOT failed, but for its RDB file alone. */
bool saving_lacks_only_rdb(struct saving *saving);
/* A job runs, or waits. */
bool saving_is_running(struct saving *saving);
/* The job that runs, or is about to; SAVING_JOBS: there is none. */
enum saving_job saving_running_job(struct saving *saving);
/* Wall clock seconds: of the last good SAVING_SNAPSHOT, or the start. */
int64_t saving_last_saved_s(struct saving *saving); /* NULL: 0 */
/* Where the next start finds what the log goes on from, and the log. */
struct saving_start {
    const struct disk *log; /* NULL: none is on */
    const char *dir;
    const char *name; /* the snapshot's, which may not be there */
};
/* Under a stop, while no job runs; good for as long. */
void saving_start_read(struct saving *saving, struct saving_start *start);
/* For node->save_after_flush. */
struct blocked *saving_save_after_flush(struct connection *connection);
/* Replicas want a log, or do not any more. Any thread, does not wait. */
void saving_want_log(struct saving *saving, bool is_wanted);
/* The log may be trimmed further. Any thread, does not wait. */
void saving_want_trim(struct saving *saving);
/* Trims the served log, which is in memory. The replicator does this itself, because the saving
 * thread can be busy or wait for a disk. */
void saving_trim_memory_log(struct saving *saving, struct oplog *log);
/* During a snapshot, makes writes to the log in memory wait while the spool is behind, unless the
 * disk is hung. The replicator calls this at each step, because the saving thread may hang. */
void saving_spool_pace(struct saving *saving, struct oplog *log);
/* The snapshot under way is of no use any more: it fails. Any thread, does not wait. */
void saving_give_up(struct saving *saving);
/* Whether the job that turns the WAL on has begun and not yet ended. Any thread, does not wait. */
bool saving_is_turning_log_on(struct saving *saving);
/* Creates the sync marker for a load from Redis, which the WAL records as ordinary writes. No
 * snapshot removes the marker until saving_note_sync_marker() is called. Call saving_give_up()
 * before that, so that an earlier snapshot does not. Blocks; returns 0 or a negative errno. */
int saving_create_sync_marker(struct saving *saving);
/* Writes the WAL offset at which that load has ended to the marker. Blocks. After a failure, the
 * marker still stands for incomplete data. */
void saving_end_sync_marker(struct saving *saving, uint64_t end);
/* Records that a node outside a cluster has a sync marker. A snapshot removes it as soon as the
 * data is complete. Any thread, does not wait. */
void saving_note_sync_marker(struct saving *saving);
/* A replica's log is changed, before any job that waits; then replica_log_changed(). Any thread,
 * does not wait. */
void saving_request_change(struct saving *saving, struct saving_change *change);
/* Begins what save rules, the log's growth and its maximum ask for. By worker 0, each
 * HOUSEKEEPING_PERIOD_MS. */
void saving_cron(struct saving *saving);

/* For node->describe_shortage. */
void saving_describe_shortage(struct node *node, struct buffer *text);
/* Releases the WAL's reserve if the disk is too full for startup. PATH leads to the WAL
 * directory. */
void saving_reserve_make_way(const struct disk *log_folder, const char *path);

/* What a segment of the log holds, by log-segment-size and log-size-max. */
uint64_t saving_segment_bytes(const struct server_options *options);
/* Returns the segment size of a WAL in memory. It is a fraction of repl-backlog-size, because only
 * whole segments can be freed. */
uint64_t saving_memory_segment_bytes(uint64_t backlog_bytes);
/* appendfsync, as the log knows it. */
enum oplog_sync saving_sync(const struct server_options *options);
/* log-direct, as the log knows it. */
enum oplog_direct saving_direct(const struct server_options *options);

/* The files from which earlier moments are rebuilt. The struct must not move while it is open. */
struct saving_past {
    struct past_files files;
    struct disk home;
    struct disk log;
    char snapshot[DISK_NAME_BYTES_MAX];
    bool holds_files;
};
/* Opens `dir` and the folder of a kept log as disks of their own, which stay good whatever the
 * saving thread does, and fills in `files`. No base and no log is removed until they are released,
 * unless room is short. Waits for a removal that is under way, so a worker should not call it.
 * False: there is no kept log, or a folder cannot be opened; a sentence is appended to the
 * report. former_id: 0, or the former log to open instead. */
bool saving_past_open(struct saving *saving, int64_t former_id, struct saving_past *past,
                      struct buffer *report);
/* The files may be removed again. The disks stay open. */
void saving_past_release(struct saving *saving, struct saving_past *past);
void saving_past_close(struct saving *saving, struct saving_past *past);

struct saving_undo_figures {
    int64_t window_s;
    int64_t earliest_ms; /* wall clock: the earliest moment that can be rebuilt; -1: none */
    uint64_t bytes;      /* on disk for the window alone */
    uint64_t bytes_max;  /* undo-window-size, or SAVING_DISK_NO_MAX */
    uint64_t snapshots;  /* earlier ones that are kept */
    struct former_logs former;
};

/* The disk's free bytes with those of the undo window, which gives way when room is short. Any
 * thread; saving may be NULL. */
uint64_t saving_free_bytes(struct saving *saving, uint64_t file_system_free_bytes);
/* Returns the part of log-size-max that is unused, or used only by the undo window. Any thread;
 * saving may be NULL. */
uint64_t saving_disk_unused(struct saving *saving);

/* The disk space of the WAL, its related files and a snapshot's spool, without the undo window. */
struct saving_usage {
    uint64_t bytes;
    /* log-size-max, or half of the available space, because a snapshot ends with a copy of the
     * writes that were made meanwhile. */
    uint64_t bytes_max;
    uint64_t lag_bytes_max;      /* of a WAL on disk that is retained for a slow receiver */
    uint64_t site_lag_bytes_max; /* likewise, for a standby site */
};
/* By worker 0. */
struct saving_usage saving_disk_usage(struct saving *saving);

struct saving_status {
    struct saving_tally snapshots;
    struct saving_tally rewrites;
    int64_t last_saved_s; /* as saving_last_saved_s() */
    uint64_t changes;     /* since that one began */
    uint64_t keys_done;   /* of the running one */
    uint64_t keys_total;
    uint64_t early_buckets;     /* of the running or last one: serialised before their turn */
    uint64_t writes_held;       /* likewise: held back for room */
    uint64_t growth_base_bytes; /* what the log's growth is compared with: the data's, raw */
    uint64_t grown_bytes;       /* of the log, since the last good one */
    uint64_t disk_log_bytes;    /* with room set aside */
    uint64_t disk_old_bytes;
    uint64_t disk_divergence_bytes;
    uint64_t disk_reserve_bytes;
    uint64_t disk_max; /* or SAVING_DISK_NO_MAX */
    struct saving_undo_figures undo;
    bool has_log;
    struct oplog_figures log; /* if has_log */
};
/* changes: the sum of the workers' counts. On any worker. */
void saving_status_read(struct saving *saving, uint64_t changes, struct saving_status *status);

/* What the options say of RDB files; the store's decide on what stands in them. */
struct saving_rdb_terms {
    struct store_options options;
    bool compresses;
    bool has_checksum;
    int64_t key_delay_us;
};
/* Under a stop. options have been initialised, and need no clearing. */
void saving_rdb_terms_read(const struct server *server, struct saving_rdb_terms *terms);

/* Removes the temporary files and logs of servers that are gone: which nobody has open. 0 or a
 * negative errno: the folder cannot be read. */
int saving_remove_unfinished(const struct server *server, const struct disk *home);
/* What a temporary file of this server is called, which no other server's is, not even that of the
 * same process id in another container. name[DISK_NAME_BYTES_MAX]. */
enum saving_temporary {
    SAVING_TEMPORARY_SNAPSHOT,
    SAVING_TEMPORARY_RELOAD, /* of DEBUG RELOAD */
    SAVING_TEMPORARY_RELOAD_PART,
    SAVING_TEMPORARY_COPY,     /* whole, of SAVING_COPY */
    SAVING_TEMPORARY_SPOOL,    /* unlinked at once */
    SAVING_TEMPORARY_SYNC,     /* of image_spool.h; unlinked at once */
    SAVING_TEMPORARY_RDB,      /* the RDB file beside a snapshot */
    SAVING_TEMPORARY_REPLICAS, /* an RDB file for replicas */
    SAVING_TEMPORARY_PRIMARY,  /* of a primary */
    SAVING_TEMPORARY_UNDO,     /* of UNDO; this name and the next two may have any suffix */
    SAVING_TEMPORARY_UNDO_PART,
    SAVING_TEMPORARY_UNDO_EXPORT,
    SAVING_TEMPORARIES,
};
void saving_temporary_name(const struct server *server, enum saving_temporary kind, char *name);
/* The same without a server. PREFIX is from directory_claim_temporary_prefix(). */
struct disk_name saving_temporary_name_with(const char *prefix, int64_t started_ms,
                                            enum saving_temporary kind);
/* Returns the name of this server's SAVING_LOG_TEMPORARY. */
struct disk_name saving_temporary_log(const struct server *server);

/* Ended by a row without name. */
extern const struct command saving_commands[]; /* SAVE, BGSAVE, BGREWRITEAOF, LASTSAVE */

#endif
