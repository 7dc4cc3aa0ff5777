#include "node/undo/undo.h"

#include "base/io/mutex_ranks.h"
#include "base/io/thread.h"
#include "base/memory.h"
#include "node/undo/undo_run.h"

struct undo {
    struct mutex mutex;                    /* of all fields; it is taken before a job's */
    struct undo_job *jobs[UNDO_JOBS_KEPT]; /* by the remainder of their ids */
    uint64_t last_id;
    struct thread thread; /* of the last job */
    bool has_thread;      /* to be joined */
    bool has_ended;
};

struct undo *undo_new(void) {
    struct undo *undo = memory_alloc_zeroed(sizeof(*undo));
    mutex_init(&undo->mutex, MUTEX_UNDO);
    return undo;
}

static struct undo_job **place_of(struct undo *undo, uint64_t id) {
    return &undo->jobs[id % UNDO_JOBS_KEPT];
}

/* The thread needs the workers to end, and they may ask for the mutex: so it is not held here. */
void undo_end(struct undo *undo) {
    mutex_lock(&undo->mutex);
    undo->has_ended = true;
    struct undo_job *last = *place_of(undo, undo->last_id);
    mutex_unlock(&undo->mutex);
    if (undo->has_thread) {
        undo_job_fail(last, "the server is shutting down");
        thread_join(&undo->thread);
    }
}

void undo_free(struct undo *undo) {
    for (size_t i = 0; i < UNDO_JOBS_KEPT; i++) {
        undo_job_free(undo->jobs[i]);
    }
    mutex_destroy(&undo->mutex);
    memory_free(undo);
}

/* With the mutex. The thread of a finished job has only to return, so the join is short. */
static bool start(struct undo *undo, struct undo_job *job, struct buffer *error) {
    ASSERT_HELD(&undo->mutex);
    if (undo->has_ended) {
        buffer_append_string(error, "The server is shutting down");
        return false;
    }
    if (undo->has_thread) {
        if (!undo_job_is_finished(*place_of(undo, undo->last_id))) {
            buffer_format(error, "Undo job %llu is still running",
                          (unsigned long long)undo->last_id);
            return false;
        }
        thread_join(&undo->thread);
    }
    job->id = undo->last_id + 1;
    const int code = thread_start(&undo->thread, THREAD_UNDO, undo_run, job);
    undo->has_thread = code == 0;
    if (code != 0) {
        buffer_format(error, "Cannot start a thread: %s", strerror(code));
    }
    return code == 0;
}

uint64_t undo_begin(struct undo *undo, struct undo_job *job, struct buffer *error) {
    uint64_t id = 0;
    struct undo_job *unwanted = job;
    mutex_lock(&undo->mutex);
    if (start(undo, job, error)) {
        id = ++undo->last_id;
        unwanted = *place_of(undo, id);
        *place_of(undo, id) = job;
    }
    mutex_unlock(&undo->mutex);
    undo_job_free(unwanted);
    return id;
}

struct undo_job *undo_lock_job(struct undo *undo, uint64_t id) {
    mutex_lock(&undo->mutex);
    struct undo_job *job = *place_of(undo, id);
    if (job == NULL || job->id != id) {
        mutex_unlock(&undo->mutex);
        return NULL;
    }
    mutex_lock(&job->mutex);
    return job;
}

void undo_unlock_job(struct undo *undo, struct undo_job *job) {
    mutex_unlock(&job->mutex);
    mutex_unlock(&undo->mutex);
}
