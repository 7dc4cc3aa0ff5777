/* The order of all mutexes, and what each one guards. A thread that holds a mutex may take only
 * mutexes that stand further down. Callbacks count too. A new mutex gets a row behind every mutex
 * that its callers may hold, and before every mutex that is taken while it is held.
 *
 * The locks of the stores and the stop of all workers are no mutexes. A thread gets those first.
 */
#ifndef TARN_IO_MUTEX_RANKS_H
#define TARN_IO_MUTEX_RANKS_H

#include "base/io/mutex.h"

/* clang-format off */
#define MUTEX_RANKS(ROW)                                                                           \
    /* Other mutexes are taken under these. */                                                     \
    ROW(WEB_CONTROL,     "the start and the end of the HTTP thread, and its settings")             \
    ROW(UNDO,            "the table of undo jobs, and their thread")                               \
    ROW(UNDO_JOB,        "the state, counters and file transfer of one undo job")                  \
    ROW(IMPORT,          "whether the import thread or the workers may use the stores")            \
    ROW(CLUSTER_SEAT,    "the questions to the cluster's thread, and what that thread reports")    \
    ROW(CLUSTER_ROLE,    "the role and the lease that the cluster has given to the node")          \
    ROW(REPLICA,         "the state of a replica, its link to the primary, and its log's appends") \
    ROW(HANDING_OVER,    "the order in which a replica's frames enter the workers' queues")        \
    ROW(SYNC_MARKER,     "the creation and the removal of the sync marker outside a cluster")      \
    ROW(SAVING,          "the saving thread's jobs, spool, disk budget and undo window")           \
    ROW(REPLICATION,     "the role, histories and links that INFO replication shows")              \
    ROW(STOP,            "the queues of the stop, and which workers stand still")                  \
    ROW(READ_LEASES,     "the read leases that a primary grants or a replica holds")               \
    ROW(MEMORY_MEASURE,  "the measuring of memory outside the stores")                             \
    ROW(TLS_LOADING,     "the TLS options, and the reading of certificate files")                  \
    ROW(OPLOG,           "a log's positions, pending frames and list of segments")                 \
    ROW(COLD_WRITING,    "the turn to write or remove a file of cold values")                      \
    /* No mutex is taken under these. */                                                           \
    ROW(WEB_INBOX,       "whether the HTTP thread takes messages, and what it shares with INFO")   \
    ROW(USERS,           "the ACL users, for the HTTP and cluster threads, which no stop holds")   \
    ROW(LOG_CHECK,       "whether the check of the log at the start has ended")                    \
    ROW(LOADING,         "the progress of loading, or the workers' queue of log records")          \
    ROW(PUBLICATIONS,    "published messages that wait to go to other nodes")                      \
    ROW(SHARED_PUSHES,   "the table of the blocks that the receivers of a burst share")            \
    ROW(LINK_ROWS,       "the rows of CLUSTER LINKS")                                              \
    ROW(CONNECTIVITY,    "the health of forwarding links, and their messages on the bus")          \
    ROW(FAILOVER,        "the state of the FAILOVER command")                                      \
    ROW(REPLICATOR_CALL, "whether one call on the replicator's thread has returned")               \
    ROW(APPLYING,        "the slots in which a replica could not apply a frame")                   \
    ROW(DIGESTING,       "the requests for slot digests to one worker")                            \
    ROW(MOVES,           "the cluster's map as slot moves see it, and their figures")              \
    ROW(MOVE_WORK,       "the parts of a slot move that wait for the workers")                     \
    ROW(MIGRATE,         "the queue and the threads of MIGRATE")                                   \
    ROW(MIGRATE_TARGETS, "the idle connections of MIGRATE")                                        \
    ROW(KEY_HOLDS,       "the keys that MIGRATE holds")                                            \
    ROW(WORK_BUDGET,     "the working memory of long commands, and their turns")                   \
    ROW(TURN_KEEPER,     "the turns of cross-shard searches and slot migrations")                  \
    ROW(REDIS_FILES,     "the RDB files that are made for Redis replicas")                         \
    ROW(CUTTING_TURN,    "who may cut the next image")                                             \
    ROW(CUTTING,         "the chunks of an image that wait to be taken")                           \
    ROW(PACER,           "the CPU budget of background work")                                      \
    ROW(COLD_SPACE,      "the buffers of cold values, and the files that are to be removed")       \
    ROW(COLD_THREADS,    "the jobs of the threads that read and write cold values")                \
    ROW(QUORUM,          "the members of the write quorum, and their positions")                   \
    ROW(FEATURES,        "the format levels that replicas and cluster members can read")           \
    ROW(INDEX_CATALOG,   "the definitions of search indexes")                                      \
    ROW(SCRIPTS,         "the script cache")                                                       \
    ROW(LONG_RUNS,       "the descriptions of the scripts that are running long")                  \
    ROW(SCRIPT_EVIDENCE, "the table of the scripts that are unsafe to shard")                      \
    ROW(WATCHDOG,        "the timers and the exit code of the shutdown watchdog")                  \
    ROW(SCRIPT_WATCH,    "whether the thread that watches scripts has to end")                     \
    ROW(MEMORY_REPORTS,  "the requests for a memory report, and the last one")                     \
    ROW(HOT_KEYS,        "the table of the most used keys")                                        \
    ROW(DENIAL_LOG,      "the entries of ACL LOG")                                                 \
    ROW(SLOW_LOG,        "the entries of SLOWLOG and COMMANDLOG")                                  \
    ROW(INFO_HISTORY,    "the INFO counters that other nodes have last reported")                  \
    ROW(LATENCY,         "the events of LATENCY")                                                  \
    ROW(LOOKUP,          "which lookup or attempt to connect is still wanted, and its result")     \
    ROW(TLS_SWAPPING,    "the TLS contexts that new connections get")                              \
    ROW(FOLDER_LOCK,     "the lock file of a directory")                                           \
    ROW(MEMORY_DISK,     "the names and sizes of the files of a disk in memory")                   \
    ROW(OFFLOAD,         "the job of one helper thread")                                           \
    /* A thread may log while it holds any other mutex. */                                         \
    ROW(LOGGER,          "the lines that wait to be written to the server log")
/* clang-format on */

#define MUTEX_RANK_CONSTANT(name, guards) MUTEX_##name,
enum mutex_rank { MUTEX_UNRANKED, MUTEX_RANKS(MUTEX_RANK_CONSTANT) MUTEX_RANKS_END };
#undef MUTEX_RANK_CONSTANT

void mutex_init(struct mutex *mutex, enum mutex_rank rank);
/* The same for a mutex that is held only for moments: a thread spins briefly before it sleeps. */
void mutex_init_spinning(struct mutex *mutex, enum mutex_rank rank);

#endif
