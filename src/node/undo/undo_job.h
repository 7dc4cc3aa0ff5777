/* Undo job: what one job was asked for, and how far it has come. Its thread, the workers' lanes and
 * the commands that ask for it share this.
 *
 *   RECEIVING --> RUNNING --> SENDING --> DONE      a job has only the states that it needs
 *        \------------\-----------\-----> FAILED
 *
 *  1. The first failure counts. Everybody who works for the job then ends soon.
 *  2. Only the job's thread makes it DONE or FAILED, as the last thing that it does.
 */
#ifndef TARN_UNDO_UNDO_JOB_H
#define TARN_UNDO_UNDO_JOB_H

#include "base/io/mutex.h"
#include "core/undo/changes.h"
#include "core/undo/difference.h"
#include "node/config/parts.h"
#include "node/undo/undo_request.h"

#define UNDO_SAMPLES_MAX 10 /* of each kind */
#define UNDO_SAMPLE_BYTES_MAX 256
#define UNDO_LOST_KEYS_MAX 10000 /* that are named */

enum undo_state { UNDO_RECEIVING, UNDO_RUNNING, UNDO_SENDING, UNDO_DONE, UNDO_FAILED };

struct undo_sample {
    uint32_t database;
    uint32_t length;
    char key[UNDO_SAMPLE_BYTES_MAX];
};

struct undo_job {
    /* Constant once the job has begun, except request.choice and log_end, which its thread
     * completes. */
    uint64_t id;
    struct server *server;
    struct undo_request request; /* points into `arguments` */
    struct buffer arguments;
    struct note_change note; /* of an APPLY; points into the next two */
    struct buffer note_client;
    struct buffer note_arguments;
    /* The node when the job began. */
    struct store_options options;
    struct slot_set owned;
    struct database_set sharded; /* the sharded databases; unused without a cluster */
    bool has_whole_databases;    /* they may have had keys at some time */
    struct slot_set whole;       /* node/worker/store/notes.h */
    uint64_t log_end;
    uint64_t demotions;
    bool compresses;

    /* For each name of KEYS, '1' once a key of that name was found, else '0'. A lane writes the
     * bytes of its own slots. Others read them when the job is done. */
    struct buffer existing;

    atomic_bool has_failed;
    struct mutex mutex; /* of what follows */
    pthread_cond_t changed;
    enum undo_state state;
    struct buffer error;
    uint32_t slots_done;
    uint32_t slots_total;
    int64_t position;                   /* of the moment, or -1 */
    char offset[LOG_OFFSET_TEXT_BYTES]; /* of the moment, or empty */
    struct slot_set slots_then;         /* that the shard had whole at the moment */
    struct slot_set left;
    uint64_t counts[DIFFERENCE_KINDS];
    uint64_t same_count;
    struct undo_sample samples[DIFFERENCE_KINDS][UNDO_SAMPLES_MAX];
    uint32_t samples_counts[DIFFERENCE_KINDS];
    struct buffer lost_keys;  /* of struct undo_sample */
    struct buffer cover;      /* the lines of core/undo/later_writes.h */
    struct buffer open_parts; /* the lines of core/undo/open_parts.h, once all slots are done */
    struct buffer catalog;    /* the recovery point's serialized index definitions, likewise */
    struct buffer steps;      /* the lines of core/undo/commit_steps.h */
    uint64_t file_keys;       /* of an export */
    uint64_t file_bytes;
    struct changes changes;     /* of a history that is done */
    struct libraries libraries; /* of the moment, for FIND with FUNCTIONS */
    struct buffer piece;        /* undo_transfer.h */
    bool has_piece;
};

/* Copies what the request points to. NULL: no memory for that. On the worker of the session. */
struct undo_job *undo_job_new(const struct session *session, const struct undo_request *request);
void undo_job_free(struct undo_job *job); /* NULL is allowed */

/* The caller has the mutex. Does nothing to a finished job. */
void undo_job_fail_locked(struct undo_job *job, struct span error);

/* The others take the mutex themselves. */
void undo_job_fail(struct undo_job *job, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static inline bool undo_job_goes_on(const struct undo_job *job) {
    return !atomic_load(&job->has_failed);
}
/* By the job's thread: the job is DONE, or FAILED if it has failed. */
void undo_job_finish(struct undo_job *job);
bool undo_job_is_finished(struct undo_job *job);

#endif
