/* Start step: what a start makes of the data that it finds. Pure.
 *
 *   found                                        becomes
 *   a log that is damaged                        refused; put away if other nodes may have its data
 *   a snapshot, a log                            the data, and a log that goes on from it
 *   nothing, or a file of redis-server           a primary's new data; a replica's primary has it
 */
#ifndef TARN_SERVER_START_STEP_H
#define TARN_SERVER_START_STEP_H

#include <stdint.h>

struct start_found {
    bool is_replica; /* the option replicaof */
    bool is_clustered;
    bool has_history; /* a snapshot or a log names one */
    bool has_log;     /* there is a folder for it: one was found, or appendonly wants it */
    bool is_shared;   /* replicas may stand where the snapshot ends */
    bool is_imported; /* the data comes from a file of redis-server */
    bool lacks_log;   /* it was damaged, and is put away */
};

/* Whether the node may begin without a log that it cannot read. */
bool start_may_lack_log(const struct start_found *found);
/* Whether the log goes on in the history that was found: a replica's, and that of a node that may
 * become one. In a cluster nobody is a primary before the others have made it one. */
bool start_goes_on(const struct start_found *found);
/* Whether a file of redis-server is looked for. Nothing else was found. */
bool start_may_import(const struct start_found *found);

enum start_log {
    START_NO_LOG, /* none is wanted, or it begins where the primary says */
    START_LOG_ON_DISK,
    START_LOG_IN_MEMORY,    /* for replicas, or of one */
    START_LOG_BEHIND_IMPORT /* on disk, on top of a snapshot of what was imported */
};
enum start_log start_log(const struct start_found *found);

enum start_role {
    START_AS_PRIMARY,
    START_AS_REPLICA,
    START_AND_WAIT,        /* for what the cluster says */
    START_AND_WAIT_LACKING /* likewise, and the node must not be chosen as primary for its data */
};
enum start_role start_role(const struct start_found *found);

/* ---- the files of Redis ---- */

/* Tarn's default for appendonly differs from that of Redis, so the default says nothing about which
 * file Redis has used. */
enum start_aof { START_AOF_DEFAULT, START_AOF_ON, START_AOF_OFF };

struct start_redis {
    enum start_aof appendonly;
    bool is_replica;
    bool has_neighbor; /* a file suggests that another server uses the directory */
    bool has_own_dbfilename;
    bool has_own_aof_name; /* appenddirname or appendfilename is not the default */
    bool has_rdb;
    bool rdb_was_passed_over; /* an earlier startup has seen this content, and not loaded it */
    int64_t rdb_created_s;    /* its ctime field, or 0 */
    bool has_aof;
    bool aof_was_imported; /* at that time, it may have had other content */
    bool aof_is_loaded;    /* Tarn has imported or written its present content */
    bool aof_is_in_use;    /* a running server writes to it */
    bool aof_was_foreign;  /* at an earlier startup: see start_is_foreign_aof() */
    bool aof_is_unchanged; /* since the last startup */
    bool aof_was_watched;  /* that startup would have remembered an AOF; 0.4.0 does not */
    int64_t aof_changed_ms;
};

enum start_import { START_IMPORT_NONE, START_IMPORT_RDB, START_IMPORT_AOF };

/* Chooses the file to import if the directory has no Tarn data. */
enum start_import start_choose_import(const struct start_redis *redis);
/* Returns why that choice is not the AOF, or NULL if it is. There must be an AOF. */
const char *start_explain_skipped_aof(const struct start_redis *redis);
/* Whether another server writes to the AOF, or has changed it although this one has appendonly
 * no. */
bool start_is_foreign_aof(const struct start_redis *redis);
/* Whether the AOF, or its name, may be another server's. */
bool start_may_be_neighbors_aof(const struct start_redis *redis);
/* Whether the switch to Redis writes an AOF. */
bool start_may_write_aof(const struct start_redis *redis);
/* Whether a server with data of its own must refuse to start because the AOF has changed. */
bool start_refuses_aof(const struct start_redis *redis);

#endif
