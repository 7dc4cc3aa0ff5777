/* Thread: the table of all kinds of threads, and the one function that starts them.
 *
 * The main thread has no row. It owns the signals, the start and the end of the server, and the
 * watching of certificate files. It may wait for any thread, and no thread waits for it.
 *
 * A thread waits only for threads further down in the table, so waits form no circle. A short wait
 * for a mutex does not count: mutex_ranks.h orders those. These waits go up or sideways, safely:
 *
 *  1. Workers wait for each other. A worker gives up the wait for a store's lock after a moment,
 *     and holds no such lock while it stands still for a stop.
 *  2. A worker waits for the import, and the import waits for a stop. The two take turns: the
 *     worker waits only inside the stop that the import has asked for.
 *  3. A worker joins the thread of an undo job, but only once that job has finished.
 *  4. The RDB file thread waits for the saving thread to free disk space. The saving thread ends
 *     that wait with a flag before it joins the RDB file thread.
 *  5. The replicator joins the thread of Redis files, which waits for the saving thread. That is at
 *     the end of the server only, and a flag ends that wait first.
 *  6. A MIGRATE job waits for keys that others hold, but holds no key meanwhile.
 *  7. The snapshot thread waits for one step of the spool, in which the saving thread waits only
 *     for the disk.
 */
#ifndef TARN_IO_THREAD_H
#define TARN_IO_THREAD_H

#include <pthread.h>

/* How a kind differs from the plain thread, which calls signals_block_all(). */
enum thread_trait {
    THREAD_PLAIN = 0,
    THREAD_APART = 1 << 0,      /* allocates in the arena of memory_allocate_apart() */
    THREAD_NICE = 1 << 1,       /* has a low priority, so that requests run first */
    THREAD_DETACHED = 1 << 2,   /* nobody joins it */
    THREAD_NUMBERED = 1 << 3,   /* its name ends with "-" and the number in its struct thread */
    THREAD_KEEPS_MASK = 1 << 4, /* blocks the signals that its starter blocks, and no others */
    THREAD_URGENT = 1 << 5,     /* requests wait for its disk operations (disk_watch.h) */
    THREAD_SYNCS_WAL = 1 << 6,  /* requests may wait for them, depending on appendfsync */
};

/* A row: the kind, the name that top and gdb show, the traits, what the thread owns, and whom it
 * may wait for. */
/* clang-format off */
#define THREAD_KINDS(ROW)                                                                          \
    ROW(UNDO, "undo", THREAD_APART | THREAD_NICE,                                                  \
        "one undo job: its files, and the past values that it rebuilds",                           \
        "saving, workers, log-writer, the client that fetches a file")                             \
    ROW(MIGRATE, "migrate", THREAD_APART,                                                          \
        "one MIGRATE at a time, with its connection and the keys that it holds",                   \
        "workers, the target, the holder of a key (6)")                                            \
    ROW(IMPORT, "import", THREAD_PLAIN,                                                            \
        "the Redis file that the first start reads; all stores, while it has a stop",              \
        "a stop of the workers")                                                                   \
    ROW(REDIS_FILES, "redis files", THREAD_APART | THREAD_NICE,                                    \
        "the making of RDB files for Redis replicas",                                              \
        "saving, a stop of the workers")                                                           \
    ROW(SAVING, "saving", THREAD_APART,                                                            \
        "the files of snapshots and logs: it opens, switches, trims and closes logs",              \
        "rdb file, snapshot, replicator, a stop of the workers, log-writer, log-syncer")           \
    ROW(RDB_FILE, "rdb file", THREAD_APART | THREAD_NICE,                                          \
        "the RDB file that is converted from a snapshot",                                          \
        "saving (4)")                                                                              \
    ROW(SNAPSHOT, "snapshot", THREAD_APART | THREAD_NICE,                                          \
        "the snapshot file that is being written",                                                 \
        "replicator (for the turn to cut an image), workers, log-writer, log-syncer, saving (7)")  \
    ROW(REPLICATOR, "replicator", THREAD_APART | THREAD_URGENT,                                    \
        "the links to replicas and to the primary, slot moves, anti-entropy, a WAL in memory",     \
        "a stop of the workers, cold-reader; at the end workers, sync-spool, redis files (5)")     \
    ROW(CLUSTER, "cluster", THREAD_APART | THREAD_URGENT,                                          \
        "the cluster bus, the Raft state and its files, the balancer",                             \
        "raft-writer; a stop of the workers, only when the node gives up its lease")               \
    ROW(WORKER, "worker", THREAD_NUMBERED | THREAD_KEEPS_MASK | THREAD_URGENT,                     \
        "its connections; a store, while it has the lock; the whole node, in a stop",              \
        "web, log-writer, log-syncer, cold threads, background (for the config files), "           \
        "other workers (1), import (2), undo (3)")                                                 \
    ROW(WEB, "web", THREAD_APART,                                                                  \
        "the HTTP listeners and connections, the figures of metrics and of the page",              \
        "nobody")                                                                                  \
    ROW(HANDSHAKES, "handshakes", THREAD_PLAIN,                                                    \
        "client connections during their TLS handshake",                                           \
        "nobody")                                                                                  \
    ROW(WATCHDOG, "watchdog", THREAD_PLAIN,                                                        \
        "no data: it ends the process if a shutdown is stuck",                                     \
        "nobody")                                                                                  \
    ROW(STACKS, "stacks", THREAD_PLAIN,                                                            \
        "no data: it logs the stacks of the other threads on SIGALRM",                             \
        "a signal handler in any thread, logger")                                                  \
    ROW(SCRIPT_WATCH, "scripts", THREAD_PLAIN,                                                     \
        "no data: it interrupts a script that runs for long",                                      \
        "nobody")                                                                                  \
    ROW(LOG_CHECK, "log-check", THREAD_KEEPS_MASK,                                                 \
        "the log's files at the start, before anything is loaded",                                 \
        "the disk")                                                                                \
    ROW(LOG_WRITER, "log-writer", THREAD_URGENT,                                                   \
        "the writing of one log's pending frames, and the making of its segments",                 \
        "the disk")                                                                                \
    ROW(LOG_SYNCER, "log-syncer", THREAD_SYNCS_WAL,                                                \
        "the syncing of one log",                                                                  \
        "the disk")                                                                                \
    ROW(COLD_READER, "cold-reader", THREAD_APART | THREAD_URGENT,                                  \
        "one job that reads cold values",                                                          \
        "the disk")                                                                                \
    ROW(COLD_WRITER, "cold-writer", THREAD_APART | THREAD_URGENT,                                  \
        "the writing and removing of the files of cold values",                                    \
        "the disk")                                                                                \
    ROW(BACKGROUND, "background", THREAD_PLAIN,                                                    \
        "large values that are being freed, and other submitted jobs",                             \
        "the disk")                                                                                \
    ROW(RAFT_WRITER, "raft-writer", THREAD_APART | THREAD_URGENT,                                  \
        "the file of the Raft log, during one save",                                               \
        "the disk")                                                                                \
    ROW(SCRIPT_SAVER, "script-saver", THREAD_PLAIN,                                                \
        "the file of the scripts that are unsafe to shard, during one save",                       \
        "the disk")                                                                                \
    ROW(SYNC_SPOOL, "sync-spool", THREAD_APART,                                                    \
        "the temporary file of a slow replica or migration target, during one transfer",           \
        "the disk")                                                                                \
    ROW(FILE_SYNCER, "file-syncer", THREAD_PLAIN,                                                  \
        "one sync of a new snapshot or RDB file. The thread that writes the file waits for it",    \
        "the disk")                                                                                \
    ROW(DISK_PROBE, "disk-probe", THREAD_PLAIN,                                                    \
        "one measurement or check of the disk, or one save of member.hints",                       \
        "the disk")                                                                                \
    ROW(LOGGER, "logger", THREAD_PLAIN,                                                            \
        "the writing of the server log. Any thread may wait for it, with a time limit",            \
        "the disk, syslog")                                                                        \
    ROW(LOOKUP, "lookup", THREAD_DETACHED,                                                         \
        "one lookup of a host name, or one attempt to connect",                                    \
        "the name server, the peer")
/* clang-format on */

#define THREAD_KIND_CONSTANT(kind, name, traits, owns, waits_for) THREAD_##kind,
enum thread_kind { THREAD_KINDS(THREAD_KIND_CONSTANT) };
#undef THREAD_KIND_CONSTANT

/* It stays in its place until the thread is joined. A detached thread may free its own. */
struct thread {
    pthread_t id;
    enum thread_kind kind;
    unsigned number; /* THREAD_NUMBERED: the caller sets it before the start */
    void (*run)(void *context);
    void *context;
};

/* Starts a thread that gets the name and the traits of its row, and then calls RUN. Returns 0, or
 * the error number of pthread_create(). */
int thread_start(struct thread *thread, enum thread_kind kind, void (*run)(void *context),
                 void *context);
/* Waits until the thread's function has returned. */
void thread_join(struct thread *thread);

#endif
