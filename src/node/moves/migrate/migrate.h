/* Migrate: MIGRATE sends keys to another server and deletes them here.
 *
 *   connection's home         a thread of the pool                  the keys' owners
 *   migrate_submit() -------> START ------------------------------> finds and holds the keys
 *   (the command waits)       connects, logs in
 *                             PIECE ------------------------------> writes the next commands
 *                             sends it                              (again until all are sent)
 *                             reads the answers
 *                             FINISH -----------------------------> deletes what the target has,
 *   (it is answered) <------- is done                               lets the keys go
 *
 *  1. From START to FINISH writes to the keys wait, of this node and of its log none other can
 *     come; reads go on (node/worker/request/key_holds.h).
 *  2. A key is deleted after the target's OK, and only if it is still what was sent
 *     (core/store/watch.h). The client is answered when the log has that.
 *  3. A piece is at most about MIGRATE_PIECE_BYTES, or a block that is sent from where it is. One
 *     is under way at a time; a large collection takes as many ticks as it has pieces.
 *  4. While writes are held (CLIENT PAUSE, a hand-over, a shutdown) nothing is deleted: FINISH
 *     waits.
 *  5. The job goes on if its client leaves. The client and the thread hold it: the last one to let
 *     go frees it.
 *  6. A node of the same cluster need not be asked anything first. So START writes the first piece,
 *     too. FINISH wakes the client's worker itself. Each saves a wake-up of the thread.
 *  7. Cold values stay cold. PIECE lists their records, and the job's thread reads them.
 *
 * Inside EXEC the worker itself does all of that, and waits for the target, as redis-server does.
 * What goes out, and what is made of the answers, is redis-server's: AUTH, SELECT, then RESTORE (in
 * a cluster RESTORE-ASKING) with the rest of the key's time; but RESTORE is not sent before AUTH
 * and SELECT have been answered, and payloads are of the version that redis-server 7.0 takes, too.
 * A Tarn gets the moment of an expiry instead (ABSTTL), so the time on the way does not add to it.
 *
 * Leftovers: a slot that goes to another node while keys are here takes none of them along. They go
 * to a file first, as RESTORE with ABSTTL for `redis-cli --pipe`, a round of keys after the other,
 * then they are deleted like keys that a target has.
 *
 * migrate.c has the pool and the jobs, migrate_keys.c the steps on the keys' owners,
 * migrate_transfer.c the talk with the target, migrate_target.c connections, migrate_leftovers.c
 * the file, migrate_cold.c the reads of cold values, migrate_commands.c the command.
 *
 * Lifecycle: migrate_new(), migrate_end() while the workers still run, migrate_free() when they
 * have ended. Threads are made when they are needed.
 */
#ifndef TARN_MIGRATE_MIGRATE_H
#define TARN_MIGRATE_MIGRATE_H

#include "base/buffer.h"
#include "base/io/mutex.h"
#include "base/io/thread.h"
#include "core/store/cold/cold_record.h"
#include "node/moves/migrate/migrate_target.h"
#include "node/worker/request/blocked.h"
#include "node/worker/request/key_holds.h"
#include "node/worker/running/blocking.h"
#include "node/worker/state/worker.h"

#include <pthread.h>
#include <stdatomic.h>

/* Jobs that are under way at once; others wait. */
#define MIGRATE_THREADS_MAX 8
#define MIGRATE_PIECE_BYTES ((size_t)256 * 1024)
/* Cold values are read together up to about this size. */
#define MIGRATE_COLD_BYTES ((size_t)2 * 1024 * 1024)
/* Keys of a round of leftovers, but for those of one bucket. */
#define MIGRATE_ROUND_KEYS 1000

/* What the client asked for. */
struct migrate_plan {
    struct span host;
    struct span port;
    char port_text[sizeof("65535")]; /* for `port`, if that is not the one that was named */
    struct span user;                /* bytes NULL: the default one */
    struct span password;            /* bytes NULL: none */
    const struct span *keys;
    uint32_t keys_count;
    uint32_t database; /* here */
    int64_t database_there;
    int64_t timeout_ms; /* of each wait for the target */
    struct tls *tls;    /* NULL: the connection is plain */
    bool is_to_node;    /* the target is a node of this cluster */
    bool copies;
    bool replaces;
};

struct migrate_key {
    struct key_hold hold; /* hold.key is the job's */
    uint64_t version;     /* while it is watched: WATCH_NO_MEMORY: it is not */
    uint16_t slot;
    bool is_sent;
    bool is_taken;             /* by the target */
    struct cold_record record; /* of a cold value, until that is read; holds the file */
    struct block *cold_value;  /* from then until it is sent */
};

/* What is to be sent next: head, then part and block, then tail. */
struct migrate_piece {
    struct buffer head;  /* as it is */
    struct buffer part;  /* of a large value's payload, which is one of several pieces or a block */
    struct block *block; /* behind it, or NULL */
    bool ends_payload;   /* its footer follows, and then ... */
    struct buffer tail;  /* ... this */
    bool is_last;
    bool is_broken; /* what was announced cannot be kept: the connection is of no use any more */
};

enum migrate_step { MIGRATE_START, MIGRATE_COLLECT, MIGRATE_PIECE, MIGRATE_FINISH };
enum migrate_result {
    MIGRATE_DONE,
    MIGRATE_NO_KEYS,   /* START: none of them is here; COLLECT: no more */
    MIGRATE_CLASH,     /* START, COLLECT: one of them has another holder */
    MIGRATE_LOCKED,    /* START: a cross-shard transaction has locked one of them ... */
    MIGRATE_STUCK,     /* ... for cluster-forward-timeout */
    MIGRATE_NO_MEMORY, /* START */
    MIGRATE_PAUSED,    /* FINISH: nothing may be changed now */
    MIGRATE_COLD,      /* PIECE: goes on after migrate_cold_read() */
    MIGRATE_UNFINISHED /* PIECE: goes on with the next tick */
};

struct migrate_job {
    struct blocked blocked;  /* the command that waits for it */
    atomic_bool is_answered; /* `answer` is final, and the client may have it */
    atomic_uint holders;     /* its thread, and the connection that waits */
    struct list run_link;    /* in migrate.queue, until a thread takes it */
    struct migrate *migrate;
    struct worker *home;      /* of who asked; or ... */
    struct worker *worker;    /* ... inside EXEC, who does it all */
    struct migrate_plan plan; /* spans are the job's, zeros behind each but keys */
    char *texts;
    char *key_texts;
    struct migrate_key *keys;
    bool asks;          /* in a cluster */
    bool has_two_forms; /* START: Redis and Valkey read one of the values in different forms */
    bool is_for_valkey; /* the target is a Valkey */
    bool has_expiry;    /* START: one of the keys has */
    bool sends_moments; /* expiries go as ABSTTL */
    bool is_leftover;   /* keys of `slot`, which is another node's now, go to a file */
    bool is_unsharded;  /* they are a whole unsharded database, and `slot` is SLOT_ANCHOR */
    uint16_t slot;
    uint16_t table_slot; /* that COLLECT scans: `slot`, or each slot of an unsharded database */
    uint64_t collected;  /* where COLLECT goes on: table_scan()'s position ... */
    bool is_collected;   /* ... or is at the end */
    bool gives_up;       /* FINISH deletes nothing: the server ends */
    bool is_led;         /* FINISH: the node has become a replica */

    /* The steps. */
    int64_t ticket_us; /* monotonic: the first attempt at START */
    enum migrate_step step;
    enum migrate_result result;
    bool step_is_done; /* with the mutex */
    struct post post;
    struct visit visit;
    uint64_t owners; /* bits of workers */

    /* Where the sending is: of PIECE. */
    bool has_piece; /* START has written the first one */
    uint32_t next_key;
    uint32_t listed_end;    /* the keys from next_key up to here may have a record */
    bool is_measuring;      /* the collection at next_key */
    bool is_inside;         /* its payload has begun */
    uint64_t position;      /* in it */
    size_t payload_bytes;   /* measured so far, then left to send */
    uint64_t encoded_bytes; /* of large collections, so far */
    struct migrate_piece piece;

    struct buffer answer; /* empty: OK; "NOKEY"; or an error with a dash before it */
};

struct migrate {
    struct node *node;
    struct mutex mutex;
    pthread_cond_t changed; /* queue and steps */
    struct list queue;
    uint32_t queue_count;
    struct thread threads[MIGRATE_THREADS_MAX];
    uint32_t threads_count;
    uint32_t idle_count;
    uint32_t rescue_jobs;          /* that have not ended */
    struct slot_set rescue_failed; /* slots that the latest rescue has not saved */
    atomic_bool is_stopping;
    struct migrate_targets targets;
};

/* The node has holds from here on. */
struct migrate *migrate_new(struct node *node);
void migrate_end(struct migrate *migrate);
void migrate_free(struct migrate *migrate);

/* ---- jobs, for the command ---- */

/* Makes a job from a copy of the plan. The caller gets one reference to it. */
struct migrate_job *migrate_job_new(struct migrate *migrate, const struct migrate_plan *plan);
/* Drops one reference to the job, and frees it with the last one. */
void migrate_job_return(struct migrate_job *job);
/* Runs the job on a thread of the pool, which has a reference of its own. `home` is woken when the
 * job is done. */
void migrate_submit(struct migrate_job *job, struct worker *home);
/* All of it on this worker, for which the stores of the keys are usable. */
void migrate_run_here(struct migrate_job *job, struct worker *worker);

/* Saves this node's keys of another shard's slot to a file, and deletes them, in the background.
 * Under a stop. */
void migrate_keep_leftovers(struct migrate *migrate, uint16_t slot);
/* Starts a rescue, which saves the keys of these hidden slots in the same way, but does not delete
 * them. SLOT_ANCHOR includes the unsharded databases. After the first failure, the rescue skips
 * the remaining slots. One at a time; under a stop. */
void migrate_rescue_begin(struct migrate *migrate, const struct slot_set *slots);
/* Returns false while a rescue runs. Otherwise gives the slots that the last one did not save, and
 * returns true. Any thread. */
bool migrate_rescue_is_done(struct migrate *migrate, struct slot_set *failed);

/* ---- steps ---- */

/* FINISH, once the pause is over that there may be. */
void migrate_finish(struct migrate_job *job);
/* Runs the step where the keys are, and waits for its end. */
enum migrate_result migrate_step(struct migrate_job *job, enum migrate_step step);
/* Runs START or COLLECT, and repeats it while a slot is locked or a key is held (key_holds.h). */
enum migrate_result migrate_begin(struct migrate_job *job, enum migrate_step step);
/* The job's keys are these from now on, copied. */
void migrate_job_set_keys(struct migrate_job *job, const struct span *keys, uint32_t count);
/* The same, by its worker (migrate_keys.c). */
enum migrate_result migrate_keys_step(struct migrate_job *job, struct worker *worker);
/* The version in the footer of a payload that begins with these bytes. */
uint16_t migrate_payload_version(const struct migrate_job *job, struct span payload);
/* PIECE begins with the first key again. */
void migrate_keys_rewind(struct migrate_job *job);

/* ---- the talk with the target (migrate_transfer.c) ---- */

/* Sends what START has found; marks what was taken, and sets the answer. */
void migrate_transfer(struct migrate_job *job);

/* Where commands go. take answers false: it is over. */
struct migrate_sink {
    bool (*take)(void *context, struct span bytes);
    void *context;
};
/* All that START or COLLECT has found, piece by piece. */
bool migrate_send_all(struct migrate_job *job, const struct migrate_sink *sink);

/* ---- cold values (migrate_cold.c) ---- */

/* Reads the records that PIECE has listed. Waits for the disk, and needs no store. */
void migrate_cold_read(struct migrate_job *job);
/* Drops the key's record or cold value, if there is one. */
void migrate_cold_drop(struct migrate_key *key);

/* ---- leftovers (migrate_leftovers.c) ---- */

/* Runs a job that saves keys to a file, and logs the result. Returns true if no key remains to be
 * saved. */
bool migrate_leftovers(struct migrate_job *job);

/* Ended by a row without name. */
extern const struct command migrate_commands[]; /* MIGRATE */

#endif
